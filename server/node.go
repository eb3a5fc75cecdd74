package server

import (
	"context"
	"crypto/ed25519"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/base/auth"
	"github.com/sealane/sealane/internal/base/config"
	"github.com/sealane/sealane/internal/base/disk"
	"github.com/sealane/sealane/internal/base/fault"
	"github.com/sealane/sealane/internal/base/metrics"
	"github.com/sealane/sealane/internal/base/process"
	"github.com/sealane/sealane/internal/base/quota"
	"github.com/sealane/sealane/internal/base/tracing"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/listener/frontend"
	"github.com/sealane/sealane/internal/management/admission"
	"github.com/sealane/sealane/internal/management/archiver"
	"github.com/sealane/sealane/internal/management/autobackup"
	"github.com/sealane/sealane/internal/management/cleanup"
	"github.com/sealane/sealane/internal/management/cluster"
	"github.com/sealane/sealane/internal/management/controller"
	"github.com/sealane/sealane/internal/management/destinations"
	"github.com/sealane/sealane/internal/management/relay"
	"github.com/sealane/sealane/internal/management/reserve"
	"github.com/sealane/sealane/internal/management/scrub"
	"github.com/sealane/sealane/internal/management/survey"
	"github.com/sealane/sealane/internal/management/usage"
	"github.com/sealane/sealane/internal/management/vitals"
	"github.com/sealane/sealane/internal/mapping/outbound"
	"github.com/sealane/sealane/internal/outboxrelay"
	"github.com/sealane/sealane/internal/replica/definitions"
	"github.com/sealane/sealane/internal/replica/group"
	"github.com/sealane/sealane/internal/replica/peers"
	"github.com/sealane/sealane/internal/replica/read"
	"github.com/sealane/sealane/internal/replica/upgrade"
	"github.com/sealane/sealane/internal/service/destinationapi"
	"github.com/sealane/sealane/internal/service/ingest"
	"github.com/sealane/sealane/replication"
	"github.com/sealane/sealane/storage"
)

// startTimeout bounds the first start of a single node (see cluster.Member.Alone). Every other start has no timeout,
// since it may have to wait for other nodes.
const startTimeout = 2 * time.Minute

// Node is one running node. It assembles, starts and stops the components, none of which refers back to the Node.
type Node struct {
	cfg      *Config
	log      *slog.Logger
	proc     *process.Process
	metrics  *metrics.Metrics
	tracer   *tracing.Tracer // nil without a collector
	profiles *http.Server    // nil unless profile-addr is set
	store    *storage.Store
	space    *disk.Monitor
	security *auth.Security
	bound    *frontend.Listeners

	memberKey *ed25519.PrivateKey // a slice would make Node incomparable
	keeper    *admission.Keeper   // nil without credentials-dir
	gate      *admission.Gate

	peers       *peers.Peers
	groups      *group.Set
	definitions *definitions.Cache
	reader      *read.Reader
	installer   *destinations.Installer
	inspector   destinationapi.Inspector // nil if Seams.Carrier replaces the adapters
	upgrader    *upgrade.Upgrader
	controller  *controller.Controller
	member      *cluster.Member
	outbound    *outbound.Carrier // nil if Seams.Carrier replaces the adapters
	monitor     *vitals.Monitor
	surveyor    *survey.Surveyor
	meter       *usage.Meter
	intake      *quota.Intake
	ingest      *ingest.Service
	relay       *relay.Runner
	outbox      atomic.Pointer[outboxrelay.Relay] // nil unless the node relays an outbox
	backups     *autobackup.Scheduler
	archiver    *archiver.Archiver
	scrubber    *scrub.Scrubber
	frontend    *frontend.Server
	services    *frontend.Services

	started   atomic.Bool   // set once the node has known a leader of every group
	refusing  chan struct{} // closed when the node stops taking calls
	closeOnce sync.Once
	closeErr  error
}

