package client_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	. "github.com/sealane/sealane/client"
	"github.com/sealane/sealane/test/support/testwait"
)

func (r *realStream) settled() bool {
	s := r.status()
	return s.GetLag() == 0 && s.GetPending() == 0
}

func TestHandlersThatAllFailForAWhileMakeNoDeadLetters(t *testing.T) {
	if testing.Short() {
		t.Skip("outlasts the default retries")
	}
	t.Parallel()
	r := newRealStream(t, &sealanev1.Stream{}, &sealanev1.Subscription{Profile: "production"})
	r.publish(500, 0)
	recovers := time.Now().Add(4 * time.Second)
	cancel, result := r.start(r.Consume, func(context.Context, *Delivery) error {
		if time.Now().Before(recovers) {
			return errors.New("the database is down")
		}
		return nil
	})
	testwait.Until(t, "all are settled", r.settled)
	cancel()
	must(t, result())
	if n := r.status().GetTotals(); n.GetAcked() != 500 || n.GetDeadLettered() != 0 {
		t.Errorf("totals: %v", n)
	}
}

func TestAnEntryThatKillsItsWorkerIsTheOnlyDeadLetter(t *testing.T) {
	if testing.Short() {
		t.Skip("waits for six leases to end")
	}
	t.Parallel()
	r := newRealStream(t, &sealanev1.Stream{Partitions: 4},
		&sealanev1.Subscription{Profile: "production", Lease: durationpb.New(500 * time.Millisecond), RetryDelaySeconds: proto.Float64(0)})
	r.publish(20, 0)
	ctx, cancel := context.WithCancel(r.ctx)
	stopped := make(chan error)
	go func() {
		var err error
		for ctx.Err() == nil && err == nil {
			err = liveUntilKilled(ctx, r.addr)
		}
		stopped <- err
	}()
	testwait.Until(t, "all are settled", r.settled)
	cancel()
	must(t, <-stopped)
	if n := r.status().GetTotals(); n.GetDeadLettered() != 1 {
		t.Errorf("totals: %v", n)
	}
}

// liveUntilKilled is a worker that dies of the entry "7", and takes with it whatever it holds at the time.
func liveUntilKilled(ctx context.Context, addr string) error {
	c, err := Dial(addr, Options{})
	if err != nil {
		return err
	}
	defer c.Close()
	life, die := context.WithCancel(ctx)
	defer die()
	_ = c.Consume(life, "sub", func(_ context.Context, d *Delivery) error { // its error says that the client is closed
		if string(d.GetPayload()) == "7" {
			defer die()
			return c.Close()
		}
		select {
		case <-life.Done():
		case <-time.After(20 * time.Millisecond):
		}
		return nil
	}, quiet, WithConcurrency(20))
	return nil
}

func TestRetryAfterReplacesTheDelay(t *testing.T) {
	r := newRealStream(t, &sealanev1.Stream{},
		&sealanev1.Subscription{MaxRetries: proto.Uint32(UnlimitedRetries), RetryDelaySeconds: proto.Float64(3600)})
	r.publish(1, 0)
	var calls atomic.Int32
	must(t, r.Consume(r.ctx, "sub", func(context.Context, *Delivery) error {
		if calls.Add(1) < 50 {
			return fmt.Errorf("wrapped: %w", RetryAfter(errors.New("not yet"), -time.Second))
		}
		return RetryAfter(nil, time.Hour)
	}, quiet, WithLimit(50)))
	if n := r.status().GetTotals(); n.GetNacked() != 49 || n.GetAcked() != 1 {
		t.Errorf("totals: %v", n)
	}
}
