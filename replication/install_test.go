package replication

import (
	"errors"
	"io"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/sealane/sealane/storage"
	"github.com/sealane/sealane/test/support/testwait"
)

// streamTransport gives a test access to the bytes of a state that is being sent.
type streamTransport struct {
	*hookedTransport
	sent   atomic.Int64
	change atomic.Pointer[func(size int64, data io.Reader) io.Reader]
}

func (s *streamTransport) InstallSnapshot(id raft.ServerID, to raft.ServerAddress, in *raft.InstallSnapshotRequest, out *raft.InstallSnapshotResponse, data io.Reader) error {
	s.sent.Add(1)
	if change := s.change.Load(); change != nil {
		data = (*change)(in.Size, data)
	}
	return s.hookedTransport.InstallSnapshot(id, to, in, out, data)
}

// installCluster is a cluster of n replicas that keeps little behind its snapshots. sends are their transports.
func installCluster(t *testing.T, n int) (c *cluster, sends []*streamTransport) {
	t.Helper()
	c = newClusterWith(t, n, 3, func(c *cluster) {
		for _, r := range c.replicas {
			sends = append(sends, &streamTransport{hookedTransport: r.transport})
		}
		c.adjust = func(o *Options) {
			for i, r := range c.replicas {
				if r.id == o.ReplicaID {
					o.Transport = sends[i]
				}
			}
			o.TrailingEntries, o.SnapshotEntries = 4*MaxEntriesInFlight, 20
		}
	})
	return c, sends
}

// doMany applies the commands numbered [from, to) at a replica, one entry each, and returns them.
func doMany(t *testing.T, g *Group, from, to int) (acked []string) {
	t.Helper()
	for i := from; i < to; i++ {
		do(t, g, id(i))
		acked = append(acked, id(i))
	}
	return acked
}

// leaveBehind applies the commands up to seen on all replicas, cuts a follower off, and applies the rest, up to to, at
// the leader.
func leaveBehind(t *testing.T, c *cluster, seen, to int) (leader, away int, acked []string) {
	t.Helper()
	leader = c.leader(t, -1)
	away = (leader + 1) % len(c.replicas)
	acked = doMany(t, c.replicas[leader].group, 0, seen)
	c.same(t, leader, acked)
	c.cutOff(away)
	return leader, away, append(acked, doMany(t, c.replicas[leader].group, seen, to)...)
}

// TestFollowerPastTruncation: a follower that was away longer than the log reaches back gets the state; a digest mark that this jumps over
// is skipped; after a restart nothing is installed again.
func TestFollowerPastTruncation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := installCluster(t, 3)
		leader, away, acked := leaveBehind(t, c, 20, 60)
		mark, err := c.replicas[leader].group.Digest(t.Context())
		noError(t, err)
		acked = append(acked, doMany(t, c.replicas[leader].group, 60, 200)...)
		first, _ := c.replicas[leader].group.log.FirstIndex()
		for n := 1000; first <= mark && n < 2000; n += 20 { // a snapshot under way truncates a moment later
			acked = append(acked, doMany(t, c.replicas[leader].group, n, n+20)...)
			first, _ = c.replicas[leader].group.log.FirstIndex()
		}
		if first <= mark {
			t.Fatalf("the leader's log begins at %d: the test shows nothing", first)
		}
		<-time.After(time.Minute)
		if n := c.replicas[leader].group.opts.Store.Metrics().Exports; n != 0 {
			t.Fatalf("%d states were exported for a replica that is away", n)
		}
		c.connect(away)
		<-time.After(12 * time.Second) // Raft's longest backoff before it tries again
		leader = c.leader(t, -1)
		c.same(t, leader, acked)
		r := c.replicas[away]
		if n := r.group.Status().Installs; n != 1 || len(r.machine.installed) != 1 {
			t.Fatalf("%d installs, the machine was told %v", n, r.machine.installed)
		}
		if _, state, err := r.group.DigestAt(t.Context(), mark); err != nil || state != DigestSkipped {
			t.Fatalf("digest at a mark that was jumped over: %v (%v)", state, err)
		}
		again, err := c.replicas[leader].group.Digest(t.Context())
		noError(t, err)
		want, _, err := c.replicas[leader].group.DigestAt(t.Context(), again)
		if got, state, gerr := r.group.DigestAt(t.Context(), again); err != nil || gerr != nil || state != DigestDone || got != want {
			t.Fatalf("digest %x %v (%v), the leader has %x (%v)", got, state, gerr, want, err)
		}
		c.restart(t, away)
		acked = append(acked, doMany(t, c.replicas[c.leader(t, -1)].group, 200, 210)...)
		c.same(t, c.leader(t, -1), acked)
		if n := c.replicas[away].group.Status().Installs; n != 0 {
			t.Fatalf("%d installs after a restart", n)
		}
	})
}

