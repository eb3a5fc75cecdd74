package membership

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/sealane/sealane/internal/base/wait"
	"github.com/sealane/sealane/internal/catalog/plan"
	"github.com/sealane/sealane/policy"
)

// Options configures a Driver. Only VerifyInterval may be left out.
type Options struct {
	Control Control
	Nodes   Nodes
	Groups  Groups
	// VerifyInterval is the time between two background comparisons of a group; see plan.ComparisonInterval. With 0
	// they follow only an upgrade.
	VerifyInterval time.Duration
	// Now returns the time of the control group's clock, in Unix nanoseconds. The time goes back only when that clock
	// is set back.
	Now func() policy.Time
	// Interval is the time between two rounds.
	Interval time.Duration
	// ReportTimeout bounds the call to one node. A slower node counts as unreachable in that round.
	ReportTimeout time.Duration
	Observer      Observer
	// Logger receives a line for each step, with its reason.
	Logger *slog.Logger
}

const (
	// stepTimeout bounds one change or recording.
	stepTimeout = 10 * time.Second
	// longTimeout bounds a snapshot, and the time for which a replica may make no progress with its digest.
	longTimeout = 2 * time.Minute
	// leastGap is the least time between two rounds, so that nothing can make the driver spin.
	leastGap = 20 * time.Millisecond
	// maxRunning bounds the steps that are executed at once.
	maxRunning = 16
)

// Driver reconciles the cluster while this node leads the control group. Create a new Driver each time the node becomes
// leader.
type Driver struct {
	opts Options
	poke chan struct{}
	done chan outcome // finished steps

	busy      map[slot]runningStep
	tries     []failedTries
	transfers map[uint32]plan.Transfer
	seen      map[string]seenNode
	commits   map[uint32]seenCommit
	failures  map[uint32]failure
	schedule  schedule
	lastView  atomic.Pointer[plan.View] // the view of the last round, which running steps read
}

// New makes a driver; Run runs it.
func New(o Options) *Driver {
	return &Driver{
		opts:      o,
		poke:      make(chan struct{}, 1),
		done:      make(chan outcome, maxRunning),
		busy:      map[slot]runningStep{},
		transfers: map[uint32]plan.Transfer{},
		seen:      map[string]seenNode{},
		commits:   map[uint32]seenCommit{},
		failures:  map[uint32]failure{},
		schedule:  schedule{done: make(chan attempt, 1), last: map[uint32]attempt{}},
	}
}

// Poke requests a round without waiting for the interval, for example after a registration, a new operation or a change
// of leadership. It never blocks.
func (d *Driver) Poke() { wait.Signal(d.poke) }

// Run drives the cluster until ctx ends or a dependency returns ErrNotLeading, and returns that cause. It waits for all
// goroutines that it started.
func (d *Driver) Run(ctx context.Context) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	timer := time.NewTimer(0)
	defer timer.Stop()
	soon := true // the timer is already set for an early round, so further pokes change nothing
	for {
		select {
		case <-ctx.Done():
			return d.stop(ctx)
		case o := <-d.done:
			d.finished(ctx, &o, cancel)
		case a := <-d.schedule.done:
			d.schedule.running = false
			d.schedule.last[a.group] = a
		case <-d.poke:
			if !soon {
				soon = true
				timer.Reset(leastGap)
			}
		case <-timer.C:
			soon = false
			timer.Reset(d.opts.Interval)
			if err := d.round(ctx); errors.Is(err, ErrNotLeading) {
				cancel(err)
			} else if err != nil && ctx.Err() == nil {
				d.opts.Logger.Warn("membership round failed", "err", err)
			}
		}
	}
}

// stop waits for the running steps.
func (d *Driver) stop(ctx context.Context) error {
	for len(d.busy) > 0 {
		o := <-d.done
		delete(d.busy, slotOf(&o.step))
	}
	if d.schedule.running {
		<-d.schedule.done
	}
	return context.Cause(ctx)
}

// round plans the next steps and starts them.
func (d *Driver) round(ctx context.Context) error {
	v, err := d.gather(ctx)
	if err != nil {
		return err
	}
	d.lastView.Store(v)
	steps := plan.Next(v)
	d.opts.Observer.ReplicasFilling(plan.Filling(v.Placements))
	for i := range steps {
		if len(d.busy) == maxRunning {
			break
		}
		d.start(ctx, &steps[i], v)
	}
	d.endAbandoned(v)
	d.republish(ctx, v)
	d.checkNext(ctx, v)
	return nil
}
