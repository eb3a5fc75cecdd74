package node

import (
	"fmt"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/test/support/testreceiver"
)

func ordinarySpellings(s *streamer) {
	receiver := testreceiver.Start(s.t, nil)
	s.put("streams/UserEvents", `{}`)
	s.put("streams/UserFailures", `{}`)
	s.put("destinations/user-hook", fmt.Sprintf(`{"http":{"url":%q}}`, receiver.URL))
	s.put("destinations/user-feed", `{"stream":{"name":"UserEvents"}}`)
	const filter = `"stream":"UserEvents","origin_stream":"user-*","attributes":{"tenant_id":"7"}`
	s.put("subscriptions/OrderEventHandler", `{`+filter+`,"dead_letter":{"export":{"stream":"UserFailures"}}}`)
	s.put("subscriptions/UserView", `{`+filter+`,"type":"event_store","start":"earliest"}`)
	s.put("subscriptions/UserHook", `{`+filter+`,"destination":"user-hook"}`)
	for _, e := range [][2]string{{"user", "7"}, {"admin-user-1", "7"}, {"user-17", "8"}, {"user-17", "7"}} {
		s.publish("UserEvents", e[0]+" "+e[1], "Sealane-Origin-Stream", e[0], "Sealane-Attr-tenant_id", e[1])
	}
	got := s.take("OrderEventHandler", 1)
	s.equal("the group's entry", fmt.Sprint(payloadsOf(got), got[0].Attributes), "[user-17 7] map[tenant_id:7]")
	s.equal("the projection's entry", payloadsOf(s.take("UserView", 1)), "[user-17 7]")
	pushed := receiver.Await(s.t, 1, testreceiver.Any)[0].Header
	expect(s, "the pushed entry's origin", pushed.Get("Sealane-Attr-Origin-Stream"), "user-17")
	expect(s, "the pushed entry's tenant", pushed.Get("Sealane-Attr-tenant_id"), "7")

	s.settle("OrderEventHandler:nack", `"permanent":true,`, got...)
	s.equal("dead letters", len(s.deadLetters("destination=UserEvents:OrderEventHandler")), 1)
	s.until("the export", func() bool { return s.stream("UserFailures").GetLength() == 1 })
	s.equal("found names", rest(s, &sealanev1.SearchNamesResponse{}, "GET names?prefix=ordereventh", "").Subscriptions, "[OrderEventHandler]")
	s.refused("GET subscriptions/ordereventhandler", "", "SUBSCRIPTION_NOT_FOUND", "")

	for _, word := range []string{"latest", "now"} {
		s.put("subscriptions/from-"+word, `{"stream":"UserEvents","start":"`+word+`"}`)
		s.equal("lag from "+word, s.subscription("from-"+word).GetLag(), 0)
		s.operate(`"seek":{"subscription":"from-` + word + `","to":"earliest"}`)
		s.equal("lag after a seek to earliest", s.subscription("from-"+word).GetLag(), 4)
		s.operate(`"seek":{"subscription":"from-` + word + `","to":"` + word + `"}`)
		s.equal("lag after a seek to "+word, s.subscription("from-"+word).GetLag(), 0)
	}
	s.refused("PUT subscriptions/starred", `{"stream":"UserEvents","origin_stream":"user-*-eu"}`, "INVALID_REQUEST", "origin_stream")
	s.refused("PUT streams/%E2%84%AAelvin", `{}`, "INVALID_REQUEST", "name")
	s.refused("POST streams/UserEvents/entries", "", "INVALID_REQUEST", "reserved", "Sealane-Attr-content_length", "1")
}
