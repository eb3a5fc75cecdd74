// Package repeat carries out the operation repeat_changes, which makes the changes again that a restore has undone.
//
// The control group records what has become of each change, so a new leader goes on with those that still wait. Each
// way of repeating a change is safe to try twice, and a late proposal of it cannot overtake the next change.
package repeat

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc/codes"

	"github.com/sealane/sealane/controlops"
	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/management/destinations"
	"github.com/sealane/sealane/internal/management/runner"
	"github.com/sealane/sealane/internal/replica/definitions"
	"github.com/sealane/sealane/internal/replica/group"
	"github.com/sealane/sealane/internal/replica/upgrade"
	"github.com/sealane/sealane/internal/service/operationapi"
)

const (
	// page is how many changes are read at a time, and sideBySide how many of them are repeated at once.
	page       = 256
	sideBySide = 32
	// noteEvery is the least time between two records of progress.
	noteEvery = time.Second
	// tryTimeout bounds one try of a change, apart from the wait for its operation.
	tryTimeout = 30 * time.Second
)

// Redoer makes a change of a definition again, although the definition is not what it was before that change.
type Redoer interface {
	Redo(ctx context.Context, before, after *catalog.ApplyDestination) error
}

// Service repeats undone changes, and forgets them in the end.
type Service struct {
	Groups      *group.Set
	Definitions *definitions.Cache
	Installer   *destinations.Installer
	Upgrader    *upgrade.Upgrader
	Operations  *operationapi.Service
	Poke        func() // tells the controller of a new operation

	Destinations, Streams, Subscriptions Redoer
}

// Step is the runner's step for repeat_changes.
func (s *Service) Step(ctx context.Context, t *runner.Task) error {
	r := &run{Service: s, task: t, target: catalog.OperationTarget{State: catalog.TargetApplying}}
	undone, err := catalog.GetUndone(s.Groups.ControlState())
	if err != nil {
		return err
	}
	r.target.Matched = undone.Count
	if err = r.leaveOut(ctx); err == nil {
		err = r.repeatAll(ctx)
	}
	if stop, refused := errors.AsType[*refusal](err); refused {
		r.target.Detail = stop.Error()
		r.target.Failed = r.target.Matched - r.target.Applied - r.target.Skipped
	} else if err != nil {
		r.note(ctx, "waiting: "+apierr.Plain(err))
		return err
	}
	r.target.State = catalog.TargetCompleted
	return t.Record(ctx, r.target)
}

// run is one leader's run of the operation.
type run struct {
	*Service
	task *runner.Task

	mu     sync.Mutex // guards target and the task's records
	target catalog.OperationTarget
}

// refusal is the error for a change that needs the operator.
type refusal struct {
	change *catalog.UndoneChange
	why    string
}

func (r *refusal) Error() string {
	return fmt.Sprintf("change %d cannot be repeated, so it and the later ones wait: %s; remove the cause or leave it "+
		"out, and repeat again", r.change.Number, r.why)
}

// note shows the progress. A note that cannot be recorded is left out.
func (r *run) note(ctx context.Context, detail string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	noted := r.target
	noted.Detail = detail
	_ = r.task.Note(ctx, noted, noteEvery)
}

// leaveOut settles the changes that the operation names. That comes first, so that they stay out if it stops early.
func (r *run) leaveOut(ctx context.Context) error {
	spans, _ := controlops.ParseSpans(r.task.Operation.Params.LeaveOut) // the call has checked them
	for _, span := range spans {
		for from := span.From; from <= span.Through; from += catalog.MaxSettled {
			through := min(span.Through, from+catalog.MaxSettled-1)
			c := &catalog.SettleChanges{From: from, Through: through, State: catalog.ChangeLeftOut}
			if _, err := r.Groups.Control.Do(ctx, c); err != nil {
				return err
			}
		}
	}
	return nil
}

