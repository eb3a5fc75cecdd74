package console

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/page"
	"github.com/chromedp/chromedp"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/server"
)

// private is in the URL of the customer's endpoint, which the console and the portal show.
const private = "private.example.com"

func (n *node) otherSite() string {
	site := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, "<!doctype html><title>Another site</title><p>Another site</p>")
	}))
	n.t.Cleanup(site.Close)
	return site.URL
}

// addCustomer returns the address of the customer's page in the console.
func (n *node) addCustomer() string {
	ctx := n.t.Context()
	n.ok(n.Platform().ApplyPlatform(ctx, platformOf("https://example.com")))
	n.ok(n.Access().CreateNamespace(ctx, &sealanev1.CreateNamespaceRequest{Name: "acme", Reason: "signed up"}))
	n.ok(n.In("acme").Destinations().ApplyDestination(ctx, parse(&sealanev1.ApplyDestinationRequest{},
		`{"destination": {"name": "billing", "http": {"url": "https://%s/"}, "subscribe": {"stream": "events"}}}`, private)))
	return "https://" + n.server.HTTPAddr() + "/?namespace=acme#/customer"
}

func (n *node) customerLink() *sealanev1.CreatePortalLinkResponse {
	return must(n.In("acme").Portal().CreatePortalLink(n.t.Context(), &sealanev1.CreatePortalLinkRequest{}))
}

// createWebhook completes the form of a new destination, and returns the secret that the dialog then shows.
func (u *tab) createWebhook(url string) string {
	u.t.Helper()
	u.fill("Name", "hook")
	u.fill("URL", url)
	u.click("Create")
	u.sees("shown only once")
	return evaluate[string](u, `document.querySelector("dialog code").innerText`)
}

// leaveFor follows a link to another site.
func (u *tab) leaveFor(site string) {
	u.t.Helper()
	// Before the page has loaded, the navigation would replace its step of the history.
	u.until(`performance.getEntriesByType("navigation")[0].loadEventEnd > 0`)
	u.until(fmt.Sprintf("location.assign(%q), true", site))
	u.sees("Another site")
}

// forbid fails the test if any page of the tab's origin shows a text from now on, even for one frame.
func (u *tab) forbid(text string) { u.until(fmt.Sprintf("localStorage.forbidden = %q", text)) }

// goBack brings the tab to the front, and goes back by one step.
func (u *tab) goBack() {
	u.t.Helper()
	must(chromedp.Call(u.ctx, page.BringToFront, cdp.Empty{}))
	// A script would be run again if the navigation swallowed its result, and would then go back twice.
	history := must(chromedp.Call(u.ctx, page.GetNavigationHistory, cdp.Empty{}))
	previous := page.NavigateToHistoryEntryParams{EntryID: history.Entries[history.CurrentIndex-1].ID}
	must(chromedp.Call(u.ctx, page.NavigateToHistoryEntry, previous))
}

// wasRestored checks that a page came from the back/forward cache, without which a test of that cache could not fail.
func (u *tab) wasRestored(path string) {
	u.t.Helper()
	if restored := evaluate[string](u, `sessionStorage.restored ?? ""`); !strings.Contains(restored, "["+path+"]") {
		u.t.Errorf("%s did not come from the back/forward cache, only %q did", path, restored)
	}
}

// isSignedOutThroughout visits every step of the tab's history, from the last to the first.
func (u *tab) isSignedOutThroughout(origin string) {
	u.t.Helper()
	must(chromedp.Call(u.ctx, page.BringToFront, cdp.Empty{}))
	history := must(chromedp.Call(u.ctx, page.GetNavigationHistory, cdp.Empty{}))
	for _, step := range slices.Backward(history.Entries[1:]) { // a tab begins with a blank page
		must(chromedp.Call(u.ctx, page.NavigateToHistoryEntry, page.NavigateToHistoryEntryParams{EntryID: step.ID}))
		switch at := fmt.Sprintf("location.href === %q && ", step.URL); {
		case strings.HasPrefix(step.URL, origin+"/portal/"):
			u.until(at + `user.shows("This page needs a link")`)
		case strings.HasPrefix(step.URL, origin):
			u.until(at + `user.shows("Sign in", "API key") && document.title === "Sealane"`)
		default:
			u.until(at + `document.readyState === "complete"`)
		}
	}
	u.until(`!/slk_|eyJ|signed in|sealane.console.portal/.test(JSON.stringify(sessionStorage))`)
}

