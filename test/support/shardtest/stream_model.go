package shardtest

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/lane"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
)

// StreamModel predicts the results and the state that the log entries of a StreamTraffic lead to. It keeps plain lists
// where the shard has indexes and counters. It shares only two pieces of code with the shard, the circuit breaker and
// the filter, which have their own tests.
type StreamModel struct {
	// Seen counts what happened, so that a test can show that its histories reach every case.
	Seen map[string]int

	now        policy.Time
	index      uint64
	term       uint64
	version    rules.Version
	held       policy.Time
	serial     int
	newest     map[string]*record.Destination
	partitions map[record.Part]*refPartition
	cursors    map[record.Part]*refCursor
	messages   map[record.MessageID]*refMessage
	made       uint64
	pushed     uint64 // how many messages are pending in the lane that push subscriptions send to
	err        error
}

type refPartition struct {
	stream.Stream
	entries                   []record.StreamEntry // all entries ever published, including trimmed ones
	trimmedAt                 []policy.Time
	keys                      map[[2]string]refKey
	trimmed, dropped, relayed uint64
	revision                  uint64
	deleted                   bool
	cursors                   []*refCursor
	span                      *refSpan     // the latest period in which subscriptions were deleted
	fullAt                    [2]uint64    // log index and revision at which a publish last found the partition full
	endpoints                 []*refCursor // the local endpoints to which a publish relays at once
}

type refKey struct {
	offset uint64
	until  policy.Time
}

// refFilter is a filter that held for the entries through an offset.
type refFilter struct {
	through uint64
	stream.Filter
}

// takes reports whether an entry passes both the filter at its append and the present one.
func (c *refCursor) takes(e record.StreamEntry) bool {
	for _, f := range c.earlier {
		if c.sought < e.Offset && e.Offset <= f.through {
			return f.Matches(e.Labels) && c.Filter.Matches(e.Labels)
		}
	}
	return c.Filter.Matches(e.Labels)
}

type refCursor struct {
	record.Part
	stream.Subscription
	of              *refPartition
	offset, repeats uint64
	seeks           uint32
	deleted         bool
	earlier         []refFilter // the filters since the last seek, oldest first
	sought          uint64      // the head at its last seek, through which entries need only pass the present filter
	refGrace

	pending []*refGeneration // the unfinished generations, sorted by deliver_at and then by age
	heads   map[string]*refGeneration
	open    uint32
	paused  bool
	closed  bool
	circuit lane.CircuitState
	changed policy.Time
	totals  record.GroupTotals
	refFailures

	// No unread entry's lifetime starts before readable, nor before keyReleased if its ordering key is releasedKey.
	readable, keyReleased policy.Time
	releasedKey           string

	lane        record.LaneID
	readAt      int64 // the millisecond of the latest read, within which reads are numbered for message IDs
	reads, rows uint32
	life        time.Duration // the shortest payload retention that the subscription has ever had

	owner      *command.Own
	ownedUntil policy.Time
	fence      uint64

	following         bool
	mark, highestMark uint64
	markSeeks         uint32
}

// NewStreamModel returns the model of an empty shard.
func NewStreamModel() *StreamModel {
	return &StreamModel{
		Seen: map[string]int{}, newest: map[string]*record.Destination{}, partitions: map[record.Part]*refPartition{},
		cursors: map[record.Part]*refCursor{}, messages: map[record.MessageID]*refMessage{},
	}
}

// Step applies a log entry to the model, and returns the first difference between the model and the shard.
func (m *StreamModel) Step(e *command.Entry, results []command.Result, r record.Reader) error {
	m.now = max(m.now, e.Stamp)
	m.index = e.Index
	m.term = e.Owner.Term
	for i, c := range e.Commands {
		res := results[i]
		res.Stream = cmp.Or(res.Stream, &command.StreamResult{})
		none := &record.Rejection{Reason: "accepted"}
		want := cmp.Or(m.command(c, &res, r), none).Reason
		m.Seen[string(want)]++
		agree(m, "result", cmp.Or(res.Rejected, none).Reason, want)
		if m.err != nil {
			return fmt.Errorf("command %d: %w", i, m.err)
		}
	}
	return m.compare(r)
}

// agree records a difference between the shard's value got and the model's value want, unless an earlier error is
// recorded.
func agree[T comparable](m *StreamModel, what string, got, want T) {
	if got != want && m.err == nil {
		m.err = fmt.Errorf("%s: the shard has %+v, the model %+v", what, got, want)
	}
}

// ok records err if it is the first error, and reports whether there has been no error so far.
func (m *StreamModel) ok(err error) bool {
	m.err = cmp.Or(m.err, err)
	return m.err == nil
}

