package node

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/metadata"

	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/internal/base/access"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/test/support/testnode"
)

// platformBench is a cluster of three with authentication, and one key that was made through the API for all customers.
type platformBench struct {
	*tenancy
	cluster  *trio
	key      string
	receiver *receiver
}

func inNamespace(name string) []string { return []string{access.NamespaceHeader, name} }

func (p *platformBench) platform(t *testnode.T) *streamer { return p.with(t, p.key) }

// dial returns a Go client of all nodes.
func (p *platformBench) dial(t *testnode.T, key string) *client.Client {
	t.Helper()
	var addresses []string
	for _, n := range p.nodes {
		addresses = append(addresses, n.GRPCAddr())
	}
	return t.Client(strings.Join(addresses, ","), client.Options{TLS: p.TLS(), APIKey: key})
}

// customer creates a namespace with the stream events. more are further fields of the request.
func (s *streamer) customer(name, more string) *sealanev1.Namespace {
	s.t.Helper()
	body := fmt.Sprintf(`{"name": %q, "reason": "a customer", "streams": ["events"]%s}`, name, more)
	return rest(s, &sealanev1.CreateNamespaceResponse{}, "POST namespaces", body).Namespace
}

func (s *streamer) namespace(name string) *sealanev1.Namespace {
	s.t.Helper()
	return rest(s, &sealanev1.Namespace{}, "GET namespaces/"+name, "")
}

// tenantKey makes a key of a namespace, by naming that in the header.
func (s *streamer) tenantKey(namespace string) string {
	s.t.Helper()
	const body = `{"name": "backend", "roles": ["admin", "submitter"], "reason": "its own"}`
	return rest(s, &sealanev1.CreateApiKeyResponse{}, "POST apiKeys", body, inNamespace(namespace)...).Key
}

func (s *streamer) putIn(namespace, path, body string) {
	s.t.Helper()
	rest(s, &sealanev1.ApplyStreamResponse{}, "PUT "+path, body, inNamespace(namespace)...)
}

func startPlatform(t *testnode.T) *platformBench {
	p := &platformBench{tenancy: tenancyFiles(t), receiver: newReceiver(t)}
	p.principals(t, append(everyRole(), principal{"first", "default", "cluster, admin, submitter, consumer"})...)
	p.cluster = startCluster(t, 3, p.configure, func(cfg *server.Config) { cfg.Shards, cfg.Seams.CleanupEvery = 3, 200*time.Millisecond })
	for _, n := range p.cluster.Nodes() {
		p.nodes = append(p.nodes, n)
	}
	// The first administrator of an earlier release does not have the role, and can grant it all the same.
	p.key = rest(p.with(t, "first"), &sealanev1.CreateApiKeyResponse{}, "POST apiKeys",
		`{"name": "platform", "roles": ["platform", "admin", "submitter", "consumer"], "reason": "our backend"}`).Key
	return p
}

func TestPlatform(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]func(*platformBench, *testnode.T){
		"header":                         (*platformBench).header,
		"client":                         (*platformBench).clientViews,
		"settings":                       (*platformBench).settings,
		"counts":                         (*platformBench).countedQuotas,
		"rate":                           (*platformBench).rateQuota,
		"bytes":                          (*platformBench).bytesQuota,
		"usage":                          (*platformBench).usageOfCustomers,
		"deletion":                       (*platformBench).deletion,
		"a restored customer":            (*platformBench).restoredCustomer,
		"customers cannot lift a pause":  (*platformBench).customersCannotLiftAPause,
		"all namespaces":                 (*platformBench).sweepRoles,
		"roles in all namespaces":        (*platformBench).allNamespaces,
		"items name their namespace":     (*platformBench).itemsNameTheirNamespace,
		"a late item":                    (*platformBench).lateItemMissesTheNextOwner,
		"many deletions":                 (*platformBench).manyDeletions,
		"refusals reach no log":          (*platformBench).refusalsReachNoLog,
		"a deletion survives a failover": (*platformBench).deletionFailsOver,
	} {
		t.Run(name, func(t *testing.T) {
			testnode.Simulate(t, func(t *testnode.T) { test(startPlatform(t), t) })
		})
	}
}

