package replication

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"github.com/sealane/sealane/storage"
	"github.com/sealane/sealane/test/support/testwait"
)

// These tests run three replicas on Raft's own in-memory transport and fake time. The production transport brings its own, larger ones.

type replica struct {
	id        string
	store     *storage.Store
	machine   *counter
	transport *hookedTransport
	group     *Group
	live      atomic.Pointer[Group] // group, for goroutines that must not block on a restart
	boots     uint64
}

type cluster struct {
	replicas []*replica
	founders []string
	adjust   func(*Options) // if set, for each group that is opened
}

func newCluster(t testing.TB) *cluster {
	t.Helper()
	return newClusterOf(t, 3, 3)
}

// newClusterOf opens n replicas, of which the first founders bootstrap the group and the rest wait to be added.
func newClusterOf(t testing.TB, n, founders int) *cluster {
	t.Helper()
	return newClusterWith(t, n, founders, nil)
}

// newClusterWith lets prepare adjust the cluster before any group is opened. The cluster is closed with the test.
func newClusterWith(t testing.TB, n, founders int, prepare func(*cluster)) *cluster {
	t.Helper()
	c := &cluster{}
	for i := range n {
		id := rid(fmt.Sprintf("n%d", i+1))
		c.replicas = append(c.replicas, &replica{id: id, transport: newHookedTransport(id)})
		if i < founders {
			c.founders = append(c.founders, id)
		}
	}
	if prepare != nil {
		prepare(c)
	}
	for i, r := range c.replicas {
		if r.store == nil {
			r.store = openStore(t, "data", vfs.NewMem())
		}
		c.connect(i)
		c.open(t, i)
	}
	t.Cleanup(func() { c.close(t) })
	return c
}

// open starts a group on replica i's store, as a new process would.
func (c *cluster) open(t testing.TB, i int) {
	t.Helper()
	r := c.replicas[i]
	r.boots++
	r.machine = newCounter()
	o := options(r.store, r.machine)
	o.NodeID, _, _ = SplitReplicaID(r.id)
	o.ReplicaID, o.BootID, o.Transport = r.id, uint64(i+1)<<8|r.boots, r.transport
	if o.Bootstrap = nil; i < len(c.founders) {
		o.Bootstrap = c.founders
	}
	if c.adjust != nil {
		c.adjust(&o)
	}
	r.group = open(t, o)
	r.live.Store(r.group)
}

// restart ends replica i's group and opens it again.
func (c *cluster) restart(t testing.TB, i int) {
	t.Helper()
	closeGroup(t, c.replicas[i].group)
	c.open(t, i)
}

func (c *cluster) connect(i int) {
	for k, other := range c.replicas {
		if k != i {
			other.transport.Connect(c.replicas[i].transport.LocalAddr(), c.replicas[i].transport.InmemTransport)
			c.replicas[i].transport.Connect(other.transport.LocalAddr(), other.transport.InmemTransport)
		}
	}
}

func (c *cluster) cutOff(i int) {
	for k, other := range c.replicas {
		if k != i {
			other.transport.Disconnect(c.replicas[i].transport.LocalAddr())
			c.replicas[i].transport.Disconnect(other.transport.LocalAddr())
		}
	}
}

// index returns the position of a replica by ID.
func (c *cluster) index(t testing.TB, id string) int {
	t.Helper()
	for i, r := range c.replicas {
		if r.id == id {
			return i
		}
	}
	t.Fatalf("no replica %q", id)
	return -1
}

func (c *cluster) close(t testing.TB) {
	t.Helper()
	for _, r := range c.replicas {
		close(r.transport.release)
		closeGroup(t, r.group)
		r.transport.DisconnectAll()
		if r.transport.stopDelay != nil {
			close(r.transport.stopDelay)
		}
	}
	for _, r := range c.replicas {
		if err := r.store.Close(); err != nil {
			t.Error(err)
		}
	}
}

// leader waits until a replica other than not leads and has announced it.
func (c *cluster) leader(t testing.TB, not int) int {
	t.Helper()
	found := -1
	testwait.Until(t, "a leader", func() bool {
		for i, r := range c.replicas {
			if i != not && r.group.Status().Ready {
				found = i
				return true
			}
		}
		return false
	})
	return found
}

// leadBy waits until replica i leads, moving leadership there if need be.
func (c *cluster) leadBy(t testing.TB, i int) {
	t.Helper()
	testwait.Until(t, "leadership at the chosen replica", func() bool {
		if c.replicas[i].group.Status().Ready {
			return true
		}
		_ = c.replicas[c.leader(t, -1)].group.TransferLeadershipTo(t.Context(), c.replicas[i].id) // tried again
		return false
	})
}

