package integration

import (
	"fmt"
	"testing"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/test/support/testapi"
	"github.com/sealane/sealane/test/support/testreceiver"
)

// BenchmarkDeliver is one message from SubmitStream to a durable outcome, over sixteen lanes, with client and receiver in the same process: for
// profiles and allocations. Rates are measured by test/bench, with processes of their own.
func BenchmarkDeliver(b *testing.B) {
	n := open(b, b.TempDir())
	receiver := testreceiver.Start(b, nil)
	receiver.Keep(testreceiver.Nothing)
	names := make([]string, 16)
	for i := range names {
		names[i] = fmt.Sprintf("d%d", i)
		n.Apply(testapi.Webhook(names[i], receiver.URL))
	}
	payload := make([]byte, 256)
	b.ReportAllocs()
	b.ResetTimer()
	n.submitMany(b, b.N, 32, func(i int) *sealanev1.SubmitRequest {
		return &sealanev1.SubmitRequest{Destination: names[i%16], Payload: payload, IdempotencyKey: fmt.Sprintf("k%d", i)}
	})
	for receiver.Count() < b.N {
		wait := time.NewTimer(time.Millisecond)
		<-wait.C
	}
	b.StopTimer()
}
