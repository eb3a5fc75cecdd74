package queryapi

import (
	"context"
	"errors"
	"strings"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/mapping/adapter/kinds"
	"github.com/sealane/sealane/internal/mapping/convert"
	"github.com/sealane/sealane/internal/replica/read"
	"github.com/sealane/sealane/internal/service/sendstatus"
	"github.com/sealane/sealane/lane"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/host"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// versionsSearched bounds how many versions of a destination versionOfTarget examines.
const versionsSearched = 64

// LaneOf converts a lane's replicated record to its API form, and adds the in-memory status from the shard's leader.
func LaneOf(ctx context.Context, v *read.View, l *record.LaneRecord) (*sealanev1.Lane, error) {
	st, err := read.RuntimeOf(ctx, v, l.ID)
	if err != nil {
		return nil, err
	}
	c := &l.Counts
	out := &sealanev1.Lane{
		Namespace:      l.Namespace,
		Destination:    l.Destination,
		Slot:           l.Slot,
		Shard:          uint32(v.Shard.Number),
		Gate:           convert.GateOf(l.Gate),
		ControlVersion: l.ControlVersion,
		GateActor:      l.GateActor,
		Pending:        c.Pending(),
		Scheduled:      c.Scheduled,
		InFlight:       c.InFlight,
		Uncertain:      c.Uncertain,
		Held:           c.Held,
		PendingBytes:   c.PendingBytes,
		OpenAttempts:   c.OpenAttempts,
		CreatedAt:      convert.Timestamp(l.CreatedAt),
		Kept: &sealanev1.LaneKept{
			Delivered:    c.Terminal[0],
			DeadLettered: c.Terminal[1],
			Cancelled:    c.Terminal[2],
			Expired:      c.Terminal[3],
			Superseded:   c.Terminal[4],
		},
		Hold: convert.HoldOf(st.Why),
	}
	for _, f := range l.DeadLetters() {
		out.Kept.Failed = append(out.Kept.Failed, &sealanev1.FailedCount{
			Reason:   sealanev1.TerminalReason_Value(f.Reason),
			Kept:     f.Kept,
			Replayed: f.Replayed,
		})
	}
	if l.Gate != lane.GateOpen {
		out.GateReason = l.GateReason
	}
	_, out.Exports = record.ExportShard(l.Slot)
	d, known, err := record.NewestDestination(v.State, l.Namespace, l.Destination)
	if err != nil {
		return nil, err
	}
	if known {
		out.DestinationDeleted = d.Deleted
		out.Limits = convert.ShareOf(v.LimitsOf(&d, l.Slot))
	}
	oldest := policy.MaxTime
	for i := range l.Targets {
		t, due, err := targetOf(v, l, &l.Targets[i], &st, d.Version)
		if err != nil {
			return nil, err
		}
		oldest = min(oldest, due)
		out.Targets = append(out.Targets, t)
		if known && l.Targets[i].Key == d.TargetKey {
			out.Readiness = t.Readiness
			out.Blocked = t.Blocked
			t.Current = true
		}
	}
	if oldest < policy.MaxTime {
		out.OldestDueAt = convert.Timestamp(oldest)
		dropOrderWait(out)
	}
	behind, head, err := query.BehindUncertain(v.State, l)
	if err != nil {
		return nil, err
	}
	if behind > 0 {
		out.BehindUncertain = behind
		out.UncertainHead = head.ID.String()
	}
	convert.ShowHealth(out, l)
	if d.SwitchedOff && l.Gate != lane.GateClosed {
		convert.ShowSwitchedOff(out)
	}
	by := sendstatus.For(ctx, v.Groups()).Signed(l.GateActor, out.GateReason)
	out.HoldExplanation = convert.HoldText(out, by, v.Now) + convert.FailureText(out, l.Health.ErrorClass)
	if err := showStatus(ctx, v, l, &d, out); err != nil {
		return nil, err
	}
	return out, nil
}

// showStatus adds the reasons why a lane is not sending. d is the newest version of its destination.
func showStatus(
	ctx context.Context, v *read.View, l *record.LaneRecord, d *record.Destination, out *sealanev1.Lane,
) error {
	finder := sendstatus.For(ctx, v.Groups())
	if l.Leased() {
		showGroup(out)
	}
	if wide := finder.Namespace(l.Namespace); len(wide) > 0 && l.Gate != lane.GateClosed {
		out.Hold = sealanev1.SendHold_PAUSED
		out.HoldExplanation = finder.Clause(wide[0])
	}
	if !l.Leased() {
		out.SendStatus = finder.Destination(v, l, d, out)
		return nil
	}
	c, p, err := query.OpenSubscription(v.State, record.PartOfLane(l))
	if _, deleted := errors.AsType[*record.Rejection](err); deleted {
		out.SendStatus = sendstatus.Of(nil, sealanev1.SendState_DELETED)
		return nil
	}
	if err == nil {
		out.SendStatus, err = finder.Reader(v, &query.GroupView{Cursor: c, Partition: p, Lane: l, Limits: d})
	}
	return err
}

// dropOrderWait changes a lane's reason for not sending from ORDER_WAIT to NOTHING_DUE, for a lane in which some
// message has a due time, such as a retry. Such a lane is waiting for that time, whatever is queued behind the message.
// The shard's Host cannot report this itself, because it sees one target at a time and no retries of consumer groups.
func dropOrderWait(out *sealanev1.Lane) {
	if out.Hold == sealanev1.SendHold_ORDER_WAIT {
		out.Hold = sealanev1.SendHold_NOTHING_DUE
	}
	for _, t := range out.Targets {
		if t.Hold == sealanev1.SendHold_ORDER_WAIT {
			t.Hold = sealanev1.SendHold_NOTHING_DUE
		}
	}
}

// targetOf converts one target of a lane to its API form. It also returns the due time of the target's oldest work, or
// MaxTime if there is none.
func targetOf(
	v *read.View, l *record.LaneRecord, t *record.TargetRecord, st *host.LaneStatus, newest uint64,
) (*sealanev1.LaneTarget, policy.Time, error) {
	out := &sealanev1.LaneTarget{
		Description: kinds.Describe(t.Key),
		Circuit:     convert.CircuitOf(t),
		Hold:        sealanev1.SendHold_NOTHING_DUE,
		Readiness:   sealanev1.Readiness_RECOVERING,
	}
	if t.Limitations != "" {
		out.Limitations = strings.Split(t.Limitations, "\n")
	}
	switch st.Why {
	case host.WhyNotLeading, host.WhyFailed:
		out.Readiness = sealanev1.Readiness_READINESS_UNSPECIFIED
		out.Hold = convert.HoldOf(st.Why)
	case host.WhyPaused, host.WhyClosed, host.WhyRecovering:
		out.Hold = convert.HoldOf(st.Why)
	}
	for i := range st.Targets {
		s := &st.Targets[i]
		if s.Target != t.ID {
			continue
		}
		out.Readiness = convert.ReadinessOf(s.Readiness)
		out.Hold = convert.HoldOf(s.Why)
		out.InFlight = uint32(s.InFlight)
		convert.ShowLoweredLimit(out.Circuit, uint32(s.LoweredLimit))
		if s.BlockedReason != "" {
			out.Blocked = convert.BlockedOf(t, s.BlockedReason)
		}
	}
	due := policy.MaxTime
	first, waits, err := query.FirstDue(v.State, l, t.ID)
	if err != nil {
		return nil, 0, err
	}
	if waits {
		due = first.Due
		out.OldestDueAt = convert.Timestamp(due)
	}
	out.DestinationVersion, err = versionOfTarget(v.State, l, t.Key, newest)
	return out, due, err
}

// versionOfTarget returns the newest destination version that has the given target key, or 0 if none of the last
// versionsSearched versions has it.
func versionOfTarget(r record.Reader, l *record.LaneRecord, key string, newest uint64) (uint32, error) {
	for version, looked := newest, 0; version > 0 && looked < versionsSearched; version, looked = version-1, looked+1 {
		d, ok, err := record.GetDestination(r, l.Namespace, l.Destination, version)
		if err != nil {
			return 0, err
		}
		if ok && d.TargetKey == key {
			return uint32(version), nil
		}
	}
	return 0, nil
}

// showGroup corrects the status of a consumer group's lane. Consumers fetch the lane's messages, so the leader's
// sending status does not apply to it.
func showGroup(out *sealanev1.Lane) {
	out.Readiness = sealanev1.Readiness_READY
	for _, t := range out.Targets {
		t.Readiness = out.Readiness
		t.InFlight = uint32(out.OpenAttempts)
	}
	if out.Hold == sealanev1.SendHold_NOTHING_DUE {
		out.HoldExplanation = "consumers fetch its messages; the subscription's status shows its lag"
	}
}
