package message

import (
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// keptMessage answers the submit of a lost message if the shard has that ID after all. The content is not compared,
// because the message may have been erased or rescheduled since.
func (t *Tx) keptMessage(c *command.Submit) (r command.Result, done bool, err error) {
	if !t.Follows(rules.LostRows) {
		rej := record.ErrNotSupported.With("lost_id", "needs apply version %d", rules.LostRows)
		return command.Result{Rejected: rej}, true, nil
	}
	m, err := t.Message(c.ID)
	if err != nil {
		return r, false, err
	}
	r = command.Result{Ref: record.Ref{ID: c.ID, Generation: 1}, Deduplicated: true}
	foreign := command.Result{Rejected: record.ErrInvalidArgument.With("lost_id", "is the ID of another message")}
	if m == nil {
		purged, err := query.GetTombstone(t.State, c.ID)
		if err != nil || purged == nil {
			return r, false, err
		}
		if purged.Namespace != c.Namespace {
			return foreign, true, nil
		}
		r.State = purged.State
		return r, true, nil
	}
	if m.Namespace != c.Namespace || m.Destination != c.Destination {
		return foreign, true, nil
	}
	g, err := t.Current(m)
	if err != nil {
		return r, false, err
	}
	r.State = g.State
	return r, true, nil
}

// cancelIfWithdrawn ends a lost message that has just been accepted, if a withdrawal selects it. Only a lost message
// can be older than a withdrawal that it arrives after.
func (t *Tx) cancelIfWithdrawn(id record.MessageID) error {
	m, err := t.ExistingMessage(id)
	if err != nil {
		return err
	}
	w, err := t.WithdrawalOf(m.Namespace, m.Publication())
	if err != nil || w == nil {
		return err
	}
	g, err := t.Current(m)
	if err != nil {
		return err
	}
	return t.CancelGeneration(id, g, "", "", record.PartyUnknown)
}
