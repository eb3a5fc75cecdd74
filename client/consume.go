package client

import (
	"cmp"
	"context"
	"sync"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

const (
	maxReads = 4
	// maxBufferedBytes is the buffered payload size at which reading pauses. Each read in progress may add one more
	// response.
	maxBufferedBytes = 64 << 20
)

// Consume runs a handler as one member of a consumer group, a subscription of type stream. A nil from the handler
// acknowledges the message. An error nacks it, and the subscription decides about retries; see also Permanent.
//
// Consume reads ahead as far as its handlers keep up, batches acks, extends the leases that it holds, and outlasts node
// failures of any length. When ctx ends it gives back the messages that no handler has seen, waits for running
// handlers, sends their results for up to Options.RetryFor, and returns nil if all were confirmed. WithStopTimeout
// bounds all that. It also stops, and returns the error, when waiting cannot help: for example when the subscription is
// deleted or the client is closed.
func (c *Client) Consume(ctx context.Context, subscription string, h Handler, options ...ConsumeOption) error {
	return c.subscribe(ctx, subscription, typeGroup, h, options, func(s *subscriber) error {
		m := &member{subscriber: s, leases: map[*lease]struct{}{}, results: map[outcome][]*lease{}}
		m.ready.L = &m.mu
		return m.run(ctx)
	})
}

// member is the state of one running Consume call, which is one member of a consumer group.
//
// Reads put leased messages into queue. Handler goroutines take them from there and put their outcomes into results,
// and sender goroutines report the results in batches. Each lease is extended until a node has confirmed its result.
// When the context ends the member drains: it releases the queue, waits for the handlers and sends the last results.
type member struct {
	*subscriber
	running context.Context // ends when this consumer begins to stop
	stop    context.CancelFunc

	reading, settling, extending sync.WaitGroup

	mu    sync.Mutex
	ready sync.Cond // signalled when the queue grows or this consumer begins to stop
	err   error     // the first error that stopped this consumer

	queue         []*lease
	handling      int
	bufferedBytes int  // total size of the payloads in the queue and in handlers
	reads         int  // reads in progress
	requested     int  // number of messages that the reads in progress have asked for
	backlog       bool // the last read returned as many messages as it asked for

	pace     handlerPace
	stall    *time.Timer // runs checkStall; nil while it is not set
	stalls   int         // how often queued messages were given back because the handlers were too slow
	returned []*lease    // leases released after a stall, whose release may be unconfirmed

	leases    map[*lease]struct{}
	renewal   *time.Timer
	renewalAt time.Time // when the timer that extends the leases fires; zero while it is not set

	results  map[outcome][]*lease // leases whose result is not sent yet, grouped by outcome
	outcomes []outcome            // the keys of results, oldest first
	senders  int
	settled  int // number of results that a node has confirmed
}

func (m *member) run(ctx context.Context) error {
	detached := context.WithoutCancel(ctx)
	m.running, m.stop = context.WithCancel(ctx)
	defer m.stop()
	var handlers sync.WaitGroup
	for range m.concurrency {
		handlers.Go(func() { m.work(detached) })
	}
	m.mu.Lock()
	m.fillLocked()
	m.mu.Unlock()

	<-m.running.Done()
	m.mu.Lock()
	m.releaseQueueLocked()
	if m.stall != nil {
		m.stall.Stop()
	}
	m.ready.Broadcast()
	m.mu.Unlock()
	m.awaitHandlers(&handlers)
	m.reading.Wait()
	defer time.AfterFunc(m.client.options.RetryFor, m.endCalls).Stop()
	m.settling.Wait()

	m.mu.Lock()
	m.endCalls()
	if m.renewal != nil {
		m.renewal.Stop()
	}
	m.mu.Unlock()
	m.extending.Wait()
	return m.err
}

// awaitHandlers waits until all handlers have returned or the stop timeout is about to end. It then cancels the
// handlers that still run, and releases their messages.
func (m *member) awaitHandlers(handlers *sync.WaitGroup) {
	returned := make(chan struct{})
	go func() {
		handlers.Wait()
		close(returned)
	}()
	select {
	case <-returned:
	case <-m.overdue:
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for l := range m.leases {
		if l.delivery != nil && l.cancel != nil {
			l.cancel(ErrStopTimeout)
			m.failLocked(ErrStopTimeout)
			m.finishLocked(l, released)
		}
	}
}

func (m *member) failLocked(err error) {
	m.err = cmp.Or(m.err, err)
	m.stop()
}

// fillLocked starts as many reads as this consumer has capacity for. Reads overlap only under a backlog, so that an
// idle consumer costs one blocked call. With a single handler they never overlap, so that the handler sees each
// partition in order.
func (m *member) fillLocked() {
	for m.reads == 0 || m.backlog && m.reads < min(maxReads, m.concurrency) {
		batch, ahead, least := m.sizesLocked()
		expected := len(m.queue) + m.requested
		room := m.concurrency + ahead - m.handling - expected
		count := int(min(int64(min(room, batch)), m.remaining-int64(expected)))
		full := room < least || m.bufferedBytes >= maxBufferedBytes || len(m.leases) >= maxLeases
		if full || count < 1 || m.running.Err() != nil || m.returningLocked() {
			return
		}
		m.reads++
		m.requested += count
		stalls, settled := m.stalls, m.settled
		m.reading.Go(func() { m.fetch(count, stalls, settled) })
	}
}

// fetch makes one read and queues the leased messages. stalls and settled are the values of the member's counters when
// count was chosen. They show whether, during the read, queued messages were given back for waiting too long, or an ack
// or nack was confirmed.
func (m *member) fetch(count, stalls, settled int) {
	begun := time.Now()
	timeout := m.blockFor(time.Duration(m.definition.GetBlockingTimeoutMs()) * time.Millisecond)
	resp, err := m.read(m.running, &sealanev1.ReadRequest{Count: uint32(count), TimeoutMs: timeout}, readGrace)
	// Only an event_store subscription returns an owner token, so the consumer group must have been replaced by such a
	// subscription of the same name.
	if resp.GetOwnerToken() != "" {
		resp, err = nil, m.wrongType(typeEventStore)
	}
	if len(resp.GetDeliveries()) == 0 {
		pauseIfEarly(m.running, begun)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.reads--
	m.requested -= count
	m.backlog = len(resp.GetDeliveries()) == count
	now := time.Now()
	for _, d := range resp.GetDeliveries() {
		m.queue = append(m.queue, m.keepLocked(d, now))
		m.ready.Signal()
	}
	switch {
	case m.running.Err() != nil:
		m.releaseQueueLocked()
	case err != nil:
		m.failLocked(err)
	case m.untilIdle && len(m.leases) == 0 && m.reads == 0 && m.settled == settled:
		// A result confirmed during the read could have unblocked the next entry of its ordering key. There was no
		// such result, so the subscription really is idle.
		m.stop()
	default:
		if stalls != m.stalls {
			m.trimQueueLocked()
		}
		m.watchQueueLocked()
		m.fillLocked()
	}
}

func (m *member) releaseQueueLocked() {
	for _, l := range m.queue {
		m.finishLocked(l, released)
	}
	m.queue = nil
}

// work is the loop of one handler goroutine. It handles one message at a time until this consumer begins to stop.
func (m *member) work(parent context.Context) {
	for {
		ctx, cancel := context.WithCancelCause(parent)
		l, d := m.next(cancel)
		if l == nil {
			cancel(nil)
			return
		}
		begun := time.Now()
		err := m.handle(ctx, d)
		result := outcomeOf(err)
		took := time.Since(begun)
		cancel(nil)
		m.mu.Lock()
		m.pace.observe(took)
		m.handling--
		// The lease of an overdue handler is released by awaitHandlers, and must not get a second result here.
		if l.delivery != nil && err != errOverdue {
			m.finishLocked(l, result)
		}
		m.mu.Unlock()
	}
}

// next waits for a queued message to handle. It returns nil once this consumer has begun to stop.
func (m *member) next(cancel context.CancelCauseFunc) (*lease, *Delivery) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for m.running.Err() == nil {
		if len(m.queue) == 0 {
			m.ready.Wait()
			continue
		}
		l := m.queue[0]
		m.queue[0] = nil
		m.queue = m.queue[1:]
		if l.lost || time.Since(l.renewed) >= l.length {
			// The lease ended in the queue. Another consumer may have moved on to the next entry of this ordering key,
			// so handling the message now could break the order.
			m.finishLocked(l, released)
			continue
		}
		l.cancel = cancel
		m.handling++
		m.remaining--
		if m.remaining == 0 {
			m.stop()
		}
		return l, l.delivery
	}
	return nil, nil
}
