package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

const (
	// idleFor is how long an idle cluster is watched.
	idleFor = 30 * time.Second
	// hundred is the number of loaded lanes whenever two nodes are compared.
	hundred = 100
	// oneLaneRequests is the number of requests that a hundred lanes have in flight under full load.
	oneLaneRequests = 512
	// calmFor bounds the wait for a filled node's background work, which counts as done below calmCPU of a core.
	calmFor = 10 * time.Minute
	calmCPU = 0.05
	// calmBetween is the same limit between two runs. A node that retention keeps busy never becomes calm.
	calmBetween = 20 * time.Second
	// restFor is how long lanes must have had no work to count as idle. A node releases their targets after a minute.
	restFor = 150 * time.Second
)

// scale measures only Sealane: the cost of many lanes, a backlog and a history, and the duration of a restart.
func (b *bench) scale(ctx context.Context, systems []*contender) error {
	return b.alone(ctx, partScale, systems, map[string]func(context.Context, *contender) error{"sealane": b.slopes})
}

// alone runs a part that measures only Sealane. A failure is reported and does not end the benchmark.
func (b *bench) alone(ctx context.Context, part string, systems []*contender, looks map[string]func(context.Context, *contender) error) error {
	for _, c := range systems {
		look := looks[c.name]
		if look == nil {
			continue
		}
		err := look(ctx, c)
		if ctx.Err() != nil {
			return errors.Join(ctx.Err(), err)
		}
		if err != nil {
			b.results.Failures = append(b.results.Failures, fmt.Sprintf("%s, part %s: %v", c.name, part, err))
		}
	}
	return nil
}

func (b *bench) note(value float64, unit, format string, args ...any) {
	b.noteGoal(fact{estimate: estimateOf([]float64{value}), Unit: unit}, format, args...)
}

// noteGoal records and prints a fact, which may have a limit.
func (b *bench) noteGoal(f fact, format string, args ...any) {
	f.Part, f.What = b.part.name, fmt.Sprintf(format, args...)
	b.results.Scale = append(b.results.Scale, f)
	fmt.Printf("%-78s %s %s\n", f.What, f.value(), f.Unit)
}

// ground is one Sealane node with a set of lanes to load, measured several times.
type ground struct {
	*stage
	e *sealane
}

// openGround starts a node whose load goes to a hundred lanes.
func (b *bench) openGround(ctx context.Context, c *contender) (ground, error) {
	s, err := b.openStage(ctx, c, true)
	if err != nil {
		return ground{}, err
	}
	g := ground{s, s.engine.(*sealane)}
	if err := g.load(ctx, "hundred", hundred, nil); err != nil {
		return ground{}, errors.Join(err, s.close())
	}
	return g, nil
}

// load creates new destinations and directs the load to them.
func (g ground) load(ctx context.Context, prefix string, n int, set func(*sealanev1.Destination)) (err error) {
	g.e.names, err = g.e.destinations(ctx, g.receiver.target, prefix, n, set)
	return err
}

// side measures the rate of one side of a comparison once.
type side func(context.Context) (float64, error)

func (b *bench) warmRate(ctx context.Context, g ground) (float64, error) {
	if _, err := g.closedLoop(ctx, b.o.warmup); err != nil {
		return 0, err
	}
	sp, err := g.closedLoop(ctx, b.o.run)
	return float64(sp.messages) / sp.finished.Seconds(), err
}

// kept measures a node that lives through all rounds, and then waits for its compactions, which would slow the other side.
func (b *bench) kept(g ground) side {
	return func(ctx context.Context) (float64, error) {
		rate, err := b.warmRate(ctx, g)
		if err != nil {
			return 0, err
		}
		if used := awaitCalm(ctx, g.e, calmBetween); used >= calmCPU {
			b.note(100*used, "% of a core", "a node still busy %v after its run, which slows the other side", calmBetween)
		}
		return rate, ctx.Err()
	}
}

// empty measures a new node each time. A reused one would hold the data of earlier rounds, and flatter the other side.
func (b *bench) empty(c *contender) side {
	return func(ctx context.Context) (float64, error) {
		g, err := b.openGround(ctx, c)
		if err != nil {
			return 0, err
		}
		rate, err := b.warmRate(ctx, g)
		return rate, errors.Join(err, g.close())
	}
}

