package node

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/test/support/testissuer"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testscale"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

type claims = testissuer.Claims

const (
	ruleSRE     = `{match: {groups: sre}, roles: [admin, platform, submitter, consumer]}`
	ruleSupport = `{match: {groups: support}, roles: [operator], all_namespaces: true, hide_payloads: true}`
	ruleBackend = `{match: {sub: "system:backend"}, roles: [admin, submitter], lasting_credentials: true}`
	ruleEmail   = `{match: {email: ann@example.com}, roles: [reader]}`
	ruleNested  = `{match: {/realm/a~1b: "7", active: true}, namespace: shop, roles: [submitter]}`
)

var (
	allRules = []string{ruleSRE, ruleSupport, ruleBackend, ruleEmail, ruleNested}
	asSRE    = claims{"groups": []string{"staff", "sre"}}
)

// tokenBench is a cluster that trusts one issuer.
type tokenBench struct {
	*tenancy
	t       *testnode.T
	cluster *trio
	issuer  *testissuer.Issuer
	audit   string
}

func startWithIssuer(t *testnode.T) *tokenBench {
	b := &tokenBench{tenancy: tenancyFiles(t), t: t, issuer: testissuer.New(""), audit: t.TempDir()}
	b.issuer.URL = t.NewServer(b.issuer).URL
	b.trust(allRules...)
	b.cluster = b.startThree(t, testnode.Persistent, func(cfg *server.Config) {
		cfg.AuditLog = filepath.Join(b.audit, cfg.NodeID)
	})
	return b
}

// trust rewrites the issuer's rules, and waits until the nodes have read them.
func (b *tokenBench) trust(rules ...string) {
	b.principals(b.t, everyRole()...)
	b.AddPrincipals("issuers: [{name: staff, issuer: %q, audience: [other, sealane], rules: [%s]}]", b.issuer.URL,
		strings.Join(rules, ", "))
	pass(2 * time.Second)
}

func (b *tokenBench) holding(life time.Duration, c claims) *streamer {
	return b.with(b.t, b.issuer.Token(life, c))
}

// isAccepted checks a credential at every node.
func (b *tokenBench) isAccepted(s *streamer) (caller *sealanev1.GetCallerResponse) {
	b.t.Helper()
	for _, node := range s.nodes {
		var err error
		caller, err = node.query.GetCaller(b.t.Context(), &sealanev1.GetCallerRequest{})
		b.t.Must(err)
	}
	return caller
}

// records returns the logs and audit logs of all nodes.
func (b *tokenBench) records() (all string) {
	pass(time.Second)
	for _, id := range b.cluster.IDs() {
		audit, err := os.ReadFile(filepath.Join(b.audit, id))
		b.t.Must(err)
		all += string(audit) + b.t.Logged(id)
	}
	return all
}

func TestTokens(t *testing.T) {
	testscale.Check(t)
	t.Parallel()
	for name, test := range map[string]func(*tokenBench){
		"bad tokens":             (*tokenBench).badTokens,
		"rules and actors":       (*tokenBench).rulesAndActors,
		"rotation and outage":    (*tokenBench).rotationAndOutage,
		"the last key goes":      (*tokenBench).lastKeyGoes,
		"keys from a URL":        (*tokenBench).keysFromAURL,
		"streams end":            (*tokenBench).streamsEnd,
		"the client renews":      (*tokenBench).clientRenews,
		"credentials of a token": (*tokenBench).credentialsOfAToken,
		"sign-ins":               (*tokenBench).signIns,
		"nodes that differ":      (*tokenBench).nodesThatDiffer,
	} {
		t.Run(name, func(t *testing.T) {
			testnode.Simulate(t, func(t *testnode.T) { test(startWithIssuer(t)) })
		})
	}
}

