package operationapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/sealane/sealane/controlops"
	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/base/wait"
	"github.com/sealane/sealane/internal/bug"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/management/runner"
	"github.com/sealane/sealane/internal/mapping/convert"
	"github.com/sealane/sealane/internal/replica/read"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/record"
)

const (
	// sweepPage is how many definitions a sweep reads at a time, and how many parts it starts side by side.
	sweepPage = 192
	// A part of a cancellation makes room for another one after slowPart, until maxParts are under way. A recover does
	// not, because its parts cause traffic for as long as they run.
	slowPart = time.Second
	maxParts = 5000
	// partTimeout bounds one try to register a part, and partRetry is the pause before the next.
	partTimeout = 30 * time.Second
	partRetry   = time.Second
	// partPoll is the first pause between two looks at a running part. It doubles up to partRetry.
	partPoll = 10 * time.Millisecond
	// noteEvery is the least time between two notes on what a sweep waits for.
	noteEvery = 30 * time.Second
)

// Sweep is the runner's step for the operations on all destinations.
func (s *Service) Sweep(ctx context.Context, t *runner.Task) error {
	w := &sweep{
		Service:  s,
		task:     t,
		op:       &t.Operation,
		young:    make(chan struct{}, sweepPage),
		underWay: make(chan struct{}, maxParts),
		writer:   make(chan struct{}, 1),
		target:   t.Operation.Targets[0],
	}
	w.target.State = catalog.TargetApplying
	w.target.Detail = ""
	return w.run(ctx)
}

// sweep is one leader's run of a sweep. Its parts end in any order, but it records its position and its counts together
// and in order, page by page. The next leader repeats the pages after that position, and finds the parts that were
// registered already by their IDs.
type sweep struct {
	*Service
	task *runner.Task
	op   *catalog.Operation // task.Operation

	// Each of these semaphores has a value for every holder.
	young    chan struct{} // the parts that have not made room for another one
	underWay chan struct{} // all parts
	writer   chan struct{} // guards target and the task's records; it is held during a commit

	target catalog.OperationTarget
}

func (w *sweep) run(ctx context.Context) error {
	each := w.op.Params.Each
	if !each.Undo {
		if err := w.runParts(ctx); err != nil {
			return err
		}
	}
	if each.Withdraws && !each.DryRun {
		if err := w.storeWithdrawal(ctx); err != nil {
			return err
		}
	}
	w.target.State = catalog.TargetCompleted
	return w.task.Record(ctx, w.target)
}

func (w *sweep) runParts(ctx context.Context) error {
	counted := make(chan error, 1) // gets the outcome of the pages so far, once they are all counted
	counted <- nil
	for names, err := range catalog.Names(w.groups.ControlState(), w.op.Params.Namespace, sweepPage) {
		if err == nil {
			_, err = w.task.Current()
		}
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return errors.Join(err, <-counted)
		}
		names = slices.DeleteFunc(names, func(n catalog.Name) bool {
			return !w.visits(n) || passed(n, w.op.Targets[0].Sweep.Through)
		})
		if len(names) > 0 {
			counted = w.startPage(ctx, names, counted)
		}
	}
	return <-counted
}

// passed reports whether a definition comes no later than a recorded position, in the order of catalog.Names.
func passed(n catalog.Name, through string) bool {
	namespace, name, _ := strings.Cut(through, "/")
	order := cmp.Or(cmp.Compare(len(n.Namespace), len(namespace)), cmp.Compare(n.Namespace, namespace))
	return cmp.Or(order, cmp.Compare(n.Name, name)) <= 0
}

// startPage starts the parts of some definitions, as soon as there is room for each. The channel gets the outcome once
// the parts have ended, and they and the earlier pages are counted.
func (w *sweep) startPage(ctx context.Context, names []catalog.Name, earlier <-chan error) chan error {
	results := make([]partResult, len(names))
	errs := make([]error, len(names))
	var working bug.Group
	for i, n := range names {
		w.underWay <- struct{}{}
		w.young <- struct{}{}
		working.Go(func() {
			defer func() { <-w.underWay }()
			makeRoom := sync.OnceFunc(func() { <-w.young })
			defer makeRoom()
			if w.op.Kind == controlops.CancelSweep {
				defer time.AfterFunc(slowPart, makeRoom).Stop()
			}
			var part catalog.Operation
			part, errs[i] = w.part(ctx, n)
			results[i] = w.resultOf(n, &part)
		})
	}
	counted := make(chan error, 1)
	w.proc.Background.Go(func() {
		err := runner.ErrEnded // unless the page gets to its end
		defer func() { counted <- err }()
		working.Wait()
		if err = cmp.Or(<-earlier, errors.Join(errs...)); err == nil {
			err = w.count(ctx, names, results)
		}
	})
	return counted
}

