package host

import (
	"testing"
	"time"

	"github.com/sealane/sealane/internal/delivery"
	"github.com/sealane/sealane/shard/record"
)

func TestRetryAfterIsHonouredUpToTheLongestWait(t *testing.T) {
	for _, c := range []struct{ asked, want time.Duration }{
		{2 * time.Hour, 2 * time.Hour},
		{40 * time.Hour, 20 * time.Hour},
	} {
		withHook(t, onlyURL(), func(h *hook) {
			h.rc.set(func(rc *receiver) {
				rc.answer = func(n int, _ *delivery.Request) delivery.Outcome {
					if n > 1 {
						return published()
					}
					o := response(tooManyForAnHour)
					o.RetryAfter = c.asked
					return o
				}
			})
			ids := h.send(1, 200)
			elapse(c.asked + time.Minute)
			if got := h.slowest(ids); got < c.want || got > c.want+time.Second {
				t.Errorf("Retry-After %s: delivered after %s, want %s", c.asked, got, c.want)
			}
		})
	}
}

func TestRetriesThatOutlastTheLifetimeEndAsDeadLetters(t *testing.T) {
	spec := onlyURL()
	spec.Retry.MaxAttempts = 15
	for _, messages := range []int{1, 12} {
		withHook(t, spec, func(h *hook) {
			ids := h.send(messages, 500)
			elapse(71 * time.Hour)
			h.wantAll(ids, record.StateRetryWait)
			elapse(2 * time.Hour)
			h.wantAll(ids, record.StateDeadLettered)
		})
	}
}
