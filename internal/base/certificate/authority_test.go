package certificate

import (
	"crypto/tls"
	"crypto/x509"
	"testing"
	"time"

	"github.com/sealane/sealane/test/support/testcheck"
)

var must = testcheck.NoError

func TestAuthoritySignsForOnePurpose(t *testing.T) {
	a, err := NewAuthority("test")
	must(t, err)
	node, err := a.Node("n1", "n1.example", "192.0.2.1")
	must(t, err)
	caller, err := a.Client("ada")
	must(t, err)
	pairs := map[string]Pair{"n1": node, "ada": caller}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(a.PEM)

	const server, client = x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth
	for name, c := range map[string]struct {
		holder string
		use    x509.ExtKeyUsage
		host   string
		after  time.Duration
		valid  bool
	}{
		"node by name":         {holder: "n1", use: server, host: "n1.example", valid: true},
		"node by address":      {holder: "n1", use: server, host: "192.0.2.1", valid: true},
		"node by another name": {holder: "n1", use: server, host: "n2.example"},
		"node as a client":     {holder: "n1", use: client, valid: true},
		"caller as a client":   {holder: "ada", use: client, valid: true},
		"caller as a server":   {holder: "ada", use: server},
		"slow clock":           {holder: "n1", use: server, after: -59 * time.Minute, valid: true},
		"last hour":            {holder: "n1", use: server, after: DevLifetime - time.Hour, valid: true},
		"expired":              {holder: "n1", use: server, after: DevLifetime + time.Hour},
	} {
		t.Run(name, func(t *testing.T) {
			loaded, err := tls.X509KeyPair(pairs[c.holder].Cert, pairs[c.holder].Key)
			must(t, err)
			if got := loaded.Leaf.Subject.CommonName; got != c.holder {
				t.Errorf("the common name is %q, want %q", got, c.holder)
			}
			chains, err := loaded.Leaf.Verify(x509.VerifyOptions{
				Roots:       roots,
				DNSName:     c.host,
				KeyUsages:   []x509.ExtKeyUsage{c.use},
				CurrentTime: time.Now().Add(c.after),
			})
			if (err == nil) != c.valid {
				t.Fatalf("got %v, want valid: %t", err, c.valid)
			}
			if c.valid && !chains[0][1].MaxPathLenZero {
				t.Error("the CA may sign further CAs")
			}
		})
	}
}
