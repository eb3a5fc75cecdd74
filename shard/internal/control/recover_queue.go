package control

import (
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/internal/streams"
	"github.com/sealane/sealane/shard/record"
)

// A recover uses the keys of a replay's queue, with a part before each message's original place. Messages with an
// ordering key come first (streams.RecoverQueuePart), because new messages of their keys wait behind them. A waiting
// message is held back by moving its due time streams.RecoverWait ahead. A pause of the lane would also stop new
// traffic, and a hold without a time would never end if the operation were lost. The queue entry keeps the former time
// and reason, so that a message which the recover does not send gets them back.

// The parts of the queue for messages without an ordering key, in the order in which they are sent.
const (
	partPlain    byte = 1
	partInFlight byte = 2 // last, because their outcomes must be waited for
)

// queueKey returns where a generation is in the queue, or else where it belongs.
func (r *recovery) queueKey(m *record.Message, g *record.Generation) (key []byte, queued bool, err error) {
	place, err := r.originalPlace(m)
	if err != nil {
		return nil, false, err
	}
	// The generation may be in either part, since it may have changed. The part where it belongs now is tried last.
	parts := []string{string(partInFlight), string(partPlain)}
	if g.Ordered {
		parts = []string{streams.RecoverQueuePart(record.OrderHashOf(m))}
	} else if !g.State.Terminal() && g.OpenInFlight > 0 {
		parts[0], parts[1] = parts[1], parts[0]
	}
	for _, part := range parts {
		key = record.ReplayQueueKey(r.key, part+place, m.ID.Local(), g.Number)
		_, queued, err = r.State.Get(key)
		if queued || err != nil {
			break
		}
	}
	return key, queued, err
}

// enqueue writes a generation's queue entry, and holds the generation back if it has work planned.
func (r *recovery) enqueue(key []byte, id record.MessageID, g *record.Generation) error {
	e := record.Encoder{B: record.IDTail(nil, id)}
	e.Time(g.NextAt)
	e.Text(g.NextReason)
	if err := r.State.Set(key, e.B); err != nil {
		return err
	}
	if r.p.DryRun || g.Work == record.WorkNone {
		return nil
	}
	if err := r.Schedule(id, g, g.Work, r.Now.Add(streams.RecoverWait), record.NextAwaitsRecover); err != nil {
		return err
	}
	return r.SaveGeneration(id, g)
}

// dequeue removes an entry. A generation that is still held back gets its former time again.
func (r *recovery) dequeue(it indexItem) error {
	g, err := r.Generation(it.ref)
	if err != nil {
		return err
	}
	if g != nil && g.NextReason == record.NextAwaitsRecover && !r.p.DryRun {
		if err := r.release(it, g); err != nil {
			return err
		}
	}
	r.p.op.Queued--
	r.p.op.Cursor = it.key // spares the store a walk over deleted keys
	return r.State.Delete(it.key)
}

// release schedules a held generation for the time that its queue entry has kept.
func (r *recovery) release(it indexItem, g *record.Generation) error {
	v, _, err := r.State.Get(it.key)
	if err != nil {
		return err
	}
	const idTailLen = 11
	d := record.Decoder{B: v[min(idTailLen, len(v)):], What: "entry of a recover"}
	at := d.Time()
	why := d.Text()
	if err := d.Finish(); err != nil {
		return err
	}
	if reset := &r.Meta.Reset; r.p.op.FirstIndex <= reset.Index {
		at = reset.Rewind(at, reset.To)
	}
	if why == record.NextAwaitsRecover { // another recover had held it
		at, why = r.Now, policy.ReasonOperator.String()
	}
	if err := r.Schedule(it.ref.ID, g, g.Work, at, why); err != nil {
		return err
	}
	return r.SaveGeneration(it.ref.ID, g)
}
