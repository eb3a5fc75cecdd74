package node

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/replication"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/storage"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testreceiver"
	"github.com/sealane/sealane/test/support/testscale"
)

const (
	smallVolume     = 192 << 20
	largeVolume     = 4 << 30 // a node on it can also be killed
	spaceEndpoints  = 12
	copyingVersion  = 10 // the last apply version that gives each message a copy of a freed payload
	largeEventBytes = 1 << 20
)

// largeEvents is how many events of largeEventBytes a test publishes. With the higher number, a copy for each
// endpoint would fill a small volume.
func largeEvents() int { return testscale.Pick(4, 18) }

// spaceBench is a cluster on finite volumes, with one customer whose endpoints share the payloads of a stream.
type spaceBench struct {
	*streamer
	cluster  *trio
	receiver *testreceiver.Receiver
	payloads map[string]string // by event ID
}

// startSpaceBench starts a cluster whose shard is at an apply version. The first endpoint keeps its payloads for a
// second, and the others for days.
func startSpaceBench(t *testnode.T, nodes int, volume int64, version rules.Version) *spaceBench {
	c := &trio{t.NewCluster(nodes, t.WithClusterKey(), func(cfg *server.Config) {
		cfg.HoldUpgrade = version < rules.Newest
		cfg.Shards = 1
	}), t}
	for _, m := range c.Machines {
		if volume == largeVolume {
			m.Disk = vfs.NewCrashableMem()
		}
		m.UseVolume(volume)
	}
	c.StartAll()
	c.until(t.Context(), "n1", "all voters", replicated(nodes))
	if version < rules.Newest {
		c.lowerShardTo(version)
	}
	b := &spaceBench{cluster: c, payloads: map[string]string{}}
	b.connect(t)
	b.receiver = testreceiver.Start(t, nil)
	b.receiver.Keep(testreceiver.Nothing)
	b.put("streams/events", `{}`)
	b.putDestination("e0", endpointBody(b.receiver.URL, `"stream": "events"`, `, "payload_retention": "1s"`))
	for i := 1; i < spaceEndpoints; i++ {
		b.putDestination(fmt.Sprint("e", i), endpointBody(b.receiver.URL, `"stream": "events"`))
	}
	return b
}

// startWithOldShard starts a held node whose only shard is at an older apply version.
func startWithOldShard(t *testnode.T, version rules.Version) *trio {
	c := startCluster(t, 1, func(cfg *server.Config) { cfg.HoldUpgrade, cfg.Shards = true, 1 })
	c.lowerShardTo(version)
	return c
}

func (c *trio) lowerShardTo(version rules.Version) {
	c.Stop("n1")
	c.Machines["n1"].LowerShardVersion(version)
	c.Start("n1")
}

func (b *spaceBench) connect(t *testnode.T) {
	b.streamer = newStreamer(t, slices.Collect(maps.Values(b.cluster.Nodes()))...)
}

// publishRandom publishes events that no compression makes smaller.
func (b *spaceBench) publishRandom(events, size int) {
	random := rand.NewChaCha8([32]byte{byte(len(b.payloads))})
	for range events {
		payload := make([]byte, size)
		_, _ = random.Read(payload)
		b.payloads[b.publish("events", string(payload)).EventId] = string(payload)
		b.t.Pause(time.Second)
	}
}

func (b *spaceBench) awaitDeliveries() {
	b.until("all deliveries", func() bool {
		b.t.Pause(time.Second)
		return len(b.listed("state=DELIVERED")) == spaceEndpoints*len(b.payloads)
	})
}

func (b *spaceBench) storedBytes() uint64 { return b.namespace("default").Use.GetStoredBytes() }

// ageOut shortens the stream's retention, and returns the most that the namespace uses until that has long settled.
func (b *spaceBench) ageOut() (most uint64) {
	b.put("streams/events?force=true", `{"retention_max_age": "1s"}`)
	for range 40 {
		b.t.Pause(3 * time.Second)
		most = max(most, b.storedBytes())
	}
	b.equal("entries", b.stream("events").GetLength(), 0)
	return most
}

// wantPayloads reads every payload of an endpoint that keeps them.
func (b *spaceBench) wantPayloads() {
	b.t.Helper()
	rows := b.listed("destination=e1")
	b.equal("messages", len(rows), len(b.payloads))
	for _, row := range rows {
		b.equal("the payload of "+row.Id+" is whole", string(b.message(row.Id).Payload) == b.payloads[row.EventId], true)
	}
}

// wantRoom fails if a disk has ever been low.
func (b *spaceBench) wantRoom() {
	b.t.Helper()
	for id, m := range b.cluster.Machines {
		if usage := m.VolumeUsage(); usage.Peak > smallVolume/2 || usage.Refused > 0 {
			b.t.Errorf("the volume of %s: %+v", id, usage)
		}
		checkShards(b.t, m.Node())
	}
}

// wantSpaceBack shortens the retention of all payloads.
func (b *spaceBench) wantSpaceBack() {
	for i := range spaceEndpoints {
		b.patchDestination(fmt.Sprint("e", i), `{"payload_retention": "1s"}`)
	}
	b.until("the payloads are gone", func() bool {
		b.t.Pause(5 * time.Second)
		return b.storedBytes() < largeEventBytes/2
	})
}

func TestShorterRetentionTakesNoSpace(t *testing.T) {
	testscale.Check(t)
	t.Parallel()
	testnode.Simulate(t, func(t *testnode.T) {
		b := startSpaceBench(t, 3, smallVolume, rules.Newest)
		b.publishRandom(largeEvents(), largeEventBytes)
		b.awaitDeliveries()
		if before, most := b.storedBytes(), b.ageOut(); most > before {
			t.Errorf("the use rises from %d to %d bytes", before, most)
		}
		b.wantPayloads()
		b.wantRoom()
		b.wantSpaceBack()
	})
}

