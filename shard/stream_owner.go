package shard

import (
	"time"

	"github.com/sealane/sealane/internal/stream"
)

// own claims an event_store subscription, or stores its owner's position.
func (t *tx) own(c *Own) (Result, error) {
	h, p, err := t.subscribed(c.Part, stream.EventStore)
	if h == nil {
		return Result{Rejected: c.NotFound()}, err
	}
	d, _, err := definition[stream.Subscription](t, c.Part)
	if err != nil {
		return Result{}, err
	}
	cursor := h.cursor
	if rej := p.CheckOffset("entry_ids", c.Offset); rej != nil {
		return Result{Rejected: rej}, nil
	}
	rej := cursor.CheckOwner(c.Token)
	if rej != nil && c.Claim {
		rej = t.claim(cursor, c)
		h.announce = true
	}
	if rej != nil {
		return Result{Rejected: rej}, nil
	}
	cursor.Offset = max(cursor.Offset, c.Offset)
	switch {
	case c.Release:
		cursor.OwnedUntil = 0 // the token stays valid until the next claim, so the call can be repeated
	case c.Claim || cursor.OwnedUntil != 0: // a renewal that the release overtook must not lock the next owner out
		cursor.OwnedUntil = t.now.Add(d.Timeout)
	}
	return Result{Stream: NewStreamResult(KindOwn, cursor.fence, nil)}, nil
}

func (t *tx) claim(cursor *Cursor, c *Own) *Rejection {
	switch {
	case c.Partition > 0 && c.Fence <= cursor.fence:
		return ErrAlreadyOwned.with("consumer", "was overtaken by a later claim")
	case c.Partition > 0:
		cursor.fence = c.Fence
	case t.now < cursor.OwnedUntil && (c.Consumer == "" || c.Consumer != cursor.Owner):
		return ErrAlreadyOwned.with("consumer", "%q has it, and its lease ends in %s unless it is renewed",
			cursor.Owner, cursor.OwnedUntil.Sub(t.now).Round(time.Millisecond))
	default:
		cursor.fence++
	}
	hash := c.Token.hash()
	cursor.Owner, cursor.ownerHash = cut(c.Consumer), string(hash[:])
	return nil
}

// CheckOwner refuses a token that is not the present owner's.
func (c *Cursor) CheckOwner(token Token) *Rejection {
	if hash := token.hash(); c.ownerHash != string(hash[:]) {
		return ErrNotOwner.with("owner_token", "is out of date: another consumer took over, or the subscription was moved; read without it to claim it again")
	}
	return nil
}

func (c *Cursor) disown() { c.Owner, c.ownerHash, c.OwnedUntil = "", "", 0 }
