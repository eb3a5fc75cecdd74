package webhook

import (
	"crypto/tls"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/sealane/sealane/internal/delivery"
	"github.com/sealane/sealane/internal/delivery/egress"
	"github.com/sealane/sealane/internal/delivery/oauth"
	"github.com/sealane/sealane/test/support/deliverytest"
)

func grant(url string) *OAuth2 {
	return &OAuth2{
		TokenURL: url, ClientID: "id", ClientSecret: SecretRef{Env: "hunter2"},
		Scopes: []string{"a", "b"}, Params: map[string]string{"audience": "x"},
	}
}

// tokenEndpoint issues token-1, token-2, ... for ten minutes each.
func tokenEndpoint(t *testing.T) (*OAuth2, *atomic.Int32) {
	var issued atomic.Int32
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		id, secret, _ := r.BasicAuth()
		if r.ParseForm() != nil || id+secret != "idhunter2" || r.Form.Encode() != "audience=x&grant_type=client_credentials&scope=a+b" {
			t.Errorf("token request: %v %v", r.Header, r.Form)
		}
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprintf(w, `{"access_token":"token-%d","expires_in":600}`, issued.Add(1))
	}))
	t.Cleanup(s.Close)
	return grant(s.URL), &issued
}

func TestTokenIsShared(t *testing.T) {
	o, issued := tokenEndpoint(t)
	r := deliverytest.NewReceiver(t)
	first := open(t, Spec{URL: r.URL(), OAuth2: o})
	targets := []*Target{first}
	for _, namespace := range []string{"", "", "other"} {
		own := *o
		own.ClientSecret.Namespace = namespace
		target, err := first.a.Open(Spec{URL: r.URL(), OAuth2: &own})
		if err != nil {
			t.Fatal(err)
		}
		targets = append(targets, target.(*Target))
	}
	var wg sync.WaitGroup
	for i := range 16 {
		wg.Go(func() {
			if err := connectError(t, targets[i%len(targets)]); err != nil {
				t.Error(err)
			}
		})
	}
	wg.Wait()
	for _, target := range targets {
		target.Close()
	}
	if issued.Load() != 2 || len(first.a.tokens.byKey) != 0 {
		t.Errorf("%d tokens for two namespaces, %d kept after Close", issued.Load(), len(first.a.tokens.byKey))
	}
}

func TestTokenIsRenewed(t *testing.T) {
	o, _ := tokenEndpoint(t)
	ok := deliverytest.Answer("200 OK", "Keep-Alive: timeout=600")
	r := deliverytest.NewReceiver(t, deliverytest.Say("HTTP/1.1 401 No\r\nContent-Length: 11\r\n\r\nbad token-1"), ok)
	c := newClock()
	target := openWith(t, Options{AllowLoopback: true, Now: c.now}, Spec{URL: r.URL(), OAuth2: o})
	wantRenewal := func() {
		t.Helper()
		if _, ok := target.TryConn(); ok || target.Stats().Idle == 0 {
			t.Fatalf("want an idle connection that is not handed out: %+v", target.Stats())
		}
		wantPublished(t, target)
	}
	if o := send(t, target, message(), time.Minute); resultWord(o) != "lane" || o.Evidence.Body != "bad [redacted]" {
		t.Errorf("%+v", o)
	}
	wantRenewal()
	c.add(560 * time.Second)
	wantPublished(t, target)
	c.add(10 * time.Second)
	wantRenewal()
	var sent string
	for _, q := range r.Requests() {
		sent += strings.TrimPrefix(q.Header.Get("Authorization"), "Bearer token-")
	}
	if sent != "1223" {
		t.Errorf("tokens sent: %s", sent)
	}
}

