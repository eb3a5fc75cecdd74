package queryapi

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/controlops"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/mapping/convert"
	"github.com/sealane/sealane/internal/phrase/wording"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// Nothing records that a subscription has passed an event without making a message, because that would cost a write for
// each endpoint and event. The reason is derived instead: from the subscription's cursor, from its versions since the
// event was published, and from the operations since then. If those allow several reasons, the answer is NOT_KNOWN.

// installLag is how long before an event a version may have been replaced and still have acted on the event. The new
// version takes time to reach the shard, whose clock may also differ from that of the control group.
const installLag = time.Minute

// pastVersion is one version of a subscription.
type pastVersion struct {
	*stream.Subscription
	number uint64
	since  policy.Time
}

// absence finds out why one subscription has no message of an event.
type absence struct {
	*tracer
	*tracedEvent
	cursor   *record.Cursor
	versions []pastVersion // those that may have acted on the event, newest first
	fate     *sealanev1.EventFate
}

// route identifies the subscription that made a message. The name is not enough, because a later subscription may have
// taken it over. A group's destination is the group's key.
type route struct{ subscription, destination string }

// addAbsences adds a fate for each subscription of the event's stream that has no message, or is going to make another.
func (t *tracer) addAbsences(ctx context.Context, out *sealanev1.EventTrace, e *tracedEvent) error {
	keys, err := catalog.SubscriptionsOf(t.groups.ControlState(), t.namespace, e.streamKey)
	if err != nil {
		return err
	}
	newestMessage := map[route]policy.Time{}
	for _, f := range out.Fates {
		r := route{f.Subscription, f.Message.GetDestination()}
		accepted := policy.Time(f.Message.GetAcceptedAt().AsTime().UnixNano())
		newestMessage[r] = max(newestMessage[r], accepted)
		if stream.IsKey(r.destination) && !slices.Contains(keys, r.destination) {
			f.Explanation += " The group that read it was deleted since."
		}
	}
	for _, key := range keys {
		a := &absence{tracer: t, tracedEvent: e, cursor: e.cursors[key]}
		if a.cursor == nil {
			continue
		}
		if err := a.readVersions(); err != nil {
			return err
		}
		if len(a.versions) == 0 || t.destination != "" && a.versions[0].Destination != t.destination {
			continue
		}
		a.fate = &sealanev1.EventFate{Destination: a.versions[0].Destination, Subscription: stream.Name(key)}
		accepted, served := newestMessage[route{a.fate.Subscription, cmp.Or(a.fate.Destination, key)}]
		if served && !a.readsAgain(accepted) {
			continue
		}
		if len(out.Fates) == maxFates {
			out.FatesCapped = true
			return nil
		}
		if err := a.explain(ctx); err != nil {
			return err
		}
		if a.fate.Fate == sealanev1.Fate_SWITCHED_OFF && a.versions[0].Filter.None {
			pause, err := a.pause(ctx)
			if err != nil {
				return err
			}
			a.fate.Stops = pause.GetStops()
		}
		if !served || a.fate.Waiting != nil {
			out.Fates = append(out.Fates, a.fate)
		}
	}
	return nil
}

// readsAgain reports whether the cursor is going to reach an event of which a message was accepted at the given time.
// The position alone does not tell, because a relay to another shard makes the message before it moves the cursor.
func (a *absence) readsAgain(accepted policy.Time) bool {
	offset := a.id.Entry().Offset
	if offset <= a.cursor.Position(a.partition) {
		return false
	}
	recreated := a.cursor.Added > accepted
	movedBack := offset <= a.cursor.Repeats && !a.rereadsAfterRestore()
	return recreated || movedBack
}

// rereadsAfterRestore reports whether a restore may have moved the cursor back before the event. The relay then makes
// only the messages that are missing.
func (a *absence) rereadsAfterRestore() bool {
	restored := query.RestoredSinceSeek(a.cursor, a.partition)
	return restored && a.cursor.Type == stream.Push && a.id.Entry().Offset <= a.cursor.Repeats
}

func (a *absence) readVersions() error {
	control := a.groups.ControlState()
	v, ok, err := catalog.Newest(control, a.namespace, a.cursor.Key)
	for ok && err == nil && !v.Deleted {
		s, decodeErr := stream.Decode[stream.Subscription](v.Spec.Target.Spec)
		if len(a.versions) == 0 {
			s.Filter = *s.Filter.With(a.cursor.Earlier)
		}
		a.versions = append(a.versions, pastVersion{Subscription: s, number: v.Version, since: v.CreatedAt})
		if decodeErr != nil || v.CreatedAt < a.id.PublishedAt().Add(-installLag) {
			return decodeErr
		}
		v, ok, err = catalog.GetVersion(control, a.namespace, a.cursor.Key, v.Version-1)
	}
	return err
}

