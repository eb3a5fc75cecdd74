package calls

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/base/access"
)

// caller says who makes a call, and where.
type caller struct {
	node      string
	namespace string
	link      string // the token of a portal link; empty for the administrator
}

// exchange is one call with all its responses.
type exchange struct {
	caller
	method       string
	request      proto.Message
	responses    []proto.Message
	err          error
	began, ended time.Time
}

func (x *exchange) String() string {
	return fmt.Sprintf("%s {%.1500v} in %s through %s", x.method, x.request, x.namespace, x.node)
}

// last returns the last response, or nil.
func (x *exchange) last() proto.Message {
	if len(x.responses) == 0 {
		return nil
	}
	return x.responses[len(x.responses)-1]
}

// operation returns the request of an operation, or nil for any other call.
func (x *exchange) operation() *sealanev1.CreateOperationRequest {
	request, _ := x.request.(*sealanev1.CreateOperationRequest)
	return request
}

// openFor has the calls that need not end by themselves, and how long the driver keeps them open.
var openFor = map[string]time.Duration{"WatchMessage": 4 * time.Second, "Consume": 3 * time.Second}

func newMessage(descriptor protoreflect.MessageDescriptor) proto.Message {
	messageType, err := protoregistry.GlobalTypes.FindMessageByName(descriptor.FullName())
	if err != nil {
		panic(err)
	}
	return messageType.New().Interface()
}

// ask makes a fixed call as the administrator. The type of the response names the method.
func ask[R proto.Message](r *run, namespace, format string, args ...any) (response R, err error) {
	method := strings.TrimSuffix(string(response.ProtoReflect().Descriptor().Name()), "Response")
	x := r.call(caller{node: founder, namespace: namespace}, method, fmt.Sprintf(format, args...))
	response, _ = x.last().(R)
	return response, x.err
}

// call is send for a request in JSON.
func (r *run) call(by caller, method, text string) *exchange {
	request := newMessage(methods[method].Input())
	if err := protojson.Unmarshal([]byte(text), request); err != nil {
		r.fail("%s is no request of %s: %v", text, method, err)
	}
	return r.send(by, method, request)
}

// send makes a call, checks its answers and records it. Every call of a run goes through here.
func (r *run) send(by caller, method string, request proto.Message) *exchange {
	x := &exchange{caller: by, method: method, request: request, began: time.Now()}
	ctx, cancel := context.WithCancel(r.ctx)
	defer cancel()
	limit := time.AfterFunc(cmp.Or(openFor[method], r.patience), cancel)
	x.err = r.transfer(ctx, x)
	x.ended = time.Now()
	if !limit.Stop() {
		if openFor[method] == 0 {
			r.fail("%s has not ended after %s; its last response: %v", x, r.patience, x.last())
		} else if x.last() != nil {
			x.err = nil
		}
	}
	r.checkAnswers(x)
	r.journal.record(x)
	return x
}

// transfer treats every call as a stream, which a unary call is on the wire too.
func (r *run) transfer(ctx context.Context, x *exchange) error {
	ctx = metadata.AppendToOutgoingContext(ctx, "authorization", "Bearer "+cmp.Or(x.link, r.cluster.admin.Text))
	if x.link == "" && !x.concernsCluster() {
		ctx = metadata.AppendToOutgoingContext(ctx, access.NamespaceMetadata, x.namespace)
	}
	method := methods[x.method]
	path := fmt.Sprintf("/%s/%s", method.Parent().FullName(), x.method)
	both := &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}
	stream, err := r.cluster.conns[x.node].NewStream(ctx, both, path)
	if err != nil {
		return err
	}
	_ = stream.SendMsg(x.request) // RecvMsg has the error
	if x.method != "Consume" {    // which would end with its requests
		_ = stream.CloseSend()
	}
	for {
		response := newMessage(method.Output())
		if err := stream.RecvMsg(response); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
		x.responses = append(x.responses, response)
	}
}

// concernsCluster reports whether a call acts outside any namespace. It must work while the caller's is deleted.
func (x *exchange) concernsCluster() bool {
	roles := access.OfCall(fmt.Sprintf("/%s/%s", methods[x.method].Parent().FullName(), x.method))
	if x.method == "CreateOperation" {
		m := x.request.ProtoReflect()
		if kind := m.WhichOneof(m.Descriptor().Oneofs().ByName("parameters")); kind != nil {
			roles = access.OfOperation(string(kind.Name()))
		}
	}
	if m := x.operation(); m.GetCancelMessages().GetAllNamespaces() || m.GetRecover().GetAllNamespaces() {
		return true
	}
	return roles&^(access.Cluster|access.Platform|access.Monitor) == 0
}
