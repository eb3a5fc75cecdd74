package shard_test

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/test/support/shardtest"
)

// secret is in every field of the entries that these tests erase, and in all that is said about them.
const secret = "ada@example.org"

// personal makes a publish whose payload has at least size bytes.
func personal(size int) *command.Publish {
	c := shardtest.Publish(orders, secret+strings.Repeat(".", 1+size))
	e := &c.Entry
	e.OrderingKey, e.IdempotencyKey, e.ContentType, e.TraceParent, e.TraceState = secret, secret, secret, secret, secret
	e.Labels = stream.Labels{EventType: secret, Origin: secret, Attributes: []stream.Attribute{{Name: secret, Value: secret}}}
	return c
}

func bothSizes(t *testing.T, test func(t *testing.T, c *command.Publish)) {
	t.Run("small", func(t *testing.T) { test(t, personal(0)) })
	t.Run("large", func(t *testing.T) { test(t, personal(600)) })
}

// traces returns the kinds of the keys whose records hold the secret, or the hash of a payload.
func (s *streamShard) traces(c *command.Publish) (kinds []byte) {
	noError(s.t, s.State.Scan(nil, nil, false, func(k, v []byte) (bool, error) {
		if both := append(bytes.Clone(k), v...); bytes.Contains(both, []byte(secret)) || bytes.Contains(both, c.Entry.PayloadHash[:8]) {
			kinds = append(kinds, k[0])
		}
		return true, nil
	}))
	return kinds
}

func (s *streamShard) noTraces(c *command.Publish) {
	s.t.Helper()
	if s.recount(); len(s.traces(c)) > 0 {
		s.t.Fatalf("erased content is in keys of the kinds % x", s.traces(c))
	}
}

func (s *streamShard) erasure(offset uint64) *command.ControlStep {
	c := s.operation(record.ActionErase, orders.Key)
	c.Erase = command.EntryToErase{Offset: offset, AsOf: s.Now}
	return c
}

// finish runs the pages that an operation has left.
func (s *streamShard) finish(c *command.ControlStep) *record.OperationRecord {
	for range 1000 {
		op := s.must(c).Operation
		if c.Step = op.Steps + 1; op.Done {
			s.recount()
			return op
		}
	}
	s.t.Fatalf("operation %s does not end", c.OperationID)
	return nil
}

func (s *streamShard) group(name string, change ...func(*record.Destination)) record.Part {
	d := shardtest.Subscription("orders:"+name, stream.Subscription{Type: stream.Group}, 3)
	for _, f := range change {
		f(&d)
	}
	s.install(d)
	return shardtest.Part(d.Name, 0)
}

func (s *streamShard) answer(group record.Part, v command.Verdict, l command.Leased) {
	s.t.Helper()
	s.must(&command.Settle{Namespace: "default", Subscription: group.Key, Receipt: l.Receipt, Verdict: v, Error: "cannot handle " + secret})
}

func (s *streamShard) endLeases() {
	s.Advance(time.Minute)
	for range 2 { // a row is expanded first
		items, err := query.ScanDeadlines(s.State, s.Now, 100)
		noError(s.t, err)
		for _, it := range items {
			s.run(&command.Expire{ID: it.Ref.ID, Generation: it.Ref.Generation})
		}
	}
}

// ends describes each message of an entry by its subscription, state and reason.
func (s *streamShard) ends(offset uint64) string {
	ends := map[string]string{}
	noError(s.t, query.ScanEntryMessages(s.State, orders, offset, offset, func(m *record.Message) (bool, error) {
		g, err := query.GetGeneration(s.State, record.Ref{ID: m.ID, Generation: m.Current})
		ends[stream.Name(m.Source.Subscription)] += fmt.Sprint(g.State, "/", g.TerminalReason, "/", m.ErasedAt != 0)
		return true, err
	}))
	return fmt.Sprint(ends)
}

func (s *streamShard) pushed(offset uint64) (id record.MessageID) {
	noError(s.t, query.ScanEntryMessages(s.State, orders, offset, offset, func(m *record.Message) (bool, error) {
		if m.Destination == "d" {
			id = m.ID
		}
		return true, nil
	}))
	return id
}

func quoting(effect policy.SideEffect, d policy.Disposition) record.Outcome {
	return record.Outcome{SideEffect: effect, Disposition: d, Evidence: record.Evidence{
		Rule: "R", Detail: secret, Body: secret, Details: record.NewDetails(record.Attribute{Name: "who", Value: secret}),
	}}
}

