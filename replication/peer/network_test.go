package peer

import (
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/sealane/sealane/storage"
	"github.com/sealane/sealane/test/support/testwait"
)

// Every kind of request reaches the group it is for, and its answer the caller.
func TestRequestsAndAnswers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, "n1", "n2")
		t1 := r.nodes["n1"].Transport(7)
		there := answer(r.nodes["n2"].Transport(7), nil)
		other := answer(r.nodes["n2"].Transport(8), nil)

		if got := mustSend(t, t1, "n2", heartbeat("n1", 3)); !got.Success || got.Term != 3 {
			t.Fatalf("heartbeat: %+v", got)
		}
		if got := mustSend(t, t1, "n2", entries("n1", 3, 10, 20)); got.LastLog != 2 || string(got.Addr) != rid("nx") {
			t.Fatalf("append: %+v", got)
		}
		if got := mustSend(t, t1, "n2", entries("n1", 3, storage.MaxEntryBytes)); got.LastLog != 1 {
			t.Fatalf("the largest entry: %+v", got)
		}
		to := raft.ServerAddress(rid("n2"))
		var vote raft.RequestVoteResponse
		if err := t1.RequestVote("", to, &raft.RequestVoteRequest{RPCHeader: headerOf("n1"), Term: 4}, &vote); err != nil || !vote.Granted || vote.Term != 4 {
			t.Fatalf("vote: %+v, %v", vote, err)
		}
		var pre raft.RequestPreVoteResponse
		if err := t1.RequestPreVote("", to, &raft.RequestPreVoteRequest{RPCHeader: headerOf("n1"), Term: 5}, &pre); err != nil || !pre.Granted || pre.Term != 5 {
			t.Fatalf("pre-vote: %+v, %v", pre, err)
		}
		if err := t1.TimeoutNow("", to, &raft.TimeoutNowRequest{RPCHeader: headerOf("n1")}, &raft.TimeoutNowResponse{}); err != nil {
			t.Fatalf("transfer: %v", err)
		}
		if n := len(there.seen()); n != 6 {
			t.Fatalf("group 7 saw %d requests, want 6", n)
		}
		if n := len(other.seen()); n != 0 {
			t.Fatalf("group 8 saw %d requests, want none", n)
		}
		if string(t1.DecodePeer(t1.EncodePeer("", to))) != rid("n2") || string(t1.LocalAddr()) != rid("n1") {
			t.Fatal("addresses do not come back")
		}
		if err := check(r.nodes["n1"], "n2"); err != nil {
			t.Fatalf("a registered service: %v", err)
		}
		s := statusOf(t, r.nodes["n1"], "n2")
		if !s.Reachable || s.Peer.Replica != rid("n2") || s.FramesSent < 5 || s.BytesReceived < 5*frameHeader {
			t.Fatalf("status: %+v", s)
		}
	})
}

// Silence of two seconds or more ends a connection. Once the network has healed, traffic flows within a second.
func TestHealedPartitions(t *testing.T) {
	for _, c := range []struct {
		name string
		cut  func(r *rig)
	}{
		{"both ways", func(r *rig) { r.net.Cut(at("n1"), at("n2")) }},
		{"requests only", func(r *rig) { r.net.Hold(at("n1"), at("n2")) }},
		{"answers only", func(r *rig) { r.net.Hold(at("n2"), at("n1")) }},
		{"reset", func(r *rig) { r.net.Break(at("n1"), at("n2")); r.net.Cut(at("n1"), at("n2")) }},
	} {
		for _, length := range []time.Duration{300 * time.Millisecond, 1900 * time.Millisecond, 7 * time.Second, 10 * time.Minute} {
			t.Run(named("%s %v", c.name, length), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					r := newRig(t, "n1", "n2")
					t1 := r.nodes["n1"].Transport(1)
					answer(r.nodes["n2"].Transport(1), nil)
					mustSend(t, t1, "n2", heartbeat("n1", 1))
					c.cut(r)
					healed := time.Now().Add(length)
					failed := 0
					for time.Now().Before(healed) {
						if _, err := send(t1, "n2", heartbeat("n1", 1)); err != nil {
							failed++
						}
						<-time.After(100 * time.Millisecond)
					}
					if length > time.Second && failed == 0 {
						t.Fatal("nothing failed: the cut cuts nothing")
					}
					r.net.Heal()
					healed = time.Now()
					for {
						if _, err := send(t1, "n2", entries("n1", 1, 3)); err == nil {
							break
						}
						if time.Since(healed) > time.Minute {
							t.Fatal("never reached again")
						}
					}
					if took := time.Since(healed); took > 1100*time.Millisecond {
						t.Fatalf("reached again %v after the network was whole", took)
					}
				})
			})
		}
	}
}

