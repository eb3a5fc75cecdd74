package trust

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/sealane/sealane/internal/base/files"
)

const (
	// EnrollTimeout bounds the enrollment at one member, which may have to wait for an election.
	EnrollTimeout = 10 * time.Second
	// maxRequestBytes limits what a node reads, after the handshake, from a caller without a certificate.
	maxRequestBytes  = 256
	maxResponseBytes = 2 * files.MaxBytes
)

// Enrollment is what a new node receives for its token.
type Enrollment struct {
	Shared
	// Principals is the content of the principals file of the member that redeemed the token.
	Principals []byte `json:"principals"`
	// Settings are that member's settings which all nodes should share, each as key=value.
	Settings []string `json:"settings,omitempty"`
	// Outbox is that member's outbox-namespace, if it has one.
	Outbox Outbox `json:"outbox,omitzero"`
}

type enrollRequest struct {
	Member string `json:"member"`
}

type enrollResponse struct {
	Enrollment
	Refusal string `json:"refusal,omitempty"`
}

// Dial connects to a peer address.
type Dial func(ctx context.Context, address string) (net.Conn, error)

// Enroll redeems the token for a node with this member key. It tries the token's members in turn, and returns the
// address of the first that accepts. If none does, the error has a line for each member.
func (t Token) Enroll(ctx context.Context, dial Dial, member ed25519.PrivateKey) (Enrollment, string, error) {
	var failures []error
	for _, address := range t.Members {
		e, err := t.enrollAt(ctx, dial, address, member)
		if err == nil {
			return e, address, nil
		}
		failures = append(failures, fmt.Errorf("%s: %w", address, err))
	}
	return Enrollment{}, "", errors.Join(failures...)
}

func (t Token) enrollAt(ctx context.Context, dial Dial, address string, member ed25519.PrivateKey) (Enrollment, error) {
	ctx, cancel := context.WithTimeout(ctx, EnrollTimeout)
	defer cancel()
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return Enrollment{}, err
	}
	raw, err := dial(ctx, address)
	if err != nil {
		return Enrollment{}, err
	}
	defer raw.Close()
	defer context.AfterFunc(ctx, func() { _ = raw.SetDeadline(time.Now()) })()
	conn := tls.Client(raw, &tls.Config{
		MinVersion: tls.VersionTLS13, NextProtos: []string{EnrollProtocol},
		InsecureSkipVerify: true, // the authority is not known yet; verify checks it against the token
		VerifyConnection:   func(s tls.ConnectionState) error { return t.verify(s.PeerCertificates, host) },
	})
	if err := conn.HandshakeContext(ctx); err != nil {
		return Enrollment{}, err
	}
	state := conn.ConnectionState()
	if _, err := (Prover{Key: t.Key()}).AsClient(conn, &state); err != nil {
		return Enrollment{}, err
	}
	if err := json.NewEncoder(conn).Encode(enrollRequest{Member: PublicKey(member)}); err != nil {
		return Enrollment{}, err
	}
	var response enrollResponse
	if err := json.NewDecoder(io.LimitReader(conn, maxResponseBytes)).Decode(&response); err != nil {
		return Enrollment{}, err
	}
	if response.Refusal != "" {
		return Enrollment{}, errors.New(response.Refusal)
	}
	return response.Enrollment, nil
}

// verify checks that the server's chain includes the authority whose hash is in the token, and that this authority has
// signed the server's certificate for the host name that was dialled.
func (t Token) verify(chain []*x509.Certificate, host string) error {
	for _, c := range chain[1:] {
		if sum := sha256.Sum256(c.Raw); bytes.Equal(sum[:], t.Authority) {
			roots := x509.NewCertPool()
			roots.AddCert(c)
			_, err := chain[0].Verify(x509.VerifyOptions{Roots: roots, DNSName: host})
			return err
		}
	}
	return errors.New("it is not of the cluster that made the token, or the cluster has replaced its authority since")
}

// EnrollConfig returns the TLS configuration with which a member serves EnrollProtocol.
func (d Dir) EnrollConfig(own tls.Certificate) (*tls.Config, error) {
	authority, err := d.certificate(AuthorityFile)
	if err != nil {
		return nil, err
	}
	own.Certificate = [][]byte{own.Certificate[0], authority.Raw}
	return &tls.Config{
		MinVersion: tls.VersionTLS13, NextProtos: []string{EnrollProtocol}, Certificates: []tls.Certificate{own},
		SessionTicketsDisabled: true,
	}, nil
}

// ServeEnrollment answers the enrollment request that follows the exchange of proofs. If redeem fails, the text of its
// error is sent to the new node.
func ServeEnrollment(conn net.Conn, redeem func(member string) (Enrollment, error)) error {
	var request enrollRequest
	if err := json.NewDecoder(io.LimitReader(conn, maxRequestBytes)).Decode(&request); err != nil {
		return err
	}
	if err := conn.SetDeadline(time.Now().Add(EnrollTimeout)); err != nil {
		return err
	}
	e, err := redeem(request.Member)
	if err != nil {
		return json.NewEncoder(conn).Encode(enrollResponse{Refusal: err.Error()})
	}
	return json.NewEncoder(conn).Encode(enrollResponse{Enrollment: e})
}
