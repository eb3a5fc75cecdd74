package main

import (
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/reflect/protoreflect"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/test/support/newernode"
	"github.com/sealane/sealane/test/support/testscale"
)

// askNewer runs a command against a node of a later release, and returns all that it printed.
func askNewer(n *newernode.Node, in io.Reader, args ...string) (out string, code int) {
	var printed strings.Builder
	a := &cli.App{In: in, Out: &printed, Err: &printed, Now: time.Now}
	code = run(a, slices.Concat(args, []string{"--addr", n.Address}))
	return printed.String(), code
}

// sampleArguments has the arguments of the commands for which those in the usage line do not do. With "-", a command
// is left out, because it runs until it is stopped or needs more than a node.
var sampleArguments = map[string]string{
	"backup create": "-", "kubernetes roll": "-", "outbox relay": "-", "subscription consume": "-",
	"outbox move":               "-",
	"kubernetes sleep":          "-",
	"cluster recover-access":    "-",
	"import svix":               "-",
	"message cancel":            "--destination x --yes --reason x",
	"cluster lock-out":          "x --new-key x --reason x --dry-run",
	"stream update":             "x max_bytes=1048576",
	"apply":                     "-f -",
	"api-key create":            "x --role reader --reason x",
	"cluster add":               "x --peer-addr x:1 --reason x",
	"cluster add-shards":        "--to 2 --reason x",
	"cluster set-replicas":      "5 --reason x",
	"cluster upgrade":           "--reason x",
	"deadletter abandon-export": "--all --yes --reason x",
	"deadletter purge":          "--all --yes --reason x",
	"deadletter replay":         "--all --reason x",
	"destination apply":         "-f -",
	"destination update":        "x description=x",
	"lane close":                "x --yes --reason x",
	"message preflight":         "x --action replay",
	"message reschedule":        "x --deliver-at 1h",
	"message submit":            "x --payload x",
	"namespace update":          "x --description x",
	"platform apply-defaults":   "--all --reason x",
	"platform apply":            "-f -",
	"platform delete":           "--yes",
	"stream apply":              "x",
	"stream erase":              "x 0-1 --yes --reason x",
	"stream publish":            "x --payload x",
	"subscription apply":        "x --stream x",
	"subscription seek":         "x --to end --reason x",
	"uncertain resolve":         "--all --verdict retry --reason x",
}

// clientCommands returns a command line for every command that calls a node.
func clientCommands(c *cobra.Command) (lines [][]string) {
	for _, sub := range c.Commands() {
		lines = append(lines, clientCommands(sub)...)
	}
	name := strings.TrimPrefix(c.CommandPath(), "sealane ")
	args, ok := sampleArguments[name]
	if c.HasSubCommands() || c.Flag("addr") == nil || c.Flag("timeout") == nil || args == "-" {
		return lines
	}
	if !ok {
		args = regexp.MustCompile(`^\S+|\[.*?\]`).ReplaceAllString(c.Use, "")
		args = strings.NewReplacer("SHARD", "0", "TIME", "1h").Replace(args)
		args = regexp.MustCompile(`[A-Z_]+`).ReplaceAllString(args, "x")
	}
	return append(lines, strings.Fields(name+" "+args))
}

// TestUnknownEnumValues runs every command in both output forms, once for each enum in the responses that it gets.
func TestUnknownEnumValues(t *testing.T) {
	testscale.Check(t)
	n := newernode.Start(t)
	// garbled matches a failed format, and the gap that an explanation leaves when it is missing.
	garbled := regexp.MustCompile(`(?m)%!|<nil>|\(\)|of \.|Next:  |9999: *$|[A-Z], *$`)
	shown := 0
	for _, args := range clientCommands(rootCommand(&cli.App{})) {
		for _, form := range []string{cli.OutputTable, cli.OutputJSON} {
			file := "name: x"
			switch args[0] {
			case "platform":
				file = "https_only: true"
			case "apply":
				file = "{kind: destination, name: x}"
			}
			ask := func() (string, int) { return askNewer(n, strings.NewReader(file), append(args, "-o", form)...) }
			n.Only("")
			usual, usualCode := ask()
			calls := n.TakeCalls()
			if len(calls) == 0 {
				t.Errorf("%s made no call; add it to sampleArguments:\n%s", args, usual)
			}
			for _, enum := range newernode.EnumsOf(calls) {
				n.Only(enum)
				out, code := ask()
				n.TakeCalls()
				shown += strings.Count(out, fmt.Sprint(newernode.Number))
				failsToo := code != usualCode && enum != "sealane.v1.OperationState.Value"
				if failsToo || garbled.MatchString(out) && !garbled.MatchString(usual) {
					t.Errorf("%s -o %s with an unknown %s: exit code %d, usually %d:\n%s", args, form, enum, code, usualCode, out)
				}
			}
		}
	}
	if shown == 0 {
		t.Error("no command printed an unknown value")
	}
}

func TestUnknownOperationStateIsNoSuccess(t *testing.T) {
	n := newernode.Start(t)
	for _, command := range []string{"lane pause x --reason x", "cluster snapshot --reason x", "namespace delete x --reason x -y"} {
		out, code := askNewer(n, nil, strings.Fields(command)...)
		if code == 0 || !strings.Contains(out, "does not know") {
			t.Errorf("%s: exit code %d:\n%s", command, code, out)
		}
	}
}

// An apply cannot tell what an unknown value means, so it must refuse the file and send nothing.
func TestUnknownEnumValueIsNotAppliedAway(t *testing.T) {
	n := newernode.Start(t)
	for _, kind := range []string{"destination", "stream", "subscription"} {
		askNewer(n, nil, kind, "get", "x")
		gets := slices.DeleteFunc(n.TakeCalls(), func(c newernode.Call) bool {
			return !strings.EqualFold(string(c.Method.Name()), "get"+kind)
		})
		status := sealanev1.File_sealane_v1_send_status_proto.Messages() // it is no part of a definition
		enums := slices.DeleteFunc(newernode.EnumsOf(gets), func(enum protoreflect.FullName) bool {
			return status.ByName(enum.Parent().Name()) != nil
		})
		if len(enums) == 0 {
			t.Errorf("%s get reads no enum", kind)
		}
		for _, enum := range enums {
			for _, form := range []string{cli.OutputTable, cli.OutputJSON} {
				n.Only(enum)
				file, _ := askNewer(n, nil, kind, "get", "x", "-o", form)
				if !strings.Contains(file, fmt.Sprint(newernode.Number)) {
					t.Errorf("%s get -o %s drops an unknown %s:\n%s", kind, form, enum, file)
				}
				n.TakeCalls()
				out, code := askNewer(n, strings.NewReader(file), kind, "apply", "-f", "-")
				if code == 0 || len(n.TakeCalls()) > 0 || !strings.Contains(out, "later release") {
					t.Errorf("%s apply with an unknown %s from -o %s: exit code %d:\n%s", kind, enum, form, code, out)
				}
			}
		}
	}
}
