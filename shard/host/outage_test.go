package host

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/sealane/sealane/internal/delivery"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/test/support/testscale"
)

// Healthy messages keep flowing, bad ones end, and an outage alone makes no dead letter.
func TestOutageProperties(t *testing.T) {
	testscale.Check(t)
	for _, seed := range testscale.Seeds(t, 12, 100) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			withHook(t, atLeastOnce(), func(h *hook) { h.mixFailures(rand.New(rand.NewPCG(seed, 0))) })
		})
	}
}

func (h *hook) mixFailures(rng *rand.Rand) {
	var bad, healthy, prompt []record.MessageID
	pick := func(of ...int) int { return of[rng.IntN(len(of))] }
	for range 8 {
		switch rng.IntN(5) {
		case 0, 1:
			length := time.Duration(pick(3, 20, 300, 3600, 4*3600)) * time.Second
			h.down(pick(301, 401, 404, 500, 502, 503), length)
			healthy = append(healthy, h.stream(length/time.Duration(pick(1, 4, 50)), length)...)
			recovery := min(length/5, 10*time.Minute) + 10*time.Second
			healthy = append(healthy, h.stream(recovery/10, recovery)...)
		case 2, 3:
			bad = append(bad, h.send(pick(1, 5, 30, 80), pick(400, 403, 404, 410, 500))...)
			elapse(time.Duration(pick(0, 0, 120, 3600)) * time.Second)
		case 4:
			h.log.lead(h.nodes[0]) // a new term forgets all that is not in the log
		}
		prompt = append(prompt, h.stream(time.Second, time.Minute)...)
	}
	healthy = append(healthy, h.stream(10*time.Minute, 73*time.Hour)...)
	h.wantAll(healthy, record.StateDelivered)
	atMost(h, "slowest healthy message outside an outage", h.slowest(prompt), 5*time.Second)
	for _, id := range bad {
		// One that met a 502 may have arrived, so it ends by being held for an operator.
		if g := h.generation(id); !g.State.Terminal() && (g.OpenUnknown == 0 || g.Work != record.WorkNone) {
			h.Fatalf("a bad message has neither ended nor is it held: %+v", g)
		}
	}
}

func TestZeroRetryAfterPausesBriefly(t *testing.T) {
	withHook(t, onlyURL(), func(h *hook) {
		h.down(429, 50*time.Millisecond)
		h.stream(100*time.Millisecond, 3*time.Second)
		atMost(h, "pause", h.slowest(h.all[1:]), time.Second)
	})
}

func TestHeldOutageDoublesTheWaitForATrial(t *testing.T) {
	withHook(t, onlyURL(), func(h *hook) {
		end := h.down(502, 5*time.Minute)
		h.stream(time.Second, 5*time.Minute)
		atMost(h, "messages stranded", h.requestsBefore(end), 5+8) // trials after 1, 3, 7, … 255 s
	})
}

func TestRefusedConnectionsRecoverWithTheOutage(t *testing.T) {
	withHook(t, onlyURL(), func(h *hook) {
		end := time.Now().Add(20 * time.Second)
		h.rc.connect = func(int) error {
			if time.Now().Before(end) {
				return &delivery.ConnectError{Class: "DIAL_REFUSED"}
			}
			return nil
		}
		h.stream(time.Second, time.Minute)
		atMost(h, "resumed after", h.resumed(end), 5*time.Second)
	})
}

func TestNewMessageIsTriedAmongBadOnes(t *testing.T) {
	testscale.Check(t)
	for _, bad := range []int{10, 40, 2000} {
		for _, status := range []int{404, 500} {
			for _, newTerm := range []bool{false, true} {
				t.Run(fmt.Sprint(bad, status, newTerm), func(t *testing.T) {
					withHook(t, onlyURL(), func(h *hook) {
						h.send(bad, status)
						for _, quiet := range []time.Duration{2 * time.Minute, 200 * time.Second, time.Hour} {
							elapse(quiet)
							if newTerm {
								h.log.lead(h.nodes[0])
							}
							atMost(h, "slowest healthy message", h.slowest(h.stream(time.Minute, 3*time.Minute)), 5*time.Second)
						}
					})
				})
			}
		}
	}
}

func TestLaneRuleNeverUsesTheBudget(t *testing.T) {
	withHook(t, onlyURL(), func(h *hook) {
		bad := h.send(1, laneRuleStatus)
		h.stream(time.Second, time.Minute)
		atMost(h, "budget used", h.budgetUsed(bad), 0)
	})
}

func TestOrderedLifetimeStartsAtTheHead(t *testing.T) {
	withHook(t, onlyURL(), func(h *hook) {
		h.key = "k"
		bad, healthy := h.send(2, 404), h.send(1, 200)
		h.drain(145 * time.Hour)
		h.wantAll(bad, record.StateExpired)
		h.wantAll(healthy, record.StateDelivered)
	})
}

func TestMarkOutlastsAHeadDeliveredByItsRetry(t *testing.T) {
	withHook(t, atLeastOnce(), func(h *hook) {
		h.key = "k"
		h.down(502, time.Second)
		for i, id := range h.stream(time.Minute, 3*time.Minute) {
			if got := h.generation(id).OrderAfterUnknown; got != (i == 1) {
				h.Errorf("message %d: order_after_unknown is %v", i+1, got)
			}
		}
	})
}

func TestNewCredentialsWakeALargeBacklog(t *testing.T) {
	spec := onlyURL()
	spec.Circuit.FailureThreshold = 10_000
	withHook(t, spec, func(h *hook) {
		unauthorized, other := h.send(1200, 401), h.send(1, 500)
		h.stream(time.Second, 4*time.Minute)
		h.down(200, time.Hour)
		h.apply("url", "new")
		h.log.lead(h.nodes[0])
		elapse(5 * time.Second)
		h.wantAll(unauthorized, record.StateDelivered)
		h.wantAll(other, record.StateRetryWait)
	})
}
