package whole

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/sealane/sealane/client"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// In a run with outages, some receivers go down and come back several times. Each time their health changes, a leader is
// killed while the notifications are on their way. Every stream must get each change exactly once.

const (
	flakyWide     = "flaky-wide"     // has a lane in every shard
	flakyDisabled = "flaky-disabled" // is fed by a push subscription, and is disabled before it is called failing
	outageEvents  = "events"
	// changeWithin is how long a change may take to be published, an election included.
	changeWithin = time.Minute
)

var (
	flaky           = []string{"flaky-a", "flaky-b", "flaky-c", "flaky-d", flakyWide, flakyDisabled}
	listenerStreams = map[string]sealanev1.Notifications_Value{
		"own": sealanev1.Notifications_namespace, "all": sealanev1.Notifications_cluster,
	}
)

// outages is the state of such a run.
type outages struct {
	*nemesis
	want      map[string][]string // event types by destination
	published int                 // to outageEvents
}

func (r *Run) performOutages() {
	o := &outages{nemesis: &nemesis{Run: r, dice: newDice(r.seed, 0x0ff)}, want: map[string][]string{}}
	o.define()
	// Slow links leave time for a kill between the steps of an offer.
	o.between(r.cluster.all(), r.cluster.all(), func(a, b string) { r.t.Network.Slow(a, b, 15*time.Millisecond, 0) })
	for round := 0; round < r.plan.outages && !r.bad(); round++ {
		o.breakReceivers(round)
		o.expectUnderAKill(client.DestinationFailing, client.DestinationDisabled)
		o.publish() // it stays in the stream
		o.repairReceivers(round)
		o.expectUnderAKill(client.DestinationRecovered, client.DestinationRecovered)
	}
	r.heal()
	o.await("every event is delivered once", func(ctx context.Context) (bool, error) {
		l, err := r.load.client.Query().GetLane(ctx, &sealanev1.GetLaneRequest{Destination: flakyDisabled})
		return l.GetLane().GetKept().GetDelivered() == uint64(o.published) && l.GetLane().GetPending() == 0, err
	})
	o.awaitNotifications()
	r.compareDigests()
}

// await repeats a call until it reports true.
func (o *outages) await(what string, try func(context.Context) (bool, error)) {
	o.awaitWithin(what, changeWithin, 20*time.Millisecond, func(ctx context.Context) error {
		done, err := try(ctx)
		if err == nil && !done {
			return errors.New("not yet")
		}
		return err
	})
}

func (o *outages) define() {
	c, second := o.load.client, durationpb.New(time.Second)
	for _, name := range append(slices.Sorted(maps.Keys(listenerStreams)), outageEvents) {
		o.await("apply "+name, func(ctx context.Context) (bool, error) {
			s := &sealanev1.Stream{Name: name, Notifications: listenerStreams[name]}
			_, err := c.Streams().ApplyStream(ctx, &sealanev1.ApplyStreamRequest{Stream: s})
			return true, err
		})
	}
	for _, name := range flaky {
		d := &sealanev1.Destination{
			Name: name, Adapter: &sealanev1.Destination_Http{Http: &sealanev1.HttpTarget{Url: "http://127.0.0.1:1/" + name, Timeout: second}},
			Uncertainty: &sealanev1.UncertaintyPolicy{OnUncertain: sealanev1.OnUncertain_retry, AcceptDuplicates: true},
			Circuit:     &sealanev1.CircuitPolicy{NotifyAfter: second},
		}
		switch name {
		case flakyWide:
			d.Lane = &sealanev1.LaneLimits{Spread: o.plan.shards}
		case flakyDisabled:
			d.Circuit = &sealanev1.CircuitPolicy{DisableAfter: second}
		}
		o.await("apply "+name, func(ctx context.Context) (bool, error) {
			_, err := c.Destinations().ApplyDestination(ctx, &sealanev1.ApplyDestinationRequest{Destination: d})
			return true, err
		})
	}
	o.await("subscribe", func(ctx context.Context) (bool, error) {
		s := &sealanev1.Subscription{Name: "push", Stream: outageEvents, Destination: flakyDisabled}
		_, err := c.Subscriptions().ApplySubscription(ctx, &sealanev1.ApplySubscriptionRequest{Subscription: s})
		return true, err
	})
}

