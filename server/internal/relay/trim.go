package relay

import (
	"context"
	"errors"
	"time"

	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/replication"
	"github.com/sealane/sealane/server/internal/propose"
	"github.com/sealane/sealane/server/internal/wait"
	"github.com/sealane/sealane/shard"
)

const (
	// trimEvery gathers trimming into pages, unless it is more than trimLate behind.
	trimEvery = 100 * time.Millisecond
	trimLate  = time.Second
	// clockPoll is how often a trim by age asks whether the clock can be trusted again.
	clockPoll = time.Second
)

// trimmer is what the trimming task remembers between its steps.
type trimmer struct {
	notBefore time.Time // of the next plan
	drops     drops
}

// trim is the step of the trimming task. It proposes one page of what retention allows.
func (w *worker) trim(ctx context.Context) (time.Duration, error) {
	if rest := time.Until(w.trimmer.notBefore); rest > 0 {
		if err := wait.Pause(ctx, rest); err != nil {
			return 0, err
		}
	}
	w.trims.Store(true)
	w.held.Store(true)
	w.retains.Store(true)
	began, now := time.Now(), w.replica.Stamper.Stamp()
	p, plan, losses, err := w.plan(now)
	if err != nil {
		return 0, err
	}
	if p == nil || p.Deleted && !plan.Due && p.Retained == 0 {
		w.logDrops()
		w.runner.remove(w)
		return forever, nil
	}
	w.retains.Store(p.Retained > 0)
	keptForEndpoints := p.Retained > 0 && p.Internal.Pushed > p.Internal.Freed
	// An entry that is kept for its age has set a timer, which no later one makes earlier.
	w.trims.Store(plan.Rule != stream.KeepAll || plan.TrimSettled || plan.MaxAge > 0 && p.Head == p.Trimmed || keptForEndpoints)
	w.held.Store((plan.Rule == stream.KeepUnsettled || plan.Delayed) && p.Len() > plan.Maxlen)
	rest := max(trimEvery, 20*time.Since(began)) // a plan walks over all subscriptions
	idle := forever
	switch {
	case plan.Aged && !w.replica.Stamper.MayRemove():
		idle = clockPoll
	case plan.Due:
		if err := w.proposeTrim(ctx, p, &plan, losses); err != nil {
			return 0, err
		}
		if p.Count(p.Trimmed, plan.Through) >= shard.MaxTrim || p.Deleted || plan.Wake <= now.Add(-trimLate) {
			rest = 0
		}
		idle = 0
	case plan.Wake < policy.MaxTime:
		idle = plan.Wake.Sub(now)
	}
	w.trimmer.notBefore = time.Now().Add(rest)
	return min(idle, w.logDropsIfDue()), nil
}

// plan returns no partition if it does not exist. losses are those of the subscriptions that the plan overtakes.
func (w *worker) plan(now policy.Time) (p *shard.Partition, plan shard.TrimPlan, losses []shard.Loss, err error) {
	state, done := w.replica.Snapshot()
	defer done()
	if p, err = shard.GetPartition(state, w.part); p == nil || err != nil {
		return nil, plan, nil, err
	}
	plan, err = shard.PlanTrim(state, p, now, shard.MaxTrim)
	if err == nil && plan.Through > p.Trimmed && (plan.OvertakeAll || plan.Overtake != "") {
		losses, err = p.Losses(state, func(string) uint64 { return plan.Through })
	}
	return p, plan, losses, err
}

func (w *worker) proposeTrim(ctx context.Context, p *shard.Partition, plan *shard.TrimPlan, losses []shard.Loss) error {
	r, err := propose.Accepted(w.shard.Do(ctx, replication.Engine, &plan.TrimEntries))
	if errors.Is(err, shard.ErrStale) {
		return nil
	}
	if err == nil && r.Stream.Dropped > 0 {
		w.trimmer.drops.add(plan, losses, r.Stream.Dropped, p.DroppedUnread+r.Stream.Dropped)
	}
	return err
}
