package node

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/sealane/sealane/controlops"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/service/operationapi"
	"github.com/sealane/sealane/test/support/testapi"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testwait"
)

// dead creates the given number of dead letters for a destination.
func (c *trio) dead(ctx context.Context, name string, messages int) (ids []string) {
	c.t.Helper()
	for i := range messages {
		node := fmt.Sprintf("n%d", i%3+1)
		out := c.At(node).WithContext(ctx).Submit(&sealanev1.SubmitRequest{
			Destination: name, Payload: []byte("x"), IdempotencyKey: fmt.Sprint(name, i),
		})
		ids = append(ids, out.GetMessageId())
	}
	for _, id := range ids {
		c.deadLettered(ctx, "n1", id)
	}
	return ids
}

// order creates an operation through a node, retrying while there is no leader.
func (c *trio) order(ctx context.Context, node string, req *sealanev1.CreateOperationRequest) *sealanev1.Operation {
	c.t.Helper()
	control := sealanev1.NewControlServiceClient(c.conn(node))
	var out *sealanev1.CreateOperationResponse
	testwait.NoError(c.t, "an operation through "+node, func() (err error) {
		out, err = control.CreateOperation(ctx, req)
		return err
	})
	return out.GetOperation()
}

// TestOperationOverLeaders: the same operation id sent five times through different nodes, with the leader that drives it stopped in between, has one
// effect and one receipt, and a bulk replay makes each request once. Another body under the id is a conflict.
func TestOperationOverLeaders(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		const messages = 60
		recv := newReceiver(t)
		c := startCluster(t, 3)
		ctx := testwait.Context(t, 2*patience)
		destination := func(path string) *sealanev1.ApplyDestinationRequest {
			return &sealanev1.ApplyDestinationRequest{Destination: &sealanev1.Destination{
				Name: "hook", Adapter: &sealanev1.Destination_Http{Http: &sealanev1.HttpTarget{Url: recv.URL + path}}, Lane: &sealanev1.LaneLimits{Spread: 4},
			}}
		}
		destinations := sealanev1.NewDestinationServiceClient(c.conn("n1"))
		if _, err := destinations.ApplyDestination(ctx, destination("/refuse")); err != nil {
			t.Fatal(err)
		}
		ids := c.dead(ctx, "hook", messages)
		if _, err := destinations.ApplyDestination(ctx, destination("/ok")); err != nil {
			t.Fatal(err)
		}
		replay := func(rate uint32) *sealanev1.CreateOperationRequest {
			return &sealanev1.CreateOperationRequest{OperationId: "again", Reason: "repaired", Parameters: &sealanev1.CreateOperationRequest_Replay{
				Replay: &sealanev1.Replay{Filter: &sealanev1.DeadLetterFilter{Destination: "hook"}, Version: "latest", RatePerSecond: rate},
			}}
		}
		leader := c.status(ctx, "n1").GetControlGroup().GetLeader()
		var others []string
		for id := range c.Machines {
			if id != leader {
				others = append(others, id)
			}
		}
		receipts := []*sealanev1.Operation{
			c.order(ctx, others[0], replay(20)), c.order(ctx, leader, replay(20)),
		}
		if receipts[0].GetState() != sealanev1.OperationState_APPLYING {
			t.Errorf("a replay of three seconds is %s after one", receipts[0].GetState())
		}
		c.Stop(leader)
		receipts = append(receipts, c.order(ctx, others[1], replay(20)), c.order(ctx, others[0], replay(20)))
		c.Start(leader)
		receipts = append(receipts, c.order(ctx, leader, replay(20)))
		for _, r := range receipts {
			if r.GetRegisteredPosition() != receipts[0].GetRegisteredPosition() || r.GetCanonicalSha256() != receipts[0].GetCanonicalSha256() {
				t.Errorf("another receipt: %v", r)
			}
		}
		_, err := sealanev1.NewControlServiceClient(c.conn(others[0])).CreateOperation(ctx, replay(21))
		if got := problemOf(t, err); got.reason != "OPERATION_CONFLICT" || got.field != "operation_id" {
			t.Errorf("another body: %v", got)
		}
		last := c.finished(ctx, leader, "again")
		if p := last.GetProgress(); last.GetState() != sealanev1.OperationState_COMPLETED || p.GetApplied() != messages || p.GetMatched() != messages {
			t.Errorf("%v", last)
		}
		for _, id := range ids {
			c.delivered(ctx, "n1", id)
		}
		requests := map[string]int{}
		for _, r := range recv.requests() {
			if r.path == "/ok" {
				requests[r.id]++
			}
		}
		for _, id := range ids {
			if requests[id] != 1 {
				t.Errorf("%s was sent %d times", id, requests[id])
			}
		}
		if len(requests) != messages {
			t.Errorf("%d different requests for %d messages", len(requests), messages)
		}
	})
}

