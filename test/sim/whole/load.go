package whole

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/test/support/audit"
)

// How long clients wait for one call.
const (
	callWait   = 6 * time.Second
	submitWait = 10 * time.Second
)

// destinations are applied at the start. The first word of a name selects the receiver's behaviour; "wide" has a lane
// in every shard.
var destinations = []string{"good-wide", "good-a", "slow-hold", "slow-retry", "drop-hold", "drop-retry", "drop-ask-hold", "drop-ask-retry", "lying-a", "sour-a", busy}

// busy gets bursts of messages and has few permits, so that it commits attempts early.
const busy = "quick-retry"

// spare is the registers' destination. None of its messages ever becomes due.
const spare = "good-registers"

// archive takes the dead letters of exporter. It gets no messages of its own.
const (
	archive  = "drop-archive"
	exporter = "sour-a"
)

// load is the clients of a run.
type load struct {
	run    *Run
	client *client.Client
	stop   chan struct{}

	pausing sync.WaitGroup // the operator who pauses lanes
	// unanswered holds the destinations with a pause or resume that got no response. Read it after pausing has ended.
	unanswered []string
}

// dialClient makes a client of the present members.
func (c *cluster) dialClient() (*client.Client, error) {
	ids, addresses := c.all(), ""
	c.mu.Lock()
	for _, id := range ids {
		addresses += "," + c.members[id].Config.GRPCAddr
	}
	c.mu.Unlock()
	return client.Dial(addresses[1:], client.Options{
		RetryFor: submitWait, SubmitBy: 6 * time.Hour, // clocks may be off by hours
		DialOptions: []grpc.DialOption{grpc.WithContextDialer(c.run.t.Dial)},
	})
}

func newLoad(run *Run) *load {
	c, err := run.cluster.dialClient()
	if err != nil {
		panic(err) // only a programmer's error can be the cause
	}
	return &load{run: run, client: c, stop: make(chan struct{})}
}

// apply registers all destinations.
func (l *load) apply() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	for _, name := range append([]string{spare, archive, pushTarget}, destinations...) {
		if name == pushTarget && l.run.hasEndpoint() {
			continue // it needs its stream first
		}
		d := destination(name, l.run.plan.shards)
		for {
			_, err := l.client.Destinations().ApplyDestination(ctx, &sealanev1.ApplyDestinationRequest{Destination: d})
			if err == nil {
				break
			}
			if ctx.Err() != nil || status.Code(err) == codes.InvalidArgument {
				l.run.problem("apply %s: %v", name, err)
				return
			}
			time.Sleep(100 * time.Millisecond)
		}
	}
}

func destination(name string, shards uint32) *sealanev1.Destination {
	d := &sealanev1.Destination{
		Name: name,
		Adapter: &sealanev1.Destination_Http{Http: &sealanev1.HttpTarget{
			Url: "http://127.0.0.1:9/" + name, Timeout: durationpb.New(2 * time.Second),
		}},
		Retry: &sealanev1.RetryPolicy{
			MaxAttempts: 6, InitialBackoff: durationpb.New(200 * time.Millisecond), MaxBackoff: durationpb.New(2 * time.Second),
		},
		Circuit: &sealanev1.CircuitPolicy{
			FailureThreshold: 8, OpenFor: durationpb.New(time.Second), MaxOpenFor: durationpb.New(2 * time.Second), HalfOpenSuccesses: 1,
			TrialTimeout: durationpb.New(4 * time.Second),
		},
	}
	if name == exporter {
		d.DeadLetter = &sealanev1.DeadLetterPolicy{Export: &sealanev1.DeadLetterExportPolicy{Destination: archive}}
	}
	switch name {
	case "good-wide", spare:
		d.Lane = &sealanev1.LaneLimits{Spread: shards}
	case pushTarget:
		d.Lane = &sealanev1.LaneLimits{Spread: shards}
		d.Uncertainty = &sealanev1.UncertaintyPolicy{
			OnUncertain: sealanev1.OnUncertain_retry, MaxRetries: 5, ReceiverDedupWindow: durationpb.New(24 * time.Hour),
			WhenExhausted: sealanev1.WhenExhausted_dead_letter,
		}
	case busy:
		d.Lane = &sealanev1.LaneLimits{MaxInFlight: 3}
		fallthrough
	case "drop-retry", "slow-retry", "drop-ask-retry":
		d.Uncertainty = &sealanev1.UncertaintyPolicy{
			OnUncertain: sealanev1.OnUncertain_retry, MaxRetries: 3, AcceptDuplicates: true, WhenExhausted: sealanev1.WhenExhausted_hold,
		}
	}
	return d
}

