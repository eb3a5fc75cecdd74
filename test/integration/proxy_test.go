package integration

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/sealane/sealane/internal/testnode"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/server/access"
	"github.com/sealane/sealane/server/certificate"
)

// nginxRecipe returns the nginx configuration of a page under docs/reference.
func nginxRecipe(t *testnode.T, page string) string {
	text, err := os.ReadFile("../../docs/reference/" + page)
	t.Must(err)
	_, rest, _ := strings.Cut(string(text), "```nginx\n")
	recipe, _, _ := strings.Cut(rest, "```")
	return recipe
}

// startWithKey starts a node with authentication as sealane.internal, and returns it with an admin's key.
func startWithKey(t *testnode.T, plaintext bool, audit string) (n *server.Node, key, ca string) {
	write := func(content []byte) string {
		path := filepath.Join(t.TempDir(), "file")
		t.Must(os.WriteFile(path, content, 0o600))
		return path
	}
	authority, err := certificate.NewAuthority("test")
	t.Must(err)
	own, err := authority.Node("node", "sealane.internal", "127.0.0.1")
	t.Must(err)
	k, ca := access.NewKey(), write(authority.PEM)
	n = t.StartNode(func(cfg *server.Config) {
		cfg.TLSCert, cfg.TLSKey, cfg.TLSCA = write(own.Cert), write(own.Key), ca
		cfg.AuthConfig = write(fmt.Appendf(nil, "principals: [{name: a, roles: [admin], keys: [{id: %q, sha256: %q}]}]", k.ID, k.SHA256))
		cfg.APIPlaintext = plaintext
		cfg.AuditLog = audit
		cfg.Shards = 1
	})
	return n, k.Text, ca
}

func wantResponse(t *testnode.T, method, url string, header http.Header, code int, words string) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader("{}"))
	t.Must(err)
	req.Header = header
	resp, err := t.Transport().RoundTrip(req)
	t.Must(err)
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	t.Must(err)
	if resp.StatusCode != code || !strings.Contains(string(body), words) {
		t.Errorf("%s %s: %d %.300s, want %d with %q", method, url, resp.StatusCode, body, code, words)
	}
}

// Before 1.23.4, nginx speaks at most TLS 1.2 to an upstream server unless it is told otherwise.
func TestPortalBehindNginx(t *testing.T) {
	t.Parallel()
	s := testnode.OnSockets(t)
	n, _, ca := startWithKey(s, false, "")
	local := strings.NewReplacer("sealane.internal:7451", n.HTTPAddr(), "/etc/nginx/sealane-ca.pem", ca)
	proxy := "http://" + startNginx(t, "listen 127.0.0.1:{port}; proxy_ssl_name sealane.internal;"+local.Replace(nginxRecipe(s, "portal.md")))
	wantResponse(s, "GET", proxy+"/webhooks/", http.Header{}, http.StatusOK, "<script")
	wantResponse(s, "GET", proxy+"/webhooks/v1/portal", http.Header{}, http.StatusUnauthorized, "token of a portal link")
}

func TestPlaintextBehindNginx(t *testing.T) {
	t.Parallel()
	s := testnode.OnSockets(t)
	audit := filepath.Join(t.TempDir(), "audit.log")
	n, key, _ := startWithKey(s, true, audit)
	recipe := strings.ReplaceAll(nginxRecipe(s, "client-ports.md"), "127.0.0.1:7451", n.HTTPAddr())
	proxy := "http://" + startNginx(t, "listen 127.0.0.1:{port};"+recipe)
	from := func(origin string) http.Header {
		return http.Header{"Authorization": {"Bearer " + key}, "Origin": {origin}}
	}
	wantResponse(s, "GET", proxy+"/", http.Header{}, http.StatusOK, "<script")
	wantResponse(s, "PUT", proxy+"/v1/streams/s", http.Header{}, http.StatusUnauthorized, "CREDENTIAL_REQUIRED")
	wantResponse(s, "PUT", proxy+"/v1/streams/s", from(proxy), http.StatusOK, "")
	wantResponse(s, "PUT", proxy+"/v1/streams/s", from("https://example.com"), http.StatusForbidden, "CROSS_ORIGIN")

	s.Must(n.Close(t.Context()))
	lines, err := os.ReadFile(audit)
	s.Must(err)
	want := regexp.MustCompile(`"actor":"a".*"source":"127.0.0.1:\d+","claimed_forwarded_for":"127.0.0.1".*"stream/s"`)
	if !want.Match(lines) {
		t.Errorf("the audit log has\n%s", lines)
	}
}
