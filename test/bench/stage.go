package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"runtime"
	"sync"
	"sync/atomic"
	"time"
)

// Settings of every run.
const (
	unanswered = 4096            // submits that may wait for their acknowledgement, for every system alike
	drainFor   = 2 * time.Minute // how long a run may take to finish what was submitted
	watchEvery = 10 * time.Millisecond
	weighEvery = time.Second
)

// stage is a running system with its own receiver.
type stage struct {
	engine   engine
	receiver *receiver
	dir      string
	disk     disk
	deliver  bool
	window   int
	total    uint64 // submitted since the start

	zones     *zones
	endProbes func() error
}

// openStage starts a system on an empty directory.
func (b *bench) openStage(ctx context.Context, c *contender, deliver bool) (*stage, error) {
	began := time.Now()
	dir, err := os.MkdirTemp(b.dir, c.name+"-")
	if err != nil {
		return nil, err
	}
	if err := os.Chmod(dir, 0o755); err != nil {
		return nil, err
	}
	r, err := startReceiver(ctx, b.part.name)
	if err != nil {
		return nil, err
	}
	z, err := newZones(b.o.distance.or(b.part.distance))
	if err != nil {
		return nil, errors.Join(err, r.stop())
	}
	begin, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	retries := b.part.name == partZonesRetry
	e, err := c.open(begin, site{dir: dir, receiver: r.target, deliver: deliver, retries: retries, zones: z})
	if err != nil {
		return nil, errors.Join(err, z.close(), r.stop(), os.RemoveAll(dir))
	}
	b.startUp = time.Since(began)
	return &stage{
		engine: e, receiver: r, dir: dir, disk: diskOf(dir), deliver: deliver, window: b.o.window,
		zones: z, endProbes: b.watchDistance(ctx, z, c.name),
	}, nil
}

func (s *stage) close() error {
	return errors.Join(s.endProbes(), s.engine.close(), s.zones.close(), s.receiver.stop(), os.RemoveAll(s.dir))
}

// payload is that of the next message of a closed loop.
func (s *stage) payload() []byte {
	if s.receiver.target.Events {
		return event(s.total)
	}
	if s.receiver.target.lifelike() {
		return marked(lifelikeBytes, markSerial, s.total)
	}
	return unmarked(payloadBytes)
}

// connect delivers one message to each lifelike destination. A short run would otherwise measure TLS handshakes.
func (s *stage) connect(ctx context.Context) error {
	if !s.receiver.target.lifelike() {
		return nil
	}
	if _, err := s.submitAll(ctx, lifelikeDestinations); err != nil {
		return err
	}
	return s.finish(ctx)
}

// tally follows the messages of one load. Each holds a permit until it has its acknowledgement.
type tally struct {
	permits chan struct{}
	mu      sync.Mutex
	first   error
	failed  int
}

func (t *tally) answer(err error) {
	if err != nil {
		t.mu.Lock()
		if t.failed++; t.first == nil {
			t.first = err
		}
		t.mu.Unlock()
	}
	<-t.permits
}

