package main

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"time"
)

// relay forwards TCP connections to a port, and delays each direction by half of a round trip.
type relay struct {
	listener net.Listener
	target   netip.AddrPort
	oneWay   time.Duration
	cancel   context.CancelFunc
	running  sync.WaitGroup

	mu      sync.Mutex
	sources []uint16 // the local ports of the relay's connections to the target
}

func newRelay(target string, roundTrip time.Duration) (*relay, error) {
	to, err := netip.ParseAddrPort(target)
	if err != nil {
		return nil, err
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(context.Background())
	r := &relay{listener: listener, target: to, oneWay: roundTrip / 2, cancel: cancel}
	r.running.Go(func() {
		for {
			caller, err := listener.Accept()
			if err != nil {
				return
			}
			r.running.Go(func() { r.serve(ctx, caller) })
		}
	})
	return r, nil
}

func (r *relay) address() string { return r.listener.Addr().String() }

func (r *relay) serve(ctx context.Context, caller net.Conn) {
	callee, err := r.dial()
	if err != nil {
		caller.Close() // the node has not started yet, and its peer will dial again
		return
	}
	ctx, hangUp := context.WithCancel(ctx)
	r.running.Go(func() { r.forward(caller, callee, hangUp) })
	r.running.Go(func() { r.forward(callee, caller, hangUp) })
	<-ctx.Done()
	caller.Close()
	callee.Close()
}

// dial holds the lock throughout, so that checkNoBypass never sees a connection of the relay before its port is known.
func (r *relay) dial() (net.Conn, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	conn, err := net.Dial("tcp", r.target.String())
	if err != nil {
		return nil, err
	}
	r.sources = append(r.sources, conn.LocalAddr().(*net.TCPAddr).AddrPort().Port())
	return conn, nil
}

func (r *relay) forward(from, to net.Conn, hangUp func()) {
	buffer := make([]byte, 64<<10)
	read := func() ([]byte, error) {
		n, err := from.Read(buffer)
		return slices.Clone(buffer[:n]), err
	}
	write := func(chunk []byte) error {
		_, err := to.Write(chunk)
		return err
	}
	_ = delayEach(r.oneWay, read, write, hangUp) // both ends see a closed connection
}

// checkNoBypass fails if the target has a connection that is not the relay's. Nodes tell each other their addresses,
// and a node that had learned the real one would be measured without the distance.
func (r *relay) checkNoBypass() error {
	const established = 1
	r.mu.Lock()
	defer r.mu.Unlock()
	sockets, err := os.ReadFile("/proc/net/tcp")
	if err != nil {
		return err
	}
	for line := range strings.Lines(string(sockets)) {
		var slot, host, state uint32
		var from, to uint16
		if _, err := fmt.Sscanf(line, "%d: %x:%x %x:%x %x", &slot, &host, &from, &host, &to, &state); err != nil {
			continue // the heading
		}
		if state == established && to == r.target.Port() && !slices.Contains(r.sources, from) {
			return fmt.Errorf("the connection from port %d to %s bypasses the relay", from, r.target)
		}
	}
	return nil
}

func (r *relay) close() {
	r.listener.Close()
	r.cancel()
	r.running.Wait()
}
