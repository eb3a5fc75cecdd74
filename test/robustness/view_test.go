package robustness

import (
	"math/rand/v2"
	"syscall"
	"testing"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/base/fault"
	"github.com/sealane/sealane/test/support/programs"
	"github.com/sealane/sealane/test/support/testscale"
	"github.com/sealane/sealane/test/support/testwait"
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
	must(t, c.Start(testwait.Context(t, time.Minute)))
	return c
}

// A node asks all others before it describes the cluster, so one slow peer delays the answer of every node.
func TestViewBesideASlowPeer(t *testing.T) {
	testscale.Nightly(t)
	t.Parallel()
	c := startIdleCluster(t)
	ctx := testwait.Context(t, time.Minute)
	delay := func(l *fault.Link) { l.Delay = 400 * time.Millisecond }
	for _, peer := range []string{"n1", "n2"} {
		must(t, c.Member("n3").Faults.Link(ctx, c.Member(peer).Site.Peer, delay))
		must(t, c.Member(peer).Faults.Link(ctx, c.Member("n3").Site.Peer, delay))
	}
	testwait.Sleep(ctx, time.Second) // the answers that the nodes have cached must expire

	must(t, c.Member("n1").Ready(ctx))
	must(t, c.AwaitLeaders(ctx))
	must(t, c.AwaitCaughtUp(ctx, c.Member("n1")))
}

func TestCutTransferWaitsForALeader(t *testing.T) {
	testscale.Nightly(t)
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
	const afterTheFirstView = viewWithin * 4 / 3
	resume := time.AfterFunc(afterTheFirstView, func() { signalAll(syscall.SIGCONT) })
	defer resume.Stop()

	ctx := testwait.Context(t, time.Minute)
	_, undo, err := cutTransfer(ctx, r, rand.New(rand.NewPCG(1, 1)))
	must(t, err)
	must(t, undo(ctx))
}

func TestAMemberDoesNotCatchUpWithItself(t *testing.T) {
	testscale.Nightly(t)
	t.Parallel()
	c := startIdleCluster(t)
	must(t, c.Kill(c.Member("n2")))
	must(t, c.Kill(c.Member("n3")))
	if err := c.AwaitCaughtUp(testwait.Context(t, 3*time.Second), c.Member("n1")); err == nil {
		t.Error("n1 counts as caught up, although no other member has answered")
	}
}

// Of five members, n1 is behind, n2 and n3 have no replica of the shard, and n4 leads it.
func TestCatchingUpNeedsTheLeadersView(t *testing.T) {
	view := func(node, position string) *sealanev1.Cluster {
		shard := &sealanev1.Shard{Leader: "n4", AppliedPosition: position}
		return &sealanev1.Cluster{AnsweredBy: node, Shards: []*sealanev1.Shard{shard}}
	}
	views := []*sealanev1.Cluster{view("n1", "0:7"), view("n2", ""), view("n3", "")}
	if positions, err := leadersPositions(views, 5); err == nil {
		t.Errorf("n1 is to catch up with %v, which is its own position", positions)
	}
	positions, err := leadersPositions(append(views, view("n4", "0:90")), 5)
	must(t, err)
	if positions[0] != 90 {
		t.Errorf("n1 is to catch up with %v, want the leader's 90", positions)
	}
}
