package node

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/test/support/testnode"
)

func blockingReads(s *streamer) {
	s.put("streams/block", `{"partitions":3}`)
	s.put("subscriptions/block", `{"stream":"block","lease":"10m"}`)
	got := make(chan int)
	for i, b := range s.nodes {
		go func() {
			out, _ := sealanev1.NewSubscriptionServiceClient(b.conn).Read(s.t.Context(), &sealanev1.ReadRequest{
				Name: "block", Consumer: fmt.Sprint("c", i), Count: 1, TimeoutMs: proto.Uint32(60_000),
			})
			got <- len(out.GetDeliveries())
		}()
	}
	s.until("blocked consumers are counted", func() bool { return int(s.subscription("block").GetConsumerCount()) == len(s.nodes) })
	for range s.nodes {
		s.publish("block", "x")
		s.equal("deliveries of a woken reader", <-got, 1)
	}
	s.fill("block", 150)
	for _, b := range s.nodes {
		_, page := b.raw(s.t, "GET", "/metrics", nil)
		s.equal("lag in the metrics", strings.Contains(string(page), `sealane_subscription_lag{namespace="default",stream="block",subscription="block"} 150`), true)
	}
	now := s.subscription("block")
	s.equal("status", []any{now.Status, now.GetLag(), now.GetPending()}, "[lagging 150 4]")

	one, partitions := &streamer{t: s.t, nodes: s.nodes[:1]}, map[byte]bool{}
	for range 3 {
		deliveries := one.read("block", `{}`).Deliveries
		s.equal("the default count", len(deliveries), 10)
		partitions[deliveries[0].EntryId[0]] = true
	}
	s.equal("partitions that three reads served", len(partitions), 3)
	s.operate(`"pause_lane":{"destination":"block:block"}`)
	s.empty("block")
	s.contains("blocked", s.subscription("block").Blocked, "paused by local: ")
	s.operate(`"resume_lane":{"destination":"block:block"}`)
	s.take("block", 120)
}

func failingHandler(s *streamer) {
	s.put("streams/jobs", `{}`)
	s.put("streams/failed", `{"max_bytes":10000}`)
	s.publish("failed", strings.Repeat("x", 10000))
	s.put("subscriptions/broken", `{"stream":"jobs","retry_delay_seconds":0.01,"dead_letter":{"export":{"stream":"failed"}}}`)
	s.put("subscriptions/sound", `{"stream":"jobs"}`)
	s.put("subscriptions/lossy", `{"stream":"jobs","enable_dlq":false,"max_retries":0}`)
	s.publish("jobs", "poison")
	s.equal("ack", s.settle("sound:ack", "", s.take("sound", 1)...), "ok")
	for attempt := 1; attempt <= 4; attempt++ {
		d := s.take("broken", 1)[0]
		s.equal("attempt", []any{d.Attempt, d.Redelivered}, []any{attempt, attempt > 1})
		s.equal("nack", s.settle("broken:nack", `"error":"no\n\u001b[0m",`, d, d), "ok repeated")
	}
	s.empty("broken")
	lost := s.take("lossy", 1)[0]
	s.settle("lossy:nack", "", lost)
	m := s.message(lost.MessageId)
	s.equal("discarded", []any{m.Reason, len(m.Payload), s.subscription("lossy").Totals.Discarded}, "[DISCARDED 0 1]")

	s.until("a refused export", func() bool { return s.deadLetters("subscription=broken")[0].Export.AttemptsNotPublished > 0 })
	for _, query := range []string{"subscription=broken", "stream=jobs", "stream=jobs:dlq", "destination=jobs:dlq"} {
		all := s.deadLetters(query)
		s.equal(query, len(all), 1)
		d := all[0]
		expect(s, query+": stream", d.OriginalStream, "jobs")
		expect(s, query+": entry", d.OriginalId, "0-1")
		expect(s, query+": group", d.ConsumerGroup, "broken")
		expect(s, query+": consumer", d.Consumer, "worker")
		expect(s, query+": has a time", d.FailedAt != nil, true)
		expect(s, query+": retries", d.RetryCount, 3)
		expect(s, query+": held", d.Held, true)
		s.equal("evidence", s.message(d.MessageId).Generations[0].Attempts[3].Outcome.Evidence.Detail, "no ?[0m")
	}
	s.put("subscriptions/failed", `{"stream":"failed","start":"end"}`)
	s.put("streams/failed", `{}`)
	s.equal("the export names its group", strings.Contains(string(s.take("failed", 1)[0].Payload), `"consumer_group":"broken"`), true)

	s.operate(`"replay":{"filter":{"stream":"jobs"}}`)
	again := s.take("broken", 1)[0]
	s.equal("replay", []any{string(again.Payload), again.Generation, again.Attempt}, "[poison 2 1]")
	s.empty("sound")
	s.settle("broken:nack", `"permanent":true,`, again)
	s.equal("dlq_depth", s.subscription("broken").GetDlqDepth(), 1)
	s.until("exports", func() bool {
		return !slices.ContainsFunc(s.deadLetters("stream=jobs"), (*sealanev1.DeadLetter).GetHeld)
	})
	s.operate(`"purge":{"filter":{"subscription":"broken"}}`)
	s.equal("after the purge", len(s.deadLetters("stream=jobs")), 0)
}

