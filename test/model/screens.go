package model

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// Fact names one thing that a screen shows about a customer, a target, an event, or an event at a target.
type Fact struct{ Customer, Target, Event, What string }

// Row is a message as a list shows it.
type Row struct {
	State   State
	Marked  bool // as a possible duplicate
	Version int  // of its payload; 0 if that cannot be read
}

// Notice tells the model whether the screens show a target as disabled, which it believes only if that is allowed.
func (t *Target) Notice(disabled bool) {
	t.Disabled = t.Disabled || t.Health.MustDisable || t.Health.MayDisable && disabled
}

// Lists judges the rows that a list has for an event at a target, oldest first. Where the model allows
// several states, it goes on from the one that the list shows.
func (w *World) Lists(c *Customer, t *Target, event string, rows []Row) error {
	messages := t.where(func(m *Message) bool { return m.Event == event })
	if w.align(c, t, messages, rows) {
		w.settle()
		return nil
	}
	var want []string
	for _, m := range messages {
		want = append(want, fmt.Sprintf("{%q, must be marked: %t, may be marked: %t, version: %d, readable: %t}",
			w.listedAs(t, m), m.MustBeMarked, m.MayBeMarked, m.Version, !c.payloadRemoved(m)))
	}
	return fmt.Errorf("are %+v, want %s", rows, want)
}

// align reports whether the rows of a list are the messages of one event at one target.
func (w *World) align(c *Customer, t *Target, messages []*Message, rows []Row) bool {
	if len(messages) == 0 {
		return len(rows) == 0
	}
	m := messages[0]
	for _, state := range w.listedAs(t, m) {
		rest := rows
		if state != "" {
			if len(rows) == 0 || rows[0].State != state || !w.fits(c, m, rows[0]) {
				continue
			}
			rest = rows[1:]
		}
		if !w.align(c, t, messages[1:], rest) {
			continue
		}
		switch {
		case state == DeadLetter && !m.is(DeadLetter):
			w.end(c, t, m, DeadLetter)
		case state == Waiting && m.inStream():
			w.queue(t, m)
		case state == Expired && m.inStream():
			w.queue(t, m)
			w.end(c, t, m, Expired)
		case state == "" && m.is(Waiting):
			m.State = InStream
		}
		return true
	}
	return false
}

// listedAs returns the states in which a list may show a message. The empty state stands for its absence.
func (w *World) listedAs(t *Target, m *Message) []State {
	outage := t.Kind == Group && t.Circuits[t.Host].open()
	switch {
	case m.inStream() && outage && passed(m.ExpireAt, w.Now):
		return []State{"", Expired}
	case m.inStream() && (w.Restored && t.Kind == Endpoint || outage):
		return []State{"", Waiting}
	case m.is(Waiting) && (t.Disabled || outage) && m.Requests == 0 && t.circuitOf(m).Last.Sub(m.Due) < 5*time.Second:
		return []State{Waiting, ""} // it came as the target stopped taking events
	case !m.Listed():
		return []State{""}
	case t.mayBeExhausted(m):
		return []State{m.State, DeadLetter}
	case m.is(Expired) && m.Requests > 0 && !m.Late:
		return []State{Expired, DeadLetter} // it had failed, and the lifetime has cut its retries short
	}
	return []State{m.State}
}

// fits reports whether a row has the mark of a duplicate and its payload where it must, and only where it may.
func (w *World) fits(c *Customer, m *Message, row Row) bool {
	marked := row.Marked && m.MayBeMarked || !row.Marked && !m.MustBeMarked
	return marked && (c.payloadRemoved(m) && row.Version == 0 || !c.payloadRemoved(m) && row.Version == m.Version)
}

// Facts returns all that the screens show apart from lists of messages, each with the values that are right.
func (w *World) Facts() map[Fact][]string {
	want := map[Fact][]string{}
	for _, c := range w.Customers {
		w.show(c, want)
	}
	for _, row := range w.Rows {
		f, states := Fact{Event: row.Event, What: "row"}, []string{row.State}
		if row.Kept && row.State == "published" {
			states = append(states, "cancelled") // the relays also ask about a row from just before the restored point
		}
		for _, state := range states {
			want[f] = append(want[f], strings.Join(append([]string{state}, row.Changes...), " "))
		}
	}
	return want
}

func (w *World) show(c *Customer, want map[Fact][]string) {
	say := func(target, event, what string, values ...any) {
		f := Fact{c.Name, target, event, what}
		for _, value := range values {
			want[f] = append(want[f], fmt.Sprint(value))
		}
	}
	say("", "", "paused", c.Paused)
	say("", "", "suspended", c.suspended())
	say("", "", "usage", fmt.Sprintf("%+v", c.Usage))
	erased := func(event string) bool { return c.Event(event).Erased }
	say("", "", "exports that can be read", len(slices.DeleteFunc(slices.Clone(c.Exports), erased)))

	for _, t := range c.Targets {
		if t.Deleted {
			continue
		}
		say(t.Name, "", "definition", fmt.Sprint(t.Host, t.Filter, t.Attempts, t.Lifetime, t.Off))
		if t.Kind == Reader {
			continue
		}
		say(t.Name, "", "paused", t.Paused)
		say(t.Name, "", "paused in the portal", t.Paused && t.PausedBy == ByLink)
		say(t.Name, "", "disabled", t.Disabled)
		say(t.Name, "", "closed", t.Closed)
		counts := w.Counts(c, t)
		say(t.Name, "", "waiting", counts.Waiting)
		say(t.Name, "", "failed", counts.Failed)
	}

	for _, e := range c.Events {
		if e.inStream() {
			say("", e.Name, "can be read in the stream", !e.Erased)
		}
		if e.Delayed {
			say("", e.Name, "is delayed", true)
		}
		for _, t := range c.Targets {
			if !t.Deleted && (e.inStream() && t.Kind != Destination || e.SubmittedTo == t.Name) {
				say(t.Name, e.Name, "trace", w.traced(c, t, e)...)
			}
		}
	}
}

