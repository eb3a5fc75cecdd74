package resources

import (
	"flag"
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/test/support/realnode"
	"github.com/sealane/sealane/test/support/testapi"
	"github.com/sealane/sealane/test/support/testcheck"
	"github.com/sealane/sealane/test/support/testreceiver"
	"github.com/sealane/sealane/test/support/testwait"
)

var (
	recoverEvents     = flag.Int("recover.events", 1_000_000, "the events in the stream of BenchmarkRecover")
	recoverPartitions = flag.Uint("recover.partitions", 4, "the partitions of that stream")
)

// BenchmarkRecover sends an endpoint the tenth of a stream that has one type, on three nodes, each of which is killed
// once meanwhile. It fails unless each of those events arrives and each node keeps to its memory limit. Run it with
// -benchtime 1x.
func BenchmarkRecover(b *testing.B) {
	const memoryLimit, batch = 512 << 20, 1000
	key := filepath.Join(b.TempDir(), "cluster.keys")
	realnode.Run(b, realnode.Command(b, "secret", "new-key", key))
	nodes := realnode.StartCluster(b, 3, "--cluster-key", key, "--shards=4", fmt.Sprint("--memory-limit=", memoryLimit))
	c := nodes.Dial(client.Options{RetryFor: testwait.Limit})
	_, err := c.Streams().ApplyStream(b.Context(), &sealanev1.ApplyStreamRequest{
		Name: "events", Stream: &sealanev1.Stream{Partitions: uint32(*recoverPartitions)},
	})
	testcheck.NoError(b, err)
	for n := 0; n < *recoverEvents; n += batch {
		entries := make([]client.Entry, batch)
		for i := range entries {
			payload := fmt.Append(nil, n+i, " ", strings.Repeat(".", 200))
			entries[i] = client.Entry{Stream: "events", EventType: fmt.Sprint("type", i%10), Payload: payload}
		}
		_, err := c.PublishBatch(b.Context(), entries)
		testcheck.NoError(b, err)
	}
	var seen sync.Map
	var distinct atomic.Int64
	receiver := testreceiver.Start(b, func(q testreceiver.Request) int {
		if _, repeated := seen.LoadOrStore(strings.Fields(string(q.Body))[0], true); !repeated {
			distinct.Add(1)
		}
		return http.StatusOK
	})
	receiver.Keep(testreceiver.Nothing)
	testapi.New(b, c).Define(`{"name": "hook", "http": {"url": %q}, "subscribe": {"stream": "events"},
		"uncertainty": {"on_uncertain": "retry", "accept_duplicates": true}}`, receiver.URL)

	request := &sealanev1.Recover{Destination: "hook", IncludeSkipped: true, EventTypes: []string{"type3"}, DryRun: true}
	began := time.Now()
	op, err := c.Recover(b.Context(), "preview", "benchmark", request)
	testcheck.NoError(b, err)
	preview := time.Since(began)
	b.Log("the dry run: ", op.Progress.Recover)

	want := int64(*recoverEvents / 10)
	request.DryRun, request.RatePerSecond = false, 100_000
	peak := 0
	for b.Loop() {
		var recovering sync.WaitGroup
		recovering.Go(func() { op, err = c.Recover(b.Context(), "all", "benchmark", request) })
		for i, n := range nodes {
			testwait.Until(b, "another quarter has arrived", func() bool { return distinct.Load() >= want*int64(i+1)/4 })
			peak = max(peak, n.Usage(b).Peak)
			n.Kill()
			n.Start()
		}
		recovering.Wait()
		testcheck.NoError(b, err)
		testwait.Until(b, "the events have arrived", func() bool { return distinct.Load() >= want })
	}
	for _, n := range nodes {
		peak = max(peak, n.Usage(b).Peak)
	}
	if sent := op.Progress.Recover.Skipped; sent != uint64(want) || distinct.Load() != want || peak > memoryLimit {
		b.Errorf("%d events were sent and %d have arrived, want %d; a node has used %d bytes", sent, distinct.Load(), want, peak)
	}
	b.ReportMetric(preview.Seconds(), "dry-run-s")
	b.ReportMetric(float64(want)/b.Elapsed().Seconds(), "events/s")
	b.ReportMetric(float64(int64(receiver.Count())-want), "repeats")
	b.ReportMetric(float64(peak>>20), "peak-MiB")
	b.ReportMetric(0, "ns/op")
}
