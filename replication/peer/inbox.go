package peer

import (
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// request is an incoming request that waits for the Raft of its group.
type request struct {
	command any
	frame   frame // command points into frame.body
	in      *incoming
	joined  []frame // the appends whose entries were added to command; see inbox.joinAppends
}

// answer gives the same answer to the request and to each append that has joined it.
func (r *request) answer(body []byte) {
	r.in.answer(r.frame, body, ClassAnswer)
	for _, f := range r.joined {
		r.in.answer(f, body, ClassAnswer)
	}
}

func (r *request) refuse(c code, text string) { r.answer(appendFailure(nil, c, text)) }

func isHeartbeatRequest(r request) bool {
	q, ok := r.command.(*raft.AppendEntriesRequest)
	return ok && isHeartbeat(q)
}

// inbox is the bounded queue in front of a group's Raft.
type inbox struct {
	wake chan struct{} // capacity 1; signalled when a request is added

	mu       sync.Mutex
	requests []request
	bytes    int
	closed   bool
}

func newInbox() *inbox { return &inbox{wake: make(chan struct{}, 1)} }

// push adds a request without blocking. It returns false if the inbox is full or closed.
func (q *inbox) push(r request) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	size := len(r.frame.body)
	if q.closed || len(q.requests) > 0 && (len(q.requests) >= maxInboxFrames || q.bytes+size > maxInboxBytes) {
		return false
	}
	q.requests = append(q.requests, r)
	q.bytes += size
	signal(q.wake)
	return true
}

// pop removes the oldest heartbeat, or else the oldest request. Each waiting append can take a whole sync, so on a slow
// disk a heartbeat behind them would cost the leader its lease. Heartbeats have no order with appends anyway.
func (q *inbox) pop() (request, bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.requests) == 0 {
		return request{}, false
	}
	at := max(slices.IndexFunc(q.requests, isHeartbeatRequest), 0)
	r := q.requests[at]
	q.requests = slices.Delete(q.requests, at, at+1)
	q.bytes -= len(r.frame.body)
	return r, true
}

// close makes the inbox refuse further requests, and returns the requests that are still queued.
func (q *inbox) close() []request {
	q.mu.Lock()
	defer q.mu.Unlock()
	left := q.requests
	q.requests = nil
	q.bytes = 0
	q.closed = true
	return left
}

// deliver is the goroutine that hands a group's incoming requests to Raft, one at a time. Concurrency would
// gain nothing, because Raft's main loop handles one request at a time.
func (t *Transport) deliver() {
	defer close(t.delivered)
	for {
		select {
		case <-t.inbox.wake:
		case <-t.closing:
			for _, r := range t.inbox.close() {
				r.refuse(codeClosed, "")
			}
			return
		}
		for {
			r, ok := t.inbox.pop()
			if !ok {
				break
			}
			t.dispatch(r)
		}
	}
}

// dispatch hands one request to Raft and queues Raft's answer for the caller. Raft answers every request that it takes,
// but a slow disk can delay that. After answerTimeout, dispatch answers "busy" and moves on. Raft's late answer then
// goes into a buffered channel and is dropped.
func (t *Transport) dispatch(r request) {
	switch q := r.command.(type) {
	case *historyRequest:
		t.answerHistory(r, q)
		return
	case *noticeRequest:
		t.answerNoticeRequest(r, q)
		return
	}
	t.inbox.joinAppends(&r)
	if t.hasNoRoomFor(r.command) {
		r.refuse(codeNoRoom, "no room for entries")
		return
	}
	answers := make(chan raft.RPCResponse, 1)
	select {
	case t.consumer <- raft.RPC{Command: r.command, RespChan: answers}:
	case <-t.closing:
		r.refuse(codeClosed, "")
		return
	}
	select {
	case answer := <-answers:
		r.answer(appendAnswer(nil, answer))
	case <-time.After(answerTimeout):
		r.refuse(codeBusy, "")
	case <-t.closing:
		r.refuse(codeClosed, "")
	}
}