func endedLeases(s *streamer) {
	s.put("streams/slow", `{}`)
	s.put("subscriptions/slow", `{"stream":"slow","lease":"10m","retry_delay_seconds":0}`)
	for _, payload := range []string{"a1", "a2", "b1"} {
		s.publish("slow", payload, "Sealane-Ordering-Key", payload[:1])
	}
	first := s.take("slow", 2)
	s.equal("one lease per key", payloadsOf(first), "[a1 b1]")
	s.equal("extend", s.settle("slow:extend", `"lease":"0.1s",`, first[0]), "ok")
	second := s.take("slow", 1)[0]
	s.equal("after its lease", []any{string(second.Payload), second.Redelivered}, "[a1 true]")
	s.equal("late nack", s.settle("slow:nack", "", first[0]), "LEASE_ENDED")
	s.equal("late extend", s.settle("slow:extend", "", first[0]), "LEASE_ENDED")
	s.equal("late ack", s.settle("slow:ack", "", first[0]), "ok")
	s.empty("slow") // the newer lease still holds the key
	s.settle("slow:nack", "", second)
	s.equal("state", s.message(second.MessageId).State, "DELIVERED")
	s.settle("slow:nack", `"release":true,`, s.take("slow", 1)...)
	next := s.take("slow", 1)[0]
	s.equal("after a release", []any{string(next.Payload), next.Redelivered}, "[a2 false]")

	s.publish("slow", "unseen")
	s.read("slow", `{"request_id":"0123456789abcdef","timeout_ms":60000}`)
	found := s.read("slow", `{"lost":["0123456789abcdef"],"timeout_ms":60000}`).Deliveries
	expect(s, "after a lost response", payloadsOf(found), []string{"unseen"})
	expect(s, "redelivered", found[0].Redelivered, false)
}

