package config

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/replication"
)

// Validate returns every problem at once, each naming its key, or nil.
func (c Config) Validate() error {
	var v configProblems
	c = WithCredentials(c)
	v.check(c.NodeID != JoinName, "node-id",
		fmt.Sprintf("must not be %q, which stands for a node that is not known yet", JoinName))
	v.check(ValidNodeID(c.NodeID), "node-id",
		"must be 1 to 63 of a-z, A-Z, 0-9, '.', '_' and '-', beginning with a letter or digit")
	v.check(c.Zone == "" || ValidNodeID(c.Zone), "zone",
		"must be at most 63 letters, digits, '.', '_' and '-', beginning with a letter or digit")
	v.check(c.DataDir != "" || c.InMemory, "data-dir", "is required")
	v.check(c.DataDir == "" || !c.InMemory, "data-dir", "must not be set when everything is kept in memory")
	c.validateClientPorts(&v)
	c.validatePeers(&v)
	c.validateShards(&v)
	v.check(c.Replicas == 0 || c.Replicas == 3 || c.Replicas == 5, "replicas", "must be 3 or 5")
	v.check(c.MaxPayloadBytes >= 1 && c.MaxPayloadBytes <= HardPayloadBytes, "max-payload-bytes",
		fmt.Sprintf("must be from 1 to %d", HardPayloadBytes))
	v.check(c.MinFreeBytes == 0 || c.MinFreeBytes >= MinFreeFloor, "min-free-bytes",
		fmt.Sprintf("must be 0 to look at nothing, or at least %d", MinFreeFloor))
	v.check(c.VerifyInterval == DefaultVerifyInterval || c.VerifyInterval == 0 || c.VerifyInterval >= time.Second,
		"verify-interval", "must be at least 1s, or 0s for none")
	electable := c.ElectionTimeout >= replication.MinElectionTimeout &&
		c.ElectionTimeout <= replication.MaxElectionTimeout
	v.check(c.ElectionTimeout == 0 || electable, "election-timeout", "must be from 1s to 30s, or 0s for the default")
	v.check(c.DrainTimeout >= 0 && c.DrainTimeout <= 10*time.Minute, "drain-timeout", "must be from 0s to 10m")
	v.check(c.MemoryLimit == 0 || c.MemoryLimit >= MinMemoryLimit,
		"memory-limit", "must be 0 to detect it, or at least 256MiB")
	v.check(c.CacheBytes >= 1<<20, "cache-bytes", "must be at least 1048576")
	c.validateTracing(&v)
	c.validateBackups(&v)
	c.validatePortal(&v)
	c.validateSubscriptionDefaults(&v)
	c.validateOutbox(&v)
	parseEgress(&c, &v)
	// The URL is not quoted, since it may hold a password.
	v.check(c.EgressProxy == "" || validProxy(c.EgressProxy), "egress-proxy",
		"must be http:// or https://, then [user:password@]host[:port]; "+
			"percent-encode special characters in the password")
	v.check(c.ProfileAddr == "" || v.hostPort("profile-addr", c.ProfileAddr), "profile-addr",
		fmt.Sprintf("is %q: profiles are served on loopback only", c.ProfileAddr))
	v.check(c.LogFormat == "text" || c.LogFormat == "json", "log-format", "must be text or json")
	v.check(c.LogLevel == "debug" || c.LogLevel == "info" || c.LogLevel == "warn" || c.LogLevel == "error",
		"log-level", "must be debug, info, warn or error")
	return errors.Join(v...)
}

// validateTracing checks the tracing settings. Its errors do not quote trace-endpoint, because a URL may contain a
// credential.
func (c Config) validateTracing(v *configProblems) {
	v.check(c.TraceRatio >= 0 && c.TraceRatio <= 1, "trace-ratio", "must be from 0 to 1")
	if c.TraceEndpoint == "" {
		v.check(c.TraceRatio == 0, "trace-ratio", "needs trace-endpoint")
		return
	}
	u, err := url.Parse(c.TraceEndpoint)
	if err == nil {
		_, err = strconv.ParseUint(u.Port(), 10, 16)
	}
	plain := err == nil && (u.Scheme == "http" || u.Scheme == "https") &&
		*u == url.URL{Scheme: u.Scheme, Host: u.Host} && u.Hostname() != ""
	v.check(plain, "trace-endpoint", "must be https://host:port, or http://host:port without TLS")
}

func (c Config) validateSubscriptionDefaults(v *configProblems) {
	kind, profile := c.DefaultSubscriptionType, c.DefaultSubscriptionProfile
	v.check(slices.Contains([]string{"", "stream", "event_store"}, kind),
		"default-subscription-type", fmt.Sprintf("is %q, want stream or event_store", kind))
	v.check(slices.Contains([]string{"", "production", "fast", "batch", "debug", "projection"}, profile),
		"default-subscription-profile",
		fmt.Sprintf("is %q, want production, fast, batch, debug or projection", profile))
	v.check(kind != "stream" || profile != "projection",
		"default-subscription-profile", "projection is for type event_store, but default-subscription-type is stream")
}

type configProblems []error

func (v *configProblems) check(ok bool, key, reason string) {
	if !ok {
		*v = append(*v, fmt.Errorf("%w: %s %s", apierr.ErrConfig, key, reason))
	}
}

// hostPort checks that addr is a host:port, and reports whether the host is loopback. A malformed address counts as
// loopback, so that it causes only one error.
func (v *configProblems) hostPort(key, addr string) (loopback bool) {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		v.check(false, key, fmt.Sprintf("is %q, want host:port", addr))
		return true
	}
	n, err := strconv.Atoi(port)
	v.check(err == nil && n >= 0 && n <= 65535, key, fmt.Sprintf("has port %q, want 0 to 65535", port))
	ip := net.ParseIP(host)
	return host == "localhost" || ip != nil && ip.IsLoopback()
}

