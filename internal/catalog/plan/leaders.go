package plan

import (
	"github.com/sealane/sealane/controlops"
	"github.com/sealane/sealane/internal/catalog"
)

// balanceLeaders moves a group's leadership off a node that should not lead, and otherwise balances the leaderships of
// shards. Each shard has a preferred leader. The preferences are balanced over the nodes, and leadership follows the
// preference where it can. While a preferred node is unreachable, its shards' leaderships are spread over the reachable
// nodes, and they move back later.
func (c *cluster) balanceLeaders(g *group) {
	// A quarantined leader that runs Sealane's first release does not step down by itself, so the planner must move the
	// leadership.
	if g.quarantined(g.replica) {
		c.handOver(g, true, "its leader is quarantined")
		return
	}
	if why := c.whyNotLead(g, g.leaderNode); why != "" {
		c.handOver(g, false, "its leader's node "+why)
		return
	}
	if g.Group == catalog.ControlGroup {
		return
	}
	if !c.transferRequested(g) && c.balancePreference(g) {
		return
	}
	preferred := c.node(g.Leader)
	if preferred != nil && c.shouldLead(g, preferred) {
		if preferred != g.leaderNode && c.steady(preferred) {
			c.transfer(g, preferred, "its node is the preferred leader")
		}
		return
	}
	best := c.leastLeading(g)
	if best != nil && c.steady(best) && g.leaderNode.leads-best.leads >= 2 {
		c.transfer(g, best, "its node leads fewer shards than "+g.leaderNode.ID)
	}
}

// transferRequested reports whether an open transfer_leadership operation is working on the group. The group's
// preferred leader is not rebalanced until that operation ends.
func (c *cluster) transferRequested(g *group) bool {
	for i := range c.v.Operations {
		o := &c.v.Operations[i]
		t := o.Target(g.Group)
		if o.Kind == controlops.TransferLeadership && !o.State.Done() && t != nil && !t.State.Done() {
			return true
		}
	}
	return false
}

// inService reports whether a node may lead and take replicas at all: it is ACTIVE, and is neither leaving nor about to
// stop.
func inService(n *node) bool {
	return n.State == catalog.NodeActive && !n.leaving && !(n.view != nil && n.view.Draining)
}

// whyNotLead returns the reason why a node should not lead a group, or "" if the node may lead. It is the only place
// that decides this. A leader that should not lead still stays until another node can take over, so no group is left
// without a leader.
func (c *cluster) whyNotLead(g *group, n *node) string {
	switch {
	case !inService(n):
		return "is draining"
	case c.shortOfSpace(g, n):
		return "has a low disk"
	case n.view != nil && n.view.Unfit != "":
		return "has the fault " + n.view.Unfit
	}
	return ""
}

// canLead reports whether a node holds a voter that could take over now and is allowed to.
func (c *cluster) canLead(g *group, n *node) bool {
	return c.whyNotLead(g, n) == "" && c.couldLead(g, n)
}

// shouldLead is like canLead, but also passes over a node that was recently unfit or may soon be (Resting), unless that
// node already leads the group. The planner uses it for its own choices. An operator may still transfer a leadership to
// a resting node.
func (c *cluster) shouldLead(g *group, n *node) bool {
	return c.canLead(g, n) && (n == g.leaderNode || !n.view.Resting)
}

// shortOfSpace reports whether a node's disk is low while a majority of the shard's voters has enough space. Such a
// node should not lead, because a follower can stop storing entries and a leader cannot. If most disks are low, a
// change of leader would gain nothing.
func (c *cluster) shortOfSpace(g *group, n *node) bool {
	if g.Group == catalog.ControlGroup || n.view == nil || !n.view.DiskLow {
		return false
	}
	withSpace := 0
	for _, r := range g.Replicas {
		holder := c.holder(r.ID)
		if r.State == catalog.ReplicaVoter && holder != nil && holder.reachable() && !holder.view.DiskLow {
			withSpace++
		}
	}
	return 2*withSpace > g.Count(catalog.ReplicaVoter)
}

