package main

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// Accessors for the metrics of a run.
func rate(r run) *float64         { return &r.Rate }
func acceptedRate(r run) *float64 { return &r.AcceptedRate }
func clientCPU(r run) *float64    { return &r.ClientCPU }
func engineCPU(r run) *float64    { return &r.EngineCPU }
func receiverCPU(r run) *float64  { return &r.ReceiverCPU }
func allCPU(r run) *float64       { return new(r.ClientCPU + r.EngineCPU + r.ReceiverCPU) }
func busiestCPU(r run) *float64   { return &r.BusiestCPU }
func endMemory(r run) *float64    { return &r.EndMemory }
func kept(r run) *float64         { return &r.KeptBytes }
func keptState(r run) *float64    { return &r.StateBytes }
func written(r run) *float64      { return &r.WrittenBytes }
func syncs(r run) *float64        { return r.Syncs }
func heap(r run) *float64         { return r.Allocated }
func flushes(r run) *float64      { return r.Flushes }
func memory(r run) *float64       { return &r.PeakMemory }

// page formats the results as one page of text.
func (r *results) page() string {
	var b strings.Builder
	fmt.Fprintf(&b, "SEALANE, MEASURED BESIDE WHAT PEOPLE USE  %s\n%s\n", r.Started.Format(time.RFC3339), r.Machine)
	if s := r.stolen(); s.High >= 0.01 {
		fmt.Fprintf(&b, "THE HOST GAVE %.0f %% OF THE PROCESSORS TO OTHER MACHINES in the median run, %.0f %% in the worst. Ratios within a round suffer less than rates.\n", 100*s.Median, 100*s.High)
	}
	b.WriteString("Messages of 256 bytes, every write synced. Medians of the rounds; [low, high] holds the true median with 95 % or more from six rounds on.\n")
	r.rates(&b, partDeliver, "END TO END: accepted durably, POST made, result durable. Closed loop.", "bare", rate)
	r.lifelikeTables(&b)
	r.rates(&b, partAccept, "ACCEPTED: durable acknowledgement alone. Closed loop.", "sealane", acceptedRate)
	r.adapterRates(&b)
	r.latencies(&b)
	r.tails(&b)
	r.lightTables(&b)
	r.distanceTable(&b)
	r.measuredDistances(&b)
	r.groupTables(&b)
	r.facts(&b)
	r.besideRelease(&b)
	r.goalTables(&b)
	r.notes(&b)
	return b.String()
}

// stolen returns the median CPU steal time of the runs. The interval is the full range.
func (r *results) stolen() estimate {
	var all []float64
	for _, x := range r.Runs {
		all = append(all, x.Stolen)
	}
	all = append(all, r.Stolen...)
	if len(all) == 0 {
		return estimate{}
	}
	e := estimateOf(all)
	e.Low, e.High = slices.Min(all), slices.Max(all)
	return e
}

// rates prints the table of a closed-loop part. bound is the system that the first ratio is relative to.
func (r *results) rates(b *strings.Builder, part, title, bound string, number func(run) *float64) {
	t := table{title: title, head: []string{
		"messages/s", "[low, high]", "of " + bound, "[low, high]", "Sealane's ratio", "[low, high]"}}
	cost := table{title: "  Costs. CPU seconds, syncs and flushes are for 1 000 messages, bytes for one.", head: []string{
		"all CPU", "client CPU", "engine CPU", "busiest node", "receiver CPU", "bytes written", "bytes kept", "in the state", "syncs", "flushes",
		"bytes allocated", "peak MiB", "MiB at the end"}}
	for _, s := range r.Systems {
		if !r.has(part, s.Name) {
			continue
		}
		m := func(format string, f func(run) *float64) string {
			return fmt.Sprintf(format, r.figure(part, s.Name, f).Median)
		}
		to, ours := r.ratio(part, s.Name, bound, number), r.ratio(part, counterpart(part, s), s.Name, number)
		e := r.figure(part, s.Name, number)
		t.add(s.Title, m("%.0f", number), fmt.Sprintf("[%.0f, %.0f]", e.Low, e.High),
			to.median(), to.interval(), ours.median(), ours.interval())
		cost.add(s.Title, m("%.3f", allCPU), m("%.3f", clientCPU), m("%.3f", engineCPU), m("%.3f", busiestCPU),
			m("%.3f", receiverCPU), m("%.0f", written), m("%.0f", kept), m("%.0f", keptState), r.figure(part, s.Name, syncs).orNot(),
			r.figure(part, s.Name, flushes).orNot(), r.figure(part, s.Name, heap).orNot(), m("%.0f", memory), m("%.0f", endMemory))
	}
	t.write(b)
	cost.write(b)
}

// table has a title for each row on the left, and numbers.
type table struct {
	title string
	head  []string
	rows  [][]string
}

func (t *table) add(title string, cells ...string) {
	t.rows = append(t.rows, append([]string{title}, cells...))
}

// write prints the table; one without rows is left out.
func (t *table) write(b *strings.Builder) {
	if len(t.rows) == 0 {
		return
	}
	fmt.Fprintf(b, "\n%s\n", t.title)
	rows := t.rows
	if t.head != nil {
		rows = append([][]string{append([]string{""}, t.head...)}, t.rows...)
	}
	wide := make([]int, len(rows[0]))
	for _, row := range rows {
		for i, cell := range row {
			wide[i] = max(wide[i], len(cell))
		}
	}
	for _, row := range rows {
		fmt.Fprintf(b, "  %-*s", wide[0], row[0])
		for i, cell := range row[1:] {
			fmt.Fprintf(b, "  %*s", wide[i+1], cell)
		}
		b.WriteByte('\n')
	}
}