func (a *absence) is(fate sealanev1.Fate_Value, format string, args ...any) {
	a.fate.Fate = fate
	a.fate.Explanation = fmt.Sprintf(format, args...)
}

func (a *absence) explain(ctx context.Context) error {
	offset := a.id.Entry().Offset
	oldest := a.versions[len(a.versions)-1]
	startsLater := oldest.number == 1 && oldest.since > a.id.PublishedAt() && oldest.Start.At > a.id.PublishedAt()
	switch {
	case a.lost:
		a.is(sealanev1.Fate_NOT_KNOWN, "The cluster was restored from a backup that does not have this event.")
	case a.entry != nil && a.entry.Erased():
		a.is(sealanev1.Fate_ERASED, erasedText)
	case offset <= a.cursor.Origin && (a.cursor.Seeks == 0 || startsLater):
		a.is(sealanev1.Fate_CREATED_LATER, "The subscription begins after this event. %s",
			a.remedy("A seek sends earlier events."))
	case offset > a.cursor.Position(a.partition) && a.isWithdrawn() && !a.refuses(a.versions[0]):
		a.is(sealanev1.Fate_WITHDRAWN, withdrawnText)
	case offset > a.cursor.Position(a.partition):
		pause, err := a.pause(ctx)
		if err != nil {
			return err
		}
		a.explainUnread(pause)
		return a.noteCancelledUnrelayed(ctx)
	default:
		return a.explainPassed()
	}
	return nil
}

// isWithdrawn reports whether a withdrawal keeps the event from the subscription.
func (a *absence) isWithdrawn() bool { return a.withdrawn != nil && a.cursor.Type != stream.EventStore }

// remedy returns the advice to seek only while a seek can still send the event.
func (a *absence) remedy(seek string) string {
	if a.entry == nil {
		return "Retention has removed the event, so it must be published again."
	}
	if a.isWithdrawn() {
		return withdrawnText
	}
	return seek
}

// refuses reports whether a version certainly makes no message of the event.
func (a *absence) refuses(v pastVersion) bool {
	return v.Filter.None || a.entry != nil && !v.Filter.MatchesAt(a.entry.Labels, a.entry.Offset)
}

// refusedBy sets the fate of an event that a version has refused.
func (a *absence) refusedBy(v pastVersion) {
	tense := "was"
	if v.number == a.versions[0].number {
		tense = "is"
	}
	whenOn := v.Filter
	whenOn.None = false
	if v.Filter.None && (a.entry == nil || whenOn.MatchesAt(a.entry.Labels, a.entry.Offset)) {
		a.is(sealanev1.Fate_SWITCHED_OFF, "The endpoint %s switched off. %s", tense,
			a.remedy("While it is on, a seek sends what it missed."))
		return
	}
	if version := v.Filter.VersionAt(a.entry.Labels, a.entry.Offset); version != a.entry.EventType {
		a.is(sealanev1.Fate_OTHER_VERSION, "The endpoint's version of this event type %s %s.", tense, version)
		return
	}
	if v.Filter.MatchesType(a.entry.Labels, a.entry.Offset) {
		a.is(sealanev1.Fate_FILTERED_OUT, "It %s left out by the filter on attributes or origin.", tense)
		return
	}
	const named = 5
	types := wording.List(v.Filter.EventTypes, named)
	subject := "Its type"
	if a.entry.EventType == "" {
		subject = "It has no type, so it"
	}
	a.is(sealanev1.Fate_FILTERED_OUT, "%s %s left out by the filter, which %[2]s %s.", subject, tense, types)
}

