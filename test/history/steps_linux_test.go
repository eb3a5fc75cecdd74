package history

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/test/support/testapi"
)

var steps = []struct {
	name string
	run  func(*testing.B)
}{
	{"upgrade", upgrade}, // first, because its result is the data of most other steps
	{"quiet", on(3, func(c *cluster) { c.idle(20 * time.Second) })},
	{"join", on(1, joinTwo)},
	{"kill", on(3, kill)},
	{"restart", on(3, (*cluster).restartEach)},
	{"absence", on(3, absence)},
	{"replace", on(3, replace)},
	{"compare", compare},
	{"backup", on(3, backup)},
	{"backup-alone", backupAlone},
	{"backup-verify", withBackup(func(c *cluster) { c.run("backup", "verify", backupDir()) })},
	{"drill", withBackup(drill)},
	{"restore", withBackup(restore)},
	{"verify", verify},
	{"erase", on(3, erase)},
	{"retention", withoutLargest(shortenRetention)},
	{"delete", withoutLargest(deleteLargest)},
	{"pages", pages},
	{"saturated", saturated},
	{"series", series},
	{"archive", archive},
	{"prepare", func(b *testing.B) { copyOf(b, measured(1)) }},
	{"publish", publish},
	{"erase-alone", on(1, erase)},
	{"scale", scale},
}

// settleFor lets the leaders spread and read what they need after a start, before a step is measured.
const settleFor = 5 * time.Second

func started(b *testing.B, s stage) *cluster {
	c := copyOf(b, s)
	c.start()
	c.idle(settleFor)
	return c
}

// on returns a step that measures some work on a running cluster.
func on(nodes int, work func(*cluster)) func(*testing.B) {
	return func(b *testing.B) {
		c := started(b, measured(nodes))
		c.measure(func() { work(c) })
	}
}

func withBackup(work func(*cluster)) func(*testing.B) {
	return func(b *testing.B) {
		c := started(b, measured(1))
		if _, err := os.Stat(backupDir()); err != nil {
			c.run("backup", "create", backupDir(), "--rate=0")
		}
		c.measure(func() { work(c) })
	}
}

func withoutLargest(work func(*cluster)) func(*testing.B) {
	return func(b *testing.B) {
		c := started(b, measured(3))
		c.spareLargest = true
		c.measure(func() { work(c) })
	}
}

// partition returns the one partition of the largest customer.
func (c *cluster) partition() *sealanev1.PartitionStatus {
	resp, err := c.client.In(largest).Streams().GetStream(c.ctx, &sealanev1.GetStreamRequest{Name: "events"})
	must(c.b, err)
	return resp.Stream.PartitionStatus[0]
}

func joinTwo(c *cluster) { c.join("n2", "n3") }

// kill ends the leader of the largest shard, and starts it again.
func kill(c *cluster) {
	leader := testapi.New(c.b, c.client).Status().Shards[c.partition().Shard].Leader
	for _, n := range c.nodes {
		if n.ID == leader {
			n.Kill()
			n.Start()
			c.awaitHealthy()
			return
		}
	}
	c.b.Fatal("the largest shard has no leader")
}

func absence(c *cluster) {
	n := c.nodes[2]
	n.Stop()
	progress("%s is away for %s", n.ID, *away)
	c.idle(*away)
	n.Start()
	c.awaitHealthy()
}

func replace(c *cluster) {
	c.nodes[2].Kill()
	c.nodes = c.nodes[:2]
	c.add("n4").Start("--join", c.nodes[0].Peer)
	c.run("cluster", "remove", "n3", "--gone", "--reason=benchmark", "--wait")
	c.awaitHealthy()
}

func upgrade(b *testing.B) {
	c := started(b, stage{nodes: 3, released: true})
	c.measure(c.upgrade)
	if upgraded := (stage{nodes: 3}); !upgraded.exists() {
		c.keepAs(upgraded)
	}
}

func compare(b *testing.B) {
	c := copyOf(b, measured(3))
	began := time.Now()
	c.start(compareAlways)
	c.measure(func() { c.awaitCompared(began) })
}

// backupDir has the run's newest backup, which later steps read.
func backupDir() string { return filepath.Join(dataRoot(), "backup") }

func removeBackup(b *testing.B) { must(b, os.RemoveAll(backupDir())) }

func backup(c *cluster) {
	removeBackup(c.b)
	c.run("backup", "create", backupDir())
	c.report.ReportMetric(float64(sizeOf(backupDir()))/mib, "output-MiB")
}

// backupAlone has no load, whose CPU time would blur a comparison with the release.
func backupAlone(b *testing.B) {
	c := started(b, measured(1))
	used := c.meter.measure(func() { backup(c) })
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(used.cpu.Seconds(), "cpu-s")
}

func drill(c *cluster) {
	c.run("backup", "drill", backupDir(), "--cluster-key", c.keyFile(), "--scratch-dir", c.dir)
}

func restore(c *cluster) {
	dir := filepath.Join(c.dir, "restored")
	c.run("backup", "restore", backupDir(), "--data-dir", dir)
	c.report.ReportMetric(float64(sizeOf(dir))/mib, "output-MiB")
}

