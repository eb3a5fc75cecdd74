package membership

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/catalog/plan"
	"github.com/sealane/sealane/policy"
)

// runningStep is a step that is being executed.
type runningStep struct {
	plan.Step
	cancel context.CancelFunc
}

// slot identifies what a running step occupies. Each Raft group has one slot for a comparison and one for other steps.
type slot struct {
	group      uint32
	comparison bool
}

func slotOf(s *plan.Step) slot {
	return slot{group: s.Group, comparison: s.Kind == plan.CompareDigests}
}

// outcome is a finished step.
type outcome struct {
	step  plan.Step
	actor string // who ordered the step's operation, if the step has one
	took  time.Duration
	err   error
}

// failure is the last error of a group's steps. It is remembered so that a repeating error does not flood the log.
type failure struct {
	text string
	at   policy.Time
}

// repeatAfter is the interval at which a repeating error is logged as a warning.
const repeatAfter = time.Minute

// start executes a step on its own goroutine, with a timeout that depends on the kind of step.
func (d *Driver) start(ctx context.Context, s *plan.Step, v *plan.View) {
	if s.Kind == plan.TransferTo {
		d.transfers[s.Group] = plan.Transfer{Group: s.Group, At: v.Now}
	}
	o := outcome{step: *s}
	for i := range v.Operations {
		if v.Operations[i].ID == s.Operation {
			o.actor = v.Operations[i].Actor
		}
	}
	var cancel context.CancelFunc
	switch {
	case hashes(s):
		d.schedule.yield(s.Group)
		ctx, cancel = context.WithCancel(ctx)
	case s.Kind == plan.TakeSnapshot || s.Kind == plan.ResetClock:
		ctx, cancel = context.WithTimeout(ctx, longTimeout)
	default:
		ctx, cancel = context.WithTimeout(ctx, stepTimeout)
	}
	d.busy[slotOf(s)] = runningStep{Step: *s, cancel: cancel}
	go func() {
		defer cancel()
		began := time.Now()
		o.err = d.execute(ctx, &o.step)
		o.took = time.Since(began)
		d.done <- o // never blocks: the channel has capacity for all running steps
	}()
}

// finished logs a finished step. It requests the next round if the step succeeded or was planned from stale state, and
// stops the driver if the node no longer leads.
func (d *Driver) finished(ctx context.Context, o *outcome, cancel context.CancelCauseFunc) {
	s := &o.step
	delete(d.busy, slotOf(s))
	if o.err != nil && (s.Kind == plan.CompareDigests || s.Kind == plan.TakeSnapshot) {
		d.countFailure(s)
	}
	d.opts.Observer.MembershipStep(s.Kind, o.err)
	attrs := []any{
		"group", s.Group, "step", s.Kind.String(), "node", s.Node, "replica", s.Replica, "why", s.Why,
		"operation", s.Operation, "actor", o.actor, "took", o.took,
	}
	if c, ok := s.Command.(*catalog.ChangePlacement); ok {
		attrs = append(attrs, "state", c.State.String())
	}
	log := d.opts.Logger
	switch {
	case o.err == nil:
		delete(d.failures, s.Group)
		log.Info("membership step", attrs...)
		d.Poke()
	case errors.Is(o.err, ErrNotLeading):
		cancel(o.err)
	case ctx.Err() != nil:
	case errors.Is(o.err, catalog.ErrStale):
		log.Debug("membership step came late", append(attrs, "err", o.err)...)
		d.Poke()
	default:
		log.Log(ctx, d.severity(s.Group, o.err), "membership step failed", append(attrs, "err", o.err)...)
	}
}

// severity picks the log level of a failure, so that a group's repeated failure is not a warning every second.
func (d *Driver) severity(group uint32, err error) slog.Level {
	now, text := d.opts.Now(), err.Error()
	if last, ok := d.failures[group]; ok && last.text == text && now.Sub(last.at) < repeatAfter {
		return slog.LevelDebug
	}
	d.failures[group] = failure{text: text, at: now}
	return slog.LevelWarn
}

// execute does one step.
func (d *Driver) execute(ctx context.Context, s *plan.Step) error {
	switch s.Kind {
	case plan.Record, plan.Prefer, plan.SetNode, plan.Advance, plan.Finish, plan.Found:
		return d.propose(ctx, s.Command)
	case plan.AddLearner, plan.Promote, plan.Demote, plan.RemoveMember, plan.TransferTo:
		return d.opts.Groups.Change(ctx, s.Leader, s.Group, Change{
			Kind:      s.Kind,
			Replica:   s.Replica,
			MembersAt: s.MembersAt,
		})
	case plan.TakeSnapshot:
		return d.snapshot(ctx, s)
	case plan.CompareDigests:
		return d.verify(ctx, s)
	case plan.Repair:
		return d.repair(ctx, s)
	case plan.ResetClock:
		return d.resetClock(ctx, s)
	}
	return fmt.Errorf("membership: the plan has a step of unknown kind %s", s.Kind)
}

// propose proposes a command. A rejection is returned as an error too.
func (d *Driver) propose(ctx context.Context, c catalog.Command) error {
	r, err := d.opts.Control.Propose(ctx, c)
	return cmp.Or(err, r.Err)
}
