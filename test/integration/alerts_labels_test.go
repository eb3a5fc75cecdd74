package integration

import (
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// scrapeJob is a way to scrape nodes: the labels that it gives their targets, and Prometheus's setting honor_labels.
type scrapeJob struct {
	name   string
	labels []string
	honor  bool
}

var (
	staticJob = scrapeJob{name: "sealane"}
	// The chart's ServiceMonitor, and a job that finds pods by annotation, with and without honor_labels.
	kubernetesJobs = []scrapeJob{
		{name: "sealane", labels: []string{"namespace", "service", "pod", "container", "endpoint"}},
		{name: "kubernetes-pods", labels: []string{"namespace", "pod", "node"}},
		{name: "kubernetes-pods", labels: []string{"namespace", "pod", "node"}, honor: true},
	}
)

// series returns what Prometheus stores for a metric of a node. Each of the metric's labels is given as "name=value".
func (j scrapeJob) series(node, metric, values string, exposed ...string) map[string]string {
	labels := map[string]string{"job": j.name, "instance": node}
	for _, pair := range exposed {
		name, value, _ := strings.Cut(pair, "=")
		labels[name] = value
	}
	for _, name := range j.labels {
		own, collides := labels[name]
		if collides && j.honor {
			continue
		}
		labels["exported_"+name] = own
		labels[name] = name + "-of-" + node
		if name == "namespace" {
			labels[name] = "apps"
		}
	}
	var pairs []string
	for _, name := range slices.Sorted(maps.Keys(labels)) {
		if labels[name] != "" {
			pairs = append(pairs, fmt.Sprintf("%s=%q", name, labels[name]))
		}
	}
	return map[string]string{"series": metric + "{" + strings.Join(pairs, ",") + "}", "values": values}
}

// troubledCluster returns the series of two running nodes. Two tenants use the same names, and have the same problems,
// except that only the tenant "blue" has no consumer in its group "workers".
func (j scrapeJob) troubledCluster(id string) (input []map[string]string) {
	const steady, rising = "1x20", "0+60x20"
	for _, node := range []string{id + "1", id + "2"} {
		add := func(metric, values string, labels ...string) {
			input = append(input, j.series(node, "sealane_"+metric, values, labels...))
		}
		add("cluster_info", steady, "cluster_id="+id)
		add("build_info", steady, "node="+node)
		add("finding", steady, "kind=node_unreachable", "node=down", "severity=problem")
		add("finding", steady, "kind=link_broken", "node=", "severity=problem")
		add("finding", steady, "kind=egress_down", "node=far", "severity=problem")
		for tenant, consumers := range map[string]string{"blue": "0x20", "green": "2x20"} {
			destination := func(name, metric, values string, labels ...string) {
				add(metric, values, append(labels, "namespace="+tenant, "destination="+name)...)
			}
			destination("hook", "troubled_destination", steady, "cause=circuit_open")
			destination("unsigned", "troubled_destination", steady, "cause=blocked")
			destination("hook", "troubled_destination_pending", steady)
			destination("hook", "troubled_destination_uncertain", steady)
			destination("slow", "troubled_destination_oldest_due_seconds", "4000x20")
			destination("hook", "destination_failed_age_seconds", steady, "state=expired")
			stream := []string{"namespace=" + tenant, "stream=orders"}
			for _, metric := range []string{"published_total", "dropped_unread_total", "dropped_unread_age_seconds", "length", "bytes"} {
				add("stream_"+metric, rising, stream...)
			}
			group := func(name, metric, values string, labels ...string) {
				add("subscription_"+metric, values, slices.Concat(stream, labels, []string{"subscription=" + name})...)
			}
			group("workers", "pending", "3x20")
			group("workers", "consumers", consumers)
			group("workers", "lag", steady)
			group("workers", "dlq_depth", steady)
			group("workers", "leases_total", rising, "result=acked")
			group("slow", "lag_seconds", "1000x20")
			group("stuck", "oldest_unsettled_seconds", "1000x20")
			group("blocked", "blocked", steady)
			group("unknown", "status", steady, "status=unknown")
			group("failing", "failed_total", rising, "result=expired")
			group("failing", "failed_age_seconds", steady, "result=expired")
		}
	}
	return input
}

// Target labels such as namespace and node displace Sealane's labels. The same alerts must fire in spite of that.
func TestAlertsWithTargetLabels(t *testing.T) {
	type object = map[string]any
	firing := []string{
		`alertname="SealaneGroupWithoutConsumers",namespace="blue"`,
		`alertname="SealaneNodeOutOfReach",node="down"`,
		`alertname="SealaneProblem",node="far"`,
		`alertname="SealaneProblem"`,
	}
	for _, alert := range []string{
		"SubscriptionLagging", "GroupStuck", "SubscriptionBlocked", "SubscriptionLagUnknown", "GroupGivesUp", "StreamDropsUnread",
		"DestinationDown", "DestinationBlocked", "MessagesOverdue", "DeadLetters",
	} {
		for _, tenant := range []string{"blue", "green"} {
			firing = append(firing, fmt.Sprintf(`alertname="Sealane%s",namespace=%q`, alert, tenant))
		}
	}
	var samples []object
	for _, labels := range firing {
		samples = append(samples, object{"labels": "{" + labels + "}", "value": 1})
	}
	var tests []object
	for _, job := range append(kubernetesJobs, staticJob) {
		input := append(job.troubledCluster("c"),
			job.series("down", "sealane_cluster_info", "1 stale", "cluster_id=c"),
			job.series("down", "up", "1 0x19"),
		)
		if job.name != staticJob.name {
			input = append(input, job.series("another-program", "up", "0x20"))
		}
		tests = append(tests, object{
			"name": fmt.Sprint(job), "interval": "1m", "input_series": input,
			"promql_expr_test": []object{{
				"eval_time": "17m", "exp_samples": samples,
				"expr": `count by (alertname, namespace, node) (label_replace(
					ALERTS{alertstate="firing",alertname!="SealaneDown"}, "namespace", "$1", "exported_namespace", "(.+)"))`,
			}, {
				"eval_time": "17m", "exp_samples": []object{{"labels": `{instance="down"}`, "value": 1}},
				"expr": `count by (instance) (ALERTS{alertstate="firing",alertname="SealaneDown"})`,
			}},
		})
	}
	rules, err := filepath.Abs(monitoringDir + "alerts.yaml")
	must(t, err)
	promtoolRun(t, object{"rule_files": []string{rules}, "tests": tests})
}

// Each panel that uses a label which a target can displace shows the same lines as it does without target labels.
func TestDashboardWithTargetLabels(t *testing.T) {
	type object = map[string]any
	var checks []object
	for _, panel := range dashboardPanels(t) {
		for _, target := range panel.Targets {
			if strings.Contains(target.Expr, "by (destination)") && !strings.Contains(target.LegendFormat, "all namespaces") {
				t.Errorf("panel %q combines the destinations of different customers, and does not say so", panel.Title)
			}
			if !strings.Contains(target.Expr, "namespace") && !strings.Contains(target.Expr, "node") {
				continue
			}
			query := func(cluster string) string {
				return "(" + strings.NewReplacer("$cluster", cluster, "$__rate_interval", "5m").Replace(target.Expr) + ")"
			}
			want, got := query("static"), query("pods")
			checks = append(checks, object{
				"eval_time":   "10m",
				"expr":        fmt.Sprintf("count(%s == %s) / count(%[1]s or %[2]s)", want, got),
				"exp_samples": []object{{"labels": "{}", "value": 1}},
			})
		}
	}
	var tests []object
	for _, job := range kubernetesJobs {
		tests = append(tests, object{
			"name": fmt.Sprint(job), "interval": "1m", "promql_expr_test": checks,
			"input_series": append(staticJob.troubledCluster("static"), job.troubledCluster("pods")...),
		})
	}
	promtoolRun(t, object{"tests": tests})
}
