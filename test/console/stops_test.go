package console

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/internal/bug"
	"github.com/sealane/sealane/internal/trust"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/test/support/testapi"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testwait"
)

// customer is a namespace with the stream events, the consumer group workers, and the destination busy, which the push
// subscription feed sends to. The receiver fails until it is repaired.
type customer struct {
	*node
	name string
	// waiting is a message that the stop holds back, and traced the key of an event.
	waiting, traced string
}

func (n *node) newCustomer(t *testing.T, name string) *customer {
	n.ok(n.Access().CreateNamespace(t.Context(), &sealanev1.CreateNamespaceRequest{Name: name, Reason: "signed up"}))
	c := &customer{node: &node{t: t, Client: n.In(name), receiver: n.receiver}, name: name, traced: "later"}
	c.declareEvents()
	c.send("busy", 0, "")
	c.subscribe(`"name": "feed", "destination": "busy", "event_types": ["user.*"]`)
	c.subscribe(`"name": "workers"`)
	later := client.Message{Destination: "busy", IdempotencyKey: c.traced, DeliverAt: time.Now().Add(time.Hour)}
	c.waiting = must(c.Submit(t.Context(), later)).MessageID
	return c
}

func (n *node) subscribe(fields string) {
	n.t.Helper()
	n.ok(n.Subscriptions().ApplySubscription(n.t.Context(), parse(&sealanev1.ApplySubscriptionRequest{},
		`{"subscription": {"stream": "events", %s}}`, fields)))
}

func (n *node) complete(parameters string, args ...any) {
	n.t.Helper()
	testapi.New(n.t, n.Client).Operate(`"reason": "ticket 7", `+parameters, args...)
}

// hold submits the message that the pages are to explain.
func (c *customer) hold(payload string) {
	c.traced = "held"
	c.waiting = c.submit("busy", c.traced, payload)
}

func (c *customer) lease() (receipt string) {
	testwait.Until(c.t, "the group hands out an entry", func() bool {
		for _, d := range must(c.Subscriptions().Read(c.t.Context(), &sealanev1.ReadRequest{Name: "workers"})).Deliveries {
			receipt = d.Receipt
		}
		return receipt != ""
	})
	return receipt
}

// startRestored returns a node that was restored from the backup of one whose clock was ten minutes slow. There, an
// event was published for the customer behind. The principal owner has every role.
func startRestored(t *testing.T) (n *node, behind *customer) {
	browser(t)
	sockets := testnode.OnSockets(t)
	owner := testnode.Principal{Name: "owner", Namespace: "default", Roles: "admin, submitter, consumer, platform, cluster"}
	n = &node{t: t, files: sockets.NewCredentials(owner)}
	n.keys = n.files.Keys
	n.files.Write(trust.TrustedFile, authority.PEM)
	n.files.Install(nodeCert)
	n.startReceiver(sockets)
	clusterKey := sockets.WithClusterKey()
	start := func(m *testnode.Machine) {
		n.server = m.Start()
		options := client.Options{TLS: trusting(), APIKey: n.keys["owner"].Text, Static: true, RetryFor: deadline}
		n.Client = sockets.Client(n.server.GRPCAddr(), options)
	}

	original := sockets.NewMachine("original", testnode.DefaultSizes, n.files.Configure, clusterKey, inMemory)
	original.Config.Seams.Clock = original.Clock
	original.Clock.Step(-10*time.Minute, 0)
	start(original)
	behind = n.newCustomer(t, "behind")
	behind.publishWithKey("old")
	backup := sockets.Backup(n.Cluster())
	original.Stop()

	plant := func(cfg *server.Config) { cfg.Seams.Bug = string(bug.HostPanic) }
	restored, _ := sockets.Restore(backup, "restored", testnode.DefaultSizes, n.files.Configure, clusterKey, plant)
	start(restored)
	behind.Client = n.In(behind.name)
	return n, behind
}

// What a page shows of a stop.
const (
	word   = 1 << iota // the state
	cause              // the explanation, with its actor and reason
	button             // the action
)

type stopPages map[string]int

// In the paths, MESSAGE and EVENT stand for a customer's waiting message and traced event.
var (
	ofNamespace = stopPages{
		"": cause | button, "customer": word | cause | button,
		"destinations": word | cause | button, "destinations?show=troubled": cause | button,
		"destinations/busy": word | cause | button, "subscriptions": word,
		"subscriptions/feed": word | cause | button, "subscriptions/workers": word | cause | button,
		"messages/MESSAGE": cause | button, "trace?event=EVENT": cause | button,
	}
	ofDestination = stopPages{
		"customer": word, "destinations": word, "destinations/busy": word | cause | button,
		"subscriptions": word, "subscriptions/feed": word | cause | button,
	}
	ofGroup     = stopPages{"subscriptions": word, "subscriptions/workers": word | cause | button}
	ofTrouble   = stopPages{"": word | cause, "destinations?show=troubled": word | cause | button}
	ofMessage   = stopPages{"messages/MESSAGE": cause | button, "trace?event=EVENT": cause | button}
	ofDecision  = stopPages{"messages/MESSAGE": button, "trace?event=EVENT": button}
	ofUnread    = stopPages{"trace?event=EVENT": cause | button}
	forCustomer = stopPages{"": cause, "destinations/busy": word | cause, "messages/MESSAGE": cause}
)

