package robustness

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/sealane/sealane/test/support/testwait"
)

// Fault is one kind of injected failure.
type Fault struct {
	Name string // for reports and the flag -faults
	// Weight is its relative probability of being chosen.
	Weight int
	// Hold is its shortest and longest duration.
	Hold [2]time.Duration
	// Planned marks an ordinary operator action, which must not make any attempt UNKNOWN.
	Planned bool
	// NeedsLeader means that Do waits for a leader. Every planned fault does so too.
	NeedsLeader bool
	// Alone means that no other fault may be active at the same time.
	Alone bool
	// Do injects the fault, and returns a description and the function that undoes it. undo may be nil.
	Do func(ctx context.Context, r *Run, random *rand.Rand) (what string, undo func(context.Context) error, err error)
}

// Event is one injected fault and its impact.
type Event struct {
	Fault            string
	What             string
	Began, Healed    time.Time
	WriteGap, Resume time.Duration // longest write outage of a shard; time from healing until all shards took a write
	Planned          bool
	Err              error
}

// undone is an active fault.
type undone struct {
	event *Event
	undo  func(context.Context) error
	until time.Time
}

// recoverWithin is how long every shard may take to accept a write after the faults have stopped.
const recoverWithin = 30 * time.Second

// Harm injects one fault after another, sometimes two at a time, until the time is over. After each round it waits for
// the cluster to recover.
func (r *Run) Harm(ctx context.Context, faults []Fault, random *rand.Rand, until time.Time) []Event {
	var events []Event
	for n := 1; time.Now().Before(until) && ctx.Err() == nil; n++ {
		round := []Fault{draw(faults, random)}
		if second := draw(faults, random); random.IntN(4) == 0 && !round[0].Alone && !second.Alone && second.Name != round[0].Name {
			round = append(round, second)
		}
		done := r.round(ctx, round, random)
		for _, e := range done {
			r.o.Log("%3d  %s", n, e)
		}
		events = append(events, done...)
		if n%compareEvery == 0 && len(r.Members()) > 1 {
			r.compare(ctx, fmt.Sprintf("after round %d", n))
		}
		if !testwait.Sleep(ctx, time.Duration(200+random.IntN(800))*time.Millisecond) {
			break
		}
	}
	return events
}

// compareEvery is the number of rounds between comparisons of the replicas. Later a snapshot may hide a mismatch.
const compareEvery = 10

func draw(faults []Fault, random *rand.Rand) Fault {
	sum := 0
	for _, f := range faults {
		sum += f.Weight
	}
	n := random.IntN(sum)
	for _, f := range faults {
		if n < f.Weight {
			return f
		}
		n -= f.Weight
	}
	panic("unreachable: weights are positive")
}

// round injects some faults together, undoes them, restarts dead nodes, and waits until every shard takes writes.
func (r *Run) round(ctx context.Context, faults []Fault, random *rand.Rand) []Event {
	began := time.Now()
	var active []undone
	for _, f := range faults {
		e := &Event{Fault: f.Name, Began: time.Now(), Planned: f.Planned}
		patience := 3 * time.Minute
		beside := (f.Planned || f.NeedsLeader) && len(faults) > 1
		if beside {
			patience = patienceBeside(active)
		}
		limit, cancel := context.WithTimeout(ctx, patience)
		what, undo, err := f.Do(limit, r, random)
		cancel()
		if beside && errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil {
			what, err = what+", waits for the other fault's end", nil
		}
		if errors.Is(err, errNobody) && len(faults) > 1 {
			what, err = "nobody was left", nil // the round's other fault took all nodes down
		}
		e.What, e.Err = what, err
		hold := f.Hold[0]
		if spread := f.Hold[1] - f.Hold[0]; spread > 0 {
			hold += time.Duration(random.Int64N(int64(spread)))
		}
		active = append(active, undone{e, undo, time.Now().Add(hold)})
	}
	slices.SortStableFunc(active, func(a, b undone) int { return a.until.Compare(b.until) })
	for _, a := range active {
		testwait.Sleep(ctx, time.Until(a.until))
		if a.undo != nil {
			if err := a.undo(ctx); err != nil && a.event.Err == nil {
				a.event.Err = fmt.Errorf("undo: %w", err)
			}
		}
		a.event.Healed = time.Now()
	}
	healed := time.Now()
	resume, err := r.Recover(ctx, random)
	var events []Event
	for _, a := range active {
		a.event.Resume, a.event.WriteGap = resume, r.WriteGap(began, time.Now())
		if a.event.Err != nil {
			r.Problem("%s (%s): %v", a.event.Fault, a.event.What, a.event.Err)
		}
		events = append(events, *a.event)
	}
	if err != nil && ctx.Err() == nil {
		r.Problem("after %s: not whole %s after healing: %v\n%s", names(faults), time.Since(healed).Round(time.Second), err, r.Describe(ctx))
	}
	return events
}

