package node

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// behind makes a capped stream of 1,000 entries per partition, with a group "<name>-slow" that has read none, and others.
func (s *streamer) behind(name string, partitions int, others ...string) {
	s.put("streams/"+name, fmt.Sprintf(`{"retention_maxlen":100,"partitions":%d}`, partitions))
	for _, group := range append(others, "slow") {
		s.put("subscriptions/"+name+"-"+group, fmt.Sprintf(`{"stream":%q,"lease":"10m"}`, name))
	}
	s.fill(name, 1000*partitions)
}

func (s *streamer) contains(what, text, words string) {
	s.t.Helper()
	if !strings.Contains(text, words) {
		s.t.Errorf("%s: %q, want %q in it", what, text, words)
	}
}

func deletionsAtOnce(s *streamer) {
	s.behind("race", 3, "a", "b")
	s.operate(`"seek":{"subscription":"race-a","to":"end"}`)
	s.operate(`"seek":{"subscription":"race-b","to":"end"}`)
	codes, texts := make([]int, 2), make([]string, 2)
	var both sync.WaitGroup
	for i, name := range []string{"race-a", "race-b"} {
		both.Go(func() {
			s.until("an answer", func() bool {
				code, raw := s.node().raw(s.t, "DELETE", "/v1/subscriptions/"+name+"?operation_id="+name, nil)
				codes[i], texts[i] = code, string(raw)
				return code != http.StatusServiceUnavailable
			})
		})
	}
	both.Wait()
	s.equal("one is refused", slices.Sorted(slices.Values(codes)), []int{http.StatusOK, http.StatusBadRequest})
	s.contains("the refusal", texts[slices.Index(codes, http.StatusBadRequest)], `2700 entries of 3 partitions that \"race-slow\" has not read`)
	s.equal("lag", s.subscription("race-slow").GetLag(), 3000)
}

func deletionNamesEverything(s *streamer) {
	s.behind("owing", 1, "other")
	s.take("owing-other", 1)
	s.refused("DELETE subscriptions/owing-other", "", "SUBSCRIPTION_IN_USE", `"owing-other" has 1 pending messages; force makes them dead letters; `+
		`without "owing-other", retention_maxlen removes 900 entries of partition 0 that "owing-slow" has not read; `+
		`force gives up 999 entries of partition 0 that "owing-other" has not read`)
	s.refused("DELETE streams/owing", "", "STREAM_IN_USE", `1000 entries of partition 0 that "owing-slow" has not read, `+
		`999 entries of partition 0 that "owing-other" has not read; 1 pending messages`)
	s.complete("DELETE subscriptions/owing-other?force=true", "")
	s.put("subscriptions/owing-other", `{"stream":"owing"}`)
	s.equal("remade in time", []uint64{s.subscription("owing-other").GetLag(), s.subscription("owing-slow").GetLag()}, "[1000 1000]")
}

func capOfAStream(s *streamer) {
	s.put("streams/lowered", `{}`)
	s.put("subscriptions/lowered", `{"stream":"lowered","event_types":["even"]}`)
	s.fill("lowered", 30, func(i int, m *sealanev1.PublishRequest) { m.EventType = []string{"even", "odd"}[i%2] })
	const loss = `retention_maxlen removes 10 entries of partition 0 that "lowered" has not read`
	const ownCap = `{"stream":"lowered","event_types":["even"],"retention_maxlen":10}`
	s.refused("PUT subscriptions/lowered", ownCap, "STREAM_IN_USE", loss)
	s.contains("the group's own cap", s.put("subscriptions/lowered?force=true", ownCap), loss)
	s.contains("a cap that takes nothing", s.put("streams/lowered", `{"retention_maxlen":30}`), `payload_retention is not set for "lowered"`)
	s.refused("PUT streams/lowered", `{"retention_maxlen":10}`, "STREAM_IN_USE", loss)
	s.equal("unchanged", s.stream("lowered").GetRetentionMaxlen(), 30)
	s.contains("forced", s.put("streams/lowered?force=true", `{"retention_maxlen":10}`), "force was given, so "+loss)
	s.awaitLength("lowered", 10)
	s.equal("dropped", s.stream("lowered").GetDroppedUnread(), 10)
}

func retentionByAge(s *streamer) {
	r := newReceiver(s.t)
	s.put("streams/aging", `{}`)
	s.put("subscriptions/aging", `{"stream":"aging"}`)
	s.put("subscriptions/aging-view", `{"stream":"aging","type":"event_store","lease":"10m"}`)
	s.push("aging-push", r.URL, `"lane":{"max_pending":1},`, `"stream":"aging"`)
	s.operate(`"pause_lane":{"destination":"aging-push"}`)
	s.publish("aging", "taken")
	first := s.read("aging-view", `{}`)
	for range 3 {
		s.publish("aging", strings.Repeat("x", 1000))
	}
	s.until("the entries are old enough for a refusal", func() bool { return s.subscription("aging").GetLagSeconds() > 1 })
	s.refused("PUT streams/aging", `{"retention_max_age":"1s"}`, "STREAM_IN_USE", `that "aging-view" has not read`)
	s.put("streams/aging?force=true", `{"retention_max_age":"1s"}`)
	s.publish("aging", "idle")
	s.awaitLength("aging", 0)
	s.equal("dropped", s.stream("aging").GetDroppedUnread(), 5)
	for _, name := range []string{"aging", "aging-view", "aging-push"} {
		s.equal("lag of "+name, s.subscription(name).GetLag(), 0)
	}

	s.put("streams/aging", `{"retention_max_age":"1h"}`)
	s.equal("shown", s.stream("aging").RetentionMaxAge.AsDuration(), "1h0m0s")
	s.operate(`"resume_lane":{"destination":"aging-push"}`)
	s.publish("aging", "next")
	next := s.read("aging-view", fmt.Sprintf(`{"owner_token":%q,"after":[%q],"timeout_ms":5000}`, first.OwnerToken, first.ScannedThrough[0]))
	s.equal("the readers go on", payloadsOf(append(next.Deliveries, s.take("aging", 1)...)), "[next next]")
	s.until("the push goes on", func() bool { return len(r.bodies("/aging-push")) == 2 })
	s.equal("pushed", r.bodies("/aging-push"), "[taken next]")
}

func trimmingWhenFull(s *streamer) {
	for body, words := range map[string]string{
		`{"when_full":"trim_settled"}`: "needs max_bytes", `{"max_bytes":1,"when_full":7}`: "when_full",
		`{"retention_max_age":"0.5s"}`: "at least 1s", `{"retention_max_age":"-1s"}`: "retention_max_age",
	} {
		s.refused("PUT streams/ring", body, "INVALID_REQUEST", words)
	}
	s.put("streams/ring", `{"max_bytes":10,"when_full":"trim_settled"}`)
	s.equal("shown", s.stream("ring").WhenFull, "trim_settled")
	s.contains("a group of a capped stream", s.put("subscriptions/ring", `{"stream":"ring","lease":"10m"}`), "payload_retention is not set")
	s.equal("one that frees its payloads", s.put("subscriptions/ring", `{"stream":"ring","lease":"10m","payload_retention":"0s"}`), "")
	s.fill("ring", 10)
	s.refused("POST streams/ring/entries", "abc", "STREAM_FULL", `"ring" has not settled`)
	s.settle("ring:ack", "", s.take("ring", 3)...)
	s.publish("ring", "abc")
	s.equal("length and dropped", []uint64{s.stream("ring").GetLength(), s.stream("ring").GetDroppedUnread()}, "[8 0]")
}
