package node

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/test/support/testissuer"
	"github.com/sealane/sealane/test/support/testnode"
)

// BenchmarkSubmitStream measures a submit through the gRPC listener over loopback. The store is in memory, since the
// log's cost is measured elsewhere. The destination refuses connections, so nothing is delivered.
func BenchmarkSubmitStream(b *testing.B) {
	t := testnode.OnSockets(b)
	conn := startNode(t).conn
	d := &sealanev1.Destination{Name: "out", Adapter: &sealanev1.Destination_Http{Http: &sealanev1.HttpTarget{Url: "http://127.0.0.1:1/never"}},
		Lane: &sealanev1.LaneLimits{Spread: 4, MaxPending: 1 << 29}}
	if _, err := sealanev1.NewDestinationServiceClient(conn).ApplyDestination(b.Context(), &sealanev1.ApplyDestinationRequest{Destination: d}); err != nil {
		b.Fatal(err)
	}
	stream, err := sealanev1.NewDeliveryServiceClient(conn).SubmitStream(b.Context())
	if err != nil {
		b.Fatal(err)
	}
	const perRequest = 64
	req := &sealanev1.SubmitStreamRequest{}
	for range perRequest {
		req.Items = append(req.Items, &sealanev1.SubmitStreamItem{Message: &sealanev1.SubmitRequest{Destination: "out", Payload: make([]byte, 256)}})
	}
	b.ReportAllocs()
	b.ResetTimer()
	go func() {
		for at := 0; at < b.N; at += perRequest {
			if err := stream.Send(req); err != nil {
				return // the receiving side sees why
			}
		}
		_ = stream.CloseSend()
	}()
	got := 0
	for {
		resp, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			b.Fatal(err)
		}
		for _, r := range resp.GetResults() {
			if r.GetError() != nil {
				b.Fatal(r.GetError())
			}
		}
		got += len(resp.GetResults())
	}
	b.StopTimer()
	if got < b.N {
		b.Fatalf("%d of %d", got, b.N)
	}
	b.ReportMetric(float64(got)/b.Elapsed().Seconds(), "submits/s")
}

// BenchmarkEvent measures a customer's event of 2 KB on three nodes, from its REST call until its signed webhook has
// arrived. One event is under way at a time, so that the allocations do not depend on the machine's speed. They include
// those of the caller and the receiver.
func BenchmarkEvent(b *testing.B) {
	t := testnode.OnSockets(b)
	arrived := make(chan struct{}, 1)
	receiver := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		arrived <- struct{}{}
	}))
	defer receiver.Close()
	onDisk := func(cfg *server.Config) { cfg.DataDir = b.TempDir() } // files in memory would count as allocations
	c := startCluster(t, 3, t.WithClusterKey(), testnode.DefaultSizes, onDisk)
	s := newStreamer(t, c.Node("n1"), c.Node("n2"), c.Node("n3"))
	rest(s, &sealanev1.CreateNamespaceResponse{}, "POST namespaces", `{"name": "acme", "reason": "benchmark", "streams": ["events"]}`)
	rest(s, &sealanev1.ApplyDestinationResponse{}, "PUT destinations/hook", fmt.Sprintf(`{"subscribe": {"stream": "events"},
		"http": {"url": %q, "signing": {"standard_webhooks": {"secret": {"value": "whsec_%s"}}}}}`, receiver.URL, strings.Repeat("abcd", 8)),
		"Sealane-Namespace", "acme")
	payload, sent := strings.Repeat("x", 2000), 0
	publish := func() {
		sent++
		code, body := s.node().raw(t, "POST", "/v1/streams/events/entries", strings.NewReader(payload), "Content-Type", "text/plain",
			"Sealane-Namespace", "acme", "Sealane-Event-Type", "invoice.paid", "Idempotency-Key", fmt.Sprint(sent))
		if code != http.StatusOK {
			b.Fatalf("%d %s", code, body)
		}
		<-arrived
	}
	for range 300 { // makes the lane, the connections and the reused buffers
		publish()
	}
	b.ReportAllocs()
	for b.Loop() {
		publish()
	}
}

// BenchmarkCredential compares a submit of 2 KB with an API key to one with a token of about 1 KB. The two alternate, so
// that both meet the same machine and the same history. token/key is the ratio of their times.
func BenchmarkCredential(b *testing.B) {
	t := testnode.OnSockets(b)
	s, issuer := tenancyFiles(t), testissuer.New("https://id.example.com")
	s.Write("keys.json", issuer.KeySet())
	s.AddPrincipals("issuers: [{name: a, issuer: %q, audience: sealane, jwks_file: keys.json, rules: [%s]}]", issuer.URL, ruleSRE)
	s.nodes = []*server.Node{openNode(t, t.Logger(""), s.configure)}
	key := s.with(t, "all")
	token := s.with(t, issuer.Token(time.Hour, claims{"groups": "sre", "profile": strings.Repeat("x", 550)}))
	key.put("destinations/out", `{"http": {"url": "http://127.0.0.1:1/never"}, "lane": {"max_pending": 100000000}}`)
	payload := strings.Repeat("x", 2000)
	for name, submit := range map[string]func(*bench) error{
		"grpc": func(node *bench) error {
			_, err := node.delivery.Submit(b.Context(), &sealanev1.SubmitRequest{Destination: "out", Payload: []byte(payload)})
			return err
		},
		"rest": func(node *bench) error {
			if code, body := node.raw(t, "POST", "/v1/destinations/out/messages", strings.NewReader(payload)); code != http.StatusOK {
				return errors.New(string(body))
			}
			return nil
		},
	} {
		b.Run(name, func(b *testing.B) {
			var took [2]time.Duration
			for round := 0; b.Loop(); round++ {
				began := time.Now()
				if err := submit([]*streamer{key, token}[round%2].nodes[0]); err != nil {
					b.Fatal(err)
				}
				took[round%2] += time.Since(began)
			}
			b.ReportMetric(took[1].Seconds()/took[0].Seconds(), "token/key")
		})
	}
}
