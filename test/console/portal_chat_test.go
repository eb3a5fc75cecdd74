package console

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"google.golang.org/protobuf/types/known/timestamppb"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/test/support/testchat"
)

// startTracker starts the platform of a task tracker. Its type task.created has three versions, of which the first is
// deprecated. optIn is what new endpoints get.
func startTracker(t *testing.T, optIn string) shopper {
	n := startNode(t, inMemory)
	n.ok(n.Streams().ApplyStream(t.Context(), parse(&sealanev1.ApplyStreamRequest{}, `{"stream": {"name": "events"}}`)))
	n.ok(n.Platform().ApplyPlatform(t.Context(), parse(&sealanev1.ApplyPlatformRequest{}, `{"platform": {
		"event_types": [
			{"name": "task.created", "description": "A task was added.", "deprecated": true},
			{"name": "task.created.v2", "replaces": "task.created", "description": "A task was added, with its title.",
				"text": "New task: {{.title}}", "example": "{\"title\": \"Buy milk\"}"},
			{"name": "task.created.v3", "replaces": "task.created.v2", "description": "A task was added, with its owner.",
				"text": "{{.owner}} has added {{.title}}", "example": "{\"title\": \"Buy milk\", \"owner\": \"Ada\"}"},
			{"name": "task.done", "description": "A task was finished.",
				"text": "Done: {{.title}}", "example": "{\"title\": \"Buy milk\"}"},
			{"name": "user.joined", "text": "{{.owner}} has joined", "example": %q}],
		"attributes": [
			{"name": "priority", "description": "Either high or low."},
			{"name": "project", "description": "The key of the project, such as WEB."}],
		"endpoint_defaults": {"subscribe": {"opt_in": [%s]}},
		"portal": {"offers": ["slack", "teams", "oauth2", "attribute_filters"]}}}`,
		fmt.Sprintf(`{"owner": %q}`, markup), optIn)))
	return shopper{n.browse(n.link("3600s").Url), n}
}

// taskIn returns an event, which has three versions if its type is task.created.
func taskIn(eventType, project, title string) *sealanev1.PublishRequest {
	m := &sealanev1.PublishRequest{
		Stream:         "events",
		EventType:      eventType,
		IdempotencyKey: eventType + "/" + title,
		OrderingKey:    "tasks",
		Attributes:     map[string]string{"project": project},
		Payload:        fmt.Appendf(nil, `{"title": %q, "owner": "Grace"}`, title),
	}
	if eventType == "task.created" {
		m.Versions = map[string][]byte{"task.created.v2": fmt.Appendf(nil, `{"title": %q, "second": true}`, title)}
		m.Versions["task.created.v3"] = m.Payload
	}
	return m
}

func (n *node) publishTask(eventType, project, title string) (eventID string) {
	n.t.Helper()
	return must(n.Streams().Publish(n.t.Context(), taskIn(eventType, project, title))).EventId
}

// offers waits until a select has exactly these values, of which one is chosen.
func (u *tab) offers(label, chosen string, values ...string) {
	u.t.Helper()
	u.step("offers", append([]string{label, chosen}, values...)...)
}

// shownEndpoint returns the endpoint whose page is open.
func (u shopper) shownEndpoint() *sealanev1.Destination {
	u.t.Helper()
	u.sees("Send a test event")
	name := strings.Split(evaluate[string](u.tab, "location.hash"), "/")[2]
	return must(u.n.Destinations().GetDestination(u.t.Context(), &sealanev1.GetDestinationRequest{Name: name})).Destination
}

