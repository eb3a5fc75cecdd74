package node

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/base/config"
	"github.com/sealane/sealane/internal/replica/group"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/test/support/testapi"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testscale"
	"github.com/sealane/sealane/test/support/testwait"
)

// unknownBatch submits a batch in which every item names another unknown destination.
func unknownBatch(tb testing.TB, conn *grpc.ClientConn, size int) {
	tb.Helper()
	batch := &sealanev1.SubmitBatchRequest{}
	for i := range size {
		batch.Messages = append(batch.Messages, &sealanev1.SubmitRequest{Destination: fmt.Sprint("unknown-", i)})
	}
	out, err := sealanev1.NewDeliveryServiceClient(conn).SubmitBatch(tb.Context(), batch)
	if err != nil || len(out.GetResults()) != size {
		tb.Fatalf("%d results, %v", len(out.GetResults()), err)
	}
	for _, r := range out.GetResults() {
		if codes.Code(r.GetError().GetCode()) != codes.NotFound {
			tb.Fatalf("%v, want NOT_FOUND", r)
		}
	}
}

// Each barrier for an unknown name adds an entry to the log of the leader, so the log counts them.
func TestBatchAsksTheLeaderOnce(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		c := startCluster(t, 3)
		id := c.follower()
		control := partsOf(c.Node(id)).Groups.Control.Group
		before := control.Applied()
		unknownBatch(t, c.conn(id), 200)
		if entries := control.Applied() - before; entries > 20 { // a new cluster writes a few of its own
			t.Errorf("the batch cost %d entries of the control group", entries)
		}
	})
}

func gateRequest(id string, gate sealanev1.Gate_Value) *sealanev1.CreateOperationRequest {
	if gate == sealanev1.Gate_PAUSED {
		return testapi.Request(id, `"pause_lane": {"destination": "out"}`)
	}
	return testapi.Request(id, `"resume_lane": {"destination": "out"}`)
}

// A read with unspecified consistency never contradicts an earlier response of the same node, however far its replica
// is behind.
func TestReadsIncludeWhatTheNodeReported(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		c := startCluster(t, 3)
		ctx := testwait.Context(t, 2*patience)
		c.apply(ctx, "n1", "out", newReceiver(t).URL)
		var id string
		for node, n := range c.Nodes() {
			if !shardOf(t, partsOf(n).Groups, "out").Ref.Leads() {
				id = node
			}
		}
		// Cut off from its leader, the replica stays where it is.
		sh := shardOf(t, partsOf(c.Node(id)).Groups, "out")
		t.Must(sh.Here().Unplug())
		b := connect(t, c.Node(id))
		for _, gate := range []sealanev1.Gate_Value{sealanev1.Gate_PAUSED, sealanev1.Gate_OPEN} {
			testwait.Until(t, "the operation is completed", func() bool {
				return c.order(ctx, id, gateRequest(gate.String(), gate)).GetState() == sealanev1.OperationState_COMPLETED
			})
			if got, err := b.query.GetLane(ctx, &sealanev1.GetLaneRequest{Destination: "out"}); got.GetLane().GetGate() != gate {
				t.Errorf("want %s: %v, %v", gate, got, err)
			}
		}
		if _, err := b.delivery.Submit(ctx, &sealanev1.SubmitRequest{Destination: "out"}); err != nil {
			t.Fatal(err)
		}
		list := func(how sealanev1.Consistency_Value, want int) {
			t.Helper()
			got, err := b.query.ListMessages(ctx, &sealanev1.ListMessagesRequest{Destination: "out", Consistency: how})
			if err != nil || len(got.GetMessages()) != want {
				t.Errorf("%s: %v, %v; want %d messages", how, got, err, want)
			}
		}
		list(sealanev1.Consistency_CONSISTENCY_UNSPECIFIED, 1)
		list(sealanev1.Consistency_local, 0)
		for node := range c.Machines {
			if node != id {
				c.Stop(node)
			}
		}
		list(sealanev1.Consistency_CONSISTENCY_UNSPECIFIED, 0) // without a leader, it serves its local state
	})
}

// BenchmarkFollower measures control calls through a node that does not lead the control group, on real disks.
func BenchmarkFollower(b *testing.B) {
	c := startCluster(testnode.OnSockets(b), 3, func(cfg *server.Config) {
		cfg.InMemory, cfg.DataDir, cfg.Shards = false, b.TempDir(), config.DefaultShards
	})
	id := c.follower()
	conn, count := c.conn(id), 0
	c.apply(b.Context(), id, "out", "http://127.0.0.1:1/")
	b.Run("apply", func(b *testing.B) {
		for b.Loop() {
			count++
			req := definition(fmt.Sprint("d", count), "http://127.0.0.1:1/")
			if _, err := sealanev1.NewDestinationServiceClient(conn).ApplyDestination(b.Context(), req); err != nil {
				b.Fatal(err)
			}
		}
	})
	b.Run("batch of 1000 unknown", func(b *testing.B) {
		for b.Loop() {
			unknownBatch(b, conn, 1000)
		}
	})
	b.Run("linearizable read", func(b *testing.B) {
		req := &sealanev1.ListLanesRequest{Destination: "out", Consistency: sealanev1.Consistency_linearizable}
		for b.Loop() {
			if _, err := sealanev1.NewQueryServiceClient(conn).ListLanes(b.Context(), req); err != nil {
				b.Fatal(err)
			}
		}
	})
}

