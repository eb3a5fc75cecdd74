package console

import (
	"fmt"
	"testing"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/test/support/testapi"
	"github.com/sealane/sealane/test/support/testreceiver"
	"github.com/sealane/sealane/test/support/testwait"
)

func (u *tab) seesHeadline(text string) {
	u.t.Helper()
	u.seesSoon(text)
	u.until(fmt.Sprintf(`document.querySelector(".history > h2").innerText === %q`, text))
}

func (n *node) awaitTotals(name, want string) {
	n.t.Helper()
	totals := parse(&sealanev1.MessageTotals{}, "%s", want)
	testwait.Until(n.t, name+" has "+want, func() bool {
		list := must(n.Query().ListDestinationSummaries(n.t.Context(), &sealanev1.ListDestinationSummariesRequest{NamePrefix: name}))
		got := list.Destinations[0].Totals
		return got.Pending == totals.Pending && got.Delivered == totals.Delivered && got.DeadLetters == totals.DeadLetters
	})
}

func TestCountsAreOfThePresent(t *testing.T) {
	n := startNode(t, inMemory)
	n.declareEvents()
	portal := n.browse(n.link("3600s").Url)
	portal.sees("No endpoints yet")
	console := n.signIn("operator", "destinations")
	publish := func(count int, eventType string) {
		for range count {
			n.publish(eventType)
		}
	}

	// An outage after two deliveries.
	n.endpoint("outage", `, "event_types": ["user.created"]`, "")
	publish(2, "user.created")
	n.awaitTotals("outage", `{"delivered": 2}`)
	n.update("outage", `{"http": {"url": "%s/busy"}}`, n.receiver.URL)
	publish(4, "user.created")
	n.awaitTotals("outage", `{"delivered": 2, "pending": 4}`)
	console.open("destinations/outage")
	console.seesHeadline("4 messages waiting")
	portal.open("endpoints/outage")
	portal.seesHeadline("4 events waiting")
	portal.sees("Last 24 hours: 2 delivered")
	portal.checkPortal("outage")
	portal.click("Switch off")
	portal.sees("4 waiting events will be kept")
	portal.checkPortal("switch-off-waiting")
	portal.click("Cancel")

	// The events of a disabled endpoint wait in their stream.
	n.disabledEndpoint("busy")
	publish(11, "invoice.paid")
	portal.open("endpoints/busy")
	portal.seesHeadline("12 events waiting")
	portal.click("Waiting")
	portal.sees("Waiting\n12", "Not listed until their turn comes: 11 events")
	portal.click("Delete")
	portal.sees("12 waiting events will not be sent")
	portal.checkPortal("delete-waiting")
	portal.open("")
	portal.seesRow("/busy\n", "Disabled", "\t12\t")
	for _, path := range []string{"destinations", "destinations?show=troubled", "subscriptions"} {
		console.open(path)
		console.seesRow("busy", "Disabled", "\t12")
	}
	console.open("")
	console.seesSoon("12 waiting")
	console.open("destinations/busy")
	console.seesHeadline("12 messages waiting")
	console.seesTile("Waiting", 12)
	console.click("Cancel messages")
	console.sees("It has 12 waiting messages", "12 messages would be cancelled")
	console.checkLayout("cancel-waiting")
	console.click("Keep them")

	// A seek delivers what has failed.
	n.endpoint("refusing", `, "event_types": ["invoice.overdue"]`, "")
	publish(3, "invoice.overdue")
	n.awaitTotals("refusing", `{"dead_letters": 3}`)
	portal.open("endpoints/refusing")
	portal.seesHeadline("3 events failed or expired")
	n.update("refusing", `{"http": {"url": "%s/repaired"}}`, n.receiver.URL)
	n.operate("again", `"seek": {"subscription": "refusing", "to": "earliest"}`)
	n.awaitTotals("refusing", `{"delivered": 3}`)
	portal.seesHeadline("Nothing is waiting or left to recover")
	portal.seesRow("invoice.overdue", "Covered", "Another delivery")
	portal.checkPortal("sent-again")
	portal.click("Failed")
	portal.sees("None match these filters")
	portal.click("Recover")
	portal.sees("0 events would be sent")
	portal.click(includeDelivered)
	portal.sees("3 events would be sent", "3 that were delivered before")
	if got := len(n.record.Matching(testreceiver.Under("/repaired"))); got != 3 {
		t.Errorf("the receiver has got %d requests, want 3", got)
	}
	console.open("dead-letters?destination=refusing")
	console.seesRow("refusing", "Covered")

	resolveMessages(n, console)
}

// resolveMessages decides messages that have two unknown attempts each.
func resolveMessages(n *node, console *tab) {
	t := n.t
	api := testapi.New(t, n.Client)
	ids := n.send("dropping", 3, "UNCERTAIN")
	api.Operate(`"resolve": {"filter": {"destination": "dropping"}, "verdict": "RETRY"}`)
	testwait.Until(t, "each has two unknown attempts", func() bool {
		list := must(n.Query().ListUncertainAttempts(t.Context(), &sealanev1.ListUncertainAttemptsRequest{}))
		return len(list.UncertainAttempts) == 2*len(ids)
	})
	api.Operate(`"pause_lane": {"destination": "dropping"}`)
	resolve := func(selection, verdict string) {
		console.click(selection)
		console.click(verdict)
		console.fill("Reason", "checked")
		console.click("Resolve")
	}
	console.open("uncertain")
	console.rows(3)
	resolve("Select "+ids[0]+"-1", "It did not arrive")
	console.sees("Resolved 1 message.")
	n.await("RETRY_WAIT", ids[0])
	console.rows(2)
	resolve("Select this page", "Give up")
	console.sees("Resolved 2 messages.", "Nothing is uncertain")
	n.await("DEAD_LETTERED", ids[1:]...)
}

func TestAnOutageMakesDeadLetters(t *testing.T) {
	n := startNode(t, inMemory)
	n.declareEvents()
	n.endpoint("hook", "", `, "retry": {"lifetime": "1s"}`)
	testapi.New(t, n.Client).Operate(`"pause_lane": {"destination": "hook"}`)
	late := must(n.Submit(t.Context(), client.Message{Destination: "hook", ExpireAt: time.Now().Add(time.Second / 2)}))
	n.await("EXPIRED", late.MessageID, n.submit("hook", "", "{}"), n.submit("hook", "", "{}"))

	u := n.signIn("operator", "destinations/hook")
	u.seesHeadline("2 messages failed, 1 expired")
	u.opensTile("destinations/hook", "Expired", 1)
	u.opensTile("destinations/hook", "Dead letters", 2)
	u.opensTile("", "Dead letters", 2)
	u.checkLayout("dead-letters-of-an-outage")
	u.click("1 expired message")
	u.rows(1)
	u.click("Replay all")
	u.sees("1 message would be sent again", "although their sender's expiry time has passed")
}
