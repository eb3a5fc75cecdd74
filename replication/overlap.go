package replication

import "time"

// Entries overlap when a new one is packed while others are in flight, that is, packed but not yet answered. That saves
// time if entries mostly wait for the network and the disks. If they mostly wait for a processor, more and smaller
// entries only add work. The times of flight tell the two cases apart: the latency of network and disks sets their
// minimum, and load raises their average above that minimum.
const (
	// overlapFrom is the shortest minimum time of flight at which overlapping is worth its cost.
	overlapFrom = 2 * time.Millisecond
	// overlapLoad is the ratio of the average to the minimum above which the group counts as heavily loaded.
	overlapLoad = 3
	// overlapSpacing is the least time between two overlapping entries.
	overlapSpacing = time.Millisecond
	// flightWindow is how long a minimum is remembered at least. The minimum must be able to rise, as it does when the
	// nearest follower fails.
	flightWindow = 30 * time.Second
)

// flightTimes tracks the time from the packing of an entry to its result.
type flightTimes struct {
	average  time.Duration
	least    time.Duration // the minimum of the present window
	previous time.Duration // the minimum of the window before it
	since    time.Time     // when the present window began
}

func (t *flightTimes) note(now time.Time, took time.Duration) {
	switch {
	case t.since.IsZero():
		*t = flightTimes{average: took, least: took, previous: took, since: now}
	case now.Sub(t.since) > flightWindow:
		t.previous = t.least
		t.least = took
		t.since = now
	}
	t.least = min(t.least, took)
	t.average += (took - t.average) / 8
}

func (t *flightTimes) minimum() time.Duration { return min(t.least, t.previous) }

// favorOverlap reports whether the time of flight is long because of network and disk latency, and not because of load.
func (t *flightTimes) favorOverlap() bool {
	return t.minimum() >= overlapFrom && t.average <= overlapLoad*t.minimum()
}

// spacing returns the least time between two overlapping entries. It spreads the MaxEntriesInFlight entries over a
// whole time of flight, because a burst of commands would otherwise use them all at once.
func (t *flightTimes) spacing() time.Duration {
	return max(t.minimum()/MaxEntriesInFlight, overlapSpacing)
}

// overlap is the queue's state for overlapping entries. The queue's mutex guards it.
type overlap struct {
	allowed  bool // this replica leads other voters, and its transport can send appends early
	flights  flightTimes
	packedAt time.Time   // when the newest entry was packed
	timer    *time.Timer // wakes the proposer at the end of the spacing
}

// allowOverlap lets entries overlap where that saves time, and reports whether it does at present.
func (q *queue) allowOverlap() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.overlap.allowed = true
	return q.overlap.flights.favorOverlap()
}

func (q *queue) forbidOverlap() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.overlap.allowed = false
	q.overlap.flights = flightTimes{}
}

func (q *queue) noteFlight(packedAt time.Time) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.overlap.allowed {
		now := time.Now()
		q.overlap.flights.note(now, now.Sub(packedAt))
	}
}

// overlapsLocked reports whether an entry should be packed although others are in flight. If only the spacing prevents
// that, it has the proposer woken when the spacing ends.
func (q *queue) overlapsLocked() bool {
	o := &q.overlap
	if !q.awaited || !o.flights.favorOverlap() {
		return false
	}
	left := o.flights.spacing() - time.Since(o.packedAt)
	switch {
	case left <= 0:
		return true
	case o.timer == nil:
		o.timer = time.AfterFunc(left, q.spacingEnded)
	default:
		o.timer.Reset(left)
	}
	return false
}

func (q *queue) spacingEnded() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.wakeLocked()
}
