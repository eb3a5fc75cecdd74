package message

import (
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/record"
)

// WithdrawalOf returns the withdrawal that holds for an event, or nil. An event that is newer than every withdrawal
// costs no read.
func (t *Tx) WithdrawalOf(namespace string, p record.Publication) (*record.Withdrawal, error) {
	if latest := t.Meta.Withdrawn.Began; latest == 0 || p.At > latest {
		return nil, nil
	}
	all, err := record.GetWithdrawals(t.State, namespace)
	return all.Of(p), err
}

// EndIfWithdrawn cancels a generation that is about to be sent, if its event is withdrawn. The operation has cancelled
// the generations that it found, so this stops those that began or came back behind its walk. A replay that was made
// after the withdrawal has named its message, and is sent.
func (t *Tx) EndIfWithdrawn(id record.MessageID, g *record.Generation) (ended bool, err error) {
	if last := t.Meta.Withdrawn.Index; last == 0 || g.Number == 1 && g.CreatedIndex > last || g.OpenInFlight > 0 {
		return false, nil
	}
	m, err := t.ExistingMessage(id)
	if err != nil {
		return false, err
	}
	w, err := t.WithdrawalOf(m.Namespace, m.Publication())
	if err != nil || w == nil || g.Repeats != 0 && g.CreatedIndex > w.Index {
		return false, err
	}
	return true, t.CancelGeneration(id, g, "", "", record.PartyUnknown)
}

// decideWithdrawn is decide for an attempt that was in flight when its event was withdrawn, and was not published.
func (t *Tx) decideWithdrawn(ref record.Ref, g *record.Generation, a *record.Attempt) error {
	if a.SideEffect == policy.Unknown {
		g.OpenUnknown++
	}
	a.Decision = "CANCEL WITHDRAWN"
	return t.CancelGeneration(ref.ID, g, "", "", record.PartyUnknown)
}
