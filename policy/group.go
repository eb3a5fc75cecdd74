package policy

import (
	"cmp"
	"time"
)

// Unlimited, as Retry.MaxAttempts and Uncertainty.MaxRetries of a consumer group, means that its retries never run out.
const Unlimited = 1<<32 - 1

// groupFailureThreshold is the default failure threshold of a whole consumer group. The threshold is divided among the
// partitions, but each gets at least leastGroupShare, unless the group's own threshold is lower.
const (
	groupFailureThreshold = 10
	leastGroupShare       = 3
)

// GroupCircuit returns the circuit settings for one partition of a consumer group, from the settings of the whole
// group. It fills in the defaults.
func GroupCircuit(c Circuit, partitions uint32) Circuit {
	c.FailureThreshold = cmp.Or(c.FailureThreshold, groupFailureThreshold)
	share := (c.FailureThreshold-1)/max(partitions, 1) + 1
	c.FailureThreshold = max(share, min(c.FailureThreshold, leastGroupShare))
	c.MaxOpenFor = cmp.Or(c.MaxOpenFor, max(time.Minute, c.OpenFor))
	if c.OpenFor == 0 {
		c.Adaptive = true
		c.OpenFor = min(time.Second, c.MaxOpenFor)
	}
	c.HalfOpenSuccesses = max(c.HalfOpenSuccesses, 1)
	return c
}
