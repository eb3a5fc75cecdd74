package shardtest

import (
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
)

// The model's checks of admissions, outcomes, evidence and expiry.

// admit checks an accepted admission against what was known at its position in the log. Whether a retry was permitted
// is checked later by checkPermitted, when the attempt's record is read.
func (m *Model) admit(c *command.Admit, r command.Result) {
	msg, g := m.find(c.ID, c.Generation)
	if r.Rejected != nil {
		if g != nil && r.Rejected.Field == "dedup_window" {
			g.state = r.State
			g.touched = true
		}
		return
	}
	if g == nil || c.Generation == 0 {
		m.fail("admission for %s-%d, which is not there", c.ID, c.Generation)
		return
	}
	name := c.ID.String()
	unknown, inFlight := g.open()
	switch {
	case g != msg.current() || g.state.Terminal():
		m.fail("%s-%d was admitted in %s (22)", name, g.number, g.state)
	case c.Attempt != uint32(len(g.attempts))+1:
		m.fail("%s-%d: attempt %d after %d (9)", name, g.number, c.Attempt, len(g.attempts))
	case m.clock < g.deliverAt:
		m.fail("%s-%d was admitted %s before deliver_at (11)", name, g.number, g.deliverAt.Sub(m.clock))
	case m.clock >= m.latestDeadline(g):
		m.fail("%s-%d was admitted %s after its deadline (11, 32)", name, g.number, m.clock.Sub(g.deadline))
	case !g.touched && g.last != nil && m.clock < g.last.NextAt:
		m.fail("%s-%d was admitted %s before it was due (11)", name, g.number, g.last.NextAt.Sub(m.clock))
	case m.paused[msg.lane] || m.closed[msg.lane]:
		m.fail("%s-%d was admitted on a paused or closed lane (12)", name, g.number)
	case inFlight > 0:
		m.fail("%s-%d was admitted beside an attempt in flight", name, g.number)
	}
	m.orderOfAdmission(msg, g)
	m.credentials(c, g)
	a := &modelAttempt{at: m.clock, index: m.entry.Index, used: g.charged + uint32(unknown)}
	a.extra = m.checkExtra(c, g)
	for _, earlier := range g.attempts {
		a.earlierEffects = append(a.earlierEffects, earlier.effect)
	}
	g.attempts = append(g.attempts, a)
	const firstKept, newestKept = 8, 24
	if n := len(g.attempts) - newestKept; n > firstKept && m.version.Has(rules.ThrottledAttemptsCounted) {
		g.attempts[n-1].omitted = g.attempts[n-1].throttled
	}
	g.state = r.State
	g.touched = true
}

// orderOfAdmission checks invariant 42: when a generation is admitted, no other pending generation of its ordering key
// may come earlier or may have been admitted.
func (m *Model) orderOfAdmission(msg *modelMessage, g *modelGeneration) {
	for _, o := range m.sameKey(msg) {
		if o != g && (o.holdsKey() || o.before(g)) {
			m.fail("%s-%d was admitted before another of its ordering key ended (42)", msg.submit.ID, g.number)
		}
	}
}

// sameKey returns the pending generations that have the message's ordering key, in no particular order.
func (m *Model) sameKey(msg *modelMessage) []*modelGeneration {
	if msg.submit.OrderingKey == "" {
		return nil
	}
	var same []*modelGeneration
	for _, id := range m.order {
		o := m.messages[id]
		if !o.removed && o.lane == msg.lane && o.submit.OrderingKey == msg.submit.OrderingKey &&
			!o.current().state.Terminal() {
			same = append(same, o.current())
		}
	}
	return same
}

func (g *modelGeneration) attempt(n uint32) *modelAttempt {
	if n == 0 || n > uint32(len(g.attempts)) || g.attempts[n-1].omitted {
		return nil
	}
	return g.attempts[n-1]
}

