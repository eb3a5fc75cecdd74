package robustness

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/test/support/audit"
	"github.com/sealane/sealane/test/support/programs"
	"github.com/sealane/sealane/test/support/realnode"
	"github.com/sealane/sealane/test/support/testscale"
	"github.com/sealane/sealane/test/support/testwait"
)

// TestKillAudit repeatedly kills a node under load, then audits: every acknowledged submit is in exactly one state,
// every request at the receiver has an admission, nothing is lost, and no duplicate is unexplained.
func TestKillAudit(t *testing.T) {
	testscale.Check(t)
	t.Parallel()
	n, s := testscale.Pick(8, 200), testscale.Seed(t)
	ctx := testwait.Context(t, time.Duration(n)*10*time.Second+2*time.Minute)
	receiver := startReceiver(t, s)
	node := realnode.Start(t, "--shards=4")
	admin := node.Dial(client.Options{Static: true})
	names := destinations(ctx, t, admin, receiver.URL())
	c := node.Dial(client.Options{Static: true, RetryFor: 2 * time.Second, TryFor: time.Second})
	load := &Load{Workers: 16, PerSecond: testscale.Pick(1000, 0), Seed: s, Pick: func(*rand.Rand) Submitter { return c }}
	for _, name := range names {
		load.Streams = append(load.Streams, Stream{Destination: name})
	}
	loading, stop := context.WithCancel(ctx)
	defer stop()
	load.Run(loading, ctx)
	again := killLoop(ctx, t, node, receiver, n, rand.New(rand.NewPCG(s, 1)))
	stop()
	load.Wait()
	receiver.Calm()
	settle(ctx, t, admin, names, time.Minute)
	report, err := auditNode(ctx, admin, load.Submitted(), receiver)
	must(t, err)
	slices.Sort(again)
	t.Logf("kills %d, submits without a verdict at first %d\ntime to send again after start: median %s, worst %s\n%s",
		n, load.maybe.Load(), again[len(again)/2], again[len(again)-1], report)
	if len(load.conflict) > 0 {
		t.Errorf("one key, two ids: %v", load.conflict)
	}
	if report.Failed() {
		t.Error("the audit failed")
	}
	if report.Messages == 0 || report.Requests == 0 {
		t.Error("nothing was sent: the run proves nothing")
	}
}

// TestKillAuditOfThreeNodes kills each shard's leader under load, and then all nodes at once. It needs neither root nor
// the build with fault injection.
func TestKillAuditOfThreeNodes(t *testing.T) {
	ctx, r := startScenario(t, func(o *RunOptions) {
		o.Binary = programs.Sealane(t)
		o.Net = NewLoopback(nil)
	})
	killAll := func(_ context.Context, r *Run, random *rand.Rand) (string, func(context.Context) error, error) {
		return r.killSeveral(random, len(r.Members()))
	}
	var faults []Fault
	for shard := range r.o.Shards {
		faults = append(faults, killLeaderOf(shard))
	}
	faults = append(faults, Fault{Name: "kill all", Do: killAll})

	random := rand.New(rand.NewPCG(r.o.Seed, 1))
	var events []Event
	for _, f := range faults {
		events = append(events, r.round(ctx, []Fault{f}, random)...)
	}
	finish(ctx, t, r, events)
}

// auditNode audits a single node of this version whose clock was right.
func auditNode(ctx context.Context, admin *client.Client, submitted []audit.Submitted, receiver *Receiver) (*audit.Report, error) {
	record := audit.Record{Submitted: submitted, Requests: requestsOf(receiver.Requests()), Derived: &audit.Derived{}}
	return audit.Run(ctx, record, admin.Query())
}

func startReceiver(t *testing.T, seed uint64) *Receiver {
	receiver, err := StartReceiver(seed)
	must(t, err)
	t.Cleanup(receiver.Close)
	return receiver
}

// destinations registers one destination that holds uncertain messages and one that accepts duplicates.
func destinations(ctx context.Context, t *testing.T, admin *client.Client, url string) []string {
	t.Helper()
	hold, retry := patient("hold", url), patient("retry", url)
	retry.Uncertainty = &sealanev1.UncertaintyPolicy{OnUncertain: sealanev1.OnUncertain_retry, MaxRetries: 5, AcceptDuplicates: true}
	return applyAll(ctx, t, admin, hold, retry)
}

// patient returns a destination that keeps retrying quickly through many failures.
func patient(name, url string) *sealanev1.Destination {
	return &sealanev1.Destination{
		Name:    name,
		Adapter: &sealanev1.Destination_Http{Http: &sealanev1.HttpTarget{Url: url + "/" + name, Timeout: durationpb.New(5 * time.Second)}},
		Retry:   &sealanev1.RetryPolicy{MaxAttempts: 20, InitialBackoff: durationpb.New(20 * time.Millisecond), MaxBackoff: durationpb.New(time.Second)},
		Circuit: &sealanev1.CircuitPolicy{FailureThreshold: 50, OpenFor: durationpb.New(100 * time.Millisecond), MaxOpenFor: durationpb.New(time.Second)},
	}
}

// applyAll applies destinations and returns their names.
func applyAll(ctx context.Context, t *testing.T, admin *client.Client, all ...*sealanev1.Destination) (names []string) {
	t.Helper()
	for _, d := range all {
		if _, err := admin.Destinations().ApplyDestination(ctx, &sealanev1.ApplyDestinationRequest{Name: d.Name, Destination: d}); err != nil {
			t.Fatal(err)
		}
		names = append(names, d.Name)
	}
	return names
}

// killLoop kills and restarts the node n times, at random moments under load, and returns how long each took to send again.
func killLoop(ctx context.Context, t *testing.T, node *realnode.Node, receiver *Receiver, n int, random *rand.Rand) []time.Duration {
	t.Helper()
	var again []time.Duration
	for i := range n {
		testwait.Sleep(ctx, time.Duration(100+random.IntN(700))*time.Millisecond)
		node.Kill()
		started := time.Now()
		node.Start()
		within(t, 30*time.Second, func() error {
			if receiver.FirstAfter(started).IsZero() {
				return fmt.Errorf("nothing was sent after start %d", i)
			}
			return nil
		})
		again = append(again, receiver.FirstAfter(started).Sub(started))
	}
	return again
}

// settle waits until nothing is scheduled or in flight: everything is delivered, dead or uncertain.
func settle(ctx context.Context, t *testing.T, admin *client.Client, names []string, limit time.Duration) {
	t.Helper()
	within(t, limit, func() error {
		for _, name := range names {
			answer, err := admin.Query().GetLane(ctx, &sealanev1.GetLaneRequest{Destination: name})
			if err != nil {
				return err
			}
			l := answer.Lane
			if l.Scheduled+l.InFlight+l.OpenAttempts > 0 || name == "retry" && l.Uncertain > 0 && l.OldestDueAt != nil {
				return fmt.Errorf("%s is not at rest: %v", name, l)
			}
		}
		return nil
	})
}
