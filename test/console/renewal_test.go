package console

import (
	"fmt"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/sealane/sealane/test/support/realnode"
	"github.com/sealane/sealane/test/support/testscale"
	"github.com/sealane/sealane/test/support/testwait"
)

// expectVisits checks how often browsers have begun a sign-in at the provider.
func (c *staff) expectVisits(want float64) {
	c.t.Helper()
	if got := request(c.t, "GET", c.url+"/visits", "", nil)["visits"]; got != want {
		c.t.Errorf("the provider had %v visits, want %v", got, want)
	}
}

// awaitChange makes all tabs load pages, which also works in the background, until a value of the first has changed.
func awaitChange(value string, tabs ...*tab) {
	first := tabs[0]
	first.t.Helper()
	before := evaluate[string](first, value)
	testwait.Until(first.t, value+" changes", func() bool {
		for _, u := range tabs {
			u.until(`user.open(location.hash === "#/streams" ? "destinations" : "streams")`)
		}
		return evaluate[bool](first, fmt.Sprintf("![undefined, %q].includes(%s)", before, value))
	})
}

// The provider rotates refresh tokens, and ends the sign-in if one is presented twice.
func TestDuplicatedTab(t *testing.T) {
	c := startStaff(t, oidcProvider())
	u := c.visit("streams")
	c.continueIn(u)
	u.sees("Sign out")
	duplicate := c.browse(c.console + "healthz")
	duplicate.until(fmt.Sprintf("Object.assign(sessionStorage, %s)", evaluate[string](u, "JSON.stringify(sessionStorage)")))
	duplicate.run(chromedp.Navigate(c.console))
	duplicate.sees("Sign out")
	awaitChange(tokenOfTab, u, duplicate)

	// The duplicate misses a renewal while it is on another site.
	duplicate.run(chromedp.Navigate(c.otherSite()))
	awaitChange(tokenOfTab, u)
	duplicate.run(chromedp.Navigate(c.console))
	awaitChange(tokenOfTab, duplicate)
	awaitChange(tokenOfTab, u, duplicate)
	c.expectVisits(1)

	// A new tab has the same refresh token as the others, since Dex honours only the newest of a person's.
	third := c.visit("")
	third.sees("Sign out")
	testwait.Until(t, "the tabs agree", func() bool {
		want := evaluate[string](third, refreshTokenOfTab)
		return evaluate[string](u, refreshTokenOfTab) == want && evaluate[string](duplicate, refreshTokenOfTab) == want
	})
}

func TestRenewalWithoutAnIDToken(t *testing.T) {
	c := startStaff(t, oidcProvider("no-id-token"))
	u := c.visit("streams")
	c.continueIn(u)
	u.sees("Sign out")
	token := evaluate[string](u, tokenOfTab)
	awaitChange(refreshTokenOfTab, u)
	u.open("dead-letters")
	u.sees("No dead letters")
	u.until(fmt.Sprintf("%s === %q", tokenOfTab, token))
	c.expectVisits(1)

	c.loginInBrowser()
	first := c.savedRefreshToken()
	testwait.Until(t, "the CLI keeps the next refresh token", func() bool {
		realnode.Run(t, c.sealane("namespace", "list"))
		return c.savedRefreshToken() != first
	})
	realnode.Run(t, c.sealane("namespace", "list"))

	// Removing the context also ends its sign-in.
	copied := c.savedRefreshToken()
	realnode.Run(t, c.sealane("context", "remove", c.server.GRPCAddr()))
	c.isRevoked(copied, true)
}

func TestRenewalThatTheNodeCannotVerify(t *testing.T) {
	c := startStaff(t, oidcProvider())
	u := c.visit("streams")
	c.continueIn(u)
	u.sees("Sign out")
	u.step("tamper", "finish", "200", `{"token": "", "pending": true}`)
	awaitChange(refreshTokenOfTab, u)
	if !evaluate[bool](u, "Boolean("+tokenOfTab+")") {
		t.Fatal("the old ID token was dropped")
	}
	u.step("tamper", "", "0", "{}")
	awaitChange(tokenOfTab, u)
	c.expectVisits(1)
}

func TestAKeySignsInWhileTheProviderIsDown(t *testing.T) {
	c := startStaff(t, oidcProvider())
	u := c.visit("streams")
	c.continueIn(u)
	u.sees("Sign out")
	u.step("tamper", "finish", "503", `{"code": 14, "message": "The identity provider does not answer"}`)
	u.until(`sessionStorage.ahead = 24 * 3600 * 1000`) // the token has expired
	u.run(chromedp.Reload())
	u.sees("The identity provider does not answer", "Try again", "Sign out")
	u.checkLayout("provider-down")
	u.fill("API key", c.keys["admin"].Text)
	u.click("Sign in")
	u.sees("Namespace default")
}

func TestExpiredTokenLosesNoWork(t *testing.T) {
	testscale.Nightly(t)
	c := startStaff(t, oidcProvider("no-refresh", "admin"))
	u := c.visit("new-destination")
	c.continueIn(u)
	u.fill("Name", "hook")
	u.fill("URL", c.receiver.URL)
	u.step("seesSoon", "Your sign-in has ended")
	u.checkLayout("sign-in-again")
	u.click("Not now")
	u.click("Create")
	u.click("Sign in again")
	u.lacks("Your sign-in has ended")
	u.click("Create")
	u.sees("shown only once")
	secret := evaluate[string](u, `document.querySelector("dialog code").innerText`)

	u.step("seesSoon", "Your sign-in has ended")
	u.click("Not now")
	u.sees(secret)
	c.expectVisits(2)

	// With nothing left to lose, the page signs in by itself.
	expired := evaluate[string](u, tokenOfTab)
	u.click("Done")
	u.until(fmt.Sprintf(`user.refresh() && user.sees("Sign out") && ![undefined, %q].includes(%s)`, expired, tokenOfTab))
}

func TestSecretOutlastsARevokedKey(t *testing.T) {
	n := startNode(t, inMemory)
	u := n.signIn("admin", "new-destination")
	secret := u.createWebhook(n.receiver.URL)
	n.revoke("admin")
	u.until(`user.refresh() && !user.sees("Sign out")`)
	u.sees(secret)
	u.click("Done")
	u.sees("You were signed out because")
}
