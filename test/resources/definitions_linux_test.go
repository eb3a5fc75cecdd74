package resources

import (
	"flag"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/sealane/sealane/test/support/realnode"
	"github.com/sealane/sealane/test/support/testapi"
	"github.com/sealane/sealane/test/support/testwait"
)

var definitionCount = flag.Int("definitions", 1000, "the size of the benchmarks Apply, Defaults and Rotation")

// startForDefinitions starts three nodes, and enters at one that does not lead the control group.
func startForDefinitions(b *testing.B) (p *platform, keyFile string) {
	dir := b.TempDir()
	keyFile = filepath.Join(dir, "cluster.keys")
	realnode.Run(b, realnode.Command(b, "secret", "new-key", keyFile))
	p = &platform{cluster: startCluster(b, dir, 3, 0, "--cluster-key", keyFile)}
	p.http = &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: callers}}
	p.awaitOutput("healthy: 3 nodes", "cluster", "status")
	if testapi.New(b, p.client).Status().GetControlGroup().GetLeader() == p.entry.ID {
		p.enterAt(p.nodes[1])
	}
	return p, keyFile
}

// commandCost is what a command has cost. cpu is that of the CLI and all nodes.
type commandCost struct {
	took, cpu time.Duration
	entries   float64 // of all logs, including one in each shard for the scrape that counts them
}

func (c *commandCost) report(b *testing.B, prefix string, commands int) {
	b.ReportMetric(c.took.Seconds()/float64(commands), prefix+"s")
	b.ReportMetric(c.cpu.Seconds()/float64(commands), prefix+"cpu-s")
	b.ReportMetric(c.entries/float64(commands), prefix+"entries")
	b.ReportMetric(0, "ns/op")
}

// measure runs a command, and adds its cost to sum.
func (p *platform) measure(sum *commandCost, args ...string) (out string) {
	entries := func() float64 {
		metrics := p.entry.Metrics()
		return metrics["sealane_control_applied_index"] + metrics["sealane_shard_applied_index"]
	}
	cpu := func() (used time.Duration) {
		for _, n := range p.nodes {
			used += n.Usage(p.t).CPU
		}
		return used
	}
	cmd := realnode.Command(p.t, append(args, "--addr", p.entry.GRPC, "--timeout", "1m")...)
	entriesBefore := entries()
	cpuBefore := cpu()
	sum.took += p.timed(func() { out = realnode.Run(p.t, cmd) })
	sum.cpu += cpu() - cpuBefore + cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
	sum.entries += entries() - entriesBefore
	return out
}

// BenchmarkApply applies a file of streams and their endpoints. It then changes one endpoint, and compares the apply
// with its dry run.
func BenchmarkApply(b *testing.B) {
	const perStream = 100
	p, _ := startForDefinitions(b)
	path := filepath.Join(b.TempDir(), "definitions.yaml")
	write := func(round int) {
		var all []string
		for i := range *definitionCount {
			if i%perStream == 0 {
				all = append(all, fmt.Sprintf("{kind: stream, name: s%d}", i/perStream))
				continue
			}
			all = append(all, fmt.Sprintf(`{name: hook%d, http: {url: "%s/?%[1]d"}, subscribe: {stream: s%[3]d}}`,
				i, p.receiver.URL, i/perStream))
		}
		all[1] = strings.Replace(all[1], "{", fmt.Sprintf("{description: round %d, ", round), 1)
		must(b, os.WriteFile(path, []byte(strings.Join(all, "\n---\n")), 0o600))
	}
	var first, dry, again commandCost
	write(0)
	p.measure(&first, "apply", "-f", path)
	for round := 1; b.Loop(); round++ {
		write(round)
		p.measure(&dry, "apply", "-f", path, "--dry-run")
		if out := p.measure(&again, "apply", "-f", path); strings.Count(out, "applied") != 1 {
			b.Fatalf("want one change, got\n%s", out)
		}
	}
	first.report(b, "first-", 1)
	again.report(b, "", b.N)
	b.ReportMetric(dry.cpu.Seconds()/float64(b.N), "dry-run-cpu-s")
	b.ReportMetric(float64(again.cpu)/float64(dry.cpu), "cpu-ratio")
}

// addEndpoints signs up customers with ten endpoints each, which have generated secrets.
func (p *platform) addEndpoints(total int) {
	const each = 10
	p.forEach(total/each, func(i int) error {
		body := `{"name": "` + customerName(i) + `", "reason": "benchmark", "streams": ["events"]}`
		err := p.call("POST", "/v1/namespaces", "", body)
		for e := 0; e < each && err == nil; e++ {
			body = fmt.Sprintf(`{"http": {"url": "%s/?%d"}, "subscribe": {"stream": "events"}}`, p.receiver.URL, e)
			err = p.call("PUT", fmt.Sprint("/v1/destinations/hook", e), customerName(i), body)
		}
		return err
	})
}

// BenchmarkDefaults gives all endpoints another default of the platform.
func BenchmarkDefaults(b *testing.B) {
	p, _ := startForDefinitions(b)
	p.addEndpoints(*definitionCount)
	var cost commandCost
	for round := 0; b.Loop(); round++ {
		body := fmt.Sprintf(`{"endpoint_defaults": {"http": {"timeout": "%ds"}}}`, 5+round%2)
		must(b, p.call("PUT", "/v1/platform", "", body))
		p.measure(&cost, "platform", "apply-defaults", "--all", "--reason", "benchmark", "--wait")
	}
	cost.report(b, "", b.N)
}

// BenchmarkRotation encrypts the secrets of all endpoints with a new cluster key.
func BenchmarkRotation(b *testing.B) {
	const announced = 3 * time.Second // until the nodes have told each other of the new key
	p, keyFile := startForDefinitions(b)
	p.addEndpoints(*definitionCount)
	var cost commandCost
	for b.Loop() {
		realnode.Run(b, realnode.Command(b, "secret", "new-key", keyFile))
		testwait.Sleep(p.ctx, announced)
		p.measure(&cost, "cluster", "rotate-keys", "--reason", "benchmark", "--wait")
	}
	cost.report(b, "", b.N)
}
