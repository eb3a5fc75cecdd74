package console

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/test/support/testnode"
)

// typeSlowly types into a filter, and waits after each part until the location has it.
func (u *tab) typeSlowly(label, param string, parts ...string) {
	u.t.Helper()
	u.until(fmt.Sprintf(`user.control(%q) && user.control(%[1]q).focus() === undefined`, label))
	typed := ""
	for _, part := range parts {
		before := evaluate[int](u, `window.settled ?? 0`)
		u.until(`window.replace ??= history.replaceState.bind(history),
			history.replaceState = (...args) => (window.settled = (window.settled ?? 0) + 1, replace(...args))`)
		u.press(part)
		typed += part
		u.until(fmt.Sprintf(`window.settled > %d &&
			new URLSearchParams(location.hash.split("?")[1]).get(%q) === %q.trim()`, before, param, typed))
	}
}

func (u *tab) seesTile(label string, value int) {
	u.t.Helper()
	u.until(fmt.Sprintf(`user.refresh() && user.control(%q, ".stat")?.children[1].innerText === "%d"`, label, value))
}

// opensTile checks that the list behind a tile has as many rows as the tile says.
func (u *tab) opensTile(path, label string, value int) {
	u.t.Helper()
	u.open(path)
	u.seesTile(label, value)
	u.until(fmt.Sprintf(`user.control(%q, ".stat").click() === undefined`, label))
	u.until(`!document.querySelector(".stat")`)
	u.rows(value)
}

func TestNumbersAndFilters(t *testing.T) {
	n := startNode(t, inMemory)
	n.declareEvents()
	n.send("refusing", 2, "DEAD_LETTERED")
	n.subscribe(`"name": "feed", "destination": "refusing"`)
	other := client.Message{Destination: "refusing", Attributes: map[string]string{"cause": "no such account"}}
	n.await("DEAD_LETTERED", must(n.Submit(t.Context(), other)).MessageID)
	n.await("DEAD_LETTERED", n.messageOf(n.publishWithKey("invoice-1")))
	later := client.Message{Destination: "refusing", DeliverAt: time.Now().Add(time.Hour)}
	scheduled := must(n.Submit(t.Context(), later)).MessageID
	for _, name := range []string{"Richards", "ostrich", "other"} {
		n.send(name, 0, "")
	}
	admin := n.signIn("admin", "")
	run := func(name string, test func(u *tab)) {
		t.Run(name, func(t *testing.T) { test(&tab{t: t, ctx: admin.ctx}) })
	}

	run("a push subscription has its destination's counts", func(u *tab) {
		u.open("subscriptions")
		u.seesRow("feed", "Has dead letters", "1", "4")
		u.opensTile("subscriptions/feed", "Dead letters", 4)
		u.open("dead-letters?subscription=feed")
		u.rows(4)
		u.sees("all dead letters of refusing", "By error")
		u.lacks("could not be loaded")
	})

	run("filters stay while another is typed", func(u *tab) {
		u.open("dead-letters")
		u.until(`[...document.querySelectorAll(".summary a")].find((a) => a.innerText.includes("no such account"))
			?.click() === undefined && location.hash.includes("selector")`)
		u.typeSlowly("Destination", "destination", "ref", "us", "ing")
		u.typeSlowly("Error contains", "error", "no", " ", "such")
		u.until(`location.hash.includes("selector")`)
		// The second field is edited before the first has settled.
		u.until(`user.fill("Error contains", "") && user.fill("Destination", "")`)
		u.until(`!/error=|destination=/.test(location.hash)`)
		u.rows(1)
		u.click("Replay all")
		u.sees("1 message would be sent again")
		u.confirm("Replay", "the account exists now")
	})

	run("a tile opens what it counts", func(u *tab) {
		n.complete(`"pause_lane": {"destination": "refusing"}`)
		totals := n.totals()
		tiles := map[string]string{"": "Pending", "destinations/refusing": "Waiting", "subscriptions/feed": "Waiting"}
		for path, waiting := range tiles {
			u.opensTile(path, waiting, int(totals.Pending))
			u.opensTile(path, "Dead letters", int(totals.DeadLetters))
		}
	})

	run("a part of a name is found in any case", func(u *tab) {
		for _, text := range []string{"Rich", "rich"} {
			u.open("destinations?name=" + text)
			u.rows(2)
			u.sees("Richards", "ostrich")
		}
		u.fill("Name contains", "poor")
		u.sees("No name contains “poor”")
	})

	run("a cancelled message says who and why", func(u *tab) {
		own := must(n.Submit(t.Context(), later)).MessageID
		n.ok(n.Delivery().Cancel(t.Context(), &sealanev1.CancelRequest{Id: own, Reason: "not needed"}))
		u.open("messages/" + own)
		u.sees("By admin: not needed")
		u.isNotOffered("View the operation")

		n.complete(`"cancel_messages": {"destination": "refusing"}`)
		u.open("messages/" + scheduled)
		u.sees("By admin: ticket 7")
		u.click("View the operation")
		u.sees("Cancel messages", "ticket 7")
	})

	run("a customer has its usage, and only controls that work", func(u *tab) {
		c := n.newCustomer(t, "acme")
		c.send("hook", 2, "DELIVERED")
		u.run(chromedp.Navigate("https://" + n.server.HTTPAddr() + "/?namespace=acme#/customer"))
		u.until(`/This month.*\s0\s+3\s+2\s+Last month/.test(document.body.innerText)`)
		u.checkLayout("customer-usage")

		c.complete(`"pause_namespace": {"namespace": "acme"}`)
		alone := testnode.Principal{Name: "admin", Namespace: "default", Roles: "platform"}
		n.files.SetPrincipals(append(slices.Clone(principals[1:]), alone)...)
		u.until(`user.refresh() && user.sees("paused the whole namespace") && !user.sees("Endpoints")`)
		u.isNotOffered("Open its portal", "Create a portal link")
		u.lacks("You cannot see this")
		u.click("Resume the namespace")
		u.confirm("Resume the namespace", "paid")
		u.lacks("paused the whole namespace")
	})
}
