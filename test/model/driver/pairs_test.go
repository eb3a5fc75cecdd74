package driver

import (
	"slices"

	"github.com/sealane/sealane/test/model"
)

// subjects returns what a step applies to: targets, events, and events at targets. A step that names no customer, target
// or event applies to all of them.
func subjects(step model.Step, w *model.World) (found []model.Fact) {
	names := func(name, value string) bool { return field(step, name) == "" || field(step, name) == value }
	for _, c := range model.ByName(w.Customers) {
		if !names("Customer", c.Name) {
			continue
		}
		for _, t := range model.ByName(c.Targets) {
			if !names("Target", t.Name) {
				continue
			}
			if field(step, "Event") == "" {
				found = append(found, model.Fact{Customer: c.Name, Target: t.Name})
			}
			for _, m := range t.Messages {
				if names("Event", m.Event) {
					found = append(found, model.Fact{Customer: c.Name, Target: t.Name, Event: m.Event})
				}
			}
		}
		for _, e := range c.Events {
			if field(step, "Target") == "" && names("Event", e.Name) {
				found = append(found, model.Fact{Customer: c.Name, Event: e.Name})
			}
		}
	}
	return found
}

// pair is two kinds of step, in the order in which they were applied to one target or event.
type pair [2]string

func (p pair) String() string { return p[0] + ", then " + p[1] }

// touches has the kinds of the steps that a story has applied to each target and to each event.
type touches map[model.Fact][]string

// touchedBy returns the targets and the events that a step applies to.
func touchedBy(step model.Step, before, after *model.World) map[model.Fact]bool {
	touched := map[model.Fact]bool{}
	for _, s := range append(subjects(step, before), subjects(step, after)...) {
		touched[model.Fact{Customer: s.Customer, Target: s.Target}] = true
		touched[model.Fact{Customer: s.Customer, Event: s.Event}] = true
		delete(touched, model.Fact{Customer: s.Customer})
	}
	return touched
}

// pairs returns the pairs that a step forms with the earlier steps on the same target or event.
func (t touches) pairs(step model.Step, before, after *model.World) (pairs []string) {
	for subject := range touchedBy(step, before, after) {
		for _, earlier := range t[subject] {
			pairs = append(pairs, pair{earlier, kindOf(step)}.String())
		}
	}
	return pairs
}

// add notes a step, and returns its pairs.
func (t touches) add(step model.Step, before, after *model.World) []string {
	pairs := t.pairs(step, before, after)
	for subject := range touchedBy(step, before, after) {
		if !slices.Contains(t[subject], kindOf(step)) {
			t[subject] = append(t[subject], kindOf(step))
		}
	}
	return pairs
}

// applied reports whether a step has reached its target or event, whatever that has answered.
func applied(answer model.Answer) bool {
	return !slices.Contains([]model.Answer{"ROLE_REQUIRED", "CREDENTIAL_INVALID", "NAMESPACE_NOT_FOUND"}, answer)
}

func (p *play) notePairs(steps []model.Step, before *model.World) {
	for _, step := range steps {
		if possible(before, step) && applied(model.Clone(before).Do(step)) {
			p.pairs = append(p.pairs, p.touched.add(step, before, p.world())...)
		}
	}
}

// missingPairs returns the pairs of steps that are not among the played ones.
func missingPairs(played map[string]bool, can func(model.Step) bool) (missing []pair) {
	for _, first := range allSteps {
		for _, second := range allSteps {
			p := pair{kindOf(first), kindOf(second)}
			// A customer has no target or event when it signs up, and a cluster is upgraded once, before any repeat.
			reachable := !slices.Contains(p[:], "sign up") && p != pair{"upgrade", "upgrade"} &&
				p != pair{"repeat changes", "upgrade"}
			if can(first) && can(second) && reachable && !played[p.String()] {
				missing = append(missing, p)
			}
		}
	}
	return missing
}
