package brokers

import (
	"context"
	"crypto/tls"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sealane/sealane/internal/delivery"
	"github.com/sealane/sealane/internal/delivery/endpoint"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/test/support/deliverytest"
	"github.com/sealane/sealane/test/support/testcert"
	"github.com/sealane/sealane/test/support/testwait"
)

const (
	username = "sender"
	password = "correct-horse-battery"
	// sizeLimit is the largest message that the servers take. Redis has no lower setting.
	sizeLimit = 1 << 20
)

// record is a message as a consumer sees it.
type record struct {
	payload []byte
	headers map[string]string // with the ordering key as sealane-ordering-key, however it travels
	where   map[string]string // its location, as the evidence names it
}

// broker is a running server with one topic, stream or method.
type broker struct {
	kind   string
	fields string // of its target, in protobuf's text form
	login  string // the same for credentials, with %s for the secret
	marker string // see proxy

	open     func(*endpoint.Network) delivery.Target
	records  func() []record
	refuse   func() // makes the server refuse messages
	recreate func() // nil if the resource has no identity
}

// A secure broker requires a client certificate and the password.
var starters = map[string]func(t *testing.T, secure bool) *broker{
	"kafka": func(t *testing.T, secure bool) *broker { return sharedKafkaTopic(t, secure).broker },
	"nats":  func(t *testing.T, secure bool) *broker { return startNATS(t, secure).broker },
	"redis": func(t *testing.T, secure bool) *broker { return startRedis(t, secure).broker },
	"grpc":  func(t *testing.T, secure bool) *broker { return startGRPC(t, secure).broker },
}

func eachBroker(t *testing.T, secure bool, test func(*testing.T, *broker), except ...string) {
	t.Parallel()
	for kind, start := range starters {
		if !slices.Contains(except, kind) {
			t.Run(kind, func(t *testing.T) {
				t.Parallel()
				test(t, start(t, secure))
			})
		}
	}
}

// must and check are for setup steps, whose errors are not failures of the product.
func must[T any](v T, err error) T {
	check(err)
	return v
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

// identity is the certificate that servers and clients share, and its own authority.
var identity = testcert.SelfSigned(username, testcert.Authority, testcert.Hosts("127.0.0.1"))

func mutualTLS() *tls.Config {
	roots := identity.Pool()
	return &tls.Config{
		Certificates: []tls.Certificate{identity.TLS}, RootCAs: roots, ClientCAs: roots, ClientAuth: tls.RequireAndVerifyClientCert,
	}
}

func secret(value string) endpoint.Secret {
	return endpoint.Secret{Name: "the secret", Read: func() (string, error) { return value, nil }}
}

func loopback() *endpoint.Network { return &endpoint.Network{AllowLoopback: true} }

// sender drives an adapter as a shard's host does.
type sender struct {
	*testing.T
	delivery.Target
}

func newSender(t *testing.T, target delivery.Target) sender {
	t.Cleanup(target.Close)
	return sender{t, target}
}

// attempt is an admitted request with its acquired connection.
type attempt struct {
	sender
	*delivery.Request
	conn       delivery.Conn
	checkpoint string
	outcome    delivery.Outcome
}

func (s sender) admit(id string, number uint32) *attempt {
	s.Helper()
	a := &attempt{sender: s, Request: deliverytest.Message(), conn: deliverytest.Claim(s, s.Target)}
	a.MessageID, a.Attempt = id, number
	a.checkpoint = a.conn.Checkpoint(a.Request)
	return a
}

func (a *attempt) send() *attempt {
	a.Helper()
	ctx, cancel := context.WithTimeout(a.Context(), time.Minute)
	defer cancel()
	a.outcome = a.conn.Send(ctx, a.Request, func() error { return nil })
	a.conn.Release()
	deliverytest.CheckOutcome(a, a.outcome)
	return a
}

// want sends the attempt, and checks that "RULE SIDE_EFFECT DISPOSITION CLASS" contains part.
func (a *attempt) want(part string) *attempt {
	a.Helper()
	o := a.send().outcome
	if got := fmt.Sprintln(o.Evidence.Rule, o.SideEffect, o.Disposition, o.Evidence.ErrorClass); !strings.Contains(got, part) {
		a.Fatalf("got %s%s\nwant %s", got, o.Evidence.Detail, part)
	}
	return a
}

// probeOnce returns the result of one probe, also if the broker has not answered it.
func (a *attempt) probeOnce() delivery.Finding {
	unknown := []delivery.UnknownAttempt{{Number: a.Attempt, Checkpoint: a.checkpoint, ErrorClass: a.outcome.Evidence.ErrorClass}}
	return a.Target.Probe(a.Context(), a.Request, unknown)
}

// probe asks until there is an answer.
func (a *attempt) probe() (f delivery.Finding) {
	a.Helper()
	testwait.Until(a.T, "an answer to the probe", func() bool {
		f = a.probeOnce()
		return f.Answer != policy.ProbeUnanswered
	})
	return f
}

func (a *attempt) wantFinding(answer policy.ProbeAnswer, class string) {
	a.Helper()
	if f := a.probe(); f.Answer != answer || f.ErrorClass != class {
		a.Errorf("the probe says %+v, want answer %d %s", f, answer, class)
	}
}

// wantRefusal checks that the refusal's "CLASS: detail" contains the given text.
func (s sender) wantRefusal(part string) {
	s.Helper()
	c, err := s.Connect(s.Context())
	if err == nil {
		c.Release()
	}
	if err == nil || !strings.Contains(err.Error(), part) {
		s.Errorf("connecting gives %v, want %s", err, part)
	}
}

// identity verifies the resource and returns its identity.
func (s sender) identity() string {
	s.Helper()
	c, err := s.Connect(s.Context())
	if err != nil {
		s.Fatal(err)
	}
	defer c.Release()
	return c.Identity()
}

// wantLimitations checks that an inspection and a connection report the same limitations, each with the given text.
func (s sender) wantLimitations(parts ...string) {
	s.Helper()
	inspected := s.Target.Inspect(s.Context())
	c := deliverytest.Claim(s, s.Target)
	defer c.Release()
	if got := c.Limitations(); !slices.Equal(got, inspected) || !slices.EqualFunc(got, parts, strings.Contains) {
		s.Errorf("the inspection gives %q and the connection %q, want %q", inspected, got, parts)
	}
}
