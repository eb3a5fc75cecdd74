package shard_test

import (
	"fmt"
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

// erasureOfMany raises the shard to the version that has such erasures, and returns the first step of one.
func (s *streamShard) erasureOfMany(offsets []uint64, messages ...record.MessageID) *command.ControlStep {
	s.run(&command.RaiseVersion{To: uint32(rules.BulkErasure)})
	c := s.operation(record.ActionErase, "")
	c.Selection.Messages = messages
	for _, offset := range offsets {
		c.Entries = append(c.Entries, command.EntryToErase{Stream: orders.Key, Offset: offset, AsOf: s.Now})
	}
	return c
}

// personalSubmit makes a submit to the destination d that has the content of a publish.
func (s *streamShard) personalSubmit(c *command.Publish) *command.Submit {
	pairs := []record.Attribute{{Name: secret, Value: secret}}
	return &command.Submit{
		ID: s.NextID(), Namespace: "default", Destination: "d", Payload: c.Entry.Payload, PayloadHash: c.Entry.PayloadHash,
		OrderingKey: secret, IdempotencyKey: secret, ContentType: secret, TraceParent: secret, TraceState: secret,
		Attributes: pairs, Headers: pairs,
	}
}

func TestErasureOfManyLeavesNoTrace(t *testing.T) {
	bothSizes(t, func(t *testing.T, c *command.Publish) {
		for _, page := range []uint32{0, 1} {
			s := newRowShard(t)
			s.everyFate(c)
			third := personal(3)
			third.Entry.IdempotencyKey += "3"
			submit := s.personalSubmit(c)
			s.must(third, submit)
			before, other := s.traces(c), s.ends(2)
			for _, dry := range []bool{true, false} {
				same(t, "records before the erasure", s.traces(c), before)
				erase := s.erasureOfMany([]uint64{1, 3}, submit.ID)
				erase.DryRun = dry
				erase.Max = page
				same(t, "erased", s.finish(erase).Applied, 11)
			}
			s.noTraces(c)
			s.noTraces(third)
			same(t, "the messages of another entry", s.ends(2), other)
			s.Advance(time.Second)
			again := s.finish(s.erasureOfMany([]uint64{1, 3}, submit.ID))
			same(t, "applied and failed in a second erasure", []uint64{again.Applied, again.Failed}, "[0 0]")
		}
	})
}

func TestErasureOfManyNeedsItsVersion(t *testing.T) {
	s := newRowShard(t)
	s.must(&command.RaiseVersion{To: uint32(rules.BulkErasure) - 1})
	same(t, "refused", s.run(s.operation(record.ActionErase, ""))[0].Rejected.Field, "entry_id")
}

func TestErasureOfManySharesTheSearchForTrimmedKeys(t *testing.T) {
	s := newRowShard(t, shardtest.Subscription(workers.Key, stream.Subscription{Type: stream.Group, Maxlen: 1}, 3))
	var offsets []uint64
	s.publishMany(record.MaxControlScan+100, 1, func(i int, e *record.StreamEntry) {
		e.IdempotencyKey = fmt.Sprint(i)
		if i%100 == 0 {
			e.IdempotencyKey += secret
			offsets = append(offsets, uint64(i+1))
		}
	})
	s.Advance(2 * query.RetentionGrace)
	s.trimAll()
	same(t, "pages", s.finish(s.erasureOfMany(offsets)).Steps, 3)
	s.noTraces(personal(0))
}

func TestErasureOfManyMarksNothingInItsFirstPage(t *testing.T) {
	source, lanes, c := newRowShard(t, pushToD()), newRowShard(t), personal(600)
	source.must(c)
	late := source.batch()
	erase := lanes.erasureOfMany([]uint64{1})
	lanes.must(erase)
	meta, err := record.ReadMeta(lanes.State)
	noError(t, err)
	same(t, "marks", meta.ErasureMarks, 0)
	lanes.finish(erase)
	lanes.must(late)
	lanes.noTraces(c)
}

func TestErasureRefusesMessagesThatWereNotSubmitted(t *testing.T) {
	s := newRowShard(t, pushToD())
	s.must(personal(0))
	s.must(s.batch())
	op := s.finish(s.erasureOfMany(nil, s.pushed(1), s.NextID()))
	same(t, "failed", op.Failed, 2)
	same(t, "the entry's message", s.ends(1), "map[hooks:SCHEDULED/NONE/false]")
}

func TestErasureReportsACopyThatItsSearchMayHaveMissed(t *testing.T) {
	for _, searchedLater := range []bool{false, true} {
		s, d := newRowShard(t), shardtest.Destination("copy")
		d.Adapter = stream.KindStream
		s.install(d)
		submit := s.personalSubmit(personal(0))
		submit.Destination = d.Name
		began := s.Now
		s.must(submit, &command.Admit{ID: submit.ID, Generation: 1, Attempt: 1},
			&command.RecordOutcome{ID: submit.ID, Generation: 1, Attempt: 1, Outcome: quoting(policy.Published, policy.OK)})
		s.Advance(time.Second)
		erase := s.erasureOfMany(nil, submit.ID)
		erase.Erase.AsOf = began
		if searchedLater {
			erase.Erase.AsOf = s.Now
		}
		same(t, "the copy was seen", s.finish(erase).Outstanding == 0, searchedLater)
	}
}

func TestErasedSubmitLeavesWithItsRetention(t *testing.T) {
	s, c := newRowShard(t), personal(600)
	submit := s.personalSubmit(c)
	s.must(submit)
	s.finish(s.erasureOfMany(nil, submit.ID))
	s.noTraces(c)

	s.Advance(31 * 24 * time.Hour)
	m, err := query.LoadMessage(s.State, submit.ID)
	noError(t, err)
	s.must(&command.Trim{Lane: m.Lane, State: record.StateCancelled, Before: s.Now, Max: 10})
	s.recount()
	left, err := command.AnyKey(s.State, record.NewKey(record.KeyDedup))
	noError(t, err)
	same(t, "its key is left", left, false)
}

func TestRetryOfASubmitDoesNotUndoAnErasure(t *testing.T) {
	s, c := newRowShard(t), personal(600)
	submit := s.personalSubmit(c)
	s.must(submit)
	s.finish(s.erasureOfMany(nil, submit.ID))
	retry := s.must(s.personalSubmit(c))
	same(t, "deduplicated", retry.Deduplicated, true)
	same(t, "the message", retry.Ref.ID, submit.ID)
	s.noTraces(c)

	s.Advance(shardtest.Destination("d").IdempotencyWindow + time.Second)
	later := s.personalSubmit(c)
	same(t, "deduplicated after the window", s.must(later).Deduplicated, false)
	s.finish(s.erasureOfMany(nil, later.ID))
	s.noTraces(c)
}

func TestErasureSearchesAgainForADelayedPublishThatWasAppended(t *testing.T) {
	s, c := newRowShard(t), personal(600)
	erase := s.erasureOfMany(nil)
	erase.Erase.AsOf = s.Now
	c.DeliverAt = s.Now.Add(time.Minute)
	id := s.must(c).Ref.ID
	erase.Selection.Messages = []record.MessageID{id}
	s.Advance(time.Minute)
	s.must(&command.Admit{ID: id, Generation: 1, Attempt: 1})
	same(t, "outstanding", s.finish(erase).Outstanding, 1)
	same(t, "the entry and its message", s.finish(s.erasureOfMany([]uint64{1})).Applied, 2)
	s.noTraces(c)
}
