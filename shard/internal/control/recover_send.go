package control

import (
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/internal/message"
	"github.com/sealane/sealane/shard/record"
)

// waitsForOutcome is OperationRecord.Waiting while an attempt from before the recover has no outcome.
const waitsForOutcome record.Reason = "IN_FLIGHT"

// sendPage fills the rest of the page from the front of the queue.
func (r *recovery) sendPage() error {
	p := r.p
	items, err := scanReplayQueue(r.State, r.key, p.op.Cursor, p.maxItems()-len(p.items))
	if err != nil {
		return err
	}
	return r.sendItems(items)
}

// sendItems sends messages of the queue, until one has to wait.
func (r *recovery) sendItems(items []indexItem) error {
	for _, it := range items {
		m, g, err := r.stillMissed(it.ref)
		if err != nil {
			return err
		}
		if g != nil {
			wait, err := r.mustWait(m, g)
			if err != nil {
				return err
			}
			if wait {
				r.p.op.Waiting = waitsForOutcome
				return nil
			}
			if err := r.send(m, g); err != nil {
				return err
			}
		}
		if err := r.dequeue(it); err != nil {
			return err
		}
	}
	return nil
}

// mustWait reports whether the message, or the head of its ordering key, has an attempt in flight whose failure would
// leave it waiting in the wrong place or for the wrong target.
func (r *recovery) mustWait(m *record.Message, g *record.Generation) (bool, error) {
	if r.p.DryRun {
		return false, nil
	}
	if g.Ordered {
		_, head, err := r.headOf(m)
		if err != nil || head == nil {
			return false, err
		}
		g = head
	}
	inFlight := !g.State.Terminal() && g.OpenInFlight > 0
	return inFlight && (g.Newest.AdmittedIndex <= r.p.op.FirstIndex || r.outdated(g)), nil
}

// outdated reports whether a generation is pinned to another version than the newest.
func (r *recovery) outdated(g *record.Generation) bool {
	return r.latest != nil && g.DestinationVersion != r.latest.Version
}

// send hands one message back to its lane, or counts why it does not.
func (r *recovery) send(m *record.Message, g *record.Generation) error {
	if !g.State.Terminal() && g.OpenInFlight > 0 {
		return nil // it is being sent
	}
	counted, err := r.countedState(m, g)
	if err != nil || counted == record.StateSuperseded {
		return err
	}
	it := record.OperationItem{Ref: record.Ref{ID: m.ID, Generation: g.Number}, Lane: g.Lane, State: g.State}
	replays, err := r.needsReplay(g)
	if err != nil {
		return err
	}
	rej, err := r.maySend(m, g, counted, replays)
	if err != nil {
		return err
	}
	if rej != nil {
		r.leaveOut(m, it, rej)
		return nil
	}
	if !r.p.DryRun {
		if replays {
			g, err = r.replayInPlace(m, g)
		} else {
			err = r.makeDue(m, g)
		}
		if err != nil {
			return err
		}
		if g.Ordered {
			if err := r.restoreOrder(m); err != nil {
				return err
			}
		}
		it.Ref.Generation = g.Number
		it.State = g.State
	}
	*recoverCounter(&r.p.op.Recovered, counted)++
	r.p.note(it, nil)
	return nil
}

// leaveOut counts a message that the recover does not send.
func (r *recovery) leaveOut(m *record.Message, it record.OperationItem, why *record.Rejection) {
	if m.ErasedAt != 0 && why.Is(record.ErrPayloadRemoved) {
		r.p.op.Recovered.Erased++
	}
	r.p.note(it, why)
}

// countedState returns the state under which a generation is counted. A cancelled replay counts as the generation that
// it repeated. Of the messages of one event only the leader counts, and the others that have ended are SUPERSEDED.
func (r *recovery) countedState(m *record.Message, g *record.Generation) (record.GenerationState, error) {
	if g.State.Terminal() && r.Follows(rules.CoveredFailures) && !stream.IsKey(m.Destination) {
		e, err := r.EventOf(m)
		if err != nil || e.Leader != m.ID {
			return record.StateSuperseded, err
		}
		if e.Progress == message.Delivered {
			return record.StateDelivered, nil
		}
	}
	if g.State != record.StateCancelled || g.Repeats == 0 {
		return g.State, nil
	}
	repeated, err := r.Generation(record.Ref{ID: m.ID, Generation: g.Repeats})
	if err != nil || repeated == nil {
		return g.State, err
	}
	return repeated.State, nil
}

