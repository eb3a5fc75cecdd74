package node

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"

	"google.golang.org/genproto/googleapis/api/annotations"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/sealane/sealane/internal/base/access"
	"github.com/sealane/sealane/internal/base/process"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/test/support/testnode"
)

// reply is the status of a call and its first response, as JSON.
type reply struct{ code, body string }

// route is one way to make one request. It fills in the request's $names, and names a namespace unless that is "".
type route struct {
	name, request string
	reads         bool // a GET, which must succeed for the owner
	call          func(b *bench, request, namespace string) reply
}

// No tenant's key and no portal token reads, changes or learns of anything in another namespace. Every route is called
// once about a thing of that namespace and once about one that does not exist, and the answers must be the same.
func TestIsolation(t *testing.T) {
	t.Parallel()
	testnode.Simulate(t, func(t *testnode.T) {
		s := startTenancy(t)
		other := newNeighbour(t, s)
		methods := servedMethods(t, s.nodes[0])
		routes := isolationRoutes(t, methods)
		other.answersItsOwner(routes)
		before, sent := other.state(), len(other.receiver.requests())

		var namesakes []route
		for _, row := range isolationNamesakes {
			namesakes = append(namesakes, routesOf(t, methods[row.method][0], row.request)...)
		}
		all, calls := s.with(t, "all"), 0
		for _, who := range []struct {
			namespace string
			portal    bool
		}{{"tenant", false}, {"default", false}, {"customer", true}} {
			if who.namespace != "default" {
				all.newNamespace(who.namespace)
			}
			caller := s.with(t, all.newKey(who.namespace, "backend", tenantRoles).Text)
			furnish(caller, other.elsewhere.URL)
			if who.portal {
				caller = s.with(t, rest(caller, &sealanev1.CreatePortalLinkResponse{}, "POST portalLinks", "{}").Token)
			}
			for _, r := range routes {
				other.compare(who.namespace, caller.node(), r, "", true)
				other.compare(who.namespace, caller.node(), r, "$namespace", true)
				calls += 4
			}
			for _, r := range namesakes {
				other.compare(who.namespace, caller.node(), r, "", false)
				calls += 2
			}
		}

		for call, after := range other.state() {
			if after != before[call] {
				t.Errorf("%s has changed from\n%s\nto\n%s", call, before[call], after)
			}
		}
		all.equal("requests to the other namespace's receiver", len(other.receiver.requests()), sent)
		t.Logf("%d routes, %d calls", len(routes)+len(namesakes), calls)
	})
}

// compare makes a request about the neighbour's things and about missing ones. If strict, no name or ID of the
// neighbour's may come back that the request did not have.
func (n *neighbour) compare(who string, b *bench, r route, header string, strict bool) {
	ask := func(values *strings.Replacer) reply {
		return r.call(b, values.Replace(r.request), values.Replace(header))
	}
	real, missing := ask(n.real), ask(n.missing)
	problem := func(format string, args ...any) {
		n.t.Errorf("%s, as %s, header %q: %s %s", r.name, who, header, r.request, fmt.Sprintf(format, args...))
	}
	isPage := strings.HasPrefix(real.body, "<!doctype html>") // its script names reasons
	if !isPage && (strings.Contains(real.body, "INVALID_JSON") || strings.Contains(real.body, "not a known")) {
		problem("is not understood: %s", real.body)
	}
	for _, mark := range contentMarks {
		if strings.Contains(real.body+missing.body, mark) {
			problem("shows content of the other namespace: %.600s", real.body+missing.body)
		}
	}
	asked := n.real.Replace(r.request + header)
	for _, value := range n.values {
		if strict && strings.Contains(real.body, value) && !strings.Contains(asked, value) && !n.named[who+value] {
			problem("shows %s: %.600s", value, real.body)
		}
		// An operation that was registered keeps the caller's own words, and is listed with them.
		if strings.Contains(asked, value) && strings.Contains(real.body, "registered_at") {
			n.named[who+value] = true
		}
	}
	if a, b := outline(real.body), outline(n.asReal.Replace(missing.body)); real.code != missing.code || a != b && strings.Contains(r.request, "$") {
		problem("tells what exists:\n%s %.900s\n%s %.900s", real.code, a, missing.code, b)
	}
	public := strings.Contains(r.name, "Health/Check") || signsIn.MatchString(r.name) || access.OfPath(r.name)&access.Everybody != 0
	if header != "" && !public && real.code != "403" && real.code != "PermissionDenied" {
		problem("gives %s", real.code)
	}
}

