package robustness

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/sealane/sealane/test/support/testscale"
	"github.com/sealane/sealane/test/support/testwait"
)

// rounds is how often a scenario is repeated.
var rounds = testscale.Pick(2, 20)

// startScenario starts three nodes, and a load that uses only the cluster-wide client. At full scale the probes are
// frequent enough to measure gaps, and the scenarios run one at a time so that the figures mean something.
func startScenario(t *testing.T, change func(*RunOptions)) (context.Context, *Run) {
	t.Helper()
	if !testscale.Full() {
		t.Parallel()
	}
	ctx := testwait.Context(t, 20*time.Minute)
	r := startRun(ctx, t, func(o *RunOptions) {
		o.Shards = testscale.Pick[uint32](2, 4)
		o.PerSecond = testscale.Pick(100, 300)
		o.ProbeEvery = testscale.Pick(50*time.Millisecond, 20*time.Millisecond)
		o.WholeClient = true
		if change != nil {
			change(o)
		}
	})
	_, err := r.AwaitWritable(ctx, time.Now())
	mustRun(t, r, err)
	return ctx, r
}

// mustPlan fails the test for any disruption that planned operations must not cause.
func mustPlan(t *testing.T, r *Run, e *Ending) {
	t.Helper()
	for _, d := range r.disruptions(e) {
		t.Error(d)
	}
}

// TestTransfers moves leaderships under load. Goal: no more than 300 ms without a send, no RECOVERY, no failed call.
func TestTransfers(t *testing.T) {
	testscale.Nightly(t)
	ctx, r := startScenario(t, nil)
	var sends, writes []time.Duration
	for i := range 2 * rounds {
		p := r.Probes[i%len(r.Probes)]
		began := time.Now()
		must(t, r.Transfer(ctx, p.Shard, ""))
		testwait.Sleep(ctx, testscale.Pick(300*time.Millisecond, time.Second)) // the gaps are measured in this time
		now := time.Now()
		sends, writes = append(sends, p.SendGap(r.Receiver, began, now)), append(writes, p.Gap(began, now))
	}
	show(t, "transfer: time without a send", sends)
	show(t, "transfer: time without a write", writes)
	mustPlan(t, r, finish(ctx, t, r, nil))
}

// show prints the figures of a scenario.
func show(t *testing.T, what string, d []time.Duration) {
	t.Helper()
	t.Logf("FIGURE %s: median %s, worst %s of %d", what, round(median(d)), round(slices.Max(d)), len(d))
}

// TestRollingRestart gracefully restarts the nodes one by one under load. Goal: no failed call, no RECOVERY.
func TestRollingRestart(t *testing.T) {
	testscale.Nightly(t)
	ctx, r := startScenario(t, nil)
	began := time.Now()
	for range max(1, rounds/3) {
		must(t, r.RollingRestart(ctx))
	}
	now := time.Now()
	t.Logf("FIGURE rolling restart: took %s, longest time without a write of some shard %s, without a send %s",
		round(now.Sub(began)), round(r.WriteGap(began, now)), round(r.SendGap(began, now)))
	mustPlan(t, r, finish(ctx, t, r, nil))
}

// TestGrowAndShrink grows from three nodes to five, drains and removes two of the founders, all under load: no failed call, no RECOVERY.
func TestGrowAndShrink(t *testing.T) {
	testscale.Nightly(t)
	ctx, r := startScenario(t, nil)
	began := time.Now()
	for _, id := range []string{"n4", "n5"} {
		if _, err := r.Join(ctx, id); err != nil {
			t.Fatalf("%s: %v\n%s", id, err, r.Describe(ctx))
		}
	}
	settled, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	mustRun(t, r, r.AwaitReplicas(settled))
	t.Logf("FIGURE from three nodes to five: %s", round(time.Since(began)))
	shrinking := time.Now()
	for _, id := range []string{"n1", "n2"} {
		if err := r.Leave(settled, r.Member(id)); err != nil {
			t.Fatalf("%s: %v\n%s", id, err, r.Describe(ctx))
		}
	}
	mustRun(t, r, r.AwaitReplicas(settled))
	now := time.Now()
	t.Logf("FIGURE from five nodes to three others: %s; over both, longest time without a write of some shard %s, without a send %s",
		round(now.Sub(shrinking)), round(r.WriteGap(began, now)), round(r.SendGap(began, now)))
	mustPlan(t, r, finish(ctx, t, r, nil))
}
