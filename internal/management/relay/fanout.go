package relay

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/sealane/sealane/internal/replica/group"
	"github.com/sealane/sealane/internal/replica/propose"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/replication"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

const (
	// scanPage is how many entries one scan reads.
	scanPage = 1024
	// fewEntries is the most entries that are read by key instead of with an iterator.
	fewEntries = 8
	// A subscription that has maxQueue entries waiting leaves the shared scan, and catches up later.
	maxQueue = 2048
	// Scanning stops while all queues together hold maxQueued entries.
	maxQueued = 32 << 10
	// saveEvery is how often the subscriptions' cursors are stored. A new leader relays the entries since the last save
	// again, and each lane skips those at or below its mark, the highest offset that it has taken.
	saveEvery = 200 * time.Millisecond
)

// subscriber is one push subscription in this partition.
type subscriber struct {
	stored      command.RelayProgress // the subscription's progress as last saved in the shard's state
	cursor      *record.Cursor        // the subscription's cursor record when it was loaded; not kept up to date
	course      record.Course
	destination string
	shards      []*group.Shard // the shard of each of the destination's lanes, by slot; nil until looked up
	owned       bool           // an endpoint owns the subscription, so its destination never changes
	local       bool           // the lookup found an endpoint that was placed in this shard
	toStream    bool           // the lookup found a destination that publishes to a stream, and so gets all versions

	// scanned is the offset up to which the matching entries are queued or relayed. It is used while the subscription
	// is behind the shared scan.
	scanned uint64
	queue   []*record.StreamEntry
	marks   map[uint32]uint64 // by slot: the highest offset that the lane has taken
	busy    bool              // the subscription waits for its turn to send, or has entries in flight to the lanes
	blocked string
	// stopped is set while the subscription's destination is disabled or switched off. No entries are then scanned or
	// sent for the subscription, until a WakeRelay command or a new definition.
	stopped bool
	pause   time.Duration // backoff after the last refusal
	retryAt time.Time
}

// fanOut relays the entries of one partition to its push subscriptions.
//
// Subscriptions that keep up share a single scan, whose position is front. An index of their filters makes the cost of
// an entry depend on how many subscriptions it matches, not on how many exist. The other subscriptions are behind. They
// are served by separate catch-up scans, which subscriptions at nearby offsets share.
type fanOut struct {
	*worker
	p           *record.Partition
	subscribers map[string]*subscriber
	index       stream.Index[*subscriber]
	behind      map[*subscriber]bool
	front       uint64
	caughtUp    uint64    // the offset at which the last scan for lagging subscriptions ended
	catchUpAt   time.Time // no subscription that is behind needs a scan before this
	queued      int
	unsaved     bool
	savedAt     time.Time
	idleSince   time.Time // when it last ran out of work
	sending
}

func newFanOut(w *worker) *fanOut {
	return &fanOut{worker: w, subscribers: map[string]*subscriber{}, behind: map[*subscriber]bool{}}
}

// cheapToRebuild reports whether the fanOut can be dropped to save memory: no entries are queued, no subscription is
// behind, and there are so few subscriptions that reloading them would not delay an entry.
func (f *fanOut) cheapToRebuild() bool {
	const few = 8
	return f.queued == 0 && len(f.behind) == 0 && len(f.subscribers) <= few
}

// step does a bounded amount of scanning and sending. It returns how long the task may sleep unless it is woken.
func (f *fanOut) step(ctx context.Context) (idle time.Duration, err error) {
	f.pushes.Store(true)
	keys := f.takeRedefined()
	if f.p == nil || len(keys) > 0 || len(f.behind) > 0 {
		state, done := f.replica.Snapshot()
		defer done()
		return f.stepOn(ctx, state, keys)
	}
	// The common case reads the live state, because a snapshot would write out the shard's recent commits for every
	// event. The only risk is that an entry vanishes during the read, which shows as ErrCorrupt.
	idle, err = f.stepOn(ctx, f.replica.Reader(), nil)
	if errors.Is(err, record.ErrCorrupt) {
		return 0, errConcurrentChange
	}
	return idle, err
}

// errConcurrentChange means that an entry was trimmed or erased while it was read without a snapshot, or that the
// whole partition was replaced. If the state is really corrupt, the next step reports that, since it reads a snapshot.
var errConcurrentChange = errors.New("the entries changed while they were read")

