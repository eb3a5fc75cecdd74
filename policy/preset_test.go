package policy

import (
	"testing"
	"time"

	"pgregory.net/rapid"
)

func TestPresetAddsUpToAFifth(t *testing.T) {
	r := StandardRetry()
	for i, wait := range r.Schedule {
		least, most := 2*wait, time.Duration(0)
		for n := range uint64(200) {
			d := NextRetry(r, RetryInput{Counted: uint64(i + 1), Key: JitterKey{Generation: n}}).Delay
			least, most = min(least, d), max(most, d)
		}
		if least < wait || most > wait+wait/5 || most-least < wait/6 {
			t.Errorf("a wait of %s became %s to %s", wait, least, most)
		}
	}
	if span, attempts := r.Span(); attempts != 12 || span < 48*time.Hour || span+span/5 > r.Lifetime {
		t.Errorf("%d attempts over %s", attempts, span)
	}
}

func TestPresetKeepsItsPlaceAfterAnUnknown(t *testing.T) {
	u := Uncertainty{OnUncertain: UncertainRetry, MaxRetries: 11, AcceptDuplicates: true}
	if wait := AfterUnknown(u, StandardRetry(), UnknownInput{Deadline: MaxTime, Attempts: 7}).At.Sub(0); wait < 2*time.Hour {
		t.Errorf("the seventh wait is %s", wait)
	}
}

func TestSpanAgreesWithNextRetry(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		wait := rapid.Map(rapid.Int64Range(0, 100), func(n int64) time.Duration { return time.Duration(n) })
		r := Retry{
			MaxAttempts: rapid.Uint32Range(1, 400).Draw(t, "attempts"), Multiplier: rapid.Uint32Range(1, 3).Draw(t, "multiplier"),
			InitialBackoff: wait.Draw(t, "initial"), MaxBackoff: 100, Jitter: JitterNone,
			Schedule: rapid.SliceOfN(wait, 0, 3).Draw(t, "schedule"), Lifetime: 200 * (1 + wait.Draw(t, "lifetime")),
		}
		in := RetryInput{Counted: 1}
		for d := NextRetry(r, in); !d.Exhausted && d.At < Time(r.Lifetime); d = NextRetry(r, in) {
			in.Now, in.Counted = d.At, in.Counted+1
		}
		if span, attempts := r.Span(); Time(span) != in.Now || uint64(attempts) != in.Counted {
			t.Fatalf("%d attempts over %d, want %d over %d", attempts, span, in.Counted, in.Now)
		}
	})
}
