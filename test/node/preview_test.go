package node

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testreceiver"
	"github.com/sealane/sealane/test/support/testscale"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

func TestPreviews(t *testing.T) {
	testscale.Check(t)
	t.Parallel()
	runScenarios(t, 4, map[string]func(*streamer){
		"selector": selectorOfARow, "causes": rowForEachCause, "each kind": confirmEachKind,
		"group": confirmInAGroup, "bad input": badConfirmations, "full lanes": cancelHeldByFullLanes,
	})
}

// echoing defines a destination that refuses each message, with its payload as the response.
func (s *streamer) echoing(name, fields string) {
	receiver := s.t.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		w.WriteHeader(http.StatusBadRequest)
		_, _ = w.Write(body)
	}))
	s.put("destinations/"+name, fmt.Sprintf(
		`{%s"http":{"url":%q},"retry":{"max_attempts":1},"circuit":{"failure_threshold":100}}`, fields, receiver.URL))
}

func (s *streamer) submitSettled(destination, payload string, n int) {
	for range n {
		s.submitTo(destination, payload)
	}
	pass(2 * time.Second)
}

func (s *streamer) countRows(query string) []*sealanev1.DeadLetterGroup {
	return rest(s, &sealanev1.CountDeadLettersResponse{}, "GET deadLetterCounts?"+query, "").Groups
}

// preview makes a dry run, and returns its counts and the parameters that confirm it.
func (s *streamer) preview(kind, fields string) (shown *sealanev1.OperationProgress, confirmation string) {
	op := s.outcome(fmt.Sprintf(`%q:{%s,"dry_run":true}`, kind, fields))
	return op.Progress, fmt.Sprintf(`"confirms":%q,%q:{%s}`, op.OperationId, kind, fields)
}

func selectorOfARow(s *streamer) {
	s.echoing("chat", "")
	s.echoing("other", "")
	s.submitSettled("chat", `{"code": 50035}`, 8)
	s.submitSettled("other", `{"code": 50006}`, 1)
	for _, grouping := range []string{"", "&by_cause=true"} {
		s.submitSettled("chat", `{"code": 50006}`, 2)
		row := s.countRows("filter.error=50006" + grouping)[0]
		expect(s, "counted", row.Kept, 2)
		expect(s, "listed", len(s.deadLetters("selector="+row.Selector)), 2)
		s.refused("GET deadLetters?destination=other&selector="+row.Selector, "", "INVALID_REQUEST", "differs")
		purge := s.outcome(fmt.Sprintf(`"purge":{"filter":{"selector":%q}}`, row.Selector))
		expect(s, "purged", purge.Progress.Applied, 2)
	}
	pass(time.Second)
	expect(s, "left in both destinations", s.countRows("combined=true")[0].Kept, 9)
}

func rowForEachCause(s *streamer) {
	s.echoing("shop", "")
	for i, message := range []string{"no stock", "no stock", "no stock", "no price"} {
		body := fmt.Sprintf(`{"at":"09:10:1%d","pad":%q,"message":%q}`, i/2, strings.Repeat("x", 200), message)
		s.submitSettled("shop", body, 1)
	}
	replayed := map[string]uint64{}
	for _, row := range s.countRows("by_cause=true") {
		replayed[row.Cause] = s.outcome(fmt.Sprintf(`"replay":{"filter":{"selector":%q}}`, row.Selector)).Progress.Applied
	}
	expect(s, "by cause", replayed, map[string]uint64{"HTTP_400: no stock": 3, "HTTP_400: no price": 1})
}

func confirmEachKind(s *streamer) {
	r := newReceiver(s.t)
	s.echoing("purged", `"lane":{"spread":4},`)
	s.echoing("replayed", "")
	for _, name := range []string{"archive", "moved", "cancelled"} {
		s.echoing(name, "")
		s.operate(fmt.Sprintf(`"pause_lane":{"destination":%q}`, name))
	}
	s.echoing("moved", `"description":"the second version","follow_newest":false,`)
	s.echoing("exported", `"dead_letter":{"export":{"destination":"archive"}},`)
	s.put("destinations/lost", fmt.Sprintf(`{"http":{"url":"%s/drop"},"circuit":{"failure_threshold":100}}`, r.URL))
	for _, c := range []struct{ kind, destination, fields string }{
		{"purge", "purged", `"filter":{"destination":%q}`},
		{"replay", "replayed", `"filter":{"destination":%q}`},
		{"abandon_export", "exported", `"filter":{"destination":%q}`},
		{"resolve", "lost", `"filter":{"destination":%q},"verdict":"DEAD_LETTER"`},
		{"repin_messages", "moved", `"destination":%q,"version":"1"`},
		{"cancel_messages", "cancelled", `"destination":%q`},
	} {
		s.submitSettled(c.destination, "shown", 2)
		_, confirmation := s.preview(c.kind, fmt.Sprintf(c.fields, c.destination))
		s.submitSettled(c.destination, "later", 3)
		op := s.outcome(confirmation)
		expect(s, c.kind+" has taken", op.Progress.Applied, 2)
		expect(s, c.kind+" has left", op.Progress.Skipped, 3)
		expect(s, c.kind, op.State, sealanev1.OperationState_COMPLETED)
	}

	// Three dead letters wait for their export during the dry run, and are free afterwards.
	_, confirmation := s.preview("purge", `"filter":{"destination":"exported"}`)
	s.operate(`"abandon_export":{"filter":{"destination":"exported"}}`)
	expect(s, "purged of five earlier ones", s.outcome(confirmation).Progress.Applied, 2)

	// A later dead letter does not take the place of one that is gone.
	_, confirmation = s.preview("purge", `"filter":{"destination":"replayed"}`)
	s.operate(`"purge":{"filter":{"destination":"replayed"}}`)
	s.submitSettled("replayed", "later", 1)
	expect(s, "purged in their place", s.outcome(confirmation).Progress.Applied, 0)
}

