package whole

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/test/support/testapi"
)

// maxShards bounds how far a run grows.
const maxShards = 8

func (n *nemesis) addShards() { n.addShardsWithin(operationWait) }

// addShardsWhileDrained waits only briefly, because the operation may need the drained node.
func (n *nemesis) addShardsWhileDrained() {
	n.whileDrained(func() { n.addShardsWithin(4 * time.Second) })
}

// addShardsWithin adds two shards, and a destination that has a lane in every shard. Its clients then submit to it.
func (n *nemesis) addShardsWithin(wait time.Duration) {
	n.mu.Lock()
	to := min(n.shards+2, maxShards)
	n.shards = to
	n.mu.Unlock()
	req := testapi.Request(n.name("shards"), `"add_shards": {"to": %d}`, to)
	before, err := n.status()
	removals := n.removalsBegun()
	if n.operateWithin(req, wait) {
		if err == nil {
			n.checkVotersOfAdded(before, removals)
		}
		ctx, cancel := context.WithTimeout(context.Background(), callWait)
		defer cancel()
		n.t.Note("nemesis", "a destination for %d shards: %v", to, n.applyWidest(ctx, to))
	}
}

func (r *Run) removalsBegun() (count int) {
	for _, f := range together(leavers, losers) {
		count += r.timesDone(f.name)
	}
	return count
}

// checkVotersOfAdded requires that the shards which were added since the status before have as many voters as the older
// shards. The other nemesis may be changing the number of voters, so the lowest number then or now counts.
func (r *Run) checkVotersOfAdded(before *sealanev1.Cluster, removalsBefore int) {
	older := len(before.GetShards())
	now, err := r.status()
	if err != nil || len(now.GetShards()) <= older {
		return
	}
	if r.removalsBegun() != removalsBefore {
		return // the removal may have taken a voter from a new shard after it was opened
	}
	want := int(min(before.GetReplicationFactor(), now.GetReplicationFactor()))
	for _, g := range slices.Concat(before.GetShards(), now.GetShards()[:older]) {
		want = min(want, len(testapi.Voters(g)))
	}
	if want == 4 {
		want = 3 // a shard has four voters only on its way to three or five
	}
	for _, g := range now.GetShards()[older:] {
		if len(testapi.Voters(g)) < want {
			r.problem("shard %d was added with %d voters, and the others have %d", g.GetNumber(), len(testapi.Voters(g)), want)
		}
	}
}

// activateDrained activates the nodes whose activation was lost in a fault, because operations may wait for them.
func (r *Run) activateDrained(ctx context.Context) error {
	status, err := r.status()
	if err != nil {
		return err
	}
	for _, node := range status.GetNodes() {
		if node.GetState() != sealanev1.NodeState_DRAINING {
			continue
		}
		activate := testapi.Request("last-activation-"+node.GetId(), `"activate_node": {"node_id": %q}`, node.GetId())
		_, err := r.load.client.Control().CreateOperation(ctx, activate)
		if err != nil {
			return err
		}
	}
	return nil
}

func (r *Run) applyWidest(ctx context.Context, shards uint32) error {
	d := destination(fmt.Sprint("good-wide", shards), shards)
	d.Lane = &sealanev1.LaneLimits{Spread: shards}
	_, err := r.load.client.Destinations().ApplyDestination(ctx, &sealanev1.ApplyDestinationRequest{Destination: d})
	if err == nil {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.widest = d.GetName()
	}
	return err
}

// pickDestination chooses the destination of a submit.
func (r *Run) pickDestination(random *rand.Rand) string {
	name := destinations[random.IntN(len(destinations))]
	r.mu.Lock()
	defer r.mu.Unlock()
	if name == "good-wide" {
		return r.widest
	}
	return name
}

// awaitShards finishes the growth that the faults have interrupted, as an operator would, by ordering it again.
func (r *Run) awaitShards() bool {
	if r.shards == r.plan.shards {
		return true
	}
	req := testapi.Request("all-shards", `"add_shards": {"to": %d}`, r.shards)
	r.awaitWithin("the shards are added", operationWait, 250*time.Millisecond, func(ctx context.Context) error {
		if err := r.activateDrained(ctx); err != nil {
			return err
		}
		out, err := r.load.client.Control().CreateOperation(ctx, req)
		if err == nil && out.GetOperation().GetState() != sealanev1.OperationState_COMPLETED {
			err = fmt.Errorf("%v", out.GetOperation())
		}
		if err != nil {
			return err
		}
		return r.applyWidest(ctx, r.shards)
	})
	return !r.bad()
}

func (n *nemesis) setReplicas() {
	replicas := uint32(3 + 2*n.dice.int(2))
	n.operate(testapi.Request(n.name("replicas"), `"set_replicas": {"replicas": %d}`, replicas))
}

// anyShard picks a shard that the cluster has, or is about to have.
func (n *nemesis) anyShard() uint32 {
	n.mu.Lock()
	defer n.mu.Unlock()
	return uint32(n.dice.int(int(n.shards)))
}
