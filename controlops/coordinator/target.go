package coordinator

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/sealane/sealane/controlops"
	"github.com/sealane/sealane/internal/bug"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
)

// noLeader is a target's detail while its shard accepts no steps.
const noLeader = "the shard has no leader that can be reached; the operation goes on when it has"

// noLeaderToCancel replaces noLeader once the operation has been cancelled.
const noLeaderToCancel = "the shard has no leader that can be reached; " +
	"the operation is cancelled there when it has, and a page that was on its way may come before"

// slowDestination is a target's detail while a recover waits for its destination.
const slowDestination = "waits until the destination has sent what it has got so far"

// firstLanePause is the first wait for that. It is about as long as a commit, so that a quick receiver is kept busy.
const firstLanePause = 2 * time.Millisecond

// target is an operation's work in one shard.
type target struct {
	run        *run
	number     uint16
	slots      []uint32
	recorded   catalog.OperationTarget // the progress that the control group has; only run.drive uses it
	released   chan struct{}           // closed when no earlier operation holds the target back
	begun      chan struct{}           // closed when the shard has answered a first step
	semaphores []semaphore             // limit concurrent steps in the shard; nil unless the operation is queued
	lastStep   time.Duration           // how long the last step took, without the wait for the semaphores
	fed        []record.Ref            // what a recover has handed to the lanes, and they may not have sent yet

	mu      sync.Mutex
	current catalog.OperationTarget
}

func (t *target) read() catalog.OperationTarget {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.current
}

// set updates the target's progress, and wakes run.drive so that it records the change.
func (t *target) set(change func(*catalog.OperationTarget)) {
	t.mu.Lock()
	change(&t.current)
	t.mu.Unlock()
	select {
	case t.run.targetChanged <- struct{}{}:
	default:
	}
}

// work proposes one page after another, until the shard says that the operation is done there. It always begins with
// the first page, even after a change of leader, because a shard that has already executed a page answers with its
// progress.
func (t *target) work(ctx context.Context) {
	executed, matched := uint32(0), uint64(0)
	pause := firstPause
	begin := sync.OnceFunc(func() { close(t.begun) })
	t.run.await(ctx, t.released)
	for ctx.Err() == nil {
		if executed > 0 || !slices.Contains(t.run.first, t) {
			for _, first := range t.run.first {
				t.run.await(ctx, first.begun)
			}
		}
		most, end := t.run.awaitPage(ctx, t.lastStep)
		if ctx.Err() != nil {
			return
		}
		res, err := t.step(ctx, executed, most, end)
		if err != nil {
			t.run.pace.refund(most)
			t.noteNoLeader(ctx, err)
			// A page that was withdrawn by a cancellation needs no backoff: the cancellation is sent at once.
			if end || t.run.stopping.Err() == nil {
				t.run.backOff(ctx, &pause)
			}
			continue
		}
		begin()
		if res.Rejected != nil {
			t.set(func(o *catalog.OperationTarget) {
				o.State = catalog.TargetRejected
				o.Detail = res.Rejected.Detail
				o.Reason = string(res.Rejected.Reason)
			})
			return
		}
		r := res.Operation
		took := r.Matched - matched
		if res.Deduplicated {
			t.run.pace.refund(most) // the shard had executed this page before, so it did no work now
		} else if took < uint64(most) {
			t.run.pace.refund(most - uint32(took))
		}
		executed = r.Steps
		matched = r.Matched
		t.set(func(o *catalog.OperationTarget) { t.run.copyProgress(o, r) })
		if r.Done {
			return
		}
		if r.Waiting == "" {
			pause = firstPause
		} else {
			t.run.backOff(ctx, &pause)
		}
	}
}

// await waits until ready is closed, the operation is cancelled, or ctx ends.
func (x *run) await(ctx context.Context, ready <-chan struct{}) {
	select {
	case <-ready:
	case <-x.stopping.Done():
	case <-ctx.Done():
	}
}

