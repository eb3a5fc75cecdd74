package node

import (
	"fmt"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/base/process"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/test/support/testscale"
)

// The cluster has four nodes, so each shard has one without a replica.
func TestTriage(t *testing.T) {
	testscale.Check(t)
	t.Parallel()
	runScenarios(t, 4, map[string]func(*streamer){
		"errors": deadLettersByError, "stack trace": longNackError, "many long errors": batchOfLongErrors,
		"cancel": cancelScheduled, "cancel unsent": cancelOnlyUnsent, "cancel a group": cancelInAGroup,
		"rate": rateOfAGroup, "many cancellations": manyCancellations, "bad input": badTriageInput,
	})
}

// outcome runs an operation to its end, in whichever state that is.
func (s *streamer) outcome(parameters string) *sealanev1.Operation {
	s.t.Helper()
	return s.awaitEnd(rest(s, &sealanev1.Operation{}, "POST operations", operationBody(parameters)).OperationId)
}

// errorGroup counts the dead letters that have one error.
type errorGroup struct {
	text           string
	kept, replayed uint64
}

// counted returns the groups of dead letters. It waits until all replicas have the same.
func (s *streamer) counted(query string) (groups []errorGroup) {
	s.t.Helper()
	pass(time.Second)
	for _, g := range rest(s, &sealanev1.CountDeadLettersResponse{}, "GET deadLetterCounts?"+query, "").Groups {
		groups = append(groups, errorGroup{text: g.Error, kept: g.Kept, replayed: g.Replayed})
	}
	return groups
}

func deadLettersByError(s *streamer) {
	s.put("streams/jobs", `{"partitions":4}`)
	s.put("subscriptions/w", `{"stream":"jobs","circuit":{"disabled":true}}`)
	s.fill("jobs", 12, func(i int, m *sealanev1.PublishRequest) { m.EventType = []string{"invoice.paid", "user.created"}[i%2] })
	for _, d := range s.take("w", 12) {
		text := fmt.Sprint("ReadTimeout after order ", process.RandomID())
		if n := string(d.Payload); n == "0" || n == "1" || n == "2" {
			text = "KeyError: 'plan'"
		}
		s.equal("nack", s.settle("w:nack", fmt.Sprintf(`"permanent":true,"error":%q,`, text), d), "ok")
	}
	expect(s, "groups", s.counted("filter.subscription=w"), []errorGroup{
		{text: "ReadTimeout after order *", kept: 9},
		{text: "KeyError: 'plan'", kept: 3},
	})

	for _, c := range []struct {
		text, eventType string
		want            int
	}{
		{"readtimeout", "", 9}, {"=ReadTimeout after order *", "", 9}, {"=ReadTimeout", "", 0},
		{"", "invoice.*", 6}, {"KeyError", "invoice.paid", 2}, {"", "invoice", 0},
	} {
		listed := s.deadLetters(url.Values{"error": {c.text}, "event_type": {c.eventType}}.Encode())
		counts := rest(s, &sealanev1.CountDeadLettersResponse{},
			"GET deadLetterCounts?"+url.Values{"filter.error": {c.text}, "filter.event_type": {c.eventType}}.Encode(), "")
		kept := 0
		for _, g := range counts.Groups {
			kept += int(g.Kept)
		}
		filter := fmt.Sprintf(`{"dry_run":true,"allow_duplicate":true,"filter":{"error":%q,"event_type":%q}}`, c.text, c.eventType)
		replay := s.outcome(`"replay":` + filter).Progress.Applied
		purge := s.outcome(`"purge":` + strings.Replace(filter, `"allow_duplicate":true,`, "", 1)).Progress.Applied
		s.equal(fmt.Sprint("list, count, replay and purge of ", c), []any{len(listed), kept, replay, purge}, slices.Repeat([]int{c.want}, 4))
	}

	s.operate(`"replay":{"filter":{"error":"KeyError"}}`)
	s.equal("replayed", slices.Sorted(slices.Values(payloadsOf(s.take("w", 3)))), "[0 1 2]")
	expect(s, "kept after the replay", len(s.deadLetters("error=KeyError")), 3)
	expect(s, "unreplayed", len(s.deadLetters("error=KeyError&unreplayed=true")), 0)
	s.operate(`"purge":{"filter":{"event_type":"user.created"}}`)
	expect(s, "what is left", s.counted(""), []errorGroup{
		{text: "ReadTimeout after order *", kept: 4},
		{text: "KeyError: 'plan'", kept: 3, replayed: 3},
	})
}