func streamingConsumer(s *streamer) {
	s.put("streams/flow", `{"partitions":2}`)
	s.put("subscriptions/flow", `{"stream":"flow","lease":"10m","max_in_flight":20}`)
	s.fill("flow", 200)
	call, err := sealanev1.NewSubscriptionServiceClient(s.node().conn).Consume(s.t.Context())
	s.must(err)
	s.must(call.Send(&sealanev1.ConsumeRequest{Name: "flow", Credit: 150}))
	s.until("a consumer that does not read stops at max_in_flight", func() bool { return s.subscription("flow").GetPending() == 20 })
	for acked := 0; acked < 150; {
		m, err := call.Recv()
		s.must(err)
		acked += len(m.Acks)
		for _, d := range m.Deliveries {
			s.must(call.Send(&sealanev1.ConsumeRequest{Ack: []string{d.Receipt}}))
		}
	}
	now := s.subscription("flow")
	expect(s, "lag after the credit", now.GetLag(), 50)
	expect(s, "pending", now.GetPending(), 0)
	expect(s, "acked", now.Totals.Acked, 150)
	s.must(call.Send(&sealanev1.ConsumeRequest{Credit: 10_001}))
	_, err = call.Recv()
	s.equal("too much credit", problemOf(s.t, err).field, "credit")
}

func largeEntries(s *streamer) {
	s.put("streams/large", `{"partitions":8}`)
	s.put("subscriptions/large", `{"stream":"large","lease":"10m"}`)
	payload := bytes.Repeat([]byte{0xfe}, 1<<20)
	s.fill("large", 6, func(_ int, m *sealanev1.PublishRequest) { m.Payload = payload })
	left := 6
	s.until("all were read", func() bool {
		out := s.read("large", `{"count":100}`)
		s.equal("a response fits gRPC's default limit", proto.Size(out) < 4<<20, true)
		for _, d := range out.Deliveries {
			left--
			s.equal("payload", bytes.Equal(d.Payload, payload), true)
		}
		return left == 0
	})
}

func eventStore(s *streamer) {
	s.put("streams/events", `{"partitions":2}`)
	s.put("subscriptions/view", `{"stream":"events","profile":"projection","origin_stream":"shop","lease":"10m"}`)
	s.fill("events", 20, func(i int, m *sealanev1.PublishRequest) {
		if m.OrderingKey = "k"; i < 4 {
			m.OriginStream = "shop"
		}
	})
	commit := func(r *sealanev1.ReadResponse, fields string) string {
		return fmt.Sprintf(`{%s"owner_token":%q,"entry_ids":["%s"]}`, fields, r.OwnerToken, strings.Join(r.ScannedThrough, `","`))
	}
	const call = "POST subscriptions/view:commit"
	first := s.read("view", `{"consumer":"a","count":3}`)
	s.equal("entries", payloadsOf(first.Deliveries), "[0 1 2]")
	s.refused("POST subscriptions/view:read", `{"consumer":"b"}`, "ALREADY_OWNED", `"a"`)
	s.refused(call, fmt.Sprintf(`{"owner_token":%q,"entry_ids":["1-21"]}`, first.OwnerToken), "OFFSET_OUT_OF_RANGE", "past the head")
	s.refused("POST subscriptions/view:read", fmt.Sprintf(`{"owner_token":%q,"after":["0-21"]}`, first.OwnerToken), "OFFSET_OUT_OF_RANGE", "after")
	rest(s, &sealanev1.CommitResponse{}, call, commit(first, `"release":true,`))
	rest(s, &sealanev1.CommitResponse{}, call, commit(first, "")) // a late renewal

	second := s.read("view", `{"consumer":"b"}`)
	s.equal("after the stored position", payloadsOf(second.Deliveries), "[3]")
	s.refused(call, commit(first, ""), "NOT_OWNER", "owner_token")
	rest(s, &sealanev1.CommitResponse{}, call, commit(second, ""))
	now := s.subscription("view")
	s.equal("a filtered tail leaves no lag", []any{now.Status, now.Owner}, "[ok b]")

	s.operate(fmt.Sprintf(`"seek":{"subscription":"view","to":%q}`, first.Deliveries[1].EntryId))
	s.refused(call, commit(second, ""), "NOT_OWNER", "moved")
	s.equal("after the seek", payloadsOf(s.read("view", `{"consumer":"b"}`).Deliveries), "[1 2 3]")
}

