package controlops

import (
	"fmt"

	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
)

// Order is an operation in the form that its shards receive.
type Order struct {
	ID            string
	Hash          [32]byte
	Actor, Reason string
	Work          *Work
}

// Step builds the command for the operation's next page in the shard with the given number. executed is how many pages
// that shard has executed, and most bounds the items of the new page. slots are the slots of Work.OnDestination that
// the shard holds. end tells the shard that the operation was cancelled.
func (o *Order) Step(number uint16, slots []uint32, executed, most uint32, end bool) *command.ControlStep {
	w := o.Work
	c := &command.ControlStep{
		OperationID:     o.ID,
		Hash:            o.Hash,
		Actor:           o.Actor,
		Party:           w.Party,
		Reason:          o.Reason,
		Action:          w.Kind.traits().action,
		Namespace:       w.Namespace,
		Step:            executed + 1,
		Missed:          w.Missed,
		Max:             most,
		End:             end,
		DryRun:          w.DryRun,
		AllowDuplicate:  w.AllowDuplicate,
		IgnoreExpireAt:  w.IgnoreExpireAt,
		Version:         w.Version,
		Verdict:         w.Verdict,
		Evidence:        w.Evidence,
		Confirms:        w.Confirms,
		IncludeHeld:     w.IncludeHeld,
		IncludeRestored: w.IncludeRestored,
		Selection: command.Selection{
			Generation:   w.Generation,
			Attempt:      w.Attempt,
			Destination:  w.OnDestination(),
			State:        w.Filter.State,
			Reason:       w.Filter.Reason,
			ErrorClass:   w.Filter.ErrorClass,
			FailedAfter:  w.Filter.FailedAfter,
			FailedBefore: w.Filter.FailedBefore,
			FromVersion:  w.FromVersion,
			Error:        w.Filter.Error,
			EventType:    w.Filter.EventType,
			ErrorHash:    w.Filter.ErrorHash,
			CauseHash:    w.Filter.CauseHash,
			DeliverAfter: w.Filter.DeliverAfter,
		},
	}
	c.SeekTo = w.SeekTo
	if w.RemovesDestination() {
		c.Verdict = command.ResolveDeadLetter
	}
	c.IncludeDelivered = w.IncludeDelivered
	if w.Kind == DeleteNamespace {
		c.Selection.Destination = w.Destination
	}
	if w.Kind == Erase {
		c.Erase = command.EntryToErase{Partition: w.Slot, Offset: w.Offset, AsOf: w.AsOf}
		c.Entries = w.Entries
	}
	if w.Kind.selects() && w.AsOf != 0 && (w.Filter.FailedBefore == 0 || w.AsOf < w.Filter.FailedBefore) {
		c.Selection.FailedBefore = w.AsOf.Add(1)
	}
	if w.Version == VersionLatest && w.Latest != 0 {
		c.Version = w.Latest
	}
	// A circuit reset of all slots lists no slots in its command, so that it covers only the lanes that exist. A lane
	// that has never had a message has no circuit to reset.
	resetsAll := w.Kind == ResetCircuit && w.AllSlots
	if w.Kind.OnLanes() && !resetsAll || w.IncludeHeld {
		c.Selection.Slots = slots
	}
	for _, id := range w.Messages {
		if id.Shard() == number {
			c.Selection.Messages = append(c.Selection.Messages, id)
		}
	}
	return c
}

// stillPaused is the detail that a recover operation reports for a shard in which an operator has paused a lane.
const stillPaused = "an operator has paused the destination; nothing is sent until resume_lane"

// MoreToErase is the detail of an erasure by attribute that may have left matches.
const MoreToErase = "more may have the attribute; repeat the erasure with its next_page_token"

// Stage derives a target's stage from its shard's record of the operation. detail describes what is being waited for,
// was refused or is still open. refused is set only if the shard has rejected the operation as a whole.
func Stage(r *record.OperationRecord) (state TargetState, detail string, refused record.Reason) {
	switch {
	case r.Done && r.Cancelled:
		return TargetCancelled, "", ""
	case !r.Done && r.Waiting != "":
		return TargetApplying, "waits: " + string(r.Waiting), ""
	case r.Sorting() > 0:
		return TargetApplying, fmt.Sprintf("sorting messages with an ordering key: %d found so far", r.Sorting()), ""
	case r.Selecting():
		return TargetApplying, "looking for what was missed", ""
	case !r.Done:
		return TargetApplying, "", ""
	case r.Recovered.Paused > 0:
		return TargetCompleted, stillPaused, ""
	case r.Action == record.ActionReplay && r.Failed == 0:
		return TargetCompleted, "", "" // even if every message was skipped
	case r.Applied == 0 && len(r.Refusals) > 0 && r.Action != record.ActionRecover && !onlyUnpreviewed(r):
		// Every item was refused, so the operation had no effect here. A recover is an exception, because it also
		// opens the lanes.
		first := r.Refusals[0]
		return TargetRejected, first.Detail, first.Reason
	case r.Failed > r.Recovered.Erased && !r.DryRun: // nothing remains to be done for an erased message
		return TargetCompleted, remainder{refused: r.Failed, example: commonestRefusal(r)}.String(), ""
	case r.Outstanding > 0 && r.Action == record.ActionErase:
		return TargetCompleted, MoreToErase, ""
	case r.Outstanding > 0:
		return TargetCompleted, remainder{open: r.Outstanding}.String(), ""
	}
	return TargetCompleted, "", ""
}

// onlyUnpreviewed reports whether an operation has refused only items that the dry run it confirms did not count.
func onlyUnpreviewed(r *record.OperationRecord) bool {
	return len(r.Refusals) == 1 && r.Refusals[0].Reason == record.ErrNotInPreview.Reason
}

// commonestRefusal describes the refusal that has occurred most often.
func commonestRefusal(r *record.OperationRecord) string {
	var most record.Refusal
	for _, f := range r.Refusals {
		if f.Count > most.Count && f.Reason != record.ErrNotInPreview.Reason {
			most = f
		}
	}
	return string(most.Reason) + " " + most.Detail
}
