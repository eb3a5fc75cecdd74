package console

import (
	"fmt"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp/kb"
	webhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"
	"google.golang.org/protobuf/proto"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/test/support/testcert"
	"github.com/sealane/sealane/test/support/testsqs"
)

func TestPortalForms(t *testing.T) {
	aws := httptest.NewServer(&testsqs.Server{})
	defer aws.Close()
	t.Setenv("AWS_ENDPOINT_URL_SQS", aws.URL)
	c := startPortalCustomer(t)
	c.keepsTheSecret()
	c.savesWhatItShows()
	c.checksTheCertificate()
	c.findsTypesAndTargets()
	c.wordsItsErrors()
}

func (c *portalCustomer) stored(name string) *sealanev1.Destination {
	return must(c.n.Destinations().GetDestination(c.t.Context(), &sealanev1.GetDestinationRequest{Name: name})).Destination
}

func (c *portalCustomer) edit(name string) {
	c.t.Helper()
	c.visit("endpoints/" + name + "/edit")
	c.sees("Edit endpoint")
}

// save submits the form, and waits for the endpoint's page.
func (c *portalCustomer) save() {
	c.t.Helper()
	c.click("Save")
	c.sees("Settings")
}

// keepsTheSecret loses the responses that have a secret, and presses Enter once too often.
func (c *portalCustomer) keepsTheSecret() {
	verifies := func(submit string) {
		c.t.Helper()
		c.sees("The server did not answer")
		c.click(submit)
		c.until(`document.activeElement.innerText.startsWith("The receiver checks")`)
		c.press(kb.Enter)
		evaluate[bool](c.tab, `user.control("Done").dispatchEvent(new MouseEvent("click", {bubbles: true, detail: 2}))`)
		verifier := must(webhooks.NewWebhook(evaluate[string](c.tab, `document.querySelector("dialog code").innerText`)))
		c.click("Done")
		c.click("Send a test event")
		c.click("Send")
		c.seesSoon("Attempt 1: delivered")
		if got := c.n.record.Last(); verifier.Verify(got.Body, got.Header) != nil {
			c.t.Errorf("the secret after a lost response to %s does not sign", submit)
		}
		c.click("‹ Endpoint")
	}
	c.click("Add endpoint")
	c.fill("URL", c.n.receiver.URL+"/first")
	c.step("clickInVain", "Add", "lost")
	c.sees("The server did not answer")
	c.fill("Description", "Typed between the tries")
	verifies("Add")
	c.sees("Typed between the tries")
	c.lacks("Old secret signs until")

	c.click("Rotate secret")
	c.step("clickInVain", "Rotate", "lost")
	verifies("Rotate")
	c.sees("Old secret signs until")
}

