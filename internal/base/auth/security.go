package auth

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"path/filepath"
	"sync/atomic"

	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"

	"github.com/sealane/sealane/internal/base/access"
	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/base/audit"
	"github.com/sealane/sealane/internal/base/certificate"
	"github.com/sealane/sealane/internal/base/config"
	"github.com/sealane/sealane/internal/base/files"
	"github.com/sealane/sealane/internal/base/localuser"
	"github.com/sealane/sealane/internal/base/secret"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/internal/trust"
	"github.com/sealane/sealane/shard/record"
)

// Security holds the TLS certificates, the known callers and the audit log. The two client ports use TLS when
// authentication is on, unless api-plaintext says that a proxy terminates TLS. Enabling TLS between nodes alone changes
// nothing for clients.
type Security struct {
	Certificates *certificate.Files       // nil: no TLS between nodes
	ClientTLS    *certificate.ClientPorts // nil: the client ports are plaintext
	Callers      *access.Callers          // nil: authentication is off, and the client ports are on loopback
	Audit        *audit.Log               // nil: no audit log; its methods accept a nil receiver
	Namespaces   access.NamespaceStore    // looks up the namespace that a call names; set before serving
	Links        Links                    // authenticates the tokens of portal links; set before serving

	cfg      *config.Config
	rescue   trust.RescueFile
	access   atomic.Pointer[[]string]
	api      *certificate.APIFiles // nil without api-tls-cert
	followed []*followed
	reload   chan struct{} // makes FollowFiles check the files at once; capacity 1
}

// Open reads the files that a configuration names. The caller must close Audit.
func Open(cfg *config.Config) (*Security, error) {
	s := &Security{
		cfg:    cfg,
		rescue: trust.RescueFileOf(cfg.CredentialsDir, cfg.DataDir),
		reload: make(chan struct{}, 1),
	}
	err := s.openCertificates(cfg)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", apierr.ErrConfig, err)
	}
	if cfg.AuthConfig != "" {
		if s.Callers, err = access.Load(cfg.AuthConfig); err != nil {
			return nil, fmt.Errorf("%w: auth-config: %w", apierr.ErrConfig, err)
		}
		s.follow("auth-config", s.Callers.Refresh)
	}
	if cfg.ClusterKey != "" {
		if _, err := ClusterKeys(cfg.ClusterKey); err != nil {
			return nil, fmt.Errorf("%w: cluster-key: %w", apierr.ErrConfig, err)
		}
		s.follow("cluster-key", func() (bool, error) { // each use reads the file, so there is nothing to reload
			_, err := ClusterKeys(cfg.ClusterKey)
			return false, err
		})
	}
	if s.Audit, err = audit.Open(cfg.AuditLog, cfg.NodeID); err != nil {
		return nil, fmt.Errorf("%w: audit-log: %w", apierr.ErrConfig, err)
	}
	s.noteAccess()
	return s, nil
}

func (s *Security) openCertificates(cfg *config.Config) (err error) {
	if cfg.TLSCert != "" {
		p := certificate.Paths{Cert: cfg.TLSCert, Key: cfg.TLSKey, CA: cfg.TLSCA, ClientCA: cfg.ClientCA}
		// Validate has checked the address. A node without a peer port has no address, and so no host.
		p.Host, _, _ = net.SplitHostPort(config.PeerAddress(cfg))
		if s.Certificates, err = certificate.Load(p); err != nil {
			return err
		}
		s.follow("certificates", s.Certificates.Refresh)
	}
	if cfg.APITLSCert != "" {
		clientCA := cfg.ClientCA
		if s.Certificates != nil {
			clientCA = "" // it is reloaded with the node's files
		}
		if s.api, err = certificate.LoadAPI(cfg.APITLSCert, cfg.APITLSKey, clientCA); err != nil {
			return err
		}
		s.follow("api-tls-cert", s.api.Refresh)
	}
	if cfg.AuthConfig != "" && !cfg.APIPlaintext {
		// Every node holds the key of the CA in credentials-dir, so a certificate from that CA does not authenticate a
		// client.
		shared := cfg.CredentialsDir != "" && cfg.ClientCA == ""
		s.ClientTLS = &certificate.ClientPorts{API: s.api, Node: s.Certificates, IgnoreNodeAuthority: shared}
	}
	return nil
}

