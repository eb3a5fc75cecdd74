package frontend

import (
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/sealane/sealane/internal/base/access"
	"github.com/sealane/sealane/internal/base/metrics"
)

// The monitor port has no authentication, so the number and duration of its scrapes are bounded.
const (
	maxOpenScrapes      = 4
	monitorWriteTimeout = time.Minute
)

// monitorCaller is the identity of every caller on the monitor port, which has no authentication.
var monitorCaller = &access.Caller{Roles: access.Monitor}

// monitorPaths passes the three paths of the monitor port to next. No other is served, also while the node starts.
func monitorPaths(next http.Handler) http.Handler {
	mux := http.NewServeMux()
	for _, path := range []string{"/healthz", "/readyz", "/metrics"} {
		mux.Handle("GET "+path, next)
	}
	return mux
}

// newMonitor answers the paths of the monitor port once the node has its services.
func newMonitor(s *Services, m *metrics.Metrics) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("/healthz", func(w http.ResponseWriter, _ *http.Request) {
		writeHealth(w, monitorCaller, s.Failures())
	})
	mux.HandleFunc("/readyz", func(w http.ResponseWriter, r *http.Request) {
		writeHealth(w, monitorCaller, s.unreadyFor(r))
	})
	mux.Handle("/metrics", promhttp.HandlerFor(m.Registry, promhttp.HandlerOpts{MaxRequestsInFlight: maxOpenScrapes}))
	return mux
}
