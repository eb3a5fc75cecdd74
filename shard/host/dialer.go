package host

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/sealane/sealane/internal/algorithm/backoff"
	"github.com/sealane/sealane/internal/delivery"
	"github.com/sealane/sealane/lane"
	"github.com/sealane/sealane/policy"
)

// dialer provides the connections for claims. A claim needs its connection before its admission is proposed, so that an
// unreachable receiver costs a message no attempt. Connecting can take seconds, so each dial runs on its own goroutine
// and takes one of a bounded number of slots, as does a health check. Half of the slots are reserved for targets that
// have answered before, so that many unreachable targets cannot delay the healthy ones. Targets queue for a free slot.
//
// The loop goroutine owns the dialer and each target's dialState. A dial's goroutine changes neither, and returns its
// result through the inbox. It may outlive its term, so only the queues are reset when a term ends.
type dialer struct {
	loop    *loopState
	owner   dialOwner
	inbox   *inbox
	base    context.Context // the parent of every dial; Host.Close cancels it
	running *sync.WaitGroup // counts the goroutines of dials and health checks, so that Host.Close can wait for them
	slots   int             // the most dials and health checks that may run at a time

	dialing      int                 // slots in use
	dialingFresh int                 // slots in use by targets that were not READY
	waiting      [2][]*target        // the queues for a slot, the longest wait first
	offered      [2]map[*target]bool // targets with a reserved slot, by the queue that they came from
	busy         busyLog
	// inHand is the connection that the loop has taken and not yet given to a claim or a target. A panic would
	// otherwise leak it.
	inHand delivery.Conn
}

// dialOwner is what the dialer needs from the Host. The dialer calls it only on the loop.
type dialOwner interface {
	poke(t *target)
	isCurrent(t *target) bool
	checkIdentity(t *target, c *openedTarget, conn delivery.Conn) error
	noteBlocked(t *target, f *delivery.ConnectError)
	reportConnectFailure(t *target, f *delivery.ConnectError, countsAgainstCircuit bool)
}

// The queues of targets that wait for a dial slot.
const (
	freshWait = iota // targets that are not READY
	readyWait        // targets that are READY
)

// maxDialsPerTarget bounds the connections made at a time for one target that is READY.
const maxDialsPerTarget = 8

// reset empties the queues of targets that wait for a dial slot, and frees the slots that were reserved for them.
func (d *dialer) reset() {
	d.waiting = [2][]*target{}
	d.offered = [2]map[*target]bool{{}, {}}
}

// reserve returns a connection of the opened target c if one is available now. Otherwise it returns nil, and dials
// unless the work should wait for a connection that is in use.
func (d *dialer) reserve(t *target, c *openedTarget) delivery.Conn {
	for i, r := range t.ready {
		if r.opened == c {
			t.ready = slices.Delete(t.ready, i, i+1)
			d.inHand = r.conn
			return r.conn
		}
	}
	conn, ok := d.idleConn(t, c)
	if ok {
		return conn
	}
	t.queuedTo = d.busy.queueUntil(t)
	if t.queuedTo <= d.loop.mono {
		d.dial(t, c)
	}
	return nil
}

// idleConn takes an idle connection for a target, if there is one. An idle connection does not prove that a new one can
// be made, so the backoff stays.
func (d *dialer) idleConn(t *target, c *openedTarget) (delivery.Conn, bool) {
	conn, ok := c.adapter.TryConn()
	if !ok {
		return nil, false
	}
	d.inHand = conn
	if err := d.owner.checkIdentity(t, c, conn); err != nil {
		d.releaseInHand()
		return nil, false // the next dial reports the error
	}
	c.users++
	t.readiness = lane.Ready
	t.blockedBy = nil
	return conn, true
}

func (d *dialer) releaseInHand() {
	if conn := d.inHand; conn != nil {
		d.inHand = nil
		conn.Release()
	}
}

// dial makes connections in the background: one while the target is not READY, its last dial failed or its circuit is
// not closed, and otherwise as many as the due work can use, up to maxDialsPerTarget. It makes none during a backoff.
func (d *dialer) dial(t *target, c *openedTarget) {
	if t.notBefore > d.loop.mono {
		return
	}
	want := 1
	if t.readiness == lane.Ready && t.pause == 0 && t.circuit.Phase == lane.CircuitClosed {
		want = min(len(t.win.heap)+t.lane.early, t.lane.maxInFlight-t.lane.inFlight, maxDialsPerTarget)
	}
	for t.dialing < want {
		d.endOffer(t)
		if !d.hasSlot(t) {
			d.await(t)
			return
		}
		d.dialOne(t, c)
	}
}

