package shardtest

import (
	"cmp"
	"slices"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
)

// The model's checks of the recover operation, which must count each message once, miss no message that had failed, and
// restore the order within each ordering key.

// modelRecover identifies one message within one recover operation.
type modelRecover struct {
	operation string
	first     uint64 // log index of the operation's first page; tells apart operations that reuse an ID
	id        record.MessageID
}

// recoverPage checks a page of a recover operation as a whole, after its items have been checked.
func (m *Model) recoverPage(c *command.ControlStep, o *record.OperationRecord) {
	if n := o.Recovered; n.DeadLettered+n.Expired+n.Waiting+n.Uncertain+n.Delivered != o.Applied {
		m.fail("recover %q: its groups %+v do not add up to %d", c.OperationID, n, o.Applied)
	}
	for _, id := range m.order {
		msg := m.messages[id]
		if msg.removed || msg.lane.namespace != c.Namespace || msg.lane.destination != c.Selection.Destination {
			continue
		}
		g := msg.current()
		failedBefore := g.last != nil && g.last.State.Terminal() && g.last.TerminalIndex < o.FirstIndex
		missed := failedBefore && (g.state == record.StateDeadLettered || g.state == record.StateExpired) &&
			msg.within(&c.Selection) && !m.isCovered(msg)
		if o.Done && !o.Cancelled && missed && !m.recovered[modelRecover{c.OperationID, o.FirstIndex, id}] {
			m.fail("recover %q passed over %s-%d, which is %s", c.OperationID, id, g.number, g.state)
		}
		g.touched = g.touched || !g.state.Terminal() // the page may have changed when a pending generation is due
	}
}

// isCovered reports whether a message was delivered before, so that its failure does not count.
func (m *Model) isCovered(msg *modelMessage) bool {
	delivered := func(g *modelGeneration) bool { return g.state == record.StateDelivered }
	return m.version.Has(rules.CoveredFailures) && slices.ContainsFunc(msg.gens, delivered)
}

func (msg *modelMessage) within(s *command.Selection) bool {
	at := msg.gens[0].deliverAt
	return at >= s.FailedAfter && (s.FailedBefore == 0 || at < s.FailedBefore)
}

// recover checks one message that a recover operation has sent or left out.
func (m *Model) recover(c *command.ControlStep, it record.OperationItem, i uint32) {
	msg, _ := m.find(it.Ref.ID, 0)
	if msg == nil {
		m.fail("%s was recovered and is not there", it.Ref.ID)
		return
	}
	first := m.operations[c.OperationID].record.FirstIndex
	key := modelRecover{c.OperationID, first, it.Ref.ID}
	if m.recovered[key] && m.entry.Index != first { // within its first entry, a message may be replayed and fail again
		m.fail("recover %q counted %s twice", c.OperationID, it.Ref.ID)
	}
	m.recovered[key] = true
	g, newest := msg.current(), m.newest(c.Namespace, c.Selection.Destination)
	duplicate := c.AllowDuplicate ||
		newest.Uncertainty.OnUncertain == policy.UncertainRetry && newest.Uncertainty.AcceptDuplicates
	switch {
	case it.Refused == record.ErrAllowDuplicate.Reason && (duplicate || !msg.mayBeDelivered()):
		m.fail("%s-%d was left out for want of allow_duplicate", it.Ref.ID, g.number)
	case it.Refused != "" || c.DryRun:
	case it.Ref.Generation == g.number:
		m.replayOrder(c, msg)
		m.madeDue(msg, newest, duplicate)
		m.restoreOrder(msg, duplicate)
	default:
		step := *c
		step.Version = newest.Version
		step.AllowDuplicate = duplicate || c.IncludeDelivered
		m.endedByRecover(msg, c, first)
		m.replay(&step, it, i)
		// A message that was put off to another time does not hold up its ordering key at its original place.
		if next := msg.current(); next.deliverAt <= m.clock || next.deliverAt == msg.original().deliverAt {
			next.place = msg.original()
		}
		m.restoreOrder(msg, duplicate)
	}
}

// endedByRecover checks that a recover may replay the current generation, and ends it if it is pending.
func (m *Model) endedByRecover(msg *modelMessage, c *command.ControlStep, first uint64) {
	g := msg.current()
	unknown, inFlight := g.open()
	endedBefore := g.last != nil && g.last.State.Terminal() && g.last.TerminalIndex < first
	switch {
	case g.state == record.StateDelivered && !c.IncludeDelivered, endedBefore && !msg.within(&c.Selection):
		m.fail("%s-%d in %s was replayed and is not selected", msg.submit.ID, g.number, g.state)
	case g.state.Terminal():
	case inFlight > 0 || unknown == 0 && g.deadline > m.clock:
		m.fail("%s-%d in %s lost its id", msg.submit.ID, g.number, g.state)
	case unknown > 0:
		g.state = record.StateDeadLettered
	default:
		g.state = record.StateExpired
	}
}

func (m *Model) madeDue(msg *modelMessage, newest *record.Destination, duplicate bool) {
	g := msg.current()
	unknown, inFlight := g.open()
	if g.state.Terminal() || inFlight > 0 || m.closed[msg.lane] {
		m.fail("%s-%d was made due in %s with %d in flight", msg.submit.ID, g.number, g.state, inFlight)
	}
	if unknown == 0 || duplicate {
		g.pinned = newest
	} else if g.pinned.TargetKey != newest.TargetKey {
		m.fail("%s-%d was made due for another target than the newest", msg.submit.ID, g.number)
	}
	if unknown > 0 && duplicate {
		g.granted++
	}
	g.place = msg.original()
}

// original returns the generation that gives a message its place in the order of its ordering key: the last generation
// that no replay made.
func (msg *modelMessage) original() (original *modelGeneration) {
	for _, g := range msg.gens {
		if !g.replay {
			original = g
		}
	}
	return original
}

// restoreOrder lets an admitted head give up its ordering key to an earlier message, unless the head's attempts may
// still take effect.
func (m *Model) restoreOrder(msg *modelMessage, duplicate bool) {
	same := m.sameKey(msg)
	for _, g := range same {
		unknown, inFlight := g.open()
		late := slices.ContainsFunc(same, func(o *modelGeneration) bool { return o.before(g) })
		if g.holdsKey() && late && inFlight == 0 && (unknown == 0 || duplicate) {
			g.yielded = len(g.attempts)
		}
	}
	m.startLifetimes()
}

// holdsKey reports whether the generation was admitted since it last gave up its ordering key.
func (g *modelGeneration) holdsKey() bool { return len(g.attempts) > g.yielded }

func (g *modelGeneration) placed() *modelGeneration { return cmp.Or(g.place, g) }
