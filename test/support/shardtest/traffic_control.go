package shardtest

import (
	"fmt"
	"time"

	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
)

// The commands that coordinators propose: pages of control operations.

// operation returns the first page of the new operation c. Sometimes it returns a step of an earlier operation instead:
// the next page, a repeated page, a cancellation, or a different operation with the same ID.
func (t *Traffic) operation(c command.ControlStep) *command.ControlStep {
	if len(t.operations) > 0 && t.oneIn(5) {
		return t.oldOperation()
	}
	t.ops++
	c.OperationID = fmt.Sprint("op", t.ops)
	c.Actor = "ada"
	c.Reason = "test"
	c.Namespace = "default"
	c.Step = 1
	c.Hash = hashOf(c.OperationID)
	known := c
	t.operations = append(t.operations, &known)
	return &c
}

func (t *Traffic) oldOperation() *command.ControlStep {
	old := t.operations[t.pick(len(t.operations))]
	c := *old
	switch t.pick(8) {
	case 0:
		c.Hash[0]++
	case 1:
		c.End = true
	case 2: // a random page number, which may repeat a page or skip one
		c.Step = uint32(1 + t.pick(int(c.Step)+2))
	default:
		old.Step++
		c.Step = old.Step
	}
	return &c
}

// bulk generates an operation on many messages, in small pages. The messages are selected by a filter or by ID.
func (t *Traffic) bulk() command.Command {
	a := []record.ControlAction{
		record.ActionReplay, record.ActionReplay, record.ActionReplay, record.ActionRepin, record.ActionRepin,
		record.ActionResolve, record.ActionPurge, record.ActionAbandonExport,
	}[t.pick(8)]
	c := command.ControlStep{
		Action:         a,
		Max:            uint32(t.pick(4)),
		AllowDuplicate: t.oneIn(2),
		IgnoreExpireAt: t.raised() && t.oneIn(4),
		DryRun:         t.oneIn(10),
		Verdict:        command.ResolveVerdict(1 + t.pick(4)),
		Evidence:       "all of them",
	}
	s := &c.Selection
	s.Destination = []string{"hold", "dedup", "twice", "brief"}[t.pick(4)]
	if a == record.ActionRepin || a == record.ActionReplay && t.oneIn(3) {
		c.Version = 1 + uint64(t.pick(int(t.versions[s.Destination])+1))
	}
	if a == record.ActionRepin {
		s.FromVersion = uint64(t.pick(3))
		return t.operation(c)
	}
	if a != record.ActionResolve && t.oneIn(2) {
		for range 1 + t.pick(3) {
			s.Messages = append(s.Messages, t.someID())
		}
		return t.operation(c)
	}
	if t.oneIn(3) {
		s.State = record.StateExpired
	}
	if t.oneIn(4) {
		s.Reason = record.ReasonPermanent + record.TerminalReason(t.pick(7))
		s.ErrorClass = []string{"", "CLASS_1"}[t.pick(2)]
	}
	if t.oneIn(4) {
		s.FailedAfter = t.now.Add(-time.Minute)
	}
	if a != record.ActionResolve && c.Version == 0 && t.oneIn(4) {
		s.Destination = ""
	}
	return t.operation(c)
}

func (t *Traffic) laneControl() command.Command {
	if t.oneIn(30) {
		return t.operation(command.ControlStep{
			Action: record.ActionCloseLane,
			Max:    uint32(t.pick(4)),
			Selection: command.Selection{
				Destination: []string{"hold", "dedup", "twice", "brief"}[t.pick(4)], Slots: []uint32{uint32(t.pick(2))},
			},
		})
	}
	a := []record.ControlAction{
		record.ActionPauseLane, record.ActionResumeLane, record.ActionResumeLane, record.ActionResetCircuit,
	}[t.pick(4)]
	s := command.Selection{Destination: []string{"hold", "dedup", "twice", "brief"}[t.pick(4)]}
	if !t.oneIn(4) {
		s.Slots = []uint32{uint32(t.pick(2))}
	}
	return t.operation(command.ControlStep{Action: a, Selection: s, DryRun: t.oneIn(10)})
}
