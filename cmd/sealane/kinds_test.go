package main

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/test/support/newernode"
	"github.com/sealane/sealane/test/support/testwait"
)

// commandKinds has the flags that all commands of a kind take. A command is of a kind if its path, or the name of a
// call that it makes, matches the pattern, so a new command is checked without being listed.
var commandKinds = []struct{ name, pattern, flags string }{
	{"change", `^(Apply|Cancel|Create|Delete|Reschedule|Reveal|Revoke|Rotate|Update|Withdraw)`, "reason"},
	{"operation", `^CreateOperation$`, "reason operation-id wait no-wait"},
	{"change of state", ` (lane|destination) (pause|resume|close|reset|off|on)$`, "reason dry-run"},
	{"deletion", ` (delete|erase|purge|abandon-export)$`, "reason dry-run"},
	{"apply", ` apply$`, "reason file"},
	{"list", ` list$`, "limit page-token"},
	{"watch", ` watch$`, "for"},
}

func TestCommandsOfOneKindTakeTheSameFlags(t *testing.T) {
	n := newernode.Start(t)
	n.Only("")
	root := rootCommand(&cli.App{})
	members := map[string]int{}
	for _, args := range clientCommands(root) {
		c, _, err := root.Find(args)
		must(t, err)
		askNewer(n, strings.NewReader("name: x"), args...)
		traits := []string{c.CommandPath()}
		for _, call := range n.TakeCalls() {
			traits = append(traits, string(call.Method.Name()))
		}
		for _, kind := range commandKinds {
			if !slices.ContainsFunc(traits, regexp.MustCompile(kind.pattern).MatchString) {
				continue
			}
			members[kind.name]++
			for flag := range strings.FieldsSeq(kind.flags) {
				if c.Flag(flag) == nil {
					t.Errorf("%s lacks --%s, which every %s takes", c.CommandPath(), flag, kind.name)
				}
			}
		}
	}
	if len(members) != len(commandKinds) {
		t.Errorf("a kind has no command: %v", members)
	}
}

// idleHook is a destination for tests that deliver nothing.
const idleHook = "{name: hook, http: {url: 'http://" + deadAddr + "/'}}"

func TestReasonsReachTheAuditLog(t *testing.T) {
	path := filepath.Join(t.TempDir(), "audit.log")
	keys := filepath.Join(t.TempDir(), "cluster.keys")
	if _, errOut, code := command("", "", "secret", "new-key", keys); code != cli.ExitDone {
		t.Fatal(errOut)
	}
	addr := startNode(t, func(cfg *server.Config) {
		cfg.AuditLog = path
		cfg.ClusterKey = keys
	}).GRPCAddr()
	change := func(line, stdin string) {
		t.Helper()
		reason := "größer, 100%41: " + line
		_, errOut, code := command(addr, stdin, append(strings.Fields(line), "--reason", reason)...)
		if code != cli.ExitDone || strings.Contains(errOut, "not recorded") {
			t.Fatalf("%s: exit %d\n%s", line, code, errOut)
		}
		testwait.Until(t, "the reason of "+line, func() bool {
			log, _ := os.ReadFile(path)
			return strings.Contains(string(log), `"reason":"`+reason+`"`)
		})
	}
	change("platform apply -f -", "reveal_secrets: true")
	change("stream apply events", "")
	change("subscription apply workers --stream events", "")
	change("destination apply -f -", "{name: hook, profile: customer, http: {url: 'http://"+deadAddr+"/'}}")
	change("destination update hook description=x", "")
	change("destination off hook", "")
	change("destination on hook", "")
	change("secret reveal hook", "")
	change("portal link", "")
	id := messageIDIn(mustRun(t, addr, "", "message submit hook --payload x --deliver-at 1h"))
	change("message reschedule "+id+" --deliver-at 2h", "")
	change("message cancel "+id, "")
	change("destination delete hook", "")
	change("platform delete --yes", "")
	change("stream apply events --addr "+addr+","+deadAddr, "") // with a second node, the client pings first
}