func TestTokenFailures(t *testing.T) {
	r := deliverytest.NewReceiver(t)
	const json = "\r\nContent-Type: application/json\r\n\r\n"
	for response, detail := range map[string]string{
		"401 X" + json + `{"error":"invalid_client","error_description":"hunter2"}`: "status 401, invalid_client",

		"400 hunter2" + json + `{"error":"hunter2"}`: "status 400",
		"200 OK" + json + `hunter2`:                  "no access token",
		"200 OK" + json + `{"access_token":"a\nb"}`:  "does not fit",
		"307 X\r\nLocation: " + r.URL() + json:       "status 307",
		"hunter2" + json:                             "not quoted",
	} {
		endpoint := deliverytest.NewReceiver(t, deliverytest.SayAndClose("HTTP/1.1 "+response))
		err := connectError(t, open(t, Spec{URL: r.URL(), OAuth2: grant(endpoint.URL())}))
		wantFailure(t, err, oauth.Class, detail)
		if strings.Contains(fmt.Sprint(err), "hunter2") {
			t.Errorf("the secret is quoted: %v", err)
		}
	}
	guarded := openWith(t, Options{}, Spec{URL: r.URL(), OAuth2: grant(r.URL())})
	wantFailure(t, connectError(t, guarded), egress.ClassPrivate, "token endpoint")
	if r.Conns() != 0 {
		t.Error("the receiver was dialled")
	}
}

func TestHealthCheck(t *testing.T) {
	r := deliverytest.NewReceiver(t, deliverytest.Answer("503 X"), deliverytest.Answer("302 X", "Location: /"),
		deliverytest.Drop(false), deliverytest.Answer("204 X"))
	spec := Spec{URL: r.URL(), HealthURL: r.URL()}
	wantFailure(t, openWith(t, Options{}, spec).CheckHealth(t.Context()), egress.ClassPrivate, "health check")
	target := open(t, spec)
	for _, detail := range []string{"503", "302", "EOF"} {
		wantFailure(t, target.CheckHealth(t.Context()), egress.ClassHealth, detail)
	}
	if err := target.CheckHealth(t.Context()); err != nil || len(r.Requests()) != 4 {
		t.Errorf("%v after %d requests", err, len(r.Requests()))
	}
	if target.HealthCheck() != delivery.DefinedCheck || open(t, Spec{URL: r.URL()}).HealthCheck() != delivery.HarmlessRequest {
		t.Error("HealthCheck does not follow the specification")
	}
}

func TestHarmlessRequest(t *testing.T) {
	page := func(body string) deliverytest.Step {
		return deliverytest.SayAndClose("HTTP/1.1 503 X\r\nConnection: close\r\n\r\n" + body)
	}
	for name, c := range map[string]struct {
		answer deliverytest.Step
		spec   Spec
		class  string // empty if a message may be tried
	}{
		"accepted":              {answer: deliverytest.Answer("204 X")},
		"method refused":        {answer: deliverytest.Answer("405 X")},
		"signature missed":      {answer: deliverytest.Answer("401 X")},
		"receiver's error":      {answer: deliverytest.Answer("500 X")},
		"receiver's 503":        {answer: page("busy")},
		"method unknown":        {answer: deliverytest.Answer("501 X"), spec: Spec{Strict: true}},
		"502 proves a failure":  {answer: deliverytest.Answer("502 X"), spec: Spec{StatusRules: map[int]Verdict{502: VerdictRetry}}},
		"502":                   {answer: deliverytest.Answer("502 X"), class: "HTTP_502"},
		"504":                   {answer: deliverytest.Answer("504 X"), class: "HTTP_504"},
		"522":                   {answer: deliverytest.Answer("522 X"), class: "HTTP_522"},
		"gateway's 503":         {answer: page(envoyDied), class: "HTTP_503"},
		"503 proves no failure": {answer: page("busy"), spec: Spec{Strict: true}, class: "HTTP_503"},
		"no answer":             {answer: deliverytest.Drop(false), class: classGarbled},
	} {
		t.Run(name, func(t *testing.T) {
			r := deliverytest.NewReceiver(t, c.answer)
			c.spec.URL = r.URL()
			err := open(t, c.spec).CheckHealth(t.Context())
			if c.class != "" {
				wantFailure(t, err, c.class, "OPTIONS request")
			} else if err != nil {
				t.Error(err)
			}
			q := r.Requests()[0]
			if q.Method != http.MethodOptions || len(q.Body) > 0 || q.Header.Get("Webhook-Id") != "" {
				t.Errorf("a receiver could act on %+v", q)
			}
		})
	}
}

