package group

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"

	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/base/disk"
	"github.com/sealane/sealane/internal/base/fault"
	"github.com/sealane/sealane/internal/base/metrics"
	"github.com/sealane/sealane/internal/bug"
	"github.com/sealane/sealane/internal/replica/activity"
	"github.com/sealane/sealane/internal/replica/notice"
	"github.com/sealane/sealane/internal/replica/propose"
	"github.com/sealane/sealane/internal/replica/watch"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/replication"
	"github.com/sealane/sealane/shard"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/host"
	"github.com/sealane/sealane/shard/host/stamp"
	"github.com/sealane/sealane/shard/logcodec"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/storage"
)

// Replica is one shard on this node: its replication group, the shard.Machine that applies log entries, and the Host
// that delivers messages while this node leads. It is the Raft group's state machine.
type Replica struct {
	Shard         uint16
	Ref           *propose.Ref
	boot          uint64 // this process's boot ID, which marks the log entries that it proposed
	state         *storage.State
	machine       *shard.Machine
	planted       bug.Planted
	Host          *host.Host
	Stamper       *stamp.Stamper
	Group         *replication.Group
	Unplug        func() error // removes the closed group from the peer transport, so that it can be reopened
	Watch         *watch.Watchers
	Activity      activity.Recorder
	metrics       *metrics.Metrics
	notices       *notice.Log
	onLed         func() // called when this replica becomes leader
	streamChanged func(uint16, *command.Effect)
	filled        atomic.Bool // it has caught up with its leader at least once
	behind        atomic.Bool // it has stopped following, to save disk space

	mustWait   func() bool // see Set.hostsMustWait
	leadership sync.Mutex  // Host is notified of one change at a time
	waiting    uint64      // the term in which Host will lead once it may; 0: none
	opened     bool        // Group is set

	circuits metrics.Circuits // the last seen phase of each circuit breaker; apply goroutine only

	pending      []command.Effect // effects of the log entries applied but not yet committed; apply goroutine only
	changed      []record.LaneID  // lanes that those uncommitted entries changed; apply goroutine only
	resetApplied bool             // an uncommitted entry sets the shard's clock back; apply goroutine only
	wakeResets   func()
	census       censusCache
	uncertain    uncertainCounter
}

// Of returns the Raft group number of a shard. Group 0 is the control group, so shard n is group n+1.
func Of(shardNumber uint16) uint32 { return uint32(shardNumber) + 1 }

// Apply runs one entry. An error or a panic stops the replica, with a *bug.Entry unless the store is at fault.
func (r *Replica) Apply(b *storage.Batch, e replication.Entry) (results []any, err error) {
	fault.Stall(fault.PointApply)
	err = bug.Catch(func() (err error) {
		results, err = r.apply(b, &e)
		return err
	})
	if err != nil {
		return nil, entryError(e.Index, err, func(f *bug.Entry) { describe(f, b, &e, r.machine.FailedCommand()) })
	}
	return results, nil
}

func (r *Replica) apply(b *storage.Batch, e *replication.Entry) ([]any, error) {
	// Only the process that proposed an entry waits for its results and sends its messages. Other replicas skip that
	// work.
	own := e.BootID == r.boot
	decoded, err := logcodec.DecodeAll(e.Commands, own)
	if err != nil {
		return nil, err
	}
	defer decoded.Release()
	entry := command.Entry{
		Index: e.Index, Stamp: policy.Time(e.Stamp), Owner: record.Epoch{Node: e.NodeID, Boot: e.BootID, Term: e.Term},
		Commands: decoded.Commands,
	}
	r.machine.DiscardLeases(!own)
	var state record.State = b
	if r.planted == bug.ApplyError || r.planted == bug.ApplyPanic {
		state = plantedBatch{Batch: b, panics: r.planted == bug.ApplyPanic}
	}
	results, effects, err := r.machine.ApplyEntry(state, &entry)
	if err == nil {
		err = r.Activity.Record(b, entry.Stamp, r.machine.Created(), effects)
		r.Activity.ForgetDeleted(entry.Commands)
		r.noteReset(entry.Commands)
	}
	if err != nil {
		return nil, err
	}
	r.pending = append(r.pending, effects...)
	r.changed = append(r.changed, r.machine.ChangedLanes()...)
	r.uncertain.note(e.Index, r.machine.UncertainChange())
	out := make([]any, len(results))
	if !own {
		r.machine.Recycle(results, effects)
		return out, nil
	}
	r.machine.Recycle(nil, effects)
	for i := range results {
		out[i] = &results[i]
	}
	return out, nil
}

// Committed passes the effects of the applied entries to the watchers and the shard's Host, now that their changes are
// visible in the state. Followers do so too, because they have watchers, and their Host may have requests in flight
// from an earlier term. Only the leader updates the metrics, so that sums over all nodes count each event once.
func (r *Replica) Committed(uint64) {
	r.commitReset()
	r.uncertain.commit()
	r.census.note(r.changed)
	r.changed = r.changed[:0]
	effects := r.pending
	if len(effects) == 0 {
		return
	}
	if r.Leading() {
		r.metrics.Count(effects)
		r.circuits.Observe(r.metrics, r.state, effects, r.notices.Circuit)
		r.notices.Held(r.state, effects)
		r.notices.Disabled(r.state, effects)
		for i := range effects {
			switch effects[i].Kind {
			case command.EffectStream, command.EffectHealth:
				r.streamChanged(r.Shard, &effects[i])
			}
		}
	}
	r.Watch.Notify(effects)
	fault.Stall(fault.PointEffects)
	r.Host.Effects(effects)
	clear(effects)
	r.pending = effects[:0]
	if cap(effects) > keptEffects {
		r.pending = nil
	}
}

