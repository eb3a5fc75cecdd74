package node

import (
	"context"
	"errors"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testwait"
)

func probeStatus(t *testnode.T, address, path string) int {
	response, _ := t.REST(address).Do(t.Context(), http.MethodGet, path, nil) // without a response the status is 0
	return response.Status
}

// Founders start one after the other, under advertised addresses, and the first one's name is published late.
func TestStartUnderAnOrchestrator(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		c := &trio{t.NewCluster(3), t}
		published, publish := context.WithCancel(t.Context())
		defer publish()
		var tries atomic.Int32
		for id, m := range c.Machines {
			cfg, host := &m.Config, t.Network.Boot(id)
			cfg.Shards = 1
			cfg.AdvertisePeerAddr, cfg.PeerAddr = cfg.PeerAddr, "localhost:1"
			cfg.AdvertiseGRPCAddr, cfg.AdvertiseHTTPAddr = cfg.NodeID+".example:1", cfg.NodeID+".example:2"
			cfg.Seams.Listen = func(address string) (net.Listener, error) {
				if address != cfg.PeerAddr {
					return host.Listen(address)
				}
				if n := tries.Add(1); n <= 2 {
					return nil, []error{&net.DNSError{IsNotFound: true}, syscall.EADDRNOTAVAIL}[n-1]
				}
				publish()
				return host.Listen(cfg.AdvertisePeerAddr)
			}
		}
		awaitFirst := c.Begin("n1")
		address := c.Machines["n1"].Config.HTTPAddr
		select {
		case <-published.Done():
		case <-time.After(patience):
			t.Fatal("the node did not wait for its name")
		}
		if alive, ready := probeStatus(t, address, "/healthz"), probeStatus(t, address, "/readyz"); alive != 200 || ready != 503 {
			t.Errorf("while it waits for the other founders: /healthz %d, /readyz %d", alive, ready)
		}
		if code := probeStatus(t, address, "/v1/messages"); code != 503 {
			t.Errorf("a call while it waits: %d", code)
		}
		c.Start("n2", "n3")
		awaitFirst()
		s := newStreamer(t, c.Node("n1"))
		s.until("the advertised addresses", func() bool {
			text := rest(s, &sealanev1.Cluster{}, "GET cluster", "").String()
			return strings.Contains(text, "n2.example:1") && strings.Contains(text, "n3.example:2") && !strings.Contains(text, "localhost")
		})

		health := healthpb.NewHealthClient(c.conn("n1"))
		ctx := testwait.Context(t, patience)
		watch, err := health.Watch(ctx, &healthpb.HealthCheckRequest{})
		agree := func(code int, want healthpb.HealthCheckResponse_ServingStatus) {
			for m := (&healthpb.HealthCheckResponse{}); m.GetStatus() != want; m, err = watch.Recv() {
				if err != nil {
					t.Fatalf("watching for %v: %v", want, err)
				}
			}
			s.until(want.String(), func() bool {
				m, _ := health.Check(ctx, &healthpb.HealthCheckRequest{Service: "sealane.v1.DeliveryService"})
				return m.GetStatus() == want && probeStatus(t, address, "/readyz") == code
			})
		}
		agree(200, healthpb.HealthCheckResponse_SERVING)
		c.Stop("n2")
		c.Stop("n3")
		agree(503, healthpb.HealthCheckResponse_NOT_SERVING)
	})
}

func TestWaitingForANameCanBeInterrupted(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		m := t.NewMachine("n1")
		cfg := &m.Config
		cfg.GRPCAddr = "localhost:0"
		cfg.Seams.Listen = func(string) (net.Listener, error) { cancel(); return nil, syscall.EADDRNOTAVAIL }
		if _, err := m.Open(ctx); !errors.Is(err, context.Canceled) {
			t.Errorf("a name: %v", err)
		}
		cfg.GRPCAddr = "127.0.0.1:0"
		if _, err := m.Open(t.Context()); !errors.Is(err, syscall.EADDRNOTAVAIL) {
			t.Errorf("an address is not waited for: %v", err)
		}
	})
}

func TestHealthWatchDoesNotHoldUpAStop(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		m := t.NewMachine("n1")
		watch, err := healthpb.NewHealthClient(t.Conn(m.Start().GRPCAddr())).Watch(t.Context(), &healthpb.HealthCheckRequest{})
		t.Must(err)
		_, err = watch.Recv()
		t.Must(err)
		t.Must(m.Close())
		if last, err := watch.Recv(); last.GetStatus() != healthpb.HealthCheckResponse_NOT_SERVING {
			t.Errorf("the watcher was told %v, %v", last, err)
		}
	})
}
