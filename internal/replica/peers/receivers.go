package peers

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/sealane/sealane/internal/base/config"

	peerv1 "github.com/sealane/sealane/internal/gen/sealane/peer/v1"
)

// tryAnswerWithin bounds a TryReceivers call. It is longer than the other node's own connection attempts take.
const tryAnswerWithin = 6 * time.Second

// TryReceivers asks up to two other nodes to connect to the given receivers. It returns the first response that reports
// a successful connection, or else the last response. It returns nil if no node has responded.
func (p *Peers) TryReceivers(
	ctx context.Context, m *peerv1.TryReceiversRequest,
) (answer *peerv1.TryReceiversResponse) {
	nodes, hellos, answers := p.Others(), p.LastHellos(), 0
	rand.Shuffle(len(nodes), func(i, j int) { nodes[i], nodes[j] = nodes[j], nodes[i] })
	for _, node := range nodes {
		g := hellos[node]
		if !g.Reachable() || g.Answer.GetVitals() == nil {
			continue
		}
		bounded, cancel := context.WithTimeout(ctx, config.ScaleTimeout(p.cfg, tryAnswerWithin))
		got, err := p.Client(node).TryReceivers(bounded, m)
		cancel()
		if err != nil {
			continue
		}
		answer = got
		answers++
		if len(got.GetConnected()) > 0 || answers == 2 {
			break
		}
	}
	return answer
}
