package trust

import (
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/sealane/sealane/internal/base/durable"
	"github.com/sealane/sealane/internal/base/files"
	"github.com/sealane/sealane/internal/base/secret"
)

// The files of a Dir.
const (
	ClusterKeysFile = secret.KeyFileName
	TrustedFile     = "ca.pem"
	AuthorityFile   = "authority.pem"
	CertificateFile = "node.pem"
	TLSKeyFile      = "node.key"
	MemberKeyFile   = "member.key"
	StartedFile     = "member.started"
	InvitedFile     = "member.invited"
	OutboxFile      = "outbox.json"
)

// Dir is a directory with the credentials of one node. Each file is replaced atomically, and in an order that leaves a
// usable set after a crash. Only one goroutine at a time may change it.
type Dir string

// Path returns the path of a file in the directory.
func (d Dir) Path(name string) string { return filepath.Join(string(d), name) }

// NewMemberKey generates a member key.
func NewMemberKey() ed25519.PrivateKey {
	seed := make([]byte, ed25519.SeedSize)
	rand.Read(seed) // never fails: the runtime ends the process instead
	return ed25519.NewKeyFromSeed(seed)
}

// Create writes a new node's keys and the shared files. It writes no certificate: the node signs one with Renew when it
// starts.
func (d Dir) Create(s Shared, member ed25519.PrivateKey) error {
	if err := durable.MakeDir(string(d), 0o700); err != nil {
		return err
	}
	tlsKey, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return err
	}
	for name, key := range map[string]any{MemberKeyFile: member, TLSKeyFile: tlsKey} {
		encoded, err := encodeKey(key)
		if err != nil {
			return err
		}
		if err := durable.WriteFile(d.Path(name), encoded, 0o600); err != nil {
			return err
		}
	}
	return d.Install(s, true)
}

// Started reports whether the node has ever belonged to a cluster. The marker is kept with the credentials, so that it
// survives the loss of the data directory.
func (d Dir) Started() bool {
	_, err := os.Stat(d.Path(StartedFile))
	return err == nil
}

// NoteStarted records that the node belongs to a cluster.
func (d Dir) NoteStarted() error {
	if d.Started() {
		return nil
	}
	const text = "While this file exists, the node does not start with an empty data directory.\n"
	return durable.WriteFile(d.Path(StartedFile), []byte(text), 0o644)
}

// MemberKey reads the node's member key.
func (d Dir) MemberKey() (ed25519.PrivateKey, error) {
	return readKey[ed25519.PrivateKey](d.Path(MemberKeyFile))
}

func readKey[K any](path string) (key K, err error) {
	b, err := files.Read(path)
	if err != nil {
		return key, err
	}
	if key, err = decodeKey[K](b); err != nil {
		return key, fmt.Errorf("%s: %w", path, err)
	}
	return key, nil
}

// Shared reads the files that are the same on all members. On an error it still returns the files that it could read.
func (d Dir) Shared() (Shared, error) {
	keys, badKeys := files.Read(d.Path(ClusterKeysFile))
	trusted, badTrusted := files.Read(d.Path(TrustedFile))
	authority, badAuthority := files.Read(d.Path(AuthorityFile))
	return Shared{
		ClusterKeys: keys,
		Trusted:     trusted,
		Authority:   authority,
	}, errors.Join(badKeys, badTrusted, badAuthority)
}

// Install writes the shared files. Unless exact is set, the cluster keys and trusted authorities that the directory
// already has are kept in addition.
func (d Dir) Install(s Shared, exact bool) error {
	var kept Shared
	if !exact {
		var err error
		if kept, err = d.Shared(); err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
	}
	s, err := s.merged(kept)
	if err != nil {
		return err
	}
	if err := d.removeLeftovers(ClusterKeysFile, TrustedFile, AuthorityFile); err != nil {
		return err
	}
	if err := durable.WriteFile(d.Path(ClusterKeysFile), s.ClusterKeys, 0o600); err != nil {
		return err
	}
	if err := durable.WriteFile(d.Path(TrustedFile), s.Trusted, 0o644); err != nil {
		return err
	}
	return durable.WriteFile(d.Path(AuthorityFile), s.Authority, 0o600)
}

// removeLeftovers removes the temporary files that an interrupted WriteFile has left for the given names, because they
// may hold retired keys.
func (d Dir) removeLeftovers(names ...string) error {
	entries, err := os.ReadDir(string(d))
	if err != nil {
		return err
	}
	for _, entry := range entries {
		isLeftOf := func(name string) bool { return strings.HasPrefix(entry.Name(), durable.TemporaryPrefix(name)) }
		if !slices.ContainsFunc(names, isLeftOf) {
			continue
		}
		if err := os.Remove(d.Path(entry.Name())); err != nil {
			return err
		}
	}
	return nil
}

// Renew signs a new node certificate, unless the current one is valid for the node's TLS key and all the host names in
// hosts, is signed by the current authority, and has between half of life and all of life left. It also signs one after
// it has extended the authority's certificate. Renew needs no other node, so it also works after the certificate or the
// authority has expired.
func (d Dir) Renew(hosts []string, life time.Duration, now time.Time) (renewed bool, err error) {
	key, err := readKey[*ecdsa.PrivateKey](d.Path(TLSKeyFile))
	if err != nil {
		return false, err
	}
	contents, err := d.Shared()
	if err != nil {
		return false, err
	}
	s, err := contents.parse()
	if err != nil {
		return false, fmt.Errorf("%s: %w", d, err)
	}
	extended, err := d.extendAuthority(s, now)
	if err != nil {
		return false, err
	}
	if cert, err := d.certificate(CertificateFile); err == nil && !extended && key.PublicKey.Equal(cert.PublicKey) {
		unnamed := slices.ContainsFunc(hosts, func(host string) bool { return cert.VerifyHostname(host) != nil })
		left := cert.NotAfter.Sub(now)
		current := !now.Before(cert.NotBefore) && left > life/2 && left <= life
		if !unnamed && current && cert.CheckSignatureFrom(s.authority.cert) == nil {
			return false, nil
		}
	}
	chain, err := s.authority.signNode(&key.PublicKey, hosts, life, now)
	if err != nil {
		return false, err
	}
	return true, durable.WriteFile(d.Path(CertificateFile), chain, 0o644)
}

// certificate returns the first certificate of one of the directory's files.
func (d Dir) certificate(name string) (*x509.Certificate, error) {
	b, err := files.Read(d.Path(name))
	if err != nil {
		return nil, err
	}
	certs, err := decodeCertificates(b)
	if err != nil {
		return nil, err
	}
	return certs[0], nil
}
