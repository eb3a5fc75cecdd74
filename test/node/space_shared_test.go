package node

import (
	"bytes"
	"math/rand/v2"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/test/support/testnode"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// sharedSpace is a cluster with a namespace to flood, whose nodes have some MiB free above their reserve.
type sharedSpace struct {
	*streamer
	cluster   *trio
	random    *rand.ChaCha8
	namespace string
}

func startSharedSpace(t *testnode.T, headroomMiB ...int64) *sharedSpace {
	return startSharedSpaceOf(t, "large", headroomMiB...)
}

func startSharedSpaceOf(t *testnode.T, namespace string, headroomMiB ...int64) *sharedSpace {
	c := &trio{t.NewCluster(len(headroomMiB), func(cfg *server.Config) { cfg.Shards = 1 }), t}
	for _, m := range c.Machines {
		m.UseVolume(largeVolume)
	}
	c.StartAll()
	c.until(t.Context(), "n1", "all voters", replicated(len(headroomMiB)))
	b := &sharedSpace{streamer: c.through(), cluster: c, random: rand.NewChaCha8([32]byte{})}
	b.namespace = namespace
	if namespace != "default" {
		b.customer(namespace, "")
	}
	for i, n := range c.status(t.Context(), "n1").Nodes {
		c.Machines[n.Id].SetFreeSpace(int64(n.Disk.ReserveBytes) + headroomMiB[i]<<20)
	}
	pass(time.Minute)
	return b
}

// flood publishes up to so many MiB in the namespace, and reports whether it was refused.
func (b *sharedSpace) flood(mebibytes int) (refused bool) {
	payload := make([]byte, 256<<10)
	for range 4 * mebibytes {
		_, _ = b.random.Read(payload)
		code, body := b.node().raw(b.t, "POST", "/v1/streams/events/entries", bytes.NewReader(payload), inNamespace(b.namespace)...)
		if code != http.StatusOK && bytes.Contains(body, []byte("DISK_LOW")) {
			return true
		}
		pass(300 * time.Millisecond)
	}
	return false
}

func (b *sharedSpace) addSmallCustomer() {
	b.customer("small", "")
	b.publish("events", "first", inNamespace("small")...)
}

func (b *sharedSpace) awaitFinding(kind string) (found *sealanev1.Finding) {
	b.cluster.until(b.t.Context(), "n1", kind, func(c *sealanev1.Cluster) bool {
		i := slices.IndexFunc(c.Findings, func(f *sealanev1.Finding) bool { return f.Kind == kind })
		if i >= 0 {
			found = c.Findings[i]
		}
		return i >= 0
	})
	return found
}

func TestTheNamespaceThatGrowsIsRefusedFirst(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		b := startSharedSpace(t, 24, 24, 24)
		b.addSmallCustomer()
		expect(b.streamer, "the large customer is refused", b.flood(24), true)
		b.contains("the finding", b.awaitFinding("submits_refused").Cause, "have grown most: large")
		for range 6 {
			b.publish("events", "still accepted", inNamespace("small")...)
		}
		for _, m := range b.cluster.Machines {
			m.SetFreeSpace(largeVolume / 2)
		}
		pass(5 * time.Second)
		expect(b.streamer, "refused with more space", b.flood(1), false)
	})
}

func TestTheOnlyCustomerLeavesRoomAlsoAfterRestarts(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		b := startSharedSpace(t, 24)
		m := b.cluster.Machines["n1"]
		size := m.VolumeUsage().Used + int64(b.cluster.status(t.Context(), "n1").Nodes[0].Disk.FreeBytes)
		expect(b.streamer, "the large customer is refused", b.flood(24), true)
		for range 4 {
			b.streamer = b.cluster.restartAfter(time.Second)
			m.SetFreeSpace(size - m.VolumeUsage().Used) // a start gives the volume its first size
			pass(2 * time.Minute)
			expect(b.streamer, "it is refused after a restart", b.flood(24), true)
		}
		disk := b.cluster.status(t.Context(), "n1").Nodes[0].Disk
		if left := disk.FreeBytes - disk.ReserveBytes; left < 6<<20 || left > 24<<20 {
			t.Errorf("%d KiB of 24 MiB are left for the others, want about half", int64(left)>>10)
		}
		b.addSmallCustomer()
	})
}

func TestAClusterWithoutCustomersMayFillTheDisk(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		b := startSharedSpaceOf(t, "default", 16)
		b.put("streams/events", "{}")
		expect(b.streamer, "refused", b.flood(24), true)
		disk := b.cluster.status(t.Context(), "n1").Nodes[0].Disk
		expect(b.streamer, "the level at the first refusal", disk.Level, sealanev1.DiskLevel_LOW)
	})
}

func TestOneShortDiskRefusesNoNamespace(t *testing.T) {
	for short := range 3 { // one of them is the leader's
		testnode.Simulate(t, func(t *testnode.T) {
			headroom := []int64{2000, 2000, 2000}
			headroom[short] = 8
			b := startSharedSpace(t, headroom...)
			b.addSmallCustomer()
			expect(b.streamer, "refused", b.flood(5), false)
		})
	}
}

func TestAFullDiskNamesOldEntries(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		b := startSharedSpace(t, 2000)
		b.putIn("large", "subscriptions/audit", `{"stream":"events"}`)
		b.flood(1)
		b.streamer = b.cluster.restartAfter(8 * oneDay)
		b.cluster.Machines["n1"].SetFreeSpace(int64(b.cluster.status(t.Context(), "n1").Nodes[0].Disk.ReserveBytes) - 1<<20)
		b.contains("the advice", b.awaitFinding("disk_low").NextStep, "audit has old unread entries (4, about 1 MiB)")
	})
}
