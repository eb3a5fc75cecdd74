package shard_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/check"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/test/support/shardtest"
)

// bothPayloads runs a test with a payload that fits into a record, and with one that has a record of its own.
func bothPayloads(t *testing.T, test func(t *testing.T, payload string)) {
	t.Run("small", func(t *testing.T) { test(t, "moved") })
	t.Run("large", func(t *testing.T) { test(t, "moved"+strings.Repeat(".", 2000)) })
}

// movePayload publishes an event, and trims its entry while all its messages wait.
func (s *endpointShard) movePayload(payload string) []*query.MessageView {
	s.t.Helper()
	s.must(paidEvent(payload), shardtest.Publish(orders, "newest"))
	s.must(s.relays()...)
	s.wantCopies("moved", payload, 1)
	s.wantMoved(1)
	return s.messages()
}

func (s *streamShard) wantMoved(want uint64) {
	s.t.Helper()
	p, err := query.GetPartition(s.State, orders)
	noError(s.t, err)
	if p.Moved != want || p.Retained != 0 {
		s.t.Fatalf("%d moved payloads and %d retained entries, want %d and 0", p.Moved, p.Retained, want)
	}
}

func (s *streamShard) wantPayload(id record.MessageID, want string) {
	s.t.Helper()
	v, err := query.GetMessage(s.State, id, true)
	noError(s.t, err)
	if string(v.Payload) != want {
		s.t.Fatalf("%s has the payload %.20q, want %.20q", id, v.Payload, want)
	}
}

func (s *streamShard) onMessage(a record.ControlAction, id record.MessageID) *record.OperationRecord {
	op := s.operation(a, "")
	op.AllowDuplicate = true
	op.Selection.Messages = []record.MessageID{id}
	return s.finish(op)
}

func (s *streamShard) dropPayloads(l record.LaneID) {
	s.Advance(time.Second)
	s.must(&command.DropPayloads{Lane: l, Before: s.Now, Max: 10})
}

func (s *streamShard) deleteOrders() {
	deleted := shardtest.Stream(orders.Key, stream.Stream{})
	deleted.Version = 9
	deleted.Deleted = true
	s.install(deleted)
}

func TestMovedPayloadEndsWithItsLastMessage(t *testing.T) {
	ends := map[string]func(s *endpointShard, m *record.Message){
		"payload retention": func(s *endpointShard, m *record.Message) { s.dropPayloads(m.Lane) },
		"purge":             func(s *endpointShard, m *record.Message) { s.onMessage(record.ActionPurge, m.ID) },
		"retention": func(s *endpointShard, m *record.Message) {
			s.must(&command.Trim{Lane: m.Lane, State: record.StateDelivered, Before: s.Now, Max: 10})
		},
	}
	bothPayloads(t, func(t *testing.T, payload string) {
		for name, end := range ends {
			s := newEndpointShard(t, 3, true)
			all := s.movePayload(payload)
			s.restore(s.Shard, 0)
			s.deleteOrders()
			s.install(shardtest.Stream(stream.Key("orders", 2), stream.Stream{}))
			for _, v := range all {
				s.wantCopies(name, payload, 1)
				s.wantPayload(v.Message.ID, payload)
				s.attempt(v.Message, policy.Published, policy.OK)
				end(s, v.Message)
			}
			s.wantCopies(name, payload, 0)
			s.wantMoved(0)
		}
	})
}

func TestErasureAndDeletionReachAMovedPayload(t *testing.T) {
	bothPayloads(t, func(t *testing.T, payload string) {
		s := newEndpointShard(t, 3, true)
		s.movePayload(payload)
		deleted := s.Clone()
		erasure := s.erasure(1)
		erasure.Max = 1
		s.finish(erasure)
		s.wantCopies("erased", payload, 0)

		deleteNamespace(t, deleted, "default", 1)
		wantOnlyOwnRecords(t, deleted)
	})
}

func TestPurgeCountsAPayloadThatOtherMessagesKeep(t *testing.T) {
	s := newEndpointShard(t, 2, true)
	for i, v := range s.movePayload("moved") {
		s.attempt(v.Message, policy.Published, policy.OK)
		if left := s.onMessage(record.ActionPurge, v.Message.ID).LeftInStreams; left != uint64(1-i) {
			t.Errorf("purge %d leaves %d payloads, want %d", i+1, left, 1-i)
		}
	}
}

// Abandoning the export removes the payload of a delivered replay, and then the message itself is erased or removed.
func TestAbandonedExportLowersTheCountOnce(t *testing.T) {
	s := newEndpointShard(t, 2, true)
	exporting := shardtest.Destination("e0")
	exporting.Version = 2
	exporting.ExportTo = "d"
	s.install(exporting)
	m := s.movePayload("moved")[0].Message
	s.attempt(m, policy.NotPublished, policy.MessagePermanent)
	s.onMessage(record.ActionReplay, m.ID)
	m.Current++
	s.attempt(m, policy.Published, policy.OK)
	s.dropPayloads(m.Lane)
	s.wantPayload(m.ID, "moved")

	deleteNamespace(t, s.Clone(), "default", 1)
	erasure := s.erasure(1)
	erasure.Max = 1
	for done := false; !done; erasure.Step++ {
		done = s.must(erasure).Operation.Done
		s.recount()
	}
}

