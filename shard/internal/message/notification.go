package message

import (
	"cmp"
	"slices"
	"time"

	"github.com/sealane/sealane/lane"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/record"
)

// listeners are the audiences that are streams.
var listeners = [...]record.Audience{record.AudienceNamespace, record.AudienceCluster}

const (
	// gatherFailed delays the first such notification, so that messages that fail together share it.
	gatherFailed = time.Second
	// offerAtLeastEvery bounds the wait after an audience has refused a notification.
	offerAtLeastEvery = time.Minute
)

func openNotices(l *record.LaneRecord) *record.Notices {
	if l.Notices == nil {
		l.Notices = &record.Notices{}
	}
	return l.Notices
}

// stampNotice returns a time for a new notification. The times of one lane rise strictly, so they also serve as IDs.
func stampNotice(n *record.Notices, now policy.Time) policy.Time {
	n.Last = max(now, n.Last+1)
	return n.Last
}

// reportCondition reports a change of a lane's condition. A destination's first lane notifies the listeners itself; any
// other lane queues the change for the first lane.
func (t *Tx) reportCondition(l *record.LaneRecord, silent bool) {
	reported := lane.Healthy
	if l.Notices != nil {
		reported = l.Notices.Reported
	}
	if reported != l.Health.Condition {
		t.queueCondition(l, silent)
	}
}

// queueCondition is reportCondition for a condition that need not have changed.
func (t *Tx) queueCondition(l *record.LaneRecord, silent bool) {
	h, n := &l.Health, openNotices(l)
	n.Reported = h.Condition
	change := record.Notification{
		Condition: h.Condition, Cause: h.Cause, Since: h.Since, ErrorClass: h.ErrorClass, Detail: h.Detail,
		Silent: silent,
	}
	if l.Slot == 0 {
		notifyListeners(n, change, t.Now)
		return
	}
	change.At = stampNotice(n, record.LatestTime(&t.Meta, t.Now)) // the first lane ignores a report that is not later
	addToOutbox(&n.Boxes[record.AudienceFirstLane], change)
}

// notifyListeners notifies the listeners if a change of one lane has changed the condition of the destination.
func notifyListeners(n *record.Notices, change record.Notification, now policy.Time) {
	before := n.Told
	n.Told = n.Reported
	for _, s := range n.Slots {
		n.Told = max(n.Told, s.Condition)
	}
	worse := n.Told > before && n.Told != lane.Enabled
	recovered := n.Told == lane.Healthy && before != lane.Healthy
	if change.Silent || !worse && !recovered {
		return
	}
	change.At = stampNotice(n, now)
	for _, a := range listeners {
		addToOutbox(&n.Boxes[a], change)
	}
}

// addToOutbox queues a change of condition. In a long queue the change replaces the last one to the same condition and
// all changes after that, so the reader misses one whole episode and still ends at the current condition.
func addToOutbox(b *record.Outbox, change record.Notification) {
	for i := len(b.Queue) - 1; i > 0 && len(b.Queue) >= record.MergeNotificationsFrom; i-- {
		if old := b.Queue[i]; old.OfMessages() || old.Condition != change.Condition {
			continue
		}
		kept := slices.DeleteFunc(b.Queue[i:], func(old record.Notification) bool {
			if !old.OfMessages() {
				change.Merged += old.Merged + 1
			}
			return !old.OfMessages()
		})
		b.Queue = b.Queue[:i+len(kept)]
		break
	}
	b.Queue = append(b.Queue, change)
}

// tallyHeld counts a generation that has just lost its work, if that leaves it UNCERTAIN until somebody decides.
func (t *Tx) tallyHeld(id record.MessageID, g *record.Generation) error {
	if g.State != record.StateUncertain || g.Work != record.WorkNone || g.OpenInFlight > 0 {
		return nil
	}
	return t.tallyFailed(id, g)
}

// tallyFailed counts a generation that has become a dead letter, has expired or is held.
func (t *Tx) tallyFailed(id record.MessageID, g *record.Generation) error {
	l, err := t.Lane(g.Lane)
	if err != nil || !t.tracksHealth(l) {
		return err
	}
	notification, err := t.isNotification(id)
	if err != nil || notification {
		return err
	}
	t.changeHealth(l)
	for _, a := range listeners {
		b := &openNotices(l).Boxes[a]
		if !b.Tally.OfMessages() {
			b.Tally = record.Notification{
				Since: t.Now, ErrorClass: g.LastErrorClass, Failed: record.FailedMessages{First: id},
			}
			b.TallyAt = max(b.TallyAt, t.Now.Add(gatherFailed))
		}
		switch g.State {
		case record.StateDeadLettered:
			b.Tally.Failed.DeadLettered++
		case record.StateExpired:
			b.Tally.Failed.Expired++
		default:
			b.Tally.Failed.Uncertain++
		}
	}
	return nil
}

// tallyDue is when the tally may be queued. It goes on counting while an earlier one waits.
func tallyDue(b *record.Outbox) policy.Time {
	if !b.Tally.OfMessages() || slices.ContainsFunc(b.Queue, record.Notification.OfMessages) {
		return policy.MaxTime
	}
	return b.TallyAt
}

// NextHealthDue is when the leader next has something to do for the lane, or 0.
func NextHealthDue(l *record.LaneRecord) policy.Time {
	due := cmp.Or(l.Health.NotifyAt, policy.MaxTime)
	if n := l.Notices; n != nil {
		for i := range record.Audiences {
			due = min(due, n.Boxes[i].OfferDue(), tallyDue(&n.Boxes[i]))
		}
		if len(n.Kept) > 0 {
			due = min(due, n.KeptUntil)
		}
	}
	if due == policy.MaxTime {
		return 0
	}
	return due
}
