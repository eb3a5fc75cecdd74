package message

import (
	"crypto/sha256"
	"encoding/hex"

	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
)

// EraseEvidence removes the texts that came from outside, which may quote the erased message.
func EraseEvidence(e *record.Evidence) {
	e.Detail = ""
	e.Body = ""
	e.Details = record.Details{}
}

// CancelErased ends a pending generation that was erased. The caller saves the generation.
func (t *Tx) CancelErased(id record.MessageID, g *record.Generation) error {
	g.Repeats = 0 // so that the dead letter that it replays is not offered for a replay again
	g.MayArriveAgain = g.Ordered && g.OpenUnknown > 0
	return t.Terminate(id, g, record.StateCancelled, record.ReasonErased)
}

// decideErased is decide for an attempt that was in flight when its message was erased, and was not published.
func (t *Tx) decideErased(ref record.Ref, g *record.Generation, a *record.Attempt) error {
	if a.SideEffect == policy.Unknown {
		g.OpenUnknown++
	}
	a.Decision = "CANCEL " + record.ReasonErased.String()
	return t.CancelErased(ref.ID, g)
}

// eraseLateEvidence keeps the answer to an export from bringing back what an erasure has removed. An erasure leaves no
// export held.
func (t *Tx) eraseLateEvidence(x *record.Export, e *record.Evidence) error {
	if x.State.Held() {
		return nil
	}
	g, err := t.Generation(record.Ref{ID: x.ID, Generation: x.Generation})
	if err != nil {
		return err
	}
	if g != nil && g.Erased {
		EraseEvidence(e)
	}
	return nil
}

// hiddenKey is the idempotency key of an erased message: a hash of the keys and the payload that it was submitted with.
func hiddenKey(orderingKey, idempotencyKey string, payloadHash [32]byte) string {
	var e record.Encoder
	e.Texts(orderingKey, idempotencyKey)
	e.Raw(payloadHash[:])
	sum := sha256.Sum256(e.B)
	return hex.EncodeToString(sum[:])
}

// HideSubmitKey removes the idempotency key of a submitted message that is about to be erased, and the dedup record,
// which spells out that key and the ordering key. While the key's window is open, the message gets a hiddenKey in its
// place, so that a retry of the submit does not bring the content back. The caller saves the message.
func (t *Tx) HideSubmitKey(m *record.Message) error {
	if !record.OwnsKey(m) {
		return nil
	}
	key, until, err := t.HeldKey(m)
	hidden := &command.Submit{ID: m.ID, Namespace: m.Namespace, Destination: m.Destination}
	hidden.IdempotencyKey = hiddenKey(m.OrderingKey, m.IdempotencyKey, m.PayloadHash)
	m.IdempotencyKey = ""
	if err != nil || key == nil {
		return err
	}
	if err := t.State.Delete(key); err != nil || until < t.Now {
		return err
	}
	m.IdempotencyKey = hidden.IdempotencyKey
	t.Meta.HiddenUntil = max(t.Meta.HiddenUntil, until)
	return t.rememberKey(hidden, until)
}

// RepeatErasedSubmit answers a submit that repeats an erased message. It returns nil for any other submit.
func (t *Tx) RepeatErasedSubmit(c *command.Submit) (*command.Result, error) {
	if t.Meta.HiddenUntil < t.Now || c.IdempotencyKey == "" {
		return nil, nil
	}
	hidden := hiddenKey(c.OrderingKey, c.IdempotencyKey, c.PayloadHash)
	b, ok, err := t.State.Get(record.DedupKey(nil, c.Namespace, c.Destination, "", hidden))
	if err != nil || !ok {
		return nil, err
	}
	id, until, err := record.DecodeDedup(b)
	if err != nil || until < t.Now {
		return nil, err
	}
	first := &command.Result{Ref: record.Ref{ID: id, Generation: 1}, Deduplicated: true, State: record.StateCancelled}
	m, err := t.Message(id)
	if err != nil || m == nil { // it was purged since
		return first, err
	}
	g, err := t.Current(m)
	if err != nil {
		return nil, err
	}
	first.Index = m.AcceptedIndex
	first.State = g.State
	return first, nil
}
