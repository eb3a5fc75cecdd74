package main

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/test/support/testwait"
)

func TestPrintedDefinitionsApplyAgain(t *testing.T) {
	addr := startNode(t).GRPCAddr()
	mustRun(t, addr, idleHook, "destination apply -f -")
	mustRun(t, addr, "", "namespace create acme --stream events --reason test")
	printed := mustRun(t, addr, "", "stream get events --namespace acme -o json")
	mustRun(t, addr, printed, "stream apply -f - --namespace acme")
	if out := mustRun(t, addr, "", "stream get events --namespace acme"); !strings.Contains(out, "720h (built-in)") {
		t.Errorf("applying the printed JSON has made the built-in age a written one:\n%s", out)
	}
	for _, c := range []struct{ noun, name, flags string }{
		{"stream", "orders", "--partitions 2 --retention-maxlen 0"},
		{"subscription", "a", "--stream orders --max-retries 0 --enable-dlq=false --retry-delay-seconds 0.25 --attribute x=1"},
		{"subscription", "b", "--stream orders --profile projection --event-types order.*,paid"},
		{"subscription", "c", "--stream orders --destination hook"},
	} {
		mustRun(t, addr, "", c.noun+" apply "+c.name+" "+c.flags)
		get := c.noun + " get " + c.name
		values := func() (lines []string) {
			for line := range strings.Lines(mustRun(t, addr, "", get)) {
				value, _, _ := strings.Cut(line, "#")
				lines = append(lines, strings.TrimSpace(value))
			}
			return lines
		}
		want := values()
		for _, output := range []string{cli.OutputTable, cli.OutputJSON} {
			mustRun(t, addr, mustRun(t, addr, "", get+" -o "+output), c.noun+" apply -f -")
			if got := values(); !slices.Equal(got, want) {
				t.Errorf("%s as %s: got %q, want %q", get, output, got, want)
			}
		}
	}
}

func TestStreamTextCannotControlTheTerminal(t *testing.T) {
	const hostile = "x\x1b[2J\u202e\u009b"
	addr := startNode(t).GRPCAddr()
	mustRun(t, addr, "", "stream apply orders")
	mustRun(t, addr, "", "subscription apply workers --stream orders")
	mustRun(t, addr, hostile+"\xff\n", "stream publish orders")
	all := mustRun(t, addr, "", "subscription consume workers --count 1 --permanent --consumer x\u202e --nack "+hostile)
	if want := `0-1 - "x\x1b[2J\u202e\u009b\xff\n"` + "\n"; all != want {
		t.Errorf("consume printed %q, want %q", all, want)
	}
	list := mustRun(t, addr, "", "dlq list")
	id := strings.Fields(strings.Split(list, "\n")[1])[0]
	for _, line := range []string{"stream read orders", "stream entry orders 0-1", "message get " + id, "dlq get " + id} {
		all += mustRun(t, addr, "", line)
	}
	var refusal strings.Builder
	cli.Failure{Message: hostile, Details: map[string]string{"owner": hostile}}.Print(&refusal)
	for line := range strings.SplitSeq(all+list+refusal.String(), "\n") {
		if cli.Printable(line) != line {
			t.Errorf("printed %q", line)
		}
	}
}

// afterWrite is an output that calls a function after each write.
type afterWrite func(text string)

func (f afterWrite) Write(p []byte) (int, error) {
	f(string(p))
	return len(p), nil
}

func TestPushSubscriptionWithoutStart(t *testing.T) {
	addr := startNode(t).GRPCAddr()
	const file = `
{kind: stream, name: orders}
---
{kind: destination, name: hook, http: {url: "http://127.0.0.1:1/"}}
---
{kind: subscription, name: feed, stream: orders, destination: hook}`
	mustRun(t, addr, file, "apply -f - --dry-run")

	// A publisher that was waiting for the stream uses it before the file's subscription exists.
	publish := afterWrite(func(text string) {
		if strings.HasPrefix(text, "stream orders") {
			mustRun(t, addr, "early", "stream publish orders")
		}
	})
	var errOut strings.Builder
	app := &cli.App{In: strings.NewReader(file), Out: publish, Err: &errOut, Now: time.Now}
	if code := run(app, []string{"apply", "-f", "-", "--addr", addr}); code != cli.ExitDone {
		t.Fatalf("exit %d\n%s", code, &errOut)
	}
	testwait.Until(t, "the early entry is relayed", func() bool {
		return messageIDIn(mustRun(t, addr, "", "message list --destination hook")) != ""
	})
	mustRun(t, addr, file, "apply -f - --dry-run --exit-code")

	renamed := strings.Replace(file, "feed", "renamed", 1)
	for _, line := range []string{"apply -f - --dry-run", "apply -f -"} {
		_, refusal, code := command(addr, renamed, strings.Fields(line)...)
		if code == cli.ExitDone || !strings.Contains(refusal, "start is required") {
			t.Errorf("%s: exit %d, want a refusal that names start\n%s", line, code, refusal)
		}
	}
}

func TestGroupShowsItsDeadLetters(t *testing.T) {
	addr := startNode(t).GRPCAddr()
	says := outputChecker(t, addr)
	mustRun(t, addr, "", "stream apply orders")
	mustRun(t, addr, "", "subscription apply workers --stream orders")
	mustRun(t, addr, "x", "stream publish orders")
	mustRun(t, addr, "", "subscription consume workers --count 1 --permanent --nack broken")
	const replay = "`sealane deadletter replay --subscription workers --reason TEXT"
	shown := map[string][]string{
		"subscription get workers": {"# status dead_letters", "# it has dead letters (1): " + replay},
		"subscription list":        {"dead_letters", "workers: it has dead letters (1): " + replay},
		"subscription status":      {"dead_letters", "0 ok, 0 lagging, 1 with dead letters", replay},
		"overview":                 {"dead letters: 1 in orders:workers", "`sealane deadletter replay --destination NAME"},
	}
	check := func(want bool) {
		t.Helper()
		for line, texts := range shown {
			for _, text := range texts {
				says(line, text, want)
			}
		}
	}
	check(true)
	mustRun(t, addr, mustRun(t, addr, "", "subscription get workers"), "subscription apply -f -")
	mustRun(t, addr, "", "deadletter replay --destination orders:workers --reason fixed --wait")
	check(false)
}
