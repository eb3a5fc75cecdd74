package node

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/base/auth"
	"github.com/sealane/sealane/internal/base/secret"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/test/support/testcert"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testwait"
)

// issueAPI writes a self-signed certificate to api.pem and api.key, and makes the test's clients trust it alone.
func (s *secured) issueAPI(usage testcert.Option, from, to time.Duration) {
	own := testcert.SelfSigned("api", usage, testcert.Valid(from, to))
	s.Write("api.pem", own.PEM)
	s.Write("api.key", own.KeyPEM)
	s.Roots = own.Pool()
}

func (s *secured) withAPICertificate(cfg *server.Config) {
	cfg.APITLSCert, cfg.APITLSKey = s.Path("api.pem"), s.Path("api.key")
}

func withoutPeers(cfg *server.Config) {
	cfg.PeerAddr, cfg.TLSCert, cfg.TLSKey, cfg.TLSCA = "", "", "", ""
}

// awaitCause waits until a finding of the kind has the words, or until there is none if they are empty.
func awaitCause(t *testnode.T, b *bench, kind, words string) {
	t.Helper()
	b.api(t).AwaitStatus(fmt.Sprintf("%s says %q", kind, words), func(now *sealanev1.Cluster) bool {
		for _, f := range now.GetFindings() {
			if f.GetKind() == kind {
				return words != "" && strings.Contains(f.GetCause(), words)
			}
		}
		return words == ""
	})
}

func TestCertificateOfTheClientPorts(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		const hour = time.Hour
		s := securedFiles(t)
		s.issueAPI(testcert.ServerOnly, -19*hour, 5*hour)
		end := time.Now().Add(5 * hour).Unix()
		s.Node = openNode(t, t.Logger("node"), s.configure, s.withAPICertificate)
		b := s.as(t, "all") // its connection outlasts the changes
		awaitCause(t, b, "certificate_ending", "api-tls-cert ends at")
		if got := b.metrics(t)["sealane_certificate_end_time_seconds"]; got != float64(end) {
			t.Errorf("the metrics say that it ends at %v, want %d", got, end)
		}
		t.Must(s.showing(t, "", s.Authority.Issue("reader", testcert.ClientOnly)).list(t))

		s.issueAPI(testcert.ClientOnly, 0, 24*hour)
		awaitCause(t, b, "file_refused", "must allow server use")
		s.issueAPI(testcert.ServerOnly, -2*hour, -hour)
		awaitCause(t, b, "file_refused", "is valid only from")
		s.issueAPI(testcert.ServerOnly, 20*time.Second, 24*hour) // a certificate for one day is not about to end
		awaitCause(t, b, "certificate_ending", "")
		awaitCause(t, b, "file_refused", "")
		t.Must(s.as(t, "reader").list(t))
	})
}

func TestServerOnlyNodeCertificateIsRefused(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		s := securedFiles(t)
		s.issueAPI(testcert.ServerOnly, 0, time.Hour)
		cert := s.Path("api.pem")
		_, err := auth.Open(&server.Config{TLSCert: cert, TLSKey: s.Path("api.key"), TLSCA: cert})
		if !errors.Is(err, apierr.ErrConfig) || !strings.Contains(err.Error(), "api-tls-cert") {
			t.Errorf("got %v", err)
		}
	})
}

func TestRefusedFilesAreFindings(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		s := startTenancy(t)
		s.Node = s.nodes[0]
		b := s.as(t, "all")
		for name, setting := range map[string]string{"node.key": "tls-key", "auth.yaml": "auth-config", secret.KeyFileName: "cluster-key"} {
			path := s.Path(name)
			good, err := os.ReadFile(path)
			t.Must(err)
			t.Must(os.Remove(path))
			awaitCause(t, b, "file_refused", name)
			s.Write(name, good)
			awaitCause(t, b, "file_refused", "")
			s.Write(name, []byte("\xff: ["))
			awaitCause(t, b, "file_refused", setting)
			s.Write(name, good)
			awaitCause(t, b, "file_refused", "")
		}
	})
}

func TestVersionsOfTLS(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		s := startSecured(t)
		node, err := tls.LoadX509KeyPair(s.Path("node.pem"), s.Path("node.key"))
		t.Must(err)
		accepts := func(address string, version, suite uint16) bool {
			raw, err := t.Dial(t.Context(), address)
			t.Must(err)
			defer raw.Close()
			return tls.Client(raw, &tls.Config{
				RootCAs: s.Roots, ServerName: "localhost", NextProtos: []string{"h2"}, Certificates: []tls.Certificate{node},
				MinVersion: version, MaxVersion: version, CipherSuites: []uint16{suite},
			}).Handshake() == nil
		}
		const gcm, cbc = tls.TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256, tls.TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA
		for _, address := range []string{s.GRPCAddr(), s.HTTPAddr(), partsOf(s.Node).Config.PeerAddr} {
			got := [...]bool{
				accepts(address, tls.VersionTLS13, gcm), accepts(address, tls.VersionTLS12, gcm),
				accepts(address, tls.VersionTLS12, cbc), accepts(address, tls.VersionTLS11, cbc),
			}
			if want := [...]bool{true, address != partsOf(s.Node).Config.PeerAddr, false, false}; got != want {
				t.Errorf("%s accepts 1.3, 1.2, 1.2 with CBC and 1.1: %v, want %v", address, got, want)
			}
		}
	})
}

