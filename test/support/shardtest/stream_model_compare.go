package shardtest

import (
	"cmp"
	"fmt"

	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

func (m *StreamModel) compare(r record.Reader) error {
	meta, err := record.ReadMeta(r)
	agree(m, "messages made", meta.Submitted, m.made)
	if !m.ok(err) {
		return m.err
	}
	for _, v := range m.messages {
		m.compareMessage(r, v)
		if m.err != nil {
			return fmt.Errorf("%s, entry %d of %v: %w", v.id, v.entry.Offset, v.group.Part, m.err)
		}
	}
	for name, p := range m.partitions {
		m.comparePartition(r, name, p)
		if m.err != nil {
			return fmt.Errorf("%v: %w", name, m.err)
		}
	}
	return nil
}

func (m *StreamModel) comparePartition(r record.Reader, name record.Part, want *refPartition) {
	p, err := query.OpenPartition(r, name)
	agree(m, "deleted", p == nil, want.deleted)
	if want.deleted || !m.ok(err) {
		return
	}
	agree(m, "head, trimmed, bytes, dropped", [...]uint64{p.Head, p.Trimmed, p.Bytes, p.DroppedUnread},
		[...]uint64{want.head(), want.trimmed, want.bytes(), want.dropped})
	if p.Moved > 0 {
		m.Seen["moved payload"]++
	}
	for _, c := range want.cursors {
		have, err := record.GetCursor(r, c.Part)
		agree(m, "cursor deleted", have == nil, c.deleted)
		if m.ok(err) && have != nil {
			agree(m, "position", have.Position(p), c.offset)
			agree(m, "totals", have.Totals, c.totals)
		}
	}
	if m.unpredictable(want) {
		return
	}
	through, rule := m.trimmable(want)
	if plan, err := query.PlanTrim(r, p, m.now, record.MaxTrim); m.ok(err) {
		agree(m, "retention: "+rule, plan.Through, max(through, want.trimmed))
		m.Seen["retention: "+rule]++
	}
}

func (m *StreamModel) compareMessage(r record.Reader, want *refMessage) {
	if want.group.closed {
		return
	}
	v, err := query.GetMessage(r, want.id, true)
	agree(m, "exists", v != nil, true)
	if !m.ok(err) {
		return
	}
	agree(m, "offset", v.Message.Source.Entry.Offset, want.entry.Offset)
	payload := want.entry.Payload
	if want.group.Type == stream.Push {
		agree(m, "possible duplicate", v.Generations[0].Generation.PossibleDuplicate, want.repeated)
		agree(m, "payload of a pending message removed", v.Message.PayloadRemovedAt, 0)
		if p := want.group.of; want.shares && !p.deleted && want.entry.Offset <= p.trimmed {
			m.Seen[fmt.Sprint("trimmed, shared ", v.Message.SharedIn != 0)]++
		}
	} else {
		agree(m, "generations", len(v.Generations), len(want.generations))
		if want.current().discarded {
			payload = nil
		}
	}
	if v.Message.PayloadRemovedAt != 0 {
		m.payloadRemoved(want)
		payload = nil
	}
	agree(m, "payload", string(v.Payload), string(payload))
	for i := 0; i < len(want.generations) && m.err == nil; i++ {
		m.compareGeneration(&v.Generations[i], want.generations[i])
	}
}

// payloadRemoved checks that a message could lose its payload: it was acked, and its entry was trimmed long enough ago.
func (m *StreamModel) payloadRemoved(v *refMessage) {
	c, offset := v.group, v.entry.Offset
	over := c.of.deleted || offset <= c.of.trimmed && (c.deleted || c.of.trimmedAt[offset-1].Add(c.life) <= m.now)
	agree(m, "payload may be removed", over && v.current().end == record.StateDelivered, true)
	m.Seen["payload removed"]++
}

func (m *StreamModel) compareGeneration(v *query.GenerationView, want *refGeneration) {
	g := v.Generation
	if g.State.Terminal() || want.end != 0 {
		agree(m, "end", g.State, want.end)
	} else {
		agree(m, "deadline", g.Deadline, want.deadline)
		if !g.Ordered || g.OrderHead {
			agree(m, "due", cmp.Or(g.NextAt, policy.MaxTime), want.due)
		}
	}
	if g.Ordered && want.leased() {
		agree(m, "a lease holds its ordering key", g.OrderHead, true)
	}
	if v.DeadLetter != nil && !want.permanent {
		agree(m, "retry count", v.DeadLetter.RetryCount, max(want.used, 1)-1)
	}
	agree(m, "attempts", len(v.Attempts), len(want.leases))
	for i := 0; i < len(want.leases) && m.err == nil; i++ {
		agree(m, "side effect", v.Attempts[i].SideEffect, want.leases[i].effect)
		agree(m, "end of a lease", v.Attempts[i].Deadline, want.leases[i].until)
	}
}
