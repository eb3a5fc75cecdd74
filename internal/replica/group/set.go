package group

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/base/config"
	"github.com/sealane/sealane/internal/base/disk"
	"github.com/sealane/sealane/internal/base/fault"
	"github.com/sealane/sealane/internal/base/metrics"
	"github.com/sealane/sealane/internal/base/process"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/replica/notice"
	"github.com/sealane/sealane/internal/replica/peers"
	"github.com/sealane/sealane/internal/replica/propose"
	"github.com/sealane/sealane/replication"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/host"
	"github.com/sealane/sealane/shard/host/stamp"
	"github.com/sealane/sealane/shard/logcodec"
	"github.com/sealane/sealane/storage"
)

// Set is every Raft group of the cluster as one node sees it, with the replicas that the node holds.
type Set struct {
	cfg     *config.Config
	log     *slog.Logger
	proc    *process.Process
	store   *storage.Store
	metrics *metrics.Metrics
	notices *notice.Log
	space   *disk.Monitor
	carrier host.Carrier
	peers   *peers.Peers
	events  Events
	remote  Remote
	shared  sharedReports
	archive atomic.Pointer[ArchivePosition] // nil without a log archive

	Contention host.Contention // detects whether this node is sending for more than one namespace

	RoundWanted chan struct{} // signalled when a stopping node waits for the archive's next round; capacity 1

	Control *Control
	// Cluster is the cluster's record as this process first read it; set before shardRefs. Only what never changes may
	// be taken from it: the incarnation, the restores and the number of shards at founding.
	Cluster      catalog.Cluster
	shardRefs    atomic.Pointer[[]*Shard]
	growing      sync.Mutex    // serializes changes of shardRefs
	AwaitsResume atomic.Bool   // the cluster was restored and not resumed yet
	resumed      chan struct{} // closed when AwaitsResume is cleared
	floorReached chan struct{} // see Serves
	reconcileMu  sync.Mutex    // serializes opening and removing replicas
	checking     sync.Mutex    // one digest check is recorded at a time
	judging      sync.Mutex    // serializes FollowFailures
	resetsDue    chan struct{} // wakes FinishClockResets to continue a clock reset; capacity 1
}

// Events are callbacks that tell higher layers what happens in the groups. They must not block.
type Events struct {
	ControlLed  func(term uint64)
	ControlLost func()
	// ControlReplaced is called when any definition may have changed, such as after a snapshot.
	ControlReplaced    func()
	DestinationChanged func(catalog.Version)
	// NamespaceCleared is called when definitions of a namespace that is being deleted have been removed.
	NamespaceCleared func(name string)
	// ShardNeedsDestinations is called when any destination version may be missing from a shard.
	ShardNeedsDestinations func(number uint16)
	// StreamChanged is called when a stream, a subscription, a lane's health or the apply version changes in a shard
	// that this node leads.
	StreamChanged func(number uint16, e *command.Effect)
}

// NewSet creates the control group's Ref, so that it exists before other nodes ask for it. No replica runs yet.
func NewSet(
	proc *process.Process, store *storage.Store, m *metrics.Metrics,
	space *disk.Monitor, carrier host.Carrier, others *peers.Peers, events Events,
) *Set {
	gs := &Set{
		cfg:       proc.Config,
		log:       proc.Log,
		proc:      proc,
		store:     store,
		metrics:   m,
		space:     space,
		carrier:   carrier,
		peers:     others,
		events:    events,
		notices:   notice.New(proc.Log),
		shared:    sharedReports{turn: make(chan struct{}, 1)},
		resetsDue: make(chan struct{}, 1),
		resumed:   make(chan struct{}),

		floorReached: make(chan struct{}),
		RoundWanted:  make(chan struct{}, 1),
	}
	gs.Control = &Control{
		Ref:                gs.newRef(catalog.ControlGroup),
		Local:              store.State(catalog.ControlGroup),
		Changed:            make(chan struct{}, 1),
		State:              trustedControl{gs},
		onLed:              events.ControlLed,
		onDeposed:          events.ControlLost,
		onReplaced:         gs.controlReplaced,
		onVersion:          events.DestinationChanged,
		onNamespaceCleared: events.NamespaceCleared,
		Stamper:            proc.Stamper.ForGroup(0),
		wakeResets:         gs.wakeResets,
		planted:            proc.Planted,
	}
	return gs
}

