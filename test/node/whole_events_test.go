package node

import (
	"encoding/base64"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testscale"
)

func TestWholeEvents(t *testing.T) {
	testscale.Check(t)
	t.Parallel()
	scenarios := map[string]func(*streamer){}
	for name, scenario := range map[string]func(*streamer, *receiver){
		"every subscriber": everySubscriberGetsOneVersion,
		"refusals":         refusalsOfVersions,
		"names":            namesOfADelayedEvent,
		"trimmed":          aGivenIDOutlivesItsEntry,
		"copies":           erasureReachesCopies,
		"withdrawal":       aWithdrawalHolds,
		"times":            aWithdrawalGoesByTheFirstPublish,
		"repeat":           aRepeatOutlivesTheCatalog,
		"counts":           aWithdrawalCountsEachMessageOnce,
	} {
		scenarios[name] = func(s *streamer) {
			s.put("platform", threeVersions)
			s.put("streams/events", `{}`)
			scenario(s, newReceiver(s.t))
		}
	}
	runScenarios(t, 3, scenarios, withClusterKey(t))
}

const threeVersions = `{"event_types": [{"name": "price"}, {"name": "price.v2", "replaces": "price"},
	{"name": "cost", "replaces": "price.v2"}, {"name": "other"}]}`

// priced makes an event whose payloads are a text and the number of their version.
func priced(text string) *sealanev1.PublishRequest {
	return &sealanev1.PublishRequest{
		Stream: "events", EventType: "price", Payload: []byte(text + "1"),
		Versions: map[string][]byte{"price.v2": []byte(text + "2"), "cost": []byte(text + "3")},
	}
}

func versionsIn(versions map[string][]byte) (all []string) {
	for _, name := range slices.Sorted(maps.Keys(versions)) {
		all = append(all, name+"="+string(versions[name]))
	}
	return all
}

func everySubscriberGetsOneVersion(s *streamer, r *receiver) {
	far, relay := s.nameAway("far", "events"), s.nameAway("relay", "events")
	s.put("streams/copies", `{}`)
	s.subscribeTo("events", "oldest", r.URL+"/oldest")
	s.put("destinations/"+far, fmt.Sprintf(`{"http":{"url":%q}}`, r.URL+"/far"))
	s.put("subscriptions/far", fmt.Sprintf(`{"stream":"events","destination":%q,"opt_in":["price.v2"]}`, far))
	s.put("subscriptions/workers", `{"stream":"events","event_types":["cost"]}`)
	s.put("subscriptions/view", `{"stream":"events","type":"event_store"}`)
	s.put("destinations/near", `{"stream":{"name":"copies"},"subscribe":{"stream":"events"}}`)
	s.put("destinations/"+relay, `{"stream":{"name":"copies"}}`)
	s.put("subscriptions/relay", fmt.Sprintf(`{"stream":"events","destination":%q}`, relay))
	s.put("subscriptions/downstream", `{"stream":"copies","opt_in":["price.v2"]}`)

	var oldest, second []string
	for _, text := range []string{"small", strings.Repeat("large", 1000), "delayed"} {
		m := priced(text)
		if text == "delayed" {
			m.DeliverAt = after(time.Second)
		}
		out := s.publishEntry(m)
		newer := []string{"cost=" + text + "3", "price.v2=" + text + "2"}
		if out.MessageId != "" {
			waiting := rest(s, &sealanev1.GetMessageResponse{}, "GET messages/"+out.MessageId+"?include_payload=true", "").Message
			expect(s, "the delayed message", append(versionsIn(waiting.Versions), string(waiting.Payload)), append(newer, text+"1"))
		}
		oldest, second = append(oldest, text+"1"), append(second, text+"2")
		s.arrives(r, "/oldest", oldest...)
		s.arrives(r, "/far", second...)
		job := s.take("workers", 1)[0]
		expect(s, "the job", []string{job.EventType, string(job.Payload), job.EventId}, []string{"cost", text + "3", out.EventId})
		expect(s, "the copies", payloadsOf(s.take("downstream", 2)), []string{text + "2", text + "2"})
		entry := rest(s, &sealanev1.GetEntryResponse{}, "GET streams/events/entries/"+out.EventId, "").Entry
		expect(s, "the entry", append(versionsIn(entry.VersionPayloads), string(entry.Payload)), append(newer, text+"1"))
	}
	expect(s, "what a reader gets", versionsIn(s.take("view", 3)[0].Versions), []string{"cost=small3", "price.v2=small2"})
	for _, selector := range []string{"price", "price.*", "cost", "other,cost"} {
		expect(s, "messages of "+selector, len(s.listed("destination="+far+"&event_type="+selector)), 3)
		expect(s, "entries of "+strings.TrimPrefix(selector, "other,"),
			len(s.browsed("events", "event_type="+strings.TrimPrefix(selector, "other,"))), 3)
	}
}

