package shard_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/lane"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/test/support/shardtest"
)

const oneDay = 24 * time.Hour

// healthShard is a shard at version 9 whose destination "d" has the times of a customer's endpoint. Its circuit never
// opens, so that a test can make any attempt at any time.
type healthShard struct {
	*streamShard
	d record.Destination
}

func newHealthShard(t fataler, change func(*record.Destination)) *healthShard {
	s := &healthShard{streamShard: newStreamShard(t, pushToD()), d: shardtest.Destination("d")}
	s.must(&command.RaiseVersion{To: 9})
	s.d.Circuit.FailureThreshold, s.d.Circuit.DisableAfter, s.d.Circuit.DisableAfterGone = 10_000, 5*oneDay, time.Hour
	s.d.Retry.Lifetime = 300 * oneDay
	s.apply(change)
	return s
}

func (s *healthShard) apply(change func(*record.Destination)) {
	if s.d.Version++; change != nil {
		change(&s.d)
	}
	s.install(s.d)
}

func (s *healthShard) slot(n uint32) *record.LaneRecord {
	l, _, err := query.LaneByName(s.State, "default", "d", n)
	noError(s.t, err)
	return &l
}

func (s *healthShard) accept(slot uint32) record.MessageID {
	c := s.Submit("d", "payload")
	c.Slot = slot
	s.must(c)
	return c.ID
}

// attempt makes the next attempt of a message, which is answered with an HTTP status.
func (s *healthShard) attempt(id record.MessageID, status uint32) {
	g, err := query.GetGeneration(s.State, record.Ref{ID: id, Generation: 1})
	noError(s.t, err)
	o := record.Outcome{SideEffect: policy.NotPublished, Disposition: policy.LaneUnavailable}
	switch status {
	case 200:
		o.SideEffect, o.Disposition = policy.Published, policy.OK
	case 400:
		o.Disposition = policy.MessagePermanent
	case 502:
		o.SideEffect = policy.Unknown
	}
	o.Evidence = record.Evidence{Status: status, ErrorClass: fmt.Sprint("HTTP_", status)}
	s.must(&command.Admit{ID: id, Generation: 1, Attempt: g.Attempts + 1},
		&command.RecordOutcome{ID: id, Generation: 1, Attempt: g.Attempts + 1, Outcome: o})
}

func (s *healthShard) send(status uint32) { s.attempt(s.accept(0), status) }

// every repeats something at an interval, from now through a span of time or until the lane is disabled.
func (s *healthShard) every(interval, span time.Duration, do func()) {
	for end := s.Now.Add(span); s.Now <= end && !s.slot(0).Disabled(); s.Advance(interval) {
		do()
	}
}

func (s *healthShard) event(slot uint32, kind command.LaneEventKind) {
	l := s.slot(slot)
	s.must(&command.LaneEvent{Lane: l.ID, Target: l.LastTarget(), Event: kind, ErrorClass: "DIAL_REFUSED"})
}

func (s *healthShard) gate(a record.ControlAction, missed ...command.Missed) {
	c := s.operation(a, "d")
	c.Verdict, c.Actor, c.Missed = 0, "ada", missed
	s.must(c)
}

func describeNotification(n *record.Notification) string {
	if f := n.Failed; n.OfMessages() {
		return fmt.Sprintf("failed:%d/%d/%d", f.DeadLettered, f.Expired, f.Uncertain)
	}
	return map[lane.Condition]string{lane.Healthy: "recovered", lane.Failing: "failing", lane.Disabled: "disabled"}[n.Condition]
}

