package query

import (
	"bytes"
	"fmt"

	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/record"
)

// Reads for the leader's runtime: what is due, what expires, what is open. Each is found by an index, so that its cost
// does not grow with the backlog.

// DueCursor is a place in the due index of one target. The zero value is its start.
type DueCursor []byte

// DueItem is one generation with work, in the order in which it falls due.
type DueItem struct {
	Ref    record.Ref
	Due    policy.Time
	Work   record.Work
	Cursor DueCursor
}

// ScanDue returns up to limit items of one target after the cursor, earliest first, whether due yet or not.
func ScanDue(r record.Reader, l record.LaneID, target record.TargetID, cursor DueCursor, limit int) ([]DueItem, error) {
	prefix := record.DuePrefix(l, target)
	return scanDue(r, prefix, KeyFrom(prefix, cursor), record.PrefixEnd(prefix), false, limit)
}

// ScanLatestDue returns up to limit items of one target that are due at a time, latest first.
func ScanLatestDue(
	r record.Reader, l record.LaneID, target record.TargetID, now policy.Time, limit int,
) ([]DueItem, error) {
	prefix := record.DuePrefix(l, target)
	return scanDue(r, prefix, prefix, DueAfter(l, target, now), true, limit)
}

// DueAfter is the place in the due index between what is due at a time and what is not.
func DueAfter(l record.LaneID, target record.TargetID, now policy.Time) []byte {
	return record.KeyBuilder(record.DuePrefix(l, target)).Time(now.Add(1))
}

func scanDue(r record.Reader, prefix, lower, upper []byte, reverse bool, limit int) ([]DueItem, error) {
	var items []DueItem
	err := r.Scan(lower, upper, reverse, func(k, v []byte) (bool, error) {
		const lead = 8 + 8 + 4 // due, index, ordinal
		rest := k[len(prefix):]
		if len(rest) != lead+20 || len(v) != 12 {
			return false, fmt.Errorf("%w: due entry of %d and %d bytes", record.ErrCorrupt, len(rest), len(v))
		}
		ref, err := record.RefFromIndex(rest[lead:], v)
		items = append(items, DueItem{
			Ref:    ref,
			Due:    record.TimeFromOrdered(record.Uint64At(rest)),
			Work:   record.Work(v[11]),
			Cursor: DueCursor(append([]byte(nil), k...)),
		})
		return len(items) < limit, err
	})
	return items, err
}

// DeadlineItem is one generation and the time at which its admission window closes.
type DeadlineItem struct {
	Ref record.Ref
	At  policy.Time
}

// ScanDeadlines returns up to limit generations whose deadline is at or before upTo, earliest first.
func ScanDeadlines(r record.Reader, upTo policy.Time, limit int) ([]DeadlineItem, error) {
	lower, upper := record.NewKey(record.KeyDeadline), record.NewKey(record.KeyDeadline).Time(upTo.Add(1))
	return record.Collect(r, lower, upper, limit, func(k, v []byte) (DeadlineItem, error) {
		if len(k) < 9 {
			return DeadlineItem{}, fmt.Errorf("%w: deadline key of %d bytes", record.ErrCorrupt, len(k))
		}
		ref, err := record.RefFromIndex(k[9:], v)
		return DeadlineItem{Ref: ref, At: record.TimeFromOrdered(record.Uint64At(k[1:]))}, err
	})
}

// NextDeadline returns the earliest deadline in the shard, if there is one.
func NextDeadline(r record.Reader) (at policy.Time, ok bool, err error) {
	items, err := ScanDeadlines(r, policy.MaxTime, 1)
	if err != nil || len(items) == 0 {
		return 0, false, err
	}
	return items[0].At, true, nil
}

// ScanOpenAttempts returns up to limit admitted attempts without an outcome, after the cursor.
func ScanOpenAttempts(r record.Reader, cursor record.OpenCursor, limit int) ([]record.OpenAttempt, error) {
	lower, upper := KeyFrom(record.NewKey(record.KeyOpenAttempt), cursor), record.NewKey(record.KeyOpenAttempt+1)
	return record.Collect(r, lower, upper, limit, record.DecodeOpenAttempt)
}

// UncertainItem is one attempt that waits for evidence or a decision.
type UncertainItem struct {
	Ref     record.Ref
	Attempt uint32
	Since   policy.Time
	Lane    record.LaneID
	Cause   string // as Attempt.Cause
	Cursor  []byte
}

// ScanUncertain returns up to limit unresolved UNKNOWN attempts after the cursor, oldest first.
func ScanUncertain(r record.Reader, cursor []byte, limit int) ([]UncertainItem, error) {
	lower, upper := KeyFrom(record.NewKey(record.KeyUncertain), cursor), record.NewKey(record.KeyUncertain+1)
	return record.Collect(r, lower, upper, limit, func(k, v []byte) (UncertainItem, error) {
		it, err := decodeUncertain(k, v)
		it.Cursor = bytes.Clone(k)
		return it, err
	})
}

