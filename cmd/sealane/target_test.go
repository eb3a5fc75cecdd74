package main

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"golang.org/x/text/encoding/unicode"

	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/test/support/newernode"
	"github.com/sealane/sealane/test/support/testfile"
)

// refusalOf gives words to a command whose own code is replaced. It returns the usage error, or "" if the command ran.
func refusalOf(t *testing.T, c *cobra.Command, env []string, words ...string) string {
	t.Helper()
	var printed strings.Builder
	a := &cli.App{Out: &printed, Err: &printed, Now: time.Now, Env: env}
	root, path := rootCommand(a), strings.Fields(c.CommandPath())[1:]
	own, _, err := root.Find(path)
	must(t, err)
	ran := false
	own.Args = cobra.ArbitraryArgs
	own.PreRunE = nil
	own.RunE = func(*cobra.Command, []string) error {
		ran = true
		return nil
	}
	code := a.Execute(root, append(path, words...))
	if ran {
		return ""
	}
	if code != cli.ExitUsage {
		t.Fatalf("%s %q: exit %d: %s", c.CommandPath(), words, code, &printed)
	}
	return printed.String()
}

// eachFlag visits every flag of every command that does something.
func eachFlag(visit func(c *cobra.Command, f *pflag.Flag)) {
	for _, c := range allCommands(rootCommand(&cli.App{})) {
		if c.Runnable() && !c.HasSubCommands() {
			c.LocalFlags().VisitAll(func(f *pflag.Flag) { visit(c, f) })
			c.InheritedFlags().VisitAll(func(f *pflag.Flag) { visit(c, f) })
		}
	}
}

func TestNoFlagTakesASecondValue(t *testing.T) {
	skipIfShort(t)
	samples := map[string][2]string{"bool": {"true", "false"}, "duration": {"1h", "2h"}, "time": {"-1h", "-2h"}}
	eachFlag(func(c *cobra.Command, f *pflag.Flag) {
		values, ok := samples[f.Value.Type()]
		if f.Name == "output" {
			values = [2]string{"json", "table"}
		} else if !ok {
			values = [2]string{"1", "2"}
		}
		got := refusalOf(t, c, nil, "--"+f.Name+"="+values[0], "--"+f.Name+"="+values[1])
		if cli.IsList(f) && got != "" || !cli.IsList(f) && !strings.Contains(got, f.Name+" is given twice") {
			t.Errorf("%s with --%s twice: %q", c.CommandPath(), f.Name, got)
		}
	})
}

func TestNoSelectorMayBeEmpty(t *testing.T) {
	skipIfShort(t)
	selectsNothing := func(c *cobra.Command, flag string) bool {
		switch c.Name() {
		case "serve", "dev":
			return !slices.Contains([]string{"config", "data-dir", "file", "tls", "host"}, flag)
		case "submit", "publish":
			const parts = "content-type event-type ordering-key origin-stream payload traceparent tracestate"
			return slices.Contains(strings.Fields(parts), flag)
		}
		const texts = "description evidence page-token reason renew-url return-url theme"
		return slices.Contains(strings.Fields(texts), flag) && c.CommandPath()+flag != "sealane deadletter listreason"
	}
	eachFlag(func(c *cobra.Command, f *pflag.Flag) {
		got := refusalOf(t, c, nil, "--"+f.Name+"=")
		text := strings.HasPrefix(f.Value.Type(), "string") && f.Name != "output"
		if text && selectsNothing(c, f.Name) != (got == "") || !text && got == "" {
			t.Errorf("%s with an empty --%s: %q", c.CommandPath(), f.Name, got)
		}
		if f.Name == "output" && !strings.Contains(refusalOf(t, c, nil, "x", " "), "argument 2 is empty") {
			t.Errorf("%s takes an empty argument", c.CommandPath())
		}
		if f.Name == "namespace" && refusalOf(t, c, []string{"SEALANE_NAMESPACE="}) == "" {
			t.Errorf("%s takes an empty SEALANE_NAMESPACE", c.CommandPath())
		}
		if f.Name == "all-namespaces" && refusalOf(t, c, nil, "--all-namespaces", "--namespace=acme") == "" {
			t.Errorf("%s takes one namespace and all", c.CommandPath())
		}
	})
}