// serve does what the leader does until nothing is due, and returns what the listeners of the namespace have got.
func (s *healthShard) serve() string {
	var told []string
	for {
		due, _, err := query.DueHealth(s.State, s.Now.Add(time.Microsecond), 1)
		if noError(s.t, err); len(due) == 0 {
			s.recount()
			return strings.Join(told, " ")
		}
		s.Advance(time.Microsecond)
		s.must(&command.AdvanceHealth{Lane: due[0]})
		l, _, err := record.GetLane(s.State, due[0])
		noError(s.t, err)
		for a := range record.AudienceSubscriptions + 1 {
			n := l.Owed(a, s.Now)
			if n == nil {
				continue
			}
			if a == record.AudienceNamespace {
				told = append(told, describeNotification(n))
			} else if a == record.AudienceFirstLane {
				s.must(l.Report(n))
			}
			s.must(&command.AdvanceHealth{Lane: l.ID, Audience: a, Notification: n.At})
		}
	}
}

func (s *healthShard) wantTold(want string) {
	s.t.Helper()
	if got := s.serve(); got != want {
		s.t.Fatalf("told %q, want %q", got, want)
	}
}

func (s *healthShard) wantDisabled(want lane.DisabledCause) {
	s.t.Helper()
	if l := s.slot(0); l.Health.Cause != want || l.Disabled() != (want != 0) {
		s.t.Fatalf("health %+v, want the cause %s", l.Health, want)
	}
}

// relay offers the lane the entries of "orders" through an offset, as the push subscription would.
func (s *healthShard) relay(through uint64, origin string) command.Result {
	c := &command.Relay{Part: hooks, Destination: "d"}
	for offset := range through {
		e := shardtest.Publish(orders, "payload").Entry
		e.Offset, e.Origin = offset+1, origin
		c.Entries = append(c.Entries, e)
	}
	return s.run(c)[0]
}

func (s *healthShard) disable() {
	s.accept(0)
	s.every(time.Hour, 6*oneDay, func() { s.event(0, command.LaneBlocked) })
	s.wantDisabled(lane.CauseFailing)
}

func TestWhatDisablesALane(t *testing.T) {
	for name, c := range map[string]struct {
		do   func(s *healthShard)
		want lane.DisabledCause
	}{
		"five days of refusals": {func(s *healthShard) { s.every(6*time.Hour, 5*oneDay, func() { s.send(400) }) }, lane.CauseFailing},
		"a moment less":         {func(s *healthShard) { s.every(6*time.Hour-1, 5*oneDay, func() { s.send(400) }) }, 0},
		"failed connects": {func(s *healthShard) {
			s.accept(0)
			s.every(time.Hour, 5*oneDay, func() { s.event(0, command.LaneConnectFailed) })
		}, lane.CauseFailing},
		"a blocked target": {(*healthShard).disable, lane.CauseFailing},
		"a delivery every four days": {func(s *healthShard) {
			s.every(0, 20*oneDay, func() {
				s.every(6*time.Hour, 4*oneDay, func() { s.send(400) })
				s.send(200)
			})
		}, 0},
		"lost responses that a probe resolves": {func(s *healthShard) {
			s.every(6*time.Hour, 6*oneDay, func() {
				id := s.accept(0)
				s.attempt(id, 502)
				s.must(&command.AttachEvidence{ID: id, Generation: 1, Attempt: 1, SideEffect: policy.Published})
			})
		}, 0},
		"five failures, each after a quiet month": {func(s *healthShard) { s.every(30*oneDay, 120*oneDay, func() { s.send(400) }) }, 0},
		"time alone": {func(s *healthShard) { s.send(404); s.Advance(30 * oneDay); s.serve() }, 0},
		"failures of a URL that was corrected": {func(s *healthShard) {
			id := s.accept(0)
			s.apply(func(d *record.Destination) { d.TargetKey = "http://corrected" })
			s.every(6*time.Hour, 6*oneDay, func() { s.attempt(id, 404) })
		}, 0},
		"an hour of 410":  {func(s *healthShard) { s.every(30*time.Minute, time.Hour, func() { s.send(410) }) }, lane.CauseGone},
		"410 for a burst": {func(s *healthShard) { s.every(time.Minute, 59*time.Minute, func() { s.send(410) }) }, 0},
		"410 for one message": {func(s *healthShard) {
			id := s.accept(0)
			s.every(time.Hour, oneDay, func() { s.attempt(id, 410) })
		}, 0},
		"410 among other failures": {func(s *healthShard) {
			s.every(0, oneDay, func() {
				s.every(10*time.Minute, 50*time.Minute, func() { s.send(410) })
				s.send(404)
			})
		}, 0},
		"no disable_after": {func(s *healthShard) {
			s.apply(func(d *record.Destination) { d.Circuit.DisableAfter, d.Circuit.DisableAfterGone = 0, 0 })
			s.every(6*time.Hour, 20*oneDay, func() { s.send(410) })
		}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			s := newHealthShard(t, nil)
			c.do(s)
			s.wantDisabled(c.want)
			s.recount()
		})
	}
}

