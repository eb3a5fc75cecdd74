package webhook

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"syscall"

	"github.com/sealane/sealane/delivery"
)

// Classes of failures to connect. The set is closed.
const (
	ClassDNS         = "DNS"
	ClassRefused     = "DIAL_REFUSED"
	ClassUnreachable = "DIAL_UNREACHABLE"
	ClassDialTimeout = "DIAL_TIMEOUT"
	ClassDial        = "DIAL_FAILED"
	ClassTLS         = "TLS"
	ClassIdentity    = "TLS_IDENTITY_CHANGED"
	ClassPrivate     = "ADDRESS_NOT_PERMITTED"
	ClassSecret      = "SECRET_MISSING"
	ClassFull        = delivery.ClassNoConnection // of this node
	ClassClosed      = "TARGET_CLOSED"
	ClassCancelled   = "CANCELLED"
	ClassClientCert  = "TLS_CLIENT_CERTIFICATE"
	ClassProxy       = "PROXY"
	ClassToken       = "OAUTH2_TOKEN"
	ClassHealth      = "HEALTH_CHECK"
)

// errPrivate travels through the dialler to be told apart by identity, not by text.
var errPrivate = errors.New("address is not permitted")

// pinError is a public key that is not the pinned one.
type pinError struct{ want, got string }

func (e *pinError) Error() string { return "the public key is " + e.got + ", pinned is " + e.want }

// control refuses addresses by what is really dialled, after name resolution.
func (o *Options) control(_ context.Context, _, address string, _ syscall.RawConn) error {
	ap, err := netip.ParseAddrPort(address)
	if err != nil {
		return fmt.Errorf("%w: %q", errPrivate, address)
	}
	if o.permitted(ap.Addr()) {
		return nil
	}
	return fmt.Errorf("%w: %s", errPrivate, ap.Addr())
}

// dial makes one connection and reserves it for one request.
func (t *Target) dial(ctx context.Context, s *secrets) (*conn, error) {
	config := t.tlsFor(t.url, s, true)
	if config != nil {
		if config.NextProtos = []string{"h2", "http/1.1"}; t.http1Only.Load() {
			config.NextProtos = []string{"http/1.1"}
		}
	}
	l, f := t.a.connect(ctx, t.address, config)
	if f != nil {
		return nil, f
	}
	raw := l.raw
	if l.unconfirmed && !t.answering.Load() {
		if f := l.awaitVerdict(); f != nil {
			raw.Close()
			return nil, f
		}
	}
	c := &conn{t: t, link: l, wire: newWire(raw, l.top, l.h2), remote: raw.RemoteAddr().String(), born: t.a.opt.Now()}
	c.idle.since = c.born
	var err error
	if l.h2 {
		if c.h2, err = t.a.h2.NewClientConn(context.WithValue(ctx, handed{}, c.wire), "http", t.address); err != nil {
			raw.Close()
			return nil, dialError(err)
		}
		err = c.h2.Reserve()
	} else if c.wire.spoiled() {
		err = errSpoiled
	}
	if err != nil {
		c.close()
		return nil, failure(ClassDial, "the peer closed the connection at once", err)
	}
	return c, nil
}

// during names the step in which f happened and gives it that step's class, unless the caller acts on its own.
func during(step, class string, f *delivery.ConnectError) *delivery.ConnectError {
	out := *f
	out.Detail = delivery.Clean(step + ": " + f.Detail)
	if !f.Blocked && !f.Local && f.Class != ClassCancelled {
		out.Class = class
	}
	return &out
}

func failure(class, detail string, err error) *delivery.ConnectError {
	return &delivery.ConnectError{Class: class, Detail: delivery.Clean(detail), Err: err}
}

// shortage is a failure for want of connections here.
func shortage(detail string, err error) *delivery.ConnectError {
	out := failure(ClassFull, detail, err)
	out.Local = true
	return out
}

// dialError finds the class of a failure before TLS by the types of its errors.
func dialError(err error) *delivery.ConnectError {
	out := failure(ClassDial, err.Error(), err)
	var dns *net.DNSError
	switch {
	case errors.Is(err, errPrivate):
		out.Class, out.Blocked = ClassPrivate, true
	case errors.Is(err, context.Canceled):
		out.Class = ClassCancelled
	case errors.Is(err, syscall.EMFILE), errors.Is(err, syscall.ENFILE): // looking up a name needs one too
		return shortage("no more files can be opened on this node", err)
	case errors.As(err, &dns):
		out.Class = ClassDNS
	case errors.Is(err, syscall.ECONNREFUSED):
		out.Class = ClassRefused
	case errors.Is(err, syscall.EHOSTUNREACH), errors.Is(err, syscall.ENETUNREACH):
		out.Class = ClassUnreachable
	case isTimeout(err):
		out.Class = ClassDialTimeout
	}
	return out
}

// tlsError is for what went wrong between the TCP connection and a secured one.
func tlsError(err error) *delivery.ConnectError {
	out := failure(ClassTLS, err.Error(), err)
	var pin *pinError
	switch {
	case errors.As(err, &pin):
		out.Class, out.Blocked, out.Old, out.New = ClassIdentity, true, pin.want, pin.got
	case errors.Is(err, context.Canceled):
		out.Class = ClassCancelled
	case isTimeout(err):
		out.Class = ClassDialTimeout
	}
	return out
}

func isTimeout(err error) bool {
	var n net.Error
	return errors.Is(err, context.DeadlineExceeded) || errors.Is(err, os.ErrDeadlineExceeded) || errors.As(err, &n) && n.Timeout()
}
