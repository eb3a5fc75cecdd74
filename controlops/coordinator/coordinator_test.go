package coordinator_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sealane/sealane/controlops"
	"github.com/sealane/sealane/controlops/coordinator"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
)

var errCrash = errors.New("crash")

// everyKind is one operation of each kind, on things in every shard.
func everyKind() []controlops.Work {
	on := controlops.Filter{Destination: "d"}
	return []controlops.Work{
		{Kind: controlops.Replay, Filter: on, Version: controlops.VersionLatest, AllSlots: true, Rate: 100},
		{Kind: controlops.Resolve, Filter: on, Verdict: command.ResolveRetry, AllSlots: true},
		{Kind: controlops.Purge, Filter: on, AllSlots: true},
		{Kind: controlops.AbandonExport},
		{Kind: controlops.PauseLane, Destination: "d", AllSlots: true},
		{Kind: controlops.ResumeLane, Destination: "d", AllSlots: true},
		{Kind: controlops.CloseLane, Destination: "d", AllSlots: true},
		{Kind: controlops.ResetCircuit, Destination: "d", AllSlots: true},
		{Kind: controlops.RepinMessages, Destination: "d", AllSlots: true, Version: controlops.VersionLatest, Rate: 50},
	}
}

// finish lets a coordinator without faults work until nothing is open.
func (f *fake) finish(ctx context.Context) {
	f.t.Helper()
	ctx, cancel := context.WithCancel(ctx)
	_, wait := f.coordinate(ctx)
	for range 600 {
		if f.operation().State.Done() {
			break
		}
		time.Sleep(time.Second)
	}
	cancel()
	if err := wait(); !errors.Is(err, context.Canceled) {
		f.t.Errorf("the coordinator ended with %v", err)
	}
}

// TestCrashAtEveryStep: for every kind of operation, a coordinator may crash at any call, before or after it takes
// effect. The next coordinator reaches the same result.
func TestCrashAtEveryStep(t *testing.T) {
	for _, w := range everyKind() {
		t.Run(w.Kind.String(), func(t *testing.T) {
			want := ""
			synctest.Test(t, func(t *testing.T) {
				f := newFake(t, 7)
				f.order(w)
				f.finish(t.Context())
				f.changedOnce()
				want = f.String()
			})
			if !strings.HasPrefix(want, `COMPLETED ""`) {
				t.Fatal(want)
			}
			for call := 1; ; call++ {
				reached := false
				for _, made := range []bool{false, true} {
					synctest.Test(t, func(t *testing.T) { reached = crashAt(t, w, call, made, want) })
				}
				if !reached {
					t.Logf("%d calls", call-1)
					break
				}
			}
		})
	}
}

// crashAt ends a coordinator at a call, and lets the next one finish. It returns false if the first needed fewer calls.
func crashAt(t *testing.T, w controlops.Work, call int, made bool, want string) (reached bool) {
	f := newFake(t, 7)
	f.order(w)
	ctx, crash := context.WithCancel(t.Context())
	defer crash()
	hook := func(n int) error {
		if n < call {
			return nil
		}
		reached = true
		crash()
		return errCrash
	}
	if made {
		f.after = hook
	} else {
		f.before = hook
	}
	_, wait := f.coordinate(ctx)
	for !f.operation().State.Done() && ctx.Err() == nil {
		time.Sleep(10 * time.Millisecond)
	}
	crash()
	_ = wait() // however it ended
	f.before, f.after = nil, nil
	f.finish(t.Context())
	f.changedOnce()
	if got := f.String(); got != want {
		t.Errorf("crash at call %d, made %v:\n%s\nwant\n%s", call, made, got, want)
	}
	return reached
}

// TestHeadlessShard has one shard without a leader. The operation shows the other shards as applied and this one as
// pending, with the reason, and completes once it has a leader.
func TestHeadlessShard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake(t, 3)
		f.shards[2].headless = true
		f.order(controlops.Work{Kind: controlops.Purge})
		ctx, cancel := context.WithCancel(t.Context())
		_, wait := f.coordinate(ctx)
		time.Sleep(10 * time.Second)
		o := f.operation()
		for _, target := range o.Targets {
			want := catalog.TargetCompleted
			if target.Group == 3 {
				want = catalog.TargetPending
			}
			if target.State != want || (target.Detail != "") != (target.Group == 3) {
				t.Errorf("%+v", target)
			}
		}
		if o.State != catalog.OperationApplying {
			t.Errorf("%+v", o)
		}
		before := f.recordings
		time.Sleep(time.Hour)
		if f.recordings != before {
			t.Errorf("%d recordings of nothing new", f.recordings-before)
		}
		f.mu.Lock()
		f.shards[2].headless = false
		f.mu.Unlock()
		time.Sleep(10 * time.Second)
		if o := f.operation(); o.State != catalog.OperationCompleted {
			t.Errorf("%s", f)
		}
		f.changedOnce()
		cancel()
		_ = wait()
	})
}

