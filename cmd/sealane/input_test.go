package main

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/test/support/testwait"

	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/test/support/testfile"
)

func (s *scene) prints(t *testing.T, stdin, line string, parts ...string) {
	t.Helper()
	s.stdin = s.real(stdin)
	got := s.run(t, line+" --timeout 1min")
	for _, part := range parts {
		if !strings.Contains(got, part) {
			t.Fatalf("%s:\n%swant %q", line, got, part)
		}
	}
}

func TestLinesResumeAfterAFailure(t *testing.T) {
	s := newScene(t)
	s.prints(t, "{name: d, http: {url: 'http://SINK/ok'}}", "destination apply -f -", "applied")
	const submit = "message submit d --lines - --ordering-key k --idempotency-key run"
	s.prints(t, "a\n\n"+strings.Repeat("x", 2<<20)+"\nb\n", submit, "1 accepted, 0 accepted before, 1 failed", "line 3:", "TOO_LARGE")
	s.prints(t, "[\n{}\n]", submit+" --content-type application/json", "0 accepted,", "line 1 is not a JSON value")
	s.prints(t, "a\nb\n", submit, "1 accepted, 1 accepted before, 0 failed")
}

func TestLinesOfAnotherSourceAreNotSkipped(t *testing.T) {
	s := newScene(t)
	s.prints(t, "{name: d, http: {url: 'http://SINK/ok'}}", "destination apply -f -", "applied")
	const submit = "message submit d --lines "
	for range 2 {
		dir := t.TempDir()
		testfile.Write(t, dir+"/e.jsonl", "{}\n")
		s.prints(t, "", submit+dir+"/e.jsonl", "1 accepted, 0 accepted before")
		s.prints(t, "", submit+dir+"/./e.jsonl", "0 accepted, 1 accepted before", "a new --idempotency-key")
		s.prints(t, "", submit+dir, "name one file in it\nexit 2")
	}
	s.prints(t, "", "message list", "msg_1")
	s.prints(t, "", "message get msg_1 -o json", "application/json")
	for range 2 {
		s.prints(t, "{}\n", submit+"-", "1 accepted, 0 accepted before")
	}
	s.prints(t, "", submit+os.DevNull, "add --idempotency-key")
}

func TestListByAttempts(t *testing.T) {
	s := newScene(t)
	s.prints(t, "{name: d, http: {url: 'http://SINK/ok'}}", "destination apply -f -", "applied")
	s.prints(t, "", "message submit d --payload x", "msg_1")
	testwait.Until(t, "the attempt has ended", func() bool {
		return strings.Contains(s.run(t, "message list --attempted-after -1h"), "DELIVERED")
	})
	for _, filter := range []string{"--attempted-after 1h", "--attempted-before -1h", "--attempt-failed"} {
		s.prints(t, "", "message list "+filter, "no messages")
	}
}

func TestErrorsDoNotQuoteAMisplacedSecret(t *testing.T) {
	const token = "Zq7vK2mXw9pLr4TnB8cYd3HsJ6fGa5Ue"
	s := newScene(t)
	for _, line := range []string{
		"message list --api-key slk_TOKEN", "message list -api-key=slk_TOKEN", "message list --api-key slk_TOKEN -o json",
		"secret encrypt --cluster-key sck_TOKEN", "secret encrypt TOKEN", "secret rotate d --stdin=whsec_TOKEN",
		"serve outbox-database=postgres://relay:TOKEN@127.0.0.1/shop", "apply -f {secret:whsec_TOKEN}",
		"init --advertise 127.0.0.1 --dir " + t.TempDir() + " --set outbox-database:postgres://relay:TOKEN@127.0.0.1/shop",
	} {
		out := s.run(t, strings.ReplaceAll(line, "TOKEN", token))
		if strings.Contains(out, token[:8]) || !strings.Contains(out, "exit") {
			t.Errorf("%s must fail without the secret:\n%s", line, out)
		}
	}
}

