package shardtest

import (
	"slices"
	"time"

	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
)

// recover usually generates the next page of the latest recover operation, and otherwise the first page of a new
// recover operation.
func (t *Traffic) recover() command.Command {
	for _, last := range slices.Backward(t.operations) {
		if last.Action != record.ActionRecover {
			continue
		}
		if t.oneIn(3) {
			break
		}
		last.Step++
		c := *last
		c.End = t.oneIn(10)
		return &c
	}
	c := command.ControlStep{
		Action:           record.ActionRecover,
		Max:              uint32(t.pick(3)),
		AllowDuplicate:   t.oneIn(2),
		IgnoreExpireAt:   t.oneIn(4),
		IncludeDelivered: t.oneIn(3),
		DryRun:           t.oneIn(10),
		Selection: command.Selection{
			Destination: []string{"hold", "dedup", "twice", "brief", "brief", "brief"}[t.pick(6)],
		},
	}
	if t.oneIn(4) {
		c.Selection.FailedAfter = t.now.Add(-time.Minute)
	}
	if t.oneIn(6) {
		c.Selection.FailedBefore = t.now.Add(-10 * time.Second)
	}
	return t.operation(c)
}
