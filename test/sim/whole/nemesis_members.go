package whole

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/test/support/testapi"
)

// operationWait bounds a cluster operation, including concurrent faults. For a removal it counts from the end of the
// last other fault.
const operationWait = 60 * time.Second

// operate registers a cluster operation and waits for its end.
func (n *nemesis) operate(req *sealanev1.CreateOperationRequest) { n.operateWithin(req, operationWait) }

// operateWithin reports whether the operation ended in time.
func (n *nemesis) operateWithin(req *sealanev1.CreateOperationRequest, wait time.Duration) (ended bool) {
	req.Reason = "simulation"
	o, err := n.load.operation(req, wait)
	if err != nil {
		n.t.Note("nemesis", "operation %s: %v", req.GetOperationId(), err)
		return false
	}
	ctx, cancel := context.WithTimeout(context.Background(), wait)
	defer cancel()
	for o.GetState() < sealanev1.OperationState_COMPLETED {
		if rest(ctx, 250*time.Millisecond) != nil {
			n.t.Note("nemesis", "operation %s has not ended: %v", req.GetOperationId(), o)
			return false
		}
		try, done := context.WithTimeout(ctx, callWait)
		r, err := n.load.client.Control().GetOperation(try, &sealanev1.GetOperationRequest{Id: req.GetOperationId()})
		if time.Now().After(n.until) && o.GetRemoveNode() != nil && slices.ContainsFunc(o.GetTargets(), needsDrained) {
			_ = n.activateDrained(try) // the next round tries again
		}
		done()
		if err == nil {
			o = r.GetOperation()
		}
	}
	n.t.Note("nemesis", "operation %s ended: %v", req.GetOperationId(), o)
	return true
}

// needsDrained reports whether a removal waits in a shard for the activation of a drained node.
func needsDrained(t *sealanev1.OperationTarget) bool {
	return strings.Contains(t.GetNote(), "only a drained node")
}

func (n *nemesis) transfer() {
	n.operate(transferTo(n.name("transfer"), n.anyShard(), n.dice.pick(append(n.cluster.up(), ""))))
}

func transferTo(id string, shard uint32, node string) *sealanev1.CreateOperationRequest {
	return testapi.Request(id, `"transfer_leadership": {"shard": %d, "to_node_id": %q}`, shard, node)
}

// flap moves leaderships as fast as it can.
func (n *nemesis) flap() {
	for range 6 {
		shard := n.anyShard()
		id, node := n.name("flap"), n.dice.pick(n.cluster.up())
		n.background.Go(func() {
			req := transferTo(id, shard, node)
			req.Reason = "simulation"
			_, err := n.load.operation(req, 10*time.Second)
			n.t.Note("nemesis", "%s shard %d to %s: %v", id, shard, node, err)
		})
		n.dice.rest(100, 500)
	}
}

// transferCut begins a transfer and cuts the target off at once.
func (n *nemesis) transferCut() {
	node := n.dice.pick(n.cluster.up())
	if node == "" {
		return
	}
	req := transferTo(n.name("cut"), n.anyShard(), node)
	n.background.Go(func() { n.operate(req) })
	n.dice.rest(0, 300)
	all := n.cluster.all()
	n.between([]string{node}, all, n.t.Network.Hold)
	n.dice.rest(300, 4000)
	n.between([]string{node}, all, n.t.Network.Release)
}

func (n *nemesis) snapshot() {
	n.operate(testapi.Request(n.name("snapshot"), `"snapshot": {}`))
}

// move moves a replica between two nodes. It is refused if the source has no replica or the target already has one.
func (n *nemesis) move() {
	two := n.dice.shuffled(n.cluster.up())
	if len(two) < 2 {
		return
	}
	const move = `"move_replica": {"shard": %d, "from_node_id": %q, "to_node_id": %q}`
	n.operate(testapi.Request(n.name("move"), move, n.anyShard(), two[0], two[1]))
}

func (n *nemesis) drain() {
	n.whileDrained(func() { n.dice.rest(0, 3000) })
}

// whileDrained drains a node, calls do, and activates the node again.
func (n *nemesis) whileDrained(do func()) {
	id := n.dice.pick(n.cluster.up())
	n.operate(testapi.Request(n.name("drain"), `"drain_node": {"node_id": %q}`, id))
	do()
	n.operate(testapi.Request(n.name("activate"), `"activate_node": {"node_id": %q}`, id))
}

// maxNodes bounds how far a run grows.
const maxNodes = 6

