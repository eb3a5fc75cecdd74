package node

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testreceiver"
	"github.com/sealane/sealane/test/support/testscale"
)

// troubled is an endpoint whose receiver answers every request with one status, until the test changes that.
type troubled struct {
	*portalCase
	hook *testreceiver.Receiver
}

func newTroubled(t *testnode.T, status, events int) *troubled {
	e := &troubled{portalCase: startTenancy(t).newPortalCase(t)}
	e.hook = testreceiver.Start(t, testreceiver.Always(status))
	e.customer.put("destinations/hook", endpointBody(e.hook.URL, `"stream": "events"`))
	for i := range events {
		e.admin.publish("events", "{}", "Sealane-Event-Type", fmt.Sprint("invoice.", i%3))
	}
	return e
}

func (e *troubled) count(filter string) int {
	return len(rest(e.customer, &sealanev1.ListMessagesResponse{}, "GET messages?destination=hook&"+filter, "").Messages)
}

func TestStatusOfAllEventsIsTheEndpointsFault(t *testing.T) {
	t.Parallel()
	for _, status := range []int{402, 422, 501} {
		t.Run(fmt.Sprint(status), func(t *testing.T) {
			testnode.Simulate(t, func(t *testnode.T) {
				e := newTroubled(t, status, 30)
				time.Sleep(4 * time.Second)
				e.customer.equal("pending", e.count("pending=true"), 30)
				e.customer.equal("of two types", e.count("event_type=invoice.0,invoice.2"), 20)
				e.hook.SetScript(nil)
				e.customer.until("all have arrived", func() bool { return e.count("state=DELIVERED") == 30 })
				e.customer.equal("pending at the end", e.count("pending=true&newest_first=true"), 0)
			})
		})
	}
}

func TestTestEventIsTheNextTrial(t *testing.T) {
	testscale.Check(t)
	t.Parallel()
	for _, status := range []int{404, 502} {
		t.Run(fmt.Sprint(status), func(t *testing.T) {
			testnode.Simulate(t, func(t *testnode.T) {
				e := newTroubled(t, status, 30)
				time.Sleep(14 * time.Minute)
				e.customer.until("the circuit stays open for a while", func() bool {
					lane := rest(e.customer, &sealanev1.ListLanesResponse{}, "GET lanes?destination=hook", "").Lanes[0]
					return time.Until(lane.Targets[0].GetCircuit().GetOpenUntil().AsTime()) > 20*time.Second
				})
				e.hook.SetScript(nil)
				rest(e.customer, &sealanev1.SubmitResponse{}, "POST messages", `{"destination": "hook"}`)
				time.Sleep(2 * time.Second)
				synctest.Wait()
				taken := e.hook.Matching(testreceiver.Request.Took)
				if len(taken) == 0 || taken[0].Header.Get("Sealane-Attr-Test-Event") != "true" {
					t.Fatalf("the requests after the repair: %v", taken)
				}
				e.customer.until("the backlog follows", func() bool { return e.count("state=DELIVERED") > 1 })
			})
		})
	}
}

func portalFlood(c *portalCase) {
	u := c.customer
	u.put("destinations/hook", c.endpoint("events", "/ok", ""))
	for range 20 {
		c.admin.publish("events", "{}")
	}
	u.until("the events", func() bool { return len(c.receiver.requests()) == 20 })
	id := u.newestMessage("hook", "DELIVERED")
	rest(c.with(c.t, "all"), &sealanev1.Namespace{}, "PATCH namespaces/"+c.namespace, `{"quota": {"messages_per_second": 32}}`)
	began := time.Now()
	u.operate(`"recover": {"destination": "hook", "include_delivered": true}`)
	if took := time.Since(began); took < 8*time.Second {
		c.t.Errorf("20 events at a sixteenth of 32 a second took %s", took)
	}
	resend := `"replay": {"message_ids": ["` + id + `"], "allow_duplicate": true}`
	for range 60 {
		rest(u, &sealanev1.Operation{}, "POST operations", operationBody(resend))
	}
	u.refused("POST operations", operationBody(resend), "PORTAL_LIMIT", "60 resends a minute")
}

func portalKeepsExpireAt(c *portalCase) {
	u := c.customer
	u.put("destinations/hook", c.endpoint("events", "/ok", ""))
	u.operate(`"pause_lane": {"destination": "hook"}`)
	id := c.admin.submitTo("hook", "code", "Sealane-Expire-At", timeIn(time.Second)).MessageId
	u.newestMessage("hook", "EXPIRED")
	resend := `"replay": {"message_ids": ["` + id + `"]`
	u.contains("a resend", u.outcome(resend+`}`).GetError().GetMessage(), "past its expire_at")
	recovered := u.outcome(`"recover": {"destination": "hook"}`).GetProgress().GetRecover()
	u.equal("left out", recovered.GetLeftOut().GetPastExpireAt(), 1)
	u.refused("POST operations", operationBody(resend+`, "ignore_expire_at": true}`), "NOT_FOR_PORTAL", "ignore_expire_at")
	u.equal("generation", c.admin.message(id).Generation, 1)
}

