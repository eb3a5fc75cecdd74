package node

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sealane/sealane/test/support/testnode"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

func headersOnJSONRoutes(s *streamer) {
	s.put("destinations/json", fmt.Sprintf(`{"http":{"url":%q}}`, newReceiver(s.t).URL))
	s.put("streams/json", `{}`)
	for range 3 {
		key := []string{"Idempotency-Key", "once"}
		rest(s, &sealanev1.SubmitResponse{}, "POST messages", `{"destination":"json"}`, key...)
		rest(s, &sealanev1.PublishResponse{}, "POST entries", `{"stream":"json"}`, key...)
		submitted := rest(s, &sealanev1.SubmitBatchResponse{}, "POST messages:batch",
			`{"messages":[{"destination":"json"},{"destination":"json","idempotency_key":"own"},{"destination":"json"},{}]}`, key...).Results
		s.equal("warnings", []any{submitted[0].GetSubmitted().Warnings, submitted[1].GetSubmitted().Warnings},
			"[[] [idempotency_key is in the body, so the header Idempotency-Key was not used]]")
		rest(s, &sealanev1.PublishBatchResponse{}, "POST entries:batch", `{"entries":[{"stream":"json"},{"stream":"json"}]}`, key...)
	}
	keys := map[string]int{}
	for _, m := range s.listed("destination=json") {
		keys[m.IdempotencyKey]++
	}
	s.equal("messages", keys, "map[once:1 once:0:1 once:2:1 own:1]")
	s.equal("entries", column(s.browsed("json", ""), (*sealanev1.Entry).GetIdempotencyKey), "[once once:0 once:1]")

	later := time.Now().Add(time.Hour).UTC().Truncate(time.Second)
	both := []string{"Sealane-Ordering-Key", "k", "Sealane-Event-Type", "ping", "Sealane-Attr-Who", "ada"}
	m := s.message(rest(s, &sealanev1.SubmitResponse{}, "POST messages", `{"destination":"json","attributes":{"why":"test"}}`, append(both,
		"Sealane-Deliver-At", later.Format(time.RFC3339), "Sealane-Expire-At", later.Add(time.Hour).Format(time.RFC3339))...).MessageId)
	s.equal("message", []any{m.OrderingKey, m.Attributes, m.DeliverAt.AsTime(), m.ExpireAt.AsTime()},
		[]any{"k", "map[event-type:ping who:ada why:test]", later, later.Add(time.Hour)})
	id := rest(s, &sealanev1.PublishResponse{}, "POST entries", `{"stream":"json"}`, append(both, "Sealane-Origin-Stream", "shop")...).EventId
	e := rest(s, &sealanev1.GetEntryResponse{}, "GET streams/json/entries/"+id, "").Entry
	expect(s, "ordering key", e.OrderingKey, "k")
	expect(s, "event type", e.EventType, "ping")
	expect(s, "attributes", e.Attributes, map[string]string{"who": "ada"})
	expect(s, "origin", e.OriginStream, "shop")

	s.refused("POST entries", `{"stream":"json"}`, "SUBMIT_BY_PASSED", "", "Sealane-Submit-By", "2020-01-01T00:00:00Z")
	s.refused("POST messages", `{"destination":"json"}`, "INVALID_REQUEST", "not a header of this call", "Sealane-Origin-Stream", "shop")
	s.refused("POST messages", `{"destination":"json"}`, "INVALID_REQUEST", "Sealane-Deliver-At", "Sealane-Deliver-At", "soon")
	s.refused("POST entries:batch", `{"entries":[{"stream":"json"}]}`, "INVALID_REQUEST", "in a batch is 251", "Idempotency-Key", strings.Repeat("k", 252))
}

func envelopeOnRawRoutes(s *streamer) {
	s.put("streams/raw", `{}`)
	s.put("destinations/raw", fmt.Sprintf(`{"http":{"url":%q}}`, newReceiver(s.t).URL))
	const envelope = `{"stream": "raw", "payload": "eA=="}`
	s.equal("warning", s.publish("raw", envelope).Warnings,
		"[payload looks like a request for POST /v1/entries, but this route stored the whole body as the payload]")
	s.equal("stored", string(s.browsed("raw", "")[0].Payload), envelope)
	s.equal("of a submit", len(s.submitTo("raw", `{"destination":"raw","payload":"eA=="}`).Warnings), 1)
	s.equal("of the sender's own JSON", len(s.publish("raw", `{"payload":{},"user":"ada"}`).Warnings), 0)
}

