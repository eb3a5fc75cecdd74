package node

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/management/backup"
	"github.com/sealane/sealane/internal/program/offline"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/test/support/storagetest"
	"github.com/sealane/sealane/test/support/testapi"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testscale"
)

// archived is a cluster with the log archive. Its destination d has a lane in every shard, and is paused.
type archived struct {
	*trio
	*testnode.Location
	t    *testnode.T
	sent int
}

func startArchived(t *testnode.T, size int, change ...func(*server.Config)) *archived {
	at := t.NewLocation()
	return startAt(t, at, size, append(change, at.Continuous)...)
}

func startAt(t *testnode.T, at *testnode.Location, size int, change ...func(*server.Config)) *archived {
	c := &archived{Location: at, t: t}
	c.trio = &trio{t.NewCluster(size, change...).Crashable(), t}
	c.StartAll()
	c.until(t.Context(), "n1", "all voters", replicated(min(size, 3)))
	s := c.through("n1")
	s.put("destinations/d", `{"http":{"url":"http://127.0.0.1:1/"},"lane":{"spread":4}}`)
	s.operate(`"pause_lane":{"destination":"d"}`)
	return c
}

// awaitArchive waits until the recovery point is that of the archive, and the archive has everything.
func (c *archived) awaitArchive(through string) {
	c.t.Helper()
	c.t.Pause(2 * time.Second) // the nodes tell each other their lag once a second
	c.until(c.t.Context(), through, "the archive has everything", func(now *sealanev1.Cluster) bool {
		return now.RecoveryPoint.GetContinuous() && now.RecoveryPoint.Age.AsDuration() == 0
	})
}

// writer returns the node that writes the archive. At first that is any node that has not heard of the others yet.
func (c *archived) writer(through string) string {
	_, node, _ := strings.Cut(c.At(through).Status().RecoveryPoint.Detail, "by node ")
	return node
}

// send submits messages to d, and returns their IDs.
func (c *archived) send(through string, count int) (ids []string) {
	s := c.through(through)
	for range count {
		c.sent++
		body := fmt.Sprint("message-", c.sent)
		ids = append(ids, rest(s, &sealanev1.SubmitResponse{}, "POST destinations/d/messages", body, "Idempotency-Key", body).MessageId)
	}
	return ids
}

// destroy ends all nodes at the same moment.
func (c *archived) destroy() {
	running := slices.Collect(maps.Keys(c.Nodes()))
	for _, id := range running {
		c.Machines[id].Sever()
	}
	for _, id := range running {
		c.Machines[id].Kill()
	}
}

// restore restores a point, checks the directory, and starts a node on it.
func (c *archived) restore(goal backup.Goal, change ...func(*server.Config)) (*streamer, *backup.Restored) {
	c.t.Helper()
	m, restored := c.t.RestoreTo(c.Path, goal, "new", change...)
	if report, err := offline.Verify(c.t.Context(), m.Config.DataDir, nil); err != nil || len(report.Problems) > 0 {
		c.t.Fatal(report.Problems, err)
	}
	if r := restored.Replayed; r != nil && len(r.Differing) > 0 {
		c.t.Fatal(r.Differing)
	}
	return newStreamer(c.t, m.Start()), restored
}

// wantMessages requires that a restore has exactly these messages of d.
func (c *archived) wantMessages(goal backup.Goal, ids []string) *backup.Restored {
	c.t.Helper()
	s, restored := c.restore(goal)
	var have []string
	for _, row := range s.listed("destination=d") {
		have = append(have, row.Id)
	}
	if !slices.Equal(slices.Sorted(slices.Values(have)), slices.Sorted(slices.Values(ids))) {
		c.t.Fatalf("a restore to %+v reached %+v, and has %d messages, want %d", goal, restored.Replayed, len(have), len(ids))
	}
	s.must(s.node().n.Close(c.t.Context()))
	return restored
}

