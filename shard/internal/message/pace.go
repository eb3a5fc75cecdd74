package message

import (
	"slices"
	"time"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/hold"
	"github.com/sealane/sealane/shard/record"
)

// This file decides how long a refused message waits. A refusal that may be the receiver's fault uses no retry, so the
// count of retries cannot determine the next wait. Under a retry preset the message's age determines it instead, so the
// message is tried as often as if each attempt had used a retry. extra.go cuts the long waits short after a repair.

// paces reports whether a generation's retries follow the rules of this file and of extra.go.
func (t *Tx) paces(a *record.Attempt, d *record.Destination) bool {
	return t.Follows(rules.RefusalsOnSchedule) && d.Retry.Preset != policy.PresetNone && a.Lease == nil
}

// retryPolicy returns the policy by which a version's retries are planned. Beside a schedule, MaxBackoff only bounds
// Retry-After.
func (t *Tx) retryPolicy(d *record.Destination) policy.Retry {
	r := d.Retry
	if len(r.Schedule) > 0 && t.Follows(rules.LongRetryAfter) {
		r.MaxBackoff = max(r.MaxBackoff, slices.Max(r.Schedule))
	}
	return r
}

// minDelay is the least wait after an outcome: zero, unless the generation was refused again without using a retry.
func (t *Tx) minDelay(
	ref record.Ref, g *record.Generation, a *record.Attempt, d *record.Destination, o *record.Outcome,
) (time.Duration, error) {
	least, refused, err := t.refusalDelay(g, a, o, t.Now)
	if err != nil || !t.paces(a, d) {
		return least, err
	}
	g.PacedByAge = g.PacedByAge || refused
	usesRetry := budgetOf(a, o) == policy.BudgetCounts || a.SideEffect == policy.Unknown && a.Extra == ""
	if !refused && !(usesRetry && g.PacedByAge) {
		return 0, nil // a throttle has its own pace, and a request that did not arrive is repeated soon
	}
	wait := scheduledWait(d.Retry, attemptsAtAge(d.Retry, hold.SendingAge(g, t.Now)), jitterKey(ref, g, a))
	end, last, err := t.lastChance(g, d)
	if err != nil {
		return 0, err
	}
	if t.Now < last && t.Now.Add(wait) >= end {
		wait = last.Sub(t.Now)
	}
	return max(least, wait), nil
}

// refusalDelay reports whether an outcome is a repeated refusal that used no retry. If so, it also returns the shortest
// wait after that outcome, which came at the given time.
func (t *Tx) refusalDelay(
	g *record.Generation, a *record.Attempt, o *record.Outcome, at policy.Time,
) (least time.Duration, refused bool, err error) {
	if !g.Refused || a.Number == 1 || ordinaryBudgetOf(a, o) != policy.BudgetNone {
		return 0, false, nil
	}
	refusal, cfg, err := t.refusalOf(g, o)
	if err != nil || refusal == policy.NoRefusal {
		return 0, false, err
	}
	return policy.RefusalDelay(cfg, hold.SendingAge(g, at)), true, nil
}

// lastChance returns the time from which a generation cannot be attempted (end), and the time for its last attempt.
// last is one trial interval before end, so that even an open circuit allows a trial between the two.
func (t *Tx) lastChance(g *record.Generation, d *record.Destination) (end, last policy.Time, err error) {
	l, err := t.Lane(g.Lane)
	if err != nil {
		return 0, 0, err
	}
	cfg, err := t.circuitPolicy(l)
	if err != nil {
		return 0, 0, err
	}
	end = g.Deadline
	if window := d.Uncertainty.ReceiverDedupWindow; window > 0 && g.OpenUnknown > 0 {
		end = min(end, g.FirstAdmittedAt.Add(window-d.Timeout))
	}
	pause := policy.TrialInterval(hold.SendingAge(g, end), cfg.MaxOpenFor)
	return end, end.Add(-pause), nil
}

// scheduleIsOver reports whether a generation with PacedByAge is older than its whole retry schedule, and its lifetime
// ends by next. Its early refusals used no retry, so it would expire with retries left. If the message itself caused
// the last failure, it must become a dead letter instead, as if each attempt had used a retry.
func (t *Tx) scheduleIsOver(g *record.Generation, d *record.Destination, next policy.Time) bool {
	if !g.PacedByAge || !g.DeadlineByLifetime || next < g.Deadline {
		return false
	}
	return attemptsAtAge(d.Retry, hold.SendingAge(g, t.Now)) >= d.Retry.MaxAttempts
}

// attemptsAtAge returns how many attempts a retry policy has made at an age, leaving aside jitter and max_attempts. It
// stops counting where every policy has reached its longest wait.
func attemptsAtAge(r policy.Retry, age time.Duration) uint32 {
	r.Jitter = policy.JitterNone
	attempts := uint32(1)
	for ; attempts <= policy.MaxSchedule; attempts++ {
		age -= scheduledWait(r, attempts, policy.JitterKey{})
		if age < 0 {
			break
		}
	}
	return attempts
}

// scheduledWait returns a retry policy's wait after a number of attempts, even if that is more than max_attempts.
func scheduledWait(r policy.Retry, attempts uint32, key policy.JitterKey) time.Duration {
	r.MaxAttempts = policy.MaxAttemptsLimit
	return policy.NextRetry(r, policy.RetryInput{Counted: uint64(attempts), Key: key}).Delay
}

func jitterKey(ref record.Ref, g *record.Generation, a *record.Attempt) policy.JitterKey {
	return policy.JitterKey{Message: ref.ID.Local(), Generation: uint64(g.Number), Attempt: uint64(a.Number)}
}
