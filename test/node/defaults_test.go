package node

import (
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/protojson"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/base/secret"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/test/support/testreceiver"
)

// TestDefaults runs routine work on destinations that set next to nothing.
func TestDefaults(t *testing.T) {
	t.Parallel()
	key, err := secret.EnsureKeyFile(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	runScenarios(t, 3, map[string]func(*streamer){
		"held deadline":    heldDeadline,
		"receiver's error": receiverErrors, "corrected URL": correctedTarget, "webhook ID": stableWebhookID,
		"written fields": writtenFields, "replaced secret": replacedSecret,
	}, func(cfg *server.Config) { cfg.ClusterKey = key })
}

func (s *streamer) awaitState(id, state string) (m *sealanev1.Message) {
	s.t.Helper()
	s.until(id+" is "+state, func() bool {
		m = s.message(id)
		return m.State.String() == state
	})
	return m
}

func hookAt(url, fields string) string { return fmt.Sprintf(`{"http": {"url": %q}%s}`, url, fields) }

func receiverErrors(s *streamer) {
	r := testreceiver.Start(s.t, func(q testreceiver.Request) int {
		if status, _ := strconv.Atoi(string(q.Body)); status != 0 && q.Attempt == 1 && q.Generation == 0 {
			return status
		}
		return http.StatusOK
	})
	s.put("destinations/archive", hookAt(r.URL+"/archive", ""))
	s.put("destinations/hook", fmt.Sprintf(`{"http": {"url": %q, "status_rules": {"502": "retry"}},
		"dead_letter": {"export": {"destination": "archive"}}}`, r.URL))
	for status, want := range map[string]string{
		"500": "RECEIVER_ERROR", "502": "RECEIVER_ERROR", "503": "RECEIVER_ERROR", "302": "RECEIVER_ERROR",
		"303": "RECEIVER_ERROR", "307": "NOT_PUBLISHED", "409": "NOT_PUBLISHED", "429": "NOT_PUBLISHED",
	} {
		m := s.awaitState(s.submitTo("hook", status).MessageId, "DELIVERED")
		first := m.Generations[0].Attempts[0]
		s.equal("the outcome of "+status, first.Outcome.SideEffect, want)
		s.equal("the side effect of "+status, first.SideEffect, want)
		s.equal("the mark after "+status, m.PossibleDuplicate, want == "RECEIVER_ERROR")
	}

	id := s.submitTo("hook", "501").MessageId
	m := s.awaitState(id, "DEAD_LETTERED")
	s.equal("the mark of one request", m.PossibleDuplicate, false)
	s.equal("had_receiver_error", m.HadReceiverError, true)
	s.equal("had_receiver_error of the dead letter", s.deadLetters("destination=hook")[0].HadReceiverError, true)
	s.contains("the export", string(r.Await(s.t, 1, testreceiver.Under("/archive"))[0].Body), `"side_effect":"RECEIVER_ERROR"`)
	s.equal("preflight", s.replayPreflight(id, sealanev1.PreflightQuestion_DUPLICATE_POSSIBLE).Verdict, "YES")
	s.operate(fmt.Sprintf(`"replay": {"message_ids": [%q]}`, id)) // without allow_duplicate
	s.equal("the mark of the replay", s.awaitState(id, "DELIVERED").PossibleDuplicate, true)

	s.put("destinations/patient", hookAt(r.URL, `, "retry": {"schedule": ["1h"]}`))
	id = s.submitTo("patient", "500").MessageId
	s.awaitState(id, "RETRY_WAIT")
	s.contains("the trace of a waiting message", s.firstFate(id).Explanation, "may have acted on it")
}

func heldDeadline(s *streamer) {
	s.put("destinations/held", hookAt(newReceiver(s.t).URL, ""))
	s.operate(`"pause_lane": {"destination": "held"}`)
	id := s.submitTo("held", "x").MessageId
	expect(s, "a held message has a deadline", s.message(id).Generations[0].Deadline != nil, false)
	s.contains("its preflight", s.json("GET messages/"+id+":preflight?action=cancel"), "No lifetime is running")
}

func correctedTarget(s *streamer) {
	r := testreceiver.Start(s.t, func(q testreceiver.Request) int {
		switch {
		case q.Path == "/right":
			return http.StatusOK
		case string(q.Body) == "dead":
			return http.StatusUnprocessableEntity
		}
		return http.StatusNotFound
	})
	s.put("destinations/hook", hookAt(r.URL+"/wrong", ""))
	dead := s.submitTo("hook", "dead").MessageId
	s.awaitState(dead, "DEAD_LETTERED")
	var waiting []string
	for i := range 5 {
		waiting = append(waiting, s.submitTo("hook", fmt.Sprint(i), "Sealane-Ordering-Key", fmt.Sprint(i%2)).MessageId)
	}
	pass(time.Minute)
	s.patchDestination("hook", `{"retry": {"lifetime": "604800s"}}`)
	pass(time.Second)
	s.equal("the version after a change of policy", s.message(waiting[0]).DestinationVersion, 1)

	s.warns(s.putDestination("hook", hookAt(r.URL+"/right", "")).Warnings)
	wrong := len(r.Matching(testreceiver.Under("/wrong")))
	s.operate(`"replay": {"filter": {"destination": "hook"}}`)
	for _, id := range append(waiting, dead) {
		s.awaitState(id, "DELIVERED")
	}
	s.equal("requests to the wrong URL", len(r.Matching(testreceiver.Under("/wrong"))), wrong)

	s.put("destinations/pinned", hookAt(r.URL+"/wrong", `, "follow_newest": false`))
	id := s.submitTo("pinned", "stays").MessageId
	s.patchDestination("pinned", hookAt(r.URL+"/right", ""))
	pass(time.Minute)
	s.equal("the version with follow_newest: false", s.message(id).DestinationVersion, 1)
}

func stableWebhookID(s *streamer) {
	r := testreceiver.Start(s.t, nil)
	for name, suffix := range map[string]string{"": "", "message": "", "generation": "-2"} {
		setting := ""
		if name != "" {
			setting = fmt.Sprintf(`, "webhook_id": %q`, name)
		}
		s.put("destinations/hook", fmt.Sprintf(`{"http": {"url": %q%s}}`, r.URL, setting))
		id := s.submitTo("hook", "by "+name).MessageId
		s.awaitState(id, "DELIVERED")
		body := operationBody(fmt.Sprintf(`"replay": {"message_ids": [%q], "allow_duplicate": true}`, id))
		warnings := rest(s, &sealanev1.Operation{}, "POST operations", body).Warnings
		s.equal("a warning with "+name, strings.Contains(fmt.Sprint(warnings), "same webhook-id"), suffix == "")
		replay := r.Await(s.t, 2, testreceiver.Carrying("by "+name))[1]
		s.equal("the ID with "+name, replay.Header.Get("Webhook-Id"), id+suffix)
		s.equal("the generation", replay.Generation, 2)
		s.equal("the ledger's ID", s.awaitState(id, "DELIVERED").ReceiverKey.GetValue(), id+suffix)
	}

	lossy := testreceiver.Start(s.t, func(q testreceiver.Request) int {
		if q.Method == http.MethodGet {
			return http.StatusOK
		}
		return testreceiver.Dropped
	})
	s.put("destinations/probed", hookAt(lossy.URL,
		fmt.Sprintf(`, "uncertainty": {"probe": {"url": "%s/seen/{webhook_id}", "found": [200]}}`, lossy.URL)))
	id := s.submitTo("probed", "x").MessageId
	s.awaitState(id, "DELIVERED")
	s.equal("the probe", lossy.Last().Path, "/seen/"+id)
}

func writtenFields(s *streamer) {
	const url = "https://example.com/"
	isDefault := func(s *streamer, field string) bool {
		return slices.Contains(s.getDestination("hook").SetByDefault, field)
	}
	want := func(when string, s *streamer) {
		s.t.Helper()
		s.equal("the lifetime is a default "+when, isDefault(s, "retry.lifetime"), false)
		s.equal("the retention is a default "+when, isDefault(s, "retention"), true)
		s.equal("follow_newest is shown "+when, s.getDestination("hook").FollowNewest != nil, true)
	}
	applyRead := func(change func(*sealanev1.Destination)) *sealanev1.ApplyDestinationResponse {
		d := s.getDestination("hook")
		change(d)
		return s.putDestination("hook", protojson.Format(d))
	}
	const signed = `{"http": {"url": "` + url + `", "signing": {"standard_webhooks": {"secret": {"generate": true}}}}`
	s.put("destinations/hook", signed+`, "follow_newest": false}`)
	s.equal("the lifetime is a default", isDefault(s, "retry.lifetime"), true)
	s.put("destinations/hook", signed+`, "follow_newest": false, "retry": {"lifetime": "259200s"}}`)
	want("once its default value is written", s)

	s.equal("get and apply", applyRead(func(*sealanev1.Destination) {}).Unchanged, true)
	s.equal("without the list", applyRead(func(d *sealanev1.Destination) { d.SetByDefault = nil }).Unchanged, true)
	applyRead(func(d *sealanev1.Destination) { d.Retry.MaxAttempts = 5 })
	want("after a change of what was read", s)
	s.equal("the changed value is a default", isDefault(s, "retry.max_attempts"), false)
	s.patchDestination("hook", `{"lane": {"max_in_flight": 32}}`)
	want("after an update", s)
	s.equal("the updated value is a default", isDefault(s, "lane.max_in_flight"), false)
	s.rotate(`"grace": "0s"`)
	want("after a rotation", s)

	copied := s.getDestination("hook")
	copied.Name = "copy"
	s.put("destinations/copy", protojson.Format(copied))
	s.equal("the defaults of a copy", s.getDestination("copy").SetByDefault, copied.SetByDefault)
	want("after a restore", s.backUpAndRestore())

	s.put("streams/log", `{}`)
	for _, definition := range []string{
		`{"nats": {"url": "nats://example.com", "subject": "s", "stream": "S"}}`,
		`{"nats": {"url": "nats://example.com", "subject": "s", "stream": "S"}, "uncertainty": {"on_uncertain": "hold"}}`,
		`{"redis": {"url": "redis://example.com", "stream": "s"}, "retry": {"initial_backoff": "0s"}}`,
		`{"kafka": {"brokers": ["example.com:9092"], "topic": "t"}, "circuit": {"disable_after": "0s"}}`,
		`{"grpc": {"address": "example.com:1", "method": "/a.B/C", "status": {"method": "/a.B/D"}}}`,
		`{"stream": {"name": "log"}, "uncertainty": {}}`,
		`{"sqs": {"queue_url": "https://sqs.eu-west-1.amazonaws.com/123456789012/q.fifo", "webhook_id": "generation"}}`,
		hookAt(url, `, "subscribe": {"stream": "log"}, "retry": {"max_backoff": "600s"}`),
	} {
		name := fmt.Sprint("d", len(definition))
		s.put("destinations/"+name, definition)
		s.equal("again: "+definition, s.putDestination(name, definition).Unchanged, true)
		s.equal("get and apply: "+definition, s.putDestination(name, protojson.Format(s.getDestination(name))).Unchanged, true)
		s.equal("an empty update: "+definition, s.patchDestination(name, `{"name": "`+name+`"}`).Unchanged, true)
	}
}

func replacedSecret(s *streamer) {
	const leaked = `{"value": "whsec_bGVha2VkIGxlYWtlZCBsZWFrZWQgbGVha2Vk"}`
	file := func(secret string) string {
		return `{"http": {"url": "https://example.com/", "signing": {"standard_webhooks": {"secret": ` + secret + `}}}}`
	}
	for _, secret := range []string{leaked, `{"env": "SEALANE_SECRET_HOOK"}`} {
		for _, grace := range []string{"3600s", "0s"} {
			s.put("destinations/hook?force=true", file(secret))
			s.equal("the file again", s.putDestination("hook", file(secret)).Unchanged, true)
			read := protojson.Format(s.getDestination("hook"))
			s.rotate(fmt.Sprintf(`"grace": %q`, grace))
			s.refused("PUT destinations/hook", file(secret), "SECRET_RETIRED", "force")
			s.refused("PUT destinations/hook", read, "SECRET_RETIRED", "force")
			s.refused("PATCH destinations/hook", file(secret), "SECRET_RETIRED", "force")
			s.equal("generate", s.putDestination("hook", file(`{"generate": true}`)).Unchanged, true)
		}
	}
	s.deleteDestination("hook")
	s.refused("PUT destinations/hook", file(strings.Replace(leaked, "whsec_", "", 1)), "SECRET_RETIRED", "force")
	s.refused("PUT destinations/hook", file(leaked), "SECRET_RETIRED", "force")

	// A signature that was dropped by mistake comes back, and so does a variable whose content may have changed.
	s.put("destinations/other", file(leaked))
	s.put("destinations/other", hookAt("https://example.com/", ""))
	s.put("destinations/other", file(leaked))
	for _, name := range []string{"BLUE", "GREEN", "BLUE"} {
		s.put("destinations/other", file(`{"env": "SEALANE_SECRET_`+name+`"}`))
	}
}