func TestLagIsUnknownWithoutALeader(t *testing.T) {
	t.Parallel()
	testnode.Simulate(t, func(t *testnode.T) {
		c := startCluster(t, 3, func(cfg *server.Config) { cfg.Shards, cfg.DrainTimeout = 1, time.Second })
		s := newStreamer(t, c.Node("n1"))
		s.put("streams/orders", `{}`)
		s.put("subscriptions/workers", `{"stream":"orders"}`)
		c.Stop("n2")
		c.Stop("n3")
		s.until("no leader", func() bool { return !partsOf(c.Node("n1")).Groups.Shards()[0].HasLeader() })
		now, page := s.subscription("workers"), c.metrics("n1")
		s.equal("status", []any{now.Status, now.Lag == nil}, "[unknown true]")
		s.equal("series", []bool{strings.Contains(page, `status="unknown"`), strings.Contains(page, "sealane_subscription_lag{")}, "[true false]")
		s.refused("POST subscriptions/workers:read", `{"timeout_ms":50}`, "LEADER_UNREACHABLE", "shard 0")
	})
}

func TestStopEndsABlockedReadEmpty(t *testing.T) {
	t.Parallel()
	testnode.Simulate(t, func(t *testnode.T) {
		b := startNode(t)
		s := newStreamer(t, b.n)
		s.put("streams/orders", `{}`)
		s.put("subscriptions/workers", `{"stream":"orders"}`)
		ended := make(chan []any, 1)
		go func() {
			out, err := sealanev1.NewSubscriptionServiceClient(b.conn).Read(t.Context(), &sealanev1.ReadRequest{
				Name: "workers", Consumer: "c", TimeoutMs: proto.Uint32(60_000),
			})
			ended <- []any{len(out.GetDeliveries()), err}
		}()
		s.until("the read is blocked", func() bool { return s.subscription("workers").GetConsumerCount() == 1 })
		began := time.Now()
		s.equal("the stop's error", b.n.Close(t.Context()), nil)
		s.equal("deliveries and error", <-ended, "[0 <nil>]")
		s.equal("it ended before its timeout", time.Since(began) < 30*time.Second, true)
	})
}

func TestOnlyHeldLeasesAgeAsUncertain(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		b := startNode(t, func(c *server.Config) { c.Shards = 1 })
		s := newStreamer(t, b.n)
		s.put("streams/orders", `{}`)
		s.publish("orders", "x")
		for _, name := range []string{"retry", "hold"} {
			s.put("subscriptions/"+name, `{"stream":"orders","lease":"0.1s","on_uncertain":"`+name+`"}`)
			b.await(t, s.take(name, 1)[0].MessageId, sealanev1.GenerationState_UNCERTAIN)
			_, page := b.raw(t, "GET", "/metrics", nil)
			s.equal("no age with "+name, strings.Contains(string(page), `sealane_uncertain_oldest_seconds{destination="",namespace="",shard="0"} 0`+"\n"), name == "retry")
		}
	})
}

func adviceOnLeases(s *streamer) {
	s.put("streams/advice", `{}`)
	s.put("subscriptions/advice", `{"stream":"advice","lease":"0.1s","on_uncertain":"hold"}`)
	s.publish("advice", "x", "Sealane-Ordering-Key", "k")
	id := s.take("advice", 1)[0].MessageId
	says := func(path, words string) {
		s.t.Helper()
		s.until(path+" says "+words, func() bool {
			_, page := s.node().raw(s.t, "GET", "/v1/"+path, nil)
			return strings.Contains(string(page), words)
		})
	}
	says("uncertainAttempts?message_id="+id, "The lease ended without an ack")
	says("messages/"+id+":preflight?action=resolve_retry", "No lifetime is running")
	says("messages/"+id+":preflight?action=resolve_retry", "The group's consumers can read it")
	s.complete("DELETE subscriptions/advice?force=true", "")
	says("messages/"+id+":preflight?action=replay", "SUBSCRIPTION_NOT_FOUND")
}
