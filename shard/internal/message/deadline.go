package message

import (
	"cmp"
	"strings"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/lane"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/hold"
	"github.com/sealane/sealane/shard/record"
)

// armDeadline schedules the generation's expiry. The deadline is disarmed while an attempt is in flight: an admission
// is never revoked, so there would be nothing to do, and most messages never need the index entry.
func (t *Tx) armDeadline(id record.MessageID, g *record.Generation) error {
	if !g.HasDeadline() {
		return nil
	}
	isNew := !g.DeadlineArmed && g.Attempts == 0 // a lease has its key in the same index
	g.DeadlineArmed = true
	key := record.DeadlineKey(t.KeyBuf(), g.Deadline, id.Local(), g.Number)
	return t.SetIndex(key, record.IDTail(t.RecordBuf(), id), isNew)
}

// DisarmDeadline removes the generation from the deadline index, if it is there.
func (t *Tx) DisarmDeadline(id record.MessageID, g *record.Generation) error {
	if !g.DeadlineArmed {
		return nil
	}
	g.DeadlineArmed = false
	return t.State.Delete(record.DeadlineKey(t.KeyBuf(), g.Deadline, id.Local(), g.Number))
}

// DeadlinePassed expires a pending generation. One with an attempt in flight or UNKNOWN may have been delivered, so it
// only loses its planned retry; with none in flight, when_exhausted then decides whether it is given up. The caller
// saves the generation.
func (t *Tx) DeadlinePassed(ref record.Ref, g *record.Generation) error {
	if g.OpenUnknown == 0 && g.OpenInFlight == 0 {
		return t.endAtDeadline(ref, g)
	}
	retrying := g.Work != record.WorkNone
	if err := t.ClearWork(ref.ID, g); err != nil {
		return err
	}
	if g.OpenInFlight > 0 {
		return nil
	}
	d, err := t.Pinned(g)
	if err != nil {
		return err
	}
	if policy.WhenUncertainExhausted(d.Uncertainty) == policy.GiveUpUncertain {
		return t.GiveUp(ref, g, record.ReasonUncertaintyGiveUp, "policy")
	}
	if retrying {
		return t.tallyHeld(ref.ID, g)
	}
	return nil
}

// endAtDeadline ends a generation that has no open attempt.
func (t *Tx) endAtDeadline(ref record.Ref, g *record.Generation) error {
	l, err := t.Lane(g.Lane)
	if err != nil {
		return err
	}
	to, why := record.StateExpired, ExpiryReason(g)
	if t.Follows(rules.RetriesOutlastLifetime) {
		d, err := t.Pinned(g)
		if err != nil {
			return err
		}
		if t.retriesCutShort(l, g, d, g.NextAt) {
			to, why = record.StateDeadLettered, record.ReasonExhausted
		}
	}
	if to == record.StateExpired || g.Attempts == 0 {
		if err := t.keepLaneError(g); err != nil {
			return err
		}
	}
	return t.Terminate(ref.ID, g, to, why)
}

// retriesCutShort reports whether a generation at its deadline has failed, and has retries left only because they
// outlast its lifetime. It must then become a dead letter, which is exported, just as with fewer retries. next is when
// its retry is due.
func (t *Tx) retriesCutShort(l *record.LaneRecord, g *record.Generation, d *record.Destination, next policy.Time) bool {
	if !g.DeadlineByLifetime || l.Leased() || !t.Follows(rules.RetriesOutlastLifetime) {
		return false
	}
	target := l.Target(g.Target)
	circuitOpen := target != nil && target.Circuit.Phase != lane.CircuitClosed
	if g.Counted == 0 {
		// Server errors that other messages got have opened the circuit. Otherwise this one would have got them too.
		serverErrors := circuitOpen && strings.HasPrefix(target.LastError, "HTTP_5")
		return serverErrors && l.Gate == lane.GateOpen && !d.Retry.FitsLifetime()
	}
	if d.Retry.FitsLifetime() && !g.Newest.Outcome.HasRetryAfter {
		return false // an outage or a pause has taken the time
	}
	return next >= g.Deadline || circuitOpen // an open circuit delays a retry that was due shortly before the deadline
}

