package shard_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/test/support/shardtest"
	"github.com/sealane/sealane/test/support/testscale"
)

// keyCounter counts the keys that are read.
type keyCounter struct {
	record.Reader
	keys int
}

func (c *keyCounter) Get(key []byte) ([]byte, bool, error) {
	c.keys++
	return c.Reader.Get(key)
}

func (c *keyCounter) Scan(lower, upper []byte, reverse bool, fn func(k, v []byte) (bool, error)) error {
	return c.Reader.Scan(lower, upper, reverse, func(k, v []byte) (bool, error) {
		c.keys++
		return fn(k, v)
	})
}

// status describes the group with the ages in seconds, and returns how many keys that took.
func (s *streamShard) status() (text string, keys int) {
	c, p, err := query.OpenSubscription(s.State, workers)
	noError(s.t, err)
	l, _, err := record.GetLane(s.State, c.Lane)
	noError(s.t, err)
	view, r := &query.GroupView{Cursor: c, Partition: p, Lane: &l}, &keyCounter{Reader: s.State}
	status, err := view.Status(r)
	noError(s.t, err)
	age := func(since policy.Time) float64 { return s.Now.Sub(min(since, s.Now)).Seconds() }
	text = fmt.Sprint("oldest ", age(status.Oldest))
	if status.Partial {
		text = "oldest unknown"
	}
	if status.BehindKey != policy.MaxTime {
		key, err := view.WaitingKey(r, status)
		noError(s.t, err)
		text += ", behind " + key
	}
	for _, h := range status.Holders {
		text += fmt.Sprintf(", %s holds %d for %v", h.Consumer, h.Leases, age(h.Since))
	}
	return text, r.keys
}

func (s *streamShard) expectStatus(want string) {
	s.t.Helper()
	if got, _ := s.status(); got != want {
		s.t.Fatalf("the status is %q, want %q", got, want)
	}
	s.recount()
}

func (s *streamShard) publishUnder(key string, n int) {
	cmds := make([]command.Command, n)
	for i := range cmds {
		c := shardtest.Publish(orders, "x")
		c.Entry.OrderingKey = key
		cmds[i] = c
	}
	for some := range slices.Chunk(cmds, 500) {
		s.must(some...)
	}
}

func TestStatusFollowsTheOldestEntry(t *testing.T) {
	const steps = 6
	for upgradeAt := range steps + 1 { // the last never upgrades
		s, step := newStreamShard(t, workerGroup()), 0
		next := func(want string) {
			t.Helper()
			if step == upgradeAt {
				s.must(&command.RaiseVersion{To: 9})
			}
			step++
			s.Advance(time.Second)
			if want != "" {
				s.expectStatus(want)
			}
		}
		next("oldest 0")
		s.publishUnder("", 1)
		next("oldest 0") // unread entries are the cursor's
		s.publishUnder("k", 2)
		first := s.lease(10)
		next("oldest 2, behind k, anonymous holds 2 for 1")
		s.settle(command.VerdictNack, first[0])
		next("oldest 3, behind k, anonymous holds 1 for 2")
		s.settle(command.VerdictAck, s.lease(1)[0], first[1])
		next("oldest 3")
		last := s.lease(1)
		next("oldest 4, anonymous holds 1 for 1")
		s.settle(command.VerdictAck, last...)
		s.expectStatus("oldest 0")
	}
}

func TestStatusReadsFewKeys(t *testing.T) {
	testscale.Check(t)
	const n = 5000
	for version, want := range map[uint32]string{8: "oldest unknown, behind k", 9: "oldest 2, behind k"} {
		s := newStreamShard(t, workerGroup())
		s.must(&command.RaiseVersion{To: version})
		s.publishUnder("", 500)
		s.settle(command.VerdictAck, s.lease(500)...)
		s.Advance(time.Second)
		s.publishUnder("", n)
		for range n / 500 {
			s.settle(command.VerdictNack, s.lease(500)...)
		}
		s.publishUnder("k", n)
		head := s.lease(1)
		head = append(head, s.lease(1)...)
		for range n / 256 {
			s.lease(1)
		}
		s.settle(command.VerdictNack, head...)
		s.Advance(2 * time.Second)
		s.expectStatus(want)
		if _, keys := s.status(); version == 9 && keys > 3 {
			t.Errorf("the status read %d keys", keys)
		}
		c, err := record.GetCursor(s.State, workers)
		noError(t, err)
		if key, first, err := query.LongestQueue(s.State, c.Lane); err != nil || key != "k" || first.Attempts != 1 {
			t.Errorf("the longest queue is that of %q: %v", key, err)
		}
	}
}

func TestLaterCallOfAConsumerCounts(t *testing.T) {
	s := newStreamShard(t, workerGroup())
	s.must(&command.NoteConsumers{Part: workers, Consumers: []uint64{query.ConsumerHash("a")}}, &command.RaiseVersion{To: 9})
	for _, ago := range []time.Duration{time.Second, 5 * time.Second} { // as from two nodes
		s.must(&command.NoteConsumers{Part: workers, Calls: []command.ConsumerCall{{Name: "a", Ago: ago}}})
	}
	seen, err := query.ReadConsumers(s.State, workers, s.Now)
	if err != nil || len(seen) != 1 || seen[0].Name != "a" || seen[0].LastCall != s.Now.Add(-time.Second) {
		t.Errorf("%+v, %v", seen, err)
	}
}

func TestExtensionNamesItsConsumer(t *testing.T) {
	for version, want := range map[uint32]string{8: "", 9: "anonymous"} {
		s := newStreamShard(t, workerGroup())
		s.must(&command.RaiseVersion{To: version})
		s.publishUnder("", 1)
		for range 2 { // a row, and then a message
			held := s.lease(1)[0]
			r := s.must(&command.Settle{Namespace: "default", Subscription: workers.Key, Receipt: held.Receipt, Verdict: command.VerdictExtend})
			if got := r.Stream.ExtendedBy(); got != want {
				t.Errorf("version %d, attempt %d: %q, want %q", version, held.Receipt.Attempt, got, want)
			}
			s.settle(command.VerdictRelease, held)
			s.Advance(time.Second)
		}
	}
}
