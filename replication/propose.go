package replication

import (
	"context"
	"fmt"
	"sync"
	"time"
)

// Propose queues one command and returns at once. If it returns nil, done is called exactly once: with the machine's
// result and the entry's index after the entry is applied and committed to the state here, or with an error. done runs
// on a goroutine of the group, so it must be cheap and must not block; it may propose again. The command's bytes must
// not change until done is called. An error returned here, and one given to done for which NotAccepted is true, means
// that the command is not in the log and never will be.
func (g *Group) Propose(
	ctx context.Context, class Class, command []byte, done func(result any, index uint64, err error),
) error {
	if err := checkProposal(ctx, class, command); err != nil {
		return g.refused(class, err)
	}
	it := item{one: command, done: done, bytes: len(command) + commandOverhead, at: g.now()}
	it.tenant, it.work = g.tenantOf(command)
	if err := g.queue.push(class, it); err != nil {
		return g.refused(class, err)
	}
	return nil
}

// ProposeVector queues several commands that keep their order. Either all are queued or none is. Commands that fit one
// entry share it, so they apply with nothing in between and succeed or fail together. Otherwise they are split over as
// few entries as possible, and if only some of those entries succeed, done gets an error for which NotAccepted is
// false. index is the index of the last entry. In all other respects ProposeVector is like Propose.
func (g *Group) ProposeVector(ctx context.Context, class Class, commands [][]byte,
	done func(results []any, index uint64, err error)) error {
	if len(commands) == 0 {
		return g.refused(class, fmt.Errorf("%w: vector has 0 commands, want at least 1", ErrInvalid))
	}
	if err := checkProposal(ctx, class, commands...); err != nil {
		return g.refused(class, err)
	}
	items := split(commands, g.now())
	tenant, work := g.tenantOf(commands[0])
	for i := range items {
		items[i].tenant = tenant
		items[i].work = work
	}
	if len(items) == 1 {
		items[0].doneMany = done
	} else {
		j := &joiner{done: done, left: len(items), results: make([]any, len(commands))}
		at := 0
		for i := range items {
			items[i].doneMany = j.part(at, len(items[i].many))
			at += len(items[i].many)
		}
	}
	if err := g.queue.push(class, items...); err != nil {
		return g.refused(class, err)
	}
	return nil
}

// Do proposes one command and waits for its result. If ctx ends first, Do returns ErrMaybeAccepted wrapping the
// context's error.
func (g *Group) Do(ctx context.Context, class Class, command []byte) (result any, index uint64, err error) {
	w, ok := g.doResults.Get().(*doResult)
	if !ok {
		w = newDoResult()
	}
	if err := g.Propose(ctx, class, command, w.set); err != nil {
		g.doResults.Put(w)
		return nil, 0, err
	}
	select {
	case <-w.done:
		result, index, err = w.result, w.index, w.err
		w.result = nil
		w.err = nil
		g.doResults.Put(w)
		return result, index, err
	case <-ctx.Done():
		// The callback will still write to w, so w must not go back to the pool.
		return nil, 0, maybeAccepted(ctx.Err())
	}
}

// Seal makes this replica refuse every proposal for a time, also if it becomes the leader meanwhile. The refusal is
// that of a leadership transfer, so callers try again. Seal returns when the entries in flight are answered, or when
// ctx ends. In the first case, the commit index covers all that this replica will acknowledge until the seal lapses.
func (g *Group) Seal(ctx context.Context, lapse time.Duration) {
	var waiting refused
	g.gate.Lock()
	g.sealedUntil = time.Now().Add(lapse)
	if g.led.Load() != nil {
		waiting = g.queue.refuse(ErrTransferring, false)
	}
	g.gate.Unlock()
	waiting.answer()
	time.AfterFunc(lapse, g.wakeSupervisor)
	if held, ok := g.proposer.drain(ctx.Done(), g.stop); ok {
		g.proposer.giveBack(held)
	}
}

// doResult carries the result of a proposal from its callback to the waiting call of Do.
type doResult struct {
	done   chan struct{} // capacity 1, so that the callback never blocks
	set    func(result any, index uint64, err error)
	result any
	index  uint64
	err    error
}

func newDoResult() *doResult {
	w := &doResult{done: make(chan struct{}, 1)}
	w.set = func(result any, index uint64, err error) {
		w.result = result
		w.index = index
		w.err = err
		w.done <- struct{}{}
	}
	return w
}

func (g *Group) refused(class Class, err error) error {
	g.opts.Observer.Refused(class, err)
	return err
}

// checkProposal rejects a proposal with an unknown class, an empty or oversized command, or a context that has ended.
func checkProposal(ctx context.Context, class Class, commands ...[]byte) error {
	if class.queueClass() >= classes {
		return fmt.Errorf("%w: class is %d, want Client, Engine, LowPriority or Deferred", ErrInvalid, class)
	}
	for i, c := range commands {
		if len(c) == 0 || len(c) > MaxCommandBytes {
			return fmt.Errorf("%w: command %d has %d bytes, want 1 to %d", ErrInvalid, i, len(c), MaxCommandBytes)
		}
	}
	if err := ctx.Err(); err != nil {
		return fmt.Errorf("%w: %w", ErrContext, err)
	}
	return nil
}

// split cuts a vector of commands into items that each fit one entry. A command larger than MaxEntryBytes gets an item
// of its own.
func split(commands [][]byte, now int64) []item {
	items := make([]item, 0, 1)
	begin, bytes := 0, 0
	for i, c := range commands {
		size := len(c) + commandOverhead
		if i > begin && (i-begin == MaxEntryCommands || bytes+size > MaxEntryBytes) {
			items = append(items, item{many: commands[begin:i], bytes: bytes, at: now})
			begin, bytes = i, 0
		}
		bytes += size
	}
	return append(items, item{many: commands[begin:], bytes: bytes, at: now})
}

// joiner collects the results of a vector that was split over several entries, and calls the proposer's callback once.
type joiner struct {
	mu       sync.Mutex
	done     func(results []any, index uint64, err error)
	left     int
	results  []any
	index    uint64
	accepted bool // at least one part is, or may be, in the log
	err      error
}

// part returns the callback for the n commands that begin at position at of the vector.
func (j *joiner) part(at, n int) func([]any, uint64, error) {
	return func(results []any, index uint64, err error) {
		j.mu.Lock()
		if err == nil {
			copy(j.results[at:at+n], results)
			j.index = max(j.index, index)
		} else if j.err == nil {
			j.err = err
		}
		j.accepted = j.accepted || !NotAccepted(err)
		j.left--
		last := j.left == 0
		j.mu.Unlock()
		if !last {
			return
		}
		switch {
		case j.err == nil:
			j.done(j.results, j.index, nil)
		case j.accepted && NotAccepted(j.err):
			// One part was refused, but another may be in the log. The vector as a whole must not count as refused.
			j.done(nil, 0, maybeAccepted(j.err))
		default:
			j.done(nil, 0, j.err)
		}
	}
}
