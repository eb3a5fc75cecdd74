package webhook

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"strings"
	"time"

	"github.com/sealane/sealane/delivery"
)

// proxiedLookupTimeout is short because a node behind a proxy may have no DNS that answers.
const proxiedLookupTimeout = 2 * time.Second

// guardProxied checks what can be checked when the proxy resolves the name: a literal address, and every address that
// this node finds for a name. A name that does not resolve here is left to the proxy.
func (a *Adapter) guardProxied(ctx context.Context, host string) error {
	if _, err := netip.ParseAddr(host); err != nil {
		name := strings.ToLower(strings.TrimSuffix(host, "."))
		switch last := name[strings.LastIndexByte(name, '.')+1:]; {
		case a.opt.AllowPrivate:
			return nil
		case last == "localhost":
			host = "127.0.0.1"
		case strings.Trim(last, "0123456789") == "" || strings.HasPrefix(last, "0x"):
			// C resolvers read 127.1 and 0x7f000001 as addresses, and Go's does not.
			return fmt.Errorf("%w: %s", errPrivate, host)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, proxiedLookupTimeout)
	defer cancel()
	addrs, _ := a.addresses(ctx, host)
	for _, addr := range addrs {
		if !a.opt.permitted(addr) {
			return fmt.Errorf("%w: %s", errPrivate, addr)
		}
	}
	return nil
}

// tunnel connects through the proxy, whose own address the operator chose and the guard does not check. Plain HTTP is
// tunnelled too: a proxy that relays requests may repeat one, or answer in the receiver's place.
func (a *Adapter) tunnel(ctx context.Context, hostPort string, config *tls.Config) (*link, *delivery.ConnectError) {
	const step = "egress proxy"
	proxy := a.opt.Proxy
	raw, err := (&net.Dialer{Timeout: dialTimeout, KeepAlive: tcpKeepAlive}).DialContext(ctx, "tcp", address(proxy))
	if err != nil {
		return nil, during(step, ClassProxy, dialError(err))
	}
	l, f := secure(ctx, &link{raw: raw, top: raw}, a.baseTLS(proxy))
	if f != nil {
		return nil, during(step, ClassProxy, f)
	}
	stop := context.AfterFunc(ctx, func() { raw.Close() })
	err = requestTunnel(l.top, hostPort, proxy.User)
	if !stop() {
		err = ctx.Err()
	}
	if err != nil {
		raw.Close()
		return nil, during(step, ClassProxy, dialError(err))
	}
	return secure(ctx, &link{raw: raw, top: l.top}, config)
}

// requestTunnel quotes nothing of the response but its status: tenants see the error, and the credentials are the node's.
func requestTunnel(c net.Conn, hostPort string, user *url.Userinfo) error {
	req := &http.Request{
		Method: http.MethodConnect, URL: &url.URL{Opaque: hostPort}, Host: hostPort,
		Header: http.Header{"User-Agent": {"sealane"}},
	}
	if user != nil {
		password, _ := user.Password()
		req.Header.Set("Proxy-Authorization", basicHeader(user.Username(), password))
	}
	if err := req.Write(c); err != nil {
		return err
	}
	in := bufio.NewReader(io.LimitReader(c, MaxResponseHeader))
	switch resp, err := http.ReadResponse(in, req); {
	case err != nil:
		return errors.New("no HTTP response to CONNECT")
	case resp.StatusCode/100 != 2:
		return fmt.Errorf("CONNECT got status %d %s", resp.StatusCode, http.StatusText(resp.StatusCode))
	case in.Buffered() > 0:
		return errors.New("the tunnel carried data before any request")
	}
	return nil
}
