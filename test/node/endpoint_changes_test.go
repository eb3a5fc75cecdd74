package node

import (
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"

	"google.golang.org/protobuf/encoding/protojson"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testreceiver"
)

func (s *streamer) enqueue(name, payload string, header ...string) string {
	s.t.Helper()
	header = append(header, "Idempotency-Key", payload)
	return rest(s, &sealanev1.SubmitResponse{}, "POST destinations/"+name+"/messages", payload, header...).MessageId
}

func leakedSecret(s *streamer, r *receiver) {
	s.putDestination("leaked", signedHook(r.URL, generated))
	read := protojson.Format(s.getDestination("leaked"))
	rotated := rest(s, &sealanev1.RotateSecretResponse{}, "POST destinations/leaked:rotateSecret", `{"reason": "leaked", "grace": "0s"}`)
	code, _ := s.node().call(s.t, "PUT", "/v1/destinations/leaked", read, "If-Match", "1")
	s.equal("a stale apply", code, http.StatusPreconditionFailed)
	s.refused("DELETE destinations/leaked", "", "INVALID_REQUEST", "If-Match", "If-Match", `"1"`)
	s.refused("POST destinations/leaked:rotateSecret", `{"reason": "x"}`, "INVALID_REQUEST", "If-Match", "If-Match", `"1"`)
	s.enqueue("leaked", "after")
	r.wantSigned(s.t, "after", rotated.GeneratedSecret)
	s.warns(s.putDestination("leaked?force=true", read).Warnings, "http.signing.standard_webhooks.secret is a secret that was retired after version 1")
	s.warns(s.putDestination("leaked", read).Warnings)

	redis := func(password string) []string {
		return s.putDestination("leaked-redis", `{"redis": {"url": "rediss://`+r.Address()+`", "stream": "s"`+password+`}}`).Warnings
	}
	s.warns(redis(`, "password": {"value": "first"}`))
	s.warns(redis(`, "password": {"value": "second"}`))
	s.warns(redis(`, "password": {"value": "first"}`), "redis.password is a secret that was retired")
	s.warns(redis(""), "redis.password was dropped")
}

func correctedURL(s *streamer, r *receiver) {
	body := func(path string) string { return `{"http": {"url": "` + r.URL + path + `"}, "follow_newest": false}` }
	s.putDestination("corrected", body("/typo"))
	s.operate(`"pause_lane": {"destination": "corrected"}`)
	for i := range 9 {
		s.enqueue("corrected", strconv.Itoa(i))
	}
	s.enqueue("corrected", "ordered", "Sealane-Ordering-Key", "k")
	s.warns(s.putDestination("corrected", body("/right")).Warnings)
	out := s.putDestination("corrected?repin=true", body("/right"))
	s.warns(out.Warnings)
	s.complete("GET operations/"+out.Repin.OperationId, "")
	s.operate(`"resume_lane": {"destination": "corrected"}`)
	s.until("the backlog", func() bool { return len(r.bodies("/right")) == 10 })
	s.equal("at the old URL", r.bodies("/typo"), "[]")
}

func warningsOfApply(s *streamer, r *receiver) {
	const urls = `{"http": {"url": "$", "health_check": {"url": "$"}, "oauth2": {"token_url": "$", "client_id": "c",
		"client_secret": {"value": "s"}}}, "uncertainty": {"probe": {"url": "$", "found": [200]}}}`
	url := r.URL + "/{webhook_id}"
	s.putDestination("spaces", strings.ReplaceAll(urls, "$", url))
	s.equal("URLs with spaces", s.putDestination("spaces", strings.ReplaceAll(urls, "$", " "+url+`\u00a0 \n`)).Unchanged, true)

	s.warns(s.putDestination("warned", `{"http": {"url": "`+r.URL+`", "signing": {}}}`).Warnings, "http.signing is empty")
	s.putDestination("warned", signedHook(r.URL, generated))
	s.warns(s.putDestination("warned", `{"http": {"url": "`+r.URL+`", "signing": {}}}`).Warnings, "http.signing.standard_webhooks was dropped")

	s.put("streams/warned", `{"partitions": 2}`)
	s.fill("warned", 500)
	s.operate(`"pause_lane": {"destination": "warned"}`)
	subscribe := func(name, fields string) []string {
		return rest(s, &sealanev1.ApplySubscriptionResponse{}, "PUT subscriptions/"+name, `{"stream": "warned", "destination": "warned"`+fields+`}`).Warnings
	}
	s.warns(subscribe("warned-some", `, "start": "end", "event_types": ["a"], "attributes": {"x": "1", "y": "2"}`))
	s.warns(subscribe("warned-some", `, "event_types": ["a"], "attribute_values": {"x": [1, 2]}`), "attributes.y was dropped")
	s.warns(subscribe("warned-some", `, "attributes": {}`), "event_types was dropped", "attributes.x was dropped")
	s.putDestination("warned-endpoint", endpointBody(r.URL, `"stream": "warned", "event_types": ["a"]`))
	s.warns(s.putDestination("warned-endpoint", endpointBody(r.URL, `"stream": "warned"`)).Warnings, "subscribe.event_types was dropped")
	s.put("streams/warned-too", `{}`)
	s.warns(s.patchDestination("warned-endpoint", `{"subscribe": {"stream": "warned-too"}}`).Warnings, `"warned" are no longer sent`)
	s.warns(s.putDestination("warned-endpoint", endpointBody(r.URL, `"stream": "warned"`)).Warnings, `"warned-too" are no longer sent`)

	// Some JSON libraries write every unset field as null.
	s.warns(s.patchDestination("warned-endpoint", `{"description": "new", "labels": null}`).Warnings)
	nulls := `{"description": "newer", "subscribe": null, "profile": null, "http": {"signing": null}}`
	s.warns(s.patchDestination("warned-endpoint", nulls).Warnings, "subscribe was dropped", "profile was dropped",
		"http.signing.standard_webhooks was dropped", "http.webhook_id was dropped")
	s.warns(s.patchDestination("warned-endpoint", nulls).Warnings)
}

