package record

import (
	"bytes"
	"fmt"
	"time"

	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/policy"
)

// LeaseRecord holds the entries that one read of a group leased for the first time, one row for each. From apply
// version 9.
//
// Nearly every first delivery is acked. As an ordinary message, each would write a message, a generation and several
// index entries, only to change and remove them again. So a first delivery is only a row, and an ack only marks the
// row. Queries derive the message from the row and its entry. A command that needs more than that expands the row into
// the ordinary message that it stands for. The row is then gone, but keeps its position, because a row's number is the
// last byte of its message's local ID. The record is stored as long as it has a row that is not gone.
//
// The whole record is rewritten whenever a row changes, so rows are encoded compactly. A gone row is one zero byte. Any
// other row stores its offset as the difference from the previous such row, and its times relative to the grant, or not
// at all if they equal that row's.
type LeaseRecord struct {
	First     MessageID // the ID of row 0
	Consumer  string
	Token     [LeaseHashBytes]byte // the beginning of the token's hash
	Version   uint64               // of the subscription
	GrantedAt policy.Time
	Index     uint64
	Ordinal   uint32
	Owner     Epoch
	Seeks     uint32 // Cursor.Seeks; among a lane's records with the same value, offsets rise
	SeekID    string // Cursor.SeekID, if a row is repeated
	Rows      []LeaseRow
}

// MaxRows bounds a lease record, which is rewritten whenever one of its rows changes. A larger read writes several.
const MaxRows = 256

// LeaseRow is the first delivery of one entry.
type LeaseRow struct {
	Flags  rowFlags
	Offset uint64
	Bytes  uint64   // of the payload
	Key    [16]byte // the OrderHash of the ordering key, if RowKeyed is set
	// Waited is how much of its lifetime the entry had used up before the grant. From apply version 13.
	Waited  time.Duration
	Version int // the index of its version in the entry's Parts; from apply version 15
	rowTimes
}

type rowTimes struct {
	Deadline   policy.Time
	Term       uint64 // see LeaseInfo.Term
	AckedAt    policy.Time
	AckedIndex uint64
}

// rowFlags are part of the state format. A row that is neither open nor acked is gone: it was expanded or removed.
type rowFlags uint8

const (
	RowOpen rowFlags = 1 << iota
	RowAcked
	RowKeyed     // the row is open and holds its ordering key, behind which nothing waits
	RowRepeated  // see Cursor.Repeats
	RowRestored  // the row was open in a backup, so the old cluster may have received its ack
	rowSameTimes // only in the encoding: the rowTimes equal those of the previous row
	rowWaited    // only in the encoding: Waited follows
)

// Has reports whether the row has any of the flags.
func (r *LeaseRow) Has(f rowFlags) bool { return r.Flags&f != 0 }

// Gone reports whether the row was expanded or removed.
func (r *LeaseRow) Gone() bool { return !r.Has(RowOpen | RowAcked) }

func (rec *LeaseRecord) ID() RecordID { return RecordIDOf(rec.First.Local()) }

// RowID returns the ID of the message that a row stands for.
func (rec *LeaseRecord) RowID(row int) MessageID {
	id := rec.First
	id[26] = byte(row)
	id.sealID()
	return id
}

// Row returns a message's row, or nil if rec is nil, has no such row, or the row is gone.
func (rec *LeaseRecord) Row(id LocalID) *LeaseRow {
	if rec == nil || RowNumber(id) >= len(rec.Rows) || rec.Rows[RowNumber(id)].Gone() {
		return nil
	}
	return &rec.Rows[RowNumber(id)]
}

// Deadline is the earliest deadline of the open rows, or 0 if there is none.
func (rec *LeaseRecord) Deadline() (at policy.Time) {
	for i := range rec.Rows {
		if r := &rec.Rows[i]; r.Has(RowOpen) && (at == 0 || r.Deadline < at) {
			at = r.Deadline
		}
	}
	return at
}

// LastOffset is the offset of the last row that is not gone, or 0 if there is none.
func (rec *LeaseRecord) LastOffset() uint64 {
	for i := len(rec.Rows) - 1; i >= 0; i-- {
		if !rec.Rows[i].Gone() {
			return rec.Rows[i].Offset
		}
	}
	return 0
}

// Ref stands for all open rows of the record in the indexes of deadlines and of open leases. Its generation is 0, which
// no message has.
func (rec *LeaseRecord) Ref() Ref { return Ref{ID: rec.First} }

// RecordID identifies a lease record. It is the local ID of its rows without the last byte. The IDs of one lane's
// records sort in the order of their reads.
type RecordID [len(LocalID{}) - 1]byte

// GroupMarker follows the time in the local ID of every message that a group makes from apply version 9 on. The lane, a
// serial number for the record and the row come next, so an ID leads to its row without an index.
const GroupMarker = 0xfe

// MayBeRow reports whether an ID has the GroupMarker. One in 256 random IDs has it by chance.
func MayBeRow(id LocalID) bool { return id[6] == GroupMarker }

// RecordIDOf returns the ID of the record that a message's row would be in.
func RecordIDOf(id LocalID) RecordID { return RecordID(id[:]) }

// RowNumber returns the position that a message's row would have in its record.
func RowNumber(id LocalID) int { return int(id[len(id)-1]) }

func (id RecordID) Lane() LaneID { return LaneID(Uint32At(id[7:])) }

