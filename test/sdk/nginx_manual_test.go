package sdk

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	reflectionpb "google.golang.org/grpc/reflection/grpc_reflection_v1"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/test/support/doctest"
	"github.com/sealane/sealane/test/support/realnode"
	"github.com/sealane/sealane/test/support/testscale"
	"github.com/sealane/sealane/test/support/testwait"
)

// manualProxy is a node behind the nginx block of the manual. Its connection is a plain one, because Sealane's client
// would hide a broken call by repeating it.
type manualProxy struct {
	ctx  context.Context
	conn *grpc.ClientConn
	url  string
}

func startManualProxy(t *testing.T) *manualProxy {
	nodeGRPC, nodeHTTP := startDev(t)
	local := strings.NewReplacer("127.0.0.1:7450", nodeGRPC, "127.0.0.1:7451", nodeHTTP)
	var settings string
	for _, block := range doctest.Blocks(string(must(os.ReadFile("../../docs/reference/security.md")))) {
		if block.Language == "nginx" {
			settings += local.Replace(block.Text)
		}
	}
	// Without TLS, a port of nginx speaks only one version of HTTP.
	http1, http2 := realnode.FreeAddress(t), realnode.FreeAddress(t)
	realnode.StartNginx(t, http2, fmt.Sprintf("server { listen %s; listen %s http2;\n%s }", http1, http2, settings))

	// The limit on trailers is the default of gRPC's libraries for Python and Java.
	conn := must(grpc.NewClient(http2, grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithMaxHeaderListSize(8<<10)))
	t.Cleanup(func() { check(t, conn.Close()) })
	ctx := testwait.Context(t, 2*testwait.Limit)

	url := "http://" + http1
	realnode.HTTP(t, http.MethodPut, url+"/v1/streams/orders", `{}`)
	realnode.HTTP(t, http.MethodPut, url+"/v1/subscriptions/workers", `{"stream": "orders"}`)
	realnode.HTTP(t, http.MethodPut, url+"/v1/destinations/billing", `{"stream": {"name": "orders"}}`)
	return &manualProxy{ctx: ctx, conn: conn, url: url}
}

func TestManualNginx(t *testing.T) {
	t.Parallel()
	p := startManualProxy(t)
	t.Run("routes", p.routesEveryService)
	t.Run("violations", p.passesSixteenViolations)
	t.Run("error-sizes", p.passesErrorsOfEverySize)
	t.Run("watches", p.holdsManyWatches)
}

func (p *manualProxy) routesEveryService(t *testing.T) {
	stream, err := reflectionpb.NewServerReflectionClient(p.conn).ServerReflectionInfo(p.ctx)
	check(t, err)
	list := &reflectionpb.ServerReflectionRequest_ListServices{}
	check(t, stream.Send(&reflectionpb.ServerReflectionRequest{MessageRequest: list}))
	listed, err := stream.Recv()
	check(t, err)
	contains(t, "the services", listed.String(), "sealane.v1.", "grpc.health.v1.", "grpc.reflection.v1alpha.")
	for _, service := range listed.GetListServicesResponse().GetService() {
		// Only the gRPC port gives this answer.
		err := p.conn.Invoke(p.ctx, "/"+service.GetName()+"/Missing", &healthpb.HealthCheckRequest{}, nil)
		contains(t, service.GetName(), fmt.Sprint(err), "unknown method Missing")
	}
}

func violationsOf(t *testing.T, err error) int {
	t.Helper()
	st := status.Convert(err)
	for _, detail := range st.Details() {
		if bad, ok := detail.(*errdetails.BadRequest); ok && st.Code() == codes.InvalidArgument {
			return len(bad.GetFieldViolations())
		}
	}
	t.Fatalf("got %.300v, want INVALID_ARGUMENT with violations", err)
	return 0
}

// The text of an error is percent-encoded, so a name of percent signs takes three times its length.
func (p *manualProxy) passesSixteenViolations(t *testing.T) {
	for length := range 100 {
		request := &sealanev1.SubmitRequest{Destination: "billing", Attributes: map[string]string{}}
		for i := range 16 {
			request.Attributes[fmt.Sprint(i, strings.Repeat("%", 1+length))] = ""
		}
		_, err := sealanev1.NewDeliveryServiceClient(p.conn).Submit(p.ctx, request)
		equal(t, "violations", violationsOf(t, err), 16)
	}
}

