package compat

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/base/fault"
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/test/robustness"
	"github.com/sealane/sealane/test/support/programs"
	"github.com/sealane/sealane/test/support/realnode"
	"github.com/sealane/sealane/test/support/testscale"
	"github.com/sealane/sealane/test/support/testwait"
)

// TestRollingUpgrade replaces one node at a time. The version rises by itself after the last, and from then on the
// released binary is refused.
func TestRollingUpgrade(t *testing.T) { forEach(t, lastRelease, testRollingUpgrade) }

func testRollingUpgrade(t *testing.T, r release) {
	released, current := r.binary(t), currentBinary(t)
	c := startLoadedCluster(t, r)
	for _, m := range c.Members() {
		awaitVersion(t, c.Cluster, r.version)
		c.replace(m, current)
	}
	awaitVersion(t, c.Cluster, rules.Newest)
	c.workAndCompare()
	c.audit()
	checkBackupRefused(t, c.Members()[0], current, released)

	c.Use(string(released))
	late, err := c.Join(step(t), "n4")
	if !errors.Is(err, realnode.ErrEnded) || late.Why() == nil || !strings.Contains(late.Output(), "version") {
		t.Fatalf("a released node that joins must exit and name the version; waiting for it gave: %v", err)
	}
	t.Logf("the released node said: %s", late.Output())
	late.Gone.Store(true)
	view, err := c.Admin.Cluster().GetCluster(step(t), &sealanev1.GetClusterRequest{})
	must(t, err)
	if nodes := view.GetCluster().GetNodes(); len(nodes) != 3 {
		t.Errorf("the released node was registered: %v", nodes)
	}
	c.compareControlAndStop(current)
	for _, m := range c.Members() {
		c.checkDirectoryRefused(m, released)
	}
}

// checkBackupRefused requires the release to refuse a backup of the upgraded cluster by its version.
func checkBackupRefused(t *testing.T, m *robustness.Member, current, released program) {
	backup := filepath.Join(t.TempDir(), "backup")
	current.call(t, m.Site.GRPC, "backup", "create", backup)
	_, err := released.output(step(t), "", "backup", "restore", backup, "--data-dir", t.TempDir(), "--node-id", m.ID)
	if !strings.Contains(fmt.Sprint(err), "made by another version") {
		t.Errorf("the release restoring a newer backup: %v", err)
	}
}

func (c loadedCluster) checkDirectoryRefused(m *robustness.Member, released program) {
	c.t.Helper()
	c.Use(string(released))
	must(c.t, c.Launch(m))
	want := fmt.Sprintf("directory has version %d", rules.Newest)
	if err := m.Ready(step(c.t)); !errors.Is(err, realnode.ErrEnded) || !strings.Contains(m.Output(), want) {
		c.t.Fatalf("on %s the released binary must exit with %q; waiting for it gave: %v", m.ID, want, err)
	}
}

// TestKillDuringUpgrade kills the node that drives the upgrade twice: before any group is raised, and between two shards.
func TestKillDuringUpgrade(t *testing.T) {
	testscale.Nightly(t)
	forEach(t, lastRelease, testKillDuringUpgrade)
}

func testKillDuringUpgrade(t *testing.T, r release) {
	current := program(programs.SealaneWithFaults(t))
	c := startLoadedCluster(t, r)
	c.replace(c.Member("n1"), current)
	c.replace(c.Member("n2"), current)
	down := c.Member("n3")
	must(t, c.Terminate(step(t), down))
	c.Use(string(current))
	for _, point := range []string{fault.PointUpgradeMarked, fault.PointUpgradeShard} {
		c.launchStalled(down, map[string]fault.Pause{point: {For: -1}})
		down = awaitStall(t, c.Cluster, point)
		if checkVersion(c.Cluster, rules.Newest) == nil {
			t.Fatalf("the upgrade is already complete at %s", point)
		}
		t.Logf("killing %s at %s", down.ID, point)
		must(t, c.Kill(down))
	}
	c.launchStalled(down, nil)
	awaitVersion(t, c.Cluster, rules.Newest)
	c.workAndCompare()
	c.audit()
	c.compareControlAndStop(current)
}

// launchStalled is launchWithStalls, and waits until the node has caught up.
func (c loadedCluster) launchStalled(down *robustness.Member, stalls map[string]fault.Pause) {
	c.launchWithStalls(down, stalls)
	must(c.t, down.Ready(step(c.t)))
	must(c.t, c.AwaitCaughtUp(step(c.t), down))
}

// launchWithStalls starts a node with the stalls set on all nodes. It gets its own as soon as its fault endpoint
// listens, which is before it opens its directory.
func (c loadedCluster) launchWithStalls(down *robustness.Member, stalls map[string]fault.Pause) {
	ctx, set := step(c.t), func(s *fault.Spec) { s.Stalls = stalls }
	for _, m := range c.Members() {
		if m != down {
			must(c.t, m.Faults.Set(ctx, set))
		}
	}
	must(c.t, c.Launch(down))
	testwait.NoError(c.t, "the fault endpoint", func() error {
		_, err := down.Faults.Counts(ctx)
		return err
	})
	must(c.t, down.Faults.Set(ctx, set))
}
