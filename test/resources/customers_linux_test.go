package resources

import (
	"flag"
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/sealane/sealane/internal/base/config"
	"github.com/sealane/sealane/test/support/realnode"
	"github.com/sealane/sealane/test/support/testapi"
	"github.com/sealane/sealane/test/support/testwait"
)

var (
	customerCount   = flag.Int("customers", 100_000, "how many customers BenchmarkCustomers makes")
	customersBeside = flag.Int("customers.beside", 10_000, "the customers of the node that it is compared with")
	customerRun     = flag.Duration("customers.run", 15*time.Second, "how long each run of BenchmarkCustomers lasts")
)

const (
	activeCustomers = 200
	endpointsEach   = 2
	callers         = 32
	// settle covers compactions, and the three minutes over which a new leader spreads its look at every customer.
	settle = 3*time.Minute + 20*time.Second
)

// platform makes the calls of a company that sends webhooks to its customers, over REST.
type platform struct {
	*cluster
	http      *http.Client
	customers int
	published atomic.Int64
}

func (p *platform) call(method, path, customer, body string, header ...string) error {
	_, err := p.ask(method, path, customer, body, header...)
	return err
}

func (p *platform) ask(method, path, customer, body string, header ...string) (string, error) {
	if customer != "" {
		header = append([]string{"Sealane-Namespace", customer}, header...)
	}
	return testapi.REST{URL: "http://" + p.entry.HTTP, Client: p.http}.Call(p.ctx, method, path, body, header...)
}

func customerName(i int) string { return fmt.Sprint("cus_", i) }

func (p *platform) signUp(i int) error {
	if err := p.call("POST", "/v1/namespaces", "", `{"name": "`+customerName(i)+`", "reason": "benchmark", "streams": ["events"]}`); err != nil {
		return err
	}
	for e := range endpointsEach {
		// An endpoint is known to the receiver by its query, since both get one webhook-id.
		body := fmt.Sprintf(`{"http": {"url": "%s/?%d"}, "subscribe": {"stream": "events"}}`, p.receiver.URL, e)
		if err := p.call("PUT", fmt.Sprint("/v1/destinations/hook", e), customerName(i), body); err != nil {
			return err
		}
	}
	return p.publish(i)
}

func (p *platform) publish(customer int) error {
	n := p.published.Add(1)
	return p.call("POST", "/v1/streams/events/entries", customerName(customer), fmt.Sprintf(`{"invoice": %d, "note": "%0200d"}`, n, n),
		"Sealane-Event-Type", "invoice.paid", "Idempotency-Key", fmt.Sprint(n))
}

func (p *platform) awaitAll() { p.awaitDelivered(endpointsEach * int(p.published.Load())) }

// startPlatform starts one node on which each customer has had one event.
func startPlatform(b *testing.B, customers int) *platform {
	p := &platform{cluster: startCluster(b, b.TempDir(), 1, 0), customers: customers}
	p.http = &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: callers}}
	p.awaitLeading()
	used := p.processorTime()
	took := p.timed(func() {
		p.forEach(customers, p.signUp)
		p.awaitAll()
	})
	b.Logf("%d customers signed up in %s, with %s of processor time", customers, took, p.processorTime()-used)
	return p
}

func (p *platform) awaitLeading() {
	p.until(func() error {
		if n := p.entry.Metrics()["sealane_shard_leading"]; n < config.DefaultShards {
			return fmt.Errorf("%v shards are led", n)
		}
		return nil
	})
}

// run publishes for the active customers, and returns how many events were delivered to all of their endpoints.
func (p *platform) run() (events float64, took, used time.Duration) {
	before, began, usedBefore := p.published.Load(), time.Now(), p.processorTime()
	var all errgroup.Group
	var turn atomic.Int64
	for range callers {
		all.Go(func() (err error) {
			for err == nil && time.Since(began) < *customerRun {
				err = p.publish(int(turn.Add(1)) % activeCustomers * (p.customers / activeCustomers))
			}
			return err
		})
	}
	must(p.t, all.Wait())
	p.awaitAll()
	return float64(p.published.Load() - before), time.Since(began), p.processorTime() - usedBefore
}

