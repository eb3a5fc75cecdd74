package read

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/base/config"
	"github.com/sealane/sealane/internal/base/process"
	"github.com/sealane/sealane/internal/catalog"
	peerv1 "github.com/sealane/sealane/internal/gen/sealane/peer/v1"
	"github.com/sealane/sealane/internal/mapping/convert"
	"github.com/sealane/sealane/internal/replica/group"
	"github.com/sealane/sealane/internal/replica/peers"
	"github.com/sealane/sealane/internal/replica/propose"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard"
	"github.com/sealane/sealane/shard/host"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/storage"
)

// Reader reads shards at a requested freshness, from the local replica or from another node's.
type Reader struct {
	cfg    *config.Config
	proc   *process.Process
	store  *storage.Store
	peers  *peers.Peers
	groups *group.Set

	queries sync.Map      // what Serve has registered, by the full name of the request's type
	backups chan struct{} // capacity 1: held while a state is read for a backup
}

// New returns the reader of a node.
func New(proc *process.Process, store *storage.Store, others *peers.Peers, groups *group.Set) *Reader {
	return &Reader{
		cfg: proc.Config, proc: proc, store: store, peers: others, groups: groups,
		backups: make(chan struct{}, 1),
	}
}

// View is a consistent snapshot of a shard's state, with its age.
type View struct {
	reader  *Reader
	Shard   *group.Shard
	State   record.Reader
	Applied uint64
	Leader  bool          // the node that holds the state leads
	Contact time.Duration // since that node heard from the leader
	Clock   policy.Time   // the shard clock
	Now     policy.Time   // the shard's current time; Clock stands still while the shard is idle
	Close   func()
	Read    *sealanev1.ReadMetadata
	runtime map[record.LaneID]host.LaneStatus // caches the results of AskRuntime
	// prefetching says that the query's result is thrown away, so nothing need be asked of the leader; see Whole.
	prefetching bool
	Judge       *shard.Judge // evaluates decisions about uncertain attempts; set on first use
}

// View waits until a replica is as fresh as the read requires, and takes a snapshot of it. It uses the local replica,
// or another node's if there is none. pending means that the position was not reached in time, and the view has only
// its metadata.
func (rd *Reader) View(ctx context.Context, sh *group.Shard, f Freshness) (v *View, pending bool, err error) {
	if r := prefetchOf(ctx); r != nil {
		v = r.viewOf(sh)
	} else if failure := sh.Ref.Failure(); failure != nil {
		v, err = rd.lastView(ctx, sh, f.Need(sh.Number), failure)
	} else if f.Confirm {
		v, err = rd.defaultView(ctx, sh)
	} else {
		v, pending, err = rd.nearestView(ctx, sh, f.Need(sh.Number))
	}
	if err != nil {
		return nil, false, err
	}
	v.reader = rd
	v.Shard = sh
	v.Read.Status = sealanev1.ReadStatus_ANSWERED
	if pending {
		v.Read.Status = sealanev1.ReadStatus_PENDING
	}
	v.Read.AppliedPosition = convert.PositionText(sh.Number, v.Applied)
	v.Read.ShardClock = convert.Timestamp(v.Clock)
	v.Read.Leader = v.Leader
	if !v.Leader {
		v.Read.LeaderContact = durationpb.New(v.Contact)
	}
	return v, pending, nil
}

// nearestView opens a view on the local replica, or on another node's if there is no readable local replica.
func (rd *Reader) nearestView(ctx context.Context, sh *group.Shard, w Need) (*View, bool, error) {
	if r := sh.Here(); r != nil {
		if v, pending, err := rd.LocalView(ctx, r, w); !errors.Is(err, group.ErrQuarantined) {
			return v, pending, err
		}
	}
	return rd.RemoteView(ctx, sh, w)
}

// lastView opens a view of a failed shard's last state. It returns failure if the read needs a fresher state.
func (rd *Reader) lastView(ctx context.Context, sh *group.Shard, w Need, failure error) (*View, error) {
	if w.Linearizable {
		return nil, failure
	}
	v, _, err := rd.nearestView(ctx, sh, Need{})
	if err != nil {
		return nil, err
	}
	if v.Applied < w.Index {
		v.Close()
		return nil, failure
	}
	return v, nil
}

// CatchUpWait is how long a replica may take to reach a committed index before another one is asked.
const CatchUpWait = 250 * time.Millisecond

