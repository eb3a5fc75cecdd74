package policy

import (
	"testing"
	"time"

	"pgregory.net/rapid"
)

// TestExportEffect checks that a retriable refusal of an export counts as a failure of the target.
func TestExportEffect(t *testing.T) {
	for s := range Unknown + 2 {
		for d := range AdapterBug + 2 {
			budget, effect := EffectOf(s, d)
			if s == NotPublished && d == MessageRetriable {
				effect = CircuitFailure
			}
			if b, e := ExportEffectOf(s, d); b != budget || e != effect {
				t.Errorf("%s %s: %d %d, want %d %d", s, d, b, e, budget, effect)
			}
		}
	}
}

// TestNextExport: the wait grows with the refusals of one dead letter, up to ten minutes, and is the first one while the target is down; a finite budget ends
// either.
func TestNextExport(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		in := RetryInput{
			Counted: rapid.Uint64Range(1, 1<<33).Draw(t, "counted"), RetryAfter: durations(0, time.Hour).Draw(t, "after"), HasRetryAfter: rapid.Bool().Draw(t, "has after"),
			Key: keys().Draw(t, "key"),
		}
		if d := NextExport(0, false, in); d.Exhausted || d.Delay > MaxExportBackoff || d.Delay < firstExportBackoff/2 {
			t.Errorf("%+v", d)
		}
		if d := NextExport(0, true, in); d.Exhausted || d.Delay > firstExportBackoff || d.Delay < firstExportBackoff/2 {
			t.Errorf("while it is down: %+v", d)
		}
		limit := rapid.Uint32Range(1, MaxExportAttempts).Draw(t, "limit")
		for _, down := range []bool{false, true} {
			if d := NextExport(limit, down, in); d.Exhausted != (in.Counted >= uint64(limit)) {
				t.Errorf("%d of %d, down=%v: %+v", in.Counted, limit, down, d)
			}
		}
	})
}
