package descriptors

import (
	"maps"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"
)

// Pool limits the total number of connections of a set of listeners.
//
// A full pool accepts a new connection and closes an idle one. If it refused new connections instead, idle clients
// would lock out working clients and health probes. The servers report their calls, so that the pool can tell which
// connections are idle.
//
// The pool returns connections unwrapped, because gRPC sets TCP_USER_TIMEOUT and frees idle read buffers only for a
// *net.TCPConn. It is therefore not told when a connection is closed, and forgets closed connections whenever it has
// grown.
type Pool struct {
	size    int
	onShed  func(port string, size int)
	started time.Time

	mu      sync.RWMutex
	conns   map[addresses]*Conn
	pruneAt int // the number of connections at which the closed ones are forgotten next
}

// addresses identify a TCP connection, also beneath TLS.
type addresses struct {
	local, remote netip.AddrPort
	simulated     net.Addr // each simulated connection has a remote address of its own instead
}

func addressesOf(local, remote net.Addr) addresses {
	l, _ := local.(*net.TCPAddr)
	r, ok := remote.(*net.TCPAddr)
	if !ok {
		return addresses{simulated: remote}
	}
	return addresses{local: l.AddrPort(), remote: r.AddrPort()}
}

func newPool(size int, onShed func(string, int)) *Pool {
	return &Pool{size: max(size, 1), onShed: onShed, started: time.Now(), conns: map[addresses]*Conn{}}
}

// Limit returns a listener whose connections belong to the pool.
func (p *Pool) Limit(l net.Listener) net.Listener { return listener{l, p} }

type listener struct {
	net.Listener
	pool *Pool
}

func (l listener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	if victim := l.pool.add(conn); victim != nil {
		_ = victim.conn.Close() // its server may have closed it meanwhile
		l.pool.onShed(victim.conn.LocalAddr().String(), l.pool.size)
	}
	return conn, nil
}

// add registers a new connection. If the pool is full, it returns another connection that the caller must close.
func (p *Pool) add(conn net.Conn) (victim *Conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.conns) >= p.pruneAt {
		p.forgetClosed()
	}
	if len(p.conns) >= p.size {
		victim = p.idlest()
		delete(p.conns, victim.key)
	}
	c := &Conn{pool: p, conn: conn, key: addressesOf(conn.LocalAddr(), conn.RemoteAddr())}
	c.Touch()
	p.conns[c.key] = c
	return victim
}

func (p *Pool) forgetClosed() {
	maps.DeleteFunc(p.conns, func(_ addresses, c *Conn) bool { return c.closed() })
	p.pruneAt = min(2*len(p.conns)+1, p.size)
}

// idlest chooses the connection to close. It ranks connections as never used, between calls, or in a call, and picks
// the one that has been idle longest in the first rank that fills more than an eighth of the pool. Each rank may keep
// an eighth, because a health probe would otherwise lose its new connection to the next client before it could make its
// call.
func (p *Pool) idlest() *Conn {
	var count [ranks]int
	var oldest [ranks]*Conn
	for _, c := range p.conns {
		r := c.rank()
		count[r]++
		if oldest[r] == nil || c.active.Load() < oldest[r].active.Load() {
			oldest[r] = c
		}
	}
	for r := range inCall {
		if count[r] > p.size/8 {
			return oldest[r]
		}
	}
	return oldest[inCall]
}

// A full pool ranks its connections by their use, and prefers to close those of a lower rank.
const (
	neverCalled = iota
	betweenCalls
	inCall
	ranks
)

// Conn is a pool's record of a connection. Its exported methods do nothing on nil, which stands for a connection that
// is in no pool.
type Conn struct {
	pool   *Pool
	conn   net.Conn
	key    addresses
	called atomic.Bool
	isHTTP atomic.Bool
	calls  atomic.Int32
	active atomic.Int64 // when a call last began, ended or passed a message, since the pool started
}

func (p *Pool) find(local, remote net.Addr) *Conn {
	p.mu.RLock()
	defer p.mu.RUnlock()
	return p.conns[addressesOf(local, remote)]
}

func (c *Conn) rank() int {
	switch {
	case c.calls.Load() > 0:
		return inCall
	case c.called.Load():
		return betweenCalls
	}
	return neverCalled
}

func (c *Conn) closed() bool {
	switch conn := c.conn.(type) {
	case *net.TCPConn:
		raw, err := conn.SyscallConn()
		return err != nil || raw.Control(func(uintptr) {}) != nil
	case interface{ Closed() bool }: // a simulated connection
		return conn.Closed()
	}
	return true // any other connection has no descriptor to count
}

// Touch notes that the connection does work, such as passing a message of a stream.
func (c *Conn) Touch() {
	if c != nil {
		c.active.Store(int64(time.Since(c.pool.started)))
	}
}

func (c *Conn) begin() {
	if c != nil {
		c.called.Store(true)
		c.calls.Add(1)
		c.Touch()
	}
}

// End notes that a call has ended.
func (c *Conn) End() {
	if c != nil {
		c.calls.Add(-1)
		c.Touch()
	}
}
