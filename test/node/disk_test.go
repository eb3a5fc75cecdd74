package node

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/sealane/sealane/internal/base/disk"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testwait"
)

func TestLowDiskRefusesOnlyNewWork(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		b := startNode(t)
		s := newStreamer(t, b.n)
		s.put("streams/orders", `{}`)
		s.put("streams/copies", `{}`)
		s.put("streams/failed", `{}`)
		s.put("destinations/copy", `{"stream":{"name":"copies"}}`)
		s.put("subscriptions/workers", `{"stream":"orders","dead_letter":{"export":{"stream":"failed"}}}`)
		s.fill("orders", 5)

		for _, level := range []disk.Level{disk.Low, disk.Floor} {
			partsOf(b.n).Space.SetLevel(level)
			s.refused("POST streams/orders/entries", "x", "DISK_LOW", "disk")
			s.refused("POST destinations/copy/messages", "x", "DISK_LOW", "disk")
			s.equal("ack", s.settle("workers:ack", "", s.take("workers", 1)...), "ok")
		}
		s.equal("nack", s.settle("workers:nack", `"permanent":true,`, s.take("workers", 1)...), "ok")
		s.until("the export", func() bool { return s.stream("failed").GetLength() == 1 })
		s.put("subscriptions/pushed", `{"stream":"orders","type":"push","destination":"copy","start":"beginning"}`)
		s.until("the deliveries", func() bool { return s.stream("copies").GetLength() == 5 })

		held := s.take("workers", 1)
		partsOf(b.n).Space.SetLevel(disk.Exhausted)
		s.refused("POST subscriptions/workers:read", "{}", "DISK_LOW", "disk")
		s.equal("ack", s.settle("workers:ack", "", held...), "ok")
		s.operate(`"delete_stream":{"stream":"orders","force":true}`)
	})
}

func TestExhaustedDiskHoldsDeliveries(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		b := startNode(t)
		s := newStreamer(t, b.n)
		b.apply(t, "out", newReceiver(t).URL)
		s.operate(`"pause_lane":{"destination":"out"}`)
		id := b.submit(t, &sealanev1.SubmitRequest{Destination: "out"}).GetMessageId()
		partsOf(b.n).Space.SetLevel(disk.Exhausted)
		s.operate(`"resume_lane":{"destination":"out"}`)
		s.operate(`"verify_digests":{}`) // long enough for a delivery
		s.equal("state", s.message(id).GetState(), sealanev1.GenerationState_SCHEDULED)
		partsOf(b.n).Space.SetLevel(disk.Floor)
		b.await(t, id, sealanev1.GenerationState_DELIVERED)
	})
}

func TestFollowerKeepsItsFloor(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		c := startCluster(t, 3, func(cfg *server.Config) { cfg.Shards = 3 })
		ctx := testwait.Context(t, 2*patience)
		c.until(ctx, "n1", "three voters", replicated(3))
		small := c.Node("n3")
		s := newStreamer(t, small)
		s.put("streams/orders", `{}`)
		s.put("subscriptions/workers", `{"stream":"orders"}`)
		published := s.publish("orders", "before")
		number, _, _ := strings.Cut(published.GetPosition(), ":")
		stored := func(n *server.Node) (index uint64) {
			for r := range partsOf(n).Groups.Replicas() {
				if fmt.Sprint(r.Shard) == number {
					index = r.Group.Status().LastIndex
				}
			}
			return index
		}
		paused := func() bool {
			return !slices.ContainsFunc([]int{0, 1, 2}, func(i int) bool { return partsOf(small).Groups.Shards()[i].Here() != nil })
		}

		partsOf(small).Space.SetLevel(disk.Floor)
		s.until("n3 leads and follows nothing", paused)
		c.until(ctx, "n1", "the status names n3", func(now *sealanev1.Cluster) bool {
			return now.GetNodes()[2].GetDisk().GetLevel() == sealanev1.DiskLevel_FLOOR && now.GetNodes()[2].GetSubmitRefusal() == ""
		})
		at := stored(small)
		s.fill("orders", 3)
		s.equal("ack through the paused node", s.settle("workers:ack", "", s.take("workers", 2)...), "ok")
		s.equal("length through the paused node", s.stream("orders").GetLength(), 4)
		s.equal("its last index", stored(small), at)

		// The majority now depends on it: new work is refused, and it stores what drains the backlog.
		c.Stop("n2")
		s.until("the refusal", func() bool {
			return strings.Contains(c.status(ctx, "n1").GetNodes()[0].GetSubmitRefusal(), "followers")
		})
		s.until("n3 follows again", func() bool { return stored(small) > at && !paused() })
		s.refused("POST streams/orders/entries", "x", "DISK_LOW", "disk")
		s.equal("ack with its vote", s.settle("workers:ack", "", s.take("workers", 2)...), "ok")

		c.Start("n2")
		s.until("n3 pauses again", paused)
		c.until(ctx, "n1", "n1 accepts again", func(now *sealanev1.Cluster) bool { return now.GetNodes()[0].GetSubmitRefusal() == "" })
		s.fill("orders", 1)
		partsOf(small).Space.SetLevel(disk.OK)
		s.until("n3 has caught up", func() bool { return stored(small) == stored(c.Node("n1")) && !paused() })
		s.operate(`"verify_digests":{}`)
	})
}

