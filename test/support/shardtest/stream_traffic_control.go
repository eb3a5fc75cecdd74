package shardtest

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

func (t *StreamTraffic) setUp() []command.Command {
	push := Destination("push")
	push.Limits.MaxPending = 12
	push.Retention = 2 * time.Second
	// Some runs start at an old apply version, so that a later upgrade meets open leases, retained entries and messages
	// with their own copies of payloads.
	first := anyOf(t, rules.Version(rules.Streams), rules.Version(rules.LocalEndpoints), t.Highest, t.Highest)
	return []command.Command{
		&command.RaiseVersion{To: uint32(first)}, t.install(push), t.install(Destination("archive")), t.newStream(),
		t.subscribe("a", stream.Group),
	}
}

func (t *StreamTraffic) install(d record.Destination) command.Command {
	d.Version = t.newest[d.Name].Version + 1
	t.newest[d.Name] = d
	return &command.InstallDestination{Destination: d}
}

func (t *StreamTraffic) newStream() command.Command {
	t.uses["orders"]++
	t.stream = stream.Key("orders", t.uses["orders"])
	t.spread = anyOf[uint32](t, 1, 1, 2)
	t.live = nil
	t.trimsSettled = false
	t.lostGroup = false
	return t.defineStream()
}

func (t *StreamTraffic) defineStream() command.Command {
	maxlen := anyOf[uint64](t, 0, 1, 3)
	s := stream.Stream{
		Shards:   slices.Repeat([]uint16{ShardNumber}, int(t.spread)),
		Maxlen:   anyOf(t, nil, &maxlen),
		MaxBytes: anyOf[uint64](t, 0, 0, 1040),
	}
	version, err := record.ApplyVersion(t.r)
	t.check(err)
	if rules.Version(version).Has(rules.StreamRetention) {
		s.MaxAge = anyOf(t, 0, 0, time.Second, 4*time.Second)
		if (!t.lostGroup || t.Wild) && t.base.oneIn(2) {
			s.MaxBytes = 1040
			s.TrimSettled = true
			t.trimsSettled = true
		}
	}
	d := Stream(t.stream, s)
	d.IdempotencyWindow = 3 * time.Second
	return t.install(d)
}

// subscribe creates a subscription, or changes the options of the existing subscription with that name.
func (t *StreamTraffic) subscribe(name string, kind stream.Type) command.Command {
	key := stream.SubscriptionKey(t.stream, name, t.uses[name])
	if !slices.Contains(t.live, key) {
		t.uses[name]++
		key = stream.SubscriptionKey(t.stream, name, t.uses[name])
		t.live = append(t.live, key)
		t.types[key] = kind
	}
	s := stream.Subscription{
		Type:             t.types[key],
		Start:            stream.Start{At: anyOf(t, 0, t.soon(), policy.MaxTime)},
		Maxlen:           anyOf[uint64](t, 0, 2, 4),
		Discard:          t.base.oneIn(4),
		PayloadRetention: anyOf(t, nil, new(time.Duration(0)), new(2*time.Second)),
	}
	if s.Type == stream.Push {
		s.Destination = "push"
	}
	if t.base.oneIn(3) {
		s.Filter = anyOf(t, stream.Filter{EventTypes: []string{"order.*"}}, stream.Filter{Origin: "shop"},
			stream.Filter{Attributes: []stream.Attribute{{Name: "region", Value: "eu"}}})
	}
	if t.Wild && s.Type == stream.Push {
		s.Filter.None = t.base.oneIn(3)
	}
	d := Subscription(key, s, anyOf[uint32](t, 0, 1, 3, 3))
	d.Spread = t.spread
	d.Timeout = anyOf(t, time.Second/2, time.Second, 3*time.Second)
	d.Retry.Schedule[0] = anyOf(t, 0, time.Second)
	d.Limits = record.LaneLimits{MaxInFlight: anyOf[uint32](t, 3, 20), MaxPending: anyOf[uint64](t, 4, 20)}
	if t.base.oneIn(3) {
		d.Retry.Lifetime = anyOf(t, time.Second, 3*time.Second)
	}
	if t.base.oneIn(8) {
		d.Retry.MaxAttempts = policy.Unlimited
		d.Uncertainty.MaxRetries = policy.Unlimited
	}
	if t.base.oneIn(5) {
		d.Uncertainty = policy.Uncertainty{}
	}
	d.Uncertainty.WhenExhausted = anyOf(t, policy.ExhaustedHold, policy.ExhaustedDeadLetter, policy.ExhaustedDeadLetter)
	if t.base.oneIn(4) {
		d.Circuit = policy.Circuit{
			FailureThreshold:  2,
			OpenFor:           time.Second,
			MaxOpenFor:        2 * time.Second,
			HalfOpenSuccesses: anyOf[uint32](t, 1, 1, 2),
		}
	}
	if !s.Discard && t.base.oneIn(3) {
		d.ExportTo = "archive"
	}
	if t.Wild {
		d.TargetKey = anyOf(t, d.TargetKey, "other")
		d.Limits.RatePerSecond = anyOf[uint32](t, 0, 0, 1, 30)
	}
	return t.install(d)
}

