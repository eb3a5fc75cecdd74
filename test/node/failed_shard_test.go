package node

import (
	"fmt"
	"maps"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/bug"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/management/backup"
	"github.com/sealane/sealane/internal/replica/group"
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/test/support/testapi"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testreceiver"
	"github.com/sealane/sealane/test/support/testscale"
	"github.com/sealane/sealane/test/support/testwait"
)

// struckShard is the one of four shards in which the planted bug is set off.
const struckShard = 2

// faultyCluster has a planted bug, a destination in struckShard, and one in another shard.
type faultyCluster struct {
	*trio
	recv            *receiver
	struck, healthy string
}

// startFaulty plants a bug in all nodes, unless a change takes it out.
func startFaulty(t *testnode.T, size int, planted bug.Planted, changes ...func(*server.Config)) *faultyCluster {
	c := &faultyCluster{recv: newReceiver(t), struck: nameIn(struckShard, ""), healthy: nameIn(0, "")}
	c.trio = startCluster(t, size, func(cfg *server.Config) {
		cfg.Seams.Bug = string(planted)
		for _, change := range changes {
			change(cfg)
		}
	})
	c.until(t.Context(), "n1", "every shard is replicated", replicated(min(size, 3)))
	c.apply(t.Context(), "n1", c.struck, c.recv.URL+"/ok")
	c.apply(t.Context(), "n1", c.healthy, c.recv.URL+"/ok")
	return c
}

func (c *faultyCluster) submit(through, destination, payload string) (*sealanev1.SubmitResponse, error) {
	m := &sealanev1.SubmitRequest{Destination: destination, Payload: []byte(payload), IdempotencyKey: payload}
	return sealanev1.NewDeliveryServiceClient(c.conn(through)).Submit(c.t.Context(), m)
}

func (c *faultyCluster) deliver(through, destination, payload string) (id string) {
	c.t.Helper()
	testwait.NoError(c.t, "submit "+payload, func() error {
		out, err := c.submit(through, destination, payload)
		id = out.GetMessageId()
		return err
	})
	c.delivered(c.t.Context(), through, id)
	return id
}

// strike sets the bug off, and waits until every node knows that the shard has failed.
func (c *faultyCluster) strike() {
	c.t.Helper()
	_, err := c.submit("n1", c.struck, bug.Trigger)
	if err == nil || problemOf(c.t, err).acceptance != "MAYBE_ACCEPTED" || strings.Contains(err.Error(), "planted") {
		c.t.Fatalf("the submit that fails in apply: %v; want MAYBE_ACCEPTED, without the error of the entry", err)
	}
	c.awaitFailed()
}

func (c *faultyCluster) awaitFailed() {
	c.t.Helper()
	c.t.Pause(10 * time.Second) // a restarted voter elects another leader, which fails too
	for id := range c.Nodes() {
		c.awaitFinding(id, "shard_failed", `(command submit, namespace "default")`)
	}
}

func (c *faultyCluster) awaitFinding(through, kind, words string) {
	c.t.Helper()
	c.until(c.t.Context(), through, kind, func(now *sealanev1.Cluster) bool {
		return slices.ContainsFunc(now.GetFindings(), func(f *sealanev1.Finding) bool {
			return f.Kind == kind && strings.Contains(f.Cause, words) && slices.Equal(f.Shards, []uint32{struckShard})
		})
	})
}

func (c *faultyCluster) probe(id, path string) int {
	code, _ := connect(c.t, c.Node(id)).raw(c.t, http.MethodGet, path, nil)
	return code
}

// wantConfined checks that each node runs, is ready, refuses at once for the failed shard, and delivers for another.
func (c *faultyCluster) wantConfined(round string) {
	c.t.Helper()
	for _, id := range c.IDs() {
		began := time.Now()
		_, err := c.submit(id, c.struck, "refused")
		want := problem{reason: "SHARD_FAILED", acceptance: "NOT_ACCEPTED"}
		if took := time.Since(began); err == nil || problemOf(c.t, err) != want || took > 100*time.Millisecond {
			c.t.Errorf("%s, through %s: %v after %s of simulated time", round, id, err, took)
		}
		c.deliver(id, c.healthy, round+id)
		for _, path := range []string{"/healthz", "/readyz", "/readyz?caught-up", "/v1/destinations", "/v1/lanes"} {
			if code := c.probe(id, path); code != http.StatusOK {
				c.t.Errorf("%s: %s of %s is %d", round, path, id, code)
			}
		}
		if len(c.Node(id).Failed()) > 0 {
			c.t.Fatalf("%s: %s must stop: %v", round, id, <-c.Node(id).Failed())
		}
	}
}

