package consume

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/base/memory"
	"github.com/sealane/sealane/internal/base/wait"
	"github.com/sealane/sealane/internal/bug"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/mapping/convert"
	"github.com/sealane/sealane/internal/replica/group"
	"github.com/sealane/sealane/internal/replica/read"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/replication"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

const (
	// leaseWait bounds the wait for the result of a lease. It covers an election, and asking the new leader which
	// messages were granted.
	leaseWait = 8 * time.Second
	// skipFor is how long a read may keep skipping filtered entries even if its own timeout is shorter.
	skipFor = time.Second
	// After emptyLeases consecutive Lease commands that granted nothing, a read waits for emptyPause before each
	// further one. Entries that the filter skips, or a clock that is ahead of the leader's, would otherwise fill the
	// log with empty leases.
	emptyLeases = 3
	emptyPause  = 10 * time.Millisecond
)

// partitionLeases tracks this node's leases in one partition that the replica's state does not show yet. It keeps
// concurrent reads from asking for the same ready messages.
type partitionLeases struct {
	reserved uint64 // messages that leases under way are expected to take
	index    uint64 // log index of the latest lease
	more     uint64 // messages left ready by that lease; used until the replica has applied index
}

// claim is the part of a consumer group's read that is leased from one partition: the request, and later its result.
type claim struct {
	partition       uint32
	reserved, count uint64
	bytes           uint64 // expected size of the leased messages, from the average size of an entry
	alone           bool   // it is the read's only claim, because it may get a solitary lease

	leased    []command.Leased
	grantedAt policy.Time
	received  time.Time
	more      uint64
	err       error
}

// lease waits until some partition has messages for the consumer group, and leases them.
func (r *reading) lease(ctx context.Context) ([]*sealanev1.Delivery, error) {
	began := time.Now()
	deadline := deadlineAfter(began, r.timeout)
	for empty := 0; ; {
		var claims []claim
		var unreadable error
		var pause time.Duration
		err := r.await(ctx, deadline, func() (time.Duration, error) {
			claims, pause, unreadable = r.choose(ctx, false)
			// A read without a timeout does not wait for a lagging replica to catch up, so confirm with a fresh read
			// that nothing is ready.
			if pause > 0 && unreadable == nil && r.timeout == 0 {
				claims, pause, unreadable = r.choose(ctx, true)
			}
			if _, deleted := errors.AsType[*record.Rejection](unreadable); deleted && pause > 0 {
				return 0, unreadable
			}
			if errors.Is(unreadable, bug.ErrShardFailed) && pause > 0 {
				return 0, unreadable
			}
			// Only one read at a time listens for changes. Leave await, so that a consumer that may take the messages
			// can become that listener.
			if r.eligibility.mustYield() {
				return 0, nil
			}
			return pause, nil
		})
		if len(claims) == 0 && err == nil && r.eligibility.mustYield() && r.waitWithoutTurn(ctx, pause, deadline) {
			continue
		}
		if len(claims) == 0 {
			return nil, cmp.Or(err, ctx.Err(), unreadable) // an empty response would say that there is nothing
		}
		if err := r.reserveMemory(ctx, claims); err != nil {
			return nil, err
		}
		out, err := r.take(ctx, claims)
		if len(out) > 0 || err != nil || time.Since(began) > max(r.timeout, skipFor) || wait.IsClosed(r.s.draining) {
			return out, err
		}
		memory.CallOf(ctx).TakeResponse(0) // release the reserved memory before waiting again
		empty++
		if empty > emptyLeases && claims[0].more == 0 {
			if err := wait.Pause(ctx, emptyPause); err != nil {
				return nil, err
			}
		}
	}
}

// reserveMemory reserves memory for the response before any message is leased. If that fails, it releases the claims.
func (r *reading) reserveMemory(ctx context.Context, claims []claim) error {
	var bytes uint64
	for _, c := range claims {
		bytes += max(min(c.bytes, convert.ResponseBytes/uint64(len(claims))), c.bytes/c.reserved)
	}
	err := memory.CallOf(ctx).ReserveResponse(ctx, int64(bytes))
	if err != nil {
		for i := range claims {
			r.unreserve(&claims[i], 0)
		}
	}
	return err
}

