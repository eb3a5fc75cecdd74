package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/replica/peers"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/logcodec"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/storage"
)

// adaptAll adapts every group's state to the new cluster.
func (r *restoring) adaptAll(ctx context.Context, repairers []*repairer) error {
	if err := r.control(); err != nil {
		return fmt.Errorf("restore %s: %w", catalog.GroupName(catalog.ControlGroup), err)
	}
	adapting, ctx := errgroup.WithContext(ctx)
	adapting.SetLimit(workers())
	if slices.ContainsFunc(repairers, func(m *repairer) bool { return len(m.missing) > 0 }) {
		adapting.SetLimit(1) // a repair reads the shard that sent the entry, which must not change meanwhile
	}
	for number, repairs := range repairers {
		group := uint32(number) + 1
		adapting.Go(func() error {
			if err := r.shard(ctx, group, repairs); err != nil {
				return fmt.Errorf("restore %s: %w", catalog.GroupName(group), err)
			}
			return nil
		})
	}
	return adapting.Wait()
}

// shard adapts a shard's state to the new cluster by running shard.Restore, with one log index for each step.
func (r *restoring) shard(ctx context.Context, group uint32, repairs *repairer) error {
	machine := shard.NewMachine(uint16(group-1), r.incarnation)
	steps := &shard.Restore{From: r.m.incarnation(), Last: r.last[group], Repairer: repairs, Salvaged: r.salvaged}
	if len(r.replays) > 0 {
		steps.Unsettled = func(namespace, key string) bool {
			return r.replays[group].changed[catalog.Name{Namespace: namespace, Name: key}]
		}
	}
	marking := &scanProgress{ctx: ctx, at: Progress{File: fileOf(group)}, progress: r.report}
	for index, done := r.first, false; !done; index++ {
		if err := ctx.Err(); err != nil {
			return err
		}
		err := r.apply(group, index, func(b *storage.Batch) (err error) {
			done, err = steps.Step(machine, watchedBatch{b, marking}, &command.Entry{
				Index: index,
				Stamp: r.now,
				Owner: record.Epoch{Node: r.NodeID, Boot: r.boot, Term: 1},
			})
			return err
		})
		if err != nil {
			return err
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.out.Settled += steps.Settled
	r.out.Duplicates += steps.Duplicates
	return nil
}

// control adapts the control group's state to the new cluster, with this node as the founder.
func (r *restoring) control() error {
	c := &catalog.RestoreCluster{
		From:        r.m.incarnation(),
		Incarnation: r.incarnation,
		Backup:      r.m.ID,
		Began:       policy.Time(r.began.UnixNano()),
		Last:        r.last,
		First:       r.first,
		Founder: catalog.Node{
			ID:          r.NodeID,
			Replica:     r.self,
			PeerAddress: peers.NoPeerAddress, // until the node registers
			Version:     r.CreatedBy,
			Boot:        r.boot,
			LogVersion:  logcodec.Version,
		},
		Round:  r.point.Round,
		Undone: r.undone,
	}
	if r.out.Later != nil {
		c.LaterChanges = r.out.Later.Summary()
	}
	err := r.apply(catalog.ControlGroup, r.first, func(b *storage.Batch) error {
		return catalog.Restore(b, &catalog.Entry{Index: r.first, Stamp: r.now}, c)
	})
	if errors.Is(err, catalog.ErrNamespaceDeleted) {
		before := r.point.round.Began.UTC().Format(time.RFC3339Nano)
		return fmt.Errorf("%w: %w; add --until %s for the point before", ErrNoPoint, err, before)
	}
	return err
}

func (r *restoring) apply(group uint32, index uint64, step func(*storage.Batch) error) error {
	b := r.store.State(group).NewBatch()
	defer b.Close()
	if err := step(b); err != nil {
		return err
	}
	b.SetApplied(index)
	return b.Commit()
}
