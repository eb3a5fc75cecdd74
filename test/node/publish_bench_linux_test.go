package node

import (
	"fmt"
	"testing"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/test/support/testnode"
)

// BenchmarkDelayedPublish publishes 20,000 entries with idempotency keys to three nodes, at once or with a delay, and
// waits until the stream has them all. Run it with -benchtime 1x.
func BenchmarkDelayedPublish(b *testing.B) {
	const entries = 20_000
	for _, size := range []int{256, 16 << 10} {
		for _, delay := range []time.Duration{0, 10 * time.Second} {
			b.Run(fmt.Sprintf("bytes=%d/delay=%s", size, delay), func(b *testing.B) {
				t := testnode.OnSockets(b)
				s := startCluster(t, 3).through("n1")
				s.put("streams/jobs", `{}`)
				payload := make([]byte, size)
				before := processCPU(t)
				var appending time.Duration
				for round := uint64(1); b.Loop(); round++ {
					due := after(delay)
					for range entries / 500 {
						s.fill("jobs", 500, func(_ int, m *sealanev1.PublishRequest) {
							m.Payload = payload
							m.DeliverAt = due
						})
					}
					<-time.After(time.Until(due.AsTime()))
					s.awaitLength("jobs", round*entries)
					appending += time.Since(due.AsTime())
				}
				b.ReportMetric(float64((processCPU(t)-before).Microseconds())/entries/float64(b.N), "cpu-µs/entry")
				b.ReportMetric(entries*float64(b.N)/appending.Seconds(), "appended/s")
			})
		}
	}
}
