// Package simnet is a network in memory, for tests on fake time. Nothing in it waits for the operating system, so a
// testing/synctest bubble can advance its clock whenever all connections are idle.
package simnet

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"strings"
	"sync"
	"syscall"
	"time"
)

// Errors that a real network would return.
var (
	errRefused = fmt.Errorf("sim: %w", syscall.ECONNREFUSED)
	ErrReset   = fmt.Errorf("sim: %w", syscall.ECONNRESET)
)

// Network carries bytes between named hosts as TCP does: a connection delivers its data complete and in order, or ends.
// Each host listens at its own addresses. Each direction between two hosts can be held (silently blocked), delayed, or
// made to reset connections at random.
type Network struct {
	mu        sync.Mutex
	changed   sync.Cond // signals link changes to dialers
	random    *rand.Rand
	hosts     map[string]*Process // the process that listens at each address
	links     map[direction]*link
	processes map[string]*Process // the newest process of each host
	ports     int                 // number of addresses that FreeAddress has returned
}

// direction is one way between two hosts.
type direction struct{ from, to string }

// link holds the faults of one direction between two hosts. The network's lock guards it.
type link struct {
	held          int           // number of Hold calls not yet released; above 0, all traffic is blocked
	latency       time.Duration // each piece takes exactly this long, in addition to the delay
	delay         time.Duration // each piece takes between 1 and 1.5 times this long
	resets        int           // per mille of pieces that reset their connection
	firewalled    bool          // connections dialled in this direction are blocked both ways
	maxWriteBytes int           // a larger write stalls its connection; 0 means no limit
	pipes         map[*pipe]struct{}
	carried       Traffic
}

// Traffic counts writes to connections.
type Traffic struct{ Writes, Bytes int }

// Carried returns all traffic so far, except that from and to one host.
func (n *Network) Carried(except string) (sum Traffic) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for d, l := range n.links {
		if d.from != except && d.to != except {
			sum.Writes += l.carried.Writes
			sum.Bytes += l.carried.Bytes
		}
	}
	return sum
}

// New returns a network without faults. The seed decides the delays and resets of the faults that are added.
func New(seed uint64) *Network {
	n := &Network{
		random:    rand.New(rand.NewPCG(seed, 0x4e7)),
		hosts:     map[string]*Process{},
		links:     map[direction]*link{},
		processes: map[string]*Process{},
	}
	n.changed.L = &n.mu
	return n
}

// FreeAddress returns an address that it has not returned before. All hosts share the loopback address, because nodes
// without TLS accept no other.
func (n *Network) FreeAddress() string {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.ports++
	return fmt.Sprint("127.0.0.1:", 10_000+n.ports)
}

// resolve replaces localhost, the only host name that this network knows, by 127.0.0.1.
func resolve(address string) string { return strings.Replace(address, "localhost:", "127.0.0.1:", 1) }

// link returns the state of one direction, and creates it if necessary. The caller holds the network's lock.
func (n *Network) link(d direction) *link {
	l := n.links[d]
	if l == nil {
		l = &link{pipes: map[*pipe]struct{}{}}
		n.links[d] = l
	}
	return l
}

// Process is one process on a host: its listeners and connections end with it.
type Process struct {
	// Latency delays all that the process writes, in addition to the faults. It is set before the first connection.
	Latency time.Duration

	n         *Network
	host      string
	dead      bool
	listeners map[string]*listener
	conns     map[*conn]struct{}
}

// Boot starts a process on a host. Connections of an earlier process that was killed silently are now reset, as a
// rebooted machine resets connections that it does not know.
func (n *Network) Boot(host string) *Process {
	n.mu.Lock()
	defer n.mu.Unlock()
	if old := n.processes[host]; old != nil && old.dead {
		old.resetAll()
	}
	s := &Process{n: n, host: host, listeners: map[string]*listener{}, conns: map[*conn]struct{}{}}
	n.processes[host] = s
	return s
}

