package shard_test

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/test/support/shardtest"
	"github.com/sealane/sealane/test/support/testscale"
)

const endpointRetention = time.Hour

// endpointShard has a stream that keeps one entry, and endpoints that select the type "paid".
type endpointShard struct {
	*streamShard
	keys   []string
	shares bool // it relays offsets, not copies
}

func newEndpointShard(t fataler, endpoints int, shares bool) *endpointShard {
	return newEndpointShardAt(t, rules.Newest, endpoints, shares)
}

func newEndpointShardAt(t fataler, version rules.Version, endpoints int, shares bool) *endpointShard {
	s := &endpointShard{streamShard: newStreamShard(t), shares: shares}
	s.checksRemovals = true
	s.must(&command.RaiseVersion{To: uint32(version)})
	capped := shardtest.Stream(orders.Key, stream.Stream{Maxlen: new(uint64(1))})
	capped.Version = 2
	s.install(capped)
	for i := range endpoints {
		d := shardtest.Destination(fmt.Sprint("e", i))
		d.Retention = endpointRetention
		push := stream.Subscription{Type: stream.Push, Destination: d.Name, Filter: stream.Filter{EventTypes: []string{"paid"}}}
		s.keys = append(s.keys, orders.Key+d.Name)
		s.install(d, shardtest.Subscription(s.keys[i], push, 0))
	}
	s.Advance(2 * query.RetentionGrace)
	return s
}

func paidEvent(payload string) *command.Publish {
	c := shardtest.Publish(orders, payload)
	c.Entry.EventType = "paid"
	return c
}

// relays returns what the leader would propose: a Relay for each endpoint, and then a SaveRelay.
func (s *endpointShard) relays() (cmds []command.Command) {
	save := &command.SaveRelay{Part: orders, Term: s.Owner.Term}
	for _, key := range s.keys {
		cursor, p, err := query.OpenSubscription(s.State, shardtest.Part(key, 0))
		noError(s.t, err)
		c := &command.Relay{Part: cursor.Part, Destination: stream.Name(key), Repeats: cursor.Repeats, Restored: p.Restored}
		noError(s.t, p.ScanEntries(s.State, cursor.Position(p), func(e *record.StreamEntry) (bool, error) {
			err := p.LoadPayload(s.State, e)
			if e.EventType == "paid" && s.shares {
				c.Offsets = append(c.Offsets, e.Offset)
			} else if e.EventType == "paid" {
				c.Entries = append(c.Entries, *e)
			}
			return true, err
		}))
		cmds = append(cmds, c)
		save.Through = p.Head
		save.Cursors = append(save.Cursors, command.RelayProgress{Key: key, Offset: p.Head, Following: true})
	}
	if s.shares {
		save.Local = s.keys
	}
	return append(cmds, save)
}

func (s *endpointShard) messages() (all []*query.MessageView) {
	noError(s.t, query.ScanEntryMessages(s.State, orders, 1, 1<<48, func(m *record.Message) (bool, error) {
		v, err := query.GetMessage(s.State, m.ID, true)
		all = append(all, v)
		return true, err
	}))
	return all
}

func (s *endpointShard) attempt(m *record.Message, effect policy.SideEffect, disposition policy.Disposition) {
	outcome := record.Outcome{SideEffect: effect, Disposition: disposition, Evidence: record.Evidence{Rule: "TEST"}}
	s.run(&command.Admit{ID: m.ID, Generation: m.Current, Attempt: 1},
		&command.RecordOutcome{ID: m.ID, Generation: m.Current, Attempt: 1, Outcome: outcome})
}

func (s *endpointShard) wantCopies(when, payload string, want int) {
	s.t.Helper()
	for s.trim() {
	}
	s.recount()
	got := 0
	noError(s.t, s.State.Scan([]byte{0}, []byte{0xff}, false, func(_, v []byte) (bool, error) {
		got += bytes.Count(v, []byte(payload))
		return true, nil
	}))
	if got != want {
		s.t.Fatalf("%s: the state has %d copies, want %d", when, got, want)
	}
}

func TestEndpointsShareOnePayload(t *testing.T) {
	for _, size := range []int{10, 2000} {
		s := newEndpointShard(t, 5, true)
		relayed, direct := "relayed"+strings.Repeat(".", size), "direct"+strings.Repeat(".", size)
		s.must(paidEvent(relayed))
		s.must(s.relays()...)
		s.must(shardtest.Publish(orders, "unselected"), paidEvent(direct), shardtest.Publish(orders, "newest"))
		all := s.messages()
		if len(all) != 10 {
			t.Fatalf("%d messages, want 10", len(all))
		}
		s.wantCopies("trimmed", relayed, 1)
		s.wantCopies("trimmed", direct, 1)
		s.wantCopies("trimmed", "unselected", 0)

		for _, v := range all[2:] {
			s.attempt(v.Message, policy.Published, policy.OK)
		}
		s.Advance(2 * endpointRetention)
		for _, v := range all {
			s.must(&command.Trim{Lane: v.Message.Lane, State: record.StateDelivered, Before: s.Now, Max: 10})
		}
		s.wantCopies("two messages outlive their entry", relayed, 1)
		s.wantCopies("no message is left", direct, 0)
	}
}

