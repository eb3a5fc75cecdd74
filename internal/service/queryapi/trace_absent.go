package queryapi

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/mapping/convert"
	"github.com/sealane/sealane/internal/phrase/wording"
	"github.com/sealane/sealane/internal/replica/feed"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/shard/record"
)

// installLag is how long a version may take to reach a shard, whose clock may also differ from the control group's.
const installLag = time.Minute

// absence is what a subscription's own record says of an event, which explains why it has no message of it.
type absence struct {
	*tracer
	*tracedEvent
	feed.Verdict
	feed    *feed.Feed
	version catalog.Version // the subscription's newest
	fate    *sealanev1.EventFate
}

// judge asks each subscription of the event's stream for its verdict, or only those of the tracer's destination.
func (t *tracer) judge(feeds *feed.Set, e *tracedEvent) error {
	control := t.groups.ControlState()
	keys, err := catalog.SubscriptionsOf(control, t.namespace, e.streamKey)
	for i := 0; i < len(keys) && err == nil && len(e.absences) <= maxFates; i++ {
		a := &absence{tracer: t, tracedEvent: e}
		if a.version, _, err = catalog.Newest(control, t.namespace, keys[i]); err == nil && !a.version.Deleted {
			err = a.judge(feeds)
		}
	}
	return err
}

func (a *absence) judge(feeds *feed.Set) error {
	s, err := stream.Decode[stream.Subscription](a.version.Spec.Target.Spec)
	if err != nil || a.destination != "" && s.Destination != a.destination {
		return err
	}
	name := record.Part{Namespace: a.namespace, Key: a.version.Spec.Name, Partition: a.partition.Partition}
	if a.feed, err = feeds.Open(a.shard, name); err != nil {
		return feed.UnlessGone(err)
	}
	a.fate = &sealanev1.EventFate{Destination: s.Destination, Subscription: stream.Name(name.Key)}
	a.absences = append(a.absences, a)
	if a.entry != nil {
		a.Verdict, err = a.feed.Judge(a.entry)
	}
	return err
}

// addAbsences adds a fate for each subscription of the event's stream whose messages do not tell all: it has none, has
// delivered the event through one that is gone, or is going to make another.
func (t *tracer) addAbsences(ctx context.Context, out *sealanev1.EventTrace, e *tracedEvent) error {
	// A later subscription may have taken over a name, so the destination counts too. That of a group is its key.
	type route struct{ subscription, destination string }
	rows, delivered := map[route]int{}, map[string]bool{}
	for _, f := range out.Fates {
		r := route{f.Subscription, f.Message.GetDestination()}
		rows[r]++
		delivered[r.destination] = delivered[r.destination] || f.Fate == sealanev1.Fate_DELIVERED
		ofGroup := func(a *absence) bool { return a.feed.Cursor.Key == r.destination }
		if stream.IsKey(r.destination) && len(e.absences) <= maxFates && !slices.ContainsFunc(e.absences, ofGroup) {
			f.Explanation += " The group that read it was deleted since."
		}
	}
	for _, a := range e.absences {
		r := route{a.fate.Subscription, cmp.Or(a.fate.Destination, a.feed.Cursor.Key)}
		a.Had = a.Had && !delivered[r.destination]
		a.Waits = a.Waits && rows[r] <= a.Messages // unless it has been taken since
		if rows[r] > 0 && !a.Had && !a.Waits {
			continue
		}
		if len(out.Fates) >= maxFates {
			out.FatesCapped = true
			return nil
		}
		if err := a.explain(ctx); err != nil {
			return err
		}
		out.Fates = append(out.Fates, a.fate)
	}
	return nil
}

func (a *absence) is(fate sealanev1.Fate_Value, format string, args ...any) {
	a.fate.Fate = fate
	a.fate.Explanation = fmt.Sprintf(format, args...)
}

