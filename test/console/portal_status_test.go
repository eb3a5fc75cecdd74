package console

import (
	"crypto/tls"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/test/support/testcert"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testwait"
)

// portalCustomer is the customer acme in its portal. The node's client has the customer's key.
type portalCustomer struct {
	*tab
	n        *node
	provider *client.Client
	link     *client.Client // calls with the token of the open link
	phone    bool
}

func startPortalCustomer(t *testing.T) *portalCustomer {
	// A key can get only the roles of its creator.
	usual := principals
	defer func() { principals = usual }()
	principals = []testnode.Principal{
		{Name: "admin", Namespace: "default", Roles: "admin, operator, reader, submitter, platform, cluster"},
	}
	n := startNode(t, inMemory)
	c := &portalCustomer{n: n, provider: n.Client}
	n.ok(n.Platform().ApplyPlatform(t.Context(), parse(&sealanev1.ApplyPlatformRequest{}, `{"platform": {
		"attributes": [{"name": "region"}, {"name": "plan"}],
		"endpoint_defaults": {"http": {"headers": {"X-Provider": "lemon"}}},
		"portal": {"offers": ["slack", "sqs", "oauth2", "client_certificate", "attribute_filters"]}}}`)))
	n.ok(n.Access().CreateNamespace(t.Context(), &sealanev1.CreateNamespaceRequest{Name: "acme", Reason: "signed up"}))
	n.Client = c.keyWith("admin", "submitter")
	n.declareEvents()
	c.tab = n.browse("about:blank")
	c.openLinkOf(n.Client)
	return c
}

func (c *portalCustomer) dial(key string) *client.Client {
	options := client.Options{TLS: trusting(), APIKey: key, Static: true}
	return testnode.OnSockets(c.n.t).Client(c.n.server.GRPCAddr(), options)
}

func (c *portalCustomer) keyWith(roles ...string) *client.Client {
	return c.dial(must(c.provider.Access().CreateApiKey(c.n.t.Context(), &sealanev1.CreateApiKeyRequest{
		Namespace: "acme", Name: strings.Join(roles, "-"), Roles: roles, Reason: "signed up",
	})).Key)
}

func (c *portalCustomer) openLinkOf(maker *client.Client) {
	link := must(maker.Portal().CreatePortalLink(c.t.Context(), &sealanev1.CreatePortalLinkRequest{}))
	c.link = c.dial(link.Token)
	// Without another query, the browser would only change the fragment.
	c.run(chromedp.Navigate(strings.Replace(link.Url, "#", "?"+link.Token[len(link.Token)-8:]+"#", 1)))
	c.sees("Where your events are sent")
}

// do runs an operation to its end.
func (c *portalCustomer) do(as *client.Client, format string, args ...any) {
	c.t.Helper()
	id := fmt.Sprint("op-", time.Now().UnixNano())
	m := parse(&sealanev1.CreateOperationRequest{}, `{"operation_id": %q, "reason": "private", %s}`, id,
		fmt.Sprintf(format, args...))
	testwait.Until(c.t, "the operation has ended", func() bool {
		return must(as.Control().CreateOperation(c.t.Context(), m)).Operation.CompletedAt != nil
	})
}

func (c *portalCustomer) pause(name string) { c.do(c.link, `"pause_lane": {"destination": %q}`, name) }
func (c *portalCustomer) hold(name string) {
	c.do(c.provider.In("acme"), `"pause_lane": {"destination": %q}`, name)
}

func (c *portalCustomer) switchOff(name string) {
	m := parse(&sealanev1.UpdateDestinationRequest{}, `{"name": %q, "destination": {"switched_off": true}}`, name)
	must(c.link.Destinations().UpdateDestination(c.t.Context(), m))
}

// add adds an endpoint whose URL ends with its name, and sends it an event after a delay.
func (c *portalCustomer) add(name, origin, settings string, delay time.Duration) (messageID string) {
	c.t.Helper()
	c.n.endpoint(name, "", settings)
	c.n.update(name, `{"http": {"url": "%s/%s"}}`, origin, name)
	return must(c.n.Submit(c.t.Context(), client.Message{
		Destination: name, EventType: "invoice.paid", DeliverAt: time.Now().Add(delay),
	})).MessageID
}

