package main

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/test/support/testnode"
)

func TestASavedFileGoesToItsNamespace(t *testing.T) {
	addr := startNode(t).GRPCAddr()
	says := outputChecker(t, addr)
	mustRun(t, addr, "", "namespace create acme --reason test")
	const files = `
{kind: stream, name: same, retention_maxlen: 111}
---
{kind: subscription, name: workers, stream: same, max_retries: 111}
---
{kind: destination, name: billing, description: "111", http: {url: "http://127.0.0.1:1/"}}`
	mustRun(t, addr, files, "apply -f -")
	mustRun(t, addr, files, "apply -f - --namespace acme")
	refuses := func(file, line, words string) {
		t.Helper()
		if _, errOut, code := command(addr, file, strings.Fields(line)...); code == cli.ExitDone || !strings.Contains(errOut, words) {
			t.Errorf("%s: exit %d, want a refusal with %q\n%s", line, code, words, errOut)
		}
	}
	for kind, name := range map[string]string{"stream": "same", "subscription": "workers", "destination": "billing"} {
		get := kind + " get " + name
		saved := mustRun(t, addr, "", get+" --namespace acme")
		edited := regexp.MustCompile(`\b111\b`).ReplaceAllString(saved, "222")
		for _, apply := range []string{"apply -f -", kind + " apply -f -"} {
			refuses(edited, apply+" --namespace default", `of the namespace "acme": the command acts in "default"`)
			refuses(edited, apply+" --namespace default --dry-run", `the command acts in "default"`)
		}
		refuses(strings.Replace(edited, "namespace: acme", "namespace:", 1), kind+" apply -f -", "namespace is empty")
		mustRun(t, addr, saved, kind+" apply -f - --dry-run --exit-code")
		mustRun(t, addr, edited, kind+" apply -f -")
		says(get+" --namespace acme", "# version 2", true)
		says(get, "# version 1", true)
	}

	// One command applies the namesakes of several namespaces, or nothing if it cannot enter one.
	const both = "{kind: stream, name: twin}\n---\n{kind: stream, name: twin, namespace: acme}"
	refuses(both+"\n---\n{kind: stream, name: twin, namespace: nobody}", "apply -f -", `"nobody"`)
	says("stream list", "twin", false)
	if out := mustRun(t, addr, both, "apply -f - --dry-run"); !strings.Contains(out, "2 to create") {
		t.Errorf("the dry run of two namesakes:\n%s", out)
	}
	mustRun(t, addr, both, "apply -f -")
	says("stream list", "twin", true)
	says("stream list --namespace acme", "twin", true)
}

func TestOrderOfASetIsNoChange(t *testing.T) {
	addr := startNode(t, testnode.OnSockets(t).WithClusterKey()).GRPCAddr()
	const files = `
{kind: platform, portal: {origins: ["https://ONE.example", "https://TWO.example"]}}
---
{kind: stream, name: orders}
---
{kind: subscription, name: workers, stream: orders, event_types: [ONE, TWO], attribute_values: {a: [ONE, TWO]}}
---
kind: destination
name: hook
subscribe: {stream: orders, event_types: [ONE, TWO], attributes: {a: [ONE, TWO]}}
http:
  url: http://127.0.0.1:1/
  forward_headers: [X-ONE, X-TWO]
  oauth2: {token_url: "http://127.0.0.1:1/", client_id: a, client_secret: {value: b}, scopes: [ONE, TWO]}
---
kind: destination
name: probed
http: {url: "http://127.0.0.1:1/"}
uncertainty: {probe: {url: "http://127.0.0.1:1/{webhook_id}", found: [20ONE, 20TWO], absent: [40ONE, 40TWO]}}
---
{kind: destination, name: topic, kafka: {brokers: ["127.0.0.1:ONE", "127.0.0.1:TWO"], topic: a}}
`
	with := func(one, two string) string { return strings.NewReplacer("ONE", one, "TWO", two).Replace(files) }
	mustRun(t, addr, with("4", "1"), "apply -f -")
	mustRun(t, addr, with("1", "4"), "apply -f - --dry-run --exit-code")
	if out := mustRun(t, addr, with("1", "4"), "apply -f -"); strings.Contains(out, "applied") {
		t.Errorf("another order has made a version:\n%s", out)
	}
	out, _, _ := command(addr, with("1", "3"), "apply", "-f", "-", "--dry-run")
	if !strings.Contains(out, "5 to change, 1 unchanged") {
		t.Errorf("other items are no change:\n%s", out)
	}
}

