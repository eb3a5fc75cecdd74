package shardtest

import (
	"slices"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// cancelOrReschedule models the Reschedule c, or a Cancel if c is nil.
func (m *StreamModel) cancelOrReschedule(id record.MessageID, c *command.Reschedule, res *command.Result) *record.Rejection {
	v := m.messages[id]
	if v == nil {
		return record.ErrMessageNotFound
	} else if v.group.closed {
		return res.Rejected
	}
	switch g := v.current(); {
	case g.end != 0:
		return record.ErrAlreadyTerminal
	case g.leased() || g.has(policy.Unknown):
		return record.ErrTooLate
	case c == nil:
		m.finish(g, record.StateCancelled)
	default:
		m.finish(g, record.StateSuperseded)
		m.begin(v, g.number+1, g.pinned, max(c.DeliverAt, m.now)).replay = g.replay
	}
	return nil
}

func (m *StreamModel) control(c *command.ControlStep, res *command.Result, r record.Reader) {
	if c.DryRun && c.Action != record.ActionSeek || res.Deduplicated || res.Rejected != nil {
		return
	}
	for _, id := range c.Selection.Messages {
		if v := m.messages[id]; v != nil && !v.group.closed {
			m.controlMessage(c, v.current(), res)
		}
	}
	for name, cursor := range m.cursors {
		if key := c.Selection.Destination; name.Key != key && name.Stream().Key != key {
			continue
		}
		switch c.Action {
		case record.ActionPauseLane, record.ActionResumeLane:
			cursor.paused = c.Action == record.ActionPauseLane
		case record.ActionSeek:
			cursor.of.endpoints = nil
			cursor.of.revision++
			if !c.DryRun {
				m.seek(cursor, c.SeekTo)
			}
		case record.ActionRepin:
			for _, g := range cursor.pending {
				if d := m.newest[name.Key]; !g.leased() && !g.has(policy.Unknown) && g.used < d.Retry.MaxAttempts {
					g.pinned = d
					m.Seen["repinned"]++
				}
			}
		case record.ActionCloseLane:
			cursor.closed = true
			if l, _, err := query.LaneByName(r, name.Namespace, name.Key, name.Partition); m.ok(err) &&
				res.Operation.Done {
				agree(m, "pending after a deletion", l.Counts.Pending(), 0)
				m.Seen["ended by a deletion"] += len(cursor.pending)
				cursor.pending = nil
			}
		}
	}
}

func (m *StreamModel) seek(c *refCursor, text string) {
	to, _ := stream.ParseStart(text)
	offset := c.of.before(to.At)
	if to.Entry.Offset > 0 {
		offset = to.Entry.Offset - 1
		if to.Entry.Partition != c.Partition {
			return
		}
	}
	if m.live(c.Part, c.Type) != nil && c.of.trimmed <= offset && offset <= c.of.head() {
		c.repeats = max(c.repeats, c.offset)
		c.offset = offset
		c.sought = c.of.head()
		c.earlier = nil
		c.seeks = c.seeks + 1
		m.startLifetimes(c)
		c.owner = nil
		c.ownedUntil = 0
		c.following = false
		m.Seen["seek"]++
		m.dropUnread(c, to.At == policy.MaxTime)
	}
}

func (m *StreamModel) unread(g *refGeneration) bool {
	return g.number == 1 && len(g.leases) == 0 && m.version.Has(rules.UnleasedIsUnread)
}

// dropUnread cancels the messages that were never leased, if a seek skips their entries or will read those entries
// again.
func (m *StreamModel) dropUnread(c *refCursor, all bool) {
	for _, g := range slices.Backward(slices.Clone(c.pending)) {
		switch {
		case !m.unread(g):
		case all || g.entry.Offset > c.offset && c.Filter.Matches(g.entry.Labels):
			m.finish(g, record.StateCancelled)
			m.Seen["dropped by a seek"]++
		default:
			m.Seen["kept by a seek"]++
		}
	}
}

// renew gives a message that was never leased the newest policies.
func (m *StreamModel) renew(g *refGeneration) {
	if d := m.newest[g.group.Key]; m.unread(g) && g.pinned != d {
		g.pinned = d
		m.Seen["renewed"]++
	}
}

func (m *StreamModel) controlMessage(c *command.ControlStep, g *refGeneration, res *command.Result) {
	switch c.Action {
	case record.ActionReplay:
		if why := res.Operation.Refusals; len(why) > 0 && why[0].Reason == record.ErrPayloadRemoved.Reason {
			m.payloadRemoved(g.refMessage)
		} else if g.end != 0 && (g.end != record.StateCancelled || g.replay) && !g.group.deleted && !m.full(g.group) {
			m.begin(g.refMessage, g.number+1, g.pinned, m.now).replay = true
			m.Seen["replayed"]++
		}
	case record.ActionPurge:
		if res.Operation.Applied > 0 {
			m.remove(g.refMessage, func(*refGeneration) bool { return true })
			m.Seen["purged"]++
		}
	case record.ActionResolve:
		for _, l := range g.leases {
			if l.effect == policy.Unknown {
				m.resolve(g, l, c.Verdict)
				if c.Verdict != command.ResolveNotPublished && m.version.Has(rules.MessageVerdicts) {
					break
				}
			}
		}
	}
}

func (m *StreamModel) resolve(g *refGeneration, l *refLease, v command.ResolveVerdict) {
	m.Seen["resolved"]++
	switch {
	case v == command.ResolvePublished:
		m.learn(g, l, policy.Published)
	case v == command.ResolveNotPublished:
		m.learn(g, l, policy.NotPublished)
	case g.end != 0 || g.leased():
	case v == command.ResolveDeadLetter:
		m.finish(g, record.StateDeadLettered)
	case m.now < g.deadline && g.used < g.pinned.Retry.MaxAttempts:
		g.due = m.now
	}
}

// followTrim learns from the state what a Trim removed, so the Trim must be the last command of its entry.
func (m *StreamModel) followTrim(r record.Reader) {
	for _, v := range m.messages {
		if len(v.generations) > 0 && !v.group.closed {
			m.remove(v, func(g *refGeneration) bool {
				have, err := query.GetGeneration(r, record.Ref{ID: v.id, Generation: g.number})
				return m.ok(err) && have == nil
			})
		}
	}
}

// remove deletes the generations for which gone reports true. It keeps pending and leased generations regardless, so
// that the comparison fails if the shard has removed one.
func (m *StreamModel) remove(v *refMessage, gone func(*refGeneration) bool) {
	v.generations = slices.DeleteFunc(v.generations, func(g *refGeneration) bool {
		return g.end != 0 && !g.leased() && gone(g)
	})
	if len(v.generations) == 0 {
		delete(m.messages, v.id)
	}
}
