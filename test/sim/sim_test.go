package sim

import (
	"fmt"
	"testing"

	"go.uber.org/goleak"

	"github.com/sealane/sealane/test/support/testscale"
)

const (
	replicas = 3
	steps    = 400 // of each run
)

// TestMain also looks for goroutines that a closed store left behind.
func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// TestSimulation runs seeds. A failing one prints the command that runs it alone.
func TestSimulation(t *testing.T) {
	did := map[string]int{}
	for _, seed := range testscale.Seeds(t, 12, 300) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			c := NewCluster(t, seed, replicas)
			// A third of the seeds each: version 7, the newest version, and a raise while members lag, crash and
			// install snapshots.
			c.traffic.RaiseAt = []uint64{0, 1, 2 + c.rng.Uint64N(uint64(steps/3+1))}[seed%3]
			t.Cleanup(func() {
				if t.Failed() {
					t.Log(testscale.Repeat(t, seed))
				}
			})
			c.Run(steps)
			for k, n := range c.did {
				did[k] += n
			}
		})
	}
	if _, chosen := testscale.Chosen(t); chosen || t.Failed() {
		return
	}
	for _, must := range []string{
		"batch applied", "flush", "caches forgotten", "restart", "crash", "crash with loss", "snapshot taken", "snapshot installed", "disk wiped",
		"snapshot installed across a raise",
	} {
		if did[must] == 0 {
			t.Errorf("no seed ever made this step: %s", must)
		}
	}
}
