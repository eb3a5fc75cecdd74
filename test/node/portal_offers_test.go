package node

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	webhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"

	"github.com/sealane/sealane/internal/base/access"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/mapping/adapter/sqskind"
	"github.com/sealane/sealane/test/support/testcert"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testsqs"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

const (
	allOffers = `"portal": {"offers": ["sqs", "oauth2", "client_certificate", "attribute_filters"],
		"aws_principal": "arn:aws:iam::111122223333:role/sealane"}`
	someRole = "arn:aws:iam::123456789012:role/events"
)

// offerCase is a portalCase whose platform offers everything, with a stand-in for AWS.
type offerCase struct {
	*portalCase
	all    *streamer
	aws    *testsqs.Server
	awsURL string
}

// TestPortalOffers is not parallel, because a node's AWS identity is in the environment.
func TestPortalOffers(t *testing.T) {
	for name, run := range map[string]func(*offerCase){
		"keys": (*offerCase).queueWithKeys, "roles": (*offerCase).roles, "identity": (*offerCase).nodeIdentity,
		"locked": (*offerCase).platformCredentials, "filters": (*offerCase).filters, "withdrawn": (*offerCase).withdrawnOffers,
		"profile": (*offerCase).queueProfile, "mistakes": (*offerCase).mistakes,
	} {
		t.Run(name, func(t *testing.T) {
			testnode.Simulate(t, func(t *testnode.T) {
				c := &offerCase{aws: &testsqs.Server{}}
				c.awsURL = t.NewServer(c.aws).URL
				t.Setenv("AWS_ENDPOINT_URL_SQS", c.awsURL)
				t.Setenv("AWS_ENDPOINT_URL_STS", c.awsURL)
				t.Setenv("AWS_ACCESS_KEY_ID", testsqs.NodeKey)
				t.Setenv("AWS_SECRET_ACCESS_KEY", testsqs.SecretOf(testsqs.NodeKey))
				c.portalCase = startTenancy(t).newPortalCase(t)
				c.all = c.with(t, "all")
				c.all.put("platform", "{"+allOffers+"}")
				run(c)
			})
		})
	}
}

// queue is the definition of an endpoint at a queue of the stand-in, with more fields of its sqs.
func (c *offerCase) queue(name, more string) string {
	return fmt.Sprintf(`{"sqs": {"queue_url": "%s/123456789012/%s", "region": "eu-west-1"%s}, "subscribe": {"stream": "events"}}`,
		c.awsURL, name, more)
}

var (
	withKey  = fmt.Sprintf(`, "access_key_id": %q, "secret_access_key": {"value": %q}`, testsqs.CustomerKey, testsqs.SecretOf(testsqs.CustomerKey))
	withRole = `, "role_arn": "` + someRole + `"`
)

// test sends a test event, and returns it as the queue has it.
func (c *offerCase) test(u *streamer, name string) testsqs.Message {
	c.t.Helper()
	before := len(c.aws.Messages())
	rest(u, &sealanev1.SubmitResponse{}, "POST messages", `{"destination": "`+name+`"}`)
	u.until("the test event", func() bool { return len(c.aws.Messages()) > before })
	return c.aws.Messages()[before]
}

func (c *offerCase) fails(u *streamer, name, class string) {
	c.t.Helper()
	rest(u, &sealanev1.SubmitResponse{}, "POST messages", `{"destination": "`+name+`"}`)
	u.until(class, func() bool { return strings.Contains(u.text("GET lanes?destination="+name), `"`+class+`"`) })
}

func (c *offerCase) wantSigned(m testsqs.Message, secret string) {
	c.t.Helper()
	h := http.Header{}
	for name := range m.Attributes {
		h.Set(name, m.Attribute(name))
	}
	payload, _ := base64.StdEncoding.DecodeString(m.MessageBody)
	verifier, err := webhooks.NewWebhook(secret)
	c.admin.must(err)
	c.admin.must(verifier.Verify(payload, h))
}

