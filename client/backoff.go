package client

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/sealane/sealane/internal/algorithm/backoff"
)

// Backoff between tries. It doubles, and half of each pause is random so that clients do not all retry at once.
const (
	firstPause   = 50 * time.Millisecond
	longestPause = 2 * time.Second
)

// retryBackoff is the backoff state of one call. The first retry goes to another node at once, if there is one and the
// shard is not overloaded; other retries wait.
type retryBackoff struct {
	tries int       // tries that were sent to a node
	last  *endpoint // the node of the last try, which the next try avoids
	pause time.Duration
}

// again waits before the next try, after a try on e has failed with err. It returns false if no time is left, or if
// failFast is set and every node has been tried.
func (p *retryBackoff) again(ctx context.Context, e *endpoint, err error, nodes int, failFast bool) bool {
	p.tries++
	p.last = e
	if nodes <= 1 {
		p.last = nil
	}
	if failFast {
		return p.tries < nodes && ctx.Err() == nil
	}
	if p.tries == 1 && nodes > 1 && !busy(err) {
		return ctx.Err() == nil
	}
	p.pause = backoff.Next(p.pause, firstPause, longestPause)
	return wait(ctx, max(p.pause, 2*retryHint(err))) // doubled, because wait may pause for only half of its argument
}

// retryHint is the pause that a refusal asks for, or 0.
func retryHint(err error) time.Duration {
	if e, ok := AsError(err); ok {
		return e.RetryAfter
	}
	return 0
}

// busy reports whether the shard is overloaded, so that trying another node would not help.
func busy(err error) bool {
	e, ok := AsError(err)
	return ok && (e.Reason == ReasonQueueFull || e.RetryAfter > 0)
}

// wait sleeps for the next backoff interval. It returns false if the context ended first.
func (p *retryBackoff) wait(ctx context.Context) bool {
	p.pause = backoff.Next(p.pause, firstPause, longestPause)
	return wait(ctx, p.pause)
}

// wait pauses for half of d and a random part of the other half; false means that the context ended first.
func wait(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d/2 + rand.N(d/2+1)):
		return ctx.Err() == nil
	case <-ctx.Done():
		return false
	}
}

// retryPause returns the backoff before a message is submitted again, given the number of tries so far.
func retryPause(tries int) time.Duration {
	return min(firstPause<<min(max(tries-1, 0), 7), longestPause)
}
