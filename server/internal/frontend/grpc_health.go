package frontend

import (
	"context"
	"sync"
	"time"

	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
)

// healthWatchInterval is how soon a watcher hears of a change.
const healthWatchInterval = 500 * time.Millisecond

// readiness is gRPC's health service, with the same result as /readyz. It does no work between calls.
type readiness struct {
	*health.Server
	services []string
	unready  func() []string
	mu       sync.Mutex // keeps an older answer from overwriting a newer one
}

func (h *readiness) update() {
	h.mu.Lock()
	defer h.mu.Unlock()
	status := healthpb.HealthCheckResponse_SERVING
	if len(h.unready()) > 0 {
		status = healthpb.HealthCheckResponse_NOT_SERVING
	}
	for _, name := range h.services {
		h.SetServingStatus(name, status)
	}
}

// Check answers for one service, or for the node.
func (h *readiness) Check(ctx context.Context, m *healthpb.HealthCheckRequest) (*healthpb.HealthCheckResponse, error) {
	h.update()
	return h.Server.Check(ctx, m)
}

// List answers for every service.
func (h *readiness) List(ctx context.Context, m *healthpb.HealthListRequest) (*healthpb.HealthListResponse, error) {
	h.update()
	return h.Server.List(ctx, m)
}

// Watch sends the present answer and each change.
func (h *readiness) Watch(m *healthpb.HealthCheckRequest, stream healthpb.Health_WatchServer) error {
	h.update()
	done := make(chan error, 1)
	go func() { done <- h.Server.Watch(m, stream) }()
	for {
		select {
		case err := <-done:
			return err
		case <-time.After(healthWatchInterval):
			h.update()
		}
	}
}
