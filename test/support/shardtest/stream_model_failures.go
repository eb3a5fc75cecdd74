package shardtest

import (
	"cmp"
	"slices"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/lane"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
)

// refFailures is what a consumer group remembers of failures from apply version 9 on.
type refFailures struct {
	mixing, retriedLast bool
	draining            string
	drainSince          policy.Time
	drains              int
}

func (g *refGeneration) solitary() bool { return g.sharedEnds >= 2 }
func (g *refGeneration) failed() bool   { return !g.solitary() && g.run != 0 }
func (g *refGeneration) fresh() bool    { return !g.solitary() && g.run == 0 }

// groupRules reports whether a consumer group's circuit follows the rules of apply version 9. It does not before that
// version, nor while a circuit that opened before the upgrade has not closed.
func (m *StreamModel) groupRules(c *refCursor) bool {
	return m.version.Has(rules.GroupFailures) && (c.circuit.Phase == lane.CircuitClosed || c.circuit.InTrials())
}

func (m *StreamModel) setCircuit(c *refCursor, next lane.CircuitState) {
	if next.Phase != c.circuit.Phase {
		c.changed = m.now
		m.Seen["circuit "+next.Phase.String()]++
	}
	c.circuit = next
}

func (m *StreamModel) noteAck(c *refCursor) {
	if m.groupRules(c) {
		m.setCircuit(c, c.circuit.OnGroupAck(m.newest[c.Key].Circuit, m.now))
	}
}

// heldBy returns a consumer's open leases, except for leases that were last granted or extended at apply version 8.
func (m *StreamModel) heldBy(c *refCursor, consumer string) (held []*refLease) {
	for _, v := range m.messages {
		for _, g := range v.generations {
			if v.group == c && g.leased() && g.last().consumer == consumer && g.last().listed {
				held = append(held, g.last())
			}
		}
	}
	return held
}

// blame reports whether a lease that was nacked or has ended counts towards its message's retry budget.
func (m *StreamModel) blame(g *refGeneration, l *refLease) (charged bool) {
	c, together := g.group, false
	if !m.version.Has(rules.GroupFailures) {
		return true
	}
	charged = !c.circuit.InTrials() || l.trial
	switch others := m.heldBy(c, l.consumer); {
	case l.effect == policy.NotPublished:
		g.sharedEnds = 0
	case l.solitary:
		m.Seen["solitary lease ended"]++
	case len(others) > 0 || l.outlasted:
		if len(others) == 1 {
			others[0].outlasted = true
		}
		together = true
		charged = false
		g.sharedEnds++
		m.Seen["ended together"]++
	case g.pinned.Spread > 1 && g.used+1 < g.pinned.Retry.MaxAttempts:
		g.sharedEnds++
	case g.pinned.Spread > 1:
		charged = false
		g.sharedEnds = 2
	}
	switch cfg := m.newest[c.Key].Circuit; {
	case together:
	case cfg.FailureThreshold > 0 && m.groupRules(c):
		m.setCircuit(c, c.circuit.OnGroupFailure(g.run, cfg, m.now))
		g.run = max(c.circuit.Run, 1)
		c.mixing = c.mixing || c.circuit.InTrials()
	default:
		g.run = max(g.run, 1)
	}
	return charged
}

// waiting returns the selected messages that are due by a time, oldest first.
func (c *refCursor) waiting(by policy.Time, selected func(*refGeneration) bool) []*refGeneration {
	due := slices.DeleteFunc(slices.Clone(c.pending), func(g *refGeneration) bool { return g.due > by || !selected(g) })
	slices.SortFunc(due, func(a, b *refGeneration) int { return cmp.Or(cmp.Compare(a.due, b.due), a.serial-b.serial) })
	return due
}

// turn reports whether a consumer's read gets no messages (barred), and otherwise whether the consumer may be given a
// solitary lease (idle).
func (m *StreamModel) turn(c *refCursor, cmd *command.Lease) (barred, idle bool) {
	if len(c.waiting(policy.MaxTime-1, (*refGeneration).solitary)) == 0 {
		c.draining = ""
		c.drainSince = 0
		c.drains = 0
	}
	consumer, since := cmp.Or(cmd.Consumer, "anonymous"), cmd.HeldSince
	for _, l := range m.heldBy(c, consumer) {
		since = min(cmp.Or(since, l.since), l.since)
		if l.solitary {
			m.Seen["barred by a solitary lease"]++
			return true, false
		}
	}
	switch {
	case len(c.waiting(m.now, (*refGeneration).solitary)) == 0:
		return false, false
	case since == 0 || c.circuit.InTrials():
		return false, since == 0
	case c.draining != "" && m.now < c.drainSince.Add(m.newest[c.Key].Timeout<<c.drains):
		return c.draining == consumer, false
	case since <= c.drainSince:
		return false, false
	case c.draining != "":
		c.drains++
	}
	c.draining = consumer
	c.drainSince = m.now
	m.Seen["drained"]++
	return true, false
}

