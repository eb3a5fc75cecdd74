package sdk

import (
	"net/http"
	"slices"
	"strings"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/test/support/testscale"
	"github.com/sealane/sealane/test/support/testwait"
)

// blockingHandlers together block an event loop for longer than a lease.
func blockingHandlers(s *scenario) {
	s.stream(`{}`)
	s.subscribe(`{"lease": "4s"}`, slices.Repeat([]string{"block"}, 18)...)
	for _, e := range s.driver().run(command{Do: "consume", Name: s.name, Options: options{"concurrency": 50, "limit": 18}}) {
		// A worker may give back what it cannot begin in time.
		equal(s.t, "the leases of "+e.ID, strings.ReplaceAll(s.ledger(e.MessageID), "RELEASED ", ""), "ACK")
	}
}

// notFoundForAWhile has a proxy answer every call with 404, from a worker's start and for longer than its timeout.
func notFoundForAWhile(s *scenario) {
	d := s.driver()
	for do, definition := range map[string]string{"consume": `{}`, "follow": `{"type": "event_store"}`} {
		s := *s
		s.name += "-" + do
		s.stream(`{}`)
		s.subscribe(definition, "one")
		s.set(func(string, int) fault { return fault{status: http.StatusNotFound} })
		d.start(command{Do: do, Name: s.name, Hooks: true, Timeout: 1})
		began := time.Now()
		has := func(match func(event) bool) bool { return slices.ContainsFunc(d.read("")[d.seen:], match) }
		d.await("bad health and an error", func() bool {
			return time.Since(began) > 1500*time.Millisecond &&
				has(func(e event) bool { return e.Event == "health" && !e.Healthy && strings.Contains(e.Message, "404") }) &&
				has(func(e event) bool { return e.Event == "error" && e.ID == "" && strings.Contains(e.Message, "404") })
		})
		s.script("")
		d.await("good health and the message", func() bool {
			return has(func(e event) bool { return e.Healthy }) && has(func(e event) bool { return e.Event == "handled" })
		})
		d.terminate()
		health := slices.DeleteFunc(d.succeed(), func(e event) bool { return e.Event != "health" })
		for i := 1; i < len(health); i++ {
			equal(s.t, "the health has changed at each report", health[i].Healthy, !health[i-1].Healthy)
		}
	}
}

// stopInTime stops a worker whose stop_timeout is 1 s. Only make nightly, which has the machine to itself, requires the
// stop to take less than the default.
func (d *driver) stopInTime() {
	d.t.Helper()
	began := time.Now()
	d.terminate()
	d.finish()
	if took := time.Since(began); took > 15*time.Second && testscale.InNightly() {
		d.t.Errorf("the stop took %v", took)
	}
}

// stopDeadline stops a worker whose handler hangs. Only the worker can bring the messages back: their leases are long.
func stopDeadline(s *scenario) {
	s.stream(`{}`)
	s.subscribe(`{"lease": "3600s", "retry_delay_seconds": 0.01}`, "hang", "waiting")
	d := s.driver()
	d.start(command{Do: "consume", Name: s.name, Options: options{"prefetch": 1, "stop_timeout": 1}})
	d.awaitHandled(1)
	d.stopInTime()
	d.exit()
	equal(s.t, "handled", payloads(d.read("handled")), "hang")
	back := 0
	testwait.Until(s.t, "both messages to be available", func() bool {
		resp, err := s.client.Subscriptions().Read(s.t.Context(), &sealanev1.ReadRequest{Name: s.name, Count: 2})
		check(s.t, err)
		back += len(resp.Deliveries)
		return back == 2
	})
}

// stopWhileDown stops workers that have a result to report, while no node answers.
func stopWhileDown(s *scenario) {
	d := s.driver()
	var held int
	for do, definition := range map[string]string{"consume": `{}`, "follow": `{"type": "event_store"}`} {
		s := *s
		s.name += "-" + do
		s.stream(`{}`)
		s.subscribe(definition, "hold")
		s.script("")
		s.closeGate()
		d.start(command{Do: do, Name: s.name, Options: options{"stop_timeout": 1}})
		held++
		d.awaitHandled(held)
		s.set(func(string, int) fault { return fault{silent: true} })
		s.openGate()
		d.stopInTime()
	}
	d.exit()
}

// handlerTimeout has handlers fail by taking too long, by throwing and by a wrong result, with hooks that throw.
func handlerTimeout(s *scenario) {
	s.stream(`{}`)
	s.subscribe(`{"lease": "3600s", "max_retries": 0, "circuit": {"disabled": true}}`, "hold", "hang", "fail", "wrong", "ok")
	d := s.driver()
	d.start(command{Do: "consume", Name: s.name, Hooks: true, Options: options{"concurrency": 2, "handler_timeout": 1, "stop_timeout": 1}})
	d.await("every result", func() bool {
		return len(d.read("handled")) == 5 && len(d.read("lost")) == 1 && len(d.read("error")) >= 4 && s.status().GetPending() == 0
	})
	d.stopInTime()
	for _, e := range d.read("handled") {
		reported := slices.ContainsFunc(d.read("error"), func(failure event) bool { return failure.ID == e.ID })
		equal(s.t, "the hook has the error of "+e.Payload, reported, e.Payload != "ok")
		equal(s.t, "the leases of "+e.Payload, s.ledger(e.MessageID), map[bool]string{true: "ACK", false: "NACK"}[e.Payload == "ok"])
	}
	d.exit()
}

func untilIdle(s *scenario) {
	d := s.driver()
	for do, definition := range map[string]string{"consume": `{}`, "follow": `{"type": "event_store"}`} {
		s := *s
		s.name += "-" + do
		s.stream(`{}`)
		s.subscribe(definition)
		// In a group, each becomes available only when the one before it has been acknowledged.
		for _, payload := range []string{"a", "b", "c"} {
			_, err := s.client.Publish(s.t.Context(), client.Entry{Stream: s.name, OrderingKey: "key", Payload: []byte(payload)})
			check(s.t, err)
		}
		drain := command{Do: do, Name: s.name, Options: options{"until_idle": true}}
		equal(s.t, do+" handles what is there", payloads(d.run(drain)), "a,b,c")
		equal(s.t, do+" finds nothing more", payloads(d.run(drain)), "")
	}
}

func plainCalls(s *scenario) {
	s.stream(`{}`)
	s.subscribe(`{"lease": "3600s", "max_retries": 0}`, "ack", "nack")
	d := s.driver()
	events := d.run(command{Do: "settle", Name: s.name, Count: 2})
	equal(s.t, "events", kinds(events), "handled,handled,refused")
	equal(s.t, "the result of a wrong receipt", events[2].Reason, "INVALID_RECEIPT")
	equal(s.t, "extends", s.count("extend") > 0, true)
	for _, e := range events[:2] {
		equal(s.t, "the leases of "+e.Payload, s.ledger(e.MessageID), strings.ToUpper(e.Payload))
	}

	s.name += "-store"
	s.stream(`{}`)
	s.subscribe(`{"type": "event_store"}`, "a", "b")
	equal(s.t, "read", payloads(d.run(command{Do: "commit", Name: s.name, Count: 2})), "a,b")
	d.await("the position to be stored", func() bool { return s.status().GetLag() == 0 })
}
