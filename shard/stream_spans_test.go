package shard_test

import (
	"fmt"
	"testing"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/test/support/shardtest"
)

// Each change is followed by an event that the lane takes and one that it has not reached, so every change makes a span.
func TestTenThousandChangesKeepTheSpansBounded(t *testing.T) {
	t.Parallel()
	s := newStreamShard(t)
	s.must(&command.RaiseVersion{To: uint32(rules.Newest)})
	var c *record.Cursor
	var p *record.Partition
	var err error
	const changes = 10_000
	for i := range uint64(changes) {
		filter := stream.Filter{None: i%2 == 0, OriginPrefix: fmt.Sprint(i)}
		d := shardtest.Subscription(hooks.Key, stream.Subscription{Type: stream.Push, Destination: "d", Filter: filter}, 0)
		d.Version = i + 1
		s.install(d)
		s.must(shardtest.Publish(orders, fmt.Sprint("taken", i)), shardtest.Publish(orders, fmt.Sprint("held", i)))
		c, p, err = query.OpenSubscription(s.State, hooks)
		noError(t, err)
		s.must(&command.Relay{Part: hooks, Destination: "d", Listed: c.Listed, Offsets: []uint64{p.Head - 1}})
	}
	l, _, err := query.LaneByName(s.State, "default", "d", 0)
	noError(t, err)
	ofCursor, err := record.GetSpans(s.State, record.CursorSpansKey(hooks))
	noError(t, err)
	ofLane, err := record.GetSpans(s.State, record.LaneSpansKey(l.ID, hooks))
	noError(t, err)
	wantText(t, "filters", len(ofCursor.Filters), fmt.Sprint(record.MaxSpans))
	wantText(t, "gaps", len(ofLane.Gaps), fmt.Sprint(record.MaxSpans))
	forgotten := fmt.Sprint(2 * (changes - 1 - record.MaxSpans))
	wantText(t, "the cursor has forgotten", ofCursor.Forgotten, forgotten)
	wantText(t, "the lane has forgotten", ofLane.Forgotten, forgotten)
	fates, err := record.CountKeys(s.State, record.NewKey(record.KeyFate), record.NewKey(record.KeyFate+1), 1)
	noError(t, err)
	wantText(t, "fates of ordinary events", fates, "0")
}

func TestACustomersSkipsDisplaceNoneOfThePlatform(t *testing.T) {
	var s record.Spans
	s.AddSkip(record.RelaySkip{From: 1, Through: 1, OperationID: "platform"}, 0)
	for i := range uint64(2 * record.MaxSpans) {
		if !s.AddSkip(record.RelaySkip{From: i + 2, Through: i + 2, ByCustomer: true}, i+1) {
			t.Fatalf("skip %d was refused", i)
		}
	}
	wantText(t, "skips", len(s.Skips), fmt.Sprint(record.MaxSpans))
	wantText(t, "the oldest", s.Skips[0].OperationID, "platform")
	if s.AddSkip(record.RelaySkip{From: 1, Through: 1 << 20, ByCustomer: true}, 0) {
		t.Error("a skip has displaced one whose entries are still held")
	}
}