func TestHints(t *testing.T) {
	s := newScene(t)
	for _, list := range []string{"message list", "lane list", "deadletter list -o json", "deadletter count", "uncertain list"} {
		s.prints(t, "", list+" --destination ordrs", `! warning: there is no destination "ordrs"`)
	}
	for _, preview := range []string{"destination delete ordrs --force", "lane close ordrs", "lane pause ordrs"} {
		s.prints(t, "", preview+" --dry-run --reason test", "ordrs", "exit 3")
	}
	for _, noun := range []string{"destination", "stream", "subscription"} {
		s.prints(t, "", noun+" apply -f testdata/transcripts/input testdata/transcripts/usage", "-f testdata/transcripts\n")
	}
	s.prints(t, "{name: d, lane: {max_pending: 10,000}}", "destination apply -f -", "in quotes")
	s.prints(t, "", "api-key list", "--namespace NAME")
	s.prints(t, "", "message list --since yesterday", "how long ago, like 24h")
	s.prints(t, "", "message list --idempotency-key=", "is empty", "exit 2")
}

func TestHintsUnderAContext(t *testing.T) {
	s := newScene(t)
	var out strings.Builder
	for _, line := range []string{"context add ours --addr " + s.node, "context use ours", "subscription get nobody"} {
		out.Reset()
		run(&cli.App{Out: &out, Err: &out, Now: time.Now, Env: []string{"XDG_CONFIG_HOME=" + s.dir}}, strings.Fields(line))
	}
	if !strings.Contains(out.String(), "`sealane subscription list`") {
		t.Errorf("the hint is not the plain command:\n%s", &out)
	}
}

func TestCommandsTakeAWebhookID(t *testing.T) {
	s := newScene(t)
	s.prints(t, "{name: d, http: {url: 'http://SINK/drop'}}", "destination apply -f -", "applied")
	s.prints(t, "x", "message submit d", "msg_1")
	id := ""
	testwait.Until(t, "an attempt is uncertain", func() bool {
		resp, err := s.client.Query().ListUncertainAttempts(t.Context(), &sealanev1.ListUncertainAttemptsRequest{})
		must(t, err)
		for _, u := range resp.GetUncertainAttempts() {
			id = u.GetReceiverKey().GetValue()
		}
		return id != ""
	})
	s.prints(t, "", "uncertain resolve msg_1-2 --verdict published --reason test", "no such unknown attempt")
	for _, step := range [][2]string{
		{"message get %s", "UNCERTAIN"},
		{"uncertain list --message %s", "msg_1"},
		{"uncertain resolve %s --verdict Dead_Letter --reason test", "resolved as dead-letter"},
		{"message watch %s --for 1m", "DEAD_LETTERED"},
		{"deadletter get %s", "msg_1"},
		{"message preflight %s --action Replay", "msg_1"},
		{"deadletter purge %s --reason test --wait", ""},
	} {
		got := s.run(t, fmt.Sprintf(step[0], id)+" --timeout 1m")
		if !strings.Contains(got, step[1]) || strings.Contains(got, "! error:") {
			t.Fatalf("%s:\n%s", step[0], got)
		}
	}
}

func TestStreamDeletionsSayWhatTheyDo(t *testing.T) {
	s := newScene(t)
	s.prints(t, "", "stream apply orders", "orders")
	s.prints(t, "{name: d, http: {url: 'http://SINK/hang'}}", "destination apply -f -", "applied")
	s.prints(t, "", "lane pause d --reason test --wait", "paused")
	s.prints(t, "", "subscription apply push --stream orders --destination d", "push")
	s.prints(t, "x", "stream publish orders", "0-1")
	testwait.Until(t, "the entry is relayed", func() bool { return strings.Contains(s.run(t, "message list"), "msg_") })
	s.prints(t, "", "stream erase orders 0-1 --dry-run --reason test", "1: erasing its entry cancels it")
	s.prints(t, "", "stream delete orders --force --reason test", "warning: destination d stays", "COMPLETED")
}
