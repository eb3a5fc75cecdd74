package node

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/management/backup"
	"github.com/sealane/sealane/server"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testscale"
)

const (
	lostMessages = 20
	keptCopy     = testnode.DataDir + "/given-up/1"
)

// forgetful is a cluster in which n2 returns from a machine snapshot. Its destination is paused, so messages wait.
type forgetful struct {
	*trio
	receiver *receiver
}

func startForgetful(t *testnode.T, change ...func(*server.Config)) *forgetful {
	c := &forgetful{&trio{t.NewCluster(3, change...).Crashable(), t}, newReceiver(t)}
	c.StartAll()
	c.until(t.Context(), "n1", "all voters", replicated(3))
	s := c.through("n1")
	s.put("destinations/d", `{"http":{"url":"`+c.receiver.URL+`"},"lane":{"spread":4}}`)
	s.operate(`"pause_lane":{"destination":"d"}`)
	time.Sleep(40 * time.Second) // the leaders are spread, and the states flushed
	return c
}

func (c *forgetful) submit(id, prefix string, count int) {
	s := c.through(id)
	for i := range count {
		body := fmt.Sprint(prefix, i)
		rest(s, &sealanev1.SubmitResponse{}, "POST destinations/d/messages", body, "Idempotency-Key", body)
	}
}

// forget has n1 and n2 acknowledge messages without n3, and then n2 and n3 go on without those. n1 stays down.
func (c *forgetful) forget(beforeTheKill func()) {
	c.Machines["n3"].Kill()
	time.Sleep(2 * time.Second) // the snapshot must have the terms of n3's successors, or those terms are used twice
	synctest.Wait()
	snapshot := c.Machines["n2"].Disk.CrashClone(vfs.CrashCloneCfg{})
	c.submit("n1", "lost-", lostMessages)
	beforeTheKill()
	c.Machines["n1"].Kill()
	c.Machines["n2"].Kill()
	c.Machines["n2"].Disk = snapshot
	c.Start("n2", "n3")
}

func findingOf(now *sealanev1.Cluster, kind string) *sealanev1.Finding {
	for _, f := range now.GetFindings() {
		if f.Kind == kind {
			return f
		}
	}
	return nil
}

// awaitGivenUp starts n1, and returns the finding about it once that is the only one.
func (c *forgetful) awaitGivenUp() (found *sealanev1.Finding) {
	c.t.Helper()
	c.Start("n1")
	time.Sleep(30 * time.Second) // a leader may wait ten seconds between its calls to a node that was down
	if c.Node("n1").Damaged() {  // as `sealane serve` does
		_ = c.Machines["n1"].Close()
		c.Start("n1")
	}
	c.until(c.t.Context(), "n2", "entries_given_up is the only finding", func(now *sealanev1.Cluster) bool {
		found = findingOf(now, "entries_given_up")
		return found != nil && len(now.Findings) == 1 && replicated(3)(now)
	})
	return found
}

// deliveredBodies resumes the destination, and waits for so many messages with a prefix.
func (c *forgetful) deliveredBodies(s *streamer, prefix string, count int) {
	c.t.Helper()
	s.operate(`"resume_lane":{"destination":"d"}`)
	s.until(fmt.Sprint(count, " messages that begin with ", prefix), func() bool {
		seen := map[string]bool{}
		for _, r := range c.receiver.requests() {
			if strings.HasPrefix(string(r.body), prefix) {
				seen[string(r.body)] = true
			}
		}
		return len(seen) == count
	})
}

