package control

import (
	"fmt"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/lane"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/internal/message"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// resolveStep applies an operator's verdict to UNKNOWN attempts.
func (t *Tx) resolveStep(p *Page) error {
	if len(p.Selection.Messages) > 0 {
		return t.namedStep(p, func(p *Page, id record.MessageID) (*record.Rejection, error) {
			return nil, t.resolveMessage(p, id)
		})
	}
	found, err := t.uncertainAfter(p)
	if err != nil {
		return err
	}
	for _, it := range found {
		if err := t.resolveListed(p, it); err != nil {
			return err
		}
	}
	return nil
}

// uncertainAfter reads the next page of the index of uncertain attempts, oldest first, and advances the cursor. It
// leaves out attempts that became UNKNOWN after the operation's first page.
func (t *Tx) uncertainAfter(p *Page) ([]query.UncertainItem, error) {
	s := &p.Selection
	before := record.LatestTime(&t.Meta, p.op.FirstAt).Add(1)
	if s.FailedBefore != 0 {
		before = min(before, s.FailedBefore)
	}
	cursor := p.op.Cursor
	if len(cursor) == 0 && s.FailedAfter != 0 {
		cursor = record.NewKey(record.KeyUncertain).Time(s.FailedAfter)
	}
	items, err := query.ScanUncertain(t.State, cursor, record.MaxControlScan)
	if err != nil {
		return nil, err
	}
	p.op.Done = len(items) < record.MaxControlScan
	var found []query.UncertainItem
	wanted := map[record.LaneID]bool{}
	for _, it := range items {
		if it.Since >= before {
			p.op.Done = true
			break
		}
		if len(found) == p.maxItems() {
			p.op.Done = false
			break
		}
		p.op.Cursor = it.Cursor
		if s.ErrorClass != "" && s.ErrorClass != it.Cause {
			continue
		}
		if _, known := wanted[it.Lane]; !known {
			wanted[it.Lane], err = t.selects(p, it.Lane)
			if err != nil {
				return nil, err
			}
		}
		if wanted[it.Lane] {
			found = append(found, it)
		}
	}
	return found, nil
}

// selects reports whether a lane is of the operation's namespace, and of its destination if it names one.
func (t *Tx) selects(p *Page, id record.LaneID) (bool, error) {
	l, err := t.Peek(id)
	if err != nil {
		return false, err
	}
	destination := p.Selection.Destination
	return l.Namespace == p.Namespace && (destination == "" || destination == l.Destination), nil
}

// resolveListed resolves an attempt found in the index. An earlier verdict of this page may have ended its generation.
func (t *Tx) resolveListed(p *Page, it query.UncertainItem) error {
	g, a, rej, err := t.Find(it.Ref, it.Attempt)
	if err != nil {
		return err
	}
	if rej != nil {
		return fmt.Errorf("%w: the inbox names attempt %d of %s-%d: %s",
			record.ErrCorrupt, it.Attempt, it.Ref.ID, it.Ref.Generation, rej.Detail)
	}
	if g.State.Terminal() || a.OutcomeIndex > p.op.FirstIndex {
		return nil
	}
	if !t.Follows(rules.MessageVerdicts) {
		return t.resolveAttempt(p, it.Ref, it.Attempt)
	}
	open, err := t.unknownAttempts(it.Ref, p.selectsAttempt)
	if err != nil || len(open) == 0 || open[0] != it.Attempt {
		return err // the message gets its verdict at the first of its attempts
	}
	return t.resolveAttempt(p, it.Ref, open[0], open[1:]...)
}

// resolveMessage applies the verdict to the named attempt of a message, or else to the message.
func (t *Tx) resolveMessage(p *Page, id record.MessageID) error {
	_, ref, rej, err := t.selected(p, id)
	if err != nil || rej != nil {
		p.note(record.OperationItem{Ref: ref}, rej)
		return err
	}
	if p.Selection.Attempt != 0 {
		return t.resolveAttempt(p, ref, p.Selection.Attempt)
	}
	open, err := t.unknownAttempts(ref, p.selectsAttempt)
	if err != nil {
		return err
	}
	if len(open) == 0 {
		p.note(record.OperationItem{Ref: ref},
			record.ErrAttemptNotUncertain.With("message_id", "no attempt of %s-%d is UNKNOWN", id, ref.Generation))
	} else if t.Follows(rules.MessageVerdicts) {
		return t.resolveAttempt(p, ref, open[0], open[1:]...)
	}
	for _, n := range open {
		if err := t.resolveAttempt(p, ref, n); err != nil {
			return err
		}
	}
	return nil
}

// unknownAttempts returns the UNKNOWN attempts of a generation that are selected.
func (t *Tx) unknownAttempts(ref record.Ref, selects func(*record.Attempt) bool) ([]uint32, error) {
	g, err := t.Generation(ref)
	if err != nil || g == nil || g.OpenUnknown == 0 {
		return nil, err
	}
	var open []uint32
	kept, err := message.KeptAttempts(t.State, ref.ID, g)
	if err != nil {
		return nil, err
	}
	for n := range kept {
		a, err := t.Attempt(ref.ID, g, n)
		if err != nil {
			return nil, err
		}
		if a != nil && a.Settled && a.SideEffect == policy.Unknown && selects(a) {
			open = append(open, n)
		}
	}
	return open, nil
}

// selectsAttempt reports whether an UNKNOWN attempt is of a named message, or matches the filter.
func (p *Page) selectsAttempt(a *record.Attempt) bool {
	s := &p.Selection
	inTime := a.OutcomeAt >= s.FailedAfter && (s.FailedBefore == 0 || a.OutcomeAt < s.FailedBefore)
	matches := inTime && a.OutcomeIndex <= p.op.FirstIndex && (s.ErrorClass == "" || s.ErrorClass == a.Cause())
	return len(s.Messages) > 0 || matches
}

// resolveAttempt applies the verdict to one attempt, or counts why it cannot. NOT_PUBLISHED also applies to the others,
// which would keep the message UNCERTAIN. Any other verdict decides the message through the one attempt.
func (t *Tx) resolveAttempt(p *Page, ref record.Ref, number uint32, others ...uint32) error {
	it := record.OperationItem{Ref: ref, Attempt: number}
	g, a, rej, err := t.Find(ref, number)
	if err != nil {
		return err
	}
	if rej == nil {
		it.Lane = g.Lane
		rej, err = t.MayResolve(p, g, a)
		if err != nil {
			return err
		}
	}
	if rej == nil {
		rej = p.checkPreview(a.OutcomeIndex)
	}
	if rej == nil && !p.DryRun {
		if err := t.resolveNow(p, ref, g, a); err != nil {
			return err
		}
		for _, n := range others {
			other, err := t.Attempt(ref.ID, g, n)
			if err == nil && p.Verdict == command.ResolveNotPublished && p.checkPreview(other.OutcomeIndex) == nil {
				err = t.resolveNow(p, ref, g, other)
			}
			if err != nil {
				return err
			}
		}
	}
	if g != nil {
		it.State = g.State
	}
	if p.Action == record.ActionCloseLane && rej == nil { // a removal counts what it ends by terminal reason
		p.noteEnded(it, g.TerminalReason, nil)
	} else {
		p.note(it, rej)
	}
	return nil
}

// MayResolve returns why the page's verdict on an attempt is refused, or nil. It changes no record.
func (t *Tx) MayResolve(p *Page, g *record.Generation, a *record.Attempt) (*record.Rejection, error) {
	if !a.Settled || a.SideEffect != policy.Unknown {
		return record.ErrAttemptNotUncertain.With("attempt", "%d is %s", a.Number, a.CurrentSideEffect()), nil
	}
	if p.Verdict == command.ResolvePublished || p.Verdict == command.ResolveNotPublished {
		return nil, nil
	}
	switch {
	case g.State.Terminal():
		return record.ErrAlreadyTerminal.With("state", "%s", g.State), nil
	case g.OpenInFlight > 0:
		return record.ErrTooLate.With("state", "another attempt is in flight"), nil
	case p.Verdict == command.ResolveRetry:
		return t.mayRetry(g)
	}
	return nil, nil
}

// mayRetry checks an operator's retry, which may exceed the budget of uncertain retries but never the total budget.
func (t *Tx) mayRetry(g *record.Generation) (*record.Rejection, error) {
	d, err := t.Pinned(g)
	if err != nil {
		return nil, err
	}
	l, err := t.Lane(g.Lane)
	if err != nil {
		return nil, err
	}
	late, err := t.PastDeadline(g)
	switch {
	case err != nil:
		return nil, err
	case late:
		return record.ErrTooLate.With("deadline", "passed"), nil
	case l.Gate == lane.GateClosed:
		return record.ErrLaneClosed.With("destination", "%s slot %d", l.Destination, l.Slot), nil
	case record.BudgetUsed(g) >= d.Retry.MaxAttempts:
		return record.ErrBudgetUsed.With("max_attempts",
			"%d of %d are used", record.BudgetUsed(g), d.Retry.MaxAttempts), nil
	}
	return nil, nil
}

func (t *Tx) resolveNow(p *Page, ref record.Ref, g *record.Generation, a *record.Attempt) error {
	switch p.Verdict {
	case command.ResolvePublished:
		return t.Resolve(ref, g, a, p.operatorResolution(policy.Published), policy.MessageRetriable)
	case command.ResolveNotPublished:
		return t.Resolve(ref, g, a, p.operatorResolution(policy.NotPublished), policy.MessageRetriable)
	case command.ResolveRetry:
		t.noteDecision(a, p, record.EffectRetry)
		if err := t.Schedule(ref.ID, g, record.WorkOperatorRetry, t.Now, policy.ReasonOperator.String()); err != nil {
			return err
		}
		if err := t.SaveAttempt(ref, g, a); err != nil {
			return err
		}
		return t.SaveGeneration(ref.ID, g)
	}
	t.noteDecision(a, p, record.EffectGivenUp)
	if err := t.SaveAttempt(ref, g, a); err != nil { // first, because GiveUp reads the stored attempts
		return err
	}
	if err := t.GiveUp(ref, g, record.ReasonOperatorGiveUp, record.CutDetail(p.Actor)); err != nil {
		return err
	}
	return t.SaveGeneration(ref.ID, g)
}

// noteDecision records an operator's decision that leaves the attempt UNKNOWN.
func (t *Tx) noteDecision(a *record.Attempt, p *Page, effect string) {
	r := p.operatorResolution(policy.Unknown)
	r.Effect = effect
	r.At = t.Now
	r.Index = t.Entry.Index
	message.KeepResolution(a, r)
}

// operatorResolution builds the evidence for an operator's verdict on an attempt. Nothing verifies it, so it is
// recorded as an override in the operator's name.
func (p *Page) operatorResolution(s policy.SideEffect) record.Resolution {
	return record.Resolution{
		SideEffect:  s,
		Evidence:    record.Evidence{Rule: "OPERATOR", Statement: "OVERRIDE", Detail: record.CutDetail(p.Evidence)},
		Override:    true,
		Actor:       record.CutDetail(p.Actor),
		Reason:      record.CutDetail(p.ControlStep.Reason),
		OperationID: p.OperationID,
	}
}
