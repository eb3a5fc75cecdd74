package whole

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// maxShards bounds how far a run grows.
const maxShards = 8

// addShards adds two shards, and a destination that has a lane in every shard. Its clients then submit to it.
func (n *nemesis) addShards() {
	n.mu.Lock()
	to := min(n.shards+2, maxShards)
	n.shards = to
	n.mu.Unlock()
	req := &sealanev1.CreateOperationRequest{
		OperationId: n.name("shards"),
		Parameters:  &sealanev1.CreateOperationRequest_AddShards{AddShards: &sealanev1.AddShards{To: to}},
	}
	if n.operateWithin(req, operationWait) {
		ctx, cancel := context.WithTimeout(context.Background(), callWait)
		defer cancel()
		n.t.Note("nemesis", "a destination for %d shards: %v", to, n.applyWidest(ctx, to))
	}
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
	req := &sealanev1.CreateOperationRequest{
		OperationId: "all-shards", Reason: "simulation",
		Parameters: &sealanev1.CreateOperationRequest_AddShards{AddShards: &sealanev1.AddShards{To: r.shards}},
	}
	r.awaitWithin("the shards are added", operationWait, 250*time.Millisecond, func(ctx context.Context) error {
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
	n.operate(&sealanev1.CreateOperationRequest{
		OperationId: n.name("replicas"),
		Parameters:  &sealanev1.CreateOperationRequest_SetReplicas{SetReplicas: &sealanev1.SetReplicas{Replicas: replicas}},
	})
}

// anyShard picks a shard that the cluster has, or is about to have.
func (n *nemesis) anyShard() uint32 {
	n.mu.Lock()
	defer n.mu.Unlock()
	return uint32(n.dice.int(int(n.shards)))
}