// newRef creates the Ref that routes this node's proposals to the leader of a Raft group.
func (gs *Set) newRef(number uint32) *propose.Ref {
	return propose.NewRef(number, gs.cfg.NodeID, gs.peers.Link)
}

// controlReplaced is called when the control group's state was replaced by a snapshot, whose versions of destinations
// were not announced one by one.
func (gs *Set) controlReplaced() {
	gs.events.ControlReplaced()
	for _, sh := range gs.Shards() {
		gs.events.ShardNeedsDestinations(sh.Number)
	}
}

// ControlState is the control group's committed state: see Control.State.
func (gs *Set) ControlState() catalog.Reader { return gs.Control.State }

// perShard returns one shard's share of an amount of memory or disk space, assuming that this node has a replica of
// every shard. A replica that was opened before shards were added keeps its larger share until the node restarts.
func (gs *Set) perShard(bytes int64) int64 { return bytes / int64(gs.Count()) }

// openGroup starts this node's replica of one group. The replica is bootstrapped only if voters are given and it has no
// state. After closing the group, the caller must call unplug to remove it from the peer transport, so that it can be
// opened again.
func (gs *Set) openGroup(
	number uint32, machine replication.StateMachine, stamper *stamp.Stamper, voters []string,
) (group *replication.Group, unplug func() error, err error) {
	o := replication.Options{
		Store:           gs.store,
		Group:           number,
		NodeID:          gs.cfg.NodeID,
		ReplicaID:       gs.proc.Replica,
		BootID:          gs.proc.Boot,
		Machine:         machine,
		Logger:          gs.log,
		Stamp:           func() int64 { return int64(stamper.Stamp()) },
		Bootstrap:       voters,
		Observer:        gs.metrics.Replication(),
		OnFailure:       func(err error) { gs.replicaFailed(number, err) },
		SnapshotEntries: cmp.Or(gs.cfg.Seams.SnapshotEntries, fault.SnapshotEntries()),
		TrailingEntries: cmp.Or(gs.cfg.Seams.TrailingEntries, fault.TrailingEntries()),
		ElectionTimeout: gs.cfg.ElectionTimeout,
		PinnedBytes:     func() uint64 { return gs.pinnedLogBytes(number) },
		LastIndexes:     func(ctx context.Context) map[string]uint64 { return gs.lastIndexes(ctx, number) },
		Framed:          true,
		Archived:        func() uint64 { return gs.Archived(number) },
	}
	if number != catalog.ControlGroup {
		o.BatchBytes = max(int(gs.perShard(gs.proc.Memory.Plan.Batches)), replication.MaxEntryBytes)
		o.LogBytes = uint64(gs.perShard(gs.space.Volume.LogBytes()))
		o.Tenant = logcodec.Tenant
		o.Watched = machine.(*Replica).watched
		o.Compress = true
	}
	unplug = func() error { return nil }
	if gs.peers.Network != nil {
		t := gs.peers.Network.Transport(number)
		o.Transport = t
		unplug = t.Close
	}
	if group, err = replication.NewGroup(o); err != nil {
		return nil, nil, errors.Join(err, unplug())
	}
	return group, unplug, nil
}

// processGone reports whether the run of a node with the given boot ID is known to have ended. This node's earlier runs
// have ended, because only one process can lock the data directory. A run of another node has ended once a later run
// has registered or the node was removed.
func (gs *Set) processGone(node string, boot uint64) bool {
	if node == gs.cfg.NodeID {
		return boot != gs.proc.Boot
	}
	known, ok, err := catalog.GetNode(gs.Control.Local, node) // a shard's Host must not wait for another node
	if err != nil || !ok || gs.Control.Ref.Quarantined() {
		return false // unknown, so recovery waits for the attempt's deadline
	}
	return known.State == catalog.NodeRemoved || known.Boot != boot && slices.Contains(known.PastBoots[:], boot)
}

// StartControl starts this node's replica of the control group. The replica stays registered with the peer transport
// until that is closed.
func (gs *Set) StartControl(voters []string) (err error) {
	gs.Control.anchor()
	gs.Control.Group, _, err = gs.openGroup(catalog.ControlGroup, gs.Control, gs.Control.Stamper, voters)
	if err != nil {
		return fmt.Errorf("control group: %w", err)
	}
	gs.updateSupport(gs.Control.Group, gs.Control.Stamper)
	gs.Control.Ref.Local.Store(gs.Control.Group)
	gs.rejoinIfLost(catalog.ControlGroup, gs.Control.Group)
	return nil
}

