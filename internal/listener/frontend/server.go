package frontend

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	"github.com/sealane/sealane/internal/base/access"
	"github.com/sealane/sealane/internal/base/auth"
	"github.com/sealane/sealane/internal/base/config"
	"github.com/sealane/sealane/internal/base/localuser"
	"github.com/sealane/sealane/internal/base/metrics"
	"github.com/sealane/sealane/internal/base/process"
)

// Server holds the client listeners of a node and the servers behind them.
type Server struct {
	GRPC      *grpc.Server
	health    *readiness
	http      *http.Server
	monitor   *http.Server // serves monitor-addr; unused if that is not set
	serving   sync.WaitGroup
	proc      *process.Process
	bound     *Listeners
	guard     *guard
	dismissed atomic.Uint64 // counts the HTTP responses that have told a client to reconnect; see dismissWhileStopping
	// early and earlyMonitor handle the HTTP and monitor ports, and hold calls until Serve. They share the channel that
	// signals the end of startup, so closing it releases the calls on both ports.
	early, earlyMonitor *startupHandler
}

// Listeners are the client ports. They are bound before the node starts, so that a port in use fails at once.
type Listeners struct {
	GRPC, HTTP net.Listener
	Monitor    net.Listener // nil without monitor-addr
}

// Listen binds the client ports.
func Listen(ctx context.Context, cfg *config.Config, log *slog.Logger) (*Listeners, error) {
	l := &Listeners{}
	var err error
	if l.GRPC, err = config.AwaitListen(ctx, cfg, log, "grpc-addr", cfg.GRPCAddr); err != nil {
		return nil, err
	}
	if l.HTTP, err = config.AwaitListen(ctx, cfg, log, "http-addr", cfg.HTTPAddr); err != nil {
		return nil, errors.Join(err, l.GRPC.Close())
	}
	if cfg.MonitorAddr == "" {
		return l, nil
	}
	if l.Monitor, err = config.AwaitListen(ctx, cfg, log, "monitor-addr", cfg.MonitorAddr); err != nil {
		return nil, errors.Join(err, l.GRPC.Close(), l.HTTP.Close())
	}
	log.Info("health checks and metrics are served without TLS or a key", "monitor-addr", l.Monitor.Addr().String())
	return l, nil
}

// Limits of the HTTP server.
const (
	maxHeaderBytes    = 64 << 10
	ReadHeaderTimeout = 10 * time.Second
	// readTimeout bounds reading one request, body included: 16 MiB at a slow 256 KiB/s.
	readTimeout = 90 * time.Second
	IdleTimeout = 2 * time.Minute
)

// Start serves health probes on the HTTP and monitor ports. Until Serve is called, any other HTTP call waits for up to
// startWait and is then refused.
func Start(proc *process.Process, sec *auth.Security, m *metrics.Metrics, bound *Listeners) *Server {
	d := &Server{proc: proc, bound: bound}
	d.guard = &guard{
		log:             proc.Log,
		bugs:            proc.Bugs,
		metrics:         m,
		security:        sec,
		clients:         proc.Descriptors.Clients,
		memory:          proc.Memory,
		maxPayloadBytes: proc.Config.MaxPayloadBytes,
	}
	decided := make(chan struct{})
	d.early = &startupHandler{prober: monitorCaller, decided: decided}
	if sec.Callers != nil {
		d.early.prober = access.Nobody()
	}
	d.http = d.newHTTP(d.dismissWhileStopping(d.early))
	if sec.ClientTLS != nil {
		d.http.TLSConfig = sec.ClientTLS.HTTP()
	}
	d.serveHTTP("http", d.http, bound.HTTP)

	d.earlyMonitor = &startupHandler{prober: monitorCaller, decided: decided}
	d.monitor = d.newHTTP(monitorPaths(d.earlyMonitor))
	d.monitor.WriteTimeout = monitorWriteTimeout
	if bound.Monitor != nil {
		d.serveHTTP("monitor", d.monitor, bound.Monitor)
	}
	return d
}

