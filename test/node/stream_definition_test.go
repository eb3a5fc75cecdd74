package node

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/status"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/test/support/testnode"
)

func publishing(s *streamer) {
	s.put("streams/log", `{}`)
	header := []string{"Idempotency-Key", "k", "Content-Type", "text/plain", "Sealane-Attr-Region", "eu", "Sealane-Origin-Stream", "shop", "Sealane-Event-Type", "order.paid"}
	first, again := s.publish("log", "\x00\xff", header...), s.publish("log", "\x00\xff", header...)
	s.equal("a repeat", []any{again.EntryId, again.Position, again.Deduplicated}, []any{"0-1", first.Position, true})
	s.refused("POST streams/log/entries", "\x00\xff", "IDEMPOTENCY_CONFLICT", "event_type", header[:8]...)
	batch := rest(s, &sealanev1.PublishBatchResponse{}, "POST entries:batch", `{"entries":[{"stream":"none"},{"stream":"log"}]}`).Results
	s.equal("unknown stream", problemOf(s.t, status.ErrorProto(batch[0].GetError())), problem{"STREAM_NOT_FOUND", "stream", "NOT_ACCEPTED"})
	s.equal("its neighbour", batch[1].GetPublished().GetEntryId(), "0-2")
	for range s.nodes {
		page := rest(s, &sealanev1.ListEntriesResponse{}, "GET streams/log/entries?page_size=1", "")
		e := page.Entries[0]
		expect(s, "payload", e.Payload, []byte{0, 255})
		expect(s, "content type", e.ContentType, "text/plain")
		expect(s, "attributes", e.Attributes, map[string]string{"region": "eu"})
		expect(s, "origin", e.OriginStream, "shop")
		expect(s, "event type", e.EventType, "order.paid")
		expect(s, "next page", page.NextAfter, 1)
		expect(s, "head", page.Head, 2)
	}
	at := rest(s, &sealanev1.GetEntryResponse{}, "GET streams/log/entries/0-2", "").Entry.PublishedAt
	s.put("subscriptions/log", fmt.Sprintf(`{"stream":"log","start":%q}`, at.AsTime().Format(time.RFC3339Nano)))
	s.equal("from a time", s.take("log", 1)[0].EntryId, "0-2")
	for _, d := range rest(s, &sealanev1.ListDestinationsResponse{}, "GET destinations", "").Destinations {
		s.equal(d.Name+" is a key", stream.IsKey(d.Name), false)
	}
}

func subscriptionOptions(s *streamer) {
	s.put("streams/tuned", `{}`)
	warnings := s.put("subscriptions/tuned", `{"stream":"tuned","profile":"batch","max_retries":0}`)
	s.equal("warning of the profile's cap", strings.Contains(warnings, "at 500000 entries per partition"), true)
	s.equal("warning of a loss", strings.Contains(warnings, "even if they are unread"), false)
	o := s.subscription("tuned")
	expect(s, "max_retries is set", o.MaxRetries != nil, true)
	expect(s, "max_retries", o.GetMaxRetries(), 0)
	expect(s, "messages_per_tick", o.GetMessagesPerTick(), 500)
	expect(s, "lease", o.Lease.AsDuration(), 30*time.Second)
	expect(s, "tick_interval", o.TickInterval, nil)
	s.equal("sources", []string{o.Sources["max_retries"], o.Sources["messages_per_tick"], o.Sources["lease"]}, "[explicit profile built-in]")
	again := rest(s, &sealanev1.ApplySubscriptionResponse{}, "PUT subscriptions/tuned", `{"max_retries":0,"profile":"Batch","stream":"tuned"}`)
	s.equal("unchanged", again.Unchanged, true)
	_, shown := s.node().raw(s.t, "GET", "/v1/subscriptions/tuned", nil)
	s.put("subscriptions/tuned", string(shown))

	s = newStreamer(s.t, startNode(s.t, func(c *server.Config) {
		c.DefaultSubscriptionType, c.DefaultSubscriptionProfile = "event_store", "debug"
	}).n)
	s.put("streams/s", `{}`)
	s.put("subscriptions/a", `{"stream":"s"}`)
	s.put("subscriptions/b", `{"stream":"s","profile":"fast"}`)
	page := rest(s, &sealanev1.ListSubscriptionsResponse{}, "GET subscriptions?stream=s&page_size=1", "")
	a := page.Subscriptions[0]
	s.equal("configured", []any{a.Type, a.GetMessagesPerTick(), a.Sources["type"], a.Sources["messages_per_tick"]}, "[event_store 1 configured configured]")
	page = rest(s, &sealanev1.ListSubscriptionsResponse{}, "GET subscriptions?stream=s&page_token="+page.NextPageToken, "")
	s.equal("a profile wins", []any{len(page.Subscriptions), page.Subscriptions[0].Type}, "[1 stream]")
}