// caller identifies the caller from the Authorization header and the connection.
func (s *Security) caller(authorization []string, conn *tls.ConnectionState) (*access.Caller, error) {
	if len(authorization) > 0 && s.Links != nil {
		if c, isLink, err := s.Links.Caller(authorization); isLink {
			return c, err
		}
	}
	if s.Callers == nil {
		return access.Local(catalog.DefaultNamespace), nil
	}
	if c := s.rescueCaller(authorization); c != nil {
		return c, nil
	}
	var shown *x509.Certificate
	if conn != nil && len(conn.VerifiedChains) > 0 {
		shown = conn.VerifiedChains[0][0]
	}
	return s.Callers.Caller(authorization, shown)
}

// Admit authenticates the caller and checks it against the roles that the call requires.
func (s *Security) Admit(
	roles access.Roles, authorization []string, conn *tls.ConnectionState,
) (*access.Caller, error) {
	c, err := s.caller(authorization, conn)
	if roles&access.Everybody != 0 {
		if err != nil {
			c = access.Nobody()
		}
		return c, nil
	}
	if err == nil {
		err = c.May(roles)
	}
	return c, err
}

// AdmitUser refuses the other users of the machine while authentication is off. target is the gRPC method or the HTTP
// pattern. A portal link is a credential of its own, so a proxy in front of the portal may run as any user.
func (s *Security) AdmitUser(ctx context.Context, c *access.Caller, target string) error {
	if !localuser.Restricted(s.cfg) || c.Link != nil || access.OpenToOtherUsers(target) {
		return nil
	}
	return localuser.Check(ctx)
}

// AdmitGRPC is Admit for a gRPC call.
func (s *Security) AdmitGRPC(ctx context.Context, method string) (*access.Caller, error) {
	var conn *tls.ConnectionState
	if p, ok := peer.FromContext(ctx); ok {
		if info, ok := p.AuthInfo.(credentials.TLSInfo); ok {
			conn = &info.State
		}
	}
	roles := s.RolesOf(method)
	c, err := s.Admit(roles, metadata.ValueFromIncomingContext(ctx, "authorization"), conn)
	if err != nil {
		return c, err
	}
	if err := s.AdmitUser(ctx, c, method); err != nil {
		return nil, err
	}
	return c, s.Enter(c, roles, metadata.ValueFromIncomingContext(ctx, access.NamespaceMetadata))
}

// Enter switches an authenticated caller to the namespace that its request header names, if any. An empty header is
// refused, because it most likely comes from an unset variable. Calls that are open to everybody ignore the header.
func (s *Security) Enter(c *access.Caller, roles access.Roles, header []string) error {
	switch {
	case len(header) == 0 || roles&access.Everybody != 0:
		return nil
	case len(header) > 1:
		return apierr.Invalid(access.NamespaceHeader, "appears %d times, want once", len(header))
	case !catalog.ValidObjectName(header[0]):
		return apierr.Invalid(access.NamespaceHeader, "is %.64q, want %s", header[0], catalog.ObjectNameRule)
	}
	c.NamesNamespace = true
	if err := c.Enter(header[0], s.Namespaces); err != nil {
		return err
	}
	return c.May(roles) // the namespace may be suspended
}

// NamespaceOf returns the namespace that a call acts in: the namespace of its credential, or the one that its header
// selected.
func NamespaceOf(ctx context.Context) string { return access.From(ctx).Namespace }

// ActorOf returns the caller's name, for audit records.
func ActorOf(ctx context.Context) string { return access.From(ctx).Name }

// PartyOf returns the caller's party for a command, or record.PartyUnknown while the cluster cannot store one.
func PartyOf(ctx context.Context, control catalog.Reader) (record.Party, error) {
	cluster, _, err := catalog.GetCluster(control)
	if err != nil || !rules.Stored(cluster.FeatureVersion).Has(rules.Parties) {
		return record.PartyUnknown, err
	}
	return access.From(ctx).Party(), nil
}

// ClusterKeyFile returns the path of a node's cluster keys: the setting, or else a file in its data directory, which
// need not exist. It is empty for a node in memory without the setting.
func ClusterKeyFile(cfg *config.Config) string {
	if cfg.ClusterKey != "" || cfg.InMemory || cfg.DataDir == "" {
		return cfg.ClusterKey
	}
	return filepath.Join(cfg.DataDir, secret.KeyFileName)
}

// ClusterKeys reads the file of cluster keys.
func ClusterKeys(path string) (*secret.Ring, error) {
	if path == "" {
		return nil, fmt.Errorf("%w: this node has no cluster-key", secret.ErrRing)
	}
	b, err := files.Read(path)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", secret.ErrRing, err)
	}
	return secret.Parse(b)
}
