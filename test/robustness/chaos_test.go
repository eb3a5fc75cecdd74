package robustness

import (
	"flag"
	"math/rand/v2"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/sealane/sealane/internal/base/fault"
	"github.com/sealane/sealane/test/support/streamload"
	"github.com/sealane/sealane/test/support/testscale"
	"github.com/sealane/sealane/test/support/testwait"
)

var onlyFaults = flag.String("faults", "", "inject only the faults whose name matches this regular expression")

// TestChaos injects faults into a cluster of real processes under load, and then audits: nothing acknowledged is lost,
// no request is unexplained, all replicas are equal, reads were linearizable, and everything due makes progress once
// the faults have stopped. The audit reads every message, which takes about half as long as the load did.
func TestChaos(t *testing.T) {
	testscale.Nightly(t)
	t.Parallel()
	chaos(t, 3, testscale.Pick(3*time.Minute, 10*time.Minute))
}

func TestChaosOnFiveNodes(t *testing.T) {
	testscale.OnlyFull(t, "it injects faults for ten minutes")
	chaos(t, 5, 10*time.Minute)
}

func TestChaosOnOneNode(t *testing.T) {
	testscale.OnlyFull(t, "it injects faults for two minutes")
	chaos(t, 1, 2*time.Minute)
}

func chaos(t *testing.T, nodes int, length time.Duration) {
	faults := chaosFaults(t, nodes > 1)
	ctx := testwait.Context(t, length+testscale.Pick(8*time.Minute, 12*time.Minute))
	r := startRun(ctx, t, func(o *RunOptions) {
		o.Nodes = nodes
		o.Env = []string{fault.SnapshotVariable + "=500", fault.TrailingVariable + "=200"}
	})
	must(t, r.Subscribe(ctx, streamload.Options{
		Partitions: 4, Publishers: 2, Batch: 5, Pause: 400 * time.Millisecond,
		Groups: 1, Consumers: 2, Lease: 2 * time.Second, KillEvery: 151, Pushes: map[string]string{"ordered": ""},
	}))
	events := r.Harm(ctx, faults, rand.New(rand.NewPCG(r.o.Seed, 3)), time.Now().Add(length))
	finish(ctx, t, r, events)
}

func chaosFaults(t *testing.T, clustered bool) []Fault {
	t.Helper()
	all := slices.Concat(processFaults(), diskFaults())
	if clustered {
		all = slices.Concat(all, networkFaults(), clusterFaults())
	}
	only, err := regexp.Compile(*onlyFaults)
	must(t, err)
	all = slices.DeleteFunc(all, func(f Fault) bool { return !only.MatchString(f.Name) })
	if len(all) == 0 {
		t.Fatalf("-faults=%s names no fault", only)
	}
	return all
}
