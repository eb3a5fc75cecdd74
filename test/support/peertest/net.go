package peertest

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"syscall"
	"time"

	"github.com/sealane/sealane/test/support/testnode/simnet"
)

// ErrRefused: nobody listens at the address.
var ErrRefused = errors.New("peertest: connection refused")

// ErrReset: the connection was broken by Break.
var ErrReset = simnet.ErrReset

// Net is an in-memory network. Each host is named by the address at which it listens.
type Net struct {
	network *simnet.Network

	mu    sync.Mutex
	hosts map[string]*simnet.Process
	holds []direction // one for each Hold since the last Heal
}

// direction identifies the traffic from one host to another.
type direction struct{ from, to string }

// New makes a network without hosts.
func New() *Net { return &Net{network: simnet.New(0), hosts: map[string]*simnet.Process{}} }

// host returns the only process of a host, which is never killed.
func (n *Net) host(name string) *simnet.Process {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.hosts[name] == nil {
		n.hosts[name] = n.network.Boot(name)
	}
	return n.hosts[name]
}

// Listen opens a listener at address. The address can be used again after that listener is closed.
func (n *Net) Listen(address string) (net.Listener, error) { return n.host(address).Listen(address) }

// Dialer returns the dial function of the host named from. A dial blocks while either direction is held.
func (n *Net) Dialer(from string) func(context.Context, string) (net.Conn, error) {
	return func(ctx context.Context, to string) (net.Conn, error) {
		n.host(to) // a hold also applies to a host that has never listened
		conn, err := n.host(from).Dial(ctx, to)
		if errors.Is(err, syscall.ECONNREFUSED) {
			return nil, fmt.Errorf("%w: %s", ErrRefused, to)
		}
		return conn, err
	}
}

// Hold blocks all traffic from one host to another until Heal. The other direction keeps working, and neither host gets
// an error.
func (n *Net) Hold(from, to string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.holds = append(n.holds, direction{from, to})
	n.network.Hold(from, to)
}

// Cut partitions two hosts: it blocks the traffic in both directions until Heal.
func (n *Net) Cut(a, b string) {
	n.Hold(a, b)
	n.Hold(b, a)
}

// Heal unblocks all traffic that Hold or Cut has blocked.
func (n *Net) Heal() {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, d := range n.holds {
		n.network.Release(d.from, d.to)
	}
	n.holds = nil
}

// Delay sets the latency of the bytes that one host sends to another from now on.
func (n *Net) Delay(from, to string, d time.Duration) { n.network.Delay(from, to, d) }

// Break resets all connections between two hosts.
func (n *Net) Break(a, b string) { n.network.Sever(a, b) }
