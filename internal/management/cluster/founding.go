package cluster

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/base/config"
	"github.com/sealane/sealane/internal/base/process"
	"github.com/sealane/sealane/internal/base/wait"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/replica/peers"
	"github.com/sealane/sealane/replication"

	peerv1 "github.com/sealane/sealane/internal/gen/sealane/peer/v1"
)

// Timing of a starting node's wait for the other nodes.
const (
	askTimeout = 2 * time.Second
	// logWaitEvery is how often a waiting node logs what it is waiting for.
	logWaitEvery = 5 * time.Second
)

// Founded reports whether this data directory belongs to a cluster.
func (mb *Member) Founded() bool { return mb.proc.Incarnation.Load() != 0 || mb.proc.HadState }

// founders returns the voters with which the control group is bootstrapped on this node. It returns nil if the group
// already has state here, or will receive its state from the leader. A new node first joins the cluster, or waits for
// the other founders.
func (mb *Member) founders(ctx context.Context) ([]string, error) {
	switch {
	case mb.proc.HadState:
		return nil, nil
	case (mb.cfg.Join == "" || config.JoinsItself(mb.cfg) != "") && mb.proc.Incarnation.Load() != 0:
		// This node joined a cluster and stopped before it received any state. It must not found a second cluster.
		return nil, nil
	case mb.cfg.Shards > config.MaxShards:
		// Config.Validate allows more shards for a used data directory, but this one belongs to no cluster yet.
		return nil, fmt.Errorf("%w: shards must be from 1 to %d", apierr.ErrConfig, config.MaxShards)
	case mb.cfg.Join == "" && len(mb.cfg.InitialCluster) == 0:
		return []string{mb.proc.Replica}, nil
	}
	if mb.cfg.Join != "" || len(mb.cfg.InitialCluster) > 1 {
		if err := mb.awaitCertificate(ctx); err != nil {
			return nil, err
		}
	}
	if mb.cfg.Join != "" {
		return nil, mb.join(ctx)
	}
	all, err := mb.discoverFounders(ctx)
	if err != nil || all == nil {
		return nil, err
	}
	mb.founding = all
	voters := catalog.FoundingVoters(all)
	if !slices.Contains(voters, mb.proc.Replica) {
		return nil, nil // this node is no voter, and gets the state from the leader
	}
	return voters, nil
}

// discoverFounders asks every other node of initial-cluster for its replica ID until all have answered, and returns the
// sorted IDs. Only then is it certain that no founder already has a cluster, and which data directories the cluster
// begins with. All founders arrive at the same list. The result is nil if the others have already founded the cluster
// with this node in it; the leader then sends this node the state.
func (mb *Member) discoverFounders(ctx context.Context) ([]string, error) {
	addresses := config.Founders(mb.cfg)
	replicas := map[string]string{mb.cfg.NodeID: mb.proc.Replica}
	mb.founderBoots = map[string]uint64{}
	nextLog := time.Now().Add(logWaitEvery)
	for {
		missing := map[string]string{} // node ID to the reason why it has not answered
		// If one founder refuses this node, the rest are still asked, so that every founder learns this node's
		// settings.
		var refused error
		for node := range addresses {
			if replicas[node] != "" {
				continue
			}
			replica, err := mb.askFounder(ctx, node)
			switch {
			case errors.Is(err, errFoundedWith):
				return nil, nil
			case err == nil:
				replicas[node] = replica
			case errors.Is(err, apierr.ErrAlreadyFounded) || errors.Is(err, apierr.ErrDirectoryLost) ||
				errors.Is(err, apierr.ErrRemoved) || errors.Is(err, apierr.ErrFoundersDiffer):
				refused = err
			default:
				missing[node] = explain(err)
			}
		}
		if refused == nil {
			refused = mb.peers.Disagreed()
		}
		if refused != nil {
			mb.abortFounding(ctx, refused)
			return nil, refused
		}
		if len(missing) == 0 {
			break
		}
		if time.Now().After(nextLog) {
			for _, node := range slices.Sorted(maps.Keys(missing)) {
				mb.log.Info("waiting for the other nodes of the initial cluster", "missing", node, "why", missing[node],
					wait.Notice)
			}
			if err := mb.checkWithCallers(ctx); err != nil {
				return nil, err
			}
			nextLog = time.Now().Add(logWaitEvery)
		}
		if err := wait.Pause(ctx, peers.AskPause); err != nil {
			return nil, fmt.Errorf("waiting for the initial cluster: %w", err)
		}
	}
	return slices.Sorted(maps.Values(replicas)), nil
}

