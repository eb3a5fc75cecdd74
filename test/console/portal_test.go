package console

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
	webhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/test/support/testwait"
)

func (n *node) declareEvents() {
	n.ok(n.Streams().ApplyStream(n.t.Context(), parse(&sealanev1.ApplyStreamRequest{}, `{"stream": {"name": "events", "event_types": [
		{"name": "invoice.paid", "description": "A customer has paid an invoice."},
		{"name": "invoice.overdue", "description": "An invoice is past its due date."},
		{"name": "user.created", "description": "Somebody has signed up."}]}}`)))
}

func (n *node) link(ttl string) *sealanev1.CreatePortalLinkResponse {
	link, err := n.Portal().CreatePortalLink(n.t.Context(), parse(&sealanev1.CreatePortalLinkRequest{}, `{"ttl": %q}`, ttl))
	n.ok(nil, err)
	return link
}

func (n *node) publish(eventType string) {
	n.ok(n.Publish(n.t.Context(), client.Entry{
		Stream: "events", EventType: eventType, ContentType: "application/json", Payload: []byte(`{"invoice":"in_1042","amount":4900}`),
	}))
}

// secret reads the secret of the open dialog, and closes it.
func (u *tab) secret(name string) *webhooks.Webhook {
	u.t.Helper()
	u.sees("shown only once")
	u.until(`document.querySelector("dialog p a")?.href.includes("standardwebhooks")`)
	u.checkLayout(name)
	verifier := must(webhooks.NewWebhook(evaluate[string](u, `document.querySelector("dialog code").innerText`)))
	u.click("Done")
	return verifier
}

// checkPortal also fails if the page uses the operator's words.
func (u *tab) checkPortal(name string) {
	u.t.Helper()
	u.checkLayout("portal-" + name)
	if word := evaluate[string](u, `/\blane|shard|(?<!Sealane-)generation|destination|dead letter|circuit|\bnode/i.exec(document.body.innerText)?.[0] ?? ""`); word != "" {
		u.t.Errorf("%s says %q", name, word)
	}
}

// The customer comes through a proxy that exposes only the portal's path, under another name.
func TestPortal(t *testing.T) {
	proxy := httptest.NewUnstartedServer(nil)
	n := startNode(t, func(cfg *server.Config) {
		inMemory(cfg)
		cfg.PortalURL = fmt.Sprintf("http://%s/hooks", proxy.Listener.Addr())
	})
	forward := httputil.NewSingleHostReverseProxy(must(url.Parse("https://" + n.server.HTTPAddr() + "/portal")))
	forward.Transport = &http.Transport{TLSClientConfig: trusting()}
	proxy.Config.Handler = http.StripPrefix("/hooks", forward)
	proxy.Start()
	defer proxy.Close()
	n.declareEvents()
	short := n.link("1s")

	u := n.browse(n.link("3600s").Url)
	u.sees("No endpoints yet", "This link expires")
	u.until(`!location.href.includes("slp_")`)
	u.checkPortal("empty")
	verifier := addEndpoint(n, u)
	recoverEndpoint(n, u)
	if got := n.record.Last(); verifier.Verify(got.Body, got.Header) != nil || got.Header.Get("Authorization") != "Bearer mine" {
		t.Errorf("the secret or the header is wrong: %v", got.Header)
	}
	operateEndpoint(n, u)

	evaluate[string](u, fmt.Sprintf(`location.href = %q`, short.Url))
	u.sees("This link has expired")
	u.checkPortal("expired")
	evaluate[string](u, `location.hash = "token=slp_cut"`)
	u.sees("This link is not valid")
}

