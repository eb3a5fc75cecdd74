package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
)

// These parts measure what a message costs when it is alone in its log entry, as it is far below saturation.
const (
	partLight       = "light"        // submits to destinations with the default settings
	partLightEvents = "light-events" // customers' events, published over REST
)

const (
	lightRate      = 200 // messages a second
	lightCustomers = 200
)

var (
	lightCPU = measure{
		title: fmt.Sprintf("CPU ms a message at %d/s", lightRate), part: partLight, number: engineCPU, cost: true,
	}
	lightEventsCPU = measure{
		title: fmt.Sprintf("CPU ms an event at %d/s", lightRate), part: partLightEvents, number: engineCPU, cost: true,
	}
)

func (b *bench) light(ctx context.Context, systems []*contender) error {
	systems = slices.DeleteFunc(systems, func(c *contender) bool { return !c.holds || c.unary })
	return b.each(ctx, partLight, b.rounds(), systems, b.lightRun)
}

func (b *bench) lightEvents(ctx context.Context, systems []*contender) error {
	systems = slices.DeleteFunc(systems, func(c *contender) bool { return !c.holds || c.unary || c.peer })
	return b.each(ctx, partLightEvents, b.rounds(), systems, b.lightRun)
}

func (b *bench) lightRun(ctx context.Context, c *contender) (out run, err error) {
	s, err := b.openStage(ctx, c, true)
	if err != nil {
		return out, err
	}
	defer func() { err = errors.Join(err, s.close()) }()
	warmup := b.o.warmup
	if s.receiver.target.Events {
		if err := s.engine.(*sealane).signUpAll(ctx, s.receiver.target, lightCustomers, 1); err != nil {
			return out, err
		}
		// The first event of a customer opens a lane and a connection, which the measurement must not include.
		warmup += lightCustomers * time.Second / lightRate
	}
	payload := func(time.Time) []byte { return s.payload() }
	if _, err := s.openLoop(ctx, lightRate, warmup, payload); err != nil {
		return out, fmt.Errorf("warming up: %w", err)
	}
	return b.measureOpen(ctx, c, s, lightRate, payload)
}

func (r *results) lightTables(b *strings.Builder) {
	titles := map[string]string{partLight: "submits", partLightEvents: "customers' events"}
	for _, part := range []string{partLight, partLightEvents} {
		t := table{
			title: fmt.Sprintf("LIGHT LOAD: %d %s a second. CPU and syncs are those of all servers.", lightRate, titles[part]),
			head:  []string{"CPU ms a message", "[low, high]", "syncs for 1 000", "p50 ms until accepted"},
		}
		for _, s := range r.Systems {
			if !r.has(part, s.Name) {
				continue
			}
			cpu := r.figure(part, s.Name, engineCPU)
			synced := r.figure(part, s.Name, syncs)
			accepted := r.figure(part, s.Name, acceptedP50)
			t.add(s.Title, cpu.median(), cpu.interval(), synced.orNot(), accepted.median())
		}
		t.write(b)
	}
}
