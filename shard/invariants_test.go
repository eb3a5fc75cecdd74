package shard_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/test/support/shardtest"
)

// Each test here checks one invariant, by its number in docs/internals/invariants.md. TestModel, TestReplicasAgree and
// TestTransitions check many at once.

// do runs script lines that must be accepted.
func do(t testing.TB, s *shardtest.Script, story ...string) {
	t.Helper()
	for _, line := range story {
		out, err := s.Do(line)
		if err != nil || out != "" && !strings.HasPrefix(out, "ok") {
			t.Fatalf("%q: %s%v", line, out, err)
		}
	}
}

// verdict runs a script line and returns its first line.
func verdict(t testing.TB, s *shardtest.Script, line string) string {
	t.Helper()
	out, err := s.Do(line)
	if err != nil {
		t.Fatalf("%q: %v", line, err)
	}
	first, _, _ := strings.Cut(out, "\n")
	return first
}

// TestClockNeverFallsBack is invariant 5: whatever is stamped, the shard clock does not fall, and a deadline that closed stays closed.
func TestClockNeverFallsBack(t *testing.T) {
	s := shardtest.NewScript()
	do(t, s, "install d lifetime=1h", "submit a", "wait for=2h", "tick")
	last := policy.Time(0)
	for _, stamp := range []policy.Time{s.Now, s.Now.Add(-time.Hour), 0, -1, s.Now.Add(time.Second), shardtest.Start, s.Now} {
		s.Now = stamp
		results, _, err := s.Apply(&command.Tick{})
		if err != nil {
			t.Fatalf("%v", err)
		}
		meta, err := record.ReadMeta(s.State)
		if err != nil || meta.Clock < last || results[0].At != meta.Clock {
			t.Fatalf("stamped %d: the clock is %d, it was %d, the verdict says %d: %v", stamp, meta.Clock, last, results[0].At, err)
		}
		last = meta.Clock
		if v := verdict(t, s, "admit a"); !strings.HasPrefix(v, "STALE (deadline)") {
			t.Fatalf("stamped %d: %s", stamp, v)
		}
	}
}

// TestUnknownStays is invariant 18: no time, restart, leader or command but evidence moves an attempt out of UNKNOWN.
func TestUnknownStays(t *testing.T) {
	histories(t, 100, func(t fataler, src shardtest.Source) {
		traffic, s := anyVersion(src), shardtest.NewShard()
		for range 5 + src.IntN(20) {
			step(t, traffic, s)
		}
		before, err := query.ScanUncertain(s.State, nil, 1000)
		if err != nil {
			t.Fatalf("%v", err)
		}
		for range 1 + src.IntN(25) {
			e, err := traffic.Next(s.State)
			if err != nil {
				t.Fatalf("%v", err)
			}
			var kept []command.Command
			for _, c := range e.Commands {
				switch c := c.(type) {
				case *command.AttachEvidence, *command.RecordOutcome, *command.Trim:
				case *command.ControlStep:
					if c.Action != record.ActionResolve || c.Verdict == command.ResolveRetry {
						kept = append(kept, c)
					}
				default:
					kept = append(kept, c)
				}
			}
			e.Commands = kept
			s.Machine.Reset()
			apply(t, s.Machine, s.State, e)
		}
		for _, it := range before {
			v, err := query.GetMessage(s.State, it.Ref.ID, false)
			if err != nil || v == nil {
				t.Fatalf("%s: %v %v", it.Ref.ID, v, err)
			}
			for _, g := range v.Generations {
				if g.Generation.Number == it.Ref.Generation && g.Attempts[it.Attempt-1].SideEffect != policy.Unknown {
					t.Fatalf("attempt %d of %s became %s without evidence", it.Attempt, it.Ref.ID, g.Attempts[it.Attempt-1].SideEffect)
				}
			}
		}
	})
}

// TestFirstOutcomeStays is invariant 19: the initial outcome is written once. A later one is evidence, whoever brings it.
func TestFirstOutcomeStays(t *testing.T) {
	for _, first := range []string{"published", "retriable", "unknown"} {
		for _, second := range []string{"published", "retriable", "permanent", "unknown", "illegal"} {
			s := shardtest.NewScript()
			do(t, s, "install d", "submit a", "admit a", "outcome a rule=FIRST is="+first)
			s.Owner = record.Epoch{Node: "n9", Boot: 99, Term: 9}
			do(t, s, "outcome a rule=SECOND is="+second)
			v, err := query.GetMessage(s.State, s.ID("a"), false)
			if err != nil {
				t.Fatalf("%v", err)
			}
			a := v.Generations[0].Attempts[0]
			if a.Outcome.Evidence.Rule != "FIRST" || a.Owner.Node != "n1" || a.OutcomeIndex != 4 {
				t.Errorf("%s, then %s: the initial outcome is %+v at %d by %s", first, second, a.Outcome, a.OutcomeIndex, a.Owner.Node)
			}
		}
	}
}