func TestCredentialsStayWithTheirOrigin(t *testing.T) {
	got := make(chan string, 2)
	record := func(_ http.ResponseWriter, r *http.Request) {
		got <- fmt.Sprint(r.Method, r.Header["Authorization"], len(r.TLS.PeerCertificates))
	}
	asks := func(s *httptest.Server) { s.TLS.ClientAuth = tls.RequestClientCert }
	own, other := serveTLS(t, record, asks), serveTLS(t, record, asks)
	o, _ := tokenEndpoint(t)
	for header, spec := range map[string]Spec{
		"Bearer token-1": {OAuth2: o}, "Basic dTpw": {BasicAuth: &BasicAuth{"u", SecretRef{Env: "p"}}},
	} {
		spec.ClientCert, spec.ClientKey = clientPair()
		spec.URL, spec.CA = own.URL, pemRef("CERTIFICATE", own.Certificate().Raw)
		for url, want := range map[string]string{own.URL: "GET[" + header + "] 1", other.URL: "GET[] 0"} {
			spec.HealthURL, spec.Probe = url, &Probe{URL: url + "/{webhook_id}", Found: []int{200}}
			target := open(t, spec)
			if err, r := target.CheckHealth(t.Context()), target.Probe(t.Context(), about("m", 1), nil); err != nil || r.Status != 200 {
				t.Fatal(err, r)
			}
			if health, probe := <-got, <-got; health != want || probe != want {
				t.Errorf("%s and %s, want %s", health, probe, want)
			}
		}
	}
}

func TestForbiddenTokenIsReplacedUnlessItWorks(t *testing.T) {
	o, _ := tokenEndpoint(t)
	ok, forbidden := deliverytest.Answer("200 OK"), deliverytest.Answer("403 No")
	r, c := deliverytest.NewReceiver(t, forbidden, ok, forbidden, forbidden, ok), newClock()
	target := openWith(t, Options{AllowLoopback: true, Now: c.now}, Spec{URL: r.URL(), OAuth2: o})
	var sent string
	for i, wait := range []time.Duration{0, 0, 0, time.Minute, 0} {
		c.add(wait)
		send(t, target, message(), time.Minute)
		sent += strings.TrimPrefix(r.Requests()[i].Header.Get("Authorization"), "Bearer token-")
	}
	if sent != "12223" {
		t.Errorf("tokens sent: %s", sent)
	}
}

func TestTokenEndpointsDiffer(t *testing.T) {
	const unknown, badScope = `{"error": "invalid_client"}`, `{"error": "invalid_scope"}`
	token := func(life string) string { return `{"access_token": "t", "expires_in": ` + life + `}` }
	for _, c := range []struct{ basic, form, want string }{
		{token("3600.0"), unknown, "59m30s"}, {token(`"3600.5"`), unknown, "59m30s"}, {unknown, token("3.6e3"), "59m30s"},
		{badScope, unknown, "invalid_scope"}, {unknown, badScope, "invalid_scope"},
		{`{"error": "unauthorized_client"}`, unknown, "unauthorized_client"},
	} {
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			body := c.form
			if _, _, basic := r.BasicAuth(); basic {
				body = c.basic
			}
			if w.Header().Set("Content-Type", "application/json"); strings.Contains(body, "error") {
				w.WriteHeader(http.StatusBadRequest)
			}
			fmt.Fprint(w, body)
		}))
		defer s.Close()
		target := open(t, Spec{URL: s.URL, OAuth2: grant(s.URL)})
		got := fmt.Sprint(connectError(t, target))
		if kept, _ := target.tokens.Usable(time.Now()); kept != nil {
			got = time.Until(kept.RenewAt).Round(30 * time.Second).String()
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}

func TestTokenEndpointThatAsksToWait(t *testing.T) {
	endpoint := deliverytest.NewReceiver(t, deliverytest.Answer("429 X", "Retry-After: 600"))
	target := open(t, Spec{URL: endpoint.URL(), OAuth2: grant(endpoint.URL())})
	for range 3 {
		wantFailure(t, connectError(t, target), oauth.Class, "status 429")
	}
	if n := len(endpoint.Requests()); n != 1 {
		t.Errorf("%d requests", n)
	}
}