// Kill ends a process at once. A silent kill is like a power loss: nobody is notified and nothing answers. Otherwise
// its connections are reset.
func (s *Process) Kill(silently bool) {
	s.n.mu.Lock()
	defer s.n.mu.Unlock()
	s.dead = true
	for c := range s.conns {
		c.in.cut(ErrReset, false)  // the dead process reads nothing more
		c.out.cut(ErrReset, false) // and its writes go nowhere
	}
	if !silently {
		s.resetAll()
		for address, l := range s.listeners {
			l.abandon(s.n, address)
		}
	}
	s.n.changed.Broadcast()
}

// resetAll resets every connection for its other side. The caller holds the lock.
func (s *Process) resetAll() {
	for c := range s.conns {
		c.in.cut(ErrReset, true)
		c.out.cut(ErrReset, true)
		delete(s.conns, c)
	}
	for address, l := range s.listeners {
		if s.dead {
			l.abandon(s.n, address)
		}
	}
}

// Listen opens a listener of this process. Port 0 chooses a free one.
func (s *Process) Listen(address string) (net.Listener, error) {
	address = resolve(address)
	if strings.HasSuffix(address, ":0") {
		address = s.n.FreeAddress()
	}
	s.n.mu.Lock()
	defer s.n.mu.Unlock()
	if s.dead {
		return nil, fmt.Errorf("sim: %s has been killed", s.host)
	}
	if other := s.n.hosts[address]; other != nil && !other.dead {
		return nil, fmt.Errorf("sim: %s has %s: %w", other.host, address, syscall.EADDRINUSE)
	}
	l := &listener{s: s, address: address, wake: make(chan struct{}, 1), closed: make(chan struct{})}
	s.listeners[address] = l
	s.n.hosts[address] = s
	return l, nil
}

// Dial connects to an address. It blocks while either direction is held, and while the address belongs to a process
// that was killed silently.
func (s *Process) Dial(ctx context.Context, address string) (net.Conn, error) {
	n := s.n
	address = resolve(address)
	stop := context.AfterFunc(ctx, func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		n.changed.Broadcast()
	})
	defer stop()
	n.mu.Lock()
	defer n.mu.Unlock()
	for {
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		if s.dead {
			return nil, ErrReset
		}
		to := n.hosts[address]
		if to == nil {
			to = n.processes[address] // a host whose name is its address can be dialled even while it is not listening
		}
		if to == nil {
			return nil, fmt.Errorf("%w: %s", errRefused, address)
		}
		there, back := direction{s.host, to.host}, direction{to.host, s.host}
		if n.link(there).held == 0 && n.link(back).held == 0 && !n.link(there).firewalled && !to.dead {
			return s.connect(to, address)
		}
		n.changed.Wait()
	}
}

// LookupNetIP resolves localhost and no other name.
func (s *Process) LookupNetIP(_ context.Context, _, host string) ([]netip.Addr, error) {
	if host != "localhost" {
		return nil, &net.DNSError{Err: "no such host", Name: host, IsNotFound: true}
	}
	return []netip.Addr{netip.MustParseAddr("127.0.0.1")}, nil
}

// connect makes a connection to a listener of another process; the lock is held.
func (s *Process) connect(to *Process, address string) (net.Conn, error) {
	l := to.listeners[address]
	if l == nil {
		return nil, fmt.Errorf("%w: %s", errRefused, address)
	}
	out, in := newPipe(s.n, direction{s.host, to.host}), newPipe(s.n, direction{to.host, s.host})
	out.dialled = out.way
	in.dialled = out.way
	mine := &conn{s: s, in: in, out: out, local: simAddr(s.host), remote: simAddr(address)}
	// The pointer tells the connections of one host apart, as a port does.
	theirs := &conn{s: to, in: out, out: in, local: simAddr(address), remote: new(simAddr(s.host))}
	s.conns[mine] = struct{}{}
	to.conns[theirs] = struct{}{}
	l.waiting = append(l.waiting, theirs)
	select {
	case l.wake <- struct{}{}:
	default:
	}
	return mine, nil
}

