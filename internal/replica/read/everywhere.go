package read

import (
	"context"
	"sync"
	"time"

	"github.com/sealane/sealane/internal/catalog"

	peerv1 "github.com/sealane/sealane/internal/gen/sealane/peer/v1"
)

// everywhereWait bounds the wait for a node that is slow or cut off.
const everywhereWait = 2 * time.Second

// AwaitEverywhere waits until the other nodes have applied as much of the control group's log as this node. It is for
// a change that must govern the caller's next publish through any node, since a publish reads only the local replica.
func (r *Reader) AwaitEverywhere(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, everywhereWait)
	defer cancel()
	open := &peerv1.OpenView{Group: catalog.ControlGroup, Index: r.groups.Control.Group.Applied()}
	var waiting sync.WaitGroup
	for _, node := range r.peers.Others() {
		if _, answers := r.peers.Disk(node); !answers {
			continue
		}
		waiting.Go(func() {
			// The view opens once the node has the index. A node that fails catches up by itself.
			view, err := r.peers.Client(node).View(ctx)
			if err == nil && view.Send(&peerv1.ViewRequest{Step: &peerv1.ViewRequest_Open{Open: open}}) == nil {
				_, _ = view.Recv()
			}
		})
	}
	waiting.Wait()
}
