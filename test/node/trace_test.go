package node

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sealane/sealane/internal/base/secret"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/shard/host/stamp"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testreceiver"
	"github.com/sealane/sealane/test/support/testscale"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

func TestTrace(t *testing.T) {
	testscale.Check(t)
	t.Parallel()
	key, err := secret.EnsureKeyFile(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	scenarios := map[string]func(*streamer){}
	for name, scenario := range map[string]func(*streamer, *receiver){
		"stays true": reasonsStayTrue, "keys": traceByKey, "purge": traceAfterAPurge, "waits": whatMessagesWaitFor,
		"off": offMeansOff, "off and waiting": offHoldsWaitingMessages, "groups": traceOfGroups, "restore": skipsSurviveARestore,
		"content is gone": noSeekForWhatIsGone, "unknown outcome": traceOfAnUnknownOutcome, "off and behind": offKeepsTheBacklog,
		"later changes": traceOfLaterChanges, "name used again": traceOfARecreatedGroup,
		"push name used again": traceOfARecreatedSubscription, "seek after a restore": traceOfASeekAfterARestore,
		"pauses": traceNamesAPause, "seeks": traceNamesTheSeekThatSkipped,
		"refused connection":          traceOfARefusedConnection,
		"failed resend":               traceOfAFailedResend,
		"an expiry without a failure": traceOfAnExpiryWithoutAFailure,
		"a duplicate":                 traceOfADuplicate,
		"off after a publish":         offJustAfterAPublish,
	} {
		scenarios[name] = func(s *streamer) { scenario(s, newReceiver(s.t)) }
	}
	runScenarios(t, 4, scenarios, func(cfg *server.Config) { cfg.ClusterKey = key })
}

func (s *streamer) traces(idOrKey string) []*sealanev1.EventTrace {
	s.t.Helper()
	return rest(s, &sealanev1.TraceEventResponse{}, "GET eventTraces?id_or_key="+idOrKey, "").Events
}

// fatesAre waits until an event's fates are these, each written as NAME:FATE.
func (s *streamer) fatesAre(idOrKey, want string) {
	s.t.Helper()
	var got []string
	for range 100 {
		got = nil
		for _, e := range s.traces(idOrKey) {
			for _, f := range e.Fates {
				got = append(got, fmt.Sprint(max(f.Destination, f.Subscription), ":", f.Fate))
			}
		}
		if strings.Join(got, " ") == want {
			return
		}
		pass(100 * time.Millisecond)
	}
	s.t.Fatalf("the fates of %s are %v, want %s\n%v", idOrKey, got, want, s.traces(idOrKey))
}

func (s *streamer) setOff(name string, off bool) {
	s.t.Helper()
	s.patchDestination(name, fmt.Sprintf(`{"switched_off": %t}`, off))
}

func reasonsStayTrue(s *streamer, r *receiver) {
	s.put("streams/events", `{}`)
	s.putDestination("all", endpointBody(r.URL+"/all", `"stream": "events"`))
	s.putDestination("picky", endpointBody(r.URL+"/picky", `"stream": "events", "event_types": ["user.*"]`))
	s.putDestination("regional", endpointBody(r.URL+"/regional", `"stream": "events", "attributes": {"region": "eu"}`))
	s.putDestination("sleepy", endpointBody(r.URL+"/sleepy", `"stream": "events"`, `, "switched_off": true`))
	first := s.publish("events", "first", "Sealane-Event-Type", "invoice.paid").EventId
	s.putDestination("young", endpointBody(r.URL+"/young", `"stream": "events"`))
	const then = "all:DELIVERED picky:FILTERED_OUT regional:FILTERED_OUT sleepy:SWITCHED_OFF young:CREATED_LATER"
	s.fatesAre(first, then)
	s.caughtUp("picky")

	s.patchDestination("picky", `{"subscribe": {"event_types": ["invoice.*"]}}`)
	s.setOff("sleepy", false)
	s.setOff("all", true)
	second := s.publish("events", "second", "Sealane-Event-Type", "invoice.paid").EventId
	s.fatesAre(second, "all:SWITCHED_OFF picky:DELIVERED regional:FILTERED_OUT sleepy:DELIVERED young:DELIVERED")
	pass(2 * time.Minute)
	s.fatesAre(first, then)
	s.contains("the old filter", s.traces(first)[0].Fates[1].Explanation, "was left out by the filter, which was user.*")

	s.operate(`"seek": {"subscription": "young", "to": "beginning"}`)
	s.fatesAre(first, strings.Replace(then, "CREATED_LATER", "DELIVERED", 1))
}

// Versions are dated by the control group's leader, and events by their shard's leader. The dates stay comparable
// because a leader with a wrong clock is replaced.
func TestTraceBesideAWrongClock(t *testing.T) {
	testscale.Nightly(t)
	for _, step := range []time.Duration{-time.Hour, time.Hour} {
		for _, group := range []string{"control", "shard"} {
			t.Run(fmt.Sprint(group, " ", step), func(t *testing.T) {
				testnode.Simulate(t, func(t *testnode.T) { traceBesideAWrongClock(t, group, step) })
			})
		}
	}
}

// traceBesideAWrongClock steps the clock of one group's leader, while another node leads the other group.
func traceBesideAWrongClock(t *testnode.T, group string, step time.Duration) {
	c := startCluster(t, 3, t.WithClusterKey(), func(cfg *server.Config) { cfg.Shards = 1 })
	s := c.through()
	leaders := func() map[string]string {
		status := c.status(t.Context(), "n1")
		return map[string]string{"control": status.ControlGroup.Leader, "shard": status.Shards[0].Leader}
	}
	s.operate(fmt.Sprintf(`"transfer_leadership": {"shard": 0, "to_node_id": %q}`, c.follower()))
	t.Pause(5 * time.Second)
	before := leaders()
	s.equal("one node leads both groups", before["control"] == before["shard"], false)

	c.Machines[before[group]].Clock.Step(step, 0)
	t.Pause(2 * stamp.WallStable)
	s.equal("the node with the wrong clock still leads", leaders()[group] == before[group], false)
	reasonsStayTrue(s, newReceiver(t))
}

func traceOfLaterChanges(s *streamer, r *receiver) {
	s.put("streams/events", `{}`)
	for _, name := range []string{"off", "picky"} {
		s.putDestination(name, endpointBody(r.URL, `"stream": "events"`, `, "lane": {"max_pending": 1}`))
		s.operate(fmt.Sprintf(`"pause_lane": {"destination": %q}`, name))
	}
	s.publish("events", "fills the lanes")
	pass(5 * time.Second)
	id := s.publish("events", "waits in the stream").EventId
	pass(5 * time.Second)
	s.setOff("off", true)
	s.patchDestination("picky", `{"subscribe": {"event_types": ["first"]}}`)
	s.caughtUp("picky")
	s.fatesAre(id, "off:WAITING picky:FILTERED_OUT")

	s.setOff("off", false)
	s.patchDestination("off", `{"subscribe": {"event_types": ["second"]}}`)
	s.patchDestination("picky", `{"subscribe": {"event_types": ["second"]}}`)
	s.fatesAre(id, "off:FILTERED_OUT picky:FILTERED_OUT")
	s.contains("the filter", s.traces(id)[0].Fates[1].Explanation, "filter, which is second")
	s.patchDestination("picky", `{"subscribe": {"event_types": null}}`)
	s.contains("a filter in between", s.traces(id)[0].Fates[1].Explanation, "a filter that was set while it waited")
}

func traceOfARecreatedGroup(s *streamer, _ *receiver) {
	const definition = `{"stream": "jobs", "start": "beginning"}`
	s.put("streams/jobs", `{}`)
	s.put("subscriptions/workers", definition)
	id := s.publish("jobs", "x").EventId
	s.equal("ack", s.settle("workers:ack", "", s.take("workers", 1)...), "ok")
	s.complete("DELETE subscriptions/workers", "")
	s.put("subscriptions/workers", definition)
	s.fatesAre(id, "workers:DELIVERED workers:WAITING")
	s.refused("GET deadLetters?subscription=workers&stream=jobs", "", "INVALID_REQUEST", "excludes stream")
	s.contains("the first group", s.traces(id)[0].Fates[0].Explanation, "was deleted since")

	s.equal("ack", s.settle("workers:ack", "", s.take("workers", 1)...), "ok")
	s.fatesAre(id, "workers:DELIVERED workers:DELIVERED")
}

func traceOfARecreatedSubscription(s *streamer, r *receiver) {
	s.put("streams/jobs", `{}`)
	for _, name := range []string{"old", "new"} {
		s.putDestination(name, fmt.Sprintf(`{"http": {"url": %q}}`, r.URL))
	}
	s.put("subscriptions/feed", `{"stream": "jobs", "destination": "old"}`)
	id := s.publish("jobs", "x").EventId
	s.fatesAre(id, "old:DELIVERED")

	s.complete("DELETE subscriptions/feed", "")
	s.put("subscriptions/feed", `{"stream": "jobs", "destination": "new", "start": "beginning", "event_types": ["other"]}`)
	s.fatesAre(id, "new:FILTERED_OUT old:DELIVERED")

	// The receiver has the event, so the trace must not advise a seek.
	s.complete("DELETE subscriptions/feed", "")
	s.put("subscriptions/feed", `{"stream": "jobs", "destination": "old", "start": "end"}`)
	s.caughtUp("feed")
	s.fatesAre(id, "old:DELIVERED")

	// A full lane keeps the next subscription from reaching the event.
	s.complete("DELETE subscriptions/feed", "")
	s.patchDestination("old", `{"lane": {"max_pending": 1}}`)
	s.operate(`"pause_lane": {"destination": "old"}`)
	s.submitTo("old", "fills the lane")
	s.put("subscriptions/feed", `{"stream": "jobs", "destination": "old", "start": "beginning"}`)
	pass(5 * time.Second)
	s.fatesAre(id, "old:DELIVERED old:WAITING")
	s.equal("the second row has no message yet", s.traces(id)[0].Fates[1].Message == nil, true)
}

func traceByKey(s *streamer, r *receiver) {
	for _, name := range []string{"a", "b"} {
		s.put("streams/"+name, `{"partitions": 4}`)
		s.putDestination(name, endpointBody(r.URL, `"event_types": ["none"], "stream": "`+name+`"`))
	}
	s.putDestination("direct", fmt.Sprintf(`{"http": {"url": "%s/refuse", "status_rules": {"422": "dead_letter"}}}`, r.URL))
	s.publish("a", "", "Idempotency-Key", "order-7")
	pass(time.Second)
	s.publish("b", "", "Idempotency-Key", "order-7", "Sealane-Ordering-Key", "customer-3")
	pass(time.Second)
	submitted := s.submitTo("direct", "", "Idempotency-Key", "order-7")
	s.fatesAre("order-7", "direct:FAILED b:FILTERED_OUT a:FILTERED_OUT")
	s.fatesAre(submitted.MessageId, "direct:FAILED")

	foreign := "evt_" + strings.Repeat("0", 40)
	s.publish("a", "", "Idempotency-Key", foreign)
	s.fatesAre(foreign, "a:FILTERED_OUT")
	s.refused("GET eventTraces?id_or_key=order-7&destination=nobody", "", "DESTINATION_NOT_FOUND", "nobody")
	s.equal("an unknown key", len(s.traces("order-8")), 0)
}

func traceAfterAPurge(s *streamer, r *receiver) {
	s.put("streams/events", `{}`)
	s.putDestination("hook", endpointBody(r.URL, `"stream": "events"`))
	id := s.publish("events", "x").EventId
	s.fatesAre(id, "hook:DELIVERED")
	s.operate(fmt.Sprintf(`"purge": {"message_ids": [%q]}`, s.traces(id)[0].Fates[0].Message.Id))
	s.patchDestination("hook", `{"subscribe": {"event_types": ["other"]}}`)
	s.fatesAre(id, "hook:DELIVERED")

	s.put("subscriptions/workers", `{"stream": "events", "start": "end"}`)
	pass(time.Second)
	later := s.publish("events", "y").EventId
	s.operate(`"seek": {"subscription": "workers", "to": "end"}`)
	s.fatesAre(later, "hook:FILTERED_OUT workers:SKIPPED")
}

func noSeekForWhatIsGone(s *streamer, r *receiver) {
	s.put("streams/events", `{"retention_max_age": "60s"}`)
	s.putDestination("off", endpointBody(r.URL, `"stream": "events"`, `, "switched_off": true`))
	erased, aged := s.publish("events", "x").EventId, s.publish("events", "y").EventId
	s.putDestination("young", endpointBody(r.URL, `"stream": "events"`))
	s.operate(fmt.Sprintf(`"erase": {"stream": "events", "entry_id": %q}`, erased))
	s.fatesAre(erased, "off:ERASED young:ERASED")

	s.fatesAre(aged, "off:SWITCHED_OFF young:CREATED_LATER")
	for _, fate := range s.traces(aged)[0].Fates {
		s.contains("the advice for "+fate.Destination, fate.Explanation, "include_skipped sends it")
	}
	pass(2 * time.Minute)
	s.fatesAre(aged, "off:NOT_KNOWN young:CREATED_LATER")
	for _, fate := range s.traces(aged)[0].Fates {
		s.contains("the explanation for "+fate.Destination, fate.Explanation, "retention has removed")
	}
}

func traceOfAnUnknownOutcome(s *streamer, r *receiver) {
	s.put("streams/events", `{}`)
	const retry = `, "retry": {"max_attempts": 2, "initial_backoff": "60s", "jitter": "none"}`
	s.putDestination("hook", endpointBody(r.URL+"/drop", `"stream": "events"`, retry))
	id := s.publish("events", "x").EventId
	pass(time.Second)
	for _, fate := range []string{"WAITING", "FAILED"} {
		s.fatesAre(id, "hook:"+fate)
		s.contains(fate, s.traces(id)[0].Fates[0].Explanation, "The receiver may have it")
		pass(90 * time.Second)
	}

	s.patchDestination("hook", `{"uncertainty": {"on_uncertain": "hold"}}`)
	held := s.publish("events", "y").EventId
	s.laneBecomes("hook", "uncertain", func(l *sealanev1.Lane) bool { return l.Uncertain == 1 })
	s.operate(fmt.Sprintf(`"erase": {"stream": "events", "entry_id": %q}`, held))
	s.contains("after an erasure", s.traces(held)[0].Fates[0].Explanation, "the receiver may have seen it")
}

func offKeepsTheBacklog(s *streamer, r *receiver) {
	s.put("streams/events", `{}`)
	s.putDestination("full", endpointBody(r.URL, `"stream": "events"`, `, "lane": {"max_pending": 2}`))
	s.putDestination("idle", endpointBody(r.URL, `"stream": "events"`))
	s.operate(`"pause_lane": {"destination": "full"}`)
	s.fill("events", 2)
	pass(5 * time.Second)
	s.fill("events", 6)
	pass(5 * time.Second)
	s.warns(s.patchDestination("idle", `{"switched_off": true}`).Warnings)
	s.warns(s.patchDestination("full", `{"switched_off": true}`).Warnings)
	s.fill("events", 3)
	s.equal("waiting", s.subscription("full").Waiting.Count, 8)
	s.warns(s.patchDestination("full", `{"switched_off": true}`).Warnings)
	s.warns(s.patchDestination("full", `{"switchedOff": true}`).Warnings)
	s.warns(s.patchDestination("full", `{"lane": {"max_pending": 2}}`).Warnings)
	s.setOff("full", false)
	s.operate(`"resume_lane": {"destination": "full"}`)
	pass(time.Minute)
	s.equal("the messages", s.states("full"), "map[DELIVERED:8]")
}

func TestOffNamesTheBacklogByTheClockOfItsShard(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		m := t.NewMachine("n1", t.WithClusterKey())
		m.Clock.Step(-time.Hour, 0)
		offKeepsTheBacklog(newStreamer(t, m.Start()), newReceiver(t))
	})
}

