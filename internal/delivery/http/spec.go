package webhook

import (
	"cmp"
	"context"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"golang.org/x/net/http/httpguts"
	"golang.org/x/net/idna"

	"github.com/sealane/sealane/internal/delivery"
	"github.com/sealane/sealane/internal/delivery/chat"
	"github.com/sealane/sealane/internal/delivery/egress"
	"github.com/sealane/sealane/internal/delivery/egressrule"
	"github.com/sealane/sealane/internal/secrecy/conceal"
	"github.com/sealane/sealane/internal/secrecy/redact"
)

// Kind is the adapter's name in destinations.
const Kind = "http"

// Limits of the adapter.
const (
	// MaxResponseBody and ResponseBodyTime limit how much of a response body is read, and for how long, after the
	// status has decided the outcome.
	MaxResponseBody  = 64 << 10
	ResponseBodyTime = time.Second
	// MaxResponseHeader limits the bytes of a response's headers, including any 1xx responses before it.
	MaxResponseHeader = 64 << 10
	// IdleTime is the longest that an unused connection is kept; keepalive.go decides how long it may be reused.
	// LifeTime is the age at which a connection is no longer reused, so that DNS changes take effect.
	IdleTime = 30 * time.Second
	LifeTime = 10 * time.Minute
	// reapEvery is how often idle connections are checked, so that a connection closed by its peer is released even if
	// no attempt tries to use it.
	reapEvery = time.Second
	// minIdleToEvict is how long a connection must have been idle before it is closed to free capacity, unless the node
	// has reached its connection limit.
	minIdleToEvict = time.Second
	// firstWrite limits the bytes in the first write of an HTTP/1 request, which the sending goroutine makes itself.
	// That write cannot block: once earlier requests have been answered, the socket's buffers take this much whether or
	// not the peer reads.
	firstWrite = 16 << 10
	// pieceBytes limits each write of a request after the first. A 408 proves that the message was not delivered only
	// if it arrives before the last write begins, and small writes make that last write begin late.
	pieceBytes = 32 << 10
	// lateResponseWait is how long to wait for a response after a write has failed. lastWriteWait is how long the last
	// write of a request may continue after the response.
	lateResponseWait = time.Second
	lastWriteWait    = 50 * time.Millisecond
	// DefaultTotalConns limits the connections of all targets together if Options.MaxConns is not set.
	DefaultTotalConns = 8192
	// MaxURL bounds a target's URL in bytes.
	MaxURL = 4096
	// MaxSecrets limits a target's signing secrets: the new and the old secret during a rotation.
	MaxSecrets = 2
)

// Header is one fixed header of a destination.
type Header struct{ Name, Value string }

// SecretRef says where a secret is found on this node; exactly one of the first three fields is set.
type SecretRef struct {
	Env, File string
	Encrypted string // the secret itself, encrypted
	Namespace string // the owner; an encrypted secret can be decrypted only for this namespace
}

func (r SecretRef) isSet() bool { return r.Env != "" || r.File != "" || r.Encrypted != "" }

func (r SecretRef) hasOneSource() bool {
	set := 0
	for _, s := range [...]string{r.Env, r.File, r.Encrypted} {
		if s != "" {
			set++
		}
	}
	return set == 1
}

// String describes where the secret is found, and never includes its value.
func (r SecretRef) String() string {
	switch {
	case r.Env != "":
		return "env " + conceal.Variable(r.Env)
	case r.File != "":
		return "file " + conceal.Text(r.File)
	}
	return "encrypted"
}

// SecretHeader is a header of a destination whose value is a secret.
type SecretHeader struct {
	Name  string
	Value SecretRef
}