// TestPossibleDuplicate is invariant 21, case by case: what raises the flag and what does not.
func TestPossibleDuplicate(t *testing.T) {
	const unsafe, safe = "install d uncertain_retries=2", "install d uncertain_retries=2 dedup_window=1h"
	unknown := []string{"submit a", "admit a", "outcome a is=unknown"}
	for _, c := range []struct {
		name    string
		install string
		story   []string
		want    bool
	}{
		{"one unknown", unsafe, nil, false},
		{"a second request beside it", unsafe, []string{"wait for=1s", "admit a attempt=2"}, true},
		{"a second request the receiver tells apart", safe, []string{"wait for=1s", "admit a attempt=2", "outcome a attempt=2 is=published"}, false},
		{"an operator's retry, whatever the receiver promises", safe, []string{"control a op=o do=retry", "admit a attempt=2"}, true},
		{"a retry after evidence of absence", unsafe, []string{"evidence a is=retriable", "wait for=2s", "admit a attempt=2", "outcome a attempt=2 is=published"}, false},
		{"that evidence was wrong", unsafe, []string{"evidence a is=retriable", "wait for=2s", "admit a attempt=2", "outcome a attempt=2 is=published", "evidence a is=published rule=RECEIPT"}, true},
		{"given up", unsafe, []string{"control a op=o do=dead_letter"}, true},
		{"published after all", unsafe, []string{"evidence a is=published"}, false},
		{"not published after all, and cancelled", unsafe, []string{"evidence a is=retriable", "cancel a"}, false},
		{"cancelled, and published after all", unsafe, []string{"evidence a is=retriable", "cancel a", "evidence a is=published rule=RECEIPT"}, true},
	} {
		s := shardtest.NewScript()
		do(t, s, append(append([]string{c.install}, unknown...), c.story...)...)
		if g := current(t, s); g.PossibleDuplicate != c.want {
			t.Errorf("%s: possible_duplicate=%v, want %v", c.name, g.PossibleDuplicate, c.want)
		}
	}
}

// TestDeadLetterIsImmutable is invariant 22: the record is the same bytes as long as it is kept, whatever evidence comes.
func TestDeadLetterIsImmutable(t *testing.T) {
	if testing.Short() {
		t.Skip("runs 60 histories")
	}
	records := map[string]*record.DeadLetter{}
	changed := 0
	for seed := range uint64(60) {
		traffic, s := shardtest.NewTraffic(rand.New(rand.NewPCG(seed, 4))), shardtest.NewShard()
		clear(records)
		for range 50 {
			step(t, traffic, s)
			kept := map[string]*record.DeadLetter{} // a message that was trimmed may be submitted again under its id
			items, _, err := query.ListDeadLetters(s.State, &query.DeadLetterFilter{Namespace: "default"}, nil, 1000)
			if err != nil {
				t.Fatalf("%v", err)
			}
			for _, it := range items {
				name := fmt.Sprint(it.Ref.ID, it.Ref.Generation)
				rec, err := query.GetDeadLetter(s.State, it.Ref)
				if err != nil || rec == nil {
					t.Fatalf("%s: %v %v", name, rec, err)
				}
				g, err := query.GetGeneration(s.State, it.Ref)
				if err != nil {
					t.Fatalf("%v", err)
				}
				if g.OpenUnknown != rec.OpenUnknown || g.PossibleDuplicate != rec.PossibleDuplicate {
					changed++ // later evidence changed the generation, but not the record
				}
				rec.ReplayedAs = 0 // points to the successor; all else is the decision
				if old := records[name]; old != nil && !reflect.DeepEqual(old, rec) {
					t.Fatalf("the record changed from %+v to %+v", old, rec)
				}
				kept[name] = rec
			}
			records = kept
		}
	}
	if changed == 0 {
		t.Error("no evidence ever came for a dead letter; the test proves nothing")
	}
}

