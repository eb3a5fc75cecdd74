package client

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"
)

var bothKinds = []string{typeGroup, typeEventStore}

// hanging returns a handler that ignores its context until the test ends, and the cause of that context's end.
func hanging(t *testing.T) (Handler, <-chan error) {
	cause := make(chan error, 10)
	return func(ctx context.Context, _ *Delivery) error {
		context.AfterFunc(ctx, func() { cause <- context.Cause(ctx) })
		<-t.Context().Done()
		return nil
	}, cause
}

func TestStopLeavesAHangingHandlerBehind(t *testing.T) {
	for _, kind := range bothKinds {
		for _, option := range []ConsumeOption{quiet, WithHandlerTimeout(time.Hour)} {
			synctest.Test(t, func(t *testing.T) {
				s := &fakeSubscription{kind: kind, entries: 1}
				handler, cause := hanging(t)
				began := time.Now()
				err := s.runFor(t, time.Second, handler, option)
				took := time.Since(began) - time.Second
				if !errors.Is(err, ErrStopTimeout) || <-cause != ErrStopTimeout || took < 20*time.Second || took > DefaultStopTimeout {
					t.Errorf("%s: %v after %s", kind, err, took)
				}
				if len(s.commits) != 0 || s.settled["ack"] != 0 || kind == typeGroup && s.settled["nack"] != 1 {
					t.Errorf("%s: committed %v, settled %v", kind, s.commits, s.settled)
				}
			})
		}
	}
}

func TestStopEndsInTimeWhileTheClusterIsDown(t *testing.T) {
	for _, kind := range bothKinds {
		synctest.Test(t, func(t *testing.T) {
			s := &fakeSubscription{kind: kind, entries: 1}
			var health []bool
			began := time.Now()
			err := s.runFor(t, time.Minute, func(context.Context, *Delivery) error {
				s.silent[0].Store(true)
				s.silent[1].Store(true)
				return nil
			}, WithHealthHook(func(h Health) { health = append(health, h.Reachable) }))
			if took := time.Since(began) - time.Minute; err == nil || took > DefaultStopTimeout || fmt.Sprint(health) != "[true false]" {
				t.Errorf("%s: %v after %s, with the health %v", kind, err, took, health)
			}
		})
	}
}

func TestOneSilentNodeDoesNotChangeTheHealth(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &fakeSubscription{kind: typeGroup, entries: 1}
		s.silent[0].Store(true)
		var health []bool
		failures := 0
		err := s.runFor(t, time.Minute, succeed,
			WithHealthHook(func(h Health) { health = append(health, h.Reachable) }),
			WithErrorHook(func(error, *Delivery) { failures++ }))
		if err != nil || failures == 0 || fmt.Sprint(health) != "[true]" {
			t.Errorf("%v, with %d failures and the health %v", err, failures, health)
		}
	})
}

func TestHandlerTimeoutFailsTheEntry(t *testing.T) {
	for _, kind := range bothKinds {
		synctest.Test(t, func(t *testing.T) {
			s := &fakeSubscription{kind: kind, entries: 2}
			handler, cause := hanging(t)
			err := s.runFor(t, time.Minute, handler, WithHandlerTimeout(10*time.Second))
			if <-cause != ErrHandlerTimeout || errors.Is(err, ErrHandlerTimeout) != (kind == typeEventStore) {
				t.Errorf("%s: %v", kind, err)
			}
			if len(s.commits) != 0 || kind == typeGroup && s.settled["nack"] != 2 {
				t.Errorf("%s: committed %v, settled %v", kind, s.commits, s.settled)
			}
		})
	}
}
