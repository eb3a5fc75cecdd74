package node

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/storage"
	"github.com/sealane/sealane/test/support/testnode"
)

// costClass is a heading of docs/internals/costs.md.
type costClass string

const (
	constant  costClass = "Constant"
	onePage   costClass = "One page"
	wholePass costClass = "A whole pass"
)

// costCallers is a set of those who make a request.
type costCallers int

const (
	byAdmin    costCallers = 1 << iota // of the namespace with the history
	byPortal                           // a portal link of that namespace
	byOperator                         // of the cluster, whose own namespace is empty
)

// costRow is a request and its stated cost.
type costRow struct {
	class   costClass
	callers costCallers
	name    string // a method, a kind of operation or a path, followed by the field that decides the cost, if one does
	request string // as JSON, with the $names of keptHistory
}

func (r costRow) call() string { return strings.Fields(r.name)[0] }

var listsOfHistory = []string{"ListMessages", "ListDeadLetters", "ListUncertainAttempts", "ListEntries"}

var costRows = slices.Concat(readCosts, writeCosts, bulkCosts)

// publicMethods returns the methods of the public API by name.
func publicMethods() map[string]protoreflect.MethodDescriptor {
	found := map[string]protoreflect.MethodDescriptor{}
	protoregistry.GlobalFiles.RangeFilesByPackage("sealane.v1", func(file protoreflect.FileDescriptor) bool {
		for i := range file.Services().Len() {
			methods := file.Services().Get(i).Methods()
			for j := range methods.Len() {
				found[string(methods.Get(j).Name())] = methods.Get(j)
			}
		}
		return true
	})
	return found
}

// Every method and every kind of operation has a row, and the manual states the cost that the row has.
func TestCostsAreStated(t *testing.T) {
	page, err := os.ReadFile("../../docs/internals/costs.md")
	if err != nil {
		t.Fatal(err)
	}
	rows := slices.Clone(costRows)
	for class, names := range unmeasuredCosts {
		for _, name := range names {
			rows = append(rows, costRow{class: class, name: name})
		}
	}
	known := map[string]bool{}
	for _, row := range rows {
		known[row.call()] = true
		if !statesCost(string(page), row) {
			t.Errorf("costs.md does not have %q under %q", row.name, row.class)
		}
	}
	for name := range publicMethods() {
		if !known[name] {
			t.Errorf("cost_rows_test.go has no row for the call %s", name)
		}
	}
	kinds := new(sealanev1.CreateOperationRequest).ProtoReflect().Descriptor().Oneofs().ByName("parameters").Fields()
	for i := range kinds.Len() {
		if name := string(kinds.Get(i).Name()); !known[name] {
			t.Errorf("cost_rows_test.go has no row for the operation %s", name)
		}
	}
}

// statesCost reports whether one line in the section of a row's class has every word of the row's name.
func statesCost(page string, row costRow) bool {
	_, section, _ := strings.Cut(page, "\n## "+string(row.class)+"\n")
	section, _, _ = strings.Cut(section, "\n## ")
	for line := range strings.Lines(section) {
		lacks := func(word string) bool { return !strings.Contains(line, "`"+word+"`") }
		if !slices.ContainsFunc(strings.Fields(row.name), lacks) {
			return true
		}
	}
	return false
}

// Two nodes get the same requests, and one has ten times the history. Only a whole pass reads more records there.
func TestCosts(t *testing.T) {
	t.Parallel()
	const small, large = 40, 400
	// A pass over one kind of history reads large-small more records. The slack is for bisections and periodic jobs.
	const slack = (large - small) / 2
	before, after := measureCosts(t, small), measureCosts(t, large)
	for i, few := range before {
		many := after[i]
		result := fmt.Sprintf("%d records, then %d: %s", few.records, many.records, few.what)
		switch grows := many.records > few.records+slack; {
		case grows != (few.class == wholePass):
			t.Errorf("%s; its stated cost is %q", result, few.class)
		case grows && many.records > 12*few.records:
			t.Errorf("%s; it grows faster than the history", result)
		case testing.Verbose():
			t.Log(result)
		}
	}
}

type measuredCost struct {
	what    string
	class   costClass
	records uint64
}

// costMeter counts the records that a node reads, in calls, in apply and in the background.
type costMeter struct {
	t       *testnode.T
	store   *storage.Store
	methods map[string]protoreflect.MethodDescriptor
	names   *strings.Replacer
	costs   []measuredCost
}