// keepLaneError copies into an expiring generation the failure that has held it back, because the lane forgets that
// failure at its next delivery.
func (t *Tx) keepLaneError(g *record.Generation) error {
	if !t.Follows(rules.ExpiryKeepsLaneError) {
		return nil
	}
	l, err := t.Lane(g.Lane)
	if err != nil {
		return err
	}
	newest, err := t.Newest(l.Namespace, l.Destination)
	if err != nil || newest == nil {
		return err
	}
	e := record.LaneErrorOf(l, newest, g, t.Now)
	// Record a hold, such as a pause, only if there is no failure. An operator who pauses a failing lane must still be
	// able to select its expired messages by their error.
	if e.Class == "" && g.Attempts == 0 && !l.Leased() {
		e.Class = holdOf(l, newest, g)
	}
	if e.Class != "" {
		g.LaneError = e
		g.LastErrorClass = e.Class
	}
	return nil
}

// holdOf names what keeps a generation from being sent although nothing has failed, or returns "". The names are those
// of the API's WaitCause.
func holdOf(l *record.LaneRecord, newest *record.Destination, g *record.Generation) string {
	switch {
	case l.PausedByOperator():
		return "PAUSED"
	case newest.SwitchedOff:
		return "SWITCHED_OFF"
	case g.Ordered && !g.OrderHead:
		return "ORDERING_KEY"
	}
	return ""
}

// ExpiryReason says whether the generation's deadline comes from its lifetime or from expire_at.
func ExpiryReason(g *record.Generation) record.TerminalReason {
	if g.DeadlineByLifetime {
		return record.ReasonLifetime
	}
	return record.ReasonExpireAt
}

// suspendLifetime leaves only expire_at as the deadline of a generation that waits behind its ordering key. Otherwise a
// slow head would use up the lifetime of all that wait behind it.
func suspendLifetime(g *record.Generation) {
	g.Deadline = cmp.Or(g.ExpireAt, policy.MaxTime)
	g.DeadlineByLifetime = g.ExpireAt == 0
}

// resetLifetime moves the deadline of a generation that has become the head, or has stepped back.
func (t *Tx) resetLifetime(id record.MessageID, g *record.Generation) error {
	if !g.LifetimeFromHead {
		return nil
	}
	d, err := t.Pinned(g)
	if err != nil {
		return err
	}
	if err := t.DisarmDeadline(id, g); err != nil {
		return err
	}
	held, err := t.held(g)
	if err != nil {
		return err
	}
	g.Holds.Credited = held.Total
	g.Holds.ByDefault = false
	g.Lifetime = 0
	if g.OrderHead {
		g.Deadline, g.DeadlineByLifetime = policy.GenerationDeadline(t.Now, g.DeliverAt, g.ExpireAt, d.Lifetime())
		if t.Follows(rules.CustomerHoldsEndQueues) {
			hold.LimitLifetime(g, d, held, t.Now)
		}
	} else {
		suspendLifetime(g)
	}
	t.emitDeadline(id, g)
	return t.armDeadline(id, g)
}

// changeVersion pins a generation to d, and leaves its deadline as it is. A reset of the clock needs the length of the
// lifetime, which the deadline does not tell if the generation has waited behind its ordering key.
func (t *Tx) changeVersion(g *record.Generation, d *record.Destination) error {
	if g.DestinationVersion == d.Version || !g.DeadlineByLifetime || !g.HasDeadline() || !t.Follows(rules.ClockReset) {
		g.DestinationVersion = d.Version
		return nil
	}
	pinned, err := t.Pinned(g)
	if err != nil {
		return err
	}
	if g.Ordered && g.LifetimeFromHead && g.Lifetime == 0 {
		g.Lifetime = max(pinned.Retry.Lifetime, 0)
	}
	// Writing a longer lifetime during a pause must not take the credit for that pause away.
	if t.Follows(rules.HeldLifetimes) {
		g.Holds.ByDefault = g.ByDefaultLifetime(pinned) && !d.HasDefaultLifetime()
	}
	g.DestinationVersion = d.Version
	return nil
}

// emitDeadline tells the Host of a generation's deadline.
func (t *Tx) emitDeadline(id record.MessageID, g *record.Generation) {
	ref := record.Ref{ID: id, Generation: g.Number}
	t.Emit(command.Effect{Kind: command.EffectDeadline, Ref: ref, Lane: g.Lane, Due: g.Deadline})
}
