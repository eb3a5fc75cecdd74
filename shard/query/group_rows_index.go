package query

import (
	"bytes"
	"slices"
	"time"

	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/record"
)

// rowIndex is an index of a lane's messages in which rows belong but have no keys, because writing those keys is the
// cost that rows avoid. A scan computes the keys from the lease records, which are in the same order, and merges them
// with the stored keys.
type rowIndex struct {
	lane   record.LaneID
	prefix []byte
	ended  bool // it is the terminal index of delivered messages; else the lane's list
}

func messagesOf(l record.LaneID) rowIndex { return rowIndex{l, record.LaneMessagePrefix(l), false} }

// ScanTerminal is Reader.Scan for a part of the terminal index of one lane and state, with the rows that belong there.
func ScanTerminal(
	r record.Reader, l record.LaneID, s record.GenerationState, lower, upper []byte, reverse bool,
	fn func(k, v []byte) (bool, error),
) error {
	if bytes.Compare(lower, upper) >= 0 {
		return nil
	}
	if s != record.StateDelivered {
		return r.Scan(lower, upper, reverse, fn)
	}
	return rowIndex{l, record.TerminalPrefix(l, s), true}.scan(r, lower, upper, reverse, fn)
}

// RowPlace is the time at which an acked row counts as being in the terminal index. It is the time of the lease and not
// of the ack, so that the rows are in the same order there as their records.
func RowPlace(id record.MessageID) policy.Time {
	return policy.Time(id.UnixMillis() * int64(time.Millisecond))
}

// key returns the key that a row would have in the index.
func (x rowIndex) key(id record.MessageID) []byte {
	k := append(make(record.KeyBuilder, 0, len(x.prefix)+record.TerminalPlaceLen), x.prefix...)
	if x.ended {
		return k.Time(RowPlace(id)).Local(id.Local()).U32(1)
	}
	return k.Local(id.Local())
}

// recordAt returns the key of the record that would have a row at a place of the index.
func (x rowIndex) recordAt(place []byte) []byte {
	all := record.LeaseRecordPrefix(x.lane)
	rest, inside := bytes.CutPrefix(place, x.prefix)
	if !inside {
		if bytes.Compare(place, x.prefix) > 0 {
			return record.PrefixEnd(all)
		}
		return all
	}
	if x.ended { // the place is a time and then an ID; the ID counts only if it has exactly that time
		rest = append(slices.Clone(rest), make([]byte, record.TerminalPlaceLen)...)
		at := max(record.TimeFromOrdered(record.Uint64At(rest)), 0)
		rest = rest[8:]
		ms, named := Millis(at), record.RecordID(rest).Millis()
		if at%policy.Time(time.Millisecond) != 0 || named > ms {
			return idBound(all, ms+1)
		}
		if named < ms {
			return idBound(all, ms)
		}
	}
	return append(all, rest[:min(len(rest), len(record.RecordID{}))]...)
}

// scan is Reader.Scan for a part of the index, with the keys that its rows would have.
func (x rowIndex) scan(r record.Reader, lower, upper []byte, reverse bool, fn func(k, v []byte) (bool, error)) error {
	rows := rowWalk{rowIndex: x, r: r, lower: lower, upper: upper, reverse: reverse}
	rows.from = x.recordAt(lower)
	rows.to = append(x.recordAt(upper), 0)
	more := true
	err := r.Scan(lower, upper, reverse, func(k, v []byte) (_ bool, err error) {
		more, err = rows.until(k, fn)
		if err != nil || !more {
			return false, err
		}
		more, err = fn(k, v)
		return more, err
	})
	if err != nil || !more {
		return err
	}
	_, err = rows.until(nil, fn)
	return err
}

// rowWalk hands out the rows in a part of an index, and reads their records a few at a time.
type rowWalk struct {
	rowIndex
	r            record.Reader
	lower, upper []byte
	reverse      bool
	from, to     []byte             // the records that were not read yet
	prefetched   []record.MessageID // rows that were read
	batch        int                // how many rows the last read aimed for; each read doubles it
}

// until calls fn for the rows that come before the key stop, or for all rows if stop is nil.
func (w *rowWalk) until(stop []byte, fn func(k, v []byte) (bool, error)) (more bool, err error) {
	for {
		if len(w.prefetched) == 0 {
			if err := w.read(); err != nil || len(w.prefetched) == 0 {
				return true, err
			}
		}
		id := w.prefetched[0]
		k := w.key(id)
		if above := bytes.Compare(k, stop) > 0; stop != nil && above != w.reverse {
			return true, nil
		}
		w.prefetched = w.prefetched[1:]
		if bytes.Compare(k, w.lower) >= 0 && bytes.Compare(k, w.upper) < 0 {
			if more, err := fn(k, record.IDTail(nil, id)); !more || err != nil {
				return false, err
			}
		}
	}
}

// read fills w.ahead from the next lease records. It begins with small batches, because most scans end early.
func (w *rowWalk) read() error {
	from, to := w.from, w.to
	w.from = nil
	w.to = nil
	w.batch = min(2*w.batch+1, record.MaxTrim)
	return record.ScanLeaseRecords(w.r, from, to, w.reverse, func(rec *record.LeaseRecord) (bool, error) {
		begin := len(w.prefetched)
		for i := range rec.Rows {
			if row := &rec.Rows[i]; row.Has(record.RowAcked) || row.Has(record.RowOpen) && !w.ended {
				w.prefetched = append(w.prefetched, rec.RowID(i))
			}
		}
		if w.reverse {
			slices.Reverse(w.prefetched[begin:])
		}
		if len(w.prefetched) < w.batch {
			return true, nil
		}
		if key := rec.ID().Key(nil); w.reverse {
			w.from = from
			w.to = key
		} else {
			w.from = append(key, 0)
			w.to = to
		}
		return false, nil
	})
}
