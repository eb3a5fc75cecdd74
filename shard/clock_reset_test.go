package shard_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/test/support/shardtest"
	"github.com/sealane/sealane/test/support/testscale"
)

const fortyDays = 40 * 24 * time.Hour

// aheadShard is a shard whose clock has jumped forty days ahead.
type aheadShard struct{ *streamShard }

func newAheadShard(t fataler, definitions ...record.Destination) aheadShard {
	s := aheadShard{newStreamShard(t)}
	s.must(&command.RaiseVersion{To: uint32(rules.ClockReset)})
	s.install(definitions...)
	s.Advance(fortyDays)
	return s
}

func (s aheadShard) beginReset() {
	to := s.Now.Add(-fortyDays)
	s.want("a reset begins", s.must(&command.ResetClock{Order: s.Index, To: to}).Deduplicated, false)
	s.Now = to
}

// page applies a page, and reports whether another is needed.
func (s aheadShard) page() bool {
	s.must(&command.ResetClock{})
	s.recount()
	last, err := record.LastClockReset(s.State)
	noError(s.t, err)
	return last.UnderWay()
}

func (s aheadShard) reset() {
	for s.beginReset(); s.page(); {
	}
}

func (s *streamShard) want(what string, got, want any) {
	s.t.Helper()
	if fmt.Sprint(got) != fmt.Sprint(want) {
		s.t.Fatalf("%s: %v, want %v", what, got, want)
	}
}

func (s aheadShard) submit(destination, key string, deliverAt policy.Time) record.MessageID {
	c := s.Submit(destination, "x")
	c.OrderingKey = key
	c.DeliverAt = deliverAt
	s.must(c)
	return c.ID
}

func (s aheadShard) generation(id record.MessageID, number uint32) *record.Generation {
	g, err := query.GetGeneration(s.State, record.Ref{ID: id, Generation: number})
	noError(s.t, err)
	return g
}

func (s aheadShard) attempt(id record.MessageID, number uint32, effect policy.SideEffect, how policy.Disposition) {
	s.t.Helper()
	s.must(&command.Admit{ID: id, Generation: 1, Attempt: number},
		&command.RecordOutcome{ID: id, Generation: 1, Attempt: number, Outcome: record.Outcome{SideEffect: effect, Disposition: how}})
}

func TestResetClockIgnoresFalseStamps(t *testing.T) {
	s := newAheadShard(t)
	s.want("a minute ahead", s.must(&command.ResetClock{Order: 1, To: s.Now.Add(-time.Minute)}).At, s.Now)
	s.want("a page without a reset", s.must(&command.ResetClock{}).At, s.Now)

	order := &command.ResetClock{Order: 2, To: shardtest.Start}
	s.want("the reset", s.must(order).At, shardtest.Start)
	s.want("an entry that was stamped before", s.must(&command.Tick{}).At, shardtest.Start)
	s.Now = shardtest.Start.Add(time.Hour)
	s.page()
	s.want("an entry after the first page", s.must(&command.Tick{}).At, s.Now)
	s.want("a late repetition", s.must(order).At, s.Now)
	apply(t, s.Machine, s.State, &command.Entry{Index: s.Index + 1, Stamp: s.Now.Add(fortyDays)})
	s.want("after the first entry of a leader that had not applied the reset", s.must(&command.Tick{}).At, s.Now)
}