// refRead is the model's state while it applies one Lease.
type refRead struct {
	*StreamModel
	c    *refCursor
	cmd  *command.Lease
	left int
	out  []*refGeneration
}

// take leases up to n messages. As a rule it takes the messages that are due, oldest first, and then new entries.
func (m *StreamModel) take(c *refCursor, cmd *command.Lease, n int) []*refGeneration {
	r := &refRead{StreamModel: m, c: c, cmd: cmd, left: n}
	if !c.circuit.InTrials() {
		m.circuitEvent(c, lane.EventReadyToTry)
	}
	barred, idle := m.turn(c, cmd)
	switch {
	case barred:
	case c.circuit.InTrials():
		r.trial(idle)
	default:
		if idle {
			r.due(1, (*refGeneration).solitary)
		}
		if len(r.out) == 0 {
			r.shared()
		}
	}
	return r.out
}

func (r *refRead) trial(idle bool) {
	c := r.c
	r.due(r.left, (*refGeneration).fresh)
	r.entries()
	unread := !r.full(c) && c.offset < c.of.head() || len(c.waiting(r.now, (*refGeneration).fresh)) > 0
	if !unread && r.now >= c.circuit.OpenUntil {
		r.due(1, func(g *refGeneration) bool { return g.failed() || idle && g.solitary() })
	}
}

func (r *refRead) shared() {
	c := r.c
	retries := len(c.waiting(policy.MaxTime-1, (*refGeneration).failed)) > 0
	if !retries {
		c.mixing = false
		c.retriedLast = false
	}
	if !retries || !c.mixing && r.newest[c.Key].Retry.MaxAttempts != policy.Unlimited {
		r.due(r.left, func(g *refGeneration) bool { return !g.solitary() })
		r.entries()
		return
	}
	r.Seen["mixed"]++
	share := r.left / 2
	c.retriedLast = c.retriedLast != (r.left%2 == 1)
	if c.retriedLast {
		share += r.left % 2
	}
	r.due(share, (*refGeneration).failed)
	r.due(r.left, (*refGeneration).fresh)
	r.entries()
	r.due(r.left, (*refGeneration).failed)
}

// fits reports whether the read may take another message, and ends the read once its response is full.
func (r *refRead) fits() bool {
	if len(r.out) > 0 && r.cmd.MaxBytes == 0 {
		r.left = 0
	}
	return r.left > 0
}

func (r *refRead) due(most int, selected func(*refGeneration) bool) {
	due := r.c.waiting(r.now, selected)
	for _, g := range due[:min(most, len(due))] {
		if r.fits() {
			r.offer(g)
		}
	}
}

func (r *refRead) entries() {
	c := r.c
	for full := r.full(c); !full && r.left > 0 && c.offset < c.of.head(); c.offset++ {
		if e := c.of.entries[c.offset]; !c.takes(e) {
			r.Seen["filtered"]++
		} else if r.full(c) || !r.fits() {
			break
		} else {
			r.offerEntry(e)
		}
	}
}

// offerEntry makes a message of an entry, whose lifetime has run since the group could first have leased it.
func (r *refRead) offerEntry(e record.StreamEntry) {
	c, d := r.c, r.newest[r.c.Key]
	g := r.begin(r.newMessage(c, e, c.repeats), 1, d, r.now)
	released, key := c.keyReleased, c.releasedKey
	if c.readable != 0 && g.due <= r.now {
		since := max(e.At, c.readable)
		if e.OrderingKey != "" && e.OrderingKey == key {
			since = max(since, released)
		}
		g.deadline = since.Add(d.Retry.Lifetime)
	}
	if g.deadline <= r.now {
		r.Seen["expired unread"]++
	}
	r.offer(g)
	c.keyReleased = released
	c.releasedKey = key
}

func (r *refRead) offer(g *refGeneration) {
	if g.due > r.now {
		return
	} else if g.deadline <= r.now {
		r.endUnleased(g)
		return
	}
	r.renew(g)
	c, d := r.c, r.newest[r.c.Key]
	l := &refLease{
		token: r.cmd.Token, consumer: cmp.Or(r.cmd.Consumer, "anonymous"), since: r.now, solitary: g.solitary(),
		trial: c.circuit.Phase != lane.CircuitClosed,
	}
	r.moveLease(l, d.Timeout)
	g.leases = append(g.leases, l)
	g.due = policy.MaxTime
	r.out = append(r.out, g)
	c.open++
	r.left--
	if l.solitary {
		c.draining = l.consumer
		c.drainSince = r.now
		c.drains = 0
	}
	if c.circuit.InTrials() {
		r.setCircuit(c, c.circuit.OnTrialLease(g.fresh(), r.share(c), d.Circuit, r.now))
		r.Seen["trial"]++
	} else {
		r.circuitEvent(c, lane.EventTrialStarted)
	}
}
