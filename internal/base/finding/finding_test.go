package finding

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

func TestManualListsEveryKind(t *testing.T) {
	page, err := os.ReadFile("../../../docs/reference/findings.md")
	if err != nil {
		t.Fatal(err)
	}
	problems, warnings, _ := strings.Cut(string(page), "## Warnings")
	rows := regexp.MustCompile("(?m)^\\| `(\\w+)` \\|( ●)?")
	listed := map[Kind]Rule{}
	for i, part := range []string{problems, warnings} {
		for _, row := range rows.FindAllStringSubmatch(part, -1) {
			listed[Kind(row[1])] = Rule{Warning: i == 1, Unfit: row[2] != ""}
		}
	}
	for kind, rule := range Rules {
		if got, ok := listed[kind]; !ok || got.Warning != rule.Warning || got.Unfit != rule.Unfit {
			t.Errorf("%s: listed %t as %+v, and it is %+v", kind, ok, got, rule)
		}
	}
	if len(listed) != len(Rules) {
		t.Errorf("the manual lists %d kinds of %d", len(listed), len(Rules))
	}
}

// Scripts search the whole output of the status for that word before they stop the next node.
func TestNoRemedySaysHealthy(t *testing.T) {
	for kind, rule := range Rules {
		if rule.Next == "" || strings.Contains(rule.Next, "healthy") {
			t.Errorf("%s: %q", kind, rule.Next)
		}
	}
}

func TestOperationsInRemediesHaveAReason(t *testing.T) {
	for kind, rule := range Rules {
		for _, command := range regexp.MustCompile("`sealane cluster ([^`]*)`").FindAllStringSubmatch(rule.Next, -1) {
			words := command[1]
			onlyReads := words == "status" || words == "disk" || words == "changes" || words == "upgrade --dry-run"
			if !onlyReads && !strings.HasSuffix(words, "--reason TEXT") {
				t.Errorf("%s: %s would be refused", kind, command[0])
			}
		}
	}
}