func TestResetClockRewindsMessages(t *testing.T) {
	s := newAheadShard(t)
	tomorrow := shardtest.Start.Add(24 * time.Hour)
	ready, timer, moved := s.submit("d", "", 0), s.submit("d", "", tomorrow), s.submit("d", "", 0)
	s.must(&command.Reschedule{ID: moved, DeliverAt: tomorrow})
	distant := s.submit("d", "", s.Now.Add(time.Hour))
	retry, early, dead := s.submit("d", "", 0), s.submit("d", "", tomorrow), s.submit("d", "", 0)
	s.attempt(retry, 1, policy.NotPublished, policy.MessageRetriable)
	s.attempt(dead, 1, policy.NotPublished, policy.MessagePermanent)
	s.must(&command.Admit{ID: early, Generation: 1, Attempt: 1})
	keyed := s.Submit("d", "x")
	keyed.IdempotencyKey = "k"
	s.must(keyed)
	s.attempt(keyed.ID, 1, policy.Published, policy.OK)
	backoff := s.generation(retry, 1).NextAt.Sub(s.Now)

	s.reset()
	s.want("a ready message", s.generation(ready, 1).NextAt, s.Now)
	s.want("its lifetime", s.generation(ready, 1).Deadline.Sub(s.Now), policy.DefaultRetry().Lifetime)
	s.want("a timer", s.generation(timer, 1).NextAt, tomorrow)
	s.want("a rescheduled message", s.generation(moved, 2).NextAt, tomorrow)
	s.want("a timer beyond the false time", s.generation(distant, 1).NextAt.Sub(s.Now), fortyDays+time.Hour)
	s.want("a retry", s.generation(retry, 1).NextAt.Sub(s.Now), backoff)
	s.want("an open attempt", s.generation(early, 1).Newest.Deadline.Sub(s.Now), 15*time.Second)
	s.must(&command.RecordOutcome{ID: early, Generation: 1, Attempt: 1, Outcome: record.Outcome{
		SideEffect: policy.NotPublished, Disposition: policy.MessageRetriable,
	}})
	s.want("the retry of a timer that went early", s.generation(early, 1).NextAt, tomorrow)
	s.want("dead letters that a filter replays", s.must(s.operation(record.ActionReplay, "d")).Operation.Applied, 1)

	s.Advance(24 * time.Hour)
	keyed.ID = s.NextID()
	keyed.SubmitBy = s.Now
	s.want("a repeated key is known", s.must(keyed).Deduplicated, true)
	s.recount()
}

func TestResetClockKeepsTheReceiversWindowClosed(t *testing.T) {
	d := shardtest.Destination("dedup")
	d.Uncertainty = policy.Uncertainty{OnUncertain: policy.UncertainRetry, MaxRetries: 3, ReceiverDedupWindow: time.Minute}
	s := newAheadShard(t, d)
	id := s.submit("dedup", "", 0)
	s.attempt(id, 1, policy.Unknown, policy.Fenced)
	s.Advance(time.Hour)
	s.reset()
	if err := s.run(&command.Admit{ID: id, Generation: 1, Attempt: 2})[0].Err(); !errors.Is(err, record.ErrStale) {
		t.Fatalf("a retry an hour after the first attempt: %v", err)
	}
}

// Messages arrive between the pages, and a restore comes in the middle.
func TestResetClockKeepsKeyOrder(t *testing.T) {
	s := newAheadShard(t)
	timer := s.submit("d", "k", shardtest.Start.Add(time.Hour))
	var ids []record.MessageID
	for range 2*record.MaxControlPage + 50 {
		s.Advance(time.Millisecond)
		ids = append(ids, s.submit("d", "k", 0))
	}
	s.beginReset()
	pages := 0
	for more := true; more; more = s.page() {
		s.Advance(time.Millisecond)
		id := s.submit("d", "k", 0)
		s.want("a new message has overtaken", s.generation(id, 1).OrderHead, false)
		ids = append(ids, id)
		if pages++; pages == 3 {
			copied, _ := restored(t, s.Shard, shardtest.Incarnation, shardtest.Incarnation+1, s.Index)
			backup := aheadShard{&streamShard{Shard: copied, t: t}}
			for backup.page() {
			}
			backup.attempt(ids[0], 1, policy.Published, policy.OK)
		}
	}
	s.want("pages", pages, 5)
	for _, id := range append(ids, s.submit("d", "k", 0)) {
		s.attempt(id, 1, policy.Published, policy.OK)
	}
	s.want("the timer", s.generation(timer, 1).NextAt, shardtest.Start.Add(time.Hour))
}

func TestResetClockRewindsGroups(t *testing.T) {
	s := newAheadShard(t, workerGroup())
	s.publishMany(3, 8, nil)
	leased := s.lease(3)
	s.settle(command.VerdictNack, leased[0])
	s.reset()
	s.settle(command.VerdictAck, leased[1])
	s.Advance(time.Second)
	again := s.lease(3)
	s.want("leased again after a nack", len(again), 1)
	s.want("its entry's time, which is in its event ID", again[0].Entry.At, leased[0].Entry.At)
	s.want("the end of an open lease", s.generation(leased[2].Receipt.ID, 1).Newest.Deadline, shardtest.Start.Add(30*time.Second))

	// The clock comes to the same millisecond a second time.
	ids := []record.MessageID{leased[0].Receipt.ID, leased[1].Receipt.ID, leased[2].Receipt.ID}
	for _, at := range []policy.Time{s.Now, shardtest.Start.Add(fortyDays)} {
		s.Now = at
		s.publishMany(1, 8, nil)
		id := s.lease(1)[0].Receipt.ID
		s.want("an ID is used again", slices.Contains(ids, id), false)
		s.want("the time in the ID", id.UnixMillis(), int64(at)/1e6)
		ids = append(ids, id)
		s.recount()
	}
}