// TestRateAndCadence: an operation keeps its rate over all shards, and its pages leave no entry each in the control group's log.
func TestRateAndCadence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const things, rate = 1000, 100
		f := newFake(t, things)
		f.order(controlops.Work{Kind: controlops.Replay, Rate: rate})
		began := time.Now()
		f.finish(t.Context())
		f.changedOnce()
		if took, want := time.Since(began), shards*things/rate*time.Second; took < want-2*time.Second || took > want+3*time.Second {
			t.Errorf("took %s, want about %s", took, want)
		}
		if f.recordings > 12 {
			t.Errorf("%d recordings", f.recordings)
		}
	})
}

func TestFastReplaysHaveSmallPagesUnlessTheLogIsSlow(t *testing.T) {
	for _, c := range []struct {
		kind      controlops.Kind
		roundTrip time.Duration
		want      uint32
	}{
		{controlops.Replay, 5 * time.Millisecond, 32},
		{controlops.Replay, 120 * time.Millisecond, 96},
		{controlops.Replay, time.Second, record.MaxControlPage},
		{controlops.Recover, 5 * time.Millisecond, 32},
		{controlops.Purge, 5 * time.Millisecond, record.MaxControlPage},
	} {
		synctest.Test(t, func(t *testing.T) {
			f := newFake(t, 1000)
			f.roundTrip = c.roundTrip
			f.must(&catalog.RaiseVersion{To: 9, Confirmed: []string{"n1@0000000000000001"}})
			w := controlops.Work{Kind: c.kind, Rate: 100_000}
			if c.kind == controlops.Recover {
				w.Destination, w.AllSlots = "d", true
			}
			f.order(w)
			f.finish(t.Context())
			f.changedOnce()
			if got := f.shards[0].largest; got != c.want {
				t.Errorf("%v with round trips of %s has pages of %d, want %d", c.kind, c.roundTrip, got, c.want)
			}
		})
	}
}

// TestRefused: an operation that every shard refuses is REJECTED with the reason. If only some refuse, work remains
// outstanding.
func TestRefused(t *testing.T) {
	for refusing, want := range map[int]string{shards: "REJECTED", 1: "COMPLETED_WITH_OUTSTANDING"} {
		synctest.Test(t, func(t *testing.T) {
			f := newFake(t, 2)
			for i := range refusing {
				f.shards[i].refuse = &record.Rejection{Reason: record.ErrTooLate.Reason, Detail: "so it is"}
			}
			f.order(controlops.Work{Kind: controlops.Purge})
			f.finish(t.Context())
			if o := f.operation(); o.State.String() != want || !strings.HasSuffix(o.Detail, "so it is") || o.Targets[0].Reason != string(record.ErrTooLate.Reason) {
				t.Errorf("%s", f)
			}
		})
	}
}

// TestCancel: pages stop, what took effect stays, and the operation is over when each shard has been told.
func TestCancel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake(t, 1000)
		f.order(controlops.Work{Kind: controlops.Replay, Rate: 40})
		f.shards[1].headless = true
		ctx, cancel := context.WithCancel(t.Context())
		c, wait := f.coordinate(ctx)
		time.Sleep(30 * time.Second)
		f.must(&catalog.FinishOperation{ID: "a", State: catalog.OperationCancelled, Detail: "enough"})
		c.Poke()
		time.Sleep(5 * time.Second)
		o := f.operation()
		if d := o.Target(2).Detail; !strings.Contains(d, "is cancelled there when it has") {
			t.Errorf("the shard that has not been told says %q", d)
		}
		if o.State != catalog.OperationApplying || o.Target(1).State != catalog.TargetCancelled || o.Target(1).Applied == 0 {
			t.Errorf("%s", f)
		}
		f.mu.Lock()
		f.shards[1].headless = false
		f.mu.Unlock()
		time.Sleep(5 * time.Second)
		if o := f.operation(); o.State != catalog.OperationCancelled || o.Detail != "enough" || o.Target(2).Applied != 0 {
			t.Errorf("%s", f)
		}
		cancel()
		_ = wait()
	})
}

