package catalog

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/sealane/sealane/policy"
)

// ErrNotFounded means that FoundCluster has not been applied, so no node can be recorded yet.
var ErrNotFounded = errors.New("catalog: cluster is not founded")

// Bounds of a cluster.
const (
	// MaxNodes bounds the nodes of a cluster that are not REMOVED.
	MaxNodes = 64
	// DefaultReplicationFactor is the number of voters per shard if the founding command gives none.
	DefaultReplicationFactor = 3
	// MaxReplicationFactor bounds the voters of a shard.
	MaxReplicationFactor = 5
	// ControlVoters is the number of voters that the control group should have at least; see Cluster.VotersOf. Every
	// other node holds a learner of that group.
	ControlVoters = 3
	// ControlGroup is the control group's number; shard i is group i+1.
	ControlGroup = 0
)

// GroupName returns a Raft group's display name, which uses the shard number rather than the group number.
func GroupName(group uint32) string {
	if group == ControlGroup {
		return "the control group"
	}
	return fmt.Sprintf("shard %d", group-1)
}

// FoundCluster bootstraps the cluster: it sets the incarnation, the number of shards and the first nodes. It is the
// first command of the log. A repeated FoundCluster must have the same incarnation and number of shards, and then
// changes nothing, even if its founders differ.
type FoundCluster struct {
	Incarnation uint64
	Shards      uint32
	// ReplicationFactor is the desired number of voters of a shard: an odd number from 1 to MaxReplicationFactor, or 0
	// for DefaultReplicationFactor. While the cluster has too few nodes a shard has fewer voters, and it gains voters
	// as nodes join.
	ReplicationFactor uint32
	// Founders are the initial nodes, at most MaxNodes. Apply sets their State and RegisteredAt and computes the
	// initial placements from them. The list is empty only in logs that predate multi-node support; such a cluster has
	// no nodes and no placements.
	Founders []Node
}

// Cluster is the cluster-wide record that FoundCluster creates.
type Cluster struct {
	Incarnation uint64      `json:"incarnation"`
	Shards      uint32      `json:"shards"`
	FoundedAt   policy.Time `json:"founded_at"`
	// ReplicationFactor is 0 in a cluster without founders.
	ReplicationFactor uint32 `json:"replication_factor,omitempty"`
	// Restores lists the restores from backups that this cluster descends from, oldest first.
	Restores []Restored `json:"restores,omitempty"`
	// AwaitsResume means that the cluster was restored and has sent nothing since. The first resume_cluster operation
	// clears it permanently.
	AwaitsResume bool `json:"paused,omitempty"`
	// ApplyVersion selects the rules by which the control group applies its log. Zero means 7.
	ApplyVersion uint32 `json:"apply_version,omitempty"`
	// FeatureVersion is the apply version that every Raft group has reached, so API calls may use that version's
	// features. Zero means 7.
	FeatureVersion uint32 `json:"feature_version,omitempty"`

	// The fields below are from apply version 11. GrownFrom is the number of shards with which the cluster was founded.
	// It is 0 until shards are added.
	GrownFrom uint32 `json:"grown_from,omitempty"`
	// Unopened counts the shards with the highest numbers that take no definitions yet; see FoundShards.
	Unopened uint32 `json:"unopened,omitempty"`
	// ReplicasSet means that a set_replicas operation has chosen ReplicationFactor.
	ReplicasSet bool `json:"replicas_set,omitempty"`

	// Pauses tracks which shards have the current Pause records, from apply version 13.
	Pauses Pauses `json:"pauses,omitzero"`
	// UpgradedAt is when the cluster reached apply version 14. It is 0 if the cluster had no definition by then.
	UpgradedAt policy.Time `json:"upgraded_at,omitempty"`
}

// FoundingShards returns the number of shards with which the cluster was founded. It places every definition that does
// not record its shards.
func (c *Cluster) FoundingShards() uint32 { return cmp.Or(c.GrownFrom, c.Shards) }

// OpenShards returns the number of shards that take new definitions.
func (c *Cluster) OpenShards() uint32 { return c.Shards - c.Unopened }

// VotersOf returns how many voters a group should have if the cluster has enough nodes.
func (c *Cluster) VotersOf(group uint32) int {
	if group == ControlGroup {
		return max(ControlVoters, int(c.ReplicationFactor))
	}
	return int(c.ReplicationFactor)
}

// GetCluster reads the cluster record; ok is false before the cluster is founded.
func GetCluster(r Reader) (Cluster, bool, error) { return get[Cluster](r, []byte{keyCluster}) }

func (c *FoundCluster) apply(st State, m *meta) (Result, error) {
	have, ok, err := GetCluster(st)
	if err != nil {
		return Result{}, err
	}
	if ok {
		if have.Incarnation != c.Incarnation || have.FoundingShards() != c.Shards {
			return Result{
				Err: fmt.Errorf("%w: incarnation %016x with %d shards", ErrForeignState, have.Incarnation, have.Shards),
			}, nil
		}
		return Result{}, nil
	}
	next := Cluster{Incarnation: c.Incarnation, Shards: c.Shards, FoundedAt: m.Clock}
	if len(c.Founders) > 0 {
		if err := checkFounders(c); err != nil {
			return Result{Err: err}, nil
		}
		next.ReplicationFactor = c.ReplicationFactor
		next.ReplicationFactor = cmp.Or(next.ReplicationFactor, DefaultReplicationFactor)
		if err := saveFounders(st, m, next, c.Founders); err != nil {
			return Result{}, err
		}
	}
	return Result{Changed: true}, put(st, []byte{keyCluster}, next)
}

func checkFounders(c *FoundCluster) error {
	switch {
	case len(c.Founders) > MaxNodes:
		return fmt.Errorf("%w: %d founders, the limit is %d", ErrTooManyNodes, len(c.Founders), MaxNodes)
	case c.ReplicationFactor > MaxReplicationFactor || c.ReplicationFactor%2 == 0 && c.ReplicationFactor != 0:
		return fmt.Errorf("%w: replication factor is %d, must be odd, from 1 to %d", ErrInvalid, c.ReplicationFactor,
			MaxReplicationFactor)
	}
	for i := range c.Founders {
		if err := c.Founders[i].check(); err != nil {
			return err
		}
		for j := range i {
			if c.Founders[i].ID == c.Founders[j].ID {
				return fmt.Errorf("%w: founder %q is named twice", ErrInvalid, c.Founders[i].ID)
			}
		}
	}
	return nil
}

// saveFounders stores the cluster's first nodes and the initial placement of every group.
func saveFounders(st State, m *meta, c Cluster, founders []Node) error {
	replicas := make([]string, 0, len(founders))
	for _, n := range founders {
		n.State = NodeActive
		n.RegisteredAt = m.Clock
		n.RemovedAt = 0
		// A cluster begins at the oldest apply version, which stores neither zones nor member keys. A founder
		// registers both later.
		n.Zone = ""
		n.Key = ""
		if err := saveNode(st, n); err != nil {
			return err
		}
		replicas = append(replicas, n.Replica)
	}
	for _, p := range FoundingPlacements(replicas, c.Shards, c.ReplicationFactor) {
		p.Changed = m.index
		if err := savePlacement(st, p); err != nil {
			return err
		}
	}
	return nil
}