func (t *StreamTraffic) define() []command.Command {
	switch n := t.base.pick(20); {
	case n == 0:
		return []command.Command{t.remove(t.stream), t.newStream()}
	case n < 5 && len(t.live) > 0:
		if key := anyOf(t, t.live...); t.types[key] != stream.Group || !t.trimsSettled || t.Wild {
			t.lostGroup = t.lostGroup || t.types[key] == stream.Group
			return just(t.remove(key))
		}
	case n < 9:
		return just(t.defineStream())
	}
	return just(t.subscribe(anyOf(t, "a", "a", "b", "c"),
		anyOf(t, stream.Group, stream.Group, stream.Push, stream.EventStore)))
}

func (t *StreamTraffic) remove(key string) command.Command {
	d, c := t.newest[key], t.step(record.ActionCloseLane, key)
	d.Deleted = true
	c.Verdict = command.ResolveDeadLetter
	c.Max = anyOf[uint32](t, 0, 1, 2)
	c.DryRun = false
	t.closing = append(t.closing, c)
	t.live = slices.DeleteFunc(t.live, func(k string) bool { return k == key })
	return t.install(d)
}

func (t *StreamTraffic) step(a record.ControlAction, key string, ids ...record.MessageID) *command.ControlStep {
	t.base.ops++
	return &command.ControlStep{
		OperationID:    fmt.Sprint("op", t.base.ops),
		Actor:          "ada",
		Namespace:      "default",
		Step:           1,
		Action:         a,
		AllowDuplicate: true,
		Verdict:        command.ResolveVerdict(1 + t.base.pick(4)),
		DryRun:         t.base.oneIn(10),
		Selection: command.Selection{
			Destination: key,
			Messages:    ids,
		},
	}
}

func (t *StreamTraffic) operate() []command.Command {
	switch n := t.base.pick(20); {
	case n < 8 && len(t.closing) > 0:
		c := *t.closing[0]
		return just(&c)
	case n < 1:
		return just(&command.HoldEntries{For: 2 * time.Second})
	case n < 4:
		return t.export()
	case n < 6:
		return just(&command.Cancel{ID: t.message()})
	case n < 9:
		return just(&command.Reschedule{ID: t.message(), DeliverAt: t.soon()})
	case n < 13 || len(t.live) == 0:
		return just(t.step(anyOf(t, record.ActionResolve, record.ActionResolve, record.ActionPurge), "", t.message()))
	}
	key := anyOf(t, t.live...)
	c := t.step(anyOf(t, record.ActionSeek, record.ActionRepin, record.ActionResumeLane), key)
	c.Version = t.newest[key].Version
	if t.base.oneIn(20) {
		c.Action = record.ActionPauseLane
	} else if c.Action == record.ActionSeek {
		entry := stream.EntryID{Partition: t.part(key).Partition, Offset: uint64(1 + t.base.pick(20))}
		c.SeekTo = anyOf(t, "beginning", "end", entry.String(), stream.Start{At: t.soon()}.String())
	}
	return just(c)
}

// lastCommand generates a replay or a Trim, which the model can follow only as the last command of an entry.
func (t *StreamTraffic) lastCommand() []command.Command {
	if t.base.oneIn(3) {
		return just(t.step(record.ActionReplay, "", t.message()))
	}
	state := record.StateDelivered + record.GenerationState(t.base.pick(5))
	return just(&command.Trim{Lane: t.lane().ID, State: state, Before: t.soon(), Max: 10})
}

func (t *StreamTraffic) lane() record.LaneRecord {
	lanes, err := query.ScanLanes(t.r, 0, 100)
	t.check(err)
	return recent(t, lanes)
}

func (t *StreamTraffic) export() (out []command.Command) {
	l, _, err := query.LaneByName(t.r, "default", "archive", record.ExportSlot(ShardNumber))
	t.check(err)
	items, err := query.ScanLatestDue(t.r, l.ID, 1, t.base.now, 2)
	t.check(err)
	for _, it := range items {
		c, err := t.base.exportAdmit(t.r, &l, &it)
		t.check(err)
		if err == nil {
			a := c.(*command.ExportAdmit)
			out = append(out, a, &command.ExportOutcome{
				ID:         a.ID,
				Generation: a.Generation,
				Attempt:    a.Attempt,
				Outcome:    t.base.anyOutcome(),
			})
		}
	}
	return out
}

