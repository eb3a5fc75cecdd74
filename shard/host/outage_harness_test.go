package host

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/sealane/sealane/internal/delivery"
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/lane"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/check"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// hook is one destination with the real defaults, at the newest apply version, on simulated time. Its receiver is 20 ms
// away, and answers each message with the status in its payload unless it is down. A log entry takes 2 ms.
type hook struct {
	*rig
	rc      *receiver
	spec    record.Destination
	start   time.Time
	outages []outage // guarded by rc.mu
	key     string   // ordering key of the next messages
	all     []record.MessageID
	told    map[lane.Condition]int // the notifications that pass has taken
}

type outage struct {
	status int
	until  time.Time
}

// onlyURL has the policies of a destination that sets none. TestReceiverDefaults in package catalog checks that the
// server fills in the same, also for the two variants below.
func onlyURL() record.Destination {
	d := record.Destination{Retry: policy.StandardRetry(), Circuit: policy.DefaultCircuit()}
	d.Circuit.Adaptive, d.Circuit.OnServerErrors = true, true
	return d
}

func atLeastOnce() record.Destination {
	d := onlyURL()
	d.Uncertainty = policy.Uncertainty{OnUncertain: policy.UncertainRetry, AcceptDuplicates: true, MaxRetries: 11}
	return d
}

// customers has the policies of the profile for customers.
func customers() record.Destination {
	d := atLeastOnce()
	d.Uncertainty.WhenExhausted = policy.ExhaustedDeadLetter
	return d
}

func threeAttempts() record.Destination {
	d := onlyURL()
	d.Retry, d.Circuit.OnServerErrors = policy.DefaultRetry(), false
	d.Retry.MaxAttempts = 3
	return d
}

func withHook(t *testing.T, spec record.Destination, fn func(h *hook)) {
	t.Helper()
	inBubble(t, nil, func(r *rig) {
		r.log.do(&command.RaiseVersion{To: uint32(rules.Newest)})
		r.log.mu.Lock()
		r.log.delay = func() time.Duration { return 2 * time.Millisecond }
		r.log.mu.Unlock()
		h := &hook{rig: r, spec: spec, told: map[lane.Condition]int{}}
		h.rc, h.start = h.apply("url", "old"), time.Now()
		h.rc.latency = 20 * time.Millisecond
		h.rc.answer = func(_ int, d *delivery.Request) delivery.Outcome {
			status, _ := strconv.Atoi(string(d.Payload))
			status = cmp.Or(h.outageStatus(), status)
			if status == noAnswer {
				<-time.After(DefaultTimeout - h.rc.latency)
			}
			return response(status)
		}
		fn(h)
		elapse(0)
		r.audit(h.all)
		if problems, err := check.Check(r.log.store); err != nil || len(problems) > 0 {
			r.Errorf("the state is inconsistent: %v %v", problems, err)
		}
	})
}

// response reads a status as the HTTP adapter does.
func response(status int) delivery.Outcome {
	o := refused(policy.LaneUnavailable)
	switch status {
	case 200:
		return published()
	case 400:
		o.Disposition = policy.MessagePermanent
	case 429:
		o.Disposition, o.HasRetryAfter = policy.LaneThrottled, true
	case 500, 503:
		o.Disposition = policy.MessageRetriable
		o.Evidence.Rule, o.Evidence.Status = "HTTP_H16", status
	case 502:
		o.SideEffect, o.Disposition = policy.Unknown, policy.MessageRetriable
	case 402: // as under the status rule of the profile for customers
		o.Evidence.Headers = []record.Attribute{{Name: policy.FaultDetail, Value: policy.FaultLaneOrMessage}}
	case tooManyForNow:
		o.Disposition = policy.LaneThrottled
	case tooManyForAnHour:
		o.Disposition, o.HasRetryAfter, o.RetryAfter = policy.LaneThrottled, true, time.Hour
	case noAnswer, dropped, noConnection:
		return unknown()
	}
	o.Evidence.ErrorClass = fmt.Sprint("HTTP_", status)
	if status == laneRuleStatus {
		o.Evidence.ErrorClass = "STATUS_RULE_LANE"
	}
	return o
}

const laneRuleStatus = 405

// Failures that have no status of their own.
const (
	tooManyForNow    = 1000 + iota // 429 without Retry-After
	tooManyForAnHour               // 429 with Retry-After
	noAnswer                       // the request times out
	dropped                        // the receiver reads the request and closes the connection
	noConnection                   // the receiver's port is closed
)

func (h *hook) apply(url, credentials string) *receiver {
	return h.destination("hook", func(d *record.Destination) {
		d.TargetKey, d.Target, d.Timeout = url, []byte(credentials), DefaultTimeout
		d.Retry, d.Uncertainty, d.Circuit = h.spec.Retry, h.spec.Uncertainty, h.spec.Circuit
	})
}

