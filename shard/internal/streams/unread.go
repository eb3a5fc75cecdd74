package streams

import (
	"slices"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
)

// overtake moves the cursors of the groups that a trim has passed, and returns how many of the removed entries were
// unread. gone has the outlines of those entries.
func (t *Tx) overtake(
	p *record.Partition, c *command.TrimEntries, gone []*record.StreamEntry,
) (dropped uint64, err error) {
	if c.OvertakeAll {
		return t.overtakeAll(p, gone)
	}
	name := record.Part{Namespace: c.Namespace, Key: c.Overtake, Partition: c.Partition}
	group, of, err := t.Subscribed(name, stream.Group)
	if err != nil || of != p || group.Cursor.Offset >= p.Trimmed {
		return 0, err
	}
	dropped = p.Count(group.Cursor.Offset, p.Trimmed)
	if t.Follows(rules.StreamRetention) {
		dropped, err = t.countUnread(group.Cursor, p, gone)
	}
	group.Cursor.Offset = p.Trimmed
	return dropped, err
}

// overtakeAll is overtake for a trim that may have passed any subscription. It moves only the cursors of groups; see
// record.CursorReached.
func (t *Tx) overtakeAll(p *record.Partition, gone []*record.StreamEntry) (dropped uint64, err error) {
	if err := t.WriteParts(); err != nil || p.Deleted {
		return 0, err
	}
	err = p.ScanCursors(t.State, func(c *record.Cursor) (bool, error) {
		if record.CursorReached(c, p) >= p.Trimmed {
			return true, nil
		}
		n, err := t.countUnread(c, p, gone)
		dropped += n
		if err != nil || c.Type != stream.Group {
			return true, err
		}
		h, err := t.Part(c.Part)
		if err != nil {
			return false, err
		}
		h.Cursor.Offset = p.Trimmed
		h.Dirty = true
		t.Streams.Budget -= leaseCost
		return true, nil
	})
	return dropped, err
}

// countUnread counts the entries just removed that a cursor selects and has not passed. It clears them in gone, so that
// no other cursor counts them again.
func (t *Tx) countUnread(c *record.Cursor, p *record.Partition, gone []*record.StreamEntry) (n uint64, err error) {
	unpassed := min(p.Count(record.CursorReached(c, p), p.Trimmed), uint64(len(gone)))
	entries := gone[uint64(len(gone))-unpassed:]
	if !slices.ContainsFunc(entries, func(e *record.StreamEntry) bool { return e != nil }) {
		return 0, nil
	}
	_, s, err := t.SubscriptionDefinition(c.Part)
	if err != nil {
		return 0, err
	}
	course, err := record.NewCourse(t.State, c, &s.Filter, record.CursorReached(c, p))
	if err != nil {
		return 0, err
	}
	for i, e := range entries {
		takes := e != nil && !e.Erased() && s.Filter.Matches(e.Labels)
		if e != nil && t.Follows(rules.Spans) {
			takes = course.Takes(e)
		}
		if takes {
			n++
			entries[i] = nil
		}
	}
	return n, nil
}