func (f *fanOut) stepOn(ctx context.Context, state record.Reader, keys []string) (idle time.Duration, err error) {
	if err := f.load(state, keys); err != nil {
		return 0, err
	}
	f.finishRounds()
	if len(f.subscribers) == 0 {
		f.pushes.Store(false)
		return forever, nil
	}
	// The catch-up scan runs first. Otherwise a busy partition's newest entries would use up maxQueued, and starve the
	// subscriptions that are behind.
	if err := cmp.Or(f.catchUp(state), f.advance(state), f.send(ctx, state)); err != nil {
		return 0, err
	}
	if f.unsaved && time.Since(f.savedAt) >= saveEvery {
		err = f.save(ctx)
	}
	idle = forever
	if f.unsaved {
		idle = saveEvery - time.Since(f.savedAt)
	}
	if f.maySend() {
		idle = min(idle, time.Until(f.share.renewAt))
	}
	switch {
	case f.queued >= maxQueued: // the queues are full; a finished round wakes the task
	case f.front < f.p.Head:
		idle = 0
	case len(f.behind) > 0:
		idle = min(idle, time.Until(f.catchUpAt))
	}
	return idle, err
}

// load reads the partition, and the subscriptions that are new or have changed.
func (f *fanOut) load(state record.Reader, keys []string) (err error) {
	before := f.p
	if f.p, err = query.OpenPartition(state, f.part); err != nil {
		return err
	}
	// If no step ran between a stream's deletion and the reuse of its name, the offsets in memory are those of the
	// deleted stream. Going on from there would skip the new stream's first entries.
	if before != nil && before.ID != f.p.ID {
		return errConcurrentChange
	}
	if len(f.subscribers) == 0 {
		f.front = f.p.Head
	}
	// If the endpoints are in the partition's own shard, a publish can create their messages directly. It then advances
	// the partition's Relayed offset, and the shared scan skips those entries.
	f.front = max(f.front, f.p.Relayed)
	if before == nil {
		return f.p.ScanCursors(state, func(c *record.Cursor) (bool, error) { return true, f.add(state, c) })
	}
	if f.p.Erasures != before.Erasures {
		// A queued entry may have been erased. Subscriptions with a queue are reloaded from their stored cursors, so
		// that they read their entries again.
		keys = append(keys, f.withQueue()...)
	}
	for _, key := range keys {
		if old := f.subscribers[key]; old != nil {
			f.drop(old, len(old.queue))
			f.index.Remove(old)
			delete(f.behind, old)
			delete(f.subscribers, key)
		}
		c, err := record.GetCursor(state, record.Part{Namespace: f.part.Namespace, Key: key, Partition: f.part.Partition})
		if err == nil && c != nil {
			err = f.add(state, c)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// withQueue returns the catalog keys of the subscriptions that hold entries in memory.
func (f *fanOut) withQueue() (keys []string) {
	for key, s := range f.subscribers {
		if len(s.queue) > 0 {
			keys = append(keys, key)
		}
	}
	return keys
}

// add starts relaying for the subscription that owns a cursor, unless it is not a push subscription. The subscription
// is served by catch-up scans until it has reached the scan that the up-to-date subscriptions share.
func (f *fanOut) add(state record.Reader, c *record.Cursor) error {
	if c.Type != stream.Push {
		return nil
	}
	definition, err := record.Definition[stream.Subscription](state, c.Part)
	s := &subscriber{
		stored: command.RelayProgress{
			Key:       c.Key,
			Seeks:     c.Seeks,
			Offset:    c.Offset,
			Following: c.Following,
			Blocked:   c.Blocked,
			Stopped:   c.Stopped,
		},
		cursor:  c,
		blocked: c.Blocked,
		marks:   map[uint32]uint64{},
	}
	if err != nil {
		return err
	}
	s.destination = definition.Destination
	s.owned = definition.Owned
	f.subscribers[c.Key] = s
	if s.course, err = record.NewCourse(state, c, &definition.Filter, c.Position(f.p)); err != nil {
		return err
	}
	f.index.Set(s, s.course.Filter)
	f.fallBehind(s, c.Position(f.p))
	return nil
}

// fallBehind takes a subscription out of the scan of new entries that the up-to-date subscriptions share. Separate
// catch-up scans then read the entries after the offset scanned for it.
func (f *fanOut) fallBehind(s *subscriber, scanned uint64) {
	s.scanned = scanned
	f.behind[s] = true
	f.unsaved = true
	if s.retryAt.Before(f.catchUpAt) {
		f.catchUpAt = s.retryAt
	}
}

// scan reads up to one page of entries, and calls offer for each subscription that an entry matches. It returns the
// last offset that it has read.
func (f *fanOut) scan(
	state record.Reader, after, through uint64, offer func(*subscriber, *record.StreamEntry),
) (uint64, error) {
	after = max(after, f.p.Trimmed)
	if after >= through || f.queued >= maxQueued {
		return after, nil
	}
	through = min(through, f.p.Forward(after, scanPage))
	f.unsaved = true
	err := f.readEntries(state, after, through, func(e *record.StreamEntry) (bool, error) {
		if !e.Erased() {
			f.index.Match(e.Labels, e.Offset, func(s *subscriber) {
				if s.course.Admits(e) {
					offer(s, e)
				}
			})
		}
		after = e.Offset
		return after < through && f.queued < maxQueued, nil
	})
	return after, err
}

// readEntries calls fn for each entry after the offset after, until fn returns false. fn must do so at through at the
// latest. A short range is read by key instead of with an iterator, because a lookup finds recent entries in memory.
func (f *fanOut) readEntries(
	state record.Reader, after, through uint64, fn func(*record.StreamEntry) (bool, error),
) error {
	if f.p.Count(after, through) > fewEntries {
		return f.p.ScanEntries(state, after, fn)
	}
	for more := true; more; {
		after = f.p.Forward(after, 1)
		e, err := f.p.Entry(state, after)
		if err == nil {
			more, err = fn(e)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// advance runs the shared scan over the next page of new entries, and queues them for the subscriptions that keep up.
func (f *fanOut) advance(state record.Reader) (err error) {
	f.front, err = f.scan(state, f.front, f.p.Head, func(s *subscriber, e *record.StreamEntry) {
		switch {
		case f.behind[s] || s.stopped || e.Offset <= s.scanned:
		case len(s.queue) >= maxQueue:
			f.fallBehind(s, e.Offset-1)
		default:
			f.enqueue(s, e)
		}
	})
	return err
}

// catchUp scans one page for the subscriptions that are behind. It serves their positions in round-robin order, so a
// subscription at the beginning of a long stream does not hold up another that has nearly caught up.
func (f *fanOut) catchUp(state record.Reader) error {
	now := time.Now()
	if len(f.behind) == 0 || now.Before(f.catchUpAt) {
		return nil
	}
	f.catchUpAt = now.Add(maxPause)
	ready := map[*subscriber]bool{}
	from := f.caughtUp
	for s := range f.behind {
		switch {
		case s.retryAt.After(now):
			f.catchUpAt = now.Add(min(f.catchUpAt.Sub(now), s.retryAt.Sub(now)))
		case len(s.queue) < scanPage:
			ready[s] = true
			// Choose the lowest position after the end of the last catch-up scan, or else the lowest of all. The
			// unsigned subtraction wraps around, which produces that order.
			if s.scanned-f.caughtUp-1 < from-f.caughtUp-1 {
				from = s.scanned
			}
		}
	}
	if len(ready) == 0 {
		return nil
	}
	reached, err := f.scan(state, from, f.front, func(s *subscriber, e *record.StreamEntry) {
		if ready[s] && s.scanned >= from && e.Offset > s.scanned {
			f.enqueue(s, e)
		}
	})
	f.caughtUp = reached
	f.catchUpAt = now
	f.unsaved = true
	for s := range ready {
		if s.scanned >= from {
			s.scanned = max(s.scanned, reached)
		}
		if s.scanned >= f.front {
			delete(f.behind, s)
		}
	}
	return err
}

// position returns the offset up to which every entry that matches a subscription has reached the destination's lanes.
func (f *fanOut) position(s *subscriber) uint64 {
	switch {
	case len(s.queue) > 0:
		return s.queue[0].Offset - 1
	case f.behind[s] || s.stopped:
		return s.scanned
	}
	return max(f.front, s.scanned)
}

// save stores the subscriptions' progress in the shard. All subscriptions that keep up share one stored offset, and
// each other subscription gets its own.
func (f *fanOut) save(ctx context.Context) error {
	through := f.front
	var updates []command.RelayProgress
	for _, s := range f.subscribers {
		if !f.behind[s] && !s.stopped && len(s.queue) == 0 {
			s.blocked = "" // the refused entry is no longer due to be relayed
		}
		next := s.stored
		next.Offset = f.position(s)
		next.Blocked = s.blocked
		next.Stopped = s.stopped
		next.Following = !f.behind[s] && s.blocked == "" && next.Offset >= f.p.Relayed
		if next.Following {
			through = min(through, next.Offset)
		}
		if next != s.stored && !(next.Following && s.stored.Following) {
			updates = append(updates, next)
			s.stored = next
		}
	}
	f.unsaved = false
	f.savedAt = time.Now()
	for last := len(updates) == 0 && through <= f.p.Relayed; !last; {
		n := min(len(updates), command.MaxRelay)
		cmd := &command.SaveRelay{Part: f.part, Term: f.term, Cursors: updates[:n]}
		updates = updates[n:]
		if len(updates) == 0 {
			// The cursors may need several commands, and only the last advances the stored offset that the up-to-date
			// subscriptions share. Before it, a subscription that has fallen behind may still be stored as following
			// that offset, and would skip entries.
			cmd.Through = through
			last = true
			cmd.Local = f.unlistedEndpoints(ctx)
		}
		if _, err := propose.Accepted(f.shard.Do(ctx, replication.Engine, cmd)); err != nil {
			return err
		}
		f.progressed()
	}
	return nil
}