// patienceBeside returns how long a fault may wait for a leader while other faults are active. They may have removed
// the majority and are undone only after this wait, so the limit keeps them from lasting much longer than planned.
func patienceBeside(active []undone) time.Duration {
	patience := 10 * time.Second
	for _, other := range active {
		if other.undo != nil {
			patience = min(patience, max(time.Until(other.until), 2*viewWithin))
		}
	}
	return patience
}

func names(faults []Fault) string {
	var out []string
	for _, f := range faults {
		out = append(out, f.Name)
	}
	return strings.Join(out, " and ")
}

// Recover starts every member that has died, in a random order, and waits until each shard has taken a write. It returns how long that took.
func (r *Run) Recover(ctx context.Context, random *rand.Rand) (time.Duration, error) {
	began := time.Now()
	ctx, cancel := context.WithTimeout(ctx, recoverWithin)
	defer cancel()
	members := r.Members()
	random.Shuffle(len(members), func(i, j int) { members[i], members[j] = members[j], members[i] })
	for _, m := range members {
		if m.Running() {
			m.MayEnd.Store(false)
			continue
		}
		if err := r.Launch(m); err != nil {
			return 0, err
		}
		testwait.Sleep(ctx, time.Duration(random.IntN(300))*time.Millisecond)
	}
	for _, m := range members {
		if err := m.Ready(ctx); err != nil {
			return 0, fmt.Errorf("%s does not answer: %w\n%s", m.ID, err, m.lastWords())
		}
	}
	if _, err := r.AwaitWritable(ctx, time.Now()); err != nil {
		return 0, err
	}
	return time.Since(began), nil
}

// Describe shows how each running node sees the shards, for the report of a failure.
func (r *Run) Describe(ctx context.Context) string {
	var b strings.Builder
	for _, v := range r.View(ctx) {
		fmt.Fprintf(&b, "    %s:", v.GetAnsweredBy())
		for _, s := range append(v.GetShards(), v.GetControlGroup()) {
			fmt.Fprintf(&b, " [%d leader %q term %d at %s:", s.GetNumber(), s.GetLeader(), s.GetTerm(), s.GetAppliedPosition())
			for _, p := range s.GetReplicas() {
				fmt.Fprintf(&b, " %s=%s/%d", p.GetNodeId(), p.GetRole(), p.GetAppliedIndex())
			}
			b.WriteString("]")
		}
		b.WriteString("\n")
	}
	for _, m := range r.Members() {
		fmt.Fprintf(&b, "    %s running %v, last words:\n%s\n", m.ID, m.Running(), m.lastWords())
	}
	return b.String()
}

func (e Event) String() string {
	text := fmt.Sprintf("%-26s %-44s %6s  no write for %s, whole %s after", e.Fault, e.What, e.Healed.Sub(e.Began).Round(100*time.Millisecond),
		e.WriteGap.Round(10*time.Millisecond), e.Resume.Round(10*time.Millisecond))
	if e.Err != nil {
		text += fmt.Sprintf("  FAILED: %v", e.Err)
	}
	return text
}
