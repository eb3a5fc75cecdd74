package streams

import (
	"encoding/binary"
	"fmt"

	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/internal/message"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// messageOf stores the message that a subscription makes of an entry, and returns its first generation, not yet begun.
// If shared is set, the message refers to the entry's payload instead of copying it.
func (t *Tx) messageOf(
	from *record.Cursor, e *record.StreamEntry, c *command.Submit, d *record.Destination, l *record.LaneRecord,
	shared *message.SharedPayload,
) (*record.Message, *record.Generation, error) {
	c.ID = t.NextMessageID()
	return t.namedMessageOf(from, e, c, d, l, shared)
}

// NextMessageID returns the ID of the next message that is made of an entry.
func (t *Tx) NextMessageID() record.MessageID {
	// The counter is unique, and it orders the messages of one command, which share their position in the log.
	serial := [10]byte{record.SerialMarker, record.SerialMarker}
	binary.BigEndian.PutUint64(serial[2:], t.Meta.Submitted)
	return record.NewMessageID(t.Workspace.Incarnation, t.Workspace.Shard, query.Millis(t.Now), serial)
}

// namedMessageOf is messageOf for a Submit that already has its ID.
func (t *Tx) namedMessageOf(
	from *record.Cursor, e *record.StreamEntry, c *command.Submit, d *record.Destination, l *record.LaneRecord,
	shared *message.SharedPayload,
) (*record.Message, *record.Generation, error) {
	c.Namespace = l.Namespace
	c.Destination = l.Destination
	c.Slot = l.Slot
	source := &record.Source{
		Subscription: from.Key,
		Entry:        stream.EntryID{Partition: from.Partition, Offset: e.Offset},
		PublishedAt:  e.At,
		EventType:    e.EventType,
		Origin:       e.Origin,
	}
	m, g, err := t.NewMessage(c, d, l, source, shared)
	if err != nil {
		return nil, nil, err
	}
	if e.Offset <= from.Repeats {
		g.PossibleDuplicate = true
		g.OriginID = from.SeekID
	}
	g.PossibleDuplicate = g.PossibleDuplicate || e.Repeated
	return m, g, t.State.Set(record.EntryMessageKey(t.KeyBuf(), m), record.IDTail(t.RecordBuf(), m.ID))
}

// entryOfMessage rebuilds the entry that a message was made of.
func entryOfMessage(m *record.Message, r record.Reader) (e *record.StreamEntry, err error) {
	s := m.Source
	if s == nil {
		return nil, fmt.Errorf("%w: %s is in a group's lane and has no entry", record.ErrCorrupt, m.ID)
	}
	e = &record.StreamEntry{
		Offset:      s.Entry.Offset,
		At:          s.PublishedAt,
		OrderingKey: m.OrderingKey,
		ContentType: m.ContentType,
		Labels: stream.Labels{
			EventType:  s.EventType,
			Origin:     s.Origin,
			Attributes: record.CastAttributes[stream.Attribute](m.Attributes),
		},
		TraceParent: m.TraceParent,
		TraceState:  m.TraceState,
		Given:       m.Given,
	}
	e.Payload, err = query.PayloadOf(m, r)
	e.PayloadBytes = uint64(len(e.Payload)) // an erased message keeps the size and not the bytes
	return e, err
}
