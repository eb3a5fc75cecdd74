package shardtest

import (
	"fmt"
	"strings"
	"time"

	"github.com/sealane/sealane/lane"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// The commands of leaders and operators.

func (t *Traffic) admit(r record.Reader) (command.Command, error) {
	c := &command.Admit{
		ID:          t.someID(),
		Generation:  uint32(1 + t.pick(2)),
		Attempt:     uint32(1 + t.pick(3)),
		RequestHash: hashOf("request"),
	}
	if t.oneIn(8) {
		return c, nil
	}
	lanes, err := query.ScanLanes(r, 0, 16)
	if err != nil || len(lanes) == 0 {
		return c, err
	}
	l := lanes[t.pick(len(lanes))]
	if len(l.Targets) == 0 {
		return c, nil // the lane was paused before its first message, so it has no target yet
	}
	items, err := query.ScanDue(r, l.ID, l.Targets[t.pick(len(l.Targets))].ID, nil, 4)
	if err != nil || len(items) == 0 {
		return c, err
	}
	it := items[t.pick(len(items))]
	if it.Work == record.WorkExport {
		return t.exportAdmit(r, &l, &it)
	}
	g, err := query.GetGeneration(r, it.Ref)
	if err != nil {
		return nil, err
	}
	c.ID = it.Ref.ID
	c.Generation = it.Ref.Generation
	c.Attempt = g.Attempts + 1
	if it.Due > t.now && !t.oneIn(4) {
		t.now = it.Due // move the clock to the time at which the attempt is due
	}
	return c, nil
}

func (t *Traffic) outcome(r record.Reader) (command.Command, error) {
	c := &command.RecordOutcome{
		ID:         t.someID(),
		Generation: uint32(1 + t.pick(2)),
		Attempt:    uint32(1 + t.pick(3)),
		Outcome:    t.anyOutcome(),
	}
	if t.oneIn(5) {
		return c, nil // a late or repeated outcome, or the outcome of an attempt that does not exist
	}
	open, err := query.ScanOpenAttempts(r, nil, 8)
	if err != nil || len(open) == 0 {
		return c, err
	}
	o := open[t.pick(len(open))]
	if o.Export {
		return &command.ExportOutcome{
			ID:         o.Ref.ID,
			Generation: o.Ref.Generation,
			Attempt:    o.Attempt,
			Outcome:    c.Outcome,
		}, nil
	}
	c.ID = o.Ref.ID
	c.Generation = o.Ref.Generation
	c.Attempt = o.Attempt
	return c, nil
}

func (t *Traffic) anyOutcome() record.Outcome {
	o := record.Outcome{
		SideEffect: policy.NotPublished, Disposition: policy.MessageRetriable,
		Evidence: record.Evidence{
			Rule:       "TEST",
			Statement:  "NONE",
			ErrorClass: fmt.Sprint("CLASS_", t.pick(3)),
			Detail:     strings.Repeat("ä", t.pick(200)),
			At:         t.now,
		},
	}
	switch t.pick(8) {
	case 0, 1:
		o.SideEffect = policy.Published
		o.Disposition = policy.OK
	case 2, 3, 4:
		o.SideEffect = policy.Unknown
	case 6:
		o.Disposition = policy.Disposition(2 + t.pick(6))
	case 5:
		// Random values often make an invalid outcome, such as PUBLISHED with a failure's disposition.
		o.SideEffect = policy.SideEffect(t.pick(5))
		o.Disposition = policy.Disposition(t.pick(9))
	}
	if t.oneIn(3) {
		o.HasRetryAfter = true
		o.RetryAfter = time.Duration(t.pick(200)-20) * time.Second
	}
	o.Evidence.Details = t.details()
	return o
}

func (t *Traffic) details() record.Details {
	if !t.raised() || t.oneIn(2) {
		return record.Details{}
	}
	return record.NewDetails(record.Attribute{Name: "request_id", Value: fmt.Sprint("req-", t.pick(3))})
}

// resolution generates evidence or an operator's verdict, usually about an attempt that is UNKNOWN.
func (t *Traffic) resolution(r record.Reader) (command.Command, error) {
	ref, attempt := record.Ref{ID: t.someID(), Generation: uint32(1 + t.pick(2))}, uint32(1+t.pick(3))
	items, err := query.ScanUncertain(r, nil, 8)
	if err != nil {
		return nil, err
	}
	if len(items) > 0 && !t.oneIn(4) {
		it := items[t.pick(len(items))]
		ref, attempt = it.Ref, it.Attempt
	}
	if t.oneIn(2) {
		return &command.AttachEvidence{
			ID:         ref.ID,
			Generation: ref.Generation,
			Attempt:    attempt,
			SideEffect: policy.SideEffect(1 + t.pick(3)),
			Evidence:   record.Evidence{Rule: "PROBE", Statement: "RECEIVER_STATEMENT", Details: t.details()},
			Override:   t.oneIn(2),
		}, nil
	}
	decisions := []command.ResolveVerdict{
		command.ResolvePublished, command.ResolveNotPublished, command.ResolveRetry, command.ResolveRetry,
		command.ResolveDeadLetter,
	}
	return t.operation(command.ControlStep{
		Action:   record.ActionResolve,
		Verdict:  decisions[t.pick(len(decisions))],
		Evidence: "seen in their log",
		DryRun:   t.oneIn(10),
		Selection: command.Selection{
			Messages:   []record.MessageID{ref.ID},
			Generation: ref.Generation,
			Attempt:    attempt * uint32(t.pick(4)) / 3,
		},
	}), nil
}

func (t *Traffic) expire(r record.Reader) (command.Command, error) {
	items, err := query.ScanDeadlines(r, policy.MaxTime, 4)
	if err != nil || len(items) == 0 || t.oneIn(5) {
		return &command.Expire{ID: t.someID(), Generation: uint32(1 + t.pick(2))}, err
	}
	it := items[t.pick(len(items))]
	if it.At > t.now && t.oneIn(3) {
		t.now = it.At
	}
	return &command.Expire{ID: it.Ref.ID, Generation: it.Ref.Generation}, nil
}

// laneEvent usually generates the event that a circuit is waiting for: the readiness check after the open time, or the
// end of an overdue trial.
func (t *Traffic) laneEvent(r record.Reader) (command.Command, error) {
	c := &command.LaneEvent{
		Lane:       record.LaneID(1 + t.pick(5)),
		Target:     record.TargetID(1 + t.pick(2)),
		Event:      command.LaneEventKind(1 + t.pick(3)),
		ErrorClass: "DIAL",
		Detail:     "refused",
	}
	lanes, err := query.ScanLanes(r, 0, 16)
	if err != nil || t.oneIn(4) {
		return c, err
	}
	for _, l := range lanes {
		for _, target := range l.Targets {
			switch circuit := target.Circuit; {
			case circuit.Phase == lane.CircuitOpen:
				c.Lane = l.ID
				c.Target = target.ID
				c.Event = command.LaneReadyToTry
				t.now = max(t.now, circuit.OpenUntil)
			case circuit.TrialInFlight && t.oneIn(2):
				c.Lane = l.ID
				c.Target = target.ID
				c.Event = command.LaneTrialOverdue
				t.now = max(t.now, circuit.TrialDeadline)
			}
		}
	}
	return c, nil
}

func (t *Traffic) trim() command.Command {
	if t.oneIn(8) {
		return &command.Trim{Before: t.now.Add(-time.Minute), Max: uint32(t.pick(4))}
	}
	return &command.Trim{
		Lane:   record.LaneID(1 + t.pick(6)),
		State:  record.GenerationState(5 + t.pick(5)),
		Before: t.now.Add(-time.Duration(t.pick(30)) * time.Second),
		Max:    uint32(t.pick(4)),
	}
}

// install generates an InstallDestination, either of the next version, with another target or other limits, or of a
// version that is already installed.
func (t *Traffic) install() command.Command {
	ds := Destinations()
	d := ds[t.pick(len(ds))]
	d.Version = t.versions[d.Name]
	if t.oneIn(3) {
		return &command.InstallDestination{Destination: d}
	}
	d.Version++
	t.versions[d.Name]++
	d.TargetKey = []string{d.TargetKey, "https://elsewhere"}[t.pick(2)]
	if t.raised() && t.oneIn(2) {
		d.TargetKey = fmt.Sprint("https://version", d.Version)
	}
	d.Retry.MaxAttempts = uint32(1 + t.pick(4))
	d.Deleted = t.oneIn(8)
	return &command.InstallDestination{Destination: d}
}