func TestPortalSlack(t *testing.T) {
	u := startTracker(t, `"task.created.v2"`)
	slack := testchat.Start(t, "slack")

	u.begin()
	u.offers("Send to", "http", "http", "slack", "teams")
	u.fill("URL", "https://discord.com/api/webhooks/1/token") // not offered
	u.offers("Send to", "http", "http", "slack", "teams")
	u.fill("URL", "https://hooks.slack.com/services/T1/B1/token")
	u.offers("Send to", "slack", "http", "slack", "teams")
	u.fill("URL", slack.URL)
	u.sees("Incoming Webhooks", "New task: Buy milk", "Done: Buy milk", markup+" has joined")
	u.isNotOffered("Add header", "OAuth2")

	u.click("All events")
	u.click("task.created")
	u.isNotOffered("task.created.v2", "task.created.v3")
	u.offers("Version of task.created", "task.created.v2", "task.created.v2", "task.created.v3")
	u.fill("Version of task.created", "task.created.v3")
	u.click("task.done")
	u.sees("A task was added, with its owner.", "Ada has added Buy milk", "Done: Buy milk")
	u.lacks("New task")
	u.lacks("has joined")

	u.click("Add filter")
	u.offers("Attribute of filter 1", "priority", "priority", "project")
	u.fill("Attribute of filter 1", "project")
	u.sees("The key of the project, such as WEB.")
	u.fill("Values of filter 1", "WEB")
	u.checkPortal("slack-form")
	u.click("Add")
	u.sees("Slack channel", "task.created.v3", "project: WEB", "Send a test event")
	u.lacks("secret")
	u.lacks("signature")
	u.isNotOffered("Rotate secret")
	u.checkPortal("slack")

	for _, eventType := range []string{"task.created", "user.joined"} {
		u.n.publishTask(eventType, "APP", "Draw an icon")
		u.n.publishTask(eventType, "WEB", "Fix the login")
	}
	u.n.publishTask("task.done", "WEB", "Fix the login")
	slack.Await(t, 2)

	u.click("Send a test event")
	u.offers("Event type", "webhook.test", "webhook.test", "task.created.v3", "task.done", "user.joined")
	u.fill("Event type", "task.created.v3")
	u.sees("Ada has added Buy milk")
	u.checkPortal("slack-test")
	u.click("Send")
	var texts []string
	for _, post := range slack.Await(t, 3) {
		texts = append(texts, post.Text)
	}
	slices.Sort(texts)
	want := []string{"Done: Fix the login", "Grace has added Fix the login", "Test: Ada has added Buy milk"}
	if !slices.Equal(texts, want) {
		t.Errorf("the channel has %q, want %q", texts, want)
	}

	u.sees("Attempt 1: delivered") // the dialog opens the event's page when it is done
	u.open("events")
	u.rows(3)
}

// The server would give a new endpoint the oldest version, which is deprecated.
func TestPortalAvoidsDeprecatedVersion(t *testing.T) {
	u := startTracker(t, "")
	u.begin()
	u.fill("URL", u.n.receiver.URL)
	u.offers("Version of task.created", "task.created.v3", "task.created.v2", "task.created.v3")
	u.add("versions")
	if got := u.shownEndpoint().GetSubscribe().GetOptIn(); !slices.Equal(got, []string{"task.created.v3"}) {
		t.Errorf("opt_in is %q", got)
	}

	u.click("Event types")
	u.offers("Version", "task.created.v3", "task.created", "task.created.v2", "task.created.v3")
	u.fill("Version", "task.created.v2")
	u.sees("A task was added, with its title.")
	u.checkPortal("catalog-versions")
}

func TestPortalEditsVersions(t *testing.T) {
	u := startTracker(t, `"task.created.v2"`)
	current := []string{"task.created.v2", "task.created.v3"}
	every := append([]string{"task.created"}, current...)
	for i, c := range []struct {
		subscribe, chosen string
		offered           []string
	}{
		{`"opt_in": ["task.created"]`, "task.created", every},
		{`"event_types": ["task.*"]`, "task.created.v2", current},
		{`"event_types": ["task.created"]`, "task.created", every},
		{`"event_types": ["task.created.*"]`, "task.created.v2", current},
		{`"event_types": ["task.created.v2", "task.created"]`, "task.created.v2", current},
		{`"event_types": ["user.joined", "task.created.v3"]`, "task.created.v3", current},
	} {
		name := fmt.Sprint("made-", i)
		u.n.ok(u.n.Destinations().ApplyDestination(t.Context(), parse(&sealanev1.ApplyDestinationRequest{},
			`{"destination": {"name": %q, "profile": "customer", "http": {"url": "%s/%[1]s"},
				"subscribe": {"stream": "events", %[3]s}}}`, name, u.n.receiver.URL, c.subscribe)))
		u.open("endpoints/" + name)
		u.sees("/" + name)
		u.click("Edit")
		u.offers("Version of task.created", c.chosen, c.offered...)
		u.click("Save")
		if got := u.shownEndpoint(); got.Version != 1 {
			t.Errorf("saving %s unchanged made version %d with %v", c.subscribe, got.Version, got.Subscribe)
		}
	}

	// The last filter names only the newest version.
	u.click("Edit")
	u.fill("Version of task.created", "task.created.v2")
	u.click("Save")
	u.sees("Send a test event")
	u.n.publishTask("task.created", "WEB", "Fix the login")
	u.step("seesRow", "task.created.v2", "Delivered")
	u.rows(1)
}