// count adds up the results of a page, and records them.
func (w *sweep) count(ctx context.Context, names []catalog.Name, results []partResult) error {
	w.writer <- struct{}{}
	defer func() { <-w.writer }()
	before := w.target.Sweep
	for i := range results {
		w.add(names[i], &results[i])
	}
	found := w.target.Sweep != before
	last := names[len(names)-1]
	w.target.Sweep.Through = last.Namespace + "/" + last.Name
	if !found {
		return w.task.Note(ctx, w.target, partRetry)
	}
	return w.task.Record(ctx, w.target)
}

// maxLeftBytes bounds the list of what a sweep has left, so that the operation's detail has room for its count.
const maxLeftBytes = catalog.MaxDetailBytes - 64

// partResult is what a part adds to its sweep. The results behind a slow part wait in memory, so it is small.
type partResult struct {
	matched, applied, skipped, failed uint64
	left                              string // describes the undone work
}

// resultOf sums up a part, which is zero if the definition needed none.
func (w *sweep) resultOf(n catalog.Name, part *catalog.Operation) partResult {
	done := OperationOf(part).GetProgress()
	held, left := done.GetHeldCancelled(), part.Detail
	switch {
	case stream.IsKey(n.Name) && !includesGroups(w.op.Params.Each):
		if done.GetMatched() > 0 || left != "" {
			what := "a consumer group is"
			if stream.IsStream(n.Name) {
				what = "delayed publishes are"
			}
			left = what + " included only with include_held and a filter by type or time"
		}
		return partResult{left: left}
	case part.Work != nil && part.Work.Kind == controlops.Recover:
		held = part.Work.Unrelayed
	case done.GetHeldLeft() > 0:
		left = cmp.Or(left, fmt.Sprintf("%d events that wait in a stream are not cancelled", done.GetHeldLeft()))
	}
	return partResult{
		matched: done.GetMatched() + held,
		applied: done.GetApplied() + held,
		skipped: done.GetSkipped(),
		failed:  done.GetFailed(),
		left:    left,
	}
}

func (w *sweep) add(n catalog.Name, part *partResult) {
	t := &w.target
	t.Matched += part.matched
	t.Applied += part.applied
	t.Skipped += part.skipped
	t.Failed += part.failed
	if part.matched > 0 {
		t.Sweep.Destinations++
	}
	if part.left != "" {
		w.leave(shownName(n) + ": " + part.left)
	}
}

func shownName(n catalog.Name) string { return n.Namespace + "/" + stream.Name(n.Name) }

// leave adds something that was left undone to the result.
func (w *sweep) leave(one string) {
	t := &w.target
	t.Sweep.Incomplete++
	switch {
	case t.Sweep.Left == "":
		t.Sweep.Left = one
	case len(t.Sweep.Left)+len(one) < maxLeftBytes:
		t.Sweep.Left += "; " + one
	}
}

// part runs the operation for one destination, and returns it when done. A part that cannot run has only a Detail.
func (w *sweep) part(ctx context.Context, n catalog.Name) (catalog.Operation, error) {
	id := partID(w.op.RegisteredIndex, n)
	for pause := partPoll; ; pause = min(2*pause, partRetry) {
		part, exists, err := catalog.GetOperation(w.groups.ControlState(), id)
		if exists && part.Work == nil {
			return catalog.Operation{Detail: "another operation has the ID of its part"}, nil
		}
		if err != nil || part.State.Done() {
			return part, err
		}
		if sweep, err := w.task.Current(); err != nil {
			if exists && sweep.State == catalog.OperationCancelled {
				w.cancelPart(ctx, &part)
			}
			return part, err
		}
		if !exists {
			needed, err := w.registerPart(ctx, id, n)
			switch code := apierr.StatusOf(err).Code(); {
			case err == nil && !needed, code == codes.NotFound, errors.Is(err, catalog.ErrNamespaceDeleted):
				return catalog.Operation{}, nil
			case code == codes.InvalidArgument, code == codes.FailedPrecondition, errors.Is(err, bug.ErrShardFailed):
				return catalog.Operation{Detail: apierr.Plain(err)}, nil
			case err != nil:
				w.noteWaiting(ctx, shownName(n), apierr.Plain(err))
			}
		} else if pause == partRetry {
			w.noteWaiting(ctx, shownName(n), "operation "+convert.PublicOperationID(id))
		}
		if err := wait.Pause(ctx, pause); err != nil {
			return part, err
		}
	}
}

// partID returns the registered ID of a destination's part of the sweep that was registered at a log index.
func partID(sweep uint64, n catalog.Name) string {
	name := strings.ReplaceAll(n.Name, "@", "::") // the key of a consumer group may have an @, which no ID has
	return registeredID(n.Namespace, fmt.Sprintf("part-%d-%s", sweep, name))
}

