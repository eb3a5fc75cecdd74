package replication

import (
	"bytes"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/sealane/sealane/test/support/testwait"
)

// noticeBoard carries the requests for prompt notices between in-memory transports.
type noticeBoard struct {
	leaders sync.Map    // of the functions that OnAskedForNotices has set, by address
	old     atomic.Bool // the followers' binaries cannot ask
	broken  atomic.Bool // requests are lost
	asked   atomic.Int64
}

// noticeLine carries the requests of one replica.
type noticeLine struct {
	board *noticeBoard
	self  raft.ServerAddress
}

func (l noticeLine) AskForNotices(leader raft.ServerAddress, through uint64) error {
	l.board.asked.Add(1)
	asked, ok := l.board.leaders.Load(leader)
	if !ok || l.board.broken.Load() {
		return errors.New("the request was lost")
	}
	asked.(func(raft.ServerAddress, uint64))(l.self, through)
	return nil
}

func (l noticeLine) OnAskedForNotices(asked func(raft.ServerAddress, uint64)) {
	l.board.leaders.Store(l.self, asked)
}

func (l noticeLine) CanAskForNotices(raft.ServerAddress) bool { return !l.board.old.Load() }

// followerLink is what the leader's appends to one replica meet.
type followerLink struct {
	appends atomic.Int64
	delay   atomic.Int64 // of each append
	watched atomic.Bool
}

// laggingCluster is a cluster whose followers may lag.
type laggingCluster struct {
	*cluster
	board   noticeBoard
	links   map[string]*followerLink
	leading *Group
	// followers are in the order of succession, so the last one is spare.
	followers []*replica
	acked     []string
}

const (
	linkDelay = time.Millisecond
	writePace = 10 * time.Millisecond
	// directWrite is the longest that a write takes if no append is held. It may have to wait for an empty append.
	directWrite = 2 * linkDelay
)

func newLaggingCluster(t *testing.T, replicas int) *laggingCluster {
	l := &laggingCluster{links: map[string]*followerLink{}}
	l.cluster = newClusterWith(t, replicas, replicas, func(c *cluster) {
		for _, r := range c.replicas {
			l.links[r.id] = &followerLink{}
			l.links[r.id].delay.Store(int64(linkDelay))
			r.transport.setHook(l.carry)
		}
		c.adjust = func(o *Options) {
			o.Watched = l.links[o.ReplicaID].watched.Load
			o.Transport = struct {
				*hookedTransport
				noticeLine
			}{o.Transport.(*hookedTransport), noticeLine{&l.board, raft.ServerAddress(o.ReplicaID)}}
		}
	})
	leader := l.replicas[l.leader(t, -1)]
	l.leading = leader.group
	others := slices.DeleteFunc(slices.Clone(l.founders), func(id string) bool { return id == leader.id })
	for _, id := range successors(others, leader.group.opts.Group) {
		l.followers = append(l.followers, l.replicas[l.index(t, id)])
	}
	return l
}

func (l *laggingCluster) carry(kind string, to raft.ServerID, call func() error) error {
	if link := l.links[string(to)]; kind == "append" {
		link.appends.Add(1)
		time.Sleep(time.Duration(link.delay.Load()))
	}
	return call()
}

// write commits one command, and returns how long that took.
func (l *laggingCluster) write(t *testing.T) time.Duration {
	t.Helper()
	began, command := time.Now(), id(len(l.acked))
	do(t, l.leading, command)
	l.acked = append(l.acked, command)
	return time.Since(began)
}

// load writes at a steady pace, and returns the time of the slowest write.
func (l *laggingCluster) load(t *testing.T, writes int) (slowest time.Duration) {
	t.Helper()
	for range writes {
		took := l.write(t)
		slowest = max(slowest, took)
		time.Sleep(writePace - took)
	}
	return slowest
}

// getBusy writes until the followers lag, and then resets the counts of appends.
func (l *laggingCluster) getBusy(t *testing.T) {
	t.Helper()
	l.load(t, 3*quietBurst)
	for _, link := range l.links {
		link.appends.Store(0)
	}
}

// lagOf returns how long a follower takes to apply what the leader has applied, without waiting as a reader does.
func (l *laggingCluster) lagOf(f *replica) time.Duration {
	began, index := time.Now(), l.leading.Applied()
	for synctest.Wait(); f.group.Applied() < index && time.Since(began) < deadline; synctest.Wait() {
		time.Sleep(time.Millisecond)
	}
	return time.Since(began)
}