// TestCancelCallsBack checks that a page that is waiting for a leader when the operation is cancelled is never applied.
func TestCancelCallsBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake(t, 5)
		f.shards[1].headless = true
		f.order(controlops.Work{Kind: controlops.Purge})
		ctx, cancel := context.WithCancel(t.Context())
		c, wait := f.coordinate(ctx)
		time.Sleep(5 * time.Second)
		why := &catalog.RegisterOperation{ID: "stop", Kind: controlops.CancelOperation, Params: catalog.OperationParams{Operation: "a"}, Reason: "a mistake"}
		if o := f.must(why); o.State != catalog.OperationApplying {
			t.Errorf("the cancellation is %s while a shard has not been told", o.State)
		}
		c.Poke()
		synctest.Wait()
		f.mu.Lock()
		f.shards[1].headless = false
		f.mu.Unlock()
		time.Sleep(5 * time.Second)
		if o := f.operation(); o.State != catalog.OperationCancelled || o.Target(2).Applied != 0 || f.shards[1].changed[0] != 0 {
			t.Errorf("%s", f)
		}
		if o := f.must(why); o.State != catalog.OperationCompleted {
			t.Errorf("the cancellation is %s at the end", o.State)
		}
		cancel()
		_ = wait()
	})
}

// TestWaitingShard: a page that a shard cannot take now is followed by another one, later.
func TestWaitingShard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake(t, 3)
		f.shards[0].full = 20
		f.order(controlops.Work{Kind: controlops.Replay})
		f.finish(t.Context())
		f.changedOnce()
		if f.shards[0].steps > 22 {
			t.Errorf("%d steps", f.shards[0].steps)
		}
	})
}

// TestTwoCoordinators: a deposed leader that has not noticed yet does no harm.
func TestTwoCoordinators(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake(t, 500)
		f.order(controlops.Work{Kind: controlops.Replay, Rate: 1000})
		ctx, cancel := context.WithCancel(t.Context())
		_, wait := f.coordinate(ctx)
		f.finish(t.Context())
		cancel()
		_ = wait()
		f.changedOnce()
	})
}

// TestNotLeading: a lost leadership ends the coordinator, whichever call reports it.
func TestNotLeading(t *testing.T) {
	for call := 1; call <= 6; call++ {
		synctest.Test(t, func(t *testing.T) {
			f := newFake(t, 1)
			f.order(controlops.Work{Kind: controlops.Purge})
			f.before = func(n int) error {
				if n >= call {
					return fmt.Errorf("%w: n2 does", coordinator.ErrNotLeading)
				}
				return nil
			}
			if _, wait := f.coordinate(t.Context()); !errors.Is(wait(), coordinator.ErrNotLeading) {
				t.Errorf("call %d: it ended otherwise", call)
			}
		})
	}
}

// TestErasureBeginsAtThePartition: while the entry's shard could still relay it, no other shard starts its mark's lifetime.
func TestErasureBeginsAtThePartition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake(t, 3)
		f.must(&catalog.RaiseVersion{To: 9, Confirmed: []string{"n1@0000000000000001"}})
		home := f.shards[catalog.ShardOf("ns", "d", 1, shards)]
		home.headless = true
		f.order(controlops.Work{Kind: controlops.Erase, Destination: "d", Slot: 1, Offset: 1})
		ctx, cancel := context.WithCancel(t.Context())
		_, wait := f.coordinate(ctx)
		time.Sleep(time.Minute)
		f.mu.Lock()
		for i, s := range f.shards {
			if s != home && s.steps > 0 {
				t.Errorf("shard %d has begun", i)
			}
		}
		home.headless = false
		f.mu.Unlock()
		time.Sleep(time.Minute)
		if o := f.operation(); o.State != catalog.OperationCompleted || len(o.Targets) != shards {
			t.Errorf("%s", f)
		}
		f.changedOnce()
		cancel()
		_ = wait()
	})
}
