package main

import (
	"context"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
)

// steps lists, in order, the node's histograms that together cover a message's path from submit to outcome.
var steps = []struct{ family, title string }{
	{"sealane_proposal_queued_seconds", "waiting to be packed into a log entry"},
	{"sealane_storage_fsync_seconds", "one sync of the log"},
	{"sealane_proposal_seconds", "queue, log, sync, replication, apply"},
	{"sealane_apply_batch_seconds", "  of it: apply and commit to the state"},
	{"sealane_due_to_sent_seconds", "from due to handed to its connection"},
	{"sealane_request_seconds", "the request, until its outcome is known"},
	{"go_sched_latencies_seconds", "any goroutine that waited for a processor"},
}

// took is how long one step took during a run, in milliseconds.
type took struct {
	P50 float64 `json:"p50_ms"`
	P99 float64 `json:"p99_ms"`
}

// allMetrics adds up the metrics of all nodes.
func (e *sealane) allMetrics(ctx context.Context) (readings, error) {
	all := readings{}
	for _, addr := range e.http {
		m, err := metrics(ctx, addr)
		if err != nil {
			return nil, err
		}
		for series, v := range m {
			all[series] += v
		}
	}
	return all, nil
}

// stepsBetween compares two readings.
func stepsBetween(before, after readings) map[string]took {
	out := map[string]took{}
	for _, s := range steps {
		buckets := map[float64]float64{} // by upper bound: how many were at most that long
		for series, v := range after {
			rest, ok := strings.CutPrefix(series, s.family+`_bucket{le="`)
			if !ok {
				continue
			}
			if le, err := strconv.ParseFloat(strings.TrimSuffix(rest, `"}`), 64); err == nil {
				buckets[le] = v - before[series]
			}
		}
		if len(buckets) > 0 {
			out[s.family] = took{P50: 1000 * quantile(buckets, .5), P99: 1000 * quantile(buckets, .99)}
		}
	}
	return out
}

// quantile assumes that values are spread evenly within a bucket.
func quantile(buckets map[float64]float64, q float64) float64 {
	bounds := slices.Sorted(maps.Keys(buckets))
	want := q * buckets[bounds[len(bounds)-1]]
	low, below := 0.0, 0.0
	for _, le := range bounds {
		n := buckets[le]
		if n >= want && n > below {
			if math.IsInf(le, 1) {
				return low
			}
			return low + (le-low)*(want-below)/(n-below)
		}
		low, below = le, n
	}
	return low
}

// tails prints the table that breaks latency down by step.
func (r *results) tails(b *strings.Builder) {
	t := table{title: "WHERE THE TIME GOES, in ms at that rate: p50, p99, from the nodes' own histograms (to within a fifth). Steps overlap."}
	type column struct{ name, title string }
	var systems []column
	for _, s := range r.Systems {
		if len(r.of(partLatency, s.Name, func(x run) *float64 { return step(x, steps[0].family, took.median) })) > 0 {
			systems = append(systems, column{s.Name, s.Title})
		}
	}
	for _, s := range systems {
		t.head = append(t.head, s.title, "")
	}
	for _, s := range steps {
		var cells []string
		for _, c := range systems {
			for _, of := range []func(took) float64{took.median, took.tail} {
				cells = append(cells, r.figure(partLatency, c.name, func(x run) *float64 { return step(x, s.family, of) }).median())
			}
		}
		if len(cells) > 0 {
			t.add(s.title, cells...)
		}
	}
	t.write(b)
}

func (t took) median() float64 { return t.P50 }
func (t took) tail() float64   { return t.P99 }

func step(x run, family string, of func(took) float64) *float64 {
	t, ok := x.Steps[family]
	if !ok {
		return nil
	}
	return new(of(t))
}