// visit opens a page, and waits until the previous one has gone.
func (c *portalCustomer) visit(path string) {
	c.t.Helper()
	c.open("types")
	c.sees("What your endpoints can receive")
	c.open(path)
}

// atBothWidths runs a check at the present width and then at the other: a phone's or a desktop's.
func (c *portalCustomer) atBothWidths(check func(phone bool)) {
	c.t.Helper()
	check(c.phone)
	c.phone = !c.phone
	width := map[bool]int64{true: 390, false: 1440}[c.phone]
	c.run(chromedp.EmulateViewport(width, 900))
	c.until(fmt.Sprintf("innerWidth === %d && document.documentElement.scrollWidth <= innerWidth", width))
	check(c.phone)
}

// finds returns the first match of a pattern in the page's text, in any case.
func (c *portalCustomer) finds(pattern string) string {
	return evaluate[string](c.tab, fmt.Sprintf(`/%s/i.exec(document.body.innerText)?.[0] ?? ""`, pattern))
}

func secured(url string) string { return strings.Replace(url, "http:", "https:", 1) }

func serveCertificate(t *testing.T, cert *testcert.Certificate) string {
	s := httptest.NewUnstartedServer(nil)
	s.Config.ErrorLog = log.New(io.Discard, "", 0)
	s.TLS = &tls.Config{Certificates: []tls.Certificate{cert.TLS}}
	s.StartTLS()
	t.Cleanup(s.Close)
	return s.URL
}

// portalStop is a way in which an endpoint stands still, and what the portal says of it.
type portalStop struct {
	name, origin, settings string
	stops                  []func(name string) // without any, the endpoint's event is sent and fails
	badges                 []string
	says                   []string // on the pages of the endpoint and of its event
	newEvents              string
	action                 string // the endpoint's main button

	event string
}

const quicklyDisabled = `, "circuit": {"disable_after": "1s", "failure_threshold": 1, "open_for": "0.1s"}`

func (c *portalCustomer) everyStop(t *testing.T) []*portalStop {
	const (
		held     = "The provider has paused the endpoint"
		off      = "The endpoint is switched off"
		paused   = "The endpoint is paused"
		wait     = "New events wait"
		skipped  = "New events are skipped"
		sendTest = "Send a test event"
	)
	revoked := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, "invalid_token", http.StatusForbidden)
	}))
	t.Cleanup(revoked.Close)
	failing := func(name, origin, says string) *portalStop {
		return &portalStop{name: name, origin: origin, badges: []string{"Failing"}, says: []string{says}, action: sendTest}
	}
	own := c.n.receiver.URL
	set := func(name string, badges, says []string, newEvents, action string, stops ...func(string)) *portalStop {
		return &portalStop{name: name, origin: own, badges: badges, says: says, newEvents: newEvents, action: action, stops: stops}
	}
	return []*portalStop{
		set("paused", []string{"Paused"}, []string{paused}, wait, "Resume", c.pause),
		set("off", []string{"Off"}, []string{off}, skipped, "Switch on", c.switchOff),
		set("held", []string{"On hold"}, []string{held}, wait, "", c.hold),
		set("held-off", []string{"On hold", "Off"}, []string{held, off}, skipped, "Switch on", c.hold, c.switchOff),
		set("off-paused", []string{"Off", "Paused"}, []string{off, paused}, skipped, "Switch on", c.pause, c.switchOff),
		{
			name: "busy-disabled", origin: own, settings: quicklyDisabled, badges: []string{"Disabled"},
			says: []string{"because it kept failing", "status 503"}, newEvents: wait, action: "Recover",
		},
		{
			name: "dropping", origin: own, settings: `, "uncertainty": {"on_uncertain": "hold"}`,
			badges: []string{"Unconfirmed"}, says: []string{"confirm"}, action: sendTest,
		},
		failing("busy", own, "The endpoint answered with status 503"),
		failing("slack", revoked.URL, "status 403. The usual cause is a wrong or revoked URL"),
		failing("untrusted", serveCertificate(t, nodeCert), "lacks an intermediate certificate"),
		failing("expired", serveCertificate(t, authority.Issue("old", testcert.Valid(-2*time.Hour, -time.Hour))),
			"certificate has expired"),
		failing("misnamed", serveCertificate(t, authority.Issue("other", testcert.Hosts("other.example"))),
			"is for another host name"),
		failing("plain", secured(revoked.URL), "does not speak TLS on this port"),
	}
}

