package runner_test

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sealane/sealane/controlops"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/management/runner"
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/test/support/shardtest"
)

// control is a control group with the real state machine and no log.
type control struct {
	t     *testing.T
	wake  chan struct{}
	reads atomic.Int64

	mu    sync.Mutex
	state *shardtest.Mem
	index uint64
}

func newControl(t *testing.T) *control {
	c := &control{t: t, state: shardtest.NewMem(), wake: make(chan struct{}, 1)}
	c.must(&catalog.FoundCluster{Incarnation: 7, Shards: 1})
	c.must(&catalog.RaiseVersion{To: uint32(rules.Newest)})
	return c
}

func (c *control) Leads() bool { return true }

func (c *control) State() catalog.Reader {
	c.reads.Add(1)
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.state.Clone()
}

func (c *control) Do(_ context.Context, command catalog.Command) (catalog.Result, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.index++
	entry := &catalog.Entry{Index: c.index, Stamp: 1, Commands: []catalog.Command{command}}
	results, err := catalog.Apply(c.state, entry)
	if err != nil {
		return catalog.Result{}, err
	}
	return results[0], results[0].Err
}

func (c *control) must(command catalog.Command) {
	c.t.Helper()
	if _, err := c.Do(c.t.Context(), command); err != nil {
		c.t.Fatalf("%T: %v", command, err)
	}
}

func (c *control) register(id string, kind catalog.OperationKind) {
	c.t.Helper()
	hash := catalog.OperationHash(kind, catalog.OperationParams{}, "")
	c.must(&catalog.RegisterOperation{ID: id, Kind: kind, Hash: hash})
}

func (c *control) target(id string) catalog.OperationTarget {
	c.t.Helper()
	o, ok, err := catalog.GetOperation(c.State(), id)
	if err != nil || !ok {
		c.t.Fatalf("operation %s: %v, %v", id, ok, err)
	}
	return o.Targets[0]
}

// lead runs a Runner until the returned function is called.
func (c *control) lead(kinds map[catalog.OperationKind]runner.Kind) (depose func()) {
	r := runner.New(c, slog.New(slog.DiscardHandler))
	for name, kind := range kinds {
		r.Add(name, kind)
	}
	ctx, cancel := context.WithCancel(c.t.Context())
	var running sync.WaitGroup
	running.Go(func() { r.Run(ctx, c.wake) })
	c.wake <- struct{}{}
	synctest.Wait()
	return func() {
		cancel()
		running.Wait()
	}
}

func complete(ctx context.Context, t *runner.Task) error {
	applied := t.Operation.Targets[0].Applied + 1
	return t.Record(ctx, catalog.OperationTarget{State: catalog.TargetCompleted, Matched: applied, Applied: applied})
}

func hang(ctx context.Context, t *runner.Task) error {
	if err := t.Record(ctx, catalog.OperationTarget{State: catalog.TargetApplying, Applied: 1}); err != nil {
		return err
	}
	<-ctx.Done()
	return ctx.Err()
}

func TestStuckKindHoldsUpNoOtherAndTheNextLeaderResumes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newControl(t)
		c.register("rotation", controlops.RotateKeys)
		c.register("rollout", controlops.ApplyEndpointDefaults)
		depose := c.lead(map[catalog.OperationKind]runner.Kind{
			controlops.RotateKeys:            {Step: hang},
			controlops.ApplyEndpointDefaults: {Step: complete},
		})
		if got := c.target("rollout"); got.State != catalog.TargetCompleted {
			t.Errorf("behind a stuck rotation, the rollout is %s", got.State)
		}
		depose()
		defer c.lead(map[catalog.OperationKind]runner.Kind{controlops.RotateKeys: {Step: complete}})()
		if got := c.target("rotation"); got.State != catalog.TargetCompleted || got.Applied != 2 {
			t.Errorf("under the next leader, the rotation is %s and has applied %d, want 2", got.State, got.Applied)
		}
		before := c.reads.Load()
		<-time.After(time.Hour)
		if reads := c.reads.Load() - before; reads != 0 {
			t.Errorf("the idle Runner has read the state %d times", reads)
		}
	})
}

func TestSerialOperationsKeepTheirOrderAcrossAFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newControl(t)
		c.register("first", controlops.ApplyEndpointDefaults)
		c.register("second", controlops.ApplyEndpointDefaults)
		var begun []string
		var steps atomic.Int32
		step := func(ctx context.Context, task *runner.Task) error {
			begun = append(begun, task.Operation.ID)
			if steps.Add(1) == 1 {
				return errors.New("the first try fails")
			}
			return complete(ctx, task)
		}
		serial := runner.Kind{Step: step, Serial: true}
		depose := c.lead(map[catalog.OperationKind]runner.Kind{controlops.ApplyEndpointDefaults: serial})
		if n := steps.Load(); n != 1 {
			t.Errorf("before the pause has passed, there were %d steps", n)
		}
		<-time.After(time.Minute)
		depose()
		if want := []string{"first", "first", "second"}; !slices.Equal(begun, want) {
			t.Errorf("the steps were %q, want %q", begun, want)
		}
	})
}
