package host

import (
	"context"
	"testing"
	"time"

	"github.com/sealane/sealane/internal/delivery"
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
)

// The commits of a busyLane take ten times as long as its requests.
const (
	busyPermits = 8
	busyCommit  = 20 * time.Millisecond
	busyAnswer  = 2 * time.Millisecond
	busyBacklog = 2000
	// withoutAhead is the least time for the backlog if each permit is held for a commit.
	withoutAhead = busyBacklog / busyPermits * busyCommit
)

type busyLane struct {
	*rig
	rc  *receiver
	ids []record.MessageID
}

func withBusyLane(t *testing.T, change func(*record.Destination), test func(b *busyLane)) {
	inBubble(t, nil, func(r *rig) {
		r.log.do(&command.RaiseVersion{To: uint32(rules.Newest)})
		b := &busyLane{rig: r}
		b.rc = r.destination("a", func(d *record.Destination) {
			d.Limits.MaxInFlight = busyPermits
			d.Uncertainty = policy.Uncertainty{OnUncertain: policy.UncertainRetry, AcceptDuplicates: true, MaxRetries: 1}
			if change != nil {
				change(d)
			}
		})
		b.rc.set(func(rc *receiver) { rc.latency = busyAnswer })
		r.log.mu.Lock()
		r.log.delay = func() time.Duration { return busyCommit }
		r.log.mu.Unlock()
		b.ids = r.submit("a", busyBacklog, nil)
		test(b)
		if most, _ := b.rc.peak(); most > busyPermits {
			t.Errorf("the receiver had %d requests at once", most)
		}
		r.audit(b.ids)
	})
}

// stall makes the receiver slow once the lane is at full speed, and returns the messages that then wait for a permit.
func (b *busyLane) stall(answer time.Duration) (unsent []record.MessageID) {
	b.Helper()
	b.until("the lane is busy", time.Minute, func() bool { return b.rc.count() > busyBacklog/2 })
	b.rc.set(func(rc *receiver) { rc.latency = answer })
	elapse(5 * busyCommit)
	for _, id := range b.ids[b.rc.count():] {
		if b.state(id) == record.StateInFlight {
			unsent = append(unsent, id)
		}
	}
	if len(unsent) < busyPermits {
		b.Fatalf("only %d attempts are committed ahead", len(unsent))
	}
	return unsent
}

// wantWithdrawn checks that the messages were not sent, and are as if they had never had an attempt.
func (b *busyLane) wantWithdrawn(ids []record.MessageID) {
	b.Helper()
	for _, id := range ids {
		g, first := b.view(id).Generations[0].Generation, b.attempts(id)[0].Outcome
		if first.Evidence.ErrorClass != record.ClassWithdrawn || !record.Unsent(&first) {
			b.Fatalf("the first attempt of %s has the outcome %+v", id, first)
		}
		if g.Counted > 0 || g.UncertainRetries > 0 || g.LastErrorClass != "" || g.PossibleDuplicate {
			b.Fatalf("the withdrawal has cost %s something: %+v", id, g)
		}
	}
}

// finish lets the receiver be quick again, and returns how long the rest of the backlog takes.
func (b *busyLane) finish() time.Duration {
	b.Helper()
	began := time.Now()
	b.rc.set(func(rc *receiver) { rc.latency = busyAnswer })
	b.until("all are delivered", time.Hour, func() bool { return b.lane("a").Counts.Pending() == 0 })
	return time.Since(began)
}

func (b *busyLane) step(action record.ControlAction) *command.ControlStep {
	return &command.ControlStep{
		OperationID: action.String(), Action: action, Namespace: "default", Step: 1,
		Selection: command.Selection{Destination: "a"},
	}
}

// recall applies a command as the leader does.
func (b *busyLane) recall(c command.Command) command.Result {
	ready := make(chan struct{})
	b.nodes[0].host.Recall(c, func() { close(ready) })
	<-ready
	return b.log.do(c)[0]
}