func traceOfGroups(s *streamer, _ *receiver) {
	s.put("streams/jobs", `{}`)
	for _, name := range []string{"acked", "cancelled", "idle", "sought"} {
		s.put("subscriptions/"+name, `{"stream": "jobs"}`)
	}
	s.put("subscriptions/cancelled", `{"stream": "jobs", "event_types": ["other"]}`)
	s.put("subscriptions/cancelled", `{"stream": "jobs"}`)
	id := s.publish("jobs", "x").EventId
	s.equal("ack", s.settle("acked:ack", "", s.take("acked", 1)...), "ok")
	s.complete("POST operations", `{"operation_id": "stop", "reason": "test", "cancel_messages": {"subscription": "cancelled"}}`)
	s.operate(`"seek": {"subscription": "sought", "to": "end"}`)
	s.fatesAre(id, "acked:DELIVERED cancelled:SKIPPED idle:WAITING sought:SKIPPED")
	s.operate(`"seek": {"subscription": "cancelled", "to": "end"}`)
	s.contains("the first cause", s.traces(id)[0].Fates[1].Explanation, "the operation stop.")

	s.operate(`"purge": {"filter": {"error": "matches nothing"}}`)
	s.operate(`"seek": {"subscription": "acked", "to": "beginning"}`)
	s.fatesAre(id, "acked:DELIVERED acked:WAITING cancelled:SKIPPED idle:WAITING sought:SKIPPED")
	s.equal("ack", s.settle("acked:ack", "", s.take("acked", 1)...), "ok")
	s.fatesAre(id, "acked:DELIVERED acked:DELIVERED cancelled:SKIPPED idle:WAITING sought:SKIPPED")
}