func (c *portalCustomer) checkList(all ...*portalStop) {
	c.t.Helper()
	c.visit("")
	c.atBothWidths(func(phone bool) {
		for _, s := range all {
			waiting := map[bool]string{true: "1 waiting", false: "\t1\t"}[phone]
			c.seesRow(append([]string{"/" + s.name + "\n", waiting}, s.badges...)...)
		}
	})
}

// checkStop looks at the pages of the endpoint and of its event.
func (c *portalCustomer) checkStop(s *portalStop) {
	c.t.Helper()
	c.open("endpoints/" + s.name)
	c.atBothWidths(func(bool) {
		c.sees(slices.Concat([]string{"/" + s.name, "Settings", s.newEvents}, s.badges, s.says)...)
		if s.stops == nil && s.name != "dropping" { // the list of events names the failure too
			cause, _, _ := strings.Cut(s.says[len(s.says)-1], ". ")
			c.seesRow("invoice.paid", cause)
		}
	})
	if s.action == "" {
		c.step("leadsWith", "Actions")
	} else {
		c.step("leadsWith", s.action, "More")
	}

	c.open("events/" + s.event)
	c.atBothWidths(func(bool) { c.sees(append([]string{"Payload"}, s.says...)...) })
	if s.stops != nil && s.action != "" {
		c.until(fmt.Sprintf("user.control(%q)", s.action))
	}
	if leak := c.finds(`x509|tls:|other\.example|private|signing secret|your server`); leak != "" {
		c.t.Errorf("the event of %s says %q", s.name, leak)
	}
}

func TestPortalSaysWhyNothingIsSent(t *testing.T) {
	c := startPortalCustomer(t)
	all := c.everyStop(t)
	for _, s := range all {
		s.event = c.add(s.name, s.origin, s.settings, time.Duration(len(s.stops))*time.Hour)
		for _, stop := range s.stops {
			stop(s.name)
		}
	}
	c.n.update("slack", `{"http": {"format": "slack"}}`)
	c.checkList(all...)
	for _, s := range all {
		c.checkStop(s)
	}

	c.checkPromises()
	c.checkRights(all)

	// The provider's pauses of the customer and of the cluster are one cause to the customer.
	c.openLinkOf(c.n.Client)
	idle := &portalStop{name: "idle", badges: []string{"On hold"}, says: []string{"The provider has paused the endpoint"}}
	idle.event = c.add("idle", c.n.receiver.URL, "", time.Hour)
	idle.stops = []func(string){}
	idle.newEvents = "New events wait"
	c.do(c.provider, `"pause_cluster": {}`)
	c.checkList(idle)
	c.checkStop(idle)
	c.do(c.provider, `"resume_cluster": {}`)
	c.do(c.provider, `"pause_namespace": {"namespace": "acme"}`)
	c.checkList(idle)
	c.checkStop(idle)
	c.pause("idle")
	c.visit("endpoints/idle")
	c.sees("On hold", "Paused", "Actions")
	c.isNotOffered("Resume", "Recover", "Delete")
	c.checkPortal("stopped-twice")

	c.do(c.provider, `"delete_namespace": {"namespace": "acme"}`)
	c.seesSoon("This link is not valid")
	c.lacks("receiving")
}

