package plan

import (
	"slices"
	"time"

	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/policy"
)

// Check is the outcome of one comparison of the digests of a Raft group's replicas. Every replica keeps and reports the
// newest Check that it has received. The Check is kept outside the replicated state, because that state may be exactly
// what is wrong, and because apply version 7 has no command to store it.
type Check struct {
	// Index is the log index at which the digests were taken, and orders the checks of a group. It is 0 if the group
	// was never checked.
	Index uint64
	At    policy.Time
	// FeatureVersion is the cluster's feature version at the time when the comparison began.
	FeatureVersion uint32
	// Quarantined are the replicas that differed from the majority and have not been found equal to it since.
	Quarantined []string
	// NoMajority means that the replicas differ, and that no majority agrees on which state is right.
	NoMajority bool
	// Missed are the members that gave no digest.
	Missed []string
}

// Mismatch reports whether the group's replicas are known to differ.
func (k Check) Mismatch() bool { return k.NoMajority || len(k.Quarantined) > 0 }

// LastCheck returns the newest comparison of a Raft group's digests that any node reports.
func (v *View) LastCheck(group uint32) (last Check) {
	for i := range v.Observed {
		for j := range v.Observed[i].Groups {
			if g := &v.Observed[i].Groups[j]; g.Group == group && g.Check.Index > last.Index {
				last = g.Check
			}
		}
	}
	return last
}

// ComparisonInterval returns the time between two comparisons of a group whose largest replica has a size. A negative
// setting lets it follow that size, because a comparison reads the whole state, of which little is new in a large one.
func ComparisonInterval(setting time.Duration, stateBytes uint64) time.Duration {
	const bytesPerDay, mostDays = 64 << 20, 7
	if setting >= 0 {
		return setting
	}
	return time.Duration(min(max(stateBytes/bytesPerDay, 1), mostDays)) * 24 * time.Hour
}

// StateBytes returns the size of a group's largest replica.
func (v *View) StateBytes(group uint32) (most uint64) {
	for i := range v.Observed {
		for j := range v.Observed[i].Groups {
			if g := &v.Observed[i].Groups[j]; g.Group == group {
				most = max(most, g.Bytes)
			}
		}
	}
	return most
}

// Comparisons returns a CompareDigests step for each group that has a leader, and either several members or a mismatch
// to clear. The steps belong to no operation, and the caller decides when to run them.
//
// While new replicas are being filled, only groups with a mismatch are compared. A comparison would slow the nodes that
// fill the replicas, and would have to be repeated for the new members.
func Comparisons(v *View) (steps []Step) {
	c := newCluster(v)
	filling := slices.ContainsFunc(c.groups, c.fillsReplica)
	for _, g := range c.groups {
		if g.leader != nil && (len(g.leader.Members) > 1 && !filling || g.check.Mismatch()) {
			steps = append(steps, c.longStep(g, CompareDigests))
		}
	}
	return steps
}

// fillsReplica reports whether a group's leader is giving a running replica its first state.
func (c *cluster) fillsReplica(g *group) bool {
	return g.leader != nil && slices.ContainsFunc(g.Replicas, func(r catalog.PlacedReplica) bool {
		n := c.holder(r.ID)
		return r.State.Live() && c.alive(g, r.ID) && !n.view.DiskLow && n.viewOf(g.Group).Applied == 0
	})
}

func (g *group) quarantined(replica string) bool {
	return slices.Contains(g.check.Quarantined, replica)
}

// longStep builds a long-running step, such as a snapshot or a comparison of digests, for a group that has a leader.
// The step lists the group's members, and which of them are alive.
func (c *cluster) longStep(g *group, kind StepKind) Step {
	s := Step{
		Kind:           kind,
		Group:          g.Group,
		Leader:         g.leaderNode.ID,
		Node:           g.leaderNode.ID,
		Members:        g.leader.Members,
		LastCheck:      g.check,
		FeatureVersion: c.v.Cluster.FeatureVersion,
	}
	for _, m := range g.leader.Members {
		if c.alive(g, m.Replica) {
			s.Alive = append(s.Alive, m.Replica)
		}
	}
	return s
}

// mayRepair reports whether the repair operation o may work on the group now. Groups with a known fault are repaired
// first, and the other groups wait for them.
func (c *cluster) mayRepair(o *catalog.Operation, g *group) bool {
	return c.needsRepair(g) || !slices.ContainsFunc(o.Targets, func(t catalog.OperationTarget) bool {
		other := c.group(t.Group)
		return !t.State.Done() && other != nil && other.leader != nil && c.needsRepair(other)
	})
}

func (c *cluster) needsRepair(g *group) bool { return g.check.Mismatch() || len(c.stopped(g)) > 0 }

// stopped returns the replicas that have stopped at an entry that they cannot apply.
func (c *cluster) stopped(g *group) (replicas []string) {
	for _, n := range c.nodes {
		if v := n.viewOf(g.Group); v != nil && v.FailedAt > 0 {
			replicas = append(replicas, n.Replica)
		}
	}
	return replicas
}

// hasFailed reports whether a group has no leader, and at least half of its voters cannot apply a log entry.
func (c *cluster) hasFailed(g *group) bool {
	voters := slices.DeleteFunc(c.stopped(g), func(id string) bool { return g.State(id) != catalog.ReplicaVoter })
	return g.leader == nil && len(voters) > 0 && 2*len(voters) >= g.Count(catalog.ReplicaVoter)
}