func traceNamesTheSeekThatSkipped(s *streamer, _ *receiver) {
	s.put("streams/jobs", `{"partitions": 2}`)
	s.put("subscriptions/workers", `{"stream": "jobs"}`)
	earlier := time.Now().Add(-time.Second).Format(time.RFC3339)
	event := s.publish("jobs", "x", "Sealane-Ordering-Key", "k")
	next := s.publish("jobs", "y", "Sealane-Ordering-Key", "k")
	pass(2 * time.Second)
	later := time.Now().Format(time.RFC3339)
	otherPartition := map[string]string{"0-1": "1-1", "1-1": "0-1"}[event.EntryId]

	for round, c := range []struct {
		seeks   []string
		skipped int // the index of the seek that the trace must name
	}{
		{[]string{"beginning", "end"}, 1},
		{[]string{"end", "beginning", "end", "end"}, 2},
		{[]string{earlier, later}, 1},
		{[]string{event.EntryId, otherPartition, next.EntryId, otherPartition, "end"}, 2},
	} {
		for i, to := range c.seeks {
			const body = `{"operation_id": "seek-%d-%d", "reason": "test", "seek": {"subscription": "workers", "to": %q}}`
			s.complete("POST operations", fmt.Sprintf(body, round, i, to))
		}
		s.contains(fmt.Sprint(c.seeks), s.traces(event.EventId)[0].Fates[0].Explanation, fmt.Sprintf("seek-%d-%d", round, c.skipped))
	}
}

