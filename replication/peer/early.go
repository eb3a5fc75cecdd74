package peer

import (
	"slices"

	"github.com/hashicorp/raft"
)

// sentEntries records the connection, the term and the last index of the entries that were last sent to a replica.
type sentEntries struct {
	session    *session
	term, last uint64
}

// StartAppend sends an append of entries without waiting for the answer to the previous one, and never blocks. The
// function that it returns waits for the answer. A caller that has lost interest need not call it.
//
// StartAppend returns nil and sends nothing unless the append continues the entries that were last sent to the replica,
// on the same connection. It also declines a replica that has no space.
func (t *Transport) StartAppend(
	to raft.ServerAddress, args *raft.AppendEntriesRequest, answer *raft.AppendEntriesResponse,
) func() error {
	t.mu.Lock()
	sent := t.sent[to]
	t.mu.Unlock()
	if sent.session == nil || sent.term != args.Term || sent.last != args.PrevLogEntry {
		return nil
	}
	if _, full := t.full.Load(to); full {
		return nil
	}
	f := frame{kind: kindAppend, urgent: true, group: t.group}
	c, err := sent.session.begin(encodeAppend(args), f, ClassAppend, string(to), answer)
	if err != nil {
		return nil
	}
	t.noteSent(to, c, args)
	return func() error { return t.awaitAppend(to, c, args, answer) }
}

// noteSent records the entries of an append. Call it after queueing the append, so that StartAppend cannot overtake it.
func (t *Transport) noteSent(to raft.ServerAddress, c *call, args *raft.AppendEntriesRequest) {
	if len(args.Entries) == 0 {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.sent[to] = sentEntries{session: c.session, term: args.Term, last: positionOf(args).last}
}

// joinAppends moves the entries of the waiting appends that continue r into r, so that they share one sync.
func (q *inbox) joinAppends(r *request) {
	first, ok := r.command.(*raft.AppendEntriesRequest)
	if !ok || len(first.Entries) == 0 {
		return
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	size := len(r.frame.body)
	for {
		// Heartbeats and votes come on another stream, which has no order with that of the appends.
		at := slices.IndexFunc(q.requests, func(other request) bool { return other.in == r.in })
		if at < 0 {
			return
		}
		waiting := q.requests[at]
		size += len(waiting.frame.body)
		next, ok := waiting.command.(*raft.AppendEntriesRequest)
		if !ok || !continues(first, next) || size > maxAppendBytes {
			return
		}
		first.Entries = append(first.Entries, next.Entries...)
		first.LeaderCommitIndex = max(first.LeaderCommitIndex, next.LeaderCommitIndex)
		r.joined = append(r.joined, waiting.frame)
		q.requests = slices.Delete(q.requests, at, at+1)
		q.bytes -= len(waiting.frame.body)
	}
}

// continues reports whether next has the entries that follow those of first, from the same leader.
func continues(first, next *raft.AppendEntriesRequest) bool {
	if next.Term != first.Term || len(next.Entries) == 0 {
		return false
	}
	last := first.Entries[len(first.Entries)-1]
	return next.PrevLogEntry == last.Index && next.PrevLogTerm == last.Term
}
