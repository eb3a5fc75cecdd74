package peer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"github.com/sealane/sealane/replication"
)

// Options configures a Network. A field whose comment names a default gets that default if it is left zero.
type Options struct {
	// Node is this node's id, 1 to 238 bytes of UTF-8 without '@', and not AnyNode. Required.
	Node string
	// Replica is this node's replica ID: the node ID, '@' and an identifier of the data directory, in at most 255
	// bytes. Required.
	Replica string
	// Boot is random and new at every start of the process. It is required and must not be 0.
	Boot uint64
	// Incarnation returns the random identity of the cluster, or 0 while it is not known. It is called for every
	// handshake and every call. Default: 0.
	Incarnation func() uint64
	// ApplyVersions returns the apply versions that this node supports and requires. It is called for every handshake
	// and every call. Default: zero, which requires nothing of peers.
	ApplyVersions func() ApplyVersions
	// Listener is the peer port. Required. The network closes it.
	Listener net.Listener
	// Dial connects to an address. It should return when ctx ends, which is after 800 ms with the default election
	// timeout. Default: TCP with keep-alive.
	Dial func(ctx context.Context, address string) (net.Conn, error)
	// Resolve returns the newest peer address of a node, or of AnyNode. It is called at every attempt to connect, so it
	// must not block. Required.
	Resolve func(node string) (address string, ok bool)
	// Credentials secure both incoming and outgoing connections; nil means no security. Unless the credentials set a
	// server name, the other side's certificate must name the host that was dialled.
	Credentials credentials.TransportCredentials
	// Register adds other services to the peer server.
	Register func(grpc.ServiceRegistrar)
	// ServerOptions are further options of the peer server. Chained interceptors see only the calls that were admitted.
	ServerOptions []grpc.ServerOption
	// Authorize may refuse a call on the evidence of its connection, before this node sends or reveals anything. The
	// caller receives the reason. Authorize runs for every call, and must not wait for other nodes. The default allows
	// every call.
	Authorize func(Call) error
	// Admit may refuse a process of another node, whether that process calls or is called. A refused caller receives
	// the reason. Admit runs for every call, so it may block only the first time that it sees a process. The default
	// admits every process.
	Admit func(Peer) error
	// Intercept lets a simulation drop, delay or duplicate each frame and call that this node sends. Default: no
	// faults.
	Intercept Intercept
	// Logger receives what an operator should know. Default: slog.Default().
	Logger *slog.Logger
	// ElectionTimeout is the election timeout of the Raft groups, and the timeout of a vote request. A value above the
	// default, for a slow network, lengthens the other timeouts in proportion. Default:
	// replication.DefaultElectionTimeout.
	ElectionTimeout time.Duration
	// Refused is called whenever a node's machine refuses a connection to its peer port. It must not block.
	Refused func(node string)
}

// Validate reports every problem at once, each wrapped in ErrOptions and naming its field.
func (o Options) Validate() error {
	var problems []error
	bad := func(format string, args ...any) {
		problems = append(problems, fmt.Errorf("%w: "+format, append([]any{ErrOptions}, args...)...))
	}
	if err := (Peer{Node: o.Node, Replica: o.Replica, Boot: o.Boot}).valid(); err != nil {
		bad("Node, Replica, Boot: %w", err)
	}
	if o.Node == AnyNode {
		bad("Node is %q, which stands for a node whose id is not known", o.Node)
	}
	if o.Listener == nil {
		bad("Listener is required")
	}
	if o.Resolve == nil {
		bad("Resolve is required")
	}
	return errors.Join(problems...)
}

func (o Options) withDefaults() Options {
	if o.Incarnation == nil {
		o.Incarnation = func() uint64 { return 0 }
	}
	if o.ApplyVersions == nil {
		o.ApplyVersions = func() ApplyVersions { return ApplyVersions{} }
	}
	o.ElectionTimeout = cmp.Or(o.ElectionTimeout, replication.DefaultElectionTimeout)
	if o.Dial == nil {
		o.Dial = newDialer().dial
	}
	if o.Authorize == nil {
		o.Authorize = func(Call) error { return nil }
	}
	if o.Refused == nil {
		o.Refused = func(string) {}
	}
	o.Logger = cmp.Or(o.Logger, slog.Default())
	return o
}

// scaleTimeout lengthens a timeout from limits.go by the factor by which the election timeout exceeds its default.
func (n *Network) scaleTimeout(d time.Duration) time.Duration {
	return replication.ScaleTimeout(n.opts.ElectionTimeout, d)
}