func recoverCounter(c *record.RecoverCounts, s record.GenerationState) *uint64 {
	switch s {
	case record.StateScheduled, record.StateRetryWait:
		return &c.Waiting
	case record.StateUncertain:
		return &c.Uncertain
	case record.StateExpired:
		return &c.Expired
	case record.StateDelivered:
		return &c.Delivered
	}
	return &c.DeadLettered
}

// needsReplay reports whether a generation can get no further attempt, so that only a replay can send it.
func (r *recovery) needsReplay(g *record.Generation) (bool, error) {
	budgetUsed := r.latest != nil && record.BudgetUsed(g) >= r.latest.Retry.MaxAttempts
	if g.State.Terminal() || g.OpenUnknown > 0 && (g.Permanent || budgetUsed) {
		return true, nil
	}
	return r.PastDeadline(g)
}

// maySend returns why a message is left out, or nil. A full lane is no reason: the messages are already stored, and the
// lane may be full of the messages that the recover holds back.
func (r *recovery) maySend(
	m *record.Message, g *record.Generation, counted record.GenerationState, replays bool,
) (*record.Rejection, error) {
	// Ask mayReplay about copies, as if the generation had ended and the operation were a replay to the newest version.
	step := *r.p.ControlStep
	ended := *g
	step.Version = command.NewestVersion
	step.AllowDuplicate = r.duplicate || counted == record.StateDelivered
	if !g.State.Terminal() {
		ended.State = record.StateDeadLettered
		step.AllowDuplicate = r.duplicate
		if !r.duplicate && !replays {
			safe, err := r.retriesSafely(g)
			if err != nil {
				return nil, err
			}
			step.AllowDuplicate = safe
		}
	}
	_, rej, err := r.mayReplay(&Page{ControlStep: &step}, m, &ended, record.Ref{ID: m.ID, Generation: g.Number})
	if err != nil {
		return nil, err
	}
	if rej != nil && rej.Is(record.ErrBacklogFull) {
		rej = nil
	}
	if rej == nil && !replays && record.BudgetUsed(g) >= r.latest.Retry.MaxAttempts {
		rej = record.ErrBudgetUsed.With("max_attempts", "%d are used, version %d allows %d",
			record.BudgetUsed(g), r.latest.Version, r.latest.Retry.MaxAttempts)
	}
	return rej, nil
}

// retriesSafely reports whether sending a pending generation again risks no duplicate that its policy does not allow:
// it has no UNKNOWN attempt, or a retry is planned for the target that the newest version has.
func (r *recovery) retriesSafely(g *record.Generation) (bool, error) {
	if g.OpenUnknown == 0 {
		return true, nil
	}
	l, err := r.Lane(g.Lane)
	if err != nil {
		return false, err
	}
	return g.Work != record.WorkNone && r.latest != nil && l.TargetOf(r.latest.TargetKey) == g.Target, nil
}

// replayInPlace replays a generation at its original place in its ordering key. A generation that is still pending is
// ended first.
func (r *recovery) replayInPlace(m *record.Message, g *record.Generation) (_ *record.Generation, err error) {
	if !g.State.Terminal() {
		if g.OpenUnknown > 0 {
			ref := record.Ref{ID: m.ID, Generation: g.Number}
			err = r.GiveUp(ref, g, record.ReasonOperatorGiveUp, record.CutDetail(r.p.Actor))
		} else {
			err = r.Terminate(m.ID, g, record.StateExpired, message.ExpiryReason(g))
		}
		if err != nil {
			return nil, err
		}
		if err := r.SaveGeneration(m.ID, g); err != nil {
			return nil, err
		}
	}
	return r.replayNow(r.p, m, g, r.latest)
}

// makeDue lets a pending generation be sent now, on the newest version. A retry that only the receiver's deduplication
// permits keeps the version that promises it.
func (r *recovery) makeDue(m *record.Message, g *record.Generation) error {
	work := g.Work
	if g.OpenUnknown > 0 && r.duplicate {
		work = record.WorkOperatorRetry
	}
	if r.outdated(g) && (g.OpenUnknown == 0 || r.duplicate) {
		was := g.Target
		if err := r.repinNow(record.Ref{ID: m.ID, Generation: g.Number}, g, r.latest); err != nil {
			return err
		}
		if g.OpenUnknown > 0 && g.Target != was {
			g.UnknownElsewhere = true
		}
	}
	if err := r.Schedule(m.ID, g, work, r.Now, policy.ReasonOperator.String()); err != nil {
		return err
	}
	if g.Ordered && (g.Repeats != 0 || m.Source != nil && r.p.WalksStreams()) {
		if err := r.moveToOriginalPlace(m, g); err != nil {
			return err
		}
	}
	return r.SaveGeneration(m.ID, g)
}
