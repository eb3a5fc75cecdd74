package node

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/base/access"
	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/base/auth"
	"github.com/sealane/sealane/internal/catalog"
	webhook "github.com/sealane/sealane/internal/delivery/http"
	peerv1 "github.com/sealane/sealane/internal/gen/sealane/peer/v1"
	"github.com/sealane/sealane/internal/mapping/outbound"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/test/support/testcert"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testwait"
)

func (b *bench) list(t *testnode.T) error {
	t.Helper()
	_, err := b.destination.ListDestinations(t.Context(), &sealanev1.ListDestinationsRequest{})
	return err
}

// Every invalid credential gets the same refusal, over gRPC and REST, which reveals nothing.
func TestBadCredentials(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		s := startSecured(t)
		key, other := s.keys["reader"].Text, access.NewKey().Text
		texts := map[string]bool{}
		for name, shown := range map[string]string{
			"unknown": "Bearer " + other, "garbage": "Bearer xyz", "no scheme": key, "basic": "Basic " + key, "empty": "Bearer ", "space": "Bearer  " + key,
			"one digit off": "Bearer " + key[:len(key)-1] + string(key[len(key)-1]^1), "another's id": "Bearer " + other[:14] + key[14:], "long": "Bearer " + strings.Repeat("x", 5000),
			"the hash": "Bearer " + s.keys["reader"].SHA256, "in capitals": "Bearer " + strings.ToUpper(key),
		} {
			b := s.showing(t, shown, nil)
			err := b.list(t)
			if status.Code(err) != codes.Unauthenticated || strings.Contains(err.Error(), key[20:40]) {
				t.Errorf("%s over gRPC: %v", name, err)
			}
			texts[status.Convert(err).Message()] = true
			code, answer := b.call(t, "GET", "/v1/destinations", "")
			if code != http.StatusUnauthorized {
				t.Errorf("%s over REST: %d %v", name, code, answer)
			}
			texts[fmt.Sprint(answer["message"])] = true
		}
		if len(texts) != 1 {
			t.Errorf("refusals differ: %v", texts)
		}
		if err := s.as(t, "reader").list(t); err != nil {
			t.Errorf("the right key: %v", err)
		}
		if code, _ := s.as(t, "reader").raw(t, "GET", "/v1/destinations", nil, "Authorization", "Bearer "+key, "Authorization", "Bearer "+key); code != http.StatusUnauthorized {
			t.Errorf("two headers: %d", code)
		}
		_, err := s.showing(t, "", nil).delivery.Submit(t.Context(), &sealanev1.SubmitRequest{Destination: "x"})
		if d := submitDetail(err); d.GetAcceptance() != sealanev1.Acceptance_NOT_ACCEPTED {
			t.Errorf("a refused submit says %v", err)
		}
	})
}

func submitDetail(err error) *sealanev1.SubmitErrorDetail {
	for _, d := range status.Convert(err).Details() {
		if d, ok := d.(*sealanev1.SubmitErrorDetail); ok {
			return d
		}
	}
	return nil
}

// A certificate identifies the caller if no key does. One from an unknown authority gets no connection.
func TestCertificatesOfClients(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		s := startSecured(t)
		known := s.Authority.Issue("reader", testcert.ClientOnly)
		if err := s.showing(t, "", known).list(t); err != nil {
			t.Errorf("a known certificate: %v", err)
		}
		if code, _ := s.showing(t, "", known).call(t, "GET", "/v1/destinations", ""); code != http.StatusOK {
			t.Errorf("a known certificate over REST: %d", code)
		}
		if err := s.showing(t, "Bearer "+access.NewKey().Text, known).list(t); status.Code(err) != codes.Unauthenticated {
			t.Errorf("a bad key is not mended by a good certificate: %v", err)
		}
		unknown := s.Authority.Issue("somebody", testcert.ClientOnly)
		if err := s.showing(t, "", unknown).list(t); status.Code(err) != codes.Unauthenticated {
			t.Errorf("an unknown certificate: %v", err)
		}
		stranger := testcert.SelfSigned("test", testcert.Authority)
		forged := stranger.Issue("reader", testcert.ClientOnly)
		if err := s.showing(t, "", forged).list(t); err == nil {
			t.Error("a certificate of another authority was taken")
		}
		plain, err := (&http.Client{Transport: t.Transport()}).Get("http://" + s.HTTPAddr() + "/v1/destinations")
		if err == nil {
			defer plain.Body.Close()
			if plain.StatusCode == http.StatusOK {
				t.Error("an answer in clear")
			}
		}
	})
}

