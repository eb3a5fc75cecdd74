package shard_test

import (
	"crypto/sha256"
	"errors"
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

var paidVersions = []string{"paid", "paid.v2", "paid.v3"}

// inVersions makes an event of the type paid with one payload for each version.
func inVersions(payloads ...string) *command.Publish {
	c := paidEvent(strings.Join(payloads, ""))
	c.Entry.Versions = paidVersions
	c.Entry.Whole = true
	for i, payload := range payloads {
		part := stream.Part{Type: paidVersions[i], Bytes: uint32(len(payload)), Hash: sha256.Sum256([]byte(payload))}
		c.Entry.Parts = append(c.Entry.Parts, part)
	}
	return c
}

// choosing installs a new version of a subscription that has chosen a version.
func (s *streamShard) choosing(key string, sub stream.Subscription, version string) {
	sub.Filter.Versions.OptIn = []string{version}
	d := shardtest.Subscription(key, sub, 3)
	d.Version = s.Index + 2
	s.install(d)
}

func newVersionsShard(t *testing.T) *endpointShard {
	s := newEndpointShard(t, 3, true)
	for i, key := range s.keys {
		s.choosing(key, stream.Subscription{Type: stream.Push, Destination: stream.Name(key)}, paidVersions[i])
	}
	return s
}

// The versions are small and large in every combination, because each size is stored in another place.
func TestMessagesShareTheirVersionUntilTheLastEnds(t *testing.T) {
	for sizes := range 8 {
		var payloads []string
		for i := range 3 {
			payloads = append(payloads, fmt.Sprint("version ", i, strings.Repeat(".", 2000*(sizes>>i&1))))
		}
		for _, byPublish := range []bool{false, true} {
			s := newVersionsShard(t)
			if byPublish {
				s.must(s.relays()...)
			}
			s.must(inVersions(payloads...), shardtest.Publish(orders, "newest"))
			s.must(s.relays()...)
			all := s.messages()[:3]
			for _, stage := range []string{"in the entry", "moved"} {
				for i, v := range all {
					same(t, "type "+stage, v.Message.EventType(), paidVersions[i])
					s.wantPayload(v.Message.ID, payloads[i])
				}
				s.wantCopies(stage, payloads[2], 1)
			}
			for _, v := range all {
				s.attempt(v.Message, policy.Published, policy.OK)
				s.dropPayloads(v.Message.Lane)
			}
			s.wantCopies("delivered", payloads[0], 0)
		}
	}
}

func TestAGroupsMessageKeepsItsVersion(t *testing.T) {
	bothPayloads(t, func(t *testing.T, payload string) {
		s := newEndpointShard(t, 0, true)
		s.choosing(workers.Key, stream.Subscription{Type: stream.Group}, "paid.v3")
		s.must(inVersions("old", payload))
		first := s.lease(1)[0]
		s.choosing(workers.Key, stream.Subscription{Type: stream.Group}, "paid")
		s.wantPayload(first.Receipt.ID, payload)
		s.settle(command.VerdictNack, first)
		s.Advance(time.Hour)
		for _, l := range []command.Leased{first, s.lease(1)[0]} {
			same(t, "lease", l.Entry.EventType+" "+string(l.Entry.Payload), "paid.v2 "+payload)
		}
		s.recount()
	})
}

func (s *streamShard) delay(c *command.Publish) (record.MessageID, stream.EventID) {
	c.DeliverAt = s.Now.Add(time.Minute)
	r := s.must(c)
	return r.Ref.ID, r.Given()
}

func (s *streamShard) appendDelayed(id record.MessageID) command.Result {
	s.Advance(time.Minute)
	return s.run(&command.Admit{ID: id, Generation: 1, Attempt: 1})[0]
}

// The event is appended between any two pages of its erasure, or before them, and may be trimmed too.
func TestAnErasureByAGivenIDFindsTheEventAtEveryStage(t *testing.T) {
	for pagesBefore := range 4 {
		for _, trimmed := range []bool{false, true} {
			s, c := newVersionsShard(t), inVersions(secret+"1", secret+strings.Repeat("2", 600))
			c.Entry.IdempotencyKey = secret
			id, event := s.delay(c)
			erase := s.erasureOfMany(nil)
			erase.Entries = []command.EntryToErase{command.EntryToEraseOf(orders.Key, event)}
			erase.Max = 1
			for range pagesBefore {
				erase.Step = s.must(erase).Operation.Steps + 1
			}
			same(t, "appended", s.appendDelayed(id).Rejected == nil, pagesBefore == 0)
			s.must(shardtest.Publish(orders, "newest"))
			s.must(s.relays()...)
			for trimmed && s.trim() {
			}
			s.finish(erase)
			s.noTraces(c)
			repeat := s.must(c)
			same(t, "the ID of a repeat", repeat.Given(), event)
			s.noTraces(c)
		}
	}
}

func TestALateRelaySkipsAnEventThatWasErasedByItsGivenID(t *testing.T) {
	s, c := newEndpointShard(t, 1, false), paidEvent(secret)
	id, event := s.delay(c)
	s.appendDelayed(id)
	late := s.relays()
	erase := s.erasureOfMany(nil)
	erase.Entries = []command.EntryToErase{command.EntryToEraseOf(orders.Key, event)}
	s.finish(erase)
	s.must(late...)
	s.noTraces(c)
}

func TestARepeatWithAnotherTimeIsAConflict(t *testing.T) {
	s := newEndpointShard(t, 0, true)
	delayed, immediate := paidEvent("x"), paidEvent("x")
	delayed.Entry.IdempotencyKey, immediate.Entry.IdempotencyKey = "delayed", "immediate"
	immediate.DeliverAt = s.Now - 1
	s.must(immediate)
	id, _ := s.delay(delayed)
	for range 2 {
		for _, c := range []*command.Publish{delayed, immediate} {
			same(t, "a true retry", s.must(c).Deduplicated, true)
			later := *c
			later.DeliverAt = c.DeliverAt.Add(240 * time.Hour)
			same(t, "conflict", errors.Is(s.run(&later)[0].Err(), record.ErrIdempotencyConflict), true)
		}
		s.appendDelayed(id)
	}
}

// withdraw withdraws the events of the type paid in all namespaces, or changes that command first.
func (s *streamShard) withdraw(change ...func(*record.Withdrawal)) command.Result {
	c := &command.Withdraw{Order: s.Index, EventTypes: "paid", Began: s.Now}
	for _, apply := range change {
		apply(&c.Withdrawal)
	}
	s.Advance(time.Millisecond)
	return s.run(c)[0]
}

func undo(w *record.Withdrawal) { w.Undo = true }

func (s *streamShard) state(id record.MessageID) *record.Generation {
	v, err := query.GetMessage(s.State, id, false)
	noError(s.t, err)
	return v.Generations[len(v.Generations)-1].Generation
}

func TestAWithdrawalEndsWhatIsUncertainOrInFlight(t *testing.T) {
	s := newEndpointShard(t, 4, true)
	s.must(paidEvent("x"))
	s.must(s.relays()...)
	all := s.messages()
	uncertain, failing, arriving, waiting := all[0].Message, all[1].Message, all[2].Message, all[3].Message
	s.attempt(uncertain, policy.Unknown, policy.MessageRetriable)
	for _, m := range []*record.Message{failing, arriving} {
		s.must(&command.Admit{ID: m.ID, Generation: 1, Attempt: 1})
	}
	for _, dryRun := range []bool{true, false} {
		var counts []uint64
		for _, v := range all {
			part := s.operation(record.ActionCancel, v.Message.Destination)
			part.Withdraws, part.DryRun = true, dryRun
			op := s.finish(part)
			counts = append(counts, op.Applied, op.Outstanding)
		}
		same(t, "cancelled and left", counts, []uint64{1, 0, 0, 0, 0, 0, 1, 0})
	}
	s.attempt(failing, policy.Unknown, policy.MessageRetriable)
	s.attempt(arriving, policy.Published, policy.OK)
	for m, want := range map[*record.Message]string{
		uncertain: "CANCELLED true", failing: "CANCELLED true", arriving: "DELIVERED false", waiting: "CANCELLED false",
	} {
		g := s.state(m.ID)
		same(t, m.Destination, fmt.Sprint(g.State, " ", g.PossibleDuplicate), want)
	}
	s.recount()
}

func TestAWithdrawalStopsWhatItsWalkHasNotSeen(t *testing.T) {
	s := newEndpointShard(t, 1, true)
	s.install(workerGroup())
	s.must(paidEvent("relayed"))
	s.must(s.relays()...)
	relayed := s.messages()[0].Message
	s.settle(command.VerdictNack, s.lease(1)...)
	delayed, _ := s.delay(paidEvent("delayed"))
	s.withdraw()
	s.appendDelayed(delayed)
	s.attempt(relayed, policy.Published, policy.OK)
	same(t, "the delayed publish", s.state(delayed).State, record.StateCancelled)
	same(t, "the endpoint's message", s.state(relayed.ID).State, record.StateCancelled)
	s.must(paidEvent("corrected"))
	leased := s.lease(10)
	same(t, "leases", fmt.Sprint(len(leased), " ", string(leased[0].Entry.Payload)), "1 corrected")
	s.recount()
}

func TestEachSideTakesBackItsOwnWithdrawal(t *testing.T) {
	byCustomer := func(w *record.Withdrawal) { w.Namespace, w.ByCustomer = "default", true }
	inNamespace := func(w *record.Withdrawal) { w.Namespace = "default" }
	everywhere := func(*record.Withdrawal) {}
	otherType := func(w *record.Withdrawal) { w.EventTypes = "shipped" }
	for name, c := range map[string]struct {
		withdraw, undo func(*record.Withdrawal)
		stays          bool
	}{
		"the platform its own":                 {everywhere, everywhere, false},
		"the platform in one namespace":        {everywhere, inNamespace, false},
		"the platform everywhere":              {inNamespace, everywhere, false},
		"a customer its own":                   {byCustomer, byCustomer, false},
		"the platform for a customer":          {byCustomer, inNamespace, false},
		"a customer the platform's":            {everywhere, byCustomer, true},
		"the platform those of every customer": {byCustomer, everywhere, true},
		"another type":                         {everywhere, otherType, true},
	} {
		s := newEndpointShard(t, 0, true)
		s.must(paidEvent("x"))
		s.withdraw(c.withdraw)
		s.withdraw(c.undo, undo)
		s.install(workerGroup())
		same(t, name, len(s.lease(1)) == 0, c.stays)
		deleteNamespace(t, s.Shard, "default", 1)
		own, err := record.GetRecord(s.State, record.WithdrawalsKey("default"), record.DecodeWithdrawals)
		same(t, "what the deleted namespace leaves", fmt.Sprint(own, err), "<nil> <nil>")
	}
}

func TestAnUndoMakesRoomForMoreWithdrawals(t *testing.T) {
	s := newEndpointShard(t, 0, true)
	another := func(w *record.Withdrawal) { w.EventTypes = fmt.Sprint(w.Order, strings.Repeat(" type", 4000)) }
	stored := 0
	for ; s.withdraw(another).Rejected == nil && stored < 100; stored++ {
	}
	same(t, "withdrawals before the limit", stored, 13)
	noError(t, s.withdraw(undo, func(w *record.Withdrawal) { w.EventTypes = "" }).Err())
	noError(t, s.withdraw(another).Err())
}

func TestAWithdrawalAtAFalseTimeSparesTheEventsAfterTheReset(t *testing.T) {
	s := newEndpointShard(t, 0, true)
	s.install(workerGroup())
	trueTime := s.Now
	s.Advance(1000 * time.Hour)
	s.withdraw()
	s.Now = trueTime
	s.must(&command.ResetClock{Order: 1, To: trueTime})
	for !s.must(&command.ResetClock{Order: 1}).Deduplicated {
	}
	s.must(paidEvent("after"))
	same(t, "leases", len(s.lease(1)), 1)
}

func TestWholeEventsNeedTheirVersion(t *testing.T) {
	s := newEndpointShardAt(t, rules.Version(rules.WholeEvents)-1, 0, true)
	_, given := s.delay(paidEvent("x"))
	same(t, "a given ID", given.IsZero(), true)
	for _, r := range []command.Result{s.run(inVersions("a", "b"))[0], s.withdraw()} {
		same(t, "refused", errors.Is(r.Err(), record.ErrNotSupported), true)
	}
}