func stackTrace(frames int) string {
	return "Traceback (most recent call last):\n" + strings.Repeat("  File \"wörker.py\", line 7, in handle\n", frames) +
		"ValueError: no such user ada-1815"
}

func longNackError(s *streamer) {
	s.put("streams/jobs", `{}`)
	s.put("subscriptions/w", `{"stream":"jobs"}`)
	s.publish("jobs", "x", "Sealane-Event-Type", "about.ada-1815")
	d := s.take("w", 1)[0]
	s.equal("nack", s.settle("w:nack", fmt.Sprintf(`"permanent":true,"error":%q,`, stackTrace(1000)), d), "ok")
	kept := s.message(d.MessageId).Generations[0].Attempts[0].Outcome.Evidence.ResponseBody
	if len(kept) > record.MaxNackBytes || len(kept) < record.MaxNackBytes-200 ||
		!strings.HasPrefix(kept, "Traceback") || !strings.HasSuffix(kept, "ada-1815") {
		s.t.Errorf("the evidence has %d bytes: %s", len(kept), kept)
	}
	s.equal("in the list", s.deadLetters("")[0].Error, "ValueError: no such user ada-1815")

	s.operate(`"erase":{"stream":"jobs","entry_id":"0-1"}`)
	s.until("the erasure reaches every replica", func() bool { return !s.stores("ada-1815") })
	expect(s, "dead letters with the erased error", len(s.deadLetters("error=ValueError")), 0)
	expect(s, "groups after the erasure", s.counted(""), []errorGroup{{text: "NACK", kept: 1}})
}

// batchOfLongErrors has more text in one call than fits a log entry.
func batchOfLongErrors(s *streamer) {
	const n = 1000
	s.put("streams/jobs", `{}`)
	s.put("subscriptions/w", `{"stream":"jobs","max_in_flight":1000,"circuit":{"disabled":true}}`)
	s.fill("jobs", n)
	s.equal("nack", s.settle("w:nack", fmt.Sprintf(`"permanent":true,"error":%q,`, stackTrace(200)), s.take("w", n)...), "ok")
	expect(s, "groups", s.counted(""), []errorGroup{{text: "ValueError: no such user *", kept: n}})
}

func (s *streamer) states(destination string) map[string]int {
	states := map[string]int{}
	for _, row := range s.listed("destination=" + destination) {
		states[row.State.String()]++
	}
	return states
}

func cancelScheduled(s *streamer) {
	r := newReceiver(s.t)
	s.put("destinations/mail", fmt.Sprintf(`{"lane":{"spread":4},"http":{"url":%q}}`, r.URL))
	schedule := func(n int, eventType string, in time.Duration) {
		for i := range n {
			s.submitTo("mail", eventType, "Sealane-Event-Type", eventType, "Sealane-Ordering-Key", []string{"", eventType}[i%2],
				"Sealane-Deliver-At", time.Now().Add(in).Format(time.RFC3339))
		}
	}
	schedule(60, "promo.spring", time.Hour)
	schedule(4, "receipt", time.Hour)
	schedule(2, "receipt.late", 48*time.Hour)

	const mistake = `"cancel_messages":{"destination":"mail","event_type":"promo.*","rate_per_second":20`
	expect(s, "counted by the dry run", s.outcome(mistake+`,"dry_run":true}`).Progress.Applied, 60)
	expect(s, "after the dry run", s.states("mail"), map[string]int{"SCHEDULED": 66})
	running := rest(s, &sealanev1.Operation{}, "POST operations", operationBody(mistake+"}"))
	pass(1500 * time.Millisecond)
	schedule(1, "promo.summer", time.Hour)
	s.complete("GET operations/"+running.OperationId, "")
	expect(s, "what came during the operation stays", s.states("mail"), map[string]int{"CANCELLED": 60, "SCHEDULED": 7})

	s.operate(fmt.Sprintf(`"cancel_messages":{"destination":"mail","deliver_after":%q}`, time.Now().Add(24*time.Hour).Format(time.RFC3339)))
	expect(s, "by schedule", s.states("mail"), map[string]int{"CANCELLED": 62, "SCHEDULED": 5})
}

