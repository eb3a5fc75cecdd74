package resources

import (
	"flag"
	"fmt"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/test/support/realnode"
	"github.com/sealane/sealane/test/support/testapi"
	"github.com/sealane/sealane/test/support/testcheck"
	"github.com/sealane/sealane/test/support/testwait"
)

var undoneChanges = flag.Int("undone.changes", 100_000, "the later changes of BenchmarkRepeatChanges")

// BenchmarkRepeatChanges restores a node to before the sign-up of many customers, and repeats those changes, with a kill
// halfway. Each customer makes ten: its namespace, its stream, a key, an endpoint, five new URLs and a pause. It fails
// unless the restore and the node keep to the memory limit. Run it with -benchtime 1x.
func BenchmarkRepeatChanges(b *testing.B) {
	const memoryLimit, each = 512 << 20, 10
	key, location := filepath.Join(b.TempDir(), "cluster.keys"), b.TempDir()
	realnode.Run(b, realnode.Command(b, "secret", "new-key", key))
	flags := []string{"--shards=4", "--cluster-key", key, fmt.Sprint("--memory-limit=", memoryLimit)}
	live := realnode.Start(b, append(flags, "--backup-to", location)...)
	c := live.Dial(client.Options{RetryFor: testwait.Limit})
	api := testapi.New(b, c)
	api.AwaitStatus("the archive has a base", func(s *sealanev1.Cluster) bool { return s.RecoveryPoint.GetAge() != nil })
	api.AwaitEnd(api.Begin("oops", `"pause_cluster": {}`).OperationId)
	var customers errgroup.Group
	customers.SetLimit(12)
	for n := range *undoneChanges / each {
		customers.Go(func() error { return makeTenChanges(b, c, fmt.Sprint("customer-", n)) })
	}
	testcheck.NoError(b, customers.Wait())
	live.Stop()

	restored := realnode.New(b, flags...)
	restore := realnode.Command(b, "backup", "restore", location, "--data-dir", restored.Dir, "--node-id", restored.ID,
		"--before-operation", "oops")
	began := time.Now()
	testcheck.NoError(b, restore.Run())
	restoring, restorePeak := time.Since(began), int(restore.ProcessState.SysUsage().(*syscall.Rusage).Maxrss)<<10
	restored.Start()
	api = testapi.New(b, restored.Dial(client.Options{RetryFor: testwait.Limit}))
	peak := 0
	for b.Loop() {
		op := api.Begin("repeat", `"repeat_changes": {}`)
		for killed := false; op.CompletedAt == nil; op = api.Operation("repeat") {
			if !killed && op.Progress.Applied > uint64(*undoneChanges/2) {
				peak, killed = restored.Usage(b).Peak, true
				restored.Kill()
				restored.Start()
			}
			testwait.Sleep(b.Context(), time.Second/4)
		}
		if peak = max(peak, restored.Usage(b).Peak); op.Progress.Applied != uint64(*undoneChanges) || max(peak, restorePeak) > memoryLimit {
			b.Errorf("the restore has used %d bytes and the node %d, for %v", restorePeak, peak, op)
		}
	}
	b.ReportMetric(restoring.Seconds(), "restore-s")
	b.ReportMetric(float64(restorePeak>>20), "restore-MiB")
	b.ReportMetric(float64(*undoneChanges)/b.Elapsed().Seconds(), "changes/s")
	b.ReportMetric(float64(peak>>20), "peak-MiB")
	b.ReportMetric(0, "ns/op")
}

func makeTenChanges(b *testing.B, c *client.Client, name string) error {
	ctx, own := b.Context(), c.In(name)
	_, err := c.Access().CreateNamespace(ctx, &sealanev1.CreateNamespaceRequest{Name: name, Reason: "r", Streams: []string{"events"}})
	if err == nil {
		_, err = own.Access().CreateApiKey(ctx, &sealanev1.CreateApiKeyRequest{Name: "key", Roles: []string{"reader"}, Reason: "r"})
	}
	for n := 0; n < 6 && err == nil; n++ {
		d := testapi.Parse(&sealanev1.Destination{}, `{"name": "hook", "profile": "customer",
			"http": {"url": "https://example.test/%d"}, "subscribe": {"stream": "events"}}`, n)
		_, err = own.Destinations().ApplyDestination(ctx, &sealanev1.ApplyDestinationRequest{Destination: d})
	}
	if err == nil {
		_, err = own.Control().CreateOperation(ctx, testapi.Request("pause", `"pause_lane": {"destination": "hook"}`))
	}
	return err
}
