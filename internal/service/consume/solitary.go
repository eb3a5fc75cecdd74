package consume

import (
	"cmp"
	"context"
	"math"
	"sync/atomic"
	"time"

	"github.com/sealane/sealane/internal/base/wait"
	"github.com/sealane/sealane/internal/replica/read"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// A consumer that holds a solitary lease may hold no other lease, but a shard's log sees only its own partitions. So
// while a consumer group has messages that need solitary leases, a read surveys all partitions before it chooses among
// them.

// solitaryState is the part of a feed that coordinates a consumer group's readers about solitary leases.
type solitaryState struct {
	needsSurvey atomic.Bool
	moved       atomic.Pointer[chan struct{}] // closed at the subscription's next change; nil while no reader listens
}

// notifyChange tells waiting reads that the subscription has changed. It wakes the first read in the feed's queue, and
// all reads that wait outside the queue (waitWithoutTurn).
func (f *feed) notifyChange() {
	wait.Signal(f.changed)
	if moved := f.moved.Swap(nil); moved != nil {
		close(*moved)
	}
}

func (f *feed) nextChange() <-chan struct{} {
	for {
		if moved := f.moved.Load(); moved != nil {
			return *moved
		}
		moved := make(chan struct{})
		f.moved.CompareAndSwap(nil, &moved)
	}
}

// eligibility says what kind of lease a consumer may take now, as found by a survey of all partitions. The zero value
// means that no survey was made.
type eligibility struct {
	moved       <-chan struct{} // closed by a change that the survey may have missed
	turn        query.Turn
	partition   uint32        // the partition whose state decided the kind of lease (turn)
	bytes       uint64        // average message size in that partition
	leasedSince policy.Time   // when the consumer got its oldest lease; 0 if it holds none
	due         bool          // a message is ready to be given out in a solitary lease
	pause       time.Duration // how long this result stays valid if the shards apply no change
}

// mustYield reports whether the consumer group may have messages that other consumers can take but this consumer
// cannot. Such a reader must leave the queue of waiting reads, because only the first in the queue is woken by a
// change.
func (s *eligibility) mustYield() bool { return s.due || s.turn == query.TurnBarred }

// missed reports whether a consumer's eligibility must be determined again: the partition has solitary messages
// although the check for them was skipped, or a solitary message has become due since the check.
func (s *eligibility) missed(v *query.GroupView, now policy.Time) bool {
	return s.moved == nil && v.HasSolitary() || !s.due && v.SolitaryDue(now)
}

// survey reads all partitions to find what kind of lease the consumer may take. A result that leads to a Lease command
// is confirmed by a fresh read, because the local replicas may lack the consumer's latest leases.
func (r *reading) survey(ctx context.Context, limits *record.Destination, fresh bool) eligibility {
	if !r.needsSurvey.Load() {
		return eligibility{pause: forever}
	}
	s := eligibility{moved: r.nextChange(), pause: forever}
	views := make([]*query.GroupView, len(r.partitionLeases))
	times := make([]policy.Time, len(r.partitionLeases))
	found := false
	for i := range views {
		// Ignore the error: a partition that cannot be read grants no leases either, and must not block the other
		// partitions.
		_ = r.s.peek(ctx, r.d.Shards[i], fresh, func(v *read.View) error {
			g, err := r.view(v, uint32(i), limits)
			if err != nil {
				return err
			}
			since, err := query.LeasedSince(v.State, g.Lane.ID, r.consumer)
			views[i] = g
			times[i] = v.Now
			found = found || g.HasSolitary()
			// Keep the earliest time that is not zero.
			s.leasedSince = min(cmp.Or(s.leasedSince, since), cmp.Or(since, s.leasedSince))
			return err
		})
	}
	r.needsSurvey.Store(found)
	for i, g := range views {
		if g == nil {
			continue
		}
		turn, until := g.TurnOf(r.consumer, s.leasedSince, times[i])
		s.due = s.due || g.SolitaryDue(times[i])
		s.pause = min(s.pause, until.Sub(times[i]))
		if turn > s.turn {
			s.turn = turn
			s.partition = uint32(i)
			s.bytes = averageBytes(g)
		}
	}
	if !fresh && (s.turn == query.TurnAlone || s.turn == query.TurnDrain) {
		return r.survey(ctx, limits, true)
	}
	return s
}

// claimAlone prepares a request to lease one message from one partition. A read may ask for no more if its consumer may
// get a solitary lease (query.TurnAlone), or is to finish its other leases to get one (query.TurnDrain).
func (r *reading) claimAlone(s *eligibility) claim {
	const plenty = math.MaxInt64
	return claim{
		partition: s.partition,
		reserved:  r.reserve(s.partition, plenty, plenty, 1),
		count:     1,
		bytes:     s.bytes,
		alone:     true,
	}
}

// leasedElsewhere returns the value for Lease.HeldSince: when the consumer got its oldest lease in the group's other
// partitions, 0 if it has none, or MaxTime if that is not known.
func (r *reading) leasedElsewhere(c *claim) policy.Time {
	switch {
	case len(r.partitionLeases) == 1:
		return 0
	case c.alone:
		return r.eligibility.leasedSince
	}
	return cmp.Or(r.eligibility.leasedSince, policy.MaxTime) // the same read may be leasing in other partitions
}

// waitWithoutTurn waits for a change to the consumer group outside the feed's queue, so that it blocks no other read.
// It reports whether the read should try again.
func (r *reading) waitWithoutTurn(ctx context.Context, pause time.Duration, deadline time.Time) bool {
	left := time.Until(deadline)
	if left <= 0 {
		return false
	}
	select {
	case <-r.eligibility.moved:
	case <-time.After(min(pause, left)):
	case <-r.s.draining:
		return false
	case <-ctx.Done():
		return false
	}
	return true
}