func TestSecretsThatCannotWorkGetAWarning(t *testing.T) {
	addr := startNode(t, testnode.OnSockets(t).WithClusterKey()).GRPCAddr()
	const (
		hook  = `http: {url: "https://127.0.0.1:1/", `
		redis = `redis: {url: "rediss://127.0.0.1:1", stream: a, `
	)
	urlSafe := "whsec_" + strings.Repeat("ab-_", 8)
	for target, want := range map[string]string{
		hook + `secret_headers: {X-Key: {value: "two\nlines"}}}`:                   "X-Key has a character",
		hook + `secret_headers: {X-Key: {value: "one line\n"}}}`:                   "",
		redis + `password: {value: "pa$Sword"}}`:                                   "",
		hook + `signing: {standard_webhooks: {secret: {value: ` + urlSafe + `}}}}`: "URL-safe",
		hook + `signing: {standard_webhooks: {secret: {env: hunter2}}}}`:           "could be a secret",
		redis + `tls: {ca: {value: /etc/ca.pem}}}`:                                 "redis.tls.ca holds no PEM",
	} {
		out, warnings, code := command(addr, "name: a\n"+target, "destination", "apply", "-f", "-", "--dry-run")
		if code != cli.ExitDone || !strings.Contains(warnings, want) || want == "" && warnings != "" {
			t.Errorf("%s: exit %d with %q, want the warning %q", target, code, warnings, want)
		}
		if strings.Contains(out+warnings, "hunter2") {
			t.Errorf("%s: the secret is shown:\n%s%s", target, out, warnings)
		}
	}
}

func TestAPlaceholderIsNoSecret(t *testing.T) {
	addr := startNode(t, testnode.OnSockets(t).WithClusterKey()).GRPCAddr()
	const hook = `http: {url: "https://127.0.0.1:1/", `
	for target, field := range map[string]string{
		hook + `signing: {standard_webhooks: {secret: {value: "${HOOK_SECRET}"}}}}`:     "standard_webhooks.secret",
		hook + `signing: {hmac: {header: X-Signature, secret: {value: "$(NAME)"}}}}`:    "hmac.secret",
		hook + `secret_headers: {X-Key: {value: "Bearer $NAME"}}}`:                      "X-Key",
		`redis: {url: "rediss://127.0.0.1:1", stream: a, password: {value: "{{ a }}"}}`: "redis.password",
	} {
		_, errOut, code := command(addr, "name: a\n"+target, "destination", "apply", "-f", "-")
		if code == cli.ExitDone || !strings.Contains(errOut, field) || !strings.Contains(errOut, "{env: NAME}") {
			t.Errorf("%s: exit %d with %q", target, code, errOut)
		}
	}
	mustRun(t, addr, "name: a\n"+hook+`secret_headers: {X-Key: {value: "$uperSecret"}}}`, "destination apply -f -")
}

func TestMisplacedSecretsAreNotPrinted(t *testing.T) {
	const token = "Zq7vK2mXw9pLr4TnB8cYd3HsJ6fGa5Ue"
	addr := startNode(t, testnode.OnSockets(t).WithClusterKey()).GRPCAddr()
	const dryRun, hook = "destination apply -f - --dry-run", "name: a\nhttp: {url: 'https://127.0.0.1:1/'"
	for _, c := range []struct{ line, file, want string }{
		{dryRun, hook + ", headers: {'Authorization: Bearer TOKEN': ''}}", "is not a header name"},
		{dryRun, hook + ", secret_headers: {'X-Key TOKEN': {value: a}}}", "is not a header name"},
		{dryRun, hook + "}\ndescription: billing\n  password:TOKEN", "+ description: billing password:…"},
		{dryRun, hook + "}\nprofile: whsec_TOKEN", "profile is"},
		{"destination update a http.basic_auth.password.value:TOKEN", "", "has an unknown field"},
		{"destination update a http.headers.Authorization:TOKEN", "", "want FIELD=VALUE"},
		{"message submit a --payload x --header Authorization:TOKEN", "", "want NAME=VALUE"},
		{"secret rotate a whsec_TOKEN --reason leak", "", "one argument too many"},
	} {
		fill := strings.NewReplacer("TOKEN", token).Replace
		out, errOut, _ := command(addr, fill(c.file), strings.Fields(fill(c.line))...)
		if got := out + errOut; strings.Contains(got, token[:8]) || !strings.Contains(got, c.want) {
			t.Errorf("%s with %s: want %q without the secret:\n%s", c.line, c.file, c.want, got)
		}
	}
}

