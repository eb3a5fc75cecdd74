package policy

import (
	"fmt"
	"time"
)

// OnUncertain is what the policy permits while an attempt is UNKNOWN.
type OnUncertain uint8

// Choices. Numbers are part of the state and log formats.
const (
	UncertainHold  OnUncertain = 0
	UncertainRetry OnUncertain = 1
)

// WhenExhausted is what becomes of an UNCERTAIN generation when its policy permits no further retry.
type WhenExhausted uint8

// Choices. Numbers are part of the state and log formats.
const (
	ExhaustedHold       WhenExhausted = 0
	ExhaustedDeadLetter WhenExhausted = 1
)

// The bounds that Uncertainty.Validate enforces.
const (
	MaxUncertainRetries = 1000
	MaxDedupWindow      = 366 * 24 * time.Hour
)

// Uncertainty is a destination's policy for UNKNOWN outcomes. It is pinned with a message. The zero value holds the
// generation until evidence or an operator resolves it.
type Uncertainty struct {
	OnUncertain OnUncertain
	// MaxRetries bounds the retries after UNKNOWN outcomes: 1 to MaxUncertainRetries with retry, and 0 with hold.
	MaxRetries uint32
	// ReceiverDedupWindow is how long, from the first admission, the receiver promises to drop a repeated delivery of
	// the message. 0 means that it makes no such promise.
	ReceiverDedupWindow time.Duration
	// AcceptDuplicates says that a second delivery of a message is acceptable.
	AcceptDuplicates bool
	WhenExhausted    WhenExhausted
}

// Validate returns every problem, in a fixed order: choices first, then what retry needs or hold must not set.
func (u Uncertainty) Validate() []Problem {
	var ps []Problem
	check := checker("uncertainty", &ps)
	window := u.ReceiverDedupWindow
	check(u.OnUncertain <= UncertainRetry, "on_uncertain", "must be hold or retry")
	check(u.WhenExhausted <= ExhaustedDeadLetter, "when_exhausted", "must be hold or dead_letter")
	check(window >= 0 && window <= MaxDedupWindow, "receiver_dedup_window", "must be from 0s to %s",
		time.Duration(MaxDedupWindow))
	switch u.OnUncertain {
	case UncertainRetry:
		check(u.MaxRetries >= 1 && u.MaxRetries <= MaxUncertainRetries, "max_retries",
			"must be from 1 to %d with on_uncertain: retry", MaxUncertainRetries)
		check(u.AcceptDuplicates != (window != 0), "on_uncertain",
			"retry needs exactly one of receiver_dedup_window and accept_duplicates")
	case UncertainHold:
		check(u.MaxRetries == 0, "max_retries", "must be 0 with on_uncertain: hold")
		check(window <= 0, "receiver_dedup_window", "must not be set with on_uncertain: hold")
		check(!u.AcceptDuplicates, "accept_duplicates", "must not be set with on_uncertain: hold")
	}
	return ps
}

// ValidateTogether returns the problems that only show in combination: uncertain retries that the attempt budget would
// never allow, and a dedup window in which no second attempt could end. Timeout is how long one attempt may take, or 0
// if unknown.
func ValidateTogether(r Retry, u Uncertainty, timeout time.Duration) []Problem {
	if u.OnUncertain != UncertainRetry {
		return nil
	}
	var ps []Problem
	// MaxRetries cannot be 0, so a single attempt goes with 1. Such a policy never retries, and applies when_exhausted.
	if u.MaxRetries >= max(r.MaxAttempts, 2) {
		ps = append(ps, Problem{
			Field:  "uncertainty.max_retries",
			Reason: fmt.Sprintf("must be less than retry.max_attempts, %d", r.MaxAttempts),
		})
	}
	if w := u.ReceiverDedupWindow; w > 0 && w <= timeout {
		ps = append(ps, Problem{
			Field:  "uncertainty.receiver_dedup_window",
			Reason: fmt.Sprintf("must be longer than the timeout of one attempt, %s", timeout),
		})
	}
	return ps
}

// UnknownInput describes, for AfterUnknown, a generation that has an UNKNOWN attempt and no attempt in flight.
type UnknownInput struct {
	Now             Time
	FirstAdmittedAt Time          // when the first attempt was admitted, which starts the receiver's dedup window
	Deadline        Time          // the generation's deadline, which is always set
	Timeout         time.Duration // how long one attempt may take; negative counts as 0
	RetriesUsed     uint32        // uncertain retries admitted so far
	Attempts        uint64        // attempts admitted so far
	Ordered         bool          // the message has an ordering key
	RetryAfter      time.Duration // the pause that the receiver asked for in the attempt that was settled
	HasRetryAfter   bool
	Key             JitterKey     // identifies the attempt that was settled
	MinDelay        time.Duration // the shortest wait before the retry; see RefusalDelay
}

