package relay

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sealane/sealane/internal/bug"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
)

// worker does the background work of one stream partition for one leadership term. It has two concurrent tasks: one
// relays entries to push subscriptions, and the other trims entries by retention.
type worker struct {
	*leadership
	runner *Runner
	part   record.Part

	relaying, trimming task
	fanOut             *fanOut // state of the relaying task; nil before its first step, or when it was dropped
	wasIdle            bool    // the relaying task has run out of work before
	trimmer            trimmer // state of the trimming task

	// These flags say which events must wake a task. A task sets its flags before it reads the state, so that it cannot
	// miss an event that follows the read.
	pushes    atomic.Bool // wake the relaying task when an entry is published
	trims     atomic.Bool // wake the trimming task when an entry is published or an endpoint's message ends
	overLimit atomic.Bool // wake the trimming task when a subscription advances, as the partition is over its limit

	mu        sync.Mutex
	redefined []string // catalog keys of the definitions that changed since the last relay step
}

// newWorker creates and registers the worker of a partition. The caller must hold r.mu, and wakes both tasks.
func (r *Runner) newWorker(l *leadership, part record.Part) *worker {
	w := &worker{leadership: l, runner: r, part: part}
	w.relaying = task{ctx: l.ctx, pool: &r.pool, step: w.whileLeading(w.confinedRelay), log: w.log}
	w.trimming = task{ctx: l.ctx, pool: &r.pool, step: w.whileLeading(w.confinedTrim), log: w.log}
	w.pushes.Store(true)
	w.trims.Store(true)
	w.overLimit.Store(true)
	l.workers[part] = w
	return w
}

// whileLeading makes a step do nothing once the term is over, which the runner may not have noticed yet.
func (l *leadership) whileLeading(step stepFunc) stepFunc {
	return func(ctx context.Context) (time.Duration, error) {
		if !l.current() {
			return forever, nil
		}
		idle, err := step(ctx)
		if !l.current() {
			return forever, nil
		}
		return idle, err
	}
}

func (w *worker) log() *slog.Logger { return w.runner.log.With(w.logAttrs()...) }

func (w *worker) logAttrs() []any {
	return []any{"namespace", w.part.Namespace, "stream", stream.Name(w.part.Key), "partition", w.part.Partition}
}

func (w *worker) confinedRelay(ctx context.Context) (time.Duration, error) {
	return w.confine(ctx, w.relay, func() { w.fanOut = nil })
}

func (w *worker) confinedTrim(ctx context.Context) (time.Duration, error) {
	return w.confine(ctx, w.trim, func() { w.trimmer = trimmer{} })
}

// confine runs a step. After a panic it calls reset, so that the task starts again from the shard's state, and returns
// bug.ErrConfined.
func (w *worker) confine(ctx context.Context, step stepFunc, reset func()) (idle time.Duration, err error) {
	if p := w.runner.bugs.Catch(func() { idle, err = step(ctx) }); p != nil {
		w.runner.bugs.Report(bug.Relay, p, w.logAttrs()...)
		reset()
		return 0, bug.ErrConfined
	}
	return idle, err
}

func (w *worker) stop() {
	w.relaying.stop()
	w.trimming.stop()
}

// notify wakes the tasks that an effect on this partition or on one of its subscriptions concerns.
func (w *worker) notify(e *command.Effect) {
	switch {
	case e.Redefined:
		w.mu.Lock()
		w.redefined = append(w.redefined, e.Destination)
		w.mu.Unlock()
		w.relaying.wake()
		w.trimming.wake()
	case stream.IsStream(e.Destination):
		if w.pushes.Load() && !e.Relayed {
			w.relaying.wake()
		}
		if w.trims.Load() {
			w.trimming.wake()
		}
	default:
		w.progressed()
	}
}

// progressed is called when a subscription may have moved past the partition's oldest entry. If the partition is over
// its retention limit, it wakes the trimming task, which may now be able to remove that entry.
func (w *worker) progressed() {
	if w.overLimit.Load() {
		w.trimming.wake()
	}
}

func (w *worker) takeRedefined() []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	keys := w.redefined
	w.redefined = nil
	return keys
}

// relay is the step of the relaying task. After an error it drops the fanOut, which the next step rebuilds from the
// shard's state.
func (w *worker) relay(ctx context.Context) (time.Duration, error) {
	if w.fanOut == nil {
		w.fanOut = newFanOut(w)
	}
	idle, err := w.fanOut.step(ctx)
	if err != nil {
		w.fanOut = nil
	}
	switch {
	case errors.Is(err, errConcurrentChange):
		return 0, nil
	case errors.Is(err, record.ErrStreamNotFound):
		return forever, nil
	case err == nil && idle == forever:
		return w.rest(), nil
	}
	return idle, err
}

// keepIdle is how long a fanOut that is cheap to rebuild is kept without work.
const keepIdle = 30 * time.Second

// rest drops the fanOut of a partition that stays idle, and returns how long the relaying task may sleep. A new leader
// visits every partition, and most then stay idle, so the first fanOut is dropped at once.
func (w *worker) rest() time.Duration {
	f, first := w.fanOut, !w.wasIdle
	w.wasIdle = true
	switch {
	case !f.cheapToRebuild():
		return forever
	case first || !f.idleSince.IsZero() && time.Since(f.idleSince) >= keepIdle:
		w.fanOut = nil
		return forever
	}
	f.idleSince = time.Now()
	return keepIdle
}
