package main

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// Products. Each runs in one or more configurations.
const (
	productSealane   = "Sealane"
	productRelease   = "Sealane's earlier release"
	productBare      = "bare loop"
	productJetStream = "JetStream"
	productRabbitMQ  = "RabbitMQ"
	productRedis     = "Redis Streams"
)

// goalRate is the rate, in messages a second, for which the goals on latency are set.
const goalRate = 1000

// measure is one metric of a part's runs.
type measure struct {
	title  string
	part   string
	number func(run) *float64
	cost   bool     // less is better
	rankBy *measure // the measure that selects a peer's best configuration, if not this one
}

var (
	deliverRate   = measure{title: "messages/s end to end", part: partDeliver, number: rate}
	lifelikeRate  = measure{title: "messages/s, lifelike load", part: partLifelike, number: rate}
	acceptRate    = measure{title: "messages/s accepted", part: partAccept, number: acceptedRate}
	consumeRate   = measure{title: "entries/s through a consumer group", part: groupRate, number: rate}
	deliverCPU    = measure{title: "CPU s for 1 000 messages, all processes", part: partDeliver, number: allCPU, cost: true}
	peakMemory    = measure{title: "peak memory, MiB", part: partDeliver, number: memory, cost: true, rankBy: &deliverRate}
	acceptedMid   = measure{title: "p50 ms until accepted", part: partLatency, number: acceptedP50, cost: true}
	acceptedTail  = measure{title: "p99 ms until accepted", part: partLatency, number: acceptedP99, cost: true}
	requestedTail = measure{title: "p99 ms until requested", part: partLatency, number: requestedP99, cost: true}
)

func acceptedP50(x run) *float64  { return &x.Accepted.P50 }
func acceptedP99(x run) *float64  { return &x.Accepted.P99 }
func requestedP99(x run) *float64 { return &x.Requested.P99 }

// ranked lists the measured systems with the given number of nodes, best median first.
func (r *results) ranked(m measure, nodes int) []system {
	out := slices.DeleteFunc(slices.Clone(r.Systems), func(s system) bool { return s.Nodes != nodes || !r.has(m.part, s.Name) })
	slices.SortStableFunc(out, func(a, b system) int {
		if !m.cost {
			a, b = b, a
		}
		return cmp.Compare(r.figure(m.part, a.Name, m.number).Median, r.figure(m.part, b.Name, m.number).Median)
	})
	return out
}

// best gives each product's best configuration among those that match. The median over all rounds decides: taking the
// best of each round would reward a product for having many configurations.
func (r *results) best(m measure, nodes int, match func(system) bool) (out []system) {
	for _, s := range r.ranked(*cmp.Or(m.rankBy, &m), nodes) {
		if match(s) && !slices.ContainsFunc(out, func(o system) bool { return o.Product == s.Product }) {
			out = append(out, s)
		}
	}
	return out
}

func isPeer(s system) bool { return s.Peer }

func ofProduct(product string) func(system) bool {
	return func(s system) bool { return s.Product == product }
}

func named(names ...string) func(system) bool {
	return func(s system) bool { return slices.Contains(names, s.Name) }
}

// ratioGoal bounds the ratio of Sealane's figure to that of each matching product's best configuration.
type ratioGoal struct {
	measure
	nodes int
	to    func(system) bool
	limit float64
}

var mainGoals = []ratioGoal{
	{deliverRate, 3, isPeer, 1},
	{deliverRate, 3, named("nats-r3-1"), 1},
	{deliverRate, 3, named("nats-r3-8"), 1},
	{lifelikeRate, 3, named("nats-r3-1"), 1},
	{lifelikeRate, 1, ofProduct(productRabbitMQ), 1.3},
	{deliverRate, 1, isPeer, 1.3},
	{deliverRate, 1, ofProduct(productBare), 0.5},
	{peakMemory, 1, ofProduct(productRabbitMQ), 1},
	{consumeRate, 1, ofProduct(productJetStream), 1.3},
	{consumeRate, 3, named("group-nats-r3-1"), 1},
	{consumeRate, 3, named("group-nats-r3-1-dedup"), 1},
	{consumeRate, 1, ofProduct(productRedis), 0.5},
	{acceptedTail, 1, ofProduct(productRabbitMQ), 1},
	{requestedTail, 1, ofProduct(productRabbitMQ), 1},
	{acceptedMid, 3, ofProduct(productJetStream), 1},
	{acceptedTail, 3, ofProduct(productJetStream), 1},
	{requestedTail, 3, ofProduct(productJetStream), 1},
}

