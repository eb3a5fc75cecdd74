package sendstatus

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/phrase/failure"
	"github.com/sealane/sealane/internal/replica/read"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/lane"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

const (
	// KeyWait is how long an entry may wait behind its ordering key before that counts as holding up its group.
	KeyWait = 3 * time.Second
	// behindAfter is how long an entry may stay unread before its subscription is BEHIND.
	behindAfter = 5 * time.Minute
)

// fault returns the stop of a shard whose deliveries have failed. Its log may still take new events.
func (f Finder) fault(v *read.View) *sealanev1.Stop {
	s := f.newStop(sealanev1.StopCause_SHARD_FAULT, "", "A fault has stopped the shard's deliveries.")
	if f.customer {
		s = f.onHold()
	}
	if v.Shard.Ref.Failure() != nil {
		s.NewEvents = sealanev1.NewEvents_REFUSED
	}
	return s
}

// Destination returns the status of a lane that the shard's leader sends from. shown is the lane in its API form, which
// has what only the leader knows, and d is the destination's newest version.
func (f Finder) Destination(
	v *read.View, l *record.LaneRecord, d *record.Destination, shown *sealanev1.Lane,
) *sealanev1.SendStatus {
	stops := f.Set(l, d.SwitchedOff)
	if shown.Hold == sealanev1.SendHold_FAILED {
		stops = append(stops, f.fault(v))
	}
	// Retries after unknown outcomes may have run out.
	noRetry := d.Uncertainty.OnUncertain != policy.UncertainRetry || shown.OldestDueAt == nil && shown.OpenAttempts == 0
	undecided := shown.BehindUncertain > 0 || shown.Uncertain > 0 && noRetry && !shown.Exports
	if undecided {
		stops = append(stops, f.uncertain(l))
	}
	// An unknown outcome is a failure too, but says more than that while the receiver is still tried.
	if s := f.failing(l, shown); s != nil && (!undecided || s.NewEvents != sealanev1.NewEvents_SENT) {
		stops = append(stops, s)
	}
	switch {
	case d.Deleted && shown.Pending == 0:
		return Of(nil, sealanev1.SendState_DELETED)
	case shown.Hold == sealanev1.SendHold_NOT_LEADING:
		return Of(stops, sealanev1.SendState_NO_LEADER)
	}
	isDue := shown.Hold != sealanev1.SendHold_NOTHING_DUE && shown.Hold != sealanev1.SendHold_ORDER_WAIT
	return Of(stops, idleState(shown.Pending > 0, isDue || shown.OpenAttempts > 0))
}

func idleState(hasWork, sends bool) sealanev1.SendState_Value {
	switch {
	case !hasWork:
		return sealanev1.SendState_READY
	case sends:
		return sealanev1.SendState_SENDING
	}
	return sealanev1.SendState_WAITING
}

// TargetFails reports whether a target's failures matter. A lane also remembers targets that no message waits for.
func TargetFails(t *sealanev1.LaneTarget) bool {
	inUse := t.OldestDueAt != nil || t.InFlight > 0
	doubtful := t.Circuit.GetPhase() == sealanev1.CircuitPhase_HALF_OPEN || t.Circuit.GetConsecutiveFailures() > 0
	return takesNothing(t) && (inUse || t.Current) || doubtful && inUse
}

func takesNothing(t *sealanev1.LaneTarget) bool {
	return t.Blocked != nil || t.Readiness == sealanev1.Readiness_BLOCKED ||
		t.Circuit.GetPhase() == sealanev1.CircuitPhase_OPEN
}

func (f Finder) failing(l *record.LaneRecord, shown *sealanev1.Lane) *sealanev1.Stop {
	if l.Disabled() || l.Gate == lane.GateClosed {
		return nil
	}
	target := &sealanev1.LaneTarget{Current: true}
	if i := slices.IndexFunc(shown.Targets, TargetFails); i >= 0 {
		target = shown.Targets[i]
	} else if shown.FailingSince == nil {
		return nil
	}
	class := cmp.Or(target.Blocked.GetClass(), target.Circuit.GetLastErrorClass(), l.Health.ErrorClass)
	try := "At the last try"
	if !target.Current {
		try += " of an earlier address"
	}
	s := f.newStop(sealanev1.StopCause_FAILING, l.Destination, "%s, %s.", try, cmp.Or(failure.Text(class), "it failed"))
	s.Since = shown.FailingSince
	s.ErrorClass = class
	if target.Current { // the lane's health ignores earlier targets
		s.ErrorSubclass = failure.Subclass(class, l.Health.Detail)
	}
	if !target.Current || !takesNothing(target) {
		s.NewEvents = sealanev1.NewEvents_SENT
	}
	return s
}