// same waits until all replicas have applied what the leader has, and compares their states.
func (c *cluster) same(t testing.TB, leader int, acked []string) {
	t.Helper()
	noError(t, readBarrier(t.Context(), c.replicas[leader].group))
	target := c.replicas[leader].group.Applied()
	for i, r := range c.replicas {
		ctx, cancel := context.WithTimeout(t.Context(), deadline)
		if err := r.group.WaitApplied(ctx, target); err != nil {
			t.Fatalf("replica %d at %d, leader at %d: %v", i, r.group.Applied(), target, err)
		}
		cancel()
		for _, command := range acked {
			if n := count(t, r.store, 1, command); n != 1 {
				t.Fatalf("replica %d counts %d of acknowledged %s", i, n, command)
			}
		}
	}
}

func TestThreeReplicasAndAnIsolatedLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		old := c.leader(t, -1)
		var acked []string
		for i := range 50 {
			do(t, c.replicas[old].group, id(i))
			acked = append(acked, id(i))
		}
		follower := c.replicas[(old+1)%3].group
		if _, _, err := follower.Do(t.Context(), Client, []byte("x")); !errors.Is(err, ErrNotLeader) || !NotAccepted(err) {
			t.Fatalf("a follower said %v", err)
		}

		c.cutOff(old)
		_, _, err := c.replicas[old].group.Do(t.Context(), Client, []byte("lost?"))
		if !errors.Is(err, ErrMaybeAccepted) || !errors.Is(err, raft.ErrLeadershipLost) {
			t.Fatalf("a command on an isolated leader got %v", err)
		}
		if err := readBarrier(t.Context(), c.replicas[old].group); err == nil {
			t.Fatal("an isolated leader confirmed a read")
		}
		fresh := c.leader(t, old)
		testwait.Until(t, "the old leader to be deposed", func() bool { return !c.replicas[old].group.Status().Ready })
		for i := range 50 {
			do(t, c.replicas[fresh].group, id(100+i))
			acked = append(acked, id(100+i))
		}
		c.connect(old)
		fresh = c.leader(t, -1)
		testwait.Until(t, "the command's fate", func() bool { return c.replicas[old].group.Applied() >= c.replicas[fresh].group.Applied() })
		c.same(t, fresh, acked)
		if n := count(t, c.replicas[fresh].store, 1, "lost?"); n != 0 {
			t.Fatalf("a command that reached one of three replicas counts %d", n)
		}
		for i, r := range c.replicas {
			r.machine.mu.Lock()
			terms := r.machine.terms
			r.machine.mu.Unlock()
			for k := 1; k < len(terms); k++ {
				if terms[k] <= terms[k-1] {
					t.Fatalf("replica %d led in terms %v", i, terms)
				}
			}
		}
	})
}

func TestTransferLeadership(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		old := c.leader(t, -1)
		got := newAnswers()
		for i := range 100 {
			noError(t, c.replicas[old].group.Propose(t.Context(), Client, []byte(id(i)), got.done(id(i))))
		}
		noError(t, c.replicas[old].group.TransferLeadership(t.Context()))
		fresh := c.leader(t, old)
		var acked []string
		for i := range 100 {
			a := got.of(id(i))
			if len(a) != 1 || a[0].err != nil && !NotAccepted(a[0].err) {
				t.Fatalf("command %d was answered %v; a transfer must leave nothing unknown", i, a)
			}
			if a[0].err == nil {
				acked = append(acked, id(i))
			}
		}
		do(t, c.replicas[fresh].group, "new")
		c.same(t, fresh, append(acked, "new"))
		if m := c.replicas[old].machine; m.deposed != 1 {
			t.Fatalf("old leader was deposed %d times", m.deposed)
		}
	})
}

// See hashicorp/raft#696: a transfer whose last message never returns leaves a leader that refuses every proposal for ever. Checked without the
// restart in reconcile: no command is accepted again within the deadline.
func TestStuckTransferRestartsRaft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		old := c.leader(t, -1)
		do(t, c.replicas[old].group, "before")
		c.replicas[old].transport.hang.Store(true)
		if err := c.replicas[old].group.TransferLeadership(t.Context()); !errors.Is(err, ErrTransferFailed) {
			t.Fatalf("got %v, want ErrTransferFailed", err)
		}
		if c.replicas[old].transport.hanging.Load() == 0 {
			t.Fatal("the transfer never got to its last message: the test shows nothing")
		}
		_, _, err := c.replicas[old].group.Do(t.Context(), Client, []byte("refused"))
		if !errors.Is(err, ErrTransferring) || !NotAccepted(err) {
			t.Fatalf("got %v, want ErrTransferring", err)
		}
		testwait.Until(t, "a command after the restart", func() bool {
			leader := c.leader(t, -1)
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			_, _, err := c.replicas[leader].group.Do(ctx, Engine, []byte("after"))
			return err == nil
		})
		if n := c.replicas[old].group.Status().Restarts; n != 1 {
			t.Fatalf("raft was restarted %d times, want 1", n)
		}
		c.same(t, c.leader(t, -1), []string{"before"})
		if n := count(t, c.replicas[old].store, 1, "refused"); n != 0 {
			t.Fatalf("a refused command counts %d", n)
		}
	})
}