func (b *tokenBench) badTokens() {
	t, i := b.t, b.issuer
	with := func(name string, value any) string { return i.Token(time.Hour, claims{"groups": "sre", name: value}) }
	good, payload := i.Token(time.Hour, asSRE), i.Payload(time.Hour, asSRE)
	encode := base64.RawURLEncoding.EncodeToString
	stranger := testissuer.New(i.URL)
	elsewhere := t.NewServer(stranger).URL
	strangers := jose.SigningKey{Algorithm: jose.ES256, Key: stranger.Key()}
	sameID := strangers
	sameID.Key = jose.JSONWebKey{Key: stranger.Key().Key, KeyID: i.Key().KeyID}
	parts := strings.Split(good, ".")
	const form, signature = "asymmetric signature", "verifies its signature"
	for name, bad := range map[string]struct{ token, words string }{
		"no signature":        {encode([]byte(`{"alg":"none"}`)) + "." + encode(payload) + ".", form},
		"a cut signature":     {parts[0] + "." + parts[1] + ".", signature},
		"symmetric":           {testissuer.Sign(jose.SigningKey{Algorithm: jose.HS256, Key: i.KeySet()}, nil, payload), form},
		"another payload":     {parts[0] + "." + encode(i.Payload(2*time.Hour, asSRE)) + "." + parts[2], signature},
		"another key":         {stranger.Token(time.Hour, asSRE), signature},
		"a key of that ID":    {testissuer.Sign(sameID, nil, payload), signature},
		"its own key":         {testissuer.Sign(strangers, &jose.SignerOptions{EmbedJWK: true}, payload), signature},
		"its own key's URL":   {testissuer.Sign(strangers, new(jose.SignerOptions).WithHeader("jku", elsewhere+"/keys"), payload), signature},
		"another issuer":      {with("iss", elsewhere), "claim iss"},
		"a further slash":     {with("iss", i.URL+"/"), "claim iss"},
		"another audience":    {with("aud", []string{"wiki"}), `audience is "wiki"`},
		"no audience":         {with("aud", nil), "audience"},
		"expired":             {with("exp", time.Now().Unix()-61), "expired at"},
		"no expiry":           {with("exp", nil), "no expiry"},
		"not yet valid":       {with("nbf", time.Now().Unix()+1000), "valid from"},
		"no subject":          {with("sub", nil), "claim sub"},
		"too large":           {with("padding", strings.Repeat("x", 13<<10)), "the limit is 16384"},
		"an unverified email": {i.Token(time.Hour, claims{"email": "ann@example.com", "email_verified": false}), "no rule"},
		"an email alone":      {i.Token(time.Hour, claims{"email": "ann@example.com"}), "no rule"},
		"half of a match":     {i.Token(time.Hour, claims{"active": true}), "no rule"},
	} {
		s := b.with(t, bad.token)
		node := s.node()
		_, err := node.query.GetCaller(t.Context(), &sealanev1.GetCallerRequest{})
		expect(s, name+" over gRPC", status.Code(err), codes.Unauthenticated)
		answers := []string{err.Error()}
		expect(s, name+" in a stream", overGRPC(sealanev1.DeliveryService_SubmitStream_FullMethodName,
			&sealanev1.SubmitStreamRequest{})(t, node), codes.Unauthenticated)
		for _, call := range []string{"GET /v1/caller", "POST /v1/streams/s/entries", "GET /metrics", "GET /portal/v1/caller"} {
			method, path, _ := strings.Cut(call, " ")
			code, body := node.raw(t, method, path, nil)
			expect(s, name+" at "+call, code, http.StatusUnauthorized)
			answers = append(answers, string(body))
		}
		s.contains(name, answers[0], bad.words)
		all := strings.Join(answers, "") + b.records()
		for part := range strings.SplitSeq(bad.token, ".") {
			if part != "" && strings.Contains(all, part) {
				t.Errorf("%s: an answer or a log has a part of the token", name)
			}
		}
		if strings.Contains(all, "support") {
			t.Errorf("%s: an answer or a log shows the rules", name)
		}
	}
	expect(b.with(t, good), "fetches from the address in a token", stranger.Fetches.Load(), 0)
	b.isAccepted(b.with(t, with("exp", time.Now().Unix()-50)))
	b.isAccepted(b.with(t, with("nbf", time.Now().Unix()+50)))
}