func TestDiskUsage(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		b := startNode(t)
		s := newStreamer(t, b.n)
		s.put("streams/orders", `{"partitions":2}`)
		s.put("streams/empty", `{}`)
		s.put("subscriptions/workers", `{"stream":"orders"}`)
		b.apply(t, "out", newReceiver(t).URL)
		s.fill("orders", 20, func(i int, e *sealanev1.PublishRequest) {
			e.Payload = make([]byte, 10_000)
			e.IdempotencyKey = fmt.Sprintf("%010d", i)
		})
		s.settle("workers:ack", "", s.take("workers", 5)...)
		sent := b.submit(t, &sealanev1.SubmitRequest{Destination: "out", Payload: make([]byte, 1000)})
		b.await(t, sent.GetMessageId(), sealanev1.GenerationState_DELIVERED)

		usage := rest(s, &sealanev1.GetDiskUsageResponse{}, "GET cluster/disk-usage", "")
		var listed []string
		for _, o := range usage.GetObjects() {
			listed = append(listed, fmt.Sprint(o.Kind, " ", o.Name, " ", o.Messages, " ", o.Bytes))
		}
		s.equal("objects", listed, "[stream orders 20 203200 destination out 1 1400 subscription workers 5 100]")
		s.equal("namespace", usage.GetNamespaces()[0].GetBytes(), 204700)
		first := rest(s, &sealanev1.GetDiskUsageResponse{}, "GET cluster/disk-usage?limit=1", "")
		s.equal("limited", []any{len(first.Objects), first.OmittedObjects}, "[1 2]")
		other := rest(s, &sealanev1.GetDiskUsageResponse{}, "GET cluster/disk-usage?in_namespace=other", "")
		s.equal("another namespace", len(other.Objects), 0)
		s.refused("GET cluster/disk-usage?limit=1001", "", "INVALID_REQUEST", "at most 1000")
		s.until("the metric", func() bool {
			_, page := b.raw(t, "GET", "/metrics", nil)
			return strings.Contains(string(page), `sealane_object_stored_bytes{kind="stream",name="orders",namespace="default"} 203200`)
		})
	})
}

// The first and the last of a lane's messages are always among its samples, so one large payload there misleads them.
func TestStoredBytesAreCounted(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		b := connect(t, startWithOldShard(t, rules.Version(rules.LaneTallies)-1).Node("n1"))
		s := newStreamer(t, b.n)
		b.apply(t, "out", newReceiver(t).URL)
		send := func(size int) {
			sent := b.submit(t, &sealanev1.SubmitRequest{Destination: "out", Payload: make([]byte, size)})
			b.await(t, sent.GetMessageId(), sealanev1.GenerationState_DELIVERED)
		}
		onDisk := func() uint64 {
			return rest(s, &sealanev1.GetDiskUsageResponse{}, "GET cluster/disk-usage", "").GetNamespaces()[0].GetBytes()
		}
		forQuota := func() uint64 {
			bytes, err := partsOf(b.n).Meter.StoredBytes(t.Context(), "default")
			t.Must(err)
			return bytes
		}
		const small = 300 // more than one page of the count
		for range small {
			send(200)
		}
		send(500_000)
		want := uint64(small*600 + 500_400)
		if guessed, refusing := onDisk(), forQuota(); guessed < 10*want || refusing > want {
			t.Errorf("before the count: %d bytes on disk and %d for the quota, of %d", guessed, refusing, want)
		}
		s.operate(`"upgrade_cluster":{}`)
		s.until("the count is complete", func() bool { return onDisk() == want && forQuota() == want })
		send(7000)
		s.equal("after another message", forQuota(), want+7400)
		s.put("streams/labelled", `{}`)
		s.fill("labelled", 10, func(_ int, m *sealanev1.PublishRequest) {
			m.Attributes = map[string]string{"large": strings.Repeat("x", 8000)}
		})
		if entries := forQuota() - want - 7400; entries < 80_000 || entries > 88_000 {
			t.Errorf("entries with 80,000 bytes of attributes count as %d", entries)
		}
		checkShards(t, b.n)
	})
}
