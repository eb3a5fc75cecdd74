package node

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/management/backup"
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/test/support/testapi"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testscale"
)

// startUnset is startArchived for nodes that have only a backup location.
func startUnset(t *testnode.T, size int, change ...func(*server.Config)) *archived {
	at := t.NewLocation()
	only := func(cfg *server.Config) { cfg.BackupTo = at.Path }
	return startAt(t, at, size, append([]func(*server.Config){only}, change...)...)
}

func (c *archived) recoveryPoint(through string) *sealanev1.RecoveryPoint {
	return c.At(through).Status().RecoveryPoint
}

func TestSingleNodeArchivesByDefault(t *testing.T) {
	t.Parallel()
	testnode.Simulate(t, func(t *testnode.T) {
		c := startUnset(t, 1)
		s := c.through("n1")
		s.put("destinations/brief", `{"http":{"url":"http://127.0.0.1:1/"},"payload_retention":"60s"}`)
		c.awaitArchive("n1")
		c.Restart("n1")
		ids := c.send("n1", 50)
		t.Pause(10 * time.Second)
		c.awaitFindings("n1")
		c.destroy()
		c.wantMessages(backup.Goal{}, ids)
		c.wantOneChain()
		expect(s, "backups", len(c.files("*-*Z-*")), 1)
	})
}

func TestWrittenFalseKeepsTheArchiveOff(t *testing.T) {
	t.Parallel()
	testnode.Simulate(t, func(t *testnode.T) {
		c := startUnset(t, 1, func(cfg *server.Config) { cfg.BackupContinuousOff = true })
		t.Pause(90 * time.Second)
		c.awaitFindings("n1")
		expect(c.through("n1"), "backups and archives", []int{len(c.files("scheduled-*")), len(c.files("archive-*"))}, []int{1, 0})
	})
}

func TestSharedDirectoryIsArchivedByDefault(t *testing.T) {
	testscale.Check(t)
	t.Parallel()
	testnode.Simulate(t, func(t *testnode.T) {
		c := startUnset(t, 3, shortLogs)
		c.awaitArchive("n1")

		// A node that starts while the location fails cannot see that it is shared, and must keep its logs meanwhile.
		c.Fail()
		ids := c.send("n2", 200)
		t.Pause(70 * time.Second)
		c.Restart("n1", "n2", "n3")
		t.Pause(15 * time.Second)
		if findingOf(c.At("n1").Status(), "archive_behind") == nil {
			t.Errorf("the restart has ended archive_behind: %v", c.recoveryPoint("n1"))
		}
		ids = append(ids, c.send("n2", 100)...)
		t.Pause(2 * time.Minute)
		c.Mend()
		t.Pause(5 * time.Minute)
		c.awaitArchive("n1")
		c.awaitFindings("n1")

		c.Machines["n1"].Kill()
		ids = append(ids, c.send("n2", 4)...)
		t.Pause(15 * time.Second)
		c.destroy()
		c.wantMessages(backup.Goal{}, ids)
		c.wantOneChain()
	})
}

// Nodes that release 0.13 has invited have no backup settings.
func TestNodesWithoutABackupLocationAreNamed(t *testing.T) {
	testscale.Check(t)
	t.Parallel()
	testnode.Simulate(t, func(t *testnode.T) {
		c := startUnset(t, 3, func(cfg *server.Config) {
			if cfg.NodeID != "n1" {
				cfg.BackupTo = ""
			}
		})
		t.Pause(90 * time.Second)
		status, s := c.awaitFindings("n2", "archive_undecided"), c.through("n2")
		s.contains("the cause", findingOf(status, "archive_undecided").Cause, "--backup-to is not set on n2, n3")
		s.contains("the recovery point", status.RecoveryPoint.Detail, "node n2 has no --backup-to")
	})
}

func TestOwnDirectoriesAskForAChoice(t *testing.T) {
	testscale.Check(t)
	t.Parallel()
	testnode.Simulate(t, func(t *testnode.T) {
		c := startUnset(t, 1, func(cfg *server.Config) { cfg.BackupTo = filepath.Join(cfg.BackupTo, cfg.NodeID) })
		c.awaitArchive("n1")
		c.Join("n2", "n1")
		c.Join("n3", "n1")
		t.Pause(90 * time.Second)
		status := c.awaitFindings("n2", "archive_undecided")
		s := c.through("n2")
		s.contains("the cause", findingOf(status, "archive_undecided").Cause, "no other node sees the backups in its directory")
		expect(s, "continuous", status.RecoveryPoint.Continuous, false)
		rounds := len(c.files("*/archive-*/*/*.round"))
		c.Restart("n1")
		c.send("n2", 4)
		t.Pause(90 * time.Second)
		expect(s, "rounds", len(c.files("*/archive-*/*/*.round")), rounds)
		c.awaitFindings("n2", "archive_undecided")

		for _, id := range c.IDs() {
			c.Machines[id].Config.BackupContinuousOff = true
			c.Restart(id)
		}
		t.Pause(90 * time.Second)
		c.awaitFindings("n2")
	})
}

