package sendstatus

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/sealane/sealane/controlops"
	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/stream"
)

// An operation takes only the messages that still match when it reaches them. So a customer could save messages from
// the platform's slow purge by replaying them, or spoil its slow replay by a purge, and the operation would report
// success.

var (
	sends   = []controlops.Kind{controlops.Replay, controlops.Recover, controlops.Seek, controlops.Resolve}
	removes = []controlops.Kind{controlops.Purge, controlops.CancelMessages}
	closes  = []controlops.Kind{controlops.CloseLane, controlops.DeleteSubscription, controlops.DeleteStream}
)

// CheckOperations refuses a customer's work that would take messages away from an unfinished operation of the platform.
// A pause and an erasure are always possible.
func (f Finder) CheckOperations(ctx context.Context, w *controlops.Work) error {
	if !f.customer || w.DryRun || !slices.Contains(slices.Concat(sends, removes, closes), w.Kind) {
		return nil
	}
	if err := f.groups.Control.Refresh(ctx); err != nil {
		return err
	}
	open, err := catalog.OpenOperations(f.groups.ControlState())
	if err != nil {
		return err
	}
	queued, err := catalog.OpenQueuedOf(f.groups.ControlState(), f.caller.Namespace)
	if err != nil {
		return err
	}
	for _, o := range slices.Concat(open, queued) {
		running := cmp.Or(o.Work, o.Params.Each)
		if running == nil || running.DryRun || o.Stopping || f.caller.MayUndo(running.Party, o.Actor) {
			continue
		}
		covers := running.Namespace == f.caller.Namespace || running.Namespace == ""
		if covers && opposes(w.Kind, running.Kind) && mayShareMessages(w, running) {
			return fmt.Errorf("%w: its operation %s has not ended; try again later", apierr.ErrOnHold, running.Kind)
		}
	}
	return nil
}

// CheckReschedule is CheckOperations for a reschedule. Like a replay it makes a new generation, which a running
// cancellation would leave alone.
func (f Finder) CheckReschedule(ctx context.Context) error {
	return f.CheckOperations(ctx, &controlops.Work{Kind: controlops.Replay})
}

func opposes(kind, running controlops.Kind) bool {
	if slices.Contains(removes, running) {
		return !slices.Contains(removes, kind)
	}
	return slices.Contains(sends, running) && !slices.Contains(sends, kind)
}

// mayShareMessages reports whether two operations may select the same messages. One without a destination may select
// any, and a stream or a subscription may feed any destination.
func mayShareMessages(a, b *controlops.Work) bool {
	first := cmp.Or(a.Destination, a.Filter.Destination)
	second := cmp.Or(b.Destination, b.Filter.Destination)
	return first == second || first == "" || second == "" || stream.IsKey(first) || stream.IsKey(second)
}
