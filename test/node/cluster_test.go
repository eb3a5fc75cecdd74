package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/test/support/testapi"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testreceiver"
	"github.com/sealane/sealane/test/support/testwait"
)

// trio is a cluster of any size, with the calls that these tests make on one.
type trio struct {
	*testnode.Cluster
	t *testnode.T
}

func startCluster(t *testnode.T, size int, change ...func(*server.Config)) *trio {
	t.Helper()
	return &trio{t.StartCluster(size, change...), t}
}

func (c *trio) conn(id string) *grpc.ClientConn {
	c.t.Helper()
	return c.t.Conn(c.Node(id).GRPCAddr())
}

func TestClusterDelivers(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		recv := newReceiver(t)
		c := startCluster(t, 3)
		ctx := testwait.Context(t, patience)

		// Applied through one node, submitted through every other, read on a third.
		c.apply(ctx, "n1", "hook", recv.URL+"/ok")
		var answers []*sealanev1.SubmitResponse
		for _, id := range []string{"n1", "n2", "n3"} {
			for i := range 20 {
				out, err := sealanev1.NewDeliveryServiceClient(c.conn(id)).Submit(ctx, &sealanev1.SubmitRequest{
					Destination: "hook", Payload: []byte(fmt.Sprintf("%s-%d", id, i)), IdempotencyKey: fmt.Sprintf("%s-%d", id, i),
				})
				if err != nil {
					t.Fatalf("submit through %s: %v", id, err)
				}
				answers = append(answers, out)
			}
		}
		query := sealanev1.NewQueryServiceClient(c.conn("n3"))
		for _, a := range answers {
			testwait.Until(t, a.MessageId+" is delivered", func() bool {
				out, err := query.GetMessage(ctx, &sealanev1.GetMessageRequest{Id: a.MessageId, Position: a.Position, Consistency: sealanev1.Consistency_position})
				t.Must(err)
				return out.GetMessage().GetState() == sealanev1.GenerationState_DELIVERED
			})
		}
		if got := len(recv.requests()); got != len(answers) {
			t.Errorf("the receiver saw %d requests for %d messages", got, len(answers))
		}

		for id := range c.Nodes() {
			text := c.metrics(id)
			for _, want := range []string{"sealane_scrape_errors 0\n", `sealane_nodes{state="active"} 3`, "sealane_peer_bytes_sent_total{peer="} {
				if !strings.Contains(text, want) {
					t.Errorf("the metrics of %s lack %q", id, want)
				}
			}
		}
		// The nodes are scraped in turn, so a leadership that moves meanwhile counts twice or not at all.
		testwait.Until(t, "the metrics show four led shards", func() bool { return c.sum("sealane_shard_leading{") == 4 })
	})
}

// metrics reads a node's metrics.
func (c *trio) metrics(id string) string {
	c.t.Helper()
	page, err := c.t.REST(c.Node(id).HTTPAddr()).Call(c.t.Context(), http.MethodGet, "/metrics", "")
	c.t.Must(err)
	return page
}

// sum adds a series up over its labels and all nodes.
func (c *trio) sum(series string) (sum float64) {
	c.t.Helper()
	sum, _ = c.Metrics().Sum(series)
	return sum
}

// apply registers a destination through a node.
func (c *trio) apply(ctx context.Context, id, name, url string) {
	c.t.Helper()
	c.At(id).WithContext(ctx).Define(`{"name": %q, "http": {"url": %q}}`, name, url)
}

// status reads the cluster as a node sees it.
func (c *trio) status(ctx context.Context, id string) *sealanev1.Cluster {
	c.t.Helper()
	return c.At(id).WithContext(ctx).Status()
}

// until polls a node's view of the cluster until a condition holds.
func (c *trio) until(ctx context.Context, id, what string, ok func(*sealanev1.Cluster) bool) {
	c.t.Helper()
	c.At(id).WithContext(ctx).AwaitStatus(what, ok)
}

var replicated = testapi.Replicated

