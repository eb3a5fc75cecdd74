package conceal

import "testing"

const signingSecret = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw"

func TestWhatIsShown(t *testing.T) {
	for _, c := range []struct {
		show       func(string) string
		text, want string
	}{
		{Text, `is "` + signingSecret + `", want a name`, `is "whsec_…", want a name`},
		{Text, "5s password:hunter2", "5s password:…"},
		{Text, "must be whsec_ and base64", "must be whsec_ and base64"},
		{Text, "the password: see the vault", "the password: see the vault"},
		{Text, `"db:postgres://relay:a/b@c@db:5432/shop" has no =`, `"db:postgres://relay:…@db:5432/shop" has no =`},
		{Text, "https://hooks.example:8443/to/ann@example.com", "https://hooks.example:8443/to/ann@example.com"},
		{Text, "open -----BEGIN PRIVATE KEY-----\nMIGH\n-----END PRIVATE KEY-----: no", "open -----BEGIN PRIVATE KEY-----…: no"},
		{Key, "max_atempts", "max_atempts"},
		{Key, "Content Type", "Content Type"},
		{Key, "password:hunter2", "password…"},
		{Key, "password=hunter2", "password…"},
		{Key, "Bearer hunter2", "Bearer…"},
		{Key, signingSecret, "whsec_…"},
		{Variable, "BILLING_WEBHOOK_SECRET_2", "BILLING_WEBHOOK_SECRET_2"},
		{Variable, "SEALANE_SECRET_CUS_0123456789ABCDEFGH__A", "SEALANE_SECRET_CUS_0123456789ABCDEFGH__A"},
		{Variable, "hunter2", Hidden},
		{Variable, "D41D8CD98F00B204E9800998ECF8427E", Hidden},
		{Variable, signingSecret, Hidden},
	} {
		if got := c.show(c.text); got != c.want {
			t.Errorf("%q is shown as %q, want %q", c.text, got, c.want)
		}
	}
}
