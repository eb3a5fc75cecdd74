package feed

import (
	"slices"

	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// Verdict is what has become of an event at a subscription.
type Verdict struct {
	query.Kept
	Fate      record.Fate
	Had       bool // it was delivered, even if no message is left of that
	Waits     bool // it is still in the stream, and will be taken
	Known     bool // the record is complete, so it was not delivered unless Had says so
	Earlier   bool // the subscription began after it
	Withdrawn bool
	Withheld  bool              // the platform has cancelled or skipped it
	Skip      *record.RelaySkip // the first that selects it since a seek last asked for it, or nil
}

// Judge returns the verdict on an entry of the feed's partition.
func (f *Feed) Judge(e *record.StreamEntry) (v Verdict, err error) {
	l, err := f.lane(f.slotOf(e))
	if err != nil {
		return v, err
	}
	c := f.Cursor
	if l.ID != 0 {
		if v.Kept, err = query.KeptOfEntry(l.state, &l.LaneRecord, c.Part, e); err != nil {
			return v, err
		}
		if v.Fate, err = record.GetFate(l.state, l.ID, c.Part, e.Offset); err != nil {
			return v, err
		}
	}
	v.Withdrawn = f.withdrawn.Have(e)
	v.Withheld = v.Fate.Withheld
	skips := slices.Concat(l.mark.Skips, l.spans.Skips, f.spans().Skips)
	for i, skip := range skips {
		if !skip.Covers(e) {
			continue
		}
		v.Withheld = v.Withheld || !skip.ByCustomer
		if v.Skip == nil || skip.Seeks > v.Skip.Seeks {
			v.Skip = &skips[i]
		}
	}
	v.Earlier = e.Offset < c.First || c.First == 0 && c.Seeks == 0 && e.Offset <= c.Origin
	v.Known = f.isRecorded(l, e) || v.Earlier
	given := v.Fate.Given
	if v.Known && !v.Earlier && f.isOrdinary(l, e) {
		given++
	}
	v.Had = v.Delivered || given > v.Fate.Undelivered+v.Undelivered
	if c.Type == stream.EventStore && v.Known && !v.Had {
		// Only its position is stored, so the filter that it has read a listed entry with is taken to be
		// the present one.
		v.Had = e.Offset > c.Origin && e.Offset <= c.Position(f.Partition) && f.Takes(e)
	}
	v.Waits, err = f.waitsIn(l, e)
	return v, err
}

func (f *Feed) spans() *record.Spans {
	if f.Spans == nil {
		return &record.Spans{}
	}
	return f.Spans
}

// isRecorded reports whether the spans still tell what the subscription has had of an entry, and always did. A pair
// from before apply version 15 may have been taken under any earlier choice of versions.
func (f *Feed) isRecorded(l *lane, e *record.StreamEntry) bool {
	first := f.Partition.FirstRecorded
	sinceUpgrade := f.Cursor.First != 0 || first != 0 && e.Offset >= first
	return sinceUpgrade && !e.Paired() && e.Offset > max(f.spans().Forgotten, l.spans.Forgotten)
}

// isOrdinary reports whether the lane has got an entry without a record of that.
func (f *Feed) isOrdinary(l *lane, e *record.StreamEntry) bool {
	reached, gaps := l.mark.Highest, l.spans
	if f.Cursor.Type != stream.Push {
		reached, gaps = max(f.Cursor.Position(f.Partition), f.Cursor.Listed), f.spans()
	}
	filter, off := f.AtAppend(e.Offset)
	return e.Offset <= reached && !gaps.InGap(e.Offset) && !off && e.SelectedBy(filter)
}

// waitsIn reports whether an entry is still to become a message in its lane.
func (f *Feed) waitsIn(l *lane, e *record.StreamEntry) (bool, error) {
	c := f.Cursor
	if e.Offset <= f.passedIn(l) || !f.Takes(e) || f.withdrawn.Have(e) {
		return false, nil
	}
	if l.mark.Skips.Have(c, e) || record.SkipsOf(c).Have(e) {
		return false, nil
	}
	var dropped bool
	var err error
	switch {
	case c.Type == stream.Group && e.Offset <= c.Sought:
		dropped, err = query.Withheld(l.state, l.ID, c, e)
	case c.Type == stream.Push && e.Offset <= max(c.Listed, l.mark.Listed):
		dropped, err = query.Drops(l.state, &l.LaneRecord, l.spans.Skips, c, e)
	}
	return !dropped, err
}

// IgnoreWithdrawals makes withdrawn entries count as waiting. A withdrawal is stored before its parts count what it has
// stopped.
func (f *Feed) IgnoreWithdrawals() { f.withdrawn = nil }

// TooLate reports whether an entry's expire_at has passed, so that a message of it would expire at once.
func (f *Feed) TooLate(e *record.StreamEntry) bool {
	return e.ExpireAt != 0 && e.ExpireAt <= f.View.Now && f.Cursor.Type != stream.EventStore
}

// Outlived reports whether an unread entry has waited for longer than its group's lifetime. One with an ordering key
// may still be queued behind a pending message, where its lifetime does not run.
func (f *Feed) Outlived(e *record.StreamEntry) bool {
	if f.lifetime == 0 || f.Cursor.Waited(e, f.lifetime, f.View.Now) < f.lifetime {
		return false
	}
	l, err := f.lane(f.slotOf(e))
	return e.OrderingKey == "" || err == nil && l.Counts.Pending() == 0
}
