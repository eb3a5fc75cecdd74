package resources

import (
	"flag"
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/sealane/sealane/test/support/realnode"
)

var pausedCustomers = flag.Int("pause.customers", 10_000, "how many customers BenchmarkPause makes")

// BenchmarkPause measures a pause of three nodes, the withdrawal of one event from every customer, and the resume. It
// fails if a receiver gets a withdrawn event, or one that its customer has paused. Run it with -benchtime 1x.
func BenchmarkPause(b *testing.B) {
	dir := b.TempDir()
	key := filepath.Join(dir, "cluster.keys")
	realnode.Run(b, realnode.Command(b, "secret", "new-key", key))
	p := &platform{cluster: startCluster(b, dir, 3, 0, "--cluster-key", key), customers: *pausedCustomers}
	p.http = &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: callers}}
	p.awaitOutput("healthy: 3 nodes", "cluster", "status")
	p.forEach(p.customers, p.signUp)
	p.awaitAll()
	const oneIn = 100
	pausedByCustomers := p.customers / oneIn
	p.forEach(pausedByCustomers, func(i int) error {
		return p.call("POST", "/v1/operations", customerName(i*oneIn),
			`{"operation_id": "own", "reason": "maintenance", "pause_lane": {"destination": "hook0"}}`)
	})
	report := func(unit string, args ...string) (out string) {
		took := p.timed(func() { out = p.entry.CLI(append(args, "--reason", "benchmark", "--wait")...) })
		b.Logf("%s: %s", took, out)
		b.ReportMetric(took.Seconds(), unit)
		return out
	}

	report("pause-s", "cluster", "pause")
	report("idle-resume-s", "cluster", "resume")

	delivered := int(p.delivered.Load())
	report("pause-s", "cluster", "pause")
	p.forEach(p.customers, p.publish)
	withdrawn := report("cancel-s", "message", "cancel", "--all-namespaces", "--since", "1h", "--include-held", "--yes")
	if want := fmt.Sprintf("%d of %[1]d messages", endpointsEach*p.customers); !strings.Contains(withdrawn, want) {
		b.Errorf("the cancellation did not take %s", want)
	}
	p.forEach(p.customers, p.publish)
	if got := int(p.delivered.Load()); got != delivered {
		b.Fatalf("%d events arrived during the pause", got-delivered)
	}

	report("resume-s", "cluster", "resume")
	delivered += endpointsEach*p.customers - pausedByCustomers
	b.ReportMetric(p.timed(func() { p.awaitDelivered(delivered) }).Seconds(), "backlog-s")
	p.forEach(pausedByCustomers, func(i int) error {
		lanes, err := p.ask("GET", "/v1/lanes?destination=hook0", customerName(i*oneIn), "")
		if err == nil && !strings.Contains(lanes, "maintenance") {
			err = fmt.Errorf("the customer's own pause has ended: %s", lanes)
		}
		return err
	})
	if got := int(p.delivered.Load()); got != delivered {
		b.Errorf("%d events arrived that were withdrawn or paused", got-delivered)
	}
	b.ReportMetric(0, "ns/op")
}