// wait returns when every message is acknowledged. A failed message fails the run, since a system that loses work is
// not faster. So does a message that has no answer after drainFor.
func (t *tally) wait(ctx context.Context, n int) error {
	drain, cancel := context.WithTimeout(ctx, drainFor)
	defer cancel()
	for i := range cap(t.permits) { // holding every permit means that no message is outstanding
		select {
		case t.permits <- struct{}{}:
		case <-drain.Done():
			return fmt.Errorf("%d of %d submits have no answer: %w", len(t.permits)-i, n, drain.Err())
		}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.failed > 0 {
		return fmt.Errorf("%d of %d submits failed, the first: %w", t.failed, n, t.first)
	}
	return nil
}

// send hands one message over, with a permit.
func (s *stage) send(ctx context.Context, t *tally, payload []byte, done func()) error {
	select {
	case t.permits <- struct{}{}:
	case <-ctx.Done():
		return ctx.Err()
	}
	err := s.engine.submit(ctx, payload, func(err error) {
		if done != nil {
			done()
		}
		t.answer(err)
	})
	if err != nil {
		t.answer(err)
		return err
	}
	s.total++
	return nil
}

// span is how long a load took.
type span struct {
	messages           int
	accepted, finished time.Duration // until the last acknowledgement, and until the last result was recorded
}

// closedLoop submits for a while as fast as the system accepts, with a bounded number of messages in flight, and waits
// until all of them have finished.
func (s *stage) closedLoop(ctx context.Context, d time.Duration) (span, error) {
	t := &tally{permits: make(chan struct{}, unanswered)}
	live, cancel := context.WithCancel(ctx)
	defer cancel()
	var arrived atomic.Uint64
	arrived.Store(s.total)
	if s.deliver {
		go s.watch(live, &arrived)
	}
	n, began := 0, time.Now()
	for time.Since(began) < d {
		if s.deliver && s.total-min(s.total, arrived.Load()) >= uint64(s.window) {
			if !pause(ctx, time.Millisecond) {
				return span{}, ctx.Err()
			}
			continue
		}
		if err := s.send(ctx, t, s.payload(), nil); err != nil {
			return span{}, err
		}
		n++
	}
	if err := t.wait(ctx, n); err != nil {
		return span{}, err
	}
	accepted := time.Since(began)
	err := s.finish(ctx)
	return span{messages: n, accepted: accepted, finished: time.Since(began)}, err
}

// watch polls the receiver and stores its request count in arrived.
func (s *stage) watch(ctx context.Context, arrived *atomic.Uint64) {
	for pause(ctx, watchEvery) {
		if c, err := s.receiver.counts(ctx); err == nil { // finish asks again and reports an error
			arrived.Store(c.Requests)
		}
	}
}

// finish waits until everything submitted so far is delivered and its result recorded.
func (s *stage) finish(ctx context.Context) error {
	if !s.deliver || s.total == 0 {
		return nil
	}
	drain, cancel := context.WithTimeout(ctx, drainFor)
	defer cancel()
	var seen uint64
	err := poll(drain, watchEvery/2, func() (bool, error) {
		c, err := s.receiver.counts(drain)
		seen = c.Requests
		return seen >= s.total, err
	})
	if err != nil {
		return fmt.Errorf("%d of %d messages arrived: %w", seen, s.total, err)
	}
	if to := s.receiver.target; to.Events && !to.lifelike() {
		return nil // the count of all customers' pending messages is up to half a second old, which would distort short runs
	}
	return poll(drain, watchEvery/2, func() (bool, error) { return s.engine.settled(drain, s.total) })
}

// openLoop submits at a fixed rate, however long the responses take. The latency of a message that is submitted late
// counts from its scheduled time.
func (s *stage) openLoop(ctx context.Context, rate int, d time.Duration, stamp func(time.Time) []byte) ([]time.Duration, error) {
	t := &tally{permits: make(chan struct{}, 1<<16)}
	n := int(d.Seconds() * float64(rate))
	accepted := make([]time.Duration, n)
	began := time.Now()
	for i := range n {
		due := began.Add(time.Duration(i) * time.Second / time.Duration(rate))
		if !pause(ctx, time.Until(due)) {
			return nil, ctx.Err()
		}
		if err := s.send(ctx, t, stamp(due), func() { accepted[i] = time.Since(due) }); err != nil {
			return nil, err
		}
	}
	if err := t.wait(ctx, n); err != nil {
		return nil, err
	}
	return accepted, s.finish(ctx)
}

// meter measures the processes' resource usage while fn runs.
func (s *stage) meter(ctx context.Context, fn func() (span, error)) (run, error) {
	runtime.GC() // garbage of earlier runs must not count
	roots := s.engine.processes()
	live, cancel := context.WithCancel(ctx)
	defer cancel()
	peak := weigh(live, roots)
	syncs, _, err := s.engine.syncs(ctx)
	if err != nil {
		return run{}, err
	}
	before, err := s.receiver.counts(ctx)
	if err != nil {
		return run{}, err
	}
	heapBefore, _ := heapAllocated(ctx, s.engine)
	flushes, _ := s.disk.flushes()
	had := processorsNow()
	client, engine, receiver := selfCPU(), usagesOf(roots), usageOf(pids([]*child{s.receiver.child}))
	sp, err := fn()
	if err != nil {
		return run{}, err
	}
	stolen := processorsNow().stolenSince(had)
	perThousand := 1000 / float64(sp.messages)
	var used usage
	busiest := 0.0
	for i, now := range usagesOf(roots) {
		one := now.since(engine[i])
		used, busiest = usage{used.cpu + one.cpu, used.written + one.written}, max(busiest, one.cpu)
	}
	out := run{
		Messages: sp.messages, AcceptedRate: float64(sp.messages) / sp.accepted.Seconds(), Rate: float64(sp.messages) / sp.finished.Seconds(),
		ClientCPU: (selfCPU() - client) * perThousand, EngineCPU: used.cpu * perThousand,
		ReceiverCPU: usageOf(pids([]*child{s.receiver.child})).since(receiver).cpu * perThousand, WrittenBytes: used.written / float64(sp.messages), Stolen: stolen,
		BusiestCPU: busiest * perThousand, EndMemory: memoryOf(roots),
	}
	all, _ := allocated(s.dir)
	out.KeptBytes = all / float64(max(s.total, 1))
	if now, known := s.disk.flushes(); known {
		out.Flushes = new((now - flushes) * perThousand)
	}
	if now, known := heapAllocated(ctx, s.engine); known {
		out.Allocated = new((now - heapBefore) / float64(sp.messages))
	}
	now, known, err := s.engine.syncs(ctx)
	if known {
		out.Syncs = new((now - syncs) * perThousand)
	}
	cancel()
	out.PeakMemory = <-peak
	c, err2 := s.receiver.counts(ctx)
	out.Repeated = max(c.Requests, s.total) - s.total
	out.Retried = float64(c.Failed-before.Failed) * perThousand
	out.Handshakes = float64(c.Handshakes-before.Handshakes) * perThousand
	return out, errors.Join(err, err2)
}

// stateAtRest returns the bytes of Sealane's state. It waits for compactions, whose files would count twice.
func (s *stage) stateAtRest(ctx context.Context) float64 {
	_, state := allocated(s.dir)
	if state > 0 {
		awaitCalm(ctx, s.engine, 5*time.Second)
		_, state = allocated(s.dir)
	}
	return state
}

// weigh samples the memory of process trees until the context ends, and returns the peak in MiB.
func weigh(ctx context.Context, roots []int) <-chan float64 {
	peak := make(chan float64, 1)
	go func() {
		high := memoryOf(roots)
		for pause(ctx, weighEvery) {
			high = max(high, memoryOf(roots))
		}
		peak <- max(high, memoryOf(roots))
	}()
	return peak
}

// parallel runs fn for 0 to n-1 on several workers, and returns each worker's first error.
func parallel(n, workers int, fn func(int) error) error {
	errs := make([]error, workers)
	var wg sync.WaitGroup
	for w := range workers {
		wg.Go(func() {
			for i := w; i < n && errs[w] == nil; i += workers {
				errs[w] = fn(i)
			}
		})
	}
	wg.Wait()
	return errors.Join(errs...)
}
