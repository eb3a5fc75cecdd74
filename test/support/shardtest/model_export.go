package shardtest

import (
	"bytes"
	"slices"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// modelExport is what the model knows of the export of one dead letter.
type modelExport struct {
	attempts  []*modelAttempt
	due       bool // next holds the due time, as read from the state since the last change
	next      policy.Time
	body      []byte             // the body to send, as first read
	core      *record.DeadLetter // the dead letter's record as first read, which must never change
	state     record.ExportState
	abandoned bool // abandoned by an operator
}

func (m *Model) exportOf(ref record.Ref) *modelExport {
	_, g := m.find(ref.ID, ref.Generation)
	if g == nil || ref.Generation == 0 {
		return nil
	}
	return g.export
}

// exportAdmit checks that attempts are admitted one at a time, in order, only for a held export, and not before they
// are due.
func (m *Model) exportAdmit(c *command.ExportAdmit, r command.Result) {
	if r.Rejected != nil {
		return
	}
	x := m.exportOf(record.Ref{ID: c.ID, Generation: c.Generation})
	if x == nil {
		x = m.newExport(record.Ref{ID: c.ID, Generation: c.Generation})
	}
	if x == nil {
		m.fail("export of %s-%d was admitted, which has none", c.ID, c.Generation)
		return
	}
	n := len(x.attempts)
	switch {
	case x.state != 0 && !x.state.Held():
		m.fail("export of %s-%d was admitted in %s", c.ID, c.Generation, x.state)
	case int(c.Attempt) != n+1:
		m.fail("export of %s-%d: attempt %d after %d", c.ID, c.Generation, c.Attempt, n)
	case n > 0 && !x.attempts[n-1].settled:
		m.fail("export of %s-%d was admitted beside an attempt in flight", c.ID, c.Generation)
	case x.due && m.clock < x.next:
		m.fail("export of %s-%d was admitted %s before it was due", c.ID, c.Generation, x.next.Sub(m.clock))
	}
	x.attempts = append(x.attempts, &modelAttempt{at: m.clock})
	x.due = false
}

// newExport adds the export of a dead letter that the current entry made, which the model has not yet read from the
// state.
func (m *Model) newExport(ref record.Ref) *modelExport {
	_, g := m.find(ref.ID, ref.Generation)
	if g == nil || ref.Generation == 0 || !m.exportable(g.state) {
		return nil
	}
	g.export = &modelExport{}
	return g.export
}

func (m *Model) exportable(s record.GenerationState) bool {
	return s == record.StateDeadLettered || s == record.StateExpired && m.version.Has(rules.ExpiredExports)
}

func (m *Model) exportOutcome(c *command.ExportOutcome, r command.Result) {
	x := m.exportOf(record.Ref{ID: c.ID, Generation: c.Generation})
	if x == nil || c.Attempt == 0 || int(c.Attempt) > len(x.attempts) {
		m.mustReject("export outcome", r)
		return
	}
	if r.Rejected != nil {
		m.fail("outcome of export %s-%d attempt %d was rejected: %v", c.ID, c.Generation, c.Attempt, r.Rejected)
		return
	}
	a, effect := x.attempts[c.Attempt-1], c.Outcome.SideEffect
	if !policy.LegalOutcome(effect, c.Outcome.Disposition) {
		effect = policy.Unknown
	}
	if a.settled && (a.effect == policy.Published || effect == policy.Unknown || effect == a.effect) {
		return
	}
	a.settled = true
	a.effect = effect
	x.due = false
}

// abandon checks that an operation abandons only an export that is still held.
func (m *Model) abandon(it record.OperationItem) {
	if it.Refused != "" {
		return
	}
	x := m.exportOf(it.Ref)
	if x == nil {
		x = m.newExport(it.Ref)
	}
	if x == nil || x.abandoned || x.state != 0 && !x.state.Held() {
		m.fail("the export of %s-%d was given up: %+v", it.Ref.ID, it.Ref.Generation, x)
		return
	}
	x.abandoned = true
}

// exported checks the stored export of a dead letter. The export must not disappear, the dead letter's record and the
// exported body must never change, and the export may be PUBLISHED only if one of its attempts was.
func (m *Model) exported(r record.Reader, g *modelGeneration, v *query.GenerationView) error {
	got := v.Export
	if got == nil {
		if g.export != nil {
			m.fail("the export of generation %d is gone", g.number)
		}
		return nil
	}
	ref := record.Ref{ID: got.ID, Generation: got.Generation}
	if g.export == nil {
		g.export = &modelExport{}
	}
	x := g.export
	if v.DeadLetter == nil || !m.exportable(v.DeadLetter.State) {
		m.fail("%s-%d is exported and not a dead letter", ref.ID, ref.Generation)
		return nil
	}
	core := *v.DeadLetter
	core.ReplayedAs = 0
	core.CoveredBy = record.MessageID{}
	if x.core == nil {
		x.core = &core
	}
	if *x.core != core {
		m.fail("%s-%d: the record changed from %+v to %+v (36)", ref.ID, ref.Generation, *x.core, core)
	}
	if err := m.sameBody(r, x, ref, got); err != nil {
		return err
	}
	if x.state != 0 && !x.state.Held() && got.State != x.state {
		m.fail("%s-%d: its export moved from %s to %s", ref.ID, ref.Generation, x.state, got.State)
	}
	if (got.State == record.ExportAbandoned) != x.abandoned {
		m.fail("%s-%d: its export is %s, given up=%v", ref.ID, ref.Generation, got.State, x.abandoned)
	}
	published := false
	for _, a := range x.attempts {
		published = published || a.effect == policy.Published
	}
	if (got.State == record.ExportPublished) != published && got.State != record.ExportAbandoned &&
		got.State != record.ExportFailedPermanent {
		m.fail("%s-%d: its export is %s, published=%v", ref.ID, ref.Generation, got.State, published)
	}
	if int(got.Attempts) != len(x.attempts) {
		m.fail("%s-%d: its export says %d attempts, %d were admitted", ref.ID, ref.Generation, got.Attempts,
			len(x.attempts))
	}
	x.state = got.State
	x.next = got.NextAt
	x.due = got.Waiting
	return nil
}

// sameBody checks invariant 37: every attempt of an export sends identical bytes.
func (m *Model) sameBody(r record.Reader, x *modelExport, ref record.Ref, got *record.Export) error {
	d, ok, err := query.LoadExport(r, ref)
	if err != nil {
		return err
	}
	if ok != got.State.Held() {
		m.fail("%s-%d: its export is %s, something to send=%v", ref.ID, ref.Generation, got.State, ok)
	}
	if ok && x.body == nil {
		x.body = d.Body
	}
	if ok && !bytes.Equal(x.body, d.Body) {
		m.fail("%s-%d: what is exported changed (37):\n%s\n%s", ref.ID, ref.Generation, x.body, d.Body)
	}
	return nil
}

// heldForExport reports whether retention must keep a generation because its export has not ended.
func (g *modelGeneration) heldForExport() bool {
	if g.export == nil {
		return false
	}
	n := len(g.export.attempts)
	// g.export.state was read before this log entry, which may have published the export.
	published := slices.ContainsFunc(g.export.attempts, func(a *modelAttempt) bool {
		return a.effect == policy.Published
	})
	return g.export.state.Held() && !published || n > 0 && !g.export.attempts[n-1].settled
}