func TestResetClockKeepsRetentionByAge(t *testing.T) {
	aged := shardtest.Stream(orders.Key, stream.Stream{MaxAge: time.Hour})
	aged.Version = 2
	s := newAheadShard(t, aged)
	s.publishMany(5, 8, nil)
	s.beginReset()
	s.page()
	s.Advance(time.Minute)
	s.publishMany(2, 8, nil)
	for _, step := range []struct {
		after   time.Duration
		trimmed uint64
	}{{time.Hour - 1, 0}, {time.Hour, 5}, {time.Hour + time.Minute, 7}} {
		s.Now = shardtest.Start.Add(step.after)
		s.trim()
		p, err := query.GetPartition(s.State, orders)
		noError(t, err)
		s.want(fmt.Sprint("trimmed after ", step.after), p.Trimmed, step.trimmed)
	}
}

// A message that moves to other versions keeps the lifetime that it began with. Behind an ordering key, it begins late.
func TestResetClockKeepsTheLifetimeOfARepinnedMessage(t *testing.T) {
	for _, key := range []string{"", "k"} {
		for _, lifetime := range []time.Duration{time.Minute, policy.MaxLifetime} {
			d := shardtest.Destination("standard")
			d.Retry.Preset = policy.PresetStandard
			s := newAheadShard(t, d)
			first := s.submit("standard", key, 0)
			id := s.submit("standard", key, 0)
			if key != "" {
				s.Advance(time.Hour)
			}
			s.attempt(first, 1, policy.Published, policy.OK)
			d.Retry.Lifetime = lifetime
			for d.Version = 2; d.Version <= 3; d.Version++ {
				repin := s.operation(record.ActionRepin, "standard")
				repin.Version = d.Version
				s.must(&command.InstallDestination{Destination: d}, repin)
				s.want("its version", s.generation(id, 1).DestinationVersion, d.Version)
				s.reset()
				s.want("its lifetime", s.generation(id, 1).Deadline.Sub(s.Now), policy.DefaultRetry().Lifetime)
				s.Advance(fortyDays)
			}
		}
	}
}

func TestResetClockRewindsCircuitsAndNotifications(t *testing.T) {
	s := newAheadShard(t)
	s.attempt(s.submit("d", "", 0), 1, policy.NotPublished, policy.MessagePermanent)
	s.Advance(time.Second)
	s.must(&command.AdvanceHealth{Lane: 1})
	notified := s.Now
	for range policy.DefaultCircuit().FailureThreshold {
		s.must(&command.LaneEvent{Lane: 1, Target: 1, Event: command.LaneConnectFailed})
	}
	before, _, err := record.GetLane(s.State, 1)
	noError(t, err)
	s.reset()
	l, _, err := record.GetLane(s.State, 1)
	noError(t, err)
	s.want("the circuit", l.Targets[0].Circuit.OpenUntil, before.Targets[0].Circuit.OpenUntil.Add(-fortyDays))
	owed := l.Owed(record.AudienceNamespace, s.Now)
	s.want("a notification is due, with its ID", owed != nil && owed.At == notified, true)
}

func TestFailureBetweenThePagesOfAReset(t *testing.T) {
	for version, wantFalseTime := range map[rules.Version]bool{11: true, rules.Newest: false} {
		s := newAheadShard(t)
		s.must(&command.RaiseVersion{To: uint32(version)})
		s.must(padding(record.MaxControlPage)...)
		id := s.submit("d", "", 0)
		s.must(&command.Admit{ID: id, Generation: 1, Attempt: 1})
		s.beginReset()
		s.want("the first page has the lane, but not the message", s.page(), true)
		s.must(&command.RecordOutcome{ID: id, Generation: 1, Attempt: 1, Outcome: record.Outcome{
			SideEffect: policy.NotPublished, Disposition: policy.MessageRetriable,
		}})
		for s.page() {
		}
		l, _, err := record.GetLane(s.State, s.generation(id, 1).Lane)
		noError(t, err)
		if wait := l.Health.Until.Sub(s.Now); wait >= fortyDays != wantFalseTime {
			t.Errorf("at version %d the lane expects its next try in %v", version, wait)
		}
	}
}

