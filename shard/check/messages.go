package check

import (
	"bytes"
	"crypto/sha256"

	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/internal/control"
	"github.com/sealane/sealane/shard/internal/message"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// messages checks that every message has its payload, its listing entry and its generations.
func (c *checker) messages() {
	c.eachRecord(record.KeyMessage, record.DecodeMessage, func(_ []byte, m *record.Message) {
		ref := record.Ref{ID: m.ID, Generation: m.Current}
		id := m.ID.Local()
		c.tally(m)
		c.content(m)
		c.indexed("lane message", ref, record.LaneMessageKey(nil, m.Lane, id))
		c.has("generation", ref, record.GenerationKey(nil, id, m.Current), true)
		c.findable(m)
		if m.Source != nil {
			c.indexed("message of an entry", ref, record.EntryMessageKey(nil, m))
		}
		if !m.Given.IsZero() {
			c.indexed("message of a given ID", ref, record.GivenMessageKey(nil, m))
		}
		if kept := c.count(record.GenerationPrefix(id)); kept != uint64(m.Kept) {
			c.report("%s: keeps %d generations, recount %d", m.ID, m.Kept, kept)
		}
	})
}

// tally adds a message to the recount of its lane's tally.
func (c *checker) tally(m *record.Message) {
	t := c.tallies[m.Lane]
	if t == nil {
		l := c.lane(m.Lane)
		t = &record.Tally{Complete: l.Tally.Complete, Through: l.Tally.Through}
		c.tallies[m.Lane] = t
	}
	if t.Covers(m.ID.Local()) {
		t.Messages++
		t.Bytes += record.ContentBytes(m)
	}
}

// content checks a message's payload, wherever it is kept.
func (c *checker) content(m *record.Message) {
	lookUp := func() {
		c.payload(m)
		c.sharing(m)
	}
	partition := m.SharedIn
	if partition == 0 || m.ErasedAt != 0 || m.PayloadRemovedAt != 0 || m.Source.Entry.Offset <= c.freed[partition] ||
		m.Slice != (record.Slice{}) {
		lookUp()
		return
	}
	c.expect(entryHasPayload(partition, m.Source.Entry.Offset, m.PayloadBytes, m.PayloadHash), lookUp)
}

// payload checks that a message has the payload that was accepted, or that its payload could be removed and is gone.
func (c *checker) payload(m *record.Message) {
	if m.ErasedAt != 0 {
		c.erasedMessage(m)
		return
	}
	if m.PayloadRemovedAt == 0 {
		p, err := query.PayloadOf(m, c.r)
		if c.unreadable(err) || uint64(len(p)) != m.PayloadBytes || sha256.Sum256(p) != m.PayloadHash {
			c.report("%s: payload is missing or not what was accepted", m.ID)
		}
		return
	}
	ref := record.Ref{ID: m.ID, Generation: m.Current}
	g := c.read(query.GetGeneration(c.r, ref))
	exporting := c.read(message.ExportHeld(c.r, m))
	if g == nil || g.State != record.StateDelivered || exporting || len(m.Small) > 0 {
		c.report("%s: payload is marked as removed, but is needed or still there", m.ID)
	}
	c.has("removed payload", ref, record.PayloadKey(nil, m.ID.Local()), false)
}

// erasedMessage checks that an erased message has no content, and that nothing can send it.
func (c *checker) erasedMessage(m *record.Message) {
	// Erasing a copy again must change nothing.
	blank := *m
	if m.Source != nil {
		blank.Source = new(*m.Source)
	}
	control.EraseContent(&blank, m.ErasedAt, m.KeyHash)
	if !bytes.Equal(record.EncodeMessage(nil, &blank), record.EncodeMessage(nil, m)) {
		c.report("%s: is erased and has content", m.ID)
	}
	ref := record.Ref{ID: m.ID, Generation: m.Current}
	g := c.read(query.GetGeneration(c.r, ref))
	exporting := c.read(command.AnyKey(c.r, record.NewKey(record.KeyExportBody).Local(m.ID.Local())))
	stopped := g != nil && g.Erased && g.Work == record.WorkNone && (g.State.Terminal() || g.OpenInFlight > 0)
	if !stopped || exporting {
		c.report("%s: is erased and may still be sent", m.ID)
	}
	c.has("erased payload", ref, record.PayloadKey(nil, m.ID.Local()), false)
}

// findable checks that a message can be found by its idempotency key and its time, as far as the indexes cover it.
func (c *checker) findable(m *record.Message) {
	ref := record.Ref{ID: m.ID, Generation: m.Current}
	if m.KeyIndexed {
		c.indexed("message by key", ref, record.MessageByKey(nil, m))
	}
	l := c.lane(m.Lane)
	if !query.ListingCovers(l.Listing, m.ID) {
		return
	}
	if query.IDSkew(m) >= l.Listing.Skew {
		c.report("%s: accepted %d ms from the time of its id, its lane records %d", m.ID, query.IDSkew(m),
			l.Listing.Skew)
	}
	if record.ShownKey(m) == "" || m.KeyIndexed {
		return
	}
	key := record.DedupKey(nil, l.Namespace, l.Destination, "", m.IdempotencyKey)
	c.expect(dedupNames(key, m.ID), func() {
		if c.read(query.KeyHolder(c.r, l, m.IdempotencyKey)) != m.ID {
			c.report("%s: cannot be found by its idempotency key", m.ID)
		}
	})
}

// keyIndex checks that every entry of the index by key has its message.
func (c *checker) keyIndex() {
	c.each(record.KeyMessageByKey, func(k, v []byte) {
		id, err := record.IDFromTail(k[max(len(k)-len(record.LocalID{}), 0):], v)
		if c.fail(err) {
			return
		}
		c.indexed("message of an indexed key", record.Ref{ID: id}, record.MessageKey(nil, id.Local()))
	})
}

// dedup checks that each idempotency record names a message, or a tombstone that answers for the key.
func (c *checker) dedup() {
	c.each(record.KeyDedup, func(k, v []byte) {
		id, _, err := record.DecodeDedup(v)
		if c.fail(err) {
			return
		}
		c.expect(messageHas(k, id), func() {
			if stone := c.read(query.GetTombstone(c.r, id)); stone == nil || string(stone.Key) != string(k) {
				c.has("message of a dedup record", record.Ref{ID: id}, record.MessageKey(nil, id.Local()), true)
			}
		})
	})
}
