package shard_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard"
	"github.com/sealane/sealane/shard/check"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/test/support/shardtest"
	"github.com/sealane/sealane/test/support/testscale"
)

// restored performs all steps of a restore and returns the new cluster's shard.
func restored(t fataler, s *shardtest.Shard, from, incarnation, last uint64) (*shardtest.Shard, *shard.Restore) {
	t.Helper()
	r := &shard.Restore{From: from, Last: last}
	return restoredBy(t, r, s, incarnation), r
}

func restoredBy(t fataler, r *shard.Restore, s *shardtest.Shard, incarnation uint64) *shardtest.Shard {
	t.Helper()
	out := s.Clone()
	out.Machine = shard.NewMachine(shardtest.ShardNumber, incarnation)
	out.Index = 1_000_000
	for done := false; !done; out.Index++ {
		var err error
		if done, err = r.Step(out.Machine, out.State, &command.Entry{Index: out.Index, Stamp: out.Now, Owner: out.Owner}); err != nil {
			t.Fatalf("restore: %v", err)
		}
	}
	return out
}

// TestRestore checks that, for any history, a restored state passes the recount, is deterministic, has nothing in
// flight, and marks everything pending as a possible duplicate. Old IDs still name the same messages.
func TestRestore(t *testing.T) {
	testscale.Check(t)
	histories(t, 200, func(t fataler, src shardtest.Source) {
		traffic, s := anyVersion(src), shardtest.NewShard()
		ids := map[record.MessageID]bool{}
		for range 1 + src.IntN(60) {
			e, results, _ := step(t, traffic, s)
			s.Index, s.Now = e.Index, max(s.Now, e.Stamp)
			for i, c := range e.Commands {
				if _, ok := c.(*command.Submit); ok && results[i].Rejected == nil {
					ids[results[i].Ref.ID] = true
				}
			}
		}
		next, r := restored(t, s, shardtest.Incarnation, 7, s.Index)
		if again, _ := restored(t, s, shardtest.Incarnation, 7, s.Index); !again.State.Equal(next.State) {
			t.Fatalf("the same restore gives another state")
		}
		if problems, err := check.Check(next.State); err != nil || len(problems) > 0 {
			t.Fatalf("recount: %q %v", problems, err)
		}
		if open, err := query.ScanOpenAttempts(next.State, nil, 1); err != nil || len(open) > 0 {
			t.Fatalf("in flight after a restore: %v %v", open, err)
		}
		var settled uint64
		for id := range ids {
			settled += judgeRestored(t, s, next, id)
		}
		if settled != r.Settled {
			t.Fatalf("%d attempts say RESTORED, %d were settled", settled, r.Settled)
		}
	})
}

// judgeRestored compares a message before and after.
func judgeRestored(t fataler, s, next *shardtest.Shard, id record.MessageID) (settled uint64) {
	t.Helper()
	before, err := query.GetMessage(s.State, id, true)
	if err != nil {
		t.Fatalf("%v", err)
	}
	after, err := query.GetMessage(next.State, id, true)
	if err != nil || (after == nil) != (before == nil) {
		t.Fatalf("%s: there before %t, after %t: %v", id, before != nil, after != nil, err)
	}
	if after == nil {
		return 0 // trimmed
	}
	for i, g := range after.Generations {
		if !before.Generations[i].Generation.State.Terminal() && !g.Generation.PossibleDuplicate {
			t.Fatalf("%s-%d was %s and is no possible duplicate", id, g.Generation.Number, before.Generations[i].Generation.State)
		}
		for _, a := range g.Attempts {
			if a.Outcome.Evidence.Rule == shard.RuleRestored {
				settled++
				if a.Outcome.SideEffect != policy.Unknown {
					t.Fatalf("%s: attempt %d in flight became %s", id, a.Number, a.Outcome.SideEffect)
				}
			}
		}
	}
	return settled
}

