package replication

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// entriesAfter reads the rest of a group's log.
func entriesAfter(t *testing.T, g *Group, index uint64) (entries []*raft.Log) {
	t.Helper()
	last, err := g.log.LastIndex()
	noError(t, err)
	for index++; index <= last; index++ {
		e := new(raft.Log)
		noError(t, g.log.GetLog(index, e))
		entries = append(entries, e)
	}
	return entries
}

// A follower has applied and truncated entries, and the leader never got its answer. It catches up without a state.
func TestFollowerAheadOfItsAnswers(t *testing.T) {
	for name, leaderTruncates := range map[string]bool{"the leader sends entries": false, "it offers an older state": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t)
				leader, away, acked := leaveBehind(t, c, 10, 30)
				g, follower := c.replicas[leader].group, c.replicas[away]
				confirmed := follower.group.Status().LastIndex
				entries := entriesAfter(t, g, confirmed)
				if leaderTruncates {
					noError(t, g.ShrinkLog(t.Context(), g.Applied(), false))
				}
				acked = append(acked, doMany(t, g, 30, 40)...)
				entries = append(entries, entriesAfter(t, g, entries[len(entries)-1].Index)...)

				id, term, address := []byte(c.replicas[leader].id), g.Status().Term, follower.transport.LocalAddr()
				unanswered := &raft.AppendEntriesRequest{
					RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: id, Addr: id}, Term: term,
					PrevLogEntry: confirmed, PrevLogTerm: term, Entries: entries, LeaderCommitIndex: g.Applied(),
				}
				_, side := raft.NewInmemTransport("")
				side.Connect(address, follower.transport.InmemTransport)
				noError(t, side.AppendEntries("", address, unanswered, &raft.AppendEntriesResponse{}))
				noError(t, follower.group.WaitApplied(t.Context(), g.Applied()))
				noError(t, follower.group.ShrinkLog(t.Context(), g.Applied(), false))

				acked = append(acked, doMany(t, g, 40, 50)...)
				c.connect(away)
				<-time.After(12 * time.Second) // Raft's longest backoff before it tries again
				c.same(t, leader, acked)
				if n := g.opts.Store.Metrics().Exports; n != 0 {
					t.Errorf("%d states were exported", n)
				}
			})
		})
	}
}
