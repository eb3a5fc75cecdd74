package shard_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/test/support/shardtest"
	"github.com/sealane/sealane/test/support/testscale"
)

// TestCleanupModel runs random histories with clean-up against the model, and against a machine without caches.
func TestCleanupModel(t *testing.T) {
	testscale.Check(t)
	removed := map[string]uint32{}
	seeds := []uint64{530} // reopens a lane that still has a dead letter from its closing
	seeds = append(seeds, streamSeeds(t, 60)...)
	for _, seed := range seeds {
		t, s, cold := seeded{t, seed}, shardtest.NewShard(), shardtest.NewShard()
		traffic, model := shardtest.NewTraffic(rand.New(rand.NewPCG(seed, 3))), shardtest.NewModel()
		traffic.RaiseAt, traffic.Cleanup = 1+seed%2*20, true
		for range 90 {
			e, results, _ := step(t, traffic, s)
			if err := model.Step(e, results, s.State); err != nil {
				t.Fatalf("index %d: %v\n%s", e.Index, err, describe(e, results))
			}
			cold.Machine.Reset()
			if again, _ := apply(t, cold.Machine, cold.State, e); !reflect.DeepEqual(again, results) || !cold.State.Equal(s.State) {
				t.Fatalf("index %d: cold caches give another state or result\n%s", e.Index, describe(e, results))
			}
			removed[reflect.TypeOf(e.Commands[0]).Elem().Name()] += results[0].Removed
		}
	}
	for _, kind := range []string{"DropPayloads", "RemoveVersions", "EraseDefinitions"} {
		if t.Log(kind, removed[kind]); removed[kind] < 15 {
			t.Errorf("%s removed only %d things in all histories", kind, removed[kind])
		}
	}
}

// TestErasureAmidStreamTraffic tries to erase every definition at the end of each entry of a random history.
func TestErasureAmidStreamTraffic(t *testing.T) {
	if testing.Short() {
		t.Skip("runs many histories")
	}
	var erased uint32
	for _, seed := range streamSeeds(t, 6) {
		t, s := seeded{t, seed}, shardtest.NewShard()
		traffic := shardtest.NewStreamTraffic(rand.New(rand.NewPCG(seed, 4)))
		for range streamSteps {
			trial := s.Clone()
			e, _ := streamStep(t, traffic, s, shardtest.Incarnation)
			c := &command.EraseDefinitions{}
			noError(t, query.EachNewestVersion(s.State, func(namespace, name string, version uint64) error {
				c.Definitions = append(c.Definitions, command.Erasure{Namespace: namespace, Name: name, Version: version, PushesTo: "push"})
				return nil
			}))
			longer := *e
			longer.Commands = append(slices.Clone(e.Commands), &command.RaiseVersion{To: 9}, c, c)
			results, _ := apply(t, trial.Machine, trial.State, &longer)
			recount(t, trial.State, &longer)
			erased += results[len(e.Commands)+1].Removed
		}
	}
	if erased == 0 {
		t.Error("nothing was ever erased")
	}
}

func TestPayloadRetentionNeedsVersion9(t *testing.T) {
	d := shardtest.Destination("e")
	d.PayloadRetention = time.Second
	newStreamShard(t).refused(&command.InstallDestination{Destination: d}, record.ErrNotSupported)
}

func newCleanupShard(t fataler, definitions ...record.Destination) *streamShard {
	s := newStreamShard(t, definitions...)
	s.must(&command.RaiseVersion{To: 9})
	return s
}

func (s *streamShard) refused(c command.Command, want *record.Rejection) {
	s.t.Helper()
	if err := s.run(c)[0].Err(); !errors.Is(err, want) {
		s.t.Fatalf("%T: %v, want %v", c, err, want)
	}
}

// end submits a message and gives its first attempt an outcome.
func (s *streamShard) end(c *command.Submit, disposition policy.Disposition) {
	s.must(c)
	s.attempt(record.Ref{ID: c.ID, Generation: 1}, disposition)
}

