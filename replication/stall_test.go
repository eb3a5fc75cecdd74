package replication

import (
	"errors"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/sealane/sealane/test/support/storagetest"
)

// A replica whose disk hangs sends nothing that keeps or wins a leadership, and resumes when the disk does. Without the
// check in guardedTransport, a leader with a hanging disk stays leader (see hashicorp/raft#503).
func TestStalledLogFallsSilent(t *testing.T) {
	stalled := time.Duration(0)
	s := guardedTransport{raftTransport: newLoopback("n1"), stalled: func() time.Duration { return stalled }}
	calls := map[string]func() error{
		"append": func() error {
			return s.AppendEntries("n2", "n2", &raft.AppendEntriesRequest{}, &raft.AppendEntriesResponse{})
		},
		"vote": func() error {
			return s.RequestVote("n2", "n2", &raft.RequestVoteRequest{}, &raft.RequestVoteResponse{})
		},
		"pre-vote": func() error {
			return s.RequestPreVote("n2", "n2", &raft.RequestPreVoteRequest{}, &raft.RequestPreVoteResponse{})
		},
	}
	for name, call := range calls {
		for _, c := range []struct {
			stalled time.Duration
			sent    bool
		}{{0, true}, {stallLimit, true}, {stallLimit + 1, false}, {0, true}} {
			stalled = c.stalled
			if err := call(); reachedLoopback(err) != c.sent || errors.Is(err, errStalled) == c.sent {
				t.Errorf("%s with a log stalled for %s: %v, want sent: %t", name, c.stalled, err, c.sent)
			}
		}
	}
}

// Truncation can overtake Raft while it reads the entries to send, and the one before the first is then given without
// its content. It is not sent.
func TestTruncatedEntriesAreNotSent(t *testing.T) {
	s := newStore(t)
	l, err := s.RaftLog(1)
	noError(t, err)
	noError(t, l.StoreLogs(storagetest.Entries(1, 1, 9, 1)))
	storagetest.Apply(t, s.State(1), 8)
	noError(t, s.Flush(t.Context()))
	read := func(index uint64) *raft.Log {
		var e raft.Log
		if err := l.GetLog(index, &e); err != nil {
			t.Fatalf("entry %d: %v", index, err)
		}
		return &e
	}
	to := guardedTransport{raftTransport: newLoopback("n1")}
	send := func(entries ...*raft.Log) error {
		return to.AppendEntries("n2", "n2", &raft.AppendEntriesRequest{Entries: entries}, &raft.AppendEntriesResponse{})
	}
	before := read(4)
	if err := send(before, read(5)); !reachedLoopback(err) {
		t.Errorf("entries that are there: %v", err)
	}
	noError(t, l.DeleteRange(1, 5))
	if err := send(before, read(5), read(6)); !errors.Is(err, errTruncated) {
		t.Errorf("an entry that is gone: %v", err)
	}
}
