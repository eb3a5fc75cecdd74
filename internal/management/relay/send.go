package relay

import (
	"context"
	"errors"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sealane/sealane/internal/algorithm/backoff"
	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/bug"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/delivery"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/replication"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
)

const (
	// roundBytes bounds the bytes of the stream entries in one round, unless a single entry is larger. It keeps each
	// relay command within one Raft log entry.
	roundBytes = 192 << 10
	// maxRounds and maxBytes bound the rounds and bytes that one partition has in flight to the lanes.
	maxRounds = 2048
	maxBytes  = 8 << 20
	// After a lane has refused a batch, the subscription backs off exponentially from minPause to maxPause.
	minPause = 50 * time.Millisecond
	maxPause = 2 * time.Second
)

// sending is the part of a fanOut that proposes queued entries to the destinations' lanes. A subscription has at most
// one round in flight, so each batch continues exactly where the previous batch ended.
type sending struct {
	waiting       []*subscriber // subscribers with entries to send, first come first served
	rounds, bytes int
	share         share
	finishing     sync.Mutex
	finished      []*round
}

// round is a group of entries from the head of a subscription's queue that are sent together, as one batch per lane of
// the destination.
type round struct {
	s              *subscriber
	entries, bytes int
	period         uint64 // the share's counting period in which the entries were counted as in flight
	batches        []*batch
	open           atomic.Int32
}

type batch struct {
	command.Relay
	first  uint64 // the offset of its first entry
	result command.Result
	err    error
}

func (f *fanOut) enqueue(s *subscriber, e *record.StreamEntry) {
	f.runner.planted.Panic(bug.RelayPanic, e.Payload)
	s.queue = append(s.queue, e)
	f.queued++
	f.offerTurn(s)
}

// offerTurn adds a subscriber to the waiting list if it has queued entries, and is neither waiting nor sending.
func (f *fanOut) offerTurn(s *subscriber) {
	if !s.busy && len(s.queue) > 0 {
		s.busy = true
		f.waiting = append(f.waiting, s)
	}
}

// drop removes the first n entries of a queue.
func (f *fanOut) drop(s *subscriber, n int) {
	clear(s.queue[:n])
	s.queue = s.queue[n:]
	f.queued -= n
	if len(s.queue) == 0 {
		s.queue = nil
	}
}

// dropTrimmed removes from a subscriber's queue the entries that retention has trimmed since they were queued.
func (f *fanOut) dropTrimmed(s *subscriber) {
	n := 0
	for n < len(s.queue) && s.queue[n].Offset <= f.p.Trimmed {
		n++
	}
	f.drop(s, n)
	f.unsaved = f.unsaved || n > 0
}

// maySend reports whether a subscription has entries to send, and the partition is below its limits on the rounds of
// batches and on the bytes that are in flight to the lanes.
func (f *fanOut) maySend() bool {
	return len(f.waiting) > 0 && f.rounds < maxRounds && f.bytes < maxBytes
}

// available returns how many entries may be sent now. There is a limit only while namespaces compete for this node's
// shards.
func (f *fanOut) available() int {
	if !f.runner.groups.Contention.Active() {
		return math.MaxInt
	}
	return f.share.available(time.Now())
}

// send starts a round for each waiting subscription, until the partition's limits are reached.
func (f *fanOut) send(ctx context.Context, state record.Reader) error {
	if !f.maySend() {
		return nil
	}
	withdrawn, err := record.GetWithdrawals(state, f.part.Namespace)
	if err != nil {
		return err
	}
	lookup := f.runner.definitions.NewLookup()
	for available := f.available(); available > 0 && f.maySend(); {
		s := f.waiting[0]
		f.waiting = f.waiting[1:]
		if len(s.queue) == 0 {
			continue // the subscription was deleted or reloaded
		}
		f.dropTrimmed(s)
		if len(s.queue) == 0 {
			s.busy = false
			continue
		}
		if err := f.locate(ctx, &lookup, s); err != nil {
			f.refused(s, s.queue[0].Offset, err)
			continue
		}
		r, err := f.newRound(state, s, min(available, command.MaxRelay))
		if err != nil {
			return err
		}
		r.markWithdrawn(withdrawn)
		f.rounds++
		f.bytes += r.bytes
		r.period = f.share.take(r.entries, time.Now())
		available -= r.entries
		r.open.Store(int32(len(r.batches)))
		for _, b := range r.batches {
			done := func(results []command.Result, err error) { f.answered(r, b, results, err) }
			// Fail at once if the lane's shard has no leader. A proposal would wait for the election, and meanwhile use
			// up the partition's limits, which subscriptions in healthy shards need.
			sh := s.shards[b.Slot]
			if err := sh.RequireLeader(); err != nil {
				done(nil, err)
				continue
			}
			sh.Propose(replication.Client, []command.Command{&b.Relay}, done)
		}
	}
	return nil
}

func (f *fanOut) newRound(state record.Reader, s *subscriber, most int) (*round, error) {
	r := &round{s: s}
	if s.pause > 0 {
		// The last round was refused. A refused batch is still written to the Raft log, so retry with a single entry.
		most = 1
	}
	for _, queued := range s.queue[:min(most, len(s.queue))] {
		if s.local {
			// The endpoint's lane is in this shard and reads the entry there, so the command needs only the offset.
			b := f.batchFor(r, 0, queued.Offset)
			b.Offsets = append(b.Offsets, queued.Offset)
			r.entries++
			continue
		}
		if !s.toStream {
			queued = queued.In(s.course.Filter.Choose(&queued.Labels))
		}
		if r.entries > 0 && r.bytes+queued.Size() > roundBytes {
			break
		}
		e := *queued // load into a copy, so that queues do not hold large payloads
		if err := f.p.LoadPayload(state, &e); err != nil {
			return nil, err
		}
		r.entries++
		r.bytes += e.Size()
		id := stream.EntryID{Partition: f.part.Partition, Offset: e.Offset}
		b := f.batchFor(r, catalog.SlotOf(e.OrderingKey, id.String(), nil, uint32(len(s.shards))), e.Offset)
		b.Entries = append(b.Entries, e)
	}
	return r, nil
}