// BenchmarkCustomers measures what customers cost while they do nothing: memory, idle processor time, the time of a
// restart, the rate of 200 active ones beside that of a node with fewer others, and the processor time of a change of
// leader. Run it with -benchtime 1x.
func BenchmarkCustomers(b *testing.B) {
	many := startPlatform(b, *customerCount)
	many.reportIdle(b, "")
	many.entry.Kill()
	b.ReportMetric(many.timed(func() {
		many.entry.Start() // it returns when every shard has a leader
		many.until(func() error { return many.publish(0) })
	}).Seconds(), "restart-s")
	many.awaitAll()
	many.reportIdle(b, "restarted-")

	few := startPlatform(b, *customersBeside)
	var rate, cost [2]float64
	const rounds = 3
	for range rounds {
		for i, p := range []*platform{few, many} {
			events, took, used := p.run()
			rate[i] += events / took.Seconds() / rounds
			cost[i] += float64(used.Microseconds()) / events / rounds
		}
	}
	b.Logf("events a second: %.0f with few customers, %.0f with many; µs of processor time each: %.0f and %.0f", rate[0], rate[1], cost[0], cost[1])
	b.ReportMetric(rate[1]/rate[0], "rate-ratio")
	b.ReportMetric(float64(many.entry.Usage(b).Peak)/mib, "restarted-peak-MiB")
	many.addEventType(b)
	many.reportTransfer(b)
	b.ReportMetric(float64(many.entry.Usage(b).Peak)/mib, "joined-peak-MiB")
	b.ReportMetric(0, "ns/op")
}

// reportTransfer adds two nodes, and measures what all three spend on a transfer of one shard's leadership.
func (p *platform) reportTransfer(b *testing.B) {
	first := p.entry
	for _, id := range []string{"n2", "n3"} {
		n := realnode.New(b)
		n.ID = id
		n.Flags = []string{"--join", first.Peer, "--allow-loopback-destinations",
			"--cluster-key", filepath.Join(first.Dir, "cluster.keys")}
		n.Start()
		p.nodes = append(p.nodes, n)
	}
	p.awaitOutput("healthy: 3 nodes", "cluster", "status")
	used := func() (sum time.Duration) {
		for _, p.entry = range p.nodes {
			sum += p.processorTime()
		}
		p.entry = first
		return sum
	}
	const watch = 20 * time.Second
	during := func(do func()) time.Duration {
		before, began := used(), time.Now()
		do()
		testwait.Sleep(p.ctx, watch-time.Since(began))
		return used() - before
	}
	p.awaitSpread()
	testwait.Sleep(p.ctx, settle)
	// The cluster answers a transfer with another that restores the balance. So the cost of rest is measured before the
	// first, and every change of leader is counted.
	rest := min(during(func() {}), during(func() {}))
	termsBefore := p.sumOfTerms()
	var cost time.Duration
	for range 3 {
		cost += during(func() { first.CLI("cluster", "transfer", "0", "--reason", "benchmark", "--wait") }) - rest
	}
	for range settle / watch {
		cost += during(func() {}) - rest
	}
	changes := p.sumOfTerms() - termsBefore
	b.Logf("%d changes of leader took %s of processor time above that of rest", changes, cost)
	b.ReportMetric(cost.Seconds()/float64(changes), "transfer-cpu-s")
}

// sumOfTerms rises by one with each change of a shard's leader.
func (p *platform) sumOfTerms() (sum uint64) {
	for _, sh := range testapi.New(p.t, p.client).Status().GetShards() {
		sum += sh.GetTerm()
	}
	return sum
}

// awaitSpread waits until every node leads its share of the shards, so that no other transfer is measured.
func (p *platform) awaitSpread() {
	for _, n := range p.nodes {
		p.until(func() error {
			if led := int(n.Metrics()["sealane_shard_leading"]); led < config.DefaultShards/len(p.nodes) {
				return fmt.Errorf("%s leads %d shards", n.ID, led)
			}
			return nil
		})
	}
}

// addEventType makes one call, and then checks that every customer's stream knows the new type.
func (p *platform) addEventType(b *testing.B) {
	took := p.timed(func() { must(b, p.call("PUT", "/v1/platform", "", `{"event_types": [{"name": "refund.created"}]}`)) })
	b.ReportMetric(float64(took.Microseconds())/1000, "new-type-ms")
	p.forEach(p.customers, func(i int) error {
		text, err := p.ask("POST", "/v1/streams/events/entries", customerName(i), "{}", "Sealane-Event-Type", "refund.creatde")
		if err == nil && !strings.Contains(text, "refund.created") {
			err = fmt.Errorf("%s does not know the new type: %s", customerName(i), text)
		}
		return err
	})
}

func (p *platform) reportIdle(b *testing.B, prefix string) {
	testwait.Sleep(p.ctx, settle)
	b.ReportMetric(p.idleShare(30*time.Second), prefix+"idle-%")
	b.ReportMetric(float64(p.entry.Usage(p.t).Peak)/mib, prefix+"peak-MiB")
	var metrics map[string]float64
	b.ReportMetric(p.timed(func() { metrics = p.entry.Metrics() }).Seconds(), prefix+"scrape-s")
	b.Logf("%sidle: %v goroutines, %.0f MiB resident", prefix, metrics["go_goroutines"], metrics["process_resident_memory_bytes"]/mib)
}
