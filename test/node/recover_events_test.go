package node

import (
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/test/support/testreceiver"
	"github.com/sealane/sealane/test/support/testscale"
)

// TestRecoverByEvents has what the model cannot say: many events, the pace, and the counts of a result. Each scenario
// runs with a lane in the shard of its stream, and with lanes in other shards than the stream's partitions.
func TestRecoverByEvents(t *testing.T) {
	testscale.Check(t)
	t.Parallel()
	scenarios := map[string]func(*streamer){}
	for name, scenario := range map[string]func(*fedEndpoint){
		"pace": aNewEventOvertakesARecover, "counts": aRecoverCountsWhatItSends, "order": aRecoverKeepsTheOrderOfAKey,
		"fates": fatesEndWithTheirEntries, "waiting": manyWaitingEventsAreCounted, "held": heldAndSkippedEventsKeepTheirOrder,
	} {
		for place, partitions := range map[string]int{"near": 1, "far": 3} {
			scenarios[name+" "+place] = func(s *streamer) {
				s.put("streams/events", fmt.Sprintf(`{"partitions": %d}`, partitions))
				scenario(&fedEndpoint{s, newReceiver(s.t)})
			}
		}
	}
	runScenarios(t, 3, scenarios, withClusterKey(t), func(cfg *server.Config) { cfg.Seams.CleanupEvery = 200 * time.Millisecond })
}

// fedEndpoint is the endpoint "hook" of the stream "events".
type fedEndpoint struct {
	*streamer
	receiver *receiver
}

func (e *fedEndpoint) create(fields string) {
	e.put("destinations/hook", fmt.Sprintf(`{"http": {"url": %q}, "lane": {"max_in_flight": 4},
		"subscribe": {"stream": "events", "event_types": ["a", "b"]}%s}`, e.receiver.URL, fields))
}

// events publishes events whose types are a, b and c in turn, and which share a number of ordering keys.
func (e *fedEndpoint) events(n, keys int) {
	e.fill("events", n, func(i int, m *sealanev1.PublishRequest) {
		m.EventType = string("abc"[i%3])
		if keys > 0 {
			m.OrderingKey = fmt.Sprint("key", i%keys)
		}
	})
}

func (e *fedEndpoint) waiting() *sealanev1.Backlog {
	return rest(e.streamer, &sealanev1.ListDestinationSummariesResponse{}, "GET destinationSummaries", "").Destinations[0].Waiting
}

func (e *fedEndpoint) drained() {
	e.until("nothing waits", func() bool { return e.waiting().Count == 0 })
}

func aNewEventOvertakesARecover(e *fedEndpoint) {
	const response = 500 * time.Millisecond
	e.events(150, 0)
	e.events(300, 6) // more keys than requests at a time, so their queues could fill the lane
	e.create("")
	arrived := make(chan time.Time, 1)
	e.receiver.SetScript(func(q testreceiver.Request) int {
		if string(q.Body) == "new" {
			arrived <- time.Now()
		}
		return http.StatusOK
	})
	e.receiver.Delay(response)
	rest(e.streamer, &sealanev1.Operation{}, "POST operations",
		`{"operation_id": "all", "reason": "test", "recover": {"destination": "hook", "include_skipped": true}}`)
	for range 16 {
		pass(1100 * time.Millisecond)
		began := time.Now()
		e.publishEntry(&sealanev1.PublishRequest{Stream: "events", EventType: "a", Payload: []byte("new")})
		if waited := (<-arrived).Sub(began); waited > 2*response+100*time.Millisecond {
			e.t.Errorf("a new event has waited for %s, after %d requests", waited, e.receiver.Count())
		}
	}
	e.operate(`"cancel_operation": {"operation_id": "all"}`)
	op := e.awaitEnd("all")
	e.drained()
	e.equal("the state", op.State, sealanev1.OperationState_CANCELLED)
	e.equal("the requests", e.receiver.Count(), int(op.Progress.Recover.Skipped)+16)
	e.receiver.Delay(0)
	_, result := e.recover("rest", &sealanev1.Recover{Destination: "hook", IncludeSkipped: true})
	e.equal("both recovers", op.Progress.Recover.Skipped+result.Skipped, uint64(300))
}

func aRecoverCountsWhatItSends(e *fedEndpoint) {
	e.events(30, 0)
	e.create(`, "retention": "60s"`)
	e.events(60, 0)
	e.drained()
	e.setOff("hook", true)
	e.events(9, 0)
	e.setOff("hook", false)
	pass(3 * time.Minute)
	e.equal("the messages that are kept", len(e.listed("destination=hook")), 0)
	for _, c := range []struct {
		request            *sealanev1.Recover
		skipped, delivered uint64
	}{
		{&sealanev1.Recover{}, 0, 0},
		{&sealanev1.Recover{IncludeDelivered: true, EventTypes: []string{"b", "c"}}, 0, 20},
		{&sealanev1.Recover{IncludeSkipped: true, EventTypes: []string{"a*"}}, 13, 0},
		{&sealanev1.Recover{IncludeSkipped: true}, 13, 0},
		{&sealanev1.Recover{IncludeSkipped: true, IncludeDelivered: true}, 0, 66},
	} {
		before := e.receiver.Count()
		c.request.Destination = "hook"
		for _, c.request.DryRun = range []bool{true, false} {
			op, r := e.recover(fmt.Sprint("op", operationNumber.Add(1)), c.request)
			e.equal(c.request.String(), []uint64{r.Skipped, r.Delivered, op.Progress.Applied},
				[]uint64{c.skipped, c.delivered, c.skipped + c.delivered})
			e.equal("kept since", r.KeptSince == nil && !r.AtLeast, true)
		}
		e.drained()
		e.equal("the requests", uint64(e.receiver.Count()-before), c.skipped+c.delivered)
	}
	e.put("streams/events?force=true", `{"retention_max_age": "1s"}`)
	e.awaitLength("events", 0)
	_, r := e.recover("late", &sealanev1.Recover{Destination: "hook", IncludeSkipped: true})
	e.equal("the range begins before the oldest event", r.KeptSince != nil, true)
}

