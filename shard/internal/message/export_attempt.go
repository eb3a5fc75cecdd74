package message

import (
	"github.com/sealane/sealane/lane"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
)

// ExportAdmit is the point of no return of one export attempt. As for a message, no request is sent without an
// admission.
func (t *Tx) ExportAdmit(c *command.ExportAdmit) (command.Result, error) {
	ref := record.Ref{ID: c.ID, Generation: c.Generation}
	x, err := t.Export(ref)
	if err != nil {
		return command.Result{}, err
	}
	if x == nil {
		return command.Result{Rejected: record.ErrStale.With("export", "%s-%d has none", c.ID, c.Generation)}, nil
	}
	l, err := t.LaneIfKept(x.Lane)
	if err != nil {
		return command.Result{}, err
	}
	if l == nil {
		rej := record.ErrStale.With("export", "is %s, and its destination was erased", x.State)
		return command.Result{Rejected: rej}, nil
	}
	target, err := record.ExistingTarget(l, record.ExportTarget)
	if err != nil {
		return command.Result{}, err
	}
	d, err := t.Newest(l.Namespace, l.Destination)
	if err != nil {
		return command.Result{}, err
	}
	if rej := t.checkExport(c, x, l, &target.Circuit, d); rej != nil {
		return command.Result{Ref: ref, Attempt: c.Attempt, Rejected: rej}, nil
	}
	if rej, err := t.CheckNotPaused(l); err != nil || rej != nil {
		return command.Result{Ref: ref, Attempt: c.Attempt, Rejected: rej}, err
	}
	return t.admitExport(c, x, l, target, d)
}

// admitExport opens the next attempt of an export that has passed checkExport.
func (t *Tx) admitExport(
	c *command.ExportAdmit, x *record.Export, l *record.LaneRecord, target *record.TargetRecord, d *record.Destination,
) (command.Result, error) {
	ref := record.Ref{ID: c.ID, Generation: c.Generation}
	was := ExportLaneState(x)
	a := &record.ExportAttempt{Version: c.Version, Attempt: record.Attempt{
		Number: c.Attempt, AdmittedAt: t.Now, AdmittedIndex: t.Entry.Index, Owner: t.Entry.Owner,
		RequestHash: c.RequestHash, Deadline: t.Now.Add(d.Timeout), Work: record.WorkExport,
		Trial: target.Circuit.Phase == lane.CircuitHalfOpen,
	}}
	if a.Trial {
		if err := t.CircuitEvent(l, record.ExportTarget, lane.EventTrialStarted, a.Deadline); err != nil {
			return command.Result{}, err
		}
	}
	if err := t.unplanExport(x); err != nil {
		return command.Result{}, err
	}
	if x.Attempts == 1 {
		x.First = x.Last
	}
	x.Attempts = c.Attempt
	x.Last = a
	l.Counts.OpenAttempts++
	open := record.OpenAttempt{
		Ref: ref, Export: true, Attempt: a.Number, Lane: x.Lane, Target: record.ExportTarget, Owner: a.Owner,
		Deadline: a.Deadline, Trial: a.Trial,
	}
	key := record.OpenExportKey(ref.ID.Local(), ref.Generation, a.Number)
	if err := t.State.Set(key, record.EncodeOpenAttempt(t.RecordBuf(), &open)); err != nil {
		return command.Result{}, err
	}
	if err := t.RecountExport(x, was); err != nil {
		return command.Result{}, err
	}
	t.emitExport(x, command.Effect{Kind: command.EffectAdmitted, Attempt: a.Number, Due: a.Deadline})
	return command.Result{Ref: ref, Attempt: a.Number}, t.SaveExport(x)
}