func badStreamInput(s *streamer) {
	s.put("streams/in", `{}`)
	s.put("subscriptions/in", `{"stream":"in","lease":"10m"}`)
	s.put("subscriptions/in2", `{"stream":"in"}`)
	s.publish("in", "kept")
	const invalid = "INVALID_REQUEST"
	for _, c := range [][4]string{
		{"POST streams/none/entries", "x", "STREAM_NOT_FOUND", `"none"`},
		{"POST entries", `{"stream":"in","event_type":"a b"}`, invalid, "event_type"},
		{"POST messages", `{"destination":"in:in"}`, invalid, "destination"},
		{"PUT streams/wide", `{"partitions":65}`, invalid, "partitions is 65, want 1 to 64"},
		{"PUT streams/in", `{"partitions":2}`, invalid, "partitions is fixed"},
		{"GET streams/in/entries?after=2", "", "OFFSET_OUT_OF_RANGE", "which is 1"},
		{"GET streams/in/entries?partition=1", "", invalid, "partitions 0 to 0"},
		{"GET streams/in/entries/x", "", invalid, "entry_id"},
		{"PUT subscriptions/x", `{"stream":"none"}`, "STREAM_NOT_FOUND", `"none"`},
		{"PUT subscriptions/dlq", `{"stream":"in"}`, invalid, "reserved"},
		{"PUT subscriptions/x", `{"stream":"in","type":"event_store","enable_dlq":false}`, invalid, "enable_dlq is not an option"},
		{"PUT subscriptions/x", `{"stream":"in","type":"queue"}`, invalid, "want stream, event_store or push"},
		{"PUT subscriptions/x", `{"stream":"in","type":"push"}`, invalid, "destination is required"},
		{"PUT subscriptions/x", `{"stream":"in","destination":"none"}`, "DESTINATION_NOT_FOUND", `"none"`},
		{"PUT subscriptions/x", `{"stream":"in","retry_delay_seconds":"NaN"}`, invalid, "retry_delay_seconds"},
		{"PUT subscriptions/x", `{"stream":"in","event_types":["a*b"]}`, invalid, "event_types[0]"},
		{"PUT subscriptions/x", `{"stream":"in","start":"2200-01-01T00:00:00Z"}`, invalid, "future"},
		{"PUT subscriptions/x", `{"stream":"in","dead_letter":{"export":{"stream":"in"}}}`, "CYCLE", `stream "in"`},
		{"PUT subscriptions/in", `{"stream":"in","type":"event_store"}`, invalid, "type is fixed"},
		{"POST subscriptions/none:read", `{}`, "SUBSCRIPTION_NOT_FOUND", `"none"`},
		{"POST subscriptions/in:read", `{"count":1001}`, invalid, "count is 1001, want 1 to 1000"},
		{"POST subscriptions/in:commit", `{}`, invalid, "needs type event_store"},
		{"POST subscriptions/in:ack", `{}`, invalid, "receipts"},
		{"GET deadLetters?subscription=in&stream=in", "", invalid, "exclude"},
		{"POST operations", `{"operation_id":"a","reason":"r","seek":{"subscription":"in","to":"0-3"}}`, "OFFSET_OUT_OF_RANGE", "0-1 to 0-2"},
		{"POST operations", `{"operation_id":"a","reason":"r","purge":{"filter":{"subscription":"none"}}}`, "SUBSCRIPTION_NOT_FOUND", "none"},
		{"POST operations", `{"operation_id":"a","reason":"r","close_lane":{"destination":"in:in"}}`, invalid, "delete the subscription"},
	} {
		s.refused(c[0], c[1], c[2], c[3])
	}
	d := s.take("in", 1)[0]
	forged, err := command.ParseReceipt(d.Receipt)
	s.must(err)
	forged.Token[0]++
	s.equal("foreign", s.settle("in2:ack", "", d), "INVALID_RECEIPT")
	s.equal("forged", s.settle("in:ack", "", &sealanev1.Delivery{Receipt: forged.String()}, &sealanev1.Delivery{Receipt: "x"}, d), "INVALID_RECEIPT ok")
}

