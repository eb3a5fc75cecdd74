package control

import (
	"slices"

	"github.com/sealane/sealane/internal/phrase/frozen"
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/internal/streams"
	"github.com/sealane/sealane/shard/internal/txn"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// seekStep moves the cursors of a subscription in this shard, all in the first page. Then it drops the messages that a
// group took from the stream but never leased because they waited behind an ordering key. That may need more pages.
func (t *Tx) seekStep(p *Page) (*record.Rejection, error) {
	name := record.Part{Namespace: p.Namespace, Key: p.Selection.Destination}
	to, ok := stream.ParseStart(p.SeekTo)
	if !ok {
		return record.ErrInvalidArgument.With("to", "must be beginning, end, a time or an entry ID"), nil
	}
	d, err := t.Newest(name.Namespace, name.Key)
	if err != nil {
		return nil, err
	}
	if d == nil || !stream.IsSubscription(name.Key) {
		return name.NotFound(), nil
	}
	if p.op.Steps == 1 {
		if err := t.moveCursors(p, name, to); err != nil {
			return nil, err
		}
	}
	p.op.Done = true
	if p.DryRun || p.op.Applied == 0 || !t.Follows(rules.UnleasedIsUnread) {
		return nil, nil
	}
	return nil, t.dropUnleased(p, name, to.At == policy.MaxTime)
}

func (t *Tx) moveCursors(p *Page, name record.Part, to stream.Start) error {
	return t.EachPart(name.Namespace, name.Key, func(h *txn.CachedPart, partition *record.Partition) error {
		offset, err := record.OffsetBefore(partition, t.State, to.At)
		if err != nil {
			return err
		}
		if named := to.Entry; named.Offset > 0 {
			if named.Partition != partition.Partition {
				return nil
			}
			offset = named.Offset - 1
		}
		c := h.Cursor
		outside := partition.CheckSeek(offset + 1)
		if c != nil && !partition.Deleted && outside == nil && t.Follows(rules.SeekMoves) {
			move := record.CursorMove{Partition: uint64(partition.Partition), From: c.Position(partition), To: offset}
			p.op.Moves = append(p.op.Moves, move)
		}
		switch {
		case c == nil || partition.Deleted:
			p.note(record.OperationItem{}, name.NotFound())
		case outside != nil:
			p.note(record.OperationItem{}, outside)
		case p.DryRun:
			p.note(record.OperationItem{Lane: c.Lane}, nil)
		default:
			if err := t.noteSeek(p, c, partition, offset); err != nil {
				return err
			}
			c.Repeats = max(c.Repeats, c.Position(partition))
			c.Offset = offset
			c.Origin = offset
			c.Redefined = 0
			c.Earlier = stream.EarlierChoice{}
			c.SeekID = p.OperationID
			c.SeekParty = p.Party
			c.Seeks = t.nextSeek(c)
			c.Following = false
			c.Blocked = ""
			c.Stopped = false
			streams.Disown(c)
			t.StartLifetimes(c)
			p.note(record.OperationItem{Lane: c.Lane}, nil)
		}
		return nil
	})
}

// nextSeek returns the number of a cursor's next seek.
func (t *Tx) nextSeek(c *record.Cursor) uint32 {
	return max(c.Seeks, uint32(len(t.Workspace.Past))*query.RestoredSeeks) + 1
}

// noteSeek records that a cursor is about to move to an offset, and which entries it skips with that.
func (t *Tx) noteSeek(p *Page, c *record.Cursor, partition *record.Partition, offset uint64) error {
	passed := c.Position(partition)
	if offset < passed || t.Follows(rules.Spans) {
		record.SetSkips(c, nil) // a seek asks for everything from there on
	}
	if !t.Follows(rules.Spans) {
		return nil
	}
	for _, m := range p.Missed {
		if m.Partition == c.Partition && m.Seeks == c.Seeks {
			passed = max(passed, m.After) // the lanes are ahead of the cursor
		}
	}
	c.Sought = partition.Head
	c.ReadableSince = t.Now
	skip := p.skipOf(command.Missed{After: passed, Through: offset, Seeks: t.nextSeek(c)})
	// The cursor has passed every earlier skip, or no longer heeds it. If none may go, the gap still tells enough.
	return t.ChangeCourse(c, partition, func(s *record.Spans) { s.AddSkip(skip, ^uint64(0)) })
}

// dropUnleased is one page of the walk over the ordered messages of the cursors that the seek has moved. It skips a
// cursor that a later seek has moved again.
func (t *Tx) dropUnleased(p *Page, name record.Part, toEnd bool) error {
	lanes, err := t.LanesOf(name.Namespace, name.Key)
	if err != nil {
		return err
	}
	_, s, err := t.SubscriptionDefinition(name)
	if err != nil {
		return err
	}
	var moved []*record.LaneRecord
	cursors := map[record.LaneID]*record.Cursor{}
	for _, l := range lanes {
		c, err := t.GroupCursor(l)
		if err != nil {
			return err
		}
		if c.Type == stream.Group && c.SeekID == p.OperationID {
			moved = append(moved, l)
			cursors[l.ID] = c
		}
	}
	sortLanes(moved)
	p.op.Done, err = t.dropFrom(p, moved, func(m *record.Message, g *record.Generation) bool {
		if toEnd {
			return g.CreatedIndex <= p.op.FirstIndex
		}
		return m.Source.Entry.Offset > cursors[g.Lane].Offset && s.Filter.Matches(labelsOf(m))
	})
	if err != nil {
		return err
	}
	for _, l := range moved {
		cursors[l.ID].Seeking = 0
		if !p.op.Done {
			cursors[l.ID].Seeking = t.Now.Add(streams.SeekPause)
		}
	}
	return nil
}

// dropFrom cancels the selected messages that were never leased, and reports whether it has seen them all.
func (t *Tx) dropFrom(
	p *Page, lanes []*record.LaneRecord, selects func(*record.Message, *record.Generation) bool,
) (end bool, err error) {
	left := p.maxItems()
	items, err := t.pendingAfter(record.KeyOrder, lanes, p.op.Cursor, left)
	if err != nil {
		return false, err
	}
	// From the back, so that no message becomes the head of its key only to be dropped next.
	for _, it := range slices.Backward(items) {
		g, err := t.PendingGeneration(it.ref)
		if err != nil {
			return false, err
		}
		m, err := t.ExistingMessage(it.ref.ID)
		if err != nil {
			return false, err
		}
		if !t.Unread(g) || !selects(m, g) {
			continue
		}
		if err := t.Terminate(m.ID, g, record.StateCancelled, record.ReasonCancelled); err != nil {
			return false, err
		}
		g.GivenUpBy = record.CutDetail("seek " + p.OperationID)
		if t.Follows(rules.CancellingOperations) {
			g.GivenUpBy = record.CutDetail(frozen.Signature(p.Actor, p.Reason))
			g.CancelledIn = p.OperationID
		}
		p.noteEnded(record.OperationItem{Ref: it.ref, Lane: g.Lane, State: g.State}, g.TerminalReason, nil)
		if err := t.SaveGeneration(m.ID, g); err != nil {
			return false, err
		}
	}
	p.queued = len(items)
	if len(items) > 0 {
		p.op.Cursor = items[len(items)-1].key
	}
	return len(items) < left, nil
}

// labelsOf returns the labels of the entry that a group's message was made of.
func labelsOf(m *record.Message) stream.Labels {
	return stream.Labels{
		EventType:  m.Source.EventType,
		Origin:     m.Source.Origin,
		Attributes: record.CastAttributes[stream.Attribute](m.Attributes),
	}
}
