package sdk

import (
	"slices"
	"strings"

	"google.golang.org/grpc/codes"

	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/test/support/testapi"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

type options = map[string]any

func (d *driver) awaitHandled(n int) {
	d.t.Helper()
	d.await("a handler", func() bool { return len(d.read("handled")) >= n })
}

// slowHandler outlasts its lease three times, while another message waits behind it.
func slowHandler(s *scenario) {
	s.stream(`{}`)
	s.subscribe(`{"lease": "4s"}`, "hold", "waiting")
	d := s.driver()
	s.script("extend", dropped)
	d.start(command{Do: "consume", Name: s.name, Options: options{"prefetch": 1, "limit": 2}})
	d.await("three leases to pass", func() bool {
		if s.count("extend") < 6 { // spares the cluster the polling
			return false
		}
		return slices.ContainsFunc(s.status().Consumers, func(c *sealanev1.SubscriptionConsumer) bool {
			return c.Leases == 2 && c.GetOldestLeaseSeconds() > 12
		})
	})
	s.openGate()
	events := d.succeed()
	equal(s.t, "handled", payloads(events), "hold,waiting")
	for _, e := range events {
		equal(s.t, "the leases of "+e.Payload, s.ledger(e.MessageID), "ACK")
	}
}

func handlerResults(s *scenario) {
	s.stream(`{}`)
	want := map[string]string{
		"ok": "ACK", "skip": "ACK", "fail": "NACK", "later": "NACK ACK", "busy": "RELEASED ACK", "permanent 1": "NACK", "permanent 2": "NACK",
	}
	// A plain failure waits an hour, so the retry of "later" shows that its own delay counts.
	s.subscribe(`{"retry_delay_seconds": 3600, "circuit": {"disabled": true}}`, "ok", "skip", "fail", "later", "busy", "permanent 1", "permanent 2")
	d := s.driver()
	for _, e := range d.run(command{Do: "consume", Name: s.name, Options: options{"concurrency": 3, "limit": 9}}) {
		equal(s.t, "the leases of "+e.Payload, s.ledger(e.MessageID), want[e.Payload])
		if e.Payload != "fail" {
			continue
		}
		if evidence := s.attempts(e.MessageID)[0].Outcome.Evidence; !strings.Contains(evidence.String(), "out of é") {
			s.t.Errorf("the ledger lacks the handler's error: %v", evidence)
		}
	}
	// Each node must have both dead letters, since the listing may ask any.
	for _, node := range s.nodes {
		alone := must(client.Dial(node.GRPC, client.Options{Static: true}))
		defer alone.Close()
		_, err := alone.Query().ListDeadLetters(s.t.Context(), &sealanev1.ListDeadLettersRequest{Subscription: s.name, Consistency: sealanev1.Consistency_linearizable})
		check(s.t, err)
	}
	s.script("operation", dropped)
	equal(s.t, "dead letters replayed from two pages", payloads(d.run(command{Do: "replay", Name: s.name})), "2")
	equal(s.t, "tries of an operation whose response was lost", s.count("operation") >= 2, true)
	d.fail(command{Do: "consume", Name: "nowhere"}, "SUBSCRIPTION_NOT_FOUND")
}

func lostReadAndFailedAck(s *scenario) {
	s.stream(`{}`)
	// Only a release brings the message back: its lease is long, and it has no retries.
	s.subscribe(`{"lease": "3600s", "max_retries": 0}`, "one")
	failed := func(code codes.Code, reason string) fault {
		return fault{reply: &sealanev1.AckResponse{Results: []*sealanev1.ReceiptResult{{Error: refusal(code, reason).Proto()}}}}
	}
	s.set(func(call string, n int) fault {
		switch {
		case call == "ack" && n == 1:
			return failed(codes.Unavailable, "NO_LEADER")
		case call == "ack" && n == 2, call == "read" && n == 1:
			return dropped
		}
		return fault{}
	})
	d := s.driver()
	events := d.run(command{Do: "consume", Name: s.name, Options: options{"limit": 1}})
	equal(s.t, "handled", payloads(events), "one")
	// On a busy machine the lost read may have been empty.
	equal(s.t, "the leases", strings.TrimPrefix(s.ledger(events[0].MessageID), "RELEASED "), "ACK")
	equal(s.t, "acks sent until one was confirmed", s.count("ack") >= 3, true)

	s.subscribe(`{"lease": "3s"}`, "hold")
	s.set(func(call string, _ int) fault {
		return map[string]fault{"extend": failed(codes.FailedPrecondition, "LEASE_ENDED")}[call]
	})
	events = d.run(command{Do: "consume", Name: s.name, Options: options{"limit": 1}})
	equal(s.t, "what the handler learns of a lost lease", events[len(events)-1].Event, "lost")
}

// cleanStop sends SIGTERM while one handler runs and three messages wait.
func cleanStop(s *scenario) {
	s.stream(`{}`)
	s.subscribe(`{"lease": "3600s", "max_retries": 0}`, "hold", "a", "b", "c")
	d := s.driver()
	d.start(command{Do: "consume", Name: s.name, Options: options{"prefetch": 3}})
	d.awaitHandled(1)
	d.terminate()
	d.await("the waiting messages to be given back", func() bool { return s.count("nack") > 0 })
	s.openGate()
	events := d.succeed()
	equal(s.t, "handled before the stop", payloads(events), "hold")
	equal(s.t, "its leases", s.ledger(events[0].MessageID), "ACK")
	events = d.run(command{Do: "consume", Name: s.name, Options: options{"limit": 3}})
	equal(s.t, "handled after it", payloads(events), "a,b,c")
	equal(s.t, "their leases", s.ledger(events[0].MessageID), "RELEASED ACK")
}

// stalledQueue has a worker that was fast, and so has read ahead, meet a message that takes long.
func stalledQueue(s *scenario) {
	s.stream(`{}`)
	s.subscribe(`{"lease": "3600s", "max_retries": 0}`)
	var entries []client.Entry
	for payload := range strings.FieldsSeq(strings.Repeat("ok ", 30) + "hold a b c") {
		entries = append(entries, client.Entry{Stream: s.name, Payload: []byte(payload)})
	}
	_, err := s.client.PublishBatch(s.t.Context(), entries)
	check(s.t, err)
	d := s.driver()
	d.start(command{Do: "consume", Name: s.name})
	d.awaitHandled(31)
	other := startDriver(s.t, s.languages[0], s.proxied, newJournal(s.t))
	equal(s.t, "handled by another worker", payloads(other.run(command{Do: "consume", Name: s.name, Options: options{"limit": 3}})), "a,b,c")
	s.openGate()
	d.terminate()
	equal(s.t, "handled by the first", len(d.succeed()), 31)
}

func followAndResume(s *scenario) {
	const warning = "used in production"
	s.stream(`{}`)
	s.subscribe(`{"type": "event_store", "lease": "3600s", "position_update_interval": 2}`, "a", "skip", "b", "fail", "c")
	d, other := s.driver(s.language.production+"=Production"), s.driver()
	s.set(func(call string, n int) fault { return fault{drop: n == 1 && (call == "read" || call == "commit")} })
	events, end := d.fail(command{Do: "follow", Name: s.name}, "HANDLER")
	equal(s.t, "handled until the error", payloads(events), "a,skip,b,fail")
	equal(s.t, "the entry of the error", end.ID, "0-4")

	s.openGate()
	d.start(command{Do: "follow", Name: s.name})
	d.awaitHandled(6)
	other.fail(command{Do: "follow", Name: s.name}, "ALREADY_OWNED")
	testapi.New(s.t, s.client).Begin(client.NewKey(), `"seek": {"subscription": %q, "to": "beginning"}`, s.name)
	d.awaitHandled(11)
	d.await("the position to be stored while idle", func() bool { return s.status().GetLag() == 0 })
	other.start(command{Do: "follow", Name: s.name, Options: options{"standby": true, "limit": 1}})
	d.terminate()
	equal(s.t, "handled after the error and after a seek", payloads(d.succeed()), "fail,c,a,skip,b,fail,c")
	s.publish("d")
	equal(s.t, "handled by the standby", payloads(other.succeed()), "d")
	d.Await(s.t, warning)
	equal(s.t, "warnings in production", strings.Count(d.Output(), warning), 1)
	equal(s.t, "warnings elsewhere", strings.Count(other.Output(), warning), 0)
}