func (b *tokenBench) rulesAndActors() {
	long := strings.Repeat("é", 100)
	for want, c := range map[string]claims{
		"staff/user-1 default [submitter admin consumer platform]": {"groups": []string{"support", "sre"}},
		"staff/ann@example.com default [reader]":                   {"email": "ann@example.com", "email_verified": "true"},
		"staff/Ann@Example.com default [reader]":                   {"email": "Ann@Example.com", "email_verified": true},
		"staff/user-1 default [operator]":                          {"groups": "support", "email": "all", "email_verified": false},
		"staff/system:backend default [submitter admin]":           {"sub": "system:backend"},
		"staff/user-1 shop [submitter]":                            {"realm": claims{"a/b": []int{6, 7}}, "active": true},
		"staff/a\ufffdb\ufffd default [operator]":                  {"groups": "support", "sub": "a\nb\u202e"},
		"staff/" + long[:108] + "~":                                {"groups": "support", "sub": long},
	} {
		s := b.holding(time.Hour, c)
		got := b.isAccepted(s)
		s.contains("the caller", fmt.Sprint(got.Name, " ", got.Namespace, " ", got.Roles), want)
	}
	s := b.holding(time.Hour, claims{"groups": "sre", "sub": "00u1", "email": "bo@example.com", "email_verified": true})
	s.customer("acme", "")
	expect(s, "the creator", s.namespace("acme").Created.Actor, "staff/bo@example.com")
	b.holding(time.Hour, claims{"sub": "00u2"}).refused("GET caller", "", "NO_RULE_MATCHES", "staff/00u2")
	s.contains("the audit", b.records(), `"actor":"staff/bo@example.com","namespace":"default","sub":"00u1"`)
	s.contains("the audit", b.records(), `"actor":"staff/00u2","sub":"00u2"`)
	s.refused("DELETE namespaces/shop?reason=r", "", "INVALID_REQUEST", "principals")
}

func (b *tokenBench) rotationAndOutage() {
	t, admin := b.t, b.with(b.t, "all")
	old := b.holding(100*time.Hour, asSRE)
	b.isAccepted(old)
	b.issuer.Rotate()
	current := b.holding(100*time.Hour, asSRE)
	b.isAccepted(current)
	b.isAccepted(old)

	before, began := b.issuer.Fetches.Load(), time.Now()
	var forgers sync.WaitGroup
	for range 20 {
		forger := b.with(t, testissuer.New(b.issuer.URL).Token(time.Hour, asSRE))
		forgers.Go(func() {
			for range 5 {
				_, _ = forger.nodes[0].query.GetCaller(t.Context(), &sealanev1.GetCallerRequest{})
			}
		})
	}
	forgers.Wait()
	if fetches := b.issuer.Fetches.Load() - before; fetches > 1+int64(time.Since(began)/(2*time.Second)) {
		t.Errorf("100 unknown keys caused %d fetches in %s", fetches, time.Since(began))
	}

	b.issuer.Withdraw()
	pass(5 * time.Minute)
	old.refused("GET caller", "", "TOKEN_INVALID", "signature")

	b.issuer.Down.Store(true)
	pass(6 * time.Minute)
	b.trust(ruleSRE) // a reload keeps the keys
	b.isAccepted(current)
	b.isAccepted(b.holding(time.Hour, asSRE))
	cause := func() string {
		return findingOf(rest(admin, &sealanev1.Cluster{}, "GET cluster", ""), "issuer_failing").GetCause()
	}
	admin.contains("the finding", cause(), "the keys fetched earlier stay in use: 503")

	b.cluster.Restart(b.cluster.IDs()...)
	b.nodes = []*server.Node{b.cluster.Node("n1"), b.cluster.Node("n2"), b.cluster.Node("n3")}
	admin, current = b.with(t, "all"), b.holding(time.Hour, asSRE)
	b.isAccepted(admin)
	admin.put("streams/events", "{}")
	current.refused("GET caller", "", "ISSUER_UNAVAILABLE", "cluster status")
	admin.until("the finding", func() bool { return strings.Contains(cause(), "no token of it is accepted") })

	b.issuer.Down.Store(false)
	b.isAccepted(current)
	admin.until("the end of the finding", func() bool { return cause() == "" })
}

