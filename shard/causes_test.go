package shard_test

import (
	"testing"

	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard"
)

func healthShardAt(t *testing.T, version uint32) *healthShard {
	s := newHealthShard(t, nil)
	for v := uint32(10); v <= version; v++ {
		s.must(&shard.RaiseVersion{To: v})
	}
	return s
}

func TestExpiryKeepsTheLanesError(t *testing.T) {
	for version, want := range map[uint32]string{11: "", 12: "TLS: unknown authority"} {
		s := healthShardAt(t, version)
		id := s.accept(0)
		l := s.slot(0)
		s.must(&shard.LaneEvent{
			Lane: l.ID, Target: l.LastTarget(), Event: shard.LaneBlocked, ErrorClass: "TLS", Detail: "unknown authority",
		})
		s.Advance(s.d.Retry.Lifetime + oneDay)
		s.must(&shard.Expire{ID: id, Generation: 1})
		s.send(200)
		s.recount()

		g, err := shard.GetGeneration(s.State, shard.Ref{ID: id, Generation: 1})
		noError(t, err)
		if got := shard.ErrorOf(g); got != want {
			t.Errorf("version %d: got %q, want %q", version, got, want)
		}
	}
}

func TestADeliveryOutlivesItsGeneration(t *testing.T) {
	for version, keeps := range map[uint32]bool{11: false, 12: true} {
		s := healthShardAt(t, version)
		id := s.accept(0)
		s.attempt(id, 200)
		delivered, err := shard.GetGeneration(s.State, shard.Ref{ID: id, Generation: 1})
		noError(t, err)
		s.on(shard.ActionReplay, id, 0)
		s.Advance(oneDay)
		s.must(&shard.Trim{Lane: s.slot(0).ID, State: shard.StateDelivered, Before: s.Now, Max: 10})

		v, err := shard.GetOutline(s.State, id)
		noError(t, err)
		var want policy.Time
		if keeps {
			want = delivered.TerminalAt
		}
		if got := v.Message.Internal.DeliveredAt; got != want {
			t.Errorf("version %d: got %d, want %d", version, got, want)
		}
	}
}
