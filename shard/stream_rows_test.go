package shard_test

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/test/support/shardtest"
)

func newRowShard(t fataler, definitions ...record.Destination) *streamShard {
	s := newStreamShard(t)
	s.must(&command.RaiseVersion{To: 9})
	s.install(definitions...)
	return s
}

func (s *streamShard) publishMany(n, size int, label func(i int, e *record.StreamEntry)) {
	var cmds []command.Command
	for i := range n {
		c := shardtest.Publish(orders, fmt.Sprintf("%0*d", size, i))
		if label != nil {
			label(i, &c.Entry)
		}
		cmds = append(cmds, c)
	}
	s.must(cmds...)
}

func (s *streamShard) leaseOf(group record.Part, count uint32) []command.Leased {
	leased, err := command.DecodeLeases(s.must(&command.Lease{Part: group, Count: count, MaxBytes: 1 << 30}).Stream.Leases, record.Token{})
	noError(s.t, err)
	return leased
}

// settleTogether applies the verdicts as one log entry.
func (s *streamShard) settleTogether(group record.Part, v command.Verdict, leased []command.Leased) {
	var cmds []command.Command
	for _, l := range leased {
		cmds = append(cmds, &command.Settle{Namespace: "default", Subscription: group.Key, Receipt: l.Receipt, Verdict: v})
	}
	s.must(cmds...)
}

func (s *streamShard) workersLane() *record.LaneRecord {
	l, _, err := query.LaneByName(s.State, "default", workers.Key, 0)
	noError(s.t, err)
	return &l
}

func (s *streamShard) stored() (keys, bytes int) {
	noError(s.t, s.State.Scan(nil, nil, false, func(k, v []byte) (bool, error) {
		keys, bytes = keys+1, bytes+len(k)+len(v)
		return true, nil
	}))
	return keys, bytes
}

func (s *streamShard) payloadOf(l command.Leased) string {
	v, err := query.GetMessage(s.State, l.Receipt.ID, true)
	noError(s.t, err)
	return string(v.Payload)
}

func (s *streamShard) trimAll() {
	for s.trim() {
	}
	s.recount()
}

func TestAReadAndItsAcksLeaveOneRecord(t *testing.T) {
	s := newRowShard(t, workerGroup())
	s.publishMany(200, 2048, func(i int, e *record.StreamEntry) { e.OrderingKey = []string{"", fmt.Sprint(i)}[i%2] })
	keys, bytes := s.stored()
	s.settleTogether(workers, command.VerdictAck, s.lease(200))
	if k, b := s.stored(); k != keys+1 || b > bytes+200*8 {
		t.Errorf("200 deliveries left %d keys and %d bytes", k-keys, b-bytes)
	}
	s.recount()

	s.Advance(time.Second)
	s.must(&command.Trim{Lane: s.workersLane().ID, State: record.StateDelivered, Before: s.Now, Max: record.MaxTrim})
	if k, _ := s.stored(); k != keys {
		t.Errorf("%d keys outlive retention", k-keys)
	}
	s.recount()
}

// Version 8 stores a message for every delivery. The same history must read the same from rows.
func TestRowsReadLikeMessages(t *testing.T) {
	for _, seed := range streamSeeds(t, 10) {
		t := seeded{t, seed}
		old, rows := newStreamShard(t, workerGroup()), newRowShard(t, workerGroup())
		old.Index = rows.Index
		want, got := rowHistory(old, seed), rowHistory(rows, seed)
		for i := range want {
			if w, g := comparableView(old, want[i]), comparableView(rows, got[i]); !reflect.DeepEqual(w, g) {
				t.Fatalf("delivery %d:\n%s\nfrom a row:\n%s", i, w, g)
			}
		}
		for _, state := range []record.GenerationState{0, record.StateInFlight, record.StateDelivered, record.StateRetryWait} {
			for _, f := range []query.MessageFilter{{}, {After: old.Now.Add(-20 * time.Millisecond)}, {Before: old.Now.Add(-20 * time.Millisecond)}} {
				f.State = state
				w, g := listed(old, f, want), listed(rows, f, got)
				if state == record.StateDelivered { // rows are in the order of their leases, and not of their acks
					slices.Sort(w)
					slices.Sort(g)
				}
				if !slices.Equal(w, g) {
					t.Fatalf("%+v lists %v, and with rows %v", f, w, g)
				}
			}
		}
		for offset := range uint64(62) {
			if w, g := madeOf(old, offset, want), madeOf(rows, offset, got); !slices.Equal(w, g) {
				t.Fatalf("entry %d has the messages %v, and with rows %v", offset, w, g)
			}
		}
	}
}