func same(t fataler, what string, got, want any) {
	if t.Helper(); fmt.Sprint(got) != fmt.Sprint(want) {
		t.Fatalf("%s: %v, want %v", what, got, want)
	}
}

// everyFate makes messages of entry 1 in every state. It returns the leases that are open, by group.
func (s *streamShard) everyFate(c *command.Publish) map[string]command.Leased {
	s.must(c, shardtest.Publish(orders, "next"))
	open := map[string]command.Leased{}
	take := func(name string, change ...func(*record.Destination)) (record.Part, command.Leased) {
		g := s.group(name, change...)
		return g, s.leaseOf(g, 1)[0]
	}
	take("held", func(d *record.Destination) { d.Uncertainty = policy.Uncertainty{} })
	s.endLeases()
	g, l := take("acked")
	s.answer(g, command.VerdictAck, l)
	g, l = take("again")
	s.answer(g, command.VerdictNack, l)
	s.Advance(time.Second)
	open["again"] = s.leaseOf(g, 1)[0]
	g, l = take("waiting")
	s.answer(g, command.VerdictNack, l)
	g, l = take("dead", func(d *record.Destination) { d.ExportTo = "d" })
	s.answer(g, command.VerdictPermanent, l)
	s.must(&command.ExportAdmit{ID: l.Receipt.ID, Generation: 1, Attempt: 1, Version: 1, RequestHash: c.Entry.PayloadHash})
	open["dead"] = l
	g, l = take("replayed")
	s.answer(g, command.VerdictPermanent, l)
	replay := s.operation(record.ActionReplay, "")
	replay.Selection.Messages = []record.MessageID{l.Receipt.ID}
	same(s.t, "replayed", s.must(replay).Operation.Applied, 1)
	_, open["row"] = take("row")
	s.group("unread")

	s.install(pushToD())
	s.must(s.batch())
	id := s.pushed(1)
	s.must(&command.Admit{ID: id, Generation: 1, Attempt: 1, RequestHash: c.Entry.PayloadHash},
		&command.RecordOutcome{ID: id, Generation: 1, Attempt: 1, Outcome: quoting(policy.NotPublished, policy.LaneUnavailable)})
	return open
}

func TestErasureLeavesNoTrace(t *testing.T) {
	bothSizes(t, func(t *testing.T, c *command.Publish) {
		for _, page := range []uint32{0, 1} {
			s := newRowShard(t)
			open := s.everyFate(c)
			before := s.traces(c)
			dry := s.erasure(1)
			dry.DryRun, dry.Max = true, page
			same(t, "counted", s.finish(dry).Applied, 9)
			same(t, "records after a dry run", s.traces(c), before)

			erase := s.erasure(1)
			erase.Max = page
			same(t, "erased", s.finish(erase).Applied, 9)
			s.noTraces(c)
			same(t, "messages", s.ends(1), "map[acked:DELIVERED/PUBLISHED/true again:IN_FLIGHT/NONE/true dead:DEAD_LETTERED/PERMANENT_FAILURE/true "+
				"held:CANCELLED/ERASED/true hooks:CANCELLED/ERASED/true replayed:CANCELLED/ERASED/true row:IN_FLIGHT/NONE/true waiting:CANCELLED/ERASED/true]")
			letter := open["dead"].Receipt.Ref
			x, err := record.GetExport(s.State, letter)
			noError(t, err)
			same(t, "export", []any{x.State, x.OperationID}, []any{record.ExportAbandoned, erase.OperationID})

			// What was under way ends, and its answers quote the entry again.
			s.must(&command.ExportOutcome{ID: letter.ID, Generation: 1, Attempt: 1, Outcome: quoting(policy.NotPublished, policy.LaneUnavailable)},
				&command.RecordOutcome{ID: s.pushed(1), Generation: 1, Attempt: 1, Outcome: quoting(policy.Published, policy.OK)})
			for _, name := range []string{"again", "row"} {
				s.answer(shardtest.Part("orders:"+name, 0), command.VerdictNack, open[name])
			}
			s.noTraces(c)
			s.Advance(time.Minute)
			for _, name := range []string{"held", "again", "waiting", "replayed", "row", "unread"} {
				leased := s.leaseOf(shardtest.Part("orders:"+name, 0), 10)
				if len(leased) != 1 || string(leased[0].Entry.Payload) != "next" {
					t.Fatalf("%s gets %+v", name, leased)
				}
			}
			replay := s.operation(record.ActionReplay, "orders:dead")
			same(t, "replay", s.finish(replay).Refusals[0].Reason, record.ErrPayloadRemoved.Reason)
			again := s.finish(s.erasure(1))
			same(t, "a second erasure", []any{again.Applied, again.Failed, len(again.Refusals), again.Skipped > 0}, "[0 0 0 true]")
		}
	})
}

