package replication

import (
	"slices"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/sealane/sealane/storage"
)

// A stopped replica applies what a running one does: commands but not marks, and also an entry that writes more than
// storage.MaxBatchBytes.
func TestStoppedReplicaAppliesItsLog(t *testing.T) {
	check := func(err error) {
		t.Helper()
		noError(t, err)
	}
	s := newStore(t)
	log, err := s.RaftLog(1)
	check(err)
	command := AppendEntry(nil, &Entry{NodeID: "n1", Commands: [][]byte{[]byte("c")}})
	mark := AppendEntry(nil, &Entry{NodeID: "n1", Digest: digestVersion})
	check(log.StoreLogs([]*raft.Log{
		{Index: 1, Term: 1, Type: raft.LogNoop},
		{Index: 2, Term: 1, Type: raft.LogCommand, Data: command},
		{Index: 3, Term: 1, Type: raft.LogCommand, Data: mark},
	}))
	stopped, err := OpenStopped(s, 1)
	check(err)
	var seen []uint64
	check(stopped.ApplyLog(t.Context(), func(b *storage.Batch, e Entry) ([]any, error) {
		seen = append(seen, e.Index)
		return []any{nil}, b.Set([]byte("k"), make([]byte, storage.MaxBatchBytes))
	}))
	applied, err := s.State(1).Applied()
	check(err)
	if applied != 3 || !slices.Equal(seen, []uint64{2}) {
		t.Errorf("applied up to %d, and the machine saw %v; want 3 and [2]", applied, seen)
	}
}

func TestStoppedReplicaFollowsTheNewestLog(t *testing.T) {
	check := func(err error) {
		t.Helper()
		noError(t, err)
	}
	open := func(terms []uint64, applied uint64) (*Stopped, *storage.Store) {
		store := newStore(t)
		log, err := store.RaftLog(1)
		check(err)
		data := AppendEntry(nil, &Entry{NodeID: "n1", Commands: [][]byte{[]byte("c")}})
		for i, term := range terms {
			check(log.StoreLog(&raft.Log{Index: uint64(i + 1), Term: term, Type: raft.LogCommand, Data: data}))
		}
		b := store.State(1).NewBatch()
		defer b.Close()
		b.SetApplied(applied)
		check(b.Commit())
		stopped, err := OpenStopped(store, 1)
		check(err)
		return stopped, store
	}
	newest, store := open([]uint64{1, 1, 2, 4, 4}, 3)
	check(store.Flush(t.Context()))
	check(newest.log.DeleteRange(1, 3))
	for _, c := range []struct {
		name    string
		terms   []uint64
		applied uint64
		want    []uint64 // the terms of the entries that are then applied; nil if the logs do not meet
	}{
		{"a state that is ahead", []uint64{1, 1, 2, 4}, 4, []uint64{4}},
		{"a deposed leader's entries", []uint64{1, 1, 2, 3, 3, 3}, 1, []uint64{1, 2, 4, 4}},
		{"such entries before the newest log", []uint64{1, 1, 1, 1}, 1, nil},
		{"a gap", []uint64{1, 1}, 1, nil},
		{"another history", []uint64{1, 1, 2, 3}, 4, nil},
	} {
		other, _ := open(c.terms, c.applied)
		meets, err := other.Follow(newest)
		check(err)
		var seen []uint64
		if meets {
			check(other.ApplyLog(t.Context(), func(_ *storage.Batch, e Entry) ([]any, error) {
				seen = append(seen, e.Term)
				return []any{nil}, nil
			}))
		}
		if !slices.Equal(seen, c.want) {
			t.Errorf("%s: applied the terms %v, want %v", c.name, seen, c.want)
		}
	}
}
