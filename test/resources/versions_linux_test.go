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

var pairsBinary = flag.String("versions.pairs", "", "the binary of 0.14, whose pairs BenchmarkVersions measures too")

// BenchmarkVersions measures the CPU time that three nodes spend on an event of 1 KB in one and in two versions, from
// its publish until an endpoint has it. 0.14 gets two versions as a pair in one batch. Run it with -benchtime 1x.
func BenchmarkVersions(b *testing.B) {
	for round := range 3 {
		for _, versions := range []int{1, 2} {
			for _, binary := range []string{"", *pairsBinary}[:1+min(len(*pairsBinary), 1)] {
				name := fmt.Sprintf("round=%d/versions=%d/pairs=%t", round, versions, binary != "")
				b.Run(name, func(b *testing.B) { measureVersions(b, binary, versions) })
			}
		}
	}
}

func measureVersions(b *testing.B, binary string, versions int) {
	const publishers, each = 16, 400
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
					event := eventIn(versions, binary != "", fmt.Sprint(sent, "-", p, "-", i))
					results, err := c.PublishBatch(b.Context(), event)
					if err != nil || results[0].Err != nil {
						b.Error(results, err)
					}
				}
			})
		}
		publishing.Wait()
		sent += publishers * each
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
	b.ReportMetric(float64((cpu()-before).Microseconds())/float64(b.N*publishers*each), "cpu-µs/event")
	b.ReportMetric(0, "ns/op")
}

// eventIn makes the entries of one event. Two versions have an ordering key, because a pair needs one.
func eventIn(versions int, asPair bool, key string) []client.Entry {
	payload := func() []byte { return fmt.Appendf(nil, "%s %x", key, rand.Text()+strings.Repeat(".", 470)) }
	e := client.Entry{Stream: "events", EventType: "one", IdempotencyKey: key, Payload: payload()}
	if versions == 1 {
		return []client.Entry{e}
	}
	e.EventType, e.OrderingKey = "two", key
	if !asPair {
		e.Versions = map[string][]byte{"two.v2": payload()}
		return []client.Entry{e}
	}
	newer := e
	newer.EventType, newer.IdempotencyKey, newer.Payload = "two.v2", key+"-v2", payload()
	return []client.Entry{e, newer}
}
