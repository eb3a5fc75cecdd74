package driver

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/sealane/sealane/test/model"
)

// screens is all that users can see at one moment.
type screens struct {
	Facts    map[model.Fact]string
	Messages map[model.Fact][]model.Row // oldest first
}

func listOf(customer, target, event string) model.Fact {
	return model.Fact{Customer: customer, Target: target, Event: event, What: "messages"}
}

// compare returns the differences between the model and the screens.
func compare(w *model.World, seen screens) (differences []string) {
	differs := func(f model.Fact, format string, args ...any) {
		where := strings.Join(strings.Fields(f.Customer+" "+f.Target+" "+f.Event), ", ")
		differences = append(differences, fmt.Sprintf("%s: %s %s", where, f.What, fmt.Sprintf(format, args...)))
	}
	unexpected := maps.Clone(seen.Messages)
	for _, c := range model.ByName(w.Customers) {
		for _, t := range model.ByName(c.Targets) {
			t.Notice(seen.Facts[model.Fact{Customer: c.Name, Target: t.Name, What: "disabled"}] == "true")
			for _, e := range slices.Clone(c.Events) {
				if t.Kind == model.Reader {
					break
				}
				f := listOf(c.Name, t.Name, e.Name)
				if err := w.Lists(c, t, e.Name, seen.Messages[f]); err != nil {
					differs(f, "%v", err)
				}
				delete(unexpected, f)
			}
		}
	}
	for f, rows := range unexpected {
		differs(f, "are %+v, want none", rows)
	}
	want := w.Facts()
	for f, right := range want {
		if !slices.Contains(right, seen.Facts[f]) && !traceGuesses(w, f, seen.Facts[f]) {
			differs(f, "is %q, want one of %q", seen.Facts[f], right)
		}
	}
	for f, value := range seen.Facts {
		if want[f] == nil {
			differs(f, "is %q, want nothing", value)
		}
	}
	slices.Sort(differences)
	return differences
}

// traceGuesses reports whether a wrong fate is a known fault. Where an event has no message, trace guesses its fate from
// the times of changes and seeks, and from the present filter.
func traceGuesses(w *model.World, f model.Fact, fate string) bool {
	if f.What != "trace" || !w.Departs("trace-forgets") {
		return false
	}
	c := w.Customers[f.Customer]
	t := c.Targets[f.Target]
	has := func(condition func(*model.Message) bool) bool {
		return t.Has(func(m *model.Message) bool { return m.Event == f.Event && condition(m) })
	}
	if has(func(m *model.Message) bool { return m.Gone }) && has((*model.Message).Listed) {
		return true // it has forgotten the message that was removed
	}
	if has(func(m *model.Message) bool { return m.State == model.InStream }) && has((*model.Message).Listed) {
		return true // after a seek, it shows only the earlier message until the target takes the event
	}
	if has(func(m *model.Message) bool { return m.Listed() && t.Kind != model.Reader || m.Pending() }) {
		return false
	}
	switch fate {
	case "NOT_KNOWN":
		return true
	case "ERASED":
		return c.Event(f.Event).Erased
	case "WITHDRAWN":
		return c.Event(f.Event).Withdrawn()
	case "EXPIRED":
		return !c.Event(f.Event).ExpireAt.IsZero()
	case "FILTERED_OUT":
		return !t.Kind.Webhook() || t.Filter != model.Filter{}
	case "SKIPPED", "CREATED_LATER":
		return !t.Kind.Webhook()
	case "WAITING", "DISABLED":
		return !w.Takes(c, t) && has(func(m *model.Message) bool { return m.MayBeMarked }) // after a restore it is behind
	}
	return false
}
