package model

import (
	"slices"
	"time"
)

// unsent finds what a cancellation or a reschedule by ID acts on: an event's message at a target, or without a target
// the delayed event itself. It is too late for a message that the receiver may have.
func (c *Customer) unsent(target, event string) (*Event, *Message, Answer) {
	switch m := c.Newest(target, event); {
	case m == nil, m.is(Waiting):
		return c.Event(event), m, Accepted
	case m.is(Uncertain):
		return nil, nil, "TOO_LATE"
	}
	return nil, nil, "ALREADY_TERMINAL"
}

// Cancel ends a delayed event, by either of its IDs or by its keys, or an event's waiting message at a Target. No request follows.
type Cancel struct {
	For
	Target string
	Event  string
}

func (s Cancel) do(w *World, c *Customer) Answer {
	e, m, answer := c.unsent(s.Target, s.Event)
	switch {
	case answer != Accepted:
		return answer
	case m == nil:
		e.cancel()
	default:
		w.cancel(c, c.Targets[s.Target], m, s.Side())
	}
	return Accepted
}

func (e *Event) cancel() {
	e.Delayed = false
	e.Cancelled = true
}

func (w *World) cancel(c *Customer, t *Target, m *Message, by Caller) {
	w.end(c, t, m, Cancelled)
	m.Blocked = by == ByPlatform && w.Upgraded
	m.Final = m.Final || m.Blocked
	if m.Lifted {
		m.ExpireAt = c.Event(m.Event).ExpireAt
	}
}

func (w *World) skip(m *Message, by Caller) {
	m.Final = by == ByPlatform && w.Upgraded
	m.State = Skipped
}

// noteSkip sets Target.MayHaveSkipped before a step, which skips events in the stream if skips is set.
func (w *World) noteSkip(c *Customer, t *Target, by Caller, skips bool) {
	t.MayHaveSkipped = t.MayHaveSkipped || skips && by == ByPlatform && !w.Takes(c, t)
}

// Selection selects events for a cancellation. An empty field selects all.
type Selection struct {
	Type  string
	Since time.Duration
	// IncludeRestored adds the messages that were pending in a backup, which the former cluster may have sent. A
	// repeated cancellation always has them.
	IncludeRestored bool
}

func (s Selection) has(w *World, e *Event) bool {
	return w.knows(e) && e.named(s.Type) && w.Within(e.acceptedAt(), s.Since)
}

// withdraws is has for a withdrawal. What is wrong with an event was wrong at its publish, however long it was delayed.
func (s Selection) withdraws(w *World, e *Event) bool {
	return w.knows(e) && e.named(s.Type) && w.Within(e.SentAt, s.Since)
}

// CancelDelayed cancels the selected events that have not entered the stream, and nothing that waits for a target.
type CancelDelayed struct {
	For
	Selection
}

func (s CancelDelayed) do(w *World, c *Customer) Answer {
	for _, e := range c.Events {
		if e.Delayed && s.has(w, e) && (s.IncludeRestored || w.repeating() || !e.Restored) {
			e.cancel()
		}
	}
	return Accepted
}

// CancelAll cancels the selected messages that wait for a target. Uncertain and failed ones stay. The events that wait
// in the stream are skipped too if the target is a group, or with IncludeHeld.
type CancelAll struct {
	At
	Selection
	IncludeHeld bool
}

func (s CancelAll) do(w *World, c *Customer, t *Target) Answer { return s.cancel(w, c, t, s.has) }

func (s CancelAll) cancel(w *World, c *Customer, t *Target, selects func(*World, *Event) bool) Answer {
	behind := false
	w.noteSkip(c, t, s.Side(), s.IncludeHeld || t.Kind == Group)
	for _, m := range t.Messages {
		e := c.Event(m.Event)
		withdrawn := e.Withdrawn() && t.selects(e) // it stays cancelled if the withdrawal is taken back
		switch {
		case !selects(w, e):
		case m.is(Waiting) && (s.IncludeRestored || w.repeating() || !m.Restored):
			w.cancel(c, t, m, s.Side())
		case m.inStream() && (w.Awaits(c, t, m) || withdrawn) && (s.IncludeHeld || t.Kind == Group):
			w.skip(m, s.Side())
		}
		behind = behind || m.inStream()
		m.Unread = m.Unread && behind // a group moves past all that it will not get
	}
	return Accepted
}

