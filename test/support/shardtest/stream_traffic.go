package shardtest

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// StreamTraffic generates the log entries that publishers, consumers, a leader and operators would cause around one
// stream name.
type StreamTraffic struct {
	// Wild adds commands that StreamModel does not predict: operations by filter, erasures, and commands that no node
	// proposes for a consumer group.
	Wild bool
	// Highest is the apply version that a history reaches.
	Highest rules.Version

	base     *Traffic // supplies the random numbers and the clock, and counts operations
	term     uint64
	r        record.Reader
	stream   string
	spread   uint32
	uses     map[string]uint32
	newest   map[string]record.Destination
	types    map[string]stream.Type
	live     []string // the keys of the subscriptions that are defined and not deleted
	closing  []*command.ControlStep
	erasing  []*command.ControlStep
	receipts []command.Settle
	leases   []command.Lease
	earlier  []command.Command // earlier commands that may arrive late, or again
	err      error

	// The model does not follow a deleted group's messages, so it cannot predict what a publish may trim while they
	// exist. A stream therefore either trims settled entries or loses a group, but never both.
	trimsSettled, lostGroup bool
}

// NewStreamTraffic starts a history for an empty shard.
func NewStreamTraffic(src Source) *StreamTraffic {
	return &StreamTraffic{
		base: NewTraffic(src), term: 1, uses: map[string]uint32{}, newest: map[string]record.Destination{},
		types: map[string]stream.Type{}, Highest: rules.Newest,
	}
}

func anyOf[T any](t *StreamTraffic, values ...T) T { return values[t.base.pick(len(values))] }

// recent picks a random item of a list, with a bias towards the end.
func recent[T any](t *StreamTraffic, list []T) T {
	return anyOf(t, list[max(len(list)-anyOf(t, 2, 4, 8, 100), 0):]...)
}

func (t *StreamTraffic) check(err error) { t.err = cmp.Or(t.err, err) }

// Next makes the log entry after the shard's last one, and moves the shard's index and clock.
func (t *StreamTraffic) Next(s *Shard) (*command.Entry, error) {
	s.Index++
	s.Advance(anyOf(t, 0, 0, 0, 500*time.Millisecond, 500*time.Millisecond, time.Second))
	if t.base.oneIn(40) {
		s.Advance(anyOf(t, query.RetentionGrace/2, query.RetentionGrace))
	}
	if t.base.oneIn(25) {
		s.Owner.Term++
	}
	t.r = s.State
	t.base.now = s.Now
	t.term = s.Owner.Term
	e := &command.Entry{Index: s.Index, Stamp: s.Now, Owner: s.Owner}
	if t.stream == "" {
		e.Commands = t.setUp()
		return e, nil
	}
	if t.base.oneIn(20) {
		e.Commands = just(&command.RaiseVersion{To: uint32(t.Highest)})
	}
	for range 1 + t.base.pick(8) {
		e.Commands = append(e.Commands, t.command()...)
	}
	if t.base.oneIn(3) {
		e.Commands = append(e.Commands, t.lastCommand()...)
	}
	return e, t.err
}

// Learn hands the results of a log entry to the consumers and operators.
func (t *StreamTraffic) Learn(e *command.Entry, results []command.Result) {
	for i, res := range results {
		if c, ok := e.Commands[i].(*command.Lease); ok && res.Stream != nil {
			leased, err := command.DecodeLeases(res.Stream.Leases, c.Token)
			t.check(err)
			for _, l := range leased {
				t.receipts = append(t.receipts, command.Settle{
					Namespace:    c.Namespace,
					Subscription: c.Key,
					Receipt:      l.Receipt,
				})
			}
		}
		if op := res.Operation; op != nil && len(t.closing) > 0 && op.ID == t.closing[0].OperationID {
			t.closing[0].Step = op.Steps + 1
			if op.Done {
				t.closing = t.closing[1:]
			}
		}
		t.erasing = slices.DeleteFunc(t.erasing, func(c *command.ControlStep) bool {
			if res.Operation == nil || res.Operation.ID != c.OperationID {
				return false
			}
			c.Step = res.Operation.Steps + 1
			return res.Operation.Done
		})
	}
}

func just(c command.Command) []command.Command { return []command.Command{c} }

func (t *StreamTraffic) command() []command.Command {
	switch n := t.base.pick(100); {
	case n < 17:
		return just(t.publish())
	case n < 45:
		return t.read()
	case n < 63:
		return t.settle()
	case n < 75:
		return t.expire()
	case n < 80:
		return t.trimEntries()
	case n < 85 && len(t.earlier) > 0:
		return just(recent(t, t.earlier))
	case n < 88:
		return t.define()
	case n < 94 && t.Wild:
		return t.wild()
	}
	return t.operate()
}

func (t *StreamTraffic) part(key string) record.Part {
	return Part(key, uint32(t.base.pick(int(t.spread))))
}

func (t *StreamTraffic) remember(c command.Command) command.Command {
	t.earlier = append(t.earlier, c)
	return c
}

func (t *StreamTraffic) publish() command.Command {
	c := Publish(t.part(t.stream), anyOf(t, "", "one", "two", "three", strings.Repeat("x", 513)))
	e := &c.Entry
	e.OrderingKey = anyOf(t, "", "", "a", "a", "b")
	e.IdempotencyKey = anyOf(t, "", "", "k1", "k2")
	e.EventType = anyOf(t, "order.paid", "order.sent", "user")
	e.Origin = anyOf(t, "", "shop")
	e.Attributes = anyOf(t, nil, []stream.Attribute{{Name: "region", Value: "eu"}})
	c.SubmitBy = anyOf(t, 0, t.base.now)
	c.KeepKey = anyOf(t, 0, 20*time.Second)
	return t.remember(c)
}

