package shard_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/test/support/shardtest"
)

func subscription(name string, s stream.Subscription) record.Destination {
	return shardtest.Subscription(orders.Key+name, s, 3)
}

func plainGroup(name string) record.Destination {
	return subscription(name, stream.Subscription{Type: stream.Group})
}

func deleted(d record.Destination) record.Destination {
	d.Deleted = true
	return nextVersion(d)
}

// retaining is a shard whose stream and subscriptions have outlasted their grace.
func retaining(t *testing.T, of stream.Stream, subscriptions ...record.Destination) *streamShard {
	s := newestShard(t, append(subscriptions, nextVersion(shardtest.Stream(orders.Key, of)))...)
	s.Advance(query.RetentionGrace)
	return s
}

func (s *streamShard) partition() *record.Partition {
	p, err := query.OpenPartition(s.State, orders)
	noError(s.t, err)
	return p
}

func (s *streamShard) plan() query.TrimPlan {
	plan, err := query.PlanTrim(s.State, s.partition(), s.Now, record.MaxTrim)
	noError(s.t, err)
	return plan
}

// kept lets time pass, trims all that may go, and returns the length of the stream and its count of unread losses.
func (s *streamShard) kept(after time.Duration) string {
	for s.Advance(after); s.trim(); {
	}
	p := s.partition()
	return fmt.Sprintf("%d kept, %d dropped", p.Head-p.Trimmed, p.DroppedUnread)
}

func TestCapOfANewSubscriptionWaits(t *testing.T) {
	capped := subscription("first", stream.Subscription{Type: stream.Group, Maxlen: 100})
	s := retaining(t, streamDefaults)
	s.must(keyed("", 3000)...)
	s.install(capped)
	ends := s.Now.Add(query.RetentionGrace)
	wantText(t, "before the second group", s.kept(1500*time.Millisecond), "3000 kept, 0 dropped")
	wantText(t, "the leader wakes", s.plan().Wake, fmt.Sprint(ends))

	alone := &streamShard{Shard: s.Clone(), t: t}
	wantText(t, "if it stays alone", alone.kept(query.RetentionGrace), "100 kept, 2900 dropped")
	s.install(workerGroup())
	wantText(t, "with the second", s.kept(time.Hour), "3000 kept, 0 dropped")
}

func TestDeletedSubscriptionCountsForAMinute(t *testing.T) {
	of := stream.Stream{Maxlen: new(uint64(10))}
	for _, gone := range []record.Destination{plainGroup("other"), pushToD(), subscription("view", stream.Subscription{Type: stream.EventStore})} {
		s := retaining(t, of, workerGroup(), gone)
		s.must(keyed("", 100)...)
		s.handle(40)
		s.install(deleted(gone))
		wantText(t, gone.Name, s.kept(query.RetentionGrace-1), "100 kept, 0 dropped")
		wantText(t, gone.Name, s.kept(1), "10 kept, 50 dropped")
		s.recount()
	}
}

func TestRemadeGroupFindsWhatWasPending(t *testing.T) {
	s := retaining(t, stream.Stream{Maxlen: new(uint64(10))}, workerGroup(), plainGroup("other"))
	s.must(keyed("", 100)...)
	skip := s.seekTo("end")
	skip.Selection.Destination = orders.Key + "other"
	s.must(skip)
	leased := s.lease(100)
	s.settle(command.VerdictAck, append(leased[:20:20], leased[21:]...)...)
	s.install(deleted(workerGroup()))
	for c := s.operation(record.ActionCloseLane, workers.Key); !s.must(c).Operation.Done; c.Step++ {
	}
	wantText(t, "from the pending entry on", s.kept(time.Second), "80 kept, 0 dropped")
	wantText(t, "after the grace", s.kept(query.RetentionGrace), "10 kept, 0 dropped")
}

func TestChurnOfSubscriptionsDoesNotStopRetention(t *testing.T) {
	s := retaining(t, stream.Stream{Maxlen: new(uint64(10))})
	for i := range 300 {
		brief := subscription(fmt.Sprint("s", i), stream.Subscription{Type: stream.Push, Destination: "d", Start: stream.Start{At: policy.MaxTime}})
		s.install(brief, deleted(brief))
		s.must(keyed("", 1)...)
		s.kept(time.Second)
	}
	if p := s.partition(); p.Head-p.Trimmed < 59 || p.Head-p.Trimmed > 70 {
		t.Errorf("%d entries are kept, at one a second", p.Head-p.Trimmed)
	}
}

