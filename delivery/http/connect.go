package webhook

import (
	"context"
	"crypto/tls"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/sealane/sealane/delivery"
)

const (
	// headStart is how long the first address of a name is tried alone. After it two are tried at a time.
	headStart = 500 * time.Millisecond
	// addressTimeout bounds the try of one address while others wait for their turn.
	addressTimeout = 3 * time.Second
	tcpKeepAlive   = 30 * time.Second
)

// link is an established connection that has carried no request yet.
type link struct {
	raw net.Conn // TCP, to the receiver or the proxy
	top net.Conn // what HTTP is written to
	h2  bool
	// unconfirmed: the server asked for a client certificate in TLS 1.3, where its verdict follows the handshake.
	unconfirmed bool
	presented   bool          // a client certificate was sent
	handshake   time.Duration // how long TLS took
}

// connect is the only way out of this package to the network. config is nil for plain HTTP.
func (a *Adapter) connect(ctx context.Context, hostPort string, config *tls.Config) (*link, *delivery.ConnectError) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout+tlsTimeout)
	defer cancel()
	host, port, err := net.SplitHostPort(hostPort)
	if err != nil {
		return nil, dialError(err)
	}
	if a.opt.Proxy != nil {
		if err := a.guardProxied(ctx, host); err != nil {
			return nil, dialError(err)
		}
		return a.tunnel(ctx, hostPort, config)
	}
	addrs, err := a.addresses(ctx, host)
	if err != nil {
		return nil, dialError(err)
	}
	dialer := net.Dialer{Timeout: dialTimeout, KeepAlive: tcpKeepAlive, ControlContext: a.opt.control}
	return firstLink(ctx, addrs, func(ctx context.Context, addr netip.Addr) (*link, *delivery.ConnectError) {
		raw, err := dialer.DialContext(ctx, "tcp", net.JoinHostPort(addr.String(), port))
		if err != nil {
			return nil, dialError(err)
		}
		return secure(ctx, &link{raw: raw, top: raw}, config)
	})
}

// addresses resolves a host to at least one address. The second is of the other IP version where there is one, so
// that a broken route for one version costs only the head start.
func (a *Adapter) addresses(ctx context.Context, host string) ([]netip.Addr, error) {
	if addr, err := netip.ParseAddr(host); err == nil {
		return []netip.Addr{addr}, nil
	}
	addrs, err := a.lookup(ctx, "ip", host)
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

// firstLink tries addresses until one gives a link. net.Dialer does so for TCP alone, and would stay with an address
// whose TLS is broken.
func firstLink(
	ctx context.Context, addrs []netip.Addr, try func(context.Context, netip.Addr) (*link, *delivery.ConnectError),
) (won *link, failed *delivery.ConnectError) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type result struct {
		link   *link
		failed *delivery.ConnectError
	}
	results, running := make(chan result), 0
	start := func() {
		addr, limit := addrs[0], dialTimeout+tlsTimeout
		if addrs = addrs[1:]; running > 0 && len(addrs) > 0 { // one try always has the whole time, for slow receivers
			limit = addressTimeout
		}
		running++
		go func() {
			ctx, cancel := context.WithTimeout(ctx, limit)
			defer cancel()
			l, f := try(ctx, addr)
			results <- result{l, f}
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
				r.link.raw.Close()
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

// progress ranks the failures of a name's addresses: the try that got furthest says the most.
func progress(f *delivery.ConnectError) int {
	switch f.Class {
	case ClassPrivate:
		return 0
	case ClassUnreachable, ClassDial:
		return 1
	case ClassTLS, ClassIdentity, ClassClientCert:
		return 3
	}
	return 2
}
