package peer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/keepalive"
)

// Network holds this node's peer server and its connections to all other nodes. All Raft groups of the node share it.
type Network struct {
	opts   Options
	server *grpc.Server
	codec  codec
	began  time.Time
	ctx    context.Context // ends with Close
	cancel context.CancelFunc
	served chan error

	receiving chan struct{} // semaphore: one token for each incoming snapshot

	mu       sync.RWMutex
	closed   bool
	links    map[string]*link
	groups   map[uint32]*Transport
	counters map[string]*counters
	streams  map[*Call]struct{} // the open incoming streams, for Recheck
}

// New creates a Network and starts to serve the peer port. Attach each Raft group with Network.Transport.
func New(o Options) (*Network, error) {
	if err := o.Validate(); err != nil {
		return nil, err
	}
	o = o.withDefaults()
	n := &Network{
		opts:     o,
		codec:    newCodec(),
		began:    time.Now(),
		served:   make(chan error, 1),
		links:    map[string]*link{},
		groups:   map[uint32]*Transport{},
		counters: map[string]*counters{},
		streams:  map[*Call]struct{}{},

		receiving: make(chan struct{}, maxReceiving),
	}
	n.ctx, n.cancel = context.WithCancel(context.Background())
	credentials := cmp.Or(o.Credentials, insecure.NewCredentials())
	options := []grpc.ServerOption{
		grpc.Creds(credentials),
		grpc.ForceServerCodecV2(n.codec),
		grpc.MaxRecvMsgSize(maxMessageBytes),
		grpc.MaxSendMsgSize(maxMessageBytes),
		grpc.InitialWindowSize(streamWindow),
		grpc.InitialConnWindowSize(connectionWindow),
		grpc.ConnectionTimeout(n.scaleTimeout(openTimeout)),
		grpc.WaitForHandlers(true),
		grpc.KeepaliveParams(keepalive.ServerParameters{
			Time:    serverPingAfter,
			Timeout: n.scaleTimeout(serverPingTimeout),
		}),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: time.Second, PermitWithoutStream: true}),
		grpc.UnaryInterceptor(n.receiveUnary),
		grpc.StreamInterceptor(n.receiveStream),
	}
	n.server = grpc.NewServer(append(options, o.ServerOptions...)...)
	n.server.RegisterService(&framesService, n)
	if o.Register != nil {
		o.Register(n.server)
	}
	go func() { n.served <- n.server.Serve(o.Listener) }()
	return n, nil
}

// Transport attaches a group and returns the transport for its Raft. A group can have only one transport at a time. If
// it has one already, or the network is closed, the returned transport receives nothing and fails every call with
// ErrAttached or ErrClosed.
func (n *Network) Transport(group uint32) *Transport {
	t := newTransport(n, group)
	n.mu.Lock()
	defer n.mu.Unlock()
	switch {
	case n.closed:
		t.refused = ErrClosed
	case n.groups[group] != nil:
		t.refused = fmt.Errorf("%w: group %d", ErrAttached, group)
	default:
		n.groups[group] = t
		go t.deliver()
		return t
	}
	close(t.delivered)
	n.opts.Logger.Error("a group's transport was refused", "group", group, "error", t.refused)
	return t
}

func (n *Network) detach(t *Transport) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.groups[t.group] == t {
		delete(n.groups, t.group)
	}
}

func (n *Network) group(number uint32) *Transport {
	n.mu.RLock()
	defer n.mu.RUnlock()
	return n.groups[number]
}

// Conn returns a gRPC connection to a node, for calling the services that were added with Options.Register. The
// connection is established on demand, and again when it breaks. While it is down, a call without grpc.WaitForReady
// fails at once. Every call checks that the intended node has answered.
func (n *Network) Conn(node string) (grpc.ClientConnInterface, error) {
	l, err := n.link(node)
	if err != nil {
		return nil, err
	}
	return &serviceConn{l}, nil
}

// link returns the outgoing connection to a node, and creates it on first use.
func (n *Network) link(node string) (*link, error) {
	n.mu.RLock()
	l, closed := n.links[node], n.closed
	n.mu.RUnlock()
	if closed {
		return nil, ErrClosed
	}
	if l != nil {
		return l, nil
	}
	if node == n.opts.Node {
		return nil, fmt.Errorf("%w: node %s asks for a connection to itself", ErrIdentity, node)
	}
	if node == "" || len(node) > maxNodeBytes {
		return nil, fmt.Errorf("%w: node id %q, want 1 to %d bytes", ErrIdentity, node, maxNodeBytes)
	}
	stats := n.countersOf(node)
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.closed {
		return nil, ErrClosed
	}
	if l := n.links[node]; l != nil {
		return l, nil
	}
	l, err := newLink(n, node, stats)
	if err != nil {
		return nil, err
	}
	n.links[node] = l
	return l, nil
}

// flushAppends sends, on every link, the appends that are being held for the next beat.
func (n *Network) flushAppends() {
	n.mu.RLock()
	defer n.mu.RUnlock()
	for _, l := range n.links {
		if l.data == nil {
			continue
		}
		if s := l.data.current(); s != nil {
			s.out.flush()
		}
	}
}

// Forget closes the connection to a node that was removed from the cluster, and drops its counters. A later call to
// that node would open a new connection.
func (n *Network) Forget(node string) error {
	n.mu.Lock()
	l := n.links[node]
	delete(n.links, node)
	delete(n.counters, node)
	n.mu.Unlock()
	if l == nil {
		return nil
	}
	return l.close()
}

// heard records that the process p of another node has just called, and tells that node's link.
func (n *Network) heard(p Peer) {
	n.countersOf(p.Node).heard(p, n.now())
	n.mu.RLock()
	l := n.links[p.Node]
	n.mu.RUnlock()
	if l != nil {
		l.noteCaller(p)
	}
}

// now returns the monotonic time since the network was created.
func (n *Network) now() time.Duration { return time.Since(n.began) }

// Close ends all connections and groups, fails every call that waits, and returns when no goroutine is left. Close the
// Raft groups first.
func (n *Network) Close() error {
	n.mu.Lock()
	if n.closed {
		n.mu.Unlock()
		return nil
	}
	n.closed = true
	links, groups := n.links, n.groups
	n.links = map[string]*link{}
	n.groups = map[uint32]*Transport{}
	n.mu.Unlock()

	n.cancel()
	var problems []error
	for _, t := range groups {
		problems = append(problems, t.Close())
	}
	for _, l := range links {
		problems = append(problems, l.close())
	}
	n.server.Stop()
	if err := <-n.served; err != nil && !errors.Is(err, grpc.ErrServerStopped) {
		problems = append(problems, fmt.Errorf("peer: serve: %w", err))
	}
	return errors.Join(problems...)
}
