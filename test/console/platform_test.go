package console

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"image"
	"image/color"
	"image/png"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/test/support/programs"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testreceiver"
)

const examplePayload = `{"invoice":"in_1042","amount":4900}`

// logo is a dark ring on a transparent ground.
func logo() string {
	const radius = 32
	picture := image.NewNRGBA(image.Rect(-radius, -radius, radius, radius))
	for x := -radius; x < radius; x++ {
		for y := -radius; y < radius; y++ {
			if square := x*x + y*y; square < 28*28 && square > 16*16 {
				picture.Set(x, y, color.Black)
			}
		}
	}
	var file bytes.Buffer
	must(0, png.Encode(&file, picture))
	return base64.StdEncoding.EncodeToString(file.Bytes())
}

// platformOf has a colour that white text cannot be read on, and that cannot be read on white.
func platformOf(origin string) *sealanev1.ApplyPlatformRequest {
	return parse(&sealanev1.ApplyPlatformRequest{}, `{"platform": {
		"event_types": [
			{"name": "invoice.paid", "description": "A customer has paid an invoice.", "example": %q, "schema": "{\"type\": \"object\"}"},
			{"name": "invoice.overdue", "description": %q},
			{"name": "user.created", "description": "Somebody has signed up."},
			{"name": "user.invited", "description": "Use user.created.", "deprecated": true}],
		"endpoint_defaults": {"http": {"signing": {"standard_webhooks": {"header_prefix": "svix"}}}},
		"namespace_defaults": {"streams": ["events"], "quota": {"destinations": 2, "stored_bytes": 10485760}},
		"portal": {"name": "Lemon", "logo": %q, "accent_color": "#fd0", "docs_url": "https://example.com/docs", "origins": [%q]}}}`,
		examplePayload, markup, logo(), origin)
}

// company is a platform whose own page embeds the portal from another origin. Its node and its customer's receiver run
// on fake time.
type company struct {
	*simulation
	site     *httptest.Server
	console  string // its URL
	machine  *testnode.Machine
	customer *client.Client         // for use inside the simulation
	receiver string                 // answers 404 except at /webhooks, and redirects /old
	accepted *testreceiver.Receiver // the requests at /webhooks
}

func startCompany(t *testing.T) *company {
	c := startBareCompany(t, func(cfg *server.Config) { cfg.Shards = 2 })
	c.do(func(t *testnode.T) {
		must(c.customer.Platform().ApplyPlatform(t.Context(), platformOf(c.site.URL)))
		must(c.customer.Access().CreateNamespace(t.Context(), &sealanev1.CreateNamespaceRequest{Name: "acme", Reason: "signed up"}))
		c.customer = c.customer.In("acme")
	})
	return c
}

// startBareCompany defines nothing. Its customer has the default namespace.
func startBareCompany(t *testing.T, configure func(*server.Config)) *company {
	browser(t)
	c := &company{simulation: simulate(t), accepted: testreceiver.New(nil)}
	var nodeURL string
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { c.forward(w, r, nodeURL+r.RequestURI) }))
	t.Cleanup(proxy.Close)
	c.console = proxy.URL
	c.site = httptest.NewServer(http.HandlerFunc(c.serveSite))
	t.Cleanup(c.site.Close)
	c.do(func(t *testnode.T) {
		c.machine = t.NewMachine(server.DefaultConfig().NodeID, configure, t.WithClusterKey())
		c.machine.Config.PortalURL = proxy.URL + "/portal/"
		n := c.machine.Start()
		nodeURL = "http://" + n.HTTPAddr()
		c.customer = t.Client(n.GRPCAddr(), client.Options{})
		c.receiver = t.NewServer(http.HandlerFunc(c.receive)).URL
	})
	return c
}

func (c *company) serveSite(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path != "/link" {
		fmt.Fprint(w, `<!doctype html><body style="margin: 0"><iframe src="/link" title="Webhooks"
			style="display: block; width: 100%; height: 100vh; border: 0"></iframe>`)
		return
	}
	var link *sealanev1.CreatePortalLinkResponse
	c.do(func(t *testnode.T) {
		link = must(c.customer.Portal().CreatePortalLink(t.Context(), parse(&sealanev1.CreatePortalLinkRequest{},
			`{"ttl": "1200s", "return_url": "%s/", "renew_url": "%[1]s/link"}`, c.site.URL)))
	})
	http.Redirect(w, r, link.Url, http.StatusFound)
}

func (c *company) receive(w http.ResponseWriter, r *http.Request) {
	switch r.URL.Path {
	case "/webhooks":
		c.accepted.Record(r)
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprint(w, `{"thanks": true}`)
	case "/old":
		http.Redirect(w, r, "https://example.com/moved", http.StatusMovedPermanently)
	default:
		http.Error(w, "no route for "+r.URL.Path, http.StatusNotFound)
	}
}

// wait lets fake time pass, for the page too.
func (c *company) wait(u *tab, d time.Duration) {
	c.skip(d)
	c.skipInPage(u, d)
}