func TestErasedLeaseKeepsItsKeyUntilItEnds(t *testing.T) {
	for end, want := range map[string]string{"ack": "DELIVERED/PUBLISHED", "nack": "CANCELLED/ERASED", "release": "CANCELLED/ERASED", "time": "CANCELLED/ERASED"} {
		for _, behind := range []bool{false, true} { // a message behind it turns the row into an ordinary message
			s, c, next := newRowShard(t, workerGroup()), personal(600), shardtest.Publish(orders, "next")
			next.Entry.OrderingKey = secret
			s.must(c, next)
			l := s.lease(map[bool]uint32{false: 1, true: 2}[behind])[0]
			s.finish(s.erasure(1))
			recalled, err := command.DecodeLeases(s.must(&command.Lease{Part: workers, Count: 2, Recall: true}).Stream.Leases, record.Token{})
			noError(t, err)
			same(t, "recalled, and leased beside it", len(recalled)+len(s.lease(1)), 0)
			if v, ok := map[string]command.Verdict{"ack": command.VerdictAck, "nack": command.VerdictNack, "release": command.VerdictRelease}[end]; ok {
				s.answer(workers, v, l)
			} else {
				s.endLeases()
			}
			same(t, end, s.ends(1), "map[workers:"+want+"/true]")
			same(t, "next", s.lease(2)[0].Entry.Offset, 2)
			s.finish(s.erasure(2))
			s.noTraces(c)
		}
	}
}

func TestErasedRequestInFlightIsNotRetried(t *testing.T) {
	for _, o := range []record.Outcome{quoting(policy.NotPublished, policy.MessageRetriable), quoting(policy.NotPublished, policy.MessagePermanent), quoting(policy.Unknown, policy.LaneUnavailable)} {
		s, c := newRowShard(t, pushToD()), personal(600)
		s.must(c)
		s.must(s.batch())
		id := s.pushed(1)
		s.must(&command.Admit{ID: id, Generation: 1, Attempt: 1})
		s.finish(s.erasure(1))
		s.must(&command.RecordOutcome{ID: id, Generation: 1, Attempt: 1, Outcome: o})
		same(t, "message", s.ends(1), "map[hooks:CANCELLED/ERASED/true]")
		s.noTraces(c)
	}
}

func TestErasureOfATrimmedEntry(t *testing.T) {
	bothSizes(t, func(t *testing.T, c *command.Publish) {
		for _, retained := range []*time.Duration{nil, new(time.Duration(0))} {
			s := newRowShard(t, shardtest.Subscription(workers.Key, stream.Subscription{Type: stream.Group, Maxlen: 1, PayloadRetention: retained}, 3))
			s.must(c, shardtest.Publish(orders, "next"))
			s.answer(workers, command.VerdictPermanent, s.lease(1)[0])
			s.Advance(2 * query.RetentionGrace)
			s.trimAll()
			p, err := query.OpenPartition(s.State, orders)
			noError(t, err)
			same(t, "trimmed and retained", []any{p.Trimmed, p.Retained > 0}, []any{1, retained == nil})
			s.finish(s.erasure(1))
			s.noTraces(c)
			same(t, "dead letter", s.ends(1), "map[workers:DEAD_LETTERED/PERMANENT_FAILURE/true]")
			same(t, "a retry is recognized", s.must(c).Deduplicated, true)
		}
	})
}

func TestErasureSearchesManyTrimmedKeys(t *testing.T) {
	s, c := newRowShard(t, shardtest.Subscription(workers.Key, stream.Subscription{Type: stream.Group, Maxlen: 1}, 3)), personal(0)
	s.publishMany(record.MaxControlScan, 1, func(i int, e *record.StreamEntry) { e.IdempotencyKey = fmt.Sprint(i) })
	s.must(c, shardtest.Publish(orders, "next"))
	s.Advance(2 * query.RetentionGrace)
	s.trimAll()
	same(t, "pages", s.finish(s.erasure(record.MaxControlScan+1)).Steps, 2)
	s.noTraces(c)
}