// compare returns the ratio of two rates. The sides take turns, so that drift in the machine's speed affects both
// alike.
func (b *bench) compare(ctx context.Context, of, to side) (ratio, base estimate, err error) {
	var ratios, rates []float64
	for round := range b.rounds() {
		had, both := processorsNow(), []side{of, to}
		var measured [2]float64
		for i := range both {
			i = (i + round) % 2
			if measured[i], err = both[i](ctx); err != nil {
				return ratio, base, err
			}
		}
		fmt.Printf("%-8s %2d/%d  %.0f/s to %.0f/s\n", b.part.name, round+1, b.rounds(), measured[0], measured[1])
		b.results.Stolen = append(b.results.Stolen, processorsNow().stolenSince(had))
		ratios, rates = append(ratios, measured[0]/measured[1]), append(rates, measured[1])
	}
	return estimateOf(ratios), estimateOf(rates), nil
}

// slopes compares an empty node with one that has one busy lane, with one that has a backlog, and with one that has many lanes.
func (b *bench) slopes(ctx context.Context, c *contender) error {
	for _, look := range []func(context.Context, *contender) error{b.oneLane, b.backlog, b.manyLanes} {
		if err := look(ctx, c); err != nil {
			return err
		}
	}
	return nil
}

// beside opens a node, prepares it, and compares it with an empty one. It calls tell with the ratio while the node
// still runs.
func (b *bench) beside(ctx context.Context, c *contender, prepare func(ground) error, tell func(g ground, ratio, base estimate) error) (err error) {
	g, err := b.openGround(ctx, c)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, g.close()) }()
	if err := prepare(g); err != nil {
		return err
	}
	ratio, base, err := b.compare(ctx, b.kept(g), b.empty(c))
	if err != nil {
		return err
	}
	return tell(g, ratio, base)
}

// oneLane sends the whole load to one lane, and so to one shard. It raises the lane's default of 32 requests in flight,
// which would otherwise limit the rate.
func (b *bench) oneLane(ctx context.Context, c *contender) error {
	wide := func(d *sealanev1.Destination) { d.Lane = &sealanev1.LaneLimits{MaxInFlight: oneLaneRequests} }
	prepare := func(g ground) error { return g.load(ctx, "one", 1, wide) }
	return b.beside(ctx, c, prepare, func(_ ground, ratio, base estimate) error {
		b.noteGoal(fact{estimate: base, Unit: "/s"}, "end to end over %d lanes", hundred)
		b.noteGoal(fact{estimate: ratio, Unit: "of 100 lanes"}, "end to end over one lane with %d requests in flight", oneLaneRequests)
		return nil
	})
}

// backlog fills a node with messages that are due in a year. It then measures the node's rate, its memory, and its
// restart after a kill.
func (b *bench) backlog(ctx context.Context, c *contender) error {
	if b.o.backlog == 0 {
		return nil
	}
	prepare := func(g ground) error {
		if err := b.fill(ctx, g); err != nil {
			return err
		}
		if err := b.calm(ctx, g); err != nil {
			return err
		}
		return g.load(ctx, "beside", hundred, nil)
	}
	return b.beside(ctx, c, prepare, func(g ground, ratio, _ estimate) error {
		b.noteGoal(fact{estimate: ratio, Unit: "of empty", Limit: new(0.9), AtLeast: true}, "end to end over 100 lanes beside %d pending messages", b.o.backlog)
		return b.weight(ctx, g, "with this backlog", true)
	})
}

// manyLanes compares a node with many lanes, one percent of them busy, to a node with only a hundred lanes.
func (b *bench) manyLanes(ctx context.Context, c *contender) error {
	if b.o.lanes == 0 {
		return nil
	}
	prepare := func(g ground) error {
		if err := b.widen(ctx, g); err != nil {
			return err
		}
		if !pause(ctx, restFor) {
			return ctx.Err()
		}
		return g.load(ctx, "active", max(b.o.lanes/100, hundred), nil)
	}
	return b.beside(ctx, c, prepare, func(g ground, ratio, _ estimate) error {
		b.noteGoal(fact{estimate: ratio, Unit: "of 100 lanes", Limit: new(0.9), AtLeast: true}, "end to end over one percent of %d lanes, at least 100", b.o.lanes)
		return b.weight(ctx, g, "with these lanes", false)
	})
}