// TestSmallerIndexWins is invariants 24 and 25: of an admission and what would revoke it, exactly the one with the smaller position takes
// effect, in one entry or in two.
func TestSmallerIndexWins(t *testing.T) {
	for _, rival := range []string{"cancel a", "reschedule a deliver=5h", "expire a"} {
		for _, together := range []bool{true, false} {
			for _, admitFirst := range []bool{true, false} {
				s := shardtest.NewScript()
				do(t, s, "install d lifetime=1h", "submit a")
				if rival == "expire a" {
					s.Advance(time.Hour - 1)
				}
				lines := []string{"admit a", rival}
				if !admitFirst {
					lines = []string{rival, "admit a"}
				}
				won := race(t, s, lines, together)
				want := [2]bool{true, false}
				if rival == "expire a" && admitFirst {
					want[1] = true // it closes the window; the attempt is not revoked
				}
				g := current(t, s)
				first, err := query.GetGeneration(s.State, record.Ref{ID: s.ID("a"), Generation: 1})
				if err != nil {
					t.Fatalf("%v", err)
				}
				if won != want || admitFirst != (first.Attempts == 1) || admitFirst != (g.State == record.StateInFlight) {
					t.Errorf("%q together=%v: accepted %v, want %v; state %s, %d attempts", lines, together, won, want, g.State, first.Attempts)
				}
			}
		}
	}
}

// race runs two lines, each at the first time at which the other could still win.
func race(t *testing.T, s *shardtest.Script, lines []string, together bool) (won [2]bool) {
	t.Helper()
	if together && !strings.HasPrefix(lines[0], "expire") && !strings.HasPrefix(lines[1], "expire") {
		out, err := s.Batch(lines...)
		if err != nil {
			t.Fatalf("%v", err)
		}
		for i, v := range strings.SplitN(out, "\n", 3)[:2] {
			won[i] = strings.HasPrefix(v, "ok")
		}
		return won
	}
	for i, line := range lines {
		if line == "expire a" {
			s.Advance(1)
		}
		won[i] = strings.HasPrefix(verdict(t, s, line), "ok")
	}
	return won
}

// TestOperationTakesEffectOnce is invariant 26: one operation id has one effect, and its first answer; the id with another content is refused.
func TestOperationTakesEffectOnce(t *testing.T) {
	s := shardtest.NewShard()
	run := func(c *command.ControlStep) command.Result {
		t.Helper()
		results, _, err := s.Apply(c)
		if err != nil {
			t.Fatalf("%v", err)
		}
		return results[0]
	}
	if _, _, err := s.Apply(&command.InstallDestination{Destination: shardtest.Destination("d")}, s.Submit("d", "x")); err != nil {
		t.Fatalf("%v", err)
	}
	lanes := command.Selection{Destination: "d"}
	pause := command.ControlStep{OperationID: "op-1", Hash: [32]byte{1}, Action: record.ActionPauseLane, Namespace: "default", Step: 1, Selection: lanes}
	resume := command.ControlStep{OperationID: "op-2", Hash: [32]byte{2}, Action: record.ActionResumeLane, Namespace: "default", Step: 1, Selection: lanes}
	first := run(&pause)
	if r := run(&resume); r.Rejected != nil {
		t.Fatal(r.Rejected)
	}
	again := run(&pause)
	if !again.Deduplicated || again.Index != first.Index || again.Rejected != nil {
		t.Errorf("repeated: %+v, first %+v", again, first)
	}
	if l, _, err := query.LaneByName(s.State, "default", "d", 0); err != nil || l.Gate != 0 || l.ControlVersion != 2 {
		t.Errorf("the repeated pause took effect: %+v %v", l, err)
	}
	other := pause
	other.Hash = [32]byte{9}
	if r := run(&other); !errors.Is(r.Err(), record.ErrOperationConflict) {
		t.Errorf("the same id for another operation: %+v", r)
	}
}

// TestControlVersion is invariant 30: it counts the control steps that took effect on a lane, and nothing else.
func TestControlVersion(t *testing.T) {
	s := shardtest.NewScript()
	do(t, s, "install d threshold=1", "submit a")
	version := func() uint64 {
		l, ok, err := query.LaneByName(s.State, "default", "d", 0)
		if err != nil || !ok {
			t.Fatal(ok, err)
		}
		return l.ControlVersion
	}
	for _, c := range []struct {
		line string
		adds uint64
	}{
		{"admit a", 0}, {"outcome a is=lane", 0}, {"event d is=connect_failed", 0}, {"control d op=1 do=pause", 1}, {"control d op=1 do=pause", 0},
		{"control d op=2 do=pause", 0}, {"submit b", 0}, {"control d op=3 do=reset", 1}, {"install d", 0}, {"control d op=4 do=resume", 1}, {"control d op=5 do=resume", 0},
	} {
		before := version()
		verdict(t, s, c.line)
		if got := version() - before; got != c.adds {
			t.Errorf("%q adds %d to the control version, want %d", c.line, got, c.adds)
		}
	}
}

