package plan_test

import (
	"testing"
	"time"

	"github.com/sealane/sealane/internal/catalog/plan"
)

func TestComparisonsWaitForAFill(t *testing.T) {
	for name, c := range map[string]struct {
		node     string
		applied  uint64
		mismatch bool
		want     int
	}{
		"being filled":       {"n3", 0, false, 0},
		"with a mismatch":    {"n3", 0, true, 1},
		"filled":             {"n3", 100, false, 2},
		"its node is down":   {"n3 dead", 0, false, 2},
		"its disk is filled": {"n3 low", 0, false, 2},
	} {
		s := scene{
			nodes:    []string{"n1", "n2", c.node},
			replicas: []string{"n1 VOTER", "n2 VOTER", "n3 ADDING"},
			raft:     []string{"n1 voter", "n2 voter", "n3 learner"},
			leader:   "n1",
		}
		v := s.view()
		observe(v, "n3", 1, func(g *plan.GroupView) { g.Applied = c.applied })
		if c.mismatch {
			quarantineN3(v)
		}
		if got := len(plan.Comparisons(v)); got != c.want {
			t.Errorf("%s: %d groups may be compared, want %d", name, got, c.want)
		}
	}
}

func TestComparisonsOfALargeGroupAreRarer(t *testing.T) {
	const day = 24 * time.Hour
	for _, c := range []struct {
		setting time.Duration
		bytes   uint64
		want    time.Duration
	}{{-1, 0, day}, {-1, 200 << 20, 3 * day}, {-1, 8 << 30, 7 * day}, {day, 8 << 30, day}, {0, 8 << 30, 0}} {
		if got := plan.ComparisonInterval(c.setting, c.bytes); got != c.want {
			t.Errorf("%+v: %s", c, got)
		}
	}
}