// roll takes the bug out as the chart's job would: it stops a node only while all others are ready.
func (c *faultyCluster) roll() {
	c.t.Helper()
	for outdated := c.IDs(); len(outdated) > 0; {
		next := 0
		testwait.Until(c.t, fmt.Sprint("one of ", outdated, " may be stopped"), func() bool {
			ready := func(id string) bool { return c.probe(id, "/readyz?caught-up") == http.StatusOK }
			c.t.Pause(6 * time.Second) // readiness follows the surveys
			down := slices.DeleteFunc(c.IDs(), ready)
			next = 0
			if len(down) == 1 {
				next = slices.Index(outdated, down[0])
			}
			return len(down) <= 1 && next >= 0
		})
		id := outdated[next]
		c.Stop(id)
		c.Machines[id].Config.Seams.Bug = ""
		c.Start(id)
		outdated = slices.Delete(outdated, next, next+1)
	}
	c.awaitHealthy()
}

func (c *faultyCluster) awaitHealthy() {
	c.t.Helper()
	c.At("n1").AwaitStatus("the cluster is healthy", testapi.Healthy)
}

func TestFailedShardStopsAlone(t *testing.T) {
	for size, planted := range map[int]bug.Planted{1: bug.ApplyError, 3: bug.ApplyPanic, 7: bug.ApplyError} {
		t.Run(fmt.Sprint(size, " nodes"), func(t *testing.T) {
			if size == 7 {
				testscale.Check(t)
			}
			testnode.Simulate(t, func(t *testnode.T) {
				c := startFaulty(t, size, planted)
				before := c.deliver("n1", c.struck, "before")
				c.strike()
				c.wantConfined("at first")
				if got := c.sum(`sealane_shard_failed{command="submit",command_namespace="default"`); got != float64(size) {
					t.Errorf("%v nodes export the failure", got)
				}
				c.StopAll()
				c.StartAll()
				c.awaitFailed()
				c.wantConfined("after a restart")

				c.roll()
				c.delivered(t.Context(), "n1", before)
				if again, err := c.submit("n1", c.struck, bug.Trigger); err != nil || !again.GetDeduplicated() {
					t.Errorf("the message of the failed entry was not kept: %v, %v", again, err)
				}
				c.deliver("n1", c.struck, "after")
				if c.arrivals("before") != 1 || c.arrivals("refused") != 0 {
					t.Errorf("the receiver got %v", c.recv.requests())
				}
				c.through("n1").operate(`"verify_digests": {}`)
				checkShards(t, slices.Collect(maps.Values(c.Nodes()))...)
			})
		})
	}
}

func (c *faultyCluster) arrivals(payload string) int {
	return len(c.recv.Matching(testreceiver.Carrying(payload)))
}

func TestWorkBesideAFailedShard(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		c := startFaulty(t, 3, bug.ApplyError)
		s := c.through()
		c.deliver("n1", c.struck, "before")
		t.Pause(time.Second) // a replica drops the entries that it applies together with the failing one
		s.put("streams/old", `{"partitions": 4}`)
		s.put("subscriptions/readers", `{"stream": "old"}`)
		c.strike()
		target := nameIn(struckShard, "-new") + "-new"

		t.Case("new definitions avoid it", func() {
			c.apply(t.Context(), "n2", target, c.recv.URL+"/ok")
			c.deliver("n3", target, "avoided")
			s.put("destinations/exporter", fmt.Sprintf(`{"http": {"url": %q},
				"dead_letter": {"export": {"destination": %q}}}`, c.recv.URL, target))
			s.put("streams/wide", `{"partitions": 4}`)
			s.put("subscriptions/workers", `{"stream": "wide"}`)
			s.fill("wide", 20)
			s.take("workers", 20)
			for i := range 8 {
				s.publish("events", "{}", s.signUp(fmt.Sprint("customer", i), c.recv.URL+"/ok", "")...)
			}
			s.until("the customers' events arrive", func() bool { return c.arrivals("{}") == 8 })
		})
		t.Case("a refused change is not recorded", func() {
			s.refused("PUT destinations/"+c.struck, `{"http": {"url": "http://127.0.0.1:1"}}`, "SHARD_FAILED", "shard 2")
			s.refused("PUT subscriptions/more", `{"stream": "old"}`, "SHARD_FAILED", "shard 2")
			s.refused("GET subscriptions/more", "", "SUBSCRIPTION_NOT_FOUND", "")
			v, _, err := catalog.Newest(partsOf(c.Node("n1")).Groups.ControlState(), "default", c.struck)
			s.must(err)
			s.equal("the version", v.Version, 1)
		})
		t.Case("other work goes on", func() {
			s.empty("readers")
			if code, out := s.node().call(t, http.MethodDelete, "/v1/destinations/"+c.healthy, ""); code != http.StatusOK {
				t.Errorf("the deletion of a destination in another shard: %v", out)
			}
		})
		t.Case("views name it", func() {
			s.equal("unreadable", rest(s, &sealanev1.GetOverviewResponse{}, "GET overview", "").UnreadableShards, "[2]")
			s.equal("blocked", strings.Contains(s.subscription("readers").Blocked, "shard 2 has stopped"), true)
			lanes := rest(s, &sealanev1.ListLanesResponse{}, "GET lanes?destination="+c.struck, "").GetLanes()
			if len(lanes) != 1 || lanes[0].Hold != sealanev1.SendHold_FAILED {
				t.Errorf("the lanes are %v", lanes)
			}
		})
		t.Case("a backup fails before it holds anything", func() {
			cluster := sealanev1.NewClusterServiceClient(c.conn("n2"))
			options := backup.TakeOptions{Retried: func(err error) { t.Errorf("retried after %v", err) }}
			_, err := backup.Take(t.Context(), cluster, filepath.Join(t.TempDir(), "backup"), options)
			if err == nil || !strings.Contains(err.Error(), "shard 2 has stopped") {
				t.Errorf("the backup: %v", err)
			}
			t.Pause(time.Second)
			for r := range partsOf(c.Node("n2")).Groups.Replicas() {
				if held, err := query.PinnedByBackup(r.Reader(), r.Stamper.Stamp()); err != nil || held {
					t.Errorf("shard %d holds its entries: %v", r.Shard, err)
				}
			}
		})
		t.Case("operations say why they wait or end", func() {
			for id, want := range map[string][2]string{
				"repair": {`"repair_replicas": {"shard": 2}`, "REJECTED"},
				"pause":  {fmt.Sprintf(`"pause_lane": {"destination": %q}`, c.struck), "waits for shard 2"},
			} {
				body := fmt.Sprintf(`{"operation_id": %q, "reason": "test", %s}`, id, want[0])
				rest(s, &sealanev1.Operation{}, "POST operations", body)
				s.until(want[1], func() bool {
					return strings.Contains(rest(s, &sealanev1.Operation{}, "GET operations/"+id, "").String(), want[1])
				})
			}
		})

		c.roll()
		s = c.through()
		c.apply(t.Context(), "n2", target, c.recv.URL+"/ok?changed")
		id, err := record.ParseID(c.deliver("n1", target, "still there"))
		if err != nil || id.Shard() == struckShard {
			t.Errorf("the destination has moved to shard %d: %v", id.Shard(), err)
		}
		s.put("streams/wide", `{"partitions": 4, "max_bytes": 100000000}`)
		s.put("subscriptions/later", `{"stream": "wide"}`)
		s.fill("wide", 20)
		s.take("later", 20)
	})
}