// refusal returns the error of a restore that must fail.
func (c *archived) refusal(goal backup.Goal) error {
	c.t.Helper()
	point, err := backup.FindPoint(c.t.Context(), c.Path, goal, nil)
	if err == nil {
		_, err = point.Restore(c.t.Context(), backup.RestoreOptions{DataDir: c.t.TempDir(), NodeID: "new", Logger: c.t.Logger("restore")})
	}
	if err == nil {
		c.t.Fatalf("a restore to %+v has succeeded", goal)
	}
	return err
}

func (c *archived) files(pattern string) []string {
	found, err := filepath.Glob(filepath.Join(c.Path, pattern))
	c.t.Must(err)
	return found
}

func (c *archived) rounds() []string { return c.files("archive-*/*/*.round") }

func (c *archived) spans() []backup.Span {
	all, err := backup.List(c.t.Context(), c.Path)
	c.t.Must(err)
	spans, err := backup.Spans(c.t.Context(), c.Path, all)
	c.t.Must(err)
	return spans
}

func (c *archived) wantOneChain() {
	c.t.Helper()
	if spans := c.spans(); len(spans) != 1 || spans[0].From.IsZero() || len(spans[0].Problems) > 0 {
		c.t.Fatalf("spans: %+v, want one that can be restored", spans)
	}
}

func (c *archived) awaitFindings(through string, kinds ...string) *sealanev1.Cluster {
	c.t.Helper()
	return c.At(through).AwaitStatus(fmt.Sprint("findings ", kinds), func(now *sealanev1.Cluster) bool {
		var have []string
		for _, f := range now.Findings {
			have = append(have, f.Kind)
		}
		return slices.Equal(slices.Compact(slices.Sorted(slices.Values(have))), kinds)
	})
}

func shortLogs(cfg *server.Config) {
	cfg.Seams.SnapshotEntries = 10
	cfg.Seams.TrailingEntries = 32
}

func TestArchiveOutlivesItsCluster(t *testing.T) {
	t.Parallel()
	testnode.Simulate(t, func(t *testnode.T) {
		key := t.WithClusterKey()
		c := startArchived(t, 3, key)
		s := c.through("n2")
		s.put("destinations/signed", `{"http":{"url":"http://127.0.0.1:1/","signing":{"standard_webhooks":{"secret":{"generate":true}}}}}`)
		c.awaitArchive("n3")
		s.equal("backups", len(c.files("*-*Z-*")), 1)

		s.operate(`"add_shards":{"to":6}`)
		s.put("destinations/wide", `{"http":{"url":"http://127.0.0.1:1/"},"lane":{"spread":6}}`)
		var wide []string
		for i := range 30 {
			wide = append(wide, rest(s, &sealanev1.SubmitResponse{}, "POST destinations/wide/messages", "x", "Idempotency-Key", fmt.Sprint(i)).MessageId)
		}
		s.put("destinations/signed", `{"http":{"url":"http://127.0.0.1:1/","signing":{"standard_webhooks":{"secret":{"value":"whsec_`+strings.Repeat("A", 32)+`"}}}}}`)
		ids := c.send("n2", 20)
		s.operate(`"verify_digests":{}`)
		t.Pause(6 * time.Second)
		c.destroy()

		restored, report := c.restore(backup.Goal{}, key)
		for _, id := range slices.Concat(ids, wide) {
			restored.message(id)
		}
		restored.equal("the rotated version", rest(restored, &sealanev1.Destination{}, "GET destinations/signed", "").Version, 2)
		restored.equal("shards", len(rest(restored, &sealanev1.Cluster{}, "GET cluster", "").Shards), 6)
		if r := report.Replayed; r.Compared < 7 || len(r.PartialShards) > 0 || report.Later != nil {
			t.Errorf("replayed %+v, later %+v; want the digests of all groups", r, report.Later)
		}
		restored.equal("keys", len(c.spans()[0].ClusterKeys), 1)
		c.wantOneChain()
	})
}

