package shardtest

import (
	"cmp"
	"encoding/binary"
	"slices"
	"time"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/lane"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

type refMessage struct {
	shares      bool // a push subscription made it, and it uses the entry's payload instead of a copy
	id          record.MessageID
	group       *refCursor
	entry       record.StreamEntry
	repeated    bool
	generations []*refGeneration // the message's generations that have not been removed, oldest first
}

type refGeneration struct {
	*refMessage
	number                   uint32
	serial                   int
	pinned                   *record.Destination
	deliverAt, due, deadline policy.Time // due is MaxTime while no lease is planned
	leases                   []*refLease
	used                     uint32 // retry budget used by nacks and ended leases
	run                      uint64 // the circuit's run of failures in which the generation last failed; 0: none
	sharedEnds               int
	hasFailed                bool
	permanent, replay        bool
	discarded                bool
	end                      record.GenerationState
}

type refLease struct {
	token             record.Token
	since, until      policy.Time
	term              uint64
	consumer          string
	trial, solitary   bool
	listed, outlasted bool
	effect            policy.SideEffect // the lease's outcome; 0 while the lease is open
}

func (g *refGeneration) has(effect policy.SideEffect) bool {
	return slices.ContainsFunc(g.leases, func(l *refLease) bool { return l.effect == effect })
}

func (g *refGeneration) leased() bool         { return g.has(0) }
func (g *refGeneration) last() *refLease      { return g.leases[len(g.leases)-1] }
func (v *refMessage) current() *refGeneration { return v.generations[len(v.generations)-1] }

func (m *StreamModel) generation(ref record.Ref) *refGeneration {
	for _, g := range cmp.Or(m.messages[ref.ID], &refMessage{}).generations {
		if g.number == ref.Generation {
			return g
		}
	}
	return nil
}

func (m *StreamModel) newMessage(c *refCursor, e record.StreamEntry, repeats uint64) *refMessage {
	serial := [10]byte{0xff, 0xff}
	binary.BigEndian.PutUint64(serial[2:], m.made)
	m.made++
	ms := int64(m.now) / 1_000_000
	if c.Type == stream.Group && m.version.Has(rules.LeaseRecords) {
		serial = c.nextRow(ms)
	}
	id := record.NewMessageID(Incarnation, ShardNumber, ms, serial)
	m.messages[id] = &refMessage{id: id, group: c, entry: e, repeated: e.Offset <= repeats}
	return m.messages[id]
}

// nextRow returns the last ten bytes of the ID of a consumer group's next message. They hold the group's lane, the
// number of the read within this millisecond, and the message's number within the read.
func (c *refCursor) nextRow(ms int64) (tail [10]byte) {
	if c.rows%256 == 0 {
		c.reads++
		if ms != c.readAt {
			c.readAt = ms
			c.reads = 0
		}
	}
	tail[0] = 0xfe
	tail[9] = byte(c.rows)
	binary.BigEndian.PutUint32(tail[1:], uint32(c.lane))
	binary.BigEndian.PutUint32(tail[5:], c.reads)
	c.rows++
	return tail
}

func (m *StreamModel) begin(v *refMessage, number uint32, d *record.Destination, at policy.Time) *refGeneration {
	m.serial++
	c := v.group
	g := &refGeneration{
		refMessage: v,
		number:     number,
		serial:     m.serial,
		pinned:     d,
		deliverAt:  at,
		due:        policy.MaxTime,
		deadline:   policy.MaxTime,
	}
	v.generations = append(v.generations, g)
	c.pending = append(c.pending, g)
	slices.SortStableFunc(c.pending, func(a, b *refGeneration) int { return cmp.Compare(a.deliverAt, b.deliverAt) })
	if head := c.heads[v.entry.OrderingKey]; head != nil {
		if len(head.leases) > 0 || head.deliverAt <= at {
			m.Seen["behind a head"]++
			return g
		}
		head.due = policy.MaxTime
		head.deadline = policy.MaxTime
	}
	m.makeHead(g)
	return g
}

// makeHead makes a generation the head of its ordering key, so that it can be leased, and starts its lifetime.
func (m *StreamModel) makeHead(g *refGeneration) {
	if key := g.entry.OrderingKey; key != "" {
		g.group.heads[key] = g
	}
	m.renew(g)
	g.due = g.deliverAt
	g.deadline = max(m.now, g.deliverAt).Add(g.pinned.Retry.Lifetime)
}

func (m *StreamModel) finish(g *refGeneration, state record.GenerationState) {
	c, key := g.group, g.entry.OrderingKey
	if state == record.StateDeadLettered && c.Discard && len(g.generations) == 1 {
		state = record.StateCancelled
		g.discarded = true
		g.replay = false
		c.totals.Discarded++
		m.Seen["discarded"]++
	} else if state == record.StateDeadLettered {
		c.totals.DeadLettered++
	} else if state == record.StateExpired && m.version.Has(rules.GroupStatus) {
		c.totals.Expired++
	}
	m.Seen[state.String()]++
	g.end = state
	g.due = policy.MaxTime
	c.pending = slices.DeleteFunc(c.pending, func(o *refGeneration) bool { return o == g })
	if c.heads[key] == g {
		delete(c.heads, key)
		if i := slices.IndexFunc(c.pending, func(o *refGeneration) bool { return o.entry.OrderingKey == key }); i >= 0 {
			m.makeHead(c.pending[i])
		} else if m.version.Has(rules.UnreadEntriesExpire) {
			c.keyReleased = m.now
			c.releasedKey = key
		}
	}
}

func (m *StreamModel) startLifetimes(c *refCursor) {
	if m.version.Has(rules.UnreadEntriesExpire) {
		c.readable = m.now
	}
}

func (m *StreamModel) circuitEvent(c *refCursor, ev lane.CircuitEvent) {
	next, _ := c.circuit.On(ev, m.newest[c.Key].Circuit, m.now, 0)
	m.setCircuit(c, next)
}

func (m *StreamModel) share(c *refCursor) uint32 {
	d := m.newest[c.Key]
	share := d.Limits.MaxInFlight / d.Spread
	if c.Partition < d.Limits.MaxInFlight%d.Spread {
		share++
	}
	return share
}

func (m *StreamModel) leaseCapacity(c *refCursor) uint32 {
	share := m.share(c)
	if c.circuit.InTrials() && !c.paused {
		trial, _ := c.circuit.TrialRoom(m.now)
		return min(trial, share-min(share, c.open))
	}
	circuit, _ := c.circuit.On(lane.EventReadyToTry, m.newest[c.Key].Circuit, m.now, 0)
	if limit := circuit.InFlightLimit(share); !c.paused && limit > c.open {
		return limit - c.open
	}
	return 0
}

func (m *StreamModel) full(c *refCursor) bool {
	return uint64(len(c.pending)) >= m.newest[c.Key].Limits.MaxPending
}

func (m *StreamModel) lease(cmd *command.Lease, res *command.Result, r record.Reader) *record.Rejection {
	c := m.live(cmd.Part, stream.Group)
	if c == nil {
		return record.ErrSubscriptionNotFound
	}
	l, _, err := query.LaneByName(r, c.Namespace, c.Key, c.Partition)
	c.lane = l.ID
	c.rows = 0
	if c.readable == 0 {
		m.startLifetimes(c)
	}
	m.ok(err)
	got, err := command.DecodeLeases(res.Stream.Leases, cmd.Token)
	var want []*refGeneration
	if cmd.Recall {
		want = m.recall(c, cmd, got)
	} else if n := min(m.leaseCapacity(c), cmd.Count); n > 0 {
		want = m.take(c, cmd, int(n))
	}
	agree(m, "leases", len(got), len(want))
	if !m.ok(err) {
		return nil
	}
	for i, g := range want {
		l := &got[i]
		agree(m, "leased offset", l.Entry.Offset, g.entry.Offset)
		agree(m, "leased generation", l.Receipt.Ref, record.Ref{ID: g.id, Generation: g.number})
		agree(m, "attempt", int(l.Receipt.Attempt), len(g.leases))
		agree(m, "content", sameEntry(&l.Entry, &g.entry), true)
		agree(m, "end of the lease", l.Deadline, g.last().until)
		agree(m, "redelivered", l.Redelivered, g.number > 1 || g.hasFailed || g.repeated)
	}
	return nil
}

// recall checks a Lease that repeats an earlier read's token, and so must return that read's open leases again, in any
// order. The shard may leave out a lease only if it ends later than a new lease would, and more than ten seconds from
// now.
func (m *StreamModel) recall(c *refCursor, cmd *command.Lease, got []command.Leased) (out []*refGeneration) {
	mine := func(g *refGeneration) bool {
		return g != nil && g.group == c && g.leased() && g.last().token == cmd.Token
	}
	until := m.now.Add(m.newest[c.Key].Timeout)
	for _, l := range got {
		if g := m.generation(l.Receipt.Ref); mine(g) && !slices.Contains(out, g) {
			m.moveLease(g.last(), m.newest[c.Key].Timeout)
			out = append(out, g)
			m.Seen["recalled"]++
		}
	}
	for _, g := range c.pending {
		if mine(g) && g.last().until <= max(until, m.now.Add(10*time.Second)) {
			agree(m, "recalled", slices.Contains(out, g), true)
		}
	}
	return out
}
