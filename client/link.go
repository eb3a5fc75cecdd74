package client

import (
	"context"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/status"

	"github.com/sealane/sealane/internal/contract/version"
)

// link is the connection to one node. A call is only given to a link that is connected, so that "no node can be
// reached" is known before anything was sent.
type link interface {
	grpc.ClientConnInterface
	// ready reports whether a call would be sent at once.
	ready() bool
	// startConnecting starts connecting if the link is idle, without waiting.
	startConnecting()
	// connect waits until the link is ready. An error says why it is not.
	connect(context.Context) error
	Close() error
}

// grpcLink implements link with gRPC. gRPC closes the transport of a link that has had no call for idleAfter, and
// reopens it on demand.
type grpcLink struct {
	*grpc.ClientConn
	proxyNote string
}

// Connection timeouts. Keepalive detects a peer that went silent without closing the connection; its interval stays
// above the minimum that nodes allow (10 s).
const (
	idleAfter        = 2 * time.Minute
	connectWithin    = 3 * time.Second
	keepaliveEvery   = 15 * time.Second
	keepaliveTimeout = 5 * time.Second
)

func dialLink(addr string, o Options) (link, error) {
	// gRPC's own retries stay off: a repeated submit needs its idempotency key and its submit_by, which only this
	// package knows about.
	options := append(o.security(),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(maxMessageBytes), grpc.MaxCallSendMsgSize(maxMessageBytes)),
		grpc.WithUserAgent("sealane-go/"+strings.TrimPrefix(version.Current, "v")),
		grpc.WithDisableRetry(), grpc.WithDisableServiceConfig(), grpc.WithIdleTimeout(idleAfter),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: keepaliveEvery, Timeout: keepaliveTimeout}),
		grpc.WithConnectParams(grpc.ConnectParams{
			Backoff: backoff.Config{
				BaseDelay:  50 * time.Millisecond,
				Multiplier: 2,
				Jitter:     0.2,
				MaxDelay:   time.Second,
			},
			MinConnectTimeout: connectWithin,
		}),
	)
	proxy := proxyNote(addr)
	if o.NoProxy {
		options = append(options, grpc.WithNoProxy())
		proxy = ""
	}
	// passthrough: the address is dialled as it stands, without gRPC's resolver.
	conn, err := grpc.NewClient("passthrough:///"+addr, append(options, o.DialOptions...)...)
	if err != nil {
		return nil, err
	}
	return grpcLink{ClientConn: conn, proxyNote: proxy}, nil
}

func (l grpcLink) ready() bool { return l.GetState() == connectivity.Ready }

func (l grpcLink) startConnecting() {
	if l.GetState() == connectivity.Idle {
		l.Connect()
	}
}

func (l grpcLink) connect(ctx context.Context) error {
	err := l.awaitReady(ctx)
	if err != nil && l.proxyNote != "" {
		return &Error{Code: codes.Unavailable, Message: connectText(err) + l.proxyNote}
	}
	return err
}

func (l grpcLink) awaitReady(ctx context.Context) error {
	for {
		switch s := l.GetState(); s {
		case connectivity.Ready:
			return nil
		case connectivity.TransientFailure, connectivity.Shutdown:
			return l.connectError(ctx)
		case connectivity.Idle:
			l.Connect()
			fallthrough
		default:
			if !l.WaitForStateChange(ctx, s) {
				return ctx.Err()
			}
		}
	}
}

// ping makes a health check call, which has no side effects. Any response from a node shows that the node is alive,
// even an error that says that the service does not exist.
func ping(ctx context.Context, l link) error {
	return l.Invoke(ctx, healthpb.Health_Check_FullMethodName, &healthpb.HealthCheckRequest{},
		&healthpb.HealthCheckResponse{})
}

// connectError finds out why there is no connection, which gRPC reveals only in the error of a call. Any response from
// the node counts as success.
func (l grpcLink) connectError(ctx context.Context) error {
	err := ping(ctx, l)
	if err == nil || l.ready() {
		return nil
	}
	if s, ok := status.FromError(err); ok {
		return &Error{Code: s.Code(), Message: s.Message(), cause: err}
	}
	return err
}
