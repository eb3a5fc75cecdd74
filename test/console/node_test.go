package console

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/internal/base/access"
	"github.com/sealane/sealane/internal/trust"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/test/support/testapi"
	"github.com/sealane/sealane/test/support/testcert"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testreceiver"
	"github.com/sealane/sealane/test/support/testwait"
)

const (
	deadline = 2 * time.Minute
	// markup would add an element if any page took it for HTML.
	markup = `<b id=injected>bold</b><img src=x onerror=alert(1)>`
)

// The browser is started once, and trusts one certificate.
var (
	authority = testcert.SelfSigned("test", testcert.Authority)
	nodeCert  = authority.Issue("node")
)

var principals = []testnode.Principal{
	{Name: "admin", Namespace: "default", Roles: "admin, submitter, consumer, platform"},
	{Name: "operator", Namespace: "default", Roles: "operator"},
	{Name: "reader", Namespace: "default", Roles: "reader"},
	{Name: "monitor", Namespace: "default", Roles: "monitor"},
	{Name: "cluster", Namespace: "default", Roles: "cluster"},
}

func trusting() *tls.Config { return &tls.Config{RootCAs: authority.Pool()} }

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// node is a running node, a client with the admin's key, and a receiver.
type node struct {
	*client.Client
	t        testing.TB
	server   *server.Node
	keys     map[string]access.Key
	files    *testnode.Credentials
	receiver *httptest.Server
	repaired atomic.Bool // the receiver accepts everything
	record   *testreceiver.Receiver
	tabs     []*tab
}

func inMemory(cfg *server.Config) { cfg.InMemory, cfg.Shards = true, 2 }

func startNode(t testing.TB, configure func(*server.Config)) *node {
	t.Helper()
	browser(t) // skips before anything is started
	sockets := testnode.OnSockets(t)
	n := &node{t: t, files: sockets.NewCredentials(principals...)}
	n.keys = n.files.Keys
	n.files.Write(trust.TrustedFile, authority.PEM)
	n.files.Install(nodeCert)
	n.startReceiver(sockets)
	machine := sockets.NewMachine(server.DefaultConfig().NodeID,
		testnode.DefaultSizes, n.files.Configure, sockets.WithClusterKey(), configure)
	n.server = machine.Start()
	n.Client = sockets.Client(n.server.GRPCAddr(), client.Options{
		TLS: trusting(), APIKey: n.keys["admin"].Text, Static: true, RetryFor: deadline, TryFor: deadline,
	})
	return n
}

func (n *node) stop() {
	ctx, cancel := context.WithTimeout(context.Background(), deadline)
	defer cancel()
	n.ok(nil, n.server.Close(ctx))
}

func (n *node) ok(_ any, err error) {
	n.t.Helper()
	if err != nil {
		n.t.Fatal(err)
	}
}

// revoke takes a principal out of the node's file.
func (n *node) revoke(name string) {
	named := func(p testnode.Principal) bool { return p.Name == name }
	n.files.SetPrincipals(slices.DeleteFunc(slices.Clone(principals), named)...)
}

func (n *node) startReceiver(sockets *testnode.T) {
	n.record = testreceiver.New(nil)
	n.receiver = sockets.NewServer(n)
}

// ServeHTTP is the receiver. The prefix of a destination's name selects its behaviour.
func (n *node) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	n.record.Record(r)
	switch {
	case n.repaired.Load():
	case strings.HasPrefix(r.URL.Path, "/refusing"):
		http.Error(w, cmp.Or(r.Header.Get("Sealane-Attr-Cause"), "response "+markup), http.StatusUnprocessableEntity)
	case strings.HasPrefix(r.URL.Path, "/busy"):
		w.WriteHeader(http.StatusServiceUnavailable)
	case strings.HasPrefix(r.URL.Path, "/dropping"):
		panic(http.ErrAbortHandler)
	}
}

func parse[M proto.Message](m M, format string, args ...any) M {
	return testapi.Parse(m, format, args...)
}

func (n *node) webhook(name string) *sealanev1.ApplyDestinationRequest {
	return parse(&sealanev1.ApplyDestinationRequest{}, `{"destination": {"name": %q, "circuit": {"failure_threshold": 1000},
		"http": {"url": "%s/%[1]s", "timeout": "300s"}, "lane": {"max_in_flight": 1}}}`, name, n.receiver.URL)
}

// send creates a destination, submits messages with the keys NAME-0 and up, and waits until they are in a state.
func (n *node) send(destination string, count int, state string) (ids []string) {
	n.t.Helper()
	n.ok(n.Destinations().ApplyDestination(n.t.Context(), n.webhook(destination)))
	for i := range count {
		ids = append(ids, n.submit(destination, fmt.Sprint(destination, "-", i), `{"id":12345678901234567891}`))
	}
	n.await(state, ids...)
	return ids
}

func (n *node) submit(destination, key, payload string) string {
	n.t.Helper()
	accepted, err := n.Submit(n.t.Context(), client.Message{Destination: destination, IdempotencyKey: key, Payload: []byte(payload)})
	n.ok(nil, err)
	return accepted.MessageID
}

func (n *node) message(id string) *sealanev1.Message {
	n.t.Helper()
	return testapi.New(n.t, n.Client).Message(id)
}

func (n *node) await(state string, ids ...string) {
	n.t.Helper()
	for _, id := range ids {
		testwait.Until(n.t, id+" is "+state, func() bool { return n.message(id).State.String() == state })
	}
}

// operations returns the operations that have the given reason.
func (n *node) operations(reason string) (found []*sealanev1.Operation) {
	resp, err := n.Control().ListOperations(n.t.Context(), &sealanev1.ListOperationsRequest{})
	n.ok(nil, err)
	for _, op := range resp.Operations {
		if op.Reason == reason {
			found = append(found, op)
		}
	}
	return found
}

// populate gives every page something to show, and returns the ID of a dead letter. It can be repeated.
func (n *node) populate() string {
	ctx := n.t.Context()
	n.send("paused", 1, "DELIVERED")
	n.send("dropping", 2, "UNCERTAIN")
	n.ok(n.Control().CreateOperation(ctx, parse(&sealanev1.CreateOperationRequest{},
		`{"operation_id": "pause-1", "reason": "maintenance", "pause_lane": {"destination": "paused"}}`)))
	n.ok(n.Streams().ApplyStream(ctx, parse(&sealanev1.ApplyStreamRequest{}, `{"stream": {"name": "events"}}`)))
	n.ok(n.Subscriptions().ApplySubscription(ctx, parse(&sealanev1.ApplySubscriptionRequest{},
		`{"subscription": {"name": "workers", "stream": "events"}}`)))
	n.ok(n.Publish(ctx, client.Entry{Stream: "events", EventType: "user.created", Payload: []byte{0xff, 0, 1}}))
	return n.send("refusing", 2, "DEAD_LETTERED")[0]
}
