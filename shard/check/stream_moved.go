package check

import (
	"fmt"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// noteFreed notes for each partition which payloads may have been moved out of their entries.
func (c *checker) noteFreed() {
	c.fail(query.ScanPartitions(c.r, func(p *record.Partition) (bool, error) {
		c.freed[p.ID] = p.Freed
		return true, nil
	}))
}

// movedPayloads recounts a partition's moved payloads, and adds them to the totals.
func (c *checker) movedPayloads(p *record.Partition, totals *streamTotals) {
	var n, size uint64
	prefix := record.KeyInPartition(p, nil, record.KeyMovedPayload)
	c.scan(prefix, func(k, v []byte) {
		if len(k) != len(prefix)+8 {
			c.fail(fmt.Errorf("%w: key of a moved payload has %d bytes", record.ErrCorrupt, len(k)))
			return
		}
		moved, err := record.DecodeMovedPayload(v)
		if c.fail(err) {
			return
		}
		n++
		size += moved.Bytes
		if moved.Bytes > record.SmallPayload {
			totals.payloads++
		}
		c.movedPayload(p, record.Uint64At(k[len(prefix):]), moved)
	})
	totals.moved += n
	if n != p.Moved || size != p.MovedBytes {
		c.report("%v: has %d moved payloads of %d bytes; recount %d, %d", p.Part,
			p.Moved, p.MovedBytes, n, size)
	}
}

// movedPayload recounts the messages that share one moved payload. The check of each message compares the bytes.
func (c *checker) movedPayload(p *record.Partition, offset uint64, moved *record.MovedPayload) {
	if offset > p.Freed || !c.version.Has(rules.MovedPayloads) {
		c.report("%v: the payload of entry %d is moved too early", p.Part, offset)
	}
	var sharers uint64
	prefix := record.EntryMessagePrefix(nil, p.Part, offset)
	c.scan(prefix, func(k, _ []byte) {
		var id record.LocalID
		copy(id[:], k[len(prefix):])
		m := c.read(record.GetRecord(c.r, record.MessageKey(nil, id), record.DecodeMessage))
		if m != nil && m.SharedIn == p.ID && max(m.PayloadBytes, m.Slice.Of) == moved.Bytes {
			sharers++
		}
	})
	if sharers != moved.Sharers || sharers == 0 {
		c.report("%v: %d messages share the moved payload of entry %d; recount %d", p.Part,
			moved.Sharers, offset, sharers)
	}
}

// sharing checks that something keeps the payload that a message shares: its entry, or a count.
func (c *checker) sharing(m *record.Message) {
	if m.SharedIn == 0 {
		return
	}
	p := &record.Partition{ID: m.SharedIn}
	offset := m.Source.Entry.Offset
	e := c.read(query.StoredEntry(p, c.r, offset))
	key := record.KeyInPartition(p, nil, record.KeyMovedPayload).U64(offset)
	c.has("moved payload", record.Ref{ID: m.ID, Generation: m.Current}, key, e == nil)
}
