package whole

import (
	"context"
	"crypto/sha256"
	"fmt"
	"time"

	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/internal/base/apierr"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

const (
	calendarNamespace = "calendar"
	calendarStream    = "events"
	calendarGroup     = "workers"
	steadyEndpoint    = "good-calendar" // always takes the oldest version
	fickleEndpoint    = "sour-calendar" // changes its version, and is recovered
)

var reminderVersions = []string{"reminder", "reminder.v2"}

// calendar is a customer whose events have times and two versions. During the faults it publishes and consumes them,
// changes an endpoint's version, recovers that endpoint, and is paused, deleted and restored.
type calendar struct {
	*Run
	dice   *dice
	client *client.Client
	serial int
	done   chan struct{}

	reminders []*reminder
	leased    map[[32]byte][]string // the messages that the group's worker got, by the hash of their payload
}

// reminder is an event that was acknowledged.
type reminder struct {
	key, id             string
	deliverAt, expireAt *timestamppb.Timestamp
}

func (e *reminder) payload(version string) []byte { return []byte(e.key + " as " + version) }

// openCalendar starts the calendar's work, which ends with the load.
func (r *Run) openCalendar() *calendar {
	c := &calendar{
		Run: r, dice: newDice(r.seed, 0xca1e), client: r.load.client.In(calendarNamespace),
		done: make(chan struct{}), leased: map[[32]byte][]string{},
	}
	r.background.Go(func() {
		defer close(c.done)
		c.define()
		for !isClosed(r.load.stop) && !r.bad() {
			c.step()
			c.dice.rest(300, 2000)
		}
	})
	return c
}

func (c *calendar) call(what string, try func(context.Context) error) {
	c.t.Note(calendarNamespace, "%s", what)
	c.awaitWithin(calendarNamespace+": "+what, c.plan.lasts+changeWithin, 200*time.Millisecond, try)
}

func (c *calendar) newID() string {
	c.serial++
	return fmt.Sprint(calendarNamespace, "-", c.serial)
}

func (c *calendar) define() {
	platform := &sealanev1.Platform{HttpsOnly: new(false), EventTypes: []*sealanev1.CatalogEventType{
		{Name: reminderVersions[0]}, {Name: reminderVersions[1], Replaces: reminderVersions[0]},
	}}
	c.call("apply the catalog", func(ctx context.Context) error {
		_, err := c.load.client.Platform().ApplyPlatform(ctx, &sealanev1.ApplyPlatformRequest{Platform: platform})
		return err
	})
	c.signUp()
	c.choose(steadyEndpoint, reminderVersions[0])
	c.choose(fickleEndpoint, reminderVersions[1])
	group := &sealanev1.Subscription{Name: calendarGroup, Stream: calendarStream}
	c.call("apply the group", func(ctx context.Context) error {
		_, err := c.client.Subscriptions().ApplySubscription(ctx, &sealanev1.ApplySubscriptionRequest{Subscription: group})
		return err
	})
}

func (c *calendar) signUp() {
	c.call("create the namespace", func(ctx context.Context) error {
		_, err := c.load.client.Access().CreateNamespace(ctx, &sealanev1.CreateNamespaceRequest{
			Name: calendarNamespace, Reason: "simulation", AllowExisting: true, Streams: []string{calendarStream},
		})
		return err
	})
}

func (c *calendar) choose(endpoint, version string) {
	d := destination(endpoint, 1)
	d.Subscribe = &sealanev1.Subscribe{Stream: calendarStream, OptIn: []string{version}}
	c.call(fmt.Sprintf("let %s take %s", endpoint, version), func(ctx context.Context) error {
		_, err := c.client.Destinations().ApplyDestination(ctx, &sealanev1.ApplyDestinationRequest{Destination: d})
		return err
	})
}

func (c *calendar) step() {
	switch n := c.dice.int(20); {
	case n < 10:
		c.publish()
	case n < 13:
		c.work()
	case n < 16:
		c.count("change a version")
		c.choose(fickleEndpoint, c.dice.pick(reminderVersions))
	case n < 18:
		c.recover()
	case n < 19:
		c.pause()
	default:
		c.deleteNamespace(false)
		c.dice.rest(1000, 6000)
		restore := &sealanev1.RestoreNamespace{Namespace: calendarNamespace}
		c.operate(c.load.client, "restore the calendar", &sealanev1.CreateOperationRequest{
			Parameters: &sealanev1.CreateOperationRequest_RestoreNamespace{RestoreNamespace: restore},
		})
	}
}

// publish publishes an event in both versions. One whose expire_at passes before it is acknowledged is left out of the
// audit.
func (c *calendar) publish() {
	e := &reminder{key: c.newID()}
	due := time.Now()
	if c.dice.int(3) > 0 {
		due = due.Add(c.dice.span(100, 4000))
		e.deliverAt = timestamppb.New(due)
	}
	if c.dice.int(2) > 0 {
		e.expireAt = timestamppb.New(due.Add(c.dice.span(500, 5000)))
	}
	oldest, newer := reminderVersions[0], reminderVersions[1]
	request := &sealanev1.PublishRequest{
		Stream: calendarStream, EventType: oldest, Payload: e.payload(oldest), Versions: map[string][]byte{newer: e.payload(newer)},
		IdempotencyKey: e.key, DeliverAt: e.deliverAt, ExpireAt: e.expireAt,
	}
	c.call("publish "+e.key, func(ctx context.Context) error {
		r, err := c.client.Streams().Publish(ctx, request)
		if err == nil {
			e.id = r.GetEventId()
			c.reminders = append(c.reminders, e)
		} else if apierr.ReasonOf(status.Convert(err)) == "INVALID_DELIVERY_WINDOW" {
			return nil
		}
		return err
	})
}

// work reads once, and acks about half of what it gets. It returns how many entries that were.
func (c *calendar) work() (n int) {
	request := &sealanev1.ReadRequest{Name: calendarGroup, Consumer: "worker", Count: 100, TimeoutMs: new(uint32(300))}
	c.call("work", func(ctx context.Context) error {
		page, err := c.client.Subscriptions().Read(ctx, request)
		n = len(page.GetDeliveries())
		for _, d := range page.GetDeliveries() {
			hash, receipts := sha256.Sum256(d.GetPayload()), []string{d.GetReceipt()}
			c.leased[hash] = append(c.leased[hash], d.GetMessageId())
			// If the verdict is lost, the lease runs out.
			if c.dice.int(2) == 0 {
				_, _ = c.client.Subscriptions().Ack(ctx, &sealanev1.AckRequest{Name: calendarGroup, Receipts: receipts})
			} else {
				_, _ = c.client.Subscriptions().Nack(ctx, &sealanev1.NackRequest{Name: calendarGroup, Receipts: receipts})
			}
		}
		return err
	})
	return n
}

func (c *calendar) stream() (s *sealanev1.Stream) {
	c.call("read the stream", func(ctx context.Context) error {
		r, err := c.client.Streams().GetStream(ctx, &sealanev1.GetStreamRequest{Name: calendarStream})
		if s = r.GetStream(); err == nil && s.Scheduled == nil {
			return fmt.Errorf("its partition cannot be read: %v", s)
		}
		return err
	})
	return s
}

func (c *calendar) operate(as *client.Client, what string, request *sealanev1.CreateOperationRequest) {
	c.count(what)
	request.OperationId = c.newID()
	request.Reason = "simulation"
	c.call(what, func(ctx context.Context) error {
		r, err := as.Control().CreateOperation(ctx, request)
		if o := r.GetOperation(); err == nil && o.GetCompletedAt() == nil {
			return fmt.Errorf("the operation has not ended: %v", o)
		}
		return err
	})
}

func (c *calendar) recover() {
	c.operate(c.client, "recover the calendar's endpoint", &sealanev1.CreateOperationRequest{
		Parameters: &sealanev1.CreateOperationRequest_Recover{Recover: &sealanev1.Recover{Destination: fickleEndpoint}},
	})
}

func (c *calendar) pause() {
	c.operate(c.load.client, "pause the calendar", &sealanev1.CreateOperationRequest{
		Parameters: &sealanev1.CreateOperationRequest_PauseNamespace{
			PauseNamespace: &sealanev1.PauseNamespace{Namespace: calendarNamespace},
		},
	})
	c.publish()
	c.dice.rest(1000, 6000)
	c.operate(c.load.client, "resume the calendar", &sealanev1.CreateOperationRequest{
		Parameters: &sealanev1.CreateOperationRequest_ResumeNamespace{
			ResumeNamespace: &sealanev1.ResumeNamespace{Namespace: calendarNamespace},
		},
	})
}

// deleteNamespace deletes the calendar at once, or else suspends it.
func (c *calendar) deleteNamespace(now bool) {
	request := &sealanev1.DeleteNamespaceRequest{Name: calendarNamespace, OperationId: c.newID(), Reason: "simulation", Now: now}
	c.call("delete the calendar", func(ctx context.Context) error {
		r, err := c.load.client.Access().DeleteNamespace(ctx, request)
		return completed(r.GetOperation(), err)
	})
}
