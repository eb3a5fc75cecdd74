package node

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing/synctest"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/test/support/testreceiver"
)

func platformTestEvents(c *platformCase) {
	u := c.customer
	c.define(catalogBody + `, "endpoint_defaults": {"http": {"signing": {"standard_webhooks": {"header_prefix": "acme"}}}}`)
	var sent atomic.Pointer[http.Header]
	echo := c.t.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		sent.Store(new(r.Header.Clone()))
		w.Header().Set("Set-Cookie", "session=1")
		w.Header().Set("X-Seen", r.Header.Get("X-Key"))
		fmt.Fprint(w, "thanks for ", r.Header.Get("X-Key"))
	}))
	c.admin.put("destinations/hook", `{"subscribe": {"stream": "events"},
		"http": {"url": "`+echo.URL+`", "headers": {"X-Plain": "1"}, "secret_headers": {"X-Key": {"value": "platform-secret"}}}}`)
	test := func(eventType string) *sealanev1.Message {
		rest(u, &sealanev1.SubmitResponse{}, "POST messages", `{"destination": "hook", "event_type": "`+eventType+`"}`)
		call := "GET messages/" + u.newestMessage("hook", "DELIVERED") + "?include_payload=true&include_request_headers=true"
		if text := u.text(call); strings.Contains(text, "platform-secret") || strings.Contains(text, "session=1") {
			c.t.Errorf("the customer is shown a secret: %s", text)
		}
		return rest(u, &sealanev1.GetMessageResponse{}, call, "").Message
	}
	u.equal("without a type", string(test("").Payload), `{"type":"webhook.test","data":{}}`)
	u.equal("without an example", string(test("user.created").Payload), `{"type":"user.created","data":{}}`)
	u.refused("POST messages", `{"destination": "hook", "event_type": "my.own"}`, "INVALID_REQUEST", "not in the catalog")
	m := test("invoice.paid")
	u.equal("the example", string(m.Payload), `{"z":12345678901234567891,"a":[true,null,"<é>"]}`)
	a := m.Generations[0].Attempts[0]
	u.contains("the response", a.Outcome.Evidence.ResponseBody, "thanks for ")
	u.contains("its headers", a.Outcome.Evidence.Details["Content-Type"], "text/plain")

	var want []string
	for name, values := range *sent.Load() {
		if name == "X-Key" || strings.HasSuffix(name, "-Signature") || strings.HasSuffix(name, "-Timestamp") {
			values[0] = "(not shown)"
		}
		if name != "Content-Length" {
			want = append(want, name+": "+values[0])
		}
	}
	slices.Sort(want)
	var shown []string
	for _, line := range a.RequestHeaders {
		name, value, _ := strings.Cut(line, ":")
		shown = append(shown, http.CanonicalHeaderKey(name)+":"+value) // as the receiver's library does
	}
	u.equal("the request's headers", shown, want)

	c.admin.publish("events", "{}")
	synctest.Wait()
	time.Sleep(time.Second)
	event := c.admin.message(u.newestMessage("hook", "DELIVERED")).Generations[0].Attempts[0]
	expect(u, "the response to a real event", event.Outcome.Evidence.ResponseBody, "")
	expect(u, "its details", len(event.Outcome.Evidence.Details), 0)

	c.admin.operate(`"pause_lane": {"destination": "hook"}`)
	held := rest(u, &sealanev1.SubmitResponse{}, "POST messages", `{"destination": "hook"}`)
	sendNow := operationBody(`"recover": {"destination": "hook", "message_id": "` + held.MessageId + `"}`)
	rest(u, &sealanev1.Operation{}, "POST operations", sendNow)
	time.Sleep(time.Minute)
	u.equal("attempts under an operator's pause", len(c.admin.message(held.MessageId).Generations[0].Attempts), 0)
}

func platformEvents(c *platformCase) {
	u := c.customer
	for name, stream := range map[string]string{"a": "events", "b": "events", "hidden": "internal"} {
		c.admin.put("destinations/"+name, c.endpoint(stream, "/ok", ""))
	}
	var ids []string
	for i := range 4 {
		for _, stream := range []string{"events", "internal"} {
			ids = append(ids, c.admin.publish(stream, "{}", "Idempotency-Key", fmt.Sprint("key-", i), "Sealane-Event-Type", fmt.Sprint("t.", i%2)).EventId)
		}
	}
	u.until("all are delivered", func() bool { return len(c.receiver.requests()) == 12 })
	for query, want := range map[string]int{
		"": 8, "page_size=3": 8, "event_type=t.1": 4, "idempotency_key=key-2": 2, "event_id=" + ids[0]: 2, "event_id=" + ids[1]: 0,
	} {
		page := rest(u, &sealanev1.ListMessagesResponse{}, "GET messages?newest_first=true&"+query, "")
		rows := page.Messages
		for page.NextPageToken != "" {
			u.equal("a page that has a next one", len(page.Messages), 3)
			page = rest(u, &sealanev1.ListMessagesResponse{}, "GET messages?newest_first=true&"+query+"&page_token="+page.NextPageToken, "")
			rows = append(rows, page.Messages...)
		}
		u.equal("the rows of "+query, len(rows), want)
	}

	find := func(id string) string {
		found := rest(c.platform, &sealanev1.FindEventResponse{}, "GET events/"+id, "")
		return found.Namespace + " " + found.Stream
	}
	u.equal("found", []string{find(ids[1]), find(u.newestMessage("a", "DELIVERED"))}, []string{c.namespace + " internal", c.namespace + " "})
	c.platform.refused("GET events/evt_"+strings.Repeat("0", 40), "", "STREAM_NOT_FOUND", "no stream")
	c.admin.refused("GET events/"+ids[0], "", "ROLE_REQUIRED", "platform")
}