// The followers of a busy shard apply its entries late. Whoever waits on one of them must not notice that.
func TestReadersOnTheFollowersOfABusyShard(t *testing.T) {
	testscale.Check(t)
	const pace, slowest = 10 * time.Millisecond, 25 * time.Millisecond // of fake time
	runScenarios(t, 3, map[string]func(*streamer){"group": func(s *streamer) {
		s.put("streams/busy", `{}`)
		s.put("subscriptions/rare", `{"stream": "busy", "event_types": ["rare"]}`)
		load := func() {
			for range 40 {
				s.publish("busy", "x")
				time.Sleep(pace)
			}
		}
		for round := range 4 * len(s.nodes) {
			reader, writer := s.nodes[round%len(s.nodes)], newStreamer(s.t, s.nodes[(round+1)%len(s.nodes)].n)
			load()
			event := newStreamer(s.t, reader.n).publish("busy", "x")
			began := time.Now()
			code, _ := reader.call(s.t, "GET", "/v1/streams/busy/entries/"+event.EntryId, "")
			if took := time.Since(began); code != 200 || took > slowest {
				s.t.Errorf("round %d: a read got %d after %v", round, code, took)
			}

			read := make(chan *sealanev1.ReadResponse)
			go func() { read <- newStreamer(s.t, reader.n).read("rare", `{"timeout_ms": 10000}`) }()
			synctest.Wait() // the consumer is waiting
			load()
			writer.publish("busy", "x", "Sealane-Event-Type", "rare")
			began = time.Now()
			deliveries := (<-read).Deliveries
			if took := time.Since(began); len(deliveries) != 1 || took > slowest {
				s.t.Fatalf("round %d: a consumer got %d entries after %v", round, len(deliveries), took)
			}
			s.settle("rare:ack", "", deliveries...)
		}
	}})
}

// BenchmarkCallsInARow compares one caller's calls through a follower with those through the leader, in turns.
func BenchmarkCallsInARow(b *testing.B) {
	t := testnode.OnSockets(b)
	c := startCluster(t, 3, t.WithClusterKey(), func(cfg *server.Config) {
		cfg.InMemory, cfg.DataDir, cfg.Shards = false, b.TempDir(), config.DefaultShards
	})
	c.through().put("streams/jobs", `{}`)
	c.through().put("streams/events", `{}`)
	c.through().put("subscriptions/workers", `{"stream": "jobs"}`)
	leadsControl := func(groups *group.Set) bool { return groups.Control.Ref.Leads() }
	leadsShardOf := func(key string) func(*group.Set) bool {
		return func(groups *group.Set) bool { return shardOf(c.t, groups, key).Ref.Leads() }
	}
	customers := 0
	for _, job := range []struct {
		name  string
		leads func(*group.Set) bool
		run   func(*streamer)
	}{
		{"worker", leadsShardOf("jobs:"), func(s *streamer) {
			s.publish("jobs", "x")
			s.settle("workers:ack", "", s.take("workers", 1)...)
		}},
		{"status", leadsShardOf("events:"), func(s *streamer) {
			s.publish("events", "x")
			s.stream("events")
		}},
		{"sign-up", leadsControl, func(s *streamer) {
			customers++
			name := fmt.Sprint("customer-", customers)
			rest(s, &sealanev1.CreateNamespaceResponse{}, "POST namespaces",
				fmt.Sprintf(`{"name": %q, "reason": "signed up", "streams": ["events"]}`, name))
			rest(s, &sealanev1.ApplyDestinationResponse{}, "PUT destinations/hook",
				`{"http": {"url": "https://127.0.0.1:1/"}, "subscribe": {"stream": "events"}}`, "Sealane-Namespace", name)
		}},
	} {
		b.Run(job.name, func(b *testing.B) {
			through, took := map[bool]*streamer{}, map[bool]time.Duration{}
			for _, n := range c.Nodes() {
				through[job.leads(partsOf(n).Groups)] = newStreamer(c.t, n)
			}
			const inARow = 100 // enough for the group to count as busy
			for b.Loop() {
				for _, leader := range []bool{true, false} {
					began := time.Now()
					for range inARow {
						job.run(through[leader])
					}
					took[leader] += time.Since(began)
				}
			}
			b.ReportMetric(took[true].Seconds()*1000/float64(b.N*inARow), "ms/leader")
			b.ReportMetric(took[false].Seconds()*1000/float64(b.N*inARow), "ms/follower")
			b.ReportMetric(float64(took[false])/float64(took[true]), "follower/leader")
		})
	}
}