type stopCase struct {
	cause sealanev1.StopCause_Value
	group bool
	// begin stops the customer. It is nil for a stop that startRestored has made.
	begin       func(c *customer)
	state, says string
	by          bool // the pages name who has set the stop, and why
	newEvents   string
	pages       []stopPages
	// button is pressed on the page pressOn. It is empty if no call ends the stop.
	button, pressOn string
}

var stopCases = []stopCase{
	{
		cause: sealanev1.StopCause_CLUSTER_RESTORED, state: "Paused", says: "restored from a backup",
		newEvents: "kept", pages: []stopPages{ofNamespace}, button: "Resume the cluster", pressOn: "destinations/busy",
	},
	{
		cause: sealanev1.StopCause_CLUSTER_PAUSED, state: "Paused", says: "paused the whole cluster", by: true,
		begin:     func(c *customer) { c.complete(`"pause_cluster": {}`) },
		newEvents: "kept", pages: []stopPages{ofNamespace}, button: "Resume the cluster", pressOn: "customer",
	},
	{
		cause: sealanev1.StopCause_NAMESPACE_PAUSED, state: "Paused", says: "paused the whole namespace", by: true,
		begin:     func(c *customer) { c.complete(`"pause_namespace": {"namespace": %q}`, c.name) },
		newEvents: "kept", pages: []stopPages{ofNamespace}, button: "Resume the namespace", pressOn: "trace?event=EVENT",
	},
	{
		cause: sealanev1.StopCause_NAMESPACE_DELETED, state: "Deleted", says: "namespace is deleted", by: true,
		begin:     func(c *customer) { c.complete(`"delete_namespace": {"namespace": %q}`, c.name) },
		newEvents: "refused", pages: []stopPages{ofNamespace}, button: "Restore the namespace", pressOn: "",
	},
	{
		cause: sealanev1.StopCause_ON_HOLD, state: "On hold", says: "The provider has put it on hold",
		begin:     func(c *customer) { c.complete(`"pause_namespace": {"namespace": %q}`, c.name) },
		newEvents: "kept", pages: []stopPages{forCustomer},
	},
	{
		cause: sealanev1.StopCause_CLOSED, state: "Closed", says: "takes no more messages", by: true,
		begin:     func(c *customer) { c.complete(`"close_lane": {"destination": "busy"}`) },
		newEvents: "refused", pages: []stopPages{ofDestination},
	},
	{
		cause: sealanev1.StopCause_SWITCHED_OFF, state: "Switched off", says: "is switched off",
		begin:     func(c *customer) { c.update("busy", `{"switched_off": true}`) },
		newEvents: "refused", pages: []stopPages{ofDestination, ofMessage}, button: "Switch on", pressOn: "messages/MESSAGE",
	},
	{
		cause: sealanev1.StopCause_PAUSED, state: "Paused", says: "Delivery is paused", by: true,
		begin:     func(c *customer) { c.complete(`"pause_lane": {"destination": "busy"}`) },
		newEvents: "kept", pages: []stopPages{ofDestination, ofTrouble, ofMessage},
		button: "Resume", pressOn: "destinations?show=troubled",
	},
	{
		cause: sealanev1.StopCause_DISABLED, state: "Disabled", says: "disabled after it kept failing",
		begin: func(c *customer) {
			c.update("busy", `{"circuit": {"disable_after": "1s", "failure_threshold": 1, "open_for": "0.1s"}}`)
			c.hold("")
			testapi.New(c.t, c.Client).AwaitLane("busy", "disabled", func(l *sealanev1.Lane) bool { return l.Disabled != nil })
		},
		newEvents: "kept", pages: []stopPages{ofDestination, ofTrouble, ofMessage},
		button: "Recover", pressOn: "subscriptions/feed",
	},
	{
		cause: sealanev1.StopCause_FAILING, state: "Failing", says: "the receiver answered 503",
		begin: func(c *customer) {
			c.update("busy", `{"circuit": {"failure_threshold": 1, "open_for": "600s", "max_open_for": "600s"}}`)
			c.hold("")
			c.await("RETRY_WAIT", c.waiting)
		},
		newEvents: "kept", pages: []stopPages{ofDestination, ofTrouble},
	},
	{
		cause: sealanev1.StopCause_UNCERTAIN, state: "Needs a decision", says: "wait for a decision",
		begin: func(c *customer) {
			c.update("busy", `{"http": {"url": "%s/dropping"}}`, c.receiver.URL)
			c.hold("")
			c.await("UNCERTAIN", c.waiting)
			// A success ends the stop FAILING, which the lost connection has begun too.
			c.update("busy", `{"http": {"url": %q}}`, c.receiver.URL)
			c.await("DELIVERED", c.submit("busy", "success", ""))
		},
		newEvents: "still sent", pages: []stopPages{ofDestination, ofTrouble, ofDecision},
		button: "Resolve", pressOn: "destinations/busy",
	},
	{
		cause: sealanev1.StopCause_PAUSED, group: true, state: "Paused", says: "Delivery is paused", by: true,
		begin: func(c *customer) {
			c.complete(`"pause_lane": {"destination": "events:workers"}`)
			c.traced = c.publishWithKey("unread")
		},
		newEvents: "kept", pages: []stopPages{ofGroup, ofTrouble, ofUnread}, button: "Resume", pressOn: "trace?event=EVENT",
	},
	{
		cause: sealanev1.StopCause_UNCERTAIN, group: true, state: "Needs a decision", says: "wait for a decision",
		begin: func(c *customer) {
			c.subscribe(`"name": "workers", "lease": "1s", "on_uncertain": "hold"`)
			c.publishWithKey("dropped")
			c.lease()
			testapi.New(c.t, c.Client).AwaitLane("events:workers", "uncertain",
				func(l *sealanev1.Lane) bool { return l.Uncertain > 0 })
		},
		newEvents: "still sent", pages: []stopPages{ofGroup, ofTrouble}, button: "Resolve", pressOn: "subscriptions/workers",
	},
	{
		cause: sealanev1.StopCause_FULL, group: true, state: "Behind", says: "holds its share of max_pending",
		begin: func(c *customer) {
			c.subscribe(`"name": "workers", "max_pending": 1, "max_in_flight": 1`)
			c.publishWithKey("first")
			c.publishWithKey("second")
			c.ok(c.Subscriptions().Nack(c.t.Context(), parse(&sealanev1.NackRequest{},
				`{"name": "workers", "receipts": [%q], "delay": "3600s"}`, c.lease())))
		},
		newEvents: "kept", pages: []stopPages{ofGroup, ofTrouble},
	},
	{
		cause: sealanev1.StopCause_BEHIND, group: true, state: "Behind", says: "has waited for a consumer for 1",
		newEvents: "kept", pages: []stopPages{ofGroup, ofTrouble},
	},
	{ // last, because the fault also stops other customers
		cause: sealanev1.StopCause_SHARD_FAULT, state: "Failing", says: "A fault has stopped",
		begin:     func(c *customer) { c.hold(bug.Trigger) },
		newEvents: "kept", pages: []stopPages{ofDestination, ofTrouble},
	},
}

