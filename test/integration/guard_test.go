package integration

import (
	"fmt"
	"net/http"
	"testing"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/test/support/testapi"
	"github.com/sealane/sealane/test/support/testreceiver"
	"github.com/sealane/sealane/test/support/testwait"
)

// BenchmarkGuard counts the log entries, syncs and bytes of a delivered message. With one message at a time (alone),
// the counts do not depend on the machine's speed. With 64 at a time (packed), they also show how well entries are
// shared, and vary a little between runs. `make bench-guard` compares both with the committed baseline.
func BenchmarkGuard(b *testing.B) {
	for _, c := range []struct {
		name   string
		vector int
	}{{"alone", 1}, {"packed", 64}} {
		b.Run(c.name, func(b *testing.B) { guard(b, c.vector) })
	}
}

func guard(b *testing.B, vector int) {
	n := open(b, b.TempDir())
	receiver := testreceiver.Start(b, nil)
	receiver.Keep(testreceiver.Nothing)
	n.Apply(testapi.Webhook("d", receiver.URL))
	stream, err := n.Delivery().SubmitStream(b.Context())
	must(b, err)
	payload, sent := make([]byte, 256), 0
	deliver := func() {
		q := &sealanev1.SubmitStreamRequest{}
		for range vector {
			sent++
			m := &sealanev1.SubmitRequest{Destination: "d", Payload: payload, IdempotencyKey: fmt.Sprintf("k%08d", sent)}
			q.Items = append(q.Items, &sealanev1.SubmitStreamItem{Sequence: uint64(sent), Message: m})
		}
		must(b, stream.Send(q))
		for answered := 0; answered < vector; {
			r, err := stream.Recv()
			must(b, err)
			answered += len(r.GetResults())
		}
		testwait.Until(b, "every message is delivered", func() bool { return n.Lane("d").GetKept().GetDelivered() >= uint64(sent) })
	}
	deliver() // makes the lane and the connections
	before := n.logged(b)
	b.ResetTimer()
	for range b.N {
		deliver()
	}
	b.StopTimer()
	for unit, v := range n.logged(b) {
		b.ReportMetric((v-before[unit])/float64(b.N*vector), unit)
	}
	b.ReportMetric(0, "ns/op") // it would only measure the polling
}

// logged reads what went into the node's log so far, by the unit under which the benchmark reports it.
func (n *node) logged(b *testing.B) map[string]float64 {
	b.Helper()
	metrics, err := testapi.REST{URL: "http://" + n.server.HTTPAddr(), Client: http.DefaultClient}.Metrics(b.Context())
	must(b, err)
	out := map[string]float64{}
	for unit, series := range map[string]string{
		"entries/message":   "sealane_shard_applied_index{",
		"syncs/message":     "sealane_storage_fsync_seconds_count",
		"log-bytes/message": `sealane_storage_wal_bytes_total{instance="log"}`,
	} {
		sum, found := metrics.Sum(series)
		if !found {
			b.Fatalf("the node has no series %s", series)
		}
		out[unit] = sum
	}
	return out
}