func TestRepairRefillsAStoppedReplica(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		c := startFaulty(t, 3, bug.ApplyPanic, func(cfg *server.Config) {
			if cfg.NodeID != "n3" {
				cfg.Seams.Bug = ""
			}
		})
		c.through("n1").operate(`"transfer_leadership": {"shard": 2, "to_node_id": "n3"}`)
		c.deliver("n3", c.struck, bug.Trigger)
		c.awaitFinding("n1", "replica_stopped", "on node n3 cannot apply entry")
		c.deliver("n3", c.struck, "meanwhile")
		t.Pause(6 * time.Second) // readiness follows the surveys
		if c.probe("n3", "/readyz") != http.StatusOK || c.probe("n3", "/readyz?caught-up") == http.StatusOK {
			t.Error("the node must take calls, but not call it safe to stop another")
		}
		replica := func() *group.Replica { return partsOf(c.Node("n3")).Groups.Shards()[struckShard].Replica.Load() }
		before := replica().Group.Status()

		c.through("n1").operate(`"repair_replicas": {}`)
		c.awaitHealthy()
		if after := replica().Group.Status(); after.FirstIndex != before.FirstIndex || after.Term < before.Term {
			t.Errorf("the replica has not kept its log and its term: %+v, before %+v", after, before)
		}
		c.Restart("n3")
		c.Stop("n1")
		c.deliver("n3", c.struck, "with its vote")
	})
}

func TestUpgradeWaitsForAFailedShard(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		c := startFaulty(t, 1, bug.ApplyError, func(cfg *server.Config) { cfg.HoldUpgrade = true })
		c.strike()
		c.order(t.Context(), "n1", upgradeRequest("raise"))
		c.until(t.Context(), "n1", "the status names the shard", func(now *sealanev1.Cluster) bool {
			return strings.Contains(now.GetUpgradeStatus(), "waits for shard 2")
		})
		s := c.through()
		s.until("the operation names the shard", func() bool {
			return strings.Contains(rest(s, &sealanev1.Operation{}, "GET operations/raise", "").String(), "waiting for shard 2")
		})
		c.roll()
		c.until(t.Context(), "n1", "the upgrade ends", atVersion(uint32(rules.Newest)))
	})
}

func TestFailedControlGroupStopsTheNode(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		b := startNode(t, func(cfg *server.Config) { cfg.Seams.Bug = string(bug.ControlError) })
		if _, err := b.destination.ApplyDestination(t.Context(), definition(bug.Trigger, "http://127.0.0.1:1")); err == nil {
			t.Fatal("the definition was applied")
		}
		if err := <-b.n.Failed(); !strings.Contains(err.Error(), `(command apply_destination, namespace "default")`) {
			t.Errorf("the node stops with %v", err)
		}
	})
}