// savesWhatItShows saves endpoints with every field unchanged, and then clears each field of the form.
func (c *portalCustomer) savesWhatItShows() {
	own := authority.Issue("shop", testcert.ClientOnly)
	const subscribe = `"description": "Two\nlines", "subscribe": {"stream": "events", "attributes": {"region": ["eu", "a, b"]},
		"event_types": ["user.created", "with,comma", "invoice.*"]}`
	const ofProvider = `"labels": {"tier": "gold"}, "switched_off": true, "retention": "172800s", "payload_retention": "3600s",
		"idempotency_window": "7200s", "follow_newest": false, "retry": {"schedule": ["60s"]},
		"uncertainty": {"on_uncertain": "hold"}, "lane": {"max_in_flight": 3, "rate_per_minute": 600},
		"circuit": {"failure_threshold": 7}, "dead_letter": {"retention": "864000s"}`
	url := secured(c.n.receiver.URL)
	httpOfProvider := `"timeout": "7s", "version": "1.1", "status_rules": {"409": "dead_letter"},
		"omit_response_body": true, "health_check": {"url": "` + url + `/up"}`
	apply := func(as *client.Client, name, target string) {
		c.n.ok(as.Destinations().ApplyDestination(c.t.Context(), parse(&sealanev1.ApplyDestinationRequest{},
			`{"name": %q, "destination": {%s, %s}}`, name, target, subscribe)))
	}
	apply(c.link, "hook", fmt.Sprintf(`"http": {"url": "%[3]s/in?a=b",
		"headers": {"X-Team": "a", "X-Empty": ""}, "secret_headers": {"Z-Key": {"value": "k"}, "A-Key": {"value": "l"}},
		"oauth2": {"token_url": "%[3]s/token", "client_id": "shop", "client_secret": {"value": "s"},
			"scopes": ["b", "a"], "params": {"audience": "api", "resource": "r"}},
		"tls": {"client_cert": {"value": %[1]q}, "client_key": {"value": %[2]q}}}`, own.PEM, own.KeyPEM, url))
	c.n.update("hook", `{%s, "http": {%s, "tls": {"ca": {"value": %q}}, "secret_headers": {"X-Mine-Key": {"value": "p"}},
		"method": "PUT", "forward_headers": ["ce-*"],
		"signing": {"hmac": {"header": "X-Signature", "secret": {"generate": true}}}}}`,
		ofProvider, httpOfProvider, authority.PEM)
	apply(c.link, "chat", `"http": {"url": "`+url+`/chat", "headers": {"X-Team": "a"}}`)
	c.n.update("chat", `{%s, "http": {%s, "format": "slack", "basic_auth": {"username": "u", "password": {"value": "p"}}}}`,
		ofProvider, httpOfProvider)
	const queue = `"sqs": {"queue_url": "https://sqs.eu-west-1.amazonaws.com/123456789012/events", "region": "eu-west-1",
		"encoding": "base64", "access_key_id": "AKIAEXAMPLE", "secret_access_key": {"value": "s"}}`
	apply(c.link, "queue", queue)
	c.n.update("queue", `{%s}`, ofProvider)
	apply(c.n.Client, "providers-queue", queue)
	for _, name := range []string{"hook", "chat", "queue", "providers-queue"} {
		before := c.stored(name)
		c.edit(name)
		c.save()
		if after := c.stored(name); !proto.Equal(before, after) {
			c.t.Errorf("saving %s unchanged has turned\n%v\ninto\n%v", name, before, after)
		}
	}

	c.edit("hook")
	c.fill("Values of filter 1", " , ")
	c.click("Save")
	c.sees("The filter on region needs a value")
	c.fill("Values of filter 1", "eu")
	c.fill("Client ID", " ")
	c.click("Save")
	c.sees("The client ID")
	c.fill("Client ID", "shop")
	for _, field := range []string{"Description", "Scopes", "Audience", "Other event types"} {
		c.fill(field, "")
	}
	c.save()
	d := c.stored("hook")
	o := d.GetHttp().Oauth2
	if d.GetDescription() != "" || o.Scopes != nil || len(o.Params) != 1 || len(d.Subscribe.EventTypes) != 2 {
		c.t.Errorf("a cleared text was kept: %v", d)
	}
	c.edit("hook")
	for _, control := range []string{
		"All events", "Remove filter 1", "Remove header 4", "Remove header 3", "Remove header 2", "Remove header 1",
		"OAuth2", "Client certificate",
	} {
		c.click(control)
	}
	c.save()
	d = c.stored("hook")
	h := d.GetHttp()
	for what, ok := range map[string]bool{
		"no types":                   d.Subscribe.EventTypes == nil,
		"no filters":                 d.Subscribe.Attributes == nil,
		"no OAuth2":                  h.Oauth2 == nil,
		"no certificate":             h.Tls.GetClientCert() == nil && h.Tls.GetClientKey() == nil,
		"the provider's authority":   h.Tls.GetCa() != nil,
		"only the provider's header": len(h.Headers) == 1 && h.Headers["X-Provider"] != "",
		"only the provider's secret": len(h.SecretHeaders) == 1 && h.SecretHeaders["X-Mine-Key"] != nil,
	} {
		if !ok {
			c.t.Errorf("want %s: %v", what, d)
		}
	}
	c.edit("queue")
	c.click("Encode in base64")
	c.save()
	c.edit("chat")
	c.fill("Send to", "http")
	c.save()
	if encoding, format := c.stored("queue").GetSqs().Encoding, c.stored("chat").GetHttp().Format; encoding+format != "" {
		c.t.Errorf("the encoding %q or the format %q was kept", encoding, format)
	}
}

func (c *portalCustomer) checksTheCertificate() {
	c.n.endpoint("mutual", "", "")
	c.edit("mutual")
	c.fill("URL", secured(c.n.receiver.URL))
	c.click("Client certificate")
	paste := func(cert, key *testcert.Certificate) {
		c.fill("Certificate", string(cert.PEM))
		c.fill("Private key", string(key.KeyPEM))
	}
	good := authority.Issue("shop", testcert.ClientOnly)
	for refusal, cert := range map[string]*testcert.Certificate{
		"The certificate expired on":         authority.Issue("shop", testcert.Valid(-2*time.Hour, -time.Hour)),
		"The certificate is not valid until": authority.Issue("shop", testcert.Valid(time.Hour, 2*time.Hour)),
	} {
		paste(cert, cert)
		c.click("Save")
		c.sees(refusal)
	}
	paste(good, nodeCert)
	c.click("Save")
	c.sees("The private key must belong to the certificate")
	paste(good, good)
	c.save()
	c.sees("CN=shop", "Certificate expires")
	c.until(fmt.Sprintf(`user.sees(new Date(%d).toLocaleDateString(undefined, {dateStyle: "medium"}))`,
		good.TLS.Leaf.NotAfter.UnixMilli()))
	c.checkPortal("certificate-settings")
}