func (s *streamShard) attempt(ref record.Ref, disposition policy.Disposition) {
	o := record.Outcome{SideEffect: policy.NotPublished, Disposition: disposition}
	if disposition == policy.OK {
		o.SideEffect = policy.Published
	}
	s.must(&command.Admit{ID: ref.ID, Generation: ref.Generation, Attempt: 1},
		&command.RecordOutcome{ID: ref.ID, Generation: ref.Generation, Attempt: 1, Outcome: o})
	s.Advance(time.Second)
}

func (s *streamShard) on(a record.ControlAction, id record.MessageID, version uint64) *record.OperationRecord {
	c := s.operation(a, "")
	c.Selection.Messages, c.AllowDuplicate, c.Version = []record.MessageID{id}, true, version
	return s.must(c).Operation
}

func (s *streamShard) hasPayload(c *command.Submit) bool {
	v, err := query.GetMessage(s.State, c.ID, true)
	noError(s.t, err)
	if kept := string(v.Payload) == string(c.Payload); kept != (v.Message.PayloadRemovedAt == 0) || len(v.Generations[0].Attempts) != 1 {
		s.t.Fatalf("%d bytes of payload, and %+v", len(v.Payload), v)
	}
	s.recount()
	return v.Message.PayloadRemovedAt == 0
}

func (s *streamShard) laneOf(name string) record.LaneID {
	l, _, err := query.LaneByName(s.State, "default", name, 0)
	noError(s.t, err)
	return l.ID
}

func TestDropPayloads(t *testing.T) {
	s := newCleanupShard(t)
	small, large, dead, young := s.Submit("d", "small"), s.Submit("d", strings.Repeat("x", 4096)), s.Submit("d", "dead"), s.Submit("d", "young")
	large.IdempotencyKey = "key"
	s.end(small, policy.OK)
	s.end(large, policy.OK)
	s.end(dead, policy.MessagePermanent)
	drop := &command.DropPayloads{Lane: s.laneOf("d"), Before: s.Now - 1, Max: 10}
	s.end(young, policy.OK)
	if r := s.must(drop); r.Removed != 2 || s.hasPayload(small) || s.hasPayload(large) || !s.hasPayload(dead) || !s.hasPayload(young) {
		t.Fatalf("%d payloads were removed, or the wrong ones", r.Removed)
	}

	again := *large
	again.ID = s.NextID()
	if r := s.must(&again); !r.Deduplicated || r.Ref.ID != large.ID {
		t.Errorf("a repeated submit: %+v", r)
	}
	other := s.Submit("d", strings.Repeat("y", 4096))
	other.IdempotencyKey = "key"
	s.refused(other, record.ErrIdempotencyConflict)

	o := s.on(record.ActionReplay, large.ID, 0)
	if o.Failed != 1 || o.Refusals[0].Reason != record.ErrPayloadRemoved.Reason || o.Refusals[0].Field != "payload_retention" {
		t.Errorf("replay: %+v", o)
	}
	s.Advance(48 * time.Hour)
	if r := s.must(&command.Trim{Lane: drop.Lane, State: record.StateDelivered, Before: s.Now, Max: 10}); r.Removed != 3 {
		t.Errorf("retention removed %d messages", r.Removed)
	}
	s.recount()
}

func TestPayloadWaitsForAnExport(t *testing.T) {
	source := shardtest.Destination("source")
	source.ExportTo = "d"
	s := newCleanupShard(t, source)
	c := s.Submit("source", "payload")
	s.end(c, policy.MessagePermanent)
	s.on(record.ActionReplay, c.ID, 0)
	s.attempt(record.Ref{ID: c.ID, Generation: 2}, policy.OK)
	if s.must(&command.DropPayloads{Lane: s.laneOf("source"), Before: s.Now, Max: 10}); !s.hasPayload(c) {
		t.Fatal("the export has lost its payload")
	}
	admit := &command.ExportAdmit{ID: c.ID, Generation: 1, Attempt: 1, Version: 1}
	s.must(admit, &command.ExportOutcome{ID: c.ID, Generation: 1, Attempt: 1, Outcome: record.Outcome{SideEffect: policy.Published, Disposition: policy.OK}})
	if s.hasPayload(c) {
		t.Fatal("the payload stays after the export")
	}
	if s.erase(s.deleted(shardtest.Destination("d"))) != 1 {
		t.Fatal("a settled export keeps its destination")
	}
	s.refused(admit, record.ErrStale)
}

