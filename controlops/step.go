package controlops

import (
	"fmt"
	"strings"

	"github.com/sealane/sealane/shard"
)

// Order is an operation in the form that its shards receive.
type Order struct {
	ID            string
	Hash          [32]byte
	Actor, Reason string
	Work          *Work
}

// actions are those of the kinds, from Replay on.
var actions = [...]shard.ControlAction{
	0: shard.ActionReplay, Resolve - Replay: shard.ActionResolve, Purge - Replay: shard.ActionPurge,
	AbandonExport - Replay: shard.ActionAbandonExport, PauseLane - Replay: shard.ActionPauseLane, ResumeLane - Replay: shard.ActionResumeLane,
	CloseLane - Replay: shard.ActionCloseLane, ResetCircuit - Replay: shard.ActionResetCircuit, RepinMessages - Replay: shard.ActionRepin,
	Seek - Replay: shard.ActionSeek, DeleteSubscription - Replay: shard.ActionCloseLane, DeleteStream - Replay: shard.ActionCloseLane,
}

// Step makes the next page, of at most most items, for a shard that has executed the given number of pages. slots are
// those of Work.OnDestination that the shard holds. end tells the shard that the operation was cancelled.
func (o *Order) Step(number uint16, slots []uint32, executed, most uint32, end bool) *shard.ControlStep {
	w := o.Work
	c := &shard.ControlStep{
		OperationID: o.ID, Hash: o.Hash, Actor: o.Actor, Reason: o.Reason, Action: actions[w.Kind-Replay], Namespace: w.Namespace, Step: executed + 1,
		Max: most, End: end, DryRun: w.DryRun, AllowDuplicate: w.AllowDuplicate, Version: w.Version, Verdict: w.Verdict, Evidence: w.Evidence,
		Selection: shard.Selection{
			Generation: w.Generation, Attempt: w.Attempt, Destination: w.OnDestination(), State: w.Filter.State, Reason: w.Filter.Reason,
			ErrorClass: w.Filter.ErrorClass, FailedAfter: w.Filter.FailedAfter, FailedBefore: w.Filter.FailedBefore, FromVersion: w.FromVersion,
		},
	}
	if c.SeekTo = w.SeekTo; w.RemovesDestination() {
		c.Verdict = shard.ResolveDeadLetter
	}
	if w.Version == VersionLatest && w.Latest != 0 {
		c.Version = w.Latest
	}
	if w.Kind.OnLanes() && !(w.Kind == ResetCircuit && w.AllSlots) {
		c.Selection.Slots = slots // a reset of all is about the lanes that there are: one without a message yet has nothing to reset
	}
	for _, id := range w.Messages {
		if id.Shard() == number {
			c.Selection.Messages = append(c.Selection.Messages, id)
		}
	}
	return c
}

// Stage says what a shard's record means for its target: the stage, and for people and programs what was refused or is still open.
func Stage(r *shard.OperationRecord) (state TargetState, detail string, refused shard.Reason) {
	switch {
	case r.Done && r.Cancelled:
		return TargetCancelled, "", ""
	case !r.Done && r.Waiting != "":
		return TargetApplying, "waits: " + string(r.Waiting), ""
	case r.Sorting() > 0:
		return TargetApplying, fmt.Sprintf("sorting messages with an ordering key: %d found so far", r.Sorting()), ""
	case !r.Done:
		return TargetApplying, "", ""
	case r.Applied == 0 && len(r.Refusals) > 0:
		first := r.Refusals[0]
		return TargetRejected, first.Detail, first.Reason
	case r.Failed > 0 && !r.DryRun:
		return TargetCompleted, fmt.Sprintf(refusedText, r.Failed) + worst(r), ""
	case r.Outstanding > 0:
		return TargetCompleted, fmt.Sprintf(openText, r.Outstanding), ""
	}
	return TargetCompleted, "", ""
}

// What a target that is done has to say. An operation says the same with the numbers of all its targets.
const (
	refusedText = "%d refused, for example: "
	openText    = "%d still in flight or uncertain"
)

// Said is what one target of an operation has to say about its end.
type Said struct {
	Detail string // as Stage gave it
	Reason string // the same; empty where the target was not rejected
	Failed uint64
}

// Left says of all targets together what an operation leaves behind: how many things were refused, with an example, or how many are still open.
func Left(targets []Said) string {
	var refused, open uint64
	example, first := "", ""
	for _, t := range targets {
		refused += t.Failed
		text, isRefused := strings.CutPrefix(t.Detail, fmt.Sprintf(refusedText, t.Failed))
		if t.Reason != "" {
			text, isRefused = t.Reason+" "+t.Detail, true
		}
		if isRefused && example == "" {
			example = text
		}
		var n uint64
		if _, err := fmt.Sscanf(t.Detail, openText, &n); err == nil {
			open += n
		}
		if first == "" {
			first = t.Detail
		}
	}
	switch {
	case example != "":
		return fmt.Sprintf(refusedText, refused) + example
	case open > 0:
		return fmt.Sprintf(openText, open)
	}
	return first
}

// worst is the refusal with the highest count.
func worst(r *shard.OperationRecord) string {
	var most shard.Refusal
	for _, f := range r.Refusals {
		if f.Count > most.Count {
			most = f
		}
	}
	return string(most.Reason) + " " + most.Detail
}
