package replication

import (
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/sealane/sealane/test/support/testscale"
	"github.com/sealane/sealane/test/support/testwait"
)

// TestElectionTimes measures the numbers behind the timings in options.go: how long a group accepts no proposals after
// its leader vanishes silently, as in a crash or a partition. Messages take 1 ms each way, and log writes take no time.
// Under load one follower is behind the other, so the first to time out may be the one whose log is too short. The goal of accepting again within 5 s must leave
// time for the layers above.
func TestElectionTimes(t *testing.T) {
	testscale.Check(t)
	for _, c := range []struct {
		name    string
		rounds  int
		workers int
		settle  time.Duration
		usual   time.Duration // bound for nine of ten
	}{
		{"idle", 40, 0, time.Second, electionTimeout + 2*electionStagger},
		{"under load", 16, 4, time.Second, electionTimeout + 2*electionStagger + preVoteRetryDelay},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				took := electionTimes(t, c.rounds, c.workers, c.settle)
				usual, worst := took[len(took)*9/10], took[len(took)-1]
				t.Logf("without a leader: median %v, 90 %% %v, worst %v", took[len(took)/2], usual, worst)
				if usual > c.usual || worst > 3*time.Second {
					t.Errorf("90 %% %v, want at most %v; worst %v, want at most 3s", usual, c.usual, worst)
				}
			})
		})
	}
}

// Both followers may notice a silent leader at the same moment, in spite of their ranks.
func TestFollowersThatNoticeTogetherDoNotSplitTheVote(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newSlowCluster(t, time.Millisecond)
		old := c.leader(t, -1)
		<-time.After(2*electionTimeout + Beat/2)
		c.cutOff(old)
		followers := []*instance{c.replicas[(old+1)%3].group.current(), c.replicas[(old+2)%3].group.current()}
		heard := slices.MaxFunc([]time.Time{followers[0].LastContact(), followers[1].LastContact()}, time.Time.Compare)
		<-time.After(time.Until(heard.Add(electionTimeout)))
		began := time.Now()
		for _, r := range followers {
			noError(t, fireHeartbeatTimer(r.Raft))
		}
		c.leader(t, old)
		if took := time.Since(began); took > preVoteRetryDelay {
			t.Errorf("the election took %v, want at most %v", took, preVoteRetryDelay)
		}
	})
}

// electionTimes cuts off one leader after the other, each after it has led for at least settle, and returns the gaps
// sorted by length.
func electionTimes(t *testing.T, rounds, workers int, settle time.Duration) []time.Duration {
	t.Helper()
	c := newUnevenCluster(t, time.Millisecond, time.Duration(min(workers, 1))*3*time.Millisecond)
	load := c.loadEvery(t, workers, 3*time.Millisecond)
	var took []time.Duration
	for round := range rounds {
		c.leader(t, -1)
		<-time.After(time.Duration(round*137%1000)*time.Millisecond + settle) // at any phase of the timers
		old := c.leader(t, -1)
		c.cutOff(old)
		began := time.Now()
		fresh := c.leader(t, old)
		do(t, c.replicas[fresh].group, "x")
		took = append(took, time.Since(began))
		c.connect(old)
		c.caughtUp(t, old)
	}
	acked := load.stop()
	c.same(t, c.leader(t, -1), acked)
	slices.Sort(took)
	return took
}

// newSlowCluster is newCluster with a message delay in each direction.
func newSlowCluster(t *testing.T, latency time.Duration) *cluster {
	t.Helper()
	return newUnevenCluster(t, latency, 0)
}

// newUnevenCluster makes messages to the last replica take longer.
func newUnevenCluster(t *testing.T, latency, more time.Duration) *cluster {
	t.Helper()
	return newClusterWith(t, 3, 3, func(c *cluster) {
		for _, r := range c.replicas {
			r.transport.setHook(func(_ string, to raft.ServerID, call func() error) error {
				there := latency
				if string(to) == c.replicas[2].id {
					there += more
				}
				<-time.After(there)
				err := call()
				<-time.After(latency)
				return err
			})
		}
	})
}

// Within a group each voter has a different rank, and across the groups each voter has every rank.
func TestRanks(t *testing.T) {
	voters := []string{rid("n3"), rid("n1"), rid("n4")}
	last := map[string]int{}
	for group := range uint32(6) {
		taken := map[int]bool{}
		for _, id := range voters {
			rank, ok := rankOf(slices.Clone(voters), id, group)
			if !ok || taken[rank] || rank < 0 || rank >= len(voters) {
				t.Fatalf("group %d: %s has rank %d, %v", group, id, rank, ok)
			}
			taken[rank] = true
			if rank == len(voters)-1 {
				last[id]++
			}
		}
	}
	for _, id := range voters {
		if last[id] != 2 {
			t.Errorf("%s is last in %d of 6 groups, want 2", id, last[id])
		}
	}
	if _, ok := rankOf(voters, rid("n2"), 0); ok {
		t.Error("a learner has a rank")
	}
}