// findsTypesAndTargets searches for a part of a type, and looks at an attempt from before two edits.
func (c *portalCustomer) findsTypesAndTargets() {
	id := c.add("busy", c.n.receiver.URL, `, "retry": {"schedule": ["3600s"]}`, 0)
	c.n.await("RETRY_WAIT", id)
	c.n.update("busy", `{"description": "Edited"}`)
	c.n.update("busy", `{"http": {"url": "%s/repaired"}}`, c.n.receiver.URL)
	c.n.await("DELIVERED", id)
	c.visit("events/" + id)
	c.until(fmt.Sprintf(`(([first, ...later]) => first === "%s/busy" && later.at(-1) === "%[1]s/repaired")(
		[...document.querySelectorAll(".timeline code.muted")].map((code) => code.innerText))`, c.n.receiver.URL))

	for _, text := range []string{"paid", "PAID", "Invoice.p"} {
		c.visit("events?type=" + text)
		c.rows(1)
		c.visit("types?find=" + text)
		c.sees("invoice.paid")
		c.lacks("user.created")
	}
}

func (c *portalCustomer) wordsItsErrors() {
	says := func(text string) {
		c.t.Helper()
		c.until(fmt.Sprintf(`document.querySelector("[role=alert]")?.innerText.startsWith(%q)`, text))
	}
	for path, text := range map[string]string{
		"endpoints/ep-gone":                       "This endpoint does not exist, or has been deleted",
		"endpoints/a%20b":                         "This endpoint does not exist",
		"events/nonsense":                         "This is not the ID of an event",
		"events?type=a+b":                         `An event type is "a b", which is neither`,
		"events?find=" + fmt.Sprintf("%0300d", 0): "The key has 300 bytes",
	} {
		c.visit(path)
		says(text)
	}

	c.visit("endpoints/busy")
	c.click("Recover")
	c.fill("Period", "custom")
	c.fill("Until", "2001-01-01T00:00")
	says("The count failed. The end of the period")
	c.fill("Until", "")
	c.fill("Event types", "a*b")
	says("The count failed. An event type")

	// Somebody else acts while a dialog is open.
	c.visit("endpoints/busy")
	c.click("Send a test event")
	c.switchOff("busy")
	c.click("Send")
	says("This endpoint is switched off")

	mistake := func(field, wrong, right, text string) {
		c.t.Helper()
		c.fill(field, wrong)
		c.click("Add")
		says(text)
		c.fill(field, right)
	}
	url := c.n.receiver.URL
	c.visit("new")
	c.fill("URL", url)
	c.click("All events")
	c.click("invoice.paid")
	c.click("Add header")
	c.fill("Name of header 1", "X-Key")
	c.fill("Value of header 1", "v")
	c.click("OAuth2")
	c.fill("Token URL", url)
	c.fill("Client ID", "shop")
	c.fill("Client secret", "s")
	long := strings.Repeat("x", 5000)
	mistake("URL", url+"#top", url, "The URL must not have a fragment")
	mistake("URL", "http://example.com/", url, "The URL must begin with https://.")
	mistake("Description", long, "", "Description has 5000 bytes")
	mistake("Other event types", "a*b", "", `An event type is "a*b", which is neither`)
	mistake("Name of header 1", "a b", "X-Key", `Header "a b" is not a header name`)
	mistake("Token URL", "nowhere", url, "The token URL must begin with")
	mistake("Scopes", long, "", "The scope must have")
	mistake("Audience", long, "", "The audience must have")
	c.click("Secret")
	mistake("Name of header 1", "X-Api-Key", "X-Team",
		"Header X-Api-Key speaks of a credential, and headers are stored and shown: give it in the headers with “Secret” ticked")
	const queue = "https://sqs.eu-west-1.amazonaws.com/123456789012/events"
	c.fill("Send to", "sqs")
	c.fill("Queue URL", queue)
	c.fill("Access key ID", "AKIAEXAMPLE")
	c.fill("Secret access key", "s")
	mistake("Queue URL", "https://sqs.eu-west-1.amazonaws.com/events", queue, "The queue URL")
	mistake("Access key ID", "a b", "AKIAEXAMPLE", "The access key ID")
}
