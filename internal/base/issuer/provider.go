package issuer

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"github.com/go-jose/go-jose/v4"
	"golang.org/x/oauth2"

	"github.com/sealane/sealane/internal/base/files"
	"github.com/sealane/sealane/internal/base/wait"
	"github.com/sealane/sealane/internal/input"
)

// ErrUnavailable means that the node could not ask the provider. The same call may work later, or on another node.
var ErrUnavailable = errors.New("issuer: the identity provider is not available")

const (
	// renewEvery bounds how long a key stays trusted after its provider has withdrawn it.
	renewEvery = 5 * time.Minute
	// retryEvery is the interval after a failed fetch, and between two reads of a file of keys.
	retryEvery = 10 * time.Second
	// fetchPause is the least time between two fetches. Anybody can cause one, with a token that no key verifies.
	fetchPause = 2 * time.Second
	// awaitFor bounds how long a call waits for a fetch.
	awaitFor = 5 * time.Second
	maxKeys  = 100
)

// Source says where the keys of a provider come from. A token has no influence on that.
type Source struct {
	URL      string // as in the claim iss
	KeysFile string // replaces discovery
	KeysURL  string // replaces discovery
	CAFile   string // replaces the system's certificate authorities
	// TokenFile has the node's own token, for a provider that shows its keys only to its users, as Kubernetes does.
	TokenFile string
}

// Provider caches the keys and endpoints of one identity provider. A failed renewal leaves the cached values in place.
type Provider struct {
	Source

	known    atomic.Pointer[published] // nil until a fetch has succeeded
	wanted   chan struct{}             // asks for a fetch; capacity 1
	requests chan struct{}             // one item for each request of a sign-in that is under way

	mu      sync.Mutex
	fetched chan struct{} // closed at the end of the next fetch that begins
	problem error         // of the last fetch
	triedAt time.Time     // when that fetch ended
}

// published is the result of a fetch. It is replaced only when it changes, so equal pointers mean equal keys.
type published struct {
	document   []byte
	keys       []jose.JSONWebKey
	unreadable string // a clause on the first key that could not be read, or empty
	endpoints
	dial Dial // by which the provider was reached
}

// endpoints are the addresses that a sign-in needs.
type endpoints struct {
	oauth2.Endpoint
	revocationURL string // empty if the provider offers none
}

// NewProvider returns a provider that knows no keys until Run fetches them.
func NewProvider(s Source) *Provider {
	return &Provider{
		Source:   s,
		wanted:   make(chan struct{}, 1),
		requests: make(chan struct{}, maxRequests),
		fetched:  make(chan struct{}),
	}
}

// Run fetches and renews the keys until the context ends.
func (p *Provider) Run(ctx context.Context, log *slog.Logger, dial Dial) {
	for {
		interval := renewEvery
		if err := p.renew(ctx, log, dial); err != nil || p.KeysFile != "" || p.hasNoKey() {
			interval = retryEvery
		}
		if wait.Pause(ctx, fetchPause) != nil || !wait.Idle(ctx, p.wanted, interval-fetchPause) {
			return
		}
	}
}

func (p *Provider) renew(ctx context.Context, log *slog.Logger, dial Dial) error {
	p.mu.Lock()
	done, before := p.fetched, p.problem
	p.fetched = make(chan struct{})
	p.mu.Unlock()
	defer close(done)

	now, err := p.fetch(ctx, dial)
	old := p.known.Load()
	if err == nil && (old == nil || !bytes.Equal(old.document, now.document) || old.endpoints != now.endpoints) {
		p.known.Store(now)
	}
	switch {
	case err != nil && before == nil && ctx.Err() == nil:
		log.Warn("the keys of an issuer cannot be fetched", "issuer", p.URL, "error", fmt.Sprintf("%.400s", err))
	case err == nil && before != nil:
		log.Info("the keys of an issuer were fetched again", "issuer", p.URL)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.problem = err
	p.triedAt = time.Now()
	return err
}

func (p *Provider) lastProblem() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.problem
}

// hasNoKey reports whether the provider has withdrawn all its keys.
func (p *Provider) hasNoKey() bool {
	known := p.known.Load()
	return known != nil && len(known.keys) == 0
}

// isUp reports whether the provider answers. It asks again unless the last fetch was a moment ago.
func (p *Provider) isUp() bool {
	p.mu.Lock()
	recent := time.Since(p.triedAt) < fetchPause
	p.mu.Unlock()
	if recent {
		return p.lastProblem() == nil
	}
	return p.await() == nil
}

