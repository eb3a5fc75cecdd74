package shard

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/policy"
)

// DeadLetterFilter selects failed generations of a namespace. Fields that are set must all match.
type DeadLetterFilter struct {
	Namespace   string
	Destination string
	State       GenerationState // DEAD_LETTERED or EXPIRED; StateUnspecified: both
	Reason      TerminalReason
	ErrorClass  string      // the last one
	After       policy.Time // failed at or after
	Before      policy.Time // failed before; 0: no bound
	Pending     bool        // only what was not replayed
}

// ListDeadLetters returns up to limit failed generations before the cursor, newest first. Each destination and reason has a range of its own in
// the index, so a page reads about as many entries as it returns, whatever else there is. Only ErrorClass and Pending are looked up in the
// entries: a page then looks at MaxListScan of each range at most, and may be short and still have a successor. more is the cursor to go on from,
// nil at the end; it is a place in time, good in every shard and under every filter.
func ListDeadLetters(r Reader, f *DeadLetterFilter, cursor []byte, limit int) (items []ListItem, more []byte, err error) {
	return listFailed(r, f, failedWalk{cursor: cursor, limit: limit, scan: MaxListScan, down: true})
}

// failedWalk is one page of a walk through the failed generations that a filter selects.
type failedWalk struct {
	cursor []byte
	limit  int
	scan   int  // most entries to look at in each range
	down   bool // newest first
}

// listFailed reads a page of each range that the filter needs and merges them. Items beyond the nearest point at which
// a range's scan stopped are left for the next page, since that range may have items that come before them.
func listFailed(r Reader, f *DeadLetterFilter, w failedWalk) (items []ListItem, more []byte, err error) {
	prefixes, err := f.ranges(r)
	if err != nil {
		return nil, nil, err
	}
	order := bytes.Compare
	if w.down {
		order = func(a, b []byte) int { return bytes.Compare(b, a) }
	}
	for _, p := range prefixes {
		part, left, err := f.scan(r, p, w)
		if err != nil {
			return nil, nil, err
		}
		items = append(items, part...)
		if left != nil && (more == nil || order(left, more) < 0) {
			more = left
		}
	}
	if more != nil {
		items = slices.DeleteFunc(items, func(it ListItem) bool { return order(it.Cursor, more) > 0 })
	}
	slices.SortFunc(items, func(a, b ListItem) int { return order(a.Cursor, b.Cursor) })
	if len(items) > w.limit {
		items = items[:w.limit]
		more = items[w.limit-1].Cursor
	}
	return items, more, nil
}

// failedRange is a part of an index with one reason.
type failedRange struct {
	prefix []byte
	reason TerminalReason
}

func (f *DeadLetterFilter) ranges(r Reader) ([]failedRange, error) {
	var lanes []LaneID
	if f.Destination != "" {
		var err error
		if lanes, err = laneIDs(r, f.Namespace, f.Destination); err != nil {
			return nil, err
		}
	}
	var ranges []failedRange
	for reason := firstFailure; reason <= lastFailure; reason++ {
		if !f.selects(reason) {
			continue
		}
		if f.Destination == "" {
			ranges = append(ranges, failedRange{deadLetterPrefix(f.Namespace, reason), reason})
		}
		for _, l := range lanes {
			ranges = append(ranges, failedRange{laneDeadLetterPrefix(l, reason), reason})
		}
	}
	return ranges, nil
}

// selects reports whether the filter's state and reason admit a reason.
func (f *DeadLetterFilter) selects(reason TerminalReason) bool {
	expired := reason >= firstExpiry
	return (f.Reason == ReasonNone || f.Reason == reason) && (f.State != StateDeadLettered || !expired) && (f.State != StateExpired || expired)
}

// scan reads one range. left is where it stopped before its end, nil if it did not.
func (f *DeadLetterFilter) scan(r Reader, p failedRange, w failedWalk) (items []ListItem, left []byte, err error) {
	lower, upper := f.bounds(p.prefix, w)
	if bytes.Compare(lower, upper) >= 0 {
		return nil, nil, nil
	}
	scanned := 0
	err = r.Scan(lower, upper, w.down, func(k, v []byte) (bool, error) {
		it, err := deadLetterItem(k[len(p.prefix):], v, p.reason)
		if err != nil {
			return false, err
		}
		if (f.ErrorClass == "" || f.ErrorClass == it.ErrorClass) && !(f.Pending && it.Replayed) {
			items = append(items, it)
		}
		if scanned++; len(items) >= w.limit || scanned >= w.scan {
			left = it.Cursor
			return false, nil
		}
		return true, nil
	})
	return items, left, err
}

func (f *DeadLetterFilter) bounds(prefix []byte, w failedWalk) (lower, upper []byte) {
	place := func(tail ...byte) []byte { return append(append([]byte(nil), prefix...), tail...) }
	lower, upper = place(), after(prefix)
	if f.After != 0 {
		lower = place(newKey(0).time(f.After)[1:]...)
	}
	if f.Before != 0 {
		upper = place(newKey(0).time(f.Before)[1:]...)
	}
	if len(w.cursor) == 0 {
		return lower, upper
	}
	at := place(w.cursor...)
	if w.down && bytes.Compare(at, upper) < 0 {
		upper = at
	}
	if !w.down && bytes.Compare(at, lower) >= 0 {
		lower = append(at, 0)
	}
	return lower, upper
}

func deadLetterItem(place, v []byte, reason TerminalReason) (ListItem, error) {
	if len(place) != deadLetterPlaceLen || len(v) < 11 {
		return ListItem{}, fmt.Errorf("%w: dead letter entry of %d and %d bytes", ErrCorrupt, len(place), len(v))
	}
	ref, err := refFromIndex(place[8+8+4:], v)
	if err != nil {
		return ListItem{}, err
	}
	d := decoder{b: v[11:], what: "dead letter entry"}
	it := ListItem{
		Ref: ref, Lane: LaneID(d.u32()), At: timeFromOrdered(be64(place)), State: StateDeadLettered, Reason: reason, Cursor: append([]byte(nil), place...),
		Replayed: d.bool(), ErrorClass: d.text(),
	}
	if reason >= firstExpiry {
		it.State = StateExpired
	}
	return it, d.finish()
}

// CountDeadLetters counts a destination's failed generations by reason, over its lanes in this shard. It reads only the lanes.
func CountDeadLetters(r Reader, namespace, destination string) ([]DeadLetterCount, error) {
	ids, err := laneIDs(r, namespace, destination)
	if err != nil {
		return nil, err
	}
	var sum LaneRecord
	for _, id := range ids {
		l, _, err := GetLane(r, id)
		if err != nil {
			return nil, err
		}
		for i := range l.Counts.Failed {
			sum.Counts.Failed[i] += l.Counts.Failed[i]
			sum.Counts.Replayed[i] += l.Counts.Replayed[i]
		}
	}
	return sum.DeadLetters(), nil
}

// laneIDs are the lanes that carry a destination's own messages, by slot, without the one for exports to it. There are at most MaxControlPage.
// For a stream they are the lanes of its groups.
func laneIDs(r Reader, namespace, destination string) ([]LaneID, error) {
	if stream.IsStream(destination) {
		return groupLanes(r, namespace, destination)
	}
	var ids []LaneID
	prefix := laneNamePrefix(namespace, destination)
	err := r.Scan(prefix, append(prefix, byte(exportSlots>>24)), false, func(_, v []byte) (bool, error) {
		d := openRecord("lane name", v)
		ids = append(ids, LaneID(d.u32()))
		return len(ids) < MaxControlPage, d.finish()
	})
	return ids, err
}
