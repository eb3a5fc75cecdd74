package host

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/sealane/sealane/internal/delivery"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/record"
)

// answerHarmless makes the receiver's harmless requests pass whenever up says so, and returns their count.
func (h *hook) answerHarmless(up func() bool) *atomic.Int64 {
	asked := new(atomic.Int64)
	h.rc.healthKind = delivery.HarmlessRequest
	h.rc.health = func() error {
		asked.Add(1)
		if !up() {
			return &delivery.ConnectError{Class: "HTTP_502"}
		}
		return nil
	}
	return asked
}

func (h *hook) isUp() bool { return h.outageStatus() == 0 }

func neverUp() bool { return false }

func TestTrialRisksNoMessage(t *testing.T) {
	fixedOpenTime := onlyURL()
	fixedOpenTime.Circuit = policy.DefaultCircuit()
	for name, spec := range map[string]record.Destination{"default": onlyURL(), "open_for is written": fixedOpenTime} {
		t.Run(name, func(t *testing.T) {
			withHook(t, spec, func(h *hook) {
				h.answerHarmless(h.isUp)
				end := h.down(502, 10*time.Minute)
				h.stream(time.Second, 5*time.Minute)
				if spec.Circuit.Adaptive {
					h.log.lead(h.nodes[0]) // a new leader knows only what the circuit says
				}
				h.stream(time.Second, 10*time.Minute)
				h.wantAll(h.all[:5], record.StateUncertain)
				h.wantAll(h.all[5:], record.StateDelivered)
				atMost(h, "requests in the outage", h.requestsBefore(end), 5)
				atMost(h, "resumed after", h.resumed(end), 2*time.Minute)
			})
		})
	}
}

func TestMessageIsTriedHourlyWithoutAnswers(t *testing.T) {
	withHook(t, onlyURL(), func(h *hook) {
		h.answerHarmless(neverUp)
		end := h.down(502, 150*time.Minute)
		h.stream(time.Second, 20*time.Second)
		h.pass(3*time.Hour + time.Minute)
		if held := h.held(); held != 5+2 {
			h.Errorf("%d messages are uncertain, want 5 and one for each hour", held)
		}
		atMost(h, "resumed after", h.resumed(end), 31*time.Minute)
		if pending := h.lane("hook").Counts.Pending(); pending != 5+2 {
			h.Errorf("%d messages are pending after the first answer", pending)
		}
	})
}

func TestTestEventNeedsNoHarmlessAnswer(t *testing.T) {
	withHook(t, onlyURL(), func(h *hook) {
		h.answerHarmless(neverUp)
		h.down(502, 20*time.Minute)
		h.stream(time.Second, 20*time.Second)
		h.pass(21 * time.Minute)
		h.sendTestEvent()
		elapse(5 * time.Second)
		h.wantAll(h.all[5:], record.StateDelivered)
	})
}

func TestOtherOutagesGetNoHarmlessRequest(t *testing.T) {
	retrying := onlyURL()
	retrying.Uncertainty = policy.Uncertainty{
		OnUncertain: policy.UncertainRetry, AcceptDuplicates: true, MaxRetries: 11, WhenExhausted: policy.ExhaustedDeadLetter,
	}
	for status, spec := range map[int]record.Destination{500: onlyURL(), 429: onlyURL(), 502: retrying} {
		withHook(t, spec, func(h *hook) {
			asked := h.answerHarmless(neverUp)
			h.down(status, time.Minute)
			h.stream(time.Second, 3*time.Minute)
			h.drain(time.Hour)
			if asked.Load() > 0 {
				h.Errorf("%d harmless requests after status %d", asked.Load(), status)
			}
		})
	}
}