// markWithdrawn tells the lanes which of the round's entries are withdrawn. A lane in a shard that the namespace has
// got since the withdrawal does not know of it.
func (r *round) markWithdrawn(withdrawn record.Withdrawals) {
	for _, e := range r.s.queue[:r.entries] {
		for i := 0; i < len(r.batches) && withdrawn.Have(e); i++ {
			r.batches[i].Withdrawn = append(r.batches[i].Withdrawn, e.Offset)
		}
	}
}

// batchFor returns the round's batch for a slot. If there is none yet, it adds a batch that begins at offset.
func (f *fanOut) batchFor(r *round, slot uint32, offset uint64) *batch {
	if i := slices.IndexFunc(r.batches, func(b *batch) bool { return b.Slot == slot }); i >= 0 {
		return r.batches[i]
	}
	c := r.s.cursor
	b := &batch{first: offset, Relay: command.Relay{
		Part:        c.Part,
		Destination: r.s.destination,
		Slot:        slot,
		Seeks:       c.Seeks,
		SeekID:      c.SeekID,
		SeekParty:   c.SeekParty,
		After:       r.s.marks[slot],
		Repeats:     c.Repeats,
		Restored:    f.p.Restored,
		Listed:      c.Listed,
		SoughtAt:    c.ReadableSince,
	}}
	r.batches = append(r.batches, b)
	return b
}

// answered records the result of one batch, and wakes the relaying task once the whole round is answered. It is the
// proposal's callback, and may run on a goroutine of the Raft log.
func (f *fanOut) answered(r *round, b *batch, results []command.Result, err error) {
	b.err = err
	if err == nil {
		b.result = results[0]
		b.err = results[0].Err()
	}
	if r.open.Add(-1) == 0 {
		f.finishing.Lock()
		f.finished = append(f.finished, r)
		f.finishing.Unlock()
		f.relaying.wake()
	}
}

func (f *fanOut) finishRounds() {
	f.finishing.Lock()
	finished := f.finished
	f.finished = nil
	f.finishing.Unlock()
	for _, r := range finished {
		f.rounds--
		f.bytes -= r.bytes
		f.unsaved = true
		f.share.release(r.entries, r.period)
		// Ignore the result if the subscription was deleted or reloaded while the round was in flight.
		if f.subscribers[r.s.stored.Key] == r.s {
			f.finish(r)
		}
	}
}

// finish handles the lanes' answers to a round, which is a group of entries that one subscription sent together. It
// advances the subscription past the entries that the lanes have accepted, and backs off if a lane has refused.
func (f *fanOut) finish(r *round) {
	s := r.s
	var refusal error
	first := uint64(math.MaxUint64) // the first offset that its lane is not known to have
	for _, b := range r.batches {
		if b.result.Stream != nil {
			s.marks[b.Slot] = b.result.Stream.Mark
		}
		if b.err != nil {
			refusal = b.err
			first = min(first, max(b.first, s.marks[b.Slot]+1))
		}
	}
	if refusal != nil {
		f.refused(s, min(first, s.queue[r.entries-1].Offset+1), refusal)
		return
	}
	s.busy = false
	s.blocked = ""
	s.pause = 0
	taken := r.entries
	for s.local && taken > 0 && s.queue[taken-1].Offset > s.marks[0] {
		taken-- // this entry did not fit in the log entry, and is sent again
	}
	f.drop(s, taken)
	if f.behind[s] {
		f.skipTaken(s)
	}
	f.offerTurn(s)
}

// skipTaken moves a subscription forward to the offset up to which all lanes of its destination have already received
// the stream's entries. After a restore the lanes may be far ahead of the subscription's cursor.
func (f *fanOut) skipTaken(s *subscriber) {
	lowest := uint64(math.MaxUint64)
	for slot := range uint32(len(s.shards)) {
		lowest = min(lowest, s.marks[slot])
	}
	if lowest > s.scanned {
		f.drop(s, len(s.queue))
	}
	f.fallBehind(s, max(s.scanned, lowest))
}

// refused makes a subscription start again at an offset after a backoff. Its queue is dropped, so that it holds no
// memory in the meantime.
func (f *fanOut) refused(s *subscriber, offset uint64, why error) {
	s.busy = false
	s.pause = backoff.Next(s.pause, minPause, maxPause)
	s.retryAt = time.Now().Add(s.pause)
	// A rejection marks the subscription as blocked at once. Other errors do so only if they persist, because an
	// election causes them too.
	_, rejected := errors.AsType[*record.Rejection](why)
	if rejected || s.pause == maxPause {
		s.blocked = delivery.Clean(apierr.StatusOf(why).Message())
	}
	if errors.Is(why, record.ErrDestinationUnknown) {
		// Look the destination up again. This node may have used an earlier destination of that name, in other shards.
		s.shards = nil
	}
	f.drop(s, len(s.queue))
	f.fallBehind(s, offset-1)
	// The destination may be switched on a moment after its subscription, which would then not be woken again.
	if errors.Is(why, record.ErrLaneDisabled) || errors.Is(why, record.ErrSwitchedOff) && s.course.Off {
		s.stopped = true
		delete(f.behind, s)
	}
}