// rowHistory leases, settles and seeks, and returns the messages in the order of their first leases.
func rowHistory(s *streamShard, seed uint64) (ids []record.MessageID) {
	rng := rand.New(rand.NewPCG(seed, 3))
	s.publishMany(60, 1+600*rng.IntN(2), func(i int, e *record.StreamEntry) {
		e.EventType, e.ContentType, e.Attributes = "paid", "text/plain", []stream.Attribute{{Name: "n", Value: fmt.Sprint(i)}}
	})
	var open []command.Leased
	for range 50 {
		s.Advance(time.Duration(rng.IntN(3)) * 700 * time.Microsecond)
		switch n := rng.IntN(20); {
		case n == 0:
			seek := s.operation(record.ActionSeek, workers.Key)
			seek.SeekTo = fmt.Sprint("0-", 1+rng.IntN(60))
			s.must(seek)
		case n < 9:
			for _, l := range s.lease(uint32(1 + rng.IntN(6))) {
				open, ids = append(open, l), append(ids, l.Receipt.ID)
			}
		case len(open) > 0:
			from := rng.IntN(len(open))
			to := min(from+1+rng.IntN(4), len(open))
			v := []command.Verdict{command.VerdictAck, command.VerdictAck, command.VerdictAck, command.VerdictExtend, command.VerdictPermanent}[rng.IntN(5)]
			if s.settleTogether(workers, v, open[from:to]); v != command.VerdictExtend {
				open = slices.Delete(open, from, to)
			}
		}
	}
	s.recount()
	return ids
}

// comparableView is all that a read shows of a message, apart from its ID and the hash of its lease's token.
func comparableView(s *streamShard, id record.MessageID) string {
	v, err := query.GetMessage(s.State, id, true)
	noError(s.t, err)
	m, g := *v.Message, *v.Generations[0].Generation
	a := *g.Newest
	source, lease := *m.Source, *a.Lease
	m.ID, m.Source, m.Small, g.Newest, a.Lease, a.RequestHash = record.MessageID{}, nil, nil, nil, nil, [32]byte{}
	m.SharedIn = 0
	return fmt.Sprintf("%+v\n%+v\n%+v\n%+v\n%+v\n%d %s", m, source, g, a, lease, len(v.Generations[0].Attempts), v.Payload)
}

func listed(s *streamShard, f query.MessageFilter, ids []record.MessageID) (numbers []int) {
	for cursor, more := []byte(nil), true; more; more = cursor != nil {
		page, err := query.FindMessages(s.State, s.workersLane(), f, cursor, 3)
		noError(s.t, err)
		for _, it := range page.Items {
			numbers = append(numbers, slices.Index(ids, it.Ref.ID))
		}
		cursor = page.More
	}
	return numbers
}

func madeOf(s *streamShard, offset uint64, ids []record.MessageID) (numbers []int) {
	noError(s.t, query.ScanEntryMessages(s.State, orders, offset, offset, func(m *record.Message) (bool, error) {
		numbers = append(numbers, slices.Index(ids, m.ID))
		return true, nil
	}))
	slices.Sort(numbers)
	return numbers
}

func cappedOrders(s *streamShard, maxlen uint64) {
	d := shardtest.Stream(orders.Key, stream.Stream{Maxlen: &maxlen})
	d.Version = 2
	s.install(d)
	s.Advance(2 * time.Minute) // past the time for which retention holds back after a change
}

func groupKeeping(name string, life *time.Duration, f stream.Filter) record.Destination {
	return shardtest.Subscription(orders.Key+name, stream.Subscription{Type: stream.Group, PayloadRetention: life, Filter: f}, 3)
}

func TestThreeGroupsShareOneCopy(t *testing.T) {
	const size, maxlen, published = 2048, 250, 2500
	for _, life := range []*time.Duration{nil, new(time.Duration(0))} {
		names := []string{"workers", "b", "c"}
		s := newRowShard(t)
		for _, name := range names {
			s.install(groupKeeping(name, life, stream.Filter{}))
		}
		cappedOrders(s, maxlen)
		var first []command.Leased
		for range published / 100 {
			s.Advance(time.Second)
			s.publishMany(100, size, nil)
			for _, name := range names {
				group := shardtest.Part(orders.Key+name, 0)
				leased := s.leaseOf(group, 100)
				first = append(first, leased[0])
				s.settleTogether(group, command.VerdictAck, leased)
			}
			s.trim()
		}
		s.trimAll()
		copies, payload := published, strings.Repeat("0", size)
		if life != nil {
			copies, payload = maxlen, ""
		}
		if _, bytes := s.stored(); bytes < copies*size || bytes > copies*size*12/10 || s.payloadOf(first[0]) != payload {
			t.Errorf("payload retention %v: %d bytes for %d payloads; the first has %d bytes", life, bytes, copies, len(s.payloadOf(first[0])))
		}
		s.Advance(7 * 24 * time.Hour)
		s.trimAll()
		if _, bytes := s.stored(); bytes > maxlen*size*12/10 {
			t.Errorf("payload retention %v: %d bytes after the groups' retention", life, bytes)
		}
	}
}