func (c *offerCase) queueWithKeys() {
	u := c.customer
	first := rest(u, &sealanev1.ApplyDestinationResponse{}, "PUT destinations/q",
		c.queue("a", `, "encoding": "base64", "access_key_id": "AKIACUSTOMER", "secret_access_key": {"value": "wrong"}`)).GeneratedSecret
	event := c.admin.publish("events", "paid", "Sealane-Event-Type", "invoice.paid")
	u.until("the refusal", func() bool { return strings.Contains(u.text("GET messages?destination=q"), "SQS_CREDENTIALS") })
	u.put("destinations/q", c.queue("a", `, "encoding": "base64"`+withKey))
	u.newestMessage("q", "DELIVERED")
	m := c.aws.Messages()[0]
	u.equal("the event", []string{m.Sender, m.Attribute("webhook-id"), m.Attribute("event-type")},
		[]string{testsqs.CustomerKey, event.EventId, "invoice.paid"})
	c.wantSigned(m, first)

	for _, who := range []*streamer{u, c.admin} {
		again := rest(who, &sealanev1.ApplyDestinationResponse{}, "PUT destinations/q", who.json("GET destinations/q"))
		u.equal("applying what was read", again.Unchanged, true)
	}
	second := rest(u, &sealanev1.RotateSecretResponse{}, "POST destinations/q:rotateSecret", withReason).GeneratedSecret
	u.patchDestination("q", `{"description": "mine"}`)
	c.all.operate(`"rotate_keys": {}`)
	u.patchDestination("q", `{"sqs": {"queue_url": "`+c.awsURL+`/123456789012/b"}}`)
	m = c.test(u, "q")
	u.equal("the test event", []string{m.QueueURL, m.Attribute("test-event")}, []string{c.awsURL + "/123456789012/b", "true"})
	c.wantSigned(m, first)
	c.wantSigned(m, second)
	if text := u.text("GET destinations"); strings.Contains(text, "sealed") || !strings.Contains(text, testsqs.CustomerKey) {
		c.t.Errorf("it is shown %s", text)
	}
}

// json returns the body of a response as it is.
func (s *streamer) json(call string) string {
	method, path, _ := strings.Cut(call, " ")
	_, body := s.node().raw(s.t, method, "/v1/"+path, nil)
	return string(body)
}

func (c *offerCase) externalID() string {
	return rest(c.customer, &sealanev1.GetPortalResponse{}, "GET portal", "").ExternalId
}

func (c *offerCase) roles() {
	u, id := c.customer, c.externalID()
	c.aws.Trust(someRole, testsqs.Only(id))
	u.put("destinations/q", c.queue("a", withRole))
	u.equal("the sender", c.test(u, "q").Sender, someRole)
	u.equal("the destination's ID", rest(c.admin, &sealanev1.Destination{}, "GET destinations/q", "").ExternalId, id)
	u.contains("the namespace", c.admin.text("GET namespaces/"+c.namespace), id)

	// Another customer knows the role and its ID.
	other := &offerCase{portalCase: c.newPortalCase(c.t), aws: c.aws, awsURL: c.awsURL}
	claim := strings.Replace(c.queue("a", withRole), "{", `{"external_id": "`+id+`", `, 1)
	other.admin.put("destinations/q", claim)
	other.admin.patchDestination("q", `{"external_id": "`+id+`"}`)
	other.fails(other.customer, "q", "SQS_ROLE")
	other.customer.refused("PUT destinations/r", claim, "NOT_FOR_PORTAL", "external_id")
	const open = "arn:aws:iam::111122223333:role/backups"
	c.aws.Trust(open, func(string) bool { return true })
	other.customer.put("destinations/open", c.queue("a", `, "role_arn": "`+open+`"`))
	other.fails(other.customer, "open", "SQS_ROLE_UNGUARDED")

	// So does the next owner of the name.
	c.all.operate(`"delete_namespace": {"namespace": "` + c.namespace + `", "now": true}`)
	pass(time.Minute)
	c.createNamespace()
	c.customer = c.linkOf(c.all, "{}", access.NamespaceHeader, c.namespace)
	c.customer.put("destinations/q", c.queue("a", withRole))
	c.fails(c.customer, "q", "SQS_ROLE")
	u.equal("messages", len(c.aws.Messages()), 1)
}

// Customers have their IDs in trust policies.
func TestExternalIDsNeverChange(t *testing.T) {
	for want, n := range map[string]catalog.Namespace{
		"sealane-6967501e9525e06acddb539ad2d0f7c4": {Name: "acme", CreatedAt: 1, CreatedIndex: 2},
		"sealane-01d093272c22d04368af7e5ee2533f40": {Name: catalog.DefaultNamespace},
		"": {Name: "only-in-the-file"},
	} {
		if got := sqskind.ExternalID(&n); got != want {
			t.Errorf("%s has %q, want %q", n.Name, got, want)
		}
	}
}

