package node

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testscale"
)

const oneDay = 24 * time.Hour

func (s *streamer) history(query string, header ...string) *sealanev1.History {
	s.t.Helper()
	rows := rest(s, &sealanev1.ListHistoriesResponse{}, "GET histories?"+query, "", header...).Histories
	expect(s, "the histories of "+query, len(rows), 1)
	return rows[0]
}

func usageIn(p *sealanev1.HistoryPeriod) record.Usage {
	u := p.GetUsage()
	return record.Usage{
		Accepted: u.GetAccepted(), AcceptedBytes: u.GetAcceptedBytes(),
		Published: u.GetPublished(), PublishedBytes: u.GetPublishedBytes(),
		Delivered: u.GetDelivered(), DeliveredBytes: u.GetDeliveredBytes(),
	}
}

// sendPairs submits n messages to the endpoint hook, publishes n events for it, and waits until none is pending.
func (s *streamer) sendPairs(n int, as ...string) {
	s.t.Helper()
	for range n {
		event := s.publish("events", "{}", as...).EventId
		keyed := append([]string{"Idempotency-Key", event}, as...)
		for range 2 { // the repeat must count nothing
			rest(s, &sealanev1.SubmitResponse{}, "POST destinations/hook/messages", "12345", keyed...)
		}
		s.until("the event has a message", func() bool {
			return len(rest(s, &sealanev1.ListMessagesResponse{}, "GET messages?event_id="+event, "", as...).Messages) > 0
		})
	}
	s.until("nothing is pending", func() bool {
		const pending = "GET messages?pending=true&consistency=linearizable"
		return len(rest(s, &sealanev1.ListMessagesResponse{}, pending, "", as...).Messages) == 0
	})
}

// usageOfPairs is what sendPairs counts.
func usageOfPairs(n uint64) record.Usage {
	return record.Usage{
		Accepted: n, AcceptedBytes: 5 * n, Published: n, PublishedBytes: 2 * n, Delivered: 2 * n, DeliveredBytes: 7 * n,
	}
}

// wantPairs checks the usage and the hours of the default ranges, through every node.
func (s *streamer) wantPairs(when string, n uint64, as ...string) {
	s.t.Helper()
	for range s.nodes {
		total := s.history("", as...).Total
		expect(s, "the usage "+when, usageIn(total), usageOfPairs(n))
		expect(s, "the coverage "+when, total.Coverage, sealanev1.Coverage_COMPLETE)
	}
	for range s.nodes {
		total := s.history("destination=hook&consistency=linearizable", as...).Total
		expect(s, "the deliveries "+when, total.Outcomes.Delivered, 2*n)
	}
}

// restartAfter stops all nodes for a while. Nodes that ran meanwhile would make days of fake time slow.
func (c *trio) restartAfter(d time.Duration) *streamer {
	c.StopAll()
	pass(d)
	c.StartAll()
	return c.through()
}

func TestHistoryIsExactInACluster(t *testing.T) {
	testscale.Check(t)
	testnode.Simulate(t, func(t *testnode.T) {
		c := startCluster(t, 7, func(cfg *server.Config) { cfg.Shards = 3 })
		c.until(t.Context(), "n1", "all voters", replicated(3))
		s := c.through()
		s.put("streams/events", `{"partitions": 3}`)
		s.put("destinations/hook", `{"http": {"url": "`+newReceiver(t).URL+`"}, "lane": {"spread": 3},
			"profile": "none", "subscribe": {"stream": "events"}}`)
		s.sendPairs(8)
		s.wantPairs("at first", 8)
		expect(s, "the shards asked", len(rest(s, &sealanev1.ListHistoriesResponse{}, "GET histories", "").Reads), 3)

		leader := partsOf(c.Node("n1")).Groups.Shards()[0].Ref.Leader()
		c.Machines[leader].Sever() // so that it cannot hand over its shards
		c.Stop(leader)
		s = c.through()
		s.sendPairs(2)
		s.wantPairs("after a failover", 10)

		s = c.restartAfter(2 * time.Hour)
		s.sendPairs(1)
		s.wantPairs("after a restart", 11)
		hours := s.history("destination=hook&consistency=linearizable").Periods
		for i, want := range []uint64{20, 0, 2} {
			expect(s, fmt.Sprint("the deliveries of hour ", i), hours[21+i].Outcomes.Delivered, want)
		}

		s.operate(`"add_shards": {"to": 4}`)
		s.put("streams/wide", `{"partitions": 4}`)
		expect(s, "the shards asked", len(rest(s, &sealanev1.ListHistoriesResponse{}, "GET histories", "").Reads), 4)
		s.wantPairs("with an added shard", 11)

		restored := s.backUpAndRestore()
		s.sendPairs(1)
		expect(s, "the usage after a restore", usageIn(restored.history("").Total), usageOfPairs(11))
		expect(s, "the deliveries after a restore", restored.history("destination=hook").Total.Outcomes.Delivered, 22)
	})
}

