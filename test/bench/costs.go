package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/sealane/sealane/client"
)

// These parts measure only Sealane, with a receiver that answers at once.
const (
	partEvents  = "events"  // publishes beside direct submits
	partCopies  = "copies"  // how often the state holds an event's payload
	partBurst   = "burst"   // what one customer's burst costs the others
	partOrdered = "ordered" // the backlog of one ordering key
)

// trial is one round of such a part, on a new cluster.
type trial struct {
	ground
	name  string // of its profiles
	round int
}

// measurement returns the figures of one round. Every round has the same facts in the same order.
type measurement func(*bench, context.Context, trial) ([]fact, error)

func factOf(value float64, unit, what string) fact {
	return fact{estimate: estimateOf([]float64{value}), Unit: unit, What: what}
}

func (f fact) atMost(limit float64) fact {
	f.Limit = &limit
	return f
}

func (f fact) atLeast(limit float64) fact {
	f.Limit = &limit
	f.AtLeast = true
	return f
}

// onSealane makes a part of a measurement. It leaves out the configurations that name a way of submitting.
func onSealane(m measurement) func(*bench, context.Context, []*contender) error {
	return func(b *bench, ctx context.Context, systems []*contender) error {
		looks := map[string]func(context.Context, *contender) error{}
		for _, c := range systems {
			if judged(system{Name: c.name}) {
				looks[c.name] = func(ctx context.Context, c *contender) error { return b.repeat(ctx, c, m) }
			}
		}
		return b.alone(ctx, b.part.name, systems, looks)
	}
}

// repeat prints the figures of each round, and records their medians.
func (b *bench) repeat(ctx context.Context, c *contender, m measurement) error {
	var facts []fact
	values := map[string][]float64{}
	for round := range b.rounds() {
		s, err := b.openStage(ctx, c, true)
		if err != nil {
			return err
		}
		had := processorsNow()
		facts, err = m(b, ctx, trial{ground{s, s.engine.(*sealane)}, b.part.name + "-" + c.name, round})
		if err := errors.Join(err, s.close()); err != nil {
			return err
		}
		b.results.Stolen = append(b.results.Stolen, processorsNow().stolenSince(had))
		for _, f := range facts {
			values[f.What] = append(values[f.What], f.Median)
			fmt.Printf("%-8s %2d/%d  %-16s %s: %s %s\n", b.part.name, round+1, b.rounds(), c.name, f.What, f.value(), f.Unit)
		}
	}
	for _, f := range facts {
		f.estimate = estimateOf(values[f.What])
		b.noteGoal(f, "%s: %s", c.title, f.What)
	}
	return nil
}

// eventsToSubmits sends the same events to the same endpoints through streams and directly. Every second round reverses
// the order, because the later load finds a fuller state.
func (b *bench) eventsToSubmits(ctx context.Context, t trial) ([]fact, error) {
	const customers = 200
	if err := t.e.signUpAll(ctx, t.receiver.target, customers, 1); err != nil {
		return nil, err
	}
	t.e.calls = make(chan struct{}, unaryCallers)
	var stream, direct run
	ways := []struct {
		unary, profile string
		result         *run
	}{{unaryEvents, "-stream", &stream}, {unaryRaw, "-direct", &direct}}
	if t.round%2 == 1 {
		slices.Reverse(ways)
	}
	for _, way := range ways {
		t.e.unary = way.unary
		_, err := t.closedLoop(ctx, b.o.warmup)
		if err != nil {
			return nil, fmt.Errorf("warming up: %w", err)
		}
		*way.result, err = b.profiled(ctx, t.name+way.profile, t.e, func() (run, error) {
			return t.meter(ctx, func() (span, error) { return t.closedLoop(ctx, b.o.run) })
		})
		if err != nil {
			return nil, err
		}
	}
	return []fact{
		factOf(stream.Rate/direct.Rate, "of direct", "events through a stream").atLeast(0.9),
		factOf(direct.Rate, "/s", "direct submits to the same endpoints"),
		factOf(stream.EngineCPU, "s", "CPU for 1 000 events"),
		factOf(direct.EngineCPU, "s", "CPU for 1 000 direct submits"),
	}, nil
}

