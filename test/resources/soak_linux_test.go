package resources

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/sealane/sealane/test/support/testreceiver"
	"github.com/sealane/sealane/test/support/testscale"
)

// soak is a steady sender of webhooks and entries.
type soak struct {
	*cluster
	submitted, published, refused atomic.Int64
	lastRefused                   atomic.Int64 // Unix nanoseconds
}

const (
	soakPayload = 16 << 10
	soakEvery   = 25 * time.Millisecond // for each of the two kinds
)

// send repeats a call until ctx ends. DISK_LOW is the only error that it accepts.
func (s *soak) send(ctx context.Context, accepted *atomic.Int64, call func(size int) error) {
	tick := time.NewTicker(soakEvery)
	defer tick.Stop()
	for ctx.Err() == nil {
		switch err := call(soakPayload); {
		case err == nil:
			accepted.Add(1)
		case isDiskLow(err):
			s.refused.Add(1)
			s.lastRefused.Store(time.Now().UnixNano())
		default:
			s.t.Errorf("send: %v", err)
		}
		<-tick.C
	}
}

// levels returns the highest mean use of disk and memory among the nodes over some time, in MiB.
func (s *soak) levels(over time.Duration) (disk, memory int) {
	const samples = 30
	disks, memories := make([]int, len(s.nodes)), make([]int, len(s.nodes))
	for range samples {
		<-time.After(over / samples)
		for i, n := range s.nodes {
			used, _ := s.space(n.Dir)
			disks[i] += used
			memories[i] += n.Usage(s.t).Resident / mib
		}
	}
	for i, n := range s.nodes {
		disk, memory = max(disk, disks[i]/samples), max(memory, memories[i]/samples)
		metrics := n.Metrics()
		ofGo := metrics["go_memstats_sys_bytes"] - metrics["go_memstats_heap_released_bytes"]
		s.t.Logf("%s: %d MiB resident on average; now %.0f in the block cache and %.0f in the Go runtime",
			n.ID, memories[i]/samples, metrics["sealane_storage_cache_bytes"]/mib, ofGo/mib)
	}
	return disk, memory
}

// outage stops the receiver and the consumer until the disks are low, and a while longer. It returns when both have
// caught up and submits are accepted again.
func (s *soak) outage(worker *consumer, stopWorker func()) (stop func()) {
	s.receiver.SetScript(testreceiver.Always(testreceiver.Down))
	stopWorker()
	refused := s.refused.Load()
	filled := s.timed(func() {
		s.until(func() error {
			if s.refused.Load() < refused+2*int64(30*time.Second/soakEvery) {
				return errors.New("the disks are not low yet")
			}
			return nil
		})
	})
	used, free := s.space(s.entry.Dir)
	s.receiver.SetScript(s.accept)
	stop = worker.run(s.cluster, name)
	returned := time.Now()
	drained := s.timed(func() {
		s.awaitDelivered(int(s.submitted.Load()))
		worker.await(s.cluster, int(s.published.Load()))
	})
	s.until(func() error {
		if time.Since(time.Unix(0, s.lastRefused.Load())) < 20*time.Second {
			return errors.New("submits are still refused")
		}
		return nil
	})
	resumed := time.Unix(0, s.lastRefused.Load()).Sub(returned).Round(time.Second)
	s.t.Logf("outage of %v: %d MiB used, %d free; drained in %v; the last refusal came %v after the return",
		filled, used, free, drained, resumed)
	return stop
}

// TestSoak runs three nodes on small volumes through outages of their receiver and their consumer, with no operator.
func TestSoak(t *testing.T) {
	testscale.OnlyFull(t, "it takes twenty minutes")
	end := time.Now().Add(20 * time.Minute)
	s := &soak{cluster: startOnVolumes(t, 512, 512, 512)}
	// A node must also return its memory if the operator paces the garbage collector.
	tuned := s.nodes[2]
	tuned.Stop()
	tuned.Env = []string{"GOGC=100"}
	tuned.Start()

	var cancel context.CancelFunc
	s.ctx, cancel = context.WithDeadline(t.Context(), end.Add(deadline))
	defer cancel()
	s.put("destinations/"+name, destinationWith, s.receiver.URL, `"retention":"60s"`)
	s.put("streams/"+name, `{"partitions":4,"retention_maxlen":100,"idempotency_window":"60s"}`)
	// With a single group, retention would remove unread entries. A second subscription makes it wait for the slowest.
	s.put("subscriptions/"+name, `{"stream":%q,"retention":"60s"}`, name)
	s.put("subscriptions/other", `{"stream":%q,"type":"push","destination":%[1]q,"event_types":["never"]}`, name)

	var worker consumer
	stopWorker := worker.run(s.cluster, name)
	sending, stopSending := context.WithCancel(s.ctx)
	var senders sync.WaitGroup
	defer senders.Wait()
	defer stopSending()
	senders.Go(func() { s.send(sending, &s.submitted, s.submitOne) })
	senders.Go(func() { s.send(sending, &s.published, s.publishOne) })

	leastFree := 512
	senders.Go(func() {
		for ; sending.Err() == nil; <-time.After(50 * time.Millisecond) {
			for _, n := range s.nodes {
				_, free := s.space(n.Dir)
				leastFree = min(leastFree, free)
			}
		}
	})

	s.levels(2 * time.Minute) // caches and logs reach their size
	diskBefore, memoryBefore := s.levels(90 * time.Second)
	for took := time.Duration(0); time.Until(end) > took+4*time.Minute; {
		took = s.timed(func() { stopWorker = s.outage(&worker, stopWorker) })
	}
	s.levels(max(time.Until(end)-90*time.Second, 2*time.Minute))
	diskAfter, memoryAfter := s.levels(90 * time.Second)
	stopSending()
	senders.Wait()
	s.awaitDelivered(int(s.submitted.Load()))
	worker.await(s.cluster, int(s.published.Load()))
	stopWorker()

	t.Logf("%d messages and %d entries accepted and delivered, %d calls refused", s.submitted.Load(), s.published.Load(), s.refused.Load())
	t.Logf("disk from %d to %d MiB, memory from %d to %d MiB", diskBefore, diskAfter, memoryBefore, memoryAfter)
	t.Logf("at least %d MiB stayed free", leastFree)
	if leastFree < 32 {
		t.Error("less than a third of the reserve was left")
	}
	if s.refused.Load() == 0 || diskAfter > diskBefore*5/4 || memoryAfter > memoryBefore*5/4 {
		t.Error("want an outage, and then disk and memory within a quarter of their earlier level")
	}
	s.entry.CLI("cluster", "verify", "--reason", "test", "--wait")
}
