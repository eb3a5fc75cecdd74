package node

import (
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/test/support/testcheck"
	"github.com/sealane/sealane/test/support/testnode"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

func eventFor(namespace, payload string, createdAt time.Time) *sealanev1.PublishRequest {
	return &sealanev1.PublishRequest{
		Namespace: &namespace, Stream: "events", OrderingKey: "k", Payload: []byte(payload),
		CreatedAt: timestamppb.New(createdAt),
	}
}

// reasonsOf publishes a batch, and returns the reason of each refusal, or "ok".
func reasonsOf(t *testnode.T, c *client.Client, entries ...*sealanev1.PublishRequest) (reasons []string) {
	resp, err := c.Streams().PublishBatch(t.Context(), &sealanev1.PublishBatchRequest{Entries: entries})
	if err != nil {
		t.Error(err)
	}
	for _, r := range resp.GetResults() {
		reason := "ok"
		if e, refused := client.AsError(status.ErrorProto(r.GetError())); refused {
			reason = e.Reason
		}
		reasons = append(reasons, reason)
	}
	return reasons
}

func (s *streamer) customersEvents(namespace string) (payloads []string) {
	s.t.Helper()
	for _, e := range rest(s, &sealanev1.ListEntriesResponse{}, "GET streams/events/entries", "", inNamespace(namespace)...).Entries {
		payloads = append(payloads, string(e.Payload))
	}
	return payloads
}

func (p *platformBench) itemsNameTheirNamespace(t *testnode.T) {
	s, c := p.platform(t), p.dial(t, p.key)
	beforeAll := time.Now()
	t.Pause(time.Second)
	for _, name := range []string{"acme", "globex", "suspended", "reused"} {
		s.customer(name, "")
	}
	s.customer("full", `, "quota": {"stored_bytes": 0}`)
	s.publish("events", "so that its deletion has a grace", inNamespace("suspended")...)
	_, err := c.DeleteNamespace(t.Context(), "suspended", "left")
	testcheck.NoError(t, err)
	_, err = c.DeleteNamespaceNow(t.Context(), "reused", "left")
	testcheck.NoError(t, err)
	s.equal("a deleted name", reasonsOf(t, c, eventFor("reused", "old", beforeAll)), []string{"NAMESPACE_DELETED"})
	t.Pause(time.Second)
	beforeItsCreation := time.Now()
	s.equal("a free name", reasonsOf(t, c, eventFor("reused", "late", beforeItsCreation)), []string{"NAMESPACE_NOT_FOUND"})
	t.Pause(time.Second)
	s.customer("reused", "")

	now := time.Now()
	s.equal("one batch", reasonsOf(t, c,
		eventFor("full", "1", now), eventFor("suspended", "1", now), eventFor("acme", "1", beforeAll),
		eventFor("nobody", "1", now), eventFor("globex", "2", now), eventFor("reused", "old", beforeAll),
		eventFor("reused", "late", beforeItsCreation), eventFor("reused", "new", now), eventFor("acme", "3", now),
		eventFor("a/b", "1", now), eventFor("", "of an unset variable", now),
	), []string{
		"QUOTA_EXCEEDED", "NAMESPACE_NOT_FOUND", "ok", "NAMESPACE_NOT_FOUND", "ok", "NAMESPACE_DELETED", "NAMESPACE_NOT_FOUND",
		"ok", "ok", "INVALID_REQUEST", "INVALID_REQUEST",
	})

	tenant := p.dial(t, s.tenantKey("acme"))
	s.equal("a customer's key", reasonsOf(t, tenant, eventFor("globex", "leak", now), eventFor("nobody", "leak", now),
		eventFor("default", "leak", now), eventFor("acme", "4", now)),
		[]string{"ROLE_REQUIRED", "ROLE_REQUIRED", "ROLE_REQUIRED", "ok"})

	_, err = c.PublishBatch(t.Context(), []client.Entry{
		{Namespace: new("acme"), Stream: "events", Payload: []byte("5")}, {Namespace: new("globex"), Stream: "events", Payload: []byte("6")},
	})
	testcheck.NoError(t, err)
	s.equal("acme", s.customersEvents("acme"), []string{"1", "3", "4", "5"})
	s.equal("globex", s.customersEvents("globex"), []string{"2", "6"})
	s.equal("the name's new owner", s.customersEvents("reused"), []string{"new"})

	s.putIn("globex", "destinations/hook", `{"http": {"url": "`+p.receiver.URL+`"}}`)
	accepted, err := c.Submit(t.Context(), client.Message{Namespace: new("globex"), Destination: "hook"})
	testcheck.NoError(t, err)
	rest(s, &sealanev1.Message{}, "GET messages/"+accepted.MessageID, "", inNamespace("globex")...)
}

// A node accepts an item, and its proposal is delayed until the name has another owner.
func (p *platformBench) lateItemMissesTheNextOwner(t *testnode.T) {
	s := p.platform(t)
	s.customer("acme", "")
	t.Pause(5 * time.Second)
	late := p.nodes[slices.IndexFunc(p.nodes, func(n *server.Node) bool {
		d, err := partsOf(n).Definitions.Definition(t.Context(), catalog.Streams, "acme", "events")
		testcheck.NoError(t, err)
		return !d.Shards[0].Ref.Leads() && !partsOf(n).Groups.Control.Ref.Leads()
	})]
	through := t.Client(late.GRPCAddr(), client.Options{TLS: p.TLS(), APIKey: p.key, Static: true})
	s.equal("in time", reasonsOf(t, through, eventFor("acme", "in time", time.Now())), []string{"ok"})
	p.nodes = slices.DeleteFunc(p.nodes, func(n *server.Node) bool { return n == late })
	for _, n := range p.nodes {
		t.Network.Hold(partsOf(late).Config.NodeID, partsOf(n).Config.NodeID)
	}
	var sending sync.WaitGroup
	sending.Go(func() { reasonsOf(t, through, eventFor("acme", "of the old owner", time.Now())) })
	t.Pause(10 * time.Millisecond)
	s = p.platform(t)
	s.deleted(rest(s, &sealanev1.Operation{}, "DELETE namespaces/acme?now=true", ""))
	s.customer("acme", "")
	t.Network.Heal()
	sending.Wait()
	t.Pause(10 * time.Second)
	s.equal("the new owner's events", s.customersEvents("acme"), []string(nil))
}