func TestWrongSelectionSendsNothing(t *testing.T) {
	n := newernode.Start(t)
	n.Only("")
	for line, want := range map[string]string{
		"stream erase --attribute user=43 --attribute project=b --yes":  "attribute is given twice",
		"deadletter purge --destination= --since 2h --yes":              "destination is empty",
		"uncertain resolve --destination= --min-age 1h --verdict retry": "destination is empty",
		"deadletter purge --ids-from - --since 2h --yes":                "standard input: is empty",
		"deadletter purge --all --operation-id --dry-run --yes":         "would take --dry-run",
		"lane pause billing --operation-id --namespace=acme":            "would take --namespace=acme",
		"deadletter purge --all --operation-id -y":                      "would take -y",
		"deadletter purge --ids-from - --all --yes":                     "standard input: is empty",
	} {
		out, code := askNewer(n, strings.NewReader("\n"), strings.Fields(line+" --reason r")...)
		if calls := n.TakeCalls(); code != cli.ExitUsage || len(calls) > 0 || !strings.Contains(out, want) {
			t.Errorf("%s: exit %d after %d calls: %s", line, code, len(calls), out)
		}
	}
}

func TestEmptyKeyFileIsNoCredential(t *testing.T) {
	path := filepath.Join(t.TempDir(), "key")
	testfile.Write(t, path, "\n")
	if _, errOut, code := command(deadAddr, "", "stream", "list", "--api-key", path); code != cli.ExitUsage {
		t.Errorf("exit %d: %s", code, errOut)
	}
}

func TestEveryListOfIDsComesFromAFileToo(t *testing.T) {
	for _, c := range allCommands(rootCommand(&cli.App{})) {
		if strings.Contains(c.Use, "ID...") && c.Flag(cli.IDsFrom) == nil {
			t.Errorf("%s lacks --%s", c.CommandPath(), cli.IDsFrom)
		}
	}
	eachFlag(func(c *cobra.Command, f *pflag.Flag) {
		if cli.IsList(f) && regexp.MustCompile(`\bIDs?\b`).MatchString(f.Usage) && c.Flag(f.Name+"-from") == nil {
			t.Errorf("%s lacks --%s-from", c.CommandPath(), f.Name)
		}
	})
}

func isOperation(call newernode.Call) bool { return call.Method.Name() == "CreateOperation" }

func TestFileOfIDsAsPeopleSaveIt(t *testing.T) {
	n := newernode.Start(t)
	n.Only("")
	wide, err := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String("msg_a\r\nmsg_b\r\n")
	must(t, err)
	path := filepath.Join(t.TempDir(), "ids.txt")
	for text, refusal := range map[string]string{
		"msg_a\nmsg_b":                          "",
		"\ufeffmsg_a\r\nmsg_b\r\n\r\n":          "",
		"msg_a\rmsg_b\r":                        "",
		wide:                                    "",
		" msg_a\t\nmsg_b\u00a0\nmsg_a\n":        "",
		"Message ID;\n\"msg_a\";\n;\n'msg_b'\n": "",
		"# found at the receiver\nmsg_a\nmsg_b": "",
		"msg_a\nmsg_b,failed\n":                 "line 2 is not a message ID",
		"msg_a msg_b\n":                         "line 1 is not a message ID",
		"msg_a\nid\n":                           "line 2 is not a message ID",
		"id\n":                                  "is empty",
	} {
		testfile.Write(t, path, text)
		file, err := os.Open(path)
		must(t, err)
		for _, source := range []string{path, "-"} {
			out, code := askNewer(n, file, "deadletter", "purge", "msg_0", "--ids-from", source, "--reason", "r")
			calls := n.TakeCalls()
			if refusal != "" {
				if code != cli.ExitUsage || len(calls) > 0 || !strings.Contains(out, refusal) {
					t.Errorf("%q: exit %d after %d calls: %s", text, code, len(calls), out)
				}
				continue
			}
			if !slices.ContainsFunc(calls, isOperation) {
				t.Fatalf("%q: exit %d: %s", text, code, out)
			}
			if got := messageID.FindAllString(calls[slices.IndexFunc(calls, isOperation)].Request, -1); !slices.Equal(got, []string{"msg_0", "msg_a", "msg_b"}) {
				t.Errorf("%q selects %q", text, got)
			}
		}
		must(t, file.Close())
	}
}