// Keys can be rotated and revoked while the node runs. An invalid file changes nothing, and revoking a key ends its
// streams.
func TestPrincipalsChange(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		s := startSecured(t)
		reader, submitter := s.as(t, "reader"), s.as(t, "submitter")
		stream, err := submitter.delivery.SubmitStream(t.Context())
		t.Must(err)
		ask := func() error {
			item := &sealanev1.SubmitStreamItem{Sequence: 1, Message: &sealanev1.SubmitRequest{Destination: "none"}}
			if err := stream.Send(&sealanev1.SubmitStreamRequest{Items: []*sealanev1.SubmitStreamItem{item}}); err != nil && !errors.Is(err, io.EOF) {
				return err
			}
			_, err := stream.Recv()
			return err
		}
		t.Must(ask())
		s.Write("auth.yaml", []byte("principals: [{name: x, roles: [king]}]"))
		fresh := access.NewKey()
		old := s.keys["reader"]
		if err := reader.list(t); err != nil {
			t.Fatalf("after a bad file: %v", err)
		}
		s.keys["reader"] = fresh
		s.principals(t, principal{"reader", "default", "reader"})
		testwait.Until(t, "the old key is refused", func() bool { return status.Code(reader.list(t)) == codes.Unauthenticated })
		if err := s.as(t, "reader").list(t); err != nil {
			t.Errorf("the new key: %v", err)
		}
		if old.Text == fresh.Text {
			t.Error("keys repeat")
		}
		if err := ask(); status.Code(err) != codes.Unauthenticated {
			t.Errorf("a stream whose key was taken away: %v", err)
		}
	})
}

// Certificates are reloaded while the node runs.
func TestCertificatesChange(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		s := startSecured(t)
		next := testcert.SelfSigned("next", testcert.Authority)
		pair := next.Issue("node")
		s.Write("node.key", pair.KeyPEM) // for a moment, key and certificate do not match
		if err := s.as(t, "reader").list(t); err != nil {
			t.Errorf("with files that do not fit: %v", err)
		}
		s.Write("node.pem", pair.PEM)
		s.Write("ca.pem", append(append([]byte{}, next.PEM...), s.Authority.PEM...))
		s.Roots = next.Pool()
		testwait.Until(t, "the new certificate is shown", func() bool {
			for _, addr := range []string{s.GRPCAddr(), s.HTTPAddr()} {
				conn, err := s.dialTLS(t, addr)
				if err != nil {
					return false
				}
				conn.Close()
			}
			return true
		})
	})
}

