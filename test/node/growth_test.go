package node

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testscale"
)

// through returns a streamer for the given nodes of a cluster, or for all that run.
func (c *trio) through(ids ...string) *streamer {
	if len(ids) == 0 {
		ids = slices.Sorted(maps.Keys(c.Nodes()))
	}
	var nodes []*server.Node
	for _, id := range ids {
		nodes = append(nodes, c.Node(id))
	}
	return newStreamer(c.t, nodes...)
}

// signUp makes a customer with a stream and an endpoint, and returns the header that selects it.
func (s *streamer) signUp(name, url, fields string) []string {
	s.t.Helper()
	body := fmt.Sprintf(`{"name": %q, "reason": "test", "streams": ["events"]%s}`, name, fields)
	rest(s, &sealanev1.CreateNamespaceResponse{}, "POST namespaces", body)
	as := []string{"Sealane-Namespace", name}
	body = fmt.Sprintf(`{"http": {"url": %q}, "profile": "none", "subscribe": {"stream": "events"}}`, url)
	rest(s, &sealanev1.ApplyDestinationResponse{}, "PUT destinations/hook", body, as...)
	return as
}

func (s *streamer) shardAt(position string) uint16 {
	s.t.Helper()
	p, err := record.ParsePosition(position)
	s.must(err)
	return p.Shard
}

func TestShardsAreAdded(t *testing.T) {
	testscale.Check(t)
	testnode.Simulate(t, func(t *testnode.T) {
		recv := newReceiver(t)
		c := startCluster(t, 3, func(cfg *server.Config) { cfg.Shards = 1 })
		s := c.through()
		old := s.signUp("old", recv.URL+"/ok", "")
		first := s.publish("events", "{}", append(old, "Idempotency-Key", "once")...)
		s.put("streams/failures", `{}`)
		failing := fmt.Sprintf(`{"http": {"url": %q}, "retry": {"max_attempts": 1},
			"dead_letter": {"export": {"stream": "failures"}}}`, recv.URL+"/refuse")
		s.put("destinations/failing-before", failing)

		s.refused("POST operations", `{"operation_id": "a", "reason": "test", "add_shards": {"to": 257}}`, "INVALID_REQUEST", "256")
		s.operate(`"add_shards": {"to": 20}`)
		s.operate(`"add_shards": {"to": 20}`)
		s.refused("POST operations", `{"operation_id": "b", "reason": "test", "add_shards": {"to": 4}}`, "INVALID_REQUEST", "never removed")

		again := s.publish("events", "{}", append(old, "Idempotency-Key", "once")...)
		s.equal("a repeat after the growth", fmt.Sprint(again.EntryId, again.Deduplicated), fmt.Sprint(first.EntryId, true))
		used := map[uint16]bool{}
		for i := range 19 {
			as := s.signUp(fmt.Sprint("new", i), recv.URL+"/ok", "")
			used[s.shardAt(s.publish("events", "{}", as...).Position)] = true
		}
		s.equal("the shards of the new customers, and whether the old shard is one", fmt.Sprint(len(used), used[0]), "19 false")
		s.until("all events arrive", func() bool { return len(recv.requests()) == 20 })

		// The target of the export was defined when the shard of this destination did not exist.
		s.put("destinations/failing-after", failing)
		s.put("subscriptions/triage", `{"stream": "failures"}`)
		rest(s, &sealanev1.SubmitResponse{}, "POST messages", `{"destination": "failing-after", "payload": "eA=="}`)
		s.take("triage", 1)

		// The nodes are still configured with the shards of their first day.
		c.StopAll()
		c.StartAll()
		c.until(t.Context(), "n2", "all shards are back", func(now *sealanev1.Cluster) bool {
			return len(now.GetShards()) == 20 && replicated(3)(now)
		})

		// The added shards have taken no snapshot yet, so the new node gets their state from their first entry.
		c.Join("n4", "n1")
		c.until(t.Context(), "n4", "the new node has its share", func(now *sealanev1.Cluster) bool {
			without := slices.DeleteFunc(slices.Clone(now.GetShards()), func(sh *sealanev1.Shard) bool {
				return slices.ContainsFunc(sh.GetReplicas(), func(r *sealanev1.Replica) bool { return r.GetNodeId() == "n4" })
			})
			return len(without) == 5 && replicated(3)(now)
		})
		c.through().operate(`"verify_digests": {}`)
	})
}

