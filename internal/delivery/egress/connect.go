// Package egress opens every connection to a destination. It refuses addresses that the node does not permit (the
// address guard), tunnels through the egress proxy if there is one, and adds TLS.
package egress

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"net/netip"
	"net/url"
	"slices"
	"time"

	"github.com/sealane/sealane/internal/bug"
	"github.com/sealane/sealane/internal/delivery"
	"github.com/sealane/sealane/internal/delivery/dialtrace"
	"github.com/sealane/sealane/internal/delivery/egressrule"
)

const (
	// headStart is how long the first IP address of a host name is tried alone. After that, two addresses are tried at
	// a time.
	headStart = 500 * time.Millisecond
	// addressTimeout limits the attempt to connect to one address while further addresses are waiting to be tried.
	addressTimeout = 3 * time.Second
	tcpKeepAlive   = 30 * time.Second
	dialTimeout    = 10 * time.Second
	tlsTimeout     = 10 * time.Second
)

// Dialer holds a node's rules for outgoing connections.
type Dialer struct {
	AllowPrivate, AllowLoopback bool
	Scope                       egressrule.Scope // one namespace's extra permitted addresses, and the proxy bypasses
	Proxy                       *url.URL         // nil: destinations are dialled directly
	Roots                       *x509.CertPool   // for an https proxy; nil is the system's
	Lookup                      func(ctx context.Context, network, host string) ([]netip.Addr, error)
	// Dial, if set, replaces TCP. The address guard still applies.
	Dial func(ctx context.Context, address string) (net.Conn, error)
	// BelowTLS, if set, wraps the TCP connection before TLS is added to it.
	BelowTLS func(net.Conn) net.Conn
	// ServerFirst is for protocols in which the server sends first, such as NATS. Data that follows the proxy's
	// response to CONNECT is then kept instead of being an error.
	ServerFirst bool
}

// Link is an established connection that has carried no request yet.
type Link struct {
	Raw net.Conn // TCP, to the receiver or the proxy
	Top net.Conn // the outermost layer, to which the protocol is written
	H2  bool     // TLS negotiated HTTP/2
	// Tunneled means that Raw leads to the egress proxy, so its state says nothing about what the receiver has got.
	Tunneled bool
	// Unconfirmed means that the server asked for a client certificate in TLS 1.3, where a rejection arrives only after
	// the handshake.
	Unconfirmed bool
	Presented   bool          // a client certificate was sent
	handshake   time.Duration // how long TLS took
}

// Connect opens a connection, with TLS unless config is nil. It reports to package dialtrace whether the receiver was
// reached.
func (d *Dialer) Connect(ctx context.Context, hostPort string, config *tls.Config) (*Link, *delivery.ConnectError) {
	l, f := d.connect(ctx, hostPort, config)
	switch {
	case f == nil || progress(f) == pastTCP:
		dialtrace.Report(ctx, hostPort, dialtrace.Reached)
	case f.Blocked || f.Local || f.Class == ClassCancelled: // these failures say nothing about the network
	case errors.Is(f.Err, errProxyDown):
		dialtrace.Report(ctx, hostPort, dialtrace.ProxyDown)
	default:
		dialtrace.Report(ctx, hostPort, dialtrace.Unreached)
	}
	return l, f
}

func (d *Dialer) connect(ctx context.Context, hostPort string, config *tls.Config) (*Link, *delivery.ConnectError) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout+tlsTimeout)
	defer cancel()
	host, port, err := net.SplitHostPort(hostPort)
	if err != nil {
		return nil, DialError(err)
	}
	addrs, proxied, err := d.route(ctx, host, port)
	if err != nil {
		return nil, DialError(err)
	}
	if proxied {
		return d.tunnel(ctx, hostPort, config)
	}
	return firstLink(ctx, addrs, func(ctx context.Context, addr netip.Addr) (*Link, *delivery.ConnectError) {
		raw, err := d.dial(ctx, net.JoinHostPort(addr.String(), port))
		if err != nil {
			return nil, DialError(err)
		}
		return d.Secure(ctx, &Link{Raw: raw, Top: raw}, config)
	})
}

// dial opens a TCP connection to an IP address and port, if the address guard permits it.
func (d *Dialer) dial(ctx context.Context, address string) (net.Conn, error) {
	if d.Dial == nil {
		dialer := net.Dialer{Timeout: dialTimeout, KeepAlive: tcpKeepAlive, ControlContext: d.Control}
		return dialer.DialContext(ctx, "tcp", address)
	}
	if err := d.Control(ctx, "tcp", address, nil); err != nil {
		return nil, err
	}
	return d.Dial(ctx, address)
}

// addresses resolves a host name to at least one address. If the host has both IPv4 and IPv6 addresses, the first two
// are of different versions, so that a broken route for one version delays the connection only by headStart.
func (d *Dialer) addresses(ctx context.Context, host string) ([]netip.Addr, error) {
	if addr, err := netip.ParseAddr(host); err == nil {
		return []netip.Addr{addr}, nil
	}
	addrs, err := d.Lookup(ctx, "ip", host)
	if err != nil {
		return nil, err
	}
	for i := range addrs {
		addrs[i] = addrs[i].Unmap()
	}
	if i := slices.IndexFunc(addrs, func(b netip.Addr) bool { return b.Is4() != addrs[0].Is4() }); i > 1 {
		addrs[1], addrs[i] = addrs[i], addrs[1]
	}
	return addrs, nil
}

// firstLink tries the addresses, up to two at a time, and returns the first connection that succeeds. net.Dialer does
// the same for TCP alone, but would keep choosing an address whose TLS is broken.
func firstLink(
	ctx context.Context, addrs []netip.Addr, try func(context.Context, netip.Addr) (*Link, *delivery.ConnectError),
) (won *Link, failed *delivery.ConnectError) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type result struct {
		link   *Link
		failed *delivery.ConnectError
	}
	results, running := make(chan result), 0
	start := func() {
		addr, limit := addrs[0], dialTimeout+tlsTimeout
		addrs = addrs[1:]
		// The short timeout applies only while another try is running and more addresses are waiting. One try always
		// has the full timeout, so that a slow receiver can still be reached.
		if running > 0 && len(addrs) > 0 {
			limit = addressTimeout
		}
		running++
		go func() {
			ctx, cancel := context.WithTimeout(ctx, limit)
			defer cancel()
			var r result
			if bug.HandlerOf(ctx).Run(bug.Send, func() { r.link, r.failed = try(ctx, addr) }) != nil {
				r.failed = DialError(bug.ErrConfined)
			}
			results <- r
		}()
	}
	second := time.After(headStart)
	for start(); running > 0; {
		select {
		case <-second:
		case r := <-results:
			running--
			switch {
			case r.link != nil && won != nil:
				r.link.Raw.Close()
			case r.link != nil:
				won = r.link
				cancel()
			case failed == nil || progress(r.failed) > progress(failed):
				failed = r.failed
			}
		}
		if len(addrs) > 0 && ctx.Err() == nil {
			start()
		}
	}
	if won != nil {
		return won, nil
	}
	return nil, failed
}

// progress ranks a failure by how far the connection attempt got. When all addresses of a host fail, the highest-ranked
// error is reported, because it is the most useful.
func progress(f *delivery.ConnectError) int {
	switch f.Class {
	case ClassPrivate:
		return 0
	case ClassUnreachable, ClassDial:
		return 1
	case ClassTLS, ClassIdentity, ClassClientCert:
		return pastTCP
	}
	return 2
}

// pastTCP is the rank that progress gives to a failure after the TCP connection was established.
const pastTCP = 3
