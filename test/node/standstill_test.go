package node

import (
	"cmp"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sealane/sealane/internal/bug"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testreceiver"
	"github.com/sealane/sealane/test/support/testscale"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// standstill is one way in which an endpoint or a group can stand still.
type standstill struct {
	cause string
	// endpoint and group bring it about. They are nil where it cannot happen.
	endpoint, group func(*still)
	// repair ends it, if the server names no action.
	repair func(*still)
	// hides are the causes that it makes meaningless.
	hides string
	// forCustomer is what a customer's own key and a portal link see in its place.
	forCustomer string
}

// standstills are in an order in which each can follow the ones before.
var standstills = []standstill{
	{cause: "UNCERTAIN", endpoint: (*still).loseAnswer, group: (*still).loseLease},
	{cause: "FAILING", endpoint: (*still).failReceiver, group: (*still).failConsumers, repair: (*still).mend},
	{cause: "FULL", group: (*still).fillGroup, repair: func(w *still) { w.defineGroup("") }},
	{cause: "BEHIND", group: (*still).stayAway, repair: func(*still) {}},
	{cause: "DISABLED", endpoint: (*still).disable, hides: "FAILING"},
	{cause: "PAUSED", endpoint: (*still).pause, group: (*still).pause, forCustomer: "ON_HOLD"},
	{cause: "SWITCHED_OFF", endpoint: func(w *still) { w.switchOff(true) }},
	{cause: "CLOSED", endpoint: (*still).close, hides: "PAUSED DISABLED FAILING", forCustomer: "ON_HOLD"},
	wide("NAMESPACE_PAUSED", func(w *still) { w.onNamespace("pause_namespace") }),
	wide("CLUSTER_PAUSED", func(w *still) { w.all.operate(`"pause_cluster": {}`) }),
	wide("NAMESPACE_DELETED", func(w *still) { w.onNamespace("delete_namespace") }),
	wide("CLUSTER_RESTORED", (*still).restore),
}

func wide(cause string, set func(*still)) standstill {
	return standstill{cause: cause, endpoint: set, group: set, forCustomer: "ON_HOLD"}
}

// TestEveryStandstillHasARow fails for a new cause, and for a new hold or operation until somebody has decided whether
// it is one.
func TestEveryStandstillHasARow(t *testing.T) {
	known := strings.Fields("STOP_CAUSE_UNSPECIFIED ON_HOLD SHARD_FAULT") // the last has TestStandstillOfAFailedShard
	for _, row := range standstills {
		known = append(known, row.cause)
	}
	wantAmong := func(what string, all []string, known []string) {
		for _, name := range all {
			if !slices.Contains(known, name) {
				t.Errorf("the %s %s is new: if it makes something stand still, it needs a stop and a row", what, name)
			}
		}
	}
	wantAmong("cause", slices.Collect(maps.Keys(sealanev1.StopCause_Value_value)), known)
	wantAmong("hold", slices.Collect(maps.Keys(sealanev1.SendHold_Value_value)), strings.Fields(`
		FAILED CLOSED PAUSED CIRCUIT_OPEN TRIAL BLOCKED DISABLED SWITCHED_OFF
		HOLD_UNSPECIFIED SENDING NOT_LEADING DRAINING NOTHING_DUE ORDER_WAIT RECOVERING CLOCK_GATE CONNECTING
		AT_MAX_IN_FLIGHT RATE_LIMITED LOG_BUSY`))
	var kinds []string
	parameters := new(sealanev1.CreateOperationRequest).ProtoReflect().Descriptor().Oneofs().ByName("parameters").Fields()
	for i := range parameters.Len() {
		kinds = append(kinds, string(parameters.Get(i).Name()))
	}
	wantAmong("operation", kinds, strings.Fields(`
		pause_lane close_lane pause_namespace delete_namespace pause_cluster
		resume_lane resume_namespace restore_namespace resume_cluster recover resolve reset_circuit
		replay purge abandon_export cancel_messages repin_messages cancel_operation seek erase
		delete_subscription delete_stream apply_endpoint_defaults
		add_node remove_node drain_node activate_node move_replica transfer_leadership snapshot verify_digests
		upgrade_cluster repair_replicas reset_clock rotate_keys add_shards set_replicas repeat_changes`))
}

func TestStandstills(t *testing.T) {
	t.Parallel()
	for _, group := range []bool{false, true} {
		rows := slices.DeleteFunc(slices.Clone(standstills), func(s standstill) bool { return s.setter(group) == nil })
		for i, first := range rows {
			runStandstill(t, group, first)
			for _, second := range rows[i+1:] {
				runStandstill(t, group, first, second)
			}
		}
	}
}

func (s standstill) setter(group bool) func(*still) {
	if group {
		return s.group
	}
	return s.endpoint
}

func runStandstill(t *testing.T, group bool, rows ...standstill) {
	name := map[bool]string{false: "endpoint", true: "group"}[group]
	for _, row := range rows {
		name += " " + row.cause
	}
	t.Run(name, func(t *testing.T) {
		if len(rows) > 1 {
			testscale.Check(t)
		}
		t.Parallel()
		testnode.Simulate(t, func(t *testnode.T) {
			w := newStill(t, group)
			expect(w.all, "the state at first", w.status(w.all).State, sealanev1.SendState_READY)
			for _, row := range rows {
				row.setter(group)(w)
			}
			pass(time.Second)
			status := w.status(w.all)
			w.checkCauses(status, rows)
			w.checkOutcome(status)
		})
	})
}

// still is a customer with one endpoint or one group, which the test stops.
type still struct {
	*portalCase
	all     *streamer
	in      []string
	hook    *testreceiver.Receiver
	group   bool
	lane    string
	handled []string // by the group's consumer
}

func newStill(t *testnode.T, group bool) *still {
	c := startTenancy(t, func(cfg *server.Config) { cfg.Shards = 1 }).newPortalCase(t)
	w := &still{portalCase: c, all: c.with(t, "all"), in: []string{"Sealane-Namespace", c.namespace}, group: group}
	if group {
		w.lane = "events:workers"
		w.defineGroup("")
		return w
	}
	w.lane = "hook"
	w.hook = testreceiver.Start(t, nil)
	w.admin.put("destinations/hook", fmt.Sprintf(`{"http": {"url": %q}, "profile": "none",
		"subscribe": {"stream": "events"}, "circuit": {"disable_after_gone": "1s"}}`, w.hook.URL))
	return w
}

func (w *still) defineGroup(more string) {
	rest(w.all, &sealanev1.ApplySubscriptionResponse{}, "PUT subscriptions/workers", `{"stream": "events",
		"on_uncertain": "hold", "retry_delay_seconds": 3600,
		"circuit": {"failure_threshold": 2, "open_for": "1h", "max_open_for": "1h"}`+more+`}`, w.in...)
}

func (w *still) onLane(kind string) {
	op := w.all.operateIn(w.in, `%q: {"destination": %q}`, kind, w.lane)
	expect(w.all, "a refusal of "+kind, op.State == sealanev1.OperationState_REJECTED, false)
}

func (w *still) onNamespace(kind string) { w.all.noteOf(`%q: {"namespace": %q}`, kind, w.namespace) }
func (w *still) pause()                  { w.onLane("pause_lane") }
func (w *still) close()                  { w.onLane("close_lane") }

func (w *still) switchOff(off bool) {
	body := fmt.Sprintf(`{"switched_off": %t}`, off)
	rest(w.all, &sealanev1.UpdateDestinationResponse{}, "PATCH destinations/hook", body, w.in...)
}

func (w *still) ownLane() *sealanev1.Lane {
	lanes := rest(w.admin, &sealanev1.ListLanesResponse{}, "GET lanes?destination="+w.lane, "").Lanes
	return append(lanes, nil)[0]
}

func (w *still) loseAnswer() {
	w.hook.SetScript(testreceiver.ByBody(map[string]int{"lost": testreceiver.Dropped}))
	w.admin.publish("events", "lost")
	w.all.until("the uncertain message", func() bool { return w.ownLane().GetUncertain() == 1 })
}

func (w *still) answer(status int, until func(*sealanev1.Lane) bool) {
	w.hook.SetScript(testreceiver.Always(status))
	for range 6 {
		w.admin.publish("events", "fails")
	}
	w.all.until(fmt.Sprint("the effect of ", status), func() bool { return until(w.ownLane()) })
}

func (w *still) failReceiver() {
	w.answer(http.StatusNotFound, func(l *sealanev1.Lane) bool { return l.GetHold() == sealanev1.SendHold_CIRCUIT_OPEN })
}

func (w *still) disable() {
	w.answer(http.StatusGone, func(l *sealanev1.Lane) bool { return l.GetDisabled() != nil })
	w.hook.SetScript(nil)
}

func (w *still) mend() {
	if w.group {
		w.onLane("reset_circuit")
		return
	}
	w.hook.SetScript(nil)
}

// consume reads what the group hands out at once.
func (w *still) consume() []*sealanev1.Delivery {
	return rest(w.all, &sealanev1.ReadResponse{}, "POST subscriptions/workers:read",
		`{"consumer": "worker", "timeout_ms": 1000}`, w.in...).Deliveries
}

func (w *still) settle(call, fields string, d *sealanev1.Delivery) {
	body := fmt.Sprintf(`{%s"receipts": [%q]}`, fields, d.Receipt)
	expect(w.all, call, rest(w.all, &sealanev1.AckResponse{}, "POST subscriptions/workers:"+call, body, w.in...).Results[0].Ok, true)
}

func (w *still) giveBack(call, fields string) {
	w.admin.publish("events", "fails")
	w.settle(call, fields, w.consume()[0])
	pass(time.Second)
}

func (w *still) loseLease() { w.giveBack("extend", `"lease": "0.1s", `) }

func (w *still) failConsumers() {
	for w.ownLane().Targets[0].Circuit.Phase != sealanev1.CircuitPhase_OPEN {
		w.giveBack("nack", "")
	}
}

func (w *still) fillGroup() {
	if w.ownLane().Pending == 0 {
		w.giveBack("nack", "")
	}
	w.defineGroup(`, "max_pending": 1`)
}

func (w *still) stayAway() {
	w.admin.publish("events", "unread")
	pass(6 * time.Minute)
}

func (w *still) restore() {
	m, _ := w.t.Restore(w.t.Backup(w.all.node().cluster), "node-1", w.configure)
	w.nodes[0] = m.Start()
	w.all = w.with(w.t, "all")
	w.admin = nil
}

func (w *still) status(as *streamer) *sealanev1.SendStatus {
	var in []string
	if as == w.all {
		in = w.in
	}
	if w.group {
		return rest(as, &sealanev1.Subscription{}, "GET subscriptions/workers", "", in...).SendStatus
	}
	return rest(as, &sealanev1.ListDestinationSummariesResponse{}, "GET destinationSummaries", "", in...).Destinations[0].SendStatus
}

func causesOf(stops []*sealanev1.Stop) (causes []string) {
	for _, s := range stops {
		causes = append(causes, s.Cause.String())
	}
	return slices.Sorted(slices.Values(causes))
}

func (w *still) checkCauses(status *sealanev1.SendStatus, rows []standstill) {
	// seen returns the causes of the rows, each replaced as the function says.
	seen := func(instead func(standstill) string) (causes []string) {
		for _, row := range rows {
			last := rows[len(rows)-1]
			explained := row.cause == "BEHIND" && len(rows) > 1 && rows[0].cause != "UNCERTAIN"
			if explained || strings.Contains(last.hides, row.cause) {
				continue
			}
			causes = append(causes, cmp.Or(instead(row), row.cause))
		}
		return slices.Compact(slices.Sorted(slices.Values(causes)))
	}
	w.all.equal("the causes", causesOf(status.Stops), seen(func(standstill) string { return "" }))

	overview := rest(w.all, &sealanev1.GetOverviewResponse{}, "GET overview", "", w.in...)
	shown := overview.Stops
	for _, l := range overview.TroubledLanes {
		shown = l.SendStatus.Stops
		expect(w.all, "the lane's state", l.SendStatus.State, status.State)
	}
	isNoTrouble := func(cause string) bool { return cause == "SWITCHED_OFF" }
	w.all.equal("the overview", slices.DeleteFunc(causesOf(shown), isNoTrouble), slices.DeleteFunc(causesOf(status.Stops), isNoTrouble))

	for _, s := range status.Stops {
		if s.Cause < sealanev1.StopCause_DISABLED && s.Cause != sealanev1.StopCause_CLUSTER_RESTORED {
			expect(w.all, "who has set "+s.Cause.String(), s.Actor, "all")
		}
	}
	if status.NewEvents == sealanev1.NewEvents_REFUSED {
		return // a deleted customer's keys and links are refused
	}
	own := w.status(w.with(w.t, w.all.newKey(w.namespace, "second", tenantRoles).Text))
	w.all.equal("what the customer sees", causesOf(own.Stops), seen(func(s standstill) string { return s.forCustomer }))
	for _, secret := range []string{`"all"`, "a test", "cluster", "sealane namespace"} {
		expect(w.all, "the customer reads "+secret, strings.Contains(own.String(), secret), false)
	}
	reader := w.with(w.t, w.all.newKey(w.namespace, "third", "reader").Text)
	for _, s := range w.status(reader).Stops {
		expect(w.all, "a reader is told to run "+s.Command, s.Command != "" && s.Action != "" && s.Action != "resolve", false)
	}
	if !w.group {
		link := w.status(w.linkOf(w.all, "{}", w.in...))
		w.all.equal("what a link sees", causesOf(link.Stops), seen(func(s standstill) string { return s.forCustomer }))
	}
}

// has reports whether the receiver or the consumer has an event, after a consumer's turn.
func (w *still) has(payload string) bool {
	if !w.group {
		return slices.ContainsFunc(w.hook.Matching(testreceiver.Carrying(payload)), testreceiver.Request.Took)
	}
	for _, d := range w.consume() {
		w.settle("ack", "", d)
		w.handled = append(w.handled, string(d.Payload))
	}
	return slices.Contains(w.handled, payload)
}

// checkOutcome publishes an event, ends the stops by their actions, and compares the event's fate with the status.
func (w *still) checkOutcome(status *sealanev1.SendStatus) {
	causes := causesOf(status.Stops)
	code, _ := w.all.node().raw(w.t, http.MethodPost, "/v1/streams/events/entries", strings.NewReader("new"),
		append(w.in, "Idempotency-Key", "new")...)
	pass(5 * time.Second)
	fate := sealanev1.NewEvents_SKIPPED
	switch {
	case code != http.StatusOK:
		fate = sealanev1.NewEvents_REFUSED
	case !slices.Contains(causes, "BEHIND") && w.has("new"): // the consumers of a group that is behind are away
		fate = sealanev1.NewEvents_SENT
	case status.NewEvents != sealanev1.NewEvents_WAIT && slices.Contains(causes, "CLOSED"):
	default:
		if w.checkTrace(status) == sealanev1.Fate_WAITING && slices.Contains(causes, "CLOSED") {
			fate = sealanev1.NewEvents_WAIT
		}
	}
	if !slices.Contains(causes, "CLOSED") {
		for _, s := range status.Stops {
			w.end(s)
		}
		w.all.publish("events", "later", w.in...)
		w.all.until("delivery starts again", func() bool { return w.has("later") })
		pass(time.Minute)
		if w.has("new") && fate == sealanev1.NewEvents_SKIPPED {
			fate = sealanev1.NewEvents_WAIT
		}
		w.all.equal("the stops at the end", causesOf(w.status(w.all).Stops), []string{})
	}
	expect(w.all, "what became of the new event", fate, status.NewEvents)
}

// checkTrace returns the fate of the new event, whose trace must name the stops.
func (w *still) checkTrace(status *sealanev1.SendStatus) sealanev1.Fate_Value {
	trace := rest(w.all, &sealanev1.TraceEventResponse{}, "GET eventTraces?id_or_key=new", "", w.in...)
	set := slices.DeleteFunc(slices.Clone(status.Stops), func(s *sealanev1.Stop) bool {
		return s.Cause >= sealanev1.StopCause_FAILING
	})
	fate := trace.Events[0].Fates[0]
	w.all.equal("the stops of the trace", causesOf(append(fate.Stops, fate.GetWaiting().GetStops()...)), causesOf(set))
	return fate.Fate
}

func (w *still) end(s *sealanev1.Stop) {
	switch s.Action {
	case "":
		standstills[slices.IndexFunc(standstills, func(row standstill) bool { return row.cause == s.Cause.String() })].repair(w)
	case "switch_on":
		w.switchOff(false)
	case "resume_cluster":
		w.all.operate(`"resume_cluster": {}`)
	case "resume_namespace", "restore_namespace":
		w.onNamespace(s.Action)
	case "resolve":
		w.all.operateIn(w.in, `"resolve": {"filter": {"destination": %q}, "verdict": "published"}`, w.lane)
	default:
		w.onLane(s.Action)
	}
}

func TestStandstillOfAFailedShard(t *testing.T) {
	t.Parallel()
	testnode.Simulate(t, func(t *testnode.T) {
		c := startFaulty(t, 1, bug.ApplyError)
		c.deliver("n1", c.struck, "before")
		c.strike()
		s := c.through()
		list := rest(s, &sealanev1.ListDestinationSummariesResponse{}, "GET destinationSummaries?name_prefix="+c.struck, "")
		status := list.Destinations[0].SendStatus
		s.equal("the causes", causesOf(status.Stops), []string{"SHARD_FAULT"})
		_, err := c.submit("n1", c.struck, "new")
		expect(s, "a new message is refused", err != nil, status.NewEvents == sealanev1.NewEvents_REFUSED)
	})
}
