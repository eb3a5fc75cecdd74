package backup

import (
	"cmp"
	"encoding/hex"
	"fmt"
	"strings"
	"time"

	"github.com/sealane/sealane/controlops"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
)

// noteInterrupted keeps the operations that were under way at the point. last has the groups' indexes there.
func (l *changeList) noteInterrupted(last []uint64) error {
	interrupted, err := catalog.Interrupted(l.kept, last)
	if err != nil {
		return err
	}
	repeating := l.undone.Waiting > 0 // then an open operation is that of a change which still waits
	for _, o := range interrupted {
		w, err := catalog.GetWork(l.kept, o.ID)
		if err != nil {
			return err
		}
		reused := false
		if w.RemovesDestination() {
			v, _, err := catalog.Newest(l.kept, w.Namespace, w.Destination)
			if err != nil {
				return err
			}
			reused = !v.Deleted
		}
		if reused || repeating && !o.State.Done() {
			continue
		}
		c := &catalog.RegisterOperation{
			ID: o.ID, Kind: o.Kind, Params: o.Params, Work: w, Actor: o.Actor, Reason: o.Reason,
		}
		if _, err := hex.Decode(c.Hash[:], []byte(o.Hash)); err != nil {
			return err
		}
		if err := l.noteOperation(&draft{At: o.RegisteredAt, Index: o.RegisteredIndex}, c); err != nil {
			return err
		}
	}
	return nil
}

// noteOperation keeps the registration of an operation, if that is a change.
func (l *changeList) noteOperation(d *draft, c *catalog.RegisterOperation) error {
	d.Actor = c.Actor
	d.command = c
	namespace, number := c.Params.Namespace, l.next()
	switch c.Kind {
	case controlops.PauseCluster:
		d.describe("pause", "", "the cluster")
	case controlops.ResumeCluster:
		d.describe("resume", "", "the cluster")
	case controlops.PauseNamespace:
		d.describe("pause", namespace, wholeNamespace)
	case controlops.ResumeNamespace:
		d.describe("resume", namespace, wholeNamespace)
	case controlops.SuspendNamespace:
		d.describe("deletion", namespace, "the namespace, with a grace")
		l.suspensions[namespace] = cmp.Or(l.suspensions[namespace], number)
	case controlops.RestoreNamespace:
		d.describe("change", namespace, "the namespace was restored after its deletion")
		delete(l.suspensions, namespace)
	case controlops.ApplyEndpointDefaults:
		if !c.Params.DryRun {
			d.describe("change", namespace, "the platform's defaults were given to existing endpoints")
			d.command = nil // each endpoint has a change of its own
			l.rollout = number
		}
	case controlops.CancelOperation:
		// Repeating the whole operation would do what its caller has kept it from doing.
		return l.undone.Settle(l.kept, l.selections[c.Params.Operation], catalog.ChangeLeftOut, "it was cancelled")
	}
	if w := cmp.Or(c.Work, c.Params.Each); w != nil && !w.DryRun && (!w.Part || c.Kind.Sweeps()) {
		l.describeWork(d, c.ID, w)
		if err := l.bound(d, c, w); err != nil {
			return err
		}
		d.marks = marksOf(w, d.At)
	}
	if err := l.keep(d); err != nil || d.Number == 0 || c.ID != l.mistake {
		return err
	}
	l.mistake = ""
	return l.undone.Settle(l.kept, number, catalog.ChangeLeftOut, "the point was chosen to precede it")
}

