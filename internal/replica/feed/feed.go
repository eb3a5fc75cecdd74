// Package feed reads what a subscription has had of a stream, and what still waits for it. The trace of an event, the
// count of what waits, and a recover all ask here, so they agree.
//
// A Feed is one subscription in one partition. Its cursor is in the partition's shard, and the lanes of its destination
// may be in others. record.Spans explains what those store. verdict.go judges one event, waiting.go counts the events
// that wait, and recover.go finds those that a recover sends.
package feed

import (
	"context"
	"errors"
	"time"

	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/replica/group"
	"github.com/sealane/sealane/internal/replica/read"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// Set opens feeds on one view of each shard. It is not safe for concurrent use.
type Set struct {
	ctx    context.Context
	reader *read.Reader
	fresh  read.Freshness
	views  map[*group.Shard]*read.View
	failed map[*group.Shard]error // so that a shard without a leader is waited for only once
	opened []*read.View
	budget int // how many more entries the counts may read
}

// NewSet returns a Set whose views have a freshness. The caller must close it.
func NewSet(ctx context.Context, reader *read.Reader, fresh read.Freshness) *Set {
	return &Set{
		ctx: ctx, reader: reader, fresh: fresh, budget: countBudget,
		views: map[*group.Shard]*read.View{}, failed: map[*group.Shard]error{},
	}
}

// Use gives the Set a view, which stays the caller's.
func (s *Set) Use(v *read.View) { s.views[v.Shard] = v }

// View returns the view of a shard, and opens it on first use.
func (s *Set) View(sh *group.Shard) (*read.View, error) {
	if s.views[sh] == nil && s.failed[sh] == nil {
		s.views[sh], _, s.failed[sh] = s.reader.View(s.ctx, sh, s.fresh)
		if s.failed[sh] == nil {
			s.opened = append(s.opened, s.views[sh])
		}
	}
	return s.views[sh], s.failed[sh]
}

// Close releases the views that the Set has opened.
func (s *Set) Close() {
	for _, v := range s.opened {
		v.Close()
	}
}

// Feed is one subscription in one partition.
type Feed struct {
	record.Course
	View      *read.View // of the partition's shard
	Partition *record.Partition
	// Destination is the newest version of a push subscription's destination.
	Destination catalog.Version

	set       *Set
	owned     bool          // by its destination
	lifetime  time.Duration // of a group's messages, or else 0
	withdrawn record.Withdrawals
	lanes     map[uint32]*lane // by slot
}

// lane is what one lane knows of a feed.
// A lane that does not exist, like that of an event_store subscription, has ID 0.
type lane struct {
	record.LaneRecord
	state record.Reader
	mark  record.RelayMark
	spans *record.Spans
}

// Open reads a feed from the shard of its partition. It fails with a rejection if the subscription is not there.
func (s *Set) Open(sh *group.Shard, name record.Part) (*Feed, error) {
	v, err := s.View(sh)
	if err != nil {
		return nil, err
	}
	c, p, err := query.OpenSubscription(v.State, name)
	if err != nil {
		return nil, err
	}
	definition, err := record.Definition[stream.Subscription](v.State, name)
	if err != nil {
		return nil, err
	}
	f := &Feed{View: v, Partition: p, set: s, owned: definition.Owned, lanes: map[uint32]*lane{}}
	if f.Course, err = record.NewCourse(v.State, c, &definition.Filter, 0); err != nil {
		return nil, err
	}
	if c.Type == stream.Push {
		control := s.reader.Groups().ControlState()
		if f.Destination, _, err = catalog.Newest(control, name.Namespace, definition.Destination); err != nil {
			return nil, err
		}
	}
	if c.Type == stream.Group {
		limits, _, err := record.NewestDestination(v.State, name.Namespace, name.Key)
		if err != nil {
			return nil, err
		}
		f.lifetime = limits.Retry.Lifetime
	}
	if c.Type != stream.EventStore { // whose reader gets withdrawn events too
		f.withdrawn, err = record.GetWithdrawals(v.State, name.Namespace)
	}
	return f, err
}

// Into calls fn for each partition of each push subscription to a destination. It passes over those that are not
// installed.
func (s *Set) Into(namespace, destination string, fn func(*Feed) error) error {
	return s.eachCursor(namespace, destination, func(sh *group.Shard, name record.Part) error {
		f, err := s.Open(sh, name)
		if err != nil {
			return UnlessGone(err)
		}
		return fn(f)
	})
}

func (s *Set) eachCursor(namespace, destination string, fn func(*group.Shard, record.Part) error) error {
	groups := s.reader.Groups()
	keys, err := catalog.PushesTo(groups.ControlState(), namespace, destination)
	for i := 0; i < len(keys) && err == nil; i++ {
		var v catalog.Version
		v, _, err = catalog.Newest(groups.ControlState(), namespace, keys[i])
		for number := uint32(0); number < v.Spec.Lane.Spread && err == nil; number++ {
			err = fn(groups.ShardOfSlot(&v, number), record.Part{Namespace: namespace, Key: keys[i], Partition: number})
		}
	}
	return err
}

// UnlessGone returns nil for the rejection that a stream or subscription is not there, and any other error as it is.
func UnlessGone(err error) error {
	if _, gone := errors.AsType[*record.Rejection](err); gone {
		return nil
	}
	return err
}

func (f *Feed) slots() uint32 { return max(f.Destination.Spec.Lane.Spread, 1) }

func (f *Feed) slotOf(e *record.StreamEntry) uint32 {
	if f.slots() == 1 {
		return 0
	}
	id := stream.EntryID{Partition: f.Cursor.Partition, Offset: e.Offset}
	return catalog.SlotOf(e.OrderingKey, id.String(), nil, f.slots())
}

// lane reads the lane of a slot on first use.
func (f *Feed) lane(slot uint32) (l *lane, err error) {
	if l = f.lanes[slot]; l != nil {
		return l, nil
	}
	l = &lane{state: f.View.State, spans: &record.Spans{}}
	switch {
	case f.Cursor.Type == stream.Group:
		l.LaneRecord, _, err = record.GetLane(l.state, f.Cursor.Lane)
	case f.Destination.Version != 0:
		err = f.readPushed(l, slot)
	}
	if err == nil {
		f.lanes[slot] = l
	}
	return l, err
}

func (f *Feed) readPushed(l *lane, slot uint32) error {
	v, err := f.set.View(f.set.reader.Groups().ShardOfSlot(&f.Destination, slot))
	if err != nil {
		return err
	}
	l.state = v.State
	l.LaneRecord, _, err = query.LaneByName(l.state, f.Cursor.Namespace, f.Destination.Spec.Name, slot)
	if err != nil {
		return err
	}
	mark, err := record.GetRecord(l.state, record.RelayMarkKey(nil, l.ID, f.Cursor.Part), record.DecodeRelayMark)
	if err != nil || mark == nil {
		return err
	}
	l.mark = *mark
	l.spans, err = record.GetSpans(l.state, record.LaneSpansKey(l.ID, f.Cursor.Part))
	return err
}

// passedIn returns the offset through which the entries for one lane have left the stream. A cursor is saved only now
// and then, and a restore moves it back, so the lane may be ahead of it.
func (f *Feed) passedIn(l *lane) uint64 {
	if l.mark.Seeks != f.Cursor.Seeks {
		return f.Cursor.Position(f.Partition)
	}
	return max(f.Cursor.Position(f.Partition), min(l.mark.Offset, f.Partition.Head))
}

// Passed returns the offset through which no entry waits.
func (f *Feed) Passed() (uint64, error) {
	lowest := f.Partition.Head
	for slot := uint32(0); slot < f.slots() && lowest > f.Cursor.Position(f.Partition); slot++ {
		l, err := f.lane(slot)
		if err != nil {
			return 0, err
		}
		lowest = min(lowest, f.passedIn(l))
	}
	return lowest, nil
}