func (c *offerCase) nodeIdentity() {
	u := c.customer
	c.admin.refused("PUT destinations/q", c.queue("a", ""), "INVALID_REQUEST", "needs access_key_id")
	c.admin.refused("PUT destinations/q", c.queue("a", `, "access_key_id": "A", "secret_access_key": {"env": "AWS_SECRET_ACCESS_KEY"}`),
		"INVALID_REQUEST", "SEALANE_SECRET_")
	c.admin.put("destinations/q", c.queue("a", withKey))
	c.admin.refused("PATCH destinations/q", `{"sqs": {"access_key_id": null, "secret_access_key": null}}`, "INVALID_REQUEST", "needs access_key_id")
	u.refused("PUT destinations/r", c.queue("a", `, "access_key_id": "A", "secret_access_key": {"env": "SEALANE_SECRET_A"}`), "NOT_FOR_PORTAL", "env")
	c.principals(c.t, append(everyRole(), principal{"filed", "unrecorded", "admin"})...)
	filed := c.with(c.t, "filed")
	filed.until("the file is read", func() bool { code, _ := filed.node().raw(c.t, "GET", "/v1/caller", nil); return code == http.StatusOK })
	filed.put("streams/events", "{}")
	filed.refused("PUT destinations/q", c.queue("a", withRole), "INVALID_REQUEST", "needs a namespace with a record")

	c.all.put("streams/events", "{}")
	c.all.put("destinations/own", c.queue("a", ""))
	link := c.linkOf(c.all, `{"streams": ["events"]}`)
	u.equal("the sender", c.test(link, "own").Sender, testsqs.NodeKey)
	link.refused("PUT destinations/own", c.queue("b", ""), "NOT_FOR_PORTAL", "queue_url")
	link.refused("PUT destinations/q", c.queue("b", ""), "INVALID_REQUEST", "access_key_id")
	link.refused("PUT destinations/q", c.queue("b", `, "role_arn": " ", "access_key_id": " "`), "INVALID_REQUEST", "access_key_id")
	link.refused("PUT destinations/q", c.queue("b", withRole), "NOT_FOR_PORTAL", "role_arn")
	link.put("destinations/q", c.queue("b", withKey))
	link.refused("PATCH destinations/q", `{"sqs": {"access_key_id": null, "secret_access_key": null}}`, "INVALID_REQUEST", "access_key_id")
}

func oauth2At(url string) string {
	return fmt.Sprintf(`, "oauth2": {"token_url": %q, "client_id": "c", "client_secret": {"value": "s"}}`, url)
}

func certificateOf(cert, key *testcert.Certificate) string {
	return fmt.Sprintf(`, "tls": {"client_cert": {"value": %q}, "client_key": {"value": %q}}`, cert.PEM, key.KeyPEM)
}

func secureEndpoint(more string) string {
	return `{"http": {"url": "https://example.com/"` + more + `}, "subscribe": {"stream": "events"}}`
}

func (c *offerCase) platformCredentials() {
	u, cert := c.customer, testcert.SelfSigned("shop")
	const tokenURL = "https://example.com/token"
	for name, definition := range map[string]string{
		"key": c.queue("a", withKey), "role": c.queue("a", withRole),
		"oauth": secureEndpoint(oauth2At(tokenURL)), "cert": secureEndpoint(certificateOf(cert, cert)),
	} {
		c.admin.put("destinations/"+name, definition)
		text := u.text("GET destinations/" + name)
		for _, hidden := range []string{testsqs.CustomerKey, someRole, tokenURL, `"client_cert":{`} {
			if strings.Contains(text, hidden) {
				c.t.Errorf("%s shows %s", name, text)
			}
		}
		again := rest(u, &sealanev1.ApplyDestinationResponse{}, "PUT destinations/"+name, u.json("GET destinations/"+name))
		u.equal("applying what was read of "+name, again.Unchanged, true)
	}
	for _, name := range []string{"key", "role"} {
		for body, field := range map[string]string{
			c.queue("b", ""): "queue_url", c.queue("a", withRole): "role_arn", c.queue("a", withKey): "access_key_id",
			`{"sqs": {"region": "us-east-1"}}`: "region", secureEndpoint(""): "another kind",
		} {
			u.refused("PATCH destinations/"+name, body, "NOT_FOR_PORTAL", field)
		}
	}
	u.refused("PUT destinations/oauth", c.queue("a", withKey), "NOT_FOR_PORTAL", "another kind")
	u.refused("PATCH destinations/oauth", `{"http": {"oauth2": {"token_url": "https://mine.example/"}}}`, "NOT_FOR_PORTAL", "set by the provider")
	u.refused("PUT destinations/cert", secureEndpoint(oauth2At(tokenURL)), "NOT_FOR_PORTAL", "token_url")
	u.refused("PUT destinations/cert", secureEndpoint(certificateOf(cert, cert)), "NOT_FOR_PORTAL", "set by the provider")

	// The customer's own credentials lock nothing, until the platform adds one.
	u.put("destinations/own", secureEndpoint(oauth2At(tokenURL)+certificateOf(cert, cert)))
	u.patchDestination("own", `{"http": {"url": "https://other.example/", "oauth2": {"token_url": "https://other.example/token"}}}`)
	c.admin.patchDestination("own", `{"http": {"secret_headers": {"X-Key": {"value": "theirs"}}}}`)
	u.refused("PATCH destinations/own", `{"http": {"oauth2": {"token_url": "`+tokenURL+`"}}}`, "NOT_FOR_PORTAL", "token_url")
	u.patchDestination("own", `{"http": {"oauth2": {"client_secret": {"value": "next"}}, "tls": null}}`)
	stored := rest(c.admin, &sealanev1.Destination{}, "GET destinations/own", "").GetHttp()
	u.equal("what is left", []any{stored.GetTls().GetClientKey() == nil, stored.Oauth2.ClientId, len(stored.SecretHeaders)}, "[true c 1]")
}