// A response that reports an operation as done includes the complete results of all its shards, whichever node gives it
// and however far its replicas are behind.
func TestEveryNodeKnowsTheEnd(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		const messages = 24
		recv := newReceiver(t)
		c := startCluster(t, 5) // some without a replica of a shard
		ctx := testwait.Context(t, 2*patience)
		if _, err := sealanev1.NewDestinationServiceClient(c.conn("n1")).ApplyDestination(ctx, &sealanev1.ApplyDestinationRequest{Destination: &sealanev1.Destination{
			Name: "hook", Adapter: &sealanev1.Destination_Http{Http: &sealanev1.HttpTarget{Url: recv.URL + "/refuse"}}, Lane: &sealanev1.LaneLimits{Spread: 4},
		}}); err != nil {
			t.Fatal(err)
		}
		c.dead(ctx, "hook", messages)
		for i := range 20 {
			node := fmt.Sprintf("n%d", i%5+1)
			o := c.order(ctx, node, &sealanev1.CreateOperationRequest{OperationId: fmt.Sprint("dry", i), Reason: "r", Parameters: &sealanev1.CreateOperationRequest_Replay{
				Replay: &sealanev1.Replay{Filter: &sealanev1.DeadLetterFilter{Destination: "hook"}, DryRun: true},
			}})
			if o.GetCompletedAt() == nil {
				o = c.finished(ctx, node, o.GetOperationId())
			}
			ended, sampled := uint64(0), 0
			for _, target := range o.GetTargets() {
				sampled += len(target.GetSample())
				for _, r := range target.GetMatchedReasons() {
					ended += r.GetCount()
				}
			}
			if o.GetProgress().GetMatched() != messages || ended != messages || sampled == 0 {
				t.Errorf("through %s: %d of %d with a reason, %v", node, ended, messages, o)
			}
		}
	})
}

// If a shard's own record of an operation is gone or cannot be read, the result says so in a note.
func TestUnreadRecord(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		b := startNode(t)
		o := &catalog.Operation{ID: "none", State: catalog.OperationCompleted, Work: &controlops.Work{Namespace: "default"}, Targets: []catalog.OperationTarget{
			{Group: 1, State: catalog.TargetCompleted, LastIndex: 1, Matched: 3}, {Group: 2, State: catalog.TargetCompleted, LastIndex: 1 << 40, Matched: 4},
		}}
		out := operationapi.OperationOf(o)
		partsOf(b.n).Services.Control.(*operationapi.Service).AddShardProgress(t.Context(), o, out)
		if got := out.GetTargets(); got[0].GetNote() != operationapi.ForgottenRecord || got[1].GetNote() != operationapi.UnreadRecord || out.GetProgress().GetMatched() != 7 {
			t.Errorf("%v", out)
		}
	})
}

// finished watches an operation to its end.
func (c *trio) finished(ctx context.Context, node, id string) *sealanev1.Operation {
	c.t.Helper()
	stream, err := sealanev1.NewControlServiceClient(c.conn(node)).WatchOperation(ctx, &sealanev1.WatchOperationRequest{Id: id})
	c.t.Must(err)
	var last *sealanev1.Operation
	for {
		out, err := stream.Recv()
		if err != nil {
			if last.GetCompletedAt() == nil {
				c.t.Fatalf("%v, last seen %v", err, last)
			}
			return last
		}
		last = out.GetOperation()
	}
}

