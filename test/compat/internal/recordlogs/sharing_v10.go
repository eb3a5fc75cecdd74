package main

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/test/support/shardtest"
)

// sharingShard has one stream with local endpoints and groups, and plays its leader, receivers, consumers and operators.
// The released traffic has one endpoint that never delivers, so it misses most of the ways in which sharing ends.
//
// Commands may be rejected. After the first error of apply the shard does nothing.
type sharingShard struct {
	*shardtest.Shard
	random    *rand.Rand
	stream    string   // the key of the live stream
	streams   []string // every key that the stream's name has had
	endpoints []string // the keys of the live push subscriptions
	groups    []string
	newest    map[string]record.Destination
	receipts  []command.Settle
	capped    bool // a publish trims to make room, so apply makes plans too
	err       error
}

func newSharingShard(seed uint64) *sharingShard {
	s := &sharingShard{
		Shard:  shardtest.NewShard(),
		random: rand.New(rand.NewPCG(seed, 12)),
		newest: map[string]record.Destination{},
		capped: seed%3 == 1,
	}
	s.apply(&command.RaiseVersion{To: uint32(rules.Newest)})
	s.install(shardtest.Destination("archive"))
	s.createStream()
	return s
}

func oneOf[T any](s *sharingShard, values ...T) T { return values[s.random.IntN(len(values))] }

func (s *sharingShard) check(err error) { s.err = cmp.Or(s.err, err) }

// apply applies one log entry, and returns the result of its last command.
func (s *sharingShard) apply(commands ...command.Command) command.Result {
	if s.err != nil {
		return command.Result{}
	}
	results, _, err := s.Apply(commands...)
	if err != nil {
		s.err = err
		return command.Result{}
	}
	return results[len(results)-1]
}

func (s *sharingShard) step() {
	switch n := s.random.IntN(100); {
	case n < 12:
		s.publish(oneOf(s, 10, 600))
	case n < 17:
		s.relay()
	case n < 24:
		s.lease()
	case n < 32:
		s.settle()
	case n < 48:
		s.Advance(oneOf(s, time.Second, 2*time.Minute, 20*time.Minute))
		s.trimEntries()
	case n < 52:
		s.redefine()
	default:
		s.changeMessage()
	}
}

func (s *sharingShard) install(d record.Destination) {
	d.Version = s.newest[d.Name].Version + 1
	s.newest[d.Name] = d
	s.apply(&command.InstallDestination{Destination: d})
}

// createStream uses the stream's name once more, with three endpoints and up to two groups.
func (s *sharingShard) createStream() {
	s.stream = stream.Key("orders", uint32(len(s.streams)+1))
	s.streams = append(s.streams, s.stream)
	s.endpoints = nil
	s.groups = nil
	s.defineStream(oneOf(s, time.Second, time.Minute))
	for i := range 3 {
		s.defineEndpoint(endpointName(i), oneOf(s, 0, 0, time.Second, 10*time.Minute))
	}
	for i := range s.random.IntN(3) {
		key := stream.SubscriptionKey(s.stream, fmt.Sprint("g", i), 1)
		retention := oneOf(s, nil, new(time.Duration(0)), new(10*time.Minute))
		group := stream.Subscription{Type: stream.Group, Discard: i == 1, PayloadRetention: retention}
		if s.capped {
			group.Filter.EventTypes = []string{"paid"}
		}
		s.groups = append(s.groups, key)
		s.install(shardtest.Subscription(key, group, 1))
	}
}

func (s *sharingShard) defineStream(maxAge time.Duration) {
	definition := stream.Stream{MaxAge: maxAge}
	if s.capped {
		definition.MaxBytes = 1300
		definition.TrimSettled = true
	}
	s.install(shardtest.Stream(s.stream, definition))
}

func endpointName(i int) string { return fmt.Sprint("e", i) }

// defineEndpoint creates or changes an endpoint. The first one exports its dead letters, and the second has a filter.
func (s *sharingShard) defineEndpoint(name string, payloadRetention time.Duration) {
	d := shardtest.Destination(name)
	d.Retention = time.Hour
	d.PayloadRetention = payloadRetention
	push := stream.Subscription{Type: stream.Push, Destination: name}
	switch name {
	case endpointName(0):
		d.ExportTo = "archive"
	case endpointName(1):
		push.Filter.EventTypes = []string{"paid"}
	}
	s.install(d)
	key := stream.SubscriptionKey(s.stream, name, 1)
	if !slices.Contains(s.endpoints, key) {
		s.endpoints = append(s.endpoints, key)
		s.install(shardtest.Subscription(key, push, 0))
	}
}

func (s *sharingShard) redefine() {
	switch n := s.random.IntN(10); {
	case n < 4:
		s.defineEndpoint(endpointName(s.random.IntN(2)), oneOf(s, 0, time.Second))
	case n < 6:
		s.defineStream(oneOf(s, time.Second, time.Hour))
	case n < 7 && len(s.endpoints) == 3:
		s.remove(s.endpoints[2])
		s.endpoints = s.endpoints[:2]
	case n < 8 && len(s.groups) > 0:
		s.remove(s.groups[0])
		s.groups = s.groups[1:]
	default:
		s.remove(s.stream)
		s.createStream()
	}
	for _, key := range s.streams[:len(s.streams)-1] {
		erasure := command.Erasure{Namespace: "default", Name: key, Version: s.newest[key].Version}
		s.apply(&command.EraseDefinitions{Definitions: []command.Erasure{erasure}})
	}
}

// remove deletes a stream or a subscription.
func (s *sharingShard) remove(key string) {
	d := s.newest[key]
	d.Deleted = true
	s.install(d)
	s.finish(s.operation(record.ActionCloseLane, key))
}

