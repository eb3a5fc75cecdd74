package shard_test

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/test/support/shardtest"
)

// Payloads that say what an entry does to its handler.
const (
	healthyEntry = "healthy"
	failingEntry = "fails"
	killingEntry = "kills"
)

// failureWorld runs workers that read ahead against one group with default options. It keeps its own account of which
// failures may use a retry, from what the workers saw alone.
type failureWorld struct {
	*streamShard
	rng     *rand.Rand
	seen    map[string]int
	held    [][]heldLease // by worker
	lives   []int
	downTo  policy.Time
	other   string // the key of a second group, which reads nothing
	others  uint32
	seeking bool

	run        map[record.Ref]bool // messages that have failed since the last ack
	abandoned  map[record.Ref]heldLease
	chargeable map[record.Ref]int
	leased     map[record.Ref]command.Leased
	covered    map[uint64]bool // offsets that were leased, or skipped by a seek
}

type heldLease struct {
	command.Leased
	trial, alone bool
}

func (w *failureWorld) open() bool { return len(w.run) >= 10 }

func (w *failureWorld) fail(l heldLease) {
	if !w.open() || l.trial {
		w.chargeable[l.Receipt.Ref]++
	}
	if w.run[l.Receipt.Ref] = true; w.open() {
		w.seen["failure while open"]++
	}
}

func (w *failureWorld) kill(worker int) {
	for _, l := range w.held[worker] {
		l.alone = len(w.held[worker]) == 1
		w.abandoned[l.Receipt.Ref] = l
	}
	w.held[worker] = nil
	w.lives[worker]++
}

func (w *failureWorld) work(worker int) {
	for _, l := range w.readAs(fmt.Sprint(worker, "-", w.lives[worker]), uint32(max(8+12*worker-len(w.held[worker]), 0))) {
		w.held[worker] = append(w.held[worker], heldLease{Leased: l, trial: w.open()})
		w.leased[l.Receipt.Ref], w.covered[l.Entry.Offset] = l, true
	}
	for range min(len(w.held[worker]), 5) {
		l := w.held[worker][0]
		switch kind := string(l.Entry.Payload); {
		case kind == killingEntry:
			w.kill(worker)
			return
		case kind == failingEntry || w.Now < w.downTo:
			w.settle(command.VerdictNack, l.Leased)
			w.fail(l)
		default:
			w.settle(command.VerdictAck, l.Leased)
			clear(w.run)
		}
		w.held[worker] = w.held[worker][1:]
	}
}

func (w *failureWorld) step() {
	busy := false
	for worker := range w.held {
		w.work(worker)
		busy = busy || len(w.held[worker]) > 0
	}
	pause := 2 * time.Second
	if busy {
		pause = 200 * time.Millisecond
	}
	for _, ref := range w.pass(pause) {
		if l := w.abandoned[ref]; l.alone {
			w.fail(l)
		}
	}
}

func (w *failureWorld) disturb() {
	switch n := w.rng.IntN(100); {
	case n < 15:
		for range 1 + w.rng.IntN(25) {
			kind := map[int]string{0: killingEntry, 1: failingEntry, 2: failingEntry}[w.rng.IntN(60)]
			if kind == "" {
				kind = healthyEntry
			}
			c := shardtest.Publish(orders, kind)
			c.Entry.OrderingKey = map[int]string{0: "a", 1: "b"}[w.rng.IntN(12)]
			w.must(c)
		}
	case n < 18:
		w.downTo = w.Now.Add(time.Duration(w.rng.IntN(60)) * time.Second)
	case n < 21:
		w.kill(w.rng.IntN(len(w.held)))
	case n < 22 && w.seeking:
		w.seek([]string{"beginning", "end"}[w.rng.IntN(2)])
	case n < 24:
		w.toggleOther()
	}
	before := w.partition().DroppedUnread
	if w.trim(); w.other != "" && w.partition().DroppedUnread != before {
		w.t.Fatalf("unread entries went although the stream has two groups")
	}
}

