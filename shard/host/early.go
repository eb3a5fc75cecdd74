package host

import (
	"slices"
	"time"

	"github.com/sealane/sealane/lane"
	"github.com/sealane/sealane/policy"
)

// An ordinary claim holds a connection and a permit while the log commits its admission. If a commit takes longer than
// a request, most permits of a busy lane wait for the log. Such a lane commits attempts early: their claims take a
// connection and a permit only once they are admitted, so max_in_flight bounds just the requests.
//
// A crash makes all those attempts UNKNOWN, so they are made only for messages that would then be retried. The next
// leader counts each as a running request until it has an outcome, which keeps the limit across a change of leader.
//
// An attempt that should no longer be sent is withdrawn: it is settled as not sent, and costs its message nothing. Only
// a first attempt is committed early, so that happens to a message at most once.
const (
	// earlyWait is how long an admitted attempt waits for a permit before it is withdrawn.
	earlyWait = SendWindow / 2
	// maxEarly bounds a lane's claims beyond max_in_flight, as a multiple of that limit.
	maxEarly = 8
)

// measureNeed updates, after a request has returned, how many requests the target answers during one commit.
func (t *target) measureNeed(c *claim, now time.Duration) {
	c.opened.allowsEarly = c.opened.retriesLost() && c.admit.Checkpoint == "" && !c.export
	if !c.opened.allowsEarly || c.took >= earlyWait/2 {
		t.need = 0
		return
	}
	rate := float64(t.concurrency.answers-c.answersBefore) / float64(max(now-c.claimedAt, 1))
	// Under a slower log, the attempts that it commits together could not all be sent within earlyWait.
	commit := min(c.applied-c.claimedAt, earlyWait/4)
	t.need += (rate*float64(commit) - t.need) / 8
}

// extraClaims returns how many claims the target's lane may have beyond max_in_flight. Unless that is 0, its first
// attempts are committed early. It is twice the need, so that the rate can grow until the receiver limits it.
func (h *Host) extraClaims(t *target) int {
	l := t.lane
	extra := min(int(2*t.need), maxEarly*l.maxInFlight)
	if extra <= l.maxInFlight/4 || l.early == 0 && l.inFlight < l.maxInFlight || h.mono-t.sentAt >= earlyWait {
		return 0
	}
	// Attempts that are committed early take each free permit, which would starve another target.
	if len(l.targets) > 1 || l.openElsewhere > 0 || h.mono < l.recalledUntil || !t.flawless() {
		return 0
	}
	return extra
}

// flawless reports whether nothing has lately failed at the target, or made it slow down.
func (t *target) flawless() bool {
	all := uint32(t.lane.maxInFlight)
	failing := t.circuit.ConsecutiveFailures > 0 || t.pendingFailures+t.pendingThrottles > 0 || t.pause > 0
	slowed := t.concurrency.limit > 0 || t.circuit.InFlightLimit(all) < all
	return t.circuit.Phase == lane.CircuitClosed && !failing && !slowed
}

// goesEarly reports whether an attempt that is about to be claimed is committed early.
func (h *Host) goesEarly(t *target, opened *openedTarget, attempt uint32) bool {
	return opened.allowsEarly && attempt == 1 && h.extraClaims(t) > 0
}

// isEarly reports whether a claim was committed early, and has been neither sent, released nor settled.
func (h *Host) isEarly(c *claim) bool {
	switch {
	case !c.early:
		return false
	case c.item != nil:
		return c.item.claim == c
	}
	return c.state != claimReturned || h.flight[c.key()] == c
}

// sendEarly sends or withdraws the admitted attempts that wait for a permit, the oldest first.
func (h *Host) sendEarly() {
	h.earlyAt = never
	var waiting *target // its later claims need not try
	for _, c := range h.early {
		if c.item != nil || c.state != claimProposed {
			continue
		}
		if c.target != waiting && h.mustWithdraw(c) || c.recalled || h.stamp >= c.deadline {
			h.notSent(c, errWithdrawn)
			h.turnAgain = true // for the settler
		} else if c.target != waiting && !h.trySend(c) {
			waiting = c.target
			h.earlyAt = min(h.earlyAt, c.applied+earlyWait)
		}
	}
	h.closeTimeLimit()
	h.early = slices.DeleteFunc(h.early, func(c *claim) bool { return !h.isEarly(c) })
	h.commitsEarly.Store(len(h.early) > 0)
	h.endRecalls()
}

// mustWithdraw reports whether something has happened to a claim's lane after which its request should not begin.
func (h *Host) mustWithdraw(c *claim) bool {
	t := c.target
	if h.mono >= c.applied+earlyWait {
		t.need = 0
		return true
	}
	fails := t.circuit.Phase != lane.CircuitClosed || t.closedObstacle() == WhyCircuitOpen || t.blocked(h.mono)
	return fails || h.leading != c.term || h.draining() || t.lane.gate != lane.GateOpen || t.lane.era != c.era
}

// trySend begins the request of an admitted attempt, if a permit and a connection are free.
func (h *Host) trySend(c *claim) bool {
	t := c.target
	if why, at := h.requestObstacle(t); why != WhySending {
		h.earlyAt = min(h.earlyAt, at)
		return false
	}
	c.conn = h.dialer.reserve(t, c.opened)
	if c.conn == nil {
		return false
	}
	c.opened.users-- // the connection counts in place of the claim
	c.early = false
	t.lane.early--
	h.takeRequestPermit(t)
	h.beginRequest(c)
	h.pokeLane(t.lane)
	return true
}

// retriesLost reports whether the destination would send a message again after a crash has lost its first outcome.
func (c *openedTarget) retriesLost() bool {
	u := &c.dest.Uncertainty
	harmless := u.AcceptDuplicates || u.ReceiverDedupWindow >= longDedupWindow
	return u.OnUncertain == policy.UncertainRetry && harmless
}