// A follower that was cut off from a live leader must not depose it on returning, however often it timed out meanwhile.
func TestFollowerThatLooksInVain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		leader := c.leader(t, -1)
		term := c.replicas[leader].group.Status().Term
		away := (leader + 1) % 3
		for range 5 {
			c.cutOff(away)
			<-time.After(3 * electionTimeout)
			c.connect(away)
			do(t, c.replicas[leader].group, "x")
			c.caughtUp(t, away)
		}
		if st := c.replicas[leader].group.Status(); st.Term != term || !st.Ready {
			t.Fatalf("term %d, then %+v", term, st)
		}
		if c.replicas[away].group.Status().Elections == 0 {
			t.Fatal("the follower never stood for election: the test shows nothing")
		}
	})
}

func TestStatusNamesTheLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		leader := c.leader(t, -1)
		follower := c.replicas[(leader+1)%3].group
		testwait.Until(t, "the follower to hear the leader", func() bool { return follower.Status().LeaderID != "" })
		st := follower.Status()
		node, _, _ := SplitReplicaID(st.LeaderID)
		if st.LeaderID != c.replicas[leader].id || c.replicas[leader].group.LeaderNode() != node || node == "" {
			t.Fatalf("leader %q on node %q", st.LeaderID, node)
		}
		age := time.Since(st.LastContact)
		if age < 0 || age > time.Second || st.LeaderChanges == 0 || !st.Voter || st.Voters != 3 {
			t.Fatalf("last contact %v ago, %+v", age, st)
		}
	})
}

// A leader sends its heartbeats at the beats and at no other time, and a follower that does not answer delays none to the other.
func TestHeartbeatsAtBeats(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		type heartbeat struct {
			to raft.ServerID
			at time.Time
		}
		sent := make(chan heartbeat, 1000)
		c := newClusterWith(t, 3, 3, func(c *cluster) {
			for _, r := range c.replicas {
				r.transport.setHook(func(kind string, to raft.ServerID, call func() error) error {
					if kind == "heartbeat" {
						sent <- heartbeat{to, time.Now()}
					}
					return call()
				})
			}
		})
		during := func(d time.Duration) (got []heartbeat) {
			for len(sent) > 0 {
				<-sent
			}
			<-time.After(d)
			for len(sent) > 0 {
				got = append(got, <-sent)
			}
			return got
		}
		leader := c.leader(t, -1)
		<-time.After(2 * Beat)
		const beats = 50
		got := during(beats * Beat)
		if len(got) < 2*(beats-1) || len(got) > 2*(beats+1) {
			t.Errorf("%d heartbeats to two followers in %d beats", len(got), beats)
		}
		for _, h := range got {
			if late := time.Duration(h.at.UnixNano()) % Beat; late > time.Millisecond {
				t.Fatalf("a heartbeat %v after a beat", late)
			}
		}
		away, follower := (leader+1)%3, (leader+2)%3
		c.cutOff(away)
		<-time.After(2 * time.Second)
		last := time.Now()
		for _, h := range during(2 * time.Second) {
			if string(h.to) != c.replicas[follower].id {
				continue
			}
			if pause := h.at.Sub(last); pause > Beat {
				t.Errorf("%v between two heartbeats to a follower that answers", pause)
			}
			last = h.at
		}
		c.connect(away)
		c.caughtUp(t, away)
	})
}

// A leader that lost its followers stands again soon, since it may be the only one that can win. Raft would wait for up to two
// timeouts.
func TestDeposedLeaderStandsAgain(t *testing.T) {
	skipIfShort(t)
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		for range 10 {
			leader := c.leader(t, -1)
			<-time.After(2 * time.Second) // a follower that was away may be tried in vain for a while
			g := c.replicas[leader].group
			before := g.Status().Elections
			for i := range c.replicas {
				c.cutOff(i)
			}
			began := time.Now()
			testwait.Until(t, "the old leader to stand", func() bool { return g.Status().Elections > before })
			if took := time.Since(began); took > 2*electionTimeout+Beat+3*electionStagger {
				t.Errorf("it stood after %v", took)
			}
			for i := range c.replicas {
				c.connect(i)
			}
		}
	})
}

// A short stall of the leader's process, or of both followers' disks, does not cost the leadership, wherever in a beat
// it falls.
func TestShortPauseKeepsTheLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const pause = 1500 * time.Millisecond
		var until atomic.Int64
		c := newClusterWith(t, 3, 3, func(c *cluster) {
			for _, r := range c.replicas {
				r.transport.setHook(func(_ string, _ raft.ServerID, call func() error) error {
					<-time.After(time.Millisecond)
					if d := time.Until(time.Unix(0, until.Load())); d > 0 {
						<-time.After(d)
					}
					return call()
				})
			}
		})
		leader := c.leader(t, -1)
		before := c.replicas[leader].group.Status().Term
		for i := range 20 {
			<-time.After(3*time.Second + time.Duration(i)*Beat/20)
			until.Store(time.Now().Add(pause).UnixNano())
		}
		<-time.After(time.Second)
		if after := c.replicas[leader].group.Status().Term; after != before {
			t.Errorf("pauses of %v cost the leadership: term %d, then %d", pause, before, after)
		}
	})
}
