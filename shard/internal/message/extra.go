package message

import (
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// An extra attempt is a retry that is made before its scheduled time. A preset's later waits last for hours, so a retry
// is brought forward in two cases. Either the target works again (wake.go), or a message queues behind the refused head
// of an ordering key, where the head blocks the deliveries that could show that the receiver was repaired. An extra
// attempt that is not published uses no retry, and the generation then waits for the time that was scheduled before.

// The NextReason of a retry that was brought forward, which is also the Extra of its attempt.
const (
	nextWake     = "WAKE"
	nextKeyQueue = "KEY_QUEUE"
)

// maxKeyExtras bounds the extra attempts that the head of an ordering key gets from the messages queued behind it, and
// so the cost of counting those messages. It is twice what a head can use within the default lifetime.
const maxKeyExtras = 1024

// hasExtras reports whether a destination allows extra attempts beyond its max_attempts. It does only if max_attempts
// has the standard value, because a number that a user has chosen is meant as a hard limit.
func hasExtras(d *record.Destination) bool {
	return d.Retry.MaxAttempts == policy.StandardRetry().MaxAttempts
}

// extraOf returns the Extra of the attempt that is being admitted.
func (t *Tx) extraOf(g *record.Generation) string {
	if g.ScheduledAt > t.Now && (g.NextReason == nextWake || g.NextReason == nextKeyQueue) {
		return g.NextReason
	}
	return ""
}

// waitsForRetry reports whether a generation waits for a retry that may be brought forward.
func waitsForRetry(g *record.Generation) bool {
	isRetry := g.Work == record.WorkRetry || g.Work == record.WorkUncertainRetry
	return isRetry && g.Newest != nil && g.NextReason != record.NextAwaitsRecover
}

// bringForward moves a generation's retry to an earlier time, but not before the receiver's Retry-After. It reports
// whether the retry has moved. The caller saves the generation.
func (t *Tx) bringForward(
	id record.MessageID, g *record.Generation, d *record.Destination, at policy.Time, reason string,
) (bool, error) {
	at = max(at, t.Now)
	if a := g.Newest; a.Outcome.HasRetryAfter {
		at = max(at, a.OutcomeAt.Add(a.Outcome.RetryAfter))
	}
	if at >= g.NextAt {
		return false, nil
	}
	if hasExtras(d) && t.extraOf(g) == "" {
		g.ScheduledAt = g.NextAt
	}
	return true, t.Schedule(id, g, g.Work, at, reason)
}

// planRetry schedules a retry after an attempt, and notes what may bring that retry forward.
func (t *Tx) planRetry(
	ref record.Ref, g *record.Generation, a *record.Attempt, d *record.Destination, at policy.Time, reason string,
) error {
	work := record.WorkRetry
	if g.OpenUnknown > 0 {
		work = record.WorkUncertainRetry
	}
	a.NextAt = at
	if err := t.Schedule(ref.ID, g, work, at, reason); err != nil || !t.paces(a, d) {
		return err
	}
	if err := t.noteRetry(g); err != nil {
		return err
	}
	if !g.OrderHead || !g.PacedByAge {
		return nil
	}
	m, err := t.ExistingMessage(ref.ID)
	if err != nil {
		return err
	}
	queued, err := query.QueuedBehind(t.State, m, g, g.KeyExtras+1)
	if err != nil || queued <= g.KeyExtras {
		return err
	}
	_, err = t.grantKeyExtra(ref.ID, g)
	return err
}

// grantKeyExtra brings forward the retry of an ordering key's head, which gets one extra attempt per queued message.
// The head must be waiting after a refusal that used no retry. It reports whether the retry has moved. The caller saves
// the head's generation.
func (t *Tx) grantKeyExtra(id record.MessageID, head *record.Generation) (bool, error) {
	if !head.PacedByAge || !waitsForRetry(head) || head.KeyExtras >= maxKeyExtras {
		return false, nil
	}
	a := head.Newest
	least, refused, err := t.refusalDelay(head, a, &a.Outcome, a.OutcomeAt)
	if err != nil || !refused {
		return false, err
	}
	d, err := t.Pinned(head)
	if err != nil {
		return false, err
	}
	moved, err := t.bringForward(id, head, d, a.OutcomeAt.Add(least), nextKeyQueue)
	if moved {
		head.KeyExtras++
	}
	return moved, err
}

// afterExtra plans the retry after an extra attempt that was not published.
func (t *Tx) afterExtra(
	ref record.Ref, g *record.Generation, a *record.Attempt, d *record.Destination, o *record.Outcome,
) error {
	refusal, _, err := t.refusalOf(g, o)
	if err != nil {
		return err
	}
	in := policy.RetryInput{
		Now: t.Now, LaneLevel: true, Key: jitterKey(ref, g, a),
		RetryAfter: o.RetryAfter, HasRetryAfter: o.HasRetryAfter,
	}
	// A request that was throttled or did not arrive has tested nothing, so the extra attempt is repeated.
	reason := a.Extra
	if refusal != policy.NoRefusal || ordinaryBudgetOf(a, o) != policy.BudgetNone {
		in.MinDelay = g.ScheduledAt.Sub(t.Now)
		reason = policy.ReasonSchedule.String()
	}
	a.Decision = "RETRY " + reason
	if err := t.planRetry(ref, g, a, d, policy.NextRetry(t.retryPolicy(d), in).At, reason); err != nil {
		return err
	}
	return t.settleState(g)
}
