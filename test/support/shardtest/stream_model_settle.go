package shardtest

import (
	"cmp"
	"time"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/lane"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
)

// unmodelled reports whether a message's lane is being closed. The model checks only the final result of closing a
// lane.
func (m *StreamModel) unmodelled(id record.MessageID) bool {
	v := m.messages[id]
	return v != nil && v.group.closed
}

func (m *StreamModel) settle(c *command.Settle, res *command.Result) *record.Rejection {
	if c.HasDelay && !m.version.Has(rules.GroupFailures) {
		return record.ErrNotSupported
	}
	g, n := m.generation(c.Receipt.Ref), int(c.Receipt.Attempt)
	if g == nil || n < 1 || n > len(g.leases) || g.leases[n-1].token != c.Receipt.Token ||
		g.group.Key != c.Subscription || g.group.Namespace != c.Namespace {
		return record.ErrInvalidReceipt
	}
	l, ack, totals := g.leases[n-1], c.Verdict == command.VerdictAck, &g.group.totals
	switch {
	case g.group.closed:
		return res.Rejected
	case l.effect == policy.Unknown && ack:
		m.Seen["late ack"]++
		m.learn(g, l, policy.Published)
		m.noteAck(g.group)
	case l.effect != 0:
		if l.effect == policy.Unknown || c.Verdict == command.VerdictExtend || ack != (l.effect == policy.Published) {
			return record.ErrLeaseEnded
		}
	case c.Verdict == command.VerdictExtend:
		m.moveLease(l, cmp.Or(c.Extension, m.newest[c.Subscription].Timeout))
	case ack:
		totals.Acked++
		m.endLease(g, policy.Published, lane.EventSuccess, c)
	case c.Verdict == command.VerdictRelease:
		m.endLease(g, policy.NotPublished, lane.EventTrialAbandoned, c)
	case c.Verdict == command.VerdictPermanent:
		totals.Nacked++
		g.permanent = true
		m.endLease(g, policy.NotPublished, lane.EventAnswered, c)
	default:
		totals.Nacked++
		m.endLease(g, policy.NotPublished, lane.EventFailure, c)
	}
	return nil
}

func (m *StreamModel) moveLease(l *refLease, length time.Duration) {
	l.until = m.now.Add(length)
	l.term = m.term
	l.listed = m.version.Has(rules.LeaseRecords)
}

func (m *StreamModel) endLease(g *refGeneration, effect policy.SideEffect, ev lane.CircuitEvent, by *command.Settle) {
	c, l := g.group, g.last()
	c.open--
	l.effect = effect
	if ev == lane.EventFailure {
		g.hasFailed = true
		if m.blame(g, l) {
			g.used++
		}
	}
	switch {
	case m.newest[c.Key].Circuit.FailureThreshold == 0:
	case !m.groupRules(c) && c.circuit.Heeds(ev, l.trial, l.since, c.changed):
		m.circuitEvent(c, ev)
	case ev == lane.EventSuccess:
		m.noteAck(c)
	}
	delay := g.pinned.Retry.Schedule[0]
	if by.HasDelay {
		delay = by.Delay
	} else if ev == lane.EventTrialAbandoned && !g.has(policy.Unknown) {
		delay = 0
	}
	m.decide(g, delay)
}

// learn applies evidence about a lease that has ended.
func (m *StreamModel) learn(g *refGeneration, l *refLease, effect policy.SideEffect) {
	l.effect = effect
	if planned := g.has(policy.Unknown) && g.due != policy.MaxTime; effect == policy.Published || !planned {
		m.decide(g, g.pinned.Retry.Schedule[0])
	}
}

func (m *StreamModel) decide(g *refGeneration, delay time.Duration) {
	d := g.pinned
	spent, next := g.permanent || g.used >= d.Retry.MaxAttempts, m.now.Add(delay)
	g.due = policy.MaxTime
	switch unknown := g.has(policy.Unknown); {
	case g.end != 0:
	case g.has(policy.Published) && g.leased() && g.entry.OrderingKey != "":
		m.Seen["acked, key still leased"]++
	case g.has(policy.Published):
		m.finish(g, record.StateDelivered)
	case g.leased():
	case unknown && d.Uncertainty.OnUncertain == policy.UncertainHold && !g.permanent && m.now < g.deadline:
		m.Seen["held"]++
	case unknown && (spent || next >= g.deadline):
		m.endUnleased(g)
	case spent:
		m.finish(g, record.StateDeadLettered)
	case m.now >= g.deadline:
		m.endUnleased(g)
	default:
		g.due = next
	}
}

// endUnleased handles a generation that will get no further lease. The generation expires, unless one of its leases is
// UNKNOWN; then the uncertainty policy decides whether it becomes a dead letter.
func (m *StreamModel) endUnleased(g *refGeneration) {
	g.due = policy.MaxTime
	if !g.has(policy.Unknown) {
		m.finish(g, record.StateExpired)
	} else if g.pinned.Uncertainty.WhenExhausted == policy.ExhaustedDeadLetter {
		m.finish(g, record.StateDeadLettered)
	}
}

func (m *StreamModel) expire(c *command.Expire, res *command.Result) *record.Rejection {
	switch g := m.generation(record.Ref{ID: c.ID, Generation: c.Generation}); {
	case m.unmodelled(c.ID) || c.Generation == 0:
		// Generation 0 names a lease record. The command turns its rows into full message records, which must change
		// nothing that the model compares.
		return res.Rejected
	case g == nil:
		return record.ErrMessageNotFound
	case g.leased() && g.last().until > m.now:
		return record.ErrStale
	case g.leased() && g.last().term != m.term:
		l := g.last()
		m.moveLease(l, min(max(l.until.Sub(l.since), 2*time.Second), 10*time.Second))
		m.Seen["grace"]++
	case g.leased():
		g.group.totals.LeasesEnded++
		m.endLease(g, policy.Unknown, lane.EventFailure, &command.Settle{})
	case g.end != 0:
		return record.ErrAlreadyTerminal
	case g.deadline > m.now:
		return record.ErrStale
	default:
		m.endUnleased(g)
	}
	return nil
}
