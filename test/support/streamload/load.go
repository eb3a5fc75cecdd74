// Package streamload puts publishers, consumer groups, a follower and push subscriptions on one stream, and records
// what they saw for package audit. It uses only the Go client, so it serves both real processes and the simulation.
package streamload

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/test/support/audit"
	"github.com/sealane/sealane/test/support/testwait"
)

const (
	// Stream is the stream that the load publishes to.
	Stream = "events"
	// Rare is the event type of one entry in ten.
	Rare = "event.rare"

	mirror   = "mirror" // a push subscription, its destination and that destination's stream
	follower = "follower"
	// maxAhead is how many entries the publishers may be ahead of the average group, so that faults hit both.
	maxAhead = 10_000
)

// Options describe a load.
type Options struct {
	Partitions uint32
	// Each publisher sends Batch entries, waits for their results and then for Pause.
	Publishers, Batch int
	Pause             time.Duration
	Groups, Consumers int // Consumers is per group
	Lease             time.Duration
	// KillEvery is the distance between entries that kill the consumer or follower that handles them.
	KillEvery int
	// LeasesHold asserts that no fault of this run ends a lease that a live consumer's handler has seen.
	LeasesHold bool
	// Pushes maps existing destinations to the event type that they get, or to "" for all. Each gets a subscription of
	// the same name.
	Pushes map[string]string
	// Endpoint, unless nil, defines one of Pushes that does not exist yet. It is applied in place of its subscription.
	Endpoint *sealanev1.Destination
	// Mirror also pushes every entry to a second stream.
	Mirror bool
}

// Load is a running load and the record of what it saw.
type Load struct {
	o     Options
	admin *client.Client
	dial  func() (*client.Client, error)

	publishing          context.Context
	quiet, stop         context.CancelFunc
	publishers, readers sync.WaitGroup
	next, acknowledged  atomic.Int64
	consumed            atomic.Int64 // by all groups

	mu       sync.Mutex
	record   audit.Stream
	problems []string
}

// Start creates the stream and its subscriptions within ctx, and runs the load until Close. Each consumer gets a
// client of its own from dial.
func Start(ctx context.Context, o Options, admin *client.Client, dial func() (*client.Client, error)) (*Load, error) {
	l := &Load{o: o, admin: admin, dial: dial, record: audit.Stream{
		Name: Stream, Subscriptions: o.subscriptions(), Killed: map[string]time.Time{}, LeasesHold: o.LeasesHold,
	}}
	if err := l.define(ctx); err != nil {
		return nil, err
	}
	ctx, l.stop = context.WithCancel(context.WithoutCancel(ctx))
	l.publishing, l.quiet = context.WithCancel(ctx)
	for i := range o.Publishers {
		l.publishers.Go(func() { l.publish(ctx, i) })
	}
	for _, s := range l.record.Subscriptions {
		for i := range map[string]int{"stream": o.Consumers, "event_store": 1}[s.Type] {
			l.readers.Go(func() { l.supervise(ctx, s.Name, i) })
		}
	}
	return l, nil
}

// commitEvery grows with the load, because the follower waits for each commit.
func (o Options) commitEvery() int { return max(10, o.Batch) }

func (o Options) subscriptions() []*sealanev1.Subscription {
	lease := durationpb.New(o.Lease)
	all := []*sealanev1.Subscription{
		{Name: follower, Type: "event_store", Lease: lease, PositionUpdateInterval: new(uint32(o.commitEvery()))},
	}
	for i := range o.Groups {
		all = append(all, &sealanev1.Subscription{
			Name: fmt.Sprint("group", i), Type: "stream", Lease: lease,
			MaxRetries: proto.Uint32(100), RetryDelaySeconds: new(0.02),
		})
	}
	for name, eventType := range o.Pushes {
		s := &sealanev1.Subscription{Name: name, Type: "push", Destination: name}
		if eventType != "" {
			s.EventTypes = []string{eventType}
		}
		all = append(all, s)
	}
	if o.Mirror {
		all = append(all, &sealanev1.Subscription{Name: mirror, Type: "push", Destination: mirror})
	}
	return all
}

func (l *Load) define(ctx context.Context) error {
	if err := l.createStream(ctx, Stream); err != nil {
		return err
	}
	if l.o.Mirror {
		if err := l.createStream(ctx, mirror); err != nil {
			return err
		}
		pause := durationpb.New(200 * time.Millisecond)
		_, err := l.admin.Destinations().ApplyDestination(ctx, &sealanev1.ApplyDestinationRequest{
			Destination: &sealanev1.Destination{
				Name: mirror, Adapter: &sealanev1.Destination_Stream{Stream: &sealanev1.StreamTarget{Name: mirror}},
				Retry:   &sealanev1.RetryPolicy{MaxAttempts: 100, InitialBackoff: pause, MaxBackoff: pause},
				Circuit: &sealanev1.CircuitPolicy{OpenFor: pause, MaxOpenFor: pause},
				Lane:    &sealanev1.LaneLimits{MaxInFlight: 256},
			},
		})
		if err != nil {
			return fmt.Errorf("destination %s: %w", mirror, err)
		}
	}
	for _, s := range l.record.Subscriptions {
		s.Stream = Stream
		var err error
		if s.Name == l.o.Endpoint.GetName() {
			_, err = l.admin.Destinations().ApplyDestination(ctx, &sealanev1.ApplyDestinationRequest{Destination: l.o.Endpoint})
		} else {
			_, err = l.admin.Subscriptions().ApplySubscription(ctx, &sealanev1.ApplySubscriptionRequest{Subscription: s})
		}
		if err != nil {
			return fmt.Errorf("subscription %s: %w", s.Name, err)
		}
	}
	return nil
}