func retentionRules(s *streamer) {
	length := func(name string, want uint64) {
		s.t.Helper()
		s.until(fmt.Sprint("length ", want, " of ", name), func() bool { return s.stream(name).GetLength() == want })
	}
	for _, name := range []string{"history", "capped", "shared"} {
		s.put("streams/"+name, `{"retention_maxlen":5,"max_bytes":100}`)
		s.put("subscriptions/"+name, `{"stream":"`+name+`","lease":"10m"}`)
	}
	s.put("subscriptions/historian", `{"stream":"history","type":"event_store"}`)
	s.put("subscriptions/parked", `{"stream":"shared"}`)
	s.fill("history", 20)
	s.settle("history:ack", "", s.take("history", 20)...)

	s.publish("capped", "first", "Idempotency-Key", "k")
	s.fill("capped", 19)
	length("capped", 5)
	s.equal("dropped", s.stream("capped").GetDroppedUnread(), 15)
	s.equal("the group goes on", s.take("capped", 1)[0].EntryId, "0-16")
	s.equal("a key outlives its entry", s.publish("capped", "first", "Idempotency-Key", "k").EntryId, "0-1")

	s.fill("shared", 20)
	s.settle("shared:ack", "", s.take("shared", 20)...)
	s.refused("POST streams/shared/entries", strings.Repeat("x", 90), "STREAM_FULL", `"parked" holds`)
	s.settle("parked:ack", "", slices.Delete(s.take("parked", 8), 3, 4)...)
	length("shared", 17)
	s.equal("holder", []any{s.stream("shared").PartitionStatus[0].HeldBy, s.subscription("parked").HoldsRetention}, "[parked true]")
	s.refused("DELETE subscriptions/shared", "", "SUBSCRIPTION_IN_USE", `7 entries of partition 0 that "parked" has not read`)
	s.refused("GET streams/capped/entries/0-1", "", "OFFSET_OUT_OF_RANGE", "kept is 16")
	s.complete("DELETE subscriptions/parked?force=true", "")
	s.refused("POST operations", `{"operation_id":"gone","reason":"x","replay":{"filter":{"subscription":"parked"}}}`, "SUBSCRIPTION_NOT_FOUND", "parked")
	s.equal("with an event_store subscription", s.stream("history").GetLength(), 20)
	s.equal("it holds retention", s.subscription("historian").HoldsRetention, true)
	s.put("streams/history", `{"retention_maxlen":0}`)
	s.until("nothing to hold", func() bool { return !s.subscription("historian").HoldsRetention })
}

func profileOnSharedHistory(s *streamer) {
	s.put("streams/kept", `{}`)
	s.fill("kept", 1010)
	s.put("subscriptions/kept", `{"stream":"kept","start":"end"}`)
	warnings := s.put("subscriptions/peek", `{"stream":"kept","start":"end","profile":"debug"}`)
	s.equal("warned", strings.Contains(warnings, "turns on retention"), true)
	p := s.stream("kept").PartitionStatus[0]
	s.equal("the cap is on, and waits for further subscriptions", []uint64{p.RetentionMaxlen, p.First}, "[1000 1]")

	s.refused("POST destinations/kept/messages", "x", "DESTINATION_NOT_FOUND", "a stream has that name")
	s.refused("POST operations", `{"operation_id":"peek","reason":"x","pause_lane":{"destination":"peek"}}`, "DESTINATION_NOT_FOUND", "kept:peek")
	s.put("subscriptions/kept-view", `{"stream":"kept","type":"event_store"}`)
	s.put("subscriptions/kept-view", `{"stream":"kept","lease":"1m"}`)
	s.equal("a type that is left out", s.subscription("kept-view").Type, "event_store")
}

func streamDeletion(s *streamer) {
	create := func() {
		s.put("streams/temp", `{}`)
		s.put("subscriptions/temp", `{"stream":"temp","lease":"10m"}`)
	}
	create()
	s.publish("temp", "old", "Idempotency-Key", "k")
	old := s.take("temp", 1)[0]
	s.refused("DELETE subscriptions/temp", "", "SUBSCRIPTION_IN_USE", "1 pending")
	s.refused("DELETE streams/temp", "", "STREAM_IN_USE", `subscription "temp"`)
	s.complete("DELETE streams/temp?force=true&operation_id=drop-temp", "")
	s.equal("what was leased", s.message(old.MessageId).State, "DEAD_LETTERED")
	s.refused("GET subscriptions/temp", "", "SUBSCRIPTION_NOT_FOUND", "temp")

	create()
	s.complete("DELETE streams/temp?force=true&operation_id=drop-temp", "") // the repeated operation refers to the old stream
	s.equal("an old key", s.publish("temp", "new", "Idempotency-Key", "k").EntryId, "0-1")
	s.equal("an old receipt", s.settle("temp:ack", "", old), "INVALID_RECEIPT")
	s.equal("old dead letters", len(s.deadLetters("subscription=temp")), 0)
	s.settle("temp:ack", "", s.take("temp", 1)...)
	s.complete("DELETE subscriptions/temp", "")
	s.complete("DELETE streams/temp", "")
}

func TestStreamsStayInTheirNamespace(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		n := startSecured(t)
		ours, theirs := &streamer{t: t, nodes: []*bench{n.as(t, "all")}}, &streamer{t: t, nodes: []*bench{n.as(t, "foreign")}}
		ours.put("streams/orders", `{}`)
		ours.put("subscriptions/workers", `{"stream":"orders"}`)
		ours.publish("orders", "secret")
		theirs.refused("GET streams/orders/entries", "", "STREAM_NOT_FOUND", "orders")
		theirs.refused("POST subscriptions/workers:read", "{}", "SUBSCRIPTION_NOT_FOUND", "workers")
		theirs.equal("listed", len(rest(theirs, &sealanev1.ListStreamsResponse{}, "GET streams", "").Streams), 0)
		theirs.put("streams/orders", `{}`)
		theirs.put("subscriptions/workers", `{"stream":"orders"}`)
		theirs.empty("workers")
		theirs.equal("our receipt", theirs.settle("workers:ack", "", ours.take("workers", 1)...), "INVALID_RECEIPT")
	})
}