// Open starts a node. It opens the store, joins or founds its cluster, starts its replicas and opens its listeners. It
// returns once the cluster has upgraded any data of an old release, and the node knows a leader of every shard. On
// error nothing is left running.
func Open(ctx context.Context, cfg Config, log *slog.Logger) (*Node, error) {
	cfg = config.WithCredentials(cfg)
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	for first := true; ; first = false {
		n := &Node{
			cfg:      &cfg,
			log:      log,
			proc:     process.New(&cfg, log, Version),
			metrics:  metrics.New(),
			refusing: make(chan struct{}),
		}
		err := n.open(ctx)
		if err == nil {
			return n, nil
		}
		// Retry once after damage: the second start checks every block, and can begin a refill.
		again := first && n.store != nil && n.Damaged()
		err = errors.Join(err, n.Close(context.Background()))
		if !again {
			return nil, err
		}
	}
}

func (n *Node) open(ctx context.Context) error {
	if err := fault.Start(n.log); err != nil {
		return err
	}
	n.proc.StartClock()
	if err := n.openTracer(ctx); err != nil {
		return err
	}
	if err := n.openProfiles(); err != nil {
		return err
	}
	if err := n.openStore(); err != nil {
		return err
	}
	if err := n.checkTailSpace(ctx); err != nil {
		return err
	}
	n.space = disk.NewMonitor(n.proc, n.store)
	n.space.Watch(n.proc.Running)
	if err := n.openCredentials(); err != nil {
		return err
	}
	var err error
	if n.bound, err = frontend.Listen(ctx, n.cfg, n.log); err != nil {
		return err
	}
	n.assemble()
	n.frontend = frontend.Start(n.proc, n.security, n.metrics, n.bound)
	if err := n.listenToPeers(ctx); err != nil {
		return err
	}
	// Reload credentials from now on, because the start may have to wait for an operator to correct a file.
	n.followCredentials()
	if n.member.Alone() {
		bounded, cancel := context.WithTimeout(ctx, startTimeout)
		defer cancel()
		ctx = bounded
	}
	if err := n.member.OpenControl(ctx); err != nil {
		return err
	}
	n.noteStarted()
	if exposure := config.PortalExposure(n.proc.Config); exposure != "" && n.cfg.PortalURL != "" {
		n.log.Warn(exposure)
	}
	n.proc.Background.Go(func() {
		n.peers.RunHellos(n.proc.Running, peers.Observer{Leads: n.groups.NoteLeader, RoundDone: n.afterGreetings})
	})
	n.watchSelf()
	n.proc.Background.Go(func() { n.member.Follow(n.proc.Running) })
	reserve.Start(n.proc.Running, n.proc, n.store, n.space, n.peers, n.groups)
	n.services = n.startServices()
	if err := n.frontend.Serve(n.services); err != nil {
		return err
	}
	if err := n.upgrader.AwaitFloor(ctx); err != nil {
		return err
	}
	n.proc.Background.Go(func() { n.relay.Run(n.proc.Running) })
	n.proc.Background.Go(func() { n.relay.NotifyPlatform(n.proc.Running, n.controller.Wakes()) })
	n.proc.Background.Go(n.intake.Run)
	n.proc.Background.Go(func() { cleanup.Run(n.proc, n.groups, n.reader) })
	if err := n.member.AwaitLeaders(ctx); err != nil {
		return err
	}
	n.started.Store(true)
	n.proc.Background.Go(func() { n.installer.WatchSecrets(n.proc.Running, auth.ClusterKeyFile(n.cfg)) })
	n.backups.Start(scheduledBackups{ClusterServiceServer: n.services.Cluster, log: n.security.Audit}, n.refusing)
	n.archiver.Start()
	if err := n.startOutbox(n.services); err != nil {
		return err
	}
	_, err = n.upgrader.Settle(ctx)
	if errors.Is(err, apierr.ErrNoReplica) {
		// The control replica is quarantined. Start anyway, because the other nodes need this node's votes.
		return nil
	}
	return err
}

