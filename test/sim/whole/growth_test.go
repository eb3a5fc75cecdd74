package whole

import (
	"testing"
	"time"

	"github.com/sealane/sealane/test/support/testnode"
)

// TestShardsAreAddedWhileDrained is a short run with only this fault, which a seed of the longer runs may never choose.
func TestShardsAreAddedWhileDrained(t *testing.T) {
	const seed = 1
	p := plan{
		nodes: 3, shards: 2, workers: 1, registers: 1, volumeBytes: 192 << 20, lasts: 2500 * time.Millisecond,
		faults: []fault{{"more shards while drained", (*nemesis).addShardsWhileDrained}},
	}
	testnode.SimulateSeeded(t, seed, func(t *testnode.T) {
		r := newRun(t, seed, p)
		r.execute()
		for _, problem := range r.problems {
			t.Error(problem)
		}
	})
}