func (a *absence) explain(ctx context.Context) error {
	switch {
	case a.lost:
		a.is(sealanev1.Fate_NOT_KNOWN, "The cluster was restored from a backup that does not have this event.")
	case a.entry == nil && a.id.Entry().Offset < a.feed.Cursor.First:
		a.is(sealanev1.Fate_CREATED_LATER, "The subscription begins after this event, which retention has removed.")
	case a.entry == nil:
		a.is(sealanev1.Fate_NOT_KNOWN, "It has no message, and retention has removed the entry that would tell why.")
	case a.Had && a.feed.Cursor.Type == stream.EventStore:
		a.is(sealanev1.Fate_DELIVERED, "The subscription's reader has committed a later position.")
	case a.Had:
		a.is(sealanev1.Fate_DELIVERED, "It was delivered. Its message and its attempts are no longer kept.")
	case a.entry.Erased():
		a.is(sealanev1.Fate_ERASED, erasedText)
	case a.Waits && a.feed.TooLate(a.entry):
		a.is(sealanev1.Fate_EXPIRED, "Its expire_at passed at %s, while it waited in the stream.",
			timeText(convert.Timestamp(a.entry.ExpireAt).AsTime()))
	case a.Waits && a.feed.Outlived(a.entry):
		a.is(sealanev1.Fate_EXPIRED, "The group's lifetime has ended while it waited in the stream.")
	case a.Waits:
		return a.explainWait(ctx)
	default:
		a.explainNotSent()
		if a.Withheld && !a.Withdrawn {
			a.fate.Explanation += " The platform has held it back, so a customer's key or link cannot send it."
		}
	}
	if a.fate.Fate != sealanev1.Fate_SWITCHED_OFF || !a.feed.Off {
		return nil
	}
	pause, err := a.pause(ctx)
	a.fate.Stops = pause.GetStops()
	return err
}

// explainNotSent explains an event that was not delivered, does not wait, and has no message.
func (a *absence) explainNotSent() {
	const removed = " Its message is no longer kept. %s"
	filter, off := a.feed.AtAppend(a.entry.Offset)
	// Where the record is incomplete, a definition that is older than the event still tells what it has refused.
	unchanged := a.version.CreatedAt < a.entry.At.Add(-installLag)
	refused := (off || !a.entry.SelectedBy(filter)) && !a.Earlier && (a.Known || unchanged)
	ended := a.Fate.Undelivered > 0
	// A skip tells that even an event from before the record has waited, unless the filter may have refused it.
	known := a.Known || a.Skip != nil && a.entry.SelectedBy(a.feed.Filter)
	switch {
	case refused && !ended && off && a.entry.SelectedBy(filter):
		a.is(sealanev1.Fate_SWITCHED_OFF, "The endpoint was switched off. %s", a.remedy())
	case refused && !ended:
		a.filteredOut(filter, "was")
	case a.Earlier && !ended:
		a.is(sealanev1.Fate_CREATED_LATER, "The subscription begins after this event. %s", a.remedy())
	case a.Withdrawn && (known || a.entry.Offset > a.feed.Cursor.Position(a.partition)):
		a.is(sealanev1.Fate_WITHDRAWN, withdrawnText)
	case !known:
		a.is(sealanev1.Fate_NOT_KNOWN, "It has no message, and is older than the subscription's record.")
	case a.Fate.Ended == record.StateDeadLettered:
		a.is(sealanev1.Fate_FAILED, "It has failed."+removed, a.remedy())
	case a.Fate.Ended == record.StateExpired:
		a.is(sealanev1.Fate_EXPIRED, "It has expired."+removed, a.remedy())
	case a.Fate.Ended != record.StateUnspecified:
		a.is(sealanev1.Fate_CANCELLED, "It was cancelled."+removed, a.remedy())
	case a.Skip != nil && a.Skip.OperationID != "":
		a.is(sealanev1.Fate_SKIPPED, "It was skipped by the operation %s.",
			convert.PublicOperationID(a.Skip.OperationID))
	case a.Skip != nil || ended:
		a.is(sealanev1.Fate_SKIPPED, "It was cancelled or withdrawn while it waited in the stream.")
	case !a.entry.SelectedBy(a.feed.Filter):
		a.filteredOut(a.feed.Filter, "is")
	default:
		a.is(sealanev1.Fate_FILTERED_OUT, "It was left out by a filter that was set while it waited. %s", a.remedy())
	}
}

