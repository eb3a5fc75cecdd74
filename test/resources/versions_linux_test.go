package resources

import (
	"crypto/rand"
	"flag"
	"fmt"
	"path/filepath"
	"strings"
	"sync"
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
	keepsOrder  = flag.Bool("versions.ordered", false, "give an event in two versions an ordering key, as a pair always has")
	pairsBinary = flag.String("versions.pairs", "", "the binary of 0.14, whose pairs BenchmarkVersions measures too")
	batchEvents = flag.Int("versions.batch", 50, "the events in one request of BenchmarkVersions")
)

// BenchmarkVersions measures the CPU time that three nodes spend on an event of 1 KB in one and in two versions, from
// its publish until an endpoint has it. 0.14 gets two versions as a pair in one batch. Run it with -benchtime 1x.
func BenchmarkVersions(b *testing.B) {
	for round := range 3 {
		for _, versions := range []int{1, 2} {
			for i, binary := range []string{"", *pairsBinary}[:1+min(len(*pairsBinary), 1)] {
				name := fmt.Sprintf("round=%d/versions=%d/pairs=%t", round, versions, i == 1)
				b.Run(name, func(b *testing.B) { measureVersions(b, binary, i == 1, versions) })
			}
		}
	}
}

func measureVersions(b *testing.B, binary string, asPairs bool, versions int) {
	const publishers = 16
	each := max(400, 40**batchEvents) / *batchEvents // requests
	key := filepath.Join(b.TempDir(), "cluster.keys")
	realnode.Run(b, realnode.Command(b, "secret", "new-key", key))
	nodes := realnode.NewCluster(b, 3, "--cluster-key", key, "--shards=4")
	for _, n := range nodes {
		if binary != "" {
			n.Binary = binary
		}
	}
	nodes.Start()
	c, receiver := nodes.Dial(client.Options{RetryFor: testwait.Limit}), testreceiver.Start(b, nil)
	receiver.Keep(testreceiver.Nothing)
	_, err := c.Platform().ApplyPlatform(b.Context(), testapi.Parse(&sealanev1.ApplyPlatformRequest{},
		`{"platform": {"event_types": [{"name": "one"}, {"name": "two"}, {"name": "two.v2", "replaces": "two"}]}}`))
	testcheck.NoError(b, err)
	_, err = c.Streams().ApplyStream(b.Context(), &sealanev1.ApplyStreamRequest{Name: "events", Stream: &sealanev1.Stream{}})
	testcheck.NoError(b, err)
	testapi.New(b, c).Define(`{"name": "hook", "http": {"url": %q}, "profile": "customer",
		"subscribe": {"stream": "events", "opt_in": ["two.v2"]}}`, receiver.URL)

	sent := 0
	publish := func(each int) {
		var publishing sync.WaitGroup
		for p := range publishers {
			publishing.Go(func() {
				for i := range each {
					var entries []client.Entry
					for n := range *batchEvents {
						entries = append(entries, eventIn(versions, asPairs, fmt.Sprint(sent, "-", p, "-", i, "-", n))...)
					}
					results, err := c.PublishBatch(b.Context(), entries)
					if err != nil || results[0].Err != nil {
						b.Error(results, err)
					}
				}
			})
		}
		publishing.Wait()
		sent += publishers * each * *batchEvents
		testwait.Until(b, "the events have arrived", func() bool { return receiver.Count() >= sent })
	}
	cpu := func() (sum time.Duration) {
		for _, n := range nodes {
			sum += n.Usage(b).CPU
		}
		return sum
	}
	publish(each / 10)
	before := cpu()
	for b.Loop() {
		publish(each)
	}
	b.ReportMetric(float64((cpu()-before).Microseconds())/float64(b.N*publishers*each**batchEvents), "cpu-µs/event")
	b.ReportMetric(0, "ns/op")
}

// eventIn makes the entries of one event.
func eventIn(versions int, asPair bool, key string) []client.Entry {
	payload := func() []byte { return fmt.Appendf(nil, "%s %x", key, rand.Text()+strings.Repeat(".", 470)) }
	e := client.Entry{Stream: "events", EventType: "one", IdempotencyKey: key, Payload: payload()}
	if versions == 1 {
		return []client.Entry{e}
	}
	e.EventType = "two"
	if asPair || *keepsOrder {
		e.OrderingKey = key
	}
	if !asPair {
		e.Versions = map[string][]byte{"two.v2": payload()}
		return []client.Entry{e}
	}
	newer := e
	newer.EventType, newer.IdempotencyKey, newer.Payload = "two.v2", key+"-v2", payload()
	return []client.Entry{e, newer}
}
