package group

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/sealane/sealane/internal/base/config"
	"github.com/sealane/sealane/internal/base/wait"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/replication"

	peerv1 "github.com/sealane/sealane/internal/gen/sealane/peer/v1"
)

// Time limits of a shutdown, in addition to the drain timeout.
const (
	// CloseGrace is what closing the groups and flushing may take beyond the drain.
	CloseGrace = 20 * time.Second
	// handOverTimeout bounds the transfer of a group's leadership. A healthy transfer takes a fraction of this time.
	handOverTimeout = 4 * time.Second
	// stopLapse is how long a StopRequest lasts, so that a stopping node which dies cannot hold a group for ever.
	stopLapse = 3 * reportWait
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

// HandOver transfers all leaderships to other nodes, in parallel. If there is no candidate or a transfer fails, the
// remaining nodes hold an election. A group that loses its majority with this node (ending) goes only to a node that
// stays, because stopping nodes would pass it back and forth.
func (gs *Set) HandOver(ctx context.Context, ending []uint32, stays func(node string) bool) {
	gs.transferAll(ctx, func(ctx context.Context, number uint32, g *replication.Group) error {
		if slices.Contains(ending, number) {
			return transferTo(ctx, g, stays)
		}
		return g.TransferLeadership(ctx)
	})
}

// HandOverTo transfers each leadership to a random voter among the nodes for which takes returns true. A group with no
// such voter keeps its leader.
func (gs *Set) HandOverTo(ctx context.Context, takes func(node string) bool) {
	gs.transferAll(ctx, func(ctx context.Context, _ uint32, g *replication.Group) error {
		return transferTo(ctx, g, takes)
	})
}

func transferTo(ctx context.Context, g *replication.Group, takes func(node string) bool) error {
	excluded := func(replica string) bool { return !takes(catalog.NodeOf(replica)) }
	nextLeaders := slices.DeleteFunc(g.Voters(), excluded)
	if len(nextLeaders) == 0 {
		return nil
	}
	return g.TransferLeadershipTo(ctx, nextLeaders[rand.N(len(nextLeaders))])
}

func (gs *Set) transferAll(ctx context.Context, transfer func(context.Context, uint32, *replication.Group) error) {
	ctx, cancel := context.WithTimeout(ctx, config.ScaleTimeout(gs.cfg, handOverTimeout))
	defer cancel()
	var wg sync.WaitGroup
	for number, ref := range gs.Refs() {
		group := ref.Local.Load()
		if group == nil || !ref.Leads() {
			continue
		}
		wg.Go(func() {
			err := transfer(ctx, number, group)
			if err != nil && !errors.Is(err, replication.ErrNotLeader) &&
				!errors.Is(err, replication.ErrNoTransferTarget) {
				gs.log.Warn("leadership was not handed over", "group", number, "error", err)
			}
		})
	}
	wg.Wait()
}

// ReportForStop carries out the request of a stopping node, which may be this one, and then reports. Its own request
// holds all its shards.
func (gs *Set) ReportForStop(ctx context.Context, m *peerv1.StopRequest, fromSelf bool) *peerv1.ReportResponse {
	lapse := config.ScaleTimeout(gs.cfg, stopLapse)
	open := map[string]uint32{}
	for r := range gs.Replicas() {
		ends := slices.Contains(m.GetGroups(), r.Ref.Number)
		if !ends && !fromSelf {
			continue
		}
		attempts, err := r.Host.StopAdmitting(ctx, lapse)
		if err != nil || r.Ref.Failure() != nil {
			continue // no outcome can be recorded, or the caller has given up
		}
		for node, count := range attempts {
			if ends || node == gs.cfg.NodeID {
				open[node] += uint32(count)
			}
		}
	}
	if m.GetSeal() {
		var sealing sync.WaitGroup
		for _, number := range m.GetGroups() {
			if g, err := gs.Group(number); err == nil {
				sealing.Go(func() { g.Seal(ctx, lapse) })
			}
		}
		sealing.Wait()
	}
	if m.GetRound() {
		wait.Signal(gs.RoundWanted)
	}
	out := gs.Report()
	out.Stopping = gs.proc.Draining.Load()
	out.Archive = gs.proc.Archive.Load()
	out.OpenAttempts = open
	out.Sealed = m.GetSeal() && ctx.Err() == nil
	return out
}

// ReportsForStop sends this node's request to itself and to some other nodes, and returns their reports by node ID.
// timedOut says that a node which is missing may only be slow.
func (gs *Set) ReportsForStop(
	ctx context.Context, nodes []string, m *peerv1.StopRequest,
) (reports map[string]*peerv1.ReportResponse, timedOut bool) {
	ctx, cancel := context.WithTimeout(ctx, config.ScaleTimeout(gs.cfg, reportWait))
	defer cancel()
	own := func() *peerv1.ReportResponse { return gs.ReportForStop(ctx, m, true) }
	reports = gs.gatherReports(ctx, nodes, &peerv1.ReportRequest{Stop: m}, own)
	deadline, _ := ctx.Deadline()
	return reports, !time.Now().Before(deadline)
}
