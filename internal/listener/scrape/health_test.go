package scrape

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/sealane/sealane/lane"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/test/support/shardtest"
)

func TestTroubledDestinationsKeepTheirNames(t *testing.T) {
	all := healthByName{"zeta": {circuitOpen: true}}
	for i := range 2 * maxMetricDestinations {
		all[fmt.Sprint("d", i)] = health{oldestDue: time.Second}
	}
	got := all.bounded(slices.Sorted(maps.Keys(all)))
	if len(got) != maxMetricDestinations+1 || !got["zeta"].circuitOpen || got[otherDestinations] != (health{oldestDue: time.Second}) {
		t.Errorf("%d series; zeta %+v, the others %+v", len(got), got["zeta"], got[otherDestinations])
	}
}

func TestIdleCircuitsDoNotCount(t *testing.T) {
	for circuit, want := range map[lane.CircuitState]bool{
		{Phase: lane.CircuitHalfOpen}:                      false,
		{Phase: lane.CircuitOpen, OpenUntil: 1}:            false,
		{Phase: lane.CircuitHalfOpen, TrialInFlight: true}: true,
	} {
		h, err := targetHealth(shardtest.NewMem(), &record.LaneRecord{}, &record.TargetRecord{Circuit: circuit}, 2)
		if err != nil || h.circuitOpen != want {
			t.Errorf("%+v: %+v, %v", circuit, h, err)
		}
	}
}
