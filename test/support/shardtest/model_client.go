package shardtest

import (
	"bytes"
	"slices"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
)

// The model's checks of the commands of clients: submit, cancel and reschedule.

// deduplicated is the result that expectSubmit predicts for a repeated submit.
const deduplicated = "deduplicated"

// submit checks the result of a Submit against the model's prediction, which covers deduplication, validation and quota
// in that order. An idempotency key must make only one message within its window.
func (m *Model) submit(e *command.Entry, ordinal uint32, c *command.Submit, r command.Result) {
	want, first := m.expectSubmit(c)
	got := ""
	switch {
	case r.Rejected != nil:
		got = string(r.Rejected.Reason)
	case r.Deduplicated:
		got = deduplicated
	}
	if got != want {
		m.fail("submit of %s: %q, want %q", c.ID, got, want)
		return
	}
	if got == deduplicated {
		if r.Ref != (record.Ref{ID: first, Generation: 1}) || r.Index != m.messages[first].index {
			m.fail("submit of %s: deduplicated to %s-%d at %d, first was %s (3)", c.ID, r.Ref.ID, r.Ref.Generation,
				r.Index, first)
		}
		return
	}
	if got != "" {
		return
	}
	d := m.newest(c.Namespace, c.Destination)
	msg := &modelMessage{
		submit: c,
		lane:   modelLane{c.Namespace, c.Destination, c.Slot},
		index:  e.Index,
		until:  m.clock.Add(d.IdempotencyWindow),
	}
	m.addGeneration(msg, d, c.DeliverAt, c.ExpireAt, e.Index, ordinal)
	m.messages[c.ID] = msg
	m.order = append(slices.DeleteFunc(m.order, func(id record.MessageID) bool { return id == c.ID }), c.ID)
	if c.IdempotencyKey != "" {
		m.keys[keyOf(c)] = c.ID
	}
}

func keyOf(c *command.Submit) modelKey {
	return modelKey{c.Namespace, c.Destination, c.OrderingKey, c.IdempotencyKey}
}

func (m *Model) addGeneration(
	msg *modelMessage, d *record.Destination, deliverAt, expireAt policy.Time, index uint64, ordinal uint32,
) *modelGeneration {
	g := &modelGeneration{
		number:    uint32(len(msg.gens)) + 1,
		pinned:    d,
		deliverAt: max(deliverAt, m.clock),
		expireAt:  expireAt,
		index:     index,
		ordinal:   ordinal,
		state:     record.StateScheduled,
		touched:   true,
		fromHead:  msg.submit.OrderingKey != "" && d.Retry.Preset != policy.PresetNone,
	}
	g.deadline = g.deliverAt.Add(max(d.Retry.Lifetime, 0))
	if expireAt != 0 {
		g.deadline = min(g.deadline, expireAt)
	}
	msg.gens = append(msg.gens, g)
	return g
}

func (m *Model) expectSubmit(c *command.Submit) (want string, first record.MessageID) {
	if overLimits(c) {
		return "INVALID_ARGUMENT", first
	}
	if id, ok := m.keys[keyOf(c)]; c.IdempotencyKey != "" && ok && m.remembers(id) {
		if !sameContent(c, m.messages[id].submit) {
			return "IDEMPOTENCY_CONFLICT", id
		}
		return deduplicated, id
	}
	if c.ID.Shard() != ShardNumber || c.ID.Incarnation() != Incarnation {
		return "MESSAGE_ID_CONFLICT", first
	}
	if msg := m.messages[c.ID]; msg != nil && !msg.removed {
		if keyOf(c) != keyOf(msg.submit) || !sameContent(c, msg.submit) {
			return "MESSAGE_ID_CONFLICT", first
		}
		return deduplicated, c.ID
	}
	d := m.newest(c.Namespace, c.Destination)
	switch {
	case c.SubmitBy != 0 && m.clock > c.SubmitBy:
		return "SUBMIT_BY_PASSED", first
	case d == nil || d.Deleted:
		return "DESTINATION_NOT_FOUND", first
	case c.OrderingKey != "" && d.Uncertainty.OnUncertain == policy.UncertainRetry &&
		d.Uncertainty.ReceiverDedupWindow == 0 &&
		!m.version.Has(rules.OrderedAtLeastOnce):
		return "ORDERING_KEY_NOT_SUPPORTED", first
	case !m.windowIsLegal(c.DeliverAt, c.ExpireAt):
		return "INVALID_DELIVERY_WINDOW", first
	}
	if m.closed[modelLane{c.Namespace, c.Destination, c.Slot}] {
		return "LANE_CLOSED", first
	}
	messages, size := m.pending(modelLane{c.Namespace, c.Destination, c.Slot})
	if full := d.Limits.MaxPending; full != 0 && uint64(messages) >= full {
		return "LANE_BACKLOG_FULL", first
	}
	if full := d.Limits.MaxPendingBytes; full != 0 && size+uint64(len(c.Payload)) > full {
		return "LANE_BACKLOG_FULL", first
	}
	return "", first
}

