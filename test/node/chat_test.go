package node

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/sealane/sealane/test/support/testchat"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testreceiver"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// chatCatalog is the part of a platform's definition that gives invoice.paid a text.
func chatCatalog(text string) string {
	return fmt.Sprintf(`"event_types": [{"name": "invoice.paid", "text": %q, "example": {"number": 17, "by": "A & <B>"}},
		{"name": "order.placed", "example": {"id": 1}}]`, text)
}

func chatEndpoint(url, format, stream string) string {
	return fmt.Sprintf(`{"http": {"url": %q, "format": %q}, "subscribe": {"stream": %q}}`, url, format, stream)
}

func simulateChat(t *testing.T, run func(*testnode.T, *streamer)) {
	testnode.Simulate(t, func(t *testnode.T) {
		s := newStreamer(t, t.StartNode(t.WithClusterKey()))
		s.put("platform", "{"+chatCatalog("Invoice {{.number}} was paid.")+"}")
		s.put("streams/events", "{}")
		run(t, s)
	})
}

func (s *streamer) payInvoice(number int) *sealanev1.PublishResponse {
	return s.publish("events", fmt.Sprintf(`{"number": %d}`, number), "Sealane-Event-Type", "invoice.paid")
}

// Teams answers 202 beyond its rate and posts nothing, so only the default rate keeps a burst from being lost.
func TestChatGetsABurstAtItsRate(t *testing.T) {
	const events = 32
	simulateChat(t, func(t *testnode.T, s *streamer) {
		channels := map[string]*testchat.Channel{}
		for _, service := range testchat.Services {
			channels[service] = testchat.Start(t, service)
			s.put("destinations/"+service, chatEndpoint(channels[service].URL, service, "events"))
		}
		for i := range events {
			s.payInvoice(i)
		}
		pass(events * 12 * time.Second)
		for service, channel := range channels {
			expect(s, service+": messages", len(channel.Await(t, events)), events)
			expect(s, service+": refusals", len(channel.Refused()), 0)
			expect(s, service+": the first text", channel.Posts()[0].Text, "Invoice 0 was paid.")
		}
	})
}

func TestChatBeyondItsRateLosesNothing(t *testing.T) {
	const events = 12
	simulateChat(t, func(t *testnode.T, s *streamer) {
		for _, service := range []string{"slack", "discord"} {
			channel := testchat.Start(t, service)
			s.put("destinations/"+service, fmt.Sprintf(`{"http": {"url": %q, "format": %q}, "lane": {"rate_per_second": 100}}`,
				channel.URL, service))
			for i := range events {
				s.submitTo(service, fmt.Sprint("line ", i))
			}
			texts := map[string]bool{}
			for _, p := range channel.Await(t, events) {
				texts[p.Text] = true
			}
			expect(s, service+": different messages", len(texts), events)
			expect(s, service+": the first refusal", channel.Refused()[0], http.StatusTooManyRequests)
		}
	})
}

func TestDeletedDiscordWebhookIsGone(t *testing.T) {
	simulateChat(t, func(t *testnode.T, s *streamer) {
		deleted, next := testchat.Start(t, "discord"), testchat.Start(t, "discord")
		s.put("destinations/team", chatEndpoint(deleted.URL, "discord", "events"))
		deleted.Set(testchat.Deleted)
		s.payInvoice(1)
		s.laneBecomes("team", "gone", func(l *sealanev1.Lane) bool { return l.GetDisabled().GetCause().String() == "GONE" })
		s.payInvoice(2)
		pass(10 * time.Minute)
		expect(s, "requests to the deleted webhook", len(deleted.Refused()), 1)

		s.put("destinations/team", chatEndpoint(next.URL, "discord", "events"))
		s.operate(`"recover": {"destination": "team"}`)
		expect(s, "messages in the new channel", len(next.Await(t, 2)), 2)
	})
}

func TestChatSendsTheNewestTextAfterARestore(t *testing.T) {
	simulateChat(t, func(t *testnode.T, s *streamer) {
		channel := testchat.Start(t, "slack")
		s.put("destinations/team", fmt.Sprintf(`{"http": {"url": %q, "format": "Slack"}}`, channel.URL))
		s.operate(`"pause_lane": {"destination": "team"}`)
		id := s.submitTo("team", `{"number": 1}`, "Sealane-Event-Type", "invoice.paid").MessageId
		s.put("platform", "{"+chatCatalog("Paid: {{.number}}")+"}")

		s = s.backUpAndRestore()
		s.operate(`"resume_cluster": {}`)
		s.operate(`"resume_lane": {"destination": "team"}`)
		expect(s, "the text", channel.Await(t, 1)[0].Text, "Paid: 1")
		s.awaitState(id, "DELIVERED")
		m := rest(s, &sealanev1.GetMessageResponse{}, "GET messages/"+id+"?include_payload=true&include_request_headers=true", "").Message
		attempt := m.Generations[0].Attempts[0]
		expect(s, "the payload", string(m.Payload), `{"number": 1}`)
		s.equal("the evidence", attempt.Outcome.Evidence.Details, map[string]string{"text": "catalog", "platform_version": "2"})
		s.contains("the headers", strings.Join(attempt.RequestHeaders, "\n"), "Content-Type: application/json")
	})
}

