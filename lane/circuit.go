package lane

import "github.com/sealane/sealane/policy"

// CircuitPhase is the phase of a circuit breaker: closed allows requests, open allows none, and half open allows one
// trial request at a time.
type CircuitPhase uint8

// Phases. Numbers are part of the state format.
const (
	CircuitClosed   CircuitPhase = 0
	CircuitOpen     CircuitPhase = 1
	CircuitHalfOpen CircuitPhase = 2
)

var phaseNames = [...]string{"CLOSED", "OPEN", "HALF_OPEN"}

// String gives the name that records, protos and metrics use.
func (p CircuitPhase) String() string { return policy.NameOf(p, phaseNames[:], "CIRCUIT_UNSPECIFIED") }

// CircuitState is one target's circuit breaker as it is stored. The circuit keeps messages from spending their attempts
// on a target that is down. Consecutive failures open it. After the open time and a successful connection it is half
// open, and trial requests either close it or open it again. Once closed, it ramps the requests in flight up gradually.
//
// The zero value is closed. Values can be compared with ==.
type CircuitState struct {
	Phase               CircuitPhase
	ConsecutiveFailures uint32      // failures since the target last answered
	Openings            uint32      // how often failures have opened the circuit since it was last closed
	TrialSuccesses      uint32      // successful trials in the current half-open phase
	OpenUntil           policy.Time // OPEN: no trial starts before this time
	TrialInFlight       bool        // HALF_OPEN: a trial has been admitted and has no outcome yet
	TrialDeadline       policy.Time // when that trial is overdue, and the caller must report EventFailure
	RampLimit           uint32      // CLOSED: a limit on requests in flight that grows after an outage; 0: none
	RampSuccesses       uint32      // responses since RampLimit last doubled
	Reason              string      // why the circuit last opened: FAILURES, THROTTLED or TRIAL_FAILED

	// The next four fields are kept only under an adaptive policy (policy.Circuit.Adaptive).
	OutageSince policy.Time // when the circuit first opened since the target last answered
	// SlowOpenings is how many of the Openings were caused by an UNKNOWN that may not be retried (FailureStranding).
	SlowOpenings uint32
	Indefinite   bool // CLOSED: some of the ConsecutiveFailures had no definite response
	// ThrottledSince is when the target first throttled without naming a time, since it last accepted a message. It is
	// set from apply version 9.
	ThrottledSince policy.Time

	// The remaining fields are kept only for a consumer group, from apply version 9.
	Run       uint64 // identifies the latest run of failures that no ack has interrupted
	TrialSize uint32 // how many never-failed messages the next trial may lease; 0 while closed
	TrialLeft uint32 // how many messages the current trial may still lease
}

// CircuitEvent is what happened to a target.
type CircuitEvent uint8

// Circuit events. The first four correspond to the effects of an attempt's outcome; see policy.EffectOf.
const (
	EventSuccess        CircuitEvent = 1 // the target accepted a message
	EventAnswered       CircuitEvent = 2 // the target responded about the message, so it is up
	EventFailure        CircuitEvent = 3 // a lane-level failure, an UNKNOWN, a failed dial, or an overdue trial
	EventThrottle       CircuitEvent = 4 // the target asked for a pause
	EventReadyToTry     CircuitEvent = 5 // the open time passed and the readiness check succeeded
	EventTrialStarted   CircuitEvent = 6 // an attempt was admitted while the circuit was half open
	EventTrialAbandoned CircuitEvent = 7 // the trial ended without saying anything about the target
)

var circuitEventNames = [...]string{
	"NONE", "SUCCESS", "ANSWERED", "FAILURE", "THROTTLE", "READY_TO_TRY", "TRIAL_STARTED", "TRIAL_ABANDONED",
}

// String names the event for logs and tests.
func (ev CircuitEvent) String() string {
	return policy.NameOf(ev, circuitEventNames[:], circuitEventNames[0])
}