func confirmInAGroup(s *streamer) {
	s.put("streams/jobs", `{"partitions":1}`)
	s.put("subscriptions/w", `{"stream":"jobs"}`)
	s.fill("jobs", 3)
	_, confirmation := s.preview("cancel_messages", `"subscription":"w"`)
	s.fill("jobs", 5)
	expect(s, "cancelled", s.outcome(confirmation).Progress.Applied, 3)
	expect(s, "unread", s.subscription("w").GetLag(), 5)

	_, confirmation = s.preview("cancel_messages", `"subscription":"w"`)
	s.operate(`"seek":{"subscription":"w","to":"beginning"}`)
	expect(s, "after a seek", s.outcome(confirmation).State, sealanev1.OperationState_REJECTED)
	s.take("w", 8)
}

func badConfirmations(s *streamer) {
	s.echoing("shop", "")
	dry := s.outcome(`"purge":{"filter":{"destination":"shop"},"dry_run":true}`).OperationId
	done := s.outcome(`"purge":{"filter":{}}`).OperationId
	for _, c := range []struct{ confirms, parameters, reason, words string }{
		{dry, `"purge":{"filter":{}}`, "INVALID_REQUEST", "other parameters"},
		{dry, `"replay":{"filter":{"destination":"shop"}}`, "INVALID_REQUEST", "other parameters"},
		{dry, `"close_lane":{"destination":"shop"}`, "INVALID_REQUEST", "goes only with"},
		{done, `"purge":{"filter":{}}`, "INVALID_REQUEST", "finished dry run"},
		{"shop/x", `"purge":{"filter":{}}`, "INVALID_REQUEST", "operation_id of a dry run"},
		{"none", `"purge":{"filter":{}}`, "OPERATION_NOT_FOUND", "none"},
	} {
		body := operationBody(fmt.Sprintf(`"confirms":%q,%s`, c.confirms, c.parameters))
		s.refused("POST operations", body, c.reason, c.words)
	}
}

// The lanes are in other shards than the entries, and each cancelled message makes room for a held entry.
func cancelHeldByFullLanes(s *streamer) {
	r := newReceiver(s.t)
	s.put("streams/news", `{"partitions":2}`)
	s.put("destinations/mail", fmt.Sprintf(`{"lane":{"spread":3,"max_pending":2},"http":{"url":%q}}`, r.URL))
	s.operate(`"pause_lane":{"destination":"mail"}`)
	s.put("subscriptions/feed", `{"stream":"news","type":"push","destination":"mail"}`)
	s.fill("news", 40, func(i int, m *sealanev1.PublishRequest) { m.EventType = []string{"promo", "receipt"}[i%2] })
	pass(2 * time.Second)
	s.operate(`"cancel_messages":{"destination":"mail","event_type":"promo","include_held":true}`)
	s.operate(`"resume_lane":{"destination":"mail"}`)
	s.caughtUp("feed")
	pass(5 * time.Second)
	expect(s, "sent", len(r.requests()), 20)
}

const (
	promotions     = `"destination":"hook","event_type":"promo.*"`
	heldPromotions = promotions + `,"include_held":true`
)

func TestCancelHeld(t *testing.T) {
	testscale.Check(t)
	t.Parallel()
	for name, run := range map[string]func(*testnode.T){
		"disabled": cancelWhileDisabled, "paused": cancelWhilePaused, "enabled meanwhile": confirmAfterEnabling,
		"replays": cancelReplays,
	} {
		t.Run(name, func(t *testing.T) { testnode.Simulate(t, run) })
	}
}

func newDisabled(t *testnode.T) *troubled {
	e := newTroubled(t, testreceiver.Down, 0)
	e.admin.patchDestination("hook", `{"circuit":{"disable_after":"2s"},"retry":{"schedule":["0.3s"],"max_attempts":99}}`)
	e.publishMany("first", 1)
	pass(time.Minute)
	e.admin.laneBecomes("hook", "disabled", func(l *sealanev1.Lane) bool { return l.Disabled != nil })
	e.hook.SetScript(nil)
	return e
}

