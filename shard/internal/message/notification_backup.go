package message

import (
	"slices"

	"github.com/sealane/sealane/lane"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// A backup may copy a stream before a notification is published to it, and the lane after the notification has left
// its queue. So the lane keeps what it publishes while a backup holds the shard, and a restore queues that again. A
// stream that has the notification drops it by its ID.

// maxKept bounds the notifications that a lane keeps for a backup, because they are part of the lane's record.
const maxKept = 16

// keepNotification notes that a stream audience has taken a notification. dropKept must follow.
func keepNotification(n *record.Notices, to record.Audience, taken record.Notification) {
	if !slices.Contains(listeners[:], to) {
		return
	}
	if len(n.Kept) == maxKept {
		// The oldest count of failed messages goes first, so that many of them do not push out a change of condition.
		i := max(slices.IndexFunc(n.Kept, record.KeptNotification.OfMessages), 0)
		n.Kept = slices.Delete(n.Kept, i, i+1)
	}
	n.Kept = append(n.Kept, record.KeptNotification{Audience: to, Notification: taken})
}

// dropKept forgets the kept notifications, unless a backup holds the shard.
func (t *Tx) dropKept(l *record.LaneRecord) error {
	n := l.Notices
	if len(n.Kept) == 0 {
		return nil
	}
	until, err := query.PinnedUntil(t.State)
	if err != nil {
		return err
	}
	n.KeptUntil = until
	if until <= t.Now {
		n.Kept = nil
		n.KeptUntil = 0
	}
	t.changeHealth(l)
	return nil
}

// RestoreNotices makes a restored lane owe again what it has handed to other shards, whose copies may be older.
func (t *Tx) RestoreNotices(l *record.LaneRecord) {
	if n := l.Notices; n != nil && len(n.Kept) > 0 {
		for _, kept := range slices.Backward(n.Kept) {
			if b := &n.Boxes[kept.Audience]; len(b.Queue) < record.MaxQueuedNotifications {
				b.Queue = slices.Insert(b.Queue, 0, kept.Notification)
			}
		}
		n.Kept = nil
		n.KeptUntil = 0
		t.changeHealth(l)
	}
	// The first lane tells the listeners only if this differs from what it knows.
	if h := &l.Health; l.Slot != 0 && t.tracksHealth(l) && (h.Ordinary || h.Condition == lane.Healthy) {
		t.queueCondition(l, false)
		t.changeHealth(l)
	}
}
