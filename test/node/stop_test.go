package node

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/internal/base/config"
	"github.com/sealane/sealane/internal/management/backup"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/test/support/testapi"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testreceiver"
	"github.com/sealane/sealane/test/support/testscale"
)

// longRequest is the longest request of these tests. The default timeout is 15 s.
const longRequest = 13 * time.Second

// stopping is a cluster with the log archive and the default drain timeout, and a destination with slow requests.
type stopping struct {
	*archived
	receiver *testreceiver.Slow
	load     *testapi.Load
	key      func(*server.Config)
}

func startStopping(t *testnode.T, size, replicas int) *stopping {
	c := &stopping{archived: &archived{Location: t.NewLocation(), t: t}, receiver: testreceiver.NewSlow(longRequest)}
	c.key = t.WithClusterKey()
	c.trio = &trio{t.NewCluster(size, c.Continuous, c.key, func(cfg *server.Config) {
		cfg.DrainTimeout = config.DefaultDrain
		cfg.Replicas = uint32(replicas)
	}).Crashable(), t}
	c.StartAll()
	c.until(t.Context(), "n1", "all voters", replicated(min(size, replicas)))
	slow := t.NewServer(c.receiver)
	t.Cleanup(slow.CloseClientConnections)
	c.API().Define(`{"name": "slow", "lane": {"spread": 4}, "http": {"url": %q}}`, slow.URL)
	c.awaitArchive("n1")
	return c
}

// beginLoad submits through each running node for as long as that node takes messages.
func (c *stopping) beginLoad() {
	c.load = testapi.NewLoad(c.t, 250*time.Millisecond)
	c.load.MayFail = true
	for _, node := range c.Nodes() {
		c.load.Add(c.t.Client(node.GRPCAddr(), client.Options{Static: true, RetryFor: 100 * time.Millisecond}), "slow")
	}
	c.t.Pause(3 * time.Second)
}

// stop begins to stop nodes with a pause between them, and returns how long it took until all had stopped.
func (c *stopping) stop(apart time.Duration, ids ...string) time.Duration {
	began := time.Now()
	var stops sync.WaitGroup
	for i, id := range ids {
		if i > 0 {
			c.t.Pause(apart)
		}
		stops.Go(func() { c.Stop(id) })
	}
	stops.Wait()
	return time.Since(began)
}

// audit checks the archive of the stopped cluster, and then its ledger after a restart.
func (c *stopping) audit() {
	c.t.Helper()
	sent := c.load.Stop()
	c.receiver.Hurry()
	s, restored := c.restore(backup.Goal{}, c.key)
	have := map[string]bool{}
	for _, row := range s.listed("destination=slow") {
		have[row.Id] = true
	}
	s.must(s.node().n.Close(c.t.Context()))
	if lost := slices.DeleteFunc(slices.Clone(sent), func(m testapi.Sent) bool { return have[m.MessageID] }); len(lost) > 0 {
		c.t.Errorf("the archive lacks %d of %d acknowledged messages", len(lost), len(sent))
	}
	if partial := restored.Replayed.PartialShards; len(partial) > 0 {
		c.t.Errorf("the last round is partial for the shards %v", partial)
	}
	c.StartAll()
	if unknown := c.API().AwaitSettled(sent); unknown > 0 {
		c.t.Errorf("%d of %d messages have an UNKNOWN attempt", unknown, len(sent))
	}
}

