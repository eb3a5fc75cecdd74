package wait

import (
	"context"
	"log/slog"
	"sync"
	"time"
)

// Signal wakes the receiver of ch without blocking. With a channel of capacity 1, repeated signals are coalesced.
func Signal(ch chan struct{}) {
	select {
	case ch <- struct{}{}:
	default:
	}
}

// IsClosed reports whether ch is closed. Nothing may ever be sent on ch.
func IsClosed(ch <-chan struct{}) bool {
	select {
	case <-ch:
		return true
	default:
		return false
	}
}

// Pause sleeps for d. It returns the context's error if that ends first.
func Pause(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Idle waits until wake is signalled, the duration most has passed, or ctx ends. It returns false if ctx has ended.
func Idle(ctx context.Context, wake <-chan struct{}, most time.Duration) bool {
	select {
	case <-wake:
	case <-time.After(most):
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

// Repeat calls fn in the background at an interval, until ctx ends or stop is called. stop waits for a running call.
func Repeat(ctx context.Context, every time.Duration, fn func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() {
		tick := time.NewTicker(every)
		defer tick.Stop()
		for {
			select {
			case <-tick.C:
				fn(ctx)
			case <-ctx.Done():
				return
			}
		}
	})
	return func() {
		cancel()
		running.Wait()
	}
}

// Notice marks a log record that says what a starting node waits for. Such a node logs one every few seconds, and the
// command line passes it on to systemd.
var Notice = slog.Bool("waiting", true)