func cancelOnlyUnsent(s *streamer) {
	r := newReceiver(s.t)
	s.put("destinations/pay", fmt.Sprintf(`{"http":{"url":"%s/drop"}}`, r.URL))
	s.submitTo("pay", "unknown", "Sealane-Ordering-Key", "k")
	s.submitTo("pay", "behind", "Sealane-Ordering-Key", "k")
	s.laneBecomes("pay", "uncertain", func(l *sealanev1.Lane) bool { return l.Uncertain == 1 })
	op := s.outcome(`"cancel_messages":{"destination":"pay"}`)
	expect(s, "the operation", op.State, sealanev1.OperationState_COMPLETED_WITH_OUTSTANDING)
	expect(s, "cancelled", op.Progress.Applied, 1)
	expect(s, "the messages", s.states("pay"), map[string]int{"CANCELLED": 1, "UNCERTAIN": 1})
}

func cancelInAGroup(s *streamer) {
	s.put("streams/jobs", `{"partitions":2}`)
	s.put("subscriptions/w", `{"stream":"jobs","retry_delay_seconds":1,"circuit":{"disabled":true}}`)
	s.put("subscriptions/other", `{"stream":"jobs"}`)
	publish := func(n int, eventType string) {
		s.fill("jobs", n, func(_ int, m *sealanev1.PublishRequest) { m.EventType, m.Payload = eventType, []byte(eventType) })
	}
	publish(3, "wrong")
	read := s.take("w", 3)
	s.equal("nack", s.settle("w:nack", `"delay":"60s",`, read[:2]...), "ok")
	publish(2, "right")
	publish(500, "wrong")
	publish(2, "right")

	const wrong = `"cancel_messages":{"subscription":"w","event_type":"wrong"`
	s.equal("dry run", s.outcome(wrong+`,"dry_run":true}`).Progress.Applied, 502)
	op := s.outcome(wrong + "}")
	expect(s, "the leased one is left", op.State, sealanev1.OperationState_COMPLETED_WITH_OUTSTANDING)
	expect(s, "cancelled", op.Progress.Applied, 502)
	s.equal("ack", s.settle("w:ack", "", read[2]), "ok")
	s.equal("a second time", s.outcome(wrong+"}").Progress.Applied, 0)
	publish(1, "wrong")
	left := s.take("w", 5)
	s.equal("what is left", slices.Sorted(slices.Values(payloadsOf(left))), "[right right right right wrong]")
	s.equal("ack", s.settle("w:ack", "", left...), "ok")
	pass(time.Minute)
	s.empty("w")
	s.caughtUp("w")
	s.equal("another group", s.subscription("other").GetLag(), 508)

	s.operate(`"seek":{"subscription":"w","to":"beginning"}`)
	s.equal("after a seek", s.subscription("w").GetLag(), 508)
	s.take("w", 508)
}

func manyCancellations(s *streamer) {
	s.put("streams/jobs", `{}`)
	s.put("subscriptions/w", `{"stream":"jobs"}`)
	s.fill("jobs", 20, func(i int, m *sealanev1.PublishRequest) { m.EventType = fmt.Sprint("t", i) })
	cancel := func(fields string) string {
		op := s.outcome(`"cancel_messages":{"subscription":"w"` + fields + "}")
		return fmt.Sprint(op.State, " ", op.Progress.GetApplied())
	}
	for i := 1; i <= 16; i++ {
		s.equal("one that matches nothing", cancel(fmt.Sprintf(`,"event_type":"none%d"`, i)), "COMPLETED 0")
		if i < 16 {
			s.equal("one that matches", cancel(fmt.Sprintf(`,"event_type":"t%d"`, i)), "COMPLETED 1")
		}
	}
	s.equal("the last", cancel(`,"event_type":"t16"`), "COMPLETED 1")
	s.equal("one too many", cancel(`,"event_type":"t17"`), "REJECTED 0")
	s.equal("its dry run", cancel(`,"event_type":"t17","dry_run":true`), "REJECTED 0")
	s.equal("everything", cancel(""), "COMPLETED 4")
	s.caughtUp("w")
}

