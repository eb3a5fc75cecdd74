package record

import (
	"sort"

	"github.com/sealane/sealane/internal/stream"
)

// Course decides which entries a subscription takes, as far as the shard of its cursor knows.
type Course struct {
	Cursor *Cursor
	Filter *stream.Filter // the present one, as if the endpoint were on
	Off    bool
	Spans  *Spans
	past   map[int]*stream.Filter // the decoded ones of Spans.Filters
}

// NewCourse returns the course of a cursor with a filter, for the entries after an offset.
func NewCourse(r Reader, c *Cursor, filter *stream.Filter, after uint64) (course Course, err error) {
	course = Course{Cursor: c, Filter: filter, Off: filter.None}
	if filter.None || c.Earlier.Before != 0 {
		course.Filter = filter.With(c.Earlier)
		course.Filter.None = false
	}
	if after < c.Listed {
		course.Spans, err = GetSpans(r, CursorSpansKey(c.Part))
	}
	return course, err
}

// ReadCourse is NewCourse with the subscription's installed filter.
func ReadCourse(r Reader, c *Cursor, after uint64) (Course, error) {
	s, err := Definition[stream.Subscription](r, c.Part)
	if err != nil {
		return Course{}, err
	}
	return NewCourse(r, c, &s.Filter, after)
}

// Takes reports whether the subscription takes an entry when it reaches it. The entry must pass the present filter.
// Unless a seek has asked for it, it must also pass the filter under which it was appended.
func (c *Course) Takes(e *StreamEntry) bool {
	return e.SelectedBy(c.Filter) && c.Admits(e)
}

// Admits is Takes for an entry that the present filter is known to select.
func (c *Course) Admits(e *StreamEntry) bool {
	if e.Offset > c.Cursor.Listed || c.Spans == nil {
		return !c.Off
	}
	if c.Spans.Skips.Have(c.Cursor, e) {
		return false
	}
	filter, off := c.AtAppend(e.Offset)
	return e.Offset <= c.Cursor.Sought || !off && e.SelectedBy(filter)
}

// TakesAll reports whether the subscription takes every entry after an offset, unless it is erased.
func (c *Course) TakesAll(p *Partition, after uint64) bool {
	return after >= c.Cursor.Listed && !c.Off && c.Filter.SelectsAll(p.Paired)
}

// AtAppend returns the filter under which the entry at an offset was appended, and whether the endpoint was off. If
// that is not recorded, it returns the present ones.
func (c *Course) AtAppend(offset uint64) (filter *stream.Filter, off bool) {
	if c.Spans == nil || offset <= c.Spans.Forgotten {
		return c.Filter, c.Off
	}
	all := c.Spans.Filters
	i := sort.Search(len(all), func(i int) bool { return all[i].Through >= offset })
	if i == len(all) {
		return c.Filter, c.Off
	}
	if c.past == nil {
		c.past = map[int]*stream.Filter{}
	}
	if c.past[i] == nil {
		c.past[i] = c.Filter.AsPast(all[i].Filter)
	}
	on := *c.past[i]
	on.None = false
	return &on, c.past[i].None
}
