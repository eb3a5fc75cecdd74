// Package sqs is the adapter for Amazon SQS. One attempt is one SendMessage in the JSON protocol.
//
// The connections, the address guard and the send gate are those of the HTTP adapter, so nothing is ever resent. This
// package builds and signs the request (message.go, call.go), reads the response (rules.go), and obtains temporary
// credentials (session.go). The rules of package delivery apply too.
package sqs

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"net/url"
	"sync"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"

	"github.com/sealane/sealane/internal/delivery"

	webhook "github.com/sealane/sealane/internal/delivery/http"
)

// Kind is the adapter's name in destinations.
const Kind = "sqs"

// Spec describes a target.
type Spec struct {
	Queue  Queue
	Base64 bool // the body is the payload in base64

	// AccessKeyID and SecretAccessKey sign the requests, which then go to the host of the queue's URL. Without them the
	// target acts as the node, and the URL does not choose the host: see Node.
	AccessKeyID     string
	SecretAccessKey webhook.SecretRef
	// RoleARN is a role that the node assumes with ExternalID, in place of sending under its own identity.
	RoleARN, ExternalID string

	// Webhook has the signing secrets, the choice of the webhook ID and the egress rules.
	Webhook webhook.Spec
}

// Node is what a node offers to its targets. Those with an access key use only TooLarge.
type Node struct {
	// Identity returns the node's own credentials. Its errors are not shown.
	Identity aws.CredentialsProvider
	// Region returns the region in the node's AWS settings, or "". Identity has been asked before.
	Region func() string
	// SQSEndpoint and STSEndpoint are the operator's URLs for the two services. Empty: those of AWS.
	SQSEndpoint, STSEndpoint string
	// TooLarge has the IDs of the exports that a queue has refused for their size, until their retries arrive. A
	// target may be closed in between. The limit itself is not kept, because the queue's owner may raise it.
	TooLarge *sync.Map
}

// api implements webhook.API for one queue.
type api struct {
	spec Spec
	url  *url.URL // where requests go
	// signer belongs to one target, because it caches derived keys by the access key's ID alone. A shared signer would
	// let anybody who knows another customer's ID sign with that customer's secret.
	signer   *v4.Signer
	sessions *sessions // nil with an access key
	tooLarge *sync.Map // see Node
}

// target adds the queue's part of a request to the hash of the HTTP target.
type target struct {
	delivery.Target
	settings string
}

// Open prepares a target without any I/O.
func Open(connections *webhook.Adapter, node Node, s Spec) (delivery.Target, error) {
	a := &api{spec: s, signer: v4.NewSigner(), tooLarge: node.TooLarge}
	address := s.Queue.origin
	if s.AccessKeyID == "" {
		a.sessions = newSessions(node, &a.spec)
		regional, err := regionalEndpoint(s.Queue.Region, s.Queue.variant)
		if err != nil {
			return nil, fmt.Errorf("%w: the region of SQS: %w", delivery.ErrSpec, err)
		}
		address = cmp.Or(node.SQSEndpoint, regional)
	}
	var err error
	a.url, err = parseEndpoint(address)
	if err != nil {
		return nil, fmt.Errorf("%w: the endpoint of SQS %w", delivery.ErrSpec, err)
	}
	spec := s.Webhook
	spec.URL = a.url.String()
	spec.API = a
	spec.APISecret = s.SecretAccessKey
	inner, err := connections.Open(spec)
	if err != nil {
		return nil, err
	}
	return &target{Target: inner, settings: fmt.Sprintf("%q %t ", s.Queue.URL, s.Base64)}, nil
}

// RequestHash implements delivery.Target.
func (t *target) RequestHash(r *delivery.Request) [32]byte {
	inner := t.Target.RequestHash(r)
	b := append(inner[:], t.settings...)
	return sha256.Sum256(append(b, r.OrderingKey...))
}
