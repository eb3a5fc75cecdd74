package shard_test

import (
	"testing"
	"time"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/test/support/shardtest"
)

// TestUsageUnderTraffic compares the usage with the results and effects of random commands, which also replay, purge,
// trim and erase. The clock skips ahead now and then, so that periods end.
func TestUsageUnderTraffic(t *testing.T) {
	var total record.Usage
	for _, seed := range streamSeeds(t, 12) {
		t := seeded{t, seed}
		s := historyShard{aheadShard{&streamShard{Shard: shardtest.NewShard(), t: t}}}
		next := trafficOfSeed(t, seed, s.Shard)
		want := usageByDay{}
		for step := range 150 {
			e, learn := next()
			e.Stamp = e.Stamp.Add(time.Duration(step/30) * 13 * time.Hour)
			if step == 0 {
				e.Commands = append(e.Commands, &command.RaiseVersion{To: uint32(rules.History)})
			}
			results, effects := apply(t, s.Machine, s.State, e)
			learn(results)
			s.Index = e.Index
			if added := usageOfEntry(e, results, effects); step > 0 && added != (record.Usage{}) {
				total.Add(&added)
				day := record.PeriodOf(results[0].At, record.Day)
				added.Add(new(want[day]))
				want[day] = added
			}
		}
		s.recount()
		got := s.usage()
		for day, u := range got {
			u.DeliveredBytes = 0 // effects have no size
			got[day] = u
		}
		s.want("the usage", got, want)
	}
	if min(total.Accepted, total.Published, total.Delivered) == 0 {
		t.Errorf("the traffic had only %+v", total)
	}
}

func usageOfEntry(e *command.Entry, results []command.Result, effects []command.Effect) (u record.Usage) {
	for i, c := range e.Commands {
		if results[i].Rejected != nil || results[i].Deduplicated {
			continue
		}
		switch c := c.(type) {
		case *command.Submit:
			u.Accepted++
			u.AcceptedBytes += uint64(len(c.Payload))
		case *command.Publish:
			u.Published++
			u.PublishedBytes += uint64(len(c.Entry.Payload))
		}
	}
	for _, effect := range effects {
		if effect.Kind == command.EffectTerminal && effect.State == record.StateDelivered && !effect.Export {
			u.Delivered++
		}
	}
	return u
}
