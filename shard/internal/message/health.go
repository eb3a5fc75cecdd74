package message

import (
	"cmp"
	"fmt"
	"time"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/lane"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// The health of a lane follows its failures and deliveries; see lane.Health. Consumer groups and exports have none.

const (
	// recheckWithin is how soon the leader repeats a failed connect or check, unless the outage is long.
	recheckWithin = time.Minute
	// ordinaryScan bounds the waiting messages among which a failed connect looks for one that is not a notification.
	ordinaryScan = 32
	statusGone   = 410

	// On a quiet lane, a single bad message can fail for longer than notify_after with no delivery in between, and so
	// look like an outage each time. So for calmFor after a recovery, a lane becomes failing only if at least
	// outageMessages messages are held up.
	calmFor        = 24 * time.Hour
	outageMessages = 3
)

func (t *Tx) tracksHealth(l *record.LaneRecord) bool {
	_, exports := record.ExportShard(l.Slot)
	return t.Follows(rules.DestinationHealth) && !exports && !stream.IsKey(l.Destination) && l.Gate != lane.GateClosed
}

// healthOutcome applies an attempt's initial outcome, after its generation and the circuit have taken it.
func (t *Tx) healthOutcome(ref record.Ref, l *record.LaneRecord, g *record.Generation, o *record.Outcome) error {
	if o.SideEffect == policy.Published {
		t.healthDelivery(l, g.Target)
		return nil
	}
	if !t.tracksHealth(l) {
		return nil
	}
	if err := t.tallyHeld(ref.ID, g); err != nil {
		return err
	}
	if o.Disposition == policy.Fenced {
		return nil
	}
	// The detail of an attempt may quote the message, and a notification could not be erased with it.
	s := lane.Setback{ErrorClass: cmp.Or(o.Evidence.ErrorClass, o.Evidence.Rule), Next: g.NextAt}
	if reset := &t.Meta.Reset; reset.UnderWay() && t.Follows(rules.SetbacksDuringReset) {
		// A clock reset rewinds lanes before generations, so g.NextAt may still be far in the future. If the lane
		// expected its next attempt at that time, all idle time until then would count towards disable_after.
		s.Next = reset.Rewind(s.Next, t.Now)
	}
	if o.Disposition == policy.LaneUnavailable && o.Evidence.Status == statusGone {
		id := ref.ID.Local()
		s.Gone = record.Uint64At(id[:8]) ^ record.Uint64At(id[8:])<<1 | 1 // a hash of the ID that is never 0
	}
	s.Final = s.ErrorClass == policy.ClassWebhookDeleted && t.Follows(rules.DeletedWebhooksAreGone)
	if !l.Health.Ordinary {
		notification, err := t.isNotification(ref.ID)
		if err != nil {
			return err
		}
		s.Ordinary = !notification
	}
	stalled, err := t.newlyStalled(ref.ID, l, g)
	if err != nil {
		return err
	}
	return t.setback(l, g.Target, s, stalled)
}

// newlyStalled returns how many more messages a failed attempt shows to be held up. Its own message counts once, at the
// first attempt. If enough messages wait behind it in its ordering key, the result is outageMessages.
func (t *Tx) newlyStalled(id record.MessageID, l *record.LaneRecord, g *record.Generation) (uint32, error) {
	if rec := l.Target(g.Target); g.OrderHead && rec != nil && t.recentlyRecovered(rec) {
		m, err := t.ExistingMessage(id)
		if err != nil {
			return 0, err
		}
		queued, err := query.QueuedBehind(t.State, m, g, outageMessages-1)
		if err != nil || queued == outageMessages-1 {
			return outageMessages, err
		}
	}
	if g.Attempts == 1 {
		return 1, nil
	}
	return 0, nil
}

func (t *Tx) recentlyRecovered(rec *record.TargetRecord) bool {
	return rec.RecoveredAt != 0 && t.Now < rec.RecoveredAt.Add(calmFor)
}

func (t *Tx) healthDelivery(l *record.LaneRecord, target record.TargetID) {
	if l.Health.Since == 0 && l.Health.Condition == lane.Healthy {
		return
	}
	if rec := l.Target(target); rec != nil && t.Follows(rules.BadEventsAreNoOutage) {
		rec.Stalled = 0
		if l.Failing() {
			rec.RecoveredAt = t.Now
		}
	}
	t.setHealth(l, l.Health.OnDelivery())
}

// healthEvidence counts a delivery that a probe or a late response has proved, unless it is from before the failures.
// An operator's word says nothing about the receiver.
func (t *Tx) healthEvidence(g *record.Generation, a *record.Attempt, r *record.Resolution) error {
	l, err := t.Lane(g.Lane)
	if err != nil {
		return err
	}
	if !r.Override && l.Health.Since != 0 && a.OutcomeAt >= l.Health.Since {
		t.healthDelivery(l, g.Target)
	}
	return nil
}

// healthEvent applies a failure that made no attempt.
func (t *Tx) healthEvent(l *record.LaneRecord, c *command.LaneEvent) error {
	if !t.tracksHealth(l) {
		return nil
	}
	s := lane.Setback{
		ErrorClass: record.CutDetail(c.ErrorClass), Detail: record.CutDetail(c.Detail), Next: t.Now.Add(recheckWithin),
	}
	if !l.Health.Ordinary {
		waiting, err := query.ScanDue(t.State, l.ID, c.Target, nil, ordinaryScan)
		if err != nil {
			return err
		}
		for _, it := range waiting {
			notification, err := t.isNotification(it.Ref.ID)
			if err != nil {
				return err
			}
			if !notification {
				s.Ordinary = true
				break
			}
		}
	}
	return t.setback(l, c.Target, s, outageMessages) // no message can cause a failure to connect
}

// setback applies a failure to the lane's health. It ignores the failures of an earlier target, so that a corrected URL
// is not disabled because of the old one. stalled is how many more messages the failure shows to be held up.
func (t *Tx) setback(l *record.LaneRecord, target record.TargetID, s lane.Setback, stalled uint32) error {
	d, err := t.Newest(l.Namespace, l.Destination)
	if err != nil {
		return err
	}
	rec := l.Target(target)
	if d == nil || d.Deleted || rec == nil || rec.Key != d.TargetKey {
		return nil
	}
	if l.Counts.Scheduled > 0 {
		s.Next = max(s.Next, rec.Circuit.OpenUntil)
	}
	cfg := d.Circuit
	if t.recentlyRecovered(rec) {
		rec.Stalled = min(rec.Stalled+stalled, outageMessages)
		if rec.Stalled < outageMessages {
			calmUntil := rec.RecoveredAt.Add(calmFor)
			cfg.NotifyAfter = max(cfg.NotifyDelay(), calmUntil.Sub(cmp.Or(l.Health.Since, t.Now)))
		}
	}
	return t.worsenHealth(l, l.Health.AfterPause(t.Meta.Pauses.LiftedAt).OnSetback(s, cfg, t.Now))
}

// worsenHealth is setHealth for a health that may disable the lane.
func (t *Tx) worsenHealth(l *record.LaneRecord, next lane.Health) error {
	if next.Condition == lane.Disabled && !l.Disabled() {
		if err := t.CountLaneHolds(l); err != nil {
			return err
		}
	}
	t.setHealth(l, next)
	return nil
}

func (t *Tx) isNotification(id record.MessageID) (bool, error) {
	m, err := t.ExistingMessage(id)
	if err != nil {
		return false, err
	}
	return m.Source != nil && m.Source.Origin == record.NotificationOrigin, nil
}

// setHealth stores a lane's next health, pauses a lane that becomes disabled, and reports a change of condition.
func (t *Tx) setHealth(l *record.LaneRecord, next lane.Health) {
	if next.Condition == lane.Disabled && !l.Disabled() {
		l.PausedToo = l.Gate == lane.GatePaused
		if !l.PausedToo {
			l.Gate = lane.GatePaused
			l.GateActor = ""
			l.GateParty = record.PartyUnknown
			l.GateReason = disabledReason(&next)
		}
		l.ControlVersion++
		t.Emit(command.Effect{Kind: command.EffectLane, Lane: l.ID})
	}
	l.Health = next
	t.changeHealth(l)
	if next.Ordinary || next.Condition == lane.Healthy {
		t.reportCondition(l, false)
	}
}

func disabledReason(h *lane.Health) string {
	if h.Cause == lane.CauseGone && h.GoneSince == 0 {
		return "disabled because the chat's webhook was deleted"
	}
	if h.Cause == lane.CauseGone {
		return fmt.Sprintf("disabled after %s of nothing but 410", h.DisabledAt.Sub(h.GoneSince).Round(time.Second))
	}
	return fmt.Sprintf("disabled after %s of failures with no delivery", h.DisabledAt.Sub(h.Since).Round(time.Second))
}

// EnableLane ends the pause of a disabled lane, and reports whether the lane was disabled. It closes the lane's
// circuits and wakes its push subscriptions. A pause by an operator stays.
func (t *Tx) EnableLane(l *record.LaneRecord) bool {
	if !l.Disabled() {
		return false
	}
	if !l.PausedByOperator() && l.Gate == lane.GatePaused {
		l.Gate = lane.GateOpen
		l.GateReason = ""
	}
	l.PausedToo = false
	l.ControlVersion++
	for i := range l.Targets {
		l.Targets[i].Circuit = lane.CircuitState{}
		l.Targets[i].ChangedAt = t.Now
	}
	t.Emit(command.Effect{Kind: command.EffectLane, Lane: l.ID})
	t.setHealth(l, l.Health.OnEnable())
	n := openNotices(l)
	at := stampNotice(n, t.Now)
	n.Boxes[record.AudienceSubscriptions] = record.Outbox{Queue: []record.Notification{{At: at}}}
	return true
}

// EndHealth forgets the failures of a lane that is closed or whose destination is deleted, without reporting a
// recovery.
func (t *Tx) EndHealth(l *record.LaneRecord) {
	t.EnableLane(l)
	l.Health = lane.Health{}
	for i := range l.Targets {
		l.Targets[i].RecoveredAt = 0
		l.Targets[i].Stalled = 0
	}
	t.changeHealth(l)
	t.reportCondition(l, true)
}

// HealthInstalled clears the health of a destination's lanes if the installed version deletes it, so that a new
// destination of the same name does not begin as disabled or failing.
func (t *Tx) HealthInstalled(d *record.Destination) error {
	if !d.Deleted || stream.IsKey(d.Name) || !t.Follows(rules.DestinationHealth) {
		return nil
	}
	lanes, err := t.LanesOf(d.Namespace, d.Name)
	if err != nil {
		return err
	}
	for _, l := range lanes {
		t.EndHealth(l)
		if l.Notices != nil {
			l.Notices.Told = lane.Healthy
			l.Notices.Slots = nil
		}
	}
	return nil
}

// CheckEnabled refuses an entry for a disabled lane, so that it stays in its stream.
func CheckEnabled(l *record.LaneRecord) *record.Rejection {
	if l.Disabled() {
		return record.ErrLaneDisabled.With("destination",
			"%q is disabled; entries stay in the stream until it is resumed", l.Destination)
	}
	return nil
}
