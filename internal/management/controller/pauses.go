package controller

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/base/wait"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/replica/group"
	"github.com/sealane/sealane/internal/replica/propose"
	"github.com/sealane/sealane/internal/replica/read"
	"github.com/sealane/sealane/replication"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
)

const (
	// copyWithin bounds one try to give a shard the pauses. A later change waits for no longer than that.
	copyWithin = 2 * time.Second
	// readWithin bounds planAll, so that a slow shard does not delay the changes to the other shards.
	readWithin = 250 * time.Millisecond
	// copyRetry is the pause after a try has failed.
	copyRetry = 250 * time.Millisecond
	// asleep is how long a worker waits when it has no work. A change of the control group's state wakes it earlier.
	asleep = 24 * time.Hour
)

// pauseCopier gives every shard the pauses that the control group records, for one term. It compares all pauses with a
// shard's only the first time, and after a failure. Otherwise it sends the records that have changed, so that a change
// costs the same beside any number of other pauses.
type pauseCopier struct {
	*driverPorts
	copied sync.Map // by shard number: the shardPauses that this term has given the shard

	mu      sync.Mutex
	version uint64
	wanted  map[string]record.Pause // the pauses at that version, which are the same for all shards
}

// shardPauses says which of the control group's pauses a shard has.
type shardPauses struct {
	version  uint64 // catalog.Pauses.Version
	revision uint64 // the shard's own count of its changes
}

func (p *pauseCopier) run(ctx context.Context, wake <-chan struct{}) {
	for {
		idle := asleep
		if err := p.round(ctx); err != nil {
			idle = copyRetry
		}
		if !wait.Idle(ctx, wake, idle) {
			return
		}
	}
}

// round copies the pauses to the shards that may lack them, and records the result.
func (p *pauseCopier) round(ctx context.Context) error {
	cluster, _, err := catalog.GetCluster(p.groups.ControlState())
	if err != nil || !cluster.PausesPending() {
		return err
	}
	shards, err := p.groups.CurrentShards()
	if err != nil {
		return err
	}
	reach := &catalog.ReachPauses{Version: cluster.Pauses.Version, Shards: uint32(len(shards))}
	errs := make([]error, len(shards))
	ahead := p.planAll(ctx, shards, reach.Version)
	_ = wait.Each(shards, func(i int, sh *group.Shard) error { // errs has the errors
		if !p.has(sh, reach.Version) {
			errs[i] = p.copyTo(ctx, sh, ahead[i])
		}
		return nil
	})
	if i := slices.IndexFunc(errs, func(err error) bool { return err != nil }); i >= 0 {
		p.log.Debug("a shard did not take the pauses", "shard", i, "error", apierr.Plain(errs[i]))
		reach.Waiting = fmt.Sprintf("shard %d has not taken the last change of a pause", i)
		for number, err := range errs {
			if err != nil {
				reach.Behind = append(reach.Behind, uint32(number))
			}
		}
		was := &cluster.Pauses
		if reach.Waiting == was.Waiting && was.Tried == reach.Version && slices.Equal(was.Behind, reach.Behind) {
			return errs[i]
		}
	}
	_, err = p.groups.Control.Do(ctx, reach)
	return errors.Join(append(errs, err)...)
}

// last returns the pauses that this term has given a shard. known is false before the first copy and after a failure.
func (p *pauseCopier) last(sh *group.Shard) (last shardPauses, known bool) {
	stored, _ := p.copied.Load(sh.Number)
	last, known = stored.(shardPauses)
	return last, known
}

func (p *pauseCopier) has(sh *group.Shard, version uint64) bool {
	last, _ := p.last(sh)
	return last.version >= version
}

// pausePlan lists the changes that take a shard's pauses from revision to the control group's version.
type pausePlan struct {
	shardPauses
	changes []record.Pause
}

func newPausePlan(cluster *catalog.Cluster) *pausePlan {
	return &pausePlan{version: cluster.Pauses.Version}
}

// planAll plans the change of every shard before any is changed. After a resume, the first shards send their whole
// backlog at once, which would slow the reads of the rest. The plan is nil for a shard that does not answer in time.
func (p *pauseCopier) planAll(ctx context.Context, shards []*group.Shard, version uint64) []*pausePlan {
	ctx, cancel := context.WithTimeout(ctx, readWithin)
	defer cancel()
	plans := make([]*pausePlan, len(shards))
	_ = wait.Each(shards, func(i int, sh *group.Shard) error {
		if !p.has(sh, version) {
			plans[i], _ = p.plan(ctx, sh) // copyTo tries again, and reports the error
		}
		return nil
	})
	return plans
}