// prompt is the longest that a follower takes to learn of a commit if it does not lag.
const prompt = notifyAfterBusy + 4*linkDelay

func withLagging(t *testing.T, replicas int, test func(*testing.T, *laggingCluster)) {
	synctest.Test(t, func(t *testing.T) {
		l := newLaggingCluster(t, replicas)
		test(t, l)
		l.same(t, l.leader(t, -1), l.acked)
	})
}

func TestFollowersOfABusyGroupLagWithinABound(t *testing.T) {
	withLagging(t, 3, func(t *testing.T, l *laggingCluster) {
		for _, f := range l.followers {
			var longest time.Duration
			for writes := range 8 {
				l.getBusy(t)
				l.load(t, writes)
				l.write(t)
				longest = max(longest, l.lagOf(f))
			}
			if longest <= prompt || longest > lagAtMost+spareTick {
				t.Errorf("%s lags by up to %v", f.id, longest)
			}
		}
	})
}

func TestFollowersOfAQuietGroupDoNotLag(t *testing.T) {
	withLagging(t, 3, func(t *testing.T, l *laggingCluster) {
		l.getBusy(t)
		time.Sleep(busyFor + 2*quietSpacing)
		for i := range 3 * quietBurst {
			l.write(t)
			for _, f := range l.followers {
				if lag := l.lagOf(f); lag > prompt {
					t.Fatalf("write %d: %s lags by %v", i, f.id, lag)
				}
			}
			time.Sleep(quietSpacing)
		}
	})
}

func TestAppendsOfABusyGroup(t *testing.T) {
	for _, replicas := range []int{3, 5, 7} {
		withLagging(t, replicas, func(t *testing.T, l *laggingCluster) {
			l.getBusy(t)
			const writes = 200
			if slowest := l.load(t, writes); slowest > directWrite {
				t.Errorf("%d replicas: a write took %v", replicas, slowest)
			}
			for i, f := range l.followers {
				most := int64(writes)
				if i >= replicas/2 {
					most = int64(writes * writePace / spareTick)
				}
				if n := l.links[f.id].appends.Load(); n > most+most/10 {
					t.Errorf("%d replicas: follower %d got %d appends for %d writes, want about %d", replicas, i, n, writes, most)
				}
			}
		})
	}
}

func TestAReaderEndsTheLag(t *testing.T) {
	withLagging(t, 3, func(t *testing.T, l *laggingCluster) {
		for _, f := range l.followers {
			for writes := range 8 {
				l.getBusy(t)
				l.load(t, writes)
				l.write(t)
				ctx, cancel := contextFor(prompt)
				if err := f.group.WaitApplied(ctx, l.leading.Applied()); err != nil {
					t.Errorf("a read on %s: %v", f.id, err)
				}
				cancel()
			}
		}
	})
}

func TestAWatchedFollowerDoesNotLag(t *testing.T) {
	withLagging(t, 3, func(t *testing.T, l *laggingCluster) {
		for _, f := range l.followers {
			l.getBusy(t)
			l.board.asked.Store(0)
			l.links[f.id].watched.Store(true)
			f.group.StopLagging()
			const writes = 4 * promptEntries
			for i := range writes {
				l.write(t)
				if lag := l.lagOf(f); lag > prompt {
					t.Fatalf("write %d: %s lags by %v", i, f.id, lag)
				}
			}
			time.Sleep(time.Minute)
			if n := l.board.asked.Load(); n > 2*writes/promptEntries+1 {
				t.Errorf("%d requests for %d writes and an idle minute", n, writes)
			}
			l.links[f.id].watched.Store(false)
		}
	})
}

func TestAReaderWhoseRequestIsLostWaitsForTheLag(t *testing.T) {
	withLagging(t, 3, func(t *testing.T, l *laggingCluster) {
		l.board.broken.Store(true)
		for _, f := range l.followers {
			l.getBusy(t)
			l.write(t)
			ctx, cancel := contextFor(lagAtMost + spareTick)
			if err := f.group.WaitApplied(ctx, l.leading.Applied()); err != nil {
				t.Errorf("a read on %s: %v", f.id, err)
			}
			cancel()
		}
	})
}

