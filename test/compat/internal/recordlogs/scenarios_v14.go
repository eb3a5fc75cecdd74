package main

import (
	"errors"
	"fmt"
	"time"

	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/test/support/shardtest"
)

func init() {
	scenarios["14"] = []scenario{
		{"traffic", trafficWithCleanup},
		{"stream-traffic", func() error { return streamTraffic(60, false) }},
		{"wild-stream-traffic", func() error { return streamTraffic(40, true) }},
		{"shared-payloads", sharedPayloads},
		{"detaching-in-pages", detachingInPages},
		{"clock-resets", clockResets},
		{"pauses", pauses},
		{"endpoints", endpointHistories},
		{"delayed-publishes", delayedPublishes},
		{"spared-entries", sparedEntries},
		{"seek-during-recover", seekDuringRecover},
		{"refusals", refusals},
		{"rare-shard-branches", rareBranchesOf14},
		{"definitions", definitions},
		{"namespace-lives", namespaceLives},
		{"erasure-targets", erasureTargets},
	}
}

// endpointHistories runs random histories of a stream and its endpoints. A third of them begin at version 13, so that
// the rules of version 14 also meet older holds, messages and definitions. Some have a reset of the clock, and all end
// with the deletion of the namespace.
func endpointHistories() error {
	for seed := range uint64(24) {
		s := newEndpointShard(seed)
		if seed%3 == 0 {
			s.run(80)
		}
		s.raise()
		s.run(200)
		if seed%4 == 0 {
			s.check(resetClock(s.Shard, s.Now.Add(-48*time.Hour)))
			s.run(40)
		}
		if s.err != nil {
			return s.err
		}
		if err := deleteNamespace(s.Shard); err != nil {
			return err
		}
	}
	return nil
}

// delayedPublishes reaches the ends of a delayed publish that random histories seldom do.
func delayedPublishes() error {
	s := newEndpointShard(2)
	s.raise()
	publish := func(key string, delay time.Duration, payloadBytes int) *command.Publish {
		c := shardtest.Publish(shardtest.Part(s.stream, 0), string(make([]byte, payloadBytes)))
		c.Entry.IdempotencyKey = key
		c.DeliverAt = s.Now.Add(delay)
		return c
	}
	delay := func(key string, payloadBytes int) *command.Admit {
		return &command.Admit{ID: s.apply(publish(key, time.Minute, payloadBytes)).Ref.ID, Generation: 1, Attempt: 1}
	}

	// A repeat is compared with the waiting message, and later with its entry. By then the message is final.
	appended := delay("appended", 1)
	otherType := publish("appended", time.Minute, 1)
	otherType.Entry.EventType = "other"
	otherOrigin := publish("appended", time.Minute, 1)
	otherOrigin.Entry.Origin = "other"
	s.apply(otherType, otherOrigin, publish("appended", time.Minute, 1))
	s.Advance(time.Minute)
	s.apply(appended, publish("appended", time.Minute, 1), &command.Cancel{ID: appended.ID})
	s.finish(s.operation(record.ActionReplay, "", appended.ID))

	// The key of a purged publish stays taken for its window.
	purged := delay("purged", 1)
	s.apply(&command.Cancel{ID: purged.ID})
	s.finish(s.operation(record.ActionPurge, "", purged.ID))
	s.apply(publish("purged", time.Minute, 1))

	// Another entry takes the key of an expired publish, which is then replayed.
	expiring := publish("overtaken", time.Minute, 1)
	expiring.Entry.ExpireAt = s.Now.Add(time.Hour)
	expired := s.apply(expiring).Ref.ID
	s.Advance(48 * time.Hour)
	s.apply(&command.Expire{ID: expired, Generation: 1}, publish("overtaken", 0, 1))
	replay := s.operation(record.ActionReplay, "", expired)
	replay.IgnoreExpireAt = true
	s.finish(replay)
	s.apply(&command.Admit{ID: expired, Generation: 2, Attempt: 1})

	// One log entry appends only so many bytes.
	var large []command.Command
	for range 12 {
		large = append(large, delay("", 1<<20))
	}
	s.Advance(time.Minute)
	s.apply(large...)

	// The stream is deleted while a publish waits.
	orphan := delay("orphan", 1)
	deleted := s.newest[s.stream]
	deleted.Deleted = true
	s.install(deleted)
	s.Advance(time.Minute)
	s.apply(orphan)
	s.remove(s.stream)
	return s.err
}