// registerPart registers the operation for one destination, unless the destination has nothing that it could take.
func (w *sweep) registerPart(ctx context.Context, id string, n catalog.Name) (needed bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, partTimeout)
	defer cancel()
	work := *w.op.Params.Each
	work.Namespace = n.Namespace
	work.Destination = n.Name
	if work.Kind == controlops.CancelMessages && work.AsOf != 0 { // a withdrawal, or a repeat after a restore
		work.Filter.FailedBefore = min(cmp.Or(work.Filter.FailedBefore, policy.MaxTime), work.AsOf+1)
		if work.Filter.FailedBefore <= work.Filter.FailedAfter {
			return false, nil
		}
	}
	if stream.IsKey(n.Name) {
		work.IncludeHeld = false // a group's unread entries are always included
		if !includesGroups(w.op.Params.Each) {
			work.DryRun = true
			work.Confirms = ""
		}
	}
	var preview *controlops.Work
	if work.Confirms != "" {
		work.Confirms = partID(w.op.Params.DryRunIndex, n)
		preview, err = catalog.GetWork(w.groups.ControlState(), work.Confirms)
		if err != nil {
			return false, err
		}
	}
	if needed, err := w.needsPart(ctx, &work, preview); !needed || err != nil {
		return false, err
	}
	if work.Confirms != "" && preview == nil {
		// The dry run has found nothing here, unless the namespace's history has lost its part.
		full, err := catalog.QueueHistoryFull(w.groups.ControlState(), n.Namespace)
		if full {
			err = apierr.Invalid("confirms", "names a dry run that is no longer kept in full; repeat without it")
		}
		return false, err
	}
	_, err = w.groups.Control.Do(ctx, catalog.NewWorkOperation(id, &work, w.op.Actor, w.op.Reason))
	w.controller.Poke()
	return true, err
}

// needsPart completes the work for a destination with the entries that wait in its streams, and reports whether the
// work could find anything. It reads the streams before the lanes, because entries move from there into the lanes.
func (w *sweep) needsPart(ctx context.Context, work, preview *controlops.Work) (bool, error) {
	d, _, err := catalog.Newest(w.groups.ControlState(), work.Namespace, work.Destination)
	if err != nil || d.Version == 0 || d.Deleted {
		return false, err
	}
	if stream.IsStream(work.Destination) {
		return w.lanesHaveWork(ctx, &d, work) // its delayed publishes
	}
	if stream.IsKey(work.Destination) {
		return w.groupHasWork(ctx, &d)
	}
	if work.Kind == controlops.Recover {
		// A cancellation does reach a suspended namespace, which would otherwise get the event after its restore.
		if p, err := catalog.GetPause(w.groups.ControlState(), work.Namespace); err != nil || p.Suspended {
			return false, err
		}
		err = w.surveyStreams(ctx, work)
	} else {
		err = w.findUnrelayed(ctx, work, preview)
	}
	if needed := len(work.Missed) > 0 || work.Unrelayed > 0; needed || err != nil {
		return needed, err
	}
	return w.lanesHaveWork(ctx, &d, work)
}

// lanesHaveWork reports whether the lanes of a definition have messages that the work could take.
func (w *sweep) lanesHaveWork(ctx context.Context, d *catalog.Version, work *controlops.Work) (needed bool, err error) {
	for slot := uint32(0); slot < d.Spec.Lane.Spread && !needed && err == nil; slot++ {
		var l record.LaneRecord
		sh := w.groups.ShardOfSlot(d, slot)
		l, _, err = w.reader.LaneIn(ctx, sh, d.Namespace, d.Spec.Name, slot, read.Linearizable)
		dead, expired := l.Unreplayed()
		ended := l.Counts.Terminal[record.StateCancelled-record.StateDelivered] + dead + expired
		missed := ended > 0 || l.Disabled() || work.IncludeDelivered && l.Counts.Terminal[0] > 0
		needed = l.Counts.Pending() > 0 || work.Kind == controlops.Recover && missed
	}
	return needed, err
}

// cancelPart stops a running part of a cancelled sweep. If that fails, the part merely runs to its end.
func (w *sweep) cancelPart(ctx context.Context, part *catalog.Operation) {
	const reason = "the operation on all destinations was cancelled"
	params := catalog.OperationParams{Operation: part.ID}
	op := catalog.NewClusterOperation(part.ID+":cancel", controlops.CancelOperation, params, w.op.Actor, reason)
	_, _ = w.groups.Control.Do(ctx, op)
}

// noteWaiting shows why a page does not end. A note that cannot be recorded is left out.
func (w *sweep) noteWaiting(ctx context.Context, what, why string) {
	select {
	case w.writer <- struct{}{}:
		defer func() { <-w.writer }()
	default:
		return // something else is being recorded, and this part must not wait for that commit
	}
	noted := w.target
	noted.Detail = fmt.Sprintf("waits for %s: %s", what, why)
	_ = w.task.Note(ctx, noted, noteEvery)
}
