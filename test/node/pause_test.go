package node

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc/metadata"

	"github.com/sealane/sealane/internal/base/access"
	"github.com/sealane/sealane/internal/bug"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/test/support/testapi"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testreceiver"
	"github.com/sealane/sealane/test/support/testscale"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// operateIn runs an operation to its end, in whichever state.
func (s *streamer) operateIn(as []string, parameters string, args ...any) *sealanev1.Operation {
	s.t.Helper()
	body := fmt.Sprintf(`{"operation_id": "op-%d", "reason": "a test", %s}`, operationNumber.Add(1), fmt.Sprintf(parameters, args...))
	op := rest(s, &sealanev1.Operation{}, "POST operations", body, as...)
	s.until("the end of "+body, func() bool {
		op = rest(s, &sealanev1.Operation{}, "GET operations/"+op.OperationId, "", as...)
		return op.CompletedAt != nil
	})
	return op
}

var operationNumber atomic.Int64

// noteOf completes an operation on the cluster, and returns the note of its target.
func (s *streamer) noteOf(parameters string, args ...any) string {
	s.t.Helper()
	op := s.operateIn(nil, parameters, args...)
	expect(s, parameters, op.State, sealanev1.OperationState_COMPLETED)
	return op.Targets[0].Note
}

func (s *streamer) findings() []string {
	return testapi.Findings(rest(s, &sealanev1.Cluster{}, "GET cluster", ""))
}

func TestClusterPause(t *testing.T) {
	t.Parallel()
	testnode.Simulate(t, func(t *testnode.T) {
		r := newReceiver(t)
		c := &trio{t.NewCluster(3, testnode.Persistent, func(cfg *server.Config) { cfg.Shards = 2 }).Crashable(), t}
		c.StartAll()
		s := c.through()
		acme, own := s.signUp("acme", r.URL+"/acme", ""), s.signUp("own", r.URL+"/own", "")
		s.operateIn(own, `"pause_lane": {"destination": "hook"}`)
		s.put("streams/jobs", `{}`)
		s.put("subscriptions/workers", `{"stream": "jobs"}`)
		s.put("subscriptions/reader", `{"stream": "jobs", "type": "event_store"}`)
		s.put("destinations/archive", fmt.Sprintf(`{"http": {"url": %q}}`, r.URL+"/archive"))
		s.put("destinations/brief", fmt.Sprintf(`{"http": {"url": %q}, "retry": {"lifetime": "5s"},
			"dead_letter": {"export": {"destination": "archive", "include_expired": true}}}`, r.URL+"/brief"))

		s.refused("POST operations", `{"operation_id": "r", "reason": "r", "resume_cluster": {}}`, "CLUSTER_NOT_PAUSED", "")
		expect(s, "the first pause", s.noteOf(`"pause_cluster": {}`), "")
		s.contains("the second pause", s.noteOf(`"pause_cluster": {}`), "paused already")
		event := s.publish("events", "waits", acme...)
		s.publish("events", "stays", own...)
		s.publish("jobs", "job")
		expiring := s.submitTo("brief", "expires")
		s.beginGrowth(6)
		s.awaitEnd("grow")
		var late [][]string
		for i := range 4 {
			late = append(late, s.signUp(fmt.Sprint("late", i), r.URL+"/late", ""))
			if s.shardAt(s.publish("events", "late", late[i]...).Position) < 2 && i == 0 {
				t.Fatal("a new customer is not in a new shard")
			}
		}
		for _, id := range c.IDs() {
			c.Machines[id].Kill()
			c.Start(id)
		}
		s = c.through()
		pass(time.Minute)
		s.empty("workers")
		s.empty("reader")
		expect(s, "requests in the pause", r.Count(), 0)
		expect(s, "a message expires", s.message(expiring.MessageId).State, sealanev1.GenerationState_EXPIRED)
		const why = "operator has paused the whole cluster"
		s.contains("the trace", rest(s, &sealanev1.TraceEventResponse{}, "GET eventTraces?id_or_key="+event.EventId, "", acme...).String(), why)
		s.contains("the lane", rest(s, &sealanev1.ListLanesResponse{}, "GET lanes", "", acme...).String(), why)
		s.contains("the group", s.subscription("workers").String(), why)
		status := rest(s, &sealanev1.Cluster{}, "GET cluster", "")
		s.equal("the status", []any{status.Health, status.Paused, status.PausedByOperator}, "[PAUSED false true]")
		s.contains("the finding", findingOf(status, "paused_by_operator").GetCause(), "(a test)")

		s.noteOf(`"pause_namespace": {"namespace": "late0"}`)
		s.noteOf(`"resume_cluster": {}`)
		s.arrives(r, "/acme", "waits")
		s.arrives(r, "/late", "late", "late", "late")
		s.until("the export", func() bool { return len(r.bodies("/archive")) == 1 })
		s.take("workers", 1)
		pass(time.Minute)
		s.arrives(r, "/own")
		s.arrives(r, "/late", "late", "late", "late")
		expect(s, "the finding", slices.Contains(s.findings(), "namespaces_paused"), true)

		// The name's next owner does not inherit the pause.
		s.noteOf(`"delete_namespace": {"namespace": "late0", "now": true}`)
		s.publish("events", "again", s.signUp("late0", r.URL+"/again", "")...)
		s.arrives(r, "/again", "again")
		expect(s, "the finding", slices.Contains(s.findings(), "namespaces_paused"), false)
	})
}

