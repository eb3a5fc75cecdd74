package read

import (
	"context"
	"encoding/json"

	"github.com/sealane/sealane/internal/replica/activity"

	peerv1 "github.com/sealane/sealane/internal/gen/sealane/peer/v1"
)

// Activity returns a namespace's recent traffic from the replica that v was read from. ok is false if that replica does
// not answer.
func (v *View) Activity(ctx context.Context, namespace string) (h activity.History, ok bool) {
	if v.prefetching {
		return h, false
	}
	if v.Read.GetNode() == v.reader.cfg.NodeID {
		if r := v.Shard.Here(); r != nil {
			return r.Activity.History(namespace), true
		}
		return h, false
	}
	ctx, cancel := context.WithTimeout(ctx, runtimeWait)
	defer cancel()
	m := &peerv1.ActivityRequest{Group: v.Shard.Ref.Number, Namespace: namespace}
	out, err := v.reader.peers.Client(v.Read.GetNode()).Activity(ctx, m)
	if err == nil {
		err = json.Unmarshal(out.GetHistory(), &h)
	}
	return h, err == nil
}
