package streams

import (
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/shard/record"
)

// changeSpans applies a change to a stored record.Spans.
func (t *Tx) changeSpans(key []byte, change func(*record.Spans)) error {
	s, err := record.GetSpans(t.State, key)
	if err != nil {
		return err
	}
	change(s)
	return t.State.Set(key, record.EncodeSpans(s))
}

// ChangeCourse makes the entries that a cursor has not reached listed ones, and applies a change to its spans. It must
// come before the cursor is moved.
func (t *Tx) ChangeCourse(c *record.Cursor, p *record.Partition, change func(*record.Spans)) error {
	if !t.Follows(rules.Spans) || p.Head == p.Trimmed {
		return nil
	}
	reached := max(c.Listed, c.Position(p))
	c.Listed = p.Head
	return t.changeSpans(record.CursorSpansKey(c.Part), func(s *record.Spans) {
		if c.Type != stream.Push { // whose lanes record their own gaps
			s.AddGap(reached, p.Head)
		}
		change(s)
	})
}

// noteFilter records the filter of a subscription's previous version, if the newest has another.
func (t *Tx) noteFilter(c *record.Cursor, p *record.Partition, previous *record.Destination, now *stream.Filter) error {
	was, err := stream.Decode[stream.Subscription](previous.Target)
	if err != nil || was.Filter.Past() == now.Past() {
		return err
	}
	return t.ChangeCourse(c, p, func(s *record.Spans) { s.AddFilter(p, was.Filter.Past()) })
}

// ListThrough makes the entries that a lane has not taken, through an offset, listed ones. The caller saves the mark.
func (t *Tx) ListThrough(l record.LaneID, from record.Part, mark *record.RelayMark, through uint64) error {
	if through <= mark.Listed || !t.Follows(rules.Spans) {
		return nil
	}
	reached := max(mark.Listed, mark.Highest)
	mark.Listed = through
	if reached >= through {
		return nil
	}
	return t.changeSpans(record.LaneSpansKey(l, from), func(s *record.Spans) { s.AddGap(reached, through) })
}

// noteGiven records that a lane has got a listed entry.
func (t *Tx) noteGiven(l record.LaneID, from record.Part, e *record.StreamEntry) error {
	return t.NoteFate(l, from, e.Offset, func(f *record.Fate) { f.Given++ })
}

// notePassed records that a lane has made no message of an entry because it is withdrawn. That may be taken back, after
// which nothing else would tell.
func (t *Tx) notePassed(l record.LaneID, from record.Part, e *record.StreamEntry, listed bool) error {
	return t.NoteFate(l, from, e.Offset, func(f *record.Fate) {
		f.Undelivered++
		if listed {
			f.Given++
		}
	})
}