func TestChatShowsNotificationsAndExports(t *testing.T) {
	simulateChat(t, func(t *testnode.T, s *streamer) {
		alerts, exports := testchat.Start(t, "slack"), testchat.Start(t, "discord")
		s.put("streams/alerts", `{"notifications": "cluster"}`)
		s.put("destinations/on-call", chatEndpoint(alerts.URL, "slack", "alerts"))
		s.put("destinations/failures", fmt.Sprintf(`{"http": {"url": %q, "format": "discord"}}`, exports.URL))
		refusing := testreceiver.Start(t, testreceiver.Always(http.StatusUnprocessableEntity))
		s.put("destinations/billing", fmt.Sprintf(`{"http": {"url": %q}, "dead_letter": {"export": {"destination": "failures"}}}`,
			refusing.URL))
		id := s.submitTo("billing", "private").MessageId
		expect(s, "the export", exports.Await(t, 1)[0].Text, "The message "+id+" to default/billing was not delivered: PERMANENT_FAILURE.")
		pass(time.Minute)
		expect(s, "the notification", alerts.Await(t, 1)[0].Text,
			"Messages to default/billing have failed: HTTP_422. Dead letters: 1, expired: 0, uncertain: 0. The first is "+id+".")
	})
}

func TestChatGetsOnlyTheNameOfAVersionWithoutAText(t *testing.T) {
	simulateChat(t, func(t *testnode.T, s *streamer) {
		warnings := s.put("platform", `{"portal": {"offers": ["slack"]}, "event_types": [
			{"name": "paid", "text": "Paid. {{.note}}", "example": {"note": null}},
			{"name": "paid.v2", "replaces": "paid", "example": {"iban": "DE89"}}, {"name": "other"}]}`)
		s.contains("the warnings", warnings, "has no text for paid.v2, although")
		channel := testchat.Start(t, "slack")
		s.put("destinations/team", fmt.Sprintf(`{"http": {"url": %q, "format": "slack"}}`, channel.URL))
		const payload = `{"note": null, "iban": "DE89"}`
		for i, c := range [][2]string{{"paid", "Paid. "}, {"paid.v2", "paid.v2"}, {"other", "other: " + payload}} {
			s.submitTo("team", payload, "Sealane-Event-Type", c[0], "Sealane-Attr-User", "42")
			post := channel.Await(t, i+1)[i]
			expect(s, c[0]+": the text", post.Text, c[1])
			expect(s, c[0]+": the attribute", post.Header.Get("Sealane-Attr-User"), "")
		}
	})
}

func TestChatDefaultsFollowTheFormat(t *testing.T) {
	simulateChat(t, func(_ *testnode.T, s *streamer) {
		s.put("platform", `{"endpoint_defaults": {"http": {"method": "PUT", "timeout": "7s"}, "lane": {"rate_per_second": 50},
			"uncertainty": {"receiver_dedup_window": "1h", "max_retries": 3}}}`)
		want := func(when, method string, perSecond, perMinute uint32) {
			s.t.Helper()
			d := s.getDestination("hook")
			expect(s, when+": the method", d.GetHttp().GetMethod(), method)
			expect(s, when+": the timeout", d.GetHttp().GetTimeout().AsDuration(), 7*time.Second)
			expect(s, when+": per second", d.GetLane().GetRatePerSecond(), perSecond)
			expect(s, when+": per minute", d.GetLane().GetRatePerMinute(), perMinute)
			expect(s, when+": unchanged by what was read", s.putDestination("hook", s.json("GET destinations/hook")).Unchanged, true)
		}
		s.put("destinations/hook", chatEndpoint("https://chat.example/a", "", "events"))
		want("without a format", "PUT", 50, 0)
		s.patchDestination("hook", `{"http": {"format": "slack"}}`)
		want("for Slack", "POST", 0, 60)
		s.patchDestination("hook", `{"http": {"format": "teams"}}`)
		want("for Teams", "POST", 0, 5)
		s.patchDestination("hook", `{"lane": {"rate_per_second": 2}}`)
		want("with its own rate", "POST", 2, 0)
		s.contains("the warnings", s.put("destinations/hook", chatEndpoint("https://chat.example/a", "", "events")), "http.format was dropped")
		want("without the format again", "PUT", 50, 0)
	})
}

// No destination here gets a message, and a simulated node reaches no real host.
func TestChatMistakes(t *testing.T) {
	simulateChat(t, func(_ *testnode.T, s *streamer) {
		const slack = `{"http": {"url": "https://chat.example/a", "format": "slack"`
		for definition, words := range map[string]string{
			`{"http": {"url": "https://chat.example/a", "format": "irc"}}`:                                    "want slack, teams or discord",
			`{"http": {"url": "https://discord.com/api/webhooks/1/a", "format": "slack"}}`:                    "the URL is one of discord",
			slack + `, "method": "PUT"}}`:                                                                     "must be POST with a format",
			slack + `, "headers": {"Content-Encoding": "gzip"}}}`:                                             "Content-Encoding",
			slack + `}, "uncertainty": {"probe": {"url": "https://a.example/{webhook_id}", "found": [200]}}}`: "cannot be asked",
			slack + `}, "uncertainty": {"on_uncertain": "retry", "receiver_dedup_window": "1h"}}`:             "drops no duplicates",
		} {
			s.refused("PUT destinations/hook", definition, "INVALID_REQUEST", words)
		}
		for definition, words := range map[string]string{
			chatCatalog("{{.numbr}}"):                            "event_types[0].text does not fit the example: .numbr is missing",
			chatCatalog("{{number}}"):                            "want a path such as",
			`"event_types": [{"name": "a", "text": "{{.a}}"}]`:   "needs an example",
			`"endpoint_defaults": {"http": {"format": "slack"}}`: "endpoint_defaults.http.format is each endpoint's own",
		} {
			s.refused("PUT platform", "{"+definition+"}", "INVALID_REQUEST", words)
		}
		const flow = `{"http": {"url": "https://a.environment.api.powerplatform.com/powerautomate/automations/direct/workflows/1"}}`
		s.contains("the warnings", s.put("destinations/flow", flow), "unless the format is teams")
		expect(s, "the warnings for the same URL", s.put("destinations/flow", flow), "")
	})
}