func (o *outages) publish() {
	o.published++
	o.await("publish", func(ctx context.Context) (bool, error) {
		_, err := o.load.client.Publish(ctx, client.Entry{Stream: outageEvents, IdempotencyKey: fmt.Sprint(o.published)})
		return true, err
	})
}

func (o *outages) breakReceivers(round int) {
	o.receivers.setBroken(true)
	o.publish()
	for i, name := range slices.Concat(flaky[:len(flaky)-1], slices.Repeat([]string{flakyWide}, 4)) {
		o.await("submit to "+name, func(ctx context.Context) (bool, error) {
			_, err := o.load.client.Submit(ctx, client.Message{Destination: name, IdempotencyKey: fmt.Sprint(round, " ", i)})
			return true, err
		})
	}
}

func (o *outages) repairReceivers(round int) {
	o.receivers.setBroken(false)
	if _, err := o.load.operation(resumeOf(flakyDisabled, round), changeWithin); err != nil {
		o.problem("resume: %v", err)
	}
}

// expectUnderAKill kills the leader of a shard as soon as some of the next notifications are in a stream.
func (o *outages) expectUnderAKill(ofOthers, ofDisabled string) {
	before, victim := len(o.want[flakyDisabled])*len(flaky), ""
	for _, name := range flaky {
		o.want[name] = append(o.want[name], map[bool]string{false: ofOthers, true: ofDisabled}[name == flakyDisabled])
	}
	o.await("find a leader", func(ctx context.Context) (bool, error) {
		c, err := o.load.client.Cluster().GetCluster(ctx, &sealanev1.GetClusterRequest{})
		if shards := c.GetCluster().GetShards(); err == nil {
			victim = shards[o.dice.int(len(shards))].GetLeader()
		}
		return victim != "", err
	})
	nth := 1 + o.dice.int(len(flaky)-1)
	o.await("a notification", func(ctx context.Context) (bool, error) {
		_, n, err := o.read(ctx, "own")
		return n >= before+nth, err
	})
	o.did["kill of a leader"]++
	o.crash(victim)
	o.awaitNotifications()
	o.cluster.start(victim)
	o.cluster.awaitOpen(openWithin)
	time.Sleep(2 * time.Second) // the other lanes of flakyWide report too
}

// read returns the event types in a stream by destination, and their number.
func (o *outages) read(ctx context.Context, name string) (map[string][]string, int, error) {
	page, err := o.load.client.Streams().ListEntries(ctx, &sealanev1.ListEntriesRequest{Name: name, PageSize: 1000})
	types := map[string][]string{}
	for _, e := range page.GetEntries() {
		n, err := client.ParseNotification(e.GetPayload())
		if err != nil {
			return nil, 0, err
		}
		types[n.Destination] = append(types[n.Destination], n.Type)
	}
	return types, len(page.GetEntries()), err
}

// awaitNotifications waits until each stream has what is expected. One that has anything else never will.
func (o *outages) awaitNotifications() {
	for name := range listenerStreams {
		o.await("the notifications in "+name, func(ctx context.Context) (bool, error) {
			got, _, err := o.read(ctx, name)
			if err == nil && !maps.EqualFunc(got, o.want, slices.Equal) {
				err = fmt.Errorf("%s\nwant %s", listTypes(got), listTypes(o.want))
			}
			return true, err
		})
	}
}

func listTypes(types map[string][]string) string {
	return strings.ReplaceAll(fmt.Sprint(types), "destination.", "")
}
