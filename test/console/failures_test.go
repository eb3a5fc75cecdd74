package console

import (
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/test/support/testscale"
	"github.com/sealane/sealane/test/support/testwait"
)

// notReady has the HTTP status 400, like the refusal of a malformed name, but says nothing of what exists.
const notReady = `{"code": 9, "message": "The node is not ready"}`

func (u *tab) fail(part string) { u.t.Helper(); u.step("tamper", part, "400", notReady) }

func (u *tab) reloadAt(path string) {
	u.t.Helper()
	u.open(path)
	u.run(chromedp.Reload())
}

// failEachQuery loads a page once for each of its queries, which then fails. The page must show the error.
func (u *tab) failEachQuery(path string) {
	u.t.Helper()
	u.fail("")
	u.reloadAt(path)
	u.until(`user.asked.size && !user.waiting && document.querySelector("main") && !document.querySelector(".loading")`)
	for _, url := range evaluate[[]string](u, `[...user.asked]`) {
		if strings.HasPrefix(url, "v1/names") && !strings.HasPrefix(path, "search") {
			continue // a field's suggestions claim nothing
		}
		u.fail(url)
		u.run(chromedp.Reload())
		if url == "v1/overview?max_troubled_lanes=5" && path != "" { // only the sidebar's tallies need it
			u.until(`document.querySelector(".tally")?.innerText === "?"`)
			continue
		}
		u.until(`/* #/` + path + ` without ` + url + ` */ user.sees("The node is not ready")`)
	}
}

func TestNoPageTakesAnErrorForAnEmptyResult(t *testing.T) {
	testscale.Nightly(t)
	n := startNode(t, inMemory)
	message := n.populate()
	u := n.signIn("admin", "")
	for _, v := range views(message) {
		u.failEachQuery(v.path)
	}
	u.failEachQuery("namespaces")

	n.disabledEndpoint("busy")
	u.failEachQuery("trace?event=" + n.publishWithKey("held"))
	events := must(n.Query().ListMessages(t.Context(), &sealanev1.ListMessagesRequest{Destination: "busy"})).Messages
	u = n.browse(n.link("3600s").Url)
	u.sees("Endpoints")
	for _, path := range []string{
		"", "new", "endpoints/busy", "endpoints/busy/edit", "events", "events?find=held", "events/" + events[0].Id,
	} {
		u.failEachQuery(path)
	}
}

func TestFailedAndPartialAnswers(t *testing.T) {
	n := startNode(t, inMemory)
	n.send("hook", 1, "DELIVERED")
	n.declareEvents()
	const missing = "A part of this page could not be loaded"
	u := n.visit("")
	u.sees("Sign in")
	u.lacks(missing)
	u.fail("v1/issuers")
	u.run(chromedp.Reload())
	u.sees("Sign in", missing)

	u = n.signIn("admin", "")
	u.sees("All clear")
	u.fail("v1/cluster")
	u.run(chromedp.Reload())
	u.sees("The cluster's health cannot be read")
	u.lacks("All clear")

	u.fail("v1/messages")
	u.open("search?q=hook-0")
	u.sees("The node is not ready")
	u.lacks("Nothing found")

	u.fail("v1/lanes")
	u.open("destinations/hook")
	u.sees(missing)
	u.checkLayout("missing-part")
	// The failure ends in the same step, because the page's own refresh would otherwise mend it first at times.
	u.until(`user.control("Try again") && user.tamper("", "400", "{}") && user.click("Try again")`)
	u.lacks(missing)
	u.fail("v1/destinationSummaries")
	u.click("Delete")
	u.sees("Its waiting messages could not be counted")
	u.click("Cancel")

	u.step("tamper", "v1/overview", "200", `{"unreadable_shards": [1]}`)
	for path, claim := range map[string]string{
		"destinations?show=troubled": "Nothing is in trouble",
		"namespaces":                 "No destination is paused",
	} {
		u.reloadAt(path)
		u.sees("This leaves out 1 shard that cannot be read")
		u.lacks(claim)
	}
	u.open("")
	u.sees("The numbers are incomplete")
	u.lacks("There are none")
	u.checkLayout("unreadable-shard")

	u.step("tamper", "v1/streams/events", "200", `{"partition_status": []}`)
	u.open("streams/events")
	u.sees("This leaves out 1 partition that cannot be read")
}