// step proposes one page or, if end is set, the operation's cancellation. A page that is still waiting, for example for
// a leader, is withdrawn when the operation is cancelled.
func (t *target) step(ctx context.Context, executed, most uint32, end bool) (res command.Result, err error) {
	ctx, withdraw := context.WithCancel(ctx)
	defer withdraw()
	if !end {
		defer context.AfterFunc(t.run.stopping, withdraw)()
	}
	c := t.run.order.Step(t.number, t.slots, executed, most, end)
	if c.Action == record.ActionRecover && !end {
		if err := t.awaitLanes(ctx, c); err != nil {
			return res, err
		}
	}
	err = withSemaphores(ctx, t.semaphores, func() (err error) {
		ctx, cancel := context.WithTimeout(ctx, stepTimeout)
		defer cancel()
		began := time.Now()
		res, err = t.run.c.shards.Step(ctx, t.number, c)
		t.lastStep = time.Since(began)
		return err
	})
	for _, it := range res.Page {
		if c.Action == record.ActionRecover && !c.DryRun && it.Refused == "" {
			t.fed = append(t.fed, it.Ref)
		}
	}
	return res, err
}

// awaitLanes completes a step of a recover, as soon as the destination has sent enough of the earlier steps.
func (t *target) awaitLanes(ctx context.Context, c *command.ControlStep) (err error) {
	for pause := firstLanePause; ctx.Err() == nil; t.run.backOff(ctx, &pause) {
		read, cancel := context.WithTimeout(ctx, stepTimeout)
		var ready bool
		t.fed, ready, err = t.run.c.shards.Feed(read, t.number, t.slots, c, t.fed)
		cancel()
		if ready || err != nil {
			return err
		}
		if pause == maxPause {
			t.set(func(o *catalog.OperationTarget) { o.Detail = slowDestination })
		}
	}
	return ctx.Err()
}

// noteNoLeader sets the target's detail to say that its shard cannot be reached.
func (t *target) noteNoLeader(ctx context.Context, err error) {
	why := noLeader
	if t.run.stopping.Err() != nil {
		why = noLeaderToCancel
	}
	if errors.Is(err, bug.ErrShardFailed) {
		why = fmt.Sprintf("waits for shard %d, which %v", t.number, bug.ErrShardFailed)
	}
	if ctx.Err() == nil {
		t.set(func(o *catalog.OperationTarget) { o.Detail = why })
	}
}

// copyProgress copies the stage and the counts from a shard's record of the operation into the target.
func (x *run) copyProgress(o *catalog.OperationTarget, r *record.OperationRecord) {
	result := controlops.ResultOf(r)
	o.State = result.State
	o.Detail = result.Detail
	o.Reason = string(result.Reason)
	if x.remainders {
		o.Remainder = result.Remainder
	}
	o.FirstIndex = r.FirstIndex
	o.LastIndex = r.LastIndex
	o.Matched = r.Matched
	o.Applied = r.Applied
	o.Skipped = r.Skipped
	o.Failed = r.Failed
}

// awaitPage waits until the operation's rate allows another page, and returns the page's size. If the operation is
// cancelled, it returns at once with end set.
func (x *run) awaitPage(ctx context.Context, lastStep time.Duration) (most uint32, end bool) {
	if x.stopping.Err() != nil {
		return 0, true
	}
	most, wait := x.pace.take(time.Now(), lastStep)
	if wait <= 0 {
		return most, false
	}
	select {
	case <-time.After(wait):
	case <-ctx.Done():
	case <-x.stopping.Done():
		return 0, true
	}
	return most, false
}

// backOff sleeps for *pause, and doubles *pause up to maxPause.
func (x *run) backOff(ctx context.Context, pause *time.Duration) {
	select {
	case <-time.After(*pause):
	case <-ctx.Done():
	}
	*pause = min(2**pause, maxPause)
}
