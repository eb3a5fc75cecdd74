package query

import (
	"fmt"

	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
)

// LoadRow derives the message with this ID from its row. It returns nil if there is no such row.
func LoadRow(r record.Reader, id record.LocalID) (*record.Message, *record.Generation, error) {
	rec, err := record.LoadLeaseRecord(r, nil, id)
	if err != nil || rec.Row(id) == nil {
		return nil, nil, err
	}
	l, hasLane, err := record.GetLane(r, rec.ID().Lane())
	if err != nil {
		return nil, nil, err
	}
	d, installed, err := record.LoadDestination(r, l.Namespace, l.Destination, rec.Version)
	if err != nil {
		return nil, nil, err
	}
	if !hasLane || !installed {
		return nil, nil, fmt.Errorf("%w: the lane or version of lease record %s is missing", record.ErrCorrupt,
			rec.First)
	}
	p, err := GetPartition(r, record.PartOfLane(&l).Stream())
	if err != nil {
		return nil, nil, err
	}
	return DeriveRow(rec, r, id, &l, d, p)
}

// DeriveRow returns the message that a row stands for. d is the version that the record names, and p the lane's
// partition, or nil if it is gone. Once retention has freed the entry, an acked message has neither its payload nor its
// labels.
func DeriveRow(
	rec *record.LeaseRecord, r record.Reader, id record.LocalID, l *record.LaneRecord, d *record.Destination,
	p *record.Partition,
) (*record.Message, *record.Generation, error) {
	row := rec.Row(id)
	m := &record.Message{
		ID:            rec.RowID(record.RowNumber(id)),
		Namespace:     l.Namespace,
		Destination:   l.Destination,
		Slot:          l.Slot,
		Lane:          l.ID,
		PayloadBytes:  row.Bytes,
		AcceptedAt:    rec.GrantedAt,
		AcceptedIndex: rec.Index,
		Current:       1,
		Kept:          1,
		Source: &record.Source{
			Subscription: l.Destination, Entry: stream.EntryID{Partition: l.Slot, Offset: row.Offset},
		},
	}
	var e *record.StreamEntry
	if p != nil {
		var err error
		if e, err = StoredEntry(p, r, row.Offset); err != nil {
			return nil, nil, err
		}
	}
	switch {
	case e != nil && e.Erased():
		m.Source.PublishedAt = e.At
		m.Given = e.Given
		m.ErasedAt = e.ErasedAt
		m.PayloadRemovedAt = e.ErasedAt
		if row.Has(record.RowKeyed) {
			m.KeyHash = row.Key
		}
	case e != nil && row.Version >= max(len(e.Parts), 1):
		return nil, nil, fmt.Errorf("%w: the entry of %s lacks its version", record.ErrCorrupt, m.ID)
	case e != nil:
		e = e.In(row.Version)
		m.Given = e.Given
		m.Originals = e.Originals
		m.OriginalAt = e.OriginalAt
		m.Slice = e.Slice
		m.OrderingKey = e.OrderingKey
		m.ContentType = e.ContentType
		m.TraceParent = e.TraceParent
		m.TraceState = e.TraceState
		m.Attributes = record.CastAttributes[record.Attribute](e.Attributes)
		m.PayloadHash = e.PayloadHash
		m.ExpireAt = e.ExpireAt
		m.SharedIn = p.ID
		m.Source.PublishedAt = e.At
		m.Source.EventType = e.EventType
		m.Source.Origin = e.Origin
	case row.Has(record.RowOpen):
		return nil, nil, fmt.Errorf("%w: %s is leased and its entry is missing", record.ErrCorrupt, m.ID)
	default:
		m.PayloadRemovedAt = row.AckedAt
	}
	return m, rowGeneration(rec, row, m, d), nil
}

// rowGeneration returns the only generation of the message m that a row stands for.
func rowGeneration(
	rec *record.LeaseRecord, row *record.LeaseRow, m *record.Message, d *record.Destination,
) *record.Generation {
	g := &record.Generation{
		Number:             1,
		State:              record.StateInFlight,
		Lane:               m.Lane,
		Target:             GroupTarget,
		DestinationVersion: rec.Version,
		Origin:             record.OriginSubmit,
		CreatedAt:          rec.GrantedAt,
		CreatedIndex:       rec.Index,
		CreatedOrdinal:     rec.Ordinal,
		DeliverAt:          rec.GrantedAt,
		ExpireAt:           m.ExpireAt,
		Attempts:           1,
		OpenInFlight:       1,
		FirstAdmittedAt:    rec.GrantedAt,
		PayloadBytes:       row.Bytes,
		LifetimeFromHead:   true,
		PossibleDuplicate:  row.Has(record.RowRepeated | record.RowRestored),
		Reached:            row.Has(record.RowAcked | record.RowRestored),
		Ordered:            m.OrderingKey != "" || row.Has(record.RowKeyed),
		OrderHead:          row.Has(record.RowKeyed),
		Newest:             &record.Attempt{},
		Erased:             m.ErasedAt != 0,
	}
	left := d.Retry.Lifetime - row.Waited
	g.Deadline, g.DeadlineByLifetime = policy.GenerationDeadline(rec.GrantedAt, rec.GrantedAt, m.ExpireAt, left)
	if row.Has(record.RowRepeated) {
		g.OriginID = rec.SeekID
	}
	if row.Has(record.RowAcked) {
		g.State = record.StateDelivered
		g.OpenInFlight = 0
		g.TerminalReason = record.ReasonPublished
		g.TerminalAt = row.AckedAt
		g.TerminalIndex = row.AckedIndex
	}
	RowAttempt(rec, row, g.Newest, &record.LeaseInfo{})
	return g
}

