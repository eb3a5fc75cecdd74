package peers

import (
	"context"
	"time"

	peerv1 "github.com/sealane/sealane/internal/gen/sealane/peer/v1"
)

// shareWithin bounds one ShareIntake call to another node.
const shareWithin = 2 * time.Second

// ShareIntake tells the other nodes how many messages this node has accepted per namespace, for their rate quotas. It
// does not wait for them. A lost report is not repeated, so a node that was unreachable starts from an empty count.
func (p *Peers) ShareIntake(ctx context.Context, accepted map[string]uint64) {
	for _, node := range p.Others() {
		p.proc.Background.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, shareWithin)
			defer cancel()
			_, _ = p.Client(node).ShareIntake(ctx, &peerv1.ShareIntakeRequest{Accepted: accepted})
		})
	}
}
