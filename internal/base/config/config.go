package config

import (
	"cmp"
	"strings"
	"time"

	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/replication"
	"github.com/sealane/sealane/replication/peer"
)

// Limits of a node's configuration.
const (
	// MaxShards bounds the shards with which a cluster is founded.
	MaxShards = 64
	// DefaultShards is the shard count of a new cluster, and DevShards that of `dev`.
	DefaultShards = 16
	DevShards     = 4
	// DefaultPayloadBytes and HardPayloadBytes bound a payload: the default and what a configuration may raise it to.
	DefaultPayloadBytes = 1 << 20
	HardPayloadBytes    = 16 << 20
	// DefaultDrain bounds the wait of a stopping node for requests in flight. The service files under deploy allow
	// 60 s, and the rest of that is for the archive's last round and for closing the store.
	DefaultDrain = 50 * time.Second
	// DefaultVerifyInterval lets the time between two comparisons of a group's replicas follow the group's size.
	DefaultVerifyInterval time.Duration = -1
	// DefaultBackupKeep is how many scheduled backups are kept.
	DefaultBackupKeep = 7
	// DefaultMinFreeBytes is the free space below which a node refuses new messages, so that outcomes can always be
	// written.
	DefaultMinFreeBytes = 256 << 20
	// MinMemoryLimit is the lowest memory-limit.
	MinMemoryLimit = 256 << 20
	// ShardRequests bounds the requests that a shard has in flight to receivers. Once half of them are in use, each
	// lane is held to a few (see policy.HasRoom). The bound is four times the highest limit that a destination may set,
	// so that half of it has room for two lanes at that limit.
	ShardRequests = 4 * catalog.MaxInFlight
)