// TestLaneTroubleNeverDeadLetters is invariant 38: an outage of any length uses no budget. Only the lifetime ends the
// message, as EXPIRED.
func TestLaneTroubleNeverDeadLetters(t *testing.T) {
	s := shardtest.NewScript()
	do(t, s, "install d max_attempts=2 lifetime=1h threshold=1000000", "submit a")
	for n := 1; ; n++ {
		g := current(t, s)
		if g.State.Terminal() {
			if g.State != record.StateExpired || g.TerminalReason != record.ReasonLifetime || g.Counted != 0 || n < 50 {
				t.Fatalf("after %d attempts: %s %s, counted %d", n, g.State, g.TerminalReason, g.Counted)
			}
			return
		}
		s.Now = max(s.Now, g.NextAt)
		if s.Now >= g.Deadline {
			do(t, s, "expire a")
			continue
		}
		do(t, s, fmt.Sprintf("admit a attempt=%d", n), fmt.Sprintf("outcome a attempt=%d is=%s retry_after=30s", n, []string{"lane", "throttled", "fenced"}[n%3]))
		do(t, s, fmt.Sprintf("control d op=%d do=reset", n)) // a throttle opens the circuit
	}
}

// TestRetriesStayInBudget is invariant 32: exactly max_attempts message-level settlements, then a dead letter, however many lane-level ones
// lie between.
func TestRetriesStayInBudget(t *testing.T) {
	for limit := 1; limit <= 4; limit++ {
		s := shardtest.NewScript()
		do(t, s, fmt.Sprintf("install d max_attempts=%d threshold=1000000", limit), "submit a")
		settled := 0
		for n := 1; !current(t, s).State.Terminal(); n++ {
			s.Now = max(s.Now, current(t, s).NextAt)
			is := []string{"retriable", "lane", "bug", "fenced"}[n%4]
			do(t, s, fmt.Sprintf("admit a attempt=%d", n), fmt.Sprintf("outcome a attempt=%d is=%s", n, is))
			if is == "retriable" || is == "bug" {
				settled++
			}
		}
		if g := current(t, s); g.TerminalReason != record.ReasonExhausted || settled != limit || g.Counted != uint32(limit) {
			t.Errorf("max_attempts=%d: %s after %d settlements, counted %d", limit, g.TerminalReason, settled, g.Counted)
		}
	}
}

// TestLanesAreIndependent is invariant 39: omitting all commands about one destination changes nothing for the others.
func TestLanesAreIndependent(t *testing.T) {
	histories(t, 100, func(t fataler, src shardtest.Source) {
		traffic, whole, part := anyVersion(src), shardtest.NewShard(), shardtest.NewShard()
		gone := []string{"hold", "dedup", "twice", "brief"}[src.IntN(4)]
		operations := map[string]bool{}
		for range 1 + src.IntN(40) {
			e, err := traffic.Next(whole.State)
			if err != nil {
				t.Fatalf("%v", err)
			}
			less := *e
			less.Commands = nil
			for i, c := range e.Commands {
				if d, ok := c.(*command.InstallDestination); ok {
					d.Destination.ExportTo = "" // exports of several destinations meet in the lane of their target
				}
				if aboutSeveral(c, operations) {
					e.Commands[i], c = &command.Tick{}, &command.Tick{}
				}
				if of := destinationOf(t, whole.State, e.Commands[:i], c); of == gone {
					c = &command.Tick{} // keeps the others' places in the vector
				}
				less.Commands = append(less.Commands, c)
			}
			apply(t, whole.Machine, whole.State, e)
			apply(t, part.Machine, part.State, &less)
			sameViews(t, whole.State, part.State, gone)
		}
	})
}

// aboutSeveral finds what cannot be attributed to one destination: a lane's number differs between the two shards, an operation id that is used
// again may join two destinations, and so may one operation on many messages.
func aboutSeveral(c command.Command, operations map[string]bool) bool {
	switch c := c.(type) {
	case *command.LaneEvent, *command.Trim:
		return true
	case *command.ControlStep:
		again := operations[c.OperationID]
		operations[c.OperationID] = true
		s := &c.Selection
		return again || len(s.Messages) > 1 || len(s.Messages) == 0 && s.Destination == ""
	}
	return false
}