func (s *sharingShard) operation(action record.ControlAction, key string, ids ...record.MessageID) command.ControlStep {
	return command.ControlStep{
		OperationID:    fmt.Sprint("op", s.Index),
		Action:         action,
		Namespace:      "default",
		Verdict:        command.ResolveDeadLetter,
		AllowDuplicate: true,
		Max:            oneOf[uint32](s, 0, 2),
		Selection:      command.Selection{Destination: key, Messages: ids},
	}
}

// finish applies the pages of an operation, with a trim between them. It gives up on an operation that waits.
func (s *sharingShard) finish(operation command.ControlStep) {
	for step := uint32(1); step <= 20; step++ {
		page := operation
		page.Step = step
		if record := s.apply(&page).Operation; record == nil || record.Done {
			return
		}
		s.trimEntries()
	}
}

func (s *sharingShard) publish(payloadBytes int) {
	c := shardtest.Publish(shardtest.Part(s.stream, 0), fmt.Sprint(s.Index, strings.Repeat(".", payloadBytes)))
	c.Entry.EventType = oneOf(s, "paid", "paid", "sent")
	c.Entry.OrderingKey = oneOf(s, "", "", "", "k")
	s.apply(c)
}

// relay proposes what the leader would: a Relay of offsets for each endpoint, and then a SaveRelay.
func (s *sharingShard) relay() {
	save := &command.SaveRelay{Part: shardtest.Part(s.stream, 0), Term: s.Owner.Term, Local: slices.Clone(s.endpoints)}
	complete := true
	for _, key := range s.endpoints {
		cursor, p, err := query.OpenSubscription(s.State, shardtest.Part(key, 0))
		if err != nil {
			s.check(err)
			return
		}
		c := &command.Relay{Part: cursor.Part, Destination: stream.Name(key), Repeats: cursor.Repeats, Restored: p.Restored}
		s.check(p.ScanEntries(s.State, cursor.Position(p), func(e *record.StreamEntry) (bool, error) {
			c.Offsets = append(c.Offsets, e.Offset)
			return true, nil
		}))
		complete = s.apply(c).Rejected == nil && complete
		save.Through = p.Head
		save.Cursors = append(save.Cursors, command.RelayProgress{Key: key, Offset: p.Head, Following: true})
	}
	if complete {
		s.apply(save)
	}
}

func (s *sharingShard) trimEntries() {
	var due []command.Command
	s.check(query.ScanPartitions(s.State, func(p *record.Partition) (bool, error) {
		plan, err := query.PlanTrim(s.State, p, s.Now, record.MaxTrim)
		if plan.Due {
			due = append(due, &plan.TrimEntries)
		}
		return true, err
	}))
	if len(due) > 0 {
		s.apply(due...)
	}
}

func (s *sharingShard) lease() {
	if len(s.groups) == 0 {
		return
	}
	c := &command.Lease{Part: shardtest.Part(oneOf(s, s.groups...), 0), Count: 3, MaxBytes: 1 << 20}
	result := s.apply(c)
	if result.Stream == nil {
		return
	}
	leased, err := command.DecodeLeases(result.Stream.Leases, c.Token)
	s.check(err)
	for _, l := range leased {
		s.receipts = append(s.receipts, command.Settle{Namespace: c.Namespace, Subscription: c.Key, Receipt: l.Receipt})
	}
}

func (s *sharingShard) settle() {
	if len(s.receipts) == 0 {
		return
	}
	last := len(s.receipts) - 1
	c := s.receipts[last]
	s.receipts = s.receipts[:last]
	c.Verdict = oneOf(s, command.VerdictAck, command.VerdictAck, command.VerdictNack, command.VerdictPermanent)
	s.apply(&c)
}

// changeMessage does one of the things that can happen to a message of an entry, also of a deleted stream.
func (s *sharingShard) changeMessage() {
	key := oneOf(s, s.stream, oneOf(s, s.streams...))
	var all []*record.Message
	s.check(query.ScanEntryMessages(s.State, shardtest.Part(key, 0), 1, 1<<48, func(m *record.Message) (bool, error) {
		all = append(all, m)
		return true, nil
	}))
	if len(all) == 0 {
		return
	}
	m := oneOf(s, all...)
	switch s.random.IntN(16) {
	case 0, 1:
		s.attempt(m, policy.NotPublished, policy.MessagePermanent)
	case 2:
		s.finish(s.operation(record.ActionReplay, "", m.ID))
	case 3, 4:
		s.finish(s.operation(record.ActionPurge, "", m.ID))
	case 5:
		erasure := s.operation(record.ActionErase, key)
		erasure.Erase = command.EntryToErase{Offset: m.Source.Entry.Offset, AsOf: s.Now}
		s.finish(erasure)
	case 6:
		s.apply(&command.DropPayloads{Lane: m.Lane, Before: s.Now, Max: 3})
	case 7:
		state := oneOf(s, record.StateDelivered, record.StateDeadLettered)
		s.apply(&command.Trim{Lane: m.Lane, State: state, Before: s.Now, Max: 2})
	case 8:
		s.finish(s.operation(record.ActionAbandonExport, "", m.ID))
	case 9:
		recovery := s.operation(record.ActionRecover, m.Destination, m.ID)
		recovery.IncludeDelivered = true
		s.finish(recovery)
	default:
		s.attempt(m, policy.Published, policy.OK)
	}
}

func (s *sharingShard) attempt(m *record.Message, effect policy.SideEffect, disposition policy.Disposition) {
	outcome := record.Outcome{SideEffect: effect, Disposition: disposition}
	s.apply(&command.Admit{ID: m.ID, Generation: m.Current, Attempt: 1},
		&command.RecordOutcome{ID: m.ID, Generation: m.Current, Attempt: 1, Outcome: outcome})
}
