package message

import (
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/shard/record"
)

// SharedPayload describes the payload of a stream entry that a new message shares.
type SharedPayload struct {
	Partition uint32 // the ID of the entry's partition
	Bytes     uint64
	Slice     record.Slice
}

// Sharing returns how a message shares the payload of an entry.
func Sharing(p *record.Partition, e *record.StreamEntry) *SharedPayload {
	return &SharedPayload{Partition: p.ID, Bytes: e.PayloadBytes, Slice: e.Slice}
}

// StorePayload gives a message its own payload. The caller saves the message.
func (t *Tx) StorePayload(m *record.Message, payload []byte) error {
	if len(payload) <= record.SmallPayload {
		m.Small = payload
		return nil
	}
	return t.State.Set(record.PayloadKey(t.KeyBuf(), m.ID.Local()), payload)
}

// DeliveredPlace returns a delivered generation's position in its lane's terminal index.
func DeliveredPlace(id record.MessageID, g *record.Generation) string {
	key := record.TerminalKey(nil, g, id.Local())
	return string(key[len(key)-record.TerminalPlaceLen:])
}

// DropPayload removes the payload of a delivered generation. It keeps a payload that a later generation or an export
// needs, or that a group shares with a stored entry. Any other message that shares its payload only stops sharing.
func (t *Tx) DropPayload(ref record.Ref) (dropped bool, err error) {
	m, err := t.ExistingMessage(ref.ID)
	if err != nil {
		return false, err
	}
	if m.Current != ref.Generation || m.PayloadRemovedAt != 0 {
		return false, nil
	}
	if m.SharedIn != 0 && stream.IsSubscription(m.Destination) {
		if _, moved, err := t.movedPayload(m); err != nil || moved == nil {
			return false, err
		}
	}
	if held, err := ExportHeld(t.State, m); err != nil || held {
		return false, err
	}
	if m.PayloadBytes > record.SmallPayload && record.OwnsPayload(m) {
		if err := t.State.Delete(record.PayloadKey(t.KeyBuf(), m.ID.Local())); err != nil {
			return false, err
		}
	}
	if err := t.NoteUnshared(m); err != nil {
		return false, err
	}
	if err := t.dropQuotations(m); err != nil {
		return false, err
	}
	was := record.ContentBytes(m)
	m.Small = nil
	m.SharedIn = 0
	m.PayloadRemovedAt = t.Now
	t.Rewritten += len(record.EncodeMessage(t.RecordBuf(), m))
	return true, t.SaveContent(m, was)
}

// ExportHeld reports whether an earlier generation of a delivered message waits for its export, which sends the
// payload.
func ExportHeld(r record.Reader, m *record.Message) (held bool, err error) {
	if m.Kept == 1 {
		return false, nil
	}
	prefix := record.NewKey(record.KeyExport).Local(m.ID.Local())
	err = record.ScanRecords(r, prefix, record.PrefixEnd(prefix), record.DecodeExport,
		func(x *record.Export) (bool, error) {
			held = x.State.Held()
			return !held, nil
		})
	return held, err
}

// dropExportedPayload removes a payload that DropPayloads had to leave for an export, once that is settled.
func (t *Tx) dropExportedPayload(x *record.Export) error {
	if x.State.Held() || !t.Follows(rules.PayloadRetention) {
		return nil
	}
	l, err := t.Peek(x.Source)
	if err != nil || l.PayloadsThrough == "" {
		return err
	}
	m, err := t.ExistingMessage(x.ID)
	if err != nil {
		return err
	}
	g, err := t.Current(m)
	if err != nil || g.State != record.StateDelivered || DeliveredPlace(m.ID, g) > l.PayloadsThrough {
		return err
	}
	_, err = t.DropPayload(record.Ref{ID: m.ID, Generation: m.Current})
	return err
}