// startWithoutAShard starts five nodes, and stops two so that a shard has no leader.
func startWithoutAShard(t *testnode.T) (c *trio, s *streamer, down []string) {
	c = startCluster(t, 5, func(cfg *server.Config) { cfg.Shards = 5 })
	status := rest(c.through(), &sealanev1.Cluster{}, "GET cluster", "")
	control := testapi.Voters(status.ControlGroup)
	// Stop two voters of one shard, of which at most one votes in the control group.
	for _, sh := range status.Shards {
		voters := testapi.Voters(sh)
		if i := slices.IndexFunc(voters, func(id string) bool { return len(control) > 3 || !slices.Contains(control, id) }); i >= 0 {
			down = []string{voters[i], voters[(i+1)%3]}
		}
	}
	for _, id := range down {
		c.Stop(id)
	}
	s = c.through(slices.DeleteFunc(c.IDs(), func(id string) bool { return slices.Contains(down, id) })...)
	return c, s, down
}

func TestPauseWaitsForEveryShard(t *testing.T) {
	t.Parallel()
	testnode.Simulate(t, func(t *testnode.T) {
		c, s, down := startWithoutAShard(t)
		rest(s, &sealanev1.Operation{}, "POST operations", `{"operation_id": "stop", "reason": "r", "pause_cluster": {}}`)
		pass(30 * time.Second)
		op := rest(s, &sealanev1.Operation{}, "GET operations/stop", "")
		expect(s, "with a shard down", op.State, sealanev1.OperationState_APPLYING)
		s.contains("its note", op.Targets[0].Note, "has not taken the last change of a pause")
		expect(s, "the finding", slices.Contains(s.findings(), "pause_pending"), true)
		s.refused("POST operations", `{"operation_id": "c", "reason": "r", "cancel_operation": {"operation_id": "stop"}}`,
			"INVALID_REQUEST", "cannot be cancelled")
		c.Start(down...)
		expect(s, "with the shard back", s.awaitEnd("stop").State, sealanev1.OperationState_COMPLETED)
	})
}

func TestNamespacePauseNeedsOnlyItsOwnShards(t *testing.T) {
	t.Parallel()
	testnode.Simulate(t, func(t *testnode.T) {
		c := startFaulty(t, 1, bug.ApplyError)
		s := c.through()
		c.strike()
		in := s.signUp("acme", c.recv.URL+"/acme", "")
		stuck := rest(s, &sealanev1.Operation{}, "POST operations",
			`{"operation_id": "stuck", "reason": "r", "pause_namespace": {"namespace": "default"}}`)
		expect(s, "the pause of a namespace in the failed shard", stuck.State, sealanev1.OperationState_APPLYING)

		s.noteOf(`"pause_namespace": {"namespace": "acme"}`)
		s.publish("events", "waits", in...)
		s.deleted(s.deleteNamespace("acme", ""))
		s.noteOf(`"resume_namespace": {"namespace": "acme"}`)
		pass(time.Minute)
		expect(s, "requests in the pause", len(c.recv.bodies("/acme")), 0)
		s.noteOf(`"restore_namespace": {"namespace": "acme"}`)
		s.arrives(c.recv, "/acme", "waits")
		expect(s, "the other pause", rest(s, &sealanev1.Operation{}, "GET operations/stuck", "").State, stuck.State)
	})
}

func TestFurtherShardGetsThePauseFirst(t *testing.T) {
	t.Parallel()
	testnode.Simulate(t, func(t *testnode.T) {
		r := newReceiver(t)
		c, s, down := startWithoutAShard(t)
		rest(s, &sealanev1.CreateNamespaceResponse{}, "POST namespaces", `{"name": "acme", "reason": "r"}`)
		s.noteOf(`"pause_namespace": {"namespace": "acme"}`)

		// The calls wait for the shard, and go on the moment it has a leader.
		ctx := metadata.AppendToOutgoingContext(t.Context(), access.NamespaceMetadata, "acme")
		conn := s.node().conn
		var calls sync.WaitGroup
		calls.Go(func() {
			wide := &sealanev1.Destination{
				Name:    "wide",
				Adapter: &sealanev1.Destination_Http{Http: &sealanev1.HttpTarget{Url: r.URL}},
				Lane:    &sealanev1.LaneLimits{Spread: 5},
			}
			_, _ = sealanev1.NewDestinationServiceClient(conn).ApplyDestination(ctx, &sealanev1.ApplyDestinationRequest{Destination: wide})
		})
		for i := range 20 {
			calls.Go(func() {
				m := &sealanev1.SubmitRequest{Destination: "wide", OrderingKey: fmt.Sprint(i), IdempotencyKey: "once"}
				for ctx.Err() == nil {
					if _, err := sealanev1.NewDeliveryServiceClient(conn).Submit(ctx, m); err == nil {
						return
					}
					t.Pause(10 * time.Millisecond)
				}
			})
		}
		pass(time.Second)
		c.Start(down...)
		calls.Wait()
		pass(time.Minute)
		expect(s, "requests in the pause", r.Count(), 0)
		s.noteOf(`"resume_namespace": {"namespace": "acme"}`)
		s.until("the requests", func() bool { return r.Count() == 20 })
	})
}