// weight records a node's size, and how long it takes to lead again after a kill.
func (b *bench) weight(ctx context.Context, g ground, when string, goals bool) error {
	limit := func(v float64) *float64 {
		if !goals {
			return nil
		}
		return &v
	}
	m, err := metrics(ctx, g.e.http[0])
	if err != nil {
		return err
	}
	b.noteGoal(fact{estimate: estimateOf([]float64{memoryOf(g.e.processes())}), Unit: "MiB", Limit: limit(1024)}, "memory %s", when)
	b.note(m.sum("sealane_storage_disk_bytes")/(1<<20), "MiB", "disk %s", when)
	began := time.Now()
	if err := g.e.restart(ctx); err != nil {
		return err
	}
	b.noteGoal(fact{estimate: estimateOf([]float64{time.Since(began).Seconds()}), Unit: "s", Limit: limit(10)}, "from a kill to leading again %s", when)
	return nil
}

// widen creates many lanes by delivering one message through each, and leaves them idle.
func (b *bench) widen(ctx context.Context, g ground) error {
	began := time.Now()
	if err := g.load(ctx, "idle", b.o.lanes, nil); err != nil {
		return err
	}
	b.note(float64(b.o.lanes)/time.Since(began).Seconds(), "/s", "destinations applied, %d of them", b.o.lanes)
	g.e.next = 0
	if _, err := g.submitAll(ctx, b.o.lanes); err != nil {
		return err
	}
	return g.finish(ctx)
}

// fill submits messages that are due in a year to a hundred other lanes.
func (b *bench) fill(ctx context.Context, g ground) error {
	if err := g.load(ctx, "backlog", hundred, nil); err != nil {
		return err
	}
	due, before := g.e.due, g.total
	g.e.parked = uint64(b.o.backlog)
	defer func() { g.e.due, g.total = due, before }() // these never arrive
	at := time.Now().Add(farAway)
	g.e.due = func([]byte) time.Time { return at }
	took, err := g.submitAll(ctx, b.o.backlog)
	if err != nil {
		return err
	}
	b.note(float64(b.o.backlog)/took.Seconds(), "/s", "backlog of %d messages accepted", b.o.backlog)
	return nil
}

// submitAll submits n messages and waits for their acknowledgements.
func (s *stage) submitAll(ctx context.Context, n int) (time.Duration, error) {
	t := &tally{permits: make(chan struct{}, unanswered)}
	began := time.Now()
	for range n {
		if err := s.send(ctx, t, s.payload(), nil); err != nil {
			return 0, err
		}
	}
	err := t.wait(ctx, n)
	return time.Since(began), err
}

// calm waits until a filled node has finished its background work, and records how long that took.
func (b *bench) calm(ctx context.Context, g ground) error {
	began := time.Now()
	awaitCalm(ctx, g.e, calmFor)
	b.note(time.Since(began).Seconds(), "s", "until the node was calm after that")
	return ctx.Err()
}

// awaitCalm waits until the node's CPU use is below calmCPU or the time is over, and returns its last CPU use in cores.
func awaitCalm(ctx context.Context, e engine, limit time.Duration) float64 {
	for began := time.Now(); ; {
		used := coresUsed(ctx, e, 500*time.Millisecond)
		if used < calmCPU || time.Since(began) > limit || ctx.Err() != nil {
			return used
		}
	}
}

// coresUsed measures a system's CPU use for a while.
func coresUsed(ctx context.Context, e engine, d time.Duration) float64 {
	before, began := usageOf(e.processes()), time.Now()
	pause(ctx, d)
	return usageOf(e.processes()).since(before).cpu / time.Since(began).Seconds()
}

// idle measures three idle nodes with the default number of shards, whichever systems were chosen.
func (b *bench) idle(ctx context.Context, _ []*contender) error {
	c := arrangement{binary: b.o.binary, nodes: 3, shards: defaultShards}.contender("sealane-3-16")
	return b.alone(ctx, partIdle, []*contender{c}, map[string]func(context.Context, *contender) error{c.name: b.watchIdle})
}

func (b *bench) watchIdle(ctx context.Context, c *contender) (err error) {
	s, err := b.openStage(ctx, c, true)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.close()) }()
	pause(ctx, idleFor/2)
	used := make([]float64, max(b.part.rounds, 1))
	for i := range used {
		if used[i] = 100 * coresUsed(ctx, s.engine, idleFor) / 3; ctx.Err() != nil {
			return ctx.Err()
		}
		fmt.Printf("%-8s %2d/%d  %.2f %% of a core\n", partIdle, i+1, len(used), used[i])
	}
	b.noteGoal(fact{estimate: estimateOf(used), Unit: "% of a core", Limit: new(3.0)}, "an idle node of three, %d shards", defaultShards)
	b.note(memoryOf(s.engine.processes())/3, "MiB", "memory of it")
	return nil
}
