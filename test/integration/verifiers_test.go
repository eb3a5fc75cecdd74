package integration

import (
	"bytes"
	"encoding/json"
	"os/exec"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/test/support/programs"
	"github.com/sealane/sealane/test/support/testapi"
	"github.com/sealane/sealane/test/support/testreceiver"
)

// verifyScript reads requests with secrets, and prints for each the libraries that accept it.
const verifyScript = `
import { Webhook } from "svix";
import { verify } from "@octokit/webhooks-methods";
import Stripe from "stripe";
import { json } from "node:stream/consumers";

const results = [];
for (const { headers, body, secret } of await json(process.stdin)) {
  const svixOnly = Object.fromEntries(Object.entries(headers).filter(([name]) => name.startsWith("svix-")));
  const checks = {
    svix: () => (new Webhook(secret).verify(body, svixOnly), true),
    octokit: () => verify(secret, body, headers["x-hub-signature-256"]),
    "octokit-next": () => verify(secret, body, headers["x-hub-signature-256-next"]),
    stripe: () => (Stripe.webhooks.constructEvent(body, headers["stripe-signature"], secret), true),
  };
  const accepted = [];
  for (const [name, check] of Object.entries(checks)) {
    if (await Promise.resolve().then(check).catch(() => false)) accepted.push(name);
  }
  results.push(accepted.join(" "));
}
console.log(JSON.stringify(results));
`

type signedRequest struct {
	Headers map[string]string `json:"headers"`
	Body    string            `json:"body"`
	Secret  string            `json:"secret"`
}

func (r signedRequest) with(secret string) signedRequest {
	r.Secret = secret
	return r
}

// acceptedBy names, for each request, the libraries from npm that accept its signature.
func acceptedBy(t *testing.T, requests []signedRequest) (names []string) {
	t.Helper()
	const dir = "testdata/verifiers"
	programs.NeedModules(t, dir)
	in, err := json.Marshal(requests)
	must(t, err)
	node := exec.CommandContext(t.Context(), programs.Find(t, "node"), "--input-type=module", "--eval", verifyScript)
	node.Dir, node.Stdin, node.Stderr = dir, bytes.NewReader(in), t.Output()
	out, err := node.Output()
	if err == nil {
		err = json.Unmarshal(out, &names)
	}
	if err != nil || len(names) != len(requests) {
		t.Fatalf("%v: %s", err, out)
	}
	return names
}

// withFields returns a webhook with further fields of http, given in JSON.
func withFields(name, url, fields string) *sealanev1.Destination {
	return testapi.Parse(&sealanev1.Destination{}, `{"name": %q, "http": {"url": %q, %s}}`, name, url, fields)
}