// Spec describes a target.
type Spec struct {
	URL     string   // http or https, no user, no fragment, at most MaxURL bytes
	Headers []Header // in the destination's order; must not include headers that the adapter sets
	Strict  bool     // treat every 5xx as UNKNOWN (status_verdicts: strict)
	// TLSPin is "sha256/" and the base64 of the SHA-256 of the leaf certificate's SubjectPublicKeyInfo. It is checked
	// in addition to the usual verification.
	TLSPin  string
	Secrets []SecretRef
	// SecretHeaders are sent like Headers; their values are resolved like Secrets.
	SecretHeaders []SecretHeader
	// ShareConns lets concurrent requests use one HTTP/2 connection. Losing that connection makes all of them UNKNOWN,
	// so set this only if UNKNOWN attempts are retried. Otherwise each request has a connection to itself.
	ShareConns bool
	// Probe describes how to ask the receiver whether it has a message. It is nil if the receiver cannot be asked.
	Probe *Probe

	Method    string // POST, PUT or PATCH; empty is POST
	HTTP1Only bool   // do not offer HTTP/2
	// At most one of BasicAuth, OAuth2 and an Authorization header is set.
	BasicAuth *BasicAuth
	OAuth2    *OAuth2
	// CA replaces the node's root certificates for the origin of URL, and adds to them for other origins. CA,
	// ClientCert and ClientKey are PEM.
	CA, ClientCert, ClientKey SecretRef
	// ForwardHeaders lists the headers that a message may set: names, or prefixes followed by *. See Forwards.
	ForwardHeaders []string
	// IDPerMessage leaves the generation out of the webhook id, so that a replay keeps it.
	IDPerMessage bool
	// IDPerEvent makes Request.EventID the webhook id.
	IDPerEvent bool
	// StatusRules overrides the default classification of statuses from 300 to 599.
	StatusRules map[int]Verdict
	HealthURL   string // empty: no health check
	OmitBody    bool   // keep response bodies out of the evidence
	// PreviousUntil is the time from which only the first of Secrets signs requests. If it is zero, all of them keep
	// signing.
	PreviousUntil time.Time
	// HeaderPrefix is a lower-case prefix, such as "svix". If it is set, the three headers of Standard Webhooks are
	// also sent with that prefix in place of "webhook".
	HeaderPrefix string
	HMAC         *HMAC // nil: no such signature
	// HeadersAsTyped sends the headers of Standard Webhooks in lower case, and the names in Headers, SecretHeaders and
	// HMAC unchanged. Otherwise all names are canonical, as in Webhook-Id. HTTP/2 has only lower case.
	HeadersAsTyped bool
	// Format replaces each payload with a text about it, in the body that the chat service takes.
	Format chat.Service
	// Egress is set by the server to the egress rules of the destination's namespace. A target shares no connection
	// with another, so what the rules grant stays with this target.
	Egress egressrule.Scope

	// API replaces the webhook's request and the rules for its response, and implies HTTP1Only. Of the settings that
	// shape a request, only Secrets, PreviousUntil, IDPerMessage and IDPerEvent then apply.
	API API
	// APISecret, if set, refers to a secret whose value is passed to API as APIMessage.Secret.
	APISecret SecretRef
}

// sendsSecrets reports whether requests hold a secret that a response could echo.
func (s *Spec) sendsSecrets() bool {
	return len(s.SecretHeaders) > 0 || s.BasicAuth != nil || s.OAuth2 != nil || s.API != nil
}

// Options are the node's rules for all targets.
type Options struct {
	// AllowPrivate permits private, loopback and link-local addresses; AllowLoopback only loopback.
	AllowPrivate, AllowLoopback bool
	// Secret resolves a reference to its value. An error blocks the target's lane; its text is not shown.
	Secret func(SecretRef) (string, error)
	// Roots are the certificate authorities; nil is the system's.
	Roots *x509.CertPool
	// MaxConns limits the connections of all targets together; 0 is DefaultTotalConns. Once half of them are open, each
	// new or released connection closes the longest-idle one, if that has been idle for at least a second.
	MaxConns int
	// Now is the clock of timestamps, evidence and idle times; nil is time.Now.
	Now func() time.Time
	// Proxy is an http or https URL, with credentials if needed. Every connection is then a CONNECT tunnel through it.
	Proxy *url.URL
	// Log takes warnings about secrets; nil discards them.
	Log *slog.Logger
	// Network replaces DNS and TCP in simulations; nil is the system's. Connections to a proxy use it too.
	Network delivery.Network
	// Catalog has the texts for chat services; nil has none.
	Catalog chat.Catalog
}