func TestAFollowerThatCannotAskDoesNotLag(t *testing.T) {
	withLagging(t, 3, func(t *testing.T, l *laggingCluster) {
		l.board.old.Store(true)
		for _, f := range l.followers {
			l.getBusy(t)
			l.write(t)
			if lag := l.lagOf(f); lag > prompt {
				t.Errorf("%s lags by %v", f.id, lag)
			}
		}
	})
}

func TestAFollowerLagsByFewEntries(t *testing.T) {
	for size, most := range map[int]uint64{1: lagEntries + spareEntries, lagBytes / 4: 12} {
		withLagging(t, 3, func(t *testing.T, l *laggingCluster) {
			for _, link := range l.links {
				link.delay.Store(int64(10 * time.Microsecond))
			}
			l.getBusy(t)
			for i := range 3 * most {
				do(t, l.leading, id(-1-int(i))+string(bytes.Repeat([]byte{'.'}, size)))
				for _, f := range l.followers {
					if behind := l.leading.Applied() - f.group.Applied(); i > most && behind > most {
						t.Fatalf("%s is %d entries of %d bytes behind", f.id, behind, size)
					}
				}
			}
		})
	}
}

func TestTheSpareFollowerStandsInAtOnce(t *testing.T) {
	faults := map[string]func(*laggingCluster, *replica){
		"slow":    func(l *laggingCluster, f *replica) { l.links[f.id].delay.Store(int64(40 * linkDelay)) },
		"silent":  func(l *laggingCluster, f *replica) { l.links[f.id].delay.Store(int64(3 * time.Second)) },
		"cut off": func(l *laggingCluster, f *replica) { l.cutOff(l.index(t, f.id)) },
	}
	for name, fault := range faults {
		for _, replicas := range []int{3, 5} {
			withLagging(t, replicas, func(t *testing.T, l *laggingCluster) {
				l.getBusy(t)
				needed := l.followers[0]
				fault(l, needed)
				// The first write waits for the watchdog, and then for the spare follower.
				if took := l.write(t); took > 2*(linkDelay+responseJitter)+directWrite {
					t.Errorf("%s, %d replicas: the first write took %v", name, replicas, took)
				}
				if slowest := l.load(t, 200); slowest > directWrite {
					t.Errorf("%s, %d replicas: a later write took %v", name, replicas, slowest)
				}
				l.links[needed.id].delay.Store(int64(linkDelay))
				l.connect(l.index(t, needed.id))
				time.Sleep(3 * time.Second)
			})
		}
	}
}

// A follower in another region keeps up with a slow pace, but no write should wait for it.
func TestADistantFollowerIsNotWaitedFor(t *testing.T) {
	withLagging(t, 3, func(t *testing.T, l *laggingCluster) {
		l.links[l.followers[0].id].delay.Store(int64(4 * linkDelay))
		l.getBusy(t)
		if slowest := l.load(t, 200); slowest > directWrite {
			t.Errorf("a write took %v", slowest)
		}
	})
}

func TestTheFollowerThatIsAheadSucceedsTheLeader(t *testing.T) {
	for writes := range 8 {
		withLagging(t, 3, func(t *testing.T, l *laggingCluster) {
			l.getBusy(t)
			l.load(t, writes)
			l.write(t)
			old, term := l.leader(t, -1), l.leading.Status().Term
			l.cutOff(old)
			next := l.replicas[l.leader(t, old)]
			if got := next.group.Status().Term; next != l.followers[0] || got != term+1 {
				t.Errorf("%s leads in term %d, want %s in term %d", next.id, got, l.followers[0].id, term+1)
			}
			l.connect(old)
			testwait.Until(t, "the old leader to be deposed", func() bool { return !l.leading.Status().Ready })
		})
	}
}

func TestATransferDoesNotWaitForAHeldAppend(t *testing.T) {
	for writes := range 5 {
		withLagging(t, 3, func(t *testing.T, l *laggingCluster) {
			l.getBusy(t)
			l.load(t, writes)
			l.write(t)
			spare, began := l.followers[1], time.Now()
			noError(t, l.leading.TransferLeadershipTo(t.Context(), spare.id))
			if took := time.Since(began); took > spareTick/2 {
				t.Errorf("the transfer took %v", took)
			}
			testwait.Until(t, "the old leader to be deposed", func() bool { return !l.leading.Status().Ready })
		})
	}
}
