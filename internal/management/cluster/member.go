package cluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sealane/sealane/internal/base/config"
	"github.com/sealane/sealane/internal/base/process"
	"github.com/sealane/sealane/internal/base/wait"
	"github.com/sealane/sealane/internal/management/controller"
	"github.com/sealane/sealane/internal/management/destinations"
	"github.com/sealane/sealane/internal/replica/group"
	"github.com/sealane/sealane/internal/replica/peers"
	"github.com/sealane/sealane/storage"

	peerv1 "github.com/sealane/sealane/internal/gen/sealane/peer/v1"
)

// Member manages this node's membership. It founds or joins a cluster, and then keeps the node in line with the control
// group's state.
type Member struct {
	cfg        *config.Config
	log        *slog.Logger
	proc       *process.Process
	store      *storage.Store
	peers      *peers.Peers
	groups     *group.Set
	installer  *destinations.Installer
	controller *controller.Controller
	addresses  ClientAddresses

	// Key is this node's public member key. CheckCertificate returns an error if other nodes would reject this node's
	// certificate. Both are set before OpenControl.
	Key              string
	CheckCertificate func() error
	// FileNamespaces returns the namespaces that the principals file names. It is set before OpenControl too.
	FileNamespaces func() []string

	founding     []string          // founders' replica IDs; nil unless this start founds a cluster from initial-cluster
	founderBoots map[string]uint64 // boot ids of the other founders, by node
	registering  sync.Once
	beginning    sync.Mutex     // one foundCluster at a time
	Leading      sync.WaitGroup // goroutines started by LeadControl, until the control group is closed

	gateLogged bool // the log last said that a clock step has stopped sending; used only by CompareClocks
	clockFault atomic.Pointer[peerv1.Fault]
	gaps       gaps
	ignored    atomic.Value // a string that says which of this node's settings have no effect; empty if none

	shardsConfirmed bool // ignoredShards has caught up with the control group; only watchSettings uses it
}

// NewMember returns a Member that has not founded or joined a cluster yet. OpenControl does that.
func NewMember(
	proc *process.Process, store *storage.Store, others *peers.Peers, groups *group.Set,
	installer *destinations.Installer, ctl *controller.Controller, addresses ClientAddresses,
) *Member {
	return &Member{
		cfg: proc.Config, log: proc.Log, proc: proc, store: store, peers: others, groups: groups,
		installer: installer, controller: ctl, addresses: addresses, CheckCertificate: func() error { return nil },
	}
}

// ClientAddresses are the addresses at which clients reach a node.
type ClientAddresses struct{ GRPC, HTTP string }

// Alone reports whether this node has no control state yet, and has neither initial-cluster nor join, so that it needs
// no other node to start. It is false for every node that restarts with its state, even a single node.
func (mb *Member) Alone() bool {
	return len(mb.cfg.InitialCluster) == 0 && mb.cfg.Join == "" && !mb.proc.HadState
}

// OpenControl starts the control group and waits until it holds the cluster's record.
func (mb *Member) OpenControl(ctx context.Context) error {
	voters, err := mb.founders(ctx)
	if err != nil {
		return err
	}
	if err := mb.loadTrustedTime(); err != nil {
		return err
	}
	if mb.proc.HadState {
		if err := mb.learnLoggedAddresses(ctx); err != nil {
			// Start anyway. The peer addresses in the applied state usually suffice, and a leader may yet replace the
			// log entry that could not be read.
			mb.log.Warn("the addresses in the end of the control group's log cannot be read", "error", err)
		}
	}
	if err := mb.groups.StartControl(voters); err != nil {
		return err
	}
	if voters == nil && mb.founding == nil {
		// The other nodes may not know this node's address, and it receives no state until they do.
		mb.stayRegistered()
	}
	nextLog := time.Now().Add(logWaitEvery)
	for {
		known, err := mb.clusterKnown()
		if err != nil {
			return err
		}
		if known {
			if err := mb.checkMoreShards(ctx); err != nil {
				return err
			}
			return mb.checkNamedPeers(ctx)
		}
		if time.Now().After(nextLog) {
			text := "waiting for the control group"
			if mb.proc.Incarnation.Load() != 0 {
				text += "; the other nodes must reach this one at " + mb.peers.Address() +
					"; if every node has moved since, --join with the new peer address of one helps"
			}
			mb.log.Info(text, "leader", mb.groups.Control.Ref.Leader(), "asked", strings.Join(mb.peers.Known(), ","),
				wait.Notice)
			nextLog = time.Now().Add(logWaitEvery)
		}
		if err := mb.proc.Await(ctx, mb.groups.Control.Changed, peers.AskPause); err != nil {
			return fmt.Errorf("control group: %w", err)
		}
	}
}

