package shardtest

import (
	"cmp"
	"slices"
	"time"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
)

// refGrace records when a subscription was added and deleted, if that happened at an apply version at which retention
// grants a grace period after such changes.
type refGrace struct {
	added       policy.Time
	span        *refSpan // the period in which the subscription was deleted; nil until then
	left        uint64   // the subscription's position at its deletion
	undelivered bool     // it had undelivered messages at its deletion, which the model does not follow
}

// refSpan groups the deletions of subscriptions that happen within ten seconds of the first. The deleted subscriptions
// count for retention until a minute after the last deletion.
type refSpan struct{ first, last policy.Time }

// noteGrace updates a cursor's refGrace. It must be called before the definition d changes the cursor.
func (m *StreamModel) noteGrace(c *refCursor, d *record.Destination) {
	switch p := c.of; {
	case !m.version.Has(rules.GuardedChanges):
	case c.Type == "":
		c.added = m.now
	case d.Deleted && !c.deleted:
		if p.span == nil || m.now.Sub(p.span.first) >= 10*time.Second {
			p.span = &refSpan{first: m.now}
		}
		p.span.last = m.now
		c.span = p.span
		c.left = c.offset
	}
	for _, v := range m.messages {
		if d.Deleted && v.group == c && c.Type == stream.Group && v.current().end != record.StateDelivered {
			c.undelivered = true
		}
	}
}

func (m *StreamModel) inGrace(c *refCursor) bool {
	return c.span != nil && m.now < c.span.last.Add(time.Minute)
}

// unpredictable reports whether the model cannot predict a partition's retention, because messages of a deleted group
// may or may not still hold entries.
func (m *StreamModel) unpredictable(p *refPartition) bool {
	return slices.ContainsFunc(p.cursors, func(c *refCursor) bool {
		return c.deleted && len(c.pending) > 0 || c.undelivered && slices.ContainsFunc(p.cursors, m.inGrace)
	})
}

// refReaders summarises the subscriptions of a partition for retention.
type refReaders struct {
	types         map[stream.Type]int
	floor, maxlen uint64 // the last offset that all subscriptions have settled, and their largest Maxlen
	capped        bool   // a subscription that is more than a minute old has a Maxlen
}

func (m *StreamModel) readers(p *refPartition, departed bool) refReaders {
	r := refReaders{types: map[stream.Type]int{}, floor: p.head()}
	for _, c := range p.cursors {
		at := c.offset
		if c.deleted {
			at = c.left
			if !departed || !m.inGrace(c) {
				continue
			}
		}
		r.types[c.Type]++
		r.floor = min(r.floor, at)
		r.maxlen = max(r.maxlen, c.Maxlen)
		r.capped = r.capped || c.Maxlen > 0 && (c.added == 0 || m.now >= c.added.Add(time.Minute))
		for _, g := range c.pending {
			if g.entry.Offset > p.trimmed {
				r.floor = min(r.floor, g.entry.Offset-1)
			}
		}
	}
	return r
}

func (r refReaders) byLength(p *refPartition) (uint64, string) {
	switch maxlen := *cmp.Or(p.Maxlen, &r.maxlen); {
	case maxlen == 0:
		return 0, "no cap"
	case r.types[stream.EventStore] > 0:
		return 0, "event store"
	case r.types[stream.Push] > 0 || r.types[stream.Group] > 1:
		return min(r.floor, p.head()-min(p.head(), maxlen)), "slowest"
	default:
		return p.head() - min(p.head(), maxlen), "newest"
	}
}

func (m *StreamModel) backupHolds(p *refPartition) bool {
	return m.now < m.held && m.readers(p, false).types[stream.Push] > 0
}

// trimmable is the offset through which retention may remove entries, and the rule that says so.
func (m *StreamModel) trimmable(p *refPartition) (uint64, string) {
	if m.backupHolds(p) {
		return 0, "backup"
	}
	present := m.readers(p, false)
	through, rule := present.byLength(p)
	if before, _ := m.readers(p, true).byLength(p); through > p.trimmed && p.Maxlen == nil && !present.capped {
		through, rule = 0, "new cap"
	} else if through > max(before, p.trimmed) {
		through, rule = before, "departed"
	}
	if aged := p.before(m.now.Add(1 - p.MaxAge)); p.MaxAge > 0 && aged > max(through, p.trimmed) {
		return aged, "age"
	}
	return through, rule
}

func (m *StreamModel) trimEntries(c *command.TrimEntries, res *command.Result) *record.Rejection {
	p := m.partitions[c.Part]
	if c.Revision != p.revision {
		return record.ErrStale
	}
	agree(m, "dropped", res.Stream.Dropped, m.trim(p, c.Through))
	return nil
}

// trim removes the entries up to and including an offset, and returns how many of them some subscription had not yet
// read.
func (m *StreamModel) trim(p *refPartition, through uint64) (dropped uint64) {
	for ; p.trimmed < through; p.trimmed++ {
		e, unread := &p.entries[p.trimmed], false
		for _, c := range p.cursors {
			if m.live(c.Part, c.Type) == nil || c.offset >= e.Offset {
				continue
			}
			c.offset = e.Offset
			if c.takes(*e) || !m.version.Has(rules.StreamRetention) {
				unread = true
				m.Seen["dropped unread"]++
				m.Seen["overtaken "+string(c.Type)]++
			} else {
				m.Seen["dropped, not selected"]++
			}
		}
		p.trimmedAt = append(p.trimmedAt, m.now)
		if unread {
			dropped++
		}
	}
	p.dropped += dropped
	return dropped
}

// fitsMaxBytes reports whether a payload fits the partition's max_bytes. It removes settled entries first if that is
// necessary and allowed.
func (m *StreamModel) fitsMaxBytes(p *refPartition, size uint64) bool {
	over := int64(p.bytes()+size) - int64(p.MaxBytes)
	if p.MaxBytes == 0 || over <= 0 {
		return true
	}
	// Once a publish has been refused, the partition stays full for the rest of the log entry.
	at := [2]uint64{m.index, p.revision}
	if !p.TrimSettled || p.fullAt == at || m.backupHolds(p) || !m.trimSettled(p, over) {
		p.fullAt = at
		return false
	}
	return true
}

func (m *StreamModel) trimSettled(p *refPartition, over int64) bool {
	through, floor := p.trimmed, m.readers(p, true).floor
	for ; through < floor && over > -int64(p.MaxBytes/64); through++ {
		over -= int64(p.entries[through].PayloadBytes)
	}
	if over > 0 {
		m.Seen["too little settled"]++
		return false
	}
	m.Seen["trimmed settled"]++
	agree(m, "unread among the settled", m.trim(p, through), 0)
	return true
}
