package integration

import (
	"context"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"google.golang.org/grpc"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/internal/trust"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/test/support/testapi"
	"github.com/sealane/sealane/test/support/testcert"
	"github.com/sealane/sealane/test/support/testnode"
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
	files := t.NewCredentials(testnode.Principal{Name: "a", Namespace: "default", Roles: "admin, submitter"})
	files.Install(files.Authority.Issue("node", testcert.Hosts("sealane.internal", "127.0.0.1")))
	n = t.StartNode(files.Configure, func(cfg *server.Config) {
		cfg.APIPlaintext = plaintext
		cfg.AuditLog = audit
		cfg.Shards = 1
	})
	return n, files.Keys["a"].Text, files.Path(trust.TrustedFile)
}

func wantResponse(t *testnode.T, method, url string, header []string, code int, words string) {
	t.Helper()
	wantResponseTo(t, method, url, "{}", header, code, words)
}

func wantResponseTo(t *testnode.T, method, url, request string, header []string, code int, words string) {
	t.Helper()
	rest := testapi.REST{URL: url, Client: &http.Client{Transport: t.Transport()}}
	got, err := rest.Do(t.Context(), method, "", strings.NewReader(request), header...)
	t.Must(err)
	if got.Status != code || !strings.Contains(string(got.Body), words) {
		t.Errorf("%s %s: %d %.300s, want %d with %q", method, url, got.Status, got.Body, code, words)
	}
}

// Before 1.23.4, nginx speaks at most TLS 1.2 to an upstream server unless it is told otherwise.
func TestPortalBehindNginx(t *testing.T) {
	t.Parallel()
	s := testnode.OnSockets(t)
	n, _, ca := startWithKey(s, false, "")
	local := strings.NewReplacer("sealane.internal:7451", n.HTTPAddr(), "/etc/nginx/sealane-ca.pem", ca)
	proxy := "http://" + startNginx(t, "listen 127.0.0.1:{port}; proxy_ssl_name sealane.internal;"+local.Replace(nginxRecipe(s, "portal.md")))
	wantResponse(s, "GET", proxy+"/webhooks/", nil, http.StatusOK, "<script")
	wantResponse(s, "GET", proxy+"/webhooks/v1/portal", nil, http.StatusUnauthorized, "token of a portal link")
}

func clientRecipe(t *testnode.T, n *server.Node) string {
	local := strings.NewReplacer("127.0.0.1:7450", n.GRPCAddr(), "127.0.0.1:7451", n.HTTPAddr())
	return local.Replace(nginxRecipe(t, "security.md"))
}

// With nginx's default limit, the client would have to give up its streaming call.
func TestGRPCBehindNginx(t *testing.T) {
	t.Parallel()
	s := testnode.OnSockets(t)
	n, key, _ := startWithKey(s, true, "")
	noBatches := grpc.WithUnaryInterceptor(func(
		ctx context.Context, method string, req, reply any, cc *grpc.ClientConn, next grpc.UnaryInvoker, o ...grpc.CallOption,
	) error {
		if method == sealanev1.StreamService_PublishBatch_FullMethodName {
			t.Error("the proxy has cut the streaming call")
		}
		return next(ctx, method, req, reply, cc, o...)
	})
	c := s.Client(startNginx(t, "listen 127.0.0.1:{port} http2;"+clientRecipe(s, n)), client.Options{
		Static: true, APIKey: key, AllowPlaintext: true, DialOptions: []grpc.DialOption{noBatches},
	})
	_, err := c.Streams().ApplyStream(t.Context(), &sealanev1.ApplyStreamRequest{Name: "s", Stream: &sealanev1.Stream{}})
	s.Must(err)
	_, err = c.PublishBatch(t.Context(), slices.Repeat([]client.Entry{{Stream: "s", Payload: make([]byte, 100_000)}}, 30))
	s.Must(err)
}

func TestPlaintextBehindNginx(t *testing.T) {
	t.Parallel()
	s := testnode.OnSockets(t)
	audit := filepath.Join(t.TempDir(), "audit.log")
	n, key, _ := startWithKey(s, true, audit)
	proxy := "http://" + startNginx(t, "listen 127.0.0.1:{port};"+clientRecipe(s, n))
	from := func(origin string) []string { return []string{"Authorization", "Bearer " + key, "Origin", origin} }
	wantResponse(s, "GET", proxy+"/", nil, http.StatusOK, "<script")
	wantResponse(s, "PUT", proxy+"/v1/streams/s", nil, http.StatusUnauthorized, "CREDENTIAL_REQUIRED")
	wantResponse(s, "PUT", proxy+"/v1/streams/s", from(proxy), http.StatusOK, "")
	wantResponse(s, "PUT", proxy+"/v1/streams/s", from("https://example.com"), http.StatusForbidden, "CROSS_ORIGIN")
	large := `{"stream": "s", "payload": "` + strings.Repeat("AAAA", 300_000) + `"}`
	wantResponseTo(s, "POST", proxy+"/v1/entries", large, from(proxy), http.StatusOK, "entry_id")

	s.Must(n.Close(t.Context()))
	lines, err := os.ReadFile(audit)
	s.Must(err)
	want := regexp.MustCompile(`"actor":"a".*"source":"127.0.0.1:\d+","claimed_forwarded_for":"127.0.0.1".*"stream/s"`)
	if !want.Match(lines) {
		t.Errorf("the audit log has\n%s", lines)
	}
}
