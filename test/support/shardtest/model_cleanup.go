package shardtest

import (
	"maps"
	"slices"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// The model's checks of what cleanup may remove, and of what it must remove.

func (m *Model) dropPayloads(c *command.DropPayloads, r command.Result) {
	if r.Rejected != nil || c.Max == 0 {
		return
	}
	before := min(c.Before, m.clock-1)
	m.payloadsMayGo[c.Lane] = max(m.payloadsMayGo[c.Lane], before)
	if r.More == nil {
		m.payloadsGone[c.Lane] = max(m.payloadsGone[c.Lane], before)
	}
}

// payload checks that a message has lost its payload only if it was delivered long enough ago and waits for no export,
// and that every such message has lost its payload once DropPayloads has finished.
func (m *Model) payload(msg *modelMessage, v *query.MessageView) {
	g := v.Generations[len(v.Generations)-1].Generation
	unneeded := g.State == record.StateDelivered &&
		!slices.ContainsFunc(v.Generations, func(gv query.GenerationView) bool {
			return gv.Export != nil && gv.Export.State.Held()
		})
	removed := v.Message.PayloadRemovedAt != 0
	if removed && (!unneeded || g.TerminalAt > m.payloadsMayGo[g.Lane]) {
		m.fail("%s-%d is %s and lost its payload", msg.submit.ID, g.Number, g.State)
	}
	if !removed && unneeded && g.TerminalAt <= m.payloadsGone[g.Lane] {
		m.fail("%s-%d still has its payload", msg.submit.ID, g.Number)
	}
	if v.Message.PayloadHash != msg.submit.PayloadHash || v.Message.PayloadBytes != uint64(len(msg.submit.Payload)) {
		m.fail("%s no longer has the hash and size of its payload", msg.submit.ID)
	}
}

func (m *Model) isOld(namespace, name string, version uint64) bool {
	newest := m.newest(namespace, name)
	return newest != nil && version+policy.KeptVersions <= newest.Version && m.version.Has(rules.DefinitionCleanup)
}

// kept calls fn for each generation of a destination that has not been removed.
func (m *Model) kept(namespace, name string, fn func(*modelMessage, *modelGeneration)) {
	for _, id := range m.order {
		msg := m.messages[id]
		for _, g := range msg.gens {
			if !msg.removed && !g.removed && msg.lane.namespace == namespace && msg.lane.destination == name {
				fn(msg, g)
			}
		}
	}
}

func (m *Model) removeVersions(c *command.RemoveVersions) {
	name := c.Namespace + "/" + c.Name
	goes := func(d *record.Destination) bool {
		return slices.Contains(c.Versions, d.Version) && m.isOld(c.Namespace, c.Name, d.Version)
	}
	m.kept(c.Namespace, c.Name, func(msg *modelMessage, g *modelGeneration) {
		credentials := g.pinned
		for _, d := range m.destinations[name] {
			if d.Version > g.pinned.Version && d.TargetKey == g.pinned.TargetKey && !d.Deleted {
				credentials = d
			}
		}
		if goes(g.pinned) || goes(credentials) {
			m.fail("%s-%d needs versions %d and %d, and %v were removed", msg.submit.ID, g.number, g.pinned.Version,
				credentials.Version, c.Versions)
		}
	})
	for _, d := range m.destinations[name] {
		if _, there, err := record.GetDestination(m.state, d.Namespace, d.Name, d.Version); err != nil ||
			there == goes(d) {
			m.fail("version %d of %s is there=%v after the removal of %v: %v", d.Version, name, there, c.Versions, err)
		}
	}
	m.destinations[name] = slices.DeleteFunc(slices.Clone(m.destinations[name]), goes)
}

// erase checks an EraseDefinitions that names one destination. If the destination is erased, the model forgets it too,
// so that later commands reveal any state that the name's next owner inherits.
func (m *Model) erase(c *command.EraseDefinitions, r command.Result) {
	e := c.Definitions[0]
	d := m.newest(e.Namespace, e.Name)
	needed := d != nil && (!d.Deleted || d.Version != e.Version)
	m.kept(e.Namespace, e.Name, func(*modelMessage, *modelGeneration) { needed = true })
	exports, _, err := query.LaneByName(m.state, e.Namespace, e.Name, record.ExportSlot(ShardNumber))
	needed = needed || exports.Counts.Pending()+exports.Counts.OpenAttempts > 0
	if erased := r.Removed > 0; err != nil || erased && needed || !erased && !needed && d != nil {
		m.fail("%s is needed=%v and was erased=%v: %v", e.Name, needed, erased, err)
	}
	if needed {
		return
	}
	its := func(l modelLane, _ bool) bool { return l.namespace == e.Namespace && l.destination == e.Name }
	delete(m.destinations, e.Namespace+"/"+e.Name)
	maps.DeleteFunc(m.paused, its)
	maps.DeleteFunc(m.closed, its)
	maps.DeleteFunc(m.published, func(t modelTarget, _ uint64) bool { return its(t.lane, true) })
	maps.DeleteFunc(m.keys, func(k modelKey, _ record.MessageID) bool {
		return k.namespace == e.Namespace && k.destination == e.Name
	})
}

// settlePauses follows the deletion of a destination, whose last version is given. An empty lane loses its pause, and
// the messages that were switched off stay stopped.
func (m *Model) settlePauses(last *record.Destination) {
	if !m.version.Has(rules.DeletionSettlesPauses) {
		return
	}
	pending := map[modelLane]bool{}
	m.kept(last.Namespace, last.Name, func(msg *modelMessage, g *modelGeneration) {
		if !g.state.Terminal() {
			pending[msg.lane] = true
			m.paused[msg.lane] = m.paused[msg.lane] || last.SwitchedOff && !m.closed[msg.lane]
		}
	})
	maps.DeleteFunc(m.paused, func(l modelLane, _ bool) bool {
		return l.namespace == last.Namespace && l.destination == last.Name && !pending[l]
	})
}
