package shardtest

import (
	"fmt"
	"strings"

	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// show prints a message with its generations, attempts and evidence.
func (s *Script) show(name string) (string, error) {
	v, err := query.GetMessage(s.State, s.ids[name], false)
	if err != nil {
		return "", err
	}
	if v == nil {
		stone, err := query.GetTombstone(s.State, s.ids[name])
		if err != nil || stone == nil {
			return "not found\n", err
		}
		out := fmt.Sprintf("tombstone %s unknown=%d", stone.Reason, stone.UnknownAttempts)
		if stone.Reason == record.TombstonePurge {
			out += fmt.Sprintf(" by %s: %s", stone.Actor, stone.Note)
		}
		return out + "\n", nil
	}
	var b strings.Builder
	for _, g := range v.Generations {
		s.generation(&b, name, g)
	}
	return b.String(), nil
}

func (s *Script) generation(b *strings.Builder, name string, v query.GenerationView) {
	g := v.Generation
	fmt.Fprintf(b, "%s-%d %s", name, g.Number, g.State)
	if g.State.Terminal() {
		fmt.Fprintf(b, " %s at %s", g.TerminalReason, rel(g.TerminalAt))
	} else {
		fmt.Fprintf(b, " next %s %s, deadline %s", rel(g.NextAt), g.NextReason, rel(g.Deadline))
	}
	fmt.Fprintf(b, " attempts=%d counted=%d", g.Attempts, g.Counted)
	for _, f := range []struct {
		on   bool
		text string
	}{
		{g.OpenUnknown > 0, fmt.Sprintf("unknown=%d", g.OpenUnknown)},
		{g.PossibleDuplicate, "possible_duplicate"},
		{g.OrderHead, "order_head"},
		{g.OrderAfterUnknown, "order_after_unknown"},
		{g.LastErrorClass != "", "last=" + g.LastErrorClass},
		{v.DeadLetter != nil, "dead_letter_record"},
	} {
		if f.on {
			b.WriteString(" " + f.text)
		}
	}
	b.WriteString("\n")
	for _, a := range v.Attempts {
		fmt.Fprintf(b, "  attempt %d %s", a.Number, a.SideEffect)
		if a.Settled {
			fmt.Fprintf(b, " rule=%s decision=%q", a.Outcome.Evidence.Rule, a.Decision)
		}
		if a.Trial {
			b.WriteString(" trial")
		}
		b.WriteString("\n")
		for _, r := range a.Resolutions {
			fmt.Fprintf(b, "    %s %s by %q override=%v\n", r.Effect, r.SideEffect, r.Actor, r.Override)
		}
	}
	if v.Export != nil {
		s.showExport(b, v.Export)
	}
}

// showExport prints where a dead letter's export stands, with the attempts that are kept.
func (s *Script) showExport(b *strings.Builder, x *record.Export) {
	fmt.Fprintf(b, "  export %s attempts=%d not_published=%d unknown=%d", x.State, x.Attempts,
		x.NotPublished, x.Unknown)
	if x.Waiting {
		fmt.Fprintf(b, " next %s %s", rel(x.NextAt), x.NextReason)
	}
	if x.Actor != "" {
		fmt.Fprintf(b, " by %q", x.Actor)
	}
	b.WriteString("\n")
	for _, a := range []*record.ExportAttempt{x.First, x.Last} {
		if a != nil {
			fmt.Fprintf(b, "    attempt %d version %d %s rule=%s decision=%q\n", a.Number, a.Version, a.SideEffect,
				a.Outcome.Evidence.Rule, a.Decision)
		}
	}
	if x.Late != nil {
		fmt.Fprintf(b, "    late evidence: attempt %d %s\n", x.Late.Attempt, x.Late.Outcome.SideEffect)
	}
}

// exportBody prints the body of an export, if the export is still to be sent.
func (s *Script) exportBody(a args) (string, error) {
	d, ok, err := query.LoadExport(s.State, record.Ref{ID: s.ids[a.first()], Generation: uint32(a.num("gen", 1))})
	if err != nil || !ok {
		return "none\n", err
	}
	return strings.ReplaceAll(string(d.Body), `,"`, ",\n\"") + "\n", nil
}

func (s *Script) showLane(a args) (string, error) {
	l, ok, err := query.LaneByName(s.State, "default", a.first(), a.slot())
	if err != nil || !ok {
		return "not found\n", err
	}
	var b strings.Builder
	c := l.Counts
	fmt.Fprintf(&b, "gate %s scheduled=%d in_flight=%d uncertain=%d open=%d bytes=%d terminal=%v", l.Gate, c.Scheduled,
		c.InFlight, c.Uncertain, c.OpenAttempts, c.PendingBytes, c.Terminal)
	if c.Held > 0 {
		fmt.Fprintf(&b, " held=%d", c.Held)
	}
	b.WriteString("\n")
	for _, t := range l.Targets {
		fmt.Fprintf(&b, "target %d circuit %s failures=%d until %s trial=%v last=%q\n", t.ID, t.Circuit.Phase,
			t.Circuit.ConsecutiveFailures, rel(t.Circuit.OpenUntil), t.Circuit.TrialInFlight, t.LastError)
	}
	return b.String(), nil
}

func (s *Script) due(a args) (string, error) {
	l, ok, err := query.LaneByName(s.State, "default", a.first(), a.slot())
	if err != nil || !ok {
		return "not found\n", err
	}
	var b strings.Builder
	for _, t := range l.Targets {
		items, err := query.ScanDue(s.State, l.ID, t.ID, nil, 1000)
		if err != nil {
			return "", err
		}
		for _, it := range items {
			fmt.Fprintf(&b, "target %d %s at %s\n", t.ID, s.ref(it.Ref), rel(it.Due))
		}
	}
	return b.String(), nil
}

func (s *Script) inbox() (string, error) {
	items, err := query.ScanUncertain(s.State, nil, 1000)
	var b strings.Builder
	for _, it := range items {
		fmt.Fprintf(&b, "%s attempt %d since %s\n", s.ref(it.Ref), it.Attempt, rel(it.Since))
	}
	return b.String(), err
}

func (s *Script) deadLetters() (string, error) {
	items, _, err := query.ListDeadLetters(s.State, &query.DeadLetterFilter{Namespace: "default"}, nil, 1000)
	var b strings.Builder
	for _, it := range items {
		fmt.Fprintf(&b, "%s %s %s at %s", s.ref(it.Ref), it.State, it.Reason, rel(it.At))
		if it.Replayed {
			b.WriteString(" replayed")
		}
		b.WriteString("\n")
	}
	return b.String(), err
}

func (s *Script) counts(name string) (string, error) {
	counts, err := CountDeadLetters(s.State, name)
	var b strings.Builder
	for _, c := range counts {
		fmt.Fprintf(&b, "%s %s %d, replayed %d\n", c.State, c.Reason, c.Kept, c.Replayed)
	}
	return b.String(), err
}

// CountDeadLetters counts the failed generations of a destination of the default namespace, by reason.
func CountDeadLetters(r record.Reader, destination string) ([]record.DeadLetterCount, error) {
	lanes, err := query.LanesOf(r, "default", destination)
	var sum record.LaneRecord
	for _, l := range lanes {
		for i := range l.Counts.Failed {
			sum.Counts.Failed[i] += l.Counts.Failed[i]
			sum.Counts.Replayed[i] += l.Counts.Replayed[i]
		}
	}
	return sum.DeadLetters(), err
}