func TestClusterGrows(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		recv := newReceiver(t)
		c := startCluster(t, 1)
		ctx := testwait.Context(t, 2*patience)
		c.apply(ctx, "n1", "hook", recv.URL+"/ok")
		submit := func(id, key string) {
			t.Helper()
			c.At(id).Submit(&sealanev1.SubmitRequest{Destination: "hook", IdempotencyKey: key})
		}
		submit("n1", "alone")
		c.Join("n2", "n1")
		submit("n2", "two")
		c.Join("n3", "n1")
		submit("n3", "three")
		c.until(ctx, "n3", "every shard has three voters", replicated(3))
		c.until(ctx, "n1", "leaders are spread", func(now *sealanev1.Cluster) bool {
			for _, n := range now.GetNodes() {
				if n.GetLeading() == 0 || n.GetLeading() > 2 {
					return false
				}
			}
			return true
		})
		// The first node stops. Its data is still available, and delivery continues.
		c.Stop("n1")
		submit("n2", "after")
		submit("n3", "after too")
		c.until(ctx, "n2", "every shard is available", func(now *sealanev1.Cluster) bool {
			for _, sh := range now.GetShards() {
				if !sh.GetAvailable() {
					return false
				}
			}
			return true
		})
		// It restarts with a join flag that names itself, as when all nodes are started alike. A member ignores the flag.
		cfg := c.Machines["n1"].Config
		cfg.InitialCluster, cfg.Shards, cfg.Join = nil, 0, cfg.PeerAddr
		c.Machines["n1"].Config = cfg
		c.Start("n1")
		// A node that is not a member yet gets an error.
		stranger := c.Add("n4")
		stranger.Config.Join = stranger.Config.PeerAddr
		if n, err := stranger.Open(ctx); !errors.Is(err, apierr.ErrJoin) || !strings.Contains(err.Error(), "own peer-addr") {
			t.Errorf("a node that joins itself: %v %v", n, err)
		}
	})
}

// A leadership moves while requests are in flight: their outcomes are handed to the new leader, nothing is sent twice and nothing becomes UNKNOWN.
func TestTransferHandsOutcomesOver(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		slow := testreceiver.Start(t, testreceiver.Always(testreceiver.Late))
		c := startCluster(t, 3)
		ctx := testwait.Context(t, patience)
		c.apply(ctx, "n1", "slow", slow.URL)
		const messages = 8
		var ids []string
		for i := range messages {
			out := c.At("n2").Submit(&sealanev1.SubmitRequest{Destination: "slow", IdempotencyKey: fmt.Sprint(i)})
			ids = append(ids, out.GetMessageId())
		}
		slow.Await(t, messages, testreceiver.Any)
		leader := ""
		for _, n := range c.Nodes() {
			for r := range partsOf(n).Groups.Replicas() {
				if r.Leading() && r.Shard == shardOf(t, partsOf(n).Groups, "slow").Number {
					leader = partsOf(n).Config.NodeID
					t.Must(r.Group.TransferLeadership(ctx))
				}
			}
		}
		slow.SetScript(nil)
		b := connect(t, c.Node(leader))
		for _, id := range ids {
			var m *sealanev1.Message
			testwait.Until(t, id+" is delivered", func() bool {
				m = b.get(t, id)
				if m.GetState() == sealanev1.GenerationState_UNCERTAIN {
					t.Fatalf("%s became UNCERTAIN by a transfer: %v", id, m)
				}
				return m.GetState() == sealanev1.GenerationState_DELIVERED
			})
			if n := len(m.GetGenerations()[0].GetAttempts()); n != 1 {
				t.Errorf("%s has %d attempts, want 1", id, n)
			}
		}
		if n := slow.Count(); n != messages {
			t.Errorf("%d requests for %d messages", n, messages)
		}
	})
}

