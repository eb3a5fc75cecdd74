package robustness

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"syscall"
	"testing"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/test/support/testscale"
	"github.com/sealane/sealane/test/support/testwait"
)

// startHealthy starts three nodes with the default number of shards under a light load, and lets them settle.
func startHealthy(t testing.TB) (context.Context, *Run) {
	t.Helper()
	ctx := testwait.Context(t, 20*time.Minute)
	r := startRun(ctx, t, func(o *RunOptions) {
		o.Shards = 16
		o.PerSecond = 30
		o.ProbeEvery = time.Second
		o.Registers = 1
		o.Readers = 1
		o.WholeClient = true
	})
	r.Receiver.Calm()
	mustSettle(t, r)
	return ctx, r
}

// awaitViews waits until the view of each of some nodes is as wanted.
func awaitViews(ctx context.Context, members []*Member, wanted func(*sealanev1.Cluster) bool) error {
	return testwait.Poll(ctx, func() error {
		for _, m := range members {
			// The end of the wait must not cut a call short, or the error would lack the last view.
			call, cancel := context.WithTimeout(context.WithoutCancel(ctx), 10*time.Second)
			response, err := m.Cluster().GetCluster(call, &sealanev1.GetClusterRequest{})
			cancel()
			if err != nil {
				return fmt.Errorf("%s: %w", m.ID, err)
			}
			if view := response.GetCluster(); !wanted(view) {
				return fmt.Errorf("%s says %s: %v", m.ID, view.GetHealth(), view.GetFindings())
			}
		}
		return nil
	})
}

func mustBeHealthy(t testing.TB, r *Run) {
	t.Helper()
	mustRun(t, r, awaitViews(testwait.Context(t, 3*time.Minute), r.Members(), func(view *sealanev1.Cluster) bool {
		return view.GetHealth() == sealanev1.ClusterHealth_HEALTHY && len(view.GetMissingReports()) == 0
	}))
}

// mustSettle waits until the cluster is healthy, every node leads shards, and no leadership has moved for some seconds.
// A fault that interrupts a transfer costs an election of its own.
func mustSettle(t testing.TB, r *Run) {
	t.Helper()
	mustBeHealthy(t, r)
	var terms uint64
	var changed time.Time
	mustRun(t, r, awaitViews(testwait.Context(t, 3*time.Minute), r.Members()[:1], func(view *sealanev1.Cluster) bool {
		sum := view.GetControlGroup().GetTerm()
		for _, shard := range view.GetShards() {
			sum += shard.GetTerm()
		}
		if sum != terms {
			terms = sum
			changed = time.Now()
		}
		idle := slices.ContainsFunc(view.GetNodes(), func(n *sealanev1.Node) bool { return n.GetLeading() == 0 })
		return !idle && time.Since(changed) > 8*time.Second
	}))
}

func others(r *Run, m *Member) []*Member {
	return slices.DeleteFunc(r.Members(), func(other *Member) bool { return other == m })
}

// awaitService submits to every shard through each of some nodes. It returns how long it took until all had accepted a
// message, and until one of each had been delivered. The messages are larger than a packet.
func awaitService(
	ctx context.Context, r *Run, through []*Member, every time.Duration,
) (accepted, sent time.Duration, err error) {
	began := time.Now()
	var probes []*Probe
	for _, m := range through {
		for _, shard := range r.Probes {
			probes = append(probes, &Probe{
				Shard: shard.Shard, Destination: shard.Destination, Every: every, Padding: 2000,
				Client: m.static, Record: r.record, Seed: rand.Uint64(), // the seed only keeps the keys apart
			})
		}
	}
	ctx, stop := context.WithCancel(ctx)
	for _, p := range probes {
		p.Run(ctx)
		defer p.Wait()
	}
	defer stop()
	for i, p := range probes {
		err := testwait.Poll(ctx, func() error {
			id := through[i/len(r.Probes)].ID
			writtenAt, ok := p.WrittenSince(began)
			if !ok {
				return fmt.Errorf("%s accepts nothing for shard %d", id, p.Shard)
			}
			sentAt, ok := p.SentSince(r.Receiver, began)
			if !ok {
				return fmt.Errorf("what %s accepted for shard %d is not delivered", id, p.Shard)
			}
			accepted = max(accepted, writtenAt.Sub(began))
			sent = max(sent, sentAt.Sub(began))
			return nil
		})
		if err != nil {
			return 0, 0, err
		}
	}
	return accepted, sent, nil
}

// TestHealthThroughShortPauses stops each pair of nodes for a second, which must cause no election.
func TestHealthThroughShortPauses(t *testing.T) {
	if !testscale.Full() {
		t.Skip("a busy machine lengthens the pauses; make release-check PARTS=health-real runs it")
	}
	ctx, r := startHealthy(t)
	elections := func() (sum float64) {
		for _, m := range r.Members() {
			values, err := m.metrics(ctx)
			must(t, err)
			sum += values["sealane_unplanned_elections_total"]
		}
		return sum
	}
	for _, running := range r.Members() {
		before := elections()
		began := time.Now()
		for _, m := range others(r, running) {
			must(t, m.Signal(syscall.SIGSTOP))
		}
		testwait.Sleep(ctx, time.Second)
		for _, m := range others(r, running) {
			must(t, m.Signal(syscall.SIGCONT))
		}
		paused := time.Since(began)
		accepted, _, err := awaitService(testwait.Context(t, time.Minute), r, r.Members(), 250*time.Millisecond)
		mustRun(t, r, err)
		t.Logf("FIGURE all but %s paused for %s: accepted %s later", running.ID, round(paused), round(accepted))
		mustSettle(t, r)
		if count := elections() - before; count != 0 {
			t.Errorf("%v elections after all but %s were paused for %s", count, running.ID, round(paused))
		}
	}
	finish(ctx, t, r, nil)
}

// BenchmarkFailover measures the time until a surviving node accepts submits for every shard again, to within the
// 100 ms between probes. The goals are 2 s after a leader's node is killed, and 5 s after it falls silent.
//
//	go test ./test/robustness -run '^$' -bench Failover -benchtime 5x
func BenchmarkFailover(b *testing.B) {
	b.Run("killed", func(b *testing.B) {
		measureFailover(b, func(_ context.Context, r *Run, m *Member) (func() error, error) {
			return func() error { return r.Launch(m) }, r.Kill(m)
		})
	})
	b.Run("silent", func(b *testing.B) {
		measureFailover(b, func(ctx context.Context, r *Run, m *Member) (func() error, error) {
			return func() error { return r.o.Net.Plug(ctx, m.ID) }, r.o.Net.Unplug(ctx, m.ID)
		})
	})
}

func measureFailover(b *testing.B, fail func(context.Context, *Run, *Member) (repair func() error, err error)) {
	ctx, r := startHealthy(b)
	var times []time.Duration
	for b.Loop() {
		leader := mustLead(b, r, uint32(len(times))%r.o.Shards)
		repair, err := fail(ctx, r, leader)
		must(b, err)
		accepted, _, err := awaitService(testwait.Context(b, time.Minute), r, others(r, leader)[:1], 100*time.Millisecond)
		mustRun(b, r, err)
		times = append(times, accepted)
		must(b, repair())
		mustSettle(b, r)
	}
	b.ReportMetric(0, "ns/op") // it would include the repairs
	b.ReportMetric(median(times).Seconds(), "median-s")
	b.ReportMetric(slices.Max(times).Seconds(), "worst-s")
}
