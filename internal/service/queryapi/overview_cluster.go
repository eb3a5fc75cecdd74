package queryapi

import (
	"context"
	"fmt"
	"slices"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/base/access"
	"github.com/sealane/sealane/internal/base/wait"
	"github.com/sealane/sealane/internal/replica/read"
	"github.com/sealane/sealane/shard/record"
)

// mayViewAllNamespaces refuses a view of all namespaces to a caller without the role platform.
func mayViewAllNamespaces(ctx context.Context) error {
	if err := access.From(ctx).May(access.Anywhere); err != nil {
		return fmt.Errorf("all_namespaces: %w", err)
	}
	return nil
}

// fillClusterOverview lists the troubled lanes of all namespaces. It reads only the lanes that each shard's in-memory
// summary (group.Census) marks as possibly troubled.
func fillClusterOverview(ctx context.Context, out *sealanev1.GetOverviewResponse, views []*read.View, limit int) error {
	most := min(2*limit+32, maxSuspects+1) // ask for extra, since some suspects turn out to be healthy
	ids := make([][]record.LaneID, len(views))
	answered := make([]bool, len(views))
	err := wait.Each(views, func(i int, v *read.View) error {
		ids[i], answered[i] = v.Suspects(ctx, most)
		return ctx.Err()
	})
	if err != nil {
		return err
	}
	var likely suspects
	cut := false
	for i, v := range views {
		if !answered[i] {
			out.UnreadableShards = append(out.UnreadableShards, uint32(v.Shard.Number))
		}
		cut = cut || len(ids[i]) == most
		for _, id := range ids[i] {
			l, known, err := record.GetLane(v.State, id)
			if err != nil {
				return err
			}
			if known {
				likely.consider(v, &l)
			}
		}
	}
	slices.Sort(out.UnreadableShards)
	lanes, capped, err := likely.examine(ctx, limit)
	out.TroubledLanes = lanes
	out.TroubledLanesCapped = capped || cut
	return err
}
