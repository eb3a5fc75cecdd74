package console

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/chromedp/chromedp"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/internal/trust"
	"github.com/sealane/sealane/test/support/realnode"
	"github.com/sealane/sealane/test/support/testscale"
	"github.com/sealane/sealane/test/support/testwait"
)

// staff is a node whose users sign in with a provider.
type staff struct {
	*node
	*provider
	console, home string
}

func startStaff(t *testing.T, start func(t testing.TB, consoleURL, cliURL string) *provider) *staff {
	c := &staff{node: startNode(t, inMemory), home: t.TempDir()}
	c.console = "https://" + c.server.HTTPAddr() + "/"
	cliURL := "http://" + realnode.FreeAddress(t) + "/callback"
	c.provider = start(t, c.console, cliURL)
	c.files.Write("oidc-secret", []byte("console-secret\n"))
	c.files.AddPrincipals(`issuers:
  - name: staff
    issuer: %s
    audience: [console, cli]
    sign_in: {client_id: console, client_secret_file: oidc-secret, scopes: %s, cli: {client_id: cli, redirect_url: %q}}
    rules:
      - {match: {groups: support}, roles: operator, all_namespaces: true, hide_payloads: true}
      - {match: {groups: admins}, roles: [admin, submitter, platform]}`, c.url, c.scopes, cliURL)
	testwait.Until(t, "the issuer is known", func() bool {
		return len(must(c.SignIn().ListIssuers(t.Context(), &sealanev1.ListIssuersRequest{})).Names) == 1
	})
	return c
}

// oidcProvider starts npm's oidc-provider with the options of its script.
func oidcProvider(options ...string) func(t testing.TB, consoleURL, cliURL string) *provider {
	return func(t testing.TB, consoleURL, cliURL string) *provider {
		return startOIDCProvider(t, consoleURL, cliURL, options...)
	}
}

func TestSingleSignOn(t *testing.T) { startStaff(t, oidcProvider()).workingDay() }

func TestKeycloak(t *testing.T) {
	testscale.OnlyFull(t, "Keycloak is large, and takes a minute to start")
	startStaff(t, startKeycloak).workingDay()
}

const (
	tokenOfTab        = `JSON.parse(sessionStorage["sealane.tokens"] ?? "{}").token`
	refreshTokenOfTab = `JSON.parse(sessionStorage["sealane.tokens"] ?? "{}").refresh`
)

func (c *staff) continueIn(u *tab) {
	c.t.Helper()
	u.click("Continue with staff")
	c.logIn(u)
}

func (c *staff) workingDay() {
	id := c.send("refusing", 1, "DEAD_LETTERED")[0]
	c.ok(c.Access().CreateNamespace(c.t.Context(), &sealanev1.CreateNamespaceRequest{Name: "acme", Reason: "r"}))
	u := c.visit("dead-letters")
	u.sees("Continue with staff", "API key")
	u.checkLayout("single-sign-on")
	c.continueIn(u)
	u.sees("staff/ann@example.com", "status 422", "All namespaces")
	u.until(fmt.Sprintf(`location.href === %q && document.cookie.indexOf("sealane") < 0`, c.console+"#/dead-letters"))

	// A new tab and another namespace need no answer.
	u = c.visit("messages/" + id)
	u.sees("Payloads are hidden from you", "answered with status 422")
	u.until(`!user.sees("12345678901234567891") && !user.sees("bold")`)
	u.checkLayout("hidden-payload")
	other := c.browse(c.console + "?namespace=acme#/customer")
	other.sees("Namespace acme", "Quota and use")
	other.isNotOffered("Open its portal", "Pause")
	other.until(fmt.Sprintf(`location.href === %q && !JSON.stringify(localStorage).includes("eyJ")`, c.console+"?namespace=acme#/customer"))

	// The page outlasts its token without being loaded again.
	first := evaluate[string](other, "window.stays = true, "+tokenOfTab)
	other.until(fmt.Sprintf("user.refresh() && window.stays && %s !== %q", tokenOfTab, first))

	other.click("Sign out")
	other.sees("Continue with staff")
	u.sees("Continue with staff")
	u = c.visit("")
	c.continueIn(u) // after the revocation, both providers ask again
	u.sees("Sign out")

	c.commandLine()
	c.leaveGroup()
	u = c.visit("")
	u.step("seesSoon", "no rule gives it access", "staff/ann@example.com")
	u.checkLayout("no-rule")
	testwait.Until(c.t, "the CLI is refused", func() bool {
		out, err := c.sealane("message", "list").CombinedOutput()
		return err != nil && strings.Contains(string(out), "NO_RULE_MATCHES")
	})

	// A tab that is visiting the provider would come back to the browser's error page, whose storage cannot be read.
	for _, open := range c.tabs {
		open.finish()
	}
	c.stop()
	out, err := c.sealane("logout").CombinedOutput()
	if err != nil || !strings.Contains(string(out), "could not be revoked") || !strings.Contains(string(out), "signed out") {
		c.t.Errorf("a logout without a node: %v: %s", err, out)
	}
}

