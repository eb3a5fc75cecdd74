package compat

import (
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
)

const (
	// versionedCustomer is the namespace with versions, delayed publishes, a covered dead letter and an erased user.
	versionedCustomer = "Wayne"
	// reusedName is a namespace that was deleted for good, and then given to another customer.
	reusedName = "Stark"
)

// eventVersions is what version 14 adds to the end of the platform's event types.
const eventVersions = `  - {name: order.paid.v2, replaces: order.paid}
attributes: [{name: user, description: The user's ID.}]
`

func (s session) defineVersion14() {
	s.applyDestinations("testdata/destinations_v14.yaml")
	for _, name := range []string{versionedCustomer, reusedName} {
		s.operate("namespace", "create", name, "--stream", "events")
	}
	s = s.in(versionedCustomer)
	s.applyDestinations("testdata/destinations_v14_customer.yaml")
	for _, name := range []string{"oldest", "newest", "personal"} {
		s.operate("lane", "pause", name, "--wait")
	}
}

// useVersion14 leaves a message under written settings, a retry whose lifetime a finished pause has extended, and the
// two customers.
func (s session) useVersion14() {
	s.operate("lane", "pause", "written", "--wait")
	s.submit("written", "written", "SCHEDULED")
	s.cli("destination", "update", "written", "http.url=http://"+s.Receiver+"/moved")
	s.operate("lane", "pause", "slow-retry", "--wait")
	s.operate("lane", "resume", "slow-retry", "--wait")

	s.in(versionedCustomer).leaveEvents()
	s.in(versionedCustomer).leaveCovered()
	s.in(versionedCustomer).leaveErased()

	s.in(reusedName).publishAs("notice", "of the first owner")
	s.FirstOwner = time.Now().UTC()
	s.operate("namespace", "delete", reusedName, "--now", "--yes", "--wait")
	s.operate("namespace", "create", reusedName, "--stream", "events")
}

// leaveEvents leaves an event that waits in each of its two versions, and a delayed publish in each state.
func (s session) leaveEvents() {
	s.publishAs("order.paid", "first version")
	s.publishAs("order.paid.v2", "second version")
	s.awaitShared("oldest", "SCHEDULED", "first version")
	s.awaitShared("newest", "SCHEDULED", "second version")

	s.DelayedUntil = time.Now().UTC().Add(24 * time.Hour)
	s.cli("message", "cancel", s.publishDelayed("order.paid", "cancelled publish").GetMessageId())
	s.cli("message", "reschedule", s.publishDelayed("reminder", "appended publish").GetMessageId(), "--deliver-at", "1s")
	s.await("the appended publish", 1, func() (any, error) {
		request := &sealanev1.ListEntriesRequest{Name: "events", EventType: "reminder"}
		r, err := s.client.Streams().ListEntries(s.t.Context(), request)
		return len(r.GetEntries()), err
	})
	s.publishDelayed("order.paid", "delayed publish")
}

func (s session) publishDelayed(eventType, payload string) *sealanev1.PublishResponse {
	s.t.Helper()
	p, err := s.client.Streams().Publish(step(s.t), &sealanev1.PublishRequest{
		Stream: "events", EventType: eventType, IdempotencyKey: payload, Payload: []byte(payload),
		DeliverAt: timestamppb.New(s.DelayedUntil), ExpireAt: timestamppb.New(s.DelayedUntil.Add(time.Hour)),
	})
	must(s.t, err)
	return p
}

// leaveCovered leaves a dead letter whose event has got another message through a seek.
func (s session) leaveCovered() {
	s.publishAs("notice", "rejected covered")
	s.awaitShared("covered", "DEAD_LETTERED", "rejected covered")
	s.operate("lane", "pause", "covered", "--wait")
	s.operate("subscription", "seek", "covered", "--to", "beginning", "--wait")
	s.await("the event's second message", true, func() (any, error) {
		r, err := s.client.Query().ListDeadLetters(s.t.Context(), &sealanev1.ListDeadLettersRequest{})
		return len(r.GetDeadLetters()) == 1 && r.GetDeadLetters()[0].GetCoveredBy() != "", err
	})
}

// leaveErased erases one user's event and message by their attribute, and keeps those of another user.
func (s session) leaveErased() {
	s.sendAbout("7")
	s.sendAbout("42")
	s.operate("stream", "erase", "--attribute", "user=42", "--operation-id", "erasure", "--yes", "--wait")
}

