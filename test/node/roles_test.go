package node

import (
	"errors"
	"io"
	"maps"
	"net/http"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"google.golang.org/genproto/googleapis/api/annotations"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/sealane/sealane/internal/base/access"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testwait"
)

// roleTable reads the table in docs/reference/roles.md, and returns the roles that may make each call, by the call's
// listedName. A call that needs no credential also has the role "nobody".
func roleTable(t *testnode.T) map[string][]string {
	t.Helper()
	b, err := os.ReadFile("../../docs/reference/roles.md")
	t.Must(err)
	names := func(cell string) (found []string) {
		for _, match := range regexp.MustCompile("`([^`]+)`").FindAllStringSubmatch(cell, -1) {
			found = append(found, match[1])
		}
		return found
	}
	table := map[string][]string{}
	for _, row := range regexp.MustCompile(`(?m)^\| (.*) \| (.*) \| (.*) \|$`).FindAllStringSubmatch(string(b), -1) {
		roles, calls := names(row[1]), names(row[2])
		switch row[1] {
		case "any role":
			roles = access.RoleNames()
		case "everybody":
			roles = append(access.RoleNames(), "nobody")
		}
		for _, kind := range names(row[3]) {
			calls = append(calls, "operation "+kind)
		}
		for _, call := range calls {
			if row[1] != "`portal`" && slices.ContainsFunc(table[call], func(role string) bool { return role != "portal" }) {
				t.Errorf("%s has two rows", call)
			}
			table[call] = append(table[call], roles...)
		}
	}
	return table
}

// listedName leaves out the service of Sealane's own calls, whose names are unique.
func listedName(call string) string {
	if strings.HasPrefix(call, "/sealane.v1.") {
		return path.Base(call)
	}
	return strings.TrimPrefix(call, "/")
}

// What the two settings of a principal change in the table, as its page says.
var (
	allNamespacesAdds = []string{"ListNamespaces", "FindEvent"}
	hidePayloadsTakes = []string{"CreatePortalLink"}
)

// extend adds a caller to the table that may do what a role may, with exceptions.
func extend(table map[string][]string, role, name string, more, less []string) {
	for call, may := range table {
		if slices.Contains(may, role) && !slices.Contains(less, call) || slices.Contains(more, call) {
			table[call] = append(may, name)
		}
	}
}

// cell is one way to make a call.
type cell struct {
	call string
	make func(t *testnode.T, b *bench) codes.Code
}

// everyCall enumerates all calls: the running server's methods over gRPC and REST, every kind of operation, and the
// other HTTP endpoints. New calls are picked up automatically.
func everyCall(t *testnode.T, n *server.Node) []cell {
	t.Helper()
	var out []cell
	for service, info := range partsOf(n).Frontend.GRPC.GetServiceInfo() {
		for _, m := range info.Methods {
			name := "/" + service + "/" + m.Name
			out = append(out, cell{name, overGRPC(name, &emptypb.Empty{})})
		}
		d, err := protoregistry.GlobalFiles.FindDescriptorByName(protoreflect.FullName(service))
		t.Must(err)
		methods := d.(protoreflect.ServiceDescriptor).Methods()
		if methods.Len() != len(info.Methods) {
			t.Errorf("%s serves %d methods of %d", service, len(info.Methods), methods.Len())
		}
		for i := range methods.Len() {
			rule, _ := proto.GetExtension(methods.Get(i).Options(), annotations.E_Http).(*annotations.HttpRule)
			if rule != nil {
				out = append(out, cell{"/" + service + "/" + string(methods.Get(i).Name()), overREST(rule, "{}")})
			}
		}
	}
	kinds := (&sealanev1.CreateOperationRequest{}).ProtoReflect().Descriptor().Oneofs().ByName("parameters").Fields()
	for i := range kinds.Len() {
		m := &sealanev1.CreateOperationRequest{}
		m.ProtoReflect().Mutable(kinds.Get(i))
		name := string(kinds.Get(i).Name())
		out = append(out, cell{"operation " + name, overGRPC(sealanev1.ControlService_CreateOperation_FullMethodName, m)},
			cell{"operation " + name, overHTTP("POST", "/v1/operations", `{"`+name+`":{}}`)})
	}
	for _, path := range []string{"/", "/portal/", "/healthz", "/readyz", "/openapi.json", "/openapi.v3.json", "/metrics", "/no/such/path"} {
		out = append(out, cell{"GET " + path, overHTTP("GET", path, "")})
	}
	return append(out, cell{"POST /v1/destinations/{name}/messages", overHTTP("POST", "/v1/destinations/none/messages", "x")},
		cell{"POST /v1/streams/{name}/entries", overHTTP("POST", "/v1/streams/none/entries", "x")})
}

