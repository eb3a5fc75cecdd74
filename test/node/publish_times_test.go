package node

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/sealane/sealane/test/support/testscale"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

func TestPublishTimes(t *testing.T) {
	testscale.Check(t)
	t.Parallel()
	scenarios := map[string]func(*streamer){}
	for name, scenario := range map[string]func(*streamer, *receiver){
		"appended when due":     appendedWhenDue,
		"keys":                  keysOfDelayedPublishes,
		"cancel and reschedule": changeADelayedPublish,
		"order":                 orderOfDelayedPublishes,
		"full stream":           delayedPublishWaitsForRoom,
		"deleted stream":        deletionWithDelayedPublishes,
		"erasure":               erasureOfADelayedPublish,
		"withdrawal":            withdrawalOfDelayedPublishes,
		"restore":               delayedPublishAfterARestore,
		"expiry for endpoints":  expiryForEndpoints,
		"expiry for groups":     expiryForGroups,
		"expiry is passed on":   expiryIsPassedOn,
	} {
		scenarios[name] = func(s *streamer) { scenario(s, newReceiver(s.t)) }
	}
	runScenarios(t, 3, scenarios, withClusterKey(t))
}

func after(d time.Duration) *timestamppb.Timestamp { return timestamppb.New(time.Now().Add(d)) }

// publishEntry publishes through gRPC.
func (s *streamer) publishEntry(m *sealanev1.PublishRequest) *sealanev1.PublishResponse {
	s.t.Helper()
	out, err := s.tryPublish(m)
	s.must(err)
	return out
}

func (s *streamer) tryPublish(m *sealanev1.PublishRequest) (*sealanev1.PublishResponse, error) {
	return sealanev1.NewStreamServiceClient(s.node().conn).Publish(s.t.Context(), m)
}

func (s *streamer) refusesPublish(m *sealanev1.PublishRequest, words string) {
	s.t.Helper()
	_, err := s.tryPublish(m)
	s.contains("the refusal", fmt.Sprint(err), words)
}

func (s *streamer) subscribeTo(stream, name, url string) {
	s.put("destinations/"+name, fmt.Sprintf(`{"http":{"url":%q},"subscribe":{"stream":%q}}`, url, stream))
}

func appendedWhenDue(s *streamer, r *receiver) {
	s.put("streams/jobs", `{"partitions":3}`)
	s.put("subscriptions/workers", `{"stream":"jobs"}`)
	s.subscribeTo("jobs", "hook", r.URL+"/hook")
	due := after(time.Minute)
	large := strings.Repeat("x", 100<<10)
	m := &sealanev1.PublishRequest{
		Stream: "jobs", Payload: []byte(large), EventType: "reminder", OriginStream: "shop", IdempotencyKey: "r-17",
		Attributes: map[string]string{"event-type": "mine"}, ContentType: "text/plain", DeliverAt: due,
	}
	out := s.publishEntry(m)
	expect(s, "its entry ID", out.EntryId, "")
	pass(time.Minute - 5*time.Second)
	expect(s, "entries before the time", s.stream("jobs").GetLength(), 0)
	expect(s, "scheduled", s.stream("jobs").GetScheduled(), 1)
	expect(s, "listed", len(s.listed("destination=jobs:&pending=true")), 1)
	expect(s, "the group's lag", s.subscription("workers").GetLag(), 0)
	s.fatesAre(out.MessageId, ":WAITING")
	s.fatesAre("r-17", ":WAITING")
	expect(s, "the stream of the message", s.message(out.MessageId).Stream, "jobs")
	for _, call := range []string{"GET lanes", "GET destinations", "GET overview"} {
		if text := s.json(call); strings.Contains(text, `"jobs:"`) {
			s.t.Errorf("%s shows the stream's own destination: %s", call, text)
		}
	}

	s.arrives(r, "/hook", large)
	job := s.take("workers", 1)[0]
	late := job.PublishedAt.AsTime().Sub(due.AsTime())
	expect(s, fmt.Sprint("a delay of ", late, " is from 0 to 1 s"), late >= 0 && late < time.Second, true)
	entry := s.browsed("jobs", "all_partitions=true")[0]
	expect(s, "the type", entry.EventType, "reminder")
	expect(s, "the origin", entry.OriginStream, "shop")
	expect(s, "the key", entry.IdempotencyKey, "r-17")
	expect(s, "the content type", entry.ContentType, "text/plain")
	expect(s, "the attributes", entry.Attributes, m.Attributes)
	s.settle("workers:nack", `"permanent":true,`, job)
	for _, idOrKey := range []string{out.MessageId, job.EventId, "r-17"} {
		s.fatesAre(idOrKey, "hook:DELIVERED workers:FAILED")
		expect(s, "the delayed message in the trace", s.traces(idOrKey)[0].DelayedMessageId, out.MessageId)
	}
	expect(s, "the entry of the message", s.message(out.MessageId).EntryId, job.EntryId)
	replay := s.outcome(fmt.Sprintf(`"replay":{"message_ids":[%q],"allow_duplicate":true}`, out.MessageId))
	expect(s, "replayed", replay.Progress.Applied, 0)
	totals := rest(s, &sealanev1.GetOverviewResponse{}, "GET overview", "").Totals
	expect(s, "deliveries in the overview", totals.Delivered, 1)
	expect(s, "entries in the end", s.stream("jobs").GetLength(), 1)

	s.refusesPublish(&sealanev1.PublishRequest{Stream: "jobs", DeliverAt: after(400 * oneDay)}, "deliver_at")
	s.refusesPublish(&sealanev1.PublishRequest{Stream: "jobs", ExpireAt: after(-time.Second)}, "expire_at")
	past := s.publishEntry(&sealanev1.PublishRequest{Stream: "jobs", DeliverAt: after(-time.Hour)})
	expect(s, "the message of a publish with a past time", past.MessageId, "")
}

