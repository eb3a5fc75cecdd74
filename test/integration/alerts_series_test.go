package integration

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// causes has the least that makes each alert fire: a metric, its first value with an optional step, and its labels. No
// other series exists, so a rule that needs one more to fire fails.
var causes = map[string]string{
	"ShardWithoutLeader":            "finding 1 kind=no_leader severity=problem",
	"ShardFailed":                   "shard_failed 1 shard=2",
	"NodeOutOfReach":                "finding 1 kind=node_unreachable severity=problem",
	"TooFewCopies":                  "finding 1 kind=too_few_copies severity=problem",
	"ReplicaQuarantined":            "finding 1 kind=replica_quarantined severity=problem",
	"ReplicasDifferWithoutMajority": "finding 1 kind=replicas_differ severity=problem",
	"InternalError":                 "finding 1 kind=internal_error severity=problem",
	"ReplicaBehind":                 "finding 1 kind=replica_behind severity=problem",
	"RefillNotFinished":             "finding 1 kind=storage_damaged severity=problem",
	"ClockNotTrusted":               "finding 1 kind=clock_wrong severity=problem",
	"DiskLow":                       "finding 1 kind=disk_low severity=problem",
	"DiskFills":                     "finding 1 kind=disk_filling severity=warning",
	"CertificateEnds":               "finding 1 kind=certificate_ending severity=warning",
	"BackupOverdue":                 "finding 1 kind=backup_overdue severity=warning",
	"BackupFails":                   "finding 1 kind=backup_failed severity=warning",
	"ArchiveBehind":                 "finding 1 kind=archive_behind severity=warning",
	"UrgentProblem":                 "finding 1 kind=disk_frozen severity=problem",
	"Problem":                       "finding 1 kind=link_broken severity=problem",
	"Warning":                       "finding 1 kind=file_refused severity=warning",
	"CallersWait":                   "proposals_held 1",
	"TransfersHang":                 "raft_restarts_total 1",
	"UnknownAfterFailover":          "recovered_unknown_total 1",
	"StorageDamaged":                "storage_damaged_time_seconds 1",
	"DiskFails":                     "storage_slow_disk_total 1, build_info 1 node=n; storage_background_errors_total 1, build_info 1 node=n",
	"UncertainForLong":              "uncertain_oldest_seconds 4000 namespace=n destination=d",
	"DestinationDown":               "troubled_destination 1 namespace=n destination=d cause=circuit_open",
	"DestinationBlocked":            "troubled_destination 1 namespace=n destination=d cause=blocked",
	"MessagesOverdue":               "troubled_destination_oldest_due_seconds 4000 namespace=n destination=d",
	"BacklogGrows":                  "troubled_destination_pending 20000+10 namespace=n destination=d",
	"DeadLetters": "destination_failed_age_seconds 10 namespace=n destination=d state=dead_lettered; " +
		"destination_failed_age_seconds 10 namespace=n destination=d state=expired",
	"ExportsHeld": "troubled_destination 1 namespace=n destination=d cause=exports_held; " +
		"troubled_destination 1 namespace=n destination=jobs:workers cause=exports_held",
	"EvidenceContradicts":    "evidence_contradictions_total 1",
	"SubscriptionLagging":    "subscription_lag_seconds 1000 namespace=n subscription=g",
	"GroupStuck":             "subscription_oldest_unsettled_seconds 1000 namespace=n subscription=g",
	"GroupWithoutConsumers":  "subscription_pending 1 namespace=n subscription=g",
	"SubscriptionBlocked":    "subscription_blocked 1 namespace=n subscription=g",
	"SubscriptionLagUnknown": "subscription_status 1 namespace=n subscription=g status=unknown",
	"GroupGivesUp": "subscription_failed_age_seconds 10 namespace=n subscription=g result=dead_lettered; " +
		"subscription_failed_age_seconds 10 namespace=n subscription=g result=expired",
	"StreamDropsUnread":        "stream_dropped_unread_age_seconds 10 namespace=n stream=s",
	"OutboxStopped":            "outbox_up 0",
	"OutboxRelayFails":         "outbox_up 0, outbox_up 1 instance=old",
	"OutboxLagging":            "outbox_lag_seconds 400",
	"OutboxRowsParked":         "outbox_parked 1",
	"OutboxPossibleDuplicates": "outbox_possible_duplicate_age_seconds 10",
	// Elections before the first scrape do not count. A node that has no replica yet exports no shard_leading, and
	// stands in no election.
	"LeadershipsFlap": "unplanned_elections_total 1+10, shard_leading 1 shard=0",
	// A missing series is the cause of these, which alerts_test.yaml covers.
	"Down": "", "ClusterGone": "", "NoNodes": "", "FindingsMissing": "",
}