func (m *StreamModel) command(c command.Command, res *command.Result, r record.Reader) *record.Rejection {
	switch c := c.(type) {
	case *command.RaiseVersion:
		m.version = max(m.version, rules.Version(c.To))
	case *command.InstallDestination:
		m.install(&c.Destination)
	case *command.Publish:
		return m.publish(c, res)
	case *command.Lease:
		return m.lease(c, res, r)
	case *command.Settle:
		return m.settle(c, res)
	case *command.Own:
		return m.own(c, res)
	case *command.Relay:
		return m.relay(c, res)
	case *command.SaveRelay:
		return m.saveRelay(c)
	case *command.TrimEntries:
		return m.trimEntries(c, res)
	case *command.HoldEntries:
		m.held = max(m.held, m.now.Add(c.For))
	case *command.NoteConsumers:
		if m.live(c.Part, stream.Group) == nil {
			return record.ErrSubscriptionNotFound
		}
	case *command.Expire:
		return m.expire(c, res)
	case *command.Cancel:
		return m.cancelOrReschedule(c.ID, nil, res)
	case *command.Reschedule:
		return m.cancelOrReschedule(c.ID, c, res)
	case *command.ControlStep:
		m.control(c, res, r)
	case *command.Trim:
		m.followTrim(r)
	default:
		return res.Rejected // commands about exports are checked by Model, so accept the shard's result
	}
	return nil
}

func (m *StreamModel) live(name record.Part, kind stream.Type) *refCursor {
	if c := m.cursors[name]; c != nil && !c.deleted && !c.of.deleted && c.Type == kind {
		return c
	}
	return nil
}

func (m *StreamModel) install(d *record.Destination) {
	m.newest[d.Name] = d
	if !stream.IsKey(d.Name) {
		return
	}
	s, err := stream.Decode[stream.Stream](m.newest[stream.Of(d.Name)].Target)
	m.ok(err)
	for n := range s.Shards {
		name := Part(d.Name, uint32(n))
		p := cmp.Or(m.partitions[name.Stream()], &refPartition{keys: map[[2]string]refKey{}})
		m.partitions[name.Stream()] = p
		p.endpoints = nil
		p.revision++
		if stream.IsStream(d.Name) {
			p.Stream = *s
			p.deleted = d.Deleted
			continue
		}
		sub, err := stream.Decode[stream.Subscription](d.Target)
		m.ok(err)
		c := m.cursors[name]
		if c == nil {
			c = &refCursor{
				Part:   name,
				of:     p,
				offset: p.before(sub.Start.At),
				heads:  map[string]*refGeneration{},
				life:   time.Duration(policy.MaxTime),
			}
			m.startLifetimes(c)
			m.cursors[name] = c
			p.cursors = append(p.cursors, c)
		} else if m.version.Has(rules.Spans) {
			c.earlier = append(c.earlier, refFilter{p.head(), c.Filter})
		}
		m.noteGrace(c, d)
		c.life = min(c.life, *cmp.Or(sub.PayloadRetention, &d.Retention))
		c.Subscription = *sub
		c.deleted = d.Deleted
		if d.Circuit.FailureThreshold == 0 {
			c.circuit = lane.CircuitState{}
			c.changed = m.now
		}
	}
}

func (p *refPartition) head() uint64 { return uint64(len(p.entries)) }

func (p *refPartition) before(at policy.Time) uint64 {
	n := p.trimmed
	for n < p.head() && p.entries[n].At < at {
		n++
	}
	return n
}

func (p *refPartition) bytes() (n uint64) {
	for i := p.trimmed; i < p.head(); i++ {
		n += p.entries[i].PayloadBytes
	}
	return n
}

func sameEntry(a, b *record.StreamEntry) bool {
	return bytes.Equal(a.Payload, b.Payload) && a.EventType == b.EventType && a.Origin == b.Origin &&
		a.OrderingKey == b.OrderingKey && slices.Equal(a.Attributes, b.Attributes)
}

func (m *StreamModel) publish(c *command.Publish, res *command.Result) *record.Rejection {
	p, e := m.partitions[c.Part], c.Entry
	if p == nil || p.deleted {
		return record.ErrStreamNotFound
	}
	key := [2]string{e.OrderingKey, e.IdempotencyKey}
	first := p.keys[key]
	repeat := e.IdempotencyKey != "" && m.now <= first.until
	switch {
	case repeat && !sameEntry(&e, &p.entries[first.offset-1]):
		return record.ErrIdempotencyConflict
	case repeat:
		m.Seen[fmt.Sprint("repeat, trimmed ", first.offset <= p.trimmed)]++
	case c.SubmitBy != 0 && c.SubmitBy < m.now:
		return record.ErrSubmitByPassed
	case !m.fitsMaxBytes(p, e.PayloadBytes):
		return record.ErrStreamFull
	default:
		e.Offset = p.head() + 1
		e.At = m.now
		p.entries = append(p.entries, e)
		p.keys[key] = refKey{e.Offset, m.now.Add(max(m.newest[c.Key].IdempotencyWindow, c.KeepKey))}
		m.fanOut(p, e)
	}
	agree(m, "offset", res.Stream.Offset, p.keys[key].offset)
	agree(m, "deduplicated", res.Deduplicated, repeat)
	return nil
}
