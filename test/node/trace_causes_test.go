package node

import (
	"fmt"
	"net/http"
	"strings"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/test/support/testreceiver"
)

// These are scenarios of TestTrace.

func (s *streamer) firstFate(eventID string) *sealanev1.EventFate {
	s.t.Helper()
	return s.traces(eventID)[0].Fates[0]
}

func traceOfARefusedConnection(s *streamer, r *receiver) {
	down := s.t.NewServer(nil)
	down.Close()
	s.put("streams/events", `{}`)
	s.putDestination("hook", endpointBody(down.URL, `"stream": "events"`, `, "retry": {"lifetime": "60s"}`))
	id := s.publish("events", "x").EventId
	for _, wait := range []time.Duration{2 * time.Second, 50 * time.Second} {
		pass(wait)
		fate := s.firstFate(id)
		s.equal("the wait's error", fate.Waiting.GetLaneError().GetErrorClass(), "DIAL_REFUSED")
		s.equal("the row's error", fate.Message.GetLaneError().GetErrorClass(), "DIAL_REFUSED")
		s.equal("the errors in "+fate.Explanation, strings.Count(fate.Explanation, "connection refused"), 1)
	}
	pass(10 * time.Second)
	s.patchDestination("hook", fmt.Sprintf(`{"http": {"url": %q}}`, r.URL))
	s.fatesAre(s.publish("events", "y").EventId, "hook:DELIVERED")

	s.fatesAre(id, "hook:EXPIRED")
	s.contains("the trace after the repair", s.firstFate(id).Explanation, "the receiver refused the connection")
	rows := s.counted("filter.state=EXPIRED")
	s.equal("the rows of the count", len(rows), 1)
	s.contains("the count", rows[0].text, "DIAL_REFUSED: ")

	s.operate(`"replay": {"filter": {"destination": "hook", "state": "EXPIRED", "error": "DIAL_REFUSED"}, "version": "latest"}`)
	s.fatesAre(id, "hook:DELIVERED")
	s.equal("the replay's error", s.firstFate(id).Message.GetLaneError().GetErrorClass(), "")
}

func traceOfAnExpiryWithoutAFailure(s *streamer, r *receiver) {
	s.put("streams/events", `{}`)
	s.putDestination("hook", endpointBody(r.URL, `"stream": "events"`, `, "retry": {"lifetime": "60s"}`))
	s.operate(`"pause_lane": {"destination": "hook"}`)
	paused := s.publish("events", "x").EventId
	pass(70 * time.Second)
	off := s.publish("events", "y").EventId
	pass(time.Second)
	s.setOff("hook", true)
	s.operate(`"resume_lane": {"destination": "hook"}`)
	pass(70 * time.Second)
	s.setOff("hook", false)

	s.contains("the pause", s.firstFate(paused).Explanation, "because its destination was paused")
	s.contains("the switch", s.firstFate(off).Explanation, "because its destination was switched off")
	s.equal("the rows of the count", len(s.counted("filter.state=EXPIRED")), 2)
}

func traceOfADuplicate(s *streamer, _ *receiver) {
	gateway := testreceiver.Start(s.t, testreceiver.InTurn(http.StatusBadGateway, http.StatusOK, http.StatusBadGateway))
	s.put("streams/events", `{}`)
	s.putDestination("hook", endpointBody(gateway.URL, `"stream": "events"`, `, "retry": {"max_attempts": 2}`))
	id := s.publish("events", "x").EventId
	pass(10 * time.Second)
	fate := s.firstFate(id)
	s.contains("the retry", fate.Explanation, "more than once. In another attempt, the receiver answered 502.")

	s.operate(fmt.Sprintf(`"replay": {"message_ids": [%q], "allow_duplicate": true}`, fate.Message.Id))
	pass(10 * time.Second)
	s.contains("the resend", s.firstFate(id).Explanation, "The resend may have arrived")
}

func traceOfAFailedResend(s *streamer, _ *receiver) {
	once := testreceiver.Start(s.t, testreceiver.InTurn(http.StatusOK, http.StatusConflict))
	s.put("streams/events", `{}`)
	s.putDestination("hook", endpointBody(once.URL, `"stream": "events"`, `, "retry": {"max_attempts": 1}`))
	id := s.publish("events", "x").EventId
	s.fatesAre(id, "hook:DELIVERED")
	delivered := s.firstFate(id).Message

	s.operate(`"pause_lane": {"destination": "hook"}`)
	s.operate(fmt.Sprintf(`"replay": {"message_ids": [%q], "allow_duplicate": true}`, delivered.Id))
	s.fatesAre(id, "hook:DELIVERED")
	s.contains("while the resend waits", s.firstFate(id).Explanation, "A resend is pending")
	s.operate(`"resume_lane": {"destination": "hook"}`)
	pass(time.Second)
	s.fatesAre(id, "hook:DELIVERED")
	s.contains("after the resend", s.firstFate(id).Explanation, "A resend failed")
	s.equal("the delivery", s.message(delivered.Id).EarlierDeliveryAt.AsTime(), delivered.EndedAt.AsTime())

	s.operate(`"seek": {"subscription": "hook", "to": "beginning"}`)
	s.fatesAre(id, "hook:DELIVERED hook:FAILED")
	s.contains("after a seek", s.traces(id)[0].Fates[1].Explanation, "delivered all the same, as "+delivered.Id)
}

func offJustAfterAPublish(s *streamer, r *receiver) {
	const rounds = 5
	s.put("streams/events", `{"partitions": 4}`)
	s.putDestination("hook", endpointBody(r.URL, `"stream": "events"`))
	for round := range rounds {
		s.fill("events", 4)
		s.fill("events", 4)
		s.warns(s.patchDestination("hook", `{"switched_off": true}`).Warnings)
		s.fill("events", 4)
		s.warns(s.patchDestination("hook", fmt.Sprintf(`{"description": "round %d"}`, round)).Warnings)
		s.setOff("hook", false)
	}
	pass(5 * time.Second)
	s.equal("the requests", len(r.requests()), rounds*8)
}
