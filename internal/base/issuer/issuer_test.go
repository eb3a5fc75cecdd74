package issuer

import (
	"bytes"
	"context"
	"crypto/rsa"
	"encoding/base64"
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

	"github.com/sealane/sealane/test/support/testfile"
	"github.com/sealane/sealane/test/support/testissuer"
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
		"did not match":      {discovery: `{"issuer": "$self/", "jwks_uri": "$self/keys"}`},
		"which is not https": {discovery: `{"issuer": "$self", "jwks_uri": "http://keys.invalid/"}`},
		"too large":          {discovery: right, "/keys": strings.Repeat(" ", 2<<20)},
		"not a JSON Web Key": {discovery: right, "/keys": "<html>"},
		`"keys" is missing`:  {discovery: right, "/keys": `{"error": "maintenance"}`},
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

func TestKeysThatCannotVerifyAreAProblem(t *testing.T) {
	p, err := fetched(t, map[string]string{
		discovery: `{"issuer": "$self", "jwks_uri": "$self/keys"}`,
		"/keys":   `{"keys": [{"kty": "oct", "k": "c2VjcmV0"}, {"kty": "new"}]}`,
	})
	if problem := (&Trusted{Provider: p}).Problem(); err != nil || !strings.Contains(problem, "no public key") {
		t.Errorf("%v, and the problem %q", err, problem)
	}
}

func TestUnreadableKeyIsNamed(t *testing.T) {
	p, err := fetched(t, map[string]string{
		discovery: `{"issuer": "$self", "jwks_uri": "$self/keys"}`,
		"/keys":   `{"keys": [{"kty": "RSA", "n": "!", "e": "AQAB"}]}`,
	})
	if problem := (&Trusted{Provider: p}).Problem(); err != nil || !strings.Contains(problem, "key 1 cannot be read") {
		t.Errorf("%v, and the problem %q", err, problem)
	}
}

func TestKeysAsProvidersWriteThem(t *testing.T) {
	modulus := bytes.Repeat([]byte{0xfb}, 256)
	for name, members := range map[string]string{
		"padded":     fmt.Sprintf(`"n": %q`, base64.URLEncoding.EncodeToString(modulus)),
		"base64":     fmt.Sprintf(`"n": %q`, base64.StdEncoding.EncodeToString(modulus)),
		"x5t in hex": fmt.Sprintf(`"n": %q, "x5t": "%X"`, base64.RawURLEncoding.EncodeToString(modulus), modulus[:20]),
	} {
		set := &published{document: []byte(`{"keys": [{"kty": "RSA", "e": "AQAB", ` + members + `}]}`)}
		if err := set.parseKeys(); err != nil || len(set.keys) != 1 {
			t.Fatalf("%s: %d keys, %v %s", name, len(set.keys), err, set.unreadable)
		}
		if got := set.keys[0].Key.(*rsa.PublicKey).N.Bytes(); !bytes.Equal(got, modulus) {
			t.Errorf("%s: the modulus is %x", name, got)
		}
	}
}

func TestGoogleIssuerWithoutItsScheme(t *testing.T) {
	for url, accepted := range map[string]bool{"https://accounts.google.com": true, "https://id.example.com": false} {
		signer := testissuer.New(strings.TrimPrefix(url, "https://"))
		keys := &published{document: signer.KeySet()}
		err := keys.parseKeys()
		if err != nil {
			t.Fatal(err)
		}
		trusted := &Trusted{Provider: NewProvider(Source{URL: url}), Audiences: []string{testissuer.Audience}}
		trusted.known.Store(keys)
		parsed, err := Parse(signer.Token(time.Hour, nil))
		if err != nil {
			t.Fatal(err)
		}
		if _, _, err := trusted.Verify(parsed, false); (err == nil) != accepted {
			t.Errorf("%s: %v", url, err)
		}
	}
}

func TestLetterCaseOfClaims(t *testing.T) {
	for _, c := range []struct {
		claim, value, rule string
		matches            bool
	}{
		{"email", "Ann.Lee@Example.com", "ann.lee@example.com", true},
		{"email", "ann@corp", "ANN@CORP", true},
		{"email", "Ünal@example.com", "ünal@example.com", true},
		{"preferred_username", "Ann.Lee@example.com", "ann.lee@example.com", true},
		{"email", "\u212aim@example.com", "kim@example.com", false},
		{"email", "adm\u0131n@example.com", "admin@example.com", false},
		{"sub", "Ann@example.com", "ann@example.com", false},
		{"groups", "SRE", "sre", false},
		{"job_workflow_ref", "o/r/deploy.yml@refs/tags/V1.beta", "o/r/deploy.yml@refs/tags/v1.beta", false},
	} {
		claims := Claims{c.claim: c.value, "email_verified": true}
		for _, name := range []string{c.claim, "/" + c.claim} {
			if got := claims.Match(map[string]string{name: c.rule}); got != c.matches {
				t.Errorf("%s: the rule %q for %q gives %t", name, c.rule, c.value, got)
			}
		}
	}
}

// No changed token is valid, and no claim or pointer makes the match panic.
func FuzzToken(f *testing.F) {
	signer := testissuer.New("https://id.example.com")
	keys := &published{document: signer.KeySet()}
	err := keys.parseKeys()
	if err != nil {
		f.Fatal(err)
	}
	trusted := &Trusted{Provider: NewProvider(Source{URL: signer.URL}), Audiences: []string{testissuer.Audience}}
	trusted.known.Store(keys)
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
