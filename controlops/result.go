package controlops

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/sealane/sealane/shard/record"
)

// Remainder is what a finished operation has left undone in one shard.
type Remainder struct {
	Example     string `json:"example,omitempty"`       // one of the refusals; empty if there is none to report
	Open        uint64 `json:"open,omitempty"`          // generations that are still in flight or UNCERTAIN
	MoreToErase bool   `json:"more_to_erase,omitempty"` // a message went into a stream behind the erasure's search
}

// TargetResult is how far an operation is in one shard.
type TargetResult struct {
	State     TargetState
	Detail    string        // for people: what is being waited for, was refused or is still open
	Reason    record.Reason // why the shard rejected the whole operation; empty if it did not
	Failed    uint64        // how many items the shard refused
	Remainder Remainder     // read it with Left
}

// The control group stores these details, and derives an operation's detail with them. So another wording needs a new
// apply version.
const (
	refusedText = "%d refused, for example: "
	openText    = "%d still in flight or uncertain"
	// MoreToErase is the detail of an erasure by attribute that may have left matches.
	MoreToErase = "more may have the attribute; repeat the erasure with its next_page_token"
)

// stillPaused is the detail that a recover operation reports for a shard in which an operator has paused a lane.
const stillPaused = "an operator has paused the destination; nothing is sent until resume_lane"

// ResultOf derives a target's result from its shard's record of the operation.
func ResultOf(r *record.OperationRecord) TargetResult {
	t := TargetResult{State: TargetApplying, Failed: r.Failed}
	switch {
	case r.Done && r.Cancelled:
		t.State = TargetCancelled
	case !r.Done && r.Waiting != "":
		t.Detail = "waits: " + string(r.Waiting)
	case r.Sorting() > 0:
		t.Detail = fmt.Sprintf("sorting messages with an ordering key: %d found so far", r.Sorting())
	case r.Selecting():
		t.Detail = "looking for what was missed"
	case r.Done:
		t.finish(r)
	}
	return t
}

// finish sets the result of an operation that has run to its end in the shard.
func (t *TargetResult) finish(r *record.OperationRecord) {
	t.State = TargetCompleted
	left := &t.Remainder
	left.MoreToErase = r.Action == record.ActionErase && r.Outstanding > 0
	switch {
	case r.Recovered.Paused > 0:
		t.Detail = stillPaused
	case r.Action == record.ActionReplay && r.Failed == 0:
		// A replay is complete even if every message was skipped.
	case r.Applied == 0 && len(r.Refusals) > 0 && r.Action != record.ActionRecover && !onlyUnpreviewed(r):
		// Every item was refused, so the operation had no effect here. A recover is an exception, because it also
		// opens the lanes.
		t.State = TargetRejected
		t.Detail = r.Refusals[0].Detail
		t.Reason = r.Refusals[0].Reason
	case r.Failed > r.Recovered.Erased && !r.DryRun: // nothing remains to be done for an erased message
		left.Example = commonestRefusal(r)
		t.Detail = left.describe(r.Failed)
	case left.MoreToErase:
		t.Detail = MoreToErase
	default:
		left.Open = r.Outstanding
		t.Detail = left.describe(r.Failed)
	}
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

// describe describes the refusals if there are any, and otherwise the open generations. It is empty if there are
// neither.
func (r Remainder) describe(refused uint64) string {
	switch {
	case r.Example != "":
		return fmt.Sprintf(refusedText, refused) + r.Example
	case r.Open > 0:
		return fmt.Sprintf(openText, r.Open)
	}
	return ""
}

// Left returns what the target has left undone.
func (t TargetResult) Left() Remainder {
	left := t.Remainder
	if left == (Remainder{}) {
		left = parseOldDetail(t.Detail, t.Failed)
	}
	if t.Reason != "" {
		left.Example = string(t.Reason) + " " + t.Detail
	}
	return left
}

// parseOldDetail reads the detail of a target that was recorded before rules.Remainders, and so has no Remainder. It is
// frozen, and has its own copies of the sentences.
func parseOldDetail(detail string, failed uint64) (left Remainder) {
	if example, ok := strings.CutPrefix(detail, fmt.Sprintf("%d refused, for example: ", failed)); ok {
		left.Example = example
	}
	if _, err := fmt.Sscanf(detail, "%d still in flight or uncertain", &left.Open); err != nil {
		left.Open = 0
	}
	left.MoreToErase = detail == "more may have the attribute; repeat the erasure with its next_page_token"
	return left
}

// DescribeRemainder describes what all targets of an operation together have left undone: how many items were refused,
// with an example, or how many are still open. If the targets report neither, it returns their first detail that is not
// empty.
func DescribeRemainder(targets []TargetResult) string {
	var sum Remainder
	var refused uint64
	var first string
	for _, t := range targets {
		left := t.Left()
		refused += t.Failed
		sum.Open += left.Open
		sum.Example = cmp.Or(sum.Example, left.Example)
		first = cmp.Or(first, t.Detail)
	}
	return cmp.Or(sum.describe(refused), first)
}
