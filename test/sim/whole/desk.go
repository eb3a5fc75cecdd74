package whole

import (
	"context"
	"fmt"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
)

const (
	deskNamespace = "desk"
	deskStream    = "tickets"
	deskEndpoint  = "sour-desk" // gets the types wanted.*
	deskLater     = "good-desk" // gets only messages that are scheduled for after the run
	deskGroup     = "clerks"
	deskRate      = 4 // of deskGroup, per second
)

// desk is a support team in a namespace of its own. During the faults it publishes, switches an endpoint off and on, and
// cancels by filter. It makes one call at a time, so it knows which events each of those has met.
type desk struct {
	*Run
	dice   *dice
	client *client.Client
	serial int
	done   chan struct{}

	off     bool
	tickets []*ticket
}

// ticket is an event, together with a scheduled message of the same type.
type ticket struct {
	eventType, eventID, messageID string
	// metOff says that the endpoint was off when the event was published, or was switched off before it was relayed.
	metOff, publishedOff bool
	cancelled            bool
	beforeUpgrade        bool // no subscription has a record of it
}

// openDesk starts the desk's work, which ends with the load.
func (r *Run) openDesk() *desk {
	d := &desk{Run: r, dice: newDice(r.seed, 0xde5c), client: r.load.client.In(deskNamespace), done: make(chan struct{})}
	d.define()
	r.background.Go(func() {
		defer close(d.done)
		for !isClosed(r.load.stop) && !r.bad() {
			d.step()
			d.dice.rest(300, 2000)
		}
	})
	return d
}

// hasOwnAudit reports whether a destination is the desk's or the calendar's.
func hasOwnAudit(destination string) bool {
	return strings.HasSuffix(destination, "-desk") || strings.HasSuffix(destination, "-calendar")
}

func (d *desk) call(what string, try func(context.Context) error) {
	d.t.Note(deskNamespace, "%s", what)
	d.awaitWithin(deskNamespace+": "+what, d.plan.lasts+changeWithin, 200*time.Millisecond, try)
}

func (d *desk) newID() string {
	d.serial++
	return fmt.Sprint(deskNamespace, "-", d.serial)
}

func (d *desk) define() {
	endpoint := destination(deskEndpoint, 1)
	endpoint.Subscribe = &sealanev1.Subscribe{Stream: deskStream, EventTypes: []string{"wanted.*"}}
	endpoint.Profile = "none"
	endpoint.Uncertainty = retryUnknown()
	later := destination(deskLater, 1)
	later.Lane = &sealanev1.LaneLimits{Spread: d.plan.shards}
	group := &sealanev1.Subscription{Name: deskGroup, Stream: deskStream, RatePerSecond: new(uint32(deskRate))}
	d.call("create the namespace", func(ctx context.Context) error {
		_, err := d.load.client.Access().CreateNamespace(ctx, &sealanev1.CreateNamespaceRequest{
			Name: deskNamespace, Reason: "simulation", AllowExisting: true,
		})
		return err
	})
	d.call("apply the stream", func(ctx context.Context) error {
		s := &sealanev1.Stream{Name: deskStream, RetentionMaxAge: durationpb.New(30 * 24 * time.Hour)}
		_, err := d.client.Streams().ApplyStream(ctx, &sealanev1.ApplyStreamRequest{Stream: s})
		return err
	})
	for _, one := range []*sealanev1.Destination{endpoint, later} {
		d.call("apply "+one.GetName(), func(ctx context.Context) error {
			_, err := d.client.Destinations().ApplyDestination(ctx, &sealanev1.ApplyDestinationRequest{Destination: one})
			return err
		})
	}
	d.call("apply the group", func(ctx context.Context) error {
		_, err := d.client.Subscriptions().ApplySubscription(ctx, &sealanev1.ApplySubscriptionRequest{Subscription: group})
		return err
	})
}

func (d *desk) step() {
	const maxCancellations = 12 // a group that never reads takes only so many
	switch n := d.dice.int(10); {
	case n < 7:
		d.publish()
	case n < 9:
		d.setSwitch(!d.off)
	case d.timesDone("cancel by filter") < maxCancellations:
		d.cancel(oneOf(d.dice, "wanted.a", "other"))
	}
}

func (d *desk) publish() {
	t := &ticket{eventType: oneOf(d.dice, "wanted.a", "wanted.b", "other"), metOff: d.off, publishedOff: d.off}
	t.beforeUpgrade = d.held.Load()
	key := d.newID()
	at := time.Now().Add(30 * 24 * time.Hour)
	d.call("publish "+key, func(ctx context.Context) error {
		published, err := d.client.Publish(ctx, client.Entry{Stream: deskStream, EventType: t.eventType, IdempotencyKey: key})
		t.eventID = published.EventID
		return err
	})
	d.call("schedule "+key, func(ctx context.Context) error {
		m := client.Message{Destination: deskLater, EventType: t.eventType, IdempotencyKey: key, DeliverAt: at}
		accepted, err := d.client.Submit(ctx, m)
		t.messageID = accepted.MessageID
		return err
	})
	d.tickets = append(d.tickets, t)
}

// setSwitch returns when the endpoint's shard has the new version.
func (d *desk) setSwitch(off bool) {
	d.count("switch an endpoint")
	for _, t := range d.tickets {
		t.metOff = t.metOff || off && !d.relayed(t)
	}
	d.call(fmt.Sprint("set switched_off to ", off), func(ctx context.Context) error {
		_, err := d.client.Destinations().UpdateDestination(ctx, &sealanev1.UpdateDestinationRequest{
			Name:        deskEndpoint,
			Destination: &sealanev1.Destination{SwitchedOff: &off},
			UpdateMask:  []string{"switched_off"},
		})
		return err
	})
	d.off = off
}

// relayed reports whether the endpoint is known to have a message of an event.
func (d *desk) relayed(t *ticket) bool {
	for _, q := range d.receivers.requests() {
		if q.event == t.eventID {
			return true
		}
	}
	return false
}

// cancel cancels one event type in the group and among the scheduled messages.
func (d *desk) cancel(eventType string) {
	d.count("cancel by filter")
	for _, filter := range []*sealanev1.CancelMessages{
		{Subscription: deskGroup, EventType: eventType},
		{Destination: deskLater, EventType: eventType, RatePerSecond: 8},
	} {
		request := &sealanev1.CreateOperationRequest{
			OperationId: d.newID(),
			Reason:      "simulation",
			Parameters:  &sealanev1.CreateOperationRequest_CancelMessages{CancelMessages: filter},
		}
		d.call("cancel "+eventType, func(ctx context.Context) error {
			r, err := d.client.Control().CreateOperation(ctx, request)
			return completed(r.GetOperation(), err)
		})
	}
	for _, t := range d.tickets {
		t.cancelled = t.cancelled || t.eventType == eventType
	}
}
