package coordinator_test

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sealane/sealane/controlops"
	"github.com/sealane/sealane/controlops/coordinator"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
)

// crowd is a fake whose shards take any number of operations. A step takes 10 ms, and an operation is done with its
// first page unless it is endless.
type crowd struct {
	*fake
	endless map[string]bool
	late    string   // the operation whose steps time out in lateShard
	pages   []string // the operation of each page, in order
}

func newCrowd(t *testing.T) *crowd {
	c := &crowd{fake: newFake(t, 0), endless: map[string]bool{}}
	c.must(&catalog.RaiseVersion{To: 9, Confirmed: []string{"n1@0000000000000001"}})
	return c
}

func (c *crowd) Step(ctx context.Context, number uint16, s *command.ControlStep) (command.Result, error) {
	if s.OperationID == c.late && number == lateShard {
		<-ctx.Done()
	}
	select {
	case <-ctx.Done():
		return command.Result{}, ctx.Err()
	case <-time.After(10 * time.Millisecond):
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if !s.End {
		c.pages = append(c.pages, s.OperationID)
	}
	r := &record.OperationRecord{Steps: s.Step, Matched: uint64(s.Step * s.Max), Done: s.End || !c.endless[s.OperationID], Cancelled: s.End}
	return command.Result{Operation: r}, nil
}

func (c *crowd) register(id string, w controlops.Work) {
	c.must(&catalog.RegisterOperation{ID: id, Hash: w.Hash("why"), Kind: w.Kind, Work: &w, Reason: "why"})
}

func (c *crowd) resend(namespace, id string) {
	c.register(id, controlops.Work{Kind: controlops.Replay, Namespace: namespace, Messages: []record.MessageID{record.NewMessageID(7, 0, 1, [10]byte{1})}})
}

func (c *crowd) recover(namespace, id string, dry bool) {
	c.must(&catalog.ApplyDestination{Namespace: namespace, Spec: catalog.Destination{Name: "e", Lane: catalog.LaneLimits{Spread: 1}}})
	c.register(id, controlops.Work{Kind: controlops.Recover, Namespace: namespace, Destination: "e", AllSlots: true, DryRun: dry})
}

// lead runs a new coordinator for a while.
func (c *crowd) lead(d time.Duration) {
	ctx, cancel := context.WithTimeout(context.Background(), d)
	defer cancel()
	co := coordinator.New(c, c, slog.New(slog.DiscardHandler))
	if err := co.Run(ctx); err != context.DeadlineExceeded {
		c.t.Fatal(err)
	}
}

func (c *crowd) want(id string, state controlops.State) {
	c.t.Helper()
	if o, _, err := catalog.GetOperation(c.st, id); err != nil || o.State != state {
		c.t.Errorf("%s is %s (%v), want %s", id, o.State, err, state)
	}
}

func TestBusyNamespaceDelaysNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCrowd(t)
		for i := range 60 {
			c.resend("busy", fmt.Sprint(i))
		}
		c.resend("quiet", "quiet")
		c.lead(5 * time.Second)
		for i := range 60 {
			c.want(fmt.Sprint(i), controlops.Completed)
		}
		if at := slices.Index(c.pages, "quiet"); at < 0 || at > 1 {
			t.Errorf("the last to register was page %d", at)
		}
	})
}

func TestEndlessRecoversStarveNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCrowd(t)
		for i := range 200 {
			c.endless[fmt.Sprint(i)] = true
			c.recover(fmt.Sprint("customer", i), fmt.Sprint(i), false)
		}
		c.recover("late", "late", false)
		c.lead(2 * time.Second)
		c.want("late", controlops.Completed)
	})
}

func TestOneRecoverPerDestination(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCrowd(t)
		c.endless["first"] = true
		for _, id := range []string{"first", "withdrawn", "second"} {
			c.recover("ns", id, false)
		}
		c.recover("ns", "dry", true)
		c.must(&catalog.FinishOperation{ID: "withdrawn", State: catalog.OperationCancelled})
		c.lead(2 * time.Second)
		c.lead(2 * time.Second)
		c.want("first", controlops.Applying)
		c.want("withdrawn", controlops.Cancelled)
		c.want("dry", controlops.Completed)
		if slices.Contains(c.pages, "second") || slices.Contains(c.pages, "withdrawn") {
			t.Errorf("a second recover ran beside the first: %v", c.pages)
		}
		c.must(&catalog.FinishOperation{ID: "first", State: catalog.OperationCancelled})
		c.lead(2 * time.Second)
		c.want("second", controlops.Completed)
	})
}