// TestEveryStopOnEveryPage shows each cause alone, on a phone and a desktop, and ends it with the button that is offered.
func TestEveryStopOnEveryPage(t *testing.T) {
	for number, name := range sealanev1.StopCause_Value_name {
		if number != 0 && !slices.ContainsFunc(stopCases, func(s stopCase) bool { return s.cause.String() == name }) {
			t.Errorf("%s has no case", name)
		}
	}
	n, behind := startRestored(t)
	owner := n.signIn("owner", "cluster")
	for i, s := range stopCases {
		name := s.cause.String()
		if s.group {
			name += " group"
		}
		t.Run(name, func(t *testing.T) {
			n.repaired.Store(false)
			c := behind
			if s.cause != sealanev1.StopCause_BEHIND && s.cause != sealanev1.StopCause_CLUSTER_RESTORED {
				c = n.newCustomer(t, fmt.Sprint("customer-", i))
				s.begin(c)
			}
			c.t = t
			u := &tab{t: t, ctx: owner.ctx}
			if s.cause == sealanev1.StopCause_ON_HOLD {
				u = c.signInAsCustomer(n.server.HTTPAddr())
			} else {
				u.run(chromedp.Navigate("https://" + n.server.HTTPAddr() + "/?namespace=" + c.name + "#/nowhere"))
			}
			for _, pages := range s.pages {
				for path, shown := range pages {
					u.open(c.fill(path))
					u.seesStop(s, path, shown)
				}
			}
			if s.button != "" {
				n.repaired.Store(true)
				u.endStop(s, c)
			}
		})
	}
}

func (c *customer) fill(path string) string {
	return strings.NewReplacer("MESSAGE", c.waiting, "EVENT", c.traced).Replace(path)
}