// checkExport is checkAdmit for an export. The command's version must be the target's newest at this log position.
func (t *Tx) checkExport(
	c *command.ExportAdmit, x *record.Export, l *record.LaneRecord, circuit *lane.CircuitState,
	newest *record.Destination,
) *record.Rejection {
	switch {
	case !x.State.Held():
		return record.ErrStale.With("state", "%s", x.State)
	case !x.Waiting:
		return record.ErrStale.With("work", "none")
	case c.Attempt != x.Attempts+1:
		return record.ErrStale.With("attempt", "%d, the next is %d", c.Attempt, x.Attempts+1)
	case x.NextAt > t.Now:
		return record.ErrStale.With("due", "not before %d", x.NextAt)
	case newest == nil || newest.Version != c.Version:
		return record.ErrStale.With("version", "%d is not the newest", c.Version)
	case newest.SwitchedOff:
		return record.ErrStale.With("destination", "switched off")
	case l.Gate != lane.GateOpen:
		return record.ErrStale.With("gate", "%s", l.Gate)
	case !circuit.Allows(t.Now):
		return record.ErrStale.With("circuit", "%s", circuit.Phase)
	}
	return nil
}

// ExportOutcome settles an export attempt exactly once. A later outcome for the same attempt is treated as evidence.
func (t *Tx) ExportOutcome(c *command.ExportOutcome) (command.Result, error) {
	ref := record.Ref{ID: c.ID, Generation: c.Generation}
	x, err := t.Export(ref)
	if err != nil {
		return command.Result{}, err
	}
	if x == nil {
		rej := record.ErrMessageNotFound.With("export", "%s-%d has none", c.ID, c.Generation)
		return command.Result{Rejected: rej}, nil
	}
	if c.Attempt == 0 || c.Attempt > x.Attempts {
		return command.Result{Rejected: record.ErrStale.With("attempt", "%d was never admitted", c.Attempt)}, nil
	}
	res := command.Result{Ref: ref, Attempt: c.Attempt}
	was := ExportLaneState(x)
	o := Legalised(c.Outcome)
	if err := t.eraseLateEvidence(x, &o.Evidence); err != nil {
		return command.Result{}, err
	}
	switch {
	case c.Attempt == x.Attempts && x.InFlight():
		err = t.firstExportOutcome(x, &o)
	case addsExportEvidence(x, c.Attempt, &o):
		err = t.lateExportOutcome(x, c.Attempt, &o)
	default:
		res.Deduplicated = true
		return res, nil
	}
	if err != nil {
		return command.Result{}, err
	}
	if err := t.RecountExport(x, was); err != nil {
		return command.Result{}, err
	}
	return res, t.SaveExport(x)
}

// firstExportOutcome settles the attempt in flight, and decides what follows for the export.
func (t *Tx) firstExportOutcome(x *record.Export, o *record.Outcome) error {
	a := x.Last
	a.Settled = true
	a.ReceiverError = t.isReceiverError(o)
	a.Outcome = *o
	a.OutcomeAt = t.Now
	a.OutcomeIndex = t.Entry.Index
	a.SideEffect = o.SideEffect
	ref := record.Ref{ID: x.ID, Generation: x.Generation}
	if err := t.State.Delete(record.OpenExportKey(ref.ID.Local(), ref.Generation, a.Number)); err != nil {
		return err
	}
	l, err := t.Lane(x.Lane)
	if err != nil {
		return err
	}
	l.Counts.OpenAttempts--
	if err := t.CountAttempt(l, o); err != nil {
		return err
	}
	_, effect := policy.ExportEffectOf(o.SideEffect, o.Disposition)
	if err := t.circuitOutcome(l, record.ExportTarget, &a.Attempt, o, effect, lane.FailureIndefinite); err != nil {
		return err
	}
	t.emitExport(x, command.Effect{
		Kind: command.EffectSettled, Attempt: a.Number, SideEffect: o.SideEffect, Disposition: o.Disposition,
		First: true, ReceiverError: a.ReceiverError,
	})
	switch o.SideEffect {
	case policy.NotPublished:
		x.NotPublished = SaturatingInc(x.NotPublished)
	case policy.Unknown:
		x.Unknown = SaturatingInc(x.Unknown)
	}
	switch {
	case !x.State.Held():
		a.Decision = "ENDED " + x.State.String()
		return nil
	case o.SideEffect == policy.Published:
		a.Decision = record.ExportPublished.String()
		return t.SettleExport(x, record.ExportPublished)
	}
	return t.exportAgain(x, o)
}

