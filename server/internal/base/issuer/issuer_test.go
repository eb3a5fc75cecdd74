package issuer

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/sealane/sealane/internal/testfile"
	"github.com/sealane/sealane/internal/testissuer"
)

// fetched returns a provider after one fetch from a server, in whose answers $self stands for its own address.
func fetched(t *testing.T, answers map[string]string) (*Provider, error) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		if r.Method == http.MethodPost {
			w.WriteHeader(http.StatusBadRequest)
		}
		fmt.Fprint(w, strings.ReplaceAll(answers[r.URL.Path], "$self", "http://"+r.Host))
	}))
	t.Cleanup(server.Close)
	p := NewProvider(Source{URL: server.URL})
	return p, p.renew(context.Background(), slog.New(slog.DiscardHandler), nil)
}

const discovery = "/.well-known/openid-configuration"

func TestWrongAnswersOfAProvider(t *testing.T) {
	const right = `{"issuer": "$self", "jwks_uri": "$self/keys"}`
	for want, answers := range map[string]map[string]string{
		"did not match":         {discovery: `{"issuer": "$self/", "jwks_uri": "$self/keys"}`},
		"which is not https":    {discovery: `{"issuer": "$self", "jwks_uri": "http://keys.invalid/"}`},
		"too large":             {discovery: right, "/keys": strings.Repeat(" ", 2<<20)},
		"not a JSON Web Key":    {discovery: right, "/keys": "<html>"},
		"no public key for sig": {discovery: right, "/keys": `{"keys": [{"kty": "oct", "k": "c2VjcmV0"}, {"kty": "new"}]}`},
	} {
		if _, err := fetched(t, answers); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
}

func TestSignInDistrustsTheProvider(t *testing.T) {
	p, err := fetched(t, map[string]string{
		discovery: `{"issuer": "$self", "jwks_uri": "$self/keys", "token_endpoint": "$self/token",
			"authorization_endpoint": "javascript:alert(1)//"}`,
		"/keys":  string(testissuer.New("").KeySet()),
		"/token": `{"error": "invalid_grant", "error_description": "refresh-secret of client-secret is unknown"}`,
	})
	if err != nil {
		t.Fatal(err)
	}
	c := &Client{ID: "c", SecretFile: filepath.Join(t.TempDir(), "secret")}
	testfile.Write(t, c.SecretFile, "\ufeffclient-secret\r\n")
	if _, err := p.PageURL(c, Visit{}); !errors.Is(err, ErrRefused) {
		t.Errorf("a script as the page: %v", err)
	}
	_, _, err = p.Redeem(t.Context(), c, url.Values{"grant_type": {"refresh_token"}, "refresh_token": {"refresh-secret"}})
	if !errors.Is(err, ErrRefused) || !strings.Contains(err.Error(), "invalid_grant: *** of *** is unknown") {
		t.Errorf("a refusal that quotes the secrets: %v", err)
	}
}

// No changed token is valid, and no claim or pointer makes the match panic.
func FuzzToken(f *testing.F) {
	signer := testissuer.New("https://id.example.com")
	keys, err := parseKeys(signer.KeySet())
	if err != nil {
		f.Fatal(err)
	}
	trusted := &Trusted{Provider: NewProvider(Source{URL: signer.URL}), Audiences: []string{testissuer.Audience}}
	trusted.known.Store(&published{keys: keys})
	good := signer.Token(time.Hour, testissuer.Claims{"a": []any{map[string]int{"b/": 1}}})
	parsed, err := Parse(good)
	if err != nil {
		f.Fatal(err)
	}
	_, known, err := trusted.Verify(parsed, false)
	if err != nil || known.Text("/a/0/b~1") != "1" {
		f.Fatal(known, err)
	}
	f.Add(good, "/a/0/b~1")
	f.Fuzz(func(t *testing.T, text, claim string) {
		if value := known.Text(claim); value != "" && !known.Match(map[string]string{claim: value}) {
			t.Errorf("%q does not match its own value", claim)
		}
		parsed, err := Parse(text)
		if err != nil {
			return
		}
		if token, _, err := trusted.Verify(parsed, false); err == nil && token.Subject != "user-1" {
			t.Errorf("accepted %q", text)
		}
	})
}
