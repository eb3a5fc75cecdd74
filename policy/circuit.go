package policy

import (
	"cmp"
	"time"
)

// Circuit holds the settings of a target's circuit breaker. They are not pinned with a message: the destination's
// newest installed version applies, even to messages that are pinned to older versions.
type Circuit struct {
	// FailureThreshold is how many failures of the target in a row open the circuit; 1 to 10000. Failed dials,
	// lane-level failures and UNKNOWN outcomes count (see EffectOf), and so do server errors under OnServerErrors.
	FailureThreshold uint32
	// OpenFor is the first open time, which doubles with each opening in a row; MinOpenFor to MaxOpenForLimit.
	OpenFor time.Duration
	// MaxOpenFor caps the open time, and the pause after a throttle; OpenFor to MaxOpenForLimit.
	MaxOpenFor time.Duration
	// HalfOpenSuccesses is how many successful trials in a row close the circuit; 1 to 1000.
	HalfOpenSuccesses uint32
	// TrialTimeout is the time after which a trial without an outcome counts as failed, unless the attempt's own
	// timeout is longer; 1s to 1h.
	TrialTimeout time.Duration

	// OnServerErrors makes a retriable server error count as a failure of the target.
	OnServerErrors bool `json:",omitempty"`
	// Adaptive makes the open time grow with the length of the outage; see TrialInterval. OpenFor then applies only to
	// throttles that name no time (see ThrottlePause), and where a failed trial would leave its message held as
	// UNCERTAIN.
	Adaptive bool `json:",omitempty"`

	// Each of the remaining fields is 0, or from MinHealthTime to MaxHealthTime.

	// DisableAfter is how long a lane may fail without a delivery before it is disabled; 0: never.
	DisableAfter time.Duration `json:",omitempty"`
	// DisableAfterGone is how long a lane may get only 410 responses before it is disabled; 0: never.
	DisableAfterGone time.Duration `json:",omitempty"`
	// NotifyAfter is how long a lane may fail before a notification is due; see NotifyDelay for the default.
	NotifyAfter time.Duration `json:",omitempty"`
}

// The bounds of DisableAfter, DisableAfterGone and NotifyAfter, and the default of NotifyAfter.
const (
	MinHealthTime      = time.Second
	MaxHealthTime      = 366 * 24 * time.Hour
	DefaultNotifyAfter = 5 * time.Minute
)

// NotifyDelay is NotifyAfter with its default.
func (c Circuit) NotifyDelay() time.Duration { return cmp.Or(c.NotifyAfter, DefaultNotifyAfter) }

// HealthField returns the name of the first field that is set and needs apply version 9, or "" if there is none.
func (c Circuit) HealthField() string {
	switch {
	case c.DisableAfter != 0:
		return "circuit.disable_after"
	case c.DisableAfterGone != 0:
		return "circuit.disable_after_gone"
	case c.NotifyAfter != 0:
		return "circuit.notify_after"
	}
	return ""
}

// Bounds of the time a circuit stays open without being tried.
const (
	MinOpenFor      = 10 * time.Millisecond
	MaxOpenForLimit = 24 * time.Hour
)

// DefaultCircuit returns the thresholds of a destination that sets none.
func DefaultCircuit() Circuit {
	return Circuit{
		FailureThreshold:  5,
		OpenFor:           30 * time.Second,
		MaxOpenFor:        10 * time.Minute,
		HalfOpenSuccesses: 3,
		TrialTimeout:      time.Minute,
	}
}

// Validate returns every problem, in the order of the fields.
func (c Circuit) Validate() []Problem {
	var ps []Problem
	check := checker("circuit", &ps)
	check(c.FailureThreshold >= 1 && c.FailureThreshold <= 10_000, "failure_threshold", "must be from 1 to 10000")
	check(c.OpenFor >= MinOpenFor && c.OpenFor <= MaxOpenForLimit, "open_for", "must be from %s to %s",
		time.Duration(MinOpenFor), time.Duration(MaxOpenForLimit))
	check(c.MaxOpenFor >= c.OpenFor && c.MaxOpenFor <= MaxOpenForLimit,
		"max_open_for", "must be from open_for, %s, to %s", c.OpenFor, time.Duration(MaxOpenForLimit))
	check(c.HalfOpenSuccesses >= 1 && c.HalfOpenSuccesses <= 1000, "half_open_successes", "must be from 1 to 1000")
	check(c.TrialTimeout >= time.Second && c.TrialTimeout <= time.Hour, "trial_timeout", "must be from 1s to 1h")
	healthTime := func(field string, d time.Duration) {
		check(d == 0 || d >= MinHealthTime && d <= MaxHealthTime, field, "must be from 1s to 366 days")
	}
	healthTime("disable_after", c.DisableAfter)
	healthTime("disable_after_gone", c.DisableAfterGone)
	healthTime("notify_after", c.NotifyAfter)
	return ps
}

// ClassWebhookDeleted is the error class of a chat service's statement that it will never accept the URL again.
const ClassWebhookDeleted = "CHAT_WEBHOOK_DELETED"

// OpenDuration returns how long a circuit stays open after the given number of openings in a row: OpenFor after the
// first, then doubling up to MaxOpenFor. 0 openings count as 1. The doubling stops at the cap, so that no count causes
// an overflow.
func OpenDuration(c Circuit, openings uint32) time.Duration {
	limit := max(c.MaxOpenFor, 0)
	d := min(max(c.OpenFor, 0), limit)
	for i := uint32(1); i < openings && d < limit && d > 0; i++ {
		d = product(d, 2, limit)
	}
	return d
}

// TrialInterval returns the wait before the next try during an outage: a fifth of the outage's length so far, but at
// least 1s and at most limit.
func TrialInterval(outage, limit time.Duration) time.Duration {
	return min(max(outage/5, time.Second), max(limit, 0))
}

// firstThrottlePause is the shortest pause for a throttle that names no time.
const firstThrottlePause = 250 * time.Millisecond

// ThrottlePause returns the pause after a throttle that names no time. throttled is how long the target has been
// throttling without accepting a message. The pause equals that time, and so doubles, until it reaches OpenFor. Later
// it is a fifth of that time, up to MaxOpenFor.
func ThrottlePause(c Circuit, throttled time.Duration) time.Duration {
	return min(max(firstThrottlePause, min(throttled, c.OpenFor), throttled/5), c.MaxOpenFor)
}