// describeWork describes an operation on lanes or messages. It leaves out those that send again: the receivers have
// what was sent, and a repeat would only make duplicates.
func (l *changeList) describeWork(d *draft, id string, w *controlops.Work) {
	name := definitionName(w.Destination)
	lanes := name
	if !w.AllSlots {
		lanes = fmt.Sprintf("slot %d of %s", w.Slot, name)
	}
	selection := func(kind, what string) {
		l.selections[id] = l.next()
		if filter := filterOf(w); len(filter) > 0 {
			what += " (" + strings.Join(filter, " ") + ")"
		}
		d.describe(kind, w.Namespace, "%s, by operation %s", what, strings.TrimPrefix(id, w.Namespace+"/"))
	}
	switch {
	case w.RemovesDestination():
		d.describe("deletion", w.Namespace, "%s", name)
		l.deleted[catalog.Name{Namespace: w.Namespace, Name: name}] = true
	case w.Kind == controlops.DeleteNamespace:
		d.describe("deletion", w.Destination, "the namespace, for good")
		l.deleted[catalog.Name{Namespace: w.Destination}] = true
		delete(l.suspensions, w.Destination)
	case w.ErasesMany():
		d.describe("erasure", w.Namespace, "%s", cmp.Or(strings.Join(filterOf(w), " "), "nothing that was stored"))
	case w.Kind == controlops.Erase:
		d.describe("erasure", w.Namespace, "entry %d-%d of %s", w.Slot, w.Offset, name)
	case w.Kind == controlops.CloseLane:
		d.describe("deletion", w.Namespace, "the lanes of %s", lanes)
	case w.Kind == controlops.PauseLane:
		d.describe("pause", w.Namespace, "%s", lanes)
	case w.Kind == controlops.ResumeLane && w.SkipMissed:
		d.describe("resume", w.Namespace, "%s, with --skip-missed", lanes)
	case w.Kind == controlops.ResumeLane:
		d.describe("resume", w.Namespace, "%s", lanes)
	case w.Kind == controlops.Seek:
		d.describe("change", w.Namespace, "%s: seek to %s", lanes, w.SeekTo)
	case w.Kind == controlops.RepinMessages:
		selection("change", "repin of "+name)
	case w.Kind == controlops.Resolve:
		selection("change", "verdict on uncertain attempts")
	case w.Kind == controlops.AbandonExport:
		selection("change", "abandoned exports")
	case w.Kind == controlops.Purge:
		selection("purge", "dead letters")
	case w.Kind == controlops.CancelMessages && w.Namespace == "":
		selection("cancellation", "messages of all namespaces")
	case w.Kind == controlops.CancelMessages && w.Destination == "":
		selection("cancellation", "messages of all destinations")
	case w.Kind == controlops.CancelMessages:
		selection("cancellation", "messages of "+name)
	}
}

// bound makes an operation select in the restored cluster what it has selected in the former one, and nothing newer.
func (l *changeList) bound(d *draft, c *catalog.RegisterOperation, w *controlops.Work) error {
	until := d.At
	if w.Confirms != "" {
		preview, _, err := catalog.GetOperation(l.former, w.Confirms)
		if err != nil {
			return err
		}
		until = cmp.Or(preview.RegisteredAt, until)
	}
	c.Params.DryRunIndex = 0
	w.Confirms = ""
	w.NextPage = ""
	w.Missed = nil
	w.Unrelayed = 0
	w.Named = 0
	w.Latest = 0
	w.IncludeRestored = w.Kind == controlops.CancelMessages
	w.Force = w.Kind == controlops.DeleteStream || w.Kind == controlops.DeleteSubscription
	switch {
	case c.Kind == controlops.CancelSweep:
		w.AsOf = cmp.Or(w.AsOf, until) // a filter by time would make it a withdrawal
	case w.Kind == controlops.CancelMessages, w.Kind == controlops.Resolve && len(w.Messages) == 0:
		w.Filter.FailedBefore = max(min(cmp.Or(w.Filter.FailedBefore, policy.MaxTime), until+1), w.Filter.FailedAfter+1)
	case w.Kind == controlops.Seek && w.SeekTo == "end":
		w.SeekTo = time.Unix(0, int64(until)).UTC().Format(time.RFC3339Nano)
	case (w.Kind == controlops.Purge || w.Kind == controlops.AbandonExport) && len(w.Messages) == 0:
		// Nothing fails before the resume, except the messages of a repeated deletion, which fail later than they did.
		w.AsOf = cmp.Or(w.AsOf, until)
		if w.AsOf > l.point {
			w.AsOf = 0
		}
	}
	return nil
}

