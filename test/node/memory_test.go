package node

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/encoding/gzip"

	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/internal/base/config"
	"github.com/sealane/sealane/test/support/testreceiver"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testwait"
)

// aboveBudget is a request size that uses up a whole memory budget of startSmallNode.
const aboveBudget = 12 << 20

// startSmallNode also checks at the end that every reservation was released.
func startSmallNode(t *testnode.T) *bench {
	b := startNode(t, func(c *server.Config) { c.MemoryLimit = config.MinMemoryLimit })
	receiver := testreceiver.Start(t, nil)
	receiver.Keep(testreceiver.Nothing)
	b.apply(t, "out", receiver.URL)
	t.Cleanup(func() {
		for name := range partsOf(b.n).Proc.Memory.Usage() {
			b.awaitReserved(t, name, 0)
		}
	})
	return b
}

func (b *bench) awaitReserved(t *testnode.T, budget string, want int64) {
	t.Helper()
	testwait.NoError(t, fmt.Sprint(want, " bytes of ", budget, " are used"), func() error {
		if usage := partsOf(b.n).Proc.Memory.Usage()[budget]; usage.Used != want {
			return fmt.Errorf("%+v", usage)
		}
		return nil
	})
}

func (b *bench) useUpLargeRequests(t *testnode.T) (release func()) {
	ctx, call := partsOf(b.n).Proc.Memory.Begin(t.Context(), true, false)
	t.Must(call.Arrived(ctx, aboveBudget))
	return call.End
}

// stall announces a large batch and sends none of it. The channel receives the response's gRPC or HTTP status.
func (b *bench) stall(t *testnode.T, overGRPC bool) <-chan string {
	rest, sender := io.Pipe()
	url, head, transport := b.url+"/v1/messages:batch", []byte("{"), t.Transport()
	transport.Protocols = new(http.Protocols)
	transport.Protocols.SetHTTP1(!overGRPC)
	transport.Protocols.SetUnencryptedHTTP2(overGRPC)
	contentType := "application/json"
	if overGRPC {
		url = "http://" + b.n.GRPCAddr() + sealanev1.DeliveryService_SubmitBatch_FullMethodName
		head, contentType = binary.BigEndian.AppendUint32([]byte{0}, aboveBudget), "application/grpc"
	}
	body := struct {
		io.Reader
		io.Closer
	}{io.MultiReader(bytes.NewReader(head), rest), rest}
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, url, body)
	t.Must(err)
	req.Header.Set("Content-Type", contentType)
	req.ContentLength = aboveBudget
	answer := make(chan string, 1)
	var sending sync.WaitGroup
	sending.Go(func() {
		resp, err := transport.RoundTrip(req)
		if err != nil {
			answer <- err.Error()
			return
		}
		defer resp.Body.Close()
		answer <- fmt.Sprint(resp.StatusCode, " ", resp.Header.Get("Grpc-Status"))
	})
	t.Cleanup(func() {
		sender.CloseWithError(io.ErrClosedPipe)
		sending.Wait()
	})
	return answer
}

func wantOverload(t *testnode.T, answer <-chan string) {
	t.Helper()
	select {
	case got := <-answer:
		if got != "429 " && got != "200 14" {
			t.Errorf("got %q, want 429 or UNAVAILABLE", got)
		}
	case <-time.After(time.Minute):
		t.Error("the request was not refused")
	}
}

func TestGRPCRefusesBeforeReading(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		b := startSmallNode(t)
		defer b.useUpLargeRequests(t)()
		wantOverload(t, b.stall(t, true))
	})
}

func TestSlowSenderDoesNotHoldTheBudget(t *testing.T) {
	for name, overGRPC := range map[string]bool{"grpc": true, "rest": false} {
		t.Run(name, func(t *testing.T) {
			testnode.Simulate(t, func(t *testnode.T) {
				b := startSmallNode(t)
				b.stall(t, overGRPC)
				b.awaitReserved(t, "slow_requests", aboveBudget)
				wantOverload(t, b.stall(t, overGRPC))
				large := &sealanev1.SubmitRequest{Destination: "out", Payload: make([]byte, 1<<20)}
				if _, err := b.delivery.Submit(t.Context(), large, grpc.UseCompressor(gzip.Name)); err != nil {
					t.Error(err)
				}
			})
		})
	}
}

func TestRefusalForMemory(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		b := startSmallNode(t)
		defer b.useUpLargeRequests(t)()
		var all sync.WaitGroup
		text := `{"destination":"out","payload":"` + strings.Repeat("A", 900_000) + `"}`
		for _, path := range []string{"/v1/messages", "/v1/destinations/out/messages"} {
			chunked := io.MultiReader(strings.NewReader(text))
			for _, body := range []io.Reader{strings.NewReader(text), chunked} {
				all.Go(func() {
					resp, err := b.http.Post(b.url+path, "application/json", body)
					if err != nil {
						t.Error(err)
						return
					}
					defer resp.Body.Close()
					got, _ := io.ReadAll(resp.Body)
					if resp.StatusCode != http.StatusTooManyRequests || !bytes.Contains(got, []byte("NOT_ACCEPTED")) ||
						!bytes.Contains(got, []byte("RetryInfo")) {
						t.Errorf("%s with a %T: %s %s", path, body, resp.Status, got)
					}
				})
			}
		}
		for _, compressor := range []string{"", gzip.Name} {
			all.Go(func() {
				_, err := b.delivery.Submit(t.Context(), &sealanev1.SubmitRequest{Destination: "out", Payload: []byte(text)},
					grpc.UseCompressor(compressor))
				e, ok := client.AsError(err)
				if !ok || e.Reason != "QUEUE_FULL" || e.Acceptance != sealanev1.Acceptance_NOT_ACCEPTED || e.RetryAfter == 0 {
					t.Errorf("compressor %q: %#v", compressor, e)
				}
			})
		}
		all.Wait()
		status, err := b.cluster.GetCluster(t.Context(), &sealanev1.GetClusterRequest{})
		if err != nil || partsOf(b.n).Proc.Memory.RefusesSubmits() && !strings.Contains(status.Cluster.Nodes[0].SubmitRefusal, "memory") {
			t.Errorf("the cluster's status does not tell of the refusals: %v", err)
		}
		if _, err := b.delivery.Submit(t.Context(), &sealanev1.SubmitRequest{Destination: "out"}); err != nil {
			t.Errorf("a small submit: %v", err)
		}
	})
}

// A sender that was cut off gets its refusal when it has sent the rest, and does not use that connection again.
func TestSlowSenderThatGoesOn(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		b := startSmallNode(t)
		b.stall(t, false)
		b.awaitReserved(t, "slow_requests", aboveBudget)
		const size = 100 << 10
		body, sender := io.Pipe()
		go func() {
			for partsOf(b.n).Proc.Memory.Usage()["slow_requests"].Refusals == 0 && t.Context().Err() == nil {
				<-time.After(time.Millisecond)
			}
			_, err := sender.Write(make([]byte, size))
			sender.CloseWithError(err)
		}()
		req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, b.url+"/v1/destinations/out/messages", body)
		t.Must(err)
		req.ContentLength = size
		resp, err := b.http.Do(req)
		t.Must(err)
		defer resp.Body.Close()
		if resp.StatusCode != http.StatusTooManyRequests || !resp.Close {
			t.Errorf("%s, connection closed: %v; want 429 and a closed connection", resp.Status, resp.Close)
		}
	})
}
