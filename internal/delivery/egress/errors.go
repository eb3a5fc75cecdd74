package egress

import (
	"context"
	"errors"
	"net"
	"os"
	"syscall"

	"github.com/sealane/sealane/internal/delivery"
	"github.com/sealane/sealane/internal/phrase/failure"
)

// Classes of failures to connect that all adapters share.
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
	ClassClosed      = "TARGET_CLOSED"
	ClassCancelled   = "CANCELLED"
	ClassClientCert  = "TLS_CLIENT_CERTIFICATE"
	ClassProxy       = "PROXY"
	ClassHealth      = "HEALTH_CHECK"
)

// errPrivate is returned through the dialer, so that errors.Is can recognise a refused address.
var errPrivate = errors.New("address is not permitted")

// PinError means that the receiver's public key is not the pinned one.
type PinError struct{ Want, Got string }

func (e *PinError) Error() string { return "the public key is " + e.Got + ", pinned is " + e.Want }

// During prefixes f with the step in which it happened and gives it that step's class. Blocked, local and cancelled
// failures keep their class, because the caller acts on it.
func During(step, class string, f *delivery.ConnectError) *delivery.ConnectError {
	out := *f
	out.Detail = delivery.Clean(step + ": " + f.Detail)
	if !f.Blocked && !f.Local && f.Class != ClassCancelled {
		out.Class = class
	}
	return &out
}

// Failure returns a ConnectError whose detail has been cleaned for storage.
func Failure(class, detail string, err error) *delivery.ConnectError {
	return &delivery.ConnectError{Class: class, Detail: delivery.Clean(detail), Err: err}
}

// Shortage returns a failure caused by a lack of connections on this node.
func Shortage(detail string, err error) *delivery.ConnectError {
	out := Failure(delivery.ClassNoConnection, detail, err)
	out.Local = true
	return out
}

// DialError converts a failure to resolve or dial into a ConnectError whose class names the cause, such as DNS or a
// refused connection. It goes by the error's type and never by its text.
func DialError(err error) *delivery.ConnectError {
	out := Failure(ClassDial, err.Error(), err)
	switch {
	case errors.Is(err, errPrivate):
		out.Class = ClassPrivate
		out.Blocked = true
		if op, ok := errors.AsType[*net.OpError](err); ok {
			out.Detail = delivery.Clean(op.Err.Error()) // without the repeated address, to leave room for the advice
		}
	case errors.Is(err, context.Canceled):
		out.Class = ClassCancelled
	case errors.Is(err, syscall.EMFILE), errors.Is(err, syscall.ENFILE): // a DNS lookup needs a descriptor too
		return Shortage("no more files can be opened on this node", err)
	case errors.As(err, new(*net.DNSError)):
		out.Class = ClassDNS
	case errors.Is(err, syscall.ECONNREFUSED):
		out.Class = ClassRefused
	case errors.Is(err, syscall.EHOSTUNREACH), errors.Is(err, syscall.ENETUNREACH):
		out.Class = ClassUnreachable
	case IsTimeout(err):
		out.Class = ClassDialTimeout
	}
	return out
}

// tlsError converts a failure of the TLS handshake into a ConnectError. A public key that is not the pinned one, a
// cancellation and a timeout each get their own class.
func tlsError(err error) *delivery.ConnectError {
	out := Failure(ClassTLS, failure.TLSDetail(err)+handshakeHint(err), err)
	switch {
	case errors.As(err, new(*PinError)):
		out.Class = ClassIdentity
		out.Blocked = true
	case errors.Is(err, context.Canceled):
		out.Class = ClassCancelled
	case IsTimeout(err):
		out.Class = ClassDialTimeout
		out.Detail = "connected, but the TLS handshake timed out"
	}
	return out
}

// IsTimeout reports whether a deadline caused the error.
func IsTimeout(err error) bool {
	var n net.Error
	return errors.Is(err, context.DeadlineExceeded) || errors.Is(err, os.ErrDeadlineExceeded) ||
		errors.As(err, &n) && n.Timeout()
}

// Blocked returns a failure that retrying will not fix.
func Blocked(class, detail string) *delivery.ConnectError {
	return &delivery.ConnectError{Class: class, Detail: delivery.Clean(detail), Blocked: true}
}
