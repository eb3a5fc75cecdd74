package relay

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/replication"
	"github.com/sealane/sealane/server/internal/definitions"
	"github.com/sealane/sealane/server/internal/group"
	"github.com/sealane/sealane/server/internal/propose"
	"github.com/sealane/sealane/server/internal/wait"
	"github.com/sealane/sealane/shard"
)

const (
	// trimEvery gathers trimming into pages. While a group holds the oldest entry, the pause doubles up to trimIdle.
	trimEvery = 100 * time.Millisecond
	trimIdle  = time.Second
	// dropLogEvery spaces the warnings about unread entries.
	dropLogEvery = 10 * time.Second
	forever      = time.Duration(math.MaxInt64)
)

// worker serves one partition for one term.
type worker struct {
	log         *slog.Logger
	groups      *group.Set
	definitions *definitions.Cache
	part        shard.Part
	shard       *group.Shard
	replica     *group.Replica
	term        uint64

	wake, trimWake chan struct{} // capacity 1 each
	pushes, trims  atomic.Bool   // whether each is wanted for every publish

	mu        sync.Mutex
	redefined []string // keys
}

func (w *worker) notify(e *shard.Effect) {
	if e.Redefined {
		w.mu.Lock()
		w.redefined = append(w.redefined, e.Destination)
		w.mu.Unlock()
	}
	if e.Redefined || w.pushes.Load() {
		wait.Signal(w.wake)
	}
	if e.Redefined || w.trims.Load() {
		wait.Signal(w.trimWake)
	}
}

func (w *worker) takeRedefined() []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	keys := w.redefined
	w.redefined = nil
	return keys
}

// run relays and trims side by side. It returns nil once a deleted partition is empty.
func (w *worker) run(ctx context.Context) error {
	all, ctx := errgroup.WithContext(ctx)
	all.Go(func() error { return newFanOut(w).run(ctx) })
	all.Go(func() error { return w.trim(ctx) })
	return all.Wait()
}

// trim proposes what retention allows, one page at a time.
func (w *worker) trim(ctx context.Context) error {
	var logged time.Time
	for pause := trimEvery; ctx.Err() == nil; {
		w.trims.Store(true) // before the state is read, so that no publish falls between
		began, now := time.Now(), w.replica.Stamper.Stamp()
		p, plan, err := w.plan(now)
		if err != nil || p.Deleted && !plan.Due {
			return err
		}
		w.trims.Store(plan.Rule != stream.KeepAll)
		rest := max(trimEvery, 20*time.Since(began)) // a plan walks over all subscriptions
		if plan.Due {
			r, err := propose.Accepted(w.shard.Do(ctx, replication.Engine, &plan.TrimEntries))
			if err != nil && !errors.Is(err, shard.ErrStale) {
				return err
			}
			if err == nil && r.Stream.Dropped > 0 && time.Since(logged) > dropLogEvery {
				logged = time.Now()
				w.log.Warn("retention removed entries that the consumer group had not read", "subscription", stream.Name(plan.Overtake),
					"through", plan.Through, "dropped_unread", p.DroppedUnread+r.Stream.Dropped, "retention_maxlen", plan.Maxlen)
			}
			if pause = trimEvery; plan.Through-p.Trimmed < shard.MaxTrim && !p.Deleted && plan.Wake > now.Add(-trimIdle) {
				_ = wait.Pause(ctx, rest) // the loop looks at the context
			}
			continue
		}
		idle := plan.Wake.Sub(now)
		if plan.Rule == stream.KeepUnsettled && p.Trimmed < p.Head {
			idle, pause = min(idle, pause), min(2*pause, trimIdle)
		}
		_ = wait.Pause(ctx, rest)
		wait.Idle(ctx, w.trimWake, idle)
	}
	return ctx.Err()
}

func (w *worker) plan(now policy.Time) (*shard.Partition, shard.TrimPlan, error) {
	state, done := w.replica.Snapshot()
	defer done()
	p, err := shard.GetPartition(state, w.part)
	if p == nil || err != nil {
		return nil, shard.TrimPlan{}, cmp.Or(err, error(w.part.NotFound()))
	}
	plan, err := shard.PlanTrim(state, p, now, shard.MaxTrim)
	return p, plan, err
}