// read generates one action of a reader of a random subscription, which may be of any type.
func (t *StreamTraffic) read() []command.Command {
	if len(t.live) == 0 {
		return t.define()
	}
	name := t.part(anyOf(t, t.live...))
	switch kind := t.types[name.Key]; {
	case t.base.oneIn(30):
		return just(t.remember(&command.NoteConsumers{Part: name, Consumers: []uint64{uint64(t.base.pick(4))}}))
	case kind == stream.Push:
		return t.relay(name)
	case kind == stream.EventStore:
		return just(t.remember(&command.Own{
			Part:     name,
			Token:    record.Token{byte(t.base.pick(3))},
			Claim:    t.base.oneIn(2),
			Consumer: anyOf(t, "", "ada", "bob"),
			Fence:    uint64(t.base.pick(8)),
			Offset:   uint64(t.base.pick(12)),
			Release:  t.base.oneIn(5),
		}))
	case len(t.leases) > 0 && t.base.oneIn(8):
		c := recent(t, t.leases)
		c.Recall = true
		return just(&c)
	}
	n := len(t.leases)
	c := command.Lease{
		Part:      name,
		Consumer:  anyOf(t, "", "ada"),
		Count:     anyOf[uint32](t, 1, 2, 10),
		Token:     record.Token{byte(n), byte(n >> 8)},
		MaxBytes:  anyOf[uint32](t, 0, 1<<20, 1<<20),
		HeldSince: anyOf(t, 0, 0, 0, policy.MaxTime),
	}
	t.leases = append(t.leases, c)
	return just(&c)
}

func (t *StreamTraffic) settle() []command.Command {
	if len(t.receipts) == 0 {
		return nil
	}
	c := recent(t, t.receipts)
	c.Verdict = anyOf(t, command.VerdictAck, command.VerdictAck, command.VerdictNack, command.VerdictNack, command.VerdictNack,
		command.VerdictPermanent, command.VerdictRelease, command.VerdictExtend)
	c.Extension = anyOf(t, 0, time.Second, 12*time.Second)
	c.Delay = anyOf(t, 0, 2*time.Second)
	c.HasDelay = t.base.oneIn(8)
	switch t.base.pick(40) {
	case 0:
		c.Receipt.Token[11]++
	case 1:
		c.Receipt.Attempt = uint32(t.base.pick(4))
	case 2:
		c.Receipt.Generation++
	case 3:
		c.Subscription = anyOf(t, t.receipts...).Subscription
	case 4:
		c.Namespace = "other"
	}
	return just(&c)
}

func (t *StreamTraffic) expire() (out []command.Command) {
	items, err := query.ScanDeadlines(t.r, t.base.now.Add(anyOf(t, 0, time.Second)), 4)
	t.check(err)
	for _, it := range items {
		out = append(out, &command.Expire{ID: it.Ref.ID, Generation: it.Ref.Generation})
	}
	return out
}

func (t *StreamTraffic) trimEntries() (out []command.Command) {
	t.check(query.ScanPartitions(t.r, func(p *record.Partition) (bool, error) {
		plan, err := query.PlanTrim(t.r, p, t.base.now, anyOf[uint64](t, 1, 100))
		if plan.Due {
			out = append(out, t.remember(&plan.TrimEntries))
		}
		return true, err
	}))
	return out
}

func (t *StreamTraffic) relay(name record.Part) []command.Command {
	cursor, p, err := query.OpenSubscription(t.r, name)
	if err != nil {
		return nil // the subscription is being defined in this log entry
	}
	at := cursor.Position(p)
	c := &command.Relay{
		Part:        name,
		Destination: "push",
		Seeks:       cursor.Seeks,
		SeekID:      cursor.SeekID,
		SeekParty:   cursor.SeekParty,
		After:       anyOf(t, 0, at),
		Repeats:     cursor.Repeats,
		Restored:    p.Restored,
	}
	t.check(p.ScanEntries(t.r, at, func(e *record.StreamEntry) (bool, error) {
		err := p.LoadPayload(t.r, e)
		at = e.Offset
		if !e.Erased() {
			c.Entries = append(c.Entries, *e)
		}
		return t.base.oneIn(2), err
	}))
	save := &command.SaveRelay{Part: p.Part, Term: t.term, Through: anyOf(t, 0, at, at+1), Cursors: []command.RelayProgress{
		{Key: name.Key, Seeks: cursor.Seeks, Offset: at, Following: t.base.oneIn(2)},
	}}
	version, err := record.ApplyVersion(t.r)
	t.check(err)
	if rules.Version(version).Has(rules.LocalEndpoints) && !t.base.oneIn(3) {
		for _, e := range c.Entries {
			c.Offsets = append(c.Offsets, e.Offset)
		}
		c.Entries = nil
		save.Local = slices.Clone(t.live[t.base.pick(2):])
	}
	return []command.Command{t.remember(c), t.remember(save)}[:anyOf(t, 1, 2)]
}

// message picks a message of a consumer group, which may be a message that no consumer has seen.
func (t *StreamTraffic) message() record.MessageID {
	if len(t.receipts) > 0 && !t.base.oneIn(3) {
		return recent(t, t.receipts).Receipt.ID
	}
	ids := []record.MessageID{record.NewMessageID(Incarnation, ShardNumber, 1, [10]byte{})}
	t.check(query.ScanEntryMessages(t.r, t.part(t.stream), 1, 1<<32, func(m *record.Message) (bool, error) {
		if slices.Contains(t.live, m.Destination) {
			ids = append(ids, m.ID)
		}
		return true, nil
	}))
	return recent(t, ids)
}

func (t *StreamTraffic) soon() policy.Time {
	return t.base.now.Add(anyOf(t, -2*time.Second, 0, time.Second))
}
