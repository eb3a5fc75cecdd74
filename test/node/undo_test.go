package node

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sealane/sealane/internal/base/access"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/test/support/testnode"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// undoCase is a customer with the stream events, the endpoint hook and the group workers.
type undoCase struct {
	*portalCase
	platform *streamer
	in       []string
	// operation, key and message are what the platform has started, revoked or cancelled.
	operation, key, message string
}

func newUndoCase(t *testnode.T, s *tenancy) *undoCase {
	c := &undoCase{portalCase: s.newPortalCase(t), platform: s.with(t, "all"), operation: "none"}
	c.in = inNamespace(c.namespace)
	c.key = c.platform.newKey(c.namespace, "spare", "reader").ID
	furnish(c.admin, c.receiver.URL+"/ok")
	c.message = c.admin.submitTo("hook", "later", "Sealane-Deliver-At", timeIn(24*time.Hour)).MessageId
	return c
}

// start begins an operation of the platform in the customer's namespace.
func (c *undoCase) start(parameters string) {
	c.operation = rest(c.platform, &sealanev1.Operation{}, "POST operations", operationBody(parameters), c.in...).OperationId
}

// stopped returns a check that the platform sees a stop of a destination or a subscription.
func (c *undoCase) stopped(lane string, cause sealanev1.StopCause_Value) func() bool {
	return func() bool {
		found := rest(c.platform, &sealanev1.ListLanesResponse{}, "GET lanes?destination="+lane, "", c.in...).Lanes
		return len(found) > 0 && slices.Contains(causesOf(found[0].SendStatus.GetStops()), cause.String())
	}
}

// startSlow starts an operation that takes seconds to send the dead letters of the destination slow again. The result
// checks that no operation of the platform is cancelled.
func (c *undoCase) startSlow(parameters string) (goesOn func() bool) {
	c.admin.putDestination("slow", fmt.Sprintf(`{"http": {"url": "%s/refuse", "status_rules": {"422": "dead_letter"}}}`, c.receiver.URL))
	for range 10 {
		c.admin.awaitState(c.admin.submitTo("slow", "dead").MessageId, "DEAD_LETTERED")
	}
	c.start(parameters)
	c.admin.refused("POST operations", cancelling(c.operation), "ROLE_REQUIRED", "only the provider")
	expect(c.admin, "the operation's end", rest(c.admin, &sealanev1.Operation{}, "GET operations/"+c.operation, "").CompletedAt, nil)
	return func() bool {
		cancelled := rest(c.platform, &sealanev1.ListOperationsResponse{}, "GET operations?actor=all&state=CANCELLED", "", c.in...)
		return len(cancelled.Operations) == 0
	}
}

func cancelling(id string) string {
	return operationBody(`"cancel_operation": {"operation_id": "` + id + `"}`)
}

const slowReplay = `"replay": {"filter": {"destination": "slow"}, "rate_per_second": 1}`

// platformActs are what the platform can do to a customer, by the kind of operation or the call. Each returns the check
// that it is still in effect.
var platformActs = map[string]func(*undoCase) (holds func() bool){
	"pause_lane": func(c *undoCase) func() bool {
		c.admin.operate(`"pause_lane": {"destination": "hook"}`) // the platform's pause replaces this one
		c.start(`"pause_lane": {"destination": "hook"}`)
		return c.stopped("hook", sealanev1.StopCause_PAUSED)
	},
	"pause_lane of a group": func(c *undoCase) func() bool {
		c.start(`"pause_lane": {"destination": "events:workers"}`)
		return c.stopped("events:workers", sealanev1.StopCause_PAUSED)
	},
	"close_lane": func(c *undoCase) func() bool {
		c.admin.operate(`"close_lane": {"destination": "hook"}`)
		c.start(`"close_lane": {"destination": "hook"}`)
		closed := c.stopped("hook", sealanev1.StopCause_CLOSED)
		return func() bool { return closed() && c.admin.getDestination("hook") != nil }
	},
	"UpdateDestination": func(c *undoCase) func() bool {
		c.admin.setOff("hook", true)
		c.platform.patchDestination("hook", `{"switched_off": true}`, c.in...)
		return func() bool { return c.admin.getDestination("hook").GetSwitchedOff() }
	},
	"cancel_messages": func(c *undoCase) func() bool {
		c.admin.operate(`"pause_lane": {"destination": "hook"}`)
		c.admin.publish("events", "withdrawn")
		c.message = c.admin.newestMessage("hook", "SCHEDULED")
		c.start(`"cancel_messages": {"destination": "hook", "include_held": true}`)
		return func() bool { return !slices.Contains(c.receiver.bodies("/ok"), "withdrawn") }
	},
	"replay": func(c *undoCase) func() bool { return c.startSlow(slowReplay) },
	"recover": func(c *undoCase) func() bool {
		goesOn := c.startSlow(`"recover": {"all_destinations": true, "rate_per_second": 1}`)
		parts := rest(c.admin, &sealanev1.ListOperationsResponse{}, "GET operations?kind=recover&state=APPLYING", "").Operations
		isPart := func(o *sealanev1.Operation) bool { return o.GetRecover().GetDestination() == "slow" }
		c.operation = parts[slices.IndexFunc(parts, isPart)].OperationId
		return goesOn
	},
	"pause_namespace": func(c *undoCase) func() bool {
		c.platform.operate(fmt.Sprintf(`"pause_namespace": {"namespace": %q}`, c.namespace))
		return func() bool {
			pause, err := catalog.GetPause(partsOf(c.nodes[0]).Groups.ControlState(), c.namespace)
			return err == nil && pause.Stops()
		}
	},
	"delete_namespace": func(c *undoCase) func() bool {
		c.platform.operate(fmt.Sprintf(`"delete_namespace": {"namespace": %q}`, c.namespace))
		return func() bool { return c.platform.namespace(c.namespace).DeleteAt != nil }
	},
	"UpdateNamespace": func(c *undoCase) func() bool {
		rest(c.platform, &sealanev1.UpdateNamespaceResponse{}, "PATCH namespaces/"+c.namespace, `{"quota": {"destinations": 7}}`)
		return func() bool { return c.platform.namespace(c.namespace).Quota.GetDestinations() == 7 }
	},
	"RevokeApiKey": func(c *undoCase) func() bool {
		key := c.platform.newKey(c.namespace, "leaked", "reader")
		c.key = key.ID
		c.platform.revokeKey(key.ID)
		return func() bool {
			return callHTTP(c.t, c.with(c.t, key.Text).node(), "GET", "/v1/streams", "", "").code == "401"
		}
	},
}

