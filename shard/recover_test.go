package shard_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/test/support/shardtest"
	"github.com/sealane/sealane/test/support/testscale"
)

// TestModelWithRecovers is TestModel on histories that have many pages of recovers.
func TestModelWithRecovers(t *testing.T) {
	testscale.Check(t)
	histories(t, 150, func(t fataler, src shardtest.Source) {
		traffic, model, s := shardtest.NewTraffic(src), shardtest.NewModel(), shardtest.NewShard()
		traffic.RaiseAt, traffic.Recovers = 1, true
		for range 20 + src.IntN(60) {
			e, results, _ := step(t, traffic, s)
			if err := model.Step(e, results, s.State); err != nil {
				t.Fatalf("index %d: %v\n%s", e.Index, err, describe(e, results))
			}
		}
	})
}

// recoverScript is a shard with a dead letter m1 and a waiting retry m2 of one ordering key.
func recoverScript(t *testing.T) (*shardtest.Script, func(lines ...string) string) {
	s := shardtest.NewScript()
	do := func(lines ...string) (out string) {
		t.Helper()
		for _, line := range lines {
			var err error
			out, err = s.Do(line)
			noError(t, err)
			recount(t, s.State, &command.Entry{Index: s.Index})
		}
		return out
	}
	do("raise", "install d backoff=1m", "submit m1 order=k", "submit m2 order=k",
		"admit m1", "outcome m1 is=permanent", "admit m2", "outcome m2 is=retriable")
	return s, do
}

func TestRecoverHoldsBackTheRelay(t *testing.T) {
	s, do := recoverScript(t)
	relay := func(offset uint64, key string, published time.Duration) error {
		e := shardtest.Publish(orders, "entry").Entry
		e.Offset, e.OrderingKey, e.At = offset, key, s.Now.Add(published)
		results, _, err := s.Apply(&command.Relay{Part: hooks, Destination: "d", After: offset - 1, Entries: []record.StreamEntry{e}})
		noError(t, err)
		return results[0].Err()
	}
	do("control d do=recover max=1")
	noError(t, relay(1, "another key", -time.Hour))
	if err := relay(2, "k", -time.Hour); !errors.Is(err, record.ErrBacklogFull) {
		t.Errorf("an entry overtakes the recover: %v", err)
	}
	do("control d do=recover max=1 step=2")
	noError(t, relay(2, "k", -time.Hour))
}

func TestFollowingKeepsWhatARecoverHolds(t *testing.T) {
	s, do := recoverScript(t)
	do("control d do=recover max=1")
	corrected := shardtest.Destination("d")
	corrected.Version, corrected.TargetKey, corrected.FollowNewest = 2, "corrected", true
	_, _, err := s.Apply(&command.InstallDestination{Destination: corrected})
	noError(t, err)
	do("cancel m1")
	g, err := query.GetGeneration(s.State, record.Ref{ID: s.ID("m2"), Generation: 1})
	if err != nil || g.DestinationVersion != 2 || g.NextAt <= s.Now {
		t.Errorf("m2 has followed as %+v (%v)", g, err)
	}
}

func TestRestoreReleasesWhatARecoverHolds(t *testing.T) {
	s, do := recoverScript(t)
	next := func(in *shardtest.Shard) *record.Generation {
		g, err := query.GetGeneration(in.State, record.Ref{ID: s.ID("m2"), Generation: 1})
		noError(t, err)
		return g
	}
	before := next(s.Shard)
	do("control d do=recover max=1")
	if why := next(s.Shard).NextReason; why != record.NextAwaitsRecover {
		t.Fatalf("m2 waits for %s", why)
	}
	after, _ := restored(t, s.Shard, shardtest.Incarnation, 7, s.Index)
	recount(t, after.State, &command.Entry{})
	if g := next(after); g.NextAt != before.NextAt || g.NextReason != before.NextReason {
		t.Errorf("m2 is due at %d for %s, want %d for %s", g.NextAt, g.NextReason, before.NextAt, before.NextReason)
	}
}

// TestLargeRecover checks that selecting, sending and cancelling each go on over several pages.
func TestLargeRecover(t *testing.T) {
	const messages = 3*record.MaxControlPage + 10
	for _, cancelled := range []bool{false, true} {
		s := newStreamShard(t)
		s.must(&command.RaiseVersion{To: 9})
		for i := range messages {
			c := s.Submit("d", "payload")
			c.OrderingKey = strings.Repeat("k", i%3)
			s.must(c)
		}
		step := s.operation(record.ActionRecover, "d")
		op := s.must(step).Operation
		for step.Step++; !op.Done; step.Step++ {
			step.End = cancelled && !op.Selecting()
			op = s.must(step).Operation
		}
		s.recount()
		if op.Cancelled != cancelled || cancelled == (op.Recovered.Waiting == messages) {
			t.Errorf("cancelled=%v: %+v", cancelled, op)
		}
		due, err := query.ScanDue(s.State, 1, 1, nil, messages)
		noError(t, err)
		if last := due[len(due)-1]; last.Due > s.Now {
			t.Errorf("cancelled=%v: %v is still held back", cancelled, last.Ref)
		}
	}
}

func TestRecoverOfOneMessage(t *testing.T) {
	s, do := recoverScript(t)
	recoverOne := func(operation, destination string) command.Result {
		results, _, err := s.Apply(&command.ControlStep{
			OperationID: operation, Actor: "ada", Reason: "test", Namespace: "default", Step: 1, Action: record.ActionRecover,
			Selection: command.Selection{Destination: destination, Messages: []record.MessageID{s.ID("m2")}},
		})
		noError(t, err)
		recount(t, s.State, &command.Entry{Index: s.Index})
		return results[0]
	}
	do("install other")
	if op := recoverOne("foreign", "other").Operation; !op.Done || op.Matched != 0 {
		t.Errorf("as another destination's: %+v", op)
	}
	if op := recoverOne("own", "d").Operation; op.Matched != 1 {
		t.Errorf("m2 alone must match: %+v", op)
	}
}
