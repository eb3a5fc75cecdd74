package host

import (
	"context"
	"testing"
	"time"

	"github.com/sealane/sealane/internal/delivery"
	"github.com/sealane/sealane/lane"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
)

// Receivers that are quiet, restart or are slow. days_test.go crosses the kinds of failure with the kinds of traffic.

func TestRefusedEventsFollowTheSchedule(t *testing.T) {
	for _, events := range []int{1, 4} {
		withHook(t, customers(), func(h *hook) {
			h.send(events, 401)
			elapse(3*day + time.Minute)
			h.wantAll(h.all, record.StateExpired)
			atMost(h, "requests", h.rc.count(), 15*events)
		})
	}
}

// A thousand endpoints with up to four refused events a day must cause at most 60,000 requests a day.
func TestDailyRequestsOfARefusingEndpoint(t *testing.T) {
	for perDay := 1; perDay <= 4; perDay++ {
		withHook(t, customers(), func(h *hook) {
			h.down(401, 10*day)
			h.stream(day/time.Duration(perDay), 3*day)
			before := h.rc.count()
			h.stream(day/time.Duration(perDay), day)
			atMost(h, "requests on the fourth day", h.rc.count()-before, 15*perDay)
		})
	}
}

func TestLaterWaitsAreNoShorterAfterRefusals(t *testing.T) {
	withHook(t, customers(), func(h *hook) {
		h.down(401, 10*time.Hour)
		h.send(1, 500)
		elapse(3*day + time.Minute)
		atMost(h, "requests", h.rc.count(), 14)
		h.wantAll(h.all, record.StateDeadLettered)
	})
}

func TestDeliveryAfterAnOutageWakesWhatWaits(t *testing.T) {
	withHook(t, customers(), func(h *hook) {
		h.key = "blocked"
		h.down(500, 37*time.Hour)
		waiting := h.send(2, 200)
		elapse(37 * time.Hour)
		h.key = ""
		h.send(1, 200)
		elapse(time.Second)
		h.wantAll(waiting, record.StateDelivered)
		if a := h.generation(waiting[0]).Newest; a.Extra != "WAKE" {
			h.Errorf("the ledger does not explain the early attempt: %+v", a)
		}
	})
}

func TestWakeTakesPagesAndSkipsScheduledMessages(t *testing.T) {
	spec := customers()
	spec.Circuit.FailureThreshold = 10_000
	withHook(t, spec, func(h *hook) {
		later := h.submit("hook", 3000, func(_ int, s *command.Submit) {
			s.DeliverAt = policy.Time(time.Now().Add(day).UnixNano())
		})
		h.down(500, time.Minute)
		waiting := h.send(1100, 200)
		elapse(time.Minute + 10*time.Second)
		pages := 0
		h.log.mu.Lock()
		h.log.applied = func(e *command.Entry, _ []command.Result) {
			if c, ok := e.Commands[0].(*command.LaneEvent); ok && c.Event == command.LaneWake {
				pages++
			}
		}
		h.log.mu.Unlock()
		h.send(1, 200)
		elapse(5 * time.Second)
		h.wantAll(waiting, record.StateDelivered)
		h.wantAll(later, record.StateScheduled)
		atMost(h, "pages", pages, 3)
	})
}

func TestOperatorWakesAFailingLane(t *testing.T) {
	for _, actions := range [][]record.ControlAction{{record.ActionResetCircuit}, {record.ActionPauseLane, record.ActionResumeLane}} {
		withHook(t, customers(), func(h *hook) {
			h.down(404, 10*time.Hour)
			h.send(2, 200)
			elapse(10 * time.Hour)
			for _, action := range actions {
				h.pages(command.ControlStep{Action: action, Selection: command.Selection{Destination: "hook"}})
			}
			h.drain(time.Second)
		})
	}
}

