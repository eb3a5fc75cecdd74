package access

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/sealane/sealane/test/support/testfile"
)

// All mistakes in a file of principals are reported at once, each with its principal. A value given in place of a hash
// is never quoted.
func TestFileOfPrincipals(t *testing.T) {
	k := NewKey()
	good := "- {name: a, roles: [reader], keys: [{id: \"" + k.ID + "\", sha256: " + k.SHA256 + "}]}\n"
	if _, err := parse([]byte("principals:\n"+good), ""); err != nil {
		t.Fatal(err)
	}
	for text, want := range map[string]string{
		"": "nobody could call", "principals: []": "nobody could call", "principals:\n" + good + good: "stands twice",
		"principals: [{name: a b, roles: [reader]}]":                                                                 "name must be",
		"principals: [{name: local, roles: [reader]}]":                                                               "name must be",
		"principals: [{name: a}]":                                                                                    "at least one of submitter, reader",
		"principals: [{name: a, roles: [king]}]":                                                                     `"king" is none of`,
		"principals: [{name: a, namespace: _a, roles: [reader]}]":                                                    "namespace must have",
		"principals: [{name: !env NAME}]":                                                                            "has a YAML tag",
		"principals: [{name: a, roles: slk_0123456789abcdef_0123456789abcdef}]":                                      `"slk_…" is none of`,
		"principals: [{name: a, role: reader}]":                                                                      "principals[0].role is not a known field",
		"principals: [{name: a, roles: [reader], keys: [{id: x, sha256: y}]}]":                                       "keys[0].id must be the 10 hex digits",
		"principals: [{name: a, roles: [reader], certificates: [\"CN=\"]}]":                                          "a name is empty",
		"principals: [{name: a, roles: [reader], certificates: [x]}, {name: b, roles: [reader], certificates: [x]}]": `"x" stands twice`,
		strings.Replace("principals:\n"+good, k.SHA256, k.Text, 1):                                                   "never the key",
		strings.Replace("principals:\n"+good, k.ID, k.Text, 1):                                                       "keys[0].id",
	} {
		_, err := parse([]byte(text), "")
		if !errors.Is(err, ErrFile) || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), k.Text[20:40]) {
			t.Errorf("%s\n%v, want %q", text, err, want)
		}
	}
	if _, err := parse([]byte("principals: [{name: a b, roles: [king], namespace: _a}]"), ""); strings.Count(err.Error(), ErrFile.Error()) != 3 {
		t.Errorf("not all at once: %v", err)
	}
}

// A key works until it expires, and its expiry ends the calls that began with it.
func TestExpiry(t *testing.T) {
	k, path := NewKey(), filepath.Join(t.TempDir(), "auth.yaml")
	write := func(expires string) {
		t.Helper()
		text := "principals: [{name: a, roles: [reader], keys: [{id: \"" + k.ID + "\", sha256: " + k.SHA256 + ", expires: " + expires + "}]}]"
		testfile.Write(t, path, text)
	}
	write("2999-01-01T00:00:00Z")
	callers, err := Load(path)
	if err != nil {
		t.Fatal(err)
	}
	c, err := callers.Caller([]string{"bearer " + k.Text}, nil)
	if err != nil || c.Name != "a" || c.Namespace != "default" || c.Still() != nil {
		t.Fatalf("%+v, %v", c, err)
	}
	write("2001-01-01")
	if changed, err := callers.Refresh(); !changed || err != nil {
		t.Fatal(changed, err)
	}
	if err := c.Still(); !errors.Is(err, ErrCredential) {
		t.Errorf("a call under way: %v", err)
	}
	if _, err := callers.Caller([]string{"Bearer " + k.Text}, nil); !errors.Is(err, ErrCredential) {
		t.Errorf("a new call: %v", err)
	}
}

// A certificate identifies at most one principal, and none after it has expired.
func TestCertificateNames(t *testing.T) {
	table, err := parse([]byte(`principals: [{name: a, roles: [reader], certificates: ["CN=a", a.example]}, {name: b, roles: [reader], certificates: [b.example]}]`), "")
	if err != nil {
		t.Fatal(err)
	}
	now := time.Now()
	cert := func(name string, dns ...string) *x509.Certificate {
		return &x509.Certificate{Subject: pkix.Name{CommonName: name}, DNSNames: dns, NotAfter: now.Add(time.Hour)}
	}
	old := cert("a")
	old.NotAfter = now.Add(-time.Second)
	for _, c := range []struct {
		cert *x509.Certificate
		want string
	}{
		{cert("a"), "a"}, {cert("a", "a.example"), "a"}, {cert("x", "b.example"), "b"}, {cert("a", "b.example"), ""}, {cert("a.example"), ""}, {cert("x", "CN=a"), ""},
		{cert(""), ""}, {old, ""},
	} {
		who, err := table.authenticateCertificate(c.cert, now)
		if (err == nil) != (c.want != "") || who != nil && who.Name != c.want {
			t.Errorf("%s %v: %v, %v", c.cert.Subject, c.cert.DNSNames, who, err)
		}
	}
}

// From panics if the context has no caller.
func TestNoCaller(t *testing.T) {
	defer func() {
		if recover() == nil {
			t.Error("a context without a caller passed for somebody")
		}
	}()
	From(t.Context())
}