func verify(b *testing.B) {
	c := started(b, measured(1))
	stopped := filepath.Join(c.dir, "stopped")
	must(b, copyData(filepath.Join(measured(1).path(), "n1"), stopped))
	c.measure(func() { c.run("verify", "--data-dir", stopped) })
}

// series measures a join, the comparison, a backup and a restore on one cluster. It needs no kept data of three nodes,
// which saves most of the time and space with a very large history.
func series(b *testing.B) {
	c := started(b, measured(1))
	part := func(name string, work func(*cluster)) {
		b.Run(name, func(b *testing.B) {
			c.report = b
			c.measure(func() { work(c) })
		})
	}
	part("join", joinTwo)
	c.stop()
	began := time.Now()
	c.start(compareAlways)
	part("compare", func(c *cluster) { c.awaitCompared(began) })
	c.stop()
	c.start()
	c.idle(settleFor)
	part("backup", backup)
	part("restore", restore)
}

// erase lasts until the entry has left the files of every node.
func erase(c *cluster) {
	what := []string{"events", "0-2"}
	if *ofMonth {
		what = []string{"--attribute", "user=u1"}
	}
	before := c.compactedBytes()
	defer func() { c.report.ReportMetric((c.compactedBytes()-before)/mib, "rewritten-MiB") }()
	c.run(append([]string{"stream", "erase", "--namespace", largest, "--urgent", "--yes", "--reason=benchmark",
		"--operation-id=erasure"}, what...)...)
	get := func(id string) (*sealanev1.GetOperationResponse, error) {
		return c.client.In(largest).Control().GetOperation(c.ctx, &sealanev1.GetOperationRequest{Id: id})
	}
	last := "erasure" // a long search continues in further operations
	for next := 2; ; next++ {
		if _, err := get(fmt.Sprint("erasure-", next)); err != nil {
			break
		}
		last = fmt.Sprint("erasure-", next)
	}
	c.until(func() error {
		resp, err := get(last)
		files := resp.GetOperation().GetFileErasure()
		if err == nil && len(files.GetDoneNodes()) < len(c.nodes) {
			return fmt.Errorf("the entry is still in the files of %v", files.GetPendingNodes())
		}
		return err
	})
}

// keepForAMinute gives a customer's events and deliveries the shortest retention.
func (c *cluster) keepForAMinute(customer string) {
	minute := durationpb.New(time.Minute)
	_, err := c.client.In(customer).Streams().ApplyStream(c.ctx, &sealanev1.ApplyStreamRequest{
		Name:   "events",
		Stream: &sealanev1.Stream{RetentionMaxAge: minute, IdempotencyWindow: minute},
	})
	must(c.b, err)
	c.run("destination", "update", "hook", "retention=1m", "--yes", "--namespace", customer)
}

func shortenRetention(c *cluster) {
	c.keepForAMinute(largest)
	c.until(func() error {
		totals, err := c.totals(largest)
		bytes := c.partition().Bytes
		if totals.GetDelivered() > 0 || bytes > 0 {
			return fmt.Errorf("%d messages and %d MiB of entries remain", totals.GetDelivered(), bytes/mib)
		}
		return err
	})
}

func deleteLargest(c *cluster) {
	c.run("namespace", "delete", largest, "--now", "--yes", "--reason=benchmark")
}

// saturated compares the highest rate of an empty node with that of the full one, while retention removes as much as
// arrives there. Both nodes also have the steady load. The messages that remain show whether retention keeps up.
func saturated(b *testing.B) {
	const customer = "busy"
	rate := func(c *cluster, duration time.Duration) float64 {
		began, before := time.Now(), c.receiver.Count()
		c.saturate(
			func(int) item { return item{namespace: customer} },
			func(int) bool { return time.Since(began) < duration })
		return float64(c.receiver.Count()-before) / time.Since(began).Seconds()
	}
	empty := newCluster(b, measured(1))
	empty.start()
	empty.define()
	empty.signUp(customer)
	empty.loadDuring(func() { b.ReportMetric(rate(empty, time.Minute), "empty/s") })
	empty.stop()
	empty.receiver.close()

	full := started(b, measured(1))
	full.signUp(customer)
	full.keepForAMinute(customer)
	rate(full, 75*time.Second)
	full.measure(func() { b.ReportMetric(rate(full, time.Minute), "full/s") })
	totals, err := full.totals(customer)
	must(b, err)
	b.ReportMetric(float64(totals.Delivered), "remaining")
}

// publish compares what the steady load costs an empty node and the full one. The full one is measured in the first
// minute after its start too.
func publish(b *testing.B) {
	minute := func(name string, c *cluster) {
		b.Run(name, func(b *testing.B) {
			c.report = b
			c.measure(func() { c.idle(time.Minute) })
		})
	}
	empty := newCluster(b, measured(1))
	empty.start()
	empty.define()
	minute("empty", empty)
	empty.stop()
	empty.receiver.close()

	full := copyOf(b, measured(1))
	full.start()
	minute("started", full)
	minute("full", full)
}