// dialOne takes a slot and makes one connection on a new goroutine. The result arrives in dialled.
func (d *dialer) dialOne(t *target, c *openedTarget) {
	fresh := t.readiness != lane.Ready
	if t.readiness == lane.Blocked {
		t.readiness = lane.Recovering // the dial verifies the target again
	}
	d.count(t, fresh, 1)
	c.users++
	d.running.Go(func() {
		ctx, cancel := context.WithTimeout(d.base, connectTimeout)
		var conn delivery.Conn
		var err error
		if c.panics(ctx, func() { conn, err = c.adapter.Connect(ctx) }) {
			err = errAdapterPanic
		}
		cancel()
		queued := d.inbox.put(message{call: func() { d.dialled(t, c, fresh, conn, err) }})
		if !queued && err == nil {
			conn.Release()
		}
	})
}

// dialled handles the result of one dial.
func (d *dialer) dialled(t *target, c *openedTarget, fresh bool, conn delivery.Conn, err error) {
	d.count(t, fresh, -1)
	if !d.owner.isCurrent(t) {
		if err == nil {
			conn.Release()
		}
		c.users--
		return
	}
	if err != nil {
		c.users--
		d.failed(t, err)
		return
	}
	d.inHand = conn
	if err := d.owner.checkIdentity(t, c, conn); err != nil {
		d.releaseInHand()
		c.users--
		d.failed(t, err)
		return
	}
	t.readiness = lane.Ready
	t.blockedBy = nil
	t.pause = 0
	t.notBefore = 0
	t.detail = ""
	t.ready = append(t.ready, readyConn{opened: c, conn: conn})
	d.inHand = nil
	d.owner.poke(t)
}

// failed handles a failure to connect, which costs no message an attempt. It starts a backoff, and reports the failure.
// The failure counts against the circuit, except in three cases:
//
//   - The target is BLOCKED, which waiting does not fix.
//   - This node was short of connections.
//   - The target has requests in flight. The receiver may limit its connections, and those requests show whether it is
//     healthy.
//
// In the last two cases the next dial follows soon, because each closed connection makes room for another.
func (d *dialer) failed(t *target, err error) {
	now := d.loop.mono
	f := connectFailure(err)
	t.detail = f.Class + ": " + f.Detail
	excused := f.Local || t.inFlight > 0
	switch {
	case f.Blocked:
		t.readiness = lane.Blocked
		d.owner.noteBlocked(t, f)
	case !excused:
		t.readiness = lane.Recovering
		t.blockedBy = nil
	}
	if t.notBefore <= now { // dials that fail together count as one failure
		if t.pause == 0 {
			t.downSince = now
		}
		t.pause = t.nextDialPause(now-t.downSince, f.Blocked)
		if excused {
			t.pause = minConnectPause
		}
		t.notBefore = now + min(t.pause, max(t.lane.untilHealthChanges(d.loop.stamp), maxConnectPause))
		d.owner.reportConnectFailure(t, f, !f.Blocked && !excused)
	}
	d.owner.poke(t)
}

// nextDialPause returns the backoff after a failed dial. Every failure costs a log entry, so in a long outage the pause
// grows past maxConnectPause, up to max_open_for. The pause of a BLOCKED target stays within maxConnectPause, because
// an operator who repairs the target expects the repair to be noticed soon.
func (t *target) nextDialPause(outage time.Duration, blocked bool) time.Duration {
	switch {
	case !blocked && t.pause >= maxConnectPause:
		// The outage may include hours in which no dial was needed, so the last pause limits the growth too.
		limit := min(t.pause+t.pause/5, t.lane.circuit.MaxOpenFor)
		return max(policy.TrialInterval(outage, limit), maxConnectPause)
	case !blocked && t.lane.circuit.Adaptive:
		return policy.TrialInterval(outage, maxConnectPause)
	}
	return backoff.Next(t.pause, minConnectPause, maxConnectPause)
}

