package node

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testreceiver"
	"github.com/sealane/sealane/test/support/testscale"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

func (s *streamer) deleteNamespace(name, query string) *sealanev1.Operation {
	s.t.Helper()
	return rest(s, &sealanev1.Operation{}, "DELETE namespaces/"+name+"?reason=left"+query, "")
}

func (p *platformBench) restoredCustomer(t *testnode.T) {
	s, in := p.platform(t), inNamespace("acme")
	s.customer("acme", "")
	key := s.tenantKey("acme")
	revoked := rest(s, &sealanev1.CreateApiKeyResponse{}, "POST apiKeys", `{"name": "old", "roles": ["admin"], "reason": "r"}`, in...)
	s.revokeKey(revoked.ApiKey.Id)
	token := rest(s, &sealanev1.CreatePortalLinkResponse{}, "POST portalLinks", `{}`, in...).Token
	secret := rest(s, &sealanev1.ApplyDestinationResponse{}, "PUT destinations/hook",
		endpointBody(p.receiver.URL+"/acme", `"stream": "events"`), in...).GeneratedSecret
	s.refused("POST destinations/hook/messages", "x", "DESTINATION_NOT_FOUND",
		`in namespace "default"; to act in another namespace, set the header Sealane-Namespace`)
	s.refused("POST streams/nowhere/entries", "x", "STREAM_NOT_FOUND", `"default"; to act in another namespace`)
	s.noteOf(`"pause_namespace": {"namespace": "acme"}`)
	var ids []string
	for i := range 81 {
		ids = append(ids, s.publish("events", fmt.Sprint("event ", i), in...).EventId)
	}

	s.warns(s.deleteNamespace("acme", "&operation_id=bye").Warnings)
	s.contains("the resume", s.noteOf(`"resume_namespace": {"namespace": "acme"}`), "still deleted")
	for range p.nodes {
		p.with(t, key).refused("GET destinations", "", "CREDENTIAL_INVALID", "")
		p.with(t, token).refused("GET destinations", "", "CREDENTIAL_INVALID", "")
		s.refused("POST streams/events/entries", "x", "NAMESPACE_NOT_FOUND", "is deleted", in...)
		s.refused("POST messages", `{"destination": "hook"}`, "NAMESPACE_NOT_FOUND", "is deleted", in...)
		s.refused("DELETE destinations/hook?force=true", "", "NAMESPACE_NOT_FOUND", "is deleted", in...)
		s.refused("POST operations", `{"operation_id": "x", "reason": "r", "cancel_messages": {"destination": "hook"}}`,
			"NAMESPACE_NOT_FOUND", "is deleted", in...)
	}
	until := s.namespace("acme").DeleteAt.AsTime()
	expect(s, "the grace", time.Until(until).Round(time.Minute), 7*24*time.Hour)
	s.refused("POST namespaces", `{"name": "acme", "reason": "r", "reopen": true}`, "NAMESPACE_DELETED", until.Format(time.DateOnly))
	s.refused("POST portalLinks", `{}`, "NAMESPACE_DELETED", "", in...)
	expect(s, "an erasure", s.operateIn(in, `"erase": {"stream": "events", "entry_id": "0-81"}`).State, sealanev1.OperationState_COMPLETED)
	expect(s, "an erasure by attribute", s.operateIn(in, `"erase": {"attribute": "user=42"}`).State, sealanev1.OperationState_COMPLETED)
	ids = ids[:80]

	leader := rest(s, &sealanev1.Cluster{}, "GET cluster", "").ControlGroup.Leader
	p.nodes = slices.DeleteFunc(p.nodes, func(n *server.Node) bool { return n == p.cluster.Node(leader) })
	p.cluster.Machines[leader].Sever()
	s = p.platform(t)
	pass(time.Minute)
	expect(s, "requests during the grace", p.receiver.Count(), 0)
	expect(s, "the restore", s.noteOf(`"restore_namespace": {"namespace": "acme"}`), "")
	var arrived []string
	for _, q := range p.receiver.Await(t, 80, func(testreceiver.Request) bool { return true }) {
		t.Must(q.SignedBy(secret))
		arrived = append(arrived, q.ID)
	}
	expect(s, "the IDs", slices.Sorted(slices.Values(arrived)), slices.Sorted(slices.Values(ids)))
	for range p.nodes {
		p.with(t, key).publish("events", "back")
		p.with(t, token).text("GET destinations")
		p.with(t, revoked.Key).refused("GET destinations", "", "CREDENTIAL_INVALID", "")
	}
	s.refused("POST operations", `{"operation_id": "x", "reason": "r", "restore_namespace": {"namespace": "acme"}}`, "NAMESPACE_NOT_DELETED", "")
	s.refused("DELETE namespaces/acme?reason=left&operation_id=bye", "", "OPERATION_CONFLICT", "restored since")

	s.deleteNamespace("acme", "&operation_id=again")
	s.refused("DELETE namespaces/acme?reason=left&operation_id=again&now=true", "", "OPERATION_CONFLICT", "delete it now")
	s.awaitEnd(s.deleteNamespace("acme", "&now=true").OperationId)
	s.publish("events", "new", s.signUp("acme", p.receiver.URL+"/new", "")...)
	s.arrives(p.receiver, "/new", "new")
	p.with(t, key).refused("GET destinations", "", "CREDENTIAL_INVALID", "")
}