// nothingToUndo are the kinds of operation in a namespace that remove something for good, or that stop nothing. All
// operations are cancelled by the same rule, which the acts replay and recover try.
const nothingToUndo = `resolve purge abandon_export erase delete_subscription delete_stream resume_lane reset_circuit
	repin_messages seek cancel_operation resume_namespace restore_namespace apply_endpoint_defaults`

// undoAttempts aim at the acts, and so add to the requests of TestIsolation.
var undoAttempts = [][2]string{
	{"DestinationService/UpdateDestination", `{"name": "hook", "destination": {"switched_off": false}}`},
	{"DestinationService/UpdateDestination", `{"name": "hook", "update_mask": ["switched_off"]}`},
	{"DestinationService/ApplyDestination", `{"name": "hook", "destination": {"http": {"url": "$receiver"}, "switched_off": false}}`},
	{"AccessService/UpdateNamespace", `{"name": "$namespace", "change": {"quota": {"destinations": 99}}}`},
	{"ControlService/CreateOperation", `{"operation_id": "@new", "reason": "r", "resume_lane": {"destination": "events:workers"}}`},
	{"ControlService/CreateOperation", `{"operation_id": "@new", "reason": "r", "resume_lane": {"destination": "hook", "slot": 0}}`},
	{"ControlService/CreateOperation", `{"operation_id": "@new", "reason": "r", "seek": {"subscription": "hook", "to": "2000-01-01T00:00:00Z"}}`},
}

// undoRoutes returns every call and kind of operation that may change something, those that remove something last.
func undoRoutes(t *testnode.T, n *server.Node) []route {
	methods := servedMethods(t, n)
	routes := isolationRoutes(t, methods)
	for _, attempt := range undoAttempts {
		routes = append(routes, routesOf(t, methods[attempt[0]][0], attempt[1])...)
	}
	routes = slices.DeleteFunc(routes, func(r route) bool {
		return readsOnly.MatchString(r.name) || !strings.HasPrefix(r.name, "/sealane.")
	})
	rank := func(r route) int {
		if strings.Contains(r.request, "cancel_operation") {
			return -2 // while the operation still runs
		}
		return slices.IndexFunc([]string{"close_lane", "erase", "delete"}, func(word string) bool {
			return strings.Contains(strings.ToLower(r.name+r.request), word)
		})
	}
	slices.SortStableFunc(routes, func(a, b route) int { return rank(a) - rank(b) })
	return routes
}

func TestEveryOperationOfThePlatformIsTried(t *testing.T) {
	for kind := range isolationOperations { // TestIsolation keeps this table complete
		onNodes := access.OfOperation(kind) == access.Cluster
		if platformActs[kind] == nil && !onNodes && !slices.Contains(strings.Fields(nothingToUndo), kind) {
			t.Errorf("the operation %s is new: add it to platformActs, or to nothingToUndo", kind)
		}
	}
}

