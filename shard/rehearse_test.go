package shard_test

import (
	"reflect"
	"testing"

	"github.com/sealane/sealane/shard"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/test/support/shardtest"
	"github.com/sealane/sealane/test/support/testscale"
)

// TestRehearsal: on random histories, rehearsing an entry gives the same results and state as applying it, and changes
// nothing. So a preflight cannot disagree with the log.
func TestRehearsal(t *testing.T) {
	testscale.Check(t)
	histories(t, 300, func(t fataler, src shardtest.Source) {
		traffic, s := anyVersion(src), shardtest.NewShard()
		for range 1 + src.IntN(60) {
			e, err := traffic.Next(s.State)
			if err != nil {
				t.Fatalf("traffic: %v", err)
			}
			before := digest(t, s.State)
			foreseen, after, err := shard.Rehearse(s.State, shardtest.ShardNumber, shardtest.Incarnation, e)
			if err != nil {
				t.Fatalf("rehearse index %d: %v", e.Index, err)
			}
			then := digest(t, after)
			if digest(t, s.State) != before {
				t.Fatalf("the rehearsal of index %d changed the state\n%s", e.Index, describe(e, foreseen))
			}
			results, _ := apply(t, s.Machine, s.State, e)
			if !reflect.DeepEqual(foreseen, results) {
				t.Fatalf("index %d was foreseen otherwise:\n%+v\n%+v\n%s", e.Index, foreseen, results, describe(e, results))
			}
			if digest(t, s.State) != then {
				t.Fatalf("index %d left another state than was foreseen\n%s", e.Index, describe(e, results))
			}
		}
	})
}

// TestJudge: on random histories, the judge's answer for each verdict on each uncertain attempt matches the operation's
// result.
func TestJudge(t *testing.T) {
	testscale.Check(t)
	judged := map[string]bool{}
	histories(t, 200, func(t fataler, src shardtest.Source) {
		traffic, s := anyVersion(src), shardtest.NewShard()
		for range 1 + src.IntN(60) {
			e, _, _ := step(t, traffic, s)
			open, err := query.ScanUncertain(s.State, nil, 10)
			if err != nil {
				t.Fatalf("inbox: %v", err)
			}
			for _, it := range open {
				for v := command.ResolvePublished; v <= command.ResolveDeadLetter; v++ {
					judged[judge(t, s, e, it, v)] = true
				}
			}
		}
	})
	for _, reason := range []string{"", "ATTEMPT_BUDGET_USED", "TOO_LATE"} {
		if !judged[reason] {
			t.Errorf("no history came to %q", reason)
		}
	}
}

// judge compares judge and operation, and returns the reason of the refusal.
func judge(t fataler, s *shardtest.Shard, last *command.Entry, it query.UncertainItem, v command.ResolveVerdict) string {
	t.Helper()
	view, ok, err := query.GetLedger(s.State, it.Ref)
	if err != nil || !ok {
		t.Fatalf("%v: %v %v", it.Ref, ok, err)
	}
	m, err := query.GetMessage(s.State, it.Ref.ID, false)
	if err != nil || m == nil {
		t.Fatalf("%v: %v", it.Ref, err)
	}
	now := last.Stamp.Add(1)
	j, err := shard.NewJudge(s.State, shardtest.ShardNumber, shardtest.Incarnation, now)
	if err != nil {
		t.Fatalf("judge: %v", err)
	}
	said, err := j.Resolve(view.Generation, view.Attempts[it.Attempt-1], v)
	if err != nil {
		t.Fatalf("judge: %v", err)
	}
	results, _, err := shard.Rehearse(s.State, shardtest.ShardNumber, shardtest.Incarnation, &command.Entry{Index: last.Index + 1, Stamp: now, Commands: []command.Command{
		&command.ControlStep{
			OperationID: "judge", Namespace: m.Message.Namespace, Step: 1, Action: record.ActionResolve, Verdict: v,
			Selection: command.Selection{Messages: []record.MessageID{it.Ref.ID}, Generation: it.Ref.Generation, Attempt: it.Attempt},
		},
	}})
	if err != nil || results[0].Rejected != nil {
		t.Fatalf("resolve: %v %v", err, results[0].Rejected)
	}
	reason := ""
	if refused := results[0].Operation.Refusals; len(refused) > 0 {
		reason = string(refused[0].Reason)
	}
	if said == nil && reason != "" || said != nil && string(said.Reason) != reason {
		t.Fatalf("%v verdict %d: the judge says %v, the log %q", it.Ref, v, said, reason)
	}
	return reason
}
