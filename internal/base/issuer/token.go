package issuer

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/json" // unlike encoding/json, it tells "sub" from "SUB" and refuses a repeated claim
	"github.com/go-jose/go-jose/v4/jwt"
)

// ErrToken is wrapped by every reason to refuse a token.
var ErrToken = errors.New("issuer: the token is not valid")

var errSignature = refusal("no key of its issuer verifies its signature")

func refusal(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrToken, fmt.Sprintf(format, args...))
}

const (
	// MaxTokenBytes bounds a token.
	MaxTokenBytes = 16 << 10
	// Leeway is how far the clocks of a provider and a node may differ.
	Leeway = time.Minute
)

// algorithms are all asymmetric. With a symmetric one, anybody could sign with the provider's public key.
var algorithms = []jose.SignatureAlgorithm{
	jose.RS256, jose.RS384, jose.RS512,
	jose.PS256, jose.PS384, jose.PS512,
	jose.ES256, jose.ES384, jose.ES512,
	jose.EdDSA,
}

// Trusted is an issuer as the principals file describes it.
type Trusted struct {
	*Provider
	Name      string
	Audiences []string
	// Console and CLI are the clients through which people sign in. Both are nil for an issuer of workloads.
	Console, CLI *Client
}

// Problem says what keeps the issuer from working fully on this node, or returns "".
func (t *Trusted) Problem() string {
	if err := t.lastProblem(); err != nil {
		effect := "no token of it is accepted"
		if t.known.Load() != nil {
			effect = "the keys fetched earlier stay in use"
		}
		return fmt.Sprintf("the keys of the issuer %s cannot be fetched, so %s: %.400s", t.Name, effect, err)
	}
	if t.hasNoKey() {
		return fmt.Sprintf("the issuer %s publishes no public key for signatures, so its tokens are refused%s",
			t.Name, t.known.Load().unreadable)
	}
	for _, c := range []*Client{t.Console, t.CLI} {
		if err := c.problem(); err != nil {
			return fmt.Sprintf("nobody can sign in with the issuer %s: %s", t.Name, err)
		}
	}
	return ""
}

// Unverified is a token whose form is valid. Nothing in it can be believed yet.
type Unverified struct {
	signed   *jose.JSONWebSignature
	standard jwt.Claims
}

// IsToken reports whether a text has the three parts of a token. No API key has them.
func IsToken(text string) bool { return strings.Count(text, ".") == 2 }

// Parse reads a token.
func Parse(text string) (*Unverified, error) {
	if len(text) > MaxTokenBytes {
		return nil, refusal("it has %d bytes, the limit is %d", len(text), MaxTokenBytes)
	}
	// The library's errors are left out, because they may quote the token.
	signed, err := jose.ParseSignedCompact(text, algorithms)
	if err != nil {
		return nil, refusal("it is not a JSON Web Token with an asymmetric signature")
	}
	u := &Unverified{signed: signed}
	if json.Unmarshal(signed.UnsafePayloadWithoutVerification(), &u.standard) != nil {
		return nil, refusal("its standard claims cannot be read")
	}
	// Google documents both spellings of its issuer. Like go-oidc, we allow that for no other provider.
	if u.standard.Issuer == "accounts.google.com" {
		u.standard.Issuer = "https://accounts.google.com"
	}
	return u, nil
}

// Issuer returns the issuer that the token claims to have.
func (u *Unverified) Issuer() string { return u.standard.Issuer }

// Token is what must be known of a verified token to tell whether it is still valid.
type Token struct {
	Subject string
	Expires time.Time

	provider *Provider
	keys     *published
}

// Current reports whether the token is valid without being verified again.
func (t *Token) Current(now time.Time) bool {
	return !now.After(t.Expires.Add(Leeway)) && t.provider.known.Load() == t.keys
}

// Verify checks a token. If fetch is set and no known key verifies the token, it waits for the provider's newest keys.
func (t *Trusted) Verify(u *Unverified, fetch bool) (Token, Claims, error) {
	known := t.known.Load()
	payload, err := known.verify(u.signed)
	if err != nil && fetch {
		if err := t.await(); err != nil {
			return Token{}, nil, err
		}
		known = t.known.Load()
		payload, err = known.verify(u.signed)
	}
	if err != nil {
		return Token{}, nil, err
	}
	if err := t.checkClaims(&u.standard, time.Now()); err != nil {
		return Token{}, nil, err
	}
	var claims Claims
	decoder := json.NewDecoder(bytes.NewReader(payload))
	decoder.SetNumberType(json.UnmarshalJSONNumber) // an ID may have more digits than a float holds
	if decoder.Decode(&claims) != nil {
		return Token{}, nil, refusal("its claims cannot be read")
	}
	token := Token{Subject: u.standard.Subject, Expires: u.standard.Expiry.Time(), provider: t.Provider, keys: known}
	return token, claims, nil
}

// verify returns the payload of a token that one of the keys has signed. k may be nil.
func (k *published) verify(signed *jose.JSONWebSignature) ([]byte, error) {
	if k == nil {
		return nil, errSignature
	}
	id := signed.Signatures[0].Header.KeyID
	for _, key := range k.keys {
		if id != "" && key.KeyID != "" && key.KeyID != id {
			continue
		}
		if payload, err := signed.Verify(key); err == nil {
			return payload, nil
		}
	}
	return nil, errSignature
}

// checkClaims checks the standard claims of a token whose signature is valid, so its errors can be specific.
func (t *Trusted) checkClaims(c *jwt.Claims, now time.Time) error {
	format := func(at time.Time) string { return at.UTC().Format(time.RFC3339) }
	switch {
	case c.Issuer != t.URL:
		return refusal("it is of another issuer")
	case !slices.ContainsFunc(t.Audiences, c.Audience.Contains):
		return refusal("its audience is %.200q, but the issuer %s accepts %s", strings.Join(c.Audience, ", "), t.Name,
			strings.Join(t.Audiences, ", "))
	case c.Subject == "":
		return refusal("it lacks the claim sub")
	case c.Expiry == nil:
		return refusal("it has no expiry")
	case now.After(c.Expiry.Time().Add(Leeway)):
		return refusal("it expired at %s, and the node's time is %s", format(c.Expiry.Time()), format(now))
	case c.NotBefore != nil && now.Add(Leeway).Before(c.NotBefore.Time()):
		return refusal("it is valid from %s, and the node's time is %s", format(c.NotBefore.Time()), format(now))
	}
	return nil
}
