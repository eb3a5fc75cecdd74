package plan

import (
	"slices"
	"time"

	"github.com/sealane/sealane/controlops"
	"github.com/sealane/sealane/internal/catalog"
)

// Limits on concurrent work, and the times that the rules wait before they act.
const (
	// maxFills bounds the replicas that one node fills at once. To fill a new replica, the node copies the shard's
	// whole state over the network.
	maxFills = 2
	// maxLong bounds the long-running steps of operations, such as snapshots and comparisons of digests, that run at
	// the same time.
	maxLong = 2
	// transferPause is the minimum time between two leadership transfers of a group, because each transfer briefly
	// stops the group's deliveries.
	transferPause = 5 * time.Second
	// steadyAfter is how long a node must have been reachable before rebalancing gives it replicas or leaderships.
	steadyAfter = 5 * time.Second
	// shareAfter is how long the second node of a two-node cluster must have been reachable before it becomes the only
	// voter of half of the shards. From then on, losing that node is an outage. The wait gives a third node, which
	// removes that risk, time to join.
	shareAfter = time.Minute
	// goneAfter is how long a node must have been unreachable before the operator's declaration that it is gone is
	// accepted. Otherwise a mistake could cost a briefly slow node all its data.
	goneAfter = 10 * time.Second
	// stuckAfter is how long a node must have been unreachable before a replica that is still being added on it is
	// given to another node instead.
	stuckAfter = 30 * time.Second
)

// cluster is the working state of one call of Next. It joins the recorded nodes and placements of a View with what was
// observed of them, and collects the steps that are planned.
type cluster struct {
	v       *View
	nodes   []*node // by id
	groups  []*group
	steps   []Step
	hasStep map[uint32]bool // groups that already have a step
	// hasUpdate marks the operations for which an update is planned or running. A further update must wait, because
	// it has to name the operation's next version.
	hasUpdate  map[string]bool
	longSteps  int             // long-running steps that are planned or running; see maxLong
	comparing  []uint32        // the groups of the CompareDigests steps, which are counted apart
	inTransfer map[string]bool // nodes that are giving or receiving a leadership
}

// node is a node with what is placed on it. The counts include the effect of steps that are planned or being executed.
type node struct {
	catalog.Node
	view *NodeView // nil if the node was never asked for a report
	// leaving means that the node is REMOVED, or that an operation is removing it.
	leaving   bool
	replicas  int // shard replicas on the node, without those that are to be removed
	fills     int // new shard replicas that are still copying their data
	leads     int // how many shards the node leads
	preferred int // how many shards have the node as their preferred leader
}

// group is a Raft group's placement with its leader's report. Without a leader, its Raft configuration is unknown.
type group struct {
	catalog.Placement
	leader     *GroupView         // nil if no leader answers
	leaderNode *node              // the leader's node
	replica    string             // the leader's replica id
	victim     string             // the surplus replica to remove; it is not counted in its node's replicas
	move       *catalog.Operation // the move_replica operation that is working on the group, or nil
	check      Check
}

func newCluster(v *View) *cluster {
	c := &cluster{v: v, hasStep: map[uint32]bool{}, hasUpdate: map[string]bool{}, inTransfer: map[string]bool{}}
	for i := range v.Nodes {
		n := &node{Node: v.Nodes[i], leaving: v.Nodes[i].State == catalog.NodeRemoved}
		for j := range v.Observed {
			// A report must match the node's replica ID too, except that an unreachable node has reported none.
			if o := &v.Observed[j]; o.Node == n.ID && (o.Replica == n.Replica || !o.Reachable) {
				n.view = o
			}
		}
		c.nodes = append(c.nodes, n)
	}
	for i := range v.Placements {
		g := &group{Placement: v.Placements[i], check: v.LastCheck(v.Placements[i].Group)}
		g.Replicas = slices.Clone(g.Replicas)
		c.groups = append(c.groups, g)
	}
	c.readRunning()
	for _, g := range c.groups {
		c.findLeader(g)
	}
	c.readOperations()
	c.count()
	return c
}

// readOperations marks the nodes that open operations are removing, and the groups whose replicas they are moving. An
// operation that is only REGISTERED has no effect yet.
func (c *cluster) readOperations() {
	for i := range c.v.Operations {
		o := &c.v.Operations[i]
		if o.State != catalog.OperationApplying {
			continue
		}
		switch o.Kind {
		case controlops.RemoveNode:
			// A node counts as leaving only once it is DRAINING or REMOVED, because until then the operation may still
			// be rejected. The exception is a node that was declared gone but cannot be REMOVED yet, because a
			// leaderless group may need it. The other groups already treat that node as leaving.
			n := c.holder(targetReplica(o))
			if n == nil {
				continue
			}
			draining := !o.Params.Gone && n.State == catalog.NodeDraining
			gone := o.Params.Gone && c.unreachableFor(n) >= goneAfter && c.leaderlessGroupOn(n) != nil
			if draining || gone {
				n.leaving = true
			}
		case controlops.MoveReplica:
			if g := c.group(o.Params.Group); g != nil && g.move == nil {
				g.move = o
			}
		}
	}
}