// copies divides the size of a replica's state by the bytes that were published. Payloads are random, and larger than a
// block of the store, so that compression hides no copy. The goal allows a tenth for all other records.
func (b *bench) copies(ctx context.Context, t trial) ([]fact, error) {
	const published, size, endpoints = 64, 128 << 10, 5
	if err := t.e.signUpAll(ctx, t.receiver.target, 1, endpoints); err != nil {
		return nil, err
	}
	err := b.profiledAs(ctx, t.name, t.e, func() error {
		for range published {
			payload := make([]byte, size)
			rand.Read(payload)
			if _, err := t.e.postEvent(ctx, t.e.http[0], publishPath, t.e.names[0], payload); err != nil {
				return err
			}
			t.total += endpoints
		}
		return t.finish(ctx)
	})
	if err != nil {
		return nil, err
	}
	// The state is all on disk once the followers have caught up, and a clean shutdown has flushed the memtables.
	awaitCalm(ctx, t.e, 2*time.Second)
	ctx, cancel := context.WithTimeout(ctx, drainFor)
	defer cancel()
	nodes := len(t.e.nodes)
	if err := parallel(nodes, nodes, func(i int) error { return t.e.nodes[i].shutDown(ctx) }); err != nil {
		return nil, err
	}
	_, state := allocated(t.dir)
	copies := state / float64(nodes*published*size)
	if copies < 1 {
		return nil, fmt.Errorf("the state on disk holds only %.2f of the payloads", copies)
	}
	return []fact{factOf(copies, "copies", "stored payload of an event for five endpoints").atMost(1.1)}, nil
}

// ordered measures the deliveries of one ordering key. The limit of 1.05 allows 5% for the shard's other log entries.
func (b *bench) ordered(ctx context.Context, t trial) ([]fact, error) {
	entriesEach, perSecond, err := b.drainKey(ctx, t)
	if err != nil {
		return nil, err
	}
	return []fact{
		factOf(entriesEach, "log entries", "each message of one ordering key").atMost(1.05),
		factOf(perSecond, "/s", "messages of one ordering key"),
	}, nil
}

// drainKey watches the backlog of one key drain, for -run at most. Counting begins after the last submit, so that only
// the entries of deliveries count.
func (b *bench) drainKey(ctx context.Context, t trial) (entriesEach, perSecond float64, err error) {
	const backlog = 20_000
	t.e.names = t.e.names[:1]
	t.e.key = "key"
	if _, err := t.submitAll(ctx, backlog); err != nil {
		return 0, 0, err
	}
	from, err := t.progress(ctx)
	if err != nil {
		return 0, 0, err
	}
	var to progress
	err = b.profiledAs(ctx, t.name, t.e, func() error {
		err := poll(ctx, watchEvery, func() (bool, error) {
			c, err := t.receiver.counts(ctx)
			return c.Requests >= backlog || time.Since(from.at) >= b.o.run, err
		})
		if err != nil {
			return err
		}
		to, err = t.progress(ctx)
		return err
	})
	if err != nil {
		return 0, 0, err
	}
	messages := float64(to.requests - from.requests)
	if messages == 0 {
		return 0, 0, errors.New("no message arrived during the run")
	}
	return float64(to.entries-from.entries) / messages, messages / to.at.Sub(from.at).Seconds(), nil
}

// progress is how many log entries the key's shard has, and how many requests the receiver has had.
type progress struct {
	at                time.Time
	entries, requests uint64
}

// progress learns the log's position by a submit, because GetCluster's positions may be half a second old.
func (t trial) progress(ctx context.Context) (p progress, err error) {
	accepted, err := t.e.client.Submit(ctx, client.Message{Destination: t.e.names[0], OrderingKey: t.e.key})
	if err != nil {
		return p, err
	}
	_, p.entries, err = parsePosition(accepted.Position)
	if err != nil {
		return p, err
	}
	c, err := t.receiver.counts(ctx)
	p.requests = c.Requests
	p.at = time.Now()
	return p, err
}

func parsePosition(position string) (shard int, index uint64, err error) {
	if _, err := fmt.Sscanf(position, "%d:%d", &shard, &index); err != nil {
		return 0, 0, fmt.Errorf("position %q: %w", position, err)
	}
	return shard, index, nil
}