// sendAbout publishes an event and submits a message about a user, and reports whether both were repeats.
func (s session) sendAbout(user string) (repeated bool) {
	event, message, attributes := "event of "+user, "message of "+user, map[string]string{"user": user}
	published, err := s.client.Streams().Publish(step(s.t), &sealanev1.PublishRequest{
		Stream: "events", EventType: "profile", IdempotencyKey: event, Payload: []byte(event), Attributes: attributes,
	})
	must(s.t, err)
	submitted, err := s.client.Delivery().Submit(step(s.t), &sealanev1.SubmitRequest{
		Destination: "personal", IdempotencyKey: message, Payload: []byte(message), Attributes: attributes,
	})
	must(s.t, err)
	return published.GetDeduplicated() && submitted.GetDeduplicated()
}

func (s session) addContentsOfVersion14(all map[string]any) {
	all["platform's attributes"] = s.field("attributes", "platform", "get")
	all["first owner's usage"] = s.decoded(s.formerUsage())
	s = s.in(versionedCustomer)
	all["versioned customer's destinations"] = s.field("destinations", "destination", "list")
	all["versioned customer's streams"] = s.field("streams", "stream", "list")
	all["versioned customer's entries"] = s.field("entries", "stream", "read", "events")
	all["versioned customer's messages"] = s.field("messages", "message", "list")
	all["delayed publishes"] = s.field("messages", "message", "list", "--destination", "events:")
	all["covered dead letter"] = s.field("dead_letters", "deadletter", "list")
	all["erasure"] = s.field("erasure", "operation", "get", "erasure")
}

// formerUsage returns the usage of the first owner of reusedName.
func (s session) formerUsage() *sealanev1.UsageCounts {
	r, err := s.client.Query().ListHistories(step(s.t), &sealanev1.ListHistoriesRequest{
		AllNamespaces: true, NamePrefix: reusedName, TotalOnly: true,
		Since: timestamppb.New(s.FirstOwner.Add(-24 * time.Hour)),
	})
	must(s.t, err)
	if len(r.GetHistories()) != 2 || r.GetHistories()[0].GetDeletedAt() == nil {
		s.t.Fatalf("the usage of the name's two owners is %v", r.GetHistories())
	}
	return r.GetHistories()[0].GetTotal().GetUsage()
}

// finishVersion14 requires the messages to go on as the release would have sent them. It follows finishVersion13, and
// returns the payloads that are delivered beside those of the fixture's own messages.
func (s session) finishVersion14() []string {
	s.operate("lane", "resume", "written")
	if q := s.awaitRequest("written"); q.Path != "/former" || !strings.HasSuffix(q.ID, "-1") {
		s.t.Errorf("the message under written settings went to %s with the ID %s", q.Path, q.ID)
	}
	if got, want := s.awaitRequest("rejected plain").ID, s.WebhookIDs["rejected plain"]; got != want {
		s.t.Errorf("the replay has the webhook-id %q, and the first attempt had %q", got, want)
	}
	r, err := s.client.Query().GetMessage(step(s.t), &sealanev1.GetMessageRequest{Id: s.IDs["retried slowly"]})
	must(s.t, err)
	if !r.GetMessage().GetPossibleDuplicate() {
		s.t.Error("the retry after the receiver's error is not marked as a possible duplicate")
	}

	_, err = s.in(reusedName).client.Streams().Publish(step(s.t), &sealanev1.PublishRequest{
		Stream: "events", CreatedAt: timestamppb.New(s.FirstOwner),
	})
	if refusal, _ := client.AsError(err); refusal == nil || refusal.Reason != "NAMESPACE_DELETED" {
		s.t.Errorf("an event for the name's first owner: %v", err)
	}
	return s.in(versionedCustomer).finishEvents()
}

// finishEvents sends the versioned customer's events. Each endpoint must get its own version, and nothing that was
// erased or cancelled.
func (s session) finishEvents() (payloads []string) {
	if !s.sendAbout("42") {
		s.t.Error("a repeat has brought the erased user's content back")
	}
	_, err := s.client.Delivery().Reschedule(step(s.t), &sealanev1.RescheduleRequest{
		Id: s.publishDelayed("order.paid", "delayed publish").GetMessageId(),
	})
	must(s.t, err)
	s.operate("recover", "covered", "--all", "--wait") // it must leave the covered dead letter out
	for _, name := range []string{"oldest", "newest", "personal", "covered"} {
		s.operate("lane", "resume", name)
	}
	for payload, path := range map[string]string{
		"first version": "/oldest", "second version": "/newest", "delayed publish": "/oldest",
		"event of 7": "/personal", "message of 7": "/personal", "rejected covered": "/covered",
	} {
		if got := s.awaitRequest(payload).Path; got != path {
			s.t.Errorf("%q went to %s, want %s", payload, got, path)
		}
		payloads = append(payloads, payload)
	}
	return payloads
}
