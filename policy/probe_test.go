package policy

import (
	"testing"
	"time"
)

// Each row is one condition under which an answer is, or is not, evidence.
func TestAfterProbe(t *testing.T) {
	vouched := Probe{AbsentIsAuthoritative: true, InFlightBound: 30 * time.Second}
	released := func(a ProbeAnswer, quiet time.Duration) ProbeInput {
		return ProbeInput{Answer: a, Released: true, Quiet: quiet}
	}
	sending := ProbeInput{Answer: ProbeAbsent, Quiet: 1<<63 - 1}
	found := sending
	found.Answer = ProbeFound
	for _, c := range []struct {
		name string
		p    Probe
		in   ProbeInput
		want ProbeDecision
	}{
		{"found settles at once, whoever still sends", Probe{}, found, ProbeDecision{Published, WhyProbeFound, 0}},
		{"absent, after the bound", vouched, released(ProbeAbsent, 30*time.Second), ProbeDecision{NotPublished, WhyProbeAbsent, 0}},
		{"absent, just before it", vouched, released(ProbeAbsent, 30*time.Second-1), ProbeDecision{Unknown, WhyProbeInFlight, 1}},
		{"absent, and the sender may still send, however late", vouched, sending, ProbeDecision{Unknown, WhyProbeSender, 0}},
		{"absent, without the receiver's word", Probe{}, released(ProbeAbsent, time.Hour), ProbeDecision{Unknown, WhyProbeInformal, 0}},
		{"in progress", vouched, released(ProbeOther, time.Hour), ProbeDecision{Unknown, WhyProbeNoStatement, 0}},
		{"garbage or nobody there", vouched, released(ProbeUnanswered, time.Hour), ProbeDecision{Unknown, WhyProbeUnanswered, 0}},
		{"an answer that does not exist", vouched, released(99, time.Hour), ProbeDecision{Unknown, WhyProbeUnanswered, 0}},
	} {
		if got := AfterProbe(c.p, c.in); got != c.want {
			t.Errorf("%s: %+v, want %+v", c.name, got, c.want)
		}
	}
}

func TestProbePause(t *testing.T) {
	for age, want := range map[time.Duration]time.Duration{
		-time.Hour: ProbeFirst, 0: ProbeFirst, 3 * time.Second: 3 * time.Second, time.Hour: ProbeMost, 1<<63 - 1: ProbeMost,
	} {
		if got := ProbePause(age); got != want {
			t.Errorf("after %s: %s, want %s", age, got, want)
		}
	}
}
