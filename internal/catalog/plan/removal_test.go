package plan_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/sealane/sealane/controlops"
	"github.com/sealane/sealane/internal/catalog"
)

// A drained node takes no replicas, so a removal that needs it must wait, and say so.
func TestRemovalBesideADrainedNodeKeepsTheVoters(t *testing.T) {
	for _, factor := range []int{3, 5} {
		t.Run(fmt.Sprint(factor, " replicas"), func(t *testing.T) {
			w := newWorldOf(t, 1, factor+1, 6, uint32(factor))
			w.quiet = true
			w.settle()
			operate := func(kind catalog.OperationKind, node string) {
				w.carryOut(kind, node)
				for _, p := range w.view().Placements {
					if n := p.Count(catalog.ReplicaVoter); n != factor {
						t.Fatalf("after %s, group %d has %d voters:\n%s", kind, p.Group, n, w.describe())
					}
				}
			}
			operate(controlops.DrainNode, "n2")
			operate(controlops.RemoveNode, "n3")
			advises := func(target catalog.OperationTarget) bool { return strings.Contains(target.Detail, "activate n2") }
			if open := w.view().Operations; len(open) != 1 || !slices.ContainsFunc(open[0].Targets, advises) {
				t.Errorf("the removal does not name the drained node: %+v", open)
			}
			operate(controlops.ActivateNode, "n2")
			w.good()
		})
	}
}

// activateAdvised activates the drained nodes that a removal asks for, as an operator would.
func (w *world) activateAdvised() {
	for _, n := range w.nodes {
		advises := func(t catalog.OperationTarget) bool {
			return strings.Contains(t.Detail, "activate "+n.id+",") || strings.Contains(t.Detail, "activate "+n.id+" ")
		}
		waits := func(o catalog.Operation) bool {
			return o.Kind == controlops.RemoveNode && slices.ContainsFunc(o.Targets, advises)
		}
		if slices.ContainsFunc(w.view().Operations, waits) {
			w.carryOut(controlops.ActivateNode, n.id)
			w.activateAdvised()
			return
		}
	}
}

// carryOut orders an operation on a node, and runs the planner until it rests.
func (w *world) carryOut(kind catalog.OperationKind, node string) {
	p := catalog.OperationParams{Node: node}
	id := fmt.Sprint(kind, "-", w.steps)
	err := w.propose(&catalog.RegisterOperation{ID: id, Hash: catalog.OperationHash(kind, p, ""), Kind: kind, Params: p})
	if err != nil {
		w.fatalf("%s %s: %v", kind, node, err)
	}
	w.settle()
}
