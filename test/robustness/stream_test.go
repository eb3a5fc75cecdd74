package robustness

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/test/support/audit"
	"github.com/sealane/sealane/test/support/realnode"
	"github.com/sealane/sealane/test/support/streamload"
	"github.com/sealane/sealane/test/support/testscale"
	"github.com/sealane/sealane/test/support/testwait"
)

// TestStreamAudit kills leaders and consumers under three groups, a follower and three push subscriptions. One of these
// leads to an endpoint that stays dead until all the others have finished.
func TestStreamAudit(t *testing.T) {
	t.Parallel()
	n := testscale.Pick(600, 100_000)
	ctx := testwait.Context(t, 5*time.Minute+time.Duration(n)*20*time.Millisecond)
	r := startRun(ctx, t, func(o *RunOptions) {
		o.PerSecond, o.ProbeEvery, o.Registers, o.Readers = 10, 250*time.Millisecond, 0, 0
	})
	applyDeadEndpoint(ctx, t, r, uint64(max(1, n/50)))
	release := holdLeases(ctx, t, r)
	err := r.Subscribe(ctx, streamload.Options{
		Partitions: 6, Publishers: 4, Batch: max(10, n/500), Pause: 250 * time.Millisecond,
		Groups: 3, Consumers: 4, Lease: 6 * time.Second, KillEvery: max(200, n/25) + 1, LeasesHold: true,
		Pushes: map[string]string{"ordered": "", "dead": streamload.Rare}, Mirror: true,
	})
	must(t, err)
	random := rand.New(rand.NewPCG(r.o.Seed, 4))
	var events []Event
	for kills := uint32(0); kills < 3 || r.subscribers.Acknowledged() < n; kills++ {
		// Progress between kills, so that a slow machine does not spend all its time in elections.
		goal := r.subscribers.Acknowledged() + max(120, n/25)
		// At full scale the publishes between two faults take longer than testwait.Limit.
		must(t, testwait.Poll(ctx, func() error {
			if got := r.subscribers.Acknowledged(); got < goal {
				return fmt.Errorf("%d of %d publishes are acknowledged", got, goal)
			}
			return nil
		}))
		events = append(events, r.round(ctx, []Fault{killLeaderOf(kills % r.o.Shards)}, random)...)
		r.o.Log("%d entries: %s", r.subscribers.Acknowledged(), events[kills])
		for _, m := range r.Members() { // or the next kill would be a second fault
			must(t, r.AwaitCaughtUp(ctx, m))
		}
	}
	r.Quiet()
	if err := r.subscribers.AwaitRest(ctx, subscriptionStall, "dead"); err != nil {
		t.Fatalf("beside a dead endpoint: %v\n%s", err, r.Describe(ctx))
	}
	if s := subscriptionStatus(ctx, t, r, "dead"); s.GetLag() == 0 {
		t.Errorf("the dead endpoint's lane never filled: %v", s)
	}
	release()
	got := finish(ctx, t, r, events).Audit.Stream
	if got.Kills == 0 || got.Leases[audit.Nacked] == 0 || got.Leases[audit.LeaseEnded] == 0 {
		t.Errorf("the run needs kills, nacks and ended leases to prove anything: %+v", got)
	}
	if _, _, err := r.killSeveral(random, len(r.Members())); err != nil {
		t.Fatal(err)
	}
	for _, m := range r.Members() {
		realnode.Run(t, realnode.Command(t, "verify", "--data-dir", m.Dir))
	}
}

func killLeaderOf(shard uint32) Fault {
	kill := func(ctx context.Context, r *Run, _ *rand.Rand) (string, func(context.Context) error, error) {
		m, err := r.AwaitLeader(ctx, shard)
		if err != nil {
			return "", nil, err
		}
		return fmt.Sprintf("%s, leader of shard %d", m.ID, shard), nil, r.Kill(m)
	}
	return Fault{Name: "kill a leader", Hold: span2(0, time.Second), Do: kill}
}

// applyDeadEndpoint adds a destination like "ordered" with one small lane, which the receiver never answers.
func applyDeadEndpoint(ctx context.Context, t *testing.T, r *Run, maxPending uint64) {
	t.Helper()
	all := r.destinations()
	d := all[slices.IndexFunc(all, func(d *sealanev1.Destination) bool { return d.Name == "ordered" })]
	d.Name, d.GetHttp().Url, d.Lane = "dead", r.Receiver.URL()+"/unanswered", &sealanev1.LaneLimits{MaxPending: maxPending}
	if _, err := r.Admin.Destinations().ApplyDestination(ctx, &sealanev1.ApplyDestinationRequest{Destination: d}); err != nil {
		t.Fatal(err)
	}
}

// holdLeases has a consumer hold leases in every partition of another stream. The returned function lets it ack, and
// checks that no lease has ended.
func holdLeases(ctx context.Context, t *testing.T, r *Run) (release func()) {
	t.Helper()
	const name, leases = "held", 64
	_, errStream := r.Admin.Streams().ApplyStream(ctx, &sealanev1.ApplyStreamRequest{
		Stream: &sealanev1.Stream{Name: name, Partitions: r.o.Shards},
	})
	_, errGroup := r.Admin.Subscriptions().ApplySubscription(ctx, &sealanev1.ApplySubscriptionRequest{
		Subscription: &sealanev1.Subscription{Name: name, Stream: name, Lease: durationpb.New(10 * time.Second)},
	})
	_, err := r.Admin.PublishBatch(ctx, slices.Repeat([]client.Entry{{Stream: name}}, leases))
	must(t, errors.Join(errStream, errGroup, err))
	holding, stop := context.WithCancel(ctx)
	var calls atomic.Int64
	var consumer sync.WaitGroup
	consumer.Go(func() {
		err = r.Admin.Consume(holding, name, func(context.Context, *client.Delivery) error {
			calls.Add(1)
			<-holding.Done()
			return nil
		}, client.WithConcurrency(leases))
	})
	end := func() { stop(); consumer.Wait() }
	t.Cleanup(end)
	testwait.Until(t, "the leases", func() bool { return calls.Load() == leases })
	before := subscriptionStatus(ctx, t, r, name).GetTotals().GetLeasesEnded()
	return func() {
		end()
		totals := subscriptionStatus(ctx, t, r, name).GetTotals()
		if err != nil || totals.GetAcked() != leases || totals.GetLeasesEnded() != before {
			t.Errorf("%d leases were held through every failover: totals %v, error %v", leases, totals, err)
		}
	}
}

func subscriptionStatus(ctx context.Context, t *testing.T, r *Run, name string) (s *sealanev1.Subscription) {
	t.Helper()
	testwait.Until(t, "the status of "+name, func() bool {
		got, err := r.Admin.Subscriptions().GetSubscription(ctx, &sealanev1.GetSubscriptionRequest{Name: name})
		s = got.GetSubscription()
		return err == nil && s.Lag != nil
	})
	return s
}
