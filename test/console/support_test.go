package console

import (
	"fmt"
	"testing"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/test/support/testapi"
	"github.com/sealane/sealane/test/support/testscale"
	"github.com/sealane/sealane/test/support/testwait"
)

// endpoint applies an endpoint of the stream events. Its name is also its path at the receiver.
func (n *node) endpoint(name, subscribe, settings string) {
	n.t.Helper()
	n.ok(n.Destinations().ApplyDestination(n.t.Context(), parse(&sealanev1.ApplyDestinationRequest{},
		`{"destination": {"name": %q, "http": {"url": "%s/%[1]s", "status_rules": {"422": "dead_letter"}},
		"subscribe": {"stream": "events"%[3]s}%[4]s}}`, name, n.receiver.URL, subscribe, settings)))
}

func (n *node) operate(id, parameters string) {
	n.t.Helper()
	testapi.New(n.t, n.Client).Begin(id, "%s", parameters)
}

func (n *node) publishWithKey(key string) (eventID string) {
	n.t.Helper()
	published, err := n.Publish(n.t.Context(), client.Entry{
		Stream: "events", EventType: "invoice.paid", IdempotencyKey: key, Payload: []byte(examplePayload),
	})
	n.ok(nil, err)
	return published.EventID
}

// disabledEndpoint adds an endpoint, and lets one event fail until it is disabled. The name must begin with "busy".
func (n *node) disabledEndpoint(name string) {
	n.t.Helper()
	n.endpoint(name, "", `, "circuit": {"disable_after": "1s", "failure_threshold": 1, "open_for": "0.1s"}`)
	n.publishWithKey("earlier")
	testwait.Until(n.t, "the endpoint is disabled", func() bool {
		lanes := must(n.Query().ListLanes(n.t.Context(), &sealanev1.ListLanesRequest{Destination: name})).Lanes
		return len(lanes) > 0 && lanes[0].Disabled != nil
	})
}

// seesRow waits for a row of a table that has all the texts.
func (u *tab) seesRow(texts ...string) {
	u.t.Helper()
	u.step("seesRow", texts...)
}

// TestWeNeverGotIt answers one ticket for each cause, in the console and in the portal.
func TestWeNeverGotIt(t *testing.T) {
	n := startNode(t, inMemory)
	n.declareEvents()
	n.disabledEndpoint("busy-disabled")
	n.endpoint("filtered", `, "event_types": ["user.*"]`, "")
	n.endpoint("off", "", `, "switched_off": true`)
	n.endpoint("paused", "", "")
	n.operate("pause", `"pause_lane": {"destination": "paused"}`)
	n.endpoint("refusing", "", "")
	n.endpoint("expired", "", `, "retry": {"lifetime": "0.2s"}`)
	n.operate("hold", `"pause_lane": {"destination": "expired"}`)
	n.endpoint("working", "", "")
	erased := n.publishWithKey("invoice-3")
	n.operate("erase", fmt.Sprintf(`"erase": {"stream": "events", "entry_id": %q}`, erased))
	missing := n.publishWithKey("invoice-4")
	n.endpoint("later", "", "")

	u := n.signIn("reader", "")
	for _, text := range []string{missing, "invoice-4"} {
		u.open("cluster")
		u.fill(searchBox, text)
		u.click("What became of invoice.paid")
		u.seesRow("working", "Delivered")
	}
	u.seesRow("filtered", "Filtered out", "user.*")
	u.seesRow("off", "Switched off")
	u.seesRow("busy-disabled", "Disabled", "kept failing")
	u.seesRow("later", "Created later")
	u.seesRow("paused", "Waiting", "Delivery is paused", "By admin")
	u.seesRow("refusing", "Failed", "answered 422")
	u.seesRow("expired", "Expired")
	u.isNotOffered("Resume", "Recover")
	u.checkLayout("trace")
	u.fill("Destination", "paused")
	u.rows(1)
	u.until(`document.querySelector("td a.id").click() === undefined`)
	u.sees("Message to paused", "Delivery is paused")
	u.isNotOffered("Resume")
	u.checkLayout("waiting")
	u.open("trace?event=" + erased)
	u.seesRow("paused", "Erased")
	u.checkLayout("trace-erased")

	n.endpoint("filtered", "", "") // the reason stays true
	u = n.browse(n.link("3600s").Url)
	u.click("Events")
	u.fill("Event ID or key", "invoice-4")
	u.seesRow("/filtered", "did not include")
	u.seesRow("/off", "was switched off")
	u.seesRow("/busy-disabled", "kept failing")
	u.seesRow("/later", "added after")
	u.seesRow("/refusing", "Failed", "422")
	u.seesRow("/expired", "Expired")
	u.seesRow("/paused", "Waiting")
	u.checkPortal("never-got-it")
	u.click("Waiting")
	u.until(`!user.sees("/refusing") && user.click("invoice.paid")`)
	u.sees("The event waits. The provider has paused the endpoint")
	u.checkPortal("waiting")
	u.open("events?find=" + erased)
	u.seesRow("/busy-disabled", "content was erased")
	u.seesRow("/later", "content was erased")

	n.ok(n.Streams().ApplyStream(t.Context(), parse(&sealanev1.ApplyStreamRequest{},
		`{"name": "events", "force": true, "stream": {"retention_max_age": "1s"}}`)))
	u.open("events?find=" + missing)
	u.until(`user.refresh() && user.sees("added after this event. The event is no longer kept.")`)
}