// plan returns the changes that a shard needs. For a comparison it reads the shard first, and then the control group's
// newest state, so the changes cannot take the shard back to pauses that are older than its own.
func (p *pauseCopier) plan(ctx context.Context, sh *group.Shard) (*pausePlan, error) {
	if last, known := p.last(sh); known {
		if plan, err := p.planAfter(ctx, last); plan != nil || err != nil {
			return plan, err
		}
	}
	revision, have, err := p.readShard(ctx, sh)
	if err != nil {
		return nil, err
	}
	if err := p.groups.Control.Refresh(ctx); err != nil {
		return nil, err
	}
	plan, wanted, err := p.readWanted(ctx)
	if err != nil {
		return nil, err
	}
	plan.revision = revision
	plan.changes = pauseChanges(have, wanted)
	return plan, nil
}

// planAfter returns the changes since a shard's last copy, or nil if the control group does not list them all. If
// another leader has changed the shard meanwhile, the shard refuses the plan for its revision.
func (p *pauseCopier) planAfter(ctx context.Context, last shardPauses) (plan *pausePlan, err error) {
	err = p.Read(ctx, func(r catalog.Reader) error {
		cluster, _, err := catalog.GetCluster(r)
		if err != nil || last.version < cluster.Pauses.Reached {
			return err
		}
		changed, err := catalog.ChangedPauses(r, last.version)
		if err != nil {
			return err
		}
		plan = newPausePlan(&cluster)
		plan.revision = last.revision
		for i := range changed {
			plan.changes = append(plan.changes, shardPause(&changed[i]))
		}
		return nil
	})
	return plan, err
}

func shardPause(p *catalog.Pause) record.Pause {
	return record.Pause{Namespace: p.Namespace, Stops: p.Stops(), Keeps: p.Kept}
}

// copyTo makes a shard's pauses equal those of the control group. It makes a plan if it is given none. It proposes even
// if nothing differs, because the new revision makes the shard refuse a command that a former leader still has under
// way.
func (p *pauseCopier) copyTo(ctx context.Context, sh *group.Shard, plan *pausePlan) (err error) {
	ctx, cancel := context.WithTimeout(ctx, copyWithin)
	defer cancel()
	if plan == nil {
		if plan, err = p.plan(ctx, sh); err != nil {
			return err
		}
	}
	p.copied.Delete(sh.Number) // after a failure, it is unknown what the shard has
	changes := restrictionsFirst(plan.changes)
	for more := true; more; more = len(changes) > 0 {
		size := min(len(changes), command.MaxPauseChanges)
		page := &command.SetPauses{Revision: plan.revision, Changes: changes[:size]}
		if _, err := propose.Accepted(sh.Do(ctx, replication.Engine, page)); err != nil {
			return err
		}
		changes = changes[len(page.Changes):]
		plan.revision++
	}
	p.copied.Store(sh.Number, plan.shardPauses)
	return nil
}

func (p *pauseCopier) readShard(
	ctx context.Context, sh *group.Shard,
) (revision uint64, have []record.Pause, err error) {
	if err := sh.Ref.Failure(); err != nil {
		return 0, nil, err
	}
	v, _, err := p.reader.View(ctx, sh, read.Linearizable)
	if err != nil {
		return 0, nil, err
	}
	defer v.Close()
	meta, err := record.ReadMeta(v.State)
	if err != nil {
		return 0, nil, err
	}
	have, err = record.AllPauses(v.State)
	return meta.Pauses.Revision, have, err
}

// readWanted returns the control group's pauses in the form that shards store, which must not be changed, and an empty
// plan for their version.
func (p *pauseCopier) readWanted(ctx context.Context) (plan *pausePlan, _ map[string]record.Pause, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	err = p.Read(ctx, func(r catalog.Reader) error {
		cluster, _, err := catalog.GetCluster(r)
		plan = newPausePlan(&cluster)
		if err != nil || plan.version == p.version {
			return err
		}
		wanted := map[string]record.Pause{}
		err = catalog.EachPause(r, func(one *catalog.Pause) { wanted[one.Namespace] = shardPause(one) })
		if err == nil {
			p.version = plan.version
			p.wanted = wanted
		}
		return err
	})
	return plan, p.wanted, err
}

// pauseChanges returns the records that turn have into wanted.
func pauseChanges(have []record.Pause, wanted map[string]record.Pause) (changes []record.Pause) {
	missing := maps.Clone(wanted)
	for _, p := range have {
		next := wanted[p.Namespace]
		next.Namespace = p.Namespace
		delete(missing, p.Namespace)
		if next != p {
			changes = append(changes, next)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(missing)) {
		changes = append(changes, missing[name])
	}
	return changes
}

// restrictionsFirst orders changes so that a namespace does not send between two pages when one of its pauses replaces
// another.
func restrictionsFirst(changes []record.Pause) []record.Pause {
	var stops, others []record.Pause
	for _, p := range changes {
		if p.Stops {
			stops = append(stops, p)
		} else {
			others = append(others, p)
		}
	}
	return append(stops, others...)
}
