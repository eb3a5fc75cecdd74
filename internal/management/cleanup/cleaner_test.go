package cleanup

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/test/support/shardtest"
	"github.com/sealane/sealane/test/support/testscale"
)

var consumerGroup = stream.Subscription{Type: stream.Group}

// TestChurnLeavesTheSizeLevel creates and deletes a subscription many times.
func TestChurnLeavesTheSizeLevel(t *testing.T) {
	testscale.Check(t)
	const perRound = 250
	n := testscale.Pick(2000, 300_000)
	for title, name := range map[string]func(int) string{
		"one name":  func(int) string { return "workers" },
		"new names": func(i int) string { return fmt.Sprintf("workers-%06d", i) },
	} {
		t.Run(title, func(t *testing.T) {
			f := newFake(t, 9)
			orders := f.stream("orders")
			empty := f.size()
			var level size
			for i := 1; i <= n; i++ {
				f.remove(f.subscribe(orders, name(i), consumerGroup))
				if i%perRound != 0 {
					continue
				}
				f.rounds(1)
				now := f.size()
				if i == catalog.MaxOperations+perRound { // from here on the register of operations is full
					level = now
				}
				// Only the digits of counters may grow.
				if level != (size{}) && (now.controlKeys != level.controlKeys || now.shardKeys != level.shardKeys ||
					now.controlBytes > level.controlBytes*110/100 || now.shardBytes > level.shardBytes*110/100) {
					t.Fatalf("after %d: %+v, and earlier %+v", i, now, level)
				}
				if now == level || i%(n/2) == 0 {
					t.Logf("after %d: %+v", i, now)
				}
			}
			f.rounds(1)
			t.Logf("one round later: %+v", f.size())
			if got := f.size(); got.shardKeys != empty.shardKeys || got.controlKeys != empty.controlKeys+3*catalog.MaxOperations {
				t.Errorf("%+v is left beside the operations; it began with %+v", got, empty)
			}
			f.wantIdle()
			f.verify()
		})
	}
}

// TestOldVersionsGo begins with versions that apply version 8 stored.
func TestOldVersionsGo(t *testing.T) {
	n, padding := uint64(400), 0
	if testscale.Full() {
		n, padding = 5730, 10<<10
	}
	f := newFake(t, 8)
	for i := range n {
		f.destination("d", fmt.Append(bytes.Repeat([]byte{' '}, padding), i))
		if i+1 == 7 {
			f.submit("d")
		}
	}
	before := f.size()
	f.raise(9)
	f.rounds(2)
	t.Logf("%d versions: %+v, and after two rounds %+v", n, before, f.size())
	if got := f.versions("d"); len(got) != policy.KeptVersions+1 || got[0] != 7 || got[1] != n-99 {
		t.Fatalf("versions %v, want the pinned one and the newest 100", got)
	}
	f.wantIdle()
	f.verify()

	f.expire()
	f.rounds(1)
	f.catchUp()
	if got := f.size(); len(f.versions("d")) != policy.KeptVersions || got.shardKeys > 2*policy.KeptVersions+16 {
		t.Errorf("versions %v and %+v", f.versions("d"), got)
	}
	f.wantIdle()
}

func TestLaggingShardKeepsItsVersions(t *testing.T) {
	f := newFake(t, 9)
	f.destination("d", []byte("first"))
	f.lagging = int(shardOf("d", 0))
	for i := range 150 {
		f.destination("d", fmt.Append(nil, i))
	}
	f.rounds(3)
	f.submit("d") // it is pinned to version 1, which is still the newest in its shard
	f.catchUp()
	f.rounds(1)
	if got := f.versions("d"); len(got) != policy.KeptVersions+1 || got[0] != 1 {
		t.Errorf("versions %v", got)
	}
	f.verify()
}

func TestErasureWaits(t *testing.T) {
	for title, keep := range map[string]func(f *fake) (release func()){
		"for a message": func(f *fake) func() {
			f.submit("d")
			return f.expire
		},
		"for a shard that has not heard of the deletion": func(f *fake) func() {
			f.lagging = int(shardOf("d", 1))
			return f.catchUp
		},
		"for a deleted destination that exports to it": func(f *fake) func() {
			source := definition("source", "http", []byte("{}"))
			source.Spec.DeadLetter.Export = "d"
			f.order(source)
			f.catchUp()
			f.submit("source")
			f.remove("source")
			return f.expire
		},
		"for a backup": func(f *fake) func() {
			f.apply(shardOf("d", 1), &command.HoldEntries{For: 24 * time.Hour})
			return func() { f.now = f.now.Add(24 * time.Hour) }
		},
	} {
		t.Run(title, func(t *testing.T) {
			f := newFake(t, 9)
			f.destination("d", []byte("{}"))
			release := keep(f)
			f.remove("d")
			if f.wantIdle(); len(f.versions("d")) != 2 {
				t.Fatal("it was erased")
			}
			release()
			if f.rounds(2*maxPause + 2); len(f.versions("d")) != 0 {
				t.Fatal("it was not erased")
			}
			f.verify()
		})
	}
}