func (p *platformBench) header(t *testnode.T) {
	s, in := p.platform(t), inNamespace("cus_Nf3x")
	s.customer("cus_Nf3x", "")
	s.customer("cus_nf3x", "")
	events := rest(s, &sealanev1.Stream{}, "GET streams/events", "", in...)
	s.equal("the first stream", []any{events.Namespace, events.Partitions, events.RetentionMaxAge.AsDuration()}, []any{"cus_Nf3x", 1, 720 * time.Hour})

	s.putIn("cus_Nf3x", "destinations/Billing", `{"http": {"url": "`+p.receiver.URL+`", "signing": {"standard_webhooks": {"secret": {"generate": true}}}}}`)
	d := rest(s, &sealanev1.Destination{}, "GET destinations/Billing", "", in...)
	if !strings.HasPrefix(d.CreatedBy, "platform#") || d.Namespace != "cus_Nf3x" {
		t.Errorf("the destination was made by %q in %q", d.CreatedBy, d.Namespace)
	}
	s.equal("a search", rest(s, &sealanev1.SearchNamesResponse{}, "GET names?prefix=bil", "", in...).Destinations, []string{"Billing"})
	s.refused("GET destinations/billing", "", "DESTINATION_NOT_FOUND", "", in...)
	s.refused("GET destinations/Billing", "", "DESTINATION_NOT_FOUND", "", inNamespace("cus_nf3x")...)
	s.refused("GET destinations/Billing", "", "DESTINATION_NOT_FOUND", "")
	s.refused("PUT destinations/env", `{"http": {"url": "https://example.com", "secret_headers": {"Authorization": {"env": "SEALANE_SECRET_CUS_NF3X__A"}}}}`,
		"INVALID_REQUEST", "encrypted", in...)
	for range p.nodes { // the raw routes and the watch, through each node
		s.publish("events", "an event", in...)
		id := rest(s, &sealanev1.SubmitResponse{}, "POST destinations/Billing/messages", "a message", in...).MessageId
		code, lines := s.node().raw(t, "GET", "/v1/messages/"+id+":watch", nil, in...)
		if code != http.StatusOK || !strings.Contains(string(lines), "DELIVERED") {
			t.Errorf("the watch: %d %.300s", code, lines)
		}
		s.refused("GET messages/"+id+":watch", "", "MESSAGE_NOT_FOUND", "")
	}

	s.refused("PUT streams/events", "{}", "NAMESPACE_NOT_FOUND", "nobody", inNamespace("nobody")...)
	s.refused("GET namespaces/nobody", "", "NAMESPACE_NOT_FOUND", "")
	s.refused("GET streams", "", "INVALID_REQUEST", access.NamespaceHeader, inNamespace("")...)
	s.refused("GET streams", "", "INVALID_REQUEST", "appears 2 times", append(inNamespace("cus_nf3x"), in...)...)
	s.equal("a namespace of the file", rest(s, &sealanev1.GetCallerResponse{}, "GET caller", "", inNamespace("elsewhere")...).Namespace, "elsewhere")
	p.with(t, "platform").refused("GET streams", "", "ROLE_REQUIRED", "reader", in...) // the role alone reads nothing

	tenant := p.with(t, s.tenantKey("cus_Nf3x"))
	tenant.publish("events", "its own", in...)
	for _, other := range []string{"cus_nf3x", "default", "nobody"} {
		tenant.refused("GET streams", "", "ROLE_REQUIRED", "another namespace needs platform", inNamespace(other)...)
		ctx := metadata.AppendToOutgoingContext(t.Context(), access.NamespaceMetadata, other)
		s.equal("over gRPC", problemOf(t, func() error { _, err := tenant.node().query.GetCaller(ctx, &sealanev1.GetCallerRequest{}); return err }()).reason, "ROLE_REQUIRED")
	}
	tenant.refused("POST apiKeys", `{"name": "more", "roles": ["platform"], "reason": "r"}`, "ROLE_REQUIRED", "lacks platform")
	for who, sees := range map[*streamer]bool{tenant: false, s: true} {
		for _, n := range rest(who, &sealanev1.Cluster{}, "GET cluster", "", in...).Nodes {
			if (n.PeerAddress != "") != sees || n.GrpcAddress == "" {
				t.Errorf("node %s has the addresses %q and %q; want the peer address: %v", n.Id, n.GrpcAddress, n.PeerAddress, sees)
			}
		}
	}
}

