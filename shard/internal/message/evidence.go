package message

import (
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// lateReason is the Reason of a resolution that comes from a late outcome.
const lateReason = "late outcome of the sending process"

// LateOutcome takes an outcome for a settled attempt as evidence: an old leader's answer that came after the recovery
// UNKNOWN, or the same outcome proposed twice. An UNKNOWN says nothing new.
func (t *Tx) LateOutcome(
	ref record.Ref, g *record.Generation, a *record.Attempt, o *record.Outcome,
) (command.Result, error) {
	res := command.Result{Ref: ref, Attempt: a.Number, State: g.State, Deduplicated: true}
	// A receiver's error is news even if an operator has since declared the attempt not published.
	isError := a.Outcome.SideEffect == policy.Unknown && t.noteReceiverError(g, a, o)
	if isError && a.SideEffect == policy.NotPublished && g.Attempts > a.Number {
		g.PossibleDuplicate = true
	}
	if !isError && (o.SideEffect == policy.Unknown || o.SideEffect == a.SideEffect || *o == a.Outcome) {
		return res, nil
	}
	r := record.Resolution{SideEffect: o.SideEffect, Evidence: o.Evidence, Reason: lateReason}
	if !isError && hasResolution(a, &r) {
		return res, nil
	}
	if err := t.Resolve(ref, g, a, r, o.Disposition); err != nil {
		return command.Result{}, err
	}
	res.State = g.State
	res.Deduplicated = false
	return res, nil
}

// AttachEvidence applies evidence about a settled attempt from another party: a probe, a receipt or an operator.
func (t *Tx) AttachEvidence(c *command.AttachEvidence) (command.Result, error) {
	ref := record.Ref{ID: c.ID, Generation: c.Generation}
	g, a, rej, err := t.Find(ref, c.Attempt)
	if err != nil || rej != nil {
		return command.Result{Rejected: rej}, err
	}
	if !a.Settled {
		rej := record.ErrAttemptNotUncertain.With("attempt", "%d is still in flight", a.Number)
		return command.Result{Ref: ref, Rejected: rej}, nil
	}
	if c.SideEffect != policy.Published && c.SideEffect != policy.NotPublished {
		rej := record.ErrOutcomeIllegal.With("side_effect", "evidence says PUBLISHED or NOT_PUBLISHED")
		return command.Result{Ref: ref, Rejected: rej}, nil
	}
	r := record.Resolution{
		SideEffect: c.SideEffect, Evidence: c.Evidence, Override: c.Override,
		Actor: record.CutDetail(c.Actor), Reason: record.CutDetail(c.Reason),
	}
	record.TruncateEvidence(&r.Evidence)
	if hasResolution(a, &r) {
		return command.Result{Ref: ref, Attempt: a.Number, State: g.State, Deduplicated: true}, nil
	}
	if err := t.Resolve(ref, g, a, r, policy.MessageRetriable); err != nil {
		return command.Result{}, err
	}
	return command.Result{Ref: ref, Attempt: a.Number, State: g.State}, nil
}

// Resolve applies evidence about a settled attempt and saves both records. disposition says how a NOT_PUBLISHED counts.
func (t *Tx) Resolve(
	ref record.Ref, g *record.Generation, a *record.Attempt, r record.Resolution, disposition policy.Disposition,
) error {
	was := a.SideEffect
	r.At = t.Now
	r.Index = t.Entry.Index
	if g.Erased {
		EraseEvidence(&r.Evidence)
	}
	switch {
	case was == r.SideEffect:
		r.Effect = record.EffectBookkeeping
	case was == policy.Unknown:
		r.Effect = record.EffectResolved
		if err := t.closeUnknown(ref, g, a, r.SideEffect); err != nil {
			return err
		}
	default:
		// PUBLISHED overrides NOT_PUBLISHED however late it arrives; the reverse changes nothing.
		r.Effect = record.EffectContradiction
		t.Meta.Contradictions++
		t.Emit(command.Effect{
			Kind: command.EffectContradiction, Ref: ref, Lane: g.Lane, Target: g.Target, Attempt: a.Number,
			SideEffect: r.SideEffect,
		})
		if r.SideEffect == policy.Published {
			a.SideEffect = policy.Published
			g.Reached = true
			g.PossibleDuplicate = g.PossibleDuplicate || g.Attempts > 1 || g.State.Terminal()
		}
	}
	KeepResolution(a, r)
	if err := t.afterEvidence(ref, g, a, r, disposition); err != nil {
		return err
	}
	if err := t.SaveAttempt(ref, g, a); err != nil {
		return err
	}
	return t.SaveGeneration(ref.ID, g)
}

// hasResolution reports whether the attempt already records this exact evidence, so that a repeated proposal changes
// nothing.
func hasResolution(a *record.Attempt, r *record.Resolution) bool {
	for i := range a.Resolutions {
		k := &a.Resolutions[i]
		sameFinding := k.SideEffect == r.SideEffect && k.Evidence == r.Evidence && k.Override == r.Override
		sameSource := k.Actor == r.Actor && k.Reason == r.Reason && k.OperationID == r.OperationID
		if sameFinding && sameSource {
			return true
		}
	}
	return false
}

// KeepResolution adds evidence to an attempt. Evidence that decided something is always kept, since the attempt's side
// effect rests on it, and each such decision happens at most once. Other evidence is kept up to MaxResolutions.
func KeepResolution(a *record.Attempt, r record.Resolution) {
	decided := r.Effect == record.EffectResolved || r.Effect == record.EffectGivenUp ||
		r.Effect == record.EffectContradiction && r.SideEffect == policy.Published
	if decided || len(a.Resolutions) < record.MaxResolutions {
		a.Resolutions = append(a.Resolutions, r)
	}
}

// closeUnknown gives an UNKNOWN attempt the side effect that evidence has shown.
func (t *Tx) closeUnknown(ref record.Ref, g *record.Generation, a *record.Attempt, to policy.SideEffect) error {
	a.SideEffect = to
	g.Reached = g.Reached || to == policy.Published
	g.OpenUnknown--
	if IsExcused(a) {
		g.Failures.Excused--
	}
	t.Emit(command.Effect{
		Kind: command.EffectSettled, Ref: ref, Lane: g.Lane, Target: g.Target, Attempt: a.Number, SideEffect: to,
		ReceiverError: a.ReceiverError && to == policy.NotPublished,
	})
	if g.State.Terminal() {
		if g.OpenUnknown > 0 {
			return nil
		}
		return t.markResolved(ref, g)
	}
	return t.State.Delete(record.UncertainKey(a.OutcomeAt, ref.ID.Local(), g.Number, a.Number))
}

// afterEvidence moves the generation to the state that the evidence implies. A terminal state never changes.
func (t *Tx) afterEvidence(
	ref record.Ref, g *record.Generation, a *record.Attempt, r record.Resolution, disposition policy.Disposition,
) error {
	if r.Effect == record.EffectBookkeeping || a.SideEffect != r.SideEffect {
		return nil
	}
	if g.State.Terminal() {
		if r.SideEffect == policy.Published && g.State != record.StateDelivered {
			g.PossibleDuplicate = true
		}
		return nil
	}
	if r.SideEffect == policy.Published {
		a.Decision = record.StateDelivered.String() + " EVIDENCE"
		if err := t.healthEvidence(g, a, &r); err != nil {
			return err
		}
		g.AckedLate = g.Ordered && query.OpenAttemptOf(g) != nil
		if g.AckedLate {
			return t.settleState(g) // the newer lease holds the ordering key; its end delivers the generation
		}
		return t.Terminate(ref.ID, g, record.StateDelivered, record.ReasonEvidence)
	}
	o := record.Outcome{SideEffect: policy.NotPublished, Disposition: disposition, Evidence: r.Evidence}
	if g.Work != record.WorkNone && g.OpenUnknown > 0 && disposition != policy.MessagePermanent {
		chargeAttempt(g, a, &o)
		return t.settleState(g) // the permitted retry stands as long as another attempt is unknown
	}
	return t.decideNotPublished(ref, g, a, &o)
}
