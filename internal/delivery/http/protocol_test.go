package webhook

import (
	"bufio"
	"bytes"
	"crypto/tls"
	"fmt"
	"io"
	"log"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/sealane/sealane/internal/delivery"
	"github.com/sealane/sealane/internal/delivery/egress"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/test/support/deliverytest"
	"golang.org/x/net/http2"
)

// serveTLS starts a server that offers HTTP/2 and HTTP/1.1.
func serveTLS(t *testing.T, handler http.HandlerFunc, change ...func(*httptest.Server)) *httptest.Server {
	s := httptest.NewUnstartedServer(handler)
	s.TLS = &tls.Config{NextProtos: []string{"h2", "http/1.1"}}
	s.Config.ErrorLog = log.New(io.Discard, "", 0)
	for _, f := range change {
		f(s)
	}
	s.StartTLS()
	t.Cleanup(s.Close)
	return s
}

// accept reads the body: a response that overtakes its request costs the connection.
func accept(_ http.ResponseWriter, r *http.Request) { _, _ = io.Copy(io.Discard, r.Body) }

func trusting(s *httptest.Server) Options { return Options{AllowLoopback: true, Roots: roots(s)} }

var unusualFramings = []string{
	"Transfer-Encoding: identity\r\n\r\nok",
	"Transfer-Encoding: Identity\r\nContent-Length: 2\r\n\r\nok and more",
	"Transfer-Encoding: gzip\r\n\r\nok",
	"Transfer-Encoding: identity, chunked\r\n\r\n2\r\nok\r\n0\r\n\r\n",
	"Transfer-Encoding: chunked\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nok\r\n0\r\n\r\n",
	"Transfer-Encoding: chunked\r\nTrailer: Content-Length\r\n\r\n2\r\nok\r\n0\r\n\r\n",
	"Content-Length: 2, 2\r\n\r\nok",
	"X-Time(ms): 3\r\nContent-Length: 2\r\n\r\nok",
	" indented\r\nno colon\r\n: no name\r\nX: a\x00b\r\nContent-Length: 2\n\nok",
	"Größe: 3\r\nX: " + strings.Repeat("x", 9000) + "\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nok\r\n0\r\n\r\n",
	"X: " + strings.Repeat("x", 9000) + "\r\nContent-Length: 2,2\r\nContent-Length: 2\r\n\r\nok",
}

func TestUnusualFraming(t *testing.T) {
	for i, rest := range unusualFramings {
		ok := deliverytest.Say("HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 200 OK\r\n" + rest)
		r := deliverytest.NewReceiver(t, ok, deliverytest.SayAndClose("HTTP/1.1 400 No\r\n"+rest), ok)
		target := open(t, Spec{URL: r.URL(), HealthURL: r.URL()})
		if o := send(t, target, message(), time.Minute); o.SideEffect != policy.Published || target.Stats().Open != 0 {
			t.Errorf("%d: %+v, %+v", i, o, target.Stats())
		}
		if o := send(t, target, message(), time.Minute); o.Evidence.Rule != "HTTP_H8" || o.Evidence.Body != "ok" {
			t.Errorf("%d: %+v", i, o)
		}
		if err := target.CheckHealth(t.Context()); err != nil {
			t.Errorf("%d: %v", i, err)
		}
	}
}

// Only a complete head gives a status, and a final status in the first line is the one that net/http reads there.
func FuzzLenientHead(f *testing.F) {
	for _, rest := range append(unusualFramings, "Content-Length: 2, 2\r\n", "") {
		f.Add("HTTP/1.1 200 OK\r\n" + rest)
	}
	f.Fuzz(func(t *testing.T, head string) {
		got := lenientHead(bufio.NewReader(strings.NewReader(head)))
		if got == nil {
			return
		}
		line, _, _ := strings.Cut(head, "\n")
		want, err := http.ReadResponse(bufio.NewReader(strings.NewReader(line+"\n\r\n")), nil)
		complete := strings.Contains(head, "\n\r\n") || strings.Contains(head, "\n\n")
		if err != nil || !complete || !isFinal(got) || isFinal(want) && got.StatusCode != want.StatusCode || !got.Close {
			t.Errorf("%+v, %v", got, err)
		}
	})
}

