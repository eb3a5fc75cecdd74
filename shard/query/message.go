package query

import (
	"fmt"

	"github.com/sealane/sealane/shard/record"
)

// MessageView is everything a shard knows of one message. Times are on the shard clock.
type MessageView struct {
	Message     *record.Message
	Generations []GenerationView // oldest first
	Payload     []byte           // only when asked for, and unless Message.PayloadRemovedAt is set
}

// GenerationView is one generation with its ledger.
type GenerationView struct {
	Generation *record.Generation
	Attempts   []*record.Attempt  // by number
	DeadLetter *record.DeadLetter // for DEAD_LETTERED and EXPIRED
	Export     *record.Export     // of the dead letter; nil where none is configured
}

// GetMessage reads a message with all generations and attempts that are kept. A nil view without an error means that
// there is none.
func GetMessage(r record.Reader, id record.MessageID, withPayload bool) (*MessageView, error) {
	m, err := LoadMessage(r, id)
	if err != nil || m == nil {
		return nil, err
	}
	v := &MessageView{Message: m}
	if v.Generations, err = generationViews(r, m); err != nil {
		return nil, err
	}
	if withPayload {
		if v.Payload, err = PayloadOf(m, r); err != nil {
			return nil, err
		}
	}
	return v, nil
}

func generationViews(r record.Reader, m *record.Message) (views []GenerationView, err error) {
	if m.Current == 1 { // most messages are one record with its only attempt, and a scan costs several reads
		g, err := GetGeneration(r, record.Ref{ID: m.ID, Generation: 1})
		if err != nil {
			return nil, err
		}
		if g != nil && record.ContainsAttempt(g, 1) && !record.IsFailure(g.State) {
			return []GenerationView{{Generation: g, Attempts: []*record.Attempt{g.Newest}}}, nil
		}
	}
	prefix := record.GenerationPrefix(m.ID.Local()) // a scan, because few of many generations may be kept
	end := record.PrefixEnd(prefix)
	err = record.ScanRecords(r, prefix, end, record.DecodeGeneration, func(g *record.Generation) (bool, error) {
		v, err := generationView(r, m.ID, g)
		views = append(views, v)
		return true, err
	})
	return views, err
}

// GetLedger reads one generation with its attempts; ok is false where there is none.
func GetLedger(r record.Reader, ref record.Ref) (v GenerationView, ok bool, err error) {
	g, err := GetGeneration(r, ref)
	if err != nil || g == nil {
		return GenerationView{}, false, err
	}
	v, err = generationView(r, ref.ID, g)
	return v, err == nil, err
}

func generationView(r record.Reader, id record.MessageID, g *record.Generation) (GenerationView, error) {
	v := GenerationView{Generation: g}
	prefix := record.AttemptPrefix(id.Local(), g.Number)
	err := r.Scan(prefix, record.PrefixEnd(prefix), false, func(_, b []byte) (bool, error) {
		a, err := record.DecodeAttempt(b)
		v.Attempts = append(v.Attempts, a)
		return true, err
	})
	if err != nil {
		return v, err
	}
	if g.Newest != nil {
		v.Attempts = append(v.Attempts, g.Newest)
	}
	if g.State == record.StateDeadLettered || g.State == record.StateExpired {
		if v.DeadLetter, err = GetDeadLetter(r, record.Ref{ID: id, Generation: g.Number}); err != nil {
			return v, err
		}
		v.Export, err = record.GetExport(r, record.Ref{ID: id, Generation: g.Number})
	}
	return v, err
}

// LoadMessage reads a message, or derives it from its row; nil if there is none.
func LoadMessage(r record.Reader, id record.MessageID) (*record.Message, error) {
	m, err := record.StoredMessage(r, nil, id)
	if err != nil {
		return nil, err
	}
	if m == nil {
		m, _, err = LoadRow(r, id.Local())
	}
	if err != nil || m == nil || m.ID != id {
		return nil, err
	}
	return m, nil
}

// LoadGeneration is LoadMessage for a generation.
func LoadGeneration(r record.Reader, id record.LocalID, number uint32) (*record.Generation, error) {
	b, ok, err := r.Get(record.GenerationKey(nil, id, number))
	if err != nil {
		return nil, err
	}
	if !ok && number == 1 {
		_, g, err := LoadRow(r, id)
		return g, err
	}
	if !ok {
		return nil, nil
	}
	return record.DecodeGeneration(b)
}

// Load reads a generation and its message. Either is nil if it is missing.
func Load(r record.Reader, ref record.Ref) (*record.Message, *record.Generation, error) {
	m, err := LoadMessage(r, ref.ID)
	if err != nil {
		return nil, nil, err
	}
	g, err := GetGeneration(r, ref)
	return m, g, err
}

// GetGeneration reads one generation, nil if there is none.
func GetGeneration(r record.Reader, ref record.Ref) (*record.Generation, error) {
	return LoadGeneration(r, ref.ID.Local(), ref.Generation)
}

// GetDeadLetter reads the record of a dead letter or an expired generation, nil if there is none.
func GetDeadLetter(r record.Reader, ref record.Ref) (*record.DeadLetter, error) {
	return record.GetRecord(r, record.DeadLetterKey(ref.ID.Local(), ref.Generation), record.DecodeDeadLetter)
}

