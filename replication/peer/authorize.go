package peer

import (
	"context"
	"io"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	grpcpeer "google.golang.org/grpc/peer"

	"github.com/sealane/sealane/internal/contract/cause"
)

// Call describes an incoming or outgoing gRPC call to Options.Authorize.
type Call struct {
	// Outgoing means that this node is about to send the call. Otherwise it has received it.
	Outgoing bool
	// For an outgoing call, Node is the node that is called, which may be AnyNode. For an incoming call, Node and
	// Replica are the IDs that the caller claims to have.
	Node, Replica string
	// Method is the full name of an incoming call, and Source the address that it comes from.
	Method, Source string
	// Auth is what Options.Credentials have found out about the other end of the call's connection.
	Auth credentials.AuthInfo
}

// IsRaft reports whether an incoming call carries Raft's messages.
func (c Call) IsRaft() bool { return strings.HasPrefix(c.Method, "/"+framesServiceName+"/") }

// incomingCall builds the Call for an incoming request from its gRPC context.
func incomingCall(ctx context.Context, method string, from Peer) Call {
	c := Call{Node: from.Node, Replica: from.Replica, Method: method}
	if p, ok := grpcpeer.FromContext(ctx); ok {
		c.Source = p.Addr.String()
		c.Auth = p.AuthInfo
	}
	return c
}

// outgoingCheck runs Options.Authorize for outgoing calls. It poses as per-call credentials, because gRPC asks for
// those after it has chosen the call's connection and before it sends anything.
type outgoingCheck struct{ l *link }

func (o outgoingCheck) GetRequestMetadata(ctx context.Context, _ ...string) (map[string]string, error) {
	info, _ := credentials.RequestInfoFromContext(ctx)
	if err := o.l.n.opts.Authorize(Call{Outgoing: true, Node: o.l.node, Auth: info.AuthInfo}); err != nil {
		// gRPC would replace most other status codes from per-call credentials with Internal.
		return nil, cause.Status(codes.Unauthenticated, err)
	}
	return nil, nil
}

func (outgoingCheck) RequireTransportSecurity() bool { return false }

// redialIfNoCommonKey disconnects if err says that the two nodes share no cluster key. Nodes compare keys only when
// they connect, so a corrected key file takes effect only on a new connection.
func (l *link) redialIfNoCommonKey(err error) {
	if err != nil && cause.Of(err).Code == cause.NoCommonKey {
		l.disconnect(err)
	}
}

// track remembers an incoming stream for Recheck until the function that it returns is called.
func (n *Network) track(c Call) (forget func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.streams[&c] = struct{}{}
	return func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		delete(n.streams, &c)
	}
}

// Recheck runs Options.Authorize again for every open incoming stream, because a stream can outlast its caller's
// membership of the cluster. It closes the connection of each stream that is now refused, provided that its Call.Auth
// is an io.Closer.
func (n *Network) Recheck() {
	n.mu.RLock()
	var open []Call
	for c := range n.streams {
		open = append(open, *c)
	}
	n.mu.RUnlock()
	for _, c := range open {
		if conn, ok := c.Auth.(io.Closer); ok && n.opts.Authorize(c) != nil {
			_ = conn.Close() // another stream on the same connection may have closed it already
		}
	}
}
