package replication

import (
	"github.com/hashicorp/raft"

	"github.com/sealane/sealane/internal/bug"
	"github.com/sealane/sealane/storage"
)

// applyFunc has the signature of StateMachine.Apply.
type applyFunc func(*storage.Batch, Entry) ([]any, error)

// decodeCommitted decodes the data of an entry that is to be applied.
func decodeCommitted(index uint64, data []byte, e *Entry) error {
	if err := decodeEntry(data, e); err != nil {
		return &bug.Entry{Index: index, Err: err}
	}
	return nil
}

// applyEntry adds the effects of one log entry to a batch, and returns the results of its commands. e is the decoded
// data of l if that is a command entry. Other entries and digest marks only move the applied index.
//
// A running replica (fsm), a stopped replica (Stopped.ApplyLog) and a restore (ApplyArchived) all call applyEntry, so
// that they compute the same state. They do not share the loop around it. The fsm batches entries, answers callers,
// takes digests and halts its group on an error, and the others need none of that.
func applyEntry(b *storage.Batch, l *raft.Log, e *Entry, apply applyFunc) (results []any, err error) {
	// The entry is committed, so refusing its batch as too large would stop every replica for good.
	b.AllowLarge()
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
