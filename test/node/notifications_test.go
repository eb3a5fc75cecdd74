package node

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/test/support/testreceiver"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/test/support/testnode"
)

// moodyReceiver answers every request with one status, until it is repaired.
type moodyReceiver struct{ *testreceiver.Receiver }

func newMoodyReceiver(t *testnode.T, status int) *moodyReceiver {
	return &moodyReceiver{testreceiver.Start(t, testreceiver.Always(status))}
}

func (r *moodyReceiver) repair() { r.SetScript(nil) }

// bodies returns the accepted bodies, sorted.
func (r *moodyReceiver) bodies() string {
	var accepted []string
	for _, q := range r.Matching(testreceiver.Request.Took) {
		accepted = append(accepted, string(q.Body))
	}
	slices.Sort(accepted)
	return strings.Join(accepted, " ")
}

// told returns the notifications in a stream that are about one destination. The client's type must know every field.
func (s *streamer) told(name, destination string) (all []client.Notification) {
	s.t.Helper()
	for _, e := range rest(s, &sealanev1.ListEntriesResponse{}, "GET streams/"+name+"/entries?page_size=1000", "").Entries {
		var n client.Notification
		d := json.NewDecoder(bytes.NewReader(e.Payload))
		d.DisallowUnknownFields()
		s.must(d.Decode(&n))
		s.equal("event type and attribute", []string{e.EventType, e.Attributes["destination"]}, []string{n.Type, n.Destination})
		s.equal("filters know the type "+n.Type, slices.Contains(stream.NotificationTypes, n.Type), true)
		if n.Destination == destination {
			all = append(all, n)
		}
	}
	return all
}

func (s *streamer) awaitTold(name, destination string, types ...string) (all []client.Notification) {
	s.t.Helper()
	s.until(fmt.Sprint(types, " of ", destination), func() bool { all = s.told(name, destination); return len(all) >= len(types) })
	var got []string
	for _, n := range all {
		got = append(got, n.Type)
	}
	s.equal("notifications of "+destination, got, types)
	return all
}

func (s *streamer) firstLane(destination string) *sealanev1.Lane {
	s.t.Helper()
	return rest(s, &sealanev1.ListLanesResponse{}, "GET lanes?consistency=linearizable&destination="+destination, "").Lanes[0]
}

func TestHealthOfDestinations(t *testing.T) {
	t.Parallel()
	scenarios := map[string]func(*streamer){
		"resume": func(s *streamer) { disableAndResume(s, "resumed", false) },
		"skip":   func(s *streamer) { disableAndResume(s, "skipped", true) },
		"labels": notificationsOfATenant, "bad input": badHealthSettings,
	}
	for name, scenario := range scenarios {
		scenarios[name] = func(s *streamer) {
			s.put("streams/told", `{"notifications":"namespace"}`)
			s.put("streams/told-all", `{"notifications":"cluster","partitions":1}`)
			s.equal("scope", s.stream("told-all").Notifications, sealanev1.Notifications_cluster)
			scenario(s)
		}
	}
	runScenarios(t, 1, scenarios)
}

func disableAndResume(s *streamer, name string, skip bool) {
	gone, other := newMoodyReceiver(s.t, http.StatusGone), newMoodyReceiver(s.t, http.StatusOK)
	s.put("streams/"+name, `{"partitions":2}`)
	s.push(name, gone.URL, `"circuit":{"disable_after_gone":"1s"},`, fmt.Sprintf(`"stream":%q,"event_types":["wanted"]`, name))
	s.push(name+"-other", other.URL, "", fmt.Sprintf(`"stream":%q`, name))
	publish := func(eventType string, payloads ...string) {
		for _, p := range payloads {
			s.publish(name, p, "Sealane-Event-Type", eventType)
		}
	}
	publish("wanted", "a1", "a2", "a3")
	n := s.awaitTold("told", name, client.DestinationDisabled)[0]
	s.equal("notification", []string{n.Namespace, n.Cause, n.ErrorClass}, "[default GONE HTTP_410]")
	s.equal("a date without retention by age", n.EventsKeptUntil.IsZero(), true)
	l := s.firstLane(name)
	s.equal("lane", []any{l.Gate, l.Hold, l.Disabled.Cause, l.Disabled.PausedByOperator}, "[PAUSED DISABLED GONE false]")

	publish("wanted", "b1", "b2")
	publish("unwanted", "b3")
	s.until("the other endpoint goes on", func() bool { return other.bodies() == "a1 a2 a3 b1 b2 b3" })
	s.until("the subscription says why it stops", func() bool { return strings.Contains(s.subscription(name).Blocked, "is disabled") })
	s.equal("pending", s.firstLane(name).Pending, 3)

	gone.repair()
	resume := fmt.Sprintf(`{"operation_id":%q,"reason":"repaired","resume_lane":{"destination":%q,"skip_missed":%t}}`, name, name, skip)
	s.complete("POST operations", resume)
	publish("wanted", "c1")
	want, skipped := "a1 a2 a3 b1 b2 c1", 0
	if skip {
		want, skipped = "a1 a2 a3 c1", 2
	}
	s.equal("skipped, also when asked again", rest(s, &sealanev1.Operation{}, "POST operations", resume).Progress.MissedSkipped, skipped)
	s.caughtUp(name)
	s.until("nothing is pending", func() bool { return s.firstLane(name).Pending == 0 })
	s.equal("delivered", gone.bodies(), want)
	s.awaitTold("told", name, client.DestinationDisabled, client.DestinationRecovered)
}

