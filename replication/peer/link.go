package peer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/keepalive"
)

// link is the outgoing gRPC connection to one node. It keeps a control stream and a data stream open, and reconnects
// when the node falls silent.
type link struct {
	n    *Network
	node string
	cc   *grpc.ClientConn
	ctx  context.Context // cancelled when the link is closed
	stop context.CancelFunc
	done sync.WaitGroup

	control, data *stream
	numbers       atomic.Uint64 // the number of the latest call, by which its answer is matched to it
	snapshots     chan struct{} // a semaphore for the snapshots being sent to the node
	stats         *counters

	read atomic.Int64 // when something was last received, as Network.now
	// stalled is set if this node closed the last connection without ever having received anything on it. See
	// Network.LosesLargePackets.
	stalled atomic.Bool

	resolving chan struct{} // a mutex that a dial holds while it calls Options.Resolve

	mu        sync.Mutex
	conns     map[*trackedConn]struct{}
	next      string        // the address for the next dial, if redialIfMoved has resolved it already
	downSince time.Duration // when the data stream went down, as Network.now; 0 while it is open
}

func newLink(n *Network, node string, stats *counters) (*link, error) {
	l := &link{
		n:         n,
		node:      node,
		snapshots: make(chan struct{}, maxSnapshots),
		conns:     map[*trackedConn]struct{}{},
		stats:     stats,
	}
	l.resolving = make(chan struct{}, 1)
	l.ctx, l.stop = context.WithCancel(n.ctx)
	secure := cmp.Or(n.opts.Credentials, insecure.NewCredentials())
	var err error
	l.cc, err = grpc.NewClient("passthrough:///"+node,
		grpc.WithTransportCredentials(hostCredentials{secure.Clone()}),
		grpc.WithContextDialer(l.dial),
		grpc.WithPerRPCCredentials(outgoingCheck{l}),
		grpc.WithDisableRetry(),
		grpc.WithDisableServiceConfig(),
		grpc.WithIdleTimeout(0),
		grpc.WithNoProxy(),
		grpc.WithConnectParams(grpc.ConnectParams{
			MinConnectTimeout: n.scaleTimeout(dialTimeout),
			Backoff: backoff.Config{
				BaseDelay:  reconnectFirst,
				Multiplier: 1.6,
				Jitter:     0.2,
				MaxDelay:   reconnectLast,
			},
		}),
		grpc.WithInitialWindowSize(streamWindow),
		grpc.WithInitialConnWindowSize(connectionWindow),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{
			Time:                clientPingAfter,
			Timeout:             n.scaleTimeout(serverPingTimeout),
			PermitWithoutStream: true,
		}),
		grpc.WithDefaultCallOptions(
			grpc.ForceCodecV2(n.codec),
			grpc.MaxCallRecvMsgSize(maxMessageBytes),
			grpc.MaxCallSendMsgSize(maxMessageBytes),
		),
	)
	if err != nil {
		l.stop()
		return nil, fmt.Errorf("peer: connection to %s: %w", node, err)
	}
	if node == AnyNode {
		// No Raft frames go to AnyNode, so it needs no streams. gRPC's own keep-alive is enough for its few calls.
		return l, nil
	}
	l.downSince = max(n.now(), 1)
	l.control = newStream(l, "Control")
	l.data = newStream(l, "Data")
	l.done.Go(l.control.run)
	l.done.Go(l.data.run)
	l.done.Go(l.watch)
	return l, nil
}

func (l *link) close() error {
	// Wait for a running resolve. Any later resolve sees that the link is closed.
	l.resolving <- struct{}{}
	l.stop()
	<-l.resolving
	err := l.cc.Close()
	l.done.Wait()
	return err
}

// trackedConn is a connection that a link has dialled. It remembers its address, and records on the link when bytes
// were last received.
type trackedConn struct {
	net.Conn
	l      *link
	host   string
	at     string        // the address that was dialled
	since  time.Duration // when the connection was made, as Network.now
	silent atomic.Bool   // nothing has been received yet, not even an EOF or a reset
}

func (c *trackedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if n > 0 {
		c.l.read.Store(int64(c.l.n.now()))
	}
	if c.silent.Load() && (n > 0 || errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET)) {
		c.silent.Store(false)
		c.l.stalled.Store(false)
	}
	return n, err
}

func (c *trackedConn) Close() error {
	// The connection counts as stalled only if it has received nothing for a while. A short silence proves nothing,
	// because a TCP proxy with no process behind it also accepts a connection and soon fails it.
	if c.silent.Swap(false) && c.l.n.now()-c.since >= dialTimeout/2 {
		c.l.stalled.Store(true)
	}
	c.l.mu.Lock()
	delete(c.l.conns, c)
	c.l.mu.Unlock()
	return c.Conn.Close()
}

// resolve calls Options.Resolve for the node's address, unless the link is closed. gRPC does not wait for its dials
// when it closes, and Resolve may read a store that the node closes next.
func (l *link) resolve() (address string, ok bool) {
	l.resolving <- struct{}{}
	defer func() { <-l.resolving }()
	if l.ctx.Err() != nil {
		return "", false
	}
	return l.n.opts.Resolve(l.node)
}

