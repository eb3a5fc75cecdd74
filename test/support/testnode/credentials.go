package testnode

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"strings"

	"github.com/sealane/sealane/internal/base/access"
	"github.com/sealane/sealane/internal/base/durable"
	"github.com/sealane/sealane/internal/base/secret"
	"github.com/sealane/sealane/internal/trust"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/test/support/testcert"
)

// Principal is an entry of a file of principals. Its roles are separated by commas.
type Principal struct{ Name, Namespace, Roles string }

// Admin has every role.
var Admin = Principal{"admin", "default", strings.Join(access.RoleNames(), ",")}

// Credentials is a directory with a node's certificate, keys and principals, and what a client needs to call that node.
// The files have the names that `sealane init` gives them.
type Credentials struct {
	trust.Dir
	Authority *testcert.Certificate // nil in a cluster from init, which has its own
	Roots     *x509.CertPool        // what clients trust; it is not updated with the files
	Keys      map[string]access.Key // by principal
	t         *T
}

// PrincipalsFile is the file that SetPrincipals writes.
const PrincipalsFile = "auth.yaml"

// NewCredentials returns the files of a node whose certificate is from a new authority.
func (t *T) NewCredentials(principals ...Principal) *Credentials {
	t.Helper()
	c := t.emptyCredentials()
	c.Authority = testcert.SelfSigned("test", testcert.Authority)
	c.Roots = c.Authority.Pool()
	c.Write(trust.TrustedFile, c.Authority.PEM)
	c.Write(trust.ClusterKeysFile, []byte(secret.NewKey()))
	c.Install(c.Authority.Issue("node"))
	c.SetPrincipals(principals...)
	return c
}

func (t *T) emptyCredentials() *Credentials {
	return &Credentials{Dir: trust.Dir(t.TempDir()), Roots: x509.NewCertPool(), Keys: map[string]access.Key{}, t: t}
}

// Copy returns the same files in another directory, so that a test can change them for one node.
func (c *Credentials) Copy() *Credentials {
	c.t.Helper()
	copied := *c
	copied.Dir = trust.Dir(c.t.TempDir())
	files, err := os.ReadDir(string(c.Dir))
	c.t.Must(err)
	for _, file := range files {
		copied.Write(file.Name(), c.Read(file.Name()))
	}
	return &copied
}

// Configure turns on TLS and authentication. It leaves out the cluster key, which a node need not have.
func (c *Credentials) Configure(cfg *server.Config) {
	cfg.TLSCert = c.Path(trust.CertificateFile)
	cfg.TLSKey = c.Path(trust.TLSKeyFile)
	cfg.TLSCA = c.Path(trust.TrustedFile)
	cfg.AuthConfig = c.Path(PrincipalsFile)
}

// Write replaces a file at once, and returns its path.
func (c *Credentials) Write(name string, contents []byte) string {
	c.t.Helper()
	c.t.Must(durable.WriteFile(c.Path(name), contents, 0o600))
	return c.Path(name)
}

// Read returns the contents of a file.
func (c *Credentials) Read(name string) []byte {
	c.t.Helper()
	contents, err := os.ReadFile(c.Path(name))
	c.t.Must(err)
	return contents
}

// Install replaces the node's certificate and its key.
func (c *Credentials) Install(own *testcert.Certificate) {
	c.t.Helper()
	c.Write(trust.TLSKeyFile, own.KeyPEM)
	c.Write(trust.CertificateFile, own.PEM)
}

// SetPrincipals replaces the file of principals. Each is known by its entry in Keys, which is generated if there is
// none, and by a certificate with its name.
func (c *Credentials) SetPrincipals(principals ...Principal) {
	c.t.Helper()
	const entry = "- {name: %s, namespace: %s, roles: [%s], keys: [{id: %q, sha256: %q}], certificates: [CN=%[1]s]}\n"
	text := []byte("principals:\n")
	for _, p := range principals {
		if _, known := c.Keys[p.Name]; !known {
			c.Keys[p.Name] = access.NewKey()
		}
		namespace := cmp.Or(p.Namespace, "default")
		text = fmt.Appendf(text, entry, p.Name, namespace, p.Roles, c.Keys[p.Name].ID, c.Keys[p.Name].SHA256)
	}
	c.Write(PrincipalsFile, text)
}

// AddPrincipals appends YAML to the file of principals: further entries of its list, or its issuers.
func (c *Credentials) AddPrincipals(format string, args ...any) {
	c.t.Helper()
	c.Write(PrincipalsFile, fmt.Appendf(c.Read(PrincipalsFile), format+"\n", args...))
}

// TLS returns the settings of a client that shows no certificate.
func (c *Credentials) TLS() *tls.Config { return &tls.Config{RootCAs: c.Roots} }

// WithClusterKey returns a setting that gives nodes one new cluster key, so that they can store secrets.
func (t *T) WithClusterKey() func(*server.Config) {
	t.Helper()
	file, err := secret.EnsureKeyFile(t.TempDir())
	t.Must(err)
	return func(cfg *server.Config) { cfg.ClusterKey = file }
}
