package cluster

import (
	"context"
	"fmt"
	"strings"
	"time"

	"google.golang.org/grpc/status"

	"github.com/sealane/sealane/internal/base/wait"
	"github.com/sealane/sealane/internal/replica/peers"
)

// awaitCertificate waits until this node's certificate names its peer address. A new node must not found or join a
// cluster while no other node could call it.
func (mb *Member) awaitCertificate(ctx context.Context) error {
	var nextLog time.Time
	for {
		err := mb.CheckCertificate()
		if err == nil {
			return nil
		}
		if time.Now().After(nextLog) {
			mb.log.Warn("waiting for a tls-cert that names the host of this node's peer address; no restart is needed",
				"address", mb.peers.Address(), "error", err, wait.Notice)
			nextLog = time.Now().Add(logWaitEvery)
		}
		if err := wait.Pause(ctx, peers.AskPause); err != nil {
			return fmt.Errorf("waiting for a certificate that names %s: %w", mb.peers.Address(), err)
		}
	}
}

// tlsAdvice maps the text of TLS handshake errors to advice for the operator. gRPC passes these errors on as text only.
// A "remote error" means that the other node has rejected this node.
var tlsAdvice = []struct{ text, advice string }{
	{"remote error: tls: unknown certificate authority", "its tls-ca lacks the authority of this node's tls-cert"},
	{
		"remote error: tls: expired certificate",
		"it finds this node's tls-cert expired or not yet valid; compare the clocks",
	},
	{"remote error: tls:", "it refuses this node's tls-cert"},
	{"x509: certificate signed by unknown authority", "this node's tls-ca lacks the authority of its tls-cert"},
	{"x509: certificate has expired or is not yet valid", "its tls-cert is not valid by this node's clock"},
	{"x509: certificate is valid for", "its tls-cert lacks the host of its peer address"},
	{"x509: certificate is not valid for any names", "its tls-cert lacks the host of its peer address"},
	{"x509: cannot validate certificate for", "its tls-cert lacks the host of its peer address"},
	{
		"x509: certificate relies on legacy Common Name",
		"its tls-cert needs the host of its peer address as a subject alternative name",
	},
	{"first record does not look like a TLS handshake", "it runs without tls-cert, and this node with one"},
}

// explain describes why a call to another node has failed, with advice if the cause is a known TLS error.
func explain(err error) string {
	text := status.Convert(err).Message()
	for _, known := range tlsAdvice {
		if at := strings.Index(text, known.text); at >= 0 {
			return known.advice + " (" + strings.TrimRight(text[at:], `"`) + ")"
		}
	}
	return text
}
