package main

import (
	"slices"
	"time"

	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/test/support/shardtest"
)

// setPause pauses or resumes the cluster or the namespace. Most calls resume both, so that the lanes mostly run.
func (s *endpointShard) setPause() {
	meta, err := record.ReadMeta(s.State)
	s.check(err)
	s.apply(&command.SetPauses{Revision: meta.Pauses.Revision, Changes: []record.Pause{
		{Stops: s.oneIn(5)},
		{Namespace: "default", Stops: s.oneIn(4), Keeps: s.oneIn(5)},
	}})
}

// operationBy returns an operation of the platform's operator, or of the customer in the portal.
func (s *endpointShard) operationBy(a record.ControlAction, key string, ids ...record.MessageID) command.ControlStep {
	c := s.operation(a, key, ids...)
	c.Actor = oneOf(s.sharingShard, "ada", "ada", "portal:link")
	c.OperationID = c.Actor + c.OperationID
	c.Reason = "test"
	c.Verdict = 0
	c.AllowDuplicate = s.oneIn(2)
	if a == record.ActionResolve {
		c.Verdict = command.ResolveVerdict(1 + s.random.IntN(4))
	}
	return c
}

// operateOnMessage acts on one of the latest messages, which may be a delayed publish.
func (s *endpointShard) operateOnMessage() {
	if len(s.known) == 0 {
		return
	}
	id := oneOf(s.sharingShard, s.known[max(0, len(s.known)-8):]...)
	switch s.random.IntN(7) {
	case 0:
		s.apply(&command.Cancel{ID: id, Reason: "test"})
	case 1:
		s.apply(&command.Reschedule{ID: id, DeliverAt: s.Now.Add(oneOf(s.sharingShard, 0, time.Hour))})
	case 2:
		s.eraseUser(id)
	default:
		action := oneOf(s.sharingShard, record.ActionReplay, record.ActionReplay,
			record.ActionResolve, record.ActionPurge)
		s.finish(s.operationBy(action, "", id))
	}
}

// eraseUser erases what a search for an attribute would find: the entries that have it, and a message.
func (s *endpointShard) eraseUser(id record.MessageID) {
	p, err := query.OpenPartition(s.State, shardtest.Part(s.stream, 0))
	if err != nil {
		s.check(err)
		return
	}
	c := s.operationBy(record.ActionErase, "", id)
	c.Erase.AsOf = oneOf(s.sharingShard, 0, s.Now)
	c.DryRun = s.oneIn(5)
	s.check(p.ScanEntries(s.State, 0, func(e *record.StreamEntry) (bool, error) {
		if slices.Contains(e.Attributes, stream.Attribute{Name: "user", Value: "42"}) {
			c.Entries = append(c.Entries, command.EntryToErase{Stream: s.stream, Offset: e.Offset, AsOf: s.Now})
		}
		return len(c.Entries) < 4, nil
	}))
	s.finish(c)
}

func (s *endpointShard) operateOnDestination() {
	key := oneOf(s.sharingShard, s.endpoints...)
	name := stream.Name(key)
	switch s.random.IntN(12) {
	case 0, 1:
		s.finish(s.operationBy(record.ActionPauseLane, oneOf(s.sharingShard, name, name, s.stream)))
	case 2, 3:
		s.resume(key)
		s.finish(s.operationBy(record.ActionResumeLane, s.stream))
	case 4, 5:
		cancel := s.operationBy(record.ActionCancel, name)
		cancel.Missed = s.heldFor(key)
		cancel.IncludeHeld = cancel.Missed != nil
		cancel.Selection.EventType = oneOf(s.sharingShard, "", "order", "order.*")
		s.confirm(cancel)
	case 6:
		s.confirm(s.operationBy(record.ActionCancel, oneOf(s.sharingShard, s.stream, s.groups[0])))
	case 7, 8:
		recovery := s.operationBy(record.ActionRecover, name)
		recovery.IncludeDelivered = s.oneIn(3)
		recovery.IgnoreExpireAt = s.oneIn(3)
		s.finishAmidTraffic(recovery)
	case 9:
		replay := s.operationBy(record.ActionReplay, oneOf(s.sharingShard, name, name, s.stream))
		replay.Selection.State = oneOf(s.sharingShard, record.StateDeadLettered, record.StateExpired)
		s.confirm(replay)
	case 10:
		s.finish(s.operationBy(record.ActionResolve, name))
	default:
		seek := s.operationBy(record.ActionSeek, oneOf(s.sharingShard, key, key, s.groups[0]))
		seek.SeekTo = oneOf(s.sharingShard, "beginning", "beginning", "end")
		s.finish(seek)
	}
}

// resume resumes the endpoint that owns a subscription, and may skip the entries that the endpoint has missed.
func (s *endpointShard) resume(key string) {
	c := s.operationBy(record.ActionResumeLane, stream.Name(key))
	c.Missed = s.heldFor(key)
	if c.Missed == nil || s.newest[stream.Name(key)].SwitchedOff {
		c.Missed = nil
		s.finish(c)
		return
	}
	// The skip leaves the lane's relay mark past its highest offset until the next Relay, and the release's check takes
	// that for damage. So this entry goes without the check.
	c.Step = 1
	s.Index++
	entry := &command.Entry{Index: s.Index, Stamp: s.Now, Owner: s.Owner, Commands: []command.Command{&c}}
	_, _, err := s.Machine.ApplyEntry(s.State, entry)
	s.check(err)
	s.apply(&command.Relay{Part: shardtest.Part(key, 0), Destination: stream.Name(key), Seeks: c.Missed[0].Seeks})
}

// heldFor returns the entries that wait in the stream for an endpoint, or, in a third of the calls, nil.
func (s *endpointShard) heldFor(key string) []command.Missed {
	if s.oneIn(3) {
		return nil
	}
	name := shardtest.Part(key, 0)
	p, err := query.OpenPartition(s.State, name.Stream())
	s.check(err)
	c, err := record.GetCursor(s.State, name)
	s.check(err)
	return []command.Missed{{Subscription: key, Seeks: c.Seeks, Through: p.Head, Entries: p.Count(c.Position(p), p.Head)}}
}

// finishAmidTraffic applies the pages of an operation while everything else goes on, and sometimes cancels it.
func (s *endpointShard) finishAmidTraffic(operation command.ControlStep) {
	operation.Max = 1
	for step := uint32(1); step <= 12; step++ {
		page := operation
		page.Step = step
		if record := s.apply(&page).Operation; record == nil || record.Done {
			return
		}
		s.answer()
		s.admitDue()
		s.run(1)
		operation.End = operation.End || s.oneIn(8)
	}
}

// confirm runs an operation. Half of the calls make a dry run first, and let the traffic go on before they confirm it.
func (s *endpointShard) confirm(c command.ControlStep) {
	if s.oneIn(2) {
		dry := c
		dry.OperationID += "-dry"
		dry.DryRun = true
		s.finish(dry)
		s.publishEvent()
		s.relaySelected()
		c.Confirms = dry.OperationID
	}
	s.finishAmidTraffic(c)
}
