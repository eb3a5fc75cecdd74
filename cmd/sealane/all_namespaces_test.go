package main

import (
	"context"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/test/support/testwait"
)

// startCustomers starts a node with the namespaces acme, beta and zeta. Each but beta has the destinations refuses
// and silent, a dead letter and an uncertain message, whose attribute user is 42.
func startCustomers(t *testing.T) (addr string) {
	t.Helper()
	_, sink := startSink(t)
	addr = startNode(t).GRPCAddr()
	file := fmt.Sprintf("[{name: refuses, http: {url: 'http://%s/status/400', status_rules: {'400': dead_letter}}},"+
		"{name: silent, http: {url: 'http://%[1]s/drop'}, uncertainty: {on_uncertain: hold}}]", sink)
	mustRun(t, addr, "", "namespace create beta --reason r")
	for _, name := range []string{"acme", "zeta"} {
		in := " --namespace " + name
		mustRun(t, addr, "", "namespace create "+name+" --reason r")
		mustRun(t, addr, file, "destination apply -f -"+in)
		for destination, list := range map[string]string{"refuses": "deadletter list", "silent": "uncertain list"} {
			id := messageIDIn(mustRun(t, addr, "", "message submit "+destination+" --payload x --attribute user=42"+in))
			testwait.Until(t, list, func() bool { return strings.Contains(mustRun(t, addr, "", list+in), id) })
		}
	}
	return addr
}

func TestListsOfAllNamespacesArePaged(t *testing.T) {
	addr := startCustomers(t)
	mustRun(t, addr, "", "namespace delete zeta --reason r") // it can be restored, so its rows count
	for list, want := range map[string][]string{
		"destination list": {"acme", "acme", "zeta", "zeta"},
		"deadletter list":  {"acme", "zeta"},
		"uncertain list":   {"acme", "zeta"},
	} {
		table := mustRun(t, addr, "", list+" --all-namespaces")
		if got := regexp.MustCompile(`(?m)^\w+`).FindAllString(table, -1); !slices.Equal(got, append([]string{"NAMESPACE"}, want...)) {
			t.Errorf("%s:\n%s", list, table)
		}
		for limit := 1; limit <= 3; limit++ {
			if got := namespacesOfPages(t, addr, fmt.Sprint(list, " --limit ", limit)); !slices.Equal(got, want) {
				t.Errorf("%s in pages of %d has rows of %v", list, limit, got)
			}
		}
	}
	says := outputChecker(t, addr)
	says("deadletter list --all-namespaces --stream none", "no dead letters in 4 namespaces", true)
	says("deadletter list", "or all with --all-namespaces", true)
}

// namespacesOfPages follows the page tokens of a list, and returns the namespace of each row.
func namespacesOfPages(t *testing.T, addr, list string) (namespaces []string) {
	t.Helper()
	for token, first := "", true; first || token != ""; first = false {
		var page map[string]json.RawMessage
		must(t, json.Unmarshal([]byte(mustRun(t, addr, "", list+" --all-namespaces -o json --page-token="+token)), &page))
		must(t, json.Unmarshal(page["next_page_token"], &token))
		delete(page, "next_page_token")
		for _, text := range page {
			var rows []struct{ Namespace string }
			must(t, json.Unmarshal(text, &rows))
			for _, row := range rows {
				namespaces = append(namespaces, row.Namespace)
			}
		}
	}
	return namespaces
}

func TestInterruptEndsTheWalkOfNamespaces(t *testing.T) {
	a := &cli.App{}
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	var visited []string
	err := a.EachNamespace(ctx, []string{"a", "b", "c"}, func(name string) (bool, error) {
		visited = append(visited, name)
		if name == "b" {
			interrupt()
		}
		return true, ctx.Err()
	})
	if f := a.Explain(err); f.ExitCode != cli.ExitSignal || !slices.Equal(visited, []string{"a", "b"}) {
		t.Errorf("it visited %v, and ended with %+v", visited, f)
	}
}

