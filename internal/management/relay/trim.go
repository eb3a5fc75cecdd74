package relay

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/sealane/sealane/internal/base/wait"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/replica/propose"
	"github.com/sealane/sealane/internal/replica/read"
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
	// sparedAfterResume is how long retention spares unsettled entries after a restored cluster's resume. Nobody could
	// read them during the outage, in which they may have passed a limit.
	sparedAfterResume = 24 * time.Hour
	// pausedRecheck is how often a partition looks whether a pause in another shard still protects its old entries.
	pausedRecheck = time.Hour
)

// trimmer is what the trimming task remembers between its steps.
type trimmer struct {
	notBefore time.Time // earliest time at which the next trim may be planned
	last      lastTrim
	drops     drops
	passed    passedEntries
	// waitingRevision is that of the partition when a trim by age began to wait for the clock; nil if none waits.
	waitingRevision *uint64
}

// trimPlan is a query.TrimPlan together with the data that the leader read from the same snapshot.
type trimPlan struct {
	query.TrimPlan
	at          policy.Time
	partition   *record.Partition // nil if it does not exist
	losses      []record.Loss     // unread entries that subscriptions lose by this plan
	gatherUntil policy.Time       // no trim is proposed before this time
	took        time.Duration
}

// trim is the step of the trimming task. It proposes the removal of one page of the entries that retention no longer
// keeps.
func (w *worker) trim(ctx context.Context) (time.Duration, error) {
	if pause := time.Until(w.trimmer.notBefore); pause > 0 {
		if err := wait.Pause(ctx, pause); err != nil {
			return 0, err
		}
	}
	if waits, err := w.stillWaitsForClock(); err != nil || waits {
		return clockPoll, err
	}
	// Set all flags that make a change in the partition wake this task, before reading the state, so that no change is
	// missed. The flags that turn out to be unnecessary are cleared below.
	w.trims.Store(true)
	w.overLimit.Store(true)
	now := w.replica.Stamper.Stamp()
	spareUntil, err := w.runner.spareUntil(now)
	if err != nil {
		return 0, err
	}
	plan, err := w.plan(now, spareUntil)
	if err != nil {
		return 0, err
	}
	paused, err := w.overtakesPausedLane(ctx, plan)
	if paused {
		plan, err = w.plan(now, now.Add(pausedRecheck))
	}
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
	pause := max(trimEvery, 20*plan.took)
	idle := forever
	switch {
	case plan.Aged && !w.replica.Stamper.MayRemove():
		idle = clockPoll
		w.trimmer.waitingRevision = &p.Revision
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

// stillWaitsForClock reports whether a new plan would again have to wait until the clock can be trusted. After a long
// stop every partition waits for that, and their plans would keep the node busy.
func (w *worker) stillWaitsForClock() (bool, error) {
	revision := w.trimmer.waitingRevision
	w.trimmer.waitingRevision = nil
	if revision == nil || w.replica.Stamper.MayRemove() {
		return false, nil
	}
	p, err := query.GetPartition(w.replica.Reader(), w.part)
	if err != nil || p == nil || p.Revision != *revision {
		return false, err
	}
	w.trimmer.waitingRevision = revision
	return true, nil
}

// plan removes only settled entries before spareUntil.
func (w *worker) plan(now, spareUntil policy.Time) (*trimPlan, error) {
	w.runner.planning <- struct{}{}
	defer func() { <-w.runner.planning }()
	began := time.Now()
	state, done := w.replica.Snapshot()
	defer done()
	p, err := query.GetPartition(state, w.part)
	plan := &trimPlan{at: now, partition: p}
	defer func() { plan.took = time.Since(began) }()
	if p == nil || err != nil {
		return plan, err
	}
	leeway := query.Leeway{SpareUntil: spareUntil}
	if leeway.Unpinned, err = w.trimmer.passed.unpinned(state, p, now); err != nil {
		return nil, err
	}
	if plan.TrimPlan, err = query.PlanLeadersTrim(state, p, now, record.MaxTrim, leeway); err != nil {
		return nil, err
	}
	if err := w.trimmer.passed.note(state, p, plan.Floor); err != nil {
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

// overtakesPausedLane reports whether the built-in age would take unread entries from a destination that the platform
// has paused. The plan has seen only the lanes in its own shard.
func (w *worker) overtakesPausedLane(ctx context.Context, plan *trimPlan) (bool, error) {
	if len(plan.losses) == 0 {
		return false, nil
	}
	state, done := w.replica.Snapshot()
	defer done()
	s, err := record.Definition[stream.Stream](state, w.part)
	if err != nil || !s.HasDefaultAge(w.part.Namespace) {
		return false, err
	}
	for _, loss := range plan.losses {
		cursor := record.Part{Namespace: w.part.Namespace, Key: loss.Key, Partition: w.part.Partition}
		sub, err := record.Definition[stream.Subscription](state, cursor)
		if err != nil {
			return false, err
		}
		to, ok, err := catalog.Newest(w.runner.groups.ControlState(), cursor.Namespace, sub.Destination)
		var l record.LaneRecord
		if ok && !to.Deleted {
			sh := w.runner.groups.ShardOfSlot(&to, 0)
			l, _, err = w.runner.reader.LaneIn(ctx, sh, to.Namespace, to.Spec.Name, 0, read.Linearizable)
		}
		if err != nil || l.PausedByPlatform() {
			return err == nil, err
		}
	}
	return false, nil
}

// spareUntil returns the time until which the last restore protects unsettled entries, or 0.
func (r *Runner) spareUntil(now policy.Time) (_ policy.Time, err error) {
	cluster := r.groups.Cluster
	if len(cluster.Restores) == 0 {
		return 0, nil
	}
	if cluster.AwaitsResume { // so it was when this node started
		var known bool
		if cluster, known, err = catalog.GetCluster(r.groups.ControlState()); err != nil {
			return 0, err
		}
		if !known || cluster.AwaitsResume { // the control group's replica is being rebuilt
			return now.Add(sparedAfterResume), nil
		}
	}
	// Before apply version 14 the resume has no time, and the restore stands for it.
	resumed := cmp.Or(cluster.ResumedAt(), cluster.FoundedAt)
	if resumed.Sub(now) > sparedAfterResume {
		return 0, nil // a wrong clock has stamped it, and would suspend retention for as long as it was ahead
	}
	return resumed.Add(sparedAfterResume), nil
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