// Why a circuit opened.
const (
	ReasonFailures    = "FAILURES"
	ReasonThrottled   = "THROTTLED"
	ReasonTrialFailed = "TRIAL_FAILED"
)

// rampStart is how many requests may be in flight right after a circuit has closed. The ramp ends when its limit
// reaches rampEnd, which is more than any lane's own limit.
const (
	rampStart = 2
	rampEnd   = 1 << 16
)

// Takes reports whether an event can affect the circuit in its current phase. On ignores any other event.
//
// In HALF_OPEN, a success or an answer counts only while the trial is in flight, because nothing else was admitted
// since the circuit opened. A failure counts even without a trial, because a dial can fail before there is an
// admission.
func (s CircuitState) Takes(ev CircuitEvent, now policy.Time) bool {
	switch s.Phase {
	case CircuitClosed:
		return ev == EventSuccess || ev == EventAnswered || ev == EventFailure || ev == EventThrottle
	case CircuitOpen:
		return ev == EventThrottle || ev == EventReadyToTry && now >= s.OpenUntil
	case CircuitHalfOpen:
		switch ev {
		case EventFailure, EventThrottle:
			return true
		case EventTrialStarted:
			return !s.TrialInFlight
		case EventSuccess, EventAnswered, EventTrialAbandoned:
			return s.TrialInFlight
		}
	}
	return false
}

// Heeds reports whether an attempt's outcome, as an event, applies to the circuit as it is now. On does not know which
// attempt an event came from, so its caller asks here first. admittedAt is when the attempt was admitted and changedAt
// when the circuit last changed its phase (or was reset), both on the shard clock; trial is whether it was admitted as
// the half-open trial.
//
// A slow response to an older request says nothing about the present. In OPEN and HALF_OPEN it must neither close the
// circuit nor lengthen its open time, so only the current trial counts. In CLOSED a few timeouts left over from the
// outage would reopen the circuit of a target that has just recovered, so only attempts admitted since it closed count.
// An explicit throttle always counts: it describes the present, whenever the request was sent.
func (s CircuitState) Heeds(ev CircuitEvent, trial bool, admittedAt, changedAt policy.Time) bool {
	switch {
	case ev == EventThrottle:
		return true
	case s.Phase == CircuitClosed:
		return admittedAt >= changedAt
	case s.Phase == CircuitHalfOpen:
		return trial && s.TrialInFlight && admittedAt >= changedAt
	}
	return false
}

// On returns the circuit after an event, and whether its phase has changed. An event for which Takes is false changes
// nothing. Only EventReadyToTry ends the phase OPEN; the passing of time alone never does.
//
// Two events use until. With EventThrottle, it is when the target asked to be tried again, or 0 if the target named no
// time. With EventTrialStarted, it is when the attempt's own timeout ends, so that a slow target does not fail its
// trial for being slow.
func (s CircuitState) On(ev CircuitEvent, cfg policy.Circuit, now, until policy.Time) (CircuitState, bool) {
	if !s.Takes(ev, now) {
		return s, false
	}
	next := s
	switch {
	case ev == EventThrottle:
		next = s.throttle(cfg, now, until)
	case s.Phase == CircuitClosed:
		next = s.onClosed(ev, cfg, now)
	case s.Phase == CircuitOpen: // the event is EventReadyToTry
		next = CircuitState{
			Phase:          CircuitHalfOpen,
			Openings:       s.Openings,
			Reason:         s.Reason,
			OutageSince:    s.OutageSince,
			SlowOpenings:   s.SlowOpenings,
			ThrottledSince: s.ThrottledSince,
		}
	case s.Phase == CircuitHalfOpen:
		next = s.onHalfOpen(ev, cfg, now, until)
	}
	return next, next.Phase != s.Phase
}

func (s CircuitState) onClosed(ev CircuitEvent, cfg policy.Circuit, now policy.Time) CircuitState {
	if ev != EventFailure {
		s.ConsecutiveFailures = 0
		s.Indefinite = false
		return s.advanceRamp()
	}
	if s.ConsecutiveFailures < 1<<32-1 {
		s.ConsecutiveFailures++
	}
	if s.ConsecutiveFailures >= cfg.FailureThreshold {
		return s.open(cfg, now, ReasonFailures)
	}
	return s
}