// readRunning accounts for the steps that are still being executed, as if they had already taken effect.
func (c *cluster) readRunning() {
	for i := range c.v.Running {
		s := &c.v.Running[i]
		if s.Kind == CompareDigests {
			// A comparison may take hours, so it must not keep the group from changing its leader or its members.
			c.comparing = append(c.comparing, s.Group)
			continue
		}
		c.hasStep[s.Group] = true
		switch s.Kind {
		case TransferTo:
			c.inTransfer[s.Leader] = true
			c.inTransfer[s.Node] = true
		case TakeSnapshot, Repair, ResetClock:
			c.longSteps++
		case Advance, Finish:
			c.hasUpdate[s.Operation] = true
		}
		g := c.group(s.Group)
		switch cmd := s.Command.(type) {
		case *catalog.ChangePlacement:
			if g != nil {
				g.set(cmd.Replica, cmd.State)
			}
		case *catalog.PreferLeader:
			if g != nil {
				g.Leader = cmd.Node
			}
		}
	}
}

// set changes a replica's state in the planner's own copy of the placement. The View is not changed.
func (g *group) set(replica string, state catalog.ReplicaState) {
	for i := range g.Replicas {
		if g.Replicas[i].ID == replica {
			g.Replicas[i].State = state
			return
		}
	}
	g.Replicas = append(g.Replicas, catalog.PlacedReplica{ID: replica, State: state})
}

// findLeader finds the group's leader among the nodes' reports. If several nodes claim to lead, it takes the highest
// term, because a deposed leader may not have noticed its loss yet.
func (c *cluster) findLeader(g *group) {
	for _, n := range c.nodes {
		v := n.viewOf(g.Group)
		if v != nil && v.Leads && (g.leader == nil || v.Term > g.leader.Term) {
			g.leader = v
			g.leaderNode = n
			g.replica = n.Replica
		}
	}
}

// count computes how many shard replicas and leaderships each node has, and chooses each group's surplus replica.
func (c *cluster) count() {
	for _, g := range c.groups {
		if g.Group == catalog.ControlGroup {
			continue
		}
		for _, r := range g.Replicas {
			n := c.holder(r.ID)
			if n == nil || !r.State.Live() {
				continue
			}
			n.replicas++
			if r.State != catalog.ReplicaVoter && !c.caughtUp(g, r.ID) {
				n.fills++
			}
		}
		if g.leaderNode != nil {
			g.leaderNode.leads++
		}
		if n := c.node(g.Leader); n != nil {
			n.preferred++
		}
	}
	for _, g := range c.groups {
		g.victim = c.surplus(g)
		if g.victim != "" {
			c.holder(g.victim).replicas--
		}
	}
}

func (c *cluster) node(id string) *node {
	for _, n := range c.nodes {
		if n.ID == id {
			return n
		}
	}
	return nil
}

func (c *cluster) group(number uint32) *group {
	for _, g := range c.groups {
		if g.Group == number {
			return g
		}
	}
	return nil
}

// holder returns the recorded node that has this replica ID, or nil. In particular it returns nil for the replica ID of
// a removed node whose node ID has since been reused.
func (c *cluster) holder(replica string) *node {
	if n := c.node(catalog.NodeOf(replica)); n != nil && n.Replica == replica {
		return n
	}
	return nil
}

// reachable reports whether the node answered when it was last asked.
func (n *node) reachable() bool { return n.view != nil && n.view.Reachable }

// steady reports whether a node is ready for more work: it has been reachable for steadyAfter, is ACTIVE, and is
// neither leaving nor about to stop.
func (c *cluster) steady(n *node) bool {
	return n.reachable() && n.State == catalog.NodeActive && !n.leaving && !n.view.Draining &&
		c.v.Now.Sub(n.view.Since) >= steadyAfter
}

// unreachableFor returns for how long a node has answered no other node. It returns 0 if the node is reachable or was
// never asked.
//
// The longest silence that any node reports counts, because the planner's own observations begin only when its node
// becomes the control group's leader, and leaders may change more often than goneAfter. The result is capped at the
// time since n last answered any node, because a reporter that is merely cut off from n knows nothing about n.
func (c *cluster) unreachableFor(n *node) time.Duration {
	if n.view == nil || n.view.Reachable {
		return 0
	}
	silent := c.v.Now.Sub(n.view.Since)
	for _, other := range c.nodes {
		silent = max(silent, other.contact(n).Silent)
	}
	for _, other := range c.nodes {
		if k := other.contact(n); k.Answered {
			silent = min(silent, k.Silent)
		}
	}
	return silent
}