// Adapter opens webhooks.
type Adapter struct {
	opt  Options
	open atomic.Int64 // connections of all targets
	idle idleOrder

	tokens tokenCaches
	lookup func(ctx context.Context, network, host string) ([]netip.Addr, error)
	dial   func(ctx context.Context, address string) (net.Conn, error) // nil: TCP
}

// New returns the adapter.
func New(o Options) *Adapter {
	if o.Now == nil {
		o.Now = time.Now
	}
	if o.MaxConns <= 0 {
		o.MaxConns = DefaultTotalConns
	}
	if o.Catalog == nil {
		o.Catalog = func(string) (string, uint64) { return "", 0 }
	}
	a := &Adapter{
		opt: o, lookup: net.DefaultResolver.LookupNetIP,
		tokens: tokenCaches{byKey: map[string]*sharedTokens{}},
	}
	if o.Network != nil {
		a.lookup = o.Network.LookupNetIP
		a.dial = o.Network.Dial
	}
	return a
}

// Open prepares a target without any I/O. The error is delivery.ErrSpec, naming each field that is wrong.
func (a *Adapter) Open(s Spec) (delivery.Target, error) {
	u, errs := checkURL(s.URL)
	fixed, headerErrs := fixedHeaders(s.Headers)
	errs = append(errs, headerErrs...)
	pin, pinErrs := checkPin(s.TLSPin)
	errs = append(errs, pinErrs...)
	if len(s.Secrets) > MaxSecrets {
		errs = append(errs, fmt.Errorf("signing: at most %d secrets", MaxSecrets))
	}
	for _, ref := range s.Secrets {
		if !ref.hasOneSource() {
			errs = append(errs, errors.New("signing: a secret names exactly one of env, file and encrypted"))
		}
	}
	errs = append(errs, checkSecretHeaders(s.SecretHeaders)...)
	if s.Probe != nil {
		errs = append(errs, checkProbe(s.Probe)...)
	}
	for _, p := range s.CheckSettings() {
		errs = append(errs, fmt.Errorf("%s: %s", p.Field, p.Reason))
	}
	if len(errs) > 0 {
		return nil, fmt.Errorf("%w: %w", delivery.ErrSpec, errors.Join(errs...))
	}
	s.Method = cmp.Or(s.Method, http.MethodPost)
	service := s.chatService()
	service.CompleteURL(u)
	if s.Format != "" {
		s.StatusRules = s.chatStatusRules()
	}
	first, ok := firstLines(s.Method, u)
	if !ok {
		return nil, fmt.Errorf("%w: url: its host cannot be written into a request", delivery.ErrSpec)
	}
	// The credentials may come from a newer version of the destination, and add a signature header that this version
	// sets as a fixed header. The signature then replaces the fixed header.
	maps.DeleteFunc(fixed, func(name string, _ []string) bool { return s.SetsSignatureHeader(name) })
	t := &Target{
		a:       a,
		spec:    s,
		url:     u,
		address: egress.HTTPAddress(u),
		fixed:   fixed,
		first:   first,
		chat:    service,
		common:  s.commonFields(fixed),
	}
	t.path = u.RequestURI()
	t.tokensInClear = sync.OnceValue(func() redact.Patterns { return t.spec.inClear(t.spec.URL, redact.Tokens) })
	t.pin = pin
	t.standard = s.signatureNamesOf(standardPrefix)
	if s.HeaderPrefix != "" {
		t.prefixed = new(s.signatureNamesOf(s.HeaderPrefix))
	}
	t.http1Only.Store(s.HTTP1Only || s.API != nil)
	if s.OAuth2 != nil {
		t.tokens, t.releaseTokens = a.tokens.acquire(&s, a.opt.Now)
	}
	return t, nil
}