func TestArchiveOfAnIdleClusterWritesNothing(t *testing.T) {
	testscale.Check(t)
	t.Parallel()
	testnode.Simulate(t, func(t *testnode.T) {
		c := startArchived(t, 3)
		ids := c.send("n1", 4)
		t.Pause(4 * time.Minute) // the backup's pin on retention ends, and the replicas are compared
		written := func() (indexes []uint64) {
			for _, ref := range partsOf(c.Node("n1")).Groups.Refs() {
				indexes = append(indexes, ref.Local.Load().Status().LastIndex)
			}
			return append(indexes, uint64(len(c.rounds())))
		}
		before := written()
		t.Pause(3 * time.Minute)
		if after := written(); !slices.Equal(before, after) {
			t.Errorf("last indexes and rounds: %v, and later %v", before, after)
		}
		if metrics := c.Metrics(); metrics["sealane_recovery_point_seconds"] != 0 || metrics["sealane_archive_bytes_total"] == 0 {
			t.Errorf("recovery point %v, bytes %v", metrics["sealane_recovery_point_seconds"], metrics["sealane_archive_bytes_total"])
		}

		// Another node writes within three rounds of the writer's death, and stays the writer.
		first := c.writer("n1")
		other := slices.DeleteFunc([]string{"n1", "n2"}, func(id string) bool { return id == first })[0]
		c.Machines[first].Kill()
		ids = append(ids, c.send(other, 4)...)
		t.Pause(15 * time.Second)
		c.wantMessages(backup.Goal{}, ids)
		second := c.writer(other)
		c.Start(first)
		ids = append(ids, c.send(first, 4)...)
		c.awaitArchive(first)
		c.through(first).equal("the writer", c.writer(first), second)

		// A writer that is stopped stores a last round.
		ids = append(ids, c.send(second, 4)...)
		c.Stop(second)
		c.destroy()
		c.wantMessages(backup.Goal{}, ids)
		c.wantOneChain()
	})
}

func TestArchiveKeepsTheLogsThroughAnOutage(t *testing.T) {
	testscale.Check(t)
	t.Parallel()
	testnode.Simulate(t, func(t *testnode.T) {
		c := startArchived(t, 3, shortLogs)
		c.awaitArchive("n1")
		c.Fail()
		ids := c.send("n2", 200)
		t.Pause(70 * time.Second)
		status := c.awaitFindings("n3", "archive_behind", "archive_failing", "backup_failed")
		if age := status.RecoveryPoint.Age.AsDuration(); age < 68*time.Second || age > 2*time.Minute || !testapi.Healthy(status) {
			t.Errorf("after 70 s the recovery point is %v, and the cluster %s", status.RecoveryPoint, status.Health)
		}
		c.Restart("n1", "n2", "n3") // a node that knows nothing of the archive's end keeps everything
		ids = append(ids, c.send("n2", 100)...)
		c.Mend()
		c.awaitArchive("n1")
		c.awaitFindings("n1")
		c.through("n1").until("the kept logs are removed", func() bool {
			for r := range partsOf(c.Node("n3")).Groups.Replicas() {
				if status := r.Group.Status(); status.LastIndex-status.FirstIndex > 50 {
					return false
				}
			}
			return true
		})
		c.destroy()
		c.wantMessages(backup.Goal{}, ids)
		c.wantOneChain()
	})
}

