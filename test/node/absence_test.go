package node

import (
	"crypto/rand"
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/sealane/sealane/internal/base/disk"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/test/support/testapi"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testscale"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// absence is a cluster of three nodes that take a snapshot every few entries. Each shard has a partition of the stream
// "people".
type absence struct{ *trio }

func startAbsence(t *testnode.T, shards uint32) absence {
	c := absence{&trio{t.NewCluster(3, func(cfg *server.Config) {
		cfg.Shards = shards
		cfg.Seams.SnapshotEntries = 40
		cfg.Seams.TrailingEntries = 32
	}).Crashable(), t}}
	for _, m := range c.Machines {
		m.UseVolume(512 << 20)
	}
	c.StartAll()
	c.through().put("streams/people", fmt.Sprintf(`{"partitions": %d}`, shards))
	return c
}

// write publishes payloads that do not compress, each in a log entry of its own.
func (c absence) write(entries, bytes int) {
	s := c.through()
	payload := make([]byte, bytes)
	for range entries {
		rand.Read(payload)
		s.publish("people", string(payload))
	}
}

// kept returns the bytes that a node keeps for others, once it has reviewed its logs.
func (c absence) kept(id string) (bytes uint64) {
	c.t.Pause(7 * time.Second)
	for r := range partsOf(c.Node(id)).Groups.Replicas() {
		bytes += r.Group.KeptLogBytes()
	}
	return bytes
}

func (c absence) awaitHealthy() {
	c.until(c.t.Context(), "n1", "any node may fail", func(now *sealanev1.Cluster) bool {
		return testapi.Healthy(now) && now.GetToleratedNodeFailures() == 1
	})
}

func (c absence) wantStates(want float64) {
	c.t.Helper()
	c.awaitHealthy()
	if got := c.sum("sealane_snapshot_installs_total"); got != want {
		c.t.Fatalf("%v states were sent, want %v", got, want)
	}
}

func TestShortAbsenceSendsNoState(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		c := startAbsence(t, 1)
		c.write(50, 16<<10)
		for _, id := range []string{"n1", "n2", "n3"} {
			c.Stop(id)
			c.write(100, 10)
			c.Start(id)
			c.wantStates(0)
		}

		// Both other nodes restart during the absence. Then the one that was a follower has to send the entries.
		c.Machines["n3"].Kill()
		for _, id := range []string{"n1", "n2"} {
			c.write(50, 10)
			c.Restart(id)
		}
		c.write(50, 10)
		t.Pause(time.Duration(testscale.Pick(10, 300)) * time.Second)
		leader := partsOf(c.Node("n1")).Groups.LeaderOf(1)
		c.Machines[leader].Kill()
		c.Start("n3")
		c.write(1, 10)
		c.Start(leader)
		c.wantStates(0)
		for id := range c.Nodes() {
			if kept := c.kept(id); kept > 0 {
				t.Errorf("%s still keeps %d bytes", id, kept)
			}
		}
	})
}

func TestStateIsSentWhenItIsCheaper(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		c := startAbsence(t, 1)
		c.Stop("n3")
		ref, err := partsOf(c.Node("n1")).Groups.Ref(1)
		t.Must(err)
		for range 300 {
			_, err := ref.ReadIndex(t.Context()) // an entry that adds nothing to the state
			t.Must(err)
		}
		if kept := c.kept("n1"); kept > 0 {
			t.Errorf("%d bytes are kept, which cannot help n3", kept)
		}
		c.Start("n3")
		c.wantStates(1)

		// The next absence is judged afresh.
		t.Pause(5 * time.Second)
		c.write(2, 256<<10)
		c.Stop("n3")
		c.write(100, 10)
		c.Start("n3")
		c.wantStates(0)
	})
}

