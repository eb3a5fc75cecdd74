package replication

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// countingCluster has three replicas that send single appends, like the production transport, and counts those.
func countingCluster(t *testing.T) (*cluster, *atomic.Int64) {
	var appends atomic.Int64
	return newClusterWith(t, 3, 3, func(c *cluster) {
		for _, r := range c.replicas {
			r.transport.setHook(func(kind string, _ raft.ServerID, call func() error) error {
				if kind == "append" {
					appends.Add(1)
				}
				return call()
			})
		}
	}), &appends
}

func TestFollowersApplyWithoutAnotherWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := countingCluster(t)
		leader := c.replicas[c.leader(t, -1)].group
		first := leader.Applied()
		const writes = 3 * notifyBurst
		for i := range writes {
			do(t, leader, id(i))
			within := notifyAfterBusy
			if i < notifyBurst/2 {
				within = notifyAfterIdle
			}
			ctx, cancel := context.WithTimeout(t.Context(), within+time.Millisecond) // of fake time
			for _, r := range c.replicas {
				if err := r.group.WaitApplied(ctx, leader.Applied()); err != nil {
					t.Fatalf("write %d on %s: %v", i, r.id, err)
				}
			}
			cancel()
		}
		if entries := leader.Status().LastIndex - first; entries != writes {
			t.Errorf("%d entries for %d writes", entries, writes)
		}
	})
}

func TestCommitNoticesAreRare(t *testing.T) {
	skipIfShort(t)
	synctest.Test(t, func(t *testing.T) {
		c, appends := countingCluster(t)
		leader := c.replicas[c.leader(t, -1)].group
		const writes, followers, idle = 1000, 2, time.Minute
		for i := range writes {
			do(t, leader, id(i))
			time.Sleep(3 * time.Millisecond)
		}
		if n := appends.Swap(0); n > followers*writes*110/100 {
			t.Errorf("%d appends for %d writes", n, writes)
		}
		time.Sleep(idle)
		if n := appends.Load(); n > followers*int64(idle/commitTimeout) {
			t.Errorf("%d appends while idle, more than Raft's own", n)
		}
	})
}

// cuttingTransport sends only the first entry of an append, and hands over those without entries.
type cuttingTransport struct {
	raftTransport
	accept  bool
	notices chan raft.AppendEntriesRequest
}

func (c *cuttingTransport) AppendEntries(_ raft.ServerID, _ raft.ServerAddress, in *raft.AppendEntriesRequest,
	out *raft.AppendEntriesResponse) error {
	if len(in.Entries) == 0 {
		c.notices <- *in
		return nil
	}
	in.Entries, out.Success = in.Entries[:1], c.accept
	return nil
}

func TestCommitNoticeCoversOnlyConfirmedEntries(t *testing.T) {
	for _, accept := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			inner := &cuttingTransport{accept: accept, notices: make(chan raft.AppendEntriesRequest, 8)}
			n := newCommitNotifier(inner, func(uint64) uint64 { return 9 })
			in := raft.AppendEntriesRequest{Term: 3, PrevLogEntry: 4, PrevLogTerm: 1, LeaderCommitIndex: 2,
				Entries: []*raft.Log{{Index: 5, Term: 2}, {Index: 6, Term: 3}}}
			noError(t, n.AppendEntries("n2", "n2", &in, &raft.AppendEntriesResponse{}))
			n.advanced()
			time.Sleep(time.Second)
			n.stop()
			if accept {
				if got := <-inner.notices; got.Term != 3 || got.PrevLogEntry != 5 || got.PrevLogTerm != 2 || got.LeaderCommitIndex != 5 {
					t.Errorf("notice %+v", got)
				}
			}
			if len(inner.notices) > 0 {
				t.Errorf("accepted %t: needless notice %+v", accept, <-inner.notices)
			}
		})
	}
}

func TestCommitIndexOfALaterTermIsNotAnnounced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		old := c.leader(t, -1)
		g := c.replicas[old].group
		term := g.Status().Term
		for _, next := range []int{(old + 1) % 3, old} {
			c.leadBy(t, next)
			if commit := g.committedIn(term); commit != 0 {
				t.Errorf("index %d counts as committed in term %d, which is over", commit, term)
			}
		}
	})
}

func TestFollowerWhoseAppendsTimeOutGetsNoneAhead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newCommitNotifier(nil, func(uint64) uint64 { return 0 })
		var f *followerProgress
		respond := func(after time.Duration, err error) {
			in := &raft.AppendEntriesRequest{Term: 1, Entries: []*raft.Log{{Index: 1, Term: 1}}}
			f = n.begin("n2", "n2", in, false)
			n.end(f, in, &raft.AppendEntriesResponse{Success: true}, time.Now().Add(-after), err)
		}
		respond(time.Millisecond, nil)
		respond(20*time.Second, errors.New("timeout"))
		respond(time.Millisecond, nil) // the repetition, whose entries the follower has
		if n.takesEarly(f, 1) {
			t.Error("a follower whose append has just timed out gets appends ahead")
		}
		for range 10 {
			respond(time.Millisecond, nil)
		}
		if !n.takesEarly(f, 1) {
			t.Error("a follower that is quick again gets no appends ahead")
		}
	})
}
