package message

import (
	"slices"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/lane"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/internal/txn"
	"github.com/sealane/sealane/shard/record"
)

// maxReportingSlots bounds the slots of a ReportHealth; no destination has more.
const maxReportingSlots = 64

// AdvanceHealth applies the timers of a lane's health, settles the oldest notification for one audience, and queues the
// tallies of failed messages that are due.
func (t *Tx) AdvanceHealth(c *command.AdvanceHealth) (command.Result, error) {
	if c.Audience >= record.Audiences {
		return command.Result{Rejected: record.ErrInvalidArgument.With("audience", "%d is none", c.Audience)}, nil
	}
	l, rej, err := t.RequestedLane(c.Lane)
	if l == nil {
		return command.Result{Rejected: rej}, err
	}
	if err := t.worsenHealth(l, l.Health.At(t.Now)); err != nil {
		return command.Result{}, err
	}
	n := l.Notices
	if n == nil {
		return command.Result{}, nil
	}
	if b := &n.Boxes[c.Audience]; len(b.Queue) > 0 && b.Queue[0].At == c.Notification {
		if !c.Refused && t.Follows(rules.BackupsKeepNotifications) {
			keepNotification(n, c.Audience, b.Queue[0])
		}
		settleOutbox(b, c.Refused, t.Now)
	}
	if err := t.dropKept(l); err != nil {
		return command.Result{}, err
	}
	for _, a := range listeners {
		if b := &n.Boxes[a]; tallyDue(b) <= t.Now {
			b.Tally.At = stampNotice(n, t.Now)
			b.Queue = append(b.Queue, b.Tally)
			b.Tally = record.Notification{}
		}
	}
	return command.Result{}, nil
}

// settleOutbox removes the oldest notification, or postpones it if the audience has refused it.
func settleOutbox(b *record.Outbox, refused bool, now policy.Time) {
	oldest := b.Queue[0]
	if refused {
		b.NotBefore = now.Add(policy.TrialInterval(now.Sub(oldest.At), offerAtLeastEvery))
		return
	}
	if oldest.OfMessages() {
		b.TallyAt = now.Add(record.FailedEvery)
	}
	b.Queue = slices.Delete(b.Queue, 0, 1)
	b.NotBefore = 0
}

// ReportHealth records the condition of another lane of a destination in its first lane, which notifies for all of
// them.
func (t *Tx) ReportHealth(c *record.ReportHealth) (command.Result, error) {
	badSlot := c.Slot == 0 || c.Slot >= maxReportingSlots
	badHealth := c.Condition > lane.Disabled || c.Cause > lane.CauseGone
	longName := len(c.Namespace) > record.MaxDestinationName || len(c.Destination) > record.MaxDestinationName
	if badSlot || badHealth || longName || stream.IsKey(c.Destination) {
		return command.Result{Rejected: record.ErrInvalidArgument.With("report_health", "is malformed")}, nil
	}
	d, err := t.Newest(c.Namespace, c.Destination)
	if err != nil {
		return command.Result{}, err
	}
	if d == nil {
		return command.Result{Rejected: record.ErrDestinationUnknown.With("destination", "%q", c.Destination)}, nil
	}
	if d.Deleted {
		return command.Result{Deduplicated: true}, nil
	}
	l, err := t.EnsureLane(txn.LaneName{Namespace: c.Namespace, Destination: c.Destination, Slot: 0})
	if err != nil {
		return command.Result{}, err
	}
	t.changeHealth(l)
	n := openNotices(l)
	for len(n.Slots) <= int(c.Slot) {
		n.Slots = append(n.Slots, record.SlotReport{})
	}
	if c.At <= n.Slots[c.Slot].At {
		return command.Result{Deduplicated: true}, nil
	}
	n.Slots[c.Slot] = record.SlotReport{At: c.At, Condition: c.Condition}
	notifyListeners(n, record.Notification{
		Condition: c.Condition, Cause: c.Cause, Since: c.Since, ErrorClass: record.CutDetail(c.ErrorClass),
		Detail: record.CutDetail(c.Detail), Silent: c.Silent,
	}, t.Now)
	return command.Result{}, nil
}

// WakeRelay has the partition's leader load the subscription again. A new leader does that by itself.
func (t *Tx) WakeRelay(c *command.WakeRelay) (command.Result, error) {
	h, _, err := t.Subscribed(c.Part, stream.Push)
	if err != nil {
		return command.Result{}, err
	}
	if h == nil {
		return command.Result{Rejected: c.NotFound()}, nil
	}
	h.Cursor.Stopped = false
	h.Cursor.Blocked = ""
	h.Redefined = true
	return command.Result{}, nil
}

// changeHealth must be called by a command that changes a lane's health or notices.
func (t *Tx) changeHealth(l *record.LaneRecord) {
	if !slices.Contains(t.HealthChanged, l) {
		t.HealthChanged = append(t.HealthChanged, l)
	}
}

// IndexHealthChanges updates the index of health timers. It runs after each command, so that the result does not depend
// on how commands were packed into entries.
func (t *Tx) IndexHealthChanges() error {
	for _, l := range t.HealthChanged {
		if err := t.indexHealth(l); err != nil {
			return err
		}
	}
	t.HealthChanged = t.HealthChanged[:0]
	return nil
}

// indexHealth keeps the lane's entry in the index of health timers.
func (t *Tx) indexHealth(l *record.LaneRecord) error {
	record.DropSpentNotices(l, t.Now)
	t.offerDespiteReset(l)
	was, due := l.HealthDue, NextHealthDue(l)
	if was == due {
		return nil
	}
	l.HealthDue = due
	if was != 0 {
		if err := t.State.Delete(record.HealthDueKey(was, l.ID)); err != nil {
			return err
		}
	}
	if due == 0 {
		return nil
	}
	if was == 0 || due < was {
		t.Emit(command.Effect{Kind: command.EffectHealth, Lane: l.ID, Due: due})
	}
	return t.State.Set(record.HealthDueKey(due, l.ID), []byte{record.RecordVersion})
}
