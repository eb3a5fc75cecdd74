package host

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/sealane/sealane/lane"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/test/support/testscale"
)

// These tests run a customer's endpoint through days of one kind of failure, and check the pace that the manual states.

const (
	day = 24 * time.Hour
	// lanePause is the longest time for which an open circuit holds a message back, with the request before it.
	lanePause = 10*time.Minute + 2*DefaultTimeout
)

type failureKind struct {
	name   string
	status int
	// refusal is a response that may be the receiver's fault, and so uses no retry unless others are delivered.
	refusal bool
	// throttle is a response with which the receiver sets the pace.
	throttle bool
}

var failureKinds = []failureKind{
	{name: "301", status: 301, refusal: true},
	{name: "401", status: 401, refusal: true},
	{name: "402", status: 402, refusal: true},
	{name: "404", status: 404, refusal: true},
	{name: "410", status: 410, refusal: true},
	{name: "lane rule", status: laneRuleStatus, refusal: true},
	{name: "429", status: tooManyForNow, throttle: true},
	{name: "429 for an hour", status: tooManyForAnHour, throttle: true},
	{name: "500", status: 500},
	{name: "502", status: 502},
	{name: "timeout", status: noAnswer},
	{name: "dropped", status: dropped},
	{name: "no connection", status: noConnection},
}

type traffic struct {
	name string
	// first events are sent at the start, and then one at each interval, unless that is 0.
	first    int
	interval time.Duration
	key      string
	// goodEvery is the interval of healthy events. If it is set, the endpoint works, and only the other events fail.
	goodEvery time.Duration
}

var traffics = []traffic{
	{name: "one event", first: 1},
	{name: "a few", first: 4},
	{name: "a few a day", first: 1, interval: 7 * time.Hour},
	{name: "an ordering key", first: 2, interval: 7 * time.Hour, key: "customer"},
	{name: "bad among good", first: 1, interval: 7 * time.Hour, goodEvery: 50 * time.Minute},
}

// days is one run: a failure that lasts for a time, after which the endpoint may be repaired.
type days struct {
	failureKind
	traffic
	lasts  time.Duration
	repair bool
}

func TestDays(t *testing.T) {
	for _, kind := range failureKinds {
		for _, tr := range traffics {
			if tr.goodEvery > 0 && kind.status == noConnection {
				continue // no payload can cause that
			}
			t.Run(kind.name+"/"+tr.name, func(t *testing.T) {
				t.Parallel()
				days{kind, tr, 37 * time.Hour, true}.run(t)
				if tr.name == "one event" || testscale.InCheck() {
					days{kind, tr, 3*day + time.Hour, false}.run(t)
				}
			})
		}
	}
}

func TestRandomDays(t *testing.T) {
	for _, seed := range testscale.Seeds(t, 12, 5000) {
		random := rand.New(rand.NewPCG(seed, 0))
		between := func(least, most time.Duration) time.Duration {
			return least + time.Duration(random.Int64N(int64(most-least)))
		}
		d := days{failureKind: failureKinds[random.IntN(len(failureKinds))], repair: random.IntN(2) == 0}
		d.traffic = traffic{first: 1 + random.IntN(8), interval: between(2*time.Hour, day)}
		d.lasts = between(10*time.Minute, 4*day)
		if d.repair {
			d.lasts = between(10*time.Minute, 50*time.Hour)
		}
		switch random.IntN(3) {
		case 0:
			d.key = "customer"
		case 1:
			if d.status != noConnection {
				d.goodEvery = between(10*time.Minute, 2*time.Hour)
			}
		}
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			t.Parallel()
			t.Logf("%+v", d)
			d.run(t)
		})
	}
}

func (d days) run(t *testing.T) {
	withHook(t, customers(), func(h *hook) {
		failing, good := d.play(h)
		d.checkPace(h, failing)
		if d.goodEvery > 0 {
			d.checkHealthyEvents(h, failing, good)
			return
		}
		if h.told[lane.Failing] != 1 || h.told[lane.Healthy] != 0 {
			h.Errorf("the notifications of an outage are %v, want one that it is failing", h.told)
		}
		if d.repair {
			d.checkRecovery(h)
		}
	})
}

