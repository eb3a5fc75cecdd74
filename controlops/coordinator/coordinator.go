package coordinator

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/sealane/sealane/controlops"
	"github.com/sealane/sealane/internal/catalog"
)

const (
	// pollEvery is how often the registered operations are polled.
	pollEvery = time.Second
	// stepTimeout bounds one step, so that a shard that cannot answer is reported as waiting.
	stepTimeout = 3 * time.Second
	// recordTimeout bounds one write of an operation's progress to the control group.
	recordTimeout = 10 * time.Second
	// stageGap is the least time between two writes of an operation's progress, unless the second write is the last.
	// The longer progressGap applies if only the counts have changed, because readers get live counts from the shards.
	stageGap    = 200 * time.Millisecond
	progressGap = 10 * time.Second
	// firstPause and maxPause bound the backoff after a step has failed, and after a shard has answered that the
	// operation must wait.
	firstPause = 50 * time.Millisecond
	maxPause   = time.Second
)

// Coordinator drives operations while this node leads the control group. Create a new Coordinator each time the node
// becomes the leader.
type Coordinator struct {
	control    Control
	shards     Shards
	logger     *slog.Logger
	poke       chan struct{}
	running    map[string]*run // by operation id
	unreleased []*target       // the targets that have not been released yet
	ended      chan runResult
	queue      queue
}

// runResult is how the run of an operation ended. A nil error means that the operation is done.
type runResult struct {
	id  string
	err error
}

// New returns a Coordinator, which does nothing until Run is called. The logger records the finished operations with
// their actors, and errors.
func New(control Control, shards Shards, logger *slog.Logger) *Coordinator {
	return &Coordinator{
		control: control,
		shards:  shards,
		logger:  logger,
		poke:    make(chan struct{}, 1),
		running: map[string]*run{},
		ended:   make(chan runResult),
		queue:   newQueue(),
	}
}

// Poke makes the coordinator read the registered operations at once, after a registration or a cancellation. It never
// blocks.
func (c *Coordinator) Poke() {
	select {
	case c.poke <- struct{}{}:
	default:
	}
}

// Run drives operations until ctx ends or Control returns ErrNotLeading, and returns that cause. All goroutines that
// Run has started have ended by then.
func (c *Coordinator) Run(ctx context.Context) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	timer := time.NewTimer(0)
	defer timer.Stop()
	for ctx.Err() == nil {
		select {
		case <-ctx.Done():
		case e := <-c.ended:
			c.finished(ctx, e, cancel)
		case <-c.poke:
			timer.Reset(0)
		case <-timer.C:
			timer.Reset(pollEvery)
			err := c.poll(ctx)
			if errors.Is(err, ErrNotLeading) {
				cancel(err)
			} else if err != nil && ctx.Err() == nil {
				c.logger.Warn("the register of operations could not be read", "error", err)
			}
		}
	}
	for len(c.running) > 0 {
		delete(c.running, (<-c.ended).id)
	}
	return context.Cause(ctx)
}

// finished handles the end of a run. An operation that is not done is started again by a later poll.
func (c *Coordinator) finished(ctx context.Context, e runResult, cancel context.CancelCauseFunc) {
	x := c.running[e.id]
	if x.queued {
		c.queue.ended(x.order.Work.Namespace, x.sequence, e.err == nil)
	}
	// Only a limited number of queued operations and of deletions run at a time, and a held target waits for an earlier
	// operation on its destination.
	othersMayWait := x.queued || x.order.Work.Kind == controlops.DeleteNamespace || len(c.unreleased) > 0
	if e.err == nil && othersMayWait {
		c.Poke()
	}
	delete(c.running, e.id)
	c.unreleased = slices.DeleteFunc(c.unreleased, func(t *target) bool { return t.run == x })
	switch {
	case errors.Is(e.err, ErrNotLeading):
		cancel(e.err)
	case e.err != nil && ctx.Err() == nil:
		c.logger.Warn("work on an operation stopped and will begin again", "operation", e.id, "error", e.err)
	}
}

// poll starts the registered operations that are not done, and tells the runs of cancelled operations to stop.
func (c *Coordinator) poll(ctx context.Context) error {
	return c.control.Read(ctx, func(r catalog.Reader) error {
		open, err := catalog.OpenOperations(r)
		if err != nil {
			return err
		}
		defer c.releaseTargets(open) // also after an error, so that the runs which were started do not wait
		deletions, err := catalog.Deletions(r, catalog.RunningDeletions)
		if err != nil {
			return err
		}
		open = append(open, deletions...)
		for i := range open {
			if o := &open[i]; o.Work != nil {
				if err := c.ensure(ctx, r, o); err != nil {
					return err
				}
			}
		}
		return c.pollQueue(ctx, r)
	})
}

// ensure starts a run for an operation unless one is under way, and tells the run if the operation was cancelled.
func (c *Coordinator) ensure(ctx context.Context, r catalog.Reader, o *catalog.Operation) (err error) {
	x, running := c.running[o.ID]
	if !running {
		x, err = newRun(c, r, o)
		if err != nil {
			return fmt.Errorf("operation %q: %w", o.ID, err)
		}
	}
	if o.Stopping {
		x.stop() // before a new run starts, so that an operation cancelled in the queue executes no page
	}
	if !running {
		if o.Queued {
			c.queue.attachSemaphores(x)
		}
		c.running[o.ID] = x
		c.unreleased = append(c.unreleased, x.targets...)
		go func() { c.ended <- runResult{id: x.order.ID, err: x.drive(ctx)} }()
	}
	return nil
}