// defaultView serves a read that names no consistency. The view includes every write whose result this node has
// returned to a caller. If no replica with those writes can be reached, it falls back to the nearest replica, because
// such reads must also work in a minority partition.
func (rd *Reader) defaultView(ctx context.Context, sh *group.Shard) (*View, error) {
	w := Need{Index: sh.Ref.Reported(), Wait: CatchUpWait}
	v, behind, err := rd.nearestView(ctx, sh, w)
	if err != nil || !behind {
		return v, err
	}
	v.Close()
	if v := rd.tryRemoteView(ctx, sh, w); v != nil {
		return v, nil
	}
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	sh.Ref.ForgetReported(w.Index)
	v, _, err = rd.nearestView(ctx, sh, Need{})
	return v, err
}

// tryRemoteView opens a view on another node, or returns nil if that takes longer than runtimeWait. It uses a timer
// instead of a context deadline, because reading the open view may take longer.
func (rd *Reader) tryRemoteView(ctx context.Context, sh *group.Shard, w Need) *View {
	ctx, cancel := context.WithCancel(ctx)
	timeout := time.AfterFunc(runtimeWait, cancel)
	v, behind, err := rd.RemoteView(ctx, sh, w)
	if !timeout.Stop() || err != nil || behind {
		cancel()
		return nil
	}
	v.Close = cancel // a remote view ends with its context
	return v
}

// LocalView opens a view on a local replica. A linearizable read first asks the leader for the index to wait for.
func (rd *Reader) LocalView(ctx context.Context, r *group.Replica, w Need) (v *View, pending bool, err error) {
	if w.Linearizable {
		bounded, cancel := context.WithTimeout(ctx, max(w.Wait, propose.LinearizableWait))
		index, err := r.Ref.ReadIndex(bounded)
		if err == nil {
			err = r.Group.WaitApplied(bounded, index)
		}
		cancel()
		if err != nil {
			return nil, false, readError(ctx, err)
		}
	}
	if w.Index > 0 {
		if pending, err = waitApplied(ctx, r, w.Index, w.Wait); err != nil {
			return nil, false, err
		}
	}
	if r.Group.Quarantined() { // found during the wait
		return nil, false, group.ErrQuarantined
	}
	v = &View{Applied: r.Group.Applied(), Leader: r.Leading(), Read: &sealanev1.ReadMetadata{Node: rd.cfg.NodeID}}
	if !v.Leader {
		v.Contact = group.SinceContact(r.Group.Status().LastContact, rd.proc.Started)
	}
	// The snapshot is taken after Applied was read, so it includes at least that index.
	v.State, v.Close = r.Snapshot()
	meta, err := record.ReadMeta(v.State)
	if err != nil {
		v.Close()
		return nil, false, err
	}
	v.Clock = meta.Clock
	v.Now = max(meta.Clock, r.Stamper.Stamp())
	return v, pending, nil
}

// readError is group.BarrierError for the read of a shard.
func readError(ctx context.Context, err error) error {
	return group.BarrierError(ctx, err, "no leader confirmed itself in time")
}

// RemoteView reads a replica on another node: the leader if it is known, else any that answers.
func (rd *Reader) RemoteView(ctx context.Context, sh *group.Shard, w Need) (v *View, pending bool, err error) {
	open := &peerv1.OpenView{
		Group:        sh.Ref.Number,
		Linearizable: w.Linearizable,
		Index:        w.Index,
		Wait:         durationpb.New(w.Wait),
		Query:        queryOf(ctx),
	}
	err = fmt.Errorf("%w: shard %d", apierr.ErrNoReplica, sh.Number)
	for _, node := range rd.holders(sh.Ref) {
		state, opened, openErr := openRemote(ctx, rd.peers.Client(node), open)
		if openErr != nil {
			err = errors.Join(err, fmt.Errorf("node %s: %w", node, openErr))
			continue
		}
		v = &View{
			Applied: opened.GetApplied(),
			Leader:  opened.GetLeader(),
			Contact: time.Duration(opened.GetLeaderContactMillis()) * time.Millisecond,
			State:   state,
			Close:   state.cancel,
			Now:     policy.Time(opened.GetNow()),
			Read:    &sealanev1.ReadMetadata{Node: node},
		}
		if opened.GetPending() {
			return v, true, nil
		}
		meta, err := record.ReadMeta(state)
		if err != nil {
			state.cancel()
			return nil, false, err
		}
		v.Clock = meta.Clock
		return v, false, nil
	}
	return nil, false, err
}

// waitApplied waits until a replica has applied an index. If wait passes first it returns pending, and if the caller's
// context ends first it returns an error.
func waitApplied(ctx context.Context, r *group.Replica, index uint64, wait time.Duration) (pending bool, err error) {
	if r.Group.Applied() >= index {
		return false, nil
	}
	bounded, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	err = r.Group.WaitApplied(bounded, index)
	if err != nil && ctx.Err() == nil && errors.Is(err, context.DeadlineExceeded) {
		return true, nil
	}
	return false, err
}