func TestHistoryMarksWhatARestoreHasLost(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		c := startCluster(t, 1, func(cfg *server.Config) { cfg.Shards = 1 })
		s := c.through()
		acme := s.signUp("acme", newReceiver(t).URL, "")
		s.sendPairs(2, acme...)
		dir := t.Backup(s.node().cluster)
		c.StopAll()
		pass(2 * oneDay)

		s, _ = restoreAlone(t, dir)
		days := s.history("", acme...).Periods[26:]
		for i, want := range []string{"COMPLETE", "PARTIAL", "UNKNOWN", "PARTIAL"} {
			expect(s, fmt.Sprint("the coverage of day ", i), days[i].Coverage.String(), want)
		}
		expect(s, "the day of the backup", usageIn(days[1]), usageOfPairs(2))
		expect(s, "a lost hour", s.history("destination=hook", acme...).Periods[0].Coverage, sealanev1.Coverage_UNKNOWN)
	})
}

func TestUsageIsNeverLowForLackOfAShard(t *testing.T) {
	testscale.Check(t)
	testnode.Simulate(t, func(t *testnode.T) {
		c := startCustomerSite(t, 7, 4)
		s := c.stranger
		page := &sealanev1.ListHistoriesResponse{}
		cost := c.cost(0, func(int) { rest(s, page, "GET histories?consistency=local", "", c.as...) })
		expect(s, "the shards asked", len(page.Reads), 1)
		if cost.Writes > 14 {
			t.Errorf("the usage costs %+v, as if it were read key by key", cost)
		}
		ahead := fmt.Sprintf("GET histories?wait=0s&positions=%d:999999", s.shardAt(page.Reads[0].AppliedPosition))
		expect(s, "the rows of a pending read", len(rest(s, page, ahead, "", c.as...).Histories), 0)

		// The holders still reach the other nodes, so the control group has a leader while the customer's shard has none.
		for _, from := range c.holders {
			for _, to := range c.holders {
				t.Network.Hold(from, to)
			}
		}
		t.Pause(20 * time.Second)
		for _, caller := range []*streamer{s, c.through(c.holders[0])} {
			for _, query := range []string{"", "all_namespaces=true"} {
				code, body := caller.node().raw(t, "GET", "/v1/histories?"+query, nil, c.as...)
				expect(s, string(body), code, http.StatusServiceUnavailable)
			}
			expect(s, "a chart", caller.history("destination=hook", c.as...).Total.Outcomes.Succeeded, 50)
		}
		t.Network.Heal()
		expect(s, "the events", s.history("", c.as...).Total.Usage.Published, 50)
	})
}

func TestUsageOutlivesMessagesAndEndpoints(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		c := startCluster(t, 1, func(cfg *server.Config) { cfg.Shards = 1 })
		s := c.through()
		first := "since=" + time.Now().UTC().Format(time.RFC3339)
		s.put("streams/events", `{}`)
		s.put("destinations/hook", `{"http": {"url": "`+newReceiver(t).URL+`"}, "subscribe": {"stream": "events"},
			"profile": "none", "retention": "3600s", "idempotency_window": "3600s"}`)
		s.sendPairs(3)
		s = c.restartAfter(5 * time.Hour)
		pass(2 * time.Minute)
		expect(s, "the messages", len(rest(s, &sealanev1.ListMessagesResponse{}, "GET messages", "").Messages), 0)
		s.wantPairs("after the retention", 3)

		s = c.restartAfter(9 * oneDay)
		pass(20 * time.Minute) // after so long a stop, a single node distrusts its clock for a while
		expect(s, "a removed hour", s.history("destination=hook&" + first).Periods[0].Coverage, sealanev1.Coverage_UNKNOWN)
		s.sendPairs(1)
		s.deleteDestination("hook")
		s = c.restartAfter(5 * time.Hour)
		pass(20 * time.Minute)
		s.refused("GET histories?destination=hook", "", "DESTINATION_NOT_FOUND", "hook")
		days := s.history(first).Periods
		expect(s, "the days", len(days), 10)
		expect(s, "the first day", usageIn(days[0]), usageOfPairs(3))
		expect(s, "the day of the erasure", usageIn(days[9]), usageOfPairs(1))
	})
}