func (c *staff) sealane(args ...string) *exec.Cmd {
	cmd := realnode.Command(c.t, args...)
	cmd.Env = append(cmd.Env, "XDG_CONFIG_HOME="+c.home, "DISPLAY=", "WAYLAND_DISPLAY=", "BROWSER=")
	return cmd
}

// login runs `sealane login`, and lets the person act on the page that it names.
func (c *staff) login(cmd *exec.Cmd, act func(*tab)) {
	c.t.Helper()
	process := realnode.Background(c.t, cmd)
	process.Await(c.t, "\n  http")
	act(c.browse(regexp.MustCompile(`http://\S+`).FindString(process.Output())))
	process.Await(c.t, "signed in as staff/ann@example.com")
	c.ok(nil, process.AwaitEnd(context.Background()))
}

func (c *staff) loginInBrowser() {
	c.t.Helper()
	cmd := c.sealane("login", "--addr", c.server.GRPCAddr(), "--tls-ca", c.files.Path(trust.TrustedFile))
	cmd.Env = append(cmd.Env, "BROWSER=true")
	c.login(cmd, func(u *tab) { u.clickUntil("Return to the terminal", "Sign In") })
}

func (c *staff) savedRefreshToken() string {
	saved := must(os.ReadFile(filepath.Join(c.home, "sealane/contexts.json")))
	return string(regexp.MustCompile(`"refresh_token": ?"(.+?)"`).FindSubmatch(saved)[1])
}

// isRevoked presents a refresh token once. A second try would be refused in any case, because of the rotation.
func (c *staff) isRevoked(refreshToken string, cli bool) {
	c.t.Helper()
	_, err := c.SignIn().FinishSignIn(c.t.Context(),
		&sealanev1.FinishSignInRequest{Issuer: "staff", Cli: cli, RefreshToken: refreshToken})
	if !strings.Contains(fmt.Sprint(err), "invalid_grant") {
		c.t.Errorf("a copy of the refresh token after the sign-out: %v", err)
	}
}

func (c *staff) commandLine() {
	t := c.t
	c.loginInBrowser()
	file := filepath.Join(c.home, "sealane/contexts.json")
	saved := string(must(os.ReadFile(file)))
	if mode := must(os.Stat(file)).Mode(); mode != 0o600 || strings.Contains(realnode.Run(t, c.sealane("context", "list", "-o", "json")), "eyJ") {
		t.Errorf("the tokens are not private: the file has mode %s", mode)
	}

	// Both providers end the session if a refresh token is used twice.
	for renewals := 0; renewals < 2; {
		var commands sync.WaitGroup
		for range 3 {
			commands.Go(func() {
				if out, err := c.sealane("namespace", "list").CombinedOutput(); err != nil || !strings.Contains(string(out), "acme") {
					t.Errorf("%v: %s", err, out)
				}
			})
		}
		if commands.Wait(); t.Failed() {
			t.FailNow()
		}
		if now := string(must(os.ReadFile(file))); now != saved {
			saved = now
			renewals++
		}
	}

	copied := c.savedRefreshToken()
	realnode.Run(t, c.sealane("logout"))
	c.isRevoked(copied, true)
	if out, _ := c.sealane("namespace", "list").CombinedOutput(); !strings.Contains(string(out), "CREDENTIAL_REQUIRED") {
		t.Errorf("after the logout: %s", out)
	}
	c.login(c.sealane("login"), c.confirm)
	realnode.Run(t, c.sealane("namespace", "list"))
}