// oldReceiver refuses the payload "dead", and makes "waits" wait for an hour. It holds "flies" until it is released, and
// then hangs up.
func oldReceiver(t *testnode.T, release <-chan struct{}, seen *atomic.Int64) string {
	server := t.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		body, _ := io.ReadAll(req.Body)
		seen.Add(1)
		switch string(body) {
		case "dead":
			w.WriteHeader(http.StatusUnprocessableEntity)
		case "waits":
			w.WriteHeader(http.StatusConflict)
		default:
			select {
			case <-release:
			case <-t.Context().Done():
			}
			panic(http.ErrAbortHandler)
		}
	}))
	return server.URL
}

func backlogFollows(s *streamer, r *receiver) {
	release, seen := make(chan struct{}), &atomic.Int64{}
	s.putDestination("follows", `{"profile": "customer", "retry": {"preset": "standard", "schedule": ["1h"], "jitter": "none"},
		"http": {"timeout": "5m", "status_rules": {"422": "dead_letter"}, "url": "`+oldReceiver(s.t, release, seen)+`"}}`)
	dead, waits := s.enqueue("follows", "dead"), s.enqueue("follows", "waits", "Sealane-Ordering-Key", "a")
	flies := s.enqueue("follows", "flies", "Sealane-Ordering-Key", "b")
	s.enqueue("follows", "behind waits", "Sealane-Ordering-Key", "a")
	s.enqueue("follows", "behind flies", "Sealane-Ordering-Key", "b")
	s.until("the first attempts", func() bool {
		return seen.Load() == 3 && s.message(waits).State == sealanev1.GenerationState_RETRY_WAIT && len(s.deadLetters("destination=follows")) == 1
	})
	s.warns(s.patchDestination("follows", `{"http": {"url": "`+r.URL+`/new"}}`).Warnings)
	s.enqueue("follows", "after flies", "Sealane-Ordering-Key", "b")
	s.arrives(r, "/new", "waits", "behind waits")
	close(release)
	s.arrives(r, "/new", "waits", "behind waits", "flies", "behind flies", "after flies")
	s.operate(`"replay": {"message_ids": ["` + dead + `"]}`)
	s.arrives(r, "/new", "waits", "behind waits", "flies", "behind flies", "after flies", "dead")
	g := s.message(flies).Generations[0]
	expect(s, "the earlier version", g.RepinnedFromVersion, 1)
	expect(s, "the version", g.DestinationVersion, 2)
	expect(s, "has the time of the move", g.RepinnedAt != nil, true)
	expect(s, "possible duplicate", g.PossibleDuplicate, true)
	expect(s, "requests", seen.Load(), 3)
}

// A receiver with the wrong secret answers 400 to everything. That costs no message anything.
func badRequestIsAmbiguous(s *streamer, _ *receiver) {
	server := testreceiver.Start(s.t, testreceiver.Always(http.StatusBadRequest))
	s.putDestination("refusing", `{"profile": "customer", "retry": {"preset": "standard", "max_attempts": 2, "schedule": ["10ms"]},
		"circuit": {"open_for": "10ms", "max_open_for": "20ms"}, "http": {"url": "`+server.URL+`"}}`)
	good, bad := s.enqueue("refusing", "good"), s.enqueue("refusing", "bad")
	s.until("more attempts than the budget", func() bool { return s.message(good).Generations[0].AttemptsAdmitted > 3 })
	g := s.message(good).Generations[0]
	s.equal("while all fail", []any{g.AttemptsCounted, g.LastErrorClass}, "[0 HTTP_400]")
	server.SetScript(testreceiver.ByBody(map[string]int{"bad": http.StatusBadRequest}))
	others := 0
	s.until("the bad one fails alone", func() bool {
		others++
		s.enqueue("refusing", fmt.Sprint("other ", others))
		return s.message(bad).State == sealanev1.GenerationState_DEAD_LETTERED
	})
	s.until("the good one is delivered", func() bool { return s.message(good).State == sealanev1.GenerationState_DELIVERED })
}

// The old URL cannot be reached, the backlog has several pages, and the lane's leader stops just after the change.
func followingSurvivesFailover(t *testnode.T, c *trio) {
	const count, keys = 900, 300
	s, r, gone := newStreamer(t, slices.Collect(maps.Values(c.Nodes()))...), newReceiver(t), "http://"+t.FreeAddress()
	s.put("streams/failover", `{}`)
	s.putDestination("failover", endpointBody(gone, `"stream": "failover"`))
	s.fill("failover", count, func(i int, m *sealanev1.PublishRequest) { m.OrderingKey = strconv.Itoa(i % keys) })
	s.caughtUp("failover")
	s.operate(`"pause_lane": {"destination": "failover"}`)
	s.patchDestination("failover", `{"http": {"url": "`+r.URL+`/new"}}`)
	for id, n := range c.Nodes() {
		if shardOf(t, partsOf(n).Groups, "failover").Ref.Leads() {
			c.Stop(id)
			break
		}
	}
	s = newStreamer(t, slices.Collect(maps.Values(c.Nodes()))...)
	s.operate(`"resume_lane": {"destination": "failover"}`)
	s.until("the backlog", func() bool { return len(r.bodies("/new")) == count })
	next := map[int]int{}
	for _, body := range r.bodies("/new") {
		i, _ := strconv.Atoi(body)
		s.equal("the place of "+body+" under its key", i/keys, next[i%keys])
		next[i%keys]++
	}
}
