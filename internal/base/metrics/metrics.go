package metrics

import (
	"math"
	"regexp"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"

	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/base/tracing"
	"github.com/sealane/sealane/internal/catalog/plan"
	"github.com/sealane/sealane/lane"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/replication"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/host"
	"github.com/sealane/sealane/shard/record"
)

// Values of the result label of the submit counter.
const (
	ResultAccepted     = "accepted"
	ResultDeduplicated = "deduplicated"
	resultInvalid      = "invalid"      // refused by request validation
	ResultRejected     = "rejected"     // refused by the shard at apply
	ResultNotAccepted  = "not_accepted" // the log did not take it
	resultMaybe        = "maybe_accepted"
)

// Metrics are a node's instruments. A label value comes from a closed set or is a shard's number or a destination's
// name. It is never an id, a URL or free text.
type Metrics struct {
	Registry *prometheus.Registry

	submits       map[string]prometheus.Counter
	attempts      [5]prometheus.Counter // by sideEffectOf
	dispositions  [8]prometheus.Counter // by policy.Disposition
	admissions    prometheus.Counter
	ended         [10]prometheus.Counter // by record.GenerationState
	resolved      [5]prometheus.Counter  // by sideEffectOf
	exports       [5]prometheus.Counter  // by sideEffectOf
	probes        [4]prometheus.Counter  // by policy.ProbeAnswer
	contradicted  prometheus.Counter
	transitions   map[lane.CircuitPhase]prometheus.Counter
	dueToSent     prometheus.Histogram
	requestTook   prometheus.Histogram
	claims        prometheus.Counter
	dropped       *prometheus.CounterVec
	notSent       *prometheus.CounterVec
	connectFailed *prometheus.CounterVec
	recovered     prometheus.Counter
	readErrors    prometheus.Counter
	Calls         *prometheus.CounterVec
	Spans         map[tracing.Result]prometheus.Counter

	proposalCommands prometheus.Histogram
	proposalQueued   prometheus.Histogram
	proposalTook     prometheus.Histogram
	applyTook        prometheus.Histogram
	proposalErrors   *prometheus.CounterVec
	refused          *prometheus.CounterVec
	snapshots        *prometheus.CounterVec

	steps   *prometheus.CounterVec
	filling prometheus.Gauge
}

// waitForCPU measures how long runnable goroutines waited for a processor. It is the first thing to check when
// everything is late at once.
var waitForCPU = collectors.GoRuntimeMetricsRule{Matcher: regexp.MustCompile(`^/sched/latencies:seconds$`)}

// New makes a node's metrics in a registry of their own, so that several nodes fit one process.
func New() *Metrics {
	m := &Metrics{Registry: prometheus.NewRegistry()}
	m.Register(m.Registry)
	m.Registry.MustRegister(
		collectors.NewGoCollector(collectors.WithGoCollectorRuntimeMetrics(waitForCPU)),
		collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}),
	)
	return m
}

// Register creates all metric families and registers them. It panics if a name is already registered.
func (m *Metrics) Register(r prometheus.Registerer) {
	counter := func(name, help string) prometheus.Counter {
		c := prometheus.NewCounter(prometheus.CounterOpts{Name: "sealane_" + name, Help: help})
		r.MustRegister(c)
		return c
	}
	vector := func(name, help string, labels ...string) *prometheus.CounterVec {
		c := prometheus.NewCounterVec(prometheus.CounterOpts{Name: "sealane_" + name, Help: help}, labels)
		r.MustRegister(c)
		return c
	}
	histogram := func(name, help string, buckets []float64) prometheus.Histogram {
		h := prometheus.NewHistogram(prometheus.HistogramOpts{Name: "sealane_" + name, Help: help, Buckets: buckets})
		r.MustRegister(h)
		return h
	}
	m.registerDelivery(counter, vector, histogram)

	m.proposalCommands = histogram("proposal_commands", "Commands packed into one log entry.",
		prometheus.ExponentialBuckets(1, 2, 10))
	m.proposalQueued = histogram("proposal_queued_seconds",
		"Time the oldest command of an entry had waited when it was packed.", latencyBuckets())
	m.proposalTook = histogram("proposal_seconds", "Time from queueing the oldest command of an entry to its answers.",
		latencyBuckets())
	m.applyTook = histogram("apply_batch_seconds", "Time to apply and commit one batch of entries to the state.",
		latencyBuckets())
	m.proposalErrors = vector("proposal_errors_total",
		"Log entries whose commands got no verdict, by certainty.", "certainty")
	m.refused = vector("proposals_refused_total", "Proposals that did not get into the queue, by class.", "class")
	m.snapshots = vector("snapshots_total", "Snapshot markers, by result.", "result")
	m.steps = vector("membership_steps_total",
		"Steps of the membership driver, by kind and result. Counted at the control group's leader.", "kind", "result")
	m.filling = prometheus.NewGauge(prometheus.GaugeOpts{
		Name: "sealane_replicas_filling",
		Help: "Replicas that are being brought up, at the control group's leader.",
	})
	r.MustRegister(m.filling)
	m.Calls = vector("calls_total", "Calls answered, by protocol (the label door), method and code.",
		"door", "method", "code")
	for _, class := range []replication.Class{replication.Client, replication.Engine} {
		m.refused.WithLabelValues(class.String())
	}
}

