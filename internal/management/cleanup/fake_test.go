package cleanup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/sealane/sealane/controlops"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard"
	"github.com/sealane/sealane/shard/check"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/test/support/shardtest"
)

// state is an ordered map that stays quick when writes and scans alternate.
type state struct {
	pairs []pair
	bytes int
}

type pair struct{ key, value []byte }

func (s *state) find(key []byte) (int, bool) {
	return slices.BinarySearchFunc(s.pairs, key, func(p pair, k []byte) int { return bytes.Compare(p.key, k) })
}

func (s *state) Get(key []byte) ([]byte, bool, error) {
	if i, ok := s.find(key); ok {
		return s.pairs[i].value, true, nil
	}
	return nil, false, nil
}

func (s *state) Set(key, value []byte) error {
	i, ok := s.find(key)
	if !ok {
		s.pairs = slices.Insert(s.pairs, i, pair{key: bytes.Clone(key)})
		s.bytes += len(key)
	}
	s.bytes += len(value) - len(s.pairs[i].value)
	s.pairs[i].value = bytes.Clone(value)
	return nil
}

func (s *state) Delete(key []byte) error {
	if i, ok := s.find(key); ok {
		s.bytes -= len(key) + len(s.pairs[i].value)
		s.pairs = slices.Delete(s.pairs, i, i+1)
	}
	return nil
}

func (s *state) Fetch([][]byte) error { return nil }

func (s *state) Scan(lower, upper []byte, reverse bool, fn func(key, value []byte) (bool, error)) error {
	from, _ := s.find(lower)
	to := len(s.pairs)
	if upper != nil {
		to, _ = s.find(upper)
	}
	span := slices.Clone(s.pairs[from:max(from, to)])
	if reverse {
		slices.Reverse(span)
	}
	for _, p := range span {
		if more, err := fn(p.key, p.value); err != nil || !more {
			return err
		}
	}
	return nil
}

const shardCount = 4

// fake is a cluster of bare state machines, with the installer's and the coordinator's parts done inline.
type fake struct {
	t        *testing.T
	cleaner  *cleaner
	now      policy.Time
	index    uint64
	catalog  state
	states   [shardCount]state
	machines [shardCount]*shard.Machine

	proposals int         // of the cleaner
	fails     func() bool // whether its next call fails
	// lagging is a shard that gets its installs only from catchUp, or -1.
	lagging int
	// installs and steps are kept, if keep is set, so that they can arrive again late.
	keep bool
	sent []func()
}

func newFake(t *testing.T, version uint32) *fake {
	f := &fake{t: t, now: shardtest.Start, lagging: -1, fails: func() bool { return false }}
	f.cleaner = &cleaner{cluster: f}
	for i := range f.machines {
		f.machines[i] = shard.NewMachine(uint16(i), 7)
	}
	f.order(&catalog.FoundCluster{Incarnation: 7, Shards: shardCount})
	f.raise(version)
	return f
}

