package message

import (
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
)

// Cancel ends a generation that has no admitted attempt, or whose attempts certainly had no effect. In a race with an
// admission, the earlier log position wins. operationID is empty for a client's own call.
func (t *Tx) Cancel(c *command.Cancel, operationID string) (command.Result, error) {
	_, g, r, err := t.reversible(c.ID, c.Generation)
	if err != nil || r.Rejected != nil {
		return r, err
	}
	err = t.CancelGeneration(c.ID, g, c.Reason, operationID, c.Party)
	r.State = g.State
	return r, err
}

// CancelGeneration ends and saves a pending generation. Only a withdrawal cancels one with an UNKNOWN attempt, which
// stays in its ledger. by is the signature of whoever has cancelled it, if that is known.
func (t *Tx) CancelGeneration(
	id record.MessageID, g *record.Generation, by, operationID string, party record.Party,
) error {
	if g.OpenUnknown > 0 {
		g.PossibleDuplicate = true
		g.MayArriveAgain = g.Ordered
	}
	if err := t.Terminate(id, g, record.StateCancelled, record.ReasonCancelled); err != nil {
		return err
	}
	g.GivenUpBy = record.CutDetail(by)
	if t.Follows(rules.CancellingOperations) {
		g.CancelledIn = operationID
	}
	if party == record.PartyPlatform {
		if err := t.withhold(id, g); err != nil {
			return err
		}
	}
	if g.Repeats != 0 {
		// The cancelled generation was a replay, so its dead letter can be replayed again.
		if err := t.DeadLetterReplayed(record.Ref{ID: id, Generation: g.Repeats}, 0); err != nil {
			return err
		}
	}
	if err := t.SaveGeneration(id, g); err != nil {
		return err
	}
	if l, err := t.Lane(g.Lane); err != nil || l.Counts.Failed == (record.LaneCounts{}).Failed {
		return err
	}
	return t.Cover(id) // the dead letters that it has covered are missed again
}

// reversible loads a message and its current generation for a cancel or a reschedule. The result has a rejection if the
// command may no longer act on them. number is the generation that the caller expects, or 0 for any.
func (t *Tx) reversible(
	id record.MessageID, number uint32,
) (*record.Message, *record.Generation, command.Result, error) {
	m, err := t.Message(id)
	if err != nil {
		return nil, nil, command.Result{}, err
	}
	if m == nil {
		return nil, nil, command.Result{Rejected: record.ErrMessageNotFound.With("message_id", "%s", id)}, nil
	}
	g, err := t.Current(m)
	if err != nil {
		return nil, nil, command.Result{}, err
	}
	r := command.Result{Ref: record.Ref{ID: id, Generation: g.Number}, State: g.State}
	switch {
	case number != 0 && number != m.Current:
		r.Rejected = record.ErrVersionConflict.With("generation", "%d is current", m.Current)
	case g.OpenUnknown > 0 && !g.State.Terminal():
		r.Rejected = record.ErrTooLate.With("state", "UNCERTAIN: attempt outcome is not known")
	case g.OpenInFlight > 0 && !g.State.Terminal():
		r.Rejected = record.ErrTooLate.With("state", "an attempt is in flight")
	case m.Source != nil && stream.IsStream(m.Destination):
		r.Rejected = record.ErrAlreadyTerminal.With("state", "%s: it was appended as the event %s", g.State, m.EventID())
	case g.State.Terminal():
		r.Rejected = record.ErrAlreadyTerminal.With("state", "%s", g.State)
	}
	return m, g, r, nil
}