// signOutEverywhere signs out in one tab, while others show the console, the portal and another site.
func (n *node) signOutEverywhere(signIn func(*tab), beforeSignOut func(*tab)) {
	origin, customer, site := "https://"+n.server.HTTPAddr(), n.addCustomer(), n.otherSite()
	open := func() *tab {
		u := n.browse(customer)
		signIn(u)
		u.sees("Open its portal", private)
		return u
	}
	openPortal := func(u *tab) {
		u.click("Open its portal")
		u.sees("Lemon webhooks", private)
	}
	inConsole, away, inPortal, awayFromPortal, u := open(), open(), open(), open(), open()
	customers := n.browse(origin + "/portal/#token=" + n.customerLink().Token)
	customers.sees(private)
	inConsole.open("new-destination")
	secret := inConsole.createWebhook("https://example.com/")
	away.leaveFor(site)
	openPortal(inPortal)
	openPortal(awayFromPortal)
	awayFromPortal.leaveFor(site)

	// Before the sign-out, Back gives a working page.
	u.leaveFor(site)
	u.goBack()
	u.until(fmt.Sprintf("user.shows(%q) && delete sessionStorage.restored", private))
	openPortal(u)
	u.click("Back to Lemon")
	u.sees("Quota and use")

	beforeSignOut(u)
	u.click("Sign out")
	u.sees("API key")
	u.until("user.waiting === 0")
	inConsole.sees("API key")
	inConsole.lacks(secret)
	inPortal.sees("This page needs a link")
	inPortal.until(`!/eyJ/.test(JSON.stringify(sessionStorage))`)
	customers.run(chromedp.Reload())
	customers.sees(private)
	customers.leaveFor(site)

	u.forbid(private)
	for _, each := range []*tab{u, away, awayFromPortal, inPortal, inConsole} {
		each.isSignedOutThroughout(origin)
	}
	u.wasRestored("/")
	u.wasRestored("/portal/")
	away.wasRestored("/")
	awayFromPortal.wasRestored("/portal/")
}

func TestSignOutWithAKey(t *testing.T) {
	// A portal at this address would have another local storage than the console.
	n := startNode(t, func(cfg *server.Config) {
		inMemory(cfg)
		cfg.PortalURL = "https://portal.example.com/"
	})
	n.signOutEverywhere(func(u *tab) {
		u.fill("API key", n.keys["admin"].Text)
		u.click("Sign in")
	}, func(*tab) {})
}

func TestSignOutWithAProvider(t *testing.T) {
	c := startStaff(t, oidcProvider("lasting", "admin"))
	signedIn, copied := false, ""
	c.signOutEverywhere(func(u *tab) {
		if !signedIn {
			c.continueIn(u)
		}
		signedIn = true
	}, func(u *tab) { copied = evaluate[string](u, refreshTokenOfTab) })
	c.isRevoked(copied, false)
}

// The portal has no sign-out, but its link may end while the page is in the back/forward cache.
func TestBackToAPortalWhoseLinkHasEnded(t *testing.T) {
	n := startNode(t, inMemory)
	n.addCustomer()
	link, site := n.customerLink(), n.otherSite()
	u := n.browse(link.Url)
	u.sees(private)
	u.leaveFor(site)
	u.goBack()
	u.until(fmt.Sprintf("user.shows(%q) && delete sessionStorage.restored", private))

	u.leaveFor(site)
	n.revoke("admin")
	other := n.browse(link.Url)
	other.step("seesSoon", "This link is not valid")
	other.forbid(private)
	u.goBack()
	u.until(`user.shows("This link is not valid")`)
	u.wasRestored("/portal/")
}