// typed makes n publishes, of which every tenth has the event type "rare".
func typed(n int) []command.Command {
	all := keyed("", n)
	for i := 0; i < n; i += 10 {
		all[i].(*command.Publish).Entry.EventType = "rare"
	}
	return all
}

func rare(name string, kind stream.Type) record.Destination {
	return subscription(name, stream.Subscription{Type: kind, Filter: stream.Filter{EventTypes: []string{"rare"}}})
}

func TestOnlySelectedEntriesCountAsDropped(t *testing.T) {
	s := retaining(t, stream.Stream{Maxlen: new(uint64(100))}, rare("workers", stream.Group))
	s.must(typed(1000)...)
	losses, err := s.partition().Losses(s.State, func(string) uint64 { return 900 })
	noError(t, err)
	wantText(t, "foreseen", losses, "[{orders:workers 90 false}]")
	wantText(t, "counted", s.kept(0), "100 kept, 90 dropped")
	wantText(t, "the group goes on", s.handle(1)[0], "901")
}

func TestRetentionByAgeOvertakesEverySubscription(t *testing.T) {
	for _, kind := range []stream.Type{stream.Group, stream.Push, stream.EventStore} {
		s := retaining(t, stream.Stream{MaxAge: time.Hour}, rare("a", kind), rare("b", kind), workerGroup())
		wantText(t, "an empty stream needs no timer", s.plan().Wake, fmt.Sprint(policy.MaxTime))
		s.must(typed(2000)...)
		leased := s.lease(1000)
		s.settle(command.VerdictNack, leased[0])
		s.Advance(time.Minute)
		s.must(typed(10)...)
		wantText(t, "the leader wakes", s.plan().Wake.Sub(s.Now), "59m0s")
		wantText(t, "just before", s.kept(59*time.Minute-1), "2010 kept, 0 dropped")
		wantText(t, "each unread entry once", s.kept(1), "10 kept, 1100 dropped")
		wantText(t, "idle", s.kept(time.Minute), "0 kept, 1110 dropped")
		c, p, err := query.OpenSubscription(s.State, shardtest.Part(orders.Key+"a", 0))
		noError(t, err)
		wantText(t, "position", c.Position(p), "2010")
		wantText(t, "a pending message keeps its payload", string(s.lease(1)[0].Entry.Payload), "x")
		s.recount()
	}
}

func TestTrimSettled(t *testing.T) {
	view := subscription("view", stream.Subscription{Type: stream.EventStore})
	s := retaining(t, stream.Stream{MaxBytes: 10, TrimSettled: true}, workerGroup(), view)
	refused := func(payload, why string, before ...command.Command) {
		t.Helper()
		was := s.partition().Trimmed
		err := s.run(append(before, shardtest.Publish(orders, payload))...)[len(before)].Err()
		if !errors.Is(err, record.ErrStreamFull) || !strings.Contains(err.Error(), why) || s.partition().Trimmed != was {
			t.Fatalf("%v with %d trimmed, want %q with %d", err, s.partition().Trimmed, why, was)
		}
	}
	s.must(keyed("", 10)...)
	s.must(&command.Own{Part: shardtest.Part(view.Name, 0), Claim: true, Offset: 6})
	refused("x", `"workers" has not settled`, &command.Lease{Part: workers, Count: 1, MaxBytes: 1 << 20})
	s.must(s.seekTo("beginning"))
	s.handle(10)
	refused("x", `"workers" has not settled`) // the first lease is still out

	s.install(deleted(workerGroup()))
	for c := s.operation(record.ActionCloseLane, workers.Key); !s.must(c).Operation.Done; c.Step++ {
	}
	refused("x", `"workers" has not settled`)
	s.Advance(query.RetentionGrace)
	refused("1234567", `"view" has not settled`)
	s.must(shardtest.Publish(orders, "1234"), shardtest.Publish(orders, "56"))
	wantText(t, "only what was needed", s.kept(0), "6 kept, 0 dropped")
	s.recount()
}

func TestTrimSettledMakesRoomAmongSmallEntries(t *testing.T) {
	const most = 20_000
	s := retaining(t, stream.Stream{MaxBytes: most, TrimSettled: true})
	for range most / 1000 {
		s.must(keyed("", 1000)...)
	}
	s.must(shardtest.Publish(orders, strings.Repeat("x", most)))
	wantText(t, "after one payload of max_bytes", s.kept(0), "1 kept, 0 dropped")
}