// abortFounding tells the other reachable founders that this node will not take part, because the founders' settings
// differ.
func (mb *Member) abortFounding(ctx context.Context, why error) {
	if !errors.Is(why, apierr.ErrFoundersDiffer) {
		return // other failures concern only this node
	}
	text := strings.TrimPrefix(why.Error(), apierr.ErrFoundersDiffer.Error()+": ") // the other node adds that again
	for node := range config.Founders(mb.cfg) {
		if node == mb.cfg.NodeID {
			continue
		}
		if _, err := mb.hello(ctx, node, askTimeout, &peerv1.HelloRequest{GivesUp: text}); err != nil {
			mb.log.Debug("a founder was not told", "peer", node, "error", err)
		}
	}
}

// errFoundedWith means that the cluster already exists and this node is a member.
var errFoundedWith = errors.New("server: the cluster was founded with this node")

// askFounder returns another founder's replica ID. That founder may already have heard from all founders and started
// the cluster, in which case the cluster must have recorded this node's current data directory.
func (mb *Member) askFounder(ctx context.Context, node string) (string, error) {
	answer, err := mb.hello(ctx, node, askTimeout, &peerv1.HelloRequest{Founding: mb.ToFound()})
	if err != nil {
		return "", err
	}
	if answer.GetFounded() && answer.GetRecordedReplica() == "" && answer.GetIncarnation() != 0 {
		return "", fmt.Errorf("%w: node %s belongs to cluster %016x, which does not know node %s; start it with --join",
			apierr.ErrAlreadyFounded,
			node, answer.GetIncarnation(), mb.cfg.NodeID)
	}
	if answer.GetIncarnation() != 0 {
		return "", errFoundedWith
	}
	if err := mb.CompareFounding(node, answer.GetFounding()); err != nil {
		return "", err
	}
	if answer.GetFounded() && answer.GetRecordedReplica() == "" {
		// The founder has started its control group, which will know its members shortly. The caller retries.
		return "", errors.New("its cluster is just beginning")
	}
	mb.founderBoots[node] = answer.GetBoot()
	return answer.GetReplica(), nil
}

// ToFound describes the cluster that this node is configured to found with others, or returns nil.
func (mb *Member) ToFound() *peerv1.Founding {
	if len(mb.cfg.InitialCluster) == 0 || mb.proc.Incarnation.Load() != 0 {
		return nil
	}
	return &peerv1.Founding{
		InitialCluster: slices.Sorted(slices.Values(mb.cfg.InitialCluster)),
		Shards:         config.ShardCount(mb.cfg),
	}
}

// CompareFounding refuses a founder whose founding settings differ from this node's. Each founder asks every node in
// its list, so two different lists are compared if they have a node in common.
func (mb *Member) CompareFounding(node string, theirs *peerv1.Founding) error {
	ours := mb.ToFound()
	if theirs == nil || ours == nil {
		return nil
	}
	differ := func(what string, theirs, ours any) error {
		return fmt.Errorf("%w: node %s has %s %v, this node %s has %v", apierr.ErrFoundersDiffer, node, what, theirs,
			mb.cfg.NodeID, ours)
	}
	if !slices.Equal(theirs.GetInitialCluster(), ours.GetInitialCluster()) {
		return differ("initial-cluster", strings.Join(theirs.GetInitialCluster(), ","),
			strings.Join(ours.GetInitialCluster(), ","))
	}
	if theirs.GetShards() != ours.GetShards() {
		return differ("shards", theirs.GetShards(), ours.GetShards())
	}
	return nil
}

