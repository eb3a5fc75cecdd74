package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// Limits of one batched request. maxPackedItems is a limit of the API.
const (
	maxPackedItems = 1000
	maxPackedBytes = 1 << 20
)

// Timeouts of a Stream's gRPC calls.
const (
	callIdle   = 30 * time.Second // a call that has been idle this long is ended
	callEnding = time.Second      // how long a node may take to end a call that has no unanswered items
)

// streamCall is a Stream's gRPC call to one node. One goroutine, run, sends; another receives. The fields below wakeup
// are guarded by Stream.mu.
type streamCall struct {
	s        *Stream
	e        *endpoint
	ctx      context.Context
	cancel   context.CancelCauseFunc
	build    *nodeBuild // the node's version, fetched on first need; only run uses it
	requests int        // number of requests sent on the streaming call; only run uses it
	// otherCalls means that items were sent, or the final error arose, in a unary call beside the streaming call. The
	// error then does not prove that no item arrived. Only run uses this field.
	otherCalls bool
	ownCalls   sync.WaitGroup // counts the batches that are being sent as unary calls
	slots      chan struct{}  // semaphore that limits those unary calls to batchCalls
	wakeup     chan struct{}  // signals that queue is not empty, or that the stream is closed

	queue        []*item   // items assigned to this call and not sent yet
	unanswered   int       // number of items that are sent and not answered
	lastProgress time.Time // when a result last arrived, or unanswered last rose from zero
	hasResult    bool      // at least one result has arrived
	watch        *time.Timer
}

func newStreamCall(s *Stream, e *endpoint) *streamCall {
	k := &streamCall{s: s, e: e, wakeup: make(chan struct{}, 1), slots: make(chan struct{}, batchCalls)}
	k.ctx, k.cancel = context.WithCancelCause(s.ctx)
	return k
}

func (k *streamCall) wake() {
	select {
	case k.wakeup <- struct{}{}:
	default:
	}
}

// run sends messages until the call ends, and then moves the unanswered ones to other calls.
func (k *streamCall) run() {
	err := k.runRPC()
	// A call that checkStall has cancelled ends with CANCELLED, which would hide the reason.
	if stalled, ok := errors.AsType[*stallError](context.Cause(k.ctx)); ok {
		err = stalled
	}
	k.cancel(nil)
	k.ownCalls.Wait()
	if cutByProxy(err) {
		k.s.client.limitBatches(maxPackedBytes / 2)
	}
	if k.s.ctx.Err() == nil {
		k.s.client.noteResult(k.e, err)
	}
	s := k.s
	s.mu.Lock()
	if k.watch != nil {
		k.watch.Stop()
	}
	over := s.advanceOrdersLocked(s.endedLocked(k, err))
	s.changed.Broadcast()
	s.mu.Unlock()
	s.runCallbacks(over)
}

// hadNoEffect reports whether the error that ended the call proves that no node got any of its items.
func (k *streamCall) hadNoEffect(err error) bool {
	e, ok := AsError(err)
	if !ok || !e.notForwarded() || k.otherCalls {
		return false
	}
	// Some statuses can arrive after the proxy has forwarded the earlier requests of the call.
	return k.requests <= 1 || !slices.Contains(midRequest, e.ProxyStatus)
}

// runRPC connects, opens the streaming call and runs it until it breaks or is no longer needed.
func (k *streamCall) runRPC() error {
	connecting, cancel := context.WithTimeout(k.ctx, connectWithin)
	err := k.e.link.connect(connecting)
	cancel()
	if err != nil {
		return &unreachableError{code: codes.Unavailable, text: connectText(err), err: err}
	}
	rpc, err := k.s.wire.open(k.s.client.scope.outgoing(k.ctx), k.e.link)
	if err != nil {
		return err
	}
	received := make(chan error, 1)
	go func() { received <- k.receive(rpc) }()
	if err, over := k.send(rpc, received); over {
		return err
	}
	// Everything is answered. Give the node a moment to end the call cleanly.
	ending := time.AfterFunc(callEnding, func() { k.cancel(nil) })
	defer ending.Stop()
	if rpc.CloseSend() != nil {
		k.cancel(nil)
	}
	<-received
	return nil
}

// send sends queued items until the call breaks or is no longer needed. over reports that the call broke, and that the
// receiving goroutine has ended.
func (k *streamCall) send(rpc grpc.ClientStream, received <-chan error) (err error, over bool) {
	idle := time.NewTimer(callIdle)
	defer idle.Stop()
	for {
		if taken := k.take(); len(taken) > 0 {
			batch, err := k.refuseUnknown(taken)
			if err != nil {
				k.otherCalls = k.otherCalls || k.requests > 0
				k.cancel(nil)
				<-received
				return err, true
			}
			if len(batch) > 0 && k.sendBatch(rpc, batch) != nil {
				k.cancel(nil)
				return <-received, true // gRPC reports the actual error to the receiving goroutine
			}
			continue
		}
		if k.unneeded(false) {
			return nil, false
		}
		idle.Reset(callIdle)
		select {
		case <-k.wakeup:
		case err := <-received:
			return err, true
		case <-idle.C:
			if k.unneeded(true) {
				return nil, false
			}
		}
	}
}

func (k *streamCall) sendBatch(rpc grpc.ClientStream, batch []*item) error {
	if k.s.client.needsOwnCall(batch) {
		return k.sendInOwnCall(batch)
	}
	k.requests++
	return rpc.SendMsg(k.s.wire.pack(batch))
}

