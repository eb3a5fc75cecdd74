package node

import (
	"fmt"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/test/support/testscale"
)

// The cluster has four nodes, so each shard has one without a replica.
func TestEvents(t *testing.T) {
	testscale.Check(t)
	t.Parallel()
	runScenarios(t, 4, map[string]func(*streamer){
		"one ID": oneEventID, "probe": probeByEventID, "ticket": supportTicket, "reused name": eventsOfAReusedName,
		"direct": directEvents, "messages": newestMessages, "entries": newestEntries, "declared": declaredTypes,
		"bad input": badEventInput, "headers": headersOnJSONRoutes, "envelope": envelopeOnRawRoutes, "retry": holdDuringARetry,
		"both handlers":  singleItemsMatchTheGateway,
		"all namespaces": overviewOfAllNamespaces, "expired": expiredAreCounted,
	})
}

// eventEndpoint makes a destination with webhook_id: event, and its subscription.
func (s *streamer) eventEndpoint(name, url, stream string) {
	s.t.Helper()
	s.put("destinations/"+name, fmt.Sprintf(`{"http":{"url":%q,"webhook_id":"event"}}`, url))
	s.put("subscriptions/"+name, fmt.Sprintf(`{"stream":%q,"destination":%q}`, stream, name))
}

// listed reads all pages of messages.
func (s *streamer) listed(query string) (rows []*sealanev1.MessageSummary) {
	s.t.Helper()
	for token := ""; ; {
		page := rest(s, &sealanev1.ListMessagesResponse{}, "GET messages?consistency=linearizable&"+query+"&page_token="+token, "")
		if rows, token = append(rows, page.Messages...), page.NextPageToken; token == "" {
			return rows
		}
	}
}

// browsed reads all pages of entries.
func (s *streamer) browsed(stream, query string) (entries []*sealanev1.Entry) {
	s.t.Helper()
	for token := ""; ; {
		page := rest(s, &sealanev1.ListEntriesResponse{}, "GET streams/"+stream+"/entries?"+query+"&page_token="+token, "")
		if entries, token = append(entries, page.Entries...), page.NextPageToken; token == "" {
			return entries
		}
	}
}

func column[T, V any](rows []T, of func(T) V) (out []V) {
	for _, row := range rows {
		out = append(out, of(row))
	}
	return out
}

func destinationsOf(rows []*sealanev1.MessageSummary) []string {
	return slices.Sorted(slices.Values(column(rows, (*sealanev1.MessageSummary).GetDestination)))
}

func oneEventID(s *streamer) {
	r := newReceiver(s.t)
	s.put("streams/paid", `{}`)
	s.eventEndpoint("paid-a", r.URL+"/a", "paid")
	s.eventEndpoint("paid-b", r.URL+"/refuse", "paid")
	s.put("subscriptions/paid-group", `{"stream":"paid"}`)
	s.put("subscriptions/paid-store", `{"stream":"paid","type":"event_store"}`)
	header := []string{"Idempotency-Key", "inv-1", "Sealane-Event-Type", "invoice.paid"}
	id := s.publish("paid", "x", header...).EventId
	if !strings.HasPrefix(id, "evt_") || len(id) != 44 {
		s.t.Fatalf("event ID %q", id)
	}
	for range s.nodes {
		again := s.publish("paid", "x", header...)
		s.equal("a repeated publish", []any{again.Deduplicated, again.EventId}, []any{true, id})
	}
	s.equal("of the entry", s.browsed("paid", "")[0].EventId, id)
	s.equal("of a lease", s.take("paid-group", 1)[0].EventId, id)
	s.equal("in an event store", s.take("paid-store", 1)[0].EventId, id)
	s.until("a dead letter", func() bool { return len(s.deadLetters("destination=paid-b")) == 1 })
	dead := s.deadLetters("destination=paid-b")[0]
	m := s.message(dead.MessageId)
	s.equal("of the message", []string{dead.EventId, m.EventId, m.ReceiverKey.Value}, []string{id, id, id})

	s.operate(`"replay":{"message_ids":["` + m.Id + `"]}`)
	s.caughtUp("paid-a")
	s.operate(`"seek":{"subscription":"paid-a","to":"beginning"}`)
	s.until("two deliveries, a replay and a seek", func() bool { return len(r.requests()) == 4 })
	for _, got := range r.requests() {
		s.equal("at the receiver", []string{got.id, got.header.Get("Sealane-Attr-Event-Type")}, []string{id, "invoice.paid"})
	}
	s.equal("messages", destinationsOf(s.listed("page_size=1&event_id="+id)), "[paid-a paid-a paid-b paid:paid-group]")
	s.equal("of one destination", destinationsOf(s.listed("destination=paid-b&event_id="+id)), "[paid-b]")
	s.equal("of a group", destinationsOf(s.listed("subscription=paid-group")), "[paid:paid-group]")
	s.submitTo("paid-a", "")
	s.equal("of a push subscription", destinationsOf(s.listed("subscription=paid-a")), "[paid-a paid-a]")
}