// await asks for a fetch, and waits for one that begins after the call. Its error does not say why the fetch failed,
// because the caller is not authenticated.
func (p *Provider) await() error {
	p.mu.Lock()
	done := p.fetched
	p.mu.Unlock()
	wait.Signal(p.wanted)
	select {
	case <-done:
		if p.lastProblem() == nil {
			return nil
		}
	case <-time.After(awaitFor):
	}
	return fmt.Errorf("%w: its keys cannot be fetched; `sealane cluster status` says why", ErrUnavailable)
}

func (p *Provider) fetch(ctx context.Context, dial Dial) (now *published, err error) {
	now = &published{dial: dial}
	if p.KeysFile != "" {
		now.document, err = files.Read(p.KeysFile)
	} else {
		now.document, now.endpoints, err = p.download(ctx, dial)
	}
	if err != nil {
		return nil, err
	}
	return now, now.parseKeys()
}

// download returns the document of the provider's keys, and the endpoints that discovery names.
func (p *Provider) download(ctx context.Context, dial Dial) (keys []byte, at endpoints, err error) {
	client, err := p.httpClient(dial, p.TokenFile)
	if err != nil {
		return nil, at, err
	}
	if p.KeysURL != "" {
		keys, err = get(ctx, client, p.KeysURL)
		return keys, at, err
	}
	found, err := oidc.NewProvider(oidc.ClientContext(ctx, client), p.URL)
	if err != nil {
		return nil, at, err
	}
	var config struct {
		KeysURL       string   `json:"jwks_uri"`
		RevocationURL string   `json:"revocation_endpoint"`
		AuthMethods   []string `json:"token_endpoint_auth_methods_supported"`
	}
	if err := found.Claims(&config); err != nil {
		return nil, at, err
	}
	at = endpoints{found.Endpoint(), config.RevocationURL}
	at.AuthStyle = oauth2.AuthStyleInParams
	if len(config.AuthMethods) == 0 || slices.Contains(config.AuthMethods, "client_secret_basic") {
		at.AuthStyle = oauth2.AuthStyleInHeader
	}
	keys, err = get(ctx, client, config.KeysURL)
	return keys, at, err
}

func get(ctx context.Context, client *http.Client, url string) ([]byte, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, err
	}
	response, err := client.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s answered with status %d", url, response.StatusCode)
	}
	return io.ReadAll(response.Body)
}

// parseKeys reads the public signing keys of the document, a JSON Web Key Set. It skips all other keys, so that a key
// of a new kind does not hide the rest. A set without such a key is valid: it withdraws all earlier ones.
func (p *published) parseKeys() error {
	var set struct {
		Keys []json.RawMessage `json:"keys"`
	}
	if err := json.Unmarshal(input.Decode(p.document), &set); err != nil {
		return fmt.Errorf("the keys are not a JSON Web Key Set: %w", err)
	}
	if set.Keys == nil {
		return errors.New(`the keys are not a JSON Web Key Set: the list "keys" is missing`)
	}
	if len(set.Keys) > maxKeys {
		return fmt.Errorf("there are %d keys, the limit is %d", len(set.Keys), maxKeys)
	}
	for i, text := range set.Keys {
		key, err := parseKey(text)
		if err != nil {
			p.unreadable = cmp.Or(p.unreadable, fmt.Sprintf("; key %d cannot be read: %.200s", i+1, err))
		} else if key.IsPublic() && key.Use != "enc" {
			p.keys = append(p.keys, key)
		}
	}
	return nil
}

var toBase64URL = strings.NewReplacer("=", "", "+", "-", "/", "_")

// parseKey reads one key, also if its numbers are in ordinary base64, as some providers write them. It ignores the
// key's certificate and thumbprints, which verify no token and are often malformed.
func parseKey(text []byte) (key jose.JSONWebKey, err error) {
	var members map[string]any
	if err := json.Unmarshal(text, &members); err != nil {
		return key, err
	}
	maps.DeleteFunc(members, func(name string, _ any) bool { return strings.HasPrefix(name, "x5") })
	for _, name := range []string{"n", "e", "x", "y"} {
		if number, ok := members[name].(string); ok {
			members[name] = toBase64URL.Replace(number)
		}
	}
	text, _ = json.Marshal(members) // it has just been decoded
	err = key.UnmarshalJSON(text)
	return key, err
}