func TestKeptLogsShareABudgetAndReturnTheirSpace(t *testing.T) {
	testscale.Check(t)
	testnode.Simulate(t, func(t *testnode.T) {
		c := startAbsence(t, 2)
		c.write(100, 64<<10)
		c.Stop("n3")
		c.write(300, 64<<10)
		c.write(200, 10)
		t.Pause(time.Minute)
		before, m := c.kept("n1"), c.Machines["n1"]
		if before < 15<<20 {
			t.Fatalf("only %d MiB are kept while there is room", before>>20)
		}

		// The budget is then about 13 MiB, which is enough for either shard but not for both.
		space := partsOf(c.Node("n1")).Space
		m.SetFreeSpace(int64(space.Status().Reserve) + 32<<20)
		used := m.VolumeUsage().Used
		if after := c.kept("n1"); after > (32<<20+before)/4 || space.Level() != disk.OK {
			t.Errorf("%d of %d MiB are still kept, and the disk is %s", after>>20, before>>20, space.Level())
		}
		t.Pause(time.Minute)
		if freed := used - m.VolumeUsage().Used; freed < 5<<20 {
			t.Errorf("%d KiB of space have returned", freed>>10)
		}
	})
}

func TestKeptLogsYieldToAnUrgentErasure(t *testing.T) {
	testscale.Check(t)
	testnode.Simulate(t, func(t *testnode.T) {
		const secret = "ada-lovelace-1815"
		c := startAbsence(t, 1)
		c.write(50, 16<<10)
		c.Stop("n3")
		log, err := partsOf(c.Node("n1")).Store.RaftLog(1)
		t.Must(err)
		last, _ := log.LastIndex()
		release, _ := log.Pin(last, 1<<30) // as for a replica that catches up slowly after its state
		defer release()
		s := c.through()
		entry := s.publish("people", secret)
		c.write(100, 10)
		s.equal("n2 keeps the log for n3", c.kept("n2") > 0, true)
		s.eraseEntry("e1", fmt.Sprintf(`"entry_id":%q,"urgent":true`, entry.EntryId))
		s.awaitFiles("e1", catalog.EraseFilesUrgentlyWithin, "n3")
		s.equal("files with the entry", c.filesWith(secret), "[]")
	})
}

func TestUrgentErasureWaitsForARestart(t *testing.T) {
	testscale.Check(t)
	testnode.Simulate(t, func(t *testnode.T) {
		const secret = "ada-lovelace-1815"
		c := startAbsence(t, 1)
		c.write(50, 16<<10)
		c.Stop("n3")
		s := c.through()
		s.eraseEntry("e1", fmt.Sprintf(`"entry_id":%q,"urgent":true`, s.publish("people", secret).EntryId))
		t.Pause(time.Minute)
		c.Start("n3")
		c.wantStates(0)
		for _, id := range []string{"n1", "n2"} {
			c.Stop(id)
			t.Pause(25 * time.Second)
			c.Start(id)
			c.wantStates(0)
		}
		c.through().awaitFiles("e1", catalog.EraseFilesUrgentlyWithin-2*time.Minute)
		s.equal("files with the entry", c.filesWith(secret), "[]")
	})
}

func TestVoterThatIsBehindServesButDoesNotCount(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		c := startAbsence(t, 1)
		c.awaitHealthy()
		s := c.through()
		late := "n3"
		if partsOf(c.Node(late)).Groups.LeaderOf(1) == late {
			late = "n2"
		}
		probe := func(id, path string) int { return probeStatus(t, c.Node(id).HTTPAddr(), path) }
		g, err := partsOf(c.Node(late)).Groups.Group(1)
		t.Must(err)
		g.RefuseEntries(true)
		c.through("n1").publish("people", "x")
		t.Pause(8 * time.Second)
		now := c.status(t.Context(), "n1")
		s.equal("the status", []any{now.GetHealth(), now.GetToleratedNodeFailures()}, "[DEGRADED 0]")
		s.equal("a load balancer's probe", probe(late, "/readyz"), http.StatusOK)
		s.equal("the chart's probe", probe(late, "/readyz?caught-up"), http.StatusServiceUnavailable)
		s.equal("the chart's probe of another node", probe("n1", "/readyz?caught-up"), http.StatusOK)

		g.RefuseEntries(false)
		c.awaitHealthy()
		t.Pause(8 * time.Second)
		s.equal("the chart's probe afterwards", probe(late, "/readyz?caught-up"), http.StatusOK)
	})
}
