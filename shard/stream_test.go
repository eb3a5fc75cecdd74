package shard_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/check"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/storage"
	"github.com/sealane/sealane/test/support/shardtest"
)

var (
	orders  = shardtest.Part("orders:", 0)
	workers = shardtest.Part("orders:workers", 0)
	hooks   = shardtest.Part("orders:hooks", 0)
)

// streamShard is a shard at version 8 with the stream "orders" and the destination "d".
type streamShard struct {
	*shardtest.Shard
	t       fataler
	written int // by the last entry

	checksRemovals bool // run does, which takes a copy of the state
}

func newStreamShard(t fataler, definitions ...record.Destination) *streamShard {
	s := &streamShard{Shard: shardtest.NewShard(), t: t}
	s.must(&command.RaiseVersion{To: 8})
	s.install(shardtest.Destination("d"), shardtest.Stream(orders.Key, stream.Stream{}))
	s.install(definitions...)
	return s
}

func workerGroup() record.Destination {
	return shardtest.Subscription(workers.Key, stream.Subscription{Type: stream.Group}, 3)
}

func pushToD() record.Destination {
	return shardtest.Subscription(hooks.Key, stream.Subscription{Type: stream.Push, Destination: "d"}, 0)
}

// run applies one entry, which must fit a storage batch.
func (s *streamShard) run(cmds ...command.Command) []command.Result {
	s.t.Helper()
	s.Index++
	st := &meter{Mem: s.State, written: map[string]int{}}
	e := &command.Entry{Index: s.Index, Stamp: s.Now, Owner: s.Owner, Commands: cmds}
	if s.checksRemovals {
		checkRemovals(s.t, s.State, e)
	}
	results, _ := apply(s.t, s.Machine, st, e)
	if s.written = st.bytes(); s.written > storage.MaxBatchBytes || st.longestKey > storage.MaxKeyBytes {
		s.t.Fatalf("an entry with a %T writes %d bytes and uses a key of %d", cmds[0], s.written, st.longestKey)
	}
	return results
}

func (s *streamShard) must(cmds ...command.Command) (last command.Result) {
	s.t.Helper()
	for _, last = range s.run(cmds...) {
		noError(s.t, last.Err())
	}
	return last
}

func (s *streamShard) install(definitions ...record.Destination) {
	for _, d := range definitions {
		s.must(&command.InstallDestination{Destination: d})
	}
}

func (s *streamShard) lease(count uint32) []command.Leased {
	leased, err := command.DecodeLeases(s.must(&command.Lease{Part: workers, Count: count, MaxBytes: 1 << 30}).Stream.Leases, record.Token{})
	noError(s.t, err)
	return leased
}

func (s *streamShard) settle(v command.Verdict, leased ...command.Leased) {
	for _, l := range leased {
		s.must(&command.Settle{Namespace: "default", Subscription: workers.Key, Receipt: l.Receipt, Verdict: v})
	}
}

func (s *streamShard) operation(a record.ControlAction, key string) *command.ControlStep {
	return &command.ControlStep{
		OperationID: fmt.Sprint("op", s.Index), Action: a, Namespace: "default", Step: 1, Verdict: command.ResolveDeadLetter,
		Selection: command.Selection{Destination: key},
	}
}

// trim carries out one plan for each partition, and reports whether any was due.
func (s *streamShard) trim() (due bool) {
	noError(s.t, query.ScanPartitions(s.State, func(p *record.Partition) (bool, error) {
		plan, err := query.PlanTrim(s.State, p, s.Now, record.MaxTrim)
		if due = due || plan.Due; plan.Due {
			s.must(&plan.TrimEntries)
		}
		return true, err
	}))
	return due
}

func (s *streamShard) recount() { recount(s.t, s.State, &command.Entry{Index: s.Index}) }

func TestStreamsNeedVersion8(t *testing.T) {
	r, _, err := shardtest.NewShard().Apply(&command.InstallDestination{Destination: shardtest.Stream(orders.Key, stream.Stream{})})
	if err != nil || !errors.Is(r[0].Err(), record.ErrNotSupported) {
		t.Errorf("a definition at version 7: %+v, %v", r, err)
	}
}

