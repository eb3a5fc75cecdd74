package node

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"github.com/sealane/sealane/internal/base/access"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/test/support/testcert"
	"github.com/sealane/sealane/test/support/testnode"
)

// secured is a node with TLS and authentication, and everything to call it with.
type secured struct {
	*server.Node
	*testnode.Credentials
	keys map[string]access.Key // by principal
}

// principal is one entry of the file of principals that a test writes.
type principal struct{ name, namespace, roles string }

// everyRole returns one principal per role in the default namespace, named after the role, and two with all roles:
// "all" in the default namespace and "foreign" in another.
func everyRole() []principal {
	all := strings.Join(access.RoleNames(), ", ")
	out := []principal{{"all", "default", all}, {"foreign", "elsewhere", all}}
	for _, role := range access.RoleNames() {
		out = append(out, principal{role, "default", role})
	}
	return out
}

func startSecured(t *testnode.T) *secured {
	t.Helper()
	return openSecured(t, t.Logger("node"))
}

func openSecured(t *testnode.T, log *slog.Logger, change ...func(*server.Config)) *secured {
	t.Helper()
	s := securedFiles(t)
	s.Node = openNode(t, log, append([]func(*server.Config){s.configure}, change...)...)
	return s
}

// securedFiles creates the files that secured nodes need, without starting a node.
func securedFiles(t *testnode.T) *secured {
	t.Helper()
	files := t.NewCredentials()
	s := &secured{Credentials: files, keys: files.Keys}
	s.principals(t, everyRole()...)
	return s
}

func (s *secured) configure(cfg *server.Config) { s.Configure(cfg) }

// principals rewrites the file. Existing keys stay, and new principals get random ones.
func (s *secured) principals(t *testnode.T, list ...principal) {
	t.Helper()
	var principals []testnode.Principal
	for _, p := range list {
		principals = append(principals, testnode.Principal{Name: p.name, Namespace: p.namespace, Roles: p.roles})
	}
	s.SetPrincipals(principals...)
}

// as returns the clients of a principal, authenticated by its key.
func (s *secured) as(t *testnode.T, name string) *bench {
	t.Helper()
	return s.showing(t, "Bearer "+s.keys[name].Text, nil)
}

// showing returns clients that present an Authorization header, a certificate, both or neither.
func (s *secured) showing(t *testnode.T, authorization string, own *testcert.Certificate) *bench {
	t.Helper()
	config := &tls.Config{RootCAs: s.Roots, ServerName: "localhost"}
	if own != nil {
		config.Certificates = []tls.Certificate{own.TLS}
	}
	shown := header(authorization)
	transport := t.Transport()
	transport.TLSClientConfig = config
	transport.ForceAttemptHTTP2 = true
	return newBench(t, s.Node, "https://", &authorized{transport, authorization},
		grpc.WithTransportCredentials(credentials.NewTLS(config.Clone())), grpc.WithPerRPCCredentials(shown))
}

// dialTLS makes a connection that trusts the test's authority and offers HTTP/2.
func (s *secured) dialTLS(t *testnode.T, address string) (net.Conn, error) {
	raw, err := t.Dial(t.Context(), address)
	t.Must(err)
	conn := tls.Client(raw, &tls.Config{RootCAs: s.Roots, ServerName: "localhost", NextProtos: []string{"h2"}})
	if err := conn.Handshake(); err != nil {
		return nil, errors.Join(err, raw.Close())
	}
	return conn, nil
}

type header string

func (h header) GetRequestMetadata(context.Context, ...string) (map[string]string, error) {
	if h == "" {
		return nil, nil
	}
	return map[string]string{"authorization": string(h)}, nil
}

func (header) RequireTransportSecurity() bool { return true }

// authorized adds the header to every request that has none.
type authorized struct {
	*http.Transport
	header string
}

func (a *authorized) RoundTrip(r *http.Request) (*http.Response, error) {
	if a.header != "" && r.Header.Get("Authorization") == "" {
		r = r.Clone(r.Context())
		r.Header.Set("Authorization", a.header)
	}
	return a.Transport.RoundTrip(r)
}