// skipsSurviveARestore has one endpoint in its stream's shard, and others with lanes in all shards.
func skipsSurviveARestore(s *streamer, r *receiver) {
	s.put("streams/events", `{}`)
	for name, spread := range map[string]int{"near": 1, "far": 4, "picky": 4} {
		s.putDestination(name, endpointBody(r.URL+"/"+name, `"stream": "events"`, fmt.Sprintf(`, "profile": "none", "lane": {"spread": %d}`, spread)))
	}
	s.fatesAre(s.publish("events", "before").EventId, "far:DELIVERED near:DELIVERED picky:DELIVERED")
	change := func(off bool, types string) {
		s.setOff("near", off)
		s.setOff("far", off)
		s.patchDestination("picky", `{"subscribe": {"event_types": [`+types+`]}}`)
	}
	change(true, `"other"`)
	skipped := s.publish("events", "skipped").EventId
	s.caughtUp("picky")
	change(false, "")

	s = s.backUpAndRestore()
	s.operate(`"resume_cluster": {}`)
	s.fatesAre(s.publish("events", "after").EventId, "far:DELIVERED near:DELIVERED picky:DELIVERED")
	s.fatesAre(skipped, "far:SWITCHED_OFF near:SWITCHED_OFF picky:FILTERED_OUT")
	s.equal("requests", len(r.requests()), 6)
}