func (e estimate) median() string {
	if e.Rounds == 0 {
		return "-"
	}
	return fmt.Sprintf("%.2f", e.Median)
}

func (e estimate) interval() string {
	if e.Rounds < 2 {
		return "-"
	}
	return fmt.Sprintf("[%.2f, %.2f]", e.Low, e.High)
}

// orNot formats a figure that not every system reports.
func (e estimate) orNot() string {
	if e.Rounds == 0 {
		return "?"
	}
	return fmt.Sprintf("%.1f", e.Median)
}

func (r *results) latencies(b *strings.Builder) {
	t := table{
		title: "LATENCY in ms at a fixed rate, whatever the answers take: until accepted durably | until the request reached the receiver.",
		head:  []string{"p50", "p90", "p99", "p99.9", "max", "|", "p50", "p90", "p99", "p99.9", "max"},
	}
	quantiles := []func(*percentiles) float64{
		func(p *percentiles) float64 { return p.P50 }, func(p *percentiles) float64 { return p.P90 }, func(p *percentiles) float64 { return p.P99 },
		func(p *percentiles) float64 { return p.P999 }, func(p *percentiles) float64 { return p.Max },
	}
	for _, s := range append(slices.Clone(r.Systems), system{Name: sealaneDue, Title: "Sealane, one node, from the due time of messages scheduled for later"}) {
		if !r.has(partLatency, s.Name) {
			continue
		}
		row := func(of func(run) *percentiles) (cells []string) {
			for _, q := range quantiles {
				cells = append(cells, r.figure(partLatency, s.Name, func(x run) *float64 {
					if of(x) == nil {
						return nil
					}
					return new(q(of(x)))
				}).median())
			}
			return cells
		}
		accepted := row(func(x run) *percentiles { return x.Accepted })
		t.add(s.Title, slices.Concat(accepted, []string{"|"}, row(func(x run) *percentiles { return x.Requested }))...)
	}
	t.write(b)
}

// value is the median, with its interval where there were several rounds.
func (f fact) value() string {
	if f.Rounds < 2 {
		return f.median()
	}
	return f.median() + " " + f.interval()
}

func (r *results) facts(b *strings.Builder) {
	t := table{title: "SCALE, Sealane alone"}
	for _, f := range r.Scale {
		t.add(f.What, f.value(), f.Unit)
	}
	t.write(b)
}

// notes lists what was not measured, what failed, what was repeated, and every setting.
func (r *results) notes(b *strings.Builder) {
	for _, s := range r.Systems {
		if s.NotHere != "" {
			fmt.Fprintf(b, "\nNOT HERE: %s: %s\n", s.Title, s.NotHere)
		}
	}
	for _, f := range r.Failures {
		fmt.Fprintf(b, "\nFAILED: %s\n", f)
	}
	for _, x := range r.Runs {
		if x.Repeated > 0 {
			fmt.Fprintf(b, "\nREPEATED: %s, part %s, round %d: %d requests more than messages\n", x.System, x.Part, x.Round, x.Repeated)
		}
	}
	r.settings(b)
	fmt.Fprintf(b, `
HOW
  Each run starts the system on an empty directory, loads it to warm it up, measures, and stops it. Rounds take the systems in turn,
  forwards and backwards; a ratio is taken within a round. At most %d submits wait for their acknowledgement. Client is the process
  that submits, engine all processes that store and forward, receiver the one that answers the POSTs. Bytes are those that the kernel
  had to bring to the disk, for one message. Syncs, for 1 000 messages, are as a system counts them itself; "?" is what cannot be told
  honestly. Flushes, for 1 000 messages, are those of the whole disk's cache: everybody's, also those of other programs. Memory counts
  shared pages once. Payloads are random hexadecimal text. Sealane's ratio is its rate divided by the row's, with as many
  nodes and the shards that -shards sets. The bare loop has no engine.
`, unanswered)
}

// settings prints each setting once, below all systems that have it.
func (r *results) settings(b *strings.Builder) {
	var lines, groups []string
	having := map[string][]string{}
	for _, s := range r.Systems {
		for _, line := range s.Settings {
			if having[line] == nil {
				lines = append(lines, line)
			}
			having[line] = append(having[line], s.Title)
		}
	}
	under := map[string][]string{}
	for _, line := range lines {
		group := strings.Join(having[line], " | ")
		if under[group] == nil {
			groups = append(groups, group)
		}
		under[group] = append(under[group], line)
	}
	b.WriteString("\nSETTINGS\n")
	for _, group := range groups {
		fmt.Fprintf(b, "  %s:\n", group)
		for _, line := range under[group] {
			fmt.Fprintf(b, "    %s\n", wrap(line, 128, "\n    "))
		}
	}
}

// wrap breaks a text between words.
func wrap(text string, width int, with string) string {
	var b strings.Builder
	at := 0
	for i, word := range strings.Fields(text) {
		switch {
		case at+1+len(word) > width:
			b.WriteString(with)
			at = 0
		case i > 0:
			b.WriteByte(' ')
			at++
		}
		b.WriteString(word)
		at += len(word)
	}
	return b.String()
}