// choose divides a read's count among the partitions that have ready messages, starting after the partition that was
// served last. unreadable is the error of a partition that had to be skipped.
func (r *reading) choose(ctx context.Context, fresh bool) (claims []claim, pause time.Duration, unreadable error) {
	limits, err := r.currentLimits(ctx)
	r.eligibility = (eligibility{})
	if err != nil || r.s.groups.AwaitsResume.Load() {
		return nil, group.FollowEvery, err
	}
	r.eligibility = r.survey(ctx, limits, fresh)
	pause = r.eligibility.pause
	switch r.eligibility.turn {
	case query.TurnBarred:
		return nil, pause, nil
	case query.TurnAlone, query.TurnDrain:
		return []claim{r.claimAlone(&r.eligibility)}, 0, nil
	}
	left := uint64(r.count)
	size := uint64(0)
	first := r.next.Load()
	partitions := uint32(len(r.partitionLeases))
	for i := uint32(0); i < partitions && left > 0 && size < convert.ResponseBytes; i++ {
		partition := (first + i) % partitions
		seen, now, err := r.observe(ctx, partition, limits, fresh)
		if errors.Is(err, bug.ErrShardFailed) && slices.ContainsFunc(r.d.Shards, works) {
			// Skip the failed shard. An error would make clients back off, and delay the other partitions' messages.
			pause = min(pause, group.FollowEvery)
			continue
		}
		if err != nil {
			unreadable = err
			pause = min(pause, retryPause)
			continue
		}
		// The partition has solitary messages or leases that were not known when this consumer's eligibility was
		// determined, so check all partitions again at once.
		if r.eligibility.missed(seen.view, now) {
			r.needsSurvey.Store(true)
			pause = time.Nanosecond
		}
		ready, wake := seen.view.ReadyShared(now)
		if n := r.reserve(partition, seen.applied, ready, left); n > 0 {
			bytes := n * averageBytes(seen.view)
			claims = append(claims, claim{partition: partition, reserved: n, count: n, bytes: bytes})
			left, size = left-n, size+bytes
		} else if wake > now {
			pause = min(pause, wake.Sub(now))
		}
	}
	if len(claims) == 0 {
		return nil, pause, unreadable
	}
	claims[0].count += left // ask for the rest too, in case more messages arrive meanwhile
	r.next.Store(claims[len(claims)-1].partition + 1)
	return claims, 0, unreadable
}

func works(sh *group.Shard) bool { return sh.Ref.Failure() == nil }

func (r *reading) view(v *read.View, partition uint32, limits *record.Destination) (*query.GroupView, error) {
	c, p, err := query.OpenSubscription(v.State, r.d.Part(partition))
	if err != nil {
		return nil, err
	}
	l, _, err := record.GetLane(v.State, c.Lane)
	if err != nil {
		return nil, err
	}
	paused, err := record.Stopped(v.State, l.Namespace)
	return &query.GroupView{Cursor: c, Partition: p, Lane: &l, Limits: limits, Paused: paused}, err
}

// averageBytes returns the mean payload size of the entries and pending messages that a consumer group can lease from a
// partition.
func averageBytes(g *query.GroupView) uint64 {
	p, n := g.Partition, &g.Lane.Counts
	return (p.Bytes + n.PendingBytes) / max(p.Len()+n.Pending(), 1)
}

// currentLimits returns the limits of the subscription's newest version, so that a waiting read sees changes to the
// subscription.
func (r *reading) currentLimits(ctx context.Context) (*record.Destination, error) {
	d, err := r.s.definitions.Definition(ctx, catalog.Subscriptions, r.d.Namespace, r.d.Options.Name)
	if err != nil {
		return nil, err
	}
	if err := r.s.checkSame(r.d, d); err != nil {
		return nil, err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.limits == nil || r.limits.Version != d.Version.Version {
		limits, err := convert.ShardDestination(d.Version)
		if err != nil {
			return nil, err
		}
		r.limits = &limits
	}
	return r.limits, nil
}

// peek reads a shard's state like Reader.Confirmed, but avoids the cost of a snapshot when the replica is local. The
// result is only an estimate, which the Lease command checks when it is applied.
func (s *Service) peek(ctx context.Context, sh *group.Shard, fresh bool, look func(*read.View) error) error {
	if err := sh.RequireLeader(); err != nil {
		return err
	}
	if r := sh.Here(); r != nil && (!fresh || r.Leading()) {
		v := &read.View{State: r.Reader(), Applied: r.Applied()}
		meta, err := record.ReadMeta(v.State)
		v.Clock = meta.Clock
		v.Now = max(meta.Clock, r.Stamper.Stamp())
		if err == nil && look(v) == nil {
			return nil
		}
		fresh = true
	}
	return s.reader.Confirmed(ctx, sh, fresh, look)
}

// reserve sets aside up to want of a partition's ready messages, leaving out messages that other reads on this node
// have reserved. It returns the number reserved.
func (f *feed) reserve(partition uint32, applied, ready, want uint64) uint64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	l := &f.partitionLeases[partition]
	// The replica has not applied this node's latest lease, so its count of ready messages is too high.
	if applied < l.index {
		ready = l.more
	}
	n := min(ready-min(ready, l.reserved), want)
	l.reserved += n
	return n
}