// explainUnread explains an event that the cursor has not reached, on which the newest version is going to act.
func (a *absence) explainUnread(pause *sealanev1.Waiting) {
	switch newest := a.versions[0]; {
	case a.refuses(newest):
		a.refusedBy(newest)
	case record.SkipsOf(a.cursor).Have(a.entry):
		a.is(sealanev1.Fate_SKIPPED, "It was cancelled before the group had read it.")
	case a.entry != nil && a.entry.ExpireAt != 0 && a.entry.ExpireAt <= a.now && newest.Type != stream.EventStore:
		a.is(sealanev1.Fate_EXPIRED, "Its expire_at passed at %s, while it waited in the stream.",
			timeText(convert.Timestamp(a.entry.ExpireAt).AsTime()))
	case a.rereadsAfterRestore():
		w := cmp.Or(pause, waits(sealanev1.WaitCause_TURN, 0, "The cluster was restored."))
		w.Explanation += " The event will be sent unless the destination had a message of it before."
		fate := sealanev1.Fate_WAITING
		if w.GetCause() == sealanev1.WaitCause_DISABLED {
			fate = sealanev1.Fate_DISABLED
		}
		a.waitsFor(fate, w)
	case a.cursor.Stopped && pause != nil:
		a.waitsFor(sealanev1.Fate_DISABLED, pause)
	case pause != nil:
		a.waitsFor(sealanev1.Fate_WAITING, pause)
	case newest.Type != stream.Push:
		a.waitsFor(sealanev1.Fate_WAITING, waitForConsumer())
	case a.cursor.Blocked != "":
		a.waitsFor(sealanev1.Fate_WAITING, waits(sealanev1.WaitCause_BLOCKED, 0,
			"It waits in the stream, because the destination takes nothing now: %s.", a.cursor.Blocked))
	default:
		a.waitsFor(sealanev1.Fate_WAITING, waits(sealanev1.WaitCause_TURN, 0, "It waits in the stream for its turn."))
	}
}

func (a *absence) waitsFor(fate sealanev1.Fate_Value, w *sealanev1.Waiting) {
	a.is(fate, "%s", w.GetExplanation())
	a.fate.Waiting = w
}

// explainPassed explains an event that the cursor has passed. Some version has refused it, an operation has skipped it,
// or its message was removed since.
func (a *absence) explainPassed() error {
	skippedBy, removable, err := a.otherCauses()
	if err != nil {
		return err
	}
	atPublish := slices.IndexFunc(a.versions, func(v pastVersion) bool { return v.since <= a.id.PublishedAt() })
	refusing := a.firstRefusing()
	// After a seek, a later version may have made a message after all.
	readAgain := a.cursor.Seeks > 0 && atPublish > 0 && removable
	switch {
	case atPublish >= 0 && a.refuses(a.versions[atPublish]) && !readAgain:
		a.refusedBy(a.versions[atPublish])
	case a.versions[0].Type == stream.EventStore && a.entry != nil && refusing < 0 && skippedBy == "":
		a.is(sealanev1.Fate_DELIVERED, "The subscription's reader has committed a later position.")
	case removable:
		a.is(sealanev1.Fate_NOT_KNOWN, "If it had a message, retention or a purge has removed that.")
	case a.entry == nil:
		a.is(sealanev1.Fate_NOT_KNOWN, "It had no message, and retention has removed the entry that would tell why.")
	case refusing >= 0 && skippedBy == "":
		a.refusedBy(a.versions[refusing])
	case a.isWithdrawn():
		a.is(sealanev1.Fate_WITHDRAWN, withdrawnText)
	case skippedBy != "" && (refusing < 0 || atPublish >= 0 && refusing > atPublish):
		a.is(sealanev1.Fate_SKIPPED, "It was skipped by %s.", skippedBy)
	default:
		a.is(sealanev1.Fate_NOT_KNOWN, "It has no message. The subscription was changed or moved while it waited.")
	}
	return nil
}

// firstRefusing returns the index of the first version since the publish that refuses the event, because a later one
// finds the event already passed. If there is none, it returns the newest earlier version that does, or -1.
func (a *absence) firstRefusing() int {
	for i, v := range slices.Backward(a.versions) {
		if v.since > a.id.PublishedAt() && a.refuses(v) {
			return i
		}
	}
	return slices.IndexFunc(a.versions, a.refuses)
}

// otherCauses describes the first operation that may have skipped the event since a seek last went back to it. It also
// reports whether a message of the event could have been removed by now.
func (a *absence) otherCauses() (skippedBy string, removable bool, err error) {
	control, release := a.groups.ControlView()
	defer release()
	lanes, _, err := catalog.Newest(control, a.namespace, cmp.Or(a.versions[0].Destination, a.cursor.Key))
	if err == nil && a.operations == nil {
		a.operations, err = operationsInOrder(control, a.namespace)
	}
	removable = a.now.Sub(a.id.PublishedAt()) >= min(lanes.Spec.Retention, lanes.Spec.DeadLetter.Retention)
	var skips skipHistory
	for i := range a.operations {
		o := &a.operations[i]
		if o.Work == nil || o.Work.DryRun || a.precedesEvent(o) {
			continue
		}
		scope := o.Work.OnDestination()
		covers := scope == "" || scope == lanes.Spec.Name || scope == a.streamKey
		removable = removable || covers && o.Work.Kind == controlops.Purge && mayHaveApplied(o)
		switch past, before := a.seekOf(o); {
		case before:
			skips.settled = false
		case past:
			if a.id.Entry().Offset <= a.cursor.Origin {
				skips.note(o)
			}
			skips.cancellation = "" // any later seek to before the event moves the cursor back, and ends it
		case a.maySkip(o):
			skips.note(o)
		}
	}
	return skips.cause, removable, err
}