func TestGroupDeadLetterWaitsForItsExport(t *testing.T) {
	group := workerGroup()
	group.ExportTo = "d"
	s := newStreamShard(t, group)
	s.must(shardtest.Publish(orders, "poison"))
	var ref record.Ref
	for range 10 {
		for _, l := range s.lease(1) {
			ref = l.Receipt.Ref
			s.settle(command.VerdictNack, l)
		}
		s.Advance(time.Second)
	}
	letter, err := query.GetDeadLetter(s.State, ref)
	if err != nil || letter == nil || letter.Attempts != 4 || letter.RetryCount != 3 {
		t.Fatalf("%+v, %v", letter, err)
	}
	exports, _, err := query.LaneByName(s.State, "default", "d", record.ExportSlot(shardtest.ShardNumber))
	noError(t, err)
	export := func(n uint32, o record.Outcome) (removed uint32, size int) {
		s.Advance(24 * time.Hour)
		removed = s.must(&command.LaneEvent{Lane: exports.ID, Target: 1, Event: command.LaneReadyToTry},
			&command.ExportAdmit{ID: ref.ID, Generation: 1, Attempt: n, Version: 1},
			&command.ExportOutcome{ID: ref.ID, Generation: 1, Attempt: n, Outcome: o},
			&command.Trim{Lane: letter.Lane, State: record.StateDeadLettered, Before: s.Now, Max: 1}).Removed
		noError(t, s.State.Scan(nil, nil, false, func(k, v []byte) (bool, error) { size += len(k) + len(v); return true, nil }))
		return removed, size
	}
	steady := 0
	for n := uint32(1); n < 100; n++ {
		removed, size := export(n, record.Outcome{SideEffect: policy.NotPublished, Disposition: policy.LaneUnavailable})
		if n <= 20 {
			steady = size + 8 // numbers get longer
		}
		if removed > 0 || size > steady || len(s.lease(1)) > 0 {
			t.Fatalf("export %d: removed %d; %d bytes, at first %d", n, removed, size, steady)
		}
	}
	if removed, _ := export(100, record.Outcome{SideEffect: policy.Published, Disposition: policy.OK}); removed != 1 {
		t.Error("the dead letter is still held after its export")
	}
	s.recount()
}

const firstStreamKind, relayMarkKind, holdKind = 0x1d, 0x26, 0x27

// everyStreamKey leaves at least one key of each kind that streams have.
func everyStreamKey(t fataler) *streamShard {
	s := newStreamShard(t, shardtest.Subscription(workers.Key, stream.Subscription{Type: stream.Group, Maxlen: 2}, 3))
	for i, payload := range []string{"trimmed", "small", strings.Repeat("x", 513)} {
		c := shardtest.Publish(orders, payload)
		c.Entry.IdempotencyKey = fmt.Sprint("k", i)
		s.must(c)
	}
	s.settle(command.VerdictNack, s.lease(2)[0])
	s.trim()
	s.install(pushToD(), shardtest.Stream("quiet:", stream.Stream{}))
	s.must(s.batch(), &command.HoldEntries{For: time.Minute}, &command.NoteConsumers{Part: workers, Consumers: []uint64{7, 5, 7}})
	s.recount()
	return s
}

func TestGoldenStreamState(t *testing.T) {
	s := everyStreamKey(t)
	datadriven.RunTest(t, "testdata/golden/streams", func(t *testing.T, _ *datadriven.TestData) (out string) {
		for kind := byte(firstStreamKind); kind <= holdKind; kind++ {
			noError(t, s.State.Scan([]byte{kind}, []byte{kind + 1}, false, func(k, v []byte) (bool, error) {
				out += fmt.Sprintf("key   %x\nvalue %.128x\n", k, v)
				return false, nil
			}))
		}
		return out
	})
}

func TestConsumersAreForgotten(t *testing.T) {
	s := everyStreamKey(t)
	for after, want := range map[time.Duration]int{query.ConsumerMemory - 1: 2, query.ConsumerMemory: 0} {
		if n, err := query.ReadConsumers(s.State, workers, s.Now.Add(after)); len(n) != want || err != nil {
			t.Errorf("after %s: %d, %v", after, len(n), err)
		}
	}
}

