package calls

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testscale"
)

func TestValidCalls(t *testing.T) {
	seeds := testscale.Seeds(t, quickSeeds, 100)
	reached := &goalSet{}
	for i, seed := range seeds {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			defer func() {
				if t.Failed() {
					t.Log(testscale.Repeat(t, seed))
				}
			}()
			testnode.SimulateSeeded(t, seed, func(t *testnode.T) {
				r := newRun(t, seed, reached)
				r.playRounds()
				for _, namespace := range namespaces {
					r.auditMessages(namespace)
				}
				if i == len(seeds)-1 {
					r.reachRemainingGoals(allGoals())
				}
				r.checkCluster()
			})
		})
	}
}

// Chance decides which goals the rounds of TestValidCalls leave over, so each goal must be reachable without them,
// and without the goals before it.
func TestGoalsNeedNoLuck(t *testing.T) {
	testscale.Nightly(t)
	reversed := allGoals()
	slices.Reverse(reversed)
	for _, goals := range [][]goal{allGoals(), reversed} {
		testnode.Simulate(t, func(t *testnode.T) { newRun(t, 1, &goalSet{}).reachRemainingGoals(goals) })
	}
}

func TestEveryFieldCanBeDrawn(t *testing.T) {
	unused := map[string]bool{}
	for _, key := range slices.Concat(slices.Collect(maps.Keys(values)), undrawn) {
		unused[key] = true
	}
	for _, method := range methods {
		walkFields(method.Input(), nil, func(path []protoreflect.FieldDescriptor) {
			field := path[len(path)-1]
			delete(unused, keyOf(field))
			delete(unused, string(field.Name()))
			if slices.ContainsFunc(path, isUndrawn) {
				return // an enum in here still has its goals, and fails TestValidCalls
			}
			needsValues := field.Kind() != protoreflect.BoolKind && enumOf(field) == nil && !isNested(field)
			if needsValues && len(valuesOf(field)) == 0 {
				t.Errorf("values_test.go has no values for %s", keyOf(field))
			}
		})
	}
	for key := range unused {
		t.Errorf("values_test.go names %s, which no request has", key)
	}
}
