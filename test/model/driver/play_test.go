package driver

import (
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/sealane/sealane/test/model"
	"github.com/sealane/sealane/test/support/testreceiver"
	"github.com/sealane/sealane/test/support/testwait"
)

// cluster is what differs between the two drivers.
type cluster interface {
	// conn returns a connection to one of the three nodes, and the platform's API key.
	conn(node int) (grpc.ClientConnInterface, string)
	// intercept makes a step that is not an ordinary call, and reports whether the step was one of those.
	intercept(p *play, step model.Step) (answer model.Answer, made bool)
	// look adds what only this kind of cluster shows.
	look(p *play, seen screens)
}

// play is one run of a story.
type play struct {
	t        testing.TB
	cluster  cluster
	note     func(format string, args ...any) // for the trace of a failed run
	receiver *testreceiver.Receiver
	began    time.Time
	patience time.Duration // for the cluster to settle
	steps    int           // how many have begun
	delays   int           // how many waits for a removal are under way
	touched  touches
	pairs    []string // of steps that were applied to one target or event
	seen     int      // how many of the receiver's requests the model has been given
	atEnd    func()   // a further check, made after the last step

	// worlds has the states of the model that agree with all that was seen. There are several only if nothing has shown
	// yet in which order two things have happened.
	worlds []*model.World

	mu sync.Mutex // for two steps at once, and for the receiver
	notes
}

// input is something that the model is told. It fails if the model does not allow it.
type input func(*model.World) error

// failure is a difference between the nodes and the model.
type failure struct {
	steps int // how many steps of the story it took
	text  string
}

// particulars matches the names and values in the text of a failure.
var particulars = regexp.MustCompile(`(?m)^[\w, ]+: |\{.*\}|\[.*\]|\S*\d\S*`)

// like reports whether two failures have a kind of difference in common, so that shrinking does not stray to another fault.
func (f *failure) like(other *failure) bool {
	kinds := func(f *failure) []string { return strings.Split(particulars.ReplaceAllString(f.text, ""), "\n") }
	return slices.ContainsFunc(kinds(f), func(kind string) bool { return slices.Contains(kinds(other), kind) })
}

func (p *play) fail(format string, args ...any) {
	panic(&failure{steps: p.steps, text: fmt.Sprintf(format, args...)})
}

// catch returns the failure of a function, or nil.
func catch(f func()) (failed *failure) {
	defer func() {
		switch caught := recover().(type) {
		case nil:
		case *failure:
			failed = caught
		default:
			panic(caught)
		}
	}()
	f()
	return nil
}

func now() time.Time { return time.Now().UTC().Round(0) }

func newPlay(t testing.TB, c cluster, patience time.Duration, departures []model.Departure) *play {
	p := &play{t: t, cluster: c, began: now(), patience: patience, notes: newNotes()}
	p.touched = touches{}
	p.worlds = []*model.World{model.New(now(), departures)}
	p.receiver = testreceiver.Start(t, p.answerWebhook)
	p.receiver.SetHarmless(p.answerWebhook)
	return p
}

func (p *play) pause(d time.Duration) { testwait.Sleep(p.t.Context(), d) }

func (p *play) world() *model.World { return p.worlds[0] }

// run plays a story up to its first failure. It leaves out the steps that are impossible when their turn comes.
func (p *play) run(s story) *failure {
	p.world().Upgraded = !s.upgrades()
	return catch(func() {
		for p.steps < len(s) {
			rest := s[p.steps:]
			steps := rest[:1]
			if _, marker := rest[0].(AtOnce); marker {
				p.steps++
				if len(rest) < 3 || !mayRace(rest[1], rest[2]) || !p.possible(rest[1], rest[2]) {
					continue
				}
				steps = rest[1:3]
			}
			p.steps += len(steps)
			if !p.world().Upgraded {
				p.pause(250 * time.Millisecond) // until the nodes have stored a skip, a later filter can take it back
			}
			p.tell(append(p.arrivals(), advance(now()))...)
			if p.possible(steps...) {
				before := model.Clone(p.world())
				p.make(steps)
				p.settle()
				p.notePairs(steps, before)
			}
		}
		if p.atEnd != nil {
			p.atEnd()
		}
	})
}

// orders returns the orders in which one step, or two at once, may take effect.
func orders(steps int) [][]int {
	return [][][]int{1: {{0}}, 2: {{0, 1}, {1, 0}}}[steps]
}

func (p *play) possible(steps ...model.Step) bool {
	for _, w := range p.worlds {
		for _, order := range orders(len(steps)) {
			trial := model.Clone(w)
			for _, i := range order {
				if !possible(trial, steps[i]) {
					return false
				}
				trial.Do(steps[i])
			}
		}
	}
	return true
}