func overLimits(c *command.Submit) bool {
	total := 0
	for _, a := range c.Attributes {
		total += len(a.Name) + len(a.Value)
	}
	names, keys := max(len(c.Namespace), len(c.Destination)), max(len(c.OrderingKey), len(c.IdempotencyKey))
	return names > record.MaxDestinationName || keys > record.MaxKeyBytes ||
		len(c.ContentType) > record.MaxContentTypeBytes ||
		len(c.TraceParent) > record.MaxTraceParentBytes || len(c.Payload) > record.MaxPayloadBytes ||
		len(c.Attributes) > record.MaxAttributes || total > record.MaxAttributeBytes
}

func (m *Model) windowIsLegal(deliverAt, expireAt policy.Time) bool {
	if deliverAt > m.clock.Add(record.MaxHorizon) {
		return false
	}
	return expireAt == 0 || expireAt > m.clock && expireAt > deliverAt && expireAt <= m.clock.Add(record.MaxExpiry)
}

// remembers reports whether a message's idempotency key still deduplicates. It does until the idempotency window has
// passed and the message is terminal.
func (m *Model) remembers(id record.MessageID) bool {
	msg := m.messages[id]
	return msg.purged && m.clock <= msg.until ||
		!msg.removed && (!msg.current().state.Terminal() || m.clock <= msg.until)
}

func sameContent(a, b *command.Submit) bool {
	return bytes.Equal(a.Payload, b.Payload) && a.ContentType == b.ContentType &&
		slices.Equal(a.Attributes, b.Attributes) &&
		a.DeliverAt == b.DeliverAt && a.ExpireAt == b.ExpireAt && a.OrderingKey == b.OrderingKey
}

// reversible reports whether a cancel or reschedule must succeed now: the generation has not ended, and has no attempt
// that is in flight or UNKNOWN.
func (g *modelGeneration) reversible() bool {
	unknown, inFlight := g.open()
	return !g.state.Terminal() && unknown == 0 && inFlight == 0
}

func (m *Model) cancel(c *command.Cancel, r command.Result) {
	msg, _ := m.find(c.ID, 0)
	if msg == nil {
		m.mustReject("cancel", r)
		return
	}
	g := msg.current()
	may := g.reversible() && (c.Generation == 0 || c.Generation == g.number)
	if may != (r.Rejected == nil) {
		m.fail("cancel of %s-%d in %s: rejected %v (24, 25)", c.ID, g.number, g.state, r.Rejected)
		return
	}
	if may {
		g.state = record.StateCancelled
		g.touched = true
	}
}

func (m *Model) reschedule(e *command.Entry, ordinal uint32, c *command.Reschedule, r command.Result) {
	msg, _ := m.find(c.ID, 0)
	if msg == nil {
		m.mustReject("reschedule", r)
		return
	}
	for _, g := range msg.gens {
		if c.RequestID != "" && g.request == c.RequestID && !g.removed {
			if !r.Deduplicated || r.Ref.Generation != g.number {
				m.fail("reschedule %q of %s made generation %d already, answer %+v (3)", c.RequestID, c.ID, g.number, r)
			}
			return
		}
	}
	g := msg.current()
	if r.Rejected != nil {
		return
	}
	if !g.reversible() || c.Generation != 0 && c.Generation != g.number {
		m.fail("reschedule of %s-%d in %s was accepted (24, 25)", c.ID, g.number, g.state)
	}
	if r.Deduplicated || r.Ref.Generation != g.number+1 {
		m.fail("reschedule of %s-%d: answer %+v", c.ID, g.number, r)
		return
	}
	expireAt := c.ExpireAt
	if expireAt == 0 {
		expireAt = g.expireAt
	}
	g.state = record.StateSuperseded
	g.touched = true
	next := m.addGeneration(msg, g.pinned, c.DeliverAt, expireAt, e.Index, ordinal)
	next.request = c.RequestID
	next.replay = g.replay
	next.repeats = g.repeats
}

func (m *Model) mustReject(what string, r command.Result) {
	if r.Rejected == nil {
		m.fail("%s of a message that is not there was accepted: %+v", what, r)
	}
}