func TestCheckFindsStreamDamage(t *testing.T) {
	const deadlineKind, consumersKind, groupLaneKind = 0x0c, 0x1f, 0x25
	base := everyStreamKey(t).State
	try := func(what string, damage func(st *shardtest.Mem) error) {
		st := base.Clone()
		noError(t, damage(st))
		if problems, err := check.Check(st); err == nil && len(problems) == 0 {
			t.Errorf("not found: %s", what)
		}
	}
	for n := range base.Len() {
		k, v := nthKey(t, base, n)
		if k[0] < firstStreamKind && k[0] != deadlineKind {
			continue
		}
		if k[0] != consumersKind && k[0] < relayMarkKind { // nothing else implies these records
			try(fmt.Sprintf("%x is missing", k), func(st *shardtest.Mem) error { return st.Delete(k) })
		}
		if k[0] != groupLaneKind { // its value is never read
			try(fmt.Sprintf("%x is cut short", k), func(st *shardtest.Mem) error { return st.Set(k, v[:len(v)-1]) })
		}
		if k[0] != holdKind {
			k[3]++
			try(fmt.Sprintf("%x is stray", k), func(st *shardtest.Mem) error { return st.Set(k, v) })
		}
	}
	for what, change := range map[string]func(*record.Partition, *record.Cursor){
		"head":          func(p *record.Partition, _ *record.Cursor) { p.Head++ },
		"trimmed":       func(p *record.Partition, _ *record.Cursor) { p.Trimmed-- },
		"bytes":         func(p *record.Partition, _ *record.Cursor) { p.Bytes++ },
		"relayed":       func(p *record.Partition, _ *record.Cursor) { p.Relayed = p.Head + 1 },
		"deleted":       func(p *record.Partition, _ *record.Cursor) { p.Deleted = true },
		"cursor ahead":  func(p *record.Partition, c *record.Cursor) { c.Offset = p.Head + 1 },
		"cursor behind": func(_ *record.Partition, c *record.Cursor) { c.Offset = 0 },
		"lane":          func(_ *record.Partition, c *record.Cursor) { c.Lane++ },
		"due":           func(_ *record.Partition, c *record.Cursor) { c.DueFrom = 1<<63 - 1 },
	} {
		try(what, func(st *shardtest.Mem) error { return rewrite(st, workers, change) })
	}
}

func TestDeletedStreamLeavesNoEntries(t *testing.T) {
	s := everyStreamKey(t)
	forever := shardtest.Publish(orders, "x")
	forever.Entry.IdempotencyKey, forever.KeepKey = "forever", 1<<63-1
	s.must(forever)
	s.must(&command.TrimEntries{Part: orders, Revision: 3, Through: 4}, shardtest.Publish(orders, strings.Repeat("x", 513)))
	d := shardtest.Stream(orders.Key, stream.Stream{})
	d.Version, d.Deleted = 2, true
	if s.install(d); !s.trim() || s.trim() {
		t.Error("one plan should be due, and then none")
	}
	for kind := byte(0x1e); kind <= 0x23; kind++ {
		if n := keysOfKind(t, s.State, kind); n > 0 {
			t.Errorf("%d keys of kind %#x are left", n, kind)
		}
	}
	s.recount()
}

// FuzzStreamState damages one key or value. Check and apply may report it or not, but must not panic.
func FuzzStreamState(f *testing.F) {
	base := everyStreamKey(f)
	commands := []command.Command{
		shardtest.Publish(orders, "x"), &command.Lease{Part: workers, Count: 5}, &command.Lease{Part: workers, Count: 5, Recall: true},
		base.batch(), &command.TrimEntries{Part: orders, Revision: 3, Through: 3}, base.operation(record.ActionCloseLane, orders.Key),
	}
	addDamage(f, base.State.Len())
	f.Fuzz(func(t *testing.T, nth, at uint16, with []byte, key bool, which uint8) {
		s := base.Clone()
		if s.State = damaged(t, base.State, nth, at, with, key); !manyAttempts(s.State) {
			readEverything(t, s.State)
			s.Advance(time.Second)
			_, _, _ = s.Apply(commands[int(which)%len(commands):]...)
		}
	})
}
