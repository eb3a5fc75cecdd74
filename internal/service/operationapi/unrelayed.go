package operationapi

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/sealane/sealane/controlops"
	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/replica/group"
	"github.com/sealane/sealane/internal/replica/read"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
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
	err := s.eachFeed(ctx, w, func(f *feed) error { return f.addUnrelayed(ctx, w, preview) })
	if !w.IncludeHeld {
		return nil // the count is only a note, so a stream that cannot be read does not stop the cancellation
	}
	if v := w.Check(); v != nil {
		return apierr.Invalid(w.Kind.String()+"."+v.Field, "%s", v.Text)
	}
	return err
}

// feed is one partition of a push subscription, with the entries that its destination has received or cancelled.
type feed struct {
	state     record.Reader
	cursor    *record.Cursor
	partition *record.Partition
	relayed   uint64                         // the entries after this offset are unrelayed
	cancelled func(*record.StreamEntry) bool // nil if no entry is cancelled
}

// eachFeed calls fn for each partition of each push subscription to an operation's destination.
func (s *Service) eachFeed(ctx context.Context, w *controlops.Work, fn func(*feed) error) error {
	control := s.groups.ControlState()
	d, _, err := catalog.Newest(control, w.Namespace, w.Destination)
	if err != nil {
		return err
	}
	keys, err := catalog.PushesTo(control, w.Namespace, w.Destination)
	if err != nil {
		return err
	}
	for _, key := range keys {
		subscription, _, err := catalog.Newest(control, w.Namespace, key)
		for i := uint32(0); i < subscription.Spec.Lane.Spread && err == nil; i++ {
			name := record.Part{Namespace: w.Namespace, Key: key, Partition: i}
			err = s.readFeed(ctx, &d, name, s.groups.ShardOfSlot(&subscription, i), fn)
		}
		if _, gone := errors.AsType[*record.Rejection](err); err != nil && !gone {
			return err
		}
	}
	return nil
}

func (s *Service) readFeed(
	ctx context.Context, d *catalog.Version, name record.Part, sh *group.Shard, fn func(*feed) error,
) error {
	return s.reader.Confirmed(ctx, sh, true, func(v *read.View) error {
		c, p, err := query.OpenSubscription(v.State, name)
		if err != nil {
			return err
		}
		f := &feed{state: v.State, cursor: c, partition: p, relayed: c.Position(p)}
		if f.relayed >= p.Head {
			return fn(f)
		}
		taken, err := s.relayedThrough(ctx, d, c)
		if err != nil {
			return err
		}
		f.relayed = max(f.relayed, taken)
		// Every lane records the same cancelled ranges, so reading the first lane is enough.
		err = s.reader.Confirmed(ctx, s.groups.ShardOfSlot(d, 0), true, func(lane *read.View) (err error) {
			f.cancelled, err = query.CancelledInLane(lane.State, c, d.Spec.Name, 0)
			return err
		})
		if err != nil {
			return err
		}
		return fn(f)
	})
}

// scanUnrelayed calls fn for each unrelayed entry that the destination is going to get.
func (f *feed) scanUnrelayed(ctx context.Context, fn func(*record.StreamEntry)) error {
	s, err := record.Definition[stream.Subscription](f.state, f.cursor.Part)
	if err != nil || f.relayed >= f.partition.Head {
		return err
	}
	filter := s.Filter.With(f.cursor.Earlier)
	return f.partition.ScanEntries(f.state, f.relayed, func(e *record.StreamEntry) (bool, error) {
		if e.SelectedBy(filter) && (f.cancelled == nil || !f.cancelled(e)) {
			fn(e)
		}
		return true, ctx.Err()
	})
}

// countUnrelayed counts the unrelayed entries that the destination is going to get.
func (f *feed) countUnrelayed(ctx context.Context) (n uint64, err error) {
	if f.cancelled == nil {
		return f.cursor.Unrelayed(f.state, f.partition, f.relayed)
	}
	err = f.scanUnrelayed(ctx, func(*record.StreamEntry) { n++ })
	return n, err
}

func (f *feed) addUnrelayed(ctx context.Context, w, preview *controlops.Work) error {
	var unrelayed command.Missed
	if w.IncludeHeld {
		unrelayed = f.unrelayedRange(preview)
	}
	shown := unrelayed.Entries
	unrelayed.Entries = 0
	var left uint64
	err := f.scanUnrelayed(ctx, func(e *record.StreamEntry) {
		switch {
		case !cancels(w, e):
		case e.Offset > unrelayed.After && e.Offset <= unrelayed.Through:
			unrelayed.Entries++
		default:
			left++
		}
	})
	if err == nil || ctx.Err() != nil { // after another error, the read may be repeated
		w.Unrelayed += left
	}
	if err != nil {
		return err
	}
	if preview != nil && unrelayed.Entries > shown {
		return apierr.Invalid("confirms", "names a dry run from before a change of subscription %q; make a new one",
			stream.Name(f.cursor.Key))
	}
	// Keep a range even if it was relayed since the dry run. It tells the lanes which new messages the dry run counted.
	if unrelayed.Entries > 0 || shown > 0 {
		w.Missed = append(w.Missed, unrelayed)
	}
	return nil
}

// unrelayedRange returns the offsets that a cancellation may take: those of its dry run, or else all that are unrelayed
// now.
func (f *feed) unrelayedRange(preview *controlops.Work) command.Missed {
	c := f.cursor
	if preview == nil {
		return command.Missed{
			Subscription: c.Key, Partition: c.Partition, Seeks: c.Seeks, After: f.relayed, Through: f.partition.Head,
		}
	}
	i := slices.IndexFunc(preview.Missed, func(m command.Missed) bool {
		return m.Subscription == c.Key && m.Partition == c.Partition && m.Seeks == c.Seeks
	})
	if i < 0 {
		return command.Missed{}
	}
	return preview.Missed[i]
}

func cancels(w *controlops.Work, e *record.StreamEntry) bool {
	f := &w.Filter
	selected := record.Skip{EventType: w.EventTypes(), After: f.FailedAfter, Before: f.FailedBefore, Withdraws: w.Withdraws}
	return selected.Matches(e.Publication(), e.At)
}