// viaGateway is a header that has no effect on these calls, except that grpc-gateway handles them.
var viaGateway = []string{"Grpc-Timeout", "1H"}

// The JSON routes for one item have a handler of their own, which a client must not be able to tell from grpc-gateway.
func singleItemsMatchTheGateway(s *streamer) {
	s.put("destinations/one", fmt.Sprintf(`{"http":{"url":%q}}`, newReceiver(s.t).URL))
	s.put("streams/one", `{}`)
	respond := func(path, body string, header ...string) string {
		req, err := http.NewRequestWithContext(s.t.Context(), http.MethodPost, s.nodes[0].url+path, strings.NewReader(body))
		s.must(err)
		for pair := range slices.Chunk(header, 2) {
			req.Header.Add(pair[0], pair[1])
		}
		resp, err := s.nodes[0].http.Do(req)
		s.must(err)
		defer resp.Body.Close()
		raw, err := io.ReadAll(resp.Body)
		s.must(err)
		var compact bytes.Buffer // protojson varies its spaces on purpose
		s.must(json.Compact(&compact, raw))
		resp.Header.Del("Content-Length")
		resp.Header.Del("Date") // a second may pass between two calls
		// A repeated submit returns the message's state, which may advance between two calls.
		settled := strings.NewReplacer(`"SCHEDULED"`, `"DELIVERED"`, `"IN_FLIGHT"`, `"DELIVERED"`)
		return settled.Replace(fmt.Sprint(resp.StatusCode, resp.Header, &compact))
	}
	large := base64.StdEncoding.EncodeToString(make([]byte, 2<<20))
	for path, field := range map[string]string{"/v1/messages": "destination", "/v1/entries": "stream"} {
		for i, c := range []struct {
			body   string
			header []string
		}{
			{body: `{"%s":"one","payload":"eA=="}`},
			{body: `{"%s":"one","idempotency_key":"both"}`},
			{body: `{"%s":"one"} trailing`},
			{body: `{"%s":"none"}`},
			{body: `{"%s":"one","payload":"*"}`},
			{body: `{"%s":"one","payload":"` + large + `"}`},
			{body: `{"%s":"one","payload":"` + strings.Repeat(large, 8) + `"}`},
			{body: `{"%s":"one","unknown":1}`},
			{body: `{"%s":1}`},
			{body: `{"%s"`},
			{body: `["%s"]`},
			{body: `%.0s`},
			{`{"%s":"one"}`, []string{"Content-Type", "text/plain"}},
			{`{"%s":"one"}`, []string{"Content-Type", "application/x-www-form-urlencoded"}},
			{`{"%s":"one"}`, []string{"Accept", "text/html", "Traceparent", goodTrace}},
			{`{"%s":"one"}`, []string{"Sealane-Namespace", "none"}},
			{`{"%s":"one"}`, []string{"Sealane-Submit-By", "yesterday"}},
			{`{"%s":"one"}`, []string{"Sealane-Unknown", "x"}},
		} {
			body, header := fmt.Sprintf(c.body, field), append(c.header, "Idempotency-Key", fmt.Sprint("case ", i))
			respond(path, body, header...) // so that both of the next calls are repeats
			s.equal(fmt.Sprintf("%s, case %d", path, i), respond(path, body, header...), respond(path, body, append(header, viaGateway...)...))
		}
	}
}

func TestMistypedHeaderOnTheJSONRoutes(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		s := newStreamer(t, t.StartNode())
		s.put("streams/events", `{}`)
		s.put("destinations/hook", `{"http": {"url": "http://127.0.0.1:1/"}}`)
		for path, body := range map[string]string{
			"/v1/messages":       `{"destination": "hook"}`,
			"/v1/messages:batch": `{"messages": [{"destination": "hook"}]}`,
			"/v1/entries":        `{"stream": "events"}`,
		} {
			code, answer := s.node().raw(t, "POST", path, strings.NewReader(body), "Sealane-Deliver-Att", "2027-06-01T00:00:00Z")
			if code != 200 || !strings.Contains(string(answer), "Sealane-Deliver-Att is not a header") {
				t.Errorf("%s: %d %s", path, code, answer)
			}
		}
	})
}