func TestRetentionKeepsWhatASuspendedNamespaceHasNotReceived(t *testing.T) {
	testscale.Check(t)
	t.Parallel()
	testnode.Simulate(t, func(t *testnode.T) {
		r := newReceiver(t)
		s := newStreamer(t, t.StartNode(func(cfg *server.Config) { cfg.Shards = 1 }))
		s.put("platform", `{"deletion_grace": "86400s"}`)
		in := s.signUp("acme", r.URL+"/unused", "")
		s.putIn("acme", "streams/jobs", `{"retention_max_age": "600s"}`)
		s.putIn("acme", "subscriptions/workers", `{"stream": "jobs"}`)
		s.putIn("acme", "destinations/brief", fmt.Sprintf(`{"http": {"url": %q}, "retry": {"lifetime": "60s"},
			"dead_letter": {"retention": "600s"}}`, r.URL+"/brief"))
		s.publish("jobs", "unread", in...)
		s.noteOf(`"pause_namespace": {"namespace": "acme"}`)
		s.submitTo("brief", "expires", in...)
		s.deleteNamespace("acme", "")
		pass(20 * time.Minute)
		s.contains("the restore", s.noteOf(`"restore_namespace": {"namespace": "acme"}`), "still paused by")
		s.noteOf(`"resume_namespace": {"namespace": "acme"}`)
		pass(70 * time.Minute)
		expect(s, "recovered", s.operateIn(in, `"recover": {"all_destinations": true}`).Progress.Applied, 1)
		s.arrives(r, "/brief", "expires")
		length := func() uint64 { return rest(s, &sealanev1.Stream{}, "GET streams/jobs", "", in...).GetLength() }
		expect(s, "unread entries", length(), 1)
		if testscale.Full() { // a simulated day takes most of a minute
			pass(24 * time.Hour)
			expect(s, "unread entries a day after the restore", length(), 0)
		}
	})
}

func TestGraceEndsOnTimeWhateverTheClock(t *testing.T) {
	t.Parallel()
	testnode.Simulate(t, func(t *testnode.T) {
		m := t.NewMachine("n1", testnode.Persistent, func(cfg *server.Config) { cfg.Shards = 1 })
		s := newStreamer(t, m.Start())
		s.contains("a short grace", s.put("platform", `{"deletion_grace": "1800s"}`), "only 30m")
		s.refused("PUT platform", `{"deletion_grace": "-1s"}`, "INVALID_REQUEST", "deletion_grace")
		const many = 40 // more than one tick ends
		for i := range many {
			s.customer(fmt.Sprint("c", i), "")
			s.deleteNamespace(fmt.Sprint("c", i), "")
		}
		suspended := func() (n int) {
			for _, one := range rest(s, &sealanev1.ListNamespacesResponse{}, "GET namespaces", "").Namespaces {
				if one.Suspended != nil {
					n++
				}
			}
			return n
		}
		s.contains("dropping the grace", s.put("platform", `{"deletion_grace": "0s"}`), "deletion_grace is shortened from 30m")
		s.deleteNamespace("c0", "")
		m.Stop()
		pass(2 * time.Hour)
		m.Clock.Step(30*24*time.Hour, 0)
		s = newStreamer(t, m.Start())
		pass(29 * time.Minute)
		expect(s, "suspended after 29 minutes of running", suspended(), many)
		pass(2 * time.Minute)
		expect(s, "left after 31", len(rest(s, &sealanev1.ListNamespacesResponse{}, "GET namespaces", "").Namespaces), 1)
		s.refused("POST operations", `{"operation_id": "x", "reason": "r", "restore_namespace": {"namespace": "c0"}}`, "NAMESPACE_NOT_FOUND", "backup")

		// Without a grace, a deletion says what it takes, and the name is free at once.
		in := s.signUp("c0", "http://127.0.0.1:1/", "")
		s.noteOf(`"pause_namespace": {"namespace": "c0"}`)
		for range 20 {
			s.publish("events", "waits", in...)
		}
		deleted := s.deleteNamespace("c0", "")
		s.warns(deleted.Warnings, "removes 20 waiting and 0 failed messages for good")
		s.awaitEnd(deleted.OperationId)
		s.customer("c0", "")
	})
}

func TestDeletionHasAGraceUnlessNothingIsLost(t *testing.T) {
	t.Parallel()
	testnode.Simulate(t, func(t *testnode.T) {
		s := newStreamer(t, t.StartNode())
		hook := fmt.Sprintf(`{"http": {"url": "http://%s"}}`, t.FreeAddress())
		const week = 7 * 24 * time.Hour
		for name, c := range map[string]struct {
			fill  func(name string)
			grace time.Duration
		}{
			"empty": {func(string) {}, 0},
			"group": {func(name string) { s.putIn(name, "subscriptions/workers", `{"stream": "events"}`) }, week},
			"entry": {func(name string) { s.publish("events", "x", inNamespace(name)...) }, week},
			"dead-letter": {func(name string) {
				in := inNamespace(name)
				rest(s, &sealanev1.ApplyDestinationResponse{}, "PUT destinations/hook", hook, in...)
				s.submitTo("hook", "x", in...)
				s.operateIn(in, `"close_lane": {"destination": "hook", "delete_destination": true}`)
			}, week},
		} {
			s.customer(name, "")
			c.fill(name)
			deleted := s.deleted(s.deleteNamespace(name, ""))
			expect(s, "the grace of "+name, deleted.GetDeleteNamespace().GetGrace().AsDuration(), c.grace)
		}
		s.customer("empty", "")
		s.refused("POST namespaces", `{"name": "entry", "reason": "r"}`, "NAMESPACE_DELETED", "deleting it with `now` frees it")
		s.contains("a written grace", s.put("platform", `{"deletion_grace": "86400s"}`), "shortened from 168h to 24h")
		expect(s, "its value", s.deleteNamespace("empty", "").GetDeleteNamespace().GetGrace().AsDuration(), 24*time.Hour)
	})
}
