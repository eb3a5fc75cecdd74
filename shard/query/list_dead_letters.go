package query

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/errortext"
	"github.com/sealane/sealane/shard/record"
)

// DeadLetterFilter selects failed generations of a namespace. Fields that are set must all match.
type DeadLetterFilter struct {
	Namespace   string
	Destination string
	State       record.GenerationState // DEAD_LETTERED or EXPIRED; StateUnspecified: both
	// OnlyByState keeps DEAD_LETTERED from selecting the expired generations that count as dead letters.
	OnlyByState bool
	Reason      record.TerminalReason
	ErrorClass  string      // the last one
	After       policy.Time // failed at or after
	Before      policy.Time // failed before; 0: no bound
	Pending     bool        // only what was not replayed
	Error       string      // see errortext.Matches
	EventType   string      // see stream.Selects
	// ErrorHash and CauseHash are the errortext.Hash of the errortext.Group and of the cause; 0: any.
	ErrorHash, CauseHash uint64
	// Show, if set, replaces the error and the cause of each item before they are compared or returned.
	Show ShowError
}

// ShowError returns what a caller sees of an error in a lane.
type ShowError func(l record.LaneID, text string) string

// As returns the item as a caller sees it. show may be nil.
func (it ListItem) As(show ShowError) ListItem {
	if show != nil {
		it.Error = show(it.Lane, it.Error)
		it.cause = show(it.Lane, it.cause)
	}
	return it
}

// describeCost is how many index entries the reading of one entry's records counts as.
const describeCost = 8

// needed says which detail a walk must supply for each selected entry, even if the index entry does not store it.
type needed uint8

const (
	needNothing needed = iota
	needError
	needCause
)

// matches reports whether the filter selects an entry of its ranges, and what it has cost to find that out.
func (f *DeadLetterFilter) matches(r record.Reader, it *ListItem, need needed) (ok bool, cost int, err error) {
	if f.ErrorClass != "" && f.ErrorClass != it.ErrorClass || f.Pending && it.Replayed {
		return false, 1, nil
	}
	if it.State == record.StateExpired && f.State == record.StateDeadLettered {
		if l, _, err := record.GetLane(r, it.Lane); err != nil || !l.IsDeadLetter(it.Reason) {
			return false, 1, err
		}
	}
	cost = 1
	if !it.Described && (need >= needError || f.Error != "" || f.EventType != "" || f.ErrorHash != 0) {
		cost = describeCost
		if err := it.describe(r); err != nil {
			return false, cost, err
		}
	}
	typeMatches := stream.Selects(f.EventType, it.EventType)
	text := it.As(f.Show).Error
	groupMatches := f.ErrorHash == 0 || f.ErrorHash == errortext.Hash(errortext.Group(text))
	if !typeMatches || !groupMatches || !errortext.Matches(f.Error, text) {
		return false, cost, nil
	}
	if !it.HasCause && (need == needCause || f.CauseHash != 0) {
		cost += describeCost
		if err := it.readCause(r); err != nil {
			return false, cost, err
		}
	}
	*it = it.As(f.Show)
	return f.CauseHash == 0 || f.CauseHash == errortext.Hash(it.Cause()), cost, nil
}

func (it *ListItem) describe(r record.Reader) error {
	m, g, err := Load(r, it.Ref)
	if err != nil {
		return err
	}
	if m == nil || g == nil {
		return it.missing()
	}
	it.Error, it.EventType = ErrorAndType(m, g)
	it.Described = true
	return nil
}

// ErrorAndType returns the texts by which filters select a failed generation. The message's own record is erased after
// its generations, so the generation says whether the event type may be shown.
func ErrorAndType(m *record.Message, g *record.Generation) (errorText, eventType string) {
	if !g.Erased {
		eventType = m.EventType()
	}
	return errortext.Of(g), eventType
}

