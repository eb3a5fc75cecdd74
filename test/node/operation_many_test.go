package node

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testwait"
)

// One operation without a destination resolves the UNKNOWN attempts of all destinations, in every shard.
func TestResolveAllUncertain(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		r := newReceiver(t)
		b := startNode(t)
		var ids []string
		for i := range 4 {
			name := fmt.Sprint("hook", i)
			b.apply(t, name, r.URL+"/drop", func(d *sealanev1.Destination) { d.Lane = &sealanev1.LaneLimits{Spread: 2} })
			for range 3 {
				ids = append(ids, b.submit(t, &sealanev1.SubmitRequest{Destination: name, Payload: []byte("x")}).GetMessageId())
			}
		}
		for _, id := range ids {
			b.await(t, id, sealanev1.GenerationState_UNCERTAIN)
		}
		b.api(t).Begin("all", `"resolve": {"filter": {}, "verdict": "PUBLISHED"}`)
		o := b.api(t).AwaitEnd("all")
		if p := o.GetProgress(); o.GetState() != sealanev1.OperationState_COMPLETED || p.GetApplied() != uint64(len(ids)) || p.GetTotal() != uint64(len(ids)) || len(o.GetTargets()) != 4 {
			t.Errorf("%v", o)
		}
		for _, id := range ids {
			if m := b.get(t, id); m.GetState() != sealanev1.GenerationState_DELIVERED {
				t.Errorf("%s is %s", id, m.GetState())
			}
		}
		if left, err := b.query.ListUncertainAttempts(t.Context(), &sealanev1.ListUncertainAttemptsRequest{}); err != nil || len(left.GetUncertainAttempts()) != 0 {
			t.Errorf("%v %v", left, err)
		}
	})
}

func TestResolveNamesManyMessages(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		r := newReceiver(t)
		b := startNode(t)
		var ids []string
		for i := range 4 {
			name := fmt.Sprint("hook", i)
			b.apply(t, name, r.URL+"/drop")
			for range 2 {
				ids = append(ids, b.submit(t, &sealanev1.SubmitRequest{Destination: name, Payload: []byte("x")}).GetMessageId())
				b.await(t, ids[len(ids)-1], sealanev1.GenerationState_UNCERTAIN)
			}
		}
		named, other := ids[1:], ids[0]
		resolve := func(id string, p *sealanev1.Resolve) error {
			p.Verdict = sealanev1.ResolveVerdict_PUBLISHED
			request := &sealanev1.CreateOperationRequest{OperationId: id, Reason: "the receiver's records"}
			request.Parameters = &sealanev1.CreateOperationRequest_Resolve{Resolve: p}
			_, err := b.control.CreateOperation(t.Context(), request)
			return err
		}
		for field, p := range map[string]*sealanev1.Resolve{
			"attempt":     {MessageIds: named, Attempt: 1},
			"generation":  {MessageIds: named, Generation: 1},
			"message_id":  {MessageIds: named, MessageId: other},
			"filter":      {MessageIds: named, Filter: &sealanev1.UncertainFilter{Destination: "hook0"}},
			"message_ids": {MessageIds: slices.Repeat(named, 200)},
		} {
			if err := resolve("bad", p); status.Code(err) != codes.InvalidArgument || !strings.Contains(err.Error(), field+" ") {
				t.Errorf("got %v, want a refusal that names %s", err, field)
			}
		}

		t.Must(resolve("named", &sealanev1.Resolve{MessageIds: append(named, named[0])}))
		o := b.api(t).AwaitEnd("named")
		if o.GetProgress().GetApplied() != uint64(len(named)) || len(o.GetResolve().GetMessageIds()) != len(named) {
			t.Errorf("%v", o)
		}
		for _, id := range ids {
			if state := b.get(t, id).GetState(); (state == sealanev1.GenerationState_DELIVERED) == (id == other) {
				t.Errorf("%s is %s", id, state)
			}
		}
	})
}

// A long operation reports its progress and its total. What a cancelled one left undone can be done by another.
func TestOperationTotal(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		const messages = 40
		r := newReceiver(t)
		b := startNode(t)
		b.apply(t, "hook", r.URL+"/refuse")
		var ids []string
		for range messages {
			ids = append(ids, b.submit(t, &sealanev1.SubmitRequest{Destination: "hook", Payload: []byte("x")}).GetMessageId())
		}
		for _, id := range ids {
			b.await(t, id, sealanev1.GenerationState_DEAD_LETTERED)
		}
		replay := func(id string, rate uint32) {
			t.Helper()
			b.api(t).Begin(id, `"replay": {"filter": {"destination": "hook"}, "rate_per_second": %d}`, rate)
		}
		replay("slow", 1)
		testwait.Until(t, "the slow replay has begun", func() bool { return b.api(t).Operation("slow").GetProgress().GetMatched() > 0 })
		p := b.api(t).Operation("slow").GetProgress()
		if p.GetTotal() != messages || p.GetTotalEstimated() || p.GetMatched() >= messages {
			t.Errorf("%v", p)
		}
		b.api(t).Begin("stop", `"cancel_operation": {"operation_id": "slow"}`)
		stopped := b.api(t).AwaitEnd("slow").GetProgress()
		if stopped.GetTotal() != messages || stopped.GetMatched() >= messages {
			t.Errorf("%v", stopped)
		}
	})
}

