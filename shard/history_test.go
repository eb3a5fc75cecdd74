package shard_test

import (
	"testing"
	"time"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/test/support/shardtest"
)

type (
	outcomesByHour = map[policy.Time]record.Outcomes
	usageByDay     = map[policy.Time]record.Usage
)

// historyShard is a shard that keeps history, with its clock at midnight.
type historyShard struct{ aheadShard }

func newHistoryShard(t fataler, definitions ...record.Destination) historyShard {
	s := historyShard{aheadShard{newStreamShard(t)}}
	s.must(&command.RaiseVersion{To: uint32(rules.History)})
	s.install(definitions...)
	s.Now = record.PeriodOf(s.Now, record.Day).Add(record.Day)
	return s
}

func (s historyShard) hours(destination string) outcomesByHour {
	all := outcomesByHour{}
	add := func(hour policy.Time, o *record.Outcomes) {
		sum := all[hour]
		sum.Add(o)
		all[hour] = sum
	}
	noError(s.t, query.ReadHours(s.State, "default", destination, 0, policy.MaxTime, add))
	return all
}

func (s historyShard) usage() usageByDay {
	all := usageByDay{}
	add := func(day policy.Time, u *record.Usage) {
		sum := all[day]
		sum.Add(u)
		all[day] = sum
	}
	from, to := shardtest.Start.Add(-record.Day), shardtest.Start.Add(5000*record.Day)
	noError(s.t, query.ReadUsage(s.State, "default", from, to, add))
	return all
}

// send delivers one message of one byte to "d".
func (s historyShard) send() { s.attempt(s.submit("d", "", 0), 1, policy.Published, policy.OK) }

// usageOfSends is the usage of n calls of send.
func usageOfSends(n uint64) record.Usage {
	return record.Usage{Accepted: n, AcceptedBytes: n, Delivered: n, DeliveredBytes: n}
}

// trimHistory removes all that the shard allows of the messages and hours of "d", and of the usage.
func (s historyShard) trimHistory() {
	lane := s.laneOf("d")
	s.must(&command.Trim{Lane: lane, State: record.StateDelivered, Before: s.Now, Max: record.MaxTrim},
		&command.Trim{Lane: lane, Before: policy.MaxTime, Max: record.MaxTrim},
		&command.Trim{Before: s.Now, Max: record.MaxTrim})
}

func (s historyShard) countedSince() [2]policy.Time {
	hours, days, err := query.CountedSince(s.State)
	noError(s.t, err)
	return [2]policy.Time{hours, days}
}

func TestHistoryCountsOutcomesAndResponseTimes(t *testing.T) {
	s := newHistoryShard(t)
	for _, c := range []struct {
		effect policy.SideEffect
		how    policy.Disposition
		micros uint64
	}{
		{policy.Published, policy.OK, 50_000},
		{policy.Published, policy.OK, 50_001},
		{policy.NotPublished, policy.MessagePermanent, 0},
		{policy.NotPublished, policy.Fenced, 7},
		{policy.Unknown, policy.MessageRetriable, 15_000_000},
		{policy.NotPublished, policy.LaneThrottled, 1},
	} {
		id := s.submit("d", "", 0)
		o := record.Outcome{SideEffect: c.effect, Disposition: c.how, Evidence: record.Evidence{DurationMicros: c.micros}}
		outcome := &command.RecordOutcome{ID: id, Generation: 1, Attempt: 1, Outcome: o}
		s.must(&command.Admit{ID: id, Generation: 1, Attempt: 1}, outcome, outcome)
	}
	s.want("the hours", s.hours("d"), outcomesByHour{s.Now: {
		Succeeded: 2, Failed: 1, Throttled: 1, Unknown: 1, Delivered: 2, DeadLettered: 1,
		Responses: [8]uint64{0: 2, 1: 1, 7: 1}, ResponseMicros: 15_100_002,
	}})
}

func TestHistoryBeginsWithTheUpgrade(t *testing.T) {
	s := historyShard{newAheadShard(t)}
	s.send()
	s.want("before the upgrade", s.countedSince(), [2]policy.Time{policy.MaxTime, policy.MaxTime})
	s.must(&command.RaiseVersion{To: uint32(rules.History)})
	s.want("the usage", s.usage(), usageByDay{})
	s.want("after the upgrade", s.countedSince(), [2]policy.Time{s.Now, s.Now})
	s.reset()
	s.want("after a reset of the clock", s.countedSince(), [2]policy.Time{s.Now, s.Now})

	s.Shard = shardtest.NewShard()
	s.must(&command.RaiseVersion{To: uint32(rules.History)})
	s.want("a new shard", s.countedSince(), [2]policy.Time{})
}

func TestHoursEndAfterEightDays(t *testing.T) {
	s := newHistoryShard(t)
	midnight := s.Now
	for range 3 {
		s.send()
		s.Advance(time.Hour)
	}
	for left := 3; left >= 0; left-- {
		s.Now = midnight.Add(record.HoursKept + time.Duration(4-left)*time.Hour - 1)
		s.trimHistory()
		s.recount()
		s.want("the number of hours", len(s.hours("d")), left)
		s.want("the usage", s.usage(), usageByDay{midnight: usageOfSends(3)})
	}
	l, _, err := record.GetLane(s.State, s.laneOf("d"))
	noError(t, err)
	s.want("the idle lane's open hour", l.Hour, record.OpenHour{})
}

