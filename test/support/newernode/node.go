// Package newernode is a fake node of a later release, for tests of clients. It answers every call of the public API,
// over gRPC and REST, with a full response whose enums have values that this build does not know.
//
// It reads the calls and their responses from the descriptors, so a new call or enum needs no change here. Start with
// Start; fill.go makes the responses.
package newernode

import (
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"google.golang.org/genproto/googleapis/api/annotations"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/dynamicpb"

	_ "github.com/sealane/sealane/api/gen/sealane/v1" // registers the descriptors
)

const (
	// Number is the unknown enum value in gRPC responses.
	Number = 9999
	// Name is the unknown enum value in REST responses.
	Name = "FROM_A_LATER_RELEASE"
)

// Node serves gRPC at Address, and REST as an http.Handler at URL. It is safe for concurrent use.
type Node struct {
	Address, URL string

	mu      sync.Mutex
	unknown func(enum protoreflect.FullName) bool
	calls   []Call
}

// Call is a request that the node has answered.
type Call struct {
	Method    protoreflect.MethodDescriptor
	Request   string // as JSON; over REST, the body
	UserAgent string
}

// Start serves a node until the test ends. At first all of its enums have unknown values.
func Start(t testing.TB) *Node {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	n := &Node{Address: listener.Addr().String(), unknown: func(protoreflect.FullName) bool { return true }}
	server := grpc.NewServer(grpc.UnknownServiceHandler(n.serveGRPC))
	go func() { _ = server.Serve(listener) }() // it ends with Stop
	t.Cleanup(server.Stop)
	rest := httptest.NewServer(n)
	t.Cleanup(rest.Close)
	n.URL = rest.URL
	return n
}

// Only makes the named enum the only one with an unknown value; an empty name makes all values known. This lets a test
// check enums one by one, since code that stops at the first unknown value would hide how it treats the others.
func (n *Node) Only(enum protoreflect.FullName) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.unknown = func(name protoreflect.FullName) bool { return name == enum }
}

// TakeCalls returns the calls that the node has answered since the last TakeCalls.
func (n *Node) TakeCalls() []Call {
	n.mu.Lock()
	defer n.mu.Unlock()
	calls := n.calls
	n.calls = nil
	return calls
}

// EnumsOf lists the enums that the responses to some calls can hold.
func EnumsOf(calls []Call) []protoreflect.FullName {
	found := map[protoreflect.FullName]bool{}
	for _, c := range calls {
		addEnums(found, c.Method.Output(), nil)
	}
	return slices.Sorted(maps.Keys(found))
}

func (n *Node) answer(c Call) protoreflect.Message {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.calls = append(n.calls, c)
	response := dynamicpb.NewMessage(c.Method.Output())
	fill(response, n.unknown, nil)
	return response
}

// serveGRPC answers any gRPC call. A streaming call ends after one request and one response.
func (n *Node) serveGRPC(_ any, stream grpc.ServerStream) error {
	path, _ := grpc.MethodFromServerStream(stream)
	name := protoreflect.FullName(strings.ReplaceAll(path[1:], "/", "."))
	d, err := protoregistry.GlobalFiles.FindDescriptorByName(name)
	if err != nil {
		return err
	}
	method := d.(protoreflect.MethodDescriptor)
	request := dynamicpb.NewMessage(method.Input())
	if err := stream.RecvMsg(request); err != nil {
		return err
	}
	agent := strings.Join(metadata.ValueFromIncomingContext(stream.Context(), "user-agent"), " ")
	return stream.SendMsg(n.answer(Call{method, protojson.Format(request), agent}).Interface())
}

// ServeHTTP answers as the REST gateway does.
func (n *Node) ServeHTTP(w http.ResponseWriter, q *http.Request) {
	i := slices.IndexFunc(routes(), func(r route) bool { return r.pattern.MatchString(q.Method + " " + q.URL.Path) })
	body, err := io.ReadAll(q.Body)
	if i < 0 || err != nil {
		http.NotFound(w, q)
		return
	}
	r := routes()[i]
	response := n.answer(Call{r.method, string(body), q.UserAgent()})
	if field := response.Descriptor().Fields().ByName(r.responseBody); field != nil {
		response = response.Get(field).Message()
	}
	text := protojson.MarshalOptions{UseProtoNames: true, EmitDefaultValues: true}.Format(response.Interface())
	w.Header().Set("Content-Type", "application/json")
	fmt.Fprint(w, strings.ReplaceAll(text, fmt.Sprint(Number), `"`+Name+`"`))
}

type route struct {
	pattern      *regexp.Regexp // matches the HTTP method and the path
	method       protoreflect.MethodDescriptor
	responseBody protoreflect.Name
}

var routes = sync.OnceValue(func() (all []route) {
	variable := regexp.MustCompile(`\{.*?\}`)
	protoregistry.GlobalFiles.RangeFilesByPackage("sealane.v1", func(f protoreflect.FileDescriptor) bool {
		for i := range f.Services().Len() {
			methods := f.Services().Get(i).Methods()
			for j := range methods.Len() {
				first := proto.GetExtension(methods.Get(j).Options(), annotations.E_Http).(*annotations.HttpRule)
				if first == nil {
					continue
				}
				for _, rule := range append([]*annotations.HttpRule{first}, first.GetAdditionalBindings()...) {
					r := rule.ProtoReflect()
					verb := r.WhichOneof(r.Descriptor().Oneofs().ByName("pattern"))
					path := variable.ReplaceAllString(r.Get(verb).String(), "[^/:]+")
					pattern := regexp.MustCompile("^" + strings.ToUpper(string(verb.Name())) + " " + path + "$")
					all = append(all, route{pattern, methods.Get(j), protoreflect.Name(rule.GetResponseBody())})
				}
			}
		}
		return true
	})
	return all
})
