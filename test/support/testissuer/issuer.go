// Package testissuer is an identity provider for tests that need tokens but no sign-in. It signs whatever a test asks
// for, and publishes its keys by discovery.
package testissuer

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/json"
	"maps"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-jose/go-jose/v4"
)

// Audience is the audience of a token, unless a test sets another.
const Audience = "sealane"

// Claims are the claims of a token. A nil value removes the claim.
type Claims map[string]any

// Issuer has one or more keys, and signs with the newest.
type Issuer struct {
	URL      string
	Down     atomic.Bool  // every request gets a 503
	KeysDown atomic.Bool  // only the requests for the keys get a 503
	Fetches  atomic.Int64 // requests for the keys

	mu   sync.Mutex
	keys []jose.JSONWebKey
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// New returns an issuer with one key.
func New(url string) *Issuer {
	i := &Issuer{URL: url}
	i.Rotate()
	return i
}

// Rotate adds a key.
func (i *Issuer) Rotate() {
	i.mu.Lock()
	defer i.mu.Unlock()
	key := must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	i.keys = append(i.keys, jose.JSONWebKey{Key: key, KeyID: rand.Text(), Use: "sig"})
}

// Withdraw removes all keys but the newest.
func (i *Issuer) Withdraw() {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.keys = i.keys[len(i.keys)-1:]
}

// WithdrawAll removes every key. Nothing can be signed until the next Rotate.
func (i *Issuer) WithdrawAll() {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.keys = nil
}

// Key returns the newest key.
func (i *Issuer) Key() jose.JSONWebKey {
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.keys[len(i.keys)-1]
}

// KeySet returns the public keys as a JSON Web Key Set.
func (i *Issuer) KeySet() []byte {
	i.mu.Lock()
	defer i.mu.Unlock()
	set := jose.JSONWebKeySet{Keys: []jose.JSONWebKey{}}
	for _, key := range i.keys {
		set.Keys = append(set.Keys, key.Public())
	}
	return must(json.Marshal(set))
}

// Payload returns the claims of a token that is valid for some time, with the given claims on top.
func (i *Issuer) Payload(life time.Duration, claims Claims) []byte {
	now := time.Now()
	all := Claims{"iss": i.URL, "aud": Audience, "sub": "user-1", "iat": now.Unix(), "exp": now.Add(life).Unix()}
	maps.Copy(all, claims)
	maps.DeleteFunc(all, func(_ string, value any) bool { return value == nil })
	return must(json.Marshal(all))
}

// Token signs a Payload with the newest key.
func (i *Issuer) Token(life time.Duration, claims Claims) string {
	return Sign(jose.SigningKey{Algorithm: jose.ES256, Key: i.Key()}, nil, i.Payload(life, claims))
}

// Sign makes a token of any payload with any key.
func Sign(key jose.SigningKey, options *jose.SignerOptions, payload []byte) string {
	return must(must(must(jose.NewSigner(key, options)).Sign(payload)).CompactSerialize())
}

func (i *Issuer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "application/json")
	switch {
	case i.Down.Load(), i.KeysDown.Load() && r.URL.Path == "/keys":
		w.WriteHeader(http.StatusServiceUnavailable)
	case r.URL.Path == "/token": // the test passes the response that it wants as the code or refresh token
		answer := r.FormValue("code") + r.FormValue("refresh_token")
		if strings.HasSuffix(answer, "_client") {
			w.WriteHeader(http.StatusUnauthorized)
			_ = json.NewEncoder(w).Encode(map[string]string{"error": answer})
			return
		}
		tokens := map[string]string{"access_token": "a", "id_token": answer, "refresh_token": "next"}
		if answer == "no ID token" {
			delete(tokens, "id_token")
		}
		_ = json.NewEncoder(w).Encode(tokens)
	case r.URL.Path == "/keys":
		i.Fetches.Add(1)
		_, _ = w.Write(i.KeySet())
	default:
		_ = json.NewEncoder(w).Encode(map[string]string{
			"issuer":                 i.URL,
			"jwks_uri":               i.URL + "/keys",
			"authorization_endpoint": i.URL + "/page",
			"token_endpoint":         i.URL + "/token",
		})
	}
}
