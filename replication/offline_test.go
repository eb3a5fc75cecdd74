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
		if err != nil {
			t.Fatal(err)
		}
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
