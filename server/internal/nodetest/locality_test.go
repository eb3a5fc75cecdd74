package nodetest

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/sealane/sealane/internal/testnode"
	"github.com/sealane/sealane/internal/testnode/simnet"
	"github.com/sealane/sealane/internal/testscale"
	"github.com/sealane/sealane/server"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// customerSite is a cluster with one customer, who has a quota of stored bytes and a page of messages.
type customerSite struct {
	*trio
	as       []string
	url      string
	holders  []string // the nodes that have the customer's shard
	others   []string
	stranger *streamer // calls through the first of the others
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
	c.stranger = c.through(c.others[0])
	return c
}

// cost returns the traffic between nodes during a call. Heartbeats can only add to it, so it takes the least of several
// tries.
func (c *customerSite) cost(pause time.Duration, call func(try int)) simnet.Traffic {
	var tries []simnet.Traffic
	for try := range 3 {
		c.t.Pause(pause + 137*time.Millisecond)
		before := c.t.Network.Carried(testnode.ClientHost)
		call(try)
		after := c.t.Network.Carried(testnode.ClientHost)
		tries = append(tries, simnet.Traffic{Writes: after.Writes - before.Writes, Bytes: after.Bytes - before.Bytes})
	}
	return slices.MinFunc(tries, func(a, b simnet.Traffic) int { return cmp.Compare(a.Bytes, b.Bytes) })
}

func (c *customerSite) listMessages() {
	page := rest(c.stranger, &sealanev1.ListMessagesResponse{}, "GET messages?page_size=50", "", c.as...)
	c.stranger.equal("the messages of a page", len(page.Messages), 50)
}

func TestCostOfACustomersCalls(t *testing.T) {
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
		frozen := c.others[1]
		for id := range c.Nodes() {
			t.Network.Hold(id, frozen)
			t.Network.Hold(frozen, id)
		}
		defer t.Network.Heal()
		for _, path := range []string{"messages", "deadLetters", "uncertainAttempts", "lanes", "overview", "streams/events/entries"} {
			began := time.Now()
			code, body := c.stranger.node().raw(t, "GET", "/v1/"+path, nil, c.as...)
			if took := time.Since(began); code != 200 || took > 100*time.Millisecond { // of fake time
				t.Errorf("%s: %d after %s: %.200s", path, code, took, body)
			}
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
