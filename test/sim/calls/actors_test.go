package calls

import (
	"fmt"
	"math/rand/v2"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// owners returns a step for each namespace, which creates again whatever was deleted, in a newly drawn shape.
func (r *run) owners() (steps []func()) {
	for _, namespace := range namespaces {
		random := r.fork()
		steps = append(steps, func() {
			r.provide(random, namespace)
			r.t.Pause(time.Second)
		})
	}
	return append(steps, func() {
		r.t.Pause(2 * time.Second)
		if r.status().GetPausedByOperator() {
			_, _ = r.operate("default", "resume_cluster", `{"force": true}`) // a random call may have been first
		}
	})
}

func (r *run) provide(random *rand.Rand, namespace string) {
	found, err := ask[*sealanev1.GetNamespaceResponse](r, "default", `{"name": %q}`, namespace)
	if found.GetNamespace().GetPaused() != nil {
		_, _ = r.operate("default", "resume_namespace", `{"namespace": %q}`, namespace) // the next step tries again
	}
	if found.GetNamespace().GetSuspended() != nil {
		if random.IntN(2) == 0 {
			_, _ = r.operate("default", "restore_namespace", `{"namespace": %q}`, namespace)
		} else {
			_, _ = r.operate("default", "delete_namespace", `{"namespace": %q, "now": true}`, namespace)
		}
		return
	}
	if !found.GetNamespace().GetActive() {
		const create = `{"name": %q, "reason": "again", "reopen": %t}`
		if _, err := ask[*sealanev1.CreateNamespaceResponse](r, "default", create, namespace, err == nil); err != nil {
			return // its deletion is not done yet
		}
	}
	for _, kind := range []struct{ variable, get, apply string }{
		{"stream", "GetStream", "ApplyStream"},
		{"destination", "GetDestination", "ApplyDestination"},
		{"subscription", "GetSubscription", "ApplySubscription"},
	} {
		for _, name := range names[kind.variable] {
			x := r.call(caller{node: founder, namespace: namespace}, kind.get, fmt.Sprintf(`{"name": %q}`, name))
			missing := status.Code(x.err) == codes.NotFound
			for tries := 0; missing && tries < 3; tries++ {
				d := r.newDraw(random, goal{method: kind.apply}, namespace)
				d.bound[kind.variable] = name
				missing = r.try(d) != nil
			}
		}
	}
}

// workers returns a step for each name of a subscription. A worker keeps to one node, and polls whether or not its
// subscription exists.
func (r *run) workers() (steps []func()) {
	for _, namespace := range namespaces {
		for _, name := range names["subscription"] {
			by := caller{node: nodeIDs[r.random.IntN(len(nodeIDs))], namespace: namespace}
			steps = append(steps, func() { r.work(by, name) })
		}
	}
	return steps
}

func (r *run) work(by caller, name string) {
	x := r.send(by, "Read", &sealanev1.ReadRequest{Name: name, Consumer: "worker", TimeoutMs: proto.Uint32(2000)})
	read, _ := x.last().(*sealanev1.ReadResponse)
	if token := read.GetOwnerToken(); token != "" {
		commit := &sealanev1.CommitRequest{Name: name, OwnerToken: token, EntryIds: read.GetScannedThrough()}
		r.send(by, "Commit", commit)
	}
	if x.err != nil || read.GetOwnerToken() != "" {
		r.t.Pause(time.Second)
		return
	}
	var handled []string
	for _, delivery := range read.GetDeliveries() {
		reaction := reactionTo(delivery.GetPayload())
		if r.checking.Load() || delivery.GetAttempt() > 2 {
			reaction = "accepted"
		}
		switch reaction {
		case "unanswered": // the lease ends, unless a random call uses its receipt
		case "rejected", "failed":
			r.send(by, "Nack", &sealanev1.NackRequest{
				Name:      name,
				Receipts:  []string{delivery.GetReceipt()},
				Error:     reaction,
				Permanent: reaction == "rejected",
			})
		default:
			handled = append(handled, delivery.GetReceipt())
		}
	}
	if len(handled) > 0 {
		r.send(by, "Ack", &sealanev1.AckRequest{Name: name, Receipts: handled})
	}
}

// undoMaintenance lifts pauses, activates the drained nodes, and goes back to the three replicas for which there are enough nodes.
func (r *run) undoMaintenance() {
	r.await("the maintenance is undone", func() error {
		cluster := r.status()
		if cluster.GetPausedByOperator() {
			if _, err := r.operate("default", "resume_cluster", `{"force": true}`); err != nil {
				return err
			}
		}
		for _, node := range cluster.GetNodes() {
			if node.GetState() != sealanev1.NodeState_DRAINING {
				continue
			}
			if _, err := r.operate("default", "activate_node", `{"node_id": %q}`, node.GetId()); err != nil {
				return err
			}
		}
		if cluster.GetReplicationFactor() == 3 {
			return nil
		}
		_, err := r.operate("default", "set_replicas", `{"replicas": 3}`)
		return err
	})
}