func (p *platformBench) clientViews(t *testnode.T) {
	s, c, ctx := p.platform(t), p.dial(t, p.key), t.Context()
	for _, name := range []string{"view-a", "view-b"} {
		s.customer(name, "")
		s.putIn(name, "subscriptions/all", `{"stream": "events", "type": "stream", "start": "beginning"}`)
		view := c.In(name)
		_, err := view.Publish(ctx, client.Entry{Stream: "events", Payload: []byte(name)})
		s.must(err)
		s.must(view.Close())
	}
	view, answered := c.In("view-b"), make(chan error, 1)
	publisher := view.Publisher(ctx)
	s.must(publisher.Publish(client.Entry{Stream: "events", Payload: []byte("streamed")}, func(_ client.Published, err error) { answered <- err }))
	s.must(<-answered)
	publisher.Close()
	entries, err := view.Streams().ListEntries(ctx, &sealanev1.ListEntriesRequest{Name: "events"})
	s.must(err)
	s.equal("entries of one namespace", len(entries.Entries), 2)

	for _, name := range []string{"", "a b", "ü"} {
		_, err := c.In(name).Streams().ListStreams(ctx, &sealanev1.ListStreamsRequest{})
		if e, ok := client.AsError(err); !ok || e.Reason != "INVALID_REQUEST" {
			t.Errorf("a view of %q: %v", name, err)
		}
	}
	op, err := c.In("view-a").DeleteNamespaceNow(ctx, "view-a", "it has left")
	s.must(err)
	s.equal("the deletion", []any{op.State, op.Progress.Applied, op.Reason}, []any{"COMPLETED", 1, "it has left"})
}

func (p *platformBench) settings(t *testnode.T) {
	s := p.platform(t)
	const more = `, "description": "Acme Ltd", "labels": {"tier": "gold", "region": "eu"}, "quota": {"streams": 3, "stored_bytes": "1GiB"}`
	first := s.customer("labelled", more)
	s.equal("a retry", s.customer("labelled", more).CreationId, first.CreationId)
	s.customer("labelled-too", `, "labels": {"tier": "golden"}`)
	s.refused("POST namespaces", `{"name": "labelled", "reason": "a customer", "description": "other"}`, "NAMESPACE_EXISTS", "update")
	s.refused("POST namespaces", `{"name": "n", "reason": "r", "labels": {"a b": ""}}`, "INVALID_REQUEST", "labels has the key")
	s.refused("POST namespaces", `{"name": "n", "reason": "r", "streams": ["a", "b"], "quota": {"streams": 1}}`, "INVALID_REQUEST", "quota.streams is 1")
	listed := func(query string) (names []string) {
		for _, n := range rest(s, &sealanev1.ListNamespacesResponse{}, "GET namespaces?"+query, "").Namespaces {
			names = append(names, n.Name)
		}
		return names
	}
	s.equal("by value", listed("label=tier=gold"), []string{"labelled"})
	s.equal("by key", listed("label=tier"), []string{"labelled", "labelled-too"})
	s.equal("by two", listed("label=tier&label=region%3Dus"), []string{})

	patch := func(body string) *sealanev1.Namespace {
		return rest(s, &sealanev1.Namespace{}, "PATCH namespaces/labelled", body)
	}
	n := patch(`{"quota": {"destinations": 0, "stored_bytes": null}, "reason": "a new plan"}`)
	s.equal("after a patch", []any{n.Description, n.Labels, *n.Quota.Destinations, *n.Quota.Streams, n.Quota.StoredBytes, n.Updated.Reason},
		[]any{"Acme Ltd", "map[region:eu tier:gold]", 0, 3, nil, "a new plan"})
	own := p.with(t, s.tenantKey("labelled"))
	n = own.namespace("labelled")
	s.equal("what the tenant sees", []any{n.Description, n.Labels, n.Created, *n.Quota.Streams, n.Use.Streams}, []any{"", "map[]", nil, 3, 1})
	own.refused("GET namespaces/labelled-too", "", "NAMESPACE_NOT_FOUND", "")
	own.refused("PATCH namespaces/labelled", `{"quota": null}`, "ROLE_REQUIRED", "")
	n = patch(`{"quota": null, "labels": {"tier": "tin"}, "description": ""}`)
	s.equal("after removals", []any{n.Description, n.Labels, n.Quota}, []any{"", "map[tier:tin]", nil})
	s.refused("PATCH namespaces/labelled", `{}`, "INVALID_REQUEST", "nothing to change")
	s.refused("PATCH namespaces/labelled", `{"qouta": {}}`, "INVALID_JSON", "qouta")
	s.refused("PATCH namespaces/default", `{"description": "ours"}`, "INVALID_REQUEST", "default")
	s.refused("PATCH namespaces/nobody", `{"description": "x"}`, "NAMESPACE_NOT_FOUND", "")
}