// manyDefinitions returns documents of all kinds that have a name. The endpoints have warnings, about their twins.
func manyDefinitions(destinations int) []string {
	all := []string{"{kind: stream, name: orders}"}
	for i := range destinations {
		all = append(all, fmt.Sprintf(
			`{name: hook%d, http: {url: "http://127.0.0.1:1/?a&%d"}, subscribe: {stream: orders}}`, i, i/2))
	}
	return append(all, "{kind: subscription, name: workers, stream: orders}")
}

func TestLeavingOutUnchangedDefinitionsKeepsTheOutput(t *testing.T) {
	addr := startNode(t, testnode.OnSockets(t).WithClusterKey()).GRPCAddr()
	all := manyDefinitions(12)
	file := func() string { return strings.Join(all, "\n---\n") }
	mustRun(t, addr, file(), "apply -f -")
	for _, line := range []string{"apply -f -", "apply -f - -o json", "apply -f - --force"} {
		var wantOut, wantErr string
		for _, one := range all {
			out, errOut, _ := command(addr, one, strings.Fields(line)...)
			wantOut += out
			wantErr += errOut
		}
		out, errOut, code := command(addr, file(), strings.Fields(line)...)
		if out != wantOut || errOut != wantErr || code != cli.ExitDone || !strings.Contains(out+errOut, "same URL") {
			t.Errorf("%s: exit %d\n%s%s\nwant\n%s%s", line, code, out, errOut, wantOut, wantErr)
		}
	}
	_, errOut, _ := command(addr, file(), "apply", "-f", "-", "--reason", "x")
	if !strings.Contains(errOut, "not recorded") {
		t.Errorf("the lost reason has no warning:\n%s", errOut)
	}
	_, errOut, _ = command(addr, file(), "apply", "-f", "-", "--repin")
	if strings.Count(errOut, "the repin is") != 12 {
		t.Errorf("not every destination has a repin:\n%s", errOut)
	}

	all[2] = strings.Replace(all[2], "{name", "{description: before, name", 1)
	all[4] = strings.Replace(all[4], "orders", "missing", 1)
	all[6] = strings.Replace(all[6], "{name", "{description: after, name", 1)
	const want = `stream orders: version 1 unchanged
destination hook0: version 1 unchanged
destination hook1: version 2 applied
destination hook2: version 1 unchanged
`
	if out, _, code := command(addr, file(), "apply", "-f", "-"); out != want || code == cli.ExitDone {
		t.Errorf("with a refusal: exit %d\n%s", code, out)
	}
}

func TestApplyWithOneChangeMakesFewLogEntries(t *testing.T) {
	n := startNode(t, testnode.OnSockets(t).WithClusterKey())
	entries := func() float64 {
		metrics, err := testnode.OnSockets(t).REST(n.HTTPAddr()).Metrics(t.Context())
		must(t, err)
		return metrics.ByName()["sealane_control_applied_index"] + metrics.ByName()["sealane_shard_applied_index"]
	}
	file := strings.Join(manyDefinitions(300), "\n---\n")
	mustRun(t, n.GRPCAddr(), file, "apply -f -")
	before := entries()
	out := mustRun(t, n.GRPCAddr(), strings.Replace(file, "hook270,", "hook270, description: new,", 1), "apply -f -")
	if got := entries() - before; got > 50 {
		t.Errorf("the apply has made %v log entries", got)
	}
	if !strings.Contains(out, "hook270: version 2 applied") || strings.Count(out, "unchanged") != 301 {
		t.Errorf("want one change, got\n%s", out)
	}
}