func TestDisabledAndPausedAreApart(t *testing.T) {
	s := newHealthShard(t, nil)
	s.disable()
	if l := s.slot(0); l.Gate != lane.GatePaused || l.PausedByOperator() || l.GateActor != "" {
		t.Fatalf("disabled: %+v", l)
	}
	s.gate(record.ActionPauseLane)
	if l := s.slot(0); !l.Disabled() || !l.PausedByOperator() || l.GateActor != "ada" {
		t.Fatalf("paused as well: %+v", l)
	}
	s.gate(record.ActionResumeLane)
	if l := s.slot(0); l.Gate != lane.GateOpen || l.Disabled() || l.Owed(record.AudienceSubscriptions, policy.MaxTime-1) == nil {
		t.Fatalf("resumed: %+v", l)
	}
	s.send(404)
	s.wantDisabled(0) // its time has started over
	s.send(200)
	s.wantTold("failing disabled recovered")
}

func TestDisabledLaneLeavesEntriesInTheStream(t *testing.T) {
	for _, skip := range []uint64{0, 3} {
		s := newHealthShard(t, nil)
		s.disable()
		if r := s.relay(3, ""); !errors.Is(r.Err(), record.ErrLaneDisabled) || s.slot(0).Counts.Pending() != 1 {
			t.Fatalf("relay to a disabled lane: %v, %+v", r.Err(), s.slot(0).Counts)
		}
		s.gate(record.ActionResumeLane, command.Missed{Subscription: hooks.Key, Through: skip})
		noError(t, s.relay(5, "").Err())
		if got, want := s.slot(0).Counts.Pending(), 1+5-skip; got != want {
			t.Errorf("%d are pending after %d were skipped, want %d", got, skip, want)
		}
	}
}

func TestTheNextOwnerOfANameIsNotDisabled(t *testing.T) {
	s := newHealthShard(t, nil)
	s.every(6*time.Hour, 5*oneDay, func() { s.send(400) })
	s.wantDisabled(lane.CauseFailing)
	s.serve()
	s.apply(func(d *record.Destination) { d.Deleted = true })
	s.apply(func(d *record.Destination) { d.Deleted = false })
	s.send(200)
	s.wantTold("")
}

func TestFailingIsToldOnTime(t *testing.T) {
	s := newHealthShard(t, func(d *record.Destination) { d.Retry.Schedule = []time.Duration{time.Hour} })
	id := s.accept(0)
	s.attempt(id, 404)
	s.Advance(policy.DefaultNotifyAfter - time.Second)
	s.wantTold("")
	s.Advance(time.Second)
	s.wantTold("failing")
	s.Advance(time.Hour)
	s.attempt(id, 404)
	s.wantTold("")
	s.send(200)
	s.wantTold("recovered")

	s.send(404)
	s.send(200)
	s.Advance(time.Hour)
	s.wantTold("")
	if _, next, err := query.DueHealth(s.State, s.Now, 1); err != nil || next != policy.MaxTime {
		t.Errorf("a healthy lane has a timer at %d (%v)", next, err)
	}
}

