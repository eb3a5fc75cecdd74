package shard_test

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/lane"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/test/support/shardtest"
)

// notifyRun is a destination that fails and recovers at random, under leaders that die at any point of an offer. What a
// dead leader had proposed may still be applied, at any later time and more than once.
type notifyRun struct {
	*healthShard
	random *rand.Rand
	spread uint32
	away   [2]bool           // the stream of the audience takes nothing
	stray  []command.Command // of dead leaders

	condition lane.Condition // of the destination, as last seen in the state
	changes   []string       // what that makes it owe; kept for one lane
	failed    record.FailedMessages
}

var listenerStreams = [2]record.Part{shardtest.Part("own:", 0), shardtest.Part("all:", 0)}

func TestNotificationsAreExactlyOnce(t *testing.T) {
	seeds := streamSeeds(t, 6)
	var told, merged uint64
	for _, seed := range seeds {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			r := newNotifyRun(t, seed)
			for range 1500 {
				r.step()
			}
			r.away = [2]bool{}
			for range 4 * record.MaxQueuedNotifications {
				r.Advance(record.FailedEvery)
				r.lead(false)
			}
			for _, part := range listenerStreams {
				n, m := r.audit(t, part)
				told, merged = told+n, merged+m
			}
			r.wantTold("")
		})
	}
	t.Logf("%d changes were published and %d merged", told, merged)
	if len(seeds) >= 6 && told > 0 && merged == 0 {
		t.Error("no queue was ever full")
	}
}

func newNotifyRun(t *testing.T, seed uint64) *notifyRun {
	r := &notifyRun{random: rand.New(rand.NewPCG(seed, 9)), spread: 1 + 2*uint32(seed%3/2)}
	r.healthShard = newHealthShard(t, func(d *record.Destination) {
		d.Spread, d.Circuit.NotifyAfter, d.Circuit.DisableAfter = r.spread, 20*time.Second, 90*time.Second
	})
	for slot := range r.spread {
		r.accept(slot)
	}
	for _, part := range listenerStreams {
		r.install(shardtest.Stream(part.Key, stream.Stream{}))
	}
	return r
}

func (r *notifyRun) step() {
	slot := r.random.Uint32N(r.spread)
	open := r.slot(slot).Gate == lane.GateOpen
	switch n := r.random.IntN(200); {
	case n < 10 && open:
		r.attempt(r.accept(slot), 200)
	case n < 30 && open:
		r.attempt(r.accept(slot), 400)
		r.failed.DeadLettered++
	case n < 40 && open:
		r.attempt(r.accept(slot), 502)
		r.failed.Uncertain++
	case n < 60:
		r.event(slot, command.LaneConnectFailed)
	case n < 70:
		r.gate(record.ActionResumeLane)
	case n < 71:
		a := r.random.IntN(2)
		r.away[a] = !r.away[a]
	case n < 110:
		r.Advance(time.Duration(r.random.Int64N(int64(25 * time.Second))))
	case n < 125 && len(r.stray) > 0:
		r.must(r.stray[r.random.IntN(len(r.stray))])
	default:
		r.lead(true)
	}
	r.observe()
}

// observe notes what the state says has changed.
func (r *notifyRun) observe() {
	now := lane.Healthy
	for slot := range r.spread {
		now = max(now, r.slot(slot).Health.Condition)
	}
	if now != r.condition && now != lane.Enabled {
		r.changes = append(r.changes, describeNotification(&record.Notification{Condition: now}))
	}
	r.condition = now
}

// lead is one step of the leader. If it may die, it does so at any point.
func (r *notifyRun) lead(mayDie bool) {
	due, _, err := query.DueHealth(r.State, r.Now, 8)
	noError(r.t, err)
	for _, id := range due {
		l, _, err := record.GetLane(r.State, id)
		noError(r.t, err)
		for _, c := range r.plan(&l) {
			if mayDie && r.random.IntN(6) == 0 {
				r.stray = append(r.stray, c)
				r.Machine.Reset()
				return
			}
			r.must(c)
			r.observe()
			if r.random.IntN(8) == 0 {
				r.stray = append(r.stray, c) // its answer was lost, so it was sent twice
			}
		}
	}
}

// plan lists the commands that serve a lane. Each is proposed only after the one before was applied.
func (r *notifyRun) plan(l *record.LaneRecord) (cmds []command.Command) {
	for a := range record.AudienceSubscriptions + 1 {
		n := l.Owed(a, r.Now)
		if n == nil {
			continue
		}
		answer := &command.AdvanceHealth{Lane: l.ID, Audience: a, Notification: n.At}
		switch {
		case a == record.AudienceSubscriptions:
			cmds = append(cmds, &command.WakeRelay{Part: hooks})
		case a == record.AudienceFirstLane:
			cmds = append(cmds, l.Report(n))
		case r.away[a]:
			answer.Refused = true
		default:
			payload, err := json.Marshal(sentNotification{l.Slot, *n})
			noError(r.t, err)
			c := shardtest.Publish(listenerStreams[a], string(payload))
			c.Entry.IdempotencyKey = fmt.Sprint(l.Slot, " ", n.At) // the stream refuses other content under the same key
			cmds = append(cmds, c)
		}
		cmds = append(cmds, answer)
	}
	return append(cmds, &command.AdvanceHealth{Lane: l.ID})
}

type sentNotification struct {
	Slot uint32
	record.Notification
}

// audit compares a stream with what happened.
func (r *notifyRun) audit(t *testing.T, part record.Part) (told, merged uint64) {
	p, err := query.OpenPartition(r.State, part)
	noError(t, err)
	var changes []string
	var failed record.FailedMessages
	lastFailed := map[uint32]*record.StreamEntry{}
	noError(t, p.ScanEntries(r.State, 0, func(e *record.StreamEntry) (bool, error) {
		var n sentNotification
		noError(t, p.LoadPayload(r.State, e))
		noError(t, json.Unmarshal(e.Payload, &n))
		if !n.OfMessages() {
			changes, merged = append(changes, describeNotification(&n.Notification)), merged+n.Merged
			return true, nil
		}
		if last := lastFailed[n.Slot]; last != nil && e.At.Sub(last.At) < record.FailedEvery {
			t.Errorf("entries %d and %d count failed messages %s apart", last.Offset, e.Offset, e.At.Sub(last.At))
		}
		lastFailed[n.Slot] = e
		failed.DeadLettered, failed.Uncertain = failed.DeadLettered+n.Failed.DeadLettered, failed.Uncertain+n.Failed.Uncertain
		return true, nil
	}))
	if failed != r.failed {
		t.Errorf("%s counts %+v, want %+v", part.Key, failed, r.failed)
	}
	r.auditChanges(t, changes, merged)
	return uint64(len(changes)), merged
}

func (r *notifyRun) auditChanges(t *testing.T, changes []string, merged uint64) {
	last := "recovered"
	for _, c := range changes {
		if c == last && (c == "recovered" || c == "failing" && r.spread == 1) {
			t.Errorf("%s twice in a row: %v", c, changes)
		}
		last = c
	}
	if (last == "recovered") != (r.condition == lane.Healthy) || r.condition == lane.Disabled && last != "disabled" {
		t.Errorf("the last notification is %s, and the condition %d", last, r.condition)
	}
	switch {
	case r.spread > 1: // the first lane hears of the others later, and so may see another order
	case uint64(len(changes))+merged != uint64(len(r.changes)), merged == 0 && !slices.Equal(changes, r.changes):
		t.Errorf("published %v and merged %d\nhappened  %v", changes, merged, r.changes)
	}
}
