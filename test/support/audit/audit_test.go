package audit

import (
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

func (s *story) audit(t *testing.T) *Report {
	t.Helper()
	report, err := Run(t.Context(), s.Record, s)
	if err != nil {
		t.Fatal(err)
	}
	return report
}

func TestThePromises(t *testing.T) {
	lose := func(s *story) { s.messages, s.Requests = s.messages[1:], s.Requests[1:] }
	sendUnrecorded := func(s *story) { s.Requests = append(s.Requests, Request{ID: "msg_3-1", Attempt: 1, Took: true}) }
	reorder := func(s *story) { slices.Reverse(s.Requests) }
	for name, c := range map[string]struct {
		plant func(*story)
		want  [5]int // lost, unexplained, without admission, wrong, out of order
	}{
		"no fault":              {func(*story) {}, [5]int{}},
		"a lost message":        {lose, [5]int{0: 1}},
		"an unrecorded request": {sendUnrecorded, [5]int{2: 1}},
		"a broken order":        {reorder, [5]int{4: 1}},
	} {
		s := newStory()
		c.plant(s)
		r := s.audit(t)
		got := [5]int{len(r.Lost), len(r.Unexplained), len(r.WithoutAdmission), len(r.Wrong), len(r.Disorder)}
		if got != c.want || r.Failed() != (c.want != [5]int{}) {
			t.Errorf("%s: failed: %t\n%s", name, r.Failed(), r)
		}
	}
}

// legal has unusual stories that must pass. The faults begin with one of them.
var legal = map[string]func(*story){
	"":          func(*story) {},
	"throttled": (*story).throttle,
	"cancelled": (*story).cancel,
	"exported":  (*story).exported,
	"derived":   (*story).derive,
	"retried":   func(s *story) { s.attempts(notPublished, published) },
	"streamed":  func(s *story) { s.streamed(0, 1) },
	"paused":    func(s *story) { s.pause("0:9", "0:11") },
	"broker":    func(s *story) { s.Broker = true },
	"simulated": func(s *story) {
		s.attempt().RequestSha256 = strings.Repeat("0", 64)
		s.Requests[0].Sender = &Sender{Node: "n1"}
	},
	"repeated": func(s *story) {
		s.attempts(unknown, published)
		s.generation().Attempts[1].Work = sealanev1.Work_UNCERTAIN_RETRY
	},
	"refuted": func(s *story) {
		s.attempts(unknown, published)
		s.resolve(notPublished, "PROBE_ABSENT", "0:12")
	},
	"lied to": func(s *story) {
		s.attempts(sealanev1.SideEffect_RECEIVER_ERROR, published)
		s.Requests[0].Took = true
		s.message().PossibleDuplicate = true
	},
	"stable ID": func(s *story) {
		s.attempts(notPublished, published)
		s.Requests[0].ID, s.Requests[1].ID = "msg_1", "msg_1"
	},
	"behind a gateway": func(s *story) {
		s.message().PossibleDuplicate = true
		s.attempts(unknown, published)
		s.generation().Attempts[1].Work = sealanev1.Work_UNCERTAIN_RETRY
		s.attempt().Outcome.Evidence.Status = 503
		s.Requests[0].Took = true
		s.Requests[0].Status = 200
		s.Gateway = true
	},
	"duplicate dropped": func(s *story) {
		s.attempts(unknown, published)
		s.generation().Attempts[1].Work = sealanev1.Work_UNCERTAIN_RETRY
		s.generation().Attempts[1].Outcome.Evidence.Rule = "NATS_J2"
		s.Requests[0].Took = true
		s.Broker, s.Requests = true, slices.Delete(s.Requests, 1, 2)
	},
	"early by a wrong clock": func(s *story) {
		s.messages[1].DeliverAt = timestamppb.New(noon.Add(time.Second))
		s.ClockFaults = true
	},
	"overtaken after a mark": func(s *story) {
		s.messages[1].Generations[0].OrderAfterUnknown = true
		slices.Reverse(s.Requests)
	},
	"overtaken in another partition": func(s *story) {
		s.Requests[0].Place = map[string]string{"partition": "1"}
		slices.Reverse(s.Requests)
	},
	"restored": func(s *story) {
		s.attempt().Owner.Term = 3
		s.Restored = true
	},
	"restored to before a submit": func(s *story) {
		s.messages = s.messages[1:]
		s.RestoredTo = noon
	},
	"one entry": func(s *story) {
		s.messages[1].AcceptedPosition = "0:1"
		slices.Reverse(s.Requests)
	},
}

// faults plants one fault for each check, and names a part of the problem that the audit must report.
var faults = []struct {
	story, want string
	plant       func(*story)
}{
	// audit.go
	{"", "listed twice", func(s *story) { s.messages = append(s.messages, s.message()) }},
	{"", "listed and not found", func(s *story) { s.unreadable = "msg_1" }},
	{"", "is listed as EXPIRED", func(s *story) { s.listedState = sealanev1.GenerationState_EXPIRED }},
	// message.go
	{"", "msg_1: in no state", func(s *story) { s.message().State = 0 }},
	{"", "msg_1-1: in no state", func(s *story) { s.generation().State = 0 }},
	{"", "stands at place 1", func(s *story) { s.generation().Number = 2 }},
	{"", "at generation 2 and has 1", func(s *story) { s.message().Generation, s.generation().Number = 2, 2 }},
	{"", "counts 2 attempts", func(s *story) { s.generation().AttemptsAdmitted = 2 }},
	{"retried", "attempt 1 stands behind 2", func(s *story) { slices.Reverse(s.generation().Attempts) }},
	{"retried", "attempt 1 of 2 is missing", func(s *story) { s.generation().Attempts = s.generation().Attempts[1:] }},
	{"", "without an outcome", func(s *story) { s.attempt().Outcome = nil }},
	{"", "is IN_FLIGHT", func(s *story) { s.setState(sealanev1.GenerationState_IN_FLIGHT) }},
	{"retried", "is NOT_PUBLISHED without evidence", func(s *story) { s.attempt().Outcome.Evidence = nil }},
	{"refuted", "was UNKNOWN and is NOT_PUBLISHED", func(s *story) { s.attempt().Resolutions = nil }},
	{"", "DELIVERED without an attempt", func(s *story) { s.attempts(notPublished) }},
	{"", "RETRY_WAIT with an attempt that was published", func(s *story) { s.setState(sealanev1.GenerationState_RETRY_WAIT) }},
	{"cancelled", "is unknown: false", func(s *story) { s.setState(sealanev1.GenerationState_UNCERTAIN) }},
	{"", "after its expire_at", func(s *story) { s.generation().ExpireAt = timestamppb.New(noon.Add(-time.Second)) }},
	{"", "follows 1, which was published", func(s *story) { s.attempts(published, notPublished) }},
	{"", "follows unknown attempt", func(s *story) { s.attempts(unknown, published) }},
	{"refuted", "follows unknown attempt", func(s *story) { s.attempt().Resolutions[0].Position = "0:13" }},
	{"retried", "while 1 had no outcome", func(s *story) { s.attempt().Outcome = nil }},
	// log.go
	{"", "two leaders", func(s *story) { s.attempt().Owner.BootId = "other" }},
	{"restored", "after term 3", func(s *story) { s.Restored = false }},
	{"", "invalid position", func(s *story) { s.attempt().AdmittedPosition = "" }},
	{"paused", "while paused", func(s *story) { s.pause("0:9", "0:12") }},
	{"", "acknowledged before it began", func(s *story) { s.Submitted[0].Began = noon.Add(time.Second) }},
	// submits.go
	{"", `the ledger has "msg_1"`, func(s *story) { s.Submitted[0].MessageID = "msg_3" }},
	{"restored to before a submit", "msg_1", func(s *story) { s.RestoredTo = noon.Add(time.Nanosecond) }},
	{"", "the payload is not", func(s *story) { s.Submitted[0].Payload[0] ^= 1 }},
	{"", "the payload is not", func(s *story) { s.message().PayloadSha256 = "" }},
	{"", "the destination or", func(s *story) { s.message().Destination = "other" }},
	{"", "deliver_at is not", func(s *story) { s.Submitted[0].DeliverAt = noon }},
	{"", "acknowledged at 0:7", func(s *story) { s.Submitted[0].Position = "0:7" }},
	{"", "was told that it was not accepted", func(s *story) { s.Submitted[0].Verdict = WasNotAccepted }},
	{"", "nobody submitted", func(s *story) { s.Submitted = s.Submitted[1:] }},
	{"", "two messages", func(s *story) { s.message().IdempotencyKey = "key-2" }},
	{"cancelled", "no such message", func(s *story) { s.Changes[0].MessageID = "msg_3" }},
	{"cancelled", "no such generation", func(s *story) { s.Changes[0].Generation = 2 }},
	{"cancelled", `was made by "r"`, func(s *story) { s.Changes[0].RequestID = "r" }},
	{"cancelled", "was cancelled for its client", func(s *story) { s.setState(sealanev1.GenerationState_EXPIRED) }},
	{"cancelled", "after its cancel", func(s *story) { s.Requests[0].At = noon.Add(time.Second) }},
	// requests.go
	{"", "saw it again", func(s *story) { s.Requests = append(s.Requests, s.Requests[0]) }},
	{"", "attempt 2: not in the ledger", func(s *story) { s.Requests[0].Attempt = 2 }},
	{"", "another body", func(s *story) { s.Requests[0].Payload[0] ^= 1 }},
	{"", "PUBLISHED and never seen", func(s *story) { s.Requests = s.Requests[1:] }},
	{"", "PUBLISHED, and the receiver answered 500", func(s *story) { s.Requests[0].Took, s.Requests[0].Status = false, 500 }},
	{"", "the ledger has status 204", func(s *story) { s.attempt().Outcome.Evidence.Status = 204 }},
	{"behind a gateway", "the ledger has status 503", func(s *story) { s.Gateway = false }},
	{"behind a gateway", "the ledger has status 503", func(s *story) {
		s.attempt().SideEffect = notPublished
		s.attempt().Outcome.SideEffect = notPublished
	}},
	{"lied to", "the receiver accepted it", func(s *story) {
		s.attempt().SideEffect, s.attempt().Outcome.SideEffect = notPublished, notPublished
	}},
	{"lied to", "acted on it 2 times", func(s *story) { s.message().PossibleDuplicate = false }},
	{"stable ID", "with and without the generation", func(s *story) { s.Requests[0].ID = "msg_1-1" }},
	{"retried", "never to have been sent", func(s *story) { s.attempt().Outcome.Evidence.Statement = beforeOwnership }},
	{"early by a wrong clock", "came 1s early", func(s *story) { s.ClockFaults = false }},
	{"simulated", "not the request that was admitted", func(s *story) { s.Requests[0].Sender.RequestHash[0] = 1 }},
	{"simulated", "was sent as event", func(s *story) { s.Requests[0].Sender.EventID = "other" }},
	{"simulated", "was sent by n2", func(s *story) { s.Requests[0].Sender.Node = "n2" }},
	{"throttled", "counted as throttled, and", func(s *story) { s.Requests[FirstKept].Status = 500 }},
	{"throttled", "throttled and never seen", func(s *story) { s.Requests = slices.Delete(s.Requests, FirstKept, FirstKept+1) }},
	{"duplicate dropped", "PUBLISHED and never seen", func(s *story) { s.generation().Attempts[1].Outcome.Evidence.Rule = "NATS_J1" }},
	{"duplicate dropped", "is stored 0 times", func(s *story) { s.Requests = s.Requests[1:] }},
	{"repeated", "is stored 2 times", func(s *story) { s.Broker = true }},
	{"broker", "is stored at", func(s *story) { s.Requests[0].Place = map[string]string{"offset": "1"} }},
	// order.go
	{"", "msg_1 was accepted before msg_2", func(s *story) { s.streamed(1, 0) }},
	{"one entry", "msg_2 was taken before msg_1", func(s *story) { s.streamed(0, 1) }},
	{"", "msg_1 was taken before msg_2", func(s *story) { s.message().DeliverAt = timestamppb.New(noon.Add(time.Second)) }},
	// exports.go
	{"exported", "was to be exported", func(s *story) { s.Requests = s.Requests[:2] }},
	{"exported", "was to be exported", func(s *story) { s.export.ExportId = "exp_2-1" }},
	{"exported", "with other bytes", func(s *story) { s.Requests[3].Payload[0] = 1 }},
	{"exported", "only 1 attempts", func(s *story) { s.export.Attempts = 1 }},
	{"exported", "attempt 2: PUBLISHED and never seen", func(s *story) { s.Requests = s.Requests[:3] }},
	{"exported", "exp_1-1 attempt 1: not in the ledger", func(s *story) { s.Exporters = nil }},
	// counts.go
	{"derived", "succeeded is 3", func(s *story) { s.histories["d"].Total.Outcomes.Succeeded++ }},
	{"derived", "published is 1", func(s *story) { s.histories[""].Total.Usage.Published++ }},
	{"derived", "1 failed connections", func(s *story) { s.histories["d"].Total.Outcomes.FailedConnections++ }},
	{"derived", "has always counted", func(s *story) { s.histories["d"].Total.Coverage = 0 }},
	{"derived", "is traced as", func(s *story) { s.fate = sealanev1.Fate_WAITING }},
}

func TestLegalStoriesPass(t *testing.T) {
	for name, tell := range legal {
		s := newStory()
		tell(s)
		if r := s.audit(t); r.Failed() {
			t.Errorf("%q fails:\n%s", name, r)
		}
	}
}

func TestEachFaultIsFound(t *testing.T) {
	for _, fault := range faults {
		s := newStory()
		legal[fault.story](s)
		fault.plant(s)
		if got := strings.Join(s.audit(t).Problems(), "\n"); !strings.Contains(got, fault.want) {
			t.Errorf("want a problem with %q, got:\n%s", fault.want, got)
		}
	}
}
