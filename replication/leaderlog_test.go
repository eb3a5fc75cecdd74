package replication

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sealane/sealane/storage"
	"github.com/sealane/sealane/test/support/storagetest"
	"github.com/sealane/sealane/test/support/testwait"
)

// slowDisks is a cluster whose disks can sync slowly and lose power.
type slowDisks struct {
	*cluster
	disks []*storagetest.Disk
	syncs []atomic.Int64 // how long each replica's entries stay unsynced
}

// withSlowDisks runs a test on fake time. Replica 0 leads, and the group is idle.
func withSlowDisks(t *testing.T, voters int, test func(*testing.T, *slowDisks)) {
	synctest.Test(t, func(t *testing.T) {
		s := &slowDisks{syncs: make([]atomic.Int64, voters)}
		s.cluster = newClusterWith(t, voters, voters, func(c *cluster) {
			for i, r := range c.replicas {
				disk := storagetest.NewDisk(t, 1)
				disk.Change = func(o *storage.Options) {
					o.BeforeEntrySync = func() { time.Sleep(time.Duration(s.syncs[i].Load())) }
				}
				s.disks = append(s.disks, disk)
				r.store = disk.MustOpen()
			}
		})
		s.leadBy(t, 0)
		do(t, s.replicas[0].group, "first")
		time.Sleep(5 * time.Second) // the record of the commit index would sync the test's entries too
		test(t, s)
	})
}

func (s *slowDisks) syncIn(replica int, d time.Duration) { s.syncs[replica].Store(int64(d)) }

// cutPower restarts a replica with only what it had synced, and with a fast disk. The replica stays cut off.
func (s *slowDisks) cutPower(t *testing.T, i int) {
	s.cutOff(i)
	s.disks[i].Crash(0)
	s.syncIn(i, 0)
	closeGroup(t, s.replicas[i].group)
	s.replicas[i].store = s.disks[i].MustOpen()
	s.open(t, i)
}

// sendUnsynced proposes a command whose sync takes the leader the given time, and returns when replica 1 has it.
func (s *slowDisks) sendUnsynced(t *testing.T, sync time.Duration, got *answers) (index uint64) {
	leader := s.replicas[0].group
	index = leader.Status().LastIndex + 1
	s.syncIn(0, sync)
	noError(t, leader.Propose(t.Context(), Client, []byte("unsynced"), got.done("unsynced")))
	time.Sleep(100 * time.Millisecond)
	if last := s.replicas[1].group.Status().LastIndex; last != index {
		t.Fatalf("the follower's log ends at %d while the leader syncs entry %d", last, index)
	}
	return index
}

func TestCommitTakesTheSlowerOfTwoSyncs(t *testing.T) {
	withSlowDisks(t, 3, func(t *testing.T, s *slowDisks) {
		const short, long = 10 * time.Millisecond, 30 * time.Millisecond
		for _, c := range []struct{ leader, followers time.Duration }{{long, long}, {long, short}, {short, long}} {
			s.syncIn(0, c.leader)
			s.syncIn(1, c.followers)
			s.syncIn(2, c.followers)
			began := time.Now()
			do(t, s.replicas[0].group, "command")
			if took := time.Since(began); took != long {
				t.Errorf("syncs of %v on the leader and %v on followers: a commit took %v", c.leader, c.followers, took)
			}
		}
	})
}

// The leader loses power between its send and its sync, and the one follower that has the entry is then lost. Without
// the wait in syncedTransport, the command is acknowledged and missing.
func TestLeaderLosesPowerBeforeItsSync(t *testing.T) {
	withSlowDisks(t, 3, func(t *testing.T, s *slowDisks) {
		s.cutOff(2)
		got := newAnswers()
		index := s.sendUnsynced(t, time.Second, got)
		acknowledged := []string{"first"}
		if a := got.of("unsynced"); len(a) > 0 && a[0].err == nil {
			acknowledged = append(acknowledged, "unsynced")
		}
		for i, r := range s.replicas {
			if r.group.Applied() >= index {
				t.Errorf("replica %d has applied an entry that only one replica has synced", i)
			}
		}

		s.cutPower(t, 0)
		if last := s.replicas[0].group.Status().LastIndex; last != index-1 {
			t.Fatalf("the log ends at %d after the power cut, want %d", last, index-1)
		}
		s.connect(0)
		s.cutOff(1)
		leader := s.leader(t, 1)
		do(t, s.replicas[leader].group, "after")
		for _, command := range acknowledged {
			if count(t, s.replicas[leader].store, 1, command) != 1 {
				t.Fatalf("the acknowledged command %q is missing", command)
			}
		}

		// If the follower does return, its entry is replaced like any other that was not committed.
		s.connect(1)
		s.same(t, s.leader(t, -1), []string{"first", "after"})
	})
}

// The followers commit the entry that their leader has lost. The old leader gets it back, and is not taken for damaged.
func TestLeaderGetsItsLostTailBack(t *testing.T) {
	withSlowDisks(t, 3, func(t *testing.T, s *slowDisks) {
		s.sendUnsynced(t, time.Second, newAnswers())
		s.cutPower(t, 0)
		s.connect(0)
		s.same(t, s.leader(t, -1), []string{"first", "unsynced"})
		if old := s.replicas[0].group; old.Quarantined() || old.Status().Installs != 0 {
			t.Errorf("quarantined: %v; copies of the state: %d", old.Quarantined(), old.Status().Installs)
		}
	})
}

// A leader whose disk is frozen is replaced, although its followers confirm all that it sends. Its entry is durable by
// the time that it takes part in the new term.
func TestFrozenLeaderSyncsBeforeItFollows(t *testing.T) {
	withSlowDisks(t, 3, func(t *testing.T, s *slowDisks) {
		const frozen = 15 * time.Second
		old := s.replicas[0].group
		term := old.Status().Term
		began := time.Now()
		index := s.sendUnsynced(t, frozen, newAnswers())
		s.leader(t, 0)
		testwait.Until(t, "the new term on the old leader", func() bool { return old.Status().Term > term })
		if took := time.Since(began); took > frozen/2 {
			t.Fatalf("the leader was replaced only after %v", took)
		}
		s.cutPower(t, 0)
		if last := s.replicas[0].group.Status().LastIndex; last < index {
			t.Errorf("the log ends at %d, without entry %d", last, index)
		}
	})
}

// A change that leaves one voter is committed without any follower, and so is each later command.
func TestSoleVoterWaitsForItsSync(t *testing.T) {
	withSlowDisks(t, 2, func(t *testing.T, s *slowDisks) {
		s.syncIn(0, 100*time.Millisecond)
		_, at := s.replicas[0].group.Members()
		noError(t, s.replicas[0].group.Demote(t.Context(), s.replicas[1].id, at))
		s.cutPower(t, 0)
		if voters := s.replicas[0].group.Status().Voters; voters != 1 {
			t.Fatalf("%d voters after the power cut, want 1", voters)
		}

		s.leader(t, 1)
		s.syncIn(0, 100*time.Millisecond)
		do(t, s.replicas[0].group, "alone")
		s.cutPower(t, 0)
		s.connect(0)
		s.same(t, s.leader(t, 1), []string{"first", "alone"})
	})
}