func (e *troubled) publishMany(eventType string, n int) (lastID string) {
	for range n {
		lastID = e.admin.publish("events", "{}", "Sealane-Event-Type", eventType).EventId
	}
	pass(time.Second)
	return lastID
}

func (e *troubled) delivered(eventType string) int {
	pass(10 * time.Second)
	return e.count("state=DELIVERED&event_type=" + eventType)
}

// provider returns a client that acts for the platform in the customer's namespace.
func (e *troubled) provider() *streamer {
	return e.with(e.t, e.with(e.t, "all").newKey(e.namespace, "provider", tenantRoles+" platform").Text)
}

const recoverEverything = `"recover":{"destination":"hook","include_skipped":true,"include_delivered":true}`

func seekAnHourBack() string {
	return fmt.Sprintf(`"seek":{"subscription":"hook","to":%q}`, time.Now().Add(-time.Hour).Format(time.RFC3339))
}

func cancelWhileDisabled(t *testnode.T) {
	e := newDisabled(t)
	s := e.provider()
	e.publishMany("receipt", 2)
	id := e.publishMany("promo.spring", 10)
	expect(s, "left", s.outcome(`"cancel_messages":{`+promotions+`}`).Progress.HeldLeft, 10)
	shown, confirmation := s.preview("cancel_messages", heldPromotions)
	expect(s, "shown", shown.HeldCancelled, 10)
	e.publishMany("promo.late", 1)
	expect(s, "cancelled", s.outcome(confirmation).Progress.HeldCancelled, 10)
	expect(s, "the fate while disabled", s.traces(id)[0].Fates[0].Fate, sealanev1.Fate_SKIPPED)

	expect(s, "recovered", e.customer.outcome(`"recover":{"destination":"hook"}`).Progress.Recover.Unrelayed, 3)
	expect(s, "after the recover", e.delivered("promo.spring"), 0)
	expect(s, "the fate afterwards", s.traces(id)[0].Fates[0].Fate, sealanev1.Fate_SKIPPED)
	again := e.customer.outcome(recoverEverything).Progress.Recover
	expect(s, "left out", again.LeftOut.Withdrawn, 10)
	expect(s, "after the customer's recover of everything", e.delivered("promo.spring"), 0)
	expect(s, "the other events, twice", e.delivered("receipt,promo.late"), 6)
	s.operate(seekAnHourBack())
	expect(s, "after an operator's seek", e.delivered("promo.spring"), 10)
}

func cancelWhilePaused(t *testnode.T) {
	e := newTroubled(t, http.StatusOK, 0)
	s := e.provider()
	e.publishMany("promo.old", 1)
	e.customer.operate(`"pause_lane":{"destination":"hook"}`)
	e.publishMany("promo.spring", 10)
	expect(s, "cancelled", s.outcome(`"cancel_messages":{`+heldPromotions+`}`).Progress.Applied, 10)
	e.customer.operate(`"resume_lane":{"destination":"hook"}`)
	e.customer.operate(recoverEverything)
	expect(s, "the cancelled events", e.delivered("promo.spring"), 0)
	expect(s, "an event that was not cancelled", e.delivered("promo.old"), 2)
}

func cancelReplays(t *testnode.T) {
	const recoverAll = `"recover":{"destination":"hook"}`
	e := newTroubled(t, http.StatusOK, 0)
	s := e.provider()
	s.patchDestination("hook", `{"retry":{"lifetime":"20s"}}`)
	s.operate(`"pause_lane":{"destination":"hook"}`)
	e.publishMany("promo.spring", 3)
	pass(30 * time.Second)
	s.operate(`"replay":{"filter":{"destination":"hook","state":"EXPIRED"}}`)
	expect(s, "cancelled", s.outcome(`"cancel_messages":{`+heldPromotions+`}`).Progress.Applied, 3)
	s.operate(`"resume_lane":{"destination":"hook"}`)
	expect(s, "left out", e.customer.outcome(recoverAll).Progress.Recover.LeftOut.GetOther(), 3)
	expect(s, "after the customer's recover", e.delivered("promo.spring"), 0)
	s.operate(recoverAll)
	expect(s, "after an operator's recover", e.delivered("promo.spring"), 3)
}

func confirmAfterEnabling(t *testnode.T) {
	e := newDisabled(t)
	s := e.admin
	e.publishMany("promo.spring", 30)
	_, withoutHeld := s.preview("cancel_messages", promotions)
	_, withHeld := s.preview("cancel_messages", heldPromotions)
	e.publishMany("promo.late", 2)
	e.hook.SetScript(testreceiver.Always(testreceiver.Down))
	s.operate(`"resume_lane":{"destination":"hook"}`)
	s.caughtUp("hook")
	s.operate(`"pause_lane":{"destination":"hook"}`)
	pass(time.Second)
	expect(s, "after a dry run that showed none", s.outcome(withoutHeld).Progress.Applied, 0)
	expect(s, "after one that showed them as held", s.outcome(withHeld).Progress.Applied, 30)
}
