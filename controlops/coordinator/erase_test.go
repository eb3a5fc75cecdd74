package coordinator_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sealane/sealane/controlops"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/shard/record"
)

// newErasure registers an erasure of many in a namespace that uses two shards, of which the returned one has no leader.
func newErasure(t *testing.T) (*fake, *fakeShard) {
	f := newFake(t, 2*record.MaxControlPage)
	f.must(&catalog.RaiseVersion{To: uint32(rules.BulkErasure), Confirmed: []string{"n1@0000000000000001"}})
	for range 2 { // there are two indexes to fill
		f.must(&catalog.IndexDefinitions{})
	}
	f.must(&catalog.ApplyDestination{Namespace: "small", Spec: catalog.Destination{Name: "d", Lane: catalog.LaneLimits{Spread: 2}}})
	w := &controlops.Work{Kind: controlops.Erase, Namespace: "small"}
	o := f.must(&catalog.RegisterOperation{ID: "a", Kind: w.Kind, Work: w})
	if len(o.Targets) != 2 {
		t.Fatalf("targets: %s", f)
	}
	down := f.shards[o.Targets[0].Group-1]
	down.headless = true
	return f, down
}

func TestErasureOfManyWaitsForEveryShardAndFollowsItsNamespace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, down := newErasure(t)
		ctx, cancel := context.WithCancel(t.Context())
		_, wait := f.coordinate(ctx)
		<-time.After(time.Minute)
		f.must(&catalog.ApplyDestination{Namespace: "small", Spec: catalog.Destination{Name: "wide", Lane: catalog.LaneLimits{Spread: shards}}})
		f.mu.Lock()
		for i, s := range f.shards {
			if s.steps > 1 {
				t.Errorf("shard %d is past its first page", i)
			}
		}
		down.headless = false
		f.mu.Unlock()
		<-time.After(time.Minute)
		if o := f.operation(); o.State != catalog.OperationCompleted || len(o.Targets) != shards {
			t.Errorf("%s", f)
		}
		f.changedOnce()
		cancel()
		_ = wait()
	})
}