// A node that may keep no log loses entries in every outage.
func TestArchiveGapAndExpiry(t *testing.T) {
	testscale.Check(t)
	t.Parallel()
	testnode.Simulate(t, func(t *testnode.T) {
		c := startArchived(t, 1, shortLogs, func(cfg *server.Config) {
			cfg.Seams.PinnedLogBytes = 4 << 10
			cfg.BackupEvery = 90 * time.Minute
			cfg.BackupKeep = 1
		})
		s := c.through("n1")
		outage := func() []string {
			c.Fail()
			defer c.Mend()
			defer t.Pause(10 * time.Second)
			s.put(fmt.Sprint("streams/s", c.sent), `{}`)
			return c.send("n1", 300)
		}
		c.awaitArchive("n1")
		ids := c.send("n1", 4)
		c.awaitArchive("n1")
		early, beforeTheGap := slices.Clone(ids), time.Now()
		ids = append(ids, outage()...)
		c.awaitArchive("n1")
		s.equal("scheduled and extra backups", []int{len(c.files("scheduled-*")), len(c.files("extra-*"))}, "[1 1]")
		spans := c.spans()
		if len(spans) != 2 || !spans[0].To.Before(beforeTheGap) || !spans[1].From.After(beforeTheGap) {
			t.Fatalf("spans: %+v", spans)
		}
		c.wantMessages(backup.Goal{}, ids)
		later := c.wantMessages(backup.Goal{Until: beforeTheGap.Add(5 * time.Second)}, early).Later
		s.equal("the later changes", len(later.Unknown) == 1 && strings.Contains(later.Unknown[0], "the archive has nothing"), true)

		beforeTheSecond := slices.Clone(ids)
		ids = append(ids, outage()...)
		t.Pause(50 * time.Minute)
		s.equal("extra backups within the hour", len(c.files("extra-*")), 1)
		point := c.awaitFindings("n1", "archive_behind").RecoveryPoint
		if age := point.Age.AsDuration(); point.Continuous || age < 50*time.Minute || age > 51*time.Minute {
			t.Errorf("the recovery point of a chain without a base: %v", point)
		}
		c.wantMessages(backup.Goal{}, beforeTheSecond)

		// A backup by hand is a base, for as long as it is there.
		byHand := filepath.Join(c.Path, "by-hand")
		_, err := backup.Take(t.Context(), s.node().cluster, byHand, backup.TakeOptions{})
		t.Must(err)
		t.Pause(2 * time.Minute)
		s.equal("continuous with a base by hand", c.awaitFindings("n1").RecoveryPoint.Continuous, true)
		t.Must(os.RemoveAll(byHand))
		t.Pause(9 * time.Minute)
		c.awaitArchive("n1")
		s.equal("scheduled and extra backups", []int{len(c.files("scheduled-*")), len(c.files("extra-*"))}, "[1 1]")
		c.wantMessages(backup.Goal{}, ids)

		t.Pause(30 * time.Minute)
		s.equal("backups after the next scheduled one", len(c.files("*-*Z-*")), 1)
		c.wantOneChain()
		if rounds := c.rounds(); len(rounds) > 5 {
			t.Errorf("%d rounds are left: %v", len(rounds), rounds)
		}
		c.wantMessages(backup.Goal{}, ids)

		// Once it is turned off, the archive goes with its last base.
		c.Machines["n1"].Config.BackupContinuous = false
		c.Machines["n1"].Config.BackupContinuousOff = true
		c.Restart("n1")
		ids = append(ids, c.send("n1", 4)...)
		t.Pause(91 * time.Minute)
		s.equal("rounds", c.rounds(), "[]")
		s.contains("the recovery point", c.At("n1").Status().RecoveryPoint.Detail, "newest scheduled backup; --backup-continuous")
		c.wantMessages(backup.Goal{}, ids)
	})
}

func TestArchiveBeginsAnewWhenItsLocationIsChanged(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(c *archived){
		"all is removed": func(c *archived) {
			for _, name := range c.files("*") {
				c.t.Must(os.RemoveAll(name))
			}
		},
		"the rounds are removed": func(c *archived) { c.t.Must(os.RemoveAll(c.files("archive-*")[0])) },
		"the newest round is cut": func(c *archived) {
			rounds := c.rounds()
			c.t.Must(os.Truncate(rounds[len(rounds)-1], 100))
		},
	} {
		t.Run(name, func(t *testing.T) {
			testnode.Simulate(t, func(t *testnode.T) {
				c := startArchived(t, 1)
				c.awaitArchive("n1")
				ids := c.send("n1", 4)
				c.awaitArchive("n1")
				change(c)
				ids = append(ids, c.send("n1", 4)...)
				t.Pause(80 * time.Second)
				ids = append(ids, c.send("n1", 4)...)
				c.awaitArchive("n1")
				if round := c.wantMessages(backup.Goal{}, ids).Replayed.Round; !strings.HasPrefix(round, "2-") {
					t.Errorf("restored round %s, want one of the second chain", round)
				}
			})
		})
	}
}