func TestPauseSurvivesARestore(t *testing.T) {
	testscale.Check(t)
	t.Parallel()
	testnode.Simulate(t, func(t *testnode.T) {
		r := newReceiver(t)
		s := newStreamer(t, t.StartNode(testnode.Persistent, func(cfg *server.Config) { cfg.Shards = 1 }))
		acme := s.signUp("acme", r.URL+"/acme", "")
		s.signUp("gone", r.URL+"/gone", "")
		s.put("platform", `{"deletion_grace": "3600s"}`)
		s.noteOf(`"delete_namespace": {"namespace": "gone"}`)
		s.noteOf(`"pause_cluster": {}`)
		s.publish("events", "waits", acme...)
		pass(50 * time.Minute)

		s = s.backUpAndRestore()
		pass(20 * time.Minute)
		note := s.noteOf(`"resume_cluster": {}`)
		s.contains("the first resume", note, "the cluster is still paused by")
		s.contains("the first resume", note, "starts again (1): gone")
		expect(s, "the grace that is left", time.Until(s.namespace("gone").DeleteAt.AsTime()).Round(time.Minute), time.Hour)
		pass(59 * time.Minute)
		expect(s, "requests in the pause", r.Count(), 0)
		expect(s, "still suspended", s.namespace("gone").Suspended != nil, true)
		expect(s, "the second resume", s.noteOf(`"resume_cluster": {}`), "")
		s.arrives(r, "/acme", "waits")
		pass(2 * time.Minute)
		s.refused("GET namespaces/gone", "", "NAMESPACE_NOT_FOUND", "")
	})
}

// The endpoint has failed for 50 of its 60 minutes when the pause begins.
func TestPauseDoesNotCountTowardsDisabling(t *testing.T) {
	testscale.Check(t)
	t.Parallel()
	testnode.Simulate(t, func(t *testnode.T) {
		r := newReceiver(t)
		r.SetScript(testreceiver.Always(http.StatusUnauthorized))
		s := newStreamer(t, t.StartNode(func(cfg *server.Config) { cfg.Shards = 1 }))
		s.put("destinations/hook", fmt.Sprintf(`{"http": {"url": %q}, "circuit": {"disable_after": "3600s", "max_open_for": "60s"},
			"retry": {"schedule": ["30s"], "max_attempts": 1000}}`, r.URL))
		s.submitTo("hook", "x")
		pass(50 * time.Minute)
		s.noteOf(`"pause_cluster": {}`)
		pass(time.Hour)
		s.noteOf(`"resume_cluster": {}`)
		pass(8 * time.Minute)
		expect(s, "disabled after 58 minutes of failures", s.firstLane("hook").Disabled != nil, false)
		pass(5 * time.Minute)
		expect(s, "disabled after 63", s.firstLane("hook").Disabled != nil, true)
	})
}

func (p *platformBench) customersCannotLiftAPause(t *testnode.T) {
	s := p.platform(t)
	in := s.signUp("acme", p.receiver.URL+"/acme", "")
	tenant := p.with(t, s.tenantKey("acme"))
	link := p.with(t, rest(s, &sealanev1.CreatePortalLinkResponse{}, "POST portalLinks", `{}`, in...).Token)
	s.noteOf(`"pause_namespace": {"namespace": "acme"}`)
	s.refused("POST operations", `{"operation_id": "x", "reason": "r", "pause_namespace": {"namespace": "acne"}}`, "NAMESPACE_NOT_FOUND", "")
	tenant.publish("events", "waits")
	tenant.submitTo("hook", "waits")
	const resume = `{"operation_id": "x", "reason": "r", "resume_namespace": {"namespace": "acme"}}`
	tenant.refused("POST operations", resume, "ROLE_REQUIRED", "")
	link.refused("POST operations", `{"operation_id": "x", "reason": "r", "resume_lane": {"destination": "hook"}}`, "ON_HOLD", "on hold")
	tenant.operateIn(nil, `"resume_lane": {"destination": "hook"}`)
	tenant.operateIn(nil, `"recover": {"all_destinations": true}`)
	pass(time.Minute)
	expect(s, "requests in the pause", p.receiver.Count(), 0)
	lane := rest(link, &sealanev1.ListLanesResponse{}, "GET lanes?destination=hook", "").Lanes[0]
	expect(s, "who has paused it, in the portal", lane.GateActor, "operator")
	if text := tenant.namespace("acme").String() + tenant.text("GET lanes"); strings.Contains(text, "a test") {
		t.Errorf("the customer reads the operator's reason: %s", text)
	}
	s.noteOf(`"resume_namespace": {"namespace": "acme"}`)
	s.arrives(p.receiver, "/acme", "waits", "waits")
}
