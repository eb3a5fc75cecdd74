package webhook

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/sealane/sealane/internal/delivery"
	"github.com/sealane/sealane/internal/delivery/egress"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/test/support/deliverytest"
	"github.com/sealane/sealane/test/support/testcert"
	"github.com/sealane/sealane/test/support/testwait"
)

func wantFailure(t *testing.T, err error, class, detail string) {
	t.Helper()
	if f, ok := errors.AsType[*delivery.ConnectError](err); !ok || f.Class != class || !strings.Contains(f.Detail, detail) {
		t.Errorf("got %v, want %s with %q", err, class, detail)
	}
}

func connectError(t *testing.T, target *Target) error {
	c, err := target.Connect(t.Context())
	if err == nil {
		c.Release()
	}
	return err
}

func wantPublished(t *testing.T, target *Target) {
	t.Helper()
	if o := send(t, target, message(), time.Minute); o.SideEffect != policy.Published {
		t.Fatalf("%+v", o)
	}
}

// resolveTo answers every name with these addresses.
func resolveTo(a *Adapter, addrs ...string) {
	a.lookup = func(context.Context, string, string) (out []netip.Addr, err error) {
		for _, s := range addrs {
			out = append(out, netip.MustParseAddr(s))
		}
		if out == nil {
			err = &net.DNSError{IsNotFound: true}
		}
		return out, err
	}
}

func pemRef(kind string, der []byte) SecretRef {
	return SecretRef{Env: string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}))}
}

func clientPair() (cert, key SecretRef) {
	own := testcert.SelfSigned("client")
	return SecretRef{Env: string(own.PEM)}, SecretRef{Env: string(own.KeyPEM)}
}

func TestClientCertificate(t *testing.T) {
	cert, key := clientPair()
	otherCert, otherKey := clientPair()
	for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
		s := serveTLS(t, accept, func(s *httptest.Server) {
			s.TLS.MaxVersion, s.TLS.ClientAuth, s.TLS.ClientCAs = version, tls.RequireAndVerifyClientCert, x509.NewCertPool()
			s.TLS.ClientCAs.AppendCertsFromPEM([]byte(cert.Env))
		})
		for _, http1 := range []bool{false, true} {
			with := func(cert, key SecretRef) *Target {
				ca := pemRef("CERTIFICATE", s.Certificate().Raw)
				return open(t, Spec{URL: s.URL, HTTP1Only: http1, CA: ca, ClientCert: cert, ClientKey: key})
			}
			wantPublished(t, with(cert, key))
			wantFailure(t, connectError(t, with(cert, otherKey)), egress.ClassSecret, "tls.client_cert")
			for cause, target := range map[string]*Target{
				"requires a client certificate": with(SecretRef{}, SecretRef{}), "did not accept": with(otherCert, otherKey),
			} {
				testwait.Until(t, "the rejection is never seen before admission", func() bool {
					f, ok := errors.AsType[*delivery.ConnectError](connectError(t, target))
					return ok && f.Class == egress.ClassClientCert && strings.Contains(f.Detail, cause)
				})
			}
		}
		wantFailure(t, connectError(t, openWith(t, trusting(s), Spec{URL: s.URL, CA: cert})), egress.ClassTLS, "unknown authority")
		wantFailure(t, connectError(t, open(t, Spec{URL: s.URL, CA: SecretRef{Env: "text"}})), egress.ClassSecret, "tls.ca")
	}
}

// Over HTTP/1 the server's verdict may come after the request. Only an alert proves that the request was not read.
func TestLateCertificateAlert(t *testing.T) {
	cert, key := clientPair()
	for want, verdict := range map[string]error{"lane": errors.New("refused"), "uncertain": nil} {
		decide := make(chan struct{})
		s := serveTLS(t, func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }, func(s *httptest.Server) {
			s.TLS.ClientAuth = tls.RequestClientCert
			s.TLS.VerifyConnection = func(tls.ConnectionState) error { <-decide; return verdict }
		})
		spec := Spec{URL: s.URL, HTTP1Only: true, ClientCert: cert, ClientKey: key}
		c, result := deliverytest.Claim(t, openWith(t, trusting(s), spec)), make(chan delivery.Outcome)
		go func() { result <- c.Send(t.Context(), message(), openGate) }()
		testwait.Until(t, "the request is not written", func() bool {
			s := c.(*reservedConn).wire.current.Load()
			return s != nil && s.end.Load() == endDone
		})
		close(decide)
		o := <-result
		c.Release()
		deliverytest.CheckOutcome(t, o)
		if resultWord(o) != want || (o.Evidence.ErrorClass == egress.ClassClientCert) != (verdict != nil) {
			t.Errorf("%+v, want %s", o, want)
		}
	}
}