func addEndpoint(n *node, u *tab) *webhooks.Webhook {
	u.click("Add endpoint")
	u.fill("URL", "10.0.0.1:8080/hooks")
	u.fill("Description", "Billing")
	u.click("All events")
	u.click("Add")
	u.sees("Choose at least one", "A customer has paid an invoice.")
	u.click("invoice.paid")
	u.fill("Other event types", "invoice.payed")
	u.click("Add header")
	u.fill("Name of header 1", "Authorization")
	u.fill("Value of header 1", "Bearer mine")
	u.click("Add")
	u.sees("The URL leads to a private address")
	u.checkPortal("form")
	u.fill("URL", n.receiver.URL+"/refusing")
	u.click("Add")
	u.sees(`"invoice.payed", which matches no declared event type`)
	u.copiesWithoutClipboard()
	return u.secret("portal-secret")
}

// copiesWithoutClipboard does without what a frame of another origin is denied.
func (u *tab) copiesWithoutClipboard() {
	evaluate[bool](u, `navigator.clipboard.writeText = () => Promise.reject(); document.execCommand = () => false; true`)
	u.click("Copy")
	u.sees("It is selected")
	u.until(`getSelection().toString().startsWith("whsec_")`)
}

// recoverEndpoint has events fail, corrects the URL, and gets them by a resend and a recover.
func recoverEndpoint(n *node, u *tab) {
	name := strings.Split(evaluate[string](u, "location.hash"), "/")[2]
	n.ok(n.Destinations().UpdateDestination(u.t.Context(), parse(&sealanev1.UpdateDestinationRequest{},
		`{"name": %q, "destination": {"http": {"status_rules": {"422": "dead_letter"}}}}`, name)))
	for _, eventType := range []string{"user.created", "invoice.paid", "invoice.paid", "invoice.paid"} {
		n.publish(eventType)
	}
	u.click("Failed")
	u.rows(3)
	u.click("invoice.paid")
	u.sees("The endpoint answered with status 422", "response "+markup, n.receiver.URL+"/refusing", "in_1042", "evt_")
	u.click("‹ Endpoint")
	u.click("Edit")
	u.fill("URL", n.receiver.URL+"/webhooks")
	u.fill("Other event types", "")
	u.click("Save")
	u.rows(3)
	u.click("invoice.paid")
	u.click("Resend")
	u.sees("even if the endpoint has it")
	u.click("Resend")
	u.sees("Attempt 1: delivered", n.receiver.URL+"/webhooks", n.receiver.URL+"/refusing")
	u.checkPortal("event")

	u.click("‹ Endpoint")
	u.click("Recover")
	u.sees("2 events would be sent")
	u.checkPortal("recover")
	u.click("Recover")
	u.sees("2 events queued", "2 that had failed")
	u.click("Done")
	u.until(`user.refresh() && document.querySelectorAll("td .good").length === 3`)
}

func operateEndpoint(n *node, u *tab) {
	u.click("Rotate secret")
	u.fill("Keep signing with the old secret", "0s")
	u.checkPortal("rotate")
	u.click("Rotate")
	verifier := u.secret("portal-rotated")
	u.click("Send a test event")
	u.click("Send")
	u.sees("webhook.test", "Attempt 1: delivered")
	if got := n.record.Last(); verifier.Verify(got.Body, got.Header) != nil {
		u.t.Errorf("the new secret does not verify %q", got.Body)
	}
	u.click("‹ Endpoint")
	for _, action := range []string{"Pause", "Resume"} {
		u.click(action)
		u.sees(action + " this endpoint")
		u.click(action)
		u.until(`!document.querySelector("dialog")`)
	}
	u.sees("Active", "Send a test event")
	u.checkPortal("endpoint")

	u.click("Edit")
	u.fill("Description", "Mine")
	name := strings.Split(evaluate[string](u, "location.hash"), "/")[2]
	n.ok(n.Destinations().UpdateDestination(u.t.Context(), parse(&sealanev1.UpdateDestinationRequest{},
		`{"name": %q, "destination": {"description": %q}}`, name, markup)))
	u.click("Save")
	u.sees("This endpoint has changed since")
	u.click("Cancel")
	u.sees(markup, "Mean response time")
	u.click("Delete")
	u.sees("cannot be undone")
	u.click("Delete")
	u.sees("No endpoints yet")
}