// untilHealthChanges returns the time until a failing lane reaches notify_after or disable_after, or never. These
// thresholds are checked only when a failure is recorded, so a long backoff must end in time for another dial.
func (l *laneState) untilHealthChanges(now policy.Time) time.Duration {
	until := never
	for _, at := range []policy.Time{
		l.failingSince.Add(l.circuit.NotifyDelay()),
		l.disableFrom.Add(l.circuit.DisableAfter),
	} {
		if at > now {
			until = min(until, at.Sub(now))
		}
	}
	return until
}

// connectFailure returns the ConnectError in an error, or a generic one if the adapter gave none.
func connectFailure(err error) *delivery.ConnectError {
	if f, ok := errors.AsType[*delivery.ConnectError](err); ok {
		return f
	}
	return &delivery.ConnectError{Class: "CONNECT_FAILED", Detail: delivery.Clean(err.Error())}
}

// checkHealth runs a health check in a dial slot, or queues the target for a slot. done receives the result on the
// loop, unless the target has been forgotten by then.
func (d *dialer) checkHealth(t *target, c *openedTarget, done func(*target, error)) {
	d.endOffer(t)
	if !d.hasSlot(t) {
		d.await(t)
		return
	}
	fresh := t.readiness != lane.Ready
	d.count(t, fresh, 1)
	c.users++
	d.running.Go(func() {
		ctx, cancel := context.WithTimeout(d.base, connectTimeout)
		var err error
		if c.panics(ctx, func() { err = c.adapter.CheckHealth(ctx) }) {
			err = errAdapterPanic
		}
		cancel()
		d.inbox.put(message{call: func() {
			d.count(t, fresh, -1)
			c.users--
			if d.owner.isCurrent(t) {
				done(t, err)
			}
		}})
	})
}

// count takes a dial slot if n is 1, and frees one if n is -1. fresh says that the target was not READY when the slot
// was taken.
func (d *dialer) count(t *target, fresh bool, n int) {
	t.dialing += n
	d.dialing += n
	if fresh {
		d.dialingFresh += n
	}
}

// freeSlots returns how many slots are neither in use nor offered, and how many of those may go to targets that are not
// READY.
func (d *dialer) freeSlots() (free, fresh int) {
	offered := len(d.offered[freshWait])
	free = d.slots - d.dialing - offered - len(d.offered[readyWait])
	return free, min(free, d.slots/2-d.dialingFresh-offered)
}

// hasSlot reports whether a slot is free for a target. Call endOffer first, so that the target's reserved slot counts.
func (d *dialer) hasSlot(t *target) bool {
	free, fresh := d.freeSlots()
	if t.readiness == lane.Ready {
		return free > 0
	}
	return fresh > 0
}

// await appends a target to its queue for a slot.
func (d *dialer) await(t *target) {
	kind := freshWait
	if t.readiness == lane.Ready {
		kind = readyWait
	}
	if !t.waits[kind] {
		t.waits[kind] = true
		d.waiting[kind] = append(d.waiting[kind], t)
	}
}

// offerSlots pokes one waiting target per free slot, the longest wait first; poking all of them for each slot would be
// quadratic. Targets that are not READY come first, since they may use only half of the slots. A slot is reserved until
// its target has been examined. Otherwise another target could take it, and this one would go to the back of the queue.
func (d *dialer) offerSlots() {
	free, fresh := d.freeSlots()
	free -= d.offer(freshWait, fresh)
	d.offer(readyWait, free)
}

// offer reserves up to the given number of slots for the targets at the front of one queue, and returns how many.
func (d *dialer) offer(kind, slots int) int {
	waiting := d.waiting[kind]
	n := min(max(slots, 0), len(waiting))
	for _, t := range waiting[:n] {
		t.waits[kind] = false
		d.offered[kind][t] = true
		d.owner.poke(t)
	}
	clear(waiting[:n])
	d.waiting[kind] = waiting[n:]
	return n
}

// hasFreshOffer reports whether a slot is reserved for a target that queued while it was not READY.
func (d *dialer) hasFreshOffer(t *target) bool { return d.offered[freshWait][t] }

// endOffer frees the slot that is reserved for a target.
func (d *dialer) endOffer(t *target) {
	delete(d.offered[freshWait], t)
	delete(d.offered[readyWait], t)
}

// canOffer reports whether a target is waiting although a slot is free for it.
func (d *dialer) canOffer() bool {
	free, fresh := d.freeSlots()
	return free > 0 && len(d.waiting[readyWait]) > 0 || fresh > 0 && len(d.waiting[freshWait]) > 0
}