func TestCommittedEntriesAreNotGivenUpSilently(t *testing.T) {
	testscale.Check(t)
	t.Parallel()
	shortLogs := func(cfg *server.Config) {
		cfg.Seams.SnapshotEntries, cfg.Seams.TrailingEntries = 20, 32
		cfg.Seams.PinnedLogBytes = 4 << 10
	}
	for name, tc := range map[string]struct {
		change func(*server.Config)
		idle   time.Duration // before the kill
		later  int           // messages that the others accept before n1 returns
	}{
		"killed after a second":       {change: func(*server.Config) {}, idle: time.Second},
		"applied, and then overtaken": {change: func(*server.Config) {}, idle: 40 * time.Second, later: 60},
		"replaced by a whole state":   {change: shortLogs, idle: time.Second, later: 250},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testnode.Simulate(t, func(t *testnode.T) {
				c := startForgetful(t, tc.change)
				c.forget(func() { time.Sleep(tc.idle) })
				c.submit("n2", "later-", tc.later)
				found := c.awaitGivenUp()
				if found.NodeId != "n1" || !strings.Contains(found.Cause, keptCopy) {
					t.Fatalf("the finding is %v", found)
				}
				c.through("n1").operate(`"verify_digests":{}`)

				c.Machines["n1"].Kill()
				if again := c.awaitGivenUp(); again.Cause != found.Cause {
					t.Errorf("after a restart the finding is %v", again)
				}
				c.deliveredBodies(c.through("n1"), "later-", tc.later)

				moved := t.TempDir()
				_, err := vfs.Clone(c.Machines["n1"].Disk, vfs.Default, keptCopy, moved)
				t.Must(err)
				t.Must(c.Machines["n1"].Disk.RemoveAll(keptCopy))
				c.until(t.Context(), "n2", "no finding", func(now *sealanev1.Cluster) bool { return len(now.Findings) == 0 })
				_, salvaged, _ := c.salvageAndRestore(t, backup.SalvageOptions{DataDirs: []string{moved}})
				c.deliveredBodies(salvaged, "lost-", lostMessages)
			})
		})
	}
}

// The kept copy holds the bytes, so the node is not done. Its deadline comes although it is restarted meanwhile.
func TestErasureWaitsForAKeptCopy(t *testing.T) {
	testscale.Nightly(t)
	t.Parallel()
	testnode.Simulate(t, func(t *testnode.T) {
		const name = "ada-lovelace-1815"
		c := startForgetful(t)
		c.through("n1").put("streams/people", `{}`)
		c.through("n1").publish("people", name)
		time.Sleep(time.Second)
		c.forget(func() { time.Sleep(time.Second) })
		c.awaitGivenUp()
		s := c.through("n2")
		s.eraseEntry("e1", `"entry_id":"0-1","urgent":true`)
		time.Sleep(catalog.EraseFilesUrgentlyWithin - 2*time.Minute)
		c.Machines["n1"].Kill()
		c.Start("n1")
		time.Sleep(4 * time.Minute)
		s.awaitFiles("e1", 0, "n1")
		overdue := findingOf(c.status(t.Context(), "n2"), "erasure_overdue")
		if !strings.Contains(overdue.GetCause(), keptCopy) {
			t.Errorf("the finding about the erasure is %v", overdue)
		}
		t.Must(c.Machines["n1"].Disk.RemoveAll(keptCopy))
		s.awaitFiles("e1", time.Minute)
		s.equal("files with the entry", c.filesWith(name), "[]")
	})
}

// Uncommitted entries are replaced after most of these cuts, and that is no loss.
func TestPowerCutsGiveNothingUp(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(testscale.Seed(t), 5))
	testnode.Simulate(t, func(t *testnode.T) {
		c := startForgetful(t, func(cfg *server.Config) { cfg.Seams.SnapshotEntries, cfg.Seams.TrailingEntries = 20, 32 })
		ids := []string{"n1", "n2", "n3"}
		for round := range testscale.Pick(3, 30) {
			random.Shuffle(len(ids), func(i, j int) { ids[i], ids[j] = ids[j], ids[i] })
			c.Machines[ids[0]].Kill()
			c.submit(ids[1], fmt.Sprint(round, "-"), 1+random.IntN(60))
			for _, id := range ids[1:] { // the last node stays alone for a moment, with entries that nobody confirms
				time.Sleep(time.Duration(random.IntN(1200)) * time.Millisecond)
				c.Machines[id].Sever()
				c.Machines[id].LoseUnsynced(random.IntN(101), random)
				_ = c.Machines[id].Close() // it writes only to the disk that was replaced
			}
			c.Start(ids[:2]...)
			c.submit(ids[0], fmt.Sprint(round, "+"), 1+random.IntN(20))
			c.Start(ids[2])
			c.until(t.Context(), "n1", "no finding", func(now *sealanev1.Cluster) bool {
				return len(now.Findings) == 0 && replicated(3)(now)
			})
		}
		for _, id := range ids {
			if names, _ := c.Machines[id].Disk.List(testnode.DataDir); slices.Contains(names, "given-up") {
				t.Errorf("%s has given up entries", id)
			}
		}
	})
}
