package shardtest

import (
	"cmp"
	"slices"

	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
)

// The positions of event_store and push subscriptions.

func (m *StreamModel) own(cmd *command.Own, res *command.Result) *record.Rejection {
	c := m.live(cmd.Part, stream.EventStore)
	switch {
	case c == nil:
		return record.ErrSubscriptionNotFound
	case cmd.Offset > c.of.head():
		return record.ErrOffsetOutOfRange
	case c.owner != nil && c.owner.Token == cmd.Token:
	case !cmd.Claim:
		return record.ErrNotOwner
	case c.Partition == 0 && (m.now >= c.ownedUntil || cmd.Consumer != "" && cmd.Consumer == c.owner.Consumer):
		c.owner = cmd
		c.fence = c.fence + 1
	case c.Partition > 0 && cmd.Fence > c.fence:
		c.owner = cmd
		c.fence = cmd.Fence
	default:
		return record.ErrAlreadyOwned
	}
	released := cmd.Release || !cmd.Claim && c.ownedUntil == 0
	c.offset = max(c.offset, cmd.Offset)
	c.ownedUntil = m.now.Add(m.newest[c.Key].Timeout)
	if released {
		c.ownedUntil = 0
	}
	agree(m, "fence", res.Stream.Fence, c.fence)
	return nil
}

func (m *StreamModel) relay(cmd *command.Relay, res *command.Result) (rej *record.Rejection) {
	c := m.cursors[cmd.Part]
	if cmd.Seeks > c.markSeeks && cmd.After == 0 {
		c.mark = 0
		c.markSeeks = cmd.Seeks
	}
	if cmd.Seeks != c.markSeeks || cmd.After > c.mark {
		m.Seen["stale batch"]++
		return record.ErrStale
	}
	entries := slices.Clone(cmd.Entries)
	repeats := max(cmd.Repeats, c.highestMark)
	for _, offset := range cmd.Offsets {
		switch {
		case c.of.deleted:
			return record.ErrStreamNotFound
		case offset <= c.of.trimmed:
			c.moveMark(offset)
		default:
			entries = append(entries, c.of.entries[offset-1])
		}
	}
	for _, e := range entries {
		if e.Offset <= c.mark {
			m.Seen["relayed again"]++
		} else if !m.push(c, e, repeats, len(cmd.Offsets) > 0) {
			rej = record.ErrBacklogFull
		}
	}
	agree(m, "mark", res.Stream.Mark, c.mark)
	return rej
}

func (c *refCursor) moveMark(offset uint64) {
	c.mark = max(c.mark, offset)
	c.highestMark = max(c.highestMark, offset)
}

// push makes a message of an entry, unless the lane is full.
func (m *StreamModel) push(c *refCursor, e record.StreamEntry, repeats uint64, shares bool) bool {
	if m.pushed == m.newest[c.Destination].Limits.MaxPending {
		return false
	}
	m.newMessage(c, e, repeats).shares = shares
	m.pushed++
	c.moveMark(e.Offset)
	return true
}

// fanOut models how a publish relays its entry at once to the endpoints in the same shard.
func (m *StreamModel) fanOut(p *refPartition, e record.StreamEntry) {
	if len(p.endpoints) == 0 || p.relayed != e.Offset-1 {
		return
	}
	for _, c := range p.endpoints {
		if !c.following {
			return
		}
		if !c.Filter.Matches(e.Labels) {
			continue
		}
		if !m.push(c, e, max(c.repeats, c.highestMark), true) {
			m.Seen["publish to a full lane"]++
			return
		}
		c.markSeeks = c.seeks
		m.Seen["relayed by a publish"]++
	}
	p.relayed = e.Offset
	for _, c := range p.endpoints {
		c.offset = e.Offset
	}
}

// listEndpoints models SaveRelay.Local: a publish relays its entry at once only if all push subscriptions of the
// partition send to endpoints in the same shard.
func (p *refPartition) listEndpoints(local []string) {
	p.endpoints = slices.DeleteFunc(slices.Clone(p.cursors), func(c *refCursor) bool {
		return c.deleted || c.Type != stream.Push
	})
	slices.SortFunc(p.endpoints, func(a, b *refCursor) int { return cmp.Compare(a.Key, b.Key) })
	if slices.ContainsFunc(p.endpoints, func(c *refCursor) bool { return !slices.Contains(local, c.Key) }) {
		p.endpoints = nil
	}
}

func (m *StreamModel) saveRelay(cmd *command.SaveRelay) *record.Rejection {
	p := m.partitions[cmd.Part]
	if p == nil || p.deleted {
		return record.ErrStreamNotFound
	} else if cmd.Term != m.term {
		return record.ErrStale
	}
	for _, u := range cmd.Cursors {
		if c := m.live(Part(u.Key, cmd.Partition), stream.Push); c != nil && c.seeks == u.Seeks {
			c.offset = max(c.offset, min(u.Offset, p.head()))
			c.following = u.Following && c.offset >= p.relayed
		}
	}
	if len(cmd.Local) > 0 {
		p.listEndpoints(cmd.Local)
	}
	p.relayed = max(p.relayed, min(cmd.Through, p.head()))
	for _, c := range p.cursors {
		if c.following {
			c.offset = max(c.offset, p.relayed)
		}
	}
	return nil
}