func (w *failureWorld) partition() *record.Partition {
	p, err := query.OpenPartition(w.State, orders)
	noError(w.t, err)
	return p
}

func (w *failureWorld) seek(to string) {
	p := w.partition()
	cursor, err := record.GetCursor(w.State, workers)
	noError(w.t, err)
	for offset := uint64(1); to == "end" && offset <= p.Head; offset++ {
		// What retention has dropped stays lost, and must stay counted.
		if offset > p.Trimmed || offset <= cursor.Offset && w.hasMessage(offset) {
			w.covered[offset] = true
		}
	}
	for c := w.seekTo(to); !w.must(c).Operation.Done; {
		c.Step++
	}
	w.seen["seek"]++
}

func (w *failureWorld) hasMessage(offset uint64) (found bool) {
	noError(w.t, query.ScanEntryMessages(w.State, orders, offset, offset, func(*record.Message) (bool, error) {
		found = true
		return false, nil
	}))
	return found
}

func (w *failureWorld) toggleOther() {
	d := shardtest.Subscription(w.other, stream.Subscription{Type: stream.Group}, 3)
	if w.other == "" {
		w.others++
		d.Name = stream.SubscriptionKey(orders.Key, "other", w.others)
		w.other = d.Name
	} else {
		d.Version, d.Deleted, w.other = 2, true, ""
		w.seen["delete"]++
	}
	w.install(d)
}

func (w *failureWorld) judge() {
	for ref, l := range w.leased {
		state, kind := w.ledger(l).Generation.State, string(l.Entry.Payload)
		w.seen[kind+" "+state.String()]++
		switch {
		case state == record.StateDelivered && kind == healthyEntry:
		case state != record.StateDeadLettered:
			w.t.Fatalf("entry %d (%s) is %s", l.Entry.Offset, kind, state)
		case w.chargeable[ref] != 4:
			w.t.Fatalf("entry %d (%s) is a dead letter after %d failures that may use a retry", l.Entry.Offset, kind, w.chargeable[ref])
		}
	}
	p := w.partition()
	missed := p.Head - uint64(len(w.covered))
	if w.seen["dropped"] += int(missed); missed > p.DroppedUnread || missed < p.DroppedUnread && !w.seeking {
		w.t.Fatalf("%d entries were never read, and %d are counted", missed, p.DroppedUnread)
	}
	w.recount()
}

func TestFailuresNeedNobody(t *testing.T) {
	seen := map[string]int{}
	for _, seed := range streamSeeds(t, 10) {
		t, rng := seeded{t, seed}, rand.New(rand.NewPCG(seed, 3))
		count := 1 + rng.IntN(3)
		w := &failureWorld{
			streamShard: newRowShard(t, defaultGroup()), rng: rng, seen: seen, held: make([][]heldLease, count), lives: make([]int, count),
			seeking: seed%2 == 0, run: map[record.Ref]bool{}, abandoned: map[record.Ref]heldLease{}, chargeable: map[record.Ref]int{},
			leased: map[record.Ref]command.Leased{}, covered: map[uint64]bool{},
		}
		cappedOrders(w.streamShard, []uint64{0, 10, 40}[rng.IntN(3)])
		for range 200 {
			w.disturb()
			w.step()
		}
		for end := w.Now.Add(2 * time.Hour); ; w.step() {
			if v := groupView(t, w.State, workers); v.Lane.Counts.Pending() == 0 && v.Cursor.Offset == v.Partition.Head {
				break
			} else if w.Now > end {
				t.Fatalf("%d messages are still pending", v.Lane.Counts.Pending())
			}
		}
		w.judge()
	}
	t.Log(seen)
	for _, want := range []string{"fails DEAD_LETTERED", "kills DEAD_LETTERED", "healthy DELIVERED", "failure while open", "seek", "delete", "dropped"} {
		if seen[want] == 0 {
			t.Errorf("no history reaches %q", want)
		}
	}
}
