package storage

import (
	"testing"

	"github.com/hashicorp/raft"
)

func TestRingKeepsWhatIsNotApplied(t *testing.T) {
	r := newSharedRun(t, 1)
	log, err := r.store.RaftLog(1)
	r.check(err)
	r.store.opts.GroupCacheBytes = 0
	store := func(index uint64) {
		r.check(log.StoreLog(&raft.Log{Index: index, Term: 1, Data: make([]byte, appliedRingBytes/2)}))
	}
	for i := range uint64(10) {
		store(i + 1)
	}
	for _, step := range []struct{ applied, next, oldest uint64 }{{0, 11, 1}, {4, 12, 5}, {12, 13, 12}} {
		r.state.visible.Store(step.applied)
		if store(step.next); log.ring.lo != step.oldest {
			t.Errorf("with %d applied the ring starts at %d, want %d", step.applied, log.ring.lo, step.oldest)
		}
		var e raft.Log
		if r.check(log.GetLog(1, &e)); len(e.Data) != appliedRingBytes/2 {
			t.Errorf("the first entry has %d bytes", len(e.Data))
		}
	}
}
