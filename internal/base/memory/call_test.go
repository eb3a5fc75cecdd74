package memory

import (
	"context"
	"errors"
	"math"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/KimMachineGun/automemlimit/memlimit"

	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/base/config"
)

const batch = 16 << 20 // one fits the budgets of withNode, and two do not

// withNode runs a test on fake time, and checks that it leaves nothing reserved.
func withNode(t *testing.T, test func(*testing.T, *Node)) {
	synctest.Test(t, func(t *testing.T) {
		n := NewNode(NewPlan(&config.Config{MemoryLimit: 512 << 20}))
		test(t, n)
		for name, u := range n.Usage() {
			if u.Used != 0 {
				t.Errorf("%d bytes of %s are still reserved", u.Used, name)
			}
		}
	})
}

func want(t *testing.T, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Fatalf("got %v, want %v", got, want)
	}
}

func TestFullBudget(t *testing.T) {
	withNode(t, func(t *testing.T, n *Node) {
		ctx, holder := n.Begin(t.Context(), true, false)
		want(t, holder.Arrived(ctx, 2*batch), nil) // above the budget, but alone
		_, unary := n.Begin(ctx, true, false)
		defer unary.End()
		want(t, unary.Expect(ctx, batch, nil), apierr.ErrMemoryFull)
		want(t, unary.Arrived(ctx, SmallBytes), nil)
		if !n.RefusesSubmits() {
			t.Error("the refusal is not reported")
		}
		time.AfterFunc(time.Minute, holder.End)
		_, stream := n.Begin(ctx, true, true)
		defer stream.End()
		want(t, stream.Arrived(ctx, batch), nil)
		if n.RefusesSubmits() {
			t.Error("a refusal is still reported after a minute")
		}
	})
}

func TestSlowSendersMakeWay(t *testing.T) {
	withNode(t, func(t *testing.T, n *Node) {
		ctx, aborted := t.Context(), make(chan int, 3)
		var calls [3]*Call
		for i := range calls {
			_, calls[i] = n.Begin(ctx, true, false)
			defer calls[i].End()
			want(t, calls[i].Expect(ctx, batch, func(error) { aborted <- i }), nil)
		}
		want(t, calls[2].Arrived(ctx, batch), nil)
		want(t, calls[1].Arrived(ctx, batch), apierr.ErrMemoryFull)
		time.AfterFunc(time.Minute, calls[2].End)
		want(t, calls[0].Arrived(ctx, batch), nil)
		if len(aborted) != 1 || <-aborted != 1 {
			t.Error("want only the second slow sender cut off")
		}
	})
}

func TestUnreadResponseExpires(t *testing.T) {
	withNode(t, func(t *testing.T, n *Node) {
		ctx, c := n.Begin(t.Context(), false, false)
		defer c.End()
		defer c.TakeResponse(batch).Release()
		want(t, c.ReserveResponse(ctx, batch), apierr.ErrMemoryFull)
		<-time.After(responseCountsFor)
		want(t, c.ReserveResponse(ctx, batch), nil)
	})
}

func TestRandomCallsStayWithinBudgets(t *testing.T) {
	withNode(t, func(t *testing.T, n *Node) {
		var all sync.WaitGroup
		for seed := range uint64(1000) {
			all.Go(func() {
				rng := rand.New(rand.NewPCG(seed, 0))
				upTo := func(tenths int) time.Duration { return time.Duration(rng.IntN(tenths)) * time.Second / 10 }
				<-time.After(upTo(600))
				ctx, cancel := context.WithTimeout(t.Context(), upTo(50))
				defer cancel()
				_, c := n.Begin(ctx, true, seed%2 == 0)
				defer c.End()
				context.AfterFunc(ctx, c.End)
				size := int64(batch >> rng.IntN(12))
				if c.Expect(ctx, size, func(error) {}) != nil {
					return
				}
				if <-time.After(upTo(8)); c.Arrived(ctx, size) != nil {
					return
				}
				defer c.TakeRequest(0)()
				for name, u := range n.Usage() {
					if u.Used < 0 || u.Used > u.Limit {
						t.Errorf("%s holds %d of %d bytes", name, u.Used, u.Limit)
					}
				}
				<-time.After(upTo(3))
			})
		}
		all.Wait()
	})
}

func TestDetectLimit(t *testing.T) {
	none := func() (uint64, error) { return 0, memlimit.ErrNoLimit }
	machine := memlimit.Limit(8 << 30)
	for name, c := range map[string]struct {
		cgroup, system memlimit.Provider
		want           int64
	}{
		"cgroup":            {memlimit.Limit(1 << 30), machine, 1 << 30},
		"no cgroup":         {none, machine, 8 << 30},
		"above the machine": {memlimit.Limit(math.MaxUint64), machine, 8 << 30},
		"tiny":              {memlimit.Limit(64 << 20), machine, config.MinMemoryLimit},
		"unknown":           {none, none, unknownMachine},
	} {
		if got := detectLimit(c.cgroup, c.system); got != c.want {
			t.Errorf("%s: %d, want %d", name, got, c.want)
		}
	}
}