// A node that comes back as another process is noticed at once, by both sides, and so is one with another data directory.
func TestRestartedNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		r.start("n1", nil)
		r.start("n2", nil)
		t1 := r.nodes["n1"].Transport(1)
		answer(r.nodes["n2"].Transport(1), nil)
		mustSend(t, t1, "n2", heartbeat("n1", 1))
		if p := statusOf(t, r.nodes["n1"], "n2").Peer; p.Node != "n2" || p.Boot != 2 {
			t.Fatalf("heard %+v", p)
		}
		r.stop("n2")
		r.start("n2", nil)
		answer(r.nodes["n2"].Transport(1), nil)
		began := time.Now()
		testwait.Until(t, "the new process", func() bool { return statusOf(t, r.nodes["n1"], "n2").Peer.Boot == 3 })
		if took := time.Since(began); took > 500*time.Millisecond {
			t.Fatalf("the new process was heard after %v", took)
		}
		mustSend(t, t1, "n2", heartbeat("n1", 1))

		r.stop("n2")
		r.start("n2", func(o *Options) { o.Replica = "n2@fresh" })
		fresh := answer(r.nodes["n2"].Transport(1), nil)
		testwait.Until(t, "the wiped node", func() bool { return statusOf(t, r.nodes["n1"], "n2").Peer.Replica == "n2@fresh" })
		_, err := send(t1, "n2", heartbeat("n1", 1))
		wantErr(t, err, ErrOtherReplica, "a message to the lost replica")
		if n := len(fresh.seen()); n != 0 {
			t.Fatalf("the new replica got %d messages for the old one", n)
		}
	})
}

// When a restarted node calls this one, the connection to its old process is closed at once, without waiting for the
// silence timeout. Remedy: noteCaller (link.go).
func TestCallerOfAnotherBootEndsTheOldConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, "n1", "n2")
		n1 := r.nodes["n1"]
		mustReach(t, n1, "n2")
		l, err := n1.link("n2")
		must(t, err)
		old, began := l.control.current(), time.Now()
		n1.heard(old.peer) // the same process: nothing happens
		synctest.Wait()
		if l.control.current() != old {
			t.Fatal("a connection was given up for nothing")
		}
		fresh := old.peer
		fresh.Boot += 100
		n1.heard(fresh)
		testwait.Until(t, "another connection", func() bool { s := l.control.current(); return s != nil && s != old })
		if took := time.Since(began); took > 500*time.Millisecond {
			t.Fatalf("the old connection was kept for %v", took)
		}
	})
}

func mustReach(t testing.TB, n *Network, node string) {
	t.Helper()
	if _, err := n.Conn(node); err != nil {
		t.Fatal(err)
	}
	testwait.Until(t, "a connection to "+node, func() bool { return statusOf(t, n, node).Reachable })
}

// A peer that falls silent without closing is noticed within three seconds, and calls to it fail. Remedy: the disconnect in
// watch (link.go).
func TestSilenceIsNoticed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, "n1", "n2")
		n1 := r.nodes["n1"]
		mustReach(t, n1, "n2")
		r.net.Hold(at("n2"), at("n1"))
		began := time.Now()
		testwait.Until(t, "the silence", func() bool { return !statusOf(t, n1, "n2").Reachable })
		if took := time.Since(began); took > 3*time.Second {
			t.Fatalf("noticed after %v", took)
		}
	})
}