// couldLead reports whether a node holds a voter that is able to take over now, whether or not whyNotLead objects.
func (c *cluster) couldLead(g *group, n *node) bool {
	_, votes := g.member(n.Replica)
	return !n.leaving && votes && g.State(n.Replica) == catalog.ReplicaVoter &&
		(n == g.leaderNode || c.caughtUp(g, n.Replica))
}

// balancePreference plans a new preferred leader for a shard if the recorded node is no longer eligible, or is the
// preferred leader of at least two more shards than another eligible node. It reports whether it planned a step.
func (c *cluster) balancePreference(g *group) bool {
	var best *node
	for _, n := range c.nodes {
		if !inService(n) || !n.reachable() || g.State(n.Replica) != catalog.ReplicaVoter {
			continue
		}
		if best == nil || n.preferred < best.preferred || n.preferred == best.preferred && n == g.leaderNode {
			best = n
		}
	}
	if best == nil || best.ID == g.Leader {
		return false
	}
	now := c.node(g.Leader)
	valid := now != nil && now.State == catalog.NodeActive && !now.leaving &&
		g.State(now.Replica) == catalog.ReplicaVoter
	if valid && (now.preferred-best.preferred < 2 || !c.steady(best)) {
		return false
	}
	why := "it has none that can lead"
	if valid {
		why = "its node is preferred by fewer shards than " + now.ID
	}
	if !c.preferLeader(g, best, "", why) {
		return false
	}
	best.preferred++
	if now != nil {
		now.preferred--
	}
	return true
}

func (c *cluster) preferLeader(g *group, n *node, operation, why string) bool {
	return c.emit(Step{
		Kind: Prefer, Group: g.Group, Node: n.ID, Replica: n.Replica, Operation: operation, Why: why,
		Command: &catalog.PreferLeader{Group: g.Group, ExpectVersion: g.Version, Node: n.ID},
	})
}

// leastLeading returns the node that leads the fewest shards among the nodes that should take over the group, or nil if
// there is no such node.
func (c *cluster) leastLeading(g *group) (best *node) {
	for _, n := range c.nodes {
		if n != g.leaderNode && c.shouldLead(g, n) && (best == nil || n.leads < best.leads) {
			best = n
		}
	}
	return best
}

// handOver moves the leadership off a replica that must not keep it. It tries the preferred leader first, then the node
// that leads the fewest shards, and then a resting node. With force, the last choice is any node that is able to lead,
// even if whyNotLead objects.
func (c *cluster) handOver(g *group, force bool, why string) {
	if n := c.node(g.Leader); n != nil && n != g.leaderNode && c.shouldLead(g, n) {
		c.transfer(g, n, why)
		return
	}
	if n := c.leastLeading(g); n != nil {
		c.transfer(g, n, why)
		return
	}
	for _, n := range c.nodes {
		if n != g.leaderNode && c.couldLead(g, n) && (force || c.whyNotLead(g, n) == "") {
			c.transfer(g, n, why)
			return
		}
	}
}

// transfer plans a leadership transfer, unless the group had a transfer within transferPause. It reports whether it
// planned the step.
func (c *cluster) transfer(g *group, to *node, why string) bool {
	// A node takes part in only one transfer at a time. A leader with a fault is exempt, because its shards suffer
	// while they wait and each of its transfers may be slow.
	if (c.inTransfer[g.leaderNode.ID] || c.inTransfer[to.ID]) && g.leaderNode.view.Unfit == "" {
		return false
	}
	for _, t := range c.v.Transfers {
		if t.Group == g.Group && c.v.Now.Sub(t.At) < transferPause {
			return false
		}
	}
	if !c.change(g, TransferTo, to.Replica, why) {
		return false
	}
	c.inTransfer[g.leaderNode.ID] = true
	c.inTransfer[to.ID] = true
	g.leaderNode.leads--
	to.leads++
	return true
}
