package lane

import (
	"testing"
	"time"

	"github.com/sealane/sealane/policy"
)

func TestOpenTimeByKindOfFailure(t *testing.T) {
	const first, again, lost, held = FailureRefused, FailureRefusedAgain, FailureIndefinite, FailureStranding
	const closed = -1
	for name, c := range map[string]struct {
		adaptive bool
		failures []Failure // a minute apart; a trial where the circuit has opened
		want     time.Duration
	}{
		"one message":             {true, []Failure{first, again, again}, closed},
		"only refusals":           {true, []Failure{first, again, first}, 0},
		"not only refusals":       {true, []Failure{lost, first}, time.Second},
		"any failed trial":        {true, []Failure{first, first, again}, 12 * time.Second},
		"held":                    {true, []Failure{held, held, held}, time.Minute},
		"held after quick trials": {true, []Failure{first, first, first, held}, 30 * time.Second},
		"explicit open_for":       {false, []Failure{first, first}, 30 * time.Second},
	} {
		cfg := policy.DefaultCircuit()
		cfg.FailureThreshold, cfg.Adaptive = 2, c.adaptive
		var s CircuitState
		var now policy.Time
		for _, f := range c.failures {
			now = now.Add(time.Minute)
			s, _ = s.On(EventReadyToTry, cfg, now, 0)
			s = s.OnFailure(f, cfg, now)
		}
		if got := max(s.OpenUntil.Sub(now), closed); got != c.want {
			t.Errorf("%s: open for %s, want %s", name, got, c.want)
		}
	}
}

func TestTryNowRespectsAThrottle(t *testing.T) {
	s, _ := CircuitState{}.On(EventThrottle, policy.DefaultCircuit(), 1, 100)
	if got := s.TryNow(2); got != s {
		t.Errorf("%+v, want %+v", got, s)
	}
}