// One key has delivered, failed and skipped events in turn, and more failed ones in a row than a page holds.
func aRecoverKeepsTheOrderOfAKey(e *fedEndpoint) {
	const n = 420
	fails := func(i int) bool { return i%3 == 1 || i >= 60 && i < 400 }
	e.receiver.SetScript(func(q testreceiver.Request) int {
		if i, _ := strconv.Atoi(string(q.Body)); fails(i) {
			return http.StatusUnprocessableEntity
		}
		return http.StatusOK
	})
	e.create(`, "profile": "none"`) // so that a refusal is final
	var want []string
	e.fill("events", n, func(i int, m *sealanev1.PublishRequest) {
		m.OrderingKey, m.EventType = "key", "a"
		if i%3 == 2 && !fails(i) {
			m.EventType = "c"
		}
	})
	for i := range n {
		want = append(want, strconv.Itoa(i))
	}
	e.drained()
	before := e.receiver.Count()
	e.receiver.SetScript(testreceiver.Always(http.StatusOK))
	e.patchDestination("hook", `{"subscribe": {"event_types": ["a", "c"]}}`)
	e.recover("all", &sealanev1.Recover{Destination: "hook", IncludeSkipped: true, IncludeDelivered: true, RatePerSecond: 1000})
	e.drained()
	e.equal("the order", e.receiver.bodies("/")[before:], want)
}

// While an endpoint is disabled, it is switched off and on several times. The recover asks only for the later events.
func heldAndSkippedEventsKeepTheirOrder(e *fedEndpoint) {
	const keys, round = 5, 40
	e.receiver.SetScript(testreceiver.Always(http.StatusServiceUnavailable))
	e.create(`, "circuit": {"disable_after": "1s"}`)
	n, want := 0, map[int][]int{}
	publish := func(count int) {
		for range count {
			e.publishEntry(&sealanev1.PublishRequest{
				Stream: "events", EventType: "a", OrderingKey: fmt.Sprint("key", n%keys), Payload: fmt.Append(nil, n),
			})
			want[n%keys] = append(want[n%keys], n)
			n++
		}
	}
	publish(keys * 4)
	pass(time.Minute)
	publish(round)
	pass(time.Second)
	since := timestamppb.Now()
	for i := range 4 {
		e.setOff("hook", i%2 == 0)
		publish(round)
	}
	before := e.receiver.Count()
	e.receiver.SetScript(testreceiver.Always(http.StatusOK))
	_, r := e.recover("all", &sealanev1.Recover{Destination: "hook", IncludeSkipped: true, Since: since})
	e.drained()
	e.equal("the result", []any{r.Enabled, r.Skipped}, []any{true, uint64(2 * round)})
	got := map[int][]int{}
	for _, body := range e.receiver.bodies("/")[before:] {
		i, _ := strconv.Atoi(body)
		got[i%keys] = append(got[i%keys], i)
	}
	e.equal("the order", got, want)
}

func fatesEndWithTheirEntries(e *fedEndpoint) {
	e.events(3*record.MaxTrim/2+30, 0)
	e.create("")
	_, r := e.recover("all", &sealanev1.Recover{Destination: "hook", IncludeSkipped: true, RatePerSecond: 10_000})
	fates := func() (n uint64) {
		for _, sh := range partsOf(e.nodes[0].n).Groups.Shards() {
			state, release := sh.Replica.Load().Snapshot()
			count, err := record.CountKeys(state, record.NewKey(record.KeyFate), record.NewKey(record.KeyFate+1), record.NoLimit)
			release()
			e.must(err)
			n += uint64(count)
		}
		return n
	}
	pass(15 * time.Second) // a round of the cleanup
	e.equal("the fates while the stream has the entries", fates(), r.Skipped)
	e.put("streams/events?force=true", `{"retention_max_age": "1s"}`)
	e.awaitLength("events", 0)
	pass(15 * time.Second)
	e.equal("the fates afterwards", fates(), uint64(0))
}

func manyWaitingEventsAreCounted(e *fedEndpoint) {
	e.put("destinations/hook", fmt.Sprintf(`{"http": {"url": %q}, "lane": {"max_pending": 10},
		"subscribe": {"stream": "events", "event_types": ["a", "b"]}}`, e.receiver.URL))
	e.operate(`"pause_lane": {"destination": "hook"}`)
	e.events(150, 0)
	agree := func(want uint64) {
		e.until(fmt.Sprint(want, " waiting"), func() bool {
			all := []*sealanev1.Backlog{e.waiting(), e.subscription("hook").Waiting}
			return !slices.ContainsFunc(all, func(b *sealanev1.Backlog) bool { return b.Count != want || b.AtLeast })
		})
	}
	agree(100)
	e.operate(`"cancel_messages": {"destination": "hook", "event_type": "a", "include_held": true}`)
	agree(50)
	e.operate(`"resume_lane": {"destination": "hook"}`)
	e.drained()
	e.equal("the requests", e.receiver.Count(), 50)
}
