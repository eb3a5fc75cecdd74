package policy

import (
	"fmt"
	"time"
)

// The bounds that Retry.Validate enforces.
const (
	MaxAttemptsLimit = 1_000_000
	MaxMultiplier    = 10
	MaxSchedule      = 100                 // the most waits that a retry schedule may list
	MaxBackoffLimit  = 30 * 24 * time.Hour // the upper limit of max_backoff, and of each wait in a schedule
	MaxLifetime      = 366 * 24 * time.Hour
)

// Retry says when a message is tried again after a definite failure. It is pinned with a message.
//
// Without a preset, a Schedule is followed exactly, whatever Jitter says. Explicit waits are meant as written, and
// JitterFull is the zero value, so choosing it cannot be distinguished from making no choice. MaxBackoff does not
// shorten the waits of a Schedule, but still bounds Retry-After.
type Retry struct {
	// MaxAttempts is the budget of attempts, including the first; 1 to MaxAttemptsLimit.
	MaxAttempts uint32
	// InitialBackoff is the first wait of the exponential backoff; 0 to MaxBackoff.
	InitialBackoff time.Duration
	// MaxBackoff caps the exponential wait, including its jitter and any Retry-After; 0 to MaxBackoffLimit.
	MaxBackoff time.Duration
	// Multiplier is the factor between two exponential waits; 1 to MaxMultiplier.
	Multiplier uint32
	// Jitter is how the exponential waits are spread.
	Jitter Jitter
	// Schedule lists up to MaxSchedule explicit waits, which replace the backoff. The last wait repeats.
	Schedule []time.Duration
	// Lifetime is how long a generation may be attempted, from the later of acceptance and deliver_at. It is more than
	// 0 and at most MaxLifetime.
	Lifetime time.Duration
	Preset   Preset `json:",omitempty"`
}

// DefaultRetry returns the defaults of a policy without a preset.
func DefaultRetry() Retry {
	return Retry{
		MaxAttempts:    8,
		InitialBackoff: time.Second,
		MaxBackoff:     time.Hour,
		Multiplier:     2,
		Lifetime:       72 * time.Hour,
	}
}

// Validate returns every problem, in the order of the fields.
func (r Retry) Validate() []Problem {
	var ps []Problem
	check := checker("retry", &ps)
	check(r.MaxAttempts >= 1 && r.MaxAttempts <= MaxAttemptsLimit, "max_attempts", "must be from 1 to %d",
		MaxAttemptsLimit)
	check(r.MaxBackoff >= 0 && r.MaxBackoff <= MaxBackoffLimit, "max_backoff", "must be from 0s to %s",
		time.Duration(MaxBackoffLimit))
	check(r.InitialBackoff >= 0 && r.InitialBackoff <= r.MaxBackoff, "initial_backoff",
		"must be from 0s to max_backoff, %s", r.MaxBackoff)
	check(r.Multiplier >= 1 && r.Multiplier <= MaxMultiplier, "multiplier", "must be from 1 to %d", MaxMultiplier)
	check(r.Jitter <= JitterNone, "jitter", "must be full, equal or none")
	check(len(r.Schedule) <= MaxSchedule, "schedule", "must have at most %d waits", MaxSchedule)
	for i, s := range r.Schedule {
		check(s >= 0 && s <= MaxBackoffLimit, fmt.Sprintf("schedule[%d]", i), "must be from 0s to %s",
			time.Duration(MaxBackoffLimit))
	}
	check(r.Lifetime > 0 && r.Lifetime <= MaxLifetime, "lifetime", "must be more than 0s and at most %s",
		time.Duration(MaxLifetime))
	check(r.Preset <= PresetStandard, "preset", "must be standard, or absent")
	return ps
}

// RetryReason says which rule chose the time of the next attempt. The attempt's record stores the reason's name.
type RetryReason uint8

// Reasons. NextRetry gives the first five; the others belong to attempts that a rule or a person permitted.
const (
	ReasonBackoff          RetryReason = 1
	ReasonSchedule         RetryReason = 2
	ReasonRetryAfter       RetryReason = 3 // Retry-After asked for a longer wait than the policy's, and was followed
	ReasonRetryAfterCapped RetryReason = 4 // Retry-After asked for more than max_backoff, and was capped
	ReasonLane             RetryReason = 5 // the failure was lane-level, so the wait does not grow with the outage
	ReasonUncertainRetry   RetryReason = 6
	ReasonOperator         RetryReason = 7
)

