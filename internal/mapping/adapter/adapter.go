// Package adapter defines the interface that each kind of destination, such as HTTP or Kafka, implements for the
// server.
//
// Below the API, a target is a kind name and opaque bytes. The kind's package converts those bytes to and from its part
// of the public Destination message. Package kinds lists the kinds of this build.
package adapter

import (
	"context"
	"errors"
	"log/slog"
	"net/url"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/base/config"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/delivery"
	"github.com/sealane/sealane/internal/delivery/chat"
	"github.com/sealane/sealane/internal/delivery/egressrule"
	"github.com/sealane/sealane/internal/delivery/endpoint"
	webhook "github.com/sealane/sealane/internal/delivery/http"
	"github.com/sealane/sealane/internal/mapping/request"
	"github.com/sealane/sealane/shard/command"
)

// Kind is one kind of destination. Its methods do no I/O; only the targets that its Opener returns do.
type Kind interface {
	// Name is the kind in stored destinations, and the name of its field in the public Destination message.
	Name() string
	// Parse sets the target of out from the kind's fields of in, and reports each field that is wrong.
	Parse(c *request.Checker, in *sealanev1.Destination, out *catalog.Destination)
	// Decode reads a stored specification.
	Decode(spec []byte) (Definition, error)
	// Describe names a target for people, without credentials. key is what Definition.Key returned.
	Describe(key string) string
	// Opener returns the function that opens this kind's targets on one node.
	Opener(Node) delivery.Opener
}

// UncertaintyDefaulter is a Kind whose receivers allow a better default than holding UNCERTAIN messages.
type UncertaintyDefaulter interface {
	// Uncertainty returns a destination's uncertainty policy with the kind's defaults filled in. It does not modify in.
	Uncertainty(in *sealanev1.Destination) *sealanev1.UncertaintyPolicy
}

// Definition is a destination's target, decoded from its stored bytes.
type Definition interface {
	// Key identifies where the target sends to. Destination versions with the same target key share their readiness and
	// circuit.
	Key() string
	// Show sets the kind's fields of a public Destination message. The caller has already set the other fields.
	Show(*sealanev1.Destination)
	// Secrets lists every secret that the target refers to.
	Secrets() []Secret
	// Warnings lists settings that are valid but probably unintended. Each warning begins with its field. secret
	// returns the value of an encrypted secret. Environment variables and files are not read, because the warnings
	// would reveal to the caller what the node has.
	Warnings(secret func(catalog.SecretRef) (value string, ok bool)) []string
	// Forwards reports whether the destination lets a submit set this header and passes it on to the receiver. The name
	// is in lower case.
	Forwards(header string) bool
	// ReceiverKey returns the name and value by which an operator can find a generation of a message at the receiver.
	ReceiverKey(*delivery.Request) *sealanev1.ReceiverKey
}

// RequestHeaders returns the headers of a request to a target, each as `Name: value`, if its kind can show them. d may
// be nil.
func RequestHeaders(d Definition, r *delivery.Request) []string {
	if h, ok := d.(interface {
		RequestHeaders(*delivery.Request) []string
	}); ok {
		return h.RequestHeaders(r)
	}
	return nil
}

// SecretResolver resolves a secret reference for a namespace. Its errors contain neither file paths nor secret values.
type SecretResolver = func(namespace string, ref catalog.SecretRef) (string, error)

// Node holds the configuration and services that a node provides to its adapters.
type Node struct {
	Config *config.Config
	Secret SecretResolver
	// MaxConns bounds the connections to all webhooks, and MaxBrokerConns all others; 0 leaves it to the adapters.
	MaxConns, MaxBrokerConns int
	// Egress has the rules by namespace and the bypasses of the proxy. It may be nil.
	Egress *egressrule.Set
	// Network is how brokers and gRPC servers are reached. kinds.Registry sets it.
	Network *endpoint.Network
	// HTTP has the connections to webhooks and queues, which share one limit. kinds.Registry sets it.
	HTTP *webhook.Adapter
	// Log receives warnings about problems that only the sending node can detect. It may be nil.
	Log *slog.Logger
	// Append publishes to a stream of this cluster.
	Append Append
	// Catalog has the texts for chat services. It may be nil.
	Catalog chat.Catalog
}

// Proxy returns the node's egress proxy, or nil. After an error the caller must not send anything, because the request
// would bypass the proxy.
func (n Node) Proxy() (*url.URL, error) {
	if n.Config.EgressProxy == "" {
		return nil, nil
	}
	proxy, err := url.Parse(n.Config.EgressProxy)
	if err != nil {
		return nil, errors.New("egress-proxy is not a URL") // the cause would quote its password
	}
	return proxy, nil
}

// Append publishes an entry. After any error but replication.ErrMaybeAccepted, nothing was appended.
type Append func(ctx context.Context, namespace, stream string, c *command.Publish) (entryID string, err error)
