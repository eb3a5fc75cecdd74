package main

import (
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/test/support/testreceiver"
	"github.com/sealane/sealane/test/support/testwait"
)

// outputChecker returns a function that runs a valid command line, and checks whether it prints a text.
func outputChecker(t *testing.T, addr string) func(line, text string, want bool) {
	return func(line, text string, want bool) {
		t.Helper()
		out, errOut, code := command(addr, "", strings.Fields(line)...)
		if code == cli.ExitUsage || strings.Contains(out+errOut, text) != want {
			t.Errorf("%s: exit %d; want %q: %t\n%s%s", line, code, text, want, out, errOut)
		}
	}
}

var messageID = regexp.MustCompile(`msg_\w+`)

func messageIDIn(text string) string { return messageID.FindString(text) }

func TestHintsFollowTheDestination(t *testing.T) {
	receiver := testreceiver.Start(t, testreceiver.Always(http.StatusNotFound))
	addr := startNode(t).GRPCAddr()
	says := outputChecker(t, addr)
	definition := fmt.Sprintf(`{name: hook, http: {url: %q, status_rules: {"404": dead_letter}}}`, receiver.URL)
	mustRun(t, addr, definition, "destination apply -f -")
	id := messageIDIn(mustRun(t, addr, "", "message submit hook --payload x"))
	get := "message get " + id
	replay := "deadletter replay --dry-run --reason r " + id
	const resume = "lane resume hook --reason r"
	testwait.Until(t, "a dead letter", func() bool { return strings.Contains(mustRun(t, addr, "", get), "DEAD_LETTERED") })
	says(resume, "switched off", false)
	says(get, "was deleted", false)

	mustRun(t, addr, "", "destination off hook")
	says(resume, "sealane destination on hook", true) // refused, because the lane is not paused
	mustRun(t, addr, "", "lane pause hook --reason r")
	says(resume, "sealane destination on hook", true)
	mustRun(t, addr, "", "destination on hook")
	says(replay, "keeps version 1", false)
	mustRun(t, addr, "", "destination update hook http.url="+receiver.URL+"/new")
	says(replay, "keeps version 1", false)
	mustRun(t, addr, "", "destination update hook follow_newest=false")
	says(replay, "keeps version 1", true)

	mustRun(t, addr, "", "destination delete hook")
	says(get, "was deleted", true)
}

func TestNoReplayIsSuggestedForADeletedGroup(t *testing.T) {
	addr := startNode(t).GRPCAddr()
	says := outputChecker(t, addr)
	mustRun(t, addr, "", "stream apply events")
	mustRun(t, addr, "", "subscription apply workers --stream events")
	mustRun(t, addr, "", "stream publish events --payload x")
	mustRun(t, addr, "", "subscription consume workers --count 1 --nack bad --permanent")
	get := "message get " + messageIDIn(mustRun(t, addr, "", "deadletter list"))
	says(get, "sealane deadletter replay", true)

	for _, change := range []string{
		"subscription delete workers --reason r",
		"subscription apply workers --stream events --start end",
		"stream delete events --force --reason r",
	} {
		mustRun(t, addr, "", change)
		says(get, "sealane deadletter replay", false)
		says(get, "group was deleted", true)
	}
	const replay = "deadletter replay --subscription gone --reason r"
	says(replay, "subscription apply", false)
	says(replay, "cannot be replayed", true)
}

func TestEmptyLookupsNameTheNamespaceFlag(t *testing.T) {
	addr := startNode(t).GRPCAddr()
	says := outputChecker(t, addr)
	const hint = "with --namespace"
	says("trace order-1", hint, true)
	says("destination get hook", hint, false) // there is no other namespace yet
	says("destination list", hint, false)

	mustRun(t, addr, "", "namespace create acme --reason r")
	mustRun(t, addr, idleHook, "destination apply -f - --namespace acme")
	id := messageIDIn(mustRun(t, addr, "", "message submit hook --payload x --deliver-at 1h --namespace acme"))
	for _, line := range []string{
		"destination get hook", "destination status hook", "lane get hook", "stream get x", "stream read x",
		"subscription get x", "operation get x", "message get " + id, "message watch " + id, "deadletter get " + id,
		"destination list", "lane list", "message list", "deadletter list", "deadletter count", "uncertain list",
		"stream list", "subscription list", "subscription status", "operation list", "api-key list",
	} {
		says(line, hint, true)
		says(line+" --namespace default", hint, false)
	}
	mustRun(t, addr, "", "stream apply events")
	says("stream list", hint, false)
	says("stream read events", hint, false)
	says("overview --all-namespaces", hint, false)
}

func TestHintsAddOnlyFlagsThatExist(t *testing.T) {
	a := &cli.App{}
	list, _, err := rootCommand(a).Find([]string{"destination", "list"})
	must(t, err)
	const given = "--addr x:1 --context x --namespace x --plaintext --tls-ca x --tls-cert x --tls-key x --api-key x"
	must(t, list.ParseFlags(strings.Fields(given)))
	if hint := a.Advice("`sealane lane list`"); !strings.Contains(hint, "--context x") {
		t.Fatalf("the hint %s lacks the flags of the command", hint)
	}
	for text, want := range map[string]bool{
		"`sealane secret rotate hook --reason TEXT`": true,
		"`sealane recover hook --all --reason TEXT`": true,
		"`sealane api-key list`":                     true,
		"`sealane api-key list --all-namespaces`":    false,
		"`sealane lane list --namespace other`":      false,
		"`sealane platform apply-defaults --all`":    false,
		"`sealane outbox init`":                      false,
		"`sealane cluster status`":                   false,
	} {
		hint := a.Advice(text)
		if got := strings.Contains(hint, "--namespace x"); got != want {
			t.Errorf("%s becomes %s", text, hint)
		}
		if again := a.Advice(hint); again != hint {
			t.Errorf("%s becomes %s the second time", hint, again)
		}
	}
	var check func(c *cobra.Command)
	check = func(c *cobra.Command) {
		for _, sub := range c.Commands() {
			check(sub)
		}
		for word := range strings.FieldsSeq(a.Advice("`" + c.CommandPath() + " x `")) {
			if name, isFlag := strings.CutPrefix(strings.Trim(word, "`"), "--"); isFlag && !c.HasSubCommands() && c.Flag(name) == nil {
				t.Errorf("a hint adds %s to %s, which has no such flag", word, c.CommandPath())
			}
		}
	}
	check(rootCommand(&cli.App{}))
}