// An object of another namespace looks exactly like one that does not exist.
func TestForeignLooksUnknown(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		r := newReceiver(t)
		s := startSecured(t)
		mine, theirs := s.as(t, "all"), s.as(t, "foreign")
		mine.apply(t, "hook", r.URL+"/refuse")
		sent := mine.submit(t, &sealanev1.SubmitRequest{Destination: "hook", Payload: []byte("x")})
		mine.await(t, sent.GetMessageId(), sealanev1.GenerationState_DEAD_LETTERED)
		id := sent.GetMessageId()
		real, err := record.ParseID(id)
		t.Must(err)
		never := record.NewMessageID(real.Incarnation(), real.Shard(), time.Now().UnixMilli(), [10]byte{1}).String()
		for _, path := range []string{
			"GET /v1/messages/" + id, "GET /v1/messages/" + id + ":watch", "POST /v1/messages/" + id + ":cancel", "POST /v1/messages/" + id + ":reschedule",
			"GET /v1/deadLetters/" + id, "GET /v1/destinations/hook", "DELETE /v1/destinations/hook", "POST /v1/destinations/hook/messages",
		} {
			method, path, _ := strings.Cut(path, " ")
			body := ""
			if method == "POST" {
				body = "{}"
			}
			code, foreign := theirs.raw(t, method, path, strings.NewReader(body))
			unknown := strings.NewReplacer(id, never, "hook", "nook")
			_, other := theirs.raw(t, method, unknown.Replace(path), strings.NewReader(body))
			if code != http.StatusNotFound || unknown.Replace(string(foreign)) != string(other) {
				t.Errorf("%s %s: %d\n%s\nand what is not there:\n%s", method, path, code, foreign, other)
			}
		}
		resolve := func(operation, message string) string {
			_, out := theirs.raw(t, "POST", "/v1/operations", strings.NewReader(fmt.Sprintf(`{"operation_id":%q,"reason":"x","resolve":{"message_id":%q,"attempt":1,"verdict":"PUBLISHED"}}`, operation, message)))
			return regexp.MustCompile(`"(canonical_sha256|[a-z_]*position|[a-z_]*_at)": ?"[^"]*"`).ReplaceAllString(strings.NewReplacer(message, "M", operation, "O").Replace(string(out)), "")
		}
		if foreign, unknown := resolve("op-1", id), resolve("op-2", never); foreign != unknown {
			t.Errorf("resolving another's message:\n%s\nand one that is not there:\n%s", foreign, unknown)
		}
		for _, path := range []string{"/v1/messages", "/v1/destinations", "/v1/deadLetters", "/v1/uncertainAttempts", "/v1/lanes"} {
			if _, raw := theirs.raw(t, "GET", path, nil); bytes.Contains(raw, []byte("hook")) {
				t.Errorf("%s shows another namespace: %s", path, raw)
			}
		}
		for _, b := range []*bench{mine, theirs} { // each tenant has operation ids of its own
			if _, err := b.control.GetOperation(t.Context(), &sealanev1.GetOperationRequest{Id: "same"}); status.Code(err) != codes.NotFound {
				t.Errorf("before it was made: %v", err)
			}
			op, err := b.control.CreateOperation(t.Context(), &sealanev1.CreateOperationRequest{
				OperationId: "same", Reason: b.url, Parameters: &sealanev1.CreateOperationRequest_Resolve{Resolve: &sealanev1.Resolve{MessageId: never, Attempt: 1, Verdict: sealanev1.ResolveVerdict_RETRY}},
			})
			if err != nil || op.GetOperation().GetOperationId() != "same" {
				t.Errorf("the same id in each namespace: %v, %v", op, err)
			}
		}
		if _, err := theirs.query.GetLane(t.Context(), &sealanev1.GetLaneRequest{Destination: "hook"}); status.Code(err) != codes.NotFound {
			t.Errorf("lane: %v", err)
		}
		theirs.apply(t, "hook", r.URL+"/ok") // the same name is free there
		if got := theirs.submit(t, &sealanev1.SubmitRequest{Destination: "hook", Payload: []byte("x")}); got.GetDeduplicated() {
			t.Error("idempotency reaches over namespaces")
		}
	})
}

// A tenant cannot sign or fill a header with another tenant's secret. The reference is refused in a new definition, and
// is not resolved for an existing one.
func TestSecretsOfOthersAreRefused(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		t.Setenv("SEALANE_SECRET_ELSEWHERE__KEY", "theirs")
		t.Setenv("BILLING_WEBHOOK_SECRET", "of the default namespace")
		s := startSecured(t)
		mine, theirs := s.as(t, "all"), s.as(t, "foreign")
		define := func(b *bench, http string) int {
			code, _ := b.raw(t, "PUT", "/v1/destinations/hook", strings.NewReader(`{"http":{"url":"http://127.0.0.1/",`+http+`}}`))
			return code
		}
		signing, header := `"signing":{"standard_webhooks":{"secret":{%q:%q}}}`, `"secret_headers":{"X-Key":{%q:%q}}`
		for _, c := range []struct {
			form, kind, name string
			mine, theirs     int
		}{
			{signing, "env", "BILLING_WEBHOOK_SECRET", http.StatusOK, http.StatusBadRequest},
			{signing, "file", "/etc/hostname", http.StatusOK, http.StatusBadRequest},
			{signing, "env", "SEALANE_SECRET_ELSEWHERE__KEY", http.StatusBadRequest, http.StatusOK},
			{header, "env", "SEALANE_SECRET_ELSEWHERE__KEY", http.StatusBadRequest, http.StatusOK},
			{header, "env", "SEALANE_SECRET_KEY", http.StatusOK, http.StatusBadRequest},
		} {
			text := fmt.Sprintf(c.form, c.kind, c.name)
			if a, b := define(mine, text), define(theirs, text); a != c.mine || b != c.theirs {
				t.Errorf("%s: %d in default and %d elsewhere", text, a, b)
			}
		}
		read := outbound.SecretsOf("")
		for _, ref := range []webhook.SecretRef{
			{Env: "BILLING_WEBHOOK_SECRET", Namespace: "elsewhere"}, {File: "/etc/hostname", Namespace: "elsewhere"}, {Env: "SEALANE_SECRET_ELSEWHERE__KEY", Namespace: "default"},
		} {
			if v, err := read(ref.Namespace, catalog.SecretRef{Env: ref.Env, File: ref.File}); err == nil {
				t.Errorf("%s for %s gives %q", ref, ref.Namespace, v)
			}
		}
		if v, err := read("elsewhere", catalog.SecretRef{Env: "SEALANE_SECRET_ELSEWHERE__KEY"}); v != "theirs" || err != nil {
			t.Errorf("its own: %q, %v", v, err)
		}
	})
}

