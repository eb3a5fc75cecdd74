package queryapi

import (
	"context"
	"fmt"
	"strings"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/mapping/convert"
	"github.com/sealane/sealane/internal/replica/read"
	"github.com/sealane/sealane/internal/service/sendstatus"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/lane"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/host"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// overdueAfter is how long a message must have been due before the shard's leader is asked why. Reading a message that
// was just submitted thus costs no call to another node.
const overdueAfter = time.Second

func waits(cause sealanev1.WaitCause_Value, until policy.Time, format string, args ...any) *sealanev1.Waiting {
	return &sealanev1.Waiting{Cause: cause, Until: convert.Timestamp(until), Explanation: fmt.Sprintf(format, args...)}
}

// waitingOf says what a message waits for. It returns nil unless state is that of a pending message.
func waitingOf(
	ctx context.Context, v *read.View, id record.MessageID, state sealanev1.GenerationState_Value,
) (*sealanev1.Waiting, error) {
	if state == 0 || record.GenerationState(state).Terminal() {
		return nil, nil
	}
	mv, err := query.GetOutline(v.State, id)
	if err != nil || mv == nil {
		return nil, err
	}
	current := GenerationNumber(mv, mv.Message.Current)
	if current == nil || current.Generation.State.Terminal() {
		return nil, nil
	}
	m, g := mv.Message, current.Generation
	if v.Shard.Ref.Failure() != nil {
		return waitForShard(), nil
	}
	if w := waitForAttempt(g); w != nil {
		return w, nil
	}
	l, err := readDefinedLane(v, g.Lane)
	if err != nil {
		return nil, err
	}
	w, err := waitInLane(ctx, v, l, m, g)
	switch w.GetCause() {
	case sealanev1.WaitCause_DISABLED: // its explanation names the failure
		w.LaneError = l.errorFor(v, g)
	case sealanev1.WaitCause_CIRCUIT, sealanev1.WaitCause_BLOCKED, sealanev1.WaitCause_ORDERING_KEY:
		w.LaneError = l.errorFor(v, g)
		// The explanation of a blocked lane may quote the error already.
		if detail := w.LaneError.GetDetail(); detail == "" || !strings.Contains(w.Explanation, detail) {
			w.Explanation += failureText(w.LaneError, g.LastErrorClass)
		}
	}
	return w, err
}

// waitInLane says why the next attempt of a generation has not begun.
func waitInLane(
	ctx context.Context, v *read.View, l *definedLane, m *record.Message, g *record.Generation,
) (*sealanev1.Waiting, error) {
	if w := waitForPerson(sendstatus.For(ctx, v.Groups()).Set(&l.LaneRecord, l.newest.SwitchedOff)); w != nil {
		return w, nil
	}
	if g.Ordered && !g.OrderHead {
		head, err := query.HeadOfKey(v.State, m)
		w := waits(sealanev1.WaitCause_ORDERING_KEY, 0, "It waits behind %s, which has the same ordering key.", head.ID)
		w.BehindMessageId = head.ID.String()
		return w, err
	}
	if w := waitForTime(v.Now, &l.LaneRecord, g); w != nil {
		return w, nil
	}
	return waitForLane(ctx, v, &l.LaneRecord, g)
}

func waitForAttempt(g *record.Generation) *sealanev1.Waiting {
	switch {
	case g.OpenInFlight > 0 && g.Consumer() != "":
		return waits(sealanev1.WaitCause_ANSWER, g.Newest.Deadline, "Consumer %q is handling it.", g.Consumer())
	case g.OpenInFlight > 0:
		return waits(sealanev1.WaitCause_ANSWER, g.Newest.Deadline, "It is being sent, and has no answer yet.%s",
			failureText(nil, g.LastErrorClass))
	case g.Work == record.WorkNone && g.OpenUnknown > 0:
		return waits(sealanev1.WaitCause_DECISION, 0,
			"Nobody knows whether the receiver has it, so it is not sent again until an operator resolves the attempt."+
				"%s", failureText(nil, g.LastErrorClass))
	}
	return nil
}

// waitForPerson returns the wait for those of the stops that last until somebody ends them, or nil.
func waitForPerson(stops []*sealanev1.Stop) *sealanev1.Waiting {
	w := &sealanev1.Waiting{Cause: sealanev1.WaitCause_DISABLED}
	var sentences []string
	for _, s := range sendstatus.Of(stops, 0).Stops {
		switch {
		case !sendstatus.IsSet(s) || s.Cause == sealanev1.StopCause_CLOSED: // nobody can open a closed lane
			continue
		case s.Cause == sealanev1.StopCause_SWITCHED_OFF && len(w.Stops) == 0:
			w.Cause = sealanev1.WaitCause_SWITCHED_OFF
		case s.Cause != sealanev1.StopCause_DISABLED:
			w.Cause = sealanev1.WaitCause_PAUSED
		}
		w.Stops = append(w.Stops, s)
		sentences = append(sentences, s.Explanation)
	}
	if len(w.Stops) == 0 {
		return nil
	}
	w.Explanation = strings.Join(sentences, " ")
	return w
}

// pauseOf returns the pause that keeps a group or an event_store subscription from reading its stream, or nil.
func pauseOf(ctx context.Context, v *read.View, c *record.Cursor) (*sealanev1.Waiting, error) {
	finder := sendstatus.For(ctx, v.Groups())
	if c.Type == stream.EventStore {
		return waitForPerson(finder.Namespace(c.Namespace)), nil
	}
	l, _, err := record.GetLane(v.State, c.Lane)
	return waitForPerson(finder.Set(&l, false)), err
}

// waitForTime returns the later of a generation's own wait and that of its target's circuit, or nil if it has neither.
func waitForTime(now policy.Time, l *record.LaneRecord, g *record.Generation) *sealanev1.Waiting {
	var circuit lane.CircuitState
	if t := l.Target(g.Target); t != nil {
		circuit = t.Circuit
	}
	last := failureText(nil, g.LastErrorClass)
	switch {
	case l.Delays() && g.DeliverAt > now:
		return waits(sealanev1.WaitCause_SCHEDULE, g.DeliverAt, "It is appended to the stream when it is due.")
	case l.Delays() && (g.Attempts > 0 || circuit.Phase != lane.CircuitClosed):
		return waits(sealanev1.WaitCause_RETRY, 0, "It is due, and waits for room in the stream, which is full.")
	case circuit.Phase != lane.CircuitClosed && g.NextAt <= max(now, circuit.OpenUntil):
		until := circuit.OpenUntil
		if until <= now {
			until = 0
		}
		if circuit.Reason == lane.ReasonThrottled {
			return waits(sealanev1.WaitCause_CIRCUIT, until, "The receiver has asked for a pause.")
		}
		return waits(sealanev1.WaitCause_CIRCUIT, until,
			"The destination keeps failing, so its messages wait until one trial request succeeds.")
	case g.NextAt <= now:
		return nil
	case g.NextReason == record.NextAwaitsRecover:
		return waits(sealanev1.WaitCause_TURN, 0, "A recover sends it when its turn comes.")
	case g.Attempts == 0:
		return waits(sealanev1.WaitCause_SCHEDULE, g.NextAt, "It is scheduled for a later time.")
	case g.OpenUnknown > 0:
		return waits(sealanev1.WaitCause_RETRY, g.NextAt,
			"The receiver may have it, because an attempt has an unknown outcome. It waits for the next one.%s", last)
	}
	return waits(sealanev1.WaitCause_RETRY, g.NextAt, "It waits for its next attempt.%s", last)
}

// waitForLane explains why a message that is due has not left.
func waitForLane(
	ctx context.Context, v *read.View, l *record.LaneRecord, g *record.Generation,
) (*sealanev1.Waiting, error) {
	if l.Leased() {
		return waitForConsumer(), nil
	}
	turn := waits(sealanev1.WaitCause_TURN, 0, "It is due, and waits for its turn.")
	if v.Now.Sub(g.NextAt) < overdueAfter {
		return turn, nil
	}
	status, err := read.RuntimeOf(ctx, v, l.ID)
	if status.Why == host.WhyFailed {
		return waitForShard(), err
	}
	for _, t := range status.Targets {
		switch {
		case t.Target != g.Target:
		case t.BlockedReason != "":
			return waits(sealanev1.WaitCause_BLOCKED, 0, "Delivery is blocked: %s.", t.BlockedReason), nil
		case t.Why == host.WhyConnecting:
			return waits(sealanev1.WaitCause_BLOCKED, 0, "There is no connection to the receiver yet."), nil
		case t.Why == host.WhyRate:
			turn.Explanation = "It is due, and waits for its turn under the rate limit."
		case t.Why == host.WhyMaxInFlight:
			turn.Explanation = "It is due, and waits until fewer requests are in flight."
		}
	}
	return turn, err
}

func waitForShard() *sealanev1.Waiting {
	return waits(sealanev1.WaitCause_BLOCKED, 0, "A fault has stopped its shard's deliveries, until an operator acts.")
}

func waitForConsumer() *sealanev1.Waiting {
	return waits(sealanev1.WaitCause_CONSUMER, 0, "It waits for a consumer to read it, within the group's limits.")
}