func platformSendNow(c *platformCase) {
	u := c.customer
	flaky := testreceiver.Start(c.t, testreceiver.Always(testreceiver.Down))
	for name, stream := range map[string]string{"hook": "events", "hidden": "internal"} {
		c.admin.put("destinations/"+name, endpointBody(flaky.URL, `"stream": "`+stream+`"`, `, "retry": {"schedule": ["1h"]}`))
	}
	var ids []string
	for _, to := range [][2]string{{"events", "hook"}, {"events", "hook"}, {"internal", "hidden"}} {
		c.admin.publish(to[0], "{}")
		time.Sleep(time.Second)
		ids = append(ids, c.admin.newestMessage(to[1], "RETRY_WAIT"))
	}
	flaky.SetScript(nil)
	u.refused("POST operations", operationBody(`"recover": {"destination": "hook", "message_id": "`+ids[2]+`"}`), "MESSAGE_NOT_FOUND", "")
	u.operate(`"recover": {"destination": "hook", "message_id": "` + ids[0] + `"}`)
	time.Sleep(time.Second)
	var states []string
	for _, id := range ids {
		m := c.admin.message(id)
		states = append(states, fmt.Sprint(m.State, "/", m.Generation))
	}
	u.equal("the states", states, "[DELIVERED/1 RETRY_WAIT/1 RETRY_WAIT/1]")
}

func platformPaused(c *platformCase) {
	u := c.customer
	var publishing atomic.Bool
	publishing.Store(true)
	done := make(chan struct{})
	go func() { // so that an event falls between any two steps of the creation
		defer close(done)
		for publishing.Load() {
			c.admin.publish("events", "{}")
		}
	}()
	made := rest(u, &sealanev1.ApplyDestinationResponse{}, "PUT destinations/hook?paused=true", c.endpoint("events", "/ok", ""))
	publishing.Store(false)
	<-done
	c.admin.publish("events", "last")
	time.Sleep(5 * time.Second)
	u.equal("sent while it is paused", len(c.receiver.requests()), 0)
	u.operate(`"resume_lane": {"destination": "hook"}`)
	c.receiver.wantSigned(c.t, "last", made.GeneratedSecret)

	rest(c.platform, &sealanev1.Namespace{}, "PATCH namespaces/"+c.namespace, `{"quota": {"subscriptions": 1}}`)
	u.refused("PUT destinations/second?paused=true", c.endpoint("events", "/second", ""), "QUOTA_EXCEEDED", "subscriptions")
	c.admin.refused("GET destinations/second", "", "DESTINATION_NOT_FOUND", "")
	rest(c.platform, &sealanev1.Namespace{}, "PATCH namespaces/"+c.namespace, `{"quota": {"subscriptions": 2}}`)
	u.put("destinations/second?paused=true", c.endpoint("events", "/second", ""))
}

func platformEarlier(c *platformCase) {
	u := c.customer
	since := func(ago time.Duration) string {
		return `"recover": {"destination": "hook", "include_skipped": true, "since": "` + time.Now().Add(-ago).Format(time.RFC3339) + `"}`
	}
	c.admin.fill("events", 7, func(_ int, m *sealanev1.PublishRequest) { m.EventType = "old" })
	time.Sleep(5 * time.Minute)
	for i := range 20 {
		c.admin.publish("events", fmt.Sprint(i), "Sealane-Event-Type", fmt.Sprint("t.", i%10), "Sealane-Ordering-Key", "k")
	}
	u.put("destinations/hook", endpointBody(c.receiver.URL+"/ok", `"stream": "events", "event_types": ["t.3"]`))
	c.admin.put("destinations/hidden", c.endpoint("internal", "/ok", ""))
	setQuota := func(quota string) {
		rest(c.platform, &sealanev1.Namespace{}, "PATCH namespaces/"+c.namespace, `{"quota": {`+quota+`}}`)
	}
	c.define("")
	c.platform.put("streams/alerts", `{"notifications": "cluster", "retention_maxlen": 100}`)
	setQuota(`"messages_per_second": 1, "stored_bytes": 1000`)
	u.refused("POST operations", operationBody(since(time.Minute)), "QUOTA_EXCEEDED", "stored_bytes")
	c.platform.awaitTold("alerts", "_namespace", "quota.exceeded")
	setQuota(`"stored_bytes": 10000000`)
	u.refused("POST operations", operationBody(`"seek": {"subscription": "hook", "to": "beginning"}`), "NOT_FOR_PORTAL", "seek")
	u.refused("POST operations", operationBody(strings.Replace(since(0), "hook", "hidden", 1)), "DESTINATION_NOT_FOUND", "hidden")
	request := operationBody(since(time.Minute))
	u.complete("POST operations", request)
	u.complete("POST operations", request) // as after a lost response
	u.arrives(c.receiver, "/ok", "3", "13")
	time.Sleep(20 * time.Second)
	u.operate(since(time.Minute))
}

