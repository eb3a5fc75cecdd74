package replication

import (
	"io"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// holdAtMost reopens all replicas with a bound on the log that is kept for a fill.
func (c *cluster) holdAtMost(t *testing.T, bytes func() uint64) {
	adjust := c.adjust
	c.adjust = func(o *Options) {
		adjust(o)
		o.PinnedBytes = bytes
	}
	for i := range c.replicas {
		c.restart(t, i)
	}
}

func TestOutrunReplicaIsReported(t *testing.T) {
	skipIfShort(t)
	synctest.Test(t, func(t *testing.T) {
		c, sends := installCluster(t, 3)
		c.holdAtMost(t, func() uint64 { return 1 << 10 })
		leader, away, acked := leaveBehind(t, c, 20, 200)
		g := c.replicas[leader].group

		// Each state takes as long to send as 200 entries take to write, until the load ends.
		sending, loadEnded := make(chan chan struct{}), make(chan struct{})
		during := func(_ int64, data io.Reader) io.Reader {
			written := make(chan struct{})
			select {
			case sending <- written:
				<-written
			case <-loadEnded:
			}
			return data
		}
		sends[leader].change.Store(&during)
		c.connect(away)
		for round := 1; round <= 3; round++ {
			written := <-sending
			if outrun := g.Outrun(); round > 1 && !slices.Equal(outrun, []string{c.replicas[away].id}) {
				t.Errorf("after %d useless states, these are outrun: %v", round-1, outrun)
			}
			acked = append(acked, doMany(t, g, 200*round, 200*round+200)...)
			synctest.Wait()
			close(written)
		}
		close(loadEnded)
		<-time.After(time.Minute)
		c.same(t, leader, acked)
		if outrun := g.Outrun(); len(outrun) > 0 {
			t.Errorf("%v has caught up, and still counts as outrun", outrun)
		}
	})
}

// The replica needs several times catchUpPin for the entries that were written while its state was sent.
func TestSlowReplicaCatchesUpFromTheLog(t *testing.T) {
	skipIfShort(t)
	synctest.Test(t, func(t *testing.T) {
		c, sends := installCluster(t, 3)
		leader, away, acked := leaveBehind(t, c, 20, 200)
		g, slow := c.replicas[leader].group, c.replicas[away]
		sending, goOn := holdFirstState(sends[leader])
		sends[leader].setHook(func(kind string, to raft.ServerID, call func() error) error {
			if string(to) == slow.id && kind == "append" && slow.group.Status().Installs > 0 {
				<-time.After(catchUpPin / 3)
			}
			return call()
		})
		c.connect(away)
		<-sending
		next := 200 + 10*maxAppendEntries
		acked = append(acked, doMany(t, g, 200, next)...)
		close(goOn)
		for round := range 10 {
			<-time.After(catchUpPin / 3)
			acked = append(acked, doMany(t, g, next, next+20)...) // each round causes a snapshot
			next += 20
			if round == 0 && !g.Filling() {
				t.Error("the leader does not report the fill")
			}
		}
		sends[leader].setHook(func(_ string, _ raft.ServerID, call func() error) error { return call() })
		<-time.After(time.Minute)
		c.same(t, leader, acked)
		if n := slow.group.Status().Installs; n != 1 {
			t.Errorf("the replica got %d states", n)
		}
		if g.Filling() {
			t.Error("the leader reports a fill that has ended")
		}
	})
}

// The disk fills while a state is on its way. No further snapshot follows that would notice it.
func TestFillEndsWhenItsLogNoLongerFits(t *testing.T) {
	skipIfShort(t)
	synctest.Test(t, func(t *testing.T) {
		c, sends := installCluster(t, 3)
		var room atomic.Uint64
		room.Store(DefaultPinnedBytes)
		c.holdAtMost(t, room.Load)
		leader, away, acked := leaveBehind(t, c, 20, 100)
		g := c.replicas[leader].group
		sending, goOn := holdFirstState(sends[leader])
		c.connect(away)
		<-sending
		acked = append(acked, doMany(t, g, 100, 200)...)
		<-time.After(2 * catchUpCheck)
		before := g.KeptLogBytes()
		room.Store(before / 2)
		<-time.After(2 * catchUpCheck)
		if after := g.KeptLogBytes(); before == 0 || after > 0 {
			t.Errorf("%d bytes were kept with room for them, and %d without", before, after)
		}
		close(goOn)
		<-time.After(time.Minute)
		c.same(t, leader, acked)
		if n := c.replicas[away].group.Status().Installs; n != 1 {
			t.Errorf("the replica installed %d states, although the first was of no use", n)
		}
	})
}
