package node

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"net/http"
	"testing"
	"time"

	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/management/backup"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testscale"
)

// duringABackup calls during between the copies of the first two shards, and returns the backup's folder.
func (s *streamer) duringABackup(during func()) string {
	dir, calls := s.t.TempDir(), 0
	_, err := backup.Take(s.t.Context(), busyCluster{s.node().cluster, func() {
		if calls++; calls == 2 {
			during()
		}
	}}, dir, backup.TakeOptions{Patience: time.Hour})
	s.must(err)
	return dir
}

// The lane "away" is in the first shard, and so is copied before the stream.
func TestRetentionGoesOnDuringABackup(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		s, r := startCluster(t, 1, t.WithClusterKey()).through(), newReceiver(t)
		local, remote, away := nameIn(2, ":"), nameIn(3, ":"), nameIn(0, "")
		for _, name := range []string{local, remote} {
			s.put("streams/"+name, `{"retention_max_age":"120s"}`)
		}
		s.subscribeTo(local, "endpoint", r.URL)
		s.push(away, r.URL, "", fmt.Sprintf(`"stream":%q`, remote))
		publish := func(payload string) {
			s.publish(local, payload)
			s.publish(remote, payload)
		}
		publish("first")
		t.Pause(time.Minute)
		publish("second")
		t.Pause(70 * time.Second)
		s.awaitLength(remote, 1)

		dir := s.duringABackup(func() {
			publish("third")
			t.Pause(5 * time.Minute)
			s.equal("entries of the stream with an endpoint", s.stream(local).GetLength(), 0)
			s.equal("entries that the copied lane lacks", s.stream(remote).GetLength(), 1)
		})
		s.awaitLength(remote, 0)

		restored, _ := restoreAlone(t, dir)
		restored.operate(`"resume_cluster":{}`)
		restored.until("the lane has every entry", func() bool { return restored.accepted(away) == 3 })
	})
}

func TestACustomerIsDeletedBetweenFrequentBackups(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		s := startCluster(t, 1, func(cfg *server.Config) {
			cfg.BackupTo = t.TempDir()
			cfg.BackupEvery = time.Minute
		}).through()
		s.customer("acme", "")
		s.publish("events", "payload", inNamespace("acme")...)
		t.Pause(3 * time.Minute)
		s.deleted(s.deleteNamespace("acme", "&now=true"))
	})
}

// largeArchived is a node whose backups count as large from a mebibyte on.
type largeArchived struct {
	*archived
	noise *rand.ChaCha8
}

func startLargeArchived(t *testnode.T, change ...func(*server.Config)) largeArchived {
	c := startArchived(t, 1, append(change, func(cfg *server.Config) { cfg.Seams.LargeBackupBytes = 1 << 20 })...)
	c.through().put("streams/bulk", `{}`)
	return largeArchived{archived: c, noise: rand.NewChaCha8([32]byte{})}
}

func (c largeArchived) write(mebibytes int) {
	payload := make([]byte, 512<<10)
	for range 2 * mebibytes {
		_, _ = c.noise.Read(payload)
		c.through().publish("bulk", string(payload))
	}
	c.awaitArchive("n1")
}

// nextDays returns a character for each day: b if it had a backup, and otherwise a dash.
func (c largeArchived) nextDays(days int) (backups string) {
	for range days {
		before := c.files("scheduled-*")
		c.restartAfter(oneDay)
		c.t.Pause(2 * time.Minute)
		c.awaitFindings("n1", "removal_held") // which follows every long stop
		after := c.files("scheduled-*")
		if after[len(after)-1] == before[len(before)-1] {
			backups += "-"
		} else {
			backups += "b"
		}
	}
	return backups
}