func (b *tokenBench) lastKeyGoes() {
	admin, old := b.with(b.t, "all"), b.holding(time.Hour, asSRE)
	b.isAccepted(old)
	b.issuer.WithdrawAll()
	pass(5 * time.Minute)
	old.refused("GET caller", "", "TOKEN_INVALID", "signature")
	reported := func() bool {
		found := findingOf(rest(admin, &sealanev1.Cluster{}, "GET cluster", ""), "issuer_failing")
		return strings.Contains(found.GetCause(), "publishes no public key")
	}
	admin.until("the finding", reported)

	b.issuer.Rotate()
	b.isAccepted(b.holding(time.Hour, asSRE))
	admin.until("the end of the finding", func() bool { return !reported() })
}

// keysFromAURL follows the rotation of an issuer whose own address the nodes cannot reach.
func (b *tokenBench) keysFromAURL() {
	const unreachable = "https://oidc.example.com/id/1"
	b.principals(b.t, everyRole()...)
	b.AddPrincipals("issuers: [{name: k8s, issuer: %q, audience: sealane, jwks_url: %q, rules: [%s]}]", unreachable,
		b.issuer.URL+"/keys", ruleSRE)
	pass(2 * time.Second)
	for range 2 {
		b.isAccepted(b.holding(time.Hour, claims{"iss": unreachable, "groups": "sre"}))
		b.issuer.Rotate()
	}
}

func (b *tokenBench) streamsEnd() {
	admin := b.with(b.t, "all")
	admin.put("destinations/hook", `{"http": {"url": "`+newReceiver(b.t).URL+`"}}`)
	later := []string{"Sealane-Deliver-At", time.Now().Add(10 * time.Hour).Format(time.RFC3339)}
	id := rest(admin, &sealanev1.SubmitResponse{}, "POST destinations/hook/messages", "x", later...).MessageId
	watch := func(life time.Duration, meanwhile func()) time.Duration {
		began := time.Now()
		stream, err := b.holding(life, asSRE).node().query.WatchMessage(b.t.Context(), &sealanev1.WatchMessageRequest{Id: id})
		b.t.Must(err)
		_, err = stream.Recv()
		b.t.Must(err)
		meanwhile()
		for err == nil {
			_, err = stream.Recv()
		}
		expect(admin, "the end of the stream", apierr.ReasonOf(status.Convert(err)), "TOKEN_ENDED")
		return time.Since(began).Round(10 * time.Second)
	}
	expect(admin, "until its expiry", watch(time.Minute, func() { b.trust(ruleEmail, ruleSRE) }), 2*time.Minute)
	expect(admin, "until an earlier rule", watch(time.Hour, func() { b.trust(`{match: {groups: staff}, roles: reader}`, ruleSRE) }), 0)
	b.trust(ruleSRE)
	expect(admin, "until its rule goes", watch(time.Hour, func() { b.trust(ruleEmail) }), 0)
}

