package compat

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/test/robustness"
	"github.com/sealane/sealane/test/support/audit"
	"github.com/sealane/sealane/test/support/testscale"
	"github.com/sealane/sealane/test/support/testwait"
)

// TestHeldUpgradeAndRollback goes to the current binary, back and forward again, and only then raises the version.
func TestHeldUpgradeAndRollback(t *testing.T) {
	testscale.Nightly(t)
	forEach(t, lastRelease, testHeldUpgradeAndRollback)
}

func testHeldUpgradeAndRollback(t *testing.T, r release) {
	released, current := r.binary(t), currentBinary(t)
	c := startLoadedCluster(t, r)
	roll := func(nodes []*robustness.Member, p program, flags ...string) {
		for _, m := range nodes {
			c.replace(m, p, flags...)
			awaitVersion(t, c.Cluster, r.version)
		}
	}
	nodes := c.Members()
	roll(nodes[:2], current, "--hold-upgrade")
	_, err := current.output(step(t), "", "cluster", "upgrade", "--reason", "too early", "--addr", nodes[0].Site.GRPC)
	if err == nil || !strings.Contains(err.Error(), "UPGRADE_REQUIRED") || !strings.Contains(err.Error(), nodes[2].ID) {
		t.Errorf("cluster upgrade beside the released %s: %v; want UPGRADE_REQUIRED and its name", nodes[2].ID, err)
	}
	roll(nodes[2:], current, "--hold-upgrade")
	inBackup, backup := c.Load.Submitted(), filepath.Join(t.TempDir(), "backup")
	current.call(t, nodes[0].Site.GRPC, "backup", "create", backup)

	roll(nodes, released)
	roll(nodes[:1], current, "--hold-upgrade")
	roll(nodes[1:], current) // one node that holds is enough
	current.call(t, nodes[1].Site.GRPC, "cluster", "upgrade", "--reason", "test")
	awaitVersion(t, c.Cluster, rules.Newest)
	c.workAndCompare()
	c.audit()
	c.compareControlAndStop(current)

	// A restored node has no log to send, so a node that joins it receives every group as a snapshot.
	flags := map[program][]string{current: {"--hold-upgrade"}}
	restoreAndJoin := func(t *testing.T, sender, receiver program) {
		restored, first := newSingleNode(t, sender, flags[sender]...)
		released.run(t, "backup", "restore", backup, "--data-dir", first.Dir, "--node-id", first.ID)
		must(t, restored.Start(step(t)))
		restored.Use(string(receiver), flags[receiver]...)
		joined, err := restored.Join(step(t), "n2")
		must(t, err)
		checkFilled(t, restored, joined, inBackup)
	}
	t.Run("snapshots from released to current", func(t *testing.T) { restoreAndJoin(t, released, current) })
	t.Run("snapshots from current to released", func(t *testing.T) { restoreAndJoin(t, current, released) })
}

// checkFilled requires a node to have received every group as a snapshot, and with them the messages.
func checkFilled(t *testing.T, c *robustness.Cluster, m *robustness.Member, messages []audit.Submitted) {
	ctx := step(t)
	testwait.NoError(t, "the snapshots", func() error {
		f, err := m.Footprint(ctx)
		if err == nil && f.Installs < shards+1 {
			err = fmt.Errorf("%s installed %d snapshots, want %d", m.ID, f.Installs, shards+1)
		}
		return err
	})
	compareShards(t, c)
	for _, s := range messages {
		if s.Verdict != audit.WasAccepted {
			continue // a submit that was not acknowledged has no ID, and need not be in the backup
		}
		r, err := m.Query().GetMessage(ctx, &sealanev1.GetMessageRequest{Id: s.MessageID})
		if err != nil || r.GetMessage().GetIdempotencyKey() != s.Key {
			t.Fatalf("message %s of the backup: %v, %v", s.Key, r, err)
		}
	}
}
