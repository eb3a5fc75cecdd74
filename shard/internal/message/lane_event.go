package message

import (
	"cmp"
	"strings"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/lane"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
)

// LaneEvent records what the runtime learned about a target without an attempt.
func (t *Tx) LaneEvent(c *command.LaneEvent) (command.Result, error) {
	l, rej, err := t.RequestedLane(c.Lane)
	if l == nil {
		return command.Result{Rejected: rej}, err
	}
	rec := l.Target(c.Target)
	if rec == nil {
		return command.Result{Rejected: record.ErrLaneNotFound.With("target", "%d of lane %d", c.Target, c.Lane)}, nil
	}
	if c.Event == command.LaneConnectFailed || c.Event == command.LaneBlocked {
		t.noteFailure(rec)
		if err := t.CountFailedConnection(l); err != nil {
			return command.Result{}, err
		}
	}
	switch c.Event {
	case command.LaneConnectFailed:
		rec.LastError = record.CutDetail(c.ErrorClass)
		rec.LastDetail = record.CutDetail(c.Detail)
		if err := t.circuitFailure(l, rec, lane.FailureIndefinite); err != nil {
			return command.Result{}, err
		}
		return command.Result{}, t.healthEvent(l, c)
	case command.LaneBlocked:
		if t.Follows(rules.DestinationHealth) {
			return command.Result{}, t.healthEvent(l, c)
		}
	case command.LaneReadyToTry:
		return command.Result{}, t.CircuitEvent(l, c.Target, lane.EventReadyToTry, 0)
	case command.LaneTrialOverdue:
		if !rec.Circuit.TrialInFlight || rec.Circuit.TrialDeadline > t.Now {
			return command.Result{Rejected: record.ErrStale.With("trial", "none is overdue")}, nil
		}
		return command.Result{}, t.circuitFailure(l, rec, lane.FailureStranding)
	case command.LaneTryNow:
		if t.Follows(rules.EarlyTrials) {
			t.SetCircuit(l, rec, rec.Circuit.TryNow(t.Now))
			return command.Result{}, nil
		}
	case command.LaneIdentified:
		if t.Follows(rules.ResourceIdentities) {
			rec.Identity = cmp.Or(rec.Identity, record.CutDetail(c.Detail))
			return command.Result{}, nil
		}
	case command.LaneObserved:
		if t.Follows(rules.ResourceObservations) {
			observeTarget(rec, c)
			return command.Result{}, nil
		}
	case command.LaneWake:
		if t.Follows(rules.LiveCredentials) {
			return command.Result{}, t.wake(l, rec)
		}
	}
	return command.Result{Rejected: record.ErrNotSupported.With("event", "%d", c.Event)}, nil
}

// maxLimitations bounds the lines of TargetRecord.Limitations.
const maxLimitations = 8

// observeTarget applies a LaneObserved event. An event that a reset has overtaken must not bring the old identity back.
func observeTarget(r *record.TargetRecord, c *command.LaneEvent) {
	if r.Identity == c.PreviousIdentity {
		r.Identity = record.CutDetail(c.Detail)
		r.Mark = record.CutDetail(c.Mark)
	}
	lines := strings.Split(c.Limitations, "\n")
	lines = lines[:min(len(lines), maxLimitations)]
	for i := range lines {
		lines[i] = record.CutDetail(lines[i])
	}
	r.Limitations = strings.Join(lines, "\n")
}