// TestLogFollowsTheState: while a state is being sent, the leader keeps taking snapshots and truncating. The entries
// after the sent state must stay, so that its receiver needs no second one. Otherwise a group whose state takes longer
// to send than its log takes to be truncated could never fill a replica.
func TestLogFollowsTheState(t *testing.T) {
	skipIfShort(t)
	synctest.Test(t, func(t *testing.T) {
		c, sends := installCluster(t, 3)
		leader, away, acked := leaveBehind(t, c, 20, 200)
		log := c.replicas[leader].group.log
		before, err := log.FirstIndex()
		noError(t, err)
		sending, goOn := holdFirstState(sends[leader])
		c.connect(away)
		select {
		case <-sending:
		case <-time.After(deadline):
			t.Fatal("nothing was sent: the test shows nothing")
		}
		acked = append(acked, doMany(t, c.replicas[leader].group, 200, 500)...)
		close(goOn)
		<-time.After(12 * time.Second) // Raft's longest backoff before it tries again
		if c.leader(t, -1) != leader {
			t.Fatal("the leadership went elsewhere: the test shows nothing")
		}
		c.same(t, leader, acked)
		if n := c.replicas[away].group.Status().Installs; n != 1 {
			t.Fatalf("%d installs", n)
		}
		<-time.After(2 * catchUpPin)
		acked = append(acked, doMany(t, c.replicas[leader].group, 500, 550)...)
		c.same(t, leader, acked)
		testwait.Until(t, "the log is truncated again", func() bool {
			first, err := log.FirstIndex()
			return err == nil && first > before+200
		})
	})
}

// TestLostReplicaIsReplaced: the replacement has another id and no state; it gets the state, then the vote, then the lost one goes.
func TestLostReplicaIsReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := installCluster(t, 4)
		leader := c.leader(t, -1)
		lost := (leader + 1) % 3
		g := c.replicas[leader].group
		acked := doMany(t, g, 0, 150)
		testwait.Until(t, "the log is truncated, so that only the state can fill a replica", func() bool {
			acked = append(acked, doMany(t, g, 1000+len(acked), 1020+len(acked))...)
			first, err := g.log.FirstIndex()
			return err == nil && first > 1
		})
		c.cutOff(lost)
		for _, step := range []func() error{
			func() error { return g.AddLearner(t.Context(), c.replicas[3].id, 0) },
			func() error { return c.replicas[3].group.WaitApplied(t.Context(), g.Applied()) },
			func() error { return g.Promote(t.Context(), c.replicas[3].id, 0) },
			func() error { return g.Remove(t.Context(), c.replicas[lost].id, 0) },
		} {
			noError(t, step())
		}
		if n := c.replicas[3].group.Status().Installs; n != 1 {
			t.Fatalf("%d installs on the new replica, want 1", n)
		}
		c.leadBy(t, 3)
		acked = append(acked, doMany(t, c.replicas[3].group, 150, 160)...)
		for i, r := range c.replicas {
			if i == lost {
				continue
			}
			noError(t, r.group.WaitApplied(t.Context(), c.replicas[3].group.Applied()))
			for _, command := range acked {
				if n := count(t, r.store, 1, command); n != 1 {
					t.Fatalf("replica %d counts %d of %s", i, n, command)
				}
			}
		}
	})
}