func refusalsOfVersions(s *streamer, _ *receiver) {
	for words, change := range map[string]func(*sealanev1.PublishRequest){
		"and the newer versions in versions": func(m *sealanev1.PublishRequest) { m.EventType, m.Versions = "price.v2", nil },
		`versions has "other"`:               func(m *sealanev1.PublishRequest) { m.Versions["other"] = nil },
		`versions has "price"`:               func(m *sealanev1.PublishRequest) { m.Versions["price"] = nil },
		`versions has "cost"`:                func(m *sealanev1.PublishRequest) { m.EventType = "" },
		"versions.cost has": func(m *sealanev1.PublishRequest) {
			m.Versions["cost"] = make([]byte, record.MaxPayloadBytes+1)
		},
	} {
		m := priced("x")
		change(m)
		_, err := s.tryPublish(m)
		s.contains("the refusal", strings.ReplaceAll(fmt.Sprint(err), ": ", " "), words)
	}
	for _, delay := range []time.Duration{-time.Hour, time.Hour} {
		m := priced("x")
		m.IdempotencyKey, m.DeliverAt = delay.String(), after(delay)
		first := s.publishEntry(m)
		expect(s, "the ID of a retry", s.publishEntry(m).EventId, first.EventId)
		m.Versions = map[string][]byte{"cost": []byte("x2x3")} // the same bytes in all
		s.refusesPublish(m, "the idempotency key was used for another message")
	}
}

func namesOfADelayedEvent(s *streamer, _ *receiver) {
	s.put("streams/jobs", `{"partitions":4}`)
	const keys = `"stream":"jobs","idempotency_key":"%s","ordering_key":"%s"`
	for i, orderingKey := range []string{"", "k", "", "k", "", "k"} {
		key := fmt.Sprint("key/", i)
		out := s.publishEntry(&sealanev1.PublishRequest{
			Stream: "jobs", IdempotencyKey: key, OrderingKey: orderingKey, DeliverAt: after(time.Hour),
		})
		id, fields := []string{out.EventId, out.MessageId, "-"}[i/2], ""
		if id == "-" {
			fields = fmt.Sprintf(keys, key, orderingKey)
		}
		expect(s, "the ID in the trace", s.traces(out.MessageId)[0].EventId, out.EventId)
		s.fatesAre(out.EventId, ":WAITING")
		rest(s, &sealanev1.RescheduleResponse{}, "POST messages/"+id+":reschedule", "{"+fields+"}")
		s.awaitLength("jobs", uint64(i+1))
		s.refused("POST messages/"+id+":cancel", "{"+fields+"}", "ALREADY_TERMINAL", " as the event "+out.EventId)
	}
	s.refused("POST messages/-:cancel", "{"+fmt.Sprintf(keys, "key/1", "")+"}", "MESSAGE_NOT_FOUND", "ordering_key")
	s.refused("POST messages/-:cancel", `{"stream":"jobs"}`, "INVALID_REQUEST", "idempotency_key")
	foreign := s.publishEntry(&sealanev1.PublishRequest{Stream: "jobs", DeliverAt: after(time.Hour)}).EventId
	s.customer("acme", "")
	s.refused("POST messages/"+foreign+":cancel", `{}`, "MESSAGE_NOT_FOUND", "", inNamespace("acme")...)

	s.operate(`"cancel_messages":{"stream":"jobs"}`)
	s.fatesAre(foreign, ":CANCELLED")
}