func measureCosts(t *testing.T, size int) (costs []measuredCost) {
	testnode.Simulate(t, func(t *testnode.T) {
		s := startTenancy(t)
		operator := s.with(t, "all")
		operator.text("GET cluster") // only the first status reads the uncertain attempts
		operator.newNamespace("shop")
		admin := s.with(t, operator.newKey("shop", "backend", tenantRoles).Text)
		h := newKeptHistory(admin, size)
		h.name("$key", operator.newKey("shop", "spare", "reader").ID)
		portal := s.with(t, rest(admin, &sealanev1.CreatePortalLinkResponse{}, "POST portalLinks", "{}").Token)
		m := &costMeter{
			t:       t,
			store:   partsOf(s.nodes[0]).Store,
			methods: publicMethods(),
			names:   strings.NewReplacer(h.names...),
		}
		cluster := rest(operator, &sealanev1.Cluster{}, "GET cluster", "")
		expect(operator, "uncertain attempts", cluster.Shards[0].UncertainAttempts, uint64(size)+2)
		pass(time.Minute)
		m.measure("three idle minutes", constant, func() { pass(3 * time.Minute) })
		for _, row := range costRows {
			m.measureRow(row, byPortal, "portal", portal)
			m.measureRow(row, byAdmin, "admin", admin)
			m.measureRow(row, byOperator, "operator", operator)
		}
		costs = m.costs
	})
	return costs
}

func (m *costMeter) measure(what string, class costClass, work func()) {
	before := m.store.Metrics().RecordsRead
	work()
	m.costs = append(m.costs, measuredCost{what, class, m.store.Metrics().RecordsRead - before})
}

func (m *costMeter) measureRow(row costRow, caller costCallers, who string, s *streamer) {
	if row.callers&caller == 0 {
		return
	}
	what := fmt.Sprintf("%s %s, by the %s", row.call(), row.request, who)
	m.measure(what, row.class, func() {
		request := strings.ReplaceAll(m.names.Replace(row.request), "$unique", fmt.Sprint(len(m.costs)))
		got := m.send(s, row.call(), request)
		if got.code != "OK" && got.code != "200" {
			m.t.Errorf("%s: %s %.300s", what, got.code, got.body)
		}
		awaitOperationIn(s, got)
		// What the request has set off counts too, such as a delivery.
		pass(100 * time.Millisecond)
		if row.class == wholePass {
			pass(2 * time.Second)
		}
	})
}

func (m *costMeter) send(s *streamer, call, request string) reply {
	if strings.HasPrefix(call, "/") {
		return callHTTP(m.t, s.node(), "GET", call, "", "")
	}
	if call == "Consume" {
		return consumeOnce(s, request)
	}
	method, isMethod := m.methods[call]
	if !isMethod {
		return m.send(s, "CreateOperation", operationBody(fmt.Sprintf("%q: %s", call, request)))
	}
	if slices.Contains(listsOfHistory, call) { // the small history must fill a page too
		request = strings.Replace(`{"page_size": 10, `+request[1:], ", }", "}", 1)
	}
	return callGRPC(m.t, s.node(), fmt.Sprintf("/%s/%s", method.Parent().FullName(), call), method, request, "")
}

// consumeOnce keeps its side of the stream open until the first delivery, which callGRPC does not.
func consumeOnce(s *streamer, request string) reply {
	ctx, cancel := context.WithCancel(s.t.Context())
	defer cancel()
	first := &sealanev1.ConsumeRequest{}
	s.must(protojson.Unmarshal([]byte(request), first))
	call, err := sealanev1.NewSubscriptionServiceClient(s.node().conn).Consume(ctx)
	s.must(err)
	s.must(call.Send(first))
	_, err = call.Recv()
	return reply{code: status.Code(err).String()}
}

// awaitOperationIn waits for the operation that a response has, if it has one.
func awaitOperationIn(s *streamer, got reply) {
	var response struct {
		Operation struct {
			ID string `json:"operation_id"`
		}
	}
	if json.Unmarshal([]byte(got.body), &response) == nil && response.Operation.ID != "" {
		var op *sealanev1.Operation
		s.until("the end of the operation", func() bool {
			pass(200 * time.Millisecond) // each poll reads records too
			op = rest(s, &sealanev1.Operation{}, "GET operations/"+response.Operation.ID, "")
			return op.CompletedAt != nil
		})
		if op.State == sealanev1.OperationState_REJECTED {
			s.t.Errorf("the operation was rejected: %v", op)
		}
	}
}
