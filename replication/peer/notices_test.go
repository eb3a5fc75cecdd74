package peer

import (
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"
)

func TestAFollowerAsksForNotices(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, "n1", "n2")
		leader, follower := r.nodes["n1"].Transport(1), r.nodes["n2"].Transport(1)
		answer(leader, nil)
		answer(follower, nil)
		asked := make(chan noticeRequest, 1)
		leader.OnAskedForNotices(func(from raft.ServerAddress, through uint64) {
			asked <- noticeRequest{Addr: []byte(from), through: through}
		})
		address := raft.ServerAddress(rid("n2"))
		mustSend(t, leader, "n2", entries("n1", 1, 10))
		if !leader.CanAskForNotices(address) {
			t.Error("a connected follower cannot ask")
		}
		must(t, follower.AskForNotices(raft.ServerAddress(rid("n1")), 77))
		if q := <-asked; string(q.Addr) != string(address) || q.through != 77 {
			t.Errorf("%s has asked through index %d", q.Addr, q.through)
		}
	})
}
