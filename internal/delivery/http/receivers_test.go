package webhook

import (
	"bufio"
	"bytes"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"

	"github.com/sealane/sealane/internal/delivery"
	"github.com/sealane/sealane/internal/delivery/egress"
	"github.com/sealane/sealane/test/support/deliverytest"
)

// recordNames answers one request on each connection, and returns the header names of each as they were sent.
func recordNames(t *testing.T) (url string, requests <-chan []string) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	arrived := make(chan []string, 1)
	go func() {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			var names []string
			lines := bufio.NewScanner(c)
			for lines.Scan() && lines.Text() != "" {
				if name, _, isHeader := strings.Cut(lines.Text(), ": "); isHeader {
					names = append(names, name)
				}
			}
			arrived <- names
			_, _ = io.WriteString(c, "HTTP/1.1 204 OK\r\nConnection: close\r\n\r\n")
			c.Close()
		}
	}()
	return "http://" + l.Addr().String(), arrived
}

func TestHeaderSpelling(t *testing.T) {
	url, requests := recordNames(t)
	for asTyped, want := range map[bool]struct{ delivery, health string }{
		false: {
			"Host Content-Length Apikey User-Agent X-Tenant-Id Webhook-Id Idempotency-Key Webhook-Timestamp " +
				"Sealane-Attempt Content-Type Webhook-Signature Svix-Id Svix-Timestamp Svix-Signature X-Hmac",
			"Host User-Agent Connection Apikey X-Tenant-Id",
		},
		true: {
			"Host Content-Length apikey user-agent X-Tenant-ID webhook-id Idempotency-Key webhook-timestamp " +
				"Sealane-Attempt Content-Type webhook-signature svix-id svix-timestamp svix-signature X-HMAC",
			"Host User-Agent Connection X-Tenant-ID apikey",
		},
	} {
		secret := SecretRef{Env: NewSigningSecret()}
		spec := Spec{
			URL: url, HealthURL: url, HeadersAsTyped: asTyped, Secrets: []SecretRef{secret}, HeaderPrefix: "svix",
			Headers:       []Header{{"X-Tenant-ID", "7"}, {"user-agent", "ours"}, {"content-type", "a/b"}},
			SecretHeaders: []SecretHeader{{"apikey", secret}},
			HMAC:          &HMAC{Secret: secret, Header: "X-HMAC"},
		}
		m := &delivery.Request{MessageID: "m", ContentType: "text/plain"}
		send(t, open(t, spec), m, time.Minute)
		sent := <-requests
		if !slices.Equal(sent, strings.Fields(want.delivery)) {
			t.Errorf("a delivery has %v, want %s", sent, want.delivery)
		}
		for _, h := range spec.RequestHeaders(m) {
			if !slices.Contains(sent, h.Name) {
				t.Errorf("%s is shown, but %v were sent", h.Name, sent)
			}
		}
		spec.Headers = spec.Headers[:2]
		if err := open(t, spec).CheckHealth(t.Context()); err != nil {
			t.Fatal(err)
		}
		if sent := <-requests; !slices.Equal(sent, strings.Fields(want.health)) {
			t.Errorf("a health check has %v, want %s", sent, want.health)
		}
	}
}

func TestInvalidHeaderNeedsAFinalHead(t *testing.T) {
	const hint = "HTTP/1.1 103 Early Hints\r\nX-Time(ms): 3\r\n\r\n"
	for response, want := range map[string]string{
		hint + "HTTP/1.1 200 OK\r\n\r\n":       "delivered",
		hint:                                   "uncertain",
		"HTTP/1.1 200 OK\r\nX-Time(ms): 3\r\n": "uncertain",
		"HTTP/1.1 503 No\r\nX-Time(ms): 3\r\nRetry-After: 3\r\n\r\n": "throttle",
		strings.Repeat(hint, 5000) + "HTTP/1.1 200 OK\r\n\r\n":       "uncertain",
	} {
		r := deliverytest.NewReceiver(t, deliverytest.SayAndClose(response))
		if got := resultWord(send(t, open(t, Spec{URL: r.URL()}), message(), time.Minute)); got != want {
			t.Errorf("%.80q: %s, want %s", response, got, want)
		}
	}
}

// answerFields sends names and values as a header block of two frames.
func answerFields(pairs ...string) deliverytest.FrameStep {
	return func(s *deliverytest.Stream) (bool, error) {
		var block bytes.Buffer
		encoder := hpack.NewEncoder(&block)
		for pair := range slices.Chunk(pairs, 2) {
			_ = encoder.WriteField(hpack.HeaderField{Name: pair[0], Value: pair[1]}) // a buffer takes every write
		}
		first := http2.HeadersFrameParam{StreamID: s.ID, BlockFragment: block.Next(3), EndStream: true}
		return true, errors.Join(s.Framer.WriteHeaders(first), s.Framer.WriteContinuation(s.ID, true, block.Bytes()))
	}
}

func TestInvalidHeaderOverHTTP2(t *testing.T) {
	for name, c := range map[string]struct {
		fields []string
		want   string
		open   int
	}{
		"valid":        {[]string{"x-time", "3"}, "delivered", 1},
		"a bad name":   {[]string{"x-time(ms)", "3"}, "delivered", 0},
		"a bad value":  {[]string{"x-time", "\x00"}, "delivered", 0},
		"two statuses": {[]string{":status", "500"}, "uncertain", 0},
		"too long":     {slices.Repeat([]string{"x", strings.Repeat("y", 1000)}, 100), "uncertain", 0},
	} {
		r := deliverytest.NewFrameReceiver(t, false, answerFields(append([]string{":status", "200"}, c.fields...)...))
		target := openWith(t, Options{AllowLoopback: true, Roots: r.Roots()}, Spec{URL: r.URL()})
		if got := resultWord(send(t, target, message(), time.Minute)); got != c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
		if got := target.Stats().Open; got != c.open {
			t.Errorf("%s: %d connections stay open, want %d", name, got, c.open)
		}
	}
}

func TestMisdirectedRequestEndsTheConnections(t *testing.T) {
	s := serveTLS(t, func(w http.ResponseWriter, r *http.Request) {
		accept(w, r)
		w.WriteHeader(http.StatusMisdirectedRequest)
	})
	for _, http1 := range []bool{false, true} {
		target := openWith(t, trusting(s), Spec{URL: s.URL, HTTP1Only: http1})
		for _, c := range claimAll(t, target, 2) {
			c.Release()
		}
		if got := resultWord(send(t, target, message(), time.Minute)); got != "retry" {
			t.Errorf("HTTP/1 %t: the result is %s", http1, got)
		}
		if got := target.Stats().Open; got != 0 {
			t.Errorf("HTTP/1 %t: %d connections are left for the retry", http1, got)
		}
	}
}

func TestOldTLSIsNamed(t *testing.T) {
	for _, c := range []struct {
		version, suite uint16
		want           string
	}{
		{tls.VersionTLS12, tls.TLS_RSA_WITH_AES_128_GCM_SHA256, "RSA or DHE key exchange"},
		{tls.VersionTLS12, tls.TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA256, "CBC); it needs ECDHE with AES-GCM or ChaCha20"},
		{tls.VersionTLS11, tls.TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA, "must offer TLS 1.2"},
	} {
		s := serveTLS(t, accept, func(s *httptest.Server) {
			s.TLS = &tls.Config{MinVersion: c.version, MaxVersion: c.version, CipherSuites: []uint16{c.suite}}
		})
		wantFailure(t, connectError(t, openWith(t, trusting(s), Spec{URL: s.URL})), egress.ClassTLS, c.want)
	}
}