func TestFirstResetDecides(t *testing.T) {
	for first, want := range map[http2.ErrCode]string{http2.ErrCodeRefusedStream: "retry", http2.ErrCodeInternal: "uncertain"} {
		for _, second := range []http2.ErrCode{http2.ErrCodeStreamClosed, http2.ErrCodeRefusedStream} {
			r := deliverytest.NewFrameReceiver(t, true, func(s *deliverytest.Stream) (bool, error) {
				var both bytes.Buffer
				f := http2.NewFramer(&both, nil)
				_, _ = f.WriteRSTStream(s.ID, first), f.WriteRSTStream(s.ID, second)
				_, err := s.Conn.Write(both.Bytes())
				return true, err
			})
			target := openWith(t, Options{AllowLoopback: true, Roots: r.Roots()}, Spec{URL: r.URL()})
			for i, m := range []*delivery.Request{message(), {MessageID: "empty"}} {
				if o := send(t, target, m, time.Minute); resultWord(o) != want || r.Requests() != int64(i+1) {
					t.Errorf("%s, %s: %+v after %d requests", first, second, o, r.Requests())
				}
			}
		}
	}
}

func TestFallBackToHTTP1(t *testing.T) {
	const code = http2.ErrCodeHTTP11Required
	for name, refuse := range map[string]func(*http2.Framer) error{
		"reset":  func(f *http2.Framer) error { return f.WriteRSTStream(1, code) },
		"goaway": func(f *http2.Framer) error { return f.WriteGoAway(0, code, nil) },
	} {
		s := serveTLS(t, accept, func(s *httptest.Server) {
			s.Config.TLSNextProto = map[string]func(*http.Server, *tls.Conn, http.Handler){
				"h2": func(_ *http.Server, c *tls.Conn, _ http.Handler) {
					_, _ = io.CopyN(io.Discard, c, int64(len(http2.ClientPreface)))
					f := http2.NewFramer(c, c)
					for err := f.WriteSettings(); err == nil; {
						var frame http2.Frame
						if frame, err = f.ReadFrame(); err == nil && frame.Header().Type == http2.FrameHeaders {
							err = refuse(f)
						}
					}
				},
			}
		})
		target := openWith(t, trusting(s), Spec{URL: s.URL})
		a, b := deliverytest.Claim(t, target), deliverytest.Claim(t, target)
		a.Release() // this one is still idle after the refusal
		b.Release()
		o := send(t, target, message(), time.Minute)
		deliverytest.CheckOutcome(t, o)
		if !is(o, "HTTP_H17", policy.NotPublished, policy.Fenced, classHTTP11Required) {
			t.Errorf("%s: %+v", name, o)
		}
		if o := send(t, target, message(), time.Minute); o.SideEffect != policy.Published {
			t.Errorf("%s, next attempt: %+v", name, o)
		}
	}
}

