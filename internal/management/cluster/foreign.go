package cluster

import (
	"context"
	"fmt"
	"slices"

	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/contract/cause"

	peerv1 "github.com/sealane/sealane/internal/gen/sealane/peer/v1"
)

// checkNamedPeers fails the start of a restored node that is still alone and paused, if a peer in its configuration
// belongs to another cluster. The backup was then probably restored on several nodes, and each of them would deliver
// every message. In all other cases such a peer is only reported (see watchSettings), since an old address may have
// been reassigned.
func (mb *Member) checkNamedPeers(ctx context.Context) error {
	if !mb.groups.Cluster.AwaitsResume || len(mb.peers.Others()) > 0 {
		return nil
	}
	for _, node := range mb.peers.Named() {
		if node == mb.cfg.NodeID {
			continue
		}
		if foreign, _ := mb.isForeign(ctx, node); foreign {
			return fmt.Errorf("%w: %s is of another cluster. Every restore makes a new cluster: restore on one node, "+
				"start it without initial-cluster and join, and start the others with empty directories and join",
				apierr.ErrConfig, nameOf(node, mb.cfg.Join))
		}
	}
	return nil
}

// isForeign reports whether a node belongs to another cluster. known is false if the node did not say. The cluster that
// this one was restored from does not count, because a restored node may keep its old settings.
func (mb *Member) isForeign(ctx context.Context, node string) (foreign, known bool) {
	answer, err := mb.hello(ctx, node, askTimeout, &peerv1.HelloRequest{})
	why := cause.Of(err)
	if why.Code != cause.OtherCluster {
		return false, answer.GetIncarnation() != 0
	}
	origin := func(r catalog.Restored) bool { return slices.Contains(why.IDs, fmt.Sprintf("%016x", r.From)) }
	return !slices.ContainsFunc(mb.groups.Cluster.Restores, origin), true
}
