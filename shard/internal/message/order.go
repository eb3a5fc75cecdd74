package message

import (
	"bytes"
	"fmt"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// KeepsOrder reports whether a destination can keep the order of an ordering key.
func (t *Tx) KeepsOrder(d *record.Destination) bool {
	return d.Uncertainty.OnUncertain != policy.UncertainRetry || d.Uncertainty.ReceiverDedupWindow != 0 ||
		t.Follows(rules.OrderedAtLeastOnce)
}

// LoadOrderHead returns the head record of the message's ordering key, or nil.
func (t *Tx) LoadOrderHead(m *record.Message) (*record.OrderHead, error) {
	return record.GetRecord(t.State, record.OrderHeadKey(m), record.DecodeOrderHead)
}

// SaveOrderHead writes the head record of the message's ordering key.
func (t *Tx) SaveOrderHead(m *record.Message, h *record.OrderHead) error {
	return t.State.Set(record.OrderHeadKey(m), record.EncodeOrderHead(h))
}

// enterOrder queues a new generation under its ordering key and reports whether it is the head. The generation takes
// the place of a head that comes later in order and was never admitted.
func (t *Tx) enterOrder(m *record.Message, g *record.Generation) (head bool, err error) {
	key := record.OrderKey(m, g)
	if err := t.State.Set(key, record.IDTail(t.RecordBuf(), m.ID)); err != nil {
		return false, err
	}
	h, err := t.LoadOrderHead(m)
	if err != nil {
		return false, err
	}
	alone := true // no other generation of the key is pending
	if h == nil {
		h = &record.OrderHead{}
	} else {
		old, err := t.Generation(h.Ref)
		if err != nil {
			return false, err
		}
		if old == nil {
			return false, fmt.Errorf("%w: order head %s-%d is missing", record.ErrCorrupt, h.Ref.ID, h.Ref.Generation)
		}
		t.noteCause(h, old)
		alone = old.State.Terminal()
		if !alone {
			if old.Attempts > 0 || !sortsBefore(g, old) {
				return false, t.queueBehind(m, h, key, old)
			}
			if err := t.StepBack(h.Ref.ID, old); err != nil {
				return false, err
			}
		}
	}
	h.Ref = record.Ref{ID: m.ID, Generation: g.Number}
	h.First = h.First || alone && t.Follows(rules.KeyQueueStart)
	h.AfterUnknown = h.AfterUnknown || g.OrderAfterUnknown
	g.OrderHead = true
	g.OrderAfterUnknown = h.AfterUnknown
	return true, t.SaveOrderHead(m, h)
}

// queueBehind handles a generation that enters the queue, at key, while the head keeps its place. The head may get an
// extra attempt. OrderHead.First is cleared if the generation sorts before the head.
func (t *Tx) queueBehind(m *record.Message, h *record.OrderHead, key []byte, head *record.Generation) error {
	granted, err := t.grantKeyExtra(h.Ref.ID, head)
	if err != nil {
		return err
	}
	if granted {
		if err := t.SaveGeneration(h.Ref.ID, head); err != nil {
			return err
		}
	}
	if !h.First || bytes.Compare(key[len(key)-record.OrderPlaceLen:], record.OrderPlace(h.Ref.ID, head)) > 0 {
		return nil
	}
	h.First = false
	return t.SaveOrderHead(m, h)
}

// sortsBefore is the order of generations under one key: (deliver_at, position).
func sortsBefore(g, o *record.Generation) bool {
	if g.Place != "" || o.Place != "" {
		return bytes.Compare(record.OrderPlacePrefix(g), record.OrderPlacePrefix(o)) < 0
	}
	if g.DeliverAt != o.DeliverAt {
		return g.DeliverAt < o.DeliverAt
	}
	if g.CreatedIndex != o.CreatedIndex {
		return g.CreatedIndex < o.CreatedIndex
	}
	return g.CreatedOrdinal < o.CreatedOrdinal
}

// StepBack moves a head with no attempt in flight back into the queue, and saves it. The generation keeps its work.
func (t *Tx) StepBack(id record.MessageID, g *record.Generation) error {
	if err := t.withdrawDue(id, g); err != nil {
		return err
	}
	g.OrderHead = false
	if err := t.resetLifetime(id, g); err != nil {
		return err
	}
	return t.SaveGeneration(id, g)
}

// leaveOrder takes a generation that has become terminal out of its key's queue. If it was the head, the next follows.
func (t *Tx) leaveOrder(id record.MessageID, g *record.Generation) error {
	m, err := t.ExistingMessage(id)
	if err != nil {
		return err
	}
	if err := t.State.Delete(record.OrderKey(m, g)); err != nil {
		return err
	}
	if !g.OrderHead {
		return nil
	}
	g.OrderHead = false
	h, err := t.LoadOrderHead(m)
	if err != nil {
		return err
	}
	if h == nil {
		h = &record.OrderHead{}
	}
	if err := t.noteLateArrival(g); err != nil {
		return err
	}
	h.Ref = record.Ref{ID: id, Generation: g.Number}
	t.noteCause(h, g)
	return t.Promote(m, h, g)
}

// Promote makes the first of the queue the head in place of the generation that left, or releases the key.
func (t *Tx) Promote(m *record.Message, h *record.OrderHead, left *record.Generation) error {
	ref, err := t.firstInQueue(m, h, left)
	if err != nil {
		return err
	}
	if ref.ID.IsZero() {
		return t.releaseKey(m, h, left)
	}
	g, err := t.PendingGeneration(ref)
	if err != nil {
		return err
	}
	h.Ref = ref
	h.AfterUnknown = h.AfterUnknown || GivenUp(left) || g.OrderAfterUnknown
	h.First = t.Follows(rules.KeyQueueStart)
	g.OrderHead = true
	g.OrderAfterUnknown = h.AfterUnknown
	if err := t.renewPolicy(m.Namespace, m.Destination, g); err != nil {
		return err
	}
	if err := t.follow(g); err != nil {
		return err
	}
	if err := t.resetLifetime(ref.ID, g); err != nil {
		return err
	}
	if IsWaiting(g) { // a generation that stepped back while it was UNCERTAIN may have no work
		// A store that knows an index entry to be new leaves no trace of it once it is deleted. Scans for slower
		// ordering keys would have to pass over such traces.
		if err := t.writeDue(ref.ID, g, true); err != nil {
			return err
		}
		t.emitWork(ref.ID, g, nil)
	}
	if err := t.SaveGeneration(ref.ID, g); err != nil {
		return err
	}
	return t.SaveOrderHead(m, h)
}

// firstInQueue returns the first generation in the queue of m's ordering key, or a zero Ref if the queue is empty.
func (t *Tx) firstInQueue(m *record.Message, h *record.OrderHead, left *record.Generation) (record.Ref, error) {
	if h.First {
		return query.FirstInQueue(t.State, m, record.OrderKey(m, left))
	}
	return query.FirstInQueue(t.State, m, record.OrderPrefix(m))
}
