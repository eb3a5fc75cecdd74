package group

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"

	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/replication"
	"github.com/sealane/sealane/server/fault"
	"github.com/sealane/sealane/server/internal/activity"
	"github.com/sealane/sealane/server/internal/apierr"
	"github.com/sealane/sealane/server/internal/metrics"
	"github.com/sealane/sealane/server/internal/notice"
	"github.com/sealane/sealane/server/internal/propose"
	"github.com/sealane/sealane/server/internal/watch"
	"github.com/sealane/sealane/shard"
	"github.com/sealane/sealane/shard/host"
	"github.com/sealane/sealane/shard/logcodec"
	"github.com/sealane/sealane/storage"
)

// Replica is one shard on this node: its replication group, the machine that gives entries their meaning, and the host that delivers
// while this node leads. It is the group's state machine.
type Replica struct {
	Shard         uint16
	Ref           *propose.Ref
	boot          uint64 // of this process
	state         *storage.State
	machine       *shard.Machine
	Host          *host.Host
	Stamper       *host.Stamper
	Group         *replication.Group
	Unplug        func() error // takes the closed group off the peers, so that it can be opened again
	Watch         *watch.Watchers
	Activity      activity.Recorder
	metrics       *metrics.Metrics
	notices       *notice.Log
	took          func(*Replica) // a leadership began
	streamChanged func(uint16, *shard.Effect)
	filled        atomic.Bool // it had, once, everything that was committed before

	paused     func() bool // the cluster is (pause.go)
	leadership sync.Mutex  // the host hears of one change at a time
	waiting    uint64      // the term in which the host shall lead once the cluster is not paused; 0: none

	circuits metrics.Circuits // phases seen so far; apply goroutine only

	pending []shard.Effect // of entries applied and not yet committed; apply goroutine only
}

// Of is the number of a shard's group in the store; 0 is the control group.
func Of(shardNumber uint16) uint32 { return uint32(shardNumber) + 1 }