// foundCluster records the cluster's identity and settings in the control group, unless they are recorded already. It
// runs whenever this node becomes the group's leader.
func (mb *Member) foundCluster(ctx context.Context) error {
	mb.beginning.Lock() // the call from the previous term may still be running
	defer mb.beginning.Unlock()
	if _, ok, err := catalog.GetCluster(mb.groups.Control.Local); err != nil || ok {
		return err
	}
	founding, err := mb.foundingNodes(ctx)
	if err != nil || founding == nil {
		return err
	}
	addresses := config.Founders(mb.cfg)
	cmd := &catalog.FoundCluster{
		Incarnation:       process.RandomID(),
		Shards:            config.ShardCount(mb.cfg),
		ReplicationFactor: catalog.DefaultReplicationFactor,
	}
	for _, replica := range founding {
		node, _, _ := replication.SplitReplicaID(replica)
		f := catalog.Node{ID: node, Replica: replica, PeerAddress: addresses[node], Boot: mb.founderBoots[node]}
		if node == mb.cfg.NodeID {
			f = mb.info()
			// A cluster is founded at the oldest apply version, which lacks these fields. They are registered later.
			f.Zone = ""
			f.Key = ""
		}
		cmd.Founders = append(cmd.Founders, f)
	}
	_, err = mb.groups.Control.Do(ctx, cmd)
	return err
}

// foundingNodes returns the replica IDs with which the cluster begins, or nil if the cluster exists by now. A process
// that was restarted during the founding must discover the founders again. It must find the same replicas, because the
// control group was bootstrapped with them.
func (mb *Member) foundingNodes(ctx context.Context) ([]string, error) {
	if len(mb.founding) > 0 {
		return mb.founding, nil
	}
	if len(mb.cfg.InitialCluster) == 0 {
		return []string{mb.proc.Replica}, nil
	}
	all, err := mb.discoverFounders(ctx)
	if err != nil || all == nil {
		return nil, err
	}
	began := slices.Sorted(slices.Values(mb.groups.Control.Group.Configured()))
	if voters := catalog.FoundingVoters(all); !slices.Equal(voters, began) {
		return nil, fmt.Errorf("%w: the control group has begun with %s, and now there are %s", apierr.ErrDirectoryLost,
			strings.Join(began, ","), strings.Join(voters, ","))
	}
	return all, nil
}

// clusterKnown reports whether the cluster's record has appeared in the local control state. If so, it checks the
// record against this node's configuration and data directory, and adopts it.
func (mb *Member) clusterKnown() (bool, error) {
	if mb.groups.Control.Group.Lost() {
		// A replica that is being refilled replays old placements, on which this node must not act.
		return false, nil
	}
	cluster, ok, err := catalog.GetCluster(mb.groups.Control.Local)
	if err != nil || !ok {
		return false, err
	}
	if given := mb.cfg.Shards; given != 0 && given < cluster.FoundingShards() { // checkMoreShards checks a larger count
		return false, mb.shardCountError(&cluster)
	}
	if known := mb.proc.Incarnation.Load(); known != 0 && known != cluster.Incarnation {
		return false, fmt.Errorf("%w: the data directory is of cluster %016x, its control group of %016x",
			catalog.ErrForeignState, known, cluster.Incarnation)
	}
	if err := mb.store.SetNode(mb.cfg.NodeID, cluster.Incarnation); err != nil {
		return false, err
	}
	mb.proc.Incarnation.Store(cluster.Incarnation)
	mb.groups.SetCluster(cluster)
	return true, nil
}
