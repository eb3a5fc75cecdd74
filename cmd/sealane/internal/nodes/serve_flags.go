package nodes

import (
	"strconv"
	"strings"

	"github.com/spf13/pflag"

	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/server"
)

// serveFlags registers the settings of a node as flags.
func serveFlags(f *pflag.FlagSet, cfg *server.Config) {
	f.StringVar(&cfg.DataDir, "data-dir", cfg.DataDir, "directory for the log and the state; required")
	f.StringVar(&cfg.NodeID, "node-id", cfg.NodeID, "permanent node ID, 1 to 63 letters, digits, '.', '_' and '-'")
	f.StringVar(&cfg.PeerAddr, "peer-addr", cfg.PeerAddr,
		"listen address for other nodes; it needs its own port and serves no clients")
	f.StringVar(&cfg.AdvertisePeerAddr, "advertise-peer-addr", "",
		"host:port at which other nodes reach this one; default: peer-addr")
	f.StringVar(&cfg.AdvertiseGRPCAddr, "advertise-grpc-addr", "",
		"gRPC host:port to advertise to clients; default: grpc-addr, with a wildcard host replaced by the peer host")
	f.StringVar(&cfg.AdvertiseHTTPAddr, "advertise-http-addr", "",
		"REST host:port to advertise to clients; default: http-addr, with a wildcard host replaced by the peer host")
	f.StringSliceVar(&cfg.InitialCluster, "initial-cluster", nil,
		"id=peer-address of every node of a new cluster, comma-separated, the same on each node; default: "+
			"this node alone")
	f.StringVar(&cfg.Join, "join", "", "peer address of any member of the cluster to join")
	f.StringVar(&cfg.CredentialsDir, "credentials-dir", "",
		"directory of 'sealane init', in place of tls-cert, tls-key, tls-ca and cluster-key; the node renews its files")
	cli.DurationVar(f, &cfg.CertificateLifetime, "certificate-lifetime", 0,
		"how long a certificate in credentials-dir lasts, at least 10s; 0s: 90 days")
	f.Var(commaList{&cfg.CertificateNames}, "certificate-names",
		"further host names or IP addresses for that certificate, such as a load balancer's, comma-separated; up to 32")
	f.StringVar(&cfg.Zone, "zone", "",
		"failure domain of this node, over which replicas are spread; up to 63 letters, digits, '.', '_' and '-'")
	f.BoolVar(&cfg.AllowPrivateDestinations, "allow-private-destinations", false,
		"permit destinations on private, loopback and link-local addresses, in every namespace")
	f.BoolVar(&cfg.AllowLoopbackDestinations, "allow-loopback-destinations", false,
		"permit destinations on loopback addresses, in every namespace")
	cli.SizeVar(f, &cfg.MinFreeBytes, "min-free-bytes", cfg.MinFreeBytes,
		"free bytes to keep for delivering what was accepted; new messages are refused first; 0, or at least 201326592")
	cli.SizeVar(f, &cfg.CacheBytes, "cache-bytes", cfg.CacheBytes,
		"most bytes of the block cache, at least 1048576; it gets at most a sixteenth of the memory limit")
	nodeFlags(f, cfg)
}

