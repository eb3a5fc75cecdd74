package node

import (
	"fmt"
	"syscall"
	"testing"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/test/support/testnode"
)

func processCPU(t *testnode.T) time.Duration {
	var usage syscall.Rusage
	t.Must(syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

// BenchmarkErasure erases 1,000 events of one user among 100,000, each with a message, on three nodes with the default
// number of shards. Run it with -benchtime 1x.
func BenchmarkErasure(b *testing.B) {
	for _, way := range []string{"singly", "attribute"} {
		b.Run(way, func(b *testing.B) {
			t := testnode.OnSockets(b)
			c := startCluster(t, 3, testnode.DefaultShards)
			s := c.through("n1")
			s.put("streams/people", `{"partitions":2}`)
			s.push("crm", newReceiver(t).URL, "", `"stream":"people"`)
			s.operate(`"pause_lane":{"destination":"crm"}`)
			var used time.Duration
			for round := 0; b.Loop(); round++ {
				b.StopTimer()
				s.fillWithUsers("people", 100_000, 100)
				s.caughtUp("crm")
				entries := s.browsed("people", "all_partitions=true&attribute=user%3D"+erasedUser)
				before := processCPU(t)
				b.StartTimer()
				if way == "attribute" {
					expect(s, "erased", s.erase(fmt.Sprint("e", round), byErasedUser).Progress.Applied, 2000)
					entries = nil
				}
				for _, e := range entries {
					body := erasureBody(e.EventId, fmt.Sprintf(`"stream":"people","entry_id":%q`, e.EventId))
					if op := rest(s, &sealanev1.Operation{}, "POST operations", body); op.CompletedAt == nil {
						s.awaitEnd(e.EventId)
					}
				}
				used += processCPU(t) - before
			}
			b.ReportMetric(used.Seconds()/float64(b.N), "cpu-s/op")
		})
	}
}
