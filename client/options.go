package client

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc"
)

// DefaultAddr is the default gRPC address of a local node.
const DefaultAddr = "127.0.0.1:7450"

// Limits and defaults of Options.
const (
	// DefaultRetryFor is how long a call is retried while no try has a definite result.
	DefaultRetryFor = 30 * time.Second
	// MaxRetryFor bounds RetryFor. It stays well below the shortest useful idempotency window.
	MaxRetryFor = time.Hour
	// DefaultTryFor is how long the first try may take before another node is asked. It is longer than an election, so
	// that a node that waits for one can still answer, and shorter than what gRPC needs to notice that a peer is
	// silent.
	DefaultTryFor = 3 * time.Second
	// DefaultSubmitBy is the time from the first try to submit_by. It leaves room for clocks that differ between client
	// and node.
	DefaultSubmitBy = 5 * time.Minute
	// MaxSubmitBy bounds Options.SubmitBy, and equals the default idempotency window. With a later submit_by, a retry
	// could be accepted as a new message after its idempotency key has been forgotten.
	MaxSubmitBy = 24 * time.Hour
	// DefaultStreamWindow and MaxStreamWindow bound the messages of a Stream that wait for their answer.
	DefaultStreamWindow = 4096
	MaxStreamWindow     = 1 << 16
	// MaxAddresses bounds the addresses that Dial takes, and the nodes that a client keeps connections to.
	MaxAddresses = 64
)

// ErrOptions is wrapped by every problem of Options; the text names the field and the limit.
var ErrOptions = errors.New("client: invalid options")

// Options configures a Client. The zero value is valid.
type Options struct {
	// RetryFor bounds how long submits and repeatable calls are tried again, 1 ms to 1 h. 0: 30 s.
	RetryFor time.Duration
	// TryFor bounds the first try of a call, and how long a Stream may wait for any of its pending results. After that,
	// another node is tried with the same idempotency key. Each further try may take twice as long. 1 ms to 1 h. 0: 3
	// s. A read that waits for a position gets that wait in addition.
	TryFor time.Duration
	// SubmitBy is the time from the first try to submit_by, RetryFor to 24 h. 0: 5 min, or RetryFor if that is longer.
	// If a destination's idempotency window is shorter, half of that window is used, provided that it is at least
	// RetryFor.
	SubmitBy time.Duration
	// StreamWindow is how many messages of one Stream may wait for their answer, 1 to 65 536. 0: 4 096.
	StreamWindow int
	// Static restricts the client to the addresses given to Dial. Otherwise it also uses those that the nodes
	// advertise, which does not work if clients reach them through tunnels or address translation.
	Static bool
	// FailFast is for interactive use. Calls fail at once if no node is reachable, and calls other than submits are
	// tried once on each known node. Otherwise they are retried for up to RetryFor.
	FailFast bool
	// TLS secures the connections; see LoadTLS. The nodes' certificates must name the hosts that are dialled. Nil means
	// unencrypted connections, which nodes accept only from their own machine, or with --api-plaintext.
	TLS *tls.Config
	// APIKey identifies the caller, and needs TLS or AllowPlaintext. If it is empty, the certificate in TLS does, or
	// the node has no authentication.
	APIKey string
	// Token returns a token of an identity provider that the nodes trust, in place of APIKey. It is called by one
	// goroutine at a time, when a call finds that half of the last token's remaining life has passed. If it fails, the
	// last token is used for as long as it lasts.
	Token func(context.Context) (string, error)
	// TokenFile is like Token, for a file that another program keeps current, as Kubernetes does.
	TokenFile string
	// AllowPlaintext sends APIKey or the token although TLS is nil. It is for nodes with --api-plaintext, where a
	// service mesh or a local proxy encrypts the connections. Unless Static is set, the credential also goes to the
	// addresses that nodes advertise.
	AllowPlaintext bool
	// NoProxy connects to the nodes directly, whatever HTTPS_PROXY says.
	NoProxy bool
	// Trace returns the W3C trace context for a submit or publish that has none. It gets the context of the call, or
	// that of the Stream or Publisher. For OpenTelemetry, use clientotel.Trace.
	Trace func(context.Context) (traceparent, tracestate string)
	// DialOptions are further gRPC options of every connection, for example a context dialer (it gets the address as
	// Dial or the cluster gave it).
	DialOptions []grpc.DialOption
}

func (o Options) withDefaults() Options {
	o.RetryFor = cmp.Or(o.RetryFor, DefaultRetryFor)
	o.TryFor = cmp.Or(o.TryFor, DefaultTryFor)
	o.SubmitBy = cmp.Or(o.SubmitBy, max(DefaultSubmitBy, o.RetryFor))
	o.StreamWindow = cmp.Or(o.StreamWindow, DefaultStreamWindow)
	return o
}

// validate reports every problem at once.
func (o Options) validate() error {
	var errs []error
	check := func(ok bool, field, limit string) {
		if !ok {
			errs = append(errs, fmt.Errorf("%w: %s must be from %s", ErrOptions, field, limit))
		}
	}
	check(o.RetryFor >= time.Millisecond && o.RetryFor <= MaxRetryFor, "RetryFor", "1ms to 1h")
	check(o.TryFor >= time.Millisecond && o.TryFor <= MaxRetryFor, "TryFor", "1ms to 1h")
	check(o.SubmitBy >= o.RetryFor && o.SubmitBy <= MaxSubmitBy, "SubmitBy", "RetryFor to 24h")
	check(o.StreamWindow >= 1 && o.StreamWindow <= MaxStreamWindow, "StreamWindow",
		fmt.Sprintf("1 to %d", MaxStreamWindow))
	if o.APIKey != "" && o.TLS == nil && !o.AllowPlaintext {
		errs = append(errs,
			fmt.Errorf("%w: APIKey needs TLS: it must not travel in clear, unless AllowPlaintext is set", ErrOptions))
	}
	if !isHeaderValue(o.APIKey) {
		errs = append(errs,
			fmt.Errorf("%w: APIKey has a character that keys do not have, perhaps a line break", ErrOptions))
	}
	return errors.Join(append(errs, o.validateToken())...)
}

func (o Options) validateToken() error {
	switch {
	case o.Token == nil && o.TokenFile == "":
		return nil
	case o.APIKey != "" || o.Token != nil && o.TokenFile != "":
		return fmt.Errorf("%w: only one of APIKey, Token and TokenFile may be set", ErrOptions)
	case o.TLS == nil && !o.AllowPlaintext:
		return fmt.Errorf("%w: a token needs TLS: it must not travel in clear, unless AllowPlaintext is set",
			ErrOptions)
	}
	return nil
}

// addresses parses a comma-separated list of host:port and removes duplicates.
func addresses(list string) ([]string, error) {
	var out []string
	for addr := range strings.SplitSeq(list, ",") {
		addr = strings.TrimSpace(addr)
		if _, _, err := net.SplitHostPort(addr); err != nil {
			return nil, fmt.Errorf("%w: the address %q must be host:port", ErrOptions, addr)
		}
		if !slices.Contains(out, addr) {
			out = append(out, addr)
		}
	}
	if len(out) > MaxAddresses {
		return nil, fmt.Errorf("%w: there are %d addresses, want at most %d", ErrOptions, len(out), MaxAddresses)
	}
	return out, nil
}