// make makes steps at the same time. The model then tries them in each order, and with the last one taking effect before
// or after each request that has arrived meanwhile.
func (p *play) make(steps []model.Step) {
	answers := make([]input, len(steps))
	failures := make([]*failure, len(steps))
	began := p.world().Now
	var making sync.WaitGroup
	for i, step := range steps {
		work := func() {
			failures[i] = catch(func() { answers[i] = answered(step, p.perform(step, p.steps+i)) })
		}
		if i == len(steps)-1 {
			work() // a step that restarts nodes needs the test's own goroutine
		} else {
			making.Go(work)
		}
	}
	making.Wait()
	p.spans = append(p.spans, [2]time.Time{began, now()})
	for _, failed := range failures {
		if failed != nil {
			panic(failed)
		}
	}
	arrived := p.arrivals()
	var histories [][]input
	for _, order := range orders(len(steps)) {
		for before := range len(arrived) + 1 {
			history := slices.Insert(slices.Clone(arrived), before, answers[order[len(order)-1]])
			if len(order) == 2 {
				history = slices.Insert(history, 0, answers[order[0]])
			}
			histories = append(histories, history)
		}
	}
	p.branch(histories)
}

func answered(step model.Step, answer model.Answer) input {
	return func(w *model.World) error {
		if want := w.Do(step); answer != want {
			return fmt.Errorf("the answer is %s, want %s", answer, want)
		}
		return nil
	}
}

func advance(to time.Time) input {
	return func(w *model.World) error {
		w.Advance(to.UTC().Round(0))
		return nil
	}
}

func (p *play) tell(inputs ...input) { p.branch([][]input{inputs}) }

// maxWorlds bounds the cost of a story whose races stay undecided.
const maxWorlds = 16

// branch gives each history to each world, and keeps the results that the model allows.
func (p *play) branch(histories [][]input) {
	var kept []*model.World
	var first error
	for _, from := range p.worlds {
		for _, history := range histories {
			w := from
			if len(histories) > 1 {
				w = model.Clone(from)
			}
			var err error
			for i := 0; i < len(history) && err == nil; i++ {
				err = history[i](w)
			}
			known := slices.ContainsFunc(kept, func(other *model.World) bool { return reflect.DeepEqual(w, other) })
			switch {
			case err == nil && !known && len(kept) < maxWorlds:
				kept = append(kept, w)
			case first == nil:
				first = err
			}
		}
	}
	if len(kept) == 0 {
		p.fail("%v", first)
	}
	p.worlds = kept
}

// firstLook is the least time between two steps.
const firstLook = 40 * time.Millisecond

// settle waits until nothing is owed, the screens agree with the model, and nothing is about to be sent.
func (p *play) settle() {
	began := now()
	deadline := began.Add(p.patience)
	for pause := firstLook; ; pause = min(2*pause, 2*time.Second) {
		p.pause(pause)
		p.work()
		p.tell(append(p.arrivals(), advance(now()))...)
		before := p.seen
		seen, busyUntil := p.look()
		p.tell(p.arrivals()...)
		if p.seen > before && now().Before(deadline) {
			pause /= 2
			continue // the screens may be from before those requests
		}
		var agreeing []*model.World
		var differences []string
		for _, w := range slices.Backward(p.worlds) {
			differences = compare(w, seen)
			for _, owed := range w.Owed() {
				differences = append(differences, fmt.Sprintf("%+v has not arrived", owed))
			}
			if len(differences) == 0 {
				agreeing = slices.Insert(agreeing, 0, w)
			}
		}
		switch {
		case len(agreeing) > 0 && busyUntil.IsZero():
			p.worlds = agreeing
			return
		case len(agreeing) > 0:
			p.pause(time.Until(busyUntil))
			pause = 20 * time.Millisecond
			if now().After(deadline.Add(time.Minute)) {
				p.fail("the cluster does not come to rest")
			}
		case now().After(began.Add(p.patience/3)) && p.delays < 2 && p.awaitsRemoval(seen) && p.waitAnHour():
			return
		case now().After(deadline):
			p.fail("%s", strings.Join(differences, "\n"))
		}
	}
}

// waitAnHour lets an hour pass and settles again. It reports false on real time, where the difference must stand.
func (p *play) waitAnHour() bool {
	p.delays++
	_, made := p.cluster.intercept(p, model.Wait{For: 67 * time.Minute})
	p.delays--
	return made
}

// awaitsRemoval reports whether the screens show an event, a message or a customer that should be gone, which may take an hour.
func (p *play) awaitsRemoval(seen screens) bool {
	for f := range seen.Facts {
		c := p.world().Customers[f.Customer]
		if c == nil || c.Event(f.Event) != nil && !c.Event(f.Event).RemovedAt.IsZero() {
			return true
		}
	}
	for f := range seen.Messages {
		t := p.world().Customers[f.Customer].Targets[f.Target]
		if t != nil && slices.ContainsFunc(t.Messages, func(m *model.Message) bool { return m.Event == f.Event && m.Gone }) {
			return true
		}
	}
	return false
}
