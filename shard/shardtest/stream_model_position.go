package shardtest

import (
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/shard"
)

// The positions of event_store and push subscriptions.

func (m *StreamModel) own(cmd *shard.Own, res *shard.Result) *shard.Rejection {
	c := m.live(cmd.Part, stream.EventStore)
	switch {
	case c == nil:
		return shard.ErrSubscriptionNotFound
	case cmd.Offset > c.of.head():
		return shard.ErrOffsetOutOfRange
	case c.owner != nil && c.owner.Token == cmd.Token:
	case !cmd.Claim:
		return shard.ErrNotOwner
	case c.Partition == 0 && (m.now >= c.ownedUntil || cmd.Consumer != "" && cmd.Consumer == c.owner.Consumer):
		c.owner, c.fence = cmd, c.fence+1
	case c.Partition > 0 && cmd.Fence > c.fence:
		c.owner, c.fence = cmd, cmd.Fence
	default:
		return shard.ErrAlreadyOwned
	}
	released := cmd.Release || !cmd.Claim && c.ownedUntil == 0
	if c.offset, c.ownedUntil = max(c.offset, cmd.Offset), m.now.Add(m.newest[c.Key].Timeout); released {
		c.ownedUntil = 0
	}
	agree(m, "fence", res.Stream.Fence, c.fence)
	return nil
}

func (m *StreamModel) relay(cmd *shard.Relay, res *shard.Result) (rej *shard.Rejection) {
	c := m.cursors[cmd.Part]
	if cmd.Seeks > c.markSeeks && cmd.After == 0 {
		c.mark, c.markSeeks = 0, cmd.Seeks
	}
	if cmd.Seeks != c.markSeeks || cmd.After > c.mark {
		m.Seen["stale batch"]++
		return shard.ErrStale
	}
	for _, e := range cmd.Entries {
		if e.Offset <= c.mark {
			m.Seen["relayed again"]++
		} else if m.pushed == m.newest[cmd.Destination].Limits.MaxPending {
			rej = shard.ErrBacklogFull
		} else {
			m.newMessage(c, e, max(cmd.Repeats, c.highestMark))
			c.mark, c.highestMark, m.pushed = e.Offset, max(c.highestMark, e.Offset), m.pushed+1
		}
	}
	agree(m, "mark", res.Stream.Mark, c.mark)
	return rej
}

func (m *StreamModel) saveRelay(cmd *shard.SaveRelay) *shard.Rejection {
	p := m.partitions[cmd.Part]
	if p == nil || p.deleted {
		return shard.ErrStreamNotFound
	} else if cmd.Term != m.term {
		return shard.ErrStale
	}
	for _, u := range cmd.Cursors {
		if c := m.live(Part(u.Key, cmd.Partition), stream.Push); c != nil && c.seeks == u.Seeks {
			c.offset = max(c.offset, min(u.Offset, p.head()))
			c.following = u.Following && c.offset >= p.relayed
		}
	}
	p.relayed = max(p.relayed, min(cmd.Through, p.head()))
	for _, c := range p.cursors {
		if c.following {
			c.offset = max(c.offset, p.relayed)
		}
	}
	return nil
}
