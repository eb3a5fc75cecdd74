package brokers

import (
	"context"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/net/http2"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/health"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/tap"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/sealane/sealane/internal/delivery"
	"github.com/sealane/sealane/internal/delivery/endpoint"
	togrpc "github.com/sealane/sealane/internal/delivery/grpc"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/test/support/testapi"
)

// denied is a payload that the server always refuses.
const denied = "denied"

type grpcBroker struct {
	*broker
	health *health.Server
	spec   togrpc.Spec

	mu     sync.Mutex
	answer error
	stored []record
	ids    map[string]bool
}

// bytesCodec lets a handler take a request as it came.
type bytesCodec struct{ encoding.CodecV2 }

func (c bytesCodec) Unmarshal(data mem.BufferSlice, v any) error {
	if raw, ok := v.(*[]byte); ok {
		*raw = data.Materialize()
		return nil
	}
	return c.CodecV2.Unmarshal(data, v)
}

func startGRPC(t *testing.T, secure bool, options ...grpc.ServerOption) *grpcBroker {
	l := must(net.Listen("tcp", "127.0.0.1:0"))
	b := &grpcBroker{health: health.NewServer(), ids: map[string]bool{}}
	b.spec = togrpc.Spec{Address: l.Addr().String(), Method: "/shop.Orders/Add", StatusMethod: "/shop.Orders/Has"}
	if secure {
		options = append(options, grpc.Creds(credentials.NewTLS(mutualTLS())), grpc.InTapHandle(requireToken))
	}
	s := grpc.NewServer(append(options, grpc.UnknownServiceHandler(b.handle), grpc.ForceServerCodecV2(bytesCodec{encoding.GetCodecV2("proto")}))...)
	grpc_health_v1.RegisterHealthServer(s, b.health)
	testapi.ServeOn(t, s, l)
	b.broker = &broker{
		kind: "grpc", marker: "payload", login: "token { %s }",
		fields: fmt.Sprintf(`address: %q method: "shop.Orders/Add" max_request_bytes: %d
			status { method: "/shop.Orders/Has" absent_is_authoritative: true in_flight_bound { seconds: 5 } }`, l.Addr(), sizeLimit),
		open:   func(n *endpoint.Network) delivery.Target { return togrpc.Open(n, b.spec) },
		refuse: func() { b.respond(status.Error(codes.InvalidArgument, "no")) },
		records: func() []record {
			b.mu.Lock()
			defer b.mu.Unlock()
			return slices.Clone(b.stored)
		},
	}
	return b
}

// requireToken quotes a wrong token, as careless servers do.
func requireToken(ctx context.Context, info *tap.Info) (context.Context, error) {
	if got := strings.Join(info.Header.Get("authorization"), ""); got != "Bearer "+password {
		return ctx, status.Error(codes.Unauthenticated, "bad "+got)
	}
	return ctx, nil
}

func (b *grpcBroker) respond(err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.answer = err
}

