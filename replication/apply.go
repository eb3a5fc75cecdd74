package replication

import (
	"github.com/hashicorp/raft"

	"github.com/sealane/sealane/storage"
)

// applyFunc is StateMachine.Apply.
type applyFunc func(*storage.Batch, Entry) ([]any, error)

// applyEntry adds the effects of one log entry to a batch, and returns the results of its commands. e is the decoded
// data of l if that is a command entry. Other entries and digest marks only move the applied index.
//
// A running replica (fsm) and a stopped one (Stopped.ApplyLog) both go through it, so that they compute the same state.
// Each keeps its own loop: the first shares batches between entries, answers callers, takes digests and halts its group
// on an error, and the second has no group, callers or digests.
func applyEntry(b *storage.Batch, l *raft.Log, e *Entry, apply applyFunc) (results []any, err error) {
	b.AllowLarge() // refusing a committed entry would stop every replica for good
	if l.Type == raft.LogCommand && e.Digest == 0 {
		e.Index = l.Index
		e.Term = l.Term
		results, err = apply(b, *e)
		if err != nil {
			return nil, err
		}
	}
	b.SetApplied(l.Index)
	return results, nil
}