// remedy says what sends the event after all.
func (a *absence) remedy() string {
	switch {
	case a.Withdrawn:
		return withdrawnText
	case a.feed.Cursor.Type == stream.Push:
		return "A recover with include_skipped sends it, if the present filter selects it."
	}
	return "A seek sends earlier events."
}

// filteredOut sets the fate of an event that a filter has refused. tense says whether that is the present filter.
func (a *absence) filteredOut(filter *stream.Filter, tense string) {
	if filter == a.feed.Filter {
		tense = "is"
	}
	e := a.entry
	const named = 5
	attribute, byAttribute := filter.RefusingAttribute(e.Labels)
	switch version := filter.VersionAt(e.Labels, e.Offset); {
	case version != e.EventType:
		a.is(sealanev1.Fate_OTHER_VERSION, "The endpoint's version of this event type %s %s.", tense, version)
	case byAttribute && filter.MatchesType(e.Labels, e.Offset):
		a.is(sealanev1.Fate_FILTERED_OUT, "It %s left out by the filter on the attribute %q.", tense, attribute)
	case filter.MatchesType(e.Labels, e.Offset):
		a.is(sealanev1.Fate_FILTERED_OUT, "It %s left out by the filter on its origin.", tense)
	case e.EventType == "":
		a.is(sealanev1.Fate_FILTERED_OUT, "It has no type, so it %s left out by the filter, which %[1]s %s.", tense,
			wording.List(filter.EventTypes, named))
	default:
		a.is(sealanev1.Fate_FILTERED_OUT, "Its type %s left out by the filter, which %[1]s %s.", tense,
			wording.List(filter.EventTypes, named))
	}
}

// explainWait explains an event that waits in the stream.
func (a *absence) explainWait(ctx context.Context) error {
	w, err := a.pause(ctx)
	switch c := a.feed.Cursor; {
	case w != nil:
	case c.Type != stream.Push:
		w = waitForConsumer()
	case c.Blocked != "":
		w = waits(sealanev1.WaitCause_BLOCKED, 0,
			"It waits in the stream, because the destination takes nothing now: %s.", c.Blocked)
	default:
		w = waits(sealanev1.WaitCause_TURN, 0, "It waits in the stream for its turn.")
	}
	a.is(sealanev1.Fate_WAITING, "%s", w.GetExplanation())
	if slices.ContainsFunc(w.Stops, func(s *sealanev1.Stop) bool { return s.Cause == sealanev1.StopCause_DISABLED }) {
		a.fate.Fate = sealanev1.Fate_DISABLED
	}
	a.fate.Waiting = w
	return err
}

// pause returns the wait of an unread event for the stops of its subscription, or nil. A push subscription has those of
// its destination, whose lanes may be in other shards.
func (a *absence) pause(ctx context.Context) (*sealanev1.Waiting, error) {
	d := a.feed.Destination
	if a.feed.Cursor.Type != stream.Push {
		return pauseOf(ctx, a.feed.View, a.feed.Cursor)
	}
	if d.Version == 0 || d.Deleted {
		return nil, nil
	}
	summaries, err := a.summarize(ctx, []catalog.Version{d}, false)
	if err != nil {
		return nil, err
	}
	stops := summaries[0].SendStatus.Stops
	w := waitForPerson(stops)
	for _, s := range stops {
		// Unlike a message, an event in the stream outlasts a close, and the next destination of the name can get it.
		if s.Cause == sealanev1.StopCause_CLOSED {
			const text = "It stays in the stream, because the destination is closed."
			w = cmp.Or(w, waits(sealanev1.WaitCause_BLOCKED, 0, text))
			w.Stops = append(w.Stops, s)
		}
	}
	return w, nil
}

func timeText(t time.Time) string { return t.UTC().Format(time.RFC3339) }
