package node

import (
	"fmt"
	"maps"
	"math"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testnode/simnet"
	"github.com/sealane/sealane/test/support/testscale"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// customerSite is a cluster with one customer, who has a quota of stored bytes and a page of messages.
type customerSite struct {
	*trio
	as       []string
	url      string
	holders  []string // the nodes that have the customer's shard
	others   []string
	stranger *streamer // calls through the first of the others, which does not lead the control group
}

func startCustomerSite(t *testnode.T, nodes int, shards uint32) *customerSite {
	recv := newReceiver(t)
	c := &customerSite{url: recv.URL + "/ok"}
	c.trio = startCluster(t, nodes, func(cfg *server.Config) { cfg.Shards = min(shards, 16) })
	s := c.through("n1")
	s.operate(fmt.Sprintf(`"add_shards": {"to": %d}`, shards))
	c.until(t.Context(), "n1", "no replica is on the move", func(now *sealanev1.Cluster) bool {
		return replicated(3)(now) && len(now.GetFindings()) == 0
	})
	c.as = s.signUp("acme", c.url, `, "quota": {"stored_bytes": 1000000000}`)
	var number uint16
	for range 50 {
		number = s.shardAt(s.publish("events", "{}", c.as...).Position)
	}
	s.until("the events arrive", func() bool { return len(recv.requests()) == 50 })
	for _, id := range slices.Sorted(maps.Keys(c.Nodes())) {
		if partsOf(c.Node(id)).Groups.Shards()[number].Here() != nil {
			c.holders = append(c.holders, id)
		} else {
			c.others = append(c.others, id)
		}
	}
	// The control group's leader needs no read barriers, so a sign-up through it would cost a quarter as much.
	if partsOf(c.Node(c.others[0])).Groups.Control.Ref.Leads() {
		slices.Reverse(c.others)
	}
	c.stranger = c.through(c.others[0])
	return c
}

// cost returns the traffic between nodes during a call. Heartbeats can only add to it, so it takes the least of several
// tries.
func (c *customerSite) cost(pause time.Duration, call func(try int)) simnet.Traffic {
	least := simnet.Traffic{Writes: math.MaxInt, Bytes: math.MaxInt}
	for try := range 3 {
		c.t.Pause(pause + 137*time.Millisecond)
		before := c.t.Network.Carried(testnode.ClientHost)
		call(try)
		after := c.t.Network.Carried(testnode.ClientHost)
		least.Writes = min(least.Writes, after.Writes-before.Writes)
		least.Bytes = min(least.Bytes, after.Bytes-before.Bytes)
	}
	return least
}

func (c *customerSite) listMessages() {
	page := rest(c.stranger, &sealanev1.ListMessagesResponse{}, "GET messages?page_size=50", "", c.as...)
	c.stranger.equal("the messages of a page", len(page.Messages), 50)
}

func TestCostOfACustomersCalls(t *testing.T) {
	testscale.Nightly(t)
	measure := func(nodes int, shards uint32) (costs map[string]simnet.Traffic) {
		testnode.Simulate(t, func(t *testnode.T) {
			c := startCustomerSite(t, nodes, shards)
			costs = map[string]simnet.Traffic{
				// After this pause the node measures the customer's stored bytes again.
				"publish": c.cost(11*time.Second, func(int) { c.stranger.publish("events", "{}", c.as...) }),
				"page":    c.cost(0, func(int) { c.listMessages() }),
				"sign-up": c.cost(0, func(try int) { c.stranger.signUp(fmt.Sprint("new", try), c.url, "") }),
			}
		})
		t.Logf("%d nodes and %d shards: %+v", nodes, shards, costs)
		return costs
	}
	const fewNodes = 5
	nodes := testscale.Pick(6, 15)
	small, large := measure(fewNodes, 16), measure(nodes, testscale.Pick[uint32](48, 256))
	for call, was := range small {
		most := simnet.Traffic{Writes: 2 * was.Writes, Bytes: 2 * was.Bytes}
		if call == "sign-up" {
			// Every node stores the catalog, so a new customer must reach each of them.
			most = simnet.Traffic{Writes: was.Writes * nodes / (fewNodes - 1), Bytes: was.Bytes * nodes / (fewNodes - 1)}
		}
		if now := large[call]; now.Writes > most.Writes || now.Bytes > most.Bytes {
			t.Errorf("a %s costs %+v in the large cluster, want at most %+v", call, now, most)
		}
	}
	if page := small["page"]; page.Writes > 10 {
		t.Errorf("a page of messages costs %+v, as if it were read key by key", page)
	}
}

func TestFrozenNodeDelaysOnlyItsCustomers(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		c := startCustomerSite(t, 5, 16)
		// A list of entries confirms its stream's definition with the control group's leader, so that node must run.
		frozen, caller := c.others[0], c.through(c.others[1])
		for id := range c.Nodes() {
			t.Network.Hold(id, frozen)
			t.Network.Hold(frozen, id)
		}
		defer t.Network.Heal()
		for _, path := range []string{"messages", "deadLetters", "uncertainAttempts", "lanes", "overview", "streams/events/entries"} {
			began := time.Now()
			code, body := caller.node().raw(t, "GET", "/v1/"+path, nil, c.as...)
			if took := time.Since(began); code != 200 || took > 100*time.Millisecond { // of fake time
				t.Errorf("%s: %d after %s: %.200s", path, code, took, body)
			}
		}
	})
}