// Millis is the time in the ID, in milliseconds.
func (id RecordID) Millis() int64 { return int64(Uint64At(id[:]) >> 16) }

func (id RecordID) Key(space KeyBuilder) []byte {
	return append(space.kind(KeyLeaseRecord).Lane(id.Lane()), id[:]...)
}

// LoadLeaseRecord returns the record that a message's row would be in, or nil.
func LoadLeaseRecord(r Reader, space KeyBuilder, id LocalID) (*LeaseRecord, error) {
	if !MayBeRow(id) {
		return nil, nil
	}
	key := RecordIDOf(id).Key(space)
	b, ok, err := r.Get(key)
	if err != nil || !ok {
		return nil, err
	}
	return DecodeLeaseRecord(key, b)
}

// ScanLeaseRecords calls fn for the records with keys in [lower, upper) until fn returns false.
func ScanLeaseRecords(r Reader, lower, upper []byte, reverse bool, fn func(*LeaseRecord) (bool, error)) error {
	if bytes.Compare(lower, upper) >= 0 {
		return nil
	}
	return r.Scan(lower, upper, reverse, func(k, b []byte) (bool, error) {
		rec, err := DecodeLeaseRecord(k, b)
		if err != nil {
			return false, err
		}
		return fn(rec)
	})
}

func EncodeLeaseRecord(space []byte, rec *LeaseRecord) []byte {
	e := NewRecordIn(space, 128+8*len(rec.Rows))
	e.Raw(rec.First[1:11])
	e.Texts(rec.Consumer, rec.SeekID)
	e.epoch(rec.Owner)
	e.Uints(rec.Version, uint64(rec.Seeks), uint64(rec.Ordinal), rec.Index)
	e.int(int64(rec.GrantedAt) - rec.First.UnixMillis()*int64(time.Millisecond))
	e.Raw(rec.Token[:])
	e.Uint(uint64(len(rec.Rows)))
	last := &LeaseRow{}
	for i := range rec.Rows {
		r := &rec.Rows[i]
		if r.Gone() {
			e.byte(0)
			continue
		}
		flags := r.Flags
		if r.Waited > 0 {
			flags |= rowWaited
		}
		if r.rowTimes == last.rowTimes {
			e.byte(byte(flags | rowSameTimes))
		} else {
			e.byte(byte(flags))
			e.dur(r.Deadline.Sub(rec.GrantedAt))
			e.Uint(r.Term)
			if r.Has(RowAcked) {
				e.dur(r.AckedAt.Sub(rec.GrantedAt))
				e.Uint(r.AckedIndex - rec.Index)
			}
		}
		e.Uints(r.Offset-last.Offset, r.Bytes)
		e.optionalUint(tagRowVersion, uint64(r.Version))
		if r.Has(RowKeyed) {
			e.Raw(r.Key[:])
		}
		if r.Waited > 0 {
			e.dur(r.Waited)
		}
		last = r
	}
	return e.B
}

// DecodeLeaseRecord needs the key k as well as the value b, because the key holds most of the ID.
func DecodeLeaseRecord(k, b []byte) (*LeaseRecord, error) {
	const lead = 1 + 4 // kind and lane
	if len(k) != lead+len(RecordID{}) {
		return nil, fmt.Errorf("%w: key of a lease record has %d bytes", ErrCorrupt, len(k))
	}
	d := OpenRecord("lease record", b)
	rec := &LeaseRecord{First: MessageID{idVersion}}
	d.Fixed(rec.First[1:11])
	copy(rec.First[11:], k[lead:])
	rec.First.sealID()
	rec.Consumer = d.Text()
	rec.SeekID = d.Text()
	rec.Owner = d.epoch()
	rec.Version = d.Uint()
	rec.Seeks = d.U32()
	rec.Ordinal = d.U32()
	rec.Index = d.Uint()
	rec.GrantedAt = policy.Time(rec.First.UnixMillis()*int64(time.Millisecond) + d.int())
	d.Fixed(rec.Token[:])
	n := d.Count()
	if n > MaxRows {
		d.fail("%d rows", n)
		n = 0
	}
	rec.Rows = make([]LeaseRow, n)
	last := &LeaseRow{}
	for i := range rec.Rows {
		r := &rec.Rows[i]
		r.Flags = rowFlags(d.byte())
		if r.Flags == 0 {
			continue
		}
		unknownFlags := r.Flags >= 2*rowWaited
		if unknownFlags || r.Has(RowOpen) == r.Has(RowAcked) {
			d.fail("row with flags %#x", r.Flags)
		}
		if r.Has(rowSameTimes) {
			r.Flags &^= rowSameTimes
			r.rowTimes = last.rowTimes
		} else {
			r.Deadline = rec.GrantedAt.Add(d.dur())
			r.Term = d.Uint()
			if r.Has(RowAcked) {
				r.AckedAt = rec.GrantedAt.Add(d.dur())
				r.AckedIndex = rec.Index + d.Uint()
			}
		}
		r.Offset = last.Offset + d.Uint()
		r.Bytes = d.Uint()
		r.Version = int(d.optionalUint(tagRowVersion, stream.MaxVersions-1))
		if r.Has(RowKeyed) {
			d.Fixed(r.Key[:])
		}
		if r.Has(rowWaited) {
			r.Flags &^= rowWaited
			r.Waited = d.dur()
			if r.Waited <= 0 {
				d.fail("row that has waited %v", r.Waited)
			}
		}
		last = r
	}
	return rec, d.Finish()
}
