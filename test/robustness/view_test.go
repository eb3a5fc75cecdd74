package robustness

import (
	"math/rand/v2"
	"syscall"
	"testing"
	"time"

	"github.com/sealane/sealane/test/internal/programs"
)

// startIdleCluster starts three nodes with one shard and no load.
func startIdleCluster(t *testing.T) *Cluster {
	t.Helper()
	var c *Cluster
	c, err := NewCluster(ClusterOptions{
		Binary: programs.SealaneWithFaults(t),
		Dir:    t.ArtifactDir(),
		Nodes:  3,
		Shards: 1,
		Net:    NewLoopback(func(id string) *Faults { return c.Member(id).Faults }),
	})
	must(t, err)
	t.Cleanup(func() { must(t, c.Close()) })
	must(t, c.Start(limited(t, time.Minute)))
	return c
}

// A node asks all others before it describes the cluster, so one slow peer delays the answer of every node.
func TestViewBesideASlowPeer(t *testing.T) {
	t.Parallel()
	c := startIdleCluster(t)
	ctx := limited(t, time.Minute)
	delay := func(l *Link) { l.Delay = 400 * time.Millisecond }
	for _, peer := range []string{"n1", "n2"} {
		must(t, c.Member("n3").Faults.Link(ctx, c.Member(peer).Site.Peer, delay))
		must(t, c.Member(peer).Faults.Link(ctx, c.Member("n3").Site.Peer, delay))
	}
	pause(ctx, time.Second) // the answers that the nodes have cached must expire

	must(t, c.Member("n1").Ready(ctx))
	must(t, c.AwaitLeaders(ctx))
	must(t, c.AwaitCaughtUp(ctx, c.Member("n1")))
}

func TestCutTransferWaitsForALeader(t *testing.T) {
	t.Parallel()
	c := startIdleCluster(t)
	r := &Run{Cluster: c, o: RunOptions{ClusterOptions: c.o}}
	signalAll := func(signal syscall.Signal) {
		for _, m := range c.Members() {
			if err := m.Signal(signal); err != nil {
				t.Error(err)
			}
		}
	}
	signalAll(syscall.SIGSTOP)
	resume := time.AfterFunc(2*time.Second, func() { signalAll(syscall.SIGCONT) }) // after the first view has timed out
	defer resume.Stop()

	ctx := limited(t, time.Minute)
	_, undo, err := cutTransfer(ctx, r, rand.New(rand.NewPCG(1, 1)))
	must(t, err)
	must(t, undo(ctx))
}

func TestAMemberDoesNotCatchUpWithItself(t *testing.T) {
	t.Parallel()
	c := startIdleCluster(t)
	must(t, c.Kill(c.Member("n2")))
	must(t, c.Kill(c.Member("n3")))
	if err := c.AwaitCaughtUp(limited(t, 3*time.Second), c.Member("n1")); err == nil {
		t.Error("n1 counts as caught up, although no other member has answered")
	}
}