func (c *customer) signInAsCustomer(address string) *tab {
	request := &sealanev1.CreateApiKeyRequest{Name: "theirs", Roles: []string{"admin"}, Reason: "their own console"}
	key := must(c.Access().CreateApiKey(c.t.Context(), request)).Key
	u := c.browse("https://" + address + "/#/nowhere")
	u.fill("API key", key)
	u.click("Sign in")
	u.sees("Sign out")
	return u
}

func (u *tab) seesStop(s stopCase, path string, shown int) {
	u.t.Helper()
	checks := []string{"document.documentElement.scrollWidth <= innerWidth", `!user.sees("All clear")`, "!user.sees('`')"}
	if shown&word != 0 {
		checks = append(checks, fmt.Sprintf(
			`[...document.querySelectorAll("main .badge")].some((badge) => badge.innerText === %q)`, s.state))
	}
	if shown&cause != 0 {
		checks = append(checks, fmt.Sprintf("user.sees(%q)", s.says))
	}
	if shown&cause != 0 && s.by {
		checks = append(checks, `user.sees("y owner: ticket 7")`)
	}
	if shown&button != 0 && s.button != "" {
		checks = append(checks, fmt.Sprintf("user.control(%q)?.checkVisibility()", s.button))
	}
	if shown&cause != 0 && (strings.HasPrefix(path, "destinations/") || strings.HasPrefix(path, "subscriptions/")) {
		checks = append(checks, fmt.Sprintf(`user.sees("New events are %s")`, s.newEvents))
	}
	for _, width := range []int64{1440, 390} {
		u.run(chromedp.EmulateViewport(width, 900))
		u.until(fmt.Sprintf("/* #/%s */ innerWidth === %d && %s", path, width, strings.Join(checks, " && ")))
		page, _, _ := strings.Cut(strings.ReplaceAll(path, "/", "-"), "=")
		u.savePictures(fmt.Sprintf("stop-%s-%t-%s-%d", s.cause, s.group, page, width), chromedp.FullScreenshot(100))
	}
}

// endStop presses the button on a phone, and checks that delivery starts again.
func (u *tab) endStop(s stopCase, c *customer) {
	u.t.Helper()
	var due []string
	if !s.group && s.newEvents == "kept" {
		due = append(due, c.submit("busy", "due", ""))
	}
	u.open(c.fill(s.pressOn))
	u.click(s.button)
	switch s.button {
	case "Switch on":
		u.sees("Switch this destination on")
		u.click(s.button)
	case "Resolve":
		u.click("Select this page")
		u.click("It arrived")
		u.fill("Reason", "as advised")
		u.click(s.button)
		u.sees("Resolved 1")
	default:
		u.confirm(s.button, "as advised")
	}

	page := "destinations/busy"
	if s.group {
		page = "subscriptions/workers"
	}
	u.open(page)
	u.until(`user.refresh() && document.querySelector(".page-header .badge") && !document.querySelector(".stop")`)
	if s.group {
		c.publishWithKey("afterwards")
		c.lease()
		return
	}
	c.await("DELIVERED", append(due, c.submit("busy", "afterwards", ""))...)
}

// TestResumePromisesOnlyWhatHappens ends three pauses, from the innermost to the cluster's.
func TestResumePromisesOnlyWhatHappens(t *testing.T) {
	n := startNode(t, inMemory)
	n.files.SetPrincipals(append(slices.Clone(principals[1:]),
		testnode.Principal{Name: "admin", Namespace: "default", Roles: "admin, submitter, platform, cluster"})...)
	testwait.NoError(t, "the admin pauses the cluster", func() error {
		_, err := n.Control().CreateOperation(t.Context(), testapi.Request("all", `"pause_cluster": {}`))
		return err
	})
	c := n.newCustomer(t, "acme")
	c.complete(`"pause_namespace": {"namespace": "acme"}`)
	c.complete(`"pause_lane": {"destination": "busy"}`)

	u := n.signIn("admin", "")
	u.sees("sealane namespace resume acme --reason")
	u.until(`document.querySelector('.attention[href*="acme#/customer"]')?.click() === undefined &&
		location.search === "?namespace=acme" && user.sees("1 message pending", "paused the whole cluster")`)
	u.click("busy")
	u.sees("Delivery is paused")
	u.checkLayout("three-pauses")
	const remains = "Messages will still wait, for other reasons. An operator has paused the whole cluster."
	for _, step := range []struct{ button, promise, cause string }{
		{"Resume", remains + " An operator has paused the whole namespace.", "Delivery is paused"},
		{"Resume the namespace", remains, "whole namespace"},
		{"Resume the cluster", "Waiting messages are sent", "whole cluster"},
	} {
		u.click(step.button)
		u.sees(step.promise)
		u.confirm(step.button, "as advised")
		u.lacks(step.cause)
	}
}
