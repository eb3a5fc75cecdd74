package peer

import (
	"time"

	"github.com/hashicorp/raft"
)

// heartbeatCall is a heartbeat that has been sent.
type heartbeatCall struct {
	*call
	term   uint64
	answer raft.AppendEntriesResponse
}

// sendHeartbeat sends a heartbeat, and waits up to controlTimeout for an answer. A late answer to the first heartbeat
// that is overdue counts too. A follower with a slow disk answers only in the instant between two syncs, and a leader
// that missed that instant would lose its lease.
func (t *Transport) sendHeartbeat(
	to raft.ServerAddress, args *raft.AppendEntriesRequest, answer *raft.AppendEntriesResponse,
) (err error) {
	sent := &heartbeatCall{term: args.Term}
	b := appendAppend(newFrame(128), args)
	if sent.call, err = t.startCall(ClassHeartbeat, to, b, frame{kind: kindAppend}, &sent.answer); err != nil {
		return err
	}
	oldest := sent
	if overdue, ok := t.overdue.LoadAndDelete(to); ok && overdue.(*heartbeatCall).term == args.Term {
		oldest = overdue.(*heartbeatCall)
	}
	select {
	case <-sent.done:
	case <-oldest.done:
		sent = oldest
	case <-time.After(t.n.scaleTimeout(controlTimeout)):
		t.overdue.Store(to, oldest)
		sent.session.l.stats.timedOut.Add(1)
		return ErrTimeout
	case <-t.closing:
		return ErrClosed
	}
	*answer = sent.answer
	return sent.err
}
