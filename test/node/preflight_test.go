package node

import (
	"net/http"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/replication"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/test/support/testnode"
)

// made returns functions that each create a message in a different state and return its ID.
func (b *bench) made(t *testnode.T, r *receiver) map[string]func() string {
	t.Helper()
	b.apply(t, "ok", r.URL+"/ok")
	b.apply(t, "refuse", r.URL+"/refuse")
	b.apply(t, "drop", r.URL+"/drop", func(d *sealanev1.Destination) { d.Circuit = &sealanev1.CircuitPolicy{FailureThreshold: 1000} })
	in := func(destination string, state sealanev1.GenerationState_Value) func() string {
		return func() string {
			id := b.submit(t, &sealanev1.SubmitRequest{Destination: destination, Payload: []byte("x")}).GetMessageId()
			b.await(t, id, state)
			return id
		}
	}
	return map[string]func() string{
		"scheduled": func() string {
			return b.submit(t, &sealanev1.SubmitRequest{Destination: "ok", Payload: []byte("x"), DeliverAt: timestamppb.New(time.Now().Add(time.Hour))}).GetMessageId()
		},
		"delivered": in("ok", sealanev1.GenerationState_DELIVERED), "failed": in("refuse", sealanev1.GenerationState_DEAD_LETTERED),
		"uncertain": in("drop", sealanev1.GenerationState_UNCERTAIN),
	}
}

// Preflight gives a verdict for every action in every state, and the real action then agrees with it.
func TestPreflight(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		b := startNode(t)
		places := b.made(t, newReceiver(t))
		const late, ended, definite = "TOO_LATE", "ALREADY_TERMINAL", "ATTEMPT_NOT_UNCERTAIN"
		refusals := map[string][8]string{ // by action, in the order of their numbers; empty: allowed
			"scheduled": {"", "", "NOT_REPLAYABLE", definite, definite, definite, definite, "MESSAGE_HELD"},
			"delivered": {ended, ended, "", definite, definite, definite, definite, ""},
			"failed":    {ended, ended, "", definite, definite, definite, definite, ""},
			"uncertain": {late, late, "NOT_REPLAYABLE", "", "", "", "", "MESSAGE_HELD"},
		}
		for place, want := range refusals {
			for i, reason := range want {
				action := sealanev1.IntendedAction_Value(i + 1)
				t.Case(place+" "+action.String(), func() {
					id := places[place]()
					p, err := b.control.Preflight(t.Context(), &sealanev1.PreflightRequest{Id: id, Action: action})
					t.Must(err)
					if p.GetRefusalReason() != reason || p.GetAllowed() != (reason == "") || (reason != "") != (p.GetRefusalExplanation() != "") {
						t.Fatalf("want %q: %v", reason, p)
					}
					if allow := place == "delivered" && action == sealanev1.IntendedAction_replay; p.GetNeedsAllowDuplicate() != allow {
						t.Fatalf("needs allow_duplicate: %v", p)
					}
					if got := b.commit(t, id, action, p.GetNeedsAllowDuplicate()); got != reason {
						t.Fatalf("preflight said %q, the log %q", reason, got)
					}
					checkAnswers(t, place, action, p)
				})
			}
		}
	})
}

// commit puts the action into the log and returns its refusal.
func (b *bench) commit(t *testnode.T, id string, action sealanev1.IntendedAction_Value, allow bool) string {
	t.Helper()
	parsed, err := record.ParseID(id)
	t.Must(err)
	sh, err := partsOf(b.n).Groups.ShardFor(parsed)
	t.Must(err)
	step := &command.ControlStep{
		OperationID: id + action.String(), Actor: "test", Reason: "test", Namespace: catalog.DefaultNamespace, Step: 1,
		Selection: command.Selection{Messages: []record.MessageID{parsed}},
	}
	var cmd command.Command = step
	switch action {
	case sealanev1.IntendedAction_cancel:
		cmd = &command.Cancel{ID: parsed}
	case sealanev1.IntendedAction_reschedule:
		cmd = &command.Reschedule{ID: parsed, DeliverAt: partsOf(b.n).Proc.Stamper.Stamp()}
	case sealanev1.IntendedAction_purge:
		step.Action = record.ActionPurge
	case sealanev1.IntendedAction_replay:
		step.Action, step.AllowDuplicate = record.ActionReplay, allow
	default: // the four ways to resolve follow replay, in the order of their verdicts
		step.Action, step.Verdict = record.ActionResolve, command.ResolveVerdict(action-sealanev1.IntendedAction_replay)
	}
	res, err := sh.Do(t.Context(), replication.Engine, cmd)
	switch {
	case err != nil:
		t.Fatal(err)
	case res.Rejected != nil:
		return string(res.Rejected.Reason)
	case res.Operation != nil && len(res.Operation.Refusals) > 0:
		return string(res.Operation.Refusals[0].Reason)
	}
	return ""
}