// Any caller may ask where the leaders are, but learns nothing about other namespaces.
func TestClusterTellsNoCounts(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		s := startSecured(t)
		s.as(t, "admin").apply(t, "hook", "http://127.0.0.1:1/")
		s.as(t, "submitter").submit(t, &sealanev1.SubmitRequest{Destination: "hook", DeliverAt: timestamppb.New(time.Now().Add(time.Hour))})
		for _, who := range []string{"monitor", "reader"} {
			b, want := s.as(t, who), uint64(1)
			if who == "reader" {
				want = 0
			}
			testwait.Until(t, who+" sees what it may", func() bool { // the cluster's description is cached for a while
				out, err := b.cluster.GetCluster(t.Context(), &sealanev1.GetClusterRequest{})
				pending := uint64(0)
				for _, one := range out.GetCluster().GetShards() {
					pending += one.GetPending()
				}
				return err == nil && pending == want && len(out.GetCluster().GetShards()) == 4
			})
		}
	})
}

// The actor of an operation is the principal, whatever the request says.
func TestActorIsThePrincipal(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		r := newReceiver(t)
		s := startSecured(t)
		s.as(t, "admin").apply(t, "hook", r.URL+"/ok")
		sent := s.as(t, "submitter").submit(t, &sealanev1.SubmitRequest{Destination: "hook", Payload: []byte("x")})
		s.as(t, "reader").await(t, sent.GetMessageId(), sealanev1.GenerationState_DELIVERED)
		op, err := s.as(t, "operator").control.CreateOperation(t.Context(), &sealanev1.CreateOperationRequest{
			OperationId: "op-1", Reason: "test", Parameters: &sealanev1.CreateOperationRequest_PauseLane{PauseLane: &sealanev1.PauseLane{Destination: "hook"}},
		})
		if err != nil || op.GetOperation().GetActor() != "operator" || op.GetOperation().GetNamespace() != "default" {
			t.Errorf("%v, %v", op, err)
		}
	})
}

// A client's certificate is refused on the peer port, even if the nodes' authority signed it.
func TestClientsDoNotReachPeers(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		s := startSecured(t)
		client := s.Authority.Issue("n2", testcert.ClientOnly)
		node := s.Authority.Issue("n2")
		call := func(own *testcert.Certificate) error {
			conn := t.Conn(partsOf(s.Node).Peers.Address(), grpc.WithTransportCredentials(credentials.NewTLS(&tls.Config{
				RootCAs: s.Roots, ServerName: "localhost", Certificates: []tls.Certificate{own.TLS},
			})))
			_, err := peerv1.NewPeerServiceClient(conn).Hello(t.Context(), &peerv1.HelloRequest{})
			return err
		}
		if err := call(client); status.Code(err) != codes.Unavailable {
			t.Errorf("a client's certificate: %v", err)
		}
		if err := call(node); status.Code(err) != codes.FailedPrecondition { // the TLS handshake succeeds, but the call must still identify its node
			t.Errorf("a node's certificate: %v", err)
		}
	})
}

// No spelling of a path turns a call into a different one.
func TestPathsDoNotEscalate(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		r := newReceiver(t)
		s := startSecured(t)
		s.as(t, "admin").apply(t, "hook", r.URL+"/ok")
		for _, try := range []string{
			"PUT /v1/destinations/hook", "PUT /v1/destinations%2Fhook", "PUT /v1//destinations/hook", "PUT /v1/messages/../destinations/hook", "PUT /v1/./destinations/hook",
			"DELETE /v1/destinations/hook", "DELETE /v1/destinations/%68ook", "DELETE /v1/messages/%2e%2e/destinations/hook", "DELETE /v1/destinations/hook/",
			"POST /v1/operations", "POST /v1/operations/", "POST /v1/messages/x%3Acancel/../../operations", "GET /metrics", "GET //metrics", "GET /%6detrics", "GET /v1/../metrics",
			"POST /v1/destinations/hook/messages", "POST /v1/destinations/a%2Fhook/messages",
		} {
			method, path, _ := strings.Cut(try, " ")
			for _, header := range [][]string{nil, {"X-HTTP-Method-Override", "GET"}, {"X-Original-URL", "/healthz"}, {"Grpc-Metadata-Authorization", "Bearer " + s.keys["admin"].Text}} {
				body := `{"http":{"url":"http://127.0.0.1:1/"},"operation_id":"a","reason":"b","pause_lane":{"destination":"hook"}}`
				if code, answer := s.as(t, "reader").raw(t, method, path, strings.NewReader(body), header...); code < 300 {
					t.Errorf("%s with %v as a reader: %d %s", try, header, code, answer)
				}
			}
		}
		if code, _ := s.as(t, "reader").call(t, "GET", "/v1/destinations/hook", ""); code != http.StatusOK {
			t.Errorf("the destination is gone: %d", code)
		}
		if seen := r.requests(); len(seen) != 0 {
			t.Errorf("%d messages were sent", len(seen))
		}
	})
}

