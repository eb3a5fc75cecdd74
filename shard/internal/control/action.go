package control

import (
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// action is what distinguishes one ControlAction. Pages, cursors, counts and repetition are common to all.
type action struct {
	// check, if set, refuses a step that lacks what the action needs. It reads no state.
	check func(*command.ControlStep) *record.Rejection
	// page executes one page. A rejection means that the step was refused and has changed nothing.
	page func(*Tx, *Page) (*record.Rejection, error)
	// count, if set, returns how many of a lane's items the filter selects, for the operation's total.
	count func(*query.DeadLetterFilter, *record.LaneCounts) uint64
	// exact, if set, reports whether count is exact for the filter's state and reason.
	exact func(*query.DeadLetterFilter) bool
	// manyPerMessage is set if one named message may yield several items.
	manyPerMessage bool
	// undo, if set, executes one page of a cancellation and reports whether it was the last.
	undo func(*Tx, *Page) (bool, error)
}

// actions has one row for each ControlAction.
var actions = [...]action{
	record.ActionPauseLane:    {check: needsDestination, page: neverRefused((*Tx).laneStep)},
	record.ActionResumeLane:   {check: checkMissed, page: neverRefused((*Tx).laneStep)},
	record.ActionResetCircuit: {check: needsDestination, page: neverRefused((*Tx).laneStep)},
	record.ActionCloseLane:    {check: needsDestination, page: neverRefused((*Tx).closeStep), count: countScheduled},
	record.ActionRepin:        {check: needsDestination, page: (*Tx).repinStep, count: countScheduled},
	record.ActionResolve: {
		check:          needsVerdict,
		page:           neverRefused((*Tx).resolveStep),
		count:          countUncertain,
		manyPerMessage: true,
	},
	record.ActionReplay: {
		check: checkReplayVersion,
		page:  neverRefused((*Tx).replayStep),
		count: countWaiting,
		exact: anyFilter,
	},
	record.ActionPurge: {page: neverRefused((*Tx).purgeStep), count: countWaiting, exact: anyFilter},
	record.ActionAbandonExport: {
		page:           neverRefused((*Tx).abandonStep),
		count:          countUnrelayed,
		exact:          allDeadLetters,
		manyPerMessage: true,
	},
	record.ActionDeleteNamespace: {check: needsNamespace, page: neverRefused((*Tx).namespaceStep)},
	record.ActionSeek:            {page: (*Tx).seekStep},
	record.ActionErase:           {check: needsEntry, page: neverRefused((*Tx).eraseStep)},
	record.ActionCancel:          {check: checkMissed, page: (*Tx).cancelStep, count: countScheduled},
	record.ActionRecover: {
		check: checkMissed,
		page:  neverRefused((*Tx).recoverStep),
		undo:  (*Tx).undoRecover,
	},
}

// neverRefused adapts an action that refuses only single items, never a whole step.
func neverRefused(step func(*Tx, *Page) error) func(*Tx, *Page) (*record.Rejection, error) {
	return func(t *Tx, p *Page) (*record.Rejection, error) { return nil, step(t, p) }
}

func needsDestination(c *command.ControlStep) *record.Rejection {
	if c.Selection.Destination == "" {
		return record.ErrInvalidArgument.With("destination", "must not be empty")
	}
	if len(c.Selection.Messages) > 0 {
		return record.ErrInvalidArgument.With("message_ids", "do not go with %s", c.Action)
	}
	return nil
}

func needsVerdict(c *command.ControlStep) *record.Rejection {
	if c.Verdict < command.ResolvePublished || c.Verdict > command.ResolveDeadLetter {
		return record.ErrInvalidArgument.With("verdict", "%d is none", c.Verdict)
	}
	return nil
}

func checkReplayVersion(c *command.ControlStep) *record.Rejection {
	wholeNamespace := len(c.Selection.Messages) == 0 && c.Selection.Destination == ""
	if wholeNamespace && c.Version != 0 && c.Version != command.NewestVersion {
		return record.ErrInvalidArgument.With("version", "goes with one destination")
	}
	return nil
}

func checkMissed(c *command.ControlStep) *record.Rejection {
	for _, m := range c.Missed {
		if len(c.Missed) > command.MaxMissed || !stream.IsSubscription(m.Subscription) ||
			len(m.Subscription) > stream.MaxKeyBytes {
			return record.ErrInvalidArgument.With("missed", "is malformed")
		}
	}
	return needsDestination(c)
}

func needsNamespace(c *command.ControlStep) *record.Rejection {
	if c.DryRun || c.Selection.Destination == c.Namespace {
		return record.ErrInvalidArgument.With("delete_namespace",
			"has no dry run, and is recorded outside the namespace")
	}
	return needsDestination(c)
}

func needsEntry(c *command.ControlStep) *record.Rejection {
	namesStream := stream.IsStream(c.Selection.Destination) && stream.IsKey(c.Selection.Destination)
	if !namesStream || c.Erase.Offset == 0 || len(c.Selection.Messages) > 0 {
		return record.ErrInvalidArgument.With("entry_id", "must name one entry of a stream")
	}
	return nil
}
