package check

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/sealane/sealane/lane"
	"github.com/sealane/sealane/shard/internal/message"
	"github.com/sealane/sealane/shard/record"
)

// compareLanes compares the recount with each lane's counters.
func (c *checker) compareLanes() {
	c.eachRecord(record.KeyLane, record.DecodeLane, func(_ []byte, l *record.LaneRecord) {
		want := c.counts(l.ID)
		if l.Counts != *want {
			c.report("lane %d (%s/%s slot %d): counts %+v, recount %+v", l.ID, l.Namespace, l.Destination, l.Slot,
				l.Counts, *want)
		}
		has, recount := l.Tally, cmp.Or(c.tallies[l.ID], &record.Tally{})
		if has.Messages != recount.Messages || has.Bytes != recount.Bytes {
			c.report("lane %d: tallies %d messages of %d bytes, recount %d of %d", l.ID, has.Messages, has.Bytes,
				recount.Messages, recount.Bytes)
		}
		if has.AttemptBytes != c.attemptBytes[l.ID] {
			c.report("lane %d: tallies %d bytes of attempts, recount %d", l.ID, has.AttemptBytes, c.attemptBytes[l.ID])
		}
		c.targets(l, want)
		delete(c.lanes, l.ID)
		c.has("lane name", record.Ref{}, record.LaneNameKey(l.Namespace, l.Destination, l.Slot), true)
	})
	c.each(record.KeyLaneByName, func(k, v []byte) {
		id := c.read(record.LaneOfName(k, v))
		l := c.findLane(id)
		if l == nil || string(record.LaneNameKey(l.Namespace, l.Destination, l.Slot)) != string(k) {
			c.report("lane name %x names lane %d, which is not there or is called otherwise", k, id)
		}
	})
	// The recounts that are left belong to lanes without a record.
	left := make([]record.LaneID, 0, len(c.lanes))
	for id := range c.lanes { //nolint:maprange // sorted below
		left = append(left, id)
	}
	slices.Sort(left)
	for _, id := range left {
		if *c.lanes[id] != (record.LaneCounts{}) {
			c.report("lane %d has generations but no record", id)
		}
	}
}

// targets checks that a lane has every target that is in use, and that the counted uses are right.
func (c *checker) targets(l *record.LaneRecord, recount *record.LaneCounts) {
	if _, exports := record.ExportShard(l.Slot); exports {
		return // a lane for exports has one target forever
	}
	missing := recount.Pending() + recount.OpenAttempts
	for _, rec := range l.Targets {
		uses := c.uses[laneTarget{l.ID, rec.ID}]
		if rec.Counted && rec.Uses != uses {
			c.report("lane %d: target %d counts %d uses, recount %d", l.ID, rec.ID, rec.Uses, uses)
		}
		missing -= uses
	}
	if missing != 0 {
		c.report("lane %d: %d generations or attempts use a target that it does not have", l.ID, missing)
	}
}

// health checks that the index of health timers lists exactly the lanes that have a timer, that a disabled lane is
// paused, and that each lane's queues of notifications are bounded.
func (c *checker) health() {
	c.each(record.KeyHealthDue, func(k, _ []byte) {
		if len(k) != 1+8+4 {
			c.fail(fmt.Errorf("%w: health key of %d bytes", record.ErrCorrupt, len(k)))
			return
		}
		id := record.Uint32At(k[9:])
		if c.lane(record.LaneID(id)).HealthDue != record.TimeFromOrdered(record.Uint64At(k[1:])) {
			c.report("lane %d: has a health timer that its record does not name", id)
		}
	})
	c.scan(record.NewKey(record.KeyLane), func(_, v []byte) {
		l, err := record.DecodeLane(v)
		if c.fail(err) {
			return
		}
		listed := c.exists(record.HealthDueKey(l.HealthDue, l.ID))
		if l.HealthDue != message.NextHealthDue(l) || listed != (l.HealthDue != 0) {
			c.report("lane %d: its health timer is wrong or missing", l.ID)
		}
		if l.Disabled() && l.Gate != lane.GatePaused {
			c.report("lane %d: is disabled and %s", l.ID, l.Gate)
		}
		tooLong := func(b record.Outbox) bool { return len(b.Queue) > record.MaxQueuedNotifications }
		if l.Notices != nil && slices.ContainsFunc(l.Notices.Boxes[:], tooLong) {
			c.report("lane %d: owes more than %d notifications", l.ID, record.MaxQueuedNotifications)
		}
	})
}
