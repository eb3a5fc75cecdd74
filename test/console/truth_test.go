package console

import (
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/test/support/testnode"
)

func TestDeadLettersAreFoundByWhatIsShown(t *testing.T) {
	n := startNode(t, inMemory)
	n.send("refusing", 52, "DEAD_LETTERED")
	n.send("busy", 0, "")
	n.update("busy", `{"retry": {"max_attempts": 1}}`)
	n.await("DEAD_LETTERED", n.submit("busy", "", ""))
	u := n.signIn("admin", "dead-letters")
	for _, typed := range []string{"status 503", "The receiver answered with status 503"} {
		u.fill("Error contains", "")
		u.rows(50)
		u.fill("Error contains", typed)
		u.rows(1)
	}
	u.open("dead-letters?status=503&reason=EXHAUSTED")
	u.rows(1)
	u.click("Purge all")
	u.sees("1 message would be purged", "with status 503", "the reason “Exhausted”")

	u.open("dead-letters?status=422")
	u.click("Select this page")
	u.click("Next")
	u.rows(2)
	u.click("Select this page")
	n.complete(`"pause_lane": {"destination": "refusing"}`)
	u.click("Replay 52 selected")
	u.sees("52 messages would be sent again", "Nothing is sent to refusing now")

	n.operate("none", `"replay": {"filter": {"event_type": "unknown"}}`)
	u.open("operations/none")
	u.sees("Nothing matched")
}

func TestPagesSayWhatIsSo(t *testing.T) {
	n := startNode(t, inMemory)
	n.declareEvents()
	admin := n.signIn("admin", "")
	run := func(name string, test func(u *tab)) {
		t.Run(name, func(t *testing.T) { test(&tab{t: t, ctx: admin.ctx}) })
	}
	openCustomer := func(u *tab, name string) {
		u.run(chromedp.Navigate("https://" + n.server.HTTPAddr() + "/?namespace=" + name + "#/customer"))
	}

	run("entries without a consumer are not nothing", func(u *tab) {
		u.sees("No messages yet")
		n.publish("invoice.paid")
		u.seesSoon("All clear")
	})

	run("a filter by attribute", func(u *tab) {
		n.endpoint("european", `, "attributes": {"region": ["eu", "ch"]}`, "")
		u.open("destinations/european")
		u.sees("Entries of events whose region is", "eu")
		u.open("trace?event=" + n.publishWithKey("anywhere"))
		u.seesRow("european", `the filter on the attribute "region"`)
		u.run(chromedp.EmulateViewport(360, 640))
		u.until(`innerWidth === 360 && [...document.querySelectorAll(".table")].every((e) => e.scrollWidth <= e.clientWidth)`)
		u.until(`document.querySelector("main").getBoundingClientRect().top + scrollY < innerHeight / 4`)
		u.run(chromedp.EmulateViewport(1440, 900))
	})

	run("a destination that its page calls failing is in trouble", func(u *tab) {
		n.send("busy", 0, "")
		n.update("busy", `{"retry": {"max_attempts": 1}}`)
		n.await("DEAD_LETTERED", n.submit("busy", "", ""))
		for _, path := range []string{"destinations", "destinations?show=troubled", "namespaces"} {
			u.open(path)
			u.seesRow("busy", "Failing")
		}
	})

	run("a verdict names who gave it", func(u *tab) {
		id := n.send("dropping", 1, "UNCERTAIN")[0]
		n.complete(`"resolve": {"message_id": %q, "verdict": "PUBLISHED"}`, id)
		u.open("messages/" + id)
		u.sees("admin said that it had arrived")
	})

	run("a pause names what will expire", func(u *tab) {
		c := n.newCustomer(t, "acme")
		c.endpoint("hurried", "", `, "retry": {"lifetime": "3600s"}`)
		openCustomer(u, "acme")
		u.click("Pause")
		u.sees("will expire: for hurried after 60 min")
		u.lacks("busy after")
		u.confirm("Pause", "unpaid")
		u.run(chromedp.Navigate("https://" + n.server.HTTPAddr() + "/#/operations"))
		u.sees("Pause namespace: acme")
	})

	run("the deletion of an empty customer is final", func(u *tab) {
		n.ok(n.Access().CreateNamespace(t.Context(), &sealanev1.CreateNamespaceRequest{Name: "new", Reason: "signed up"}))
		openCustomer(u, "new")
		u.click("Delete")
		u.sees("gets no grace period", "cannot be restored")
		u.fill("Reason", "a mistake")
		u.click("Delete for good")
		u.sees("“new” was deleted for good")
	})
}

func TestAGroupsLifetimeEndsAndAReaderFallsBehind(t *testing.T) {
	c := startBareCompany(t, func(cfg *server.Config) { cfg.Shards = 2 })
	var event string
	c.do(func(t *testnode.T) {
		n := &node{t: t, Client: c.customer}
		n.declareEvents()
		n.subscribe(`"name": "workers", "lifetime": "60s"`)
		n.subscribe(`"name": "projection", "type": "event_store"`)
		event = n.publishWithKey("stale")
	})
	u := browse(t, c.console+"/#/trace?event="+event)
	u.seesRow("workers", "Waiting")
	c.wait(u, 12*time.Minute)
	u.seesRow("workers", "Expired", "lifetime has ended")
	c.do(func(t *testnode.T) { must(c.customer.Publish(t.Context(), client.Entry{Stream: "events"})) })
	u.open("subscriptions/workers")
	u.seesTile("Waiting", 1)
	u.open("destinations?show=troubled")
	u.seesRow("projection", "Behind", "for 12 minutes")
	u.open("")
	u.sees("Needs attention", "projection")
}