// ShardsFor returns the shards that a read of a whole namespace, or of one destination, must visit; see
// group.Set.ShardsOf. The control group's state says which those are, and this node's copy may lack any number of
// definitions. A read that left out their shards would report acknowledged messages as absent.
func (rd *Reader) ShardsFor(ctx context.Context, namespace, destination string, f Freshness) ([]*group.Shard, error) {
	shards, err := rd.groups.ShardsOf(namespace, destination)
	if err != nil || prefetchOf(ctx) != nil {
		return shards, err
	}
	// A known destination keeps its shards, so it can be read while the control group has no leader.
	known := destination != "" && len(shards) > 0
	switch linearizable := f.Consistency == sealanev1.Consistency_linearizable; {
	case linearizable && known:
		rd.groups.Control.TryRefresh(ctx)
	case linearizable:
		if err := rd.groups.Control.Confirm(ctx); err != nil {
			return nil, err
		}
	case known:
		return shards, nil
	default:
		return rd.withPositions(shards, f), nil
	}
	return rd.groups.ShardsOf(namespace, destination)
}

// withPositions adds the shards in which a read names a position, and keeps the ascending order.
func (rd *Reader) withPositions(shards []*group.Shard, f Freshness) []*group.Shard {
	numbers := slices.Collect(maps.Keys(f.Positions))
	for _, sh := range shards {
		numbers = append(numbers, sh.Number)
	}
	slices.Sort(numbers)
	return rd.groups.Recorded(slices.Compact(numbers))
}

// LimitsOf returns the share of a destination's limits that one of its lanes in the view's shard has.
func (v *View) LimitsOf(d *record.Destination, slot uint32) record.LaneLimits {
	if _, exports := record.ExportShard(slot); !exports {
		return host.LimitsOf(d, slot, d.Spread)
	}
	lanes, rank := v.reader.groups.ExportLanes(v.Shard.Number, d.Namespace, d.Name)
	return host.LimitsOf(d, record.ExportSlot(rank), lanes)
}

// Cluster describes the cluster that the view's shard belongs to; see group.Set.Cluster.
func (v *View) Cluster() *catalog.Cluster { return &v.reader.groups.Cluster }

// WritesWebhookID is [group.Set.WritesWebhookID].
func (v *View) WritesWebhookID(d *record.Destination) bool { return v.reader.groups.WritesWebhookID(d) }

// AwaitsResume reports whether the cluster was restored and has not been resumed.
func (v *View) AwaitsResume() bool { return v.reader.groups.AwaitsResume.Load() }

// CreditHolds sets the Deadline of a generation that was read from the view to the one that users are shown.
func (v *View) CreditHolds(g *record.Generation) (err error) {
	g.Deadline, err = query.Deadline(v.State, g, v.Now)
	g.DeadlineByLifetime = g.DeadlineByLifetime && g.Deadline != g.ExpireAt
	g.LifetimeFromHead = g.LifetimeFromHead || g.Deadline == policy.MaxTime // HasDeadline depends on it
	return err
}

// Groups returns the node's replicas, which include the control group's.
func (rd *Reader) Groups() *group.Set { return rd.groups }

// Groups is [Reader.Groups].
func (v *View) Groups() *group.Set { return v.reader.groups }

// holders returns the other nodes that have a replica of a group, in the order in which to try them: the leader,
// reachable voters, other reachable nodes, and then the rest.
func (rd *Reader) holders(ref *propose.Ref) []string {
	state := rd.groups.ControlState()
	if ref.Number == catalog.ControlGroup {
		// Reading the trusted state could itself need a remote replica, which is what this function locates.
		state = rd.groups.Control.Local
	}
	p, ok, err := catalog.GetPlacement(state, ref.Number)
	if err != nil || !ok {
		return nil
	}
	greeted, leader := rd.peers.LastHellos(), ref.Leader()
	var out []string
	voters := map[string]bool{}
	for _, r := range p.Replicas {
		if node := catalog.NodeOf(r.ID); node != rd.cfg.NodeID && r.State.Open() {
			out = append(out, node)
			voters[node] = r.State == catalog.ReplicaVoter
		}
	}
	rank := func(node string) int {
		g := greeted[node]
		switch {
		case node == leader:
			return 0
		case g.Reachable() && voters[node]:
			return 1
		case g.Reachable():
			return 2
		}
		return 3
	}
	slices.SortStableFunc(out, func(a, b string) int { return rank(a) - rank(b) })
	return out
}
