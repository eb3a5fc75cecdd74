package driver

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"time"

	"github.com/sealane/sealane/test/model"
)

// author writes random stories. A step costs real nodes a hundred times as much as it costs the model. So the author
// follows each story in the model alone, and keeps only the steps that change something, or that meet a situation which
// its stories have not had yet. It knows nothing of the nodes, so a seed decides all its stories.
type author struct {
	*rand.Rand
	can        func(model.Step) bool // the cluster can make the step
	departures []model.Departure
	seen       map[string]int // by situation

	// Of the present story.
	world    *model.World
	settings map[string]bool // those that its users write
	touched  touches
	missing  map[string]bool // the pairs of steps that it aims at
	events   int
}

const (
	storyLength = 36
	candidates  = 5 // for each step, of one kind
)

// restoreEvery says which share of the stories is built around a restore.
var restoreEvery = 3

// weights says how often a kind of step is tried. Most tries of those that need a particular message come to nothing.
// A kind without a weight is in only a third of the stories, so that the rare ones meet each other there.
var weights = map[string]int{
	"publish": 10, "insert": 14, "change row": 7, "submit": 7, "apply": 2, "wait": 3, "receiver": 3, "sign up": 1, "upgrade": 2,
	"recover": 8, "replay": 10, "replay all": 8, "seek": 4, "resolve": 6, "purge": 10, "repeat": 8, "reschedule": 3,
	"cancel": 4, "cancel all": 4, "cancel delayed": 2, "withdraw": 3, "reinstate": 3, "erase": 2, "backup": 1, "restore": 4, "apply file": 6,
	"pause": 3, "resume": 5, "switch on": 5, "resume customer": 6, "restore customer": 8, "resume cluster": 30,
	"repeat changes": 60,
}

// needs has the kinds of step that must come before a kind, apart from those that every story has.
var needs = map[string][]string{
	"apply file": {"save file", "delete"}, "save file": {"delete"}, "restore": {"backup"}, "repeat changes": {"backup", "restore"},
	"retire": {"add version"}, "reinstate": {"withdraw"}, "choose version": {"add version"}, "resume cluster": {"pause cluster"}, "restore customer": {"delete customer"},
}

func newAuthor(seed uint64, can func(model.Step) bool, departures []model.Departure) *author {
	return &author{Rand: rand.New(rand.NewPCG(seed, 0)), can: can, departures: departures, seen: map[string]int{}}
}

// write returns the next story. It aims at some of the pairs of steps that are missing.
func (a *author) write(missing []pair) (s story) {
	var aims []string
	a.missing = map[string]bool{}
	for i, j := range a.Perm(len(missing)) {
		a.missing[missing[j].String()] = true
		if i < 3 {
			aims = slices.Concat(aims, missing[j][:], needs[missing[j][0]], needs[missing[j][1]])
		}
	}
	var kinds []model.Step
	for _, kind := range allSteps {
		weight := weights[kindOf(kind)]
		if _, onTarget := kind.(interface{ Where() model.At }); weight == 0 && a.IntN(3) == 0 {
			weight = map[bool]int{false: 1, true: 3}[onTarget]
		}
		if slices.Contains(aims, kindOf(kind)) {
			weight += 8
		}
		kinds = append(kinds, slices.Repeat([]model.Step{kind}, weight)...)
	}
	a.begin(slices.Contains(aims, "upgrade"))
	opening := []model.Step{model.SignUp{}, model.Apply{}, model.Apply{}, model.Receiver{}}
	if a.IntN(2) == 0 {
		opening = slices.Insert(opening, 0, model.Step(model.AddVersion{}))
	}
	// A restore needs many steps after its point, which chance seldom gives it.
	point, loss := storyLength, storyLength
	if a.IntN(restoreEvery) == 0 {
		point, loss = 8+a.IntN(10), 22+a.IntN(10)
	}
	for tries := 0; len(s) < storyLength; tries++ {
		kind := pick(a, kinds)
		switch {
		case len(s) >= point:
			kind, point = model.Backup{}, storyLength
		case len(s) >= loss:
			kind, loss = model.Restore{}, storyLength
		case loss < storyLength && (kind == model.Backup{} || kind == model.Restore{}):
			continue
		}
		if len(s) < len(opening) && tries < 100 {
			kind = opening[len(s)]
		}
		step := a.try(kind)
		if step == nil {
			continue
		}
		if last := len(s) - 1; last >= len(opening) && mayRace(s[last], step) && a.IntN(4) == 0 {
			s = slices.Insert(s, last, model.Step(AtOnce{}))
		}
		s = append(s, step)
	}
	return s
}

func (a *author) begin(held bool) {
	a.world = model.New(time.Unix(0, 0).UTC(), a.departures)
	a.world.Upgraded = !held && a.IntN(6) > 0
	a.touched = touches{}
	a.events = 0
	a.settings = map[string]bool{}
	for name := range fields(reflect.ValueOf(model.Settings{})) {
		a.settings[name] = a.IntN(3) == 0
	}
	a.settings["Attempts"] = a.IntN(3) > 0 // dead letters would otherwise take days
}

