package nodetest

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/test/testnode"
	"github.com/sealane/sealane/test/testreceiver"
	"github.com/sealane/sealane/test/testscale"
)

// TestWeeksWithDefaults runs definitions that set nothing through weeks of holds, outages, absent workers, kills, an
// upgrade and a restore. Every event must then be delivered, still be there, or have had its whole lifetime.
//
// An idle node takes 20 s to simulate for a day. So below the full scale, the nodes are killed for most of each step.
func TestWeeksWithDefaults(t *testing.T) {
	testscale.Check(t)
	for _, seed := range testscale.Seeds(t, 1, 3) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			t.Parallel()
			testnode.SimulateSeeded(t, seed, func(t *testnode.T) { startWeeks(t, seed).run() })
		})
	}
}

const (
	weeksStep     = 12 * time.Hour
	weeksSteps    = 100
	weeksUpgrade  = 4 // the step of the upgrade
	weeksRestore  = 50
	wholeLifetime = 72 * time.Hour
)

// weeksTenant is a namespace with the stream events, the group workers and the endpoint hook.
type weeksTenant struct {
	name    string
	events  []*weeksEvent
	periods []weeksPeriod

	paused, suspended, lanePaused, off, disabled, workersAway bool
	answer                                                    int // what the receiver answers
}

type weeksEvent struct {
	id, payload string
	at          time.Time
}

// weeksPeriod is one step in the life of a tenant's endpoint.
type weeksPeriod struct {
	from, until  time.Time
	paused, held bool // paused by the platform; held by anything
}

// free returns for how much of a range of time the endpoint was not held, and not paused by the platform.
func (n *weeksTenant) free(from, until time.Time) (unheld, unpaused time.Duration) {
	unheld, unpaused = until.Sub(from), until.Sub(from)
	for _, p := range n.periods {
		overlap := max(min(p.until.Sub(p.from), p.until.Sub(from), until.Sub(p.from), until.Sub(from)), 0)
		if p.held {
			unheld -= overlap
		}
		if p.paused {
			unpaused -= overlap
		}
	}
	return unheld, unpaused
}

type weeks struct {
	*streamer
	random  *rand.Rand
	nodes   *trio
	tenants []*weeksTenant
	paused  bool // the cluster is paused, or waits after its restore
	config  []func(*server.Config)

	mu        sync.Mutex // guards the maps, and the tenants' answers
	delivered map[string]time.Time
	handled   map[string]time.Time
}

func startWeeks(t *testnode.T, seed uint64) *weeks {
	w := &weeks{
		random: rand.New(rand.NewPCG(seed, 0)), delivered: map[string]time.Time{}, handled: map[string]time.Time{},
		config: []func(*server.Config){t.WithClusterKey(), func(cfg *server.Config) { cfg.Shards = 2 }},
	}
	w.nodes = &trio{t.NewCluster(1, append(w.config, func(cfg *server.Config) { cfg.HoldUpgrade = true })...).Crashable(), t}
	w.nodes.StartAll()
	w.streamer = w.nodes.through()
	for _, name := range []string{"default", "acme", "globex"} {
		w.addTenant(name)
	}
	return w
}

func (w *weeks) addTenant(name string) *weeksTenant {
	n := &weeksTenant{name: name, answer: http.StatusOK}
	w.tenants = append(w.tenants, n)
	r := testreceiver.Start(w.t, func(q testreceiver.Request) int { return w.receive(n, string(q.Body)) })
	if name == "default" {
		w.put("streams/events", `{}`)
	} else {
		w.customer(name, "")
	}
	w.putIn(name, "subscriptions/workers", `{"stream": "events"}`)
	w.putIn(name, "destinations/hook", hookAt(r.URL, `, "subscribe": {"stream": "events"}`))
	return n
}

func (w *weeks) receive(n *weeksTenant, payload string) int {
	w.mu.Lock()
	defer w.mu.Unlock()
	if strings.HasSuffix(payload, "bad") {
		return http.StatusUnprocessableEntity
	}
	if n.answer == http.StatusOK {
		w.delivered[payload] = time.Now()
	}
	return n.answer
}

func (w *weeks) run() {
	for step := range weeksSteps {
		switch step {
		case weeksUpgrade:
			w.operate(`"upgrade_cluster": {}`)
			// This customer's endpoint is dead, and nobody reads its stream, until the end.
			gone := w.addTenant("initech")
			w.setAnswer(gone, http.StatusGone)
			gone.workersAway = true
		case weeksRestore:
			w.restore()
		}
		if w.random.IntN(map[bool]int{false: 50, true: 6}[w.paused]) == 0 {
			w.pauseCluster(!w.paused)
		}
		for i, n := range w.tenants {
			if i < 3 {
				w.change(n, step)
			}
			w.traffic(n)
		}
		w.wait(weeksStep)
	}
	w.repair()
	w.audit()
}

