package robustness

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/test/support/audit"
	"github.com/sealane/sealane/test/support/streamload"
	"github.com/sealane/sealane/test/support/testscale"
	"github.com/sealane/sealane/test/support/testwait"
)

// RunOptions configures a Run.
type RunOptions struct {
	ClusterOptions
	Seed       uint64
	PerSecond  int           // submits of the load
	ProbeEvery time.Duration // of each shard
	Registers  int           // at a time
	Readers    int
	// WholeClient submits only through the cluster-wide client. Otherwise half of the tries go to a random single node.
	WholeClient bool
}

// Run is a cluster under load, with everything that watches it.
type Run struct {
	*Cluster
	Receiver  *Receiver
	Load      *Load
	Probes    []*Probe // by shard
	Registers *Registers
	Readers   *Readers
	Admin     *client.Client // of the whole cluster

	o       RunOptions
	nowhere *refusingPort
	started time.Time
	loading time.Time
	loaded  time.Duration // how long there was load
	stop    []func()      // of load, readers and registers, last first
	probing context.CancelFunc

	subscribers *streamload.Load // nil unless Subscribe was called
	derived     *audit.Derived   // nil if the cluster may have run a version without traces or counts

	mu       sync.Mutex
	recorded []audit.Submitted // of probes and registers
	problems []string
	compared int // times that the replicas were compared and found equal
}

// StartRun starts a cluster, its destinations, and the load.
func StartRun(ctx context.Context, o RunOptions) (*Run, error) {
	l, err := o.Net.Listen()
	if err != nil {
		return nil, err
	}
	r := &Run{o: o, started: time.Now(), Receiver: StartReceiverAt(l, o.Seed)}
	if r.Cluster, err = NewCluster(o.ClusterOptions); err != nil {
		r.Receiver.Close()
		return nil, err
	}
	if err := r.start(ctx); err != nil {
		return nil, errors.Join(err, r.Close())
	}
	return r, nil
}

func (r *Run) start(ctx context.Context) error {
	call, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	if err := r.Cluster.Start(call); err != nil {
		return err
	}
	var err error
	if r.nowhere, err = newRefusingPort(); err != nil {
		return err
	}
	if r.Admin, err = r.Client(client.Options{RetryFor: 10 * time.Second}); err != nil {
		return err
	}
	for _, d := range r.destinations() {
		if _, err := r.Admin.Destinations().ApplyDestination(call, &sealanev1.ApplyDestinationRequest{Name: d.Name, Destination: d}); err != nil {
			return fmt.Errorf("destination %s: %w", d.Name, err)
		}
	}
	r.run(ctx)
	return nil
}

// streams are the kinds of messages that the load submits, in turn. The end of a run waits for the delayed and the
// expiring ones.
func streams() []Stream {
	later := Stream{Destination: "later", Later: testscale.Pick(time.Second, 6*time.Second)}
	expiring := Stream{Destination: "nowhere", Expire: testscale.Pick(2*time.Second, 4*time.Second)}
	return []Stream{
		{Destination: "hold"}, {Destination: "retry"}, {Destination: "ordered", Keys: 200, Sequence: 3}, later,
		{Destination: "hold"}, {Destination: "retry"}, {Destination: "ordered", Keys: 20}, {Destination: "flaky"},
		{Destination: "hold"}, {Destination: "retry"}, {Destination: "late"}, expiring,
	}
}

// destinations are those of the load, of the registers and of the probes.
func (r *Run) destinations() []*sealanev1.Destination {
	seconds := func(f float64) *durationpb.Duration { return durationpb.New(time.Duration(f * float64(time.Second))) }
	base := func(name string, spread uint32) *sealanev1.Destination {
		return &sealanev1.Destination{
			Name:    name,
			Adapter: &sealanev1.Destination_Http{Http: &sealanev1.HttpTarget{Url: r.Receiver.URL() + "/" + name, Timeout: seconds(3)}},
			Retry:   &sealanev1.RetryPolicy{MaxAttempts: 20, InitialBackoff: seconds(0.02), MaxBackoff: seconds(1)},
			Circuit: &sealanev1.CircuitPolicy{FailureThreshold: 50, OpenFor: seconds(0.1), MaxOpenFor: seconds(1)},
			Lane:    &sealanev1.LaneLimits{Spread: spread, MaxInFlight: 128},
		}
	}
	accept := &sealanev1.UncertaintyPolicy{OnUncertain: sealanev1.OnUncertain_retry, MaxRetries: 10, AcceptDuplicates: true}
	// Messages are given up in the end. Otherwise one whose second attempt is refused for good would, correctly, hold
	// its ordering key forever.
	dedup := &sealanev1.UncertaintyPolicy{OnUncertain: sealanev1.OnUncertain_retry, MaxRetries: 15, ReceiverDedupWindow: durationpb.New(24 * time.Hour), WhenExhausted: sealanev1.WhenExhausted_dead_letter}
	giveUp := &sealanev1.UncertaintyPolicy{
		OnUncertain: sealanev1.OnUncertain_retry, MaxRetries: 2, AcceptDuplicates: true, WhenExhausted: sealanev1.WhenExhausted_dead_letter,
	}
	n := r.o.Shards
	hold, retry, ordered, later, flaky, late, lost := base("hold", n), base("retry", n), base("ordered", n), base("later", n), base("flaky", n), base("late", n), base("nowhere", 1)
	retry.Uncertainty, later.Uncertainty, flaky.Uncertainty, ordered.Uncertainty, late.Uncertainty = accept, accept, accept, dedup, giveUp
	late.GetHttp().Timeout = seconds(0.3)
	lost.GetHttp().Url = "http://" + r.nowhere.address + "/nowhere"
	out := []*sealanev1.Destination{hold, retry, ordered, later, flaky, late, lost, base("register", n)}
	for s := range n {
		p := base(ProbeName(s, n), 1)
		p.Uncertainty = accept
		out = append(out, p)
	}
	return out
}