// keptEffects bounds the capacity of the effects buffer that a replica keeps between commits.
const keptEffects = 4096

// Installed is called after a snapshot has replaced the state. It drops everything that was derived from the old state.
func (r *Replica) Installed(uint64) {
	r.machine.Reset()
	// The snapshot may include a clock reset. If the state is unreadable, the next apply reports that.
	_ = r.followReset()
	r.Activity.Reset(r.Stamper.Stamp())
	r.pending = nil
	r.circuits = metrics.Circuits{}
	r.census.reset()
	r.uncertain.reset()
	r.Watch.NotifyAll()
}

// Subscribe registers a watcher for one message, stream or subscription. The caller calls stop when it is done.
func (r *Replica) Subscribe(id record.MessageID) (w *watch.Watcher, stop func(), err error) {
	w, stop, err = r.Watch.Subscribe(id)
	if err == nil {
		r.Group.StopLagging()
	}
	return w, stop, err
}

func (r *Replica) watched() bool { return r.Watch.Count.Load() > 0 }

// redirectWatchers sends watchers to other nodes while the replica is quarantined or has stopped following for lack of
// disk space, and accepts them again otherwise.
func (r *Replica) redirectWatchers() { r.Watch.Redirect(r.behind.Load() || r.Group.Quarantined()) }

// Led is called when this replica becomes the shard's leader.
func (r *Replica) Led(term uint64) {
	r.Ref.Term.Store(term)
	r.lead(term)
	r.onLed()
	r.wakeResets()
}

// Deposed is called when this replica stops leading the shard.
func (r *Replica) Deposed() {
	r.Ref.Term.Store(0)
	r.depose()
}

// Leading reports whether this replica leads its shard and accepts proposals.
func (r *Replica) Leading() bool { return r.Ref.Leads() }

// stillLeads reports whether this replica still leads in the given term. The shard's Host calls it just before it sends
// a request.
func (r *Replica) stillLeads(term uint64) bool {
	fault.Stall(fault.PointGate)
	return r.Ref.Term.Load() == term
}

func (r *Replica) close(ctx context.Context) error {
	return errors.Join(r.Host.Close(), r.Group.Close(ctx), r.Unplug())
}

// Snapshot returns a consistent view of the shard's state, for reading several keys.
func (r *Replica) Snapshot() (record.Reader, func()) {
	s := r.state.NewSnapshot()
	return s, func() { _ = s.Close() }
}

// Reader is the shard's committed state, for the shard's Host and for queries.
func (r *Replica) Reader() record.Reader { return r.state }

// logClasses maps each kind of proposal that a shard's Host makes, such as an admission, to the class under
// which the proposal is queued for the Raft log.
var logClasses = map[host.Class]replication.Class{
	host.ClassAdmission:   replication.Client,
	host.ClassEngine:      replication.Engine,
	host.ClassLowPriority: replication.LowPriority,
	host.ClassDeferred:    replication.Deferred,
}

// Propose appends the commands of the shard's Host to the Raft log. A leader proposes locally. A Host that has lost the
// leadership may still have outcomes of its requests to record, and those are forwarded to the current leader.
func (r *Replica) Propose(cmds []command.Command, class host.Class, done func([]command.Result, error)) error {
	encoded, err := propose.Encode(cmds)
	if err != nil {
		return err
	}
	to := logClasses[class]
	answer := func(results []any, _ uint64, err error) { done(propose.ShardResults(results), err) }
	fault.Stall(fault.PointPropose)
	if class == host.ClassAdmission && r.Ref.DiskLevel() >= disk.Exhausted {
		// Admit no new attempts. Each adds a record, so retries would use up the last of the disk's reserve.
		return apierr.ErrNoSpace
	}
	if r.Leading() {
		return r.Group.ProposeVector(context.Background(), to, encoded, answer)
	}
	if class == host.ClassAdmission {
		return replication.ErrNotLeader
	}
	r.Ref.Propose(context.Background(), to, encoded, answer)
	return nil
}

// Offer offers a client's submit or publish to the shard's Host, which may send its messages at once. The Host takes
// only those that are due and have no ordering key, since it does not keep their order. If Offer returns true, done is
// called once.
func (r *Replica) Offer(cmd command.Command, encoded []byte, done func(command.Result, error)) bool {
	switch c := cmd.(type) {
	case *command.Submit:
		return c.OrderingKey == "" && c.DeliverAt == 0 &&
			r.Host.Submit(&host.Submitted{Submit: c, Encoded: encoded, Done: done})
	case *command.Publish:
		return c.Entry.OrderingKey == "" && c.DeliverAt == 0 &&
			r.Host.Publish(&host.Published{Publish: c, Encoded: encoded, Done: done})
	}
	return false
}

// WalkPage is how many records one step of a walk over a shard reads.
const WalkPage = 512

// EachLane walks the lanes of a shard, page by page.
func EachLane(state record.Reader, fn func(*record.LaneRecord)) error {
	at := record.LaneID(0)
	for {
		page, err := query.ScanLanes(state, at, WalkPage)
		if err != nil {
			return err
		}
		for i := range page {
			fn(&page[i])
			at = page[i].ID
		}
		if len(page) < WalkPage {
			return nil
		}
	}
}

// Applied returns the log index that Reader includes. Unlike Group.Applied, it is already up to date when watchers are
// notified.
func (r *Replica) Applied() uint64 {
	index, _ := r.state.Applied() // a closed store fails the reads that follow
	return index
}