// registerDelivery creates the metric families about deliveries. For labels with a fixed set of values, all series
// exist from the start, so that a rate over them includes the first event.
func (m *Metrics) registerDelivery(
	counter func(string, string) prometheus.Counter,
	vector func(string, string, ...string) *prometheus.CounterVec,
	histogram func(string, string, []float64) prometheus.Histogram,
) {
	submits := vector("submits_total", "Submits, by result.", "result")
	m.submits = make(map[string]prometheus.Counter)
	for _, result := range []string{
		ResultAccepted, ResultDeduplicated, resultInvalid, ResultRejected, ResultNotAccepted, resultMaybe,
	} {
		m.submits[result] = submits.WithLabelValues(result)
	}
	attempts := vector("attempts_total",
		"Attempts that got their initial outcome, by side effect. unknown is neither success nor failure.",
		"side_effect")
	exports := vector("export_attempts_total",
		"Attempts to export a dead letter that got their initial outcome, by side effect.", "side_effect")
	resolved := vector("resolutions_total", "Unknown attempts that evidence or an operator decided, by side effect.",
		"side_effect")
	for s := policy.Published; s <= receiverError; s++ {
		label := strings.ToLower(s.String())
		if s == receiverError {
			label = strings.ToLower(record.SideEffectReceiverError)
		}
		m.attempts[s] = attempts.WithLabelValues(label)
		m.exports[s] = exports.WithLabelValues(label)
		if s != policy.Unknown {
			m.resolved[s] = resolved.WithLabelValues(label)
		}
	}
	dispositions := vector("attempt_dispositions_total", "Attempts that got their initial outcome, by disposition.",
		"disposition")
	for d := policy.OK; d <= policy.AdapterBug; d++ {
		m.dispositions[d] = dispositions.WithLabelValues(strings.ToLower(d.String()))
	}
	ended := vector("generations_ended_total", "Generations that ended, by state.", "state")
	for s := record.StateDelivered; s <= record.StateSuperseded; s++ {
		m.ended[s] = ended.WithLabelValues(strings.ToLower(s.String()))
	}
	transitions := vector("circuit_transitions_total", "Changes of a target's circuit, by the phase it went to.", "to")
	m.transitions = make(map[lane.CircuitPhase]prometheus.Counter)
	for p := lane.CircuitClosed; p <= lane.CircuitHalfOpen; p++ {
		m.transitions[p] = transitions.WithLabelValues(strings.ToLower(p.String()))
	}
	probes := vector("probes_total",
		"Questions to receivers about unknown attempts, by answer. They are no attempts.", "answer")
	for a, answer := range [len(m.probes)]string{
		policy.ProbeUnanswered: "no_answer",
		policy.ProbeFound:      "found",
		policy.ProbeAbsent:     "absent",
		policy.ProbeOther:      "no_statement",
	} {
		m.probes[a] = probes.WithLabelValues(answer)
	}
	m.admissions = counter("admissions_total", "Attempts admitted: the point of no return.")
	m.contradicted = counter("evidence_contradictions_total", "Evidence that contradicted an earlier decision.")
	m.dueToSent = histogram("due_to_sent_seconds",
		"Time from an attempt's due time until its request was handed to its connection.", latencyBuckets())
	m.requestTook = histogram("request_seconds",
		"Time from handing a request to its connection until its outcome was known.", latencyBuckets())
	m.claims = counter("admissions_proposed_total", "Admissions proposed to the log.")
	m.dropped = vector("claims_dropped_total", "Admissions that the log refused, by the check that failed.", "check")
	m.notSent = vector("admitted_not_sent_total", "Admitted attempts that were never sent, by cause.", "cause")
	m.connectFailed = vector("connect_failures_total", "Connections that could not be made, by class.", "class")
	spans := vector("spans_total",
		"Spans that ended, by result: exported, or dropped because the queue was full "+
			"or the collector did not take them.", "result")
	m.Spans = make(map[tracing.Result]prometheus.Counter)
	for _, result := range tracing.Results {
		m.Spans[result] = spans.WithLabelValues(string(result))
	}
	m.readErrors = counter("metric_read_errors_total", "Reads for metrics that failed.")
	m.recovered = counter("recovered_unknown_total",
		"Attempts of an earlier process or leader that were recorded UNKNOWN.")
}