// The seed chooses the cluster, the order of its nodes, and whether they stop together, overlapping or in turn.
func TestStopOfAClusterStrandsNothing(t *testing.T) {
	testscale.Check(t)
	t.Parallel()
	shapes := []struct{ size, replicas, down int }{{1, 3, 0}, {5, 3, 0}, {3, 3, 0}, {5, 5, 0}, {3, 3, 1}, {5, 3, 1}}
	seeds := 2
	if testscale.InCheck() {
		seeds = 3 * len(shapes)
	}
	for _, seed := range testscale.Seeds(t, seeds, 900) {
		shape := shapes[seed%uint64(len(shapes))]
		timing := (seed + seed/uint64(len(shapes))) % 3
		t.Run(fmt.Sprintf("seed %d %+v", seed, shape), func(t *testing.T) {
			t.Parallel()
			testnode.SimulateSeeded(t, seed, func(t *testnode.T) {
				random := rand.New(rand.NewPCG(seed, 0))
				c := startStopping(t, shape.size, shape.replicas)
				ids := c.IDs()
				random.Shuffle(len(ids), func(i, j int) { ids[i], ids[j] = ids[j], ids[i] })
				for _, id := range ids[:shape.down] {
					c.Machines[id].Kill()
					t.Pause(3 * time.Second)
				}
				ids = ids[shape.down:]
				c.beginLoad()
				switch timing {
				case 0:
					c.stop(time.Duration(random.Int64N(int64(20*time.Millisecond))), ids...)
				case 1:
					for _, id := range ids {
						c.Stop(id)
					}
				case 2:
					c.stop(time.Duration(random.Int64N(int64(8*time.Second))), ids...)
				}
				c.audit()
			})
		})
	}
}

func TestIdleNodesStopAtOnce(t *testing.T) {
	t.Parallel()
	testnode.Simulate(t, func(t *testnode.T) {
		c := startStopping(t, 3, 3)
		s := c.through("n1")
		s.put("streams/jobs", `{}`)
		s.put("subscriptions/workers", `{"stream":"jobs","lease":"10m"}`)
		s.publish("jobs", "job")
		s.take("workers", 1) // a lease is no reason to wait
		for _, id := range c.IDs() {
			if took := c.stop(0, id); took > time.Second {
				t.Errorf("%s took %s to stop", id, took)
			}
		}
	})
}

// quick defines a destination whose requests return at once, and returns a check that each shard sends a new message
// within a time.
func (c *stopping) quick() (wantSending func(through string, within time.Duration)) {
	c.API().Define(`{"name": "quick", "lane": {"spread": 4}, "http": {"url": %q}}`, testreceiver.Start(c.t, nil).URL)
	return func(through string, within time.Duration) {
		c.t.Helper()
		api := c.API(through)
		began := time.Now()
		var ids []string
		for range 20 {
			ids = append(ids, api.Send("quick", ""))
		}
		for _, id := range ids {
			api.AwaitState(id, sealanev1.GenerationState_DELIVERED)
		}
		if took := time.Since(began); took > within {
			c.t.Errorf("new messages took %s, want at most %s", took, within)
		}
	}
}

// inBackground begins to stop a node, and returns the wait for its end.
func (c *stopping) inBackground(id string) (await func()) {
	var stop sync.WaitGroup
	node := c.Node(id)
	stop.Go(func() {
		_ = node.Close(c.t.Context()) // Stop reports the error, but would hide the process from Sever meanwhile
		c.Stop(id)
	})
	c.t.Pause(500 * time.Millisecond)
	return stop.Wait
}

func TestRollingRestartGoesOnSending(t *testing.T) {
	testscale.Check(t)
	t.Parallel()
	testnode.Simulate(t, func(t *testnode.T) {
		c := startStopping(t, 3, 3)
		wantSending := c.quick()
		c.beginLoad()
		for i, id := range c.IDs() {
			await := c.inBackground(id)
			wantSending(c.IDs()[(i+1)%3], time.Second)
			await()
			c.Start(id)
			c.API().AwaitStatus("the cluster is healthy", testapi.Healthy)
			t.Pause(20 * time.Second) // the node gets leaderships again
		}
		if log := t.Logged("n1"); !strings.Contains(log, "waiting for requests in flight") {
			t.Errorf("the wait shows no progress:\n%s", log)
		}
		c.StopAll()
		c.audit()
	})
}