// ListDeadLetters returns up to limit failed generations before the cursor, newest first. more is the cursor of the
// next page, or nil at the end. It is a place in time, so it is valid in every shard and under every filter.
//
// Each destination and reason has its own range in the index, so a page reads about as many index entries as it
// returns. The error, the event type and Pending are checked entry by entry, for at most MaxListScan entries of each
// range.
func ListDeadLetters(
	r record.Reader, f *DeadLetterFilter, cursor []byte, limit int,
) (items []ListItem, more []byte, err error) {
	return ListFailed(r, f, FailedWalk{Cursor: cursor, Limit: limit, Scan: MaxListScan, down: true})
}

// FailedWalk is one page of a walk through the failed generations that a filter selects.
type FailedWalk struct {
	Cursor []byte
	Limit  int
	Scan   int // most index entries to look at in each range
	// Bounded reads the namespace's ranges if the filter names a stream with more than fewLanes lanes. The walk then
	// passes the dead letters of other destinations too, but the cost of a page does not multiply with the lanes.
	Bounded bool
	down    bool // newest first
}

// fewLanes is the most lanes of a stream whose own ranges a bounded walk reads.
const fewLanes = 16

// ListFailed reads a page of each range that the filter needs and merges them. Items beyond the nearest point at which
// a range's scan stopped are left for the next page, since that range may have items that come before them.
func ListFailed(r record.Reader, f *DeadLetterFilter, w FailedWalk) (items []ListItem, more []byte, err error) {
	prefixes, err := f.ranges(r, w.Bounded)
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
	if len(items) > w.Limit {
		items = items[:w.Limit]
		more = items[w.Limit-1].Cursor
	}
	return items, more, nil
}

// failedRange is a part of an index with one reason.
type failedRange struct {
	prefix []byte
	reason record.TerminalReason
	only   []record.LaneID // the lanes whose entries count, in ascending order; nil: all
}

func (p *failedRange) includes(l record.LaneID) bool {
	_, found := slices.BinarySearch(p.only, l)
	return found || p.only == nil
}

func (f *DeadLetterFilter) ranges(r record.Reader, bounded bool) ([]failedRange, error) {
	var lanes []record.LaneID
	if f.Destination != "" {
		var err error
		if lanes, err = LaneIDs(r, f.Namespace, f.Destination); err != nil {
			return nil, err
		}
	}
	byNamespace := f.Destination == ""
	if bounded && stream.IsStream(f.Destination) && len(lanes) > fewLanes {
		byNamespace = true
		slices.Sort(lanes)
	}
	var ranges []failedRange
	for reason := record.FirstFailure; reason <= record.LastFailure; reason++ {
		if !SelectsReason(f, reason) {
			continue
		}
		if byNamespace {
			prefix := record.DeadLetterPrefix(f.Namespace, reason)
			ranges = append(ranges, failedRange{prefix: prefix, reason: reason, only: lanes})
			continue
		}
		for _, l := range lanes {
			ranges = append(ranges, failedRange{prefix: record.LaneDeadLetterPrefix(l, reason), reason: reason})
		}
	}
	return ranges, nil
}

// SelectsReason reports whether the filter's state and reason admit a reason.
func SelectsReason(f *DeadLetterFilter, reason record.TerminalReason) bool {
	if f.Reason != record.ReasonNone && f.Reason != reason {
		return false
	}
	if reason >= record.FirstExpiry {
		outage := reason == record.ReasonLifetime && !f.OnlyByState && !stream.IsKey(f.Destination)
		return f.State != record.StateDeadLettered || outage
	}
	return f.State != record.StateExpired
}

// scan reads one range. left is where it stopped before its end, nil if it did not.
func (f *DeadLetterFilter) scan(
	r record.Reader, p failedRange, w FailedWalk,
) (items []ListItem, left []byte, err error) {
	lower, upper := f.bounds(p.prefix, w)
	if bytes.Compare(lower, upper) >= 0 {
		return nil, nil, nil
	}
	scanned := 0
	err = r.Scan(lower, upper, w.down, func(k, v []byte) (bool, error) {
		it, err := DeadLetterItem(k[len(p.prefix):], v, p.reason)
		if err != nil {
			return false, err
		}
		selected, cost, err := f.matches(r, &it, needNothing)
		if err != nil {
			return false, err
		}
		if selected && p.includes(it.Lane) {
			items = append(items, it)
		}
		scanned += cost
		if len(items) >= w.Limit || scanned >= w.Scan {
			left = it.Cursor
			return false, nil
		}
		return true, nil
	})
	return items, left, err
}

