// Package backoff computes the pauses between the tries of a failing step. It is pure: the caller keeps the last pause
// and does the waiting. The retries of messages are not computed here, but in package policy.
package backoff

import "time"

// Next returns the pause that follows last: twice as long, but at least first and at most longest. A last of 0 means
// that the step has not failed before.
func Next(last, first, longest time.Duration) time.Duration {
	return min(max(2*last, first), longest)
}
