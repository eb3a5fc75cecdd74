package main

import (
	"fmt"
	"strings"
)

// goal is one number that Sealane is meant to reach, with what was measured.
type goal struct {
	what     string
	want     string
	measured string
	met      bool
}

// goals compares the results with what Sealane is meant to reach. What was not measured in this run is left out.
func (r *results) goals() (out []goal) {
	add := func(what string, e estimate, format string, limit float64, atLeast bool) {
		if e.Rounds == 0 {
			return
		}
		sign, met := "<", e.Median < limit
		if atLeast {
			sign, met = ">", e.Median > limit
		}
		out = append(out, goal{what, sign + " " + fmt.Sprintf(format, limit), fmt.Sprintf(format, e.Median), met})
	}
	add("end to end, one node, to the bare loop", r.ratio(partDeliver, "sealane", "bare", rate), "%.2f", 0.5, true)
	for _, s := range r.Systems {
		if s.Peer && !strings.HasPrefix(s.Name, "nats-r3") {
			add("end to end, one node, to "+s.Title, r.ratio(partDeliver, "sealane", s.Name, rate), "%.2f", 1, true)
		}
	}
	add("CPU s for 1 000 messages, all parts", r.figure(partDeliver, "sealane", allCPU), "%.3f", 0.1, false)
	for _, s := range r.Systems {
		if strings.HasPrefix(s.Name, "nats-r3") {
			add("end to end, three nodes, to "+s.Title, r.ratio(partDeliver, "sealane-3", s.Name, rate), "%.2f", 1, true)
		}
	}
	add("accepted, one node, to NATS JetStream R1, 1 stream", r.ratio(partAccept, "sealane", "nats-r1-1", acceptedRate), "%.2f", 5, true)
	add("accepted, one node, to NATS JetStream R1, 8 streams", r.ratio(partAccept, "sealane", "nats-r1-8", acceptedRate), "%.2f", 1.5, true)
	late := func(name string, of func(run) float64) estimate {
		return r.figure(partLatency, name, func(x run) *float64 { return ptr(of(x)) })
	}
	add("until accepted, p99 ms", late("sealane", func(x run) float64 { return x.Accepted.P99 }), "%.2f", 5, false)
	add("until requested, p50 ms", late("sealane", func(x run) float64 { return x.Requested.P50 }), "%.2f", 1.5, false)
	add("until requested, p99 ms", late("sealane", func(x run) float64 { return x.Requested.P99 }), "%.2f", 5, false)
	add("from due to requested, p99 ms", late(sealaneDue, func(x run) float64 { return x.Requested.P99 }), "%.2f", 10, false)
	r.groupGoals(add)
	for _, f := range r.Scale {
		if f.Limit != nil {
			add(f.What+", "+f.Unit, f.estimate, "%.2f", *f.Limit, f.AtLeast)
		}
	}
	return out
}

func (r *results) goalTable(b *strings.Builder) {
	t := table{title: "GOALS", head: []string{"goal", "measured", ""}}
	for _, g := range r.goals() {
		verdict := "met"
		if !g.met {
			verdict = "NOT MET"
		}
		t.add(g.what, g.want, g.measured, verdict)
	}
	t.write(b)
}
