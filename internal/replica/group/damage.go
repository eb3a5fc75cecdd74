package group

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/sealane/sealane/internal/base/wait"
	"github.com/sealane/sealane/internal/bug"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/contract/cause"
	"github.com/sealane/sealane/internal/replica/peers"
	"github.com/sealane/sealane/replication"
	"github.com/sealane/sealane/storage"

	peerv1 "github.com/sealane/sealane/internal/gen/sealane/peer/v1"
)

const (
	rejoinAskTimeout = 5 * time.Second
	rejoinLogEvery   = 10 * time.Second
)

var errNoSoundLeader = errors.New(
	"no other node leads the group; the other replicas are down, damaged too, or behind this one")

// markCause tags an error about a failed entry or a corrupt file, so that other nodes can recognize it.
func markCause(err error) error {
	if _, ok := errors.AsType[*bug.Entry](err); ok {
		return cause.Mark(err, cause.EntryFailed)
	}
	if errors.Is(err, storage.ErrCorrupt) {
		return cause.Mark(err, cause.Damaged)
	}
	return err
}

// CauseOf returns why a replica has failed, according to its report.
func CauseOf(r *peerv1.GroupReport) cause.Cause {
	return cause.Cause{Code: cause.Code(r.GetFailureCause())}
}

// damage returns the failure to report for a replica that has lost its data and is being refilled, and otherwise nil.
func (gs *Set) damage(g *replication.Group) error {
	if !g.Lost() {
		return nil
	}
	if refill, ok := gs.store.Refill(); ok {
		return cause.Mark(errors.New("damaged, and being refilled: "+refill.Detail), cause.Refilling)
	}
	return cause.Mark(errors.New("being refilled, because it has given up committed entries"), cause.Refilling)
}

func (gs *Set) rejoinIfLost(number uint32, g *replication.Group) {
	if g.Lost() {
		gs.proc.Background.Go(func() { gs.rejoin(number, g) })
	}
}

// rejoin retries until a replica that has lost its data is refilled by its leader and may vote again.
func (gs *Set) rejoin(number uint32, g *replication.Group) {
	ctx, log := gs.proc.Running, gs.log.With("group", catalog.GroupName(number))
	logged := time.Now()
	var term, index uint64
	for gs.isCurrent(number, g) {
		var err error
		if index == 0 {
			term, index, err = gs.askLeader(ctx, number)
		}
		if err == nil {
			step, cancel := context.WithTimeout(ctx, rejoinLogEvery)
			err = g.Rejoin(step, term, index)
			cancel()
		}
		if err == nil {
			log.Info("the replica is refilled and votes again", "index", index)
			gs.redirect(number)
			wait.Signal(gs.Control.Changed)
			return
		}
		if wait.Pause(ctx, peers.AskPause) != nil {
			return
		}
		if time.Since(logged) >= rejoinLogEvery {
			logged = time.Now()
			log.Warn("the damaged replica is not refilled yet", "applied", g.Applied(), "needed", index, "why", err)
		}
	}
}

// isCurrent reports whether g is still this node's replica of a group.
func (gs *Set) isCurrent(number uint32, g *replication.Group) bool {
	have, _ := gs.Group(number)
	return have == g
}

// askLeader returns the leader's term and a read index, which Group.Rejoin needs. It asks every known node, since a
// replica that has lost its data does not know the leader.
func (gs *Set) askLeader(ctx context.Context, number uint32) (term, index uint64, err error) {
	for _, node := range gs.peers.Known() {
		if term, index, err = gs.askNode(ctx, node, number); err == nil {
			return term, index, nil
		}
	}
	return 0, 0, errNoSoundLeader
}

func (gs *Set) askNode(ctx context.Context, node string, number uint32) (term, index uint64, err error) {
	ctx, cancel := context.WithTimeout(ctx, rejoinAskTimeout)
	defer cancel()
	peer := gs.peers.Client(node)
	read, err := peer.ReadIndex(ctx, &peerv1.ReadIndexRequest{Group: number})
	if err != nil {
		return 0, 0, err
	}
	report, err := peer.Report(ctx, &peerv1.ReportRequest{})
	if err != nil {
		return 0, 0, err
	}
	for _, g := range report.GetGroups() {
		if g.GetGroup() == number && g.GetLeads() {
			return g.GetTerm(), read.GetIndex(), nil
		}
	}
	return 0, 0, errNoSoundLeader
}

// FollowDamage ends a refill once every replica that is placed on this node is complete again. Outside a refill, it
// updates the stored membership, which the next start needs if it finds the data directory damaged. Call it after
// Reconcile, on the same goroutine.
func (gs *Set) FollowDamage() error {
	_, refilling := gs.store.Refill()
	replicated := true
	for _, ref := range gs.Refs() {
		g := ref.Local.Load()
		if g == nil {
			continue
		}
		if g.Lost() {
			return nil
		}
		if st := g.Status(); st.Voter && st.Voters < 3 {
			replicated = false
		}
	}
	if refilling {
		if slices.ContainsFunc(gs.Shards(), func(sh *Shard) bool { return sh.unsure.Load() }) {
			return nil
		}
		if err := gs.store.FinishRefill(); err != nil {
			return fmt.Errorf("finish the refill: %w", err)
		}
		gs.log.Info("every replica is refilled, and the damaged files are removed")
	}
	return gs.peers.Remember(replicated)
}
