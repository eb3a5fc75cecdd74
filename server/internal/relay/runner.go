// Package relay is what the leader of a partition does by itself: it relays entries to the lanes of push subscriptions,
// and trims. Each partition has a worker for one term, which begins from the state and keeps nothing that must survive.
package relay

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/server/internal/definitions"
	"github.com/sealane/sealane/server/internal/group"
	"github.com/sealane/sealane/server/internal/wait"
	"github.com/sealane/sealane/shard"
)

// restartPause is the wait before a worker that met an error begins again from the state.
const restartPause = 200 * time.Millisecond

// Runner keeps a worker for each partition that this node leads.
type Runner struct {
	log         *slog.Logger
	groups      *group.Set
	definitions *definitions.Cache
	wake        chan struct{} // capacity 1

	mu      sync.Mutex
	workers map[shard.Part]*worker
	unseen  map[uint16]bool // shards with a new partition
}

// New returns a runner. It does nothing until Run.
func New(log *slog.Logger, groups *group.Set, defs *definitions.Cache) *Runner {
	return &Runner{log: log, groups: groups, definitions: defs, wake: make(chan struct{}, 1), workers: map[shard.Part]*worker{}, unseen: map[uint16]bool{}}
}

// Wake tells the runner that a leadership has begun.
func (r *Runner) Wake() { wait.Signal(r.wake) }

// Changed takes an EffectStream of a shard that this node leads. It does not block.
func (r *Runner) Changed(number uint16, e *shard.Effect) {
	if !e.Redefined && !stream.IsStream(e.Destination) {
		return // a group's progress is found by the next plan to trim
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if w := r.workers[shard.Part{Namespace: e.Namespace, Key: stream.Of(e.Destination), Partition: e.Partition}]; w != nil {
		w.notify(e)
	} else if e.Redefined {
		r.unseen[number] = true
		r.Wake()
	}
}

// leadership is one term in which this node leads a shard.
type leadership struct {
	term uint64
	ctx  context.Context
	end  context.CancelFunc
}

// Run follows the leaderships until ctx ends.
func (r *Runner) Run(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()
	led := map[uint16]*leadership{}
	for r.Wake(); wait.Idle(ctx, r.wake, group.FollowEvery); {
		for _, sh := range r.groups.Shards() {
			l, term, replica := led[sh.Number], sh.Ref.Term.Load(), sh.Replica.Load()
			if l != nil && l.term != term {
				l.end()
				l, led[sh.Number] = nil, nil
			}
			if term == 0 || replica == nil || r.groups.Paused.Load() || !r.takeUnseen(sh.Number) && l != nil {
				continue
			}
			if l == nil {
				l = &leadership{term: term}
				l.ctx, l.end = context.WithCancel(ctx)
				led[sh.Number] = l
			}
			err := shard.ScanPartitions(replica.Reader(), func(p *shard.Partition) (bool, error) {
				if w := r.add(p.Part, sh, replica, term); w != nil {
					running.Go(func() { r.keep(l.ctx, w) })
				}
				return true, nil
			})
			if err != nil {
				r.log.Warn("partitions could not be listed; trying again", "shard", sh.Number, "error", err)
				r.mu.Lock()
				r.unseen[sh.Number] = true
				r.mu.Unlock()
			}
		}
	}
}

func (r *Runner) takeUnseen(number uint16) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	defer delete(r.unseen, number)
	return r.unseen[number]
}

// add returns nil if the partition has a worker for this term already.
func (r *Runner) add(part shard.Part, sh *group.Shard, replica *group.Replica, term uint64) *worker {
	r.mu.Lock()
	defer r.mu.Unlock()
	if w := r.workers[part]; w != nil && w.term == term {
		return nil
	}
	r.workers[part] = &worker{
		log:    r.log.With("namespace", part.Namespace, "stream", stream.Name(part.Key), "partition", part.Partition),
		groups: r.groups, definitions: r.definitions, part: part, shard: sh, replica: replica, term: term,
		wake: make(chan struct{}, 1), trimWake: make(chan struct{}, 1),
	}
	return r.workers[part]
}

// keep runs a worker until its term ends or nothing is left of its partition.
func (r *Runner) keep(ctx context.Context, w *worker) {
	for pause := restartPause; ; pause = min(2*pause, maxPause) {
		err := w.run(ctx)
		if err == nil || !wait.Idle(ctx, nil, pause) || w.shard.Ref.Term.Load() != w.term {
			break
		}
		w.log.Warn("relaying or trimming failed; trying again", "error", err)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.workers[w.part] == w {
		delete(r.workers, w.part)
	}
}
