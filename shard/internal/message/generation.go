package message

import (
	"fmt"
	"slices"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
)

// NewGeneration returns a generation with the fields that do not depend on its origin. A deliver_at in the past counts
// as the time of acceptance, so that generations with one ordering key keep the order of their log positions.
func (t *Tx) NewGeneration(
	m *record.Message, d *record.Destination, target record.TargetID, number uint32,
) *record.Generation {
	g := t.Workspace.Scratch.Generations.Next()
	*g = record.Generation{
		Number: number, Lane: m.Lane, Target: target, DestinationVersion: d.Version,
		CreatedAt: t.Now, CreatedIndex: t.Entry.Index, CreatedOrdinal: t.Ordinal,
		DeliverAt: max(m.DeliverAt, t.Now), ExpireAt: m.ExpireAt,
		Ordered: m.OrderingKey != "", PayloadBytes: m.PayloadBytes,
	}
	test := record.Attribute{Name: record.AttributeTest, Value: "true"}
	g.Test = slices.Contains(m.Attributes, test) && t.Follows(rules.RecoveryWakesRetries)
	g.LifetimeFromHead = g.Ordered && d.Retry.Preset != policy.PresetNone || stream.IsSubscription(d.Name)
	g.Deadline, g.DeadlineByLifetime = policy.GenerationDeadline(t.Now, g.DeliverAt, g.ExpireAt, d.Lifetime())
	return g
}

// BeginGeneration stores a generation from NewGeneration, with its work, its deadline and its place in the counters.
// sub is the command that made the message, or nil for a later generation.
func (t *Tx) BeginGeneration(m *record.Message, g *record.Generation, sub *command.Submit) error {
	head, err := t.EnterLane(m, g)
	if err != nil {
		return err
	}
	if head {
		if err := t.SetDue(m.ID, g, sub); err != nil {
			return err
		}
	}
	return t.SaveNew(m, g)
}

// SaveNew stores a generation that has entered its lane, with its deadline.
func (t *Tx) SaveNew(m *record.Message, g *record.Generation) error {
	t.emitDeadline(m.ID, g)
	if t.Claimed.G == g {
		return nil // the next command saves it
	}
	if err := t.armDeadline(m.ID, g); err != nil {
		return err
	}
	return t.SaveGeneration(m.ID, g)
}

// EnterLane counts a new generation and queues it under its ordering key. head is false if it must wait there.
func (t *Tx) EnterLane(m *record.Message, g *record.Generation) (head bool, err error) {
	t.Workspace.Created = append(t.Workspace.Created, g.Lane)
	l, err := t.Lane(g.Lane)
	if err != nil {
		return false, err
	}
	if err := t.UseTarget(l, g.Target, 1); err != nil {
		return false, err
	}
	held, err := t.heldWhileOn(l)
	if err != nil {
		return false, err
	}
	g.Holds = record.GenerationHolds{Credited: held.Total, Platform: held.Platform}
	l.Counts.Scheduled++
	l.Counts.PendingBytes += g.PayloadBytes
	g.State = record.StateScheduled
	g.Work = record.WorkInitial
	g.NextAt = g.DeliverAt
	g.NextReason = record.NextSubmitted
	head = true
	if g.Ordered {
		t.queueBehindReset(m, g)
		if head, err = t.enterOrder(m, g); err != nil {
			return false, err
		}
	}
	if !head && g.LifetimeFromHead {
		suspendLifetime(g)
	}
	return head, nil
}

// move changes a generation from one pending state to another, and updates its lane's counters.
func (t *Tx) move(g *record.Generation, to record.GenerationState) error {
	if g.State.Terminal() || to.Terminal() {
		return fmt.Errorf("%w: move from %s to %s", record.ErrCorrupt, g.State, to)
	}
	l, err := t.Lane(g.Lane)
	if err != nil {
		return err
	}
	if err := CountOut(&l.Counts, g.State); err != nil {
		return err
	}
	CountIn(&l.Counts, to)
	g.State = to
	return nil
}