// Apply runs one entry. Commands that do not decode stop the shard: they were written by what this build does not know.
func (r *Replica) Apply(b *storage.Batch, e replication.Entry) ([]any, error) {
	fault.Stall(fault.PointApply)
	own := e.BootID == r.boot // only the process that proposed an entry waits for its results, and sends its messages
	decoded, err := logcodec.DecodeAll(e.Commands, own)
	if err != nil {
		return nil, err
	}
	defer decoded.Release()
	entry := shard.Entry{
		Index: e.Index, Stamp: policy.Time(e.Stamp), Owner: shard.Epoch{Node: e.NodeID, Boot: e.BootID, Term: e.Term},
		Commands: decoded.Commands,
	}
	results, effects, err := r.machine.ApplyEntry(b, &entry)
	if err == nil {
		err = r.Activity.Record(b, entry.Stamp, r.machine.Created(), effects)
	}
	if err != nil {
		return nil, err
	}
	if !own {
		for i := range effects {
			effects[i].Submit = nil // it is about to be released; a later leader reads the message from the state
		}
	}
	r.pending = append(r.pending, effects...)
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

// Committed hands the effects on: what they speak of is visible in the state now. Followers do so too: their host may have requests in
// flight of a term that is over, and their watchers wait. Only the leader counts, so that sums over nodes are right.
func (r *Replica) Committed(uint64) {
	effects := r.pending
	if len(effects) == 0 {
		return
	}
	if r.Leading() {
		r.metrics.Count(effects)
		r.circuits.Observe(r.metrics, r.state, effects, r.notices.Circuit)
		r.notices.Held(r.state, effects)
		for i := range effects {
			if effects[i].Kind == shard.EffectStream {
				r.streamChanged(r.Shard, &effects[i])
			}
		}
	}
	r.Watch.Notify(effects)
	fault.Stall(fault.PointEffects)
	r.Host.Effects(effects)
	clear(effects)
	if r.pending = effects[:0]; cap(effects) > keptEffects {
		r.pending = nil
	}
}

// keptEffects bounds the room for effects that a replica keeps between commits.
const keptEffects = 4096

// Installed drops what was derived from a state that another replica's has replaced.
func (r *Replica) Installed(uint64) {
	r.machine.Reset()
	r.Activity.Reset(r.Stamper.Stamp())
	r.pending = nil
	r.circuits = metrics.Circuits{}
	r.Watch.NotifyAll()
}

// Led and Deposed follow the group's leadership.
func (r *Replica) Led(term uint64) {
	r.Ref.Term.Store(term)
	r.lead(term)
	r.took(r)
}

// Deposed ends the leadership.
func (r *Replica) Deposed() {
	r.Ref.Term.Store(0)
	r.depose()
}

func (r *Replica) Leading() bool { return r.Ref.Leads() }

// stillLeads is asked at the send gate.
func (r *Replica) stillLeads(term uint64) bool {
	fault.Stall(fault.PointGate)
	return r.Ref.Term.Load() == term
}

func (r *Replica) close(ctx context.Context) error {
	return errors.Join(r.Host.Close(), r.Group.Close(ctx), r.Unplug())
}

// Snapshot is a view of the shard's state that does not move while several keys are read.
func (r *Replica) Snapshot() (shard.Reader, func()) {
	s := r.state.NewSnapshot()
	return s, func() { _ = s.Close() }
}

// Reader is the shard's committed state, for the host and for queries.
func (r *Replica) Reader() shard.Reader { return r.state }

// logClasses are the rooms of the log's queue for what a host proposes.
var logClasses = map[host.Class]replication.Class{
	host.ClassAdmission: replication.Client, host.ClassEngine: replication.Engine, host.ClassPatient: replication.Patient,
}

// Propose is the host's log. A host that leads proposes here; one that was deposed has outcomes of its requests left, and hands them to the
// leader, wherever that is.
func (r *Replica) Propose(cmds []shard.Command, class host.Class, done func([]shard.Result, error)) error {
	encoded, err := propose.Encode(cmds)
	if err != nil {
		return err
	}
	to := logClasses[class]
	answer := func(results []any, _ uint64, err error) { done(propose.ShardResults(results), err) }
	fault.Stall(fault.PointPropose)
	if r.Leading() {
		return r.Group.ProposeVector(context.Background(), to, encoded, answer)
	}
	if class == host.ClassAdmission {
		return replication.ErrNotLeader
	}
	r.Ref.Propose(context.Background(), to, encoded, answer)
	return nil
}

// Submit offers a new message to the host, which may send it at once. The host takes only messages that are due and have
// no ordering key, since it does not keep their order. If Submit returns true, done is called once.
func (r *Replica) Submit(c *shard.Submit, encoded []byte, done func(shard.Result, error)) bool {
	return c.OrderingKey == "" && c.DeliverAt == 0 && r.Host.Submit(&host.Submitted{Submit: c, Encoded: encoded, Done: done})
}

// NotAccepted tells certain refusals from maybes.
func (r *Replica) NotAccepted(err error) bool { return apierr.NotAccepted(err) }

// WalkPage is how many records one step of a walk over a shard reads.
const WalkPage = 512

// EachLane walks the lanes of a shard, page by page.
func EachLane(state shard.Reader, fn func(*shard.LaneRecord)) error {
	at := shard.LaneID(0)
	for {
		page, err := shard.ScanLanes(state, at, WalkPage)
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

// CountUncertain counts the inbox of a shard.
func CountUncertain(r *Replica) (n uint64, err error) {
	var cursor []byte
	for {
		page, err := shard.ScanUncertain(r.Reader(), cursor, WalkPage)
		if err != nil {
			return n, err
		}
		n += uint64(len(page))
		if len(page) < WalkPage {
			return n, nil
		}
		cursor = page[len(page)-1].Cursor
	}
}

// Applied is the index that Reader includes. Unlike the group's, it is current when watchers are notified.
func (r *Replica) Applied() uint64 {
	index, _ := r.state.Applied() // a closed store fails the reads that follow
	return index
}
