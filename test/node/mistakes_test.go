package node

import (
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/sealane/sealane/internal/base/secret"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/test/support/testreceiver"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

func TestMistakes(t *testing.T) {
	t.Parallel()
	key, err := secret.EnsureKeyFile(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	runScenarios(t, 3, map[string]func(*streamer){
		"shorter retention": shorterRetention, "shorter stream": shorterStream, "new secret": newSecretAfterDeletion,
		"own settings": ownSettingsStay, "seek": seekAndBack, "confirmed twice": confirmedTwice, "twins": twinEndpoints,
	}, func(cfg *server.Config) { cfg.ClusterKey = key })
}

func shorterRetention(s *streamer) {
	r := newReceiver(s.t)
	r.SetScript(testreceiver.ByBody(map[string]int{"bad": http.StatusUnprocessableEntity, "good": http.StatusOK}))
	body := func(fields string) string { return fmt.Sprintf(`{"http": {"url": %q}%s}`, r.URL, fields) }
	s.put("destinations/hook", body(""))
	s.warns(s.previewHook(body(`, "dead_letter": {"retention": "60s"}`)).Warnings, "there are none yet")
	s.submitSettled("hook", "bad", 20)
	s.submitSettled("hook", "good", 3)
	pass(2 * time.Minute)
	s.submitSettled("hook", "bad", 10)
	const month = `, "dead_letter": {"retention": "60s"}`
	const warning = "dead_letter.retention is shortened from no limit to 1m: " +
		"all 30 dead letters and expired messages are removed when they are that old, 20 of them at once"
	preview := `{"definitions": [{"apply_destination": {"name": "hook", "destination": ` + body(month) + `}}]}`
	s.refused("POST definitions:preview", preview, "REMOVES_DEAD_LETTERS", warning)
	s.warns(s.previewHook(body(`, "retention": "3600s"`)).Warnings, "retention is shortened from 168h to 1h: all 3 delivered")
	s.warns(s.previewHook(body(`, "payload_retention": "60s"`)).Warnings, "all 3 payloads of delivered messages are removed when they are that old, 3 of")
	update := rest(s, &sealanev1.PreviewApplyResponse{}, "POST definitions:preview",
		`{"definitions": [{"update_destination": {"name": "hook", "force": true, "destination": {"dead_letter": {"retention": "60s"}}}}]}`)
	s.warns(update.Definitions[0].Warnings, warning)
	expect(s, "dead letters after the dry runs", len(s.deadLetters("destination=hook")), 30)
	s.warns(s.putDestination("hook?force=true", body(month)).Warnings, warning)

	s.put("streams/jobs", `{}`)
	s.put("subscriptions/workers", `{"stream": "jobs"}`)
	s.publish("jobs", "x")
	s.settle("workers:nack", `"permanent": true,`, s.take("workers", 1)...)
	s.contains("a group", s.put("subscriptions/workers?force=true", `{"stream": "jobs"`+month+`}`), "all 1 dead letters")
}

func shorterStream(s *streamer) {
	const whole = `{"retention_maxlen": 100, "max_bytes": 1000000, "when_full": "trim_settled", "idempotency_window": "7200s"}`
	s.put("streams/log", whole)
	s.fill("log", 10)
	pass(2 * time.Minute)
	s.fill("log", 5)
	s.refused("PUT streams/log", `{"retention_max_age": "60s"}`, "STREAM_IN_USE", "no subscription has read (10)")
	warnings := s.put("streams/log?force=true", `{"retention_max_age": "60s"}`)
	for _, want := range []string{
		"retention_max_age is shortened from no limit to 1m: up to 10 of the stream's 15 entries",
		"retention_maxlen was left out", "max_bytes was left out", "when_full was left out", "idempotency_window was left out",
	} {
		s.contains("the warnings", warnings, want)
	}
	s.awaitLength("log", 5)
	s.contains("a limit on length", s.put("streams/log?force=true", `{"retention_max_age": "60s", "retention_maxlen": 2}`), "up to 3 of the stream's 5")
}

func newSecretAfterDeletion(s *streamer) {
	r := newReceiver(s.t)
	s.put("streams/secrets", `{}`)
	body := endpointBody(r.URL, `"stream": "secrets"`)
	first := s.putDestination("signed", body)
	s.warns(first.Warnings)
	s.deleteDestination("signed")
	warnings := s.putDestination("signed", body).Warnings
	s.warns(warnings, "a new signing secret was made")
	s.warns(warnings, "`sealane destination get signed --output json --version 1`")
	old := rest(s, &sealanev1.Destination{}, "GET destinations/signed?version=1", "").GetHttp().GetSigning().GetStandardWebhooks().GetSecret()
	s.patchDestination("signed", fmt.Sprintf(`{"http": {"signing": {"standard_webhooks": {"secret": {"encrypted": %q}}}}}`, old.GetEncrypted()))
	s.publish("secrets", "kept")
	r.wantSigned(s.t, "kept", first.GeneratedSecret)
	s.warns(s.putDestination("copy", fmt.Sprintf(`{"http": {"url": %q}, "profile": "customer", "saved_secrets":
		{"destination": "copy", "encrypted": {"http.signing.standard_webhooks.secret": "of another cluster"}}}`,
		r.URL)).Warnings, "saved_secrets works only")
}

func ownSettingsStay(s *streamer) {
	defaults := func(limit int) {
		s.put("platform", fmt.Sprintf(`{"endpoint_defaults": {"lane": {"max_in_flight": %d}}}`, limit))
		s.operate(`"apply_endpoint_defaults": {"all_namespaces": true}`)
	}
	endpoints := map[string]struct {
		lane string
		want uint32
	}{"inherits": {`{}`, 8}, "equals-the-mistake": {`{"max_in_flight": 2}`, 2}, "equals-the-built-in": {`{"max_in_flight": 32}`, 32}}
	for name, e := range endpoints {
		s.put("destinations/"+name, fmt.Sprintf(`{"http": {"url": "https://example.com/"}, "profile": "customer", "lane": %s}`, e.lane))
	}
	for _, limit := range []int{8, 2, 8} {
		defaults(limit)
		s.patchDestination("inherits", fmt.Sprintf(`{"description": "after %d"}`, limit))
	}
	for name, e := range endpoints {
		expect(s, name, s.getDestination(name).GetLane().GetMaxInFlight(), e.want)
	}
	s.put("platform", `{}`)
}

func seekAndBack(s *streamer) {
	s.put("streams/orders", `{}`)
	s.put("subscriptions/billing", `{"stream": "orders"}`)
	s.fill("orders", 10)
	s.settle("billing:ack", "", s.take("billing", 3)...)
	for _, dryRun := range []bool{true, false} {
		moves := s.operateIn(nil, `"seek": {"subscription": "billing", "to": "end", "dry_run": %t}`, dryRun).Progress.Moves
		s.equal("the move", []any{moves[0].From, moves[0].To, moves[0].Entries, len(moves)}, "[0-4 0-11 7 1]")
	}
	s.empty("billing")
	s.operate(`"seek": {"subscription": "billing", "to": "0-4"}`)
	s.equal("what is read after going back", payloadsOf(s.take("billing", 7)), "[3 4 5 6 7 8 9]")
}

// Two of the four dead letters are held for their export during the dry run, and are free for the confirmations.
func confirmedTwice(s *streamer) {
	r := newReceiver(s.t)
	r.SetScript(testreceiver.ByPath(map[string]int{"/bad": http.StatusUnprocessableEntity, "/export": http.StatusOK}))
	s.put("destinations/export", fmt.Sprintf(`{"http": {"url": %q}}`, r.URL+"/export"))
	s.put("destinations/twice", fmt.Sprintf(`{"http": {"url": %q}, "dead_letter": {"export": {"destination": "export"}}}`, r.URL+"/bad"))
	s.submitSettled("twice", "x", 2)
	s.operate(`"pause_lane": {"destination": "export"}`)
	s.submitSettled("twice", "x", 2)
	shown, confirmation := s.preview("purge", `"filter": {"destination": "twice"}`)
	expect(s, "shown", shown.Applied, 2)
	s.operate(`"resume_lane": {"destination": "export"}`)
	pass(2 * time.Second)
	expect(s, "the first confirmation", s.outcome(confirmation).Progress.Applied, 2)
	expect(s, "the second", s.outcome(confirmation).Progress.Applied, 0)
	expect(s, "left", len(s.deadLetters("destination=twice")), 2)
}

func twinEndpoints(s *streamer) {
	s.customer("twins", "")
	put := func(name, body string) []string {
		return rest(s, &sealanev1.ApplyDestinationResponse{}, "PUT destinations/"+name, body, inNamespace("twins")...).Warnings
	}
	const url = "https://example.com/hook"
	const eu = `, "attributes": {"region": ["eu"]}`
	s.warns(put("old", endpointBody(url, `"stream": "events", "event_types": ["invoice.*"]`+eu)))
	s.warns(put("users", endpointBody(url, `"stream": "events", "event_types": ["user.*"]`)))
	s.warns(put("us", endpointBody(url, `"stream": "events", "event_types": ["invoice.*"], "attributes": {"region": ["us"]}`)))
	s.warns(put("other", endpointBody(url+"2", `"stream": "events"`)))
	for range 2 { // the second time as a check for drift would
		s.warns(put("renamed", endpointBody(url, `"stream": "events", "event_types": ["invoice.paid"]`+eu)), `endpoint "old" has the same URL`)
	}
	s.warns(put("stray", `{"http": {"url": "`+url+`"}}`), "subscribe is not given")
	s.warns(put("meant", `{"http": {"url": "`+url+`"}, "profile": "none"}`))
}