// Random traffic runs before the jump, at the false time, between the pages and afterwards. The recount follows each
// entry, and nothing may wait for the false time in the end.
func TestResetClockUnderTraffic(t *testing.T) {
	testscale.Nightly(t)
	const ahead, jumpAt, resetAt, steps = 3650 * 24 * time.Hour, 40, 140, 170
	for _, seed := range streamSeeds(t, 40) {
		t, random := seeded{t, seed}, rand.New(rand.NewPCG(seed, 3))
		s := aheadShard{&streamShard{Shard: shardtest.NewShard(), t: t}}
		next := trafficOfSeed(t, seed, s.Shard)
		var latest policy.Time
		for step := range steps {
			e, learn := next()
			truth := e.Stamp
			if step >= jumpAt && step <= resetAt+1 {
				e.Stamp = e.Stamp.Add(ahead)
			}
			switch {
			case step == 1:
				e.Commands = append(e.Commands, &command.RaiseVersion{To: uint32(rules.Newest)})
			case step == resetAt:
				e.Commands = append(e.Commands, padding(record.MaxControlPage-random.IntN(60))...)
				e.Commands = append(e.Commands, &command.ResetClock{Order: 1, To: truth})
			case step > resetAt+1 && step%4 == 0:
				e.Commands = append(e.Commands, &command.ResetClock{})
			}
			results, _ := apply(t, s.Machine, s.State, e)
			recount(t, s.State, e)
			learn(results)
			s.Index = e.Index
			latest = max(latest, truth)
		}
		s.want("under way", s.page(), false)
		s.wantNoWaitBeyond(latest.Add(ahead / 2))
	}
}

// trafficOfSeed returns the traffic of destinations for an even seed, and that of streams for an odd one.
func trafficOfSeed(t fataler, seed uint64, s *shardtest.Shard) func() (*command.Entry, func([]command.Result)) {
	random := rand.New(rand.NewPCG(seed, 4))
	messages, streams := shardtest.NewTraffic(random), shardtest.NewStreamTraffic(random)
	messages.RaiseAt = 1
	messages.Recovers = true
	messages.Cleanup = seed%4 == 0
	messages.MaxMessages = 60
	streams.Wild = true
	return func() (*command.Entry, func([]command.Result)) {
		if seed%2 == 0 {
			e, err := messages.Next(s.State)
			noError(t, err)
			return e, func([]command.Result) {}
		}
		e, err := streams.Next(s)
		noError(t, err)
		return e, func(results []command.Result) { streams.Learn(e, results) }
	}
}

// padding makes n messages whose keys come first, so that a page ends among the records of the traffic.
func padding(n int) []command.Command {
	commands := []command.Command{&command.InstallDestination{Destination: shardtest.Destination("padding")}}
	s := shardtest.NewShard()
	s.Now = 0
	for range n {
		commands = append(commands, s.Submit("padding", ""))
	}
	return commands
}

func (s aheadShard) wantNoWaitBeyond(limit policy.Time) {
	check := func(what any, times ...policy.Time) {
		if at := slices.Max(times); at > limit && at < policy.MaxTime {
			s.t.Fatalf("%+v waits for the false time: %v", what, times)
		}
	}
	lanes, err := query.ScanLanes(s.State, 0, 1000)
	noError(s.t, err)
	for _, l := range lanes {
		check(l, l.HealthDue, l.Health.From, l.Health.Until)
		for _, target := range l.Targets {
			check(target, target.ChangedAt, target.Circuit.OpenUntil, target.Circuit.TrialDeadline)
			for queue := range record.TargetID(3) {
				due, err := query.ScanDue(s.State, l.ID, target.ID|queue<<30, nil, 1000)
				noError(s.t, err)
				for _, item := range due {
					check(item, item.Due)
				}
			}
		}
	}
	deadlines, err := query.ScanDeadlines(s.State, policy.MaxTime, 10_000)
	noError(s.t, err)
	for _, item := range deadlines {
		check(item, item.At)
	}
	open, err := query.ScanOpenAttempts(s.State, nil, 1000)
	noError(s.t, err)
	for _, item := range open {
		check(item, item.Deadline)
	}
	noError(s.t, query.ScanAllCursors(s.State, func(c *record.Cursor) (bool, error) {
		check(c, c.OwnedUntil, c.Seeking, c.Added)
		return true, nil
	}))
}