func (f *fake) must(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

func (f *fake) raise(to uint32) {
	f.order(&catalog.RaiseVersion{To: to})
	for _, number := range f.cleaner.allShards() {
		f.apply(number, &command.RaiseVersion{To: to})
	}
}

func (f *fake) try(c catalog.Command) catalog.Result {
	f.t.Helper()
	f.index++
	f.now++
	results, err := catalog.Apply(&f.catalog, &catalog.Entry{Index: f.index, Stamp: f.now, Commands: []catalog.Command{c}})
	f.must(err)
	return results[0]
}

func (f *fake) order(c catalog.Command) catalog.Result {
	f.t.Helper()
	r := f.try(c)
	f.must(r.Err)
	return r
}

func (f *fake) apply(number uint16, c command.Command) command.Result {
	f.t.Helper()
	f.index++
	results, _, err := f.machines[number].ApplyEntry(&f.states[number], &command.Entry{Index: f.index, Stamp: f.now, Commands: []command.Command{c}})
	f.must(err)
	return results[0]
}

func (f *fake) send(number uint16, c command.Command) command.Result {
	f.t.Helper()
	if f.keep {
		f.sent = append(f.sent, func() { f.apply(number, c) })
	}
	r := f.apply(number, c)
	f.must(r.Err())
	return r
}

var errUnreachable = errors.New("unreachable")

func (f *fake) control() catalog.Reader { return &f.catalog }
func (f *fake) leadsControl() bool      { return true }
func (f *fake) shards() uint32          { return shardCount }
func (f *fake) leads(uint16) bool       { return true }

func (f *fake) proposeControl(_ context.Context, c catalog.Command) error {
	if f.fails() {
		return errUnreachable
	}
	f.proposals++
	return f.try(c).Err
}

func (f *fake) view(_ context.Context, number uint16, fn func(record.Reader, policy.Time) error) error {
	if f.fails() {
		return errUnreachable
	}
	return fn(&f.states[number], f.now)
}

func (f *fake) propose(_ context.Context, number uint16, c command.Command) error {
	if f.fails() {
		return errUnreachable
	}
	f.proposals++
	if f.keep {
		f.sent = append(f.sent, func() { f.apply(number, c) })
	}
	return f.apply(number, c).Err()
}

func (f *fake) rounds(n int) {
	f.t.Helper()
	for range n {
		f.now = f.now.Add(roundEvery)
		if err := f.cleaner.run(f.t.Context()); !errors.Is(err, errUnreachable) {
			f.must(err)
		}
	}
}

func (f *fake) install(v catalog.Version) {
	epoch, ok, err := catalog.Installable(&f.catalog, &v)
	f.must(err)
	holders, err := catalog.Holders(f.cleaner.control(), &v, f.cleaner.shards())
	f.must(err)
	d := shardtest.Destination(v.Spec.Name)
	d.Version, d.Deleted, d.Target, d.Spread = v.Version, v.Deleted, v.Spec.Target.Spec, v.Spec.Lane.Spread
	for _, number := range holders {
		if ok && int(number) != f.lagging {
			f.send(number, &command.InstallDestination{Destination: d, Epoch: epoch})
		}
	}
}

// catchUp installs everything, as a shard's new leader does.
func (f *fake) catchUp() {
	f.lagging = -1
	f.must(catalog.All(&f.catalog, func(v catalog.Version) error {
		f.install(v)
		return nil
	}))
}

func definition(name, kind string, spec []byte) *catalog.ApplyDestination {
	return &catalog.ApplyDestination{Namespace: "default", Spec: catalog.Destination{
		Name: name, Lane: catalog.LaneLimits{Spread: 2}, Target: &catalog.Target{Kind: kind, Spec: spec},
	}}
}

func (f *fake) destination(name string, spec []byte) catalog.Version {
	v := f.order(definition(name, "http", spec)).Version
	f.install(v)
	return v
}

func (f *fake) named(o catalog.Object, name string) catalog.Named {
	n, err := o.Lookup(&f.catalog, "default", name)
	f.must(err)
	return n
}

func (f *fake) stream(name string) string {
	key := f.named(catalog.Streams, name).NextKey("", name)
	d := shardtest.Stream(key, stream.Stream{Shards: []uint16{shardOf(key, 0), shardOf(key, 1)}})
	f.install(f.order(definition(key, stream.KindStream, d.Target)).Version)
	return key
}

func (f *fake) subscribe(of, name string, s stream.Subscription) string {
	key := f.named(catalog.Subscriptions, name).NextKey(of, name)
	f.install(f.order(definition(key, stream.KindSubscription, shardtest.Subscription(key, s, 1).Target)).Version)
	return key
}

func shardOf(name string, slot uint32) uint16 {
	return catalog.ShardOf("default", name, slot, shardCount)
}

// remove runs the operation that deletes a definition.
func (f *fake) remove(name string) {
	w := &controlops.Work{Kind: controlops.CloseLane, Namespace: "default", Destination: name, AllSlots: true, Force: true}
	switch {
	case stream.IsStream(name):
		w.Kind = controlops.DeleteStream
	case stream.IsKey(name):
		w.Kind = controlops.DeleteSubscription
	default:
		w.Verdict = command.ResolveDeadLetter
	}
	order := controlops.Order{ID: fmt.Sprint("default/op-", f.index), Hash: w.Hash(""), Work: w}
	r := f.order(&catalog.RegisterOperation{ID: order.ID, Hash: order.Hash, Kind: w.Kind, Work: w})
	f.install(r.Version)
	epoch, err := catalog.Epoch(&f.catalog)
	f.must(err)
	for i := range r.Operation.Targets {
		target := &r.Operation.Targets[i]
		number := uint16(target.Group - 1)
		slots, err := catalog.SlotsIn(&f.catalog, w, number)
		f.must(err)
		step := order.Step(number, slots, 0, 0, false)
		step.Epoch = epoch
		target.State = controlops.ResultOf(f.send(number, step).Operation).State
	}
	f.order(&catalog.RecordTargets{ID: order.ID, ExpectVersion: r.Operation.Version, Targets: r.Operation.Targets})
}

// submit leaves a cancelled message in the first lane of a destination.
func (f *fake) submit(name string) {
	number := shardOf(name, 0)
	c := shardtest.NewShard().Submit(name, "payload")
	c.ID = record.NewMessageID(7, number, int64(f.index), [10]byte{})
	f.must(f.apply(number, c).Err())
	f.must(f.apply(number, &command.Cancel{ID: c.ID}).Err())
}

// expire does what retention does in the end: it removes all ended messages, and empties deleted partitions.
func (f *fake) expire() {
	for _, number := range f.cleaner.allShards() {
		r := &f.states[number]
		lanes, err := query.ScanLanes(r, 0, 1000)
		f.must(err)
		for _, l := range lanes {
			for s := record.StateDelivered; s <= record.StateSuperseded; s++ {
				f.apply(number, &command.Trim{Lane: l.ID, State: s, Before: f.now.Add(time.Hour), Max: record.MaxTrim})
			}
		}
		f.must(query.ScanPartitions(r, func(p *record.Partition) (bool, error) {
			plan, err := query.PlanTrim(r, p, f.now, record.MaxTrim)
			if plan.Due {
				f.apply(number, &plan.TrimEntries)
			}
			return true, err
		}))
	}
}

func (f *fake) verify() {
	f.t.Helper()
	for i := range f.states {
		if problems, err := check.Check(&f.states[i]); err != nil || len(problems) > 0 {
			f.t.Fatalf("shard %d: %q, %v", i, problems, err)
		}
	}
}

// size is what the control group and the shards hold.
type size struct{ controlKeys, controlBytes, shardKeys, shardBytes int }

func (f *fake) size() size {
	s := size{controlKeys: len(f.catalog.pairs), controlBytes: f.catalog.bytes}
	for i := range f.states {
		s.shardKeys += len(f.states[i].pairs)
		s.shardBytes += f.states[i].bytes
	}
	return s
}

func (f *fake) versions(name string) []uint64 {
	versions, err := catalog.VersionsUpTo(&f.catalog, catalog.Name{Namespace: "default", Name: name}, 1<<64-1)
	f.must(err)
	return versions
}

func (f *fake) wantIdle() {
	f.t.Helper()
	before := f.proposals
	if f.rounds(2 * maxPause); f.proposals != before {
		f.t.Errorf("%d proposals with nothing to remove", f.proposals-before)
	}
}
