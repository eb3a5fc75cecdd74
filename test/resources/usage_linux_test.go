package resources

import (
	"encoding/csv"
	"flag"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testwait"
)

var billedCustomers = flag.Int("customers.billed", 10_000, "how many customers BenchmarkCustomersUsage makes")

const (
	billedDays = 30
	usageGoal  = 5 * time.Second // for 10,000 customers
)

// BenchmarkCustomersUsage times `sealane usage` on a node that has just started, for customers that each had an event
// on every day of a month. Run it with -benchtime 1x.
func BenchmarkCustomersUsage(b *testing.B) {
	p := &platform{cluster: startCluster(b, b.TempDir(), 1, 0), customers: *billedCustomers}
	p.http = &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: callers}}
	p.entry.Stop()
	p.entry.Dir = b.TempDir() // the first log has seen the present, and its time cannot go back
	first := time.Now().UTC().Truncate(24*time.Hour).AddDate(0, 0, -billedDays)
	b.Logf("a month of %d customers was stored in %s", p.customers, p.timed(func() { p.liveMonth(first) }))
	p.entry.Start()

	report := []string{
		"usage", "--name-prefix", "cus_", "--output", "csv",
		"--since", first.Format(time.DateOnly), "--until", first.AddDate(0, 0, billedDays).Format(time.DateOnly),
	}
	var text string
	took := p.timed(func() { text = p.entry.CLI(report...) })
	checkUsage(b, text, p.customers, billedDays)
	b.ReportMetric(took.Seconds(), "usage-s")
	if p.customers <= 10_000 && took > usageGoal {
		b.Errorf("the month's usage took %s, want at most %s", took, usageGoal)
	}
	took = p.timed(func() { text = p.entry.CLI(append(report, "--by-day")...) })
	checkUsage(b, text, p.customers*billedDays, 1)
	b.ReportMetric(took.Seconds(), "usage-by-day-s")
	b.ReportMetric(0, "ns/op")
}

// liveMonth fills the stopped node's directory through the API. The binary's clock cannot be set, so for each day the
// node runs inside this process instead.
func (p *platform) liveMonth(first time.Time) {
	n := p.entry
	m := testnode.OnSockets(p.t).NewMachine(n.ID, testnode.DefaultSizes, func(cfg *server.Config) {
		cfg.DataDir = n.Dir
		cfg.GRPCAddr = n.GRPC
		cfg.HTTPAddr = n.HTTP
		cfg.PeerAddr = n.Peer
		cfg.InitialCluster = []string{fmt.Sprintf("%s=%s", n.ID, n.Peer)}
	})
	m.Config.Seams.Clock = m.Clock
	for day := range billedDays {
		m.Clock.Correct()
		m.Clock.Step(time.Until(first.AddDate(0, 0, day).Add(time.Hour)), 0)
		m.Start()
		if day == 0 {
			p.forEach(p.customers, p.signUp)
		} else {
			p.forEach(p.customers, p.publish)
		}
		want := endpointsEach * p.published.Load()
		testwait.Until(p.t, "the events of the day arrive", func() bool { return p.delivered.Load() >= want })
		p.http.CloseIdleConnections()
		m.Stop()
	}
}

// checkUsage checks the number of rows in a report, and the events and deliveries of each.
func checkUsage(b *testing.B, text string, wantRows, events int) {
	rows, err := csv.NewReader(strings.NewReader(text)).ReadAll()
	must(b, err)
	if len(rows) != 1+wantRows {
		b.Fatalf("the report has %d rows, want %d", len(rows)-1, wantRows)
	}
	published, delivered := slices.Index(rows[0], "published"), slices.Index(rows[0], "delivered")
	for _, row := range rows[1:] {
		if row[published] != strconv.Itoa(events) || row[delivered] != strconv.Itoa(events*endpointsEach) {
			b.Fatalf("%q, want %d events for %d endpoints", row, events, endpointsEach)
		}
	}
}