// With more nodes than replicas, every node still serves every call.
func TestNodesWithoutReplicas(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		recv := newReceiver(t)
		c := startCluster(t, 5)
		ctx := testwait.Context(t, 2*patience)
		c.apply(ctx, "n4", "hook", recv.URL+"/ok")
		c.apply(ctx, "n5", "dead", recv.URL+"/refuse")
		without := 0
		for id := range c.Nodes() {
			n := c.Node(id)
			r := shardOf(t, partsOf(n).Groups, "hook")
			if r.Replica.Load() == nil {
				without++
			}
			conn := c.conn(id)
			out, err := sealanev1.NewDeliveryServiceClient(conn).Submit(ctx, &sealanev1.SubmitRequest{
				Destination: "hook", IdempotencyKey: id, Payload: []byte("from " + id),
			})
			if err != nil {
				t.Fatalf("submit through %s: %v", id, err)
			}
			dead, err := sealanev1.NewDeliveryServiceClient(conn).Submit(ctx, &sealanev1.SubmitRequest{Destination: "dead", IdempotencyKey: id})
			if err != nil {
				t.Fatalf("submit through %s: %v", id, err)
			}
			c.delivered(ctx, id, out.GetMessageId())
			c.deadLettered(ctx, id, dead.GetMessageId())
			query := sealanev1.NewQueryServiceClient(conn)
			got, err := query.GetMessage(ctx, &sealanev1.GetMessageRequest{Id: out.GetMessageId(), Position: out.GetPosition(), IncludePayload: true})
			if err != nil || string(got.GetMessage().GetPayload()) != "from "+id {
				t.Errorf("read through %s: %v, %v", id, got, err)
			}
			lane, err := query.GetLane(ctx, &sealanev1.GetLaneRequest{Destination: "hook"})
			if err != nil || lane.GetLane().GetReadiness() == sealanev1.Readiness_READINESS_UNSPECIFIED {
				t.Errorf("lane through %s: %v, %v", id, lane, err)
			}
			list, err := query.ListDeadLetters(ctx, &sealanev1.ListDeadLettersRequest{Consistency: sealanev1.Consistency_linearizable})
			if err != nil || len(list.GetDeadLetters()) == 0 {
				t.Errorf("dead letters through %s: %v, %v", id, list, err)
			}
			wait, err := query.WaitPosition(ctx, &sealanev1.WaitPositionRequest{Position: dead.GetPosition()})
			if err != nil || wait.GetRead().GetStatus() != sealanev1.ReadStatus_ANSWERED {
				t.Errorf("wait through %s: %v, %v", id, wait, err)
			}
			c.At(id).Begin("pause-"+id, `"pause_lane": {"destination": "dead"}`)
			c.At(id).Begin("resume-"+id, `"resume_lane": {"destination": "dead"}`)
		}
		if without != 2 {
			t.Errorf("%d of 5 nodes have no replica of a shard, want 2", without)
		}
	})
}

// delivered watches a message through a node until it is delivered.
func (c *trio) delivered(ctx context.Context, id, message string) {
	c.t.Helper()
	c.ends(ctx, id, message, sealanev1.GenerationState_DELIVERED)
}

func (c *trio) deadLettered(ctx context.Context, id, message string) {
	c.t.Helper()
	c.ends(ctx, id, message, sealanev1.GenerationState_DEAD_LETTERED)
}

func (c *trio) ends(ctx context.Context, id, message string, want sealanev1.GenerationState_Value) {
	c.t.Helper()
	stream, err := sealanev1.NewQueryServiceClient(c.conn(id)).WatchMessage(ctx, &sealanev1.WatchMessageRequest{Id: message})
	c.t.Must(err)
	var last sealanev1.GenerationState_Value
	for {
		out, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			c.t.Fatalf("watch %s through %s, last seen %s: %v", message, id, last, err)
		}
		last = out.GetMessage().GetState()
	}
	if last != want {
		c.t.Errorf("%s ended as %s, want %s", message, last, want)
	}
}

// A rolling restart of all nodes under load: no call of the client fails, nothing becomes UNKNOWN, every message arrives once.
func TestRollingRestart(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		recv := newReceiver(t)
		c := startCluster(t, 3)
		ctx := testwait.Context(t, 3*patience)
		for i := range 4 {
			c.apply(ctx, "n1", fmt.Sprintf("hook-%d", i), recv.URL+"/ok")
		}
		load, cl := testapi.NewLoad(t, 10*time.Millisecond), c.Client() // a restart takes seconds, so this bounds the load
		for i := range 4 {
			load.Add(cl, fmt.Sprintf("hook-%d", i))
		}
		for _, id := range []string{"n1", "n2", "n3"} {
			<-time.After(100 * time.Millisecond) // the load runs on the whole cluster too
			c.Restart(id)
		}
		accepted := load.Stop()
		t.Logf("%d messages accepted during the restarts", len(accepted))
		for _, sent := range accepted {
			c.delivered(ctx, "n2", sent.MessageID)
		}
		for _, sent := range accepted {
			if times := len(recv.Matching(testreceiver.Carrying(sent.Key))); times != 1 {
				t.Errorf("%s arrived %d times", sent.Key, times)
			}
		}
	})
}