// acceptedAt returns the time by which a cancellation selects an event.
func (e *Event) acceptedAt() time.Time {
	if e.inStream() || !e.RemovedAt.IsZero() {
		return e.At
	}
	return e.SentAt
}

// Withdraw is CancelAll with IncludeHeld for all of a customer's webhooks and groups. It withdraws the events
// themselves, and trace says so. It also ends the delayed ones, and the uncertain and restored messages. Nothing sends
// them again: no retry, recover, replay by filter, seek or new group. Only a Reader still gets them, marked as withdrawn.
type Withdraw struct {
	For
	Selection
}

func (s Withdraw) do(w *World, c *Customer) Answer {
	s.IncludeRestored = true
	for t, m := range c.messages() {
		if m.is(Uncertain) && s.withdraws(w, c.Event(m.Event)) && t.Kind != Reader {
			m.State = Waiting
			m.MayBeMarked = true
		}
	}
	for _, t := range c.Targets {
		if t.Kind != Reader {
			CancelAll{At{For: s.For}, s.Selection, true}.cancel(w, c, t, s.withdraws)
		}
	}
	for _, e := range slices.Concat(c.Events, w.lost(c)) {
		if s.withdraws(w, e) {
			e.WithdrawnBy.Platform = e.WithdrawnBy.Platform || s.Side() == ByPlatform
			e.WithdrawnBy.Customer = e.WithdrawnBy.Customer || s.Side() != ByPlatform
		}
	}
	return CancelDelayed(s).do(w, c)
}

// Reinstate takes a withdrawal back, but a customer only its own. It sends nothing: what the withdrawal has cancelled or
// skipped needs a Seek or a Recover with IncludeSkipped, and what had failed a Recover or a replay.
type Reinstate struct {
	For
	Selection
}

func (s Reinstate) do(w *World, c *Customer) Answer {
	for _, e := range slices.Concat(c.Events, w.lost(c)) {
		if s.withdraws(w, e) {
			e.WithdrawnBy.Platform = e.WithdrawnBy.Platform && s.Side() != ByPlatform
			e.WithdrawnBy.Customer = false
		}
	}
	return Accepted
}

// Purge removes a target's dead letters, or with Expired its expired messages, unless they are covered or await export.
type Purge struct {
	At
	Type    string
	Expired bool
}

func (s Purge) do(w *World, c *Customer, t *Target) Answer {
	for _, m := range w.failures(c, t, s.Type, s.Expired) {
		m.Gone = !m.Exporting && !t.covered(m)
	}
	return Accepted
}

// Erase removes the content of one Event, or of all events of a User, wherever Sealane has it: in the stream, in
// messages and in exports. What waits is cancelled, and nothing can send the event again. Usage stays.
type Erase struct {
	For
	Event string
	User  string
}

func (s Erase) do(w *World, c *Customer) Answer {
	for _, e := range c.Events {
		if s.selects(w, e) {
			w.erase(c, e)
		}
	}
	return Accepted
}

func (s Erase) selects(w *World, e *Event) bool {
	return e.Name == s.Event || s.User != "" && e.User == s.User && w.knows(e)
}

func (w *World) erase(c *Customer, e *Event) {
	e.Erased = true
	if e.Delayed {
		e.cancel()
	}
	for t, m := range c.messages() {
		switch {
		case m.Event != e.Name:
		case m.inStream():
			m.State = Skipped
		case m.Queued():
			w.end(c, t, m, Cancelled)
			m.Earlier = ""
			m.ErasedWaiting = true
		case m.Exporting:
			m.Exporting = false
		}
	}
}
