package node

import (
	"fmt"
	"net/http"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testreceiver"
)

// keptHistory is the namespace shop, which keeps size things of every kind:
//
//   - dropping has uncertain attempts, failing has dead letters, and retrying has a dead letter of many attempts.
//   - later has a backlog with ordering keys, beside one uncertain message.
//   - hook is an endpoint with delivered events, and before them a few messages in the other states.
//   - Of the same events, the group done has acked all, nacked has put all off, and workers has read almost none.
type keptHistory struct {
	*streamer
	size  int
	names []string // pairs of a $name in a request and its value
}

func newKeptHistory(admin *streamer, size int) *keptHistory {
	h := &keptHistory{streamer: admin, size: size}
	h.define()
	h.submitMany("dropping", "drop", nil)
	h.submitMany("failing", "refuse", nil)
	h.submitMany("later", "", timestamppb.New(time.Now().Add(24*time.Hour)))
	h.submitOne("retrying", "retry", "DEAD_LETTERED")
	h.until("all attempts have ended", func() bool {
		totals := rest(admin, &sealanev1.GetOverviewResponse{}, "GET overview", "").Totals
		return totals.Uncertain == uint64(size) && totals.DeadLetters == uint64(size)+1
	})
	h.submitOne("later", "drop", "UNCERTAIN", "Sealane-Ordering-Key", "held")
	h.addRareMessages()
	h.addEvents()
	return h
}

func (h *keptHistory) name(name, value string) { h.names = append(h.names, name, value) }

// obedientReceiver treats each request as its payload says.
func obedientReceiver(t *testnode.T) string {
	return testreceiver.Start(t, testreceiver.ByBody(map[string]int{
		"drop": http.StatusGatewayTimeout, "refuse": http.StatusUnprocessableEntity, "retry": http.StatusConflict,
	})).URL
}

func (h *keptHistory) define() {
	url := obedientReceiver(h.t)
	h.name("$endpoint", `{"http": {"url": "`+url+`"}, "subscribe": {"stream": "events"}}`)
	destination := func(name, more string) {
		h.put("destinations/"+name, fmt.Sprintf(`{"circuit": {"failure_threshold": 10000}, %s "http": {"url": %q,
			"signing": {"standard_webhooks": {"secret": {"generate": true}}},
			"status_rules": {"504": "uncertain", "422": "dead_letter", "409": "retry"}}}`,
			more, url))
	}
	h.put("streams/events", `{"partitions": 1}`)
	for name := range strings.FieldsSeq("dropping failing later") {
		destination(name, "")
	}
	destination("hook", `"subscribe": {"stream": "events"}, "uncertainty": {"on_uncertain": "hold"},`)
	destination("retrying",
		fmt.Sprintf(`"retry": {"max_attempts": %d, "initial_backoff": "0.01s", "max_backoff": "0.01s"},`, h.size))
	for name := range strings.FieldsSeq("done nacked workers") {
		h.put("subscriptions/"+name, `{"stream": "events", "lease": "3600s", "circuit": {"disabled": true}}`)
	}
	h.put("subscriptions/projection", `{"stream": "events", "type": "event_store", "lease": "3600s"}`)
}

func (h *keptHistory) submitMany(destination, payload string, at *timestamppb.Timestamp) {
	batch := &sealanev1.SubmitBatchRequest{}
	for i := range h.size {
		batch.Messages = append(batch.Messages, &sealanev1.SubmitRequest{
			Destination: destination, Payload: []byte(payload), DeliverAt: at, OrderingKey: fmt.Sprint(i),
		})
	}
	_, err := h.node().delivery.SubmitBatch(h.t.Context(), batch)
	h.must(err)
}

func (h *keptHistory) submitOne(destination, payload, state string, header ...string) string {
	call := "POST destinations/" + destination + "/messages"
	id := rest(h.streamer, &sealanev1.SubmitResponse{}, call, payload, header...).MessageId
	h.newestMessage(destination, state)
	return id
}

func (h *keptHistory) addRareMessages() {
	tomorrow := time.Now().Add(24 * time.Hour).Format(time.RFC3339)
	h.name("$tomorrow", tomorrow)
	h.name("$scheduled", h.submitOne("hook", "", "SCHEDULED", "Sealane-Deliver-At", tomorrow))
	h.name("$uncertain", h.submitOne("hook", "drop", "UNCERTAIN", "Sealane-Ordering-Key", "held"))
	h.name("$behind", h.submitOne("hook", "", "SCHEDULED", "Sealane-Ordering-Key", "held"))
	h.name("$dead", h.submitOne("hook", "refuse", "DEAD_LETTERED"))
	h.name("$event", h.publish("events", "", "Idempotency-Key", "rare", "Sealane-Event-Type", "rare").EventId)
	h.name("$receipt", h.take("workers", 1)[0].Receipt)
	h.name("$leased", h.take("done", 1)[0].Receipt)
	h.name("$owner", h.read("projection", `{"consumer": "c"}`).OwnerToken)
	pass(time.Second)
	h.name("$early", time.Now().Format(time.RFC3339Nano))
	pass(time.Second)
}

func (h *keptHistory) addEvents() {
	h.fill("events", h.size, func(i int, m *sealanev1.PublishRequest) {
		m.EventType = "common"
		m.OrderingKey = fmt.Sprint(i)
	})
	const batch = 10
	for range h.size / batch {
		expect(h.streamer, "acks", h.settle("done:ack", "", h.take("done", batch)...), "ok")
	}
	expect(h.streamer, "nacks", h.settle("nacked:nack", `"delay": "3600s",`, h.take("nacked", h.size)...), "ok")
	h.until("the events are delivered", func() bool {
		lanes := rest(h.streamer, &sealanev1.ListLanesResponse{}, "GET lanes?destination=hook", "").Lanes
		return lanes[0].Kept.Delivered == uint64(h.size)+1
	})
}