// join adds a node.
func (n *nemesis) join() {
	through := n.dice.pick(n.cluster.staying())
	if len(n.cluster.all()) >= maxNodes || through == "" {
		return
	}
	n.joinThrough(n.cluster.addNext(), through)
}

func (n *nemesis) joinThrough(id, through string) {
	n.cluster.joins(id, through)
	n.cluster.start(id)
	n.cluster.awaitNode(id)
}

// remove gracefully removes a running node. It stops by itself when it learns that it was removed.
func (n *nemesis) remove() {
	all := n.cluster.all()
	id := n.dice.pick(all)
	if len(all) <= 3 || !n.cluster.leave(id) {
		return
	}
	n.expect(id, apierr.ErrRemoved)
	n.takeOut("remove", id, false)
	n.retire(id, n.dice.span(2000, 4000))
}

// retire requires that a removed node stops by itself within the given time. A node learns of its removal only from
// the others. So if the other nemesis may have cut it off or restarted it, it has until shortly after that fault.
func (n *nemesis) retire(id string, within time.Duration) {
	const afterFault = 10 * time.Second
	earliest := time.Now().Add(within)
	deadline := earliest
	for {
		if n.underWay.Load() > 1 && deadline.Before(time.Now().Add(afterFault)) {
			deadline = time.Now().Add(afterFault)
		}
		if !time.Now().Before(earliest) && n.cluster.retire(id) {
			n.t.Note("nemesis", "%s is retired, %s after the earliest time", id, time.Since(earliest))
			return
		}
		if !time.Now().Before(deadline) {
			n.problem("%s still runs although it was removed", id)
			n.crash(id)
			n.cluster.retire(id)
			return
		}
		time.Sleep(50 * time.Millisecond)
	}
}

// takeOut removes a node. The removal only has to finish after the other faults have ended: until then, all processes
// may crash too often for any of them to observe the node's silence for long enough.
func (n *nemesis) takeOut(name, node string, gone bool) {
	req := testapi.Request(n.name(name), `"remove_node": {"node_id": %q, "gone": %t}`, node, gone)
	if !n.operateWithin(req, max(0, time.Until(n.until))+operationWait) {
		n.problem("the removal of %s, gone %v, did not end within %s after the other faults", node, gone, operationWait)
	}
}

// mayLose reserves a node for a fault that loses its replicas for good. That is refused until the cluster has replaced
// the replicas of the last such node, because no group survives the loss of two voters among three.
func (n *nemesis) mayLose(id string) bool {
	if !n.cluster.leave(id) {
		return false
	}
	status, err := n.status()
	if err != nil || slices.ContainsFunc(groupsOf(status), func(g *sealanev1.Shard) bool { return len(testapi.Voters(g)) < 3 }) {
		n.t.Note("nemesis", "%s is spared, because a group may lack a voter (%v)", id, err)
		n.cluster.returns(id)
		return false
	}
	return true
}

// wiped wipes a node's disk. The node must not come back under its old name until it was removed; then it joins as a
// new replica.
func (n *nemesis) wiped() {
	id := n.dice.pick(n.cluster.up())
	if id == "" || !n.mayLose(id) {
		return
	}
	n.crash(id)
	n.cluster.wipe(id)
	n.expect(id, apierr.ErrDirectoryLost, apierr.ErrAlreadyFounded, apierr.ErrJoin)
	if n.dice.int(2) == 0 { // start it on the empty disk, which must be refused
		p := n.cluster.start(id)
		n.cluster.awaitRefusal(p)
	}
	n.takeOut("gone", id, true)
	n.expect(id)
	n.cluster.returns(id)
	if through := n.dice.pick(n.cluster.staying()); through != "" {
		n.joinThrough(id, through)
	}
}

// removedCutOff removes a partitioned node, and then heals the partition.
func (n *nemesis) removedCutOff() {
	all := n.cluster.all()
	id := n.dice.pick(n.cluster.up())
	if id == "" || len(all) <= 3 || !n.mayLose(id) {
		return
	}
	all = n.cluster.everybody()
	n.between([]string{id}, all, n.t.Network.Hold)
	n.takeOut("lost", id, true)
	n.expect(id, apierr.ErrRemoved, apierr.ErrJoin)
	n.between([]string{id}, all, n.t.Network.Release)
	if n.dice.int(2) == 0 {
		n.crash(id)
		n.cluster.start(id)
	}
	n.retire(id, n.dice.span(5000, 15_000))
}

// String names a member for the trace.
func (m *member) String() string { return fmt.Sprintf("%s (boot %d)", m.id, m.boots) }
