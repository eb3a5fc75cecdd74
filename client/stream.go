package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
)

// ErrStreamClosed means that Submit was called on a Stream after Close.
var ErrStreamClosed = errors.New("client: stream is closed")

// Stream pipelines submits. It keeps up to Options.StreamWindow messages in flight, batches queued messages into few
// requests, and keeps one call open to each node that leads one of their shards. If a call breaks or stalls, its
// unanswered messages are resubmitted with the same idempotency keys to another node for up to Options.RetryFor; any
// that remain end with a *MaybeAcceptedError. It is safe for concurrent use.
//
// Messages with the same destination and ordering key are accepted in the order of their Submit calls, even if they are
// retried. A message that ends in an error does not hold back later ones.
type Stream struct {
	client *Client
	wire   wire
	ctx    context.Context
	cancel context.CancelFunc

	mu      sync.Mutex
	changed sync.Cond        // signalled when the window has space, a message is answered, or a call ends
	next    uint64           // sequence number of the next message
	waiting map[uint64]*item // all unanswered messages
	calls   map[*endpoint]*streamCall
	orders  map[string]*order // the ordering keys that have unanswered messages
	// live counts the goroutines that Close must wait for: open calls, running callbacks, and the final abort.
	live   int
	closed bool
	// lastProgress is when a call last returned a result, or the window was last empty. An outage counts from then.
	lastProgress time.Time
	failures     int   // number of calls that broke since lastProgress
	stalls       int   // how many of the broken calls had stalled
	lastErr      error // why the last call ended

	callbackMu sync.Mutex // held during callbacks, so that they run one at a time
}

// item is one unanswered message or entry in a Stream's window.
type item struct {
	number       uint64
	req          writeRequest
	autoSubmitBy bool      // the client chose submit_by, and so may correct it
	since        time.Time // when the item was first sent; until then, when it was queued
	call         *streamCall
	sent         bool      // the item was sent on its current call, and is not answered yet
	packed       bool      // req was handed to a gRPC call that may still read it, so it must not be modified
	avoid        *endpoint // the node on which the item has just failed
	order        *order
	tryHistory   tryHistory
	done         func(writeResponse, error)

	mayBeUnknown bool // req has fields that an older node would ignore
}

// answered is an item with the result for its caller.
type answered struct {
	item   *item
	answer writeResponse
	err    error
}

// Stream opens a Stream, a pipeline for submits. Close it after use. Cancelling ctx ends it at once: unanswered
// messages end as maybe accepted, or as not accepted if they were never sent.
func (c *Client) Stream(ctx context.Context) *Stream { return c.newStream(ctx, submitWire{}) }

func (c *Client) newStream(ctx context.Context, w wire) *Stream {
	ctx, cancel := context.WithCancel(ctx)
	s := &Stream{
		client: c, ctx: ctx, cancel: cancel, waiting: make(map[uint64]*item), calls: make(map[*endpoint]*streamCall),
		wire: w, orders: make(map[string]*order), lastProgress: time.Now(), live: 1,
	}
	s.changed.L = &s.mu
	context.AfterFunc(ctx, s.abort)
	return s
}

// Submit queues a message, waiting until the window has space for it. done is then called exactly once with the result
// that Client.Submit would return. Callbacks run one at a time on a goroutine of the stream, and must not block or call
// Submit. If Submit returns an error, the message was not queued and done is not called.
func (s *Stream) Submit(m Message, done func(Accepted, error)) error {
	req := s.client.request(s.ctx, m)
	return s.add(req, m.SubmitBy.IsZero(), func(resp writeResponse, err error) {
		done(accepted(resp, req.GetIdempotencyKey()), err)
	})
}

