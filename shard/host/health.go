package host

import (
	"cmp"
	"time"

	"github.com/sealane/sealane/internal/delivery"
	"github.com/sealane/sealane/lane"
	"github.com/sealane/sealane/policy"
)

const (
	// healthValid is how long a passed check permits a trial: long enough to make the connection for it.
	healthValid = connectTimeout + 5*time.Second
	// riskEvery is how often a message is tried although no harmless request gets an answer. Something in front of a
	// working receiver may drop such requests.
	riskEvery = time.Hour
)

// health is what a target's health checks have shown during the current outage. While the circuit is not closed, a
// check must pass before each trial. A destination that defines none is checked with a harmless request, if a failed
// trial would probably leave one more message UNCERTAIN.
type health struct {
	since      policy.Time   // log time at which the outage's first check returned
	next       time.Duration // mono time before which no check starts, after a failed one
	validUntil time.Duration // mono time until which the last pass permits a trial; 0 once a trial has used it
	failed     bool          // a check has failed since the last trial
	harmless   bool          // the last check was a harmless request
}

// healthy reports whether a target's health check permits a trial now, which it does if the target has no check.
// Otherwise healthy starts a check if one is due, and returns the mono time at which to ask again.
func (h *Host) healthy(t *target) (ok bool, at time.Duration) {
	if h.mono < t.health.validUntil {
		return true, never
	}
	if t.health.harmless && t.expectsAnswer() {
		return true, never
	}
	if h.mono < t.health.next {
		return false, t.health.next
	}
	c := h.healthChecker(t)
	switch {
	case h.leading == 0:
		// A failed read has ended the term.
	case c == nil:
		return true, never
	case t.dialing > 0:
		// A check or a dial is under way, and its result pokes the target.
	default:
		t.health.harmless = c.adapter.HealthCheck() == delivery.HarmlessRequest
		h.dialer.checkHealth(t, c, h.healthChecked)
	}
	return false, never
}

// healthChecker opens the newest destination version that sends to this target for its health check, so that a check
// can be added or corrected during an outage. It returns nil if there is no check, or if the target cannot be opened;
// the next dial reports that error.
func (h *Host) healthChecker(t *target) *openedTarget {
	it := h.firstDue(t)
	if it == nil {
		return nil
	}
	credentials, err := h.credentialsVersion(t.lane, it.sentUnder())
	if err != nil {
		return nil
	}
	c, err := h.openTarget(t.lane, cmp.Or(credentials, it.sentUnder()))
	if err != nil {
		return nil
	}
	kind := c.adapter.HealthCheck()
	if kind == delivery.DefinedCheck || kind == delivery.HarmlessRequest && t.risksMessage(c.dest.Uncertainty) {
		return c
	}
	return nil
}

// risksMessage reports whether the next trial would probably leave its message UNCERTAIN. The circuit knows that only if
// such an outcome has opened it, but it also tells a new leader.
func (t *target) risksMessage(u policy.Uncertainty) bool {
	if t.expectsAnswer() {
		return false
	}
	stranded := t.circuit.SlowOpenings > 0 && u.WhenExhausted == policy.ExhaustedHold
	return stranded || t.trials.sawUnknown && u.OnUncertain == policy.UncertainHold
}

// expectsAnswer reports whether the receiver has just answered a message, or somebody who sends a test message believes
// that it will.
func (t *target) expectsAnswer() bool {
	return t.circuit.TrialSuccesses > 0 || t.circuit.Reason == lane.ReasonThrottled || t.trials.hasTest()
}

// healthChecked records the result of a health check. After a failure, the pause before the next check grows with the
// length of the outage.
func (h *Host) healthChecked(t *target, err error) {
	h.poke(t)
	s := &t.health
	s.since = min(cmp.Or(s.since, h.stamp), h.stamp) // the clock may have been set back
	riskAt := t.circuitChangedAt.Add(riskEvery)
	if err == nil || s.harmless && h.stamp >= riskAt {
		s.validUntil = h.mono + healthValid
		t.detail = ""
		return
	}
	f := connectFailure(err)
	s.failed = s.failed || !f.Local
	s.next = h.mono + policy.TrialInterval(h.stamp.Sub(s.since), t.lane.circuit.MaxOpenFor)
	if s.harmless {
		s.next = min(s.next, h.monoTimeOf(riskAt))
	}
	t.readiness = lane.Recovering
	t.detail = f.Class + ": " + f.Detail
	if f.Blocked {
		t.readiness = lane.Blocked
		h.noteBlocked(t, f)
	}
	if !f.Local {
		h.reportBlocked(t, f)
	}
}
