package message

import (
	"cmp"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/lane"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
)

// RecordOutcome settles an attempt exactly once. A later outcome for the same attempt is treated as evidence.
func (t *Tx) RecordOutcome(c *command.RecordOutcome) (command.Result, error) {
	ref := record.Ref{ID: c.ID, Generation: c.Generation}
	g, a, rej, err := t.Find(ref, c.Attempt)
	if err != nil || rej != nil {
		return command.Result{Rejected: rej}, err
	}
	o := Legalised(c.Outcome)
	if a.Settled {
		return t.LateOutcome(ref, g, a, &o)
	}
	return t.FirstOutcome(ref, g, a, o)
}

// FirstOutcome settles an open attempt, and decides what follows for its generation. o must have passed Legalised.
func (t *Tx) FirstOutcome(
	ref record.Ref, g *record.Generation, a *record.Attempt, o record.Outcome,
) (command.Result, error) {
	if g.Erased {
		EraseEvidence(&o.Evidence)
	}
	a.Settled = true
	a.Outcome = o
	a.OutcomeAt = t.Now
	a.OutcomeIndex = t.Entry.Index
	a.SideEffect = o.SideEffect
	t.noteReceiverError(g, a, &o)
	if o.SideEffect != policy.Unknown {
		a.Checkpoint = "" // only an UNKNOWN attempt is probed from its checkpoint
	}
	if err := t.unlistOpen(ref, g, a); err != nil {
		return command.Result{}, err
	}
	l, err := t.Lane(g.Lane)
	if err != nil {
		return command.Result{}, err
	}
	l.Counts.OpenAttempts--
	if err := t.CountAttempt(l, &o); err != nil {
		return command.Result{}, err
	}
	if err := t.UseTarget(l, g.Target, -1); err != nil {
		return command.Result{}, err
	}
	g.OpenInFlight--
	g.Reached = g.Reached || o.SideEffect == policy.Published
	if err := t.attribute(ref, l, g, a); err != nil {
		return command.Result{}, err
	}
	t.Emit(command.Effect{
		Kind: command.EffectSettled, Ref: ref, Lane: g.Lane, Target: g.Target, Attempt: a.Number,
		SideEffect: o.SideEffect, Disposition: o.Disposition, First: true, ReceiverError: a.ReceiverError,
	})
	if err := t.decide(ref, g, a, &o); err != nil {
		return command.Result{}, err
	}
	if err := t.healthOutcome(ref, l, g, &o); err != nil {
		return command.Result{}, err
	}
	noteExcuse(a)
	if err := t.SaveAttempt(ref, g, a); err != nil {
		return command.Result{}, err
	}
	if !g.State.Terminal() && g.OpenInFlight == 0 {
		t.Emit(command.Effect{Kind: command.EffectDeadline, Ref: ref, Lane: g.Lane, Due: g.Deadline})
		if err := t.armDeadline(ref.ID, g); err != nil {
			return command.Result{}, err
		}
	}
	return command.Result{Ref: ref, Attempt: a.Number, State: g.State}, t.SaveGeneration(ref.ID, g)
}

// Legalised replaces an outcome whose side effect and disposition contradict each other with UNKNOWN, since neither can
// be trusted.
func Legalised(o record.Outcome) record.Outcome {
	if !policy.LegalOutcome(o.SideEffect, o.Disposition) {
		detail := "illegal outcome " + o.SideEffect.String() + " " + o.Disposition.String() + ": " + o.Evidence.Detail
		o.Evidence.Detail = record.CutDetail(detail)
		o.SideEffect = policy.Unknown
		o.Disposition = policy.AdapterBug
		o.Evidence.Rule = "ADAPTER_ILLEGAL_OUTCOME"
		o.Evidence.Statement = "NONE"
	}
	record.TruncateEvidence(&o.Evidence)
	return o
}

// decide applies an attempt's initial outcome to its generation.
func (t *Tx) decide(ref record.Ref, g *record.Generation, a *record.Attempt, o *record.Outcome) error {
	if o.SideEffect != policy.Published && !t.isWithdrawn(o) {
		noteError(g, o.Evidence.ErrorClass, o.Evidence.Rule)
	}
	if g.AckedLate && !g.State.Terminal() {
		if err := t.Terminate(ref.ID, g, record.StateDelivered, record.ReasonEvidence); err != nil {
			return err
		}
	}
	if g.State.Terminal() {
		return t.decideAfterEnd(g, a, o)
	}
	if g.Erased && o.SideEffect != policy.Published {
		return t.decideErased(ref, g, a)
	}
	if g.Withdrawn {
		g.Withdrawn = false // the withdrawal itself says from now on what may be sent again
		if o.SideEffect != policy.Published {
			return t.decideWithdrawn(ref, g, a)
		}
	}
	switch o.SideEffect {
	case policy.Published:
		a.Decision = record.StateDelivered.String()
		return t.Terminate(ref.ID, g, record.StateDelivered, record.ReasonPublished)
	case policy.NotPublished:
		return t.decideNotPublished(ref, g, a, o)
	default:
		return t.decideUnknown(ref, g, a)
	}
}

