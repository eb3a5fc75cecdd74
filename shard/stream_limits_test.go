package shard_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/lane"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/storage"
	"github.com/sealane/sealane/test/support/shardtest"
)

// escaped is the attribute that grows most in an export.
var escaped = stream.Attribute{Name: "a", Value: strings.Repeat("\x01", record.MaxAttributeBytes-1)}

func TestLargestLeaseFits(t *testing.T) {
	exporter := shardtest.Destination("e")
	exporter.ExportTo = "d"
	s := newStreamShard(t, workerGroup(), exporter)
	for range 200 {
		c := s.Submit("e", "x")
		c.Attributes = []record.Attribute{record.Attribute(escaped)}
		s.must(c)
	}
	publish := shardtest.Publish(orders, strings.Repeat("x", record.MaxPayloadBytes))
	s.must(publish)
	s.must(publish)
	lease := &command.Lease{Part: workers, Count: 2, MaxBytes: 1 << 30}
	s.must(lease, s.operation(record.ActionCloseLane, "e"))
	if r := s.run(lease, lease); len(r[0].Stream.Leases) < record.MaxPayloadBytes || r[1].Stream.Available == 0 {
		t.Error("the first lease should get one entry, and the second should say that one is left")
	}
}

func TestLeaseThatExportsFits(t *testing.T) {
	group := workerGroup()
	group.ExportTo, group.Retry.Lifetime = "d", time.Minute
	s := newStreamShard(t, group)
	c := shardtest.Publish(orders, "x")
	c.Entry.Attributes = []stream.Attribute{escaped}
	s.must(slices.Repeat([]command.Command{c}, 200)...)
	leased := s.lease(200)
	s.Advance(group.Timeout)
	for _, l := range leased {
		s.must(&command.Expire{ID: l.Receipt.ID, Generation: 1})
	}
	s.Advance(time.Hour)
	if s.lease(200); s.written > storage.MaxBatchBytes/4 || s.written < record.MaxAttributeBytes {
		t.Errorf("giving up on overdue messages writes %d bytes", s.written)
	}
}

func TestRecallsFit(t *testing.T) {
	group := workerGroup()
	group.Limits.MaxInFlight = 5000
	s := newStreamShard(t, group)
	var recalls []command.Command
	for n := range byte(5) {
		s.must(slices.Repeat([]command.Command{shardtest.Publish(orders, "")}, stream.MaxCount)...)
		c := &command.Lease{Part: workers, Count: stream.MaxCount, MaxBytes: 1 << 30, Token: record.Token{n}}
		s.must(c)
		c.Recall, recalls = true, append(recalls, c)
	}
	until := s.Now.Add(group.Timeout)
	s.Advance(time.Second)
	leased, err := command.DecodeLeases(s.must(recalls...).Stream.Leases, record.Token{})
	if err != nil || len(leased) != stream.MaxCount || leased[len(leased)-1].Deadline != until {
		t.Errorf("past the budget, a recall should return its leases unchanged: %d, %v", len(leased), err)
	}
}

// TestDeletingManyGroupsFits checks that a page writes a bounded number of lanes, and that all are emptied in the end.
func TestDeletingManyGroupsFits(t *testing.T) {
	const groups = 12
	s := newStreamShard(t, shardtest.Stream("wide:", stream.Stream{Shards: slices.Repeat([]uint16{shardtest.ShardNumber}, stream.MaxPartitions)}))
	for _, key := range []string{"a", "a", "a", "", ""} {
		c := shardtest.Publish(shardtest.Part("wide:", 0), "x")
		c.Entry.OrderingKey = key
		s.must(c)
	}
	for n := range groups {
		d := shardtest.Subscription(fmt.Sprint("wide:g", n), stream.Subscription{Type: stream.Group}, 3)
		if n%2 == 0 {
			d.Uncertainty = policy.Uncertainty{}
		}
		s.install(d)
		s.must(&command.Lease{Part: shardtest.Part(d.Name, 0), Count: 5, MaxBytes: 1 << 20})
	}
	c := s.operation(record.ActionCloseLane, "wide:")
	c.Max, c.Actor, c.Reason = 3, strings.Repeat("a", record.MaxDetailBytes), strings.Repeat("r", record.MaxDetailBytes)
	for done := false; !done; c.Step++ {
		if done = s.must(c).Operation.Done; s.written > record.MaxControlPage<<10 || c.Step > 200 {
			t.Fatalf("page %d writes %d bytes", c.Step, s.written)
		}
	}
	all, err := query.ScanLanes(s.State, 0, groups*stream.MaxPartitions)
	noError(t, err)
	for _, l := range all {
		if l.Gate != lane.GateClosed || l.Counts.Pending() > 0 {
			t.Fatalf("left: %+v", l)
		}
	}
	s.recount()
}

func TestLongTextsInStreamCommands(t *testing.T) {
	long := strings.Repeat("x", 2*storage.MaxKeyBytes)
	s := everyStreamKey(t)
	for _, p := range []record.Part{{Namespace: long, Key: orders.Key}, shardtest.Part(long+":", 0), shardtest.Part(orders.Key+long, 0)} {
		for i, r := range s.run(
			&command.Publish{Part: p}, &command.Lease{Part: p}, &command.Own{Part: p}, &command.Relay{Part: p, Destination: "d"},
			&command.SaveRelay{Part: p}, &command.TrimEntries{Part: p}, &command.NoteConsumers{Part: p},
			&command.Publish{Part: orders, Entry: record.StreamEntry{IdempotencyKey: long}}, &command.Relay{Part: hooks, Destination: long},
			&command.Relay{Part: hooks, Destination: "d", Entries: []record.StreamEntry{{Offset: 9, OrderingKey: long}}},
		) {
			if r.Rejected == nil {
				t.Errorf("command %d was accepted", i)
			}
		}
	}
	s.must(&command.Lease{Part: workers, Consumer: long, Count: 1}, &command.TrimEntries{Part: orders, Revision: 3, Overtake: long},
		&command.SaveRelay{Part: orders, Term: 1, Cursors: []command.RelayProgress{{Key: orders.Key + long}, {Key: hooks.Key, Blocked: long}}})
	if s.recount(); s.written > len(long) {
		t.Errorf("%d bytes were stored", s.written)
	}
}

func TestPublishesCountTheLabelsOfOlderEntries(t *testing.T) {
	s := newStreamShard(t)
	s.publishMany(100, 1, func(_ int, e *record.StreamEntry) {
		e.Attributes = []stream.Attribute{{Name: "id", Value: strings.Repeat("x", 990)}}
	})
	s.must(&command.RaiseVersion{To: 10})
	for _, want := range []uint64{64_000, 100_000, 100_000} {
		s.must(shardtest.Publish(orders, "x"))
		s.recount()
		if p, err := query.GetPartition(s.State, orders); err != nil || p.LabelBytes != want {
			t.Fatalf("%+v, %v; want %d bytes of labels", p, err, want)
		}
	}
}
