package catalog

import (
	"fmt"
	"slices"

	"github.com/sealane/sealane/controlops"
	"github.com/sealane/sealane/policy"
)

// A cluster grows in two ways, each through an operation.
//
// AddShards only records the number that is wanted. The planner then proposes FoundShards for a few shards at a time,
// because only the planner knows which nodes are alive. A new shard takes definitions once it has had a leader. Nothing
// that is stored ever moves to another shard.
//
// SetReplicas changes Cluster.ReplicationFactor when it is registered, and the planner adds or removes the voters.

// ShardLimit bounds the shards of a cluster that has grown.
const ShardLimit = 256

// FoundShards opens the shards that were added so far to new definitions, and adds more shards, which are not open yet.
type FoundShards struct {
	// From must equal Cluster.Shards. Otherwise the verdict is ErrStale.
	From uint32
	// Voters has the replica IDs of each new shard's first voters. The first of them is the preferred leader.
	Voters [][]string
}

// Seed describes the first log entry of an added shard, from which each of its founders computes the same first state.
// The shard therefore never applies a command at an older apply version than the rest of the cluster.
type Seed struct {
	Index        uint64      `json:"index"`
	At           policy.Time `json:"at"`
	ApplyVersion uint32      `json:"apply_version"`
}

// firstSeedIndex is not 1, because Raft would try to send a new replica the entry at index 1, which no log holds. From
// any later index on, it sends the state.
const firstSeedIndex = 2

// BlocksGrowth reports whether no shard may be added while the operation is open. These operations must reach every
// shard, and know only those that the cluster had when they began.
func (o Operation) BlocksGrowth() bool {
	kinds := []OperationKind{controlops.RemoveNode, controlops.RotateKeys, controlops.ResetClock, controlops.Erase}
	return slices.Contains(kinds, o.Kind)
}

func (c *FoundShards) apply(st State, m *meta) (Result, error) {
	cluster, _, err := GetCluster(st)
	if err != nil {
		return Result{}, err
	}
	if verdict, err := c.check(st, &cluster); verdict != nil || err != nil {
		return Result{Err: verdict}, err
	}
	seed := &Seed{Index: firstSeedIndex, At: m.Clock, ApplyVersion: cluster.ApplyVersion}
	if n := len(cluster.Restores); n > 0 {
		// The cluster that was backed up may have added a shard with the same number, and used its first indexes.
		seed.Index = cluster.Restores[n-1].First
	}
	for _, voters := range c.Voters {
		cluster.GrownFrom = cluster.FoundingShards()
		cluster.Shards++
		p := Placement{Group: cluster.Shards, Leader: NodeOf(voters[0]), Version: 1, Changed: m.index, Seed: seed}
		p.Founding = slices.Sorted(slices.Values(voters))
		for _, id := range p.Founding {
			p.Replicas = append(p.Replicas, PlacedReplica{ID: id, State: ReplicaVoter})
		}
		p.updateWhole()
		if err := savePlacement(st, p); err != nil {
			return Result{}, err
		}
	}
	cluster.Unopened = uint32(len(c.Voters))
	return Result{Changed: true}, put(st, []byte{keyCluster}, cluster)
}

func (c *FoundShards) check(r Reader, cluster *Cluster) (verdict, err error) {
	if c.From != cluster.Shards {
		return fmt.Errorf("%w: the cluster has %d shards", ErrStale, cluster.Shards), nil
	}
	if len(c.Voters) == 0 {
		return nil, nil
	}
	if int(cluster.Shards)+len(c.Voters) > ShardLimit {
		return fmt.Errorf("%w: a cluster has at most %d shards", ErrInvalid, ShardLimit), nil
	}
	open, err := OpenOperations(r)
	if err != nil {
		return nil, err
	}
	if i := slices.IndexFunc(open, Operation.BlocksGrowth); i >= 0 {
		return fmt.Errorf("%w: an operation %s is open", ErrStale, open[i].Kind), nil
	}
	for i, voters := range c.Voters {
		if verdict, err := checkFirstVoters(r, c.From+1+uint32(i), voters); verdict != nil || err != nil {
			return verdict, err
		}
	}
	return nil, nil
}

func checkFirstVoters(r Reader, group uint32, voters []string) (verdict, err error) {
	distinct := slices.Compact(slices.Sorted(slices.Values(voters)))
	if n := len(voters); n%2 == 0 || n > MaxReplicationFactor || len(distinct) != n {
		return fmt.Errorf("%w: %s needs an odd number of different voters, up to %d", ErrInvalid, GroupName(group),
			MaxReplicationFactor), nil
	}
	for _, id := range voters {
		refusal, err := whyNotPlace(r, &Placement{Group: group}, id)
		if err != nil {
			return nil, err
		}
		if refusal != "" {
			return fmt.Errorf("%w: %s: %s", ErrStale, GroupName(group), refusal), nil
		}
	}
	return nil, nil
}

// checkCount refuses the number of shards or of replicas that an operation asks for.
func checkCount(r Reader, kind OperationKind, count uint32) (verdict, err error) {
	cluster, _, err := GetCluster(r)
	switch {
	case err != nil:
		return nil, err
	case kind == controlops.AddShards && (count < cluster.Shards || count > ShardLimit):
		return fmt.Errorf("%w: add_shards.to is %d, want %d to %d: shards are never removed", ErrInvalid, count,
			cluster.Shards, ShardLimit), nil
	case kind == controlops.SetReplicas && count != DefaultReplicationFactor && count != MaxReplicationFactor:
		return fmt.Errorf("%w: set_replicas.replicas is %d, want %d or %d", ErrInvalid, count,
			DefaultReplicationFactor, MaxReplicationFactor), nil
	}
	return nil, nil
}

func setReplicas(st State, count uint32) error {
	cluster, _, err := GetCluster(st)
	if err != nil {
		return err
	}
	cluster.ReplicationFactor = count
	cluster.ReplicasSet = true
	return put(st, []byte{keyCluster}, cluster)
}