// Over HTTP/2 the dial waits for the verdict, also after the server has accepted the certificate before.
func TestCertificateAlertOverHTTP2(t *testing.T) {
	cert, key := clientPair()
	s := serveTLS(t, accept, func(s *httptest.Server) {
		s.TLS.ClientAuth = tls.RequestClientCert
		s.TLS.VerifyConnection = func(tls.ConnectionState) error { return errors.New("refused") }
	})
	target := openWith(t, trusting(s), Spec{URL: s.URL, ClientCert: cert, ClientKey: key})
	target.answering.Store(true)
	wantFailure(t, connectError(t, target), egress.ClassClientCert, "")
}

func TestNextAddressAfterTLSFailure(t *testing.T) {
	good := serveTLS(t, accept)
	port := good.Listener.Addr().(*net.TCPAddr).Port
	listen := func(host string) net.Listener {
		l, err := net.Listen("tcp", fmt.Sprint(host, ":", port))
		if err != nil {
			t.Skipf("needs more loopback addresses: %v", err)
		}
		t.Cleanup(func() { l.Close() })
		return l
	}
	go http.Serve(listen("127.0.0.2"), http.NotFoundHandler()) // no TLS
	listen("127.0.0.3")                                        // never answers
	target := openWith(t, trusting(good), Spec{URL: fmt.Sprint("https://example.com:", port)})
	resolveTo(target.a, "127.0.0.2")
	wantFailure(t, connectError(t, target), egress.ClassTLS, "")
	resolveTo(target.a, "127.0.0.2", "127.0.0.3", "127.0.0.1")
	wantPublished(t, target)
}

// tunnelTo is a proxy that accepts CONNECT for one name and connects it to backend.
func tunnelTo(name, backend string, tunnels *atomic.Int32) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodConnect || r.RequestURI != name || r.Header.Get("Proxy-Authorization") != "Basic dTpwQHNz" {
			http.Error(w, fmt.Sprint(r.Header), http.StatusProxyAuthRequired)
			return
		}
		server, err := net.Dial("tcp", backend)
		if err != nil {
			panic(err)
		}
		defer server.Close()
		client, _, err := http.NewResponseController(w).Hijack()
		if err != nil {
			panic(err)
		}
		tunnels.Add(1)
		fmt.Fprint(client, "HTTP/1.0 200 Connection established\r\n\r\n")
		go func() { _, _ = io.Copy(client, server); client.Close() }()
		_, _ = io.Copy(server, client)
	}
}

func TestEgressProxy(t *testing.T) {
	handler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Proxy-Authorization") != "" {
			t.Error("the receiver got the proxy's credentials")
		}
		accept(w, r)
		fmt.Fprint(w, "access_token=abc")
	})
	secured, plain := serveTLS(t, handler), httptest.NewServer(handler)
	defer plain.Close()
	for _, start := range []func(http.Handler) *httptest.Server{httptest.NewServer, httptest.NewTLSServer} {
		for i, backend := range []*httptest.Server{secured, secured, plain} {
			var tunnels atomic.Int32
			proxy := start(tunnelTo("example.com:81", backend.Listener.Addr().String(), &tunnels))
			t.Cleanup(proxy.Close)
			u, _ := url.Parse(strings.Replace(proxy.URL, "//", "//u:p%40ss@", 1))
			where := strings.Split(backend.URL, ":")[0] + "://example.com:81"
			target := openWith(t, Options{Roots: roots(secured), Proxy: u, Now: newClock().now}, Spec{
				URL: where, HTTP1Only: i == 0, HealthURL: where, OAuth2: grant(where),
			})
			resolveTo(target.a)
			wantPublished(t, target)
			wantPublished(t, target)
			if err := target.CheckHealth(t.Context()); err != nil || tunnels.Load() != 3 {
				t.Errorf("%v; %d tunnels, want one each for token, deliveries and health check", err, tunnels.Load())
			}
			u.User = url.UserPassword("u", "wrong")
			wantFailure(t, connectError(t, target), egress.ClassProxy, "407")
			resolveTo(target.a, "127.0.0.1")
			wantFailure(t, connectError(t, target), egress.ClassPrivate, "")
		}
	}
}
