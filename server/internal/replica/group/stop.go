package group

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/sealane/sealane/catalog"
	"github.com/sealane/sealane/replication"
	"github.com/sealane/sealane/server/internal/base/config"
)

// Time limits of a shutdown, in addition to the drain timeout.
const (
	// CloseGrace is what closing the groups and flushing may take beyond the drain.
	CloseGrace = 20 * time.Second
	// handOverTimeout bounds the transfer of a group's leadership. A healthy transfer takes a fraction of this time.
	handOverTimeout = 4 * time.Second
)

// Close stops all groups. After an error some groups may still use the store, so the caller must leave the store open
// until the process exits. No data is lost by that, because everything acknowledged is in the log.
func (gs *Set) Close(ctx context.Context) error {
	for _, ref := range gs.Refs() {
		ref.Close()
	}
	var errs []error
	for r := range gs.Replicas() {
		errs = append(errs, r.close(ctx))
	}
	if gs.Control.Group != nil {
		errs = append(errs, gs.Control.Group.Close(ctx))
	}
	return errors.Join(errs...)
}

// HandOver transfers all leaderships to other nodes in parallel. If there is no candidate or a transfer fails, the
// remaining nodes hold an election.
func (gs *Set) HandOver(ctx context.Context) {
	gs.transferAll(ctx, func(ctx context.Context, g *replication.Group) error { return g.TransferLeadership(ctx) })
}

// HandOverTo transfers each leadership to a random voter among the nodes for which takes returns true. A group with no
// such voter keeps its leader.
func (gs *Set) HandOverTo(ctx context.Context, takes func(node string) bool) {
	gs.transferAll(ctx, func(ctx context.Context, g *replication.Group) error {
		excluded := func(replica string) bool { return !takes(catalog.NodeOf(replica)) }
		nextLeaders := slices.DeleteFunc(g.Voters(), excluded)
		if len(nextLeaders) == 0 {
			return nil
		}
		return g.TransferLeadershipTo(ctx, nextLeaders[rand.N(len(nextLeaders))])
	})
}

func (gs *Set) transferAll(ctx context.Context, transfer func(context.Context, *replication.Group) error) {
	ctx, cancel := context.WithTimeout(ctx, config.ScaleTimeout(gs.cfg, handOverTimeout))
	defer cancel()
	var wg sync.WaitGroup
	for number, ref := range gs.Refs() {
		group := ref.Local.Load()
		if group == nil || !ref.Leads() {
			continue
		}
		wg.Go(func() {
			err := transfer(ctx, group)
			if err != nil && !errors.Is(err, replication.ErrNotLeader) &&
				!errors.Is(err, replication.ErrNoTransferTarget) {
				gs.log.Warn("leadership was not handed over", "group", number, "error", err)
			}
		})
	}
	wg.Wait()
}

// Drain waits, in all shards at once, until the requests in flight have returned and their outcomes are recorded,
// either by this node or by the new leaders.
func (gs *Set) Drain(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, gs.cfg.DrainTimeout)
	defer cancel()
	var wg sync.WaitGroup
	for r := range gs.Replicas() {
		if r.Ref.Failure() != nil {
			continue // no outcome can be recorded
		}
		wg.Go(func() {
			if left, err := r.Host.Drain(ctx); err != nil {
				gs.log.Warn("requests were still in flight at the end; they are recovered as UNKNOWN", "shard", r.Shard,
					"left", left, "error", err)
			}
		})
	}
	wg.Wait()
}