// startOneShard starts three nodes with one shard, each on a volume of the given size.
func startOneShard(t *testnode.T, volume int64) *trio {
	c := &trio{t.NewCluster(3, func(cfg *server.Config) { cfg.Shards = 1 }), t}
	for _, m := range c.Machines {
		m.UseVolume(volume)
	}
	c.StartAll()
	c.until(t.Context(), "n1", "all voters", replicated(3))
	return c
}

// beginGrowth begins to add shards, and returns a function that reads the operation.
func (s *streamer) beginGrowth(shards int) func() *sealanev1.Operation {
	rest(s, &sealanev1.Operation{}, "POST operations",
		fmt.Sprintf(`{"operation_id": "grow", "reason": "test", "add_shards": {"to": %d}}`, shards))
	return func() *sealanev1.Operation { return rest(s, &sealanev1.Operation{}, "GET operations/grow", "") }
}

func TestAddingShardsWaitsForDiskSpace(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		c := startOneShard(t, smallVolume)
		s := c.through("n1")
		s.put("streams/old", `{}`)

		full := c.Machines["n3"]
		c.Stop("n3")
		full.Config.MinFreeBytes = smallVolume
		c.Start("n3")
		t.Pause(10 * time.Second)
		operation := s.beginGrowth(4)
		s.until("the operation names the full node", func() bool {
			return strings.Contains(operation().String(), "1 of 4 shards are open; node n3 is low on disk space")
		})
		s.publish("old", "x")

		c.Stop("n3")
		full.UseVolume(largeVolume)
		c.Start("n3")
		s.until("the operation goes on", func() bool { return operation().State == sealanev1.OperationState_COMPLETED })
		c.until(t.Context(), "n3", "all shards have their voters", func(now *sealanev1.Cluster) bool {
			return len(now.GetShards()) == 4 && replicated(3)(now)
		})
	})
}

func TestDiskFillsWhileShardsAreAdded(t *testing.T) {
	testscale.Check(t)
	testnode.Simulate(t, func(t *testnode.T) {
		const shards = 20
		c := startOneShard(t, largeVolume)
		s := c.through("n1")
		operation := s.beginGrowth(shards)
		s.until("the first new shards begin", func() bool { return len(partsOf(c.Node("n3")).Groups.Shards()) > 1 })
		if operation().State == sealanev1.OperationState_COMPLETED {
			t.Fatal("the operation has ended before the disk filled")
		}

		c.Machines["n3"].SetFreeSpace(16 << 20)
		t.Pause(time.Minute)
		s.contains("the findings", fmt.Sprint(c.status(t.Context(), "n1").GetFindings()), "disk")

		c.Machines["n3"].SetFreeSpace(largeVolume)
		s.until("the operation ends", func() bool { return operation().State == sealanev1.OperationState_COMPLETED })
		c.until(t.Context(), "n3", "all shards have their voters", func(now *sealanev1.Cluster) bool {
			return len(now.GetShards()) == shards && replicated(3)(now)
		})
		s.operate(`"verify_digests": {}`)
	})
}

