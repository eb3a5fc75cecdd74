package node

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/test/support/testnode"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

func (s *streamer) jsonOf(m proto.Message) string {
	text, err := protojson.Marshal(m)
	s.must(err)
	return string(text)
}

func (s *streamer) eventsOf(customer string) *sealanev1.Stream {
	s.t.Helper()
	return rest(s, &sealanev1.Stream{}, "GET streams/events", "", inNamespace(customer)...)
}

func capOfAProfile(s *streamer) {
	s.put("streams/jobs", `{}`)
	s.put("subscriptions/jobs", `{"stream":"jobs","profile":"debug","lease":"10m"}`)
	s.fill("jobs", 1050)
	s.put("subscriptions/jobs", s.jsonOf(s.subscription("jobs")))
	expect(s, "the source after a round trip", s.subscription("jobs").Sources["retention_maxlen"], "profile")
	spelledOut := s.subscription("jobs") // as release 0.13 printed it
	spelledOut.Sources = nil
	s.put("subscriptions/jobs", s.jsonOf(spelledOut))
	expect(s, "the version after a file with every default", s.subscription("jobs").Version, spelledOut.Version)
	pass(2 * time.Minute)
	expect(s, "unread entries", s.stream("jobs").GetLength(), 1050)

	s.settle("jobs:ack", "", s.take("jobs", 20)...)
	s.awaitLength("jobs", 1030)
	s.refused("PUT subscriptions/jobs", `{"stream":"jobs","retention_maxlen":1010}`, "STREAM_IN_USE", "removes 20 entries")
	s.put("subscriptions/jobs", `{"stream":"jobs","profile":"debug","retention_maxlen":1000}`)
	s.awaitLength("jobs", 1000)
	expect(s, "dropped by the written cap", s.stream("jobs").GetDroppedUnread(), 30)
}

func deletionOfUnreadEntries(s *streamer) {
	s.put("streams/orders", `{}`)
	s.fill("orders", 50)
	const nobody = "entries that no subscription has read"
	s.refused("DELETE streams/orders", "", "STREAM_IN_USE", nobody+" (50)")
	s.refused("PUT streams/orders", `{"retention_maxlen":10}`, "STREAM_IN_USE", nobody+" (40)")
	for name, options := range map[string]string{"group": ``, "view": `,"type":"event_store"`} {
		s.put("subscriptions/"+name, `{"stream":"orders"`+options+`}`)
		s.refused("DELETE subscriptions/"+name, "", "SUBSCRIPTION_IN_USE", "force gives up 50 entries")
	}
	for name, options := range map[string]string{"late": `"start":"end"`, "other": `"event_types":["other"]`} {
		s.put("subscriptions/"+name, `{"stream":"orders",`+options+`}`)
		s.complete("DELETE subscriptions/"+name, "")
	}
	s.complete("DELETE subscriptions/view?force=true", "")
	s.settle("group:ack", "", s.take("group", 30)...)
	s.complete("DELETE subscriptions/group?force=true", "")
	s.refused("DELETE streams/orders", "", "STREAM_IN_USE", nobody+" (20)")

	s.put("subscriptions/group", `{"stream":"orders"}`)
	s.settle("group:ack", "", s.take("group", 50)...)
	s.complete("DELETE subscriptions/group", "")
	s.complete("DELETE streams/orders?operation_id=once", "")
	s.complete("DELETE streams/orders?operation_id=once", "")

	s.put("streams/orders", `{}`)
	s.fill("orders", 1)
	s.complete("DELETE streams/orders?force=true", "")
}

// With four nodes, one makes room in a shard of which it has no replica.
func TestForgottenGroupOfACustomer(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		c := startCluster(t, 4, func(cfg *server.Config) { cfg.Shards = 1 })
		c.until(t.Context(), "n1", "all voters", replicated(3))
		s := c.through(c.IDs()...)
		payload := strings.Repeat("x", 1000)
		for _, name := range []string{"acme", "full", "written"} {
			s.customer(name, "")
			s.putIn(name, "subscriptions/audit", `{"stream":"events"}`)
			for range 10 {
				s.publish("events", payload, inNamespace(name)...)
			}
		}
		s.putIn("acme", "streams/events", s.jsonOf(s.eventsOf("acme")))
		s.putIn("acme", "streams/events", `{"event_types":[{"name":"invoice.paid"}]}`)
		expect(s, "the age after two applies", s.eventsOf("acme").SetByDefault, []string{"retention_max_age"})
		s.putIn("written", "streams/events", `{"retention_max_age":"30d"}`)
		expect(s, "young entries", len(s.overviewOf("acme").OldBacklogs), 0)

		s = c.restartAfter(31 * oneDay)
		s.until("the written age removes", func() bool { return s.eventsOf("written").GetDroppedUnread() == 10 })
		pass(4 * time.Minute)
		expect(s, "spared entries", s.eventsOf("acme").GetLength(), 10)
		expect(s, "their holder", s.eventsOf("acme").PartitionStatus[0].HeldBy, "audit")
		s.refused("PUT streams/events", `{"retention_max_age":"30d"}`, "STREAM_IN_USE", `that "audit" has not read`,
			inNamespace("acme")...)

		t.Case("they have an owner", func() { oldEntriesAreShown(s, c) })
		t.Case("they go first at the quota", func() { oldEntriesGoAtTheQuota(s, payload) })

		const seek = `{"operation_id":"free","reason":"test","seek":{"subscription":"audit","to":"end"}}`
		rest(s, &sealanev1.Operation{}, "POST operations", seek, inNamespace("acme")...)
		s.until("the seek frees them", func() bool { return s.eventsOf("acme").GetLength() == 0 })
		expect(s, "after the seek", len(s.overviewOf("acme").OldBacklogs), 0)
		s.operate(`"verify_digests":{}`)
	})
}