// RowAttempt fills in the lease that a row stands for.
func RowAttempt(rec *record.LeaseRecord, row *record.LeaseRow, a *record.Attempt, info *record.LeaseInfo) {
	*info = record.LeaseInfo{Consumer: rec.Consumer, Term: row.Term}
	*a = record.Attempt{
		Number:        1,
		AdmittedAt:    rec.GrantedAt,
		AdmittedIndex: rec.Index,
		Owner:         rec.Owner,
		Version:       rec.Version,
		Deadline:      row.Deadline,
		Work:          record.WorkInitial,
		Lease:         info,
	}
	copy(a.RequestHash[:], rec.Token[:])
	if row.Has(record.RowAcked) {
		a.Settled = true
		a.Outcome = SettleOutcome(&command.Settle{Verdict: command.VerdictAck}, row.AckedAt)
		a.OutcomeAt = row.AckedAt
		a.OutcomeIndex = row.AckedIndex
		a.SideEffect = policy.Published
		a.Decision = record.StateDelivered.String()
	}
}

// ScanRows calls fn, until it returns false, for a lane's rows of the entries first to last. An index from entries to
// rows would double the writes of a read, so there is none. But between two seeks the offsets rise from each lease
// record to the next, so ScanRows bisects the records.
func ScanRows(
	r record.Reader, l record.LaneID, first, last uint64, fn func(rec *record.LeaseRecord, row int) (bool, error),
) error {
	all := record.LeaseRecordPrefix(l)
	var seeks uint32 // each round searches the records that were written after this many seeks
	for more := true; more; {
		start, err := bisectRecords(r, l, func(rec *record.LeaseRecord) bool {
			return rec.Seeks < seeks || rec.Seeks == seeks && rec.LastOffset() < first
		})
		if err != nil {
			return err
		}
		more = false
		err = record.ScanLeaseRecords(r, idBound(all, start), record.PrefixEnd(all), false,
			func(rec *record.LeaseRecord) (bool, error) {
				if rec.Seeks > seeks {
					seeks = rec.Seeks
					more = true
					return false, nil
				}
				for i := 0; i < len(rec.Rows) && rec.Seeks == seeks; i++ {
					switch row := &rec.Rows[i]; {
					case row.Gone() || row.Offset < first:
					case row.Offset > last:
						seeks++
						more = true
						return false, nil
					default:
						if goOn, err := fn(rec, i); err != nil || !goOn {
							return false, err
						}
					}
				}
				return true, nil
			})
		if err != nil {
			return err
		}
	}
	return nil
}

// bisectRecords returns a millisecond such that early is true for all of a lane's records before it, and for none after
// it.
func bisectRecords(r record.Reader, l record.LaneID, early func(*record.LeaseRecord) bool) (int64, error) {
	all := record.LeaseRecordPrefix(l)
	low, high := int64(0), int64(record.IDMillisLimit)
	for _, reverse := range []bool{false, true} { // the oldest and the newest record bound the search
		err := record.ScanLeaseRecords(r, all, record.PrefixEnd(all), reverse,
			func(rec *record.LeaseRecord) (bool, error) {
				if early(rec) {
					low = rec.ID().Millis()
				} else {
					high = rec.ID().Millis()
				}
				return false, nil
			})
		if err != nil || low == 0 {
			return 0, err
		}
	}
	for high-low > 1 && high != record.IDMillisLimit {
		middle, before := low+(high-low)/2, low
		err := record.ScanLeaseRecords(r, idBound(all, middle), idBound(all, high), false,
			func(rec *record.LeaseRecord) (bool, error) {
				if early(rec) {
					low = rec.ID().Millis()
				}
				return false, nil
			})
		if err != nil {
			return 0, err
		}
		if low == before {
			high = middle
		}
	}
	return low, nil
}

// scanEntryRows is ScanEntryMessages for the messages that are rows.
func scanEntryRows(r record.Reader, p record.Part, first, last uint64, fn func(*record.Message) (bool, error)) error {
	lanes, err := PartitionLanes(r, p)
	if err != nil {
		return err
	}
	more := true
	for i := range lanes {
		err := ScanRows(r, lanes[i].ID, first, last, func(rec *record.LeaseRecord, row int) (bool, error) {
			m, _, err := LoadRow(r, rec.RowID(row).Local())
			if err != nil {
				return false, err
			}
			more, err = fn(m)
			return more, err
		})
		if err != nil || !more {
			return err
		}
	}
	return nil
}
