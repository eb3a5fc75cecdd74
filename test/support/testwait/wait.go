// Package testwait lets tests poll for a state that has no notification. If a channel, a watch or a read barrier can
// signal the state, a test waits for that instead.
//
// Inside a testing/synctest bubble the pauses are fake time, and cost nothing.
package testwait

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"
)

// Limit bounds every wait. Only a failing test reaches it, so it is long enough for a starved machine.
const Limit = 2 * time.Minute

// The pause between two checks doubles from firstPause to longestPause. A quick change is then seen at once, and
// frequent checks do not slow down a long operation.
const (
	firstPause   = time.Millisecond
	longestPause = 50 * time.Millisecond
)

var errNotYet = errors.New("the condition is still false")

// Until waits until a condition is true, and fails the test after Limit.
func Until(t testing.TB, what string, holds func() bool) {
	t.Helper()
	NoError(t, what, func() error {
		if holds() {
			return nil
		}
		return errNotYet
	})
}

// NoError waits until a check returns nil. After Limit it fails the test with the check's last error.
func NoError(t testing.TB, what string, check func() error) {
	t.Helper()
	// Do not use the test's context: it is cancelled before the clean-ups run, and those may wait too.
	ctx, cancel := context.WithTimeout(context.Background(), Limit)
	defer cancel()
	if err := Poll(ctx, check); err != nil {
		t.Fatalf("waited %s for this: %s: %v", Limit, what, err)
	}
}

// Poll repeats a check until it returns nil or the context ends. It is for waits that have a limit of their own, or
// that run outside the test's goroutine. Its error wraps the check's last error and the context's.
func Poll(ctx context.Context, check func() error) error {
	for pause := firstPause; ; pause = min(2*pause, longestPause) {
		err := check()
		if err == nil {
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("%w (%w)", err, ctx.Err())
		case <-time.After(pause):
		}
	}
}

// Sleep lets time pass, for a test whose method needs that, such as for the pace of a load. It returns false as soon as
// the context has ended.
func Sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

// Context returns a context that ends a hanging test while it can still report. The limit asserts nothing about speed.
func Context(t testing.TB, limit time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	t.Cleanup(cancel)
	return ctx
}
