package operationapi

import (
	"context"
	"slices"
	"time"

	"github.com/sealane/sealane/controlops"
	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/replica/feed"
	"github.com/sealane/sealane/internal/replica/read"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
)

// unrelayedCountTimeout bounds the count of the unrelayed entries that a cancellation leaves.
const unrelayedCountTimeout = time.Second

// maySelectUnrelayed reports whether an operation is a cancellation that could select the unrelayed entries of push
// subscriptions.
func maySelectUnrelayed(w *controlops.Work) bool {
	return w.Kind == controlops.CancelMessages && !stream.IsKey(w.Destination) && w.Filter.DeliverAfter == 0
}

// findUnrelayed finds the unrelayed entries that match a cancellation. It lists those to cancel in Work.Missed, and
// counts the rest in Work.Unrelayed. preview is the dry run that the cancellation confirms, or nil.
func (s *Service) findUnrelayed(ctx context.Context, w, preview *controlops.Work) error {
	if !maySelectUnrelayed(w) {
		return nil
	}
	if !w.IncludeHeld {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, unrelayedCountTimeout)
		defer cancel()
	}
	s.groups.Control.CatchUp(ctx)
	err := s.eachFeed(ctx, w, func(f *feed.Feed) error { return addUnrelayed(f, w, preview) })
	if !w.IncludeHeld {
		return nil // the count is only a note, so a stream that cannot be read does not stop the cancellation
	}
	if v := w.Check(); v != nil {
		return apierr.Invalid(w.Kind.String()+"."+v.Field, "%s", v.Text)
	}
	return err
}

// eachFeed calls fn for each partition of each push subscription to an operation's destination.
func (s *Service) eachFeed(ctx context.Context, w *controlops.Work, fn func(*feed.Feed) error) error {
	feeds := feed.NewSet(ctx, s.reader, read.Linearizable)
	defer feeds.Close()
	return feeds.Into(w.Namespace, w.Destination, fn)
}

func addUnrelayed(f *feed.Feed, w, preview *controlops.Work) (err error) {
	if w.Withdraws {
		f.IgnoreWithdrawals()
	}
	var unrelayed command.Missed
	if w.IncludeHeld {
		if unrelayed, err = unrelayedRange(f, preview); err != nil {
			return err
		}
	}
	shown := unrelayed.Entries
	unrelayed.Entries = 0
	err = f.Scan(func(e *record.StreamEntry, waits bool) bool {
		switch {
		case !waits, !cancels(w, e):
		case e.Offset > unrelayed.After && e.Offset <= unrelayed.Through:
			unrelayed.Entries++
		default:
			w.Unrelayed++
		}
		return true
	})
	if err != nil {
		return err
	}
	if preview != nil && unrelayed.Entries > shown {
		return apierr.Invalid("confirms", "names a dry run from before a change of subscription %q; make a new one",
			stream.Name(f.Cursor.Key))
	}
	// Keep a range even if it was relayed since the dry run. It tells the lanes which new messages the dry run counted.
	if unrelayed.Entries > 0 || shown > 0 {
		w.Missed = append(w.Missed, unrelayed)
	}
	return nil
}

// unrelayedRange returns the offsets that a cancellation may take: those of its dry run, or else all that are unrelayed
// now.
func unrelayedRange(f *feed.Feed, preview *controlops.Work) (command.Missed, error) {
	c := f.Cursor
	if preview == nil {
		passed, err := f.Passed()
		return command.Missed{
			Subscription: c.Key, Partition: c.Partition, Seeks: c.Seeks, After: passed, Through: f.Partition.Head,
		}, err
	}
	i := slices.IndexFunc(preview.Missed, func(m command.Missed) bool {
		return m.Subscription == c.Key && m.Partition == c.Partition && m.Seeks == c.Seeks
	})
	if i < 0 {
		return command.Missed{}, nil
	}
	return preview.Missed[i], nil
}

func cancels(w *controlops.Work, e *record.StreamEntry) bool {
	f := &w.Filter
	selected := record.Skip{
		EventType: w.EventTypes(), After: f.FailedAfter, Before: f.FailedBefore, Withdraws: w.Withdraws,
	}
	return selected.Matches(e.Publication(), e.At)
}
