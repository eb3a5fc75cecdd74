package config

import (
	"cmp"
	"net"
	"slices"
	"time"

	"github.com/sealane/sealane/internal/trust"
)

const (
	defaultCertificateLife = 90 * 24 * time.Hour
	minCertificateLife     = 10 * time.Second
)

// impliedFiles returns the settings that credentials-dir stands for, by the names of their files in it.
func impliedFiles(c *Config) map[string]*string {
	return map[string]*string{
		trust.CertificateFile: &c.TLSCert, trust.TLSKeyFile: &c.TLSKey, trust.TrustedFile: &c.TLSCA, trust.ClusterKeysFile: &c.ClusterKey,
	}
}

// WithCredentials fills in the settings that credentials-dir stands for.
func WithCredentials(c Config) Config {
	if c.CredentialsDir != "" {
		for name, setting := range impliedFiles(&c) {
			*setting = cmp.Or(*setting, trust.Dir(c.CredentialsDir).Path(name))
		}
	}
	return c
}

// validateCredentials takes a result of WithCredentials.
func (c Config) validateCredentials(v *configProblems) {
	if c.CredentialsDir == "" {
		v.check(c.CertificateLifetime == 0, "certificate-lifetime", "needs credentials-dir")
		return
	}
	implied := true
	for name, setting := range impliedFiles(&c) {
		implied = implied && *setting == trust.Dir(c.CredentialsDir).Path(name)
	}
	v.check(implied, "credentials-dir", "must not be set together with tls-cert, tls-key, tls-ca or cluster-key; "+
		"api-tls-cert gives the client ports a certificate of their own")
	v.check(len(c.InitialCluster) == 0, "initial-cluster", "must not be set together with credentials-dir: invite the other nodes")
	v.check(CertificateLife(&c) >= minCertificateLife, "certificate-lifetime", "must be at least 10s, or 0s for the default")
}

// CertificateLife is how long a certificate lasts that the node signs for itself.
func CertificateLife(c *Config) time.Duration {
	return cmp.Or(c.CertificateLifetime, defaultCertificateLife)
}

// CertificateHosts are the names under which others may reach the node.
func CertificateHosts(c *Config) []string {
	hosts := []string{"localhost", "127.0.0.1", "::1"}
	for _, address := range []string{PeerAddress(c), c.AdvertiseGRPCAddr, c.AdvertiseHTTPAddr, c.GRPCAddr, c.HTTPAddr} {
		host, _, _ := net.SplitHostPort(address)
		if host != "" && !net.ParseIP(host).IsUnspecified() && !slices.Contains(hosts, host) {
			hosts = append(hosts, host)
		}
	}
	return hosts
}