// The calling node has caught up with the control group already, so a second round trip would only delay the read.
func TestRehearsalDoesNotCatchUp(t *testing.T) {
	testscale.Check(t)
	const delay = 100 * time.Millisecond // of fake time
	testnode.Simulate(t, func(t *testnode.T) {
		c := startCustomerSite(t, 5, 4)
		control := partsOf(c.Node(c.others[0])).Groups.Control.Group
		number := c.stranger.shardAt(c.stranger.publish("events", "{}", c.as...).Position)
		for _, holder := range c.holders { // at most one of them leads the control group
			c.stranger.operate(fmt.Sprintf(`"transfer_leadership": {"shard": %d, "to_node_id": %q}`, number, holder))
			t.Pause(5 * time.Second)
			t.Network.Slow(holder, control.LeaderNode(), delay, 0)
			before := control.Applied()
			began := time.Now()
			rest(c.stranger, &sealanev1.ListEntriesResponse{}, "GET streams/events/entries", "", c.as...)
			if took := time.Since(began); took >= delay {
				t.Errorf("the read took %v, so %s has asked the control group's leader", took, holder)
			}
			t.Network.Heal()
			t.Pause(100 * time.Millisecond)
			c.stranger.equal("the entries of the control group", control.Applied()-before, uint64(0))
		}
	})
}

func TestStatusCountsEveryShard(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		c := startCluster(t, 5)
		s := c.through()
		s.put("destinations/later", `{"http": {"url": "http://127.0.0.1:1/"}, "lane": {"spread": 4}}`)
		for range 40 {
			rest(s, &sealanev1.SubmitResponse{}, "POST messages", `{"destination": "later", "payload": "eA=="}`)
		}
		for id := range c.Nodes() {
			c.until(t.Context(), id, "all messages are counted", func(now *sealanev1.Cluster) bool {
				pending := uint64(0)
				for _, sh := range now.GetShards() {
					pending += sh.GetPending()
				}
				return pending == 40
			})
		}
	})
}

// A node that is cut off knows neither a customer's first definition nor an added shard. It must not answer that the
// customer has no messages, or that the cluster has no such shard.
func TestNodeWithAnOldCatalogDeniesNothing(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		c := startCluster(t, 4, func(cfg *server.Config) { cfg.Shards = 1 })
		s, behind := c.through("n1"), c.through("n4")
		rest(behind, &sealanev1.CreateNamespaceResponse{}, "POST namespaces", `{"name": "acme", "reason": "test"}`)
		as := []string{"Sealane-Namespace", "acme"}
		for id := range c.Nodes() {
			t.Network.Hold(id, "n4")
			t.Network.Hold("n4", id)
		}
		t.Pause(10 * time.Second)
		submitTo := func(name string) *sealanev1.SubmitResponse {
			rest(s, &sealanev1.ApplyDestinationResponse{}, "PUT destinations/"+name, `{"http": {"url": "http://127.0.0.1:1/"}}`, as...)
			return rest(s, &sealanev1.SubmitResponse{}, "POST destinations/"+name+"/messages", "{}", as...)
		}
		old := submitTo("old")
		s.operate(`"add_shards": {"to": 2}`)
		added := submitTo("added")
		s.equal("the shard of the second message", s.shardAt(added.Position), uint16(1))

		wanted := map[string]string{
			"messages?consistency=linearizable":                 old.MessageId,
			"messages?consistency=linearizable&destination=old": old.MessageId,
			"lanes?consistency=linearizable":                    `"added"`,
			"messages?positions=" + old.Position:                old.MessageId,
			"lanes?destination=old&positions=" + old.Position:   `"old"`,
			"messages?positions=" + added.Position:              added.MessageId,
			"eventTraces?id_or_key=" + old.MessageId:            old.MessageId,
			"messages/" + added.MessageId:                       added.MessageId,
		}
		for path := range wanted {
			code, body := behind.node().raw(t, "GET", "/v1/"+path, nil, as...)
			if code != http.StatusServiceUnavailable && !strings.Contains(string(body), `"PENDING"`) {
				t.Errorf("%s: %d %.300s", path, code, body)
			}
		}
		t.Network.Heal()
		for path, text := range wanted {
			s.until(path, func() bool {
				_, body := behind.node().raw(t, "GET", "/v1/"+path, nil, as...)
				return strings.Contains(string(body), text)
			})
		}
	})
}
