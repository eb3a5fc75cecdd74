package node

import (
	"bytes"
	"fmt"
	"strings"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// stores reports whether the state of any replica holds a text.
func (s *streamer) stores(text string) (found bool) {
	for _, b := range s.nodes {
		for r := range partsOf(b.n).Groups.Replicas() {
			state, done := r.Snapshot()
			s.must(state.Scan(nil, nil, false, func(k, v []byte) (bool, error) {
				found = found || bytes.Contains(k, []byte(text)) || bytes.Contains(v, []byte(text))
				return !found, nil
			}))
			done()
		}
	}
	return found
}

func entryErasure(s *streamer) {
	const secret = "ada-lovelace-1815"
	r := newReceiver(s.t)
	s.put("streams/people", `{}`)
	s.put("subscriptions/mailer", `{"stream":"people"}`)
	s.put("subscriptions/laggard", `{"stream":"people"}`)
	s.push("crm", r.URL, `"lane":{"spread":4},`, `"stream":"people"`)
	s.operate(`"pause_lane":{"destination":"crm"}`)
	publish := func() *sealanev1.PublishResponse {
		return s.publish("people", strings.Repeat(secret, 100), "Idempotency-Key", secret, "Sealane-Ordering-Key", secret, "Sealane-Attr-Who", secret)
	}
	publish()
	s.publish("people", "next")
	s.settle("mailer:nack", `"permanent":true,"error":"no such user `+secret+`",`, s.take("mailer", 1)...)
	leased := s.take("laggard", 1)[0]
	s.caughtUp("crm")

	erase := func(id, more string) string {
		return fmt.Sprintf(`{"operation_id":%q,"reason":"asked to","erase":{"stream":"people",%s}}`, id, more)
	}
	progress := func(id string) *sealanev1.OperationProgress {
		return rest(s, &sealanev1.Operation{}, "GET operations/"+id, "").Progress
	}
	s.refused("POST operations", erase("e0", `"entry_id":"0-3"`), "OFFSET_OUT_OF_RANGE", "past the head")
	s.refused("POST operations", erase("e0", `"entry_id":"0-0"`), "INVALID_REQUEST", "offsets start at 1")
	s.refused("POST operations", erase("e0", `"entry_id":"1-1"`), "INVALID_REQUEST", "partitions 0 to 0")
	s.complete("POST operations", erase("e1", `"entry_id":"0-1","dry_run":true`))
	s.equal("after a dry run", []any{progress("e1").Applied, s.stores(secret)}, "[4 true]")
	for range 2 {
		s.complete("POST operations", erase("e2", `"entry_id":"0-1"`))
		s.equal("erased", progress("e2").Applied, 4)
	}
	s.refused("POST operations", erase("e2", `"entry_id":"0-2"`), "OPERATION_CONFLICT", "")
	s.equal("nack", s.settle("laggard:nack", `"error":"two lines\n`+secret+`",`, leased), "ok")
	s.equal("a publisher's retry", publish().Deduplicated, true)
	s.until("every replica has erased it", func() bool { return !s.stores(secret) })

	ends := map[string]string{}
	entry := rest(s, &sealanev1.GetEntryResponse{}, "GET streams/people/entries/0-1", "")
	for _, one := range entry.Messages {
		m := s.message(one.MessageId)
		ends[one.Subscription] = fmt.Sprint(m.Reason, " ", m.ErasedAt != nil, " ", len(m.Payload)+len(m.PayloadSha256))
	}
	s.equal("messages", ends, "map[crm:ERASED true 0 laggard:ERASED true 0 mailer:PERMANENT_FAILURE true 0]")
	page := rest(s, &sealanev1.ListEntriesResponse{}, "GET streams/people/entries", "").Entries
	s.equal("browse", []any{entry.Entry.ErasedAt != nil, page[0].ErasedAt != nil, page[1].EntryId}, "[true true 0-2]")

	s.put("subscriptions/people-view", `{"stream":"people","type":"event_store"}`)
	s.put("subscriptions/newcomer", `{"stream":"people"}`)
	s.push("mirror", r.URL, "", `"stream":"people","start":"beginning"`)
	s.operate(`"resume_lane":{"destination":"crm"}`)
	s.equal("event store", payloadsOf(s.read("people-view", `{"consumer":"a"}`).Deliveries), "[next]")
	s.equal("group", payloadsOf(s.take("newcomer", 1)), "[next]")
	s.until("deliveries", func() bool { return len(r.requests()) >= 2 })
	expect(s, "pushed to crm", r.bodies("/crm"), []string{"next"})
	expect(s, "pushed to mirror", r.bodies("/mirror"), []string{"next"})
	expect(s, "accepted by mirror", s.accepted("mirror"), 1)

	// A purge leaves the entry, and an erasure reaches the dead letters of a deleted stream.
	s.settle("mailer:nack", `"permanent":true,`, s.take("mailer", 1)...)
	s.complete("POST operations", `{"operation_id":"e3","reason":"test","purge":{"filter":{"subscription":"mailer"}}}`)
	s.equal("purged and left", []uint64{progress("e3").Applied, progress("e3").LeftInStreams}, "[2 1]")
	last := s.take("laggard", 1)[0]
	s.operate(`"delete_stream":{"stream":"people","force":true}`)
	s.complete("POST operations", erase("e4", `"entry_id":"0-2"`))
	s.equal("the dead letter is erased", s.message(last.MessageId).ErasedAt != nil, true)
}

// A deleted stream's payloads are kept for its endpoint's messages. The first message must not keep those of the others.
func erasureUnderAReusedName(s *streamer, r *receiver) {
	s.put("streams/people", `{}`)
	s.putDestination("crm", endpointBody(r.URL, `"stream": "people"`))
	kept, purged, erased := "alan-turing-1912", "ada-lovelace-1815", "grace-hopper-1906"
	events := map[string]string{}
	for _, person := range []string{kept, purged, erased} {
		events[person] = s.publish("people", strings.Repeat(person, 100)).EventId
	}
	s.until("deliveries", func() bool { return len(s.listed("destination=crm&state=DELIVERED")) == 3 })
	messageOf := func(person string) string { return s.listed("destination=crm&event_id=" + events[person])[0].Id }
	s.operate(`"delete_stream":{"stream":"people","force":true}`)
	s.put("streams/people", `{}`)
	for range 3 {
		s.publish("people", "a newcomer")
	}

	s.operate(fmt.Sprintf(`"purge":{"message_ids":[%q]}`, messageOf(purged)))
	s.until("the purged payload is gone", func() bool { return !s.stores(purged) })
	erasure := s.eraseEntry("e1", fmt.Sprintf(`"entry_id":%q`, events[erased]))
	s.equal("erased messages", erasure.Progress.Applied, 1)
	s.until("the erased payload is gone", func() bool { return !s.stores(erased) })
	s.equal("the first payload", string(s.message(messageOf(kept)).Payload), strings.Repeat(kept, 100))
	for _, e := range s.browsed("people", "") {
		s.equal("an entry of the new stream", string(e.Payload), "a newcomer")
	}
}
