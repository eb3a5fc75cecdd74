package shardtest

import (
	"cmp"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/lane"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// The model checks which deadlines a hold may move, and how far at most. TestRandomHolds checks the amount.

// noteHolds marks the pending generations whose lanes are held. It runs after each command, with r nil, and with
// the state at the end of each entry.
func (m *Model) noteHolds(r record.Reader) error {
	for _, msg := range m.messages {
		g := msg.current()
		if msg.removed || g.state.Terminal() {
			continue
		}
		g.byDefault = g.byDefault || g.pinned.HasDefaultLifetime()
		g.held = g.held || m.paused[msg.lane]
		if r == nil || g.held {
			continue
		}
		l, _, err := query.LaneByName(r, msg.lane.namespace, msg.lane.destination, msg.lane.slot)
		if err != nil {
			return err
		}
		g.held = l.Gate == lane.GatePaused || m.newest(msg.lane.namespace, msg.lane.destination).SwitchedOff
	}
	return nil
}

// latestDeadline returns the furthest time to which holds can have moved a generation's deadline by now.
func (m *Model) latestDeadline(g *modelGeneration) policy.Time {
	if !g.held || !g.byDefault || !m.version.Has(rules.HeldLifetimes) {
		return g.deadline
	}
	whole := max(m.clock, g.deliverAt).Add(policy.DefaultRetry().Lifetime)
	return max(min(whole, cmp.Or(g.expireAt, policy.MaxTime)), g.deadline)
}
