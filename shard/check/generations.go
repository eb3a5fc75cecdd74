package check

import (
	"fmt"

	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/internal/message"
	"github.com/sealane/sealane/shard/internal/txn"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// generations walks every generation, recounts its attempts, and looks for the index entries it must and must not have.
func (c *checker) generations() {
	c.eachRecord(record.KeyGeneration, record.DecodeGeneration, func(k []byte, g *record.Generation) {
		if len(k) != 1+16+4 {
			c.fail(fmt.Errorf("%w: generation key of %d bytes", record.ErrCorrupt, len(k)))
			return
		}
		local := record.LocalID(k[1:])
		m := c.read(record.GetRecord(c.r, record.MessageKey(nil, local), record.DecodeMessage))
		if m == nil {
			c.report("generation %x-%d has no message", local, g.Number)
			return
		}
		c.generation(m, g)
	})
}

func (c *checker) generation(m *record.Message, g *record.Generation) {
	ref := record.Ref{ID: m.ID, Generation: g.Number}
	n := c.counts(g.Lane)
	message.CountIn(n, g.State)
	c.attemptBytes[g.Lane] += g.AttemptBytes
	if !g.State.Terminal() {
		n.PendingBytes += g.PayloadBytes
		c.uses[laneTarget{g.Lane, g.Target}]++
		if g.Number != m.Current {
			c.report("%s-%d is %s but generation %d is current", m.ID, g.Number, g.State, m.Current)
		}
	}
	c.pinnedVersion(m, g)
	c.attempts(ref, g, n)
	id := m.ID.Local()
	if g.Work != record.WorkNone && g.State.Terminal() {
		c.report("%s-%d is %s and has work", m.ID, g.Number, g.State)
	}
	if message.IsWaiting(g) {
		c.indexed("due", ref, record.DueKey(nil, g, id))
	}
	// A waiting generation may lack an armed deadline only if the deadline has passed.
	waits := !g.State.Terminal() && g.OpenInFlight == 0 && g.HasDeadline()
	if g.DeadlineArmed != waits && (g.DeadlineArmed || g.Deadline > c.now) {
		c.report("%s-%d is %s with %d attempts in flight: deadline armed=%v",
			m.ID, g.Number, g.State, g.OpenInFlight, g.DeadlineArmed)
	}
	armed := g.DeadlineArmed || query.OpenAttemptOf(g) != nil && g.Newest.Deadline == g.Deadline
	c.has("deadline", ref, record.DeadlineKey(nil, g.Deadline, id, g.Number), armed)
	if g.Ordered {
		c.has("order", ref, record.OrderKey(m, g), !g.State.Terminal())
	}
	if g.State.Terminal() {
		c.indexed("terminal", ref, record.TerminalKey(nil, g, id))
	}
	c.failed(m, g, n)
}

// attempts recounts a generation's attempts, compares them with its counters and its state, and looks for their index
// entries.
func (c *checker) attempts(ref record.Ref, g *record.Generation, n *record.LaneCounts) {
	var stored, unknown, open, excused uint32
	id := ref.ID.Local()
	kept, err := message.KeptAttempts(c.r, ref.ID, g)
	if c.fail(err) {
		return
	}
	for number := range kept {
		a := c.read(record.LoadAttempt(c.r, nil, id, g, number))
		if a == nil {
			c.report("%s-%d: attempt %d of %d is missing", ref.ID, g.Number, number, g.Attempts)
			break // the count itself may be damaged; the recount below reports that
		}
		stored++
		if !a.Settled {
			open++
			c.uses[laneTarget{g.Lane, g.Target}]++
		}
		isUnknown := a.Settled && a.SideEffect == policy.Unknown
		if isUnknown {
			unknown++
		}
		if isUnknown && message.IsExcused(a) {
			excused++
		}
		if a.Lease == nil || !a.Settled { // a later deadline may have the key of a settled lease
			c.has("open attempt", ref, message.OpenKeyOf(a, nil, ref), !a.Settled)
		}
		if a.Settled {
			key := record.UncertainKey(a.OutcomeAt, id, g.Number, number)
			c.has("uncertain", ref, key, isUnknown && !g.State.Terminal())
		}
	}
	n.OpenAttempts += uint64(open)
	if unknown != g.OpenUnknown || open != g.OpenInFlight {
		c.report("%s-%d: counts %d unknown, %d in flight; recount %d, %d",
			ref.ID, g.Number, g.OpenUnknown, g.OpenInFlight, unknown, open)
	}
	if omitted := g.Throttled; omitted > 0 && stored+omitted != g.Attempts {
		c.report("%s-%d: stores %d attempts and counts %d throttled ones, but %d were admitted",
			ref.ID, g.Number, stored, omitted, g.Attempts)
	}
	c.boundedLedger(ref, g, excused)
	if want := stateOf(g); !g.State.Terminal() && g.State != want {
		c.report("%s-%d: is %s, its attempts say %s", ref.ID, g.Number, g.State, want)
	}
	if g.Newest == nil && g.Attempts > 0 || g.Newest != nil && g.Newest.Number != g.Attempts {
		c.report("%s-%d: the record does not hold attempt %d", ref.ID, g.Number, g.Attempts)
	}
	newest := record.AttemptKey(nil, id, g.Number, g.Attempts)
	c.has("record of the newest attempt", ref, newest, false)
	c.has("attempt past the last", ref, record.AttemptKey(nil, id, g.Number, g.Attempts+1), false)
}

// stateOf returns the state that a pending generation must have, given its attempts.
func stateOf(g *record.Generation) record.GenerationState {
	switch {
	case g.OpenUnknown > 0:
		return record.StateUncertain
	case g.OpenInFlight > 0:
		return record.StateInFlight
	case g.Attempts > 0:
		return record.StateRetryWait
	}
	return record.StateScheduled
}

// boundedLedger compares a generation with the recount of its excused UNKNOWN attempts, and checks that the last
// attempt that it omits is gone.
func (c *checker) boundedLedger(ref record.Ref, g *record.Generation, excused uint32) {
	if excused != g.Failures.Excused {
		c.report("%s-%d: counts %d unknown attempts that used no retry; recount %d",
			ref.ID, g.Number, g.Failures.Excused, excused)
	}
	if g.Failures.Omitted == 0 {
		return
	}
	lastOmitted := query.ExportFirst + g.Failures.Omitted
	c.has("omitted attempt", ref, record.AttemptKey(nil, ref.ID.Local(), g.Number, lastOmitted), false)
}

// pinnedVersion checks that cleanup has not removed the version that a generation is pinned to.
func (c *checker) pinnedVersion(m *record.Message, g *record.Generation) {
	name := txn.DestinationName{Namespace: m.Namespace, Name: m.Destination, Version: g.DestinationVersion}
	if name == c.pinned {
		return
	}
	c.pinned = name
	ref := record.Ref{ID: m.ID, Generation: g.Number}
	c.has("pinned version", ref, record.DestinationKey(name.Namespace, name.Name, name.Version), true)
}
