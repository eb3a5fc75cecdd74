package feed

import (
	"slices"

	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/replica/read"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
)

// A page of a recover's walk examines at most pageScan entries, and carries at most pageBytes
// unless one entry is larger.
const (
	pageScan  = 20_000
	pageBytes = 192 << 10
)

// walk finds the events for one step of a recover.
type walk struct {
	*command.ControlStep
	page  *command.EventPage
	after uint64 // the last offset before the recover's period
	bytes int
}

// FindEvents gives a step of a recover the next page of its walk through the streams. op is the operation's record in
// the shard with the view here, which has the destination's slots.
func (s *Set) FindEvents(step *command.ControlStep, op *record.OperationRecord, here *read.View, slots []uint32) error {
	leg, after := int(op.Walk.Leg), op.Walk.Offset
	legs := len(step.Missed) * len(slots)
	if leg < legs-1 && after >= step.Missed[leg/len(slots)].Through {
		leg, after = leg+1, 0
	}
	in, slot := step.Missed[leg/len(slots)], slots[leg%len(slots)]
	w := &walk{ControlStep: step, page: &command.EventPage{Leg: uint32(leg), Through: in.Through}}
	step.Events = w.page
	if step.DryRun && op.Steps > 1 && here.Now.Sub(op.FirstAt) > 2*record.DryRunTime {
		w.page.Last = true
		w.page.Cut = true
		return nil
	}
	groups := s.reader.Groups()
	name := record.Part{Namespace: step.Namespace, Key: in.Subscription, Partition: in.Partition}
	v, exists, err := catalog.Newest(groups.ControlState(), name.Namespace, name.Key)
	if err == nil && exists && in.Partition < v.Spec.Lane.Spread {
		var f *Feed
		if f, err = s.Open(groups.ShardOfSlot(&v, in.Partition), name); err == nil {
			w.page.Batch = &command.Relay{Part: name, Destination: step.Selection.Destination, Slot: slot}
			local := f.owned && f.Destination.Home != "" && f.View.Shard == here.Shard
			w.after = in.After
			if step.IncludeSkipped { // the events that are held may be older
				in.After = min(in.After, f.Cursor.Position(f.Partition))
			}
			err = w.scan(f, max(after, in.After), local)
		}
	}
	w.page.Last = leg == legs-1 && w.page.Through == in.Through
	return UnlessGone(err)
}

// scan adds the events after an offset to the page, and ends the page early once it is full. local says that the
// messages can share the payloads of their entries, as those of the relay do.
func (w *walk) scan(f *Feed, after uint64, local bool) error {
	page, scanned := w.page, 0
	return f.Partition.ScanEntries(f.View.State, after, func(e *record.StreamEntry) (bool, error) {
		if e.Offset > page.Through {
			return false, nil
		}
		scanned++
		if scanned > pageScan || len(page.Found) >= int(w.Max) || w.bytes > 0 && w.bytes+e.Size() > pageBytes {
			page.Through = e.Offset - 1
			return false, nil
		}
		as, err := w.finding(f, e)
		if as == 0 || err != nil {
			return true, err
		}
		found := command.FoundEvent{Offset: e.Offset, At: e.At, As: as}
		if as.Sent() && !w.DryRun {
			found.OrderingKey = e.OrderingKey
			w.bytes += e.Size()
			if lifted := w.IgnoreExpireAt && e.ExpireAt != 0 && as != command.FoundHeld; lifted || !local {
				err = w.addCopy(f, e, lifted)
			}
		}
		page.Found = append(page.Found, found)
		return true, err
	})
}

// finding returns what the recover does with an entry, or 0 if it does not select it.
func (w *walk) finding(f *Feed, e *record.StreamEntry) (as command.Finding, err error) {
	selected := e.SelectedBy(f.Filter)
	asked := e.Offset > w.after && stream.Selects(w.EventTypes(), e.EventType) && (selected || w.IncludeDelivered)
	held := w.mayBeHeld(f, e)
	if e.Erased() || f.slotOf(e) != w.page.Batch.Slot || !asked && !held {
		return 0, nil
	}
	v, err := f.Judge(e)
	switch {
	case v.Waits && held:
		return command.FoundHeld, err
	case err != nil, !asked, v.Waits, v.Pending:
		return 0, err
	case v.Had && w.IncludeDelivered:
		as = command.FoundDelivered
	case v.Had, v.Failed, !selected: // the recover's queue has a failed message
		return 0, nil
	case !v.Known && w.IncludeDelivered:
		as = command.FoundNotKnown
	case !w.IncludeSkipped:
		return 0, nil
	case !v.Known:
		return command.FoundLeftUnknown, nil
	default:
		as = command.FoundSkipped
	}
	switch {
	case v.Withdrawn, v.Withheld && w.Party.IsCustomer(w.Actor):
		return command.FoundWithdrawn, nil
	case f.TooLate(e) && !w.IgnoreExpireAt:
		return command.FoundLate, nil
	}
	return as, nil
}

// mayBeHeld reports whether an entry is a command.FoundHeld if it waits. Only listed entries precede a skipped one.
func (w *walk) mayBeHeld(f *Feed, e *record.StreamEntry) bool {
	c := f.Cursor
	unread := e.Offset > c.Position(f.Partition) && e.At > c.ReadableSince
	return w.IncludeSkipped && !w.DryRun && e.OrderingKey != "" && unread && e.Offset <= c.Listed
}

// addCopy adds an entry to the page's batch, in the version that the destination gets. lifted removes its expire_at.
func (w *walk) addCopy(f *Feed, e *record.StreamEntry, lifted bool) error {
	if target := f.Destination.Spec.Target; target == nil || target.Kind != stream.KindStream {
		e = e.In(f.Filter.Choose(&e.Labels))
	}
	copied := *e
	if lifted {
		copied.ExpireAt = 0
	}
	err := f.Partition.LoadPayload(f.View.State, &copied)
	copied.Payload = slices.Clone(copied.Payload) // the step outlives the view
	w.page.Batch.Entries = append(w.page.Batch.Entries, copied)
	return err
}
