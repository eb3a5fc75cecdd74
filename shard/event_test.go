package shard_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/test/support/shardtest"
)

func keyedEntry(key, eventType string) *command.Publish {
	c := shardtest.Publish(orders, "x")
	c.Entry.IdempotencyKey, c.Entry.EventType = key, eventType
	return c
}

// relayed publishes entries and relays them to "d". It returns the event ID of the last.
func (s *streamShard) relayed(entries ...*command.Publish) stream.EventID {
	relay := &command.Relay{Part: hooks, Destination: "d"}
	for _, c := range entries {
		r, e := s.must(c), c.Entry
		e.Offset, e.At = r.Stream.Offset, r.At
		relay.Entries = append(relay.Entries, e)
	}
	s.must(relay)
	last := relay.Entries[len(entries)-1]
	return stream.NewEventID("default", orders.Key, stream.EntryID{Offset: last.Offset}, last.At)
}

func (s *streamShard) laneOfD() *record.LaneRecord {
	l, _, err := query.LaneByName(s.State, "default", "d", 0)
	noError(s.t, err)
	return &l
}

func (s *streamShard) withKey(key string) []query.ListItem {
	page, err := query.FindMessages(s.State, s.laneOfD(), query.MessageFilter{IdempotencyKey: key}, nil, 10)
	noError(s.t, err)
	return page.Items
}

func TestPublishersKeyOutlivesItsWindow(t *testing.T) {
	s := newStreamShard(t, pushToD())
	s.relayed(keyedEntry("k", ""))
	same(t, "found at version 8", len(s.withKey("k")), 0)
	s.must(&command.RaiseVersion{To: 9})
	s.Advance(time.Hour)
	same(t, "time of an entry from version 8", s.must(keyedEntry("k", "")).Stream.FirstPublishedAt, shardtest.Start)

	for want := 1; want <= 2; want++ {
		s.Advance(25 * time.Hour)
		s.relayed(keyedEntry("k", ""))
		same(t, "found", len(s.withKey("k")), want)
	}
	s.recount()
	for _, it := range s.withKey("k") {
		s.must(&command.Cancel{ID: it.Ref.ID})
	}
	trim := &command.Trim{Lane: s.laneOfD().ID, State: record.StateCancelled, Before: s.Now, Max: 10}
	s.Advance(8 * 24 * time.Hour)
	same(t, "removed", s.must(trim).Removed, 2)
	s.recount() // which finds an index entry without its message
}

// The figures are those of docs/internals/data.md.
func TestCostOfFindingByKey(t *testing.T) {
	key := strings.Repeat("k", 36)
	cost := func(version uint32, key string) (publish, relay int) {
		s := newStreamShard(t, pushToD())
		s.must(&command.RaiseVersion{To: version})
		s.must(keyedEntry(key, ""))
		publish = s.written
		s.relayed(keyedEntry(strings.ToUpper(key), ""))
		return publish, s.written
	}
	for key, want := range map[string]string{"": "0 0", key: "13 110"} {
		oldPublish, oldRelay := cost(8, key)
		publish, relay := cost(9, key)
		same(t, "bytes added to a publish and to a message", fmt.Sprint(publish-oldPublish, relay-oldRelay), want)
	}
}

func TestFilteredListingsStopAtTheirBudget(t *testing.T) {
	s := newStreamShard(t, pushToD())
	s.must(&command.RaiseVersion{To: 9})
	id := s.relayed(keyedEntry("", "rare"))
	for range 50 {
		s.relayed(keyedEntry("", "common"))
	}
	var pages []string
	for place := []byte{}; place != nil; {
		page, err := query.NewestMessages(s.State, s.laneOfD(), query.MessageFilter{EventType: "rare"}, place, 10, 20)
		noError(t, err)
		pages, place = append(pages, fmt.Sprint(len(page.Items), "/", page.Looked)), page.More
	}
	same(t, "found and read", pages, "[0/20 0/20 1/11]")

	key, err := query.StreamOfEvent(s.State, "default", id)
	noError(t, err)
	page, err := query.EventMessages(s.State, "default", key, id, query.MessageFilter{}, nil, 10, 20)
	noError(t, err)
	same(t, "by event ID", []any{key, len(page.Items), page.Looked}, "[orders: 1 1]")
	key, err = query.StreamOfEvent(s.State, "other", id)
	noError(t, err)
	same(t, "in another namespace", key, "")
}
