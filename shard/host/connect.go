package host

import (
	"context"
	"time"

	"github.com/sealane/sealane/internal/bug"
	"github.com/sealane/sealane/internal/delivery"
	"github.com/sealane/sealane/lane"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
)

// openedTarget is an adapter's Target for one version of a lane's destination. The Host caches it in Host.opened, and
// closes it when it has had no users for targetIdle.
type openedTarget struct {
	version uint64
	dest    record.Destination
	adapter delivery.Target
	users   int           // connections that are held, and dials, health checks and probes under way
	usedAt  time.Duration // mono time of the last use

	credentials uint64 // the newer version that supplies the credentials; 0 if this version uses its own
	stableIDs   bool   // the version leaves webhook_id at its default
	allowsEarly bool   // its first attempts may be committed early; see measureNeed
}

// errAdapterPanic is the result of a dial, a health check or a probe that has panicked.
var errAdapterPanic = &delivery.ConnectError{Class: ruleSendPanic, Detail: bug.ErrConfined.Error()}

// panics runs a call of the adapter outside the loop, and reports whether the call panicked and was recovered.
func (c *openedTarget) panics(ctx context.Context, call func()) bool {
	bugs := bug.HandlerOf(ctx)
	p := bugs.Catch(call)
	if p != nil {
		bugs.Report(bug.Send, p, "namespace", c.dest.Namespace, "destination", c.dest.Name)
	}
	return p != nil
}

// dialState is the dialer's state for one target. The dialer makes one connection at a time, with backoff, until one
// succeeds, and then as many as there is work for. The backoff delays only new connections; existing ones stay in use.
type dialState struct {
	readiness lane.Readiness
	blockedBy *BlockedTarget // why the target is blocked; kept while the target is verified again
	dialing   int            // dials and health checks under way
	ready     []readyConn    // connections that have just been dialled and are not yet claimed
	notBefore time.Duration  // mono time at which the backoff after a failure ends
	pause     time.Duration  // the length of the last backoff; 0 once a dial has succeeded
	downSince time.Duration  // mono time at which the current run of failed dials began
	sentAt    time.Duration  // mono time at which the last request began
	took      time.Duration  // the duration of the last request that returned
	queuedTo  time.Duration  // mono time until which due work waits for a connection that is in use
	// waits says whether the target is in each of the two queues for a dial slot. It is in both if it became READY
	// while it was waiting.
	waits [2]bool
}

// readyConn is a new connection, with the opened target that made it.
type readyConn struct {
	opened *openedTarget
	conn   delivery.Conn
}

// connecting returns the obstacle of a target that has no connection, and the mono time of its next dial. The time is
// never if a dial is already running or queued, because the dial's result pokes the target.
func (t *target) connecting(now time.Duration) (Why, time.Duration) {
	if at := max(t.notBefore, t.queuedTo); at > now {
		return WhyConnecting, at
	}
	return WhyConnecting, never
}

// endDialBackoff lets the target be dialled at once, although its last dial has failed.
func (t *target) endDialBackoff() {
	t.pause = 0
	t.notBefore = 0
}

// blocked reports whether the target failed verification against its destination and is not yet due for another check.
// Its old connections are not used meanwhile either.
func (t *target) blocked(now time.Duration) bool {
	return t.readiness == lane.Blocked && t.notBefore > now
}

// openTarget returns the opened target of a destination version, opening it if necessary.
func (h *Host) openTarget(l *laneState, version uint64) (*openedTarget, error) {
	credentials, err := h.credentialsVersion(l, version)
	if err != nil {
		return nil, err
	}
	k := versionName{lane: l.id, version: version, credentials: credentials, opening: l.opening}
	if c := h.opened[k]; c != nil {
		c.usedAt = h.mono
		return c, nil
	}
	if version == 0 {
		return nil, &delivery.ConnectError{
			Class:   "NOT_INSTALLED",
			Detail:  "no version of the destination is known to this shard yet",
			Blocked: true,
		}
	}
	d, err := h.installedVersion(l, version)
	if err != nil {
		return nil, err
	}
	var newer record.Destination
	if credentials != 0 {
		if newer, err = h.installedVersion(l, credentials); err != nil {
			return nil, err
		}
	}
	c := &openedTarget{version: version, dest: d, usedAt: h.mono, credentials: credentials}
	c.stableIDs = !h.opt.WritesWebhookID(&c.dest)
	c.adapter, err = h.opt.Carrier.Target(&c.dest, newer.Target)
	if err != nil {
		// Retrying cannot fix a bad definition, so the target is blocked.
		return nil, &delivery.ConnectError{Class: "TARGET", Detail: errorText(err), Blocked: true}
	}
	h.opened[k] = c
	return c, nil
}

// reserveFor returns the opened target for a job's next attempt, and a connection unless the attempt is committed
// early. If the job must wait, it returns only the obstacle and when to try again. The dialer pokes the target when it
// has made a connection.
func (h *Host) reserveFor(it *item) (*openedTarget, delivery.Conn, Why, time.Duration) {
	t := it.target
	opened, err := h.openTarget(t.lane, it.sentUnder())
	switch {
	case err != nil:
		h.dialer.failed(t, err)
	case h.goesEarly(t, opened, it.attempt):
		opened.users++
		return opened, nil, WhySending, never
	default:
		if why, at := h.requestObstacle(t); why != WhySending {
			return nil, nil, why, at
		}
		if conn := h.dialer.reserve(t, opened); conn != nil {
			return opened, conn, WhySending, never
		}
	}
	why, at := t.connecting(h.mono)
	return nil, nil, why, at
}

// dialFor dials a target to check that it can be reached, with the destination version of its first due item.
func (h *Host) dialFor(t *target) {
	it := h.firstDue(t)
	if it == nil {
		h.poke(t)
		return
	}
	c, err := h.openTarget(t.lane, it.sentUnder())
	if err != nil {
		h.dialer.failed(t, err)
		return
	}
	h.dialer.dial(t, c)
}

// useOffer is called when a target turns out to be unable to send, and frees the dial slot that the dialer may have
// reserved for it. If the target is held up only by a limit of its whole lane, it uses the slot to dial first.
// Otherwise it would be at the back of the queue for a slot by the time the lane can send.
func (h *Host) useOffer(t *target, why Why) {
	if h.dialer.hasFreshOffer(t) && (why == WhyMaxInFlight || why == WhyRate) {
		h.dialFor(t)
	}
	h.dialer.endOffer(t)
}

// reportConnectFailure tells the Observer of a failure to connect, and the log if it affects the circuit or the lane's
// health.
func (h *Host) reportConnectFailure(t *target, f *delivery.ConnectError, countsAgainstCircuit bool) {
	h.opt.Observer.ConnectFailed(t.lane.name, f.Class)
	if countsAgainstCircuit && !t.eventPending {
		h.laneEvent(t, command.LaneConnectFailed, f.Class, f.Detail)
	}
	if f.Blocked {
		h.reportBlocked(t, f)
	}
}

// releaseReady releases the new connections that no claim has taken. The adapter keeps them as idle connections.
func (t *target) releaseReady() {
	for _, r := range t.ready {
		r.conn.Release()
		r.opened.users--
	}
	t.ready = nil
}