// checkURL parses and normalizes an http or https URL, and returns all its problems.
func checkURL(text string) (*url.URL, []error) {
	if len(text) > MaxURL {
		return nil, []error{fmt.Errorf("url: at most %d bytes", MaxURL)}
	}
	u, err := url.Parse(text)
	if err != nil {
		// The parser's error is dropped because it quotes the URL, which may contain a credential.
		return nil, []error{errors.New("url: is not a URL")}
	}
	var errs []error
	if u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "" {
		errs = append(errs, errors.New("url: must be http:// or https:// and name a host"))
	}
	if u.User != nil || u.Fragment != "" {
		errs = append(errs, errors.New("url: must have no user and no fragment"))
	}
	if strings.Contains(u.RawQuery, " ") {
		errs = append(errs, errors.New("url: must have no space in its query"))
	}
	if !hostToASCII(u) {
		errs = append(errs, errors.New("url: its host is not a name"))
	}
	u.RawPath = percentEncode(u.RawPath)
	u.RawQuery = percentEncode(u.RawQuery)
	return u, errs
}

// percentEncode escapes the bytes that are not allowed in a request target, and keeps existing escapes. net/url cannot
// be relied on for this: it sends a query unchanged, and decodes the escapes of a path that contains such bytes.
func percentEncode(s string) string {
	var b []byte
	for i, c := range []byte(s) {
		illegal := c <= ' ' || c > '~' || strings.IndexByte("\"<>\\^`{|}", c) >= 0
		if c == '%' {
			_, err := url.PathUnescape(s[i:min(len(s), i+3)])
			illegal = err != nil
		}
		if illegal {
			b = fmt.Appendf(b, "%%%02X", c)
		} else {
			b = append(b, c)
		}
	}
	return string(b)
}

// hostToASCII converts an international host name to its ASCII form, so that the DNS lookup, the certificate check and
// the Host header all use the same name. It returns false for an invalid name.
func hostToASCII(u *url.URL) bool {
	host := u.Hostname()
	if strings.IndexFunc(host, func(r rune) bool { return r >= utf8.RuneSelf }) < 0 {
		return true
	}
	name, err := idna.Lookup.ToASCII(host)
	u.Host = strings.Replace(u.Host, host, name, 1)
	return err == nil
}

// checkPin decodes a TLS pin to its SHA-256 digest. It returns nil if pin is empty.
func checkPin(pin string) ([]byte, []error) {
	if pin == "" {
		return nil, nil
	}
	text, ok := strings.CutPrefix(pin, "sha256/")
	sum, err := base64.StdEncoding.DecodeString(text)
	if !ok || err != nil || len(sum) != sha256.Size {
		return nil, []error{errors.New("tls.pin: must be sha256/ and the base64 of 32 bytes")}
	}
	return sum, nil
}

// fixedHeaders validates a destination's headers and converts them to an http.Header. It refuses headers that would
// change the request's framing, and headers that the adapter sets itself.
func fixedHeaders(list []Header) (http.Header, []error) {
	h := make(http.Header, len(list))
	var errs []error
	for _, kv := range list {
		name := http.CanonicalHeaderKey(kv.Name)
		switch {
		case !httpguts.ValidHeaderFieldName(kv.Name) || !httpguts.ValidHeaderFieldValue(kv.Value):
			errs = append(errs,
				fmt.Errorf("headers: %q has a character that headers may not have",
					conceal.Key(delivery.CleanTo(kv.Name, 64))))
		case reservedHeader(name):
			errs = append(errs, fmt.Errorf("headers: %s is set by the adapter", name))
		default:
			h.Add(kv.Name, kv.Value)
		}
	}
	return h, errs
}

func checkSecretHeaders(list []SecretHeader) []error {
	var errs []error
	for _, s := range list {
		_, bad := fixedHeaders([]Header{{Name: s.Name}})
		errs = append(errs, bad...)
		if !s.Value.hasOneSource() {
			errs = append(errs, errors.New("secret_headers: a secret names exactly one of env, file and encrypted"))
		}
	}
	return errs
}

// reservedHeader reports whether only the adapter may set a header. The name must be canonical.
func reservedHeader(name string) bool {
	switch name {
	case "Host", "Content-Length", "Transfer-Encoding", "Connection", "Keep-Alive", "Proxy-Connection", "Upgrade", "Te",
		"Trailer", "Expect",
		"Idempotency-Key", "Traceparent", "Webhook-Id", "Webhook-Timestamp", "Webhook-Signature":
		return true
	}
	return strings.HasPrefix(name, "Sealane-")
}