func notificationsOfATenant(s *streamer) {
	in := []string{"Sealane-Namespace", "acme"}
	rest(s, &sealanev1.Namespace{}, "POST namespaces", `{"name":"acme","reason":"test","labels":{"plan":"gold"}}`)
	refusing, listener := newMoodyReceiver(s.t, http.StatusUnprocessableEntity), newMoodyReceiver(s.t, http.StatusOK)
	s.putIn("acme", "streams/own", `{"notifications":"namespace"}`)
	s.push("listener", listener.URL, "", `"stream":"told-all","attributes":{"namespace":"acme"}`)
	rest(s, &sealanev1.ApplyDestinationResponse{}, "PUT destinations/billing",
		fmt.Sprintf(`{"labels":{"team":"money"},"http":{"url":%q}}`, refusing.URL), in...)
	id := rest(s, &sealanev1.SubmitResponse{}, "POST messages", `{"destination":"billing","idempotency_key":"k"}`, in...).MessageId

	s.until("the webhook of the notification", func() bool { return listener.bodies() != "" })
	n, err := client.ParseNotification([]byte(listener.bodies()))
	s.must(err)
	expect(s, "type", n.Type, "messages.failed")
	expect(s, "namespace", n.Namespace, "acme")
	expect(s, "labels of the namespace", n.NamespaceLabels, map[string]string{"plan": "gold"})
	expect(s, "labels", n.Labels, map[string]string{"team": "money"})
	expect(s, "cause", n.Cause, "HTTP_422")
	expect(s, "messages", *n.Messages, client.FailedMessages{DeadLettered: 1, FirstID: id})
	s.equal("in the stream of another namespace", len(s.told("told", "billing")), 0)

	var own []*sealanev1.Entry
	s.until("the customer's own notification", func() bool {
		own = rest(s, &sealanev1.ListEntriesResponse{}, "GET streams/own/entries", "", in...).Entries
		return len(own) > 0
	})
	s.contains("the customer's notification", string(own[0].Payload),
		`"namespace_labels":{},"destination":"billing","labels":{"team":"money"}`)
	widened := rest(s, &sealanev1.ApplyStreamResponse{}, "PUT streams/own", `{"notifications":"cluster"}`, in...)
	s.contains("the warning", strings.Join(widened.Warnings, "\n"), "notifications of all namespaces")
}

func badHealthSettings(s *streamer) {
	const url = `"http":{"url":"http://127.0.0.1:1/"}`
	s.refused("PUT destinations/bad", `{"circuit":{"disable_after":"0.5s"},`+url+`}`, "INVALID_REQUEST", "circuit.disable_after")
	s.refused("PUT destinations/bad", `{"lane":{"rate_per_minute":30,"rate_per_second":1},`+url+`}`, "INVALID_REQUEST", "excludes")
	s.refused("PUT subscriptions/bad", `{"stream":"told","circuit":{"notify_after":"5s"}}`, "INVALID_REQUEST", "circuit.notify_after")
	s.refused("PUT streams/bad", `{"notifications":7}`, "INVALID_REQUEST", "namespace or cluster")
	s.put("destinations/slow", `{"lane":{"rate_per_minute":30},"circuit":{"disable_after":"0s"},`+url+`}`)
	s.equal("rate", rest(s, &sealanev1.Destination{}, "GET destinations/slow", "").Lane.RatePerMinute, 30)
	s.refused("POST operations", `{"operation_id":"bad","reason":"test","resume_lane":{"destination":"slow","slot":0,"skip_missed":true}}`,
		"INVALID_REQUEST", "skip_missed")
}