// Without a refresh token, the page asks the provider again when the node refuses its token.
func TestExpiredTokenSignsInAgain(t *testing.T) {
	c := startStaff(t, oidcProvider("no-refresh"))
	u := c.visit("streams")
	c.continueIn(u)
	u.sees("Sign out")
	first := evaluate[string](u, tokenOfTab)
	u.until(fmt.Sprintf(`user.refresh() && user.sees("Sign out") && location.hash === "#/streams" && ![undefined, %q].includes(%s)`, first, tokenOfTab))
	c.leaveGroup()
	u.step("seesSoon", "no rule gives it access")

	// A provider whose page does not load keeps no tab from the form for API keys.
	u.until(`localStorage["sealane.left"] = Date.now() - 60_000`)
	c.signIn("reader", "streams")
}

func TestForeignSignInsAreRefused(t *testing.T) {
	c := startStaff(t, oidcProvider())
	u := c.browse(c.console + "?code=stolen&state=foreign")
	u.sees("This sign-in was not started in this tab")
	u.until(fmt.Sprintf("location.href === %q", c.console))

	post := func(step, origin, body string) (answer struct{ URL, Token, Message string }) {
		r := must(http.NewRequest("POST", c.console+"v1/signIn:"+step, strings.NewReader(body)))
		r.Header.Set("Origin", origin)
		response := must((&http.Client{Transport: &http.Transport{TLSClientConfig: trusting(), DisableKeepAlives: true}}).Do(r))
		defer response.Body.Close()
		c.ok(nil, json.NewDecoder(response.Body).Decode(&answer))
		return answer
	}
	// The pair is the example of RFC 7636.
	const verifier, challenge = "dBjftJeZ4CVP-mB92K27uhbUJU1p1r_wW1gFWFOEjXk", "E9Melhoa2OwvFrEMTJguCHaoeK1t8URWbuGJSstw-cM"
	const nonce = "0123456789abcdef"
	origin := strings.TrimSuffix(c.console, "/")
	start := func(back string) string {
		return fmt.Sprintf(`{"issuer": "staff", "redirect_url": %q, "state": %q, "nonce": %[2]q, "code_challenge": %q}`, back, nonce, challenge)
	}
	if got := post("start", origin, start("https://other.example/")); !strings.Contains(got.Message, "redirect_url") {
		t.Errorf("a foreign return address: %+v", got)
	}
	// The page refuses the state of this visit, and leaves its code unused. The browser still knows the first address.
	newCode := func(act func(*tab)) string {
		u.run(chromedp.Navigate(post("start", origin, start(c.console)).URL))
		act(u)
		u.sees("This sign-in was not started in this tab")
		return evaluate[string](u, `new URL(performance.getEntriesByType("navigation")[0].name).searchParams.get("code")`)
	}
	finish := func(code string, changes ...string) string {
		body := fmt.Sprintf(`{"issuer": "staff", "code": %q, "iss": %q, "redirect_url": %q, "nonce": %q, "code_verifier": %q}`,
			code, c.url, c.console, nonce, verifier)
		got := post("finish", origin, strings.NewReplacer(changes...).Replace(body))
		if strings.Contains(got.Message, code) || (got.Token == "") == (got.Message == "") {
			t.Errorf("the answer is %+v", got)
		}
		return got.Message
	}
	code := newCode(c.logIn)
	for _, step := range []struct {
		code, want string
		changes    []string
	}{
		{code, "iss", []string{c.url, "https://other.example"}},
		{code, "redirect_url", []string{c.console, "https://other.example/"}},
		{code, "invalid_grant", []string{verifier, strings.Repeat("x", 43)}},
		{code, "", nil},
		{code, "invalid_grant", nil},
		{"", "another sign-in", []string{nonce, strings.ToUpper(nonce)}},
	} {
		if step.code == "" {
			step.code = newCode(func(u *tab) { u.clickUntil("This sign-in was not started", "Sign In") })
		}
		if got := finish(step.code, step.changes...); !strings.Contains(got, step.want) || (got == "") != (step.want == "") {
			t.Errorf("with %q: %q, want %q", step.changes, got, step.want)
		}
	}

	anonymous := must(client.Dial(c.server.GRPCAddr(), client.Options{TLS: trusting(), Static: true}))
	defer anonymous.Close()
	_, err := anonymous.SignIn().FinishSignIn(t.Context(), &sealanev1.FinishSignInRequest{Code: strings.Repeat("x", 40<<10)})
	if err == nil || !strings.Contains(err.Error(), "at most 32768 bytes") {
		t.Errorf("a large request without a credential: %v", err)
	}
}