func aGivenIDOutlivesItsEntry(s *streamer, _ *receiver) {
	far := s.nameAway("far", "events")
	s.put("destinations/"+far, fmt.Sprintf(`{"http":{"url":%q}}`, newMoodyReceiver(s.t, http.StatusBadRequest).URL))
	s.put("subscriptions/far", fmt.Sprintf(`{"stream":"events","destination":%q}`, far))
	m := priced(erasedUser)
	m.DeliverAt = after(time.Second)
	out := s.publishEntry(m)
	s.fatesAre(out.EventId, far+":FAILED")
	s.complete("DELETE streams/events?force=true", "")
	pass(time.Minute)
	s.fatesAre(out.EventId, far+":FAILED")
	s.operate(fmt.Sprintf(`"erase":{"message_ids":[%q]}`, out.MessageId))
	s.until("every replica has erased it", func() bool { return !s.stores(erasedUser) })
}

func erasureReachesCopies(s *streamer, _ *receiver) {
	refusing := newMoodyReceiver(s.t, http.StatusBadRequest).URL
	for _, name := range []string{"copies", "dead", "deader"} {
		s.put("streams/"+name, `{}`)
	}
	s.put("destinations/copier", `{"stream":{"name":"copies"},"subscribe":{"stream":"events"}}`)
	s.push("crm", refusing, `"dead_letter":{"export":{"stream":"dead"}},`, `"stream":"copies"`)
	s.push("audit", refusing, `"dead_letter":{"export":{"stream":"deader"}},`, `"stream":"dead"`)
	readable := func() (n int) {
		for _, name := range []string{"events", "copies", "dead", "deader"} {
			for _, e := range s.browsed(name, "") {
				n += min(len(e.Payload), 1)
			}
		}
		return n
	}
	s.publishEntry(priced("kept"))
	s.awaitLength("deader", 1)
	for i, by := range []string{`"event_ids":[%[1]q]`, `"stream":"events","entry_id":%[2]q`, `"attribute":"user=%[3]d"`} {
		m := priced(erasedUser)
		m.Attributes = map[string]string{"user": fmt.Sprint(i)}
		out := s.publishEntry(m)
		s.awaitLength("deader", uint64(i+2))
		pass(time.Second)
		s.operate(`"purge":{"filter":{}}`) // no message links the exports to the event any more
		expect(s, "readable entries", readable(), 8)
		op := s.erase(fmt.Sprint("e", i), fmt.Sprintf(by, out.EventId, out.EntryId, i))
		expect(s, "the state by "+by, op.State, sealanev1.OperationState_COMPLETED)
		expect(s, "readable entries after the erasure by "+by, readable(), 4)
		s.until("every replica has erased it", func() bool { return !s.stores(erasedUser) })
	}
	s.refused("POST operations", erasureBody("bad", `"stream":"events","entry_id":"0-1","page_token":"x"`), "INVALID_PAGE_TOKEN", "page_token")
}

const withdrawal = `"cancel_messages":{"all_namespaces":true,"event_type":"price","include_held":true%s}`