// LeadControl is called when this node becomes the control group's leader. That can happen until the group is closed,
// even after everything else has stopped.
func (mb *Member) LeadControl(term uint64) {
	mb.Leading.Go(func() {
		if err := mb.foundCluster(mb.proc.Running); err != nil && mb.groups.Control.Ref.Term.Load() == term &&
			mb.proc.Running.Err() == nil {
			mb.proc.Fail(fmt.Errorf("found the cluster: %w", err))
			return
		}
		mb.controller.Start(term)
	})
}

// AwaitLeaders waits until this node knows a leader of every group, and accepts proposals in the groups that it leads.
// It does not wait for a shard that has failed.
func (mb *Member) AwaitLeaders(ctx context.Context) error {
	nextLog := time.Now().Add(logWaitEvery)
	for {
		var missing []uint32
		for number, ref := range mb.groups.Refs() {
			if ref.Failure() != nil {
				continue
			}
			if leader := ref.Leader(); leader == "" || leader == mb.cfg.NodeID && !ref.Leads() {
				missing = append(missing, number)
			}
		}
		if len(missing) == 0 {
			return nil
		}
		if time.Now().After(nextLog) {
			mb.log.Info("waiting for leaders", "groups", fmt.Sprint(missing), wait.Notice)
			nextLog = time.Now().Add(logWaitEvery)
		}
		if err := mb.proc.Await(ctx, nil, leaderPoll); err != nil {
			if ctx.Err() == nil {
				return err // the node has failed, whatever it waited for
			}
			return fmt.Errorf("waiting for the leaders of groups %v: %w", missing, err)
		}
	}
}

// leaderPoll is how often a starting node checks whether every group has a leader.
const leaderPoll = 10 * time.Millisecond

// Follow keeps this node in line with the control group's state: it holds exactly the replicas placed on it, and the
// shards that it leads have their destinations installed.
func (mb *Member) Follow(ctx context.Context) {
	for _, work := range []func(context.Context){mb.installer.Run, mb.watchSettings, mb.applyReplicas} {
		mb.proc.Background.Go(func() {
			if mb.groups.AwaitFloor(ctx) {
				work(ctx)
			}
		})
	}
	mb.stayRegistered()
	for {
		if err := mb.rememberRoster(); err != nil && ctx.Err() == nil {
			mb.proc.Fail(err)
			return
		}
		if err := errors.Join(mb.groups.StartHosts(), mb.groups.Reconcile(ctx)); err != nil && ctx.Err() == nil {
			mb.proc.Fail(err)
			return
		}
		if err := mb.groups.FollowDamage(); err != nil && ctx.Err() == nil {
			mb.proc.Fail(err)
			return
		}
		mb.controller.Poke()
		mb.installer.Wake()
		if !wait.Idle(ctx, mb.groups.Control.Changed, group.FollowEvery) {
			return
		}
	}
}

// rememberRoster stores the list of members and revoked keys on disk. It skips a quarantined control state, which may
// be wrong: the stored roster must stay correct, so that the repair's calls are authorized.
func (mb *Member) rememberRoster() error {
	if mb.groups.Control.Ref.Quarantined() {
		return nil
	}
	return mb.peers.RememberRoster()
}