// signsIn matches the routes of the calls that need no credential, and so ignore the header.
var signsIn = regexp.MustCompile(`SignInService|/v1/signIn:|/v1/issuers`)

// differing are the fields in which two answers to equal requests may differ.
var differing = regexp.MustCompile(`_at$|position$|_sha256$|^(read|reads|operation_id|generated_secret|message_id|event_id|entry_id|shard)$`)

// outline is a JSON document without those fields.
func outline(body string) string { return without(differing, body) }

func without(fields *regexp.Regexp, body string) string {
	var document any
	if json.Unmarshal([]byte(body), &document) != nil {
		return body
	}
	var visit func(any)
	visit = func(value any) {
		switch v := value.(type) {
		case map[string]any:
			maps.DeleteFunc(v, func(name string, _ any) bool { return fields.MatchString(name) })
			for _, child := range v {
				visit(child)
			}
		case []any:
			for _, child := range v {
				visit(child)
			}
		}
	}
	visit(document)
	text, _ := json.Marshal(document) // it was just parsed
	return string(text)
}

// servedMethods returns what the node serves, by service and method without the package. Reflection has two versions.
func servedMethods(t *testnode.T, n *server.Node) map[string][]protoreflect.MethodDescriptor {
	found := map[string][]protoreflect.MethodDescriptor{}
	for service := range partsOf(n).Frontend.GRPC.GetServiceInfo() {
		d, err := protoregistry.GlobalFiles.FindDescriptorByName(protoreflect.FullName(service))
		t.Must(err)
		methods := d.(protoreflect.ServiceDescriptor).Methods()
		for i := range methods.Len() {
			name := string(d.Name()) + "/" + string(methods.Get(i).Name())
			found[name] = append(found[name], methods.Get(i))
		}
	}
	return found
}

// isolationRoutes fails for a method, a kind of operation or a pattern of the HTTP port that has no row.
func isolationRoutes(t *testnode.T, methods map[string][]protoreflect.MethodDescriptor) (routes []route) {
	var kinds []string
	fields := (&sealanev1.CreateOperationRequest{}).ProtoReflect().Descriptor().Oneofs().ByName("parameters").Fields()
	for i := range fields.Len() {
		kinds = append(kinds, string(fields.Get(i).Name()))
	}
	covered := func(table map[string][]string, names []string) []string {
		if rows := slices.Sorted(maps.Keys(table)); !slices.Equal(rows, slices.Sorted(slices.Values(names))) {
			missing := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return slices.Contains(rows, name) })
			t.Fatalf("isolation_rows_test.go has %d rows for %d routes, and none for %q", len(rows), len(names), missing)
		}
		return slices.Sorted(slices.Values(names))
	}
	for _, name := range covered(isolationCalls, slices.Collect(maps.Keys(methods))) {
		for _, request := range isolationCalls[name] {
			for _, m := range methods[name] {
				routes = append(routes, routesOf(t, m, request)...)
			}
		}
	}
	for _, kind := range covered(isolationOperations, kinds) {
		for _, parameters := range isolationOperations[kind] {
			request := fmt.Sprintf(`{"operation_id": "@new", "reason": "r", %q: %s}`, kind, parameters)
			routes = append(routes, routesOf(t, methods["ControlService/CreateOperation"][0], request)...)
		}
	}
	for _, pattern := range covered(isolationPaths, access.Patterns()) {
		for _, request := range isolationPaths[pattern] {
			routes = append(routes, route{name: pattern, request: request, call: func(b *bench, request, namespace string) reply {
				method, path, _ := strings.Cut(request, " ")
				return callHTTP(t, b, method, path, "", namespace)
			}})
		}
	}
	return routes
}

