package node

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/test/support/testapi"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testreceiver"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

func (s *streamer) wantSwept(op *sealanev1.Operation, applied, destinations uint64) {
	s.t.Helper()
	s.equal("state, applied and destinations of "+op.String(), []any{op.State, op.Progress.Applied, op.Progress.Destinations},
		[]any{"COMPLETED", applied, destinations})
}

func TestOneEventIsWithdrawnFromAllCustomers(t *testing.T) {
	t.Parallel()
	testnode.Simulate(t, func(t *testnode.T) {
		const customers = 70 // their definitions fill more than a page
		r := newReceiver(t)
		c := &trio{t.NewCluster(3, testnode.Persistent, func(cfg *server.Config) { cfg.Shards = 3 }).Crashable(), t}
		c.StartAll()
		s := c.through()
		s.put("platform", `{"deletion_grace": "86400s"}`)
		s.noteOf(`"pause_cluster": {}`)
		publish := func(kind string, as []string) { s.publish("events", kind, append(as, "Sealane-Event-Type", kind)...) }
		for i := range customers {
			as := s.signUp(fmt.Sprint("c", i), r.URL+"/hook", "")
			if i == 0 { // its lane takes one event, and the stream holds the others
				rest(s, &sealanev1.UpdateDestinationResponse{}, "PATCH destinations/hook", `{"lane": {"max_pending": 1}}`, as...)
			}
			publish("good", as)
			publish("bad", as)
		}
		s.signUp("quiet", r.URL+"/hook", "")
		s.deleteNamespace("c1", "")
		const cancel = `"cancel_messages": {"all_namespaces": true, "event_type": "bad", "include_held": true%s}`
		shown := s.operateIn(nil, cancel, `, "dry_run": true`)
		s.wantSwept(shown, customers, customers)
		publish("bad", inNamespace("c2"))
		publish("bad", inNamespace("quiet"))

		// The leader fails between two parts.
		confirm := fmt.Sprintf(`"confirms": %q, `+cancel, shown.OperationId, "")
		leader := rest(s, &sealanev1.Cluster{}, "GET cluster", "").ControlGroup.Leader
		go func() { // its response is lost
			_, _ = sealanev1.NewControlServiceClient(c.conn(leader)).CreateOperation(t.Context(), testapi.Request("w", "%s", confirm))
		}()
		s.until("the first parts", func() bool {
			return len(rest(s, &sealanev1.ListOperationsResponse{}, "GET operations?kind=cancel_messages", "", inNamespace("c3")...).Operations) > 2
		})
		c.Machines[leader].Kill()
		c.Start(leader)
		s = c.through()
		s.wantSwept(s.awaitEnd("w"), customers, customers)
		expect(s, "confirmed twice", s.operateIn(nil, "%s", confirm).Progress.Applied, 0)

		s.noteOf(`"restore_namespace": {"namespace": "c1"}`)
		s.noteOf(`"resume_cluster": {}`)
		pass(time.Minute)
		counts := map[string]int{}
		for _, body := range r.bodies("/hook") {
			counts[body]++
		}
		expect(s, "what arrived", counts, map[string]int{"good": customers, "bad": 2})
	})
}

func TestAllCustomersAreRecovered(t *testing.T) {
	t.Parallel()
	testnode.Simulate(t, func(t *testnode.T) {
		r := newReceiver(t)
		r.SetScript(testreceiver.Always(http.StatusUnprocessableEntity))
		s := newStreamer(t, t.StartNode())
		for i := range 3 {
			as := s.signUp(fmt.Sprint("c", i), r.URL, "")
			for range 10 {
				s.publish("events", "x", as...)
			}
		}
		pass(time.Minute)
		r.SetScript(testreceiver.Always(http.StatusOK))
		s.wantSwept(s.operateIn(nil, `"recover": {"all_namespaces": true, "dry_run": true}`), 30, 3)
		s.wantSwept(s.operateIn(inNamespace("c0"), `"recover": {"all_destinations": true}`), 10, 1)

		rest(s, &sealanev1.Operation{}, "POST operations",
			`{"operation_id": "slow", "reason": "r", "recover": {"all_namespaces": true, "rate_per_second": 1}}`)
		s.operate(`"cancel_operation": {"operation_id": "slow"}`)
		pass(time.Minute)
		left := uint64(60 - r.Count())
		if left < 10 {
			t.Fatalf("the cancelled operation has left only %d of 20 messages", left)
		}
		s.wantSwept(s.operateIn(nil, `"recover": {"all_namespaces": true}`), left, 2)
		pass(time.Minute)
		expect(s, "requests", r.Count(), 60)
		s.refused("POST operations", `{"operation_id": "x", "reason": "r", "recover": {"all_namespaces": true, "destination": "hook"}}`,
			"INVALID_REQUEST", "exclude a destination")
	})
}

