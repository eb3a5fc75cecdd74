package console

import (
	"fmt"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/test/support/testnode"
)

func (u *tab) hasFocusOn(name string) {
	u.t.Helper()
	u.until(fmt.Sprintf(`document.activeElement === user.control(%q)`, name))
}

// hasMainButton waits until the page has one primary button, with this name.
func (u *tab) hasMainButton(name string) {
	u.t.Helper()
	const names = `[...document.querySelectorAll("main .button.primary")].map((button) => button.innerText).join()`
	u.until(fmt.Sprintf("user.refresh() && %s === %q", names, name))
}

func TestMenuByKeyboard(t *testing.T) {
	n := startNode(t, inMemory)
	n.declareEvents()
	n.endpoint("billing", "", "")
	u := n.browse(n.link("3600s").Url)
	u.click(n.receiver.URL + "/billing")
	u.click("More")
	u.hasFocusOn("Recover")
	u.until(`getComputedStyle(document.activeElement, "::after").content.includes("After an outage")`)
	u.checkPortal("menu")
	u.press(kb.Escape)
	u.hasFocusOn("More")
	u.press(kb.Enter)
	u.hasFocusOn("Recover")
	u.press(kb.ArrowUp + kb.Enter)
	u.sees("Delete this endpoint")
	u.press(kb.Escape)
	u.hasFocusOn("More")
	u.press(kb.Enter)
	u.sees("Rotate secret")
	u.press(kb.Tab)
	u.until(`!user.sees("Rotate secret")`)
}

func TestReadOnlyLinkHasChartsAndNoActions(t *testing.T) {
	n := startNode(t, inMemory)
	n.declareEvents()
	n.endpoint("billing", "", "")
	n.publish("invoice.paid")
	options := client.Options{TLS: trusting(), APIKey: n.keys["reader"].Text, Static: true}
	reader := testnode.OnSockets(t).Client(n.server.GRPCAddr(), options)
	u := n.browse(must(reader.Portal().CreatePortalLink(t.Context(), &sealanev1.CreatePortalLinkRequest{})).Url)
	shown := must(reader.Destinations().GetDestination(t.Context(), &sealanev1.GetDestinationRequest{Name: "billing"}))
	u.click(shown.Destination.GetHttp().GetUrl())
	u.seesSoon(n.receiver.URL+"/(hidden:", "Active", "Nothing is waiting or left to recover")
	u.step("leadsWith")
}

func TestConsoleOffersWhatItAdvises(t *testing.T) {
	n := startNode(t, inMemory)
	n.declareEvents()
	n.disabledEndpoint("busy")
	n.endpoint("paused", "", "")
	n.operate("pause", `"pause_lane": {"destination": "paused"}`)
	event := n.publishWithKey("invoice-1")
	n.endpoint("later", "", "")
	n.repaired.Store(true)

	u := n.signIn("admin", "")
	for _, c := range []struct{ destination, leading, advised string }{
		{"busy", "Recover", "Recover"},
		{"paused", "Resume", "Resume"},
		{"later", "Send a test message", "Recover"},
	} {
		u.open("destinations/" + c.destination)
		u.hasMainButton(c.leading)
		u.open("trace?event=" + event + "&destination=" + c.destination)
		u.seesRow(c.destination, c.advised)
		u.checkLayout("advice-" + c.destination)
		u.click(c.advised)
		u.confirm(c.advised, "as advised")
		u.seesRow(c.destination, "Delivered")
	}

	n.operate("pause-again", `"pause_lane": {"destination": "paused"}`)
	u.open("destinations/paused")
	u.hasMainButton("Resume")
	id := n.submit("paused", "direct", "{}")
	n.update("paused", `{"switched_off": true}`)
	u.open("messages/" + id)
	u.click("Resume")
	u.confirm("Resume", "as advised")
	u.click("Switch on")
	u.sees("Switch this destination on")
	u.click("Switch on")
	n.await("DELIVERED", id)
}

func TestResolveFromItsAdvice(t *testing.T) {
	n := startNode(t, inMemory)
	ids := n.send("dropping", 2, "UNCERTAIN")
	u := n.signIn("admin", "destinations/dropping")
	u.run(chromedp.EmulateViewport(1200, 800))
	u.hasMainButton("Resolve")
	u.click("Resolve")
	u.sees("Inbox", "dropping-0", "dropping-1")

	u.open("messages/" + ids[0])
	u.click("Resolve")
	u.sees("Can a duplicate result?")
	u.until(`user.control("It arrived").getBoundingClientRect().bottom <= innerHeight`)
	u.click("It arrived")
	u.fill("Reason", strings.Repeat("é", 129))
	u.step("refuses", "Reason", "Reason is too long: 258 bytes, of at most 256.")
	u.fill("Reason", strings.Repeat("é", 128))
	u.click("Resolve")
	u.sees("Resolved 1 message.", "No matches")
	n.await("DELIVERED", ids[0])
}

func TestLanesAreNamedOnlyWhereThereAreSeveral(t *testing.T) {
	n := startNode(t, inMemory)
	n.send("single", 1, "DELIVERED")
	wide := n.webhook("wide")
	wide.Destination.Lane = parse(wide.Destination.Lane, `{"spread": 2}`)
	n.ok(n.Destinations().ApplyDestination(t.Context(), wide))
	for i := range 20 {
		n.submit("wide", fmt.Sprint(i), "{}")
	}
	u := n.signIn("reader", "destinations/single")
	u.sees("In flight")
	u.until(`!/\blane|shard/i.test(document.body.innerText)`)
	u.open("destinations/wide")
	u.sees("Lane 0 on shard", "Lane 1 on shard")
}
