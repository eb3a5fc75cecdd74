package control

import (
	"fmt"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/internal/streams"
	"github.com/sealane/sealane/shard/record"
)

// An operation may cover millions of messages, and a log entry must be applied in bounded time, so an operation runs as
// a series of pages. Its coordinator can fail or lose a response at any point, and then cannot know whether its last
// page was applied. So the progress is kept here and not in the coordinator: the operation's record holds the number of
// pages executed, the cursor and the counts, and is written atomically with each page's changes. Only the step with the
// next number is executed. Any other step returns the record, which makes a repetition harmless and tells a new
// coordinator where to continue. Traffic goes on between pages, so a filter is frozen at the log position of the first
// page. Otherwise a replay would find the messages that fail again, and might never end.

// Tx is the transaction of one entry, with the rules of control operations and cleanup.
type Tx struct{ streams.Tx }

// ControlStep executes one page of a control operation, at most once, and returns the operation's record, which counts
// the result for each item. A rejection means that the step itself was refused, and nothing is stored for it.
func (t *Tx) ControlStep(c *command.ControlStep) (command.Result, error) {
	if !isKnown(c) {
		return command.Result{}, fmt.Errorf("%w: control action %d", record.ErrUnknownCommand, c.Action)
	}
	if rej := t.validateStep(c); rej != nil {
		return command.Result{Rejected: rej}, nil
	}
	op, rej, err := t.operationOf(c)
	if err != nil || rej != nil {
		return command.Result{Rejected: rej}, err
	}
	entryFull := t.ControlItems >= record.MaxControlPage // if so, the coordinator proposes the page again
	nextPage := c.Step == op.Steps+1 && !op.Cancelled && !entryFull
	if op.Done || !c.End && !nextPage {
		return command.Result{Operation: op, Index: op.LastIndex, Deduplicated: true}, nil
	}
	p := &Page{ControlStep: c, op: op, room: record.MaxControlPage - t.ControlItems}
	if op.FirstIndex == 0 {
		if rej, err := t.readPreview(p); rej != nil || err != nil {
			return command.Result{Rejected: rej}, err
		}
		op.FirstIndex = t.Entry.Index
		op.FirstAt = t.Now
		op.Total, op.Estimated, err = t.total(p)
		if err != nil {
			return command.Result{}, err
		}
	}
	op.LastIndex = t.Entry.Index
	op.LastAt = t.Now
	if c.End {
		err = t.cancelOperation(p)
	} else {
		rej, err = t.confirmedPage(p)
	}
	if err != nil || rej != nil {
		return command.Result{Rejected: rej}, err
	}
	t.ControlItems += max(len(p.items), p.queued)
	if err := t.saveOperation(op); err != nil {
		return command.Result{}, err
	}
	return command.Result{Operation: op, Page: p.items}, nil
}

// isKnown reports whether this build has the step's action, and the action takes every field that the step sets.
func isKnown(c *command.ControlStep) bool {
	switch {
	case c.Action == 0 || int(c.Action) >= len(actions):
		return false
	case (c.IncludeHeld || c.IncludeRestored) && c.Action != record.ActionCancel:
		return false
	case len(c.Entries) > 0 && !c.ErasesMany():
		return false
	case c.Events != nil && !c.WalksStreams():
		return false
	case len(c.Missed) > 0 && !c.IncludeHeld:
		return c.Action == record.ActionResumeLane || c.Action == record.ActionSeek || c.WalksStreams()
	}
	return true
}

