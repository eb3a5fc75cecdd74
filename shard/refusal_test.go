package shard_test

import (
	"testing"
	"time"

	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/test/support/shardtest"
)

// Random traffic seldom has a publication between two refusals, so this leads the model through those cases.
func TestRefusalUsesTheBudgetOnlyAfterAnotherPublication(t *testing.T) {
	for preset, charged := range map[policy.Preset]uint32{policy.PresetNone: 0, policy.PresetStandard: 1} {
		s, model := shardtest.NewShard(), shardtest.NewModel()
		do := func(c command.Command) {
			t.Helper()
			s.Advance(time.Minute)
			results, _, err := s.Apply(c)
			if err == nil {
				err = model.Step(&command.Entry{Index: s.Index, Stamp: s.Now, Commands: []command.Command{c}}, results, s.State)
			}
			if err != nil || results[0].Rejected != nil {
				t.Fatalf("%T: %+v, %v", c, results, err)
			}
		}
		start := func() (publish command.Command) {
			c := s.Submit("d", "healthy")
			do(c)
			do(&command.Admit{ID: c.ID, Generation: 1, Attempt: 1})
			o := record.Outcome{SideEffect: policy.Published, Disposition: policy.OK}
			return &command.RecordOutcome{ID: c.ID, Generation: 1, Attempt: 1, Outcome: o}
		}
		bad, attempt := s.Submit("d", "bad"), uint32(0)
		refuse := func(when string, want uint32) {
			t.Helper()
			attempt++
			o := record.Outcome{SideEffect: policy.NotPublished, Disposition: policy.LaneUnavailable}
			o.Evidence.ErrorClass = "HTTP_404"
			do(&command.Admit{ID: bad.ID, Generation: 1, Attempt: attempt})
			do(&command.RecordOutcome{ID: bad.ID, Generation: 1, Attempt: attempt, Outcome: o})
			if g, err := query.GetGeneration(s.State, record.Ref{ID: bad.ID, Generation: 1}); err != nil || g.Counted != want {
				t.Fatalf("preset %d, %s: want %d counted: %+v, %v", preset, when, want, g, err)
			}
			s.Advance(10 * time.Minute)
		}
		d := shardtest.Destination("d")
		d.Retry.Preset = preset
		do(&command.RaiseVersion{To: 8})
		do(&command.InstallDestination{Destination: d})
		do(bad)
		do(start())
		slow := start()
		refuse("the first attempt", 0)
		do(slow)
		refuse("after a late answer to an earlier request", 0)
		do(start())
		refuse("after another publication", charged)
		refuse("with no publication since", charged)
	}
}
