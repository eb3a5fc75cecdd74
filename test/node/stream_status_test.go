package node

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/protobuf/types/known/durationpb"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testscale"
)

// expectAge checks that every node exports an age between two that the API reports.
func (s *streamer) expectAge(name string) {
	s.t.Helper()
	series := regexp.MustCompile(`sealane_subscription_oldest_unsettled_seconds\{.*subscription="` + name + `"\} (.*)`)
	for _, b := range s.nodes {
		s.until("the age in the metrics", func() bool { // the nodes' stamps can be a tick apart
			before := s.subscription(name).GetOldestUnsettledSeconds()
			_, page := b.raw(s.t, "GET", "/metrics", nil)
			found := series.FindSubmatch(page)
			if found == nil {
				return false
			}
			age, err := strconv.ParseFloat(string(found[1]), 64)
			return err == nil && before > 0 && age >= before && age <= s.subscription(name).GetOldestUnsettledSeconds()
		})
	}
}

func statusBehindAKey(s *streamer) {
	s.put("streams/one-key", `{}`)
	s.put("subscriptions/one-key", `{"stream":"one-key"}`)
	s.fill("one-key", 5000, func(_ int, m *sealanev1.PublishRequest) { m.OrderingKey = "account-7" })
	for range 20 {
		s.settle("one-key:ack", "", s.read("one-key", `{"consumer":"worker"}`).Deliveries...)
	}
	var now *sealanev1.Subscription
	s.until("the status without lag", func() bool {
		s.read("one-key", `{"consumer":"worker","timeout_ms":0}`)
		now = s.subscription("one-key")
		return now.GetLag() == 0 && now.Status == "lagging"
	})
	s.equal("pending", now.GetPending(), 5000-now.Totals.Acked)
	s.equal("the age is that of the waiting entries", now.GetOldestUnsettledSeconds() >= 3 && now.GetLagSeconds() == 0, true)
	s.equal(now.StatusReason, strings.Contains(now.StatusReason, `"account-7"`), true)
	s.equal("blocked", now.Blocked, "")
	s.expectAge("one-key")
}

func statusOfAHungHandler(s *streamer) {
	s.put("streams/hung", `{}`)
	s.put("subscriptions/hung", `{"stream":"hung","lease":"1s"}`)
	s.put("subscriptions/hung-unread", `{"stream":"hung"}`)
	s.publish("hung", "x")
	var held []*sealanev1.Delivery
	s.until("a lease that lasts", func() bool {
		held = s.read("hung", `{"consumer":"stuck"}`).Deliveries
		return len(held) == 1 && s.settle("hung:extend", `"lease":"600s",`, held...) == "ok"
	})
	s.read("hung", `{"consumer":"idle","timeout_ms":0}`)
	var now *sealanev1.Subscription
	s.until("the status", func() bool {
		now = s.subscription("hung")
		return now.Status == "lagging" && len(now.Consumers) == 2 && now.Consumers[0].LastCallAt != nil
	})
	s.equal(now.StatusReason, strings.Contains(now.StatusReason, `consumer "stuck"`), true)
	for range s.nodes {
		all := s.subscription("hung").Consumers
		s.equal("consumers", fmt.Sprintln(all[0].Name, all[0].Leases, all[1].Name, all[1].Leases), "stuck 1 idle 0\n")
		s.equal("the age of the lease", all[0].GetOldestLeaseSeconds() >= 1.9 && all[1].OldestLeaseSeconds == nil, true)
	}
	s.expectAge("hung")

	for query, want := range map[string]string{
		"stream=hung&order_by=lag": "[hung-unread hung]", "name_contains=UNG&order_by=lag&page_size=1": "[hung-unread]",
		"name_contains=ung-": "[hung-unread]", "stream=hung&order_by=name": "[hung hung-unread]",
	} {
		var names []string
		for _, one := range rest(s, &sealanev1.ListSubscriptionsResponse{}, "GET subscriptions?"+query, "").Subscriptions {
			names = append(names, one.Name)
		}
		s.equal(query, names, want)
	}
	s.put("subscriptions/caught-up", `{"stream":"hung","start":"end"}`) // first by name
	ranked := rest(s, &sealanev1.ListSubscriptionsResponse{}, "GET subscriptions?stream=hung&order_by=lag&page_size=2", "").Subscriptions
	s.equal("the second by lag", ranked[1].Name+" "+ranked[1].Consumers[0].Name, "hung stuck")
	s.refused("GET subscriptions?order_by=age", "", "INVALID_REQUEST", "order_by")

	s.settle("hung:ack", "", held...)
	now = s.subscription("hung")
	s.equal("after the ack", fmt.Sprintln(now.Status, now.OldestUnsettledSeconds != nil, now.GetOldestUnsettledSeconds()), "ok true 0\n")
}

func TestStuckKeyAtTheDefaultLimit(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		testscale.OnlyFull(t, "it publishes 100,000 entries")
		statusOfAFullGroup(newStreamer(t, startNode(t).n), 100_000, "")
	})
}

