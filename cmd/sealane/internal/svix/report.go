package svix

import (
	"cmp"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
)

// kind is a kind of object, by its name in the JSON output.
type kind string

const (
	eventTypes   kind = "event_types"
	applications kind = "applications"
	endpoints    kind = "endpoints"
)

type outcome int

const (
	moved   outcome = iota + 1
	present         // an earlier import has moved it
)

type counts struct {
	Moved    int `json:"moved"`
	Present  int `json:"already_there"`
	NotMoved int `json:"not_moved"`
}

// problem is something that did not move: a whole object, or a part of one.
type problem struct {
	Object string `json:"object"`
	Moved  bool   `json:"moved"`
	What   string `json:"what"`
}

// progressEvery is the time between two lines of progress outside a terminal.
const progressEvery = 10 * time.Second

// report collects the results of an import, and shows its progress.
type report struct {
	app *cli.App

	mu        sync.Mutex
	counts    map[kind]*counts
	problems  []problem
	printedAt time.Time
	hasWaited bool
}

func newReport(a *cli.App) *report {
	all := map[kind]*counts{eventTypes: {}, applications: {}, endpoints: {}}
	return &report{app: a, counts: all, problems: []problem{}, printedAt: time.Now()}
}

func (r *report) add(k kind, result outcome, object string, lost losses) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if result == moved {
		r.counts[k].Moved++
	} else {
		r.counts[k].Present++
	}
	for _, what := range lost {
		r.problems = append(r.problems, problem{Object: object, Moved: true, What: what})
	}
	r.progress("")
}

// note lists a problem of an object that has been counted already.
func (r *report) note(object, what string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.problems = append(r.problems, problem{Object: object, Moved: true, What: what})
}

func (r *report) fail(k kind, object string, why error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	what := why.Error()
	if e, ok := client.AsError(why); ok {
		what = e.Message
	}
	r.counts[k].NotMoved++
	r.problems = append(r.problems, problem{Object: object, What: what})
	r.progress("")
}

func (r *report) waiting(why string, pause time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.hasWaited { // the first failure often means a wrong address, so it is shown at once
		r.hasWaited = true
		r.printedAt = time.Time{}
	}
	r.progress(fmt.Sprintf("; next try in %s: %s", cli.Duration(pause), cli.Printable(why)))
}

// progress needs r.mu.
func (r *report) progress(note string) {
	total := func(k kind, noun string) string {
		n := r.counts[k].Moved + r.counts[k].Present + r.counts[k].NotMoved
		return fmt.Sprint(n, " ", cli.Plural(n, noun))
	}
	text := fmt.Sprintf("%s and %s so far%s", total(applications, "application"), total(endpoints, "endpoint"), note)
	if cli.IsTerminal(r.app.Err) {
		r.app.StatusLine(text)
	} else if time.Since(r.printedAt) >= progressEvery {
		r.printedAt = time.Now()
		fmt.Fprintln(r.app.Err, text)
	}
}

// print writes the results, and returns how many objects were not moved.
func (r *report) print(dryRun, complete bool) (notMoved int, err error) {
	a := r.app
	a.StatusLine("")
	slices.SortStableFunc(r.problems, func(a, b problem) int { return cmp.Compare(a.Object, b.Object) })
	for _, c := range r.counts {
		notMoved += c.NotMoved
	}
	if a.JSON() {
		return notMoved, a.PrintRaw(map[string]any{
			"dry_run": dryRun, "complete": complete, "counts": r.counts, "problems": r.problems,
		})
	}
	for _, p := range r.problems {
		verdict := "NOT MOVED: "
		if p.Moved {
			verdict = ""
		}
		fmt.Fprintln(a.Out, cli.Printable(p.Object+": "+verdict+p.What))
	}
	if len(r.problems) > 0 {
		fmt.Fprintln(a.Out)
	}
	heading := "MOVED"
	if dryRun {
		heading = "WOULD MOVE"
	}
	t := cli.NewTable("", heading, "ALREADY THERE", "NOT MOVED")
	for _, row := range []struct {
		name string
		kind
	}{{"event types", eventTypes}, {"applications", applications}, {"endpoints", endpoints}} {
		c := r.counts[row.kind]
		t.Add(row.name, cli.Number(c.Moved), cli.Number(c.Present), cli.Number(c.NotMoved))
	}
	t.Print(a.Out)
	return notMoved, nil
}
