package demo

import (
	"testing"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
)

func TestJudgeGroups(t *testing.T) {
	f := newFindings()
	for name, c := range map[string]struct {
		change func(*consumed)
		want   string
	}{
		"agreement":       {func(*consumed) {}, ""},
		"a missed entry":  {func(c *consumed) { c.calls = c.calls[1:] }, f.lost.title},
		"a repeat":        {func(c *consumed) { c.calls = append(c.calls, c.calls[0]) }, f.twice.title},
		"no lease":        {func(c *consumed) { c.calls[0].got.Attempt = 2 }, f.unadmitted.title},
		"a failure acked": {func(c *consumed) { c.calls[0].failed = true }, f.contradicted.title},
	} {
		record := &consumed{entries: []string{"0-1"}}
		l := &ledger{
			messages: map[string]*sealanev1.Message{},
			attempts: map[admission]*sealanev1.Attempt{},
		}
		for _, group := range groups {
			got := &client.Delivery{EntryId: "0-1", MessageId: group, Generation: 1, Attempt: 1}
			record.calls = append(record.calls, handlerCall{group: group, got: got})
			l.add(&sealanev1.Message{Id: group, State: sealanev1.GenerationState_DELIVERED, Generations: []*sealanev1.Generation{
				{Number: 1, Attempts: []*sealanev1.Attempt{{Number: 1, SideEffect: sealanev1.SideEffect_PUBLISHED}}},
			}})
		}
		c.change(record)
		found := newFindings()
		judgeGroups(record, l, map[string]*row{}, found)
		for _, x := range found.all() {
			if (x.count > 0) != (x.title == c.want) {
				t.Errorf("%s: %d %s", name, x.count, x.title)
			}
		}
	}
}
