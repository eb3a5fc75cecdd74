package control

import (
	"cmp"
	"slices"

	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
)

// Page is a ControlStep being applied, with the record that counts its results.
type Page struct {
	*command.ControlStep
	op    *record.OperationRecord
	room  int                    // how many items the log entry has capacity for when the page begins
	items []record.OperationItem // what the page reports to its proposer
	// listed is the generation that the filter selected; 0 for messages that are named.
	listed uint32
	// queued measures work that yields no item, such as messages put into a queue, or records written or removed.
	// The log entry is charged the larger of queued and len(items).
	queued int
	// uncounted is how many generations a cancellation has changed beside its items.
	uncounted int
}

// maxItems returns how many items this page may process.
func (p *Page) maxItems() int {
	if p.Max == 0 {
		return p.room
	}
	return int(min(p.Max, uint32(p.room)))
}

// note counts one item as applied, or as skipped or failed for a reason.
func (p *Page) note(it record.OperationItem, why *record.Rejection) {
	p.op.Matched++
	switch {
	case why == nil:
		p.op.Applied++
	case nothingToDo(why), p.skipsLate(why), why.Is(record.ErrNotInPreview),
		why.Is(record.ErrWithdrawn) && len(p.Selection.Messages) == 0:
		p.op.Skipped++
	default:
		p.op.Failed++
	}
	if why != nil {
		it.Refused = why.Reason
		p.noteRefusal(why)
	}
	p.items = append(p.items, it)
	if len(p.op.Sample) < record.MaxOperationSample {
		p.op.Sample = append(p.op.Sample, it)
	}
}

// noteEnded counts a terminal message and its terminal reason.
func (p *Page) noteEnded(it record.OperationItem, end record.TerminalReason, why *record.Rejection) {
	i, known := slices.BinarySearchFunc(p.op.Reasons, end, func(r record.ReasonCount, to record.TerminalReason) int {
		return cmp.Compare(r.Reason, to)
	})
	if !known {
		p.op.Reasons = slices.Insert(p.op.Reasons, i, record.ReasonCount{Reason: end})
	}
	p.op.Reasons[i].Count++
	p.note(it, why)
}

// nothingToDo reports whether a rejection only means that the item is already in the requested state.
func nothingToDo(why *record.Rejection) bool {
	return why.Is(record.ErrAlreadyOpen) || why.Is(record.ErrAlreadyPaused) || why.Is(record.ErrLaneNotFound) ||
		why.Is(record.ErrNotHeld)
}

// noteRefusal counts a rejection under its reason. The record keeps the details of the first one of each reason.
func (p *Page) noteRefusal(why *record.Rejection) {
	i, known := slices.BinarySearchFunc(p.op.Refusals, why.Reason, func(r record.Refusal, to record.Reason) int {
		return cmp.Compare(r.Reason, to)
	})
	if !known {
		p.op.Refusals = slices.Insert(p.op.Refusals, i,
			record.Refusal{Reason: why.Reason, Field: why.Field, Detail: record.CutDetail(why.Detail)})
	}
	p.op.Refusals[i].Count++
}