// erase generates the next page of an earlier erasure, or begins to erase a recent entry or an entry that does not
// exist.
func (t *StreamTraffic) erase() []command.Command {
	if len(t.erasing) == 0 || t.base.oneIn(3) {
		name := t.part(t.stream)
		p, err := query.GetPartition(t.r, name)
		meta, errMeta := record.ReadMeta(t.r)
		version, errVersion := record.ApplyVersion(t.r)
		t.check(cmp.Or(err, errMeta, errVersion))
		if p == nil || version < uint32(rules.EntryErasure) {
			return nil
		}
		c := t.step(record.ActionErase, t.stream)
		c.Max = anyOf[uint32](t, 0, 0, 1, 6)
		c.Erase = command.EntryToErase{
			Partition: name.Partition,
			Offset:    p.Head + 1 - min(p.Head, uint64(t.base.pick(8))),
			AsOf:      anyOf(t, meta.Clock, meta.Clock, policy.MaxTime),
		}
		t.erasing = append(t.erasing, c)
	}
	c := *anyOf(t, t.erasing...)
	c.End = t.base.oneIn(30)
	return just(&c)
}

// cancelByFilter generates the first pages of a cancellation.
func (t *StreamTraffic) cancelByFilter() (pages []command.Command) {
	first := t.step(record.ActionCancel, anyOf(t, append([]string{"push"}, t.live...)...))
	first.Max = anyOf[uint32](t, 0, 1, 2)
	first.Selection.EventType = anyOf(t, "", "order.*")
	first.Selection.FailedBefore = anyOf(t, 0, t.soon())
	for step := range anyOf[uint32](t, 1, 4) {
		page := *first
		page.Step += step
		pages = append(pages, &page)
	}
	return pages
}

// publishWithAdmissions generates a publish, and an admission for each lane. Most of those predict a message that the
// publish does not make, and some name a message that exists.
func (t *StreamTraffic) publishWithAdmissions() []command.Command {
	lanes, err := query.ScanLanes(t.r, 0, 100)
	t.check(err)
	out := just(t.publish())
	for _, l := range lanes {
		random := [10]byte{1, byte(t.base.pick(256)), byte(t.base.pick(256))}
		id := record.NewMessageID(Incarnation, ShardNumber, int64(t.base.now)/int64(time.Millisecond), random)
		if t.base.oneIn(8) {
			id = t.message()
		}
		out = append(out, &command.Admit{ID: id, Generation: 1, Attempt: 1, PublishedTo: l.ID})
	}
	return out
}

func (t *StreamTraffic) wild() []command.Command {
	if t.base.oneIn(2) {
		return t.erase()
	}
	version, err := record.ApplyVersion(t.r)
	t.check(err)
	if rules.Version(version).Has(rules.CancelByFilter) && t.base.oneIn(4) {
		return t.cancelByFilter()
	}
	if rules.Version(version).Has(rules.PayloadRetention) && t.base.oneIn(4) {
		return just(&command.DropPayloads{Lane: t.lane().ID, Before: t.soon(), Max: 10})
	}
	if rules.Version(version).Has(rules.AdmissionWithPublish) && t.base.oneIn(3) {
		return t.publishWithAdmissions()
	}
	id, attempt := t.message(), uint32(1+t.base.pick(2))
	key := anyOf(t, append([]string{t.stream, t.stream + "none", "push", ":", ""}, t.live...)...)
	name := Part(key, anyOf[uint32](t, 0, 1, 1<<32-1))
	op := t.step(record.ControlAction(1+t.base.pick(int(record.ActionSeek))), key)
	op.Version = uint64(t.base.pick(3))
	op.SeekTo = anyOf(t, "end", "x")
	op.Selection.Slots = anyOf(t, nil, []uint32{name.Partition})
	return just(anyOf[command.Command](t, op, op, op, t.lastCommand()[0], &command.Trim{Before: t.soon(), Max: 10},
		Publish(name, "x"),
		&command.Admit{ID: id, Generation: 1, Attempt: attempt},
		&command.RecordOutcome{ID: id, Generation: 1, Attempt: attempt, Outcome: t.base.anyOutcome()},
		&command.AttachEvidence{
			ID:         id,
			Generation: 1,
			Attempt:    attempt,
			SideEffect: anyOf(t, policy.Published, policy.NotPublished),
		},
		&command.Reschedule{ID: id, ExpireAt: t.soon()},
		&command.LaneEvent{Lane: t.lane().ID, Target: 1, Event: command.LaneEventKind(t.base.pick(7))},
		&command.Lease{Part: name, Count: anyOf[uint32](t, 0, 1<<32-1), Recall: t.base.oneIn(2)},
		&command.Settle{Namespace: "default", Subscription: key, Verdict: command.Verdict(t.base.pick(6)), Extension: -1,
			Receipt: command.Receipt{Ref: record.Ref{ID: id, Generation: 1}, Attempt: attempt}},
		&command.Own{Part: name, Claim: true, Fence: 1<<64 - 1},
		&command.Relay{Part: name, Destination: anyOf(t, key, "push"), Slot: name.Partition},
		&command.SaveRelay{Part: name, Term: t.term, Through: 1<<64 - 1, Cursors: []command.RelayProgress{{Key: key}}},
		&command.TrimEntries{Part: name, Revision: uint64(t.base.pick(8)), Overtake: key},
	))
}
