package catalog_test

import (
	"errors"
	"reflect"
	"testing"
	"time"

	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/test/support/shardtest"
)

func TestOpaqueTargets(t *testing.T) {
	state, index := shardtest.NewMem(), uint64(0)
	do := func(c catalog.Command, want error) catalog.Result {
		t.Helper()
		index++
		results, err := catalog.Apply(state, &catalog.Entry{Index: index, Commands: []catalog.Command{c}})
		if err != nil || !errors.Is(results[0].Err, want) {
			t.Fatalf("%+v, %v; want %v", results, err, want)
		}
		return results[0]
	}
	target := catalog.Target{Kind: "queue", Spec: []byte{0, 0xff}, Timeout: time.Second}
	queue := &catalog.ApplyDestination{Spec: catalog.Destination{Name: "out", Target: &target}.WithDefaults()}
	if problems := queue.Spec.Validate(1); len(problems) > 0 {
		t.Fatal(problems)
	}
	bad := queue.Spec
	bad.Target = &catalog.Target{Kind: "queue", Spec: make([]byte, catalog.MaxTargetBytes+1)}
	if p := bad.Validate(1); len(p) != 2 || p[0].Field != "queue" || p[1].Field != "queue.timeout" {
		t.Errorf("too large and without a timeout: %v", p)
	}
	do(&catalog.FoundCluster{Incarnation: 1, Shards: 1}, nil)
	do(queue, catalog.ErrUpgradeRequired)
	preset := catalog.Destination{Name: "preset", HTTP: &catalog.HTTPTarget{}}.WithReceiverDefaults()
	do(&catalog.ApplyDestination{Spec: preset}, catalog.ErrUpgradeRequired)
	do(&catalog.RaiseVersion{To: 8}, nil)
	do(&catalog.ApplyDestination{Spec: preset}, nil)
	do(queue, nil)
	again := do(queue, nil)
	if got, err := again.Version.Spec.AdapterTarget(); err != nil || again.Changed || !reflect.DeepEqual(got, target) {
		t.Errorf("read back %+v, changed %v, %v", got, again.Changed, err)
	}
	webhook := &catalog.ApplyDestination{Spec: catalog.Destination{Name: "out", HTTP: &catalog.HTTPTarget{}}.WithDefaults()}
	do(webhook, catalog.ErrInvalid)
	do(&catalog.DeleteDestination{Name: "out"}, nil)
	do(webhook, nil)
}
