package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"
)

// Parts of a benchmark.
const (
	partDeliver = "deliver" // closed loop, from submit to the recorded result of the POST
	partAccept  = "accept"  // closed loop, the durable acknowledgement alone
	partLatency = "latency" // open loop at a fixed rate
	partScale   = "scale"   // Sealane alone: many lanes, a backlog, a restart
	partIdle    = "idle"    // Sealane alone: three nodes with nothing to do
	partSoak    = "soak"    // Sealane alone: full load for a long time, and the history that it leaves
)

// sealaneDue names, in part latency, the runs with messages that are due later.
const sealaneDue = "sealane-due"

// bench is one run of the program.
type bench struct {
	o       options
	dir     string
	results *results
	part    part          // the one that is running
	startUp time.Duration // of the system that was started last
}

// run is one measured run of one system.
type run struct {
	System       string       `json:"system"`
	Part         string       `json:"part"`
	Round        int          `json:"round"`
	Messages     int          `json:"messages"`
	Rate         float64      `json:"rate"`                // messages per second, until every result was recorded
	AcceptedRate float64      `json:"accepted_rate"`       // messages per second, until every submit was acknowledged
	ClientCPU    float64      `json:"client_cpu_s"`        // seconds per 1 000 messages
	EngineCPU    float64      `json:"engine_cpu_s"`        // of all processes that do the work, forwarders too
	BusiestCPU   float64      `json:"busiest_cpu_s"`       // of the one among them that has most to do
	ReceiverCPU  float64      `json:"receiver_cpu_s"`      //
	WrittenBytes float64      `json:"written_bytes"`       // disk bytes per message
	Syncs        *float64     `json:"syncs,omitempty"`     // per 1 000 messages, as the system counts them
	Flushes      *float64     `json:"flushes,omitempty"`   // disk cache flushes by any process, per 1 000 messages
	Allocated    *float64     `json:"allocated,omitempty"` // bytes per message that Sealane's nodes took from their heaps
	PeakMemory   float64      `json:"peak_memory_mib"`
	EndMemory    float64      `json:"end_memory_mib"`
	KeptBytes    float64      `json:"kept_bytes"`  // on disk at the end, logs included, per message since the start
	StateBytes   float64      `json:"state_bytes"` // of those, Sealane's state, which stays until retention removes it
	Stolen       float64      `json:"stolen"`      // share of CPU time that the host gave to other machines
	Repeated     uint64       `json:"repeated"`    // requests beyond one for each message
	Retried      float64      `json:"retried"`     // requests failed on purpose, per 1 000 messages
	Handshakes   float64      `json:"handshakes"`  // TLS handshakes at the receiver, per 1 000 messages
	Wall         float64      `json:"wall_s"`      // from start-up to removal
	Accepted     *percentiles `json:"accepted,omitempty"`
	Requested    *percentiles `json:"requested,omitempty"`
	// Steps holds the durations of Sealane's internal steps, by histogram name.
	Steps map[string]took `json:"steps,omitempty"`
}

// each runs every system once per round. The order alternates between forwards and backwards, so that drift in the
// machine's speed affects all alike. A system that fails is reported and does not end the benchmark.
func (b *bench) each(ctx context.Context, part string, rounds int, systems []*contender, one func(context.Context, *contender) (run, error)) error {
	for round := range rounds {
		for i := range systems {
			c := systems[i]
			if round%2 == 1 {
				c = systems[len(systems)-1-i]
			}
			began := time.Now()
			r, err := one(ctx, c)
			if ctx.Err() != nil {
				return errors.Join(ctx.Err(), err)
			}
			if err != nil {
				fmt.Printf("%-8s %2d/%d  %-16s FAILED: %v\n", part, round+1, rounds, c.name, err)
				b.results.Failures = append(b.results.Failures, fmt.Sprintf("%s, part %s, round %d: %v", c.name, part, round+1, err))
				continue
			}
			r.System, r.Part, r.Round, r.Wall = c.name, part, round+1, time.Since(began).Seconds()
			b.results.Runs = append(b.results.Runs, r)
			fmt.Printf("%-8s %2d/%d  %-16s %s (took %.1f s, %.1f to start)\n",
				part, round+1, rounds, c.name, r.line(), r.Wall, b.startUp.Seconds())
		}
	}
	return nil
}

// line formats a run for the progress output.
func (r run) line() string {
	if r.Requested != nil {
		return fmt.Sprintf("accepted p50 %.2f p99 %.2f ms, requested p50 %.2f p99 %.2f ms", r.Accepted.P50, r.Accepted.P99, r.Requested.P50, r.Requested.P99)
	}
	if r.Accepted != nil {
		return fmt.Sprintf("%.2f ms of CPU a message, accepted p50 %.2f ms", r.EngineCPU, r.Accepted.P50)
	}
	return fmt.Sprintf("%.0f/s, %.0f MiB", r.Rate, r.PeakMemory)
}

