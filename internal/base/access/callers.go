package access

import (
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"crypto/x509"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"github.com/sealane/sealane/internal/base/files"
	"github.com/sealane/sealane/internal/base/issuer"
)

// Errors of callers.
var (
	// ErrNoCredential means that the call has neither an API key nor a certificate.
	ErrNoCredential = errors.New("access: a credential is required")
	// ErrCredential means that the API key or certificate is unknown, revoked or expired. The error does not reveal
	// which of these applies.
	ErrCredential = errors.New("access: credential is not valid")
	// ErrRole means that the caller is authenticated, but lacks the role that the call needs.
	ErrRole = errors.New("access: role is missing")
)

// LocalName is the name of the caller of every call while authentication is off.
const LocalName = "local"

// Principal is an identity that may make calls. It has a name for the audit log, one namespace, and roles.
type Principal struct {
	Name      string
	Namespace string
	Roles     Roles
}

// HidesPayloads reports whether the principal must not see payloads.
func (p *Principal) HidesPayloads() bool { return p.Roles&HidePayloads != 0 }

// Callers holds the principals of a node, and authenticates calls against them. The principals are replaced as a whole
// when their file changes.
type Callers struct {
	set   *files.Set
	dir   string // of the file
	now   atomic.Pointer[table]
	store KeyStore // nil if only the keys of the principals file are accepted
	// revoked reports whether a key of the file is revoked; nil means that none is.
	revoked func(id string) bool

	invalid error // why the file's newest contents could not be parsed
}

// Load reads the file of principals for the first time.
func Load(path string) (*Callers, error) {
	c := &Callers{set: files.New(path), dir: filepath.Dir(path)}
	if _, err := c.Refresh(); err != nil {
		return nil, err
	}
	return c, nil
}

// Refresh reloads the file if it has changed. While the file cannot be used, every call returns an error, and the
// principals stay as they were. It is not safe for concurrent use.
func (c *Callers) Refresh() (changed bool, err error) {
	b, changed, err := c.set.Read()
	if err != nil {
		return false, fmt.Errorf("%w: %w", ErrFile, err)
	}
	if !changed {
		return false, c.invalid
	}
	t, err := parse(b[0], c.dir)
	c.invalid = err
	if err != nil {
		return false, err
	}
	if before := c.now.Load(); before != nil {
		t.keepProviders(before)
	}
	c.now.Store(t)
	return true, nil
}

// Caller is the principal that makes a call, with the credential that it presented.
type Caller struct {
	Principal
	// Link is set if the credential is the token of a portal link.
	Link *Link
	// NamesNamespace is set if the call has a header that names its namespace.
	NamesNamespace bool

	from      *Callers // the Callers that authenticated this caller; nil while authentication is off
	presented credential
	token     *verifiedToken // replaces presented for the token of an issuer
	checked   atomic.Pointer[table]
	stored    bool      // the key is from the store, not the file
	expires   time.Time // the latest expiry of API keys and portal links that the caller makes; zero: no limit
	visit     visit     // set only while the caller acts in a namespace other than its credential's
}

// credential is the API key or the certificate that a call presented.
type credential struct {
	key         string // the key's ID
	sum         [32]byte
	certificate *x509.Certificate
}

// Local returns the caller of every call while authentication is off. It has every role in the given namespace.
func Local(namespace string) *Caller {
	return &Caller{Name: LocalName, Namespace: namespace, Roles: allRoles}
}

// Nobody returns the caller of a public endpoint that presented no valid credential. It has no role.
func Nobody() *Caller { return &Caller{} }

const bearer = "bearer "

// Caller authenticates a call from its Authorization header and the leaf of its connection's verified chain. If there
// is an API key or a token, valid or not, the certificate is ignored.
func (c *Callers) Caller(authorization []string, certificate *x509.Certificate) (*Caller, error) {
	presented := credential{certificate: certificate}
	switch {
	case len(authorization) > 1:
		return nil, ErrCredential
	case len(authorization) == 1:
		text := authorization[0]
		if len(text) < len(bearer) || !strings.EqualFold(text[:len(bearer)], bearer) {
			return nil, ErrCredential
		}
		text = text[len(bearer):]
		if issuer.IsToken(text) {
			return c.tokenCaller(text)
		}
		if len(text) != keyBytes {
			return nil, ErrCredential
		}
		presented = credential{key: keyID(text), sum: sha256.Sum256([]byte(text))}
	case certificate == nil:
		return nil, ErrNoCredential
	}
	t := c.now.Load()
	inFile := t.keys[presented.key]
	if inFile == nil && presented.key != "" && c.store != nil {
		return c.storedCaller(presented)
	}
	who, err := c.authenticate(t, &presented)
	if err != nil {
		return nil, err
	}
	caller := &Caller{Principal: *who, from: c, presented: presented}
	if inFile != nil {
		caller.expires = inFile.expires
	}
	caller.checked.Store(t)
	return caller, nil
}