// try draws some steps of a kind, and makes the best in the model. It returns nil if none is worth a run of the nodes.
func (a *author) try(kind model.Step) (best model.Step) {
	var bestWorld *model.World
	var bestSituations []string
	// A change scores 4, a missing pair 3, and a new situation 2. Now and then, less or nothing is enough.
	bestScore := 3.0
	if n := a.IntN(40); n == 0 {
		bestScore = 0
	} else if n < 12 {
		bestScore = 2
	}
	for range candidates {
		step := a.draw(kind)
		if !a.can(step) || !possible(a.world, step) {
			continue
		}
		after := model.Clone(a.world)
		answer := after.Do(step)
		score := a.Float64()
		if a.changes(step, after) {
			score += 4
		}
		follow(after, step)
		situations := a.situations(step, answer, after)
		if slices.ContainsFunc(situations, func(situation string) bool { return a.seen[situation] == 0 }) {
			score += 2
			if answer != model.Accepted && answer != "ROLE_REQUIRED" {
				score++ // only a refusal shows that a guard still works
			}
		}
		aimedAt := func(pair string) bool { return a.missing[pair] }
		if len(a.missing) > 0 && applied(answer) && slices.ContainsFunc(a.touched.pairs(step, a.world, after), aimedAt) {
			score += 3
		}
		if score > bestScore {
			best, bestWorld, bestSituations, bestScore = step, after, situations, score
		}
	}
	if best == nil {
		return nil
	}
	for _, situation := range bestSituations {
		a.seen[situation]++
	}
	for _, pair := range a.touched.add(best, a.world, bestWorld) {
		delete(a.missing, pair)
	}
	a.world = model.Clone(bestWorld)
	if field(best, "Event") == a.nextEvent() {
		a.events++
	}
	return best
}

// changes reports whether a step has made a difference to the cluster, or will.
func (a *author) changes(step model.Step, after *model.World) bool {
	switch s := step.(type) {
	case model.Wait, model.SaveFile, model.Kill, model.Maintain, model.Insert, model.ChangeRow:
		return len(subjects(step, after)) > 1 || !a.can(model.Publish{})
	case model.Backup, model.Restore, model.RepeatChanges:
		return true
	case model.Receiver:
		inUse := slices.ContainsFunc(subjects(step, after), func(f model.Fact) bool {
			return f.Target != "" && after.Customers[f.Customer].Targets[f.Target].Host == s.Host
		})
		return inUse && s.Becomes != a.world.Receivers[s.Host]
	}
	return !reflect.DeepEqual(after.Cluster, a.world.Cluster)
}

// situations describes what is particular about a step: its answer, and what it does to each message, or leaves alone.
func (a *author) situations(step model.Step, answer model.Answer, after *model.World) []string {
	kind := kindOf(step)
	if answer == "ROLE_REQUIRED" {
		return []string{kind + field(step, "By")}
	}
	found := []string{fmt.Sprint(kind, field(step, "Changed"), answer)}
	for _, s := range subjects(step, after) {
		if s.Event == "" || s.Target == "" {
			continue
		}
		t := after.Customers[s.Customer].Targets[s.Target]
		before := describe(a.world, s)
		if now := describe(after, s); before != now {
			found = append(found, fmt.Sprint(kind, field(step, "By"), t.Kind, t.Off, t.Paused, t.Disabled, t.Closed, before, now))
		} else if field(step, "Target") != "" || field(step, "Event") != "" {
			found = append(found, fmt.Sprint(kind, t.Kind, answer, before))
		}
	}
	return found
}

// describe sums up the messages of an event at a target.
func describe(w *model.World, s model.Fact) (text string) {
	c := w.Customers[s.Customer]
	if c == nil || c.Targets[s.Target] == nil {
		return ""
	}
	for _, m := range c.Targets[s.Target].Messages {
		if e := c.Event(m.Event); m.Event == s.Event {
			text = fmt.Sprint(m.State, m.Version, m.Had, m.Gone, m.Former, m.Final, m.Restored, m.Exporting,
				m.Unknown, e.Withdrawn(), e.Erased, e.Delay > 0, e.SubmittedTo != "")
		}
	}
	return text
}

// mayRace reports whether two steps can be made at once. Each must take effect at one moment, unlike an operation on many
// messages.
func mayRace(first, second model.Step) bool {
	traffic := []string{"publish", "submit", "cancel", "replay"}
	changes := []string{"publish", "submit", "cancel", "replay", "switch off", "switch on", "pause", "choose version"}
	return slices.Contains(traffic, kindOf(first)) && slices.Contains(changes, kindOf(second))
}

// follow lets the time of a step pass in the model, with a sender that sends all that is owed.
func follow(w *model.World, step model.Step) {
	settled := w.Now.Add(shortGrace)
	end := settled
	if wait, ok := step.(model.Wait); ok {
		end = end.Add(wait.For)
	}
	for {
		for owed := w.Owed(); len(owed) > 0; owed = w.Owed() {
			if err := w.Arrive(owed[0], answerTo(w.Receivers[owed[0].Host], owed[0].User)); err != nil {
				panic(fmt.Sprintf("the model refuses the request %+v that it is owed: %v", owed[0], err))
			}
		}
		for _, c := range w.Customers {
			for _, t := range c.Targets {
				t.Notice(true)
			}
		}
		switch {
		case w.Now.Before(settled):
			w.Advance(settled)
		case w.Now.Before(end):
			w.Outage(nextStop(w, end))
		default:
			return
		}
	}
}

// nextStop returns where a long wait is interrupted: just after the next deliver_at, so that what is due is sent on time.
func nextStop(w *model.World, end time.Time) time.Time {
	consider := func(due time.Time) {
		if stop := due.Add(time.Second); due.After(w.Now) && stop.Before(end) {
			end = stop
		}
	}
	for _, c := range w.Customers {
		for _, e := range c.Events {
			if e.Delayed {
				consider(e.At)
			}
		}
		for _, t := range c.Targets {
			for _, m := range t.Messages {
				if m.Queued() {
					consider(m.Due)
				}
			}
		}
	}
	return end
}
