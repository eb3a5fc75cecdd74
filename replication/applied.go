package replication

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/sealane/sealane/internal/algorithm/minheap"
)

// appliedIndex publishes the index of the newest entry that is visible in the state, and wakes the callers that wait
// for an index. Raft's own AppliedIndex cannot serve: it only says that an entry was handed to the state machine.
type appliedIndex struct {
	index   atomic.Uint64
	waiting atomic.Int64 // the number of waiters, so that publish takes no lock when there are none

	mu      sync.Mutex
	waiters minheap.Heap[*waiter]
	ended   error // set when the group has stopped and will apply no further index
}

type waiter struct {
	index uint64
	at    int // the waiter's position in the heap of waiters; -1 once it is removed
	done  chan struct{}
	err   error // the result of the wait, nil if index was applied; set before done is closed
}

func (w *waiter) Before(other *waiter) bool { return w.index < other.index }
func (w *waiter) SetPosition(i int)         { w.at = i }

// publish sets the applied index and wakes the callers that wait for it. Call it after the batch is committed. The
// index must not decrease.
func (a *appliedIndex) publish(index uint64) {
	a.index.Store(index)
	if a.waiting.Load() == 0 {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	for len(a.waiters) > 0 && a.waiters[0].index <= index {
		w := a.waiters.Remove(0)
		close(w.done)
	}
}

// end fails all current and future waiters.
func (a *appliedIndex) end(err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.ended != nil {
		return
	}
	a.ended = err
	for len(a.waiters) > 0 {
		w := a.waiters.Remove(0)
		w.err = err
		close(w.done)
	}
}

// wait blocks until index is applied, ctx ends or the group stops. If it must block, it first calls blocking.
func (a *appliedIndex) wait(ctx context.Context, index uint64, blocking func()) error {
	if a.index.Load() >= index {
		return nil
	}
	a.mu.Lock()
	a.waiting.Add(1)
	defer a.waiting.Add(-1)
	// publish stores the index before it counts the waiters. So either publish sees this waiter, or this second read
	// sees the new index.
	if a.index.Load() >= index {
		a.mu.Unlock()
		return nil
	}
	if a.ended != nil {
		a.mu.Unlock()
		return a.ended
	}
	w := &waiter{index: index, done: make(chan struct{})}
	a.waiters.Push(w)
	a.mu.Unlock()
	blocking()
	select {
	case <-w.done:
		return w.err
	case <-ctx.Done():
		a.mu.Lock()
		defer a.mu.Unlock()
		if w.at >= 0 {
			a.waiters.Remove(w.at)
		}
		return ctx.Err()
	}
}
