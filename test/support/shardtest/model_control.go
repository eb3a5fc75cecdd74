package shardtest

import (
	"cmp"
	"reflect"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/lane"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// The model's checks of control operations. The result of each page lists the items that the page examined. The model
// checks every item, and that no page takes effect twice.

func (m *Model) control(c *command.ControlStep, r command.Result) {
	was, known := m.operations[c.OperationID]
	if known && was.hash != c.Hash {
		if r.Rejected == nil || r.Rejected.Reason != record.ErrOperationConflict.Reason {
			m.fail("operation %q was reused for another: %+v (26)", c.OperationID, r)
		}
		return
	}
	if r.Rejected != nil {
		return
	}
	o := r.Operation
	next := !was.record.Done && (c.End || c.Step == was.record.Steps+1 && !was.record.Cancelled)
	if next == r.Deduplicated {
		m.fail("operation %q, step %d after %d: deduplicated=%v (26)", c.OperationID, c.Step, was.record.Steps,
			r.Deduplicated)
		return
	}
	if !next {
		if len(r.Page) > 0 || known && !reflect.DeepEqual(*o, was.record) {
			m.fail("operation %q repeated: %+v, its record was %+v (26)", c.OperationID, o, was.record)
		}
		return
	}
	if o.Matched != o.Applied+o.Skipped+o.Failed || o.Matched != was.record.Matched+uint64(len(r.Page)) ||
		c.End != o.Cancelled {
		m.fail("operation %q does not add up: %+v after %+v and %d items", c.OperationID, o, was.record, len(r.Page))
	}
	m.operations[c.OperationID] = modelOperation{c.Hash, *o}
	if c.Action == record.ActionRecover {
		for i, it := range r.Page {
			m.recover(c, it, uint32(i))
		}
		m.recoverPage(c, o)
	} else if !c.DryRun {
		if c.Action == record.ActionCloseLane && !c.End {
			for _, slot := range c.Selection.Slots {
				m.closed[modelLane{c.Namespace, c.Selection.Destination, slot}] = true
			}
		}
		for i, it := range r.Page {
			m.item(c, it, uint32(i))
		}
	}
}

// item checks one lane or message that an operation examined.
func (m *Model) item(c *command.ControlStep, it record.OperationItem, i uint32) {
	switch c.Action {
	case record.ActionPauseLane, record.ActionResumeLane:
		m.gate(c, it)
	case record.ActionResolve:
		m.resolve(c, it)
	case record.ActionAbandonExport:
		m.abandon(it)
	case record.ActionReplay:
		m.replay(c, it, i)
	case record.ActionPurge, record.ActionCloseLane, record.ActionRepin:
		m.ended(c, it)
	}
}

// replay checks that a replay makes exactly the next generation, from a generation that has ended. The replay must need
// allow_duplicate exactly when an earlier generation may have been delivered.
func (m *Model) replay(c *command.ControlStep, it record.OperationItem, i uint32) {
	msg := m.messages[it.Ref.ID]
	if msg == nil || msg.removed {
		if it.Refused == "" {
			m.fail("%s was replayed and is not there", it.Ref.ID)
		}
		return
	}
	was := msg.current()
	risk := msg.mayBeDelivered()
	deliverAt, expireAt := m.replayTimes(c, was)
	late := expireAt != 0 && expireAt <= deliverAt
	if it.Refused == "" && late || it.Refused == record.ErrExpireAtPassed.Reason && !late {
		m.fail("replay of %s-%d: refused=%q, past its expire_at=%v", it.Ref.ID, was.number, it.Refused, late)
	}
	if it.Refused != "" {
		if it.Refused == record.ErrAllowDuplicate.Reason && (c.AllowDuplicate || !risk) {
			m.fail("%s-%d was not replayed for want of allow_duplicate, risk=%v", it.Ref.ID, was.number, risk)
		}
		return
	}
	ended := was.state == record.StateDeadLettered || was.state == record.StateExpired ||
		was.state == record.StateDelivered ||
		was.state == record.StateCancelled && was.replay
	if !ended || it.Ref.Generation != was.number+1 || risk && !c.AllowDuplicate || m.closed[msg.lane] {
		m.fail("%s-%d in %s was replayed as %d, allow_duplicate=%v, risk=%v (28)", it.Ref.ID, was.number, was.state,
			it.Ref.Generation, c.AllowDuplicate, risk)
		return
	}
	pinned := was.pinned
	for _, d := range m.destinations[msg.submit.Namespace+"/"+msg.submit.Destination] {
		if d.Version == c.Version {
			pinned = d
		}
	}
	if m.version.Has(rules.ReplayKeepsKeyOrder) {
		m.replayOrder(c, msg)
		i = max(i, m.nextRank[msg.lane])
	}
	m.nextRank[msg.lane] = max(m.nextRank[msg.lane], i+1)
	next := m.addGeneration(msg, pinned, deliverAt, expireAt, m.entry.Index, m.ordinal+i<<16)
	next.replay = true
	next.risk = risk
	next.repeats = was
	if was.state == record.StateCancelled {
		next.repeats = was.repeats
	}
}

// replayTimes returns the deliver_at and expire_at that a replay of a generation must keep.
func (m *Model) replayTimes(c *command.ControlStep, g *modelGeneration) (deliverAt, expireAt policy.Time) {
	if !m.version.Has(rules.ReplayKeepsTimes) {
		return 0, 0
	}
	deliverAt = max(g.deliverAt, m.clock)
	expireAt = g.expireAt
	if g.state == record.StateCancelled && g.repeats != nil && !g.repeats.removed {
		g = g.repeats
		expireAt = cmp.Or(expireAt, g.expireAt)
	}
	named := len(c.Selection.Messages) > 0 || c.Selection.Reason == record.ReasonExpireAt
	asked := c.Action == record.ActionReplay && named && g.state == record.StateExpired
	if c.IgnoreExpireAt || asked && expireAt <= deliverAt {
		return deliverAt, 0
	}
	return deliverAt, expireAt
}

// replayOrder checks that an operation replays the messages of one ordering key in their original order.
func (m *Model) replayOrder(c *command.ControlStep, msg *modelMessage) {
	original := msg.original()
	if msg.submit.OrderingKey == "" || original.removed { // unordered, or the original order is no longer stored
		return
	}
	key := modelReplay{c.OperationID, m.operations[c.OperationID].record.FirstIndex, msg.lane, msg.submit.OrderingKey}
	if last := m.replayed[key]; last != nil && original.before(last) {
		m.fail("operation %q replayed %s after a later message of its ordering key (42)", c.OperationID, msg.submit.ID)
	}
	m.replayed[key] = original
}

func (msg *modelMessage) mayBeDelivered() bool {
	for _, g := range msg.gens {
		for _, a := range g.attempts {
			if !a.settled || a.effect != policy.NotPublished {
				return true
			}
		}
	}
	return false
}

// ended checks what a purge, the closing of a lane, or a repin did to one message.
func (m *Model) ended(c *command.ControlStep, it record.OperationItem) {
	if it.Refused != "" {
		return
	}
	msg, g := m.find(it.Ref.ID, it.Ref.Generation)
	if g == nil {
		m.fail("%s of %s-%d, which is not there", c.Action, it.Ref.ID, it.Ref.Generation)
		return
	}
	unknown, inFlight := g.open()
	g.touched = true
	switch c.Action {
	case record.ActionPurge:
		if !msg.current().state.Terminal() || inFlight > 0 {
			m.fail("%s-%d was purged in %s with %d in flight", it.Ref.ID, g.number, g.state, inFlight)
		}
		msg.removed = true
		msg.purged = true
	case record.ActionCloseLane:
		if g.state.Terminal() || inFlight > 0 || it.State != record.StateDeadLettered {
			m.fail("%s-%d in %s with %d in flight and %d unknown was closed as %s", it.Ref.ID, g.number, g.state,
				inFlight, unknown, it.State)
		}
		g.state = it.State
	case record.ActionRepin:
		if g.state != record.StateScheduled && g.state != record.StateRetryWait {
			m.fail("%s-%d was moved to another version in %s", it.Ref.ID, g.number, g.state)
		}
		for _, d := range m.destinations[msg.submit.Namespace+"/"+msg.submit.Destination] {
			if d.Version == c.Version {
				g.pinned = d
			}
		}
	}
}

func (m *Model) gate(c *command.ControlStep, it record.OperationItem) {
	if it.Refused != "" {
		return
	}
	l, pause := m.laneOf(it.Lane), c.Action == record.ActionPauseLane
	if m.paused[l] == pause {
		m.fail("lane %v was paused=%v before, and the step took effect", l, pause)
	}
	m.paused[l] = pause
}

func (m *Model) laneOf(id record.LaneID) modelLane {
	l, ok, err := record.GetLane(m.state, id)
	if err != nil || !ok {
		m.fail("lane %d is named and not there: %v", id, err)
	}
	return modelLane{l.Namespace, l.Destination, l.Slot}
}

func (m *Model) resolve(c *command.ControlStep, it record.OperationItem) {
	r := command.Result{State: it.State}
	if it.Refused != "" {
		r.Rejected = &record.Rejection{Reason: it.Refused}
	}
	msg, g := m.find(it.Ref.ID, it.Ref.Generation)
	if g == nil || msg.submit.Namespace != c.Namespace || g.attempt(it.Attempt) == nil ||
		!g.attempt(it.Attempt).settled || g.attempt(it.Attempt).effect != policy.Unknown {
		m.mustReject("resolve", r)
		return
	}
	switch c.Verdict {
	case command.ResolvePublished:
		m.evidence(it.Ref, it.Attempt, policy.Published, policy.OK, r)
	case command.ResolveNotPublished:
		if r.Rejected == nil && c.Selection.Attempt == 0 && m.version.Has(rules.MessageVerdicts) {
			m.resolveOthers(c, it, g)
		}
		m.evidence(it.Ref, it.Attempt, policy.NotPublished, policy.MessageRetriable, r)
	case command.ResolveRetry:
		if r.Rejected == nil {
			g.granted++
			g.touched = true
		}
	case command.ResolveDeadLetter:
		if r.Rejected == nil {
			g.state = r.State
			g.touched = true
			if r.State != record.StateDeadLettered {
				m.fail("giving up on %s-%d made it %s", it.Ref.ID, g.number, r.State)
			}
		}
	}
}

// resolveOthers applies NOT_PUBLISHED to the other UNKNOWN attempts of a message that an operation selects.
func (m *Model) resolveOthers(c *command.ControlStep, it record.OperationItem, g *modelGeneration) {
	s := &c.Selection
	ref := it.Ref
	for i, a := range g.attempts {
		if !a.settled || a.effect != policy.Unknown || uint32(i+1) == it.Attempt {
			continue
		}
		stored := m.storedAttempt(ref.ID, ref.Generation, uint32(i+1))
		inTime := stored.OutcomeAt >= s.FailedAfter && stored.OutcomeIndex <= m.operations[c.OperationID].record.FirstIndex
		if inTime && (s.ErrorClass == "" || s.ErrorClass == stored.Cause()) {
			m.evidence(ref, uint32(i+1), policy.NotPublished, policy.MessageRetriable, command.Result{State: g.state})
		}
	}
}

// reuseName follows the reopening of closed lanes when a deleted destination is applied again, which is the only way in
// which a closed lane may open.
func (m *Model) reuseName(d *record.Destination) {
	for l := range m.closed {
		if l.namespace != d.Namespace || l.destination != d.Name || !m.version.Has(rules.DestinationRemoval) {
			continue
		}
		if now, _, err := query.LaneByName(m.state, l.namespace, l.destination, l.slot); err == nil &&
			now.Gate != lane.GateClosed {
			delete(m.closed, l)
			delete(m.paused, l)
		}
	}
}
