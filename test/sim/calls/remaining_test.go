package calls

import (
	"fmt"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// reachRemainingGoals makes a minimal request for each goal that the rounds have not reached, in a namespace that has
// all that such a request needs. So a goal that fails here is not bad luck: either the API or the tables are wrong.
func (r *run) reachRemainingGoals(goals []goal) {
	removal := goal{method: "CreateOperation", path: "remove_node"}
	backup := goal{method: "Backup"} // it would hold up the deletions after it
	goals = slices.DeleteFunc(goals, func(g goal) bool {
		return g == backup || g == removal || g.impossible() == "" && r.reached.has(g)
	})
	namespace := r.prepareNamespace()
	for _, g := range append(goals, backup, removal) {
		r.removing.Store(g == removal)
		err := r.tryMinimal(g, namespace)
		// An earlier goal may have used up what this one needs, or a leader may be changing.
		for tries := 0; err != nil && tries < 3; tries++ {
			r.undoMaintenance()
			r.await("the cluster is healthy", r.healthy)
			namespace = r.prepareNamespace()
			err = r.tryMinimal(g, namespace)
		}
		r.must(nil)
		if g.call() == "pause_cluster" {
			r.undoMaintenance()
		}
		if err != nil {
			r.t.Errorf("the goal %q is never reached: %v", g, err)
		}
	}
}

// undoes has the operations that need another one before them.
var undoes = map[string]string{
	"resume_lane": "pause_lane", "activate_node": "drain_node", "resume_cluster": "pause_cluster",
	"restore_namespace": "delete_namespace",
}

// tryMinimal returns nil if a goal's minimal request succeeds or, for an impossible goal, is refused.
func (r *run) tryMinimal(g goal, namespace string) error {
	if kind, ok := undoes[g.call()]; ok {
		_ = r.tryMinimal(goal{method: g.method, path: kind}, namespace) // refused if it is in effect already
	}
	d := r.newDraw(r.random, g, namespace)
	d.minimal = true
	err := r.try(d)
	switch code := status.Code(err); {
	case g.impossible() == "":
		return err
	case code == codes.InvalidArgument, code == codes.FailedPrecondition:
		return nil
	}
	return fmt.Errorf("it must be refused because %s, but its error is %v", g.impossible(), err)
}

// preparation has the calls that fill a new namespace. reaction is that of the payload.
var preparation = []struct{ method, request, reaction string }{
	{method: "ApplyPlatform", request: `{"platform": {"reveal_secrets": true, "deletion_grace": "3600s"}}`},
	{method: "CreateNamespace", request: `{"name": "$namespace", "reason": "r", "streams": ["events"]}`},
	{method: "CreateApiKey", request: `{"name": "deploy", "reason": "r", "roles": ["reader"]}`},
	{method: "CreatePortalLink", request: `{}`},
	{method: "ApplyDestination", request: `{"name": "hook", "destination": {"retry": {"max_attempts": 2},
		"http": {"url": "$receiver", "signing": {"standard_webhooks": {"secret": {"generate": true}}}}}}`},
	{method: "ApplySubscription", request: `{"name": "workers", "subscription": {"stream": "events"}}`},
	{method: "ApplySubscription", request: `{"name": "audit",
		"subscription": {"stream": "events", "type": "event_store"}}`},
	{method: "Submit", request: `{"destination": "hook", "payload": "$payload"}`, reaction: "rejected"},
	{method: "Submit", request: `{"destination": "hook", "payload": "$payload"}`, reaction: "unanswered"},
	{method: "Submit", request: `{"destination": "hook", "payload": "$payload", "deliver_at": "${+1h}"}`},
	{method: "Publish", request: `{"stream": "events", "payload": "$payload"}`},
	{method: "Publish", request: `{"stream": "events", "payload": "$payload"}`},
	{method: "Read", request: `{"name": "workers", "count": 1}`},
	{method: "Read", request: `{"name": "audit"}`},
	// A link sees only endpoints. This one gets no event.
	{method: "ApplyDestination", request: `{"name": "portal", "destination": {"http": {"url": "$receiver"},
		"subscribe": {"stream": "events", "event_types": ["never"]}}}`},
	{method: "ApplyDestination", request: `{"name": "mail", "paused": true,
		"destination": {"http": {"url": "$receiver"}}}`},
	{method: "SubmitBatch", request: `{"messages": [{"destination": "mail"}, {"destination": "mail"},
		{"destination": "mail"}, {"destination": "mail"}, {"destination": "mail"}]}`},
	// The low rate keeps this operation open, so that it can be cancelled. The call waits a while for its end, which
	// also gives the attempts above time for their outcomes.
	{method: "CreateOperation", request: `{"operation_id": "$unique", "reason": "r",
		"cancel_messages": {"destination": "mail", "rate_per_second": 1}}`},
}

func (r *run) prepareNamespace() (namespace string) {
	r.await("a namespace is prepared", func() error {
		namespace = r.unique()
		for _, step := range preparation {
			d := r.newDraw(r.random, goal{}, namespace)
			d.bound["reaction"] = step.reaction
			x := r.call(caller{node: founder, namespace: namespace}, step.method, d.expand(step.request))
			if x.err != nil {
				return fmt.Errorf("%s: %w", x, x.err)
			}
		}
		return nil
	})
	return namespace
}
