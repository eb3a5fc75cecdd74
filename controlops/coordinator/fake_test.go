package coordinator_test

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"testing"
	"time"

	"github.com/sealane/sealane/controlops"
	"github.com/sealane/sealane/controlops/coordinator"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/test/support/shardtest"
)

const shards = 4

// fake is a cluster behind the coordinator's ports. It has the real control state machine, and shards that implement
// the contract of a ControlStep and count how often each of their items was changed.
type fake struct {
	t      testing.TB
	mu     sync.Mutex
	st     *shardtest.Mem
	index  uint64
	shards [shards]*fakeShard
	calls  int // of both ports
	// before is called before each call, and after once the call has taken effect. Their errors become the call's.
	before, after func(call int) error
	recordings    int
	roundTrip     time.Duration // of each step
}

type fakeShard struct {
	changed  []int // number of changes, by item
	record   *record.OperationRecord
	steps    int    // proposed
	largest  uint32 // of their sizes
	begun    time.Time
	headless bool              // no leader
	refuse   *record.Rejection // the rejection of every item, if set
	full     int               // number of pages that must wait before any makes progress
}

func newFake(t testing.TB, things int) *fake {
	f := &fake{t: t, st: shardtest.NewMem()}
	for i := range f.shards {
		f.shards[i] = &fakeShard{changed: make([]int, things)}
	}
	f.must(&catalog.FoundCluster{Incarnation: 7, Shards: shards, Founders: []catalog.Node{{ID: "n1", Replica: "n1@0000000000000001", PeerAddress: "n1:1", Boot: 1}}})
	f.must(&catalog.ApplyDestination{Namespace: "ns", Spec: catalog.Destination{Name: "d", Lane: catalog.LaneLimits{Spread: shards}}})
	return f
}

func (f *fake) apply(c catalog.Command) catalog.Result {
	f.index++
	r, err := catalog.Apply(f.st, &catalog.Entry{Index: f.index, Stamp: policy.Time(time.Now().UnixNano()), Commands: []catalog.Command{c}})
	if err != nil {
		f.t.Fatal(err)
	}
	return r[0]
}

func (f *fake) must(c catalog.Command) *catalog.Operation {
	f.t.Helper()
	f.mu.Lock()
	defer f.mu.Unlock()
	r := f.apply(c)
	if r.Err != nil {
		f.t.Fatal(r.Err)
	}
	return r.Operation
}

// order registers an operation under the id "a".
func (f *fake) order(w controlops.Work) {
	f.t.Helper()
	w.Namespace = "ns"
	f.must(&catalog.RegisterOperation{ID: "a", Hash: w.Hash("why"), Kind: w.Kind, Work: &w, Actor: "ann", Reason: "why"})
}

func (f *fake) operation() catalog.Operation {
	f.mu.Lock()
	defer f.mu.Unlock()
	o, ok, err := catalog.GetOperation(f.st, "a")
	if err != nil || !ok {
		f.t.Fatalf("%v %v", ok, err)
	}
	return o
}

// call runs one call of a port between its two hooks.
func (f *fake) call(ctx context.Context, do func() error) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if ctx.Err() != nil {
		return ctx.Err()
	}
	f.calls++
	n := f.calls
	if f.before != nil {
		if err := f.before(n); err != nil {
			return err
		}
	}
	if err := do(); err != nil {
		return err
	}
	if f.after != nil {
		return f.after(n)
	}
	return nil
}

func (f *fake) Read(ctx context.Context, fn func(catalog.Reader) error) error {
	return f.call(ctx, func() error { return fn(f.st) })
}

func (f *fake) Propose(ctx context.Context, c catalog.Command) (r catalog.Result, err error) {
	err = f.call(ctx, func() error {
		f.recordings++
		r = f.apply(c)
		return nil
	})
	return r, err
}

func (*fake) Feed(context.Context, uint16, []uint32, *command.ControlStep, []record.Ref) ([]record.Ref, bool, error) {
	return nil, true, nil
}

func (f *fake) Step(ctx context.Context, number uint16, c *command.ControlStep) (r command.Result, err error) {
	<-time.After(f.roundTrip)
	for f.waits(number) { // held back, as a proposal without a leader is, and taken when there is one
		select {
		case <-ctx.Done():
			return r, ctx.Err()
		case <-time.After(100 * time.Millisecond):
		}
	}
	err = f.call(ctx, func() error {
		r = f.shards[number].step(c)
		return nil
	})
	return r, err
}

func (f *fake) waits(number uint16) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.shards[number].headless
}

// step implements the contract of command.ControlStep.
func (s *fakeShard) step(c *command.ControlStep) command.Result {
	s.steps++
	s.largest = max(s.largest, c.Max)
	if s.record == nil {
		s.record = &record.OperationRecord{ID: c.OperationID, Hash: c.Hash, FirstIndex: 5, DryRun: c.DryRun}
		s.begun = time.Now()
	}
	r := s.record
	switch {
	case r.Hash != c.Hash:
		return command.Result{Rejected: record.ErrOperationConflict}
	case r.Done || !c.End && c.Step != r.Steps+1:
		again := *r
		return command.Result{Operation: &again, Deduplicated: true}
	case c.End:
		r.Done, r.Cancelled = true, true
	default:
		s.page(c)
	}
	r.LastIndex = 5 + uint64(r.Steps)
	after := *r
	return command.Result{Operation: &after}
}

func (s *fakeShard) page(c *command.ControlStep) {
	r := s.record
	r.Steps++
	r.Waiting = ""
	if s.full > 0 {
		s.full--
		r.Waiting = record.ErrBacklogFull.Reason
		return
	}
	for range c.Max {
		if r.Matched == uint64(len(s.changed)) {
			break
		}
		if s.refuse != nil {
			r.Failed++
			r.Refusals = []record.Refusal{{Reason: s.refuse.Reason, Detail: s.refuse.Detail, Count: r.Failed}}
		} else {
			s.changed[r.Matched]++
			r.Applied++
		}
		r.Matched++
	}
	r.Done = r.Matched == uint64(len(s.changed))
}

// coordinate starts a coordinator. The returned function waits for it to end and returns its error.
func (f *fake) coordinate(ctx context.Context) (*coordinator.Coordinator, func() error) {
	f.t.Helper()
	c := coordinator.New(f, f, slog.New(slog.DiscardHandler))
	ended := make(chan error, 1)
	go func() { ended <- c.Run(ctx) }()
	return c, func() error { return <-ended }
}

// changedOnce checks that each item was changed exactly once.
func (f *fake) changedOnce() {
	f.t.Helper()
	f.mu.Lock()
	defer f.mu.Unlock()
	for number, s := range f.shards {
		for thing, n := range s.changed {
			if n != 1 {
				f.t.Errorf("thing %d of shard %d was changed %d times", thing, number, n)
			}
		}
	}
}

func (f *fake) String() string {
	o := f.operation()
	s := fmt.Sprintf("%s %q", o.State, o.Detail)
	for _, t := range o.Targets {
		s += fmt.Sprintf("; %d %s %d=%d+%d+%d %q %s", t.Group, t.State, t.Matched, t.Applied, t.Skipped, t.Failed, t.Detail, t.Reason)
	}
	return s
}