func (c *offerCase) filters() {
	u := c.customer
	c.admin.put("destinations/hook", `{"http": {"url": "`+c.receiver.URL+`"}, "subscribe": {"stream": "events", "attributes": {"region": "eu"}}}`)
	u.refused("PATCH destinations/hook", `{"subscribe": {"attributes": {"region": ["eu", "us"]}}}`, "NOT_FOR_PORTAL", "set by the provider")
	sent := func(want string) {
		c.t.Helper()
		before := len(c.receiver.requests())
		for _, event := range []string{"us gold", "eu free", "eu gold"} {
			region, plan, _ := strings.Cut(event, " ")
			c.admin.publish("events", event, "Sealane-Attr-Region", region, "Sealane-Attr-Plan", plan)
			pass(time.Second)
		}
		var got []string
		for _, r := range c.receiver.requests()[before:] {
			got = append(got, r.header.Get("Sealane-Attr-Region")+" "+r.header.Get("Sealane-Attr-Plan"))
		}
		u.equal("the events", strings.Join(got, ", "), want)
	}
	u.patchDestination("hook", `{"subscribe": {"attributes": {"plan": ["silver", "gold"]}}}`)
	sent("eu gold")
	if text := u.text("GET destinations/hook"); strings.Contains(text, "region") || !strings.Contains(text, "gold") {
		c.t.Errorf("it is shown %s", text)
	}
	u.patchDestination("hook", `{"subscribe": {"attributes": null}}`)
	sent("eu free, eu gold")

	// A filter becomes the platform's when the platform gives it values.
	u.patchDestination("hook", `{"subscribe": {"attributes": {"plan": "gold"}}}`)
	c.admin.patchDestination("hook", `{"subscribe": {"attributes": {"plan": "free"}}}`)
	u.put("destinations/hook", c.endpoint("events", "/", ""))
	sent("eu free")
}

func (c *offerCase) withdrawnOffers() {
	u, cert := c.customer, testcert.SelfSigned("shop")
	definitions := map[string]string{
		"sqs": c.queue("a", withKey), "oauth2": secureEndpoint(oauth2At("https://example.com/token")),
		"client_cert": secureEndpoint(certificateOf(cert, cert)),
		"attributes":  `{"http": {"url": "https://example.com/"}, "subscribe": {"stream": "events", "attributes": {"a": "b"}}}`,
	}
	for name, definition := range definitions {
		u.put("destinations/"+name, definition)
	}
	c.all.put("platform", "{}")
	u.equal("the external ID", c.externalID(), "")
	for name, definition := range definitions {
		u.refused("PUT destinations/new", definition, "NOT_FOR_PORTAL", name)
		before := u.text("GET destinations/" + name)
		u.patchDestination(name, `{"switched_off": true}`)
		u.patchDestination(name, `{"switched_off": false}`)
		target := func(text string) string { return text[:strings.Index(text, `"version"`)] }
		u.equal(name+" after an edit", target(u.text("GET destinations/"+name)), target(before))
	}
	u.patchDestination("sqs", `{"sqs": {"secret_access_key": {"value": "not leaked"}}}`)
	u.patchDestination("oauth2", `{"http": {"oauth2": null}}`)
	u.refused("PUT destinations/oauth2", definitions["oauth2"], "NOT_FOR_PORTAL", "oauth2")
}