// down begins an outage and returns its end.
func (h *hook) down(status int, d time.Duration) time.Time {
	o := outage{status, time.Now().Add(d)}
	h.rc.set(func(rc *receiver) {
		h.outages = append(h.outages, o)
		if status == noConnection {
			rc.closedUntil = o.until
		}
	})
	return o.until
}

func (h *hook) outageStatus() (status int) {
	h.rc.set(func(*receiver) {
		if n := len(h.outages); n > 0 && time.Now().Before(h.outages[n-1].until) {
			status = h.outages[n-1].status
		}
	})
	return status
}

func (h *hook) send(n, status int) []record.MessageID {
	ids := h.submit("hook", n, func(_ int, s *command.Submit) {
		s.Payload, s.OrderingKey = []byte(strconv.Itoa(status)), h.key
		s.PayloadHash = sha256.Sum256(s.Payload)
	})
	h.all = append(h.all, ids...)
	return ids
}

// stream sends healthy messages at an even rate.
func (h *hook) stream(every, total time.Duration) (ids []record.MessageID) {
	for range total / every {
		next := time.After(every)
		ids = append(ids, h.send(1, 200)...)
		<-next
	}
	return ids
}

// pass lets time pass, and takes the lane's notifications as a node does.
func (h *hook) pass(d time.Duration) {
	for end := time.Now().Add(d); time.Now().Before(end); {
		elapse(min(time.Until(end), time.Minute))
		for h.takeNotifications() {
		}
	}
}

func (h *hook) takeNotifications() (more bool) {
	now := policy.Time(time.Now().UnixNano())
	due, _, err := query.DueHealth(h.log.store, now, 1)
	if err != nil {
		h.Fatal(err)
	}
	if len(due) == 0 {
		return false
	}
	l := h.lane("hook")
	answers := []command.Command{&command.AdvanceHealth{Lane: l.ID}}
	for _, to := range []record.Audience{record.AudienceNamespace, record.AudienceCluster} {
		if owed := l.Owed(to, now); owed != nil {
			answers = append(answers, &command.AdvanceHealth{Lane: l.ID, Audience: to, Notification: owed.At})
			if to == record.AudienceNamespace && !owed.OfMessages() {
				h.told[owed.Condition]++
			}
		}
	}
	h.log.do(answers...)
	return true
}

// sendTestEvent sends a healthy message without an ordering key, as the portal's button does.
func (h *hook) sendTestEvent() []record.MessageID {
	ids := h.submit("hook", 1, func(_ int, s *command.Submit) {
		s.Payload = []byte("200")
		s.PayloadHash = sha256.Sum256(s.Payload)
		s.Attributes = []record.Attribute{{Name: record.AttributeTest, Value: "true"}}
	})
	h.all = append(h.all, ids...)
	return ids
}

func (h *hook) drain(most time.Duration) {
	h.Helper()
	h.until("nothing is pending", most, func() bool { return h.lane("hook").Counts.Pending() == 0 })
}

func (h *hook) generation(id record.MessageID) *record.Generation {
	return h.view(id).Generations[0].Generation
}

func (h *hook) wantAll(ids []record.MessageID, want record.GenerationState) {
	h.Helper()
	for i, id := range ids {
		if g := h.generation(id); g.State != want {
			h.Fatalf("message %d of %d is %s after %d attempts, want %s", i+1, len(ids), g.State, g.Attempts, want)
		}
	}
}

// slowest is the longest time from acceptance to delivery.
func (h *hook) slowest(ids []record.MessageID) (most time.Duration) {
	h.Helper()
	h.wantAll(ids, record.StateDelivered)
	for _, id := range ids {
		g := h.generation(id)
		most = max(most, g.TerminalAt.Sub(g.CreatedAt))
	}
	return most
}

// resumed is the time from the end of an outage to the first delivery after it.
func (h *hook) resumed(end time.Time) time.Duration {
	first := never
	for _, id := range h.all {
		g := h.generation(id)
		if d := g.TerminalAt.Sub(policy.Time(end.UnixNano())); g.State == record.StateDelivered && d >= 0 {
			first = min(first, d)
		}
	}
	return first
}

func (h *hook) requestsBefore(end time.Time) (n int) {
	for _, q := range h.rc.seen() {
		if q.at.Before(end) {
			n++
		}
	}
	return n
}

func (h *hook) budgetUsed(ids []record.MessageID) (n int) {
	for _, id := range ids {
		n += int(h.generation(id).Counted)
	}
	return n
}

// atMost logs a measured value and checks its bound.
func atMost[T int | time.Duration](h *hook, what string, got, limit T) {
	h.Helper()
	h.Logf("%s: %v", what, got)
	if got > limit {
		h.Errorf("%s: want at most %v", what, limit)
	}
}