// PeerAddressProblem explains why other nodes cannot reach an address, judging by its text alone. It is empty if they
// can.
func PeerAddressProblem(address string, secure bool) string {
	host, port, err := net.SplitHostPort(address)
	if err != nil || host == "" {
		return fmt.Sprintf("is %q, want host:port of the node's peer-addr", address)
	}
	if n, err := strconv.Atoi(port); err != nil || n < 1 || n > 65535 {
		return fmt.Sprintf("has port %q, want 1 to 65535", port)
	}
	ip := net.ParseIP(host)
	switch {
	case ip != nil && ip.IsUnspecified():
		return fmt.Sprintf("is %q: that stands for every address of a machine, and no other node can reach it", address)
	case !secure && host != "localhost" && (ip == nil || !ip.IsLoopback()):
		return fmt.Sprintf("is %q: without tls-cert, tls-key and tls-ca peers are reached on loopback only", address)
	}
	return ""
}

// maxInitialNodes bounds the nodes of a new cluster; more can join.
const maxInitialNodes = 64

func (c Config) validatePeers(v *configProblems) {
	c.validateCredentials(v)
	secure := c.TLSCert != "" || c.TLSKey != "" || c.TLSCA != ""
	if secure {
		v.check(c.TLSCert != "" && c.TLSKey != "" && c.TLSCA != "", "tls-cert",
			"goes together with tls-key and tls-ca: all three or none")
	}
	v.check(len(c.InitialCluster) == 0 || c.Join == "",
		"join", "must not be set together with initial-cluster: a node founds a cluster or joins one")
	v.check(c.Shards == 0 || c.Join == "", "shards", "must not be set together with join: the cluster has its number")
	if c.PeerAddr == "" {
		v.check(len(c.InitialCluster) == 0 && c.Join == "" && c.AdvertisePeerAddr == "", "peer-addr",
			"is required in a cluster")
		return
	}
	const alone = "is %q: without tls-cert, tls-key and tls-ca peers are reached on loopback only"
	v.check(v.hostPort("peer-addr", c.PeerAddr) || secure, "peer-addr", fmt.Sprintf(alone, c.PeerAddr))
	host, _, err := net.SplitHostPort(c.PeerAddr)
	everywhere := err == nil && (host == "" || net.ParseIP(host) != nil && net.ParseIP(host).IsUnspecified())
	own := "peer-addr"
	if c.AdvertisePeerAddr != "" {
		own = "advertise-peer-addr"
		problem := PeerAddressProblem(c.AdvertisePeerAddr, secure)
		v.check(problem == "", own, problem)
		clients := []string{c.GRPCAddr, c.HTTPAddr, c.AdvertiseGRPCAddr, c.AdvertiseHTTPAddr}
		v.check(!slices.Contains(clients, c.AdvertisePeerAddr), own,
			"must lead to peer-addr, not to a port for clients")
	} else {
		v.check(!everywhere, own, fmt.Sprintf(
			"is %q: it must name the one address at which the other nodes reach this one, "+
				"unless advertise-peer-addr does", c.PeerAddr))
	}
	if c.Join != "" {
		v.check(v.hostPort("join", c.Join) || secure, "join", fmt.Sprintf(alone, c.Join))
	}
	v.check(len(c.InitialCluster) <= maxInitialNodes, "initial-cluster",
		fmt.Sprintf("has %d nodes, the limit is %d", len(c.InitialCluster), maxInitialNodes))
	seen := map[string]bool{}
	for _, entry := range c.InitialCluster {
		node, address, ok := strings.Cut(entry, "=")
		if !ok || !ValidNodeID(node) {
			v.check(false, "initial-cluster", fmt.Sprintf("has %q, want id=host:port", entry))
			continue
		}
		v.check(v.hostPort("initial-cluster", address) || secure, "initial-cluster", fmt.Sprintf(alone, address))
		v.check(!seen[node] && !seen[address], "initial-cluster", fmt.Sprintf("names %q twice", entry))
		seen[node] = true
		seen[address] = true
	}
	if len(c.InitialCluster) > 0 {
		v.check(seen[c.NodeID], "initial-cluster", fmt.Sprintf("does not name this node, node-id %q", c.NodeID))
		v.check(Founders(&c)[c.NodeID] == "" || Founders(&c)[c.NodeID] == PeerAddress(&c), "initial-cluster",
			fmt.Sprintf("says that this node is at %s, %s says %s", Founders(&c)[c.NodeID], own, PeerAddress(&c)))
	}
}

var nodeID = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$`)

// ValidNodeID reports whether s is 1 to 63 letters, digits, '.', '_' and '-', and begins with a letter or digit.
func ValidNodeID(s string) bool { return nodeID.MatchString(s) }

func validProxy(text string) bool {
	u, err := url.Parse(text)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "" {
		return false
	}
	port, err := strconv.ParseUint(cmp.Or(u.Port(), "80"), 10, 16)
	return err == nil && port > 0 && (u.Path == "" || u.Path == "/") && u.RawQuery == "" && u.Fragment == ""
}

// validateShards allows more shards than a new cluster can have if a node has run on the data directory, because its
// cluster may have grown.
func (c Config) validateShards(v *configProblems) {
	most := uint32(MaxShards)
	if c.Shards > most && c.DataDir != "" {
		fs := cmp.Or(c.Seams.FS, vfs.Default)
		if _, err := fs.Stat(fs.PathJoin(c.DataDir, "IDENTITY")); err == nil {
			most = catalog.ShardLimit
		}
	}
	v.check(c.Shards <= most, "shards", fmt.Sprintf("must be from 1 to %d", most))
}
