package queryapi

import (
	"context"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/replica/read"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/shard/query"
)

// noteCancelledUnrelayed marks a waiting event as skipped if it was cancelled while it waited in the stream. A stream
// may have many stopped subscriptions, so a lane is read only if some operation may have skipped the event.
func (a *absence) noteCancelledUnrelayed(ctx context.Context) error {
	destination := a.versions[0].Destination
	if destination == "" || a.fate.Waiting == nil || a.entry == nil {
		return nil
	}
	skippedBy, _, err := a.otherCauses()
	if err != nil || skippedBy == "" {
		return err
	}
	d, ok, err := catalog.Newest(a.groups.ControlState(), a.namespace, destination)
	if err != nil || !ok {
		return err
	}
	return a.reader.Confirmed(ctx, a.groups.ShardOfSlot(&d, 0), true, func(v *read.View) error {
		cancelled, err := query.CancelledInLane(v.State, a.cursor, destination, 0)
		if cancelled != nil && cancelled(a.entry) {
			a.is(sealanev1.Fate_SKIPPED, "It was cancelled while it waited in the stream.")
			a.fate.Waiting = nil
		}
		return err
	})
}

// pause returns the wait of an unread event for the stops of its subscription, or nil. A push subscription has those of
// its destination, whose lanes may be in other shards.
func (a *absence) pause(ctx context.Context) (*sealanev1.Waiting, error) {
	if a.cursor.Type != stream.Push {
		return a.pauses[a.cursor.Key], nil
	}
	d, ok, err := catalog.Newest(a.groups.ControlState(), a.namespace, a.versions[0].Destination)
	if err != nil || !ok || d.Deleted {
		return nil, err
	}
	summaries, err := a.summarize(ctx, []catalog.Version{d})
	if err != nil {
		return nil, err
	}
	return waitForPerson(summaries[0].SendStatus.Stops), nil
}
