package relay

import (
	"context"
	"errors"
	"time"

	"github.com/sealane/sealane/internal/base/wait"
	"github.com/sealane/sealane/internal/replica/propose"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/replication"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

const (
	// trimEvery is the minimum pause between two trims, so that each removes a batch of entries. There is no pause once
	// trimming is more than trimLate overdue.
	trimEvery = 100 * time.Millisecond
	trimLate  = time.Second
	// clockPoll is how often a trim by age asks whether the clock can be trusted again.
	clockPoll = time.Second
)

// trimmer is what the trimming task remembers between its steps.
type trimmer struct {
	notBefore time.Time // earliest time at which the next trim may be planned
	last      lastTrim
	drops     drops
}

// trimPlan is a query.TrimPlan together with the data that the leader read from the same snapshot.
type trimPlan struct {
	query.TrimPlan
	at          policy.Time
	partition   *record.Partition // nil if it does not exist
	losses      []record.Loss     // unread entries that subscriptions lose by this plan
	gatherUntil policy.Time       // no trim is proposed before this time
}

// trim is the step of the trimming task. It proposes the removal of one page of the entries that retention no longer
// keeps.
func (w *worker) trim(ctx context.Context) (time.Duration, error) {
	if pause := time.Until(w.trimmer.notBefore); pause > 0 {
		if err := wait.Pause(ctx, pause); err != nil {
			return 0, err
		}
	}
	// Set all flags that make a change in the partition wake this task, before reading the state, so that no change is
	// missed. The flags that turn out to be unnecessary are cleared below.
	w.trims.Store(true)
	w.overLimit.Store(true)
	began, now := time.Now(), w.replica.Stamper.Stamp()
	plan, err := w.plan(now)
	if err != nil {
		return 0, err
	}
	p := plan.partition
	if p == nil || p.Deleted && !plan.Due && p.Retained == 0 {
		w.logDrops()
		w.runner.remove(w)
		return forever, nil
	}
	// Under max_age, a new entry needs to wake the task only if the partition is empty. Otherwise the oldest entry has
	// already set a timer, and newer entries expire later.
	w.trims.Store(plan.Rule != stream.KeepAll || plan.TrimSettled || plan.MaxAge > 0 && p.Head == p.Trimmed ||
		plan.Spared)
	w.overLimit.Store(plan.Spared || (plan.Rule == stream.KeepUnsettled || plan.Delayed) && p.Len() > plan.Maxlen)
	// Planning walks over all subscriptions, so pause long enough that it takes about 5% of the time at most.
	pause := max(trimEvery, 20*time.Since(began))
	idle := forever
	switch {
	case plan.Aged && !w.replica.Stamper.MayRemove():
		idle = clockPoll
	case plan.Due && now < plan.gatherUntil:
		idle = plan.gatherUntil.Sub(now)
	case plan.Due:
		if err := w.proposeTrim(ctx, plan); err != nil {
			return 0, err
		}
		fullPage := p.Count(p.Trimmed, plan.Through) >= record.MaxTrim
		w.trimmer.last = lastTrim{at: now, revision: p.Revision, through: plan.Through, fullPage: fullPage}
		if fullPage || p.Deleted || plan.Wake <= now.Add(-trimLate) {
			pause = 0
		}
		idle = 0
	case plan.Wake < policy.MaxTime:
		idle = max(plan.Wake, plan.gatherUntil).Sub(now)
	}
	w.trimmer.notBefore = time.Now().Add(pause)
	return min(idle, w.logDropsIfDue()), nil
}

func (w *worker) plan(now policy.Time) (*trimPlan, error) {
	state, done := w.replica.Snapshot()
	defer done()
	p, err := query.GetPartition(state, w.part)
	plan := &trimPlan{at: now, partition: p}
	if p == nil || err != nil {
		return plan, err
	}
	if plan.TrimPlan, err = query.PlanTrim(state, p, now, record.MaxTrim); err != nil {
		return nil, err
	}
	if plan.gatherUntil, err = w.trimmer.last.gatherUntil(state, plan); err != nil {
		return nil, err
	}
	if plan.Through > p.Trimmed && (plan.OvertakeAll || plan.Overtake != "") {
		plan.losses, err = p.Losses(state, func(string) uint64 { return plan.Through })
	}
	return plan, err
}

func (w *worker) proposeTrim(ctx context.Context, plan *trimPlan) error {
	r, err := propose.Accepted(w.shard.Do(ctx, replication.Engine, &plan.TrimEntries))
	if errors.Is(err, record.ErrStale) {
		return nil
	}
	if err == nil && r.Stream.Dropped > 0 {
		total := plan.partition.DroppedUnread + r.Stream.Dropped
		w.trimmer.drops.add(&plan.TrimPlan, plan.losses, r.Stream.Dropped, total)
	}
	return err
}
