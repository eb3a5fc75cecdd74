package model

import (
	"slices"
	"time"
)

// Newest returns the message that a user finds by looking an event up at a target, or nil.
func (c *Customer) Newest(target, event string) (found *Message) {
	for t, m := range c.messages() {
		if t.Name == target && m.Event == event && m.Listed() {
			found = m
		}
	}
	return found
}

// rerun starts a message again, with all its attempts and its whole lifetime. It keeps its ID and its expire_at.
// A webhook then no longer needs the event from the stream.
func (w *World) rerun(t *Target, m *Message, round int) {
	if t.Kind.Webhook() {
		t.Messages = slices.DeleteFunc(slices.Clone(t.Messages), func(other *Message) bool {
			return other.Event == m.Event && other.inStream()
		})
	}
	if m.failed() {
		m.Earlier, m.FailedAt = m.failure(), m.Ended
		m.Lifted = false
	}
	m.MayBeMarked = m.MayBeMarked || m.Had || m.Unknown
	m.State = Waiting
	if t.follows(m) {
		m.Policy = t.Policy
	}
	m.Unknown = m.Unknown || m.Restored
	m.Restored = false
	m.MustBeMarked = false
	m.Round = round
	m.Due = latest(m.Due, w.Now)
	m.RetryBy = time.Time{}
	m.Recovery = 0
	m.Requests = 0
	m.Counted = 0
	m.Age = 0
	m.AgeStopped = 0
	m.Held = 0
}

func latest(times ...time.Time) time.Time { return slices.MaxFunc(times, time.Time.Compare) }

// covered reports whether a failed message no longer stands for its event: the target has had the event, or another
// message is still trying to deliver it, or has failed since. A group's seek asks for the work to be done again, so each
// of its failures counts.
func (t *Target) covered(m *Message) bool {
	return t.Kind.Webhook() && t.Has(func(other *Message) bool {
		failedSince := other.failed() && slices.Index(t.Messages, other) > slices.Index(t.Messages, m)
		return other.Event == m.Event && (other.Had && !other.Outlived || other.Queued() || other.ErasedWaiting || failedSince)
	})
}

// WaitsFor reports whether an event waits for a target. No way of sending again makes a webhook a second message of such
// an event.
func (t *Target) WaitsFor(event string) bool {
	return slices.ContainsFunc(t.of(event), (*Message).Pending)
}

func (t *Target) hasQueued(event string) bool {
	return slices.ContainsFunc(t.of(event), (*Message).Queued)
}

// withholds reports whether a caller cannot ask for an event, because the platform has cancelled or skipped it.
func (t *Target) withholds(e *Event, by Caller) bool {
	return by != ByPlatform && slices.ContainsFunc(t.of(e.Name), func(m *Message) bool { return m.Final && !m.Former })
}

// Recorded reports whether Sealane knows what a target has had of an event once the messages are gone. Of the time before
// the upgrade it knows only which events are older than the target, until that makes a seek.
func (t *Target) Recorded(e *Event) bool {
	return !e.Old || !t.Old || len(t.of(e.Name)) == 0 && t.SoughtBy == nil
}

// again makes a new message of an event in the stream, which the target takes as if it had just been published.
func (w *World) again(t *Target, e *Event, round int) *Message {
	for _, m := range t.of(e.Name) {
		m.Outlived = m.Gone
	}
	m := w.newMessage(t, e)
	m.Round = round
	m.MayBeMarked = true
	return m
}

func (c *Customer) payloadRemoved(m *Message) bool { return m.Emptied || c.Event(m.Event).Erased }

// replayable says whether a message that has ended may be sent again. A withdrawn event needs whoever could take that back.
func (s At) replayable(c *Customer, t *Target, m *Message, allowDuplicate bool) Answer {
	delivers := func(other *Message) bool { return other.Event == m.Event && other.Had && !other.Outlived }
	switch by := c.Event(m.Event).WithdrawnBy; {
	case c.payloadRemoved(m):
		return "PAYLOAD_REMOVED"
	case m.Pending(), m.is(Cancelled) && !m.failed() && !m.Had:
		return "NOT_REPLAYABLE"
	case by.Platform && s.Side() != ByPlatform, by.Customer && s.By == ByLink:
		return "EVENT_WITHDRAWN"
	case m.is(Cancelled) && m.Blocked && s.Side() != ByPlatform, t.Kind.Webhook() && t.hasQueued(m.Event):
		return "NOT_REPLAYABLE"
	case (m.Had || m.Unknown || m.Restored || t.Kind.Webhook() && t.Has(delivers)) && !allowDuplicate:
		return "ALLOW_DUPLICATE_REQUIRED"
	case t.Closed:
		return "LANE_CLOSED"
	}
	return Accepted
}

// Replay sends one message again, by its ID. That also lifts the expire_at of an expired one, but not in the portal.
type Replay struct {
	At
	Event          string
	AllowDuplicate bool
}

