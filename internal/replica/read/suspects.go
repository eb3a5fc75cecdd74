package read

import (
	"context"
	"time"

	peerv1 "github.com/sealane/sealane/internal/gen/sealane/peer/v1"
	"github.com/sealane/sealane/shard/record"
)

// suspectsWait bounds the request for suspect lanes to one node. It allows for that node's first walk over all its
// lanes.
const suspectsWait = 3 * time.Second

// Suspects returns the lanes of any namespace that may be stopped, failing or blocked. most limits their number. It
// asks the leader, which alone knows the blocked lanes, and falls back to the view's replica. ok is false if neither
// answers.
func (v *View) Suspects(ctx context.Context, most int) (ids []record.LaneID, ok bool) {
	leader := v.Shard.Ref.Leader()
	if ids, ok = v.suspectsAt(ctx, leader, most); ok || leader == v.Read.GetNode() {
		return ids, ok
	}
	return v.suspectsAt(ctx, v.Read.GetNode(), most)
}

func (v *View) suspectsAt(ctx context.Context, node string, most int) (ids []record.LaneID, ok bool) {
	ctx, cancel := context.WithTimeout(ctx, suspectsWait)
	defer cancel()
	if node == "" {
		return nil, false
	}
	if node == v.reader.cfg.NodeID {
		r := v.Shard.Here()
		if r == nil {
			return nil, false
		}
		ids, err := r.Suspects(ctx, most)
		return ids, err == nil
	}
	out, err := v.reader.peers.Client(node).LaneStatus(ctx, &peerv1.LaneStatusRequest{
		Group:       v.Shard.Ref.Number,
		MaxSuspects: uint32(most),
	})
	for _, id := range out.GetSuspects() {
		ids = append(ids, record.LaneID(id))
	}
	return ids, err == nil
}
