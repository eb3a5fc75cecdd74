package plan

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/sealane/sealane/controlops"
	"github.com/sealane/sealane/internal/catalog"
)

// The time limits of the operations that need only a live leader: transferWithin for a leadership transfer, and
// longWithin for snapshots and comparisons of digests that make no progress. Other operations wait until they are
// cancelled.
const (
	transferWithin = time.Minute
	longWithin     = 10 * time.Minute
)

// operation plans the next change to a cluster operation's own state and targets. The changes that the operation needs
// in the groups are planned by the per-group rules. Operations on lanes and messages are driven elsewhere.
func (c *cluster) operation(o *catalog.Operation) {
	if o.State.Done() || len(o.Targets) == 0 || o.Work != nil {
		return
	}
	if o.State == catalog.OperationRegistered {
		c.advance(o, nil, "it is taken up")
		return
	}
	switch o.Kind {
	case controlops.AddNode:
		c.addNode(o)
	case controlops.RemoveNode:
		c.removeNode(o)
	case controlops.MoveReplica:
		c.moveReplica(o)
	case controlops.TransferLeadership:
		c.transferLeadership(o)
	case controlops.Snapshot:
		c.planLongSteps(o, TakeSnapshot)
	case controlops.VerifyDigests:
		c.planLongSteps(o, CompareDigests)
	case controlops.RepairReplicas:
		c.planLongSteps(o, Repair)
	case controlops.ResetClock:
		c.planLongSteps(o, ResetClock)
	case controlops.DrainNode:
		c.drainNode(o)
	case controlops.ActivateNode:
		c.activateNode(o)
	case controlops.ResumeCluster:
		// Wait until all shards have the pauses. A shard whose backup predates a pause would otherwise start sending.
		if t := o.Targets[0]; !t.State.Done() && !c.v.Cluster.PausesPending() {
			c.advance(o, done(t), "the record of it is its effect")
		}
	case controlops.UpgradeCluster:
		c.upgradeCluster(o)
	case controlops.AddShards:
		c.addShards(o)
	case controlops.SetReplicas:
		c.setReplicas(o)
	case controlops.RotateKeys, controlops.ApplyEndpointDefaults: // keyrotation and platformapi record the progress
	case controlops.CancelSweep, controlops.RecoverSweep: // package operationapi records the progress
	case controlops.RepeatChanges: // package repeat records the progress
	}
	c.finish(o)
}

// advance records a target's state; a nil target only makes the operation APPLYING. It plans nothing if the state is
// already recorded.
func (c *cluster) advance(o *catalog.Operation, t *catalog.OperationTarget, why string) bool {
	group := o.Targets[0].Group
	if t != nil {
		group = t.Group
		if have := o.Target(t.Group); have != nil && sameTarget(have, t) {
			return false
		}
	}
	return c.emit(Step{
		Kind: Advance, Group: group, Operation: o.ID, Why: why,
		Command: &catalog.AdvanceOperation{ID: o.ID, ExpectVersion: o.Version, Target: t},
	})
}

func sameTarget(a, b *catalog.OperationTarget) bool {
	return a.State == b.State && a.Node == b.Node && a.Detail == b.Detail && a.Matched == b.Matched &&
		a.Applied == b.Applied && a.Skipped == b.Skipped && a.Failed == b.Failed && len(a.Replicas) == len(b.Replicas)
}

// done returns a copy of an operation's progress in one Raft group, marked COMPLETED. The work counts as one matched
// and applied item.
func done(t catalog.OperationTarget) *catalog.OperationTarget {
	t.State = catalog.TargetCompleted
	t.Detail = ""
	t.Matched = 1
	t.Applied = 1
	return &t
}

// failed returns the target marked as having ended without its effect: REJECTED if nothing was done yet, and otherwise
// COMPLETED with a failure.
func failed(t catalog.OperationTarget, why string) *catalog.OperationTarget {
	t.Detail = why
	t.Matched = 1
	t.Failed = 1
	if t.State == catalog.TargetPending {
		t.State = catalog.TargetRejected
	} else {
		t.State = catalog.TargetCompleted
	}
	return &t
}

// working returns the target marked as in progress, with a description.
func working(t catalog.OperationTarget, detail string) *catalog.OperationTarget {
	t.State = catalog.TargetApplying
	t.Detail = detail
	return &t
}