// Counts has the numbers of a target's messages. Failed includes DeadLetters.
type Counts struct{ Waiting, Uncertain, Delivered, Failed, DeadLetters int }

// Counts returns what the lists of targets show beside one of them.
func (w *World) Counts(c *Customer, t *Target) Counts {
	count := func(condition func(*Message) bool) int { return len(t.where(condition)) }
	failed := func(m *Message) bool { return m.failed() && !m.Gone && !t.covered(m) }
	return Counts{
		Waiting:     count(func(m *Message) bool { return w.Awaits(c, t, m) && !w.tooLate(m) && !w.outlived(c, t, m) }),
		Uncertain:   count(func(m *Message) bool { return m.is(Uncertain) }),
		Delivered:   count(func(m *Message) bool { return m.is(Delivered) && !m.Gone }),
		Failed:      count(failed),
		DeadLetters: count(func(m *Message) bool { return failed(m) && m.failure() == DeadLetter }),
	}
}

// Fates has the right answers of trace. Of an event's several messages at a target, the first that applies is its fate.
var Fates = []string{
	"DELIVERED", "WAITING", "DISABLED", "ERASED", "WITHDRAWN", "FAILED", "EXPIRED", "CANCELLED", "SKIPPED", "NOT_KNOWN",
	"SWITCHED_OFF", "FILTERED_OUT", "CREATED_LATER",
}

// fate says what has become of an event at a target, according to some of its messages.
func (w *World) fate(t *Target, e *Event, messages ...*Message) string {
	fates := []string{"CREATED_LATER"}
	for _, m := range messages {
		state := m.State
		if m.inStream() {
			state = cmp.Or(t.refusal(e, m), InStream)
		}
		switch unsent := slices.Contains([]State{Skipped, Cancelled, DeadLetter, Expired}, state); {
		case m.Had:
			fates = append(fates, "DELIVERED")
		case e.Withdrawn() && !e.Erased && t.Kind != Reader && unsent:
			fates = append(fates, "WITHDRAWN")
		case state != InStream && !m.Queued():
			fates = append(fates, string(state))
		case t.Disabled:
			fates = append(fates, "DISABLED")
		default:
			fates = append(fates, "WAITING")
		}
	}
	return FirstFate(fates)
}

// FirstFate returns the fate that comes first in Fates.
func FirstFate(fates []string) string {
	return slices.MinFunc(fates, func(a, b string) int { return cmp.Compare(slices.Index(Fates, a), slices.Index(Fates, b)) })
}

// traced returns the right answers of trace, which knows an event's fate for as long as the stream keeps the event. If
// the target has no message and has missed the event for several reasons, trace names one of them.
func (w *World) traced(c *Customer, t *Target, e *Event) []any {
	all := t.of(e.Name)
	telling := slices.DeleteFunc(slices.Clone(all), func(m *Message) bool {
		return !m.Had && !m.Listed() && !w.Awaits(c, t, m)
	})
	fates := []any{w.fate(t, e, telling...)}
	if len(telling) == 0 && len(all) > 0 {
		fates = nil
		for _, m := range all {
			fates = append(fates, w.fate(t, e, m))
		}
		if all[0].Round != 0 {
			fates = append(fates, "CREATED_LATER")
		}
	}
	if !t.Recorded(e) || e.Erased {
		// Without its record or its labels, only the messages that are kept tell that an event was delivered.
		kept := slices.DeleteFunc(telling, func(m *Message) bool { return m.Gone || m.Had && t.Kind == Reader })
		if len(kept) > 0 {
			fates = append(fates, w.fate(t, e, kept...))
		} else if e.Erased {
			fates = append(fates, "ERASED")
		} else {
			fates = append(fates, "NOT_KNOWN")
		}
	}
	has := func(s State) bool { return t.Has(func(m *Message) bool { return m.Event == e.Name && m.is(s) }) }
	if e.SubmittedTo != "" && c.Newest(t.Name, e.Name) == nil {
		return []any{""} // nothing is known of a submitted message once it is removed
	}
	if e.Erased && slices.ContainsFunc(fates, func(fate any) bool { return fate != "DELIVERED" }) {
		fates = append(fates, "ERASED")
	}
	refusedLater := func(m *Message) bool { return m.inStream() || m.Unsure }
	if fates[0] == "FILTERED_OUT" && slices.ContainsFunc(all, refusedLater) {
		if e.Withdrawn() {
			fates = append(fates, "WITHDRAWN")
		} else if t.MayHaveSkipped {
			fates = append(fates, "SKIPPED")
		}
	}
	if fates[0] == "DISABLED" && (w.halted(c) || t.Paused || t.Off || has(Uncertain)) {
		fates = append(fates, "WAITING") // for something else too
	}
	outlived := slices.ContainsFunc(all, func(m *Message) bool { return w.outlived(c, t, m) })
	if passed(e.ExpireAt, w.Now) && has(InStream) || outlived {
		fates = append(fates, "EXPIRED")
	}
	return fates
}