func TestEraseInAllNamespaces(t *testing.T) {
	addr := startCustomers(t)
	says := outputChecker(t, addr)
	const erase, left = "stream erase --reason asked --yes ", "message list --attribute user=42 --namespace "
	says(erase+"--attribute user=42", "no record matched in the namespace default", true)
	says(erase+"--attribute user=42", "or all with --all-namespaces", true)
	says(erase+"--attribute user=42 --all-namespaces --dry-run", "searched 4 namespaces; events and submitted messages found: 4", true)

	ids := []string{messageIDIn(mustRun(t, addr, "", left+"acme")), messageIDIn(mustRun(t, addr, "", left+"zeta"))}
	out := mustRun(t, addr, strings.Join(ids, "\r\n"), erase+"--ids-from - --all-namespaces")
	if got := regexp.MustCompile(`(?m)^namespace \w+`).FindAllString(out, -1); !slices.Equal(got, []string{"namespace acme", "namespace zeta"}) {
		t.Errorf("it printed:\n%s", out)
	}
	says(left+"acme", ids[0], false)
	says(left+"zeta", ids[1], false)

	says(erase+"--attribute user=42 --all-namespaces", "searched 4 namespaces; events and submitted messages found: 2", true)
	says(left+"acme", "msg_", false)
	says(left+"zeta", "msg_", false)
}

func TestResolveReadsIDs(t *testing.T) {
	addr := startCustomers(t)
	const list = "uncertain list --namespace acme"
	second := messageIDIn(mustRun(t, addr, "", "message submit silent --payload y --namespace acme"))
	testwait.Until(t, list, func() bool { return strings.Contains(mustRun(t, addr, "", list), second) })
	ids := strings.Join(messageID.FindAllString(mustRun(t, addr, "", list), -1), "\n")
	mustRun(t, addr, ids, "uncertain resolve --ids-from - --verdict delivered --reason found --wait --namespace acme")
	outputChecker(t, addr)(list, "nothing is uncertain", true)
}

// The commands are suggested in a shell whose SEALANE_NAMESPACE they must not rely on.
func TestSuggestedCommandsNameTheNamespaceOnce(t *testing.T) {
	addr := startCustomers(t)
	dead := messageIDIn(mustRun(t, addr, "", "deadletter list --namespace acme"))
	suggestion := regexp.MustCompile("(?m)sealane [a-z][^`\n]*")
	for _, choice := range [][]string{{"SEALANE_NAMESPACE=acme"}, {"SEALANE_NAMESPACE=zeta", "--namespace=acme"}} {
		mustRun(t, addr, "", "lane pause refuses --reason r --namespace acme")
		for _, line := range []string{
			"overview", "uncertain list", "lane get silent", "destination get refuses", "destination get none",
			"message get " + dead, "trace " + dead, "deadletter purge --all --dry-run",
			"destination update refuses --repin retry.max_attempts=2", "destination list",
		} {
			out, errOut, _ := runWithEnv([]string{"SEALANE_ADDR=" + addr, choice[0]}, "", append(strings.Fields(line), choice[1:]...)...)
			commands := suggestion.FindAllString(out+errOut, -1)
			if len(commands) == 0 {
				t.Errorf("%s suggests nothing:\n%s%s", line, out, errOut)
			}
			for _, c := range commands {
				if strings.Count(c, "--namespace") != 1 || !strings.Contains(c, "--namespace acme") || strings.Count(c, "--addr") != 1 {
					t.Errorf("%s with %s suggests %s", line, choice, c)
				}
			}
		}
		mustRun(t, addr, "", "lane resume refuses --reason r --namespace acme")
	}
}

func TestSuggestedCommandsNameTheNamespaceOfAFile(t *testing.T) {
	addr := startNode(t).GRPCAddr()
	mustRun(t, addr, "", "namespace create acme --reason r")
	_, errOut, _ := command(addr, "{kind: subscription, name: workers, namespace: acme, stream: none}", "apply", "-f", "-")
	if want := "`sealane stream list --addr " + addr + " --namespace acme`"; !strings.Contains(errOut, want) {
		t.Errorf("it printed %s, want %s", errOut, want)
	}
}