func (s *streamer) submitTo(destination, payload string, header ...string) *sealanev1.SubmitResponse {
	s.t.Helper()
	return rest(s, &sealanev1.SubmitResponse{}, "POST destinations/"+destination+"/messages", payload, header...)
}

func probeByEventID(s *streamer) {
	l := newLedger(s.t)
	l.set(func(l *ledger) { l.keeps = true })
	s.put("streams/asked", `{}`)
	s.put("destinations/asked", fmt.Sprintf(`{"http":{"url":%q,"webhook_id":"event"},
		"uncertainty":{"probe":{"url":"%s/has/{webhook_id}","found":[200],"absent":[404]}}}`, l.URL, l.URL))
	s.put("subscriptions/asked", `{"stream":"asked","destination":"asked"}`)
	id := s.publish("asked", "x").EventId
	s.until("the probe finds it", func() bool { return len(s.listed("state=DELIVERED&event_id="+id)) == 1 })
	s.equal("reason", s.listed("event_id=" + id)[0].Reason, sealanev1.TerminalReason_EVIDENCE)
}

// The messages of an event are found after its entry and its stream are gone.
func supportTicket(s *streamer) {
	r := newReceiver(s.t)
	s.put("streams/short", `{}`)
	s.put("streams/short-other", `{}`)
	endpoints := []string{"short-a", "short-b", "short-c", "short-d", "short-e"}
	for _, name := range endpoints {
		s.eventEndpoint(name, r.URL, "short")
	}
	s.eventEndpoint("short-other", r.URL, "short-other")
	header := []string{"Idempotency-Key", "ticket-7", "Sealane-Event-Type", "user.created"}
	id := s.publish("short", "x", header...).EventId
	s.publish("short", "y")
	s.publish("short-other", "z")
	s.until("deliveries", func() bool { return len(r.requests()) == 11 })
	s.equal("the entry", string(rest(s, &sealanev1.GetEntryResponse{}, "GET streams/short/entries/"+id, "").Entry.Payload), "x")
	s.refused("GET streams/short-other/entries/"+id, "", "OFFSET_OUT_OF_RANGE", `is no event of stream "short-other"`)
	s.refused("GET messages/"+id, "", "INVALID_REQUEST", "list them by event_id")
	s.equal("the key is not the destination's", s.submitTo("short-a", "", "Idempotency-Key", "ticket-7").Deduplicated, false)

	s.put("streams/short?force=true", `{"retention_max_age":"1s"}`)
	s.until("trimming", func() bool { return s.stream("short").GetLength() == 0 })
	s.equal("a repeated publish", s.publish("short", "x", header...).EventId, id)
	s.equal("messages of the entry", len(rest(s, &sealanev1.GetEntryResponse{}, "GET streams/short/entries/"+id, "").Messages), 5)
	s.complete("DELETE streams/short?force=true&reason=test", "")
	for _, query := range []string{"event_id=" + id, "idempotency_key=ticket-7&event_type=user.*"} {
		for _, options := range []string{"", "&page_size=2", "&page_size=1&newest_first=true"} {
			rows := s.listed(query + options)
			s.equal(query+options, destinationsOf(rows), endpoints)
			for _, row := range rows {
				s.equal("row", []string{row.EventId, row.EventType, row.IdempotencyKey, row.Subscription},
					[]string{id, "user.created", "ticket-7", row.Destination})
			}
		}
	}
	s.equal("with the direct submit", len(s.listed("idempotency_key=ticket-7&destination=short-a&newest_first=true&page_size=1")), 2)
}