// skipInPage moves the page's clock. It must not be called while the page may be loading another.
func (c *company) skipInPage(u *tab, d time.Duration) {
	evaluate[float64](u, fmt.Sprintf(`sessionStorage.ahead = Number(sessionStorage.ahead ?? 0) + %d`, d.Milliseconds()))
}

func (c *company) publish(eventType, key string) (id string) {
	c.do(func(t *testnode.T) {
		id = must(c.customer.Publish(t.Context(), client.Entry{
			Stream: "events", EventType: eventType, IdempotencyKey: key, ContentType: "application/json", Payload: []byte(examplePayload),
		})).EventID
	})
	return id
}

// verifyWithSvix gives the library from npm only the headers with its prefix.
func verifyWithSvix(t testing.TB, secret string, got testreceiver.Request) {
	const dir, script = "../../web", `import { Webhook } from "svix";
		const [secret, body, headers] = JSON.parse(process.argv[1]);
		new Webhook(secret).verify(body, headers);`
	if _, err := os.Stat(dir + "/node_modules/svix"); err != nil && os.Getenv("CI") != "true" {
		t.Log("the signature is not checked with svix; run make console")
		return
	}
	headers := map[string]string{}
	for _, name := range []string{"svix-id", "svix-timestamp", "svix-signature"} {
		headers[name] = got.Header.Get(name)
	}
	node := exec.Command(programs.Find(t, "node"), "--input-type=module", "--eval", script,
		string(must(json.Marshal([]any{secret, string(got.Body), headers}))))
	node.Dir = dir
	if out, err := node.CombinedOutput(); err != nil {
		t.Errorf("svix does not accept %v: %v\n%s", got.Header, err, out)
	}
}

func TestCompanysPortal(t *testing.T) {
	c := startCompany(t)
	c.publish("invoice.paid", "before-the-endpoint")
	u := browse(t, c.site.URL).inFrame()
	u.sees("Lemon webhooks", "No endpoints yet", "Documentation", "Back to Lemon")
	u.until(`document.querySelector(".brand img").naturalWidth === 64`)
	u.click("Event types")
	u.sees(markup, "Deprecated")
	evaluate[bool](u, `document.querySelector("details").open = true`)
	u.sees(`"invoice": "in_1042"`)
	u.checkPortal("catalog")

	c.addEndpoint(u)
	c.failAndCorrect(u)
	c.findEvents(u)
	c.renewLink(u)
}

func (c *company) addEndpoint(u *tab) {
	u.click("Endpoints")
	u.click("Add endpoint")
	u.fill("URL", c.receiver+"/webhooks")
	u.click("All events")
	u.click("invoice.paid")
	u.click("invoice.overdue")
	u.isNotOffered("user.invited")
	u.checkPortal("choice")
	u.click("Add")
	u.sees("shown only once")
	evaluate[bool](u, `addEventListener("copy", () => (window.copied = getSelection().toString())); true`)
	u.click("Copy")
	u.until(`window.copied?.startsWith("whsec_")`)
	secret := evaluate[string](u, `window.copied`)
	u.click("Done")

	u.click("Send a test event")
	u.fill("Event type", "invoice.paid")
	u.sees(`"amount": 4900`)
	u.checkPortal("test")
	u.click("Send")
	u.until(`user.refresh() && user.sees("Attempt 1: delivered")`)
	u.sees("svix-signature: (not shown)", "Sealane-Attr-Test-Event: true", "Content-Type: application/json", `"thanks": true`)
	u.checkPortal("tested")
	if got := c.accepted.Last(); string(got.Body) != examplePayload {
		u.t.Errorf("the test event has the payload %s", got.Body)
	} else {
		verifyWithSvix(u.t, secret, got)
	}
	u.click("‹ Endpoint")
}

func (u *tab) changeURL(url string) {
	u.click("Edit")
	u.fill("URL", url)
	u.click("Save")
	u.sees(url, "Mean response time")
}

func (c *company) failAndCorrect(u *tab) {
	const backlog = 12
	u.changeURL(c.receiver + "/hooks")
	for i := range backlog {
		c.publish("invoice.paid", fmt.Sprint("invoice-", i))
		c.wait(u, 10*time.Minute/backlog)
	}
	u.until(`user.refresh() && user.sees("Failing", "The endpoint answered with status 404", "Nothing has been delivered since")`)
	u.click("Waiting")
	u.rows(backlog)
	u.checkPortal("failing-404")
	u.seesAnEventOnAPhone("failing")
	u.until(`user.refresh() && document.querySelector("td .info")?.closest("tr").querySelector("a").click() === undefined`)
	u.sees("no route for /hooks", "Send now")
	u.checkPortal("attempts")
	u.click("‹ Endpoint")
	u.changeURL(c.receiver + "/webhooks")
	u.until(fmt.Sprintf(`user.refresh() && user.sees("Active") && document.querySelectorAll("td .good").length === %d`, 1+backlog))
	if n := c.accepted.Count(); n != 1+backlog {
		u.t.Errorf("the receiver has %d events, want %d", n, 1+backlog)
	}

	u.click("Recover")
	u.click(includeDelivered)
	u.sees(fmt.Sprint(1+backlog, " events would be sent"))
	u.click("Recover")
	u.sees("Recovering")
	u.click("Close")
	u.seesSoon(fmt.Sprint("Succeeded ", 2+2*backlog))
}