// The repair may be of the one kind of event that failed, or come after a reset that was too early.
func TestPersonWakesEvenWhatFailedWhileTheEndpointWorked(t *testing.T) {
	for name, announce := range map[string]func(*hook){
		"test event": func(h *hook) { h.sendTestEvent() },
		"reset": func(h *hook) {
			h.pages(command.ControlStep{Action: record.ActionResetCircuit, Selection: command.Selection{Destination: "hook"}})
		},
	} {
		for _, status := range []int{401, 500} {
			withHook(t, customers(), func(h *hook) {
				bad := h.send(1, status)[0]
				h.stream(10*time.Minute, time.Hour)
				before := *h.generation(bad)
				h.send(1, 200)
				elapse(time.Second)
				announce(h)
				elapse(time.Second)
				if g := h.generation(bad); g.Attempts != before.Attempts+1 || g.Counted != before.Counted || g.NextAt != before.NextAt {
					h.Errorf("%s after %d: want one attempt that changes neither retries nor time:\n%+v\n%+v", name, status, before, g)
				}
			})
		}
	}
}

func TestWakeKeepsRetryAfterAndAWrittenBudget(t *testing.T) {
	written := customers()
	written.Retry.MaxAttempts, written.Uncertainty.MaxRetries = 10, 9
	for name, c := range map[string]struct {
		spec       record.Destination
		retryAfter time.Duration
	}{
		"Retry-After":  {customers(), 3 * time.Hour},
		"max_attempts": {written, 0},
	} {
		withHook(t, c.spec, func(h *hook) {
			answer := h.rc.answer
			h.rc.answer = func(n int, d *delivery.Request) delivery.Outcome {
				o := answer(n, d)
				o.HasRetryAfter, o.RetryAfter = c.retryAfter > 0, c.retryAfter
				return o
			}
			bad := h.send(1, 500)[0]
			elapse(50 * time.Minute)
			before := h.generation(bad).Attempts
			h.send(1, 200)
			elapse(time.Minute)
			if n := h.generation(bad).Attempts; n != before {
				h.Errorf("%s: a delivery caused %d more attempts", name, n-before)
			}
		})
	}
}

func TestBadEventAmongHourlyGoodOnes(t *testing.T) {
	for _, status := range []int{500, 401} {
		withHook(t, customers(), func(h *hook) {
			bad := h.send(1, status)
			elapse(time.Minute)
			h.stream(time.Hour, 3*day)
			h.wantAll(bad, record.StateDeadLettered)
			g := h.generation(bad[0])
			atMost(h, "requests", int(g.Attempts), 24)
			if lived := g.TerminalAt.Sub(g.CreatedAt); lived < 51*time.Hour {
				h.Errorf("a dead letter after %s", lived)
			}
		})
	}
}

func TestGoodEventAfterFiveRefusedOnes(t *testing.T) {
	for _, status := range []int{401, 402, 500} {
		// The fifth opens the circuit, so a later one is refused as a trial.
		for apart, refused := range map[time.Duration]int{0: 5, time.Minute: 5, time.Hour: 5, 3 * time.Hour: 7} {
			for _, later := range []time.Duration{time.Second, time.Minute, 50 * time.Minute, 7 * time.Hour} {
				withHook(t, customers(), func(h *hook) {
					for range refused {
						elapse(apart)
						h.send(1, status)
					}
					elapse(later)
					good := h.send(1, 200)
					elapse(time.Second)
					if g := h.generation(good[0]); g.State != record.StateDelivered {
						h.Errorf("%d, %s apart: the good event %s later is %s", status, apart, later, g.State)
					}
				})
			}
		}
	}
}

func TestOneBadEventAnHourIsNoOutage(t *testing.T) {
	withHook(t, customers(), func(h *hook) {
		for range 72 {
			h.send(1, 500)
			h.pass(20 * time.Minute)
			h.send(1, 200)
			h.pass(40 * time.Minute)
		}
		atMost(h, "pairs of notifications", h.told[lane.Failing], 3)
	})
}

func TestSecondOutageOfADayIsReported(t *testing.T) {
	for name, c := range map[string]struct {
		status, events int
		key            string
		within         time.Duration
	}{
		"several events":  {500, 3, "", 6 * time.Minute},
		"a blocked key":   {500, 3, "customer", 6 * time.Minute},
		"no connection":   {noConnection, 1, "", 6 * time.Minute},
		"one event alone": {500, 1, "", day},
	} {
		withHook(t, customers(), func(h *hook) {
			h.down(500, time.Hour)
			h.send(1, 200)
			h.pass(time.Hour)
			h.sendTestEvent()
			h.pass(time.Hour)
			h.key = c.key
			h.down(c.status, 2*day)
			h.send(c.events, 200)
			h.pass(c.within)
			if h.told[lane.Failing] != 2 || h.told[lane.Healthy] != 1 {
				h.Errorf("%s: the notifications are %v, want two failures and one recovery", name, h.told)
			}
		})
	}
}

