package control

import (
	"fmt"

	"github.com/sealane/sealane/shard/record"
)

// Normally a replay goes to the end of its ordering key's queue, and an admitted head keeps the key until it ends.
// After an outage those rules would send a key's later message, which is now the head, before the earlier ones that
// failed. So a recover is the exception to both: a message that it sends takes its original place, and a head that
// waits for a retry gives the key up to an earlier message.

// headOf returns the pending generation that holds a message's ordering key; nil if there is none.
func (t *Tx) headOf(m *record.Message) (*record.OrderHead, *record.Generation, error) {
	h, err := t.LoadOrderHead(m)
	if err != nil || h == nil {
		return nil, nil, err
	}
	g, err := t.Generation(h.Ref)
	if err != nil || g == nil || g.State.Terminal() {
		return nil, nil, err
	}
	return h, g, nil
}

// moveToOriginalPlace moves a pending replay within its key's queue. restoreOrder must follow, once g is saved.
func (t *Tx) moveToOriginalPlace(m *record.Message, g *record.Generation) (err error) {
	if err := t.State.Delete(record.OrderKey(m, g)); err != nil {
		return err
	}
	g.Place, err = t.originalPlace(m)
	if err != nil {
		return err
	}
	return t.State.Set(record.OrderKey(m, g), record.IDTail(t.RecordBuf(), m.ID))
}

// restoreOrder gives a message's ordering key to the first generation in the key's queue. The current head keeps the
// key while it has an attempt in flight, or an UNKNOWN attempt that the recover may not repeat.
func (r *recovery) restoreOrder(m *record.Message) error {
	h, head, err := r.headOf(m)
	if err != nil {
		return err
	}
	if head == nil {
		return fmt.Errorf("%w: %s is pending, and its ordering key has no head", record.ErrCorrupt, m.ID)
	}
	var first record.Ref
	prefix := record.OrderPrefix(m)
	err = r.State.Scan(prefix, record.PrefixEnd(prefix), false, func(k, v []byte) (_ bool, err error) {
		first, err = record.RefFromKey(k, v)
		return false, err
	})
	if err != nil || first == h.Ref {
		return err
	}
	h.First = false
	if head.OpenInFlight > 0 || head.OpenUnknown > 0 && !r.duplicate {
		return r.SaveOrderHead(m, h)
	}
	if err := r.demoteHead(h.Ref.ID, head); err != nil {
		return err
	}
	// Only a head marks its successor when it is given up, so the mark is set now.
	h.AfterUnknown = h.AfterUnknown || head.OpenUnknown > 0
	return r.Promote(m, h, head)
}

// demoteHead returns a head to its ordering key's queue. A head that was in flight when the recover selected it could
// not be held back then, and is held back now.
func (r *recovery) demoteHead(id record.MessageID, head *record.Generation) error {
	m, err := r.ExistingMessage(id)
	if err != nil {
		return err
	}
	key, queued, err := r.queueKey(m, head)
	if err != nil {
		return err
	}
	if queued && head.NextReason != record.NextAwaitsRecover {
		if err := r.enqueue(key, id, head); err != nil {
			return err
		}
	}
	head.Place = string(record.OrderPlacePrefix(head))
	return r.StepBack(id, head)
}
