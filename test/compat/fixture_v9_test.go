package compat

import (
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/internal/rules"
)

// tenant is the namespace with a quota, a disabled destination and notifications.
const tenant = "Globex"

// defineVersion9 adds the namespace tenant, a stream with an endpoint and a group, and leaves the traces of a removed
// payload, a deleted destination and a deleted namespace.
func (s session) defineVersion9() {
	s.operate("namespace", "create", tenant, "--description", "a customer", "--label", "plan=gold",
		"--quota", "destinations=1", "--stream", "events", "--event-type", "invoice.paid=An invoice was paid")
	s.in(tenant).cli("stream", "apply", "health", "--notifications", "namespace")
	s.in(tenant).applyDestinations("testdata/destinations_v9_tenant.yaml")

	s.cli("stream", "apply", "Audit", "--retention-max-age", "720h", "--max-bytes", "1000000", "--when-full", "trim_settled")
	s.cli("subscription", "apply", "Auditors", "--stream", "Audit", "--type", "stream", "--lease", "1h",
		"--origin-stream", "shop*", "--retry-backoff", "2", "--max-retries", "unlimited")
	s.applyDestinations("testdata/destinations_v9.yaml")
	s.operate("lane", "pause", "Customer")

	s.submit("brief", "brief", "DELIVERED")
	s.await("the removal of a payload", true, func() (any, error) {
		r, err := s.client.Query().GetMessage(s.t.Context(), &sealanev1.GetMessageRequest{Id: s.IDs["brief"]})
		return r.GetMessage().GetPayloadRemovedAt() != nil, err
	})
	s.cli("destination", "delete", "removed")
	s.operate("namespace", "create", "removed", "--stream", "events")
	deletion := []string{"namespace", "delete", "removed"}
	if s.version.Has(rules.LateItems) { // from then on, a deletion has a grace by default
		deletion = append(deletion, "--now", "--yes")
	}
	s.operate(deletion...)
}

// useVersion9 leaves the endpoint with a waiting message that has followed it to a new version, the group with a delayed
// nack, the stream with an erased entry, and the tenant with a disabled destination.
func (s session) useVersion9() {
	for _, region := range []string{"eu", "us", "asia"} {
		s.cli("stream", "publish", "Audit", "--payload", "audit "+region, "--idempotency-key", region,
			"--event-type", "user.created", "--origin-stream", "shop-1", "--attribute", "region="+region)
	}
	s.await("the endpoint's messages", 2, func() (any, error) {
		r, err := s.client.Query().ListMessages(s.t.Context(), &sealanev1.ListMessagesRequest{Destination: "Customer"})
		return len(r.GetMessages()), err
	})
	s.cli("destination", "update", "Customer", "http.url=http://"+s.Receiver+"/customer")
	leased := s.read(&sealanev1.ReadRequest{Name: "Auditors", Count: 1}, "audit eu").GetDeliveries()[0]
	_, err := s.client.Subscriptions().Nack(step(s.t), &sealanev1.NackRequest{
		Name: "Auditors", Receipts: []string{leased.GetReceipt()}, Error: "later", Delay: durationpb.New(24 * time.Hour),
	})
	must(s.t, err)
	s.IDs["group delayed"] = leased.GetMessageId()
	s.operate("stream", "erase", "Audit", "0-2")
	s.operate("recover", "brief", "--all", "--operation-id", "recover", "--wait")

	s = s.in(tenant)
	s.Disabled = s.field("message_id", "message", "submit", "Failing", "--payload", "disabled").(string)
	s.awaitNotification("destination.disabled")
}

func (s session) awaitNotification(eventType string) {
	s.t.Helper()
	s.await("the notification "+eventType, 1, func() (any, error) {
		r, err := s.client.Streams().ListEntries(s.t.Context(), &sealanev1.ListEntriesRequest{Name: "health", EventType: eventType})
		return len(r.GetEntries()), err
	})
}

func (s session) addContentsOfVersion9(all map[string]any) {
	all["entries of Audit"] = s.field("entries", "stream", "read", "Audit")
	all["messages of an event"] = s.field("messages", "message", "list", "--idempotency-key", "eu")
	all["messages of Customer"] = s.field("messages", "message", "list", "--destination", "Customer")
	all["subscription Auditors"] = s.subscription("Auditors")
	all["subscription Customer"] = s.subscription("Customer")
	all["recover"] = s.field("recover", "operation", "get", "recover")
	s = s.in(tenant)
	all["tenant's destinations"] = s.field("destinations", "destination", "list")
	all["tenant's streams"] = s.field("streams", "stream", "list")
	all["tenant's notifications"] = s.field("entries", "stream", "read", "health")
	all["tenant's message"] = s.field("message", "message", "get", s.Disabled)
}

// finishVersion9 resumes the endpoint and enables the disabled destination. It returns the payloads that they deliver.
func (s session) finishVersion9() []string {
	s.read(&sealanev1.ReadRequest{Name: "Auditors", Count: 10}, "audit asia") // one entry is delayed and one erased
	s.operate("lane", "resume", "Customer")

	s = s.in(tenant)
	_, err := s.client.Destinations().ApplyDestination(step(s.t), &sealanev1.ApplyDestinationRequest{
		Name: "second", Destination: &sealanev1.Destination{
			Adapter: &sealanev1.Destination_Http{Http: &sealanev1.HttpTarget{Url: "http://" + s.Receiver}},
		},
	})
	if refusal, _ := client.AsError(err); refusal == nil || refusal.Reason != "QUOTA_EXCEEDED" {
		s.t.Errorf("a destination beyond the quota: %v", err)
	}
	s.await("the lane's hold", sealanev1.SendHold_DISABLED, func() (any, error) {
		r, err := s.client.Query().GetLane(s.t.Context(), &sealanev1.GetLaneRequest{Destination: "Failing"})
		return r.GetLane().GetHold(), err
	})
	s.operate("lane", "resume", "Failing")

	payloads := []string{"audit eu", "disabled"}
	for _, payload := range payloads {
		s.await(fmt.Sprintf("the delivery of %q", payload), true, func() (any, error) {
			return slices.Contains(s.receiver.payloads(), payload), nil
		})
	}
	return payloads
}