// exportAgain plans the next attempt with the built-in export backoff, or fails an export that has reached its attempt
// limit. The limit does not apply while an attempt is UNKNOWN.
func (t *Tx) exportAgain(x *record.Export, o *record.Outcome) error {
	budget, effect := policy.ExportEffectOf(o.SideEffect, o.Disposition)
	if budget != policy.BudgetNone {
		x.Counted = SaturatingInc(x.Counted)
	}
	limit, err := t.exportLimit(x)
	if err != nil {
		return err
	}
	x.State = record.ExportPending
	if x.Unknown > 0 {
		x.State = record.ExportUncertain
		limit = 0
	}
	l, err := t.Lane(x.Lane)
	if err != nil {
		return err
	}
	target, err := record.ExistingTarget(l, record.ExportTarget)
	if err != nil {
		return err
	}
	down := effect != policy.CircuitAnswered && target.Circuit.Phase != lane.CircuitClosed
	next := policy.NextExport(limit, down, policy.RetryInput{
		Now: t.Now, Counted: uint64(x.Counted) + uint64(x.Unknown),
		LaneLevel:  budget == policy.BudgetNone && o.SideEffect != policy.Unknown,
		RetryAfter: o.RetryAfter, HasRetryAfter: o.HasRetryAfter,
		Key: policy.JitterKey{Message: x.ID.Local(), Generation: uint64(x.Generation), Attempt: uint64(x.Attempts)},
	})
	if next.Exhausted {
		x.Last.Decision = record.ExportFailedPermanent.String()
		return t.SettleExport(x, record.ExportFailedPermanent)
	}
	x.Last.Decision = "RETRY " + next.Reason.String()
	x.Last.NextAt = next.At
	return t.planExport(x, next.At, next.Reason.String())
}

// exportLimit is the export budget that the dead letter's own destination sets now, or 0 for no limit.
func (t *Tx) exportLimit(x *record.Export) (uint32, error) {
	l, err := t.Lane(x.Source)
	if err != nil {
		return 0, err
	}
	d, err := t.Newest(l.Namespace, l.Destination)
	if err != nil || d == nil {
		return 0, err
	}
	return d.ExportAttempts, nil
}

// keptExportAttempt returns the record of an attempt, or nil if only its count is retained.
func keptExportAttempt(x *record.Export, n uint32) *record.ExportAttempt {
	switch {
	case x.Last != nil && x.Last.Number == n:
		return x.Last
	case x.First != nil && x.First.Number == n:
		return x.First
	}
	return nil
}

// addsExportEvidence reports whether an outcome for a settled attempt adds information. NOT_PUBLISHED does so only if
// the retained record still shows the attempt as UNKNOWN.
func addsExportEvidence(x *record.Export, n uint32, o *record.Outcome) bool {
	a := keptExportAttempt(x, n)
	switch o.SideEffect {
	case policy.Published:
		return x.State != record.ExportPublished && x.Late == nil && (a == nil || a.SideEffect != policy.Published)
	case policy.NotPublished:
		return a != nil && a.SideEffect == policy.Unknown && x.State.Held()
	}
	return false
}

// lateExportOutcome takes evidence about an attempt that has its outcome: a process that was thought to be gone has
// reported after all.
func (t *Tx) lateExportOutcome(x *record.Export, n uint32, o *record.Outcome) error {
	a := keptExportAttempt(x, n)
	if a != nil {
		if a.SideEffect == policy.Unknown {
			x.Unknown--
		}
		a.SideEffect = o.SideEffect
		a.ReceiverError = a.ReceiverError || t.isReceiverError(o)
		KeepResolution(&a.Attempt, record.Resolution{
			SideEffect: o.SideEffect, Evidence: o.Evidence, Reason: lateReason, At: t.Now, Index: t.Entry.Index,
			Effect: record.EffectResolved,
		})
	}
	t.emitExport(x, command.Effect{Kind: command.EffectSettled, Attempt: n, SideEffect: o.SideEffect})
	if o.SideEffect == policy.Published {
		x.Late = &record.LateExport{Attempt: n, Outcome: *o, At: t.Now, Index: t.Entry.Index}
		if !x.State.Held() {
			return nil // the decision stays; the evidence is on record
		}
		return t.SettleExport(x, record.ExportPublished)
	}
	x.NotPublished = SaturatingInc(x.NotPublished)
	if x.Unknown == 0 {
		x.State = record.ExportPending
	}
	return nil
}
