package webhook

import (
	"bytes"
	"context"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"net"
	"net/url"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/sealane/sealane/delivery"
)

// Bounds of the wait for a TLS 1.3 server's verdict on the client certificate.
const (
	minVerdictWait = 50 * time.Millisecond
	maxVerdictWait = time.Second
)

// baseTLS returns nil for plain HTTP.
func (a *Adapter) baseTLS(u *url.URL) *tls.Config {
	if u.Scheme != "https" {
		return nil
	}
	return &tls.Config{MinVersion: tls.VersionTLS12, ServerName: u.Hostname(), RootCAs: a.opt.Roots}
}

// tlsFor configures a connection to any of the destination's URLs. The pin is for its own origin, and so is the client
// certificate unless identify is set.
func (t *Target) tlsFor(u *url.URL, s *secrets, identify bool) *tls.Config {
	config, own := t.a.baseTLS(u), t.sameOrigin(u)
	if config == nil {
		return nil
	}
	if own || identify {
		config.Certificates = s.certificates
	}
	if own && t.pin != nil {
		config.VerifyConnection = t.verifyPin
	}
	if s.roots != nil {
		if config.RootCAs = s.roots; !own {
			config.RootCAs = s.widerRoots()
		}
	}
	return config
}

func (t *Target) verifyPin(s tls.ConnectionState) error {
	got := sha256.Sum256(s.PeerCertificates[0].RawSubjectPublicKeyInfo)
	if bytes.Equal(got[:], t.pin) {
		return nil
	}
	return &pinError{want: t.spec.TLSPin, got: "sha256/" + base64.StdEncoding.EncodeToString(got[:])}
}

func (t *Target) resolveCA(s *secrets) error {
	if !t.spec.CA.set() {
		return nil
	}
	text, err := t.secret(t.spec.CA)
	// One error for both causes, so that it does not tell which files a node has.
	if s.roots = x509.NewCertPool(); err != nil || !s.roots.AppendCertsFromPEM([]byte(text)) {
		return blocked(ClassSecret, "tls.ca ("+t.spec.CA.String()+") is not available or holds no PEM certificate")
	}
	s.widerRoots = sync.OnceValue(func() *x509.CertPool {
		pool := x509.NewCertPool()
		if t.a.opt.Roots != nil {
			pool = t.a.opt.Roots.Clone()
		} else if system, err := x509.SystemCertPool(); err == nil {
			pool = system
		}
		pool.AppendCertsFromPEM([]byte(text))
		return pool
	})
	return nil
}

func (t *Target) resolveClientCert(s *secrets) error {
	if !t.spec.ClientCert.set() {
		return nil
	}
	chain, err := t.secret(t.spec.ClientCert)
	if err != nil {
		return err
	}
	key, err := t.secret(t.spec.ClientKey)
	if err != nil {
		return err
	}
	pair, err := tls.X509KeyPair([]byte(chain), []byte(key))
	if err != nil { // the library's error describes the content
		return blocked(ClassSecret, "tls.client_cert ("+t.spec.ClientCert.String()+") and tls.client_key ("+
			t.spec.ClientKey.String()+") are not a PEM certificate and its unencrypted key")
	}
	s.certificates = []tls.Certificate{pair}
	s.hidden.add(key)
	return nil
}

// secure adds a layer of TLS to l unless config is nil. It closes l on failure.
func secure(ctx context.Context, l *link, config *tls.Config) (*link, *delivery.ConnectError) {
	if config == nil {
		return l, nil
	}
	ctx, cancel := context.WithTimeout(ctx, tlsTimeout)
	defer cancel()
	asked := false
	config = config.Clone()
	config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
		if asked, l.presented = true, len(config.Certificates) > 0; l.presented {
			return &config.Certificates[0], nil
		}
		return &tls.Certificate{}, nil
	}
	if l.top == l.raw {
		l.top = &socket{Conn: l.raw}
	}
	c, began := tls.Client(l.top, config), time.Now()
	if err := c.HandshakeContext(ctx); err != nil {
		l.raw.Close()
		if asked && certificateAlert(err) {
			return nil, l.rejection(err)
		}
		return nil, tlsError(err)
	}
	state := c.ConnectionState()
	l.top, l.h2, l.handshake = c, state.NegotiatedProtocol == "h2", time.Since(began)
	l.unconfirmed = asked && state.Version >= tls.VersionTLS13
	return l, nil
}

// certificateAlerts can only end a handshake (RFC 8446, section 6.2): handshake_failure, the five about a certificate,
// unknown_ca, access_denied, decrypt_error and certificate_required. A server that sends one has read no request.
var certificateAlerts = []uint64{40, 42, 43, 44, 45, 46, 48, 49, 51, 116}

func certificateAlert(err error) bool {
	op, ok := errors.AsType[*net.OpError](err)
	if !ok || op.Op != "remote error" {
		return false
	}
	code := reflect.ValueOf(op.Err) // crypto/tls does not export the type of a received alert
	return code.Kind() == reflect.Uint8 && slices.Contains(certificateAlerts, code.Uint())
}

func (l *link) rejection(err error) *delivery.ConnectError {
	cause := "the server requires a client certificate (tls.client_cert): "
	if l.presented {
		cause = "the server did not accept the client certificate: "
	}
	return failure(ClassClientCert, cause+err.Error(), err)
}

// readByte waits at most so long for one byte.
func (l *link) readByte(wait time.Duration) ([]byte, error) {
	_ = l.raw.SetReadDeadline(time.Now().Add(wait)) // on a closed connection the read fails too
	p := make([]byte, 1)
	n, err := l.top.Read(p)
	_ = l.raw.SetReadDeadline(time.Time{})
	return p[:n], err
}

// awaitVerdict gives the server about two round trips to reject the client certificate before a message is admitted.
// Some servers close without an alert, which proves nothing once a request has been written.
func (l *link) awaitVerdict() *delivery.ConnectError {
	early, err := l.readByte(min(minVerdictWait+2*l.handshake, maxVerdictWait))
	switch {
	case err != nil && !isTimeout(err):
		return l.rejection(err)
	case len(early) > 0 && !l.h2:
		return failure(ClassDial, "the server sent data before any request", nil)
	case len(early) > 0:
		l.top = &prefixedConn{l.top, early}
	}
	return nil
}

// lateRejection is for a connection whose first request has failed. It returns nil unless an alert proves that the
// server never finished the handshake. crypto/tls gives the alert to every read after it.
func (l *link) lateRejection() *delivery.ConnectError {
	if !l.unconfirmed {
		return nil
	}
	below := *l
	if p, ok := l.top.(*prefixedConn); ok {
		below.top = p.Conn // the prefix belongs to HTTP/2's reader
	}
	if _, err := below.readByte(minVerdictWait); certificateAlert(err) {
		return l.rejection(err)
	}
	return nil
}

// prefixedConn gives back bytes that were read ahead.
type prefixedConn struct {
	net.Conn
	prefix []byte
}

func (c *prefixedConn) Read(p []byte) (int, error) {
	if len(c.prefix) == 0 {
		return c.Conn.Read(p)
	}
	n := copy(p, c.prefix)
	c.prefix = c.prefix[n:]
	return n, nil
}
