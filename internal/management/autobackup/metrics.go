package autobackup

import (
	"fmt"
	"math"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	peerv1 "github.com/sealane/sealane/internal/gen/sealane/peer/v1"

	"github.com/sealane/sealane/internal/base/finding"
)

var (
	ageMetric = prometheus.NewDesc("sealane_backup_age_seconds",
		"Time since the cluster's newest good scheduled backup began; +Inf without one. Absent without backup-to.", nil,
		nil)
	intervalMetric = prometheus.NewDesc("sealane_backup_interval_seconds",
		"Time from the start of the newest scheduled backup until the next is due.", nil, nil)
	runningMetric = prometheus.NewDesc("sealane_backup_running",
		"1 while this node takes a scheduled backup.", nil, nil)
	failuresMetric = prometheus.NewDesc("sealane_backup_failures_total",
		"Times that this node failed to list, take or remove scheduled backups.", nil, nil)
)

// Describe implements prometheus.Collector.
func (*Scheduler) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{ageMetric, intervalMetric, runningMetric, failuresMetric} {
		ch <- d
	}
}

// Collect implements prometheus.Collector.
func (s *Scheduler) Collect(ch chan<- prometheus.Metric) {
	state := s.proc.BackupSchedule.Load()
	if state == nil {
		return
	}
	age, running := math.Inf(1), 0.0
	if at := s.newest.Load(); at != 0 {
		age = max(time.Since(time.Unix(0, at)).Seconds(), 0)
	}
	if state.GetRunning() {
		running = 1
	}
	ch <- prometheus.MustNewConstMetric(ageMetric, prometheus.GaugeValue, age)
	ch <- prometheus.MustNewConstMetric(intervalMetric, prometheus.GaugeValue, s.interval().Seconds())
	ch <- prometheus.MustNewConstMetric(runningMetric, prometheus.GaugeValue, running)
	ch <- prometheus.MustNewConstMetric(failuresMetric, prometheus.CounterValue, float64(s.failures.Load()))
}

// Faults returns the warnings about scheduled backups. A backup is overdue if none has succeeded in the last two
// intervals. That warning is withheld while the cluster is paused, and after a start until the first backup has had
// time to finish.
func (s *Scheduler) Faults() (faults []*peerv1.Fault) {
	node, newest := s.cfg.NodeID, s.newest.Load()
	failure, left := s.failure.Load(), s.removalFailure.Load()
	cause := ""
	switch {
	case failure != nil:
		cause = fmt.Sprintf("; the last attempt on node %s failed: %.*v", node, maxCause, *failure)
		faults = append(faults, finding.Fault(finding.BackupFailed,
			"the scheduled backup failed on node %s: %.*v", node, maxCause, *failure))
	case left != nil && newest <= left.backup:
		faults = append(faults, finding.Fault(finding.BackupFailed,
			"node %s took a backup, but could not remove old ones: %.*v", node, maxCause, left.err))
	}
	if cause == "" && s.proc.BackupSchedule.Load().GetRunning() {
		cause = "; node " + node + " is still taking one"
	}
	settled := time.Since(s.proc.Started) > min(2*s.interval(), firstBackupWithin) && !s.groups.AwaitsResume.Load()
	if s.cfg.BackupTo != "" && settled && time.Since(time.Unix(0, newest)) > 2*s.interval() {
		faults = append(faults, finding.Fault(finding.BackupOverdue,
			"there is no good backup from the last %s%s", 2*s.interval(), cause))
	}
	return faults
}

const (
	firstBackupWithin = time.Hour
	// maxCause bounds the length of an error quoted in a finding. It is long enough for an object's name followed by
	// the S3 server's reason.
	maxCause = 500
)
