package shard_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/shard"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/test/support/shardtest"
)

// batch is what a new leader relays: every entry after the stored cursor.
func (s *streamShard) batch() *command.Relay {
	cursor, p, err := query.OpenSubscription(s.State, hooks)
	noError(s.t, err)
	c := &command.Relay{Part: hooks, Destination: "d", Seeks: cursor.Seeks, SeekID: cursor.SeekID, Repeats: cursor.Repeats, Restored: p.Restored}
	noError(s.t, p.ScanEntries(s.State, cursor.Position(p), func(e *record.StreamEntry) (bool, error) {
		err := p.LoadPayload(s.State, e)
		c.Entries = append(c.Entries, *e)
		return true, err
	}))
	return c
}

func (s *streamShard) restore(backup *shardtest.Shard, before uint64) {
	s.Shard, _ = restored(s.t, backup, shardtest.Incarnation+before, shardtest.Incarnation+before+1, backup.Index)
	s.Index += backup.Index
	s.recount()
}

// relayPair is a partition and, in another shard, the lane that it relays to.
type relayPair struct {
	source, sink *streamShard
	random       *rand.Rand
	seeks        bool
	published    int
	earlier      []*command.Relay
	relayed      map[string]bool // payloads that a cluster has made a message of, even one that is lost since
}

func (p *relayPair) messages() (all []*record.Message) {
	noError(p.sink.t, query.ScanEntryMessages(p.sink.State, orders, 1, 1<<48, func(m *record.Message) (bool, error) {
		all = append(all, m)
		return true, nil
	}))
	return all
}

// send returns how many messages the batch made. Those that repeat an earlier one must say so.
func (p *relayPair) send(c *command.Relay) (made int, err error) {
	err = p.sink.run(c)[0].Err()
	for _, m := range p.messages() {
		if m.AcceptedIndex == p.sink.Index {
			g, err := query.GetGeneration(p.sink.State, record.Ref{ID: m.ID, Generation: 1})
			if noError(p.sink.t, err); p.relayed[string(m.Small)] && !g.PossibleDuplicate {
				p.sink.t.Fatalf("%s is relayed again, and is no possible duplicate", m.Small)
			}
			p.relayed[string(m.Small)], made = true, made+1
		}
	}
	return made, err
}

func (p *relayPair) relay() (made, entries int) {
	c := p.source.batch()
	made, err := p.send(c)
	noError(p.sink.t, err)
	if p.earlier = append(p.earlier, c); len(c.Entries) > 0 && p.random.IntN(2) == 0 {
		last := c.Entries[len(c.Entries)-1].Offset
		p.source.must(&command.SaveRelay{Part: orders, Term: 1, Through: last, Cursors: []command.RelayProgress{
			{Key: hooks.Key, Seeks: c.Seeks, Offset: last, Following: true},
		}})
	}
	return made, len(c.Entries)
}

func (p *relayPair) work() {
	for range p.random.IntN(7) {
		switch n := p.random.IntN(8); {
		case n < 3:
			p.published++
			p.source.must(shardtest.Publish(orders, fmt.Sprint("entry ", p.published)))
		case n < 5 && p.seeks:
			c := p.source.operation(record.ActionSeek, hooks.Key)
			c.SeekTo = "beginning"
			if p.source.must(c); n == 3 {
				if made, entries := p.relay(); made != entries {
					p.sink.t.Fatalf("a seek repeats %d of %d entries", made, entries)
				}
			}
		case n == 5 && len(p.earlier) > 0:
			if made, _ := p.send(p.earlier[p.random.IntN(len(p.earlier))]); made > 0 {
				p.sink.t.Fatalf("an old batch makes %d messages", made)
			}
		default:
			p.relay()
		}
	}
}

