package compat

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/sealane/sealane/test/compat/internal/breaks"
	"github.com/sealane/sealane/test/support/programs"
)

// checkRemoved requires breaks.txt to list exactly the released items that are not among the current ones. The example
// must be a released item, which shows that the lists were parsed.
func checkRemoved(t *testing.T, r release, kind breaks.Kind, released, current []string, example string) {
	t.Helper()
	if !slices.Contains(released, example) {
		t.Fatalf("%q is not among the released items %q", example, released)
	}
	gone := slices.DeleteFunc(slices.Clone(released), func(s string) bool { return slices.Contains(current, s) })
	must(t, breaks.Check(root, r.name, kind, gone))
}

var (
	commandsSection = regexp.MustCompile(`(?m)^(?:Available Commands|Everyday commands|Commands to .*):\n((?:  .*\n)+)`)
	flagLine        = regexp.MustCompile(`(?m)^  (?:(-\w),|   ) (--[\w-]+(?: \w+)?)  `)
)

// commandsAndFlags lists a command, its flags with their types and short forms, and the same of its subcommands.
func commandsAndFlags(t *testing.T, p program, path ...string) []string {
	help, name := p.run(t, append(path, "--help")...), strings.Join(path, " ")
	if strings.Contains(help, "`sealane help connection`") {
		help += p.run(t, "help", "connection")
	}
	items := []string{name}
	for _, flag := range flagLine.FindAllStringSubmatch(help, -1) {
		items = append(items, name+" "+flag[2])
		if single, repeatable := strings.CutSuffix(flag[2], "Array"); repeatable { // it takes one value as before
			items = append(items, name+" "+single, name+" "+single+" as "+flag[1])
		}
		if flag[1] != "" {
			items = append(items, name+" "+flag[2]+" as "+flag[1])
		}
	}
	for _, section := range commandsSection.FindAllStringSubmatch(help, -1) {
		for line := range strings.Lines(section[1]) {
			items = append(items, commandsAndFlags(t, p, append(path, strings.Fields(line)[0])...)...)
		}
	}
	return items
}

func TestCommandsAndFlagsRemain(t *testing.T) {
	forEach(t, lastRelease, func(t *testing.T, r release) {
		released, current := commandsAndFlags(t, r.binary(t)), commandsAndFlags(t, currentBinary(t))
		checkRemoved(t, r, breaks.CLI, released, current, "message submit --file string as -f")
	})
}

// TestMetricNamesRemain compares what is registered, since a scrape omits a metric that has no series yet.
func TestMetricNamesRemain(t *testing.T) {
	forEach(t, lastRelease, func(t *testing.T, r release) {
		list := func(p program) []string { return strings.Split(p.run(t), "\n") }
		released := list(r.prepared(t).metricsLister)
		programs.DependOnSources(t)
		checkRemoved(t, r, breaks.Metric, released, list(currentLister), "sealane_claims_dropped_total{check}")
	})
}

// TestMetricsAreServed checks that an idle node still serves the metrics that a released one does, with their types.
func TestMetricsAreServed(t *testing.T) {
	forEach(t, lastRelease, func(t *testing.T, r release) {
		released, current := r.binary(t), currentBinary(t)
		// These depend on whether the node happened to need a step or a retry, or to have a finding, while it started.
		incidental := regexp.MustCompile(`membership_steps|proposal_errors|sealane_finding `)
		scrape := func(p program) []string {
			c, node := newSingleNode(t, p)
			must(t, c.Start(step(t)))
			page, err := httpGet(node.Site.HTTP, "/metrics")
			must(t, err)
			return slices.DeleteFunc(regexp.MustCompile(`# TYPE .*`).FindAllString(string(page), -1), incidental.MatchString)
		}
		checkRemoved(t, r, breaks.ServedMetric, scrape(released), scrape(current), "# TYPE sealane_submits_total counter")
	})
}