func TestBacklogThatAgesOutTakesNoSpace(t *testing.T) {
	testscale.Nightly(t)
	t.Parallel()
	testnode.Simulate(t, func(t *testnode.T) {
		b := startSpaceBench(t, 1, smallVolume, rules.Newest)
		b.receiver.SetScript(testreceiver.Always(testreceiver.Down))
		b.put("streams/events?force=true", `{"retention_max_age": "5s"}`)
		b.publishRandom(largeEvents(), largeEventBytes)
		if most := b.ageOut(); most > uint64(largeEvents()+1)*largeEventBytes {
			t.Errorf("%d events of 1 MiB use %d bytes", largeEvents(), most)
		}
		b.wantPayloads()
		b.wantRoom()
	})
}

func TestShorterRetentionStaysWithinTheQuota(t *testing.T) {
	t.Parallel()
	testnode.Simulate(t, func(t *testnode.T) {
		const quota, events = 3_000_000, 20
		s := newStreamer(t, t.StartNode(t.WithClusterKey()))
		in, receiver := inNamespace("acme"), newReceiver(t)
		s.customer("acme", fmt.Sprintf(`, "quota": {"stored_bytes": %d}`, quota))
		for i := range spaceEndpoints {
			s.putIn("acme", fmt.Sprint("destinations/e", i), endpointBody(receiver.URL, `"stream": "events"`))
		}
		for range events {
			s.publish("events", strings.Repeat("x", 100_000), in...)
		}
		s.until("all deliveries", func() bool { return len(receiver.requests()) == spaceEndpoints*events })
		s.putIn("acme", "streams/events?force=true", `{"retention_max_age": "1s"}`)
		s.patchDestination("e0", `{"payload_retention": "1s"}`, in...)
		for range 40 {
			t.Pause(3 * time.Second)
			if use := s.namespace("acme").Use.GetStoredBytes(); use < 2_000_000 || use > quota {
				t.Fatalf("2 MB of events use %d bytes", use)
			}
		}
		s.equal("entries", rest(s, &sealanev1.Stream{}, "GET streams/events", "", in...).GetLength(), 0)
		s.publish("events", "still accepted", in...)
	})
}

func TestMovedPayloadsAreRestored(t *testing.T) {
	t.Parallel()
	testnode.Simulate(t, func(t *testnode.T) {
		b := startSpaceBench(t, 1, smallVolume, rules.Newest)
		b.publishRandom(1, 100)
		b.publishRandom(1, 100_000)
		b.awaitDeliveries()
		before := b.ageOut()
		b.equal("moved payloads", b.partition().Moved, 2)
		dir := t.Backup(b.node().cluster)
		b.cluster.StopAll()

		b.streamer, _ = restoreAlone(t, dir)
		b.wantPayloads()
		if after := b.storedBytes(); after < 100_100 || after > before {
			t.Errorf("the namespace used %d bytes, and uses %d after the restore", before, after)
		}
	})
}

func (b *spaceBench) partition() *record.Partition {
	state := partsOf(b.cluster.Node("n1")).Groups.Shards()[0].Replica.Load().Reader()
	p, err := query.GetPartition(state, record.Part{Namespace: "default", Key: "events:"})
	b.must(err)
	return p
}

// freeRetained proposes one trim as the leader of release 0.10 does, whatever it copies.
func (b *spaceBench) freeRetained() {
	p := b.partition()
	trim := &command.TrimEntries{Part: p.Part, Revision: p.Revision, Through: p.Trimmed}
	trim.Free = p.Trimmed
	r, err := partsOf(b.cluster.Node("n1")).Groups.Shards()[0].Do(b.t.Context(), replication.Engine, trim)
	b.must(errors.Join(err, r.Err()))
}

func TestStartSaysHowMuchRoomItsLogNeeds(t *testing.T) {
	testscale.Check(t)
	t.Parallel()
	testnode.Simulate(t, func(t *testnode.T) {
		b := startSpaceBench(t, 1, largeVolume, copyingVersion)
		b.patchDestination("e0", `{"payload_retention": "24h"}`) // so that the leader frees nothing by itself
		b.publishRandom(4, largeEventBytes)
		b.awaitDeliveries()
		b.ageOut()
		for range 4 {
			b.freeRetained()
		}
		m := b.cluster.Machines["n1"]
		m.Kill()

		// Opening the store removes old write-ahead logs, which would make room by itself.
		store, err := storage.Open(storage.Options{Dir: m.Config.DataDir, FS: m.Disk})
		t.Must(err)
		t.Must(store.Close())
		m.UseVolume(1)
		if _, err := m.Open(t.Context()); !errors.Is(err, apierr.ErrNoSpace) {
			t.Fatalf("a start on a full volume: %v", err)
		}

		m.UseVolume(m.VolumeUsage().Used + 10<<20)
		_, err = m.Open(t.Context())
		found := regexp.MustCompile(`has (\d+) MiB free, and a start needs (\d+) MiB`).FindStringSubmatch(fmt.Sprint(err))
		if !errors.Is(err, apierr.ErrNoSpace) || found == nil {
			t.Fatalf("a start without room: %v", err)
		}
		needed, _ := strconv.ParseInt(found[2], 10, 64)
		if needed < 12+8 || needed > 12+8+1 {
			t.Errorf("12 copies of 1 MiB and the 8 MiB of any start: %v", err)
		}

		m.UseVolume(m.VolumeUsage().Used + needed<<20)
		m.Start()
		b.connect(t)
		b.t.Pause(2 * time.Minute)
		b.wantPayloads()
		b.equal("refused writes", m.VolumeUsage().Refused, 0)
	})
}
