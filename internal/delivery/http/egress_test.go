package webhook

import (
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/sealane/sealane/internal/delivery/egress"
	"github.com/sealane/sealane/internal/delivery/egressrule"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/test/support/deliverytest"
)

// openForTwo opens one specification on one adapter for the namespaces default and acme. Each rule is a namespace and
// the URL of a server, joined by "=". Every name resolves to loopback.
func openForTwo(t *testing.T, o Options, s Spec, rules ...string) (own, customer *Target) {
	set := &egressrule.Set{}
	for _, text := range rules {
		namespace, where, _ := strings.Cut(text, "=")
		u, err := url.Parse(where)
		if err != nil {
			t.Fatal(err)
		}
		rule, err := egressrule.ParseRule(namespace + "=" + u.Host)
		if err != nil {
			t.Fatal(err)
		}
		set.Rules = append(set.Rules, rule)
	}
	o.Now = newClock().now
	s.Egress = set.For("default")
	own = openWith(t, o, s)
	resolveTo(own.a, "127.0.0.1")
	s.Egress = set.For("acme")
	other, err := own.a.Open(s)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(other.Close)
	return own, other.(*Target)
}

func TestEgressRuleStaysWithItsPool(t *testing.T) {
	plain := deliverytest.NewReceiver(t, deliverytest.Answer("200 OK"))
	frames := deliverytest.NewFrameReceiver(t, false, deliverytest.AnswerFrames(200))
	for name, where := range map[string]string{
		"HTTP/1":         plain.URL(),
		"HTTP/1 by name": strings.Replace(plain.URL(), "127.0.0.1", "billing.example", 1),
		"HTTP/2":         frames.URL(),
	} {
		t.Run(name, func(t *testing.T) {
			own, customer := openForTwo(t, Options{Roots: frames.Roots()}, Spec{URL: where, ShareConns: true},
				"default="+plain.URL(), "default="+frames.URL())
			wantPublished(t, own)
			if own.Stats().Open != 1 {
				t.Fatalf("want a pooled connection: %+v", own.Stats())
			}
			if _, ok := customer.TryConn(); ok {
				t.Fatal("the customer got the connection of another namespace")
			}
			wantFailure(t, connectError(t, customer), egress.ClassPrivate, "--allow-destinations acme=127.0.0.1/32:")
		})
	}
}

func TestEgressRuleCoversHealthChecksAndProbes(t *testing.T) {
	r := deliverytest.NewReceiver(t, deliverytest.Answer("200 OK"))
	side := deliverytest.NewReceiver(t, deliverytest.Answer("200 OK"))
	probe := &Probe{URL: side.URL() + "/" + WebhookIDMark, Found: []int{200}}
	own, customer := openForTwo(t, Options{}, Spec{URL: r.URL(), HealthURL: side.URL(), Probe: probe},
		"default="+side.URL(), "acme="+r.URL())
	if err := own.CheckHealth(t.Context()); err != nil {
		t.Error(err)
	}
	if got := own.Probe(t.Context(), about("msg_1", 1), nil); got.Answer != policy.ProbeFound {
		t.Errorf("the permitted probe: %+v", got)
	}
	wantFailure(t, customer.CheckHealth(t.Context()), egress.ClassPrivate, "health check")
	if got := customer.Probe(t.Context(), about("msg_1", 1), nil); got.ErrorClass != egress.ClassPrivate {
		t.Errorf("the customer's probe: %+v", got)
	}
	if side.Conns() != 2 {
		t.Errorf("%d connections, want 2", side.Conns())
	}
}

func TestEgressRuleCoversCachedTokens(t *testing.T) {
	r := deliverytest.NewReceiver(t, deliverytest.Answer("200 OK"))
	o, _ := tokenEndpoint(t)
	own, customer := openForTwo(t, Options{}, Spec{URL: r.URL(), OAuth2: o},
		"default="+r.URL(), "default="+o.TokenURL, "acme="+r.URL())
	wantPublished(t, own)
	wantFailure(t, connectError(t, customer), egress.ClassPrivate, "token endpoint")
}

func TestEgressRuleIsNotLeftByARedirect(t *testing.T) {
	inner := deliverytest.NewReceiver(t, deliverytest.Answer("200 OK"))
	r := deliverytest.NewReceiver(t, deliverytest.Answer("307 Temporary Redirect", "Location: "+inner.URL()))
	_, customer := openForTwo(t, Options{}, Spec{URL: r.URL()}, "default="+inner.URL(), "acme="+r.URL())
	if o := send(t, customer, message(), time.Minute); o.Evidence.Status != 307 || inner.Conns() != 0 {
		t.Errorf("%+v, and %d connections to the redirect's target", o, inner.Conns())
	}
}
