package sendstatus

import (
	"context"
	"fmt"

	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/replica/read"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/lane"
	"github.com/sealane/sealane/shard/record"
)

// holds reports whether the platform has paused or closed a lane, so that the caller cannot change that.
func (f Finder) holds(l *record.LaneRecord) bool {
	stopped := l.Gate == lane.GateClosed || l.PausedByOperator()
	return stopped && f.customer && !f.caller.MayUndo(l.GateParty, l.GateActor)
}

// CheckHold refuses a customer's call that resumes, closes or deletes something that the platform has stopped. Deleting
// it and creating it again would get round the stop. name is that of a destination, or the key of a subscription or a
// stream.
func (f Finder) CheckHold(ctx context.Context, reader *read.Reader, name string, deletes bool) error {
	if !f.customer {
		return nil
	}
	if err := f.groups.Control.Refresh(ctx); err != nil {
		return err
	}
	if f.caller.Link != nil && len(f.Namespace(f.caller.Namespace)) > 0 {
		return apierr.ErrOnHold // the portal shows every endpoint as on hold
	}
	names := []string{name}
	var err error
	if stream.IsStream(name) {
		names, err = catalog.SubscriptionsOf(f.groups.ControlState(), f.caller.Namespace, name)
	}
	for i := 0; i < len(names) && err == nil; i++ {
		err = f.checkLanes(ctx, reader, names[i], deletes)
	}
	return err
}

func (f Finder) checkLanes(ctx context.Context, reader *read.Reader, name string, deletes bool) error {
	v, ok, err := catalog.Newest(f.groups.ControlState(), f.caller.Namespace, name)
	if err != nil || !ok || v.Deleted {
		return err
	}
	onHold := fmt.Errorf("%w: %s", apierr.ErrOnHold, catalog.Describe(name))
	if deletes && v.Spec.OffByPlatform {
		return onHold
	}
	for slot := range v.Spec.Lane.Spread {
		l, _, err := reader.LaneIn(ctx, f.groups.ShardOfSlot(&v, slot), v.Namespace, name, slot, read.Linearizable)
		if err != nil {
			return err
		}
		if f.holds(&l) {
			return onHold
		}
	}
	return nil
}
