package client

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
)

// LoadTLS reads PEM files for Options.TLS: the authority that signed the nodes' certificates, and a client certificate
// with its key. Either part may be empty. Without ca the system's roots are used; without cert and key, an API key
// identifies the caller.
func LoadTLS(ca, cert, key string) (*tls.Config, error) {
	c := &tls.Config{MinVersion: tls.VersionTLS13}
	if ca != "" {
		pem, err := os.ReadFile(ca)
		if err != nil {
			return nil, fmt.Errorf("%w: authority: %w", ErrOptions, err)
		}
		c.RootCAs = x509.NewCertPool()
		if !c.RootCAs.AppendCertsFromPEM(pem) {
			return nil, fmt.Errorf("%w: authority: %s holds no PEM certificate", ErrOptions, ca)
		}
	}
	if cert != "" || key != "" {
		own, err := tls.LoadX509KeyPair(cert, key)
		if err != nil {
			return nil, fmt.Errorf("%w: certificate and key: %w", ErrOptions, err)
		}
		c.Certificates = []tls.Certificate{own}
	}
	return c, nil
}

// security returns the dial options for transport security and per-call credentials.
func (o Options) security() []grpc.DialOption {
	transport := insecure.NewCredentials()
	if o.TLS != nil {
		transport = credentials.NewTLS(o.TLS)
	}
	out := []grpc.DialOption{grpc.WithTransportCredentials(transport)}
	if o.APIKey != "" {
		out = append(out, grpc.WithPerRPCCredentials(apiKey{"Bearer " + o.APIKey, o.AllowPlaintext}))
	}
	return out
}

// apiKey is the Authorization header of every call.
type apiKey struct {
	header    string
	plaintext bool
}

func (k apiKey) GetRequestMetadata(context.Context, ...string) (map[string]string, error) {
	return map[string]string{"authorization": k.header}, nil
}

// RequireTransportSecurity keeps the API key off unencrypted connections, unless the program has allowed them.
func (k apiKey) RequireTransportSecurity() bool { return !k.plaintext }

// isHeaderValue reports whether a credential can be sent in a header.
func isHeaderValue(text string) bool {
	return strings.IndexFunc(text, func(c rune) bool { return c <= ' ' || c > '~' }) < 0
}