// GetTombstone reads what stayed of a removed message, nil if nothing did.
func GetTombstone(r record.Reader, id record.MessageID) (*record.Tombstone, error) {
	s, err := record.GetRecord(r, record.TombstoneKey(id.Local()), record.DecodeTombstone)
	if err != nil || s == nil || s.ID != id {
		return nil, err
	}
	return s, nil
}

// GetOperation reads what this shard knows of a control operation; ok is false where no page of it was executed, or its
// record was removed.
func GetOperation(r record.Reader, namespace, id string) (o record.OperationRecord, ok bool, err error) {
	rec, err := record.LoadOperation(r, namespace, id)
	if err != nil || rec == nil {
		return record.OperationRecord{}, false, err
	}
	return *rec, true, nil
}

// Delivery is what a send needs of a message.
type Delivery struct {
	Message    *record.Message
	Generation *record.Generation
	Payload    []byte
}

// LoadDelivery reads a generation with its message and payload. ok is false when it is gone.
func LoadDelivery(r record.Reader, ref record.Ref) (d Delivery, ok bool, err error) {
	d.Message, err = LoadMessage(r, ref.ID)
	if err != nil || d.Message == nil {
		return Delivery{}, false, err
	}
	d.Generation, err = LoadGeneration(r, ref.ID.Local(), ref.Generation)
	if err != nil || d.Generation == nil {
		return Delivery{}, false, err
	}
	if d.Message.PayloadRemovedAt != 0 {
		return Delivery{}, false, nil
	}
	d.Payload, err = PayloadOf(d.Message, r)
	if err != nil {
		// The payload is missing for a good reason if an erasure came between the reads.
		current, reloadErr := LoadMessage(r, ref.ID)
		if reloadErr == nil && (current == nil || current.PayloadRemovedAt != 0) {
			return Delivery{}, false, nil
		}
		return d, false, err
	}
	return d, true, nil
}

// Payload is PayloadOf for the message with this ID, which must exist.
func Payload(r record.Reader, id record.MessageID) ([]byte, error) {
	m, err := LoadMessage(r, id)
	if err != nil {
		return nil, err
	}
	if m == nil {
		return nil, fmt.Errorf("%w: %s is missing", record.ErrCorrupt, id)
	}
	return PayloadOf(m, r)
}

// PayloadOf returns a copy of a message's payload, wherever it is stored, or nil if it was removed.
func PayloadOf(m *record.Message, r record.Reader) ([]byte, error) {
	if m.PayloadRemovedAt != 0 {
		return nil, nil
	}
	if m.SharedIn != 0 {
		return sharedPayload(m, r)
	}
	if m.PayloadBytes <= record.SmallPayload {
		return append([]byte{}, m.Small...), nil
	}
	p, ok, err := r.Get(record.PayloadKey(nil, m.ID.Local()))
	if err != nil {
		return nil, err
	}
	if !ok {
		return nil, fmt.Errorf("%w: payload of %s is missing", record.ErrCorrupt, m.ID)
	}
	return append([]byte{}, p...), nil
}

// sharedPayload is entryPayload for a reader that need not be a snapshot. If the entry was freed after the message was
// read, the message may have got a copy, as it does before apply version 11.
func sharedPayload(m *record.Message, r record.Reader) ([]byte, error) {
	payload, err := entryPayload(m, r)
	if err == nil {
		return payload, nil
	}
	current, reloadErr := record.StoredMessage(r, nil, m.ID)
	if reloadErr != nil || current == nil || !record.OwnsPayload(current) {
		return nil, err
	}
	return PayloadOf(current, r)
}

// entryPayload reads the payload of a message that has none of its own.
func entryPayload(m *record.Message, r record.Reader) ([]byte, error) {
	p := &record.Partition{ID: m.SharedIn}
	offset := m.Source.Entry.Offset
	own := func(stored []byte) ([]byte, error) {
		payload, err := m.Slice.Cut(stored, m.PayloadBytes)
		return append([]byte{}, payload...), err
	}
	if max(m.PayloadBytes, m.Slice.Of) > record.SmallPayload {
		stored, _, err := r.Get(record.KeyInPartition(p, nil, record.KeyEntryPayload).U64(offset))
		if err != nil {
			return nil, err
		}
		return own(stored)
	}
	// A small payload is inside the entry's record until it is moved. Reading in that order cannot miss a move.
	e, err := StoredEntry(p, r, offset)
	if err != nil {
		return nil, err
	}
	if e != nil {
		return own(e.Payload)
	}
	moved, err := record.GetMovedPayload(r, p, offset)
	if err != nil {
		return nil, err
	}
	if moved == nil {
		return nil, fmt.Errorf("%w: the shared payload of %s is missing", record.ErrCorrupt, m.ID)
	}
	return own(moved.Small)
}

// HasStableID reports whether a message keeps its webhook ID in a replay, unless its destination says otherwise.
func HasStableID(r record.Reader, m *record.Message) (bool, error) {
	meta, err := record.ReadMeta(r)
	return record.HasStableID(&meta, m.AcceptedIndex), err
}
