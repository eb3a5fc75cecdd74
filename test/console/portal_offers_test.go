package console

import (
	"crypto/tls"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/internal/base/access"
	"github.com/sealane/sealane/test/support/testcert"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testsqs"
	"github.com/sealane/sealane/test/support/testwait"
)

// shopper is a customer in the portal of a platform that offers everything.
type shopper struct {
	*tab
	n *node
}

// TestPortalOffers is not parallel, because a node's AWS identity is in the environment.
func TestPortalOffers(t *testing.T) {
	aws := &testsqs.Server{}
	server := httptest.NewServer(aws)
	defer server.Close()
	t.Setenv("AWS_ENDPOINT_URL_SQS", server.URL)
	t.Setenv("AWS_ENDPOINT_URL_STS", server.URL)
	t.Setenv("AWS_ACCESS_KEY_ID", testsqs.NodeKey)
	t.Setenv("AWS_SECRET_ACCESS_KEY", testsqs.SecretOf(testsqs.NodeKey))
	n := startNode(t, inMemory)
	n.ok(n.Platform().ApplyPlatform(t.Context(), parse(&sealanev1.ApplyPlatformRequest{}, `{"platform": {"portal": {
		"offers": ["sqs", "oauth2", "client_certificate", "attribute_filters"], "aws_principal": "arn:aws:iam::111122223333:role/sealane"}}}`)))
	n.ok(n.Access().CreateNamespace(t.Context(), &sealanev1.CreateNamespaceRequest{Name: "acme", Reason: "r", Streams: []string{"events"}}))
	key := access.NewKey()
	n.ok(n.Access().CreateApiKey(t.Context(), &sealanev1.CreateApiKeyRequest{
		Namespace: "acme", Name: "backend", Roles: []string{"admin", "submitter"}, Reason: "r", Id: key.ID, Sha256: key.SHA256,
	}))
	n.Client = testnode.OnSockets(t).Client(n.server.GRPCAddr(), client.Options{
		TLS: trusting(), APIKey: key.Text, Static: true,
	})
	u := shopper{n.browse(n.link("3600s").Url), n}
	u.queue(aws, server.URL)
	u.oauth2()
	u.certificate()
	u.filters()
}

func (u shopper) begin() {
	u.open("")
	u.click("Add endpoint")
}

// add submits the form, and returns the endpoint's name.
func (u shopper) add(screenshot string) string {
	u.t.Helper()
	u.checkPortal(screenshot)
	u.click("Add")
	u.sees("shown only once")
	u.click("Done")
	return strings.Split(evaluate[string](u.tab, "location.hash"), "/")[2]
}

func (u shopper) test(result string) {
	u.t.Helper()
	u.click("Send a test event")
	u.click("Send")
	u.until(fmt.Sprintf("user.refresh() && user.sees(%q)", result))
}

func (u shopper) edit() {
	u.click("‹ Endpoint")
	u.click("Edit")
}

func (u shopper) queue(aws *testsqs.Server, url string) {
	const role = "arn:aws:iam::123456789012:role/events"
	u.begin()
	u.fill("Send to", "sqs")
	u.fill("Queue URL", "https://sqs.eu-west-1.amazonaws.com/123456789012/events.fifo")
	u.fill("Role ARN", role)
	var policy struct {
		Statement []struct {
			Condition struct{ StringEquals map[string]string }
		}
	}
	u.n.ok(nil, json.Unmarshal([]byte(evaluate[string](u.tab, `document.querySelector(".policy code").innerText`)), &policy))
	aws.Trust(role, testsqs.Only(policy.Statement[0].Condition.StringEquals["sts:ExternalId"]))
	u.add("queue-role")
	u.test("Attempt 1: delivered")
	u.sees("MessageId")
	u.checkPortal("queue-event")

	u.edit()
	u.fill("Access", "key")
	u.fill("Queue URL", url+"/123456789012/events")
	u.fill("Region", "eu-west-1")
	u.fill("Access key ID", testsqs.CustomerKey)
	u.fill("Secret access key", "mistyped")
	u.checkPortal("queue-key")
	u.click("Save")
	u.test("check the access key and its secret")
	u.checkPortal("queue-refused")
	u.edit()
	u.fill("Secret access key", testsqs.SecretOf(testsqs.CustomerKey))
	u.click("Save")
	u.sees("Send a test event") // the form leaves for this page, which must not happen after the next step
	testwait.Until(u.t, "the waiting event arrives", func() bool { return len(aws.Messages()) == 2 })
	if all := aws.Messages(); all[0].Sender != role || all[1].Sender != testsqs.CustomerKey {
		u.t.Errorf("the queues have %v", all)
	}
}

func (u shopper) oauth2() {
	tokens := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		id, secret, _ := r.BasicAuth()
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprintf(w, `{"access_token": "%s-%s-%s-%s", "token_type": "Bearer"}`, id, secret, r.FormValue("scope"), r.FormValue("audience"))
	}))
	defer tokens.Close()
	u.begin()
	u.fill("URL", u.n.receiver.URL+"/oauth")
	u.click("OAuth2")
	u.fill("Token URL", tokens.URL)
	u.fill("Client ID", "shop")
	u.fill("Client secret", "hunter2")
	u.fill("Scopes", "events")
	u.add("oauth2")
	u.click("Edit") // the secret stays
	u.fill("Audience", "api")
	u.click("Save")
	u.test("Attempt 1: delivered")
	if got := u.n.record.Last().Header.Get("Authorization"); got != "Bearer shop-hunter2-events-api" {
		u.t.Errorf("the receiver got %q", got)
	}
}

func (u shopper) certificate() {
	own := authority.Issue("shop", testcert.ClientOnly)
	guarded := httptest.NewUnstartedServer(u.n)
	guarded.TLS = &tls.Config{Certificates: []tls.Certificate{nodeCert.TLS}, ClientCAs: authority.Pool(), ClientAuth: tls.RequireAndVerifyClientCert}
	guarded.StartTLS()
	defer guarded.Close()
	u.begin()
	u.fill("URL", guarded.URL)
	u.click("Client certificate")
	u.fill("Certificate", string(own.PEM))
	u.fill("Private key", string(nodeCert.KeyPEM))
	u.click("Add")
	u.sees("The private key must belong to the certificate")
	u.fill("Private key", string(own.KeyPEM))
	name := u.add("certificate")
	// No public authority signs for a loopback address.
	u.n.ok(u.n.Destinations().UpdateDestination(u.t.Context(), parse(&sealanev1.UpdateDestinationRequest{},
		`{"name": %q, "destination": {"http": {"tls": {"ca": {"value": %q}}}}}`, name, authority.PEM)))
	u.test("Attempt 1: delivered")
}

func (u shopper) filters() {
	u.begin()
	u.fill("URL", u.n.receiver.URL+"/filtered")
	u.click("Add filter")
	u.fill("Attribute of filter 1", "region")
	u.fill("Values of filter 1", "eu, uk")
	u.add("filters")
	u.sees("region: eu, uk")
	for _, region := range []string{"us", "uk"} {
		u.n.ok(u.n.Publish(u.t.Context(), client.Entry{
			Stream: "events", EventType: "sold." + region, Payload: []byte("{}"), Attributes: map[string]string{"region": region},
		}))
	}
	u.until(`user.refresh() && user.sees("sold.uk") && !user.sees("sold.us")`)
	u.checkPortal("filtered")
	u.test("Attempt 1: delivered")
}