func (f *feed) unreserve(c *claim, index uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	l := &f.partitionLeases[c.partition]
	l.reserved -= c.reserved
	if index >= l.index {
		l.index = index
		l.more = c.more
	}
	f.notifyChange()
}

// take proposes the leases of a read and converts them to deliveries. Leases that will not reach the caller, because
// the call was cancelled or the response is full, are released without using up a retry.
func (r *reading) take(ctx context.Context, claims []claim) (out []*sealanev1.Delivery, err error) {
	detached, cancel := context.WithTimeout(context.WithoutCancel(ctx), leaseWait)
	defer cancel()
	var others bug.Group
	propose := func(c *claim) {
		r.propose(detached, c, command.Lease{
			Count:    uint32(c.count),
			MaxBytes: uint32(convert.ResponseBytes / len(claims)),
			Token:    r.token,
		})
	}
	for i := 1; i < len(claims); i++ {
		others.Go(func() { propose(&claims[i]) })
	}
	propose(&claims[0])
	others.Wait()
	var unseen []string
	size := 0
	for _, c := range claims {
		err = cmp.Or(err, c.err)
		for i := range c.leased {
			l := &c.leased[i]
			size += l.Entry.Size()
			if ctx.Err() != nil || size > convert.ResponseBytes*3/2 && len(out) > 0 {
				unseen = append(unseen, l.Receipt.String())
				continue
			}
			d := convert.DeliveryOf(r.d.Part(c.partition), &l.Entry)
			d.Receipt = l.Receipt.String()
			d.MessageId = l.Receipt.ID.String()
			d.Generation = l.Receipt.Generation
			d.Attempt = l.Receipt.Attempt
			d.Redelivered = l.Redelivered
			d.Lease = durationpb.New(c.leaseLeft(l))
			out = append(out, d)
		}
	}
	if ctx.Err() != nil {
		unseen = append(unseen, receipts(out)...)
		out = nil
	}
	r.s.release(r.d, unseen)
	if len(out) > 0 {
		return out, nil
	}
	return nil, cmp.Or(ctx.Err(), err)
}

// leaseLeft returns the remaining time of a lease, less the time that the read has since waited for other partitions.
func (c *claim) leaseLeft(l *command.Leased) time.Duration {
	return max(l.Deadline.Sub(c.grantedAt)-time.Since(c.received).Truncate(stream.MinLease), time.Millisecond)
}

func receipts(deliveries []*sealanev1.Delivery) (out []string) {
	for _, d := range deliveries {
		out = append(out, d.Receipt)
	}
	return out
}

// propose proposes a Lease command to one partition. If the leader fails before the result arrives, propose asks the
// next leader which messages were granted. Those messages would otherwise wait for their leases to expire, and lose a
// retry.
func (r *reading) propose(ctx context.Context, c *claim, cmd command.Lease) {
	var index uint64
	defer func() { r.unreserve(c, index) }()
	cmd.Part = r.d.Part(c.partition)
	cmd.Consumer = r.consumer
	cmd.HeldSince = r.leasedElsewhere(c)
	sh := r.d.Shards[c.partition]
	result, err := sh.Do(ctx, replication.Engine, &cmd)
	for err != nil && (cmd.Recall || !apierr.NotAccepted(err)) && !wait.IsClosed(r.s.draining) &&
		wait.Idle(ctx, nil, retryPause) {
		cmd.Recall = true
		result, err = sh.Do(ctx, replication.Engine, &cmd)
	}
	c.err = cmp.Or(err, result.Err())
	if c.err != nil {
		return
	}
	c.more = result.Stream.Available
	c.grantedAt = result.At
	c.received = time.Now()
	c.leased, c.err = command.DecodeLeases(result.Stream.Leases, cmd.Token)
	index = result.Index
}