// An operation shows its parameters as they were given, and invalid ones are refused by field name.
func TestOperationParameters(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		r := newReceiver(t)
		b := startNode(t)
		b.apply(t, "out", r.URL+"/ok")
		for kind, p := range map[string]string{
			"replay":         `{"filter":{"destination":"out","reason":"EXHAUSTED","error_class":"TIMEOUT","state":"EXPIRED"},"version":"latest","rate_per_second":7,"dry_run":true}`,
			"purge":          `{"filter":{"failed_after":"2026-01-02T15:04:05Z"},"dry_run":true}`,
			"resolve":        `{"filter":{"destination":"out"},"verdict":"RETRY","evidence":"seen"}`,
			"repin_messages": `{"destination":"out","version":"latest"}`,
			"resume_lane":    `{"destination":"out","slot":0}`,
		} {
			_, out := b.call(t, "POST", "/v1/operations", `{"operation_id":"`+kind+`","reason":"r","`+kind+`":`+p+`}`)
			_, again := b.call(t, "GET", "/v1/operations/"+kind, "")
			shown := asJSON(t, again[kind])
			for _, part := range strings.FieldsFunc(p, func(r rune) bool { return strings.ContainsRune("{},", r) }) {
				if !strings.HasSuffix(part, ":") && !strings.Contains(shown, part) {
					t.Errorf("%s: %s is not in %s", kind, part, shown)
				}
			}
			if out["operation_id"] != kind || out["namespace"] != "default" || out["targets"] == nil {
				t.Errorf("%s: %v", kind, out)
			}
		}
		for body, field := range map[string]string{
			`"replay":{}`: "replay.filter",
			`"replay":{"filter":{"destination":"A"}}`:                   "replay.filter.destination",
			`"replay":{"filter":{"destination":"nobody"}}`:              "replay.filter.destination",
			`"replay":{"filter":{},"message_ids":["x"]}`:                "replay.message_ids[0]",
			`"replay":{"filter":{},"version":"newest"}`:                 "replay.version",
			`"replay":{"filter":{},"version":"3"}`:                      "replay.version",
			`"purge":{"filter":{},"rate_per_second":100001}`:            "purge.rate_per_second",
			`"purge":{"filter":{"state":"DELIVERED"}}`:                  "purge.filter.state",
			`"resolve":{"verdict":"RETRY"}`:                             "resolve.message_id",
			`"resolve":{"filter":{}}`:                                   "resolve.verdict",
			`"repin_messages":{"destination":"out","version":"pinned"}`: "repin_messages.version",
			`"close_lane":{"destination":"out","slot":1}`:               "close_lane.slot",
			`"pause_lane":{}`:                                           "pause_lane.destination",
		} {
			code, out := b.call(t, "POST", "/v1/operations", `{"operation_id":"bad","reason":"r",`+body+`}`)
			if got := problemIn(out); got.field != field || code/100 != 4 {
				t.Errorf("%s: %d %+v, want %s", body, code, got, field)
			}
		}
		if code, _ := b.call(t, "GET", "/v1/operations/bad", ""); code != 404 {
			t.Errorf("a refused operation was stored: %d", code)
		}
	})
}

// TestOperationWaitsForAShard: while most voters of a shard are away, an operation shows the other shards applied and this one pending, with the
// reason; when they are back it completes.
func TestOperationWaitsForAShard(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		c := startCluster(t, 5)
		ctx := testwait.Context(t, 2*patience)
		if _, err := sealanev1.NewDestinationServiceClient(c.conn("n1")).ApplyDestination(ctx, &sealanev1.ApplyDestinationRequest{Destination: &sealanev1.Destination{
			Name: "hook", Adapter: &sealanev1.Destination_Http{Http: &sealanev1.HttpTarget{Url: "http://127.0.0.1:9/"}}, Lane: &sealanev1.LaneLimits{Spread: 4},
		}}); err != nil {
			t.Fatal(err)
		}
		c.until(ctx, "n1", "every shard has three voters", func(now *sealanev1.Cluster) bool {
			for _, sh := range append(now.GetShards(), now.GetControlGroup()) {
				if len(testapi.Voters(sh)) != 3 {
					return false
				}
			}
			return true
		})
		away, stays := silencing(c.status(ctx, "n1"))
		if len(away) == 0 {
			t.Skip("the placement has no two nodes whose absence stops some shards and leaves the others")
		}
		for _, id := range away {
			c.Stop(id)
		}
		pause := testapi.Request("p", `"pause_lane": {"destination": "hook"}`)
		c.order(ctx, stays, pause)
		for {
			o := c.order(ctx, stays, pause)
			done, noted := 0, 0
			for _, target := range o.GetTargets() {
				switch {
				case target.GetState() == sealanev1.TargetState_COMPLETED:
					done++
				case target.GetState() == sealanev1.TargetState_PENDING && target.GetNote() != "":
					noted++
				}
			}
			if o.GetState() == sealanev1.OperationState_APPLYING && done > 0 && noted > 0 && done+noted == 4 {
				break
			}
			if ctx.Err() != nil {
				t.Fatalf("%v", o)
			}
		}
		for _, id := range away {
			c.Start(id)
		}
		if o := c.finished(ctx, stays, "p"); o.GetState() != sealanev1.OperationState_COMPLETED || o.GetProgress().GetApplied() != 4 {
			t.Errorf("%v", o)
		}
	})
}

// silencing finds two nodes whose loss takes the majority from some shards, but not from the control group and other
// shards. It also returns a node that stays.
func silencing(now *sealanev1.Cluster) (away []string, stays string) {
	lost := func(sh *sealanev1.Shard, a, b string) bool {
		n := 0
		for _, id := range testapi.Voters(sh) {
			if id == a || id == b {
				n++
			}
		}
		return n > 1
	}
	nodes := []string{"n1", "n2", "n3", "n4", "n5"}
	for i, a := range nodes {
		for _, b := range nodes[i+1:] {
			silent := 0
			for _, sh := range now.GetShards() {
				if lost(sh, a, b) {
					silent++
				}
			}
			if silent == 0 || silent == len(now.GetShards()) || lost(now.GetControlGroup(), a, b) {
				continue
			}
			for _, id := range nodes {
				if id != a && id != b {
					return []string{a, b}, id
				}
			}
		}
	}
	return nil, ""
}