// A submit and a publish can carry their own admissions, and an export begins without a call.
func TestHeldShardsAcceptButDoNotSend(t *testing.T) {
	t.Parallel()
	testnode.Simulate(t, func(t *testnode.T) {
		c := startStopping(t, 3, 3)
		receiver := testreceiver.Start(t, nil)
		refusing := t.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			t.Pause(5 * time.Second)
			w.WriteHeader(http.StatusBadRequest)
		}))
		c.Stop("n1")
		s, api := c.through("n3"), c.API("n3")
		s.put("streams/events", `{}`)
		s.putDestination("endpoint", endpointBody(receiver.URL, `"stream": "events"`))
		api.Apply(testapi.Webhook("plain", receiver.URL))
		api.Define(`{"name": "refused", "http": {"url": %q}, "retry": {"max_attempts": 1},
			"dead_letter": {"export": {"destination": "plain"}}}`, refusing.URL)
		sendBoth := func() {
			api.Send("plain", "message")
			s.publish("events", "event")
			t.Pause(100 * time.Millisecond)
		}
		for range 3 {
			sendBoth() // the lanes have idle connections afterwards
		}
		receiver.Await(t, 6, testreceiver.Any)
		refused := api.Send("refused", "")
		c.beginLoad()

		await := c.inBackground("n2")
		sendBoth()
		api.AwaitState(refused, sealanev1.GenerationState_DEAD_LETTERED)
		await()
		s.equal("requests at the end of the stop", receiver.Count(), 6)
		c.Start("n2")
		receiver.Await(t, 9, testreceiver.Any)
	})
}

// The writes never pause, so only a refusal of further ones lets a round have them all.
func TestArchiveHasTheLastWriteBeforeAStop(t *testing.T) {
	t.Parallel()
	testnode.Simulate(t, func(t *testnode.T) {
		c := startStopping(t, 3, 3)
		c.receiver.Hurry()
		c.Stop("n1")
		c.awaitArchive("n2") // n2 is the writer now
		c.load = testapi.NewLoad(t, time.Millisecond)
		c.load.MayFail = true
		t.Network.Delay("n2", "n3", 5*time.Millisecond) // so that time passes between n2's last round and its exit
		survivor := t.Client(c.Node("n3").GRPCAddr(), client.Options{Static: true, RetryFor: time.Second})
		for range 4 {
			c.load.Add(survivor, "slow")
		}
		t.Pause(100 * time.Millisecond)
		c.Stop("n2")
		c.Stop("n3")
		c.audit()
	})
}

// While n1 is down, the stop of n2 holds every shard. The hold must end when n1 returns, also if n2 has died meanwhile.
func TestHoldOfAStoppingNodeLapses(t *testing.T) {
	testscale.Check(t)
	t.Parallel()
	for _, dies := range []bool{false, true} {
		t.Run(fmt.Sprint("dies=", dies), func(t *testing.T) {
			testnode.Simulate(t, func(t *testnode.T) {
				c := startStopping(t, 3, 3)
				wantSending := c.quick()
				c.Stop("n1")
				c.beginLoad()
				await := c.inBackground("n2")
				defer await()
				if dies {
					c.Machines["n2"].Sever()
				}
				c.Start("n1")
				wantSending("n3", 6*time.Second)
			})
		})
	}
}

func TestStopWaitsNoLongerThanItMay(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		drain       time.Duration
		timeout     string
		least, most time.Duration
	}{
		"the attempt's deadline":  {config.DefaultDrain, "30s", 30 * time.Second, 31 * time.Second},
		"the service files":       {config.DefaultDrain, "120s", 45 * time.Second, 55 * time.Second},
		"a written drain timeout": {2 * time.Second, "30s", 2 * time.Second, 3 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			testnode.Simulate(t, func(t *testnode.T) {
				c := t.StartCluster(1, func(cfg *server.Config) { cfg.DrainTimeout = test.drain })
				receiver := testreceiver.Start(t, testreceiver.Always(testreceiver.Hung))
				c.API().Define(`{"name": "hung", "http": {"url": %q, "timeout": %q}}`, receiver.URL, test.timeout)
				began := time.Now()
				c.API().Send("hung", "")
				receiver.Await(t, 1, testreceiver.Any)
				c.Stop("n1")
				if took := time.Since(began); took < test.least || took > test.most {
					t.Errorf("the stop took %s, want %s to %s", took, test.least, test.most)
				}
			})
		})
	}
}