func traceOfASeekAfterARestore(s *streamer, r *receiver) {
	s.put("streams/events", `{}`)
	for _, name := range []string{"left", "sought"} {
		s.putDestination(name, endpointBody(r.URL, `"stream": "events"`, `, "profile": "none"`))
	}
	id := s.publish("events", "x").EventId
	s.fatesAre(id, "left:DELIVERED sought:DELIVERED")

	s = s.backUpAndRestore()
	s.operate(`"seek": {"subscription": "sought", "to": "beginning"}`)
	s.fatesAre(id, "left:DELIVERED sought:DELIVERED sought:WAITING")
	s.operate(`"resume_cluster": {}`)
	s.fatesAre(id, "left:DELIVERED sought:DELIVERED sought:DELIVERED")
}

func traceNamesAPause(s *streamer, r *receiver) {
	causes := func(id string) (all []string) {
		for _, f := range s.traces(id)[0].Fates {
			all = append(all, fmt.Sprint(f.Subscription, ":", f.Waiting.GetCause()))
		}
		slices.Sort(all)
		return all
	}
	s.put("streams/events", `{}`)
	s.put("subscriptions/workers", `{"stream": "events"}`)
	s.put("subscriptions/reader", `{"stream": "events", "type": "event_store"}`)
	id := s.publish("events", "x").EventId
	s.operate(`"pause_lane": {"destination": "events:workers"}`)
	s.equal("with a paused group", causes(id), "[reader:CONSUMER workers:PAUSED]")
	s.operate(`"resume_lane": {"destination": "events:workers"}`)
	s.equal("with a resumed group", causes(id), "[reader:CONSUMER workers:CONSUMER]")

	s.putDestination("hook", endpointBody(r.URL, `"stream": "events"`, `, "profile": "none"`))
	s = s.backUpAndRestore()
	id = s.publish("events", "y").EventId
	s.equal("after a restore", causes(id), "[hook:PAUSED reader:PAUSED workers:PAUSED]")
}

