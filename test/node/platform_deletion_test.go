package node

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"sync"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/shard/check"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testreceiver"
	"github.com/sealane/sealane/test/support/testwait"
)

// deleted waits until a deletion is done.
func (s *streamer) deleted(op *sealanev1.Operation) *sealanev1.Operation {
	s.t.Helper()
	op = s.awaitEnd(op.OperationId)
	s.equal("the deletion", op.State, sealanev1.OperationState_COMPLETED)
	return op
}

// wantNoTrace waits until no record of any shard on any node has a namespace's name, apart from its kept usage, and
// the shards pass their recount.
func (p *platformBench) wantNoTrace(t *testnode.T, text string) {
	t.Helper()
	const usageKey = 0x51 // record.KeyUsage
	for _, n := range p.nodes {
		for _, sh := range partsOf(n).Groups.Shards() {
			testwait.Until(t, fmt.Sprintf("shard %d has nothing of %s", sh.Number, text), func() (clean bool) {
				state, done := sh.Replica.Load().Snapshot()
				defer done()
				clean = true
				err := state.Scan([]byte{0}, []byte{0xff}, false, func(k, v []byte) (bool, error) {
					isUsage := k[0] == usageKey && bytes.Contains(k, []byte(text+"/"))
					clean = isUsage || !bytes.Contains(k, []byte(text)) && !bytes.Contains(v, []byte(text))
					return clean, nil
				})
				if problems, errCheck := check.Check(state); err != nil || errCheck != nil || len(problems) > 0 {
					t.Fatalf("shard %d: %q %v %v", sh.Number, problems, err, errCheck)
				}
				return clean
			})
		}
	}
}

// busyCustomer gives a namespace one of everything that a deletion has to end, and returns the ID of a dead letter.
func (p *platformBench) busyCustomer(s *streamer, name string) (deadLetter string) {
	in, to := inNamespace(name), func(path string) string { return `"http": {"url": "` + p.receiver.URL + path + `"}` }
	s.putIn(name, "streams/wide", `{"partitions": 3}`)
	s.putIn(name, "destinations/archive", `{`+to("/drop")+`}`)
	s.putIn(name, "destinations/refusing", `{`+to("/refuse")+`, "lane": {"spread": 3}, "dead_letter": {"export": {"destination": "archive"}}}`)
	s.putIn(name, "destinations/endpoint", `{`+to("/"+name)+`, "subscribe": {"stream": "events"}}`)
	s.putIn(name, "destinations/paused", `{`+to("/never")+`, "dead_letter": {"export": {"destination": "refusing"}}}`)
	s.putIn(name, "destinations/old", `{`+to("/")+`}`)
	rest(s, &sealanev1.DeleteDestinationResponse{}, "DELETE destinations/old", "", in...)
	rest(s, &sealanev1.Operation{}, "POST operations", `{"operation_id": "pause", "reason": "r", "pause_lane": {"destination": "paused"}}`, in...)
	s.putIn(name, "subscriptions/push", `{"stream": "wide", "type": "push", "destination": "paused"}`)
	s.putIn(name, "subscriptions/group", `{"stream": "wide", "type": "stream", "dead_letter": {"export": {"stream": "events"}}}`)
	for i := range 6 {
		s.publish("wide", "payload of "+name, append(in, "Sealane-Ordering-Key", fmt.Sprint(i%4))...)
		deadLetter = rest(s, &sealanev1.SubmitResponse{}, "POST destinations/refusing/messages", "payload of "+name,
			append(in, "Idempotency-Key", fmt.Sprint("key-", i))...).MessageId
	}
	rest(s, &sealanev1.ReadResponse{}, "POST subscriptions/group:read", `{"consumer": "c", "count": 2, "timeout_ms": 10000}`, in...)
	s.until("dead letters", func() bool {
		return len(rest(s, &sealanev1.ListDeadLettersResponse{}, "GET deadLetters", "", in...).DeadLetters) == 6
	})
	rest(s, &sealanev1.Operation{}, "POST operations",
		`{"operation_id": "slow", "reason": "r", "replay": {"filter": {}, "rate_per_second": 1}}`, in...)
	return deadLetter
}

