package peer

import (
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"
)

// A binary that does not know a kind of frame ends the connection, so it must never be sent one.
func TestNoticesAreAskedOnlyOfBinariesThatKnowTheRequest(t *testing.T) {
	for supported, knows := range map[uint32]bool{noticeRequestsFrom - 1: false, noticeRequestsFrom: true} {
		synctest.Test(t, func(t *testing.T) {
			r := newRig(t)
			versions := func(o *Options) {
				o.ApplyVersions = func() ApplyVersions { return ApplyVersions{Supported: supported, Required: 8} }
			}
			leader, follower := r.start("n1", versions).Transport(1), r.start("n2", versions).Transport(1)
			answer(leader, nil)
			answer(follower, nil)
			asked := make(chan noticeRequest, 1)
			leader.OnAskedForNotices(func(from raft.ServerAddress, through uint64) {
				asked <- noticeRequest{RPCHeader: raft.RPCHeader{Addr: []byte(from)}, through: through}
			})
			address := raft.ServerAddress(rid("n2"))
			mustSend(t, leader, "n2", entries("n1", 1, 10))
			if got := leader.CanAskForNotices(address); got != knows {
				t.Errorf("version %d: CanAskForNotices is %t", supported, got)
			}
			must(t, follower.AskForNotices(raft.ServerAddress(rid("n1")), 77))
			if sent := len(asked) > 0; sent != knows {
				t.Fatalf("version %d: the request was sent: %t", supported, sent)
			}
			if !knows {
				return
			}
			if q := <-asked; string(q.Addr) != string(address) || q.through != 77 {
				t.Errorf("%s has asked through index %d", q.Addr, q.through)
			}
		})
	}
}