func TestArchiveRefusesADirectoryThatIsNotShared(t *testing.T) {
	testscale.Check(t)
	t.Parallel()
	testnode.Simulate(t, func(t *testnode.T) {
		dir := t.TempDir()
		c := &archived{t: t, trio: startCluster(t, 3, func(cfg *server.Config) {
			cfg.BackupTo = filepath.Join(dir, cfg.NodeID)
			cfg.BackupContinuous = true
		})}
		t.Pause(10 * time.Second)
		// A node that starts before it has heard of n1 may take the turn.
		onlyWriter := func() string {
			found, _ := filepath.Glob(filepath.Join(dir, "*", "archive-*"))
			if len(found) != 1 {
				t.Fatalf("the archives are %v, want one", found)
			}
			return filepath.Base(filepath.Dir(found[0]))
		}
		writer := onlyWriter()
		cause := findingOf(c.awaitFindings(writer, "archive_failing"), "archive_failing").Cause
		c.through(writer).contains("the cause", cause, "lacks the rounds that node "+writer+" writes, so the nodes do not share it")
		c.Machines[writer].Sever()
		t.Pause(2 * time.Minute)
		onlyWriter()
		c.Stop(writer)

		// The nodes move to a shared directory one at a time.
		c.Location = t.NewLocation()
		for _, id := range c.IDs() {
			c.Continuous(&c.Machines[id].Config)
			c.Restart(id)
			t.Pause(10 * time.Second)
		}
		c.awaitArchive("n2")
		c.awaitFindings("n2")
		c.wantOneChain()
	})
}

func TestNoRecoveryPointWithoutBackups(t *testing.T) {
	t.Parallel()
	testnode.Simulate(t, func(t *testnode.T) {
		plain := rest(newStreamer(t, t.StartNode()), &sealanev1.Cluster{}, "GET cluster", "")
		if point := plain.RecoveryPoint; point.Age != nil || !strings.Contains(point.Detail, "no backups") || len(plain.Findings) > 0 {
			t.Errorf("without backups: %v, %v", point, plain.Findings)
		}
	})
}

func TestPausedCopyLeavesTheArchiveAlone(t *testing.T) {
	t.Parallel()
	testnode.Simulate(t, func(t *testnode.T) {
		c := startArchived(t, 1)
		c.awaitArchive("n1")
		ids := c.send("n1", 4)
		c.awaitArchive("n1")
		old := c.At("n1").Status().Incarnation
		c.destroy()
		everything := func() (names []string) {
			t.Must(filepath.WalkDir(c.Path+"/", func(path string, _ fs.DirEntry, err error) error {
				names = append(names, path)
				return err
			}))
			return names
		}
		before := everything()
		s, _ := c.restore(backup.Goal{}, c.Continuous, func(cfg *server.Config) { cfg.BackupKeep = 1 })
		ids = append(ids, rest(s, &sealanev1.SubmitResponse{}, "POST destinations/d/messages", "in the pause").MessageId)
		t.Pause(2 * time.Minute)
		expect(s, "the location", everything(), before)
		status := func() *sealanev1.Cluster { return rest(s, &sealanev1.Cluster{}, "GET cluster", "") }
		s.equal("findings", testapi.Findings(status()), "[paused]")
		s.equal("the recovery point", status().RecoveryPoint.Age == nil, true)

		s.operate(`"resume_cluster":{}`)
		t.Pause(15 * time.Second)
		s.equal("continuous", status().RecoveryPoint.Continuous, true)
		s.contains("the recovery point", status().RecoveryPoint.Detail, "which never expire: "+old)
		s.equal("backups", len(c.files("*-*Z-*")), 2)
		s.equal("the newest cluster", c.wantMessages(backup.Goal{}, ids).From, status().Incarnation)

		// A restore of the old cluster also undoes what the new one has changed.
		s.put("destinations/d", `{"http":{"url":"http://127.0.0.1:2/"},"lane":{"spread":4}}`)
		t.Pause(10 * time.Second)
		later := c.wantMessages(backup.Goal{Cluster: old}, ids[:4]).Later
		s.contains("the later changes", fmt.Sprint(later), "destination d")
		s.contains("the later changes", fmt.Sprint(later), "cluster "+status().Incarnation+" was restored from this one")
		s.contains("the refusal of a round", c.refusal(backup.Goal{Round: "1-2"}).Error(), "needs --cluster")

		// The old cluster returns, and only its rounds show that it has gone on.
		c.Start("n1")
		c.send("n1", 1)
		c.awaitArchive("n1")
		if err := c.refusal(backup.Goal{}); !errors.Is(err, backup.ErrAmbiguous) {
			t.Errorf("with two clusters that run: %v", err)
		}
	})
}