func (m *Model) outcome(c *command.RecordOutcome, r command.Result) {
	msg, g := m.find(c.ID, c.Generation)
	if g == nil || c.Generation == 0 || g.attempt(c.Attempt) == nil {
		m.mustReject("outcome", r)
		return
	}
	if r.Rejected != nil {
		m.fail("outcome of %s-%d attempt %d was rejected: %v (45)", c.ID, c.Generation, c.Attempt, r.Rejected)
		return
	}
	effect, disposition := c.Outcome.SideEffect, c.Outcome.Disposition
	if !policy.LegalOutcome(effect, disposition) {
		effect, disposition = policy.Unknown, policy.AdapterBug
	}
	a := g.attempt(c.Attempt)
	if a.settled {
		if effect != policy.Unknown {
			m.learn(g, a, effect, disposition, r)
		}
		return
	}
	if !g.state.Terminal() && effect == policy.NotPublished {
		g.charge(a, disposition)
	}
	m.checkBlame(msg, g, c, effect)
	a.settled = true
	a.throttled = effect == policy.NotPublished && disposition == policy.LaneThrottled
	a.effect = effect
	a.details = c.Outcome.Evidence.Details
	g.state = r.State
	g.touched = true
}

// evidence checks evidence about a settled attempt, which comes from an AttachEvidence or from an operator's verdict.
func (m *Model) evidence(
	ref record.Ref, number uint32, effect policy.SideEffect, disposition policy.Disposition, r command.Result,
) {
	_, g := m.find(ref.ID, ref.Generation)
	if g == nil || ref.Generation == 0 || g.attempt(number) == nil || !g.attempt(number).settled ||
		effect != policy.Published && effect != policy.NotPublished {
		m.mustReject("evidence", r)
		return
	}
	if r.Rejected != nil {
		m.fail("evidence for %s-%d attempt %d was rejected: %v", ref.ID, ref.Generation, number, r.Rejected)
		return
	}
	g.attempt(number).throttled = false
	m.learn(g, g.attempt(number), effect, disposition, r)
}

// learn applies evidence to a settled attempt. Any evidence replaces UNKNOWN, and PUBLISHED replaces NOT_PUBLISHED.
func (m *Model) learn(
	g *modelGeneration, a *modelAttempt, effect policy.SideEffect, disposition policy.Disposition, r command.Result,
) {
	was := a.effect
	if was == policy.Unknown || was == policy.NotPublished && effect == policy.Published {
		a.effect = effect
		a.throttled = false
	}
	if was == policy.Unknown && effect == policy.NotPublished && !g.state.Terminal() {
		g.charge(a, disposition)
	}
	g.state = r.State
	g.touched = true
}

// charge counts an attempt's definite outcome against the generation's retry budget, or notes a permanent refusal. A
// failure of the whole lane costs nothing, and neither does that of an extra attempt.
func (g *modelGeneration) charge(a *modelAttempt, d policy.Disposition) {
	switch d {
	case policy.MessageRetriable, policy.AdapterBug:
		if !a.extra {
			g.charged++
		}
	case policy.MessagePermanent:
		g.permanent = true
	}
}

func (m *Model) expire(c *command.Expire, r command.Result) {
	_, g := m.find(c.ID, c.Generation)
	if g == nil || c.Generation == 0 {
		m.mustReject("expire", r)
		return
	}
	may := !g.state.Terminal() && g.deadline <= m.clock
	if may != (r.Rejected == nil) {
		m.fail("expire of %s-%d in %s, %s after its deadline: rejected %v (25)", c.ID, g.number, g.state,
			m.clock.Sub(g.deadline), r.Rejected)
		return
	}
	if !may {
		return
	}
	if r.State == g.state && m.latestDeadline(g) > m.clock {
		g.touched = true
		return // a hold has moved the deadline
	}
	unknown, inFlight := g.open()
	cutShort := r.State == record.StateDeadLettered && unknown == 0 && g.charged > 0
	if (r.State == record.StateExpired || cutShort) != (unknown == 0 && inFlight == 0) {
		m.fail("expire of %s-%d with %d unknown and %d in flight made it %s (17)", c.ID, g.number, unknown,
			inFlight, r.State)
	}
	g.state = r.State
	g.touched = true
}