// authenticate returns the principal of a credential. Comparing a key takes the same time whether or not the key is
// known, and however much of it is right, so timing reveals nothing.
func (t *table) authenticate(c *credential, now time.Time) (*Principal, error) {
	if c.certificate != nil {
		return t.authenticateCertificate(c.certificate, now)
	}
	k := t.keys[c.key]
	if k == nil {
		k = &key{}
	}
	same := subtle.ConstantTimeCompare(k.sum[:], c.sum[:]) == 1
	if !same || k.who == nil || !k.expires.IsZero() && !now.Before(k.expires) {
		return nil, ErrCredential
	}
	return k.who, nil
}

// commonName prefixes a subject's common name in the principals file, so that it cannot be mistaken for another kind of
// name.
const commonName = "CN="

// authenticateCertificate returns the principal that a certificate names by its URIs, DNS names, email addresses or
// common name. A certificate that names two different principals is refused.
func (t *table) authenticateCertificate(c *x509.Certificate, now time.Time) (*Principal, error) {
	if now.After(c.NotAfter) {
		return nil, ErrCredential // the certificate expired after the connection was made
	}
	var who *Principal
	for i, name := range certificateNames(c) {
		if i > 0 && strings.HasPrefix(name, commonName) {
			continue // only the first name is the common name; another must not pose as one
		}
		p := t.certificates[name]
		if p != nil && who != nil && p != who {
			return nil, ErrCredential
		}
		if p != nil {
			who = p
		}
	}
	if who == nil {
		return nil, ErrCredential
	}
	return who, nil
}

// Still returns an error if the caller's credential has been revoked, has expired or has lost rights since the call
// began, or if a namespace that the caller entered has been deleted. Streams call it for every message, so that
// revoking a key ends them. It is cheap while the principals file is unchanged.
func (c *Caller) Still() error {
	if err := c.stillVisiting(); err != nil {
		return err
	}
	if c.from == nil {
		return nil
	}
	if c.token != nil {
		return c.stillToken()
	}
	if c.stored {
		return c.stillStored()
	}
	if c.from.isRevoked(c.presented.key) {
		return ErrCredential
	}
	t, now := c.from.now.Load(), time.Now()
	if t == c.checked.Load() && !t.expired(&c.presented, now) {
		return nil
	}
	who, err := t.authenticate(&c.presented, now)
	if err != nil {
		return err
	}
	narrowed := who.Roles&c.Roles != c.Roles || who.HidesPayloads() != c.HidesPayloads()
	if who.Name != c.Name || who.Namespace != c.Home() || narrowed {
		return fmt.Errorf("%w: the caller's rights have changed", ErrCredential)
	}
	c.checked.Store(t)
	return nil
}

func (t *table) expired(c *credential, now time.Time) bool {
	if c.certificate != nil {
		return now.After(c.certificate.NotAfter)
	}
	k := t.keys[c.key]
	return !k.expires.IsZero() && !now.Before(k.expires)
}

// May returns ErrRole unless the caller has at least one of the roles. It also refuses most changes to a suspended
// namespace.
func (c *Caller) May(roles Roles) error {
	if err := c.hasRole(roles); err != nil {
		return err
	}
	return c.checkSuspended(roles)
}

func (c *Caller) hasRole(roles Roles) error {
	if c.Roles&roles != 0 {
		return nil
	}
	// Where both kinds of role may make a call, a role of the platform alone does not reach into a namespace.
	if inside := roles & readRoles; inside != 0 && roles&Platform != 0 {
		return fmt.Errorf("%w: this needs %s for what a namespace contains, and %s for the rest", ErrRole, inside,
			roles&^inside)
	}
	return fmt.Errorf("%w: this needs %s", ErrRole, roles)
}

type callerKey struct{}

// With returns a context that carries the caller.
func With(ctx context.Context, c *Caller) context.Context {
	return context.WithValue(ctx, callerKey{}, c)
}

// From returns the caller of a call. Every call that reaches a service has a caller, so From panics if the context has
// none: such a bug must not be treated as any principal.
func From(ctx context.Context) *Caller {
	c, ok := Find(ctx)
	if !ok {
		panic("access: a call without a caller")
	}
	return c
}

// Find returns the caller for code that also runs outside calls.
func Find(ctx context.Context) (*Caller, bool) {
	c, ok := ctx.Value(callerKey{}).(*Caller)
	return c, ok
}