func TestTraceNamesAPushSubscription(t *testing.T) {
	n := startNode(t, inMemory)
	n.declareEvents()
	n.endpoint("crm", `, "event_types": ["user.*"]`, "")
	n.ok(n.Subscriptions().ApplySubscription(t.Context(), parse(&sealanev1.ApplySubscriptionRequest{},
		`{"subscription": {"name": "feed", "stream": "events", "destination": "crm"}}`)))
	u := n.signIn("reader", "trace?event="+n.publishWithKey("invoice-1"))
	u.seesRow("crm", "Filtered out")
	u.seesRow("crm", "Subscription feed", "Delivered")
	u.checkLayout("trace-subscription")
}

// The overview in the sidebar is polled on every page, so its requests show how many refreshes were due.
func TestASearchIsNotPolled(t *testing.T) {
	u := startNode(t, inMemory).signIn("operator", "messages?type=rare")
	u.sees("These results do not refresh by themselves")
	u.until(`(() => {
		const { fetch, setTimeout } = window, urls = [];
		window.fetch = (url, options) => (urls.push(String(url)), fetch(url, options));
		window.setTimeout = (run, ms) => setTimeout(run, ms === 3000 ? 20 : ms);
		window.requests = (word) => urls.filter((url) => url.includes(word)).length;
		return true;
	})()`)
	u.click("Refresh")
	u.until(`requests("overview") > 10`)
	if got := evaluate[int](u, `requests("event_type=rare")`); got != 1 {
		t.Errorf("one click has repeated the search %d times", got)
	}
}

func TestDeadLettersByError(t *testing.T) {
	n := startNode(t, inMemory)
	n.declareEvents()
	n.ok(n.Subscriptions().ApplySubscription(t.Context(), parse(&sealanev1.ApplySubscriptionRequest{},
		`{"subscription": {"name": "workers", "stream": "events"}}`)))
	for i, text := range []string{"ReadTimeout in order 81723", "ReadTimeout in order 99214", "KeyError: " + markup + "\n  at line 7"} {
		n.publish([]string{"invoice.paid", "user.created"}[i%2])
		read := must(n.Subscriptions().Read(t.Context(), &sealanev1.ReadRequest{Name: "workers"}))
		n.ok(n.Subscriptions().Nack(t.Context(), &sealanev1.NackRequest{
			Name: "workers", Receipts: []string{read.Deliveries[0].Receipt}, Error: text, Permanent: true,
		}))
	}
	u := n.signIn("operator", "dead-letters")
	u.seesRow("ReadTimeout in order *", "2")
	u.seesRow("invoice.paid", "KeyError: "+markup)
	u.checkLayout("dead-letters-by-error")
	u.click("ReadTimeout in order *")
	u.rows(2)
	u.fill("Event type", "user.*")
	u.rows(1)
	u.click("Replay all")
	u.sees("1 message would be sent again", "of the type user.*")
	u.confirm("Replay", "fixed")
	u.seesRow("order 99214", "Replayed")
	u.click("Show all causes")
	u.isNotOffered("Show all causes")
}