// decideAfterEnd records the outcome of an attempt that was in flight when its generation ended. The terminal state
// stays; PossibleDuplicate may be set but is never cleared.
func (t *Tx) decideAfterEnd(g *record.Generation, a *record.Attempt, o *record.Outcome) error {
	a.Decision = "ENDED " + g.State.String()
	switch o.SideEffect {
	case policy.Unknown:
		g.OpenUnknown++
		g.PossibleDuplicate = g.PossibleDuplicate || !a.DuplicateSafe
	case policy.Published:
		g.PossibleDuplicate = g.PossibleDuplicate || !a.DuplicateSafe || g.State != record.StateDelivered
	}
	return nil
}

func (t *Tx) isWithdrawn(o *record.Outcome) bool {
	return o.Disposition == policy.Fenced && o.Evidence.ErrorClass == record.ClassWithdrawn &&
		t.Follows(rules.WithdrawnAttempts)
}

func noteError(g *record.Generation, class, rule string) {
	class = cmp.Or(class, rule)
	g.FirstErrorClass = cmp.Or(g.FirstErrorClass, class)
	g.LastErrorClass = class
}

// decideNotPublished handles an attempt that had no effect, or that got a receiver's error.
func (t *Tx) decideNotPublished(ref record.Ref, g *record.Generation, a *record.Attempt, o *record.Outcome) error {
	d, err := t.Pinned(g)
	if err != nil {
		return err
	}
	l, err := t.Lane(g.Lane)
	if err != nil {
		return err
	}
	if err := t.CreditHolds(ref, g); err != nil {
		return err
	}
	chargeAttempt(g, a, o)
	goesOn := !g.Permanent && g.OpenInFlight == 0 && l.Gate != lane.GateClosed && t.Now < g.Deadline
	switch {
	case a.Extra != "" && goesOn && len(a.Resolutions) == 0: // resolved UNKNOWNs follow the uncertainty policy
		return t.afterExtra(ref, g, a, d, o)
	case g.OpenUnknown > 0:
		return t.uncertainAgain(ref, g, a, d, o)
	case g.OpenInFlight > 0:
		a.Decision = "OTHER_ATTEMPT_IN_FLIGHT"
		return t.settleState(g)
	case g.Permanent:
		a.Decision = "DEAD_LETTER PERMANENT_FAILURE"
		return t.Terminate(ref.ID, g, record.StateDeadLettered, record.ReasonPermanent)
	}
	return t.retryOrEnd(ref, g, a, d, o)
}

// chargeAttempt counts one definite failure against the generation's budget. A permanent failure ends the generation as
// soon as no attempt is open: later evidence about another attempt does not bring a retry back. An uncertain retry that
// met a lane-level failure is refunded: it made no duplicate, and a restart of the receiver would otherwise use up the
// retries meant for lost responses.
func chargeAttempt(g *record.Generation, a *record.Attempt, o *record.Outcome) {
	switch budgetOf(a, o) {
	case policy.BudgetCounts:
		g.Counted = SaturatingInc(g.Counted)
	case policy.BudgetTerminal:
		g.Permanent = true
	case policy.BudgetNone:
		if (a.Work == record.WorkUncertainRetry || a.Work == record.WorkOperatorRetry) && g.UncertainRetries > 0 {
			g.UncertainRetries--
		}
	}
}

// retryOrEnd chooses between the next attempt and the end, for a generation with no open attempt.
func (t *Tx) retryOrEnd(
	ref record.Ref, g *record.Generation, a *record.Attempt, d *record.Destination, o *record.Outcome,
) error {
	minDelay, err := t.minDelay(ref, g, a, d, o)
	if err != nil {
		return err
	}
	in := policy.RetryInput{
		Now: t.Now, Counted: uint64(g.Counted), LaneLevel: budgetOf(a, o) == policy.BudgetNone,
		RetryAfter: o.RetryAfter, HasRetryAfter: o.HasRetryAfter, MinDelay: minDelay, Key: jitterKey(ref, g, a),
	}
	next := policy.NextRetry(t.retryPolicy(d), in)
	if next.Reason == policy.ReasonLane && minDelay > 0 && t.paces(a, d) {
		next.Reason = policy.ReasonSchedule
	}
	if a.Lease != nil && t.Follows(rules.GroupFailures) {
		next = t.nextLease(g, d, o)
	} else if a.Lease != nil && in.LaneLevel || t.isWithdrawn(o) {
		next.At = t.Now // nothing has failed, so the next attempt or consumer need not wait
	}
	l, err := t.Lane(g.Lane)
	if err != nil {
		return err
	}
	switch {
	case next.Exhausted, !in.LaneLevel && t.scheduleIsOver(g, d, next.At):
		a.Decision = "DEAD_LETTER EXHAUSTED"
		return t.Terminate(ref.ID, g, record.StateDeadLettered, record.ReasonExhausted)
	case l.Gate == lane.GateClosed:
		a.Decision = "DEAD_LETTER LANE_CLOSED"
		return t.Terminate(ref.ID, g, record.StateDeadLettered, record.ReasonLaneClosed)
	case t.Now >= g.Deadline && t.retriesCutShort(l, g, d, next.At):
		a.Decision = "DEAD_LETTER EXHAUSTED"
		return t.Terminate(ref.ID, g, record.StateDeadLettered, record.ReasonExhausted)
	case t.Now >= g.Deadline:
		a.Decision = "EXPIRE"
		return t.Terminate(ref.ID, g, record.StateExpired, ExpiryReason(g))
	}
	a.Decision = "RETRY " + next.Reason.String()
	if err := t.planRetry(ref, g, a, d, next.At, next.Reason.String()); err != nil {
		return err
	}
	return t.settleState(g)
}