// checkPromises opens the dialogs that end one stop of several.
func (c *portalCustomer) checkPromises() {
	const still = "Even after this, nothing is sent. "
	c.switchOff("busy-disabled")
	for _, d := range []struct{ endpoint, action, says, lacks string }{
		{"off", "Switch on", "It receives what comes from now on", still},
		{"held-off", "Switch on", still + "The provider has paused the endpoint", "It receives"},
		{"off-paused", "Switch on", still + "The endpoint is paused", "It receives"},
		{"busy-disabled", "Switch on", still + "The endpoint was disabled", "It receives"},
		{"paused", "Resume", "Events that are waiting are sent", still},
		{"off-paused", "Resume", still + "The endpoint is switched off", "are sent"},
		{"busy-disabled", "Enable", still + "The endpoint is switched off", "are sent"},
		{"busy-disabled", "Recover", "It is switched off", "Sends"},
		{"paused", "Recover", "It is paused", "Sends"},
	} {
		c.visit("endpoints/" + d.endpoint)
		c.click(d.action)
		c.until(fmt.Sprintf(`document.querySelector("dialog")?.innerText.includes(%q)`, d.says))
		if text := evaluate[string](c.tab, `document.querySelector("dialog").innerText`); strings.Contains(text, d.lacks) {
			c.t.Errorf("%s of %s says %q", d.action, d.endpoint, text)
		}
	}
	c.n.update("busy-disabled", `{"switched_off": false}`)
}

// checkRights visits the pages with the link of each role, and uses each control that the link is offered.
func (c *portalCustomer) checkRights(all []*portalStop) {
	operator := []string{"Enable", "Pause", "Recover", "Resend", "Resume", "Send now"}
	admin := slices.Concat(operator, []string{"Add endpoint", "Delete", "Edit", "Rotate secret", "Switch off", "Switch on"})
	pages := map[string]string{
		"": "On hold", "endpoints/busy/edit": "‹ Endpoint",
		"events?find=" + c.n.publishWithKey("skipped"): "The endpoint was switched off",
	}
	events := map[string]string{}
	for _, s := range all {
		events[s.name] = s.event
		if slices.Contains([]string{"off-paused", "busy-disabled", "dropping"}, s.name) {
			pages["endpoints/"+s.name] = s.badges[0]
			pages["events/"+s.event] = s.says[0]
		}
	}
	delivered := c.add("fine", c.n.receiver.URL, "", 0)
	c.n.await("DELIVERED", delivered)
	pages["events/"+delivered] = "Delivered"
	links := map[string]*client.Client{}
	for role, want := range map[string][]string{"reader": nil, "operator": operator, "admin": admin} {
		links[role] = c.keyWith(role)
		c.openLinkOf(links[role])
		var offered []string
		for path, text := range pages {
			c.visit(path)
			c.sees(text)
			c.until(`!document.querySelector(".loading")`)
			offered = append(offered, evaluate[[]string](c.tab, `[...document.querySelectorAll(
				".page-header :is(.button:not([aria-haspopup]), [role=menuitem])")].map((e) => e.textContent)`)...)
			advice := c.finds(`you (resume|recover|ask)|recover it|“Edit|send a test`)
			if role == "reader" && advice != "" {
				c.t.Errorf("#/%s tells a reader: %s", path, advice)
			}
		}
		if got := slices.Compact(slices.Sorted(slices.Values(offered))); !slices.Equal(got, slices.Sorted(slices.Values(want))) {
			c.t.Errorf("a link of the role %s offers %q", role, got)
		}
		if says := evaluate[bool](c.tab, `user.sees("This link is read-only")`); says != (role == "reader") {
			c.t.Errorf("a link of the role %s says that it is read-only: %t", role, says)
		}
	}

	use := func(page, control, confirm string) {
		c.t.Helper()
		c.visit(page)
		c.click(control)
		c.until(`document.querySelector("dialog")`)
		c.click(confirm)
		c.until(`!document.querySelector("dialog form")`)
	}
	c.openLinkOf(links["operator"])
	use("endpoints/busy-disabled", "Enable", "Enable")
	use("endpoints/fine", "Pause", "Pause")
	use("endpoints/fine", "Resume", "Resume")
	use("endpoints/fine", "Recover", "Recover")
	use("events/"+delivered, "Resend", "Resend")
	use("events/"+events["busy"], "Send now", "Send now")
	c.openLinkOf(links["admin"])
	use("endpoints/fine", "Switch off", "Switch off")
	use("endpoints/fine", "Switch on", "Switch on")
	use("endpoints/fine", "Rotate secret", "Rotate")
	use("endpoints/fine", "Delete", "Delete")
}
