package convert

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/delivery"
	"github.com/sealane/sealane/internal/phrase/failure"
	"github.com/sealane/sealane/lane"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/host"
	"github.com/sealane/sealane/shard/record"
)

func GateOf(g lane.Gate) sealanev1.Gate_Value {
	return sealanev1.Gate_Value(sealanev1.Gate_Value_value[g.String()])
}

func ReadinessOf(r lane.Readiness) sealanev1.Readiness_Value {
	return sealanev1.Readiness_Value(sealanev1.Readiness_Value_value[r.String()])
}

// HoldOf converts the reason that a shard's Host gives for not sending. A test checks that every host.Why has a
// SendHold value of the same name.
func HoldOf(w host.Why) sealanev1.SendHold_Value {
	return sealanev1.SendHold_Value(sealanev1.SendHold_Value_value[string(w)])
}

func ShareOf(l record.LaneLimits) *sealanev1.LaneShare {
	return &sealanev1.LaneShare{
		MaxInFlight:      l.MaxInFlight,
		RatePerSecond:    l.RatePerSecond,
		MaxPending:       l.MaxPending,
		MaxPendingBytes:  l.MaxPendingBytes,
		MaxBytesInFlight: l.MaxBytesInFly,
		RatePerMinute:    l.RatePerMinute,
	}
}

// BlockedOf converts the reason why a target cannot be connected to. why is the text from the shard's Host, which
// begins with an error class if the adapter supplied one.
func BlockedOf(t *record.TargetRecord, why string) *sealanev1.BlockedReason {
	b := &sealanev1.BlockedReason{Class: t.LastError, Detail: why}
	if class, detail, ok := strings.Cut(why, ": "); ok && class != "" && class == strings.ToUpper(class) &&
		!strings.Contains(class, " ") {
		b.Class = class
		b.Detail = detail
	}
	return b
}

func CircuitOf(t *record.TargetRecord) *sealanev1.Circuit {
	c := &t.Circuit
	out := &sealanev1.Circuit{
		Phase:               sealanev1.CircuitPhase_Value(sealanev1.CircuitPhase_Value_value[c.Phase.String()]),
		ConsecutiveFailures: c.ConsecutiveFailures,
		Openings:            c.Openings,
		OpenUntil:           Timestamp(c.OpenUntil),
		TrialSuccesses:      c.TrialSuccesses,
		TrialInFlight:       c.TrialInFlight,
		TrialDeadline:       Timestamp(c.TrialDeadline),
		RampLimit:           c.RampLimit,
		Reason:              c.Reason,
		LastErrorClass:      t.LastError,
		LastErrorDetail:     t.LastDetail,
		ChangedAt:           Timestamp(t.ChangedAt),
	}
	if c.RampLimit > 0 {
		out.RampReason = rampAfterOutage
	}
	return out
}

// The values of Circuit.ramp_reason.
const (
	rampAfterOutage   = "OUTAGE"
	rampAfterTimeouts = "TIMEOUTS"
)

var rampCauses = map[string]string{rampAfterOutage: "an outage", rampAfterTimeouts: "several requests timed out"}

// ShowLoweredLimit adds the limit that the leader has set after timeouts, unless an outage's ramp is lower.
func ShowLoweredLimit(out *sealanev1.Circuit, limit uint32) {
	if limit > 0 && (out.RampLimit == 0 || limit <= out.RampLimit) {
		out.RampLimit = limit
		out.RampReason = rampAfterTimeouts
	}
}

// HoldText explains in one sentence what a lane is doing or why it is not sending, with the relevant numbers. by says
// who has paused or closed it, as far as the caller may know.
func HoldText(l *sealanev1.Lane, by string, clock policy.Time) string {
	switch l.Hold {
	case sealanev1.SendHold_SENDING:
		return fmt.Sprintf("sending: %d in flight of %d", l.InFlight, l.GetLimits().GetMaxInFlight())
	case sealanev1.SendHold_PAUSED:
		return "paused by " + by
	case sealanev1.SendHold_CLOSED:
		return "closed by " + by
	case sealanev1.SendHold_NOTHING_DUE:
		if at := l.OldestDueAt; at != nil {
			return "nothing is due before " + at.AsTime().UTC().Format(time.RFC3339) + in(at.AsTime(), clock)
		}
		return "nothing is due"
	case sealanev1.SendHold_CIRCUIT_OPEN, sealanev1.SendHold_TRIAL:
		return circuitText(l, clock)
	case sealanev1.SendHold_BLOCKED, sealanev1.SendHold_CONNECTING:
		return connectText(l)
	case sealanev1.SendHold_AT_MAX_IN_FLIGHT:
		return limitText(l)
	case sealanev1.SendHold_RATE_LIMITED:
		return rateText(l.GetLimits())
	case sealanev1.SendHold_DISABLED:
		return l.GateReason + because(l.GetDisabled().GetDetail())
	}
	return holdTexts[l.Hold]
}

// FailureText returns a suffix for HoldText that names the last failure of a lane that is failing although nothing
// holds it back. Otherwise it returns "".
func FailureText(l *sealanev1.Lane, lastClass string) string {
	if l.FailingSince == nil || l.Hold != sealanev1.SendHold_SENDING && l.Hold != sealanev1.SendHold_NOTHING_DUE {
		return ""
	}
	return "; at the last try, " + failure.Text(lastClass)
}

