package main

import (
	"regexp"
	"strings"
	"testing"

	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/test/support/testnode"
)

func TestScriptDeletesForGoodOnlyWithYes(t *testing.T) {
	addr := startNode(t).GRPCAddr()
	says := outputChecker(t, addr)
	mustRun(t, addr, "", "namespace create acme --stream events --reason test")
	mustRun(t, addr, "{name: workers, stream: events}", "subscription apply -f - --namespace acme")
	says("namespace delete acme --reason test", "is suspended", true)
	says("namespace create acme --reason test", "--now", true)
	mustRun(t, addr, "", "namespace restore acme --reason test")

	mustRun(t, addr, "{deletion_grace: 0s}", "platform apply -f - --yes")
	says("platform get", "deletion_grace: 0s", true)
	if _, errOut, code := command(addr, "", strings.Fields("namespace delete acme --reason test")...); code != cli.ExitUsage {
		t.Fatalf("without a grace and without --yes: exit %d\n%s", code, errOut)
	}
	says("namespace delete acme --reason test --yes --operation-id bye", "acme is deleted", true)
	says("namespace delete acme --reason test --operation-id bye", "acme is deleted", true)
}

func TestEndpointThatIsMadeAgainKeepsItsSecret(t *testing.T) {
	key := testnode.OnSockets(t).WithClusterKey()
	start := func(changes ...func(*server.Config)) string {
		addr := startNode(t, changes...).GRPCAddr()
		mustRun(t, addr, `{reveal_secrets: true, endpoint_defaults: {http: {signing: {hmac: {header: X-Sig}}}}}`, "platform apply -f -")
		mustRun(t, addr, "{name: events}", "stream apply -f -")
		return addr
	}
	secrets := func(addr, name string) string {
		found := regexp.MustCompile(`whsec_\S+`).FindAllString(mustRun(t, addr, "", "secret reveal "+name), -1)
		if len(found) == 0 {
			t.Fatalf("%s has no secret", name)
		}
		return strings.Join(found, " ")
	}
	// apply applies a file, and checks whether the endpoint then has certain secrets.
	apply := func(what, addr, file, name, had string, keeps bool) {
		t.Helper()
		out, errOut, code := command(addr, file, "destination", "apply", "-f", "-")
		if kept := secrets(addr, name) == had; code != 0 || kept != keeps || strings.Contains(out+errOut, "whsec_") == keeps {
			t.Errorf("%s: exit %d, the secrets are kept: %t\n%s%s", what, code, kept, out, errOut)
		}
	}
	addr := start(key)
	const plain = `{name: hook, http: {url: "http://127.0.0.1:1/"}, subscribe: {stream: events}}`
	mustRun(t, addr, plain, "destination apply -f -")
	first := secrets(addr, "hook")
	mustRun(t, addr, "", "destination delete hook")
	file := mustRun(t, addr, "", "destination get hook --version 1")
	apply("after a deletion", addr, file, "hook", first, true)
	outputChecker(t, addr)("destination get hook", "saved_secrets", true)
	apply("in a cluster with the key", start(key), file, "hook", first, true)
	apply("with another key", start(testnode.OnSockets(t).WithClusterKey()), file, "hook", first, false)
	apply("under another name", addr, strings.Replace(file, "name: hook", "name: copy", 1), "copy", first, false)

	mustRun(t, addr, "", "secret rotate hook --reason leaked")
	rotated := secrets(addr, "hook")
	apply("after a rotation", addr, file, "hook", rotated, true)
	newest := mustRun(t, addr, "", "destination get hook")
	mustRun(t, addr, "", "destination delete hook")
	apply("the rotated one", addr, newest, "hook", rotated, true)
	mustRun(t, addr, "", "destination delete hook")
	apply("a replaced secret", addr, file, "hook", first, false)

	last := secrets(addr, "hook")
	mustRun(t, addr, "", "destination delete hook")
	apply("a new owner", addr, plain, "hook", last, false)
}
