package queryapi

import (
	"context"
	"maps"
	"slices"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/base/auth"
	"github.com/sealane/sealane/internal/replica/read"
	"github.com/sealane/sealane/internal/service/sendstatus"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// addReaders adds a namespace's entries to its overview, and up to limit event_store subscriptions that are behind.
func addReaders(ctx context.Context, out *sealanev1.GetOverviewResponse, views []*read.View, limit int) error {
	behind := map[string]*sealanev1.SendStatus{}
	for _, v := range views {
		err := query.ScanPartitionsOf(v.State, auth.NamespaceOf(ctx), func(p *record.Partition) (bool, error) {
			if p.Deleted || p.Len() == 0 {
				return true, nil
			}
			out.Entries += p.Len()
			return true, findBehind(ctx, v, p, behind)
		})
		if err != nil {
			return err
		}
	}
	names := slices.Sorted(maps.Keys(behind))
	for _, name := range names[:min(len(names), limit)] {
		reader := &sealanev1.TroubledReader{Subscription: name, SendStatus: behind[name]}
		out.TroubledReaders = append(out.TroubledReaders, reader)
	}
	return nil
}

func findBehind(ctx context.Context, v *read.View, p *record.Partition, behind map[string]*sealanev1.SendStatus) error {
	return p.ScanCursors(v.State, func(c *record.Cursor) (bool, error) {
		if c.Type != stream.EventStore {
			return true, nil
		}
		status, err := sendstatus.For(ctx, v.Groups()).Reader(v, &query.GroupView{Cursor: c, Partition: p})
		if name := stream.Name(c.Key); sendstatus.Has(status, sealanev1.StopCause_BEHIND) {
			behind[name] = sendstatus.Join(behind[name], status)
		}
		return true, err
	})
}
