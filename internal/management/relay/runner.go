// Package relay does the background work of a partition's leader: it relays entries to the lanes of push subscriptions,
// and trims entries by retention. Each partition has a worker for one leadership term. A worker loads all that it needs
// from the shard's state, so nothing is lost when it ends. It is woken by the effects of applied log entries, and has
// no goroutine while its partition is idle, and after half a minute no timer either.
//
// The leader of a shard also publishes the pending notifications of its lanes; see notify.go.
package relay

import (
	"context"
	"log/slog"
	"runtime"
	"slices"
	"sync"
	"time"

	"github.com/sealane/sealane/internal/base/process"
	"github.com/sealane/sealane/internal/base/wait"
	"github.com/sealane/sealane/internal/bug"
	"github.com/sealane/sealane/internal/replica/definitions"
	"github.com/sealane/sealane/internal/replica/group"
	"github.com/sealane/sealane/internal/replica/read"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// maxStarting bounds the tasks that take their first step at once when terms begin. It holds for all shards together,
// because more busy goroutines would delay the elections of the shards that have no leader yet.
const maxStarting = 8

// A new leader must plan a trim of every partition, if only to learn when one will be due. It makes maxStarting plans
// every planEvery, or more often if it would otherwise take longer than planWithin.
const (
	planEvery  = 2 * time.Second
	planWithin = 3 * time.Minute
)

// Runner keeps a worker for each partition that this node leads.
type Runner struct {
	log         *slog.Logger
	bugs        bug.Handler
	planted     bug.Planted
	groups      *group.Set
	definitions *definitions.Cache
	reader      *read.Reader
	wake        chan struct{} // makes Run check at once which shards this node leads; capacity 1
	starting    chan struct{} // has a token for each task that takes the first step of its term
	planning    chan struct{} // has a token for each plan of a trim, so that those leave most cores to the callers
	pool        pool          // tracks the goroutines and timers of all partitions' tasks
	notifiers   pool
	refusals    refusals

	mu  sync.Mutex
	led map[uint16]*leadership
}

// leadership is one term in which this node leads a shard.
type leadership struct {
	shard     *group.Shard
	replica   *group.Replica
	term      uint64
	ctx       context.Context
	cancel    context.CancelFunc
	workers   map[record.Part]*worker // guarded by Runner.mu
	notifying task
}

func (l *leadership) current() bool { return l.ctx.Err() == nil && l.shard.Ref.Term.Load() == l.term }

// New returns a runner. It does nothing until Run.
func New(proc *process.Process, groups *group.Set, defs *definitions.Cache, reader *read.Reader) *Runner {
	return &Runner{
		log: proc.Log, bugs: proc.Bugs, planted: proc.Planted,
		groups: groups, definitions: defs, reader: reader,
		wake: make(chan struct{}, 1), starting: make(chan struct{}, maxStarting), led: map[uint16]*leadership{},
		planning: make(chan struct{}, max(runtime.GOMAXPROCS(0)/4, 1)),
		refusals: refusals{waiting: make(chan notification, refusalsWaiting)},
	}
}

// Wake makes Run check at once which shards this node leads. Call it when this node has become a shard's leader.
func (r *Runner) Wake() { wait.Signal(r.wake) }

// Changed wakes the background tasks that a change in a shard concerns: a change of a stream (EffectStream) or of
// a lane's health (EffectHealth). This node must lead the shard. Changed does not block.
func (r *Runner) Changed(number uint16, e *command.Effect) {
	r.mu.Lock()
	defer r.mu.Unlock()
	l := r.led[number]
	if l == nil || !l.current() {
		return // the next term starts from a state that includes this change
	}
	if e.Kind == command.EffectHealth {
		l.notifying.wake()
		return
	}
	part := record.Part{Namespace: e.Namespace, Key: stream.Of(e.Destination), Partition: e.Partition}
	if w := l.workers[part]; w != nil {
		w.notify(e)
		return
	}
	w := r.newWorker(l, part)
	w.relaying.wake()
	w.trimming.wake()
}

// Run starts and stops the workers as this node gains and loses the leadership of shards, until ctx ends.
func (r *Runner) Run(ctx context.Context) {
	r.Wake()
	for wait.Idle(ctx, r.wake, group.FollowEvery) {
		for _, sh := range r.groups.Shards() {
			r.follow(ctx, sh)
		}
	}
	r.mu.Lock()
	for _, l := range r.led {
		r.end(l)
	}
	r.mu.Unlock()
	r.pool.goroutines.Wait()
	r.notifiers.goroutines.Wait()
}

// follow stops a shard's workers if their term is over, and starts new workers if this node leads the shard in a new
// term.
func (r *Runner) follow(ctx context.Context, sh *group.Shard) {
	r.mu.Lock()
	defer r.mu.Unlock()
	term, replica := sh.Ref.Term.Load(), sh.Replica.Load()
	if l := r.led[sh.Number]; l != nil {
		if l.term == term {
			return
		}
		r.end(l)
	}
	if term == 0 || replica == nil || r.groups.AwaitsResume.Load() {
		return
	}
	l := &leadership{shard: sh, replica: replica, term: term, workers: map[record.Part]*worker{}}
	l.ctx, l.cancel = context.WithCancel(ctx)
	r.led[sh.Number] = l
	r.startNotifying(l)
	r.pool.running.Add(1)
	r.pool.goroutines.Go(func() {
		defer r.pool.running.Add(-1)
		r.begin(l)
	})
}

// end stops all tasks of a leadership term. The caller must hold r.mu.
func (r *Runner) end(l *leadership) {
	l.cancel()
	l.notifying.stop()
	for _, w := range l.workers {
		w.stop()
	}
	delete(r.led, l.shard.Number)
}

// begin starts a worker for each partition in which an earlier leader may have left work, maxStarting tasks at a time.
// A partition that changes in the meantime gets its worker from Changed at once.
func (r *Runner) begin(l *leadership) {
	parts := r.listPartitions(l)
	var added []*usedPartition
	for _, p := range parts {
		p.worker = r.add(l, p.Part)
		if p.worker == nil {
			continue
		}
		if p.unrelayed {
			r.start(l, &p.worker.relaying)
		}
		added = append(added, p)
	}
	r.beginTrimming(l, added)
}

// listPartitions repeats usedPartitions until it succeeds or the term ends.
func (r *Runner) listPartitions(l *leadership) (parts []*usedPartition) {
	// The only error is the end of the term.
	_ = wait.Retry(l.ctx, wait.Backoff{First: group.FollowEvery, Longest: maxPanicPause}, func() (bool, error) {
		err := bug.ErrConfined
		r.bugs.Run(bug.Relay, func() { parts, err = usedPartitions(l.replica.Reader()) })
		if err == nil || !l.current() {
			return false, nil
		}
		r.log.Warn("partitions could not be listed; trying again", "shard", l.shard.Number, "error", err)
		return true, nil
	})
	return parts
}

// beginTrimming starts the trimming tasks of a new term: at once where a deletion or a publisher may be waiting, and
// elsewhere a few at a time. A change in a partition starts its task before its turn.
func (r *Runner) beginTrimming(l *leadership, parts []*usedPartition) {
	var later []*task
	for _, p := range parts {
		if !l.current() {
			return
		}
		// After an error the task starts at once, and reports the error if it persists.
		var urgent bool
		err := bug.ErrConfined
		r.bugs.Run(bug.Relay, func() { urgent, err = needsRoom(l.replica.Reader(), p.Part, p.bytes) })
		if err != nil || urgent || p.deleted {
			r.start(l, &p.worker.trimming)
		} else {
			later = append(later, &p.worker.trimming)
		}
	}
	pause := min(planEvery, planWithin/time.Duration(len(later)/maxStarting+1))
	for i, t := range later {
		if i > 0 && i%maxStarting == 0 && !wait.Idle(l.ctx, nil, pause) {
			return
		}
		r.start(l, t)
	}
}

// start wakes a task once fewer than maxStarting others are in their first step, unless the term ends first.
func (r *Runner) start(l *leadership, t *task) {
	select {
	case r.starting <- struct{}{}:
		t.wakeAndThen(func() { <-r.starting })
	case <-l.ctx.Done():
	}
}

// usedPartition is a partition that may have work.
type usedPartition struct {
	record.Part
	head, relayed uint64 // as in record.Partition
	unrelayed     bool   // a push subscription is behind or blocked
	bytes         uint64
	deleted       bool
	worker        *worker
}

// usedPartitions lists the partitions of a shard that may have work. It omits partitions that never had an entry,
// except deleted partitions, which may still have cursors to remove. Most partitions have nothing to relay, and one
// scan of all cursors finds that out at a fraction of the cost of their steps.
//
// Partitions with something to relay come first.
func usedPartitions(state record.Reader) (parts []*usedPartition, err error) {
	byName := map[record.Part]*usedPartition{}
	err = query.ScanPartitions(state, func(p *record.Partition) (bool, error) {
		if p.Head > 0 || p.Deleted {
			byName[p.Part] = &usedPartition{
				Part: p.Part, head: p.Head, relayed: p.Relayed, bytes: p.Bytes, deleted: p.Deleted,
			}
			parts = append(parts, byName[p.Part])
		}
		return true, nil
	})
	if err != nil {
		return nil, err
	}
	err = query.ScanAllCursors(state, func(c *record.Cursor) (bool, error) {
		if p := byName[c.Part.Stream()]; p != nil && c.Type == stream.Push {
			behind := c.Position(&record.Partition{Relayed: p.relayed}) < p.head
			p.unrelayed = p.unrelayed || behind || c.Blocked != ""
		}
		return true, nil
	})
	urgent := slices.DeleteFunc(slices.Clone(parts), func(p *usedPartition) bool { return !p.unrelayed })
	rest := slices.DeleteFunc(parts, func(p *usedPartition) bool { return p.unrelayed })
	return append(urgent, rest...), err
}

// add creates the worker of a partition. It returns nil if the partition already has a worker, or the term is over.
func (r *Runner) add(l *leadership, part record.Part) *worker {
	r.mu.Lock()
	defer r.mu.Unlock()
	if l.workers[part] != nil || !l.current() {
		return nil
	}
	return r.newWorker(l, part)
}

// remove stops and forgets the worker of a partition that no longer exists or has nothing left to trim after its
// deletion.
func (r *Runner) remove(w *worker) {
	r.mu.Lock()
	defer r.mu.Unlock()
	w.stop()
	if w.workers[w.part] == w {
		delete(w.workers, w.part)
	}
}
