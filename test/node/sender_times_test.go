package node

import (
	"encoding/json"
	"fmt"
	"net/http"
	"testing"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/test/support/testreceiver"
)

func TestSenderTimes(t *testing.T) {
	t.Parallel()
	runScenarios(t, 3, map[string]func(*streamer){
		"a reminder":          reminderKeepsItsTime,
		"a one-time code":     codeIsNotSentLate,
		"a selector":          selectorKeepsExpireAt,
		"behind a key":        expiryBehindAKey,
		"preflight while off": preflightWhileOff,
		"an export":           expiredAreExported,
		"no connection":       exportHasLaneError,
		"workers were away":   staleJobsExpire,
		"a group's export":    expiredOfGroupAreExported,
		"a repeated submit":   repeatedSubmitHasState,
	})
}

func timeIn(d time.Duration) string { return time.Now().Add(d).Format(time.RFC3339Nano) }

func (s *streamer) replayPreflight(id string, q sealanev1.PreflightQuestion_Value) *sealanev1.PreflightAnswer {
	s.t.Helper()
	call := "GET messages/" + id + ":preflight?action=replay&version=latest&consistency=linearizable"
	return rest(s, &sealanev1.PreflightResponse{}, call, "").Answers[q-1]
}

func reminderKeepsItsTime(s *streamer) {
	r := newReceiver(s.t)
	definition := fmt.Sprintf(`{"http": {"url": %q}}`, r.URL+"/ok")
	s.put("destinations/reminders", definition)
	id := s.submitTo("reminders", "later", "Sealane-Deliver-At", timeIn(time.Hour), "Sealane-Ordering-Key", "k").MessageId
	reschedule := fmt.Sprintf(`{"deliver_at": %q}`, timeIn(7*24*time.Hour))
	rest(s, &sealanev1.RescheduleResponse{}, "POST messages/"+id+":reschedule", reschedule)
	due := s.message(id).Generations[1].DeliverAt.AsTime()
	for i, again := range []string{
		`"replay": {"filter": {"destination": "reminders"}, "version": "latest"}`,
		`"recover": {"destination": "reminders"}`,
	} {
		s.operate(`"close_lane": {"destination": "reminders", "delete_destination": true}`)
		s.put("destinations/reminders", definition)
		answer := s.replayPreflight(id, sealanev1.PreflightQuestion_WITHIN_POLICY)
		s.contains("preflight", answer.Explanation, "waits for its deliver_at")
		s.operate(again)
		s.equal(again, s.message(id).Generations[2+i].NextAttemptAt.AsTime(), due)
	}
	s.submitTo("reminders", "now", "Sealane-Ordering-Key", "k")
	s.arrives(r, "/ok", "now")
}

func codeIsNotSentLate(s *streamer) {
	r := newReceiver(s.t)
	s.put("destinations/codes", fmt.Sprintf(`{"http": {"url": %q}}`, r.URL+"/refuse"))
	id := s.submitTo("codes", "1234", "Sealane-Expire-At", timeIn(6*time.Second)).MessageId
	s.newestMessage("codes", "DEAD_LETTERED")
	s.put("destinations/codes", fmt.Sprintf(`{"http": {"url": %q}}`, r.URL+"/ok"))
	const question = sealanev1.PreflightQuestion_WITHIN_POLICY
	s.contains("preflight in time", s.replayPreflight(id, question).Explanation, "keeps its expire_at")

	s.t.Pause(6 * time.Second)
	s.equal("preflight too late", s.replayPreflight(id, question).Verdict, "NO")
	s.equal("skipped", s.outcome(`"replay": {"filter": {"destination": "codes"}}`).Progress.Skipped, 1)
	_, result := s.recover("", &sealanev1.Recover{Destination: "codes"})
	s.equal("left out", result.LeftOut.PastExpireAt, 1)
	s.equal("generation", s.message(id).Generation, 1)

	s.recover("", &sealanev1.Recover{Destination: "codes", IgnoreExpireAt: true})
	s.arrives(r, "/ok", "1234")
}

func selectorKeepsExpireAt(s *streamer) {
	s.echoing("logins", "")
	s.operate(`"pause_lane": {"destination": "logins"}`)
	s.submitTo("logins", "1234", "Sealane-Expire-At", timeIn(time.Second))
	s.newestMessage("logins", "EXPIRED")
	for _, grouping := range []string{"", "&by_cause=true"} {
		row := s.countRows("filter.state=EXPIRED" + grouping)[0]
		replay := s.outcome(fmt.Sprintf(`"replay": {"filter": {"selector": %q}}`, row.Selector))
		s.equal("skipped", replay.Progress.Skipped, 1)
	}
}

