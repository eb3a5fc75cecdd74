package memory

import (
	"time"

	"github.com/sealane/sealane/internal/base/config"
	"github.com/sealane/sealane/shard/host"
)

const (
	// MaxWaitingBodies bounds the large requests that wait for memory. Each of them may already have sent one HTTP/2
	// stream window of data, which is buffered.
	MaxWaitingBodies = 128
	maxWaitingCalls  = 4096
	// refusalShownFor is how long after a refusal a node reports that it is short of memory.
	refusalShownFor = 10 * time.Second
)

// Node holds the memory budgets of one node.
type Node struct {
	Plan Plan
	// Proposals counts commands with payloads until the Raft log has answered. That includes commands from other nodes,
	// from relays, and from clients that have already given up.
	Proposals  Budget
	Deliveries *host.PayloadBudget

	// Requests have separate budgets, so that small requests do not queue behind large requests, and neither queue
	// behind a slow sender.
	small, large, slow Budget
	responses          Budget
}

// NewNode returns the memory budgets that a plan specifies, with nothing reserved.
func NewNode(p Plan) *Node {
	return &Node{
		Plan: p,
		// The limit for proposals covers everything that this node's own requests may hold, so that a batch which was
		// granted memory as a request is not partly refused when its messages are proposed.
		Proposals:  Budget{limit: max(2*p.Requests, config.HardPayloadBytes+p.Requests, min(p.Limit/32, 256<<20))},
		Deliveries: host.NewPayloadBudget(p.Deliveries),
		small:      Budget{limit: p.Requests / 4, maxWaiting: maxWaitingCalls},
		large:      Budget{limit: p.Requests, maxWaiting: MaxWaitingBodies},
		slow:       Budget{limit: min(p.Limit/24, 128<<20)},
		responses:  Budget{limit: min(p.Limit/24, 128<<20), maxWaiting: maxWaitingCalls},
	}
}

// Usage returns the state of each memory budget, by name.
func (n *Node) Usage() map[string]Usage {
	used, limit := n.Deliveries.Usage()
	return map[string]Usage{
		"small_requests": n.small.Usage(), "large_requests": n.large.Usage(), "slow_requests": n.slow.Usage(),
		"proposals": n.Proposals.Usage(), "responses": n.responses.Usage(), "deliveries": {Used: used, Limit: limit},
	}
}

// RefusesSubmits reports whether a write was refused for lack of memory a moment ago.
func (n *Node) RefusesSubmits() bool {
	refused := func(b *Budget) bool { return time.Since(b.Usage().LastRefusal) < refusalShownFor }
	return refused(&n.small) || refused(&n.large) || refused(&n.Proposals)
}
