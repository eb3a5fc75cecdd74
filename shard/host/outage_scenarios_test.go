package host

import (
	"crypto/sha256"
	"slices"
	"testing"
	"time"

	"github.com/sealane/sealane/internal/delivery"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/test/support/testscale"
)

func TestScenario01ServerErrorsForFiveMinutes(t *testing.T) {
	for _, status := range []int{503, 500} {
		withHook(t, onlyURL(), func(h *hook) {
			end := h.down(status, 5*time.Minute)
			h.stream(time.Second, 7*time.Minute)
			h.drain(time.Hour)
			h.wantAll(h.all, record.StateDelivered)
			atMost(h, "requests in the outage", h.requestsBefore(end), 59)
			atMost(h, "resumed after", h.resumed(end), 65*time.Second)
		})
	}
}

func TestScenario02ServerErrorsForTwelveHours(t *testing.T) {
	testscale.Nightly(t)
	for _, every := range []time.Duration{time.Second, 12 * time.Hour} {
		withHook(t, onlyURL(), func(h *hook) {
			end := h.down(503, 12*time.Hour)
			h.stream(every, 12*time.Hour)
			h.drain(12 * time.Hour)
			h.wantAll(h.all, record.StateDelivered)
			h.Logf("%d delivered, %d requests in the outage, resumed after %s", len(h.all), h.requestsBefore(end), h.resumed(end))
		})
	}
}

func TestScenario03FiveBadPayloads(t *testing.T) {
	skipIfShort(t)
	withHook(t, onlyURL(), func(h *hook) {
		bad := h.send(5, 404)
		healthy := h.stream(time.Second, 5*time.Minute)
		healthy = append(healthy, h.stream(time.Minute, 64*time.Hour)...)
		atMost(h, "slowest healthy message", h.slowest(healthy), 5*time.Second)
		h.wantAll(bad, record.StateDeadLettered)
		g := h.generation(bad[0])
		h.Logf("a dead letter after %d attempts and %s", g.Attempts, g.TerminalAt.Sub(g.CreatedAt))
	})
}

func TestScenario04OneBadPayloadOnAQuietLane(t *testing.T) {
	withHook(t, onlyURL(), func(h *hook) {
		h.send(1, 404)
		created := h.lane("hook").Targets[0].ChangedAt
		elapse(time.Hour)
		if target := h.lane("hook").Targets[0]; target.ChangedAt != created {
			h.Errorf("the circuit did not stay closed: %+v", target.Circuit)
		}
		atMost(h, "requests in an hour", h.rc.count(), 50)
		atMost(h, "next healthy message", h.slowest(h.stream(time.Second, time.Second)), 100*time.Millisecond)
	})
}

func TestScenario05BacklogThatBeginsWithBadPayloads(t *testing.T) {
	skipIfShort(t)
	withHook(t, onlyURL(), func(h *hook) {
		h.all = h.submit("hook", 10_000, func(i int, s *command.Submit) {
			if s.Payload = []byte("200"); i < 1000 {
				s.Payload = []byte("404")
			}
			s.PayloadHash = sha256.Sum256(s.Payload)
		})
		elapse(30 * time.Second)
		atMost(h, "9000 delivered within", h.slowest(h.all[1000:]), 30*time.Second)
	})
}

func TestScenario06NotFoundForFiveMinutes(t *testing.T) {
	for _, c := range []struct {
		key            string
		every, resumes time.Duration
	}{
		{"", time.Second, 65 * time.Second},
		{"one key", time.Second, 65 * time.Second},
		{"", 5 * time.Minute, 11 * time.Minute}, // a lone message waits for its schedule
	} {
		withHook(t, onlyURL(), func(h *hook) {
			h.key = c.key
			h.stream(time.Second, 3*time.Second)
			end := h.down(404, 5*time.Minute)
			h.stream(c.every, 5*time.Minute)
			h.drain(c.resumes + time.Minute)
			h.wantAll(h.all, record.StateDelivered)
			atMost(h, "budget used", h.budgetUsed(h.all), 0)
			atMost(h, "resumed after", h.resumed(end), c.resumes)
		})
	}
}

