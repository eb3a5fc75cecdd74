package record

import (
	"slices"
	"sort"
)

// What a subscription has had. A record for each event and subscription would outweigh the stream, so nothing is stored
// for an ordinary event: one that the filter selected at its append, and that was given to the lane before anything
// changed. Once its message is gone, such an event counts as delivered unless a Fate says otherwise.
//
// A new filter, a seek and a cancellation end that for the entries that the lane has not reached. Those become listed:
// they form a gap in the ordinary events, and each that is given to the lane gets a Fate. The lane decides where a gap
// begins, because the cursor may be in another shard, and lags behind it. From apply version 15.

const (
	// MaxSpans bounds each list of a Spans.
	MaxSpans = 1000
	// maxFilterBytes bounds the sum of the past filters of a Spans.
	maxFilterBytes = 256 << 10
)

// Spans is the history of one subscription in one partition. The cursor has one. A push subscription has another in
// each lane of its destination, with the gaps and with the skips that were not made by a seek.
type Spans struct {
	Filters []PastFilter // oldest first, like the other lists
	Gaps    []OffsetRange
	Skips   RelaySkips
	// Forgotten is the last offset of which a span was dropped to keep a list within its limit.
	Forgotten uint64
}

// PastFilter is the filter under which the entries through an offset were appended, from the previous PastFilter on.
type PastFilter struct {
	Through uint64
	Filter  string // see stream.Filter.Past
}

// OffsetRange is the offsets in (After, Through].
type OffsetRange struct{ After, Through uint64 }

// AddFilter records the filter that is being replaced, unless no entry was appended under it.
func (s *Spans) AddFilter(p *Partition, filter string) {
	s.Filters = slices.DeleteFunc(s.Filters, func(f PastFilter) bool { return f.Through <= p.Trimmed })
	if n := len(s.Filters); p.Head == p.Trimmed || n > 0 && s.Filters[n-1].Through >= p.Head {
		return
	}
	s.Filters = append(s.Filters, PastFilter{p.Head, filter})
	bytes := 0
	for i, f := range slices.Backward(s.Filters) {
		if bytes > maxFilterBytes || len(s.Filters)-i > MaxSpans {
			s.Forgotten = max(s.Forgotten, f.Through)
			s.Filters = s.Filters[i+1:]
			return
		}
		bytes += len(f.Filter)
	}
}

// AddGap records that no entry in a range is an ordinary one. A range must not begin before the end of the last.
func (s *Spans) AddGap(after, through uint64) {
	switch n := len(s.Gaps); {
	case after >= through:
	case n > 0 && s.Gaps[n-1].Through >= after:
		s.Gaps[n-1].Through = max(s.Gaps[n-1].Through, through)
	default:
		s.Gaps = append(s.Gaps, OffsetRange{after, through})
	}
	if len(s.Gaps) > MaxSpans {
		s.Forgotten = max(s.Forgotten, s.Gaps[0].Through)
		s.Gaps = s.Gaps[1:]
	}
}

// InGap reports whether an offset is in a gap.
func (s *Spans) InGap(offset uint64) bool {
	i := sort.Search(len(s.Gaps), func(i int) bool { return s.Gaps[i].Through >= offset })
	return i < len(s.Gaps) && s.Gaps[i].After < offset
}

// AddSkip records a skip. At the limit it drops the oldest skip that ends at or before the offset passed, and reports
// false if there is none. A customer's skip never displaces one of the platform, which it could otherwise undo.
func (s *Spans) AddSkip(skip RelaySkip, passed uint64) bool {
	if skip.From > skip.Through {
		return true
	}
	if len(s.Skips) >= MaxSpans {
		i := slices.IndexFunc(s.Skips, func(old RelaySkip) bool { return old.Through <= passed && old.ByCustomer })
		if i < 0 && !skip.ByCustomer {
			i = slices.IndexFunc(s.Skips, func(old RelaySkip) bool { return old.Through <= passed })
		}
		if i < 0 {
			return false
		}
		s.Forgotten = max(s.Forgotten, s.Skips[i].Through)
		s.Skips = slices.Delete(s.Skips, i, i+1)
	}
	s.Skips = append(s.Skips, skip)
	return true
}

// CursorSpansKey is the key of a cursor's Spans.
func CursorSpansKey(p Part) []byte { return CursorKey(nil, KeyCursorSpans, p) }

// LaneSpansKey is the key of the Spans that a lane has of a push subscription.
func LaneSpansKey(l LaneID, p Part) []byte {
	return NewKey(KeyLaneSpans).Lane(l).Text(p.Key).U32(p.Partition)
}

// GetSpans reads a Spans. It returns an empty one if none is stored.
func GetSpans(r Reader, key []byte) (*Spans, error) {
	s, err := GetRecord(r, key, DecodeSpans)
	if s == nil {
		s = &Spans{}
	}
	return s, err
}

func EncodeSpans(s *Spans) []byte {
	e := NewRecord(64)
	e.Uints(s.Forgotten, uint64(len(s.Filters)))
	for _, f := range s.Filters {
		e.Uint(f.Through)
		e.Text(f.Filter)
	}
	e.Uint(uint64(len(s.Gaps)))
	for _, g := range s.Gaps {
		e.Uints(g.After, g.Through)
	}
	e.Uint(uint64(len(s.Skips)))
	for _, skip := range s.Skips {
		e.skip(skip.Skip)
		e.Uints(skip.From, uint64(skip.Seeks))
		e.Bool(skip.ByCustomer)
		e.Text(skip.OperationID)
	}
	return e.B
}

func DecodeSpans(b []byte) (*Spans, error) {
	d := OpenRecord("spans", b)
	s := &Spans{Forgotten: d.Uint()}
	for range d.Count() {
		s.Filters = append(s.Filters, PastFilter{d.Uint(), d.Text()})
	}
	for range d.Count() {
		s.Gaps = append(s.Gaps, OffsetRange{d.Uint(), d.Uint()})
	}
	for range d.Count() {
		skip := RelaySkip{Skip: d.skip(), From: d.Uint(), Seeks: d.U32(), ByCustomer: d.Bool(), OperationID: d.Text()}
		s.Skips = append(s.Skips, skip)
	}
	return s, d.Finish()
}