// Config holds all settings of a node. Each field names its key, which is also its flag and, in upper case with the
// prefix SEALANE_, its environment variable.
type Config struct {
	// NodeID is the node's permanent name, bound to the data directory. Key node-id.
	NodeID string `koanf:"node-id"`
	// DataDir holds log and state. Empty only with InMemory. Key data-dir.
	DataDir string `koanf:"data-dir"`
	// InMemory keeps everything in memory, so nothing survives the process. Not a key; `dev` sets it.
	InMemory bool `koanf:"-"`
	// GRPCAddr, HTTPAddr and PeerAddr are the listen addresses, as host:port; port 0 picks a free one. Keys grpc-addr,
	// http-addr, peer-addr.
	GRPCAddr string `koanf:"grpc-addr"`
	HTTPAddr string `koanf:"http-addr"`
	PeerAddr string `koanf:"peer-addr"`
	// AdvertiseGRPCAddr, AdvertiseHTTPAddr and AdvertisePeerAddr are the host:port at which others reach those ports.
	// Empty: where they listen. Keys advertise-grpc-addr, advertise-http-addr, advertise-peer-addr.
	AdvertiseGRPCAddr string `koanf:"advertise-grpc-addr"`
	AdvertiseHTTPAddr string `koanf:"advertise-http-addr"`
	AdvertisePeerAddr string `koanf:"advertise-peer-addr"`
	// InitialCluster names every node of a new cluster with its peer address, this one included; the same on each.
	// Empty on a node that is alone or joins. Ignored once the data directory belongs to a cluster. Key
	// initial-cluster.
	InitialCluster []string `koanf:"initial-cluster"`
	// Join is the peer address of any node of the cluster that this one shall join. Ignored once the data directory
	// belongs to a cluster. Key join.
	Join string `koanf:"join"`
	// Zone is the node's failure domain, such as an availability zone or a rack. The voters of each group are spread
	// over the zones. Empty: the node counts as a zone of its own. Key zone.
	Zone string `koanf:"zone"`
	// HoldUpgrade keeps the cluster at its apply version until an operator upgrades it. Key hold-upgrade.
	HoldUpgrade bool `koanf:"hold-upgrade"`
	// ElectionTimeout is how long the nodes wait for a silent leader, 1 to 30 seconds and the same on every node. The
	// other timeouts between nodes grow with it. 0: two seconds. Key election-timeout.
	ElectionTimeout time.Duration `koanf:"election-timeout"`
	// VerifyInterval is the time between two comparisons of each group's replicas while this node leads the control
	// group, at least a second. 0 turns the schedule off, and DefaultConfig lets it follow the group's size. Key
	// verify-interval.
	VerifyInterval time.Duration `koanf:"verify-interval"`
	// TLSCert, TLSKey and TLSCA are PEM files: this node's certificate and key, and the authority that signed every
	// node's. With them nodes authenticate each other, and the peer port may listen beyond loopback. Keys tls-cert,
	// tls-key, tls-ca.
	TLSCert string `koanf:"tls-cert"`
	TLSKey  string `koanf:"tls-key"`
	TLSCA   string `koanf:"tls-ca"`
	// ClientCA is the authority that signed clients' certificates, PEM. Empty: the same as the nodes'. Key client-ca.
	ClientCA string `koanf:"client-ca"`
	// AuthConfig is the YAML file that lists who may call (docs/operating/security.md). With it the client ports use
	// TLS with the node's certificate, and may listen beyond loopback. It needs that certificate, unless there is no
	// peer port and APITLSCert or APIPlaintext is set. Key auth-config.
	AuthConfig string `koanf:"auth-config"`
	// TrustLocalUsers lets every user of the machine call a node that has no AuthConfig. On Linux such a node otherwise
	// serves only its own user and root. Key trust-local-users.
	TrustLocalUsers bool `koanf:"trust-local-users"`
	// APITLSCert and APITLSKey are PEM files of a certificate for the client ports alone, which may be for server use
	// only. Empty: the node's own. Keys api-tls-cert, api-tls-key.
	APITLSCert string `koanf:"api-tls-cert"`
	APITLSKey  string `koanf:"api-tls-key"`
	// APIPlaintext authenticates clients without TLS, for a node behind a proxy or mesh that ends TLS. Key
	// api-plaintext.
	APIPlaintext bool `koanf:"api-plaintext"`
	// MonitorAddr is the host:port of a plain listener for health checks and metrics. Empty: none. Key monitor-addr.
	MonitorAddr string `koanf:"monitor-addr"`
	// AuditLog is the file to which audit records are appended, or "stderr". Empty: none are written. Key audit-log.
	AuditLog string `koanf:"audit-log"`
	// CredentialsDir is the directory that `sealane init` has filled. It stands for TLSCert, TLSKey, TLSCA and
	// ClusterKey, and the node keeps its files up to date. Key credentials-dir.
	CredentialsDir string `koanf:"credentials-dir"`
	// CertificateLifetime is how long the certificates last that a node with CredentialsDir signs. 0: 90 days. Key
	// certificate-lifetime.
	CertificateLifetime time.Duration `koanf:"certificate-lifetime"`
	// CertificateNames are further host names and IP addresses for those certificates, comma-separated. Key
	// certificate-names.
	CertificateNames string `koanf:"certificate-names"`
	// ClusterKey is the file of keys that decrypt the secrets of destinations, the same on every node. Key cluster-key.
	ClusterKey string `koanf:"cluster-key"`
	// PortalURL is where customers reach this cluster's path /portal/, for the links to it. Empty: this node's own HTTP
	// address. Key portal-url.
	PortalURL string `koanf:"portal-url"`
	// PortalFrameAncestors are the origins that may embed the portal, separated by commas or spaces. Empty: none. Key
	// portal-frame-ancestors.
	PortalFrameAncestors string `koanf:"portal-frame-ancestors"`
	// Shards is the number of shards with which the cluster is founded, 1 to 64. A cluster that has grown also accepts
	// its current count. 0 means the default for a new cluster and the recorded count for an existing one. Key shards.
	Shards uint32 `koanf:"shards"`
	// Replicas is the number of voters of each shard, 3 or 5, in a cluster in which that has never been set. 0 leaves
	// the number as it is, which is 3 in a new cluster. Key replicas.
	Replicas uint32 `koanf:"replicas"`
	// AllowDestinations are up to 256 rules of the form NAMESPACE=CIDR[:PORT]. Each lets the destinations of one
	// namespace connect directly to private addresses. Key allow-destinations.
	AllowDestinations []string `koanf:"allow-destinations"`
	// AllowPrivateDestinations permits private, loopback and link-local addresses to the destinations of every
	// namespace. Key allow-private-destinations.
	AllowPrivateDestinations bool `koanf:"allow-private-destinations"`
	// AllowLoopbackDestinations permits only loopback ones; `dev` sets it. Key allow-loopback-destinations.
	AllowLoopbackDestinations bool `koanf:"allow-loopback-destinations"`
	// EgressProxy is an HTTP proxy through which destinations are reached by CONNECT:
	// http(s)://[user:password@]host[:port]. Empty: they are dialled directly. Key egress-proxy.
	EgressProxy string `koanf:"egress-proxy"`
	// EgressProxyBypass are up to 256 domains or CIDR ranges, each with an optional port, that are dialled without
	// EgressProxy. It permits no private address. Key egress-proxy-bypass.
	EgressProxyBypass []string `koanf:"egress-proxy-bypass"`
	// DefaultSubscriptionType (stream or event_store) and DefaultSubscriptionProfile (production, fast, batch, debug or
	// projection) apply to a subscription that names neither. Empty: the built-in default. Keys
	// default-subscription-type, default-subscription-profile.
	DefaultSubscriptionType    string `koanf:"default-subscription-type"`
	DefaultSubscriptionProfile string `koanf:"default-subscription-profile"`
	// OutboxDatabase is the connection string of a PostgreSQL database whose outbox this node relays. Empty: none.
	// Key outbox-database.
	OutboxDatabase string `koanf:"outbox-database"`
	// OutboxNamespace is the namespace whose outbox rows this node relays, or * for all. Empty: the one that
	// the node copied for this database when it was invited, or else default. Key outbox-namespace.
	OutboxNamespace string `koanf:"outbox-namespace"`
	// OutboxRetention is how long published rows are kept, at least a second. 0: seven days. Key outbox-retention.
	OutboxRetention time.Duration `koanf:"outbox-retention"`
	// BackupTo is the directory or s3://bucket/prefix of scheduled backups. Of the nodes that have it, one takes each
	// backup. Empty: this node takes none. Key backup-to.
	BackupTo string `koanf:"backup-to"`
	// BackupEvery is the time between the starts of two scheduled backups, at least a second. 0 means a day, or up to
	// a week for a large state with a log archive. Key backup-every.
	BackupEvery time.Duration `koanf:"backup-every"`
	// BackupKeep is how many complete scheduled backups are kept, 1 to 10000. Key backup-keep.
	BackupKeep int `koanf:"backup-keep"`
	// BackupContinuous archives the committed log in BackupTo every few seconds, and BackupContinuousOff never does.
	// With neither, the log is archived where that is safe (docs/operating/backup.md). Key backup-continuous: true
	// sets the first, and false the second.
	BackupContinuous    bool `koanf:"backup-continuous"`
	BackupContinuousOff bool `koanf:"-"`
	// MaxPayloadBytes bounds a payload, from 1 byte to 16 MiB. Key max-payload-bytes.
	MaxPayloadBytes int `koanf:"max-payload-bytes"`
	// MinFreeBytes is the free space on the data directory's disk below which new messages are refused: 0 to disable
	// the check, or at least MinFreeFloor. The default is lowered on a volume below 2 GiB. Key min-free-bytes.
	MinFreeBytes int64 `koanf:"min-free-bytes"`
	// DrainTimeout bounds the wait for requests in flight, from the start of a shutdown: 0 to 10 minutes. Key
	// drain-timeout.
	DrainTimeout time.Duration `koanf:"drain-timeout"`
	// MemoryLimit is the memory that the node sizes its caches, memtables and budgets for, at least MinMemoryLimit.
	// 0: the limit of the cgroup, else the machine's memory. Key memory-limit.
	MemoryLimit int64 `koanf:"memory-limit"`
	// CacheBytes is the block cache shared by log and state, up to a sixteenth of the memory limit. Key cache-bytes.
	CacheBytes int64 `koanf:"cache-bytes"`
	// TraceEndpoint is a collector's OTLP port for gRPC, https://host:port or http://host:port. Empty: nothing is
	// traced. Key trace-endpoint.
	TraceEndpoint string `koanf:"trace-endpoint"`
	// TraceRatio is the share of the messages without a trace context that get a trace, 0 to 1. Key trace-ratio.
	TraceRatio float64 `koanf:"trace-ratio"`
	// ProfileAddr is where Go's profiles of this process are served, host:port on loopback, port 0 takes a free one.
	// Empty: nowhere. Key profile-addr.
	ProfileAddr string `koanf:"profile-addr"`
	// LogFormat is text or json, LogLevel one of debug, info, warn, error. Keys log-format, log-level.
	LogFormat string `koanf:"log-format"`
	LogLevel  string `koanf:"log-level"`
	// Seams replace a node's external dependencies in simulations. Not a key.
	Seams Seams `koanf:"-"`
}