func TestUpgradeArchivesNoPayloadThatWasLimited(t *testing.T) {
	t.Parallel()
	const hook, group = `{"http":{"url":"http://127.0.0.1:1/"}`, `{"stream":"events"`
	for name, definition := range map[string]string{"destinations/brief": hook, "subscriptions/brief": group} {
		t.Run(name, func(t *testing.T) {
			testnode.Simulate(t, func(t *testnode.T) {
				c := startAt(t, t.NewLocation(), 1)
				s := c.through("n1")
				s.put("streams/events", `{}`)
				s.put(name, definition+`,"payload_retention":"60s"}`)
				c.Stop("n1")
				c.Machines["n1"].LowerControlVersion(rules.Version(rules.BackupDefaults) - 1)
				c.Machines["n1"].Config.BackupTo = c.Path
				c.Start("n1")
				s = c.through("n1")
				s.put(name, definition+`,"payload_retention":"120s"}`)
				c.Restart("n1")
				s = c.through("n1")
				cause := findingOf(c.awaitFindings("n1", "archive_undecided"), "archive_undecided").Cause
				s.contains("the cause", cause, "payload_retention of default/brief")
				expect(s, "archives", len(c.files("archive-*")), 0)

				// A retention that is written after the upgrade leaves the archive on.
				s.put(name, definition+`}`)
				c.awaitArchive("n1")
				s.put("destinations/later", hook+`,"payload_retention":"60s"}`)
				c.Restart("n1")
				ids := c.send("n1", 4)
				c.awaitArchive("n1")
				c.awaitFindings("n1")
				c.wantMessages(backup.Goal{}, ids)
			})
		})
	}
}

func TestBackupsOfALostNodeAreMissed(t *testing.T) {
	testscale.Check(t)
	t.Parallel()
	testnode.Simulate(t, func(t *testnode.T) {
		at := t.NewLocation()
		c := startAt(t, at, 3, func(cfg *server.Config) {
			if cfg.NodeID == "n1" {
				at.Continuous(cfg)
			}
		})
		c.awaitArchive("n2")
		t.Pause(10 * time.Second)
		c.Machines["n1"].Sever()
		c.send("n2", 4)
		wantFinding := func(words string) *sealanev1.RecoveryPoint {
			t.Helper()
			t.Pause(30 * time.Second)
			status := c.At("n2").Status()
			if f := findingOf(status, "backup_unattended"); !strings.Contains(f.GetCause(), words) {
				t.Fatalf("findings: %v, want one with %q", status.Findings, words)
			}
			return status.RecoveryPoint
		}
		const nobody = "no running node takes backups: only n1 had --backup-to"
		if point := wantFinding(nobody); point.Age.AsDuration() < 25*time.Second || strings.Contains(point.Detail, "within an hour") {
			t.Errorf("the recovery point: %v", point)
		}
		c.Restart("n2", "n3")
		c.through("n2").contains("the recovery point", wantFinding(nobody).Detail, nobody)

		n3 := &c.Machines["n3"].Config
		n3.BackupTo, n3.BackupContinuousOff = at.Path, true
		c.Restart("n3")
		wantFinding("no running node writes the log archive: only n1 did")

		n3.BackupTo, n3.BackupContinuousOff = "", false
		c.Restart("n3")
		c.through("n2").operate(`"remove_node":{"node_id":"n1","gone":true}`)
		wantFinding(nobody)

		at.Continuous(n3)
		c.Restart("n3")
		c.awaitArchive("n2")
		t.Pause(15 * time.Second)
		expect(c.through("n2"), "the finding", findingOf(c.At("n2").Status(), "backup_unattended"), nil)
	})
}

func TestKeyInTheDataDirectory(t *testing.T) {
	t.Parallel()
	testnode.Simulate(t, func(t *testnode.T) {
		at, dir := t.NewLocation(), filepath.Join(t.TempDir(), "data")
		m := t.NewMachine("n1", func(cfg *server.Config) {
			cfg.InMemory = false
			cfg.DataDir = dir
			cfg.Shards = 1
			cfg.BackupTo = at.Path
		})
		for key, command := range map[string]string{"": "sealane secret new-key FILE", dir + "/keys": "mv " + dir + "/keys FILE"} {
			m.Config.ClusterKey = key
			if err := m.Boot().Open(t.Context()); !errors.Is(err, apierr.ErrConfig) || !strings.Contains(err.Error(), command) {
				t.Fatalf("a new node with the key %q: %v", key, err)
			}
		}
		if _, err := os.Stat(dir); err == nil {
			t.Error("the refused node has made its data directory")
		}

		m.Config.ClusterKey, m.Config.BackupTo = "", ""
		m.Start()
		m.Stop()
		m.Config.BackupTo = at.Path
		s := newStreamer(t, m.Start())
		status := func() *sealanev1.Cluster {
			t.Pause(20 * time.Second)
			return rest(s, &sealanev1.Cluster{}, "GET cluster", "")
		}
		expect(s, "findings without a key", len(status().Findings), 0)
		s.put("destinations/signed", `{"http":{"url":"http://127.0.0.1:1/","signing":{"standard_webhooks":{"secret":{"generate":true}}}}}`)
		now := status()
		expect(s, "findings", testapi.Findings(now), []string{"cluster_key_at_risk n1"})
		expect(s, "health", now.Health, sealanev1.ClusterHealth_DEGRADED)
		expect(s, "continuous", now.RecoveryPoint.Continuous, true)

		m.Stop()
		m.Config.ClusterKey = filepath.Join(t.TempDir(), "cluster.keys")
		t.Must(os.Rename(filepath.Join(dir, "cluster.keys"), m.Config.ClusterKey))
		s = newStreamer(t, m.Start())
		expect(s, "findings after the move", len(status().Findings), 0)
	})
}