// play sends the traffic for as long as the failure lasts.
func (d days) play(h *hook) (failing, good []record.MessageID) {
	payload := d.status
	if d.goodEvery == 0 {
		h.down(d.status, d.lasts)
		payload = 200
	}
	h.key = d.key
	failing = h.send(d.first, payload)
	after := func(now, interval time.Duration) time.Duration {
		if interval == 0 {
			return d.lasts
		}
		return min(now+interval, d.lasts)
	}
	nextFailing, nextGood := after(0, d.interval), after(0, d.goodEvery)
	for {
		now := min(nextFailing, nextGood)
		h.pass(time.Until(h.start.Add(now)))
		switch now {
		case d.lasts:
			return failing, good
		case nextFailing:
			failing = append(failing, h.send(1, payload)...)
			nextFailing = after(now, d.interval)
		default:
			good = append(good, h.send(1, 200)...)
			nextGood = after(now, d.goodEvery)
		}
	}
}

// checkPace bounds the requests for each failing event, and checks that none has ended too early.
func (d days) checkPace(h *hook, failing []record.MessageID) {
	most := 14 // the schedule's 12, one after the last wait again, and one before the expiry
	switch {
	case d.goodEvery > 0:
		most = 24 // each may be followed by one after a delivery
	case d.key != "" && d.refusal:
		most += len(failing) - 1
	}
	for i, id := range failing {
		g := h.generation(id)
		if !d.throttle && int(g.Attempts) > most {
			h.Errorf("event %d got %d requests, want at most %d", i, g.Attempts, most)
		}
		// An extra attempt that is UNKNOWN uses a retry, so only an outage must last the whole schedule then.
		promised := d.goodEvery == 0 || response(d.status).SideEffect != policy.Unknown
		if lived := g.TerminalAt.Sub(g.CreatedAt); g.State.Terminal() && promised && lived < 51*time.Hour {
			h.Errorf("event %d is %s after %s", i, g.State, lived)
		}
		// Five refused events open the circuit, and then share its trials.
		if g.State == record.StateExpired && d.refusal && len(failing) < 5 {
			if idle := g.TerminalAt.Sub(g.Newest.AdmittedAt); idle > lanePause {
				h.Errorf("event %d expired %s after its last attempt", i, idle)
			}
		}
	}
	if d.throttle && d.goodEvery == 0 {
		atMost(h, "throttled requests", h.rc.count(), 50+int(d.lasts/(10*time.Minute)))
	}
}

func (d days) checkHealthyEvents(h *hook, bad, good []record.MessageID) {
	h.pass(time.Duration(1+d.first) * lanePause)
	longest := time.Second
	if !d.refusal && d.status != 500 {
		longest = lanePause // a pause that the receiver has asked for, or that spares it more duplicates
	}
	// The promise is for a lone event. A bad event that is still untried may take a trial first.
	lone := slices.DeleteFunc(good, func(id record.MessageID) bool {
		g := h.generation(id)
		return g.State == record.StateDelivered && slices.ContainsFunc(bad, func(id record.MessageID) bool {
			first := h.generation(id).FirstAdmittedAt
			return g.CreatedAt <= first && first <= g.FirstAdmittedAt
		})
	})
	atMost(h, "longest wait of a healthy event", h.slowest(lone), longest)
	if d.first < 3 { // more bad events at once look like an outage
		atMost(h, "notifications of a failure", h.told[lane.Failing], 1+int(d.lasts/day))
	}
}

// checkRecovery checks that one delivery after the repair releases all that waits.
func (d days) checkRecovery(h *hook) {
	within := time.Minute
	if d.throttle {
		within += time.Hour // neither the lane's pause nor a Retry-After is shortened
	}
	h.sendTestEvent()
	h.pass(within)
	h.wantAll(h.all, record.StateDelivered)
	if h.told[lane.Failing] != 1 || h.told[lane.Healthy] != 1 {
		h.Errorf("the notifications after the repair are %v, want one pair", h.told)
	}
	if d.refusal {
		atMost(h, "retries used for the receiver's fault", h.budgetUsed(h.all), 0)
	}
}