func (s *streamer) waitsFor(id, cause string) *sealanev1.Waiting {
	s.t.Helper()
	s.until(id+" waits for "+cause, func() bool { return s.message(id).Waiting.GetCause().String() == cause })
	return s.message(id).Waiting
}

func whatMessagesWaitFor(s *streamer, r *receiver) {
	broken := testreceiver.Start(s.t, testreceiver.Always(http.StatusInternalServerError))
	submit := func(name, url, settings string, header ...string) string {
		s.put("destinations/"+name, fmt.Sprintf(`{%s"http": {"url": %q}}`, settings, url))
		return s.submitTo(name, "x", header...).MessageId
	}
	at := time.Now().Add(time.Hour).Truncate(time.Second)
	scheduled := submit("later", r.URL, "", "Sealane-Deliver-At", at.Format(time.RFC3339))
	s.equal("until", s.waitsFor(scheduled, "SCHEDULE").Until.AsTime().Equal(at), true)
	s.operate(`"pause_lane": {"destination": "later"}`)
	s.waitsFor(scheduled, "PAUSED")

	unknown := submit("silent", r.URL+"/drop", "", "Sealane-Ordering-Key", "k")
	s.waitsFor(unknown, "DECISION")
	behind := s.submitTo("silent", "y", "Sealane-Ordering-Key", "k").MessageId
	s.equal("behind", s.waitsFor(behind, "ORDERING_KEY").BehindMessageId, unknown)

	s.waitsFor(submit("failing", broken.URL, `"retry": {"schedule": ["3600s"]},`), "RETRY")
	s.waitsFor(submit("open", broken.URL, `"circuit": {"failure_threshold": 1, "open_for": "60s"},`), "CIRCUIT")

	delivered := submit("slow", r.URL, `"lane": {"rate_per_minute": 1},`)
	limited := s.submitTo("slow", "y").MessageId
	pass(5 * time.Second)
	s.contains("the rate", s.waitsFor(limited, "TURN").Explanation, "rate limit")
	s.equal("what has ended", s.message(delivered).Waiting == nil, true)
}

