package webhook

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sealane/sealane/delivery"
	"github.com/sealane/sealane/delivery/internal/egress"
	"github.com/sealane/sealane/delivery/internal/redact"
	"golang.org/x/net/http/httpguts"
	"golang.org/x/oauth2"
	"golang.org/x/oauth2/clientcredentials"
)

// OAuth2 describes the client credentials grant.
type OAuth2 struct {
	TokenURL     string
	ClientID     string
	ClientSecret SecretRef
	Scopes       []string
	Params       map[string]string // further form fields, such as audience
}

const (
	// tokenMargin is how long before its expiry a token is replaced, so that it outlasts admission and the request.
	tokenMargin = 30 * time.Second
	// defaultTokenLife is for a token that states no expiry.
	defaultTokenLife = time.Hour
	maxTokenBytes    = 16 << 10
)

type token struct {
	header  string // the value of Authorization
	renewAt time.Time
	hidden  redact.Patterns
}

// tokenCache holds the token that all targets with the same settings share.
type tokenCache struct {
	key     string
	users   int // guarded by tokenCaches.mu
	current atomic.Pointer[token]
	failure atomic.Pointer[delivery.ConnectError] // the latest
	turn    chan struct{}                         // held during a fetch; guards config
	config  clientcredentials.Config              // remembers how the endpoint wants the secret
}

// tokenCaches lets the lanes and versions of a destination use one token: providers limit how many they issue.
type tokenCaches struct {
	mu    sync.Mutex
	byKey map[string]*tokenCache
}

func (all *tokenCaches) acquire(s *Spec) *tokenCache {
	o := s.OAuth2
	// A reference includes its namespace, so tenants never share a token.
	key := fmt.Sprintf("%#v", []any{*o, s.URL, s.TLSPin, s.CA, s.ClientCert, s.ClientKey})
	all.mu.Lock()
	defer all.mu.Unlock()
	c := all.byKey[key]
	if c == nil {
		u, _ := checkURL(o.TokenURL) // Open has checked it
		c = &tokenCache{key: key, turn: make(chan struct{}, 1), config: clientcredentials.Config{
			TokenURL: u.String(), ClientID: o.ClientID, Scopes: o.Scopes, EndpointParams: url.Values{},
		}}
		for name, value := range o.Params {
			c.config.EndpointParams.Set(name, value)
		}
		all.byKey[key] = c
	}
	c.users++
	return c
}

func (all *tokenCaches) release(c *tokenCache) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if c.users--; c.users == 0 {
		delete(all.byKey, c.key)
	}
}

// usable does not block. Without OAuth2 (a nil cache) it returns nil and true.
func (c *tokenCache) usable(now time.Time) (*token, bool) {
	if c == nil {
		return nil, true
	}
	t := c.current.Load()
	return t, t != nil && now.Before(t.renewAt)
}

// observe discards a token that got a 401, unless it has been replaced already.
func (c *tokenCache) observe(used *token, status int) {
	if used != nil && status == http.StatusUnauthorized {
		c.current.CompareAndSwap(used, nil)
	}
}

// token returns a usable token, or nil without OAuth2. Callers that wait for one fetch share its result.
func (t *Target) token(ctx context.Context, s *secrets) (*token, error) {
	c := t.tokens
	if have, ok := c.usable(t.a.opt.Now()); ok {
		return have, nil
	}
	earlier := c.failure.Load()
	select {
	case c.turn <- struct{}{}:
		defer func() { <-c.turn }()
	case <-ctx.Done():
		return nil, tokenError(egress.DialError(ctx.Err()))
	}
	if have, ok := c.usable(t.a.opt.Now()); ok {
		return have, nil
	}
	if f := c.failure.Load(); f != earlier && f.Class != ClassCancelled {
		return nil, f
	}
	fresh, f := t.fetchToken(ctx, s)
	if f != nil {
		c.failure.Store(f)
		return nil, f
	}
	c.current.Store(fresh)
	return fresh, nil
}

func (t *Target) fetchToken(ctx context.Context, s *secrets) (*token, *delivery.ConnectError) {
	ctx, cancel := context.WithTimeout(ctx, sideTimeout)
	defer cancel()
	client := &http.Client{
		Transport:     &sideTransport{t: t, secrets: s, identify: true},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	t.tokens.config.ClientSecret = s.clientSecret
	got, err := t.tokens.config.Token(context.WithValue(ctx, oauth2.HTTPClient, client))
	if err != nil {
		return nil, tokenError(err)
	}
	if len(got.AccessToken) > maxTokenBytes || !httpguts.ValidHeaderFieldValue(got.AccessToken) {
		return nil, egress.Failure(ClassToken, "token endpoint: the token does not fit in a header", nil)
	}
	life := defaultTokenLife
	if !got.Expiry.IsZero() {
		life = max(time.Until(got.Expiry), time.Second) // the library reads the real clock
	}
	fresh := &token{header: "Bearer " + got.AccessToken, renewAt: t.a.opt.Now().Add(life - min(tokenMargin, life/2))}
	fresh.hidden.Add(got.AccessToken)
	return fresh, nil
}

// tokenErrorCodes are those of RFC 6749 and RFC 8707. Nothing else of a response is quoted: it may hold a secret.
var tokenErrorCodes = []string{
	"invalid_request", "invalid_client", "invalid_grant", "unauthorized_client", "unsupported_grant_type",
	"invalid_scope", "invalid_target", "access_denied", "server_error", "temporarily_unavailable",
}

func tokenError(err error) *delivery.ConnectError {
	if f, ok := errors.AsType[*delivery.ConnectError](err); ok {
		return egress.During("token endpoint", ClassToken, f)
	}
	detail := "the response holds no access token"
	if refused, ok := errors.AsType[*oauth2.RetrieveError](err); ok {
		detail = fmt.Sprint("status ", refused.Response.StatusCode)
		if slices.Contains(tokenErrorCodes, refused.ErrorCode) {
			detail += ", " + refused.ErrorCode
		}
	}
	return egress.Failure(ClassToken, "token endpoint: "+detail, nil)
}