func TestBackupsOfALargeStateFollowTheArchive(t *testing.T) {
	testscale.Check(t)
	t.Parallel()
	testnode.Simulate(t, func(t *testnode.T) {
		c := startLargeArchived(t)
		s := c.through()
		c.awaitArchive("n1")
		s.equal("a small state", c.nextDays(2), "bb")
		c.write(10)
		s.equal("a large one that changes little", c.nextDays(8), "b------b")
		s.equal("backups that are kept", len(c.files("scheduled-*")), 2)
		s.equal("a little more", c.nextDays(1), "-")
		c.write(3)
		s.equal("once the archive has grown", c.nextDays(2), "b-")
		if back := time.Since(c.spans()[0].From); back < 6*oneDay {
			t.Errorf("a restore can go back %s", back)
		}
		c.wantMessages(backup.Goal{}, nil)

		c.Machines["n1"].Config.BackupContinuous = false
		c.Machines["n1"].Config.BackupContinuousOff = true
		s.equal("without the archive", c.nextDays(2), "bb")
	})
}

func TestAWrittenIntervalHoldsForALargeState(t *testing.T) {
	testscale.Check(t)
	t.Parallel()
	testnode.Simulate(t, func(t *testnode.T) {
		c := startLargeArchived(t, func(cfg *server.Config) { cfg.BackupEvery = oneDay })
		c.write(5)
		backups := c.nextDays(3)
		c.through().equal("backups", backups, "bbb")
	})
}

func TestAnErasureKeepsTheLogsOfOtherCustomersShards(t *testing.T) {
	testscale.Check(t)
	t.Parallel()
	testnode.Simulate(t, func(t *testnode.T) {
		const secret = "ada-lovelace-1815"
		c := startAbsence(t, 4)
		s := c.through()
		s.customer("acme", "")
		entry := s.publish("events", secret, inNamespace("acme")...)
		erase := func(id string) {
			body := `{"operation_id":%q,"reason":"asked to","erase":{"stream":"events","entry_id":%q,"urgent":true}}`
			code, answer := s.node().raw(t, "POST", "/v1/operations",
				bytes.NewReader(fmt.Appendf(nil, body, id, entry.EntryId)), inNamespace("acme")...)
			s.equal(string(answer), code, http.StatusOK)
		}
		awayFor := func(d time.Duration, id string) {
			c.Stop("n3")
			s = c.through()
			c.write(20, 10)
			erase(id)
			t.Pause(d)
			c.Start("n3")
		}
		awayFor(9*time.Minute, "brief")
		c.wantStates(0)
		t.Pause(catalog.EraseFilesUrgentlyWithin - 9*time.Minute)
		s.equal("files with the entry", c.filesWith(secret), "[]")
		awayFor(catalog.EraseFilesUrgentlyWithin, "long")
		c.wantStates(1)
	})
}

func TestASmallVolumeIsAFindingWithinHours(t *testing.T) {
	testscale.Check(t)
	t.Parallel()
	testnode.Simulate(t, func(t *testnode.T) {
		// Six mebibytes an hour for 30 days are 4.2 GiB, and the volume has 4.
		const perHour, month = 6, 6 * 24 * 30 << 20
		b := startSharedSpace(t, 1500)
		hours := func(n int) {
			for range n {
				b.flood(perHour)
				b.streamer = b.cluster.restartAfter(time.Hour - 6*time.Minute)
				pass(6 * time.Minute)
			}
		}
		disk := func() (needed uint64) { return b.cluster.status(t.Context(), "n1").Nodes[0].Disk.NeededBytes }
		hours(1)
		b.equal("a forecast after a single import", disk(), 0)
		hours(4)
		b.contains("the cause", b.awaitFinding("disk_too_small").Cause, "node n1 needs a volume of")
		if needed := disk(); needed < month || needed > month*3/2 {
			t.Errorf("the volume needs %d MiB for %d MiB of events", needed>>20, month>>20)
		}
		b.putIn("large", "streams/events", `{"retention_max_age":"172800s"}`)
		hours(1)
		b.equal("findings with a shorter retention", b.findings(), "[]")
	})
}
