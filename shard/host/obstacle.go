package host

import (
	"time"

	"github.com/sealane/sealane/lane"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
)

// Why is the reason why a lane is not sending. The constants below are its only values.
type Why string

// The reasons. If several apply, only one is reported.
const (
	WhySending     Why = "SENDING"     // nothing holds the lane up
	WhyNotLeading  Why = "NOT_LEADING" // another process leads the shard
	WhyFailed      Why = "FAILED"      // the shard's state could not be read
	WhyDraining    Why = "DRAINING"
	WhyClosed      Why = "CLOSED"
	WhyPaused      Why = "PAUSED"
	WhyNothingDue  Why = "NOTHING_DUE"
	WhyOrder       Why = "ORDER_WAIT"       // every waiting message is behind the head of its ordering key
	WhyRecovering  Why = "RECOVERING"       // attempts of an earlier leader are being read
	WhyClock       Why = "CLOCK_GATE"       // this node's wall clock is not trusted
	WhyCircuitOpen Why = "CIRCUIT_OPEN"     // the open time has not passed, or no connection has been made since
	WhyTrial       Why = "TRIAL"            // the circuit is half open, and waits for a trial or a health check
	WhyBlocked     Why = "BLOCKED"          // the target failed verification, or a secret is missing
	WhyConnecting  Why = "CONNECTING"       // a connection is being made, or will be after a pause
	WhyMaxInFlight Why = "AT_MAX_IN_FLIGHT" // requests, bytes or outcomes without a verdict are at their limit
	WhyRate        Why = "RATE_LIMITED"
	WhyLogBusy     Why = "LOG_BUSY" // the log refused admissions; they are proposed again after a pause
)

// obstacle returns what keeps a target from making another claim, or WhySending if nothing does. at is the mono time at
// which to check again; never means that an event will poke the target. If the circuit is not closed, obstacle may also
// start a dial or a health check, or queue a lane event.
func (h *Host) obstacle(t *target) (why Why, at time.Duration) {
	l := t.lane
	switch l.gate {
	case lane.GateClosed:
		return WhyClosed, never
	case lane.GatePaused:
		return WhyPaused, never
	}
	due := t.win.next()
	if due == policy.MaxTime {
		return WhyNothingDue, never
	}
	if due > h.stamp {
		return WhyNothingDue, h.monoTimeOf(due)
	}
	switch t.circuit.Phase {
	case lane.CircuitOpen:
		return h.openObstacle(t)
	case lane.CircuitHalfOpen:
		if why, at := h.trialObstacle(t); why != WhySending {
			return why, at
		}
	default:
		if why := t.closedObstacle(); why != WhySending && h.extraClaims(t) == 0 {
			return why, never
		}
	}
	if t.blocked(h.mono) {
		return WhyBlocked, t.notBefore
	}
	return h.permitObstacle(t)
}

// mayClaimBeforeDue reports whether a message may be claimed before the log has made it due; see submit.go and
// successor.go. Such a claim bypasses the fair schedule, so the target must be healthy and have nothing else due, and
// the Host must have permits to spare.
func (h *Host) mayClaimBeforeDue(t *target) bool {
	l := t.lane
	if !h.admitting() || h.sending >= h.opt.MaxInFlight/2 || l.gate != lane.GateOpen || l.reloading {
		return false
	}
	if t.active || t.win.next() <= h.stamp || t.blocked(h.mono) || t.circuit.Phase != lane.CircuitClosed {
		return false
	}
	why, _ := h.permitObstacle(t)
	closed := t.closedObstacle() == WhySending || h.extraClaims(t) > 0
	return why == WhySending && closed && h.shares.allows(l.name.Namespace)
}

// closedObstacle returns why a closed circuit holds back one more request, or WhySending if it does not.
func (t *target) closedObstacle() Why {
	failures := t.circuit.ConsecutiveFailures + uint32(t.pendingFailures)
	threshold := max(t.lane.circuit.FailureThreshold, 1)
	if t.pendingThrottles > 0 || t.pendingFailures > 0 && failures >= threshold {
		return WhyCircuitOpen // the circuit will open as soon as the pending outcomes are applied
	}
	if t.inFlight >= int(t.circuit.InFlightLimit(uint32(t.lane.maxInFlight))) || t.concurrency.reached(t.inFlight) {
		return WhyMaxInFlight
	}
	return WhySending
}

// permitObstacle checks a lane's limits on requests, bytes and rate. It returns which limit holds the lane back and
// when to check again, or WhySending if none does.
func (h *Host) permitObstacle(t *target) (Why, time.Duration) {
	l, extra := t.lane, h.extraClaims(t)
	// Attempts of earlier terms may still be running, so they hold permits. Unsettled outcomes hold none, but they are
	// bounded too, so that a slow log cannot make them pile up.
	if open, most := l.claims()+l.openElsewhere, l.maxInFlight+extra; open >= most || open+l.unsettled >= 2*most {
		return WhyMaxInFlight, never
	}
	if l.maxBytes > 0 && l.claims() > 0 && l.bytes >= l.maxBytes {
		return WhyMaxInFlight, never
	}
	// The next two limits are shared with other lanes. Their requests do not poke this lane when they return, so the
	// lane polls.
	if l.claims() > 0 && !policy.HasRoom(h.opt.MaxInFlight, h.sending, l.claims()) {
		return WhyMaxInFlight, h.mono + shardFullRetry
	}
	if !h.opt.Payloads.allows(l, l.waitingSize) {
		return WhyMaxInFlight, h.mono + payloadRetry
	}
	if extra > 0 {
		return WhySending, never // the rate limit applies when the request begins
	}
	return h.rateObstacle(l)
}