func TestDropPayloadsFits(t *testing.T) {
	s := newCleanupShard(t)
	padding := []record.Attribute{{Name: "a", Value: strings.Repeat("x", record.MaxAttributeBytes-1)}}
	for range 600 {
		c := s.Submit("d", "payload")
		c.Attributes, c.Headers = padding, padding
		s.end(c, policy.OK)
	}
	var removed uint32
	for pages := 1; removed < 600; pages++ {
		r := s.must(&command.DropPayloads{Lane: s.laneOf("d"), Before: s.Now, Max: record.MaxTrim})
		if removed += r.Removed; s.written > 5<<20 || pages > 3 || (r.More == nil) != (removed == 600) {
			t.Fatalf("page %d wrote %d bytes; %d payloads are removed", pages, s.written, removed)
		}
	}
	s.recount()
}

func TestOldVersions(t *testing.T) {
	s := newCleanupShard(t)
	d := shardtest.Destination("d")
	next := func(target string, n int) {
		for range n {
			d.Version++
			d.TargetKey = target
			s.install(d)
		}
	}
	next("first", 1) // 2
	dead := s.Submit("d", "dead")
	s.end(dead, policy.MessagePermanent)
	next("first", 3) // 5 has the credentials for 2
	next("second", 105)
	plan, err := query.PlanVersions(s.State, "default", "d")
	if want := []uint64{1, 3, 4, 6, 7, 8, 9, 10}; err != nil || !slices.Equal(plan.Versions, want) {
		t.Fatalf("%v, %v; want %v", plan.Versions, err, want)
	}

	// Nothing can begin to use those before the plan is carried out.
	repin := s.operation(record.ActionRepin, "d")
	repin.Version = 10
	s.refused(repin, record.ErrDestinationUnknown)
	if o := s.on(record.ActionReplay, dead.ID, 10); o.Failed != 1 || !strings.Contains(o.Refusals[0].Detail, "newest 100, from 11 on") {
		t.Errorf("replay to an old version: %+v", o)
	}
	plan.Versions = append(plan.Versions, 11) // not old, so it stays
	s.must(&plan.RemoveVersions)
	d.Version = 3
	s.install(d) // from a node that is behind
	if kept, last, err := query.OldVersions(s.State, "default", "d"); err != nil || last != 10 || !slices.Equal(kept, []uint64{2, 5}) {
		t.Errorf("old versions %v up to %d, %v", kept, last, err)
	}
	if o := s.on(record.ActionReplay, dead.ID, 0); o.Applied != 1 {
		t.Errorf("replay under the pinned version: %+v", o)
	}
	repin.Version = 11
	if o := s.must(repin).Operation; o.Applied != 1 {
		t.Errorf("repin to the oldest of the newest 100: %+v", o)
	}
	s.recount()
}

// deleted installs the version after d that deletes it.
func (s *streamShard) deleted(d record.Destination) command.Erasure {
	d.Version, d.Deleted = d.Version+1, true
	s.must(&command.InstallDestination{Destination: d, Epoch: 1})
	return command.Erasure{Namespace: d.Namespace, Name: d.Name, Version: d.Version}
}

func (s *streamShard) erase(definitions ...command.Erasure) uint32 {
	r := s.must(&command.EraseDefinitions{Epoch: 1, Definitions: definitions})
	s.recount()
	return r.Removed
}