func (b *grpcBroker) handle(_ any, stream grpc.ServerStream) error {
	r := record{headers: map[string]string{}}
	if err := stream.RecvMsg(&r.payload); err != nil {
		return err
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.answer != nil {
		return b.answer
	}
	if string(r.payload) == denied {
		return status.Error(codes.PermissionDenied, "not this one")
	}
	if method, _ := grpc.MethodFromServerStream(stream); method == "/shop.Orders/Has" {
		var id wrapperspb.StringValue
		if check(proto.Unmarshal(r.payload, &id)); !b.ids[id.Value] {
			return status.Error(codes.NotFound, "not here")
		}
	} else {
		md, _ := metadata.FromIncomingContext(stream.Context())
		for name, values := range md {
			r.headers[strings.TrimSuffix(name, "-bin")] = values[0]
		}
		b.stored, b.ids[r.headers[endpoint.IDHeader]] = append(b.stored, r), true
	}
	return stream.SendMsg(wrapperspb.Bool(true))
}

func TestGRPCStatuses(t *testing.T) {
	t.Parallel()
	b := startGRPC(t, false)
	s := newSender(t, b.open(loopback()))
	for want, list := range map[string][]codes.Code{
		"G3 NOT_PUBLISHED MESSAGE_PERMANENT": {codes.InvalidArgument, codes.OutOfRange},
		"G4 NOT_PUBLISHED MESSAGE_PERMANENT": {codes.NotFound, codes.FailedPrecondition},
		"G5 NOT_PUBLISHED MESSAGE_PERMANENT": {codes.AlreadyExists},
		"G6 NOT_PUBLISHED MESSAGE_RETRIABLE": {codes.Aborted},
		"G7 NOT_PUBLISHED LANE_UNAVAILABLE":  {codes.Unauthenticated, codes.PermissionDenied},
		"G8 NOT_PUBLISHED LANE_UNAVAILABLE":  {codes.Unimplemented},
		"G10 UNKNOWN LANE_UNAVAILABLE": {
			codes.Unavailable, codes.Canceled, codes.DeadlineExceeded, codes.Internal, codes.Unknown, codes.DataLoss,
			codes.ResourceExhausted, 99,
		},
	} {
		for _, code := range list {
			b.respond(status.Error(code, "no"))
			s.admit("m", 1).want(want)
		}
	}
	b.respond(must(status.New(codes.ResourceExhausted, "").WithDetails(&errdetails.RetryInfo{RetryDelay: durationpb.New(time.Hour)})).Err())
	a := s.admit("m", 1).want("G9 NOT_PUBLISHED LANE_THROTTLED")
	if a.outcome.RetryAfter != time.Hour {
		t.Errorf("waits %s", a.outcome.RetryAfter)
	}
	a.wantFinding(policy.ProbeOther, "GRPC_RESOURCE_EXHAUSTED")
	b.respond(status.Error(codes.AlreadyExists, ""))
	b.spec.AlreadyExistsIsDelivered = true
	newSender(t, b.open(loopback())).admit("m", 1).want("G5 PUBLISHED")
}

func TestGRPCHealthAndStreamLimit(t *testing.T) {
	t.Parallel()
	b := startGRPC(t, false, grpc.MaxConcurrentStreams(1))
	s := newSender(t, b.open(loopback()))
	b.health.SetServingStatus("", grpc_health_v1.HealthCheckResponse_NOT_SERVING)
	s.wantRefusal("HEALTH_CHECK")
	b.health.SetServingStatus("shop.Orders", grpc_health_v1.HealthCheckResponse_SERVING)
	a := s.admit("m", 1)
	s.wantRefusal("takes 1 requests at a time")
	a.want("G2")
}

func TestGRPCRefusedStreamIsNotRetried(t *testing.T) {
	t.Parallel()
	l := must(net.Listen("tcp", "127.0.0.1:0"))
	defer l.Close()
	var refused atomic.Int32
	go func() { // has no health service, and refuses every other stream
		c := must(l.Accept())
		defer c.Close()
		io.CopyN(io.Discard, c, int64(len(http2.ClientPreface)))
		framer := http2.NewFramer(c, c)
		framer.WriteSettings()
		for frame, err := framer.ReadFrame(); err == nil; frame, err = framer.ReadFrame() {
			switch h := frame.Header(); {
			case h.Type == http2.FrameHeaders && h.StreamID == 1:
				const status404 = 0x8d // in HPACK's static table
				framer.WriteHeaders(http2.HeadersFrameParam{StreamID: 1, BlockFragment: []byte{status404}, EndHeaders: true, EndStream: true})
			case h.Type == http2.FrameHeaders:
				refused.Add(1)
				framer.WriteRSTStream(h.StreamID, http2.ErrCodeRefusedStream)
			}
		}
	}()
	newSender(t, togrpc.Open(loopback(), togrpc.Spec{Address: l.Addr().String(), Method: "/a/B"})).admit("m", 1).want("G11 NOT_PUBLISHED")
	if n := refused.Load(); n != 1 {
		t.Errorf("%d streams for one attempt", n)
	}
}