// SetCluster makes the shards of the cluster known. It is called once.
func (gs *Set) SetCluster(cluster catalog.Cluster) {
	gs.Cluster = cluster
	gs.AwaitsResume.Store(cluster.AwaitsResume)
	gs.noteFloor(&cluster)
	gs.grow(cluster.Shards)
}

// grow makes the shards up to a count known, unless they are already, and returns all shards.
func (gs *Set) grow(count uint32) []*Shard {
	if known := gs.Shards(); len(known) >= int(count) {
		return known
	}
	gs.growing.Lock()
	defer gs.growing.Unlock()
	refs := slices.Clone(gs.Shards())
	for len(refs) < int(count) {
		refs = append(refs, gs.newShard(uint16(len(refs))))
	}
	gs.shardRefs.Store(&refs)
	return refs
}

// CurrentShards is Shards for a caller that must miss no shard that the control group's state has now. Shards alone
// follows that state a moment later.
func (gs *Set) CurrentShards() ([]*Shard, error) {
	if gs.Shards() == nil {
		return nil, nil
	}
	cluster, _, err := catalog.GetCluster(gs.Control.State)
	return gs.grow(cluster.Shards), err
}

// Count returns the number of shards that Shards has.
func (gs *Set) Count() uint32 { return uint32(len(gs.Shards())) }

// Replicas iterates over this node's shard replicas.
func (gs *Set) Replicas() iter.Seq[*Replica] {
	return func(yield func(*Replica) bool) {
		for _, s := range gs.Shards() {
			if r := s.Replica.Load(); r != nil && !yield(r) {
				return
			}
		}
	}
}

// Shards returns all shards of the cluster, indexed by number. It returns nil until the cluster's record is known.
// A later call returns more if shards were added.
func (gs *Set) Shards() []*Shard {
	if s := gs.shardRefs.Load(); s != nil {
		return *s
	}
	return nil
}

// Refs walks the groups by their numbers, the control group first.
func (gs *Set) Refs() iter.Seq2[uint32, *propose.Ref] {
	return func(yield func(uint32, *propose.Ref) bool) {
		if !yield(catalog.ControlGroup, gs.Control.Ref) {
			return
		}
		for _, s := range gs.Shards() {
			if !yield(s.Ref.Number, s.Ref) {
				return
			}
		}
	}
}

// Ref finds a group by its number.
func (gs *Set) Ref(number uint32) (*propose.Ref, error) {
	if number == catalog.ControlGroup {
		return gs.Control.Ref, nil
	}
	if shards := gs.Shards(); int(number) <= len(shards) {
		return shards[number-1].Ref, nil
	}
	return nil, fmt.Errorf("%w: %s", apierr.ErrUnknownShard, catalog.GroupName(number))
}

// Group finds this node's replica of a group.
func (gs *Set) Group(number uint32) (*replication.Group, error) {
	ref, err := gs.Ref(number)
	if err != nil {
		return nil, err
	}
	if g := ref.Local.Load(); g != nil {
		return g, nil
	}
	return nil, fmt.Errorf("%w: %s", ErrNoSuchGroup, catalog.GroupName(number))
}

// ReplicaOfGroup finds this node's replica of a shard's group.
func (gs *Set) ReplicaOfGroup(number uint32) (*Replica, error) {
	if shards := gs.Shards(); number != catalog.ControlGroup && int(number) <= len(shards) {
		if r := shards[number-1].Here(); r != nil {
			return r, nil
		}
	}
	return nil, fmt.Errorf("%w: %s", ErrNoSuchGroup, catalog.GroupName(number))
}

// LeaderOf returns the ID of the node that leads a group, or "" if this node knows of no leader.
func (gs *Set) LeaderOf(number uint32) string {
	ref, err := gs.Ref(number)
	if err != nil {
		return ""
	}
	return ref.Leader()
}

// NoteLeader records that a node says it leads a group.
func (gs *Set) NoteLeader(node string, number uint32) {
	if ref, err := gs.Ref(number); err == nil {
		ref.NoteLeader(node)
	}
}

// ErrNoSuchGroup means that this node has no replica of the group.
var ErrNoSuchGroup = errors.New("server: no replica of the group on this node")
