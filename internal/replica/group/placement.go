package group

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/base/config"
	"github.com/sealane/sealane/internal/base/wait"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/replica/peers"
	"github.com/sealane/sealane/internal/replica/propose"
	"github.com/sealane/sealane/internal/replica/watch"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/replication"
	"github.com/sealane/sealane/shard"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/host"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/storage"
)

// Reconcile opens the replicas that the control group has placed on this node, and removes those whose removal it has
// recorded. A replica that the control group does not mention is left alone: data is never deleted because a record is
// missing.
func (gs *Set) Reconcile(ctx context.Context) error {
	gs.reconcileMu.Lock()
	defer gs.reconcileMu.Unlock()
	reconcile := gs.reconcileShard
	shards, err := gs.CurrentShards()
	if err != nil && !errors.Is(err, apierr.ErrNoReplica) {
		return err
	}
	for _, sh := range shards {
		if ctx.Err() != nil {
			return nil
		}
		err := reconcile(sh)
		if errors.Is(err, apierr.ErrNoReplica) {
			// The placements cannot be read, because the control replica is quarantined. Open the replicas that are on
			// disk instead.
			reconcile = gs.reopen
			err = reconcile(sh)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// reconcileShard opens or removes the local replica of one shard, as its placement says.
func (gs *Set) reconcileShard(sh *Shard) (err error) {
	sh.unsure.Store(true) // set before the record is read, so that a report cannot show the replica as gone
	defer func() { sh.unsure.Store(err != nil) }()
	p, ok, err := catalog.GetPlacement(gs.Control.State, sh.Ref.Number)
	if err != nil || !ok {
		return err
	}
	switch mine := p.State(gs.proc.Replica); {
	case mine == catalog.ReplicaTombstone:
		if !sh.leaving.Swap(true) {
			gs.proc.Background.Go(func() { gs.dropReplica(sh, gs.destroy) })
		}
	case mine.Open() && sh.Replica.Load() == nil && !sh.leaving.Load():
		if err := gs.prepareReplica(sh); err != nil {
			return fmt.Errorf("shard %d: %w", sh.Number, err)
		}
		voters := gs.bootstrapOf(&p)
		if err := gs.seed(sh, voters, p.Seed); err != nil {
			return fmt.Errorf("shard %d: %w", sh.Number, err)
		}
		if err := gs.openReplica(sh, voters); err != nil {
			return fmt.Errorf("shard %d: %w", sh.Number, err)
		}
	}
	return nil
}

// prepareReplica flushes the control group's placements if the shard's replica is about to be created on disk.
func (gs *Set) prepareReplica(sh *Shard) error {
	groups, err := gs.store.Groups()
	if err != nil || slices.Contains(groups, sh.Ref.Number) {
		return err
	}
	return gs.flushPlacements()
}

// flushPlacements makes the control group's state durable. It must precede the creation and the destruction of a
// replica, because a restarted node acts on the placements that were flushed. An outdated record of a replica's removal
// would make the node destroy a replica that votes. An outdated record of the shard's first replicas would make it
// bootstrap the shard a second time.
func (gs *Set) flushPlacements() error {
	applied, err := gs.Control.Local.Applied()
	if err != nil || gs.Control.Local.DurableApplied() >= applied {
		return err
	}
	return gs.store.Flush(context.Background())
}

// bootstrapOf returns the voters with which this node's replica of a shard is bootstrapped. These are the founding
// replicas, if this replica is one of them and has been placed here ever since. Otherwise it returns nil, and the
// leader sends the replica its state.
func (gs *Set) bootstrapOf(p *catalog.Placement) []string {
	for _, r := range p.Replicas {
		if r.ID == gs.proc.Replica && r.Since == 0 && slices.Contains(p.Founding, gs.proc.Replica) {
			return p.Founding
		}
	}
	return nil
}

// seed writes the first state of a shard that was added to the running cluster, if this node is one of its founders.
func (gs *Set) seed(sh *Shard, voters []string, seed *catalog.Seed) error {
	if seed == nil || voters == nil {
		return nil
	}
	first := func(b *storage.Batch) error { return WriteFirstState(b, sh.Number, &gs.Cluster, seed) }
	return replication.Seed(context.Background(), gs.store, sh.Ref.Number, voters, seed.Index, first)
}

// WriteFirstState writes the state of an added shard at the index of its seed. Every founder writes the same, and so
// does a restore from the log archive.
func WriteFirstState(b *storage.Batch, number uint16, cluster *catalog.Cluster, seed *catalog.Seed) error {
	var restores []record.Past
	for _, r := range cluster.Restores {
		restores = append(restores, record.Past{Incarnation: r.From, First: r.First})
	}
	m := shard.NewMachine(number, cluster.Incarnation)
	if err := shard.Inherit(m, b, restores, seed.At); err != nil {
		return err
	}
	_, _, err := m.ApplyEntry(b, &command.Entry{
		Index:    seed.Index,
		Stamp:    seed.At,
		Commands: []command.Command{&command.RaiseVersion{To: seed.ApplyVersion}},
	})
	return err
}

// openReplica brings up this node's replica of a shard.
func (gs *Set) openReplica(sh *Shard, voters []string) error {
	state := gs.store.State(sh.Ref.Number)
	state.KeepRecent(record.HotKinds()...)
	state.KeepLasting(record.LastingKinds()...)
	if err := state.ExpectAbsent(record.NewKinds()...); err != nil {
		return err
	}
	meta, err := record.ReadMeta(state)
	if err != nil {
		return err
	}
	r := &Replica{
		Shard:         sh.Number,
		Ref:           sh.Ref,
		boot:          gs.proc.Boot,
		state:         state,
		machine:       shard.NewMachine(sh.Number, gs.Cluster.Incarnation),
		planted:       gs.proc.Planted,
		Watch:         watch.New(),
		notices:       gs.notices,
		streamChanged: gs.events.StreamChanged,
		wakeResets:    gs.wakeResets,
		Stamper:       gs.proc.Stamper.ForGroup(meta.Clock),
		metrics:       gs.metrics,
		onLed:         func() { gs.events.ShardNeedsDestinations(sh.Number) },
		mustWait:      gs.hostsMustWait,
	}
	r.Activity.Reset(meta.Clock)
	r.Host = host.New(host.Options{
		Log:         r,
		Store:       r,
		Carrier:     gs.carrier,
		Stamper:     r.Stamper,
		Observer:    gs.metrics.Host(),
		Node:        gs.cfg.NodeID,
		Boot:        gs.proc.Boot,
		StillLeads:  r.stillLeads,
		ProcessGone: gs.processGone,

		WritesWebhookID: gs.WritesWebhookID,
		Failed:          gs.proc.Fail,
		Confined:        gs.proc.BugsOfShard(sh.Number),
		Probed:          gs.metrics.Probed,
		MaxInFlight:     config.ShardRequests,
		Blocked:         gs.notices.Blocked,
		Contention:      &gs.Contention,
		Payloads:        gs.proc.Memory.Deliveries,
		MaxCachedBytes:  int(min(gs.perShard(gs.proc.Memory.Plan.CachedPayloads), 32<<20)),

		TrimScale: func() uint32 { return gs.trimScale(sh.Number) },
		ExportLanes: func(namespace, target string) (uint32, uint16) {
			return gs.ExportLanes(sh.Number, namespace, target)
		},
		NewMessageID: func(now policy.Time) record.MessageID {
			var random [10]byte
			gs.proc.Random.Fill(random[:])
			return record.NewMessageID(gs.Cluster.Incarnation, sh.Number, int64(now)/int64(time.Millisecond), random)
		},
	})
	applied, err := state.Applied()
	if err != nil {
		return errors.Join(err, r.Host.Close())
	}
	r.filled.Store(applied > 0 || voters != nil)
	r.Group, r.Unplug, err = gs.openGroup(sh.Ref.Number, r, r.Stamper, voters)
	if err != nil {
		return errors.Join(err, r.Host.Close())
	}
	gs.updateSupport(r.Group, r.Stamper)
	sh.Ref.Host.Store(r.Host)
	sh.Ref.Local.Store(r.Group)
	sh.Replica.Store(r)
	r.finishOpening()
	gs.guardDisk(r)
	gs.rejoinIfLost(sh.Ref.Number, r.Group)
	if !r.filled.Load() {
		gs.proc.Background.Go(func() { gs.awaitFilled(r) })
	}
	return nil
}

// awaitFilled waits until a newly opened replica has applied everything that its leader had committed when asked, and
// then marks the replica as filled. Until then reads go to other nodes.
func (gs *Set) awaitFilled(r *Replica) {
	for index := uint64(0); gs.proc.Running.Err() == nil && !r.Watch.Left(); {
		step, done := context.WithTimeout(gs.proc.Running, propose.LinearizableWait)
		var err error
		if index == 0 {
			index, err = r.Ref.ReadIndex(step)
		}
		if err == nil {
			err = r.Group.WaitApplied(step, index)
		}
		done()
		if err == nil {
			r.filled.Store(true)
			return
		}
		_ = wait.Pause(gs.proc.Running, peers.AskPause)
	}
}

// dropReplica waits for a replica's requests in flight, closes the replica, and calls discard to remove its data. The
// caller must have set sh.leaving. The node keeps reporting the replica until the end, so that its removal is not
// considered complete too early.
func (gs *Set) dropReplica(sh *Shard, discard func(*Shard) error) {
	defer sh.leaving.Store(false)
	if r := sh.Replica.Load(); r != nil {
		r.Watch.Leave()
		ctx, cancel := context.WithTimeout(gs.proc.Running, leaveWithin)
		left, err := r.Host.Drain(ctx)
		cancel()
		if gs.proc.Running.Err() != nil {
			return // the node stops, and closes the replica itself; the next start discards it
		}
		if err != nil {
			gs.log.Warn("a closed replica had requests in flight", "shard", sh.Number, "left", left, "error", err)
		}
		sh.Replica.Store(nil)
		sh.Ref.Local.Store(nil)
		sh.Ref.Host.Store(nil)
		ctx, cancel = context.WithTimeout(context.WithoutCancel(gs.proc.Running), CloseGrace)
		defer cancel()
		if err := r.close(ctx); err != nil {
			gs.proc.Fail(fmt.Errorf("shard %d: close the replica: %w", sh.Number, err))
			return
		}
	}
	if err := discard(sh); err != nil {
		gs.proc.Fail(fmt.Errorf("shard %d: discard the replica: %w", sh.Number, err))
	}
}

func (gs *Set) destroy(sh *Shard) error {
	groups, err := gs.store.Groups()
	if err != nil || !slices.Contains(groups, sh.Ref.Number) {
		return err
	}
	// The replica may just have turned out to hold committed entries that its leader lacks. Keep a copy of those first.
	if err := gs.giveUp(sh); err != nil {
		return err
	}
	if err := gs.flushPlacements(); err != nil {
		return err
	}
	gs.log.Info("destroying a removed replica", "shard", sh.Number)
	return gs.store.DestroyGroup(sh.Ref.Number)
}

// leaveWithin bounds how long a removed replica waits for its requests in flight, and for the leader to record their
// outcomes. It covers the longest reasonable timeouts. Attempts still open after it are recovered as UNKNOWN.
const leaveWithin = 2 * time.Minute

// WritesWebhookID reports whether a destination version has chosen its webhook IDs, so that the default does not apply.
func (gs *Set) WritesWebhookID(d *record.Destination) bool {
	if d.Written&record.WrittenKnown != 0 {
		return d.Written&record.WrittenWebhookID != 0
	}
	// An older version stores `generation` in the same way as no choice. An endpoint had another default, so there it
	// must have been written. The shard does not know the profile, and a failed read stops the control group.
	v, _, _ := catalog.GetVersion(gs.ControlState(), d.Namespace, d.Name, d.Version)
	return v.Spec.Profile == catalog.ProfileCustomer
}