// overGRPC makes any call with a request of one message and reads the first answer.
func overGRPC(method string, m proto.Message) func(*testnode.T, *bench) codes.Code {
	return func(t *testnode.T, b *bench) codes.Code {
		ctx := testwait.Context(t, patience)
		stream, err := b.conn.NewStream(ctx, &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, method)
		if err != nil {
			t.Fatalf("%s: %v", method, err)
		}
		if err := errors.Join(stream.SendMsg(m), stream.CloseSend()); err != nil && !errors.Is(err, io.EOF) {
			t.Fatalf("%s: %v", method, err)
		}
		if err = stream.RecvMsg(&emptypb.Empty{}); errors.Is(err, io.EOF) {
			err = nil
		}
		return status.Code(err)
	}
}

var pathVariable = regexp.MustCompile(`\{[^}]*\}`)

func overREST(rule *annotations.HttpRule, body string) func(*testnode.T, *bench) codes.Code {
	method, path := "", ""
	switch p := rule.GetPattern().(type) {
	case *annotations.HttpRule_Get:
		method, path, body = "GET", p.Get, ""
	case *annotations.HttpRule_Post:
		method, path = "POST", p.Post
	case *annotations.HttpRule_Put:
		method, path = "PUT", p.Put
	case *annotations.HttpRule_Patch:
		method, path = "PATCH", p.Patch
	case *annotations.HttpRule_Delete:
		method, path = "DELETE", p.Delete
	}
	return overHTTP(method, pathVariable.ReplaceAllString(path, "x"), body)
}

func overHTTP(method, path, body string) func(*testnode.T, *bench) codes.Code {
	return func(t *testnode.T, b *bench) codes.Code {
		code, _ := b.raw(t, method, path, strings.NewReader(body))
		switch code {
		case http.StatusUnauthorized:
			return codes.Unauthenticated
		case http.StatusForbidden:
			return codes.PermissionDenied
		}
		return codes.OK
	}
}

// Tries every role against every call, over gRPC and REST, to show that a running node enforces the table of
// docs/reference/roles.md. A call that the table lacks fails this test, and is denied to everyone.
func TestEveryCall(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		s := startSecured(t)
		table := roleTable(t)
		benches := map[string]*bench{"nobody": s.showing(t, "", nil)}
		for _, role := range access.RoleNames() {
			benches[role] = s.as(t, role)
		}
		for _, role := range []string{"submitter", "reader", "operator", "admin", "monitor", "consumer"} {
			name := role + "-everywhere"
			s.addLimited(name, role, "all_namespaces: true")
			benches[name] = s.as(t, name)
			extend(table, role, name, allNamespacesAdds, nil)
		}
		for _, role := range []string{"submitter", "reader", "operator", "monitor"} {
			name := role + "-hidden"
			s.addLimited(name, role, "hide_payloads: true")
			benches[name] = s.as(t, name)
			extend(table, role, name, nil, hidePayloadsTakes)
		}
		seen, cells := map[string]bool{}, 0
		for _, c := range everyCall(t, s.Node) {
			seen[listedName(c.call)] = true
			may, ok := table[listedName(c.call)]
			if !ok {
				t.Errorf("%s has no row in docs/reference/roles.md", c.call)
				continue
			}
			for who, b := range benches {
				cells++
				code := c.make(t, b)
				refusal := codes.PermissionDenied
				if who == "nobody" {
					refusal = codes.Unauthenticated
				}
				refused := code == codes.PermissionDenied || code == codes.Unauthenticated
				if allowed := slices.Contains(may, who); allowed == refused || refused && code != refusal {
					t.Errorf("%s as %s: %v, the table says allowed=%v", c.call, who, code, allowed)
				}
			}
		}
		for _, call := range slices.Sorted(maps.Keys(table)) {
			if !seen[call] {
				t.Errorf("docs/reference/roles.md has a row for %s, which is no call", call)
			}
		}
		if cells < 500 {
			t.Errorf("only %d cells were tried", cells)
		}
		t.Logf("%d calls, %d cells", len(seen), cells)
	})
}
