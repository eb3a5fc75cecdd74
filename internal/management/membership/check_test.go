package membership_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sealane/sealane/controlops"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/catalog/plan"
	"github.com/sealane/sealane/internal/management/membership"
	"github.com/sealane/sealane/replication"
)

// checked is a fake of three nodes and one shard whose replicas keep checks. Only the shard's digests can differ.
type checked struct {
	*fake
	sums   map[string]byte // by node
	deaf   string          // the node that records no check
	refill func(ctx context.Context, node, source string) error
	stop   func() error
}

func runChecked(t *testing.T, interval time.Duration, test func(*testing.T, *checked)) {
	synctest.Test(t, func(t *testing.T) {
		c := &checked{fake: newFake(t, 1, "n1", "n2", "n3"), sums: map[string]byte{}}
		for _, n := range c.node {
			n.checks = map[uint32]plan.Check{}
		}
		c.refill = func(_ context.Context, node, source string) error {
			c.locked(func() { c.sums[node] = c.sums[source] })
			return nil
		}
		c.start(interval)
		defer func() { _ = c.stop() }()
		test(t, c)
	})
}

func (c *checked) start(interval time.Duration) {
	_, c.stop = c.drive(func(o *membership.Options) { o.Groups, o.VerifyInterval = c, interval })
}

func (c *checked) locked(fn func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	fn()
}

func (c *checked) DigestAt(_ context.Context, node string, group uint32, _ uint64, _ bool) (sum [32]byte, _ replication.DigestState, _ error) {
	c.locked(func() { sum[0] = byte(group) * c.sums[node] })
	return sum, replication.DigestDone, nil
}

func (c *checked) RecordCheck(_ context.Context, node string, group uint32, check plan.Check) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if node == c.deaf {
		return errors.New("unknown change")
	}
	c.node[node].checks[group] = check
	return nil
}

func (c *checked) Refill(ctx context.Context, node string, _ uint32, source string) error {
	return c.refill(ctx, node, source)
}

func (c *checked) raise() {
	c.mustApply(&catalog.RaiseVersion{To: 8, Confirmed: []string{replicaID("n1", 1), replicaID("n2", 1), replicaID("n3", 1)}})
}

// wantMarks lets time pass and checks how many comparisons there were in all.
func (c *checked) wantMarks(after time.Duration, want int) {
	c.t.Helper()
	pass(after)
	c.mu.Lock()
	defer c.mu.Unlock()
	if got := strings.Count(strings.Join(c.log, "\n"), "digest on"); got != want {
		c.t.Fatalf("%d comparisons, want %d", got, want)
	}
}

// wantCheck lets a minute pass and checks what n1 knows of the shard.
func (c *checked) wantCheck(noMajority bool, quarantined ...string) {
	c.t.Helper()
	pass(time.Minute)
	c.mu.Lock()
	defer c.mu.Unlock()
	got := c.node["n1"].checks[1]
	if got.NoMajority != noMajority || !slices.EqualFunc(got.Quarantined, quarantined, strings.HasPrefix) {
		c.t.Fatalf("%+v, want no majority %t and %q quarantined", got, noMajority, quarantined)
	}
}

func (c *checked) wantRepair(id, from string, state catalog.OperationState, detail string) {
	c.t.Helper()
	c.order(id, controlops.RepairReplicas, catalog.OperationParams{Group: 1, From: from})
	pass(time.Minute)
	if o := c.operation(id); o.State != state || !strings.Contains(o.Targets[0].Detail, detail) {
		c.t.Fatalf("%s: %s %+v, want %s with %q", id, o.State, o.Targets, state, detail)
	}
}

