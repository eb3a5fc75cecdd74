package node

import (
	"fmt"
	"strings"
	"time"

	"github.com/sealane/sealane/policy"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

func failureOptions(s *streamer) {
	s.put("streams/patient", `{}`)
	s.put("subscriptions/patient", `{"stream":"patient","max_retries":"Unlimited","retry_backoff":1.5,"payload_retention":"0s"}`)
	o := s.subscription("patient")
	s.equal("options", []any{o.GetMaxRetries(), o.GetMaxRetryDelaySeconds(), o.Circuit.GetFailureThreshold(), o.PayloadRetention != nil},
		[]any{policy.Unlimited, 3600, 10, true})
	for option, words := range map[string]string{
		`"max_retries":1001`: "0 to 1000, or unlimited", `"retry_backoff":0.5`: "want 1 to 10",
		`"max_retry_delay_seconds":0.5`: "at least retry_delay_seconds", `"payload_retention":"200h"`: "0s to retention",
		`"circuit":{"failure_threshold":10001}`: "circuit.failure_threshold",
	} {
		s.refused("PUT subscriptions/patient", `{"stream":"patient",`+option+`}`, "INVALID_REQUEST", words)
	}
	s.refused("PUT subscriptions/patient", `{"stream":"patient","max_retries":-1}`, "INVALID_JSON", "0 to 1000, or unlimited")
	s.refused("PUT destinations/patient", `{"stream":{"name":"patient"},"circuit":{"disabled":true}}`, "INVALID_REQUEST", "circuit.disabled")

	s.publish("patient", "x")
	d := s.take("patient", 1)[0]
	for fields, words := range map[string]string{
		`"delay":"1s","permanent":true`: "excludes permanent", `"delay":"721h"`: "want 0s to", `"delay":"-1s"`: "delay",
	} {
		s.refused("POST subscriptions/patient:nack", `{"receipts":["`+d.Receipt+`"],`+fields+`}`, "INVALID_REQUEST", words)
	}
	s.equal("nack", s.settle("patient:nack", `"delay":"2h",`, d), "ok")
	g := s.message(d.MessageId).Generations[0]
	s.equal("wait", g.NextAttemptAt.AsTime().Sub(g.Attempts[0].AdmittedAt.AsTime()).Truncate(time.Hour), 2*time.Hour)
}

// solitaryLeases goes through nodes that do not have every partition.
func solitaryLeases(s *streamer) {
	s.put("streams/lone", `{"partitions":4}`)
	s.put("subscriptions/lone", `{"stream":"lone","retry_delay_seconds":0}`)
	read := func(consumer string, timeout int) []*sealanev1.Delivery {
		return s.read("lone", fmt.Sprintf(`{"consumer":%q,"count":100,"timeout_ms":%d}`, consumer, timeout)).Deliveries
	}
	s.publish("lone", "suspect")
	for range 2 {
		s.equal("extend", s.settle("lone:extend", `"lease":"0.1s",`, s.take("lone", 1)...), "ok")
	}
	alone := s.take("lone", 1)
	for range s.nodes { // each node learns of the solitary lease by reading its partition
		s.equal("another consumer", len(read("bob", 0)), 0)
	}
	s.fill("lone", 20)
	for range s.nodes {
		s.equal("its holder", strings.Join(payloadsOf(read("worker", 20)), " "), "")
	}
	s.until("another consumer reads", func() bool { return len(read("bob", 100)) > 0 })
	s.equal("ack", s.settle("lone:ack", "", alone...), "ok")
	s.publish("lone", "next")
	s.take("lone", 1)
}

// statusOfFailures covers what only an operator can end, and what a group has given up on by itself.
func statusOfFailures(s *streamer) {
	s.put("streams/unhappy", `{}`)
	s.put("subscriptions/holding", `{"stream":"unhappy","on_uncertain":"hold"}`)
	s.put("subscriptions/brief", `{"stream":"unhappy","lifetime":"1s","retry_delay_seconds":60}`)
	s.put("subscriptions/changed", `{"stream":"unhappy"}`)
	s.put("subscriptions/spent", `{"stream":"unhappy","when_exhausted":"hold","max_retries":0}`)
	s.put("subscriptions/open", `{"stream":"unhappy","circuit":{"failure_threshold":1,"open_for":"1s"}}`)
	s.publish("unhappy", "x")
	s.equal("extend", s.settle("spent:extend", `"lease":"0.1s",`, s.take("spent", 1)...), "ok")
	s.equal("nack", s.settle("open:nack", "", s.take("open", 1)...), "ok")
	s.equal("extend", s.settle("holding:extend", `"lease":"0.1s",`, s.take("holding", 1)...), "ok")
	s.equal("nack", s.settle("brief:nack", "", s.take("brief", 1)...), "ok")
	s.take("changed", 1)

	warnings := s.put("subscriptions/changed", `{"stream":"unhappy","max_retries":9}`)
	s.equal("the warning names repin", strings.Contains(warnings, "destination repin unhappy:changed"), true)
	for _, name := range []string{"holding", "spent"} {
		s.until("the held message of "+name+" shows", func() bool {
			o := s.subscription(name)
			return o.Status == "lagging" && strings.Contains(o.StatusReason, "wait for an operator")
		})
	}
	s.until("the expired message counts", func() bool { return s.subscription("brief").Totals.GetExpired() == 1 })
	o := s.subscription("open") // its trial is due by now, and nobody takes it
	s.equal("open circuit", []string{o.Status, o.Blocked}, []string{"lagging", "its circuit is open, because its consumers keep failing"})
}