func TestPortalExplainsTrouble(t *testing.T) {
	n := startNode(t, inMemory)
	n.declareEvents()
	for name, settings := range map[string]string{
		"busy":   `"description": "Billing"`,
		"busy-2": `"description": "Old staging", "circuit": {"disable_after": "1s", "failure_threshold": 1, "open_for": "0.1s"}`,
		"paused": `"description": "Data warehouse"`,
	} {
		n.ok(n.Destinations().ApplyDestination(t.Context(), parse(&sealanev1.ApplyDestinationRequest{},
			`{"destination": {"name": %q, "http": {"url": "%s/%[1]s"}, "subscribe": {"stream": "events"}, %[3]s}}`, name, n.receiver.URL, settings)))
	}
	n.ok(n.Control().CreateOperation(t.Context(), parse(&sealanev1.CreateOperationRequest{},
		`{"operation_id": "pause-1", "reason": "unpaid", "pause_lane": {"destination": "paused"}}`)))
	for _, eventType := range []string{"user.created", "invoice.overdue", "invoice.paid"} {
		n.publish(eventType)
	}
	u := n.browse(n.link("3600s").Url)
	u.until(`user.refresh() && user.sees("Failing", "Disabled", "On hold")`)
	u.checkPortal("endpoints")
	u.open("endpoints/paused")
	u.sees("The provider has paused the endpoint")
	u.isNotOffered("Resume", "Recover", "Send a test event")
	u.open("endpoints/busy")
	u.sees("The endpoint answered with status 503", "Nothing has been delivered since", "invoice.overdue")
	u.step("leadsWith", "Send a test event", "More")
	u.checkPortal("failing")
	u.open("endpoints/busy-2")
	u.sees("because it kept failing", "status 503")
	u.step("leadsWith", "Recover", "More")
	u.checkPortal("disabled")
	u.seesAnEventOnAPhone("disabled")

	n.publish("invoice.paid")
	n.repaired.Store(true)
	u.run(chromedp.Reload())
	u.click("Recover")
	u.sees("4 events would be sent")
	u.sees("What still waits is sent whatever its age")
	u.click("Recover")
	u.click("Done")
	u.until(`user.refresh() && user.sees("Active") && document.querySelectorAll("td .good").length === 4`)
}

func TestPortalInAFrame(t *testing.T) {
	var link string
	embed := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, `<!doctype html><iframe src=%q onload="window.loaded = true"></iframe>`, link)
	})
	platform, stranger := httptest.NewServer(embed), httptest.NewServer(embed)
	defer platform.Close()
	defer stranger.Close()
	proxy := httptest.NewUnstartedServer(nil)
	n := startNode(t, func(cfg *server.Config) {
		inMemory(cfg)
		cfg.PortalURL, cfg.PortalFrameAncestors = fmt.Sprintf("http://%s/portal/", proxy.Listener.Addr()), platform.URL
	})
	forward := httputil.NewSingleHostReverseProxy(must(url.Parse("https://" + n.server.HTTPAddr())))
	forward.Transport = &http.Transport{TLSClientConfig: trusting()}
	listed := make(chan struct{}, 1)
	proxy.Config.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if forward.ServeHTTP(w, r); r.URL.Path == "/portal/v1/portal" && len(listed) == 0 {
			listed <- struct{}{}
		}
	})
	proxy.Start()
	defer proxy.Close()
	n.declareEvents()
	link = n.link("3600s").Url

	u := n.browse(stranger.URL)
	u.until(`window.loaded`)
	if len(listed) > 0 {
		t.Error("the portal runs in a stranger's frame")
	}
	u.run(chromedp.Navigate(platform.URL))
	testwait.Until(t, "the portal runs in the platform's frame", func() bool { return len(listed) > 0 })
}