// clientRenews runs a submit stream, publishes and a consumer through many lives of a token, with quiet times between.
func (b *tokenBench) clientRenews() {
	t, admin, r := b.t, b.with(b.t, "all"), newReceiver(b.t)
	admin.put("destinations/hook", `{"http": {"url": "`+r.URL+`"}}`)
	admin.put("streams/jobs", `{}`)
	admin.put("subscriptions/workers", `{"stream": "jobs"}`)
	var asked, handled atomic.Int64
	var failing atomic.Bool
	c := t.Client(b.nodes[0].GRPCAddr(), client.Options{TLS: b.TLS(), Token: func(context.Context) (string, error) {
		if failing.Load() {
			return "", errors.New("the provider is down")
		}
		asked.Add(1)
		return b.issuer.Token(2*time.Minute, asSRE), nil
	}})
	ctx, stop := context.WithCancel(t.Context())
	consumed := make(chan error, 1)
	go func() {
		consumed <- c.Consume(ctx, "workers", func(context.Context, *client.Delivery) error {
			pass(7 * time.Second) // so that streams end while a handler runs
			handled.Add(1)
			return nil
		})
	}()
	stream, began := c.Stream(t.Context()), time.Now()
	const rounds = 60
	for n := range rounds {
		failing.Store(n%20 == 10) // for less than the token's life
		t.Must(stream.Submit(client.Message{Destination: "hook", Payload: []byte("x")}, func(_ client.Accepted, err error) {
			if err != nil {
				t.Errorf("submit %d: %v", n, err)
			}
		}))
		_, err := c.Publish(t.Context(), client.Entry{Stream: "jobs"})
		t.Must(err)
		if pass(8 * time.Second); n == 25 {
			pass(5 * time.Minute)
		}
	}
	stream.Close()
	if most := 2 + int64(time.Since(began)/time.Minute); asked.Load() > most {
		t.Errorf("the client asked for %d tokens, want at most %d", asked.Load(), most)
	}

	failing.Store(true)
	pass(4 * time.Minute)
	_, err := c.Publish(t.Context(), client.Entry{Stream: "jobs"})
	if _, certain := errors.AsType[*client.NotAcceptedError](err); !certain || !strings.Contains(err.Error(), "the provider is down") {
		t.Errorf("a publish without a token: %v", err)
	}
	admin.publish("jobs", "after the outage")
	failing.Store(false)
	pass(time.Minute)
	stop()
	t.Must(<-consumed)
	expect(admin, "handled and delivered", []int{int(handled.Load()), r.Count()}, []int{rounds + 1, rounds})
}

func (b *tokenBench) credentialsOfAToken() {
	t := b.t
	person, backend := b.holding(10*time.Minute, asSRE), b.holding(10*time.Minute, claims{"sub": "system:backend"})
	person.put("streams/events", "{}")
	const key = `{"name": "k", "roles": ["submitter"], "reason": "r"%s}`
	person.refused("POST apiKeys", fmt.Sprintf(key, ""), "ROLE_REQUIRED", "lasting_credentials")
	soon := fmt.Sprintf(`, "expires_at": %q`, time.Now().Add(9*time.Minute).Format(time.RFC3339))
	rest(person, &sealanev1.CreateApiKeyResponse{}, "POST apiKeys", keyBody("default", "short", "submitter", soon))
	lastingKey := b.with(t, rest(backend, &sealanev1.CreateApiKeyResponse{}, "POST apiKeys", fmt.Sprintf(key, "")).Key)
	link := func(s *streamer) *streamer {
		return b.with(t, rest(s, &sealanev1.CreatePortalLinkResponse{}, "POST portalLinks", `{"user": "u"}`).Token)
	}
	short, lasting := link(person), link(backend)
	b.isAccepted(short)
	lasting.refused("GET issuers", "", "NOT_FOR_PORTAL", "")
	pass(12 * time.Minute)
	short.refused("GET caller", "", "LINK_EXPIRED", "")
	b.trust(ruleBackend) // its place in the list is no part of a rule
	lasting.put("destinations/own", `{"http": {"url": "`+newReceiver(t).URL+`"}, "subscribe": {"stream": "events"}}`)
	lasting.contains("the link's actor", b.records(), `"actor":"portal:staff/system/backend:u"`)
	b.trust(strings.Replace(ruleBackend, "system:backend", "system:other", 1))
	lasting.refused("GET caller", "", "CREDENTIAL_INVALID", "")
	b.isAccepted(lastingKey)
}

func (b *tokenBench) nodesThatDiffer() {
	own := b.Copy()
	b.cluster.Stop("n3")
	b.cluster.Machines["n3"].Config.AuthConfig = own.Path(testnode.PrincipalsFile)
	b.cluster.Start("n3")
	b.nodes = b.nodes[:2]
	admin := b.with(b.t, "all")
	differs := func() bool {
		return findingOf(rest(admin, &sealanev1.Cluster{}, "GET cluster", ""), "access_differs") != nil
	}
	pass(2 * time.Minute)
	expect(admin, "a finding with equal files", differs(), false)
	b.trust(slices.Concat(allRules[1:], allRules[:1])...)
	admin.until("the finding", differs)
}