func TestLibrariesAcceptTheSignatures(t *testing.T) {
	t.Parallel()
	receiver := testreceiver.Start(t, nil)
	url := receiver.URL
	n := openWithKey(t)
	next := func(name string) signedRequest {
		before := receiver.Count()
		n.Send(name, `{"object": "event", "note": "größe"}`)
		q := receiver.Await(t, before+1, testreceiver.Any)[before]
		got := signedRequest{Headers: map[string]string{}, Body: string(q.Body)}
		for name := range q.Header {
			got.Headers[strings.ToLower(name)] = q.Header.Get(name)
		}
		return got
	}
	rotate := func(name, scheme string, grace time.Duration) string {
		resp, err := sealanev1.NewAccessServiceClient(n.conn).RotateSecret(t.Context(),
			&sealanev1.RotateSecretRequest{Name: name, Scheme: scheme, Grace: durationpb.New(grace), Reason: "test"})
		must(t, err)
		return resp.GetGeneratedSecret()
	}
	var requests []signedRequest
	var situations, want []string
	expect := func(situation string, r signedRequest, libraries string) {
		requests, situations, want = append(requests, r), append(situations, situation), append(want, libraries)
	}

	const both = `"signing": {"standard_webhooks": {"secret": {"generate": true}, "header_prefix": "Svix"},
		"hmac": {"secret": {"generate": true}, "header": "X-Hub-Signature-256", "prefix": "sha256="}}`
	applied := n.Apply(withFields("both", url, both))
	first, r := applied.GetGeneratedSecret(), next("both")
	expect("both kinds", r.with(first), "svix octokit")
	r.Body += " "
	expect("a changed body", r.with(first), "")
	second := rotate("both", "", time.Hour)
	if again := n.Apply(withFields("both", url, both)); !again.GetUnchanged() {
		t.Errorf("applying the same definition during a rotation: %v", again)
	}
	r = next("both")
	expect("the old secret during the grace time", r.with(first), "svix octokit")
	expect("the new secret during the grace time", r.with(second), "svix octokit-next")
	third := rotate("both", "hmac", 0)
	r = next("both")
	expect("hmac alone was rotated: its secret", r.with(third), "octokit")
	expect("hmac alone was rotated: the other", r.with(second), "svix")

	const passphrase = "not base64!"
	n.Apply(withFields("stamped", url,
		`"signing": {"hmac": {"secret": {"value": "`+passphrase+`"}, "header": "Stripe-Signature", "signed": "timestamp.body"}}`))
	expect("a timestamp", next("stamped").with(passphrase), "stripe")
	second = rotate("stamped", "", time.Hour)
	r = next("stamped")
	expect("a timestamp, the old secret during the grace time", r.with(passphrase), "stripe")
	expect("a timestamp, the new secret during the grace time", r.with(second), "stripe")
	rotate("stamped", "", 0)
	expect("a timestamp, a leaked secret", next("stamped").with(second), "")

	for i, got := range acceptedBy(t, requests) {
		if got != want[i] {
			t.Errorf("%s: accepted by %q, want %q", situations[i], got, want[i])
		}
	}
}

func TestBadSignatureSettingsNameTheirField(t *testing.T) {
	t.Parallel()
	n := openWithKey(t)
	const key = `"secret": {"value": "k"}, `
	for fields, field := range map[string]string{
		`"signing": {"hmac": {"header": "X-Sig"}}`:                                                       "http.signing.hmac.secret",
		`"signing": {"hmac": {"secret": {"file": "/etc/hostname"}, "header": "X-Sig"}}`:                  "http.signing.hmac.secret",
		`"signing": {"hmac": {` + key + `"header": ""}}`:                                                 "http.signing.hmac.header",
		`"signing": {"hmac": {` + key + `"header": "content-length"}}`:                                   "http.signing.hmac.header",
		`"signing": {"hmac": {` + key + `"header": "X-Sig", "prefix": "a\r\nb: c"}}`:                     "http.signing.hmac.prefix",
		`"signing": {"hmac": {` + key + `"header": "X-Sig", "algorithm": "md5"}}`:                        "http.signing.hmac.algorithm",
		`"signing": {"hmac": {` + key + `"header": "X-Sig", "encoding": "base32"}}`:                      "http.signing.hmac.encoding",
		`"signing": {"hmac": {` + key + `"header": "X-Sig", "signed": "url"}}`:                           "http.signing.hmac.signed",
		`"signing": {"hmac": {` + key + `"header": "X-Sig"}}, "headers": {"x-sig": "1"}`:                 "http.headers.x-sig",
		`"signing": {"standard_webhooks": {"secret": {"generate": true}, "header_prefix": "two words"}}`: "http.signing.standard_webhooks.header_prefix",
	} {
		request := &sealanev1.ApplyDestinationRequest{Destination: withFields("bad", "http://127.0.0.1:1", fields)}
		if _, err := n.Destinations().ApplyDestination(t.Context(), request); !strings.Contains(status.Convert(err).Message(), field) {
			t.Errorf("%s: %v, want an error about %s", fields, err, field)
		}
	}
}