// dial looks up the node's current address and connects to it. gRPC calls dial for every connection attempt.
func (l *link) dial(ctx context.Context, _ string) (net.Conn, error) {
	l.mu.Lock()
	address := l.next
	l.next = ""
	l.mu.Unlock()
	if address == "" {
		var ok bool
		address, ok = l.resolve()
		if !ok {
			return nil, fmt.Errorf("%w: no address of node %s is known", ErrUnreachable, l.node)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, l.n.scaleTimeout(dialTimeout))
	defer cancel()
	conn, err := l.n.opts.Dial(ctx, address)
	if err != nil {
		l.stalled.Store(false)
		l.stats.failed(fmt.Errorf("%w: %s at %s: %w", ErrUnreachable, l.node, address, err))
		if errors.Is(err, syscall.ECONNREFUSED) {
			l.n.opts.Refused(l.node)
		}
		return nil, err
	}
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		host = address
	}
	c := &trackedConn{Conn: conn, l: l, host: host, at: address, since: l.n.now()}
	c.silent.Store(true)
	l.read.Store(int64(l.n.now()))
	l.mu.Lock()
	l.conns[c] = struct{}{}
	l.mu.Unlock()
	return c, nil
}

// disconnect records why as the node's last error and closes the link's connections. gRPC then dials again.
func (l *link) disconnect(why error) {
	l.stats.failed(why)
	l.mu.Lock()
	conns := slices.Collect(maps.Keys(l.conns))
	l.mu.Unlock()
	var problems []error
	for _, c := range conns {
		problems = append(problems, c.Close())
	}
	if err := errors.Join(problems...); err != nil {
		l.n.opts.Logger.Debug("closing a dead connection failed", "node", l.node, "error", err)
	}
}

// redialIfMoved is called after a refusal. It disconnects if the node is now reported at another address. The old
// address may belong to a different node, which would keep the connection open and refuse every call.
func (l *link) redialIfMoved(why error) {
	address, ok := l.n.opts.Resolve(l.node)
	l.mu.Lock()
	moved := ok && len(l.conns) > 0
	for c := range l.conns {
		moved = moved && c.at != address
	}
	if moved {
		l.next = address
	}
	l.mu.Unlock()
	if moved {
		l.disconnect(why)
	}
}

// watch is the goroutine that detects a dead connection. It pings a silent node, and disconnects if the silence goes
// on. gRPC's keep-alive would take ten seconds or more to do that.
func (l *link) watch() {
	// Check for silence at the moments when this node sends its heartbeats, because those wake the process anyway.
	tick := time.NewTimer(untilBeat())
	defer tick.Stop()
	var pinged *session
	for {
		select {
		case <-tick.C:
			tick.Reset(untilBeat())
		case <-l.ctx.Done():
			return
		}
		s := l.control.current()
		silence := l.n.now() - time.Duration(l.read.Load())
		if s == nil || silence < pingAfter {
			pinged = nil
			continue
		}
		if pinged != s {
			pinged = s
			s.ping()
			continue
		}
		limit := silentAfter
		if l.busy() {
			limit = busySilentAfter
		}
		if silence >= l.n.scaleTimeout(limit) {
			silence = silence.Round(time.Millisecond)
			l.n.opts.Logger.Warn("a node does not answer; connecting again", "node", l.node, "silent", silence)
			l.disconnect(fmt.Errorf("%w: %s was silent for %v", ErrUnreachable, l.node, silence))
			pinged = nil
		}
	}
}

// busy reports whether so much data is in flight that the answer to a ping may be delayed by it.
func (l *link) busy() bool {
	if len(l.snapshots) > 0 {
		return true
	}
	s := l.data.current()
	return s != nil && s.underWay.Load() > busyBytes
}

// noteCaller is called when the link's node has called this node, which proves that it is up. It cuts a reconnect
// backoff short, or disconnects if the open session is with another process of that node.
func (l *link) noteCaller(p Peer) {
	if l.control == nil {
		return
	}
	switch s := l.control.current(); {
	case s == nil:
		// The node is back, so stop waiting to reconnect. Do that only in TransientFailure. In other states there is no
		// backoff, and gRPC may be writing a map that ResetConnectBackoff reads without a lock, which can crash the
		// process.
		if l.cc.GetState() == connectivity.TransientFailure {
			l.cc.ResetConnectBackoff()
		}
	case s.peer.Boot != p.Boot || s.peer.Replica != p.Replica:
		l.disconnect(fmt.Errorf("%w: %s has restarted", ErrUnreachable, p.Node))
	}
}

// downFor returns how long the data stream has been down, or 0 if it is open.
func (l *link) downFor() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.downSince == 0 {
		return 0
	}
	return l.n.now() - l.downSince
}

func (l *link) setDown(down bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case !down:
		l.downSince = 0
	case l.downSince == 0:
		l.downSince = max(l.n.now(), 1)
	}
}

// hostCredentials verifies the other side's certificate against the host that was dialled. gRPC would use the name of
// the connection, which is the node ID and stays the same when the node's address changes. A server name in the wrapped
// credentials takes precedence.
type hostCredentials struct {
	credentials.TransportCredentials
}

func (h hostCredentials) ClientHandshake(
	ctx context.Context, authority string, conn net.Conn,
) (net.Conn, credentials.AuthInfo, error) {
	if c, ok := conn.(*trackedConn); ok {
		authority = c.host
	}
	return h.TransportCredentials.ClientHandshake(ctx, authority, conn)
}

func (h hostCredentials) Clone() credentials.TransportCredentials {
	return hostCredentials{h.TransportCredentials.Clone()}
}