// The new cluster accepts commands about the old one's messages. An ID of the old cluster that is not in the backup, or
// one of any other cluster, is not found.
func TestRestoredKnowsOldIDs(t *testing.T) {
	s := shardtest.NewShard()
	first := s.Submit("hook", "x")
	first.IdempotencyKey = "k"
	late := s.Submit("hook", "late")
	if _, _, err := s.Apply(&command.InstallDestination{Destination: shardtest.Destination("hook")}, first); err != nil {
		t.Fatal(err)
	}
	next, _ := restored(t, s, shardtest.Incarnation, 7, s.Index)
	twice, _ := restored(t, next, 7, 8, next.Index)
	for _, s := range []*shardtest.Shard{next, twice} {
		again := *first
		again.ID = record.NewMessageID(7, shardtest.ShardNumber, 1, [10]byte{1})
		results, _, err := s.Apply(&again, &command.Cancel{ID: late.ID}, &command.Cancel{ID: first.ID})
		if err != nil {
			t.Fatal(err)
		}
		if r := results[0]; !r.Deduplicated || r.Ref.ID != first.ID || r.Index != 1 {
			t.Errorf("the first submit again: %+v", r)
		}
		if !errors.Is(results[1].Err(), record.ErrMessageNotFound) || results[2].Err() != nil {
			t.Errorf("cancel: of after the backup %v, of before %v", results[1].Err(), results[2].Err())
		}
	}
	identity, _, err := record.ReadIdentity(twice.State)
	past := identity.Past
	if err != nil || len(past) != 2 || past[0].Incarnation != shardtest.Incarnation || past[0].Last != 1 || past[1].Incarnation != 7 {
		t.Errorf("past %+v %v", past, err)
	}
}

// A state can be restored only into its own shard and from its own cluster, and the old cluster's machine refuses the
// restored state.
func TestRestoreRefusesForeignState(t *testing.T) {
	s := shardtest.NewShard()
	if _, _, err := s.Apply(&command.Tick{}); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		shard             uint16
		from, incarnation uint64
	}{{shardtest.ShardNumber, 1, 7}, {shardtest.ShardNumber + 1, shardtest.Incarnation, 7}, {shardtest.ShardNumber, shardtest.Incarnation, shardtest.Incarnation}} {
		r := &shard.Restore{From: c.from, Last: 1}
		_, err := r.Step(shard.NewMachine(c.shard, c.incarnation), s.Clone().State, &command.Entry{Index: 9})
		if !errors.Is(err, record.ErrForeignState) {
			t.Errorf("%+v: %v", c, err)
		}
	}
	next, _ := restored(t, s, shardtest.Incarnation, 7, 1)
	next.Machine = shard.NewMachine(shardtest.ShardNumber, shardtest.Incarnation)
	if _, _, err := next.Apply(&command.Tick{}); !errors.Is(err, record.ErrForeignState) {
		t.Errorf("the old cluster's machine: %v", err)
	}
}

// After the backup, the old cluster may have replayed its failed messages. Replaying them again needs allow_duplicate,
// and is a possible duplicate.
func TestRestoredFailuresMayBeReplayed(t *testing.T) {
	s := shardtest.NewShard()
	refused, late := s.Submit("hook", "refused"), s.Submit("hook", "late")
	late.ExpireAt = s.Now.Add(time.Minute)
	outcome := record.Outcome{SideEffect: policy.NotPublished, Disposition: policy.MessagePermanent}
	for _, c := range []command.Command{
		&command.InstallDestination{Destination: shardtest.Destination("hook")}, refused, late, &command.Admit{ID: refused.ID, Generation: 1, Attempt: 1},
		&command.RecordOutcome{ID: refused.ID, Generation: 1, Attempt: 1, Outcome: outcome}, &command.Expire{ID: late.ID, Generation: 1},
	} {
		if _, ok := c.(*command.Expire); ok {
			s.Advance(time.Hour)
		}
		if r, _, err := s.Apply(c); err != nil || r[0].Rejected != nil {
			t.Fatalf("%T: %+v %v", c, r, err)
		}
	}
	next, r := restored(t, s, shardtest.Incarnation, 7, s.Index)
	if r.Duplicates != 2 {
		t.Errorf("%d possible duplicates, want 2", r.Duplicates)
	}
	for _, allow := range []bool{false, true} {
		c := &command.ControlStep{
			OperationID: fmt.Sprint(allow), Namespace: "default", Step: 1, Action: record.ActionReplay, AllowDuplicate: allow,
			Selection: command.Selection{Messages: []record.MessageID{refused.ID, late.ID}},
		}
		results, _, err := next.Apply(c)
		if err != nil {
			t.Fatal(err)
		}
		op := results[0].Operation
		if allow && op.Applied != 2 || !allow && (op.Failed != 2 || op.Refusals[0].Reason != record.ErrAllowDuplicate.Reason) {
			t.Errorf("allow_duplicate %t: %+v", allow, op)
		}
	}
	for _, id := range []record.MessageID{refused.ID, late.ID} {
		m, err := query.GetMessage(next.State, id, false)
		if err != nil || len(m.Generations) != 2 || !m.Generations[1].Generation.PossibleDuplicate {
			t.Errorf("%s: %+v %v", id, m, err)
		}
	}
}
