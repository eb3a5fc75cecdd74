package shard_test

import (
	"slices"
	"testing"

	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/test/support/shardtest"
)

// newServedEndpoints returns a shard whose publishes serve their endpoints themselves, and the lanes of those.
func newServedEndpoints(t *testing.T, endpoints int) (s *endpointShard, lanes []record.LaneID) {
	s = newEndpointShard(t, endpoints, true)
	s.must(paidEvent("first"))
	s.must(s.relays()...)
	for _, v := range s.messages() {
		lanes = append(lanes, v.Message.Lane)
	}
	return s, lanes
}

func admitPublished(id record.MessageID, lane record.LaneID) *command.Admit {
	return &command.Admit{ID: id, Generation: 1, Attempt: 1, PublishedTo: lane}
}

// admittedIDs returns the messages of the stream that have an attempt, and how many messages there are in all.
func (s *endpointShard) admittedIDs() (admitted []record.MessageID, messages int) {
	s.recount()
	all := s.messages()
	for _, v := range all {
		if len(v.Generations[0].Attempts) > 0 {
			admitted = append(admitted, v.Message.ID)
		}
	}
	return admitted, len(all)
}

func TestAPublishNamesTheMessagesThatItsAdmissionsName(t *testing.T) {
	s, lanes := newServedEndpoints(t, 3)
	first, second, third := s.NextID(), s.NextID(), s.NextID()
	s.must(
		paidEvent("a"), admitPublished(first, lanes[2]), admitPublished(second, lanes[0]),
		paidEvent("b"),
		paidEvent("c"), admitPublished(third, lanes[0]),
	)
	if admitted, messages := s.admittedIDs(); len(admitted) != 3 || messages != 12 {
		t.Fatalf("%d of %d messages are admitted, want 3 of 12", len(admitted), messages)
	}
	for _, want := range []struct {
		id      record.MessageID
		lane    record.LaneID
		payload string
	}{{first, lanes[2], "a"}, {second, lanes[0], "a"}, {third, lanes[0], "c"}} {
		s.wantPayload(want.id, want.payload)
		v, err := query.GetMessage(s.State, want.id, false)
		noError(t, err)
		if v.Message.Lane != want.lane {
			t.Errorf("the message of %q is in lane %d, want %d", want.payload, v.Message.Lane, want.lane)
		}
	}
}

// The leader sends what it has predicted. So an admission must never succeed for any other message.
func TestAWrongPredictionAdmitsNothing(t *testing.T) {
	type prediction struct {
		publish *command.Publish
		admit   *command.Admit
	}
	cases := map[string]struct {
		change   func(*endpointShard, *prediction)
		messages int // that the publish makes
	}{
		"not selected": {func(_ *endpointShard, p *prediction) { p.publish.Entry.EventType = "other" }, 0},
		"ordered":      {func(_ *endpointShard, p *prediction) { p.publish.Entry.OrderingKey = "k" }, 1},
		"another lane": {func(_ *endpointShard, p *prediction) { p.admit.PublishedTo += 100 }, 1},
		"a taken ID":   {func(s *endpointShard, p *prediction) { p.admit.ID = s.messages()[0].Message.ID }, 1},
		"a foreign ID": {func(_ *endpointShard, p *prediction) {
			p.admit.ID = record.NewMessageID(shardtest.Incarnation, shardtest.ShardNumber+1, 1, [10]byte{1})
		}, 1},
		"a repeated publish": {func(s *endpointShard, p *prediction) {
			p.publish.Entry.IdempotencyKey = "once"
			s.must(p.publish)
		}, 0},
	}
	for name, c := range cases {
		s, lanes := newServedEndpoints(t, 1)
		p := &prediction{paidEvent("x"), admitPublished(s.NextID(), lanes[0])}
		c.change(s, p)
		_, before := s.admittedIDs()
		results := s.run(p.publish, p.admit)
		noError(t, results[0].Err())
		admitted, after := s.admittedIDs()
		if results[1].Rejected == nil || len(admitted) > 0 || after-before != c.messages {
			t.Errorf("%s: the admission got %v; %d messages are new and %d admitted", name, results[1].Err(), after-before, len(admitted))
		}
	}
}

func TestOnlyTheAdmissionsDirectlyBehindAPublishCount(t *testing.T) {
	s, lanes := newServedEndpoints(t, 1)
	id := s.NextID()
	results := s.run(paidEvent("a"), s.Submit("d", "between"), admitPublished(id, lanes[0]))
	if admitted, _ := s.admittedIDs(); results[2].Rejected == nil || slices.Contains(admitted, id) {
		t.Errorf("the admission got %v", results[2].Err())
	}
}
