package console

import (
	"net/http"
	"slices"
	"testing"

	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/test/support/testreceiver"
)

const (
	includeSkipped   = "Include events that it was never sent"
	includeDelivered = "Include events that were delivered"
)

// publishTypes publishes an event of each type, and returns their IDs.
func (n *node) publishTypes(eventTypes ...string) (ids []string) {
	n.t.Helper()
	for _, eventType := range eventTypes {
		published, err := n.Publish(n.t.Context(), client.Entry{Stream: "events", EventType: eventType})
		n.ok(nil, err)
		ids = append(ids, published.EventID)
	}
	return ids
}

// receivedSince checks that the receiver has got each of the events once after its first requests, and no other.
func (n *node) receivedSince(first int, want ...string) {
	n.t.Helper()
	var got []string
	for _, request := range n.record.Requests()[first:] {
		got = append(got, request.Header.Get("Webhook-Id"))
	}
	if !slices.Equal(slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(want))) {
		n.t.Errorf("the receiver has got %q, want %q", got, want)
	}
}

func TestPortalRecoversWhatItCounts(t *testing.T) {
	c := startPortalCustomer(t)
	n := c.n
	before := n.publishTypes("invoice.paid", "invoice.overdue")
	n.endpoint("shop", `, "event_types": ["invoice.*"]`, "")
	delivered := n.publishTypes("invoice.paid", "invoice.paid")
	n.awaitTotals("shop", `{"delivered": 2}`)
	c.switchOff("shop")
	whileOff := n.publishTypes("invoice.paid", "user.created")
	n.update("shop", `{"switched_off": false}`)
	c.pause("shop")
	cancelled := n.messageOf(n.publishTypes("invoice.paid")[0])
	c.do(c.provider.In("acme"), `"cancel_messages": {"destination": "shop"}`)
	n.await("CANCELLED", cancelled)
	c.do(c.link, `"resume_lane": {"destination": "shop"}`)

	c.visit("endpoints/shop")
	c.click("Recover")
	c.sees("0 events would be sent")
	c.click(includeSkipped)
	c.sees("3 events would be sent", "3 that it was never sent", "Left out: 1 withdrawn or cancelled by the provider")
	c.fill("Period", "custom")
	c.fill("Since", "2001-01-01T00:00")
	c.fill("Until", "2002-01-01T00:00")
	c.sees("0 events would be sent")
	c.fill("Until", "")
	c.fill("Event types", "invoice.paid, user.*")
	c.click(includeDelivered)
	c.sees("4 events would be sent", "2 that it was never sent, 2 that were delivered before")
	c.checkPortal("recover-range")
	c.click("Recover")
	c.sees("4 events queued")
	c.click("Done")
	n.awaitTotals("shop", `{"delivered": 6}`)
	n.receivedSince(2, before[0], delivered[0], delivered[1], whileOff[0])

	// The search for an event leads to the same dialog.
	c.visit("events?find=" + before[1])
	c.seesRow("/shop", "added after this event")
	c.checkPortal("recover-offer")
	c.click("Recover")
	c.sees("1 event would be sent")
	c.click("Recover")
	c.click("Done")
	n.awaitTotals("shop", `{"delivered": 7}`)
	n.receivedSince(6, before[1])

	// These results need more events, or older ones, than a test in a browser can afford.
	c.step("tamper", "operations", "200", `{"state": "COMPLETED", "progress": {"recover": {"dead_lettered": "0",
		"expired": "0", "waiting": "0", "uncertain": "0", "delivered": "0", "skipped": "90000", "not_known": "0", "unrelayed": "0",
		"at_least": true, "kept_since": "2020-01-01T00:00:00Z", "left_out": {"not_known": "5"}}}}`)
	c.visit("endpoints/shop")
	c.click("Recover")
	c.sees("At least 90,000 events would be sent", "Left out: 5 without a record", "begins before the oldest event")
}

func TestRecoverGoesOnForASlowReceiver(t *testing.T) {
	const events = 6
	n := startNode(t, inMemory)
	n.declareEvents()
	for range events {
		n.publish("invoice.paid")
	}
	receiver := testreceiver.Start(t, testreceiver.Always(testreceiver.Late))
	n.endpoint("slow", "", `, "lane": {"max_in_flight": 1}`)
	n.update("slow", `{"http": {"url": %q, "timeout": "300s"}}`, receiver.URL)
	const noError = `!document.querySelector("dialog :is(.notice.bad, .notice.warn)")`

	portal := n.browse(n.link("3600s").Url)
	portal.click(receiver.URL)
	portal.click("Recover")
	portal.click(includeSkipped)
	portal.sees("6 events would be sent")
	portal.click("Recover")
	receiver.Await(t, 1, testreceiver.Any)
	portal.sees("queued so far", "as fast as the receiver takes them")
	portal.until(noError)
	portal.checkPortal("recovering")
	portal.click("Continue in the background")
	portal.until(`!document.querySelector("dialog")`)

	var id string
	for _, op := range n.operations("Requested in the portal") {
		id = op.OperationId
	}
	console := n.signIn("operator", "operations/"+id)
	console.sees("queued so far")
	console.checkLayout("recovering")
	receiver.SetScript(testreceiver.Always(http.StatusOK))
	console.seesSoon("6 messages queued", "6 that it was never sent")
	n.awaitTotals("slow", `{"delivered": 6}`)
}
