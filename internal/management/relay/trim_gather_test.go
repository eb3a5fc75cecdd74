package relay

import (
	"slices"
	"testing"
	"time"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/test/support/shardtest"
)

// agedPlan returns a shard whose stream has entries that are just due, and later ones that are due in a minute.
func agedPlan(t *testing.T, of stream.Stream, due, later int) (*shardtest.Shard, *trimPlan) {
	s, part := shardtest.NewShard(), shardtest.Part("a:", 0)
	apply := func(times int, c command.Command) {
		if _, _, err := s.Apply(slices.Repeat([]command.Command{c}, times)...); err != nil {
			t.Fatal(err)
		}
	}
	apply(1, &command.RaiseVersion{To: uint32(rules.Newest)})
	apply(1, &command.InstallDestination{Destination: shardtest.Stream(part.Key, of)})
	apply(due, shardtest.Publish(part, "x"))
	s.Advance(time.Minute)
	apply(later, shardtest.Publish(part, "x"))
	s.Advance(of.MaxAge - time.Minute)
	p, err := query.OpenPartition(s.State, part)
	if err != nil {
		t.Fatal(err)
	}
	plan, err := query.PlanTrim(s.State, p, s.Now, record.MaxTrim)
	if err != nil {
		t.Fatal(err)
	}
	return s, &trimPlan{TrimPlan: plan, at: s.Now, partition: p}
}

func TestHowLongATrimWaits(t *testing.T) {
	for name, c := range map[string]struct {
		due, later int
		maxBytes   uint64
		change     func(*lastTrim)
		want       time.Duration
	}{
		"few entries":          {due: 1, later: 1, want: 30 * time.Minute},
		"a batch soon":         {due: 1, later: trimBatch, want: time.Minute},
		"a batch now":          {due: trimBatch, later: 1},
		"near max_bytes":       {due: 1, later: 1, maxBytes: 3},
		"a new definition":     {due: 1, later: 1, change: func(l *lastTrim) { l.revision++ }},
		"an unfinished trim":   {due: 1, later: 1, change: func(l *lastTrim) { l.through = 1 }},
		"after a full page":    {due: 1, later: 1, change: func(l *lastTrim) { l.fullPage = true }},
		"a reset of the clock": {due: 1, later: 1, change: func(l *lastTrim) { l.at = l.at.Add(time.Hour) }},
	} {
		s, plan := agedPlan(t, stream.Stream{MaxAge: 500 * time.Hour, MaxBytes: c.maxBytes}, c.due, c.later)
		last := lastTrim{at: s.Now, revision: plan.Revision}
		if c.change != nil {
			c.change(&last)
		}
		until, err := last.gatherUntil(s.State, plan)
		if got := max(until.Sub(s.Now), 0); err != nil || got != c.want {
			t.Errorf("%s: waits %s with error %v, want %s", name, got, err, c.want)
		}
	}
}
