package demo

import (
	"context"
	"fmt"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
)

const (
	customerStream = "events"
	// unluckyCustomer is the demo customer whose deliveries fail: its webhook URL ends in movedPath, where the receiver
	// refuses every event.
	unluckyCustomer = "lumen"
	movedPath       = "old-orders"
)

// customers are the partners to which the shop sends webhooks.
var customers = []string{"harbor", unluckyCustomer, "quay"}

var customerEvents = []*sealanev1.CatalogEventType{
	customerEvent("order.created", "Somebody has ordered one of your products."),
	customerEvent("order.shipped", "The parcel has left the warehouse."),
}

func customerEvent(name, description string) *sealanev1.CatalogEventType {
	example := orderPayload(name, 0, 4200)
	return &sealanev1.CatalogEventType{Name: name, Description: description, Example: string(example)}
}

func customerURL(receivers, customer, path string) string {
	return fmt.Sprintf("%s/%s/%s", receivers, customer, path)
}

// signUp creates a namespace with one endpoint for each customer, and returns the portal link of unluckyCustomer.
func (s *shop) signUp(ctx context.Context, receivers string) (link string, err error) {
	ctx, cancel := context.WithTimeout(ctx, 3*stepBound)
	defer cancel()
	hour := durationpb.New(time.Hour)
	alerts := &sealanev1.Stream{Name: "alerts", Notifications: sealanev1.Notifications_cluster, RetentionMaxAge: hour}
	if _, err := s.client.Streams().ApplyStream(ctx, &sealanev1.ApplyStreamRequest{Stream: alerts}); err != nil {
		return "", err
	}
	platform := &sealanev1.ApplyPlatformRequest{Platform: &sealanev1.Platform{
		EventTypes: customerEvents,
		Portal:     &sealanev1.PortalSettings{Name: "Example Shop", AccentColor: "#0a7d55"},
	}}
	if _, err := s.client.Platform().ApplyPlatform(ctx, platform); err != nil {
		return "", err
	}
	for _, name := range customers {
		if _, err := s.client.Access().CreateNamespace(ctx, &sealanev1.CreateNamespaceRequest{
			Name:   name,
			Reason: "a new partner",
		}); err != nil {
			return "", err
		}
		events := &sealanev1.Stream{
			Name:              customerStream,
			RetentionMaxAge:   hour,
			IdempotencyWindow: hour,
		}
		applyStream := &sealanev1.ApplyStreamRequest{Stream: events}
		if _, err := s.client.In(name).Streams().ApplyStream(ctx, applyStream); err != nil {
			return "", err
		}
		path := orders
		if name == unluckyCustomer {
			path = movedPath
		}
		endpoint := destination(orders, customerURL(receivers, name, path))
		endpoint.Retry = nil
		endpoint.Retention = hour
		endpoint.Subscribe = &sealanev1.Subscribe{Stream: customerStream}
		endpoint.Circuit = &sealanev1.CircuitPolicy{NotifyAfter: durationpb.New(10 * time.Second)}
		applyEndpoint := &sealanev1.ApplyDestinationRequest{Destination: endpoint}
		if _, err := s.client.In(name).Destinations().ApplyDestination(ctx, applyEndpoint); err != nil {
			return "", err
		}
	}
	made, err := s.client.In(unluckyCustomer).Portal().CreatePortalLink(ctx,
		&sealanev1.CreatePortalLinkRequest{Ttl: durationpb.New(24 * time.Hour)})
	return made.GetUrl(), err
}

// tellCustomer publishes an event about the n-th order, if it concerns a customer.
func (s *shop) tellCustomer(ctx context.Context, n int, key string, payload func(event string) []byte) {
	if i := n % 10; i < len(customers) {
		event := customerEvents[n/10%len(customerEvents)].GetName()
		_, _ = s.client.In(customers[i]).Publish(ctx, client.Entry{
			Stream:         customerStream,
			EventType:      event,
			Payload:        payload(event),
			ContentType:    "application/json",
			IdempotencyKey: key,
		})
	}
}