func TestFiveReplicasSurviveAnyTwoNodes(t *testing.T) {
	testscale.Check(t)
	testnode.Simulate(t, func(t *testnode.T) {
		c := startCluster(t, 4, func(cfg *server.Config) { cfg.Replicas = 5 })
		c.until(t.Context(), "n1", "the status misses the fifth node", func(now *sealanev1.Cluster) bool {
			return now.GetReplicationFactor() == 5 && now.GetToleratedNodeFailures() == 1 &&
				strings.Contains(fmt.Sprint(now.GetFindings()), "3 of 5") &&
				strings.Contains(fmt.Sprint(now.GetFindings()), "set-replicas 3")
		})
		c.Join("n5", "n1")
		c.Join("n6", "n1")
		tolerates := func(nodes uint32) func(*sealanev1.Cluster) bool {
			return func(now *sealanev1.Cluster) bool { return now.GetToleratedNodeFailures() == nodes }
		}
		c.until(t.Context(), "n1", "five vote", replicated(5))
		c.until(t.Context(), "n6", "two nodes may fail", tolerates(2))
		c.through().put("streams/wide", `{"partitions": 4}`)

		for _, two := range [][]string{{"n1", "n2"}, {"n3", "n5"}, {"n4", "n1"}} {
			for _, id := range two {
				c.Machines[id].Sever()
				c.Stop(id)
			}
			s, written := c.through(), map[uint16]bool{}
			s.until("every shard takes a write", func() bool {
				written[s.shardAt(s.publish("wide", "x").Position)] = true
				return len(written) == 4
			})
			s.put("streams/without-"+two[0], `{}`)
			c.until(t.Context(), "n6", "no further node may fail", tolerates(0))
			c.Start(two...)
			c.until(t.Context(), "n6", "two nodes may fail again", tolerates(2))
		}

		c.through().operate(`"set_replicas": {"replicas": 3}`)
		c.Restart("n1")
		t.Pause(15 * time.Second)
		c.until(t.Context(), "n1", "the setting does not undo the operation", func(now *sealanev1.Cluster) bool {
			return replicated(3)(now) && strings.Contains(fmt.Sprint(now.GetFindings()), "replicas is ignored")
		})
	})
}

func TestPartitionsAtSignUp(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		s, url := startCluster(t, 1).through(), newReceiver(t).URL+"/ok"
		partitions := func(as []string) uint32 {
			return rest(s, &sealanev1.Stream{}, "GET streams/events", "", as...).Partitions
		}
		s.equal("by default", partitions(s.signUp("a", url, "")), 1)
		rest(s, &sealanev1.ApplyPlatformResponse{}, "PUT platform", `{"namespace_defaults": {"partitions": 2}}`)
		s.equal("by the platform", partitions(s.signUp("b", url, "")), 2)
		s.equal("by the request", partitions(s.signUp("c", url, `, "partitions": 3`)), 3)
		s.put("streams/narrow", `{}`)
		s.refused("PUT streams/narrow", `{"partitions": 2}`, "INVALID_REQUEST", "create another stream")

		const request = `{"name": "d", "reason": "test", "streams": ["events"], `
		s.refused("POST namespaces", request+`"partitions": 65}`, "INVALID_REQUEST", "want 1 to 64")
		s.refused("POST namespaces", request+`"partitions": 4, "quota": {"partitions": 3}}`, "INVALID_REQUEST", "quota.partitions")
	})
}

// The steps are those of the manual. Events are published between all of them.
func TestCustomerMovesToAWiderStream(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		recv := newReceiver(t)
		s := startCluster(t, 3).through()
		as := s.signUp("acme", recv.URL+"/ok", "")
		target := "events"
		var want []string
		step := func(call, body string) {
			if call != "" {
				rest(s, &sealanev1.ApplyStreamResponse{}, call, body, as...)
			}
			for range 5 {
				want = append(want, fmt.Sprint(len(want)))
				s.publish(target, want[len(want)-1], append(as, "Sealane-Ordering-Key", "one")...)
			}
		}
		step("PUT streams/wide", `{"partitions": 4}`)
		target = "wide"
		step("", "")
		s.until("the old stream is relayed", func() bool {
			return rest(s, &sealanev1.Subscription{}, "GET subscriptions/hook", "", as...).GetLag() == 0
		})
		step("PATCH destinations/hook", `{"subscribe": null}`)
		step("PUT subscriptions/hook", `{"type": "push", "stream": "wide", "destination": "hook", "start": "earliest"}`)
		step("PATCH destinations/hook", `{"subscribe": {"stream": "wide"}}`)

		t.Pause(time.Minute)
		var got []string
		for _, r := range recv.requests() {
			got = append(got, string(r.body))
		}
		s.equal("the events at the receiver", got, want)
	})
}

