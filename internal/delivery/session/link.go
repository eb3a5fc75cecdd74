package session

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"github.com/sealane/sealane/internal/bug"
	"github.com/sealane/sealane/internal/delivery"
	"github.com/sealane/sealane/internal/delivery/egress"
	"github.com/sealane/sealane/internal/delivery/endpoint"
	"github.com/sealane/sealane/internal/secrecy/redact"
)

// Link owns the sockets and secrets of one session.
type Link struct {
	// TLS is nil for a target without TLS. Config.Open may adjust it before dialling.
	TLS *tls.Config
	// Capacity is how many concurrent requests the server accepts. Config.Open may set it, and 0 means no limit.
	Capacity int
	// Inspecting means that the session is opened only to find the server's limitations. Config.Open must then change
	// nothing at the server.
	Inspecting bool

	limitations []string // what the broker withholds from this session, and the cost; written only by Open

	target         *Target
	dialer         egress.Dialer
	session        Session
	identity       string
	scope          string       // the prefix of every checkpoint: a digest of identity, followed by a space
	claims         atomic.Int64 // number of connections that attempts have reserved on this session
	invalid        atomic.Bool
	failureCounted atomic.Bool // a shared failure has been counted against the circuit
	bugs           bug.Handler
	panicked       atomic.Pointer[bug.Panic] // the panic that has ended the session

	mu      sync.Mutex
	hidden  redact.Patterns
	closers []func()
	closed  bool

	// Guarded by the target's mutex.
	users            int
	opened, verified time.Time
}

// Invalidate stops the session from sending further requests. Requests in flight may still get their responses.
func (l *Link) Invalidate() { l.invalid.Store(true) }

// Confine runs the work of a goroutine that the driver or its library has started. If work panics, the session is
// closed, the attempts that are left without a response fail with that panic, and Confine returns bug.ErrConfined.
func (l *Link) Confine(work func()) error {
	p := l.bugs.Run(bug.Send, work)
	if p == nil {
		return nil
	}
	l.panicked.Store(p)
	l.close()
	return bug.ErrConfined
}

// Background returns the context for the session's work that no caller waits for.
func (l *Link) Background() context.Context { return bug.WithHandler(context.Background(), l.bugs) }

// Valid reports whether requests may still be sent.
func (l *Link) Valid() bool { return !l.invalid.Load() }

// AddLimitation lets Config.Open report a missing feature or permission that does not prevent sending, and its
// consequence. The lane's status shows both texts. They must not quote the server, because they are not redacted:
// redacting a fixed text would reveal a password that happens to be one of its words.
func (l *Link) AddLimitation(what, cost string) {
	l.limitations = append(l.limitations, delivery.Clean(what+"; "+cost))
}

func (l *Link) lifetime() time.Duration {
	if len(l.limitations) > 0 {
		return limitedLifetime
	}
	return lifetime
}

// OnClose registers fn to be called when the session ends, or calls it at once if the session has already ended. fn
// must not block.
func (l *Link) OnClose(fn func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		fn()
		return
	}
	l.closers = append(l.closers, fn)
}

func (l *Link) close() {
	l.Invalidate()
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, fn := range l.closers {
		fn()
	}
	l.closers = nil
	l.closed = true
}

// Secret reads a secret and registers it for redaction in every text that the session reports. It returns "" if s is
// not set.
func (l *Link) Secret(s endpoint.Secret) (string, error) {
	if s.Read == nil {
		return "", nil
	}
	value, err := s.Read()
	if err != nil {
		return "", egress.Blocked(egress.ClassSecret, s.Name+" is not available")
	}
	l.Hide(value)
	return value, nil
}

// Hide removes a value from every text that the session reports.
func (l *Link) Hide(value string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.hidden.Add(value)
}

// clean redacts the session's secrets from a server's text, and makes the text printable and short enough to store.
func (l *Link) clean(text string) string {
	if text == "" {
		return ""
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	truncated := len(text) > delivery.MaxDetailBytes-utf8.UTFMax
	return delivery.Clean(redact.Text(text, delivery.MaxDetailBytes, truncated, l.hidden))
}

func (l *Link) loadTLS(spec *endpoint.TLS) error {
	if spec == nil {
		return nil
	}
	l.TLS = &tls.Config{MinVersion: tls.VersionTLS12}
	if spec.CA.Read != nil {
		text, err := spec.CA.Read()
		l.TLS.RootCAs = x509.NewCertPool()
		// A missing file and invalid content give the same error, so that a tenant cannot learn which files a node has.
		if err != nil || !l.TLS.RootCAs.AppendCertsFromPEM([]byte(text)) {
			return egress.Blocked(egress.ClassSecret, spec.CA.Name+" is not available or holds no PEM certificate")
		}
	}
	chain, errChain := l.Secret(spec.ClientCert)
	key, errKey := l.Secret(spec.ClientKey)
	if err := cmp.Or(errChain, errKey); err != nil {
		return err
	}
	if spec.ClientCert.Read == nil {
		return nil
	}
	pair, err := tls.X509KeyPair([]byte(chain), []byte(key))
	if err != nil { // crypto/tls's error is dropped because it would reveal the secret's content
		return egress.Blocked(egress.ClassSecret,
			spec.ClientCert.Name+" and "+spec.ClientKey.Name+" are not a PEM certificate and its unencrypted key")
	}
	l.TLS.Certificates = []tls.Certificate{pair}
	return nil
}

// failure converts any error of a driver into a ConnectError with a redacted detail.
func (l *Link) failure(err error) *delivery.ConnectError {
	f, ok := errors.AsType[*delivery.ConnectError](err)
	if !ok {
		f = egress.DialError(err)
		if f.Class == egress.ClassDial {
			f.Class = ClassHandshake
		}
		f.Detail = err.Error()
	}
	return &delivery.ConnectError{Class: f.Class, Detail: l.clean(f.Detail), Blocked: f.Blocked, Local: f.Local}
}

// Blocked returns a failure to connect that only an operator can fix. Its text may quote the server, since it is
// redacted before it is shown.
func Blocked(class, format string, args ...any) error {
	return &delivery.ConnectError{Class: class, Detail: fmt.Sprintf(format, args...), Blocked: true}
}