func (s Replay) do(w *World, c *Customer, t *Target) Answer {
	m := c.Newest(t.Name, s.Event)
	tooLate := passed(m.ExpireAt, w.Now) && (s.By == ByLink || m.failure() != Expired)
	switch answer := s.replayable(c, t, m, s.AllowDuplicate || tooLate); {
	case answer != Accepted:
		return answer
	case tooLate:
		return "EXPIRE_AT_PASSED"
	}
	if s.By == ByLink {
		m.Policy = t.Policy // the portal resends with the present settings
	}
	w.rerun(t, m, w.next())
	if passed(m.ExpireAt, w.Now) {
		m.ExpireAt = time.Time{}
		m.Lifted = true
	}
	return Accepted
}

// ReplayAll replays the dead letters of a target, or with Expired its expired messages. It leaves out those that are
// covered or withdrawn, those that a replay by ID would refuse, and those that are past their expire_at.
type ReplayAll struct {
	At
	Type           string
	Expired        bool
	AllowDuplicate bool
}

func (s ReplayAll) do(w *World, c *Customer, t *Target) Answer {
	round := w.next()
	for _, m := range w.failures(c, t, s.Type, s.Expired) {
		if s.missed(w, c, t, m) && s.replayable(c, t, m, s.AllowDuplicate) == Accepted {
			w.rerun(t, m, round)
		}
	}
	return Accepted
}

// failures returns the dead letters, or the expired messages, that a filter selects.
func (w *World) failures(c *Customer, t *Target, eventType string, expired bool) []*Message {
	return t.where(func(m *Message) bool {
		selected := expired && m.failure() == Expired || !expired && w.deadLetter(t, m)
		return selected && !m.Gone && c.Event(m.Event).named(eventType)
	})
}

// named reports whether a selector names the type of an event. One that names any version selects the event.
func (e *Event) named(pattern string) bool {
	return pattern == "" || !e.Erased && matches(pattern, e.Type)
}

// Foreign reports whether a message is that of a deleted target, whose name another host has got. It goes there only if
// it is named by its ID.
func (t *Target) Foreign(m *Message) bool { return m.Former && m.Policy.Host != t.Host }

// missed reports whether a failed message is one that its target still lacks, and may get.
func (s At) missed(w *World, c *Customer, t *Target, m *Message) bool {
	cancelled := func(other *Message) bool { return other.Final && !other.is(Skipped) && s.Side() != ByPlatform }
	wanted := !t.covered(m) && !t.Foreign(m) && !slices.ContainsFunc(t.of(m.Event), cancelled)
	return wanted && !c.Event(m.Event).Withdrawn() && !passed(m.ExpireAt, w.Now)
}

// Recover sends a webhook what it has missed of the events of a Type between Since and Until, with its present policy.
// It enables a disabled target, but ends no pause. It makes all retries due, and replays dead letters and expired
// messages. What may have arrived is sent only with AllowDuplicate, or if the target retries unknown outcomes anyway.
//
// For as long as the stream keeps an event, IncludeDelivered adds it if the target has had it, or may have. IncludeSkipped
// adds it if the present filter selects it and the target has never had it. Such an event gets a new message.
type Recover struct {
	At
	Since, Until     time.Duration // before now
	Type             string
	AllowDuplicate   bool
	IncludeDelivered bool
	IncludeSkipped   bool
}

func (s Recover) selects(w *World, e *Event) bool {
	return w.Within(e.At, s.Since) && (s.Until == 0 || !w.Within(e.At, s.Until)) && e.named(s.Type) && !e.Withdrawn()
}

// addsEvent reports whether an event in the stream gets a new message.
func (s Recover) addsEvent(w *World, t *Target, e *Event) bool {
	has := func(condition func(*Message) bool) bool { return slices.ContainsFunc(t.of(e.Name), condition) }
	switch {
	case !s.selects(w, e), e.Erased, t.Closed, t.WaitsFor(e.Name), passed(e.ExpireAt, w.Now), t.withholds(e, s.Side()):
		return false
	case has(func(m *Message) bool { return m.Had && (!m.Gone || m.Round != 0 || t.Recorded(e)) }):
		return s.IncludeDelivered
	case !t.selects(e), has(func(m *Message) bool { return m.failed() && !m.Gone && !m.Former }):
		return false
	case !t.Recorded(e):
		return s.IncludeDelivered
	}
	return s.IncludeSkipped
}

