package node

import (
	"fmt"
	"syscall"
	"testing"
	"time"

	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/test/support/testnode"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// BenchmarkSuspension measures the processor time of a deletion with a grace, on one node with 16 shards, beside
// customers that are suspended already. Both runs have the same customers and the same history of operations.
func BenchmarkSuspension(b *testing.B) {
	const others = 5000
	for _, suspended := range []int{0, others} {
		b.Run(fmt.Sprint(suspended), func(b *testing.B) {
			t := testnode.OnSockets(b)
			s := newStreamer(t, t.StartNode(func(cfg *server.Config) { cfg.Shards = 16 }))
			s.put("platform", `{"deletion_grace": "604800s"}`)
			create := func(name string) {
				rest(s, &sealanev1.CreateNamespaceResponse{}, "POST namespaces", `{"name": "`+name+`", "reason": "benchmark"}`)
			}
			for i := range others {
				name := fmt.Sprint("other", i)
				create(name)
				if i < suspended {
					s.deleteNamespace(name, "")
				} else {
					s.noteOf(`"resume_namespace": {"namespace": %q}`, name)
				}
			}
			var used time.Duration
			for i := 0; b.Loop(); i++ {
				name := fmt.Sprint("c", i)
				create(name)
				before := processorTime(b)
				s.deleteNamespace(name, "")
				used += processorTime(b) - before
			}
			b.ReportMetric(used.Seconds()*1000/float64(b.N), "cpu-ms/op")
		})
	}
}

func processorTime(b *testing.B) time.Duration {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		b.Fatal(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