func TestFinalLossNeedsYesInAScript(t *testing.T) {
	addr := startNode(t).GRPCAddr()
	mustRun(t, addr, "reveal_secrets: true", "platform apply -f -")
	mustRun(t, addr, "", "namespace create acme --reason r")
	mustRun(t, addr, "", "stream apply events")
	mustRun(t, addr, "", "subscription apply workers --stream events")
	mustRun(t, addr, "", "stream publish events --payload x")
	const hook = "name: hook, http: {url: 'http://" + deadAddr + "/'}"
	mustRun(t, addr, "{"+hook+"}", "destination apply -f -")
	mustRun(t, addr, "", "message cancel "+messageIDIn(mustRun(t, addr, "", "message submit hook --payload x --deliver-at 1h")))
	// Each command's arguments, and its standard input after a "<".
	losses := map[string]string{
		"apply":                     "-f - <[{kind: stream, name: events, retention_max_age: 1h}, {kind: subscription, name: x, stream: none}]",
		"deadletter abandon-export": "--all",
		"deadletter purge":          "--all",
		"destination apply":         "-f - <{" + hook + ", retention: 1h}",
		"destination update":        "hook retention=1h",
		"lane close":                "hook",
		"message cancel":            "--destination hook",
		"namespace delete":          "acme --now",
		"platform apply":            "-f - <deletion_grace: 1h",
		"platform delete":           "",
		"stream apply":              "events --retention-max-age 1h",
		"stream erase":              "--attribute user=42",
		"stream update":             "events retention_max_age=1h",
		"subscription apply":        "workers --stream events --retention-maxlen 5",
	}
	state := func() string {
		var all strings.Builder
		for _, get := range []string{"operation list", "platform get", "stream get events", "subscription list", "destination get hook"} {
			all.WriteString(mustRun(t, addr, "", get))
		}
		return all.String()
	}
	before := state()
	eachFlag(func(c *cobra.Command, f *pflag.Flag) {
		name := strings.TrimPrefix(c.CommandPath(), "sealane ")
		if f.Name != "yes" || name == "outbox move" { // which needs a database; test/outbox tries it
			return
		}
		args, stdin, _ := strings.Cut(losses[name], "<")
		_, errOut, code := command(addr, stdin, strings.Fields(name+" --reason r --timeout 1m "+args)...)
		if code != cli.ExitUsage || !strings.Contains(errOut, "yes is missing") {
			t.Errorf("%s %s: exit %d: %s", name, args, code, errOut)
		}
	})
	if after := state(); after != before {
		t.Errorf("before:\n%s\nafter:\n%s", before, after)
	}
	outputChecker(t, addr)("stream update events retention_max_age=1h --yes", "version 2 applied", true)
}

func TestEmptyValueInADefinitionLiftsNoFilter(t *testing.T) {
	addr := startNode(t).GRPCAddr()
	mustRun(t, addr, "", "stream apply events")
	const hook = "name: hook\nhttp:\n  url: http://" + deadAddr + "/\n"
	mustRun(t, addr, hook+"  headers:\nretry:\ndescription:\nlabels:\npayload_retention: null", "destination apply -f -")
	for _, field := range []string{
		"subscribe:\n  stream: events\n  event_types:", "subscribe:\n  stream: events\n  attributes:", "payload_retention:",
		"  signing:\n    standard_webhooks:\n      secret:",
	} {
		if _, errOut, code := command(addr, hook+field, "destination", "apply", "-f", "-"); code != cli.ExitUsage || !strings.Contains(errOut, "is empty") {
			t.Errorf("%q: exit %d: %s", field, code, errOut)
		}
	}
	for _, field := range []string{"subscribe.event_types=", "subscribe.attributes="} {
		if _, errOut, code := command(addr, "", "destination", "update", "hook", field); code != cli.ExitUsage || !strings.Contains(errOut, "is empty") {
			t.Errorf("%q: exit %d: %s", field, code, errOut)
		}
	}
}