// latencyBuckets go from 50 microseconds to about 100 seconds. Each bound is 1.41 times the one before, so the middle
// of a bucket is within about 20% of every latency in it.
func latencyBuckets() []float64 { return prometheus.ExponentialBuckets(50e-6, math.Sqrt2, 43) }

// Submitted counts one submit by its result.
func (m *Metrics) Submitted(res command.Result, err error) { m.submits[ResultOf(res, err)].Inc() }

// ResultOf returns the result label of a proposed submit.
func ResultOf(res command.Result, err error) string {
	switch {
	case err == nil && res.Rejected != nil:
		return ResultRejected
	case err == nil && res.Deduplicated:
		return ResultDeduplicated
	case err == nil:
		return ResultAccepted
	case apierr.NotAccepted(err):
		return ResultNotAccepted
	}
	return resultMaybe
}

// Traced counts spans by their result.
func (m *Metrics) Traced(r tracing.Result, spans int) { m.Spans[r].Add(float64(spans)) }

// Probed counts a receiver's answer to a probe about UNKNOWN attempts.
func (m *Metrics) Probed(a policy.ProbeAnswer) { inc(m.probes[:], int(a)) }

// receiverError is the index of the counters for RECEIVER_ERROR, which the state machine treats as NOT_PUBLISHED.
const receiverError = policy.Unknown + 1

func sideEffectOf(e *command.Effect) int {
	if e.ReceiverError {
		return int(receiverError)
	}
	return int(e.SideEffect)
}

// Count updates the counters of admissions, outcomes, exports and finished generations from effects, which are a
// shard's reports of what its applied log entries changed. It runs on the apply goroutine.
func (m *Metrics) Count(effects []command.Effect) {
	for i := range effects {
		e := &effects[i]
		if e.Export {
			if e.Kind == command.EffectSettled && e.First {
				inc(m.exports[:], sideEffectOf(e))
			}
			continue
		}
		switch e.Kind {
		case command.EffectAdmitted:
			m.admissions.Inc()
		case command.EffectSettled:
			if !e.First {
				inc(m.resolved[:], sideEffectOf(e))
				continue
			}
			inc(m.attempts[:], sideEffectOf(e))
			inc(m.dispositions[:], int(e.Disposition))
		case command.EffectTerminal:
			inc(m.ended[:], int(e.State))
		case command.EffectContradiction:
			m.contradicted.Inc()
		}
	}
}

func inc(counters []prometheus.Counter, i int) {
	if i >= 0 && i < len(counters) && counters[i] != nil {
		counters[i].Inc()
	}
}

// Circuits detects circuit breaker transitions in the effects of one shard. It remembers only circuits that are not
// closed, so its memory is bounded by the number of failing targets. Only the replica's apply goroutine may use it.
type Circuits struct {
	phases map[circuitKey]lane.CircuitPhase
}

type circuitKey struct {
	lane   record.LaneID
	target record.TargetID
}