// finish ends an operation whose targets are all done.
func (c *cluster) finish(o *catalog.Operation) {
	state, detail := catalog.OperationCompleted, ""
	rejected := 0
	for i := range o.Targets {
		t := &o.Targets[i]
		if !t.State.Done() {
			return
		}
		if t.State == catalog.TargetRejected {
			rejected++
		}
		// Skipped items are outstanding work, except in the operations that skip what needs no change.
		left := t.Skipped > 0 && o.Kind != controlops.ApplyEndpointDefaults && o.Kind != controlops.RepeatChanges &&
			!o.Kind.Sweeps()
		if o.Kind.Sweeps() && t.Sweep.Left != "" {
			left := t.Sweep.Left
			if !o.Params.Each.Undo { // which visits no destination
				left = fmt.Sprintf("something is left in %d of the destinations: %s", t.Sweep.Incomplete, left)
			}
			c.end(o, catalog.OperationOutstanding, left)
			return
		}
		if t.State != catalog.TargetCompleted || t.Failed > 0 || left {
			state = catalog.OperationOutstanding
			if detail == "" {
				detail = catalog.GroupName(t.Group) + ": " + t.Detail
			}
		}
	}
	if rejected == len(o.Targets) {
		state = catalog.OperationRejected
	}
	c.end(o, state, detail)
}

func (c *cluster) end(o *catalog.Operation, state catalog.OperationState, detail string) {
	why := cmp.Or(detail, "every target is done")
	c.emit(Step{
		Kind: Finish, Group: o.Targets[0].Group, Operation: o.ID, Why: why,
		Command: &catalog.FinishOperation{ID: o.ID, ExpectVersion: o.Version, State: state, Detail: detail},
	})
}

// upgradeCluster tracks the progress of an upgrade, which the server's upgrade controller carries out.
func (c *cluster) upgradeCluster(o *catalog.Operation) {
	switch t, to := o.Targets[0], c.v.Cluster.ApplyVersion; {
	case t.State.Done():
	case c.v.Cluster.FeatureVersion == to:
		c.advance(o, done(t), "every group is upgraded")
	default:
		detail := fmt.Sprintf("raising the shards to apply version %d", to)
		if i := slices.IndexFunc(c.groups, c.hasFailed); i >= 0 {
			detail += "; waiting for " + catalog.GroupName(c.groups[i].Group) + ", which has failed"
		}
		c.advance(o, working(t, detail), "the upgrade goes on")
	}
}

// moveReplica tracks the progress of a move, which the per-group rules carry out.
func (c *cluster) moveReplica(o *catalog.Operation) {
	t := o.Targets[0]
	g := c.group(t.Group)
	if t.State.Done() || g == nil {
		return
	}
	from, to := c.node(o.Params.From), c.node(o.Params.To)
	arriving, leaving := catalog.ReplicaNone, catalog.ReplicaNone
	if to != nil {
		arriving = g.State(to.Replica)
	}
	if from != nil {
		leaving = g.State(from.Replica)
	}
	arrived := arriving == catalog.ReplicaVoter || arriving == catalog.ReplicaLearner
	copies, _, _ := c.tally(g)
	wanted, _ := c.wanted(g)
	switch {
	case arrived && !leaving.Open():
		c.advance(o, done(t), "the replica has moved")
	case arrived && leaving.Live() && !from.leaving && copies <= wanted:
		// Another replica has left in the meantime and the new replica took its place, so the old replica must stay.
		c.advance(o, failed(t, "the group needs the replica on "+o.Params.From+" too"),
			"another replica has left meanwhile")
	case arriving.Live():
		detail := fmt.Sprintf("%s is %s, %s is %s", o.Params.To, arriving, o.Params.From, leaving)
		c.advance(o, working(t, detail), "the move goes on")
	case to == nil || to.State != catalog.NodeActive || to.leaving:
		c.advance(o, failed(t, "node "+o.Params.To+" is not ACTIVE"), "it cannot be done any more")
	case !leaving.Live():
		c.advance(o, failed(t, "node "+o.Params.From+" holds no replica any more"), "it cannot be done any more")
	case c.moveCrowds(g, from, to):
		why := "zone " + to.Zone + " would have too many of the voters; choose a node in another zone"
		c.advance(o, failed(t, why), "it is not safe")
	case !to.reachable():
		t.Detail = "waiting for node " + o.Params.To + " to answer"
		c.advance(o, &t, "its node does not answer")
	}
}

