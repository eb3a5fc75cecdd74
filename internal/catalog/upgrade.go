package catalog

import (
	"errors"
	"fmt"
	"slices"

	"github.com/sealane/sealane/internal/rules"
)

// ErrUpgradeRequired means that a command needs a newer apply version than the cluster has, or that a node runs a
// binary that is too old for the cluster. The text says which.
var ErrUpgradeRequired = errors.New("catalog: upgrade required")

// RaiseVersion raises the control group's apply version, with effect from the next command. It never lowers the
// version. A binary that does not know this command stops at it, so propose it only after every member has confirmed
// support.
type RaiseVersion struct {
	To uint32
	// Confirmed are the replica IDs that confirmed support for To. If a member that is not REMOVED is missing, for
	// example because it joined in the meantime, the verdict is ErrStale.
	Confirmed []string
}

// OpenFeatures records that every shard has reached an apply version, so that calls may use its features. It never
// lowers the feature version. A version that the control group has not reached yet is refused with ErrStale.
type OpenFeatures struct{ Version uint32 }

// supported returns an error, which stops the control group, if this build does not implement the apply version v.
func supported(v rules.Version) error {
	if v > rules.Newest {
		return fmt.Errorf("%w: apply version %d, this build supports up to %d", ErrUnknownCommand, v, rules.Newest)
	}
	return nil
}

func (c *RaiseVersion) apply(st State, m *meta) (Result, error) {
	to := rules.Version(c.To)
	if err := supported(to); err != nil {
		return Result{}, err
	}
	cluster, ok, err := GetCluster(st)
	if err != nil {
		return Result{}, err
	}
	if !ok {
		return Result{Err: ErrNotFounded}, nil
	}
	if to <= m.version {
		return Result{}, nil
	}
	nodes, err := Nodes(st)
	if err != nil {
		return Result{}, err
	}
	for _, n := range nodes {
		if n.State != NodeRemoved && !slices.Contains(c.Confirmed, n.Replica) {
			return Result{Err: fmt.Errorf("%w: node %s has not confirmed apply version %d", ErrStale, n.ID, to)}, nil
		}
	}
	// Existing definitions are missing from the cleanup indexes, so IndexDefinitions must add them.
	if m.Destinations > 0 && to.Has(rules.DefinitionCleanup) && !m.version.Has(rules.DefinitionCleanup) {
		m.IndexFrom = string([]byte{keyNewest})
	}
	if to.Has(rules.ShardIndex) && !m.version.Has(rules.ShardIndex) {
		m.beginShardIndex()
	}
	if m.Destinations > 0 && to.Has(rules.BackupDefaults) && !m.version.Has(rules.BackupDefaults) {
		cluster.UpgradedAt = m.Clock
	}
	cluster.ApplyVersion = c.To
	m.version = to
	return Result{Changed: true}, put(st, []byte{keyCluster}, cluster)
}

func (c *OpenFeatures) apply(st State, m *meta) (Result, error) {
	cluster, ok, err := GetCluster(st)
	switch v := rules.Version(c.Version); {
	case err != nil:
		return Result{}, err
	case !ok:
		return Result{Err: ErrNotFounded}, nil
	case v > m.version:
		return Result{Err: fmt.Errorf("%w: feature version %d is above apply version %d", ErrStale, v, m.version)}, nil
	case v <= rules.Stored(cluster.FeatureVersion):
		return Result{}, nil
	}
	cluster.FeatureVersion = c.Version
	return Result{Changed: true}, put(st, []byte{keyCluster}, cluster)
}

// checkSupports refuses a node whose binary is too old to apply the cluster's log.
func (n *Node) checkSupports(v rules.Version) error {
	if v.Has(rules.MembersSupportVersion) && n.LogVersion < v.LogVersion() {
		return fmt.Errorf("%w: the cluster is at apply version %d, which the binary of node %s does not support",
			ErrUpgradeRequired, v, n.ID)
	}
	return nil
}

// checkAvailable refuses a kind of operation that the apply version does not have.
func checkAvailable(k OperationKind, v rules.Version) error {
	if rule := k.Rule(); !v.Has(rule) {
		return fmt.Errorf("%w: %s needs apply version %d, the cluster is at %d", ErrUpgradeRequired, k, rule, v)
	}
	return nil
}

func (m *meta) requireOnboarding() error {
	if m.version.Has(rules.Onboarding) {
		return nil
	}
	return fmt.Errorf("%w: the command needs apply version %d, the cluster is at %d", ErrUpgradeRequired,
		rules.Onboarding, m.version)
}