func TestUsageEndsAfter400DaysAndNotWithAJump(t *testing.T) {
	s := newHistoryShard(t)
	for range 480 {
		s.Advance(record.Day)
		s.send()
		s.trimHistory()
	}
	if days := len(s.usage()); days > 442 {
		t.Errorf("%d days are kept", days)
	}
	today := s.Now
	for range 5 {
		s.Advance(500 * record.Day)
		s.trimHistory()
	}
	usage := s.usage()
	for day := today.Add(-record.UsageKept); day <= today; day = day.Add(record.Day) {
		s.want("a day after five jumps", usage[day], usageOfSends(1))
	}
	s.want("the first complete day", s.countedSince()[1], today.Add(time.Duration(1-len(usage))*record.Day))

	// Without traffic, the leader's Trims let the days pass.
	for range 443 {
		due, err := query.UsageDue(s.State)
		noError(t, err)
		if due == policy.MaxTime {
			break
		}
		s.Now = due
		s.trimHistory()
	}
	s.want("the usage of an idle shard", s.usage(), usageByDay{})
}

func TestResetClockFoldsHistory(t *testing.T) {
	for _, sendsFirst := range []bool{false, true} {
		s := newHistoryShard(t)
		today := s.Now
		for range 5 {
			s.send()
			s.must(shardtest.Publish(orders, "entry"))
			s.Advance(fortyDays / 5)
		}
		s.beginReset()
		for !sendsFirst && s.page() {
		}
		s.send()
		s.must(shardtest.Publish(orders, "entry"))
		for s.page() {
		}
		s.Advance(time.Hour)
		s.send()
		want := usageOfSends(7)
		want.Published, want.PublishedBytes = 6, 30
		s.want("the usage", s.usage(), usageByDay{today: want})
		s.want("the hours", s.hours("d"), outcomesByHour{
			today: {Succeeded: 6, Delivered: 6},
			s.Now: {Succeeded: 1, Delivered: 1},
		})
	}
}

func TestUsageOutlivesDefinitionsAndItsNamespace(t *testing.T) {
	s := newHistoryShard(t, workerGroup())
	want := usageByDay{}
	for range 3 {
		s.Advance(fortyDays)
		s.send()
		s.must(shardtest.Publish(orders, "entry"))
		s.settle(command.VerdictAck, s.lease(1)...)
		want[s.Now] = record.Usage{
			Accepted: 1, AcceptedBytes: 1, Published: 1, PublishedBytes: 5, Delivered: 2, DeliveredBytes: 6,
		}
	}
	d := s.deleted(shardtest.Destination("d"))
	log := s.deleted(shardtest.Stream(orders.Key, stream.Stream{}))
	for _, name := range []string{"d", workers.Key} {
		s.must(&command.Trim{Lane: s.laneOf(name), State: record.StateDelivered, Before: s.Now, Max: 10})
	}
	s.trimAll()
	s.want("erased", s.erase(d, command.Erasure{Namespace: "default", Name: workers.Key, Version: 1}, log), 3)
	s.want("the hours after the erasure", s.hours("d"), outcomesByHour{})
	s.want("the usage after the erasure", s.usage(), want)

	s.Shard, _ = restored(t, s.Shard, shardtest.Incarnation, shardtest.Incarnation+1, s.Index)
	s.want("the usage after a restore", s.usage(), want)

	s.must(&command.RaiseVersion{To: uint32(rules.UsageOutlivesNamespace)}, &command.HoldEntries{For: time.Minute})
	s.want("during a backup", s.must(deletionPage("default", 1, 1)).Operation.Waiting, "BACKUP_RUNNING")
	s.Advance(time.Minute)
	for step := uint32(2); step <= 5; step++ {
		s.want("done", s.must(deletionPage("default", step, 1)).Operation.Done, step == 5)
	}
	s.want("the usage under the name", s.usage(), usageByDay{})
	kept := usageByDay{}
	add := func(day policy.Time, u *record.Usage) { kept[day] = *u }
	noError(t, query.ReadUsage(s.State, "default/1", s.Now.Add(-record.UsageKept), s.Now+1, add))
	s.want("the usage of the deleted namespace", kept, want)
}

func TestUsageOfOneNamespaceAndRange(t *testing.T) {
	s := newHistoryShard(t)
	from := s.Now.Add(fortyDays)
	for range 3 {
		for _, namespace := range []string{"a", "ab", "b"} {
			d := shardtest.Destination("d")
			c := s.Submit("d", "x")
			d.Namespace, c.Namespace = namespace, namespace
			s.must(&command.InstallDestination{Destination: d}, c)
		}
		s.Advance(fortyDays)
	}
	var found []policy.Time
	noError(t, query.ReadUsage(s.State, "a", from, s.Now, func(day policy.Time, _ *record.Usage) {
		found = append(found, day)
	}))
	s.want("one saved and one open day", found, []policy.Time{from, from.Add(fortyDays)})
}

func TestExportsCountAtTheirTarget(t *testing.T) {
	source := shardtest.Destination("source")
	source.ExportTo = "d"
	s := newHistoryShard(t, source)
	id := s.submit("source", "", 0)
	s.attempt(id, 1, policy.NotPublished, policy.MessagePermanent)
	accepted := record.Outcome{SideEffect: policy.Published, Disposition: policy.OK}
	s.must(&command.ExportAdmit{ID: id, Generation: 1, Attempt: 1, Version: 1},
		&command.ExportOutcome{ID: id, Generation: 1, Attempt: 1, Outcome: accepted})
	s.want("the target's hours", s.hours("d"), outcomesByHour{s.Now: {Succeeded: 1}})
	s.want("the usage", s.usage(), usageByDay{s.Now: {Accepted: 1, AcceptedBytes: 1}})
}