func (c *offerCase) queueProfile() {
	u := c.customer
	defaults := func(attempts int) {
		c.all.put("platform", fmt.Sprintf(`{%s, "endpoint_defaults": {"retry": {"max_attempts": %d}, "http": {"timeout": "7s", "method": "PUT",
			"headers": {"X-A": "b"}, "signing": {"hmac": {"header": "X-Signature"}}}}}`, allOffers, attempts))
	}
	policy := func(want string) {
		c.t.Helper()
		d := rest(c.admin, &sealanev1.Destination{}, "GET destinations/q", "")
		p := d.Uncertainty
		u.equal("the policy", []any{d.Profile, d.GetSqs().WebhookId, p.OnUncertain, p.ReceiverDedupWindow.AsDuration(), p.AcceptDuplicates, p.MaxRetries}, want)
	}
	defaults(9)
	u.put("destinations/q", c.queue("a.fifo", withKey))
	policy("[customer event retry 5m0s false 5]")
	defaults(4)
	c.all.operate(`"apply_endpoint_defaults": {"all_namespaces": true}`)
	policy("[customer event retry 5m0s false 3]")
	defaults(9)
	c.all.operate(`"apply_endpoint_defaults": {"all_namespaces": true}`)
	u.put("destinations/q", c.queue("a", withKey))
	policy("[customer event retry 0s true 8]")
	u.put("destinations/q", c.queue("a.fifo", withKey))
	policy("[customer event retry 5m0s false 5]")

	// Without the profile, an update drops the queue's default policy, and keeps one that was written.
	plain := strings.Replace(c.queue("a.fifo", withKey), "{", `{"profile": "none", `, 1)
	move := `{"sqs": {"queue_url": "` + c.awsURL + `/123456789012/a"}`
	c.admin.put("destinations/plain", plain)
	c.admin.patchDestination("plain", move+"}")
	u.equal("the default", c.admin.getDestination("plain").Uncertainty.OnUncertain, "hold")
	c.admin.put("destinations/plain", strings.Replace(plain, "{", `{"uncertainty": {"receiver_dedup_window": "300s"}, `, 1))
	c.admin.refused("PATCH destinations/plain", move+"}", "INVALID_REQUEST", "drops no duplicates")
	c.admin.patchDestination("plain", move+`, "uncertainty": null}`)
	u.equal("the policy", rest(c.admin, &sealanev1.Destination{}, "GET destinations/plain", "").Uncertainty.OnUncertain, "hold")
}

func (c *offerCase) mistakes() {
	u, cert := c.customer, testcert.SelfSigned("shop")
	for body, text := range map[string]string{
		strings.Replace(c.queue("a", withKey), c.awsURL, "http://10.0.0.1", 1): "private address",
		secureEndpoint(oauth2At("http://10.0.0.1/token")):                      "private address",
		secureEndpoint(certificateOf(cert, testcert.SelfSigned("other"))):      "client_key",
		secureEndpoint(`, "tls": {"client_key": {"value": "x"}}`):              "client_cert",
		c.queue("a", withKey+withRole):                                         "cannot be used with an access key",
		c.queue("a", `, "role_arn": "arn:aws:iam::123456789012:user/ann"`):     "role_arn",
		c.queue("a", withKey+`, "encoding": "hex"`):                            "encoding",
		c.queue("a", `, "access_key_id": "A"`):                                 "secret_access_key",
		strings.Replace(c.queue("a", withRole), "eu-west-1", "a.example#", 1):  "region",
	} {
		u.refused("PUT destinations/q", body, "INVALID_REQUEST", text)
	}
	c.all.refused("PUT platform", `{"portal": {"offers": ["kafka"]}}`, "INVALID_REQUEST", "portal.offers[0]")
	c.all.put("platform", `{"https_only": true, `+allOffers+"}")
	u.refused("PUT destinations/q", c.queue("a", withKey), "INVALID_REQUEST", "https://")
	u.refused("PUT destinations/q", secureEndpoint(oauth2At("http://example.com/token")), "INVALID_REQUEST", "https://")
}
