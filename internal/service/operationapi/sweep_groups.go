package operationapi

import (
	"context"
	"errors"

	"github.com/sealane/sealane/controlops"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/replica/read"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// A cancellation that withdraws certain events must reach the consumer groups too, or a worker gets them. One that
// clears the backlog of all webhooks must not take the workers' jobs. For that one, a group's part is only a dry run,
// so that the result can name the groups that still have a match.

// includesGroups reports whether a sweep cancels the messages and unread entries of consumer groups.
func includesGroups(each *controlops.Work) bool {
	f := &each.Filter
	return each.IncludeHeld && (f.EventType != "" || f.FailedAfter != 0 || f.FailedBefore != 0)
}

// visits reports whether a definition may need a part.
func (w *sweep) visits(n catalog.Name) bool {
	return !stream.IsKey(n.Name) || w.op.Kind == controlops.CancelSweep
}

// groupHasWork reports whether a subscription is a consumer group with unread entries or waiting messages.
func (w *sweep) groupHasWork(ctx context.Context, d *catalog.Version) (found bool, err error) {
	subscription, err := stream.Decode[stream.Subscription](d.Spec.Target.Spec)
	if err != nil || subscription.Type != stream.Group {
		return false, err
	}
	for i := uint32(0); i < d.Spec.Lane.Spread && !found && err == nil; i++ {
		name := record.Part{Namespace: d.Namespace, Key: d.Spec.Name, Partition: i}
		err = w.reader.Confirmed(ctx, w.groups.ShardOfSlot(d, i), true, func(v *read.View) error {
			c, p, err := query.OpenSubscription(v.State, name)
			found = err == nil && c.Position(p) < p.Head
			return err
		})
	}
	if _, gone := errors.AsType[*record.Rejection](err); gone {
		return false, nil
	}
	if found || err != nil {
		return found, err
	}
	return w.lanesHaveWork(ctx, d, w.op.Params.Each)
}