// A filter that names a version overrides the platform's default, which must not surprise the customer.
func TestPortalGivesTheVersionThatItShows(t *testing.T) {
	u := startTracker(t, `"task.created.v2"`)
	u.begin()
	u.fill("URL", u.n.receiver.URL)
	u.click("All events")
	u.click("task.created")
	u.offers("Version of task.created", "task.created.v2", "task.created.v2", "task.created.v3")
	u.add("ticked")
	u.n.publishTask("task.created", "WEB", "Fix the login")
	u.step("seesRow", "task.created.v2", "Delivered")

	u.n.ok(u.n.Destinations().ApplyDestination(t.Context(), parse(&sealanev1.ApplyDestinationRequest{},
		`{"destination": {"name": "oldest", "http": {"url": "%s/oldest"},
			"subscribe": {"stream": "events", "event_types": ["task.created"]}}}`, u.n.receiver.URL)))
	u.open("endpoints/oldest/edit")
	u.click("All events")
	u.offers("Version of task.created", "task.created", "task.created", "task.created.v2", "task.created.v3")
	u.click("Save")
	if got := u.shownEndpoint().GetSubscribe().GetOptIn(); !slices.Equal(got, []string{"task.created"}) {
		t.Errorf("without the filter, opt_in is %q", got)
	}
}

func TestPortalDoesNotOfferARetiredVersion(t *testing.T) {
	u := startTracker(t, "")
	p := must(u.n.Platform().GetPlatform(t.Context(), &sealanev1.GetPlatformRequest{})).Platform
	p.EventTypes[0].Retired, p.EventTypes[1].Retired = true, true
	u.n.ok(u.n.Platform().ApplyPlatform(t.Context(), &sealanev1.ApplyPlatformRequest{Platform: p}))
	u.run(chromedp.Reload())
	u.begin()
	u.sees("A task was added, with its owner.")
	u.lacks("task.created.v2")
	u.click("Event types")
	u.fill("Version", "task.created.v2")
	u.sees("Retired")
}

func TestVersionsAndWithdrawalAreShown(t *testing.T) {
	u := startTracker(t, "")
	n := u.n
	n.ok(n.Destinations().ApplyDestination(t.Context(), parse(&sealanev1.ApplyDestinationRequest{},
		`{"paused": true, "destination": {"name": "hook", "http": {"url": %q}, "subscribe": {"stream": "events"}}}`,
		n.receiver.URL)))
	id := n.publishTask("task.created", "WEB", "Fix the login")
	n.operate("withdraw",
		`"cancel_messages": {"all_destinations": true, "include_held": true, "event_type": "task.created"}`)
	u.open("events?find=" + id)
	u.sees("The provider has withdrawn this event.")

	later := taskIn("task.created", "WEB", "Draw an icon")
	later.DeliverAt = timestamppb.New(time.Now().Add(time.Hour))
	delayed := must(n.Streams().Publish(t.Context(), later))
	admin := n.signIn("admin", "trace?event="+id)
	admin.seesRow("hook", "Withdrawn")
	admin.click("In events")
	admin.sees("Withdrawn", "task.created.v2", `"second": true`)
	admin.checkLayout("entry-versions")
	admin.open("trace?event=" + delayed.EventId)
	admin.sees("Submitted")
	admin.open("messages/" + delayed.MessageId)
	admin.sees("task.created.v3", `"second": true`)
}

func TestPortalKeepsUndeclaredFilter(t *testing.T) {
	u := startTracker(t, "")
	declared := must(u.n.Platform().GetPlatform(t.Context(), &sealanev1.GetPlatformRequest{})).Platform
	u.begin()
	u.fill("URL", u.n.receiver.URL)
	u.click("Add filter")
	u.fill("Values of filter 1", "high")
	u.add("declared-filter")
	declared.Attributes = declared.Attributes[1:]
	u.n.ok(u.n.Platform().ApplyPlatform(t.Context(), &sealanev1.ApplyPlatformRequest{Platform: declared}))

	u.run(chromedp.Reload())
	u.click("Edit")
	u.offers("Attribute of filter 1", "priority", "priority", "project")
	u.click("Remove filter 1")
	u.click("Add filter")
	u.offers("Attribute of filter 1", "project", "project")
	u.isNotOffered("Add filter")
}