func (n *Node) openStore() error {
	if err := disk.CheckStartSpace(n.cfg); err != nil {
		return err
	}
	plan, volume := n.proc.Memory.Plan, disk.VolumeOf(n.cfg)
	o := storage.Options{
		CacheBytes:      plan.BlockCache,
		GroupCacheBytes: int(plan.GroupCaches),
		OpenTables:      min(n.proc.Descriptors.Tables, plan.OpenTables),
		MemTableBytes:   uint64(min(plan.MemTable, volume.MemTableBytes())),
		SpoolReserve:    volume.Floor(n.cfg),
		Dir:             n.cfg.DataDir,
		OnFatal:         n.proc.Fail,
		Logger:          n.log,
		CreatedBy:       "sealane " + Version,
		FS:              fault.FS(n.cfg.Seams.FS),
		AfterLogSync:    n.cfg.Seams.AfterLogSync,
		BeforeEntrySync: n.cfg.Seams.BeforeEntrySync,
	}
	o.Refillable = peers.Refillable(n.cfg)
	o.MustExist = n.hasStartedBefore() || n.wouldLoseKey()
	if n.cfg.InMemory {
		o.Dir = "memory"
		if n.cfg.Seams.FS == nil {
			o.FS = vfs.NewMem()
			o.NoSync = true
		}
	}
	store, err := storage.Open(o)
	if errors.Is(err, storage.ErrNoStore) && n.wouldLoseKey() {
		return n.keyRefusal()
	}
	if errors.Is(err, storage.ErrNoStore) {
		return n.missingData()
	}
	if err != nil {
		return adviseOnDamage(err)
	}
	n.store = store
	n.proc.Replica = replication.ReplicaID(n.cfg.NodeID, store.Identity().StoreID)
	if n.proc.HadState, err = hasControlState(store); err != nil {
		return err
	}
	node, incarnation, bound := store.Node()
	if bound && node != n.cfg.NodeID {
		return fmt.Errorf("%w: it is bound to node-id %q, the configuration says %q", storage.ErrIdentity,
			node, n.cfg.NodeID)
	}
	if err := giveUpContradicted(store); err != nil {
		return err
	}
	n.proc.Incarnation.Store(incarnation)
	n.proc.Boot, err = peers.CountStart(store)
	return err
}

// checkTailSpace checks that the disk has room to apply the unapplied tails of the logs. It runs before any group
// applies an entry. Measuring holds the writes in memory, so it stops at the size of 16 memtables. That is at most a
// quarter of the memory limit, and four times what the memtables of a stopped node can have lost.
func (n *Node) checkTailSpace(ctx context.Context) error {
	const memTables = 16
	most := uint64(memTables * n.proc.Memory.Plan.MemTable)
	return disk.CheckTailSpace(n.cfg, most, func() uint64 {
		bytes, err := group.TailBytes(ctx, n.store, most)
		// A warning is enough: the replica meets the same error when it opens, and handles it then.
		if err != nil {
			n.log.Warn("the space that the logs need cannot be measured", "error", err)
		}
		return bytes
	})
}

// hasControlState reports whether the store holds log entries or a snapshot of the control group, or is refilling that
// group. A term or a vote alone does not count, so that a node that stopped while founding or joining starts that step
// again.
func hasControlState(store *storage.Store) (bool, error) {
	if store.Refilling(catalog.ControlGroup) {
		return true, nil
	}
	groups, err := store.Groups()
	if err != nil || !slices.Contains(groups, catalog.ControlGroup) {
		return false, err
	}
	log, err := store.RaftLog(catalog.ControlGroup)
	if err != nil {
		return false, err
	}
	last, err := log.LastIndex()
	if err != nil || last > 0 {
		return last > 0, err
	}
	_, marked, err := store.LoadSnapshotMarker(catalog.ControlGroup)
	return marked, err
}

// Reload makes the node read its certificates and principals again at once, and open its audit log again.
func (n *Node) Reload() { n.security.Reload() }

// Failed returns a channel that delivers at most one error, the reason why the process must stop. Stopping is safe,
// because the next start recovers the state from the log.
func (n *Node) Failed() <-chan error { return n.proc.Failed }

// GRPCAddr returns the address on which gRPC listens.
func (n *Node) GRPCAddr() string { return n.bound.GRPC.Addr().String() }

// HTTPAddr is the address of REST, metrics and health.
func (n *Node) HTTPAddr() string { return n.bound.HTTP.Addr().String() }

// MonitorAddr is the address of the plain port for health and metrics, or empty if there is none.
func (n *Node) MonitorAddr() string {
	if n.bound.Monitor == nil {
		return ""
	}
	return n.bound.Monitor.Addr().String()
}