func TestDryRunCountsBesideWhatStays(t *testing.T) {
	n := startNode(t, inMemory)
	uncertain := n.send("dropping", 1, "UNCERTAIN")
	n.operate("pause", `"pause_lane": {"destination": "dropping"}`)
	testwait.Until(t, "the lane is paused", func() bool { return n.operations("test")[0].CompletedAt != nil })
	var waiting []string
	for range 10 {
		waiting = append(waiting, n.submit("dropping", "", ""))
	}
	u := n.signIn("admin", "destinations/dropping")

	u.fail("v1/operations")
	u.click("Cancel messages")
	u.sees("The count failed")
	u.lacks("Nothing would")
	u.step("isDisabled", "Cancel them")
	u.click("Keep them")

	u.fail("")
	u.click("Cancel messages")
	u.sees("10 messages would be cancelled", "Some are left as they are. 1 still in flight or uncertain")
	u.checkLayout("dry-run-with-a-remainder")
	u.confirm("Cancel them", "wrong list")
	n.await("CANCELLED", waiting...)
	n.await("UNCERTAIN", uncertain...)
}

func TestDryRunOfDeadLettersThatStay(t *testing.T) {
	n := startNode(t, inMemory)
	n.send("busy-archive", 0, "")
	n.send("refusing-hook", 2, "DEAD_LETTERED")
	// One more dead letter may have arrived, and is held for an export that cannot succeed.
	held := n.webhook("dropping")
	held.Destination.DeadLetter = parse(&sealanev1.DeadLetterPolicy{}, `{"export": {"destination": "busy-archive"}}`)
	n.ok(n.Destinations().ApplyDestination(t.Context(), held))
	id := n.submit("dropping", "", "")
	n.await("UNCERTAIN", id)
	n.operate("give-up", `"resolve": {"filter": {"destination": "dropping"}, "verdict": "DEAD_LETTER"}`)
	n.await("DEAD_LETTERED", id)
	shardOf := func(name string) uint32 {
		return must(n.Query().ListLanes(t.Context(), &sealanev1.ListLanesRequest{Destination: name})).Lanes[0].Shard
	}
	if shardOf("refusing-hook") == shardOf("dropping") {
		t.Fatal("the destinations share a shard, so no shard refuses all of its matches")
	}

	u := n.signIn("admin", "dead-letters")
	u.rows(3)
	u.click("Replay all")
	u.sees("2 messages would be sent again", "1 left out: the receiver may already have")
	u.click("Cancel")
	u.click("Purge all")
	u.sees("2 messages would be purged", "1 left out: something still needs the message")
	u.confirm("Purge", "test data")
	u.rows(1)
	u.click("Purge all")
	u.sees("0 messages would be purged", "1 left out: something still needs the message")
	u.step("isDisabled", "Purge")
}

func TestGroupWithDeadLetters(t *testing.T) {
	n := startNode(t, inMemory)
	n.declareEvents()
	ctx, subscriptions := t.Context(), n.Subscriptions()
	n.ok(subscriptions.ApplySubscription(ctx, parse(&sealanev1.ApplySubscriptionRequest{},
		`{"subscription": {"name": "workers", "stream": "events"}}`)))
	n.ok(n.Publish(ctx, client.Entry{Stream: "events"}))
	leased := must(subscriptions.Read(ctx, &sealanev1.ReadRequest{Name: "workers", Consumer: "w"})).Deliveries
	n.ok(subscriptions.Nack(ctx, parse(&sealanev1.NackRequest{},
		`{"name": "workers", "permanent": true, "receipts": [%q]}`, leased[0].Receipt)))

	u := n.signIn("operator", "")
	u.sees("1 dead letter", "events:workers")
	u.open("subscriptions")
	u.seesRow("workers", "Has dead letters")
	u.click("workers")
	u.sees("It has dead letters (1): sealane deadletter replay --subscription workers")
	u.checkLayout("group-with-dead-letters")
	u.click("Replay dead letters")
	u.sees("1 message would be sent again")
	u.confirm("Replay", "fixed")
	u.sees("Waiting") // for a consumer
	u.lacks("It has dead letters")
}