func (h *hook) held() int { return int(h.lane("hook").Counts.Uncertain) }

func TestLaneFlowsSoonAfterARestart(t *testing.T) {
	withHook(t, onlyURL(), func(h *hook) {
		h.send(600, 200)
		elapse(100 * time.Millisecond)
		h.down(dropped, 20*time.Millisecond)
		elapse(20 * time.Millisecond)
		end := h.down(noConnection, 2*time.Second)
		elapse(7 * time.Second)
		atMost(h, "resumed after", h.resumed(end), 5*time.Second)
		atMost(h, "held", h.held(), 32+4)
	})
}

func TestReceiverThatDropsEveryRequest(t *testing.T) {
	withHook(t, onlyURL(), func(h *hook) {
		h.down(dropped, 10*time.Minute)
		h.send(600, 200)
		elapse(10 * time.Minute)
		if held := h.held(); held > 50 {
			t.Errorf("%d of 600 messages are held, want at most 50", held)
		}
	})
}

// oneWorker makes the receiver handle one request at a time, in order, even after its sender has given up.
func (h *hook) oneWorker(each time.Duration) {
	var free time.Time
	h.rc.answer = func(int, *delivery.Request) delivery.Outcome {
		var wait time.Duration
		h.rc.set(func(*receiver) {
			wait = max(time.Until(free), 0) + each
			free = time.Now().Add(wait)
		})
		if wait >= DefaultTimeout-h.rc.latency {
			<-time.After(DefaultTimeout - h.rc.latency)
			return unknown()
		}
		<-time.After(wait)
		return published()
	}
}

func (h *hook) loweredLimit() int {
	st, err := h.nodes[0].host.LaneStatus(context.Background(), h.lane("hook").ID)
	if err != nil {
		h.Fatal(err)
	}
	return st.Targets[0].LoweredLimit
}

func TestLaneAdaptsToOneSlowWorker(t *testing.T) {
	withHook(t, customers(), func(h *hook) {
		h.oneWorker(600 * time.Millisecond)
		h.send(150, 200)
		h.stream(2*time.Second, 3*time.Minute)
		atMost(h, "requests in three minutes", h.rc.count(), len(h.all)*115/100)
		if limit := h.loweredLimit(); limit < 10 || limit > 20 {
			h.Errorf("the lane shows the limit %d, want about half of the 25 answers in a timeout", limit)
		}
		h.stream(2*time.Second, 7*time.Minute)
		h.drain(time.Minute)
		h.wantAll(h.all, record.StateDelivered)
		atMost(h, "repeated requests", h.rc.count()-len(h.all), 36)

		h.oneWorker(time.Millisecond)
		h.send(1000, 200)
		h.drain(time.Minute)
		if limit := h.loweredLimit(); limit != 0 {
			h.Errorf("the limit is still %d after the receiver has become quick", limit)
		}
	})
}

func TestSlowAnswersAndHangingPayloadsLowerNothing(t *testing.T) {
	for name, c := range map[string]struct {
		latency       time.Duration
		events, hangs int // every hangs-th event times out
	}{
		"slow answers":               {10 * time.Second, 600, 0},
		"hanging payloads":           {20 * time.Millisecond, 2000, 100},
		"both":                       {10 * time.Second, 600, 100},
		"hanging payloads when idle": {20 * time.Millisecond, 8, 2},
	} {
		withHook(t, customers(), func(h *hook) {
			h.rc.latency = c.latency
			for i := range c.events {
				if c.hangs > 0 && i%c.hangs == 0 {
					h.send(1, noAnswer)
				} else {
					h.send(1, 200)
				}
			}
			for range 200 {
				elapse(time.Second)
				if limit := h.loweredLimit(); limit != 0 {
					h.Fatalf("%s: the limit has fallen to %d", name, limit)
				}
			}
			elapse(DefaultTimeout)
		})
	}
}
