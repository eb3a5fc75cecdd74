package plan

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/sealane/sealane/catalog"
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
	}
	progress := fmt.Sprintf("%d of %d shards are open%s", have.OpenShards(), o.Params.Count, obstacle)
	if !c.advance(o, working(t, progress), "shards are being added") && len(voters) > 0 {
		c.found(voters, "operation "+o.ID)
	}
}

// nextShards chooses the first voters of up to count new shards. If it can found none, obstacle says why.
func (c *cluster) nextShards(count uint32) (voters [][]string, obstacle string) {
	if i := slices.IndexFunc(c.v.Operations, catalog.Operation.HoldsUpGrowth); i >= 0 {
		return nil, fmt.Sprintf("; waiting for an operation %s to end", c.v.Operations[i].Kind)
	}
	for i := range count {
		chosen := c.firstVoters(&group{Placement: catalog.Placement{Group: c.v.Cluster.Shards + 1 + i}})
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

// openShards opens the newest shards to definitions once they all have leaders. It needs no operation, so a cancelled
// operation or a restore leaves no shard unused.
func (c *cluster) openShards() {
	have := &c.v.Cluster
	if have.Unopened == 0 {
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
