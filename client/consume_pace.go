package client

import (
	"slices"
	"time"
)

const (
	// prefetchFor is how much handler time Consume prefetches messages for. It covers the round trip of a read, and is
	// about how long a message waits in the local queue while another consumer may be idle.
	prefetchFor = 100 * time.Millisecond
	// stallAfter is how long a message may wait in the local queue before the handlers count as stalled, meaning that
	// they have become slower than estimated.
	stallAfter = time.Second
	// maxGrownBatch caps the automatic size of a read at a quarter of the default max_in_flight (1,000 leases per
	// consumer group), so that several fast consumers can hold leases at once.
	maxGrownBatch = 250
)

// handlerPace estimates how fast the handlers of one Consume call are. Slow handlers must not hold messages that idle
// consumers could take, and fast ones must not wait for a read, so no fixed prefetch suits both. The zero value knows
// nothing and reads nothing ahead.
type handlerPace struct {
	mean    time.Duration // moving average of the duration of handler calls
	samples int           // number of calls observed, capped at maxLeases
}

func (p *handlerPace) observe(took time.Duration) {
	p.samples = min(p.samples+1, maxLeases)
	p.mean += (took - p.mean) / time.Duration(min(p.samples, 8))
}

// prefetch returns how many messages the given number of handlers finish in prefetchFor. The result is at most the
// number of calls observed, so that a few quick calls do not lease a whole backlog.
func (p *handlerPace) prefetch(handlers int) int {
	return int(min(time.Duration(handlers)*prefetchFor/max(p.mean, 1), time.Duration(p.samples)))
}

// sizesLocked returns the limits for reading ahead: the most messages in one read (batch), the most messages that may
// wait for a handler (ahead), and the smallest free capacity that justifies a read (least).
func (m *member) sizesLocked() (batch, ahead, least int) {
	if m.prefetch >= 0 {
		return m.batch, m.prefetch, min(m.batch, m.prefetch+1)
	}
	batch, ahead = m.batch, m.pace.prefetch(m.concurrency)
	if m.batchMayGrow {
		batch = max(batch, min(ahead/2, maxGrownBatch))
	}
	ahead = min(ahead, 2*batch)
	return batch, ahead, min(batch, ahead/2+1)
}

// watchQueueLocked makes sure that checkStall runs when the oldest queued message has waited for stallAfter.
func (m *member) watchQueueLocked() {
	if m.prefetch < 0 && m.stall == nil && len(m.queue) > 0 {
		m.stall = time.AfterFunc(time.Until(m.queue[0].arrived.Add(stallAfter)), m.checkStall)
	}
}

// checkStall releases the queued messages to the consumer group if the oldest has waited for stallAfter. Releasing a
// message does not count as one of its retries.
func (m *member) checkStall() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.stall = nil
	if len(m.queue) > 0 && time.Since(m.queue[0].arrived) >= stallAfter {
		m.pace = handlerPace{}
		m.stalls++
		m.returnLocked(0)
	}
	m.watchQueueLocked()
}

// trimQueueLocked releases the queued messages that exceed the current prefetch. It runs after a read whose size was
// chosen before the handlers turned out to be slow, and which may therefore have leased too many.
func (m *member) trimQueueLocked() {
	_, ahead, _ := m.sizesLocked()
	keep := m.concurrency + ahead - m.handling
	if m.returningLocked() {
		keep = 0
	}
	m.returnLocked(min(keep, len(m.queue)))
}

// returnLocked keeps the first keep messages of the queue, and releases the rest to the consumer group.
func (m *member) returnLocked(keep int) {
	surplus := slices.Clone(m.queue[keep:])
	m.queue = slices.Delete(m.queue, keep, len(m.queue))
	m.returned = append(m.returned, surplus...)
	for _, l := range surplus {
		m.finishLocked(l, released)
	}
}

// returningLocked reports whether a consumer with a single handler must delay its next read because releases are still
// unconfirmed. Such a read would return later messages ahead of the released ones.
func (m *member) returningLocked() bool {
	m.returned = slices.DeleteFunc(m.returned, func(l *lease) bool {
		_, held := m.leases[l]
		return !held
	})
	return m.concurrency == 1 && len(m.returned) > 0
}