func TestWhenThePortsAskForCertificates(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		s := securedFiles(t)
		s.issueAPI(testcert.ServerOnly, 0, time.Hour)
		initialized := func(cfg *server.Config) { cfg.CredentialsDir = string(s.Dir) }
		clientCA := func(cfg *server.Config) { cfg.ClientCA = s.Path("ca.pem") }
		type changes []func(*server.Config)
		for i, c := range []struct {
			changes changes
			asks    bool
		}{
			{nil, true},
			{changes{initialized}, false},
			{changes{initialized, s.withAPICertificate}, false},
			{changes{initialized, clientCA}, true},
			{changes{initialized, s.withAPICertificate, clientCA}, true},
			{changes{withoutPeers, s.withAPICertificate}, false},
			{changes{withoutPeers, s.withAPICertificate, clientCA}, true},
		} {
			cfg := server.DefaultConfig()
			for _, change := range append(changes{s.configure}, c.changes...) {
				change(&cfg)
			}
			security, err := auth.Open(&cfg)
			t.Must(err)
			handshake, err := security.ClientTLS.HTTP().GetConfigForClient(nil)
			t.Must(err)
			if asks := handshake.ClientAuth != tls.NoClientCert; asks != c.asks || asks != (handshake.ClientCAs != nil) {
				t.Errorf("case %d: %v with the authorities %v", i, handshake.ClientAuth, handshake.ClientCAs)
			}
		}
	})
}

func TestKeysOverPlaintext(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		s := startTenancy(t, withoutPeers, func(cfg *server.Config) { cfg.APIPlaintext = true })
		n, key := s.nodes[0], s.keys["all"].Text
		if err := connect(t, n).list(t); status.Code(err) != codes.Unauthenticated {
			t.Errorf("without a key: %v", err)
		}
		if _, err := client.Dial(n.GRPCAddr(), client.Options{APIKey: key}); !errors.Is(err, client.ErrOptions) {
			t.Errorf("a client that does not allow it: %v", err)
		}
		c := t.Client(n.GRPCAddr(), client.Options{APIKey: key, AllowPlaintext: true})
		plain := &streamer{t: t, nodes: []*bench{newBench(t, n, "http://", &authorized{t.Transport(), "Bearer " + key})}}
		plain.put("streams/events", "{}")
		link, err := c.Portal().CreatePortalLink(t.Context(), &sealanev1.CreatePortalLinkRequest{})
		t.Must(err)
		if !strings.HasPrefix(link.GetUrl(), "http://"+n.HTTPAddr()) {
			t.Errorf("the link is %s", link.GetUrl())
		}
		plain.warns(link.GetWarnings(), "set portal-url", "--allow-loopback-destinations lets every portal link")
	})
}

func TestMonitorPort(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		s, address := securedFiles(t), t.FreeAddress()
		c := t.NewCluster(2, s.configure)
		c.Machines["n1"].Config.MonitorAddr = address
		b := &bench{url: "http://" + address, http: &http.Client{Transport: t.Transport()}}
		want := func(call string, code int, words string) {
			t.Helper()
			method, path, _ := strings.Cut(call, " ")
			got, body := b.raw(t, method, path, nil, "Authorization", "Bearer "+s.keys["all"].Text)
			if got != code || !strings.Contains(string(body), words) {
				t.Errorf("%s: %d %.200s, want %d with %q", call, got, body, code, words)
			}
		}
		nothingElse := func() {
			for _, path := range []string{"/", "/v1/cluster", "/portal/", "/openapi.json", "/debug/pprof/"} {
				want("GET "+path, http.StatusNotFound, "")
			}
			want("POST /healthz", http.StatusMethodNotAllowed, "")
		}
		listens := func() bool {
			conn, err := t.Dial(context.Background(), address)
			return err == nil && conn.Close() == nil
		}
		await := c.Begin("n1")
		testwait.Until(t, "the port is open", listens)
		want("GET /healthz", http.StatusOK, "ok")
		want("GET /readyz", http.StatusServiceUnavailable, "has not found its cluster")
		want("GET /metrics", http.StatusServiceUnavailable, "")
		nothingElse()

		c.Start("n2")
		await()
		want("GET /healthz", http.StatusOK, "ok")
		want("GET /readyz", http.StatusOK, "ok")
		want("GET /metrics", http.StatusOK, "sealane_build_info")
		nothingElse()
		if got := c.Node("n1").MonitorAddr(); got != address {
			t.Errorf("the node says %s", got)
		}
		c.Stop("n1")
		if listens() {
			t.Error("the port outlasts the node")
		}
	})
}
