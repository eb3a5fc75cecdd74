package main

import (
	"strings"
	"testing"

	"github.com/sealane/sealane/cmd/sealane/internal/cli"
)

func TestNamespaceInAFileIsChecked(t *testing.T) {
	addr := startNode(t).GRPCAddr()
	says := outputChecker(t, addr)
	mustRun(t, addr, "", "namespace create acme --reason test")
	const files = "{kind: stream, name: first}\n---\n{kind: stream, name: orders, namespace: acme}"
	const mismatch = `stream orders: namespace is "acme" in the file, but the command acts in "default"`
	apply := func(line string, wantCode int, wantMismatch bool) {
		t.Helper()
		_, errOut, code := command(t, addr, files, strings.Fields(line)...)
		if code != wantCode || strings.Contains(errOut, mismatch) != wantMismatch {
			t.Errorf("%s: exit %d, want %d and a mismatch: %t\n%s", line, code, wantCode, wantMismatch, errOut)
		}
	}

	apply("apply -f - --dry-run", cli.ExitUsage, true)
	apply("apply -f -", cli.ExitUsage, true)
	says("stream list", "first", false)

	apply("apply -f - --namespace acme", cli.ExitDone, false)
	says("stream list --namespace acme", "orders", true)
	says("stream list", "orders", false)

	// A script that copies a definition to another namespace keeps working.
	apply("stream apply -f -", cli.ExitDone, true)
	says("stream list", "orders", true)
}
