package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/sealane/sealane/catalog"
	"github.com/sealane/sealane/replication"
	"github.com/sealane/sealane/server/internal/apierr"
	"github.com/sealane/sealane/server/internal/config"
	"github.com/sealane/sealane/server/internal/peers"
	"github.com/sealane/sealane/server/internal/process"
	"github.com/sealane/sealane/server/internal/wait"

	peerv1 "github.com/sealane/sealane/api/gen/sealane/peer/v1"
)

// How a start waits for other nodes.
const (
	askTimeout = 2 * time.Second
	// complainEvery is how often a start that waits says for what.
	complainEvery = 5 * time.Second
)

// Founded tells whether this directory belongs to a cluster.
func (mb *Member) Founded() bool { return mb.proc.Incarnation.Load() != 0 || mb.proc.HadState }

// founders decides how the control group begins here: with which voters it is bootstrapped, none where it has state or will be filled by others.
func (mb *Member) founders(ctx context.Context) ([]string, error) {
	switch {
	case mb.proc.HadState:
		return nil, nil
	case (mb.cfg.Join == "" || config.JoinsItself(mb.cfg) != "") && mb.proc.Incarnation.Load() != 0:
		return nil, nil // it was taken in by a cluster and stopped before anything was sent to it: it must not found another
	case mb.cfg.Join != "":
		return nil, mb.join(ctx)
	case len(mb.cfg.InitialCluster) == 0:
		return []string{mb.proc.Replica}, nil
	}
	all, err := mb.meet(ctx)
	if err != nil || all == nil {
		return nil, err
	}
	mb.founding = all
	voters := catalog.FoundingVoters(all)
	if !slices.Contains(voters, mb.proc.Replica) {
		return nil, nil // it learns
	}
	return voters, nil
}

// meet asks every other founder who it is, until all have answered: only then is it certain that none of them has a cluster already, and which
// data directories it begins with. All founders come to the same list. It gives none where they have founded the cluster already, with this node: then
// the leader sends it everything.
func (mb *Member) meet(ctx context.Context) ([]string, error) {
	addresses := config.Founders(mb.cfg)
	met := map[string]string{mb.cfg.NodeID: mb.proc.Replica}
	mb.metBoots = map[string]uint64{}
	complain := time.Now().Add(complainEvery)
	for {
		var missing []string
		var refused error // the round goes on, so that every node hears what this one was told
		for node := range addresses {
			if met[node] != "" {
				continue
			}
			replica, err := mb.askFounder(ctx, node)
			switch {
			case errors.Is(err, errFoundedWith):
				return nil, nil
			case err == nil:
				met[node] = replica
			case errors.Is(err, apierr.ErrAlreadyFounded) || errors.Is(err, apierr.ErrDirectoryLost) || errors.Is(err, apierr.ErrRemoved) || errors.Is(err, apierr.ErrFoundersDiffer):
				refused = err
			default:
				missing = append(missing, node)
			}
		}
		if refused == nil {
			refused = mb.peers.Disagreed()
		}
		if refused != nil {
			mb.giveUp(ctx, refused)
			return nil, refused
		}
		if len(missing) == 0 {
			break
		}
		if time.Now().After(complain) {
			slices.Sort(missing)
			mb.log.Info("waiting for the other nodes of the initial cluster", "missing", strings.Join(missing, ","))
			if err := mb.disowned(ctx); err != nil {
				return nil, err
			}
			complain = time.Now().Add(complainEvery)
		}
		if err := wait.Pause(ctx, peers.AskPause); err != nil {
			return nil, fmt.Errorf("waiting for the initial cluster: %w", err)
		}
	}
	all := make([]string, 0, len(met))
	for _, replica := range met {
		all = append(all, replica)
	}
	slices.Sort(all)
	return all, nil
}

// giveUp tells the other founders that this one will not be there, as far as they can be reached.
func (mb *Member) giveUp(ctx context.Context, why error) {
	text, differ := strings.CutPrefix(why.Error(), apierr.ErrFoundersDiffer.Error()+": ")
	if !differ {
		return // it concerns this node alone
	}
	for node := range config.Founders(mb.cfg) {
		if node == mb.cfg.NodeID {
			continue
		}
		if _, err := mb.hello(ctx, node, askTimeout, &peerv1.HelloRequest{GivesUp: text}); err != nil {
			mb.log.Debug("a founder was not told", "peer", node, "error", err)
		}
	}
}

// errFoundedWith: the cluster exists, and this node is of it.
var errFoundedWith = errors.New("server: the cluster was founded with this node")