// UncertainAction is what happens next to a generation with an UNKNOWN attempt.
type UncertainAction uint8

// Actions.
const (
	HoldUncertain   UncertainAction = 0 // wait for evidence or an operator
	RetryUncertain  UncertainAction = 1 // make another attempt, while the UNKNOWN one stays unresolved
	GiveUpUncertain UncertainAction = 2 // dead-letter, with possible_duplicate
)

// The reasons why an UNCERTAIN generation is held, retried or given up. The attempt's record stores the reason. There
// are no others.
const (
	WhyHoldPolicy        = "HOLD_POLICY"          // on_uncertain is hold
	WhyRetryPermitted    = "RETRY_PERMITTED"      // the policy allows another retry
	WhyRetriesUsed       = "RETRIES_USED"         // max_retries were made
	WhyDedupWindowClosed = "DEDUP_WINDOW_CLOSED"  // a retry could no longer end inside the receiver's window
	WhyAttemptsUsed      = "ATTEMPTS_USED"        // retry.max_attempts were admitted
	WhyDeadline          = "DEADLINE"             // a retry would be due at or after the generation's deadline
	WhyOrderingNeeds     = "ORDERING_NEEDS_DEDUP" // the message is ordered, and the receiver does not deduplicate
)

// UncertainDecision is the result of AfterUnknown. At and DuplicateSafe are set only with RetryUncertain.
type UncertainDecision struct {
	Action        UncertainAction
	At            Time
	DuplicateSafe bool // the receiver promised to drop the repetition
	Reason        string
}

// AfterUnknown decides whether a generation with an UNKNOWN attempt is held, retried or given up. The n-th uncertain
// retry waits as long as a retry after n definite failures. Under a preset, every attempt so far counts as such a
// failure, and a wait that would outlast the dedup window is shortened unless the receiver sent a Retry-After. If the
// receiver deduplicates, the retry must end inside the dedup window, which starts at the first admission; only such a
// retry is duplicate-safe. The total of attempts never exceeds MaxAttempts, and no retry is due at or after the
// deadline.
//
// The decision is valid at its time At. A caller that admits the attempt later must check the window and the deadline
// again.
func AfterUnknown(u Uncertainty, r Retry, in UnknownInput) UncertainDecision {
	if u.OnUncertain != UncertainRetry {
		return UncertainDecision{Action: HoldUncertain, Reason: WhyHoldPolicy}
	}
	stop := func(why string) UncertainDecision {
		return UncertainDecision{Action: WhenUncertainExhausted(u), Reason: why}
	}
	safe := u.ReceiverDedupWindow > 0
	switch {
	case in.Ordered && !safe:
		return stop(WhyOrderingNeeds)
	case in.RetriesUsed >= u.MaxRetries:
		return stop(WhyRetriesUsed)
	case in.Attempts >= uint64(r.MaxAttempts):
		return stop(WhyAttemptsUsed)
	}
	failures := uint64(in.RetriesUsed) + 1
	if r.Preset != PresetNone {
		// The wait continues from all attempts so far. Starting again at the preset's first, short waits would use up
		// the budget of attempts early.
		failures = max(failures, in.Attempts)
	}
	next := NextRetry(r, RetryInput{
		Now:           in.Now,
		Counted:       failures,
		RetryAfter:    in.RetryAfter,
		HasRetryAfter: in.HasRetryAfter,
		Key:           in.Key,
		MinDelay:      in.MinDelay,
	})
	if safe && r.Preset != PresetNone && !in.HasRetryAfter {
		// A preset's waits soon outgrow a short dedup window. An earlier retry is better than leaving the message to an
		// operator, so the retry is moved to a quarter of the time in which it can still start.
		last := in.FirstAdmittedAt.Add(u.ReceiverDedupWindow - max(in.Timeout, 0))
		if in.Now < last && last < next.At {
			next.At = in.Now.Add(max(last.Sub(in.Now)/4, in.MinDelay))
		}
	}
	switch {
	case next.Exhausted: // reached only if in.Attempts is inconsistent, and lower than in.RetriesUsed+1
		return stop(WhyAttemptsUsed)
	case next.At >= in.Deadline:
		return stop(WhyDeadline)
	case safe && next.At.Add(max(in.Timeout, 0)) > in.FirstAdmittedAt.Add(u.ReceiverDedupWindow):
		return stop(WhyDedupWindowClosed)
	}
	return UncertainDecision{Action: RetryUncertain, At: next.At, DuplicateSafe: safe, Reason: WhyRetryPermitted}
}

// WhenUncertainExhausted decides what happens when no retry is permitted: the generation is held or given up. In both
// cases the attempt's outcome stays UNKNOWN.
func WhenUncertainExhausted(u Uncertainty) UncertainAction {
	if u.WhenExhausted == ExhaustedDeadLetter {
		return GiveUpUncertain
	}
	return HoldUncertain
}