// A namespace's operator can neither occupy nor see the ids of cluster operations. A caller who sees both kinds must be
// able to tell them apart.
func TestOperationIDsOfTheCluster(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		s := startSecured(t)
		s.as(t, "admin").apply(t, "hook", "http://127.0.0.1:9/")
		pause := &sealanev1.CreateOperationRequest{OperationId: "same", Reason: "r", Parameters: &sealanev1.CreateOperationRequest_PauseLane{PauseLane: &sealanev1.PauseLane{Destination: "hook"}}}
		verify := &sealanev1.CreateOperationRequest{OperationId: "same", Reason: "r", Parameters: &sealanev1.CreateOperationRequest_VerifyDigests{VerifyDigests: &sealanev1.VerifyDigests{}}}
		tenant, cluster := s.as(t, "operator"), s.as(t, "cluster")
		if _, err := tenant.control.CreateOperation(t.Context(), pause); err != nil {
			t.Fatal(err)
		}
		if _, err := cluster.control.CreateOperation(t.Context(), verify); err != nil {
			t.Fatal(err)
		}
		if o := tenant.api(t).Operation("same"); o.GetPauseLane() == nil {
			t.Errorf("%v", o)
		}
		if o := cluster.api(t).Operation("same"); o.GetVerifyDigests() == nil {
			t.Errorf("%v", o)
		}

		b := startNode(t) // without authentication, every caller has every role
		b.apply(t, "hook", "http://127.0.0.1:9/")
		for _, pair := range [][2]*sealanev1.CreateOperationRequest{{pause, verify}, {verify, pause}} {
			for _, req := range pair {
				req.OperationId += "-again"
			}
			if _, err := b.control.CreateOperation(t.Context(), pair[0]); err != nil {
				t.Fatal(err)
			}
			_, err := b.control.CreateOperation(t.Context(), pair[1])
			if got := problemOf(t, err); got.reason != "OPERATION_CONFLICT" || got.field != "operation_id" {
				t.Errorf("%v after %v: %v", pair[1], pair[0], got)
			}
		}
	})
}

// A cancellation is visible to exactly those who may see the cancelled operation. Only a caller who may operate there
// can cancel it.
func TestCancellationIsSeenWithItsOperation(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		s := securedFiles(t)
		s.principals(t, append(everyRole(), principal{"looks", "default", "reader, cluster"})...)
		s.Node = openNode(t, slog.New(slog.DiscardHandler), s.configure)
		r, all := newReceiver(t), s.as(t, "all")
		all.apply(t, "hook", r.URL+"/refuse")
		for range 20 {
			all.await(t, all.submit(t, &sealanev1.SubmitRequest{Destination: "hook"}).GetMessageId(), sealanev1.GenerationState_DEAD_LETTERED)
		}
		order := func(who, id string, parameters *sealanev1.CreateOperationRequest) error {
			parameters.OperationId, parameters.Reason = id, "r"
			_, err := s.as(t, who).control.CreateOperation(t.Context(), parameters)
			return err
		}
		cancel := &sealanev1.CreateOperationRequest{Parameters: &sealanev1.CreateOperationRequest_CancelOperation{CancelOperation: &sealanev1.CancelOperation{OperationId: "slow"}}}
		if err := order("operator", "slow", &sealanev1.CreateOperationRequest{Parameters: &sealanev1.CreateOperationRequest_Replay{
			Replay: &sealanev1.Replay{Filter: &sealanev1.DeadLetterFilter{Destination: "hook"}, RatePerSecond: 1},
		}}); err != nil {
			t.Fatal(err)
		}
		if err := order("looks", "not-mine", cancel); status.Code(err) != codes.PermissionDenied {
			t.Errorf("a reader cancels what an operator began: %v", err)
		}
		if err := errors.Join(order("operator", "stop", cancel), order("cluster", "verify", &sealanev1.CreateOperationRequest{
			Parameters: &sealanev1.CreateOperationRequest_VerifyDigests{VerifyDigests: &sealanev1.VerifyDigests{}},
		})); err != nil {
			t.Fatal(err)
		}
		for _, c := range []struct {
			who         string
			sees, blind []string
		}{
			{"operator", []string{"slow", "stop"}, []string{"verify"}},
			{"cluster", []string{"verify"}, []string{"slow", "stop"}},
			{"monitor", []string{"verify"}, []string{"slow", "stop"}},
			{"foreign", []string{"verify"}, []string{"slow", "stop"}}, // has every role, in another namespace
		} {
			b := s.as(t, c.who)
			listed, err := b.control.ListOperations(t.Context(), &sealanev1.ListOperationsRequest{})
			t.Must(err)
			var ids []string
			for _, o := range listed.GetOperations() {
				ids = append(ids, o.GetOperationId())
			}
			for _, id := range c.sees {
				if _, err := b.control.GetOperation(t.Context(), &sealanev1.GetOperationRequest{Id: id}); err != nil || !slices.Contains(ids, id) {
					t.Errorf("%s does not see %s: %v %v", c.who, id, ids, err)
				}
			}
			for _, id := range c.blind {
				if _, err := b.control.GetOperation(t.Context(), &sealanev1.GetOperationRequest{Id: id}); status.Code(err) != codes.NotFound || slices.Contains(ids, id) {
					t.Errorf("%s sees %s: %v %v", c.who, id, ids, err)
				}
			}
		}
	})
}