func TestDroppedReasonIsReported(t *testing.T) {
	says := outputChecker(t, startNode(t).GRPCAddr())
	says("stream apply events --reason r", "the reason was not recorded", true)
	says("stream apply events", "not recorded", false)
	_, errOut, code := command("", "", "destination", "off", "hook", "--reason", strings.Repeat("x", 257))
	if code != cli.ExitUsage || !strings.Contains(errOut, "257 bytes") {
		t.Errorf("a long reason: exit %d, %s", code, errOut)
	}
}

func TestDryRunsChangeNothing(t *testing.T) {
	addr := startNode(t).GRPCAddr()
	mustRun(t, addr, "reveal_secrets: true", "platform apply -f -")
	mustRun(t, addr, idleHook, "destination apply -f -")
	mustRun(t, addr, "", "stream apply events")
	mustRun(t, addr, "", "subscription apply workers --stream events")
	mustRun(t, addr, "", "message submit hook --payload x --deliver-at 1h")
	for line, get := range map[string]string{
		"destination off hook":            "destination get hook",
		"destination delete hook":         "destination get hook",
		"destination delete hook --force": "destination get hook",
		"platform delete":                 "platform get",
		"stream delete events --force":    "stream list",
		"subscription delete workers":     "subscription list",
	} {
		before := mustRun(t, addr, "", get)
		preview := mustRun(t, addr, "", line+" --dry-run --reason r")
		after := mustRun(t, addr, "", get)
		if after != before || !strings.Contains(strings.ToLower(preview), "nothing was changed") {
			t.Errorf("%s printed\n%s\nbefore:\n%s\nafter:\n%s", line, preview, before, after)
		}
	}
}

func TestDryRunsSayWhatWouldHappen(t *testing.T) {
	addr := startNode(t).GRPCAddr()
	says := func(line, want string) {
		t.Helper()
		out, errOut, code := command(addr, "", strings.Fields(line+" --dry-run")...)
		if code != 0 || !strings.Contains(out+errOut, want) {
			t.Errorf("%s: exit %d, want %q in:\n%s%s", line, code, want, out, errOut)
		}
	}
	mustRun(t, addr, idleHook, "destination apply -f -")
	says("lane close hook", "Would close")
	says("deadletter purge --all", "COMPLETED")

	mustRun(t, addr, "", "message submit hook --payload x --deliver-at 1h")
	says("destination delete hook", "refused without --force: 1 waiting, 0 of them in a stream")
	says("destination delete hook --force", "would not be sent: 1 waiting")

	mustRun(t, addr, "", "stream apply events")
	mustRun(t, addr, strings.Replace(idleHook, "hook", "billing", 1), "destination apply -f -")
	mustRun(t, addr, "", "destination update billing dead_letter.export.destination=hook")
	mustRun(t, addr, "", "subscription apply billing --stream events --type push --destination billing")
	says("destination delete hook --force", "billing exports its dead letters to hook")

	mustRun(t, addr, "", "lane close billing --reason r --yes")
	says("lane resume billing", "Would be refused")
	mustRun(t, addr, "", "stream publish events --payload x")
	says("destination delete billing", "1 waiting, 1 of them in a stream")
}

func TestCommandOfAGroupIsSuggested(t *testing.T) {
	if _, errOut, _ := command("", "", "replay"); !strings.Contains(errOut, "deadletter replay") {
		t.Error(errOut)
	}
}

func TestWaitForAnOperationCanBeLimited(t *testing.T) {
	addr := startFake(t, &fakeNode{
		known:   map[string][]*sealanev1.Operation{},
		story:   []*sealanev1.Operation{{State: sealanev1.OperationState_APPLYING}},
		watched: make(chan struct{}),
	})
	out := mustRun(t, addr, "", "lane pause hook --reason r --operation-id op --no-wait")
	if !strings.Contains(out, "sealane operation watch op") {
		t.Errorf("--no-wait printed %q", out)
	}
	_, errOut, code := command(addr, "", "operation", "watch", "op", "--for", "50ms")
	if code != cli.ExitRefused || !strings.Contains(errOut, "--for allows") {
		t.Errorf("exit %d, %s", code, errOut)
	}
}
