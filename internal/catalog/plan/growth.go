package plan

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/sealane/sealane/internal/catalog"
)

// foundAtOnce bounds the shards that are founded in one step, and so the elections that run at the same time.
const foundAtOnce = 16

// addShards founds the next shards of an add_shards operation, once those of its last step are open.
func (c *cluster) addShards(o *catalog.Operation) {
	t, have := o.Targets[0], &c.v.Cluster
	switch {
	case t.State.Done():
		return
	case have.OpenShards() >= o.Params.Count:
		c.advance(o, done(t), "every shard is open")
		return
	}
	var voters [][]string
	var obstacle string
	if have.Unopened == 0 {
		voters, obstacle = c.nextShards(min(o.Params.Count-have.Shards, foundAtOnce))
	} else if c.unopenedLackVoters() {
		obstacle = cmp.Or(c.tooFewNodes(), c.awaitedNode(), "; waiting for the new shards to get all their voters")
	}
	progress := fmt.Sprintf("%d of %d shards are open%s", have.OpenShards(), o.Params.Count, obstacle)
	if !c.advance(o, working(t, progress), "shards are being added") && len(voters) > 0 {
		c.found(voters, "operation "+o.ID)
	}
}

// nextShards chooses the first voters of up to count new shards. If it can found none, obstacle says why.
func (c *cluster) nextShards(count uint32) (voters [][]string, obstacle string) {
	if i := slices.IndexFunc(c.v.Operations, catalog.Operation.BlocksGrowth); i >= 0 {
		return nil, fmt.Sprintf("; waiting for an operation %s to end", c.v.Operations[i].Kind)
	}
	if shortage := c.tooFewNodes(); shortage != "" {
		return nil, shortage
	}
	for i := range count {
		chosen := c.firstVoters(&group{Group: c.v.Cluster.Shards + 1 + i})
		if chosen == nil {
			break
		}
		voters = append(voters, chosen)
	}
	if len(voters) == 0 {
		return nil, cmp.Or(c.awaitedNode(), "; waiting for nodes that are filling replicas")
	}
	return voters, ""
}

// votersToOpen returns how many voters a new shard needs: the most that any open shard should have.
//
// That number cannot be derived from the count of ACTIVE nodes. An open shard keeps its voter on a drained node, but a
// new shard cannot get one there. When three nodes become two, an open shard keeps two voters, but a new one gets one.
func (c *cluster) votersToOpen() (most int) {
	for _, g := range c.groups {
		if g.Group != catalog.ControlGroup && g.Group <= c.v.Cluster.OpenShards() {
			_, votes := c.wanted(g)
			most = max(most, votes)
		}
	}
	return most
}

// tooFewNodes returns advice to append to a progress text if too few nodes are ACTIVE for a new shard, or else "".
func (c *cluster) tooFewNodes() string {
	needed := c.votersToOpen()
	next := &group{Group: c.v.Cluster.Shards + 1}
	if _, votes := c.wanted(next); votes >= needed {
		return ""
	}
	if needed%2 == 0 {
		needed++ // a shard is founded with an odd number of voters
	}
	remedy := "add a node"
	for _, n := range c.nodes {
		if n.State == catalog.NodeDraining && !n.leaving {
			remedy = "activate node " + n.ID + ", or add a node"
			break
		}
	}
	return fmt.Sprintf("; waiting for %d ACTIVE nodes, so that new shards have as many voters as the others: %s",
		needed, remedy)
}

// unopenedLackVoters reports whether a shard that is founded but not open has too few voters. The nodes or the number
// of replicas may have changed since its founding, and release 0.11 founded such shards.
func (c *cluster) unopenedLackVoters() bool {
	needed := c.votersToOpen()
	return slices.ContainsFunc(c.groups, func(g *group) bool {
		_, voters, _ := c.tally(g)
		return g.Group > c.v.Cluster.OpenShards() && voters < needed
	})
}

// awaitedNode returns the end of a progress text that names a node which takes no replica now, or "".
func (c *cluster) awaitedNode() string {
	for _, n := range c.nodes {
		switch {
		case n.State != catalog.NodeActive:
		case !n.reachable():
			return fmt.Sprintf("; node %s does not answer", n.ID)
		case n.view.DiskLow:
			return fmt.Sprintf("; node %s is low on disk space", n.ID)
		}
	}
	return ""
}

// firstVoters chooses all voters of a new shard, with its preferred leader first, or returns nil. A shard that began
// with fewer voters would be lost with fewer nodes than the other shards.
func (c *cluster) firstVoters(g *group) (voters []string) {
	var chosen []*node
	for _, votes := c.wanted(g); len(chosen) < votes; {
		n := c.candidate(g, nil)
		if n == nil || c.awaitsBetterZone(g, n) {
			return nil
		}
		g.set(n.Replica, catalog.ReplicaVoter)
		chosen = append(chosen, n)
	}
	slices.SortStableFunc(chosen, func(a, b *node) int { return cmp.Compare(a.preferred, b.preferred) })
	chosen[0].preferred++
	for _, n := range chosen {
		n.replicas++
		voters = append(voters, n.Replica)
	}
	return voters
}

// openShards opens the newest shards to definitions once they all have leaders, enough voters and the pauses. It
// needs no operation, so a cancelled operation or a restore leaves no shard unused.
func (c *cluster) openShards() {
	have := &c.v.Cluster
	if have.Unopened == 0 || c.unopenedLackVoters() || have.PausesPending() {
		return
	}
	for number := have.OpenShards() + 1; number <= have.Shards; number++ {
		if g := c.group(number); g == nil || g.leader == nil {
			return
		}
	}
	c.found(nil, "the new shards have leaders")
}

func (c *cluster) found(voters [][]string, why string) {
	c.emit(Step{
		Kind: Found, Group: catalog.ControlGroup, Why: why,
		Command: &catalog.FoundShards{From: c.v.Cluster.Shards, Voters: voters},
	})
}

// setReplicas tracks the progress of a set_replicas operation, which the per-group rules carry out.
func (c *cluster) setReplicas(o *catalog.Operation) {
	t := o.Targets[0]
	changed := 0
	for _, g := range c.groups {
		if c.hasWantedVoters(g) {
			changed++
		}
	}
	switch factor := c.v.Cluster.ReplicationFactor; {
	case t.State.Done():
	case factor != o.Params.Count:
		c.advance(o, failed(t, fmt.Sprintf("a later operation has set %d replicas", factor)), "it is outdated")
	case changed < len(c.groups):
		progress := fmt.Sprintf("%d of %d Raft groups have their voters%s", changed, len(c.groups), c.awaitedNode())
		c.advance(o, working(t, progress), "the voters are being changed")
	default:
		finished := done(t)
		if _, votes := c.wanted(c.group(catalog.ControlGroup)); votes < int(factor) {
			finished.Detail = fmt.Sprintf("%d of %d replicas vote until %d nodes are ACTIVE", votes, factor, factor)
		}
		c.advance(o, finished, "every group has its voters")
	}
}

// hasWantedVoters reports whether both a group's placement and its Raft configuration have the wanted number of voters.
func (c *cluster) hasWantedVoters(g *group) bool {
	_, voters, _ := c.tally(g)
	_, votes := c.wanted(g)
	return g.leader != nil && voters == votes && g.voters() == votes
}