// nodeFlags registers the flags that serve and dev share.
func nodeFlags(f *pflag.FlagSet, cfg *server.Config) {
	f.StringVar(&cfg.TLSCert, "tls-cert", "",
		"PEM file of this node's certificate; with tls-key and tls-ca, nodes authenticate each other")
	f.StringVar(&cfg.TLSKey, "tls-key", "", "PEM file of the private key of tls-cert")
	f.StringVar(&cfg.TLSCA, "tls-ca", "", "PEM file of the CA that signed every node's certificate")
	f.StringVar(&cfg.ClientCA, "client-ca", "", "PEM file of the CA that signed client certificates; default: tls-ca")
	f.StringVar(&cfg.ClusterKey, "cluster-key", "",
		"file of the keys that decrypt destinations' secrets, the same on every node; default: "+
			"cluster.keys in data-dir, which a single node makes when needed")
	f.StringVar(&cfg.PortalURL, "portal-url", "",
		"public URL that leads to the path /portal/, for portal links; default: this node's HTTP address")
	f.Var(commaList{&cfg.PortalFrameAncestors}, "portal-frame-ancestors",
		"origins that may embed the portal in a frame, comma-separated; default: none")
	f.StringVar(&cfg.AuthConfig, "auth-config", "",
		"YAML file of principals and their roles; turns on TLS and authentication for clients")
	f.BoolVar(&cfg.TrustLocalUsers, "trust-local-users", false,
		"without auth-config, serve every user of this machine; default on Linux: only the node's own user and root")
	f.StringVar(&cfg.APITLSCert, "api-tls-cert", "",
		"PEM file of a certificate for the client ports, which may be for server use only; default: tls-cert")
	f.StringVar(&cfg.APITLSKey, "api-tls-key", "", "PEM file of the private key of api-tls-cert")
	f.BoolVar(&cfg.APIPlaintext, "api-plaintext", false,
		"take API keys without TLS on the client ports, behind a proxy or mesh that ends TLS")
	f.StringVar(&cfg.MonitorAddr, "monitor-addr", "",
		"listen address for health checks and metrics without TLS or a key; default: none")
	f.StringVar(&cfg.AuditLog, "audit-log", "", "file to which audit records are appended, or stderr; default: none")
	f.StringVar(&cfg.GRPCAddr, "grpc-addr", cfg.GRPCAddr, "listen address for gRPC; port 0 picks a free port")
	f.StringVar(&cfg.HTTPAddr, "http-addr", cfg.HTTPAddr,
		"listen address for REST, metrics and health checks; port 0 picks a free port")
	f.Uint32Var(&cfg.Shards, "shards", cfg.Shards,
		"number of shards of a new cluster, 1 to 64; \"cluster add-shards\" adds more later; 0: 16")
	f.Uint32Var(&cfg.Replicas, "replicas", cfg.Replicas,
		"replicas of each shard of a new cluster, 3 or 5; \"cluster set-replicas\" changes that later; 0: 3")
	cli.SizeVar(f, &cfg.MaxPayloadBytes, "max-payload-bytes", cfg.MaxPayloadBytes, "largest payload, 1 to 16777216")
	cli.SizeVar(f, &cfg.MemoryLimit, "memory-limit", 0,
		"bytes of memory to stay within, at least 256MiB; 0: the cgroup's limit, else the machine's memory")
	f.BoolVar(&cfg.HoldUpgrade, "hold-upgrade", cfg.HoldUpgrade,
		"keep the cluster at its apply version until 'sealane cluster upgrade', so that nodes can be rolled back")
	cli.DurationVar(f, &cfg.ElectionTimeout, "election-timeout", cfg.ElectionTimeout,
		"how long to wait for a silent leader, 1s to 30s, the same on every node; raise it for a slow network")
	cli.DurationVar(f, &cfg.VerifyInterval, "verify-interval", cfg.VerifyInterval,
		"time between two comparisons of each group's replicas, at least 1s; 0s turns the schedule off; "+
			"default: a day, and up to a week for a large group")
	f.StringArrayVar(&cfg.AllowDestinations, "allow-destinations", nil,
		"let one namespace connect directly to private addresses: NAMESPACE=CIDR[:PORT]; may be repeated, up to 256")
	f.StringArrayVar(&cfg.EgressProxyBypass, "egress-proxy-bypass", nil,
		"dial this DOMAIN[:PORT] or CIDR[:PORT] without egress-proxy, if it is permitted; may be repeated, up to 256")
	f.StringVar(&cfg.EgressProxy, "egress-proxy", cfg.EgressProxy,
		"reach destinations through this proxy by CONNECT: http(s)://[user:password@]host[:port]")
	f.StringVar(&cfg.DefaultSubscriptionType, "default-subscription-type", "",
		"type of a subscription that names no type or profile: stream or event_store")
	f.StringVar(&cfg.DefaultSubscriptionProfile, "default-subscription-profile", "",
		"profile of a subscription that names none: production, fast, batch, debug or projection")
	f.StringVar(&cfg.OutboxDatabase, "outbox-database", "",
		"relay the outbox of this PostgreSQL database: postgres://user@host/database")
	f.StringVar(&cfg.OutboxNamespace, "outbox-namespace", "",
		"namespace whose outbox rows this node relays, or '*' for all; "+
			"default: the one copied for this database at the invitation, else the namespace 'default'")
	cli.DurationVar(f, &cfg.OutboxRetention, "outbox-retention", 0,
		"how long published outbox rows are kept, at least 1s; 0s: 168h")
	f.StringVar(&cfg.BackupTo, "backup-to", "",
		"directory or s3://bucket/prefix to which one node of the cluster writes scheduled backups; default: none")
	cli.DurationVar(f, &cfg.BackupEvery, "backup-every", cfg.BackupEvery,
		"time between two scheduled backups, at least 1s; "+
			"default: a day, and up to a week for a large state while the log archive has grown little")
	f.IntVar(&cfg.BackupKeep, "backup-keep", cfg.BackupKeep, "number of complete scheduled backups to keep, 1 to 10000")
	continuous := f.VarPF(continuousFlag{cfg}, "backup-continuous", "",
		"archive the log in backup-to every 5s, for a restore to any point since the oldest backup; "+
			"default: on for S3, a single node or a shared directory")
	continuous.NoOptDefVal = "true"
	cli.DurationVar(f, &cfg.DrainTimeout, "drain-timeout", cfg.DrainTimeout,
		"longest wait for requests in flight at shutdown, 0s to 10m; allow 10s more before SIGKILL")
	f.StringVar(&cfg.TraceEndpoint, "trace-endpoint", "",
		"OpenTelemetry collector (OTLP over gRPC): https://host:port, or http://host:port without TLS; "+
			"default: no tracing")
	f.Float64Var(&cfg.TraceRatio, "trace-ratio", 0,
		"fraction of messages without a trace context for which a trace is started, 0 to 1")
	f.StringVar(&cfg.ProfileAddr, "profile-addr", "",
		"loopback address at which to serve Go profiles (pprof); default: off")
	f.StringVar(&cfg.LogFormat, "log-format", cfg.LogFormat, "text or json")
	f.StringVar(&cfg.LogLevel, "log-level", cfg.LogLevel, "debug, info, warn or error")
}

// commaList is a list setting that the configuration holds as one text with commas. Each Set adds to it.
type commaList struct{ text *string }

func (commaList) Type() string { return "stringSlice" }

func (l commaList) String() string { return *l.text }

func (l commaList) Set(item string) error {
	*l.text = strings.TrimPrefix(*l.text+","+item, ",")
	return nil
}

// continuousFlag is backup-continuous, for which a written false differs from no value.
type continuousFlag struct{ cfg *server.Config }

func (continuousFlag) Type() string { return "bool" }

func (f continuousFlag) String() string { return strconv.FormatBool(f.cfg.BackupContinuous) }

func (f continuousFlag) Set(text string) error {
	on, err := strconv.ParseBool(text)
	if err != nil {
		return err
	}
	f.cfg.BackupContinuous = on
	f.cfg.BackupContinuousOff = !on
	return nil
}
