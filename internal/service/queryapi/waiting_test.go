package queryapi

import (
	"testing"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/lane"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/record"
)

// waitVerdict is a Waiting without its explanation. The zero value stands for no wait.
type waitVerdict struct {
	Cause sealanev1.WaitCause_Value
	Until policy.Time
}

func verdictOfWait(w *sealanev1.Waiting) waitVerdict {
	return waitVerdict{w.GetCause(), policy.Time(w.GetUntil().AsTime().UnixNano())}
}

func TestWaitForAttempt(t *testing.T) {
	attempt := &record.Attempt{Deadline: 200}
	for name, c := range map[string]struct {
		generation record.Generation
		want       waitVerdict
	}{
		"no open attempt": {},
		"in flight": {
			generation: record.Generation{OpenInFlight: 1, Newest: attempt},
			want:       waitVerdict{sealanev1.WaitCause_ANSWER, 200},
		},
		"unknown and held": {
			generation: record.Generation{OpenUnknown: 1, Work: record.WorkNone},
			want:       waitVerdict{Cause: sealanev1.WaitCause_DECISION},
		},
		"unknown with a retry to come": {
			generation: record.Generation{OpenUnknown: 1, Work: record.WorkUncertainRetry},
		},
		"unknown with a retry in flight": {
			generation: record.Generation{OpenUnknown: 1, OpenInFlight: 1, Newest: attempt},
			want:       waitVerdict{sealanev1.WaitCause_ANSWER, 200},
		},
	} {
		if got := verdictOfWait(waitForAttempt(&c.generation)); got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}

func TestWaitForTime(t *testing.T) {
	const earlier, now, soon, later = 50, 100, 200, 300
	for name, c := range map[string]struct {
		generation record.Generation
		circuit    lane.CircuitState
		want       waitVerdict
	}{
		"due": {generation: record.Generation{NextAt: now}},
		"scheduled": {
			generation: record.Generation{NextAt: soon},
			want:       waitVerdict{sealanev1.WaitCause_SCHEDULE, soon},
		},
		"held by a recover operation": {
			generation: record.Generation{NextAt: soon, NextReason: record.NextAwaitsRecover},
			want:       waitVerdict{Cause: sealanev1.WaitCause_TURN},
		},
		"the circuit outlasts the backoff": {
			generation: record.Generation{NextAt: soon, Attempts: 1},
			circuit:    lane.CircuitState{Phase: lane.CircuitOpen, OpenUntil: later},
			want:       waitVerdict{sealanev1.WaitCause_CIRCUIT, later},
		},
		"the backoff outlasts the circuit": {
			generation: record.Generation{NextAt: later, Attempts: 1},
			circuit:    lane.CircuitState{Phase: lane.CircuitOpen, OpenUntil: soon},
			want:       waitVerdict{sealanev1.WaitCause_RETRY, later},
		},
		"the circuit is open beyond its time": {
			generation: record.Generation{NextAt: now},
			circuit:    lane.CircuitState{Phase: lane.CircuitOpen, OpenUntil: earlier},
			want:       waitVerdict{Cause: sealanev1.WaitCause_CIRCUIT},
		},
		"the circuit is half open": {
			generation: record.Generation{NextAt: now},
			circuit:    lane.CircuitState{Phase: lane.CircuitHalfOpen},
			want:       waitVerdict{Cause: sealanev1.WaitCause_CIRCUIT},
		},
	} {
		c.generation.Target = 1
		l := &record.LaneRecord{Targets: []record.TargetRecord{{ID: 1, Circuit: c.circuit}}}
		if got := verdictOfWait(waitForTime(now, l, &c.generation)); got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}

func TestThrottleIsNotCalledAFailure(t *testing.T) {
	circuit := lane.CircuitState{Phase: lane.CircuitOpen, OpenUntil: 2, Reason: lane.ReasonThrottled}
	l := &record.LaneRecord{Targets: []record.TargetRecord{{ID: 1, Circuit: circuit}}}
	if w := waitForTime(1, l, &record.Generation{Target: 1}); w.GetExplanation() != "The receiver has asked for a pause." {
		t.Error(w)
	}
}