// askFounder gives another founder's replica id. A founder may have come to its list earlier and begun: then its cluster must know this node by
// this directory.
func (mb *Member) askFounder(ctx context.Context, node string) (string, error) {
	answer, err := mb.hello(ctx, node, askTimeout, &peerv1.HelloRequest{Founding: mb.ToFound()})
	if err != nil {
		return "", err
	}
	if answer.GetFounded() && answer.GetRecordedReplica() == "" && answer.GetIncarnation() != 0 {
		return "", fmt.Errorf("%w: node %s belongs to cluster %016x, which does not know node %s; start it with --join", apierr.ErrAlreadyFounded,
			node, answer.GetIncarnation(), mb.cfg.NodeID)
	}
	if answer.GetIncarnation() != 0 {
		return "", errFoundedWith
	}
	if err := mb.CompareFounding(node, answer.GetFounding()); err != nil {
		return "", err
	}
	if answer.GetFounded() && answer.GetRecordedReplica() == "" {
		return "", errors.New("its cluster is just beginning") // it has begun and knows its members in a moment
	}
	mb.metBoots[node] = answer.GetBoot()
	return answer.GetReplica(), nil
}

// ToFound is the cluster that this node is to found with others; nil where it founds none.
func (mb *Member) ToFound() *peerv1.Founding {
	if len(mb.cfg.InitialCluster) == 0 || mb.proc.Incarnation.Load() != 0 {
		return nil
	}
	return &peerv1.Founding{InitialCluster: slices.Sorted(slices.Values(mb.cfg.InitialCluster)), Shards: config.ShardCount(mb.cfg)}
}

// CompareFounding refuses a founder that was told something else than this one. Each asks all that it was told of, so two lists that differ are
// compared wherever they have a node in common.
func (mb *Member) CompareFounding(node string, theirs *peerv1.Founding) error {
	ours := mb.ToFound()
	if theirs == nil || ours == nil {
		return nil
	}
	differ := func(what string, theirs, ours any) error {
		return fmt.Errorf("%w: node %s has %s %v, this node %s has %v", apierr.ErrFoundersDiffer, node, what, theirs, mb.cfg.NodeID, ours)
	}
	if !slices.Equal(theirs.GetInitialCluster(), ours.GetInitialCluster()) {
		return differ("initial-cluster", strings.Join(theirs.GetInitialCluster(), ","), strings.Join(ours.GetInitialCluster(), ","))
	}
	if theirs.GetShards() != ours.GetShards() {
		return differ("shards", theirs.GetShards(), ours.GetShards())
	}
	return nil
}

// foundCluster fixes what the cluster is. The control group's leader does it once, in its first term.
func (mb *Member) foundCluster(ctx context.Context) error {
	mb.beginning.Lock() // the term before may not be done with it
	defer mb.beginning.Unlock()
	if _, ok, err := catalog.GetCluster(mb.groups.Control.Local); err != nil || ok {
		return err
	}
	founding, err := mb.foundingNodes(ctx)
	if err != nil || founding == nil {
		return err
	}
	addresses := config.Founders(mb.cfg)
	cmd := &catalog.FoundCluster{Incarnation: process.Draw(), Shards: config.ShardCount(mb.cfg), ReplicationFactor: catalog.DefaultReplicationFactor}
	for _, replica := range founding {
		node, _, _ := replication.SplitReplicaID(replica)
		f := catalog.Node{ID: node, Replica: replica, PeerAddress: addresses[node], Boot: mb.metBoots[node]}
		if node == mb.cfg.NodeID {
			f = mb.info()
		}
		cmd.Founders = append(cmd.Founders, f)
	}
	_, err = mb.groups.Control.Do(ctx, cmd)
	return err
}

// foundingNodes are the replica ids that the cluster begins with; none where it exists by now. A process that was restarted in the middle of the
// founding has to meet the others again, and finds the same ones: the control group has begun with them.
func (mb *Member) foundingNodes(ctx context.Context) ([]string, error) {
	if len(mb.founding) > 0 {
		return mb.founding, nil
	}
	if len(mb.cfg.InitialCluster) == 0 {
		return []string{mb.proc.Replica}, nil
	}
	all, err := mb.meet(ctx)
	if err != nil || all == nil {
		return nil, err
	}
	began := slices.Sorted(slices.Values(mb.groups.Control.Group.Configured()))
	if voters := catalog.FoundingVoters(all); !slices.Equal(voters, began) {
		return nil, fmt.Errorf("%w: the control group has begun with %s, and now there are %s", apierr.ErrDirectoryLost, strings.Join(began, ","), strings.Join(voters, ","))
	}
	return all, nil
}

// clusterKnown takes over what the cluster is, once this node's state says it.
func (mb *Member) clusterKnown() (bool, error) {
	cluster, ok, err := catalog.GetCluster(mb.groups.Control.Local)
	if err != nil || !ok {
		return false, err
	}
	if mb.cfg.Shards != 0 && mb.cfg.Shards != cluster.Shards {
		return false, fmt.Errorf("%w: it has %d, the configuration says shards %d", apierr.ErrShardCount, cluster.Shards, mb.cfg.Shards)
	}
	if known := mb.proc.Incarnation.Load(); known != 0 && known != cluster.Incarnation {
		return false, fmt.Errorf("%w: the data directory is of cluster %016x, its control group of %016x", catalog.ErrForeignState, known, cluster.Incarnation)
	}
	if err := mb.store.SetNode(mb.cfg.NodeID, cluster.Incarnation); err != nil {
		return false, err
	}
	mb.proc.Incarnation.Store(cluster.Incarnation)
	mb.groups.SetCluster(cluster)
	return true, nil
}
