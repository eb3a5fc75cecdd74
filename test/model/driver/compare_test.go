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
		if !slices.Contains(right, seen.Facts[f]) {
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