func TestShardsThatAreAddedAfterARestore(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		recv := newReceiver(t)
		s := startCluster(t, 1, func(cfg *server.Config) { cfg.Shards = 1 }).through()
		s.put("destinations/crm", fmt.Sprintf(`{"http": {"url": %q}}`, recv.URL+"/ok"))
		backUp := func() string { return t.Backup(s.node().cluster) }
		restore := func(dir string) {
			s, _ = restoreAlone(t, dir)
			s.operate(`"resume_cluster": {}`)
		}
		// grow publishes to a stream in an added shard, which is pushed to a destination in the first shard.
		grow := func() (entryID string) {
			s.operate(`"add_shards": {"to": 2}`)
			s.put("streams/late", `{}`)
			s.put("subscriptions/crm", `{"stream": "late", "destination": "crm"}`)
			event := s.publish("late", "x")
			s.equal("the stream's shard", s.shardAt(event.Position), 1)
			return event.EntryId
		}
		dir := backUp()
		lostEntry := grow()
		s.put("destinations/wide", fmt.Sprintf(`{"http": {"url": %q}, "lane": {"spread": 2}}`, recv.URL+"/refuse"))
		var lost *sealanev1.SubmitResponse
		s.until("a message in the added shard", func() bool {
			lost = rest(s, &sealanev1.SubmitResponse{}, "POST messages", `{"destination": "wide", "payload": "eA=="}`)
			return s.shardAt(lost.Position) == 1
		})

		restore(dir)
		s.refused("GET messages/"+lost.MessageId, "", "NOT_IN_BACKUP", "after the backup")
		if entry := grow(); entry == lostEntry {
			t.Errorf("%s names another entry after the restore", entry)
		}
		s.refused("GET messages/"+lost.MessageId, "", "NOT_IN_BACKUP", "after the backup")
		t.Pause(5 * time.Second)

		// Both shards count two restores, so the subscription goes on where it was.
		restore(backUp())
		s.publish("late", "y")
		t.Pause(5 * time.Second)
		page := rest(s, &sealanev1.ListMessagesResponse{}, "GET messages?destination=crm", "")
		s.equal("the messages of two entries", len(page.Messages), 2)
		checkShards(t, s.nodes[0].n)
	})
}

// oneShardWithoutKeptLogs makes a node need the state after a short absence.
func oneShardWithoutKeptLogs(cfg *server.Config) {
	cfg.Shards = 1
	cfg.Seams.SnapshotEntries = 20
	cfg.Seams.TrailingEntries = 32
	cfg.Seams.PinnedLogBytes = 1
}

func TestOutrunReplicaIsAFinding(t *testing.T) {
	testscale.Check(t)
	testnode.Simulate(t, func(t *testnode.T) {
		c := startCluster(t, 3, oneShardWithoutKeptLogs)
		c.Stop("n3")
		s := c.through()
		s.put("streams/busy", `{}`)
		load := func() {
			for range 100 {
				s.publish("busy", "x")
			}
		}
		load()
		for _, from := range []string{"n1", "n2"} {
			t.Network.Slow(from, "n3", 200*time.Millisecond, 0) // the shard writes more than it may keep in that time
		}
		c.Start("n3")
		outrun := func(now *sealanev1.Cluster) bool {
			return slices.ContainsFunc(now.GetFindings(), func(f *sealanev1.Finding) bool {
				return f.GetKind() == "replica_outrun" && f.GetNodeId() == "n3"
			})
		}
		s.until("the finding", func() bool {
			loaded := make(chan struct{})
			go func() { defer close(loaded); load() }()
			defer func() { <-loaded }()
			return outrun(c.status(t.Context(), "n1"))
		})
		t.Network.Heal()
		c.until(t.Context(), "n1", "the replica catches up without a load", func(now *sealanev1.Cluster) bool {
			return len(now.GetFindings()) == 0
		})
	})
}

func TestStatusNamesTheZonesThatMayFail(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		zones := map[string]string{"n1": "a", "n2": "a", "n3": "b"}
		c := startCluster(t, 3, func(cfg *server.Config) { cfg.Zone = zones[cfg.NodeID] })
		tolerates := func(want string) func(*sealanev1.Cluster) bool {
			return func(now *sealanev1.Cluster) bool {
				return fmt.Sprint(now.GetToleratedNodeFailures(), now.GetToleratedZones()) == want
			}
		}
		c.until(t.Context(), "n1", "only the small zone may fail", tolerates("1 [b]"))
		c.Stop("n2")
		c.until(t.Context(), "n1", "nothing more may fail", tolerates("0 []"))
	})
}