func TestCancelAndSwitchOff(t *testing.T) {
	n := startNode(t, inMemory)
	n.ok(n.Destinations().ApplyDestination(t.Context(), n.webhook("mail")))
	var ids []string
	for _, eventType := range []string{"promo.spring", "promo.summer", "receipt"} {
		m := client.Message{Destination: "mail", EventType: eventType, DeliverAt: time.Now().Add(time.Hour)}
		ids = append(ids, must(n.Submit(t.Context(), m)).MessageID)
	}
	u := n.signIn("admin", "destinations/mail")
	u.click("Cancel messages")
	u.sees("3 messages would be cancelled")
	// This timer fires before the pause in typing has passed, while the count is still that of all three messages.
	u.until(`user.fill("Event type, such as invoice.*", "promo.*") &&
		setTimeout(() => { window.lockedWhileTyping = document.querySelector("dialog [type=submit]").disabled })`)
	u.until(`window.lockedWhileTyping`)
	u.sees("2 messages would be cancelled")
	u.checkLayout("cancel")
	late := client.Message{Destination: "mail", EventType: "promo.late", DeliverAt: time.Now().Add(time.Hour)}
	ids = append(ids, must(n.Submit(t.Context(), late)).MessageID)
	u.confirm("Cancel them", "wrong list")
	n.await("CANCELLED", ids[:2]...)
	n.await("SCHEDULED", ids[2:]...)

	u.click("Switch off")
	u.sees("Submits are refused")
	u.click("Switch off")
	u.sees("Switched off", "Switch on")
	u.isNotOffered("Send a test message")
	u.checkLayout("switched-off")
}

// manyTypes returns a catalog with 14 groups of 8 types, and 2 types without a group.
func manyTypes() (types []*sealanev1.CatalogEventType) {
	for i := range 14 * 8 {
		types = append(types, &sealanev1.CatalogEventType{Name: fmt.Sprintf("group%d.type%d", i/8, i%8)})
	}
	return append(types, &sealanev1.CatalogEventType{Name: "ping"}, &sealanev1.CatalogEventType{Name: "alone.here"})
}

func TestPortalOfALargeCatalog(t *testing.T) {
	testscale.Nightly(t)
	n := startNode(t, inMemory)
	n.declareEvents()
	platform := &sealanev1.Platform{EventTypes: manyTypes(), RevealSecrets: true}
	n.ok(n.Platform().ApplyPlatform(t.Context(), &sealanev1.ApplyPlatformRequest{Platform: platform}))
	n.endpoint("regional", `, "attributes": {"region": ["eu"]}`, "")
	u := n.browse(n.link("3600s").Url)
	u.seesRow("/regional", "with a filter on attributes")

	u.click("Add endpoint")
	u.fill("URL", n.receiver.URL+"/regional")
	u.sees("Another endpoint has this URL")
	u.click("All events")
	u.click("group0.type1")
	for i := range 10 {
		u.click(fmt.Sprintf("All of group%d.*", i))
	}
	u.click("group10.type3")
	u.isNotOffered("group0.type1", "All of alone.*")
	u.checkPortal("groups")
	u.fill("URL", n.receiver.URL+"/old")
	u.click("Add")
	u.sees("checks signatures with this secret")
	secret := evaluate[string](u, `document.querySelector("dialog code").innerText`)
	u.click("Done")
	u.sees("group0.*, group1.*", "group10.type3")
	u.click("Show secret")
	u.click("Show")
	u.sees(secret)
	u.checkPortal("revealed")
	u.click("Done")

	u.click("Send a test event")
	u.click("Send")
	u.until(`user.refresh() && user.sees("Attempt 1: delivered")`)
	u.click("‹ Endpoint")
	u.changeURL(n.receiver.URL + "/new")
	u.sees("group0.*, group1.*")
	u.seesRow("Test", "To "+n.receiver.URL+"/old", "200")
	for _, step := range [][2]string{{"Switch off", "New events are skipped"}, {"Switch on", "Active"}} {
		u.click(step[0])
		u.sees("Switch this endpoint")
		u.click(step[0])
		u.sees(step[1])
		u.checkPortal(step[0])
	}
}

func TestTraceOfAnEventWithoutAMessage(t *testing.T) {
	n := startNode(t, inMemory)
	n.declareEvents()
	n.endpoint("working", "", "")
	n.endpoint("refusing", "", "")
	event := n.publishWithKey("invoice-1")
	n.awaitTotals("working", `{"delivered": 1}`)
	n.awaitTotals("refusing", `{"dead_letters": 1}`)
	for _, m := range must(n.Query().ListMessages(t.Context(), &sealanev1.ListMessagesRequest{EventId: event})).Messages {
		testapi.New(t, n.Client).Operate(`"purge": {"message_ids": [%q]}`, m.Id)
	}

	u := n.signIn("operator", "trace?event="+event)
	u.seesRow("working", "Delivered", "no longer kept")
	u.seesRow("refusing", "Failed", "no longer kept", "Recover")
	u.checkLayout("trace-without-messages")
	u = n.browse(n.link("3600s").Url)
	u.click("Events")
	u.fill("Event ID or key", event)
	u.seesRow("/working", "Delivered", "The endpoint accepted it")
	u.seesRow("/refusing", "Failed", "could not be delivered", "Recover")
	u.checkPortal("without-messages")
}