func (p *platformBench) deletion(t *testnode.T) {
	const name = "Leaving_Co"
	s, in := p.platform(t), inNamespace(name)
	first := s.customer(name, `, "labels": {"state": "leaving"}`)
	key := s.tenantKey(name)
	deadLetter := p.busyCustomer(s, name)

	publishing, refusal := p.dial(t, p.key).In(name), make(chan error, 1)
	go func() { // a publisher that goes on until it is refused
		for {
			if _, err := publishing.Publish(t.Context(), client.Entry{Stream: "events", Payload: []byte("payload of " + name)}); err != nil {
				refusal <- err
				return
			}
		}
	}()
	s.until("the endpoint gets events", func() bool {
		return slices.ContainsFunc(p.receiver.requests(), func(r received) bool { return r.path == "/"+name })
	})

	s.refused("DELETE namespaces/default", "", "INVALID_REQUEST", "cannot be deleted")
	s.refused("DELETE namespaces/elsewhere", "", "INVALID_REQUEST", "file of principals")
	p.with(t, key).refused("DELETE namespaces/"+name, "", "ROLE_REQUIRED", "")
	op := rest(s, &sealanev1.Operation{}, "DELETE namespaces/"+name+"?reason=contract+ended&operation_id=bye&now=true", "", in...)
	for range p.nodes {
		p.with(t, key).refused("GET streams", "", "CREDENTIAL_INVALID", "")
		s.refused("GET streams", "", "NAMESPACE_NOT_FOUND", "", in...)
	}
	if e, ok := client.AsError(<-refusal); !ok || !strings.HasSuffix(e.Reason, "_NOT_FOUND") {
		t.Errorf("the publisher was stopped by %v", e)
	}
	op = s.deleted(op)
	if !strings.HasPrefix(op.Actor, "platform#") || op.Reason != "contract ended" || op.GetDeleteNamespace().GetNamespace() != name ||
		op.Namespace != "" || op.Progress.Applied < 12 {
		t.Errorf("the operation: %v", op)
	}
	s.equal("a retry", rest(s, &sealanev1.Operation{}, "DELETE namespaces/"+name+"?reason=contract+ended&operation_id=bye&now=true", "").State, op.State)
	s.refused("DELETE namespaces/"+name, "", "NAMESPACE_NOT_FOUND", "")
	p.wantNoTrace(t, name)
	if slices.ContainsFunc(p.receiver.requests(), func(r received) bool { return r.path == "/never" }) {
		t.Error("a pending message was delivered")
	}

	again := s.customer(name, "")
	if again.CreationId == first.CreationId || len(again.Labels) > 0 {
		t.Errorf("created again as %v, after %v", again, first)
	}
	s.refused("DELETE namespaces/"+name+"?reason=contract+ended&operation_id=bye&now=true", "", "OPERATION_CONFLICT", "earlier namespace")
	use := s.namespace(name).Use
	s.equal("the use", []any{use.Destinations, use.Streams, use.Subscriptions, use.GetStoredBytes()}, []any{0, 1, 0, 0})
	s.refused("GET messages/"+deadLetter, "", "MESSAGE_NOT_FOUND", "", in...)
	s.refused("GET operations/pause", "", "OPERATION_NOT_FOUND", "", in...)
	s.equal("its keys", len(rest(s, &sealanev1.ListApiKeysResponse{}, "GET apiKeys", "", in...).ApiKeys), 0)
	s.equal("its operations", len(rest(p.with(t, s.tenantKey(name)), &sealanev1.ListOperationsResponse{}, "GET operations", "").Operations), 0)
	for _, step := range rest(s, &sealanev1.GetOverviewResponse{}, "GET overview", "", in...).Activity {
		if step.Created > 0 {
			t.Errorf("it has the activity of the deleted one: %v", step)
		}
	}
	s.putIn(name, "destinations/refusing", `{"http": {"url": "`+p.receiver.URL+`/new"}, "subscribe": {"stream": "events"}}`)
	s.equal("a key of the deleted one", rest(s, &sealanev1.SubmitResponse{}, "POST destinations/refusing/messages", "new",
		append(in, "Idempotency-Key", "key-1")...).Deduplicated, false)
	s.warns(rest(s, &sealanev1.ApplyStreamResponse{}, "PUT streams/events", `{"event_types": [{"name": "a"}]}`, in...).Warnings)
	s.equal("the first entry", s.publish("events", "new", in...).EntryId, "0-1")
	s.until("the new endpoint gets both", func() bool {
		return len(slices.DeleteFunc(p.receiver.requests(), func(r received) bool { return r.path != "/new" })) == 2
	})
}

