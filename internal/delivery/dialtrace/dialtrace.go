// Package dialtrace lets the server observe the connections that the delivery adapters make. The hook travels in the
// context, because the adapters' interfaces are public API and do not expose addresses.
package dialtrace

import "context"

// Outcome is how far a connection got.
type Outcome uint8

// The outcomes. A failure after the receiver has accepted the connection, such as a TLS error, counts as Reached.
const (
	Reached   Outcome = iota
	Unreached         // DNS or TCP failed, or the proxy made no tunnel
	ProxyDown         // the proxy is unreachable, hangs, or refused this node's credentials
)

// Func receives the outcome of one attempt to connect to host:port.
type Func func(address string, outcome Outcome)

type key struct{}

// With returns a context that makes Report call f.
func With(ctx context.Context, f Func) context.Context { return context.WithValue(ctx, key{}, f) }

// Report passes the outcome of a connection attempt to the context's Func, if it has one.
func Report(ctx context.Context, address string, outcome Outcome) {
	if f, ok := ctx.Value(key{}).(Func); ok {
		f(address, outcome)
	}
}