func TestRequestLineAndDefaults(t *testing.T) {
	got := make(chan string, 1)
	s := serveTLS(t, func(_ http.ResponseWriter, r *http.Request) {
		got <- fmt.Sprintln(r.Method, r.RequestURI, r.Proto, r.Header["Content-Length"], r.Header["Content-Type"])
	})
	const raw, encoded = `/ü%2Fx?team=müller&a=%C3%BC+[1]&j={"|"}&p=5%`,
		"/%C3%BC%2Fx?team=m%C3%BCller&a=%C3%BC+[1]&j=%7B%22%7C%22%7D&p=5%25"
	for _, method := range []string{"POST", "PUT", "PATCH"} {
		for _, proto := range []string{"HTTP/1.1", "HTTP/2.0"} {
			target := openWith(t, trusting(s), Spec{URL: s.URL + raw, Method: method, HTTP1Only: proto == "HTTP/1.1"})
			if o := send(t, target, &delivery.Request{MessageID: "m"}, time.Minute); o.SideEffect != policy.Published {
				t.Fatalf("%+v", o)
			}
			if line := <-got; line != fmt.Sprintln(method, encoded, proto, "[0] [application/octet-stream]") {
				t.Errorf("%s over %s: %s", method, proto, line)
			}
		}
	}
	probe := &Probe{URL: s.URL + raw + "&id={webhook_id}", Found: []int{200}}
	r := openWith(t, trusting(s), Spec{URL: s.URL, Probe: probe, IDPerMessage: true}).Probe(t.Context(), about("m", 2), nil)
	if r.Status != 200 || !strings.HasPrefix(<-got, "GET "+encoded+"&id=m ") {
		t.Errorf("the probe asked for something else: %+v", r)
	}
}

func TestStatusRules(t *testing.T) {
	for verdict := range verdictRules {
		for _, status := range []int{302, 404, 429, 502} {
			r := deliverytest.NewReceiver(t, deliverytest.Answer(fmt.Sprint(status, " X")), deliverytest.Answer("400 X"))
			target := open(t, Spec{URL: r.URL(), Strict: true, StatusRules: map[int]Verdict{status: verdict}})
			o := send(t, target, message(), time.Minute)
			deliverytest.CheckOutcome(t, o)
			class, special := map[Verdict]string{VerdictLane: "STATUS_RULE_LANE", VerdictDelivered: ""}[verdict]
			if !special {
				class = fmt.Sprint("HTTP_", status)
			}
			if e := o.Evidence; resultWord(o) != string(verdict) || e.Rule != "HTTP_STATUS_RULE" || e.ErrorClass != class {
				t.Errorf("%d as %s: %+v", status, verdict, o)
			}
			if o := send(t, target, message(), time.Minute); o.Evidence.Rule != "HTTP_H8" {
				t.Errorf("a status without a rule: %+v", o)
			}
		}
	}
}

func TestForwardedHeaders(t *testing.T) {
	r := deliverytest.NewReceiver(t, deliverytest.Answer("200 OK"))
	allowed := strings.Fields("ce-id ce-partitionkey ce-authtype ce-sessionid x-author x-hub-signature-256")
	refused := strings.Fields(`authorization proxy-authorization cookie x-api-key x_api_key x-auth-request-user x-csrftoken
		cf-access-jwt-assertion x-forwarded-client-cert connection te upgrade host content-length content_length
		transfer-encoding content-type idempotency-key webhook-signature sealane-attr-x traceparent tracestate
		x-http-method-override x-tenant x_tenant x-private a:b`)
	m := message()
	m.TraceState = "vendor=1"
	for _, name := range append(refused, allowed...) {
		m.Headers = append(m.Headers, delivery.Attribute{Name: name, Value: "own"})
	}
	spec := Spec{
		URL: r.URL(), Headers: []Header{{"X-Tenant", "a"}}, SecretHeaders: []SecretHeader{{"X-Private", SecretRef{Env: "b"}}},
	}
	hashes := map[[32]byte]bool{}
	for pattern, want := range map[string][]string{"*": allowed, "CE-*": allowed[:4], "ce-id": allowed[:1], "ce": nil} {
		spec.ForwardHeaders = []string{pattern}
		target := open(t, spec)
		send(t, target, m, time.Minute)
		got := r.Requests()[len(hashes)].Header
		for _, name := range want {
			if got.Get(name) != "own" {
				t.Errorf("%s does not forward %s", pattern, name)
			}
		}
		if strings.Count(fmt.Sprint(got), "[own]") != len(want) || got.Get("Tracestate") != "vendor=1" {
			t.Errorf("%s: %v", pattern, got)
		}
		hashes[target.RequestHash(m)] = true
	}
	spec.ForwardHeaders, m.Headers = []string{"*"}, []delivery.Attribute{{Name: "a", Value: "b\r\nc: d"}}
	if o := send(t, open(t, spec), m, time.Minute); o.Evidence.Rule != "HTTP_H2" || len(hashes) != 4 {
		t.Errorf("%+v, %d hashes", o, len(hashes))
	}
}

