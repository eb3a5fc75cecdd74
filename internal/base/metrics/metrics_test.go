package metrics

import (
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/sealane/sealane/lane"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/test/support/metricstest"
)

// The three side effects are counted apart, an outcome once, and later evidence in a series of its own.
func TestCountEffects(t *testing.T) {
	m := &Metrics{}
	m.Register(prometheus.NewRegistry())
	m.Count([]command.Effect{
		{Kind: command.EffectAdmitted}, {Kind: command.EffectAdmitted},
		{Kind: command.EffectSettled, First: true, SideEffect: policy.Published, Disposition: policy.OK},
		{Kind: command.EffectSettled, First: true, SideEffect: policy.Unknown, Disposition: policy.MessageRetriable},
		{Kind: command.EffectSettled, SideEffect: policy.NotPublished},
		{Kind: command.EffectTerminal, State: record.StateDelivered},
		{Kind: command.EffectContradiction}, {Kind: command.EffectWork},
		{Kind: command.EffectSettled, First: true, SideEffect: 99, Disposition: 99}, // an invalid value must not cause a panic
	})
	for name, c := range map[string]struct {
		counter prometheus.Counter
		want    float64
	}{
		"admissions": {m.admissions, 2}, "published": {m.attempts[policy.Published], 1}, "unknown": {m.attempts[policy.Unknown], 1},
		"not published": {m.attempts[policy.NotPublished], 0}, "ok": {m.dispositions[policy.OK], 1}, "resolved": {m.resolved[policy.NotPublished], 1},
		"delivered": {m.ended[record.StateDelivered], 1}, "contradicted": {m.contradicted, 1},
	} {
		if got := metricstest.Value(t, c.counter); got != c.want {
			t.Errorf("%s: %v, want %v", name, got, c.want)
		}
	}
}

// Circuits that are closed are forgotten, and each change of phase counts once.
func TestCircuitTransitions(t *testing.T) {
	m := &Metrics{}
	m.Register(prometheus.NewRegistry())
	var c Circuits
	k := circuitKey{1, 1}
	for _, p := range []lane.CircuitPhase{
		lane.CircuitClosed, lane.CircuitOpen, lane.CircuitOpen, lane.CircuitHalfOpen, lane.CircuitOpen, lane.CircuitHalfOpen, lane.CircuitClosed, lane.CircuitClosed,
	} {
		c.now(m, k, p)
	}
	for p, want := range map[lane.CircuitPhase]float64{lane.CircuitOpen: 2, lane.CircuitHalfOpen: 2, lane.CircuitClosed: 1} {
		if got := metricstest.Value(t, m.transitions[p]); got != want {
			t.Errorf("to %s: %v, want %v", p, got, want)
		}
	}
	if len(c.phases) != 0 {
		t.Error("a closed circuit is remembered")
	}
}
