package replication

import (
	"github.com/hashicorp/raft"

	"github.com/sealane/sealane/storage"
)

// CommittedEntry reads an entry for an archive of the log. It works on a replica that has stopped at an entry, too. It
// returns raft.ErrLogNotFound for an entry that the replica does not know to be committed, or has removed. Of the entry
// that was removed last it returns only the term; see storage.Removed. Raft's own entries come without their data.
func (g *Group) CommittedEntry(index uint64) (l raft.Log, err error) {
	// Check both commit indexes: Raft's is 0 after a restart, and the one stored in the log lags behind Raft's.
	if index > g.log.CommitIndex() && index > g.current().CommitIndex() {
		return l, raft.ErrLogNotFound
	}
	err = g.log.GetLog(index, &l)
	if l.Type != raft.LogCommand {
		l.Data = nil
	}
	return l, err
}

// ApplyArchived adds the effects of an entry that CommittedEntry has returned to a batch, and returns the decoded
// entry. apply must behave like StateMachine.Apply.
func ApplyArchived(
	b *storage.Batch, index, term uint64, data []byte, apply func(*storage.Batch, Entry) ([]any, error),
) (e Entry, err error) {
	l := raft.Log{Index: index, Term: term, Type: raft.LogNoop}
	if len(data) > 0 {
		l.Type = raft.LogCommand
		if err := decodeCommitted(index, data, &e); err != nil {
			return e, err
		}
	}
	_, err = applyEntry(b, &l, &e, apply)
	return e, err
}