// TestDivergentTail: a leader that was cut off has a tail of entries that were never committed, longer than what the others do meanwhile,
// and comes back when their logs no longer reach to where it left. It must not be sent the state for ever, must not apply its tail, and must not
// feed it to an empty replica once it leads again (see hashicorp/raft#697). Checked without the remedy, InstalledSnapshot's part of an install:
// the state is sent again and again.
func TestDivergentTail(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, sends := installCluster(t, 4)
		old := c.leader(t, -1)
		acked := doMany(t, c.replicas[old].group, 0, 30)
		c.same3(t, old, acked)
		c.cutOff(old)
		for i := range 400 { // bypass the proposer, which would not allow so many in flight
			e := Entry{Stamp: 1, NodeID: "n1", BootID: 1, Commands: [][]byte{[]byte("never" + id(i))}}
			c.replicas[old].group.current().Apply(AppendEntry(nil, &e), 0)
		}
		fresh := c.leader(t, old)
		acked = append(acked, doMany(t, c.replicas[fresh].group, 30, 230)...)
		tail, err := c.replicas[old].group.log.LastIndex()
		if first, _ := c.replicas[fresh].group.log.FirstIndex(); err != nil || first < 40 || tail < c.replicas[fresh].group.Status().LastIndex {
			t.Fatalf("the tail ends at %d (%v), the others' log is from %d to %d: the test shows nothing", tail, err, first,
				c.replicas[fresh].group.Status().LastIndex)
		}
		c.connect(old)
		<-time.After(12 * time.Second)
		c.same3(t, c.leader(t, -1), acked)
		if n := c.replicas[old].group.Status().Installs; n == 0 || n > 2 {
			t.Fatalf("%d installs, want 1 or 2", n)
		}
		c.leadBy(t, old)
		noError(t, c.replicas[old].group.AddLearner(t.Context(), c.replicas[3].id, 0))
		acked = append(acked, doMany(t, c.replicas[old].group, 230, 240)...)
		c.same(t, old, acked)
		for i, r := range c.replicas {
			for k := range 400 {
				if n := count(t, r.store, 1, "never"+id(k)); n != 0 {
					t.Fatalf("replica %d applied an entry that was never committed", i)
				}
			}
		}
		if sends[old].sent.Load() == 0 {
			t.Fatal("the empty replica was not sent the state: the test shows nothing")
		}
	})
}

// TestTailEndsAtTheSnapshot: the tail that was never committed ends at the very index of the snapshot that is installed. Raft answers for the
// end of its log from memory. Checked without the remedy: without the restart of Raft the state is sent again and again, in no time at all.
func TestTailEndsAtTheSnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, sends := installCluster(t, 3)
		old := c.leader(t, -1)
		acked := doMany(t, c.replicas[old].group, 0, 5)
		c.same(t, old, acked)
		c.cutOff(old)
		for i := range 15 {
			e := Entry{Stamp: 1, NodeID: "n1", BootID: 1, Commands: [][]byte{[]byte("never" + id(i))}}
			c.replicas[old].group.current().Apply(AppendEntry(nil, &e), 0)
		}
		fresh := c.leader(t, old)
		tail, err := c.replicas[old].group.log.LastIndex()
		noError(t, err)
		g := c.replicas[fresh].group
		config := g.current().ReloadableConfig()
		config.TrailingLogs = 1
		noError(t, g.current().ReloadConfig(config))
		for i := 5; g.Applied() < tail; i++ {
			acked = append(acked, doMany(t, g, i, i+1)...)
		}
		if err := g.Snapshot(t.Context()); err != nil || g.log.SnapshotIndex() != tail {
			t.Fatalf("snapshot at %d, tail ends at %d (%v): the test shows nothing", g.log.SnapshotIndex(), tail, err)
		}
		c.connect(old)
		<-time.After(12 * time.Second)
		c.same(t, c.leader(t, -1), acked)
		status := c.replicas[old].group.Status()
		if sends[fresh].sent.Load() == 0 || status.Restarts != 1 {
			t.Fatalf("sent %d times, %d restarts of raft", sends[fresh].sent.Load(), status.Restarts)
		}
	})
}

// same3 is same for the founders only.
func (c *cluster) same3(t *testing.T, leader int, acked []string) {
	t.Helper()
	founders := cluster{replicas: c.replicas[:3], founders: c.founders}
	founders.same(t, leader, acked)
}

var errLine = errors.New("line broke")

// broken truncates or corrupts a stream.
type broken struct {
	io.Reader
	left int64
	flip bool
}