func (f Finder) uncertain(l *record.LaneRecord) *sealanev1.Stop {
	s := f.newStop(sealanev1.StopCause_UNCERTAIN, l.Destination,
		"Messages with an unknown outcome wait for a decision, and so do later ones with their ordering keys.")
	s.NewEvents = sealanev1.NewEvents_SENT
	return s
}

// Reader returns the status of a consumer group or an event_store subscription in one partition. The latter has no
// lane.
func (f Finder) Reader(v *read.View, g *query.GroupView) (*sealanev1.SendStatus, error) {
	var stops []*sealanev1.Stop
	var counts record.LaneCounts
	if g.Lane == nil {
		stops = f.Namespace(g.Cursor.Namespace)
	} else {
		own, err := f.groupStops(v, g)
		if err != nil {
			return nil, err
		}
		stops = append(f.Set(g.Lane, false), own...)
		counts = g.Lane.Counts
	}
	if v.Shard.Ref.Failure() != nil {
		stops = append(stops, f.fault(v))
	}
	at := g.Cursor.Position(g.Partition)
	if at < g.Partition.Head {
		oldest, err := g.Partition.Entry(v.State, g.Partition.Forward(at, 1))
		if err != nil {
			return nil, err
		}
		if waited := v.Now.Sub(oldest.At); waited > behindAfter {
			stops = append(stops, f.newStop(sealanev1.StopCause_BEHIND, stream.Name(g.Cursor.Key),
				"An entry has waited for a consumer for %d minutes.", waited/time.Minute))
		}
	}
	return Of(stops, idleState(at < g.Partition.Head || counts.Pending() > 0, counts.OpenAttempts > 0)), nil
}

func (f Finder) groupStops(v *read.View, g *query.GroupView) (stops []*sealanev1.Stop, err error) {
	l := g.Lane
	if c := query.GroupCircuit(g); c.OpenUntil > v.Now || c.InTrials() && l.Counts.Pending() > 0 {
		stops = append(stops, f.newStop(sealanev1.StopCause_FAILING, l.Destination,
			"Its circuit is open, because its consumers keep failing."))
	}
	if l.Counts.Uncertain > 0 {
		status, err := g.Status(v.State)
		if err != nil {
			return nil, err
		}
		if status.Held || g.Limits.Uncertainty.OnUncertain != policy.UncertainRetry {
			stops = append(stops, f.uncertain(l))
		}
	}
	why, err := whyFull(v, g)
	if why != "" {
		stops = append(stops, f.newStop(sealanev1.StopCause_FULL, stream.Name(l.Destination),
			"Partition %d holds its share of max_pending%s.", l.Slot, why))
	}
	return stops, err
}

// whyFull ends the sentence about a full partition that does not advance. Otherwise it returns "".
func whyFull(v *read.View, g *query.GroupView) (string, error) {
	if !g.Full() || g.Lane.Gate == lane.GateClosed {
		return "", nil
	}
	key, head, err := query.LongestQueue(v.State, g.Lane.ID)
	leases := g.Lane.Counts.InFlight
	switch {
	case err != nil:
		return "", err
	// A full partition whose ordering keys all make progress is only lagging. With at most one lease, or a head of its
	// longest queue that has been attempted for long, the other entries wait for that message.
	case key != "" && (leases <= 1 || head.Attempts > 0 && v.Now.Sub(head.FirstAdmittedAt) >= KeyWait):
		return fmt.Sprintf(": its entries wait behind the ordering key %q", key), nil
	case leases == 0:
		return ", and no consumer is handling any", nil
	}
	return "", nil
}
