package robustness

import (
	"context"
	"errors"
	"flag"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/sealane/sealane/test/support/audit"
	"github.com/sealane/sealane/test/support/programs"
	"github.com/sealane/sealane/test/support/testcheck"
	"github.com/sealane/sealane/test/support/testscale"
	"github.com/sealane/sealane/test/support/testwait"
)

var loopback = flag.Bool("loopback", false, "run the nodes on loopback, also where network namespaces are available")

func TestMain(m *testing.M) {
	programs.Prepare(programs.Node)
	programs.PrepareForCheck(programs.NodeWithFaults)
	m.Run()
}

var must = testcheck.NoError

// within repeats a check until it passes. The limit is part of what the test asserts.
func within(t testing.TB, limit time.Duration, check func() error) {
	t.Helper()
	must(t, testwait.Poll(testwait.Context(t, limit), check))
}

// network uses namespaces if the machine permits them and loopback otherwise, and logs which.
func network(t testing.TB, faults func(id string) *Faults) Net {
	t.Helper()
	if *loopback {
		return NewLoopback(faults)
	}
	n, err := NewNamespaces()
	if errors.Is(err, ErrNoNamespaces) {
		t.Logf("plain loopback, cuts are made inside the nodes: %v", err)
		return NewLoopback(faults)
	}
	must(t, err)
	t.Cleanup(func() { must(t, n.Close()) })
	return n
}

// startRun starts three nodes under load, unless change says otherwise, and stops them when the test ends.
func startRun(ctx context.Context, t testing.TB, change func(*RunOptions)) *Run {
	t.Helper()
	var r *Run
	o := RunOptions{
		ClusterOptions: ClusterOptions{
			Dir: t.ArtifactDir(), Nodes: 3, Shards: 4,
			Log: func(format string, args ...any) {
				t.Helper()
				t.Logf("%s "+format, append([]any{time.Now().Format("15:04:05.000")}, args...)...)
			},
		},
		Seed: testscale.Seed(t), PerSecond: testscale.Pick(200, 600), ProbeEvery: 100 * time.Millisecond,
		Registers: testscale.Pick(2, 4), Readers: testscale.Pick(1, 4),
	}
	change(&o)
	if o.Binary == "" {
		o.Binary = programs.SealaneWithFaults(t)
	}
	if o.Net == nil {
		o.Net = network(t, func(id string) *Faults { return r.Member(id).Faults })
	}
	r, err := StartRun(ctx, o)
	must(t, err)
	t.Cleanup(func() { must(t, r.Close()) })
	return r
}

// mustRun is must that adds how the nodes see the cluster.
func mustRun(t testing.TB, r *Run, err error) {
	t.Helper()
	if err != nil {
		t.Fatalf("%v\n%s", err, r.Describe(t.Context()))
	}
}

// finish ends a run, prints its summary, and fails the test for every finding.
func finish(ctx context.Context, t testing.TB, r *Run, events []Event) *Ending {
	t.Helper()
	r.derived = &audit.Derived{}
	e, err := r.Finish(ctx, rand.New(rand.NewPCG(r.o.Seed, 4)))
	t.Logf("%s", r.Summary(events, e))
	if err != nil {
		t.Fatalf("the run did not come to its end: %v", err)
	}
	for _, f := range r.Findings(e) {
		t.Error(f)
	}
	return e
}