func aWithdrawalHolds(s *streamer, r *receiver) {
	refusing, hanging := newMoodyReceiver(s.t, http.StatusBadRequest), newMoodyReceiver(s.t, http.StatusGatewayTimeout)
	s.push("failed", refusing.URL, "", `"stream":"events","opt_in":["cost"]`)
	s.push("uncertain", hanging.URL, "", `"stream":"events"`)
	s.put("subscriptions/view", `{"stream":"events","type":"event_store"}`)
	event := s.publishEntry(priced("wrong")).EventId
	s.until("the attempts", func() bool { return len(s.listed("state=UNCERTAIN"))+len(s.deadLetters("")) == 2 })
	s.operate(fmt.Sprintf(withdrawal, ""))
	for _, name := range []string{"failed", "uncertain"} {
		s.put("destinations/"+name, fmt.Sprintf(`{"http":{"url":%q}}`, r.URL+"/"+name))
	}
	s.put("subscriptions/workers", `{"stream":"events"}`)
	sendAgain := func() {
		s.operate(`"replay":{"filter":{}}`)
		s.operate(`"recover":{"destination":"failed"}`)
		s.operate(`"seek":{"subscription":"uncertain","to":"beginning"}`)
		s.operate(`"seek":{"subscription":"workers","to":"beginning"}`)
		pass(time.Minute)
	}
	s.outcome(fmt.Sprintf(`"recover":{"destination":"failed","message_id":%q}`, s.newestMessage("failed", "DEAD_LETTERED")))
	sendAgain()
	s.empty("workers")
	expect(s, "requests", r.Count(), 0)
	s.fatesAre(event, "failed:WITHDRAWN uncertain:WITHDRAWN view:WAITING workers:WITHDRAWN")
	s.contains("the ledger", s.traces(event)[0].Fates[1].Explanation, "may have it all the same")
	expect(s, "the mark for a reader", s.take("view", 1)[0].Withdrawn, true)
	expect(s, "the mark in the stream", s.browsed("events", "")[0].Withdrawn, true)

	s.refused("POST operations", operationBody(`"cancel_messages":{"destination":"failed","undo":true}`), "INVALID_REQUEST", "undo")
	other := strings.Replace(fmt.Sprintf(withdrawal, `,"undo":true`), `"all_namespaces":true,"event_type":"price"`,
		`"all_destinations":true,"event_type":"other"`, 1)
	s.contains("an undo of nothing", s.outcome(other).GetError().GetMessage(), "nothing is taken back")
	s.operate(fmt.Sprintf(withdrawal, `,"undo":true`))
	sendAgain()
	s.arrives(r, "/failed", "wrong3")
	s.arrives(r, "/uncertain", "wrong1")
	expect(s, "the job", payloadsOf(s.take("workers", 1)), []string{"wrong1"})
}

// Neither a delay nor a copy to another stream moves an event into or out of a withdrawal's times.
func aWithdrawalGoesByTheFirstPublish(s *streamer, r *receiver) {
	s.put("streams/copies", `{}`)
	s.put("destinations/copier", `{"stream":{"name":"copies"},"subscribe":{"stream":"events"}}`)
	s.push("direct", r.URL, "", `"stream":"events"`)
	s.push("copied", r.URL, "", `"stream":"copies"`)
	s.put("subscriptions/workers", `{"stream":"events"}`)
	s.put("subscriptions/copyists", `{"stream":"copies"}`)
	for _, name := range []string{"copier", "direct", "copied"} {
		s.operate(fmt.Sprintf(`"pause_lane":{"destination":%q}`, name))
	}
	publish := func(text string, delay time.Duration) {
		m := priced(text)
		m.DeliverAt = after(delay)
		s.publishEntry(m)
		pass(time.Minute)
	}
	publish("good", 90*time.Second)
	from := time.Now().Add(-time.Second)
	publish("bad", 0)
	publish("late", 90*time.Second)
	times := fmt.Sprintf(`,"accepted_after":%q,"accepted_before":%q`, from.Format(time.RFC3339), time.Now().Format(time.RFC3339))
	pass(time.Minute)
	s.operate(`"resume_lane":{"destination":"copier"}`)
	s.awaitLength("copies", 3)
	pass(time.Second)

	op := s.outcome(fmt.Sprintf(withdrawal, times))
	expect(s, "cancelled", op.Progress.Applied, 2*4)
	for endpoint, group := range map[string]string{"direct": "workers", "copied": "copyists"} {
		s.operate(fmt.Sprintf(`"resume_lane":{"destination":%q}`, endpoint))
		s.arrives(r, "/"+endpoint, "good1")
		expect(s, "the job", payloadsOf(s.take(group, 1)), []string{"good1"})
		s.empty(group)
	}
	s.operate(`"seek":{"subscription":"copied","to":"beginning"}`)
	pass(time.Minute)
	s.arrives(r, "/copied", "good1", "good1")
}

