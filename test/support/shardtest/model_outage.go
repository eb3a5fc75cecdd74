package shardtest

import (
	"cmp"
	"slices"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// The model's checks of the retry preset, and of sending with the credentials of a newer version.

type modelTarget struct {
	lane modelLane
	key  string
}

// checkBlame checks that a lane-level refusal uses a message's retry budget only if the delivery of another message has
// shown that the receiver is up.
func (m *Model) checkBlame(msg *modelMessage, g *modelGeneration, c *command.RecordOutcome, effect policy.SideEffect) {
	a, target := g.attempt(c.Attempt), modelTarget{msg.lane, g.pinned.TargetKey}
	a.settledIndex = m.entry.Index
	if effect == policy.Published {
		m.published[target] = max(m.published[target], a.index)
	}
	if !m.storedAttempt(c.ID, c.Generation, c.Attempt).FailedAlone {
		return
	}
	g.charge(a, policy.MessageRetriable)
	previous := g.attempt(c.Attempt - 1)
	ambiguous := slices.Contains([]string{"HTTP_401", "HTTP_404"}, c.Outcome.Evidence.ErrorClass)
	if !ambiguous || g.pinned.Retry.Preset == policy.PresetNone || previous == nil ||
		m.published[target] < previous.settledIndex {
		m.fail("%s-%d attempt %d was charged for what may be the receiver's fault (38)", c.ID, g.number, c.Attempt)
	}
}

// storedAttempt returns an attempt as it is after the entry, or an empty one if it is gone.
func (m *Model) storedAttempt(id record.MessageID, generation, number uint32) *record.Attempt {
	v, err := query.GetMessage(m.state, id, false)
	if err != nil {
		m.fail("reading %s: %v", id, err)
	}
	for i := 0; v != nil && i < len(v.Generations); i++ {
		for _, a := range v.Generations[i].Attempts {
			if v.Generations[i].Generation.Number == generation && a.Number == number {
				return a
			}
		}
	}
	return &record.Attempt{}
}

// checkExtra reports whether an admission is an extra attempt, and checks that its generation may have one.
func (m *Model) checkExtra(c *command.Admit, g *modelGeneration) bool {
	extra := m.storedAttempt(c.ID, c.Generation, c.Attempt).Extra
	permitted := m.paced(g) && c.Attempt > 1 && g.pinned.Retry.MaxAttempts == policy.StandardRetry().MaxAttempts
	if extra != "" && !permitted {
		m.fail("%s-%d attempt %d is an extra one (%s), against its policy", c.ID, g.number, c.Attempt, extra)
	}
	return extra != ""
}

// credentials checks that an admission uses the credentials of a newer version only if that version has the same
// target.
func (m *Model) credentials(c *command.Admit, g *modelGeneration) {
	fits := func(d *record.Destination) bool {
		return d.Version == c.CredentialsVersion && d.Version > g.pinned.Version && d.TargetKey == g.pinned.TargetKey
	}
	if c.CredentialsVersion != 0 && !slices.ContainsFunc(m.destinations[g.pinned.Namespace+"/"+g.pinned.Name], fits) {
		m.fail("%s-%d of version %d was admitted with the credentials of %d", c.ID, g.number, g.pinned.Version,
			c.CredentialsVersion)
	}
}

// laneEvent allows messages to become due early after a LaneWake, if they were refused because of their credentials or
// have the retry preset.
func (m *Model) laneEvent(c *command.LaneEvent) {
	for _, id := range m.order {
		g := m.messages[id].current()
		if c.Event != command.LaneWake || g.last == nil {
			continue
		}
		if (policy.Failure{Class: g.last.LastErrorClass}).CredentialsMayHelp() || m.paced(g) {
			g.touched = true
		}
	}
}

func (m *Model) paced(g *modelGeneration) bool {
	return m.version.Has(rules.RefusalsOnSchedule) && g.pinned.Retry.Preset != policy.PresetNone
}

// startLifetimes updates the deadlines of generations whose lifetime starts only when they become the head of their
// ordering key.
func (m *Model) startLifetimes() {
	for _, id := range m.order {
		msg := m.messages[id]
		g := msg.current()
		if msg.removed || !g.fromHead || g.state.Terminal() {
			continue
		}
		head := g.holdsKey() || !slices.ContainsFunc(m.sameKey(msg), func(o *modelGeneration) bool {
			return o.holdsKey() || o.before(g)
		})
		switch limit := cmp.Or(g.expireAt, policy.MaxTime); {
		case !head:
			g.deadline = limit
		case !g.isHead:
			g.deadline = min(limit, max(m.clock, g.deliverAt).Add(g.pinned.Retry.Lifetime))
		}
		g.isHead = head
	}
}
