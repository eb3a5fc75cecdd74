package brokers

import (
	"fmt"
	"testing"

	"google.golang.org/protobuf/types/known/durationpb"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	togrpc "github.com/sealane/sealane/internal/delivery/grpc"
	"github.com/sealane/sealane/test/support/realnode"
)

// behindNginx routes only the service's path to the server. Every other path gets the status.
func behindNginx(t *testing.T, b *grpcBroker, status int) togrpc.Spec {
	const server = `server { listen %s http2; location /shop.Orders/ { grpc_pass %s; } location / { return %d; } }`
	spec := b.spec
	spec.Address = realnode.FreeAddress(t)
	realnode.StartNginx(t, spec.Address, fmt.Sprintf(server, spec.Address, b.spec.Address, status))
	return spec
}

func TestGRPCBehindAGatewayWithoutAHealthRoute(t *testing.T) {
	t.Parallel()
	b := startGRPC(t, false)
	for _, status := range []int{200, 400, 401, 403, 404, 405, 429, 500} {
		s := newSender(t, togrpc.Open(loopback(), behindNginx(t, b, status)))
		s.wantLimitations("grpc.health.v1.Health gives")
		s.admit("m", 1).want("G2 PUBLISHED")
	}
	// A gateway says this while the service is down, and a call would then be UNKNOWN.
	newSender(t, togrpc.Open(loopback(), behindNginx(t, b, 502))).wantRefusal("502")
	newSender(t, b.open(loopback())).wantLimitations()
}

func TestGRPCRefusalsOfAGateway(t *testing.T) {
	t.Parallel()
	b := startGRPC(t, false)
	for status, want := range map[int]string{
		401: "G12 NOT_PUBLISHED LANE_UNAVAILABLE", 403: "G12", 404: "G12", 405: "G12", 429: "G14 NOT_PUBLISHED LANE_THROTTLED", 500: "G10 UNKNOWN",
	} {
		spec := behindNginx(t, b, status)
		spec.Method = "/other.Service/Add"
		newSender(t, togrpc.Open(loopback(), spec)).admit("m", 1).want(want)
	}
	large := newSender(t, togrpc.Open(loopback(), behindNginx(t, b, 404))).admit("m", 1)
	large.Payload = make([]byte, 1<<20) // with its framing, more than nginx takes by default
	if large.want("G13 NOT_PUBLISHED MESSAGE_PERMANENT"); len(b.records()) > 0 {
		t.Error("a refused call reached the handler")
	}
}

func TestGRPCMessagesThatAreDeniedFailAlone(t *testing.T) {
	t.Parallel()
	b, n := startGRPC(t, false), startNode(t, nil)
	retry := &sealanev1.RetryPolicy{Preset: sealanev1.RetryPreset_standard, MaxAttempts: 2, Schedule: []*durationpb.Duration{{Nanos: 1e8}}}
	n.apply("d", b.broker, "", fmt.Sprintf("retry { %v }", retry))
	n.submitMany(50, func(int) client.Message { return client.Message{Destination: "d", Payload: []byte(denied)} })
	healthy := 0
	n.awaitLane("d", "the denied messages are dead letters", func(l *sealanev1.Lane) bool {
		n.submit("d")
		healthy++
		return l.GetKept().GetDeadLettered() == 50
	})
	if kept := n.drained("d").GetKept(); kept.GetDelivered() != uint64(healthy) || kept.GetDeadLettered() != 50 {
		t.Errorf("%v, want %d delivered", kept, healthy)
	}
}