// reachingNode detects a partial network failure. It returns a node that can reach n although some other node has
// failed to reach n for goneAfter, or nil if there is no such pair of nodes.
func (c *cluster) reachingNode(n *node) (reaching *node) {
	silent := false
	for _, other := range c.nodes {
		k := other.contact(n)
		silent = silent || k.Silent >= goneAfter
		if k.Answered && k.Silent == 0 {
			reaching = other
		}
	}
	if !silent {
		return nil
	}
	return reaching
}

// contact returns what the node n reports about its calls to other. The result is zero if n is unreachable or has no
// report about other.
func (n *node) contact(other *node) Contact {
	if n.reachable() {
		for _, k := range n.view.Contacts {
			if k.Replica == other.Replica {
				return k
			}
		}
	}
	return Contact{}
}

func (n *node) viewOf(group uint32) *GroupView {
	if !n.reachable() {
		return nil
	}
	for i := range n.view.Groups {
		if n.view.Groups[i].Group == group {
			return &n.view.Groups[i]
		}
	}
	return nil
}

// alive reports whether a replica's node is reachable, and reports the replica as open and without a failure.
func (c *cluster) alive(g *group, replica string) bool {
	n := c.holder(replica)
	if n == nil {
		return false
	}
	v := n.viewOf(g.Group)
	return v != nil && v.Failure == ""
}

// caughtUp reports whether a replica has applied everything that its leader had committed at the leader's previous
// report. The leader's current commit index would not do, because under load a replica is always a little behind it. A
// quarantined replica never counts as caught up, so it is given neither a vote nor a leadership.
func (c *cluster) caughtUp(g *group, replica string) bool {
	if g.leader == nil || g.leader.CommitAsked == 0 || !c.alive(g, replica) || g.quarantined(replica) {
		return false
	}
	return c.holder(replica).viewOf(g.Group).Applied >= g.leader.CommitAsked
}

// member reports whether the leader's Raft configuration contains a replica, and whether the replica is a voter there.
func (g *group) member(replica string) (in, votes bool) {
	for _, m := range g.leader.Members {
		if m.Replica == replica {
			return true, m.Voter
		}
	}
	return false, false
}

// voters counts the voters in the leader's Raft configuration.
func (g *group) voters() (n int) {
	for _, m := range g.leader.Members {
		if m.Voter {
			n++
		}
	}
	return n
}

// stays reports whether a replica is expected to remain: it is live, and its node is not leaving.
func (c *cluster) stays(r *catalog.PlacedReplica) bool {
	n := c.holder(r.ID)
	return r.State.Live() && n != nil && !n.leaving
}

// emit adds a step to the plan, and reports whether it did. It drops the step if the group already has a step, or if
// the step updates an operation that already has an update.
func (c *cluster) emit(s Step) bool {
	recording := s.Kind == Advance || s.Kind == Finish
	if c.hasStep[s.Group] || recording && c.hasUpdate[s.Operation] {
		return false
	}
	c.hasStep[s.Group] = true
	if recording {
		c.hasUpdate[s.Operation] = true
	}
	c.steps = append(c.steps, s)
	return true
}

// record plans a ChangePlacement that sets a replica's state, and reports whether the step was added. A new replica of
// a shard is counted on its node at once, so that later rules see the node's load.
func (c *cluster) record(g *group, replica string, state catalog.ReplicaState, why string) bool {
	n, before := c.holder(replica), g.State(replica)
	ok := c.emit(Step{
		Kind: Record, Group: g.Group, Replica: replica, Node: catalog.NodeOf(replica), Why: why,
		Command: &catalog.ChangePlacement{Group: g.Group, ExpectVersion: g.Version, Replica: replica, State: state},
	})
	if ok && n != nil && g.Group != catalog.ControlGroup && before == catalog.ReplicaNone {
		n.replicas++
		n.fills++
	}
	return ok
}

// change plans a change to the group's Raft configuration or leadership, which the group's leader carries out.
func (c *cluster) change(g *group, kind StepKind, replica, why string) bool {
	return c.emit(Step{
		Kind:      kind,
		Group:     g.Group,
		Leader:    g.leaderNode.ID,
		Replica:   replica,
		Node:      catalog.NodeOf(replica),
		MembersAt: g.leader.MembersAt,
		Why:       why,
	})
}