func TestErasureLeavesNothing(t *testing.T) {
	s := newCleanupShard(t, workerGroup(), pushToD())
	publish := shardtest.Publish(orders, "entry")
	publish.Entry.IdempotencyKey, publish.Entry.Offset = "key", 1
	s.must(publish, &command.Relay{Part: hooks, Destination: "d", Entries: []record.StreamEntry{publish.Entry}})
	s.settle(command.VerdictAck, s.lease(1)...)

	push, log := s.deleted(pushToD()), s.deleted(shardtest.Stream(orders.Key, stream.Stream{}))
	push.PushesTo = "d"
	group := command.Erasure{Namespace: "default", Name: workers.Key, Version: 1} // it goes with its stream
	if s.erase(push, group, log) != 1 {
		t.Fatal("the push subscription stays, or more than it was erased")
	}
	s.trimAll()
	s.must(&command.Trim{Lane: s.laneOf(workers.Key), State: record.StateDelivered, Before: s.Now, Max: 10})
	if s.erase(group, log) != 1 {
		t.Fatal("the group stays, or the stream went while a message names its entry")
	}

	removal, lane := s.operation(record.ActionCloseLane, "d"), s.laneOf("d")
	d := s.deleted(shardtest.Destination("d"))
	removal.Epoch, d.Operation = 1, removal.OperationID
	s.must(removal)
	if s.erase(d) != 0 {
		t.Fatal("a destination with a dead letter was erased")
	}
	s.must(&command.Trim{Lane: lane, State: record.StateDeadLettered, Before: s.Now, Max: 10})
	if s.erase(d, log) != 2 || s.State.Len() != 2 {
		t.Fatalf("%d keys are left, want the shard's own two", s.State.Len())
	}
	s.refused(&command.LaneEvent{Lane: lane, Target: 1, Event: command.LaneConnectFailed}, record.ErrLaneNotFound)
	s.refused(&command.DropPayloads{Lane: lane, Max: 1}, record.ErrLaneNotFound)
}

func TestErasedNameInheritsNothing(t *testing.T) {
	s := newCleanupShard(t)
	old := shardtest.Destination("d")
	purged := s.Submit("d", "first")
	purged.IdempotencyKey = "key"
	s.end(purged, policy.MessagePermanent)
	s.on(record.ActionPurge, purged.ID, 0)
	removal, e := s.operation(record.ActionCloseLane, "d"), s.deleted(old)
	s.must(removal)
	e.Operation = removal.OperationID

	s.must(&command.HoldEntries{For: time.Minute})
	s.refused(&command.EraseDefinitions{Epoch: 1, Definitions: []command.Erasure{e}}, record.ErrStale)
	s.Advance(time.Minute)
	s.erase(e)

	s.refused(&command.InstallDestination{Destination: old}, record.ErrStale)
	fresh := old
	fresh.Retry.Lifetime = time.Minute
	s.must(&command.InstallDestination{Destination: fresh, Epoch: 1})
	c := s.Submit("d", "second")
	c.IdempotencyKey = "key"
	s.must(c)
	s.refused(removal, record.ErrStale)
	s.refused(&command.RemoveVersions{Namespace: "default", Name: "d"}, record.ErrStale)
	g, err := query.GetGeneration(s.State, record.Ref{ID: c.ID, Generation: 1})
	if err != nil || g.State != record.StateScheduled || g.Deadline != s.Now.Add(time.Minute) {
		t.Errorf("the new destination's message: %+v, %v", g, err)
	}
	s.recount()

	// The control group of a backup may be in an earlier epoch than its shards.
	next, _ := restored(t, s.Shard, shardtest.Incarnation, shardtest.Incarnation+1, s.Index)
	results, _, err := next.Apply(&command.InstallDestination{Destination: shardtest.Destination("e")})
	noError(t, err, results[0].Err())
}

func TestErasureOfManyVersionsIsPaged(t *testing.T) {
	s := newStreamShard(t)
	d := shardtest.Destination("d")
	for d.Version < command.MaxRemovedRecords+10 {
		d.Version++
		s.install(d)
	}
	s.must(&command.RaiseVersion{To: 9})
	e := s.deleted(d)
	if s.erase(e) != 0 || s.erase(e) != 1 {
		t.Error("it does not take exactly two commands")
	}
	if left, err := e.Remains(s.State); err != nil || !left.Gone() {
		t.Errorf("%+v, %v", left, err)
	}
}

func TestEachInstalledVersion(t *testing.T) {
	second := shardtest.Destination("d")
	second.Version = 2
	s := newStreamShard(t, second)
	var got []string
	noError(t, record.ScanNewestVersions(s.State, func(namespace, name string, newest uint64) {
		got = append(got, fmt.Sprint(namespace, " ", name, " ", newest))
	}))
	if want := "[default d 2 default " + orders.Key + " 1]"; fmt.Sprint(got) != want {
		t.Errorf("got %v, want %s", got, want)
	}
}