func (p *platformBench) sweepRoles(t *testnode.T) {
	s := p.platform(t)
	in := s.signUp("acme", p.receiver.URL, "")
	tenant := p.with(t, s.tenantKey("acme"))
	const all = `{"operation_id": "x", "reason": "r", "cancel_messages": {"all_namespaces": true}}`
	tenant.refused("POST operations", all, "ROLE_REQUIRED", "platform")
	s.refused("POST operations", all, "INVALID_REQUEST", `acts in "acme"`, in...)
	link := p.with(t, rest(s, &sealanev1.CreatePortalLinkResponse{}, "POST portalLinks", `{}`, in...).Token)
	link.refused("POST operations", `{"operation_id": "x", "recover": {"all_destinations": true, "destination": "hook"}}`, "NOT_FOR_PORTAL", "")
	everywhere := s.operateIn(nil, `"cancel_messages": {"all_namespaces": true}`)
	tenant.refused("GET operations/"+everywhere.OperationId, "", "OPERATION_NOT_FOUND", "")
	tenant.wantSwept(tenant.operateIn(nil, `"cancel_messages": {"all_destinations": true}`), 0, 0)
}

func TestWithdrawalSaysWhatItLeaves(t *testing.T) {
	t.Parallel()
	testnode.Simulate(t, func(t *testnode.T) {
		r := newReceiver(t)
		r.SetScript(testreceiver.Always(http.StatusGatewayTimeout))
		s := newStreamer(t, t.StartNode())
		for _, name := range []string{"a", "b"} {
			s.publish("events", "x", s.signUp(name, r.URL, "")...)
		}
		pass(time.Second)
		s.noteOf(`"pause_cluster": {}`)
		as := s.signUp("c", r.URL, "")
		for range 10 {
			s.publish("events", "x", as...)
		}
		pass(time.Second)
		rest(s, &sealanev1.Operation{}, "POST operations",
			`{"operation_id": "slow", "reason": "r", "cancel_messages": {"all_namespaces": true, "rate_per_second": 1}}`)
		resumed := rest(s, &sealanev1.Operation{}, "POST operations",
			`{"operation_id": "early", "reason": "r", "resume_cluster": {"force": true}}`)
		s.warns(resumed.Warnings, "operation slow is still cancelling")
		s.contains("what is left", s.awaitEnd("slow").GetError().GetMessage(),
			"of the destinations: a/hook: 1 still in flight or uncertain; b/hook: 1 still in flight or uncertain")
		rest(s, &sealanev1.Operation{}, "POST operations",
			`{"operation_id": "other", "reason": "r", "cancel_messages": {"all_namespaces": true, "event_type": "other"}}`)
		s.equal("the withdrawal of another type", s.awaitEnd("other").GetState(), "COMPLETED")
	})
}

func TestResumeWaitsForACancellation(t *testing.T) {
	t.Parallel()
	const cluster, acme = `"%s_cluster": {}`, `"%s_namespace": {"namespace": "acme"}`
	for name, c := range map[string]struct {
		pause, scope string
		as           []string
	}{
		"the cluster, one namespace":   {cluster, `"all_destinations": true`, inNamespace("acme")},
		"the cluster, one destination": {cluster, `"destination": "hook"`, inNamespace("acme")},
		"a namespace, all namespaces":  {acme, `"all_namespaces": true`, nil},
	} {
		t.Run(name, func(t *testing.T) {
			testnode.Simulate(t, func(t *testnode.T) {
				r := newReceiver(t)
				s := newStreamer(t, t.StartNode())
				in := s.signUp("acme", r.URL, "")
				s.customer("other", "")
				s.noteOf(c.pause, "pause")
				for range 10 {
					s.publish("events", "bad", in...)
				}
				pass(time.Second)
				rest(s, &sealanev1.Operation{}, "POST operations",
					`{"operation_id": "slow", "reason": "r", "cancel_messages": {"rate_per_second": 1, `+c.scope+`}}`, c.as...)
				resume := fmt.Sprintf(`{"operation_id": "go", "reason": "r", `+c.pause+`}`, "resume")
				s.refused("POST operations", resume, "CANCELLATION_RUNNING", "operation slow")
				s.noteOf(`"resume_namespace": {"namespace": "other"}`)
				pass(time.Minute)
				s.complete("POST operations", resume)
				pass(time.Minute)
				expect(s, "requests", r.Count(), 0)
			})
		})
	}
}