// sparedEntries fills a stream with entries that its endpoints have not taken, and that the built-in age has spared.
// They make room for a publish, unless a backup or a pause keeps them.
func sparedEntries() error {
	for _, hold := range []command.Command{
		&command.Tick{},
		&command.HoldEntries{For: time.Minute},
		&command.SetPauses{Changes: []record.Pause{{Namespace: "default", Keeps: true}}},
	} {
		s := newSharingShard(0)
		s.install(shardtest.Stream(s.stream, stream.Stream{
			MaxAge: stream.BuiltInAge, AgeSource: stream.AgeBuiltIn, MaxBytes: 500,
		}))
		s.publish(200)
		s.Advance(stream.BuiltInAge + time.Hour)
		s.publish(200)
		s.apply(hold)
		s.publish(400)
		s.publish(200)
		if s.err != nil {
			return s.err
		}
	}
	return nil
}

// seekDuringRecover gives events a second message after a recover has selected their dead letters.
func seekDuringRecover() error {
	s := &endpointShard{sharingShard: newSharingShard(0)}
	for range 3 {
		s.apply(shardtest.Publish(shardtest.Part(s.stream, 0), "payload"))
	}
	s.relaySelected()
	relayed := s.State.Clone() // the attempts change the state during the scan
	s.check(query.ScanEntryMessages(relayed, shardtest.Part(s.stream, 0), 1, 3, func(m *record.Message) (bool, error) {
		s.attempt(m, policy.NotPublished, policy.MessagePermanent)
		return true, nil
	}))
	recovery := s.operation(record.ActionRecover, endpointName(2))
	recovery.Max = 1
	for step := range uint32(10) {
		page := recovery
		page.Step = step + 1
		s.apply(&page)
		if step == 1 {
			seek := s.operation(record.ActionSeek, s.endpoints[2])
			seek.SeekTo = "beginning"
			s.finish(seek)
			s.relaySelected()
		}
	}
	return s.err
}

// refusals proposes what comes too late or exceeds a bound.
func refusals() error {
	s := newEndpointShard(0)
	s.raise()
	publish := func() *command.Publish { return shardtest.Publish(shardtest.Part(s.stream, 0), "payload") }
	malformed := publish()
	malformed.Entry.Versions = []string{string(make([]byte, record.MaxKeyBytes+1))}
	s.apply(malformed, publish())

	// Each cancellation of held or unread entries leaves a skip, of which a lane and a group keep only so many.
	for i := range record.MaxSkips + 1 {
		event := publish()
		event.Entry.EventType = fmt.Sprint("type", i)
		s.apply(event)
		cancel := s.operationBy(record.ActionCancel, s.groups[0])
		cancel.Selection.EventType = event.Entry.EventType
		s.finish(cancel)
		cancel.OperationID += "-held"
		cancel.Selection.Destination = endpointName(0)
		cancel.Selection.Slots = []uint32{0}
		cancel.IncludeHeld = true
		cancel.Missed = []command.Missed{{Subscription: s.endpoints[0], Through: uint64(i + 2), Entries: 1}}
		s.finish(cancel)
	}

	// A message is removed after a search by attribute has found it.
	erasure := s.operationBy(record.ActionErase, "", s.NextID())
	erasure.Erase.AsOf = s.Now
	s.finish(erasure)

	// A relay meets a destination that was switched off meanwhile.
	off := s.newest[endpointName(0)]
	off.SwitchedOff = true
	s.install(off)
	s.apply(&command.Relay{Part: shardtest.Part(s.endpoints[0], 0), Destination: off.Name, Offsets: []uint64{1}})

	// An item's created_at was checked before a namespace was deleted.
	late := publish()
	late.EpochLimit = 1
	lateSubmit := s.Submit("archive", "payload")
	lateSubmit.EpochLimit = 1
	s.apply(&command.EraseDefinitions{Epoch: 1}, late, lateSubmit)
	return s.err
}

// rareBranchesOf14 reaches what coverage showed the other logs to miss.
func rareBranchesOf14() error {
	const twoAttempts = `raise; install d uncertain_retries=1 written=1; submit a; admit a; outcome a is=unknown;
		wait for=1h; admit a attempt=2;`
	following := "raise; install d written=1"
	for i := range 300 {
		following += fmt.Sprintf("; submit m%d payload=x", i)
	}
	return errors.Join(
		play(twoAttempts+"outcome a attempt=2 is=unknown; control d do=retry dry"),
		play(twoAttempts+"stop; wait for=1h; evidence a is=retriable; outcome a attempt=2 is=unknown"),
		play(following+"; install d written=1 target=moved; event d is=wake"),
		play(`raise; install x; install d export=x; submit a; admit a; outcome a is=permanent; stop; !export a; go;
			install x off; !export a; install x; export a`),
		play(`raise; install d; submit a; submit b; submit c; admit a; control d do=cancel max=1; outcome a is=retriable;
			control d do=cancel max=1 step=2; control d do=cancel step=3`),
		play(`raise; install d; submit a; submit b; admit a; admit b; outcome a is=retriable; install d max_attempts=1;
			!control d do=recover`),
	)
}