func TestScheduleOutlivesTheDriver(t *testing.T) {
	const interval = 10 * time.Minute
	runChecked(t, interval, func(t *testing.T, c *checked) {
		for _, marks := range []int{0, 2, 2, 4} {
			c.wantMarks(6*time.Minute, marks)
			_ = c.stop()
			c.start(interval)
		}
		c.locked(func() {
			if all, err := catalog.Operations(c.st, 0, 1); err != nil || len(all) > 0 {
				t.Errorf("the schedule left operations: %+v %v", all, err)
			}
		})
	})
}

func TestANewClusterIsComparedOnlyAfterItsFirstMinutes(t *testing.T) {
	runChecked(t, 24*time.Hour, func(t *testing.T, c *checked) {
		c.raise()
		c.mustApply(&catalog.OpenFeatures{Version: 8})
		c.wantMarks(9*time.Minute, 0)
		c.wantMarks(2*time.Minute, 2)
		c.wantMarks(time.Hour, 2)
	})
}

func TestComparisonsWithoutASchedule(t *testing.T) {
	runChecked(t, 0, func(t *testing.T, c *checked) {
		c.wantMarks(time.Hour, 0)
		c.raise()
		c.order("upgrade", controlops.UpgradeCluster, catalog.OperationParams{})
		c.wantMarks(time.Minute, 0)
		before := c.operation("upgrade").State
		c.mustApply(&catalog.OpenFeatures{Version: 8})
		c.wantMarks(time.Minute, 2)
		if after := c.operation("upgrade").State; before != catalog.OperationApplying || after != catalog.OperationCompleted {
			t.Errorf("the upgrade is %s before the features open and %s after", before, after)
		}
		c.order("verify", controlops.VerifyDigests, catalog.OperationParams{AllShards: true})
		c.wantMarks(time.Minute, 4) // the control group too
	})
}

func TestMajorityDecidesOnceItAnswers(t *testing.T) {
	runChecked(t, 0, func(t *testing.T, c *checked) {
		c.locked(func() { c.sums["n1"], c.node["n3"].dead = 1, true })
		c.order("verify", controlops.VerifyDigests, catalog.OperationParams{Group: 1})
		c.wantCheck(true)
		c.locked(func() { c.node["n3"].dead, c.deaf = false, "n1" })
		c.wantCheck(true)
		c.locked(func() { c.deaf = "" })
		c.wantCheck(false, "n1")

		// A second replica with the same fault does not outvote the last sound one.
		c.locked(func() { c.sums["n2"] = 1 })
		c.order("again", controlops.VerifyDigests, catalog.OperationParams{Group: 1})
		c.wantCheck(true, "n1")
		c.raise()
		c.wantRepair("undecided", "", catalog.OperationOutstanding, "no majority")
		c.wantRepair("decided", "n3", catalog.OperationCompleted, "refilled n1, n2 from n3")
		c.wantCheck(false)
	})
}

func TestFailedRepairKeepsTheQuarantine(t *testing.T) {
	runChecked(t, 0, func(t *testing.T, c *checked) {
		c.raise()
		c.locked(func() { c.sums["n2"] = 1 })
		c.wantRepair("minority", "n2", catalog.OperationOutstanding, "n2 is not in the majority")
		works := c.refill
		c.refill = func(context.Context, string, string) error { return errors.New("disk full") }
		c.wantRepair("fails", "", catalog.OperationOutstanding, "cannot refill n2 from n1: disk full")
		c.refill = func(context.Context, string, string) error { return nil }
		c.wantRepair("differs again", "", catalog.OperationOutstanding, "1 of 3 replicas differ")
		c.refill = func(ctx context.Context, _, _ string) error { <-ctx.Done(); return ctx.Err() }
		c.wantRepair("hangs", "", catalog.OperationApplying, "refilling n2 from n1")
		c.mustApply(&catalog.FinishOperation{ID: "hangs", State: catalog.OperationCancelled})
		c.wantCheck(false, "n2")
		c.refill = works
		c.wantRepair("works", "", catalog.OperationCompleted, "refilled n2 from n1")
		c.wantCheck(false)
	})
}