// Answers to heartbeats that arrived together are sent together, without waiting for a timer of their own.
func TestAnswersToHeartbeatsTravelTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, "n1", "n2")
		mustReach(t, r.nodes["n1"], "n2")
		const groups = 16
		var from []*Transport
		for g := range uint32(groups) {
			from = append(from, r.nodes["n1"].Transport(g))
			answer(r.nodes["n2"].Transport(g), nil)
		}
		began := time.Now()
		var all sync.WaitGroup
		for _, t1 := range from {
			all.Go(func() {
				if _, err := send(t1, "n2", heartbeat("n1", 1)); err != nil {
					t.Error(err)
				}
			})
		}
		all.Wait()
		if took := time.Since(began); took != linger {
			t.Errorf("they took %v, want the %v that requests wait for each other", took, linger)
		}
	})
}

// An append that carries nothing new waits for the next beat, or until there is something to write.
func TestAppendsWithoutNewsWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, "n1", "n2")
		mustReach(t, r.nodes["n1"], "n2")
		t1 := r.nodes["n1"].Transport(1)
		answer(r.nodes["n2"].Transport(1), nil)
		idle := func(commit uint64) *raft.AppendEntriesRequest {
			q := entries("n1", 1, 0)
			q.Term, q.PrevLogEntry, q.PrevLogTerm, q.LeaderCommitIndex, q.Entries = 1, 9, 1, commit, nil
			return q
		}
		took := func(q *raft.AppendEntriesRequest) time.Duration {
			synctest.Wait() // a sender that is still busy with the last frame would take this one along
			began := time.Now()
			mustSend(t, t1, "n2", q)
			return time.Since(began)
		}
		<-time.After(writePause + beat/2 - time.Duration(time.Now().UnixNano()%int64(beat)))
		if d := took(idle(8)); d != 0 {
			t.Errorf("the first took %v", d)
		}
		if d := took(idle(9)); d != 0 {
			t.Errorf("one with a commit index that is news took %v", d)
		}
		if d := took(idle(9)); d != beat/2+linger {
			t.Errorf("one without news took %v, want %v", d, beat/2+linger)
		}
		began := time.Now()
		time.AfterFunc(beat/4, t1.Hurry)
		if d := took(idle(9)); d != beat/4 {
			t.Errorf("one that is told to hurry took %v, want %v", d, beat/4)
		}
		if d := took(idle(9)); d != 0 || time.Since(began) > writePause {
			t.Errorf("one after a write took %v", d)
		}
	})
}

// An append that carries nothing new checks for pending writes before its frame is queued. A write that arrives between
// the two must not be delayed by it.
func TestWriteWhileAnAppendIsOnItsWay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, "n2")
		var t1 *Transport
		var armed atomic.Bool
		n1 := r.start("n1", func(o *Options) {
			o.Intercept = func(_, _ string, class Class) Verdict { // asked just before a frame is added
				if class == ClassAppend && armed.CompareAndSwap(true, false) {
					t1.Hurry()
				}
				return Verdict{}
			}
		})
		mustReach(t, n1, "n2")
		t1 = n1.Transport(1)
		answer(r.nodes["n2"].Transport(1), nil)
		idle := func() *raft.AppendEntriesRequest {
			q := entries("n1", 1, 0)
			q.Term, q.PrevLogEntry, q.PrevLogTerm, q.LeaderCommitIndex, q.Entries = 1, 9, 1, 9, nil
			return q
		}
		mustSend(t, t1, "n2", idle())
		<-time.After(writePause + beat - time.Duration(time.Now().UnixNano()%int64(beat)))
		armed.Store(true)
		began := time.Now()
		mustSend(t, t1, "n2", idle())
		if took := time.Since(began); took != 0 {
			t.Errorf("a write waited %v behind an append without news", took)
		}
	})
}
