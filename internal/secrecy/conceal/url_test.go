package conceal

import (
	"strings"
	"testing"
)

func TestURL(t *testing.T) {
	const host = "https://example.com:8443"
	for _, c := range []struct{ text, earlier, want string }{
		{"", "", ""},
		{"/", "", "/"},
		{"/v2/hooks/", "/v1/hooks/", "/v2/hooks/"},
		{"/api/2024-10/order_events.php", "", "/api/2024-10/order_events.php"},
		{"/seen/{webhook_id}", "", "/seen/{webhook_id}"},
		{"/services/T0123ABCD/B0123ABCD/aB3dE5fG7hI9", "", "/services/(hidden)/(hidden)/(hidden)"},
		{"/hooks/catch/1234567/b3x9k2q/", "", "/hooks/catch/(hidden)/(hidden)/"},
		{"/hooks/kqzvbxe", "", "/hooks/(hidden)"},
		{"/3f2a9c1e-77b0-4c1d-9e55-0a1b2c3d4e5f", "", "/(hidden)"},
		{"/correct-horse-battery-staple-again", "", "/(hidden)"},
		{"/bot123:secret/send", "", "/(hidden)/send"},
		{"/in?token=abc&debug", "", "/in?token=(hidden)&(hidden)"},
		{"/in?sig=one/two=three", "", "/in?sig=(hidden)"},
		{"/v2?a=1&token=two", "/v1?a=1&token=one", "/v2?a=(hidden)&token=(hidden, changed)"},
		{"/v2/T0KEN", "/v1/T0KEN", "/v2/(hidden)"},
		{"/v1/N3W", "/v1/T0KEN", "/v1/(hidden, changed)"},
	} {
		earlier := ""
		if c.earlier != "" {
			earlier = host + c.earlier
		}
		if got := URL(host+c.text, earlier); got != host+c.want {
			t.Errorf("%q after %q is shown as %q, want %q", c.text, c.earlier, got, host+c.want)
		}
	}
}

// FuzzURL checks that no URL shows a token that stands after its host, or its password.
func FuzzURL(f *testing.F) {
	const token = "T0KEN9x"
	f.Add("/hooks/", "?a=b")
	f.Add("?token=", "&b")
	f.Add("/a#", "=")
	f.Fuzz(func(t *testing.T, before, after string) {
		text := "https://user:" + token + "@example.com/" + before + token + after
		if got := URL(text, before); strings.Contains(got, token) {
			t.Errorf("%q is shown as %q", text, got)
		}
	})
}
