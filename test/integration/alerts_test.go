package integration

import (
	"encoding/json"
	"fmt"
	"maps"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v4"

	"github.com/sealane/sealane/test/support/programs"
	"github.com/sealane/sealane/test/support/testfile"
)

const monitoringDir = "../../docs/monitoring/"

func promtoolTest(t *testing.T, file string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), programs.Find(t, "promtool"), "test", "rules", file)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}

func TestAlertRules(t *testing.T) { promtoolTest(t, monitoringDir+"alerts_test.yaml") }

var (
	// combining matches what can bring the series of different targets together in PromQL, and the labels that it keeps.
	combining = regexp.MustCompile(`\b(?:sum|min|max|avg|group|count|count_values|stddev|stdvar|topk|bottomk|quantile|` +
		`on|ignoring|scalar|absent|absent_over_time)\b(?: by)?\s*(\([\w, ]*\))?`)
	keepsClusters = regexp.MustCompile(`^(on|\w+ by) \(.*\b(cluster_id|job, instance)\b`)
	namesCluster  = regexp.MustCompile(`^(Cluster \{\{ \$labels.cluster_id|(Relay|The relay on) \{\{ \$labels.instance) `)
)

// withoutCluster has the alerts about targets that are missing, and how each may combine series although that drops the
// cluster or the target.
var withoutCluster = map[string]struct {
	operators []string
	summary   string // its beginning, if it can name no cluster or relay
}{
	"SealaneClusterGone":   {operators: []string{"ignoring (instance, cluster_id)"}},
	"SealaneNoNodes":       {[]string{"absent"}, "Prometheus "},
	"SealaneOutboxStopped": {summary: "Job {{ $labels.job }}"},
}

type ruleGroup struct {
	Name  string
	Rules []struct {
		Alert, Record, Expr string
		For                 time.Duration
		Annotations         struct{ Summary, Description string }
	}
}

func ruleGroups(t *testing.T) []ruleGroup {
	var file struct{ Groups []ruleGroup }
	must(t, yaml.Unmarshal(testfile.Read(t, monitoringDir+"alerts.yaml"), &file))
	return file.Groups
}

// Each rule keeps the cluster or the target wherever it combines series. Each alert says where it is, and has a case in
// alerts_test.yaml, which checks its labels.
func TestAlertRulesKeepClustersApart(t *testing.T) {
	cases := string(testfile.Read(t, monitoringDir+"alerts_test.yaml"))
	for _, group := range ruleGroups(t) {
		for _, rule := range group.Rules {
			exception := withoutCluster[rule.Alert]
			for _, operator := range combining.FindAllString(rule.Expr, -1) {
				if !keepsClusters.MatchString(operator) && !slices.Contains(exception.operators, operator) {
					t.Errorf("%s%s: %q mixes clusters", rule.Alert, rule.Record, operator)
				}
			}
			if rule.Alert == "" {
				continue
			}
			excepted := exception.summary != "" && strings.HasPrefix(rule.Annotations.Summary, exception.summary)
			if !namesCluster.MatchString(rule.Annotations.Summary) && !excepted {
				t.Errorf("%s: the summary names no cluster or relay", rule.Alert)
			}
			if !strings.Contains(cases, `alertname="`+rule.Alert+`"`) {
				t.Errorf("%s has no case in alerts_test.yaml", rule.Alert)
			}
		}
	}
}

// Cluster "busy" has data for every query, and "idle" in the same job has none. A panel must show that data when the
// first is chosen, and nothing of it when the second is.
func TestDashboardShowsOneCluster(t *testing.T) {
	type object = map[string]any
	var tests []object
	for _, panel := range dashboardPanels(t) {
		for _, target := range panel.Targets {
			busy := strings.NewReplacer("$cluster", "busy", "$__rate_interval", "5m").Replace(target.Expr)
			shown := fmt.Sprintf("group((%s) > 0)", busy)
			hidden := strings.ReplaceAll(shown, `"busy"`, `"idle"`)
			if strings.Contains(busy, "sealane_outbox_") { // a relay names no cluster, so each has its own line
				hidden = fmt.Sprintf("sum by (instance) (%s) and on (instance) vector(1)", busy)
			}
			tests = append(tests, object{
				"name": panel.Title, "interval": "1m", "input_series": seriesFor(busy),
				"promql_expr_test": []object{
					{"eval_time": "5m", "expr": shown, "exp_samples": []object{{"labels": "{}", "value": 1}}},
					{"eval_time": "5m", "expr": hidden},
				},
			})
		}
	}
	promtoolRun(t, object{"tests": tests})
}

type dashboardPanel struct {
	Title   string
	Targets []struct{ Expr, LegendFormat string }
}

func dashboardPanels(t *testing.T) []dashboardPanel {
	var dashboard struct{ Panels []dashboardPanel }
	must(t, json.Unmarshal(testfile.Read(t, monitoringDir+"dashboard.json"), &dashboard))
	return dashboard.Panels
}

// promtoolRun runs generated rule tests.
func promtoolRun(t *testing.T, tests map[string]any) {
	t.Helper()
	content, err := yaml.Marshal(tests)
	must(t, err)
	file := filepath.Join(t.TempDir(), "rules_test.yaml")
	testfile.Write(t, file, content)
	promtoolTest(t, file)
}

var (
	selector     = regexp.MustCompile(`(sealane_\w+)(?:\{([^}]*)\})?`)
	alternatives = regexp.MustCompile(`~("\w+)[^"]*`)
)

// seriesFor returns both clusters, and for each selector of a query a rising series of cluster "busy" that it matches.
func seriesFor(query string) (input []map[string]string) {
	values := map[string]string{
		`sealane_cluster_info{job="sealane",instance="a",cluster_id="busy"}`: "1x5",
		`sealane_cluster_info{job="sealane",instance="b",cluster_id="idle"}`: "1x5",
	}
	for _, match := range selector.FindAllStringSubmatch(query, -1) {
		name := match[1]
		if name == "sealane_cluster_info" || name == "sealane_build_info" {
			continue
		}
		labels := alternatives.ReplaceAllString(match[2], "$1")
		for _, bucket := range []string{"1", "+Inf"} { // a histogram needs two, and other metrics do not mind
			values[fmt.Sprintf(`%s{job="sealane",instance="a",le=%q,%s}`, name, bucket, labels)] = "1+1x5"
		}
	}
	for _, series := range slices.Sorted(maps.Keys(values)) {
		input = append(input, map[string]string{"series": series, "values": values[series]})
	}
	return input
}
