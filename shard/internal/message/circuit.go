package message

import (
	"cmp"
	"time"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/lane"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
)

// The circuit. Each target of a lane has a circuit breaker, so that an outage costs a few trial requests instead of a
// request for every waiting message. Package lane defines the transitions; this file feeds it outcomes and stores the
// result in the lane's record. A circuit in the leader's memory would not do: Admit checks the circuit, so every
// replica must see the same one, and a new leader would forget the outage and send the whole backlog. For the same
// reason no timer changes the circuit. The leader proposes a LaneEvent when an open time has ended (lane_event.go).

// circuitOutcome applies a settled attempt to its target's circuit, unless the attempt was admitted before the circuit
// last changed: slow responses to requests from before an outage neither close nor open it. An explicit throttle always
// counts. See lane.CircuitState.Heeds.
func (t *Tx) circuitOutcome(
	l *record.LaneRecord, target record.TargetID, a *record.Attempt, o *record.Outcome, effect policy.CircuitEffect,
	f lane.Failure,
) error {
	rec, err := record.ExistingTarget(l, target)
	if err != nil {
		return err
	}
	ev, ok := circuitEventOf(effect)
	if !ok {
		// The outcome says nothing about the target, but it still ends the trial.
		ev = lane.EventTrialAbandoned
	}
	if ev == lane.EventSuccess && rec.Circuit == (lane.CircuitState{}) {
		return nil // nearly every outcome ends here, without a read of the destination's thresholds
	}
	if !rec.Circuit.Heeds(ev, a.Trial, a.AdmittedAt, rec.ChangedAt) {
		return nil
	}
	if ev == lane.EventFailure || ev == lane.EventThrottle {
		rec.LastError = o.Evidence.ErrorClass
		rec.LastDetail = o.Evidence.Detail
		rec.LastError = cmp.Or(rec.LastError, o.Evidence.Rule)
	}
	if ev == lane.EventFailure {
		return t.circuitFailure(l, rec, f)
	}
	if ev == lane.EventThrottle && !o.HasRetryAfter && t.Follows(rules.ThrottlePacing) {
		cfg, err := t.circuitPolicy(l)
		if err != nil {
			return err
		}
		if cfg.Adaptive {
			t.SetCircuit(l, rec, rec.Circuit.OnBareThrottle(cfg, t.Now))
			return nil
		}
	}
	return t.CircuitEvent(l, target, ev, t.throttleUntil(o))
}

// circuitEventOf maps an outcome's circuit effect to an event. ok is false if the outcome says nothing about the
// target.
func circuitEventOf(effect policy.CircuitEffect) (ev lane.CircuitEvent, ok bool) {
	switch effect {
	case policy.CircuitSuccess:
		return lane.EventSuccess, true
	case policy.CircuitAnswered:
		return lane.EventAnswered, true
	case policy.CircuitFailure:
		return lane.EventFailure, true
	case policy.CircuitThrottle:
		return lane.EventThrottle, true
	}
	return 0, false
}

// briefPause is how long a lane pauses for a throttle that asks for no delay. Without any, it could spin.
const briefPause = 500 * time.Millisecond

// throttleUntil returns when the receiver asked to be tried again, or 0 if it named no time.
func (t *Tx) throttleUntil(o *record.Outcome) policy.Time {
	switch {
	case !o.HasRetryAfter:
		return 0
	case o.RetryAfter <= 0 && t.Follows(rules.ZeroRetryAfter):
		return t.Now.Add(briefPause)
	}
	return t.Now.Add(o.RetryAfter)
}

// circuitPolicy returns a lane's live thresholds: those of the newest version, not of a message's pinned one.
func (t *Tx) circuitPolicy(l *record.LaneRecord) (policy.Circuit, error) {
	d, err := t.Newest(l.Namespace, l.Destination)
	if err != nil || d == nil {
		return policy.DefaultCircuit(), err
	}
	cfg := d.Circuit
	if _, exports := record.ExportShard(l.Slot); exports {
		cfg.Adaptive = false // only the circuit spaces an export's attempts, and quick trials would use them up
	}
	return cfg, nil
}

// CircuitEvent runs one event other than a failure under the live thresholds.
func (t *Tx) CircuitEvent(
	l *record.LaneRecord, target record.TargetID, ev lane.CircuitEvent, throttleUntil policy.Time,
) error {
	cfg, err := t.circuitPolicy(l)
	if err != nil {
		return err
	}
	rec, err := record.ExistingTarget(l, target)
	if err != nil {
		return err
	}
	next, _ := rec.Circuit.On(ev, cfg, t.Now, throttleUntil)
	t.SetCircuit(l, rec, next)
	return nil
}

func (t *Tx) circuitFailure(l *record.LaneRecord, rec *record.TargetRecord, f lane.Failure) error {
	cfg, err := t.circuitPolicy(l)
	if err != nil {
		return err
	}
	if cfg.Adaptive && t.Follows(rules.QuickTrialAfterHold) {
		// Under an adaptive policy, a failure uses OpenFor only as the first wait after an attempt whose message is
		// held as UNCERTAIN. Most such attempts were cut off by a brief restart, so the wait is kept short.
		cfg.OpenFor = min(cfg.OpenFor, time.Second)
	}
	t.SetCircuit(l, rec, rec.Circuit.OnFailure(f, cfg, t.Now))
	return nil
}

// SetCircuit stores a target's next circuit state, and tells the leader if the change matters for admission.
func (t *Tx) SetCircuit(l *record.LaneRecord, rec *record.TargetRecord, next lane.CircuitState) {
	before := rec.Circuit
	rec.Circuit = next
	phaseChanged := next.Phase != before.Phase
	if phaseChanged {
		rec.ChangedAt = t.Now
	}
	limitChanged := next.TrialInFlight != before.TrialInFlight || next.RampLimit != before.RampLimit
	if phaseChanged || limitChanged || next.OpenUntil != before.OpenUntil {
		t.Emit(command.Effect{Kind: command.EffectLane, Lane: l.ID, Target: rec.ID})
	}
}

// ResetCircuits closes the circuits of all of a lane's targets, and forgets the identities that were observed for them.
func (t *Tx) ResetCircuits(l *record.LaneRecord) {
	for i := range l.Targets {
		l.Targets[i].Circuit = lane.CircuitState{}
		l.Targets[i].Identity = ""
		l.Targets[i].Mark = ""
		l.Targets[i].ChangedAt = t.Now
		t.Emit(command.Effect{Kind: command.EffectLane, Lane: l.ID, Target: l.Targets[i].ID})
	}
	l.ControlVersion++
}
