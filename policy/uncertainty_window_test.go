package policy

import (
	"testing"
	"time"
)

func TestPresetRetriesSoonerThanTheDedupWindowCloses(t *testing.T) {
	u := Uncertainty{OnUncertain: UncertainRetry, MaxRetries: 5, ReceiverDedupWindow: 2 * time.Minute}
	in := UnknownInput{Now: Time(time.Minute), Deadline: MaxTime, Timeout: 20 * time.Second, Attempts: 4, RetriesUsed: 3}
	r := StandardRetry()
	if d := AfterUnknown(u, r, in); !d.DuplicateSafe || d.At != in.Now.Add(10*time.Second) {
		t.Errorf("with the preset: %+v", d)
	}
	r.Preset = PresetNone
	if d := AfterUnknown(u, r, in); d.Reason != WhyDedupWindowClosed {
		t.Errorf("with the same waits given explicitly: %+v", d)
	}
}