func TestHistoryBeginsWithTheUpgrade(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		c := startWithOldShard(t, rules.Version(rules.History)-1)
		s := c.through()
		receiver := newReceiver(t)
		s.put("destinations/hook", `{"http": {"url": "`+receiver.URL+`"}}`)
		submit := func() {
			rest(s, &sealanev1.SubmitResponse{}, "POST destinations/hook/messages", "x")
			s.newestMessage("hook", "DELIVERED")
		}
		submit()
		for _, query := range []string{"", "destination=hook", "all_namespaces=true"} {
			expect(s, "before the upgrade", s.history(query).Total.Coverage, sealanev1.Coverage_UNKNOWN)
		}
		s.operate(`"upgrade_cluster": {}`)
		submit()
		expect(s, "the accepted messages", s.history("").Total.Usage.Accepted, 1)

		wantEnd := func(query string) {
			periods := s.history(query).Periods
			last := periods[len(periods)-3:]
			expect(s, "before the upgrade", last[0].Coverage, sealanev1.Coverage_UNKNOWN)
			expect(s, "the period of the upgrade", last[1].Coverage, sealanev1.Coverage_PARTIAL)
			expect(s, "after the upgrade", last[2].Coverage, sealanev1.Coverage_COMPLETE)
		}
		s = c.restartAfter(time.Hour)
		wantEnd("destination=hook")
		s = c.restartAfter(23 * time.Hour)
		wantEnd("")
		later := s.signUp("later", receiver.URL, "")
		s.sendPairs(1, later...)
		s.wantPairs("of a later customer", 1, later...)
	})
}

func TestPagesOfUsage(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		c := startCluster(t, 1, func(cfg *server.Config) { cfg.Shards = 1 })
		s := c.through()
		for i := range 21 {
			s.customer(fmt.Sprint("cus_", i), "")
		}
		since := time.Now().Add(-499 * oneDay).UTC().Format(time.RFC3339)
		list := "GET histories?all_namespaces=true&total_only=true&name_prefix=cus&since=" + since
		first := rest(s, &sealanev1.ListHistoriesResponse{}, list, "")
		expect(s, "the rows of 500 days", len(first.Histories), 20)
		expect(s, "the periods", len(first.Histories[0].Periods), 0)

		s = c.restartAfter(oneDay)
		token := "&page_token=" + url.QueryEscape(first.NextPageToken)
		second := rest(s, &sealanev1.ListHistoriesResponse{}, list+token, "")
		expect(s, "the last row", second.Histories[0].Namespace, "cus_9")
		expect(s, "the last token", second.NextPageToken, "")
		expect(s, "the end, a day later", second.Histories[0].Total.End.Seconds, first.Histories[0].Total.End.Seconds)

		s.refused(list, "", "INVALID_REQUEST", "501 days, the limit is 500")
		s.refused("GET histories?label=plan", "", "INVALID_REQUEST", "label needs all_namespaces")
		s.refused("GET histories?all_namespaces=true&destination=hook", "", "INVALID_REQUEST", "excludes destination")
	})
}

func (p *platformBench) usageOfCustomers(t *testnode.T) {
	s := p.platform(t)
	acme := s.signUp("acme", p.receiver.URL, `, "labels": {"account": "1042"}`)
	s.sendPairs(2, acme...)
	s.sendPairs(1, s.signUp("acme2", p.receiver.URL, "")...)
	type row struct {
		name, account string
		deleted       bool
		usage         record.Usage
	}
	all := func(req *sealanev1.ListHistoriesRequest) (rows []row) {
		req.AllNamespaces, req.PageSize = true, 1
		for h, err := range p.dial(t, p.key).Histories(t.Context(), req) {
			s.must(err)
			expect(s, "the coverage", h.Total.Coverage, sealanev1.Coverage_COMPLETE)
			rows = append(rows, row{h.Namespace, h.Labels["account"], h.DeletedAt != nil, usageIn(h.Total)})
		}
		return rows
	}
	want := []row{
		{"acme", "1042", false, usageOfPairs(2)}, {"acme2", "", false, usageOfPairs(1)}, {name: "default"}, {name: "elsewhere"},
	}
	expect(s, "all customers", all(&sealanev1.ListHistoriesRequest{}), want)
	expect(s, "the label", s.history("all_namespaces=true&label=account").Labels["account"], "1042")

	tenant := p.with(t, s.tenantKey("acme"))
	tenant.wantPairs("for the customer's own key", 2)
	expect(s, "the labels that the customer sees", len(tenant.history("").Labels), 0)
	tenant.refused("GET histories?all_namespaces=true", "", "ROLE_REQUIRED", "platform")

	// Reports are made throughout the deletion, which moves the usage.
	deleted := make(chan error)
	go func() {
		_, err := p.dial(t, p.key).DeleteNamespaceNow(t.Context(), "acme", "left")
		deleted <- err
	}()
	for gone := false; !gone; pass(time.Millisecond) {
		h := s.history("all_namespaces=true&label=account")
		expect(s, "during the deletion", usageIn(h.Total), usageOfPairs(2))
		gone = h.DeletedAt != nil
	}
	s.must(<-deleted)
	want[0].deleted = true
	expect(s, "after the deletion", all(&sealanev1.ListHistoriesRequest{}), want)

	s.signUp("acme", p.receiver.URL, `, "labels": {"account": "2000"}`)
	s.wantPairs("of the name's next owner", 0, acme...)
	s.sendPairs(3, acme...)
	want = slices.Insert(want, 1, row{"acme", "2000", false, usageOfPairs(3)})
	expect(s, "with the next owner", all(&sealanev1.ListHistoriesRequest{}), want)
	expect(s, "by prefix", all(&sealanev1.ListHistoriesRequest{NamePrefix: "acme2"}), want[2:3])
	expect(s, "by label", all(&sealanev1.ListHistoriesRequest{Label: []string{"account=1042"}}), want[:1])
	later := time.Now().Add(2 * oneDay)
	afterwards := &sealanev1.ListHistoriesRequest{
		Label: []string{"account=1042"}, Since: timestamppb.New(later), Until: timestamppb.New(later.Add(oneDay)),
	}
	expect(s, "in a later range", len(all(afterwards)), 0)
}