// The writer's clock is a day ahead for a while, and later all clocks are an hour behind.
func TestArchiveUnderWrongClocks(t *testing.T) {
	testscale.Check(t)
	t.Parallel()
	testnode.Simulate(t, func(t *testnode.T) {
		c := startArchived(t, 3)
		c.awaitArchive("n1")
		var ids []string
		wanted := map[time.Time]int{}
		step := func() {
			t.Pause(3 * time.Second)
			ids = append(ids, c.send("n2", 2)...)
			c.awaitArchive("n2")
		}
		note := func() { wanted[time.Now()] = len(ids) }
		step()
		note()
		c.Machines["n1"].Clock.Step(24*time.Hour, 0)
		step()
		note()
		c.Machines["n1"].Clock.Correct()
		for _, m := range c.Machines {
			m.Clock.Step(-time.Hour, 0)
		}
		for range 10 {
			step()
		}
		for _, m := range c.Machines {
			m.Clock.Correct()
		}
		step()
		note()
		step()
		c.destroy()
		for until, count := range wanted {
			c.wantMessages(backup.Goal{Until: until}, ids[:count])
		}
		c.wantMessages(backup.Goal{}, ids)
	})
}

func TestErasureWaitsForTheArchive(t *testing.T) {
	testscale.Check(t)
	t.Parallel()
	testnode.Simulate(t, func(t *testnode.T) {
		const first, second = "ada-lovelace-1815", "grace-hopper-1906"
		c := startArchived(t, 3)
		c.awaitArchive("n1")
		s := c.through("n2")
		s.put("streams/people", `{}`)
		s.publish("people", first)
		s.publish("people", second)
		c.awaitArchive("n1")

		c.Fail()
		s.eraseEntry("e1", `"entry_id":"0-1","urgent":true`)
		t.Pause(2 * time.Minute)
		c.Mend()
		s.awaitFiles("e1", catalog.EraseFilesUrgentlyWithin-2*time.Minute)
		c.awaitArchive("n1")
		c.wantOneChain()

		// The replay has the content, and then erases it. The restored node removes it from its files. If the content
		// has reached a blob file, that takes over a minute, because Pebble rewrites no younger one.
		m, _ := t.RestoreTo(c.Path, backup.Goal{}, "new")
		restored := newStreamer(t, m.Start())
		restored.awaitFiles("e1", catalog.EraseFilesUrgentlyWithin)
		synctest.Wait()
		holding := func(text string) []string {
			return storagetest.FilesWith(t, vfs.Default, m.Config.DataDir, []byte(text))
		}
		restored.equal("files with the erased entry", holding(first), "[]")
		restored.equal("the other entry is found", len(holding(second)) > 0, true)
		m.Stop()

		c.Fail()
		s.eraseEntry("e2", `"entry_id":"0-2","urgent":true`)
		s.awaitFiles("e2", catalog.EraseFilesUrgentlyWithin)
		s.equal("files with the second entry", c.filesWith(second), "[]")
		c.Mend()
		t.Pause(time.Minute) // however long the outage was
		c.awaitArchive("n1")
		s.equal("chains", len(c.spans()), 2)
		if point := c.Metrics()["sealane_recovery_point_seconds"]; point != 0 {
			t.Errorf("the recovery point is %v", point)
		}
	})
}