func (d *Server) newHTTP(h http.Handler) *http.Server {
	return &http.Server{
		Handler:           h,
		ReadHeaderTimeout: ReadHeaderTimeout,
		ReadTimeout:       readTimeout,
		IdleTimeout:       IdleTimeout,
		MaxHeaderBytes:    maxHeaderBytes,
		ConnState:         d.guard.connState,
		ConnContext:       localuser.ConnContext,
		HTTP2:             http2Windows(d.proc.Memory.Plan),
		ErrorLog:          slog.NewLogLogger(d.proc.Log.Handler(), slog.LevelDebug), // errors caused by clients
	}
}

// serveHTTP serves a port in the background, with TLS if the server has a configuration for it.
func (d *Server) serveHTTP(port string, s *http.Server, l net.Listener) {
	serve := s.Serve
	if s.TLSConfig != nil {
		serve = func(l net.Listener) error { return s.ServeTLS(l, "", "") }
	}
	d.serving.Go(func() {
		if err := serve(d.guard.clients.Limit(l)); err != nil && !errors.Is(err, http.ErrServerClosed) {
			d.proc.Fail(fmt.Errorf("%s listener: %w", port, err))
		}
	})
}

// Serve installs the services, and starts serving API calls over gRPC and HTTP.
func (d *Server) Serve(s *Services) (err error) {
	d.guard.portal = s.Portal
	d.guard.filter = s.Filter
	d.guard.overQuota = s.OverQuota
	d.guard.requireFloor = s.RequireFloor
	if d.early.handler, err = newGateway(d.proc.Config, s, d.guard); err != nil {
		return err
	}
	d.earlyMonitor.handler = newMonitor(s, d.guard.metrics)
	d.GRPC, d.health = newGRPC(d.guard, s)
	close(d.early.decided)
	d.serving.Go(func() {
		err := d.GRPC.Serve(d.proc.Descriptors.Clients.Limit(d.bound.GRPC))
		if err != nil && !errors.Is(err, grpc.ErrServerStopped) {
			d.proc.Fail(fmt.Errorf("grpc listener: %w", err))
		}
	})
	return nil
}

// Close stops accepting calls, and reports NOT_SERVING to gRPC health checks. It waits for running calls until the
// context ends, then aborts the rest. An aborted submit may have been accepted.
func (d *Server) Close(ctx context.Context) error {
	if d.GRPC == nil {
		close(d.early.decided)
		defer d.serving.Wait()
		return errors.Join(d.bound.GRPC.Close(), d.http.Close(), d.monitor.Close())
	}
	d.health.Shutdown()
	closing, closed := context.WithCancel(ctx)
	defer closed()
	go d.guard.clients.CloseIdle(closing)
	stopped := make(chan struct{})
	go func() {
		d.GRPC.GracefulStop()
		close(stopped)
	}()
	err := shutDown(ctx, "http", d.http)
	select {
	case <-stopped:
	case <-ctx.Done():
		d.GRPC.Stop()
		<-stopped
		err = errors.Join(err, fmt.Errorf("grpc listener: calls were cut: %w", ctx.Err()))
	}
	err = errors.Join(err, shutDown(ctx, "monitor", d.monitor))
	d.serving.Wait()
	return err
}

func shutDown(ctx context.Context, port string, s *http.Server) error {
	if err := s.Shutdown(ctx); err != nil {
		return errors.Join(fmt.Errorf("%s listener: %w", port, err), s.Close())
	}
	return nil
}

// Advertised returns the address of a client port to give to others. It uses the bound port with the configured host
// name, since certificates hold names. For a listener on all interfaces it uses the host name in the node's peer
// address. Without auth-config it returns the bound address unchanged.
func Advertised(cfg *config.Config, configured string, bound net.Addr) string {
	host, _, err := net.SplitHostPort(configured)
	_, port, errBound := net.SplitHostPort(bound.String())
	if cfg.AuthConfig == "" || errors.Join(err, errBound) != nil {
		return bound.String()
	}
	if ip := net.ParseIP(host); host == "" || ip != nil && ip.IsUnspecified() {
		host, _, err = net.SplitHostPort(config.PeerAddress(cfg))
		if err != nil || host == "" {
			return bound.String()
		}
	}
	return net.JoinHostPort(host, port)
}