// closed is a closed-loop run: start, warm up, measure, stop.
func (b *bench) closed(ctx context.Context, c *contender, deliver bool) (out run, err error) {
	s, err := b.openStage(ctx, c, deliver)
	if err != nil {
		return out, err
	}
	defer func() { err = errors.Join(err, s.close()) }()
	return b.measureClosed(ctx, c, s)
}

func (b *bench) measureClosed(ctx context.Context, c *contender, s *stage) (run, error) {
	if err := s.connect(ctx); err != nil {
		return run{}, fmt.Errorf("opening connections: %w", err)
	}
	if _, err := s.closedLoop(ctx, b.o.warmup); err != nil {
		return run{}, fmt.Errorf("warming up: %w", err)
	}
	out, err := b.profiled(ctx, b.part.name+"-"+c.name, s.engine, func() (run, error) {
		return s.meter(ctx, func() (span, error) { return s.closedLoop(ctx, b.o.run) })
	})
	if err != nil {
		return out, err
	}
	out.StateBytes = s.stateAtRest(ctx) / float64(max(s.total, 1))
	return out, nil
}

func (b *bench) deliver(ctx context.Context, systems []*contender) error {
	return b.each(ctx, partDeliver, b.rounds(), systems, func(ctx context.Context, c *contender) (run, error) { return b.closed(ctx, c, true) })
}

func (b *bench) accept(ctx context.Context, systems []*contender) error {
	return b.each(ctx, partAccept, b.rounds(), holding(systems), func(ctx context.Context, c *contender) (run, error) { return b.closed(ctx, c, false) })
}

func (b *bench) rounds() int { return cmp.Or(b.part.rounds, b.o.rounds) }

// fewer is the number of rounds for latencies.
func (b *bench) fewer() int { return cmp.Or(b.part.rounds, (b.o.rounds+1)/2) }

func holding(systems []*contender) (out []*contender) {
	for _, c := range systems {
		if c.holds {
			out = append(out, c)
		}
	}
	return out
}

// latency submits at a fixed rate, far below what the systems can do, and then, with Sealane, messages that are due later.
func (b *bench) latency(ctx context.Context, systems []*contender) error {
	err := b.each(ctx, partLatency, b.fewer(), holding(systems), func(ctx context.Context, c *contender) (run, error) { return b.open(ctx, c, stamped) })
	if err != nil {
		return err
	}
	for _, c := range systems {
		if c.name != "sealane" {
			continue
		}
		// Due in a second; the payload carries that time, so that the receiver measures from it.
		later := *c
		later.name, later.open = sealaneDue, func(ctx context.Context, s site) (engine, error) {
			e, err := c.open(ctx, s)
			if err == nil {
				e.(*sealane).due = dueOf
			}
			return e, err
		}
		return b.each(ctx, partLatency, b.fewer(), []*contender{&later}, func(ctx context.Context, c *contender) (run, error) {
			return b.open(ctx, c, func(t time.Time) []byte { return stamped(t.Add(time.Second)) })
		})
	}
	return nil
}

// open is an open-loop run.
func (b *bench) open(ctx context.Context, c *contender, stamp func(time.Time) []byte) (out run, err error) {
	s, err := b.openStage(ctx, c, true)
	if err != nil {
		return out, err
	}
	defer func() { err = errors.Join(err, s.close()) }()
	return b.measureLatency(ctx, c, s, b.o.rate, stamp)
}

// measureLatency warms a system up, and measures the times until acknowledgement and request at a fixed rate.
func (b *bench) measureLatency(
	ctx context.Context, c *contender, s *stage, rate int, stamp func(time.Time) []byte,
) (out run, err error) {
	if _, err := s.openLoop(ctx, rate, b.o.warmup, stamp); err != nil {
		return out, fmt.Errorf("warming up: %w", err)
	}
	if _, err := s.receiver.takeLags(ctx, "/"); err != nil { // discard the warm-up's lags
		return out, err
	}
	e, ours := s.engine.(*sealane)
	var before readings
	if ours {
		if before, err = e.allMetrics(ctx); err != nil {
			return out, err
		}
	}
	out, err = b.measureOpen(ctx, c, s, rate, stamp)
	if err != nil {
		return out, err
	}
	if ours {
		after, err := e.allMetrics(ctx)
		if err != nil {
			return out, err
		}
		out.Steps = stepsBetween(before, after)
	}
	requested, err := s.receiver.takeLags(ctx, "/")
	out.Requested = percentilesOf(requested)
	return out, err
}

// measureOpen measures a warm system at a fixed rate.
func (b *bench) measureOpen(
	ctx context.Context, c *contender, s *stage, rate int, payload func(time.Time) []byte,
) (run, error) {
	var accepted []time.Duration
	load := func() (_ span, err error) {
		began := time.Now()
		accepted, err = s.openLoop(ctx, rate, b.o.run, payload)
		return span{messages: len(accepted), accepted: time.Since(began), finished: time.Since(began)}, err
	}
	out, err := b.profiled(ctx, b.part.name+"-"+c.name, s.engine, func() (run, error) { return s.meter(ctx, load) })
	if err != nil {
		return out, err
	}
	out.Accepted = percentilesOf(accepted)
	return out, nil
}
