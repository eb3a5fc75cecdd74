// Package testcert makes the certificates of tests: authorities, self-signed identities, and certificates that are
// wrong on purpose. It uses only the standard library, so that the tests of every layer may import it.
//
// Its functions panic if a certificate cannot be made, which only a mistake in the test causes.
package testcert

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"
)

// Lifetime is how long a certificate is valid without the option Valid.
const Lifetime = 365 * 24 * time.Hour

// Certificate is a certificate with its key.
type Certificate struct {
	TLS    tls.Certificate
	PEM    []byte
	KeyPEM []byte
}

// Option changes a certificate before it is signed. Without options, a certificate is valid for servers and clients at
// localhost and 127.0.0.1.
type Option func(*x509.Certificate)

// Authority lets a certificate sign others.
func Authority(c *x509.Certificate) {
	c.IsCA = true
	c.BasicConstraintsValid = true
	c.KeyUsage |= x509.KeyUsageCertSign
}

// Hosts replaces the names and addresses.
func Hosts(hosts ...string) Option {
	return func(c *x509.Certificate) {
		c.DNSNames = nil
		c.IPAddresses = nil
		for _, host := range hosts {
			if ip := net.ParseIP(host); ip != nil {
				c.IPAddresses = append(c.IPAddresses, ip)
			} else {
				c.DNSNames = append(c.DNSNames, host)
			}
		}
	}
}

// Valid sets the beginning and the end, as distances from now.
func Valid(from, to time.Duration) Option {
	return func(c *x509.Certificate) {
		c.NotBefore = time.Now().Add(from)
		c.NotAfter = time.Now().Add(to)
	}
}

// ClientOnly keeps servers, and so nodes, from using a certificate.
func ClientOnly(c *x509.Certificate) { c.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth} }

// ServerOnly keeps clients, and so nodes, from using a certificate.
func ServerOnly(c *x509.Certificate) { c.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth} }

// SelfSigned returns a certificate that is signed with its own key.
func SelfSigned(name string, options ...Option) *Certificate { return sign(nil, name, options) }

// Issue returns a certificate that is signed by an authority.
func (c *Certificate) Issue(name string, options ...Option) *Certificate {
	return sign(c, name, options)
}

func sign(issuer *Certificate, name string, options []Option) *Certificate {
	template := &x509.Certificate{
		Subject:     pkix.Name{CommonName: name},
		KeyUsage:    x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
	defaults := []Option{Hosts("localhost", "127.0.0.1"), Valid(-time.Hour, Lifetime)}
	for _, option := range append(defaults, options...) {
		option(template)
	}
	key := must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	signer := tls.Certificate{Leaf: template, PrivateKey: key}
	if issuer != nil {
		signer = issuer.TLS
	}
	der := must(x509.CreateCertificate(rand.Reader, template, signer.Leaf, key.Public(), signer.PrivateKey))
	c := &Certificate{
		PEM:    pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}),
		KeyPEM: pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: must(x509.MarshalPKCS8PrivateKey(key))}),
	}
	c.TLS = must(tls.X509KeyPair(c.PEM, c.KeyPEM))
	return c
}

// Pool returns a new pool that trusts the certificate alone.
func (c *Certificate) Pool() *x509.CertPool {
	pool := x509.NewCertPool()
	pool.AddCert(c.TLS.Leaf)
	return pool
}

// Files writes the certificate and its key into a temporary directory, and returns their paths.
func (c *Certificate) Files(t testing.TB) (cert, key string) {
	t.Helper()
	dir := t.TempDir()
	cert, key = filepath.Join(dir, "cert.pem"), filepath.Join(dir, "key.pem")
	for path, contents := range map[string][]byte{cert: c.PEM, key: c.KeyPEM} {
		if err := os.WriteFile(path, contents, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return cert, key
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}