// run starts everything that talks to the cluster.
func (r *Run) run(ctx context.Context) {
	loading, stop := context.WithCancel(ctx)
	probing, stopProbing := context.WithCancel(ctx)
	r.probing = stopProbing
	r.Load = &Load{Pick: r.submitter, Streams: streams(), PerSecond: r.o.PerSecond, Workers: max(64, r.o.PerSecond), Seed: r.o.Seed}
	r.Readers = &Readers{Cluster: r.Cluster, Load: r.Load, Seed: r.o.Seed, Workers: r.o.Readers}
	r.Registers = &Registers{Cluster: r.Cluster, Seed: r.o.Seed, Workers: 4, Record: r.record}
	for range r.o.Registers {
		r.Registers.Slots = append(r.Registers.Slots, "register")
	}
	for s := range r.o.Shards {
		p := &Probe{Shard: s, Destination: ProbeName(s, r.o.Shards), Every: r.o.ProbeEvery, Client: r.Admin, Record: r.record, Seed: r.o.Seed}
		r.Probes = append(r.Probes, p)
		p.Run(probing)
	}
	r.loading = time.Now()
	r.Load.Run(loading, ctx)
	r.Readers.Run(loading)
	r.Registers.Run(loading)
	r.stop = append(r.stop, r.Load.Wait, r.Readers.Wait, r.Registers.Wait, stop)
}

// Subscribe adds a load on a stream to the run. Finish audits it.
func (r *Run) Subscribe(ctx context.Context, o streamload.Options) (err error) {
	dial := func() (*client.Client, error) { return r.Client(client.Options{}) }
	if r.subscribers, err = streamload.Start(ctx, o, r.Admin, dial); err == nil {
		r.stop = append(r.stop, r.subscribers.Quiet)
	}
	return err
}

// submitter is the client of the whole cluster for half of the tries, for the others that of one node.
func (r *Run) submitter(random *rand.Rand) Submitter {
	if m := r.Pick(random); m != nil && !r.o.WholeClient && random.IntN(2) == 0 {
		return m.static
	}
	return r.Admin
}

// record keeps a submit of a probe or a register for the audit.
func (r *Run) record(s audit.Submitted) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.recorded = append(r.recorded, s)
}

// Include adds to the audit what a test has submitted by itself.
func (r *Run) Include(submitted ...audit.Submitted) {
	for _, s := range submitted {
		r.record(s)
	}
}

// Submitted is everything that anybody submitted.
func (r *Run) Submitted() []audit.Submitted {
	all := r.Load.Submitted()
	r.mu.Lock()
	defer r.mu.Unlock()
	return append(all, r.recorded...)
}

// Quiet stops the load, the readers and the registers, and waits for them. The probes go on.
func (r *Run) Quiet() {
	if r.stop != nil {
		r.loaded = time.Since(r.loading)
	}
	for _, stop := range slices.Backward(r.stop) {
		stop()
	}
	r.stop = nil
}

// Silence stops the probes as well.
func (r *Run) Silence() {
	if r.probing != nil {
		r.probing()
		for _, p := range r.Probes {
			p.Wait()
		}
	}
}

// Problem records a violation that was found outside the audit.
func (r *Run) Problem(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	r.o.Log("PROBLEM: %s", text)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.problems = append(r.problems, text)
}

// Problems returns all recorded violations, including unexplained process exits.
func (r *Run) Problems() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return append(append([]string(nil), r.problems...), r.Ends()...)
}

// AwaitWritable waits until every shard has taken a write that began after a time, and returns how long the slowest took.
func (r *Run) AwaitWritable(ctx context.Context, since time.Time) (worst time.Duration, err error) {
	err = testwait.Poll(ctx, func() error {
		for _, p := range r.Probes {
			at, ok := p.WrittenSince(since)
			if !ok {
				return fmt.Errorf("shard %d takes no write", p.Shard)
			}
			worst = max(worst, at.Sub(since))
		}
		return nil
	})
	return worst, err
}

// WriteGap is the longest time in which some shard accepted no write.
func (r *Run) WriteGap(from, to time.Time) (worst time.Duration) {
	for _, p := range r.Probes {
		worst = max(worst, p.Gap(from, to))
	}
	return worst
}

// SendGap is the longest time in which some shard delivered none of its probe's messages.
func (r *Run) SendGap(from, to time.Time) (worst time.Duration) {
	for _, p := range r.Probes {
		worst = max(worst, p.SendGap(r.Receiver, from, to))
	}
	return worst
}

// Close ends everything.
func (r *Run) Close() error {
	r.Quiet()
	r.Silence()
	if r.subscribers != nil {
		r.subscribers.Close()
	}
	var errs []error
	if r.Admin != nil {
		errs = append(errs, r.Admin.Close())
	}
	errs = append(errs, r.Cluster.Close())
	if r.nowhere != nil {
		errs = append(errs, r.nowhere.socket.Close())
		r.nowhere = nil
	}
	r.Receiver.Close()
	return errors.Join(errs...)
}
