package control

import (
	"slices"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
)

// An entry that a group has not read is no message yet, and a cursor cannot pass one entry and keep an earlier one. So
// the first page of a cancellation gives each cursor a record.Skip, by which reads pass the selected entries. The later
// pages only count those entries, and move the cursor over as many as lie directly before it.

// entriesPerItem is how many entries that are only read count as one item of a page.
const entriesPerItem = record.MaxControlScan / record.MaxControlPage

// skipThrough returns the filter of a cancellation, for the entries up to an offset.
func (p *Page) skipThrough(offset uint64) record.Skip {
	s := &p.Selection
	return record.Skip{
		Through: offset, EventType: p.EventTypes(), After: s.FailedAfter, Before: s.FailedBefore,
		Withdraws: p.Withdraws,
	}
}

// unreadRange is the part of a partition that a cancellation has yet to count.
type unreadRange struct{ partition, after, through uint64 }

// skipUnread makes a group's cursors skip the selected entries, and sets the operation's first cursor.
func (t *Tx) skipUnread(p *Page, lanes []*record.LaneRecord) (*record.Rejection, error) {
	var ranges []unreadRange
	var cursors []*record.Cursor
	for _, l := range lanes {
		if !l.Leased() || p.Selection.DeliverAfter != 0 {
			break
		}
		h, partition, err := t.Subscribed(record.PartOfLane(l), stream.Group)
		if err != nil {
			return nil, err
		}
		if h == nil {
			continue
		}
		unread, rej, err := p.previewedRange(unreadRange{uint64(l.Slot), h.Cursor.Position(partition), partition.Head})
		if rej != nil || err != nil {
			return rej, err
		}
		if unread.after >= unread.through {
			continue
		}
		own, skips := p.skipThrough(unread.through), record.SkipsOf(h.Cursor)
		if slices.Contains(skips, own) {
			continue // an earlier cancellation has skipped the same entries
		}
		// A cancellation of everything replaces the others when it moves the cursor, so it is never refused.
		if len(skips) >= record.MaxSkips && (!own.HasAll() || len(skips) > record.MaxSkips) {
			return record.ErrInvalidArgument.With("subscription", "the group has %d cancellations whose entries it "+
				"has not read past; let it read on, or cancel without a filter", record.MaxSkips), nil
		}
		ranges = append(ranges, unread)
		cursors = append(cursors, h.Cursor)
	}
	for i, c := range cursors {
		p.op.Total += ranges[i].through - ranges[i].after
		if !p.DryRun {
			record.SetSkips(c, append(record.SkipsOf(c), p.skipThrough(ranges[i].through)))
			if err := t.noteSkippedUnread(p, c, ranges[i]); err != nil {
				return nil, err
			}
		}
	}
	p.op.Cursor = encodeUnread(ranges)
	if p.DryRun && len(ranges) > 0 && t.Follows(rules.ConfirmedPreviews) {
		p.op.Unread = string(p.op.Cursor)
	}
	return nil, nil
}

// noteSkippedUnread keeps a cancellation in a group's spans, since the cursor drops the skip once it has passed it.
func (t *Tx) noteSkippedUnread(p *Page, c *record.Cursor, r unreadRange) error {
	_, partition, err := t.Subscribed(c.Part, stream.Group)
	if err != nil {
		return err
	}
	skip := p.skipOf(command.Missed{After: r.after, Through: r.through, Seeks: c.Seeks})
	return t.ChangeCourse(c, partition, func(s *record.Spans) { s.AddSkip(skip, ^uint64(0)) })
}

// countSkipped counts one page of the skipped entries, and reports whether it was the last.
func (t *Tx) countSkipped(p *Page) (end bool, err error) {
	ranges, err := decodeUnread(p.op.Cursor)
	left := p.room * entriesPerItem
	for err == nil && len(ranges) > 0 && left > 0 {
		err = t.countRange(p, &ranges[0], &left)
		if ranges[0].after >= ranges[0].through {
			ranges = ranges[1:]
		}
	}
	p.queued = p.room - left/entriesPerItem
	p.op.Cursor = encodeUnread(ranges)
	return len(ranges) == 0, err
}

func (t *Tx) countRange(p *Page, r *unreadRange, left *int) error {
	name := record.Part{Namespace: p.Namespace, Key: p.Selection.Destination, Partition: uint32(r.partition)}
	h, partition, err := t.Subscribed(name, stream.Group)
	if err != nil || h == nil { // the group was deleted
		r.after = r.through
		return err
	}
	_, s, err := t.SubscriptionDefinition(name)
	if err != nil {
		return err
	}
	c, own := h.Cursor, p.skipThrough(r.through)
	skips := record.SkipsOf(c)
	earlier := skips
	if i := slices.Index(skips, own); i >= 0 && !p.DryRun {
		earlier = skips[:i]
	}
	course, err := record.NewCourse(t.State, c, &s.Filter, r.after)
	if err != nil {
		return err
	}
	if course.Spans != nil { // the entries of this cancellation are still to be counted
		isOwn := func(s record.RelaySkip) bool { return s.OperationID == p.OperationID }
		course.Spans.Skips = slices.DeleteFunc(course.Spans.Skips, isOwn)
	}
	leads := !p.DryRun && c.Position(partition) >= r.after // the cursor has passed all that was counted
	err = partition.ScanEntries(t.State, r.after, func(e *record.StreamEntry) (bool, error) {
		if e.Offset > r.through {
			return false, nil
		}
		selected := course.Takes(e)
		if selected && own.Has(e) && !earlier.Have(e) {
			p.op.Matched++
			p.op.Applied++
		}
		if e.Offset > c.Offset {
			leads = leads && (!selected || skips.Have(e))
			if leads {
				c.Offset = e.Offset
			}
		}
		r.after = e.Offset
		*left--
		return *left > 0, nil
	})
	if *left > 0 {
		r.after = r.through
	}
	if r.after >= r.through && p.op.Applied == 0 && !p.DryRun { // it skips nothing, so it need not take up a place
		skips = slices.DeleteFunc(skips, func(s record.Skip) bool { return s == own })
	}
	record.SetSkips(c, skips)
	return err
}

func encodeUnread(ranges []unreadRange) []byte {
	e := record.Encoder{B: []byte{stageUnread}}
	e.Uint(uint64(len(ranges)))
	for _, r := range ranges {
		e.Uints(r.partition, r.after, r.through)
	}
	return e.B
}

func decodeUnread(cursor []byte) (ranges []unreadRange, err error) {
	d := record.Decoder{B: cursor[1:], What: "cursor of a cancellation"}
	for range d.Count() {
		ranges = append(ranges, unreadRange{partition: d.Uint(), after: d.Uint(), through: d.Uint()})
	}
	return ranges, d.Finish()
}