// decodeUncertain decodes an entry of the index of uncertain attempts. It leaves Cursor empty.
func decodeUncertain(k, v []byte) (UncertainItem, error) {
	if len(k) != 1+8+16+4+4 {
		return UncertainItem{}, fmt.Errorf("%w: uncertain key of %d bytes", record.ErrCorrupt, len(k))
	}
	id, err := record.IDFromTail(k[9:25], v)
	if err != nil {
		return UncertainItem{}, err
	}
	d := record.Decoder{B: v[11:], What: "uncertain"}
	it := UncertainItem{
		Ref:     record.Ref{ID: id, Generation: record.Uint32At(k[25:])},
		Attempt: record.Uint32At(k[29:]),
		Since:   record.TimeFromOrdered(record.Uint64At(k[1:])),
		Lane:    record.LaneID(d.U32()),
		Cause:   d.Text(),
	}
	return it, d.Finish()
}

// OldestTerminal returns the earliest time after ended at which a generation of a lane and state ended. With ended 0 it
// considers all.
func OldestTerminal(
	r record.Reader, l record.LaneID, s record.GenerationState, ended policy.Time,
) (at policy.Time, ok bool, err error) {
	prefix := record.TerminalPrefix(l, s)
	lower := append(append([]byte(nil), prefix...), TerminalPlace(ended)...)
	err = ScanTerminal(r, l, s, lower, record.PrefixEnd(prefix), false, func(k, _ []byte) (bool, error) {
		if len(k) < len(prefix)+8 {
			return false, fmt.Errorf("%w: terminal key of %d bytes", record.ErrCorrupt, len(k))
		}
		at, ok = record.TimeFromOrdered(record.Uint64At(k[len(prefix):])), true
		return false, nil
	})
	return at, ok, err
}

// TerminalPlace is the Trim.After that skips everything that ended up to a time. For 0 it is nil, the start.
func TerminalPlace(ended policy.Time) []byte {
	if ended == 0 {
		return nil
	}
	return append(record.NewKey(0).Time(ended.Add(1)), make([]byte, record.TerminalPlaceLen-8)...)[1:]
}

// OldestLeftover is the earliest time since which a finished operation or a tombstone has been unused.
func OldestLeftover(r record.Reader) (since policy.Time, ok bool, err error) {
	lower, upper := record.NewKey(record.KeyLeftover), record.NewKey(record.KeyLeftover+1)
	err = r.Scan(lower, upper, false, func(k, _ []byte) (bool, error) {
		if len(k) < 10 {
			return false, fmt.Errorf("%w: leftover key of %d bytes", record.ErrCorrupt, len(k))
		}
		since, ok = record.TimeFromOrdered(record.Uint64At(k[1:])), true
		return false, nil
	})
	return since, ok, err
}

// CountEnded counts the generations of a lane and state that ended at or before a time, up to most.
func CountEnded(
	r record.Reader, l record.LaneID, s record.GenerationState, by policy.Time, most uint64,
) (uint64, error) {
	var n uint64
	lower := record.TerminalPrefix(l, s)
	upper := record.KeyBuilder(record.TerminalPrefix(l, s)).Time(by.Add(1))
	err := ScanTerminal(r, l, s, lower, upper, false, func(_, _ []byte) (bool, error) {
		n++
		return n < most, nil
	})
	return n, err
}

// DueHealth returns up to limit lanes that need an AdvanceHealth by now. next is when the first of the other lanes
// needs one, or MaxTime.
func DueHealth(r record.Reader, now policy.Time, limit int) (due []record.LaneID, next policy.Time, err error) {
	next = policy.MaxTime
	err = r.Scan(record.NewKey(record.KeyHealthDue), record.NewKey(record.KeyHealthDue+1), false,
		func(k, _ []byte) (bool, error) {
			if len(k) != 1+8+4 {
				return false, fmt.Errorf("%w: health key of %d bytes", record.ErrCorrupt, len(k))
			}
			if at := record.TimeFromOrdered(record.Uint64At(k[1:])); at > now || len(due) == limit {
				next = at
				return false, nil
			}
			due = append(due, record.LaneID(record.Uint32At(k[9:])))
			return true, nil
		})
	return due, next, err
}

// FirstDue returns the item of a target that is due first, if there is one. Unlike ScanDue, it covers the messages of a
// group that have failed.
func FirstDue(r record.Reader, l *record.LaneRecord, target record.TargetID) (first DueItem, ok bool, err error) {
	for _, q := range DueQueues {
		items, err := ScanDue(r, l.ID, q.Of(target), nil, 1)
		if err != nil {
			return first, ok, err
		}
		if len(items) > 0 && (!ok || items[0].Due < first.Due) {
			first, ok = items[0], true
		}
		if !l.Leased() {
			break // only the lane of a group uses the other queues
		}
	}
	return first, ok, nil
}