// unneeded reports whether the call can end: it has no queued or unanswered items, and either it has been idle for
// callIdle or the stream is closed and empty. An idle call is also removed from the stream, so that it gets no more
// items.
func (k *streamCall) unneeded(idle bool) bool {
	s := k.s
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(k.queue) > 0 || k.unanswered > 0 || !(idle || s.closed && len(s.waiting) == 0) {
		return false
	}
	if idle && s.calls[k.e] == k {
		delete(s.calls, k.e)
	}
	return true
}

// take returns the items to send next, if any, and counts them as sent.
func (k *streamCall) take() []*item {
	s := k.s
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	if k.unanswered == 0 {
		k.lastProgress = now
	}
	batch := make([]*item, 0, min(len(k.queue), maxPackedItems))
	taken, bytes := 0, 0
	limit, sizeOf := s.client.batchLimit()
	hasRoom := func(it *item) bool {
		return len(batch) == 0 || len(batch) < maxPackedItems && bytes+sizeOf(it) <= limit
	}
	pack := func(it *item) {
		if it.tryHistory.tries == 0 {
			it.since = now
		}
		it.call = k
		it.sent = true
		it.packed = true
		k.unanswered++
		bytes += sizeOf(it)
		batch = append(batch, it)
	}
	for ; taken < len(k.queue) && hasRoom(k.queue[taken]); taken++ {
		it := k.queue[taken]
		if s.waiting[it.number] != it || it.call != k {
			continue // the item was answered or moved while it was queued
		}
		pack(it)
		for next := range it.followers() {
			if !hasRoom(next) {
				break
			}
			pack(next)
		}
	}
	clear(k.queue[:taken])
	k.queue = k.queue[taken:]
	if len(batch) == 0 {
		return nil
	}
	k.watchLocked(s.client.tryFor(s.stalls))
	return batch
}

// receive reads answers until the call ends, and returns why it ended.
func (k *streamCall) receive(rpc grpc.ClientStream) error {
	for {
		results, err := k.s.wire.receive(rpc)
		if err != nil {
			return err
		}
		k.answer(results)
	}
}

// answer matches results to their items and runs the callbacks.
func (k *streamCall) answer(results []writeResult) {
	s := k.s
	final := make([]answered, 0, len(results))
	s.mu.Lock()
	now := time.Now()
	if !k.hasResult {
		k.hasResult = true
		s.client.nodes.recordResult(k.e, nil)
	}
	k.lastProgress = now
	s.lastProgress = now
	s.failures = 0
	s.stalls = 0
	for _, r := range results {
		it := s.waiting[r.sequence]
		if it == nil || it.call != k || !it.sent {
			continue // answered before, given up, or moved to another call
		}
		if a, done := k.handleResultLocked(it, r); done {
			final = append(final, a)
		}
	}
	final = s.advanceOrdersLocked(final)
	s.live++
	s.changed.Broadcast()
	s.mu.Unlock()
	s.runCallbacks(final)
}

// handleResultLocked handles one item's result. If done is false, the item has been scheduled for another try.
func (k *streamCall) handleResultLocked(it *item, r writeResult) (a answered, done bool) {
	s := k.s
	if r.response != nil {
		s.settleLocked(it)
		s.client.submitted(it.req, r.response)
		return answered{item: it, answer: r.response}, true
	}
	refusal := r.refusal
	if it.autoSubmitBy && it.tryHistory.correct(s.client, &it.req, refusal) {
		it.sent = false
		it.call = nil
		k.unanswered--
		s.dispatchLocked([]*item{it})
		return answered{}, false
	}
	if done, err := it.tryHistory.take(refusal); done {
		s.settleLocked(it)
		return answered{item: it, err: err}, true
	}
	s.client.noteResult(k.e, refusal)
	it.sent = false
	it.call = nil
	k.unanswered--
	// An overloaded shard refuses the item on every node, so only other refusals are worth a change of node.
	elsewhere := s.client.nodes.size() > 1 && !busy(refusal)
	if elsewhere {
		it.avoid = k.e
	}
	pause := max(retryPause(it.tryHistory.tries), retryHint(refusal))
	over := s.retryLocked([]*item{it}, elsewhere && it.tryHistory.tries == 1, pause)
	if len(over) > 0 {
		return over[0], true
	}
	return answered{}, false
}

// stallError means that a call with unanswered items gave no answer for longer than Options.TryFor. The items may have
// been accepted.
type stallError struct{ text string }

func (e *stallError) Error() string              { return e.text }
func (e *stallError) GRPCStatus() *status.Status { return status.New(codes.Unavailable, e.text) }

// watchLocked schedules a stall check for a call with unanswered items, if there is another node to try.
func (k *streamCall) watchLocked(after time.Duration) {
	if k.watch == nil && k.s.client.nodes.size() > 1 {
		k.watch = time.AfterFunc(after, k.checkStall)
	}
}

// checkStall cancels the call if it has stalled. The timeout doubles with each consecutive stall, so that a slow
// cluster is not flooded with retries.
func (k *streamCall) checkStall() {
	s := k.s
	s.mu.Lock()
	defer s.mu.Unlock()
	k.watch = nil
	if k.unanswered == 0 || k.ctx.Err() != nil {
		return
	}
	limit := s.client.tryFor(s.stalls)
	if rest := limit - time.Since(k.lastProgress); rest > 0 {
		k.watchLocked(rest)
		return
	}
	s.stalls++
	k.cancel(&stallError{fmt.Sprintf("no answer from %s within %s", k.e.addr, limit)})
}