func TestScenario07BadGatewayAtLeastOnce(t *testing.T) {
	withHook(t, atLeastOnce(), func(h *hook) {
		end := h.down(502, 20*time.Second)
		h.stream(100*time.Millisecond, 30*time.Second)
		h.drain(time.Minute)
		h.wantAll(h.all, record.StateDelivered)
		atMost(h, "resumed after", h.resumed(end), 5*time.Second)
	})
}

func TestScenario08BadGatewayWithAnOrderingKey(t *testing.T) {
	withHook(t, atLeastOnce(), func(h *hook) {
		h.key = "k"
		end := h.down(502, 20*time.Second)
		h.stream(100*time.Millisecond, 30*time.Second)
		h.drain(time.Minute)
		h.wantAll(h.all, record.StateDelivered)
		arrivals := slices.CompactFunc(h.rc.seen(), func(a, b request) bool { return a.id == b.id })
		if !slices.EqualFunc(arrivals, h.all, func(q request, id record.MessageID) bool { return q.id == id.String() }) {
			h.Error("the messages did not arrive in order")
		}
		if h.generation(h.all[0]).OrderAfterUnknown || !h.generation(h.all[1]).OrderAfterUnknown {
			h.Error("order_after_unknown must begin behind the message with unknown attempts")
		}
		h.Logf("%d delivered in order, resumed after %s", len(h.all), h.resumed(end))
	})
}

func TestScenario09HealthCheckSpendsNoMessage(t *testing.T) {
	for _, length := range []time.Duration{5 * time.Minute, 10 * time.Second} {
		withHook(t, onlyURL(), func(h *hook) {
			h.rc.health = func() error {
				if h.outageStatus() != 0 {
					return &delivery.ConnectError{Class: "HEALTH_CHECK"}
				}
				return nil
			}
			end := h.down(502, length)
			h.stream(time.Second, 2*length)
			h.wantAll(h.all[:5], record.StateUncertain)
			h.wantAll(h.all[5:], record.StateDelivered)
			atMost(h, "requests in the outage", h.requestsBefore(end), 5)
			atMost(h, "resumed after", h.resumed(end), length/5)
		})
	}
}

func TestScenario10MessagesBehindAnUncertainHead(t *testing.T) {
	withHook(t, onlyURL(), func(h *hook) {
		h.key = "retried"
		h.send(3, 503)
		h.key = "held"
		head := h.send(1, 502)[0]
		h.send(600, 200)
		elapse(time.Minute)
		l := h.lane("hook")
		n, ref, err := query.BehindUncertain(h.log.store, &l)
		if err != nil || n != 600 || ref.ID != head {
			h.Errorf("%d behind %s, %v; want 600 behind %s", n, ref.ID, err, head)
		}
		h.Logf("%d wait behind the head", n)
	})
}

func TestScenario11CredentialsRotatedWhileMessagesWait(t *testing.T) {
	withHook(t, onlyURL(), func(h *hook) {
		h.down(401, time.Hour)
		h.send(10, 200)
		elapse(time.Hour)
		before, end := h.rc.count(), time.Now()
		h.apply("url", "new")
		h.apply("another url", "must not leak")
		h.drain(time.Second)
		h.wantAll(h.all, record.StateDelivered)
		for i, q := range h.rc.seen()[before:] {
			if a := h.generation(h.all[i]).Newest; q.credentials != "new" || a.Version != 1 || a.CredentialsVersion != 2 {
				h.Errorf("sent with %q, recorded as version %d with the credentials of %d", q.credentials, a.Version, a.CredentialsVersion)
			}
		}
		h.Logf("%d sent with the new credentials within %s", h.rc.count()-before, time.Since(end))
	})
}

func TestScenario13ExplicitBudgetIsKept(t *testing.T) {
	withHook(t, threeAttempts(), func(h *hook) {
		h.send(20, 500)
		h.drain(4 * time.Second)
		h.wantAll(h.all, record.StateDeadLettered)
		if n := h.rc.count(); n != 60 {
			h.Errorf("%d requests, want 60", n)
		}
		h.Logf("20 dead letters after %s", time.Since(h.start))
	})
}
