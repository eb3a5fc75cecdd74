package console

import (
	"fmt"
	"slices"
	"testing"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
)

// neverSays fails if the page has a text, or links to a path with it.
func (u *tab) neverSays(text string) {
	u.t.Helper()
	if evaluate[bool](u, fmt.Sprintf(`document.querySelector("main").innerHTML.replaceAll("%%3A", ":").includes(%q)`, text)) {
		u.t.Errorf("the page has %q", text)
	}
}

func TestDelayedPublish(t *testing.T) {
	n := startTracker(t, "").n
	delay := func(key string) string {
		return must(n.Publish(t.Context(), client.Entry{
			Stream:         "events",
			EventType:      "task.created",
			Versions:       map[string][]byte{"task.created.v2": nil, "task.created.v3": nil},
			IdempotencyKey: key,
			DeliverAt:      time.Now().Add(time.Hour),
			ExpireAt:       time.Now().Add(48 * time.Hour),
		})).MessageID
	}
	kept, dropped := delay("kept"), delay("dropped")

	reader := n.signIn("reader", "messages/"+kept)
	reader.sees("Delayed publish to events", "Expires")
	reader.isNotOffered("Cancel", "Reschedule")

	u := n.signIn("operator", "streams/events")
	u.sees("2 scheduled")
	u.checkLayout("stream-scheduled")
	u.click("2 scheduled")
	u.rows(2)
	u.step("seesRow", "dropped", "Delayed publish to events", "Due in")
	u.neverSays("events:")
	u.checkLayout("delayed-list")

	u.open("messages/" + dropped)
	u.click("Cancel")
	u.fill("Reason", "not needed")
	u.click("Cancel it")
	n.await("CANCELLED", dropped)
	u.sees("Cancelled")

	u.open("trace?event=" + kept)
	u.step("seesRow", "Delayed publish to events", "appended to the stream when it is due")
	u.lacks("Retention has removed")
	u.neverSays("events:")
	u.checkLayout("delayed-trace")

	u.open("messages/" + kept)
	u.sees("appended to the stream when it is due")
	u.neverSays("events:")
	u.checkLayout("delayed-message")
	u.click("Reschedule")
	u.fill("Deliver at", "2020-01-01T00:00")
	u.checkLayout("reschedule")
	u.click("Reschedule")
	n.await("DELIVERED", kept)
	u.step("seesSoon", "0-1 of events")
	u.click("0-1 of events")
	u.sees("Expires", "task.created, task.created.v2, task.created.v3")
	u.checkLayout("entry-versions")
	u.click("What became of it")
	u.sees("Delayed publish", "Expires", "In events")
}

func TestEraseByAttribute(t *testing.T) {
	n := startNode(t, inMemory)
	n.ok(n.Streams().ApplyStream(t.Context(), parse(&sealanev1.ApplyStreamRequest{},
		`{"stream": {"name": "events", "partitions": 2}}`)))
	n.ok(n.Destinations().ApplyDestination(t.Context(), n.webhook("mail")))
	submitted := map[string]string{}
	for user, events := range map[string]int{"42": 3, "7": 1} {
		attributes := map[string]string{"user": user}
		for i := range events {
			n.ok(n.Publish(t.Context(), client.Entry{Stream: "events", OrderingKey: fmt.Sprint(i), Attributes: attributes}))
		}
		submitted[user] = must(n.Submit(t.Context(), client.Message{Destination: "mail", Attributes: attributes})).MessageID
		n.await("DELIVERED", submitted[user])
	}

	operator := n.signIn("operator", "messages")
	operator.rows(2)
	operator.fill("Attribute: name=value", "user=42")
	operator.rows(1)
	operator.isNotOffered("Erase by attribute")

	u := n.signIn("admin", "streams")
	u.click("Erase by attribute")
	u.fill("Attribute", "user=43")
	u.click("Count")
	u.sees("Nothing has the attribute user=43.")
	u.click("Cancel")

	u.click("events")
	u.fill("Find entries by attribute: name=value", "user=42")
	u.until(`user.control("Erase by attribute")?.closest(".card").querySelectorAll("tbody tr").length === 3`)
	u.checkLayout("entries-by-attribute")
	u.click("Erase by attribute")
	u.click("Count")
	u.sees("3 events and 1 submitted message with user=42 would be erased")
	u.checkLayout("erase-count")
	if n.message(submitted["42"]).ErasedAt != nil {
		t.Error("the count has erased the message")
	}
	u.fill("Reason", "ticket 17")
	u.click("Erase")
	u.sees("Erased 3 events and 1 submitted message")
	u.checkLayout("erased")
	u.click("Done")
	u.until(`user.control("Erase by attribute").closest(".card").innerText.includes("There are none.")`)
	if n.message(submitted["42"]).ErasedAt == nil {
		t.Error("the user's message was not erased")
	}
	if n.message(submitted["7"]).ErasedAt != nil {
		t.Error("another user's message was erased")
	}
}

// No operation holds 2,100 events.
func TestEraseInSeveralOperations(t *testing.T) {
	n := startNode(t, inMemory)
	n.declareEvents()
	entry := &sealanev1.PublishRequest{Stream: "events", Attributes: map[string]string{"user": "42"}}
	for range 21 {
		batch := &sealanev1.PublishBatchRequest{Entries: slices.Repeat([]*sealanev1.PublishRequest{entry}, 100)}
		n.ok(n.Streams().PublishBatch(t.Context(), batch))
	}
	u := n.signIn("admin", "streams")
	u.click("Erase by attribute")
	u.fill("Attribute", "user=42")
	u.click("Count")
	u.sees("2,100 events")
	u.fill("Reason", "ticket 18")
	u.click("Erase")
	u.sees("Erased 2,100 events")
	u.open("operations/" + n.operations("ticket 18")[0].OperationId)
	u.sees("Event ids")
	u.checkLayout("erase-operation")
}

func TestFormatAndVersionsOfDestination(t *testing.T) {
	n := startTracker(t, "").n
	n.ok(n.Destinations().ApplyDestination(t.Context(), parse(&sealanev1.ApplyDestinationRequest{}, `{"destination": {
		"name": "team", "profile": "customer", "http": {"url": %q}, "subscribe": {"stream": "events"}}}`, n.receiver.URL)))
	u := n.signIn("admin", "destinations/team/edit")
	u.fill("Format", "teams")
	u.fill("Versions of event types", "task.created.v2")
	u.checkLayout("edit-format")
	u.click("Save")
	u.sees("Full definition", "Microsoft Teams", "task.created.v2")
}