func (s *streamer) overviewOf(customer string) *sealanev1.GetOverviewResponse {
	s.t.Helper()
	return rest(s, &sealanev1.GetOverviewResponse{}, "GET overview", "", inNamespace(customer)...)
}

func oldEntriesAreShown(s *streamer, c *trio) {
	old := s.overviewOf("acme").OldBacklogs
	expect(s, "backlogs in the overview", len(old), 1)
	expect(s, "its owner", old[0].Name, "audit")
	expect(s, "its entries", old[0].Count, 10)
	s.contains("its advice", old[0].NextStep, "`sealane subscription seek audit --to end --reason TEXT --namespace acme`")

	usage := rest(s, &sealanev1.GetDiskUsageResponse{}, "GET cluster/disk-usage", "")
	expect(s, "backlogs in the cluster", len(usage.OldBacklogs), 2)
	series := fmt.Sprintf(`sealane_old_backlog_bytes{kind="unread_entries",name="audit",namespace="acme"} %d`, old[0].Bytes)
	s.until("the metric", func() bool { return strings.Contains(c.metrics("n1"), series) })
}

func oldEntriesGoAtTheQuota(s *streamer, payload string) {
	in := inNamespace("full")
	quota := fmt.Sprintf(`{"quota":{"stored_bytes":%d},"reason":"test"}`, s.namespace("full").Use.GetStoredBytes())
	rest(s, &sealanev1.Namespace{}, "PATCH namespaces/full", quota)
	pass(time.Second)
	for range 8 {
		s.publish("events", payload, in...)
		pass(3 * time.Second)
	}
	if dropped := s.eventsOf("full").GetDroppedUnread(); dropped < 7 || dropped > 9 {
		s.t.Errorf("%d old entries made room for 8 new ones", dropped)
	}
	s.until("the quota refuses", func() bool {
		code, _ := s.node().raw(s.t, "POST", "/v1/streams/events/entries", strings.NewReader(payload), in...)
		return code == http.StatusTooManyRequests
	})
	expect(s, "only the old entries went", s.eventsOf("full").GetDroppedUnread(), 10)
}

// forgetAgeSource stores a customer's stream without saying who chose its age, as releases up to 0.13 did.
func forgetAgeSource(t *testnode.T, n *server.Node, namespace string) {
	node := partsOf(n)
	t.Must(node.Groups.Control.Refresh(t.Context()))
	named, err := catalog.Streams.Lookup(node.Groups.ControlState(), namespace, "events")
	t.Must(err)
	last, _, err := catalog.Newest(node.Groups.ControlState(), namespace, named.Key)
	t.Must(err)
	events, err := stream.Decode[stream.Stream](last.Spec.Target.Spec)
	t.Must(err)
	events.AgeSource = ""
	last.Spec.Target.Spec, err = json.Marshal(events)
	t.Must(err)
	applyUnchecked(t, node, &catalog.ApplyDestination{Namespace: namespace, Spec: last.Spec})
}

// A stream that is older than apply version 14 keeps its age for groups, except during a pause.
func TestAgeOfAnOlderCustomersStream(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		c := startCluster(t, 3, func(cfg *server.Config) { cfg.Shards = 1 })
		c.until(t.Context(), "n1", "all voters", replicated(3))
		s := c.through(c.IDs()...)
		for _, name := range []string{"running", "paused"} {
			s.customer(name, "")
			forgetAgeSource(t, c.Node("n1"), name)
			s.putIn(name, "subscriptions/audit", `{"stream":"events"}`)
			s.publish("events", "unread", inNamespace(name)...)
		}
		s.operate(`"pause_namespace":{"namespace":"paused"}`)

		s = c.restartAfter(31 * oneDay)
		s.until("the age removes", func() bool { return s.eventsOf("running").GetDroppedUnread() == 1 })
		pass(4 * time.Minute)
		expect(s, "entries of the paused customer", s.eventsOf("paused").GetLength(), 1)
	})
}
