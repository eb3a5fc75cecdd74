package coordinator_test

import (
	"testing"
	"testing/synctest"

	"github.com/sealane/sealane/controlops"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/shard/record"
)

// A node of the previous release stops at a target with a Remainder. The operation's detail is the same without one.
func TestRemainderWaitsForItsVersion(t *testing.T) {
	for version, want := range map[rules.Rule]uint64{rules.Remainders - 1: 0, rules.Remainders: 3} {
		synctest.Test(t, func(t *testing.T) {
			f := newFake(t, 2)
			f.must(&catalog.RaiseVersion{To: uint32(version), Confirmed: []string{"n1@0000000000000001"}})
			w := controlops.Work{Kind: controlops.CloseLane, Namespace: "ns", Destination: "d", AllSlots: true}
			f.order(w)
			for _, s := range f.shards[:2] {
				s.record = &record.OperationRecord{Hash: w.Hash("why"), Done: true, Outstanding: 3}
			}
			f.finish(t.Context())
			o := f.operation()
			if got := o.Targets[0].Remainder.Open; got != want {
				t.Errorf("version %d records %d open messages, want %d", version, got, want)
			}
			if o.Detail != "6 still in flight or uncertain" {
				t.Errorf("version %d has the detail %q", version, o.Detail)
			}
		})
	}
}
