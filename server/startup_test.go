package server

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

func probeStatus(address, path string) int {
	c := &http.Client{Timeout: patience, Transport: &http.Transport{DisableKeepAlives: true}}
	r, err := c.Get("http://" + address + path)
	if err != nil {
		return 0
	}
	r.Body.Close()
	return r.StatusCode
}

// Founders start one after the other, under advertised addresses, and the first one's name is published late.
func TestStartUnderAnOrchestrator(t *testing.T) {
	c := &trio{t: t, cfg: map[string]Config{}, disks: map[string]*vfs.MemFS{}, nodes: map[string]*Node{}}
	published, publish := context.WithCancel(t.Context())
	defer publish()
	var tries atomic.Int32
	initial := make([]string, 3)
	for i := range initial {
		cfg := c.config(fmt.Sprint("n", i+1))
		cfg.Shards, cfg.HTTPAddr, cfg.InitialCluster = 1, freePort(t), initial
		cfg.AdvertisePeerAddr, cfg.PeerAddr = cfg.PeerAddr, "localhost:1"
		cfg.AdvertiseGRPCAddr, cfg.AdvertiseHTTPAddr = cfg.NodeID+".example:1", cfg.NodeID+".example:2"
		cfg.Seams.Listen = func(address string) (net.Listener, error) {
			if address != cfg.PeerAddr {
				return net.Listen("tcp", address)
			}
			if n := tries.Add(1); n <= 2 {
				return nil, []error{&net.DNSError{IsNotFound: true}, syscall.EADDRNOTAVAIL}[n-1]
			}
			publish()
			return net.Listen("tcp", cfg.AdvertisePeerAddr)
		}
		c.cfg[cfg.NodeID], initial[i] = cfg, cfg.NodeID+"="+cfg.AdvertisePeerAddr
	}
	var starting sync.WaitGroup
	t.Cleanup(func() { starting.Wait(); c.stopAll() })
	starting.Go(func() { c.start("n1") })
	address := c.cfg["n1"].HTTPAddr
	select {
	case <-published.Done():
	case <-time.After(patience):
		t.Fatal("the node did not wait for its name")
	}
	if alive, ready := probeStatus(address, "/healthz"), probeStatus(address, "/readyz"); alive != 200 || ready != 503 {
		t.Errorf("while it waits for the other founders: /healthz %d, /readyz %d", alive, ready)
	}
	if code := probeStatus(address, "/v1/messages"); code != 503 {
		t.Errorf("a call while it waits: %d", code)
	}
	starting.Go(func() { c.start("n2") })
	starting.Go(func() { c.start("n3") })
	if starting.Wait(); t.Failed() {
		return
	}
	s := newStreamer(t, c.nodes["n1"])
	s.until("the advertised addresses", func() bool {
		text := rest(s, &sealanev1.Cluster{}, "GET cluster", "").String()
		return strings.Contains(text, "n2.example:1") && strings.Contains(text, "n3.example:2") && !strings.Contains(text, "localhost")
	})

	health := healthpb.NewHealthClient(c.conn("n1"))
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	watch, err := health.Watch(ctx, &healthpb.HealthCheckRequest{})
	agree := func(code int, want healthpb.HealthCheckResponse_ServingStatus) {
		for m := (&healthpb.HealthCheckResponse{}); m.GetStatus() != want; m, err = watch.Recv() {
			if err != nil {
				t.Fatalf("watching for %v: %v", want, err)
			}
		}
		s.until(want.String(), func() bool {
			m, _ := health.Check(ctx, &healthpb.HealthCheckRequest{Service: "sealane.v1.DeliveryService"})
			return m.GetStatus() == want && probeStatus(address, "/readyz") == code
		})
	}
	agree(200, healthpb.HealthCheckResponse_SERVING)
	c.stop("n2")
	c.stop("n3")
	agree(503, healthpb.HealthCheckResponse_NOT_SERVING)
}

func TestWaitingForANameCanBeInterrupted(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	cfg := (&trio{t: t}).config("n1")
	cfg.GRPCAddr = "localhost:0"
	cfg.Seams.Listen = func(string) (net.Listener, error) { cancel(); return nil, syscall.EADDRNOTAVAIL }
	if _, err := Open(ctx, cfg, testLog("n1")); !errors.Is(err, context.Canceled) {
		t.Errorf("a name: %v", err)
	}
	cfg.GRPCAddr = "127.0.0.1:0"
	if _, err := Open(t.Context(), cfg, testLog("n1")); !errors.Is(err, syscall.EADDRNOTAVAIL) {
		t.Errorf("an address is not waited for: %v", err)
	}
}