// The error quotes the invalid address, so it grows up to the node's limit, and is shortened from there on.
func (p *manualProxy) passesErrorsOfEverySize(t *testing.T) {
	longest := 0
	for length := 100; length < 200_000; length += length / 10 {
		node := &sealanev1.AddNode{NodeId: "n2", PeerAddress: strings.Repeat("x", length)}
		_, err := sealanev1.NewControlServiceClient(p.conn).CreateOperation(p.ctx, &sealanev1.CreateOperationRequest{
			OperationId: "add",
			Reason:      "test",
			Parameters:  &sealanev1.CreateOperationRequest_AddNode{AddNode: node},
		})
		equal(t, "violations", violationsOf(t, err), 1)
		longest = max(longest, len(err.Error()))
	}
	equal(t, "the error grows with the request", longest > 1000, true)
}

// By default nginx allows 128 calls on a connection, and further calls wait for one to end.
func (p *manualProxy) holdsManyWatches(t *testing.T) {
	for range 150 {
		watch, err := healthpb.NewHealthClient(p.conn).Watch(p.ctx, &healthpb.HealthCheckRequest{})
		check(t, err)
		health, err := watch.Recv()
		check(t, err)
		equal(t, "the health", health.GetStatus(), healthpb.HealthCheckResponse_SERVING)
	}
}

func TestManualNginxKeepsIdleCalls(t *testing.T) {
	testscale.Nightly(t)
	t.Parallel()
	p := startManualProxy(t)
	watches := p.openWatches(t)
	streams := p.openStreams(t)
	// The pause outlasts nginx's timeouts of 60 s, the node's first ping, and the node's 90 s for reading a request.
	<-time.After(95 * time.Second)
	t.Run("watches", watches)
	t.Run("streams", streams)
}

// openWatches watches a message over gRPC and over REST. The result cancels the message, and reads both watches.
func (p *manualProxy) openWatches(t *testing.T) func(*testing.T) {
	delivery := sealanev1.NewDeliveryServiceClient(p.conn)
	scheduled := &sealanev1.SubmitRequest{Destination: "billing", DeliverAt: timestamppb.New(time.Now().Add(time.Hour))}
	id := must(delivery.Submit(p.ctx, scheduled)).GetMessageId()
	watch := must(sealanev1.NewQueryServiceClient(p.conn).WatchMessage(p.ctx, &sealanev1.WatchMessageRequest{Id: id}))
	must(watch.Recv())
	request := must(http.NewRequestWithContext(p.ctx, http.MethodGet, p.url+"/v1/messages/"+id+":watch", nil))
	response := must(http.DefaultClient.Do(request))
	t.Cleanup(func() { _ = response.Body.Close() })

	return func(t *testing.T) {
		realnode.HTTP(t, http.MethodPost, p.url+"/v1/messages/"+id+":cancel", `{}`)
		change, err := watch.Recv()
		check(t, err)
		equal(t, "the state", change.GetMessage().GetState(), sealanev1.GenerationState_CANCELLED)
		lines, err := io.ReadAll(response.Body)
		check(t, err)
		contains(t, "the watch over REST", string(lines), "CANCELLED")
	}
}

// openStreams starts a publisher and a consumer that have nothing to do. The result sends an entry through both.
func (p *manualProxy) openStreams(t *testing.T) func(*testing.T) {
	publisher := must(sealanev1.NewStreamServiceClient(p.conn).PublishStream(p.ctx))
	consumer := must(sealanev1.NewSubscriptionServiceClient(p.conn).Consume(p.ctx))
	check(t, consumer.Send(&sealanev1.ConsumeRequest{Name: "workers", Consumer: "idle", Credit: 1}))

	return func(t *testing.T) {
		items := []*sealanev1.PublishStreamItem{{Entry: &sealanev1.PublishRequest{Stream: "orders"}}}
		check(t, publisher.Send(&sealanev1.PublishStreamRequest{Items: items}))
		_, err := publisher.Recv()
		check(t, err)
		received, err := consumer.Recv()
		check(t, err)
		equal(t, "deliveries", len(received.GetDeliveries()), 1)
	}
}