func eventsOfAReusedName(s *streamer) {
	s.put("streams/again", `{}`)
	first := s.publish("again", "x")
	s.complete("DELETE streams/again?reason=test&force=true", "")
	s.put("streams/again", `{}`)
	second := s.publish("again", "x")
	s.equal("entry ID, and whether the event ID is the same", []any{second.EntryId, second.EventId == first.EventId}, []any{first.EntryId, false})
	s.refused("GET streams/again/entries/"+first.EventId, "", "OFFSET_OUT_OF_RANGE", "")
}

func directEvents(s *streamer) {
	r := newReceiver(s.t)
	s.put("destinations/direct", fmt.Sprintf(`{"http":{"url":%q,"webhook_id":"event"}}`, r.URL))
	id := s.submitTo("direct", "x", "Sealane-Event-Type", "ping", "Idempotency-Key", "k").MessageId
	s.until("the delivery", func() bool { return len(r.requests()) == 1 })
	got := r.requests()[0]
	s.equal("at the receiver", []string{got.id, got.header.Get("Sealane-Attr-Event-Type")}, []string{id, "ping"})
	s.equal("found", column(s.listed("event_id="+id), (*sealanev1.MessageSummary).GetEventType), "[ping]")
	s.equal("in another destination", len(s.listed("destination=paid-a&event_id="+id)), 0)
	s.refused("POST destinations/direct/messages", "x", "IDEMPOTENCY_CONFLICT", "", "Sealane-Event-Type", "pong", "Idempotency-Key", "k")
	s.refused("POST messages", `{"destination":"direct","event_type":"a","attributes":{"event-type":"b"}}`, "INVALID_REQUEST", "which carries it")
	s.refused("POST messages", `{"destination":"direct","event_type":"a b"}`, "INVALID_REQUEST", "event_type")
}

func everyThird(i int, m *sealanev1.PublishRequest) {
	if m.EventType = "order.placed"; i%3 == 0 {
		m.EventType = "refund.made"
	}
}

func newestMessages(s *streamer) {
	r := newReceiver(s.t)
	s.put("streams/many", `{}`)
	s.push("many", r.URL, `"lane":{"spread":4},`, `"stream":"many"`)
	s.fill("many", 60, everyThird)
	s.until("deliveries", func() bool { return len(s.listed("destination=many&state=DELIVERED")) == 60 })
	cut := s.submitTo("many", "", "Sealane-Event-Type", "refund.late", "Sealane-Deliver-At", time.Now().Add(time.Hour).Format(time.RFC3339))
	at := url.QueryEscape(s.message(cut.MessageId).AcceptedAt.AsTime().Format(time.RFC3339Nano))
	for query, want := range map[string]int{
		"": 61, "&event_type=refund.*": 21, "&event_type=refund.made&state=DELIVERED": 20, "&event_type=refund": 0,
		"&accepted_after=" + at: 1, "&event_type=refund.*&accepted_before=" + at: 20,
	} {
		ids := func(options string) []string {
			return column(s.listed("destination=many"+query+options), (*sealanev1.MessageSummary).GetId)
		}
		whole := ids("&newest_first=true")
		s.equal(query+" in pages", ids("&newest_first=true&page_size=7"), whole)
		s.equal(query+" lane by lane", slices.Sorted(slices.Values(ids(""))), slices.Sorted(slices.Values(whole)))
		s.equal(query, len(whole), want)
	}
	rows := s.listed("destination=many&newest_first=true")
	times := column(rows, func(m *sealanev1.MessageSummary) int64 { return -m.AcceptedAt.AsTime().UnixMilli() })
	s.equal("newest first", []any{rows[0].Id, slices.IsSorted(times[1:])}, []any{cut.MessageId, true})
}

