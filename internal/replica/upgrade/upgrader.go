package upgrade

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/base/fault"
	"github.com/sealane/sealane/internal/base/process"
	"github.com/sealane/sealane/internal/base/wait"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/replica/group"
	"github.com/sealane/sealane/internal/replica/peers"
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/replication"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/storage"
)

const (
	// retryEvery is the longest pause between two tries of an unfinished upgrade.
	retryEvery = time.Second
	// stepTimeout bounds one call to a node or a group.
	stepTimeout = 5 * time.Second
)

// Upgrader is one node's part in upgrades. It is safe for concurrent use.
type Upgrader struct {
	proc   *process.Process
	store  *storage.Store
	peers  *peers.Peers
	groups *group.Set

	wake     chan struct{}
	features atomic.Uint32          // the highest feature version seen; it never decreases
	whyBelow atomic.Pointer[string] // see WhyBelowFloor
}

// New returns the upgrader of a node.
func New(proc *process.Process, store *storage.Store, others *peers.Peers, groups *group.Set) *Upgrader {
	return &Upgrader{proc: proc, store: store, peers: others, groups: groups, wake: make(chan struct{}, 1)}
}

// Poke makes Run try again at once.
func (u *Upgrader) Poke() { wait.Signal(u.wake) }

// Run upgrades the cluster as soon as its members allow it. It is for the leader of the control group, and returns
// when the upgrade is done or the context ends.
func (u *Upgrader) Run(ctx context.Context) {
	raised := map[uint16]rules.Version{}
	logged := ""
	for {
		// The node can lead the control group before it knows the shards.
		if len(u.groups.Shards()) > 0 {
			done, err := u.advance(ctx, raised)
			if done || ctx.Err() != nil {
				return
			}
			if err == nil {
				continue
			}
			if why := apierr.Plain(err); why != logged {
				u.proc.Log.Log(ctx, u.progressLevel(), "upgrade: waiting", "why", why)
				logged = why
			}
		}
		if !wait.Idle(ctx, u.wake, retryEvery) {
			return
		}
	}
}

// advance takes the cluster to the highest version that its members allow. That may be below the newest, for example
// when an earlier release began an upgrade and this one is held. It returns an error if there is nothing it can do.
// raised holds the version to which earlier tries have raised each shard.
func (u *Upgrader) advance(ctx context.Context, raised map[uint16]rules.Version) (done bool, err error) {
	// A new leader may not have applied the platform's newest definition yet, which can hold the upgrade.
	if err := u.groups.Control.Refresh(ctx); err != nil {
		return false, err
	}
	s, err := u.status(ctx)
	if err != nil {
		return false, err
	}
	if s.done() {
		return true, nil
	}
	if !s.inProgress() {
		return false, fmt.Errorf("%w: %s", catalog.ErrUpgradeRequired, s)
	}
	if err := u.raiseControl(ctx, s); err != nil {
		return false, err
	}
	if err := u.raiseShards(ctx, s.target, raised); err != nil {
		return false, err
	}
	if _, err := u.groups.Control.Do(ctx, &catalog.OpenFeatures{Version: uint32(s.target)}); err != nil {
		return false, err
	}
	u.proc.Log.Log(ctx, u.progressLevel(), "upgrade: complete", "apply_version", s.target)
	return s.target == rules.Newest, nil
}

// Begin raises the control group to the newest apply version even if the upgrade is held. The group's leader then
// finishes the upgrade. Any node may call Begin.
func (u *Upgrader) Begin(ctx context.Context, actor, reason string) error {
	if err := u.groups.Control.Refresh(ctx); err != nil {
		return err
	}
	s, err := u.status(ctx)
	if err != nil || s.control >= rules.Newest {
		return err
	}
	s.blocking = nil
	s.pairs = false
	if len(s.behind)+len(s.unreachable) > 0 {
		return fmt.Errorf("%w: %s", catalog.ErrUpgradeRequired, s.obstacles())
	}
	u.proc.Log.Info("upgrade: ordered", "actor", actor, "reason", reason)
	s.target = rules.Newest
	return u.raiseControl(ctx, s)
}