func TestTrimmingLeavesWhatIsNotAcked(t *testing.T) {
	for _, size := range []int{10, 2048} {
		s := newRowShard(t, groupKeeping("workers", new(time.Duration(0)), stream.Filter{}))
		cappedOrders(s, 1)
		s.publishMany(6, size, nil)
		leased := s.lease(5)
		acked, dead, retried, hung := leased[0], leased[1], leased[2], leased[3:]
		s.settle(command.VerdictAck, acked)
		s.settle(command.VerdictPermanent, dead)
		s.settle(command.VerdictNack, retried)
		for range 4 {
			s.trimAll()
			s.Advance(25 * time.Second)
			s.settle(command.VerdictExtend, hung...)
		}
		if p, err := query.OpenPartition(s.State, orders); err != nil || p.Trimmed != 5 || p.Retained != 0 {
			t.Fatalf("a hung handler keeps the trimmed entries: %+v, %v", p, err)
		}
		for _, l := range leased[1:] {
			if s.payloadOf(l) != string(l.Entry.Payload) {
				t.Errorf("the message of entry %d lost its payload", l.Entry.Offset)
			}
		}
		replay := s.operation(record.ActionReplay, "")
		replay.AllowDuplicate, replay.Selection.Messages = true, []record.MessageID{acked.Receipt.ID, dead.Receipt.ID}
		if op := s.must(replay).Operation; op.Applied != 1 || op.Refusals[0].Reason != record.ErrPayloadRemoved.Reason {
			t.Errorf("replaying an acked message and a dead letter: %+v", op)
		}
		s.settle(command.VerdictAck, hung...)
		s.Advance(time.Second)
		s.must(&command.DropPayloads{Lane: s.workersLane().ID, Before: s.Now, Max: 10})
		if s.payloadOf(hung[0]) != "" {
			t.Error("the copy of a hung handler's payload outlives its ack")
		}
		s.recount()
	}
}

func TestOnlyEntriesThatAGroupTookAreRetained(t *testing.T) {
	s := newRowShard(t, groupKeeping("workers", nil, stream.Filter{Origin: "shop"}))
	cappedOrders(s, 1)
	s.publishMany(1000, 100, func(i int, e *record.StreamEntry) {
		if i%100 == 0 {
			e.Origin = "shop"
		}
	})
	leased := s.lease(100)
	s.settle(command.VerdictAck, leased[:9]...)
	s.settle(command.VerdictPermanent, leased[9])
	s.publishMany(1000, 100, func(_ int, e *record.StreamEntry) { e.Origin = "shop" }) // the group has stopped
	s.trimAll()
	if p, err := query.OpenPartition(s.State, orders); err != nil || p.Trimmed != 1999 || p.Retained != 10 {
		t.Fatalf("%+v, %v", p, err)
	}
	for _, l := range leased {
		if s.payloadOf(l) != string(l.Entry.Payload) {
			t.Errorf("the message of entry %d lost its payload", l.Entry.Offset)
		}
	}
}

func TestRowsOfALargeReadEnd(t *testing.T) {
	start := func() *streamShard {
		s := newRowShard(t, workerGroup())
		s.publishMany(1000, 1, nil)
		s.settleTogether(workers, command.VerdictAck, s.lease(1000)[250:260])
		return s
	}
	t.Run("with their leases", func(t *testing.T) {
		s := start()
		s.Advance(time.Minute)
		for more := true; more; {
			due, err := query.ScanDeadlines(s.State, s.Now, 256)
			noError(t, err)
			var cmds []command.Command
			for _, it := range due {
				cmds = append(cmds, &command.Expire{ID: it.Ref.ID, Generation: it.Ref.Generation})
			}
			s.run(cmds...)
			more = len(due) > 0
		}
		if n := s.workersLane().Counts; n.OpenAttempts != 0 || n.Pending() != 990 {
			t.Errorf("%+v", n)
		}
		s.recount()
	})
	t.Run("with their group", func(t *testing.T) {
		s := start()
		step := s.operation(record.ActionCloseLane, workers.Key)
		for step.Max = 100; !s.must(step).Operation.Done; {
			step.Step++
		}
		if n := s.workersLane().Counts; n.Pending() != 0 {
			t.Errorf("%+v", n)
		}
		s.recount()
	})
}

func TestRestoreMarksOpenRows(t *testing.T) {
	s := newRowShard(t, workerGroup())
	s.publishMany(2, 1, nil)
	leased := s.lease(2)
	s.settle(command.VerdictAck, leased[0])
	var restore *shard.Restore
	s.Shard, restore = restored(t, s.Shard, shardtest.Incarnation, shardtest.Incarnation+1, s.Index)
	for i, l := range leased {
		g, err := query.GetGeneration(s.State, l.Receipt.Ref)
		if noError(t, err); g.PossibleDuplicate != (i == 1) || restore.Duplicates != 1 {
			t.Errorf("message %d: possible duplicate %v, of %d", i, g.PossibleDuplicate, restore.Duplicates)
		}
	}
	s.settle(command.VerdictAck, leased[1])
	if g, err := query.GetGeneration(s.State, leased[1].Receipt.Ref); err != nil || g.Newest.SideEffect != policy.Published {
		t.Errorf("an ack with the old cluster's receipt: %+v, %v", g, err)
	}
	s.recount()
}