func TestGroupsShareAMovedPayload(t *testing.T) {
	bothPayloads(t, func(t *testing.T, payload string) {
		s := newEndpointShard(t, 0, true)
		var groups []record.Part
		for _, name := range []string{"acks", "discards"} {
			spec := stream.Subscription{Type: stream.Group, Discard: true, PayloadRetention: new(time.Duration(0))}
			s.install(shardtest.Subscription(orders.Key+name, spec, 3))
			groups = append(groups, shardtest.Part(orders.Key+name, 0))
		}
		s.must(shardtest.Publish(orders, payload))
		var leases []command.Leased
		for _, group := range groups {
			r := s.must(&command.Lease{Part: group, Count: 1, MaxBytes: 1 << 20})
			leased, err := command.DecodeLeases(r.Stream.Leases, record.Token{})
			noError(t, err)
			leases = append(leases, leased...)
		}
		aging := shardtest.Stream(orders.Key, stream.Stream{MaxAge: time.Second})
		aging.Version = 3
		s.install(aging)
		s.Advance(2 * query.RetentionGrace)
		s.wantCopies("leased", payload, 1)
		s.Advance(2 * time.Minute)
		s.wantCopies("the rows are expanded", payload, 1)
		s.wantMoved(1)

		s.answer(groups[1], command.VerdictPermanent, leases[1])
		s.answer(groups[0], command.VerdictAck, leases[0])
		s.wantPayload(leases[0].Receipt.ID, payload)
		for _, v := range s.messages() {
			s.dropPayloads(v.Message.Lane)
		}
		s.wantCopies("settled", payload, 0)
	})
}

// Version 10 stops copying when a log entry is full, so it can leave an entry of which only some messages have copies.
func TestRaiseMovesWhatVersion10Retained(t *testing.T) {
	s := newEndpointShardAt(t, 10, 6, true)
	first, second := strings.Repeat("1", 1<<20), strings.Repeat("2", 1<<20)
	s.must(paidEvent(first), paidEvent(second), shardtest.Publish(orders, "newest"))
	s.must(s.relays()...)
	s.trim()
	s.Advance(2 * endpointRetention)
	s.trim()

	s.must(&command.RaiseVersion{To: uint32(rules.Newest)})
	s.wantCopies("three messages have copies", first, 4)
	s.wantCopies("no message has a copy", second, 1)
	s.wantMoved(2)
	for _, v := range s.messages() {
		s.wantPayload(v.Message.ID, []string{first, second}[v.Message.Source.Entry.Offset-1])
		s.attempt(v.Message, policy.Published, policy.OK)
		s.onMessage(record.ActionPurge, v.Message.ID)
	}
	s.wantCopies("purged", first, 0)
	s.wantCopies("purged", second, 0)
}

func TestMovingManyPayloadsTakesPages(t *testing.T) {
	const endpoints, events = 9, 600
	s := newEndpointShard(t, endpoints, true)
	s.checksRemovals = false
	for range events / 200 {
		s.must(slices.Repeat([]command.Command{paidEvent("x")}, 200)...)
		for _, relay := range s.relays() {
			s.must(relay)
		}
	}
	s.must(shardtest.Publish(orders, "newest"))
	s.must(s.relays()...)
	pages := 0
	for s.trim() {
		pages++
		s.recount()
	}
	s.wantMoved(events)
	if pages < 3 {
		t.Errorf("%d messages were counted in %d pages, the trim included", endpoints*events, pages)
	}
}

func TestCheckRecountsMovedPayloads(t *testing.T) {
	bothPayloads(t, func(t *testing.T, payload string) {
		s := newEndpointShard(t, 2, true)
		s.movePayload(payload)
		p, err := query.GetPartition(s.State, orders)
		noError(t, err)
		moved, err := record.GetMovedPayload(s.State, p, 1)
		noError(t, err)
		key := record.KeyInPartition(p, nil, record.KeyMovedPayload).U64(1)
		for moved.Sharers = range uint64(4) {
			damaged := s.State.Clone()
			noError(t, damaged.Set(key, record.EncodeMovedPayload(nil, moved)))
			problems, err := check.Check(damaged)
			if err != nil || (len(problems) == 0) != (moved.Sharers == 2) {
				t.Errorf("a count of %d for 2 messages: %q, %v", moved.Sharers, problems, err)
			}
		}
		noError(t, s.State.Delete(key))
		if problems, _ := check.Check(s.State); !strings.Contains(fmt.Sprint(problems), "moved payload entry") {
			t.Errorf("without the count: %q", problems)
		}
	})
}
