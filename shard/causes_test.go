package shard_test

import (
	"testing"

	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/errortext"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

func healthShardAt(t *testing.T, version uint32) *healthShard {
	s := newHealthShard(t, nil)
	for v := uint32(10); v <= version; v++ {
		s.must(&command.RaiseVersion{To: v})
	}
	return s
}

func TestExpiryKeepsTheLanesError(t *testing.T) {
	for version, want := range map[uint32]string{11: "", 12: "TLS: unknown authority"} {
		s := healthShardAt(t, version)
		id := s.accept(0)
		l := s.slot(0)
		s.must(&command.LaneEvent{
			Lane: l.ID, Target: l.LastTarget(), Event: command.LaneBlocked, ErrorClass: "TLS", Detail: "unknown authority",
		})
		s.Advance(s.d.Retry.Lifetime + oneDay)
		s.must(&command.Expire{ID: id, Generation: 1})
		s.send(200)
		s.recount()

		g, err := query.GetGeneration(s.State, record.Ref{ID: id, Generation: 1})
		noError(t, err)
		if got := errortext.Of(g); got != want {
			t.Errorf("version %d: got %q, want %q", version, got, want)
		}
	}
}

func TestADeliveryOutlivesItsGeneration(t *testing.T) {
	for version, keeps := range map[uint32]bool{11: false, 12: true} {
		s := healthShardAt(t, version)
		id := s.accept(0)
		s.attempt(id, 200)
		delivered, err := query.GetGeneration(s.State, record.Ref{ID: id, Generation: 1})
		noError(t, err)
		s.on(record.ActionReplay, id, 0)
		s.Advance(oneDay)
		s.must(&command.Trim{Lane: s.slot(0).ID, State: record.StateDelivered, Before: s.Now, Max: 10})

		v, err := query.GetOutline(s.State, id)
		noError(t, err)
		var want policy.Time
		if keeps {
			want = delivered.TerminalAt
		}
		if got := v.Message.DeliveredAt; got != want {
			t.Errorf("version %d: got %d, want %d", version, got, want)
		}
	}
}