// After each act of the platform, the customer makes every call with every role and with a portal link.
func TestACustomerUndoesNothingOfThePlatform(t *testing.T) {
	t.Parallel()
	for _, act := range slices.Sorted(maps.Keys(platformActs)) {
		t.Run(act, func(t *testing.T) {
			t.Parallel()
			testnode.Simulate(t, func(t *testnode.T) {
				c := newUndoCase(t, startTenancy(t))
				names := strings.Fields("reader submitter consumer operator link admin")
				callers := map[string]*streamer{"link": c.customer}
				for role := range strings.FieldsSeq(tenantRoles) {
					callers[role] = c.with(t, c.platform.newKey(c.namespace, role, role).Text)
				}
				holds := platformActs[act](c)
				values := strings.NewReplacer("$namespace", c.namespace, "$receiver", c.receiver.URL+"/ok", "$stream", "events",
					"$destination", "hook", "$dropping", "hook", "$group", "workers", "$projection", "workers",
					"$operation", c.operation, "$key", c.key, "$dead", c.message, "$scheduled", c.message)
				for _, r := range undoRoutes(t, c.nodes[0]) {
					for _, name := range names {
						answer := r.call(callers[name].node(), values.Replace(r.request), "")
						if answer.code == "OK" {
							pass(100 * time.Millisecond) // for what the call has made due
						}
						if !holds() {
							t.Fatalf("%s has undone it with %s %s: %s", name, r.name, r.request, answer.body)
						}
					}
				}
			})
		})
	}
}

func TestACustomerTakesNothingFromARunningOperation(t *testing.T) {
	const (
		replay  = `"replay": {"filter": {"destination": "slow"}}`
		purge   = `"purge": {"filter": {}}`
		closing = `"close_lane": {"destination": "slow"}`
	)
	t.Parallel()
	for running, opposed := range map[string][]string{
		`"purge": {"filter": {"destination": "slow"}, "rate_per_second": 1}`: {replay, `"recover": {"all_destinations": true}`, closing},
		`"recover": {"destination": "slow", "rate_per_second": 1}`:           {purge, `"cancel_messages": {"destination": "slow"}`, closing},
	} {
		testnode.Simulate(t, func(t *testnode.T) {
			c := newUndoCase(t, startTenancy(t))
			c.startSlow(running)
			for _, parameters := range opposed {
				c.admin.refused("POST operations", operationBody(parameters), "ON_HOLD", "has not ended")
			}
			c.admin.refused("DELETE destinations/slow?force=true&reason=r", "", "ON_HOLD", "has not ended")
			c.admin.operate(`"purge": {"filter": {"destination": "hook"}}`)
			c.admin.operate(`"replay": {"filter": {"destination": "hook"}}`)
			pass(time.Minute)
			ended := rest(c.platform, &sealanev1.Operation{}, "GET operations/"+c.operation, "", c.in...)
			expect(c.platform, "the messages that it has reached", ended.Progress.Applied, 10)
			c.admin.operate(closing)
		})
	}
}

func TestACustomerReschedulesNothingDuringACancellation(t *testing.T) {
	t.Parallel()
	testnode.Simulate(t, func(t *testnode.T) {
		c := newUndoCase(t, startTenancy(t))
		for range 9 {
			c.message = c.admin.submitTo("hook", "later", "Sealane-Deliver-At", timeIn(24*time.Hour)).MessageId
		}
		c.start(`"cancel_messages": {"destination": "hook", "rate_per_second": 1}`)
		c.admin.refused("POST messages/"+c.message+":reschedule", fmt.Sprintf(`{"deliver_at": %q}`, timeIn(time.Hour)), "ON_HOLD", "has not ended")
	})
}

func TestACustomerUndoesItsOwnActs(t *testing.T) {
	t.Parallel()
	testnode.Simulate(t, func(t *testnode.T) {
		c := newUndoCase(t, startTenancy(t))
		c.admin.operate(`"pause_lane": {"destination": "hook"}`)
		c.admin.publish("events", "regretted")
		c.admin.operate(`"cancel_messages": {"destination": "hook", "include_held": true}`)
		c.customer.operate(`"resume_lane": {"destination": "hook"}`)
		c.admin.operate(`"seek": {"subscription": "hook", "to": "beginning"}`)
		c.admin.arrives(c.receiver, "/ok", "regretted")

		// An endpoint that the platform creates switched off waits for its customer.
		c.platform.putIn(c.namespace, "destinations/new", endpointBody(c.receiver.URL, `"stream": "events"`, `, "switched_off": true`))
		c.customer.setOff("new", false)
		c.admin.setOff("new", true)
		c.customer.setOff("new", false)
		c.admin.operate(`"close_lane": {"destination": "new"}`)
		c.customer.deleteDestination("new")

		c.startSlow(slowReplay)
		own := rest(c.admin, &sealanev1.Operation{}, "POST operations", operationBody(slowReplay))
		c.admin.complete("POST operations", cancelling(own.OperationId))
	})
}