func (l *Load) createStream(ctx context.Context, name string) error {
	_, err := l.admin.Streams().ApplyStream(ctx, &sealanev1.ApplyStreamRequest{
		Stream: &sealanev1.Stream{Name: name, Partitions: l.o.Partitions},
	})
	return err
}

// publish owns its ordering keys and uses each once in a batch, so a key's acknowledged entries have a known order.
// The payload and the idempotency key of an entry are its serial number.
func (l *Load) publish(ctx context.Context, publisher int) {
	batch := make([]client.Entry, l.o.Batch)
	for testwait.Sleep(l.publishing, l.o.Pause) {
		if l.Acknowledged()-int(l.consumed.Load())/l.o.Groups > maxAhead {
			continue
		}
		for i := range batch {
			n := int(l.next.Add(1))
			serial := strconv.Itoa(n)
			batch[i] = client.Entry{Stream: Stream, Payload: []byte(serial), IdempotencyKey: serial, EventType: "event.common"}
			if n%7 != 0 {
				batch[i].OrderingKey = fmt.Sprintf("key-%d-%d", publisher, i)
			}
			if n/l.o.Batch%10 == 0 {
				batch[i].EventType = Rare
			}
		}
		results, _ := l.admin.PublishBatch(ctx, batch) // each result has its own error
		l.mu.Lock()
		for i, r := range results {
			l.record.Published = append(l.record.Published, audit.Publish{
				Payload: string(batch[i].Payload), Key: batch[i].IdempotencyKey, OrderingKey: batch[i].OrderingKey,
				EventType: batch[i].EventType, Verdict: audit.VerdictOf(r.Err), EntryID: r.EntryID,
			})
			if r.Err == nil {
				l.acknowledged.Add(1)
			}
		}
		l.mu.Unlock()
	}
}

// Acknowledged counts the publishes that have succeeded so far.
func (l *Load) Acknowledged() int { return int(l.acknowledged.Load()) }

// Quiet stops publishing and killing. The consumers go on.
func (l *Load) Quiet() {
	l.quiet()
	l.publishers.Wait()
}

// Close stops everything. It may be called again.
func (l *Load) Close() {
	l.stop()
	l.publishers.Wait()
	l.readers.Wait()
}

// Record closes a load that has drained, reads its streams, and returns the evidence for an audit.
func (l *Load) Record(ctx context.Context) (record *audit.Stream, err error) {
	l.Close()
	if len(l.problems) > 0 {
		return nil, fmt.Errorf("consumers have stopped: %q", l.problems)
	}
	record = &l.record
	record.Entries, err = audit.Entries(ctx, l.admin.Streams(), Stream, l.o.Partitions)
	if err == nil && l.o.Mirror {
		record.Mirror = mirror
		record.Mirrored, err = audit.Entries(ctx, l.admin.Streams(), mirror, l.o.Partitions)
	}
	return record, err
}

// AwaitRest waits until every subscription but the named one has finished every entry. It gives up when one makes no
// progress for the duration stall.
func (l *Load) AwaitRest(ctx context.Context, stall time.Duration, except string) error {
	for _, s := range l.record.Subscriptions {
		for least, since := ^uint64(0), time.Now(); s.Name != except; {
			left, state, err := l.backlog(ctx, s)
			if err == nil && left == 0 {
				break
			}
			if err == nil && left < least {
				least, since = left, time.Now()
			}
			if time.Since(since) > stall || !testwait.Sleep(ctx, 200*time.Millisecond) {
				return errors.Join(l.unfinished(s.Name, state), err, ctx.Err())
			}
		}
	}
	return nil
}

// unfinished describes a subscription that makes no progress. A consumer that has stopped is the likeliest cause.
func (l *Load) unfinished(name string, state []proto.Message) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return fmt.Errorf("subscription %s does not finish; its consumers' problems: %q; its state: %v", name, l.problems, state)
}

// backlog counts a subscription's unread entries, unsettled messages and open attempts.
func (l *Load) backlog(ctx context.Context, s *sealanev1.Subscription) (left uint64, state []proto.Message, err error) {
	r, err := l.admin.Subscriptions().GetSubscription(ctx, &sealanev1.GetSubscriptionRequest{Name: s.Name})
	if s = r.GetSubscription(); err != nil || s.Lag == nil {
		return 0, nil, errors.Join(err, errors.New("its lag is unknown"))
	}
	left, state = s.GetLag(), []proto.Message{s}
	if s.Name == follower {
		return left, state, nil
	}
	lanes := &sealanev1.ListLanesRequest{Destination: cmp.Or(s.Destination, s.Lane), Consistency: sealanev1.Consistency_linearizable}
	for lane, err := range l.admin.Lanes(ctx, lanes) {
		if err != nil {
			return 0, state, err
		}
		left += lane.GetScheduled() + lane.GetUncertain() + lane.GetOpenAttempts()
		state = append(state, lane)
	}
	return left, state, nil
}