// validateStep makes the checks that need no state.
func (t *Tx) validateStep(c *command.ControlStep) *record.Rejection {
	s := &c.Selection
	switch {
	case len(c.OperationID) == 0:
		return record.ErrInvalidArgument.With("operation_id", "must not be empty")
	case len(c.OperationID) > record.MaxOperationIDBytes:
		return command.TooLong("operation_id", record.MaxOperationIDBytes)
	case len(c.Confirms) > record.MaxOperationIDBytes:
		return command.TooLong("confirms", record.MaxOperationIDBytes)
	case len(c.Namespace) > record.MaxDestinationName:
		return command.TooLong("namespace", record.MaxDestinationName)
	case len(s.Destination) > command.NameLimit(s.Destination):
		return command.TooLong("destination", record.MaxDestinationName)
	case len(s.ErrorClass) > record.MaxDetailBytes:
		return command.TooLong("error_class", record.MaxDetailBytes)
	case len(s.Error) > record.MaxKeyBytes:
		return command.TooLong("error", record.MaxKeyBytes)
	case len(s.EventType) > record.MaxKeyBytes:
		return command.TooLong("event_type", record.MaxKeyBytes)
	case len(c.OtherVersions) > command.MaxSelectorBytes-len(s.EventType):
		return record.ErrInvalidArgument.With("event_type", "selects too many versions; name fewer types")
	case len(s.Messages) > record.MaxControlMessages:
		return record.ErrInvalidArgument.With("message_ids", "must be at most %d", record.MaxControlMessages)
	case len(s.Slots) > record.MaxControlPage:
		return record.ErrInvalidArgument.With("slots", "must be at most %d", record.MaxControlPage)
	case c.Step == 0 && !c.End:
		return record.ErrInvalidArgument.With("step", "must be from 1")
	case s.State != record.StateUnspecified && s.State != record.StateDeadLettered && s.State != record.StateExpired:
		return record.ErrInvalidArgument.With("state", "must be DEAD_LETTERED or EXPIRED")
	case s.Reason > record.ReasonReplayed:
		return record.ErrInvalidArgument.With("reason", "%d is none", s.Reason)
	case len(s.Messages) != 1 && (s.Generation != 0 || s.Attempt != 0):
		return record.ErrInvalidArgument.With("generation", "goes with exactly one message")
	case c.Action == record.ActionRecover && len(s.Messages) == 1 && s.Destination != "" &&
		t.Follows(rules.RecoverOneMessage):
		return nil
	case c.ErasesMany() && command.ValidEntries(c.Entries) && t.Follows(rules.BulkErasure):
		return nil
	}
	if check := actions[c.Action].check; check != nil {
		return check(c)
	}
	return nil
}

// operationOf loads the record of a step's operation, or returns a new record if the shard has none.
func (t *Tx) operationOf(c *command.ControlStep) (*record.OperationRecord, *record.Rejection, error) {
	op, err := record.LoadOperation(t.State, c.Namespace, c.OperationID)
	if err != nil {
		return nil, nil, err
	}
	if op == nil {
		if rej := t.checkRemoval(c); rej != nil {
			return nil, rej, nil
		}
		op = &record.OperationRecord{
			ID:        c.OperationID,
			Namespace: c.Namespace,
			Hash:      c.Hash,
			Action:    c.Action,
			DryRun:    c.DryRun,
			Actor:     record.CutDetail(c.Actor),
			Reason:    record.CutDetail(c.Reason),
		}
	}
	if op.Hash != c.Hash || op.Action != c.Action {
		return nil, record.ErrOperationConflict.With("operation_id",
			"%q was first used for another operation", c.OperationID), nil
	}
	return op, nil, nil
}

// checkRemoval refuses a late step of a removal that has no operation record. That record is erased with the
// definition, so a late repetition looks like a new operation, and would close the lanes of the name's next owner.
func (t *Tx) checkRemoval(c *command.ControlStep) *record.Rejection {
	if c.Removes() && !c.End {
		return t.checkEpoch(c.Epoch)
	}
	return nil
}

// controlPage executes the next page. An action that returns a rejection has changed nothing.
func (t *Tx) controlPage(p *Page) (*record.Rejection, error) {
	p.op.Steps++
	p.op.Waiting = ""
	return actions[p.Action].page(t, p)
}

// cancelOperation ends an operation, unless its action has more to undo than one page holds.
func (t *Tx) cancelOperation(p *Page) (err error) {
	p.op.Done = true
	p.op.Cancelled = true
	if undo := actions[p.Action].undo; undo != nil {
		p.op.Done, err = undo(t, p)
	}
	return err
}

// saveOperation stores an operation's record, and lists a finished operation for removal by retention.
func (t *Tx) saveOperation(op *record.OperationRecord) error {
	key := record.OperationKey(op.Namespace, op.ID)
	if op.Done {
		op.Cursor = nil
		op.Waiting = ""
		if err := t.State.Set(record.LeftoverKey(op.LastAt, key), []byte{record.RecordVersion}); err != nil {
			return err
		}
	}
	return t.State.Set(key, record.EncodeOperation(op))
}