// Each alert fires for a pod that has its cause from its first scrape on, and not for the cluster beside it, which lacks
// those series. In causes, a semicolon separates alternatives, and a comma the series of one alternative.
func TestEachAlertWithNewAndAbsentSeries(t *testing.T) {
	type object = map[string]any
	var tests []object
	var order []string
	for _, group := range ruleGroups(t) {
		order = append(order, group.Name)
		for _, rule := range group.Rules {
			alternatives, listed := causes[strings.TrimPrefix(rule.Alert, "Sealane")]
			if rule.Alert != "" && !listed {
				t.Errorf("%s is missing from causes", rule.Alert)
			}
			if alternatives == "" {
				continue
			}
			for cause := range strings.SplitSeq(alternatives, ";") {
				tests = append(tests, newPodTest(rule.Alert, rule.For, cause))
			}
		}
	}
	rules, err := filepath.Abs(monitoringDir + "alerts.yaml")
	must(t, err)
	// Evaluating all rules every minute would take five times as long.
	promtoolRun(t, object{
		"rule_files": []string{rules}, "evaluation_interval": "5m", "group_eval_order": order, "tests": tests,
	})
}

// newPodTest returns a promtool test in which a pod with the cause joins a cluster that has been quiet.
func newPodTest(alert string, wait time.Duration, cause string) map[string]any {
	type object = map[string]any
	const startMinute = 25
	job := kubernetesJobs[1] // its name does not contain sealane
	minutes := int(wait.Truncate(5*time.Minute).Minutes()) + 10
	always := fmt.Sprint("1x", startMinute+minutes)
	fromStart := func(value any) string { return fmt.Sprintf("_x%d %vx%d", startMinute, value, minutes) }
	input := []map[string]string{
		job.series("other", "sealane_cluster_info", always, "cluster_id=quiet"),
		job.series("old", "sealane_cluster_info", always, "cluster_id=c"),
		job.series("new", "sealane_cluster_info", fromStart(1), "cluster_id=c"),
		job.series("new", "sealane_start_time_seconds", fromStart(startMinute*60-10)),
	}
	for series := range strings.SplitSeq(cause, ",") {
		words := strings.Fields(series)
		input = append(input, job.series("new", "sealane_"+words[0], fromStart(words[1]), words[2:]...))
	}
	labels := fmt.Sprintf(`{alertname=%q,cluster_id="c"}`, alert)
	if strings.Contains(alert, "Outbox") && !strings.Contains(cause, "outbox_up") { // only that gets a node's cluster
		labels = fmt.Sprintf(`{alertname=%q}`, alert)
	}
	return object{
		"name": alert + ": " + cause, "interval": "1m", "input_series": input,
		"promql_expr_test": []object{
			{"eval_time": fmt.Sprint(startMinute-1, "m"), "expr": "ALERTS"},
			{
				"eval_time":   fmt.Sprint(startMinute+minutes, "m"),
				"expr":        `count by (alertname, cluster_id) (ALERTS{alertstate="firing"})`,
				"exp_samples": []object{{"labels": labels, "value": 1}},
			},
		},
	}
}
