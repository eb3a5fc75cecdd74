package main

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/sealane/sealane/test/support/testscale"
	"github.com/sealane/sealane/test/support/testwait"
)

// engineTerms matches what only --verbose may print.
var engineTerms = regexp.MustCompile(`(?i:generation|circuit|budget|\bslot\b|shard|by rule|not.published)|POS|NOTHING_DUE|LANE_|HTTP_|DIAL_`)

// says repeats a command until its output has all the texts, and then checks that it has no term of the engine.
func (s *scene) says(t *testing.T, line string, texts ...string) {
	t.Helper()
	var out string
	testwait.NoError(t, line, func() error {
		out = s.run(t, line)
		for _, text := range texts {
			if !strings.Contains(out, text) {
				return fmt.Errorf("%q is missing from\n%s", text, out)
			}
		}
		return nil
	})
	if term := engineTerms.FindString(out); term != "" {
		t.Errorf("%s prints %q:\n%s", line, term, out)
	}
}

// The default output says what has happened to an event, and what to do.
func TestCommonFailuresAreExplained(t *testing.T) {
	testscale.Check(t)
	s := newScene(t)
	s.says(t, "stream apply events", "applied")
	for name, http := range map[string]string{
		"refusing": "url: http://SINK/status/401", "down": "url: http://DEAD/hooks", "slow": "url: http://SINK/hang, timeout: 50ms",
		"plain": "url: https://SINK/ok", "choosy": "url: http://SINK/ok", "paused": "url: http://SINK/ok",
	} {
		types := "invoice.*"
		if name == "choosy" {
			types = "user.*"
		}
		s.stdin = s.real(fmt.Sprintf("{name: %s, profile: none, http: {%s}, subscribe: {stream: events, event_types: [%s]}}",
			name, http, types))
		s.says(t, "destination apply -f -", "retries last about 2 days")
	}
	s.says(t, "lane pause paused --reason maintenance", "paused")
	s.says(t, "stream publish events --event-type invoice.paid --idempotency-key k --payload x", "published as evt_1")

	for name, texts := range map[string][]string{
		"refusing": {"the receiver answered 401", "signing secret"},
		"down":     {"the receiver refused the connection", "check that the receiver runs"},
		"slow":     {"the receiver did not answer in time", "raise the timeout"},
		"plain":    {"the receiver does not speak TLS", "needs http://"},
		"paused":   {"paused (local: maintenance)", "`sealane lane resume paused"},
	} {
		s.says(t, "trace k --destination "+name, texts...)
		s.says(t, fmt.Sprint("message get msg_", len(s.ids)), texts...)
		if name == "slow" {
			s.says(t, fmt.Sprint("message watch --for 3s msg_", len(s.ids)), "UNCERTAIN", "until an operator", "--verdict delivered")
		}
	}
	s.says(t, "trace k --destination choosy", "invoice.paid", "left out by the filter, which is user.*", "first apply a filter",
		"recover choosy --include-skipped", "--reason TEXT")
	s.says(t, "stream publish events --idempotency-key untyped --payload x", "published")
	s.says(t, "trace untyped --destination choosy", "It has no type, so it is left out by the filter, which is user.*")
	s.stdin = s.real("{name: choosy, profile: none, http: {url: http://SINK/ok}, subscribe: {stream: events}}")
	s.says(t, "destination apply -f -", "applied")
	s.says(t, "subscription seek choosy --to earliest --reason wanted --wait", "reads up to 2 events again")
	s.says(t, "trace k --destination choosy", "DELIVERED", "after a seek or a restore")
	s.says(t, "overview", "refusing  failing", "answered 401", "down  failing", "refused the connection", "paused  paused")
	s.says(t, "destination status", "failing", "paused")
	s.says(t, "message list", "the receiver answered 401", "the receiver did not answer in time")
	s.says(t, "uncertain list", "waits for you")

	s.stdin = s.real("{name: gone, http: {url: http://DEAD/hooks}}")
	s.says(t, "destination apply -f -", "applied")
	s.says(t, "message submit gone --payload x", "accepted")
	closed := fmt.Sprint("msg_", len(s.ids))
	s.says(t, "destination delete gone --force --reason test", "deleted")
	s.stdin = s.real("{name: gone, http: {url: http://SINK/ok}}")
	s.says(t, "destination apply -f -", "applied")
	s.says(t, "message get "+closed, "sealane deadletter replay "+closed+" --version latest", "If a replay is refused")
	s.says(t, "deadletter replay "+closed+" --version latest --reason test", "COMPLETED")
	s.says(t, "message get "+closed, "DELIVERED")

	s.says(t, "namespace create acme --stream events --reason test", "created")
	s.stdin = s.real("{name: hook, http: {url: http://SINK/ok}}")
	s.says(t, "destination apply -f - --namespace acme", "applied")
	s.says(t, "namespace pause acme --reason test --wait", "COMPLETED")
	s.says(t, "message submit hook --payload x --namespace acme", "accepted")
	get := fmt.Sprint("message get --namespace acme msg_", len(s.ids))
	s.says(t, get, "`sealane namespace resume acme --reason TEXT --addr NODE`")
	if out := s.run(t, get); strings.Contains(out, "lane resume") {
		t.Errorf("the pause of a namespace is to be ended for a lane:\n%s", out)
	}
	s.says(t, "overview --namespace acme", "STOPPED: An operator has paused the whole namespace")
	s.says(t, "overview --all-namespaces", "STOPPED: an operator has paused these namespaces: acme")
	s.says(t, "cluster pause --reason test --wait", "COMPLETED")
	s.says(t, "subscription status --stream events", " stopped, ", "choosy: An operator has paused the whole cluster")
	s.says(t, "overview", "STOPPED", "`sealane cluster resume --reason TEXT --addr NODE`")
	s.says(t, "overview --all-namespaces", "the whole cluster", "these namespaces: acme, until `sealane namespace resume")
}