func TestFailedMessagesAreToldOnceAMinute(t *testing.T) {
	s := newHealthShard(t, func(d *record.Destination) { d.Circuit.NotifyAfter, d.Retry.Lifetime = oneDay, 30*time.Second })
	s.send(400)
	s.send(400)
	s.Advance(time.Second)
	s.wantTold("failed:2/0/0")
	s.send(502)
	expiring := s.accept(0)
	s.Advance(record.FailedEvery - time.Second)
	s.must(&command.Expire{ID: expiring, Generation: 1})
	s.wantTold("")
	s.Advance(time.Second)
	s.wantTold("failed:0/1/1")
}

func TestAFailedNotificationMakesNoOther(t *testing.T) {
	s := newHealthShard(t, nil)
	noError(t, s.relay(2, record.NotificationOrigin).Err())
	waiting, err := query.ScanDue(s.State, s.slot(0).ID, 1, nil, 2)
	noError(t, err)
	s.attempt(waiting[0].Ref.ID, 400)
	s.every(time.Hour, 6*oneDay, func() { s.event(0, command.LaneConnectFailed) })
	s.wantDisabled(lane.CauseFailing)
	s.gate(record.ActionResumeLane)
	s.attempt(waiting[1].Ref.ID, 200)
	s.wantTold("")
}

func TestLanesOfADestinationSpeakWithOneVoice(t *testing.T) {
	s := newHealthShard(t, func(d *record.Destination) { d.Spread, d.Retry.Schedule = 3, []time.Duration{time.Hour} })
	for slot := range uint32(2) { // slot 0 has no message, and so no lane
		s.attempt(s.accept(slot+1), 404)
	}
	s.Advance(policy.DefaultNotifyAfter)
	s.wantTold("failing")
	s.attempt(s.accept(1), 200)
	s.wantTold("")
	s.attempt(s.accept(2), 200)
	s.wantTold("recovered")
}

func TestAStoppedSubscriptionDoesNotKeepItsStreamFull(t *testing.T) {
	for name, spec := range map[string]stream.Stream{
		"trim_settled": {MaxBytes: 40, TrimSettled: true}, "retention_maxlen": {MaxBytes: 40, Maxlen: new(uint64(2))},
	} {
		s := newHealthShard(t, nil)
		limited := shardtest.Stream(orders.Key, spec)
		limited.Version = 2
		s.install(limited)
		publish := func() error { return s.run(shardtest.Publish(orders, "ten bytes."))[0].Err() }
		for range 4 {
			noError(t, publish())
		}
		if err := publish(); !errors.Is(err, record.ErrStreamFull) {
			t.Fatalf("%s: a running subscription lost an entry: %v", name, err)
		}
		s.must(&command.SaveRelay{Part: orders, Term: s.Owner.Term, Cursors: []command.RelayProgress{{Key: hooks.Key, Stopped: true}}})
		if s.trim() {
			t.Fatalf("%s: entries were removed although nobody needed the room", name)
		}
		for range 3 {
			noError(t, publish())
		}
		if p, err := query.OpenPartition(s.State, orders); err != nil || p.Trimmed != 3 || p.DroppedUnread != 3 {
			t.Fatalf("%s: %+v, %v", name, p, err)
		}
		s.must(&command.WakeRelay{Part: hooks})
		if err := publish(); !errors.Is(err, record.ErrStreamFull) {
			t.Fatalf("%s: a woken subscription lost an entry: %v", name, err)
		}
		s.recount()
	}
}

func TestHealthNeedsVersion9(t *testing.T) {
	s := &healthShard{streamShard: newStreamShard(t)}
	s.send(400)
	if l := s.slot(0); l.Health != (lane.Health{}) || l.Owed(record.AudienceNamespace, policy.MaxTime-1) != nil {
		t.Errorf("version 8 keeps %+v", l)
	}
}