func (c *company) findEvents(u *tab) {
	u.changeURL(c.receiver + "/old")
	id := c.publish("invoice.overdue", "reminder-7")
	u.click("Events")
	u.sees(id, c.receiver+"/old")
	u.checkPortal("events")
	for _, filter := range [][2]string{{"Event ID or key", id}, {"Event ID or key", "reminder-7"}, {"Event type", "invoice.over"}} {
		u.click("Events")
		u.until(`document.querySelectorAll("tbody tr").length > 1`)
		u.fill(filter[0], filter[1])
		u.rows(1)
	}
	u.click("invoice.overdue")
	u.until(`user.refresh() && user.sees("It redirects to https://example.com/moved")`)
	u.click("Send now")
	u.sees("no longer waits")
	u.click("Send now")
	u.until(`user.refresh() && user.sees("Attempt 2")`)
}

// renewLink has the link expire under a half-filled form, and then under a secret.
func (c *company) renewLink(u *tab) {
	u.click("Endpoints")
	u.click("Add endpoint")
	u.fill("URL", c.receiver+"/webhooks?second")
	u.fill("Description", "Half filled")
	u.click("Start paused")
	evaluate[bool](u, `window.before = true`)
	c.skip(15 * time.Minute)
	// The page's own refresh may notice the expiry first. A click on the renewed page would then add the endpoint.
	u.until(`!window.before || user.click("Add")`)
	u.until(`!window.before && [...document.querySelectorAll("input")].some((input) => input.value === "Half filled")`)
	c.skipInPage(u, 15*time.Minute)
	u.click("Add")
	u.sees("shown only once")
	c.wait(u, 25*time.Minute)
	evaluate[bool](u, `window.before = true`)
	u.until(`user.refresh() && user.sees("This link has expired", "shown only once")`)
	u.click("Done")
	u.until(`!window.before && user.sees("Half filled", "Paused", "Resume") && !user.sees("This link expires")`)
}

func TestConsoleOfAPlatform(t *testing.T) {
	n := startNode(t, inMemory)
	n.ok(n.Platform().ApplyPlatform(t.Context(), platformOf("https://example.com")))
	n.ok(n.Access().CreateNamespace(t.Context(), &sealanev1.CreateNamespaceRequest{Name: "acme", Reason: "signed up", Description: "Acme Ltd"}))
	customer := n.In("acme")
	for _, name := range []string{"billing", "audit"} {
		n.ok(customer.Destinations().ApplyDestination(t.Context(), parse(&sealanev1.ApplyDestinationRequest{},
			`{"destination": {"name": %q, "http": {"url": "%s/%[1]s"}, "subscribe": {"stream": "events"}}}`, name, n.receiver.URL)))
	}
	event := must(customer.Publish(t.Context(), client.Entry{Stream: "events", EventType: "invoice.paid"})).EventID

	u := n.browse("https://" + n.server.HTTPAddr() + "/")
	u.fill("API key", n.keys["admin"].Text)
	u.click("Sign in")
	u.sees("Who is in trouble", "Acme Ltd")
	u.fill(searchBox, event)
	u.sees("Its deliveries in namespace acme", "In stream events of namespace acme")
	u.click("evt_…" + event[len(event)-12:])
	u.until(`location.search === "?namespace=acme" && user.sees("What became of an event") && user.rows(2)`)

	u.fill(searchBox, "Acm")
	u.seesRow("Acme Ltd", "Customer")
	u.click("acme")
	u.sees("Quota and use", "billing", "At the limit", "10 MiB")
	u.checkLayout("customer")
	u.click("Open its portal")
	u.sees("Lemon webhooks", strings.TrimPrefix(n.receiver.URL, "http://")+"/billing")
	u.click("Back to Lemon")
	u.sees("Quota and use")

	u.click("Create a portal link")
	user := strings.Repeat("é", 50)
	u.fill("User", user+"x")
	u.step("refuses", "User", "User is too long: 101 bytes, of at most 100.")
	u.fill("User", user)
	u.click("Create")
	u.sees("Whoever has it")
	u.checkLayout("created-link")
	u = n.browse(evaluate[string](u, `document.querySelector("dialog code").innerText`))
	u.click(n.receiver.URL + "/billing")
	u.changeURL(n.receiver.URL + "/moved")
	changed := must(customer.Destinations().GetDestination(t.Context(), &sealanev1.GetDestinationRequest{Name: "billing"}))
	if got := changed.Destination.CreatedBy; got != "portal:admin:"+user {
		t.Errorf("the change was made by %q", got)
	}
}
