package txn

import (
	"bytes"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// CachedRecord is a lease record that a log entry has used. It is written back once, however many of its rows change.
type CachedRecord struct {
	*record.LeaseRecord
	stored bool        // the state has the record
	armed  policy.Time // the deadline under which the state lists it; 0: none
	dirty  bool
}

// CachedRecords holds the lease records that one log entry has used.
type CachedRecords struct {
	byID  map[record.RecordID]*CachedRecord
	dirty []*CachedRecord

	// The last token that was hashed, and its hash. The receipts of one read share a token and are settled together.
	Token record.Token
	Hash  [32]byte
}

// Keep caches a record for the rest of the entry.
func (s *CachedRecords) Keep(h *CachedRecord) {
	if s.byID == nil {
		s.byID = map[record.RecordID]*CachedRecord{}
	}
	s.byID[h.ID()] = h
}

// Change marks a record to be written back.
func (s *CachedRecords) Change(h *CachedRecord) {
	if !h.dirty {
		h.dirty = true
		s.dirty = append(s.dirty, h)
	}
}

// LeaseRecord returns the record that a message's row would be in, or nil.
func (t *Tx) LeaseRecord(id record.MessageID) (*CachedRecord, error) {
	local := id.Local()
	if !record.MayBeRow(local) || record.RecordIDOf(local).Lane() >= t.Meta.NextLane {
		return nil, nil
	}
	h := t.Records.byID[record.RecordIDOf(local)]
	if h == nil {
		rec, err := record.LoadLeaseRecord(t.State, t.KeyBuf(), local)
		if err != nil || rec == nil {
			return nil, err
		}
		h = &CachedRecord{LeaseRecord: rec, stored: true, armed: rec.Deadline()}
		t.Records.Keep(h)
	}
	if !bytes.Equal(h.First[:11], id[:11]) {
		return nil, nil // of another incarnation or shard
	}
	return h, nil
}

// Row returns the row that stands for a message, or nil.
func (t *Tx) Row(id record.MessageID) (*CachedRecord, *record.LeaseRow, error) {
	h, err := t.LeaseRecord(id)
	if err != nil || h == nil {
		return nil, nil, err
	}
	return h, h.Row(id.Local()), nil
}

// WriteLeaseRecords writes back the lease records that have changed. Whatever reads rows from the state must come after
// it.
func (t *Tx) WriteLeaseRecords() error {
	for _, h := range t.Records.dirty {
		if err := t.armRecord(h); err != nil {
			return err
		}
		if err := t.saveRecord(h); err != nil {
			return err
		}
	}
	t.Records.dirty = t.Records.dirty[:0]
	return nil
}

// armRecord keeps a record in the indexes of deadlines and of open leases while it has an open row.
func (t *Tx) armRecord(h *CachedRecord) error {
	was := h.armed
	h.armed = h.Deadline()
	if h.armed == was {
		return nil
	}
	ref, in := h.Ref(), h.ID().Lane()
	if was == 0 {
		key := record.OpenLeaseKey(t.KeyBuf(), in, h.Consumer, ref)
		if err := t.SetIndex(key, record.IDTail(t.RecordBuf(), ref.ID), true); err != nil {
			return err
		}
	} else if err := t.State.Delete(record.DeadlineKey(t.KeyBuf(), was, ref.ID.Local(), 0)); err != nil {
		return err
	}
	if h.armed == 0 {
		return t.State.Delete(record.OpenLeaseKey(t.KeyBuf(), in, h.Consumer, ref))
	}
	return t.armLeaseDeadline(ref, in, h.armed, h.Token[:])
}

// saveRecord writes a record, or deletes it if it has no row left.
func (t *Tx) saveRecord(h *CachedRecord) error {
	was := h.stored
	h.dirty = false
	h.stored = h.LastOffset() > 0
	switch {
	case h.stored:
		return t.SetIndex(h.ID().Key(t.KeyBuf()), record.EncodeLeaseRecord(t.RecordBuf(), h.LeaseRecord), !was)
	case was:
		return t.State.Delete(h.ID().Key(t.KeyBuf()))
	}
	return nil
}

// Expand turns a row into the ordinary message that it stands for, and reports whether there was one. No counter
// changes, and no read can tell the difference.
func (t *Tx) Expand(id record.MessageID) (bool, error) {
	h, row, err := t.Row(id)
	if err != nil || row == nil {
		return false, err
	}
	l, err := t.Lane(h.ID().Lane())
	if err != nil {
		return false, err
	}
	d, err := t.Destination(l.Namespace, l.Destination, h.Version)
	if err != nil {
		return false, err
	}
	p, err := t.peekPartition(record.PartOfLane(l).Stream())
	if err != nil {
		return false, err
	}
	m, g, err := query.DeriveRow(h.LeaseRecord, t.State, id.Local(), l, d, p)
	if err != nil {
		return false, err
	}
	*row = record.LeaseRow{}
	t.Records.Change(h)
	if err := t.indexExpandedGeneration(id, m, g); err != nil {
		return false, err
	}
	if err := t.AddMessage(l, m); err != nil {
		return false, err
	}
	if err := t.SaveGeneration(id, g); err != nil {
		return false, err
	}
	if err := t.IndexGiven(m); err != nil {
		return false, err
	}
	return true, t.State.Set(record.EntryMessageKey(t.KeyBuf(), m), record.IDTail(t.RecordBuf(), id))
}

// IndexGiven lists a new message under the given ID of its event, if it has one.
func (t *Tx) IndexGiven(m *record.Message) error {
	if m.Given.IsZero() {
		return nil
	}
	return t.State.Set(record.GivenMessageKey(t.KeyBuf(), m), record.IDTail(t.RecordBuf(), m.ID))
}

// indexExpandedGeneration writes the index entries that depend on the state of a row: settled, or still leased.
func (t *Tx) indexExpandedGeneration(id record.MessageID, m *record.Message, g *record.Generation) error {
	if g.State.Terminal() {
		return t.State.Set(record.TerminalKey(t.KeyBuf(), g, id.Local()), record.IDTail(t.RecordBuf(), id))
	}
	if err := t.ArmLease(record.Ref{ID: id, Generation: 1}, g, g.Newest); err != nil {
		return err
	}
	if !g.Ordered {
		return nil
	}
	return t.State.Set(record.OrderKey(m, g), record.IDTail(t.RecordBuf(), id))
}

// ArmLease indexes an open lease, so that the leader proposes an Expire when the lease runs out. The key in the
// deadline index is free, because the generation's own deadline is disarmed while an attempt is in flight.
func (t *Tx) ArmLease(ref record.Ref, g *record.Generation, a *record.Attempt) error {
	if t.Follows(rules.LeaseRecords) {
		key := record.OpenLeaseKey(t.KeyBuf(), g.Lane, a.Lease.Consumer, ref)
		if err := t.State.Set(key, record.IDTail(t.RecordBuf(), ref.ID)); err != nil {
			return err
		}
	}
	return t.armLeaseDeadline(ref, g.Lane, a.Deadline, a.RequestHash[:record.LeaseHashBytes])
}

func (t *Tx) armLeaseDeadline(ref record.Ref, in record.LaneID, at policy.Time, hash []byte) error {
	t.Emit(command.Effect{Kind: command.EffectDeadline, Ref: ref, Lane: in, Due: at})
	value := append(record.KeyBuilder(record.IDTail(t.RecordBuf(), ref.ID)).Lane(in), hash...)
	return t.SetIndex(record.DeadlineKey(t.KeyBuf(), at, ref.ID.Local(), ref.Generation), value, true)
}