func TestWithdrawalReachesConsumerGroups(t *testing.T) {
	t.Parallel()
	testnode.Simulate(t, func(t *testnode.T) {
		s := newStreamer(t, t.StartNode())
		s.put("streams/events", `{"partitions": 2}`)
		s.put("subscriptions/unread", `{"stream": "events"}`)
		s.complete("DELETE subscriptions/unread?force=true", "") // so the name is in its second use
		for _, name := range []string{"unread", "retrying"} {
			s.put("subscriptions/"+name, `{"stream": "events"}`)
		}
		s.put("subscriptions/unaffected", `{"stream": "events", "event_types": ["good"]}`)
		for _, kind := range []string{"bad", "good"} {
			s.publish("events", kind, "Sealane-Event-Type", kind, "Idempotency-Key", kind)
		}
		s.settle("retrying:nack", "", s.take("retrying", 2)...)
		s.noteOf(`"pause_cluster": {}`)

		const cancel = `"cancel_messages": {"all_namespaces": true, %s}`
		for _, fields := range []string{`"event_type": "bad"`, `"include_held": true`} {
			op := s.operateIn(nil, cancel, fields)
			expect(s, "cancelled with "+fields, op.Progress.Applied, 0)
			s.contains("what is left", op.GetError().GetMessage(), "default/retrying: a consumer group")
			s.contains("what is left", op.GetError().GetMessage(), "default/unread: a consumer group")
			expect(s, "a group without a bad event is named", strings.Contains(op.GetError().GetMessage(), "unaffected"),
				!strings.Contains(fields, "bad"))
		}
		s.wantSwept(s.operateIn(nil, `"recover": {"all_namespaces": true}`), 0, 0)

		const withdraw = `"event_type": "bad", "include_held": true`
		shown := s.operateIn(nil, cancel, withdraw+`, "dry_run": true`)
		s.wantSwept(shown, 2, 2)
		s.wantSwept(s.operateIn(nil, `"confirms": %q, `+cancel, shown.OperationId, withdraw), 2, 2)
		s.noteOf(`"resume_cluster": {}`)
		pass(time.Minute)
		for _, name := range []string{"unread", "retrying", "unaffected"} {
			taken := s.take(name, 1)
			s.contains("the event of "+name, taken[0].String(), "good")
			s.empty(name)
		}
		s.fatesAre("bad", "retrying:WITHDRAWN unaffected:FILTERED_OUT unread:WITHDRAWN")
	})
}

func TestSlowDestinationHoldsNoOtherBack(t *testing.T) {
	t.Parallel()
	testnode.Simulate(t, func(t *testnode.T) {
		const customers = 70 // their definitions fill more than a page
		r := newReceiver(t)
		s := newStreamer(t, t.StartNode())
		s.noteOf(`"pause_cluster": {}`)
		first := s.signUp("a", r.URL, "")
		for range 100 {
			s.publish("events", "bad", first...)
		}
		var last []string
		for i := range customers {
			last = s.signUp(fmt.Sprint("c", i), r.URL, "")
			s.publish("events", "bad", last...)
		}
		pass(time.Second)
		rest(s, &sealanev1.Operation{}, "POST operations",
			`{"operation_id": "all", "reason": "r", "cancel_messages": {"all_namespaces": true, "rate_per_second": 1}}`)
		pass(40 * time.Second)
		cancelled := rest(s, &sealanev1.ListMessagesResponse{}, "GET messages?state=CANCELLED", "", last...)
		expect(s, "cancelled at the last customer", len(cancelled.Messages), 1)
		s.contains("the note", rest(s, &sealanev1.Operation{}, "GET operations/all", "").Targets[0].Note, "waits for a/hook")
		pass(time.Minute)
		s.wantSwept(s.awaitEnd("all"), 100+customers, 1+customers)
	})
}
