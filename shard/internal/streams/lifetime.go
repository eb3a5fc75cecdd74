package streams

import (
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
)

// The lifetime of a group's message runs from the time at which the message could first be leased. An entry becomes a
// message only when a read reaches it, so from apply version 13 that read subtracts the time that the entry has waited.

// StartLifetimes lets the lifetimes of a group's unread entries begin no earlier than now.
func (t *Tx) StartLifetimes(c *record.Cursor) {
	if c.Type == stream.Group && t.Follows(rules.UnreadEntriesExpire) {
		c.ReadableSince = t.Now
	}
}

// isPast reports whether an expire_at is set and has been reached.
func (t *Tx) isPast(expireAt policy.Time) bool { return expireAt != 0 && expireAt <= t.Now }

// expireUnread ends a new message whose time was over before the read. head is false if the message has to wait
// behind its ordering key instead.
func (w *leasing) expireUnread(m *record.Message, g *record.Generation) (head bool, err error) {
	c := w.Cursor
	before := *c
	if err := w.BeginGeneration(m, g, nil); err != nil {
		return false, err
	}
	if g.Ordered && !g.OrderHead {
		return false, nil
	}
	err = w.expire(record.Ref{ID: m.ID, Generation: g.Number})
	// The message could never be leased, so it must not count as due. Nor must its expiry restart the lifetime of the
	// next entry with its ordering key.
	c.KeyReleased = before.KeyReleased
	c.ReleasedKey = before.ReleasedKey
	c.DueFrom = before.DueFrom
	return true, err
}

// expire ends a generation whose deadline has passed, and charges its export to the log entry's budget.
func (w *leasing) expire(ref record.Ref) error {
	if w.Limits.ExportTo != "" {
		w.Streams.Budget -= exportCost
	}
	_, err := w.Expire(&command.Expire{ID: ref.ID, Generation: ref.Generation})
	return err
}
