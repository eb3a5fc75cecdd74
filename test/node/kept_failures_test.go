package node

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testreceiver"
	"github.com/sealane/sealane/test/support/testscale"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// failingHook returns the definition of a destination whose receiver refuses every message for good.
func failingHook(t *testnode.T) func(fields string) string {
	url := testreceiver.Start(t, func(testreceiver.Request) int { return 400 }).URL
	return func(fields string) string { return hookAt(url, fields) }
}

// failingGroup makes a stream with a consumer group that has one dead letter.
func (s *streamer) failingGroup(name, fields string) {
	s.t.Helper()
	s.put("streams/"+name, `{}`)
	s.put("subscriptions/"+name, fmt.Sprintf(`{"stream": %q%s}`, name, fields))
	s.publish(name, "job")
	s.equal("nack", s.settle(name+":nack", `"permanent":true,`, s.take(name, 1)...), "ok")
}

func TestShorterRetentionOfDeadLettersNeedsForce(t *testing.T) {
	testscale.Check(t)
	const minute = `, "dead_letter": {"retention": "1m"}`
	testnode.Simulate(t, func(t *testnode.T) {
		s, hook := newStreamer(t, t.StartNode(t.WithClusterKey())), failingHook(t)
		t.Case("destination", func() {
			s.put("destinations/empty", hook(""))
			s.put("destinations/empty", hook(minute))
			s.put("destinations/hook", hook(""))
			s.submitSettled("hook", "x", 2)
			s.refused("PUT destinations/hook", hook(minute), "REMOVES_DEAD_LETTERS", "all 2 dead letters")
			s.refused("PATCH destinations/hook", `{"dead_letter": {"retention": "1m"}}`, "REMOVES_DEAD_LETTERS", "force")
			pass(5 * time.Minute)
			expect(s, "after the refusals", len(s.deadLetters("destination=hook")), 2)
			s.put("destinations/hook?force=true", hook(minute))
			s.until("their removal", func() bool { return len(s.deadLetters("destination=hook")) == 0 })
		})
		t.Case("consumer group", func() {
			s.failingGroup("jobs", "")
			s.refused("PUT subscriptions/jobs", `{"stream": "jobs"`+minute+`}`, "REMOVES_DEAD_LETTERS", "force")
			s.put("subscriptions/jobs?force=true", `{"stream": "jobs"`+minute+`}`)
			pass(2 * time.Minute)
			s.until("its removal", func() bool { return len(s.deadLetters("subscription=jobs")) == 0 })
		})
		t.Case("the platform's defaults", func() {
			s.customer("acme", "")
			s.putIn("acme", "destinations/hook", hook(`, "profile": "customer", "retry": {"lifetime": "10s"}`))
			s.submitTo("hook", "x", inNamespace("acme")...)
			failed := func() uint64 { return s.overviewOf("acme").Totals.DeadLetters + s.overviewOf("acme").Totals.Expired }
			s.until("a failure", func() bool { return failed() == 1 })
			s.put("platform", `{"endpoint_defaults": {"dead_letter": {"retention": "1m"}}}`)
			refused := s.outcome(`"apply_endpoint_defaults": {"all_namespaces": true}`)
			s.contains("the result", s.jsonOf(refused), "force")
			pass(5 * time.Minute)
			expect(s, "without force", failed(), 1)
			s.operate(`"apply_endpoint_defaults": {"all_namespaces": true, "force": true}`)
			s.until("its removal", func() bool { return failed() == 0 })
		})
	})
}

func TestDeadLettersOfLastMonth(t *testing.T) {
	testscale.Check(t)
	const month = `, "dead_letter": {"retention": "720h"}`
	testnode.Simulate(t, func(t *testnode.T) {
		c := startCluster(t, 3, func(cfg *server.Config) { cfg.Shards = 1 })
		c.until(t.Context(), "n1", "all voters", replicated(3))
		s, hook := c.through(c.IDs()...), failingHook(t)
		for name, fields := range map[string]string{"kept": "", "deleted": "", "written": month} {
			s.put("destinations/"+name, hook(fields))
			s.submitSettled(name, "x", 1)
		}
		s.failingGroup("kept-jobs", "")
		s.failingGroup("deleted-jobs", "")
		s.failingGroup("stream-deleted", "")
		s.failingGroup("written-jobs", month)
		s.put("destinations/kept", s.jsonOf(s.getDestination("kept")))
		s.put("subscriptions/kept-jobs", s.jsonOf(s.subscription("kept-jobs")))
		expect(s, "the group's version after get and apply", s.subscription("kept-jobs").Version, 1)
		remain := func(want int) {
			t.Helper()
			pass(5 * time.Minute)
			expect(s, "dead letters", len(s.deadLetters("")), want)
		}

		s = c.restartAfter(32 * oneDay)
		remain(5)
		s.deleteDestination("deleted")
		s.complete("DELETE subscriptions/deleted-jobs", "")
		s.complete("DELETE streams/stream-deleted?force=true", "")
		s = c.restartAfter(29 * oneDay)
		remain(5)
		s = c.restartAfter(2 * oneDay)
		remain(2)

		old := s.overviewOf("default").OldBacklogs
		expect(s, "old backlogs", len(old), 2)
		for _, b := range old {
			s.contains("the advice", b.NextStep, "`sealane deadletter purge --destination "+b.Name+" --reason TEXT`")
			series := fmt.Sprintf(`sealane_old_backlog_bytes{kind="dead_letters",name=%q,namespace="default"}`, b.Name)
			s.until(series, func() bool { return strings.Contains(c.metrics("n1"), series) })
			s.operate(fmt.Sprintf(`"purge": {"filter": {"destination": %q}}`, b.Name))
		}
		remain(0)
		expect(s, "after the purge", len(rest(s, &sealanev1.GetOverviewResponse{}, "GET overview", "").OldBacklogs), 0)
	})
}