func TestBusyLaneCommitsAhead(t *testing.T) {
	withBusyLane(t, nil, func(b *busyLane) {
		began := time.Now()
		b.until("all are sent", time.Minute, func() bool { return b.rc.count() == busyBacklog })
		if took := time.Since(began); took > withoutAhead/3 {
			t.Errorf("the backlog took %v", took)
		}
		b.finish()
		if n := b.nodes[0].seen.notSent.Load(); n > 0 || b.rc.count() != busyBacklog {
			t.Errorf("%d attempts were withdrawn, and %d sent", n, b.rc.count())
		}
		if b.nodes[0].host.CommitsEarly() {
			t.Error("an idle lane commits ahead")
		}
	})
}

func TestLanesThatCommitNothingAhead(t *testing.T) {
	for name, c := range map[string]struct {
		define  func(*record.Destination)
		receive func(*receiver)
	}{
		"holds unknown outcomes": {define: func(d *record.Destination) { d.Uncertainty = policy.Uncertainty{} }},
		"has a short dedup window": {define: func(d *record.Destination) {
			d.Uncertainty.AcceptDuplicates, d.Uncertainty.ReceiverDedupWindow = false, time.Minute
		}},
		"is slower than the log": {receive: func(rc *receiver) { rc.latency = 20 * busyCommit }},
	} {
		t.Run(name, func(t *testing.T) {
			withBusyLane(t, c.define, func(b *busyLane) {
				if c.receive != nil {
					b.rc.set(c.receive)
				}
				for range 200 {
					elapse(busyCommit)
					if b.nodes[0].host.CommitsEarly() {
						t.Fatalf("attempts are committed ahead after %d requests", b.rc.count())
					}
				}
			})
		})
	}
}

func TestRateLimitHoldsForAttemptsAhead(t *testing.T) {
	const rate = 1000
	withBusyLane(t, func(d *record.Destination) { d.Limits.RatePerSecond = rate }, func(b *busyLane) {
		b.stall(earlyWait / 2)
		b.finish()
		seen := b.rc.seen()
		for i, q := range seen[rate/10:] {
			if gap := q.at.Sub(seen[i].at); gap < 50*time.Millisecond { // the limit allows a burst of 50 ms
				t.Fatalf("%d requests began within %v", rate/10, gap)
			}
		}
	})
}

func TestWithdrawnAttemptOpensNoDedupWindow(t *testing.T) {
	const window = time.Hour
	dedups := func(d *record.Destination) {
		d.Uncertainty.AcceptDuplicates = false
		d.Uncertainty.ReceiverDedupWindow = window
	}
	withBusyLane(t, dedups, func(b *busyLane) {
		unsent := b.stall(2 * earlyWait)
		b.log.do(b.step(record.ActionPauseLane))
		elapse(2 * window)
		b.wantWithdrawn(unsent)
		lost := false
		b.rc.set(func(rc *receiver) {
			rc.answer = func(_ int, d *delivery.Request) delivery.Outcome {
				if d.MessageID == unsent[0].String() && !lost {
					lost = true
					return response(502)
				}
				return published()
			}
		})
		b.log.do(b.step(record.ActionResumeLane))
		b.finish()
		if attempts := b.attempts(unsent[0]); len(attempts) != 3 || !attempts[2].DuplicateSafe {
			t.Errorf("the first request was not retried inside the window: %+v", attempts)
		}
	})
}

