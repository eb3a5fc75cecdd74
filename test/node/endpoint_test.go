package node

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"

	"google.golang.org/protobuf/encoding/protojson"

	"github.com/sealane/sealane/internal/base/secret"
	"github.com/sealane/sealane/internal/mapping/sealing"
	"github.com/sealane/sealane/test/support/testscale"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/test/support/testnode"
)

func TestEndpoints(t *testing.T) {
	testscale.Check(t)
	t.Parallel()
	key, err := secret.EnsureKeyFile(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	withKey := func(cfg *server.Config) { cfg.ClusterKey = key }
	scenarios := map[string]func(*streamer){}
	for name, scenario := range map[string]func(*streamer, *receiver){
		"one call": endpointInOneCall, "all or nothing": endpointAllOrNothing, "kept": endpointKeepsFields,
		"profile": endpointProfile, "leaving": endpointLeavesItsStream, "conditions": conditionalApplies,
		"updates": updatesAtOnce, "bad input": badEndpointInput, "leaked": leakedSecret, "repin": correctedURL,
		"warnings": warningsOfApply, "follows": backlogFollows, "400": badRequestIsAmbiguous,
		"placement": endpointPlacement, "own entry": publishRelaysForItself, "space": sharedPayloadsReturnTheirSpace,
		"erasure under a reused name": erasureUnderAReusedName, "admitted at once": eventIsAdmittedWithItsPublish,
	} {
		scenarios[name] = func(s *streamer) { scenario(s, newReceiver(s.t)) }
	}
	runScenarios(t, 3, scenarios, withKey)
	t.Run("failover", func(t *testing.T) {
		testnode.Simulate(t, func(t *testnode.T) {
			c := startCluster(t, 3, withKey)
			c.until(t.Context(), "n1", "three voters", replicated(3))
			followingSurvivesFailover(t, c)
		})
	})
}

func endpointBody(url, subscribe string, more ...string) string {
	return fmt.Sprintf(`{"http": {"url": %q}, "subscribe": {%s}%s}`, url, subscribe, strings.Join(more, ""))
}

func (s *streamer) patchDestination(name, body string, header ...string) *sealanev1.UpdateDestinationResponse {
	s.t.Helper()
	return rest(s, &sealanev1.UpdateDestinationResponse{}, "PATCH destinations/"+name, body, header...)
}

// warns requires exactly one warning for each text, in order.
func (s *streamer) warns(warnings []string, texts ...string) {
	s.t.Helper()
	if !slices.EqualFunc(warnings, texts, strings.Contains) {
		s.t.Fatalf("warnings %q, want %q", warnings, texts)
	}
}

func (s *streamer) arrives(r *receiver, path string, want ...string) {
	s.t.Helper()
	s.until("the requests to "+path, func() bool { return len(r.bodies(path)) >= len(want) })
	s.equal("the requests to "+path, r.bodies(path), want)
}

func endpointInOneCall(s *streamer, r *receiver) {
	s.put("streams/one", `{}`)
	event := func(payload, kind, region string) {
		s.publish("one", payload, "Sealane-Event-Type", kind, "Sealane-Ordering-Key", "k", "Sealane-Attr-Region", region)
	}
	event("old", "invoice.paid", "eu")
	body := endpointBody(r.URL+"/one", `"stream": "one", "event_types": ["invoice.*"], "attributes": {"region": ["us", "eu"]}`)
	made := s.putDestination("one", body)
	s.warns(made.Warnings)
	event("other type", "user.created", "eu")
	event("other region", "invoice.paid", "apac")
	event("a", "invoice.paid", "eu")
	event("b", "invoice.sent", "us")
	r.wantSigned(s.t, "b", made.GeneratedSecret)

	again := s.putDestination("one", strings.Replace(body, `["us", "eu"]`, `["eu", "us", "eu"]`, 1))
	expect(s, "the same again is unchanged", again.Unchanged, true)
	expect(s, "a second secret", again.GeneratedSecret, "")
	s.putDestination("one", endpointBody(r.URL+"/one", `"stream": "one", "event_types": ["user.*"], "attributes": {"region": "apac"}`))
	event("no longer", "invoice.paid", "eu")
	event("c", "user.created", "apac")
	r.wantSigned(s.t, "c", made.GeneratedSecret)
	s.arrives(r, "/one", "a", "b", "c")

	s.equal("owned", s.subscription("one").OwnedByDestination, true)
	s.refused("PUT subscriptions/one", `{"stream": "one", "destination": "one"}`, "SUBSCRIPTION_OWNED", "subscribe")
	s.refused("DELETE subscriptions/one", "", "SUBSCRIPTION_OWNED", "")
	s.refused("DELETE subscriptions/one?force=true", "", "SUBSCRIPTION_OWNED", "")
	s.until("the deletion", func() bool {
		code, _ := s.node().call(s.t, "DELETE", "/v1/destinations/one", "")
		return code == http.StatusOK
	})
	s.refused("GET subscriptions/one", "", "SUBSCRIPTION_NOT_FOUND", "")
	event("between", "invoice.paid", "eu")
	next := s.putDestination("one", body)
	event("d", "invoice.paid", "eu")
	r.wantSigned(s.t, "d", next.GeneratedSecret)
	s.arrives(r, "/one", "a", "b", "c", "d")
}

func endpointAllOrNothing(s *streamer, r *receiver) {
	s.put("streams/whole", `{}`)
	s.refused("PUT destinations/whole", endpointBody(r.URL, `"stream": "absent"`), "STREAM_NOT_FOUND", "absent")
	s.refused("PUT destinations/whole", `{"stream": {"name": "whole"}, "subscribe": {"stream": "whole"}}`, "CYCLE", "")
	s.refused("GET destinations/whole", "", "DESTINATION_NOT_FOUND", "")
	s.put("subscriptions/whole-group", `{"stream": "whole"}`)
	s.refused("PUT destinations/whole-group", endpointBody(r.URL, `"stream": "whole"`), "INVALID_REQUEST", "another has that name")

	// A subscription that does the same job is taken over, and one that also sends there holds the deletion up.
	s.push("whole", r.URL, "", `"stream": "whole"`)
	s.putDestination("whole", endpointBody(r.URL, `"stream": "whole"`))
	s.put("subscriptions/whole-second", `{"stream": "whole", "destination": "whole"}`)
	s.refused("DELETE destinations/whole", "", "DESTINATION_IN_USE", "whole-second")
	s.equal("taken over", []any{s.subscription("whole").Version, s.subscription("whole").OwnedByDestination}, "[2 true]")

	rest(s, &sealanev1.Operation{}, "DELETE streams/whole?force=true", "")
	s.equal("subscribe without its stream", s.getDestination("whole").Subscribe == nil, true)
	s.equal("the next version", s.patchDestination("whole", `{"description": "idle"}`).Version, 3)
}

func endpointKeepsFields(s *streamer, r *receiver) {
	s.put("streams/kept", `{}`)
	s.putDestination("Kept", endpointBody(r.URL, `"stream": "kept"`, `, "description": "Für Büro", "labels": {"plan": "gold", "a.b/c": "x"}`))
	s.equal("an apply that names none", s.putDestination("Kept", `{"http": {"url": "`+r.URL+`"}}`).Unchanged, true)
	listed := func(query string) (names []string) {
		for _, d := range rest(s, &sealanev1.ListDestinationsResponse{}, "GET destinations?page_size=1&"+query, "").Destinations {
			names = append(names, d.Name)
		}
		return names
	}
	expect(s, "by two labels", listed("label=plan=gold&label=a.b/c"), []string{"Kept"})
	expect(s, "by a part of a value", listed("label=plan=go"), nil)
	expect(s, "with a missing label", listed("label=plan&label=other"), nil)
	s.patchDestination("Kept", `{"labels": {"a.b/c": null, "tier": "2"}, "http": {"headers": {"X-A": "1"}}}`)
	d := s.getDestination("Kept")
	s.equal("after a patch", []any{d.Labels, d.GetDescription(), d.GetHttp().Url, d.Subscribe.Stream}, []any{"map[plan:gold tier:2]", "Für Büro", r.URL, "kept"})
	s.patchDestination("Kept?update_mask=labels,description,http.headers", `{"http": {"headers": {"X-B": "2"}, "method": "PUT"}}`)
	d = s.getDestination("Kept")
	expect(s, "labels after a mask", len(d.Labels), 0)
	expect(s, "description after a mask", d.Description, nil)
	expect(s, "headers after a mask", d.GetHttp().Headers, map[string]string{"X-B": "2"})
	expect(s, "method after a mask", d.GetHttp().Method, "")
}

func endpointProfile(s *streamer, r *receiver) {
	s.put("streams/profile", `{}`)
	values := func(name string) string {
		d := s.getDestination(name)
		s.equal("what get printed, applied", s.putDestination(name, protojson.Format(d)).Unchanged, true)
		u := d.Uncertainty
		return fmt.Sprint(d.Profile, " ", sealing.Signing(d) != nil, u.OnUncertain, u.MaxRetries, u.WhenExhausted, d.GetHttp().WebhookId,
			d.GetHttp().StatusRules, d.GetFollowNewest(), d.Circuit.DisableAfter.AsDuration(), d.Circuit.DisableAfterGone.AsDuration())
	}
	s.putDestination("profile", endpointBody(r.URL, `"stream": "profile"`))
	s.equal("the profile", values("profile"), "customer true retry 11 dead_letter event map[400:lane_or_message] true 120h0m0s 1h0m0s")
	printed := s.getDestination("profile")
	printed.Retry.MaxAttempts = 5
	s.putDestination("profile", protojson.Format(printed))
	s.equal("set by the profile", s.getDestination("profile").SetByProfile, printed.SetByProfile)
	s.equal("with fewer attempts", s.getDestination("profile").Uncertainty.MaxRetries, 4)
	s.patchDestination("profile", `{"profile": "none"}`)
	s.equal("without it", values("profile"), "none true hold 0 hold WEBHOOK_ID_UNSPECIFIED map[] false 0s 0s")

	s.putDestination("profile-own", `{"profile": "customer", "follow_newest": false, "uncertainty": {"on_uncertain": "hold"},
		"circuit": {"disable_after": "0s"}, "http": {"url": "`+r.URL+`", "webhook_id": "generation", "status_rules": {"400": "retry"}}}`)
	s.equal("explicit fields", values("profile-own"), "customer true hold 0 hold generation map[400:retry] false 0s 1h0m0s")
	s.putDestination("profile-once", endpointBody(r.URL, `"stream": "profile"`, `, "retry": {"max_attempts": 1}`))
	s.equal("one attempt", values("profile-once"), "customer true retry 1 dead_letter event map[400:lane_or_message] true 120h0m0s 1h0m0s")
	s.equal("no secret", s.putDestination("profile-none", endpointBody(r.URL, `"stream": "profile"`, `, "profile": "none"`)).GeneratedSecret, "")
	s.equal("it stays off", s.putDestination("profile-none", endpointBody(r.URL, `"stream": "profile"`)).Unchanged, true)
}

func endpointLeavesItsStream(s *streamer, r *receiver) {
	s.put("streams/left", `{}`)
	s.put("streams/joined", `{"partitions": 2}`)
	s.putDestination("leaving", endpointBody(r.URL+"/leaving", `"stream": "left"`, `, "lane": {"max_pending": 1}`))
	s.operate(`"pause_lane": {"destination": "leaving"}`)
	s.fill("left", 3)
	s.until("a full lane", func() bool { return s.subscription("leaving").Blocked != "" })
	s.refused("PATCH destinations/leaving", `{"subscribe": null}`, "SUBSCRIPTION_IN_USE", "has not relayed 2 entries")
	s.equal("moved by force", s.patchDestination("leaving?force=true", `{"subscribe": {"stream": "joined"}}`).Version, 2)
	s.operate(`"resume_lane": {"destination": "leaving"}`)
	s.arrives(r, "/leaving", "0")
	s.publish("joined", "joined")
	s.arrives(r, "/leaving", "0", "joined")
	s.caughtUp("leaving")
	s.patchDestination("leaving", `{"subscribe": null}`)
	s.refused("GET subscriptions/leaving", "", "SUBSCRIPTION_NOT_FOUND", "")

	s.patchDestination("leaving", `{"subscribe": {"stream": "left"}}`)
	s.operate(`"pause_lane": {"destination": "leaving"}`)
	s.fill("left", 3)
	s.until("a full lane", func() bool { return s.subscription("leaving").Blocked != "" })
	op := rest(s, &sealanev1.DeleteDestinationResponse{}, "DELETE destinations/leaving?force=true&reason=gone", "").Operation
	s.complete("GET operations/"+op.OperationId, "")
	s.refused("GET subscriptions/leaving", "", "SUBSCRIPTION_NOT_FOUND", "")
	s.equal("dead letters", len(s.deadLetters("destination=leaving")), 1)
}

func conditionalApplies(s *streamer, r *receiver) {
	body := func(i int) string { return fmt.Sprintf(`{"http": {"url": "%s/%d"}}`, r.URL, i) }
	race := func(method string, round int, header ...string) {
		codes := make([]int, 6)
		var wg sync.WaitGroup
		for i := range codes {
			wg.Go(func() {
				codes[i], _ = s.node().call(s.t, method, "/v1/destinations/rivals", body(10*round+i), header...)
			})
		}
		wg.Wait()
		slices.Sort(codes)
		s.equal(fmt.Sprint(method, header), codes, "[200 412 412 412 412 412]")
	}
	s.refused("PUT destinations/rivals", body(0), "VERSION_MISMATCH", "there is no destination", "If-Match", `"1"`)
	race("PUT", 0, "If-None-Match", "*")
	race("PUT", 1, "If-Match", `"1"`)
	race("PATCH", 2, "If-Match", `W/"2"`)
	s.refused("PUT destinations/rivals?if_version=2", body(0), "VERSION_MISMATCH", "is at version 3")
	s.refused("PUT destinations/rivals", body(0), "INVALID_REQUEST", "If-Match", "If-Match", `"2", "3"`)
	resp, err := s.nodes[0].http.Get(s.nodes[0].url + "/v1/destinations/rivals")
	s.must(err)
	s.must(resp.Body.Close())
	s.equal("ETag", resp.Header.Get("ETag"), `"3"`)
}

func updatesAtOnce(s *streamer, r *receiver) {
	s.putDestination("shared", `{"http": {"url": "`+r.URL+`"}}`)
	var wg sync.WaitGroup
	for i := range 9 {
		wg.Go(func() { s.patchDestination("shared", fmt.Sprintf(`{"labels": {"l%d": "x"}}`, i)) })
	}
	wg.Go(func() { s.putDestination("shared", `{"http": {"url": "`+r.URL+`/put"}}`) })
	wg.Wait()
	d := s.getDestination("shared")
	s.equal("labels and URL", []any{len(d.Labels), d.GetHttp().Url}, []any{9, r.URL + "/put"})
}

func badEndpointInput(s *streamer, r *receiver) {
	s.put("streams/strict", `{}`)
	s.putDestination("strict", endpointBody(r.URL, `"stream": "strict"`))
	for body, words := range map[string]string{
		`{"subscribe": {"stream": null}}`:                          "subscribe.stream is required",
		`{"subscribe": {"event_types": ["a b"]}}`:                  "subscribe.event_types[0]",
		`{"subscribe": {"attributes": {"region": []}}}`:            "subscribe.attributes.region needs a value",
		`{"subscribe": {"attributes": {"Region": "eu"}}}`:          "subscribe.attributes.Region",
		`{"profile": "gold"}`:                                      "want customer or none",
		`{"labels": {"a b": "c"}}`:                                 "labels has the key",
		`{"description": "` + strings.Repeat("x", 2000) + `"}`:     "the limit is 1024",
		`{"http": {"url": null}}`:                                  "http.url",
		`{"name": "other"}`:                                        "in the path",
		`{"redis": {"url": "redis://127.0.0.1:1", "stream": "s"}}`: "only for http",
	} {
		s.refused("PATCH destinations/strict", body, "INVALID_REQUEST", words)
	}
	s.refused("PATCH destinations/strict", `{"htp": {}}`, "INVALID_JSON", "htp")
	s.refused("PATCH destinations/strict?update_mask=http.link", `{}`, "INVALID_REQUEST", "http.link is not a known field")
	s.refused("PATCH destinations/strict-absent", `{}`, "DESTINATION_NOT_FOUND", "")
	s.equal("an empty patch", []any{s.patchDestination("strict", `{}`).Unchanged, s.getDestination("strict").Version}, "[true 1]")
}
