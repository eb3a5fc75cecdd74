package outboxrelay

import (
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

var (
	upDesc = prometheus.NewDesc("sealane_outbox_up",
		"1 if this relay can read and update the outbox table, and its cluster may use it.", nil, nil)
	pendingDesc = prometheus.NewDesc("sealane_outbox_pending", "Unpublished outbox rows that are not parked.", nil, nil)
	parkedDesc  = prometheus.NewDesc("sealane_outbox_parked", "Outbox rows that were refused permanently.", nil, nil)
	lagDesc     = prometheus.NewDesc("sealane_outbox_lag_seconds",
		"Age of the oldest pending outbox row, apart from those of suspended namespaces.", nil, nil)

	flaggedAgeDesc = prometheus.NewDesc("sealane_outbox_possible_duplicate_age_seconds",
		"Time since this relay last retried a row past the idempotency window; absent if it never has.", nil, nil)
)

// Metrics is a relay's Prometheus collector. The counters are this relay's own; the lag is that of the whole table.
type Metrics struct {
	rows    *prometheus.CounterVec
	flagged prometheus.Counter
	lag     atomic.Pointer[Lag] // nil while the table cannot be read or changed

	flaggedAt atomic.Pointer[time.Time] // when flagged last rose; nil before

	// downUntil, if set, is the time until which the relay is reported as down because a batch failed in the database.
	// A batch can fail although checkWritable passes: the disk may be full, or a trigger may refuse the update.
	downUntil atomic.Pointer[time.Time]
}

// NewMetrics returns a collector with every counter at zero.
func NewMetrics() *Metrics {
	m := &Metrics{
		rows: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "sealane_outbox_rows_total",
			Help: "Tries of outbox rows: published, failed or absent (both are retried), parked, late, expired, " +
				"dropped or refused.",
		}, []string{"result"}),
		flagged: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "sealane_outbox_possible_duplicates_total", Help: "Outbox rows retried past the idempotency window.",
		}),
	}
	for _, r := range []result{published, failed, absent, parked, late, expired, dropped, refused} {
		m.rows.WithLabelValues(string(r))
	}
	return m
}

// Describe implements prometheus.Collector.
func (m *Metrics) Describe(ch chan<- *prometheus.Desc) {
	m.rows.Describe(ch)
	m.flagged.Describe(ch)
	for _, d := range []*prometheus.Desc{upDesc, pendingDesc, parkedDesc, lagDesc, flaggedAgeDesc} {
		ch <- d
	}
}

// Collect implements prometheus.Collector. While the table cannot be read, the lag gauges are omitted rather than
// reported as zero. They are kept while batches fail, because the failing rows pass from relay to relay, and the lag
// would otherwise vanish from each relay in turn.
func (m *Metrics) Collect(ch chan<- prometheus.Metric) {
	m.rows.Collect(ch)
	m.flagged.Collect(ch)
	gauge := func(d *prometheus.Desc, v float64) { ch <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v) }
	if at := m.flaggedAt.Load(); at != nil {
		gauge(flaggedAgeDesc, time.Since(*at).Seconds())
	}
	lag := m.lag.Load()
	if lag == nil || m.batchFailed() {
		gauge(upDesc, 0)
	} else {
		gauge(upDesc, 1)
	}
	if lag != nil {
		gauge(pendingDesc, float64(lag.Pending))
		gauge(parkedDesc, float64(lag.Parked))
		gauge(lagDesc, lag.Seconds)
	}
}

func (m *Metrics) batchFailed() bool {
	until := m.downUntil.Load()
	return until != nil && time.Now().Before(*until)
}