var retryReasonNames = [...]string{
	"RETRY_REASON_UNSPECIFIED", "BACKOFF", "SCHEDULE", "RETRY_AFTER", "RETRY_AFTER_CAPPED", "LANE",
	"UNCERTAIN_RETRY", "OPERATOR",
}

func (r RetryReason) String() string { return NameOf(r, retryReasonNames[:], retryReasonNames[0]) }

// RetryInput describes, for NextRetry, an attempt that has failed. No value of it makes NextRetry fail or overflow.
type RetryInput struct {
	Now Time
	// Counted is the number of failures that count towards Retry.MaxAttempts, including this one if it counts. The
	// caller must keep the number from overflowing.
	Counted uint64
	// LaneLevel says that this failure was the lane's and not the message's, so it does not count.
	LaneLevel bool
	// RetryAfter is the pause that the receiver asked for, saturated by the adapter. A negative value counts as 0.
	RetryAfter    time.Duration
	HasRetryAfter bool
	Key           JitterKey     // identifies the attempt that has failed
	MinDelay      time.Duration // the shortest wait before the retry; see RefusalDelay
}

// RetryDecision says when the next attempt is due. If Exhausted is set, there is no next attempt and the other fields
// are zero.
type RetryDecision struct {
	Exhausted bool
	At        Time          // Now plus Delay, saturating
	Delay     time.Duration // never negative
	Reason    RetryReason
}

// NextRetry decides what follows a definite failure. The message's budget of attempts is used up when Counted reaches
// MaxAttempts. Lane-level failures never use it up, and wait as after the first failure, so that an outage does not
// inflate a message's wait.
//
// The wait is the schedule's, or an exponential backoff that is capped before it can overflow; zero stays zero.
// Retry-After is a floor, honoured up to MaxBackoff: if the policy's own wait is shorter and is a backoff with jitter,
// it is added to the floor, within MaxBackoff. The result is never before Now, and is the same for the same input.
func NextRetry(r Retry, in RetryInput) RetryDecision {
	if !in.LaneLevel && in.Counted >= uint64(r.MaxAttempts) {
		return RetryDecision{Exhausted: true}
	}
	n := max(in.Counted, 1)
	if in.LaneLevel {
		n = 1
	}
	d := RetryDecision{Reason: ReasonBackoff}
	if len(r.Schedule) > 0 {
		d.Reason = ReasonSchedule
		d.Delay = r.wait(n)
		if r.Preset != PresetNone && r.Jitter != JitterNone && !in.LaneLevel {
			d.Delay = Time(d.Delay).Add(scaled(d.Delay/5, in.Key.hash())).Sub(0)
		}
	} else {
		d.Delay = r.Jitter.spread(backoff(r, n), in.Key)
	}
	if in.LaneLevel {
		d.Reason = ReasonLane
	}
	d.Delay = max(d.Delay, in.MinDelay)
	if in.HasRetryAfter {
		d.applyRetryAfter(r, max(in.RetryAfter, 0))
	}
	d.At = in.Now.Add(d.Delay)
	return d
}

// applyRetryAfter lengthens the wait to at least floor, the receiver's Retry-After, but not beyond MaxBackoff. A wait
// that is already long enough keeps its length and its reason.
func (d *RetryDecision) applyRetryAfter(r Retry, floor time.Duration) {
	if floor <= d.Delay {
		return
	}
	limit := max(r.MaxBackoff, 0)
	if floor > limit {
		d.Delay = max(d.Delay, limit)
		d.Reason = ReasonRetryAfterCapped
		return
	}
	d.Reason = ReasonRetryAfter
	// The policy's own wait is added as jitter, so that messages that were told the same time do not all return at
	// once.
	above := min(d.Delay, limit-floor)
	if len(r.Schedule) > 0 || r.Jitter == JitterNone {
		above = 0
	}
	d.Delay = floor + above
}

// backoff returns min(MaxBackoff, InitialBackoff * Multiplier^(n-1)). It stops multiplying when the cap is reached, so
// it cannot overflow, and its number of steps is bounded by the cap and not by n.
func backoff(r Retry, n uint64) time.Duration {
	limit := max(r.MaxBackoff, 0)
	d := min(max(r.InitialBackoff, 0), limit)
	if r.Multiplier <= 1 || d == 0 {
		return d
	}
	for i := uint64(1); i < n && d < limit; i++ {
		d = product(d, uint64(r.Multiplier), limit)
	}
	return d
}