func checkAnswers(t *testnode.T, place string, action sealanev1.IntendedAction_Value, p *sealanev1.PreflightResponse) {
	t.Helper()
	if len(p.GetAnswers()) != 6 {
		t.Fatalf("%d answers", len(p.GetAnswers()))
	}
	answer := map[sealanev1.PreflightQuestion_Value]sealanev1.PreflightVerdict_Value{}
	for i, a := range p.GetAnswers() {
		if a.GetQuestion() != sealanev1.PreflightQuestion_Value(i+1) || a.GetVerdict() == 0 || a.GetExplanation() == "" {
			t.Errorf("answer %d: %v", i, a)
		}
		answer[a.GetQuestion()] = a.GetVerdict()
	}
	want := func(q sealanev1.PreflightQuestion_Value, is bool) {
		t.Helper()
		if want := map[bool]string{true: "YES", false: "NO"}[is]; answer[q].String() != want {
			t.Errorf("%s: %s", q, answer[q])
		}
	}
	want(sealanev1.PreflightQuestion_PRIOR_OUTCOME_DEFINITE, place != "uncertain")
	makes := action == sealanev1.IntendedAction_reschedule || action == sealanev1.IntendedAction_replay
	want(sealanev1.PreflightQuestion_MAKES_NEW_GENERATION, makes)
	again := makes || action == sealanev1.IntendedAction_resolve_retry || action == sealanev1.IntendedAction_resolve_not_published
	want(sealanev1.PreflightQuestion_DUPLICATE_POSSIBLE, again && (place == "uncertain" || place == "delivered"))
	want(sealanev1.PreflightQuestion_REGISTERED_AND_AUDITED, action != sealanev1.IntendedAction_cancel && action != sealanev1.IntendedAction_reschedule)
	if first := p.GetAnswers()[0]; place != "scheduled" && len(first.GetPositions()) == 0 {
		t.Errorf("rests on nothing: %v", first)
	}
}

// An invalid request is refused with the field's name, and an unknown message looks like another tenant's.
func TestPreflightRefusals(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		b := startNode(t)
		id := b.made(t, newReceiver(t))["failed"]()
		for query, want := range map[string]problem{
			"":                             {reason: "INVALID_REQUEST", field: "action"},
			"?action=cancel&attempt=1":     {reason: "INVALID_REQUEST", field: "attempt"},
			"?action=purge&version=latest": {reason: "INVALID_REQUEST", field: "version"},
			"?action=replay&version=0":     {reason: "INVALID_REQUEST", field: "version"},
			"?action=replay&generation=9":  {reason: "MESSAGE_NOT_FOUND", field: "generation"},
		} {
			code, out := b.call(t, http.MethodGet, "/v1/messages/"+id+":preflight"+query, "")
			if got := problemIn(out); code == http.StatusOK || got.reason != want.reason || got.field != want.field {
				t.Errorf("%s: %d %v, want %v", query, code, out, want)
			}
		}
		code, out := b.call(t, http.MethodGet, "/v1/messages/"+id+":preflight?action=replay&version=latest", "")
		if code != http.StatusOK || out["allowed"] != true || out["needs_allow_duplicate"] != false {
			t.Errorf("%d %v", code, out)
		}
	})
}

// Targets are found by their IDs, which have gaps once a lane has dropped some.
func TestPreflightAfterTargetsWereDropped(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		b, recv := startNode(t), newReceiver(t)
		var ids []string
		for _, path := range []string{"/a", "/b", "/c"} {
			b.apply(t, "out", recv.URL+path)
			ids = append(ids, b.submit(t, &sealanev1.SubmitRequest{Destination: "out"}).GetMessageId())
			b.await(t, ids[len(ids)-1], sealanev1.GenerationState_DELIVERED)
		}
		l, err := b.query.GetLane(t.Context(), &sealanev1.GetLaneRequest{Destination: "out"})
		if err != nil || len(l.GetLane().GetTargets()) != 1 {
			t.Fatalf("%v, %v; want one target", l, err)
		}
		for _, id := range ids {
			p, err := b.control.Preflight(t.Context(), &sealanev1.PreflightRequest{Id: id, Action: sealanev1.IntendedAction_replay})
			if err != nil || !p.GetAllowed() {
				t.Errorf("%v, %v", p, err)
			}
		}
	})
}