func (r *run) repeatAll(ctx context.Context) error {
	for after := uint64(0); ; {
		changes, err := catalog.UndoneChanges(r.Groups.ControlState(), after, page)
		if err != nil || len(changes) == 0 {
			return err
		}
		after = changes[len(changes)-1].Number
		for len(changes) > 0 {
			var queues map[string][]catalog.UndoneChange
			queues, changes = independent(changes)
			var g errgroup.Group
			g.SetLimit(sideBySide)
			for _, queue := range queues {
				g.Go(func() error { return r.repeatInOrder(ctx, queue) })
			}
			if err := g.Wait(); err != nil {
				return err
			}
		}
	}
}

// independent splits the first changes into queues that do not affect each other: one for each namespace, and one for
// each message that is named by its ID. A change of the whole cluster is alone. The two sorts of queue never run
// together, because an operation by filter may select the same message.
func independent(
	changes []catalog.UndoneChange,
) (queues map[string][]catalog.UndoneChange, rest []catalog.UndoneChange) {
	queues = map[string][]catalog.UndoneChange{}
	for i, c := range changes {
		key, byID := c.Namespace, c.ShardCommand != nil
		if byID || c.State != catalog.ChangeWaiting {
			key = "/" + c.Of
		}
		if key == "" && i > 0 || byID != (changes[0].ShardCommand != nil) {
			return queues, changes[i:]
		}
		queues[key] = append(queues[key], c)
		if key == "" {
			return queues, changes[1:]
		}
	}
	return queues, nil
}

func (r *run) repeatInOrder(ctx context.Context, queue []catalog.UndoneChange) error {
	for _, c := range queue {
		if c.State == catalog.ChangeWaiting {
			if _, err := r.task.Current(); err != nil {
				return err
			}
			var err error
			if c.State, err = r.settle(ctx, &c); err != nil {
				return err
			}
			r.note(ctx, "")
		}
		r.mu.Lock()
		if c.State == catalog.ChangeRepeated {
			r.target.Applied++
		} else {
			r.target.Skipped++
		}
		r.mu.Unlock()
	}
	return nil
}

// outcome is what has become of a change.
type outcome struct {
	state   catalog.ChangeState
	detail  string
	settled bool // the control group has recorded it already
}

var repeated = outcome{state: catalog.ChangeRepeated}

// settle repeats a change or leaves it out, and records which.
func (r *run) settle(ctx context.Context, c *catalog.UndoneChange) (catalog.ChangeState, error) {
	o, err := r.try(ctx, c)
	if err != nil {
		if o, err = judge(c, err); err != nil {
			return 0, err
		}
	}
	if !o.settled {
		_, err = r.Groups.Control.Do(ctx,
			&catalog.SettleChanges{From: c.Number, Through: c.Number, State: o.state, Detail: o.detail})
	}
	return o.state, err
}

// judge returns the outcome of a change that has failed. It returns a *refusal if the change needs the operator, and
// the error itself if another try may succeed.
func judge(c *catalog.UndoneChange, err error) (outcome, error) {
	final := []codes.Code{
		codes.NotFound, codes.InvalidArgument, codes.FailedPrecondition, codes.AlreadyExists, codes.PermissionDenied,
		codes.ResourceExhausted, codes.OutOfRange, codes.Internal,
	}
	code := apierr.StatusOf(err).Code()
	_, refused := errors.AsType[*refusal](err)
	switch {
	case refused, errors.Is(err, runner.ErrEnded), errors.Is(err, catalog.ErrTooManyOperations):
		return outcome{}, err
	case !slices.Contains(final, code):
		return outcome{}, fmt.Errorf("change %d: %w", c.Number, err)
	case code == codes.NotFound, errors.Is(err, catalog.ErrNotSuspended), errors.Is(err, catalog.ErrNotPaused),
		c.Doubtful && code != codes.ResourceExhausted && code != codes.Internal:
		return outcome{state: catalog.ChangeNeedless, detail: apierr.Plain(err)}, nil
	}
	return outcome{}, &refusal{c, apierr.Plain(err)}
}
