package trust

import (
	"crypto/ecdsa"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"time"

	"github.com/sealane/sealane/internal/base/secret"
)

const (
	authorityLife = 10 * 365 * 24 * time.Hour
	// maxBackdate is how far behind another machine's clock may be for a new certificate to be valid there.
	maxBackdate = time.Hour
	// maxBridges limits the bridge certificates, so that all common TLS libraries accept the length of a node's chain.
	maxBridges = 4
	// keyScope is passed in place of a namespace when the authority's key is encrypted. No namespace can have this
	// name.
	keyScope = "/authority"

	certificateBlock = "CERTIFICATE"
	privateKeyBlock  = "PRIVATE KEY"
	sealedKeyBlock   = "SEALANE ENCRYPTED KEY"
)

// authority is the certificate authority that signs the certificates of a cluster's nodes.
//
// When an authority is replaced, the old one signs a bridge: a second certificate for the new authority's name and key.
// Nodes send the bridges with their own certificates, so that a client or node which trusts only an earlier authority
// still connects.
type authority struct {
	Signer
	bridges []*x509.Certificate // certificates that link this authority to the earlier ones, newest first
}

// authorityName returns the common name of the authority that was created with a cluster key. A repeated rotation sees
// from the name that the authority has already been replaced.
func authorityName(keyID string) string { return "Sealane authority " + keyID }

// newAuthority generates an authority. earlier is the authority that it replaces, or nil.
func newAuthority(keyID string, earlier *authority, now time.Time) (*authority, error) {
	template := CATemplate(authorityName(keyID), authorityLife, now)
	signer, err := NewSigner(template)
	if err != nil {
		return nil, err
	}
	a := &authority{Signer: *signer}
	if earlier == nil {
		return a, nil
	}
	bridge, err := earlier.sign(template, &a.key.PublicKey)
	if err != nil {
		return nil, err
	}
	a.bridges = append([]*x509.Certificate{bridge}, earlier.bridges[:min(len(earlier.bridges), maxBridges-1)]...)
	return a, nil
}

// signNode returns a node's certificate and the bridges, in PEM.
func (a *authority) signNode(key *ecdsa.PublicKey, hosts []string, life time.Duration, now time.Time) ([]byte, error) {
	// Anybody who connects can fetch the certificate, so it does not name the node.
	cert, err := a.sign(NodeTemplate("Sealane node", hosts, life, now), key)
	if err != nil {
		return nil, err
	}
	return append(encodeCertificates(cert), encodeCertificates(a.bridges...)...), nil
}

// encode returns the authority's certificate, bridges and private key in PEM. The private key is encrypted with the
// ring's first cluster key.
func (a *authority) encode(ring *secret.Ring) ([]byte, error) {
	key, err := encodeKey(a.key)
	if err != nil {
		return nil, err
	}
	sealed, err := ring.Seal(keyScope, string(key))
	if err != nil {
		return nil, err
	}
	b := append(encodeCertificates(a.cert), encodeCertificates(a.bridges...)...)
	return append(b, pem.EncodeToMemory(&pem.Block{Type: sealedKeyBlock, Bytes: []byte(sealed)})...), nil
}

func decodeAuthority(b []byte, ring *secret.Ring) (*authority, error) {
	certs, err := decodeCertificates(b)
	if err != nil {
		return nil, err
	}
	sealed := blocks(b, sealedKeyBlock)
	if len(sealed) != 1 {
		return nil, fmt.Errorf("it has %d encrypted keys, want 1", len(sealed))
	}
	plain, err := ring.Open(keyScope, string(sealed[0]))
	if err != nil {
		return nil, err
	}
	key, err := decodeKey[*ecdsa.PrivateKey]([]byte(plain))
	if err != nil {
		return nil, err
	}
	if !key.PublicKey.Equal(certs[0].PublicKey) {
		return nil, errors.New("its key is not that of its certificate")
	}
	return &authority{cert: certs[0], key: key, bridges: certs[1:]}, nil
}

// blocks returns the contents of the PEM blocks of one type.
func blocks(b []byte, kind string) (contents [][]byte) {
	for block, rest := pem.Decode(b); block != nil; block, rest = pem.Decode(rest) {
		if block.Type == kind {
			contents = append(contents, block.Bytes)
		}
	}
	return contents
}

func encodeCertificates(certs ...*x509.Certificate) (b []byte) {
	for _, c := range certs {
		b = append(b, pem.EncodeToMemory(&pem.Block{Type: certificateBlock, Bytes: c.Raw})...)
	}
	return b
}

// decodeCertificates returns at least one certificate, or an error.
func decodeCertificates(b []byte) (certs []*x509.Certificate, err error) {
	for _, der := range blocks(b, certificateBlock) {
		c, err := x509.ParseCertificate(der)
		if err != nil {
			return nil, err
		}
		certs = append(certs, c)
	}
	if len(certs) == 0 {
		return nil, errors.New("it holds no PEM certificate")
	}
	return certs, nil
}

func encodeKey(key any) ([]byte, error) {
	der, err := x509.MarshalPKCS8PrivateKey(key)
	return pem.EncodeToMemory(&pem.Block{Type: privateKeyBlock, Bytes: der}), err
}

func decodeKey[K any](b []byte) (key K, err error) {
	found := blocks(b, privateKeyBlock)
	if len(found) != 1 {
		return key, fmt.Errorf("it has %d private keys in PEM, want 1", len(found))
	}
	parsed, err := x509.ParsePKCS8PrivateKey(found[0])
	if err != nil {
		return key, err
	}
	key, ok := parsed.(K)
	if !ok {
		return key, fmt.Errorf("its key is a %T, want a %T", parsed, key)
	}
	return key, nil
}