func keysOfDelayedPublishes(s *streamer, _ *receiver) {
	s.put("streams/jobs", `{"partitions":2,"idempotency_window":"1m"}`)
	for _, orderingKey := range []string{"", "k"} {
		request := func(key string, due time.Duration) *sealanev1.PublishRequest {
			return &sealanev1.PublishRequest{
				Stream: "jobs", IdempotencyKey: key, OrderingKey: orderingKey, EventType: "a", DeliverAt: after(due),
			}
		}
		before := s.stream("jobs").GetLength()
		later := request("later", 10*time.Second)
		first := s.publishEntry(later)
		first.Deduplicated = true
		for range 2 { // before and after it is appended
			expect(s, "the response to a repetition", s.jsonOf(s.publishEntry(later)), s.jsonOf(first))
			for _, due := range []time.Duration{-time.Minute, time.Minute, time.Hour} {
				s.refusesPublish(request("later", due), "reschedule")
			}
			other := request("later", time.Minute)
			other.EventType = "b"
			s.refusesPublish(other, "event_type")
			pass(15 * time.Second)
		}
		now := s.publishEntry(request("now", -time.Minute))
		expect(s, "a repetition", s.publishEntry(request("now", -time.Second)).EventId, now.EventId)
		s.refusesPublish(request("now", 10*time.Second), now.EventId)
		pass(31 * time.Second)
		expect(s, "entries", s.stream("jobs").GetLength()-before, 2)
		expect(s, "a repetition after the window", s.publishEntry(request("later", 0)).Deduplicated, false)
	}
}

func changeADelayedPublish(s *streamer, _ *receiver) {
	s.put("streams/jobs", `{}`)
	request := &sealanev1.PublishRequest{Stream: "jobs", IdempotencyKey: "a", DeliverAt: after(time.Minute)}
	cancelled := s.publishEntry(request).MessageId
	moved := s.publishEntry(&sealanev1.PublishRequest{Stream: "jobs", DeliverAt: after(time.Minute)}).MessageId
	rest(s, &sealanev1.CancelResponse{}, "POST messages/"+cancelled+":cancel", `{}`)
	expiry := after(3 * time.Hour)
	rest(s, &sealanev1.RescheduleResponse{}, "POST messages/"+moved+":reschedule",
		fmt.Sprintf(`{"deliver_at":%s,"expire_at":%s}`, s.jsonOf(after(2*time.Minute)), s.jsonOf(expiry)))
	pass(90 * time.Second)
	expect(s, "entries before the new time", s.stream("jobs").GetLength(), 0)
	expect(s, "the expire_at in the trace", s.traces(moved)[0].GetExpireAt().AsTime(), expiry.AsTime())
	s.fatesAre(cancelled, ":CANCELLED")
	s.warns(s.publishEntry(request).Warnings, "is CANCELLED")
	pass(30 * time.Second)
	s.awaitLength("jobs", 1)
	expect(s, "the entry's expire_at", s.browsed("jobs", "")[0].ExpireAt.AsTime(), expiry.AsTime())
}

func orderOfDelayedPublishes(s *streamer, _ *receiver) {
	const n = 120
	s.put("streams/jobs", `{}`)
	due := after(time.Minute)
	s.fill("jobs", n, func(i int, m *sealanev1.PublishRequest) {
		m.DeliverAt = due
		m.OrderingKey = strconv.Itoa(i % 3)
		m.Attributes = map[string]string{"n": strconv.Itoa(i)}
		if i%10 == 0 { // together more than one log entry may write
			m.Payload = make([]byte, 1<<20)
			m.OrderingKey = ""
		}
	})
	pass(time.Minute)
	s.awaitLength("jobs", n)
	last := map[string]int{}
	for _, e := range s.browsed("jobs", "omit_payload=true") {
		i, _ := strconv.Atoi(e.Attributes["n"])
		if e.OrderingKey != "" && i < last[e.OrderingKey] {
			s.t.Errorf("entry %d follows %d, which has the same ordering key", i, last[e.OrderingKey])
		}
		last[e.OrderingKey] = i
	}
}

