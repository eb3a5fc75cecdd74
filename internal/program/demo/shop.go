package demo

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/internal/base/wait"
)

const (
	firstOrder = 1001
	crmSync    = "crm-sync"
	storefront = "storefront"
)

// shopRoutes lists the event type that each destination gets. A destination gets one event per `every` orders.
var shopRoutes = []struct {
	destination, event string
	every              int
}{
	{orders, "order.created", 1}, {payments, "payment.requested", 2}, {invoices, "invoice.issued", 2},
	{stock, "stock.reserved", 1}, {shipping, "parcel.ready", 3}, {crmSync, "customer.updated", 20},
}

// shop generates the sample traffic of `demo --keep`: a few orders a second.
type shop struct{ client *client.Client }

// define creates the shop's destinations, stream and subscriptions. Their short retention limits the disk use of a demo
// that is left running.
func (s *shop) define(ctx context.Context, receivers string) error {
	ctx, cancel := context.WithTimeout(ctx, 3*stepBound)
	defer cancel()
	hour := durationpb.New(time.Hour)
	var errs []error
	check := func(_ any, err error) { errs = append(errs, err) }
	for _, route := range shopRoutes {
		d := destination(route.destination, receivers+"/hooks/"+route.destination)
		d.Retry = nil
		d.Retention = hour
		d.IdempotencyWindow = hour
		check(s.client.Destinations().ApplyDestination(ctx, &sealanev1.ApplyDestinationRequest{Destination: d}))
	}
	stream := &sealanev1.Stream{
		Name:              storefront,
		Partitions:        2,
		RetentionMaxlen:   proto.Uint64(10_000),
		IdempotencyWindow: hour,
	}
	check(s.client.Streams().ApplyStream(ctx, &sealanev1.ApplyStreamRequest{Stream: stream}))
	for _, group := range groups {
		sub := &sealanev1.Subscription{Name: group, Stream: storefront, Retention: hour}
		check(s.client.Subscriptions().ApplySubscription(ctx, &sealanev1.ApplySubscriptionRequest{Subscription: sub}))
	}
	check(s.client.Control().CreateOperation(ctx, &sealanev1.CreateOperationRequest{
		OperationId: "crm-migration", Reason: "the CRM is being migrated",
		Parameters: &sealanev1.CreateOperationRequest_PauseLane{PauseLane: &sealanev1.PauseLane{Destination: crmSync}},
	}))
	return errors.Join(errs...)
}

// run places orders until the context or the node ends. It ignores refusals, because the user is free to close or
// delete whatever the shop uses.
func (s *shop) run(ctx context.Context, exited chan error) error {
	ctx, cancel := context.WithCancel(ctx)
	var workers sync.WaitGroup
	defer workers.Wait()
	defer cancel()
	workers.Go(func() { _ = s.client.Consume(ctx, mailers, sendMail) })
	workers.Go(func() { s.analyze(ctx) })
	started := time.Now()
	for n := 0; ; n++ {
		s.order(ctx, n)
		perSecond := 6 + 2*math.Sin(time.Since(started).Seconds()/20)
		select {
		case <-time.After(time.Duration((0.5 + rand.Float64()) / perSecond * float64(time.Second))):
		case err := <-exited:
			exited <- err
			return fmt.Errorf("demo: the node ended by itself: %v", err)
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func orderPayload(event string, n, cents int) []byte {
	return fmt.Appendf(nil, `{"type":%q,"order":%d,"customer":"c-%d","total":{"cents":%d,"currency":"EUR"}}`,
		event, firstOrder+n, 100+n*37%400, cents)
}

func (s *shop) order(ctx context.Context, n int) {
	key, total := fmt.Sprint("order-", firstOrder+n), 500+rand.IntN(20_000)
	payload := func(event string) []byte { return orderPayload(event, n, total) }
	batch := &sealanev1.SubmitBatchRequest{}
	for _, route := range shopRoutes {
		if n%route.every == 0 {
			batch.Messages = append(batch.Messages, &sealanev1.SubmitRequest{
				Destination:    route.destination,
				Payload:        payload(route.event),
				ContentType:    "application/json",
				IdempotencyKey: key,
			})
		}
	}
	ctx, cancel := context.WithTimeout(ctx, stepBound)
	defer cancel()
	_, _ = s.client.Delivery().SubmitBatch(ctx, batch)
	s.tellCustomer(ctx, n, key, payload)
	if n%4 == 0 {
		const event = "cart.checked_out"
		_, _ = s.client.Publish(ctx, client.Entry{
			Stream:         storefront,
			EventType:      event,
			Payload:        payload(event),
			ContentType:    "application/json",
			IdempotencyKey: key,
		})
	}
}

// analyze consumes the analytics subscription for only a few seconds each minute, so that the subscription shows lag.
func (s *shop) analyze(ctx context.Context) {
	for wait.Idle(ctx, nil, time.Minute) {
		working, stop := context.WithTimeout(ctx, 5*time.Second)
		_ = s.client.Consume(working, analytics, func(context.Context, *client.Delivery) error { return nil })
		stop()
	}
}