func TestRetryOfAPublishDoesNotUndoAnErasure(t *testing.T) {
	s, c := newRowShard(t), personal(0)
	s.must(c)
	keys, _ := s.stored()
	s.finish(s.erasure(1))
	same(t, "retry", []any{s.must(c).Deduplicated, s.run(personal(1))[0].Rejected.Reason}, "[true IDEMPOTENCY_CONFLICT]")
	s.noTraces(c)

	s.Advance(25 * time.Hour)
	s.trimAll()
	s.must(&command.Trim{Before: s.Now, Max: 10})
	s.recount()
	left, _ := s.stored()
	same(t, "keys, once the window and the leftovers have ended", left, keys-1)
	same(t, "deduplicated after the window", s.must(c).Deduplicated, false)
}

func TestRelayUnderWaySkipsAnErasedEntry(t *testing.T) {
	source, lanes, c := newRowShard(t, pushToD()), newRowShard(t), personal(600)
	source.must(shardtest.Publish(orders, "first"), c, shardtest.Publish(orders, "last"))
	late := source.batch()
	lanes.finish(lanes.erasure(2))
	lanes.must(late)
	late.Seeks++
	lanes.must(late)
	lanes.noTraces(c)
	same(t, "relayed", []bool{lanes.pushed(1).IsZero(), lanes.pushed(2).IsZero(), lanes.pushed(3).IsZero()}, "[false true false]")

	// After a restore of the partition, another entry may get the offset.
	late.Seeks, late.Entries = late.Seeks+1, late.Entries[1:2]
	late.Entries[0] = record.StreamEntry{Offset: 2, At: lanes.Now.Add(1), PayloadHash: sha256.Sum256(nil)}
	lanes.must(late)
	lanes.finish(lanes.erasure(2))
	same(t, "a later entry with that ID", lanes.ends(2), "map[hooks:SCHEDULED/NONE/false]")
}

func TestErasureOfManyMessagesTakesPages(t *testing.T) {
	s, c := newRowShard(t), personal(600)
	s.must(c)
	var groups []record.Part
	for i := range record.MaxControlPage + 20 {
		g := s.group(fmt.Sprint("g", i))
		s.answer(g, command.VerdictNack, s.leaseOf(g, 1)[0])
		groups = append(groups, g)
	}
	s.Advance(time.Second)
	erase := s.erasure(1)
	for op := s.must(erase).Operation; op.Applied == 1; op = s.must(erase).Operation {
		erase.Step++
	}
	s.recount()
	last := groups[len(groups)-1]
	l := s.leaseOf(last, 1)[0]
	same(t, "a message that no page has reached is whole", bytes.Equal(l.Entry.Payload, c.Entry.Payload), true)
	same(t, "erased", s.finish(erase).Applied, 1+len(groups))
	s.answer(last, command.VerdictNack, l)
	s.noTraces(c)
}

func TestErasureOfALongLedgerTakesPages(t *testing.T) {
	s, c := newRowShard(t), personal(0)
	g := s.group("g", func(d *record.Destination) { d.Retry.MaxAttempts = 1000 })
	s.must(c)
	for range 200 {
		s.answer(g, command.VerdictNack, s.leaseOf(g, 1)[0])
		s.Advance(time.Second)
	}
	erase := s.erasure(1)
	erase.Max = 1
	for done := false; !done; erase.Step++ {
		if done = s.must(erase).Operation.Done; s.written > 12<<10 {
			t.Fatalf("page %d writes %d bytes", erase.Step, s.written)
		}
	}
	s.noTraces(c)
}

func TestPurgeSaysWhatItLeavesInTheStream(t *testing.T) {
	s := newRowShard(t, workerGroup())
	s.publishMany(2, 1, nil)
	s.settle(command.VerdictPermanent, s.lease(2)...)
	s.finish(s.erasure(1))
	op := s.finish(s.operation(record.ActionPurge, workers.Key))
	same(t, "purged and left", []uint64{op.Applied, op.LeftInStreams}, "[2 1]")
}

func TestErasureNeedsAnOffset(t *testing.T) {
	s := newRowShard(t)
	same(t, "offset 0", s.run(s.erasure(0))[0].Rejected.Field, "entry_id")
}