// flips reports whether a state changes in this step. A state lasts four days on average.
func (w *weeks) flips(on bool) bool { return w.random.IntN(map[bool]int{false: 30, true: 8}[on]) == 0 }

func (w *weeks) operateIn(n *weeksTenant, parameters string) {
	w.t.Helper()
	op := rest(w.streamer, &sealanev1.Operation{}, "POST operations", operationBody(parameters), inNamespace(n.name)...)
	w.until(parameters, func() bool {
		path := "GET operations/" + op.OperationId
		return rest(w.streamer, &sealanev1.Operation{}, path, "", inNamespace(n.name)...).CompletedAt != nil
	})
}

func verbFor(pause bool) string { return map[bool]string{true: "pause", false: "resume"}[pause] }

func (w *weeks) pauseCluster(pause bool) {
	w.paused = pause
	w.operate(fmt.Sprintf(`"%s_cluster": {}`, verbFor(pause)))
}

func (w *weeks) pauseNamespace(n *weeksTenant, pause bool) {
	n.paused = pause
	w.operate(fmt.Sprintf(`"%s_namespace": {"namespace": %q}`, verbFor(pause), n.name))
}

// pauseLane pauses the endpoint, or resumes it, which also enables it.
func (w *weeks) pauseLane(n *weeksTenant, pause bool) {
	n.lanePaused = pause
	w.operateIn(n, fmt.Sprintf(`"%s_lane": {"destination": "hook"}`, verbFor(pause)))
}

func (w *weeks) switchOff(n *weeksTenant, off bool) {
	n.off = off
	body := fmt.Sprintf(`{"switched_off": %t}`, off)
	rest(w.streamer, &sealanev1.UpdateDestinationResponse{}, "PATCH destinations/hook", body, inNamespace(n.name)...)
}

func (w *weeks) setAnswer(n *weeksTenant, status int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	n.answer = status
}

// change starts and ends a tenant's troubles at random.
func (w *weeks) change(n *weeksTenant, step int) {
	if n.suspended && step%10 != 9 {
		return
	}
	if n.suspended { // within the default grace
		n.suspended = false
		w.operate(fmt.Sprintf(`"restore_namespace": {"namespace": %q}`, n.name))
	}
	if w.flips(n.paused) {
		w.pauseNamespace(n, !n.paused)
	}
	if held := n.lanePaused || n.disabled; w.flips(held) {
		w.pauseLane(n, !held)
	}
	if w.flips(n.off) && !n.disabled { // an endpoint that is switched off skips what waits in its stream
		w.switchOff(n, !n.off)
	}
	if failing := n.answer != http.StatusOK; w.flips(failing) {
		failures := []int{http.StatusGone, http.StatusNotFound, http.StatusServiceUnavailable}
		w.setAnswer(n, map[bool]int{false: failures[w.random.IntN(3)], true: http.StatusOK}[failing])
	}
	if w.flips(n.workersAway) {
		n.workersAway = !n.workersAway
	}
	if n.name != "default" && step > weeksUpgrade && step%10 == 0 && step != weeksRestore && w.random.IntN(3) == 0 {
		w.traffic(n)
		n.suspended = true
		w.complete("DELETE namespaces/"+n.name+"?reason=test", "")
	}
}

// traffic publishes two events, and lets the workers take what they can.
func (w *weeks) traffic(n *weeksTenant) {
	if n.suspended {
		return
	}
	for i := 0; i < 2 && !n.off; i++ {
		payload := fmt.Sprint(n.name, "-", len(n.events))
		if len(n.events)%9 == 0 {
			payload += "-bad"
		}
		id := w.publish("events", payload, inNamespace(n.name)...).EventId
		n.events = append(n.events, &weeksEvent{id: id, payload: payload, at: time.Now()})
	}
	for !n.workersAway && !n.paused && !w.paused {
		const call = "POST subscriptions/workers:"
		read := rest(w.streamer, &sealanev1.ReadResponse{}, call+"read", `{"consumer": "w", "count": 100}`, inNamespace(n.name)...)
		if len(read.Deliveries) == 0 {
			return
		}
		for _, d := range read.Deliveries {
			w.handled[string(d.Payload)] = time.Now()
			rest(w.streamer, &sealanev1.AckResponse{}, call+"ack", fmt.Sprintf(`{"receipts": [%q]}`, d.Receipt), inNamespace(n.name)...)
		}
	}
}

