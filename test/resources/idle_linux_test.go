package resources

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/protobuf/types/known/durationpb"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/base/config"
	"github.com/sealane/sealane/test/support/testscale"
	"github.com/sealane/sealane/test/support/testwait"
)

// Many idle partitions, each with an entry, a group's lane and a push subscription, cost no goroutine, no wake-up and no
// log entry. At full scale there are 20,032, and the processor time and the time of a scrape are measured too.
func TestIdlePartitions(t *testing.T) {
	testscale.Nightly(t)
	const partitions = 64
	streams := testscale.Pick(3, 313)
	c := startCluster(t, t.TempDir(), 1, 0)
	c.define(1)
	before := c.entry.Metrics()["go_goroutines"]
	c.forEach(streams, func(i int) error {
		_, err := c.client.Streams().ApplyStream(c.ctx, &sealanev1.ApplyStreamRequest{
			Name: fmt.Sprint("s", i), Stream: &sealanev1.Stream{Partitions: partitions},
		})
		return err
	})
	c.checkIdle("empty streams", before, 30*time.Second)

	c.forEach(streams, func(i int) error {
		of := fmt.Sprint("s", i)
		for suffix, destination := range map[string]string{"-group": "", "-push": name} {
			s := &sealanev1.Subscription{Stream: of, Destination: destination}
			if destination != "" {
				s.EventTypes = []string{"none"}
			}
			request := &sealanev1.ApplySubscriptionRequest{Name: of + suffix, Subscription: s}
			if _, err := c.client.Subscriptions().ApplySubscription(c.ctx, request); err != nil {
				return err
			}
		}
		batch := &sealanev1.PublishBatchRequest{}
		for key := range 4 * partitions { // enough to reach nearly every partition
			batch.Entries = append(batch.Entries, &sealanev1.PublishRequest{Stream: of, OrderingKey: strconv.Itoa(key)})
		}
		_, err := c.client.Streams().PublishBatch(c.ctx, batch)
		return err
	})
	if got, want := c.entry.Metrics()["sealane_stream_length"], 4*partitions*streams; got != float64(want) {
		t.Fatalf("the streams have %v entries, want %d", got, want)
	}
	c.checkIdle("with entries and subscriptions", before, collectEvery)

	used := c.partitionsWithEntries(streams)
	c.entry.Stop()
	c.entry.Start()
	c.until(func() error {
		// Each partition with entries takes one step for trimming. It takes one for relaying only if it is behind.
		m := c.entry.Metrics()
		if m["sealane_shard_leading"] < config.DefaultShards || m["sealane_partition_steps_total"] < float64(used) {
			return errors.New("the node never took up its partitions")
		}
		return nil
	})
	c.checkIdle("after a restart", before, collectEvery)
}

func (c *cluster) partitionsWithEntries(streams int) (count int) {
	for i := range streams {
		found, err := c.client.Streams().GetStream(c.ctx, &sealanev1.GetStreamRequest{Name: fmt.Sprint("s", i)})
		must(c.t, err)
		for _, p := range found.GetStream().GetPartitionStatus() {
			if p.GetPublished() > 0 {
				count++
			}
		}
	}
	if count == 0 {
		c.t.Fatal("no partition has an entry")
	}
	return count
}

// Nothing but a timer can remove the idempotency key of a trimmed entry.
func TestIdlePartitionForgetsKeys(t *testing.T) {
	testscale.OnlyFull(t, "the shortest idempotency window is a minute")
	c := startCluster(t, t.TempDir(), 1, 0)
	c.define(1)
	_, err := c.client.Streams().ApplyStream(c.ctx, &sealanev1.ApplyStreamRequest{
		Name: "keyed", Stream: &sealanev1.Stream{RetentionMaxlen: new(uint64(1)), IdempotencyWindow: durationpb.New(time.Minute)},
	})
	must(t, err)
	_, err = c.client.Streams().PublishBatch(c.ctx, &sealanev1.PublishBatchRequest{Entries: []*sealanev1.PublishRequest{
		{Stream: "keyed", IdempotencyKey: "first"}, {Stream: "keyed"},
	}})
	must(t, err)
	for _, timers := range []float64{1, 0} { // a partition gives up its timer only when it has no such key left
		c.until(func() error {
			m := c.entry.Metrics()
			if m["sealane_partition_tasks_running"] > 0 || m["sealane_partition_tasks_scheduled"] != timers {
				return fmt.Errorf("the partitions never had just %v timers", timers)
			}
			return nil
		})
	}
}

func (c *cluster) forEach(n int, do func(int) error) {
	var all errgroup.Group
	all.SetLimit(8)
	for i := range n {
		all.Go(func() error { return do(i) })
	}
	must(c.t, all.Wait())
}

func (c *cluster) checkIdle(what string, goroutines float64, watch time.Duration) {
	c.t.Helper()
	const slack = 30 // connections and compactions
	// A scrape confirms the leader of each shard with a log entry.
	moved := func(from, to map[string]float64, scrapes float64) bool {
		const steps, entries = "sealane_partition_steps_total", "sealane_shard_applied_index"
		return to[steps] != from[steps] || to[entries]-from[entries] > scrapes*config.DefaultShards
	}
	var first map[string]float64
	c.until(func() error {
		last := first
		first = c.entry.Metrics()
		tasks := first["sealane_partition_tasks_running"] + first["sealane_partition_tasks_scheduled"]
		if tasks > 0 || moved(last, first, 1) || first["go_goroutines"] > goroutines+slack {
			return fmt.Errorf("%s: not idle: %v tasks, %v goroutines after %v", what, tasks, first["go_goroutines"], goroutines)
		}
		return nil
	})
	if testscale.Full() {
		c.measureIdle(what, watch)
		if moved(first, c.entry.Metrics(), measuredScrapes+2) {
			c.t.Errorf("%s: partitions were woken, or wrote to the log", what)
		}
	}
}

const measuredScrapes = 5

// collectEvery is how often Go collects the garbage of an idle process. With a large heap, a shorter measurement would
// miss that cost or overstate it.
const collectEvery = 2 * time.Minute

// idleShare is the percentage of a core that the entry node uses in a period without requests.
func (c *cluster) idleShare(watch time.Duration) float64 {
	began, used := time.Now(), c.processorTime()
	testwait.Sleep(c.ctx, watch)
	return 100 * (c.processorTime() - used).Seconds() / time.Since(began).Seconds()
}

// measureIdle takes the processor time of a period without requests, and the median time of some scrapes.
func (c *cluster) measureIdle(what string, watch time.Duration) {
	testwait.Sleep(c.ctx, watch/2) // the flush, the compactions and the retention sweep that follow a load are not idle costs
	share := c.idleShare(watch)
	var times []time.Duration
	var metrics map[string]float64
	used := c.processorTime()
	for range measuredScrapes {
		began := time.Now()
		metrics = c.entry.Metrics()
		times = append(times, time.Since(began))
	}
	slices.Sort(times)
	median := times[len(times)/2]
	c.t.Logf("%s: %.1f%% of a core; /metrics in %s, with %s of processor time; %v goroutines, %.0f MiB resident",
		what, share, median.Round(time.Millisecond), (c.processorTime()-used)/measuredScrapes, metrics["go_goroutines"],
		metrics["process_resident_memory_bytes"]/mib)
	if share >= 5 || median >= time.Second {
		c.t.Errorf("%s: want less than 5%% of a core, and /metrics in less than 1s", what)
	}
}

// processorTime is the user and system time of the entry node.
func (c *cluster) processorTime() time.Duration { return c.entry.Usage(c.t).CPU }