func delayedPublishWaitsForRoom(s *streamer, _ *receiver) {
	s.put("streams/jobs", `{"max_bytes":10,"when_full":"trim_settled"}`)
	s.put("subscriptions/workers", `{"stream":"jobs"}`)
	s.publish("jobs", "12345678")
	request := &sealanev1.PublishRequest{Stream: "jobs", Payload: []byte("12345678901"), DeliverAt: after(time.Second)}
	s.refusesPublish(request, "max_bytes is 10")
	request.Payload = []byte("later")
	id := s.publishEntry(request).MessageId
	pass(3 * time.Minute)
	s.contains("its explanation", s.firstFate(id).Explanation, "waits for room")
	expect(s, "its deadline", s.message(id).Generations[0].Deadline == nil, true)
	s.settle("workers:ack", "", s.take("workers", 1)...)
	pass(time.Minute)
	expect(s, "the next job", string(s.take("workers", 1)[0].Payload), "later")
}

func deletionWithDelayedPublishes(s *streamer, _ *receiver) {
	s.put("streams/jobs", `{}`)
	id := s.publishEntry(&sealanev1.PublishRequest{Stream: "jobs", DeliverAt: after(time.Minute)}).MessageId
	s.refused("DELETE streams/jobs", "", "STREAM_IN_USE", "delayed publishes that are not due yet (1)")
	s.complete("DELETE streams/jobs?force=true", "")
	s.fatesAre(id, ":FAILED")
	expect(s, "dead letters of the stream", len(s.deadLetters("stream=jobs")), 1)
	s.put("streams/jobs", `{}`)
	expect(s, "dead letters under the name that lists show", len(s.deadLetters("destination=jobs:")), 1)
	s.operate(`"purge":{"filter":{"destination":"jobs:"}}`)
	expect(s, "dead letters after a purge", len(s.deadLetters("")), 0)
	pass(2 * time.Minute)
	expect(s, "entries of the next stream with the name", s.stream("jobs").GetLength(), 0)
}

func erasureOfADelayedPublish(s *streamer, _ *receiver) {
	s.put("streams/people", `{}`)
	person := func(user string, due time.Duration) string {
		return s.publishEntry(&sealanev1.PublishRequest{
			Stream: "people", Payload: []byte("payload of " + user), Attributes: map[string]string{"user": user},
			IdempotencyKey: "key of " + user, OrderingKey: "order of " + user, EventType: "about-" + user,
			DeliverAt: after(due),
		}).MessageId
	}
	id := person("ann.lee", time.Second)
	s.awaitLength("people", 1)
	s.eraseEntry("forget", `"entry_id":"0-1"`)
	expect(s, "the message is erased", s.message(id).ErasedAt != nil, true)
	expect(s, "the state has the user", s.stores("ann.lee"), false)

	id = person("bob.ray", time.Minute)
	s.operate(`"erase":{"attribute":"user=bob.ray"}`)
	s.fatesAre(id, ":ERASED")
	expect(s, "the response to a late retry", person("bob.ray", time.Minute), id)
	expect(s, "the state has the second user", s.stores("bob.ray"), false)
	pass(2 * time.Minute)
	expect(s, "entries", s.stream("people").GetLength(), 1)
}

func withdrawalOfDelayedPublishes(s *streamer, _ *receiver) {
	s.put("streams/jobs", `{}`)
	bad := s.publishEntry(&sealanev1.PublishRequest{Stream: "jobs", EventType: "bad", DeliverAt: after(time.Hour)})
	good := s.publishEntry(&sealanev1.PublishRequest{Stream: "jobs", EventType: "good", DeliverAt: after(time.Hour)})
	const cancel = `"cancel_messages":{"all_destinations":true,"event_type":"bad"%s}`
	s.contains("the result", s.jsonOf(s.outcome(fmt.Sprintf(cancel, ""))), "delayed publishes are included only")
	s.operate(fmt.Sprintf(cancel, `,"include_held":true`))
	s.fatesAre(bad.MessageId, ":WITHDRAWN")
	s.fatesAre(good.MessageId, ":WAITING")
}

