package control

import (
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/record"
)

// A recover sends a destination what it missed during an outage: the messages that failed, wait for a retry or are
// UNCERTAIN. Enabling the lanes and then replaying the dead letters would not do that well. The waiting messages would
// go out before the earlier ones that failed, and each at its own retry time instead of at a rate that the receiver can
// take. So a recover has two phases. The first puts everything that it will send into a queue and holds back the
// messages that wait (recover_select.go, recover_queue.go). The second opens the lanes and sends the queue from its
// front, at the operation's rate (recover_send.go, recover_order.go). Traffic continues throughout, so each message is
// judged by its state when its turn comes, not by its state when it was queued. Events that need a new
// message are added between the phases (recover_events.go).

// recovery is one page of a recover.
type recovery struct {
	*Tx
	p         *Page
	key       []byte              // of the operation's record
	latest    *record.Destination // the destination's newest version; nil if the shard has none
	duplicate bool                // the recover may send what the receiver may already have
}

func (t *Tx) newRecovery(p *Page) (*recovery, error) {
	d, err := t.Newest(p.Namespace, p.Selection.Destination)
	if err != nil {
		return nil, err
	}
	policyAllows := d != nil && d.Uncertainty.OnUncertain == policy.UncertainRetry && d.Uncertainty.AcceptDuplicates
	return &recovery{
		Tx:        t,
		p:         p,
		key:       record.OperationKey(p.Namespace, p.OperationID),
		latest:    d,
		duplicate: p.AllowDuplicate || policyAllows,
	}, nil
}

// recoverStep executes one page of a recover.
func (t *Tx) recoverStep(p *Page) error {
	r, err := t.newRecovery(p)
	if err != nil {
		return err
	}
	op := p.op
	if !op.Selected {
		op.Selected, err = r.selectPage()
		if err != nil {
			return err
		}
		if op.Selected {
			op.Cursor = nil
			if err := r.openLanes(); err != nil {
				return err
			}
		}
	}
	if op.Selected && r.walks() {
		err = r.walkPage()
	}
	if err == nil && op.Selected && !r.walks() {
		err = r.sendPage()
	}
	if err != nil {
		return err
	}
	op.Total = op.Matched + op.Queued
	if r.walks() {
		op.Total = 0 // nobody knows how many events are to come
	}
	op.Estimated = !op.Selected || r.walks()
	op.Done = !op.Estimated && op.Queued == 0
	return r.updateMark()
}

// walks reports whether the recover has streams left to go through.
func (r *recovery) walks() bool { return r.p.WalksStreams() && !r.p.op.Walk.Done }

// openLanes lets the destination's lanes send again, except those that an operator has paused or closed.
func (r *recovery) openLanes() error {
	lanes, err := r.LanesOf(r.p.Namespace, r.p.Selection.Destination)
	if err != nil {
		return err
	}
	for _, l := range lanes {
		if l.Disabled() {
			r.p.op.Recovered.Enabled++
		}
		if l.PausedByOperator() {
			r.p.op.Recovered.Paused++
		}
		if r.p.DryRun {
			continue
		}
		if err := r.CountLaneHolds(l); err != nil {
			return err
		}
		r.EnableLane(l)
		r.ResetCircuits(l)
	}
	return nil
}

// stillMissed loads a generation with its message. It returns nil if the generation was removed or replaced, or was
// delivered or cancelled since the recover began.
func (r *recovery) stillMissed(ref record.Ref) (*record.Message, *record.Generation, error) {
	m, err := r.Message(ref.ID)
	if err != nil || m == nil || m.Current != ref.Generation {
		return nil, nil, err
	}
	g, err := r.Current(m)
	if err != nil {
		return nil, nil, err
	}
	deliveredOrCancelled := g.State.Terminal() && !record.IsFailure(g.State)
	if deliveredOrCancelled && g.TerminalIndex >= r.p.op.FirstIndex {
		return nil, nil, nil
	}
	return m, g, nil
}

// undoRecover releases one page of the messages that a cancelled recover holds back, and reports whether none is left.
func (t *Tx) undoRecover(p *Page) (done bool, err error) {
	r, err := t.newRecovery(p)
	if err != nil {
		return false, err
	}
	if !p.op.Selected {
		p.op.Selected = true
		p.op.Cursor = nil
	}
	items, err := scanReplayQueue(t.State, r.key, p.op.Cursor, p.room)
	if err != nil {
		return false, err
	}
	for _, it := range items {
		if err := r.dequeue(it); err != nil {
			return false, err
		}
	}
	p.queued = len(items)
	p.op.Waiting = ""
	p.op.Done = p.op.Queued == 0
	return p.op.Done, r.updateMark()
}

// updateMark keeps a record under the name of the destination until the recover is done, so that a Relay and a Restore
// can find the recover.
func (r *recovery) updateMark() error {
	p := r.p
	key := record.RecoverKey(p.Namespace, p.Selection.Destination)
	if p.DryRun {
		return nil
	}
	if !p.op.Done {
		e := record.NewRecord(64)
		e.Text(p.Namespace)
		e.Text(p.Selection.Destination)
		e.Text(p.OperationID)
		return r.State.Set(key, e.B)
	}
	mark, err := record.GetRecord(r.State, key, record.DecodeRecoverMark)
	if err != nil || mark == nil || mark.Operation != p.OperationID {
		return err
	}
	return r.State.Delete(key)
}