func (s CircuitState) onHalfOpen(ev CircuitEvent, cfg policy.Circuit, now, until policy.Time) CircuitState {
	switch ev {
	case EventTrialStarted:
		s.TrialInFlight = true
		s.TrialDeadline = max(now.Add(max(cfg.TrialTimeout, 0)), until)
	case EventTrialAbandoned:
		s.TrialInFlight = false
		s.TrialDeadline = 0
	case EventSuccess, EventAnswered:
		s.TrialInFlight = false
		s.TrialDeadline = 0
		s.OutageSince = 0
		s.ThrottledSince = 0
		s.TrialSuccesses++
		if s.TrialSuccesses >= cfg.HalfOpenSuccesses {
			return CircuitState{Phase: CircuitClosed, RampLimit: rampStart}
		}
	case EventFailure:
		return s.open(cfg, now, ReasonTrialFailed)
	}
	return s
}

// open opens the circuit after a failure. The open time grows with each opening in a row.
func (s CircuitState) open(cfg policy.Circuit, now policy.Time, why string) CircuitState {
	n := s.Openings
	if n < 1<<32-1 {
		n++
	}
	return CircuitState{
		Phase:               CircuitOpen,
		Openings:            n,
		OpenUntil:           now.Add(policy.OpenDuration(cfg, n)),
		Reason:              why,
		ConsecutiveFailures: s.ConsecutiveFailures,
	}
}

// throttle opens the circuit until the time that the target named, or for OpenFor if it named none, but for at most
// MaxOpenFor. A throttle is not a failure, so it does not make the next open time longer. A circuit that is already
// open can only be kept open longer, and keeps its Reason.
func (s CircuitState) throttle(cfg policy.Circuit, now, until policy.Time) CircuitState {
	if until <= now {
		until = now.Add(policy.OpenDuration(cfg, 1))
	}
	until = min(until, now.Add(max(cfg.MaxOpenFor, 0)))
	if s.Phase == CircuitOpen {
		s.OpenUntil = max(s.OpenUntil, until)
		return s
	}
	return CircuitState{
		Phase:               CircuitOpen,
		Openings:            s.Openings,
		OpenUntil:           until,
		Reason:              ReasonThrottled,
		ConsecutiveFailures: s.ConsecutiveFailures,
		OutageSince:         s.OutageSince,
		SlowOpenings:        s.SlowOpenings,
	}
}

// advanceRamp counts a response, and doubles the ramp's limit after as many responses as that limit. A refused message
// counts like a success, because the ramp protects a recovering target, and a target that refuses every message is
// still up.
func (s CircuitState) advanceRamp() CircuitState {
	if s.RampLimit == 0 {
		return s
	}
	s.RampSuccesses++
	if s.RampSuccesses >= s.RampLimit {
		s.RampLimit = s.RampLimit * 2
		s.RampSuccesses = 0
	}
	if s.RampLimit >= rampEnd {
		s.RampLimit = 0
		s.RampSuccesses = 0
	}
	return s
}

// Allows reports whether one more admission may start: yes when closed, one trial at a time when half-open, never when
// open, whatever the time.
func (s CircuitState) Allows(policy.Time) bool {
	switch s.Phase {
	case CircuitClosed:
		return true
	case CircuitHalfOpen:
		return !s.TrialInFlight
	}
	return false
}

// InFlightLimit is how many requests may be in flight to the target, given the lane's own limit: none when open, one
// when half-open, the ramp's after closing.
func (s CircuitState) InFlightLimit(limit uint32) uint32 {
	switch {
	case s.Phase == CircuitClosed && s.RampLimit == 0:
		return limit
	case s.Phase == CircuitClosed:
		return min(limit, s.RampLimit)
	case s.Phase == CircuitHalfOpen:
		return min(limit, 1)
	}
	return 0
}