func TestOneMessageDoesNotKeepLaterEntries(t *testing.T) {
	s := newEndpointShard(t, 1, true)
	brief := shardtest.Destination("brief")
	brief.PayloadRetention = time.Second
	s.keys = append(s.keys, orders.Key+brief.Name)
	s.install(brief, shardtest.Subscription(s.keys[1], stream.Subscription{Type: stream.Push, Destination: brief.Name}, 0))
	s.must(s.relays()...)
	s.must(paidEvent("for both"), shardtest.Publish(orders, "for one"), shardtest.Publish(orders, "newest"))
	all := s.messages()
	for _, v := range all {
		s.attempt(v.Message, policy.Published, policy.OK)
	}
	s.Advance(2 * query.RetentionGrace)
	s.must(&command.DropPayloads{Lane: all[len(all)-1].Message.Lane, Before: s.Now, Max: 10})
	s.wantCopies("kept by the other endpoint", "for both", 1)
	s.wantCopies("behind that entry", "for one", 0)
}

// Small commands can name many large entries. Each log entry must still fit a storage batch, which run checks.
func TestSharingIsBoundedInALogEntry(t *testing.T) {
	s := newEndpointShard(t, 20, true)
	s.must(s.relays()...)
	event := paidEvent("x")
	event.Entry.Attributes = []stream.Attribute{{Name: "large", Value: strings.Repeat("x", 8000)}}
	s.must(slices.Repeat([]command.Command{event}, 200)...)
	if n := len(s.messages()); n != 40 {
		t.Fatalf("a burst made %d messages in its own entry, want 40", n)
	}
	relays := s.relays()[:20]
	for s.must(relays...).Stream.Mark < 200 {
	}
	if n := len(s.messages()); n != 4000 {
		t.Fatalf("%d messages, want 4000", n)
	}
}

// staleMessage is a reader on which a commit lands just after its first read.
type staleMessage struct {
	record.Reader
	next record.Reader
}

func (r *staleMessage) Get(key []byte) ([]byte, bool, error) {
	defer func() { r.Reader = r.next }()
	return r.Reader.Get(key)
}

func TestEntryIsFreedWhileItsMessageIsRead(t *testing.T) {
	for _, version := range []rules.Version{10, rules.Newest} {
		s := newEndpointShardAt(t, version, 1, true)
		s.must(paidEvent("waiting"), shardtest.Publish(orders, "newest"))
		s.must(s.relays()...)
		before := s.State.Clone()
		s.Advance(2 * endpointRetention)
		s.wantCopies("freed", "waiting", 1)
		ref := record.Ref{ID: s.messages()[0].Message.ID, Generation: 1}
		d, ok, err := query.LoadDelivery(&staleMessage{before, s.State}, ref)
		if err != nil || !ok || string(d.Payload) != "waiting" {
			t.Fatalf("version %d: payload %q, found %v, %v", version, d.Payload, ok, err)
		}
	}
}

// TestStreamSharingIsInvisible gives the same history to a shard that copies payloads and to one that shares them.
func TestStreamSharingIsInvisible(t *testing.T) {
	testscale.Check(t)
	for _, seed := range streamSeeds(t, 30) {
		t := seeded{t, seed}
		copied, shared := sharingHistory(t, seed, false), sharingHistory(t, seed, true)
		for i := range copied {
			if copied[i] != shared[i] {
				t.Fatalf("step %d, with copies:\n%swith shared payloads:\n%s", i, copied[i], shared[i])
			}
		}
	}
}

// sharingHistory returns what a reader sees of the messages after each step.
func sharingHistory(t fataler, seed uint64, shares bool) (seen []string) {
	const restoreAt, deleteAt, steps = 30, 60, 80
	s, random := newEndpointShardAt(t, 10, 2, shares), rand.New(rand.NewPCG(seed, 4))
	raiseAt := random.IntN(2) * random.IntN(steps)
	for step := range steps {
		if step == raiseAt {
			s.must(&command.RaiseVersion{To: uint32(rules.Newest)})
		}
		all := s.messages()
		switch n := random.IntN(10); {
		case step == restoreAt:
			s.restore(s.Shard, 0)
			s.must(s.relays()...)
		case step == deleteAt:
			deleted := shardtest.Stream(orders.Key, stream.Stream{})
			deleted.Version = 3
			deleted.Deleted = true
			s.install(deleted)
		case n < 2 && step < deleteAt:
			s.must(paidEvent(fmt.Sprint(step, strings.Repeat(".", 600*random.IntN(2)))))
			s.must(s.relays()...)
		case n < 4 || len(all) == 0:
			s.Advance(time.Duration(random.IntN(30)) * time.Minute)
			s.trim()
		default:
			s.change(all[random.IntN(len(all))].Message, random.IntN(10))
		}
		s.recount()
		var view strings.Builder
		for _, v := range s.messages() {
			m, g := v.Message, v.Generations[len(v.Generations)-1].Generation
			fmt.Fprintln(&view, m.ID, m.Destination, g.Number, g.State, g.PossibleDuplicate, m.PayloadRemovedAt, string(v.Payload))
		}
		seen = append(seen, view.String())
	}
	return seen
}

// change does one of the things that can happen to a message.
func (s *endpointShard) change(m *record.Message, what int) {
	op := s.operation(record.ActionReplay, "")
	op.AllowDuplicate = true
	op.Selection.Messages = []record.MessageID{m.ID}
	switch what {
	case 0:
		s.attempt(m, policy.NotPublished, policy.MessagePermanent)
	case 1:
		s.must(op)
	case 2:
		op.Action = record.ActionPurge
		s.must(op)
	case 3:
		op = s.operation(record.ActionErase, orders.Key)
		op.Erase = command.EntryToErase{Offset: m.Source.Entry.Offset, AsOf: s.Now}
		s.must(op)
	case 4:
		s.must(&command.DropPayloads{Lane: m.Lane, Before: s.Now, Max: 2})
	case 5:
		s.must(&command.Trim{Lane: m.Lane, State: record.StateDelivered, Before: s.Now, Max: 1})
	default:
		s.attempt(m, policy.Published, policy.OK)
	}
}
