package shard_test

import (
	"errors"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/test/support/shardtest"
)

var builtInAge = stream.Stream{MaxAge: stream.BuiltInAge, AgeSource: stream.AgeBuiltIn}

const pastTheAge = stream.BuiltInAge + time.Hour

func (s *streamShard) wantKept(what string, after time.Duration, length, dropped uint64) {
	s.t.Helper()
	s.kept(after)
	if p := s.partition(); p.Len() != length || p.DroppedUnread != dropped {
		s.t.Fatalf("%s: %d kept and %d dropped, want %d and %d", what, p.Len(), p.DroppedUnread, length, dropped)
	}
}

func (s *streamShard) setPause(p record.Pause) {
	meta, err := record.ReadMeta(s.State)
	noError(s.t, err)
	s.must(&command.SetPauses{Revision: meta.Pauses.Revision, Changes: []record.Pause{p}})
}

func (s *streamShard) saveRelay(progress command.RelayProgress) {
	progress.Key = hooks.Key
	s.must(&command.SaveRelay{Part: orders, Term: s.Owner.Term, Cursors: []command.RelayProgress{progress}})
}

// cappedGroup has its options as every release has stored them.
func cappedGroup(t *testing.T, source string) record.Destination {
	options, err := proto.Marshal(&sealanev1.Subscription{
		Attributes: map[string]string{"retention_maxlen": "profile"},
		Sources:    map[string]string{"lease": "profile", "retention_maxlen": source},
	})
	noError(t, err)
	return subscription("workers", stream.Subscription{Type: stream.Group, Maxlen: 10, Options: options})
}

func TestCapOfAProfileRemovesOnlySettledEntries(t *testing.T) {
	for _, source := range []string{"profile", "configured"} {
		s := retaining(t, stream.Stream{}, cappedGroup(t, source))
		s.must(keyed("", 100)...)
		s.wantKept(source+", unread", time.Hour, 100, 0)
		leased := s.lease(100)
		s.settle(command.VerdictAck, leased[:40]...)
		s.wantKept(source+", partly settled", 0, 60, 0)
		s.settle(command.VerdictAck, leased[40:]...)
		s.wantKept(source+", settled", 0, 10, 0)
		s.recount()
	}
	for what, s := range map[string]*streamShard{
		"the group's written cap":  retaining(t, stream.Stream{}, cappedGroup(t, "explicit")),
		"the stream's written cap": retaining(t, stream.Stream{Maxlen: new(uint64(10))}, cappedGroup(t, "profile")),
	} {
		s.must(keyed("", 100)...)
		s.wantKept(what, 0, 10, 90)
	}
}

func TestCapOfAProfileSparesEntriesFromVersion14(t *testing.T) {
	s := newStreamShard(t)
	s.must(&command.RaiseVersion{To: 13})
	s.install(cappedGroup(t, "profile"))
	s.must(keyed("", 30)...)
	s.wantKept("at 13", time.Hour, 10, 20)
	s.must(&command.RaiseVersion{To: 14})
	s.must(keyed("", 30)...)
	s.wantKept("at 14", time.Hour, 40, 20)
}

func TestBuiltInAgeSparesUnsettledEntries(t *testing.T) {
	s := retaining(t, builtInAge, workerGroup())
	s.must(keyed("", 10)...)
	s.wantKept("unread", pastTheAge, 10, 0)
	if plan := s.plan(); plan.Due || plan.Holder() != workers.Key {
		t.Fatalf("the plan of spared entries: %+v", plan)
	}
	leased := s.lease(10)
	s.settle(command.VerdictAck, leased[:4]...)
	s.wantKept("partly settled", 0, 6, 0)
	s.install(deleted(workerGroup()))
	s.wantKept("while the group may be made again", time.Second, 6, 0)
	s.wantKept("without the group", query.RetentionGrace, 0, 0)

	for _, other := range []record.Destination{pushToD(), subscription("view", stream.Subscription{Type: stream.EventStore})} {
		s := retaining(t, builtInAge, other)
		s.must(keyed("", 10)...)
		s.wantKept(other.Name, pastTheAge, 10, 0)
	}
}

func TestPauseKeepsEntriesFromTheBuiltInAge(t *testing.T) {
	for _, namespace := range []string{"", "default"} {
		s := retaining(t, builtInAge, pushToD())
		s.must(keyed("", 10)...)
		s.saveRelay(command.RelayProgress{Offset: 3, Stopped: true})
		s.setPause(record.Pause{Namespace: namespace, Stops: true})
		s.wantKept("paused", pastTheAge, 7, 0)
		s.setPause(record.Pause{Namespace: namespace})

		enabled := &streamShard{Shard: s.Clone(), t: t}
		enabled.must(&command.WakeRelay{Part: hooks})
		enabled.wantKept("until they are relayed", time.Hour, 7, 0)
		s.wantKept("a disabled endpoint", 0, 0, 7)
	}
	written := retaining(t, stream.Stream{MaxAge: stream.BuiltInAge, AgeSource: stream.AgeWritten}, workerGroup())
	written.must(keyed("", 10)...)
	written.setPause(record.Pause{Stops: true})
	written.wantKept("a written age", pastTheAge, 0, 10)
}

func TestBuiltInAgeOvertakesOnlyACustomersPause(t *testing.T) {
	for actor, kept := range map[string]uint64{"portal:backend": 0, "operator": 10} {
		s := retaining(t, builtInAge, pushToD())
		s.must(keyed("", 10)...)
		pause := s.operation(record.ActionPauseLane, "d")
		pause.Actor = actor
		pause.Selection.Slots = []uint32{0}
		s.must(pause)
		s.saveRelay(command.RelayProgress{Blocked: "the lane is full"})
		s.wantKept(actor, pastTheAge, kept, 10-kept)
	}
}

func TestSparedEntriesGoFirstAtMaxBytes(t *testing.T) {
	limited := builtInAge
	limited.MaxBytes = 40
	s := retaining(t, limited, workerGroup())
	publish := func() error { return s.run(shardtest.Publish(orders, "ten bytes."))[0].Err() }
	wantFull := func(what string) {
		t.Helper()
		if err := publish(); !errors.Is(err, record.ErrStreamFull) {
			t.Fatalf("%s: %v", what, err)
		}
	}
	noError(t, publish())
	noError(t, publish())
	s.Advance(pastTheAge)
	noError(t, publish())
	noError(t, publish())
	s.setPause(record.Pause{Stops: true})
	wantFull("during a pause")
	s.setPause(record.Pause{})
	noError(t, publish())
	s.wantKept("only what is needed goes", 0, 4, 1)
	noError(t, publish())
	wantFull("with only young entries")
	s.wantKept("young entries stay", 0, 4, 2)
	s.recount()
}