func TestStreamWaitsForTheMessagesOfItsEntries(t *testing.T) {
	f := newFake(t, 9)
	orders, name := f.stream("orders"), "d"
	for shardOf(name, 0) == shardOf(orders, 0) || shardOf(name, 0) == shardOf(orders, 1) {
		name += "d"
	}
	f.destination(name, []byte("{}"))
	push := f.subscribe(orders, "hooks", stream.Subscription{Type: stream.Push, Destination: name})
	relay := &command.Relay{Part: shardtest.Part(push, 0), Destination: name}
	relay.Entries = []record.StreamEntry{shardtest.Publish(relay.Part, "entry").Entry}
	relay.Entries[0].Offset = 1
	f.send(shardOf(name, 0), relay)

	// The next subscription of that name must not begin at the old one's mark.
	f.remove(push)
	f.rounds(2)
	if again := f.subscribe(orders, "hooks", stream.Subscription{Type: stream.Push, Destination: name}); again != push {
		t.Fatalf("the key is %q", again)
	}
	f.send(shardOf(name, 0), relay)
	if l, _, err := query.LaneByName(&f.states[shardOf(name, 0)], "default", name, 0); err != nil || l.Counts.Pending() != 2 {
		t.Fatalf("%+v, %v", l.Counts, err)
	}

	f.remove(orders)
	f.expire()
	if f.rounds(10); len(f.versions(push)) != 0 || len(f.versions(orders)) == 0 {
		t.Fatal("the subscription stays, or the stream went")
	}
	f.remove(name)
	f.expire()
	if f.rounds(maxPause + 1); f.size().shardKeys != 2*shardCount || len(f.versions(orders)) != 0 {
		t.Errorf("%+v is left", f.size())
	}
}

// TestLateCommandsAndFailures uses a few names again and again while calls fail, leaders change, and any earlier command
// arrives once more. The shards must always agree with the control group, and end empty.
func TestLateCommandsAndFailures(t *testing.T) {
	for seed := range uint64(25) {
		random := rand.New(rand.NewPCG(seed, 1))
		f := newFake(t, 9)
		f.keep, f.fails = true, func() bool { return random.IntN(12) == 0 }
		for range 200 {
			f.act(random)
			f.wantAgreement(seed)
		}
		f.fails = func() bool { return false }
		f.must(catalog.All(&f.catalog, func(v catalog.Version) error {
			if !stream.IsSubscription(v.Spec.Name) && f.live(v.Spec.Name) {
				f.remove(v.Spec.Name)
			}
			return nil
		}))
		f.expire()
		f.rounds(2*maxPause + 4)
		for _, again := range f.sent {
			again()
		}
		f.verify()
		if left, err := catalog.Deleted(&f.catalog, catalog.Name{}, 10); err != nil || len(left) > 0 {
			t.Fatalf("seed %d: %v are left, %v", seed, left, err)
		}
		for i := range f.states {
			for _, p := range f.states[i].pairs {
				// Retention removes the records of deletions that a later apply has undone.
				if !slices.Contains([]byte{0x01, 0x14, 0x17, 0x19}, p.key[0]) {
					t.Fatalf("seed %d: shard %d keeps %q", seed, i, p.key)
				}
			}
		}
	}
}

func (f *fake) live(name string) bool {
	v, ok, err := catalog.Newest(&f.catalog, "default", name)
	f.must(err)
	return ok && !v.Deleted
}

func (f *fake) act(random *rand.Rand) {
	name := []string{"a", "b"}[random.IntN(2)]
	log, subscription := f.named(catalog.Streams, "orders"), f.named(catalog.Subscriptions, name)
	switch n := random.IntN(20); {
	case n < 2:
		f.destination(name, fmt.Append(nil, f.index))
	case n < 3 && f.live(name):
		f.submit(name)
	case n < 5 && f.live(name):
		f.remove(name)
	case n < 7 && !log.Live:
		f.stream("orders")
	case n < 8 && log.Live && !subscription.Live:
		f.subscribe(log.Key, name, consumerGroup)
	case n == 8 && subscription.Live:
		f.remove(subscription.Key)
	case n == 9 && log.Live:
		f.remove(log.Key)
	case n == 10:
		f.expire()
	case n == 11:
		f.cleaner = &cleaner{cluster: f}
		f.catchUp()
	case n < 15 && len(f.sent) > 0:
		f.sent[random.IntN(len(f.sent))]()
	default:
		f.rounds(1)
	}
}

// wantAgreement checks that the shards have the newest version of every live destination, and no other definition than
// the control group.
func (f *fake) wantAgreement(seed uint64) {
	for i := range f.states {
		f.must(query.EachNewestVersion(&f.states[i], func(_, name string, version uint64) error {
			if !slices.Contains(f.versions(name), version) {
				return fmt.Errorf("seed %d: shard %d has version %d of %q, which the control group lacks", seed, i, version, name)
			}
			return nil
		}))
	}
	for _, name := range []string{"a", "b"} {
		want, _, err := catalog.Newest(&f.catalog, "default", name)
		f.must(err)
		got, _, err := record.NewestDestination(&f.states[shardOf(name, 0)], "default", name)
		f.must(err)
		if f.live(name) && (got.Version != want.Version || !bytes.Equal(got.Target, want.Spec.Target.Spec)) {
			f.t.Fatalf("seed %d: the shard has %+v, the control group %+v", seed, got, want)
		}
	}
}