// status returns the progress of the upgrade. It asks the other nodes for their reports only while the control group is
// below the newest version.
func (u *Upgrader) status(ctx context.Context) (Status, error) {
	c, _, err := catalog.GetCluster(u.groups.ControlState())
	if s := Assess(&c, nil, nil, nil, false); err != nil || s.control >= rules.Newest {
		return s, err
	}
	nodes, err := catalog.Nodes(u.groups.ControlState())
	if err != nil {
		return Status{}, err
	}
	pairs, err := PublishesPairs(u.groups.ControlState(), &c)
	return Assess(&c, nodes, u.groups.Reports(ctx), u.peers.TooOld(), pairs), err
}

// raiseControl marks every member's data directory and then raises the control group to the target.
func (u *Upgrader) raiseControl(ctx context.Context, s Status) error {
	if s.control >= s.target {
		return nil
	}
	if s.control < rules.Floor && u.proc.HadState {
		if err := u.checkShards(ctx); err != nil {
			return err
		}
	}
	raise := &catalog.RaiseVersion{To: uint32(s.target)}
	for _, n := range s.members {
		if err := u.markMember(ctx, &n, s.target); err != nil {
			return fmt.Errorf("mark the data directory of node %s: %w", n.ID, err)
		}
		raise.Confirmed = append(raise.Confirmed, n.Replica)
	}
	u.proc.Log.Log(ctx, u.progressLevel(), "upgrade: data directories marked", "apply_version", raise.To)
	fault.Stall(fault.PointUpgradeMarked)
	if err := u.checkNobodyJoined(ctx, raise.Confirmed); err != nil {
		return err
	}
	if _, err := u.groups.Control.Do(ctx, raise); err != nil {
		return err
	}
	u.proc.Log.Log(ctx, u.progressLevel(), "upgrade: control group raised", "apply_version", raise.To)
	return nil
}

// checkNobodyJoined fails if a node has joined since the members' data directories were marked. The state machine would
// reject the raise too, but by then the command would be in the log, where it stops an older binary.
func (u *Upgrader) checkNobodyJoined(ctx context.Context, confirmed []string) error {
	if err := u.groups.Control.Refresh(ctx); err != nil {
		return err
	}
	nodes, err := catalog.Nodes(u.groups.ControlState())
	for _, n := range nodes {
		if n.State != catalog.NodeRemoved && !slices.Contains(confirmed, n.Replica) {
			return fmt.Errorf("%w: node %s has just joined and has not confirmed support",
				catalog.ErrUpgradeRequired, n.ID)
		}
	}
	return err
}

// raiseShards raises every shard to an apply version. It continues after a failure, so that one shard without a leader
// does not hold up the others.
func (u *Upgrader) raiseShards(ctx context.Context, to rules.Version, raised map[uint16]rules.Version) error {
	shards, err := u.groups.CurrentShards()
	failures := []error{err}
	for _, sh := range shards {
		if raised[sh.Number] >= to {
			continue
		}
		if err := u.raiseShard(ctx, sh, to); err != nil {
			failures = append(failures, err)
			continue
		}
		raised[sh.Number] = to
	}
	return errors.Join(failures...)
}

func (u *Upgrader) raiseShard(ctx context.Context, sh *group.Shard, to rules.Version) error {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	res, err := sh.Do(ctx, replication.Engine, &command.RaiseVersion{To: uint32(to)})
	if err := cmp.Or(err, res.Err()); err != nil {
		return fmt.Errorf("raise shard %d: %w", sh.Number, err)
	}
	u.proc.Log.Log(ctx, u.progressLevel(), "upgrade: shard raised", "shard", sh.Number)
	fault.Stall(fault.PointUpgradeShard)
	return nil
}

// progressLevel returns the log level for upgrade steps. On the first start of a new cluster it is Debug, because those
// steps are no upgrade that an operator has made.
func (u *Upgrader) progressLevel() slog.Level {
	if u.proc.HadState || u.proc.Config.Join != "" {
		return slog.LevelInfo
	}
	return slog.LevelDebug
}
