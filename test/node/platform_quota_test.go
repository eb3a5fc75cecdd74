package node

import (
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sealane/sealane/client"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/test/support/testnode"
)

func (p *platformBench) countedQuotas(t *testnode.T) {
	s, in := p.platform(t), inNamespace("counted")
	s.customer("counted", `, "quota": {"destinations": 3, "partitions": 4, "subscriptions": 0}`)
	var applying sync.WaitGroup
	var accepted atomic.Int32
	for i := range 9 { // at once, through all nodes
		applying.Go(func() {
			s.until("an apply is decided", func() bool {
				code, _ := s.node().raw(t, "PUT", fmt.Sprint("/v1/destinations/d", i), strings.NewReader(`{"http": {"url": "https://example.com"}}`), in...)
				if code == http.StatusOK {
					accepted.Add(1)
				}
				return code != http.StatusServiceUnavailable
			})
		})
	}
	applying.Wait()
	s.equal("accepted destinations", accepted.Load(), 3)
	s.refused("PUT destinations/more", `{"http": {"url": "https://example.com"}}`, "QUOTA_EXCEEDED",
		`quota.destinations of namespace "counted" is 3, and it uses 3`, in...)
	s.refused("PUT streams/wide", `{"partitions": 4}`, "QUOTA_EXCEEDED", "quota.partitions", in...)
	s.putIn("counted", "streams/wide", `{"partitions": 3}`)
	s.refused("PUT subscriptions/g", `{"stream": "events", "type": "stream"}`, "QUOTA_EXCEEDED", "quota.subscriptions", in...)
	use := s.namespace("counted").Use
	s.equal("the use", []any{use.Destinations, use.Streams, use.Partitions, use.Subscriptions, *use.StoredBytes}, []any{3, 2, 4, 0, 0})
}

// rateQuota sends through one node only. The others learn of it from that one.
func (p *platformBench) rateQuota(t *testnode.T) {
	s := p.platform(t)
	limited := s.customer("limited", `, "quota": {"messages_per_second": 2}`)
	batch := &sealanev1.PublishBatchResponse{}
	items := strings.TrimSuffix(strings.Repeat(`{"stream": "events", "ordering_key": "k"},`, 50), ",")
	one := &streamer{t: t, nodes: s.nodes[:1]}
	rest(one, batch, "POST entries:batch", `{"entries": [`+items+`]}`, inNamespace(limited.Name)...)
	refused := false
	for i, r := range batch.Results { // the rate may admit a few more, and none after a refusal
		if refused && r.GetError() == nil || i < 2 && r.GetError() != nil {
			t.Errorf("item %d: %v", i, r)
		}
		refused = refused || r.GetError() != nil
	}
	if last := batch.Results[49].GetError().GetMessage(); !strings.Contains(last, `quota.messages_per_second of namespace "limited" is 2`) {
		t.Errorf("the last item: %q", last)
	}
	for _, other := range s.nodes[1:] {
		s.until("another node knows the rate", func() bool {
			one.nodes[0].raw(t, "POST", "/v1/streams/events/entries", strings.NewReader("x"), inNamespace(limited.Name)...)
			return (&streamer{t: t, nodes: []*bench{other}}).namespace(limited.Name).Use.GetMessagesPerSecond() > 0
		})
	}
}

func (p *platformBench) bytesQuota(t *testnode.T) {
	s, in := p.platform(t), inNamespace("full")
	s.customer("full", `, "quota": {"stored_bytes": 10000}`)
	s.putIn("full", "subscriptions/g", `{"stream": "events", "type": "stream", "start": "beginning"}`)
	s.publish("events", strings.Repeat("x", 20_000), in...)
	for _, n := range s.nodes {
		s.until("the node refuses", func() bool {
			code, body := n.raw(t, "POST", "/v1/streams/events/entries", strings.NewReader("x"), in...)
			return code == http.StatusTooManyRequests && strings.Contains(string(body), "quota.stored_bytes") && strings.Contains(string(body), "NOT_ACCEPTED")
		})
	}
	if use := s.namespace("full").Use.GetStoredBytes(); use < 20_000 {
		t.Errorf("it uses %d bytes", use)
	}
	// Reads, acks and deletions go on, and make room.
	read := rest(s, &sealanev1.ReadResponse{}, "POST subscriptions/g:read", `{"consumer": "c", "count": 1, "timeout_ms": 10000}`, in...)
	rest(s, &sealanev1.AckResponse{}, "POST subscriptions/g:ack", `{"receipts": ["`+read.Deliveries[0].Receipt+`"]}`, in...)
	rest(s, &sealanev1.Operation{}, "DELETE streams/events?force=true", "", in...)
	s.putIn("full", "streams/next", "{}")
	s.until("it takes entries again", func() bool {
		code, _ := s.node().raw(t, "POST", "/v1/streams/next/entries", strings.NewReader("x"), in...)
		return code == http.StatusOK
	})
}

// refusalsReachNoLog shows that a namespace at its quota slows no other: its calls add nothing to any shard's log, and
// are refused before their bodies are read into the memory that all share.
func (p *platformBench) refusalsReachNoLog(t *testnode.T) {
	s, in := p.platform(t), inNamespace("stopped")
	s.customer("stopped", `, "quota": {"messages_per_second": 0}`)
	s.putIn("stopped", "destinations/d", `{"http": {"url": "https://example.com"}}`)
	logged := func() (sum uint64) {
		for _, sh := range partsOf(p.nodes[0]).Groups.Shards() {
			sum += sh.Replica.Load().Group.Applied()
		}
		return sum
	}
	const calls = 300
	c, before := p.dial(t, p.key).In("stopped"), logged()
	for range calls / 3 {
		s.refused("POST streams/events/entries", "x", "QUOTA_EXCEEDED", "is 0", in...)
		s.refused("POST messages", "{not even JSON", "QUOTA_EXCEEDED", "is 0", in...) // so it was never decoded
		_, err := c.Submit(t.Context(), client.Message{Destination: "d", DeliverAt: time.Now()})
		if e, ok := client.AsError(err); !ok || e.Reason != "QUOTA_EXCEEDED" || e.Acceptance != sealanev1.Acceptance_NOT_ACCEPTED {
			t.Fatalf("a submit: %v", err)
		}
	}
	if grown := logged() - before; grown >= calls/6 { // the leaders add a few entries by themselves
		t.Errorf("%d refusals added %d log entries", calls, grown)
	}
}
