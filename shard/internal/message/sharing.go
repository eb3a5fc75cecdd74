package message

import (
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/shard/internal/txn"
	"github.com/sealane/sealane/shard/record"
)

// EndSharing must be called once, before a message loses its payload or is removed. If the message shares a moved
// payload, EndSharing lowers the count of that payload, and deletes the payload with its last message.
func (t *Tx) EndSharing(m *record.Message) error {
	h, moved, err := t.movedPayload(m)
	if err != nil || moved == nil {
		return err
	}
	p, offset := h.Partition, m.Source.Entry.Offset
	key := record.KeyInPartition(p, t.KeyBuf(), record.KeyMovedPayload).U64(offset)
	moved.Sharers--
	if moved.Sharers > 0 {
		encoded := record.EncodeMovedPayload(t.RecordBuf(), moved)
		t.Rewritten += len(encoded)
		return t.State.Set(key, encoded)
	}
	p.Moved--
	p.MovedBytes -= moved.Bytes
	h.Dirty = true
	if err := t.State.Delete(key); err != nil || moved.Bytes <= record.SmallPayload {
		return err
	}
	return t.State.Delete(record.KeyInPartition(p, t.KeyBuf(), record.KeyEntryPayload).U64(offset))
}

// movedPayload returns the moved payload that a message shares, with its partition. The payload is nil if the message
// shares none, or shares that of a stored entry.
func (t *Tx) movedPayload(m *record.Message) (*txn.CachedPart, *record.MovedPayload, error) {
	if m.SharedIn == 0 || !t.Follows(rules.MovedPayloads) {
		return nil, nil, nil
	}
	h, err := t.SourcePartition(m)
	if err != nil {
		return nil, nil, err
	}
	p, offset := h.Partition, m.Source.Entry.Offset
	if !MayBeMoved(p, offset) {
		return nil, nil, nil
	}
	moved, err := record.GetMovedPayload(t.State, p, offset)
	return h, moved, err
}

// MayBeMoved reports whether the entry at an offset can have left a moved payload. p may be nil.
func MayBeMoved(p *record.Partition, offset uint64) bool {
	return p != nil && p.Moved > 0 && offset <= p.Freed
}

// SourcePartition holds the partition of the entry that a message was made of. Its Partition is nil in other shards.
func (t *Tx) SourcePartition(m *record.Message) (*txn.CachedPart, error) {
	return t.Part(SourcePart(m))
}

// SourcePart names the partition of the entry that a message was made of.
func SourcePart(m *record.Message) record.Part {
	key := stream.Of(m.Source.Subscription)
	return record.Part{Namespace: m.Namespace, Key: key, Partition: m.Source.Entry.Partition}
}

// NoteUnshared is EndSharing for retention and purges. Before apply version 11 an endpoint's message may keep a trimmed
// entry, so the partition's leader is told, which can then free that entry without polling.
func (t *Tx) NoteUnshared(m *record.Message) error {
	if t.Follows(rules.MovedPayloads) {
		return t.EndSharing(m)
	}
	if m.SharedIn == 0 || stream.IsSubscription(m.Destination) {
		return nil
	}
	h, err := t.SourcePartition(m)
	if err == nil && h.Partition != nil && m.Source.Entry.Offset <= h.Partition.Trimmed {
		h.Announce = true
	}
	return err
}