// operationsInOrder includes the queued operations, such as the parts of a cancellation across destinations.
func operationsInOrder(r catalog.Reader, namespace string) ([]catalog.Operation, error) {
	all, err := catalog.OperationsOf(r, namespace)
	queued, errQueued := catalog.QueuedOperationsOf(r, namespace, 0, catalog.MaxOperations)
	all = append(all, queued...)
	slices.SortFunc(all, func(x, y catalog.Operation) int { return cmp.Compare(x.Sequence, y.Sequence) })
	return all, cmp.Or(err, errQueued)
}

// skipHistory follows a subscription's operations in their order, to find the one that has skipped an event.
//
// A seek ends a cancellation only if it moves the cursor back, and nothing records where the cursor was. So after a
// seek to before the event, a cancellation remains a possible cause beside the next operation that skips the event.
type skipHistory struct {
	cause        string
	settled      bool   // no seek has put the cursor before the event since cause was set
	cancellation string // the first cancellation that may still hold, or ""
}

// note records an operation that skips the event, unless an earlier operation has done that.
func (h *skipHistory) note(o *catalog.Operation) {
	if h.settled {
		return
	}
	h.settled = true
	h.cause = fmt.Sprintf("the operation %s (%s)", convert.PublicOperationID(o.ID), o.Kind)
	if h.cancellation != "" {
		h.cause = h.cancellation + " or by " + h.cause
	} else if o.Work.Kind == controlops.CancelMessages {
		h.cancellation = h.cause
	}
}

func (a *absence) precedesEvent(o *catalog.Operation) bool {
	published := a.id.PublishedAt()
	endedBefore := o.CompletedAt != 0 && o.CompletedAt < published
	return endedBefore || o.RegisteredAt < published.Add(-installLag)
}

func mayHaveApplied(o *catalog.Operation) bool {
	// A shard's count is final only when the shard is done.
	return slices.ContainsFunc(o.Targets, func(t catalog.OperationTarget) bool {
		return t.Applied > 0 || !t.State.Done()
	})
}

// seekOf reports whether an operation has put the cursor past the event, or before it. Both are false unless the
// operation is a seek that has moved the cursor.
func (a *absence) seekOf(o *catalog.Operation) (past, before bool) {
	if o.Work.Kind != controlops.Seek || o.Work.Destination != a.cursor.Key || !mayHaveApplied(o) {
		return false, false
	}
	to, _ := stream.ParseStart(o.Work.SeekTo) // the text was validated when the seek was registered
	switch at := a.id.Entry(); {
	case to.Entry.Offset == 0:
		past = to.At > a.id.PublishedAt()
	case to.Entry.Partition == at.Partition:
		past = to.Entry.Offset > at.Offset
	default:
		return false, false
	}
	return past, !past
}

// maySkip reports whether an operation is a cancellation, or a resume with skip_missed, that covers the event.
func (a *absence) maySkip(o *catalog.Operation) bool {
	at, w, published := a.id.Entry(), o.Work, a.id.PublishedAt()
	if w.Kind == controlops.CancelMessages {
		f := &w.Filter
		if w.Withdraws && a.entry != nil {
			published = a.entry.Publication().At
		}
		inTime := published >= f.FailedAfter && (f.FailedBefore == 0 || published < f.FailedBefore)
		ofType := a.entry == nil || stream.Selects(w.EventTypes(), a.entry.EventType)
		if !inTime || !ofType {
			return false
		}
		if w.Destination == a.cursor.Key {
			return true
		}
	}
	return slices.ContainsFunc(w.Missed, func(m command.Missed) bool {
		inRange := at.Offset > m.After && at.Offset <= m.Through
		return m.Subscription == a.cursor.Key && m.Partition == at.Partition && inRange
	})
}

func timeText(t time.Time) string { return t.UTC().Format(time.RFC3339) }