func newestEntries(s *streamer) {
	s.put("streams/wide", `{"partitions":4}`)
	s.fill("wide", 60, everyThird, func(i int, m *sealanev1.PublishRequest) { m.Payload = []byte(strings.Repeat("x", i*100)) })
	last := s.publish("wide", "last", "Idempotency-Key", "the-last")
	all := s.browsed("wide", "all_partitions=true")
	s.equal("oldest first", slices.IsSorted(column(all, func(e *sealanev1.Entry) int64 { return e.PublishedAt.AsTime().UnixNano() })), true)
	size := 0
	for _, e := range all {
		size += len(e.Payload)
	}
	s.equal("all", []any{len(all), all[60].EventId, size}, []any{61, last.EventId, 177_004})
	at := url.QueryEscape(all[60].PublishedAt.AsTime().Format(time.RFC3339Nano))
	for query, keep := range map[string]func(*sealanev1.Entry) bool{
		"all_partitions=true": func(*sealanev1.Entry) bool { return true },
		"partition=2":         func(e *sealanev1.Entry) bool { return strings.HasPrefix(e.EntryId, "2-") },
		"all_partitions=true&event_type=refund.*":      func(e *sealanev1.Entry) bool { return e.EventType == "refund.made" },
		"all_partitions=true&idempotency_key=the-last": func(e *sealanev1.Entry) bool { return e == all[60] },
		"all_partitions=true&published_after=" + at:    func(e *sealanev1.Entry) bool { return e == all[60] },
		"all_partitions=true&published_before=" + at:   func(e *sealanev1.Entry) bool { return e != all[60] },
	} {
		kept := slices.DeleteFunc(slices.Clone(all), func(e *sealanev1.Entry) bool { return !keep(e) })
		want := column(kept, (*sealanev1.Entry).GetEventId)
		s.equal(query, column(s.browsed("wide", query+"&page_size=7"), (*sealanev1.Entry).GetEventId), want)
		slices.Reverse(want)
		s.equal(query+" newest first", column(s.browsed("wide", query+"&page_size=7&newest_first=true"), (*sealanev1.Entry).GetEventId), want)
	}
	s.equal("without payload", len(s.browsed("wide", "all_partitions=true&newest_first=true&omit_payload=true")[0].Payload), 0)
}

func declaredTypes(s *streamer) {
	s.put("streams/typed", `{"event_types":[{"name":"invoice.paid","description":" An invoice was paid. "},{"name":"ping"}]}`)
	types := column(s.stream("typed").EventTypes, func(t *sealanev1.EventType) string { return t.Name + "=" + t.Description })
	s.equal("declared", types, "[invoice.paid=An invoice was paid. ping=]")
	s.publish("typed", "x", "Sealane-Event-Type", "not.declared")
	for list, words := range map[string]string{
		`{"name":"a"},{"name":"a"}`: "declared twice", `{"description":"x"}`: "event_types[0].name", `{"name":"a.*"}`: "without spaces",
		`{"name":"a","description":"x\u001b"}`: "one line", strings.Repeat(`{},`, 256) + `{}`: "the limit is 256",
	} {
		s.refused("PUT streams/typed", `{"event_types":[`+list+`]}`, "INVALID_REQUEST", words)
	}
}

func badEventInput(s *streamer) {
	s.put("streams/strict", `{"partitions":2}`)
	for call, words := range map[string]string{
		"messages?event_id=0-17":                                 "want evt_",
		"messages?event_type=a*b":                                "such as order.*",
		"streams/strict/entries/evt_1":                           "want evt_",
		"streams/strict/entries?newest_first=true&after=1":       "excludes after",
		"streams/strict/entries?all_partitions=true&partition=1": "excludes partition",
	} {
		s.refused("GET "+call, "", "INVALID_REQUEST", words)
	}
	s.refused("GET messages?subscription=nobody", "", "SUBSCRIPTION_NOT_FOUND", "")
	s.equal("an unknown event", len(s.listed("event_id=evt_"+strings.Repeat("z", 40))), 0)
}

// A key that waits for its own retry is not waiting for its turn.
func holdDuringARetry(s *streamer) {
	s.put("streams/held", `{}`)
	s.put("subscriptions/held", `{"stream":"held"}`)
	s.publish("held", "x", "Sealane-Ordering-Key", "k")
	s.settle("held:nack", `"delay":"3600s",`, s.take("held", 1)...)
	l := rest(s, &sealanev1.ListLanesResponse{}, "GET lanes?consistency=linearizable&destination=held:held", "").Lanes[0]
	s.equal("hold", []any{l.Hold, l.OldestDueAt != nil}, "[NOTHING_DUE true]")
}
