package peer

import (
	"cmp"
	"context"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/sealane/sealane/internal/contract/cause"
)

// serviceConn is the gRPC connection to a node that Network.Conn returns. It adds this node's identity to each call and
// checks the identity in the response. A call that reached the wrong node fails with FailedPrecondition. Each call
// names the intended node, so the wrong node has refused the call rather than acted on it.
type serviceConn struct{ l *link }

// Invoke makes a unary call, and checks which node answered.
func (c *serviceConn) Invoke(
	ctx context.Context, method string, request, answer any, options ...grpc.CallOption,
) error {
	if err := c.stall(ctx); err != nil {
		return err
	}
	pairs := c.l.n.metadataTo(c.l.node)
	var header metadata.MD
	options = append(options[:len(options):len(options)], grpc.Header(&header))
	err := c.l.cc.Invoke(metadata.AppendToOutgoingContext(ctx, pairs...), method, request, answer, options...)
	// Without an identity in the response, the call reached no node or was refused, and there is no responder to check.
	if err != nil && len(header.Get(identityKey)) == 0 {
		c.l.redialIfNoCommonKey(err)
		return err
	}
	return cmp.Or(c.checkResponder(header), err)
}

// NewStream opens a stream.
func (c *serviceConn) NewStream(
	ctx context.Context, desc *grpc.StreamDesc, method string, options ...grpc.CallOption,
) (grpc.ClientStream, error) {
	if err := c.stall(ctx); err != nil {
		return nil, err
	}
	pairs := c.l.n.metadataTo(c.l.node)
	s, err := c.l.cc.NewStream(metadata.AppendToOutgoingContext(ctx, pairs...), desc, method, options...)
	if err != nil {
		return nil, err
	}
	return &callStream{ClientStream: s, c: c}, nil
}

func (c *serviceConn) stall(ctx context.Context) error {
	if err := c.l.n.opts.Intercept.stall(ctx, c.l.n.opts.Node, c.l.node, ClassCall); err != nil {
		if ctx.Err() != nil {
			return status.FromContextError(ctx.Err()).Err()
		}
		return status.Error(codes.Unavailable, err.Error())
	}
	return nil
}

// checkResponder checks the identity in a response's header, and records that the node was heard.
func (c *serviceConn) checkResponder(header metadata.MD) error {
	p, err := c.l.n.checkAnswer(c.l.node, header)
	if err != nil {
		c.l.stats.failed(err)
		return cause.Status(codes.FailedPrecondition, err)
	}
	c.l.stats.heard(p, c.l.n.now())
	return nil
}

// callStream is a client stream that checks the responder's identity before it returns the first message.
type callStream struct {
	grpc.ClientStream
	c    *serviceConn
	once sync.Once
	err  error
}

// RecvMsg receives a message.
func (s *callStream) RecvMsg(m any) error {
	if err := s.ClientStream.RecvMsg(m); err != nil {
		return err
	}
	s.once.Do(func() {
		header, err := s.Header()
		if err != nil {
			s.err = err
			return
		}
		s.err = s.c.checkResponder(header)
	})
	return s.err
}
