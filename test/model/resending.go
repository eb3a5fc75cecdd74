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
func (w *World) rerun(m *Message, round int) {
	if m.failed() {
		m.Earlier, m.FailedAt = m.failure(), m.Ended
		m.Lifted = false
	}
	m.MayBeMarked = m.MayBeMarked || m.Had || m.Unknown
	m.State = Waiting
	m.Unknown = m.Unknown || m.Restored
	m.Restored = false
	m.MustBeMarked = false
	m.Round = round
	m.Due = latest(m.Due, w.Now)
	m.RetryBy = time.Time{}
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
		failedSince := other.failed() && other.Turn > m.Turn
		return other.Event == m.Event && (other.Had || other.Queued() || failedSince)
	})
}

// WaitsFor reports whether an event waits for a target. No way of sending again makes a second message of such an event.
func (t *Target) WaitsFor(event string) bool {
	return t.Has(func(m *Message) bool { return m.Event == event && m.Pending() })
}

func (c *Customer) payloadRemoved(m *Message) bool { return m.Emptied || c.Event(m.Event).Erased }

// replayable says whether a message that has ended may be sent again. A withdrawn event needs whoever could take that back.
func (s At) replayable(c *Customer, t *Target, m *Message, allowDuplicate bool) Answer {
	delivers := func(other *Message) bool { return other.Event == m.Event && other.Had }
	switch by := c.Event(m.Event).WithdrawnBy; {
	case c.payloadRemoved(m):
		return "PAYLOAD_REMOVED"
	case m.Pending(), m.is(Cancelled) && !m.failed() && !m.Had:
		return "NOT_REPLAYABLE"
	case by.Platform && s.Side() != ByPlatform, by.Customer && s.By == ByLink:
		return "EVENT_WITHDRAWN"
	case m.is(Cancelled) && m.Final && m.WithHeld && s.Side() != ByPlatform:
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
	w.rerun(m, w.next())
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
		if w.missed(c, t, m) && s.replayable(c, t, m, s.AllowDuplicate) == Accepted {
			w.rerun(m, round)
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
func (w *World) missed(c *Customer, t *Target, m *Message) bool {
	wanted := !t.covered(m) && !t.Foreign(m) && (t.Kind == Group || !t.WaitsFor(m.Event))
	return wanted && !c.Event(m.Event).Withdrawn() && !passed(m.ExpireAt, w.Now)
}

// Recover sends a webhook what it has missed of the events between Since and Until, with its present policy. It
// enables a disabled target, but ends no pause. It makes all retries due, and replays dead letters and expired messages.
// What may have arrived is sent only with AllowDuplicate, or if the target retries unknown outcomes anyway.
// IncludeDelivered adds each event that the target has had, for as long as the stream keeps the event. Events that
// were filtered out, skipped or cancelled were not missed, so they need a Seek.
type Recover struct {
	At
	Since, Until     time.Duration // before now
	AllowDuplicate   bool
	IncludeDelivered bool
}

func (s Recover) do(w *World, c *Customer, t *Target) Answer {
	t.enable()
	t.Health.Failures = 0
	duplicates := s.AllowDuplicate || t.policyOf(&Message{State: InStream}).OnUnknown == Retry
	round := w.next()
	for _, m := range slices.Backward(t.Messages) { // of an event's messages, the newest is sent
		e := c.Event(m.Event)
		chosen := w.Within(e.At, s.Since) && (s.Until == 0 || !w.Within(e.At, s.Until)) && !e.Withdrawn()
		chosen = chosen || m.is(Uncertain) && (m.MayRetry || t.policyOf(m).OnUnknown == Retry) // it has a retry coming
		again := false
		switch {
		case m.is(Waiting) && w.outOfTime(c, t, m):
			again = !passed(m.ExpireAt, w.Now)
		case m.is(Uncertain) && (w.outOfTime(c, t, m) || t.mayBeExhausted(m)):
			again = chosen && duplicates && !passed(m.ExpireAt, w.Now)
			if again {
				w.end(c, t, m, DeadLetter) // it has no lifetime or attempt left, so it is given up first
			}
		case m.is(Waiting):
			m.RetryBy = time.Time{}
			m.Policy = t.Policy
		case m.is(Uncertain):
			m.MayRetry = m.MayRetry || chosen && duplicates
			m.RetryBy = time.Time{}
			if chosen && duplicates {
				m.Policy = t.Policy
			}
		case !chosen, t.WaitsFor(e.Name), passed(m.ExpireAt, w.Now), t.Foreign(m):
		case m.Had && m.Gone:
			again = s.IncludeDelivered && e.inStream() && !e.Erased && !t.Closed && !w.Departs("recover-needs-the-message")
		case m.Had:
			again = s.IncludeDelivered && s.replayable(c, t, m, true) == Accepted
		case m.failed() && !m.Gone:
			again = w.missed(c, t, m) && s.replayable(c, t, m, duplicates) == Accepted
		}
		if again {
			w.rerun(m, round)
			m.Policy = t.Policy
			m.Gone = false
			m.Emptied = false
		}
	}
	return Accepted
}

// Within reports whether a time lies in the last span, or in the future. A span of 0 has all times.
func (w *World) Within(at time.Time, span time.Duration) bool {
	return span == 0 || !at.Before(w.Now.Add(-span))
}

// Seek makes a target read the events of the last Since again, or all events, or with ToEnd none. It skips the earlier
// events that wait for it in the stream. Those that it reads pass its present filter, even if they were delivered or
// skipped before. A customer does not get what the platform has cancelled or skipped.
type Seek struct {
	At
	Since time.Duration
	ToEnd bool
}

func (s Seek) do(w *World, c *Customer, t *Target) Answer {
	skipped := func(m *Message) bool { return (m.Unread || m.inStream()) && !w.Within(c.Event(m.Event).At, s.Since) }
	switch {
	case s.By == ByLink && t.Has(skipped):
		return "INVALID_REQUEST" // the portal only adds earlier events
	case t.Off:
		return "SWITCHED_OFF"
	}
	round := w.next()
	for _, e := range c.Events {
		if !e.inStream() {
			continue
		}
		ofEvent := func(m *Message) bool { return m.Event == e.Name }
		if s.ToEnd || !w.Within(e.At, s.Since) {
			for _, m := range t.where(ofEvent) {
				m.Unread = false
				if m.inStream() {
					w.skip(m, s.Side())
				}
			}
			continue
		}
		if s.Side() != ByPlatform && t.Has(func(m *Message) bool { return ofEvent(m) && m.Final }) {
			continue
		}
		// Why the target did not get the event before no longer matters.
		t.Messages = slices.DeleteFunc(t.Messages, func(m *Message) bool {
			return ofEvent(m) && (t.Kind == Reader || !m.Listed() && (!m.Had || w.Departs("trace-forgets")))
		})
		if !t.WaitsFor(e.Name) {
			m := w.offer(t, e)
			m.Round = round
			m.MayBeMarked = true
		}
	}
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
			if t.Closed {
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