// routesOf returns the routes of a request over gRPC and, if the method has a path, over REST.
func routesOf(t *testnode.T, m protoreflect.MethodDescriptor, request string) []route {
	withID := func(request string) string {
		return strings.ReplaceAll(request, "@new", fmt.Sprintf("op-%x", process.RandomID()))
	}
	name := fmt.Sprintf("/%s/%s", m.Parent().FullName(), m.Name())
	routes := []route{{name: name, request: request, call: func(b *bench, request, namespace string) reply {
		return callGRPC(t, b, name, m, withID(request), namespace)
	}}}
	rule, _ := proto.GetExtension(m.Options(), annotations.E_Http).(*annotations.HttpRule)
	if rule == nil {
		return routes
	}
	pattern := rule.ProtoReflect().WhichOneof(rule.ProtoReflect().Descriptor().Oneofs().ByName("pattern"))
	method, template := strings.ToUpper(string(pattern.Name())), rule.ProtoReflect().Get(pattern).String()
	return append(routes, route{method + " " + template + " (REST)", request, method == "GET", func(b *bench, request, namespace string) reply {
		path, body := asREST(t, template, rule.GetBody(), withID(request))
		return callHTTP(t, b, method, path, body, namespace)
	}})
}

// asREST spreads a request over the path, the body and the query.
func asREST(t *testnode.T, template, bodyField, request string) (path, body string) {
	var fields map[string]json.RawMessage
	if err := json.Unmarshal([]byte(request), &fields); err != nil {
		t.Fatalf("%s: %v", request, err)
	}
	take := func(name string) string {
		defer delete(fields, name)
		return strings.Trim(string(fields[name]), `"`)
	}
	path = pathVariable.ReplaceAllStringFunc(template, func(variable string) string { return take(strings.Trim(variable, "{}")) })
	if bodyField == "*" {
		whole, _ := json.Marshal(fields) // they were just parsed
		return path, string(whole)
	}
	body, query := take(bodyField), url.Values{}
	for name := range fields {
		var inner map[string]string
		if json.Unmarshal(fields[name], &inner) != nil {
			query.Set(name, take(name))
		}
		for field, value := range inner {
			query.Set(name+"."+field, value)
		}
	}
	return path + "?" + query.Encode(), body
}

func callHTTP(t *testnode.T, b *bench, method, path, body, namespace string) reply {
	var header []string
	if namespace != "" {
		header = []string{access.NamespaceHeader, namespace}
	}
	code, text := b.raw(t, method, path, strings.NewReader(body), header...)
	return reply{fmt.Sprint(code), string(text)}
}

func callGRPC(t *testnode.T, b *bench, name string, m protoreflect.MethodDescriptor, request, namespace string) reply {
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	if namespace != "" {
		ctx = metadata.AppendToOutgoingContext(ctx, access.NamespaceMetadata, namespace)
	}
	in, out := dynamicpb.NewMessage(m.Input()), proto.Message(dynamicpb.NewMessage(m.Output()))
	stream, err := b.conn.NewStream(ctx, &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, name)
	if err = cmp.Or(err, protojson.Unmarshal([]byte(request), in)); err != nil {
		t.Fatalf("%s %s: %v", name, request, err)
	}
	if err := errors.Join(stream.SendMsg(in), stream.CloseSend()); err != nil && !errors.Is(err, io.EOF) {
		t.Fatalf("%s: %v", name, err)
	}
	if err = stream.RecvMsg(out); err != nil {
		out = status.Convert(err).Proto()
	}
	return reply{status.Code(err).String(), protojson.MarshalOptions{UseProtoNames: true}.Format(out)}
}
