package message

import (
	"bytes"
	"cmp"
	"time"

	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// What a reset of the shard clock does to generations, ordering keys, attempts, exports and lanes. Package control
// walks over the records and calls the Rewind methods.

// RewindGeneration gives a generation the times that it would have on the true clock, and saves it. Its place under its
// ordering key stays until RewindOrder, which moves the generations of a key in their order.
func (t *Tx) RewindGeneration(m *record.Message, g *record.Generation) error {
	if g.Repeats != 0 && m.Place != "" {
		m.Place = placeAtMost(m.Place, max(m.DeliverAt, t.Meta.Reset.To))
		if err := t.SaveMessage(m); err != nil {
			return err
		}
	}
	// The pinned version does not tell the lifetime, because a generation keeps its deadline when it moves to another.
	lifetime := g.Deadline.Sub(g.DeliverAt)
	if g.Holds.Credited > 0 && !g.State.Terminal() {
		pinned, err := t.Pinned(g)
		if err != nil {
			return err
		}
		if g.ByDefaultLifetime(pinned) { // a hold may have moved the deadline by the false time
			lifetime = policy.DefaultRetry().Lifetime
		}
	}
	if at := max(RequestedAt(m, g), t.Meta.Reset.To); at < g.DeliverAt {
		if g.Ordered && !g.State.Terminal() {
			g.Place = string(record.OrderPlacePrefix(g))
		}
		g.DeliverAt = at
	}
	if !g.State.Terminal() {
		if err := t.rewindWork(m.ID, g); err != nil {
			return err
		}
		if err := t.rewindWindows(m.ID, g, lifetime); err != nil {
			return err
		}
	}
	return t.SaveGeneration(m.ID, g)
}

// RequestedAt returns the deliver_at that the caller gave for a generation, or 0. Generation.DeliverAt does not hold
// that time if it had already passed on the shard clock.
func RequestedAt(m *record.Message, g *record.Generation) policy.Time {
	switch {
	case g.DeliverAt > g.CreatedAt:
		return g.DeliverAt
	case g.Origin == record.OriginSubmit:
		return m.DeliverAt
	}
	return g.RequestedAt
}

// rewindWork brings the next attempt forward. Schedule keeps it from preceding deliver_at.
func (t *Tx) rewindWork(id record.MessageID, g *record.Generation) error {
	r := &t.Meta.Reset
	at := r.Rewind(g.NextAt, r.To)
	if a := g.Newest; a != nil && a.OutcomeIndex > r.Index && g.NextReason != record.NextAwaitsRecover {
		at = min(g.NextAt, a.NextAt) // the true clock has timed this retry
	}
	if g.Work == record.WorkNone || max(at, g.DeliverAt) == g.NextAt {
		return nil
	}
	return t.Schedule(id, g, g.Work, at, g.NextReason)
}

// rewindWindows handles the receiver's deduplication window and the generation's lifetime. Each errs on its safe side:
// the window never opens again, and a lifetime that is cut has its whole length left.
func (t *Tx) rewindWindows(id record.MessageID, g *record.Generation, lifetime time.Duration) error {
	r := &t.Meta.Reset
	d, err := t.Pinned(g)
	if err != nil {
		return err
	}
	admittedBefore := g.FirstAdmittedAt > t.Now || g.Newest != nil && g.Newest.AdmittedIndex <= r.Index
	if admittedBefore && d.Uncertainty.ReceiverDedupWindow > 0 {
		g.FirstAdmittedAt = r.Rewind(g.FirstAdmittedAt, 1)
	}
	t.NotAfterNow(&g.FirstAdmittedAt, &g.ScheduledAt)

	if g.Ordered && g.LifetimeFromHead { // the time since deliver_at includes its wait behind the key
		lifetime = min(lifetime, cmp.Or(g.Lifetime, d.Retry.Lifetime))
	}
	deadline := g.Deadline
	if g.DeadlineByLifetime && g.HasDeadline() {
		deadline = r.Rewind(deadline, max(t.Now, g.DeliverAt).Add(lifetime))
	}
	// A deadline that has passed only on the false clock is armed again.
	arm := g.DeadlineArmed || g.OpenInFlight == 0 && g.HasDeadline() && deadline > t.Now
	if deadline == g.Deadline && arm == g.DeadlineArmed {
		return nil
	}
	if err := t.DisarmDeadline(id, g); err != nil {
		return err
	}
	g.Deadline = deadline
	if !arm {
		return nil
	}
	t.emitDeadline(id, g)
	return t.armDeadline(id, g)
}

// placeAtMost returns an OrderPlacePrefix whose time is no later than at.
func placeAtMost(place string, at policy.Time) string {
	return min(place, string(record.KeyBuilder(nil).Time(at))+place[8:])
}

// queueBehindReset keeps a new generation from overtaking those of its ordering key that still have their places at the
// false time. It gets a place on the false clock too, and RewindOrder moves it after them.
func (t *Tx) queueBehindReset(m *record.Message, g *record.Generation) {
	r := &t.Meta.Reset
	if !r.UnderWay() || g.Place != "" {
		return
	}
	at := g.DeliverAt.Add(r.From.Sub(r.To))
	g.Place = string(record.KeyBuilder(nil).Time(at).U64(g.CreatedIndex).U32(g.CreatedOrdinal))
	if passed := r.Cursor[0] != record.KeyOpenLease && string(record.OrderKey(m, g)) <= r.Cursor; passed {
		g.Place = ""
	}
}

// RewindOrder moves an item of the order index to the deliver_at of its generation.
func (t *Tx) RewindOrder(key, value []byte) error {
	ref, err := record.RefFromKey(key, value)
	if err != nil {
		return err
	}
	g, err := t.PendingGeneration(ref)
	if err != nil || g.Place == "" {
		return err
	}
	m, err := t.ExistingMessage(ref.ID)
	if err != nil {
		return err
	}
	g.Place = placeAtMost(g.Place, g.DeliverAt)
	if bytes.Equal(record.OrderKey(m, g), key) {
		return nil
	}
	if err := t.State.Delete(key); err != nil {
		return err
	}
	if err := t.reenterOrder(m, g); err != nil {
		return err
	}
	return t.SaveGeneration(ref.ID, g)
}

// reenterOrder queues a generation at an earlier place than it had, which may make it the head of its ordering key.
func (t *Tx) reenterOrder(m *record.Message, g *record.Generation) error {
	if g.OrderHead {
		return t.State.Set(record.OrderKey(m, g), record.IDTail(t.RecordBuf(), m.ID))
	}
	head, err := t.enterOrder(m, g)
	if err != nil || !head {
		return err
	}
	if err := t.resetLifetime(m.ID, g); err != nil {
		return err
	}
	if !IsWaiting(g) {
		return nil
	}
	return t.SetDue(m.ID, g, nil)
}

// RewindOpenAttempt brings forward the time after which a leader gives up on an attempt's sender.
func (t *Tx) RewindOpenAttempt(key, value []byte) error {
	open, err := record.DecodeOpenAttempt(key, value)
	if err != nil {
		return err
	}
	rewind := func(a *record.Attempt) error {
		// The request may have left just before the reset, so it gets its whole timeout.
		a.Deadline = min(a.Deadline, t.Now.Add(a.Deadline.Sub(a.AdmittedAt)))
		open.Deadline = a.Deadline
		return t.State.Set(key, record.EncodeOpenAttempt(t.RecordBuf(), &open))
	}
	if open.Export {
		x, err := t.Export(open.Ref)
		if err != nil || x == nil {
			return err
		}
		if err := rewind(&x.Last.Attempt); err != nil {
			return err
		}
		return t.SaveExport(x)
	}
	g, a, rej, err := t.Find(open.Ref, open.Attempt)
	if err != nil || rej != nil {
		return err
	}
	if err := rewind(a); err != nil {
		return err
	}
	if err := t.SaveAttempt(open.Ref, g, a); err != nil {
		return err
	}
	return t.SaveGeneration(open.Ref.ID, g)
}

// RewindExport brings the next attempt of an export forward.
func (t *Tx) RewindExport(_, value []byte) error {
	r := &t.Meta.Reset
	x, err := record.DecodeExport(value)
	if err != nil {
		return err
	}
	if !x.Waiting || x.Last != nil && x.Last.OutcomeIndex > r.Index {
		return nil
	}
	t.emitExport(x, command.Effect{Kind: command.EffectWorkGone})
	if err := t.planExport(x, r.Rewind(x.NextAt, r.To), x.NextReason); err != nil {
		return err
	}
	return t.SaveExport(x)
}

// RewindLane handles a lane's circuits, health, notifications and hours.
func (t *Tx) RewindLane(key, _ []byte) error {
	r := &t.Meta.Reset
	l, err := t.Lane(record.LaneID(record.Uint32At(key[1:])))
	if err != nil {
		return err
	}
	cfg, err := t.circuitPolicy(l)
	if err != nil {
		return err
	}
	for i := range l.Targets {
		target := &l.Targets[i]
		c := &target.Circuit
		c.OpenUntil = r.Rewind(c.OpenUntil, t.Now)
		c.TrialDeadline = r.Rewind(c.TrialDeadline, t.Now.Add(cfg.TrialTimeout))
		t.NotAfterNow(&target.ChangedAt, &c.OutageSince, &c.ThrottledSince)
		t.NotAfterNow(&target.FailingSince, &target.RecoveredAt)
		target.RetriesUntil = r.Rewind(target.RetriesUntil, t.Now)
		t.Emit(command.Effect{Kind: command.EffectLane, Lane: l.ID, Target: target.ID})
	}
	h := &l.Health
	h.Until = r.Rewind(h.Until, t.Now)
	h.NotifyAt = r.Rewind(h.NotifyAt, t.Now)
	t.NotAfterNow(&h.Since, &h.From, &h.GoneSince, &h.DisabledAt)
	t.NotAfterNow(&l.FailedAt.DeadLettered, &l.FailedAt.Discarded, &l.FailedAt.Expired)
	if n := l.Notices; n != nil {
		for i := range n.Boxes {
			b := &n.Boxes[i]
			b.NotBefore = r.Rewind(b.NotBefore, t.Now)
			b.TallyAt = r.Rewind(b.TallyAt, t.Now)
		}
		n.KeptUntil = r.Rewind(n.KeptUntil, t.Now)
		if l.Slot == 0 { // the reports of other lanes must go on rising; see ReportHealth
			t.NotAfterNow(&n.Last)
		}
	}
	// Messages that are delivered from now on come before those of the false time in the terminal index.
	l.PayloadsThrough = min(l.PayloadsThrough, string(query.TerminalPlace(r.To-1)))
	kept := &l.Kept
	kept.DeadLettered = ""
	kept.Expired = ""
	t.NotAfterNow(&kept.OrphanedAt)
	t.changeHealth(l)
	return t.FoldHours(l)
}

// NotAfterNow lowers the times from which something is measured, so that no age is negative.
func (t *Tx) NotAfterNow(times ...*policy.Time) {
	for _, at := range times {
		*at = min(*at, t.Now)
	}
}

// offerDespiteReset makes a lane's oldest notifications due although they have the false time, which is part of their
// IDs and so cannot change.
func (t *Tx) offerDespiteReset(l *record.LaneRecord) {
	n := l.Notices
	if n == nil || t.Meta.Reset.Index == 0 {
		return
	}
	for i := range n.Boxes {
		if b := &n.Boxes[i]; len(b.Queue) > 0 && b.NotBefore == 0 && b.Queue[0].At > t.Now {
			b.NotBefore = t.Now
		}
	}
}
