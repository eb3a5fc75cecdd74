package scrape

import (
	"fmt"
	"testing"

	"github.com/sealane/sealane/shard"
)

// Beyond the bound, destinations share one series, and nothing is lost from the sum.
func TestMetricDestinationsAreBounded(t *testing.T) {
	byName := make(map[string]*laneSums)
	for i := range maxMetricDestinations + 50 {
		byName[fmt.Sprintf("d%05d", i)] = &laneSums{counts: shard.LaneCounts{Scheduled: 1}}
	}
	out := bounded(byName)
	if len(out) != maxMetricDestinations+1 || out[otherDestinations].counts.Scheduled != 50 {
		t.Fatalf("%d series, %d in the last", len(out), out[otherDestinations].counts.Scheduled)
	}
}