// limitText says which limit on attempts a lane has reached. Only some of its open attempts may be requests.
func limitText(l *sealanev1.Lane) string {
	var requests uint32
	for _, t := range l.Targets {
		if c := t.GetCircuit(); c.GetRampLimit() > 0 && t.InFlight >= c.GetRampLimit() {
			return fmt.Sprintf("%d attempts wait for their answers, and the limit is lowered to %d after %s",
				t.InFlight, c.GetRampLimit(), rampCauses[c.GetRampReason()])
		}
		requests += t.InFlight
	}
	switch most := l.GetLimits().GetMaxInFlight(); {
	case requests >= most:
		return fmt.Sprintf("%d attempts wait for their answers, the limit is %d", requests, most)
	case l.OpenAttempts >= uint64(most):
		return fmt.Sprintf("%d attempts wait for the log, or for a former leader to report their outcomes",
			l.OpenAttempts-uint64(requests))
	}
	return fmt.Sprintf("%d attempts wait for their answers: "+
		"they have the lane's bytes in flight, or its share of the node's requests", l.OpenAttempts)
}

func rateText(l *sealanev1.LaneShare) string {
	switch {
	case l.GetRatePerMinute() > 0:
		return fmt.Sprintf("the limit of %d per minute is reached", l.GetRatePerMinute())
	case l.GetRatePerSecond() > 0:
		return fmt.Sprintf("the limit of %d per second is reached", l.GetRatePerSecond())
	}
	return "requests are spaced out, because the receiver has throttled them"
}

// ShowHealth adds to a lane's status whether the lane is failing or disabled. out.Hold must already be set, because a
// disabled lane overrides it.
func ShowHealth(out *sealanev1.Lane, l *record.LaneRecord) {
	h := &l.Health
	out.Failing = l.Failing()
	out.FailingSince = Timestamp(h.Since)
	if !l.Disabled() {
		return
	}
	out.Disabled = &sealanev1.LaneDisabled{
		Cause:            sealanev1.DisabledCause_Value(h.Cause),
		At:               Timestamp(h.DisabledAt),
		Detail:           h.ErrorClass + because(h.Detail),
		PausedByOperator: l.PausedByOperator(),
	}
	if l.PausedByOperator() {
		return
	}
	overrideHold(out, sealanev1.SendHold_DISABLED)
}

// ShowSwitchedOff overrides the hold of a lane whose destination is switched off.
func ShowSwitchedOff(out *sealanev1.Lane) { overrideHold(out, sealanev1.SendHold_SWITCHED_OFF) }

func overrideHold(out *sealanev1.Lane, hold sealanev1.SendHold_Value) {
	out.Hold = hold
	for _, t := range out.Targets {
		t.Hold = hold
	}
}

// holdTexts has the explanations of why a lane is not sending, for the reasons whose text is constant.
var holdTexts = map[sealanev1.SendHold_Value]string{
	sealanev1.SendHold_NOT_LEADING:  "another node leads the shard",
	sealanev1.SendHold_SWITCHED_OFF: "the destination is switched off",
	sealanev1.SendHold_FAILED:       "a fault has stopped the shard's deliveries; the cluster's status names it",
	sealanev1.SendHold_DRAINING:     "the leader is stopping, or a node that the shard's majority needs",
	sealanev1.SendHold_ORDER_WAIT:   "each message waits for an earlier one with its ordering key",
	sealanev1.SendHold_RECOVERING:   "attempts of an earlier leader are being settled",
	sealanev1.SendHold_CLOCK_GATE:   "the wall clock of the node made a step and is not trusted yet",
	sealanev1.SendHold_LOG_BUSY:     "the shard's log has no room for more attempts",
}

func because(s string) string {
	if s == "" {
		return ""
	}
	return ": " + s
}

func in(t time.Time, clock policy.Time) string {
	d := t.Sub(time.Unix(0, int64(clock))).Round(time.Second)
	if d <= 0 {
		return ""
	}
	return ", in " + d.String()
}

func circuitText(l *sealanev1.Lane, clock policy.Time) string {
	for _, t := range l.Targets {
		c := t.Circuit
		switch {
		case t.OldestDueAt == nil && t.InFlight == 0 && len(l.Targets) > 1: // skip a target with no work
		case c.Phase == sealanev1.CircuitPhase_OPEN && t.Blocked != nil && in(c.OpenUntil.AsTime(), clock) == "":
			return fmt.Sprintf("%s; nothing is sent to %s until it can be reached", failure.Text(t.Blocked.Class),
				t.Description)
		case c.Phase == sealanev1.CircuitPhase_OPEN && c.OpenUntil != nil:
			return fmt.Sprintf("%s; %s is not tried again before %s%s",
				cmp.Or(failure.Text(c.LastErrorClass), "it keeps failing"), t.Description,
				c.OpenUntil.AsTime().UTC().Format(time.RFC3339), in(c.OpenUntil.AsTime(), clock))
		case c.Phase == sealanev1.CircuitPhase_HALF_OPEN:
			return fmt.Sprintf("%s; %s now gets one message at a time, and has accepted %d",
				cmp.Or(failure.Text(c.LastErrorClass), "it kept failing"), t.Description, c.TrialSuccesses)
		}
	}
	return "sending stops until the latest failures are recorded"
}

func connectText(l *sealanev1.Lane) string {
	for _, t := range l.Targets {
		if t.Blocked != nil && t.Blocked.Class == delivery.ClassNoConnection {
			return fmt.Sprintf("the node that leads is short of connections, which says nothing about %s: %s",
				t.Description, t.Blocked.Detail)
		}
		if t.Blocked != nil {
			return fmt.Sprintf("no connection to %s: %s (%s)", t.Description, failure.Text(t.Blocked.Class),
				t.Blocked.Detail)
		}
	}
	return "a connection is being made"
}