func portalMistakes(c *portalCase) {
	u := c.customer
	c.admin.put("streams/events", `{"partitions": 1, "event_types": [{"name": "invoice.paid"}, {"name": "user.created"}]}`)
	apply := func(s *streamer, body string) []string {
		return rest(s, &sealanev1.ApplyDestinationResponse{}, "PUT destinations/hook", body).Warnings
	}
	for filter, advice := range map[string][]string{
		"invoice.paid": nil, "user.*": nil, "*": nil, "invoice.payed": {`the nearest is "invoice.paid"`},
		"User.Created": {`the nearest is "user.created"`}, "invoice": {`did you mean "invoice.*"`}, "invoice.#": {`did you mean "invoice.*"`},
		"invoice.>": {`did you mean "invoice.*"`}, "invoice.paid,user.created": {"list each type by itself"},
	} {
		u.warns(apply(u, endpointBody(c.receiver.URL, `"stream": "events", "event_types": ["`+filter+`"]`)), advice...)
	}
	for url, advice := range map[string]string{
		"10.0.0.1:8080/hook": "like https://example.com", "example.com/hook": "must begin with http://",
		"https://192.168.1.1/hook": "private address", "https://ada:secret@example.com": "secret header Authorization",
	} {
		u.refused("PUT destinations/hook", endpointBody(url, `"stream": "events"`), "INVALID_REQUEST", advice)
	}
	apply(u, c.endpoint("events", "/hook\u200b", `, "headers": {"X-Tenant": "a", "X-Kept": "b"}`))
	u.equal("the URL", rest(u, &sealanev1.Destination{}, "GET destinations/hook", "").GetHttp().GetUrl(), c.receiver.URL+"/hook")
	again := apply(c.admin, `{"http": {"url": "https://192.168.1.1", "headers": {"x-kept": "c"}}}`)
	u.warns(again, "http.headers.X-Tenant was dropped", "--allow-destinations "+c.namespace+"=192.168.1.1/32:443")

	signUp := `{"name": "` + c.namespace + `", "reason": "signed up again", "streams": ["more"]`
	platform := c.with(c.t, "all")
	platform.refused("POST namespaces", signUp+"}", "NAMESPACE_EXISTS", "allow_existing")
	u.equal("unchanged", rest(platform, &sealanev1.CreateNamespaceResponse{}, "POST namespaces", signUp+`, "allow_existing": true}`).Unchanged, true)
	rest(c.admin, &sealanev1.Stream{}, "GET streams/more", "")
	c.admin.refused("POST portalLinks", `{"streams": "events"}`, "INVALID_JSON", "a list in brackets")
	u.refused("POST operations", operationBody(`"recover": {"destination": "hook", "since": "2h"}`), "INVALID_JSON", "like 2030-01-02T")
}

// restorePortal returns the platform and a customer of a restored cluster that is still paused. The customer's endpoint
// hook selects the type wanted, and has skipped an event of the type other.
func restorePortal(t *testnode.T) (c *portalCase, all, customer *streamer) {
	s := startTenancy(t)
	c = s.newPortalCase(t)
	c.customer.put("destinations/hook", endpointBody(c.receiver.URL, `"stream": "events", "event_types": ["wanted"]`))
	c.admin.publish("events", "{}", "Sealane-Event-Type", "other")
	m, _ := t.Restore(t.Backup(s.with(t, "all").node().cluster), "node-1", s.configure)
	s.nodes[0] = m.Start()
	all = s.with(t, "all")
	return c, all, c.linkOf(all, "{}", "Sealane-Namespace", c.namespace)
}

func TestPortalShowsThePauseOfARestore(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		_, all, customer := restorePortal(t)
		state := func() sealanev1.SendState_Value {
			list := rest(customer, &sealanev1.ListDestinationSummariesResponse{}, "GET destinationSummaries", "")
			return list.Destinations[0].SendStatus.State
		}
		expect(all, "the endpoint's state", state(), sealanev1.SendState_ON_HOLD)
		resume := operationBody(`"resume_lane": {"destination": "hook"}`)
		customer.refused("POST operations", resume, "ON_HOLD", "on hold")
		customer.refused("DELETE destinations/hook", "", "ON_HOLD", "on hold")
		all.operate(`"resume_cluster": {}`)
		all.until("the pause ends", func() bool { return state() == sealanev1.SendState_READY })
	})
}

func TestFilterChangesInTheRestorePause(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		c, all, customer := restorePortal(t)
		const wider = `{"subscribe": {"event_types": ["wanted", "other"]}}`
		before := c.receiver.Count()
		rest(customer, &sealanev1.UpdateDestinationResponse{}, "PATCH destinations/hook", wider)
		all.operate(`"resume_cluster": {}`)
		all.until("the lag is 0", func() bool {
			return rest(all, &sealanev1.Subscription{}, "GET subscriptions/hook", "", "Sealane-Namespace", c.namespace).GetLag() == 0
		})
		pass(time.Minute)
		expect(all, "the requests after the resume", c.receiver.Count()-before, 0)
	})
}
