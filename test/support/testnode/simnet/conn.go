package simnet

import (
	"io"
	"net"
	"os"
	"sync"
	"time"
)

// pipeBytes bounds the bytes buffered in one direction of a connection. Beyond it a writer blocks, as on a socket.
const pipeBytes = 1 << 20

// pipe is one direction of a connection. The network's lock guards it. Each pipe has its own condition variable, so
// that one write does not wake the whole network.
type pipe struct {
	n       *Network
	way     direction
	dialled direction // the direction in which the connection was dialled
	changed sync.Cond
	pieces  []piece
	size    int
	last    time.Time // when the newest piece is due; keeps pieces in order
	ended   bool      // the writer has closed; the reader gets the remaining data, then EOF
	readErr error     // once set, every Read fails with this error
	lost    bool      // one side is dead or gone, so writes are dropped
	lostErr error     // returned to the writer; nil until it learns of the loss
}

// piece is the data of one write.
type piece struct {
	bytes []byte
	due   time.Time
}

func newPipe(n *Network, way direction) *pipe {
	p := &pipe{n: n, way: way}
	p.changed.L = &n.mu
	n.link(way).pipes[p] = struct{}{}
	return p
}

// cut breaks a pipe and drops its data. If notify is set, both sides get err. Otherwise reads block and writes are
// dropped, until a later reset. The caller holds the network's lock.
func (p *pipe) cut(err error, notify bool) {
	p.lost = true
	p.pieces = nil
	p.size = 0
	if notify {
		if p.readErr == nil {
			p.readErr = err
		}
		p.lostErr = err
		delete(p.n.link(p.way).pipes, p)
	}
	p.changed.Broadcast()
}

// blocked reports whether a fault keeps the next piece from its reader. The caller holds the network's lock.
func (p *pipe) blocked() bool {
	l := p.n.link(p.way)
	tooLarge := l.maxWriteBytes > 0 && len(p.pieces) > 0 && len(p.pieces[0].bytes) > l.maxWriteBytes
	return l.held > 0 || tooLarge || p.n.link(p.dialled).firewalled
}

// conn is one side of a connection.
type conn struct {
	s               *Process
	in, out         *pipe
	local, remote   net.Addr
	closed          bool
	readBy, writeBy time.Time
}

func (c *conn) Read(b []byte) (int, error) {
	c.s.n.mu.Lock()
	defer c.s.n.mu.Unlock()
	p := c.in
	for {
		wait := time.Duration(-1)
		switch {
		case c.closed:
			return 0, net.ErrClosed
		case p.readErr != nil:
			return 0, p.readErr
		case c.s.dead:
			return 0, ErrReset // the process was killed; let its goroutines end
		case passed(c.readBy):
			return 0, os.ErrDeadlineExceeded
		case p.blocked() || p.lost:
		case len(p.pieces) > 0:
			wait = time.Until(p.pieces[0].due)
			if wait <= 0 {
				return p.take(b), nil
			}
		case p.ended:
			return 0, io.EOF
		}
		p.wait(wait)
	}
}

// wait waits for a change, for at most d unless d is negative.
func (p *pipe) wait(d time.Duration) {
	if d >= 0 {
		t := time.AfterFunc(d, p.wake)
		defer t.Stop()
	}
	p.changed.Wait()
}

func (p *pipe) wake() {
	p.n.mu.Lock()
	defer p.n.mu.Unlock()
	p.changed.Broadcast()
}

func (p *pipe) take(b []byte) int {
	first := &p.pieces[0]
	n := copy(b, first.bytes)
	p.size -= n
	first.bytes = first.bytes[n:]
	if len(first.bytes) == 0 {
		p.pieces = p.pieces[1:]
	}
	p.changed.Broadcast() // a writer may wait for room
	return n
}

func (c *conn) Write(b []byte) (int, error) {
	c.s.n.mu.Lock()
	defer c.s.n.mu.Unlock()
	p := c.out
	for {
		switch {
		case c.closed:
			return 0, net.ErrClosed
		case p.lostErr != nil && c.closeArrived():
			return 0, p.lostErr
		case c.s.dead:
			return 0, ErrReset
		case passed(c.writeBy):
			return 0, os.ErrDeadlineExceeded
		case p.lost && p.size < pipeBytes: // the other side is gone, silently
			p.size += len(b)
			return len(b), nil
		case !p.lost && p.size < pipeBytes:
			if p.put(b, c.s.Latency) {
				return len(b), nil
			}
			c.in.cut(ErrReset, true)
			p.cut(ErrReset, true)
			return 0, ErrReset
		}
		p.changed.Wait()
	}
}

// closeArrived reports whether the other side's close has arrived. It arrives after all data sent before it, so that
// reads and writes fail together. Otherwise gRPC would spin on a connection that can only be read, and no simulated
// time would pass.
func (c *conn) closeArrived() bool {
	return c.in.readErr != nil || !c.in.blocked() && len(c.in.pieces) == 0
}

// put queues a piece for delivery. It returns false if the network breaks the connection instead.
func (p *pipe) put(b []byte, latency time.Duration) bool {
	l := p.n.link(p.way)
	l.carried.Writes++
	l.carried.Bytes += len(b)
	if l.resets > 0 && p.n.random.IntN(1000) < l.resets {
		return false
	}
	due := time.Now().Add(latency + l.latency)
	if l.delay > 0 {
		due = due.Add(l.delay + time.Duration(p.n.random.Int64N(int64(l.delay)/2+1)))
	}
	if due.Before(p.last) {
		due = p.last
	}
	p.last = due
	p.pieces = append(p.pieces, piece{append([]byte(nil), b...), due})
	p.size += len(b)
	p.changed.Broadcast()
	return true
}

// Close ends the connection. The other side reads the remaining data and then EOF, and its writes fail.
func (c *conn) Close() error {
	c.s.n.mu.Lock()
	defer c.s.n.mu.Unlock()
	if c.closed {
		return net.ErrClosed
	}
	c.closed = true
	delete(c.s.conns, c)
	c.out.ended = true
	c.out.changed.Broadcast()
	if c.in.lostErr == nil && !c.in.lost {
		c.in.cut(io.ErrClosedPipe, true)
	}
	c.in.changed.Broadcast()
	return nil
}

// Closed reports whether Close has been called.
func (c *conn) Closed() bool {
	c.s.n.mu.Lock()
	defer c.s.n.mu.Unlock()
	return c.closed
}

func (c *conn) LocalAddr() net.Addr  { return c.local }
func (c *conn) RemoteAddr() net.Addr { return c.remote }

func (c *conn) SetDeadline(t time.Time) error {
	c.deadline(&c.readBy, c.in, t)
	c.deadline(&c.writeBy, c.out, t)
	return nil
}

func (c *conn) SetReadDeadline(t time.Time) error  { c.deadline(&c.readBy, c.in, t); return nil }
func (c *conn) SetWriteDeadline(t time.Time) error { c.deadline(&c.writeBy, c.out, t); return nil }

func (c *conn) deadline(by *time.Time, p *pipe, t time.Time) {
	c.s.n.mu.Lock()
	defer c.s.n.mu.Unlock()
	*by = t
	if !t.IsZero() {
		time.AfterFunc(time.Until(t), p.wake) // a harmless spurious wake-up if the deadline has moved
	}
	p.changed.Broadcast()
}

func passed(t time.Time) bool { return !t.IsZero() && !time.Now().Before(t) }
