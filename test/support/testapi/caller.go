// Package testapi makes the calls that most tests of whole nodes need, alike for simulated nodes and for processes.
//
// It starts no node, and does not import the server. Read caller.go first.
package testapi

import (
	"context"
	"fmt"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/test/support/testwait"
)

// Services provides a cluster's API clients. A client.Client retries and chooses among the nodes; Direct does neither.
type Services interface {
	Cluster() sealanev1.ClusterServiceClient
	Control() sealanev1.ControlServiceClient
	Delivery() sealanev1.DeliveryServiceClient
	Destinations() sealanev1.DestinationServiceClient
	Query() sealanev1.QueryServiceClient
}

// Direct is the Services of one connection, for a test that must see one node's own answer.
type Direct struct{ Conn grpc.ClientConnInterface }

func (d Direct) Cluster() sealanev1.ClusterServiceClient {
	return sealanev1.NewClusterServiceClient(d.Conn)
}

func (d Direct) Control() sealanev1.ControlServiceClient {
	return sealanev1.NewControlServiceClient(d.Conn)
}

func (d Direct) Delivery() sealanev1.DeliveryServiceClient {
	return sealanev1.NewDeliveryServiceClient(d.Conn)
}

func (d Direct) Destinations() sealanev1.DestinationServiceClient {
	return sealanev1.NewDestinationServiceClient(d.Conn)
}

func (d Direct) Query() sealanev1.QueryServiceClient { return sealanev1.NewQueryServiceClient(d.Conn) }

// Caller makes calls that must succeed. Its methods fail the test, and so belong in the test's goroutine.
type Caller struct {
	Services
	t   testing.TB
	ctx context.Context
}

// New returns a caller that goes through a client or a Direct.
func New(t testing.TB, services Services) Caller { return Caller{services, t, t.Context()} }

// WithContext returns a caller whose calls have another context than the test's.
func (c Caller) WithContext(ctx context.Context) Caller {
	c.ctx = ctx
	return c
}

// Parse fills a message from JSON, which it formats as fmt.Sprintf does. It panics if the JSON does not fit.
func Parse[M proto.Message](m M, format string, args ...any) M {
	if err := protojson.Unmarshal(fmt.Appendf(nil, format, args...), m); err != nil {
		panic(err)
	}
	return m
}

// call makes a unary call, and fails the test on an error.
func call[Q, R any](c Caller, method func(context.Context, Q, ...grpc.CallOption) (R, error), request Q) R {
	c.t.Helper()
	response, err := method(c.ctx, request)
	if err != nil {
		c.t.Fatalf("%T %.300s: %v", request, fmt.Sprint(request), err)
	}
	return response
}

// await reads a value until it meets a condition. If it never does, the failure shows the last value.
func await[V any](t testing.TB, what string, read func() V, holds func(V) bool) (value V) {
	t.Helper()
	testwait.NoError(t, what, func() error {
		if value = read(); !holds(value) {
			return fmt.Errorf("it is %v", value)
		}
		return nil
	})
	return value
}

// Webhook returns a destination whose requests time out after ten seconds.
func Webhook(name, url string) *sealanev1.Destination {
	return Parse(&sealanev1.Destination{}, `{"name": %q, "http": {"url": %q, "timeout": "10s"}}`, name, url)
}

// Apply creates or replaces a destination.
func (c Caller) Apply(d *sealanev1.Destination) *sealanev1.ApplyDestinationResponse {
	c.t.Helper()
	return call(c, c.Destinations().ApplyDestination, &sealanev1.ApplyDestinationRequest{Destination: d})
}

// Define is Apply for a destination in JSON. See Parse.
func (c Caller) Define(format string, args ...any) *sealanev1.ApplyDestinationResponse {
	c.t.Helper()
	return c.Apply(Parse(&sealanev1.Destination{}, format, args...))
}

// Submit submits a message.
func (c Caller) Submit(request *sealanev1.SubmitRequest) *sealanev1.SubmitResponse {
	c.t.Helper()
	return call(c, c.Delivery().Submit, request)
}

// Send submits a payload with nothing else, and returns the message's ID.
func (c Caller) Send(destination, payload string) string {
	c.t.Helper()
	return c.Submit(&sealanev1.SubmitRequest{Destination: destination, Payload: []byte(payload)}).GetMessageId()
}

// Message reads a message with its payload. The read is linearizable.
func (c Caller) Message(id string) *sealanev1.Message {
	c.t.Helper()
	request := &sealanev1.GetMessageRequest{
		Id: id, IncludePayload: true, Consistency: sealanev1.Consistency_linearizable,
	}
	return call(c, c.Query().GetMessage, request).GetMessage()
}

// AwaitState waits until a message is in a state.
func (c Caller) AwaitState(id string, state sealanev1.GenerationState_Value) *sealanev1.Message {
	c.t.Helper()
	read := func() *sealanev1.Message { return c.Message(id) }
	return await(c.t, id+" is "+state.String(), read, func(m *sealanev1.Message) bool { return m.GetState() == state })
}

// Lane reads the first lane of a destination.
func (c Caller) Lane(destination string) *sealanev1.Lane {
	c.t.Helper()
	return call(c, c.Query().GetLane, &sealanev1.GetLaneRequest{Destination: destination}).GetLane()
}

// AwaitLane waits until the first lane of a destination meets a condition.
func (c Caller) AwaitLane(destination, what string, holds func(*sealanev1.Lane) bool) *sealanev1.Lane {
	c.t.Helper()
	return await(c.t, what, func() *sealanev1.Lane { return c.Lane(destination) }, holds)
}

// AwaitDelivered waits until the first lane of a destination has delivered exactly so many messages.
func (c Caller) AwaitDelivered(destination string, count int) {
	c.t.Helper()
	c.AwaitLane(destination, fmt.Sprint(count, " messages are delivered"), func(l *sealanev1.Lane) bool {
		return l.GetKept().GetDelivered() == uint64(count)
	})
}
