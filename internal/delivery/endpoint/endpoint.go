// Package endpoint holds the configuration that the Kafka, NATS, Redis and gRPC adapters share: a node's rules for
// connections, TLS settings and secrets.
package endpoint

import (
	"cmp"
	"net/url"
	"strconv"
	"sync/atomic"

	"github.com/sealane/sealane/internal/delivery/egressrule"
	"github.com/sealane/sealane/policy"
)

// DefaultMaxConns is the connection limit of a Network that sets none.
const DefaultMaxConns = 2048

// Network holds a node's rules for outgoing connections. All targets that use it share one connection limit. Do not
// change it once it is in use.
type Network struct {
	// AllowPrivate permits private, loopback and link-local addresses; AllowLoopback only loopback.
	AllowPrivate, AllowLoopback bool
	// Proxy is an http or https URL. Every connection is then a CONNECT tunnel through it.
	Proxy *url.URL
	// MaxConns bounds the TCP connections of all targets together; 0 is DefaultMaxConns.
	MaxConns int
	// Egress has the egress rules of one namespace. The server sets it through For.
	Egress egressrule.Scope

	open   atomic.Int64
	parent *Network // if set, it counts the connections
}

// For returns a Network with the egress rules of one namespace, which shares the connection limit of n.
func (n *Network) For(scope egressrule.Scope) *Network {
	return &Network{
		AllowPrivate:  n.AllowPrivate,
		AllowLoopback: n.AllowLoopback,
		Proxy:         n.Proxy,
		MaxConns:      n.MaxConns,
		Egress:        scope,
		parent:        n.root(),
	}
}

func (n *Network) root() *Network { return cmp.Or(n.parent, n) }

// Reserve counts one more connection against the node's limit. own is the number of connections that the calling target
// already holds. Reserve refuses if the remaining capacity is needed for other targets.
func (n *Network) Reserve(own int) bool {
	most := cmp.Or(n.MaxConns, DefaultMaxConns)
	if before := int(n.root().open.Add(1)) - 1; before < most && policy.HasRoom(most, before, own) {
		return true
	}
	n.Release()
	return false
}

// Release undoes Reserve.
func (n *Network) Release() { n.root().open.Add(-1) }

// Secret is a credential that is read again whenever a target connects. The zero value means that there is no secret.
type Secret struct {
	// Name appears in errors if the secret is missing or unusable. The error from Read is never shown, because it could
	// contain the secret.
	Name string
	Read func() (string, error)
}

// TLS enables TLS for a target. All secrets are PEM.
type TLS struct {
	CA                    Secret // CA certificates that are trusted instead of the system's
	ClientCert, ClientKey Secret
}

// IDHeader is the header, or Redis field, that holds a delivery's ID.
const IDHeader = "sealane-id"

// ID returns the delivery ID of a message's generation, which is the same in all its attempts.
func ID(messageID string, generation uint32) string {
	return messageID + "-" + strconv.FormatUint(uint64(generation), 10)
}