// add queues a request, waiting until the window has space. autoSubmitBy means that the client chose submit_by.
func (s *Stream) add(req writeRequest, autoSubmitBy bool, done func(writeResponse, error)) error {
	if refusal := unsendable(req); refusal != nil {
		return &NotAcceptedError{refusal}
	}
	mayBeUnknown := s.client.mayBeUnknown(req)
	s.mu.Lock()
	defer s.mu.Unlock()
	for len(s.waiting) >= s.client.options.StreamWindow && !s.closed && s.ctx.Err() == nil {
		s.changed.Wait()
	}
	if s.closed {
		return ErrStreamClosed
	}
	if err := s.ctx.Err(); err != nil {
		return err
	}
	now := time.Now()
	if len(s.waiting) == 0 {
		s.lastProgress = now
	}
	it := &item{
		number:       s.next,
		req:          req,
		autoSubmitBy: autoSubmitBy,
		since:        now,
		done:         done,
		mayBeUnknown: mayBeUnknown,
	}
	it.tryHistory = tryHistory{key: req.GetIdempotencyKey(), submitBy: req.GetSubmitBy().AsTime()}
	s.next++
	s.waiting[it.number] = it
	s.enterOrderLocked(it)
	s.dispatchLocked([]*item{it})
	return nil
}

// Close takes no more messages, waits until every one has its answer, and ends the calls. To stop sooner cancel the
// stream's context.
func (s *Stream) Close() {
	s.mu.Lock()
	s.closed = true
	s.changed.Broadcast()
	for len(s.waiting) > 0 {
		s.changed.Wait()
	}
	for _, k := range s.calls {
		k.wake()
	}
	s.mu.Unlock()
	s.awaitCalls()
	s.cancel()
	s.mu.Lock()
	defer s.mu.Unlock()
	for s.live > 0 { // live reaches zero only after abort has run
		s.changed.Wait()
	}
}

// awaitCalls waits until every call has ended.
func (s *Stream) awaitCalls() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for len(s.calls) > 0 {
		s.changed.Wait()
	}
}

// abort runs when the stream's context ends, and fails every unanswered item. The calls share that context, so they end
// by themselves.
func (s *Stream) abort() {
	s.mu.Lock()
	left := make([]answered, 0, len(s.waiting))
	for _, it := range s.waiting {
		left = append(left, s.giveUpLocked(it))
	}
	slices.SortFunc(left, func(a, b answered) int { return cmp.Compare(a.item.number, b.item.number) })
	s.changed.Broadcast()
	s.mu.Unlock()
	s.runCallbacks(left)
}

// giveUpLocked ends an item for which there will be no further try.
func (s *Stream) giveUpLocked(it *item) answered {
	it.tryHistory.inDoubt = it.tryHistory.inDoubt || it.sent
	if it.tryHistory.last == nil {
		it.tryHistory.last = unansweredError(s.lastErr, s.ctx.Err())
	}
	s.settleLocked(it)
	return answered{item: it, err: it.tryHistory.giveUp()}
}

// settleLocked removes an answered item from the stream's bookkeeping.
func (s *Stream) settleLocked(it *item) {
	delete(s.waiting, it.number)
	if k := it.call; k != nil && it.sent {
		k.unanswered--
	}
	it.sent = false
	it.call = nil
	s.leaveOrderLocked(it)
}

// expiredLocked reports whether an item's retry time is over or the client is closed. For an item that was never sent,
// the time counts from the start of the outage, because waiting in the queue is not a failure.
func (s *Stream) expiredLocked(it *item) bool {
	since := it.since
	if it.tryHistory.tries == 0 && s.lastProgress.After(since) {
		since = s.lastProgress
	}
	return time.Since(since) >= s.client.options.RetryFor || s.client.ctx.Err() != nil
}

// unansweredError builds the error for a message that got no response on any call. It prefers the error of the last
// call to that of the context.
func unansweredError(call, ctx error) *Error {
	if e, ok := AsError(call); ok {
		return e
	}
	call = cmp.Or(call, ctx)
	return &Error{Code: codes.Unavailable, Message: fmt.Sprintf("the stream ended: %v", call), cause: call}
}

// runCallbacks runs the callbacks of answered items, and then decrements s.live, which the caller has incremented.
func (s *Stream) runCallbacks(list []answered) {
	s.callbackMu.Lock()
	for _, a := range list {
		a.item.done(a.answer, a.err)
	}
	s.callbackMu.Unlock()
	s.mu.Lock()
	s.live--
	s.changed.Broadcast()
	s.mu.Unlock()
}
