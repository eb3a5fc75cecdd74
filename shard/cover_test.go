package shard_test

import (
	"fmt"
	"strings"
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

// oneEvent is a shard in which the destination "d" gets several messages of one event, named a, b and c. Other
// destinations get the same event, and fail.
type oneEvent struct {
	*streamShard
	entry record.StreamEntry
	ids   map[string]record.MessageID
}

func newOneEvent(t fataler, version rules.Version) *oneEvent {
	s := &oneEvent{streamShard: newStreamShard(t), ids: map[string]record.MessageID{}}
	s.must(&command.RaiseVersion{To: uint32(version)})
	s.entry = shardtest.Publish(orders, "event").Entry
	s.entry.Offset = 1
	s.entry.At = s.Now
	return s
}

// relay gives the event to a destination, and returns the new message.
func (s *oneEvent) relay(c *command.Relay) (newest record.MessageID) {
	c.Entries = []record.StreamEntry{s.entry}
	s.must(c)
	noError(s.t, query.ScanEntryMessages(s.State, orders, 1, 1, func(m *record.Message) (bool, error) {
		newest = m.ID
		return true, nil
	}))
	return newest
}

func (s *oneEvent) addBystander() {
	d := shardtest.Destination(fmt.Sprint("other", s.Index))
	s.install(d)
	id := s.relay(&command.Relay{Part: shardtest.Part(orders.Key+d.Name, 0), Destination: d.Name})
	s.attempt(id, policy.NotPublished, policy.MessagePermanent)
}

func (s *oneEvent) attempt(id record.MessageID, effect policy.SideEffect, disposition policy.Disposition) {
	m, err := query.LoadMessage(s.State, id)
	noError(s.t, err)
	outcome := record.Outcome{SideEffect: effect, Disposition: disposition, Evidence: record.Evidence{Rule: "TEST"}}
	s.must(&command.Admit{ID: id, Generation: m.Current, Attempt: 1},
		&command.RecordOutcome{ID: id, Generation: m.Current, Attempt: 1, Outcome: outcome})
}

func (s *oneEvent) lane() record.LaneRecord {
	l, _, err := query.LaneByName(s.State, "default", "d", 0)
	noError(s.t, err)
	return l
}

func (s *oneEvent) named(a record.ControlAction, name string) *command.ControlStep {
	c := s.operation(a, "")
	c.Selection.Messages = []record.MessageID{s.ids[name]}
	return c
}

// do runs steps such as "seek b, deliver b".
func (s *oneEvent) do(steps string) {
	for step := range strings.SplitSeq(steps, ", ") {
		s.Advance(time.Second)
		switch verb, name, _ := strings.Cut(step, " "); verb {
		case "publish", "seek":
			seeks := uint32(len(s.ids))
			s.addBystander()
			s.ids[name] = s.relay(&command.Relay{Part: hooks, Destination: "d", Seeks: seeks})
			s.addBystander()
		case "resubscribe":
			again := shardtest.Part(stream.SubscriptionKey(orders.Key, "hooks", 2), 0)
			s.ids[name] = s.relay(&command.Relay{Part: again, Destination: "d"})
		case "deliver":
			s.attempt(s.ids[name], policy.Published, policy.OK)
		case "fail":
			s.attempt(s.ids[name], policy.NotPublished, policy.MessagePermanent)
		case "expire":
			s.Advance(4 * 24 * time.Hour)
			s.must(&command.Expire{ID: s.ids[name], Generation: 1})
		case "cancel":
			s.must(&command.Cancel{ID: s.ids[name]})
		case "replay":
			c := s.named(record.ActionReplay, name)
			c.AllowDuplicate = true
			s.must(c)
		case "purge":
			s.must(s.named(record.ActionPurge, name))
		case "trim":
			s.Advance(8 * 24 * time.Hour)
			s.must(&command.Trim{Lane: s.lane().ID, State: record.StateDelivered, Before: s.Now, Max: 10})
		default:
			s.t.Fatalf("unknown step %q", step)
		}
		s.recount()
	}
}

// wouldSend returns the messages that a dry run would replay.
func (s *oneEvent) wouldSend(a record.ControlAction, includeDelivered bool) (names string) {
	c := s.operation(a, "d")
	c.DryRun = true
	c.IncludeDelivered = includeDelivered
	page := s.must(c).Page
	for _, name := range []string{"a", "b", "c"} {
		for _, it := range page {
			if it.Ref.ID == s.ids[name] && it.Refused == "" && it.State.Terminal() {
				names += name
			}
		}
	}
	return names
}

func (s *oneEvent) failed() int {
	l := s.lane()
	deadLetters, expired := l.Unreplayed()
	return int(deadLetters + expired)
}

var eventHistories = []struct {
	steps    string
	missed   string // the message that is counted as failed, and that a recover sends
	repeated string // the message that a recover sends with include_delivered
}{
	{"publish a, fail a", "a", "a"},
	{"publish a, fail a, seek b", "", ""},
	{"publish a, fail a, seek b, deliver b", "", "b"},
	{"publish a, expire a, seek b, deliver b", "", "b"},
	{"publish a, fail a, resubscribe b, deliver b", "", "b"},
	{"publish a, fail a, seek b, fail b", "b", "b"},
	{"publish a, fail a, seek b, cancel b", "a", "a"},
	{"publish a, seek b, fail a", "", ""},
	{"publish a, seek b, fail b, fail a", "a", "a"},
	{"publish a, seek b, deliver b, fail a", "", "b"},
	{"publish a, deliver a, seek b, fail b", "", "a"},
	{"publish a, deliver a, seek b, deliver b", "", "b"},
	{"publish a, deliver a, replay a, fail a", "", "a"},
	{"publish a, deliver a, replay a, fail a, trim", "", "a"},
	{"publish a, fail a, replay a, deliver a, seek b, fail b", "", "a"},
	{"publish a, fail a, seek b, fail b, replay a", "", ""},
	{"publish a, fail a, seek b, fail b, replay a, deliver a", "", "a"},
	{"publish a, fail a, seek b, fail b, replay a, cancel a", "b", "b"},
	{"publish a, fail a, seek b, deliver b, seek c, cancel c", "", "b"},
	{"publish a, fail a, seek b, seek c, cancel b, fail c", "c", "c"},
}

func TestAnEventIsMissedAtMostOnce(t *testing.T) {
	for _, h := range eventHistories {
		t.Run(h.steps, func(t *testing.T) {
			s := newOneEvent(t, rules.Newest)
			s.do(h.steps)
			wantText(t, "counted as failed", s.failed(), fmt.Sprint(len(h.missed)))
			wantText(t, "a recover", s.wouldSend(record.ActionRecover, false), h.missed)
			wantText(t, "with include_delivered", s.wouldSend(record.ActionRecover, true), h.repeated)
			wantText(t, "a replay by filter", s.wouldSend(record.ActionReplay, false), h.missed)
			if l := s.lane(); l.NeedsCovering() {
				t.Error("a lane without older data asks for the pass over it")
			}
		})
	}
}

func TestEventsFromBeforeTheUpgradeAreCovered(t *testing.T) {
	for _, h := range eventHistories {
		t.Run(h.steps, func(t *testing.T) {
			s := newOneEvent(t, rules.Version(rules.CoveredFailures)-1)
			s.do(h.steps)
			before := s.failed()
			s.must(&command.TallyMessages{Lane: s.lane().ID, Max: 1})
			wantText(t, "failed before the upgrade", s.failed(), fmt.Sprint(before))
			s.must(&command.RaiseVersion{To: uint32(rules.Newest)})
			wantText(t, "a recover before the pass", s.wouldSend(record.ActionRecover, false), h.missed)
			for l := s.lane(); l.NeedsCovering(); l = s.lane() {
				s.must(&command.TallyMessages{Lane: l.ID, Max: 1})
			}
			s.recount()
			wantText(t, "counted as failed", s.failed(), fmt.Sprint(len(h.missed)))
		})
	}
}

func TestCoverOutlivesItsMessage(t *testing.T) {
	for _, steps := range []string{
		"publish a, fail a, seek b, deliver b, trim",
		"publish a, fail a, seek b, deliver b, trim, seek c, cancel c",
		"publish a, fail a, seek b, fail b, purge b",
	} {
		s := newOneEvent(t, rules.Newest)
		s.do(steps)
		wantText(t, steps+": failed", s.failed(), "0")
		wantText(t, steps+": a recover", s.wouldSend(record.ActionRecover, false), "")
	}
}

func TestReplayOfACoveredMessageIsAPossibleDuplicate(t *testing.T) {
	for _, steps := range []string{"seek b, deliver b", "seek b, deliver b, trim"} {
		s := newOneEvent(t, rules.Newest)
		s.do("publish a, fail a, " + steps)
		refused := s.must(s.named(record.ActionReplay, "a")).Page[0].Refused
		wantText(t, steps+": without allow_duplicate", refused, string(record.ErrAllowDuplicate.Reason))
		s.do("replay a")
		g, err := query.GetGeneration(s.State, record.Ref{ID: s.ids["a"], Generation: 2})
		noError(t, err)
		wantText(t, steps+": marked", g.PossibleDuplicate, "true")
	}
}

func TestReplayAddsToNoWaitingMessageOfItsEvent(t *testing.T) {
	s := newOneEvent(t, rules.Newest)
	s.do("publish a, fail a, seek b")
	replay := s.named(record.ActionReplay, "a")
	replay.AllowDuplicate = true
	wantText(t, "refused", s.must(replay).Page[0].Refused, string(record.ErrNotReplayable.Reason))
}

func TestCoveredDeadLetterStaysWhileItsCoverIsPending(t *testing.T) {
	s := newOneEvent(t, rules.Newest)
	s.do("publish a, fail a")
	s.Advance(2 * record.DefaultDeadLetterRetention)
	trim := func() uint32 {
		return s.must(&command.Trim{Lane: s.lane().ID, State: record.StateDeadLettered, Before: s.Now, Max: 10}).Removed
	}
	s.do("seek b")
	wantText(t, "removed while the cover is pending", trim(), "0")
	s.do("deliver b")
	wantText(t, "removed after the delivery", trim(), "1")
	s.recount()
}