// settleState derives the state of a generation that is not terminal from its open attempts and its work. Any UNKNOWN
// attempt keeps it UNCERTAIN, whatever else is scheduled.
func (t *Tx) settleState(g *record.Generation) error {
	switch {
	case g.OpenUnknown > 0:
		return t.move(g, record.StateUncertain)
	case g.OpenInFlight > 0:
		return t.move(g, record.StateInFlight)
	case g.Attempts > 0:
		return t.move(g, record.StateRetryWait)
	}
	return t.move(g, record.StateScheduled)
}

// Terminate ends a generation, which the caller saves. Its state never changes again; later evidence is only recorded.
func (t *Tx) Terminate(
	id record.MessageID, g *record.Generation, to record.GenerationState, why record.TerminalReason,
) error {
	if !to.Terminal() || g.State.Terminal() {
		return fmt.Errorf("%w: end %s as %s", record.ErrCorrupt, g.State, to)
	}
	if err := t.ClearWork(id, g); err != nil {
		return err
	}
	if err := t.DisarmDeadline(id, g); err != nil {
		return err
	}
	l, err := t.Lane(g.Lane)
	if err != nil {
		return err
	}
	if err := CountOut(&l.Counts, g.State); err != nil {
		return err
	}
	if l.Leased() {
		discarded, err := t.countGroupEnd(id, g, l, to)
		if err != nil {
			return err
		}
		if discarded {
			to = record.StateCancelled
			why = record.ReasonDiscarded
		}
	}
	t.recordFailureTime(l, to, why)
	CountIn(&l.Counts, to)
	l.Counts.PendingBytes -= g.PayloadBytes
	if err := t.CountEnd(l, to, g.PayloadBytes); err != nil {
		return err
	}
	if err := t.UseTarget(l, g.Target, -1); err != nil {
		return err
	}
	if g.OpenUnknown > 0 {
		if err := t.clearInbox(id, g); err != nil {
			return err
		}
	}
	g.State = to
	g.TerminalReason = why
	g.TerminalAt = t.Now
	g.TerminalIndex = t.Entry.Index
	if to == record.StateDeadLettered && (g.OpenUnknown > 0 || g.OpenInFlight > 0) {
		g.PossibleDuplicate = true
	}
	if err := t.State.Set(record.TerminalKey(t.KeyBuf(), g, id.Local()), record.IDTail(t.RecordBuf(), id)); err != nil {
		return err
	}
	if record.IsFailure(to) {
		if err := t.recordDeadLetter(id, g); err != nil {
			return err
		}
		if err := t.tallyFailed(id, g); err != nil {
			return err
		}
		if err := t.coverFailure(l, id, g); err != nil {
			return err
		}
	}
	t.Emit(command.Effect{
		Kind: command.EffectTerminal, Ref: record.Ref{ID: id, Generation: g.Number}, Lane: g.Lane, Target: g.Target,
		State: to, Reason: why,
	})
	if g.Ordered {
		return t.leaveOrder(id, g)
	}
	return nil
}

// recordFailureTime notes the time if a generation's end means that its lane has given up on it.
func (t *Tx) recordFailureTime(l *record.LaneRecord, to record.GenerationState, why record.TerminalReason) {
	switch {
	case !t.Follows(rules.LossTimes):
	case to == record.StateDeadLettered:
		l.FailedAt.DeadLettered = t.Now
	case to == record.StateExpired:
		l.FailedAt.Expired = t.Now
	case why == record.ReasonDiscarded:
		l.FailedAt.Discarded = t.Now
	}
}

func counterOf(c *record.LaneCounts, s record.GenerationState) *uint64 {
	switch s {
	case record.StateScheduled, record.StateRetryWait:
		return &c.Scheduled
	case record.StateInFlight:
		return &c.InFlight
	case record.StateUncertain:
		return &c.Uncertain
	default:
		return &c.Terminal[s-record.StateDelivered]
	}
}

// CountIn adds one generation in state s to a lane's counters.
func CountIn(c *record.LaneCounts, s record.GenerationState) { *counterOf(c, s)++ }

// CountOut undoes CountIn. A counter that is already zero is corruption.
func CountOut(c *record.LaneCounts, s record.GenerationState) error {
	n := counterOf(c, s)
	if *n == 0 {
		return fmt.Errorf("%w: counter of %s would fall below zero", record.ErrCorrupt, s)
	}
	*n--
	return nil
}
