package shard

import (
	"cmp"

	"github.com/sealane/sealane/policy"
)

// Under a retry preset, an ordered message's lifetime starts when it becomes the head. Otherwise two bad heads, each
// retried for two days, would expire everything behind them unsent.

// HasDeadline is false for a generation without expire_at whose lifetime has not started.
func (g *Generation) HasDeadline() bool { return !g.LifetimeFromHead || g.Deadline != policy.MaxTime }

func (g *Generation) suspendLifetime() {
	g.Deadline, g.DeadlineByLifetime = cmp.Or(g.ExpireAt, policy.MaxTime), g.ExpireAt == 0
}

// resetLifetime moves the deadline of a generation that has become the head, or has stepped back.
func (t *tx) resetLifetime(id MessageID, g *Generation) error {
	if !g.LifetimeFromHead {
		return nil
	}
	d, err := t.pinned(g)
	if err != nil {
		return err
	}
	if err := t.disarmDeadline(id, g); err != nil {
		return err
	}
	if g.OrderHead {
		g.Deadline, g.DeadlineByLifetime = policy.GenerationDeadline(t.now, g.DeliverAt, g.ExpireAt, d.Retry.Lifetime)
	} else {
		g.suspendLifetime()
	}
	t.emit(Effect{Kind: EffectDeadline, Ref: Ref{id, g.Number}, Lane: g.Lane, Due: g.Deadline})
	return t.armDeadline(id, g)
}
