package certificate

import (
	"bytes"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sealane/sealane/internal/trust"
	"github.com/sealane/sealane/test/support/testcert"
	"github.com/sealane/sealane/test/support/testfile"
)

const day = 24 * time.Hour

// certDir is a directory with a node's files.
type certDir struct {
	t         *testing.T
	paths     Paths
	authority *Authority
}

func newCertDir(t *testing.T) *certDir {
	t.Helper()
	dir := t.TempDir()
	h := &certDir{t: t, authority: mustAuthority(t), paths: Paths{
		Cert: filepath.Join(dir, "pem"), Key: filepath.Join(dir, "key"), CA: filepath.Join(dir, "ca"), Host: "n1.example.com",
	}}
	testfile.Write(h.t, h.paths.CA, h.authority.PEM)
	return h
}

func mustAuthority(t *testing.T) *Authority {
	t.Helper()
	a, err := NewAuthority("test")
	must(t, err)
	return a
}

// node writes a certificate signed by an authority to the files, with the test's modifications.
func (h *certDir) node(a *Authority, change func(*x509.Certificate)) Pair {
	h.t.Helper()
	c := trust.NodeTemplate("node", []string{h.paths.Host}, DevLifetime, time.Now())
	if change != nil {
		change(c)
	}
	p, err := a.sign(c)
	must(h.t, err)
	testfile.Write(h.t, h.paths.Cert, p.Cert)
	testfile.Write(h.t, h.paths.Key, p.Key)
	return p
}

func (h *certDir) load() *Files {
	h.t.Helper()
	f, err := Load(h.paths)
	must(h.t, err)
	return f
}

// shown is the certificate that new connections get.
func (f *Files) shown() []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: f.now.Load().own.Certificate[0]})
}

// Other nodes would refuse each of these certificates. None is loaded, the error lasts, and the next valid one is
// loaded.
func TestRefreshRefuses(t *testing.T) {
	for name, c := range map[string]struct {
		change   func(*x509.Certificate)
		stranger bool
		want     string
	}{
		"expired":       {change: func(c *x509.Certificate) { c.NotAfter = time.Now().Add(-time.Minute) }, want: "ran out at"},
		"not yet valid": {change: func(c *x509.Certificate) { c.NotBefore = time.Now().Add(time.Hour) }, want: "is not valid before"},
		"foreign":       {stranger: true, want: "tls-ca"},
		"of a client":   {change: func(c *x509.Certificate) { c.ExtKeyUsage = c.ExtKeyUsage[1:] }, want: "for servers and for clients"},
		"of a server":   {change: func(c *x509.Certificate) { c.ExtKeyUsage = c.ExtKeyUsage[:1] }, want: "for servers and for clients"},
		"of another":    {change: func(c *x509.Certificate) { c.DNSNames = []string{"n2.example.com"} }, want: "peer-addr"},
	} {
		t.Run(name, func(t *testing.T) {
			h := newCertDir(t)
			good := h.node(h.authority, nil)
			f := h.load()
			by := h.authority
			if c.stranger {
				by = mustAuthority(t)
			}
			h.node(by, c.change)
			if changed, err := f.Refresh(); changed || !errors.Is(err, ErrFiles) || !strings.Contains(err.Error(), c.want) {
				t.Errorf("%v %v, want %q", changed, err, c.want)
			}
			if changed, err := f.Refresh(); changed || !errors.Is(err, ErrFiles) {
				t.Errorf("the second time: %v %v", changed, err)
			}
			if !bytes.Equal(f.shown(), good.Cert) {
				t.Error("another certificate is shown")
			}
			next := h.node(h.authority, nil)
			if changed, err := f.Refresh(); !changed || err != nil || !bytes.Equal(f.shown(), next.Cert) {
				t.Errorf("a good one afterwards: %v %v", changed, err)
			}
		})
	}
}

// The authority of the certificate in use cannot be removed. A certificate that is not valid yet is loaded once it is,
// without another change to the files.
func TestRefreshLater(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newCertDir(t)
		h.node(h.authority, nil)
		f := h.load()
		next := mustAuthority(t)
		testfile.Write(h.t, h.paths.CA, next.PEM)
		if changed, err := f.Refresh(); changed || err == nil {
			t.Errorf("without its authority: %v %v", changed, err)
		}
		early := h.node(next, func(c *x509.Certificate) { c.NotBefore = time.Now().Add(time.Hour) })
		if changed, err := f.Refresh(); changed || err == nil {
			t.Errorf("too early: %v %v", changed, err)
		}
		for range 59 {
			time.Sleep(time.Minute)
			if changed, err := f.Refresh(); changed || err == nil {
				t.Fatalf("still too early: %v %v", changed, err)
			}
		}
		time.Sleep(time.Minute)
		if changed, err := f.Refresh(); !changed || err != nil || !bytes.Equal(f.shown(), early.Cert) {
			t.Errorf("in time: %v %v", changed, err)
		}
	})
}

// A node starts with an expired certificate and loads its replacement. A certificate from another authority is a
// configuration error.
func TestLoad(t *testing.T) {
	h := newCertDir(t)
	h.node(h.authority, func(c *x509.Certificate) { c.NotAfter = time.Now().Add(-time.Minute) })
	f := h.load()
	if _, to := f.Span(); !to.Before(time.Now()) {
		t.Errorf("it ends at %s", to)
	}
	next := h.node(h.authority, nil)
	if changed, err := f.Refresh(); !changed || err != nil || !bytes.Equal(f.shown(), next.Cert) {
		t.Errorf("%v %v", changed, err)
	}
	h.node(mustAuthority(t), nil)
	if _, err := Load(h.paths); !errors.Is(err, ErrFiles) {
		t.Errorf("of another authority: %v", err)
	}
}

// The reported expiry is the earliest of the leaf, the intermediates and the root.
func TestSpan(t *testing.T) {
	h := newCertDir(t)
	root := testcert.SelfSigned("root", testcert.Authority)
	between := root.Issue("between", testcert.Authority, testcert.Valid(-time.Hour, 30*day))
	node := between.Issue("node", testcert.Hosts(h.paths.Host))
	testfile.Write(h.t, h.paths.Cert, slices.Concat(node.PEM, between.PEM))
	testfile.Write(h.t, h.paths.Key, node.KeyPEM)
	testfile.Write(h.t, h.paths.CA, root.PEM)
	want := between.TLS.Leaf.NotAfter
	if _, to := h.load().Span(); !to.Equal(want) {
		t.Errorf("it ends at %s, want that of the authority between, %s", to, want)
	}
}

// Warnings start three weeks before expiry and repeat daily, then hourly once expired. For a one-day certificate they
// start in its last quarter.
func TestNotices(t *testing.T) {
	from := time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)
	told := func(life time.Duration) (first time.Duration, before, after int) {
		n := Notices{}
		for at := time.Duration(0); at < life+day; at += time.Minute {
			if !n.Due(from.Add(at), from, from.Add(life)) {
				continue
			}
			if first == 0 {
				first = life - at
			}
			if at <= life {
				before++
			} else {
				after++
			}
		}
		return first, before, after
	}
	if first, before, after := told(365 * day); first != 21*day || before != 22 || after != 24 {
		t.Errorf("a year: first %s before, %d and %d times", first, before, after)
	}
	if first, before, after := told(day); first != 6*time.Hour || before != 1 || after != 24 {
		t.Errorf("a day: first %s before, %d and %d times", first, before, after)
	}
}
