package webhook

import (
	"context"
	"errors"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/sealane/sealane/internal/delivery"
	"github.com/sealane/sealane/internal/delivery/egress"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/test/support/deliverytest"
)

// probeOf is a probe of a receiver with the rules of the tests below: 200 found, 404 absent.
func probeOf(url string) *Probe {
	return &Probe{URL: url + "/{webhook_id}", Found: []int{200}, Absent: []int{404}, Rules: policy.Probe{AbsentIsAuthoritative: true}}
}

// TestProbeRows checks how each response of a real server to a probe is classified.
func TestProbeRows(t *testing.T) {
	redirect := deliverytest.Say("HTTP/1.1 302 Found\r\nLocation: /elsewhere\r\nContent-Length: 0\r\n\r\n")
	endless := deliverytest.Say("HTTP/1.1 200 OK\r\nContent-Length: 1000000000000\r\n\r\n" + strings.Repeat("x", 1<<20))
	for _, c := range []struct {
		name   string
		step   deliverytest.Step
		answer policy.ProbeAnswer
		status int
		class  string
	}{
		{"found", deliverytest.Answer("200 X"), policy.ProbeFound, 200, ""},
		{"found, with a body without an end", endless, policy.ProbeFound, 200, ""},
		{"absent", deliverytest.Answer("404 X"), policy.ProbeAbsent, 404, ""},
		{"in progress", deliverytest.Answer("202 X"), policy.ProbeOther, 202, classUnnamed},
		{"in progress, as a conflict", deliverytest.Answer("409 X"), policy.ProbeOther, 409, classUnnamed},
		{"the receiver is in trouble", deliverytest.Answer("500 X"), policy.ProbeOther, 500, classUnnamed},
		{"a redirect is not followed", redirect, policy.ProbeOther, 302, classRedirect},
		{"garbage", deliverytest.SayAndClose("SSH-2.0-OpenSSH_9.6\r\n"), policy.ProbeUnanswered, 0, classGarbled},
		{"a head without an end", deliverytest.Say("HTTP/1.1 200 OK\r\nX: " + strings.Repeat("x", 2*MaxResponseHeader)), policy.ProbeUnanswered, 0, classGarbled},
		{"closed without an answer", deliverytest.Drop(false), policy.ProbeUnanswered, 0, classGarbled},
		{"silent", deliverytest.Hang, policy.ProbeUnanswered, 0, classTimeout},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := deliverytest.NewReceiver(t, c.step)
			target := open(t, Spec{URL: r.URL(), Headers: []Header{{"X-Tenant", "acme"}}, Probe: probeOf(r.URL())})
			ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
			defer cancel()
			got := target.Probe(ctx, about("msg_1", 2), nil)
			if got.Answer != c.answer || got.Status != c.status || got.ErrorClass != c.class || got.RemoteAddr == "" {
				t.Errorf("%+v", got)
			}
			seen := r.Requests()
			if len(seen) != 1 {
				t.Fatalf("the receiver saw %d requests, want one question", len(seen))
			}
			q := seen[0]
			if q.Method != "GET" || q.Path != "/hook/msg_1-2" || len(q.Body) != 0 || q.Header.Get("X-Tenant") != "acme" {
				t.Errorf("%+v", q)
			}
			for _, name := range []string{"Webhook-Id", "Webhook-Signature", "Idempotency-Key", "Sealane-Attempt"} {
				if q.Header.Get(name) != "" {
					t.Errorf("a question carries %s: it could be taken for a delivery", name)
				}
			}
		})
	}
}

// Probes a closed port, and an address that is also forbidden for deliveries.
func TestProbeUnreachable(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	url := "http://" + l.Addr().String()
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	got := open(t, Spec{URL: url, Probe: probeOf(url)}).Probe(t.Context(), about("msg_1", 1), nil)
	if got.Answer != policy.ProbeUnanswered || got.ErrorClass != egress.ClassRefused || strings.Contains(got.Detail, "webhook") {
		t.Errorf("%+v", got)
	}
	r := deliverytest.NewReceiver(t, deliverytest.Answer("200 X"))
	got = openWith(t, Options{}, Spec{URL: "https://example.com", Probe: probeOf(r.URL())}).Probe(t.Context(), about("msg_1", 1), nil)
	if got.Answer != policy.ProbeUnanswered || got.ErrorClass != egress.ClassPrivate || r.Conns() != 0 {
		t.Errorf("%+v, %d connections", got, r.Conns())
	}
}

// Fixed headers and the pinned key apply only to the receiver itself. A probe to another address uses neither.
func TestProbeElsewhere(t *testing.T) {
	r, other := deliverytest.NewTLSReceiver(t, deliverytest.Answer("200 X")), deliverytest.NewTLSReceiver(t, deliverytest.Answer("200 X"))
	wrong := "sha256/AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA="
	s := Spec{
		URL: r.URL(), Headers: []Header{{"X-Tenant", "acme"}}, SecretHeaders: []SecretHeader{{"Authorization", SecretRef{Env: "Bearer x"}}}, TLSPin: wrong, Probe: probeOf(r.URL()),
	}
	got := openWith(t, Options{AllowLoopback: true, Roots: r.Roots()}, s).Probe(t.Context(), about("msg_1", 1), nil)
	if got.Answer != policy.ProbeUnanswered || got.ErrorClass != egress.ClassIdentity || len(r.Requests()) != 0 {
		t.Errorf("another key than the pinned one: %+v", got)
	}
	s.Probe = probeOf(other.URL())
	got = openWith(t, Options{AllowLoopback: true, Roots: other.Roots()}, s).Probe(t.Context(), about("msg_1", 1), nil)
	if seen := other.Requests(); got.Answer != policy.ProbeFound || len(seen) != 1 || seen[0].Header.Get("Authorization")+seen[0].Header.Get("X-Tenant") != "" {
		t.Errorf("%+v %+v", got, seen)
	}
	s.TLSPin, s.Probe = "", probeOf(r.URL())
	got = openWith(t, Options{AllowLoopback: true, Roots: r.Roots()}, s).Probe(t.Context(), about("msg_1", 1), nil)
	if seen := r.Requests(); got.Answer != policy.ProbeFound || len(seen) != 1 || seen[0].Header.Get("Authorization") != "Bearer x" {
		t.Errorf("%+v %+v", got, seen)
	}
}

func TestProbeIsChecked(t *testing.T) {
	good := func() *Probe { return probeOf("https://example.com") }
	for want, change := range map[string]func(*Probe){
		"probe.url: must have {webhook_id}": func(p *Probe) { p.URL = "https://example.com/" },
		"probe.url: must be http://":        func(p *Probe) { p.URL = "ftp://example.com/{webhook_id}" },
		"probe.found":                       func(p *Probe) { p.Found = nil },
		"status 99":                         func(p *Probe) { p.Absent = []int{99} },
	} {
		p := good()
		change(p)
		if _, err := New(Options{}).Open(Spec{URL: "https://example.com", Probe: p}); !errors.Is(err, delivery.ErrSpec) || !strings.Contains(err.Error(), want) {
			t.Errorf("want %q: %v", want, err)
		}
	}
	if _, ok := open(t, Spec{URL: "https://example.com"}).Probes(); ok {
		t.Error("a target without a probe has one")
	}
}

// about returns the request that identifies a generation to a probe.
func about(messageID string, generation uint32) *delivery.Request {
	return &delivery.Request{MessageID: messageID, Generation: generation}
}
