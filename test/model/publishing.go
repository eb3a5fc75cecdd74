package model

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// Content is what an application says about an event, apart from its payload.
type Content struct {
	Type        string
	User        string        // the value of the attribute user
	OrderingKey string        // a target gets the events with one key in order, and one at a time
	Delay       time.Duration // from now until its deliver_at
	Expiry      time.Duration // from its deliver_at until its expire_at; 0 for none
}

// Publish adds an event to a customer's stream, at once or after its delay. Each event has a name of its own, which is
// also its idempotency key, unless it takes the KeyOf another event. With BothVersions it is still one event, with one ID
// and one count in usage.
type Publish struct {
	For
	Event string
	Content
	BothVersions bool
	NewerAlone   bool // it has only the second version
	KeyOf        string
}

func (s Publish) do(w *World, c *Customer) Answer {
	e := w.newEvent(s.Event, s.KeyOf, s.Content)
	switch {
	case s.NewerAlone && !w.Platform.Retired:
		return "INVALID_REQUEST"
	case s.NewerAlone:
		e.Oldest, e.Newest = 2, 2
	case s.BothVersions:
		e.Newest = 2
	}
	if w.keyInUse(c, e) {
		return "IDEMPOTENCY_CONFLICT"
	}
	e.Delayed = true
	c.Events = append(c.Events, e)
	if s.Delay == 0 {
		w.append(c, e)
	}
	return Accepted
}

// Submit hands over a message for one webhook. Its filter does not apply.
type Submit struct {
	At
	Event string
	Content
	KeyOf string
}

func (s Submit) do(w *World, c *Customer, t *Target) Answer {
	e := w.newEvent(s.Event, s.KeyOf, s.Content)
	e.SubmittedTo = t.Name
	switch {
	case w.keyInUse(c, e):
		return "IDEMPOTENCY_CONFLICT"
	case t.Off:
		return "SWITCHED_OFF"
	case t.Closed:
		return "LANE_CLOSED"
	case t.full():
		return "LANE_BACKLOG_FULL"
	}
	c.Events = append(c.Events, e)
	c.Usage.Accepted++
	m := w.newMessage(t, e)
	w.queue(t, m)
	m.Due = e.At
	return Accepted
}

func (w *World) newEvent(name, keyOf string, content Content) *Event {
	e := &Event{Content: content, Name: name, Key: cmp.Or(keyOf, name), Oldest: 1, Newest: 1, SentAt: w.Now}
	e.At = w.Now.Add(content.Delay)
	if content.Expiry > 0 {
		e.ExpireAt = e.At.Add(content.Expiry)
	}
	if row := w.Row(name); row != nil && row.Lost != nil {
		e.Again = true
		e.WithdrawnBy = row.Lost.WithdrawnBy
		e.ExpireAt = row.Lost.ExpireAt
	}
	return e
}

// keyInUse reports whether another event of the same stream or destination, and ordering key, holds the idempotency key.
func (w *World) keyInUse(c *Customer, e *Event) bool {
	return slices.ContainsFunc(c.Events, func(other *Event) bool {
		sameScope := other.SubmittedTo == e.SubmittedTo && other.OrderingKey == e.OrderingKey
		return sameScope && other.Key == e.Key && w.Remembers(c, other)
	})
}

// Remembers reports whether an event's idempotency key is remembered: for 24 hours, and as long as it is pending.
func (w *World) Remembers(c *Customer, e *Event) bool {
	if e.Delayed || w.Now.Before(e.SentAt.Add(day)) {
		return true
	}
	t := c.Targets[e.SubmittedTo]
	return t != nil && t.Has(func(m *Message) bool { return m.Event == e.Name && m.Pending() })
}

// Repeat sends the request of an event again, as after a lost answer. That makes no new event, and sends nothing again,
// whatever has become of the first. A repeat with one Changed field is refused.
type Repeat struct {
	For
	Event   string
	Changed string
}

func (s Repeat) do(*World, *Customer) Answer {
	if s.Changed != "" {
		return "IDEMPOTENCY_CONFLICT"
	}
	return Deduplicated
}

// Reschedule gives a delayed event, by either of its IDs or by its keys, or a waiting message at a Target, a new deliver_at. Its expire_at stays.
type Reschedule struct {
	For
	Target string
	Event  string
	Delay  time.Duration
}

func (s Reschedule) do(w *World, c *Customer) Answer {
	e, m, answer := c.unsent(s.Target, s.Event)
	due := w.asOf().Add(s.Delay)
	switch {
	case answer != Accepted:
		return answer
	case m == nil && passed(e.ExpireAt, due), m != nil && passed(m.ExpireAt, due):
		return "INVALID_DELIVERY_WINDOW"
	case m == nil:
		e.At = due
	default:
		w.rerun(c.Targets[s.Target], m, w.next())
		m.Due = due
		m.Rescheduled = w.Now
	}
	return Accepted
}

// passed reports whether a time, which may be absent, has come.
func passed(deadline, now time.Time) bool { return !deadline.IsZero() && !now.Before(deadline) }

