package egress

import (
	"context"
	"errors"
	"net"
	"os"
	"syscall"

	"github.com/sealane/sealane/delivery"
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

// errPrivate travels through the dialler to be told apart by identity, not by text.
var errPrivate = errors.New("address is not permitted")

// PinError is a public key that is not the pinned one.
type PinError struct{ Want, Got string }

func (e *PinError) Error() string { return "the public key is " + e.Got + ", pinned is " + e.Want }

// During names the step in which f happened and gives it that step's class, unless the caller acts on its own.
func During(step, class string, f *delivery.ConnectError) *delivery.ConnectError {
	out := *f
	out.Detail = delivery.Clean(step + ": " + f.Detail)
	if !f.Blocked && !f.Local && f.Class != ClassCancelled {
		out.Class = class
	}
	return &out
}

// Failure returns an error whose detail is fit to be stored.
func Failure(class, detail string, err error) *delivery.ConnectError {
	return &delivery.ConnectError{Class: class, Detail: delivery.Clean(detail), Err: err}
}

// Shortage is a failure for want of connections here.
func Shortage(detail string, err error) *delivery.ConnectError {
	out := Failure(delivery.ClassNoConnection, detail, err)
	out.Local = true
	return out
}

// DialError finds the class of a failure before TLS by the types of its errors.
func DialError(err error) *delivery.ConnectError {
	out := Failure(ClassDial, err.Error(), err)
	var dns *net.DNSError
	switch {
	case errors.Is(err, errPrivate):
		out.Class, out.Blocked = ClassPrivate, true
	case errors.Is(err, context.Canceled):
		out.Class = ClassCancelled
	case errors.Is(err, syscall.EMFILE), errors.Is(err, syscall.ENFILE): // looking up a name needs one too
		return Shortage("no more files can be opened on this node", err)
	case errors.As(err, &dns):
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

// tlsError is for what went wrong between the TCP connection and a secured one.
func tlsError(err error) *delivery.ConnectError {
	out := Failure(ClassTLS, err.Error(), err)
	var pin *PinError
	switch {
	case errors.As(err, &pin):
		out.Class, out.Blocked, out.Old, out.New = ClassIdentity, true, pin.Want, pin.Got
	case errors.Is(err, context.Canceled):
		out.Class = ClassCancelled
	case IsTimeout(err):
		out.Class, out.Detail = ClassDialTimeout, "connected, but the TLS handshake timed out"
	}
	return out
}

// IsTimeout reports whether a deadline caused the error.
func IsTimeout(err error) bool {
	var n net.Error
	return errors.Is(err, context.DeadlineExceeded) || errors.Is(err, os.ErrDeadlineExceeded) || errors.As(err, &n) && n.Timeout()
}

// Blocked is a failure that does not pass by itself.
func Blocked(class, detail string) *delivery.ConnectError {
	return &delivery.ConnectError{Class: class, Detail: delivery.Clean(detail), Blocked: true}
}