// Hold silently blocks one direction until it has been released as often as it was held.
func (n *Network) Hold(from, to string) { n.set(from, to, func(l *link) { l.held++ }) }

// Release undoes one Hold. Holds are counted, so that ending one of two overlapping faults leaves the other in place.
func (n *Network) Release(from, to string) {
	n.set(from, to, func(l *link) { l.held = max(0, l.held-1) })
}

// Firewall silently blocks the existing and new connections that the host dialer makes to the host listener, or
// unblocks them. Connections made in the other direction are not affected.
func (n *Network) Firewall(dialer, listener string, drops bool) {
	n.set(dialer, listener, func(l *link) { l.firewalled = drops })
	n.set(listener, dialer, func(*link) {}) // wake the readers of the reverse direction too
}

// LoseAbove stalls a connection at its first write that is larger than bytes, as a path with too small an MTU does. A
// limit of 0 ends the fault.
func (n *Network) LoseAbove(from, to string, bytes int) {
	n.set(from, to, func(l *link) { l.maxWriteBytes = bytes })
}

// Delay sets a latency of one direction which, unlike that of Slow, does not vary.
func (n *Network) Delay(from, to string, latency time.Duration) {
	n.set(from, to, func(l *link) { l.latency = latency })
}

// Slow sets the delay of one direction, and how many writes in a thousand reset their connection.
func (n *Network) Slow(from, to string, delay time.Duration, resets int) {
	n.set(from, to, func(l *link) {
		l.delay = delay
		l.resets = resets
	})
}

func (n *Network) set(from, to string, change func(*link)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	l := n.link(direction{from, to})
	change(l)
	l.wakeAll()
	n.changed.Broadcast()
}

// Heal ends every fault of the network.
func (n *Network) Heal() {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, l := range n.links {
		*l = link{pipes: l.pipes}
		l.wakeAll()
	}
	n.changed.Broadcast()
}

// wakeAll wakes every pipe of a direction.
func (l *link) wakeAll() {
	for p := range l.pipes {
		p.changed.Broadcast()
	}
}

// Sever resets all connections between two hosts.
func (n *Network) Sever(a, b string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, d := range []direction{{a, b}, {b, a}} {
		for p := range n.link(d).pipes {
			p.cut(ErrReset, true)
		}
	}
}

// listener is a net.Listener on the simulated network.
type listener struct {
	s       *Process
	address string
	waiting []*conn // connections not yet accepted; guarded by the network's lock
	wake    chan struct{}
	once    sync.Once
	closed  chan struct{}
}

// Accept waits for a connection. In a killed process it blocks until the listener is closed.
func (l *listener) Accept() (net.Conn, error) {
	for {
		l.s.n.mu.Lock()
		if len(l.waiting) > 0 && !l.s.dead {
			c := l.waiting[0]
			l.waiting = l.waiting[1:]
			l.s.n.mu.Unlock()
			return c, nil
		}
		l.s.n.mu.Unlock()
		select {
		case <-l.wake:
		case <-l.closed:
			return nil, net.ErrClosed
		}
	}
}

// abandon releases the address and resets the pending connections. The caller holds the network's lock.
func (l *listener) abandon(n *Network, address string) {
	if n.hosts[address] == l.s {
		delete(n.hosts, address)
	}
	for _, c := range l.waiting {
		c.in.cut(ErrReset, true)
		c.out.cut(ErrReset, true)
	}
	l.waiting = nil
	n.changed.Broadcast()
}

func (l *listener) Close() error {
	l.once.Do(func() {
		l.s.n.mu.Lock()
		defer l.s.n.mu.Unlock()
		delete(l.s.listeners, l.address)
		if !l.s.dead {
			l.abandon(l.s.n, l.address)
		}
		close(l.closed)
	})
	return nil
}

func (l *listener) Addr() net.Addr { return simAddr(l.address) }

type simAddr string

func (simAddr) Network() string  { return "sim" }
func (a simAddr) String() string { return string(a) }
