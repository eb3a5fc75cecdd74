package oauth

import (
	"context"
	"net/http"
	"net/url"
	"sync/atomic"
	"time"

	"golang.org/x/oauth2/clientcredentials"

	"github.com/sealane/sealane/internal/delivery"
	"github.com/sealane/sealane/internal/delivery/egress"
	"github.com/sealane/sealane/internal/secrecy/redact"
)

// recentSuccess is how long after a token's last 2xx a 403 is attributed to the message rather than to the token.
const recentSuccess = 10 * time.Second

// Token is an access token.
type Token struct {
	Value    string
	Header   string // the value of Authorization
	RenewAt  time.Time
	Hidden   redact.Patterns
	workedAt atomic.Int64 // Unix seconds of the last 2xx
}

// Cache holds one access token that all its users share, because providers limit how many tokens they issue. A nil
// Cache stands for a target without OAuth2, and returns nil tokens.
type Cache struct {
	now       func() time.Time
	current   atomic.Pointer[Token]
	failure   atomic.Pointer[delivery.ConnectError] // the error of the most recent failed fetch
	fetchLock chan struct{}                         // held during a fetch; guards grant
	grant     grant
}

// NewCache returns an empty cache for a token endpoint. The caller must have validated the settings.
func NewCache(tokenURL, clientID string, scopes []string, params map[string]string, now func() time.Time) *Cache {
	config := clientcredentials.Config{
		TokenURL:       tokenURL,
		ClientID:       clientID,
		Scopes:         scopes,
		EndpointParams: url.Values{},
	}
	for name, value := range params {
		config.EndpointParams.Set(name, value)
	}
	return &Cache{now: now, fetchLock: make(chan struct{}, 1), grant: grant{config: config}}
}

// Usable returns the cached token, and false if there is none or it is due for renewal. It does not block.
func (c *Cache) Usable(now time.Time) (*Token, bool) {
	if c == nil {
		return nil, true
	}
	t := c.current.Load()
	return t, t != nil && now.Before(t.RenewAt)
}

// Get returns a usable token, and fetches one if necessary. Only then does it call prepare, for the transport and the
// client secret. Callers that wait for the same fetch share its result.
func (c *Cache) Get(ctx context.Context, prepare func() (_ http.RoundTripper, secret string, _ error)) (*Token, error) {
	if c == nil {
		return nil, nil
	}
	if have, ok := c.Usable(c.now()); ok {
		return have, nil
	}
	earlier := c.failure.Load()
	select {
	case c.fetchLock <- struct{}{}:
		defer func() { <-c.fetchLock }()
	case <-ctx.Done():
		return nil, failure(egress.DialError(ctx.Err()))
	}
	if have, ok := c.Usable(c.now()); ok {
		return have, nil
	}
	// A fetch failed while this caller waited for the lock. Share its error instead of asking again, unless that fetch
	// was merely cancelled by its own caller.
	if f := c.failure.Load(); f != earlier && f.Class != egress.ClassCancelled {
		return nil, f
	}
	transport, secret, err := prepare()
	if err != nil {
		return nil, err
	}
	value, useFor, f := c.grant.fetch(ctx, transport, secret)
	if f != nil {
		c.failure.Store(f)
		return nil, f
	}
	fresh := &Token{Value: value, Header: "Bearer " + value, RenewAt: c.now().Add(useFor)}
	fresh.Hidden.Add(value)
	c.current.Store(fresh)
	return fresh, nil
}

// Observe records the HTTP status of a request that used a token. A 401 discards the token, unless it has already been
// replaced. A 403 does so too if the token has had no recent success, because only a new token can carry a role that
// was granted in the meantime.
func (c *Cache) Observe(used *Token, status int) {
	if used == nil {
		return
	}
	now := c.now()
	unproven := now.Sub(time.Unix(used.workedAt.Load(), 0)) > recentSuccess
	switch {
	case status/100 == 2:
		used.workedAt.Store(now.Unix())
	case status == http.StatusUnauthorized, status == http.StatusForbidden && unproven:
		c.current.CompareAndSwap(used, nil)
	}
}

// Discard drops the token after a broker has refused it.
func (c *Cache) Discard() {
	if c != nil {
		c.current.Store(nil)
	}
}