// work starts the given number of workers, which submit, change and read until the load is stopped.
func (l *load) work(workers int) {
	l.run.background.Go(l.burst)
	for w := range workers {
		random := rand.New(rand.NewPCG(l.run.seed, 0x10ad+uint64(w)))
		l.run.background.Go(func() {
			for n := 0; !isClosed(l.stop); n++ {
				l.once(random, fmt.Sprintf("w%d-%d", w, n))
				l.pause(time.Duration(random.IntN(120)) * time.Millisecond)
			}
		})
	}
}

// burst submits many messages to busy at once, now and then, and cancels some while they are being sent.
func (l *load) burst() {
	random := rand.New(rand.NewPCG(l.run.seed, 0xb0257))
	for n := 0; !isClosed(l.stop); n++ {
		var burst sync.WaitGroup
		for i := range 40 {
			cancelAfter := time.Duration(random.IntN(100)) * time.Millisecond
			burst.Go(func() {
				s, accepted := l.submitOnce(audit.Submitted{Key: fmt.Sprintf("burst%d-%d", n, i), Destination: busy})
				if accepted && i%8 == 0 {
					l.pause(cancelAfter)
					l.cancel(s.MessageID)
				}
			})
		}
		burst.Wait()
		l.pause(time.Duration(random.IntN(4000)) * time.Millisecond)
	}
}

// pause waits for a while, or until the load is stopped.
func (l *load) pause(d time.Duration) {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
	case <-l.stop:
	}
}

// once performs one random client action.
func (l *load) once(random *rand.Rand, key string) {
	recent, ok := l.run.journal.recent(random)
	switch n := random.IntN(100); {
	case n < 60 || !ok:
		l.submit(random, key)
	case n < 66:
		l.cancel(recent.MessageID)
	case n < 72:
		l.reschedule(random, recent.MessageID, key)
	default:
		l.run.reader.Read(context.Background(), random, recent)
	}
}

// submit submits one message, sometimes twice under one key at the same time.
func (l *load) submit(random *rand.Rand, key string) {
	s := audit.Submitted{Key: key, Destination: l.run.pickDestination(random)}
	// Retrying an UNKNOWN attempt under an ordering key needs a receiver that deduplicates.
	if random.IntN(10) == 0 && !strings.HasSuffix(s.Destination, "-retry") {
		s.OrderingKey = fmt.Sprintf("o%d", random.IntN(3))
	}
	if random.IntN(6) == 0 {
		s.DeliverAt = time.Now().Add(time.Duration(random.IntN(15_000)) * time.Millisecond)
	}
	if random.IntN(12) == 0 {
		l.run.background.Go(func() { l.submitOnce(s) })
	}
	l.submitOnce(s)
}

// submitOnce makes one call, notes it in the journal, and returns the submit with its result.
func (l *load) submitOnce(s audit.Submitted) (told audit.Submitted, accepted bool) {
	ctx, cancel := context.WithTimeout(context.Background(), submitWait)
	defer cancel()
	l.run.journal.begin(s)
	a, err := l.client.Submit(ctx, client.Message{
		Destination: s.Destination, Payload: []byte(s.Key), IdempotencyKey: s.Key,
		OrderingKey: s.OrderingKey, DeliverAt: s.DeliverAt,
	})
	s.Verdict, s.Why = audit.VerdictOf(err), fmt.Sprint(err)
	s.MessageID, s.Position = a.MessageID, a.Position
	l.run.journal.end(l.run, s)
	l.run.t.Note("client", "%s is %q at %q: %v", s.Key, s.MessageID, s.Position, err)
	not, refused := errors.AsType[*client.NotAcceptedError](err)
	if refused && (not.Refusal.Code == codes.InvalidArgument || not.Refusal.Code == codes.AlreadyExists) {
		l.run.problem("submit %s was refused: %v", s.Key, err)
	}
	return s, err == nil
}

func (l *load) cancel(id string) {
	ctx, cancel := context.WithTimeout(context.Background(), callWait)
	defer cancel()
	r, err := l.client.Delivery().Cancel(ctx, &sealanev1.CancelRequest{Id: id, Reason: "simulation"})
	if err == nil {
		l.run.journal.changed(audit.Change{MessageID: id, Generation: r.GetGeneration()})
		l.run.t.Note("client", "cancelled %s-%d at %s", id, r.GetGeneration(), r.GetPosition())
	}
}

func (l *load) reschedule(random *rand.Rand, id, key string) {
	ctx, cancel := context.WithTimeout(context.Background(), callWait)
	defer cancel()
	at := time.Now().Add(time.Duration(random.IntN(5_000)) * time.Millisecond)
	r, err := l.client.Delivery().Reschedule(ctx, &sealanev1.RescheduleRequest{Id: id, DeliverAt: timestamppb.New(at), RequestId: key})
	if err == nil {
		l.run.journal.changed(audit.Change{MessageID: id, Generation: r.GetGeneration(), RequestID: key})
		l.run.t.Note("client", "rescheduled %s-%d at %s", id, r.GetGeneration(), r.GetPosition())
	}
}