func platformLinks(c *platformCase) {
	c.define(`"portal": {"name": "Acme", "origins": ["https://app.example.com"]}`)
	long := "https://app.example.com/?" + strings.Repeat("&", 999)
	u := c.linkOf(c.admin, `{"ttl": "60s", "theme": "Dark", "return_url": "`+long+`", "renew_url": "`+long+`"}`)
	page := rest(u, &sealanev1.GetPortalResponse{}, "GET portal", "")
	u.equal("the page", []any{page.Theme, page.ReturnUrl, page.Portal.Name, page.Portal.Origins}, []any{"dark", long, "Acme", "[]"})
	time.Sleep(2 * time.Minute)
	_, answer := u.node().call(c.t, "GET", "/v1/portal", "")
	u.contains("the refusal", fmt.Sprint(answer), "renew_url:"+long)
	for body, words := range map[string]string{
		`{"theme": "blue"}`: "light or dark", `{"return_url": "javascript:alert(1)"}`: "return_url", `{"renew_url": "/renew"}`: "renew_url",
		`{"renew_url": "` + long + `x"}`: "1024 bytes",
	} {
		c.admin.refused("POST portalLinks", body, "INVALID_REQUEST", words)
	}
}

func platformReveal(c *platformCase) {
	u := c.customer
	const reveal = "POST destinations/hook:revealSecret"
	made := u.putDestination("hook", c.endpoint("events", "/ok", ""))
	c.admin.putDestination("hidden", c.endpoint("internal", "/ok", ""))
	c.admin.putDestination("unsigned", `{"http": {"url": "`+c.receiver.URL+`"}}`)
	u.refused(reveal, "{}", "SECRET_HIDDEN", "")
	c.admin.refused(reveal, "{}", "SECRET_HIDDEN", "reveal_secrets")

	c.define(`"reveal_secrets": true`)
	for _, caller := range []*streamer{u, c.admin} {
		u.equal("the secret", rest(caller, &sealanev1.RevealSecretResponse{}, reveal, "{}").Secret, made.GeneratedSecret)
		u.equal("in another read", strings.Contains(caller.text("GET destinations/hook"), made.GeneratedSecret), false)
	}
	rotated := rest(u, &sealanev1.RotateSecretResponse{}, "POST destinations/hook:rotateSecret", `{"reason": "lost"}`)
	u.equal("after a rotation", rest(u, &sealanev1.RevealSecretResponse{}, reveal, "{}").Secret, rotated.GeneratedSecret)
	u.refused("POST destinations/hidden:revealSecret", "{}", "DESTINATION_NOT_FOUND", "")
	c.admin.refused("POST destinations/unsigned:revealSecret", "{}", "SECRET_HIDDEN", "not signed")
	operator := c.with(c.t, c.platform.newKey(c.namespace, "support", "reader operator").Text)
	operator.refused(reveal, "{}", "ROLE_REQUIRED", "")

	c.define("")
	u.refused(reveal, "{}", "SECRET_HIDDEN", "")
}

// platformSupport checks what a link learns of an event, and that the switch is the customer's.
func platformSupport(c *platformCase) {
	u := c.customer
	u.putDestination("hook", c.endpoint("events", "/ok", ""))
	c.admin.put("subscriptions/ours", `{"stream": "events"}`)
	c.admin.putDestination("hidden", c.endpoint("internal", "/ok", ""))
	c.admin.setOff("hook", true)
	c.admin.publish("events", "{}", "Idempotency-Key", "order-7")
	private := c.admin.publish("internal", "{}", "Idempotency-Key", "order-7")
	u.fatesAre("order-7", "hook:SWITCHED_OFF")
	u.equal("events", []int{len(u.traces("order-7")), len(u.traces(private.EventId)), len(c.admin.traces("order-7"))}, "[1 0 2]")

	u.putDestination("hook", c.endpoint("events", "/new", ""))
	rest(u, &sealanev1.RotateSecretResponse{}, "POST destinations/hook:rotateSecret", `{"reason": "routine"}`)
	c.define(`"endpoint_defaults": {"http": {"timeout": "7s"}}`)
	u.equal("endpoints with new defaults", c.rollOut(`"all_namespaces": true`).Progress.Applied, 2)
	u.fatesAre(c.admin.publish("events", "{}").EventId, "hook:SWITCHED_OFF")
	u.equal("after other changes", u.getDestination("hook").GetSwitchedOff(), true)
	u.setOff("hook", false)
	u.fatesAre(c.admin.publish("events", "{}").EventId, "hook:DELIVERED")
	u.setOff("hook", true)
	u.deleteDestination("hook")
}