// wait lets time pass, and records the holds. A lane that is disabled meanwhile counts as held only from the next step.
func (w *weeks) wait(d time.Duration) {
	const awake = 4 * time.Minute
	pass(awake)
	for _, n := range w.tenants {
		if !n.suspended {
			lanes := rest(w.streamer, &sealanev1.ListLanesResponse{}, "GET lanes?destination=hook", "", inNamespace(n.name)...)
			n.disabled = len(lanes.Lanes) > 0 && lanes.Lanes[0].Disabled != nil
		}
		paused := w.paused || n.paused || n.suspended || n.lanePaused
		n.periods = append(n.periods, weeksPeriod{time.Now(), time.Now().Add(d - awake), paused, paused || n.off || n.disabled})
	}
	down := testscale.Pick(d-awake, time.Minute)
	pass(d - awake - down)
	for _, m := range w.nodes.Machines {
		if m.Config.InMemory {
			m.Kill()
		} else {
			m.Stop() // a restored node has real files
		}
	}
	pass(down)
	w.nodes.StartAll()
	w.streamer = w.nodes.through()
}

// restore replaces the cluster by its backup, which then waits for longer than a lifetime.
func (w *weeks) restore() {
	location := w.t.Backup(w.node().cluster)
	w.nodes.StopAll()
	for _, n := range w.tenants {
		n.periods = append(n.periods, weeksPeriod{time.Now(), time.Now().Add(4 * oneDay), true, true})
	}
	pass(4 * oneDay)
	m, _ := w.t.Restore(location, "n1", w.config...)
	w.nodes.Machines["n1"] = m
	w.streamer = newStreamer(w.t, m.Start())
	pass(16 * time.Minute) // for so long, a single node distrusts a gap in its time
	wasPaused := w.paused
	w.paused = true
	for range 8 {
		w.wait(weeksStep)
	}
	w.operate(`"resume_cluster": {}`)
	w.paused = wasPaused
}

// repair ends every hold and outage, and waits for the longest wait between two retries.
func (w *weeks) repair() {
	if w.paused {
		w.pauseCluster(false)
	}
	for _, n := range w.tenants {
		w.setAnswer(n, http.StatusOK)
		if n.suspended {
			n.suspended = false
			w.operate(fmt.Sprintf(`"restore_namespace": {"namespace": %q}`, n.name))
		}
		w.pauseNamespace(n, false)
		w.pauseLane(n, false)
		w.switchOff(n, false)
		n.workersAway = false
		w.traffic(n)
	}
	for range 3 {
		w.wait(weeksStep)
	}
}

func (w *weeks) audit() {
	seen := map[string]int{}
	for _, n := range w.tenants {
		for _, e := range n.events {
			end := w.endOf(n, e)
			if end == "" {
				w.t.Errorf("%s is lost: %v", e.payload, w.fateOf(n, e))
			}
			seen[end]++
			if at, handled := w.handled[e.payload]; !handled {
				w.t.Errorf("no worker has got %s", e.payload)
			} else if at.Sub(e.at) > 31*oneDay {
				seen["handled after a month"]++
			}
		}
	}
	w.t.Log(seen)
	for _, end := range []string{"delivered after a lifetime", "kept for over a month", "a customer's limit", "handled after a month"} {
		if seen[end] == 0 {
			w.t.Errorf("no event ends as %q, so the run has not tested that", end)
		}
	}
	w.operate(`"verify_digests": {}`)
}

// endOf says what has become of an event at its endpoint, or returns "" if the defaults do not allow that.
func (w *weeks) endOf(n *weeksTenant, e *weeksEvent) string {
	if at, delivered := w.delivered[e.payload]; delivered && at.Sub(e.at) > wholeLifetime {
		return "delivered after a lifetime"
	} else if delivered {
		return "delivered"
	}
	m := w.fateOf(n, e).GetMessage()
	state, end := m.GetState(), time.Now()
	if m.GetEndedAt() != nil {
		end = m.EndedAt.AsTime()
	}
	unheld, unpaused := n.free(e.at, end)
	switch {
	case n.name != "default" && unpaused >= 30*oneDay && (m == nil || state == sealanev1.GenerationState_EXPIRED):
		return "a customer's limit"
	case n.name != "default" && m == nil && unheld >= wholeLifetime && time.Since(e.at) >= 30*oneDay:
		return "a customer's failure of a month ago"
	case state == sealanev1.GenerationState_RETRY_WAIT && strings.HasSuffix(e.payload, "bad"):
		return "still retried"
	case state == sealanev1.GenerationState_EXPIRED && unheld < wholeLifetime:
		return ""
	case state != sealanev1.GenerationState_EXPIRED && state != sealanev1.GenerationState_DEAD_LETTERED:
		return ""
	case time.Since(end) > 31*oneDay:
		return "kept for over a month"
	}
	return "failed"
}

func (w *weeks) fateOf(n *weeksTenant, e *weeksEvent) *sealanev1.EventFate {
	traces := rest(w.streamer, &sealanev1.TraceEventResponse{}, "GET eventTraces?id_or_key="+e.id, "", inNamespace(n.name)...)
	for _, trace := range traces.Events {
		for _, fate := range trace.Fates {
			if fate.Destination == "hook" {
				return fate
			}
		}
	}
	return nil
}