// DefaultConfig returns the default settings. The caller must still set a data directory.
func DefaultConfig() Config {
	return Config{
		NodeID:          "node-1",
		GRPCAddr:        "127.0.0.1:7450",
		HTTPAddr:        "127.0.0.1:7451",
		PeerAddr:        "127.0.0.1:7452",
		MaxPayloadBytes: DefaultPayloadBytes,
		MinFreeBytes:    DefaultMinFreeBytes,
		DrainTimeout:    DefaultDrain,
		CacheBytes:      1 << 30,
		VerifyInterval:  DefaultVerifyInterval,
		BackupKeep:      DefaultBackupKeep,
		ElectionTimeout: replication.DefaultElectionTimeout,
		LogFormat:       "text",
		LogLevel:        "info",
	}
}

// ShardCount is the number of shards of a cluster that this node founds.
func ShardCount(c *Config) uint32 { return cmp.Or(c.Shards, DefaultShards) }

// ScaleTimeout scales a timeout between nodes by the factor by which election-timeout exceeds its default. It never
// shortens the timeout.
func ScaleTimeout(c *Config, d time.Duration) time.Duration {
	return replication.ScaleTimeout(c.ElectionTimeout, d)
}

// Founders are the peer addresses of initial-cluster by node id.
func Founders(c *Config) map[string]string {
	out := make(map[string]string, len(c.InitialCluster))
	for _, entry := range c.InitialCluster {
		if node, address, ok := strings.Cut(entry, "="); ok {
			out[node] = address
		}
	}
	return out
}

// MinFreeFloor is the lowest allowed min-free-bytes. When the node stops accepting messages, the data that it has
// accepted may still be in memory, and the free space must suffice to write it out: three memtables at worst.
const MinFreeFloor = 192 << 20

// JoinName is the placeholder node ID under which the transport reaches the member at the join address, whose real ID
// is not known yet.
const JoinName = peer.AnyNode

// JoinsItself returns an explanation if the join address is one of this node's own addresses, and otherwise "". That
// matters only for a node that still has to join, since a member ignores the setting.
func JoinsItself(c *Config) string {
	switch c.Join {
	case c.PeerAddr:
		return "it is this node's own peer-addr; give that of a member"
	case c.GRPCAddr, c.HTTPAddr:
		return "it is this node's own port for clients; give the peer-addr of a member"
	}
	return ""
}
