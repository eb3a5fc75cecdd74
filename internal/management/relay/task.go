package relay

import (
	"context"
	"errors"
	"log/slog"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sealane/sealane/internal/algorithm/backoff"
	"github.com/sealane/sealane/internal/base/wait"
	"github.com/sealane/sealane/internal/bug"
)

const (
	// forever is the idle time of a task that has nothing to do until it is woken.
	forever = time.Duration(math.MaxInt64)
	// longestWait is the longest that a task sleeps in its goroutine. For a longer wait it ends the goroutine and sets
	// a timer. A busy partition thus keeps its goroutine.
	longestWait = 500 * time.Millisecond
	// restartPause is the first wait of a task whose step has failed.
	restartPause = 200 * time.Millisecond
	// maxPanicPause is the longest wait of a task whose steps keep panicking.
	maxPanicPause = 30 * time.Second
)

// pool tracks the goroutines of a set of tasks, and counts them for the metrics.
type pool struct {
	goroutines sync.WaitGroup
	running    atomic.Int64 // tasks that have a goroutine
	scheduled  atomic.Int64 // tasks that have a timer
	steps      atomic.Uint64
}

// stepFunc does a bounded amount of work, and returns how long its task may sleep unless it is woken.
type stepFunc func(context.Context) (idle time.Duration, err error)

// task is a loop that has a goroutine only while it has work, and a timer only while its next work is due at a known
// time. An idle task costs only this struct, which lets a node lead many thousands of partitions.
//
// Steps never overlap, and every call of wake is followed by the start of a step.
type task struct {
	ctx  context.Context
	pool *pool
	step stepFunc
	// log is called only for a failure, so that an idle task holds no logger.
	log func() *slog.Logger

	mu      sync.Mutex
	woken   chan struct{} // wakes the task's goroutine; capacity 1, and nil while there is no goroutine
	timer   *time.Timer
	stopped bool
}

// wake makes the task run a step soon. It does not block.
func (t *task) wake() { t.wakeAndThen(func() {}) }

// wakeAndThen is wake with a callback. It calls stepped once: after the first step if it starts a new goroutine, and
// otherwise at once.
func (t *task) wakeAndThen(stepped func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.stopped || t.woken != nil {
		wait.Signal(t.woken)
		stepped()
		return
	}
	t.stopTimer()
	woken := make(chan struct{}, 1)
	t.woken = woken
	t.pool.running.Add(1)
	t.pool.goroutines.Go(func() {
		defer t.pool.running.Add(-1)
		t.run(woken, sync.OnceFunc(stepped))
	})
}

func (t *task) run(woken chan struct{}, stepped func()) {
	defer stepped()
	var panicPause time.Duration
	for pause := restartPause; t.ctx.Err() == nil; {
		t.pool.steps.Add(1)
		idle, err := t.step(t.ctx)
		stepped()
		if errors.Is(err, bug.ErrConfined) {
			// A successful step does not reset this pause, because the bug may recur only after several steps.
			panicPause = backoff.Next(panicPause, restartPause, maxPanicPause)
			wait.Idle(t.ctx, nil, panicPause)
			continue
		}
		if err != nil {
			// Log only after the pause. If the leadership term has ended by then, that explains the error.
			if wait.Idle(t.ctx, nil, pause) {
				t.log().Warn("relaying, trimming or notifying failed; trying again", "error", err)
			}
			pause = backoff.Next(pause, restartPause, maxPause)
			continue
		}
		pause = restartPause
		switch {
		case idle <= 0:
		case idle <= longestWait:
			wait.Idle(t.ctx, woken, idle)
		case t.park(idle):
			return
		}
	}
}

// park prepares the task's goroutine to exit, and sets a timer for idle. It returns false if the task was woken in the
// meantime and must run another step.
func (t *task) park(idle time.Duration) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	select {
	case <-t.woken:
		return t.stopped
	default:
	}
	t.woken = nil
	if idle < forever && !t.stopped {
		t.pool.scheduled.Add(1)
		t.timer = time.AfterFunc(idle, t.wake)
	}
	return true
}

// stop prevents the task from starting again. A running goroutine exits when its context ends or when it next parks.
func (t *task) stop() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.stopped = true
	t.stopTimer()
}

func (t *task) stopTimer() {
	if t.timer != nil {
		t.timer.Stop()
		t.timer = nil
		t.pool.scheduled.Add(-1)
	}
}