// destinationOf says which destination a command is about. A message may be made by an earlier command of the same entry.
func destinationOf(t fataler, r record.Reader, earlier []command.Command, c command.Command) string {
	t.Helper()
	var id record.MessageID
	switch c := c.(type) {
	case *command.Submit:
		return c.Destination
	case *command.InstallDestination:
		return c.Destination.Name
	case *command.Admit:
		id = c.ID
	case *command.RecordOutcome:
		id = c.ID
	case *command.AttachEvidence:
		id = c.ID
	case *command.Cancel:
		id = c.ID
	case *command.Reschedule:
		id = c.ID
	case *command.Expire:
		id = c.ID
	case *command.ControlStep:
		if len(c.Selection.Messages) == 0 {
			return c.Selection.Destination
		}
		id = c.Selection.Messages[0]
	}
	v, err := query.GetMessage(r, id, false)
	if err != nil {
		t.Fatalf("%v", err)
	}
	if v != nil {
		return v.Message.Destination
	}
	for _, e := range earlier {
		if s, ok := e.(*command.Submit); ok && s.ID == id {
			return s.Destination
		}
	}
	return ""
}

func sameViews(t fataler, whole, part record.Reader, gone string) {
	t.Helper()
	lanes, err := query.ScanLanes(whole, 0, 100)
	if err != nil {
		t.Fatalf("%v", err)
	}
	for _, l := range lanes {
		if l.Destination == gone {
			continue
		}
		items, _, err := listMessages(whole, l.ID, record.StateUnspecified, nil, 1000)
		if err != nil {
			t.Fatalf("%v", err)
		}
		for _, it := range items {
			a, errA := query.GetMessage(whole, it.Ref.ID, true)
			b, errB := query.GetMessage(part, it.Ref.ID, true)
			if errA != nil || errB != nil || b == nil {
				t.Fatalf("%s: %v %v %v", it.Ref.ID, b, errA, errB)
			}
			b.Message.Lane = a.Message.Lane // lanes are numbered in the order of their first message
			for i := range min(len(a.Generations), len(b.Generations)) {
				b.Generations[i].Generation.Lane = a.Generations[i].Generation.Lane
				if d := b.Generations[i].DeadLetter; d != nil {
					d.Lane = a.Message.Lane
				}
			}
			if !reflect.DeepEqual(a, b) {
				t.Fatalf("without %q, %s of %q is another:\n%+v\n%+v", gone, it.Ref.ID, l.Destination, a.Generations, b.Generations)
			}
		}
	}
}

// dueWrites counts what is written to the due index.
type dueWrites struct {
	*shardtest.Mem
	n int
}

func (d *dueWrites) Set(k, v []byte) error { d.count(k); return d.Mem.Set(k, v) }

func (d *dueWrites) Delete(k []byte) error { d.count(k); return d.Mem.Delete(k) }

func (d *dueWrites) count(k []byte) {
	if k[0] == 0x0b {
		d.n++
	}
}

// TestAdmittedAtOnce: a message that the next command admits never enters the due index; if the admission is refused it does, once.
func TestAdmittedAtOnce(t *testing.T) {
	s := shardtest.NewShard()
	st := &dueWrites{Mem: s.State}
	run := func(cmds ...command.Command) []command.Result {
		t.Helper()
		s.Index++
		e := &command.Entry{Index: s.Index, Stamp: s.Now, Owner: s.Owner, Commands: cmds}
		results, _ := apply(t, s.Machine, st, e)
		recount(t, st, e)
		return results
	}
	run(&command.InstallDestination{Destination: shardtest.Destination("d")})
	admit := func(c *command.Submit, attempt uint32) command.Command {
		return &command.Admit{ID: c.ID, Generation: 1, Attempt: attempt}
	}
	a, b, c, d := s.Submit("d", "a"), s.Submit("d", "b"), s.Submit("d", "c"), s.Submit("d", "d")
	results := run(a, admit(a, 1), b, admit(b, 2), c, admit(d, 1), d)
	for i, rejected := range []bool{false, false, false, true, false, true, false} {
		if (results[i].Rejected != nil) != rejected {
			t.Errorf("command %d: %v", i, results[i].Rejected)
		}
	}
	if st.n != 3 {
		t.Errorf("%d writes to the due index, want one each for b, c and d", st.n)
	}
}
