package node

import (
	"testing"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testwait"
)

func TestRawRoutesKeepACloudEvent(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		s := newStreamer(t, t.StartNode())
		s.put("streams/events", `{}`)
		s.put("destinations/hook", `{"http": {"url": "http://127.0.0.1:1/"}}`)
		event := []string{"ce-specversion", "1.0", "ce-id", "7", "ce-source", "/shop", "ce-type", "order.paid"}
		want := map[string]string{"ce-specversion": "1.0", "ce-id": "7", "ce-source": "/shop", "ce-type": "order.paid"}

		s.warns(s.publish("events", "{}", event...).Warnings)
		entry := s.browsed("events", "")[0]
		expect(s, "the entry's type", entry.EventType, "order.paid")
		expect(s, "the entry's attributes", entry.Attributes, want)

		want["event-type"] = "order.paid"
		expect(s, "the message's attributes", s.message(s.submitTo("hook", "{}", event...).MessageId).Attributes, want)

		s.warns(s.publish("events", "{}", "ce-subject", "é").Warnings, "ce-subject was not kept")
	})
}

func TestAnOptionWithAPrefixGetsAWarning(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		s := newStreamer(t, t.StartNode())
		s.put("streams/events", `{}`)
		for path, body := range map[string]string{"streams/events/entries": "x", "entries": `{"stream": "events"}`} {
			answer := rest(s, &sealanev1.PublishResponse{}, "POST "+path, body, "X-Idempotency-Key", "k", "X-Request-Id", "1")
			s.warns(answer.Warnings, "that header is called Idempotency-Key")
		}
	})
}

func TestADeliverAtOfGosZeroTimeMeansNow(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		const zero = "0001-01-01T00:00:00Z"
		s := newStreamer(t, t.StartNode())
		s.put("streams/events", `{}`)
		s.put("destinations/feed", `{"stream": {"name": "events"}}`)
		expect(s, "the entry", s.publish("events", "x", "Sealane-Deliver-At", zero).EntryId, "0-1")
		s.awaitState(s.submitTo("feed", "x", "Sealane-Deliver-At", zero).MessageId, "DELIVERED")
		later := s.submitTo("feed", "x", "Sealane-Deliver-At", timeIn(1000*time.Hour)).MessageId
		rest(s, &sealanev1.RescheduleResponse{}, "POST messages/"+later+":reschedule", `{"deliver_at": "`+zero+`"}`)
		s.awaitState(later, "DELIVERED")
		expect(s, "messages since then", len(s.listed("destination=feed&accepted_after="+zero)), 2)
	})
}

func TestAnUpdateKeepsADestinationsTimeOfCreation(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		s := newStreamer(t, t.StartNode())
		created := s.putDestination("hook", `{"http": {"url": "http://127.0.0.1:1/"}}`).CreatedAt.AsTime()
		testwait.Sleep(t.Context(), time.Minute)
		s.patchDestination("hook", `{"http": {"url": "http://127.0.0.1:2/"}}`)
		listed := rest(s, &sealanev1.ListDestinationsResponse{}, "GET destinations", "").Destinations[0]
		expect(s, "the creation", listed.FirstAppliedAt.AsTime(), created)
		expect(s, "the update is later", listed.CreatedAt.AsTime().After(created), true)
	})
}