func (b *broken) Read(p []byte) (int, error) {
	if b.left == 0 && !b.flip {
		return 0, errLine
	}
	if b.left > 0 {
		p = p[:min(int64(len(p)), b.left)]
	}
	n, err := b.Reader.Read(p)
	if b.left > 0 && b.left <= int64(n) && b.flip {
		p[b.left-1] ^= 4
	}
	b.left = max(0, b.left-int64(n))
	return n, err
}

// TestInterruptedInstall: a truncated stream and a corrupted one change nothing, and the next intact one is installed.
func TestInterruptedInstall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, sends := installCluster(t, 3)
		_, away, acked := leaveBehind(t, c, 10, 200)
		var tries atomic.Int64
		change := func(size int64, data io.Reader) io.Reader {
			before := c.replicas[away].group.Applied()
			if n := c.replicas[away].group.Status().Installs; n != 0 || before > 20 {
				t.Errorf("%d installs, applied %d, before a whole state came", n, before)
			}
			switch tries.Add(1) {
			case 1:
				return &broken{Reader: data, left: size / 2}
			case 2:
				return &broken{Reader: data, left: size / 2, flip: true}
			case 3:
				return &broken{Reader: data, left: size - 1, flip: true}
			case 4:
				return &broken{Reader: data, left: 1, flip: true}
			}
			return data
		}
		for _, s := range sends {
			s.change.Store(&change)
		}
		c.connect(away)
		<-time.After(15 * time.Second)
		c.same(t, c.leader(t, -1), acked)
		if n := tries.Load(); n != 5 {
			t.Fatalf("sent %d times, want 5", n)
		}
		m := c.replicas[away].store.Metrics()
		installs := c.replicas[away].group.Status().Installs
		if installs != 1 || m.Receipts != 1 || m.ReceiptsRejected != 3 {
			t.Fatalf("%d installs, %d receipts, %d rejected", installs, m.Receipts, m.ReceiptsRejected)
		}
	})
}

// TestLeaderChangesDuringInstall: while a follower receives the state, its leader goes away and it is asked for a snapshot of its own. It must
// end up like the others, with a marker that never went back.
func TestLeaderChangesDuringInstall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, sends := installCluster(t, 3)
		leader, away, acked := leaveBehind(t, c, 10, 200)
		halfway, goOn := make(chan struct{}), make(chan struct{})
		var once sync.Once
		change := func(size int64, data io.Reader) io.Reader {
			return io.MultiReader(io.LimitReader(data, size/2), readerFunc(func([]byte) (int, error) {
				once.Do(func() { close(halfway); <-goOn })
				return 0, io.EOF
			}), data)
		}
		sends[leader].change.Store(&change)
		c.connect(away)
		<-halfway
		c.cutOff(leader)
		before := c.replicas[away].group.log.SnapshotIndex()
		own := make(chan error, 1)
		ctx := testwait.Context(t, time.Minute)
		go func() { own <- c.replicas[away].group.Snapshot(ctx) }()
		<-time.After(3 * time.Second)
		close(goOn)
		fresh := c.leader(t, leader)
		acked = append(acked, doMany(t, c.replicas[fresh].group, 200, 230)...)
		if err := <-own; err != nil && !strings.Contains(err.Error(), storage.ErrSnapshotOlder.Error()) { // Raft keeps only the text
			t.Fatalf("the own snapshot gave %v", err)
		}
		c.connect(leader)
		<-time.After(12 * time.Second)
		c.same(t, c.leader(t, -1), acked)
		if got := c.replicas[away].group.log.SnapshotIndex(); got < before {
			t.Fatalf("the marker went back from %d to %d", before, got)
		}
	})
}

type readerFunc func([]byte) (int, error)

func (f readerFunc) Read(p []byte) (int, error) { return f(p) }

// holdFirstState closes sending when the next state is about to be sent, and holds that state until goOn is closed.
func holdFirstState(s *streamTransport) (sending, goOn chan struct{}) {
	sending = make(chan struct{})
	goOn = make(chan struct{})
	hold := sync.OnceFunc(func() {
		close(sending)
		<-goOn
	})
	during := func(_ int64, data io.Reader) io.Reader {
		hold()
		return data
	}
	s.change.Store(&during)
	return sending, goOn
}