// append puts an event into the stream, and decides for each present target whether it gets the event.
func (w *World) append(c *Customer, e *Event) {
	c.Events = append(slices.DeleteFunc(c.Events, func(other *Event) bool { return other == e }), e)
	e.Delayed = false
	e.At = w.Now
	e.Turn = w.next()
	e.Old = !w.Upgraded
	c.Usage.Published++
	for _, t := range ByName(c.Targets) {
		if t.Kind != Destination && !t.Deleted {
			w.offer(t, e)
		}
	}
}

// offer makes an event wait in the stream for a target, or records why the target does not get it.
func (w *World) offer(t *Target, e *Event) {
	m := w.newMessage(t, e)
	m.Unread = !t.Kind.Webhook()
	switch {
	case !t.selects(e):
		m.State = FilteredOut
	case t.Off:
		m.State = SwitchedOff
	case e.Erased:
		m.State = Skipped
	}
}

// versionOf returns the version in which a target takes an event from the stream. It is exactly one: the target's own
// choice, or else the one that its filter names, or else an endpoint's default, or else the oldest. If the event lacks
// that version, it is the nearest that the event has. Only a Reader gets all.
func (t *Target) versionOf(e *Event) int {
	switch {
	case t.Kind == Reader:
		return e.Newest
	case t.Version == 0 && (t.Types == InvoicePaid || t.Kind != Endpoint):
		return e.Oldest
	}
	return min(max(cmp.Or(t.Version, t.DefaultVersion), e.Oldest), e.Newest)
}

// selects reports whether a target's filter selects an event. A filter that names a type selects all its versions.
func (t *Target) selects(e *Event) bool {
	return matches(t.Types, e.Type) && (t.User == "" || t.User == e.User)
}

func matches(pattern, eventType string) bool {
	prefix, wildcard := strings.CutSuffix(pattern, "*")
	return pattern == "" || pattern == eventType || wildcard && strings.HasPrefix(eventType, prefix)
}

func (w *World) newMessage(t *Target, e *Event) *Message {
	m := &Message{Event: e.Name, Version: t.versionOf(e), State: InStream, Turn: cmp.Or(e.Turn, w.next()), ExpireAt: e.ExpireAt}
	m.Made = w.Now
	m.MayBeMarked = e.Restored || e.Again
	m.MustBeMarked = e.Again
	t.Messages = append(t.Messages, m)
	return m
}

// refusal returns why a target will not get an event that waits for it in the stream, or "" if it will. The event must
// pass the present filter too. A customer's seek does not get what the platform has cancelled or skipped.
func (t *Target) refusal(e *Event, m *Message) State {
	switch {
	case !t.selects(e):
		return FilteredOut
	case e.Erased, e.Withdrawn() && t.Kind != Reader, m.Round != 0 && t.withholds(e, *t.SoughtBy):
		return Skipped
	}
	return ""
}

// Awaits reports whether a message is going to be sent, or tried, without anybody asking for it.
func (w *World) Awaits(c *Customer, t *Target, m *Message) bool {
	return m.Queued() || m.inStream() && t.refusal(c.Event(m.Event), m) == ""
}

// tooLate reports whether an event's expire_at has passed while it waited in the stream.
func (w *World) tooLate(m *Message) bool { return m.inStream() && passed(m.ExpireAt, w.Now) }

// outlived reports whether a group's lifetime has ended while an event waited in the stream. With an ordering key it may
// yet wait behind a message, where its lifetime does not run.
func (w *World) outlived(c *Customer, t *Target, m *Message) bool {
	over := t.Kind == Group && m.inStream() && t.Lifetime > 0 && w.Now.Sub(m.Made) >= t.Lifetime
	return over && (c.Event(m.Event).OrderingKey == "" || !t.Has((*Message).Queued))
}

// take moves an event from the stream into a target's queue, unless the target refuses it.
func (w *World) take(c *Customer, t *Target, m *Message) {
	m.Unread = false
	m.Unsure = false
	if !m.inStream() {
		return
	}
	if m.State = t.refusal(c.Event(m.Event), m); m.State != "" {
		return
	}
	w.queue(t, m)
	if t.Kind == Group {
		m.Age = w.Now.Sub(m.Made) // a group's lifetime also runs while the event waits in the stream
	}
}

func (w *World) queue(t *Target, m *Message) {
	m.State = Waiting
	m.Policy = t.Policy
	m.Due = w.Now
}

// Takes reports whether a target takes events from the stream now. A paused endpoint does, and one that is
// disabled or off does not.
func (w *World) Takes(c *Customer, t *Target) bool {
	if t.Kind.Webhook() {
		return !t.Disabled && !t.Off && !t.Closed && !t.full() && !w.Restored
	}
	return w.Receivers[t.Host] != Away && !w.stopped(c, t) && !t.Circuits[t.Host].open()
}

func (t *Target) full() bool { return t.Backlog > 0 && len(t.where((*Message).Queued)) >= t.Backlog }

// Identify judges the ID under which Sealane has named an event, in an answer or in a request. An event has one ID from
// its publish on, in all its versions and after a restore. An ID never names two events.
func (w *World) Identify(event, id string) error {
	if id == "" {
		return fmt.Errorf("%s has no ID", event)
	}
	for other, known := range w.IDs {
		if (other == event) != (known == id) {
			return fmt.Errorf("%s has the ID %s, but %s had the ID %s", event, id, other, known)
		}
	}
	w.IDs[event] = id
	return nil
}