func aRepeatOutlivesTheCatalog(s *streamer, _ *receiver) {
	s.put("platform", strings.Replace(threeVersions, `{"name": "price"}`, `{"name": "price", "retired": true}`, 1))
	m := &sealanev1.PublishRequest{Stream: "events", EventType: "price.v2", IdempotencyKey: "first"}
	first := s.publishEntry(m)
	s.put("platform", threeVersions)
	pass(time.Second)
	expect(s, "the ID of a retry", s.publishEntry(m).EventId, first.EventId)
	m.IdempotencyKey = "second"
	s.refusesPublish(m, "not retired")
}

func aWithdrawalCountsEachMessageOnce(s *streamer, r *receiver) {
	const events = 3000
	far := s.nameAway("far", "events")
	s.put("destinations/"+far, fmt.Sprintf(`{"http":{"url":%q}}`, r.URL))
	s.operate(`"pause_cluster":{}`)
	for range events / 500 {
		s.fill("events", 500, func(_ int, m *sealanev1.PublishRequest) { m.EventType = "price" })
	}
	s.put("subscriptions/far", fmt.Sprintf(`{"stream":"events","destination":%q,"start":"beginning"}`, far))
	op := s.outcome(fmt.Sprintf(withdrawal, `,"rate_per_second":100000`))
	expect(s, "cancelled", op.Progress.Applied, events)
	s.operate(`"resume_cluster":{}`)
	pass(time.Minute)
	expect(s, "requests", r.Count(), 0)
}

func TestAnUrgentErasureClearsTheFilesOfEveryVersionAndCopy(t *testing.T) {
	testscale.Check(t)
	t.Parallel()
	testnode.Simulate(t, func(t *testnode.T) {
		c := startCluster(t, 3)
		c.until(t.Context(), "n1", "all voters", replicated(3))
		s := newStreamer(t, c.Node("n1"), c.Node("n2"))
		s.put("platform", threeVersions)
		for _, name := range []string{"events", "copies", "dead"} {
			s.put("streams/"+name, `{}`)
		}
		s.put("destinations/copier", `{"stream":{"name":"copies"},"subscribe":{"stream":"events"}}`)
		s.push("crm", newMoodyReceiver(t, http.StatusBadRequest).URL, `"dead_letter":{"export":{"stream":"dead"}},`,
			`"stream":"events","opt_in":["cost"]`)
		const name = "ada-lovelace-181"
		m := priced(name)
		m.DeliverAt = after(time.Second)
		out := s.publishEntry(m)
		s.awaitLength("dead", 1)
		pass(time.Minute) // the state is flushed
		texts := []string{name + "1", name + "2", name + "3", base64.RawStdEncoding.EncodeToString([]byte(name + "3"))}
		for _, text := range texts {
			s.equal("nodes that store "+text, c.nodesWith(text), "[n1 n2 n3]")
		}
		s.erase("e1", fmt.Sprintf(`"event_ids":[%q],"urgent":true`, out.EventId))
		s.awaitFiles("e1", catalog.EraseFilesUrgentlyWithin)
		for _, text := range texts {
			s.equal("files with "+text, c.filesWith(text), "[]")
		}
	})
}