// manyDeletions has more at once than run at once.
func (p *platformBench) manyDeletions(t *testnode.T) {
	s, c := p.platform(t), p.dial(t, p.key)
	var all sync.WaitGroup
	for i := range catalog.RunningDeletions + 8 {
		name := fmt.Sprint("one-of-many-", i)
		all.Go(func() {
			_, err := c.Access().CreateNamespace(t.Context(), &sealanev1.CreateNamespaceRequest{Name: name, Reason: "r", Streams: []string{"events"}})
			if err == nil {
				_, err = c.DeleteNamespaceNow(t.Context(), name, "")
			}
			if err != nil {
				t.Errorf("%s: %v", name, err)
			}
		})
	}
	all.Wait()
	p.wantNoTrace(t, "one-of-many-")
	s.refused("GET namespaces/one-of-many-0", "", "NAMESPACE_NOT_FOUND", "")
}

// deletionFailsOver stops the control group's leader while a deletion waits for an attempt.
func (p *platformBench) deletionFailsOver(t *testnode.T) {
	const name = "failing-over"
	slow := testreceiver.Start(t, testreceiver.Always(testreceiver.Late))
	s := p.platform(t)
	s.customer(name, "")
	s.putIn(name, "destinations/slow", `{"http": {"url": "`+slow.URL+`", "timeout": "5m"}}`)
	rest(s, &sealanev1.SubmitResponse{}, "POST destinations/slow/messages", "x", inNamespace(name)...)
	slow.Await(t, 1, testreceiver.Any)
	op := rest(s, &sealanev1.Operation{}, "DELETE namespaces/"+name+"?now=true", "")
	s.equal("while it waits", s.namespace(name).DeletionId, op.OperationId)
	s.equal("a second call", rest(s, &sealanev1.Operation{}, "DELETE namespaces/"+name, "").OperationId, op.OperationId)
	s.refused("POST namespaces", `{"name": "`+name+`", "reason": "r"}`, "NAMESPACE_DELETED", op.OperationId)
	p.with(t, "all").refused("POST operations", `{"operation_id": "c", "reason": "r", "cancel_operation": {"operation_id": "`+op.OperationId+`"}}`,
		"INVALID_REQUEST", "cannot be cancelled")

	var leader *server.Node
	testwait.Until(t, "the control group has a leader", func() bool {
		if i := slices.IndexFunc(p.nodes, func(n *server.Node) bool { return partsOf(n).Groups.Control.Ref.Leads() }); i >= 0 {
			leader = p.nodes[i]
		}
		return leader != nil
	})
	var stopping sync.WaitGroup
	stopping.Go(func() { p.cluster.Stop(partsOf(leader).Config.NodeID) })
	p.nodes = slices.DeleteFunc(p.nodes, func(n *server.Node) bool { return n == leader })
	testwait.Until(t, "it has stopped leading", func() bool { return !partsOf(leader).Groups.Control.Ref.Leads() })
	slow.SetScript(nil)
	stopping.Wait()
	p.platform(t).deleted(op)
	p.wantNoTrace(t, name)
}