var furtherGoals = []ratioGoal{
	{consumeRate, 3, ofProduct(productJetStream), 1.3},
	{deliverRate, 3, named("nats-r3-1-double", "nats-r3-8-double"), 1.3},
	{acceptRate, 1, named("nats-r1-1"), 5},
	{acceptRate, 1, named("nats-r1-8"), 1.5},
}

// judged are the configurations of Sealane that goals apply to: those that submit through a stream.
var judged = named("sealane", "sealane-16", "sealane-3", "sealane-3-16", sealaneGroup, sealaneGroupOfThree)

// goal is a target for Sealane, with the measured value.
type goal struct {
	what     string
	measured estimate
	limit    float64
	atLeast  bool
}

func (g goal) verdict() string {
	meets := func(v float64) bool { return v == g.limit || (v > g.limit) == g.atLeast }
	verdict := "NOT MET"
	if meets(g.measured.Median) {
		verdict = "met"
	}
	if meets(g.measured.Low) != meets(g.measured.High) {
		verdict += ", within noise"
	} else if g.measured.Rounds == 1 {
		verdict += ", in one round"
	}
	return verdict
}

// judge evaluates the goals. It omits those that this run did not measure.
func (r *results) judge(goals []ratioGoal) (out []goal) {
	for _, ours := range r.Systems {
		for _, g := range goals {
			if !judged(ours) || ours.Nodes != g.nodes || g.part == partLatency && r.Rate != goalRate {
				continue
			}
			for _, peer := range r.best(g.measure, g.nodes, g.to) {
				what := fmt.Sprintf("%s / %s: %s", ours.Title, peer.Title, g.title)
				row := goal{what, r.ratio(g.part, ours.Name, peer.Name, g.number), g.limit, !g.cost}
				if row.measured.Rounds > 0 && !slices.Contains(out, row) {
					out = append(out, row)
				}
			}
		}
	}
	return out
}

// besideRelease compares each configuration with the same one of the binary in -release.
func (r *results) besideRelease(b *strings.Builder) {
	t := table{
		title: "BESIDE THE EARLIER RELEASE: this binary's figure divided by the release's.",
		head:  []string{"ratio", "[low, high]", "rounds"},
	}
	for _, m := range append([]measure{lightCPU, lightEventsCPU, acceptedMid, deliverRate, peakMemory}, distanceRates...) {
		for _, s := range r.Systems {
			suffix, ours := strings.CutPrefix(s.Name, "sealane")
			e := r.ratio(m.part, s.Name, "release"+suffix, m.number)
			if ours && e.Rounds > 0 {
				t.add(s.Title+": "+m.title, e.median(), e.interval(), fmt.Sprint(e.Rounds))
			}
		}
	}
	t.write(b)
}

func (r *results) goalTables(b *strings.Builder) {
	first, further := r.judge(mainGoals), r.judge(furtherGoals)
	first = append(first, r.judge(distanceGoals())...)
	first = append(first, goal{"REST submits / streamed ones: messages/s end to end", r.ratio(partDeliver, "sealane-rest", "sealane", rate), 0.6, true})
	if r.Rate == goalRate {
		further = append(further,
			goal{"p99 ms from due to requested", r.figure(partLatency, sealaneDue, requestedP99), 10, false},
			goal{"p99 ms from publish to handler", r.figure(groupLatency, sealaneGroup, requestedP99), 10, false},
			goal{"p99 ms from publish to handler, three nodes", r.figure(groupLatency, sealaneGroupOfThree, requestedP99), 10, false})
	}
	for _, f := range r.Scale {
		if f.Limit == nil {
			continue
		}
		if g := (goal{f.What + ", " + f.Unit, f.estimate, *f.Limit, f.AtLeast}); f.Part == partIdle {
			first = append(first, g)
		} else {
			further = append(further, g)
		}
	}
	writeGoals(b, "GOALS: ratios to the bare loop, and to each peer's fastest durable configuration in this run, with as many nodes.", first)
	writeGoals(b, "FURTHER GOALS", further)
}

func writeGoals(b *strings.Builder, title string, goals []goal) {
	t := table{title: title, head: []string{"goal", "measured", "[low, high]", "rounds", ""}}
	for _, g := range goals {
		sign := "<="
		if g.atLeast {
			sign = ">="
		}
		if e := g.measured; e.Rounds > 0 {
			t.add(g.what, fmt.Sprintf("%s %.2f", sign, g.limit), e.median(), e.interval(), fmt.Sprint(e.Rounds), g.verdict())
		}
	}
	t.write(b)
}