// requestObstacle returns what keeps a claim from taking a permit for its request, which a claim that is committed
// ahead does last.
func (h *Host) requestObstacle(t *target) (Why, time.Duration) {
	l := t.lane
	if t.circuit.Phase == lane.CircuitClosed && t.closedObstacle() != WhySending || l.inFlight >= l.maxInFlight {
		return WhyMaxInFlight, never
	}
	return h.rateObstacle(l)
}

func (h *Host) rateObstacle(l *laneState) (Why, time.Duration) {
	if at := max(l.rate.Ready(), l.pace.Ready()); at > h.mono {
		return WhyRate, at
	}
	return WhySending, never
}

// tooLarge reports whether a payload would exceed the lane's limit on bytes in flight, and so must wait. A payload that
// is larger than the whole limit is sent when nothing else is in flight.
func (l *laneState) tooLarge(size uint64) bool {
	return l.maxBytes > 0 && l.claims() > 0 && l.bytes+size > l.maxBytes
}

// openObstacle handles an open circuit, which allows no claim. Once the open time has passed, it connects to the
// target, and on success proposes LaneReadyToTry, which makes the circuit half open. A timer alone never does that, so
// that no message spends a trial on a target that cannot even be reached.
func (h *Host) openObstacle(t *target) (Why, time.Duration) {
	// A receiver that throttles has just responded, so no new connection is needed to show that it can be reached.
	responded := t.circuit.ThrottledSince != 0 && t.readiness == lane.Ready && t.notBefore <= h.mono
	switch {
	case h.stamp < t.circuit.OpenUntil:
		return WhyCircuitOpen, h.awaitTrial(t)
	case t.eventPending || t.dialing > 0:
		return WhyCircuitOpen, never // no timer: the log's answer or the dial's result triggers the next check
	case len(t.ready) > 0 || responded:
		h.laneEvent(t, command.LaneReadyToTry, "", "")
		return WhyCircuitOpen, never
	case t.notBefore > h.mono:
		return WhyCircuitOpen, t.notBefore
	}
	if ok, at := h.healthy(t); !ok {
		return WhyCircuitOpen, at
	}
	h.dialFor(t)
	return WhyCircuitOpen, never
}

// trialObstacle handles a half-open circuit, which allows one trial at a time, after the health check has passed. A
// trial that has no outcome by its deadline is reported to the log, so that it cannot keep the circuit half open for
// ever.
func (h *Host) trialObstacle(t *target) (Why, time.Duration) {
	switch {
	case t.trial != nil || t.eventPending:
		return WhyTrial, never
	case !t.circuit.TrialInFlight && t.concurrency.reached(t.inFlight):
		return WhyMaxInFlight, never // the trial would time out behind the earlier requests
	case !t.circuit.TrialInFlight:
		if ok, at := h.healthy(t); !ok {
			return WhyTrial, at
		}
		return WhySending, never
	case h.stamp >= t.circuit.TrialDeadline && t.notBefore > h.mono:
		// The log did not take the last report that the trial is overdue, so the next report waits for a pause; see
		// eventsDone.
		return WhyTrial, t.notBefore
	case h.stamp >= t.circuit.TrialDeadline:
		h.laneEvent(t, command.LaneTrialOverdue, "TRIAL_OVERDUE", "no outcome of the trial before its deadline")
		return WhyTrial, never
	}
	return WhyTrial, h.monoTimeOf(t.circuit.TrialDeadline)
}

// laneEvent queues an event of a target, which proposeEvents passes to the log.
func (h *Host) laneEvent(t *target, kind command.LaneEventKind, class, detail string) {
	t.eventPending = true
	cmd := command.LaneEvent{Lane: t.lane.id, Target: t.id, Event: kind, ErrorClass: class, Detail: detail}
	h.events = append(h.events, &laneEvent{target: t, cmd: cmd})
}

// laneEvent is something that the leader has learned about a target without an attempt, on its way to the log.
type laneEvent struct {
	target *target
	cmd    command.LaneEvent
}

// proposeEvents proposes the queued lane events. A target has at most one event in the log at a time. An event that the
// log does not take is not proposed again. Instead the target is examined again after a pause, and queues a new event
// if the cause remains.
func (h *Host) proposeEvents() {
	for len(h.events) > 0 && h.leading != 0 {
		n := min(len(h.events), maxVector)
		batch := h.events[:n:n]
		h.events = h.events[n:]
		cmds := make([]command.Command, n)
		for i, e := range batch {
			cmds[i] = &e.cmd
		}
		h.log.proposeInTerm(cmds, func(_ []command.Result, err error) { h.eventsDone(batch, err) })
	}
}

func (h *Host) eventsDone(batch []*laneEvent, err error) {
	for _, e := range batch {
		t := e.target
		t.eventPending = false
		if err != nil {
			t.notBefore = max(t.notBefore, h.mono+minConnectPause)
		}
		h.reloadLane(t.lane.id)
		h.poke(t)
	}
	h.turnAgain = true
}
