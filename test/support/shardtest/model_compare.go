package shardtest

import (
	"errors"
	"fmt"
	"slices"

	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// The model's checks of the stored state, which run after every entry.

func (m *Model) compare(r record.Reader) error {
	if v, err := record.ApplyVersion(r); err != nil || v != uint32(m.version) {
		m.fail("apply version %d (%v), want %d", v, err, m.version)
	}
	if m.trims {
		if err := m.forgottenOperations(r); err != nil {
			return err
		}
	}
	for _, id := range m.order {
		msg := m.messages[id]
		if msg.removed {
			if err := m.purgedMessage(r, id, msg); err != nil {
				return err
			}
			continue
		}
		v, err := query.GetMessage(r, id, false)
		if err != nil {
			return err
		}
		if v == nil {
			if err := m.removedMessage(r, id, msg); err != nil {
				return err
			}
			continue
		}
		if int(v.Message.Current) != len(msg.gens) {
			return errors.Join(append(m.broken,
				fmt.Errorf("%s has generation %d, its commands made %d", id, v.Message.Current, len(msg.gens)))...)
		}
		m.removedGenerations(id, msg, v)
		m.payload(msg, v)
		for _, gv := range v.Generations {
			g := msg.gens[gv.Generation.Number-1]
			m.generation(msg, g, gv)
			if err := m.exported(r, g, &gv); err != nil {
				return err
			}
		}
	}
	for _, id := range m.order {
		if msg := m.messages[id]; !msg.removed {
			m.checkHeads(msg)
		}
	}
	return nil
}

// forgottenOperations checks that retention has removed only the records of finished operations. The ID of a removed
// operation can be used again.
func (m *Model) forgottenOperations(r record.Reader) error {
	for id, o := range m.operations {
		_, ok, err := query.GetOperation(r, "default", id)
		if err != nil {
			return err
		}
		if !ok {
			if !o.record.Done {
				m.fail("the record of operation %q was removed before it was done", id)
			}
			delete(m.operations, id)
		}
	}
	return nil
}

// purgedMessage checks that a purged message can no longer be read.
func (m *Model) purgedMessage(r record.Reader, id record.MessageID, msg *modelMessage) error {
	if !msg.purged || m.trims {
		return nil
	}
	v, err := query.GetMessage(r, id, false)
	if err != nil {
		return err
	}
	if v != nil {
		m.fail("%s was purged and is there", id)
	}
	return nil
}

// removedMessage checks a message that retention has removed. The message must have been terminal, with no attempt in
// flight and no idempotency key in force. If it had UNKNOWN attempts, a tombstone must hold their number.
func (m *Model) removedMessage(r record.Reader, id record.MessageID, msg *modelMessage) error {
	var unknown uint32
	for _, g := range msg.gens {
		u, inFlight := g.open()
		unknown += uint32(u)
		if !g.removed && g.heldForExport() {
			m.fail("%s-%d was removed while it was held for its export (35)", id, g.number)
		}
		if !m.trims || !g.state.Terminal() || inFlight > 0 {
			m.fail("%s-%d in %s with %d in flight was removed", id, g.number, g.state, inFlight)
		}
	}
	if key := keyOf(msg.submit); key.idempotency != "" && m.keys[key] == id {
		if m.clock <= msg.until {
			m.fail("%s was removed while its key is remembered", id)
		}
		delete(m.keys, key)
	}
	msg.removed = true
	stone, err := query.GetTombstone(r, id)
	if err != nil {
		return err
	}
	if stone != nil && stone.Reason == record.TombstonePurge {
		stone = nil // an id that was used again after its message had been purged
	}
	if (stone != nil) != (unknown > 0) || stone != nil && stone.UnknownAttempts != unknown {
		m.fail("%s was removed with %d unknown attempts, tombstone %+v", id, unknown, stone)
	}
	return nil
}

func (m *Model) removedGenerations(id record.MessageID, msg *modelMessage, v *query.MessageView) {
	for _, g := range msg.gens {
		there := slices.ContainsFunc(v.Generations, func(gv query.GenerationView) bool {
			return gv.Generation.Number == g.number
		})
		if there || g.removed {
			continue
		}
		if !m.trims || !g.state.Terminal() || g == msg.current() || g.heldForExport() {
			m.fail("%s-%d in %s is gone", id, g.number, g.state)
		}
		g.removed = true
	}
}

func (m *Model) generation(msg *modelMessage, g *modelGeneration, v query.GenerationView) {
	got, id := v.Generation, msg.submit.ID
	if got.State != g.state {
		m.fail("%s-%d is %s, its commands left it %s", id, g.number, got.State, g.state)
	}
	if g.fromHead && g.state.Terminal() {
		g.deadline = got.Deadline // unpredictable: one command may have started its lifetime and also ended it
	}
	if got.Deadline > g.deadline && got.Deadline <= m.latestDeadline(g) {
		g.deadline = got.Deadline
	}
	if got.DeliverAt != g.deliverAt || got.Deadline != g.deadline || got.DestinationVersion != g.pinned.Version {
		m.fail("%s-%d: window [%d, %d) of version %d, want [%d, %d) of %d", id, g.number, got.DeliverAt, got.Deadline,
			got.DestinationVersion, g.deliverAt, g.deadline, g.pinned.Version)
	}
	if got.Counted != g.charged {
		m.fail("%s-%d counts %d settlements, want %d (32)", id, g.number, got.Counted, g.charged)
	}
	var kept []int
	for i, a := range g.attempts {
		if !a.omitted {
			kept = append(kept, i)
		}
	}
	if len(v.Attempts) != len(kept) || int(got.Attempts) != len(g.attempts) {
		m.fail("%s-%d keeps %d of %d attempts, want %d of %d (9, 10)", id, g.number, len(v.Attempts),
			got.Attempts, len(kept), len(g.attempts))
		return
	}
	for place, i := range kept {
		m.attempt(msg, g, g.attempts[i], i, v.Attempts[place])
	}
	m.checkState(msg, g, v)
	m.checkMonotonic(msg, g, v)
	if g.risk && !got.PossibleDuplicate {
		m.fail("%s-%d repeats what may have been delivered, and possible_duplicate is false (21)", id, g.number)
	}
	g.last = got
	g.touched = false
}

// attempt compares the record with the model: an UNKNOWN without evidence is still UNKNOWN (invariant 18), and an
// initial outcome never changes (invariant 19).
func (m *Model) attempt(msg *modelMessage, g *modelGeneration, want *modelAttempt, i int, a *record.Attempt) {
	id := msg.submit.ID
	if a.Number != uint32(i)+1 || a.AdmittedAt != want.at {
		m.fail("%s-%d: attempt %d admitted at %d is recorded as %d at %d (9)", id, g.number, i+1, want.at,
			a.Number, a.AdmittedAt)
	}
	if a.Settled != want.settled || a.SideEffect != want.effect {
		m.fail("%s-%d attempt %d is settled=%v %s, want %v %s (18, 19, 20)", id, g.number, a.Number, a.Settled,
			a.SideEffect, want.settled, want.effect)
	}
	if got := a.Outcome.Evidence.Details; got != want.details {
		m.fail("%s-%d attempt %d has details %q, want %q", id, g.number, a.Number, got, want.details)
	}
	if len(a.Resolutions) > record.MaxResolutions+3 {
		m.fail("%s-%d attempt %d keeps %d resolutions", id, g.number, a.Number, len(a.Resolutions))
	}
	if want.earlierEffects != nil || i == 0 {
		m.checkPermitted(msg, g, want, a)
		want.earlierEffects = nil
	}
	if a.Settled && a.NextAt != 0 && a.NextAt < a.OutcomeAt {
		m.fail("%s-%d attempt %d: next one at %d, before its outcome (31)", id, g.number, a.Number, a.NextAt)
	}
}

// checkPermitted checks that an attempt was justified: each earlier attempt was NOT_PUBLISHED, or is UNKNOWN and the
// policy or an operator permitted a retry.
func (m *Model) checkPermitted(msg *modelMessage, g *modelGeneration, want *modelAttempt, a *record.Attempt) {
	id, u := msg.submit.ID, g.pinned.Uncertainty
	unknown := slices.Contains(want.earlierEffects, policy.Unknown)
	switch {
	case slices.Contains(want.earlierEffects, policy.Published) ||
		slices.Contains(want.earlierEffects, policy.SideEffectUnspecified):
		m.fail("%s-%d attempt %d was admitted after a published or beside an open one", id, g.number, a.Number)
	case (a.Work == record.WorkInitial) != (a.Number == 1):
		m.fail("%s-%d attempt %d is of work %d", id, g.number, a.Number, a.Work)
	case a.Work == record.WorkRetry && unknown:
		m.fail("%s-%d attempt %d: an ordinary retry beside an unknown attempt (16)", id, g.number, a.Number)
	case want.used >= g.pinned.Retry.MaxAttempts:
		m.fail("%s-%d attempt %d was admitted with %d of %d used (32)", id, g.number, a.Number, want.used,
			g.pinned.Retry.MaxAttempts)
	case a.Work == record.WorkUncertainRetry && u.OnUncertain != policy.UncertainRetry:
		m.fail("%s-%d attempt %d: a retry its policy does not permit", id, g.number, a.Number)
	case a.Work == record.WorkOperatorRetry:
		g.granted--
		if g.granted < 0 {
			m.fail("%s-%d attempt %d: a retry nobody ordered", id, g.number, a.Number)
		}
		g.granted = 0 // an operator's orders to retry do not add up: one attempt uses them all
	}
	repeats := a.Work == record.WorkUncertainRetry || a.Work == record.WorkRetry
	if window := u.ReceiverDedupWindow; a.DuplicateSafe && (!repeats || window == 0 ||
		a.Deadline > g.attempts[0].at.Add(window)) {
		m.fail("%s-%d attempt %d is called safe, but may end outside the receiver's window (21)", id,
			g.number, a.Number)
	}
}

// checkState checks invariants 15 to 17, 21, 24 and 38: a generation's state must follow from its attempts.
func (m *Model) checkState(msg *modelMessage, g *modelGeneration, v query.GenerationView) {
	var published, notPublished, unknown, inFlight, unsafeEffects int
	for _, a := range v.Attempts {
		switch {
		case !a.Settled:
			inFlight++
		case a.SideEffect == policy.Published:
			published++
		case a.SideEffect == policy.NotPublished:
			notPublished++
		case a.SideEffect == policy.Unknown:
			unknown++
		}
		if (!a.Settled || a.SideEffect != policy.NotPublished) && !a.DuplicateSafe {
			unsafeEffects++
		}
	}
	got := v.Generation
	ok := true
	switch got.State {
	case record.StateScheduled:
		ok = len(v.Attempts) == 0
	case record.StateInFlight:
		ok = inFlight == 1 && unknown == 0 && published == 0
	case record.StateRetryWait:
		ok = notPublished == len(v.Attempts) && notPublished > 0
	case record.StateUncertain:
		ok = unknown > 0 && published == 0
	case record.StateDelivered:
		ok = published > 0
	case record.StateCancelled, record.StateSuperseded, record.StateExpired:
		ok = unknown == 0 && inFlight == 0
	case record.StateDeadLettered:
		ok = m.deadLetterJustified(msg.lane, g, got, unknown)
	}
	if !ok {
		m.fail("%s-%d is %s %s with %d published, %d not, %d unknown, %d in flight (15, 16, 17, 24, 38)", msg.submit.ID,
			g.number, got.State, got.TerminalReason, published, notPublished, unknown, inFlight)
	}
	if !got.PossibleDuplicate && unsafeEffects > 1 {
		m.fail("%s-%d: %d attempts may have taken effect, and possible_duplicate is false (21)", msg.submit.ID,
			g.number, unsafeEffects)
	}
}

// deadLetterJustified checks invariant 38: a dead letter needs a valid reason. A failure of the whole lane is never
// such a reason, because it uses no retry budget and is not permanent.
func (m *Model) deadLetterJustified(lane modelLane, g *modelGeneration, got *record.Generation, unknown int) bool {
	switch got.TerminalReason {
	case record.ReasonPermanent:
		return g.permanent
	case record.ReasonExhausted:
		span, _ := g.pinned.Retry.Span()
		outlivedSchedule := m.paced(g) && g.charged > 0 && got.TerminalAt.Sub(got.FirstAdmittedAt) >= span
		cutShort := g.charged > 0 && got.TerminalAt >= g.deadline && got.DeadlineByLifetime
		return g.charged >= g.pinned.Retry.MaxAttempts || outlivedSchedule || cutShort
	case record.ReasonUncertaintyGiveUp:
		return got.PossibleDuplicate && g.pinned.Uncertainty.WhenExhausted == policy.ExhaustedDeadLetter
	case record.ReasonLaneClosed:
		// A closed lane opens again if its destination's name is reused. So the model requires a closed lane only when
		// it first sees the generation as a dead letter.
		return m.closed[lane] || g.last != nil && g.last.TerminalReason == record.ReasonLaneClosed
	case record.ReasonOperatorGiveUp:
		return got.PossibleDuplicate && got.GivenUpBy != ""
	}
	return false
}

// checkMonotonic checks invariant 22: a terminal generation never changes its end, and PossibleDuplicate is never
// cleared.
func (m *Model) checkMonotonic(msg *modelMessage, g *modelGeneration, v query.GenerationView) {
	was, got := g.last, v.Generation
	if was == nil {
		return
	}
	if was.PossibleDuplicate && !got.PossibleDuplicate {
		m.fail("%s-%d: possible_duplicate fell (22)", msg.submit.ID, g.number)
	}
	if was.State.Terminal() && (got.State != was.State || got.TerminalReason != was.TerminalReason ||
		got.TerminalAt != was.TerminalAt || got.TerminalIndex != was.TerminalIndex) {
		m.fail("%s-%d moved from %s to %s after its end (22)", msg.submit.ID, g.number, was.State, got.State)
	}
	if (got.State == record.StateDeadLettered || got.State == record.StateExpired) != (v.DeadLetter != nil) {
		m.fail("%s-%d in %s: dead letter record %v", msg.submit.ID, g.number, got.State, v.DeadLetter != nil)
	}
}

// checkHeads checks the other half of invariant 42: exactly one pending generation of an ordering key is the head. That
// is the admitted generation if there is one, and otherwise the first.
func (m *Model) checkHeads(msg *modelMessage) {
	same := m.sameKey(msg)
	if len(same) == 0 {
		return
	}
	first := slices.MinFunc(same, func(a, b *modelGeneration) int {
		if a.holdsKey() != b.holdsKey() {
			if a.holdsKey() {
				return -1
			}
			return 1
		}
		if a.before(b) {
			return -1
		}
		return 1
	})
	for _, g := range same {
		if g.last.OrderHead != (g == first) {
			m.fail("ordering key %q: generation made at %d.%d is head=%v, want %v (42)", msg.submit.OrderingKey,
				g.index, g.ordinal, g.last.OrderHead, g == first)
		}
	}
}