func offMeansOff(s *streamer, r *receiver) {
	s.put("streams/events", `{"partitions": 2}`)
	body := endpointBody(r.URL+"/hook", `"stream": "events"`)
	s.putDestination("hook", body)
	s.setOff("hook", true)
	since := time.Now().Format(time.RFC3339Nano)
	s.fill("events", 10)
	s.refused("POST destinations/hook/messages", "x", "SWITCHED_OFF", "hook")
	s.refused("POST operations", operationBody(`"seek": {"subscription": "hook", "to": "beginning"}`), "SWITCHED_OFF", "")
	s.equal("an apply leaves it off", s.putDestination("hook", body).Unchanged, true)
	s.operate(`"pause_lane": {"destination": "hook"}`)
	s.operate(`"resume_lane": {"destination": "hook"}`)
	_, recovered := s.recover("", &sealanev1.Recover{Destination: "hook"})
	s.equal("so do a resume and a recover", []bool{recovered.SwitchedOff, s.getDestination("hook").GetSwitchedOff()}, "[true true]")
	s.until("it holds no entries back", func() bool { return s.subscription("hook").GetLag() == 0 })

	s.setOff("hook", false)
	s.publish("events", "new")
	pass(5 * time.Second)
	s.arrives(r, "/hook", "new")
	s.operate(fmt.Sprintf(`"seek": {"subscription": "hook", "to": %q}`, since))
	s.until("the missed events are fetched", func() bool { return len(r.bodies("/hook")) == 12 })
}

func offHoldsWaitingMessages(s *streamer, r *receiver) {
	s.putDestination("hook", fmt.Sprintf(`{"http": {"url": "%s/hook"}}`, r.URL))
	in := func(d time.Duration) string { return time.Now().Add(d).Format(time.RFC3339) }
	kept := s.submitTo("hook", "kept", "Sealane-Deliver-At", in(5*time.Second)).MessageId
	brief := s.submitTo("hook", "brief", "Sealane-Deliver-At", in(5*time.Second), "Sealane-Expire-At", in(20*time.Second)).MessageId
	s.setOff("hook", true)
	pass(time.Minute)
	s.waitsFor(kept, "SWITCHED_OFF")
	s.equal("while it is off", []any{s.message(brief).State, s.firstLane("hook").Hold, len(r.requests())}, "[EXPIRED SWITCHED_OFF 0]")
	scrapes := ""
	for _, n := range s.nodes {
		_, text := n.raw(s.t, "GET", "/metrics", nil)
		scrapes += string(text)
	}
	s.contains("nothing is overdue", scrapes, `sealane_destination_oldest_due_seconds{destination="hook"} 0`+"\n")
	s.setOff("hook", false)
	s.arrives(r, "/hook", "kept")
}
