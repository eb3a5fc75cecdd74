package message

import (
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/hold"
	"github.com/sealane/sealane/shard/record"
)

// This file keeps the counts of held time up to date, and credits them to generations. Package hold explains
// the counts.

// CountClusterHold must be called before the cluster's hold starts or ends.
func (t *Tx) CountClusterHold() (err error) {
	if t.Follows(rules.HeldLifetimes) {
		_, t.Meta.Holds.Cluster, err = hold.OfCluster(t.State, &t.Meta, t.Now)
	}
	return err
}

// CountNamespaceHold must be called before a namespace's hold starts or ends.
func (t *Tx) CountNamespaceHold(namespace string) error {
	if !t.Follows(rules.HeldLifetimes) {
		return nil
	}
	_, count, err := hold.OfNamespace(t.State, &t.Meta, namespace, t.Now)
	if err != nil {
		return err
	}
	t.Meta.Holds.Namespaces = true
	return t.State.Set(record.HoldKey(namespace), record.EncodeHoldTime(&count))
}

// ForgetNamespaceHold removes the count of a namespace that has no lanes.
func (t *Tx) ForgetNamespaceHold(namespace string) error {
	if !t.Meta.Holds.Namespaces {
		return nil
	}
	return t.State.Delete(record.HoldKey(namespace))
}

// CountLaneHolds must be called before a lane is paused, resumed, disabled, enabled, or switched off or on.
func (t *Tx) CountLaneHolds(l *record.LaneRecord) error {
	if !t.Follows(rules.HeldLifetimes) || l.Leased() {
		return nil
	}
	newest, err := t.Newest(l.Namespace, l.Destination)
	if err != nil {
		return err
	}
	held, _, err := hold.OfNamespace(t.State, &t.Meta, l.Namespace, t.Now)
	held.AddLane(&l.Holds, l, newest != nil && newest.SwitchedOff)
	return err
}

// EndRestoredHold ends the wait of a restored shard. The control group alone knows of the resume, but the caller's
// command proves it: leaders neither send nor expire before it.
func (t *Tx) EndRestoredHold() error {
	if !t.Meta.Holds.Restored {
		return nil
	}
	err := t.CountClusterHold()
	t.Meta.Holds.Restored = false
	return err
}

// heldWhileOn is held for a lane whose destination is known not to be switched off, which saves a read.
func (t *Tx) heldWhileOn(l *record.LaneRecord) (hold.Sum, error) {
	return hold.OfLane(t.State, &t.Meta, l, false, t.Now)
}

// held returns the held time of a generation's lane.
func (t *Tx) held(g *record.Generation) (hold.Sum, error) {
	l, err := t.Lane(g.Lane)
	if err != nil || !t.Follows(rules.HeldLifetimes) || l.Leased() {
		return hold.Sum{}, err
	}
	newest, err := t.Newest(l.Namespace, l.Destination)
	if err != nil {
		return hold.Sum{}, err
	}
	return hold.OfLane(t.State, &t.Meta, l, newest != nil && newest.SwitchedOff, t.Now)
}

// credited returns hold.CreditedDeadline of a pending generation, and the held time that it includes.
func (t *Tx) credited(g *record.Generation) (deadline policy.Time, held hold.Sum, err error) {
	if !t.Follows(rules.HeldLifetimes) {
		return g.Deadline, held, nil
	}
	if held, err = t.held(g); err != nil {
		return 0, held, err
	}
	d, err := t.Pinned(g)
	if err != nil {
		return 0, held, err
	}
	// If no node ran in between, both expire_at and the credited lifetime may have passed. The earlier one is the
	// reason of the expiry, which decides whether the message is a dead letter.
	if g.ExpireAt <= t.Now && t.Follows(rules.FirstDeadlineIsReason) && hold.LastsUntilExpireAt(g, d, held) {
		return g.ExpireAt, held, nil
	}
	return hold.CreditedDeadline(g, d, held, t.Now), held, nil
}

// PastDeadline reports whether a pending generation can get no further attempt because its time is over.
func (t *Tx) PastDeadline(g *record.Generation) (bool, error) {
	if g.Deadline > t.Now {
		return false, nil
	}
	deadline, _, err := t.credited(g)
	return deadline <= t.Now, err
}

// CreditHolds makes a pending generation's stored deadline and its SendingAge exact. The caller saves the generation.
func (t *Tx) CreditHolds(ref record.Ref, g *record.Generation) error {
	deadline, held, err := t.credited(g)
	if err != nil {
		return err
	}
	g.Holds.Credited = held.Total
	if deadline == g.Deadline {
		return nil
	}
	if err := t.DisarmDeadline(ref.ID, g); err != nil {
		return err
	}
	g.Deadline = deadline
	g.DeadlineByLifetime = deadline != g.ExpireAt
	if g.OpenInFlight > 0 {
		return nil
	}
	t.Emit(command.Effect{Kind: command.EffectDeadline, Ref: ref, Lane: g.Lane, Due: g.Deadline})
	return t.armDeadline(ref.ID, g)
}

// noteFirstAttempt starts the time from which the pace of a generation's retries is measured.
func (t *Tx) noteFirstAttempt(l *record.LaneRecord, g *record.Generation) error {
	g.FirstAdmittedAt = t.Now
	seen := &g.Holds
	if g.CreatedAt == t.Now {
		seen.FirstAttempt = seen.Credited
		return nil
	}
	held, err := t.heldWhileOn(l)
	seen.FirstAttempt = held.Total
	return err
}