// Guessing keys costs a node no memory, and headers have a limit.
func TestStrangersCostNothing(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		s := startSecured(t)
		b := s.showing(t, "Bearer "+access.NewKey().Text, nil)
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		guess := func(n int) {
			for range n {
				if _, err := b.query.ListLanes(ctx, &sealanev1.ListLanesRequest{}); status.Code(err) != codes.Unauthenticated {
					t.Fatal(err)
				}
			}
		}
		heap := func() uint64 {
			runtime.GC()
			runtime.GC()
			var m runtime.MemStats
			runtime.ReadMemStats(&m)
			return m.HeapObjects
		}
		guess(200)
		before := heap()
		guess(3000)
		if after := heap(); after > before+3000 {
			t.Errorf("%d objects before 3000 guesses, %d after", before, after)
		}
		if err := s.showing(t, "Bearer "+strings.Repeat("x", 1<<20), nil).list(t); err == nil {
			t.Error("a header of 1 MiB was taken")
		}
		req, err := http.NewRequestWithContext(t.Context(), "GET", b.url+"/healthz", nil)
		t.Must(err)
		req.Header.Set("X-Much", strings.Repeat("x", 100<<10))
		if resp, err := b.http.Do(req); err == nil {
			resp.Body.Close()
			if resp.StatusCode == http.StatusOK {
				t.Error("headers of 100 KiB were taken")
			}
		}
	})
}

// The body of an unauthenticated request is not read: the response comes while it is still being sent.
func TestStrangersAreNotRead(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		s := startSecured(t)
		b := s.showing(t, "", nil)
		body, more := io.Pipe()
		defer more.Close()
		if code, _ := b.raw(t, "POST", "/v1/messages:batch", body); code != http.StatusUnauthorized {
			t.Errorf("over REST: %d", code)
		}
		stream, err := b.conn.NewStream(t.Context(), &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, sealanev1.DeliveryService_Submit_FullMethodName)
		t.Must(err)
		if err := stream.RecvMsg(&sealanev1.SubmitResponse{}); status.Code(err) != codes.Unauthenticated { // nothing was sent
			t.Errorf("over gRPC: %v", err)
		}
	})
}

// Invalid or truncated HTTP/2 ends only its own connection.
func TestOddConnections(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		s := startSecured(t)
		for _, addr := range []string{s.GRPCAddr(), s.HTTPAddr()} {
			for name, bytes := range map[string]string{
				"half a preface": "PRI * HTTP/2.0\r\n", "garbage after it": "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + strings.Repeat("\xff", 64),
				"a huge frame": "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\x00\x00\x00\x04\x00\x00\x00\x00\x00\xff\xff\xff\x01\x04\x00\x00\x00\x01",
			} {
				conn, err := s.dialTLS(t, addr)
				t.Must(err)
				if _, err := conn.Write([]byte(bytes)); err != nil {
					t.Logf("%s: %v", name, err)
				}
				conn.Close()
			}
			raw, err := t.Dial(t.Context(), addr)
			t.Must(err)
			if _, err := raw.Write([]byte("GET /v1/messages HTTP/1.1\r\nHost: x\r\n\r\n")); err != nil {
				t.Error(err)
			}
			raw.Close()
		}
		if err := s.as(t, "reader").list(t); err != nil {
			t.Error(err)
		}
	})
}

