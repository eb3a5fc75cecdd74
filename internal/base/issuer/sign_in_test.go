package issuer

import (
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"path/filepath"
	"slices"
	"testing"

	"github.com/sealane/sealane/test/support/testfile"
)

// literalProvider compares the Basic header with its secret without unescaping it. It answers with the error that the
// request names as its grant or token.
type literalProvider struct {
	secret   string
	requests chan string // the path of each, and where it had the secret
}

func (p literalProvider) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "application/json")
	if r.Method == http.MethodGet {
		fmt.Fprintf(w, `{"keys": [], "issuer": "%s", "jwks_uri": "%[1]s/keys", "token_endpoint": "%[1]s/token",
			"revocation_endpoint": "%[1]s/revoke"}`, "http://"+r.Host)
		return
	}
	place, secret := "form", r.FormValue("client_secret")
	if _, password, ok := r.BasicAuth(); ok {
		place, secret = "header", password
	}
	p.requests <- r.URL.Path + " " + place
	switch asked := r.FormValue("code") + r.FormValue("token"); {
	case secret != p.secret:
		http.Error(w, "Unauthorized", http.StatusUnauthorized)
	case asked == "good":
		fmt.Fprint(w, `{"access_token": "a", "id_token": "i"}`)
	default:
		w.WriteHeader(http.StatusBadRequest)
		fmt.Fprintf(w, `{"error": %q}`, asked)
	}
}

func TestWhereTheSecretGoes(t *testing.T) {
	const plain, escaped = "secret", "se+cr/et"
	for _, c := range []struct {
		name, secret string
		steps        []string // codes to redeem, or tokens to revoke
		revoke       bool
		want         error
		requests     []string
	}{
		{"the header works", plain, []string{"good"}, false, nil, []string{"/token header"}},
		{"a code is presented once", plain, []string{"invalid_grant"}, false, ErrRefused, []string{"/token header"}},
		{"a device is polled once", plain, []string{"authorization_pending"}, false, ErrPending, []string{"/token header"}},
		{"the form is remembered", escaped, []string{"good", "good"}, false, nil,
			[]string{"/token header", "/token form", "/token form"}},
		{"a revocation", escaped, []string{"good"}, true, nil, []string{"/revoke header", "/revoke form"}},
		{"a token that has ended", plain, []string{"invalid_token"}, true, nil, []string{"/revoke header"}},
		{"a refused revocation", plain, []string{"invalid_request"}, true, ErrRefused, []string{"/revoke header"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			provider := literalProvider{c.secret, make(chan string, 10)}
			server := httptest.NewServer(provider)
			defer server.Close()
			p := NewProvider(Source{URL: server.URL})
			err := p.renew(t.Context(), slog.New(slog.DiscardHandler), nil)
			if err != nil {
				t.Fatal(err)
			}
			client := &Client{ID: "c", SecretFile: filepath.Join(t.TempDir(), "secret")}
			testfile.Write(t, client.SecretFile, c.secret)
			for _, step := range c.steps {
				if c.revoke {
					_, err = p.Revoke(t.Context(), client, step)
				} else {
					_, _, err = p.Redeem(t.Context(), client, url.Values{"code": {step}})
				}
				if !errors.Is(err, c.want) {
					t.Errorf("%v, want %v", err, c.want)
				}
			}
			var requests []string
			for len(provider.requests) > 0 {
				requests = append(requests, <-provider.requests)
			}
			if !slices.Equal(requests, c.requests) {
				t.Errorf("the provider got %q, want %q", requests, c.requests)
			}
		})
	}
}