// TestRelayAcrossRestores backs up the partition and the lane at different moments, in either order, up to three times.
// No entry may be lost, and without seeks the lane has each exactly once.
func TestRelayAcrossRestores(t *testing.T) {
	for _, seed := range streamSeeds(t, 300) {
		t := seeded{t, seed}
		p := &relayPair{
			source: newStreamShard(t, pushToD()), sink: newStreamShard(t), random: rand.New(rand.NewPCG(seed, 3)), seeks: seed%2 == 0,
			relayed: map[string]bool{},
		}
		for restores := range 1 + seed%3 {
			shards, order := []*streamShard{p.source, p.sink}, p.random.Perm(2)
			var backups [2]*shardtest.Shard
			for _, i := range order {
				p.work()
				backups[i] = shards[i].Clone()
			}
			p.work()
			for i, s := range shards {
				s.restore(backups[i], restores)
			}
			p.earlier = nil
		}
		p.work()
		p.relay()
		have := map[string]int{}
		for _, m := range p.messages() {
			have[string(m.Small)]++
		}
		partition, err := query.OpenPartition(p.source.State, orders)
		noError(t, err, partition.ScanEntries(p.source.State, 0, func(e *record.StreamEntry) (bool, error) {
			if n := have[string(e.Payload)]; n == 0 || n > 1 && !p.seeks {
				t.Fatalf("%s has %d messages", e.Payload, n)
			}
			return true, nil
		}))
	}
}

// A subscription that changed while a round of the log archive was cut may have relayed to a shard that was cut earlier.
func TestRestoreRelaysAnUnsettledSubscriptionAgain(t *testing.T) {
	for unsettled, want := range map[bool]int{false: 0, true: 1} {
		s := newStreamShard(t, pushToD())
		s.must(&command.RaiseVersion{To: uint32(rules.LogArchive)})
		s.must(shardtest.Publish(orders, "x"))
		s.must(&command.SaveRelay{Part: orders, Term: 1, Through: 1, Cursors: []command.RelayProgress{{Key: hooks.Key, Offset: 1}}})
		changed := pushToD()
		changed.Version++
		s.install(changed)
		r := &shard.Restore{From: shardtest.Incarnation, Last: s.Index}
		r.Unsettled = func(_, key string) bool { return unsettled && key == hooks.Key }
		s.Shard = restoredBy(t, r, s.Shard, shardtest.Incarnation+1)
		if got := len(s.batch().Entries); got != want {
			t.Errorf("unsettled: %t; %d entries are relayed again, want %d", unsettled, got, want)
		}
	}
}

func TestRestoreOfGroupsAndOwners(t *testing.T) {
	view := shardtest.Part("orders:view", 0)
	s := newStreamShard(t, workerGroup(), shardtest.Subscription(view.Key, stream.Subscription{Type: stream.EventStore}, 0))
	publish := shardtest.Publish(orders, "x")
	s.must(publish, publish, &command.Own{Part: view, Claim: true, Offset: 1})
	old := s.lease(1)
	s.restore(s.Shard, 0)
	s.settle(command.VerdictAck, old...)
	s.must(publish)
	if l := s.lease(5); len(l) != 2 || !l[0].Redelivered || l[1].Redelivered {
		t.Errorf("only the entry from before the backup may have been handled: %+v", l)
	}
	if err := s.run(&command.Own{Part: view, Offset: 2})[0].Err(); !errors.Is(err, record.ErrNotOwner) {
		t.Errorf("a commit of the old cluster's owner: %v", err)
	}
	s.must(&command.Own{Part: view, Claim: true, Token: record.Token{1}})
}

// A stopped shard clock gives an erasure the time of its entry, as a restore gives its placeholders.
func TestErasedEntryIsNoPlaceholder(t *testing.T) {
	s := newEndpointShard(t, 0, true)
	s.restore(s.Shard, 0)
	offset := s.must(shardtest.Publish(orders, "erased")).Stream.Offset
	s.finish(s.erasure(offset))
	p, err := query.OpenPartition(s.State, orders)
	noError(t, err)
	e, err := p.Entry(s.State, offset)
	noError(t, err)
	if !e.Erased() || p.IsPlaceholder(e) {
		t.Errorf("erased %v, placeholder %v", e.Erased(), p.IsPlaceholder(e))
	}
}