func statusOfAFullGroup(s *streamer, limit int, option string) {
	s.put("streams/stuck-key", `{}`)
	s.put("subscriptions/stuck-key", `{"stream":"stuck-key"`+option+`}`)
	s.fill("stuck-key", 2, func(_ int, m *sealanev1.PublishRequest) { m.OrderingKey = "few" })
	for range limit / 100 {
		s.fill("stuck-key", 100, func(_ int, m *sealanev1.PublishRequest) { m.OrderingKey = "many" })
	}
	s.publish("stuck-key", "of another key")
	var blocked string
	s.until("the block", func() bool {
		if held := s.read("stuck-key", `{"consumer":"worker","timeout_ms":0}`).Deliveries; len(held) > 0 {
			s.settle("stuck-key:extend", `"lease":"600s",`, held...)
		}
		blocked = s.subscription("stuck-key").Blocked
		return blocked != ""
	})
	s.equal("blocked", blocked, `partition 0 holds its share of max_pending: its entries wait behind the ordering key "many"`)
}

// TestScrapeOfManyGroups logs what the status of 20,000 groups costs, when they lag and when each holds a lease.
// The times are real, so it runs on sockets.
func TestScrapeOfManyGroups(test *testing.T) {
	t := testnode.OnSockets(test)
	testscale.OnlyFull(t, "it applies 20,000 subscriptions")
	const streams, groups = 20, 1000
	s := newStreamer(t, startNode(t).n)
	client := sealanev1.NewSubscriptionServiceClient(s.node().conn)
	each := func(do func(stream, name string) error) {
		var all errgroup.Group
		all.SetLimit(200)
		for i := range streams * groups {
			all.Go(func() error { return do(fmt.Sprint("s", i%streams), fmt.Sprint("g", i)) })
		}
		s.must(all.Wait())
	}
	scrape := func(what string) {
		for range 3 {
			began := time.Now()
			_, page := s.node().raw(t, "GET", "/metrics", nil)
			t.Logf("%s: %s", what, time.Since(began))
			s.equal("series", strings.Count(string(page), "\nsealane_subscription_oldest_unsettled_seconds{"), 1000)
		}
	}
	for i := range streams {
		s.put(fmt.Sprint("streams/s", i), `{}`)
		s.publish(fmt.Sprint("s", i), "x")
	}
	each(func(stream, name string) error {
		_, err := client.ApplySubscription(t.Context(), &sealanev1.ApplySubscriptionRequest{
			Subscription: &sealanev1.Subscription{Name: name, Stream: stream, Lease: durationpb.New(time.Hour)},
		})
		return err
	})
	began := time.Now()
	rest(s, &sealanev1.ListSubscriptionsResponse{}, "GET subscriptions?name_contains=g&order_by=lag", "")
	t.Logf("the first list by lag, which loads the definitions: %s", time.Since(began))
	s.until("the first choice of series", func() bool {
		_, page := s.node().raw(t, "GET", "/metrics", nil)
		return strings.Contains(string(page), "\nsealane_subscriptions_omitted 19000")
	})
	scrape("unread")
	each(func(_, name string) error {
		_, err := client.Read(t.Context(), &sealanev1.ReadRequest{Name: name, Consumer: "worker"})
		return err
	})
	scrape("leased")
}

func statusWithDeadLetters(s *streamer) {
	s.put("streams/tasks", `{"partitions":2}`)
	s.put("subscriptions/failing", `{"stream":"tasks","circuit":{"disabled":true}}`)
	s.fill("tasks", 3)
	for range 4 { // the first delivery and the three default retries
		s.settle("failing:nack", "", s.take("failing", 3)...)
	}
	const advice = "it has dead letters (3): `sealane deadletter replay --subscription failing --reason TEXT`"
	wantStatus := func(status string, advised bool) {
		s.t.Helper()
		now := s.subscription("failing")
		expect(s, "status", now.Status, status)
		expect(s, "advice in "+now.StatusReason, strings.HasPrefix(now.StatusReason, advice), advised)
	}
	for _, b := range s.nodes {
		wantStatus("dead_letters", true)
		_, page := b.raw(s.t, "GET", "/metrics", nil)
		const series = `sealane_subscription_status{namespace="default",status="dead_letters",stream="tasks",subscription="failing"} 1`
		expect(s, "status in the metrics", strings.Contains(string(page), series), true)
	}

	s.publish("tasks", "unread")
	wantStatus("lagging", true)
	s.settle("failing:ack", "", s.take("failing", 1)...)

	s.operate(`"replay":{"filter":{"subscription":"failing"}}`)
	wantStatus("ok", false)
	s.settle("failing:nack", `"permanent":true,`, s.take("failing", 3)...)
	wantStatus("dead_letters", true)
	s.operate(`"purge":{"filter":{"subscription":"failing"}}`)
	wantStatus("ok", false)
}
