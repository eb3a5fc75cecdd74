package redact

import (
	"net/url"
	"strings"
	"testing"
)

func TestURLs(t *testing.T) {
	for _, c := range []struct{ url, response, tokens, words string }{
		{"/webhooks", "Cannot POST /webhooks: webhooks are off", "", "Cannot POST [redacted]: webhooks are off"},
		{"/json", "want application/json", "", ""},
		{"/in?format=json", "want json", "", ""},
		{"/hooks/marmalades", "no /hooks/marmalades", "", "no [redacted]"},
		{"/services/T01/aB3dE5fG", `{"path":"\/services\/T01\/aB3dE5fG"}`, `{"path":"[redacted]"}`, ""},
		{"/services/T01/aB3dE5fG", "services: no token aB3dE5fG", "services: no token [redacted]", ""},
		{"/in/a%20B3dE5fG", "next=%2Fin%2Fa%2520B3dE5fG", "next=[redacted]", ""},
		{"/in?v=2&sig=a%2FB+3dE", "v 2 has no a/B 3dE", "v 2 has no [redacted]", ""},
	} {
		want := c.response
		for level, changed := range []string{c.tokens, c.words} {
			if changed != "" {
				want = changed
			}
			var p Patterns
			p.AddURL("https://example.com"+c.url, level == 1)
			if got := Text(c.response, 100, false, p); got != want {
				t.Errorf("%s at level %d: got %q, want %q", c.url, level, got, want)
			}
		}
	}
}

func TestPlainHeaders(t *testing.T) {
	var p Patterns
	p.AddPlainHeader("Content-Type", "application/vnd.api+json", Words)
	p.AddPlainHeader("X-Tenant", "acme", Words)
	p.AddPlainHeader("X-AuthToken", "Token aB3dE5fG", Tokens)
	const want = "acme sent application/vnd.api+json with [redacted]"
	if got := Text("acme sent application/vnd.api+json with aB3dE5fG", 100, false, p); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

// FuzzURL checks that a token is redacted when a receiver echoes the path and the query around it.
func FuzzURL(f *testing.F) {
	const token = "T0KEN9xZ"
	f.Add("hooks/", "?a=b")
	f.Add("?token=", "&b=%")
	f.Fuzz(func(t *testing.T, before, after string) {
		path := "/" + before + token + after
		var p Patterns
		p.AddURL("https://example.com"+path, Tokens)
		for _, echo := range []string{path, url.QueryEscape(path)} {
			if got := Text(echo, len(echo), false, p); strings.Contains(got, token) {
				t.Errorf("%q is shown as %q", echo, got)
			}
		}
	})
}