func (f *DeadLetterFilter) bounds(prefix []byte, w FailedWalk) (lower, upper []byte) {
	place := func(tail ...byte) []byte { return append(append([]byte(nil), prefix...), tail...) }
	lower, upper = place(), record.PrefixEnd(prefix)
	if f.After != 0 {
		lower = place(record.NewKey(0).Time(f.After)[1:]...)
	}
	if f.Before != 0 {
		upper = place(record.NewKey(0).Time(f.Before)[1:]...)
	}
	if len(w.Cursor) == 0 {
		return lower, upper
	}
	at := place(w.Cursor...)
	if w.down && bytes.Compare(at, upper) < 0 {
		upper = at
	}
	if !w.down && bytes.Compare(at, lower) >= 0 {
		lower = append(at, 0)
	}
	return lower, upper
}

// DeadLetterItem decodes an entry of the index of dead letters. place is its key without the prefix.
func DeadLetterItem(place, v []byte, reason record.TerminalReason) (ListItem, error) {
	if len(place) != record.DeadLetterPlaceLen || len(v) < 11 {
		return ListItem{}, fmt.Errorf("%w: dead letter entry of %d and %d bytes", record.ErrCorrupt, len(place), len(v))
	}
	ref, err := record.RefFromIndex(place[8+8+4:], v)
	if err != nil {
		return ListItem{}, err
	}
	d := record.Decoder{B: v[11:], What: "dead letter entry"}
	it := ListItem{
		Ref:        ref,
		Lane:       record.LaneID(d.U32()),
		At:         record.TimeFromOrdered(record.Uint64At(place)),
		State:      record.StateDeadLettered,
		Reason:     reason,
		Cursor:     append([]byte(nil), place...),
		Replayed:   d.Bool(),
		ErrorClass: d.Text(),
	}
	if len(d.B) > 0 {
		it.Described = true
		it.Error = d.Text()
		it.EventType = d.Text()
	}
	if len(d.B) > 0 {
		it.HasCause = true
		it.cause = d.Text()
	}
	if reason >= record.FirstExpiry {
		it.State = record.StateExpired
	}
	return it, d.Finish()
}

// FailedScan is a walk through the failed generations that a filter selects, in no particular order.
type FailedScan struct {
	Cursor   []byte // the index key after which the walk goes on; nil before its first page and after its last
	Budget   int    // how many more index entries may be read
	Examined uint64
	Causes   bool // the items need their Cause
}

// ScanFailed calls fn with each selected generation, until the scan has used its budget or has reached its end.
func ScanFailed(r record.Reader, f *DeadLetterFilter, s *FailedScan, fn func(*ListItem) error) error {
	ranges, err := f.ranges(r, false)
	if err != nil {
		return err
	}
	slices.SortFunc(ranges, func(a, b failedRange) int { return bytes.Compare(a.prefix, b.prefix) })
	need := needError
	if s.Causes {
		need = needCause
	}
	after := s.Cursor
	s.Cursor = nil
	for _, p := range ranges {
		lower, upper := f.bounds(p.prefix, FailedWalk{})
		lower = KeyFrom(lower, after)
		if bytes.Compare(lower, upper) >= 0 {
			continue
		}
		err := r.Scan(lower, upper, false, func(k, v []byte) (bool, error) {
			it, err := DeadLetterItem(k[len(p.prefix):], v, p.reason)
			if err != nil {
				return false, err
			}
			selected, cost, err := f.matches(r, &it, need)
			if err == nil && selected {
				err = fn(&it)
			}
			s.Examined++
			s.Budget -= cost
			if s.Budget <= 0 {
				s.Cursor = bytes.Clone(k)
			}
			return s.Budget > 0, err
		})
		if err != nil || s.Cursor != nil {
			return err
		}
	}
	return nil
}