func expiryBehindAKey(s *streamer) {
	s.put("destinations/ordered", fmt.Sprintf(`{"http": {"url": %q}}`, newReceiver(s.t).URL+"/drop"))
	s.submitTo("ordered", "first", "Sealane-Ordering-Key", "k")
	s.newestMessage("ordered", "UNCERTAIN")
	id := s.submitTo("ordered", "second", "Sealane-Ordering-Key", "k", "Sealane-Expire-At", timeIn(time.Second)).MessageId
	s.newestMessage("ordered", "EXPIRED")
	s.equal("cause", s.message(id).Generations[0].LaneError.GetErrorClass(), "ORDERING_KEY")
}

func preflightWhileOff(s *streamer) {
	s.put("destinations/resting", fmt.Sprintf(`{"http": {"url": %q}}`, newReceiver(s.t).URL+"/refuse"))
	id := s.submitTo("resting", "x").MessageId
	s.newestMessage("resting", "DEAD_LETTERED")
	s.setOff("resting", true)
	answer := s.replayPreflight(id, sealanev1.PreflightQuestion_LANE_READY)
	s.equal("verdict", answer.Verdict, "NO")
	s.contains("explanation", answer.Explanation, "switched off")
}

func expiredAreExported(s *streamer) {
	r := newReceiver(s.t)
	down := testreceiver.Start(s.t, testreceiver.Always(http.StatusUnauthorized))
	s.put("destinations/archive", fmt.Sprintf(`{"http": {"url": %q}}`, r.URL+"/archive"))
	s.put("destinations/down", fmt.Sprintf(`{"http": {"url": %q}, "retry": {"lifetime": "2s"},
		"dead_letter": {"export": {"destination": "archive", "include_expired": true}}}`, down.URL))
	s.equal("the setting", s.getDestination("down").DeadLetter.Export.GetIncludeExpired(), true)
	s.submitTo("down", "missed")
	s.until("the export is recorded", func() bool {
		expired := s.deadLetters("destination=down&state=EXPIRED")
		return len(expired) == 1 && expired[0].Export.State == sealanev1.ExportState_PUBLISHED
	})
	var exported struct {
		State, Reason string
		Payload       []byte
		Attempts      []struct {
			Outcome struct{ Evidence struct{ Status int } }
		}
	}
	s.must(json.Unmarshal([]byte(r.bodies("/archive")[0]), &exported))
	s.equal("state", exported.State, "EXPIRED")
	s.equal("reason", exported.Reason, "LIFETIME")
	s.equal("payload", string(exported.Payload), "missed")
	s.equal("evidence", exported.Attempts[0].Outcome.Evidence.Status, http.StatusUnauthorized)
}

func exportHasLaneError(s *streamer) {
	stopped := "http://" + s.t.FreeAddress()
	s.put("streams/unsent", `{}`)
	s.put("destinations/stopped", fmt.Sprintf(`{"http": {"url": %q}, "retry": {"lifetime": "2s"},
		"dead_letter": {"export": {"stream": "unsent", "include_expired": true}}}`, stopped))
	s.submitTo("stopped", "missed")
	s.awaitLength("unsent", 1)
	var exported struct {
		LaneError struct{ Detail string } `json:"lane_error"`
	}
	s.must(json.Unmarshal(s.browsed("unsent", "")[0].Payload, &exported))
	s.contains("the lane's error", exported.LaneError.Detail, "refused")
}

func expiredOfGroupAreExported(s *streamer) {
	s.put("streams/jobs", `{}`)
	s.put("streams/missed", `{}`)
	s.put("subscriptions/workers", `{"stream": "jobs", "lifetime": "2s", "retry_delay_seconds": 60,
		"dead_letter": {"export": {"stream": "missed", "include_expired": true}}}`)
	s.publish("jobs", "job")
	s.settle("workers:nack", "", s.take("workers", 1)...)
	s.awaitLength("missed", 1)
	s.contains("the export", string(s.browsed("missed", "")[0].Payload), `"state":"EXPIRED"`)
}

func staleJobsExpire(s *streamer) {
	s.put("streams/quotes", `{}`)
	s.put("subscriptions/pricers", `{"stream": "quotes", "lifetime": "2s"}`)
	s.fill("quotes", 5)
	s.t.Pause(8 * time.Second)
	s.empty("pricers")
	s.publish("quotes", "fresh")
	s.equal("the next job", string(s.take("pricers", 1)[0].Payload), "fresh")
	s.equal("expired", len(s.listed("destination=quotes:pricers&state=EXPIRED")), 5)
}

func repeatedSubmitHasState(s *streamer) {
	s.put("destinations/mail", fmt.Sprintf(`{"http": {"url": %q}}`, newReceiver(s.t).URL))
	options := []string{"Idempotency-Key", "welcome", "Sealane-Deliver-At", timeIn(time.Hour)}
	first := s.submitTo("mail", "x", options...)
	s.equal("the first answer has a state", first.State != nil, false)
	s.equal("while it waits", s.submitTo("mail", "x", options...).GetState(), "SCHEDULED")
	rest(s, &sealanev1.CancelResponse{}, "POST messages/"+first.MessageId+":cancel", `{}`)
	for range s.nodes {
		s.equal("after the cancel", s.submitTo("mail", "x", options...).GetState(), "CANCELLED")
	}
}
