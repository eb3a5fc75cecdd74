package query

import (
	"slices"
	"time"

	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/record"
)

// For a while after a subscription is added or deleted, retention keeps what it would have kept before. Subscriptions
// are created or replaced one after another, and a trim between two such steps could remove entries that the last step
// still needs. A deleted subscription therefore still counts, at its last position. An added one can make retention
// remove more only by bringing the first retention_maxlen, so that limit waits.

const (
	// RetentionGrace is how long retention waits after a subscription is added or deleted.
	RetentionGrace = time.Minute
	// departureSpan is the time within which deletions share a record, which bounds the records of a partition.
	departureSpan = 10 * time.Second
)

// NoteDeparture lets a cursor that is being deleted count for retention a little longer.
func NoteDeparture(p *record.Partition, c *record.Cursor, now policy.Time) {
	ForgetDeparted(p, now)
	if n := len(p.Departed); n == 0 || now.Sub(p.Departed[n-1].Since) >= departureSpan {
		p.Departed = append(p.Departed, record.Departure{Since: now, Floor: p.Head})
	}
	last := &p.Departed[len(p.Departed)-1]
	last.Until = now.Add(RetentionGrace)
	last.Floor = min(last.Floor, c.Position(p))
	last.Readers.Add(c.Type, c.Maxlen)
}

// ForgetDeparted drops the deleted subscriptions whose grace has ended.
func ForgetDeparted(p *record.Partition, now policy.Time) {
	p.Departed = slices.DeleteFunc(p.Departed, func(d record.Departure) bool {
		return d.Until <= now
	})
}

// graceEnd is when the retention_maxlen of the cursor's subscription may begin to remove entries.
func graceEnd(c *record.Cursor) policy.Time {
	if c.Added == 0 {
		return 0
	}
	return c.Added.Add(RetentionGrace)
}

// WithDeparted returns n with the deleted subscriptions that still count, and when the first of them stops counting.
func (n needs) WithDeparted(p *record.Partition, now policy.Time) (needs, policy.Time) {
	until := policy.MaxTime
	for _, d := range p.Departed {
		if d.Until <= now {
			continue
		}
		until = min(until, d.Until)
		n.Readers.Merge(d.Readers)
		if d.Floor < n.Floor {
			n.Floor = d.Floor
			n.slowest = ""
		}
		if d.Readers.Groups > 0 {
			n.pending = true
			n.departedSince = min(n.departedSince, d.Since)
		}
	}
	return n, until
}

// ApplyGrace shortens a plan by what a recent change of the subscriptions still keeps, and wakes it when that may end.
func ApplyGrace(
	plan *TrimPlan, r record.Reader, p *record.Partition, s *stream.Stream, n *needs, now policy.Time,
) (err error) {
	through, until := plan.Through, policy.MaxTime
	before, ends := n.WithDeparted(p, now)
	switch {
	case through == p.Trimmed:
	case s.Maxlen == nil && n.CapFrom > now:
		through = p.Trimmed
		until = n.CapFrom
	case ends < policy.MaxTime:
		through, _, err = before.ByLength(r, p, s, through)
		until = ends
	}
	if through < plan.Through {
		plan.Through = through
		plan.Wake = min(plan.Wake, until)
		plan.Delayed = true
	}
	return err
}

// endedByDeletion reports whether a group's message was unsettled when its subscription was deleted, at or after a
// time.
func endedByDeletion(r record.Reader, m *record.Message, g *record.Generation, since policy.Time) (bool, error) {
	if g.State == record.StateDelivered || g.TerminalAt < since {
		return false, nil
	}
	c, err := record.GetCursor(r, record.Part{Namespace: m.Namespace, Key: m.Destination, Partition: m.Slot})
	return c == nil, err
}

// keptRecheck is how often a partition is planned again while the pause of its namespace keeps entries.
const keptRecheck = time.Hour

// ApplyPause shortens a plan to the entries that every subscription has settled, if the partition's namespace has a
// Pause with Keeps set, which protects unsettled entries from retention, or if it is before spareUntil.
func ApplyPause(plan *TrimPlan, r record.Reader, p *record.Partition, n *needs, now, spareUntil policy.Time) error {
	if plan.Through == p.Trimmed {
		return nil
	}
	pause, err := record.GetPause(r, p.Namespace)
	if err != nil || !pause.Keeps && now >= spareUntil {
		return err
	}
	settled, holder, err := n.Settled(r, p, plan.Through)
	if err != nil || settled >= plan.Through {
		return err
	}
	plan.Through = settled
	plan.Overtake = ""
	plan.OvertakeAll = false
	plan.Aged = plan.Aged && settled > p.Trimmed
	plan.Wake = min(plan.Wake, now.Add(keptRecheck))
	if now < spareUntil {
		plan.Spared = true
		plan.Oldest = holder
		plan.Wake = min(plan.Wake, spareUntil)
	}
	return nil
}
