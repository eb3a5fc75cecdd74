package descriptors

import (
	"context"
	"net"
	"net/http"

	"google.golang.org/grpc"
	"google.golang.org/grpc/peer"
)

// Begin notes that a gRPC call has begun. The caller must call End on the result.
func (p *Pool) Begin(ctx context.Context) *Conn {
	from, ok := peer.FromContext(ctx)
	if !ok {
		return nil
	}
	c := p.find(from.LocalAddr, from.Addr)
	c.begin()
	return c
}

// ServerOptions make a gRPC server report its calls to the pool.
func (p *Pool) ServerOptions() []grpc.ServerOption {
	unary := func(ctx context.Context, request any, _ *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
		defer p.Begin(ctx).End()
		return handler(ctx, request)
	}
	stream := func(server any, s grpc.ServerStream, _ *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
		defer p.Begin(s.Context()).End()
		return handler(server, s)
	}
	return []grpc.ServerOption{grpc.ChainUnaryInterceptor(unary), grpc.ChainStreamInterceptor(stream)}
}

// ConnState is the hook by which an http.Server reports its requests to the pool.
func (p *Pool) ConnState(conn net.Conn, state http.ConnState) {
	c := p.find(conn.LocalAddr(), conn.RemoteAddr())
	switch {
	case c == nil:
	case state == http.StateActive && c.rank() != inCall:
		c.isHTTP.Store(true)
		c.begin()
	case state == http.StateIdle && c.rank() == inCall:
		c.End()
	}
}
