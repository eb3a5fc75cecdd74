package streams

import (
	"context"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/sealane/sealane/internal/base/wait"
	"github.com/sealane/sealane/internal/replica/definitions"
	"github.com/sealane/sealane/internal/replica/group"
	"github.com/sealane/sealane/internal/replica/read"
	"github.com/sealane/sealane/internal/stream"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

const (
	// maxExported bounds how many subscriptions, and how many streams, get metric series of their own.
	maxExported = 1000
	scrapeWait  = 8 * time.Second
	// recentLoss is how long a stream or a group ranks first after a loss. It covers the 15 minutes of the alerts.
	recentLoss = 20 * time.Minute
)

func subscriptionMetric(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc(name, help, append([]string{"namespace", "stream", "subscription"}, labels...), nil)
}

func streamMetric(name, help string) *prometheus.Desc {
	return prometheus.NewDesc(name, help, []string{"namespace", "stream"}, nil)
}

var (
	lagMetric = subscriptionMetric("sealane_subscription_lag", "Entries after the subscription's cursor.")
	ageMetric = subscriptionMetric("sealane_subscription_lag_seconds",
		"Age of the oldest entry after the cursor.")
	unsettledMetric = subscriptionMetric("sealane_subscription_oldest_unsettled_seconds",
		"Age of the oldest entry that is unread, waiting or leased.")
	pendingMetric = subscriptionMetric("sealane_subscription_pending", "Messages of a group that are not settled.")
	waitingMetric = subscriptionMetric("sealane_subscription_waiting",
		"Events that a subscription or its endpoint will still be sent; a lower bound above 10,000.")
	depthMetric = subscriptionMetric("sealane_subscription_dlq_depth",
		"Dead letters of a group that were not replayed.")
	consumersMetric = subscriptionMetric("sealane_subscription_consumers",
		"Consumers that called in the last 30 seconds.")
	blockedMetric = subscriptionMetric("sealane_subscription_blocked", "1 if the subscription cannot advance.")
	statusMetric  = subscriptionMetric("sealane_subscription_status",
		"1 for its status: ok, lagging, dead_letters or unknown.", "status")
	leasesMetric = subscriptionMetric("sealane_subscription_leases_total",
		"Leases of a group by how they ended.", "result")
	failedMetric = subscriptionMetric("sealane_subscription_failed_total",
		"Messages of a group that failed for good.", "result")
	failedAgeMetric = subscriptionMetric("sealane_subscription_failed_age_seconds",
		"Time since a message of a group last failed for good; absent if none has.", "result")
	lengthMetric    = streamMetric("sealane_stream_length", "Entries that the stream keeps.")
	bytesMetric     = streamMetric("sealane_stream_bytes", "Payload bytes that the stream keeps.")
	publishedMetric = streamMetric("sealane_stream_published_total", "Entries that were appended.")
	droppedMetric   = streamMetric("sealane_stream_dropped_unread_total",
		"Entries that retention removed before a subscription that selects them read them.")
	droppedAgeMetric = streamMetric("sealane_stream_dropped_unread_age_seconds",
		"Time since retention last removed an unread entry; absent if it never has.")
	omittedMetric = prometheus.NewDesc("sealane_subscriptions_omitted",
		"Subscriptions beyond the 1,000 most lagging, which have no series.", nil, nil)
)

// Collector exports the status of streams and subscriptions, up to MaxExported of each. Every node reports the values
// of the whole cluster.
type Collector struct {
	Groups      *group.Set
	Definitions *definitions.Cache
	Reader      *read.Reader
	MaxExported int // limit on the streams, and on the subscriptions, that are exported; 0 means maxExported
	// Go starts background work, which ends with Running.
	Go      func(func())
	Running context.Context

	mu       sync.Mutex // lets one scrape at a time make a choice
	chosen   atomic.Pointer[choice]
	choosing wait.Job
}

// Describe implements prometheus.Collector.
func (*Collector) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{
		lagMetric, ageMetric, unsettledMetric, pendingMetric, depthMetric, consumersMetric, blockedMetric, statusMetric,
		leasesMetric, failedMetric, failedAgeMetric, lengthMetric, bytesMetric, publishedMetric, droppedMetric,
		droppedAgeMetric, omittedMetric, waitingMetric,
	} {
		ch <- d
	}
}