func (b *tokenBench) signIns() {
	b.principals(b.t, everyRole()...)
	b.AddPrincipals(`issuers: [{name: staff, issuer: %q, audience: sealane, sign_in: {client_id: sealane},
  rules: [{match: {groups: staff}, roles: reader}]}]`, b.issuer.URL)
	pass(5 * time.Second)
	nobody, random := b.with(b.t, ""), strings.Repeat("r", 43)
	withCode := func(code string) string {
		return fmt.Sprintf(`{"issuer": "staff", "cli": true, "code": %q, "nonce": %q, "code_verifier": %[2]q}`, code, random)
	}
	tokenOf := func(sub, group string) string {
		return b.issuer.Token(time.Hour, claims{"sub": sub, "groups": group, "nonce": random})
	}
	rest(nobody, &sealanev1.FinishSignInResponse{}, "POST signIn:finish", withCode(tokenOf("ann", "staff")))
	nobody.refused("POST signIn:finish", withCode(tokenOf("bob", "guests")), "NO_RULE_MATCHES", "groups")
	nobody.refused("POST signIn:finish", withCode(b.issuer.Token(time.Hour, claims{"aud": "other"})), "TOKEN_INVALID", "accepts sealane")
	for _, want := range []string{`"sub":"ann".*"OK"`, `"sub":"bob".*"NO_RULE_MATCHES"`, `"TOKEN_INVALID","error":".*audience`} {
		if records := b.records(); !regexp.MustCompile(want).MatchString(records) {
			b.t.Errorf("%s is not in\n%s", want, records)
		}
	}

	renew := func(idToken string) *sealanev1.FinishSignInResponse {
		return rest(nobody, &sealanev1.FinishSignInResponse{}, "POST signIn:finish",
			`{"issuer": "staff", "cli": true, "refresh_token": "`+idToken+`"}`)
	}
	keepsRefreshToken := func(when string, got *sealanev1.FinishSignInResponse, pending bool) {
		expect(nobody, "the refresh token "+when, got.RefreshToken, "next")
		expect(nobody, "the ID token "+when, got.Token, "")
		expect(nobody, "pending "+when, got.Pending, pending)
	}
	keepsRefreshToken("without an ID token", renew("no ID token"), false)
	keepsRefreshToken("with an invalid one", renew(b.issuer.Token(time.Hour, claims{"aud": "other"})), false)
	nobody.refused("POST signIn:finish", withCode("no ID token"), "SIGN_IN_REFUSED", "no ID token")
	b.issuer.Rotate()
	b.issuer.KeysDown.Store(true)
	keepsRefreshToken("while the keys are down", renew(tokenOf("ann", "staff")), true)
	b.issuer.KeysDown.Store(false)

	ended := rest(nobody, &sealanev1.RevokeSignInResponse{}, "POST signIn:revoke", `{"issuer": "staff", "refresh_token": "r"}`)
	expect(nobody, "revoked by a provider that does not offer it", ended.Revoked, false)
	nobody.refused("POST signIn:revoke", `{"issuer": "staff"}`, "INVALID_REQUEST", "refresh_token")

	renewed := renew(tokenOf("ann", "guests"))
	nobody.equal("the refresh token after a loss of access", renewed.RefreshToken, "next")
	b.with(b.t, renewed.Token).refused("GET caller", "", "NO_RULE_MATCHES", "")

	nobody.refused("POST signIn:finish", withCode("unauthorized_client"), "ISSUER_UNAVAILABLE", "refuses Sealane's client")
	admin := b.with(b.t, "all")
	admin.until("the finding", func() bool { return strings.Contains(admin.text("GET cluster"), "client_secret_file") })

	b.issuer.Down.Store(true)
	pass(5 * time.Second)
	nobody.refused("POST signIn:start", fmt.Sprintf(`{"issuer": "staff", "cli": true, "silent": true, "state": %q, "nonce": %[1]q,
		"code_challenge": %[1]q}`, random), "ISSUER_UNAVAILABLE", "")
}