func TestUsageOfADeletedNamespaceSurvivesARestore(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		s := newStreamer(t, t.StartNode(testnode.Persistent))
		s.sendPairs(2, s.signUp("acme", newReceiver(t).URL, "")...)
		s.deleted(s.deleteNamespace("acme", "&now=true"))
		h := s.backUpAndRestore().history("all_namespaces=true&name_prefix=acme")
		expect(s, "the usage", usageIn(h.Total), usageOfPairs(2))
		expect(s, "the coverage", h.Total.Coverage, sealanev1.Coverage_COMPLETE)
	})
}

func portalHistory(c *portalCase) {
	u := c.customer
	slow := c.t.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { c.t.Pause(300 * time.Millisecond) }))
	u.put("destinations/hook", `{"http": {"url": "`+slow.URL+`"}, "subscribe": {"stream": "events"}}`)
	c.admin.sendPairs(1)
	outcomes := u.history("destination=hook").Periods[23].Outcomes
	expect(u, "the attempts", outcomes.Succeeded, 2)
	expect(u, "the fourth bound", outcomes.ResponseTimes[3].UpTo.AsDuration(), 500*time.Millisecond)
	expect(u, "the fourth bucket", outcomes.ResponseTimes[3].Count, 2)
	expect(u, "the mean", outcomes.MeanResponseTime.AsDuration().Truncate(100*time.Millisecond), 300*time.Millisecond)
	expect(u, "a node is named", strings.Contains(u.text("GET histories?destination=hook"), `"node"`), false)
	u.refused("GET histories", "", "INVALID_REQUEST", "destination is required")
	u.refused("GET histories?all_namespaces=true", "", "NOT_FOR_PORTAL", "all_namespaces")
}

func TestHistoryShowsAnOutageWithoutAttempts(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		s := startCluster(t, 1, func(cfg *server.Config) { cfg.Shards = 1 }).through()
		for name, url := range map[string]string{"refused": "http://127.0.0.1:9", "blocked": "http://192.0.2.1"} {
			s.put("destinations/"+name, `{"http": {"url": "`+url+`"}}`)
			rest(s, &sealanev1.SubmitResponse{}, "POST destinations/"+name+"/messages", "x", "Idempotency-Key", name)
			s.until("a failed connection of "+name, func() bool {
				return s.history("destination="+name).Total.Outcomes.FailedConnections > 0
			})
			expect(s, "the failed attempts of "+name, s.history("destination="+name).Total.Outcomes.Failed, 0)
		}
	})
}

func TestUsageAtALeaderThatLosesItsMajority(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		c := startCluster(t, 3, func(cfg *server.Config) { cfg.Shards = 1 })
		c.until(t.Context(), "n1", "all voters", replicated(3))
		leader := partsOf(c.Node("n1")).Groups.Control.Ref.Leader()
		s := c.through(leader)
		for id := range c.Machines {
			t.Network.Hold(leader, id)
		}
		_, body := s.node().raw(t, "GET", "/v1/histories", nil)
		for _, want := range []string{"READ_NOT_CONFIRMED", "stepped down"} {
			expect(s, string(body), strings.Contains(string(body), want), true)
		}
		t.Network.Heal()
	})
}