// Collect implements prometheus.Collector. It omits values that cannot be read, so that the scrape still returns the
// node's other metrics.
func (c *Collector) Collect(ch chan<- prometheus.Metric) {
	ctx, cancel := context.WithTimeout(context.Background(), scrapeWait)
	defer cancel()
	if c.Groups.Shards() == nil {
		return
	}
	survey, err := c.selectExported(ctx)
	if err != nil {
		survey.Close()
		return
	}
	defer survey.Close()
	for _, d := range survey.logs {
		collectStream(ch, survey.Stream(d))
		if age := survey.sinceDrop(d); age != never {
			ch <- prometheus.MustNewConstMetric(droppedAgeMetric, prometheus.GaugeValue, age.Seconds(),
				d.Namespace, d.Stream.Name)
		}
	}
	for _, d := range survey.readers {
		collectSubscription(ch, survey.tally(d, false))
	}
	if chosen := c.chosen.Load(); chosen != nil {
		ch <- prometheus.MustNewConstMetric(omittedMetric, prometheus.GaugeValue, float64(chosen.omitted))
	}
}

// urgency ranks a subscription for getting metric series. It is the age of the backlog, plus 60 seconds for all but
// push subscriptions with a known status. Consumer groups therefore rank ahead of push subscriptions that keep up, of
// which there may be thousands. A group with a recent failure ranks first, because a backlog is still there for a later
// choice, and the failure's alert is not.
func urgency(t *tally) float64 {
	for _, age := range t.sinceFailure {
		if age < recentLoss {
			return math.Inf(1)
		}
	}
	s := t.out
	age := max(s.GetLagSeconds(), s.GetOldestUnsettledSeconds())
	if s.Type != string(stream.Push) || s.Status == StatusUnknown {
		return age + 60
	}
	return age
}

func collectStream(ch chan<- prometheus.Metric, s *sealanev1.Stream) {
	if s.Length == nil {
		return
	}
	var published uint64
	for _, p := range s.PartitionStatus {
		published += p.Published
	}
	send := func(d *prometheus.Desc, kind prometheus.ValueType, v uint64) {
		ch <- prometheus.MustNewConstMetric(d, kind, float64(v), s.Namespace, s.Name)
	}
	send(lengthMetric, prometheus.GaugeValue, s.GetLength())
	send(bytesMetric, prometheus.GaugeValue, s.GetBytes())
	send(publishedMetric, prometheus.CounterValue, published)
	send(droppedMetric, prometheus.CounterValue, s.GetDroppedUnread())
}

func collectSubscription(ch chan<- prometheus.Metric, t *tally) {
	s := t.out
	gauge := func(d *prometheus.Desc, v float64, labels ...string) {
		ch <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v,
			append([]string{s.Namespace, s.Stream, s.Name}, labels...)...)
	}
	count := func(d *prometheus.Desc, v uint64, result string) {
		ch <- prometheus.MustNewConstMetric(d, prometheus.CounterValue, float64(v), s.Namespace, s.Stream,
			s.Name, result)
	}
	gauge(statusMetric, 1, s.Status)
	if s.Status == StatusUnknown {
		return
	}
	gauge(lagMetric, float64(s.GetLag()))
	gauge(ageMetric, s.GetLagSeconds())
	if s.OldestUnsettledSeconds != nil {
		gauge(unsettledMetric, s.GetOldestUnsettledSeconds())
	}
	gauge(pendingMetric, float64(s.GetPending()))
	gauge(waitingMetric, float64(s.GetWaiting().GetCount()))
	gauge(depthMetric, float64(s.GetDlqDepth()))
	gauge(consumersMetric, float64(s.GetConsumerCount()))
	gauge(blockedMetric, float64(min(len(s.Blocked), 1)))
	for result, age := range t.sinceFailure {
		gauge(failedAgeMetric, age.Seconds(), result)
	}
	if t := s.Totals; t != nil {
		count(leasesMetric, t.Acked, "acked")
		count(leasesMetric, t.Nacked, "nacked")
		count(leasesMetric, t.LeasesEnded, "ended")
		count(failedMetric, t.DeadLettered, "dead_lettered")
		count(failedMetric, t.Discarded, "discarded")
		count(failedMetric, t.Expired, "expired")
	}
}
