package calls

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// storyStep is one call of a story. A second passes after each.
type storyStep struct {
	call       string // a method, or a kind of operation
	request    string // JSON with variables. The seed chooses among alternatives, which "|" separates.
	reaction   string // of the payload
	byCustomer bool
	mayRefuse  bool
}

const storyEndpoint = `{"name": "story", "destination": {"subscribe": {"stream": "events"}, "lane": {"max_pending": 2},
	"retry": {"max_attempts": 1}, "http": {"url": "$receiver/$namespace/story"}}}`

var storyOpening = []storyStep{
	{call: "CreateNamespace", request: `{"name": "$namespace", "reason": "r", "streams": ["events"]}`},
	{call: "CreatePortalLink", request: `{}`},
	{call: "ApplyDestination", request: storyEndpoint},
}

// stories are orders of calls that chance seldom finds, and in which the ledger's checks have the most to say. Each has
// its own namespace. The only expectation here is a least number of webhooks, which shows that the story has run.
var stories = map[string]struct {
	steps    []storyStep
	webhooks int
}{
	"reminder": {webhooks: 1, steps: []storyStep{
		{call: "Submit", request: `{"destination": "story", "payload": "$payload", "deliver_at": "${+2s}"}`},
		{call: "Reschedule", request: `{"id": "$message", "deliver_at": "${+6s}"}`},
		{call: "DeleteDestination", request: `{"name": "story", "force": true}`},
		{call: "ApplyDestination", request: storyEndpoint},
		{call: "CreateOperation", request: `{"operation_id": "again", "reason": "r", "replay": {"filter": {}}} |
			{"operation_id": "again", "reason": "r", "recover": {"destination": "story"}}`},
	}},
	"one-time-code": {webhooks: 3, steps: []storyStep{
		{call: "Submit", request: `{"destination": "story", "payload": "$payload", "expire_at": "${+2s}"}`,
			reaction: "rejected"},
		{call: "replay", request: `{"filter": {}}`},
		{call: "TraceEvent", request: `{"id_or_key": "$message"}`},
		{call: "replay", request: `{"filter": {}} | {"filter": {"destination": "story"}}`, mayRefuse: true},
		{call: "replay", request: `{"message_ids": ["$message"]}`, byCustomer: true, mayRefuse: true},
		{call: "recover", request: `{"destination": "story"}`},
		{call: "recover", request: `{"destination": "story", "ignore_expire_at": true}`},
	}},
	"paused": {webhooks: 2, steps: []storyStep{
		{call: "pause_cluster", request: `{}`},
		{call: "pause_namespace", request: `{"namespace": "$namespace"}`},
		{call: "Publish", request: `{"stream": "events", "payload": "$payload", "event_type": "promo.sale"}`},
		{call: "Publish", request: `{"stream": "events", "payload": "$payload", "event_type": "order.paid"}`},
		{call: "resume_cluster", request: `{}`},
		{call: "cancel_messages", request: `{"all_destinations": true, "event_type": "promo.*", "include_held": true}`},
		{call: "Submit", request: `{"destination": "story", "payload": "$payload"}`},
		{call: "resume_namespace", request: `{"namespace": "$namespace"}`},
	}},
	// The lane has room for two events, so the stream holds the others back.
	"cancelled-promotion": {webhooks: 2, steps: []storyStep{
		{call: "pause_lane", request: `{"destination": "story"}`, byCustomer: true},
		{call: "PublishBatch", request: `{"entries": [` +
			strings.Repeat(`{"stream": "events", "payload": "$payload", "event_type": "promo.sale"},`, 4) +
			`{"stream": "events", "payload": "$payload", "event_type": "order.paid"}]}`},
		{call: "cancel_messages", request: `{"destination": "story", "event_type": "promo.*", "include_held": true}`},
		{call: "resume_lane", request: `{"destination": "story"}`, byCustomer: true},
		{call: "recover", request: `{"destination": "story"}`, byCustomer: true},
		{call: "seek", request: `{"subscription": "story", "to": "${-1m}"}`, byCustomer: true},
	}},
	"refused-resend": {webhooks: 2, steps: []storyStep{
		{call: "Publish", request: `{"stream": "events", "payload": "$payload"}`, reaction: "once"},
		{call: "recover", request: `{"destination": "story", "include_delivered": true}`, byCustomer: true},
	}},
}

// playStories plays and checks each story, on the cluster as the rounds have left it.
func (r *run) playStories() {
	r.must(r.playStep("default", storyStep{call: "ApplyPlatform", request: `{"platform": {}}`}))
	for _, name := range slices.Sorted(maps.Keys(stories)) {
		for _, step := range storyOpening {
			r.must(r.playStep(name, step))
		}
		for _, step := range stories[name].steps {
			r.must(r.playStep(name, step))
			r.t.Pause(time.Second)
		}
		r.await("the story "+name+" has ended", func() error {
			if got := len(r.ledgerOf(name).webhooks); got < stories[name].webhooks {
				return fmt.Errorf("the receiver got only %d webhooks", got)
			}
			return nil
		})
		r.checkLedger(name)
	}
}

func (r *run) playStep(namespace string, step storyStep) error {
	d := r.newDraw(r.random, goal{}, namespace)
	d.bound["reaction"] = step.reaction
	by := caller{node: pick(d, nodeIDs), namespace: namespace}
	if step.byCustomer {
		by.link = d.lookup("link")
	}
	method := step.call
	request := pick(d, strings.Split(step.request, "|"))
	if methods[method] == nil {
		method = "CreateOperation"
		request = fmt.Sprintf(`{"operation_id": "$unique", "reason": "a story", %q: %s}`, step.call, request)
	}
	x := r.call(by, method, d.expand(request))
	err := r.outcome(x)
	if err == nil || step.mayRefuse && status.Code(err) == codes.FailedPrecondition {
		return nil
	}
	return fmt.Errorf("%s: %w", x, err)
}
