package plan_test

import (
	"strings"
	"testing"

	"github.com/sealane/sealane/controlops"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/catalog/plan"
)

// checkOpensWithEnoughVoters fails if a step opens a shard that has fewer voters than an open shard keeps.
func (w *world) checkOpensWithEnoughVoters(v *plan.View, s *plan.Step) {
	if s.Kind != plan.Found {
		return
	}
	firstNew := v.Cluster.OpenShards() + 1
	for _, added := range v.Placements[firstNew:] {
		for _, open := range v.Placements[1:firstNew] {
			if added.Count(catalog.ReplicaVoter) < lastingVoters(v, &open) {
				w.fatalf("group %d opens with fewer voters than group %d:\n%s", added.Group, open.Group, w.describe())
			}
		}
	}
}

// lastingVoters counts a shard's voters, without those that it has only during a change of its members.
func lastingVoters(v *plan.View, p *catalog.Placement) int {
	voters := 0
	for _, r := range p.Replicas {
		if r.State == catalog.ReplicaVoter && !leaves(v, r.ID) {
			voters++
		}
	}
	if voters == 2 && p.Whole {
		return 2
	}
	return catalog.Voters(voters, int(v.Cluster.ReplicationFactor))
}

// orderFor carries out an operation on a node. A dead node is removed as gone.
func (c *chaos) orderFor(kind catalog.OperationKind, node string) {
	p := catalog.OperationParams{Node: node, Gone: !c.node(node).alive}
	hash := catalog.OperationHash(kind, p, "")
	err := c.propose(&catalog.RegisterOperation{ID: kind.String() + node, Hash: hash, Kind: kind, Params: p})
	must(c.t, err)
	c.settle()
}

// provideNodes gives new shards the nodes that they may wait for: the drained ones, and a third one.
func (c *chaos) provideNodes() {
	// The states are read again for each node, because an activation can let the removal of another node finish.
	for i := range c.view().Nodes {
		if n := c.view().Nodes[i]; n.State == catalog.NodeDraining {
			c.orderFor(controlops.ActivateNode, n.ID)
		}
	}
	members := 0
	for _, n := range c.view().Nodes {
		if n.State == catalog.NodeRemoved {
			c.node(n.ID).alive = false // join bounds the number of running nodes
			continue
		}
		members++
	}
	if members == 2 && len(c.view().Operations) > 0 {
		c.join()
		c.settle()
	}
}

// expectWait requires that only the first shard is open, and that the operation gives the reason.
func (c *chaos) expectWait(reason string) {
	c.t.Helper()
	c.settle()
	v := c.view()
	if v.Cluster.OpenShards() != 1 || !strings.Contains(v.Operations[0].Targets[0].Detail, reason) {
		c.fatalf("the growth does not wait with %q:\n%s", reason, c.describe())
	}
}

func (c *chaos) expectOpen(shards uint32) {
	c.t.Helper()
	c.settle()
	c.good()
	if cluster := c.view().Cluster; cluster.OpenShards() != shards {
		c.fatalf("%d shards are open, want %d", cluster.OpenShards(), shards)
	}
}

// The cluster is held at apply version 11, the first that can grow.
func TestGrowthWaitsForADrainedNode(t *testing.T) {
	for _, replicas := range []int{3, 5} {
		c := &chaos{world: newWorldOf(t, 1, replicas, 1, uint32(replicas))}
		raise := &catalog.RaiseVersion{To: 11}
		for _, n := range c.nodes {
			raise.Confirmed = append(raise.Confirmed, n.replica)
		}
		must(t, c.propose(raise))
		c.settle()
		c.orderFor(controlops.DrainNode, "n3")
		c.order(controlops.AddShards, 3)
		c.expectWait("activate node n3")
		c.orderFor(controlops.ActivateNode, "n3")
		c.expectOpen(3)
	}
}

func TestGrowthWaitsForTheSuccessorOfARemovedNode(t *testing.T) {
	c := zonedWorld(t, 1, 3, 1, 3)
	c.settle()
	c.kill(c.node("n3"))
	c.order(controlops.AddShards, 3)
	c.expectWait("n3 does not answer")
	c.orderFor(controlops.RemoveNode, "n3")
	c.expectWait("add a node")
	c.join()
	c.expectOpen(3)
}

func TestGrowthNeedsNoMoreVotersThanOtherShardsHave(t *testing.T) {
	for _, size := range []struct{ nodes, replicas int }{{1, 3}, {2, 3}, {4, 3}, {1, 5}, {4, 5}, {6, 5}} {
		c := zonedWorld(t, 1, size.nodes, 1, uint32(size.replicas))
		c.settle()
		if size.nodes > 1 {
			c.orderFor(controlops.DrainNode, "n2")
		}
		c.order(controlops.AddShards, 3)
		c.expectOpen(3)
	}
}

// Release 0.11 founded shards with one voter while one of three nodes was drained, and may have opened them.
func TestShardsFoundedWithOneVoterGetTheOthers(t *testing.T) {
	for _, opened := range []bool{false, true} {
		c := zonedWorld(t, 1, 3, 1, 3)
		c.settle()
		c.orderFor(controlops.DrainNode, "n3")
		c.order(controlops.AddShards, 2)
		must(t, c.propose(&catalog.FoundShards{From: 1, Voters: [][]string{{c.node("n1").replica}}}))
		c.addGroups()
		if !opened {
			c.expectWait("activate node n3")
		} else if err := c.propose(&catalog.FoundShards{From: 2}); err != nil {
			t.Fatal(err)
		}
		c.orderFor(controlops.ActivateNode, "n3")
		c.expectOpen(2)
	}
}
