package coordinator

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/sealane/sealane/controlops"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/rules"
)

// run is the work on one operation. Each of its targets has a goroutine that proposes pages to one shard, and drive
// writes their progress to the control group.
type run struct {
	c          *Coordinator
	order      controlops.Order
	remainders bool // every member of the control group can read a target's Remainder
	pace       *pacer
	version    uint64 // the version of the operation's record; only the goroutine of drive uses it
	targets    []*target
	first      []*target   // these execute their first pages before any other page is proposed
	sequence   uint64      // the operation's place in the order of registration
	queued     bool        // the operation is in its namespace's queue
	semaphores []semaphore // limit concurrent writes of progress; nil unless the operation is queued

	stopping      context.Context // ends when the operation is cancelled, through stop
	stop          context.CancelFunc
	targetChanged chan struct{} // signals that a target's progress has changed; capacity 1
}

func newRun(c *Coordinator, r catalog.Reader, o *catalog.Operation) (*run, error) {
	work, err := catalog.GetWork(r, o.ID)
	if err != nil {
		return nil, err
	}
	hash, err := hex.DecodeString(o.Hash)
	if err != nil || len(hash) != 32 {
		return nil, fmt.Errorf("%w: hash %q", catalog.ErrCorrupt, o.Hash)
	}
	cluster, _, err := catalog.GetCluster(r)
	if err != nil {
		return nil, err
	}
	x := &run{
		remainders:    rules.Stored(cluster.ApplyVersion).Has(rules.Remainders),
		c:             c,
		order:         controlops.Order{ID: o.ID, Hash: [32]byte(hash), Actor: o.Actor, Reason: o.Reason, Work: work},
		version:       o.Version,
		sequence:      o.Sequence,
		queued:        o.Queued,
		targetChanged: make(chan struct{}, 1),
	}
	x.stopping, x.stop = context.WithCancel(context.Background())
	open := 0
	for _, have := range o.Targets {
		t := &target{
			run:      x,
			number:   uint16(have.Group - 1),
			current:  have,
			recorded: have,
			released: make(chan struct{}),
			begun:    make(chan struct{}),
		}
		t.slots, err = catalog.SlotsIn(r, work, t.number)
		if err != nil {
			return nil, err
		}
		x.targets = append(x.targets, t)
		if !have.State.Done() {
			open++
		}
		holdsEntry := work.Kind.SlotFirst() && len(t.slots) > 0 || work.ErasesMany()
		if holdsEntry && have.State == catalog.TargetPending {
			x.first = append(x.first, t)
		}
	}
	x.pace = newPacer(work, open)
	return x, nil
}

// drive works on all targets concurrently, until each is done and the control group has recorded that.
func (x *run) drive(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	var working sync.WaitGroup
	defer func() {
		cancel()
		working.Wait()
	}()
	for _, t := range x.targets {
		if !t.read().State.Done() {
			working.Go(func() { t.work(ctx) })
		}
	}
	timer := time.NewTimer(progressGap)
	defer timer.Stop()
	last := time.Now().Add(-progressGap)
	for {
		changed, moved, done := x.changes()
		since := time.Since(last)
		// Each write of progress costs an entry in the control group's log. So the operation's end is written at once,
		// a new stage after the short stageGap, and new counts only after the longer progressGap.
		if done || moved && since >= stageGap || len(changed) > 0 && since >= progressGap {
			over := false
			err := withSemaphores(ctx, x.semaphores, func() (err error) {
				over, err = x.record(ctx, changed)
				return err
			})
			if err != nil || over {
				return err
			}
			last = time.Now()
			moved = false
		}
		if moved {
			timer.Reset(stageGap - since)
		} else {
			timer.Reset(progressGap)
		}
		select {
		case <-x.targetChanged:
		case <-timer.C:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// changes returns the targets whose progress differs from the control group's record. moved says that a stage or a
// detail text has changed, and not only a count. done says that all targets are done.
func (x *run) changes() (changed []catalog.OperationTarget, moved, done bool) {
	done = true
	for _, t := range x.targets {
		now := t.read()
		done = done && now.State.Done()
		if now.SameProgress(t.recorded) {
			continue
		}
		changed = append(changed, now)
		moved = moved || now.State != t.recorded.State || now.Detail != t.recorded.Detail
	}
	return changed, moved, done
}

// maxRecordTries bounds how often a write of progress is tried if it conflicts with other changes of the same
// operation.
const maxRecordTries = 8

// record writes the targets' stages and counts to the control group. over reports that the run must end, because the
// operation is done, or has got another target and needs a new run.
func (x *run) record(ctx context.Context, changed []catalog.OperationTarget) (over bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, recordTimeout)
	defer cancel()
	for range maxRecordTries {
		r, err := x.c.control.Propose(ctx, &catalog.RecordTargets{
			ID:            x.order.ID,
			ExpectVersion: x.version,
			Targets:       changed,
		})
		if err != nil {
			return false, err
		}
		if errors.Is(r.Err, catalog.ErrStale) && r.Operation != nil {
			// The record has a newer version: the operation was cancelled, or the answer to an earlier write was lost.
			x.version = r.Operation.Version
			if r.Operation.State.Done() {
				return true, nil
			}
			continue
		}
		if r.Err != nil {
			return false, r.Err
		}
		x.version = r.Operation.Version
		for _, t := range x.targets {
			t.recorded = *r.Operation.Target(t.current.Group)
		}
		if r.Operation.State.Done() {
			x.c.logger.Info("operation done",
				"operation", x.order.ID,
				"kind", x.order.Work.Kind.String(),
				"actor", x.order.Actor,
				"namespace", x.order.Work.Namespace,
				"state", r.Operation.State.String())
		}
		return r.Operation.State.Done() || len(r.Operation.Targets) > len(x.targets), nil
	}
	err = fmt.Errorf("%w: operation %q changed %d times meanwhile", catalog.ErrStale, x.order.ID, maxRecordTries)
	return false, err
}