func rateOfAGroup(s *streamer) {
	s.put("streams/jobs", `{"partitions":4}`)
	s.put("subscriptions/w", `{"stream":"jobs","rate_per_second":10}`)
	s.fill("jobs", 400)
	readFor := func(span time.Duration) (n int) {
		for end, turn := time.Now().Add(span), 0; time.Now().Before(end); turn++ {
			got := s.read("w", fmt.Sprintf(`{"consumer":"worker-%d","count":50,"timeout_ms":500}`, turn%3)).Deliveries
			if n += len(got); len(got) > 0 {
				s.equal("ack", s.settle("w:ack", "", got...), "ok")
			}
		}
		return n
	}
	pass(time.Minute) // an idle group saves up no burst
	if n := readFor(10 * time.Second); n < 90 || n > 104 {
		s.t.Errorf("%d deliveries in 10 s at 10 a second", n)
	}
	s.put("subscriptions/w", `{"stream":"jobs","rate_per_minute":12}`)
	pass(time.Minute)
	if first, later := readFor(time.Second), readFor(time.Minute); first > 2 || later < 11 || later > 13 {
		s.t.Errorf("%d deliveries in the first second and %d in the next minute, at 12 a minute", first, later)
	}
	s.contains("an apply without the rate", s.put("subscriptions/w", `{"stream":"jobs"}`), "rate limit was dropped")
	s.put("subscriptions/w", `{"stream":"jobs","rate_per_minute":12}`)
	s.equal("the warnings about a rate of 0", s.put("subscriptions/w", `{"stream":"jobs","rate_per_minute":0}`), "")
	if n := readFor(time.Second); n < 270 {
		s.t.Errorf("%d deliveries without a limit", n)
	}
}

func badTriageInput(s *streamer) {
	s.put("streams/jobs", `{}`)
	s.put("subscriptions/w", `{"stream":"jobs"}`)
	s.put("subscriptions/reader", `{"stream":"jobs","type":"event_store"}`)
	s.put("subscriptions/w", `{"stream":"jobs","switched_off":true}`) // only responses have this field
	s.publish("jobs", "x")
	s.take("w", 1)
	long := strings.Repeat("x", 256)
	for call, words := range map[string]string{
		"GET deadLetters?error=" + long:               "255",
		"GET deadLetters?event_type=a*b":              "event_type",
		"GET deadLetterCounts?filter.error=" + long:   "filter.error",
		"GET deadLetterCounts?filter.state=DELIVERED": "filter.state",
		"GET eventTraces":                             "id_or_key",
		"GET eventTraces?id_or_key=" + long:           "255",
	} {
		s.refused(call, "", "INVALID_REQUEST", words)
	}
	for parameters, words := range map[string]string{
		``:                                     "destination",
		`"destination":"a","subscription":"w"`: "subscription",
		`"subscription":"reader"`:              "is of",
		`"subscription":"w","event_type":"*a"`: "event_type",
		`"subscription":"w","accepted_after":"2000-01-02T00:00:00Z","accepted_before":"2000-01-01T00:00:00Z"`: "later than",
	} {
		s.refused("POST operations", operationBody(`"cancel_messages":{`+parameters+`}`), "INVALID_REQUEST", words)
	}
	s.refused("POST operations", operationBody(`"cancel_messages":{"destination":"nobody"}`), "DESTINATION_NOT_FOUND", "nobody")
	s.refused("PUT subscriptions/w", `{"stream":"jobs","rate_per_second":1,"rate_per_minute":1}`, "INVALID_REQUEST", "rate_per_")
	s.refused("PUT subscriptions/w", `{"stream":"jobs","rate_per_second":1000001}`, "INVALID_REQUEST", "1000000")
	s.refused("PUT subscriptions/reader", `{"stream":"jobs","type":"event_store","rate_per_second":1}`, "INVALID_REQUEST", "rate_per_second")
}