func TestSigningSecretSpellings(t *testing.T) {
	for _, text := range []string{"whsec_+/8=", "whsec_+/8", "+/8", "whsec_-_8", " whsec_+/8=\n"} {
		if s, err := newSigner(text); err != nil || string(s.key) != "\xfb\xff" {
			t.Errorf("%q: %v", text, err)
		}
	}
	for text, want := range map[string]int{"whsec_QQ": 1, "whsec_" + strings.Repeat("A", 32): 0} {
		var logged bytes.Buffer
		o := Options{Log: slog.New(slog.NewTextHandler(&logged, nil))}
		target := openWith(t, o, Spec{URL: "http://a.example", Secrets: []SecretRef{{Env: text}}})
		for hour := range int64(2) {
			if _, err := target.resolve(time.Unix(3600*hour, 0)); err != nil {
				t.Fatal(err)
			}
		}
		if strings.Count(logged.String(), "shorter than 24 bytes") != want {
			t.Errorf("%s: %q", text, &logged)
		}
	}
}

// The first and last address of each block in IANA's special-purpose registries. Nothing is dialled.
func TestSpecialPurposeAddresses(t *testing.T) {
	for want, blocks := range map[bool]string{
		false: `0.0.0.0/8 10.0.0.0/8 100.64.0.0/10 127.0.0.0/8 169.254.0.0/16 172.16.0.0/12 192.0.0.0/24 192.0.0.0/29
			192.0.0.8/30 192.0.0.170/31 192.0.2.0/24 192.88.99.0/24 192.168.0.0/16 198.18.0.0/15 198.51.100.0/24
			203.0.113.0/24 224.0.0.0/4 240.0.0.0/4 ::/127 ::/96 ::ffff:0:0:0/96 64:ff9b:1::/48 100::/64 100:0:0:1::/64
			2001::/23 2001::/32 2001:1::/126 2001:2::/48 2001:3::/32 2001:4:112::/48 2001:10::/28 2001:20::/28
			2001:30::/28 2001:db8::/32 2002::/16 3fff::/20 5f00::/16 fc00::/7 fe80::/10 fec0::/10 ff00::/8`,
		// The globally reachable entries, and neighbours of the others.
		true: `192.31.196.0/24 192.52.193.0/24 192.175.48.0/24 2620:4f:8000::/48 1.0.0.0/8 100.0.0.0/10 100.128.0.0/9
			172.32.0.0/11 192.0.1.0/24 192.88.98.0/24 192.88.100.0/24 198.20.0.0/16 223.0.0.0/8 2001:200::/23 2003::/18`,
	} {
		for block := range strings.FieldsSeq(blocks) {
			p := netip.MustParsePrefix(block)
			end := p.Addr().AsSlice()
			for bit := p.Bits(); bit < 8*len(end); bit++ {
				end[bit/8] |= 0x80 >> (bit % 8)
			}
			last, _ := netip.AddrFromSlice(end)
			wrappers := []string{""}
			if last.Is4() {
				wrappers = append(wrappers, "::ffff:", "64:ff9b::")
			}
			for _, wrapper := range wrappers {
				for _, a := range []netip.Addr{p.Addr(), last} {
					if new(egress.Dialer).Permitted(netip.MustParseAddr(wrapper+a.String())) != want {
						t.Errorf("%s%s: want permitted = %v", wrapper, a, want)
					}
				}
			}
		}
	}
}