// marksOf returns what keeps the outbox from bringing again the events and messages that an operation has ended.
func marksOf(w *controlops.Work, at policy.Time) (marks []catalog.Mark) {
	target := catalog.SubjectOfTarget(w.Namespace, cmp.Or(w.Destination, catalog.EachDestination))
	if w.Kind == controlops.Erase || w.Kind == controlops.Purge {
		for _, id := range w.Messages {
			marks = append(marks, catalog.Mark{Subject: catalog.SubjectOfMessage(id)})
		}
	}
	switch {
	case stream.IsSubscription(w.Destination):
	case w.RemovesDestination():
		return []catalog.Mark{{Subject: target, Before: at + 1}}
	case w.Kind == controlops.CancelMessages:
		mark := catalog.Mark{
			Subject:    target,
			After:      w.Filter.FailedAfter,
			Before:     min(cmp.Or(w.Filter.FailedBefore, policy.MaxTime), cmp.Or(w.AsOf, at)+1),
			EventTypes: w.EventTypes(),
			DueAfter:   w.Filter.DeliverAfter,
		}
		if stream.IsStream(w.Destination) { // it has cancelled the events that were still delayed
			mark.DueAfter = max(mark.DueAfter, at)
		}
		return []catalog.Mark{mark}
	case w.Kind == controlops.Erase:
		entries := w.Entries
		if !w.ErasesMany() {
			entries = []command.EntryToErase{{Stream: w.Destination, Partition: w.Slot, Offset: w.Offset, AsOf: w.AsOf}}
		}
		for _, e := range entries {
			id := stream.EntryID{Partition: e.Partition, Offset: e.Offset}
			subject := catalog.SubjectOfEntry(w.Namespace, e.Stream, id)
			marks = append(marks, catalog.Mark{Subject: subject, Before: e.AsOf + 1})
		}
		subject := catalog.SubjectOfTarget(w.Namespace, "")
		marks = append(marks, catalog.Mark{Subject: subject, Before: at + 1, Effect: catalog.MarkDoubts})
	}
	return marks
}

// filterOf returns what an operation selects, in the words of the command that starts it.
func filterOf(w *controlops.Work) (words []string) {
	add := func(given bool, format string, args ...any) {
		if given {
			words = append(words, fmt.Sprintf(format, args...))
		}
	}
	at := func(t policy.Time) string { return time.Unix(0, int64(t)).UTC().Format(time.RFC3339Nano) }
	f, event := &w.Filter, "failed"
	if w.Kind == controlops.CancelMessages {
		event = "accepted"
	}
	ids := w.EventIDs()
	for _, id := range w.Messages {
		ids = append(ids, id.String())
	}
	add(len(ids) > 0, "%s", firstFew(ids, " "))
	add(f.Destination != "", "--%s", definitionName(f.Destination))
	add(f.State != 0, "--state %s", f.State)
	add(f.Reason != 0, "--failed-for %s", f.Reason)
	add(f.ErrorClass != "", "--error-class %q", f.ErrorClass)
	add(f.Error != "", "--error with a text")
	add(f.ErrorHash != 0 || f.CauseHash != 0, "--selector of one row of a count")
	add(f.EventType != "", "--event-type %q", f.EventType)
	add(f.FailedAfter != 0, "--%s-after %s", event, at(f.FailedAfter))
	add(f.FailedBefore != 0, "--%s-before %s", event, at(f.FailedBefore))
	add(f.DeliverAfter != 0, "--deliver-after %s", at(f.DeliverAfter))
	add(w.IncludeHeld, "--include-held")
	add(w.Undo, "--undo")
	return words
}