func delayedPublishAfterARestore(s *streamer, _ *receiver) {
	s.put("streams/jobs", `{}`)
	s.put("subscriptions/workers", `{"stream":"jobs"}`)
	expiry := after(time.Hour)
	request := &sealanev1.PublishRequest{Stream: "jobs", IdempotencyKey: "a", DeliverAt: after(time.Minute), ExpireAt: expiry}
	first := s.publishEntry(request)
	restored := s.backUpAndRestore()
	pass(2 * time.Minute)
	expect(restored, "entries before the resume", restored.stream("jobs").GetLength(), 0)
	restored.operate(`"resume_cluster":{}`)
	job := restored.take("workers", 1)[0]
	expect(restored, "the job may have run in the old cluster", job.Redelivered, true)
	expect(restored, "its expire_at", job.ExpireAt.AsTime(), expiry.AsTime())
	expect(restored, "the response to a repetition", restored.publishEntry(request).MessageId, first.MessageId)
	expect(restored, "its ID", job.EventId, first.EventId)
}

func expiryForEndpoints(s *streamer, r *receiver) {
	s.put("streams/events", `{}`)
	far := s.nameAway("far", "events")
	s.subscribeTo("events", "near", r.URL+"/near")
	s.put("destinations/"+far, fmt.Sprintf(`{"http":{"url":%q}}`, r.URL+"/far"))
	s.put("subscriptions/far", fmt.Sprintf(`{"stream":"events","destination":%q}`, far))
	for _, name := range []string{"near", far} {
		s.operate(fmt.Sprintf(`"pause_lane":{"destination":%q}`, name))
	}
	brief := s.publishEntry(&sealanev1.PublishRequest{Stream: "events", Payload: []byte("brief"), ExpireAt: after(time.Minute)})
	s.publishEntry(&sealanev1.PublishRequest{Stream: "events", Payload: []byte("lasting"), ExpireAt: after(time.Hour)})
	pass(2 * time.Minute)
	for _, name := range []string{"near", far} {
		s.operate(fmt.Sprintf(`"resume_lane":{"destination":%q}`, name))
		s.outcome(fmt.Sprintf(`"recover":{"destination":%q}`, name))
	}
	s.fatesAre(brief.EventId, far+":EXPIRED near:EXPIRED")
	s.put("destinations/late", fmt.Sprintf(`{"http":{"url":%q}}`, r.URL+"/late"))
	s.put("subscriptions/late", `{"stream":"events","destination":"late","start":"beginning"}`)
	s.fatesAre(brief.EventId, far+":EXPIRED late:EXPIRED near:EXPIRED")
	for _, path := range []string{"/near", "/far", "/late"} {
		s.arrives(r, path, "lasting")
	}
}

func expiryForGroups(s *streamer, _ *receiver) {
	s.put("streams/jobs", `{}`)
	s.put("subscriptions/workers", `{"stream":"jobs","lease":"10m"}`)
	s.put("subscriptions/view", `{"stream":"jobs","type":"event_store"}`)
	job := func(orderingKey string, lasts time.Duration) string {
		return s.publishEntry(&sealanev1.PublishRequest{Stream: "jobs", OrderingKey: orderingKey, ExpireAt: after(lasts)}).EventId
	}
	nacked, head, behind := job("", time.Minute), job("k", time.Hour), job("k", time.Minute)
	leased := s.read("workers", `{"consumer":"worker","count":3}`).Deliveries
	expect(s, "leases", len(leased), 2)
	unread := job("", time.Minute)
	pass(2 * time.Minute)
	s.fatesAre(behind, "view:WAITING workers:EXPIRED")
	s.fatesAre(unread, "view:WAITING workers:EXPIRED")
	s.settle("workers:nack", "", leased[0])
	s.settle("workers:ack", "", leased[1])
	pass(time.Minute)
	s.empty("workers")
	s.fatesAre(nacked, "view:WAITING workers:EXPIRED")
	s.fatesAre(head, "view:WAITING workers:DELIVERED")
	s.fatesAre(unread, "view:WAITING workers:EXPIRED")
	seen := s.take("view", 4)[0]
	expect(s, "the expire_at that a reader sees", seen.ExpireAt.AsTime(), leased[0].ExpireAt.AsTime())
}

func expiryIsPassedOn(s *streamer, _ *receiver) {
	s.put("streams/first", `{}`)
	s.put("streams/second", `{}`)
	s.put("destinations/later", `{"stream":{"name":"first"}}`)
	s.put("destinations/copy", `{"stream":{"name":"second"},"subscribe":{"stream":"first"}}`)
	s.put("subscriptions/workers", `{"stream":"second"}`)
	expiry := after(time.Minute).AsTime()
	s.submitTo("later", "job", "Sealane-Expire-At", expiry.Format(time.RFC3339Nano))
	s.awaitLength("second", 1)
	expect(s, "the copy's expire_at", s.browsed("second", "")[0].GetExpireAt().AsTime(), expiry)
	pass(2 * time.Minute)
	s.empty("workers")
}