func (s Recover) do(w *World, c *Customer, t *Target) Answer {
	t.enable()
	clear(t.Circuits)
	duplicates := s.AllowDuplicate || t.policyOf(&Message{State: InStream}).OnUnknown == Retry
	round := w.next()
	byEvent := func(e *Event) bool { return e.inStream() && t.Kind == Endpoint && w.Upgraded }
	earlier := slices.Clone(t.Messages)
	for _, e := range c.Events {
		if byEvent(e) && s.addsEvent(w, t, e) {
			m := w.again(t, e, round)
			w.queue(t, m)
			m.Recovery = round
		}
	}
	for _, m := range slices.Backward(earlier) { // of an event's messages, the newest is sent
		e := c.Event(m.Event)
		chosen := s.selects(w, e) || m.is(Uncertain) && (m.MayRetry || t.policyOf(m).OnUnknown == Retry) // it has a retry coming
		again := false
		switch {
		case m.is(Waiting) && w.outOfTime(c, t, m):
			again = !passed(m.ExpireAt, w.Now)
		case m.is(Uncertain) && (w.outOfTime(c, t, m) || t.mayBeExhausted(m)):
			again = chosen && duplicates && !passed(m.ExpireAt, w.Now)
			if again {
				w.end(c, t, m, DeadLetter) // it has no lifetime or attempt left, so it is given up first
			}
		case m.is(Waiting) && m.Counted >= t.Attempts: // it is refused, and keeps the policy that has attempts left
		case m.is(Waiting):
			m.RetryBy = time.Time{}
			m.Policy = t.Policy
			m.Recovery = round
		case m.is(Uncertain):
			m.MayRetry = m.MayRetry || chosen && duplicates
			m.RetryBy = time.Time{}
			if chosen && duplicates {
				m.Policy = t.Policy
				m.Recovery = round
			}
		case !chosen, m.Gone, t.hasQueued(e.Name), passed(m.ExpireAt, w.Now), t.Foreign(m):
		case m.Had:
			again = s.IncludeDelivered && !byEvent(e) && !t.withholds(e, s.Side()) && s.replayable(c, t, m, true) == Accepted
		case m.failed():
			again = s.missed(w, c, t, m) && s.replayable(c, t, m, duplicates) == Accepted
		}
		if again {
			w.rerun(t, m, round)
			m.Policy = t.Policy
			m.Recovery = round
		}
	}
	return Accepted
}

// Within reports whether a time lies in the last span, or in the future. A span of 0 has all times.
func (w *World) Within(at time.Time, span time.Duration) bool {
	return span == 0 || !at.Before(w.asOf().Add(-span))
}

// Seek makes a target read the events of the last Since again, or all events, or with ToEnd none. It skips the earlier
// events that wait for it in the stream. Those that it reads need only pass its present filter, even if they were
// delivered or skipped before. A group does its work again in full, even for an event that it has not settled.
type Seek struct {
	At
	Since time.Duration
	ToEnd bool
}

func (s Seek) do(w *World, c *Customer, t *Target) Answer {
	if t.Off {
		return "SWITCHED_OFF"
	}
	w.noteSkip(c, t, s.Side(), s.ToEnd || s.Since > 0)
	round := w.next()
	for _, e := range c.Events {
		if !e.inStream() {
			continue
		}
		skips := s.ToEnd && w.knows(e) || !w.Within(e.At, s.Since)
		unread := false
		for _, m := range t.of(e.Name) {
			m.Unread = m.Unread && !skips
			m.Unsure = false
			switch {
			case m.inStream() && skips:
				w.skip(m, s.Side())
			case m.inStream():
				m.Round = round
				m.MayBeMarked = true
				unread = true
			}
		}
		if t.Kind == Reader && !skips && !unread {
			t.Messages = slices.DeleteFunc(t.Messages, func(m *Message) bool { return m.Event == e.Name && m.Queued() })
		}
		if !skips && !unread && (t.Kind != Endpoint || !t.WaitsFor(e.Name)) {
			w.again(t, e, round).Unread = !t.Kind.Webhook()
		}
	}
	t.SoughtBy = new(s.Side())
	return Accepted
}

// Verdict is an operator's decision about a message whose outcome is unknown.
type Verdict string

const (
	WasDelivered    Verdict = "delivered"
	WasNotDelivered Verdict = "not-delivered"
	RetryAnyway     Verdict = "retry"
	GiveUp          Verdict = "dead-letter"
)

// Resolve gives a verdict on all uncertain messages of a target.
type Resolve struct {
	At
	Verdict Verdict
}

func (s Resolve) do(w *World, c *Customer, t *Target) Answer {
	for _, m := range t.where(func(m *Message) bool { return m.is(Uncertain) }) {
		switch s.Verdict {
		case WasDelivered:
			w.end(c, t, m, Delivered)
		case WasNotDelivered:
			m.State = Waiting
			m.Unknown = false
			// Sealane takes the operator's word, so it need not mark the retry.
			delete(w.Acted, actedKey(c, t, m))
			if t.Closed || w.outOfTime(c, t, m) && m.Counted >= t.policyOf(m).Attempts {
				w.end(c, t, m, DeadLetter)
			}
		case RetryAnyway:
			m.MayRetry = !w.outOfTime(c, t, m) && m.Requests < t.policyOf(m).Attempts
			m.RetryBy = time.Time{}
		case GiveUp:
			w.end(c, t, m, DeadLetter)
		}
	}
	return Accepted
}