// transferLeadership transfers a shard's leadership once. It first makes the new leader the preferred leader, so that
// balancing does not move the leadership back.
func (c *cluster) transferLeadership(o *catalog.Operation) {
	t := o.Targets[0]
	g := c.group(t.Group)
	if t.State.Done() || g == nil {
		return
	}
	late := c.v.Now.Sub(o.RegisteredAt) > transferWithin
	if t.Node == "" {
		n := c.node(o.Params.To)
		if o.Params.To == "" && g.leader != nil {
			n = c.mostAdvanced(g)
		}
		switch {
		case n != nil:
			t.Node = n.ID
			c.advance(o, working(t, "to node "+n.ID), "its node is chosen")
		case late:
			c.advance(o, failed(t, "no other voter could take over in time"), "it takes too long")
		}
		return
	}
	n := c.node(t.Node)
	switch {
	case g.leader != nil && g.leaderNode == n:
		c.advance(o, done(t), "its node leads")
	case n != nil && g.quarantined(n.Replica):
		c.advance(o, failed(t, "the replica on node "+t.Node+" is quarantined"), "its node may not lead")
	case n != nil && g.hasLost(n):
		c.advance(o, failed(t, "node "+t.Node+" no longer holds a replica of the shard"), "its node may not lead")
	case late:
		c.advance(o, failed(t, "node "+t.Node+" did not take over in time"), "it takes too long")
	case n == nil || g.leader == nil || !c.canLead(g, n) || !c.ready(g):
		// Wait until the chosen node can take over.
	case g.Leader != n.ID:
		c.preferLeader(g, n, o.ID, "operation "+o.ID)
	default:
		c.transfer(g, n, "operation "+o.ID)
	}
}

// hasLost reports whether a node's replica is known to have left the group, as after a move.
func (g *group) hasLost(n *node) bool {
	if g.leader == nil || g.State(n.Replica) == catalog.ReplicaVoter {
		return false
	}
	in, _ := g.member(n.Replica)
	return !in
}

// mostAdvanced returns the node that has applied the most entries among the followers that can lead the group, or nil
// if no follower can.
func (c *cluster) mostAdvanced(g *group) (best *node) {
	for _, n := range c.nodes {
		if n == g.leaderNode || !c.canLead(g, n) {
			continue
		}
		if best == nil || n.viewOf(g.Group).Applied > best.viewOf(g.Group).Applied {
			best = n
		}
	}
	return best
}

// planLongSteps plans one long-running step for each open target of an operation, at most maxLong at a time. The step's
// executor records the target's result.
func (c *cluster) planLongSteps(o *catalog.Operation, kind StepKind) {
	for i := range o.Targets {
		t := o.Targets[i]
		g := c.group(t.Group)
		running := c.longSteps
		if kind == CompareDigests {
			running = len(c.comparing)
		}
		switch {
		case t.State.Done():
		case (kind == CompareDigests || kind == Repair) && slices.Contains(c.comparing, t.Group):
		case g == nil || c.stuck(o, g, kind):
			c.advance(o, failed(t, "no leader could do it in time"), "it takes too long")
		case kind != ResetClock && c.hasFailed(g):
			const why = "most of its voters cannot apply a log entry; `sealane cluster status` has the next step"
			c.advance(o, failed(t, why), "the shard has failed")
		case kind == Repair && !c.mayRepair(o, g):
		case g.leader != nil && running < maxLong && !c.hasStep[t.Group]:
			s := c.longStep(g, kind)
			if kind == CompareDigests || kind == Repair {
				// Include the replicas that were reported as stopped. A repair may have refilled one since that report,
				// and one that is still stopped says so when it is asked.
				s.Alive = append(s.Alive, c.stopped(g)...)
			}
			s.Operation = o.ID
			s.Why = "operation " + o.ID
			c.emit(s)
			if kind == CompareDigests {
				c.comparing = append(c.comparing, t.Group)
			} else {
				c.longSteps++
			}
		}
	}
}

// stuck reports whether an operation should give up on a group. A group that only waits for its turn is not stuck.
func (c *cluster) stuck(o *catalog.Operation, g *group, kind StepKind) bool {
	// A repair has no time limit. Neither has a reset of the clock, which changes the time by which a limit would be
	// judged.
	if kind == Repair || kind == ResetClock || c.v.Now.Sub(o.RegisteredAt) <= longWithin {
		return false
	}
	if g.leader == nil {
		// The group may only be electing a leader, so keep waiting while the operation makes progress in other groups.
		rejected := func(t catalog.OperationTarget) bool { return t.State == catalog.TargetRejected }
		idle := c.v.Now.Sub(o.UpdatedAt) > transferWithin || slices.ContainsFunc(o.Targets, rejected)
		return idle && len(c.comparing) == 0
	}
	return slices.ContainsFunc(c.v.Failing, func(s Step) bool { return s.Operation == o.ID && s.Group == g.Group })
}