// Observe reads the lanes whose circuits may have changed, counts the changes, and calls changed for each.
func (c *Circuits) Observe(
	m *Metrics, r record.Reader, effects []command.Effect, changed func(*record.LaneRecord, *record.TargetRecord),
) {
	for i := range effects {
		e := &effects[i]
		if e.Kind != command.EffectLane || e.Target == 0 {
			continue
		}
		rec, ok, err := record.GetLane(r, e.Lane)
		if err != nil {
			m.readErrors.Inc() // only a count is lost; other readers of the lane get the error themselves
			continue
		}
		key := circuitKey{lane: e.Lane, target: e.Target}
		if t := rec.Target(e.Target); ok && t != nil {
			if c.phases[key] != t.Circuit.Phase {
				changed(&rec, t)
			}
			c.now(m, key, t.Circuit.Phase)
		} else {
			delete(c.phases, key) // the lane has dropped the target
		}
	}
}

func (c *Circuits) now(m *Metrics, k circuitKey, phase lane.CircuitPhase) {
	if c.phases[k] == phase {
		return
	}
	m.transitions[phase].Inc()
	if phase == lane.CircuitClosed {
		delete(c.phases, k)
		return
	}
	if c.phases == nil {
		c.phases = make(map[circuitKey]lane.CircuitPhase)
	}
	c.phases[k] = phase
}

// Host returns the observer through which a shard's Host updates the delivery metrics.
func (m *Metrics) Host() host.Observer { return hostObserver{m} }

type hostObserver struct{ m *Metrics }

func (o hostObserver) Claimed(n int)             { o.m.claims.Add(float64(n)) }
func (o hostObserver) ClaimDropped(check string) { o.m.dropped.WithLabelValues(check).Inc() }

func (o hostObserver) Sent(_ host.LaneName, lag time.Duration) {
	o.m.dueToSent.Observe(max(lag, 0).Seconds())
}

func (o hostObserver) NotSent(_ host.LaneName, why host.NotSentCause) {
	o.m.notSent.WithLabelValues(strings.ToLower(string(why))).Inc()
}

// Returned records how long a request to a receiver took. It does not count the attempt's outcome: Metrics.Count does
// that once the outcome is applied from the log.
func (o hostObserver) Returned(_ host.LaneName, took time.Duration) {
	o.m.requestTook.Observe(took.Seconds())
}

func (o hostObserver) ConnectFailed(_ host.LaneName, class string) {
	o.m.connectFailed.WithLabelValues(strings.ToLower(class)).Inc()
}

func (o hostObserver) Recovered(n int) { o.m.recovered.Add(float64(n)) }

// Replication returns the observer through which a Raft group updates the replication metrics. The numbers of all
// groups go into the same series.
func (m *Metrics) Replication() replication.Observer { return groupObserver{m} }

type groupObserver struct{ m *Metrics }

func (o groupObserver) EntryProposed(commands, _ int, waited time.Duration) {
	o.m.proposalCommands.Observe(float64(commands))
	o.m.proposalQueued.Observe(waited.Seconds())
}

func (o groupObserver) EntryAnswered(_ int, took time.Duration, err error) {
	switch {
	case err == nil:
		o.m.proposalTook.Observe(took.Seconds())
	case replication.NotAccepted(err):
		o.m.proposalErrors.WithLabelValues("not_accepted").Inc()
	default:
		o.m.proposalErrors.WithLabelValues("maybe_accepted").Inc()
	}
}

func (o groupObserver) BatchApplied(_, _, _ int, took time.Duration) {
	o.m.applyTook.Observe(took.Seconds())
}

func (o groupObserver) SnapshotTaken(_ uint64, _ time.Duration, err error) {
	if err != nil {
		o.m.snapshots.WithLabelValues("failed").Inc()
		return
	}
	o.m.snapshots.WithLabelValues("taken").Inc()
}

func (o groupObserver) Refused(class replication.Class, _ error) {
	o.m.refused.WithLabelValues(class.String()).Inc()
}

// MembershipStep counts a step of the membership driver, which moves replicas and leaderships between nodes.
func (m *Metrics) MembershipStep(kind plan.StepKind, err error) {
	result := "done"
	if err != nil {
		result = "failed"
	}
	m.steps.WithLabelValues(strings.ToLower(kind.String()), result).Inc()
}

// ReplicasFilling records the number of replicas that are to become voters.
func (m *Metrics) ReplicasFilling(replicas int) { m.filling.Set(float64(replicas)) }

// InvalidSubmits counts submits that were refused before they were proposed.
func (m *Metrics) InvalidSubmits(count int) { m.submits[resultInvalid].Add(float64(count)) }
