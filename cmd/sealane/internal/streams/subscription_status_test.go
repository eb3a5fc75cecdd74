package streams

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"

	"github.com/sealane/sealane/cmd/sealane/internal/cli"
)

func TestUnknownLagIsNotZero(t *testing.T) {
	unknown := &sealanev1.Subscription{Name: "a", Type: "stream", Stream: "s", Status: "unknown"}
	known := &sealanev1.Subscription{
		Name: "b", Type: "push", Stream: "s", Status: "lagging", Lag: proto.Uint64(9), LagSeconds: new(1.5),
		Blocked: "lane\x1bfull", HoldsRetention: true, OldestUnsettledSeconds: proto.Float64(7), StatusReason: "key\x1bwaits",
		Waiting: &sealanev1.Backlog{Count: 4, AtLeast: true},
	}
	var out strings.Builder
	printLag(&cli.App{Out: &out}, []*sealanev1.Subscription{unknown, known})
	printConsumers(&out, []*sealanev1.SubscriptionConsumer{{Name: "c\n1", Leases: 2, OldestLeaseSeconds: proto.Float64(7)}})
	const want = `NAME  TYPE    STREAM  WAITING     LAG  OLDEST  PENDING  DEAD LETTERS  CONSUMERS  UNSETTLED  STATUS
a     stream  s       -           -    -       -        -             -          -          unknown
b     push    s       at least 4  9    1.5s    -        -             -          7s         lagging
total 2: 0 ok, 1 lagging, 1 unknown; lag at least 9, pending at least 0, dead letters at least 0
b is blocked: lane?full
b: key?waits
b keeps stream s from being trimmed

CONSUMER  LEASES  OLDEST LEASE  LAST CALL
c?1       2       7s            -
`
	if out.String() != want {
		t.Errorf("printed\n%s\nwant\n%s", &out, want)
	}
	if got := lagTotals([]*sealanev1.Subscription{unknown}); !strings.Contains(got, "lag -,") {
		t.Errorf("totals of nothing known: %s", got)
	}
}