func TestAttemptsAheadAreWithdrawn(t *testing.T) {
	for name, c := range map[string]struct{ stop, resume func(*busyLane) }{
		"a pause": {
			stop:   func(b *busyLane) { b.log.do(b.step(record.ActionPauseLane)) },
			resume: func(b *busyLane) { b.log.do(b.step(record.ActionResumeLane)) },
		},
		"an orderly stop": {stop: func(b *busyLane) {
			if _, err := b.nodes[0].host.StopAdmitting(context.Background(), time.Second); err != nil {
				b.Fatal(err)
			}
		}},
		"a new version": {stop: func(b *busyLane) {
			d, _, _ := record.NewestDestination(b.log.store, "default", "a")
			d.Version++
			b.log.do(&command.InstallDestination{Destination: d})
		}},
		"a new term":  {stop: func(b *busyLane) { b.log.lead(b.nodes[0]) }},
		"a long wait": {stop: func(*busyLane) { elapse(earlyWait) }},
	} {
		t.Run(name, func(t *testing.T) {
			withBusyLane(t, nil, func(b *busyLane) {
				unsent := b.stall(2 * earlyWait)
				c.stop(b)
				elapse(3 * busyCommit)
				b.wantWithdrawn(unsent)
				if c.resume != nil {
					c.resume(b)
				}
				if took := b.finish(); took > withoutAhead {
					t.Errorf("the rest took %v", took)
				}
				if !b.delivered(b.ids) || b.rc.count() != busyBacklog {
					t.Errorf("%d requests for %d messages", b.rc.count(), busyBacklog)
				}
			})
		})
	}
}

func TestOpenCircuitWithdrawsAttemptsAhead(t *testing.T) {
	withBusyLane(t, nil, func(b *busyLane) {
		b.until("the lane is busy", time.Minute, func() bool { return b.rc.count() > busyBacklog/2 })
		failures := 0
		b.rc.set(func(rc *receiver) {
			rc.answer = func(int, *delivery.Request) delivery.Outcome {
				rc.set(func(*receiver) { failures++ })
				return refused(policy.LaneUnavailable)
			}
		})
		elapse(10 * busyCommit)
		most := int(policy.DefaultCircuit().FailureThreshold) + 2*busyPermits
		if open := b.lane("a").Counts.OpenAttempts; failures > most || open > 0 || b.nodes[0].seen.notSent.Load() == 0 {
			t.Errorf("%d requests have failed, want at most %d, and %d attempts are open", failures, most, open)
		}
	})
}

func TestAttemptsAheadExpire(t *testing.T) {
	withBusyLane(t, nil, func(b *busyLane) {
		b.finish()
		expiry := time.Now().Add(time.Second)
		b.rc.set(func(rc *receiver) { rc.requests = nil })
		b.ids = b.submit("a", 4*busyBacklog, func(_ int, s *command.Submit) { s.ExpireAt = policy.Time(expiry.UnixNano()) })
		elapse(time.Until(expiry) - earlyWait/4)
		b.rc.set(func(rc *receiver) { rc.latency = earlyWait / 2 })
		elapse(earlyWait)
		b.finish()
		seen := b.rc.seen()
		if last := seen[len(seen)-1].at; last.After(expiry) || b.nodes[0].seen.notSent.Load() == 0 {
			t.Errorf("the last request began %v after expire_at", last.Sub(expiry))
		}
	})
}

func TestCancelRecallsAttemptsAhead(t *testing.T) {
	withBusyLane(t, nil, func(b *busyLane) {
		unsent := b.stall(earlyWait / 2)
		if res := b.recall(&command.Cancel{ID: unsent[1]}); res.State != record.StateCancelled {
			t.Errorf("the cancel: %+v", res)
		}
		b.wantState(unsent[0], record.StateInFlight)

		sent := b.rc.count()
		step := b.step(record.ActionCancel)
		for ; b.lane("a").Counts.Scheduled > 0; step.Step++ {
			if res := b.recall(step); res.Rejected != nil {
				t.Fatal(res.Rejected)
			}
		}
		b.finish()
		b.wantWithdrawn(unsent)
		for _, id := range unsent {
			b.wantState(id, record.StateCancelled)
		}
		if b.rc.count() != sent {
			t.Errorf("%d requests began after the cancellation", b.rc.count()-sent)
		}
	})
}

func TestAttemptsAheadAfterACrash(t *testing.T) {
	withBusyLane(t, nil, func(b *busyLane) {
		b.stall(earlyWait / 2)
		b.crash(b.nodes[0])
		b.log.lead(b.node("n2", nil))
		b.finish()
		if !b.delivered(b.ids) {
			t.Error("not all are delivered")
		}
	})
}
