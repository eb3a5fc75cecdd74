package control

import (
	"fmt"

	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/internal/message"
	"github.com/sealane/sealane/shard/internal/txn"
	"github.com/sealane/sealane/shard/record"
)

// A delivered message may lose its payload long before retention removes the message, so it stays in the terminal
// index, and a scan from the start would examine it again and again. That index lists a lane's delivered generations by
// time, and new ones come last. So one position in the lane's record says how far payloads have been removed, and no
// leader examines a message twice.

// DropPayloads removes the payloads of a lane's messages that were delivered at or before c.Before. It sets Result.More
// if it stopped before the last of those messages.
func (t *Tx) DropPayloads(c *command.DropPayloads) (r command.Result, err error) {
	l, rej, err := t.RequestedLane(c.Lane)
	if l == nil {
		return command.Result{Rejected: rej}, err
	}
	before := min(c.Before, t.Now.Add(-1)) // another message may still be delivered at this very time
	w := t.newTrimmer(&command.Trim{
		Lane:   l.ID,
		State:  record.StateDelivered,
		Before: before,
		Max:    c.Max,
		After:  []byte(l.PayloadsThrough),
	})
	w.skipRows = true // a row has no payload of its own
	page, err := w.next(w.most)
	if err != nil {
		return command.Result{}, err
	}
	keys := make([][]byte, len(page.Refs))
	for i, ref := range page.Refs {
		keys[i] = record.MessageKey(nil, ref.ID.Local())
	}
	if err := t.State.Fetch(keys); err != nil {
		return command.Result{}, err
	}
	for i, ref := range page.Refs {
		if i > 0 && t.Rewritten > txn.EntryBudget {
			g, err := t.Generation(page.Refs[i-1])
			if err != nil {
				return command.Result{}, err
			}
			if g == nil {
				return command.Result{}, fmt.Errorf("%w: a delivered generation of lane %d is missing",
					record.ErrCorrupt, l.ID)
			}
			l.PayloadsThrough = message.DeliveredPlace(page.Refs[i-1].ID, g)
			r.More = []byte(l.PayloadsThrough)
			return r, nil
		}
		dropped, err := t.DropPayload(ref)
		if err != nil {
			return command.Result{}, err
		}
		if dropped {
			r.Removed++
		}
	}
	if len(page.Refs) > 0 {
		l.PayloadsThrough = string(page.Last)
	}
	if len(page.Refs) == w.most {
		r.More = page.Last
	}
	return r, nil
}