// A node refuses to listen beyond loopback without authentication, and names the missing settings.
func TestDoorsNeedSecurity(t *testing.T) {
	base := func() server.Config {
		cfg := server.DefaultConfig()
		cfg.InMemory, cfg.GRPCAddr = true, "10.0.0.1:7450"
		return cfg
	}
	set := func(cfg server.Config, auth, certificates bool) server.Config {
		if auth {
			cfg.AuthConfig = "auth.yaml"
		}
		if certificates {
			cfg.TLSCert, cfg.TLSKey, cfg.TLSCA = "a", "b", "c"
		}
		return cfg
	}
	for _, c := range []struct {
		auth, certificates bool
		want               string
	}{{false, false, "sealane init"}, {false, true, "auth-config"}, {true, false, "auth-config needs tls-cert"}, {true, true, ""}} {
		err := set(base(), c.auth, c.certificates).Validate()
		if c.want == "" && err != nil || c.want != "" && (!errors.Is(err, apierr.ErrConfig) || !strings.Contains(err.Error(), c.want)) {
			t.Errorf("auth %v, certificates %v: %v", c.auth, c.certificates, err)
		}
	}
	missing := set(base(), true, true)
	missing.GRPCAddr, missing.TLSCert = "127.0.0.1:0", filepath.Join(t.TempDir(), "none")
	if _, err := auth.Open(&missing); !errors.Is(err, apierr.ErrConfig) {
		t.Errorf("missing files: %v", err)
	}
}

// A forwarded call keeps the identity of the original caller: every node sees the same owner and the same actor.
func TestPrincipalsTravel(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		r := newReceiver(t)
		s := securedFiles(t)
		c := startCluster(t, 3, s.configure)
		on := func(id, who string) *bench {
			at := *s
			at.Node = c.Node(id)
			return at.as(t, who)
		}
		on("n1", "admin").apply(t, "hook", r.URL+"/ok")
		for _, id := range []string{"n1", "n2", "n3"} {
			sent := on(id, "submitter").submit(t, &sealanev1.SubmitRequest{Destination: "hook", Payload: []byte(id)})
			for _, other := range []string{"n1", "n2", "n3"} {
				ask := &sealanev1.GetMessageRequest{Id: sent.GetMessageId(), Consistency: sealanev1.Consistency_linearizable}
				if _, err := on(other, "reader").query.GetMessage(t.Context(), ask); err != nil {
					t.Errorf("through %s, read on %s: %v", id, other, err)
				}
				if _, err := on(other, "foreign").query.GetMessage(t.Context(), ask); status.Code(err) != codes.NotFound {
					t.Errorf("through %s, read by another tenant on %s: %v", id, other, err)
				}
			}
			op, err := on(id, "cluster").control.CreateOperation(t.Context(), &sealanev1.CreateOperationRequest{
				OperationId: "look-" + id, Reason: "test", Parameters: &sealanev1.CreateOperationRequest_VerifyDigests{VerifyDigests: &sealanev1.VerifyDigests{}},
			})
			if err != nil || op.GetOperation().GetActor() != "cluster" {
				t.Errorf("an operation through %s: %v, %v", id, op, err)
			}
		}
		d, err := on("n3", "reader").destination.GetDestination(t.Context(), &sealanev1.GetDestinationRequest{Name: "hook"})
		if err != nil || d.GetDestination().GetCreatedBy() != "admin" {
			t.Errorf("%v, %v", d, err)
		}
	})
}

// A node whose certificate has expired starts and logs that. A renewed certificate is loaded, but one that no peer
// would accept is not.
func TestCertificateRunsOut(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		expired := testcert.SelfSigned("node", testcert.Valid(-2*time.Hour, -time.Hour))
		s := securedFiles(t)
		s.Write("ca.pem", slices.Concat(s.Authority.PEM, expired.PEM))
		s.Install(expired)
		s.Node = openNode(t, t.Logger("node"), s.configure)
		t.AwaitLog("node", "certificate is not valid now")
		s.Install(s.Authority.Issue("node"))
		testwait.Until(t, "the next one is taken over", func() bool { return s.as(t, "reader").list(t) == nil })
		s.Install(testcert.SelfSigned("stranger", testcert.Authority).Issue("node"))
		t.AwaitLog("node", "must be signed by an authority in tls-ca")
		if err := s.as(t, "reader").list(t); err != nil {
			t.Errorf("after a foreign certificate: %v", err)
		}
		seconds := s.as(t, "monitor").metrics(t)["sealane_certificate_end_time_seconds"]
		if left := time.Until(time.Unix(int64(seconds), 0)); left < testcert.Lifetime-time.Hour || left > testcert.Lifetime {
			t.Errorf("the metrics say that it ends in %s", left)
		}
	})
}
