package query

import (
	"cmp"
	"time"

	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
)

// TrimPlan is what retention allows in one partition.
type TrimPlan struct {
	command.TrimEntries
	Readers stream.Readers
	Rule    stream.Retention
	Maxlen  uint64
	Due     bool        // TrimEntries would remove something
	Wake    policy.Time // when time alone makes something due
	Oldest  string      // the key of a subscription that still needs the entry after Through
	Floor   uint64      // every subscription has passed the entries through this offset

	MaxAge      time.Duration
	TrimSettled bool // a publish may trim by itself
	Aged        bool // entries go for their age, so the plan depends on the clock
	Delayed     bool // Rule would remove more, but a subscription was added or deleted within RetentionGrace
	Spared      bool // entries stay beyond the built-in age or after a restore, until they are settled

	TooLong bool // the partition has more entries than are asked for
}

// Holder returns the key of the subscription that keeps the partition from being trimmed further, if any.
func (plan *TrimPlan) Holder() string {
	if plan.Spared || plan.TooLong && plan.Rule != stream.KeepNewest {
		return plan.Oldest
	}
	return ""
}

// needs is what the subscriptions of a partition still need of it.
type needs struct {
	Readers    stream.Readers
	Floor      uint64 // the lowest of their positions
	Running    uint64 // the same without the push subscriptions that are stopped
	slowest    string // the key of a subscription at Floor; empty if all are at the head
	eventStore string // the key of an event_store subscription, if there is one
	pending    bool   // a group may have unsettled messages
	// CapFrom is the earliest time from which the retention_maxlen of one of them applies; see graceEnd.
	CapFrom policy.Time
	// departedSince is when the first of the deleted groups that still count was deleted, or MaxTime.
	departedSince policy.Time
}

// NeedsOf sums up the cursors of a partition.
func NeedsOf(p *record.Partition, r record.Reader) (needs, error) {
	n := needs{Floor: p.Head, Running: p.Head, CapFrom: policy.MaxTime, departedSince: policy.MaxTime}
	var last record.Part
	err := p.ScanCursors(r, func(c *record.Cursor) (bool, error) {
		last = c.Part
		n.Readers.Add(c.Type, c.Maxlen)
		if at := c.Position(p); at < n.Floor {
			n.Floor = at
			n.slowest = c.Key
		}
		if !c.Stopped {
			n.Running = min(n.Running, c.Position(p))
		}
		if c.Maxlen > 0 {
			n.CapFrom = min(n.CapFrom, graceEnd(c))
		}
		if c.Type == stream.EventStore {
			n.eventStore = c.Key
		}
		if c.Type != stream.Group || n.pending {
			return true, nil
		}
		l, _, err := record.GetLane(r, c.Lane)
		n.pending = l.Counts.Pending() > 0
		return true, err
	})
	if all := &n.Readers; err == nil && all.Longest > 0 && all.Groups == 1 && all.Pushes+all.EventStores == 0 {
		all.DefaultCap, err = hasDefaultCap(r, last)
	}
	return n, err
}

// ByLength returns the offset, up to most, through which retention_maxlen removes entries, and the key of a
// subscription that still needs the next one.
func (n *needs) ByLength(
	r record.Reader, p *record.Partition, s *stream.Stream, most uint64,
) (through uint64, holder string, err error) {
	rule, maxlen := n.Readers.Retention(s)
	most = max(min(most, p.Back(p.Head, maxlen)), p.Trimmed)
	switch rule {
	case stream.KeepNewest:
		return most, n.slowest, nil
	case stream.KeepUnsettled:
		return n.Settled(r, p, most)
	}
	return p.Trimmed, cmp.Or(n.eventStore, n.slowest), nil
}

// Settled returns the offset, up to most, through which every subscription has settled the entries, and the key of a
// subscription that still needs the next entry.
func (n *needs) Settled(r record.Reader, p *record.Partition, most uint64) (through uint64, holder string, err error) {
	plan := TrimPlan{Through: max(min(most, n.Floor), p.Trimmed), Oldest: n.slowest}
	if n.pending && plan.Through > p.Trimmed {
		err = plan.keepUnsettled(r, p, n.departedSince)
	}
	return p.Back(plan.Through, 0), plan.Oldest, err // a trim that ended in a gap would be due for ever
}

// keepUnsettled stops the plan before the first entry of which a group has a pending message, or had one when it was
// deleted at or after a time.
func (plan *TrimPlan) keepUnsettled(r record.Reader, p *record.Partition, deletedSince policy.Time) error {
	lanes, err := PartitionLanes(r, p.Part)
	if err != nil {
		return err
	}
	for i := range lanes {
		open, err := FirstOpenRow(r, lanes[i:i+1], p.Trimmed)
		if err != nil {
			return err
		}
		if open.Offset > 0 && open.Offset <= plan.Through {
			plan.Through = open.Offset - 1
			plan.Oldest = lanes[i].Destination
		}
	}
	if plan.Through == p.Trimmed {
		return nil
	}
	return scanStoredEntryMessages(r, p.Part, p.Trimmed+1, plan.Through, func(m *record.Message) (bool, error) {
		if !stream.IsSubscription(m.Destination) {
			return true, nil // a push subscription is done with an entry once its lane has it
		}
		g, err := GetGeneration(r, record.Ref{ID: m.ID, Generation: m.Current})
		if err != nil || g == nil {
			return true, err
		}
		if g.State.Terminal() {
			if ended, err := endedByDeletion(r, m, g, deletedSince); err != nil || !ended {
				return true, err
			}
		}
		plan.Through = m.Source.Entry.Offset - 1
		plan.Oldest = m.Destination
		return false, nil
	})
}

// PlanByAge extends a plan over the entries that are older than retention_max_age, up to most. If the plan removes
// nothing, it wakes when the oldest entry reaches that age.
func PlanByAge(
	plan *TrimPlan, r record.Reader, p *record.Partition, s *stream.Stream, n *needs, now policy.Time, most uint64,
) error {
	if plan.MaxAge == 0 || plan.Through == p.Head {
		return nil
	}
	window := *p
	window.Trimmed = plan.Through
	window.Head = most
	aged, err := window.OlderThan(r, plan.MaxAge, now)
	if err != nil {
		return err
	}
	if aged > plan.Through && s.HasDefaultAge(p.Namespace) {
		if aged, err = plan.spareUnsettled(r, p, s, *n, now, aged); err != nil {
			return err
		}
	}
	if aged > plan.Through {
		plan.Through = aged
		plan.Aged = true
		plan.OvertakeAll = aged > n.Floor
	}
	if plan.Through == p.Trimmed && !plan.Spared {
		next, err := p.Entry(r, p.Forward(p.Trimmed, 1))
		if err != nil {
			return err
		}
		plan.Wake = min(plan.Wake, record.EntryTime(p, next).Add(plan.MaxAge))
	}
	return nil
}
