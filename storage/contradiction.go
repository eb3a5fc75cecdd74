package storage

import (
	"errors"
	"fmt"

	"github.com/sealane/sealane/storage/internal/history"
)

// A leader can lack a committed entry only if a voter has lost entries that it had acknowledged. A follower's log
// detects such a leader in three places:
//
//   - in the history that a leader sends before its first entries and before a state (CheckHistory);
//   - when Raft removes entries that conflict with the leader's (removeConflict);
//   - in the marker of a received state (Receiver.Complete).
//
// The first check detects the most cases. The other two cover a leader that runs a release which sends no history. In
// each case the log keeps its entries, and marks itself as contradicted. The replica must then stop, and can continue
// only after Store.GiveUp.

// ErrContradicted means that the group's leader lacks entries which this replica knows to be committed. Nothing was
// removed. Close the replica, and call Store.GiveUp.
var ErrContradicted = errors.New("storage: the leader lacks committed entries")

// contradictedName names the stable value that marks a log as contradicted until Store.GiveUp. The value describes how
// the contradiction was detected.
const contradictedName = "Contradicted"

// OnContradiction sets a callback that receives each ErrContradicted of the log. The callback must not block.
func (l *RaftLog) OnContradiction(notify func(error)) {
	l.commits.mu.Lock()
	defer l.commits.mu.Unlock()
	l.commits.contradicted = notify
}

// contradicted marks the log durably, and returns the error for the caller.
func (l *RaftLog) contradicted(how string) error {
	if err := l.Set([]byte(contradictedName), []byte(how)); err != nil {
		return err
	}
	newest := l.newestCommitted()
	err := fmt.Errorf("%w: group %d has committed up to index %d in term %d, but %s",
		ErrContradicted, l.group, newest.Last, newest.Term, how)
	l.commits.mu.Lock()
	notify := l.commits.contradicted
	l.commits.mu.Unlock()
	if notify != nil {
		notify(err)
	}
	return err
}

// Contradicted reports whether a group's log is marked as contradicted and so waits for GiveUp. It returns false if the
// stable value that records this cannot be read.
func (s *Store) Contradicted(group uint32) bool {
	if !s.users.enter() {
		return false
	}
	defer s.users.leave()
	_, marked, _ := getCopy(engineOf(s).log, stableKey(group, []byte(contradictedName)))
	return marked
}

// History returns the encoded history that the leader of a term sends to the other replicas, which pass it to
// CheckHistory. The encoding has a span for the log's last entry, followed by the spans of committed entries. leader is
// the leader's boot ID. The error is ErrLogOrder if the last entry belongs to another term.
func (l *RaftLog) History(term, leader uint64) ([]byte, error) {
	last, _ := l.LastIndex()
	info, err := l.Describe(last)
	if err != nil {
		return nil, err
	}
	if info.Term != term {
		return nil, fmt.Errorf("%w: group %d: the log ends in term %d, not %d", ErrLogOrder, l.group, info.Term, term)
	}
	l.commits.mu.Lock()
	defer l.commits.mu.Unlock()
	encoded := history.Append(nil, history.Span{Term: term, First: last, Last: last, Leader: leader})
	return history.Append(encoded, l.commits.history...), nil
}

// CheckHistory compares a leader's History with what this log knows to be committed. following says that the replica
// has a leader at present. Errors: ErrContradicted, ErrStream, ErrFailed.
func (l *RaftLog) CheckHistory(encoded []byte, following bool) error {
	spans, err := history.Decode(encoded)
	if err != nil || len(spans) == 0 {
		return fmt.Errorf("%w: group %d: the leader's history cannot be read", ErrStream, l.group)
	}
	leading, committed := spans[0], spans[1:]
	byLeading := l.contradicts(leading)
	byCommitted := l.contradicts(committed...)
	// The term is read after the history, so that it is at least the term in which that history was committed.
	if term, _ := l.GetUint64([]byte(currentTermName)); leading.Term < term {
		// The sender may be a deposed leader, which legitimately lacks entries that were committed after its term. But
		// if the two committed histories differ, entries have been lost all the same. The replica then gives way only
		// if it has no leader. Otherwise a returning replica could use its higher term to overwrite all that the others
		// have committed since.
		byLeading = false
		byCommitted = byCommitted && !following
	}
	if byLeading || byCommitted {
		return l.contradicted(fmt.Sprintf("the leader of term %d has another history", leading.Term))
	}
	l.commits.mu.Lock()
	defer l.commits.mu.Unlock()
	l.commits.offered = committed
	return nil
}

func (l *RaftLog) contradicts(spans ...history.Span) bool {
	l.commits.mu.Lock()
	defer l.commits.mu.Unlock()
	return l.commits.history.Contradicts(spans...)
}

// checkReceived refuses a received state if the index and term of its snapshot contradict this log's committed history.
func (l *RaftLog) checkReceived(m SnapshotMarker) error {
	if !l.contradicts(history.Span{Term: m.Term, First: m.Index, Last: m.Index}) {
		return nil
	}
	return l.contradicted(fmt.Sprintf("the leader's snapshot has index %d in term %d", m.Index, m.Term))
}

// inheritHistory adopts the leader's history up to an installed snapshot, whose entries this log never held. Without
// that history, the replica could not tell its followers where those terms began, should it become leader.
func (l *RaftLog) inheritHistory(snapshot entryID) {
	l.commits.mu.Lock()
	offered := l.commits.offered
	l.commits.mu.Unlock()
	for _, s := range offered {
		if s.First <= snapshot.index {
			s.Last = min(s.Last, snapshot.index)
			l.addCommitted(s)
		}
	}
	l.addCommitted(history.Span{Term: snapshot.term, First: snapshot.index, Last: snapshot.index})
}
